import { assertSeeds, runSeeds } from '@grp/sim';
import { checkEvents } from '@grp/sim/internal';
import type { GroupEvent } from '@grp/sim/checkers';
import { isLong, scaled } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { orderingSteps, sequencerSteps } from '../src/ordering/scenarios.ts';
import { runTextbookIsis } from './support/textbook-isis.ts';
import { deliveredOrReported, uniformViews } from '../src/ordering/checkers.ts';
import { ordering } from './support/protocols.ts';

const faults = ['crash', 'leave', 'join', 'exclude.false', 'pause', 'partition', 'drop.loss', 'duplicate', 'reorder'];

// The soak has ten thousand seeds of each; `npm run soak -- seeds ordering`.
test.each<[string, number, readonly string[]]>([
  ['chaos', 60, [...faults, 'flush', 'resend', 'gap']],
  ['crash', 30, ['crash', 'exit', 'flush']],
  ['join', 30, ['join', 'flush']],
  ['fifo', 40, ['unsettled', 'crash', 'flush', 'resend']],
  ['causal', 40, ['crash', 'flush', 'resend']],
  ['link', 30, ['crash', 'leave', 'flush', 'line']],
  ['step', 48, orderingSteps.map((step) => `step.${step}`)],
  ['sequencer', 60, [...faults, 'flush', 'resend', 'gap']],
  ['sequencer-crash', 30, ['crash', 'exit', 'flush']],
  ['sequencer-link', 30, ['crash', 'leave', 'flush', 'line']],
  ['sequencer-mixed', 40, ['crash', 'leave', 'flush']],
  ['path', 20, ['path.broken', 'path.bypassed', 'flush']],
  ['sequencer-step', 48, sequencerSteps.map((step) => `step.${step}`)],
])('%s: up to %i seeds without a violation', async (scenario, seedCount, mustHappen) => {
  // The seed chooses one of up to twelve steps, and the normal run tries each of them too.
  const to = Math.max(scaled(seedCount), scenario.endsWith('step') ? 12 : 1);
  const report = await runSeeds({
    from: 1,
    to,
    repeatEvery: 20,
    run: (seed) =>
      ordering.run(scenario, {
        seed,
        nodeCount: 3 + (seed % 5),
        durationMs: scenario.endsWith('step') ? 500 : 1_500,
        loss: 0.02,
      }),
    replay: (seed) => `npm run soak -- seeds ordering --scenario ${scenario} --first ${seed} --seeds 1`,
  });
  assertSeeds(report, { mustHappen: isLong ? mustHappen : [] });
  expect(report.seedCount).toBe(to);
});

test('ISIS over FIFO links is FIFO and causal, which is no luck: without them hardly a run is', () => {
  const broken = (links: 'fifo' | 'unordered'): number => {
    let count = 0;
    for (let seed = 1; seed <= 300; seed++) if (runTextbookIsis({ seed, links }).length > 0) count++;
    return count;
  };
  expect(broken('fifo')).toBe(0);
  expect(broken('unordered')).toBeGreaterThan(290);
});

test('whatever the links do, it is total: only FIFO order and causal order suffer', () => {
  const found = new Set<string>();
  for (let seed = 1; seed <= 300; seed++) {
    for (const { checker } of runTextbookIsis({ seed, links: 'unordered' })) found.add(checker);
  }
  expect(found).toContain('FIFO order');
  expect([...found].filter((checker) => checker !== 'FIFO order' && checker !== 'causal order')).toEqual([]);
});

test('delivered or reported: a message that only its excluded sender has delivered is found', () => {
  const view = { id: 1, members: ['a', 'b'] };
  const events: GroupEvent[] = [
    { type: 'install', at: 1, node: 'a', view },
    { type: 'install', at: 1, node: 'b', view },
    { type: 'send', at: 2, node: 'a', message: 'm' },
    { type: 'deliver', at: 2, node: 'a', message: 'm', sender: 'a', view: 1 },
    { type: 'exclude', at: 3, node: 'a' },
  ];
  expect(checkEvents(events, deliveredOrReported(new Set()))).toMatchObject([{ node: 'a' }]);
  expect(checkEvents(events, deliveredOrReported(new Set(['m'])))).toEqual([]);
});

test('uniform views: a survivor that goes past a view of a dead member is found', () => {
  const install = (node: string, id: number): GroupEvent => ({
    type: 'install',
    at: id,
    node,
    view: { id, members: ['a', 'b'] },
  });
  const together = [install('a', 1), install('b', 1), install('a', 2), install('b', 2), install('b', 3)];
  expect(checkEvents(together, uniformViews())).toEqual([]);
  const [apart] = checkEvents([install('a', 1), install('b', 1), install('a', 2), install('b', 3)], uniformViews());
  expect(apart).toMatchObject({ checker: 'uniform views', node: 'b' });
});
