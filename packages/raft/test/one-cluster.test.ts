// The rules that keep a cluster one cluster, each with its opposite.
import { sleep, judgeGroup } from '@grp/core/internal';
import { describe, expect, test } from 'vitest';
import { absenceLimits } from '../src/managed/group/votes.ts';
import { Platform } from './support/group-hosts.ts';
import { foundSite, playDeployments, restartQuarantined, Site } from './support/two-deployments.ts';

const production = (): Promise<Site> => foundSite(new Platform(1), 'production');
const serversOf = (site: Site): readonly string[] => site.leaders[0]?.keeper.servers() ?? [];

describe('new nodes', () => {
  test.each(['with', 'without'])('found no group beside servers that load their logs %s a final id', async (how) => {
    const site = await production();
    for (const node of site.nodes) site.app(node).raft?.snapshot();
    await site.platform.world.run(300);
    if (how === 'without') for (const node of site.nodes) void site.app(node).disk.remove('group.json');
    await site.stop(...site.nodes);
    for (const node of site.nodes) site.start(node, {}, { loadMs: 13_000 });

    const added = [site.add(), site.add(), site.add()];
    await site.platform.world.run(12_000);
    expect(added.map((node) => site.app(node).server.isEmpty)).toEqual([true, true, true]);
    await site.settle();
    await site.checkWrites();
  });

  test('with empty disks found a group within two seconds', async () => {
    const site = new Site(new Platform(1), 'production');
    const nodes = [site.add(), site.add(), site.add()];
    await site.platform.world.run(2_000);
    expect(nodes.map((node) => site.app(node).isReady())).toEqual([true, true, true]);
  });
});

describe('a server that stops', () => {
  test('keeps its quarantine through the restart, until it is emptied', async () => {
    const site = await production();
    await site.resize(4);
    await restartQuarantined(site, 'b');
    await site.settle();
    await site.platform.world.run(3_000);
    expect(site.nodes.filter((node) => site.app(node).server.consistency.check.difference)).toEqual([]);
  });

  test('keeps its hold through the restart', async () => {
    expect((await playDeployments(1, ['hold'])).violations).toEqual([]);
  });

  test.each([
    ['is dropped at once without a hold', 'b', false],
    ['is dropped at once if it has retired, also with a hold', 'a', true],
  ])('%s', async (_, node, isRetired) => {
    const site = await production();
    await site.resize(4);
    if (isRetired) void site.app(node).keeper.retire();
    await site.stop(node);
    await site.platform.world.run(2_000);
    expect([serversOf(site).length, serversOf(site).includes(node)]).toEqual([3, false]);
  });

  test('with a hold is dropped after forgetMs', async ({ onTestFinished }) => {
    const { forgetMs } = absenceLimits;
    Object.assign(absenceLimits, { forgetMs: 10_000 });
    onTestFinished(() => void Object.assign(absenceLimits, { forgetMs }));
    const site = await production();
    await site.resize(4);
    await site.stop('a');
    await site.platform.world.run(8_000);
    expect(serversOf(site)).toContain('a');
    await site.platform.world.run(5_000);
    expect([serversOf(site).length, serversOf(site).includes('a')]).toEqual([3, false]);
  });
});

test.each(['host', 'process'] as const)(
  'just after a %s has crashed, the leader removes its voter, but no running one',
  async (what) => {
    const site = await production();
    const leader = site.leaders[0]?.status()?.id;
    const [dead, running] = site.nodes.filter((node) => node !== leader) as [string, string];
    site.platform.world.crash(site.hostOf(dead), what);
    expect(await site.change({ type: 'remove', id: running })).toBe('no-majority');
    expect(await site.change({ type: 'demote', id: running })).toBe('no-majority');
    expect(site.leaders[0]?.keeper.answer({}).view).toMatchObject({ removals: undefined, pinned: undefined });
    await site.untilWritten();
    expect(await site.change({ type: 'remove', id: dead })).toBe('done');
    expect(await site.change({ type: 'remove', id: running })).toBe('done');
    await site.untilWritten();
  },
);

