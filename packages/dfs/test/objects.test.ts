import { isLong } from '@grp/testkit/long';
import { describe, expect, test, vi } from 'vitest';
import { browse, listFiles, lookup, versionsOf } from '../src/meta/reads.ts';
import { encodeCommands } from '../src/meta/commands.ts';
import { keepsAll } from '../src/meta/records.ts';
import { DfsMeta } from '../src/meta/meta.ts';
import type { RequestOf } from '../src/messages.ts';
import { Log } from './support.ts';

const nodes = ['n1', 'n2'];

function started(): Log {
  const log = new Log();
  log.join(3);
  return log;
}

/** What `browse` gives: names with versions, and common beginnings. */
function browsed(log: Log, request: Partial<RequestOf<'browse'>>) {
  const reply = browse(log.meta.state, { prefix: 'b/', limit: 100, ...request });
  if (reply.kind !== 'browsed') throw new Error(reply.kind);
  return { names: reply.versions.map(({ name }) => name), prefixes: reply.prefixes, more: reply.more, reply };
}

/** Reads all pages, of any length. */
function allPages(log: Log, limit: number, delimiter?: string): readonly string[] {
  const all: string[] = [];
  for (let after: string | undefined; ;) {
    const { names, prefixes, more } = browsed(log, { limit, after, delimiter });
    const page = [...names, ...prefixes].toSorted();
    all.push(...page);
    if (!more) return all;
    after = page.at(-1);
  }
}

