// Links with streams, in the simulator: peers with much traffic change from datagrams to a byte stream and back.
import { below } from '@grp/core/internal';
import { createLinks, type Links } from '@grp/link';
import { createWorld, type World } from '@grp/sim';
import { scaled } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import { bytesOf, port } from './world.ts';

interface Node {
  readonly links: Links;
  /** Messages and resets in order. */
  readonly log: string[];
}

function streamWorld(
  options: {
    readonly seed?: number;
    readonly old?: string;
    readonly network?: object;
    readonly guests?: readonly string[];
  } = {},
) {
  return createWorld<Node>({
    seed: options.seed ?? 1,
    nodes: ['a', 'b', ...(options.guests ?? [])],
    ...(options.network && { network: options.network }),
    start: (host) => {
      const { clock, random } = host;
      const links = createLinks({
        transport: host.transport(port),
        ...(host.name !== options.old && { streams: host.streams(port) }),
        clock,
        random,
        defer: (run) => void clock.wakeAt(clock.now(), run),
        config: { streamAfterBytes: 5_000, queueBytesMax: 100_000, maxPayloadBytes: 100_000, peersMax: 2 },
      });
      const log: string[] = [];
      links.onReceive((_, message) => log.push(new TextDecoder().decode(message.subarray(0, 20)).trim()));
      links.onReset(() => log.push('reset'));
      return { links, log };
    },
  });
}

/** Sends numbered messages of 500 bytes, `perMs` each millisecond. */
async function send(w: World<Node>, { from = 1, count = 1_000, perMs = 10, size = 500 } = {}): Promise<void> {
  const to = w.address('b', port);
  for (let number = from; number < from + count;) {
    for (let burst = 0; burst < perMs && number < from + count; burst++) {
      if (w.node('a').links.send(to, bytesOf(`${number}`.padEnd(size)))) number++;
      else break;
    }
    await w.run(1);
  }
}

const numbers = (from: number, to: number): string[] =>
  Array.from({ length: to - from + 1 }, (_, index) => `${from + index}`);
const datagrams = (w: World<Node>): number => w.counts().send;

test('a peer with much traffic gets its messages over a stream, in order', async () => {
  const w = streamWorld();
  await send(w);
  const before = datagrams(w);
  await send(w, { from: 1_001 });
  await w.run(100);
  expect(w.node('b').log).toEqual(numbers(1, 2_000));
  expect(datagrams(w) - before).toBeLessThan(10);
});

test('a peer of a version without streams gets datagrams', async () => {
  const w = streamWorld({ old: 'b' });
  await send(w, { count: 3_000 });
  await w.run(1_000);
  expect(w.node('b').log).toEqual(numbers(1, 3_000));
});

test('little traffic stays on datagrams', async () => {
  const w = streamWorld();
  await send(w, { count: 100, perMs: 1, size: 20 });
  expect(w.counts()['stream.dial'] ?? 0).toBe(0);
});

test('messages longer than a block arrive whole', async () => {
  const w = streamWorld();
  await send(w, { count: 100, size: 90_000, perMs: 1 });
  await w.run(1_000);
  expect(w.node('b').log).toEqual(numbers(1, 100));
});

test('a stream refuses a message that is too long, and loses no other', async () => {
  const w = streamWorld();
  await send(w);
  expect(w.node('a').links.send(w.address('b', port), new Uint8Array(100_001))).toBe(false);

  await send(w, { from: 1_001, count: 10 });
  await w.run(100);
  expect(w.node('b').log).toEqual(numbers(1, 1_010));
});

test.each(['a', 'b'])('a new peer of %s replaces an idle one, and not the one with a stream', async (name) => {
  const w = streamWorld({ guests: ['c', 'd'] });
  await send(w);
  w.node('c').links.send(w.address(name, port), bytesOf('guest'));
  await send(w, { from: 1_001 });
  w.node('d').links.send(w.address(name, port), bytesOf('guest'));
  await send(w, { from: 2_001 });
  await w.run(100);
  expect(w.node('b').log.filter((line) => line !== 'guest')).toEqual(numbers(1, 3_000));
  expect(w.node(name).log.filter((line) => line === 'guest')).toHaveLength(2);
});

test('a full stream refuses messages, and reports when it has room', async () => {
  const w = streamWorld();
  await send(w);
  const { links } = w.node('a');
  const to = w.address('b', port);
  let writable = 0;
  links.onWritable(() => writable++);
  w.pause('b');
  let sent = 0;
  while (links.send(to, new Uint8Array(1_000))) {
    links.flush();
    expect(++sent).toBeLessThan(100_000);
  }
  expect(writable).toBe(0);
  await w.run(500);
  w.resume('b');
  await w.run(1_000);
  expect(writable).toBe(1);
  expect(w.node('b').log).toHaveLength(1_000 + sent);
});

test.each(['partition', 'restart'])('a full stream that breaks by a %s reports room, too', async (fault) => {
  const w = streamWorld();
  await send(w);
  const { links } = w.node('a');
  let writable = 0;
  links.onWritable(() => writable++);
  if (fault === 'partition') w.network.partition(['a'], ['b']);
  else w.pause('b');
  while (links.send(w.address('b', port), new Uint8Array(1_000))) links.flush();
  if (fault === 'restart') {
    w.crash('b');
    w.restart('b');
  }
  await w.run(3_000);
  expect(writable).toBe(1);
});

