// `Jobs`, the handle that `openJobs` returns. It runs scheduled functions so that each run takes place on one of the
// hosts that share a key-value store. docs/jobs.md describes the guarantees.
//
// The decisions are made by `JobsMachine` (machine.ts), which does no I/O. This class feeds it inputs and performs the
// effects that it returns: writing to the store, calling a job's function, and aborting that function. Each call of the
// function is one "attempt" of a run. Two loops run in the background:
// - `#holdLease` keeps a lease in the store, whose id is this host's "session". A host claims a run under its lease, so
//   the claim disappears if the host crashes, and another host takes over.
// - `#follow` watches the store, and passes every change of a job or of a host's clock to the machine.
//
// A job's current state is in two keys. The "record" contains the schedule and the latest run, and the "hold" is the
// claim of the host that is running the job, if any. A "view" is what we have read of these keys at one revision. Hosts
// also publish their wall clocks in the store, and schedule by the median of all clocks, the "cluster time".
//
// A write of a record can carry "news" (the job starts failing, or works again) and "notices" (warnings for the
// operator). Both are reported only if the write takes effect, so that only one host reports them.
//
// Closing has three stages. First, no new attempts begin, and running attempts get `waitMs` to finish. Then their
// signals abort, and we wait for their functions to return. Finally, we record the results and revoke the lease.
import { hostname } from 'node:os';
import {
  GrpError,
  systemClock,
  type Cancel,
  type Clock,
  type Closable,
  type IterateOptions,
  type Listenable,
  type Millis,
  type WaitOptions,
} from '@grp/core';
import {
  causeText,
  sleep,
  anySignal,
  sharedAbortController,
  bindContext,
  checkOptions,
  checkValue,
  detached,
  Ending,
  is,
  namingCaller,
  waitChecks,
  within,
} from '@grp/core/internal';
import { zoneOfStart } from './crontab.ts';
import { jobError } from './errors.ts';
import { hostZones } from './host-zones.ts';
import type { HostTime } from './cluster-clock.ts';
import type { JobView } from './job.ts';
import { JobsMachine, type JobsEffect, type JobsInput, type JobWrite } from './machine.ts';
import {
  closeWaitMs,
  resolvePolicy,
  resolveOptions,
  validateJob,
  type CloseOptions,
  type JobFunction,
  type JobOptions,
  type JobsOptions,
} from './options.ts';
import type { JobStore, JobStoreLease } from './ports.ts';
import { removeForgotten } from './admin.ts';
import * as records from './records.ts';
import { Reporter, type JobEvent } from './reporter.ts';
import { handedBack, type AttemptEnd } from './rules.ts';
import { lastDue, parseSchedule } from './schedule.ts';
import type { JobRecord, JobRun } from './state.ts';

/** A job that this process has scheduled. */
interface Scheduled {
  readonly work: JobFunction;
  readonly timeLimitMs: Millis | undefined;
  /** Aborts the job's latest attempt on this host. */
  abort?: AbortController;
  /**
   * Recent writes that carry news and whose requests have failed. Each may have taken effect, or may still do so until
   * the record changes. `#noteView` finds out.
   */
  unconfirmed?: readonly JobWrite[];
}

/**
 * A function is reported as stuck if it has not returned this long after its signal aborted. This is longer than the
 * 10 s after which the CLI kills a job's command.
 */
const stuckSeconds = 12;
/** The machine is stepped at least this often, so that it notices when the wall clock is changed. */
const checkIntervalMs = 5_000;
/** How often this host writes its wall clock to the store. */
const publishClockMs = 10_000;
/** The pause before a failed request to the store is retried. */
const retryMs = 1_000;
/** How long `close` waits, in total, for the store to record the last results and to revoke the lease. */
const closeTimeoutMs = 3_000;
/** How many of a job's unconfirmed writes are remembered. */
const unconfirmedMax = 64;
/** Only this many characters from the end of an attempt's output are stored. */
const outputMax = 4_000;

