// Each call of the disk fails in turn, and then the disk works again.
import { GrpError, type Disk } from '@grp/core';
import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { openLog, type Log } from '../src/index.ts';
import { bytes, done, entry, oneHost, readAll } from './world.ts';

const config = { segmentBytes: 8_192, firstSegmentBytes: 8_192, entryBytesMax: 1_024, batchBytesMax: 1_024 };
const entryCount = 12;
const state = bytes('the state at entry 8');

/** The disk, except that the call with this number fails. */
function failingAt(disk: Disk, number: number, problem: string) {
  const calls = { count: 0 };
  const call = (name: keyof Disk, given: unknown[]): unknown => {
    if (++calls.count !== number) return (disk[name] as (...all: unknown[]) => unknown)(...given);
    const code = problem === 'ENOSPC' && !name.startsWith('sync') ? 'DISK_FULL' : 'DISK_IO';
    return Promise.reject(new GrpError({ code, kind: 'failure', message: problem, context: { problem } }));
  };
  const failing = new Proxy(disk, {
    get: (target, name: keyof Disk) => target[name] && ((...given: unknown[]) => call(name, given)),
  });
  return { failing, calls };
}

function ignoreRefusal(cause: unknown): void {
  if (!(cause instanceof GrpError)) throw cause;
}

/** Appends over several segments, with a snapshot and a compaction, until the log fails. */
async function run(number: number, problem: string) {
  const world = oneHost();
  const { disk, clock } = world.host('a');
  const { failing, calls } = failingAt(disk, number, problem);
  const log = await done(world, openLog({ disk: failing, clock, config, exclusive: false })).catch(() => undefined);
  const seen = { acknowledged: 0, hasFailed: false };
  const append = async (open: Log, index: number): Promise<void> => {
    const ticket = open.append([entry(index, 1, 1_000)], index === 2 ? bytes('vote') : undefined);
    open.on('durable', (event) => {
      if (event.ticket >= ticket) seen.acknowledged = Math.max(seen.acknowledged, index);
    });
    if (index !== 10) return;
    const writer = open.snapshots.create({ index: 8, term: 1 });
    await done(world, writer.write(state));
    await done(world, writer.commit());
    open.compact(8);
  };
  void log?.closed.then((error) => (seen.hasFailed = error !== undefined));
  for (let attempt = 0; attempt < entryCount + 3; attempt++) {
    if (log === undefined) break;
    const next = log.entries.lastIndex + 1;
    if (next <= entryCount) await append(log, next).catch(ignoreRefusal);
    await world.run(1_500);
  }
  world.crash('a', 'host');
  world.restart('a');
  const again = await done(world, openLog({ disk: world.host('a').disk, clock: world.host('a').clock, config }));
  const held = await readAll(world, again);
  const reader = again.recovered.snapshot && (await done(world, again.snapshots.open()));
  expect(reader && (await done(world, reader.read(0, 100))), `call ${number}`).toEqual(reader && state);
  expect(again.recovered.damage?.snapshotLost, `call ${number}`).toBeUndefined();
  for (let index = (again.recovered.snapshot?.index ?? 0) + 1; index <= seen.acknowledged; index++) {
    expect(held.get(index)?.payload.length, `call ${number}, entry ${index}`).toBe(1_000);
  }
  expect([again.recovered.damage?.corrupt ?? [], again.damageSites?.isEndLost], `call ${number}`).toEqual([[], false]);
  return { ...seen, isOpen: log !== undefined, callCount: calls.count };
}

test.each([
  ['EIO', 'STORAGE_FAILED'],
  ['EMFILE', 'no lost file'],
])('if the size of a file fails with %s, the check of the files ends with %s', async (problem, expected) => {
  const world = oneHost();
  const { disk, clock } = world.host('a');
  let sizeOf = disk;
  const failing = new Proxy(disk, {
    get: (target, name: keyof Disk) => (name === 'size' ? sizeOf.size.bind(sizeOf) : target[name]?.bind(target)),
  });
  const log = await done(world, openLog({ disk: failing, clock, config, exclusive: false }));
  await world.run(1_500);
  sizeOf = failingAt(disk, 1, problem).failing;
  const outcome = log.checkFiles?.().then(
    ({ state: file }) => file ?? 'no lost file',
    (error: GrpError) => error.code,
  );
  expect(await done(world, Promise.resolve(outcome))).toBe(expected);
});

test.each(isLong ? ['ENOSPC', 'EIO', 'EMFILE'] : ['ENOSPC'])(
  '%s at any call loses nothing that was acknowledged',
  async (problem) => {
    const { callCount, acknowledged } = await run(0, problem);
    expect([acknowledged, callCount > 60]).toEqual([entryCount, true]);
    for (let number = 1; number <= callCount; number++) {
      const outcome = await run(number, problem);
      if (!outcome.isOpen) continue;
      // The log continues, or says that it has failed. A lack of descriptors only makes it wait.
      expect(outcome.hasFailed || outcome.acknowledged === entryCount, `call ${number}`).toBe(true);
      expect(outcome.hasFailed && problem === 'EMFILE', `call ${number}`).toBe(false);
    }
  },
);
