import { below, chance, pick, type Cancel, type Logger, type NodeId, type Random, type Transport } from '@grp/core';
import {
  createOrdering,
  decodeMessage,
  type Links,
  type Order,
  type Ordering,
  type OrderingConfig,
  type OrderingMember,
  type OrderingView,
} from '@grp/ordering/portable';
import { createWorld, Findings, seededRandom, type Checker, type World, type Host } from '@grp/sim';
import { groupCheckers, type GroupEvent } from '@grp/sim/checkers';
import { nodeNames, Run, type RunOptions, type RunReport } from '../engine/run.ts';
import { createLinks } from '@grp/link';

export interface OrderingRunOptions extends RunOptions {
  /** Default `total`. */
  readonly order?: Order;
  /**
   * Total order with a sequencer. `mixed`: some members cannot work with one, as in a rolling upgrade. Default: none can, so
   * the members agree on the order (ISIS).
   */
  readonly sequencer?: 'all' | 'mixed';
  /** Default `bare`: the protocol itself has to cope with all faults of the network. */
  readonly below?: Below;
  readonly config?: Partial<OrderingConfig>;
}

const ordersOf: Readonly<Record<Order, readonly ('fifo' | 'causal' | 'total')[]>> = {
  fifo: ['fifo'],
  causal: ['fifo', 'causal'],
  total: ['fifo', 'causal', 'total'],
};

/** Short times, so that every timer fires within a few virtual seconds. */
const shortTimes: Partial<OrderingConfig> = {
  resendMs: 200,
  flushRetryMs: 60,
  gapMs: 20,
  gapReportMs: 2_000,
  ackDelayMs: 10,
};

/** A simulated ordered group, the authority that decides its views, and its checkers. */
export class OrderingRun extends Run<OrderingSubject, GroupEvent> {
  readonly world: World<OrderingSubject>;
  readonly authority: ReturnType<typeof authorityOf>;
  protected readonly checkers: readonly Checker<GroupEvent>[];
  readonly #random: Random;
  /** The messages that their senders have reported as possibly lost. */
  readonly #reported = new Set<string>();
  #isLoaded = true;
  /** The latest view that any member has installed. */
  #latestView = 0;

