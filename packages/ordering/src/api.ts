// The public types of @grp/ordering: the handle of a member (`Ordering`), its events and statistics, and the network
// that it needs (`Links`). create-ordering.ts implements the handle, and PROTOCOL.md describes the protocol.
//
// The types use these terms:
// - A "view" is a numbered list of members. The application decides on each view and passes it to every member.
// - A "flush" is the change from one view to the next. The members first agree on which messages the old view delivers,
//   and then install the new view.
// - A "round" is a batch of messages from one sender, which is transmitted, ordered and acknowledged as a unit.
// - A message is "settled" once its sender knows that all members have delivered it.
// - The "outbox" holds the messages that `send` has accepted, but that are not in a round yet.
import type { Address, Cancel, IterateOptions, NodeId, WaitOptions } from '@grp/core';

/**
 * The order in which members deliver messages. Each order includes the guarantees of those before it.
 * - `fifo`: The messages of one sender are delivered in the order in which it sent them.
 * - `causal`: A message is delivered after all messages that its sender had delivered before sending it.
 * - `total`: All members deliver the messages in the same order. They either agree on a number for each round (the ISIS
 *   algorithm), or let one member, the sequencer, choose the order.
 */
export type Order = 'fifo' | 'causal' | 'total';

/** A member. After a restart it has a new `id`, even at the same address. */
export interface OrderingMember {
  readonly id: NodeId;
  readonly address: Address;
}

/** A member as `setView` accepts it. Unlike in `OrderingMember`, the id and the address can be plain strings. */
export interface OrderingMemberInput {
  /** After a restart, the member needs a new id. */
  readonly id: string;
  /** The address of its links, `host:port`. */
  readonly address: string;
}

/** A view as `setView` takes it. */
export interface OrderingViewInput {
  /** At least 1, and greater than the number of the previous view. */
  readonly number: number;
  /** The first member leads the flush, which is the protocol that installs this view. */
  readonly members: readonly OrderingMemberInput[];
}

/** A list of members that deliver the same messages. The application decides on it, and a flush installs it. */
export interface OrderingView {
  /** Rises from view to view, and may skip numbers. All members must get the same list for the same number. */
  readonly number: number;
  /** The first member leads the flush. It is also the sequencer, if the view has one. */
  readonly members: readonly OrderingMember[];
}

/** A delivered message, with its position in the order. */
export interface Delivery {
  /** The number of the view in which the message was delivered. It is the same at every member that delivers it. */
  readonly view: number;
  readonly sender: NodeId;
  /**
   * The sender's number for this message. A sender counts from 1 after each start, and the numbers have no gaps as long
   * as it stays a member.
   */
  readonly sequence: number;
  /**
   * How many messages the group has delivered, including this one. In total order, it is the same at every member. With
   * a sequencer, a member that rejoins does not deliver a message a second time, so it may skip positions.
   */
  readonly position: number;
  /** The content of the message. The listener may keep it without making a copy. */
  readonly payload: Uint8Array;
}

/**
 * - `idle`: No view has been set yet.
 * - `active`: A view is installed, and the member sends and delivers messages.
 * - `flushing`: The view is changing. New messages wait while the members agree on what the old view delivers.
 * - `excluded`: The latest view does not contain this member.
 * - `closed`: This member has been closed, or has failed.
 */
export type OrderingStatus = 'idle' | 'active' | 'flushing' | 'excluded' | 'closed';

/** An installed view. */
export interface InstalledView {
  readonly view: OrderingView;
  /**
   * How many messages the group had delivered before this view. A new member has missed these messages. The count
   * starts at 0 again if no member that knew it is left.
   */
  readonly position: number;
  /** True if this member is new, or has missed the previous view. It will not receive the messages of earlier views. */
  readonly isFresh: boolean;
  /**
   * True if this view reunites a group that had split, and this member was on the side whose history continues. It has
   * not missed anything on its side and has lost none of its own messages, but it lacks the messages of the other side.
   * The members of the other side get `isFresh` instead.
   */
  readonly isMerged?: boolean;
  /**
   * How many of this member's messages were not settled when it was excluded from a view or missed one. The other
   * members may or may not have delivered them, and they are not sent again. The event `unsettled` has listed them.
   */
  readonly unknownCount: number;
}

/** A message of this member that not all members have acknowledged. All, some or none may have delivered it. */
export interface UnsettledMessage<Payload = Uint8Array> {
  /** As in `Delivery`. */
  readonly sequence: number;
  readonly payload: Payload;
}

