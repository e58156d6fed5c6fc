// What an operator does with servers of `openRaft`. The accidents in their directories are in the tests of the host.
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { LogFields } from '@grp/core';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, expectTypeOf, onTestFinished, test } from 'vitest';
import { connectRaft } from '../src/nodejs/connect-raft.ts';
import { openRaft } from '../src/nodejs/open-raft.ts';
import { recoverRaft, restoreRaft } from '../src/nodejs/program-recovery.ts';

const longWait = { timeout: 30_000, interval: 10 };
const wait = { timeoutMs: longWait.timeout };

/** A list of names. Each server signs the result of its query. */
async function group(ids: readonly string[]) {
  const [root, ports] = await Promise.all([temporaryFolder(), freePorts(ids.length)]);
  const addresses = Object.fromEntries(ids.map((id, at) => [id, `127.0.0.1:${ports[at]}`]));
  const lines: (readonly [string, LogFields | undefined])[] = [];
  const logger = { log: (_level: string, event: string, fields?: LogFields) => void lines.push([event, fields]) };
  const optionsOf = (id: string, listed = ids) => {
    let names: string[] = [];
    const stateMachine = {
      apply: (name: string) => names.push(name),
      query: (_query: null) => ({ by: id, names }),
      snapshot: () => names,
      restore: (saved: string[]) => void (names = saved),
    };
    const servers = Object.fromEntries(listed.map((one) => [one, addresses[one] as string]));
    return { id, servers, dataDir: join(root, id), stateMachine, logger, ...wait };
  };
  const open = async (id: string, more: { listed?: readonly string[]; autopilot?: boolean } = {}) => {
    const server = await openRaft({ ...optionsOf(id, more.listed), autopilot: more.autopilot });
    onTestFinished(() => server.close());
    return server;
  };
  const isFinal = (id: string): boolean => readFileSync(join(root, id, 'group.json'), 'utf8').includes('final');
  return { root, addresses, lines, optionsOf, open, isFinal };
}

test('a server says when it is ready, reads with its own code, and is added from any server', async () => {
  const { addresses, lines, open, isFinal } = await group(['a', 'b', 'c']);
  const listed = ['a', 'b'];
  const a = await open('a', { listed });
  expect(a.notReady()).toMatchObject({ code: 'unfounded', reason: expect.stringContaining('waits for b;') });
  await expect(a.ready({ timeoutMs: 30 })).rejects.toMatchObject({ code: 'RAFT_STARTING' });
  const b = await open('b', { listed });
  await Promise.all([a.ready(wait), b.ready(wait)]);
  expectTypeOf(await a.propose('ann')).toBeNumber();
  expect([(await a.read(null)).by, (await b.read(null)).by]).toEqual(['a', 'b']);
  expect(await a.metrics()).toContain('grp_raft_ready{group="raft"} 1');
  await expect.poll(() => listed.every(isFinal), longWait).toBe(true);

  const c = await open('c');
  expect(c.notReady()).toMatchObject({ code: 'not-added', reason: expect.stringContaining("id: 'c'") });
  expect([await c.read(null), await c.read(null, { isStale: true })]).toMatchObject([{ names: ['ann'] }, {}]);
  const client = connectRaft<string, number, null, { by: string }>({ servers: Object.values(addresses), ...wait });
  onTestFinished(() => client.close());
  for (let count = 0; count < 3; count++) expect((await client.read(null, { isStale: true })).by).not.toBe('c');
  await c.change([{ type: 'add-learner', id: 'c', address: addresses['c'] as string }]);
  await a.change([{ type: 'promote', id: 'c' }]);
  await c.ready(wait);
  expect(await c.read(null)).toEqual({ by: 'c', names: ['ann'] });
  await expect(b.change([{ type: 'remove', id: 'd' }])).rejects.toMatchObject({ code: 'RAFT_SERVER_UNKNOWN' });
  expect(lines).toContainEqual(['raft.configuration', expect.objectContaining({ voters: 'a b c' })]);
  expect(lines).toContainEqual(['raft.role', expect.objectContaining({ role: 'leader' })]);
  await c.close();
  expect(c.notReady()?.code).toBe('stopping');
});

