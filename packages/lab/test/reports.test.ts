// What the report of a simulated run contains.
import { expect, onTestFinished, test, vi } from 'vitest';
import { DfsRun } from '../src/dfs/run.ts';
import { RaftRun } from '../src/raft/run.ts';
import { Accuracy } from '../src/swim/checkers.ts';
import type { Observation } from '../src/swim/cluster.ts';
import { SwimRun } from '../src/swim/run.ts';
import { chaosRun, killRun } from '../src/swim/scenarios.ts';

test.each([
  ['raft', RaftRun],
  ['dfs', DfsRun],
])('a run of %s lists the operations of its clients, if it is recorded', (_, Run) => {
  const operationsWith = (recordMax: number) => {
    const run = new Run({ seed: 1, nodeCount: 3, clientCount: 1, trace: { recordMax } });
    run.world.runFor(2_000);
    return run.finish().operations;
  };
  expect(operationsWith(10)).toContainEqual(expect.objectContaining({ process: 'c1', type: 'ok' }));
  expect(operationsWith(0)).toBeUndefined();
});

test('a run of swim reports a violation that its scenario has found', () => {
  const run = new SwimRun({ seed: 1, nodeCount: 2 });
  run.until(() => false, 20, 'the impossible');
  expect(run.report().violations).toMatchObject([{ checker: 'liveness' }]);
});

test('a crash that is noticed late is reported as unnoticed', () => {
  const { violations } = killRun({ seed: 1, nodeCount: 3, kills: 1, bounds: { firstMs: 1, lastMs: 6_000 } });
  expect(violations).toMatchObject([{ message: expect.stringMatching(/^nobody noticed n\d for [\d.]+ ms$/) }]);
});

test('long after the partitions of a chaos run, a healthy member must not be declared down', () => {
  const unwell = vi.spyOn(Accuracy.prototype, 'unwell');
  const observe = vi.spyOn(Accuracy.prototype, 'observe');
  onTestFinished(() => void vi.restoreAllMocks());
  expect(chaosRun({ seed: 1, nodeCount: 3, durationMs: 2_000, kinds: ['partition'] }).violations).toEqual([]);

  const accuracy = unwell.mock.contexts[0] as Accuracy;
  const joined = observe.mock.calls.map(([one]) => one).find(({ event }) => event.type === 'join') as Observation;
  accuracy.observe({ ...joined, at: 600_000, event: { ...joined.event, type: 'down' } } as Observation);
  expect(accuracy.violations).toMatchObject([{ checker: 'accuracy' }]);
});
