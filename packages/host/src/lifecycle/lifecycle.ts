import { causeText, GrpError, type Cancel, type Clock, type Logger } from '@grp/core';
import { withResolvers } from '@grp/core/compat';
import { settlesWithin } from '@grp/core/edge';
import { nodeError } from '../errors.ts';
import type { StopOptions } from '../host.ts';
import type { NodeState } from '../health/status.ts';
import type { RoleStop } from '../network/ports.ts';
import type { RunningRole } from '../roles/running-role.ts';

interface ClosingStep {
  readonly what: string;
  readonly run: () => Promise<void>;
}

/** The functions that start and stop all roles of a node. */
export interface Lifetime {
  start(): Promise<void>;
  /** Whether all roles have started. Then `ready()` resolves. */
  started(): boolean;
  /** Whether another node has responded, or this one looks for no others. Then `joined()` resolves. */
  joined(): boolean;
  /** Leaves the cluster within `timeoutMs`, or until `signal` aborts. */
  leave(options: { leave: boolean; timeoutMs: number; signal: AbortSignal }): Promise<void>;
  /** The steps that close everything after `leave`, in order. Each has a time limit. If one fails, the others still run. */
  closing(): readonly ClosingStep[];
}

export interface LifecycleOptions {
  readonly lifetime: Lifetime;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly leaveTimeoutMs: number;
  /** A better error for one that ends the node, if there is one. */
  readonly reasonOf?: (cause: unknown) => GrpError | undefined;
  readonly onRunning?: () => void;
  readonly onStopping: () => void;
}

/** The time for each step that closes something, so that a disk that hangs does not keep the rest open. */
export const closeStepMs = 2_000;
// Additional time for roles that measure `timeoutMs` themselves.
const leaveSlackMs = 500;
/** Time between checks, because roles do not report every change. */
const checkMs = 1_000;

/** The states start → running → stopping → stopped. Each occurs once, regardless of the order of calls. */
export class Lifecycle {
  readonly #options: LifecycleOptions;
  readonly #ready = withResolvers<void>();
  readonly #joined = withResolvers<void>();
  /** Rejects after `#stopped` has notified its listeners. */
  readonly #ended = withResolvers<never>();
  readonly #stopped = withResolvers<GrpError | undefined>();
  readonly #stopListeners = new Set<{ readonly listener: (cause: GrpError | undefined) => void }>();
  readonly #hurry = new AbortController();
  state: NodeState = 'starting';
  #starting: Promise<void> | undefined;
  #stopping: Promise<void> | undefined;
  #cancelCheck: Cancel = () => {};

  constructor(options: LifecycleOptions) {
    this.#options = options;
    this.#notifyWhenStopped();
    for (const waiting of [this.#ready, this.#joined]) {
      this.#ended.promise.catch((cause: unknown) => waiting.reject(cause));
      waiting.promise.catch(() => {}); // nobody may be waiting for it
    }
  }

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

  #unlessStopped(promise: Promise<void>): Promise<void> {
    return this.#stopping === undefined ? promise : this.#ended.promise;
  }

  /** `lifetime.started()` or `lifetime.joined()` may have become true. */
  noteStarted(): void {
    if (this.state !== 'running') return;
    const { clock, lifetime } = this.#options;
    const hasStarted = lifetime.started();
    if (hasStarted || lifetime.joined()) this.#joined.resolve();
    this.#cancelCheck();
    if (hasStarted) this.#ready.resolve();
    else this.#cancelCheck = clock.wakeAt(clock.now() + checkMs, () => this.noteStarted());
  }

  stop(options: StopOptions = {}): Promise<void> {
    const { leave = true, timeoutMs = this.#options.leaveTimeoutMs } = options;
    if (!leave) this.#hurry.abort();
    this.#stopping ??= this.#stop({ leave, timeoutMs, cause: undefined });
    return this.#stopping;
  }

  /** Ends the node because of an error. */
  fail(cause: unknown): void {
    const known = this.#options.reasonOf?.(cause) ?? (cause instanceof GrpError ? cause : undefined);
    const error = known ?? nodeError('NODE_FAILED', { context: { problem: causeText(cause) }, cause });
    this.#options.logger.log('error', 'node.failed', { code: error.code, message: error.message });
    this.#stopping ??= this.#stop({ leave: false, timeoutMs: 0, cause: error });
  }

  onStopped(listener: (cause: GrpError | undefined) => void): Cancel {
    const entry = { listener };
    this.#stopListeners.add(entry);
    if (this.state === 'stopped') this.#notifyWhenStopped();
    return () => void this.#stopListeners.delete(entry);
  }

  #notifyWhenStopped(): void {
    const notify = (cause: GrpError | undefined): void => {
      for (const entry of this.#stopListeners) {
        this.#stopListeners.delete(entry);
        entry.listener(cause);
      }
    };
    void this.#stopped.promise.then(notify);
  }

  async #start(): Promise<void> {
    const started = this.#options.lifetime.start();
    started.catch((cause: unknown) => this.fail(cause));
    // If the node stops during the join, `start()` must reject.
    const ended = this.#ended.promise;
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
    // One turn later, so that listeners of `onStopped` learn the reason before waiting promises reject.
    setImmediate(() => this.#ended.reject(cause ?? nodeError('NODE_STOPPED')));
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
 * Stops the roles of a node in reverse order, each once.
 *
 * Invariant: each role is stopped before anything is closed. If one hangs until the time for leaving is over, the others stop
 * in `lateSteps`, where each has a time limit of its own.
 */
export class RoleStops {
  /** The roles whose `stop` was not called yet. */
  readonly #running: Map<string, RunningRole>;
  readonly #how: RoleStop;
  #isLate = false;

  constructor(roles: ReadonlyMap<string, RunningRole>, how: RoleStop) {
    this.#running = new Map([...roles].toReversed());
    this.#how = how;
  }

  /** @throws the first error of a role, after all have stopped */
  async run(timeoutMs: number): Promise<void> {
    const failures: unknown[] = [];
    for (const name of this.#running.keys()) {
      if (this.#isLate) break;
      await this.#stop(name, timeoutMs).catch((cause: unknown) => failures.push(cause));
    }
    if (failures.length > 0) throw failures[0];
  }

  /** Takes the remaining roles away from `run`. */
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
