// What the leader makes of commands when the memory of a server is full.
import { expect, test } from 'vitest';
import { decodeResults, encodeCommands, type Command } from '../src/meta/commands.ts';
import { DfsMeta } from '../src/meta/meta.ts';
import { blobId, joinOf, Log, putOf } from './support.ts';

const problem = 'the memory of n2 is full';
const none = { usedBytes: 9, maxBytes: 9, server: 'n2', problem, take: (bytes: number) => bytes <= 0 };
const holders = ['n1', 'n2'];

function store() {
  const log = new Log();
  const incarnations = log.join(2);
  log.put('a', 1, holders, { keep: 1 });
  log.put('b', 2, holders, { attributes: 'größe', requestId: 'first' });
  const acks = holders.map((node) => ({ node, incarnation: incarnations.get(node) ?? 0, epoch: 4 }));
  const put = (name: string, blob: number, more = {}) => putOf({ name, blob: blobId(blob), acks, epoch: 4, ...more });
  const whenFull = (...commands: Command[]) => {
    const entry = encodeCommands(commands);
    const { rest = entry, answer = (bytes: Uint8Array) => bytes } = log.meta.sized.admit(entry, none) ?? {};
    return decodeResults(answer(log.meta.apply(rest, ++log.index)));
  };
  return { log, put, whenFull };
}

test('a full store refuses new versions and gives up their content, while the rest of the entry passes', () => {
  const { log, put, whenFull } = store();
  const annotate = { kind: 'annotate', name: 'b', version: 4, attributes: 'much longer' } as const;
  const remove = { kind: 'remove', name: 'b', requestId: 'remove', at: 1 } as const;
  const results = whenFull(put('c', 3), put('b', 4), annotate, put('a', 5), remove, joinOf('n3'));
  expect(results?.map(({ kind }) => kind)).toEqual(['full', 'full', 'full', 'committed', 'committed', 'joined']);
  expect(results?.[0]).toEqual({ kind: 'full', problem });
  expect([...log.meta.state.files.keys()]).toEqual(['a', 'b']);
  expect([...(log.meta.state.servers.get('n1')?.deletions.keys() ?? [])]).toEqual([3, 4, 1].map(blobId));
});

test('a repeated put gets its version from a full store, and its content stays', () => {
  const { log, put, whenFull } = store();
  const again = [2, 3].map((blob) => put('b', blob, { requestId: 'first' }));
  expect(whenFull(...again)).toMatchObject(again.map(() => ({ kind: 'committed', version: 4 })));
  expect(log.meta.state.blobs.has(blobId(2))).toBe(true);
});

test('the size counts names and attributes, is the same after a restore, and falls to 0', () => {
  const { log } = store();
  const copy = new DfsMeta();
  copy.restore(log.meta.snapshot());
  expect([log.meta.sized.usedBytes(), copy.sized.usedBytes()]).toEqual([409, 409]);
  log.do({ kind: 'annotate', name: 'b', version: 4, attributes: 'x' });
  for (const name of ['a', 'b']) log.do({ kind: 'remove', name, requestId: name, at: 1, erase: 0 });
  expect(log.meta.sized.usedBytes()).toBe(0);
});

test('new limits count from the next entry on, and the files stay', () => {
  const { log } = store();
  log.meta.setLimits({ objectsMax: 3, keepVersions: 2 });
  for (const blob of [3, 4, 5]) log.put('c', blob, holders);
  expect([log.meta.state.files.countOf('c'), log.put('d', 6, holders).kind]).toEqual([2, 'full']);
  expect(log.meta.state.files.get('b')?.keep).toBe(5);
});
