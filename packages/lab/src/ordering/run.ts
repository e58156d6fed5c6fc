// Runs the ordered multicast of `@grp/ordering` in the simulator, and checks its guarantees. scenarios.ts decides which
// faults happen. packages/ordering/PROTOCOL.md describes the protocol.
//
// The protocol does not decide who is in the group. It is given a series of views (numbered lists of members), and
// moves from one view to the next with a "flush", in which the survivors agree on the messages of the old view. A run
// therefore has these parts:
// - An `OrderingSubject` is one process of a member. It wraps the real protocol, records what the member sends,
//   delivers and installs, and can crash at a chosen datagram.
// - The "authority" (`authorityOf`) stands in for the membership service, and hands out the views.
// - `OrderingRun` connects the two, generates load, and passes the recorded events to the checkers. At the end, it
//   stops all faults and requires every member to catch up.
//
// The protocol sends messages in batches called "rounds". A member is "excluded" if the group moves on to a view
// without it while its process still runs. It then reports its messages that not everyone has acknowledged as
// `unsettled`, which means possibly lost, and it may be added again later.
//
// Two checkers that are specific to this protocol are at the end of the file.
import type { Cancel, Logger, NodeId, Random, Transport } from '@grp/core';
import { below, chance, pick } from '@grp/core/internal';
import {
  createOrdering,
  decodeMessage,
  type Links,
  type Order,
  type Ordering,
  type OrderingConfig,
  type OrderingMember,
  type OrderingView,
} from '@grp/ordering/internal';
import { createWorld, type Checker, type World, type Host } from '@grp/sim';
import { Findings, seededRandom } from '@grp/sim/internal';
import { groupCheckers, type GroupEvent } from '@grp/sim/checkers';
import { nodeNames, Run, type RunOptions, type RunReport } from '../engine/run.ts';
import { createLinks } from '@grp/link/internal';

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

/**
 * Creates the authority, which decides the views as the tracker does in a real cluster. It is not part of the protocol
 * under test. Each member receives a new view after a different random delay. The authority also resends the latest
 * view every 400 ms, but not earlier views, so a member that was unreachable can skip some.
 */
export function authorityOf(world: World<OrderingSubject>, random: Random) {
  let members: readonly OrderingMember[] = [];
  let number = 0;
  /** The view in which each member last joined. */
  const joinedInView = new Map<string, number>();
  let isFrozen = false;
  let isReachable: (name: string) => boolean = () => true;
  const has = (id: string): boolean => members.some((member) => member.id === id);

  // The timer runs on the member's clock, so that it does not fire while the process is paused or after it has crashed.
  function sendView(name: string, withinMs: number): void {
    if (world.state(name) === 'crashed' || !isReachable(name)) return;
    const { clock } = world.host(name);
    const subject = world.node(name);
    const view = { number, members };
    clock.wakeAt(clock.now() + below(random, withinMs), () => subject.receiveView(view));
  }

  function repeat(): void {
    world.at(world.now + 400, () => {
      if (number > 0) for (const name of world.names) sendView(name, 50);
      repeat();
    });
  }

  repeat();
  return {
    get view(): OrderingView {
      return { number, members };
    },
    has,
    /** Whether `id` has been a member without interruption since this view. If not, it may have missed messages. */
    hasStayed: (id: string, sinceView: number): boolean => has(id) && (joinedInView.get(id) ?? 0) <= sinceView,
    /** From now on, sends views only to the nodes that `isAllowed` accepts. This simulates a partition. */
    limit: (isAllowed: (name: string) => boolean): void => {
      isReachable = isAllowed;
    },
    /** Makes the current view final. Later calls of `change` are ignored. */
    freeze: (): void => {
      isFrozen = true;
    },
    /**
     * Issues a new view, and sends it to the old and new members. Added members go at the end of the list, and replace
     * any earlier process at the same address. A change that would leave the group empty is ignored.
     */
    change({ add = [], remove = [] }: { add?: readonly OrderingMember[]; remove?: readonly string[] }): void {
      const addresses = new Set(add.map(({ address }) => address));
      const stay = members.filter(({ id, address }) => !remove.includes(id) && !addresses.has(address));
      if (stay.length + add.length === 0 || isFrozen) return;
      // A member's id is `name#incarnation`, and views are sent by node name.
      const notified = new Set([...members, ...add].map(({ id }) => id.split('#')[0] as string));
      members = [...stay, ...add];
      number++;
      for (const { id } of add) joinedInView.set(id, number);
      world.note('view', { number, members: members.map(({ id }) => id).join(' ') });
      for (const name of notified) sendView(name, chance(random, 0.1) ? 200 : 20);
    },
  };
}

