// Random commands on a machine, on one that is restored from its snapshots again and again, and on a model that keeps a whole copy
// of all keys for each revision.
import { scaled } from '@grp/testkit/long';
import { array, assert, boolean, constantFrom, integer, oneof, property, record } from 'fast-check';
import { expect, test } from 'vitest';
import { KvMachine } from '../src/kv-machine.ts';
import { SortedMap } from '../src/sorted-map.ts';
import { apply, clone, compact, del, grant, op, put, revoke, snapshotBytes, txn } from './support.ts';

type Model = Map<string, { readonly value: string; readonly lease: bigint }>;

const key = constantFrom('a', 'ab', 'b', 'c', 'd\0', 'é');
const lease = constantFrom(0n, 1n, 2n);
const step = oneof(
  record({ do: constantFrom('put' as const), key, lease, value: integer({ min: 0, max: 9 }) }),
  record({ do: constantFrom('delete' as const), key, end: constantFrom('', 'c', '\0') }),
  record({ do: constantFrom('both' as const), key, lease, value: integer({ min: 0, max: 9 }) }),
  record({ do: constantFrom('revoke' as const), lease: constantFrom(1n, 2n) }),
  record({ do: constantFrom('compact' as const), back: integer({ min: 0, max: 5 }) }),
  record({ do: constantFrom('restore' as const), half: boolean() }),
);

test('any commands give what a plain model gives, at every revision that is kept', () => {
  assert(
    property(array(step, { maxLength: 60 }), (steps) => {
      const machine = new KvMachine({ historyChangesMax: 20 });
      let other = new KvMachine({ historyChangesMax: 20 });
      const history = new Map<number, Model>([[1, new Map()]]);
      const model: Model = new Map();
      const both = (request: Parameters<typeof apply>[1]): void => {
        const [one, two] = [machine, other].map((each) => {
          try {
            return apply(each, request);
          } catch (cause) {
            return (cause as { code: string }).code;
          }
        });
        expect(one).toEqual(two);
      };
      for (const one of steps) {
        if (one.do === 'restore') other = clone(other, new KvMachine({ historyChangesMax: 20 }));
        else if (one.do === 'compact') both(compact(Math.max(0, machine.state.store.revision - one.back)));
        else if (one.do === 'revoke') {
          if (machine.state.leases.get(one.lease) !== undefined) {
            for (const [name, { lease: of }] of model) if (of === one.lease) model.delete(name);
          }
          both(revoke(one.lease));
        } else if (one.do === 'delete') {
          for (const name of model.keys()) {
            if (one.end === '' ? name === one.key : name >= one.key && (one.end === '\0' || name < one.end)) {
              model.delete(name);
            }
          }
          both(del(one.key, one.end));
        } else {
          if (one.lease > 0n && machine.state.leases.get(one.lease) === undefined) both(grant(one.lease, 5));
          const request = put(one.key, `${one.value}`, { lease: one.lease });
          model.set(one.key, { value: `${one.value}`, lease: one.lease });
          if (one.do === 'both') model.set('z', { value: 'z', lease: 0n });
          both(one.do === 'put' ? request : txn([], [op(request), op(put('z', 'z'))]));
        }
        history.set(machine.state.store.revision, new Map(model));
      }
      const { store } = machine.state;
      const all = { from: '', to: undefined };
      for (let at = Math.max(1, store.compactedRevision); at <= store.revision; at++) {
        expect(keysAt(machine, at)).toEqual(keysOf(history.get(at)));
        expect(other.state.store.count(all, at)).toBe(history.get(at)?.size);
      }
      expect([store.count(all), store.keyCount]).toEqual(Array(2).fill([...store.range(all)].length));
      expect(snapshotBytes(other)).toEqual(snapshotBytes(machine));
    }),
    { numRuns: scaled(300) },
  );
});

function keysAt(machine: KvMachine, revision: number): string[] {
  const versions = machine.state.store.range({ from: '', to: undefined }, revision);
  return [...versions].map(({ key: name, value, lease: of }) => `${text(name)}=${Buffer.from(value).toString()} ${of}`);
}

function keysOf(model: Model | undefined): string[] {
  const entries = [...(model ?? [])].toSorted(([a], [b]) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
  return entries.map(([name, { value, lease: of }]) => `${name}=${value} ${of}`);
}

function text(name: string): string {
  return Buffer.from(name, 'latin1').toString();
}

test('a sorted map has what a map has, in order, and a copy does not change', () => {
  const map = new SortedMap<number>();
  const plain = new Map<string, number>();
  let copy = map.copy();
  let copied: [string, number][] = [];
  const sorted = (): [string, number][] => [...plain].toSorted(([a], [b]) => (a < b ? -1 : 1));
  let chance = 1;
  for (let at = 0; at < 30_000; at++) {
    chance = (chance * 48_271) % 2_147_483_647;
    const name = `${chance % 3_000}`;
    if (chance % 3 === 0) {
      map.delete(name);
      plain.delete(name);
    } else {
      map.set(name, at);
      plain.set(name, at);
    }
    if (at % 5_000 !== 2_500) continue;
    expect([...copy.range('')]).toEqual(copied);
    copy = map.copy();
    copied = sorted();
  }
  expect([...map.range('')]).toEqual(sorted());
  expect([...copy.range('')]).toEqual(copied);
  expect([...map.range('15', '2')]).toEqual(sorted().filter(([name]) => name >= '15' && name < '2'));
  expect(map.size).toBe(plain.size);
  for (const [from, to] of [
    ['', undefined],
    ['15', '2'],
    ['2', '15'],
    ['1', '1'],
    ['999', 'a'],
    ['b', undefined],
  ] as const) {
    expect(map.count(from, to)).toBe([...map.range(from, to)].length);
  }
});
