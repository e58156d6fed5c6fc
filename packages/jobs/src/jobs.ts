import { hostname } from 'node:os';
import { GrpError, sleep, systemClock, type Cancel, type Clock, type Millis } from '@grp/core';
import { anySignal, sharedAbortController } from '@grp/core/compat';
import { jobError } from './errors.ts';
import { JobsMachine, type HostTime, type JobNews, type JobsEffect, type JobsInput, type JobView } from './machine.ts';
import type { JobStore, JobStoreLease } from './ports.ts';
import * as records from './records.ts';
import { lastDue, type AttemptEnd, type JobPolicy, type JobRun } from './rules.ts';
import { parseSchedule, type ScheduleText } from './schedule.ts';

/** The options of `openJobs`. */
export interface JobsOptions {
  /** The name of this host in lists (default: the name of the computer). */
  readonly host?: string | undefined;
  /** Properties of this host, for the job option `on`. */
  readonly tags?: Readonly<Record<string, string>> | undefined;
  /** Seconds after which another host takes over if this one crashes (default 10). */
  readonly ttl?: number | undefined;
  /** Called when a job fails or is lost, or the store cannot be reached (default: a warning of the process). */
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
  /** Aborts when this host may no longer run the job. Stop the work then. */
  readonly signal: AbortSignal;
  readonly run: JobRun & {
    readonly name: string;
    /** Greater for each attempt. Send it to other systems, so that they can refuse an older attempt. */
    readonly token: number;
  };
}

/** A job's function. A text that it returns is kept as the output of the run. */
export type JobFunction = (context: JobContext) => unknown;

interface Scheduled {
  readonly work: JobFunction;
  readonly timeLimit: number | undefined;
  abort?: AbortController;
}

const ttlDefault = 10;
/** The machine looks at the clock at least this often, because the clock may be changed. */
const lookMs = 5_000;
const clockMs = 10_000;
const retryMs = 1_000;
/** How long `close` waits until the store knows how the last runs have ended. */
const closeMs = 3_000;
const outputMax = 4_000;
const choices = {
  overlap: ['wait', 'skip', 'stop'],
  missed: ['last', 'all', 'none'],
  afterCrash: ['again', 'report'],
} as const;
const amounts = ['notLaterThan', 'retries', 'retryPause', 'timeLimit'] as const;
/** All options of a job. With a misspelled `timeZone`, it would run at a wrong time. */
const known: ReadonlySet<string> = new Set(['cron', 'timeZone', ...Object.keys(choices), ...amounts, 'on']);

/** The jobs of this process. */
export class Jobs implements AsyncDisposable {
  readonly #store: JobStore;
  readonly #clock: Clock;
  readonly #options: JobsOptions;
  readonly #machine: JobsMachine;
  readonly #jobs = new Map<string, Scheduled>();
  readonly #inbox: JobsInput[] = [];
  readonly #closed = sharedAbortController();
  #isStepping = false;
  #lease: JobStoreLease | undefined;
  #cancelTimer: Cancel = () => {};
  /** Called after the next step. */
  readonly #onStep: (() => void)[] = [];
  #isAway = false;
  /** The program has closed the store before the jobs, so nothing more can be written. */
  #isStoreClosed = false;
  #closing: Promise<void> | undefined;

  constructor(store: JobStore, options: JobsOptions = {}) {
    this.#store = store;
    this.#options = options;
    this.#clock = options.clock ?? systemClock();
    this.#machine = new JobsMachine(options.host ?? hostname());
    void this.#keep(() => this.#holdLease());
    void this.#keep(() => this.#follow());
  }

  /**
   * Runs a function at the scheduled times, on one of the hosts that schedule a job with this name. If the function
   * throws, the run has failed, and `onError` gets the error.
   * @throws GrpError JOB_NAME_INVALID, JOB_NAME_TWICE, JOB_SCHEDULE_INVALID, JOB_TIME_ZONE_INVALID, JOB_OPTION_INVALID
   */
  readonly schedule = (name: string, options: JobOptions, work: JobFunction): void => {
    this.#define(name, options, work);
  };

