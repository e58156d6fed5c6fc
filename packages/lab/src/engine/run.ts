// The base class for simulated runs of all protocols. A run is one execution of a cluster in the deterministic
// simulator (`@grp/sim`), whose nodes, network and virtual clock are called the "world". Each protocol extends `Run`
// with its own world, faults and checkers. A checker observes the events of the run and reports violations of one
// property, such as total order.
//
// A scenario is a function that drives a run. It typically lets the cluster form, injects faults (see chaos.ts), ends
// them with `calm`, waits for the cluster to recover, and returns the report from `finish`.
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
  /** Determines all random choices of the run. */
  readonly seed: number | string;
  readonly nodeCount: number;
  readonly network?: Partial<LinkSettings> | undefined;
  readonly trace?: TraceOptions | undefined;
}

/** The result of a run. */
export interface RunReport {
  readonly violations: readonly (Violation & { readonly at: Millis })[];
  /** Measurements by name, such as how long the cluster took to recover. */
  readonly figures: Readonly<Record<string, number>>;
  /** The SHA-256 of all events of the run, in hex. The same options always give the same hash. */
  readonly traceHash: string;
  /** How often each fault and each protocol step happened. A fault whose count is 0 was not tested. */
  readonly counts: Readonly<Record<string, number>>;
  /** The part of `counts` that stands for faults. If it is empty, the run has tested only normal operation. */
  readonly faults?: Readonly<Record<string, number>>;
  /** Operations of the clients, if the scenario has clients and `trace.recordMax` is above 0. */
  readonly operations?: readonly Operation[];
  /** The recorded events, if `trace.recordMax` is above 0. */
  readonly trace: { readonly events: readonly TraceEvent[]; readonly omittedCount: number };
}

/** A simulated cluster with its checkers. `App` is what runs on each node, and `Event` is what the checkers observe. */
export abstract class Run<App, Event = never> {
  abstract readonly world: World<App>;
  protected readonly checkers: readonly Checker<Event>[] = [];
  /** Nodes that have left, or are about to. */
  protected readonly leaving = new Set<string>();
  readonly #violations: (Violation & { readonly at: Millis })[] = [];
  readonly #figures: Record<string, number> = {};
  readonly #counts: Record<string, number> = {};
  /** The clients' operations, once `judge` has checked them. */
  #operations: readonly Operation[] | undefined;

  /** The world's seeded generator, which the scenario uses for its own random choices. */
  get random(): Random {
    return this.world.random;
  }

  /** Whether a violation has been recorded so far. The findings of `checkers` are not added until `finish`. */
  get hasViolations(): boolean {
    return this.#violations.length > 0;
  }

  /** Returns the nodes that are neither crashed, paused nor leaving. */
  running(): string[] {
    return this.world.names.filter((name) => this.world.state(name) === 'running' && !this.leaving.has(name));
  }

  /** Passes an event to all checkers. */
  observe(event: Event): void {
    for (const checker of this.checkers) checker.observe(event);
  }

  /** Records a violation that the scenario itself has found. `checker` names the property that was broken. */
  violate(checker: string, message: string, node?: string): void {
    const at = this.world.now;
    this.#violations.push(node === undefined ? { checker, message, at } : { checker, message, at, node });
  }

  count(name: string, times = 1): void {
    this.#counts[name] = (this.#counts[name] ?? 0) + times;
  }

  /** Records a measurement for the report. It replaces an earlier value of the same name. */
  figure(name: string, value: number): void {
    this.#figures[name] = value;
  }

  /**
   * Like `wait`, but records a liveness violation if the condition still does not hold in the end. `what` names the
   * awaited event in the message of that violation.
   */
  until(condition: () => boolean, withinMs: Millis, what: string, stepMs: Millis = 10): Millis {
    const tookMs = this.wait(condition, withinMs, stepMs);
    if (!condition()) this.violate('liveness', `${what} took more than ${withinMs} ms.`);
    return tookMs;
  }

  /**
   * Advances the simulation in steps of `stepMs`, until the condition holds or more than `withinMs` has passed. Returns
   * the elapsed time.
   */
  wait(condition: () => boolean, withinMs: Millis, stepMs: Millis): Millis {
    const { world } = this;
    const startedAt = world.now;
    while (!condition() && world.now - startedAt <= withinMs) world.runFor(stepMs);
    return world.now - startedAt;
  }

  /** Ends all faults, including any loss, duplication and reordering that the network had from the start. */
  calm(): void {
    this.world.calm();
    this.world.network.set({ loss: 0, duplication: 0, reorder: 0 });
  }

  /** Collects the violations from all checkers, and returns the report. Call it once, at the end of the run. */
  finish(): RunReport {
    this.#add(this.checkers.flatMap((checker) => checker.finish()));
    const { world } = this;
    const counts = { ...world.counts(), ...this.#counts };
    const trace = world.trace();
    return {
      violations: this.#violations,
      figures: this.#figures,
      traceHash: world.traceHash(),
      counts,
      faults: faultsAmong(counts),
      trace,
      ...(this.#operations !== undefined && trace.events.length > 0 && { operations: this.#operations }),
    };
  }

  /**
   * Checks that the clients' operations are linearizable, and adds them and any violations to the report. The count
   * `undecided` tells for how many registers the search gave up. A run without clients has nothing to check.
   */
  protected judge(history: OperationHistory): void {
    const operations = history.all();
    const { violations, undecided } =
      operations.length === 0
        ? { violations: [], undecided: [] }
        : checkLinearizability(operations, registerModel, { statesMax: 300_000 });
    this.#add(violations);
    this.count('undecided', undecided.length);
    this.count('operations', operations.length);
    this.count('acknowledged', operations.filter(({ type }) => type === 'ok').length);
    this.#operations = operations;
  }

  #add(violations: readonly Violation[]): void {
    for (const violation of violations) this.#violations.push({ at: this.world.now, ...violation });
  }
}

/** The names of the nodes of a cluster: `n1` … `nN`. */
export function nodeNames(count: number): readonly string[] {
  return Array.from({ length: count }, (_, index) => `n${index + 1}`);
}

/** Returns the median, or 0 for an empty list. For an even number of values, it is the larger of the middle two. */
export function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] ?? 0;
}
