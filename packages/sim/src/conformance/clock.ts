// The conformance suite for `Clock`. It checks that monotonic time never goes back, and that the timers of `wakeAt`
// fire once, in order, never early and never after they were cancelled. The cases also run in real time on busy
// machines, so they allow timers to be late. See suite.ts for the harness.
import type { Clock } from '@grp/core';
import {
  check,
  checkEqual,
  pass,
  runSuite,
  until,
  type Cases,
  type CasesByFeature,
  type Environment,
  type SuiteOptions,
} from './suite.ts';

/**
 * The optional feature of a clock. `punctual` means that timers fire less than 100 ms late, which a real clock cannot
 * guarantee on a busy machine.
 */
export type ClockFeature = 'punctual';

/** The environment that `open` must return for `clockConformance`. */
export interface OpenClock extends Environment {
  readonly clock: Clock;
}

/** Registers the tests that an implementation of the `Clock` interface must pass, using `options.test`. */
export function clockConformance(options: SuiteOptions<ClockFeature, OpenClock>): void {
  runSuite(options, cases, optionalCases);
}

const cases: Cases<OpenClock> = {
  async 'never goes back, and advances'(opened) {
    const { clock } = opened;
    const startedAt = clock.now();
    let last = startedAt;
    for (let step = 0; step < 20; step++) {
      await pass(opened, 2);
      check(clock.now() >= last, 'time does not go back');
      last = clock.now();
    }
    check(last > startedAt, 'time passes');
  },
  'shows a wall clock in ms since 1970': ({ clock }) =>
    check(clock.wallMs() > 1_577_836_800_000, 'the wall clock is after 2020'),
  async 'wakes once, and not early'(opened) {
    const { clock } = opened;
    const heard: number[] = [];
    const times = [3, 1.25, 20, 7.5, 12.0625, 1 / 3].map((ms) => clock.now() + ms);
    for (const at of times) clock.wakeAt(at, () => heard.push(clock.now() - at));
    checkEqual(heard.length, 0, 'wakeAt returns before any callback');
    await until(opened, () => heard.length >= times.length, 'every wake-up comes');
    await pass(opened, 30);
    checkEqual(heard.length, times.length, 'a wake-up comes once');
    check(
      heard.every((lateMs) => lateMs >= 0),
      'a wake-up is never early',
    );
  },
  async 'wakes soon, but not at once, when the time has passed'(opened) {
    const { clock } = opened;
    let heard = 0;
    for (const at of [clock.now(), clock.now() - 1_000, -Infinity]) clock.wakeAt(at, () => heard++);
    checkEqual(heard, 0, 'wakeAt never calls back during the call');
    await until(opened, () => heard === 3, 'a wake-up in the past comes', 500);
  },
  async 'keeps the order of different times'(opened) {
    const { clock } = opened;
    const heard: number[] = [];
    // If the process stalls, several timers become overdue together and may fire in any order. So retry with wider gaps
    // between the timers. A broken clock fails with every gap.
    for (const gapMs of [10, 50, 200, 500]) {
      const startedAt = clock.now();
      heard.length = 0;
      for (const place of [5, 1, 3, 2, 4]) clock.wakeAt(startedAt + place * gapMs, () => heard.push(place));
      await until(opened, () => heard.length === 5, 'every wake-up comes');
      if (heard.every((place, at) => place === at + 1)) break;
    }
    checkEqual(heard, [1, 2, 3, 4, 5], 'earlier wake-ups come first');
  },
  async 'cancels, as often as asked'(opened) {
    const { clock } = opened;
    let heard = 0;
    const cancel = clock.wakeAt(clock.now() + 5, () => heard++);
    cancel();
    cancel();
    let later = 0;
    const cancelLater = clock.wakeAt(clock.now() + 1, () => later++);
    await until(opened, () => later === 1, 'the other wake-up comes');
    cancelLater(); // Cancelling a timer that has already fired must be harmless.
    await pass(opened, 20);
    checkEqual([heard, later], [0, 1], 'a cancelled wake-up does not come');
  },
  async 'lets a callback set and cancel others'(opened) {
    const { clock } = opened;
    let count = 0;
    let cancelled = 0;
    // The second callback of the chain cancels this timer. The delay is long enough for that even on a busy machine.
    const victimMs = 300;
    const victim = clock.wakeAt(clock.now() + victimMs, () => cancelled++);
    const again = (): void => {
      if (++count === 2) victim();
      if (count < 10) clock.wakeAt(clock.now() + 1, again);
    };
    clock.wakeAt(clock.now(), again);
    await until(opened, () => count === 10, 'a chain of wake-ups continues');
    await pass(opened, victimMs + 20);
    checkEqual(cancelled, 0, 'a callback cancels another');
  },
};

const optionalCases: CasesByFeature<ClockFeature, OpenClock> = {
  punctual: {
    async 'is punctual'(opened) {
      const { clock } = opened;
      const at = clock.now() + 20;
      let lateMs: number | undefined;
      clock.wakeAt(at, () => (lateMs = clock.now() - at));
      await until(opened, () => lateMs !== undefined, 'the wake-up comes');
      check((lateMs as number) < 100, `a wake-up is not late, but this one was, by ${lateMs} ms`);
    },
  },
};