describe('objects of a bucket', () => {
  test('are listed in pages of any length, each name and each common beginning once', () => {
    const log = started();
    const names = ['b/-', 'b/a', 'b/a/1', 'b/a/2', 'b/a0', 'b/c/', 'b/c/d/e', 'b/z', 'c/other'];
    for (const [index, name] of names.entries()) log.put(name, index + 1, nodes);
    log.put('b/gone/x', 50, nodes);
    log.do({ kind: 'remove', name: 'b/gone/x', requestId: 'x', at: 1 });
    for (const limit of [1, 2, 3, 100]) {
      expect(allPages(log, limit)).toEqual(names.slice(0, -1));
      expect(allPages(log, limit, '/')).toEqual(['b/-', 'b/a', 'b/a/', 'b/a0', 'b/c/', 'b/z']);
    }
    expect(browsed(log, { prefix: 'b/a/', delimiter: '/' }).names).toEqual(['b/a/1', 'b/a/2']);
  });

  test('are listed without a scan of removed ones, of which there may be a million', () => {
    const log = started();
    const removal = { kind: 'remove', at: 1, attributes: '', keep: keepsAll } as const;
    for (let index = 0; index < 2_000; index++) log.do({ ...removal, name: `b/${index}`, requestId: `${index}` });
    log.put('b/1', 1, nodes);
    const reads = vi.spyOn(log.meta.state.names, 'at');
    for (const delimiter of [undefined, '/']) expect(browsed(log, { delimiter }).names).toEqual(['b/1']);
    expect(listFiles(log.meta.state, { prefix: 'b/', limit: 9 })).toMatchObject({ files: [{ name: 'b/1' }] });
    expect(reads.mock.calls.length).toBeLessThan(50);
    expect(browsed(log, { history: true, after: 'b/0' }).names.slice(0, 3)).toEqual(['b/1', 'b/1', 'b/10']);
  });

  test('change and are read without a scan of all versions, of which there may be 100,000', () => {
    const log = started();
    for (let blob = 1; blob <= 2_000; blob++) log.put('b/a', blob, nodes, { keep: keepsAll });
    const reads = vi.spyOn(log.meta.state.blobs, 'at');
    log.put('b/a', 2_001, nodes);
    log.do({ kind: 'remove', name: 'b/a', requestId: 'x', at: 1, erase: 1_000 });
    expect(lookup(log.meta.state, { name: 'b/a', version: 1_000 })).toMatchObject({ kind: 'not-found' });
    expect(lookup(log.meta.state, { name: 'b/a', version: 1_001 })).toMatchObject({ manifest: { version: 1_001 } });
    const page = browsed(log, { history: true, after: 'b/a', afterVersion: 1_002, limit: 2 });
    expect(page.reply.versions.map(({ version }) => version)).toEqual([1_001, 999]);
    expect(versionsOf(log.meta.state, 'b/a', 2)).toMatchObject({ versions: [{ version: 2_004 }, { version: 2_003 }] });
    expect(reads.mock.calls.length).toBeLessThan(100);
  });

  test('with all versions are listed newest first, and continue in the middle of a name', () => {
    const log = started();
    for (let blob = 1; blob <= 4; blob++) log.put('b/a', blob, nodes, { keep: keepsAll });
    log.do({ kind: 'remove', name: 'b/a', requestId: 'x', at: 1 });
    log.put('b/b', 9, nodes);
    const { reply } = browsed(log, { history: true, limit: 3 });
    const versions = reply.versions.map(({ version }) => version);
    expect(versions).toEqual([8, 7, 6]);
    const rest = browsed(log, { history: true, after: 'b/a', afterVersion: 6 });
    expect(rest.reply.versions.map(({ version }) => version)).toEqual([5, 4, 9]);
  });

  test('that keep all versions are not purged, and keep their deletion markers', () => {
    const log = started();
    log.do({ kind: 'remove', name: 'b/a', requestId: '1', at: 1, attributes: '', keep: keepsAll });
    log.put('b/a', 1, nodes);
    log.do({ kind: 'remove', name: 'b/a', requestId: '2', at: 1 });
    expect(log.meta.state.removed.size).toBe(0);
    expect(versionsOf(log.meta.state, 'b/a', 9)).toMatchObject({ versions: [{ version: 6 }, { version: 5 }, {}] });
  });

  test('can be deleted at once, or one of their versions', () => {
    const log = started();
    for (let blob = 1; blob <= 3; blob++) log.put('b/a', blob, nodes);
    const erase = (requestId: string, version: number) =>
      log.one({ kind: 'remove', name: 'b/a', requestId, at: 1, erase: version });
    expect(erase('1', 5)).toMatchObject({ kind: 'committed' });
    expect(versionsOf(log.meta.state, 'b/a', 9)).toMatchObject({ versions: [{ version: 6 }, { version: 4 }] });
    expect(log.meta.state.blobs.size).toBe(2);
    erase('2', 0);
    expect([log.meta.state.files.size, log.meta.state.blobs.size, log.meta.state.bytes]).toEqual([0, 0, 0]);
    expect(erase('3', 0)).toMatchObject({ kind: 'conflict', version: 0 });
  });
});

/** What the master does. Returns the number of commands. */
function purgeAll(meta: DfsMeta): number {
  const { state } = meta;
  for (let count = 0; ; count++) {
    const [name] = state.removed;
    if (name === undefined) return count;
    const command = { kind: 'purge', name, version: state.newest(name)?.version ?? 0 } as const;
    meta.apply(encodeCommands([command]), state.position + 1);
  }
}

