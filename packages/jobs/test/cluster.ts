import type { JobRecord, JobRun } from '../src/index.ts';
import type { JobDefinition, JobHold } from '../src/job.ts';
import { JobsMachine, type JobsInput, type JobWrite } from '../src/machine.ts';

const ttlMs = 10_000;

/** Deliberate mistakes, for tests of the checker. */
export type Mistake = 'lease-ends-early' | 'ends-before-work' | 'writes-without-condition';

interface Attempt {
  readonly host: Host;
  readonly run: JobRun;
  isAborted: boolean;
}

interface Host {
  readonly name: string;
  machine: JobsMachine;
  inbox: JobsInput[];
  /** By how much its wall clock is wrong. */
  wrongMs: number;
  state: 'up' | 'paused' | 'cut' | 'down';
  session: string;
  /** Counts starts and pauses, so that earlier timers do nothing. */
  life: number;
  leftAt: number;
  wakes: number;
  attempt: Attempt | undefined;
}

/**
 * Hosts with one job and a store, in virtual time. Messages take random times, and faults hit the hosts. It notes each
 * violation of what jobs promise.
 */
export class SimulatedCluster {
  now: number;
  readonly problems: string[] = [];
  /** Scheduled time → the runs that have succeeded. */
  readonly succeeded = new Map<number, Set<number>>();
  readonly hosts: Host[];
  attempts = 0;
  takeOvers = 0;
  /** Called when an attempt begins, to cause faults in the middle. */
  onAttempt: (host: Host) => void = () => {};
  readonly #definition: JobDefinition;
  readonly #random: () => number;
  readonly #mistake: Mistake | undefined;
  readonly #queue: { readonly at: number; readonly work: () => void }[] = [];
  #revision = 1;
  #record: { readonly value: JobRecord | undefined; readonly revision: number } = { value: undefined, revision: 0 };
  #hold: JobHold | undefined;
  readonly #sessions = new Map<string, Host>();
  #lastSession = 0;