/** Schedules and runs the jobs of this process. Create it with `openJobs`. */
export class Jobs implements AsyncDisposable, Closable, Listenable<JobEvent> {
  readonly #store: JobStore;
  readonly #clock: Clock;
  readonly #options: ReturnType<typeof resolveOptions>;
  readonly #machine: JobsMachine;
  readonly #reporter: Reporter;
  readonly #jobs = new Map<string, Scheduled>();
  /**
   * While a job runs here, a worker thread renews the lease in case the job blocks the event loop. This holds, for each
   * such job, the function that stops those renewals.
   */
  readonly #threadRenewals = new Map<string, Cancel | undefined>();
  /** The inputs for the machine's next step. */
  readonly #inbox: JobsInput[] = [];
  /** Aborts in the last stage of closing, and ends all requests and background loops. */
  readonly #closed = sharedAbortController();
  #isStepping = false;
  #lease: JobStoreLease | undefined;
  #cancelTimer: Cancel = () => {};
  /** Callbacks that are called once, after the machine's next step. */
  readonly #onStep: (() => void)[] = [];
  /** Whether a failure of the store has been seen since it last worked. Used to report an outage only once. */
  #isStoreFailing = false;
  /** Whether the application has closed the store before the jobs, so that nothing more can be written. */
  #isStoreClosed = false;
  /** Runs `#close` only once, and provides the promise `closed`. */
  readonly #ending = new Ending();
  /** The greatest revision of the store that this host has seen. */
  #revision = 0;
  /** Aborting this restarts `#follow`, which then reads all jobs again. */
  #following = new AbortController();
  /** Functions that cancel the timers for `waitMs`. Each call of `close` can add one. */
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
      void this.#retry(() => this.#holdLease());
      void this.#retry(() => this.#follow());
    });
  }

  /**
   * Resolves when the jobs have shut down: with `undefined` after `close`, or with the error KV_CLOSED if the store was
   * closed first.
   */
  get closed(): Promise<Error | undefined> {
    return this.#ending.closed;
  }

  /**
   * Adds an event listener. `started` and `ended` are emitted for each attempt on this host. `failing` and `working`
   * are emitted whenever `onChange` would be called.
   */
  readonly on: Listenable<JobEvent>['on'] = (...given: unknown[]) => this.#reporter.events.on(...(given as [never]));

  /** Iterates over the events from now on, until the jobs have shut down. */
  events(options?: IterateOptions): AsyncIterableIterator<JobEvent> {
    return this.#reporter.events.iterate(options);
  }

  /**
   * Runs a function at the scheduled times, on one of the hosts that schedule a job with this name. If the function
   * throws, the run has failed, and `onError` gets the error. The function runs in the async context of this call.
   * @throws GrpError JOB_NAME_INVALID, JOB_NAME_TWICE, JOB_SCHEDULE_INVALID, JOB_SCHEDULE_UNCLEAR,
   *   JOB_TIME_ZONE_INVALID, JOB_TIME_ZONE_UNCLEAR, JOB_TIME_ZONE_UNUSED, OPTION_UNKNOWN
   */
  readonly schedule = (name: string, options: JobOptions, work: JobFunction): void => {
    this.#define(name, validateJob(name, options), work);
    // Report this instead of throwing, because a program may get a SIGTERM while it is still scheduling its jobs.
    if (this.#ending.isBegun) this.#reporter.error(jobError('JOB_STOPPED', { context: { name } }), name);
  };

  /**
   * Performs the run of the most recent scheduled time, for a program that cron starts on every host. One host calls
   * `work`, and the others wait until the run has ended, so that they can take over if that host crashes. The call does
   * not wait if the job is paused or this run is skipped.
   *
   * Without `timeZone`, the schedule is read in the host's time zone, as cron does.
   * @param wait limits only how long this call waits. To stop the run as well, close the jobs.
   * @returns the job's latest run, or undefined if it has never run, for example because it is paused
   * @throws GrpError the errors of `schedule`; JOB_STOPPED if the jobs are closed in the meantime; JOB_WAIT_TIMEOUT
   */
  async once(name: string, options: JobOptions, work: JobFunction, wait?: WaitOptions): Promise<JobRun | undefined> {
    const checked = { ...validateJob(name, options) };
    checkValue('jobs.once', 'work', work, is.function);
    return this.#within('jobs.once', wait, (signal) => this.#once(name, checked, work, signal));
  }

  /** Finds the most recent scheduled time, defines the job for that time only, and waits until its run is over. */
  async #once(name: string, options: JobOptions, work: JobFunction, signal?: AbortSignal): Promise<JobRun | undefined> {
    const now = this.#clock.wallMs();
    const { cron } = options;
    // `zoneOfStart` normally picks the host's zone. It needs the record because hosts in several zones must agree.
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
   * Resolves when all jobs that were scheduled here are in the store, so that `listJobs` and `changeJob` find them. It
   * also resolves if the jobs are closed first.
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

  /** Runs `work` under the caller's `signal` and `timeoutMs`. `call` names the public method in error messages. */
  #within<Result>(
    call: string,
    options: WaitOptions | undefined,
    work: (signal?: AbortSignal) => Promise<Result>,
  ): Promise<Result> {
    const timedOut = (timeoutMs: Millis): Error => jobError('JOB_WAIT_TIMEOUT', { context: { call, timeoutMs } });
    const limits = { clock: this.#clock, timedOut };
    // `namingCaller` adds the application's functions to the stack trace of an error.
    return namingCaller(options, () => within(checkOptions(call, options, waitChecks), limits, work));
  }

  /** Hands a validated job to the machine. `once` passes the scheduled time that it is waiting for as `only`. */
  #define(name: string, options: JobOptions, work: JobFunction, only?: Millis): void {
    checkValue('jobs.schedule', 'work', work, is.function);
    if (this.#jobs.has(name)) throw jobError('JOB_NAME_TWICE', { context: { name } });
    const policy = resolvePolicy(options);
    const { cron } = options;
    const timeZone = options.timeZone ?? 'UTC';
    // `on` lists the tags that a host must have in order to run the job.
    const on = { ...options.on };
    const mayRun = Object.entries(on).every(([tag, value]) => this.#options.tags?.[tag] === value);
    this.#jobs.set(name, { work: bindContext(work), timeLimitMs: options.timeLimitMs });
    this.#push({ type: 'define', job: { name, cron, timeZone, mayRun, on, only, ...policy } });
    void detached(() => this.#read(name, 'view'));
  }

  #nextStep(): Promise<void> {
    return new Promise((resolve) => this.#onStep.push(resolve));
  }

  /**
   * Stops beginning runs. Aborts the signals of the jobs that are running here, immediately or after `waitMs`, and
   * waits until their functions have returned. Other hosts then restart the aborted runs, at the latest when this
   * host's lease ends, unless a job has `afterCrash: 'report'`. The store stays open. A second call can shorten the wait.
   * @throws GrpError ARGUMENT_INVALID
   * @example
   * process.once('SIGTERM', () => jobs.close({ waitMs: 25_000 }).then(() => kv.close()));
   */
  close(options?: CloseOptions): Promise<void> {
    return this.#end(closeWaitMs(options), undefined);
  }

  /**
   * Begins closing, or shortens the wait. The machine's input `drain` prevents new attempts, and its input `close` also
   * aborts running attempts.
   * @param error the value with which `closed` resolves
   */
  #end(waitMs: Millis, error: Error | undefined): Promise<void> {
    const stop = (): void => this.#push({ type: 'close' });
    if (waitMs === 0) stop();
    else {
      this.#push({ type: 'drain' });
      if (this.#machine.isWorking) this.#cancelWaits.push(this.#clock.wakeAt(this.#clock.now() + waitMs, stop));
    }
    return this.#ending.end(() => this.#close(), error);
  }

  /** Waits for the jobs' functions to return and for their results to be written, and then revokes the lease. */
  async #close(): Promise<void> {
    while (this.#machine.isWorking) await this.#nextStep();
    for (const cancel of this.#cancelWaits.splice(0)) cancel();
    // A store that has lost its majority does not respond, and that must not keep this program from exiting.
    const cancelTimeout = new AbortController();
    const timeout = sleep(this.#clock, closeTimeoutMs, cancelTimeout.signal);
    await Promise.race([this.#allWritten(), timeout]);
    this.#closed.abort();
    this.#cancelTimer();
    for (const notify of this.#onStep.splice(0)) notify();
    await Promise.race([this.#lease?.revoke(), timeout]);
    cancelTimeout.abort();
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
    if ('view' in input) this.#noteView(input.view);
    this.#inbox.push(input);
    this.#step();
  }

  /**
   * Notes the revision of a view, and uses the view to settle the job's unconfirmed writes. A write is conditional on
   * the record's revision, so its outcome is decided once the record is newer. If the record has the timestamp that the
   * write would have set, we conclude that it took effect, and report its news now.
   */
  #noteView({ name, revision, record }: JobView): void {
    this.#revision = Math.max(this.#revision, revision);
    const job = this.#jobs.get(name);
    if (job?.unconfirmed === undefined || record === undefined) return;

    const decided = job.unconfirmed.filter((write) => write.revision < record.revision);
    job.unconfirmed = job.unconfirmed.filter((write) => !decided.includes(write));
    const applied = decided.find((write) => {
      const field = write.news?.state === 'failing' ? 'failingSince' : 'succeededAt';
      return write.record[field] === record.value?.[field];
    });
    if (applied !== undefined) this.#report(applied);
  }

  #report({ notices, news }: JobWrite): void {
    for (const notice of notices) this.#reporter.notice(notice);
    if (news !== undefined) this.#reporter.news(news);
  }

  /**
   * Steps the machine, unless a step is in progress and will pick up the new inputs itself. A step serves all jobs, so
   * it must not inherit the async context of the call that happened to trigger it.
   */
  #step(): void {
    if (!this.#isStepping && !this.#closed.signal.aborted) detached(() => this.#runStep());
  }

  /** Runs the machine, stops the thread's renewals for finished attempts, and sets the timer for the next step. */
  #runStep(): void {
    this.#isStepping = true;
    try {
      // Performing an effect can add inputs synchronously, so repeat until the inbox is empty.
      do for (const effect of this.#machine.step(this.#inbox.splice(0), this.#time())) this.#perform(effect);
      while (this.#inbox.length > 0);
    } finally {
      this.#isStepping = false;
    }

    for (const name of this.#machine.takeFinished()) {
      // If the job's next attempt has already begun, `#run` replaces the renewal itself.
      if (this.#machine.hasAttempt(name)) continue;
      this.#threadRenewals.get(name)?.();
      this.#threadRenewals.delete(name);
    }

    const time = this.#time();
    this.#cancelTimer();
    const idleMs = Math.min(this.#machine.idleMs(time), checkIntervalMs);
    this.#cancelTimer = this.#clock.wakeAt(time.now + idleMs, () => this.#step());
    for (const notify of this.#onStep.splice(0)) notify();
  }

  /** Performs one effect. An `abort` has the reason `lost` if this host no longer has the job's hold. */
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
        ({ hasTakenEffect, view }) => {
          if (hasTakenEffect) this.#report(write);
          this.#isStoreFailing = false;
          this.#push({ type: 'written', view });
        },
        // The write may or may not have taken effect, so read the job again to find out.
        (cause: unknown) => {
          const job = this.#jobs.get(write.name) as Scheduled;
          if (write.news !== undefined) job.unconfirmed = [...(job.unconfirmed ?? []), write].slice(-unconfirmedMax);
          void this.#backOff(cause).then(() => this.#read(write.name, 'written'));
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

  /**
   * Reads a job's view, retrying until the store responds, and passes it to the machine as an input of `type`. The type
   * `written` also tells the machine that its write has finished.
   */
  async #read(name: string, type: 'view' | 'written'): Promise<void> {
    await this.#retry(async () => {
      const view: JobView = await records.readJob(this.#store, name, { signal: this.#newSignal() });
      this.#push({ type, view });
      return true;
    });
  }

  /** Reads a job's record, retrying until the store responds. Returns undefined if there is none or the jobs close. */
  async #readRecord(name: string): Promise<JobRecord | undefined> {
    let record: JobRecord | undefined;
    await this.#retry(async () => {
      record = (await records.readJob(this.#store, name, { signal: this.#newSignal() })).record?.value;
      return true;
    });
    return record;
  }

  /**
   * Makes one attempt: calls the job's function, and tells the machine how it ended.
   * @param token the fencing token, which is the revision at which this host took the hold
   */
  async #run(name: string, run: JobRun, token: number): Promise<void> {
    const job = this.#jobs.get(name) as Scheduled;
    const abort = new AbortController();
    const { signal } = abort;
    job.abort = abort;
    const cancelLimits = this.#enforceLimits(name, job.timeLimitMs, abort);
    let end: AttemptEnd = { result: 'ok' };
    let isCalled = false;
    try {
      this.#threadRenewals.get(name)?.();
      this.#threadRenewals.set(name, await this.#keepWhileBlocked(name));
      // If the process was just suspended, the lease may have expired without its timer having fired yet.
      if (this.#lease?.isLost !== false) abort.abort(jobError('JOB_LOST', { context: { name } }));
      signal.throwIfAborted();

      this.#reporter.started(name, run);
      isCalled = true;
      let hasSignal = false;
      const output = await job.work({
        get signal() {
          hasSignal = true;
          return signal;
        },
        run: { ...run, name, token },
      });
      // If the signal has aborted, a function that read it may have returned early, so its work is unfinished. A
      // function that never read it has done all its work, and fails only if it exceeded the time limit.
      if (hasSignal || codeOf(signal.reason) === 'JOB_TIMEOUT') signal.throwIfAborted();
      if (typeof output === 'string') end = { result: 'ok', output: output.slice(-outputMax) };
    } catch (error) {
      end = endOf(error, signal);
      if (end.result !== 'stopped') this.#reporter.error(error, name);
      else if (!isCalled) end = handedBack;
    } finally {
      cancelLimits();
    }
    this.#reporter.ended(name, run, end.result);
    this.#push({ type: 'ended', name, end });
  }

  /** Has a worker thread renew the lease if the job blocks the event loop. Returns a function that stops this. */
  async #keepWhileBlocked(name: string): Promise<Cancel | undefined> {
    const limitMs = this.#options.blockLimitMs;
    return limitMs === 0 ? undefined : this.#lease?.keepWhileBlocked?.({ name: `the job ${name}`, limitMs });
  }

  /**
   * Aborts an attempt at its time limit, and reports it as stuck if it is still running `stuckSeconds` after an abort
   * for any reason. Returns a function that cancels both timers.
   */
  #enforceLimits(name: string, limitMs: Millis | undefined, abort: AbortController): Cancel {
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

  /** Calls `work` repeatedly until it returns true or the jobs are closed. Backs off if it throws. */
  async #retry(work: () => Promise<boolean>): Promise<void> {
    const { signal } = this.#closed;
    while (!signal.aborted) {
      try {
        if (await work()) return;
        this.#isStoreFailing = false;
      } catch (error) {
        await this.#backOff(error);
      }
    }
  }

  /** Waits after a request to the store has failed. Reports the error if it is the first of an outage. */
  async #backOff(error: unknown): Promise<void> {
    const { signal } = this.#closed;
    if (!this.#endIfStoreClosed(error) && !signal.aborted && !this.#isStoreFailing) {
      this.#reporter.error(error, undefined);
    }
    this.#isStoreFailing = true;
    await sleep(this.#clock, retryMs, this.#newSignal());
  }

  /**
   * If `reason` says that the application has closed the store, closes the jobs too and returns true. The process may
   * be about to exit, and retrying would keep it alive.
   */
  #endIfStoreClosed(reason: unknown): boolean {
    if (codeOf(reason) !== 'KV_CLOSED') return false;
    this.#isStoreClosed = true;
    void this.#end(0, reason as Error);
    this.#step();
    return true;
  }

  /**
   * Acquires a lease, and publishes this host's clock under it until the lease is lost or the jobs are closed. Returns
   * true if they are closed. Otherwise `#retry` calls it again for a new lease.
   */
  async #holdLease(): Promise<boolean> {
    const { signal } = this.#closed;
    const lease = await this.#store.lease({ ttlMs: this.#options.ttlMs, signal });
    // A lease that is granted too late for `close` to revoke it must be revoked here.
    if (signal.aborted) void lease.revoke();
    const session = lease.id.toString(16);
    // The previous lease may have ended because the store was restored or replaced, so read everything again.
    if (this.#lease !== undefined) this.#following.abort();
    this.#lease = lease;
    this.#isStoreFailing = false;

    // Tell the machine about the new session now, and about its end later.
    const leaseEnded = anySignal([signal, lease.signal]);
    const end = (): void => {
      if (!this.#endIfStoreClosed(lease.signal.reason)) this.#push({ type: 'session', session: undefined });
    };
    leaseEnded.addEventListener('abort', end, { once: true });
    this.#push({ type: 'session', session });

    for (let beat = 0; !leaseEnded.aborted; beat++) {
      const put = { put: records.clockKey(session), value: String(this.#clock.wallMs()), lease: lease.id };
      await this.#store.txn({ do: [put] }, { signal: leaseEnded }).catch(() => {});
      // Clean up once an hour (360 beats of 10 s), starting an hour after the lease was granted.
      if (beat % 360 === 359) {
        // Remove the jobs that are so long overdue that apparently no program schedules them any more.
        const now = this.#machine.clusterTime(this.#time());
        await removeForgotten(this.#store, now, { signal: leaseEnded }).catch(() => {});
      }
      await sleep(this.#clock, publishClockMs, leaseEnded);
    }
    return signal.aborted;
  }

  /**
   * Reads all clocks and jobs, and then passes each later change to the machine until the watch ends. Returns true if
   * the jobs are closed. Otherwise changes may have been missed, and `#retry` calls it again.
   */
  async #follow(): Promise<boolean> {
    const closed = this.#closed.signal;
    this.#following = new AbortController();
    const signal = anySignal([closed, this.#following.signal]);
    const seenRevision = this.#revision;
    const { revision, walls } = await records.readClocks(this.#store, { signal: closed });
    // Revisions go back only if the store was restored from a backup or replaced.
    if (revision < seenRevision) {
      this.#revision = revision;
      this.#inbox.push({ type: 'went-back' });
    }
    this.#push({ type: 'clocks', walls });
    for (const name of this.#jobs.keys()) void this.#read(name, 'view');

    const changes = this.#store.watch({ prefix: records.statePrefix }, { signal, fromRevision: revision + 1 });
    try {
      for await (const { revision: at, changes: batch } of changes) {
        this.#revision = Math.max(this.#revision, at);
        for (const change of batch) {
          const input = records.changeOf(change.key, change.type === 'put' ? change.entry : undefined, at);
          if (input?.type === 'view') this.#noteView(input.view);
          if (input !== undefined) this.#inbox.push(input);
        }
        this.#step();
      }
    } catch (cause) {
      // KV_COMPACTED means that the store has dropped changes that we have not seen. Start over without reporting it.
      if (codeOf(cause) !== 'KV_COMPACTED') throw cause;
      await sleep(this.#clock, retryMs, signal);
    }
    return closed.aborted;
  }
}

const codeOf = (reason: unknown): string | undefined => (reason instanceof GrpError ? reason.code : undefined);

/**
 * Describes an attempt that has thrown. If its signal has aborted, the reason for that decides the result, whatever was
 * thrown. An error can carry an `output`, as that of a failed command does.
 */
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
