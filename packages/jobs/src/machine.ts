import { Deadlines, invariant, type Millis } from '@grp/core';
import { isRunOfStart } from './crontab.ts';
import { changeOfTimes } from './earlier-rules.ts';
import { countRuns, storedSchedule, withLeftOut, withOwed } from './owed.ts';
import {
  awaitsRetry,
  dueRun,
  giveUp,
  nextStep,
  recordEnd,
  recordProblem,
  replaceWith,
  whileWorking,
  wouldPause,
  type AttemptEnd,
  type JobSituation,
  type JobStep,
} from './rules.ts';
import { parseSchedule, type Schedule, type ScheduleText } from './schedule.ts';
import { isOpen, overdueMs, throughOf, type JobPolicy, type JobRecord, type JobRun } from './state.ts';

/** A job as its program defines it. */
export interface JobDefinition extends JobPolicy, Required<ScheduleText> {
  readonly name: string;
  /** Whether this host may run it. */
  readonly mayRun: boolean;
  /** The tags that a host needs for it. */
  readonly on?: Readonly<Record<string, string>> | undefined;
  /** This host is only there for the run of this time (default: for all runs from now on). */
  readonly only?: Millis | undefined;
}

/** Who works on a job. The store deletes this when the lease of the host ends. */
export interface JobHold {
  readonly session: string;
  /** The revision of the store that began the attempt. It is greater for each attempt: the fencing token. */
  readonly token: number;
}

/** What the store had at a revision. A part that is left out was not read. */
export interface JobView {
  readonly name: string;
  readonly revision: number;
  readonly record?: { readonly value: JobRecord | undefined; readonly revision: number };
  readonly hold?: { readonly value: JobHold | undefined };
}

export type JobsInput =
  | { readonly type: 'define'; readonly job: JobDefinition }
  /** The lease with which this host holds its runs. Undefined: it is lost. */
  | { readonly type: 'session'; readonly session: string | undefined }
  | { readonly type: 'view'; readonly view: JobView }
  /** The response to a write: the state after it, whether or not it took effect. */
  | { readonly type: 'written'; readonly view: JobView }
  | { readonly type: 'ended'; readonly name: string; readonly end: AttemptEnd }
  /** The function does not return, although its signal has aborted. */
  | { readonly type: 'stuck'; readonly name: string; readonly problem: string }
  /** The clocks of all hosts, as the store has them. Before the first ones arrive, no run begins here. */
  | { readonly type: 'clocks'; readonly walls: readonly (readonly [session: string, wall: Millis])[] }
  /** Another host's clock at this moment. Undefined: the host has gone. */
  | { readonly type: 'clock'; readonly session: string; readonly wall: Millis | undefined }
  /** The store was restored or replaced, and its revisions have gone back. Views of any revision count again. */
  | { readonly type: 'went-back' }
  /** No further attempt begins here. */
  | { readonly type: 'drain' }
  /** The same, and those that work are stopped. */
  | { readonly type: 'close' };

/** A change of a job's record. It takes effect only if nothing of the job has changed since. */
export interface JobWrite {
  readonly name: string;
  /** The revision of the replaced record; 0: there is none. */
  readonly revision: number;
  /** The current holder; undefined: there is none. */
  readonly held: JobHold | undefined;
  /** Whether this host becomes the holder, or ceases to be it. */
  readonly hold: 'take' | 'release' | 'keep';
  readonly session: string;
  readonly record: JobRecord;
  /** Whether `record.run` is new or has changed, so that the history needs it. */
  readonly changesRun: boolean;
  /** What people have to know once this has taken effect. */
  readonly news: JobNews | undefined;
  readonly notices: readonly JobNotice[];
}

