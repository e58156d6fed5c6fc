// Many watches of one client, in virtual time.
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { Clock, Random } from '@grp/core';
import { below, sleep } from '@grp/core/internal';
import { createWorld } from '@grp/sim';
import { scaled } from '@grp/testkit/long';
import { ManualClock, settle } from '@grp/testkit/manual-clock';
import { expect, onTestFinished, test } from 'vitest';
import { answerKvRequest, type JsonObject } from '../src/http/documents.ts';
import { linesOf } from '../src/http/lines.ts';
import { watchLines } from '../src/http/watch-lines.ts';
import { connectKv, Kv, type KvChanges, type KvKeys, type KvServiceConfig } from '../src/index.ts';
import { KvMachine } from '../src/kv-machine.ts';
import { KvService } from '../src/service.ts';

/** A client of one server. `direct` writes without the network. */
function connected(config: Partial<KvServiceConfig> = {}) {
  const clock = new ManualClock();
  const machine = new KvMachine();
  const propose = async (command: Uint8Array) => machine.apply(command);
  const log = { propose, readBarrier: async () => {}, leading: true, serving: true };
  const service = new KvService({ machine, clock, log, config });
  const net = {
    streams: new Set<AbortController>(),
    delayMs: () => 0,
    bytesPerSecond: Infinity,
    watchRequests: 0,
    abortedRequests: 0,
    bytes: 0,
    running: 0,
    runningMax: 0,
  };
  const delay = (signal: AbortSignal, ms = net.delayMs()) => (ms > 0 ? sleep(clock, ms, signal) : undefined);

  async function* respond(name: string, body: JsonObject, signal: AbortSignal): AsyncGenerator<string> {
    net.runningMax = Math.max(net.runningMax, ++net.running);
    await delay(signal);
    net.running--;
    if (name === 'watch') net.watchRequests++;
    if (signal.aborted) net.abortedRequests++;
    signal.throwIfAborted();
    if (name !== 'watch') {
      yield JSON.stringify(name === 'status' ? {} : await answerKvRequest(service, { name, body }, {}));
      return;
    }

    const cut = new AbortController();
    net.streams.add(cut);
    try {
      for await (const line of watchLines(service, body, { clock, signal: AbortSignal.any([signal, cut.signal]) })) {
        await delay(signal);
        cut.signal.throwIfAborted();
        net.bytes += line.length;
        yield line;
      }
    } finally {
      net.streams.delete(cut);
    }
  }

  async function* chunks(lines: AsyncIterable<string>): AsyncGenerator<Uint8Array> {
    for await (const line of lines) {
      for (let rest = Buffer.from(line); rest.length > 0; rest = rest.subarray(net.bytesPerSecond)) {
        yield rest.subarray(0, net.bytesPerSecond);
        if (rest.length > net.bytesPerSecond) await sleep(clock, 1_000);
      }
    }
  }

  const kv = connectKv({
    servers: ['one:1'],
    clock,
    transport: {
      post: async (_, path, body, { signal }) =>
        linesOf(chunks(respond(path.slice('/v1/kv/'.length), body as JsonObject, signal))),
      get: async (_, _path, { signal }) => respond('status', {}, signal),
    },
  });
  const direct = new Kv(service, { clock });
  const put = (key: string, value = '') => direct.put(key, value, { timeoutMs: 1_000 });
  const follow = (keys: KvKeys, fromRevision = service.revision + 1) => {
    const watch = kv.watch(keys, { fromRevision });
    const seen: unknown[] = [];
    (async () => {
      for await (const batch of watch) seen.push(...revisionsOf(batch));
    })().catch(({ code }) => seen.push(code));
    return { seen, end: () => void watch.return() };
  };
  return { clock, machine, service, net, kv, direct, put, follow };
}

function revisionsOf({ changes }: KvChanges): number[] {
  return changes.map((change) => (change.type === 'put' ? change.entry.revision : 0));
}

