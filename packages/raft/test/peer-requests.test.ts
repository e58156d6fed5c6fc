// Requests between nodes, on the simulator's network.
import { FrameReader } from '@grp/core/internal';
import { frameBytesMax } from '../src/network/frames.ts';
import type { ByteStream } from '@grp/core';
import { createWorld, type World } from '@grp/sim';
import { expect, test } from 'vitest';
import { PeerRequests } from '../src/protocol.ts';
import { wasConnected, requestBytesMax } from '../src/network/peer-requests.ts';

const port = 7_950;
const text = (value: string): Uint8Array => new TextEncoder().encode(value);

/** Two nodes; a stream that is no request is refused as the network of raft refuses it. */
function pair(): World<PeerRequests> {
  return createWorld<PeerRequests>({
    seed: 1,
    nodes: ['ann', 'bob'],
    start: ({ streams: open, clock }) => {
      const streams = open(port);
      const requests = new PeerRequests({ dial: (to, ...rest) => streams.dial(to as never, ...rest), clock });
      streams.onAccept((stream) => accepted(requests, stream));
      return requests;
    },
  });
}

let acceptedCount = 0;

function accepted(requests: PeerRequests, stream: ByteStream) {
  const reader = new FrameReader(frameBytesMax);
  acceptedCount++;
  let taken: ReturnType<PeerRequests['accept']>;
  return {
    onData: (bytes: Uint8Array) => {
      for (const frame of reader.push(bytes) ?? []) {
        if (taken === undefined) taken = requests.accept(stream, frame);
        else if (!taken.take(frame)) stream.abort();
        if (taken === undefined) stream.abort();
      }
    },
    onClose: () => taken?.close(),
  };
}

async function settled<Value>(world: World<PeerRequests>, promise: Promise<Value>): Promise<Value> {
  let isOver = false;
  const over = (): void => void (isOver = true);
  promise.then(over, over);
  await world.runUntil(() => isOver, { withinMs: 20_000, everyMs: 1 });
  return promise;
}

test('a request gets the response of the node that listens there', async () => {
  const world = pair();
  world.node('bob').answer = (request) => text(`${new TextDecoder().decode(request)}? yes`);
  const response = await settled(world, world.node('ann').ask(world.address('bob', port), text('is it raining')));
  expect(new TextDecoder().decode(response)).toBe('is it raining? yes');
});

test('requests one after the other share a stream, until it was idle for ten seconds or the other node ends it', async () => {
  const world = pair();
  world.node('bob').answer = (request) => request;
  const ask = async (value: string) => {
    const response = await settled(world, world.node('ann').ask(world.address('bob', port), text(value)));
    expect(response).toEqual(text(value));
    await world.run(10);
  };
  acceptedCount = 0;
  for (const value of ['1', '2', '3']) await ask(value);
  expect(acceptedCount).toBe(1);
  await world.run(11_000);
  await ask('4');
  expect(acceptedCount).toBe(2);
  world.crash('bob');
  world.restart('bob');
  world.node('bob').answer = (request) => request;
  await world.run(1_000);
  await ask('5');
  expect(acceptedCount).toBe(3);
});

test('after a power cut, a node responds on a new stream', async () => {
  const world = pair();
  const ask = () => settled(world, world.node('ann').ask(world.address('bob', port), text('x')));
  world.node('bob').answer = (request) => request;
  await ask();
  await world.run(10);
  world.crash('bob', 'host');
  await world.run(1_000);
  world.restart('bob');
  world.node('bob').answer = (request) => request;
  acceptedCount = 0;
  expect(await ask()).toEqual(text('x'));
  expect(acceptedCount).toBe(1);
});

test('a node that responds to no requests can be told from an address where nobody listens', async () => {
  const world = pair();
  const ask = async (to: string) => {
    const failure = await settled(world, world.node('ann').ask(to, text('x'))).catch((cause: unknown) => cause);
    expect(failure).toMatchObject({ code: 'RAFT_PEER_SILENT', kind: 'unreachable' });
    return wasConnected(failure);
  };
  expect(await ask(world.address('bob', port))).toBe(true);
  expect(await ask(world.address('bob', port + 1))).toBe(false);
});

