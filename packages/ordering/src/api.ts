import type { Address, Cancel, IterateOptions, NodeId, WaitOptions } from '@grp/core';

/**
 * `fifo`: messages of one sender in the order in which it sent them. `causal`: also, each message comes after all
 * messages that its sender had delivered before it sent it. `total`: also the same order at every member (ISIS).
 */
export type Order = 'fifo' | 'causal' | 'total';

/** A member. After a restart it has a new `id`, even at the same address. */
export interface OrderingMember {
  readonly id: NodeId;
  readonly address: Address;
}

/** A member as `setView` takes it: any strings, also those of an `OrderingMember`. */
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
  /** The first one leads the flush. */
  readonly members: readonly OrderingMemberInput[];
}

/** A list of members that deliver the same messages. The application decides on it, and a flush installs it. */
export interface OrderingView {
  /** Rises from view to view, and may skip numbers. All members must get the same list for the same number. */
  readonly number: number;
  /** The first one leads the flush. */
  readonly members: readonly OrderingMember[];
}

/** A delivered message, with its position in the order. */
export interface Delivery {
  /** The view in which every member that delivers it does so. */
  readonly view: number;
  readonly sender: NodeId;
  /** Counts the messages of the sender, from 1 after each start. Without gaps while it stays a member. */
  readonly sequence: number;
  /**
   * How many messages the group has delivered with this one; in total order the same at every member. With a sequencer, a
   * member that returns skips the positions of messages that it has delivered before.
   */
  readonly position: number;
  /** The receiver may keep it. */
  readonly payload: Uint8Array;
}

/**
 * `idle`: there is no view yet. `flushing`: the members agree on what the last view delivered, and new messages wait.
 * `excluded`: this member is not in the last view. `closed`: the group was closed here.
 */
export type OrderingStatus = 'idle' | 'active' | 'flushing' | 'excluded' | 'closed';

/** An installed view. */
export interface InstalledView {
  readonly view: OrderingView;
  /**
   * How many messages the group had delivered before this view. A new member has missed them. It starts at 0 again if all
   * members that knew it are gone.
   */
  readonly position: number;
  /** True for a new member: it never gets messages from before this view. */
  readonly isFresh: boolean;
  /**
   * True on the side of a split that continues. This member has all messages that `position` counts, and has
   * lost none of its own. It lacks those of the other side.
   */
  readonly isMerged?: boolean;
  /**
   * Own messages that were not settled when this member was excluded from a view or missed one. The other members may
   * have delivered them. They are not sent again. The event `unsettled` has named them.
   */
  readonly unknownCount: number;
}

/** An own message that not all members have acknowledged. All, some or none of them may have delivered it. */
export interface UnsettledMessage<Payload = Uint8Array> {
  /** As in `Delivery`. */
  readonly sequence: number;
  readonly payload: Payload;
}

/** Messages of a sender that are missing here while later ones wait. */
export interface Gap {
  readonly view: number;
  readonly sender: NodeId;
  /**
   * `open`: missing for a long time. `filled`: they have arrived after that. `unfilled`: no remaining member has them,
   * so later messages of the sender are dropped.
   */
  readonly state: 'open' | 'filled' | 'unfilled';
  /** Rounds, as the sender numbers them in this view; both included. */
  readonly from: number;
  readonly to: number;
}

/** Listeners run after the step that caused the event, in order, and may call the group. */
export interface OrderingEvents {
  /** In order. One event brings several messages, which costs less in a busy group. */
  readonly deliver: readonly Delivery[];
  readonly view: InstalledView;
  readonly flush: { readonly number: number };
  readonly excluded: { readonly number: number };
  readonly gap: Gap;
  /** Every member has delivered the own messages up to this one, except those that `unsettled` has named. */
  readonly settled: { readonly sequence: number };
  /** The group has continued without this member, which does not send these messages again. `excluded` or `view` follows. */
  readonly unsettled: { readonly messages: readonly UnsettledMessage[] };
  /** A bug in grp. This member has stopped. */
  readonly failed: { readonly cause: unknown };
}

/** An event as `events()` gives it, with its name in `type`. */
export type OrderingEvent =
  | { readonly type: 'deliver'; readonly deliveries: readonly Delivery[] }
  | Typed<Omit<OrderingEvents, 'deliver'>>;

/** The values of events by name, as one union. */
export type Typed<Values> = { [Name in keyof Values]: { readonly type: Name } & Values[Name] }[keyof Values];