/** A range of a sender's messages that this member is missing, although later ones have arrived. */
export interface Gap {
  readonly view: number;
  readonly sender: NodeId;
  /**
   * - `open`: The messages have been missing for `gapReportMs`.
   * - `filled`: The messages of a gap that was reported as `open` have arrived.
   * - `unfilled`: The view has ended, and no remaining member has the messages. The sender's later messages are
   *   dropped.
   */
  readonly state: 'open' | 'filled' | 'unfilled';
  /**
   * The first and the last missing round, in the sender's numbering for this view. For `filled`, both are the last
   * round that has arrived.
   */
  readonly from: number;
  readonly to: number;
}

/**
 * The events of a member. Listeners run in order, after the protocol step that caused the event, and may call the
 * member's methods.
 */
export interface OrderingEvents {
  /** Messages, in delivery order. One event can carry several messages, which is cheaper in a busy group. */
  readonly deliver: readonly Delivery[];
  /** A view has been installed. */
  readonly view: InstalledView;
  /** The change to the view with this number has begun. */
  readonly flush: { readonly number: number };
  /** The view with this number does not contain this member. */
  readonly excluded: { readonly number: number };
  readonly gap: Gap;
  /** All members have delivered this member's messages up to `sequence`, except those reported by `unsettled`. */
  readonly settled: { readonly sequence: number };
  /**
   * The group has continued without this member, so these messages of its own may be lost. They are not sent again. The
   * event `excluded` or `view` follows.
   */
  readonly unsettled: { readonly messages: readonly UnsettledMessage[] };
  /** This member has stopped, because its links threw an error or because of a bug in grp. */
  readonly failed: { readonly cause: unknown };
}

/** An event as `events()` gives it, with its name in `type`. */
export type OrderingEvent =
  | { readonly type: 'deliver'; readonly deliveries: readonly Delivery[] }
  | Typed<Omit<OrderingEvents, 'deliver'>>;

/** Turns a map from event names to values into a union of those values, each with its name in `type`. */
export type Typed<Values> = { [Name in keyof Values]: { readonly type: Name } & Values[Name] }[keyof Values];

/** A snapshot of a member's state, for diagnosis and metrics. */
export interface OrderingStatistics {
  readonly order: Order;
  readonly status: OrderingStatus;
  /** The number of the installed view, or 0 if there is none. */
  readonly view: number;
  readonly memberCount: number;
  /** How many messages this member has sent and delivered, over all views. `delivered` includes its own messages. */
  readonly sent: number;
  readonly delivered: number;
  /** How many messages the group has delivered, as far as this member knows. */
  readonly position: number;
  /**
   * This member's messages that are waiting to be sent. With a sequencer, `messages` also counts those that were sent
   * to the sequencer but are not delivered yet.
   */
  readonly outbox: { readonly messages: number; readonly bytes: number };
  /** This member's messages that not all members have acknowledged, including those in the outbox. */
  readonly unsettled: number;
  /** The hold-back queue: what this member has received but not yet delivered. */
  readonly holdBack: {
    readonly rounds: number;
    readonly messages: number;
    readonly bytes: number;
    /** Rounds that are waiting for their agreed number (ISIS) or for a missing message. */
    readonly undeliverableRounds: number;
    /** Rounds that are waiting for an earlier round of the same sender. */
    readonly aheadRounds: number;
    /** The most rounds that were held at any time. */
    readonly roundsMax: number;
  };
  /** Rounds that this member has delivered, but keeps because other members may still need them. */
  readonly unstable: { readonly rounds: number; readonly bytes: number };
  /** With ISIS, this member's logical clock and the highest agreed number of this view. Otherwise both are 0. */
  readonly numbers: { readonly proposed: number; readonly agreed: number };
  /** How many rounds this member has sent, received and retransmitted. */
  readonly rounds: { readonly sent: number; readonly received: number; readonly resent: number };
  /**
   * How many gaps in a sender's rounds are open now, how many were filled after this member had asked for the missing
   * rounds, and how many remained when their view ended. This includes gaps that were too short for a `gap` event.
   */
  readonly gaps: { readonly open: number; readonly filled: number; readonly unfilled: number };
  /** Rounds that a flush dropped, because they depend on a round that no remaining member has. */
  readonly droppedRounds: number;
  /** How many flushes this member has completed, and how long the last one took. */
  readonly flushes: { readonly count: number; readonly lastMs: number };
  /**
   * The members that this one is waiting for, either to deliver messages or to finish a flush. They may in turn be
   * waiting for another member.
   */
  readonly waitingFor: readonly NodeId[];
  /** The number of rejected messages for each reason, such as being corrupt, stale or forged. */
  readonly refused: Readonly<Record<string, number>>;
}

