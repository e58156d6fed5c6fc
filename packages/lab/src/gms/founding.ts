// The scenario "founding", which tests how nodes create a group when none of them is told to go first. Any node that
// finds no group may create one, so the danger is a split brain: two groups of the same name that both accept messages.
// The `expect` option of `join` has to prevent that (see "Creating a group" in the PROTOCOL.md of gms).
//
// A run has three phases:
// 1. The nodes start in random order, often in a partitioned network.
// 2. Nodes crash and restart, and partitions come and go.
// 3. The faults end, and all nodes must end up in one group.
//
// The run checks for a split brain after every step of 20 ms.
import { below, chance, pick, sample } from '@grp/core/internal';
import { createWorld, type World } from '@grp/sim';
import { partition } from '../engine/chaos.ts';
import { nodeNames, Run, type RunReport } from '../engine/run.ts';
import { GmsMember, gmsPort, statusesOf, type GmsClusterOptions } from './cluster.ts';

/** Options of a run that tests how groups are created and joined. */
export interface GmsFoundingOptions extends Pick<
  GmsClusterOptions,
  'seed' | 'nodeCount' | 'network' | 'config' | 'trace'
> {
  /** How long faults are injected, after the start-up phase. */
  readonly durationMs: number;
  /**
   * The `expect` option of `join`: a new group accepts no messages until it has this many members. If it is more than
   * half of `nodeCount`, the run checks that two groups never accept messages at the same time.
   */
  readonly expect: number;
  /**
   * The value that the members are really given (default: `expect`). A test lowers it to prove that the check works.
   */
  readonly givenExpect?: number;
  /** Which addresses each node gets as seeds: those of all nodes, or only that of `n1` (default: chosen at random). */
  readonly seeding?: 'all' | 'first';
}

const stepMs = 20;
/** The nodes that start late do so at a random time within this window. */
const startWindowMs = 8_000;
/** After the faults have ended, all nodes must be in one group within this time. */
const settleMs = 30_000;

class GmsFoundingRun extends Run<GmsMember> {
  readonly world: World<GmsMember>;
  readonly #options: GmsFoundingOptions;
  protected override readonly checkers = [];

  constructor(options: GmsFoundingOptions) {
    super();
    this.#options = options;
    const { seed, nodeCount, network, trace, expect, givenExpect = expect } = options;
    const names = nodeNames(nodeCount);
    this.world = createWorld<GmsMember>({
      seed,
      network,
      trace,
      start: (host) => {
        const member = new GmsMember(host, options, () => this.world.now);
        const seeds = seeding === 'all' ? names : host.name === 'n1' ? [] : ['n1'];
        member.group.on('yielded', () => this.count('yield'));
        // Defer the join, because the first nodes start before the others have been added and have an address.
        host.clock.wakeAt(host.clock.now(), () =>
          member.join(
            seeds.map((name) => this.world.address(name, gmsPort)),
            { expect: givenExpect, nodes: nodeCount },
          ),
        );
        return member;
      },
    });
    const { random, network: net } = this.world;
    const seeding = options.seeding ?? (chance(random, 0.5) ? 'all' : 'first');
    for (const name of names) this.world.addNode(name);
    if (chance(random, 0.7)) net.partition(sample(random, names, 1 + below(random, nodeCount - 1)));
    for (const name of names) {
      // About 30 % of the nodes start immediately. The others are crashed before they can join, to delay their start.
      if (chance(random, 0.3)) continue;
      this.world.crash(name);
      this.world.at(below(random, startWindowMs), () => this.world.restart(name));
    }
  }

  /** Goes through the three phases, and returns the report. */
  run(): RunReport {
    const { world } = this;
    const { random } = world;
    this.#runWithTraffic(2 * startWindowMs + below(random, 15_000));
    const endsAt = world.now + this.#options.durationMs;
    while (world.now < endsAt) {
      this.#injectFault();
      this.#runWithTraffic(below(random, 10_000));
    }
    world.calm();
    const calmAt = world.now;
    while (!this.isWhole() && world.now - calmAt < settleMs) this.#runWithTraffic(stepMs);
    this.figure('settleMs', world.now - calmAt);
    if (!this.isWhole()) this.violate('one group', `After ${settleMs} ms: ${statusesOf(this.world)}`);
    return this.finish();
  }

  /** Whether all nodes are in one group that accepts messages, and have delivered the same messages. */
  isWhole(): boolean {
    const { world } = this;
    const groups = world.names.map((name) => (world.state(name) === 'running' ? world.node(name).group : undefined));
    const ids = new Set(groups.map((group) => `${group?.foundingId} ${group?.delivered.orderHash}`));
    const count = this.#options.nodeCount;
    return (
      ids.size === 1 &&
      groups.length === count &&
      groups.every((group) => group?.status === 'joined' && group.view?.members.length === count)
    );
  }

  /** Partitions or heals the network, crashes the whole cluster, or crashes or restarts one node. */
  #injectFault(): void {
    const { world } = this;
    const { random, names } = world;
    const name = pick(random, names) as string;
    if (chance(random, 0.4)) partition(0.5)(this);
    else if (chance(random, 0.1)) {
      for (const node of names) world.crash(node);
    } else if (world.state(name) === 'crashed') world.restart(name);
    else {
      world.crash(name);
      if (chance(random, 0.5)) world.restart(name);
    }
  }

  #runWithTraffic(ms: number): void {
    const { world } = this;
    const endsAt = world.now + ms;
    while (world.now < endsAt) {
      world.runFor(stepMs);
      if (chance(world.random, 0.1)) this.#post();
      this.#checkSingleGroup();
    }
  }

  #post(): void {
    const name = pick(this.world.random, this.world.names);
    if (name !== undefined && this.world.state(name) === 'running') this.world.node(name).post();
  }

  /** Looks for two groups that accept messages at the same time. Their members have different `foundingId`s. */
  #checkSingleGroup(): void {
    const { world } = this;
    const accepting = new Map<string, string>();
    for (const name of world.names) {
      if (world.state(name) !== 'running') continue;
      const { status, foundingId } = world.node(name).group;
      if (status === 'joined' && foundingId !== undefined) accepting.set(foundingId, name);
    }
    if (accepting.size < 2) return;
    this.count('two groups');
    // Two groups are legitimate if `expect` is not a majority. Otherwise, report only the first occurrence.
    if (this.#options.expect * 2 <= this.#options.nodeCount || this.hasViolations) return;
    const members = [...accepting].map(([id, name]) => `${name} in ${id}`).join(', ');
    this.violate('two groups take messages', `${members}: ${statusesOf(this.world)}`);
  }
}

/** Runs the founding scenario for one seed, and returns its report. */
export function gmsFoundingRun(options: GmsFoundingOptions): RunReport {
  return new GmsFoundingRun(options).run();
}
