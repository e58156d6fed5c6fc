import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { narrate } from '../src/lab/compare.ts';
import { savedRunText } from '../src/lab/saved-run.ts';
import type { Shown } from '../src/lab/shown.ts';
import { parseRoute } from '../src/route.ts';
import { lesson, press } from './support/fault-buttons.ts';
import { openTab, settled, share } from './support/lab-tab.ts';

const page = globalThis as unknown as { readonly location: { hash: string } };

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout'] }));
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

test('the URL follows the run, but does not replace a link that the reader has just followed', async () => {
  const tab = await openTab('#/lab/gms2-crash');
  tab.rerun({ seed: 2 });
  await vi.advanceTimersByTimeAsync(1_000);
  expect(page.location.hash).toContain('seed=2');
  tab.rerun({ seed: 3 });
  page.location.hash = '#/lab/raft'; // the browser tells the page a moment later
  await vi.advanceTimersByTimeAsync(1_000);
  expect(page.location.hash).toBe('#/lab/raft');
});

test.each(['gms2-crash?level=gms3', 'course-7'])('a link to %s keeps the question, or the moment', async (name) => {
  const tab = await share(await openTab(`#/lab/${name}`));
  expect([tab.isAsking.value, tab.isChanged.value]).toEqual([true, false]);
  tab.reveal(0);
  expect((await share(tab)).isAsking.value).toBe(false);
});

test.each([
  ['swim', 'there is no lesson "swim"'],
  ['course-11', 'there is no lesson "course-11"'],
  ['order?level=gms2', 'this lesson has no level "gms2"'],
  ['raft?plan={"founders":5', 'its plan is incomplete or invalid'],
  ['raft?beside={"level":"pa', 'the run to compare with is incomplete or invalid'],
  ['raft?seed=20270105123', 'its parameter "seed" is invalid'],
])('#/lab/%s shows no run, and says why', async (rest, why) => {
  const tab = await openTab(`#/lab/${rest}`);
  expect([tab.place.value, tab.problem.value]).toEqual(['damaged', `This link cannot be opened: ${why}.`]);
  expect(tab.url().hash).toContain(rest.slice(0, 4));
});

test('a step ends on an event that is not hidden', async () => {
  const tab = await openTab('#/lab/raft?t=300');
  const times = narrate((tab.shown.value as Shown).diagram, tab.hidden.value).map(({ at }) => at);
  for (let count = 0; count < 20; count++) {
    tab.move(1);
    expect(times).toContain(tab.at.value);
  }
});

test('a step pauses a run that plays', async () => {
  const tab = await openTab('#/lab/gms2-crash?t=50');
  vi.stubGlobal('requestAnimationFrame', () => 0);
  vi.stubGlobal('cancelAnimationFrame', () => {});
  tab.isPlaying.value = true;
  tab.move(-1);
  expect(tab.isPlaying.value).toBe(false);
});

test('the note that a run was added to the answers goes with that run', async () => {
  const tab = await openTab('#/lab/gms2-crash?t=0');
  tab.addRunToAnswer();
  expect(tab.statusText.value).toBe('Added to your answers.');
  tab.rerun({ level: 'gms3' }, 0);
  expect((await settled(tab)).statusText.value).toBe('');
});

test('a saved step of the course opens as that step, unless its rule was edited', async () => {
  // Steps 7 and 8 have the same run.
  const saved = await press(await lesson('course-8'), 'crash', 'n2', 500);
  const text = savedRunText(saved, 7);
  const tab = await openTab('#/lab/order');
  const open = async (file: string): Promise<readonly unknown[]> => {
    await tab.openFiles([new File([file], 'run.json')]);
    await settled(tab);
    return [tab.step.value, tab.shown.value?.request];
  };
  expect(await open(text)).toEqual([7, saved.request]);
  expect(await open(text.replace('"paper"', '"grp"'))).toEqual([undefined, { ...saved.request, level: 'grp' }]);
  expect(await open(savedRunText(saved))).toEqual([undefined, saved.request]);
});