/** Something that no job's function reports. */
export type JobNotice =
  | { readonly type: 'times-changed'; readonly name: string; readonly change: string }
  | { readonly type: 'no-host'; readonly name: string; readonly problem: string }
  /** This host continues a run that `host` has lost. */
  | { readonly type: 'taken-over'; readonly name: string; readonly host: string }
  /** The run of this host still works, and the next one has been waiting for long. */
  | { readonly type: 'overdue'; readonly name: string }
  /** The clocks have gone back, so the scheduled times until `through` come again. */
  | { readonly type: 'set-back'; readonly name: string; readonly through: Millis }
  | { readonly type: 'clock-unset'; readonly wall: Millis };

/** A job begins to fail, or works again. */
export interface JobNews {
  readonly name: string;
  readonly state: 'failing' | 'working';
  /** The run that has ended. Without `endedAt`, it cannot begin or does not end, and `error` says why. */
  readonly run: JobRun;
}

export type JobsEffect =
  | { readonly type: 'write'; readonly write: JobWrite }
  | { readonly type: 'run'; readonly name: string; readonly run: JobRun; readonly token: number }
  | { readonly type: 'abort'; readonly name: string; readonly reason: 'lost' | 'stopped' }
  | { readonly type: 'notice'; readonly notice: JobNotice };

/** A clock that shows an earlier time has not been set since the host started. */
// oxlint-disable-next-line no-restricted-globals -- reads no clock
const clockMinMs = Date.UTC(2026, 0);
/** Scheduled times of other hosts that are further in the future come from a wrong clock. */
const clockErrorMaxMs = 3_600_000;
/** A job that is ahead of the clocks waits this long before it goes back, because a newer clock may not be known here yet. */
const setBackMs = 15_000;
/** A stored clock shows when it was written, which is at most this long ago. */
const storedMs = 30_000;
/** A job fails if no host has begun its run after this time. A host that restarts is back sooner. */
const noHostMs = 30_000;
/** The hosts that wait for a run begin its next attempt at once. If none has after this time, they have all gone. */
const abandonedMs = 5_000;
/** A job whose run waits for a host is looked at this often. */
const checkIntervalMs = 5_000;
/** If the clocks have moved by more than this against the monotonic one, all jobs are looked at. */
const jumpMs = 1_000;
/** The value of `rules` in a record. */
const rulesVersion = 2;
const inputsForAll: readonly JobsInput['type'][] = ['session', 'clocks', 'went-back', 'drain', 'close'];

interface Attempt {
  readonly token: number;
  readonly run: JobRun;
  aborted?: 'lost' | 'stopped';
  /** Why it does not end. */
  problem?: string;
  isOverdue?: true;
  end?: AttemptEnd;
}

interface Job {
  readonly definition: JobDefinition;
  readonly schedule: Schedule;
  /** How its times differ from those of an earlier release. Calculated when it is first needed. */
  change: { readonly text: string | undefined } | undefined;
  /** Whether the store has had this program's schedule. */
  isScheduleStored: boolean;
  isWriting: boolean;
  record: { readonly value: JobRecord | undefined; readonly revision: number; readonly seenAt: number } | undefined;
  hold: { readonly value: JobHold | undefined; readonly seenAt: number };
  /** The times of `record`, if another program has changed them. */
  stored: { readonly text: string; readonly schedule: Schedule } | undefined;
  /** What this host runs now. */
  attempt: Attempt | undefined;
  /** When its last attempt on this host began. */
  lastStart: Millis | undefined;
  /** Since when this host has seen that an attempt could begin, but no host begins it. */
  needsHostSince: Millis | undefined;
  /** Whether the last attempt on this host was overdue. A job that is always slow warns once. */
  wasOverdue: boolean;
  /** Since when its last scheduled time is far ahead of the clocks. */
  aheadSince: Millis | undefined;
  /** When to check again, in wall-clock time. */
  until: Millis;
}

/** The time of a host: monotonic, and of its wall clock. */
export interface HostTime {
  readonly now: Millis;
  readonly wall: Millis;
}

/** The time of the cluster, and the later one of this and the host's own. */
interface ClusterTime {
  readonly now: Millis;
  readonly latest: Millis;
}