test('when a stream breaks in a partition, both sides report a reset and use datagrams again', async () => {
  const w = streamWorld();
  await send(w);
  w.network.partition(['a'], ['b']);
  await send(w, { from: 1_001, count: 100 });
  await w.run(3_000);
  expect(w.node('a').log).toEqual(['reset']);
  w.network.heal();
  await send(w, { from: 2_001, count: 2_000 });
  await w.run(5_000);
  const { log } = w.node('b');
  const at = log.indexOf('reset');
  expect(log.slice(0, at)).toEqual(numbers(1, at));
  expect(log.slice(at + 1)).toEqual(numbers(2_001, 4_000));
});

test('a stream that worked for a minute is soon opened again, however often others have broken before', async () => {
  const w = streamWorld();
  for (let round = 1; round <= 4; round++) {
    await send(w);
    expect(w.counts()['stream.dial']).toBe(round);
    await w.run(60_000);
    w.network.partition(['a'], ['b']);
    await send(w, { count: 100 });
    await w.run(3_000);
    w.network.heal();
    await w.run(6_000);
  }
});

test('a peer that restarts gets later messages only, without a gap after the last reset', async () => {
  const w = streamWorld();
  await send(w);
  w.crash('b');
  w.restart('b');
  await w.run(100);
  expect(w.node('a').log).toEqual(['reset']);
  await send(w, { from: 1_001, count: 2_000 });
  await w.run(5_000);
  // The links find out about the restart by themselves: the first messages are lost with a second reset.
  expect(w.node('a').log).toEqual(['reset', 'reset']);
  const received = w.node('b').log.filter((line) => line !== 'reset');
  expect(Number(received[0])).toBeGreaterThan(1_000);
  expect(received).toEqual(numbers(Number(received[0]), 3_000));
});

test('closing brings out what is queued', async () => {
  const w = streamWorld();
  await send(w);
  const { links } = w.node('a');
  for (const number of numbers(1_001, 1_100)) links.send(w.address('b', port), bytesOf(number));
  let isClosed = false;
  void links.close().then(() => (isClosed = true));
  await w.runUntil(() => isClosed, { withinMs: 1_000 });
  await w.run(50);
  expect(w.node('b').log.filter((line) => line !== 'reset')).toEqual(numbers(1, 1_100));
});

test.each([1, 2, 3, 4, 5, 6, 7, 8].slice(0, scaled(8)))(
  'no message is lost, repeated or reordered without a reset (seed %i)',
  async (seed) => {
    const w = streamWorld({ seed, network: { loss: 0.05, reorder: 0.1, duplication: 0.1 } });
    for (let round = 0; round < 20; round++) {
      await send(w, { from: round * 500 + 1, count: 500, perMs: 1 + below(w.random, 50) });
      const fault = below(w.random, 4);
      if (fault === 0) w.network.partition(['a'], ['b']);
      if (fault === 1) w.pause('b');
      await w.run(below(w.random, 4_000));
      w.network.heal();
      w.resume('b');
    }
    await w.run(10_000);
    let last = 0;
    let isAfterReset = false;
    for (const line of w.node('b').log) {
      if (line === 'reset') {
        isAfterReset = true;
        continue;
      }
      const number = Number(line);
      expect(isAfterReset ? number > last : number === last + 1, `${line} after ${last}`).toBe(true);
      last = number;
      isAfterReset = false;
    }
    expect(last).toBe(10_000);
  },
);

describe.each(['datagrams', 'a stream'])('a long message over %s on a slow line', (way) => {
  async function begin() {
    const w = streamWorld({ network: { bandwidth: 125_000 }, ...(way === 'datagrams' && { old: 'b' }) });
    await send(w, { count: 40 });
    await w.run(2_000);
    const [a, b] = w.names.map((name) => w.node(name).links) as [Required<Links>, Required<Links>];
    a.send(b.self, bytesOf('long'.padEnd(90_000)));
    return { w, a, b, isUnderWay: a.track(b.self) };
  }

  test('advances on both sides before it is delivered', async () => {
    const { w, a, b } = await begin();
    const [sent, received] = [a.progress(b.self), b.progress(a.self)];
    expect(sent.queuedBytes).toBeGreaterThan(90_000);
    expect(received.isReceiving).toBe(false);

    await w.run(650);
    expect(w.node('b').log).not.toContain('long');
    expect(a.progress(b.self).acknowledgedBytes).toBeGreaterThan(sent.acknowledgedBytes);
    expect(b.progress(a.self).receivedBytes).toBeGreaterThan(received.receivedBytes);
    expect(b.progress(a.self).isReceiving).toBe(true);
  });

  test('is under way until it is delivered, whatever follows it', async () => {
    const { w, a, b, isUnderWay } = await begin();
    await w.runUntil(() => a.send(b.self, bytesOf('next'.padEnd(60_000))), { everyMs: 10 });
    await w.runUntil(() => !isUnderWay(), { everyMs: 1 });
    expect(w.node('b').log.at(-1)).toBe('long');
  });

  test('does not advance while the receiver is frozen, and ends with forget', async () => {
    const { w, a, b, isUnderWay } = await begin();
    const before = a.progress(b.self).acknowledgedBytes;
    w.pause('b');
    await w.run(1_200);
    expect([a.progress(b.self).acknowledgedBytes, isUnderWay()]).toEqual([before, true]);

    a.forget(b.self);
    a.send(b.self, bytesOf('later'));
    expect(isUnderWay()).toBe(false);
  });
});
