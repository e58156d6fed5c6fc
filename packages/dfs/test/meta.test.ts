import { isLong } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import { listFiles, lookup, versionsOf } from '../src/meta/reads.ts';
import type { Manifest } from '../src/model.ts';
import { blobId, joinOf, Log, putOf } from './support.ts';

function namesOf(log: Log, prefix: string, after?: string, limit = 100): readonly string[] {
  const reply = listFiles(log.meta.state, { prefix, after, limit });
  return reply.kind === 'listed' ? reply.files.map(({ name }) => name) : [];
}

function manifestOf(log: Log, name: string, version?: number): Manifest | undefined {
  const reply = lookup(log.meta.state, { name, version });
  return reply.kind === 'found' ? reply.manifest : undefined;
}

test('a store is unused until its first name, and not again when that is erased', () => {
  const log = new Log();
  log.join(3);
  expect(log.meta.isUnused).toBe(true);
  log.put('a', 1, ['n1', 'n2']);
  expect(log.meta.isUnused).toBe(false);
  log.meta.state.forgetFile('a');
  log.meta.restore(log.meta.snapshot());
  expect([log.meta.state.files.size, log.meta.isUnused]).toEqual([0, false]);
});

describe('a put', () => {
  test('becomes a version with the servers that acknowledged', () => {
    const log = new Log();
    log.join(3);
    expect(log.put('a', 1, ['n1', 'n2'])).toEqual({ kind: 'committed', version: 4, holders: ['n1', 'n2'] });
    expect(manifestOf(log, 'a')).toMatchObject({ version: 4, blob: blobId(1), holders: ['n1', 'n2'], replicas: 3 });
    expect([...log.meta.state.deficient]).toEqual([blobId(1)]);
  });

  test('needs a majority of the replicas it wants, each server once', () => {
    const log = new Log();
    log.join(3);
    expect(log.put('a', 1, ['n1', 'n1'])).toEqual({ kind: 'stale', valid: ['n1'] });
    expect(log.put('a', 2, ['n1'], { replicas: 1 })).toMatchObject({ kind: 'committed' });
  });

  test('does not count acknowledgements of an earlier incarnation', () => {
    const log = new Log();
    const incarnations = log.join(3);
    const old = { node: 'n1', incarnation: incarnations.get('n1') as number, epoch: 3 };
    log.do(joinOf('n1', 'n1-2'));
    const now = { node: 'n2', incarnation: incarnations.get('n2') as number, epoch: 3 };
    expect(log.one(putOf({ acks: [old, now], epoch: 3 }))).toEqual({ kind: 'stale', valid: ['n2'] });
  });

  test('retried under its request id gets the version of the first time, also with its bytes sent again', () => {
    const log = new Log();
    log.join(3);
    const first = log.put('a', 1, ['n1', 'n2'], { requestId: 'same' });
    expect(log.put('a', 1, ['n1', 'n2'], { requestId: 'same' })).toEqual(first);
    expect(log.put('a', 2, ['n1', 'n3'], { requestId: 'same' })).toEqual(first);
    expect(log.meta.state.servers.get('n3')?.deletions.has(blobId(2))).toBe(true);
    expect(versionsOf(log.meta.state, 'a', 10)).toMatchObject({ versions: [{ blob: blobId(1) }] });
  });

  test('is refused once its blob was given up, also when the tombstone is forgotten', () => {
    const log = new Log({ tombstonesMax: 16 });
    log.join(3);
    const epoch = log.meta.state.position;
    log.do({ kind: 'tombstone', blob: blobId(1), holders: ['n1'] });
    expect(log.put('a', 1, ['n1', 'n2'], { epoch })).toEqual({ kind: 'tombstoned' });
    for (let blob = 100; blob < 120; blob++) log.do({ kind: 'tombstone', blob: blobId(blob), holders: [] });
    expect(log.meta.state.tombstones.has(blobId(1))).toBe(false);
    expect(log.put('a', 1, ['n1', 'n2'], { epoch, requestId: 'later' })).toEqual({ kind: 'tombstoned' });
  });

  test('under a condition that does not hold changes nothing, and its bytes go', () => {
    const log = new Log();
    log.join(3);
    expect(log.put('a', 1, ['n1', 'n2'], { ifAbsent: true })).toMatchObject({ kind: 'committed', version: 4 });
    expect(log.put('a', 2, ['n1', 'n2'], { ifAbsent: true })).toEqual({ kind: 'conflict', version: 4, deleted: false });
    expect(log.put('a', 3, ['n1', 'n2'], { ifVersion: 3 })).toEqual({ kind: 'conflict', version: 4, deleted: false });
    expect(log.put('a', 4, ['n1', 'n2'], { ifVersion: 4 })).toMatchObject({ kind: 'committed', version: 7 });
    expect([...(log.meta.state.servers.get('n1')?.deletions.keys() ?? [])]).toEqual([blobId(2), blobId(3)]);
  });

  test('beyond the quota or the number of files is refused', () => {
    const log = new Log({ quotaBytes: 250, filesMax: 2 });
    log.join(3);
    expect(log.put('a', 1, ['n1', 'n2'])).toMatchObject({ kind: 'committed' });
    expect(log.put('b', 2, ['n1', 'n2'], { bytes: 10 })).toMatchObject({ kind: 'committed' });
    expect(log.put('c', 3, ['n1', 'n2'], { bytes: 1 })).toEqual({ kind: 'full', problem: 'it has 2 files' });
    expect(log.put('a', 4, ['n1', 'n2'], { bytes: 200 })).toMatchObject({ kind: 'full' });
  });

  test('is not given up once it is committed', () => {
    const log = new Log();
    log.join(3);
    log.put('a', 1, ['n1', 'n2']);
    expect(log.one({ kind: 'tombstone', blob: blobId(1), holders: ['n1'] })).toMatchObject({ kind: 'committed' });
    expect(manifestOf(log, 'a')?.holders).toEqual(['n1', 'n2']);
  });

  test('that was refused because of its condition stays refused when it is sent again', () => {
    const log = new Log();
    log.join(3);
    log.put('a', 1, ['n1', 'n2']);
    const refusal = log.put('a', 2, ['n1', 'n2'], { ifAbsent: true, requestId: 'same' });
    expect(refusal).toMatchObject({ kind: 'conflict' });
    log.do({ kind: 'remove', name: 'a', requestId: 'x', at: 0 });
    expect(log.put('a', 3, ['n1', 'n2'], { ifAbsent: true, requestId: 'same' })).toEqual(refusal);
  });
});