// Seed 4 of the two deployments found that such a server was compared, and its namesake quarantined.
test('a server of another store with the same id and address takes no part in levels and checks', async () => {
  const site = await production();
  const { platform } = site;
  platform.start('other', { cluster: 'other', name: 'a', formatLevelMax: 6 });
  await platform.world.run(1_000);
  const other = platform.host('other').server;
  const request = { level: 7, finalId: site.app('b').keeper.finalId };
  expect([other.factsFor(request).id, other.consistency.level.required]).toEqual([null, 6]);

  // A stranger that ignores the id in the request is recognized by its response. It has no hold, so it would agree to a rise.
  await site.stop('a');
  platform.start(site.hostOf('a'), { cluster: 'stranger', name: 'a' }, { disk: 'empty' });
  const stranger = site.app('a').server;
  const factsFor = stranger.factsFor.bind(stranger);
  stranger.factsFor = ({ finalId: _ignored, ...rest }) => factsFor(rest);
  site.hosts.delete('a');
  await platform.world.run(2_000);
  const raising = site.leaders[0]?.server.consistency.level.raise(7);
  await platform.world.run(2_000);
  expect(await raising).toMatchObject({ problem: expect.stringContaining('a does not respond') });
});

describe('a recovered server', () => {
  /** Recovers the node `a`, while the others stay down. */
  async function recover(site: Site): Promise<void> {
    for (const node of site.nodes) site.platform.world.crash(site.hostOf(node));
    await site.platform.recover(site.hostOf('a'));
    site.start('a');
    await site.untilWritten();
    await site.platform.world.run(500);
  }

  test('does not supersede another store with the same names, at an address of that store', async () => {
    const site = await production();
    const staging = await foundSite(site.platform, 'staging');
    await recover(staging);
    await site.stop('a');
    await staging.move('a', site.hostOf('a'));
    site.hosts.delete('a');
    staging.start('a');
    await site.platform.world.run(3_000);
    expect(site.nodes.map((node) => site.app(node).keeper.isSuperseded)).toEqual([false, false]);
    await site.untilWritten();
  });

  test('does not replace another store without a quorum, at the address of a lost voter', async () => {
    const site = await production();
    const staging = await foundSite(site.platform, 'staging');
    const { world } = site.platform;
    await recover(staging);
    for (const node of ['a', 'b']) world.crash(site.hostOf(node), 'host');
    await world.run(11_000);
    await staging.move('a', site.hostOf('a'));
    staging.start('a');
    await world.run(4_000);
    expect([site.app('c').server.conflict, staging.app('a').server.conflict]).toEqual([undefined, undefined]);
  });

  test.each([
    [1, 'with'],
    [2, 'with'],
    [3, 'with'],
    [1, 'without'],
  ])('supersedes its own store after %i recoveries, %s the id of that store', async (count, how) => {
    const site = await production();
    for (let done = 0; done < count; done++) await recover(site);
    const { folder, server } = site.app('a');
    // Early releases have not stored it.
    if (how === 'without') void folder.writeIdentity({ ...server.identity!, formerStore: undefined });
    await site.platform.world.run(100);
    for (const node of site.nodes) site.start(node);
    await site.platform.world.run(2_000);
    expect(site.nodes.map((node) => site.app(node).server.conflict?.cause)).toEqual([
      undefined,
      'superseded',
      'superseded',
    ]);
  });
});