test.each(Array.from({ length: scaled(12) }, (_, at) => at + 1))(
  'watches miss and repeat nothing while others come and go, and streams break (seed %i)',
  async (seed) => {
    const world = createWorld<{ readonly clock: Clock; readonly random: Random }>({
      seed,
      start: ({ clock, random }) => ({ clock, random }),
    });
    world.addNode('a');
    const draw = (max: number): number => below(world.node('a').random, max);
    const { clock, service, net, put, follow } = connected();
    net.delayMs = () => draw(30);
    const written: (readonly [string, number])[] = [];
    const watches: (ReturnType<typeof follow> & { readonly prefix: string; readonly from: number })[] = [];

    for (let step = 0; step < 500; step++) {
      const key = `${draw(3)}${draw(3)}`;
      written.push([key, await put(key)]);
      if (draw(4) === 0) {
        const [prefix, from] = [key.slice(0, draw(3)), 1 + draw(service.revision + 5)];
        watches.push({ ...follow(prefix === key ? key : { prefix }, from), prefix, from });
      }
      if (draw(10) === 0) watches.splice(draw(watches.length + 1), 1)[0]?.end();
      if (draw(30) === 0) [...net.streams][draw(net.streams.size + 1)]?.abort();
      await clock.advance(draw(20));
    }
    await clock.advance(8_000);

    for (const { seen, prefix, from } of watches) {
      expect(seen).toEqual(written.filter(([key, at]) => key.startsWith(prefix) && at >= from).map(([, at]) => at));
    }
  },
);

test('1,000 watches that begin one by one share a few streams, and a change is sent once on each', async () => {
  const { net, put, follow } = connected();
  const watches = [];
  for (let count = 0; count < 1_000; count++) {
    watches.push(follow('a'));
    await settle();
    expect(net.streams.size).toBeLessThanOrEqual(6);
  }

  net.bytes = 0;
  const revision = await put('a', 'x'.repeat(3_000));
  await settle();
  expect(watches.map(({ seen }) => seen)).toEqual(watches.map(() => [revision]));
  expect(net.bytes).toBeLessThan(30_000);
});

test('a watch that nobody reads leaves its stream, holds up no other, and continues without a gap', async () => {
  const { clock, service, kv, put, follow } = connected();
  const unread = kv.watch('large', { fromRevision: await put('large') });
  const other = follow('small');
  await unread.next();

  const written = [];
  for (let count = 0; count < 12; count++) written.push(await put('large', 'x'.repeat(500_000)));
  const revision = await put('small');
  await clock.advance(1_000);
  expect([other.seen, service.watcherCount]).toEqual([[revision], 1]);

  const seen = [];
  for await (const batch of unread) if (seen.push(...revisionsOf(batch)) >= written.length) break;
  expect(seen).toEqual(written);
});

test('all unread watches together keep at most 64 MiB', async () => {
  const { clock, service, kv, put } = connected();
  const keys = Array.from({ length: 24 }, (_, at) => `${at}`);
  for (const key of keys) await kv.watch(key, { fromRevision: await put(key) }).next();

  // In base64, each watch gets 4 MB, which is within its own limit.
  for (let round = 0; round < 4; round++) {
    for (const key of keys) await put(key, 'x'.repeat(750_000));
    await clock.advance(1_000);
  }
  expect(service.watcherCount).toBe(0);
}, 60_000);

test('a compaction ends the watch that needs the history, but no quiet one that moves to another stream', async () => {
  const { direct, put, follow } = connected();
  const quiet = [];
  for (let count = 0; count < 2; count++) {
    quiet.push(follow('quiet'));
    await settle();
  }
  await put('other');
  await direct.compact(await put('other'));

  const [late, fresh] = [follow('other', 1), follow('quiet')];
  await settle();
  const revision = await put('quiet');
  await settle();
  expect([late, fresh, ...quiet].map(({ seen }) => seen)).toEqual([
    ['KV_COMPACTED'],
    [revision],
    [revision],
    [revision],
  ]);
});

test('a watch that falls behind the history on a slow connection ends alone', async () => {
  const { clock, net, direct, put, follow } = connected();
  const [busy, quiet] = [follow('busy'), follow('quiet')];
  await settle();
  net.delayMs = () => 100;
  const first = await put('busy');
  await settle();
  await put('busy');
  await direct.compact(await put('busy'));

  const last = await put('quiet');
  await clock.advance(1_000);
  expect([busy.seen, quiet.seen]).toEqual([[first, 'KV_COMPACTED'], [last]]);
});

test('a watch that is ahead of its server gets the changes in the snapshot with which the server catches up', async () => {
  const [leader, follower] = [connected(), connected()];
  await leader.put('a');
  const revision = await leader.put('a');
  const { seen } = follower.follow('a', revision);
  await settle();

  follower.machine.restore(Buffer.concat([...leader.machine.snapshot()]), { isFirst: true, isLast: true });
  await settle();
  expect(seen).toEqual([revision]);
});