  /**
   * For a program that cron starts on each host at the scheduled time. Runs the function if the run of this time is
   * still to be done, and otherwise waits until another host has ended it. So this host takes over if that one crashes.
   * Returns the last run; undefined: the job is paused and has never run.
   * @throws GrpError as `schedule`; JOB_STOPPED if the jobs are closed meanwhile
   */
  async once(name: string, options: JobOptions, work: JobFunction): Promise<JobRun | undefined> {
    const due = lastDue(parseSchedule(options), this.#clock.wallMs()) ?? 0;
    this.#define(name, options, work, due);
    while (!this.#machine.isOver(name, due, this.#time())) {
      if (this.#closed.signal.aborted) throw jobError('JOB_STOPPED', { context: { name } });
      await this.#nextStep();
    }
    return this.#machine.lastRun(name);
  }

  #define(name: string, options: JobOptions, work: JobFunction, only?: Millis): void {
    records.checkName(name);
    if (this.#jobs.has(name)) throw jobError('JOB_NAME_TWICE', { context: { name } });
    const policy = policyOf(name, options);
    const { cron, timeZone = 'UTC', timeLimit, on = {} } = options;
    parseSchedule({ cron, timeZone });
    const mayRun = Object.entries(on).every(([tag, value]) => this.#options.tags?.[tag] === value);
    this.#jobs.set(name, { work, timeLimit });
    this.#push({ type: 'define', job: { name, cron, timeZone, mayRun, only, ...policy } });
    void this.#read(name, 'view');
  }

  #nextStep(): Promise<void> {
    return new Promise((resolve) => this.#onStep.push(resolve));
  }

  /**
   * Stops the jobs that run here, and waits until their functions have returned. Other hosts then start these runs
   * again, at the latest when the lease of this host ends. The store stays open.
   */
  close(): Promise<void> {
    return (this.#closing ??= this.#close());
  }

  async #close(): Promise<void> {
    this.#push({ type: 'close' });
    while (this.#machine.isWorking) await this.#nextStep();
    // Without a majority, the store does not answer. This program must end all the same.
    const isDone = new AbortController();
    const late = sleep(this.#clock, closeMs, isDone.signal);
    await Promise.race([this.#allWritten(), late]);
    this.#closed.abort();
    this.#cancelTimer();
    for (const tell of this.#onStep.splice(0)) tell();
    await Promise.race([this.#lease?.revoke(), late]);
    isDone.abort();
  }

  async #allWritten(): Promise<void> {
    while (this.#lease !== undefined && !this.#machine.isIdle && !this.#isStoreClosed) await this.#nextStep();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #time(): HostTime {
    return { now: this.#clock.now(), wall: this.#clock.wallMs() };
  }

  #push(input: JobsInput): void {
    this.#inbox.push(input);
    this.#step();
  }

  #step(): void {
    if (this.#isStepping || this.#closed.signal.aborted) return;
    this.#isStepping = true;
    try {
      do for (const effect of this.#machine.step(this.#inbox.splice(0), this.#time())) this.#perform(effect);
      while (this.#inbox.length > 0);
    } finally {
      this.#isStepping = false;
    }
    const time = this.#time();
    this.#cancelTimer();
    const idleMs = Math.min(this.#machine.idleMs(time), lookMs);
    this.#cancelTimer = this.#clock.wakeAt(time.now + idleMs, () => this.#step());
    for (const tell of this.#onStep.splice(0)) tell();
  }

  #perform(effect: JobsEffect): void {
    if (effect.type === 'run') void this.#run(effect.name, effect.run, effect.token);
    else if (effect.type === 'abort') {
      const { name } = effect;
      const error = jobError(effect.reason === 'lost' ? 'JOB_LOST' : 'JOB_STOPPED', { context: { name } });
      if (effect.reason === 'lost') this.#report(error, name);
      this.#jobs.get(name)?.abort?.abort(error);
    } else {
      const { write } = effect;
      records.writeJob(this.#store, write, { signal: this.#closed.signal }).then(
        (view) => {
          const { news: state, name, record } = write;
          const hasTakenEffect = view.record?.value === record;
          if (hasTakenEffect && state !== undefined) this.#tell({ name, state, run: record.run as JobRun });
          this.#isAway = false;
          this.#push({ type: 'written', view });
        },
        // Whether it took effect is not known. The state tells.
        (cause: unknown) => void this.#pause(cause).then(() => this.#read(write.name, 'written')),
      );
    }
  }

  /** Reads the state of a job until the store answers. */
  async #read(name: string, type: 'view' | 'written'): Promise<void> {
    const { signal } = this.#closed;
    await this.#keep(async () => {
      const view: JobView = await records.readJob(this.#store, name, { signal });
      this.#push({ type, view });
      return true;
    });
  }

  async #run(name: string, run: JobRun, token: number): Promise<void> {
    const job = this.#jobs.get(name) as Scheduled;
    const abort = new AbortController();
    job.abort = abort;
    const { timeLimit: seconds } = job;
    const stop = (): void => abort.abort(jobError('JOB_TIMEOUT', { context: { name, seconds: seconds ?? 0 } }));
    const cancel = seconds === undefined ? () => {} : this.#clock.wakeAt(this.#clock.now() + seconds * 1_000, stop);
    let end: AttemptEnd = { result: 'ok' };
    // Right after a pause of the process, the lease may be over before its timer runs.
    if (this.#lease?.isLost !== false) abort.abort(jobError('JOB_LOST', { context: { name } }));
    try {
      abort.signal.throwIfAborted();
      let hasSignal = false;
      const output = await job.work({
        get signal() {
          hasSignal = true;
          return abort.signal;
        },
        run: { ...run, name, token },
      });
      // A function that has the signal may have returned early. One that never took it has done all its work.
      if (hasSignal || abort.signal.reason?.code === 'JOB_TIMEOUT') abort.signal.throwIfAborted();
      if (typeof output === 'string') end = { result: 'ok', output: output.slice(-outputMax) };
    } catch (error) {
      end = endOf(error, abort.signal);
      if (end.result !== 'stopped') this.#report(error, name);
    } finally {
      cancel();
    }
    this.#push({ type: 'ended', name, end });
  }

  /** Repeats the work until it returns true or the jobs are closed. */
  async #keep(work: () => Promise<boolean>): Promise<void> {
    const { signal } = this.#closed;
    while (!signal.aborted) {
      try {
        if (await work()) return;
        this.#isAway = false;
      } catch (error) {
        await this.#pause(error);
      }
    }
  }

  /** The store has refused a request or does not answer. This is reported once. */
  async #pause(error: unknown): Promise<void> {
    const { signal } = this.#closed;
    if (!this.#endWith(error) && !signal.aborted && !this.#isAway) this.#report(error, undefined);
    this.#isAway = true;
    await sleep(this.#clock, retryMs, signal);
  }

  /** If the program has closed its store, this process may be about to end. */
  #endWith(reason: unknown): boolean {
    if (!(reason instanceof GrpError && reason.code === 'KV_CLOSED')) return false;
    this.#isStoreClosed = true;
    void this.close();
    this.#step();
    return true;
  }

  async #holdLease(): Promise<boolean> {
    const { signal } = this.#closed;
    const lease = await this.#store.lease(this.#options.ttl ?? ttlDefault, { signal });
    if (signal.aborted) void lease.revoke(); // the answer came too late for `close`
    const session = lease.id.toString(16);
    this.#lease = lease;
    this.#isAway = false;
    const over = anySignal([signal, lease.signal]);
    const end = (): void => {
      if (!this.#endWith(lease.signal.reason)) this.#push({ type: 'session', session: undefined });
    };
    over.addEventListener('abort', end, { once: true });
    this.#push({ type: 'session', session });
    for (let beat = 0; !over.aborted; beat++) {
      const put = { put: records.clockKey(session), value: String(this.#clock.wallMs()), lease: lease.id };
      await this.#store.txn({ do: [put] }, { signal: over }).catch(() => {});
      // An hour after the start, and then every hour.
      if (beat % 360 === 359) {
        const now = this.#machine.clusterTime(this.#time());
        await records.removeForgotten(this.#store, now, { signal: over }).catch(() => {});
      }
      await sleep(this.#clock, clockMs, over);
    }
    return signal.aborted;
  }

  /** Passes all changes of the store to the machine. */
  async #follow(): Promise<boolean> {
    const { signal } = this.#closed;
    const { revision, walls } = await records.readClocks(this.#store, { signal });
    this.#push({ type: 'clocks', walls });
    for (const name of this.#jobs.keys()) void this.#read(name, 'view');
    const changes = this.#store.watch({ prefix: records.statePrefix }, { signal, fromRevision: revision + 1 });
    for await (const { revision: at, changes: list } of changes) {
      for (const change of list) {
        const input = records.changeOf(change.key, change.type === 'put' ? change.entry : undefined, at);
        if (input !== undefined) this.#inbox.push(input);
      }
      this.#step();
    }
    return signal.aborted;
  }

  #tell(news: JobNews): void {
    try {
      this.#options.onChange?.(news);
    } catch (error) {
      this.#report(error, news.name);
    }
  }

  #report(error: unknown, job: string | undefined): void {
    try {
      if (this.#options.onError !== undefined) this.#options.onError(error, job);
      else {
        const { code, message, hint = '', stack = String(error) } = error as Partial<GrpError>;
        const isLost = code === 'JOB_LOST';
        const text = isLost
          ? `${message} ${hint}`
          : job === undefined
            ? `No job can start here now. ${message}`
            : stack;
        const told = job === undefined || isLost ? text : `The job ${job} has failed: ${text}`;
        process.emitWarning(told, { type: 'GrpWarning', ...(code !== undefined && { code }) });
      }
    } catch (cause) {
      process.emitWarning(`onError has failed: ${String(cause)}`, { type: 'GrpWarning' });
    }
  }
}

function endOf(error: unknown, signal: AbortSignal): AttemptEnd {
  const reason: unknown = signal.reason;
  const code = reason instanceof GrpError ? reason.code : undefined;
  const message = error instanceof Error ? error.message : String(error);
  const output = (error as { readonly output?: unknown } | undefined)?.output;
  const rest = {
    error: message.slice(0, 500),
    ...(typeof output === 'string' && { output: output.slice(-outputMax) }),
  };
  if (code === 'JOB_TIMEOUT') return { result: 'timeout', ...rest };
  return { result: code === undefined ? 'failed' : 'stopped', ...rest };
}

function policyOf(name: string, options: JobOptions): JobPolicy {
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

/**
 * Runs jobs on a schedule, each run on only one of the hosts that use the same store.
 * @param store the result of `openKv` or `connectKv`
 * @example
 * const { schedule } = openJobs(kv);
 * schedule('report', { cron: '0 2 * * *' }, async ({ signal }) => makeReport(signal));
 */
export function openJobs(store: JobStore, options: JobsOptions = {}): Jobs {
  return new Jobs(store, options);
}
