// The table "Key-value store".
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Kv } from '@grp/kv';
import { until } from '@grp/testkit/until';
import { kvOf, putKeys } from './clients.ts';
import type { Part } from './page.ts';
import { forEach, type Cluster, type Rig } from './rig.ts';

/** What a request or a response may need besides its few keys and values. */
const framingBytes = 256;
const postJson = { method: 'POST', headers: { 'content-type': 'application/json' } };
const largeValue = 'v'.repeat(524_288);

/** A client, and the check that the store serves. Its write replaces a value, which a full store allows. */
async function open(rig: Rig, cluster: Cluster) {
  const kv = kvOf(rig, cluster);
  const write = () => kv.put('probe', 'x');
  await write();
  return { cluster, kv, serves: () => rig.serves(write) };
}

const shared = async (rig: Rig) => open(rig, await rig.shared('kv'));
const fresh = async (rig: Rig) => open(rig, await rig.fresh({ role: 'kv' }));

async function key(rig: Rig, bytesMax: number): Promise<void> {
  const { kv, serves } = await shared(rig);
  await kv.put('k'.repeat(bytesMax), 'found');
  assert.equal((await kv.get('k'.repeat(bytesMax)))?.value, 'found');
  await serves();

  await rig.refuses(() => kv.put('k'.repeat(bytesMax + 1), ''), /KV_KEY_INVALID/, /keyBytesMax/);
}

async function value(rig: Rig, bytesMax: number): Promise<void> {
  const { kv, serves } = await shared(rig);
  await kv.put('value', 'v'.repeat(bytesMax));
  assert.equal((await kv.get('value'))?.value.length, bytesMax);
  await serves();

  await rig.refuses(() => kv.put('value', 'v'.repeat(bytesMax + 1)), /KV_VALUE_TOO_LARGE/, /valueBytesMax/);
}

async function request(rig: Rig, bytesMax: number): Promise<void> {
  const { kv, serves } = await shared(rig);
  const write = (bytes: number) =>
    kv.txn({
      do: [
        { put: 'request/a', value: largeValue },
        { put: 'request/b', value: 'v'.repeat(bytes - largeValue.length) },
      ],
    });
  await write(bytesMax - framingBytes);
  assert.equal((await kv.list({ prefix: 'request/' })).length, 2);
  await serves();

  await rig.refuses(() => write(bytesMax + 1), /KV_REQUEST_TOO_LARGE/, /commandBytesMax/);
}

async function response(rig: Rig, bytesMax: number, entryBytes: number): Promise<void> {
  const { cluster, kv, serves } = await shared(rig);
  const range = { prefix: 'response/' };
  const count = bytesMax / largeValue.length;
  const read = async () => (await kv.txn({ do: [{ get: range }] })).results[0]?.entries;
  const put = (name: string, more = 0) => kv.put(name, 'v'.repeat(largeValue.length - entryBytes - name.length + more));
  await forEach([0, count], 4, (index) => put(`response/${index}`));
  assert.equal((await read())?.length, count);
  await serves();

  await put('response/0', 1);
  await rig.refuses(read, /KV_ANSWER_TOO_LARGE/, /answerBytesMax/);

  // `list` and the command read in pages, so that no range is too large for them.
  assert.equal((await kv.list(range)).length, count);
  await putKeys(kv, 'short/', [0, 100_000]);
  const listed = JSON.stringify(await cluster.grp('kv', 'ls', 'short/'));
  assert.equal(new Set(listed.match(/short\/\d{7}/g)).size, 100_000);
}

async function operations(rig: Rig, countMax: number): Promise<void> {
  const { kv, serves } = await shared(rig);
  const write = (length: number) =>
    kv.txn({ do: Array.from({ length }, (_, index) => ({ put: `operations/${index}`, value: '' })) });
  assert.equal((await write(countMax)).results.length, countMax);
  await serves();

  await rig.refuses(() => write(countMax + 1), /KV_TXN_TOO_LONG/, /txnOpsMax/);
}