const orderingPort = 7_948;

/**
 * The layer below the protocol. `link` is `@grp/link`, which retransmits and fragments messages. `bare` is plain
 * datagrams, which can be lost, duplicated and reordered.
 */
type Below = 'link' | 'bare';

interface OrderingSubjectOptions {
  readonly order: Order;
  readonly below: Below;
  /** Whether this member supports a sequencer. */
  readonly sequencer?: boolean;
  readonly config?: Partial<OrderingConfig>;
  /** Returns the simulator's global time, which can differ from the member's clock. */
  readonly now: () => number;
  readonly record: (event: GroupEvent) => void;
  /** Called with the name of each message that this member has sent and now reports as possibly lost. */
  readonly report?: (message: string) => void;
}

/** One process of a member in the simulator. It sends numbered messages, and records events for the checkers. */
export class OrderingSubject {
  /** The id has the form `name#incarnation`, so a restarted node is a new member. */
  readonly member: OrderingMember & { readonly id: NodeId };
  readonly group: Ordering;
  /** False once the member has crashed or left. Its events are then no longer recorded. */
  isAlive = true;
  /**
   * Called with the type of each outgoing protocol message. If it returns true, the member crashes instead of sending
   * the message. This works only over `bare`, where each datagram is one protocol message.
   */
  isLast: (kind: string) => boolean = () => false;
  /** Problems that the checkers do not look for, such as an exception. The run reports them as violations. */
  readonly faults: string[] = [];
  readonly #host: Host;
  readonly #options: OrderingSubjectOptions;
  /** How many more datagrams the member may send. It crashes when it tries to send one beyond that. */
  #datagramsLeft = Infinity;
  #sentMessages = 0;
  #hasView = false;
  readonly #delivered = new Set<string>();

