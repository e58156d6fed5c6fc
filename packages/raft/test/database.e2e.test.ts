// Backup, restore and recovery with the SQLite of examples/sqlite. Its accidents are in the tests of the host.
import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { silentLogger, type GrpError } from '@grp/core';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, expectTypeOf, onTestFinished, test } from 'vitest';
import type { DatabaseStateMachine } from '../src/index.ts';
import { openRaft } from '../src/nodejs/open-raft.ts';
import { recoverRaft, restoreRaft } from '../src/nodejs/program-recovery.ts';

type Notes = DatabaseStateMachine<unknown[], { readonly text: string }[]> & Disposable;
const example = new URL('../../../examples/sqlite/database.js', import.meta.url);
const { openDatabase } = (await import(example.href)) as { openDatabase: (directory: string) => Notes };
const wait = { timeoutMs: 30_000 };

/** Each database lies beside the directory of its server. */
async function group(ids: readonly string[]) {
  const [root, ports] = await Promise.all([temporaryFolder(), freePorts(ids.length)]);
  const servers = Object.fromEntries(ids.map((id, at) => [id, `127.0.0.1:${ports[at]}`]));
  const errors: GrpError[] = [];
  const counts = { applies: 0, restores: 0 };

  function optionsOf(id: string, changes: Partial<Notes> = {}) {
    const database = openDatabase(join(root, `${id}-database`));
    const stateMachine: Notes = {
      ...database,
      apply: (...args) => (counts.applies++, database.apply(...args)),
      restore: async (...args) => (counts.restores++, database.restore(...args)),
      ...changes,
    };
    const onError = (error: GrpError): void => void errors.push(error);
    return {
      id,
      servers,
      dataDir: join(root, id),
      stateMachine,
      autopilot: true,
      logger: silentLogger,
      onError,
      onFault: onError,
      ...wait,
    };
  }

  /** Runs a function of a stopped server, as a process of its own would. */
  async function offline<Result>(
    use: (options: ReturnType<typeof optionsOf>) => Promise<Result>,
    changes?: Partial<Notes>,
  ) {
    const options = optionsOf('a', changes);
    using _ = options.stateMachine;
    return await use(options);
  }

  async function open(id: string, changes?: Partial<Notes>) {
    const options = optionsOf(id, changes);
    const server = await openRaft(options).catch((cause: unknown) => {
      options.stateMachine[Symbol.dispose]();
      throw cause;
    });
    let closing: Promise<void> | undefined;
    const close = () => (closing ??= server.close().then(() => options.stateMachine[Symbol.dispose]()));
    onTestFinished(close);
    const add = (text: string) => server.propose(['add', text, 0]);
    const texts = async () => (await server.read(['newest', 100])).map(({ text }) => text).toReversed();
    return { ...server, close, add, texts };
  }
  return { root, errors, counts, offline, open };
}

test('a backup replaces the database that lies beside it, also a newer one, and only at the first start', async () => {
  const { root, counts, offline, open } = await group(['a']);
  const file = join(root, 'backup');
  let server = await open('a');
  await server.add('tea');
  await server.backup(file, wait);

  for (const later of ['milk', 'bread']) {
    await server.add(later);
    await server.close();
    rmSync(join(root, 'a'), { recursive: true });
    await expect(open('a')).rejects.toMatchObject({ code: 'RAFT_STATE_UNFIT' });
    await offline((options) => restoreRaft(options, { file }));
    server = await open('a');
    expect(await server.texts()).toEqual(['tea']);
  }

  await server.close();
  server = await open('a');
  expect(await server.texts()).toEqual(['tea']);
  expect(counts).toEqual({ applies: 3, restores: 2 });
});

test('a recovery keeps the database, and a new server gets it', async () => {
  const { root, errors, counts, offline, open } = await group(['a', 'b']);
  const old = await Promise.all([open('a'), open('b')]);
  for (const text of ['tea', 'milk']) await old[0].add(text);
  for (const server of old) await server.texts();
  await Promise.all(old.map((server) => server.close()));

  await offline((options) => recoverRaft(options, { acceptDataLoss: true }));
  const a = await open('a');
  expect(await a.texts()).toEqual(['tea', 'milk']);
  expect(counts).toEqual({ applies: 4, restores: 0 });

  for (const name of ['b', 'b-database']) rmSync(join(root, name), { recursive: true });
  const b = await open('b');
  await b.ready(wait);
  await b.add('bread');
  expect(await b.texts()).toEqual(['tea', 'milk', 'bread']);
  expect(await b.verify()).toMatchObject({ isEqual: true });
  expect(errors).toEqual([]);
});

