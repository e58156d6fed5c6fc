import { expect, test } from 'vitest';
import { dfsChaosKinds, dfsChaosRun } from '../src/dfs/chaos.ts';
import { gmsChaosKinds, gmsChaosRun } from '../src/gms/scenarios.ts';
import { simProtocols } from '../src/protocols.ts';
import { raftChaosKinds, raftChaosRun } from '../src/raft/chaos.ts';
import { chaosKinds, chaosRun } from '../src/swim/scenarios.ts';

test.each([
  ['swim', 'steady'],
  ['gms', 'crash'],
  ['gms', 'churn'],
  ['gms', 'pause'],
  ['ordering', 'join'],
  ['ordering', 'steady'],
])('%s, %s reports no fault with two nodes', (protocol, scenario) => {
  expect(simProtocols[protocol]?.run(scenario, { seed: 1, nodeCount: 2, durationMs: 2_000 }).faults).toEqual({});
});

const options = { nodeCount: 4, durationMs: 1_500 };
/** Clients cause most of the work, and one is enough for every kind of fault. */
const oneClient = { ...options, clientCount: 1 };

test.each([
  ...chaosKinds.map((kind) => ['swim', kind, (seed: number) => chaosRun({ ...options, seed, kinds: [kind] })] as const),
  ...gmsChaosKinds.map(
    (kind) => ['gms', kind, (seed: number) => gmsChaosRun({ ...options, seed, kinds: [kind] })] as const,
  ),
  ...raftChaosKinds.map(
    (kind) => ['raft', kind, (seed: number) => raftChaosRun({ ...oneClient, seed, kinds: [kind] })] as const,
  ),
  ...dfsChaosKinds.map(
    (kind) =>
      ['dfs', kind, (seed: number) => dfsChaosRun({ ...oneClient, settles: false, seed, kinds: [kind] })] as const,
  ),
])('%s reports a fault if the only kind is %s', (_protocol, _kind, run) => {
  // In a short run, chance may leave out the fault.
  expect([1, 2, 3, 4, 5, 6].some((seed) => Object.keys(run(seed).faults ?? {}).length > 0)).toBe(true);
});

test.each(['steady', 'import'])('raft, %s reports a violation if no leader is elected', (scenario) => {
  const report = simProtocols['raft']?.run(scenario, { seed: 1, nodeCount: 3, durationMs: 1_500, loss: 0.9 });
  expect(report?.violations[0]).toMatchObject({ checker: 'liveness' });
});