describe('a file with 100,000 versions', () => {
  function withVersions(): Log {
    const log = started();
    for (let version = 1; version <= 100_000; version++) {
      // As in production, the ids differ from their first digits on.
      const blob = version.toString(16).padStart(8, '0').padEnd(32, '0');
      log.put('b/a', version, nodes, { blob, keep: keepsAll });
    }
    return log;
  }

  /** For so long, a node does nothing else. */
  const stepMsMax = 50;

  function threadMs(): number {
    const { user, system } = process.threadCpuUsage();
    return (user + system) / 1_000;
  }

  /** Copies the file by a snapshot, and returns the longest step. */
  function longestStep(log: Log): number {
    const [pieces, copy]: [Uint8Array[], DfsMeta] = [[], new DfsMeta()];
    let [from, longest] = [threadMs(), 0];
    const step = (): void => {
      const now = threadMs();
      longest = Math.max(longest, now - from);
      from = now;
    };
    for (const piece of log.meta.snapshotPieces()) {
      pieces.push(piece);
      step();
    }
    for (const [index, piece] of pieces.entries()) {
      copy.restorePiece(piece, { isFirst: index === 0, isLast: index === pieces.length - 1 });
      step();
    }
    expect(pieces[0]?.slice(0, 2)).toEqual(new Uint8Array([8, 3]));
    expect(Math.max(...pieces.map(({ length }) => length))).toBeLessThan(200_000);
    expect(Buffer.from(copy.snapshot()).equals(Buffer.concat(pieces))).toBe(true);
    return longest;
  }

  test.runIf(isLong)('is written to a snapshot and restored in short steps', () => {
    const log = withVersions();
    // The first time, the code is compiled meanwhile.
    expect(Math.min(longestStep(log), longestStep(log))).toBeLessThan(stepMsMax);
  });

  test('is deleted in several commands, and is gone after the first one', () => {
    const log = withVersions();
    const { state } = log.meta;
    log.do({ kind: 'remove', name: 'b/a', requestId: 'x', at: 1, erase: 0 });
    expect([state.blobs.size, browsed(log, {}).names]).toEqual([99_000, []]);
    expect(purgeAll(log.meta)).toBeGreaterThan(90);
    expect([state.blobs.size, state.files.size, state.versionCount]).toEqual([0, 0, 0]);
  });
});

test('a file loses its versions in several commands when it is to keep fewer', () => {
  const log = started();
  for (let blob = 1; blob <= 3_000; blob++) log.put('b/b', blob, nodes, { keep: keepsAll });
  log.put('b/b', 3_001, nodes, { keep: 2 });
  expect(log.meta.state.versionCount).toBe(2_001);
  expect([purgeAll(log.meta), log.meta.state.versionCount]).toEqual([2, 2]);
});

test('a store with objects has a limit of its own', () => {
  const log = new Log({ filesMax: 1, objectsMax: 2 });
  log.join(3);
  log.put('b/a', 1, nodes, { attributes: '' });
  expect(log.put('b/b', 2, nodes)).toMatchObject({ kind: 'committed' });
  expect(log.put('b/c', 3, nodes)).toEqual({ kind: 'full', problem: 'it has 2 files' });
});

test('attributes of a version change without its content', () => {
  const log = started();
  log.put('b/a', 1, nodes, { attributes: 'old' });
  log.put('b/a', 2, nodes);
  expect(log.one({ kind: 'annotate', name: 'b/a', version: 4, attributes: 'new' })).toMatchObject({ version: 4 });
  expect(versionsOf(log.meta.state, 'b/a', 9)).toMatchObject({ versions: [{ version: 5 }, { attributes: 'new' }] });
  expect(log.one({ kind: 'annotate', name: 'b/a', version: 3, attributes: 'x' })).toMatchObject({ kind: 'conflict' });
});

