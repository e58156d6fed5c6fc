// What the peers of one file server see of a put and its feeds, frame by frame and in virtual time.
import type { Streams } from '@grp/core';
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { createFileServer, type BlobStore, type FileServer } from '../../src/nodejs/index.ts';
import { bodies, encodeDataHead, joined, kinds, type Kind } from '../../src/nodejs/net/frames.ts';
import { Session } from '../../src/nodejs/net/session.ts';
import { frameBytes } from '../../src/nodejs/store/config.ts';
import type { Frame } from '../../src/nodejs/store/frame-buffers.ts';
import { blobId } from '../support.ts';
import { openSimulated } from './simulated-folder.ts';
import { contentOf, framesOf, sha256Of, store as storeBlob } from './store-support.ts';

const port = 7_952;
const stallMs = 1_000;
const blob = blobId(1);
const content = contentOf(blob, frameBytes + 100);
const frames = framesOf(blob, content);

/** Starts a server, and a client that has opened a put of two frames. No peer sends keepalives. */
async function openPut(limits: { budgetBytes?: number; windowBytes?: number } = {}) {
  const world = createWorld({ seed: 1 });
  let store!: BlobStore;
  let server: FileServer | undefined;
  let streams!: Streams;
  world.addNode('n1', async (host) => {
    store = await openSimulated(host);
    const ports = { store, streams: host.streams(port), clock: host.clock, incarnation: () => 1 };
    const config = { stallMs, ...limits };
    server = createFileServer({ ...ports, node: 'n1', config, answer: async () => ({ kind: 'done' }) });
  });
  world.addNode('peers', (host) => void (streams = host.streams(0)));
  await world.runUntil(() => server !== undefined);

  function connect() {
    /** The acknowledgements and errors that have arrived, and the end of the connection. */
    const seen: string[] = [];
    const session = new Session({
      node: '',
      windowBytes: frameBytes,
      onFrame(frame) {
        if (frame.kind === kinds.stored) seen.push('stored');
        if (frame.kind === kinds.error) seen.push(bodies.error.decode(joined(frame))?.message ?? '');
      },
      onClose: () => void seen.push('closed'),
    });
    session.attach(streams.dial(world.address('n1', port), session.handlers));
    const send = async (kind: Kind, ...parts: Uint8Array[]): Promise<void> => {
      session.send(kind, 1, parts);
      await world.run(200);
    };
    return {
      seen,
      send,
      session,
      data(index: number, frame = frames[index] as Frame) {
        return send(kinds.data, encodeDataHead(frame.crc, index), ...frame.parts);
      },
      finish: (bytes = content.length) =>
        send(kinds.finish, bodies.finish.encode({ bytes, sha256: sha256Of(content) })),
      async close() {
        session.close();
        await world.run(200);
      },
    };
  }

  const client = connect();
  await client.send(kinds.put, bodies.put.encode({ blob, epoch: 1, bytesHint: 0 }));
  return {
    client,
    openFeed: async (offset = 0) => {
      const feed = connect();
      await feed.send(kinds.relay, bodies.relay.encode({ blob, offset, to: [] }));
      return feed;
    },
    /** Spends the budget with gets whose receiver credits nothing. `hold` keeps them from counting as stalled. */
    spendBudget: async (reader = connect()) => {
      let large: string | undefined;
      void storeBlob(store, 4 * frameBytes, { blob: blobId(2) }).then((id) => (large = id));
      await world.runUntil(() => large !== undefined);
      const get = bodies.get.encode({ blob: blobId(2), offset: 0, length: 0, windowBytes: frameBytes });
      const requests = [2, 3, 4];
      for (const request of requests) reader.session.send(kinds.get, request, [get]);
      await world.run(stallMs / 2);
      expect(server?.status().budgetUsedBytes).toBeGreaterThanOrEqual(limits.budgetBytes ?? Infinity);
      return {
        async hold(ms: number) {
          for (let heldMs = 0; heldMs < ms; heldMs += 200) {
            for (const request of requests) reader.session.send(kinds.credit, request, [bodies.credit.encode(0)]);
            await world.run(200);
          }
        },
        release: () => reader.close(),
      };
    },
    wait: (ms: number) => world.run(ms),
    slowDisk: () => world.disk('n1').setFaults({ slowMs: 5 * stallMs }),
    /** Waits until the server is idle, and checks that it holds nothing more. Returns its counters. */
    outcome: async () => {
      await world.run(100 * stallMs);
      const { transfers, budgetUsedBytes, counters } = (server as FileServer).status();
      expect([transfers, budgetUsedBytes, store.status().writing]).toEqual([0, 0, 0]);
      const { 'put-bytes': _, ...ends } = counters;
      return { isStored: store.has(blob), ...ends };
    },
  };
}

