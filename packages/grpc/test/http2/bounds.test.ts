// Whatever a client sends: the work for it comes in short turns, its memory is limited, and nothing stays when it is gone.
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { array, assert, constantFrom, integer, oneof, property, record, uint8Array } from 'fast-check';
import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { GrpcCall, serveUnary, type UnaryAnswer } from '../../src/call.ts';
import { literalHeader } from '../../src/http2/headers.ts';
import { type Http2Connection, turnMs } from '../../src/http2/connection.ts';
import type { Http2Stream } from '../../src/http2/stream.ts';
import type { GrpcMethod } from '../../src/server.ts';
import { Turns } from '../../src/turns.ts';
import { block, frame, number, open, setting, types } from './client.ts';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;
const opened = frame(types.headers, 4, 1, block);

/** Runs the work, and gives the CPU time that it took in ms. Other programs on the machine do not count. */
function cpuMs(work: () => void): number {
  const before = process.cpuUsage().user;
  work();
  return (process.cpuUsage().user - before) / 1_000;
}

function callOf(stream: Http2Stream, connection: Http2Connection, begin: GrpcMethod): GrpcCall {
  const call = new GrpcCall(stream, {
    peer: '',
    requestBytesMax: 100,
    memory: connection.memory,
    errorOf: () => ({ code: 2, details: '' }),
    inTurn: (unpack) => unpack(),
    later: (make) => make(),
    isLate: () => connection.isLate,
  });
  call.serve(begin);
  return call;
}

test('any frames, valid or not, end with a response or a goodbye, and leave no memory in use', () => {
  const id = constantFrom(0, 1, 2, 3, 5, 7, 2 ** 31 - 1);
  const flags = constantFrom(0, 1, 4, 5, 8, 13, 32, 37, 255);
  const settings = array(record({ name: integer({ min: 0, max: 7 }), value: constantFrom(0, 1, 16_384, 2 ** 31) }), {
    maxLength: 4,
  }).map((all) => Buffer.concat(all.map(({ name, value }) => setting(name, value))));
  const content = oneof(
    uint8Array({ maxLength: 40 }),
    constantFrom(block, number(0), number(1), number(1_024), number(2 ** 31 - 1), Buffer.alloc(8), Buffer.alloc(5)),
    settings,
  );
  const some = record({ type: integer({ min: 0, max: 10 }), flags, id, content });
  const valid = constantFrom(
    opened,
    frame(types.headers, 5, 3, block),
    frame(types.data, 0, 1, Buffer.alloc(3)),
    frame(types.window, 0, 1, number(5)),
    frame(types.settings, 0, 0, setting(4, 3)),
  );
  const frames = array(
    oneof(
      { weight: 3, arbitrary: valid },
      some.map((one) => frame(one.type, one.flags, one.id, one.content)),
    ),
  );
  assert(
    property(frames, integer({ min: 1, max: 60 }), (all, size) => {
      const { connection, streams, receive, sent, pool } = open();
      const bytes = Buffer.concat(all);
      for (let at = 0; at < bytes.length; at += size) {
        receive(bytes.subarray(at, at + size));
        for (const stream of streams) stream.write([Buffer.alloc(7), Buffer.alloc(0)]);
        expect(pool.used).toBeLessThanOrEqual(pool.max);
      }
      const isRefused = sent().some(({ type }) => type === types.goAway);
      expect(connection.isOver).toBe(isRefused);
      connection.close();
      expect(pool.used).toBe(0);
    }),
    { seed: 5, numRuns: 300 },
  );
});

test('a client that sends much has its turn again and again, so that others need not wait', () => {
  const { connection, passTime } = open();
  passTime(1); // each read of the clock takes this long
  const many = Buffer.concat(Array.from({ length: 1_000 }, () => frame(types.ping, 0, 0, Buffer.alloc(8))));
  connection.receive(many);
  let turns = 1;
  while (!connection.proceed()) turns++;
  expect(turns).toBeGreaterThan(50);
  expect(connection.frames).toBe(1_001);
});

test('a client with many connections has no more time than one with a single connection', () => {
  let now = 0;
  const later: (() => void)[] = [];
  const turns = new Turns(
    () => now,
    (run) => void later.push(run),
  );
  const isDone = new Set<string>();
  for (let connection = 0; connection < 1_000; connection++) {
    turns.run('greedy', () => {
      now += turnMs;
      return false;
    });
  }
  for (let round = 0; round < 10; round++) {
    turns.run('other', () => isDone.add(`${round}`).size > 0);
    expect(isDone.size).toBe(round + 1);
    const from = now;
    for (const run of later.splice(0)) run();
    expect(now - from).toBeLessThanOrEqual(2);
    expect(now).toBeGreaterThan(from);
  }
});

