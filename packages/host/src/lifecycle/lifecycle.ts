// Starts and stops a node at most once, whatever the order of the calls, and bounds the time that stopping takes.
// The work is done by the node's roles, which are services such as `swim` or `kv`. `OpenHost` supplies that work as a
// `Lifetime`, and host-handle.ts exposes the calls to the application.
//
// The states only move forward:
// - `starting`: the initial state, both before `start` is called and while the roles start.
// - `running`: `Lifetime.start` has resolved. The node may still be waiting for others, so `joined()` and `ready()` can
//   resolve later.
// - `stopping`: entered from either state above, by `stop` or `fail`. The node stops its roles, which leave the cluster
//   if the stop is graceful, and then runs its closing steps. Each step has a time limit, and one that hangs or fails
//   is logged and does not hold up the rest.
// - `stopped`: `closed` resolves, and calls that are still waiting in `start`, `joined` or `ready` reject.
//
// `RoleStops`, at the end of the file, makes sure that every role is told to stop even if one of them hangs.
import { GrpError, type Cancel, type Clock, type Logger } from '@grp/core';
import { causeText, withResolvers, settlesWithin } from '@grp/core/internal';
import { nodeError } from '../errors.ts';
import type { StopOptions } from '../host.ts';
import type { NodeState } from '../health/status.ts';
import type { RoleStop } from '../network/ports.ts';
import type { RunningRole } from '../roles/running-role.ts';

/** One step of stopping a node. `what` names it in the log if it is slow or fails. */
interface ClosingStep {
  readonly what: string;
  readonly run: () => Promise<void>;
}

/** The functions that start and stop all roles of a node. */
export interface Lifetime {
  start(): Promise<void>;
  /** Whether all roles have started. `Lifecycle.ready()` resolves once this is true. */
  started(): boolean;
  /** Whether another node has responded, or this node is not looking for any. `Lifecycle.joined()` then resolves. */
  joined(): boolean;
  /**
   * Stops the roles. If `leave` is true, they first tell the other nodes, and wait for that until `timeoutMs` has
   * passed or `signal` aborts.
   */
  leave(options: { leave: boolean; timeoutMs: number; signal: AbortSignal }): Promise<void>;
  /** Returns the steps that close everything after `leave`, in the order in which they must run. */
  closing(): readonly ClosingStep[];
}

export interface LifecycleOptions {
  readonly lifetime: Lifetime;
  readonly clock: Clock;
  readonly logger: Logger;
  /** How long the roles get to leave the cluster, unless the caller of `stop` gives a timeout. */
  readonly leaveTimeoutMs: number;
  /** Translates the cause of a fatal failure into a more helpful error. Returns undefined if it has none. */
  readonly reasonOf?: (cause: unknown) => GrpError | undefined;
  readonly onRunning?: () => void;
  readonly onStopping: () => void;
}

/** The time limit for each closing step, so that a hung disk does not keep everything else open. */
export const closeStepMs = 2_000;
/** Roles enforce `timeoutMs` themselves. Our own limit is this much longer, so that theirs expires first. */
const leaveSlackMs = 500;
/** The interval for polling whether the roles have started, because they do not report every change. */
const checkMs = 1_000;

/** The state machine of a node: starting → running → stopping → stopped. */
export class Lifecycle {
  readonly #options: LifecycleOptions;
  readonly #ready = withResolvers<void>();
  readonly #joined = withResolvers<void>();
  /** Never resolves. Rejects once the node has stopped, which fails all calls that are still waiting. */
  readonly #rejectsOnStop = withResolvers<never>();
  /** Resolves once the node has stopped, with the error that caused this, if any. */
  readonly #stopped = withResolvers<GrpError | undefined>();
  /** Aborted by `stop({ leave: false })`, which cuts short a leave that is already in progress. */
  readonly #hurry = new AbortController();
  state: NodeState = 'starting';
  #starting: Promise<void> | undefined;
  #stopping: Promise<void> | undefined;
  #cancelCheck: Cancel = () => {};

