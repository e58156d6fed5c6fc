import { hostname } from 'node:os';
import { GrpError, sleep, systemClock, type Cancel, type Clock, type Millis } from '@grp/core';
import { anySignal, sharedAbortController } from '@grp/core/compat';
import { zoneOfStart } from './crontab.ts';
import { jobError } from './errors.ts';
import { hostZones } from './host-zones.ts';
import { JobsMachine, type HostTime, type JobsEffect, type JobsInput, type JobView } from './machine.ts';
import {
  checkJob,
  millisOf,
  policyOf,
  type CloseOptions,
  type JobFunction,
  type JobOptions,
  type JobsOptions,
} from './options.ts';
import type { JobStore, JobStoreLease } from './ports.ts';
import * as records from './records.ts';
import { Reporter } from './reporter.ts';
import type { AttemptEnd } from './rules.ts';
import { lastDue, parseSchedule } from './schedule.ts';
import type { JobRecord, JobRun } from './state.ts';

interface Scheduled {
  readonly work: JobFunction;
  readonly timeLimit: number | undefined;
  abort?: AbortController;
  /** Ends the renewal of the lease by the thread. */
  release?: Cancel | undefined;
}

const ttlDefault = 10;
const blockLimitDefault = 120;
/** A function is reported if it has not returned so long after its signal aborted. Commands are killed after 10 s. */
const stuckSeconds = 12;
/** The machine looks at the clock at least this often, because the clock may be changed. */
const lookMs = 5_000;
const clockMs = 10_000;
const retryMs = 1_000;
/** How long `close` waits until the store knows how the last runs have ended. */
const closeMs = 3_000;
const outputMax = 4_000;

/** The jobs of this process. */
export class Jobs implements AsyncDisposable {
  readonly #store: JobStore;
  readonly #clock: Clock;
  readonly #options: JobsOptions;
  readonly #machine: JobsMachine;
  readonly #reporter: Reporter;
  readonly #blockLimitMs: Millis;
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
  /** Cancel the timers that stop the jobs at the end of `wait`. */
  readonly #cancelWaits: Cancel[] = [];

