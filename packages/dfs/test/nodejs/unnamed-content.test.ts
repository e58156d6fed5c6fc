// When a file server keeps content without a name. `start` is one process of a server with a data directory and a disk.
import { recordingLogger } from '@grp/testkit/recording-logger';
import { expect, test } from 'vitest';
import type { DfsMeta } from '../../src/index.ts';
import { UnnamedContent, type SmallFile } from '../../src/nodejs/server/unnamed-content.ts';

type MemoryFile = SmallFile & { text: string | undefined; isFull: boolean };

function memoryFile(path: string, text?: string): MemoryFile {
  const file: MemoryFile = {
    path,
    text,
    isFull: false,
    read: async () => file.text,
    async write(written) {
      if (file.isFull) throw new Error('no space left');
      file.text = written;
    },
    remove: async () => void (file.text = undefined),
  };
  return file;
}

function diskOf(store: string | undefined, blobs: readonly string[] = ['monday', 'tuesday']) {
  const record = memoryFile('dfs/grp-store.json', store && `{"store":"${store}"}\n`);
  return { record, blobs: blobs.map((blob) => ({ blob, epoch: 5, bytes: 1 })) };
}

interface Start {
  readonly store: string;
  readonly names: readonly string[];
  readonly serverId?: string;
  readonly incarnation?: number;
}

async function start(disk: ReturnType<typeof diskOf>, mark: MemoryFile, how: Start) {
  const { names, serverId = 'n1', incarnation = 9 } = how;
  const own = { store: how.store };
  const logger = recordingLogger();
  const state = {
    position: incarnation,
    blobs: { copiesOf: (blob: string) => (names.includes(blob) ? {} : undefined) },
  };
  const unnamed = new UnnamedContent({
    record: disk.record,
    mark,
    storeName: () => own.store,
    serverId: () => serverId,
    store: {
      list: (limit: number, after?: string) => disk.blobs.filter(({ blob }) => blob > (after ?? '')).slice(0, limit),
      find: (wanted: string) => disk.blobs.find(({ blob }) => blob === wanted),
    },
    meta: { state } as unknown as DfsMeta,
    logger,
  });
  await unnamed.joined(incarnation);
  const reported = () => unnamed.reportable(disk.blobs, incarnation)?.map(({ blob }) => blob);
  return { unnamed, own, logger, reported, outcome: () => [reported(), unnamed.warning() !== undefined] };
}

const newMark = (text?: string): MemoryFile => memoryFile('dfs-names-lost', text);
const kept = [['monday'], true];
const collected = [['monday', 'tuesday'], false];

test.each([
  ['its own store', 'a+', collected],
  ['no store', undefined, collected],
  ['nothing, after a recovery', '', collected],
  ['another store', 'b+', kept],
  ['the same id with another lineage', 'a+0000abcd', kept],
])('a directory that records %s', async (_, store, outcome) => {
  const disk = diskOf(store);
  const server = await start(disk, newMark(), { store: 'a+', names: ['monday'] });
  expect(server.outcome()).toEqual(outcome);
  expect(server.logger.events()).toEqual(outcome === kept ? ['dfs.names-lost'] : []);
  expect(JSON.parse(disk.record.text ?? '')).toMatchObject({ store: store || 'a+' });
});

test.each(['{"store":', '[]', '{"store":7}'])(
  'the corrupt record %j keeps content, and is renewed if all has names',
  async (text) => {
    const disk = diskOf(undefined);
    disk.record.text = text;
    const mark = newMark();
    expect((await start(disk, mark, { store: 'a+', names: ['monday'] })).outcome()).toEqual(kept);
    expect((await start(disk, mark, { store: 'a+', names: ['monday', 'tuesday'] })).outcome()).toEqual(collected);
    expect([disk.record.text, mark.text]).toEqual(['{"store":"a+"}\n', undefined]);
  },
);

test.each(['a+', undefined])(
  'after lost names, an old copy of the metadata frees nothing (record: %s)',
  async (store) => {
    const [disk, mark] = [diskOf(store), newMark()];
    expect((await start(disk, mark, { store: 'new+', names: [], incarnation: 2 })).outcome()).toEqual([[], true]);
    expect((await start(disk, mark, { store: 'a+', names: ['monday'] })).outcome()).toEqual(kept);
    expect((await start(disk, mark, { store: 'a+', names: ['monday', 'tuesday'] })).outcome()).toEqual(collected);
    expect(mark.text).toBeUndefined();
  },
);