/** The state of a member, for people and for metrics. */
export interface OrderingStatistics {
  readonly order: Order;
  readonly status: OrderingStatus;
  readonly view: number;
  readonly memberCount: number;
  /** Messages sent and delivered by this member, in all views; own ones are delivered, too. */
  readonly sent: number;
  readonly delivered: number;
  readonly position: number;
  /** Own messages that wait to be sent. */
  readonly outbox: { readonly messages: number; readonly bytes: number };
  /** Own messages that not all members have acknowledged, including those that wait. */
  readonly unsettled: number;
  /** Received but not delivered. */
  readonly holdBack: {
    readonly rounds: number;
    readonly messages: number;
    readonly bytes: number;
    /** Rounds without an agreed number (total order) or behind a missing message. */
    readonly undeliverableRounds: number;
    /** Rounds behind a gap of their sender. */
    readonly aheadRounds: number;
    /** The most rounds that were held at any time. */
    readonly roundsMax: number;
  };
  /** Delivered here, and kept because other members may need them. */
  readonly unstable: { readonly rounds: number; readonly bytes: number };
  /** ISIS: the last number proposed here and the greatest agreed number; 0 in the other orders. */
  readonly numbers: { readonly proposed: number; readonly agreed: number };
  readonly rounds: { readonly sent: number; readonly received: number; readonly resent: number };
  readonly gaps: { readonly open: number; readonly filled: number; readonly unfilled: number };
  /** Rounds that a flush dropped, because what came before them was lost with their sender. */
  readonly droppedRounds: number;
  readonly flushes: { readonly count: number; readonly lastMs: number };
  /** Whom this member waits for: to deliver messages, or to end a flush. They may in turn wait for another member. */
  readonly waitingFor: readonly NodeId[];
  /** Rejected messages, by reason. They were corrupt, outdated or forged. */
  readonly refused: Readonly<Record<string, number>>;
}

/** One member of one ordered group, in this process. */
export interface Ordering {
  readonly self: OrderingMember;
  readonly order: Order;
  readonly status: OrderingStatus;
  /** The last view installed here. */
  readonly view: OrderingView | undefined;
  /**
   * Sends a message to all members, including this one. False: the queue is full and nothing was sent, so try again
   * later, for example after `settled`. Before the first view, messages wait.
   * @throws GrpError ORDERING_PAYLOAD_TOO_LARGE, ORDERING_CLOSED
   */
  send(payload: Uint8Array): boolean;
  /**
   * Starts the next view. First, the members agree on what the last view delivered. If another view follows meanwhile,
   * they start again with that one. A view is ignored if its number is not greater than the last one. If that
   * number was used with other members, a warning says so.
   * @throws GrpError ORDERING_VIEW_INVALID, ORDERING_CLOSED
   */
  setView(view: OrderingViewInput): void;
  on<Name extends keyof OrderingEvents>(event: Name, listener: (value: OrderingEvents[Name]) => void): Cancel;
  /** The events from now on. The iteration ends when the member is closed. */
  events(options?: IterateOptions): AsyncIterableIterator<OrderingEvent>;
  /**
   * With a sequencer: a held sequencer orders no messages until it is released. For a member that knows that it has lost the
   * majority of the group.
   */
  hold(isHeld: boolean): void;
  /**
   * Resolves when all members have delivered all messages that this member has sent so far, except those that the event
   * `unsettled` has already named. Rejects with the reason of `signal` if that aborts.
   * @throws GrpError ORDERING_EXCLUDED, ORDERING_CLOSED, ORDERING_TIMEOUT
   */
  settled(options?: WaitOptions): Promise<void>;
  /** The own messages that still wait for acknowledgements, oldest first. After `close`, those that may be lost. */
  unsettled(): readonly UnsettledMessage[];
  statistics(): OrderingStatistics;
  /** Sends the acknowledgements that this member owes, and ends at once. The links stay open. Idempotent. */
  close(): void;
  /** Resolves when the member has ended: with the error that has ended it, or with `undefined`. */
  readonly closed: Promise<Error | undefined>;
}

/**
 * The network that ordering needs, such as `@grp/link`. It may lose, repeat and reorder messages, but links repair this
 * faster than ordering does.
 */
export interface Links {
  readonly self: Address;
  /** False: the queue to this peer is full and nothing was queued; `onWritable` tells when there is room. */
  send(to: Address, message: Uint8Array): boolean;
  /** The listener may keep the message. There is one listener at a time. */
  onReceive(listener: (from: Address, message: Uint8Array) => void): Cancel;
  onWritable(listener: (peer: Address) => void): Cancel;
  /** Messages to or from this peer may be lost. */
  onReset(listener: (peer: Address) => void): Cancel;
  /**
   * Sends at once what would be sent at the end of this turn. Called after steps that have waited for the end of a
   * turn.
   */
  flush?(): void;
  /** Drops all that is kept for a peer. Called when it has left the group. */
  forget?(peer: Address): void;
  /**
   * The function returns true until the messages that were sent to this peer so far have arrived or are lost. Ordering
   * does not repeat them meanwhile. Without it, copies can fill a slow network.
   */
  track?(peer: Address): () => boolean;
  /** With `track`: the bytes from this peer so far, and whether one of its messages has arrived in part. */
  progress?(peer: Address): { readonly receivedBytes: number; readonly isReceiving: boolean };
}
