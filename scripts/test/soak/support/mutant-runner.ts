import { TestRunner, type RunnerTestCase } from 'vitest';

/** What a worker of `npm run soak -- mutants` sends back with each test. */
export interface MutantReport {
  /** The changes that this test reaches. */
  readonly reached: readonly number[];
  /** The changes with which this test fails, and no earlier one. */
  readonly noticed: readonly number[];
}

declare module 'vitest' {
  interface TaskMeta {
    mutants?: MutantReport;
  }
}

/** Tests that take longer are too slow to be repeated with every change. */
const testMsMax = Number(process.env['GRP_MUTANT_TEST_MS']);
const none = -1;
/** Tests wait for virtual time only. If the thread has nothing to do for so long, the test has stopped for ever. */
const idleMsMax = 200;
// Tests may replace the global timers.
const { setInterval, clearInterval } = globalThis;

const noticedBefore = new Set<number>();
let reached = new Set<number>();
let active = none;
let [endsAt, calls] = [Infinity, 0];

Object.assign(globalThis, {
  /** The changed files ask this at every place that can change. */
  isMutant(id: number): boolean {
    if (active === none) reached.add(id);
    // The change may have made a loop endless.
    if (++calls % 1_024 === 0 && processorMs() > endsAt) throw new Error('the test takes too long');
    return id === active;
  },
});

/** Runs each test once as it is, and then once with each change that it reaches and that no test has noticed. */
// oxlint-disable-next-line import/no-default-export -- vitest loads it by this name
export default class MutantRunner extends TestRunner {
  async runTask(test: RunnerTestCase): Promise<void> {
    const run = TestRunner.getTestFn(test);
    [reached, active, endsAt] = [new Set(), none, Infinity];
    const begunAt = processorMs();
    await run();
    const noticed: number[] = [];
    test.meta.mutants = { reached: [...reached], noticed };
    const begunAgainAt = processorMs();
    // The second time is the usual one, because the code was compiled before.
    if (begunAgainAt - begunAt > 5 * testMsMax || !(await passes(run, 5 * testMsMax))) return;
    const ms = processorMs() - begunAgainAt;
    if (ms > testMsMax) return;
    for (const id of [...reached].filter((one) => !noticedBefore.has(one))) {
      active = id;
      if (await passes(run, ms)) continue;
      noticed.push(id);
      noticedBefore.add(id);
    }
    active = none;
  }
}

/** CPU time of this thread. */
function processorMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}

async function passes(run: () => unknown, usualMs: number): Promise<boolean> {
  endsAt = processorMs() + 100 + 10 * usualMs;
  const idleMs = (): number => performance.eventLoopUtilization().idle;
  const idleBefore = idleMs();
  const { promise: stopped, resolve } = Promise.withResolvers<boolean>();
  const timer = setInterval(() => {
    if (idleMs() - idleBefore > idleMsMax || processorMs() > endsAt) resolve(false);
  }, 20);
  const result = (async () => run())().then(
    () => true,
    () => false,
  );
  const isPassed = await Promise.race([result, stopped]);
  clearInterval(timer);
  return isPassed;
}
