// A leader with a lease serves reads alone. Fixed seeds try to get a second leader meanwhile, with clocks at the stated bound.
// Each rule behind the lease is needed in at least one of them: without it, the seed fails.
import { checkEvents } from '@grp/sim/internal';
import type { RaftEvent } from '@grp/sim/checkers';
import { scaled } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { dfsReadsRun } from '../src/dfs/chaos.ts';
import { leaseExcludesOthers, type LeaseEvent } from '../src/raft/lease-checker.ts';
import { dfs, raft } from './support/protocols.ts';

test('while a server of a raft group believes in its lease, no other one leads, and its copy is complete', () => {
  const broken = Array.from({ length: scaled(30) }, (_, index) => {
    const { violations } = raft.run('lease', { seed: index + 1, nodeCount: 3, durationMs: 5_000 });
    return violations.map((violation) => ({ seed: index + 1, ...violation }));
  });
  expect(broken.flat()).toEqual([]);
});

test('a read of a file contains every write that was acknowledged before it', () => {
  for (const seed of [1, 2]) {
    const { violations, counts } = dfs.run('lease', { seed, nodeCount: 4, durationMs: 3_000 });
    expect({ seed, violations }).toEqual({ seed, violations: [] });
    expect(counts['leader-changes']).toBeGreaterThan(2);
  }
});

test('if clocks stop and jump, reads that ask a majority are up to date, and reads under a lease are not', () => {
  const checkers = (seed: number, reads: 'lease' | 'majority'): readonly string[] =>
    dfsReadsRun('any', { seed, nodeCount: 4, durationMs: 3_000, reads }).violations.map(({ checker }) => checker);
  expect([1, 2].flatMap((seed) => checkers(seed, 'majority'))).toEqual([]);
  expect([2, 3].flatMap((seed) => checkers(seed, 'lease'))).toContain('linearizability');
});

test('the checker sees a lease beside a later leader, and one without all applied entries', () => {
  const place = { at: 1, node: 'a' };
  const leads = (node: string, term: number): RaftEvent =>
    ({ at: 1, node, type: 'role', role: 'leader', term, termAt: () => term, firstIndex: 1 }) as const;
  const leased = (term: number, appliedIndex: number): LeaseEvent => ({ ...place, type: 'leased', term, appliedIndex });
  const applied: RaftEvent = { at: 1, node: 'b', type: 'apply', entry: { index: 7, term: 2, payload: 'x' } };
  const found = (...events: (RaftEvent | LeaseEvent)[]): number => checkEvents(events, leaseExcludesOthers()).length;
  expect(found(leads('b', 1), leads('a', 2), applied, leased(2, 7))).toBe(0);
  expect(found(leads('a', 2), leads('b', 3), leased(2, 7))).toBe(1);
  expect(found(leads('a', 2), applied, leased(2, 6))).toBe(1);
});
