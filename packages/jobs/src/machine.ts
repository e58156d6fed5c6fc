// `JobsMachine` decides what one host does for its jobs. It performs no I/O and reads no clock. `Jobs` (jobs.ts) passes
// it inputs and the time, and carries out the effects that it returns.
//
// Hosts coordinate only through the store, which has two keys per job (see records.ts). The "record" contains the
// schedule and the latest run. The "hold" names the host that is running the job, by its "session", which is the id of
// its lease. An "attempt" is one call of the job's function. A run normally goes like this:
//
// 1. The run becomes due. Every host that may run the job sends a conditional write, which puts the run into the record
//    and takes the hold. The store accepts only the first of these writes.
// 2. The winner sees that it has the hold, and returns the effect `run`.
// 3. The input `ended` reports that the function has returned. The host writes the result and releases the hold.
//
// If the holder crashes, its lease expires and the store deletes the hold. The other hosts then see an "open"
// (unfinished) run without a holder, and compete for its next attempt. rules.ts has the rules for these transitions.
//
// The machine reconciles: it runs whatever the store says that this host holds, and aborts everything else. So a lost
// response or a restart needs no special handling. It schedules by the "cluster time", the median of all hosts' clocks.
//
// planning.ts decides what to do with a job that this host is not running, and defines the terms "watermark"
// (`through`) and "start". job.ts has what this host knows about each job.
import { Deadlines, invariant, type Millis } from '@grp/core';
import { clockMinMs, ClusterClock, type HostTime } from './cluster-clock.ts';
import { isRunOfStart } from './crontab.ts';
import {
  applyView,
  newJob,
  scheduleOf,
  withSchedule,
  type Attempt,
  type Job,
  type JobDefinition,
  type JobHold,
  type JobView,
} from './job.ts';
import { planStep, type ClusterTime } from './planning.ts';
import { handedBack, awaitsRetry, dueRun, recordEnd, recordProblem, whileWorking, type AttemptEnd } from './rules.ts';
import { isOpen, overdueMs, throughOf, type JobRecord, type JobRun } from './state.ts';

export type JobsInput =
  | { readonly type: 'define'; readonly job: JobDefinition }
  /** This host has a new lease, or has lost its lease if `session` is undefined. */
  | { readonly type: 'session'; readonly session: string | undefined }
  /** A read or the watch on the store has returned the state of a job. */
  | { readonly type: 'view'; readonly view: JobView }
  /** A write has finished. `view` is the state after it, whether or not it took effect. */
  | { readonly type: 'written'; readonly view: JobView }
  /** The job's function has returned or thrown. */
  | { readonly type: 'ended'; readonly name: string; readonly end: AttemptEnd }
  /** The job's function has not returned, although its signal aborted some time ago. */
  | { readonly type: 'stuck'; readonly name: string; readonly problem: string }
  /** The wall clocks of all hosts, as read from the store. No run begins here until this input has arrived. */
  | { readonly type: 'clocks'; readonly walls: readonly (readonly [session: string, wall: Millis])[] }
  /** A host has just published its wall clock, or its lease has ended if `wall` is undefined. */
  | { readonly type: 'clock'; readonly session: string; readonly wall: Millis | undefined }
  /** The store was restored or replaced, so its revision has gone back. The machine forgets the views it has seen. */
  | { readonly type: 'went-back' }
  /** Begin no more attempts on this host. */
  | { readonly type: 'drain' }
  /** Begin no more attempts on this host, and abort those that are running. */
  | { readonly type: 'close' };