test('after a recovery that has failed, the database is used unless it may have got uncommitted commands', async () => {
  const { root, offline, open } = await group(['a']);
  const snapshot = (): never => {
    throw new Error('the disk is full');
  };
  const recover = (changes = {}) => offline((options) => recoverRaft(options, { acceptDataLoss: true }), changes);
  const removeDatabase = (): void => rmSync(join(root, 'a-database'), { recursive: true });
  async function add(text: string): Promise<void> {
    const server = await open('a');
    await server.add(text);
    await server.close();
  }

  await add('tea');
  await expect(recover({ snapshot })).rejects.toThrow('full');
  await add('milk');

  removeDatabase(); // the log does not say that its last entry is committed
  await expect(recover({ snapshot })).rejects.toThrow('full');
  await expect(open('a')).rejects.toThrow('was interrupted');
  removeDatabase();
  await recover();
  expect(await (await open('a')).texts()).toEqual(['tea', 'milk']);
});

test('an existing database becomes a group through a backup, whose log then has its rows', async () => {
  const { root, offline, open } = await group(['a']);
  const file = join(root, 'backup');
  await offline(async ({ stateMachine }) => stateMachine.apply(['add', 'old', 0], 0, 1));
  const alone = await open('a');
  await alone.backup(file, wait);
  await alone.close();

  for (const name of ['a', 'a-database']) rmSync(join(root, name), { recursive: true });
  await offline((options) => restoreRaft(options, { file }));
  expect(await (await open('a')).texts()).toEqual(['old']);
});

test('a bad page replaces no backup, stops its server, and is gone after the next start', async () => {
  const { root, errors, open } = await group(['a']);
  const [file, database] = [join(root, 'backup'), join(root, 'a-database/notes.sqlite')];
  let server = await open('a');
  await Promise.all(Array.from({ length: 30 }, () => server.add('x'.repeat(1_000))));
  await server.backup(file, wait);
  await server.add('tea');
  await server.close();
  const backup = readFileSync(file);
  writeFileSync(database, readFileSync(database).fill(0, 5 * 4_096, 6 * 4_096));

  server = await open('a');
  await expect(server.backup(file, wait)).rejects.toThrow('is corrupt');
  expect(await server.closed).toMatchObject({ code: 'RAFT_STATE_CORRUPT' });
  expect(errors.map(({ code }) => code)).toContain('RAFT_STATE_CORRUPT');
  expect(readFileSync(file).equals(backup)).toBe(true);
  await server.close();

  expect(await (await open('a')).texts()).toHaveLength(31);
});

test('a backup fails with the error of its snapshot, also if that was reported before', async () => {
  const { root, open } = await group(['a']);
  const cause = new Error('the disk is full');
  const snapshot = (): never => {
    throw cause;
  };
  const server = await open('a', { snapshot });
  await server.add('tea');

  for (const how of [{ timeoutMs: 1_000 }, {}]) {
    await expect(server.backup(join(root, 'backup'), how)).rejects.toMatchObject({
      code: 'RAFT_SNAPSHOT_FAILED',
      cause,
    });
  }
  expect(await server.texts()).toEqual(['tea']);
});

test('the database of another group with the same index is found, and its server is quarantined', async () => {
  const { root, offline, open } = await group(['a', 'b', 'c']);
  const [a, b] = await Promise.all([open('a'), open('b'), open('c')]);
  await a.add('tea');
  await a.texts();
  await a.close();

  const index = await offline(async ({ stateMachine }) => stateMachine.appliedIndex?.() as number);
  {
    using foreign = openDatabase(join(root, 'foreign'));
    foreign.apply(['add', 'coffee', 0], index, 1);
  }
  cpSync(join(root, 'foreign'), join(root, 'a-database'), { recursive: true });
  const again = await open('a');
  await again.ready(wait);
  expect(await b.verify()).toMatchObject({ difference: { odd: ['a'] } });
  await expect.poll(() => again.notReady()?.code, { timeout: wait.timeoutMs }).toBe('differs');
  expect(await again.texts()).toEqual(['tea']);
});

test('a second start of a running server changes none of its files', async () => {
  const { root, open } = await group(['a']);
  await open('a');
  const draft = join(root, 'a-database/drafts/running');
  cpSync(example, draft);
  await expect(open('a')).rejects.toMatchObject({ code: 'DISK_LOCKED' });
  expect(existsSync(draft)).toBe(true);
});

test('the types allow the members for a database, and fields with their names', () => {
  class Counter {
    appliedIndex = 0;
    digest = '';
    apply = (add: number): number => add;
    snapshot = (): number => 0;
    restore(): void {}
  }
  const options = { id: 'a', servers: {}, dataDir: '' };
  const withFields = () => openRaft({ ...options, stateMachine: new Counter() });
  const withMembers = () =>
    openRaft({
      ...options,
      stateMachine: {
        isDatabase: true,
        appliedIndex: () => 0,
        isFatal: (error) => error.code === 'ENOSPC',
        digest: (version) => version + 1,
        apply: (text: string, index: number) => text.repeat(index),
        snapshot: () => 0,
        restore() {},
      },
    });
  expectTypeOf<Awaited<ReturnType<typeof withFields>>['propose']>().returns.resolves.toBeNumber();
  expectTypeOf<Awaited<ReturnType<typeof withMembers>>['propose']>().returns.resolves.toBeString();
});
