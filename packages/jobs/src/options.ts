// The options of `openJobs`, of a job and of `close`, with their validation and defaults.
//
// A "run" is one occurrence of a job, such as last night's report. It consists of one or more "attempts", each of which
// calls the job's function on one host. A job's "policy" is the options that govern late, overlapping and failed runs.
import type { AnyLogger, Clock, Millis } from '@grp/core';
import { checkOptions, is, openChecks, type OptionChecks } from '@grp/core/internal';
import type { JobNews } from './machine.ts';
import { checkName } from './records.ts';
import { parseSchedule, type ScheduleText } from './schedule.ts';
import type { JobPolicy, JobRun } from './state.ts';
import { refuseUnclear } from './unclear.ts';

/** The options of `openJobs`. */
export interface JobsOptions {
  /** The name under which this host appears in lists of jobs and runs (default: the computer's host name). */
  readonly host?: string | undefined;
  /** Properties of this host, such as `{ disk: 'large' }`. A job can require them with its option `on`. */
  readonly tags?: Readonly<Record<string, string>> | undefined;
  /**
   * The time to live of this host's lease. If this host crashes, another host takes over its runs after this long
   * (default 10 s). It is rounded up to whole seconds.
   */
  readonly ttlMs?: number | undefined;
  /**
   * How long a job may block the event loop, for example with `execSync`, without losing its run (default 120 s). A
   * worker thread renews the lease in the meantime. Use 0 to turn that thread off.
   */
  readonly blockLimitMs?: number | undefined;
  /**
   * Logs warnings and the start and end of each attempt. It also logs errors, unless `onError` is given. You can pass a
   * pino logger or `console`.
   */
  readonly logger?: AnyLogger | undefined;
  /**
   * Called when a job's function fails, when this host loses its lease during a run, when a function does not return
   * although its signal has aborted, when no host with the required tags begins a run, and when the store cannot be
   * reached. By default, the error goes to `logger` or, without a logger, becomes a process warning.
   */
  readonly onError?: ((error: unknown, job: string | undefined) => void) | undefined;
  /**
   * Called when a job starts failing, after its retries are used up, and when it works again. It is called on only one
   * host: the one that records the change in the store.
   */
  readonly onChange?: ((news: JobNews) => void) | undefined;
  /** If this signal is already aborted, `openJobs` throws its reason. Aborting it later has no effect. */
  readonly signal?: AbortSignal | undefined;
  readonly clock?: Clock | undefined;
}

/** The options of a job. */
export interface JobOptions extends ScheduleText {
  /**
   * What to do when a run becomes due while the previous run is still in progress:
   * - `wait` (default): begin it afterwards. If several runs are due by then, `missed` decides which take place.
   * - `skip`: leave out the new run.
   * - `stop`: stop the previous run.
   */
  readonly overlap?: JobPolicy['overlap'] | undefined;
  /**
   * Which runs to make up if they became due while no host could begin them: the `last` one (default), `all` of them in
   * order, or `none`. With `none`, a run still begins if it is at most a minute late.
   */
  readonly missed?: JobPolicy['missed'] | undefined;
  /** A run is left out if it cannot begin within this long after its scheduled time (default: no limit). */
  readonly notLaterThanMs?: number | undefined;
  /** How many times a failed run is retried, on any host (default 0). */
  readonly retries?: number | undefined;
  /** The pause before the first retry (default 10 s). It doubles each time, up to an hour. */
  readonly retryPauseMs?: number | undefined;
  /**
   * What to do when a host crashes or is closed during a run. With `again` (default), another host restarts the run
   * from the beginning, but the run is given up after its third crash. With `report`, the run ends with the result
   * `crashed` or `stopped`, and the job is failing.
   */
  readonly afterCrash?: JobPolicy['afterCrash'] | undefined;
  /** If an attempt takes longer than this, its `signal` aborts and the attempt fails (default: no limit). */
  readonly timeLimitMs?: number | undefined;
  /** Run the job only on hosts with all these tags. */
  readonly on?: Readonly<Record<string, string>> | undefined;
}

