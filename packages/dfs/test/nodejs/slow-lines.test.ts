// On a slow line, content arrives about once, and a server that has failed is still given up.
import { randomBytes } from 'node:crypto';
import { systemClock, type Streams } from '@grp/core';
import { sleep, Arrival } from '@grp/core/internal';
import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { encodeFrameHeader, encodeHello, kinds, protocolVersion } from '../../src/nodejs/net/frames.ts';
import { frameProgress, graceOf } from '../../src/nodejs/net/progress.ts';
import { Session } from '../../src/nodejs/net/session.ts';
import { FrameBuffers } from '../../src/nodejs/store/frame-buffers.ts';
import { slowServerRun } from './simulated-slow-server.ts';
import { inStore, type Scene } from './simulated-store.ts';

const megabit = 125_000;

interface Line extends Scene {
  /** Limits the lines of a host, and begins to count. */
  readonly limit: (bandwidth: number, host?: string) => void;
  /** The bytes that the client has sent and received. */
  readonly used: { bytes: number };
}

/** Three servers and two replicas, so a put has a spare server. */
function onLine(story: (line: Line) => Promise<void>): Promise<void> {
  const used = { bytes: 0 };
  const counting = (streams: Streams): Streams => ({
    self: streams.self,
    onAccept: (accept) => streams.onAccept(accept),
    close: () => streams.close(),
    dial(to, handlers, options) {
      const onData = (bytes: Uint8Array): void => {
        used.bytes += bytes.length;
        handlers.onData?.(bytes);
      };
      const stream = streams.dial(to, { ...handlers, onData }, options);
      const write = stream.write.bind(stream);
      stream.write = (bytes) => {
        used.bytes += bytes.length;
        return write(bytes);
      };
      return stream;
    },
  });
  const run = (scene: Scene): Promise<void> => {
    const limit: Line['limit'] = (bandwidth, host = 'client') => {
      for (const pair of [{ from: host }, { to: host }]) scene.world.network.set({ bandwidth }, pair);
      used.bytes = 0;
    };
    return story({ ...scene, limit, used });
  };
  return inStore(run, counting, ['n1', 'n2', 'n3']);
}

test.each([
  { count: 1, bytes: 500_000, bandwidth: megabit / 4 },
  { count: 20, bytes: 50_000, bandwidth: megabit },
  { count: 1, bytes: 1_100_000, bandwidth: megabit / 5 }, // a frame takes longer than all timeouts
  { count: 1, bytes: 5_500_000, bandwidth: 10 * megabit },
])('$count files of $bytes bytes cross a line of $bandwidth bytes a second about once', ({ count, bytes, bandwidth }) =>
  onLine(async ({ client, open, limit, used, clock }) => {
    const content = randomBytes(bytes);
    const names = Array.from({ length: count }, (_, index) => `${index}`);
    limit(bandwidth);
    await Promise.all(names.map((name) => client.put(name, content)));
    expect(used.bytes).toBeGreaterThan(count * bytes);
    expect(used.bytes / (2 * count * bytes)).toBeLessThan(1.2);

    used.bytes = 0;
    const reader = open({});
    const copies = await Promise.all(names.map((name) => reader.read(name)));
    await sleep(clock, 5_000);
    expect(copies.every((copy) => content.equals(copy))).toBe(true);
    expect(used.bytes / (count * bytes)).toBeLessThan(1.2);
  }),
);

test('small puts that wait for the line longer than all timeouts are sent about once', () =>
  onLine(async ({ client, limit, used, service, clock }) => {
    const { servers } = await client.servers();
    for (const { id: node, incarnation } of servers) {
      await service.answer({ kind: 'heartbeat', node, incarnation, freeBytes: 1e12 });
    }
    limit(megabit);
    const began = clock.now();
    const putAt = (ms: number) => sleep(clock, ms).then(() => client.put(`${ms}`, Buffer.alloc(16_000)));
    await Promise.all(Array.from({ length: 250 }, (_, index) => putAt(index)));
    expect(clock.now() - began).toBeGreaterThan(30_000);
    expect(used.bytes / (250 * 16_000)).toBeLessThan(1.2);
  }));

test('a get leaves the only slow server after one frame', () =>
  onLine(async ({ client, open, limit, clock }) => {
    const [near = ''] = (await client.put('a', randomBytes(5_500_000))).replicas;
    const reader = open({ near });
    await reader.servers();
    limit(10 * megabit, near);
    const began = clock.now();
    await reader.read('a');
    expect(Math.round((clock.now() - began) / 1_000)).toBe(1);
  }));

