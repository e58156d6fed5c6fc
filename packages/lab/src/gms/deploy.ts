// The scenario "deploy": a rolling deployment, during which the network is cut once. The members have fixed addresses,
// and join as the guide recommends for production, with all addresses and an `expect` above half.
//
// The members that are cut off keep an outdated view while the others are replaced by new processes. When the cut
// heals, they must not take that for a crash of the majority, and replace the running group. So the run checks that
// every member ends up with every "secured" message: one that a majority of its view has delivered, which is enough for
// a receipt.
import { below, chance, pick, sample } from '@grp/core/internal';
import { heartbeatConfig } from '@grp/gms/internal';
import { createWorld, type World } from '@grp/sim';
import { nodeNames, Run, type RunOptions, type RunReport } from '../engine/run.ts';
import { GmsMember, gmsPort, statusesOf } from './cluster.ts';

/** Options of a rolling deployment. */
export interface GmsDeployOptions extends RunOptions {
  /** The cut begins within this time. The deployment begins halfway through it. */
  readonly durationMs: number;
}

const stepMs = 50;
/** The cut heals after this time at the latest, because the deployment may be waiting for that. */
const cutMsMax = 60_000;
/** How long the group may need to form, or to admit a member, once the network is whole. */
const settleMs = 60_000;

class GmsDeployRun extends Run<GmsMember> {
  readonly world: World<GmsMember>;
  /** How many members have delivered each message, by group, view and message. */
  readonly #deliveryCounts = new Map<string, number>();
  readonly #secured = new Set<string>();
  /** The minority that is cut off. It is empty before and after the cut. */
  #cutOff: readonly string[] = [];
  #isHealed = false;

  constructor(options: GmsDeployOptions) {
    super();
    const { seed, nodeCount, network, trace } = options;
    const memberOptions = { ...options, heartbeat: heartbeatConfig.defaults };
    this.world = createWorld<GmsMember>({
      seed,
      network,
      trace,
      start: (host) => new GmsMember(host, memberOptions, () => this.world.now),
    });
    // With fewer than three nodes, no minority can be cut off.
    for (const name of nodeNames(Math.max(3, nodeCount))) this.world.addNode(name);
    for (const name of this.world.names) this.#join(name);
  }

  run(durationMs: number): RunReport {
    const { world, random } = this;
    const { names } = world;
    this.until(() => this.#isWhole(), settleMs, 'The start of the group', stepMs);

    // Plan the cut. In half of the runs, it heals just as a process starts, when the group is at its weakest.
    const minority = sample(random, names, 1 + below(random, Math.ceil(names.length / 2) - 1));
    const cutAt = world.now + below(random, durationMs);
    world.at(cutAt, () => {
      this.#cutOff = minority;
      world.network.partition(minority);
    });
    const healingNode = chance(random, 0.5) ? pick(random, names) : undefined;
    world.at(cutAt + (healingNode === undefined ? below(random, cutMsMax) : cutMsMax), () => this.#heal());

    // Some deployments kill the old process instead of letting it leave.
    const isGraceful = chance(random, 0.7);
    this.#runWithTraffic(durationMs / 2);
    for (const name of sample(random, names, names.length)) {
      this.#stop(name, isGraceful);
      this.#runWithTraffic(below(random, 3_000));
      if (name === healingNode && this.#cutOff.length > 0) this.#heal();
      world.restart(name);
      this.#join(name);
      // The deployment waits until the new process has the state, but gives up on a host that it cannot reach.
      const isDone = (): boolean => world.node(name).group.view !== undefined || this.#cutOff.includes(name);
      this.#runWithTraffic(cutMsMax + settleMs, isDone);
      if (!isDone()) this.violate('liveness', `${name} has not joined: ${statusesOf(world)}`);
      this.#runWithTraffic(below(random, 10_000));
    }

    this.#runWithTraffic(durationMs + cutMsMax, () => this.#isHealed);
    this.calm();
    const tookMs = this.wait(() => this.#isWhole(), settleMs, stepMs);
    this.figure('settleMs', tookMs);
    if (!this.#isWhole()) this.violate('convergence', statusesOf(world));
    this.#checkSecured();
    return this.finish();
  }

  #join(name: string): void {
    const { world } = this;
    const member = world.node(name);
    const { group } = member;
    group.on('message', ({ view }) => {
      const message = member.row.at(-1) as string;
      const key = `${group.foundingId} ${view} ${message}`;
      const count = (this.#deliveryCounts.get(key) ?? 0) + 1;
      this.#deliveryCounts.set(key, count);
      if (count * 2 > (group.view?.members.length ?? Infinity)) this.#secured.add(message);
    });
    const addresses = world.names.map((other) => world.address(other, gmsPort));
    member.join(addresses, { expect: Math.floor(addresses.length / 2) + 1 });
  }

  #stop(name: string, isGraceful: boolean): void {
    const member = this.world.node(name);
    if (isGraceful) {
      this.count('leave');
      member.leave();
      this.#runWithTraffic(settleMs, () => member.group.status === 'left');
    }
    this.world.crash(name);
  }

  #heal(): void {
    this.#cutOff = [];
    this.#isHealed = true;
    this.world.network.heal();
  }

  /** Lets the members send messages for `ms`, or until `isDone`. */
  #runWithTraffic(ms: number, isDone = (): boolean => false): void {
    const { world, random } = this;
    for (const endsAt = world.now + ms; world.now < endsAt && !isDone();) {
      if (chance(random, 0.2)) world.node(pick(random, this.running()) as string).post();
      world.runFor(stepMs);
    }
  }

  /** Whether all nodes are in one group that accepts messages, and have delivered the same messages. */
  #isWhole(): boolean {
    const groups = this.world.names.map((name) => this.world.node(name).group);
    const positions = new Set(groups.map(({ foundingId, delivered }) => `${foundingId} ${delivered.orderHash}`));
    const areIn = groups.every(({ status, view }) => status === 'joined' && view?.members.length === groups.length);
    return areIn && positions.size === 1;
  }

  #checkSecured(): void {
    this.count('secured', this.#secured.size);
    for (const name of this.world.names) {
      const kept = new Set(this.world.node(name).row);
      const lost = [...this.#secured].filter((message) => !kept.has(message));
      if (lost.length === 0) continue;
      return this.violate('receipts', `${name} lacks ${lost.length} secured messages, such as ${lost[0]}.`, name);
    }
  }
}

/** Runs a rolling deployment with one cut for one seed, and returns its report. */
export function gmsDeployRun(options: GmsDeployOptions): RunReport {
  return new GmsDeployRun(options).run(options.durationMs);
}
