import { hostname } from 'node:os';
import {
  causeText,
  GrpError,
  sleep,
  systemClock,
  type Cancel,
  type Clock,
  type Closable,
  type IterateOptions,
  type Listenable,
  type Millis,
  type WaitOptions,
} from '@grp/core';
import { anySignal, sharedAbortController } from '@grp/core/compat';
import {
  bindContext,
  checkOptions,
  checkValue,
  detached,
  Ending,
  is,
  namingCaller,
  waitChecks,
  within,
} from '@grp/core/edge';
import { zoneOfStart } from './crontab.ts';
import { jobError } from './errors.ts';
import { hostZones } from './host-zones.ts';
import { JobsMachine, type HostTime, type JobsEffect, type JobsInput, type JobView, type JobWrite } from './machine.ts';
import {
  closeWaitMs,
  millisOf,
  resolvePolicy,
  resolveOptions,
  validateJob,
  type CloseOptions,
  type JobFunction,
  type JobOptions,
  type JobsOptions,
} from './options.ts';
import type { JobStore, JobStoreLease } from './ports.ts';
import * as records from './records.ts';
import { Reporter, type JobEvent } from './reporter.ts';
import type { AttemptEnd } from './rules.ts';
import { lastDue, parseSchedule } from './schedule.ts';
import type { JobRecord, JobRun } from './state.ts';
import { scheduleWarnings } from './unclear.ts';

interface Scheduled {
  readonly work: JobFunction;
  readonly timeLimitMs: Millis | undefined;
  abort?: AbortController;
  /** The last writes with news that have got no response. They can take effect until the record changes. */
  unconfirmed?: readonly JobWrite[];
}

/** A function is reported if it has not returned so long after its signal aborted. Commands are killed after 10 s. */
const stuckSeconds = 12;
/** The machine reads the clock at least this often, because the clock may be changed. */
const checkIntervalMs = 5_000;
const clockMs = 10_000;
const retryMs = 1_000;
/** How long `close` waits until the store knows how the last runs have ended. */
const closeMs = 3_000;
const unconfirmedMax = 64;
const outputMax = 4_000;

/** The jobs of this process. */
export class Jobs implements AsyncDisposable, Closable, Listenable<JobEvent> {
  readonly #store: JobStore;
  readonly #clock: Clock;
  readonly #options: ReturnType<typeof resolveOptions>;
  readonly #machine: JobsMachine;
  readonly #reporter: Reporter;
  readonly #jobs = new Map<string, Scheduled>();
  /** For each job that runs here: ends the renewal of the lease by the thread. */
  readonly #releases = new Map<string, Cancel | undefined>();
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
  readonly #ending = new Ending();
  /** The greatest revision of the store that this host has seen. */
  #revision = 0;
  /** Makes this host read all jobs again. */
  #following = new AbortController();
  /** Cancel the timers that stop the jobs at the end of `waitMs`. */
  readonly #cancelWaits: Cancel[] = [];

  constructor(store: JobStore, given: JobsOptions = {}) {
    checkValue('openJobs', 'store', store, is.objectWith('txn', 'watch', 'lease'));
    const options = resolveOptions(given);
    options.signal?.throwIfAborted();
    this.#store = store;
    this.#options = options;
    this.#clock = options.clock ?? systemClock();
    this.#reporter = detached(() => new Reporter(options));
    this.#machine = new JobsMachine(options.host ?? hostname());
    detached(() => {
      void this.#keep(() => this.#holdLease());
      void this.#keep(() => this.#follow());
    });
  }

  /** Resolves when the jobs have ended: with `undefined` after `close`, or with KV_CLOSED if their store has ended first. */
  get closed(): Promise<Error | undefined> {
    return this.#ending.closed;
  }

  /** `started` and `ended` for each attempt on this host; `failing` and `working` as for `onChange`. */
  readonly on: Listenable<JobEvent>['on'] = (...given: unknown[]) => this.#reporter.events.on(...(given as [never]));

  /** The events from now on, until the jobs have ended. */
  events(options?: IterateOptions): AsyncIterableIterator<JobEvent> {
    return this.#reporter.events.iterate(options);
  }

