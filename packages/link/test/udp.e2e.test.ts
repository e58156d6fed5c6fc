// Over real sockets: the port's suite, loss, sealing, and a process that dies.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { fileURLToPath } from 'node:url';
import { Keyring, systemClock, systemRandom, type Address } from '@grp/core';
import { transportConformance } from '@grp/sim/conformance';
import { until } from '@grp/testkit/until';
import {
  injectFaults,
  nodeAead,
  openNetwork,
  sealStreams,
  type FaultSettings,
  type NetworkOptions,
} from '@grp/transport-udp';
import { createLinks, sealTransport, type Links, type LinkSettings } from '@grp/link';
import { openLinks } from '@grp/link/node';
import { freeAddress } from '@grp/testkit/free-ports';
import { isLong } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';

interface Options {
  readonly network?: Partial<NetworkOptions>;
  readonly faults?: Partial<FaultSettings>;
  readonly key?: Uint8Array;
  readonly config?: Partial<LinkSettings>;
  readonly hasStreams?: boolean;
}

async function open({
  network = {},
  faults,
  key,
  config,
  hasStreams = false,
}: Options): Promise<{ links: Links; close: () => Promise<void> }> {
  const [clock, random] = [systemClock(), systemRandom()];
  const bare = await openNetwork({ bind: '127.0.0.1:0', ...network });
  const whole = faults === undefined ? bare : injectFaults(bare, { clock, random, ...faults });
  const keyring = key === undefined ? undefined : new Keyring({ aead: nodeAead(), random, keys: [key] });
  const transport = keyring === undefined ? whole.transport : sealTransport({ transport: whole.transport, keyring });
  const carriers = keyring === undefined ? whole.streams : sealStreams({ streams: whole.streams, keyring });
  const streams = hasStreams ? carriers : undefined;
  const links = createLinks({
    transport,
    streams,
    clock,
    random,
    defer: (run) => void setImmediate(run),
    config: config ?? {},
  });
  return { links, close: async () => void (await Promise.all([links.close(), whole.streams.close()])) };
}

const key = new Uint8Array(32).fill(5);
const small = { maxPayloadBytes: 200_000 };

for (const [name, options] of [
  ['bare', { config: { maxPayloadBytes: 2_000_000 } }],
  ['connected', { network: { connect: true }, config: small }],
  ['connected, 60 KB', { network: { connect: true, datagramBytesMax: 60_000 }, config: small }],
  ['sealed', { key, config: small }],
  [
    '30 % loss, doubled, late',
    {
      faults: { loss: 0.3, duplicate: 0.2, delayJitterMs: 3 },
      config: { maxPayloadBytes: 20_000, rtoInitialMs: 20, rtoMinMs: 10, rtoMaxMs: 60 },
    },
  ],
] as const satisfies readonly (readonly [string, Options])[]) {
  transportConformance({
    name: `links over UDP, ${name}`,
    test,
    open: async () => {
      const [a, b] = [await open(options), await open(options)];
      return { a: a.links, b: b.links, close: async () => void (await Promise.all([a.close(), b.close()])) };
    },
  });
}

/** Numbered messages both ways until each side has heard all, in order. */
async function converse(a: Links, b: Links, count: number): Promise<void> {
  const sides = [
    { links: a, to: b.self, sent: 0, heard: 0 },
    { links: b, to: a.self, sent: 0, heard: 0 },
  ];
  for (const side of sides) {
    const fill = (): void => {
      for (; side.sent < count; side.sent++) {
        const message = new Uint8Array(side.sent % 50 === 0 ? 5_000 : 100);
        new DataView(message.buffer).setUint32(0, side.sent);
        if (!side.links.send(side.to, message)) return;
      }
    };
    side.links.onWritable(fill);
    side.links.onReceive((_, message) => {
      const number = new DataView(message.buffer, message.byteOffset).getUint32(0);
      if (number !== side.heard) throw new Error(`heard ${number} instead of ${side.heard}`);
      side.heard++;
    });
    fill();
  }
  await until(() => sides.every(({ heard }) => heard === count), 'both hear everything');
}

describe('a stream of messages both ways', () => {
  test.each([
    ['on loopback', { network: { connect: true } }],
    ['with a queue that fills', { network: { connect: true }, config: { queueBytesMax: 50_000 } }],
    ['over encrypted TCP', { key, hasStreams: true, config: { streamAfterBytes: 1, queueBytesMax: 500_000 } }],
    ['sealed, at 5 % loss', { key, faults: { loss: 0.05 } }],
  ] as const)('arrives in order and once, %s', async (_, options) => {
    const [a, b] = [await open(options), await open(options)];
    try {
      await converse(a.links, b.links, isLong ? 20_000 : 5_000);
      expect(a.links.stats().peers[0]?.resets).toBe(0);
    } finally {
      await Promise.all([a.close(), b.close()]);
    }
  });
});

