import { WriteAttempts } from '@grp/dfs/internal';
import { expect, onTestFinished, test, vi } from 'vitest';
import { classicRun } from './support/classic-store.ts';
import { dfsChaosRun, type DfsChaosKind } from '../src/dfs/chaos.ts';
import { simProtocols } from '../src/protocols.ts';
import { dfs } from './support/protocols.ts';

const durationMs = 3_000;

test.each(simProtocols['dfs']?.scenarios ?? [])('%s keeps every promise', (scenario) => {
  const report = simProtocols['dfs']?.run(scenario, { seed: 11, nodeCount: 5, durationMs });
  expect(report?.violations).toEqual([]);
  expect(report?.counts['acknowledged']).toBeGreaterThan(10);
});

test('late copies of writes outlast tiny tables, and take effect twice only without positions', () => {
  const limits = { requestsMax: 16, tombstonesMax: 16 };
  const options = { seed: 1, nodeCount: 3, durationMs: 5_000, files: 1, swarm: false, settles: false, limits };
  const checkers = (): readonly string[] =>
    dfsChaosRun({ ...options, kinds: ['echo'] }).violations.map(({ checker }) => checker);
  expect(checkers()).toEqual([]);

  const released = vi.spyOn(WriteAttempts.prototype, 'begin').mockImplementation((request) => request);
  onTestFinished(() => released.mockRestore());
  expect(checkers()).toContain('one effect per request');
});

test('the same seed gives the same run', () => {
  const options = { seed: 7, nodeCount: 6, durationMs };
  expect(dfs.run('chaos', options).traceHash).toBe(dfs.run('chaos', options).traceHash);
});

type Options = Omit<Parameters<typeof dfsChaosRun>[0], 'seed' | 'durationMs'> & {
  readonly kinds: readonly DfsChaosKind[];
};

/** Checkers that saw something. Nothing but the rules keeps a promise here: reports, which heal much, are off. */
function seenIn(seed: number, options: Options): readonly string[] {
  const quiet = { swarm: false, settles: false, reports: false, files: 16, master: { rebalanceIntervalMs: 60_000 } };
  const { violations } = dfsChaosRun({ ...quiet, ...options, seed, durationMs: 6_000 });
  return [...new Set(violations.map(({ checker }) => checker))];
}

/** The first of some seeds in which the rules that are left out are missed. */
function seedThatShows(options: Options, rules: NonNullable<Options['rules']>): number {
  for (let seed = 1; seed <= 30; seed++) {
    if (seenIn(seed, { ...options, rules }).includes('acknowledged is kept')) return seed;
  }
  throw new Error('no seed shows what the rule is for');
}

// Unsafe designs of old, each with the one rule missing that makes it safe.
test.each([
  ['a node that was wiped and still counts', { clearsLives: false }, { nodeCount: 4, kinds: ['wipe'] }],
  [
    'a node that was wiped, synchronised again, and acknowledged before',
    { fencesLives: false },
    { nodeCount: 4, replicas: 2, kinds: ['wipe', 'aimed', 'aimed'] },
  ],
  [
    'a log that forgets content before the servers have stored it',
    { keepsInline: false },
    { nodeCount: 4, kinds: ['crash'] },
  ],
  ['repair without epochs', { fencesDrops: false }, { nodeCount: 2, replicas: 2, kinds: ['rot', 'rot', 'echo'] }],
] as const)('%s loses files, and with the rule none', (_, rules, options) => {
  const seed = seedThatShows(options, rules);
  expect(seenIn(seed, options)).toEqual([]);
});

test('the classic counter of a master is not linearizable, and with its master it loses count', () => {
  const steady = [1, 2, 3, 4].flatMap((seed) => classicRun({ seed, durationMs: 2_000 }));
  expect(steady.map(({ checker }) => checker)).toContain('linearizability');
  const failing = classicRun({ seed: 1, durationMs: 2_000, masterFails: true });
  expect(failing.map(({ checker }) => checker)).toContain('one digest per version');
});

test('a put does not report a failure if its first commit made a version that is deleted by now', () => {
  expect(dfsChaosRun({ seed: 3_993, nodeCount: 5, durationMs: 15_000, network: { loss: 0 } }).violations).toEqual([]);
});

test('a drop may commit late, although all replicas have become corrupt since its proposal', () => {
  const report = simProtocols['dfs']?.run('chaos', { seed: 763, nodeCount: 6, durationMs: 15_000 });
  expect(report?.violations).toEqual([]);
});

test('a drop that has waited in the queue of a paused master is not proposed', () => {
  const options = { seed: 4_645, nodeCount: 6, durationMs: 15_000, loss: 0.05 };
  expect(dfs.run('chaos', options).violations).toEqual([]);
});

test('a small file is repaired from the log if its only replica is corrupt', () => {
  expect(dfs.run('repair', { seed: 412, nodeCount: 6, durationMs: 15_000 }).violations).toEqual([]);
});

test('the faults destroy all replicas of some versions, and the store reports just these', () => {
  const { violations, figures } = dfsChaosRun({
    seed: 1,
    nodeCount: 4,
    durationMs,
    storedFiles: 40,
    factors: [1, 3],
    kinds: ['rot'],
    swarm: false,
  });
  expect(violations).toEqual([]);
  expect(figures['lostVersions']).toBeGreaterThan(0);
});
