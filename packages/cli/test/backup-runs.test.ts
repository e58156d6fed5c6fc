import { mkdirSync, readdirSync, utimesSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { describe, expect, test } from 'vitest';
import { beginRun, fileOfGroup, findBackup, prune } from '../src/commands/backup/directory.ts';
import { markRestoring, whileRestoring } from '../src/commands/backup/restore-mark.ts';
import { coverageOf, type Census, type SilentNode } from '../src/commands/backup/survey.ts';

const dayMs = 86_400_000;

async function directory() {
  const dir = await temporaryFolder();
  const deleted: string[] = [];
  const onDeleted = (path: string): void => void deleted.push(path);
  let today = 20_000;
  /** Starts a run, and returns the function that finishes it. */
  const begin = async ({ day = today++, keep = 1, origin = 'x', bytes = 100, groups = ['kv'], lacks = '' } = {}) => {
    const draft = await beginRun(dir, day * dayMs, onDeleted);
    const parts = groups.map((group) => ({ group, file: fileOfGroup(group), bytes, origin }));
    for (const { file } of parts) writeFileSync(join(draft.path, file), Buffer.alloc(bytes));
    return async () => {
      const backup = await draft.finish({
        roles: [],
        parts,
        missing: lacks ? lacks.split('\n') : [],
        notes: [],
        nodes: [],
      });
      await draft.close();
      return { path: backup.path, kept: await prune(dir, backup, keep, onDeleted) };
    };
  };
  return { dir, deleted, begin, save: async (how?: Parameters<typeof begin>[0]) => (await begin(how))() };
}

describe('a run', () => {
  test.each([
    ['of another origin', { origin: 'y' }, 'other-origin'],
    ['with other groups', { groups: ['raft'] }, 'other-origin'],
    ['with fewer groups', { groups: ['kv'] }, 'more-data'],
    ['of less than half the size', { bytes: 49 }, 'more-data'],
    ['that is incomplete', { lacks: 'a file' }, 'more-data'],
  ])('%s never deletes the earlier one, and a restore names that', async (_, how, reason) => {
    const { dir, save } = await directory();
    const groups = ['chat', 'kv'];
    const { path } = await save({ groups });
    for (const keep of [2, 2, 2, 1]) expect((await save({ groups, keep, ...how })).kept[0]).toEqual({ path, reason });
    expect((await findBackup(dir)).others).toEqual([{ path, reason }]);
    expect((await findBackup(path)).others).toEqual([]);
  });

  test('keeps the last N complete runs of its origin', async () => {
    const { deleted, save } = await directory();
    const first = await save();
    const partly = await save({ keep: 2, lacks: 'a file' });
    await save({ origin: 'y' });
    await save({ keep: 2, bytes: 50 });
    expect(deleted).toEqual([]);
    await save({ keep: 2, groups: ['chat', 'kv'] });
    expect(deleted).toEqual([first.path, partly.path]);
  });

  test('deletes an incomplete run only if it lacks nothing else, whatever the reasons are', async () => {
    const { deleted, save } = await directory();
    const first = await save({ lacks: 'a node: refused' });
    const { path } = await save({ lacks: 'a node: timed out' });
    const { kept } = await save({ lacks: 'a node: refused\nversion 7 of the file a: corrupt' });
    expect([deleted, kept]).toEqual([[first.path], [{ path, reason: 'more-data' }]]);
  });

  test('is the newest one, whether the clock runs ahead, goes back or stands still', async () => {
    const { dir, deleted, save } = await directory();
    const paths: string[] = [];
    for (const day of [20_400, 20_001, 0, 0, 0, 0, 20_002]) {
      paths.push((await save({ day, keep: 2 })).path);
      expect((await findBackup(dir)).path).toBe(paths.at(-1));
    }
    expect(deleted).toEqual(paths.slice(0, -2));
  });

  test('keeps a backup of release 0.3.0, which can still be restored', async () => {
    const { dir, save } = await directory();
    const path = join(dir, '2030-01-01T000000.000Z');
    const parts = [{ group: 'kv', file: 'raft-kv.backup', bytes: 0 }];
    const manifest = {
      schema: 'grp.backup.manifest/1',
      at: '2030-01-01T00:00:00.000Z',
      roles: ['kv'],
      parts,
      missing: [],
    };
    mkdirSync(path);
    writeFileSync(join(path, 'raft-kv.backup'), '');
    writeFileSync(join(path, 'backup.json'), JSON.stringify(manifest));
    expect(await findBackup(dir)).toMatchObject({ path, parts });

    const next = await save();
    expect(next.kept).toEqual([{ path, reason: 'unknown-origin' }]);
    expect((await findBackup(dir)).path).toBe(next.path);
  });

  test('that is overtaken by a later one finishes, and does not become the newest', async () => {
    const { dir, deleted, begin, save } = await directory();
    const finish = await begin({ day: 20_400 });
    const fast = await save();
    const slow = await finish();
    expect([fast.kept, deleted]).toEqual([[{ path: `${slow.path}.partial`, reason: 'unfinished' }], []]);
    expect((await findBackup(dir)).path).toBe(fast.path);
  });

  test('deletes the remains of killed runs before it writes, and no other files', async () => {
    const { dir, deleted, begin } = await directory();
    const [killed, own] = ['2030-01-01T000000.000Z', '2030-01-01T000000.000Z.tar'];
    for (const name of [`${killed}.partial`, '2030-01-02T000000.000Z.deleting']) mkdirSync(join(dir, name));
    for (const name of [`${killed}.lock.kernel`, own]) writeFileSync(join(dir, name), '');
    const finish = await begin();
    expect(deleted).toEqual([join(dir, `${killed}.partial`)]);
    const { path } = await finish();
    expect(readdirSync(dir).toSorted()).toEqual([basename(path), own]);
  });

  test('keeps a backup until the last step of its restore has succeeded, or for a week', async () => {
    const { save } = await directory();
    const { path } = await save();
    await expect(
      whileRestoring(
        path,
        () => Promise.reject(new Error('cut')),
        () => 'done',
      ),
    ).rejects.toThrow('cut');
    const succeed = async (): Promise<void> => {};
    for (const state of ['unrelated', 'unfinished'] as const) await whileRestoring(path, succeed, () => state);
    expect((await whileRestoring(path, save, () => 'done')).kept).toEqual([{ path, reason: 'restoring' }]);
    const next = await save();
    expect(next.kept).toEqual([]);

    await markRestoring(next.path);
    utimesSync(join(next.path, 'restoring'), 0, new Date(Date.now() - 8 * dayMs));
    expect((await save()).kept).toEqual([]);
  });

  test('keeps a backup beyond that week while a restored store lacks its content', async () => {
    const { save } = await directory();
    const { path } = await save();
    const succeed = async (): Promise<void> => {};
    for (const state of ['lacks-content', 'unrelated'] as const) await whileRestoring(path, succeed, () => state);
    utimesSync(join(path, 'restoring'), 0, new Date(Date.now() - 8 * dayMs));
    expect((await save()).kept).toEqual([{ path, reason: 'restoring' }]);
    await whileRestoring(path, succeed, () => 'done');
    expect((await save()).kept).toEqual([]);
  });
});

describe('a backup of kv', () => {
  const none: Census = { known: [{ name: 'a', groups: ['kv'] }], silent: [], unreached: [] };
  const silent = (facts: Partial<SilentNode>): Census => ({
    ...none,
    silent: [{ name: 'b', ports: undefined, serverOf: [], hasLeft: false, ...facts }],
  });
  const unreached: Census = { ...none, unreached: [{ url: 'http://b', problem: 'refused' }] };
  const earlier = (...groups: string[]) => [{ name: 'b', url: 'http://b', groups }];

  test.each([
    ['has no Raft port', silent({ ports: ['gms'] }), []],
    ['announces only kv', silent({ ports: ['raft', 'kv'] }), []],
    ['is a server of kv, in a cluster without swim', silent({ serverOf: ['kv'] }), []],
    ['is in --node, and had only kv in the last run', unreached, earlier('kv')],
  ])('is complete without a node that %s', (_, census, before) => {
    const { missing, nodes } = coverageOf(census, ['kv'], before);
    expect([missing, coverageOf(census, ['kv'], nodes).missing]).toEqual([[], []]);
  });

  test.each([
    ['also announces dfs', silent({ ports: ['raft', 'kv', 'dfs'], serverOf: ['kv'] }), [], 'the files'],
    ['announces some other group', silent({ ports: ['raft'] }), [], 'any group'],
    ['had one more group in the last run', silent({ serverOf: ['kv'] }), earlier('kv', 'counter'), 'group counter'],
    ['is in --node, and that nobody knows', unreached, [], 'http://b'],
  ])('is incomplete without a node that %s', (_, census, before, what) => {
    expect(coverageOf(census, ['kv'], before).missing).toEqual([expect.stringContaining(what)]);
  });
});