/** A conditional write of a job's record. It takes effect only if `revision` and `held` are still current. */
export interface JobWrite {
  readonly name: string;
  /** The revision of the record that is being replaced, or 0 if there is none. */
  readonly revision: number;
  /** The hold that the store is expected to have, or undefined if it should have none. */
  readonly held: JobHold | undefined;
  /** Whether the write takes the hold for this host, releases it, or leaves it as it is. */
  readonly hold: 'take' | 'release' | 'keep';
  readonly session: string;
  readonly record: JobRecord;
  /** Whether `record.run` is new or has changed, and so must also be written to the job's history. */
  readonly changesRun: boolean;
  /** `news` and `notices` are reported to the application only if the write takes effect. */
  readonly news: JobNews | undefined;
  readonly notices: readonly JobNotice[];
}

/** A condition that the machine has detected and the operator should know about. reporter.ts turns it into text. */
export type JobNotice =
  /** A run is waiting, but no host with the job's tags begins it. */
  | { readonly type: 'no-host'; readonly name: string; readonly problem: string }
  /** This host is taking over a run that `host` has lost. */
  | { readonly type: 'taken-over'; readonly name: string; readonly host: string }
  /** An attempt is still running on this host, and the next run has been waiting for `overdueMs`. */
  | { readonly type: 'overdue'; readonly name: string }
  /** The clocks have gone back, so the scheduled times up to the old watermark, `through`, come again. */
  | { readonly type: 'set-back'; readonly name: string; readonly through: Millis }
  /** The cluster time is before `clockMinMs`, so no run begins until the clocks are set. */
  | { readonly type: 'clock-unset'; readonly wall: Millis };

/** The argument of `onChange`: a job has started failing, or works again. */
export interface JobNews {
  readonly name: string;
  readonly state: 'failing' | 'working';
  /** The run that has ended. If it has no `endedAt`, the run cannot begin or does not end, and `error` says why. */
  readonly run: JobRun;
}

export type JobsEffect =
  | { readonly type: 'write'; readonly write: JobWrite }
  /** Call the job's function, and send the input `ended` afterwards. `token` is that of the hold. */
  | { readonly type: 'run'; readonly name: string; readonly run: JobRun; readonly token: number }
  /** Abort the function's signal. `lost`: the hold is gone. `stopped`: the host is closing, or the next run is due. */
  | { readonly type: 'abort'; readonly name: string; readonly reason: 'lost' | 'stopped' }
  | { readonly type: 'notice'; readonly notice: JobNotice };

/** How often a job is checked while its run is waiting for a host. */
const checkIntervalMs = 5_000;

/** The inputs that affect every job. */
const inputsForAll: readonly JobsInput['type'][] = ['session', 'clocks', 'went-back', 'drain', 'close'];

/**
 * The state machine for all jobs of one host.
 *
 * A host can have thousands of jobs, so a step visits only those that have changed or reached their deadline. This
 * relies on an invariant: any other job would do nothing. So whatever affects all jobs, such as a new session or a
 * clock that is set back, must mark them all as changed.
 */
export class JobsMachine {
  readonly #host: string;
  readonly #jobs = new Map<string, Job>();
  readonly #clock = new ClusterClock();
  #session: string | undefined;
  #phase: 'open' | 'draining' | 'closing' = 'open';
  #hasReportedClock = false;
  /** The jobs that the next step checks. */
  #changed = new Set<Job>();
  readonly #deadlines = new Deadlines<Job>();
  /** The jobs that have an attempt on this host or a write in flight. */
  readonly #active = new Set<Job>();
  /** The jobs whose function has not returned yet. */
  readonly #working = new Set<Job>();
  /** The jobs that are not known to have a record in the store. */
  readonly #unregistered = new Set<Job>();
  /** The names that the next `takeFinished` returns. */
  #finished = new Set<string>();

  /** @param host this host's name, as it is recorded in the runs that it begins */
  constructor(host: string) {
    this.#host = host;
  }

  /** Whether the function of any job is still running on this host. */
  get isWorking(): boolean {
    return this.#working.size > 0;
  }

  /** Whether this host has no attempts and no writes in flight. */
  get isIdle(): boolean {
    return this.#active.size === 0;
  }

  /** Whether this host runs the job, or has not yet recorded how its attempt has ended. */
  hasAttempt(name: string): boolean {
    return this.#jobs.get(name)?.attempt !== undefined;
  }

