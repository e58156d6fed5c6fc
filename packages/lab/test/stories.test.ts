import { expect, test } from 'vitest';
import { parsePlan, type Plan, type Step } from '../src/engine/plan.ts';
import type { LabStudy } from '../src/engine/study.ts';
import { labStudies } from '../src/studies/index.ts';

const stories = labStudies.filter(({ isStory }) => isStory === true);

function study(name: string): LabStudy & { readonly plan: Plan } {
  const found = stories.find((known) => known.name === name);
  if (found?.plan === undefined) throw new Error(`no story ${name}`);
  return { ...found, plan: found.plan };
}

const runs = stories.flatMap(({ name, variants }) => Object.keys(variants).map((variant) => [name, variant] as const));

test.each(runs)('%s under %s takes every fault, and runs the same again', async (name, variant) => {
  const story = study(name);
  const { plan, seed } = story;
  const { trace } = await story.run(variant, seed);
  const [node = '', peer = '', ...others] = trace.lanes;
  const steps: readonly Step[] = [
    { type: 'link-delay', at: 0, node, peer, extraMs: 50 },
    { type: 'pause', at: 1, node },
    { type: 'resume', at: 20, node },
    { type: 'cut', at: 30, node, peer },
    { type: 'partition', at: 40, sides: [[node], [peer, ...others]] },
    { type: 'heal', at: 45 },
    { type: 'crash', at: 60, node: peer },
  ];
  const changed = parsePlan({ ...plan, steps });
  if (typeof changed === 'string') throw new Error(changed);
  const first = await story.run(variant, seed, changed);
  expect(first.trace.events).not.toEqual(trace.events);
  expect((await story.run(variant, seed, changed)).traceHash).toBe(first.traceHash);
});

test('in the study of SWIM, a reader can crash a member, and sees pings, indirect pings and suspicion', async () => {
  const swim = study('suspicion');
  const steps: readonly Step[] = [{ type: 'crash', at: 3_000, node: 'n2' }];
  const { trace, facts, violations } = await swim.run('suspicion', swim.seed, { ...swim.plan, steps });
  const after = trace.events.filter(({ at }) => at > 3_000 && at < 7_000);
  const shown = after.flatMap((event) =>
    event.type === 'departure' && !swim.hidden.includes(event.kind) ? event.kind : [],
  );
  expect(new Set(shown)).toEqual(new Set(['ping', 'relay-ping', 'suspect']));
  expect(after).toContainEqual(expect.objectContaining({ lane: 'n1', label: 'n2 down' }));
  for (const name of ['n2', 'n5']) {
    expect(facts).toContainEqual({ what: `all lists without ${name}`, value: expect.stringMatching(/^\d{4} ms$/) });
  }
  expect(violations).toEqual([]);
});

test.each([['n3'], ['n5'], ['n1', 'n2', 'n3', 'n4', 'n5']])(
  'the study of SWIM continues after an early crash: %s',
  async (...nodes) => {
    const swim = study('suspicion');
    const steps = nodes.map((node): Step => ({ type: 'crash', at: 100, node }));
    const { trace } = await swim.run('suspicion', swim.seed, { ...swim.plan, steps });
    const crashed = trace.events.flatMap((event) =>
      event.type === 'mark' && event.mark === 'crash' ? event.lane : [],
    );
    expect(crashed).toEqual([...new Set([...nodes, 'n5'])]);
  },
);

test('what breaks an order is said with the names and the times of the diagram', async () => {
  const order = study('order');
  const { violations, trace } = await order.run('fifo', order.seed);
  const found = violations.find(({ checker }) => checker === 'causal order');
  expect(found?.message).toBe('cat delivered bob-1 before ann-1, which bob had delivered when it sent bob-1.');
  const events = trace.events.filter(
    (event) => event.type === 'mark' && event.lane === 'cat' && event.at === found?.at,
  );
  expect(events).toMatchObject([{ mark: 'deliver', label: 'bob-1' }]);
});

test('a quorum study names the read that no order explains', async () => {
  const { violations } = await study('quorum').run('w2r2', 1);
  expect(violations).toMatchObject([
    { node: 'ben', message: expect.stringMatching(/^ben reads “old” between 150 and 16\d ms\./) },
  ]);
  expect(violations[0]?.at).toBeCloseTo(165, -1);
});

test.each([
  [1, 1, 1, ['new', 'new', 'new']],
  [3, 3, 1, ['new', 'old', 'old']],
  [5, 3, 3, ['new', 'old', 'new']],
  [5, 1, 5, ['new', 'new', 'new']],
])('%i copies, %i confirm, %i respond: who reads what', async (founders, w, r, wanted) => {
  const copies = study('quorum');
  const { facts } = await copies.run('w2r2', 1, { ...copies.plan, founders, quorum: { w, r } });
  expect(facts.filter(({ what }) => what.includes('reads')).map(({ value }) => value)).toEqual(wanted);
});

test.each([{ w: 4, r: 1 }, { w: 0, r: 1 }, { w: 1 }, 7])('no quorum of three: %j', (quorum) => {
  expect(parsePlan({ ...study('quorum').plan, quorum })).toBe('quorum has w and r, each of 1 … founders');
});