test('a put that waits for its final sync is not taken for a stalled client', async () => {
  const { client, slowDisk, outcome } = await openPut();
  await client.data(0);
  await client.data(1);
  slowDisk();
  await client.finish();
  expect(await outcome()).toEqual({ isStored: true, 'put-stored': 1 });
  expect(client.seen).toEqual(['stored']);
});

test('the feed of a put that waits for its final sync is not taken for stalled either', async () => {
  const { client, openFeed, slowDisk, outcome } = await openPut();
  const feed = await openFeed();
  await client.data(0);
  await client.data(1);
  slowDisk();
  await client.finish();
  await client.close();
  expect(await outcome()).toEqual({ isStored: true, 'put-stored': 1, 'feed-ended': 1 });
  expect(feed.seen).toEqual(['feed-ended']);
});

test('a client that sends all content but does not finish has stalled', async () => {
  const { client, outcome } = await openPut();
  await client.data(0);
  await client.data(1);
  expect(await outcome()).toEqual({ isStored: false, 'put-stalled': 1, 'cut-stalled': 1 });
  expect(client.seen).toEqual(['closed']);
});

const smallBudget = { budgetBytes: 4 * frameBytes, windowBytes: frameBytes };

test('a put is not taken for stalled while the server has stopped reading for lack of memory', async () => {
  const { client, spendBudget, wait, outcome } = await openPut(smallBudget);
  const gets = await spendBudget();
  await client.data(0);
  await gets.hold(5 * stallMs);
  await gets.release();
  await wait(stallMs / 2);
  await client.data(1);
  await client.finish();
  expect(await outcome()).toMatchObject({ isStored: true, 'put-stored': 1 });
  expect(client.seen).toEqual(['stored']);
});

test('a client that stays silent after the server has resumed reading has stalled', async () => {
  const { client, spendBudget, outcome } = await openPut(smallBudget);
  const gets = await spendBudget();
  await client.data(0);
  await gets.hold(5 * stallMs);
  await gets.release();
  expect(await outcome()).toMatchObject({ isStored: false, 'put-stalled': 1, 'cut-stalled': 1 });
});

test('a paused connection is cut if its own gets hold the memory, because their credits cannot arrive', async () => {
  const { client, spendBudget, outcome } = await openPut(smallBudget);
  await spendBudget(client);
  await client.data(0);
  expect(await outcome()).toMatchObject({ isStored: false, 'cut-stalled': 1 });
});

test('a put without a feed ends with its client, even while it finishes', async () => {
  const { client, slowDisk, outcome } = await openPut();
  await client.data(0);
  slowDisk();
  await client.data(1);
  await client.finish();
  await client.close();
  expect(await outcome()).toEqual({ isStored: false, 'put-gone': 1 });
});

test('a put that its feed has finished outlives its client', async () => {
  const { client, openFeed, slowDisk, outcome } = await openPut();
  const feed = await openFeed();
  await feed.data(0);
  slowDisk();
  await feed.data(1);
  await feed.finish();
  await client.close();
  expect(await outcome()).toEqual({ isStored: true, 'put-stored': 1, 'feed-done': 1 });
  expect(feed.seen).toEqual([]);
});

