// The options of `openJobs`, of a job and of `close`, with their checks and defaults. Each duration has a name for ms, such
// as `ttlMs`, and a deprecated one for seconds, such as `ttl`.
import type { AnyLogger, Clock, Millis } from '@grp/core';
import { checkOptions, checkValue, is, openChecks, warnOnce, type Check, type OptionChecks } from '@grp/core/edge';
import { jobError } from './errors.ts';
import type { JobNews } from './machine.ts';
import { checkName } from './records.ts';
import { parseSchedule, type ScheduleText } from './schedule.ts';
import type { JobPolicy, JobRun } from './state.ts';
import { scheduleWarnings } from './unclear.ts';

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

/** Options with a duration under both of its names. */
type Duration<Name extends string> = { readonly [Option in Name | `${Name}Ms`]?: number | undefined };

const choices = {
  overlap: ['wait', 'skip', 'stop'],
  missed: ['last', 'all', 'none'],
  afterCrash: ['again', 'report'],
} as const;
const durations = ['notLaterThan', 'retryPause', 'timeLimit'] as const;
const amountMax = 2_000_000;
/** All options of a job. With a misspelled `timeZone`, it would run at a wrong time. */
const known = ['cron', 'timeZone', ...Object.keys(choices), ...durations.map((name) => `${name}Ms`), 'retries', 'on'];

const tagsCheck = is.recordOf(is.anything);
const onCheck = is.such("tags with their values, such as { disk: 'large' }", (value) => tagsCheck.holds(value ?? {}));
const choiceCheck = (allowed: readonly unknown[]): Check =>
  is.such(allowed.join(', '), (value) => allowed.includes(value));
const amountCheck = (max: number): Check =>
  is.such(`a number from 0 to ${max}`, (value) => value === null || (isAmount(value) && Number(value) <= max));

/**
 * Checks a job as `schedule` does, without a store. If grp may read the schedule differently from what you mean, as with
 * the time zone `BST`, the process gets a warning.
 * @throws GrpError JOB_NAME_INVALID, JOB_SCHEDULE_INVALID, JOB_TIME_ZONE_INVALID, JOB_OPTION_INVALID
 */
export function checkJob(name: string, options: JobOptions): void {
  validateJob(name, options);
  for (const warning of scheduleWarnings(options)) warnOnce(warning, warning.hint ?? '');
}

/** Like `checkJob`, but without the warnings. It is for a job that will be scheduled, because its logger gets them then. */
export function validateJob(name: string, options: JobOptions): void {
  checkName(name);
  checkValue('A job', 'its options', options, is.recordOf(is.anything));
  resolvePolicy(name, options);
  parseSchedule(options);
}

/** @throws GrpError JOB_OPTION_INVALID */
export function resolvePolicy(name: string, options: JobOptions): JobPolicy {
  checkJobOptions(name, options);
  const { overlap = 'wait', missed = 'last', afterCrash = 'again', retries = 0 } = options;
  const notLaterThan = millisOf(options, 'notLaterThan') ?? Infinity;
  // `null` means no pause.
  const retryPause = millisOf(options, 'retryPause') ?? (options.retryPause === null ? 0 : 10_000);
  return { overlap, missed, afterCrash, retries, retryPause, notLaterThan };
}

/** Unlike `checkOptions`, it throws JOB_OPTION_INVALID, which names the job, and takes numeric strings without a warning. */
function checkJobOptions(name: string, options: JobOptions): void {
  const invalid = (option: string, problem: string): Error =>
    jobError('JOB_OPTION_INVALID', { context: { option, name, problem } });
  const check = (option: string, rule: Check): void => {
    const value = options[option as keyof JobOptions];
    if (value !== undefined && !rule.holds(value)) throw invalid(option, `use ${rule.wanted}`);
  };

  for (const [option, allowed] of Object.entries(choices)) check(option, choiceCheck(allowed));
  const unknown = Object.keys(options).find((option) => !known.includes(option) && !known.includes(`${option}Ms`));
  if (unknown !== undefined) throw invalid(unknown, `there is no such option; use ${known.join(', ')}`);
  check('retries', amountCheck(amountMax));
  for (const option of durations) {
    check(option, amountCheck(amountMax));
    check(`${option}Ms`, amountCheck(amountMax * 1_000));
    const hasBoth = options[option] !== undefined && options[`${option}Ms`] !== undefined;
    if (hasBoth) throw invalid(option, `leave it out, because the job has ${option}Ms`);
  }
  check('on', onCheck);
}

/** A checked duration in ms, under either of its names. */
export function millisOf<Name extends string>(options: Duration<NoInfer<Name>>, name: Name): Millis | undefined {
  const option = givenName(options, name);
  if (option === undefined) return undefined;
  return Number(options[option]) * (option === name ? 1_000 : 1);
}

/** The name under which a duration is given. `null` counts as not given. */
function givenName<Name extends string>(options: Duration<NoInfer<Name>>, name: Name): Name | `${Name}Ms` | undefined {
  return ([`${name}Ms`, name] as const).find((option) => options[option] !== undefined && options[option] !== null);
}

/** Programs also pass numbers as they get them from the environment. */
function isAmount(value: unknown): boolean {
  return (typeof value === 'number' || typeof value === 'string') && Number(value) >= 0;
}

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
  checkDuration(options, 'ttl');
  const ttlMs = millisOf(options, 'ttl') ?? 10_000;
  if (ttlMs === 0 || ttlMs === Infinity) {
    throw jobError('JOB_TIME_INVALID', { context: { option: 'ttlMs', value: ttlMs }, hint: 'Use a time above 0.' });
  }
  checkDuration(options, 'blockLimit');
  const blockLimitMs = millisOf(options, 'blockLimit') ?? 120_000;
  return { ...options, tags: { ...options.tags }, ttlMs, blockLimitMs };
}

/** @throws GrpError ARGUMENT_INVALID, JOB_TIME_INVALID */
export function closeWaitMs(given: CloseOptions | undefined): Millis {
  // As a listener for a signal of the process, `close` gets its name.
  if (typeof given === 'string') return 0;
  const options = checkOptions('jobs.close', given, { waitMs: is.anything, wait: is.anything });
  checkDuration(options, 'wait');
  return millisOf(options, 'wait') ?? 0;
}

/** For the durations of `openJobs` and `close`, which have no upper limit. @throws GrpError JOB_TIME_INVALID */
function checkDuration<Name extends string>(options: Duration<NoInfer<Name>>, name: Name): void {
  const option = givenName(options, name);
  if (option === undefined) return;
  const value = options[option];
  const context = { option, value: typeof value === 'object' ? 'an object' : String(value) };
  if (!isAmount(value)) throw jobError('JOB_TIME_INVALID', { context });
  const hasBoth = option !== name && options[name] !== undefined;
  if (hasBoth) throw jobError('JOB_TIME_INVALID', { context, hint: `Leave out ${name} beside it.` });
}
