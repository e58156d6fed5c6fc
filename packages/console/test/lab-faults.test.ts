// What the fault buttons do in particular cases. lab-every-button.test.ts presses all of them.
import { describe, expect, test } from 'vitest';
import { momentAt } from '../src/lab/moment.ts';
import { behindOf } from '../src/lab/orders.ts';
import type { Shown } from '../src/lab/shown.ts';
import { ordersVerdict, wallVerdict } from '../src/lab/verdicts.ts';
import { buttonsAt, lesson, press, problemsOf } from './support/fault-buttons.ts';

const wall = ({ timeline }: Shown) => momentAt(timeline, Infinity).workers;
const fact = ({ result }: Shown, start: string) => result.facts.find(({ what }) => what.startsWith(start))?.value;
const suspicions = ({ diagram }: Shown) => diagram.points.filter(({ kind }) => kind === 'suspect');
const names = (shown: Shown, node: string, at: number) => buttonsAt(shown, node, at).map(({ name }) => name);

describe('a cut under the real protocol', () => {
  test('is noticed: the majority continues, and after a repair all are equal', async () => {
    const cut = await press(await lesson('gms1-calm', 'full'), 'cut it off', 'n1', 20);
    expect(cut.result).toMatchObject({ violations: [], unchecked: 'the link n1 – n2 is never repaired' });
    expect(cut.result.checkers).not.toContain('validity');
    const [n1, n2, ...rest] = wall(cut);
    expect(n2?.view).toBeGreaterThan(n1?.view ?? Infinity);
    expect(n2?.count).toBeGreaterThanOrEqual(9);
    for (const other of rest) expect(other).toMatchObject({ view: n2?.view, colour: n2?.colour });

    const healed = await press(cut, 'heal all cuts and splits', 'n1', 1_000);
    expect(healed.result).toMatchObject({ violations: [], unchecked: undefined });
    expect(new Set(wall(healed).map(({ colour }) => colour)).size).toBe(1);
  });

  test('excludes the member, whose deliveries do not count until it is back', async () => {
    const cut = await press(await lesson('gms1-calm', 'full'), 'cut it off', 'n1', 20);
    expect(wall(cut).map(({ isExcluded }) => isExcluded)).toEqual([true, false, false, false]);
    expect(wall(cut).filter(({ leads }) => leads)).toHaveLength(1);
    expect(wallVerdict(cut, Infinity)).toEqual({ kind: 'well', text: 'all members the same' });
    expect(ordersVerdict(cut)).toMatchObject({ isWell: true, text: expect.stringContaining('has excluded n1,') });

    const healed = await press(cut, 'heal all cuts and splits', 'n1', 1_000);
    expect(healed.diagram.instants.filter((at) => wallVerdict(healed, at).kind === 'broken')).toEqual([]);
    expect(wallVerdict(healed, Infinity).text).toBe('all the same');
    expect(ordersVerdict(healed).text).toBe('All that live have delivered the same, in the same order.');
  });

  test('excludes nobody if no side has a majority, and those who wait are not at fault', async () => {
    const one = await press(await lesson('gms1-calm', 'full'), 'cut it off', 'n1', 20);
    const two = await press(one, 'cut it off', 'n2', 20);
    expect(wall(two).filter(({ isExcluded }) => isExcluded)).toEqual([]);
    expect([wallVerdict(two, Infinity).kind, ordersVerdict(two).isWell]).toEqual(['ahead', true]);
  });

  test('is not noticed if it is short', async () => {
    const cut = await press(await lesson('gms1-calm', 'full'), 'cut it off', 'n1', 20);
    const healed = await press(cut, 'heal all cuts and splits', 'n1', 100);
    expect(suspicions(healed)).toEqual([]);
    expect(healed.result).toMatchObject({ violations: [], unchecked: undefined });
  });

  test('outlasts a wrong suspicion of the same member', async () => {
    const cut = await press(await lesson('gms1-calm', 'full'), 'cut it off', 'n4', 20);
    const both = await press(cut, 'others suspect it wrongly', 'n4', 300);
    expect(wall(both)[0]?.view).toBeGreaterThan(wall(both)[3]?.view ?? Infinity);
  });
});

test('two leaders of a textbook level are a fault, and neither is excluded', async () => {
  const split = await lesson('gms4-suspicion', 'gms4');
  expect(wall(split).filter(({ isExcluded }) => isExcluded)).toEqual([]);
  expect([wallVerdict(split, Infinity).text, ordersVerdict(split).isWell]).toEqual(['they differ', false]);
});