test('a response that does not come in time, throws or is too long is a failure', async () => {
  const world = pair();
  const ask = () => settled(world, world.node('ann').ask(world.address('bob', port), text('x'), 300));
  world.node('bob').answer = () => new Promise(() => {});
  await expect(ask()).rejects.toMatchObject({ context: { problem: 'timeout' } });
  world.node('bob').answer = () => {
    throw new Error('a bug');
  };
  await expect(ask()).rejects.toMatchObject({ code: 'RAFT_PEER_SILENT' });
  world.node('bob').answer = () => new Uint8Array(requestBytesMax + 1);
  await expect(ask()).rejects.toMatchObject({ code: 'RAFT_PEER_SILENT' });
});

test('at most 256 requests are answered at a time', async () => {
  const world = pair();
  let begun = 0;
  world.node('bob').answer = () => {
    begun++;
    return new Promise(() => {});
  };
  const asked = Array.from({ length: 300 }, () =>
    world.node('ann').ask(world.address('bob', port), text('x'), 1_000, true),
  );
  await settled(world, Promise.allSettled(asked));
  expect(begun).toBe(256);
  world.node('bob').answer = () => text('again');
  await world.run(100);
  expect(await settled(world, world.node('ann').ask(world.address('bob', port), text('x')))).toEqual(text('again'));
});

test.each([
  [8, 0],
  [11, 3],
])('%i requests at a time need %i new streams when they are asked again', async (count, more) => {
  const world = pair();
  world.node('bob').answer = (request) => request;
  const requests = Array.from({ length: count }, (_, index) => text(`${index}`));
  for (const expected of [count, more]) {
    acceptedCount = 0;
    const asked = requests.map((request) => world.node('ann').ask(world.address('bob', port), request));
    expect(await settled(world, Promise.all(asked))).toEqual(requests);
    await world.run(10);
    expect(acceptedCount).toBe(expected);
  }
});

test.each([
  [2_000, 1],
  [6_000, 2],
])('a response that is %i ms late is not taken for the next one, and %i streams are used', async (lateMs, streams) => {
  const world = pair();
  const ask = (value: string) =>
    settled(world, world.node('ann').ask(world.address('bob', port), text(value), 300, true));
  world.node('bob').answer = (request) => request;
  acceptedCount = 0;
  await ask('first');
  await world.run(10);

  world.pause('bob');
  await expect(ask('late')).rejects.toMatchObject({ context: { problem: 'timeout' } });
  await world.run(lateMs);
  world.resume('bob');
  await world.run(100);

  expect(await ask('next')).toEqual(text('next'));
  expect(acceptedCount).toBe(streams);
});

test('a stream that opens too late carries the next request, and not the one that has failed', async () => {
  const world = pair();
  const ask = (value: string) =>
    settled(world, world.node('ann').ask(world.address('bob', port), text(value), 300, true));
  const heard: string[] = [];
  world.node('bob').answer = (request) => (heard.push(new TextDecoder().decode(request)), request);
  acceptedCount = 0;

  world.network.partition(['ann'], ['bob']);
  await expect(ask('late')).rejects.toMatchObject({ context: { problem: 'timeout', isConnected: false } });
  world.calm();
  await world.run(1_500);
  expect(acceptedCount).toBe(1);

  await ask('next');
  expect([heard, acceptedCount]).toEqual([['next'], 1]);
});

test('polls wait for the dial that is in progress, instead of dialing again', async () => {
  const world = pair();
  world.node('bob').answer = (request) => request;
  const ask = () => settled(world, world.node('ann').ask(world.address('bob', port), text('poll'), 100, true));
  acceptedCount = 0;

  world.network.partition(['ann'], ['bob']);
  for (let count = 0; count < 5; count++) await expect(ask()).rejects.toMatchObject({ code: 'RAFT_PEER_SILENT' });
  world.calm();
  await world.run(1_500);
  expect([await ask(), acceptedCount]).toEqual([text('poll'), 1]);
});

test('a request that is no poll does not arrive after its timeout', async () => {
  const world = pair();
  const ask = (value: string) => settled(world, world.node('ann').ask(world.address('bob', port), text(value), 300));
  const heard: string[] = [];
  world.node('bob').answer = (request) => (heard.push(new TextDecoder().decode(request)), request);
  await ask('add');
  await world.run(10);

  world.network.partition(['ann'], ['bob']);
  await expect(ask('demote')).rejects.toMatchObject({ context: { problem: 'timeout' } });
  world.calm();
  await ask('promote');
  await world.run(10_000);
  expect(heard).toEqual(['add', 'promote']);
});
