import { detached } from './edge/context.ts';
import { invariant } from './errors.ts';
import type { Cancel, Clock, Millis } from './ports.ts';

/** The options of `drive`. */
export interface DriveOptions<Input, Effect> {
  readonly machine: Machine<Input, Effect>;
  readonly clock: Clock;
  /** Executes one effect. It can push inputs, which wait for the next step. */
  readonly perform: (effect: Effect) => void;
  /** Called if the machine or an effect has thrown an error, which is a bug. The driver has stopped then. */
  readonly onFatal: (cause: unknown) => void;
  /** Inputs that wait for the next step (default 65,536). More are dropped and counted. */
  readonly inboxMax?: number;
  /**
   * Calls a function at the end of the event-loop turn (`setImmediate` in Node.js), so that one step handles all inputs
   * of the turn. Default: each input causes a step at once.
   */
  readonly defer?: (callback: () => void) => void;
}

/** A running machine. */
export interface Driver<Input> {
  /**
   * Passes an input to the machine. False: it was dropped, because too many are waiting or the driver has stopped.
   * @param isResult the machine waits for this input, so it is accepted however many are waiting
   */
  push(input: Input, isResult?: boolean): boolean;
  /** Stops the driver and drops waiting inputs. Further calls do nothing. */
  stop(): void;
  /** Inputs that were dropped since the start, because too many were waiting. */
  readonly droppedCount: number;
}

/** After this time, a busy machine lets the process do other things, if it has `defer`. */
const turnMsMax = 10;

/**
 * Runs a machine: passes the inputs to it, performs the effects in order, and sets the timer for its next deadline. It
 * never waits for a promise; results arrive as inputs. Steps have no async context, because one step serves many callers.
 */
export function drive<Input, Effect>(options: DriveOptions<Input, Effect>): Driver<Input> {
  const { machine, clock, perform, onFatal, defer, inboxMax = 65_536 } = options;
  let inbox: (Input | Wake)[] = [];
  let state: 'idle' | 'scheduled' | 'busy' | 'stopped' = 'idle';
  let armedAt: Millis | undefined;
  let cancelTimer: Cancel = () => {};
  // Without a getter, because V8 would create a hidden class for each object, and there is a driver for each request.
  const driver = { push: accept, stop, droppedCount: 0 };

  // A function, because TypeScript would otherwise assume that `state` is still 'busy' after `perform`.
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
          perform(effect); // effects must be performed in order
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

/** The input of a machine whose deadline has come. */
export const wake: Wake = { type: 'wake' };

/**
 * The interface of all protocol machines. They receive inputs and the current time, and return effects. A machine reads
 * no clock and uses no network or disk. Its random numbers come from the `Random` that it has received. So the same
 * inputs at the same times with the same seed give the same effects.
 */
export interface Machine<Input, Effect> {
  /** Processes all inputs of one turn, in order. The caller performs the effects in order before the next step. */
  step(inputs: readonly (Input | Wake)[], now: Millis): readonly Effect[];
  /** When the machine needs a `wake`; undefined: not at the moment. It can be in the past. */
  nextDeadline(): Millis | undefined;
}
