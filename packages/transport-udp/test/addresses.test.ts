import type { NetworkInterfaceInfo } from 'node:os';
import { describe, expect, test } from 'vitest';
import { allowList, canonicalHost, Endpoints, Origins } from '../src/endpoints.ts';
import { chooseHostAddress, isBridge, type HostFacts } from '../src/host-address.ts';
import { resolveAdvertised, resolveBind } from '../src/network.ts';
import { address } from './helpers.ts';

const interfaces = {
  lo: ['127.0.0.1/8', '::1/128'],
  docker0: ['172.17.0.1/16', 'fe80::1/64'],
  eth0: ['169.254.3.4/16', '10.0.0.5/24', '10.0.0.105/24', 'fd00:1::5/64'],
  eth1: ['192.0.2.5/24'],
  vpn0: ['100.64.0.5/32'],
};
const routes = { '10.0.0.': '10.0.0.5', '172.17.': '172.17.0.1', '100.': '100.64.0.5', '198.': '192.0.2.5' };

function factsOf(links: Readonly<Record<string, readonly string[]>>, defaultLink?: string): HostFacts {
  const infoOf = (link: string, cidr: string) =>
    ({ address: cidr.split('/')[0], cidr, internal: link === 'lo' }) as NetworkInterfaceInfo;
  return {
    interfaces: () =>
      Object.fromEntries(Object.entries(links).map(([link, all]) => [link, all.map((cidr) => infoOf(link, cidr))])),
    sourceTo: async (host) => Object.entries(routes).find(([prefix]) => host.startsWith(prefix))?.[1],
    defaultLink: async () => defaultLink,
  };
}

describe('a host with several addresses chooses', () => {
  test.each([
    ['the route to a peer', ['100.64.7.7'], undefined, '100.64.0.5', 'the route to 100.64.7.7 uses it'],
    ['a peer in its own network first', ['198.51.100.1', '10.0.0.9'], undefined, '10.0.0.5', 'route to 10.0.0.9'],
    ['a bridge if the peers are containers', ['172.17.0.9'], undefined, '172.17.0.1', 'route'],
    ['its own address if it is the only seed', ['10.0.0.5'], undefined, '10.0.0.5', 'among the seeds'],
    [
      'its second address if the seeds have that',
      ['10.0.0.9', '10.0.0.105'],
      undefined,
      '10.0.0.105',
      'among the seeds',
    ],
    ['the route if its own name is in another network', ['192.0.2.5', '10.0.0.9'], undefined, '10.0.0.5', 'route'],
    ['the default route without peers', [], undefined, '192.0.2.5', 'default route'],
    ['the default route if no peer helps', ['127.0.1.1', '172.17.0.1', 'fd00:1::9'], undefined, '192.0.2.5', 'default'],
    ['the address by which it is known', ['10.0.0.9'], '100.64.0.5', '100.64.0.5', 'knows this node'],
    ['anew if it has lost that address', ['10.0.0.9'], '10.7.7.7', '10.0.0.5', 'route'],
  ])('%s', async (_, peers, kept, host, because) => {
    const chosen = await chooseHostAddress({ family: 4, kept, peers: async () => peers }, factsOf(interfaces, 'eth1'));
    expect(chosen).toMatchObject({ host, because: expect.stringContaining(because) as string });
  });

  test('no bridge of containers, which it knows by name', () => {
    expect(['docker0', 'br-0a1b2c', 'virbr0', 'cni0', 'podman1'].filter(isBridge)).toHaveLength(5);
    expect(['eth0', 'br0', 'bond0', 'wg0', 'enp3s0', 'wlan0'].filter(isBridge)).toEqual([]);
  });
});

test('a host with one address does not wait for the names of its peers', async () => {
  const peers = (): Promise<string[]> => new Promise(() => {});
  expect(await chooseHostAddress({ family: 6, peers }, factsOf(interfaces))).toMatchObject({ host: 'fd00:1::5' });
});

describe('allow-list', () => {
  test.each([
    [undefined, '8.8.8.8', true],
    [[], '127.0.0.1', false],
    [['10.0.0.0/8'], '10.255.0.1', true],
    [['10.0.0.0/8'], '11.0.0.1', false],
    [['10.0.0.0/8'], '::ffff:10.0.0.1', true],
    [['192.0.2.7'], '192.0.2.7', true],
    [['192.0.2.7'], '192.0.2.8', false],
    [[' 192.0.2.0/31 '], '192.0.2.1', true],
    [['0.0.0.0/0'], '8.8.8.8', true],
    [['0.0.0.0/0'], '::1', false],
    [['fd00::/8'], 'fd12::1', true],
    [['fd00::/8'], 'fe80::1', false],
    [['fe80::/10'], 'fe80::1%eth0', true],
    [['::1'], '::1', true],
    [['10.0.0.0/8', '::/0'], '2001:db8::1', true],
  ])('%j has %s: %s', (ranges, host, expected) => {
    expect(allowList(ranges).has(host)).toBe(expected);
  });

  test('names every bad range', () => {
    const ranges = ['10.0.0.0/8', '10.0.0.0/33', '::/129', 'example.org', '', '10.0.0/8', '1.2.3.4/', '1.2.3.4/-1'];
    expect(() => allowList(ranges)).toThrow(
      'These address ranges are invalid: "10.0.0.0/33", "::/129", "example.org", "", "10.0.0/8", "1.2.3.4/", "1.2.3.4/-1".',
    );
  });
});