test('a server that keeps content reports nothing until its metadata has reached the position of the report', async () => {
  const disk = diskOf('b+');
  const { unnamed } = await start(disk, newMark(), { store: 'a+', names: ['monday'], incarnation: 9 });
  expect(unnamed.reportable(disk.blobs, 10)).toBeUndefined();
});

test('a mark without a record stays in force', async () => {
  const server = await start(diskOf(undefined), newMark('Heading\nmonday\n'), { store: 'a+', names: ['monday'] });
  expect(server.outcome()).toEqual(kept);
});

test('a mark without a record keeps its ids, although newer content comes first', async () => {
  const names = Array.from({ length: 100 }, (_, index) => `new-${index}`);
  const mark = newMark('Heading\ntuesday\n');
  await start(diskOf(undefined, [...names, 'tuesday']), mark, { store: 'a+', names });
  expect(mark.text).toBe('Heading\ntuesday\n');
});

test('a mark for this content outlasts a restart, although the record could not be written', async () => {
  const [disk, mark, how] = [diskOf('a+'), newMark(), { store: 'a+', names: [] }];
  disk.record.isFull = true;
  expect((await start(disk, mark, { ...how, incarnation: 2 })).outcome()).toEqual([[], true]);
  disk.record.isFull = false;
  expect((await start(disk, mark, how)).outcome()).toEqual([[], true]);
});

test.each(['runs', 'is stopped'])('deleting the mark gives the content up while the server %s', async (when) => {
  const [disk, mark, how] = [diskOf('b+'), newMark(), { store: 'a+', names: ['monday'] }];
  const first = await start(disk, mark, how);
  await mark.remove();
  const server = when === 'runs' ? first : await start(disk, mark, how);
  await server.unnamed.check();
  expect([server.outcome(), disk.record.text]).toEqual([collected, '{"store":"a+"}\n']);
});

test.each([
  ['another server of the wrong store', 'a+', 'n2'],
  ['the same node with a new data directory', 'a+', 'n1.0000abcd'],
  ['its first store, because it may have content of both', 'b+', 'n1'],
])('a marked disk is not given up when it moves to %s', async (_, store, serverId) => {
  const disk = diskOf('b+');
  await start(disk, newMark(), { store: 'a+', names: [] });
  expect((await start(disk, newMark(), { store, serverId, names: ['monday'] })).outcome()).toEqual(kept);
});

test('the mark for a wrong disk ends when the right one is back', async () => {
  const [mark, how] = [newMark(), { store: 'a+', names: ['monday'] }];
  await start(diskOf('b+', ['foreign']), mark, how);
  expect([(await start(diskOf('a+'), mark, how)).outcome(), mark.text]).toEqual([collected, undefined]);
});

test('a server reports only named content until it has a store, and records only a final id', async () => {
  const disk = diskOf(undefined);
  const { unnamed, own, outcome } = await start(disk, newMark(), { store: '', names: ['monday'] });
  expect(outcome()).toEqual([['monday'], false]);
  own.store = '?first+';
  await unnamed.check();
  expect([outcome(), disk.record.text]).toEqual([collected, undefined]);
  own.store = 'a+';
  await unnamed.check();
  expect(disk.record.text).toBe('{"store":"a+"}\n');
});

test('a mark that cannot be written gives nothing up, and is written later', async () => {
  const [disk, mark] = [diskOf('b+'), Object.assign(newMark(), { isFull: true })];
  const { unnamed, outcome, logger } = await start(disk, mark, { store: 'a+', names: ['monday'] });
  await unnamed.check();
  expect([outcome(), logger.events()]).toEqual([kept, ['dfs.names-lost', 'dfs.mark-not-written']]);
  mark.isFull = false;
  await unnamed.check();
  expect([outcome(), mark.text?.split('\n').slice(1)]).toEqual([kept, ['tuesday', '']]);
});

test('the search for content without a name continues in the next check', async () => {
  const blobs = Array.from({ length: 20_001 }, (_, index) => String(index).padStart(5, '0'));
  const names = Object.assign([], { includes: (blob: string) => blob !== blobs.at(-1) });
  const { unnamed } = await start(diskOf('b+', blobs), newMark(), { store: 'a+', names });
  expect([unnamed.isKeeping, unnamed.warning()]).toEqual([true, undefined]);
  await unnamed.check();
  expect(unnamed.warning()?.reason).toMatch(/until you delete dfs-names-lost$/);
});