test('a run that fails leaves no older run on screen', async () => {
  const tab = await openTab('#/lab/gms1-calm?t=0');
  tab.rerun({ level: 'gms9' }, 0);
  await settled(tab);
  expect([tab.shown.value, tab.problem.value]).toEqual([undefined, 'no such level: gms9']);
});

test.each([
  ['is shown', undefined, true],
  ['does not replace the plan of a lesson that was opened meanwhile', '#/lab/gms1-calm?t=0', false],
])('a shrunk plan %s', async (_, next, isChanged) => {
  const tab = await openTab('#/lab/gms2-crash?level=gms2&t=0');
  const shrunk = tab.shrink(tab.shown.value?.result.violations[0]?.checker ?? '');
  if (next !== undefined) tab.open(parseRoute(next));
  await shrunk;
  await settled(tab);
  expect([tab.isChanged.value, tab.shown.value?.request]).toEqual([isChanged, tab.request.value]);
});

test('a plan takes at most 1,000 steps, which is what a link can have', async () => {
  const tab = await openTab('#/lab/gms1-calm?t=0');
  const steps = Array.from({ length: 1_001 }, () => ({ type: 'heal', at: 5 }) as const);
  const plan = { founders: 2, settleMs: 10, delayMs: [1, 2], steps } as const;
  tab.rerun({ plan }, 0);
  expect([tab.isChanged.value, tab.problem.value]).toEqual([false, expect.stringContaining('at most 1000')]);
  tab.rerun({ plan: { ...plan, steps: steps.slice(1) } }, 0);
  expect((await share(await settled(tab))).isChanged.value).toBe(true);
});

test('the page opens a run that it has saved, and says if the file gives another run or none', async () => {
  const saved = await press(await lesson('gms1-calm', 'gms3'), 'crash', 'n2', 20);
  const tab = await openTab('#/lab/order');
  const open = async (text: string): Promise<readonly string[]> => {
    await tab.openFiles([new File([text], 'run.json')]);
    await settled(tab);
    return [tab.problem.value, tab.statusText.value];
  };
  const text = savedRunText(saved);
  expect(await open(text)).toEqual(['', '']);
  expect(tab.shown.value?.result.traceHash).toBe(saved.result.traceHash);
  expect(await open(text.replace('"seed": 1', '"seed": 2'))).toEqual(['', expect.stringContaining('differs')]);
  expect((await open(text.replace('gms1-calm', 'mine')))[0]).toContain('Try: grp lab replay run.json');
});

test('a link to a comparison stays in the address bar until both runs are shown', async () => {
  const sender = await openTab('#/lab/gms2-crash?level=gms2&t=0');
  sender.compare();
  sender.rerun({ level: 'gms3' }, 0);
  const { hash } = (await settled(sender)).url();
  const tab = await openTab('#/lab');
  page.location.hash = hash;
  tab.open(parseRoute(hash));
  expect(tab.url().hash).toBe(hash);
  await settled(tab);
  expect([tab.shown.value?.request.level, tab.beside.value?.request.level]).toEqual(['gms3', 'gms2']);
});

test('the page says that recordings are late or missing, and keeps their link', async () => {
  const response = Promise.withResolvers<readonly object[]>();
  const recorded = vi.fn<() => typeof response.promise>().mockReturnValueOnce(response.promise).mockResolvedValue([]);
  const tab = await openTab('#/lab', recorded);
  page.location.hash = '#/lab?from=1000&to=2000';
  tab.open(parseRoute(page.location.hash));
  await vi.advanceTimersByTimeAsync(5_000);
  expect([tab.place.value, tab.problem.value]).toEqual(['run', expect.stringContaining('still waits')]);

  tab.askNodesAgain();
  await settled(tab);
  response.reject(new Error('too late'));
  await vi.advanceTimersByTimeAsync(1_000);
  expect([tab.problem.value, tab.url().hash]).toEqual([
    'No node has a recording of this time.',
    '#/lab?from=1000&to=2000',
  ]);
});