describe('parts', () => {
  const parts = { prefix: '/s3/part/7/', bytes: 200 };
  const upload = '/s3/upload/b/k';

  function uploaded(): Log {
    const log = started();
    log.put(upload, 1, nodes, { parts: { ...parts, bytes: 0 }, bytes: 0 });
    log.put(`${parts.prefix}1`, 2, nodes, { partsOf: upload });
    log.put(`${parts.prefix}2`, 3, nodes, { partsOf: upload });
    log.put('/s3/part/70/1', 4, nodes);
    return log;
  }

  test('go from the upload to the object, and are deleted with it', () => {
    const log = uploaded();
    const put = { parts, partsOf: upload, bytes: 0, keep: 1 };
    expect(log.put('b/k', 5, nodes, put)).toMatchObject({ kind: 'committed' });
    expect(log.put('b/k2', 6, nodes, put)).toMatchObject({ kind: 'conflict' });
    expect([...log.meta.state.files.keys()]).toEqual(['/s3/part/7/1', '/s3/part/7/2', '/s3/part/70/1', 'b/k']);
    const found = lookup(log.meta.state, { name: 'b/k' });
    expect(found).toMatchObject({ manifest: { bytes: 200, parts } });
    log.put('b/k', 7, nodes);
    expect([...log.meta.state.files.keys()]).toEqual(['/s3/part/70/1', 'b/k']);
  });

  test('do not change after the client has seen them, or the object has them', () => {
    const log = uploaded();
    const partsAt = log.meta.state.position;
    log.put('/s3/part/7/1', 8, nodes, { partsOf: upload });
    expect(log.put('b/k', 5, nodes, { parts, partsOf: upload, partsAt })).toMatchObject({ kind: 'conflict' });
    const shorter = { prefix: parts.prefix, bytes: 100 };
    expect(log.put('b/k', 6, nodes, { parts: shorter, partsOf: upload })).toMatchObject({ kind: 'conflict' });
    expect(log.put('b/k', 7, nodes, { parts, partsOf: upload })).toMatchObject({ kind: 'committed' });
    expect(log.put('/s3/part/7/1', 9, nodes, { partsOf: upload })).toMatchObject({ kind: 'conflict' });
    expect(log.put('/s3/part/70/1', 10, nodes, { partsOf: 'b/k' })).toMatchObject({ kind: 'conflict' });
  });

  test('are deleted with an upload that is given up', () => {
    const log = uploaded();
    log.do({ kind: 'remove', name: upload, requestId: 'x', at: 1, erase: 0 });
    expect([...log.meta.state.files.keys()]).toEqual(['/s3/part/70/1']);
  });

  test('of which there are very many are deleted in several commands', () => {
    const log = started();
    log.put(upload, 1, nodes, { parts: { ...parts, bytes: 0 }, bytes: 0 });
    for (let part = 1; part <= 250; part++) log.put(parts.prefix + part, part + 1, nodes, { partsOf: upload });
    log.do({ kind: 'remove', name: upload, requestId: 'x', at: 1, erase: 0 });
    const copy = new Log();
    copy.meta.restore(log.meta.snapshot());
    for (const { meta } of [log, copy]) {
      expect(meta.state.blobs.size).toBe(150);
      expect(purgeAll(meta)).toBe(2);
      expect([meta.state.blobs.size, meta.state.files.size, meta.state.versionCount]).toEqual([0, 0, 0]);
    }
  });

  test('and other files of the store itself are in no list', () => {
    const log = uploaded();
    for (const [index, name] of ['-', 'a', '0'].entries()) log.put(name, 10 + index, nodes);
    const namesOf = (prefix: string, after?: string) => {
      const reply = listFiles(log.meta.state, { prefix, after, limit: 9 });
      return reply.kind === 'listed' ? reply.files.map(({ name }) => name) : [];
    };
    expect([namesOf(''), namesOf('', '-'), namesOf('/'), namesOf('/s3/part/')]).toEqual([
      ['-', '0', 'a'],
      ['0', 'a'],
      [],
      [],
    ]);
  });
});

test('a snapshot with attributes has format 2, and one without has format 3', () => {
  const log = started();
  log.put('a', 1, nodes);
  const before = log.meta.snapshot();
  expect([...before.subarray(0, 2)]).toEqual([8, 3]);
  log.put('b/k', 2, nodes, { attributes: 'text/plain', keep: 1 });
  const snapshot = log.meta.snapshot();
  expect([...snapshot.subarray(0, 2)]).toEqual([8, 2]);
  const copy = new DfsMeta();
  copy.restore(snapshot);
  expect(copy.snapshot()).toEqual(snapshot);
  expect(lookup(copy.state, { name: 'b/k' })).toMatchObject({ manifest: { attributes: 'text/plain' } });
  expect(copy.state.files.get('b/k')?.keep).toBe(1);
});