test('many clients together have little time before the rest of the process has its turn', () => {
  let now = 0;
  const later: (() => void)[] = [];
  const turns = new Turns(
    () => now,
    (run) => void later.push(run),
  );
  const served = new Set<string>();
  for (let client = 0; client < 100; client++) {
    turns.run(`${client}`, () => {
      now += turnMs;
      served.add(`${client}`);
      return false;
    });
  }
  expect(now).toBeLessThanOrEqual(3);
  for (let round = 0; round < 50; round++) {
    const from = now;
    for (const run of later.splice(0)) run();
    expect(now - from).toBeLessThanOrEqual(3);
  }
  expect(served.size).toBe(100);
});

test.each([turnMs, 20])('small requests do not wait for large ones of the same address, of %s ms each', (largeMs) => {
  let now = 0;
  const later: (() => void)[] = [];
  const turns = new Turns(
    () => now,
    (run) => void later.push(run),
  );
  let large = 0;
  for (let connection = 0; connection < 1_000; connection++) {
    turns.run('one', () => {
      now += largeMs;
      large++;
      return false;
    });
  }
  for (let round = 0; round < 1_000; round++) for (const run of later.splice(0)) run(); // all have had a turn
  const before = large;
  let isServed = false;
  turns.run('one', () => (isServed = true));
  for (const run of later.splice(0)) run();
  expect(isServed).toBe(true);
  expect(large - before).toBeLessThan(5);
});

test('responses that a client does not take are not even made when there is no memory for them', async () => {
  const pool = { used: 0, max: 10_000_000 };
  let made = 0;
  const { receive, sent, connection } = open({
    pool,
    streamsMax: 1_000,
    serve: (stream) => {
      const respond = async () => (mustFit: (bytes: number) => void) => {
        mustFit(400_000);
        made++;
        return [Buffer.alloc(400_000)];
      };
      return callOf(stream, connection, (call) => serveUnary(call, respond));
    },
  });
  receive(frame(types.settings, 0, 0, setting(4, 0)));
  const headers = Buffer.concat([block, literalHeader('content-type', 'application/grpc')]);
  for (let id = 1; id < 600; id += 2) {
    receive(frame(types.headers, 4, id, headers), frame(types.data, 1, id, Buffer.alloc(5)));
  }
  await new Promise(setImmediate);
  expect(made).toBeGreaterThan(5);
  expect(made).toBeLessThanOrEqual(pool.max / 400_000);
  const refused = sent().filter(({ content }) => content.includes('take the earlier responses first'));
  expect(refused).toHaveLength(300 - made);
});

test('a response that waits for the client leaves little else of its call in memory', async () => {
  const { receive, connection } = open({
    streamsMax: 10_000,
    serve: (stream) => callOf(stream, connection, (call) => serveUnary(call, async () => [Buffer.alloc(30)])),
  });
  receive(frame(types.settings, 0, 0, setting(4, 0)));
  const headers = Buffer.concat([block, literalHeader('content-type', 'application/grpc')]);
  const heldAfter = async (first: number, end: number): Promise<number> => {
    for (let id = first; id < end; id += 2) {
      receive(frame(types.headers, 4, id, headers), frame(types.data, 1, id, Buffer.alloc(5)));
    }
    await new Promise(setImmediate);
    collect();
    return process.memoryUsage().heapUsed;
  };
  const before = await heldAfter(1, 8_401);
  const after = await heldAfter(8_401, 16_001);
  expect((after - before) / 3_800).toBeLessThan(420);
});

test('the messages of one frame are taken in several turns, and the end of the request comes after them', () => {
  const heard: string[] = [];
  const { receive, connection, passTime } = open({
    serve: (stream) =>
      callOf(stream, connection, () => ({
        onMessage: (message) => void heard.push(message.toString()),
        onEnd: () => void heard.push('end'),
      })),
  });
  receive(frame(types.headers, 4, 1, Buffer.concat([block, literalHeader('content-type', 'application/grpc')])));
  const sent = Array.from({ length: 2_000 }, (_, at) => String(at % 10));
  const messages = Buffer.concat(sent.map((text) => Buffer.from([0, 0, 0, 0, 1, text.charCodeAt(0)])));
  passTime(1);
  // The first message comes in two frames.
  receive(frame(types.data, 0, 1, messages.subarray(0, 3)), frame(types.data, 1, 1, messages.subarray(3)));
  expect(heard.length).toBeLessThan(100);
  for (let turns = 0; !connection.proceed(); turns++) expect(turns).toBeLessThan(200);
  expect(heard).toEqual([...sent, 'end']);
});

test('many small responses need little more memory than their bytes, and leave together when the window opens', () => {
  const { streams, receive, sent, pool } = open();
  receive(frame(types.settings, 0, 0, setting(4, 0)), opened);
  sent();
  const [stream] = streams as [Http2Stream];
  for (let count = 0; count < 200_000; count++) stream.write([Buffer.alloc(3), Buffer.alloc(2)]);
  expect(pool.used).toBeLessThan(1_100_000);
  const took = cpuMs(() =>
    receive(frame(types.window, 0, 0, number(2 ** 30)), frame(types.window, 0, 1, number(2 ** 30))),
  );
  expect(sent()).toHaveLength(Math.ceil(1_000_000 / 16_384));
  // oxlint-disable-next-line vitest/no-conditional-expect -- it depends on the machine
  if (isLong) expect(took).toBeLessThan(1_000);
});