test('a backup becomes a new group, which grows by itself and serves the clients of the old one', async () => {
  const { root, addresses, optionsOf, open } = await group(['a', 'b', 'c']);
  const old = await open('a', { listed: ['a'] });
  const client = connectRaft<string, number>({ servers: [addresses['a'] as string], ...wait });
  onTestFinished(() => client.close());
  await client.propose('ann');
  const file = join(root, 'backup');
  const backup = await old.backup(file);
  await client.propose('lost');
  await expect(old.backup(join(root, 'missing', 'backup'))).rejects.toMatchObject({ code: 'RAFT_FILE_FAILED' });
  const locked = { code: 'DISK_LOCKED', hint: expect.stringContaining('Stop the server') };
  await expect(restoreRaft(optionsOf('a'), { file })).rejects.toMatchObject(locked);
  await old.close();

  await expect(restoreRaft(optionsOf('a'), { file })).rejects.toMatchObject({ code: 'RAFT_LOG_TAKEN' });
  rmSync(join(root, 'a'), { recursive: true });
  const otherGroup = restoreRaft({ ...optionsOf('a'), group: 'other' }, { file });
  await expect(otherGroup).rejects.toMatchObject({ code: 'RAFT_BACKUP_UNFIT' });
  expect(await restoreRaft(optionsOf('a'), { file })).toEqual(backup);
  const a = await open('a', { autopilot: true });
  const [b] = await Promise.all([open('b', { autopilot: true }), open('c', { autopilot: true })]);
  const { raft } = b; // it stays the same while the server takes the lineage
  await expect.poll(() => raft.status().configuration.voters.length, longWait).toBe(3);
  expect(await client.propose('bob')).toBe(2);
  await a.close();
  expect(await b.read(null)).toEqual({ by: 'b', names: ['ann', 'bob'] });
});

test('a recovery refuses beside a leader, continues from one server, and fences the old ones', async () => {
  const { root, addresses, optionsOf, open, isFinal } = await group(['a', 'b', 'c']);
  const [a, b, c] = await Promise.all([open('a'), open('b'), open('c')]);
  await a.propose('ann');
  await a.read(null);
  await expect.poll(() => ['a', 'b', 'c'].every(isFinal), longWait).toBe(true);
  await a.close();
  await b.propose('lost');
  await expect(recoverRaft(optionsOf('a'), { acceptDataLoss: true })).rejects.toMatchObject({
    code: 'RAFT_GROUP_RUNS',
  });
  await Promise.all([b.close(), c.close()]);

  const dataDir = join(root, 'mistyped');
  await expect(recoverRaft({ ...optionsOf('a'), dataDir }, { acceptDataLoss: true })).rejects.toThrow(dataDir);
  expect(existsSync(dataDir)).toBe(false);
  const before = readFileSync(join(root, 'a', 'server.json'), 'utf8');
  expect(await recoverRaft(optionsOf('a'), { acceptDataLoss: false })).toMatchObject({ voters: ['a', 'b', 'c'] });
  expect(readFileSync(join(root, 'a', 'server.json'), 'utf8')).toBe(before);
  const options = optionsOf('a');
  await recoverRaft(options, { acceptDataLoss: true });
  await using survivor = await openRaft(options);
  expect(await survivor.propose('bob')).toBe(2);

  const returned = await open('b');
  await expect.poll(() => returned.notReady()?.code, longWait).toBe('superseded');
  await expect(returned.propose('cy')).rejects.toMatchObject({ code: 'RAFT_OTHER_GROUP' });
  await returned.close();
  rmSync(join(root, 'b'), { recursive: true });
  const fresh = await open('b');
  await fresh.change([{ type: 'add-learner', id: 'b', address: addresses['b'] as string }]);
  await fresh.ready(wait);
  expect(await fresh.read(null)).toEqual({ by: 'b', names: ['ann', 'bob'] });
});