describe('versions', () => {
  test('beyond those to keep are let go, their copies deleted', () => {
    const log = new Log();
    log.join(3);
    for (let blob = 1; blob <= 7; blob++) log.put('a', blob, ['n1', 'n2']);
    expect(versionsOf(log.meta.state, 'a', 10)).toMatchObject({ versions: [{ blob: blobId(7) }, {}, {}, {}, {}] });
    expect(log.meta.state.blobs.size).toBe(5);
    expect([...(log.meta.state.servers.get('n2')?.deletions.keys() ?? [])]).toEqual([blobId(1), blobId(2)]);
    log.put('a', 8, ['n1', 'n2'], { keep: 2 });
    expect(log.meta.state.blobs.size).toBe(2);
  });

  test('are kept in the number that the file was put with, also by later puts', () => {
    const log = new Log();
    log.join(3);
    log.put('a', 1, ['n1', 'n2'], { keep: 7 });
    for (let blob = 2; blob <= 7; blob++) log.put('a', blob, ['n1', 'n2']);
    expect(log.meta.state.blobs.size).toBe(7);
  });

  test('share no number, though they share an entry', () => {
    const log = new Log();
    const incarnations = log.join(2);
    const acks = ['n1', 'n2'].map((node) => ({ node, incarnation: incarnations.get(node) as number, epoch: 2 }));
    const results = log.do(
      putOf({ blob: blobId(1), acks, epoch: 2 }),
      putOf({ blob: blobId(2), acks, epoch: 2 }),
      putOf({ blob: blobId(3), acks, epoch: 2 }),
    );
    expect(results.map((result) => 'version' in result && result.version)).toEqual([3, 4, 5]);
    expect(log.put('a', 4, ['n1', 'n2'])).toMatchObject({ version: 6 });
  });

  test('of a removed file stay readable until it is purged', () => {
    const log = new Log();
    log.join(2);
    log.put('a', 1, ['n1', 'n2']);
    expect(log.one({ kind: 'remove', name: 'a', requestId: 'x', at: 0 })).toMatchObject({ version: 4 });
    expect(lookup(log.meta.state, { name: 'a' })).toEqual({ kind: 'not-found', deletedAt: 4 });
    expect(manifestOf(log, 'a', 3)).toMatchObject({ blob: blobId(1) });
    expect(namesOf(log, '')).toEqual([]);
    log.do({ kind: 'purge', name: 'a', version: 4 });
    expect(versionsOf(log.meta.state, 'a', 10)).toEqual({ kind: 'not-found' });
    expect(log.meta.state.blobs.size).toBe(0);
  });

  test('of a removed file that keeps only one are gone, but not its deletion marker', () => {
    const log = new Log();
    log.join(2);
    log.put('a', 1, ['n1', 'n2'], { keep: 1 });
    log.do({ kind: 'remove', name: 'a', requestId: 'x', at: 0 });
    expect(lookup(log.meta.state, { name: 'a' })).toEqual({ kind: 'not-found', deletedAt: 4 });
    expect(log.meta.state.blobs.size).toBe(0);
  });

  test('of a file that was put again are not purged with its former removal', () => {
    const log = new Log();
    log.join(2);
    log.put('a', 1, ['n1', 'n2']);
    log.do({ kind: 'remove', name: 'a', requestId: 'x', at: 0 });
    log.put('a', 2, ['n1', 'n2']);
    log.do({ kind: 'purge', name: 'a', version: 4 });
    expect(manifestOf(log, 'a')).toMatchObject({ version: 5, blob: blobId(2) });
  });

  test('are removed only if the condition holds', () => {
    const log = new Log();
    log.join(2);
    log.put('a', 1, ['n1', 'n2']);
    const remove = { kind: 'remove', name: 'a', at: 0 } as const;
    expect(log.one({ ...remove, requestId: 'x', ifVersion: 2 })).toMatchObject({ kind: 'conflict', version: 3 });
    expect(log.one({ ...remove, requestId: 'y', ifVersion: 3 })).toMatchObject({ kind: 'committed' });
  });

  test('a removal of what is not there is none; retried it stays the same', () => {
    const log = new Log();
    log.join(2);
    expect(log.one({ kind: 'remove', name: 'a', requestId: 'x', at: 0 })).toEqual({
      kind: 'conflict',
      version: 0,
      deleted: false,
    });
    log.put('a', 1, ['n1', 'n2']);
    const removed = log.one({ kind: 'remove', name: 'a', requestId: 'y', at: 0 });
    expect(log.one({ kind: 'remove', name: 'a', requestId: 'y', at: 0 })).toEqual(removed);
  });
});

