import { below, chance, pick, sample } from '@grp/core';
import { createWorld, type World } from '@grp/sim';
import { partition } from '../engine/chaos.ts';
import { nodeNames, Run, type RunReport } from '../engine/run.ts';
import { GmsMember, gmsPort, statusesOf, type GmsClusterOptions } from './cluster.ts';

/** Options of a run that tests how groups are created and joined. */
export interface GmsFoundingOptions extends Pick<
  GmsClusterOptions,
  'seed' | 'nodeCount' | 'network' | 'config' | 'trace'
> {
  readonly durationMs: number;
  /**
   * As for `join`. Above half of `nodeCount`, two groups must never accept messages at the same time. The run checks
   * this.
   */
  readonly expect: number;
  /** The value that the members really get, for a deliberate mistake (default: `expect`). */
  readonly givenExpect?: number;
  /** The addresses that nodes start with: those of all nodes, or only that of the first one (default: the seed chooses). */
  readonly seeding?: 'all' | 'first';
}

const stepMs = 20;
const mostStartsMs = 8_000;
/** After the faults have ended: one group with all nodes in it. */
const settleMs = 30_000;

/**
 * Nodes start in any order, often in a split network. Then they crash, restart and are cut off. If `expect` is above
 * half of the nodes, there must never be two groups that accept messages. In the end, all nodes must be in one group.
 */
class GmsFoundingRun extends Run<GmsMember> {
  readonly world: World<GmsMember>;
  readonly #options: GmsFoundingOptions;
  protected readonly checkers = [];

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
        // A moment later, when the world has all nodes.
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
      if (chance(random, 0.3)) continue;
      this.world.crash(name); // it is started later
      this.world.at(below(random, mostStartsMs), () => this.world.restart(name));
    }
  }

  /** Runs with faults for a while, then without. */
  run(): RunReport {
    const { world } = this;
    const { random } = world;
    this.#pass(2 * mostStartsMs + below(random, 15_000));
    const endsAt = world.now + this.#options.durationMs;
    while (world.now < endsAt) {
      this.#strike();
      this.#pass(below(random, 10_000));
    }
    world.calm();
    const calmAt = world.now;
    while (!this.isWhole() && world.now - calmAt < settleMs) this.#pass(stepMs);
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

  #strike(): void {
    const { world } = this;
    const { random, names } = world;
    const name = pick(random, names) as string;
    if (chance(random, 0.4)) partition(0.5)(this);
    else if (chance(random, 0.1)) {
      for (const one of names) world.crash(one);
    } else if (world.state(name) === 'crashed') world.restart(name);
    else {
      world.crash(name);
      if (chance(random, 0.5)) world.restart(name);
    }
  }

  #pass(ms: number): void {
    const { world } = this;
    const endsAt = world.now + ms;
    while (world.now < endsAt) {
      world.runFor(stepMs);
      if (chance(world.random, 0.1)) this.#post();
      this.#check();
    }
  }

  #post(): void {
    const name = pick(this.world.random, this.world.names);
    if (name !== undefined && this.world.state(name) === 'running') this.world.node(name).post();
  }

  #check(): void {
    const { world } = this;
    const taking = new Map<string, string>();
    for (const name of world.names) {
      if (world.state(name) !== 'running') continue;
      const { status, foundingId } = world.node(name).group;
      if (status === 'joined' && foundingId !== undefined) taking.set(foundingId, name);
    }
    if (taking.size < 2) return;
    this.count('two groups');
    if (this.#options.expect * 2 <= this.#options.nodeCount || this.hasViolations) return;
    const members = [...taking].map(([id, name]) => `${name} in ${id}`).join(', ');
    this.violate('two groups take messages', `${members}: ${statusesOf(this.world)}`);
  }
}

/** Creates groups under random faults from one seed. In the end, the faults stop. */
export function gmsFoundingRun(options: GmsFoundingOptions): RunReport {
  return new GmsFoundingRun(options).run();
}