  constructor(store: JobStore, options: JobsOptions = {}) {
    this.#store = store;
    this.#options = options;
    this.#clock = options.clock ?? systemClock();
    this.#reporter = new Reporter(options);
    this.#blockLimitMs = millisOf('blockLimit', options.blockLimit ?? blockLimitDefault);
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
   * Without `timeZone`, the schedule counts in the zone of the host, as for cron.
   * Returns the last run; undefined: the job is paused and has never run.
   * @throws GrpError as `schedule`; JOB_STOPPED if the jobs are closed meanwhile
   */
  async once(name: string, options: JobOptions, work: JobFunction): Promise<JobRun | undefined> {
    checkJob(name, options);
    const now = this.#clock.wallMs();
    const { cron } = options;
    const timeZone =
      options.timeZone ?? zoneOfStart({ cron, now, hostZones: hostZones(), record: await this.#readRecord(name) });
    const due = lastDue(parseSchedule({ cron, timeZone }), now) ?? 0;
    this.#define(name, { ...options, timeZone }, work, due);
    while (!this.#machine.isOver(name, due, this.#time())) {
      if (this.#closed.signal.aborted) throw jobError('JOB_STOPPED', { context: { name } });
      await this.#nextStep();
    }
    return this.#machine.lastRun(name);
  }

  /**
   * Resolves when the store has all jobs that were scheduled here, so that `listJobs` and `changeJob` find them. It also
   * resolves if the jobs are closed before.
   */
  async ready(): Promise<void> {
    while (!this.#machine.isRegistered && !this.#closed.signal.aborted) await this.#nextStep();
  }

  #define(name: string, options: JobOptions, work: JobFunction, only?: Millis): void {
    checkJob(name, options);
    if (this.#jobs.has(name)) throw jobError('JOB_NAME_TWICE', { context: { name } });
    const policy = policyOf(name, options);
    const { cron, timeZone = 'UTC', timeLimit, on = {} } = options;
    const mayRun = Object.entries(on).every(([tag, value]) => this.#options.tags?.[tag] === value);
    this.#jobs.set(name, { work, timeLimit });
    this.#push({ type: 'define', job: { name, cron, timeZone, mayRun, on, only, ...policy } });
    void this.#read(name, 'view');
  }

  #nextStep(): Promise<void> {
    return new Promise((resolve) => this.#onStep.push(resolve));
  }

  /**
   * Begins no further runs. Aborts the signals of the jobs that run here, at once or after `wait`, and waits until their
   * functions have returned. Other hosts then start the aborted runs again, at the latest when the lease of this host
   * ends. The store stays open. A second call can shorten the wait.
   * @throws GrpError JOB_TIME_INVALID
   * @example
   * process.once('SIGTERM', () => jobs.close({ wait: 25 }).then(() => kv.close()));
   */
  close(options?: CloseOptions): Promise<void> {
    const waitMs = millisOf('wait', options?.wait ?? 0);
    const stop = (): void => this.#push({ type: 'close' });
    if (waitMs === 0) stop();
    else {
      this.#push({ type: 'drain' });
      if (this.#machine.isWorking) this.#cancelWaits.push(this.#clock.wakeAt(this.#clock.now() + waitMs, stop));
    }
    return (this.#closing ??= this.#close());
  }

  async #close(): Promise<void> {
    while (this.#machine.isWorking) await this.#nextStep();
    for (const cancel of this.#cancelWaits.splice(0)) cancel();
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
    for (const [name, job] of this.#jobs) {
      if (job.release === undefined || this.#machine.hasAttempt(name)) continue;
      job.release();
      job.release = undefined;
    }
    const time = this.#time();
    this.#cancelTimer();
    const idleMs = Math.min(this.#machine.idleMs(time), lookMs);
    this.#cancelTimer = this.#clock.wakeAt(time.now + idleMs, () => this.#step());
    for (const tell of this.#onStep.splice(0)) tell();
  }

  #perform(effect: JobsEffect): void {
    if (effect.type === 'run') void this.#run(effect.name, effect.run, effect.token);
    else if (effect.type === 'notice') this.#reporter.notice(effect.notice);
    else if (effect.type === 'abort') {
      const { name } = effect;
      const error = jobError(effect.reason === 'lost' ? 'JOB_LOST' : 'JOB_STOPPED', { context: { name } });
      if (effect.reason === 'lost') this.#reporter.error(error, name);
      this.#jobs.get(name)?.abort?.abort(error);
    } else {
      const { write } = effect;
      records.writeJob(this.#store, write, { signal: this.#closed.signal }).then(
        (view) => {
          const hasTakenEffect = view.record?.value === write.record;
          if (hasTakenEffect) {
            for (const notice of write.notices) this.#reporter.notice(notice);
            if (write.news !== undefined) this.#reporter.news(write.news);
          }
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

  /** Undefined: there is none, or the jobs were closed. */
  async #readRecord(name: string): Promise<JobRecord | undefined> {
    let record: JobRecord | undefined;
    await this.#keep(async () => {
      record = (await records.readJob(this.#store, name, { signal: this.#closed.signal })).record?.value;
      return true;
    });
    return record;
  }

  async #run(name: string, run: JobRun, token: number): Promise<void> {
    const job = this.#jobs.get(name) as Scheduled;
    const abort = new AbortController();
    const { signal } = abort;
    job.abort = abort;
    const cancelLimits = this.#limit(name, job.timeLimit, abort);
    let end: AttemptEnd = { result: 'ok' };
    try {
      job.release?.();
      job.release = await this.#keepWhileBlocked(name);
      // Right after a pause of the process, the lease may be over before its timer runs.
      if (this.#lease?.isLost !== false) abort.abort(jobError('JOB_LOST', { context: { name } }));
      signal.throwIfAborted();
      this.#reporter.started(name, run);
      let hasSignal = false;
      const output = await job.work({
        get signal() {
          hasSignal = true;
          return signal;
        },
        run: { ...run, name, token },
      });
      // A function that has the signal may have returned early. One that never took it has done all its work.
      if (hasSignal || codeOf(signal.reason) === 'JOB_TIMEOUT') signal.throwIfAborted();
      if (typeof output === 'string') end = { result: 'ok', output: output.slice(-outputMax) };
    } catch (error) {
      end = endOf(error, signal);
      if (end.result !== 'stopped') this.#reporter.error(error, name);
    } finally {
      cancelLimits();
    }
    this.#reporter.ended(name, run, end.result);
    this.#push({ type: 'ended', name, end });
  }

  async #keepWhileBlocked(name: string): Promise<Cancel | undefined> {
    const limitMs = this.#blockLimitMs;
    return limitMs === 0 ? undefined : this.#lease?.keepWhileBlocked?.({ name: `the job ${name}`, limitMs });
  }

  /** Aborts an attempt at its time limit, and reports it if it does not end after any abort. */
  #limit(name: string, seconds: number | undefined, abort: AbortController): Cancel {
    const after = (delay: number, action: () => void): Cancel =>
      this.#clock.wakeAt(this.#clock.now() + delay * 1_000, action);
    const reportStuck = (): void => {
      this.#reporter.error(jobError('JOB_STUCK', { context: { name, seconds: stuckSeconds } }), name);
      this.#push({ type: 'stuck', name, problem: 'its function does not return, although its signal has aborted' });
    };
    const cancels: Cancel[] = [];
    const onAbort = (): void => void cancels.push(after(stuckSeconds, reportStuck));
    abort.signal.addEventListener('abort', onAbort, { once: true });
    if (seconds !== undefined)
      cancels.push(after(seconds, () => abort.abort(jobError('JOB_TIMEOUT', { context: { name, seconds } }))));
    return () => {
      abort.signal.removeEventListener('abort', onAbort);
      for (const cancel of cancels) cancel();
    };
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
    if (!this.#endWith(error) && !signal.aborted && !this.#isAway) this.#reporter.error(error, undefined);
    this.#isAway = true;
    await sleep(this.#clock, retryMs, signal);
  }

  /** If the program has closed its store, this process may be about to end. */
  #endWith(reason: unknown): boolean {
    if (codeOf(reason) !== 'KV_CLOSED') return false;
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
}

const codeOf = (reason: unknown): string | undefined => (reason instanceof GrpError ? reason.code : undefined);

function endOf(error: unknown, signal: AbortSignal): AttemptEnd {
  const code = codeOf(signal.reason);
  const message = error instanceof Error ? error.message : String(error);
  const output = (error as { readonly output?: unknown } | undefined)?.output;
  const rest = {
    error: message.slice(0, 500),
    ...(typeof output === 'string' && { output: output.slice(-outputMax) }),
  };
  if (code === 'JOB_TIMEOUT') return { result: 'timeout', ...rest };
  return { result: code === undefined ? 'failed' : 'stopped', ...rest };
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
