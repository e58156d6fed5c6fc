import type { World } from '@grp/sim';
import { swimConfig, type Swim } from '@grp/swim/portable';
import { Run, type RunReport } from '../engine/run.ts';
import {
  Accuracy,
  Agreement,
  Completeness,
  Incarnations,
  LeaveIsNotDeath,
  Quiet,
  type CompletenessBounds,
  type SwimChecker,
} from './checkers.ts';
import { createSwimCluster, isConverged, liveNames, swimPort, type SwimClusterOptions } from './cluster.ts';

/** Options of a run of swim, and the bounds that it is checked against. */
export interface SwimRunOptions extends Omit<SwimClusterOptions, 'onEvent'> {
  /** How soon a single crash must be noticed (default: the promise of the `lan` preset, 5 s and 6 s). */
  readonly bounds?: CompletenessBounds;
  /** The same for several crashes at a time, or with loss. */
  readonly turbulent?: CompletenessBounds;
}

/** The result of a run of swim. */
export type SwimRunReport = RunReport;

/** A simulated swim cluster with its checkers. */
export class SwimRun extends Run<Swim> {
  readonly world: World<Swim>;
  readonly accuracy = new Accuracy((name) => this.#idOf(name));
  readonly completeness: Completeness;
  readonly leaves = new LeaveIsNotDeath();
  readonly agreement = new Agreement();
  /** Empty, because `Run` asks its checkers only once, at the end. Its type is part of the released interface. */
  protected readonly checkers = [];
  /** These see the world, and scenarios ask them after each phase, as in `converge` and `report`. */
  readonly #swimCheckers: readonly SwimChecker[];
  readonly #gossipIntervalMs: number;
  #hasLeaves = false;

  constructor(options: SwimRunOptions) {
    super();
    this.#gossipIntervalMs = options.config?.gossipIntervalMs ?? swimConfig.defaults.gossipIntervalMs;
    this.completeness = new Completeness(options.bounds, options.turbulent);
    const others = [new Incarnations(), this.leaves, this.agreement, new Quiet()];
    this.#swimCheckers = [this.accuracy, this.completeness, ...others];
    this.world = createSwimCluster({
      ...options,
      onEvent: (observation) => {
        for (const checker of this.#swimCheckers) checker.observe(observation);
      },
    });
    for (const name of this.world.names) this.accuracy.up(name, 0);
  }

  /** Waits until all lists are complete, and returns how long that took. Taking longer than `withinMs` is a violation. */
  converge(withinMs: number): number {
    const tookMs = this.wait(() => isConverged(this.world), withinMs, 50);
    if (tookMs > withinMs) this.agreement.finish(this.world);
    return tookMs;
  }

  crash(name: string, kind: 'process' | 'host' = 'process'): void {
    const { world } = this;
    this.accuracy.down(name);
    this.completeness.crashed(name, world.now, this.observersOf(name));
    world.crash(name, kind);
  }

  restart(name: string): void {
    this.completeness.restarted(name, this.world.now);
    this.leaves.returned(name);
    this.leaving.delete(name);
    this.world.restart(name);
    this.accuracy.up(name, this.world.now);
  }

  /**
   * Lets a member leave; its process ends when all its messages are sent. With `isHeard` false, links may be cut, so
   * members that did not hear of the leave may declare it down.
   */
  leave(name: string, isHeard = true): void {
    const { world } = this;
    this.accuracy.down(name);
    // A member whose join is still under way knows nobody whom it could tell.
    if (isHeard && world.node(name).members().length > 1) this.leaves.left(name);
    this.completeness.left(name, world.now);
    this.#hasLeaves = true;
    this.count('leave');
    this.leaving.add(name);
    const start = world.host(name).incarnation;
    void swallowed(world.node(name).leave());
    this.#endWhenSent(name, start, world.now);
  }

  // Three to twelve rounds, as in swim. `leave()` returns a promise, and `runFor` does not wait for promises.
  #endWhenSent(name: string, start: number, since: number): void {
    const { world } = this;
    const roundMs = this.#gossipIntervalMs;
    world.at(world.now + roundMs, () => {
      if (world.state(name) === 'crashed' || world.host(name).incarnation !== start) return;
      const rounds = Math.floor((world.now - since) / roundMs);
      const isSent = rounds > 3 && world.node(name).health().broadcastsQueued === 0;
      if (!isSent && rounds <= 12) {
        this.#endWhenSent(name, start, since);
        return;
      }
      world.crash(name);
      this.leaving.delete(name);
    });
  }

  pause(name: string): void {
    this.accuracy.unwell(name);
    this.world.pause(name);
  }

  resume(name: string): void {
    this.world.resume(name);
    this.accuracy.well(name, this.world.now);
  }

  /** The running members that list this member, with this id, as alive. */
  observersOf(name: string): string[] {
    const { world } = this;
    const { id } = world.node(name).self;
    return this.running().filter((observer) =>
      world
        .node(observer)
        .members()
        .some((member) => member.id === id && (member.status === 'alive' || member.status === 'suspect')),
    );
  }

  /** Ends all faults, waits until all lists are complete, and then until all queues are empty. */
  settle(withinMs: number): number {
    for (const name of this.world.names) this.leaves.returned(name);
    for (const name of this.leaving) this.world.crash(name); // `calm` restarts it
    this.leaving.clear();
    this.calm();
    if (this.#hasLeaves) this.#rejoin();
    const tookMs = this.converge(withinMs);
    this.world.runFor(20_000);
    return tookMs;
  }

  // Members keep probing those that are down, but not those that left. So a member that knows nobody else needs addresses.
  #rejoin(): void {
    const { world } = this;
    const seeds = world.names.slice(0, 3).map((name) => world.address(name, swimPort));
    for (const name of this.running()) void swallowed(world.node(name).join(seeds));
  }

  #idOf(name: string): string | undefined {
    return this.world.state(name) === 'crashed' ? undefined : this.world.node(name).self.id;
  }

  /** How many living members all lists have together. */
  livingSeen(): number {
    return this.running().reduce((sum, name) => sum + liveNames(this.world.node(name)).length, 0);
  }

  /** The result so far. Of the final checks, it runs only that of completeness. */
  report(): SwimRunReport {
    this.completeness.finish(this.world);
    const report = super.finish();
    return { ...report, violations: this.#swimCheckers.flatMap(({ violations }) => violations) };
  }

  /** The result of a cluster without faults, in which all properties must hold. */
  override finish(): SwimRunReport {
    for (const checker of this.#swimCheckers) checker.finish?.(this.world);
    return this.report();
  }
}

/** The checkers notice if it fails. */
const swallowed = (promise: Promise<unknown>): Promise<unknown> => promise.catch(() => {});