describe('servers', () => {
  test('an incarnation that ends holds nothing any more', () => {
    const log = new Log();
    const incarnations = log.join(3);
    log.put('a', 1, ['n1', 'n2', 'n3']);
    log.do({ kind: 'down', node: 'n1', incarnation: 99 });
    expect(manifestOf(log, 'a')?.holders).toEqual(['n1', 'n2', 'n3']);
    log.do({ kind: 'down', node: 'n1', incarnation: incarnations.get('n1') as number });
    expect(manifestOf(log, 'a')?.holders).toEqual(['n2', 'n3']);
    expect(log.meta.state.deficient.size).toBe(1);
  });

  test('an incarnation that asks to join again gets its incarnation, a new one a greater one and nothing of the old', () => {
    const log = new Log();
    const first = log.join(2).get('n1') as number;
    log.put('a', 1, ['n1', 'n2']);
    expect(log.one(joinOf('n1'))).toEqual({ kind: 'joined', incarnation: first });
    expect(log.one(joinOf('n1', 'n1-2'))).toEqual({ kind: 'joined', incarnation: 5 });
    expect(manifestOf(log, 'a')?.holders).toEqual(['n2']);
  });

  test('a copy that was ordered before its server was last told to delete it does not count', () => {
    const log = new Log();
    const incarnation = log.join(4).get('n1') as number;
    log.put('a', 1, ['n1', 'n2', 'n3']);
    const before = { node: 'n1', incarnation, epoch: log.meta.state.position };
    log.do({ kind: 'drop-holder', blob: blobId(1), node: 'n1', incarnation, onlyExcess: false, asOf: 0 });
    const epoch = log.meta.state.position;
    log.do({ kind: 'add-holders', items: [{ blob: blobId(1), ack: { ...before, epoch } }] });
    expect(manifestOf(log, 'a')?.holders).toEqual(['n2', 'n3']);
    log.do({ kind: 'deleted', node: 'n1', incarnation, items: [{ blob: blobId(1), epoch }] });
    log.do({ kind: 'add-holders', items: [{ blob: blobId(1), ack: { ...before, epoch } }] });
    expect(manifestOf(log, 'a')?.holders).toEqual(['n2', 'n3']);
    log.do({ kind: 'add-holders', items: [{ blob: blobId(1), ack: { ...before, epoch: epoch + 1 } }] });
    expect(manifestOf(log, 'a')?.holders).toEqual(['n2', 'n3', 'n1']);
  });

  test('an incarnation that begins may bring what the one before was told to delete', () => {
    const log = new Log();
    const first = log.join(3).get('n1') as number;
    log.put('a', 1, ['n1', 'n2', 'n3']);
    log.do({ kind: 'drop-holder', blob: blobId(1), node: 'n1', incarnation: first, onlyExcess: false, asOf: 0 });
    const incarnation = log.meta.state.position + 1;
    log.do(joinOf('n1', 'n1-2'));
    log.do({ kind: 'add-holders', items: [{ blob: blobId(1), ack: { node: 'n1', incarnation, epoch: 3 } }] });
    expect(manifestOf(log, 'a')?.holders).toEqual(['n2', 'n3', 'n1']);
  });

  test('a copy is dropped as superfluous only while there are too many, and not because of an old report', () => {
    const log = new Log();
    const incarnations = log.join(3);
    log.put('a', 1, ['n1', 'n2', 'n3'], { replicas: 2 });
    const changedAt = log.meta.state.position;
    const drop = (node: string, onlyExcess: boolean, asOf: number): void => {
      const incarnation = incarnations.get(node) as number;
      log.do({ kind: 'drop-holder', blob: blobId(1), node, incarnation, onlyExcess, asOf });
    };
    drop('n1', false, changedAt - 1);
    expect(manifestOf(log, 'a')?.holders).toEqual(['n1', 'n2', 'n3']);
    drop('n1', true, changedAt);
    drop('n2', true, 0);
    expect(manifestOf(log, 'a')?.holders).toEqual(['n2', 'n3']);
  });

  test('a copy that was stored after its file was deleted is deleted, too', () => {
    const log = new Log();
    const incarnation = log.join(3).get('n3') as number;
    const epoch = log.meta.state.position;
    log.do({ kind: 'tombstone', blob: blobId(1), holders: [] });
    log.do({ kind: 'add-holders', items: [{ blob: blobId(1), ack: { node: 'n3', incarnation, epoch } }] });
    expect(log.meta.state.servers.get('n3')?.deletions.has(blobId(1))).toBe(true);
  });

  test('the last holder is never dropped', () => {
    const log = new Log();
    const incarnations = log.join(2);
    log.put('a', 1, ['n1', 'n2']);
    for (const [node, incarnation] of incarnations) {
      log.do({ kind: 'drop-holder', blob: blobId(1), node, incarnation, onlyExcess: false, asOf: 0 });
    }
    expect(manifestOf(log, 'a')?.holders).toEqual(['n2']);
  });
});