/**
 * The jobs of one host. It compares the stored state with what this host runs, so a lost response or a restart needs no
 * special case: whatever the store says this host holds is run here, and nothing else.
 *
 * Invariant: a job that is neither changed nor due would do nothing in a step, so a step passes over it. What concerns
 * all jobs, such as a new session or a clock that is set back, changes them all.
 */
export class JobsMachine {
  readonly #host: string;
  readonly #jobs = new Map<string, Job>();
  /** Session → by how much that host's wall clock is ahead of this host's monotonic one. */
  #clocks: Map<string, Millis> | undefined;
  #session: string | undefined;
  #phase: 'open' | 'draining' | 'closing' = 'open';
  #hasReportedClock = false;
  /** The jobs that the next step checks. */
  #changed = new Set<Job>();
  readonly #deadlines = new Deadlines<Job>();
  /** The jobs with an attempt or a write. */
  readonly #active = new Set<Job>();
  /** The jobs whose function has not returned yet. */
  readonly #working = new Set<Job>();
  readonly #unregistered = new Set<Job>();
  /** The names that the next `takeFinished` returns. */
  #finished = new Set<string>();
  /** By how much the clocks were ahead of the monotonic one when all jobs were last looked at. */
  #ahead = { cluster: NaN, own: NaN, isSet: false };

  constructor(host: string) {
    this.#host = host;
  }

  /** Whether a function of this host has not returned yet. */
  get isWorking(): boolean {
    return this.#working.size > 0;
  }

  /** Whether nothing of this host is running or being written. */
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

  /** Whether the store has all jobs of this host. */
  get isRegistered(): boolean {
    return this.#unregistered.size === 0;
  }

