// Rules whose violation a random power cut rarely shows, because it must hit one moment, or a second copy hides it.
import { withResolvers } from '@grp/core/internal';
import { expect, onTestFinished, test } from 'vitest';
import { inspectLog, openLog, type Entry, type Log } from '../src/index.ts';
import { copyOf, memoryDisk } from './memory-disk.ts';
import { bytes, entries, entry, smallConfig } from './world.ts';

const clock = { now: () => 0, wallMs: () => 0, wakeAt: () => () => {} };

/** `calls` has each finished change of the disk, such as `sync log/state`. */
async function openRecorded() {
  const files = new Map<string, Uint8Array>();
  const disk = memoryDisk(files);
  const calls: string[] = [];
  for (const name of ['write', 'append', 'sync', 'syncDirectory', 'rename', 'remove'] as const) {
    const call = disk[name].bind(disk);
    disk[name] = async (file: string, ...rest: unknown[]) => {
      await Reflect.apply(call, undefined, [file, ...rest]);
      calls.push(`${name} ${file.replace(/\/0+/, '/')}`);
    };
  }
  const log = await openLog({ disk, clock, config: smallConfig });
  onTestFinished(() => log.close());
  await new Promise(setImmediate); // the next segment is prepared
  calls.length = 0;
  return { log, files, calls };
}

async function append(log: Log, added: readonly Entry[], hardState?: Uint8Array): Promise<void> {
  const { promise, resolve } = withResolvers<void>();
  const cancel = log.on(({ type }) => type === 'durable' && resolve());
  log.append(added, hardState);
  await promise.finally(cancel);
}

async function save(log: Log, index: number): Promise<void> {
  const writer = log.snapshots.create({ index, term: 1 });
  await writer.write(bytes(`state ${index}`));
  await writer.commit();
}

/** What a start finds if the first byte of this content is wrong. */
async function recoveredWithout(files: ReadonlyMap<string, Uint8Array>, content: Uint8Array) {
  const copy = copyOf(files);
  for (const file of copy.values()) {
    const at = Buffer.from(file).indexOf(content);
    if (at >= 0) file[at] = ~(content[0] ?? 0);
  }
  return (await inspectLog({ disk: memoryDisk(copy) })).recovered;
}

test('a hard state is acknowledged only after the state file is synced', async () => {
  const { log, calls } = await openRecorded();
  await append(log, [], bytes('vote'));
  expect(calls.filter((call) => call.endsWith('/state'))).toEqual(['write log/state', 'sync log/state']);
});

test('a snapshot is deleted only after the content and the name of the next one are synced', async () => {
  const { log, calls } = await openRecorded();
  await save(log, 1);
  await save(log, 2);
  expect(calls.slice(-5)).toEqual([
    'append log/2-1.snapshot.2.tmp',
    'sync log/2-1.snapshot.2.tmp',
    'rename log/2-1.snapshot.2.tmp',
    'syncDirectory log',
    'remove log/1-1.snapshot',
  ]);
});

test('of two snapshots that are committed together, the newer one stays although it ends first', async () => {
  const { log, files } = await openRecorded();
  await Promise.all([save(log, 9), save(log, 3)]);
  expect(log.snapshots.latest?.index).toBe(9);
  expect([...files.keys()].filter((file) => file.includes('snapshot'))).toEqual(['log/0000000000000009-1.snapshot']);
});

test('a start reports a snapshot whose content is corrupt', async () => {
  const { log, files } = await openRecorded();
  await save(log, 4);
  expect(await recoveredWithout(files, bytes('state 4'))).toMatchObject({
    snapshot: undefined,
    damage: { snapshotLost: 4 },
  });
});

test('a gap in the last batch is a torn write, until a later batch proves that it was synced', async () => {
  const { log, files } = await openRecorded();
  await append(log, entries(1, 2));
  await append(log, [{ ...entry(3), payload: bytes('third') }, ...entries(4, 5)]);
  const torn = { lastIndex: 2, damage: { corrupt: [], uncertainFrom: 3 } };
  expect(await recoveredWithout(files, bytes('third'))).toMatchObject(torn);

  await append(log, entries(6, 6));
  const corrupt = { lastIndex: 6, damage: { corrupt: [{ from: 3, to: 3 }], uncertainFrom: undefined } };
  expect(await recoveredWithout(files, bytes('third'))).toMatchObject(corrupt);
});
