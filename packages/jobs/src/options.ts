import type { AnyLogger, Clock, Millis } from '@grp/core';
import { checkOptions, checkValue, is, openChecks, type OptionChecks } from '@grp/core/edge';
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
  /** After this time, another host takes over if this one crashes (default 10 s). It is rounded up to whole seconds. */
  readonly ttlMs?: number | undefined;
  /** @deprecated Use `ttlMs`. This one is in seconds. */
  readonly ttl?: number | undefined;
  /**
   * How long a job may block the event loop, as with `execSync`, without losing its run (default 120 s). A thread
   * renews the lease meanwhile. 0: no thread.
   */
  readonly blockLimitMs?: number | undefined;
  /** @deprecated Use `blockLimitMs`. This one is in seconds. */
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
  /** If it has aborted, `openJobs` throws its reason. It has no effect on jobs that are open. */
  readonly signal?: AbortSignal | undefined;
  readonly clock?: Clock | undefined;
}

/** The options of a job. */
export interface JobOptions extends ScheduleText {
  /**
   * A run is due while the last one still works. `wait` (default): it begins after that one; if several are due, only
   * the last. `skip`: it is left out. `stop`: the old one is stopped.
   */
  readonly overlap?: JobPolicy['overlap'] | undefined;
  /** Runs that were due while no host was running: do the `last` one (default), `all` of them in order, or `none`. */
  readonly missed?: JobPolicy['missed'] | undefined;
  /** Leave out a run that is later than this (default: no limit). */
  readonly notLaterThanMs?: number | undefined;
  /** @deprecated Use `notLaterThanMs`. This one is in seconds. */
  readonly notLaterThan?: number | undefined;
  /** How often a run that fails is tried again, on any host (default 0). */
  readonly retries?: number | undefined;
  /** The pause before the first retry (default 10 s). It doubles each time, up to an hour. */
  readonly retryPauseMs?: number | undefined;
  /** @deprecated Use `retryPauseMs`. This one is in seconds. */
  readonly retryPause?: number | undefined;
  /** The host crashes during a run. `again` (default): another host begins it anew. `report`: it counts as crashed. */
  readonly afterCrash?: JobPolicy['afterCrash'] | undefined;
  /** `signal` aborts after this time, and the run has failed (default: no limit). */
  readonly timeLimitMs?: number | undefined;
  /** @deprecated Use `timeLimitMs`. This one is in seconds. */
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
  /** How long running jobs may continue before their signals abort (default 0). */
  readonly waitMs?: number | undefined;
  /** @deprecated Use `waitMs`. This one is in seconds. */
  readonly wait?: number | undefined;
}

const choices = {
  overlap: ['wait', 'skip', 'stop'],
  missed: ['last', 'all', 'none'],
  afterCrash: ['again', 'report'],
} as const;
const durations = ['notLaterThan', 'retryPause', 'timeLimit'] as const;
const amountMax = 2_000_000;
/** All options of a job. With a misspelled `timeZone`, it would run at a wrong time. */
const known = ['cron', 'timeZone', ...Object.keys(choices), ...durations.map((name) => `${name}Ms`), 'retries', 'on'];

/**
 * Checks a job as `schedule` does, without a store.
 * @throws GrpError JOB_NAME_INVALID, JOB_SCHEDULE_INVALID, JOB_TIME_ZONE_INVALID, JOB_OPTION_INVALID
 */
export function checkJob(name: string, options: JobOptions): void {
  checkName(name);
  checkValue('A job', 'its options', options, is.recordOf(is.anything));
  resolvePolicy(name, options);
  parseSchedule(options);
}

