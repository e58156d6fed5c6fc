// No check passes in silence because it had nothing to look at.
import { spawnSync } from 'node:child_process';
import type { GrpError } from '@grp/core';
import { createWorld, History, runSeeds, TypedMessages } from '@grp/sim';
import {
  boundedQueues,
  checkLinearizability,
  electionSafety,
  groupCheckers,
  livenessAfterCalm,
  registerModel,
  type GroupEvent,
} from '@grp/sim/checkers';
import { sourceFlags } from '@grp/testkit/examples';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { checkEvents } from '../src/history.ts';

const world = () => createWorld({ seed: 1, nodes: ['a', 'b'], start: () => ({}) });

function closeOnlyMember(): void {
  const history = new History<GroupEvent>({ checkers: groupCheckers() });
  history.record({ type: 'install', at: 0, node: 'a', view: { id: 1, members: ['a'] } });
  history.record({ type: 'calm', at: 1 });
  history.record({ type: 'crash', at: 2, node: 'a' });
  expect(history.finish()).toEqual([]);
}

test.each<[string, () => unknown]>([
  ['it has no events', () => checkEvents([], electionSafety())],
  ['no operation has succeeded', () => checkLinearizability([], registerModel)],
  ['no event has the type queue', () => checkEvents([{ type: 'other' }], boundedQueues({ limits: {} }))],
  ['no node is running', () => expect(createWorld({ seed: 1 }).everyNode(() => false)).toBe(true)],
  ['all members crashed', closeOnlyMember],
])('a warning says "%s"', async (text, call) => {
  const emitted = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => emitted.mockRestore());
  await call();
  expect(emitted.mock.calls.map(([message]) => message)).toEqual([expect.stringContaining(text)]);
});

test.each<[string, () => unknown]>([
  [
    'Did you mean syncError?',
    () =>
      world()
        .disk('a')
        .setFaults({ syncErrors: 1 } as never),
  ],
  ['Did you mean from?', () => world().network.cut({ fromm: 'a' } as never)],
  ['Did you mean checkers?', () => new History({ checker: [] } as never)],
  ['Did you mean sizeOf?', () => new TypedMessages({ sizeof: () => 1 } as never)],
  ['Did you mean orders?', () => groupCheckers({ order: ['total'] } as never)],
  ['totl', () => groupCheckers({ orders: ['totl' as never] })],
  ['save', () => groupCheckers({ delivery: 'save' as never })],
  ['majorty', () => groupCheckers({ quorum: 'majorty' as never })],
  ['a number from 0 to 1', () => world().disk('a').setFaults({ rot: 5 })],
  ['world.run: ms must be a number of milliseconds, 0 or more', () => world().run(-5)],
  ['world.runFor: ms must be', () => world().runFor(-5)],
  ['withinMs must be', () => world().runUntilSync(() => true, { withinMs: -5 })],
  ['everyMs must be', () => world().runUntil(() => true, { everyMs: -5 })],
])('an error says "%s"', (text, call) => {
  const says = ({ message, hint }: GrpError): boolean => `${message} ${hint}`.includes(text);
  expect(call).toThrow(expect.toSatisfy(says));
});

test('a range of seeds needs at least one seed', async () => {
  const run = () => ({ traceHash: '' });
  await expect(runSeeds({ from: 1_000, to: 50, run })).rejects.toThrow('to must be a number of 1000 or more');
  await expect(runSeeds({ from: 1, to: 5, failuresMax: 0, run })).rejects.toThrow('failuresMax must be');
  expect(await runSeeds({ from: 7, to: 7, run })).toMatchObject({ seedCount: 1, failures: [] });
});

test('a run of 0 ms is valid, and so is an action for a time in the past', async () => {
  const [one, action] = [world(), vi.fn<() => void>()];
  one.at(-5, action);
  await one.run(0);
  expect([one.now, action.mock.calls.length]).toEqual([0, 1]);
});

test('everyNode asks a node whose start returns nothing, but not one that is still starting', () => {
  const one = createWorld({ seed: 1, nodes: ['a'], start: (): unknown => undefined });
  expect([one.everyNode(() => true), one.everyNode(() => false)]).toEqual([true, false]);
  one.addNode('b', () => new Promise(() => {}));
  expect(one.everyNode(() => true)).toBe(false);
});

test('liveness fails without a node', async () => {
  const ended = world();
  const isHealthy = (): boolean => ended.everyNode(() => true);
  ended.host('a').exit('the log is torn');
  expect(ended.runUntilSync(isHealthy)).toBe(0);
  ended.host('b').exit('the log is torn');
  expect(() => ended.runUntilSync(isHealthy, { withinMs: 50 })).toThrow(/did not happen/);
  await expect(ended.runUntil(isHealthy, { withinMs: 50 })).rejects.toThrow(/did not happen/);
  expect(checkEvents([{ type: 'calm', at: 0 }], livenessAfterCalm({ withinMs: 1, nodes: [] }))).toHaveLength(1);
});

describe('a rejected start', () => {
  const broken = () => createWorld({ seed: 1, nodes: ['a'], start: () => Promise.reject(new Error('no port')) });

  test('fails the next run', async () => {
    const first = broken();
    first.runFor(1);
    await expect(first.run(1)).rejects.toThrow(/Node a threw .* no port/);
    const second = broken();
    await Promise.resolve();
    expect(() => second.runUntilSync(() => true)).toThrow(/Node a threw .* no port/);
  });

  test('fails the process if a synchronous run was the last one', () => {
    const program = `import { createWorld } from '@grp/sim';
      createWorld({ seed: 1, nodes: ['a'], start: () => Promise.reject(new Error('no port')) }).runFor(1);`;
    const flags = [...sourceFlags, '--input-type=module', '-e', program];
    const ended = spawnSync(process.execPath, flags, { cwd: import.meta.dirname, encoding: 'utf8' });
    expect(ended).toMatchObject({ status: 1, stderr: expect.stringMatching(/Node a threw .* no port/) });
  });
});