test('a watch beyond the limit warns with the setting, and begins when another one ends', async () => {
  const warnings: string[] = [];
  const note = ({ message }: Error) => warnings.push(message);
  process.on('warning', note);
  onTestFinished(() => void process.off('warning', note));
  const { clock, put, follow } = connected({ watchersMax: 2 });
  const watches = [follow('a'), follow('a'), follow('a')];
  const revision = await put('a');
  await clock.advance(3_000);
  expect(watches.map(({ seen }) => seen)).toEqual([[revision], [revision], []]);
  expect(warnings).toEqual([expect.stringContaining('kv.watchersMax')]);

  watches[0]?.end();
  await clock.advance(3_000);
  expect(watches.map(({ seen }) => seen)).toEqual([[revision], [revision], [revision]]);
});

test('ended watches leave nothing at the server, and the last one leaves no timer', async () => {
  const { clock, service, follow } = connected();
  const [one, other] = [follow('a'), follow({ prefix: 'b' })];
  await settle();
  one.end();
  await clock.advance(1_000);
  expect(service.watcherCount).toBe(1);

  other.end();
  await settle();
  expect([service.watcherCount, clock.pendingCount]).toEqual([0, 0]);
});

test('a range hears exactly its keys, whatever its ends have in common', async () => {
  const { put, follow } = connected();
  const keys = ['a', 'a/', 'a/b', 'a0', 'a00', 'ab', 'b', 'ba', 'c'];
  const ranges = keys.flatMap((from) => keys.map((to) => ({ from, to })));
  const watches = ranges.map((range) => follow(range));
  await settle();
  for (const key of keys) await put(key).then(settle);
  expect(watches.map(({ seen }) => seen)).toEqual(
    ranges.map(({ from, to }) => keys.flatMap((key, at) => (key >= from && key < to ? at + 2 : []))),
  );
});

test('lines are cut by bytes between revisions, and a large revision is one line in small pieces', async () => {
  const { clock, service, direct, put } = connected();
  for (let count = 0; count < 12; count++) await put(`${count}`, 'x'.repeat(100_000));
  await direct.delete({ prefix: '' });

  let text = '';
  const body = { key: 'AA==', rangeEnd: 'AA==', prevKv: true, fromRevision: 1 };
  for await (const piece of watchLines(service, body, { clock, inPieces: true })) {
    expect(piece.length).toBeLessThan(200_000);
    text += piece;
    if (text.includes('"revision":14') && text.endsWith('\n')) break;
  }
  expect(
    text
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line).events.length),
  ).toEqual([0, 6, 6, 12]);
});

test.each([[[]], [[null]], ['a'], [Array.from({ length: 20_001 }, () => ({}))]])(
  'a wrong list of watches is refused (%#)',
  async (watches) => {
    const { clock, service } = connected();
    await expect(watchLines(service, { watches }, { clock }).next()).rejects.toThrow(/list of 1 to 20000 objects/);
  },
);

test('quiet watches take no more memory after 10,000 heartbeats', async () => {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  const { clock, follow } = connected();
  follow('alone');
  await settle();
  for (const key of ['a', 'b']) follow(key);
  const heapAfter = async (beats: number): Promise<number> => {
    for (let check = 0; check < 3 * beats; check++) {
      clock.advanceSync(500);
      await new Promise(setImmediate);
    }
    collect();
    return process.memoryUsage().heapUsed;
  };
  const before = await heapAfter(1_000);
  expect((await heapAfter(10_000)) - before).toBeLessThan(1_500_000);
}, 60_000);

test('a burst of reads takes few connections, fails nothing while it moves, and lets leases be renewed', async () => {
  const { clock, net, kv } = connected();
  const leases = await Promise.all(Array.from({ length: 100 }, () => kv.lease({ ttlMs: 5_000 })));
  net.delayMs = () => 900;
  const reads = Promise.all(Array.from({ length: 800 }, () => kv.get('a')));
  await clock.advance(13_000);
  expect(await reads).toHaveLength(800);
  expect(leases.filter(({ isLost }) => isLost)).toEqual([]);
  // Reads, single renewals, batches of the other renewals, and the status.
  expect(net.runningMax).toBeLessThanOrEqual(64 + 8 + 2 + 1);
});

