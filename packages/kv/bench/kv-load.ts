// Asks a server with etcd's API as fast as its share of the clients can; forked by `packages/cli/bench/kv.ts`, for grp and for etcd alike.
import { create, decodeShape, encodeShape } from '@grp/core/internal';
import { connectAll, putRequest, type Http2Client } from '@grp/testkit/bench/http2-client';
import type { KvLoadPlan } from '@grp/testkit/bench/kv-load-plan';
import { runLoad, type LoadWrite } from '@grp/testkit/bench/measuring';
import { LockRequest, LockResponse, UnlockRequest, WatchCreateRequest, WatchRequest } from '../src/etcd/messages.ts';
import { connectKv } from '../src/index.ts';
import { LeaseGrantRequest, LeaseGrantResponse, PutRequest, RangeRequest, TxnRequest } from '../src/messages.ts';

const encoder = new TextEncoder();
const watchersPerStream = 100;
const leaseTtl = 600n;
export const keysPerTxn = 100;

const keyOf = (index: number): Uint8Array<ArrayBuffer> => encoder.encode(`key-${process.pid}-${index}`);

function put(client: Http2Client, index: number, valueBytes: number): LoadWrite {
  return client.repeated('/etcdserverpb.KV/Put', putRequest(`key-${process.pid}-${index}`, valueBytes));
}

/** One put; done when every watcher has its event. */
async function watched(clientOf: (index: number) => Http2Client, plan: KvLoadPlan): Promise<LoadWrite> {
  const { watchers, valueBytes } = plan;
  const value = create(WatchCreateRequest, { key: keyOf(0) });
  const request = encodeShape(WatchRequest, { requestUnion: { case: 'createRequest', value } });
  let missing = watchers;
  let onComplete = (): void => {};
  const created = new Promise<void>((resolve) => (onComplete = resolve));
  const heard = (): void => {
    if (--missing === 0) onComplete();
  };
  for (let stream = 0; stream < watchers / watchersPerStream; stream++) {
    const on = clientOf(stream);
    const send = on.stream(on.headers('/etcdserverpb.Watch/Watch'), { onMessage: heard, onEnd: () => {} });
    for (let watch = 0; watch < watchersPerStream; watch++) send(request);
  }
  await created;
  const write = put(clientOf(0), 0, valueBytes);
  return (done) => {
    missing = watchers;
    onComplete = () => done(true);
    write((isOk) => void (isOk || done(false)));
  };
}

/** The same as `watched`, through the client that a program would use. */
async function watchedByProgram({ what, target, watchers, valueBytes, keyFile }: KvLoadPlan): Promise<LoadWrite> {
  const [key, value] = [`key-${process.pid}`, 'x'.repeat(valueBytes)];
  let missing = watchers;
  let onComplete = (): void => {};
  const heard = (): void => {
    if (--missing === 0) onComplete();
  };

  let write: () => Promise<unknown>;
  if (what === 'kv.watch') {
    const kv = connectKv({ servers: [target], keyFile });
    const fromRevision = (await kv.put(key, value)) + 1;
    const follow = async (): Promise<void> => {
      for await (const _ of kv.watch(key, { fromRevision })) heard();
    };
    for (let count = 0; count < watchers; count++) void follow();
    write = () => kv.put(key, value);
  } else {
    const { connectEtcd3 } = await import('./etcd3-client.ts');
    const client = connectEtcd3(target);
    for (let count = 0; count < watchers; count++) (await client.watch().key(key).create()).on('put', heard);
    write = () => client.put(key).value(value).exec();
  }

  return (done) => {
    missing = watchers;
    onComplete = () => done(true);
    write().catch(() => done(false));
  };
}

/** Two clients take turns: one waits for the lock while the other has it. */
async function handedOver(client: Http2Client): Promise<LoadWrite> {
  const grant = encodeShape(LeaseGrantRequest, { TTL: leaseTtl, ID: 0n });
  const lockRequests = await Promise.all(
    [0, 1].map(async () => {
      const granted = await client.ask('/etcdserverpb.Lease/LeaseGrant', grant);
      const { ID: lease = 0n } = decodeShape(LeaseGrantResponse, granted ?? new Uint8Array()) ?? {};
      return encodeShape(LockRequest, { name: encoder.encode(`lock-${process.pid}`), lease });
    }),
  );
  const lock = (turn: number) => client.ask('/v3lockpb.Lock/Lock', lockRequests[turn % 2] as Uint8Array);
  let turn = 0;
  let held = await lock(turn);
  const next = async (): Promise<boolean> => {
    const waiting = lock(++turn);
    const { key = new Uint8Array() } = decodeShape(LockResponse, held ?? new Uint8Array()) ?? {};
    await client.ask('/v3lockpb.Lock/Unlock', encodeShape(UnlockRequest, { key }));
    held = await waiting;
    return held !== undefined;
  };
  return (done) => void next().then(done, () => done(false));
}

function txn(client: Http2Client, index: number, valueBytes: number): LoadWrite {
  const value = new Uint8Array(valueBytes).fill(120);
  const success = Array.from({ length: keysPerTxn }, (_, key) => {
    const put = create(PutRequest, { key: encoder.encode(`key-${process.pid}-${index}-${key}`), value });
    return { request: { case: 'requestPut', value: put } } as const;
  });
  return client.repeated('/etcdserverpb.KV/Txn', encodeShape(TxnRequest, create(TxnRequest, { success })));
}

async function writesOf(plan: KvLoadPlan): Promise<readonly LoadWrite[]> {
  const { what, target, clients, connections, valueBytes, keyFile, tls } = plan;
  if (what === 'connectKv') {
    const kv = connectKv({ servers: [target], keyFile });
    const content = 'x'.repeat(valueBytes);
    return Array.from({ length: clients }, (_, index) => (done: (isOk: boolean) => void) => {
      kv.put(`key-${process.pid}-${index}`, content).then(
        () => done(true),
        () => done(false),
      );
    });
  }
  if (what === 'kv.watch' || what === 'etcd3.watch') return [await watchedByProgram(plan)];
  const clientOf = connectAll(target, connections, tls);
  if (what === 'watch') return [await watched(clientOf, plan)];
  if (what === 'lock') return [await handedOver(clientOf(0))];
  if (what === 'get') {
    for (let index = 0; index < clients; index++) await new Promise(put(clientOf(index), index, valueBytes));
  }
  return Array.from({ length: clients }, (_, index) => {
    const client = clientOf(index);
    if (what === 'put') return put(client, index, valueBytes);
    if (what === 'txn') return txn(client, index, valueBytes);
    return client.repeated(
      '/etcdserverpb.KV/Range',
      encodeShape(RangeRequest, create(RangeRequest, { key: keyOf(index) })),
    );
  });
}

const plan = JSON.parse(process.argv[2] ?? '{}') as KvLoadPlan;
await runLoad(await writesOf(plan));
