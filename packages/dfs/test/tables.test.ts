import { seededRandom } from '@grp/sim/internal';
import { isLong } from '@grp/testkit/long';
import { collectGarbage } from '@grp/testkit/garbage';
import { describe, expect, test } from 'vitest';
import { blobIdFrom } from '../src/model.ts';
import { BlobTable } from '../src/meta/blob-table.ts';
import { metaConfig } from '../src/config.ts';
import { safeRules, type BlobRecord, type Remembered } from '../src/meta/records.ts';
import { MetaState } from '../src/meta/state.ts';
import { RequestTable } from '../src/meta/request-table.ts';
import { BlobIndex, type Located } from '../src/nodejs/store/blob-index.ts';
import { Log, sha256 } from './support.ts';

const random = seededRandom('tables');
const below = (limit: number): number => random.nextU32() % limit;

describe('the table of requests', () => {
  const outcomeOf = (version: number): Remembered =>
    version % 5 === 0
      ? { kind: 'conflict', version, deleted: version % 2 === 0 }
      : { kind: 'committed', version, holders: [`n${version % 3}`] };

  test('has the last outcomes, oldest first, by ids of any form', () => {
    const max = 3_000;
    const table = new RequestTable(max);
    const all: [string, Remembered][] = [];
    for (let version = 1; version <= 10_000; version++) {
      const id = version % 7 === 0 ? `request ${version}` : blobIdFrom(random);
      const outcome = outcomeOf(version);
      table.add(id, outcome);
      all.push([id, outcome]);
      expect(table.get(id)).toEqual(outcome);
    }
    const kept = all.filter(([id]) => table.has(id));
    expect(kept).toEqual(all.slice(-max));
    expect(table.size).toBe(max);
    const capture = table.capture();
    for (let count = 0; count < 2_000; count++) table.add(blobIdFrom(random), outcomeOf(1));
    expect([...capture]).toEqual(all.slice(-max));
  });
});

describe('the table of blobs', () => {
  const holders = [['n1'], ['n1', 'n2'], ['n2', 'n3']];
  const recordOf = (blob: string): BlobRecord => {
    const numbers = {
      version: below(2 ** 31) * 2 ** 20,
      bytes: below(1_000),
      replicas: 1 + 2 * below(2),
      at: Date.UTC(2026, 1, 1),
    };
    const author = [undefined, 'Ann', 'Bob'][below(3)];
    const texts = { blob, name: `file ${below(100)}`, sha256, author };
    return { ...texts, ...numbers, holders: holders[below(3)] ?? [], changedAt: 7 };
  };

  test('has what a map would have, after any changes', () => {
    const [table, map] = [new BlobTable(), new Map<string, BlobRecord>()];
    for (let step = 0; step < 20_000; step++) {
      const known = [...map.keys()][below(Math.max(1, map.size))];
      const blob = known !== undefined && step % 3 > 0 ? known : blobIdFrom(random);
      if (step % 3 === 2 && map.size > 500) {
        table.delete(blob);
        map.delete(blob);
      } else {
        const record = recordOf(blob);
        table.set(record);
        map.set(blob, record);
      }
      if (step % 1_000 === 999) {
        const server = `n${1 + below(3)}`;
        table.removeServer(server, step);
        for (const record of map.values()) {
          const others = record.holders.filter((holder) => holder !== server);
          if (others.length < record.holders.length) {
            map.set(record.blob, { ...record, holders: others, changedAt: step });
          }
        }
      }
      expect(table.get(blob)).toEqual(map.get(blob));
    }
    expect(table.size).toBe(map.size);
    expect(new Map(table)).toEqual(map);
    const few = [...map.values()].filter((one) => one.holders.length < one.replicas);
    const many = [...map.values()].filter((one) => one.holders.length > one.replicas);
    const grouped = table.groups().flatMap((group) => [...table.blobsOf(group)]);
    expect([table.deficientCount, table.excessCount]).toEqual([few.length, many.length]);
    expect(grouped.map(({ blob }) => blob).toSorted()).toEqual([...map.keys()].toSorted());
    for (const copies of grouped) expect(map.get(copies.blob)).toMatchObject(copies);
    const [after, through] = ['4'.repeat(32), 'a'.repeat(32)];
    const wanted = [...map.values()].filter(
      (one) => one.holders.includes('n1') && one.blob > after && one.blob <= through,
    );
    const found = [...table.where((names) => names.includes('n1'), { after, through })];
    expect(found.map(({ blob }) => blob).toSorted()).toEqual(wanted.map(({ blob }) => blob).toSorted());
  });

  test('the loss of a server changes the position of its blobs alone', () => {
    const table = new BlobTable();
    const common = { ...recordOf(blobIdFrom(random)), replicas: 3 };
    table.set({ ...common, holders: ['n1', 'n2'] });
    table.removeServer('n1', 9);
    const other = { ...common, blob: blobIdFrom(random), holders: ['n2'] };
    table.set(other);
    expect([table.get(common.blob)?.changedAt, table.get(other.blob)?.changedAt]).toEqual([9, 7]);
  });

  test('a capture stays as it was while the table changes', () => {
    const table = new BlobTable();
    const records = Array.from({ length: 3_000 }, () => recordOf(blobIdFrom(random)));
    for (const record of records) table.set(record);
    const slots = records.map(({ blob }) => table.slotOf(blob) ?? -1);
    const captured = table.capture();
    table.removeServer('n2', 8);
    for (const [index, { blob }] of records.entries()) {
      if (index % 2 === 0) table.delete(blob);
      else table.setHolders(blob, ['n9'], 9);
    }
    for (let count = 0; count < 1_000; count++) table.set(recordOf(blobIdFrom(random)));
    expect(slots.map((slot) => captured(slot))).toEqual(records);
  });

  test.runIf(isLong)('a report during a snapshot does not copy the records', async () => {
    const table = new BlobTable();
    const blobs = Array.from({ length: 20_000 }, () => blobIdFrom(random));
    for (const blob of blobs) table.set({ ...recordOf(blob), attributes: 'a'.repeat(50) });
    table.capture();
    await collectGarbage();
    const before = process.memoryUsage().arrayBuffers;
    for (let at = 0; at < blobs.length; at += 1_000) table.setHolders(blobs[at] as string, ['n9'], 9);
    expect((process.memoryUsage().arrayBuffers - before) / blobs.length).toBeLessThan(20);
  });
});

