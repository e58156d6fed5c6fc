// Runs the ordered multicast of `@grp/ordering` in the simulator, and checks its guarantees. scenarios.ts decides which
// faults happen. packages/ordering/PROTOCOL.md describes the protocol.
//
// The protocol does not decide who is in the group. It is given a series of views (numbered lists of members), and
// moves from one view to the next with a "flush", in which the survivors agree on the messages of the old view. A run
// therefore has these parts:
// - An `OrderingSubject` (subject.ts) is one process of a member, which runs the real protocol.
// - The "authority" (authority.ts) stands in for the membership service, and hands out the views.
// - `OrderingRun` connects the two, generates load, and passes the recorded events to the checkers. At the end, it
//   stops all faults and requires every member to catch up.
//
// The protocol sends messages in batches called "rounds". A member is "excluded" if the group moves on to a view
// without it while its process still runs. It then reports its messages that not everyone has acknowledged as
// `unsettled`, which means possibly lost, and it may be added again later.
import type { Random } from '@grp/core';
import { below, chance, pick } from '@grp/core/internal';
import type { Order, OrderingConfig } from '@grp/ordering/internal';
import { createWorld, type Checker, type World } from '@grp/sim';
import { seededRandom } from '@grp/sim/internal';
import { groupCheckers, type GroupEvent } from '@grp/sim/checkers';
import { nodeNames, Run, type RunOptions, type RunReport } from '../engine/run.ts';
import { authorityOf } from './authority.ts';
import { deliveredOrReported, uniformViews } from './checkers.ts';
import { OrderingSubject, type Below } from './subject.ts';

export interface OrderingRunOptions extends RunOptions {
  /** Default `total`. */
  readonly order?: Order;
  /**
   * Which members support total order through a sequencer, a single member that orders all messages. With `mixed`, only
   * some do, as in a rolling upgrade. By default none does, and the members agree on the order by exchanging proposals
   * (the ISIS algorithm).
   */
  readonly sequencer?: 'all' | 'mixed';
  /** The layer below the protocol. The default is `bare`, which exposes the protocol to every network fault. */
  readonly below?: Below;
  readonly config?: Partial<OrderingConfig>;
}

/** The guarantees to check for each order. A stronger order includes the weaker ones. */
const ordersOf: Readonly<Record<Order, readonly ('fifo' | 'causal' | 'total')[]>> = {
  fifo: ['fifo'],
  causal: ['fifo', 'causal'],
  total: ['fifo', 'causal', 'total'],
};

/** Short timeouts, so that every timer fires within a few virtual seconds. */
const shortTimes: Partial<OrderingConfig> = {
  resendMs: 200,
  flushRetryMs: 60,
  gapMs: 20,
  gapReportMs: 2_000,
  ackDelayMs: 10,
};

export class OrderingRun extends Run<OrderingSubject, GroupEvent> {
  readonly world: World<OrderingSubject>;
  readonly authority: ReturnType<typeof authorityOf>;
  protected override readonly checkers: readonly Checker<GroupEvent>[];
  readonly #random: Random;
  /** The messages that their senders have reported as possibly lost. */
  readonly #reported = new Set<string>();
  #isLoadRunning = true;
  /** The latest view that any member has installed. */
  #latestView = 0;