/** `kv.txn` cannot nest, so this sends the JSON of etcd's messages to the HTTP API. */
async function depth(rig: Rig, levelsMax: number): Promise<void> {
  const { cluster, kv, serves } = await shared(rig);
  const nested = (levels: number): object => ({
    success: [
      levels === 1 ? { requestPut: { key: btoa('deep'), value: btoa('found') } } : { requestTxn: nested(levels - 1) },
    ],
  });
  const send = async (levels: number): Promise<void> => {
    const body = JSON.stringify(nested(levels));
    const reply = await fetch(`http://${cluster.addresses('http')[0]}/v1/kv/txn`, { ...postJson, body });
    assert.ok(reply.ok, await reply.text());
  };
  await send(levelsMax);
  assert.equal((await kv.get('deep'))?.value, 'found');
  await serves();

  await rig.refuses(() => send(levelsMax + 1), /txnDepthMax/);
}

async function timeToLive(rig: Rig, secondsMin: number, secondsMax: number): Promise<void> {
  const { kv, serves } = await shared(rig);
  assert.equal((await kv.grantLease({ ttlMs: 1_000 * secondsMin })).ttl, secondsMin);
  await kv.put('brief', '', { ttlMs: 1_000 * secondsMin });
  await kv.put('lasting', '', { ttlMs: 1_000 * secondsMax });
  await until(async () => (await kv.get('brief')) === undefined, 'the brief key has ended', 120_000);
  assert.ok(await kv.get('lasting'));
  await serves();

  await rig.refuses(() => kv.grantLease({ ttlMs: 1_000 * (secondsMax + 1) }), /KV_LEASE_TTL_INVALID/, /leaseTtlMax/);
}

/** A gRPC message for `Watch`, with a `create_request` for the key `c`. */
const createWatch = Buffer.from([0, 0, 0, 0, 5, 0x0a, 3, 0x0a, 1, 0x63]);

async function calls(rig: Rig, countMax: number): Promise<void> {
  const { cluster, serves } = await shared(rig);
  const session = connect(`http://${cluster.addresses('etcd')[0]}`, { maxSessionMemory: 1_000 });
  rig.defer(() => session.destroy());
  await once(session, 'remoteSettings');
  const headers = { ':method': 'POST', ':path': '/etcdserverpb.Watch/Watch', 'content-type': 'application/grpc' };
  const watch = async () => {
    const stream = session.request({ ...headers, te: 'trailers' }).on('error', () => {});
    stream.write(createWatch);
    await once(stream, 'data', { signal: AbortSignal.timeout(60_000) });
    return stream;
  };
  const first = await watch();
  await forEach([1, countMax], 500, watch);
  await serves();

  // HTTP/2 tells the client the limit, so a further call waits in the client until another one ends.
  const further = watch();
  assert.equal(await Promise.race([further, sleep(1_000, 'waits')]), 'waits');
  first.destroy();
  await further;
}

async function state(rig: Rig, bytesMax: number): Promise<void> {
  const { kv, serves } = await fresh(rig);
  const count = bytesMax / largeValue.length;
  await forEach([0, count], 4, (index) => kv.put(`state/${index}`, largeValue.slice(framingBytes)));
  assert.equal((await kv.list({ prefix: 'state/' }, { keysOnly: true })).length, count);
  await serves();

  const putMore = () => kv.put('more', 'v'.repeat(count * framingBytes));
  await rig.refuses(putMore, /KV_FULL/, /stateBytesMax/);
  await kv.delete('state/0');
  await putMore();
}

/** Reads the changes of a prefix from a revision on. */
async function replay(kv: Kv, prefix: string, fromRevision: number, count: number): Promise<void> {
  let seen = 0;
  for await (const { changes } of kv.watch({ prefix }, { fromRevision, signal: AbortSignal.timeout(120_000) })) {
    if ((seen += changes.length) >= count) break;
  }
  assert.equal(seen, count);
}

/** A watch reads the replica of its server. One that lags still has the history that the others have dropped. */
async function catchUp(rig: Rig, cluster: Cluster): Promise<void> {
  for (const server of cluster.addresses('http')) await kvOf(rig, cluster, [server]).get('probe');
}