test('files are in the order of their names, after any changes', () => {
  const state = new MetaState(metaConfig.defaults, safeRules);
  const map = new Map<string, number>();
  for (let version = 1; version <= 10_000; version++) {
    const name = `file ${below(3_000)}`;
    if (version % 3 === 0) {
      state.forgetFile(name);
      map.delete(name);
    } else {
      const marker = { version, blob: undefined, bytes: 0, sha256: '', replicas: 0, at: 0 };
      state.addVersion(name, marker, 1);
      map.set(name, version);
    }
    expect(state.newest(name)?.version).toBe(map.get(name));
  }
  const captured = state.files.capture();
  const names = [...map.keys()].toSorted();
  for (const name of names.slice(0, 500)) state.forgetFile(name);
  expect(Array.from(captured, ({ name, versions }) => [name, versions[0]?.version])).toEqual(
    names.map((name) => [name, map.get(name)]),
  );
  expect([...state.files.keys()]).toEqual(names.slice(500));
});

test('the state gives its files and blobs as maps do', () => {
  const log = new Log();
  log.join(3);
  for (const [index, name] of ['b', 'a', 'b'].entries()) log.put(name, index + 1, ['n1', 'n2']);
  const { files, blobs } = log.meta.state;
  expect([...files.keys()]).toEqual(['a', 'b']);
  expect([...files].map(([name, { versions }]) => [name, versions.length])).toEqual([
    ['a', 1],
    ['b', 2],
  ]);
  const seen: string[] = [];
  files.forEach((file, name) => seen.push(`${name} ${file.name}`));
  blobs.forEach(({ name }, blob) => seen.push(`${name} ${Number(blob)}`));
  expect(seen).toEqual(['a a', 'b b', 'b 1', 'a 2', 'b 3']);
});

test('the index of a store has what a map would have, and lists it in the order of the ids', () => {
  const [index, map] = [new BlobIndex(), new Map<string, Located>()];
  for (let step = 0; step < 10_000; step++) {
    const known = [...map.keys()][below(Math.max(1, map.size))];
    const blob = known !== undefined && step % 4 > 1 ? known : blobIdFrom(random);
    const file = step % 5 === 0 ? below(100) : undefined;
    const place = { segment: below(9), offset: below(2 ** 31) * 8, recordBytes: below(5_000), file };
    const located = { ...place, sequence: step, epoch: 2 ** 40 + step, bytes: below(2 ** 31) * 2 ** 10 };
    const isDeleted = step % 4 === 3;
    expect(isDeleted ? index.delete(blob) : index.set(blob, located)).toEqual(map.get(blob));
    if (isDeleted) map.delete(blob);
    else map.set(blob, located);
    expect(index.get(blob)).toEqual(map.get(blob));
  }
  const ids = [...map.keys()].toSorted();
  expect(index.count).toBe(map.size);
  expect(new Map(index.entries())).toEqual(map);
  expect(index.page('', 10)).toEqual(ids.slice(0, 10));
  for (const after of [ids[17] ?? '', '8'.repeat(32)]) {
    expect(index.page(after, 50)).toEqual(ids.filter((id) => id > after).slice(0, 50));
  }
});
