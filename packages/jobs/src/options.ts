import type { AnyLogger, Clock, Millis } from '@grp/core';
import { jobError } from './errors.ts';
import type { JobNews } from './machine.ts';
import { checkName } from './records.ts';
import { parseSchedule, type ScheduleText } from './schedule.ts';
import type { JobPolicy, JobRun } from './state.ts';

/** The options of `openJobs`. */
export interface JobsOptions {
  /** The name of this host in lists (default: the name of the computer). */
  readonly host?: string | undefined;
  /** Properties of this host, for the job option `on`. */
  readonly tags?: Readonly<Record<string, string>> | undefined;
  /** Seconds after which another host takes over if this one crashes (default 10). */
  readonly ttl?: number | undefined;
  /**
   * Seconds for which a job may block the event loop, as with `execSync`, without losing its run (default 120). A thread
   * renews the lease meanwhile. 0: no thread.
   */
  readonly blockLimit?: number | undefined;
  /** Gets the start and end of each attempt, warnings, and errors unless there is `onError`. It can be pino's, or `console`. */
  readonly logger?: AnyLogger | undefined;
  /**
   * Called when a job fails, is lost, does not return or has no host, or the store cannot be reached (default: a line
   * of `logger`, or else a warning of the process).
   */
  readonly onError?: ((error: unknown, job: string | undefined) => void) | undefined;
  /**
   * Called when a job begins to fail, after all its retries, and when it works again. Only the host that notes the end
   * of the run calls it.
   */
  readonly onChange?: ((news: JobNews) => void) | undefined;
  readonly clock?: Clock | undefined;
}

/** The options of a job. Times are in seconds. */
export interface JobOptions extends ScheduleText {
  /**
   * A run is due while the last one still works. `wait` (default): it begins after that one; if several are due, only
   * the last. `skip`: it is left out. `stop`: the old one is stopped.
   */
  readonly overlap?: JobPolicy['overlap'] | undefined;
  /** Runs that were due while no host was running: do the `last` one (default), `all` of them in order, or `none`. */
  readonly missed?: JobPolicy['missed'] | undefined;
  /** Leave out a run that is later than this (default: no limit). */
  readonly notLaterThan?: number | undefined;
  /** How often a run that fails is tried again, on any host (default 0). */
  readonly retries?: number | undefined;
  /** The pause before the first retry (default 10). It doubles each time, up to an hour. */
  readonly retryPause?: number | undefined;
  /** The host crashes during a run. `again` (default): another host begins it anew. `report`: it counts as crashed. */
  readonly afterCrash?: JobPolicy['afterCrash'] | undefined;
  /** `signal` aborts after this time, and the run has failed (default: no limit). */
  readonly timeLimit?: number | undefined;
  /** Run the job only on hosts with all these tags. */
  readonly on?: Readonly<Record<string, string>> | undefined;
}

/** What a job's function gets. */
export interface JobContext {
  /** Aborts when this host may no longer run the job. Stop the work then: the run is not done, even if you return. */
  readonly signal: AbortSignal;
  readonly run: JobRun & {
    readonly name: string;
    /** Greater for each attempt. Send it to other systems, so that they can refuse an older attempt. */
    readonly token: number;
  };
}

/** A job's function. A text that it returns is kept as the output of the run. */
export type JobFunction = (context: JobContext) => unknown;

/** The options of `close`. */
export interface CloseOptions {
  /** Seconds for which running jobs may continue before their signals abort (default 0). */
  readonly wait?: number | undefined;
}

const choices = {
  overlap: ['wait', 'skip', 'stop'],
  missed: ['last', 'all', 'none'],
  afterCrash: ['again', 'report'],
} as const;
const amounts = ['notLaterThan', 'retries', 'retryPause', 'timeLimit'] as const;
/** All options of a job. With a misspelled `timeZone`, it would run at a wrong time. */
const known: ReadonlySet<string> = new Set(['cron', 'timeZone', ...Object.keys(choices), ...amounts, 'on']);

/**
 * Checks a job as `schedule` does, without a store.
 * @throws GrpError JOB_NAME_INVALID, JOB_SCHEDULE_INVALID, JOB_TIME_ZONE_INVALID, JOB_OPTION_INVALID
 */
export function checkJob(name: string, options: JobOptions): void {
  checkName(name);
  policyOf(name, options);
  parseSchedule(options);
}

/** @throws GrpError JOB_OPTION_INVALID */
export function policyOf(name: string, options: JobOptions): JobPolicy {
  const wrong = (option: string, problem: string): Error =>
    jobError('JOB_OPTION_INVALID', { context: { option, name, problem } });
  for (const [option, allowed] of Object.entries(choices)) {
    const value = options[option as keyof typeof choices];
    if (value !== undefined && !(allowed as readonly string[]).includes(value))
      throw wrong(option, `use ${allowed.join(', ')}`);
  }
  const unknown = Object.keys(options).find((option) => !known.has(option));
  if (unknown !== undefined) throw wrong(unknown, `there is no such option; use ${[...known].join(', ')}`);
  for (const option of amounts) {
    const value = options[option];
    if (value !== undefined && !(value >= 0 && value <= 2_000_000))
      throw wrong(option, 'use a number from 0 to 2000000');
  }
  const { overlap = 'wait', missed = 'last', afterCrash = 'again', retries = 0, retryPause = 10 } = options;
  const notLaterThan: Millis = (options.notLaterThan ?? Infinity) * 1_000;
  return { overlap, missed, afterCrash, retries, retryPause: retryPause * 1_000, notLaterThan };
}

/** Seconds of `openJobs` or `close`, in ms. @throws GrpError JOB_TIME_INVALID */
export function millisOf(option: string, seconds: number): Millis {
  if (seconds >= 0) return seconds * 1_000;
  throw jobError('JOB_TIME_INVALID', { context: { option, value: String(seconds) } });
}