test('requests that wait for their turn keep to their signal, and to the timeout if no server responds', async () => {
  const { clock, net, kv } = connected();
  net.delayMs = () => 3_600_000;
  for (let count = 0; count < 64; count++) kv.get('a', { timeoutMs: 60_000 }).catch(() => {});
  const given = new AbortController();
  const waiting = Promise.allSettled([kv.get('a'), kv.get('a', { signal: given.signal })]);
  given.abort('enough');
  await clock.advance(10_000);
  expect(await waiting).toMatchObject([{ reason: { code: 'KV_UNAVAILABLE' } }, { reason: 'enough' }]);
});

test('a lock whose request waits in the client for longer than its time to live is not lost', async () => {
  const { clock, net, kv } = connected();
  net.delayMs = () => 200;
  for (let count = 0; count < 640; count++) void kv.get('a');
  const lock = kv.lock('report', { ttlMs: 2_000 });
  await clock.advance(5_000);
  expect((await lock).isHeld).toBe(true);
});

test('200 leases that are renewed at different times survive a latency of 300 ms', async () => {
  const { clock, net, kv } = connected();
  const leases = [];
  for (let count = 0; count < 200; count++) {
    leases.push(await kv.lease({ ttlMs: 10_000 }));
    await clock.advance(16);
  }
  net.delayMs = () => 300;
  await clock.advance(25_000);
  expect(leases.filter(({ isLost }) => isLost).length).toBe(0);
});

test.each([{}, { timeoutMs: 8_000 }])('a burst of puts does not outlast their time to live (%j)', async (wait) => {
  const { clock, net, kv } = connected();
  net.delayMs = () => 300;
  const puts = Promise.allSettled(
    Array.from({ length: 800 }, (_, at) => kv.put(`${at}`, '', { ttlMs: 2_000, ...wait })),
  );
  await clock.advance(8_000);
  expect((await puts).filter(({ status }) => status === 'rejected').length).toBe(0);
});

test('a write whose timeout passes in the queue is never sent, but the release of a lock is', async () => {
  const { clock, net, kv, direct } = connected();
  const leases = await Promise.all(Array.from({ length: 250 }, () => kv.lease({ ttlMs: 60_000 })));
  await direct.put('lock', '', { lease: leases.at(-1)?.id });
  net.delayMs = () => 900;
  for (const lease of leases) void Promise.all([kv.get('a'), lease.close()]);
  const late = kv.put('late', '', { timeoutMs: 1_500 }).catch(({ code }) => code);
  await clock.advance(5_000);
  expect([await late, await direct.get('late'), await direct.get('lock')]).toEqual([
    'KV_UNAVAILABLE',
    undefined,
    undefined,
  ]);
});

test('a stream on which bytes arrive is not silent, however long one change takes', async () => {
  const { clock, net, put, follow } = connected();
  const [large, small] = [follow('large'), follow('small')];
  await clock.advance(100);
  net.bytesPerSecond = 100_000;
  const revisions = [await put('large', 'x'.repeat(700_000)), await put('small')];
  await clock.advance(15_000);
  expect([...large.seen, ...small.seen]).toEqual(revisions);
  expect(net.watchRequests).toBe(1);
});

test('a request whose watches have ended gets a second to finish', async () => {
  const { clock, net, follow } = connected();
  for (const [delayMs, aborted] of [
    [300, 0],
    [60_000, 1],
  ] as const) {
    net.delayMs = () => delayMs;
    const watch = follow('a');
    await clock.advance(100);
    watch.end();
    await clock.advance(1_100);
    expect([net.abortedRequests, net.running]).toEqual([aborted, 0]);
  }
});

test('a watch that ends while its request is in flight is not taken up, and its neighbour is', async () => {
  const { clock, service, net, put, follow } = connected();
  net.delayMs = () => 100;
  const [ended, kept] = [follow('a'), follow('a')];
  await clock.advance(50);
  ended.end();
  const revision = await put('a');
  await clock.advance(3_000);
  expect([ended.seen, kept.seen, service.watcherCount]).toEqual([[], [revision], 1]);
});

test('a paused watch whose history is compacted gives its queued changes, and then the error', async () => {
  const { clock, kv, direct, put } = connected();
  const unread = kv.watch('large', { fromRevision: await put('large') });
  await unread.next();
  const written = [];
  for (let count = 0; count < 8; count++) {
    written.push(await put('large', 'x'.repeat(750_000)));
    await settle();
  }
  await direct.compact(await put('other'));

  const seen: unknown[] = [];
  (async () => {
    for await (const batch of unread) seen.push(...revisionsOf(batch));
  })().catch(({ code }) => seen.push(code));
  await clock.advance(1_000);
  expect(seen).toEqual([...written.slice(0, 5), 'KV_COMPACTED']);
});