test.runIf(isLong)(
  'responses that wait for their own windows cost nothing when the window of the connection grows',
  () => {
    const { streams, receive } = open({ streamsMax: 10_000 });
    receive(frame(types.settings, 0, 0, setting(4, 0)));
    for (let id = 1; id < 15_000; id += 2) receive(frame(types.headers, 5, id, block));
    for (const stream of streams) stream.write([block]);
    const updates = Array.from({ length: 5_000 }, () => frame(types.window, 0, 0, number(1_024)));
    expect(cpuMs(() => receive(...updates))).toBeLessThan(500);
  },
);

test.runIf(isLong)('settings that change the windows again and again are as cheap as one change', () => {
  const { receive } = open({ streamsMax: 10_000 });
  for (let id = 1; id < 20_000; id += 2) receive(frame(types.headers, 4, id, block));
  const many = Buffer.concat(Array.from({ length: 2_730 }, (_, at) => setting(4, 65_535 + (at % 2))));
  expect(cpuMs(() => receive(...Array.from({ length: 60 }, () => frame(types.settings, 0, 0, many))))).toBeLessThan(
    500,
  );
});

test('a response that the client does not take for a minute ends, and its memory is free', () => {
  const { connection, streams, heard, receive, pool } = open();
  receive(frame(types.settings, 0, 0, setting(4, 0)), opened, frame(types.headers, 4, 3, block));
  const before = pool.used;
  streams[0]?.write([Buffer.alloc(1_000)]);
  for (let check = 0; check < 7; check++) connection.endStuck();
  expect(heard).toEqual(['1 is cancelled']);
  expect(pool.used).toBeLessThan(before);
});

test('one client cannot take the memory of all others', () => {
  const pool = { used: 0, max: 1_000_000 };
  const [greedy, other] = [open({ pool }), open({ pool })];
  for (const { receive } of [greedy, other]) receive(frame(types.settings, 0, 0, setting(4, 0)), opened);
  for (let count = 0; count < 100; count++) greedy.streams[0]?.write([Buffer.alloc(10_000)]);
  expect(greedy.heard).toEqual(['1 is cancelled']);
  other.streams[0]?.write([Buffer.alloc(400_000)]);
  expect(other.heard).toEqual([]);
});

test('a client that has made its header table smaller is told that it is not used', () => {
  const { streams, receive, sent } = open();
  receive(frame(types.settings, 0, 0, setting(1, 0)), opened);
  sent();
  streams[0]?.respond(block);
  streams[0]?.end(block);
  expect(sent().map(({ content }) => content.toString('hex'))).toEqual(['2083', '83', '00000000']);
});

test('long headers go in several frames', () => {
  const { streams, receive, sent } = open();
  receive(frame(types.headers, 5, 1, block));
  streams[0]?.end(Buffer.alloc(20_000));
  expect(sent()).toMatchObject([
    { type: types.headers, flags: 1 },
    { type: types.more, flags: 4, content: { length: 20_000 - 16_384 } },
  ]);
});

/** Opens a unary call, whose method responds when `finish` is called. */
function unaryCall() {
  const method = { gone: (): AbortSignal => expect.unreachable(), finish: (): void => {} };
  const respond: UnaryAnswer = (_, gone) =>
    new Promise((resolve) => Object.assign(method, { gone, finish: () => resolve([Buffer.alloc(1)]) }));
  const { receive, sent, connection } = open({
    serve: (stream) => callOf(stream, connection, (call) => serveUnary(call, respond)),
  });
  receive(frame(types.headers, 4, 1, Buffer.concat([block, literalHeader('content-type', 'application/grpc')])));
  return { method, receive, sent };
}

test.each([
  { isCancelled: false, asksEarly: true },
  { isCancelled: false, asksEarly: false },
  { isCancelled: true, asksEarly: true },
  { isCancelled: true, asksEarly: false },
])('the signal of a unary call aborts only if it ends before its response (%j)', async ({ isCancelled, asksEarly }) => {
  const { method, receive } = unaryCall();
  receive(frame(types.data, 1, 1, Buffer.alloc(5)));
  const early = asksEarly ? method.gone() : undefined;
  if (isCancelled) receive(frame(types.reset, 0, 1, number(8)));
  method.finish();
  await new Promise(setImmediate);
  expect((early ?? method.gone()).aborted).toBe(isCancelled);
});

test.each([
  [0, 'the call has no request'],
  [2, 'the call has more than one request'],
])('a unary call with %i requests is refused', (count, details) => {
  const { receive, sent } = unaryCall();
  receive(frame(types.data, 1, 1, Buffer.alloc(5 * count)));
  expect(sent().filter(({ content }) => content.includes(details))).toHaveLength(1);
});
