// Valid calls of what stores bytes: the disk, the log with its snapshots, and the blobs of the file store.
import { expect } from 'vitest';
import { systemClock } from '../../../packages/core/src/index.ts';
import { openBlobStore, type BlobStore } from '../../../packages/dfs/src/nodejs/index.ts';
import { store as storeBlob } from '../../../packages/dfs/test/nodejs/store-support.ts';
import { inspectLog, openLog, type Log } from '../../../packages/storage/src/index.ts';
import { nodeDisk } from '../../../packages/storage/src/nodejs/index.ts';
import {
  bytes,
  each,
  opaque,
  part,
  plain,
  subject,
  without,
  type Opened,
  type Scene,
  type Subject,
} from './subject.ts';

const clock = opaque(systemClock());
const disk = (scene: Scene): Opened<typeof nodeDisk> => opaque(scene.own(nodeDisk(scene.folder())));
const entryAfter = ({ entries }: Log) => opaque({ index: entries.lastIndex + 1, term: 1, payload: bytes });

async function appends(log: Log): Promise<void> {
  const entry = entryAfter(log);
  const ticket = log.append([entry]);
  await new Promise<void>((resolve) => {
    const cancel = log.on('durable', (event) => {
      if (event.ticket < ticket) return;
      cancel();
      resolve();
    });
  });
  expect(await log.entries.read(entry.index, entry.index, 100)).toHaveLength(1);
}

/** It has two entries, and a snapshot of the first. */
async function filled(log: Log): Promise<void> {
  log.append([entryAfter(log)]);
  await appends(log);
  const writer = log.snapshots.create({ index: 1, term: 1 });
  await writer.write(bytes);
  await writer.commit();
}

async function filledLog(scene: Scene): Promise<Log> {
  const log = scene.own(await openLog({ disk: disk(scene), clock }));
  await filled(log);
  return log;
}

const blob = 'a'.repeat(32);

async function keepsBlob(store: BlobStore): Promise<void> {
  if (!store.has(blob)) await storeBlob(store, 3, { blob });
  expect(await store.readSmall(blob)).toHaveLength(3);
}

export const blobStore = async (scene: Scene): Promise<BlobStore> =>
  opaque(await scene.shared('blobs', (own) => openBlobStore({ dataDir: own.folder() })));

const ofOwner = 'Only the parts of the log call it.';

export const diskSubjects: readonly Subject[] = [
  subject<Opened<typeof nodeDisk>>({
    entry: nodeDisk,
    args: (scene) => [scene.folder(), {}],
    start: (own) => own.write('file', 0, bytes).then(() => undefined),
    works: (own) => own.write('file', 0, bytes),
    methods: {
      read: ['file', 0, 3],
      ...each(process.platform === 'linux' ? 'write writeDurably' : 'write', ['file', 0, bytes]),
      append: ['file', bytes],
      ...each('preallocate truncate', ['file', 3]),
      ...each('sync size', ['file']),
      ...each('list syncDirectory', ['']),
      rename: ['file', 'other'],
      remove: ['file'],
      ...without('freeBytes', 'lock', 'close'),
    },
  }),
  subject<Log, void>({
    entry: openLog,
    args: (scene) => [{ disk: disk(scene), clock }],
    start: filled,
    works: appends,
    event: 'durable',
    methods: {
      append: (log) => [[entryAfter(log)], bytes, {}],
      truncate: (log) => [log.entries.lastIndex + 1],
      compact: [1],
      reset: [opaque({ index: 1, term: 1 })],
      repair: (log) => [[opaque({ ...entryAfter(log), index: log.entries.lastIndex })]],
      hintCommit: [1],
      ...without('checkFiles', 'settle', 'close'),
      ...each('begin fail onDurable onFull onReady onSegment', ofOwner),
    },
  }),
  part('log.entries', async (scene) => (await filledLog(scene)).entries, {
    methods: { term: [1], ...each('peek read readStored', [1, 2, 100]) },
    lenient: { 'term 0': 'It has no such entry.' },
  }),
  part('log.snapshots', async (scene) => (await filledLog(scene)).snapshots, {
    works: async (snapshots) => (await snapshots.open()).close(),
    methods: {
      create: [{ index: 2, term: 1, metadata: bytes }],
      open: [],
      ...each('load tidy forgetDamaged lostFile close', ofOwner),
    },
    lenient: { 'create 0': 'It takes the label of another snapshot, which has further fields.' },
  }),
  part('SnapshotWriter', async (scene) => (await filledLog(scene)).snapshots.create({ index: 2, term: 1 }), {
    works: (writer) => writer.write(bytes),
    methods: { write: [bytes], ...without('commit', 'abort') },
  }),
  part('SnapshotReader', async (scene) => (await filledLog(scene)).snapshots.open(), {
    works: (reader) => reader.read(0, 3),
    methods: { read: [0, 3], close: [] },
  }),
  plain(inspectLog, (scene) => [{ disk: disk(scene) }]),
  subject<BlobStore, void>({
    entry: openBlobStore,
    args: (scene) => [{ dataDir: scene.folder() }],
    start: keepsBlob,
    works: keepsBlob,
    event: 'failed',
    methods: {
      create: ['b'.repeat(32), 1, 0],
      keep: [[blob]],
      keepAll: [1, 10],
      ...each('has find writing open readSmall', [blob]),
      remove: [blob, 1],
      list: [10, ''],
      ...without('status', 'checkFiles', 'removeUnnamed', 'wipe', 'settled', 'close'),
      recover: 'openBlobStore has called it.',
    },
    lenient: { 'writing 0': 'No such blob is being written.' },
  }),
];
