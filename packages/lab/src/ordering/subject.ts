// One process of a member in a simulated run of `@grp/ordering` (run.ts). It wraps the real protocol, records what the
// member sends, delivers and installs, and can crash at a chosen datagram.
//
// The member gets its views (numbered lists of members) from authority.ts. It is "excluded" if the group moves on to a
// view without it while its process still runs. It then reports its messages that not everyone has acknowledged as
// `unsettled`, which means possibly lost, and it may be added again later.
import type { Cancel, Logger, NodeId, Transport } from '@grp/core';
import { createLinks } from '@grp/link/internal';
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
import type { Host } from '@grp/sim';
import type { GroupEvent } from '@grp/sim/checkers';

const orderingPort = 7_948;

/**
 * The layer below the protocol. `link` is `@grp/link`, which retransmits and fragments messages. `bare` is plain
 * datagrams, which can be lost, duplicated and reordered.
 */
export type Below = 'link' | 'bare';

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