  /**
   * Runs a function at the scheduled times, on one of the hosts that schedule a job with this name. If the function
   * throws, the run has failed, and `onError` gets the error. The function runs in the async context of this call.
   * @throws GrpError JOB_NAME_INVALID, JOB_NAME_TWICE, JOB_SCHEDULE_INVALID, JOB_TIME_ZONE_INVALID, JOB_OPTION_INVALID
   */
  readonly schedule = (name: string, options: JobOptions, work: JobFunction): void => {
    this.#define(name, options, work);
    // No error, because a program may get its SIGTERM while it starts.
    if (this.#ending.isBegun) this.#reporter.error(jobError('JOB_STOPPED', { context: { name } }), name);
  };

  /**
   * For a program that cron starts on each host at the scheduled time. Runs the function if the run of this time is
   * still to be done, and otherwise waits until another host has ended it. So this host takes over if that one crashes.
   * Without `timeZone`, the schedule counts in the zone of the host, as for cron.
   * It does not wait if the job is paused, or if this run is skipped.
   * Returns the last run; undefined: the job is paused and has never run.
   * @throws GrpError as `schedule`; JOB_STOPPED if the jobs are closed meanwhile; JOB_WAIT_TIMEOUT
   * @param wait ends only the wait. To stop the run, too, close the jobs.
   */
  async once(name: string, options: JobOptions, work: JobFunction, wait?: WaitOptions): Promise<JobRun | undefined> {
    validateJob(name, options);
    checkValue('jobs.once', 'work', work, is.function);
    return this.#within('jobs.once', wait, (signal) => this.#once(name, { ...options }, work, signal));
  }

  async #once(name: string, options: JobOptions, work: JobFunction, signal?: AbortSignal): Promise<JobRun | undefined> {
    const now = this.#clock.wallMs();
    const { cron } = options;
    const timeZone =
      options.timeZone ?? zoneOfStart({ cron, now, hostZones: hostZones(), record: await this.#readRecord(name) });
    const due = lastDue(parseSchedule({ cron, timeZone }), now) ?? 0;
    signal?.throwIfAborted();
    this.#define(name, { ...options, timeZone }, work, due);
    while (!this.#machine.isOver(name, due, this.#time())) {
      if (this.#closed.signal.aborted) throw jobError('JOB_STOPPED', { context: { name } });
      await this.#nextStep();
    }
    const run = this.#machine.lastRun(name);
    return run && { ...run };
  }

  /**
   * Resolves when the store has all jobs that were scheduled here, so that `listJobs` and `changeJob` find them. It also
   * resolves if the jobs are closed before.
   * @throws GrpError JOB_WAIT_TIMEOUT
   */
  async ready(options?: WaitOptions): Promise<void> {
    return this.#within('jobs.ready', options, async (signal) => {
      while (!this.#machine.isRegistered && !this.#closed.signal.aborted) {
        signal?.throwIfAborted();
        await this.#nextStep();
      }
    });
  }

  #within<Result>(
    call: string,
    options: WaitOptions | undefined,
    work: (signal?: AbortSignal) => Promise<Result>,
  ): Promise<Result> {
    const timedOut = (timeoutMs: Millis): Error => jobError('JOB_WAIT_TIMEOUT', { context: { call, timeoutMs } });
    const limits = { clock: this.#clock, timedOut };
    return namingCaller(options, () => within(checkOptions(call, options, waitChecks), limits, work));
  }

  #define(name: string, options: JobOptions, work: JobFunction, only?: Millis): void {
    validateJob(name, options);
    checkValue('jobs.schedule', 'work', work, is.function);
    if (this.#jobs.has(name)) throw jobError('JOB_NAME_TWICE', { context: { name } });
    for (const warning of scheduleWarnings(options)) this.#reporter.unclear(name, warning);
    const policy = resolvePolicy(name, options);
    const { cron } = options;
    const timeZone = options.timeZone ?? 'UTC';
    const on = { ...options.on };
    const mayRun = Object.entries(on).every(([tag, value]) => this.#options.tags?.[tag] === value);
    this.#jobs.set(name, { work: bindContext(work), timeLimitMs: millisOf(options, 'timeLimit') });
    this.#push({ type: 'define', job: { name, cron, timeZone, mayRun, on, only, ...policy } });
    void detached(() => this.#read(name, 'view'));
  }

  #nextStep(): Promise<void> {
    return new Promise((resolve) => this.#onStep.push(resolve));
  }

  /**
   * Begins no further runs. Aborts the signals of the jobs that run here, at once or after `waitMs`, and waits until their
   * functions have returned. Other hosts then start the aborted runs again, at the latest when the lease of this host
   * ends. The store stays open. A second call can shorten the wait.
   * @throws GrpError JOB_TIME_INVALID
   * @example
   * process.once('SIGTERM', () => jobs.close({ waitMs: 25_000 }).then(() => kv.close()));
   */
  close(options?: CloseOptions): Promise<void> {
    return this.#end(closeWaitMs(options), undefined);
  }

  #end(waitMs: Millis, error: Error | undefined): Promise<void> {
    const stop = (): void => this.#push({ type: 'close' });
    if (waitMs === 0) stop();
    else {
      this.#push({ type: 'drain' });
      if (this.#machine.isWorking) this.#cancelWaits.push(this.#clock.wakeAt(this.#clock.now() + waitMs, stop));
    }
    return this.#ending.end(() => this.#close(), error);
  }

  async #close(): Promise<void> {
    while (this.#machine.isWorking) await this.#nextStep();
    for (const cancel of this.#cancelWaits.splice(0)) cancel();
    // Without a majority, the store does not respond. This program must end all the same.
    const isDone = new AbortController();
    const late = sleep(this.#clock, closeMs, isDone.signal);
    await Promise.race([this.#allWritten(), late]);
    this.#closed.abort();
    this.#cancelTimer();
    for (const notify of this.#onStep.splice(0)) notify();
    await Promise.race([this.#lease?.revoke(), late]);
    isDone.abort();
    this.#reporter.events.close();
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
    if ('view' in input) this.#see(input.view);
    this.#inbox.push(input);
    this.#step();
  }

  /** Reports a write without a response if the record shows that it has taken effect. */
  #see({ name, revision, record }: JobView): void {
    this.#revision = Math.max(this.#revision, revision);
    const job = this.#jobs.get(name);
    if (job?.unconfirmed === undefined || record === undefined) return;

    const decided = job.unconfirmed.filter((write) => write.revision < record.revision);
    job.unconfirmed = job.unconfirmed.filter((write) => !decided.includes(write));
    const done = decided.find((write) => {
      const field = write.news?.state === 'failing' ? 'failingSince' : 'succeededAt';
      return write.record[field] === record.value?.[field];
    });
    if (done !== undefined) this.#report(done);
  }

  #report({ notices, news }: JobWrite): void {
    for (const notice of notices) this.#reporter.notice(notice);
    if (news !== undefined) this.#reporter.news(news);
  }

  /** It has no async context, because a step serves all jobs, whichever call has caused it. */
  #step(): void {
    if (!this.#isStepping && !this.#closed.signal.aborted) detached(() => this.#runStep());
  }

  #runStep(): void {
    this.#isStepping = true;
    try {
      do for (const effect of this.#machine.step(this.#inbox.splice(0), this.#time())) this.#perform(effect);
      while (this.#inbox.length > 0);
    } finally {
      this.#isStepping = false;
    }
    for (const name of this.#machine.takeFinished()) {
      if (this.#machine.hasAttempt(name)) continue;
      this.#releases.get(name)?.();
      this.#releases.delete(name);
    }
    const time = this.#time();
    this.#cancelTimer();
    const idleMs = Math.min(this.#machine.idleMs(time), checkIntervalMs);
    this.#cancelTimer = this.#clock.wakeAt(time.now + idleMs, () => this.#step());
    for (const notify of this.#onStep.splice(0)) notify();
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
      records.writeJob(this.#store, write, { signal: this.#newSignal() }).then(
        (view) => {
          const hasTakenEffect = view.record?.value === write.record;
          if (hasTakenEffect) this.#report(write);
          this.#isAway = false;
          this.#push({ type: 'written', view });
        },
        // Whether it took effect is not known. The state tells.
        (cause: unknown) => {
          const job = this.#jobs.get(write.name) as Scheduled;
          if (write.news !== undefined) job.unconfirmed = [...(job.unconfirmed ?? []), write].slice(-unconfirmedMax);
          void this.#pause(cause).then(() => this.#read(write.name, 'written'));
        },
      );
    }
  }

  /**
   * Returns a signal for one request or pause, which aborts when the jobs are closed. Node.js visits all listeners of a
   * signal whenever it adds one, so a shared signal would take quadratic time when thousands of jobs are due together.
   */
  #newSignal(): AbortSignal {
    return anySignal([this.#closed.signal]);
  }

  /** Reads the state of a job until the store responds. */
  async #read(name: string, type: 'view' | 'written'): Promise<void> {
    await this.#keep(async () => {
      const view: JobView = await records.readJob(this.#store, name, { signal: this.#newSignal() });
      this.#push({ type, view });
      return true;
    });
  }

  /** Undefined: there is none, or the jobs were closed. */
  async #readRecord(name: string): Promise<JobRecord | undefined> {
    let record: JobRecord | undefined;
    await this.#keep(async () => {
      record = (await records.readJob(this.#store, name, { signal: this.#newSignal() })).record?.value;
      return true;
    });
    return record;
  }

  async #run(name: string, run: JobRun, token: number): Promise<void> {
    const job = this.#jobs.get(name) as Scheduled;
    const abort = new AbortController();
    const { signal } = abort;
    job.abort = abort;
    const cancelLimits = this.#limit(name, job.timeLimitMs, abort);
    let end: AttemptEnd = { result: 'ok' };
    try {
      this.#releases.get(name)?.();
      this.#releases.set(name, await this.#keepWhileBlocked(name));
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
    const limitMs = this.#options.blockLimitMs;
    return limitMs === 0 ? undefined : this.#lease?.keepWhileBlocked?.({ name: `the job ${name}`, limitMs });
  }

  /** Aborts an attempt at its time limit, and reports it if it does not end after any abort. */
  #limit(name: string, limitMs: Millis | undefined, abort: AbortController): Cancel {
    const after = (delayMs: Millis, action: () => void): Cancel =>
      this.#clock.wakeAt(this.#clock.now() + delayMs, action);
    const reportStuck = (): void => {
      this.#reporter.error(jobError('JOB_STUCK', { context: { name, seconds: stuckSeconds } }), name);
      this.#push({ type: 'stuck', name, problem: 'its function does not return, although its signal has aborted' });
    };
    const cancels: Cancel[] = [];
    const onAbort = (): void => void cancels.push(after(stuckSeconds * 1_000, reportStuck));
    abort.signal.addEventListener('abort', onAbort, { once: true });
    if (limitMs !== undefined) {
      const context = { name, seconds: limitMs / 1_000 };
      cancels.push(after(limitMs, () => abort.abort(jobError('JOB_TIMEOUT', { context }))));
    }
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

  /** The store has refused a request or does not respond. This is reported once. */
  async #pause(error: unknown): Promise<void> {
    const { signal } = this.#closed;
    if (!this.#endWith(error) && !signal.aborted && !this.#isAway) this.#reporter.error(error, undefined);
    this.#isAway = true;
    await sleep(this.#clock, retryMs, this.#newSignal());
  }

  /** If the program has closed its store, this process may be about to end. */
  #endWith(reason: unknown): boolean {
    if (codeOf(reason) !== 'KV_CLOSED') return false;
    this.#isStoreClosed = true;
    void this.#end(0, reason as Error);
    this.#step();
    return true;
  }

  async #holdLease(): Promise<boolean> {
    const { signal } = this.#closed;
    const lease = await this.#store.lease(this.#options.ttlMs / 1_000, { signal });
    if (signal.aborted) void lease.revoke(); // the response came too late for `close`
    const session = lease.id.toString(16);
    // The last lease may have ended because the store was restored or replaced.
    if (this.#lease !== undefined) this.#following.abort();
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

  /** Reads all jobs, and passes the later changes to the machine, until it may have missed some. */
  async #follow(): Promise<boolean> {
    const closed = this.#closed.signal;
    this.#following = new AbortController();
    const signal = anySignal([closed, this.#following.signal]);
    const seen = this.#revision;
    const { revision, walls } = await records.readClocks(this.#store, { signal: closed });
    if (revision < seen) {
      this.#revision = revision;
      this.#inbox.push({ type: 'went-back' });
    }
    this.#push({ type: 'clocks', walls });
    for (const name of this.#jobs.keys()) void this.#read(name, 'view');
    const changes = this.#store.watch({ prefix: records.statePrefix }, { signal, fromRevision: revision + 1 });
    try {
      for await (const { revision: at, changes: list } of changes) {
        this.#revision = Math.max(this.#revision, at);
        for (const change of list) {
          const input = records.changeOf(change.key, change.type === 'put' ? change.entry : undefined, at);
          if (input?.type === 'view') this.#see(input.view);
          if (input !== undefined) this.#inbox.push(input);
        }
        this.#step();
      }
    } catch (cause) {
      if (codeOf(cause) !== 'KV_COMPACTED') throw cause;
      await sleep(this.#clock, retryMs, signal);
    }
    return closed.aborted;
  }
}

const codeOf = (reason: unknown): string | undefined => (reason instanceof GrpError ? reason.code : undefined);

function endOf(error: unknown, signal: AbortSignal): AttemptEnd {
  const code = codeOf(signal.reason);
  const message = causeText(error);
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