test.each<[string, Options]>([
  ['the default buffer', {}],
  ['a buffer of 1 MiB', { network: { streamBufferBytesMax: 1_048_576 } }],
  ['the smallest buffer', { network: { streamBufferBytesMax: 65_536 } }],
  ['a key and a buffer of 1 MiB', { key: new Uint8Array(32), network: { streamBufferBytesMax: 1_048_576 } }],
  ['a key and the smallest buffer', { key: new Uint8Array(32), network: { streamBufferBytesMax: 65_536 } }],
])('with %s, the longest message arrives over a stream that is busy with others', async (_name, given) => {
  const options = { ...given, hasStreams: true, config: { streamAfterBytes: 1 } };
  const [a, b] = [await open(options), await open(options)];
  const inDatagrams = (): number | undefined => a.links.stats().peers[0]?.messagesSent;
  try {
    await until(() => {
      const before = inDatagrams();
      return a.links.send(b.links.self, new Uint8Array(1)) && inDatagrams() === before;
    }, 'a stream');

    const log: (number | 'reset')[] = [];
    a.links.onReset(() => log.push('reset'));
    b.links.onReceive((_, { length }) => length > 1 && log.push(length));
    const sizes = [4_000_000, a.links.maxPayloadBytes];
    for (const size of sizes) expect(a.links.send(b.links.self, new Uint8Array(size))).toBe(true);
    await until(() => log.length === 2 || log.includes('reset'), 'both messages');
    expect(log).toEqual(sizes);
  } finally {
    await Promise.all([a.close(), b.close()]);
  }
});

test('a killed process is refused or silent at once, and its next life begins with a reset', async () => {
  const { links: a, close } = await open({ network: { connect: true } });
  const start = async (bind: string): Promise<{ stop: () => Promise<void>; address: Address }> => {
    const child = fork(fileURLToPath(new URL('./echo-child.ts', import.meta.url)), [bind], {
      execArgv: ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning'],
    });
    const [address] = (await once(child, 'message')) as [Address];
    const stop = async (): Promise<void> => {
      const gone = once(child, 'exit');
      child.kill('SIGKILL');
      await gone;
    };
    return { stop, address };
  };
  const log: string[] = [];
  let echoes = 0;
  a.onReceive(() => void echoes++);
  a.onReset(() => void log.push('reset'));
  a.onTrouble((_, reason) => void log.push(reason));
  const first = await start(await freeAddress());
  for (let count = 1; count <= 8; count++) {
    a.send(first.address, new Uint8Array(10));
    await until(() => echoes === count, 'an echo');
  }
  await first.stop();
  a.send(first.address, new Uint8Array(10));
  await until(() => log.length > 0, 'trouble');
  expect(['refused', process.platform === 'linux' ? 'refused' : 'silent']).toContain(log[0]);
  const second = await start(first.address);
  echoes = 0;
  await until(() => {
    a.send(first.address, new Uint8Array(10));
    return log.includes('reset') && echoes > 0;
  }, 'a reset, and an echo of the next life');
  await second.stop();
  await close();
  expect(log.filter((line) => line === 'reset')).toHaveLength(1);
});

test('of two links that open one port at almost the same time, exactly one gets it', async () => {
  const bind = await freeAddress();
  const attempt = () => openLinks({ bind }).catch(() => undefined);
  for (let lead = 0; lead < 20; lead++) {
    const first = attempt();
    for (let count = 0; count < lead; count++) await Promise.resolve();
    const opened = (await Promise.all([first, attempt()])).filter((links) => links !== undefined);
    await Promise.all(opened.map((links) => links.close()));
    expect(opened).toHaveLength(1);
  }
});

test.runIf(process.platform === 'linux')('links do not check a port while another process is opening it', async () => {
  const bind = await freeAddress();
  const lock = createServer().listen(`\0grp-udp-${bind.split(':')[1]}`.padEnd(108, '\0'));
  await once(lock, 'listening');
  const late = openLinks({ bind });
  await using other = await openNetwork({ bind });
  lock.close();
  await expect(late).rejects.toMatchObject({ code: 'NETWORK_PORT_IN_USE' });
  expect(other.self).toBe(bind);
});

test('an address to which the socket cannot send is reported once', async () => {
  const errors: unknown[] = [];
  await using links = await openLinks({
    bind: '127.0.0.1:0',
    config: { closeMs: 0 },
    onError: (error) => errors.push(error),
  });
  const unusable = [
    links.self.replace('127.0.0.1', 'localhost'),
    links.self.replace('127.0.0.1', '[::1]'),
    '127.0.0.1:0',
  ];
  for (const to of [links.self, ...unusable, ...unusable]) links.send(to, Uint8Array.of(1));
  await Promise.resolve();
  expect(errors).toMatchObject(unusable.map((to) => ({ code: 'NETWORK_ADDRESS_UNUSABLE', context: { to } })));
});

test('a port beyond loopback needs keys or insecure', async () => {
  const everywhere = { bind: '0.0.0.0:0', advertise: '127.0.0.1' };
  await expect(openLinks(everywhere)).rejects.toMatchObject({ code: 'PORT_UNPROTECTED', kind: 'usage' });
  for (const options of [
    { ...everywhere, keys: [new Uint8Array(32)] },
    { ...everywhere, insecure: true },
    { bind: 'localhost:0' },
  ]) {
    await (await openLinks(options)).close();
  }
});