test('the wall tells a member that lags from one that never catches up', async () => {
  const stuck = await lesson('gms3-loss', 'gms3');
  expect(wallVerdict(stuck, stuck.until / 2).kind).toBe('ahead');
  expect(wallVerdict(stuck, stuck.until)).toEqual({ kind: 'broken', text: 'they differ, and end 54 changes apart' });
  expect(ordersVerdict(stuck)).toMatchObject({ isWell: false, text: expect.stringContaining('nothing more') });
});

test('reads and writes of replicas have no order of delivery', async () => {
  expect((await lesson('quorum', 'write-back')).orders.length).toBe(0);
});

test('a member that is paused during a crash hears of it afterwards', async () => {
  const paused = await press(await lesson('gms1-crash', 'gms4'), 'pause for 200 ms', 'n2', 90);
  expect(suspicions(paused).filter(({ lane }) => lane === 1)).toMatchObject([{ at: 290, label: 'n1 down' }]);
  expect(paused.result.violations).toEqual([]);
});

test('a group without a majority waits and refuses, whereas a textbook level that is stuck is at fault', async () => {
  const { result, diagram } = await press(await lesson('gms1-crash', 'full'), 'crash', 'n2', 110);
  expect(result).toMatchObject({ violations: [], unchecked: expect.stringContaining('has lost its majority') });
  expect(diagram.points.map(({ label }) => label)).toContain('n3-2 refused: no majority');
  const stuck = await press(await lesson('gms1-crash', 'gms1'), 'crash', 'n2', 110);
  expect(stuck.result.violations.map(({ checker }) => checker)).toContain('validity');
});

test('a leader crashes between two sends, and each further send reaches one more member', async () => {
  const calm = await lesson('gms1-calm', 'gms2');
  const at = calm.result.sends?.[0]?.at ?? 0;
  const between = names(calm, 'n1', at).filter((name) => name.startsWith('crash at'));
  expect(between).toEqual([1, 2].map((count) => `crash at ${at.toFixed(1)} ms, after ${count} of 3 sends`));
  for (const [index, name] of between.entries()) {
    const { diagram } = await press(calm, name, 'n1', at);
    expect(diagram.messages.filter(({ from }) => from === 0)).toHaveLength(index + 1);
  }
  expect(names(calm, 'n2', at).filter((name) => name.startsWith('crash at'))).toEqual([]);
  // A plain crash keeps what the cursor shows.
  const { diagram } = await press(calm, 'crash', 'n1', at);
  expect(diagram.messages.filter(({ from }) => from === 0)).toHaveLength(3);
});

test('only what can happen to a process is offered', async () => {
  expect(names(await lesson('gms1-crash'), 'n1', 150)).not.toContain('crash');
  expect(names(await lesson('gms4-join'), 'n5', 50)).not.toContain('cut it off');
  const disk = await lesson('disk');
  expect([500, 1_100, 1_300].map((at) => names(disk, 'n2', at).includes('restart'))).toEqual([false, true, false]);
});

test('the studies report what a crash or a cut has done', async () => {
  expect(fact(await press(await lesson('partition', 'swim'), 'crash', 'n1', 500), 'living')).toBe('n1 has crashed');
  const suspicion = await press(await lesson('suspicion'), 'cut it off', 'n1', 3_000);
  expect(fact(suspicion, 'first list without n5')).toMatch(/before the crash/);
  const priority = await press(await lesson('priority'), 'crash', 'n1', 100);
  expect([fact(priority, 'after the crash of n4'), priority.result.violations]).toEqual(['nobody', []]);

  const total = await lesson('order', 'total');
  expect(behindOf(total.orders)).toEqual([]);
  expect(behindOf((await press(total, 'crash', 'ann', 20)).orders)).toEqual([]);
  expect(behindOf((await press(await lesson('order', 'fifo'), 'cut it off', 'bob', 0)).orders)).toContain('bob');
});

test.each(['gms2-crash', 'gms4-join'])('%s under full survives each button', async (scenario) => {
  const shown = await lesson(scenario, 'full');
  for (const offer of buttonsAt(shown, 'n3', 84)) {
    expect([offer.name, await problemsOf(shown, offer, 'n3')]).toEqual([offer.name, []]);
  }
});