  /** Returns the jobs that have finished an attempt since the last call. Their next attempt may already have begun. */
  takeFinished(): ReadonlySet<string> {
    const finished = this.#finished;
    this.#finished = new Set();
    return finished;
  }

  /** Whether every job that was defined here has a record in the store. */
  get isRegistered(): boolean {
    return this.#unregistered.size === 0;
  }

  /** Applies the inputs, checks the jobs that have changed or are due, and returns the effects to perform. */
  step(inputs: readonly JobsInput[], time: HostTime): readonly JobsEffect[] {
    for (const input of inputs) this.#handleInput(input, time);
    const effects: JobsEffect[] = [];
    const wall = this.clusterTime(time);
    if (this.#clock.isLoaded && wall < clockMinMs && !this.#hasReportedClock) {
      this.#hasReportedClock = true;
      effects.push({ type: 'notice', notice: { type: 'clock-unset', wall } });
    }

    // After a jump of a clock, the deadline of any job may be wrong.
    if (this.#clock.takeJump(wall, time)) this.#markAllChanged();
    const jobs = this.#changed;
    this.#changed = new Set();
    for (let job = this.#deadlines.takeDue(wall); job !== undefined; job = this.#deadlines.takeDue(wall)) jobs.add(job);
    for (const job of jobs) {
      const jobEffects = this.#reconcile(job, { now: wall, latest: Math.max(wall, time.wall) });
      effects.push(...jobEffects);
      // `#reconcile` takes one action at a time, so a job that has acted may have more to do in the next step.
      if (jobEffects.length > 0) this.#changed.add(job);
      this.#reindex(job);
    }
    return effects;
  }

  #markAllChanged(): void {
    this.#changed = new Set(this.#jobs.values());
  }

  /** Updates the job's deadline, and its membership in the sets of jobs, after it has been checked. */
  #reindex(job: Job): void {
    if (job.until === Infinity) this.#deadlines.delete(job);
    else this.#deadlines.set(job, job.until);
    if (job.attempt !== undefined || job.isWriting) this.#active.add(job);
    else this.#active.delete(job);
    if (job.attempt !== undefined && job.attempt.end === undefined) this.#working.add(job);
    else this.#working.delete(job);
    if (job.record?.value === undefined) this.#unregistered.add(job);
    else this.#unregistered.delete(job);
  }

  /**
   * Tells `jobs.once` when to stop waiting. Returns true if the run for `at` has ended, on any host, or will not take
   * place. Returns false as long as the job's record is unknown.
   */
  isOver(name: string, at: Millis, time: HostTime): boolean {
    const job = this.#jobs.get(name);
    const record = job?.record?.value;
    if (job === undefined || record === undefined || job.isWriting || job.attempt !== undefined) return false;

    const { run } = record;
    const now = this.clusterTime(time);
    if (isOpen(run) && run.at <= at) return isOverDespiteOpenRun(job, record, run, { at, now });

    if (throughOf(record) >= at) return true;
    // A paused job performs no scheduled run, so wait only if this host can begin a run that somebody has requested.
    if (record.paused === true) return !takesRequest(job, record) || isOpen(run);
    // The run has not begun. It will not take place if the job's policy says that it is already too late.
    return now >= at && dueRun(job.schedule, withSchedule(record, job, at - 1), now, job.definition).at === undefined;
  }

  /** The last run of a job, as the store has it. */
  lastRun(name: string): JobRun | undefined {
    return this.#jobs.get(name)?.record?.value?.run;
  }