  constructor(options: OrderingRunOptions) {
    super();
    const { seed, nodeCount, order = 'total', sequencer, below: under = 'bare', network, config, trace } = options;
    this.#random = seededRandom(seed).fork('ordering');
    this.checkers = [
      ...groupCheckers({ orders: ordersOf[order], quorum: 'none', withinMs: 20_000 }),
      uniformViews(),
      deliveredOrReported(this.#reported),
    ];
    this.world = createWorld<OrderingSubject>({
      seed,
      trace,
      // Without links below, nothing cuts long messages into datagrams.
      network: { ...network, ...(under === 'bare' && { mtuBytes: 65_535 }) },
      start: (host) =>
        new OrderingSubject(host, {
          order,
          // In a mixed group, a third of the processes are old versions.
          sequencer: sequencer === 'all' || (sequencer === 'mixed' && chance(host.random, 2 / 3)),
          below: under,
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

  /** These members create the group. The others join later, with `join`. */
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

  noticeCrash(id: string): void {
    this.count('crash');
    this.world.at(this.world.now + 50 + below(this.random, 400), () => this.authority.change({ remove: [id] }));
  }

  restart(name: string): void {
    this.leaving.delete(name);
    this.world.restart(name);
    this.join(name);
  }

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
   * Whether a member remains, without these ones, that has delivered all messages. Otherwise the group would start
   * anew.
   */
  canDoWithout(names: readonly string[]): boolean {
    return this.running().some((name) => {
      const { id, group, isDoomed } = this.world.node(name);
      const isCurrent = group.view?.number === this.#latestView && this.authority.hasStayed(id, this.#latestView);
      return !names.includes(name) && !isDoomed && isCurrent;
    });
  }

  /** Lets one member send some messages. */
  send(name: string, count = 1): void {
    for (let sent = 0; sent < count && this.world.state(name) !== 'crashed'; sent++) this.world.node(name).send();
  }

  /** From now on members send at random, `everyMs` apart on average, some of them in bursts. */
  load(everyMs: number): void {
    const next = (): void => {
      this.world.at(this.world.now + below(this.random, 2 * everyMs), () => {
        if (!this.#isLoaded) return;
        const name = pick(this.random, this.running());
        const burst = chance(this.random, 0.1) ? 1 + below(this.random, 20) : 1;
        if (name !== undefined) this.send(name, burst);
        next();
      });
    };
    next();
  }

  /** Ends all faults and the load, makes all running nodes members, and waits until all queues are empty. */
  #settle(): void {
    const { world } = this;
    this.#isLoaded = false;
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
    if (!this.#isQuiet()) this.violate('buffers drain', this.#unrest());
  }

  override finish(): RunReport {
    this.#settle();
    for (const name of this.world.names) {
      if (this.world.state(name) === 'crashed') continue;
      const { faults, group } = this.world.node(name);
      for (const fault of faults) this.violate('no bug', `${name}: ${fault}`);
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

  // All members are in the last view and have delivered all messages, and their queues are empty.
  #isQuiet(): boolean {
    const { number } = this.authority.view;
    return this.world.names.every((name) => {
      const { view, outbox, unsettled, holdBack, unstable, status } = this.world.node(name).group.statistics();
      const isCurrent = view === number && status === 'active';
      return isCurrent && outbox.messages === 0 && unsettled === 0 && holdBack.rounds === 0 && unstable.rounds === 0;
    });
  }

  #unrest(): string {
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
 * Decides the views, as the tracker does. It numbers them and sends them to each member at a different time. It repeats
 * the last view, so members can miss one. The authority is not part of the protocol under test.
 */
export function authorityOf(world: World<OrderingSubject>, random: Random) {
  let members: readonly OrderingMember[] = [];
  let number = 0;
  /** The view in which each member last joined. */
  const since = new Map<string, number>();
  let isFrozen = false;
  let isReachable: (name: string) => boolean = () => true;
  const has = (id: string): boolean => members.some((member) => member.id === id);

  // Uses the member's own clock, so that a stopped process gets nothing.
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
    /** Whether it has always been a member since this view. An excluded member has missed messages. */
    hasStayed: (id: string, sinceView: number): boolean => has(id) && (since.get(id) ?? 0) <= sinceView,
    /** From now on, only these members get views. */
    limit: (isAllowed: (name: string) => boolean): void => {
      isReachable = isAllowed;
    },
    /** This is the last view. */
    freeze: (): void => {
      isFrozen = true;
    },
    /** Adds members at the end, or removes them. Several changes may share a view. */
    change({ add = [], remove = [] }: { add?: readonly OrderingMember[]; remove?: readonly string[] }): void {
      const addresses = new Set(add.map(({ address }) => address));
      const stay = members.filter(({ id, address }) => !remove.includes(id) && !addresses.has(address));
      if (stay.length + add.length === 0 || isFrozen) return;
      const notified = new Set([...members, ...add].map(({ id }) => id.split('#')[0] as string));
      members = [...stay, ...add];
      number++;
      for (const { id } of add) since.set(id, number);
      world.note('view', { number, members: members.map(({ id }) => id).join(' ') });
      for (const name of notified) sendView(name, chance(random, 0.1) ? 200 : 20);
    },
  };
}

const orderingPort = 7_948;

/** The layer below ordering: `link`, or plain datagrams, which can be lost, repeated and reordered. */
type Below = 'link' | 'bare';

interface OrderingSubjectOptions {
  readonly order: Order;
  readonly below: Below;
  /** See `OrderingOptions`. */
  readonly sequencer?: boolean;
  readonly config?: Partial<OrderingConfig>;
  /** In the world's time. */
  readonly now: () => number;
  readonly record: (event: GroupEvent) => void;
  /** Gets each own message that may be lost. */
  readonly report?: (message: string) => void;
}

/** One process of one member in the simulator. It sends numbered messages and records its events. */
export class OrderingSubject {
  /** Its id is `name#run`. */
  readonly member: OrderingMember & { readonly id: NodeId };
  readonly group: Ordering;
  isAlive = true;
  /** Called with the kind of each message before it is sent, only without links. True: the member crashes instead. */
  isLast: (kind: string) => boolean = () => false;
  /** Errors that no checker of the group looks for. */
  readonly faults: string[] = [];
  readonly #host: Host;
  readonly #options: OrderingSubjectOptions;
  /** How many datagrams it sends before it crashes. */
  #datagramsLeft = Infinity;
  #sentMessages = 0;
  #hasView = false;
  readonly #delivered = new Set<string>();

  constructor(host: Host, options: OrderingSubjectOptions) {
    this.#host = host;
    this.#options = options;
    const { order, sequencer, below: under, config } = options;
    const { clock, random } = host;
    const transport = this.#counted(host.transport(orderingPort, under === 'bare' ? { maxPayloadBytes: 60_000 } : {}));
    this.member = { id: `${host.name}#${host.incarnation}` as NodeId, address: transport.self };
    // Short queues, so that they fill up and refuse messages.
    const narrow = { transport, clock, random: random.fork('link'), config: { queueBytesMax: 4_096 } };
    const links = under === 'bare' ? bareLinks(transport) : createLinks(narrow);
    const logger = this.#skipLogger();
    this.group = createOrdering({ order, sequencer, self: this.member, links, clock, config, logger });
    this.#record({ type: 'start' });
    this.#listen();
  }

  get id(): NodeId {
    return this.member.id;
  }

  /** Whether a crash is planned. */
  get isDoomed(): boolean {
    return this.#datagramsLeft < Infinity;
  }

  /** Sends the next message; its text is its name. Over links, which split long messages, it has at least `bytes`. */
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

  /** The authority sends it a view. */
  receiveView(view: OrderingView): void {
    if (this.isAlive) this.group.setView(view);
  }

  /** It asks to leave. */
  leave(): void {
    this.#record({ type: 'leave' });
    this.isAlive = false; // later deliveries are not checked
  }

  die(reason: string): void {
    if (this.isAlive) this.#record({ type: 'crash' });
    this.isAlive = false;
    this.#host.exit(reason);
  }

  #listen(): void {
    const { group } = this;
    group.on('view', ({ view: { number, members }, isFresh }) => {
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
        const sequence = this.#options.order === 'total' ? { sequence: position } : {};
        this.#record({ type: 'deliver', message, payload: message, sender, view, ...sequence });
      }
    });
    group.on('unsettled', ({ messages }) => {
      for (const { payload } of messages) this.#options.report?.(nameOf(payload));
    });
    group.on('failed', ({ cause }) => this.faults.push(cause instanceof Error ? (cause.stack ?? cause.message) : '?'));
  }

  /** A member may skip only a message that it has delivered before. The checkers still judge its place in the order. */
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

  #counted(transport: Transport): Transport {
    return {
      ...transport,
      send: (to, payload) => {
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

type Untimed<Event> = Event extends { readonly node: string } ? Omit<Event, 'at' | 'node'> : never;

/** Makes plain datagrams look like links: messages can be lost, repeated and reordered without notice. */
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
 * Delivered or reported: a sender that neither crashes nor leaves reports each message, or delivers it in some view. Then
 * each member of that view delivers it, too, unless this member crashes, leaves or learns of its exclusion in that view.
 */
export function deliveredOrReported(reported: ReadonlySet<string>): Checker<GroupEvent> {
  const findings = new Findings('delivered or reported');
  const sent = new Map<
    string,
    { readonly node: string; readonly readers: Set<string>; owed?: Set<string> | undefined }
  >();
  /** By view, the members that have installed it and have not ended in it. */
  const stayers = new Map<number, Set<string>>();
  /** By member, the entry of its view. */
  const current = new Map<string, Set<string>>();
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
    for (const [message, { node, readers, owed = [node] }] of sent) {
      if (gone.has(node) || reported.has(message)) continue;
      const without = [...owed].filter((member) => !readers.has(member));
      if (without.length > 0) {
        findings.add(`${message} never reached ${without.join(', ')}, and was not reported.`, { node });
      }
    }
  });
}

/**
 * Uniform views: if any member installs a view, even one that crashes right after, then all members of this view that
 * continue install it before any later view.
 */
export function uniformViews(): Checker<GroupEvent> {
  const findings = new Findings('uniform views');
  const installed = new Map<number, { readonly node: string; readonly members: readonly string[] }>();
  const last = new Map<string, number>();
  return findings.checker((event) => {
    if (event.type === 'exclude') last.delete(event.node);
    if (event.type !== 'install') return;
    const { node } = event;
    const { id, members } = event.view;
    const before = last.get(node);
    for (const [skipped, { node: other, members: theirs }] of before === undefined ? [] : installed) {
      if (skipped <= (before ?? 0) || skipped >= id || !theirs.includes(node)) continue;
      findings.add(`${node} went from view ${before} to ${id} past ${skipped}, which ${other} installed.`, event);
    }
    last.set(node, id);
    if (!installed.has(id)) installed.set(id, { node, members });
  });
}