/** The argument of a job's function. */
export interface JobContext {
  /**
   * Aborts when this host may no longer run the job, and the function should then stop its work. A function that has
   * read this property may have returned early because of the abort. So its aborted attempt is treated as unfinished,
   * even if it returns normally.
   */
  readonly signal: AbortSignal;
  readonly run: JobRun & {
    readonly name: string;
    /** A fencing token, which increases with each attempt. Other systems can use it to refuse an older attempt. */
    readonly token: number;
  };
}

/** A job's function. If it returns a string, the last 4,000 characters are stored as the output of the run. */
export type JobFunction = (context: JobContext) => unknown;

/** The options of `close`. */
export interface CloseOptions {
  /** How long running jobs may continue before their signals abort (default 0). */
  readonly waitMs?: number | undefined;
}

/** The upper limit of a job's durations is about 23 days. */
const durationCheck = is.number({ min: 0, max: 2_000_000_000 });
const tagsCheck = is.recordOf(is.anything);

const jobChecks: OptionChecks<JobOptions> = {
  // `parseSchedule` checks these two.
  cron: is.anything,
  timeZone: is.anything,
  overlap: is.oneOf('wait', 'skip', 'stop'),
  missed: is.oneOf('last', 'all', 'none'),
  afterCrash: is.oneOf('again', 'report'),
  notLaterThanMs: durationCheck,
  retryPauseMs: durationCheck,
  timeLimitMs: durationCheck,
  retries: is.whole({ max: 2_000_000 }),
  on: tagsCheck,
};

/**
 * Validates a job without a store, and returns its normalized options.
 * @throws GrpError JOB_NAME_INVALID, JOB_SCHEDULE_INVALID, JOB_TIME_ZONE_INVALID, ARGUMENT_INVALID, OPTION_UNKNOWN, and
 *   the errors of `refuseUnclear`
 */
export function validateJob(name: string, given: JobOptions): JobOptions {
  checkName(name);
  const options = checkOptions(`The job ${name}`, given, jobChecks);
  parseSchedule(options);
  refuseUnclear(options);
  return options;
}

/** Returns the policy of a job whose options have been validated, with the defaults filled in. */
export function resolvePolicy(options: JobOptions): JobPolicy {
  const { overlap = 'wait', missed = 'last', afterCrash = 'again', retries = 0 } = options;
  const { retryPauseMs: retryPause = 10_000, notLaterThanMs: notLaterThan = Infinity } = options;
  return { overlap, missed, afterCrash, retries, retryPause, notLaterThan };
}

const jobsChecks: OptionChecks<JobsOptions> = {
  ...openChecks,
  host: is.either(is.string, is.number()),
  tags: tagsCheck,
  ttlMs: is.number({ min: 1 }),
  blockLimitMs: is.duration,
  onChange: is.function,
  clock: is.objectWith('now', 'wallMs', 'wakeAt'),
};

/**
 * Validates the options of `openJobs` and fills in the defaults.
 * @throws GrpError ARGUMENT_INVALID, OPTION_UNKNOWN
 */
export function resolveOptions(
  given: JobsOptions,
): JobsOptions & { readonly ttlMs: Millis; readonly blockLimitMs: Millis } {
  const options = checkOptions('openJobs', given, jobsChecks);
  const { tags, ttlMs = 10_000, blockLimitMs = 120_000 } = options;
  return { ...options, tags: { ...tags }, ttlMs, blockLimitMs };
}

/**
 * Validates the options of `close`, and returns how long running jobs may continue.
 * @throws GrpError ARGUMENT_INVALID, OPTION_UNKNOWN
 */
export function closeWaitMs(given: CloseOptions | undefined): Millis {
  return checkOptions('jobs.close', given, { waitMs: is.duration }).waitMs ?? 0;
}