  /** Returns how long the caller may wait before the next step, unless an input arrives. */
  idleMs(time: HostTime): Millis {
    return Math.max(0, (this.#deadlines.earliest() ?? Infinity) - this.clusterTime(time));
  }

  clusterTime(time: HostTime): Millis {
    return this.#clock.median(time);
  }

  #handleInput(input: JobsInput, time: HostTime): void {
    if (inputsForAll.includes(input.type)) this.#markAllChanged();
    switch (input.type) {
      case 'define': {
        const job = newJob(input.job);
        this.#jobs.set(input.job.name, job);
        this.#changed.add(job);
        return;
      }
      case 'session':
        this.#session = input.session;
        return;
      case 'close':
        this.#phase = 'closing';
        return;
      case 'went-back':
        for (const job of this.#jobs.values()) {
          job.record = undefined;
          job.hold = { value: undefined, seenAt: 0 };
        }
        return;
      case 'drain':
        if (this.#phase === 'open') this.#phase = 'draining';
        return;
      case 'clocks': {
        const others = input.walls.filter(([session]) => session !== this.#session);
        return this.#clock.load(others, time);
      }
      case 'clock':
        if (input.wall === undefined) this.#clock.remove(input.session);
        else if (input.session !== this.#session) this.#clock.update(input.session, input.wall, time);
        return;
      case 'ended':
      case 'stuck': {
        const job = this.#jobs.get(input.name);
        if (job?.attempt === undefined) return;
        if (input.type === 'ended') job.attempt.end = input.end;
        else job.attempt.problem = input.problem;
        this.#changed.add(job);
        return;
      }
      case 'view':
      case 'written': {
        const job = this.#jobs.get(input.view.name);
        if (job === undefined) return;
        if (input.type === 'written') job.isWriting = false;
        applyView(job, input.view);
        this.#changed.add(job);
      }
    }
  }

  /**
   * Takes the next action for one job, based on its stored state. If this host has the hold, that is to begin the
   * attempt or record its end. Otherwise `planStep` decides. Also sets `job.until`.
   */
  #reconcile(job: Job, time: ClusterTime): readonly JobsEffect[] {
    const { attempt, hold } = job;
    const { now } = time;
    job.until = Infinity;
    // No other attempt begins here before the function has returned, even if it ignores the signal.
    if (attempt !== undefined && attempt.end === undefined) return this.#whileWorking(job, attempt, now);

    // The attempt has ended. Forget it once its result has been recorded, or no longer can be.
    if (attempt !== undefined && !this.#canRecord(job, attempt)) {
      job.attempt = undefined;
      this.#finished.add(job.definition.name);
    }
    if (!this.#canWrite(job, now)) return [];

    // This host has a result to record, or has the hold and has yet to call the function.
    const record = job.record?.value;
    if (record !== undefined && (job.attempt !== undefined || this.#isHolder(job))) {
      const { run } = record;
      // The job was removed and created again during the attempt, so there is no run to record a result for.
      if (run === undefined) return [this.#write(job, record, 'release')];
      // If the hold arrives after this host has started closing, hand the run back without calling the function.
      const end = job.attempt?.end ?? (this.#phase === 'open' ? undefined : handedBack);
      const rules = { schedule: scheduleOf(job, record), now, policy: job.definition };
      if (end !== undefined) return [this.#write(job, recordEnd(record, run, end, rules), 'release')];
      invariant(hold.value !== undefined && job.attempt === undefined, 'a host runs only what it holds, and once');
      job.attempt = { token: hold.value.token, run };
      job.lastStart = run.startedAt;
      return [{ type: 'run', name: job.definition.name, run, token: hold.value.token }];
    }

    // This host is not running the job, so it may compete for the next attempt.
    if (this.#phase !== 'open') return [];
    const step = planStep(job, record, time, this.#host);
    if (step.type === 'write') return [this.#write(job, step.record, step.takes ? 'take' : 'keep')];
    // Keep checking a run that is waiting for a host, because it may become too late to begin at all.
    job.until = job.needsHostSince === undefined ? step.until : Math.min(step.until, now + checkIntervalMs);
    return [];
  }

  /** Whether the job's hold belongs to this host's current session. */
  #isHolder({ hold }: Job): boolean {
    return hold.value !== undefined && hold.value.session === this.#session;
  }

  /** Whether this host still has the very hold under which the attempt began. */
  #holds(job: Job, attempt: Attempt): boolean {
    return this.#isHolder(job) && job.hold.value?.token === attempt.token;
  }

  /** A write needs a lease, a plausible cluster time, a record that has been read, and no other write in flight. */
  #canWrite(job: Job, now: Millis): boolean {
    const isReady = this.#session !== undefined && this.#clock.isLoaded && now >= clockMinMs;
    return isReady && job.record !== undefined && !job.isWriting;
  }

  /**
   * Whether this host may still record the end of the attempt. This normally requires the hold. But a success is
   * recorded even after the lease has ended, unless another attempt has begun, so that finished work is not repeated.
   */
  #canRecord(job: Job, attempt: Attempt): boolean {
    if (this.#holds(job, attempt)) return true;
    const run = job.record?.value?.run;
    const isCurrent = run?.startedAt === attempt.run.startedAt && run.attempt === attempt.run.attempt;
    const isFree = job.hold.value === undefined || job.hold.value.token === attempt.token;
    return attempt.end?.result === 'ok' && isCurrent && run.result === undefined && isFree;
  }

  /** Supervises an attempt whose function is still running here: aborts it, or reports it as stuck or overdue. */
  #whileWorking(job: Job, attempt: Attempt, now: Millis): readonly JobsEffect[] {
    const { name, only } = job.definition;
    const record = job.record?.value;
    const reason = this.#abortReason(job, attempt);
    if (reason !== undefined && attempt.aborted !== reason) {
      attempt.aborted = reason;
      return [{ type: 'abort', name, reason }];
    }
    if (reason === 'lost' || record === undefined || this.#phase === 'closing') return [];

    // The function is stuck. Record that once, which marks the job as failing.
    if (attempt.problem !== undefined) {
      const isNew = record.problem === undefined && this.#canWrite(job, now);
      return isNew ? [this.#write(job, recordProblem(record, attempt.problem, now), 'keep')] : [];
    }

    // The rest concerns the next scheduled run. A start is not responsible for that run, and a paused job has none.
    if (only !== undefined || record.paused === true) return [];
    const schedule = scheduleOf(job, record);
    // With `overlap: 'stop'`, this sets the run's `stop` when the next run is due. A later step then aborts it.
    if (record.run !== undefined && this.#phase === 'open' && this.#canWrite(job, now)) {
      const step = whileWorking(record.run, job.definition, { record, schedule, now });
      if (step.type === 'write') return [this.#write(job, step.record, 'keep')];
      job.until = step.until;
    }

    return watchOverdue(job, attempt, record, now);
  }

  #abortReason(job: Job, attempt: Attempt): 'lost' | 'stopped' | undefined {
    if (!this.#holds(job, attempt)) return 'lost';
    return this.#phase === 'closing' || job.record?.value?.run?.stop === true ? 'stopped' : undefined;
  }

  /** Builds the effect that stores `record`, with the news and notices that it implies, and marks it as in flight. */
  #write(job: Job, record: JobRecord, hold: JobWrite['hold']): JobsEffect {
    const { name } = job.definition;
    const session = this.#session;
    invariant(session !== undefined && job.record !== undefined && !job.isWriting, 'a job has one write at a time');
    invariant(hold !== 'take' || job.hold.value === undefined, 'a run has one holder');

    const { value: old, revision } = job.record;
    const notices = noticesOf(job, record, hold);
    invariant(hold !== 'take' || isOpen(record.run), 'a host holds only an open run');

    if (hold === 'release') job.wasOverdue = job.attempt?.isOverdue === true;
    job.isWriting = true;
    job.needsHostSince = undefined;
    const news = this.#newsOf(job, old, record);
    const changesRun = record.run !== old?.run;
    return {
      type: 'write',
      write: { name, revision, held: job.hold.value, hold, session, record, changesRun, news, notices },
    };
  }

  /** Returns the news for `onChange` if replacing `old` with `record` makes the job start or stop failing. */
  #newsOf(job: Job, old: JobRecord | undefined, record: JobRecord): JobNews | undefined {
    const { failingSince, problem, run } = record;
    if ((failingSince === undefined) === (old?.failingSince === undefined)) return undefined;
    const { name } = job.definition;
    if (failingSince === undefined) return { name, state: 'working', run: run as JobRun };
    if (problem === undefined) return { name, state: 'failing', run: run as JobRun };
    // The job is failing although no run has ended. If none is open either, describe the run that should have begun.
    const unbegun: JobRun = {
      at: record.asked ?? scheduleOf(job, record).next(throughOf(record)) ?? failingSince,
      by: record.asked === undefined ? 'schedule' : 'hand',
      number: record.number + 1,
      attempt: 0,
      host: this.#host,
      startedAt: failingSince,
      failures: 0,
    };
    return { name, state: 'failing', run: { ...(isOpen(run) ? run : unbegun), error: problem } };
  }
}

/** Whether somebody has requested a run that this host can begin. */
function takesRequest({ definition, hold }: Job, { asked }: JobRecord): boolean {
  return asked !== undefined && definition.mayRun && hold.value === undefined;
}

/**
 * Whether the start for `at` can stop waiting although `run`, which is not later than `at`, is still open. The starts
 * that belong to that run stand by, in case it needs another attempt. Later starts must not pile up behind it if the
 * job is paused or has `overlap: 'skip'`.
 */
function isOverDespiteOpenRun(
  job: Job,
  record: JobRecord,
  run: JobRun,
  { at, now }: Record<'at' | 'now', Millis>,
): boolean {
  const isHeld = job.hold.value !== undefined;
  const isOwn = run.at === at || isRunOfStart(record, job.definition, job.schedule, at);
  if (record.paused === true) return !(isOwn && isHeld) && !takesRequest(job, record);

  // Also stand by for an older run that began after `at`. Another start for our time may be making up a missed run.
  if (isOwn || run.startedAt >= at) return false;
  if (job.definition.overlap !== 'skip' || now < at) return false;
  return isHeld || awaitsRetry(run, now);
}

/** Warns when an attempt has held up the next run for `overdueMs`, unless the previous attempt did so too. */
function watchOverdue(job: Job, attempt: Attempt, record: JobRecord, now: Millis): readonly JobsEffect[] {
  if (attempt.isOverdue === true) return [];
  const nextAt = scheduleOf(job, record).next(throughOf(record)) ?? Infinity;
  const overdueAt = Math.max(nextAt, attempt.run.startedAt) + overdueMs;
  if (now < overdueAt) {
    job.until = Math.min(job.until, overdueAt);
    return [];
  }
  attempt.isOverdue = true;
  return job.wasOverdue ? [] : [{ type: 'notice', notice: { type: 'overdue', name: job.definition.name } }];
}

/** Returns the notices to report if `record` replaces the stored record. */
function noticesOf(job: Job, record: JobRecord, hold: JobWrite['hold']): readonly JobNotice[] {
  const { name } = job.definition;
  const old = job.record?.value;
  const notices: JobNotice[] = [];
  if (old !== undefined && record.through < old.through) notices.push({ type: 'set-back', name, through: old.through });
  // An open run without a result has lost its host. Taking it is a takeover, unless that host was this one.
  if (hold === 'take' && isOpen(old?.run) && old.run.result === undefined && old.run.startedAt !== job.lastStart) {
    notices.push({ type: 'taken-over', name, host: old.run.host });
  }
  // With an attempt here, a new problem is a stuck function, which `Jobs` has already reported.
  if (job.attempt === undefined && record.problem !== undefined && old?.problem === undefined) {
    notices.push({ type: 'no-host', name, problem: record.problem });
  }
  return notices;
}