describe('a snapshot', () => {
  function busyLog(): Log {
    const log = new Log({ requestsMax: 16 });
    log.join(4);
    for (let blob = 1; blob <= 40; blob++) {
      log.put(`f${blob % 6}`, blob, ['n1', 'n2', 'n3'].slice(blob % 2), { author: 'Ann' });
    }
    log.do(
      { kind: 'remove', name: 'f1', requestId: 'x', at: 5 },
      { kind: 'remove', name: 'f1', requestId: 'z', at: 5 },
    );
    log.do({ kind: 'down', node: 'n2', incarnation: 2 });
    return log;
  }

  test('makes an equal copy, which continues in the same way', () => {
    const log = busyLog();
    const copy = new Log({ requestsMax: 16 });
    copy.meta.restore(log.meta.snapshot());
    copy.index = log.index;
    expect(copy.meta.snapshot()).toEqual(log.meta.snapshot());
    expect(manifestOf(copy, 'f3')?.author).toBe('Ann');
    expect(copy.meta.state.deficient).toEqual(new Set(log.meta.state.deficient));
    expect(copy.put('f3', 99, ['n1', 'n3'])).toEqual(log.put('f3', 99, ['n1', 'n3']));
    expect(copy.meta.snapshot()).toEqual(log.meta.snapshot());
  });

  test('holds the state at its start, while later commands are applied between its pieces', () => {
    const log = new Log();
    const incarnations = log.join(4);
    for (let blob = 1; blob <= 2_000; blob++) log.put(`f${blob % 900}`, blob, ['n1', 'n2']);
    const before = log.meta.snapshot();
    const pieces: Uint8Array[] = [];
    for (const piece of log.meta.snapshotPieces()) {
      pieces.push(piece);
      const blob = blobId(2_000 - pieces.length);
      const ack = { node: 'n3', incarnation: incarnations.get('n3') ?? 0, epoch: log.index };
      log.do({ kind: 'add-holders', items: [{ blob, ack }] }, { kind: 'down', node: 'n1', incarnation: 1 });
      log.put(`f${pieces.length}`, 9_000 + pieces.length, ['n2', 'n3'], { keep: 2 });
      log.do({ kind: 'remove', name: `f${100 + pieces.length}`, requestId: `r${pieces.length}`, at: 5 });
    }
    expect(pieces.length).toBeGreaterThan(8);
    expect(Math.max(...pieces.map(({ length }) => length))).toBeLessThan(100_000);
    expect(Buffer.concat(pieces).equals(before)).toBe(true);
    expect(Buffer.from(log.meta.snapshot()).equals(before)).toBe(false);
  });

  test.each([1, 100, 65_536])('is restored from pieces of %i bytes', (size) => {
    const snapshot = busyLog().meta.snapshot();
    const copy = new Log({ requestsMax: 16 });
    const empty = copy.meta.snapshot();
    for (let at = 0; at < snapshot.length; at += size) {
      expect(copy.meta.snapshot()).toEqual(empty);
      const place = { isFirst: at === 0, isLast: at + size >= snapshot.length };
      copy.meta.restorePiece(snapshot.subarray(at, at + size), place);
    }
    expect(copy.meta.snapshot()).toEqual(snapshot);
  });

  test.runIf(isLong)('of many files of all kinds gives the same lists, records and sums', () => {
    const log = new Log();
    log.join(3);
    const kinds = [
      {},
      { keep: 1, attributes: '{"t":"größe 🔑"}' },
      { attributes: '' },
      { author: 'Ann' },
      { bytes: 0 },
    ];
    for (let blob = 1; blob <= 6_000; blob++) {
      const name = `${['a', 'ä', '🔑', '\uffee'][blob % 4]}/${(blob * 7_919) % 5_500}`;
      log.put(name, blob, ['n1', 'n2', 'n3'].slice(blob % 2), kinds[blob % kinds.length]);
    }
    // The last record of this file has one version.
    for (let blob = 1; blob <= 1_001; blob++) log.put('long', 10_000 + blob, ['n1', 'n2'], { keep: 2_000 });
    const copy = new Log();
    for (const [index, piece] of [...log.meta.snapshotPieces(), new Uint8Array(0)].entries()) {
      copy.meta.restorePiece(piece, { isFirst: index === 0, isLast: piece.length === 0 });
    }
    copy.index = log.index;
    const seen = ({ meta: { state } }: Log) => ({
      names: [...state.namesWith('', '')],
      files: [...state.files.values()],
      found: [...log.meta.state.blobs.keys()].map((blob) => state.blobs.get(blob)),
      sums: [state.bytes, state.versionCount, state.bytesIn('ä/'), state.blobs.deficientCount],
      held: Array.from(state.servers.values(), ({ heldBytes }) => heldBytes),
    });
    for (const one of [log, copy]) one.put('a/new', 20_000, ['n1', 'n2']);
    expect(seen(copy)).toEqual(seen(log));
    expect(copy.meta.state.files.countOf('long')).toBe(1_001);
  });

  test('that is corrupt is refused, and the state stays', () => {
    const log = busyLog();
    const before = log.meta.snapshot();
    expect(() => log.meta.restore(before.subarray(0, before.length - 3))).toThrow(
      expect.objectContaining({ code: 'DFS_SNAPSHOT_INVALID' }),
    );
    expect(log.meta.snapshot()).toEqual(before);
  });

  test('is the same after an entry that is none', () => {
    const log = busyLog();
    const before = log.meta.snapshot();
    expect(log.meta.apply(new Uint8Array([255, 255, 255]), 1_000)).toEqual(new Uint8Array(0));
    expect(log.meta.snapshot()).toEqual(before);
  });
});