describe('endpoints', () => {
  test('are found for IP addresses and nothing else', () => {
    const endpoints = new Endpoints();
    expect(endpoints.find(address('10.0.0.1:7946'))).toEqual({ host: '10.0.0.1', port: 7_946, family: 4 });
    expect(endpoints.find(address('[fe80::1%eth0]:1'))).toEqual({ host: 'fe80::1%eth0', port: 1, family: 6 });
    expect(endpoints.find(address('[::1]:1'))).toBe(endpoints.find(address('[::1]:1'))); // remembered
    for (const text of ['node:1', '10.0.0.1:0', '10.0.0.1', '999.0.0.1:1', '10.0.0.1:65536', '']) {
      expect(endpoints.find(address(text))).toBeUndefined();
    }
  });

  test('and origins stay right when there are more than are remembered', () => {
    const endpoints = new Endpoints();
    const origins = new Origins(allowList(['10.0.0.0/9']));
    for (let round = 0; round < 2; round++) {
      for (let index = 0; index < 20_000; index++) {
        const host = `10.${(index % 2) * 128}.${index >> 8}.${index & 255}`;
        expect(origins.find(host, 1 + (index % 7))).toBe(index % 2 === 0 ? `${host}:${1 + (index % 7)}` : undefined);
        expect(endpoints.find(address(`${host}:9`))?.host).toBe(host);
      }
    }
  });

  test.each([
    ['0:0:0:0:0:0:0:1', '::1'],
    ['FE80::1%eth0', 'fe80::1%eth0'],
    ['10.0.0.1', '10.0.0.1'],
    ['010.0.0.1', undefined],
    ['localhost', undefined],
  ])('%s is spelled %s', (host, expected) => {
    expect(canonicalHost(host)).toBe(expected);
  });
});

describe('what peers are told', () => {
  const any = { host: '0.0.0.0', port: 0, family: 4 } as const;
  const any6 = { host: '::', port: 0, family: 6 } as const;

  test('is the bound address, or the first real one of the family for a wildcard', async () => {
    const bound = await resolveBind('[0:0::1]:7946');
    expect(bound).toEqual({ host: '::1', port: 7_946, family: 6 });
    expect((await resolveAdvertised(undefined, bound))(7_946)).toBe('[::1]:7946');
    expect((await resolveAdvertised(undefined, any, factsOf(interfaces, 'eth1')))(5)).toBe('10.0.0.5:5');
    expect((await resolveAdvertised(undefined, any6, factsOf(interfaces)))(5)).toBe('[fd00:1::5]:5');
  });

  test('must be said when no interface has one', async () => {
    await expect(resolveAdvertised(undefined, any6, factsOf({ lo: interfaces.lo }))).rejects.toMatchObject({
      code: 'NETWORK_ADVERTISE_UNKNOWN',
      message: 'This host has no IPv6 address that other nodes could use.',
      hint: expect.stringContaining('advertise') as string,
    });
  });

  test('suggests [::] on a host that has only IPv6', async () => {
    await expect(resolveAdvertised(undefined, any, factsOf({ eth0: ['fd00::2/64'] }))).rejects.toMatchObject({
      hint: 'It has only IPv6: bind to [::] instead.',
    });
  });

  test.each([
    ['192.0.2.1:9', any, '192.0.2.1:9'],
    ['192.0.2.1', any, '192.0.2.1:5'],
    ['192.0.2.1:0', any, '192.0.2.1:5'],
    ['fd00::7', any6, '[fd00::7]:5'],
    ['[fd00::7]:9', any6, '[fd00::7]:9'],
  ])('may be said: %s', async (advertise, bound, expected) => {
    expect((await resolveAdvertised(advertise, bound))(5)).toBe(expected);
  });

  test.each([['[::1]:9'], ['0.0.0.0:9']])('cannot be %s', async (advertise) => {
    await expect(resolveAdvertised(advertise, any)).rejects.toMatchObject({
      code: 'NETWORK_ADVERTISE_INVALID',
    });
  });
});