  step(inputs: readonly JobsInput[], time: HostTime): readonly JobsEffect[] {
    for (const input of inputs) this.#take(input, time);
    const effects: JobsEffect[] = [];
    const wall = this.clusterTime(time);
    if (this.#clocks !== undefined && wall < clockMinMs && !this.#hasReportedClock) {
      this.#hasReportedClock = true;
      effects.push({ type: 'notice', notice: { type: 'clock-unset', wall } });
    }

    this.#noteClocks(wall, time);
    const jobs = this.#changed;
    this.#changed = new Set();
    for (let job = this.#deadlines.takeDue(wall); job !== undefined; job = this.#deadlines.takeDue(wall)) jobs.add(job);
    for (const job of jobs) {
      const own = this.#settle(job, { now: wall, latest: Math.max(wall, time.wall) });
      effects.push(...own);
      if (own.length > 0) this.#changed.add(job);
      this.#file(job);
    }
    return effects;
  }

  #noteClocks(wall: Millis, time: HostTime): void {
    const ahead = { cluster: wall - time.now, own: time.wall - time.now, isSet: wall >= clockMinMs };
    const isSame = (clock: 'cluster' | 'own'): boolean => Math.abs(ahead[clock] - this.#ahead[clock]) <= jumpMs;
    if (isSame('cluster') && isSame('own') && ahead.isSet === this.#ahead.isSet) return;
    this.#ahead = ahead;
    this.#changeAll();
  }

  #changeAll(): void {
    this.#changed = new Set(this.#jobs.values());
  }

  /** Notes where a job stands after its step. */
  #file(job: Job): void {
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
   * Whether the run of this time has ended, on any host, or will not take place. It has not if the job is unknown here.
   */
  isOver(name: string, at: Millis, time: HostTime): boolean {
    const job = this.#jobs.get(name);
    const record = job?.record?.value;
    if (job === undefined || record === undefined || job.isWriting || job.attempt !== undefined) return false;

    const { run } = record;
    const now = this.clusterTime(time);
    if (isOpen(run) && run.at <= at) return isOverBeside(job, record, run, { at, now });

    if (throughOf(record) >= at) return true;
    if (record.paused === true) return !takesRequest(job, record) || isOpen(run);
    return now >= at && dueRun(job.schedule, withSchedule(record, job, at - 1), now, job.definition).at === undefined;
  }

  /** The last run of a job, as the store has it. */
  lastRun(name: string): JobRun | undefined {
    return this.#jobs.get(name)?.record?.value?.run;
  }

  /** How long nothing happens without an input. */
  idleMs(time: HostTime): Millis {
    return Math.max(0, (this.#deadlines.earliest() ?? Infinity) - this.clusterTime(time));
  }

  /**
   * The median of the hosts' clocks, so that one wrong clock starts no run too early. Of two clocks, the later one
   * counts: a host without a battery starts in 1970.
   */
  clusterTime({ now, wall }: HostTime): Millis {
    const others = Array.from(this.#clocks?.values() ?? [], (ahead) => now + ahead);
    const all = [wall, ...others].toSorted((a, b) => a - b);
    return all[Math.floor(all.length / 2)] as Millis;
  }

  #take(input: JobsInput, { now, wall }: HostTime): void {
    if (inputsForAll.includes(input.type)) this.#changeAll();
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
        // If this host's clock may be right, it counts, because it is newer.
        const isLikeOwn = (other: Millis): boolean => other <= wall && wall - other < storedMs;
        this.#clocks = new Map(others.map(([session, other]) => [session, (isLikeOwn(other) ? wall : other) - now]));
        return;
      }
      case 'clock':
        if (input.wall === undefined) this.#clocks?.delete(input.session);
        else if (input.session !== this.#session) this.#clocks?.set(input.session, input.wall - now);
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
        see(job, input.view);
        this.#changed.add(job);
      }
    }
  }

  /** Brings one job closer to what the store says: ends or begins the attempt of this host, or takes the next step. */
  #settle(job: Job, time: ClusterTime): readonly JobsEffect[] {
    const { attempt, hold } = job;
    const { now } = time;
    job.until = Infinity;
    // No other attempt begins here before the function has returned, even if it ignores the signal.
    if (attempt !== undefined && attempt.end === undefined) return this.#whileWorking(job, attempt, now);
    if (attempt !== undefined && !this.#canRecord(job, attempt)) {
      job.attempt = undefined;
      this.#finished.add(job.definition.name);
    }
    if (!this.#canWrite(job, now)) return [];
    const record = job.record?.value;
    if (record !== undefined && (job.attempt !== undefined || this.#isHolder(job))) {
      const { run } = record;
      // Somebody has removed the job during its run.
      if (run === undefined) return [this.#write(job, record, 'release')];
      const end = job.attempt?.end ?? (this.#phase === 'open' ? undefined : { result: 'stopped' as const });
      const rules = { schedule: parseTimes(job, record), now, policy: job.definition };
      if (end !== undefined) return [this.#write(job, recordEnd(record, run, end, rules), 'release')];
      invariant(hold.value !== undefined && job.attempt === undefined, 'a host runs only what it holds, and once');
      job.attempt = { token: hold.value.token, run };
      job.lastStart = run.startedAt;
      return [{ type: 'run', name: job.definition.name, run, token: hold.value.token }];
    }
    if (this.#phase !== 'open') return [];
    const step = this.#next(job, record, time);
    if (step.type === 'write') return [this.#write(job, step.record, step.takes ? 'take' : 'keep')];
    // A run that waits for a host may become too late.
    job.until = job.needsHostSince === undefined ? step.until : Math.min(step.until, now + checkIntervalMs);
    return [];
  }

  #isHolder({ hold }: Job): boolean {
    return hold.value !== undefined && hold.value.session === this.#session;
  }

  #holds(job: Job, attempt: Attempt): boolean {
    return this.#isHolder(job) && job.hold.value?.token === attempt.token;
  }

  #canWrite(job: Job, now: Millis): boolean {
    const isReady = this.#session !== undefined && this.#clocks !== undefined && now >= clockMinMs;
    return isReady && job.record !== undefined && !job.isWriting;
  }

  /** Work that was done to its end counts even after the lease has ended, unless another attempt has begun. */
  #canRecord(job: Job, attempt: Attempt): boolean {
    if (this.#holds(job, attempt)) return true;
    const run = job.record?.value?.run;
    const isCurrent = run?.startedAt === attempt.run.startedAt && run.attempt === attempt.run.attempt;
    const isFree = job.hold.value === undefined || job.hold.value.token === attempt.token;
    return attempt.end?.result === 'ok' && isCurrent && run.result === undefined && isFree;
  }

  /** The function of this host has not returned yet. */
  #whileWorking(job: Job, attempt: Attempt, now: Millis): readonly JobsEffect[] {
    const { name, only } = job.definition;
    const record = job.record?.value;
    const reason = this.#abortReason(job, attempt);
    if (reason !== undefined && attempt.aborted !== reason) {
      attempt.aborted = reason;
      return [{ type: 'abort', name, reason }];
    }
    if (reason === 'lost' || record === undefined || this.#phase === 'closing') return [];
    if (attempt.problem !== undefined) {
      const isNew = record.problem === undefined && this.#canWrite(job, now);
      return isNew ? [this.#write(job, recordProblem(record, attempt.problem, now), 'keep')] : [];
    }
    if (only !== undefined || record.paused === true) return [];

    const schedule = parseTimes(job, record);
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

  #write(job: Job, wanted: JobRecord, hold: JobWrite['hold']): JobsEffect {
    const { name } = job.definition;
    const session = this.#session;
    invariant(session !== undefined && job.record !== undefined && !job.isWriting, 'a job has one write at a time');
    invariant(hold !== 'take' || job.hold.value === undefined, 'a run has one holder');
    const { value: old, revision } = job.record;
    const change = old && unannouncedChange(job, old, wanted);
    const record = change === undefined ? wanted : { ...wanted, rules: rulesVersion };
    const notices: JobNotice[] = change === undefined ? [] : [{ type: 'times-changed', name, change }];
    notices.push(...noticesOf(job, record, hold));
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

  #newsOf(job: Job, old: JobRecord | undefined, record: JobRecord): JobNews | undefined {
    const { failingSince, problem, run } = record;
    if ((failingSince === undefined) === (old?.failingSince === undefined)) return undefined;
    const { name } = job.definition;
    if (failingSince === undefined) return { name, state: 'working', run: run as JobRun };
    if (problem === undefined) return { name, state: 'failing', run: run as JobRun };
    const unbegun: JobRun = {
      at: record.asked ?? parseTimes(job, record).next(throughOf(record)) ?? failingSince,
      by: record.asked === undefined ? 'schedule' : 'hand',
      number: record.number + 1,
      attempt: 0,
      host: this.#host,
      startedAt: failingSince,
      failures: 0,
    };
    return { name, state: 'failing', run: { ...(isOpen(run) ? run : unbegun), error: problem } };
  }

  /** The next step for a job that this host does not run. */
  #next(job: Job, record: JobRecord | undefined, { now, latest }: ClusterTime): JobStep {
    const { cron, timeZone, only } = job.definition;
    if (record === undefined) {
      return replaceWith({
        cron,
        timeZone,
        through: only === undefined ? now : only - 1,
        number: 0,
        rules: rulesVersion,
      });
    }
    // A clock was far ahead when this was stored. Without this, the job would pause until then.
    if (record.through > latest + clockErrorMaxMs) return replaceWith({ ...record, through: now });
    const isAhead = only === undefined && wouldPause(parseTimes(job, record), record, latest);
    job.aheadSince = isAhead ? Math.min(job.aheadSince ?? now, now) : undefined;
    if (job.aheadSince !== undefined) {
      const until = job.aheadSince + setBackMs;
      return now < until ? { type: 'wait', until } : replaceWith({ ...record, through: now });
    }
    if (hasSchedule(record, job)) job.isScheduleStored = true;
    const step =
      only === undefined ? this.#nextOfSchedule(job, record, now) : this.#nextOfStart(job, record, only, now);
    if (step.type === 'write') return step;
    if (unannouncedChange(job, record, record) !== undefined) return replaceWith(record);
    return watchHosts(job, record, step, now);
  }

  /** The schedule of the program that started last counts from now on. A run that is due by the old one begins first. */
  #nextOfSchedule(job: Job, record: JobRecord, now: Millis): JobStep {
    const schedule = parseTimes(job, record);
    const step = this.#apply(job, { record, schedule, now, mayRun: job.definition.mayRun });
    if (job.isScheduleStored) return step;
    if (step.type === 'write') return step.takes ? { ...step, record: withSchedule(step.record, job, now) } : step;
    const isDue = record.paused !== true && dueRun(schedule, record, now, job.definition).at !== undefined;
    return isDue ? step : replaceWith(withSchedule(record, job, now));
  }

  /** This host was started for the run of `at`, and does no other. So its own schedule counts at once. */
  #nextOfStart(job: Job, stored: JobRecord, at: Millis, now: Millis): JobStep {
    const { definition, schedule } = job;
    const { run } = stored;
    if (isRunOfStart(stored, definition, schedule, at) && throughOf(stored) < at) {
      if (!isOpen(run)) return replaceWith(withSchedule(stored, job, at));
      return this.#apply(job, { record: stored, schedule, now, mayRun: definition.mayRun });
    }
    const own = withSchedule(stored, job, at - 1);
    const isPending = throughOf(own) < at;
    const isDue = isPending && own.paused !== true;
    // The scheduled run also fulfils a request for one.
    const record = isDue && !isOpen(run) ? { ...own, asked: undefined } : own;
    const takesOlder = !isDue || definition.missed === 'all';
    const isWanted = isOpen(run) ? run.at === at || (run.at < at && takesOlder) : isPending;
    const step = this.#apply(job, { record, schedule, now, mayRun: definition.mayRun && isWanted });
    if (step.type === 'write') return step;
    if (!job.isScheduleStored && !isPending) return replaceWith(own);
    // A later run is for the hosts that cron starts later.
    return isPending || isWanted ? step : { type: 'wait', until: step.until };
  }

  #apply(job: Job, situation: Pick<JobSituation, 'record' | 'schedule' | 'now' | 'mayRun'>): JobStep {
    return nextStep(job.definition, { ...situation, isHeld: job.hold.value !== undefined, host: this.#host });
  }
}

/** Whether somebody has asked for a run that this host can begin. */
function takesRequest({ definition, hold }: Job, { asked }: JobRecord): boolean {
  return asked !== undefined && definition.mayRun && hold.value === undefined;
}

/**
 * Whether a start for the time `at` has nothing left to do, although a run is open. The starts of that run stand by for its
 * attempt. Later ones must not pile up behind it.
 */
function isOverBeside(job: Job, record: JobRecord, run: JobRun, { at, now }: Record<'at' | 'now', Millis>): boolean {
  const isHeld = job.hold.value !== undefined;
  const isOwn = run.at === at || isRunOfStart(record, job.definition, job.schedule, at);
  if (record.paused === true) return !(isOwn && isHeld) && !takesRequest(job, record);

  // A start of this time may have begun a missed run instead of its own.
  if (isOwn || run.startedAt >= at) return false;
  if (job.definition.overlap !== 'skip' || now < at) return false;
  return isHeld || awaitsRetry(run, now);
}

/** Reports an attempt that still works when the next run is overdue, unless the one before was overdue, too. */
function watchOverdue(job: Job, attempt: Attempt, record: JobRecord, now: Millis): readonly JobsEffect[] {
  if (attempt.isOverdue === true) return [];
  const nextAt = parseTimes(job, record).next(throughOf(record)) ?? Infinity;
  const overdueAt = Math.max(nextAt, attempt.run.startedAt) + overdueMs;
  if (now < overdueAt) {
    job.until = Math.min(job.until, overdueAt);
    return [];
  }
  attempt.isOverdue = true;
  return job.wasOverdue ? [] : [{ type: 'notice', notice: { type: 'overdue', name: job.definition.name } }];
}

/** Ends the wait for a run that no host begins. */
function watchHosts(job: Job, record: JobRecord, step: Extract<JobStep, { type: 'wait' }>, now: Millis): JobStep {
  const { mayRun, on = {} } = job.definition;
  job.needsHostSince = step.needsHost === true ? (job.needsHostSince ?? now) : undefined;
  if (job.needsHostSince === undefined) return step;
  const deadline = job.needsHostSince + (mayRun ? abandonedMs : noHostMs);
  if (now < deadline) return { type: 'wait', until: Math.min(step.until, deadline) };

  // This host may run the job, but the open run is that of an earlier start.
  if (mayRun) return isOpen(record.run) ? giveUp(record, record.run, now) : step;
  const tags = Object.entries(on).map(([tag, value]) => `${tag}=${value}`);
  const problem = `no host with ${tags.length === 1 ? 'the tag' : 'the tags'} ${tags.join(', ')} begins its run`;
  return record.problem === undefined ? replaceWith(recordProblem(record, problem, now)) : step;
}

/** What the operator should know if `record` replaces the stored one. */
function noticesOf(job: Job, record: JobRecord, hold: JobWrite['hold']): readonly JobNotice[] {
  const { name } = job.definition;
  const old = job.record?.value;
  const notices: JobNotice[] = [];
  if (old !== undefined && record.through < old.through) notices.push({ type: 'set-back', name, through: old.through });
  if (hold === 'take' && isOpen(old?.run) && old.run.result === undefined && old.run.startedAt !== job.lastStart) {
    notices.push({ type: 'taken-over', name, host: old.run.host });
  }
  if (job.attempt === undefined && record.problem !== undefined && old?.problem === undefined) {
    notices.push({ type: 'no-host', name, problem: record.problem });
  }
  return notices;
}

function newJob(definition: JobDefinition): Job {
  return {
    definition,
    schedule: parseSchedule(definition),
    change: undefined,
    isScheduleStored: false,
    isWriting: false,
    record: undefined,
    hold: { value: undefined, seenAt: 0 },
    stored: undefined,
    attempt: undefined,
    lastStart: undefined,
    needsHostSince: undefined,
    aheadSince: undefined,
    wasOverdue: false,
    until: 0,
  };
}

function hasSchedule(record: JobRecord, { definition }: Job): boolean {
  return record.cron === definition.cron && record.timeZone === definition.timeZone;
}

/** The record with the schedule of this host, whose runs begin after `since`. */
function withSchedule(record: JobRecord, job: Job, since: Millis): JobRecord {
  if (hasSchedule(record, job)) return record;
  const { cron, timeZone, only } = job.definition;
  if (since <= record.through) return { ...record, cron, timeZone };

  // Nobody knows when a crontab was changed. If a daily line moves from 2:00 to 3:00, it must not run twice that day.
  const former = parseTimes(job, record);
  const passed =
    only === undefined
      ? withOwed(record, former, since)
      : withLeftOut(record, countRuns(former, throughOf(record), since - 1));
  return { ...passed, cron, timeZone, through: since };
}

/** How the times of a job that an earlier release has stored are different now, unless people have been warned. */
function unannouncedChange(job: Job, old: JobRecord, next: JobRecord): string | undefined {
  if (old.rules !== undefined || old.cron !== next.cron || !hasSchedule(next, job)) return undefined;
  if (job.definition.only !== undefined && old.timeZone !== next.timeZone) {
    return `its schedule counts in ${next.timeZone} instead of ${old.timeZone}`;
  }
  job.change ??= { text: changeOfTimes(job.definition, next.through) };
  return job.change.text;
}

function see(job: Job, { revision, record, hold }: JobView): void {
  if (record !== undefined && revision >= (job.record?.seenAt ?? 0)) job.record = { ...record, seenAt: revision };
  if (hold !== undefined && revision >= job.hold.seenAt) job.hold = { ...hold, seenAt: revision };
}

function parseTimes(job: Job, record: JobRecord): Schedule {
  if (hasSchedule(record, job)) return job.schedule;
  const text = `${record.timeZone} ${record.cron}`;
  if (job.stored?.text !== text) job.stored = { text, schedule: storedSchedule(record) };
  return job.stored.schedule;
}
