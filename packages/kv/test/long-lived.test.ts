// Watches and renewals over connections that break or fall silent, in virtual time.
import { EventEmitter } from 'node:events';
import { sleep, create, decodeShape, encodeShape, list, message, nested } from '@grp/core/internal';
import { ManualClock, settle } from '@grp/testkit/manual-clock';
import type { Metadata } from '@grpc/grpc-js';
import { expect, test } from 'vitest';
import { utf8 } from '../src/bytes.ts';
import { Renewals } from '../src/etcd-client/renewals.ts';
import type { Stream } from '../src/etcd-client/responses.ts';
import { Watches } from '../src/etcd-client/watches.ts';
import { WatchRequest, WatchResponse } from '../src/etcd/messages.ts';
import { answerKvRequest, type JsonObject } from '../src/http/documents.ts';
import { watchLines } from '../src/http/watch-lines.ts';
import { connectKv, Kv } from '../src/index.ts';
import { KvMachine } from '../src/kv-machine.ts';
import { KvService } from '../src/service.ts';
import { Event, KeyValue, LeaseKeepAliveRequest, LeaseKeepAliveResponse, ResponseHeader } from '../src/messages.ts';

/** A client of one server of grp, which can be replaced. */
function connected() {
  const clock = new ManualClock();
  const newService = (): KvService => {
    const machine = new KvMachine({ historyChangesMax: 5 });
    const propose = async (command: Uint8Array) => machine.apply(command);
    return new KvService({
      machine,
      clock,
      log: { propose, readBarrier: async () => {}, leading: true, serving: true },
    });
  };
  const net = { service: newService(), lines: new AbortController(), silentCount: 0 };
  const kv = connectKv({
    servers: ['one:1'],
    clock,
    transport: {
      async post(_, path, body, { signal }) {
        if (net.silentCount-- > 0) await sleep(clock, 3_600_000, signal).then(() => signal.throwIfAborted());
        const name = path.slice('/v1/kv/'.length);
        if (name !== 'watch') {
          const result = await answerKvRequest(net.service, { name, body: body as JsonObject }, {});
          return lines(JSON.stringify(result), []);
        }
        const all = watchLines(net.service, body as JsonObject, {
          clock,
          signal: AbortSignal.any([signal, net.lines.signal]),
        });
        return lines((await all.next()).value ?? '', all);
      },
      get: async () => lines('{}', []),
    },
  });
  const breakLines = (): void => {
    const old = net.lines;
    net.lines = new AbortController();
    old.abort();
  };
  return { clock, kv, net, newService, breakLines };
}

async function* lines(first: string, rest: AsyncIterable<string> | Iterable<string>): AsyncGenerator<string> {
  yield first;
  yield* rest;
}

test('a watch on a quiet key learns how far the store has come, and so survives a new connection', async () => {
  const { clock, kv, breakLines } = connected();
  const next = kv.watch('quiet').next();
  await settle();
  for (let count = 0; count < 20; count++) await kv.put('other', '');
  await clock.advance(3_000);
  breakLines();
  await clock.advance(100);
  await kv.put('quiet', 'at last');
  expect((await next).value?.changes).toMatchObject([{ entry: { value: 'at last' } }]);
});

test('observe and a lock notice a new store, also if it has the same revisions', async () => {
  const { clock, kv, net, newService, breakLines } = connected();
  await kv.put('limit', 'old');
  const lock = await kv.lock('report', { ttlMs: 600_000 });
  const states = kv.observe('limit');
  await states.next();
  const next = states.next();
  await settle();
  net.service = newService();
  for (const key of ['limit', 'a', 'b']) await new Kv(net.service, { clock }).put(key, 'new');
  breakLines();
  await clock.advance(100);
  expect([(await next).value, lock.isHeld]).toMatchObject([[{ value: 'new', revision: 2 }], false]);
});

test('a client with one server sends a renewal and the start of a watch again if they get no response', async () => {
  const { clock, kv, net } = connected();
  const lease = await kv.lease({ ttlMs: 10_000 });
  net.silentCount = 1;
  await clock.advance(20_000);
  expect(lease.isLost).toBe(false);
  const fromRevision = await kv.put('a', '');
  await lease.close();
  net.silentCount = 1;
  const next = kv.watch('a', { fromRevision }).next();
  await clock.advance(3_000);
  expect((await next).value?.revision).toBe(fromRevision);
});