/** One member of one ordered group, in this process. */
export interface Ordering {
  readonly self: OrderingMember;
  readonly order: Order;
  readonly status: OrderingStatus;
  /** The installed view. It is undefined before the first view, and after an exclusion. */
  readonly view: OrderingView | undefined;
  /**
   * Sends a message to all members, including this one. Messages that are sent before the first view wait for it.
   * Returns false if the queue is full. Nothing was sent in that case, so try again later, for example after `settled`.
   * @throws GrpError ORDERING_PAYLOAD_TOO_LARGE, ORDERING_CLOSED
   */
  send(payload: Uint8Array): boolean;
  /**
   * Starts the change to a new view. Call it on every member. The members first agree on what the old view delivers,
   * and then emit the event `view`. If another view is set in the meantime, they start over with that view.
   *
   * A view is ignored unless its number is higher than all earlier ones. If a recent number is used again with
   * different members, the call throws.
   * @throws GrpError ORDERING_VIEW_INVALID, ORDERING_VIEW_REUSED, ORDERING_CLOSED
   */
  setView(view: OrderingViewInput): void;
  on<Name extends keyof OrderingEvents>(event: Name, listener: (value: OrderingEvents[Name]) => void): Cancel;
  /** Iterates over all future events. The iteration ends when the member is closed. */
  events(options?: IterateOptions): AsyncIterableIterator<OrderingEvent>;
  /**
   * Pauses (true) or resumes (false) the ordering of messages whenever this member is the sequencer. Pause it when you
   * know that it has lost contact with the majority, so that it does not order messages that the majority never sees.
   */
  hold(isHeld: boolean): void;
  /**
   * Resolves when all members have delivered all messages that this member has sent so far, except those that the event
   * `unsettled` has already reported. Rejects with the reason of `signal` if that aborts.
   * @throws GrpError ORDERING_EXCLUDED, ORDERING_CLOSED, ORDERING_TIMEOUT
   */
  settled(options?: WaitOptions): Promise<void>;
  /**
   * Returns this member's messages that not all members have acknowledged, oldest first. After `close`, these are the
   * messages that may be lost.
   */
  unsettled(): readonly UnsettledMessage[];
  statistics(): OrderingStatistics;
  /** Sends any pending acknowledgements, and stops the member immediately. The links stay open. Idempotent. */
  close(): void;
  /** Resolves when the member has stopped: with the error if it has failed, and otherwise with `undefined`. */
  readonly closed: Promise<Error | undefined>;
}

/**
 * The network that a member runs on, such as `@grp/link`. It may lose, duplicate and reorder messages. The member
 * recovers from that, but more slowly than a reliable link would.
 */
export interface Links {
  readonly self: Address;
  /** Queues a message. Returns false if the queue to this peer is full; `onWritable` reports when it has room again. */
  send(to: Address, message: Uint8Array): boolean;
  /** Sets the listener for incoming messages. There is only one listener at a time, and it may keep the message. */
  onReceive(listener: (from: Address, message: Uint8Array) => void): Cancel;
  onWritable(listener: (peer: Address) => void): Cancel;
  /** Calls the listener when messages to or from a peer may have been lost. */
  onReset(listener: (peer: Address) => void): Cancel;
  /**
   * Sends immediately what would otherwise be sent at the end of this turn of the event loop. A member with the option
   * `defer` calls it, because its own work has already waited for the end of a turn.
   */
  flush?(): void;
  /** Drops all state for a peer. It is called when the peer has left the group. */
  forget?(peer: Address): void;
  /**
   * Returns a function that tells whether any of the messages sent to this peer so far is still in flight. The member
   * does not retransmit a message while it is in flight. Without `track`, retransmissions can congest a slow network.
   */
  track?(peer: Address): () => boolean;
  /**
   * Returns how many bytes have arrived from this peer so far, and whether one of its messages has only partly arrived.
   * It is used only together with `track`.
   */
  progress?(peer: Address): { readonly receivedBytes: number; readonly isReceiving: boolean };
}