test('names are listed by their bytes, from one page to the next', () => {
  const log = new Log();
  log.join(2);
  const names = [
    'a',
    'a/b',
    'a/c',
    'b',
    '\u{FFFD}',
    '\u{1F600}',
    ...Array.from({ length: 1_200 }, (_, at) => `x/${at}`),
  ];
  for (const [blob, name] of names.entries()) log.put(name, blob, ['n1', 'n2']);
  expect(namesOf(log, '', undefined, 4)).toEqual(['a', 'a/b', 'a/c', 'b']);
  expect(namesOf(log, 'a/')).toEqual(['a/b', 'a/c']);
  expect(namesOf(log, '\u{FFFD}', undefined, 4)).toEqual(['\u{FFFD}']);
  const all: string[] = [];
  for (let page = namesOf(log, ''); page.length > 0; page = namesOf(log, '', all.at(-1))) all.push(...page);
  expect(all).toHaveLength(names.length);
  expect(all.slice(-2)).toEqual(['\u{FFFD}', '\u{1F600}']);
});

test('names are listed completely after many others between them were purged', () => {
  const log = new Log();
  log.join(2);
  const names = Array.from({ length: 1_800 }, (_, at) => `${1_000 + at}`);
  for (const [blob, name] of names.entries()) log.put(name, blob, ['n1', 'n2']);
  for (const name of names.splice(200, 1_000)) {
    log.do({ kind: 'remove', name, requestId: `remove ${name}`, at: 0 });
    log.do({ kind: 'purge', name, version: log.meta.state.position });
  }
  for (const from of [99, 250, 600]) expect(namesOf(log, '', names[from], 800)).toEqual(names.slice(from + 1));
});