  constructor(options: LifecycleOptions) {
    this.#options = options;
    for (const waiting of [this.#ready, this.#joined]) {
      this.#rejectsOnStop.promise.catch((cause: unknown) => waiting.reject(cause));
      waiting.promise.catch(() => {}); // Avoid an unhandled rejection if nobody is waiting.
    }
  }

  /** Starts the roles. Repeated calls share one attempt. Rejects if that fails, or if the node is stopped first. */
  start(): Promise<void> {
    if (this.#stopping !== undefined && this.#starting === undefined) return Promise.reject(nodeError('NODE_STOPPED'));
    this.#starting ??= this.#start();
    return this.#unlessStopped(this.#starting);
  }

  get closed(): Promise<GrpError | undefined> {
    return this.#stopped.promise;
  }

  ready(): Promise<void> {
    return this.#unlessStopped(this.#ready.promise);
  }

  joined(): Promise<void> {
    return this.#unlessStopped(this.#joined.promise);
  }

  /** Once the node has begun to stop, new calls wait for it to finish and then reject, even if it was ready before. */
  #unlessStopped(promise: Promise<void>): Promise<void> {
    return this.#stopping === undefined ? promise : this.#rejectsOnStop.promise;
  }

  /**
   * Resolves `joined()` and `ready()` if their conditions now hold, and polls until all roles have started. Call this
   * whenever `lifetime.started()` or `lifetime.joined()` may have become true.
   */
  noteStarted(): void {
    if (this.state !== 'running') return;
    const { clock, lifetime } = this.#options;
    const hasStarted = lifetime.started();
    if (hasStarted || lifetime.joined()) this.#joined.resolve();
    this.#cancelCheck();
    if (hasStarted) this.#ready.resolve();
    else this.#cancelCheck = clock.wakeAt(clock.now() + checkMs, () => this.noteStarted());
  }

  /** Stops the node. Later calls wait for the same stop, but one with `leave: false` cuts a graceful leave short. */
  stop(options: StopOptions = {}): Promise<void> {
    const { leave = true, timeoutMs = this.#options.leaveTimeoutMs } = options;
    if (!leave) this.#hurry.abort();
    this.#stopping ??= this.#stop({ leave, timeoutMs, cause: undefined });
    return this.#stopping;
  }

  /** Logs a fatal error and stops the node without leaving the cluster, unless it is already stopping. */
  fail(cause: unknown): void {
    const grpError = this.#options.reasonOf?.(cause) ?? (cause instanceof GrpError ? cause : undefined);
    const error = grpError ?? nodeError('NODE_FAILED', { context: { problem: causeText(cause) }, cause });
    this.#options.logger.log('error', 'node.failed', { code: error.code, message: error.message });
    this.#stopping ??= this.#stop({ leave: false, timeoutMs: 0, cause: error });
  }

  async #start(): Promise<void> {
    const started = this.#options.lifetime.start();
    started.catch((cause: unknown) => this.fail(cause));
    // If the start fails, or the node is stopped in the meantime, `start()` rejects only once the node has stopped.
    const ended = this.#rejectsOnStop.promise;
    await Promise.race([started.catch(() => ended), ended]);
    if (this.#stopping !== undefined) return ended;
    this.state = 'running';
    this.#options.logger.log('info', 'node.running');
    this.#options.onRunning?.();
    this.noteStarted();
  }

  async #stop(how: { leave: boolean; timeoutMs: number; cause: GrpError | undefined }): Promise<void> {
    const { lifetime, logger, onStopping } = this.#options;
    const { leave, timeoutMs, cause } = how;
    const wasStarted = this.#starting !== undefined;
    this.state = 'stopping';
    this.#cancelCheck();
    logger.log('info', 'node.stopping', { leave });
    onStopping();

    const { signal } = this.#hurry;
    const leaving = { leave: leave && wasStarted, timeoutMs, signal, ...(cause && { cause }) };
    await this.#runStep({ what: 'leave', run: () => lifetime.leave(leaving) }, timeoutMs + leaveSlackMs);
    for (const step of lifetime.closing()) await this.#runStep(step, closeStepMs);

    this.state = 'stopped';
    logger.log('info', 'node.stopped');
    this.#stopped.resolve(cause);
    // Reject one turn later, so that those who wait for `closed` learn the cause before the waiting calls fail.
    setImmediate(() => this.#rejectsOnStop.reject(cause ?? nodeError('NODE_STOPPED')));
  }

  async #runStep({ what, run }: ClosingStep, ms: number): Promise<void> {
    const { clock, logger } = this.#options;
    try {
      const inTime = await settlesWithin(clock, run(), { ms });
      if (!inTime) logger.log('warn', 'node.stop-slow', { what, ms });
    } catch (failure) {
      logger.log('warn', 'node.stop-failed', { what, message: failure instanceof Error ? failure.message : '' });
    }
  }
}

/**
 * Stops each role of a node once, in the reverse of the order in which they were opened.
 *
 * Every role must be told to stop before any resource is closed. Normally, `run` stops them one after another within
 * the time for leaving. If a role hangs beyond that time, `Lifecycle` stops waiting for `run`. The remaining roles are
 * then stopped by `lateSteps`, where each has its own time limit.
 */
export class RoleStops {
  /** The roles whose `stop` has not been called yet. */
  readonly #running: Map<string, RunningRole>;
  /** The options for each role's `stop`, such as whether to leave gracefully. */
  readonly #how: RoleStop;
  /** Whether `lateSteps` has taken over. If the hung role returns after all, `run` must not stop any more roles. */
  #isLate = false;

  constructor(roles: ReadonlyMap<string, RunningRole>, how: RoleStop) {
    this.#running = new Map([...roles].toReversed());
    this.#how = how;
  }

  /** Stops the roles one after another. If any of them fail, stops the rest and then throws the first error. */
  async run(timeoutMs: number): Promise<void> {
    const failures: unknown[] = [];
    for (const name of this.#running.keys()) {
      if (this.#isLate) break;
      await this.#stop(name, timeoutMs).catch((cause: unknown) => failures.push(cause));
    }
    if (failures.length > 0) throw failures[0];
  }

  /** Ends `run`, and returns a closing step for each role that it has not reached. */
  lateSteps(): readonly ClosingStep[] {
    this.#isLate = true;
    const timeoutMs = Math.min(this.#how.timeoutMs, closeStepMs - leaveSlackMs);
    return Array.from(this.#running.keys(), (name) => ({ what: name, run: () => this.#stop(name, timeoutMs) }));
  }

  async #stop(name: string, timeoutMs: number): Promise<void> {
    const role = this.#running.get(name);
    this.#running.delete(name);
    await role?.stop?.({ ...this.#how, timeoutMs });
  }
}