test('a put that has lost its client gets the rest from a feed that replaces the first', async () => {
  const { client, openFeed, outcome } = await openPut();
  const first = await openFeed();
  await first.data(0);
  await client.close();
  const second = await openFeed(frameBytes);
  await second.data(1);
  await second.finish();
  expect(await outcome()).toEqual({ isStored: true, 'put-stored': 1, 'feed-replaced': 1, 'feed-done': 1 });
  expect([first.seen, second.seen]).toEqual([['feed-replaced'], []]);
});

test.each(['client', 'feed'] as const)('an unfinished put ends if its %s goes, and then the other', async (first) => {
  const { client, openFeed, outcome } = await openPut();
  const feed = await openFeed();
  await feed.data(0);
  for (const peer of first === 'client' ? [client, feed] : [feed, client]) await peer.close();
  expect(await outcome()).toEqual({ isStored: false, 'put-gone': 1, 'feed-gone': 1 });
});

test('a silent feed is disconnected if the put has lost its client', async () => {
  const { client, openFeed, outcome } = await openPut();
  const feed = await openFeed();
  await client.close();
  expect(await outcome()).toEqual({ isStored: false, 'put-gone': 1, 'feed-stalled': 1, 'cut-stalled': 1 });
  expect(feed.seen).toEqual(['closed']);
});

test('a cancelled put ends its feed', async () => {
  const { client, openFeed, outcome } = await openPut();
  const feed = await openFeed();
  await feed.data(0);
  await client.send(kinds.cancel);
  expect(await outcome()).toEqual({ isStored: false, 'put-cancelled': 1, 'feed-ended': 1 });
  expect([client.seen, feed.seen]).toEqual([[], ['feed-ended']]);
});

test('a corrupt frame ends only the feed, and the client may repeat what the feed has sent', async () => {
  const { client, openFeed, slowDisk, outcome } = await openPut();
  const feed = await openFeed();
  await feed.data(0);
  await feed.data(1, { ...(frames[1] as Frame), crc: 0 });
  for (const index of [0, 1, 1]) await client.data(index);
  slowDisk();
  await client.finish();
  await client.finish();
  expect(await outcome()).toEqual({ isStored: true, 'put-stored': 1, 'feed-wrong-crc': 1 });
  expect([client.seen, feed.seen]).toEqual([['stored'], ['feed-wrong-crc']]);
});

test('a feed is refused unless it starts where the content of an unfinished put ends', async () => {
  const { client, openFeed, slowDisk, outcome } = await openPut();
  await client.data(0);
  const early = await openFeed(0);
  await client.data(1);
  slowDisk();
  await client.finish();
  const late = await openFeed(content.length);
  expect(await outcome()).toEqual({ isStored: true, 'put-stored': 1, 'feed-unexpected': 2 });
  expect([early.seen, late.seen]).toEqual([['feed-unexpected'], ['feed-unexpected']]);
});

type Client = Awaited<ReturnType<typeof openPut>>['client'];

test.each<[string, string, (client: Client) => Promise<void>]>([
  ['repeats a frame', 'wrong-place', (client) => client.data(0)],
  ['skips a frame', 'wrong-place', (client) => client.data(2, frames[1])],
  ['continues after a short frame', 'wrong-place', (client) => client.data(1).then(() => client.data(2, frames[1]))],
  ['sends a frame without a head', 'short-frame', (client) => client.send(kinds.data, new Uint8Array(1))],
  ['finishes too early', 'wrong-length', (client) => client.finish()],
  ['finishes without a length', 'no-finish', (client) => client.send(kinds.finish)],
  ['sends a credit', 'unexpected-frame', (client) => client.send(kinds.credit)],
])('a put fails if its client %s', async (_, problem, misbehave) => {
  const { client, outcome } = await openPut();
  await client.data(0);
  await misbehave(client);
  expect(await outcome()).toEqual({ isStored: false, [`put-${problem}`]: 1 });
  expect(client.seen).toEqual([`put-${problem}`]);
});
