import type { Millis, Random } from '@grp/core';
import type {
  Checker,
  LinkSettings,
  Operation,
  OperationHistory,
  TraceEvent,
  TraceOptions,
  Violation,
  World,
} from '@grp/sim';
import { checkLinearizability, registerModel } from '@grp/sim/checkers';
import { faultsAmong } from './fault-counts.ts';

/** Options of a run of any protocol. */
export interface RunOptions {
  /** All random choices of the run come from it. */
  readonly seed: number | string;
  readonly nodeCount: number;
  readonly network?: Partial<LinkSettings> | undefined;
  readonly trace?: TraceOptions | undefined;
}

/** The result of a run. */
export interface RunReport {
  readonly violations: readonly (Violation & { readonly at: Millis })[];
  readonly figures: Readonly<Record<string, number>>;
  /** SHA-256, in hex: the same options give the same hash. */
  readonly traceHash: string;
  /** How often each fault and each step happened. A fault with count 0 was not tested. */
  readonly counts: Readonly<Record<string, number>>;
  /** The part of `counts` that stands for faults. If it is empty, the run has tested only normal operation. */
  readonly faults?: Readonly<Record<string, number>>;
  /** Operations of the clients, if the scenario has clients and `trace.recordMax` is above 0. */
  readonly operations?: readonly Operation[];
  /** The recorded events, if `trace.recordMax` is above 0. */
  readonly trace: { readonly events: readonly TraceEvent[]; readonly omittedCount: number };
}

/**
 * A simulated cluster with its checkers. Each protocol extends this class with its cluster, its checkers and its faults;
 * `chaos` and the scenarios work on it.
 */
export abstract class Run<App, Event = never> {
  abstract readonly world: World<App>;
  protected abstract readonly checkers: readonly Checker<Event>[];
  /** Nodes that have left, or are about to. */
  protected readonly leaving = new Set<string>();
  readonly #violations: (Violation & { readonly at: Millis })[] = [];
  readonly #figures: Record<string, number> = {};
  readonly #counts: Record<string, number> = {};

  /** For the scenario's own choices. */
  get random(): Random {
    return this.world.random;
  }

  get hasViolations(): boolean {
    return this.#violations.length > 0;
  }

  /** The nodes that run and have not left. */
  running(): string[] {
    return this.world.names.filter((name) => this.world.state(name) === 'running' && !this.leaving.has(name));
  }

  /** Passes an event to all checkers. */
  observe(event: Event): void {
    for (const checker of this.checkers) checker.observe(event);
  }

  violate(checker: string, message: string, node?: string): void {
    const at = this.world.now;
    this.#violations.push(node === undefined ? { checker, message, at } : { checker, message, at, node });
  }

  count(name: string, times = 1): void {
    this.#counts[name] = (this.#counts[name] ?? 0) + times;
  }

  figure(name: string, value: number): void {
    this.#figures[name] = value;
  }

  /** Runs until the condition holds, and returns how long that took. Taking longer than `withinMs` is a violation. */
  until(condition: () => boolean, withinMs: Millis, what: string, stepMs: Millis = 10): Millis {
    const tookMs = this.wait(condition, withinMs, stepMs);
    if (!condition()) this.violate('liveness', `${what} took more than ${withinMs} ms.`);
    return tookMs;
  }

  /** Runs until the condition holds or `withinMs` have passed, and returns how long that took. */
  wait(condition: () => boolean, withinMs: Millis, stepMs: Millis): Millis {
    const { world } = this;
    const startedAt = world.now;
    while (!condition() && world.now - startedAt <= withinMs) world.runFor(stepMs);
    return world.now - startedAt;
  }

  /** Ends all faults, including loss that the network had from the start. */
  calm(): void {
    this.world.calm();
    this.world.network.set({ loss: 0, duplication: 0, reorder: 0 });
  }

  /** Asks all checkers. Call it once, at the end. */
  finish(): RunReport {
    this.#add(this.checkers.flatMap((checker) => checker.finish()));
    const { world } = this;
    const counts = { ...world.counts(), ...this.#counts };
    return {
      violations: this.#violations,
      figures: this.#figures,
      traceHash: world.traceHash(),
      counts,
      faults: faultsAmong(counts),
      trace: world.trace(),
    };
  }

  /** Checks that the operations of all clients are linearizable. A run without clients, such as a study, has none. */
  protected judge(history: OperationHistory): readonly Operation[] {
    const operations = history.all();
    const { violations, undecided } =
      operations.length === 0
        ? { violations: [], undecided: [] }
        : checkLinearizability(operations, registerModel, { statesMax: 300_000 });
    this.#add(violations);
    this.count('undecided', undecided.length);
    this.count('operations', operations.length);
    this.count('acknowledged', operations.filter(({ type }) => type === 'ok').length);
    return operations;
  }

  #add(violations: readonly Violation[]): void {
    for (const violation of violations) this.#violations.push({ at: this.world.now, ...violation });
  }
}

/** The names of the nodes of a cluster: `n1` … `nN`. */
export function nodeNames(count: number): readonly string[] {
  return Array.from({ length: count }, (_, index) => `n${index + 1}`);
}

/** The middle of the values, or the upper one of two in the middle; 0 without values. */
export function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] ?? 0;
}