async function history(rig: Rig, changesMax: number, bytesMax: number): Promise<void> {
  const { cluster, kv, serves } = await fresh(rig);
  // The two small writes of this part are changes, too.
  const first = await kv.put('small/first', '');
  for (let done = 3; done < changesMax; done += 1_000) {
    await putKeys(kv, 'small/', [0, Math.min(1_000, changesMax - done)]);
  }
  await serves();
  await replay(kv, 'small/', first, changesMax - 2);

  await putKeys(kv, 'small/', [0, changesMax / 100]);
  await catchUp(rig, cluster);
  await rig.refuses(() => replay(kv, 'small/', first, 1), /KV_COMPACTED/, /historyChangesMax/);

  await kv.compact(await kv.put('small/last', ''));
  const count = bytesMax / largeValue.length;
  const putLarge = () => kv.put('large', largeValue.slice(framingBytes));
  const firstLarge = await putLarge();
  await forEach([1, count], 4, putLarge);
  await serves();
  await replay(kv, 'large', firstLarge, count);

  await forEach([0, 4], 1, putLarge);
  await catchUp(rig, cluster);
  await rig.refuses(() => replay(kv, 'large', firstLarge, 1), /KV_COMPACTED/, /historyBytesMax/);
}

async function leases(rig: Rig, countMax: number): Promise<void> {
  const { kv, serves } = await fresh(rig);
  const grant = () => kv.grantLease({ ttlMs: 3_600_000 });
  const { id } = await grant();
  await forEach([1, countMax], 500, grant);
  assert.equal((await kv.leases()).length, countMax);
  await kv.renewLease(id);
  await serves();

  await rig.refuses(grant, /KV_LEASES_FULL/, /leasesMax/);
  await kv.revokeLease(id);
  await (await kv.lock('report')).close();
}

async function watches(rig: Rig, countMax: number): Promise<void> {
  const { cluster, kv, serves } = await fresh(rig);
  const watcher = kvOf(rig, cluster, cluster.addresses('http').slice(0, 1));
  const fromRevision = (await kv.put('begin', '')) + 1;
  let seen = 0;
  const follow = async (client: Kv, index: number): Promise<void> => {
    for await (const { changes } of client.watch(`watched/${String(index).padStart(7, '0')}`, { fromRevision })) {
      seen += changes.length;
    }
  };
  for (let index = 0; index < countMax; index++) follow(watcher, index).catch(() => {});
  await until(async () => (await watchesAt(cluster))[0] === countMax, 'all watches have begun', 120_000);
  await serves();
  await putKeys(kv, 'watched/', [0, countMax]);
  await until(() => seen === countMax, 'each watch has its change', 120_000);

  // A client moves on to another server by itself, so the refusal shows only in a request of its own.
  const further = async (): Promise<void> => {
    const body = JSON.stringify({ key: btoa('further') });
    const reply = await fetch(`http://${cluster.addresses('http')[0]}/v1/kv/watch`, { ...postJson, body });
    for await (const piece of reply.body ?? []) throw new Error(Buffer.from(piece).toString());
  };
  await rig.refuses(further, /KV_WATCHERS_FULL/, /watchersMax/);
}

/** The number of watches at each node. */
export async function watchesAt(cluster: Cluster): Promise<readonly number[]> {
  const asked = cluster.addresses('http').map(async (address) => (await fetch(`http://${address}/metrics`)).text());
  return (await Promise.all(asked)).map((text) => Number(/^grp_node_limit_used\{.*"watches"\} (\d+)/m.exec(text)?.[1]));
}

export const keyParts: readonly Part[] = [
  { name: 'keys/key', row: 'a key', run: key },
  { name: 'keys/value', row: 'a value', run: value },
  { name: 'keys/request', row: 'a request that writes', run: request },
  { name: 'keys/operations', row: 'operations of a transaction', run: operations },
  { name: 'keys/depth', row: 'levels of nested transactions', run: depth },
  { name: 'keys/ttl', row: 'the time to live of a lease', run: timeToLive },
  { name: 'keys/calls', row: 'open calls of one connection', run: calls },
  { name: 'keys/response', row: 'a response, such as that of a range', run: response },
  { name: 'keys/state', row: 'all keys and values', run: state },
  { name: 'keys/history', row: 'history', run: history },
  { name: 'keys/leases', row: 'leases', run: leases },
  { name: 'keys/watches', row: 'watches at one server', run: watches },
];
