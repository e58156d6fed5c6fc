// Puts and gets of a store with three replicas on disk, over loopback, beside Debian's Ceph on the same disk if it is installed.
// grp has a cluster key, S3 uses TLS, and Ceph runs in its secure mode.
// Gets of larger files also stand beside the limit of Node.js without encryption, which is measured with `--alone`, too.
// npm run bench -- dfs [--turns 5] [--alone] [--only small,middle,large] [--large-mib 512] [--reads lease|majority] [--json]
import { parseArgs } from 'node:util';
import { figureOf, inTurns, tableText, turnOptions, type Figure, type Turns } from '@grp/testkit/bench/turns';
import type { DfsClient } from '../src/nodejs/index.ts';
import { startSecureCeph, whyNoCeph, type Ceph } from '@grp/testkit/bench/ceph';
import type { Key } from '@grp/testkit/s3-client';
import { Connection } from '@grp/testkit/s3-connection';
import {
  contentOf,
  mebibyte,
  measureRate,
  startLimit,
  withBench,
  type Bench,
  type Cluster,
  type Limit,
} from './dfs-cluster.ts';

const { values } = parseArgs({
  options: {
    ...turnOptions,
    /** Without effect, because Ceph is measured unless `--alone` is given. */
    ceph: { type: 'boolean', default: false },
    only: { type: 'string', default: 'small,middle,large' },
    'large-mib': { type: 'string', default: '512' },
    reads: { type: 'string', default: 'lease' },
  },
});
const turns = Number(values.turns);
const putSeconds = 2;
const getSeconds = 1;
/** The gets of small files go round so many of them. */
const smallCount = 1_000;
const middleCount = 64;
const largeMib = Number(values['large-mib']);
const limitName = 'the limit';
/** A large file is what the clients of Ceph make of it: objects of 4 MiB, four at a time. */
const stripes = { bytes: 4 * mebibyte, atOnce: 4 };

await withBench(async (bench) => {
  const { folder, signal, startCluster } = bench;
  const whyNot = values.alone ? undefined : whyNoCeph(folder);
  if (whyNot !== undefined) process.stderr.write(`Ceph is not measured: ${whyNot}\n`);
  const [ceph, cluster] = await Promise.all([
    values.alone || whyNot !== undefined ? undefined : startSecureCeph(folder, signal),
    startCluster({ flags: ['--dfs-reads', values.reads] }),
  ]);
  const table: Figure[] = [];
  const only = values.only.split(',');
  if (only.includes('small')) table.push(...(await smallFigures(cluster, ceph)));
  const limit = await startLimit(bench, Math.max(middleCount, only.includes('large') ? largeMib : 0));
  if (only.includes('middle')) table.push(...(await middleFigures(cluster, ceph, limit)));
  if (only.includes('large')) table.push(...(await largeFigures(bench, cluster, ceph, limit)));
  if (values.json) console.log(JSON.stringify({ schema: 'grp.bench.dfs/4', ceph: ceph?.version, table }));
  else console.log(tableText(table));
});

async function smallFigures({ client, idle }: Cluster, ceph: Ceph | undefined): Promise<readonly Figure[]> {
  const bytes = 4_096;
  let files = 0;
  const put = (): Promise<unknown> => client.put(`small/${files++}`, contentOf(bytes), { keep: 1 });
  const get = (index: number): Promise<unknown> => client.read(`small/${index % smallCount}`);
  // The code of a server that has run for a minute is compiled.
  await measureRate({ atOnce: 8, count: 8 * smallCount }, put);
  await measureRate({ atOnce: 8, count: 30 * smallCount }, get);
  await ceph?.write('small', { bytes, atOnce: 32, count: smallCount });
  await ceph?.read('small', { atOnce: 32 });
  const figures: Figure[] = [];
  for (const atOnce of [1, 32]) {
    const puts = await inTurns(turns, {
      grp: () => measureRate({ atOnce, seconds: putSeconds }, put).finally(idle),
      Ceph: ceph && ((turn) => ceph.write(`small-${atOnce}-${turn}`, { bytes, atOnce, seconds: putSeconds })),
    });
    const gets = await inTurns(turns, {
      grp: () => measureRate({ atOnce, seconds: getSeconds }, get),
      Ceph: ceph && (() => ceph.read('small', { atOnce, seconds: getSeconds })),
    });
    figures.push(
      figureOf({ what: `Files: put 4 KiB, ${atOnce} at once`, unit: '/s' }, puts, (rate) => rate),
      figureOf({ what: `Files: get 4 KiB, ${atOnce} at once`, unit: '/s' }, gets, (rate) => rate),
    );
  }
  return figures;
}