/** @throws GrpError JOB_OPTION_INVALID */
export function resolvePolicy(name: string, options: JobOptions): JobPolicy {
  const wrong = (option: string, problem: string): Error =>
    jobError('JOB_OPTION_INVALID', { context: { option, name, problem } });
  for (const [option, allowed] of Object.entries(choices)) {
    const value = options[option as keyof typeof choices];
    if (value !== undefined && !(allowed as readonly string[]).includes(value))
      throw wrong(option, `use ${allowed.join(', ')}`);
  }
  const unknown = Object.keys(options).find((option) => !known.includes(option) && !known.includes(`${option}Ms`));
  if (unknown !== undefined) throw wrong(unknown, `there is no such option; use ${known.join(', ')}`);
  const checkAmount = (option: keyof JobOptions, max: number): void => {
    const value = options[option] ?? 0;
    if (!(isAmount(value) && Number(value) <= max)) throw wrong(option, `use a number from 0 to ${max}`);
  };
  checkAmount('retries', amountMax);
  for (const option of durations) {
    checkAmount(option, amountMax);
    checkAmount(`${option}Ms`, amountMax * 1_000);
    if (options[option] !== undefined && options[`${option}Ms`] !== undefined)
      throw wrong(option, `leave it out, because the job has ${option}Ms`);
  }
  if (!tagsCheck.holds(options.on ?? {})) throw wrong('on', "use tags with their values, such as { disk: 'large' }");
  const { overlap = 'wait', missed = 'last', afterCrash = 'again', retries = 0 } = options;
  const notLaterThan = jobMillis(options, 'notLaterThan') ?? Infinity;
  // `null` has always meant no pause.
  const retryPause = jobMillis(options, 'retryPause') ?? (options.retryPause === null ? 0 : 10_000);
  return { overlap, missed, afterCrash, retries, retryPause, notLaterThan };
}

/** A duration of a job that `resolvePolicy` has checked, under either of its names. */
export function jobMillis(options: JobOptions, name: (typeof durations)[number]): Millis | undefined {
  const ms = options[`${name}Ms`] ?? undefined;
  const seconds = options[name] ?? undefined;
  const [value, factor] = ms === undefined ? [seconds, 1_000] : [ms, 1];
  return value === undefined ? undefined : value * factor;
}

/** Programs also pass numbers as they get them from the environment. */
function isAmount(value: unknown): boolean {
  return (typeof value === 'number' || typeof value === 'string') && Number(value) >= 0;
}

const tagsCheck = is.recordOf(is.anything);

const jobsChecks: OptionChecks<JobsOptions> = {
  ...openChecks,
  host: is.either(is.string, is.number()),
  tags: tagsCheck,
  ttlMs: is.anything,
  ttl: is.anything,
  blockLimitMs: is.anything,
  blockLimit: is.anything,
  onChange: is.function,
  clock: is.objectWith('now', 'wallMs', 'wakeAt'),
};

/** The options of `openJobs`, checked and with their defaults. @throws GrpError ARGUMENT_INVALID, JOB_TIME_INVALID */
export function resolveOptions(
  given: JobsOptions,
): JobsOptions & { readonly ttlMs: Millis; readonly blockLimitMs: Millis } {
  const options = checkOptions('openJobs', given, jobsChecks);
  const ttlMs = resolveMillis('ttl', options.ttlMs, options.ttl) ?? 10_000;
  if (ttlMs === 0 || ttlMs === Infinity)
    throw jobError('JOB_TIME_INVALID', { context: { option: 'ttlMs', value: ttlMs }, hint: 'Use a time above 0.' });
  const blockLimitMs = resolveMillis('blockLimit', options.blockLimitMs, options.blockLimit) ?? 120_000;
  return { ...options, tags: { ...options.tags }, ttlMs, blockLimitMs };
}

/** @throws GrpError ARGUMENT_INVALID, JOB_TIME_INVALID */
export function closeWaitMs(given: CloseOptions | undefined): Millis {
  // As a listener for a signal of the process, `close` gets its name.
  if (typeof given === 'string') return 0;
  const { waitMs, wait } = checkOptions('jobs.close', given, { waitMs: is.anything, wait: is.anything });
  return resolveMillis('wait', waitMs, wait) ?? 0;
}

/** A duration that has a name for ms, and an older one for seconds. @throws GrpError JOB_TIME_INVALID */
function resolveMillis(name: string, ms: number | undefined, seconds: number | undefined): Millis | undefined {
  const [option, value, factor] = (ms ?? undefined) === undefined ? [name, seconds, 1_000] : [`${name}Ms`, ms, 1];
  if (value === undefined || value === null) return undefined;
  const shown = typeof value === 'object' ? 'an object' : String(value);
  if (!isAmount(value)) throw jobError('JOB_TIME_INVALID', { context: { option, value: shown } });
  if (factor === 1 && seconds !== undefined)
    throw jobError('JOB_TIME_INVALID', { context: { option, value: shown }, hint: `Leave out ${name} beside it.` });
  return value * factor;
}
