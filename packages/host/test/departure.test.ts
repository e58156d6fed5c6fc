// What a node without a raft group of its own says about disks and dead nodes.
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { sleep, type GroupReports, type ServerReport } from '@grp/core/internal';
import { ManualClock } from '@grp/testkit/manual-clock';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { setAsideFoldersMax, diskContents } from '../src/data/disk-contents.ts';
import { Departure } from '../src/raft/departure.ts';
import { groupFolder, logFolder } from '../src/raft/identity.ts';
import { forkGroups } from '../src/raft/fork.ts';
import type { RunningRole } from '../src/roles/running-role.ts';

const absent: ServerReport = { node: 'a', id: null, ageMs: 0, state: 'absent' };

function kv(voters: readonly string[], leader?: string): GroupReports {
  const servers = { voters, outgoing: [], learners: [] };
  return { name: 'kv', reports: [absent, { node: 'b', id: 'b', ageMs: 0, state: 'member', leader, servers }] };
}

/** The node a. The node d reports the same directory, and the others report nothing. */
function nodeWith(groups: readonly GroupReports[], dataDir?: string): Departure {
  const diskOf = async (name: string) => (name === 'd' ? diskContents(dataDir) : undefined);
  const role = { groupReports: async () => groups, diskOf } as unknown as RunningRole;
  const roles = new Map([['console', role]]);
  const departure = new Departure({ name: 'a', groups: () => [], roles, members: () => ['c', 'd'], dataDir });
  onTestFinished(() => departure.close());
  return departure;
}

async function store(dataDir: string, value: string, lineage?: string): Promise<void> {
  const folder = logFolder(dataDir, 'kv');
  await mkdir(folder, { recursive: true });
  const files = await groupFolder(dataDir, 'kv');
  await files.writeIdentity({ id: 'a', bootstrap: undefined, lineage });
  await files.saveMemory({ groupId: { value, state: 'final' } });
}

test('a disk is needed until the only copy that is set aside on it is gone', async () => {
  const dataDir = await temporaryFolder();
  const folder = join(dataDir, 'set-aside', 'then');
  await store(folder, 'old');
  const node = nodeWith([], dataDir);
  const obstacles = [{ reason: expect.stringContaining(folder), advice: [{ action: 'move-data' }] }];
  for (const name of ['a', 'd']) {
    expect(await node.check(name)).toMatchObject({ stop: 'yes', discardDisk: 'no', obstacles });
  }
  expect(await node.retire({})).toMatchObject({ state: 'retiring', waitsFor: [expect.stringContaining(folder)] });
  await rm(folder, { recursive: true });
  expect(await node.retire({})).toMatchObject({ state: 'retired' });
});

test('a node that responds only to the console is not declared dead, and a silent one is', async () => {
  const node = nodeWith([]);
  await expect(node.forget('d', { isDeclaredDead: true })).rejects.toMatchObject({ code: 'NODE_STILL_RUNS' });
  expect(await node.forget('c', { isDeclaredDead: true })).toMatchObject({ name: 'c', left: [] });
});

test('the steps of a retirement do not pile up while a role is slow', async () => {
  const clock = new ManualClock();
  const retire = () => sleep(clock, 10_000).then(() => ({ filesLeft: 1, bytesLeft: 0 }));
  const roles = new Map([['dfs', { retire } as unknown as RunningRole]]);
  const node = new Departure({ name: 'a', groups: () => [], roles, members: () => [], clock });
  onTestFinished(() => node.close());
  for (let count = 0; count < 5; count++) {
    const responses: unknown[] = [];
    void node.retire({}).then((response) => responses.push(response));
    for (let second = 0; second < 20 && responses.length === 0; second++) await clock.advance(1_000);
    expect(responses).toHaveLength(1);
    await clock.advance(2_000);
  }
});

test.each([
  ['an earlier log of the group that works', 'yes', {}],
  ['an earlier log of a group without a leader', 'no', { isLed: false }],
  ['another group', 'no', { id: 'other' }],
  ['the group before a recovery', 'no', { lineage: 'abc' }],
  ['stored files', 'no', { hasFiles: true }],
])('with %s set aside, the verdict on the disk names it and is %s', async (_, discardDisk, given) => {
  const usual = { id: 'own', lineage: undefined as string | undefined, isLed: true, hasFiles: false };
  const { id, lineage, isLed, hasFiles } = { ...usual, ...given };
  const dataDir = await temporaryFolder();
  const folder = join(dataDir, 'set-aside', 'then');
  await Promise.all([store(dataDir, 'own', lineage), store(folder, id)]);
  if (hasFiles) await mkdir(join(folder, 'dfs'));
  const node = nodeWith([kv(['b'], isLed ? 'b' : undefined)], dataDir);
  expect(await node.check()).toMatchObject({ discardDisk, setAside: [folder] });
});

test.each([
  ['is silent', 'c', 'start', /^c has not said .* "--ignore set-aside"$/],
  ['answers only on the port of raft', 'e', 'ask', /^e has not said .*; ask e$/],
])('a node that %s may stop, but the verdict on its disk is unknown', async (_, node, action, reason) => {
  const { name, reports } = kv(['b'], 'b');
  const response = await nodeWith([{ name, reports: [...reports, { ...absent, node: 'e' }] }]).check(node);
  expect(response).toMatchObject({ stop: 'yes', discardDisk: 'unknown', mayDiscardDisk: false });
  expect(response.obstacles).toMatchObject([
    { of: 'set-aside', reason: expect.stringMatching(reason), advice: [{ action, node }] },
  ]);
});

test('too many directories that are set aside count as one', async () => {
  const dataDir = await temporaryFolder();
  const folder = join(dataDir, 'set-aside');
  for (let index = 0; index <= setAsideFoldersMax; index++) await mkdir(join(folder, `${index}`), { recursive: true });
  expect((await diskContents(dataDir)).setAside).toEqual([{ folder, copyOf: [] }]);
});

test('a fork gives up the id of its group, but only once', async () => {
  const dataDir = await temporaryFolder();
  await store(dataDir, 'production');
  const forked = async () => {
    await forkGroups({ dataDir, label: 'staging' });
    return (await (await groupFolder(dataDir, 'kv')).readMemory()).groupId;
  };
  const first = await forked();
  expect(first).toEqual({ value: expect.stringMatching(/^f[\da-f]{19}$/), state: 'founded' });
  expect(await forked()).toEqual(first);
});

test('the last server of a group is not forgotten, but a node without its role is', async () => {
  const node = nodeWith([{ name: 'kv', reports: [absent], awayNodes: ['c'] }]);
  expect((await node.forget('c')).left).toEqual([{ group: 'kv', reason: expect.stringContaining('start a node') }]);
  expect((await node.forget('d')).left).toEqual([]);
});

test('without a majority, forget points to the recovery', async () => {
  const { left } = await nodeWith([kv(['b', 'c', 'd'])]).forget('c');
  expect(left).toEqual([{ group: 'kv', reason: expect.stringMatching(/no leader.*grp raft recover/) }]);
});
