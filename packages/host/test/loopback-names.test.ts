import { isIP } from 'node:net';
import type { Address } from '@grp/core';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { expect, test } from 'vitest';
import { reachableAddresses } from '../src/network/loopback-names.ts';

/** The hosts file of server1, as the installer of Debian writes it. */
const hosts: Readonly<Record<string, string>> = { localhost: '127.0.0.1', server1: '127.0.1.1', server2: '10.9.0.2' };

async function onDebian(
  given: Parameters<typeof reachableAddresses>[0],
  names: readonly string[] = [],
  isOnline = true,
) {
  const logger = recordingLogger();
  const listed = names.map((host, index) => ({
    id: `s${index + 1}`,
    client: `${host}:8001` as Address,
    peer: `${host}:9001` as Address,
  }));
  const found = await reachableAddresses({ name: 's1', ...given }, listed, logger, {
    addressOf: async (name) => (isIP(name) === 0 ? (hosts[name] ?? Promise.reject(new Error('unknown'))) : name),
    reachable: async () => (isOnline ? '10.9.0.1' : undefined),
  });
  return { ...found, peers: found.cluster.map(({ peer }) => peer), log: logger.events() };
}

test('a server of a cluster file listens everywhere, and the log gets its real address', async () => {
  const { peers, listenAt, advertise } = await onDebian({}, ['server1', 'server2', 'later']);
  expect(peers).toEqual(['10.9.0.1:9001', '10.9.0.2:9001', 'later:9001']);
  expect([listenAt('10.9.0.1'), listenAt('server1'), listenAt('127.0.0.1')]).toEqual([
    '0.0.0.0',
    '0.0.0.0',
    '127.0.0.1',
  ]);
  expect(advertise).toBe('10.9.0.1');
});

test('an address that the operator has given is the real one', async () => {
  expect((await onDebian({ bind: '10.8.0.1:7946' }, ['server1', 'server2'])).peers[0]).toBe('10.8.0.1:9001');
});

test('bind and advertise with the name of the host get an address that the seeds reach', async () => {
  const join = ['server2:7946'];
  expect(await onDebian({ bind: 'server1:7000', join })).toMatchObject({ bind: '0.0.0.0:7000', advertise: '10.9.0.1' });
  expect(await onDebian({ bind: '0.0.0.0:7000', advertise: 'server1:80', join })).toMatchObject({
    advertise: '10.9.0.1:80',
  });
});

test('a node without other hosts stays on loopback, and says so', async () => {
  const { peers, listenAt, log } = await onDebian({}, ['server1', 'server1']);
  expect([peers[0], listenAt('127.0.1.1')]).toEqual(['127.0.1.1:9001', '127.0.1.1']);
  expect(log).toContain('node.advertised-loopback');
});

test('localhost means loopback, also beside other hosts', async () => {
  expect(await onDebian({ bind: 'localhost:7000', join: ['server2'] })).toMatchObject({ bind: 'localhost:7000' });
});

test('a host without a network does not begin a log with a loopback address', async () => {
  await expect(onDebian({}, ['server1', 'server2'], false)).rejects.toMatchObject({ code: 'NODE_ADDRESS_LOOPBACK' });
});
