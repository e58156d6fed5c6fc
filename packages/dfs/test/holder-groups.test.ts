// Blobs share a group if they have the same set of holders, and each of them keeps its own order.
import { seededRandom } from '@grp/sim/internal';
import { scaled } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { BlobTable } from '../src/meta/blob-table.ts';
import { DfsMeta } from '../src/meta/meta.ts';
import { blobIdFrom } from '../src/model.ts';
import { ImitatedStore } from './imitated-store.ts';
import { sha256 } from './support.ts';

const random = seededRandom('holders');
const names = (count: number): string[] => Array.from({ length: count }, (_, at) => `n${10 + at}`);

function pick(servers: readonly string[], count: number): string[] {
  const left = [...servers];
  return Array.from({ length: count }, () => left.splice(random.nextU32() % left.length, 1)[0] as string);
}

function add(table: BlobTable, holders: readonly string[], changedAt = 1): string {
  const blob = blobIdFrom(random);
  table.set({ blob, name: 'a', version: 1, bytes: 1, sha256, at: 1, replicas: 3, holders, changedAt });
  return blob;
}

test.each([
  { servers: 25, replicas: 3 },
  { servers: 16, replicas: 5 },
  { servers: 16, replicas: 16 },
])('$servers servers have one group for each set of $replicas holders, at any size', ({ servers, replicas }) => {
  const [table, sets] = [new BlobTable(), new Set<string>()];
  for (const size of [2_000, scaled(32_000)]) {
    while (table.size < size) {
      const holders = pick(names(servers), replicas);
      sets.add(holders.toSorted().join());
      add(table, holders);
    }
    expect(table.groups()).toHaveLength(sets.size);
  }
});

test.each([2, 3, 5, 18, 19, 20])('each blob keeps the order of its %i holders while servers are lost', (count) => {
  const [table, wanted] = [new BlobTable(), new Map<string, readonly string[]>()];
  let servers = names(count);
  for (let position = 1; position <= 3; position++) {
    const orders = [servers, servers.toReversed(), ...Array.from({ length: 50 }, () => pick(servers, servers.length))];
    for (const holders of orders) wanted.set(add(table, holders, position), holders);
    const [before, captured] = [new Map(wanted), table.capture()];

    const lost = servers[Math.floor(servers.length / 2)] ?? '';
    servers = servers.filter((id) => id !== lost);
    table.removeServer(lost, position);
    for (const [blob, holders] of before) {
      const left = holders.filter((id) => id !== lost);
      wanted.set(blob, left);
      expect([table.get(blob)?.holders, table.copiesOf(blob)?.holders]).toEqual([left, left]);
      expect(captured(table.slotOf(blob) as number).holders).toEqual(holders);
    }
  }
});

test('a replica that restores a snapshot in the middle of a repair has the same state', () => {
  const store = new ImitatedStore({ servers: 8, files: 1_000, replicas: 5 });
  store.crash('n3');
  store.run(10_000, () => store.copies.length > 300);
  const { meta } = store.log;
  const restored = new DfsMeta();
  restored.restore(meta.snapshot());
  expect(new Map(restored.state.blobs)).toEqual(new Map(meta.state.blobs));
});