/** Applies entries that report this many replicas. */
function report(log: Log, count: number): void {
  const items = Array.from({ length: 25_000 }, () => ({ blob: '', ack: { node: 'n1', incarnation: 1, epoch: 1 } }));
  for (let done = 0; done < count; done += items.length) log.one({ kind: 'add-holders', items });
}

test('a snapshot is due after reports of many copies, although these are few entries', () => {
  const log = new Log();
  report(log, 225_000);
  expect(log.meta.isSnapshotDue).toBe(false);
  report(log, 25_000);
  expect(log.meta.isSnapshotDue).toBe(true);
  log.meta.snapshot();
  expect(log.meta.isSnapshotDue).toBe(false);
});

test('a large store takes a snapshot in the middle of a report, and another at its end', () => {
  const log = new Log();
  // Real blobs would make this test slow.
  const { state } = log.meta;
  Object.defineProperty(state.blobs, 'size', { value: 600_000 });
  state.versionCount = state.blobs.deficientCount = 600_000;
  report(log, 300_000);
  expect(log.meta.isSnapshotDue).toBe(true);

  log.meta.snapshot();
  report(log, 275_000);
  expect(log.meta.isSnapshotDue).toBe(false);
  state.blobs.deficientCount = 0;
  expect(log.meta.isSnapshotDue).toBe(true);

  log.meta.snapshot();
  report(log, 275_000);
  expect(log.meta.isSnapshotDue).toBe(false);
});

test('a snapshot lists the files in the order of their names, as they were when it began', () => {
  const log = new Log();
  log.join(2);
  const names = Array.from({ length: 1_500 }, (_, at) => `${1_000 + ((at * 7) % 1_500)}`);
  for (const [blob, name] of names.entries()) log.put(name, blob, ['n1', 'n2']);
  const [files, pieces] = [log.meta.state.files.capture(), log.meta.snapshotPieces()];
  log.meta.state.forgetFile('1700');
  log.put('1700 new', 2_000, ['n1', 'n2']);
  expect(Array.from(files, ({ name }) => name)).toEqual(names.toSorted());

  log.meta.restore(Buffer.concat([...pieces]));
  expect(namesOf(log, '', '2000', 1_000)).toEqual(names.toSorted().slice(1_001));
});