test('close leaves no timer, also of a watch that nobody reads any more', async () => {
  const { clock, kv } = connected();
  await kv.watch('a', { fromRevision: await kv.put('a', '') }).next();
  await kv.close();
  await clock.advance(1_000);
  expect(clock.pendingCount).toBe(0);
});

/** A stream to a server of etcd that the test plays. */
function newStream() {
  const written: Uint8Array[] = [];
  const parts = { written, isCancelled: false, write: (bytes: Uint8Array) => written.push(bytes) };
  const stream = Object.assign(new EventEmitter(), parts, { cancel: () => void (stream.isCancelled = true) });
  return stream;
}

const Rest = message({ header: nested(1, ResponseHeader), events: list(11, Event) });

function etcdWatches(supportsProgress: boolean) {
  const clock = new ManualClock();
  const stream = newStream();
  const watches = new Watches(stream as unknown as Stream, {
    clock,
    revision: async () => 50,
    supportsProgress: async () => supportsProgress,
  });
  const open = () => {
    const position = { reported: 1, seen: 1, presumed: 0 };
    const changes = watches.watch({ key: utf8('a'), rangeEnd: utf8('') }, position, new AbortController().signal);
    return { position, changes, first: changes.next() };
  };
  const respond = (head: { watchId: bigint; created?: boolean }, revision = 50n, value?: Uint8Array): void => {
    const events =
      value === undefined ? [] : [create(Event, { kv: create(KeyValue, { modRevision: revision, value }) })];
    const rest = encodeShape(Rest, { header: create(ResponseHeader, { revision }), events });
    stream.emit('data', Buffer.concat([encodeShape(WatchResponse, create(WatchResponse, head)), rest]));
  };
  const requests = () => stream.written.map((bytes) => decodeShape(WatchRequest, bytes)?.requestUnion.case);
  return { clock, stream, open, answer: respond, requests };
}

test('a watch of etcd whose reader is 8 MiB behind leaves the stream without a gap, and the others stay', async () => {
  const { stream, open, answer, requests } = etcdWatches(false);
  const [slow] = [open(), open()];
  for (const watchId of [0n, 1n]) answer({ watchId, created: true });
  await slow.first;
  for (let revision = 2n; revision < 14n; revision++) answer({ watchId: 0n }, revision, new Uint8Array(1_048_576));
  const revisions: number[] = [];
  for await (const { revision } of slow.changes) revisions.push(revision);
  expect([revisions, slow.position.reported]).toEqual([[2, 3, 4, 5, 6, 7, 8, 9], 9]);
  expect([requests(), stream.isCancelled]).toEqual([['createRequest', 'createRequest', 'cancelRequest'], false]);
});

test('the response to a request for progress counts only for watches that are older than the request', async () => {
  const { clock, open, answer, requests } = etcdWatches(true);
  const old = open();
  answer({ watchId: 0n, created: true });
  await clock.advance(5_100);
  const young = open();
  answer({ watchId: 1n, created: true });
  answer({ watchId: -1n });
  expect([old.position.reported, young.position.reported, requests()[1]]).toEqual([50, 1, 'progressRequest']);
});

test('a server that cannot be trusted is not asked for progress, and one that creates no watch is left', async () => {
  const { clock, stream, open, answer, requests } = etcdWatches(false);
  const { position } = open();
  answer({ watchId: 0n, created: true });
  await clock.advance(7_600);
  expect([position, requests()]).toMatchObject([{ reported: 1, presumed: 50 }, ['createRequest']]);
  const pending = open();
  await clock.advance(13_000);
  expect([(await pending.first).done, stream.isCancelled]).toEqual([true, true]);
});

test('renewals at etcd share a stream, none gets the response to an earlier one, and silence ends them', async () => {
  const clock = new ManualClock();
  const streams: ReturnType<typeof newStream>[] = [];
  const renewals = new Renewals(clock, () => streams[streams.push(newStream()) - 1] as unknown as Stream);
  const renew = (ID: bigint, signal = new AbortController().signal) =>
    renewals.renew(encodeShape(LeaseKeepAliveRequest, { ID }), {} as Metadata, signal);
  const left = new AbortController();
  const all = Promise.allSettled([renew(1n, left.signal), renew(1n), renew(2n)]);
  left.abort();
  for (const ID of [2n, 1n]) streams[0]?.emit('data', encodeShape(LeaseKeepAliveResponse, { ID, TTL: 10n }));
  await clock.advance(1_000);
  expect((await all).map(({ status }) => status)).toEqual(['rejected', 'rejected', 'fulfilled']);
  expect(streams).toMatchObject([{ isCancelled: true }]);
});
