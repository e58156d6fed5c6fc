import { expect, onTestFinished, test, vi } from 'vitest';
import { holds, narratorOf, none, spreadOf, within } from '../src/commands/demo/stage.ts';
import { GroupRecord } from '../src/commands/demo/group-act.ts';
import { coloursFor, openProgress, terminalOf } from '../src/frame/output.ts';

test('a spread begins with the first list and ends with the last, if all have it', () => {
  expect(spreadOf([150, 120.4, 180], 100, 3)).toEqual({ firstMs: 20, lastMs: 80 });
  expect(spreadOf([150, 120], 100, 3)).toEqual({ firstMs: 20, lastMs: null });
  expect(spreadOf([], 100, 3)).toEqual({ firstMs: null, lastMs: null });
});

test('a promise of time is broken when it took longer, or never came', () => {
  expect(within('crash', 5_000, 5_000)).toMatchObject({ kept: true, promised: '≤ 5 s' });
  expect(within('crash', 5_001, 5_000).kept).toBe(false);
  expect(within('crash', null, 5_000)).toMatchObject({ kept: false, measured: 'never' });
});

test('a promise that there is nothing of a kind names what there is', () => {
  expect(none('lost', [])).toMatchObject({ kept: true, measured: 'none' });
  expect(none('lost', ['a'])).toMatchObject({ kept: false, measured: 'a' });
  expect(none('lost', ['a', 'b', 'c', 'd', 'e']).measured).toBe('a, b, c, and 2 more');
});

test('a fact that should hold', () => {
  expect(holds('equal', true).kept).toBe(true);
  expect(holds('equal', false)).toMatchObject({ kept: false, measured: 'no' });
});

test('the longest pause of a group includes the time after its last delivery', () => {
  const now = vi.spyOn(performance, 'now');
  onTestFinished(() => now.mockRestore());
  const record = new GroupRecord();
  for (const [sequence, at] of [1_010, 1_300].entries()) {
    now.mockReturnValue(at);
    record.delivered('n1', sequence, `message ${sequence}`);
  }
  expect(record.longestGapMs(1_000)).toBe(290);
  now.mockReturnValue(6_300);
  expect(record.longestGapMs(1_000)).toBe(5_000);
});

test('an acknowledged message that no node has delivered counts as lost', () => {
  const record = new GroupRecord();
  record.receipts.set('first', 1).set('second', 2);
  record.delivered('n1', 1, 'first');
  expect(record.undelivered()).toEqual(['second was acknowledged, and no node delivered it']);
  record.delivered('n2', 2, 'second');
  expect(record.undelivered()).toEqual([]);
});

test('the narrator claims success only if the checks have passed', async () => {
  const printed: unknown[] = [];
  const colours = coloursFor({}, true);
  const grp = { colours, terminal: terminalOf({ colours, width: undefined }), print: printed.push.bind(printed) };
  const { outcome } = narratorOf(grp, await openProgress(false));
  outcome([none('lost', []), holds('equal', true)], ['All is well.']);
  outcome([none('lost', ['a']), holds('equal', true)], ['All is well again.']);
  expect(printed).toEqual(['   All is well.', '   A check has failed (lost: a).']);
});
