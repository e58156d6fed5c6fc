// `SwimRun` combines a simulated SWIM cluster (cluster.ts) with the checkers of its guarantees (checkers.ts). The
// scenarios in scenarios.ts are written against it.
//
// A typical scenario waits for the cluster to form (`converge`), injects faults, ends them (`settle`) and collects the
// result (`finish`). The methods `crash`, `restart`, `leave`, `pause` and `resume` both inject a fault and tell the
// checkers about it. The checkers don't learn of a fault that is injected directly into `world`, the simulator.
//
// A failed check is recorded in the report as a "violation". Scenarios also use four of the checkers directly:
// - `accuracy`: no healthy member is declared down. `down` and `unwell` exempt a member, and `up` and `well` end that
//   after a grace period. An `unwell` member may also wrongly declare others down.
// - `completeness`: all members notice each crash in time.
// - `leaves`: a member that has left is not declared down.
// - `agreement`: in the end, every list has exactly the running members.
import type { World } from '@grp/sim';
import { swimConfig, type Swim } from '@grp/swim/internal';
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

/** The options of a simulated SWIM run, including the bounds that it is checked against. */
export interface SwimRunOptions extends Omit<SwimClusterOptions, 'onEvent'> {
  /** How soon a single crash must be noticed (default `crashBounds`: by one member in 5 s, and by all in 6 s). */
  readonly bounds?: CompletenessBounds;
  /** How soon a crash must be noticed if it overlaps with other faults (default `turbulentBounds`). */
  readonly turbulent?: CompletenessBounds;
}

/** The result of a simulated SWIM run. */
export type SwimRunReport = RunReport;

/** A simulated swim cluster with its checkers. */
export class SwimRun extends Run<Swim> {
  readonly world: World<Swim>;
  readonly accuracy = new Accuracy((name) => this.#idOf(name));
  readonly completeness: Completeness;
  readonly leaves = new LeaveIsNotDeath();
  readonly agreement = new Agreement();
  /** Unlike `checkers`, these can inspect the world, and a scenario can consult them after each of its phases. */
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

  /**
   * Runs until every running member lists exactly the running members as alive, and returns how long that took. If the
   * lists still differ after `withinMs`, it gives up and records a violation.
   */
  converge(withinMs: number): number {
    const tookMs = this.wait(() => isConverged(this.world), withinMs, 50); // checks every 50 ms
    if (tookMs > withinMs) this.agreement.finish(this.world);
    return tookMs;
  }

  /** Kills a member's process, or cuts its power if `kind` is `host`. The others must then notice the crash in time. */
  crash(name: string, kind: 'process' | 'host' = 'process'): void {
    const { world } = this;
    this.accuracy.down(name);
    this.completeness.crashed(name, world.now, this.observersOf(name));
    world.crash(name, kind);
  }

  /** Starts a new process for a member. */
  restart(name: string): void {
    this.completeness.restarted(name, this.world.now);
    this.leaves.returned(name);
    this.leaving.delete(name);
    this.world.restart(name);
    this.accuracy.up(name, this.world.now);
  }

  /**
   * Makes a member leave gracefully, and ends its process once it has announced the leave. Pass false for `isHeard` if
   * links may be cut: members that miss the announcement may then declare it down.
   */
  leave(name: string, isHeard = true): void {
    const { world } = this;
    this.accuracy.down(name);
    // A member that is still joining knows nobody to notify, so the others may declare it down.
    if (isHeard && world.node(name).members().length > 1) this.leaves.left(name);
    this.completeness.left(name, world.now);
    this.#hasLeaves = true;
    this.count('leave');
    this.leaving.add(name); // excludes it from `running()`
    const startCount = world.host(name).incarnation;
    void ignoreFailure(world.node(name).leave());
    this.#endWhenSent(name, startCount, world.now);
  }

  /**
   * Ends the process of a leaving member. `Swim.leave()` stops the member only after a promise has resolved, and
   * `runFor` doesn't wait for promises. So this method allows for SWIM's default timing: it waits until more than three
   * gossip rounds have passed and the broadcast queue is empty, or until more than twelve rounds have passed.
   * @param startCount how many times the node had been started when it left, so that a later process is left alone
   * @param leftAt when the member began to leave
   */
  #endWhenSent(name: string, startCount: number, leftAt: number): void {
    const { world } = this;
    const roundMs = this.#gossipIntervalMs;
    world.at(world.now + roundMs, () => {
      if (world.state(name) === 'crashed' || world.host(name).incarnation !== startCount) return;
      const rounds = Math.floor((world.now - leftAt) / roundMs);
      const isSent = rounds > 3 && world.node(name).health().broadcastsQueued === 0;
      if (!isSent && rounds <= 12) {
        this.#endWhenSent(name, startCount, leftAt);
        return;
      }
      world.crash(name);
      this.leaving.delete(name);
    });
  }

  /** Freezes a member's process. While it is paused, declaring it down is not a violation. */
  pause(name: string): void {
    this.accuracy.unwell(name);
    this.world.pause(name);
  }

  /** Lets a paused member continue. After a grace period, it must no longer be declared down. */
  resume(name: string): void {
    this.world.resume(name);
    this.accuracy.well(name, this.world.now);
  }

  /** Returns the running members that list the current process of `name` as alive or suspect. */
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

  /**
   * Ends all faults, restarts the members that have crashed or left, and waits for the lists to converge. Then runs for
   * another 20 s, so that the gossip queues can drain. Returns how long the lists took to converge.
   */
  settle(withinMs: number): number {
    for (const name of this.world.names) this.leaves.returned(name);
    for (const name of this.leaving) this.world.crash(name); // `calm` restarts it
    this.leaving.clear();
    this.calm(); // heals the network, resumes paused members and restarts crashed ones
    if (this.#hasLeaves) this.#rejoin();
    const tookMs = this.converge(withinMs);
    this.world.runFor(20_000);
    return tookMs;
  }

  /**
   * Makes every running member join again through the seeds, which are the first three nodes. Members keep trying to
   * reach a member that is down, but not one that has left, so after leaves the cluster may not reconnect by itself.
   */
  #rejoin(): void {
    const { world } = this;
    const seeds = world.names.slice(0, 3).map((name) => world.address(name, swimPort));
    for (const name of this.running()) void ignoreFailure(world.node(name).join(seeds));
  }

  #idOf(name: string): string | undefined {
    return this.world.state(name) === 'crashed' ? undefined : this.world.node(name).self.id;
  }

  /** Counts the entries that are alive or suspect, summed over the lists of all running members. */
  livingSeen(): number {
    return this.running().reduce((sum, name) => sum + liveNames(this.world.node(name)).length, 0);
  }

  /** Returns the result so far. Unlike `finish`, it doesn't check that the lists agree or that the queues are empty. */
  report(): SwimRunReport {
    this.completeness.finish(this.world);
    const report = super.finish();
    const found = this.#swimCheckers.flatMap(({ violations }) => violations);
    return { ...report, violations: [...report.violations, ...found] };
  }

  /** Runs all final checks and returns the result. Call it when the faults have ended and the cluster has settled. */
  override finish(): SwimRunReport {
    for (const checker of this.#swimCheckers) checker.finish?.(this.world);
    return this.report();
  }
}

/** Ignores a failed join or leave. If the failure matters, the checkers report its consequences. */
const ignoreFailure = (promise: Promise<unknown>): Promise<unknown> => promise.catch(() => {});