test.each([
  { bytes: 200_000, bandwidth: megabit / 4 },
  { bytes: 2_000_000, bandwidth: megabit },
  { bytes: 4_000_000, bandwidth: 10 * megabit },
])(
  'a get of $bytes bytes leaves the only slow server after a second, and the next one avoids it',
  ({ bytes, bandwidth }) =>
    onLine(async ({ client, open, limit, clock }) => {
      const content = randomBytes(bytes);
      const [near = ''] = (await client.put('a', content)).replicas;
      const reader = open({ near });
      await reader.read('a');
      await sleep(clock, 1_000);
      limit(bandwidth, near);
      const began = clock.now();
      for (let count = 0; count < 3; count++) expect(content.equals(await reader.read('a'))).toBe(true);
      expect(clock.now() - began).toBeGreaterThan(1_000);
      expect(clock.now() - began).toBeLessThan(2_000);
    }),
);

test.each(['n1', 'n2', 'n3'])(
  'a read that asks for the lookup and the file at once leaves %s if that is slow',
  (slow) =>
    onLine(async ({ client, limit, clock }) => {
      await client.put('a', randomBytes(1_000_000), { replicas: 3 });
      await sleep(clock, 1_000);
      await client.read('a');
      limit(megabit, slow);
      const began = clock.now();
      for (let count = 0; count < 4; count++) await client.read('a');
      expect(clock.now() - began).toBeLessThan(2_000);
    }),
);

test('a get returns to the slow server if the other one is frozen', () =>
  onLine(async ({ client, open, limit, clock, world }) => {
    const [near = '', other = ''] = (await client.put('a', randomBytes(1_000_000))).replicas;
    const reader = open({ near });
    await reader.servers();
    limit(megabit, near);
    world.pause(other);
    const began = clock.now();
    await reader.read('a');
    expect(clock.now() - began).toBeLessThan(11_000);
  }));

test.each([
  { bytes: 2_000_000, bandwidth: megabit },
  { bytes: 4_000_000, bandwidth: 30 * megabit },
  { bytes: 7_000_000, bandwidth: 10 * megabit },
])('a slow get of $bytes bytes keeps its version if the file is erased before the get moves', ({ bytes, bandwidth }) =>
  onLine(async ({ client, open, clock, world, readable }) => {
    const content = randomBytes(bytes);
    const [near = ''] = (await client.put('a', content)).replicas;
    const { blob = '' } = (await client.stat('a')).manifest;
    world.network.set({ bandwidth }, { from: near, to: 'client' });
    const erase = sleep(clock, 200).then(() => client.remove('a', { erase: 0 }));
    expect(content.equals(await open({ near }).read('a'))).toBe(true);
    await erase;
    await sleep(clock, 10_000);
    expect(await readable([blob])).toBe(0);
  }),
);

// `npm run soak -- seeds dfs-slow` runs many seeds. With 11, the leader's incoming line is full of replicas.
test.each(isLong ? [3, 5, 11] : [11])('puts and gets at a steady rate pass one slow server (seed %i)', async (seed) => {
  expect((await slowServerRun(seed)).violations).toEqual([]);
});

test('a put replaces a server that freezes while its frame arrives', () =>
  onLine(async ({ client, limit, clock, world, stores }) => {
    limit(megabit);
    const began = clock.now();
    const put = client.put('a', randomBytes(500_000));
    await sleep(clock, 1_000);
    const frozen = `n${stores.findIndex((store) => store.status().writing > 0) + 1}`;
    world.pause(frozen);
    expect((await put).replicas).not.toContain(frozen);
    expect(clock.now() - began).toBeLessThan(10_000);
  }));

test('a timeout says that data was still moving', () =>
  onLine(async ({ client, limit }) => {
    limit(megabit);
    const put = client.put('a', randomBytes(500_000), { timeoutMs: 2_000 });
    await expect(put).rejects.toMatchObject({ code: 'DFS_TIMEOUT', hint: expect.stringContaining('still moving') });
  }));

test('a trickle is no progress', () => {
  const advances = (bytes: number): boolean => {
    const arrival = new Arrival(frameProgress);
    arrival.begin(0);
    return arrival.advances(bytes, 1_000);
  };
  expect([999, 1_000].map(advances)).toEqual([false, true]);
});

test('the patience with a server has a limit and an end', () => {
  expect([0, 30_001].map((now) => graceOf({ flowingMs: 60_000, at: 0 }, now))).toEqual([10_000, 0]);
});

test('whole records of an encrypted stream are progress, although the reader frees their memory', () => {
  let now = 0;
  const reports: number[] = [];
  const { handlers } = new Session({
    node: 'n1',
    windowBytes: 1_000_000,
    buffers: new FrameBuffers(),
    arrivals: {
      clock: { ...systemClock(), now: () => now },
      onProgress: ({ flowingMs }) => void reports.push(flowingMs),
    },
    onFrame() {},
    onClose() {},
  });
  const hello = encodeHello({ version: protocolVersion, node: '', windowBytes: 1_000_000 });
  handlers.onData?.(
    Buffer.concat([encodeFrameHeader(kinds.hello, 0, hello.length), hello, encodeFrameHeader(kinds.data, 1, 500_000)]),
  );

  for (; now <= 600; now += 200) handlers.onData?.(new Uint8Array(16_384));
  expect(reports).toEqual([200, 400, 600]);
});