describe('a group that has only had its own bookkeeping', () => {
  /** A running group of two meets a single server with data. Returns the hosts that serve. */
  async function meet(unused: readonly string[]): Promise<readonly string[]> {
    const platform = new Platform(1);
    const { world } = platform;
    const start = (name: string, cluster: string): void =>
      platform.start(name, { cluster, join: name === 'n2', isUnused: unused.includes(name) });
    for (const name of ['n1', 'n2', 'n3']) start(name, name === 'n3' ? 'second' : 'first');
    await world.run(2_000);
    for (const name of ['n1', 'n3']) void platform.host(name).raft?.propose(new TextEncoder().encode('"command"'));
    await world.run(2_000);
    start('n3', 'first');
    await world.run(7_000);
    return platform.running.filter((name) => platform.host(name).isReady());
  }

  test('loses against a smaller one with data', async () => {
    expect(await meet(['n1', 'n2'])).toEqual(['n3']);
  });

  test.each([[['n1']], [['n2']]])('wins by its size if only %j say so, as beside an older release', async (unused) => {
    expect(await meet(unused)).toEqual(['n1', 'n2']);
  });

  test('wins by its size against another such group', async () => {
    expect(await meet(['n1', 'n2', 'n3'])).toEqual(['n1', 'n2']);
  });

  /** n1, n2 and n3 are such a group. It meets n4, whose own group has the `lost` servers. */
  async function meetThree(isUnused: boolean, lost: readonly string[]): Promise<Platform> {
    const platform = new Platform(1);
    const { world } = platform;
    for (const name of ['n1', 'n2', 'n3']) platform.start(name, { cluster: 'a', join: name !== 'n1', isUnused: true });
    for (const name of ['n4', ...lost]) platform.start(name, { cluster: 'b', join: name !== 'n4', isUnused });
    await world.run(4_000);
    const command = new TextEncoder().encode('"command"');
    for (const { raft } of platform.running.map((name) => platform.host(name))) raft?.propose(command).catch(() => {});
    await world.run(2_000);
    for (const name of lost) world.crash(name);
    platform.start('n4', { cluster: 'a', join: false, isUnused });
    await world.run(7_000);
    return platform;
  }
  const readyIn = (platform: Platform) => platform.running.filter((name) => platform.host(name).isReady());

  test('is not stopped by a stray server of another such group', async () => {
    expect(readyIn(await meetThree(true, ['n5', 'n6']))).toEqual(['n1', 'n2', 'n3']);
  });

  test('does not displace the one with data while one of its servers restarts', async () => {
    const platform = await meetThree(false, []);
    platform.start('n3');
    const seen = new Set<string>();
    for (let polls = 0; polls < 120; polls++) {
      await platform.world.run(50);
      seen.add(readyIn(platform).join(' '));
    }
    expect([...seen]).toEqual(['n4']);
  });
});

test.each([
  { caughtUpEntries: 1_000, votes: true },
  { caughtUpEntries: 100, votes: false },
])('with caughtUpEntries $caughtUpEntries, a learner that lacks 300 entries votes: $votes', async (expected) => {
  const site = await production();
  const { world } = site.platform;
  await site.resize(4);
  for (const node of site.nodes) site.start(node, {}, { caughtUpEntries: expected.caughtUpEntries });
  await site.settle();
  await world.run(3_000);
  const [leader] = site.leaders;
  const { name, clock } = world.host(site.hostOf(leader?.status()?.id ?? ''));
  const dead = site.hostOf(site.voters.find((node) => site.hostOf(node) !== name) ?? '');
  world.network.set({ delay: 300 }, { from: site.hostOf('d'), to: name });
  world.crash(dead);

  // Each acknowledgement takes 300 ms, and the leader appends an entry each millisecond.
  void (async () => {
    for (; ; await sleep(clock, 20)) {
      for (let count = 0; count < 20; count++) leader?.raft?.propose(Uint8Array.of(0xff)).catch(() => {});
    }
  })();
  await world.run(6_000);
  expect(site.voters.includes('d')).toBe(expected.votes);
});

test('entries that are not committed yet make no voter count as behind', async () => {
  const site = await production();
  const [leader] = site.leaders;
  const weaknesses = () => leader && judgeGroup(leader.keeper.reports()).weaknesses;
  await site.platform.world.run(3_000);
  site.platform.world.network.set({ delay: 75 });
  for (let count = 0; count < 1_500; count++) leader?.raft?.propose(Uint8Array.of(0xff)).catch(() => {});
  await site.platform.world.run(50);
  const { lastIndex = 0, commitIndex = 0 } = leader?.status() ?? {};
  expect([lastIndex - commitIndex, weaknesses()]).toEqual([1_500, []]);
});

test('a learner whose only voter is down names that voter', async () => {
  const platform = new Platform(1);
  for (const name of ['n1', 'n2']) platform.start(name, { cluster: 'main', join: name === 'n2' });
  await platform.world.run(2_000);
  platform.world.crash('n1');
  await platform.world.run(3_000);
  const reason = 'there is no leader: the only voter n1 must run';
  expect(platform.host('n2').server.notReady()).toEqual({ code: 'no-leader', reason });
});
