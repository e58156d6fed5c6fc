// The `Machine` interface, which grp's protocols implement, and `drive`, the loop that runs a machine.
//
// A machine does no I/O, which lets the same code run in production and in the deterministic simulator. The driver
// connects it to the outside world. It collects inputs in an inbox, passes them to `step` as a batch, performs the
// returned effects in order, and sets one timer for the machine's next deadline.
//
// The driver is in one of four states:
// - `idle`: the inbox is empty. The next input or the timer starts a run, either immediately or through `defer`.
// - `scheduled`: a run has been requested through `defer`, and further inputs join its batch.
// - `busy`: a run is in progress. Inputs that its effects push wait for the next step, so steps are never nested.
// - `stopped`: `stop` was called, or the machine or an effect has thrown. This state is final.
import { detached } from './edge/context.ts';
import { invariant } from './errors.ts';
import type { Cancel, Clock, Millis } from './ports.ts';

/** The options of `drive`. */
export interface DriveOptions<Input, Effect> {
  readonly machine: Machine<Input, Effect>;
  readonly clock: Clock;
  /** Executes one effect. It can push inputs, which wait for the next step. */
  readonly perform: (effect: Effect) => void;
  /** Called if the machine or an effect throws, which indicates a bug. The driver has already stopped at that point. */
  readonly onFatal: (cause: unknown) => void;
  /** How many inputs may wait for the next step (default 65,536). Further inputs are dropped and counted. */
  readonly inboxMax?: number;
  /**
   * Schedules a callback for the end of the event-loop turn (`setImmediate` in Node.js), so that one step handles all
   * inputs of that turn. By default, each input causes a step immediately.
   */
  readonly defer?: (callback: () => void) => void;
}

/** A running machine. */
export interface Driver<Input> {
  /**
   * Passes an input to the machine. Returns false if it was dropped, because the inbox is full or the driver has
   * stopped.
   * @param isResult marks an input that the machine is waiting for, such as the result of an effect. It is accepted
   * even if the inbox is full.
   */
  push(input: Input, isResult?: boolean): boolean;
  /** Stops the driver and drops waiting inputs. Further calls do nothing. */
  stop(): void;
  /** How many inputs have been dropped because the inbox was full. */
  readonly droppedCount: number;
}

/** With `defer`, a run that has lasted this long yields to the event loop before its next step. */
const turnMsMax = 10;

/**
 * Runs a machine: passes inputs to it, performs its effects in order, and sets a timer for its next deadline. The
 * driver never awaits an effect, so push the result of asynchronous work as a new input. Steps run outside any async
 * context (`AsyncLocalStorage`), because one step can serve many callers.
 */
export function drive<Input, Effect>(options: DriveOptions<Input, Effect>): Driver<Input> {
  const { machine, clock, perform, onFatal, defer, inboxMax = 65_536 } = options;
  let inbox: (Input | Wake)[] = [];
  let state: 'idle' | 'scheduled' | 'busy' | 'stopped' = 'idle';
  let armedAt: Millis | undefined;
  let cancelTimer: Cancel = () => {};
  // `droppedCount` is a plain field because a getter would make V8 create a hidden class for each driver, and clients
  // create a driver for every request.
  const driver = { push: accept, stop, droppedCount: 0 };

  // This is a function because TypeScript would otherwise assume that `state` is still 'busy' after `perform`.
  const isStopped = (): boolean => state === 'stopped';

  function accept(input: Input | Wake, isResult = false): boolean {
    if (state === 'stopped') return false;
    if (inbox.length >= inboxMax && !isResult) {
      driver.droppedCount++;
      return false;
    }
    inbox.push(input);
    if (state === 'idle') {
      if (defer === undefined) detached(run);
      else {
        state = 'scheduled';
        detached(() => defer(run));
      }
    }
    return true;
  }

  function run(): void {
    if (state === 'stopped') return;
    state = 'busy';
    const began = clock.now();
    try {
      while (inbox.length > 0) {
        if (defer !== undefined && clock.now() - began > turnMsMax) {
          state = 'scheduled';
          return defer(run);
        }
        const inputs = inbox;
        inbox = [];
        for (const effect of machine.step(inputs, clock.now())) {
          perform(effect);
          if (isStopped()) return;
        }
      }
      if (isStopped()) return;
      arm(machine.nextDeadline());
      state = 'idle';
    } catch (cause) {
      stop();
      onFatal(cause);
    }
  }

  /** Moves the timer to `at`, or cancels it if `at` is undefined. */
  function arm(at: Millis | undefined): void {
    if (at === armedAt) return;
    cancelTimer();
    armedAt = at;
    if (at === undefined) return;
    invariant(!Number.isNaN(at), 'a deadline is a number');
    cancelTimer = clock.wakeAt(at, () => {
      armedAt = undefined;
      accept(wake);
    });
  }

  function stop(): void {
    state = 'stopped';
    inbox = [];
    cancelTimer();
    armedAt = undefined;
  }

  arm(machine.nextDeadline());
  return driver;
}

/** Tells a machine that its deadline has come. */
export interface Wake {
  readonly type: 'wake';
}

/** The input that the driver passes to a machine when its deadline has come. */
export const wake: Wake = { type: 'wake' };

/**
 * A protocol as a deterministic state machine. It receives inputs and the current time, and returns effects, such as
 * "send this message". It never reads a clock or uses the network or a disk, and it takes random numbers from a
 * `Random` that it was given. The same inputs, times and seed therefore always produce the same effects.
 */
export interface Machine<Input, Effect> {
  /** Processes all inputs of one turn, in order. The caller performs the effects in order before the next step. */
  step(inputs: readonly (Input | Wake)[], now: Millis): readonly Effect[];
  /** Returns when the machine next needs a `wake` input, which may be in the past, or undefined if it needs none. */
  nextDeadline(): Millis | undefined;
}