async function middleFigures(cluster: Cluster, ceph: Ceph | undefined, limit: Limit): Promise<readonly Figure[]> {
  const { client, idle } = cluster;
  const atOnce = 4;
  const nameOf = (index: number): string => `middle/${index % middleCount}`;
  const memory = Array.from({ length: atOnce }, () => new Uint8Array(mebibyte));
  const intoNew = (index: number): Promise<unknown> => client.read(nameOf(index), { verify: 'frames' });
  const intoSame = async (index: number): Promise<void> => {
    const into = memory.pop() as Uint8Array<ArrayBuffer>;
    await client.read(nameOf(index), { verify: 'frames', into });
    memory.push(into);
  };
  const s3 = await openBucket(cluster, 'middle', atOnce);
  const throughS3 = (index: number): Promise<void> => s3.get(nameOf(index), index);
  const bare = (into: 'same' | 'new') => () =>
    limit({ mib: 1, fileMib: middleCount, atOnce, seconds: getSeconds, memory: into });
  await measureRate({ atOnce, count: middleCount }, (index) => client.put(nameOf(index), contentOf(mebibyte)));
  await idle();
  await ceph?.write('middle', { bytes: mebibyte, atOnce, count: middleCount });
  // What was just written is in no cache.
  for (const get of [throughS3, intoNew, intoSame]) await measureRate({ atOnce, seconds: 3 }, get);
  await bare('new')();
  await ceph?.read('middle', { atOnce });
  const {
    same = [],
    sameLimit = [],
    fresh = [],
    freshLimit = [],
    viaS3 = [],
    ...peers
  } = await inTurns(turns, {
    same: () => measureRate({ atOnce, seconds: getSeconds }, intoSame),
    sameLimit: bare('same'),
    fresh: () => measureRate({ atOnce, seconds: getSeconds }, intoNew),
    freshLimit: bare('new'),
    viaS3: () => measureRate({ atOnce, seconds: getSeconds }, throughS3),
    Ceph: ceph && (() => ceph.read('middle', { atOnce, seconds: getSeconds })),
  });
  s3.close();
  const row = (how: string, rates: Turns<number>): Figure =>
    throughput(`get 1 MiB ${how}, ${atOnce} at once`, rates, mebibyte);
  return [
    row('into the same memory', { grp: same, ...peers, [limitName]: sameLimit }),
    row('into new memory', { grp: fresh, ...peers, [limitName]: freshLimit }),
    row('through S3', { grp: viaS3, [limitName]: sameLimit }),
  ];
}

/** Creates a bucket, whose objects are the files in the directory with its name. Gets go round the nodes. */
async function openBucket({ grp, s3Ports }: Cluster, bucket: string, atOnce: number) {
  const key = JSON.parse(await grp('dfs', 'key', 'bench', '--json')) as Key;
  const ca = await grp('node', 'ca');
  const free = s3Ports.map((port) =>
    Array.from({ length: atOnce }, () => new Connection({ port, key, ca, keptBytesMax: 0 })),
  );
  const send = async (method: string, path: string, index: number): Promise<void> => {
    const ofNode = free[index % free.length] as Connection[];
    const connection = ofNode.pop() as Connection;
    const { status } = await connection.send(method, `/${path}`);
    ofNode.push(connection);
    if (status !== 200) throw new Error(`S3 has responded to ${method} /${path} with the status ${status}.`);
  };
  await send('PUT', bucket, 0);
  return {
    get: (name: string, index: number) => send('GET', name, index),
    close: () => free.flat().forEach((connection) => connection.close()),
  };
}

async function largeFigures(
  bench: Bench,
  keyed: Cluster,
  ceph: Ceph | undefined,
  limit: Limit,
): Promise<readonly Figure[]> {
  const size = `${largeMib} MiB`;
  const bytes = largeMib * mebibyte;
  const count = Math.ceil(bytes / stripes.bytes);
  const plain = await bench.startCluster({ hasKey: false });
  const once = { atOnce: 1, count: 1 };
  // The last replica and the deletion of the version before must not fall into the turn of another side.
  const put = ({ client, idle }: Cluster): Promise<number> =>
    measureRate(once, () => client.put('large', contentOf(bytes), { keep: 1 })).finally(idle);
  const get = ({ client }: Cluster): Promise<number> => measureRate(once, () => drain(client, 'large'));
  const { plain: plainPuts = [], ...puts } = await inTurns(turns, {
    grp: () => put(keyed),
    plain: () => put(plain),
    Ceph:
      ceph &&
      (async (turn) => {
        const rate = await ceph.write(`large-${turn}`, { ...stripes, count });
        if (turn > 0) await ceph.remove(`large-${turn - 1}`);
        return rate / count;
      }),
  });
  const cephGet = ceph && (async () => (await ceph.read(`large-${turns - 1}`, stripes)) / count);
  // What was just written is in no cache, and a client asks each of the three servers in turn.
  for (const cluster of [plain, keyed]) for (let round = 0; round < 2 * 3; round++) await get(cluster);
  await cephGet?.();
  const into = new Uint8Array(bytes).fill(1);
  const intoSame = (): Promise<number> =>
    measureRate(once, () => keyed.client.read('large', { verify: 'frames', into }));
  await intoSame();
  const bare = (): Promise<number> => limit({ ...once, mib: largeMib, fileMib: largeMib, memory: 'new' });
  for (let round = 0; round < 2; round++) await bare();
  const sides = { grp: () => get(keyed), bare, same: intoSame, plain: () => get(plain), Ceph: cephGet };
  const { plain: plainGets = [], same = [], bare: bareGets = [], ...gets } = await inTurns(turns, sides);
  return [
    throughput(`put ${size}`, puts, bytes),
    throughput(`get ${size}`, { ...gets, [limitName]: bareGets }, bytes),
    throughput(`get ${size} into the same memory`, { ...gets, grp: same }, bytes),
    throughput(`put ${size}, without a key`, { grp: plainPuts, 'with a key': puts['grp'] ?? [] }, bytes),
    throughput(`get ${size}, without a key`, { grp: plainGets, 'with a key': gets['grp'] ?? [] }, bytes),
  ];
}

function throughput(what: string, rates: Turns<number>, bytes: number): Figure {
  return figureOf({ what: `Files: ${what}`, unit: 'MB/s' }, rates, (rate) => (rate * bytes) / 1e6);
}

async function drain(client: DfsClient, name: string): Promise<void> {
  // As Ceph does: only the checksums of the frames.
  const { stream } = client.get(name, { verify: 'frames' });
  await new Promise<void>((resolve, reject) => stream.resume().once('end', resolve).once('error', reject));
}