  constructor(options: {
    readonly definition: JobDefinition;
    readonly seed: number;
    readonly from: number;
    readonly workMs: number;
    readonly mistake?: Mistake | undefined;
  }) {
    this.now = options.from;
    this.#definition = options.definition;
    this.#mistake = options.mistake;
    this.#workMs = options.workMs;
    let state = options.seed;
    this.#random = () => {
      state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
      return state / 2 ** 32;
    };
    this.hosts = ['a', 'b', 'c'].map((name) => {
      const machine = new JobsMachine(name);
      const numbers = { wrongMs: (this.#random() - 0.5) * 60_000, life: 0, leftAt: 0, wakes: 0 };
      return { name, machine, inbox: [], ...numbers, state: 'down', session: '', attempt: undefined };
    });
    for (const host of this.hosts) this.start(host);
  }
  readonly #workMs: number;

  /** A number from `min` to `max`. */
  between(min: number, max: number): number {
    return min + this.#random() * (max - min);
  }

  after(ms: number, work: () => void): void {
    const at = this.now + ms;
    let index = this.#queue.length;
    while (index > 0 && (this.#queue[index - 1] as { at: number }).at <= at) index--;
    this.#queue.splice(index, 0, { at, work });
  }

  run(until: number): void {
    for (let next = this.#queue.at(-1); next !== undefined && next.at <= until; next = this.#queue.at(-1)) {
      this.#queue.pop();
      this.now = next.at;
      next.work();
    }
    this.now = until;
  }

  start(host: Host): void {
    if (host.state !== 'down') return;
    host.machine = new JobsMachine(host.name);
    host.inbox = [
      { type: 'define', job: this.#definition },
      { type: 'clocks', walls: [] },
    ];
    host.state = 'up';
    this.#connect(host);
  }

  crash(host: Host): void {
    if (host.state === 'down') return;
    if (host.state === 'up') this.#leave(host);
    host.state = 'down';
    host.life++;
    host.attempt = undefined;
  }

  /** `paused`: the whole process stands still. `cut`: it works, but cannot reach the store. */
  disturb(host: Host, state: 'paused' | 'cut', ms: number): void {
    if (host.state !== 'up') return;
    this.#leave(host);
    host.state = state;
    const { life, session } = host;
    if (state === 'cut') this.after(ttlMs * 0.9, () => host.life === life && host.state === 'cut' && this.#lose(host));
    this.after(ms, () => {
      if (host.life !== life || host.state !== state) return;
      host.state = 'up';
      const isLost = this.now - host.leftAt >= ttlMs * 0.9;
      if (isLost) this.#lose(host);
      if (isLost) this.#connect(host);
      else {
        this.#sessions.set(session, host);
        this.#see(host);
      }
    });
  }

  /** The host's wall clock jumps. */
  setClock(host: Host, wrongMs: number): void {
    host.wrongMs = wrongMs;
    for (const other of this.hosts) if (other !== host && other.state === 'up') this.#compareClocks(other, host);
    this.#step(host);
  }

  #lose(host: Host): void {
    host.inbox.push({ type: 'session', session: undefined });
    this.#step(host);
  }

  #connect(host: Host): void {
    const { life } = host;
    this.after(this.between(10, 2_000), () => {
      if (host.life !== life || host.state !== 'up') return;
      host.session = String(++this.#lastSession);
      this.#sessions.set(host.session, host);
      host.inbox.push({ type: 'session', session: host.session });
      for (const other of this.hosts) {
        if (other !== host && other.state === 'up') {
          this.#compareClocks(other, host);
          this.#compareClocks(host, other);
        }
      }
      this.#see(host);
    });
  }

  #compareClocks(host: Host, other: Host): void {
    host.inbox.push({ type: 'clock', session: other.name, wall: this.now + other.wrongMs });
    this.#step(host);
  }

  /** The store ends the host's lease after its time. */
  #leave(host: Host): void {
    host.leftAt = this.now;
    const { session } = host;
    this.#sessions.delete(session);
    this.after(ttlMs * (this.#mistake === 'lease-ends-early' ? 0.3 : 1), () => {
      if (this.#sessions.has(session) || this.#hold?.session !== session) return;
      this.#hold = undefined;
      this.#changed();
    });
  }

  #changed(): void {
    this.#revision++;
    for (const host of this.hosts) this.after(this.between(1, 500), () => host.state === 'up' && this.#see(host));
  }

  #see(host: Host, type: 'view' | 'written' = 'view'): void {
    const { name } = this.#definition;
    const view = { name, revision: this.#revision, record: this.#record, hold: { value: this.#hold } };
    host.inbox.push({ type, view });
    this.#step(host);
  }

  #step(host: Host): void {
    if (host.state === 'paused' || host.state === 'down') return;
    const time = { now: this.now, wall: this.now + host.wrongMs };
    for (const effect of host.machine.step(host.inbox.splice(0), time)) {
      if (effect.type === 'run') this.#begin(host, effect.run);
      else if (effect.type === 'abort') this.#abort(host, effect.reason);
      else if (effect.type === 'write') this.#write(host, effect.write);
    }
    const wake = ++host.wakes;
    const idleMs = host.machine.idleMs(time);
    if (idleMs < Infinity) this.after(Math.max(1, idleMs), () => host.wakes === wake && this.#step(host));
  }

  #write(host: Host, write: JobWrite): void {
    const { life } = host;
    this.after(this.between(1, 300), () => {
      // A request or its response can be lost together with the connection.
      if (host.state === 'up' || this.#random() < 0.5) this.#apply(write);
      const respond = (): void => {
        if (host.life !== life) return;
        if (host.state === 'up') this.#see(host, 'written');
        else this.after(1_000, respond);
      };
      this.after(this.between(1, 300), respond);
    });
  }

  #apply({ revision, held, hold, session, record }: JobWrite): void {
    const isCurrent = this.#record.revision === revision && this.#hold?.token === held?.token;
    if (!isCurrent && this.#mistake !== 'writes-without-condition') return;
    if (hold === 'take' && !this.#sessions.has(session)) return;
    this.#revision++;
    if (hold === 'take') this.#hold = { session, token: this.#revision };
    if (hold === 'release') this.#hold = undefined;
    const { run } = record;
    if (run?.result === 'ok' && hold === 'release') {
      const runs = this.succeeded.get(run.at) ?? new Set();
      this.succeeded.set(run.at, runs.add(run.startedAt));
    }
    const isEnded = this.#mistake === 'ends-before-work' && hold === 'take' && run !== undefined;
    const value: JobRecord = isEnded ? { ...record, run: { ...run, result: 'ok' } } : record;
    this.#record = { value, revision: this.#revision };
    this.#changed();
  }

  #begin(host: Host, run: JobRun): void {
    for (const other of this.hosts) {
      if (other.attempt !== undefined && !other.attempt.isAborted && other.state !== 'paused') {
        this.problems.push(`${new Date(run.at).toISOString()}: attempts on ${other.name} and ${host.name} overlap`);
      }
    }
    const attempt = { host, run, isAborted: false };
    host.attempt = attempt;
    this.attempts++;
    if (run.attempt > 1) this.takeOvers++;
    this.after(this.between(0.5, 1.5) * this.#workMs, () => this.#end(attempt, 'ok'));
    this.onAttempt(host);
  }

  #abort(host: Host, reason: 'lost' | 'stopped'): void {
    const { attempt } = host;
    if (attempt === undefined) return;
    if (reason === 'lost') attempt.isAborted = true;
    this.after(this.between(0, 3_000), () => this.#end(attempt, 'stopped'));
  }

  #end(attempt: Attempt, result: 'ok' | 'stopped'): void {
    const { host } = attempt;
    if (host.attempt !== attempt) return;
    if (host.state === 'paused') {
      this.after(1_000, () => this.#end(attempt, result));
      return;
    }
    host.attempt = undefined;
    host.inbox.push({ type: 'ended', name: this.#definition.name, end: { result } });
    this.#step(host);
  }
}