  constructor(options: OrderingRunOptions) {
    super();
    const { seed, nodeCount, order = 'total', sequencer, below: lowerLayer = 'bare', network, config, trace } = options;
    this.#random = seededRandom(seed).fork('ordering');
    this.checkers = [
      // Views need no majority (`quorum`), because the authority alone decides them.
      ...groupCheckers({ orders: ordersOf[order], quorum: 'none', withinMs: 20_000 }),
      uniformViews(),
      deliveredOrReported(this.#reported),
    ];
    this.world = createWorld<OrderingSubject>({
      seed,
      trace,
      // Without the link layer, nothing fragments long messages, so the network must carry them whole.
      network: { ...network, ...(lowerLayer === 'bare' && { mtuBytes: 65_535 }) },
      start: (host) =>
        new OrderingSubject(host, {
          order,
          // In a mixed group, a third of the processes do not offer to use a sequencer.
          sequencer: sequencer === 'all' || (sequencer === 'mixed' && chance(host.random, 2 / 3)),
          below: lowerLayer,
          config: { ...shortTimes, ...config },
          now: () => this.world.now,
          record: (event) => this.observe(event),
          report: (message) => {
            this.#reported.add(message);
            this.count('unsettled');
          },
        }),
    });
    this.authority = authorityOf(this.world, this.random.fork('authority'));
    for (const name of nodeNames(nodeCount)) this.world.addNode(name);
  }

  override get random(): Random {
    return this.#random;
  }

  /** Creates the group with these members. Others can be added later with `join`. */
  found(names: readonly string[] = this.world.names): void {
    this.authority.change({ add: names.map((name) => this.world.node(name).member) });
  }

  join(...names: readonly string[]): void {
    this.count('join', names.length);
    this.authority.change({ add: names.map((name) => this.world.node(name).member) });
  }

  /** Crashes a member. The authority notices it later. */
  crash(name: string, kind: 'process' | 'host' = 'process'): void {
    if (this.world.state(name) === 'crashed') return;
    const subject = this.world.node(name);
    subject.die('told to');
    this.world.crash(name, kind);
    this.noticeCrash(subject.id);
  }

  /** Has the authority remove a crashed member after 50 to 450 ms, as a failure detector would. */
  noticeCrash(id: string): void {
    this.count('crash');
    this.world.at(this.world.now + 50 + below(this.random, 400), () => this.authority.change({ remove: [id] }));
  }

  restart(name: string): void {
    this.leaving.delete(name);
    this.world.restart(name);
    this.join(name);
  }

  /** Removes a member from the view, and ends its process 500 ms later. */
  leave(name: string): void {
    const subject = this.world.node(name);
    this.count('leave');
    this.leaving.add(name);
    subject.leave();
    this.authority.change({ remove: [subject.id] });
    this.world.at(this.world.now + 500, () => {
      if (this.world.state(name) !== 'crashed' && this.world.node(name) === subject) this.world.crash(name);
    });
  }

  /**
   * Whether the group would survive the loss of these members. That takes another running member that is not about to
   * crash, has installed the latest view, and has not been excluded since. Without such a member, the group would lose
   * its history and start afresh, so scenarios check this before they inject a fault.
   */
  canDoWithout(names: readonly string[]): boolean {
    return this.running().some((name) => {
      const { id, group, isDoomed } = this.world.node(name);
      const isCurrent = group.view?.number === this.#latestView && this.authority.hasStayed(id, this.#latestView);
      return !names.includes(name) && !isDoomed && isCurrent;
    });
  }

  /** Has one member send `count` messages, or fewer if it crashes meanwhile. */
  send(name: string, count = 1): void {
    for (let sent = 0; sent < count && this.world.state(name) !== 'crashed'; sent++) this.world.node(name).send();
  }

  /**
   * Starts the load: every `everyMs` on average, a random member sends a message or, sometimes, a burst of up to 20.
   */
  load(everyMs: number): void {
    const next = (): void => {
      this.world.at(this.world.now + below(this.random, 2 * everyMs), () => {
        if (!this.#isLoadRunning) return;
        const name = pick(this.random, this.running());
        const burst = chance(this.random, 0.1) ? 1 + below(this.random, 20) : 1;
        if (name !== undefined) this.send(name, burst);
        next();
      });
    };
    next();
  }

  /**
   * Ends all faults and the load, restarts crashed nodes, and makes sure that the final view contains every node. Each
   * member then sends one more message. It is a violation if the queues do not drain within 20 seconds.
   */
  #settle(): void {
    const { world } = this;
    this.#isLoadRunning = false;
    for (const name of this.leaving) world.crash(name);
    this.leaving.clear();
    for (const name of world.names) if (world.state(name) !== 'crashed') world.node(name).crashAfter(Infinity);
    this.calm();
    this.authority.limit(() => true);

    const living = world.names.map((name) => this.world.node(name).member);
    const ids = new Set<string>(living.map(({ id }) => id));
    const remove = this.authority.view.members.filter(({ id }) => !ids.has(id)).map(({ id }) => id);
    const add = living.filter(({ id }) => !this.authority.has(id));
    if (add.length + remove.length > 0) this.authority.change({ add, remove });
    this.authority.freeze();

    this.observe({ type: 'calm', at: world.now });
    for (const name of world.names) this.send(name);
    this.figure(
      'calmMs',
      this.wait(() => this.#isQuiet(), 20_000, 50),
    );
    if (!this.#isQuiet()) this.violate('buffers drain', this.#describeBacklog());
  }

  override finish(): RunReport {
    this.#settle();
    for (const name of this.world.names) {
      if (this.world.state(name) === 'crashed') continue;
      const { faults, group } = this.world.node(name);
      for (const fault of faults) this.violate('no bug', `${name}: ${fault}`);
      // A gap is a range of rounds that a member found missing. A flush drops rounds that depend on a lost one.
      const { rounds, gaps, flushes, droppedRounds } = group.statistics();
      this.count('round', rounds.sent);
      this.count('resend', rounds.resent);
      this.count('gap', gaps.filled);
      this.count('gap.unfilled', gaps.unfilled);
      this.count('flush', flushes.count);
      this.count('round.dropped', droppedRounds);
    }
    return super.finish();
  }

  override observe(event: GroupEvent): void {
    super.observe(event);
    if (event.type === 'install') this.#latestView = Math.max(this.#latestView, event.view.id);
    if (event.type === 'deliver' || event.type === 'send' || event.type === 'install') this.count(event.type);
    if (event.type === 'deliver') this.world.note('deliver', { node: event.node, message: event.message });
    if (event.type === 'install') this.world.note('install', { node: event.node, view: event.view.id });
    if (event.type === 'crash') this.world.note('died', { node: event.node });
  }

  /**
   * Whether every member is active in the latest view, and all its queues are empty: messages to send (`outbox`), its
   * messages that not everyone has acknowledged (`unsettled`), rounds that it has received but not delivered
   * (`holdBack`), and delivered rounds that others may still need (`unstable`).
   */
  #isQuiet(): boolean {
    const { number } = this.authority.view;
    return this.world.names.every((name) => {
      const { view, outbox, unsettled, holdBack, unstable, status } = this.world.node(name).group.statistics();
      const isCurrent = view === number && status === 'active';
      return isCurrent && outbox.messages === 0 && unsettled === 0 && holdBack.rounds === 0 && unstable.rounds === 0;
    });
  }

  #describeBacklog(): string {
    const { number } = this.authority.view;
    const states = this.world.names.map((name) => {
      const { status, view, outbox, holdBack, unstable, waitingFor } = this.world.node(name).group.statistics();
      const queues = `${outbox.messages} to send, ${holdBack.rounds} held back, ${unstable.rounds} unstable`;
      return `${name} is ${status} in ${view}, ${queues}, waits for [${waitingFor.join(' ')}]`;
    });
    return `The last view is ${number}; ${states.join('; ')}.`;
  }
}