  constructor(host: Host, options: OrderingSubjectOptions) {
    this.#host = host;
    this.#options = options;
    const { order, sequencer, below: lowerLayer, config } = options;
    const { clock, random } = host;
    const transport = this.#withCrashPoints(
      host.transport(orderingPort, lowerLayer === 'bare' ? { maxPayloadBytes: 60_000 } : {}),
    );
    this.member = { id: `${host.name}#${host.incarnation}` as NodeId, address: transport.self };
    // Keep the links' queues small, so that they fill up and the protocol meets backpressure.
    const linkOptions = { transport, clock, random: random.fork('link'), config: { queueBytesMax: 4_096 } };
    const links = lowerLayer === 'bare' ? bareLinks(transport) : createLinks(linkOptions);
    const logger = this.#skipLogger();
    this.group = createOrdering({ order, sequencer, self: this.member, links, clock, config, logger });
    this.#record({ type: 'start' });
    this.#listen();
  }

  get id(): NodeId {
    return this.member.id;
  }

  /** Whether a crash has been planned with `crashAfter`. */
  get isDoomed(): boolean {
    return this.#datagramsLeft < Infinity;
  }

  /**
   * Multicasts the next message. Its payload is its name, `id:number`. Over the link layer, which can fragment long
   * messages, the payload is padded to `bytes`.
   */
  send(bytes = 0): void {
    if (!this.isAlive) return;
    const message = `${this.id}:${++this.#sentMessages}`;
    this.#record({ type: 'send', message, payload: message });
    const padded = message.padEnd(this.#options.below === 'link' ? bytes : 0);
    if (!this.group.send(new TextEncoder().encode(padded))) this.faults.push(`${message} was refused`);
  }

  /** Crashes after this many datagrams, for example in the middle of a multicast or a flush. */
  crashAfter(datagrams: number): void {
    this.#datagramsLeft = datagrams;
  }

  receiveView(view: OrderingView): void {
    if (this.isAlive) this.group.setView(view);
  }

  /** Records that the member leaves. The process keeps running, but its later deliveries are not checked. */
  leave(): void {
    this.#record({ type: 'leave' });
    this.isAlive = false;
  }

  /** Ends the process from within, and records a crash unless the member has left. It does not tell the authority. */
  die(reason: string): void {
    if (this.isAlive) this.#record({ type: 'crash' });
    this.isAlive = false;
    this.#host.exit(reason);
  }

  #listen(): void {
    const { group } = this;
    group.on('view', ({ view: { number, members }, isFresh }) => {
      // A member that had a view and is now treated as new was excluded in between, without being told.
      if (isFresh && this.#hasView) this.#record({ type: 'exclude' });
      this.#hasView = true;
      this.#record({ type: 'install', view: { id: number, members: members.map(({ id }) => id) } });
    });
    group.on('excluded', () => {
      if (this.#hasView) this.#record({ type: 'exclude' });
      this.#hasView = false;
    });
    group.on('deliver', (deliveries) => {
      for (const { view, sender, position, payload } of deliveries) {
        const message = nameOf(payload);
        if (this.#delivered.has(message)) this.faults.push(`${message} was delivered twice`);
        this.#delivered.add(message);
        // `position` counts the group's deliveries. The members agree on it only in total order.
        const sequence = this.#options.order === 'total' ? { sequence: position } : {};
        this.#record({ type: 'deliver', message, payload: message, sender, view, ...sequence });
      }
    });
    group.on('unsettled', ({ messages }) => {
      for (const { payload } of messages) this.#options.report?.(nameOf(payload));
    });
    group.on('failed', ({ cause }) => this.faults.push(cause instanceof Error ? (cause.stack ?? cause.message) : '?'));
  }

  /**
   * Returns a logger that watches for skipped messages. When a member returns to the group, the protocol skips the
   * messages that it has already delivered, and reports this only in the log. Skipping any other message is a fault. A
   * skip is recorded as a delivery, so that the checkers still verify its position in the order.
   */
  #skipLogger(): Logger {
    return {
      log: (_, event, { view, sender, sequence, position } = {}) => {
        if (event !== 'ordering.skipped') return;
        const message = `${sender}:${sequence}`;
        if (!this.#delivered.has(message)) this.faults.push(`${message} was skipped, but never delivered`);
        const place = { sender: String(sender), view: Number(view), sequence: Number(position) };
        this.#record({ type: 'deliver', message, payload: message, ...place });
      },
    };
  }

  #record(event: Untimed<GroupEvent>): void {
    if (this.isAlive) this.#options.record({ ...event, at: this.#options.now(), node: this.id });
  }

  /** Wraps the transport, so that the member crashes at the datagram that `crashAfter` or `isLast` selects. */
  #withCrashPoints(transport: Transport): Transport {
    return {
      ...transport,
      send: (to, payload) => {
        // After the planned crash, the rest of the current step may still try to send. A member that has left keeps
        // sending.
        if (!this.isAlive && this.#datagramsLeft <= 0) return;
        if (this.isAlive && this.isLast(decodeMessage(payload).type)) this.#datagramsLeft = 0;
        if (this.#datagramsLeft <= 0) return this.die('its number of datagrams is up');
        this.#datagramsLeft--;
        transport.send(to, payload);
      },
    };
  }
}

function nameOf(payload: Uint8Array): string {
  return new TextDecoder().decode(payload).trimEnd();
}

/** An event without the fields that `#record` adds. */
type Untimed<Event> = Event extends { readonly node: string } ? Omit<Event, 'at' | 'node'> : never;

/** Adapts plain datagrams to the `Links` interface. Messages can be silently lost, duplicated and reordered. */
function bareLinks(transport: Transport): Links {
  const never = (): Cancel => () => {};
  return {
    self: transport.self,
    send(to, message) {
      transport.send(to, message);
      return true;
    },
    onReceive: (listener) => transport.onReceive(listener),
    onWritable: never,
    onReset: never,
  };
}

/**
 * Checks that no message is lost silently. Unless its sender crashes or leaves, the sender must either report the
 * message as possibly lost, or deliver it. In the second case, every member that installed the view of that delivery
 * must deliver it too, unless the member crashes, leaves or learns of its exclusion during that view.
 */
export function deliveredOrReported(reported: ReadonlySet<string>): Checker<GroupEvent> {
  const findings = new Findings('delivered or reported');
  /**
   * For each message: its sender (`node`), the members that have delivered it (`readers`), and the members that must
   * deliver it (`owed`). `owed` is a set from `stayers` and not a copy, so it follows later changes of that set.
   */
  const sent = new Map<
    string,
    { readonly node: string; readonly readers: Set<string>; owed?: Set<string> | undefined }
  >();
  /** For each view, the members that installed it and did not crash, leave or get excluded during it. */
  const stayers = new Map<number, Set<string>>();
  /** For each member, the set in `stayers` that belongs to its current view. */
  const current = new Map<string, Set<string>>();
  /** The members that have crashed or left. */
  const gone = new Set<string>();

  const observe = (event: GroupEvent): void => {
    if (event.type === 'send') sent.set(event.message, { node: event.node, readers: new Set() });
    else if (event.type === 'install') {
      const members = (stayers.get(event.view.id) ?? new Set<string>()).add(event.node);
      stayers.set(event.view.id, members);
      current.set(event.node, members);
    } else if (event.type === 'deliver') {
      const message = sent.get(event.message);
      message?.readers.add(event.node);
      if (message?.node === event.node) message.owed = current.get(event.node);
    } else if (event.type === 'exclude' || event.type === 'crash' || event.type === 'leave') {
      current.get(event.node)?.delete(event.node);
      if (event.type !== 'exclude') gone.add(event.node);
    }
  };
  return findings.checker(observe, () => {
    // If the sender never delivered the message, `owed` is unset, and the sender itself is reported.
    for (const [message, { node, readers, owed = [node] }] of sent) {
      if (gone.has(node) || reported.has(message)) continue;
      const missedBy = [...owed].filter((member) => !readers.has(member));
      if (missedBy.length > 0) {
        findings.add(`${message} never reached ${missedBy.join(', ')}, and was not reported.`, { node });
      }
    }
  });
}

/**
 * Checks that no member skips a view that another member has installed, even if that other member crashed right
 * afterwards. The rule applies to the members of that view, except those that are new or were excluded in between.
 */
export function uniformViews(): Checker<GroupEvent> {
  const findings = new Findings('uniform views');
  /** For each view, the first member that installed it (`node`), and its list of members. */
  const installed = new Map<number, { readonly node: string; readonly members: readonly string[] }>();
  /** Each member's last installed view. A member that is new or was excluded has no entry, and is not checked. */
  const lastViewOf = new Map<string, number>();
  return findings.checker((event) => {
    if (event.type === 'exclude') lastViewOf.delete(event.node);
    if (event.type !== 'install') return;
    const { node } = event;
    const { id, members } = event.view;
    const before = lastViewOf.get(node);
    for (const [skipped, { node: other, members: theirs }] of before === undefined ? [] : installed) {
      if (skipped <= (before ?? 0) || skipped >= id || !theirs.includes(node)) continue;
      findings.add(`${node} went from view ${before} to ${id} past ${skipped}, which ${other} installed.`, event);
    }
    lastViewOf.set(node, id);
    if (!installed.has(id)) installed.set(id, { node, members });
  });
}
