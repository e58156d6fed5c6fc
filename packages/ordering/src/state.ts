// The data of one member of an ordered group, and the inputs and effects of its state machine (machine.ts). The classes
// here only hold data. The protocol's rules are functions in the other files, which take this state as an argument.
// A "step" is one call of the machine, which handles a batch of inputs and returns effects.
//
// The application says who is in the group by setting a "view", a numbered list of members. A member's "rank" is its
// index in that list. `MemberState` lasts as long as the member. It contains an `Epoch`, the state for the installed
// view, which is replaced with each new view, and a `FlushState` for the view change in progress.
//
// Within a view, a sender multicasts its messages in numbered batches called "rounds". A round goes through the stages
// below. For each sender, a member keeps "marks" (in parentheses), which are the last round to reach each stage.
// 1. Received. The sender sends the round to all members, which store it until it is stable (`have`).
// 2. Decided. This applies only to total order by the ISIS algorithm. Every member proposes a "key", a place in the
//    order, and the sender announces the highest proposal as the agreed key (`decided`).
// 3. Delivered. When it is the round's turn, a member passes it to the application, and acknowledges it (`delivered`).
// 4. Stable. All members have delivered the round. The sender announces that, and everybody discards it (`floor`).
//    Its messages are "settled" once the member that they came from knows that the round is stable.
//
// Total order can use a "sequencer" instead of ISIS. The first member of the view is then the only sender of rounds,
// and the others submit their messages to it.
//
// A view change is called a "flush". The first member of the new view leads it:
// 1. Each member stops delivering, and tells the leader which rounds it has (STATE).
// 2. The leader announces the "cut", which says how many rounds of each sender the old view delivers (PREPARE).
// 3. Each member requests the rounds of the cut that it lacks (FETCH), and another member sends them (REFILL). It then
//    stores the cut, and tells the leader (READY).
// 4. When all are ready, the leader sends INSTALL. Each member delivers the rest of the cut, and starts a new `Epoch`.
import { Deadlines, type Address, type Millis, type NodeId } from '@grp/core';
import type { Delivery, Gap, InstalledView, Order, OrderingMember, OrderingView } from './api.ts';
import type { OrderingConfig } from './config.ts';
import {
  noKey,
  type Key,
  type Malformed,
  type Marks,
  type Message,
  type MessageOf,
  type OrderMessage,
  type PrepareMessage,
} from './messages.ts';
import { CausalOrder, fifoOrder, SenderLog, TotalOrder, type HeldRound, type OrderRule } from './orders.ts';

/**
 * Lets the machine look into its "lines", the links to its peers. It sees what is still in transit there, so that it
 * does not retransmit a message that is just slow.
 */
export interface Lines {
  /** The messages to this peer that are still in flight. */
  underWay(peer: Address): readonly Message[];
  /** The total bytes received from this peer, or undefined unless one of its messages has only partly arrived. */
  arrivedBytes(peer: Address): number | undefined;
}

/** What `seemsLost` (repeats.ts) remembers between its checks of one overdue response. */
export interface Wait {
  /** The previous check found nothing in flight. */
  wasQuiet?: boolean;
  /** The first and the latest value of the peer's `arrivedBytes` during this wait, and when it last changed. */
  arrival?: { readonly firstBytes: number; readonly lastBytes: number; readonly at: Millis };
}

/** Everything that one member knows. */
export class MemberState {
  readonly self: OrderingMember;
  readonly order: Order;
  readonly config: OrderingConfig;
  /** A view has a sequencer only if all its members offer to use one. */
  readonly offersSequencer: boolean;
  /** Undefined if the links do not track their messages. Timers alone then decide when to retransmit. */
  lines: Lines | undefined;
  /** The time of the current step. */
  now: Millis = 0;
  readonly timers = new Deadlines<TimerName>();
  /** The effects that the current step has produced so far, in order. */
  effects: Effect[] = [];
  /** This member's messages that are waiting to be sent. */
  outbox: Uint8Array[] = [];
  outboxBytes = 0;
  /** The sequence number of the last message that was added to the outbox. It counts from 1 after each start. */
  lastSequence = 0;
  /** The sequence number in the last `settled` effect. */
  reportedSettled = 0;
  /**
   * The checksums of messages that were delivered here shortly before this member and their sender were separated, by
   * sender and sequence number. For example, the sequencer Ann delivers Bob's message, and is cut off before anybody
   * else receives it. Bob submits it again in his next view, and if Ann has rejoined, she must skip it (duplicates.ts).
   */
  readonly deliveredApart = new Map<NodeId, Map<number, number>>();
  /** The state for the installed view. It is undefined before the first view, and after an exclusion. */
  epoch: Epoch | undefined;
  /** How many messages the group has delivered, as far as this member knows. */
  position = 0;
  /** The highest view number that the application has set. */
  lastView = 0;
  /** The application has set a view that does not contain this member. */
  isExcluded = false;
  /** The last view that this member installed. Unlike `epoch`, it is kept after an exclusion. */
  lastInstalled: OrderingView | undefined;

  // The next three fields detect missed messages when a group that had split reunites (merge.ts). Suppose that Bob and
  // Eve talk in view 2, while Ann is alone in view 3. View 4 contains all three, and continues view 3. Bob and Eve see
  // that they have missed view 3, and report view 4 with `isFresh`. But Ann has missed messages too. So the cut lists
  // their last view as a "tag", a hash of the view's number and a member's id. Ann does not know that tag, and reports
  // view 4 with `isMerged`.
  /**
   * The tag of `lastInstalled`, or 0 if there is none. A member that rejoins with a new id, as it must after a restart,
   * can start with the tag of its last view under the old id (the option `previous`).
   */
  lastViewTag = 0;
  /**
   * For each member id, the numbers of the last two views installed here that contained that member. They give the tags
   * that this member knows. The members that left longest ago come first.
   */
  readonly sharedViews = new Map<string, readonly [before: number, last: number]>();
  /**
   * Set when a cut lists a tag that this member does not know. It stays set until the next view is installed, even if
   * the flush starts over with a different cut.
   */
  hasMissedView = false;

  /** The number of the last view for which a `disagreement` was reported, so that each view gets only one. */
  disagreedIn = 0;
  /**
   * How many of its own messages this member has given up (the effect `unsettled`) since it last installed a view. It
   * is unknown whether the others have delivered them.
   */
  unknownCount = 0;
  /** The application has put ordering on hold: while this member is the sequencer, it sends no new rounds. */
  isHeld = false;
  /** Messages that have arrived early: they belong to the next view, which this member has not installed yet. */
  early: { readonly from: Address; readonly message: OrderMessage }[] = [];
  earlyBytes = 0;
  flush = new FlushState();
  /** How many received messages and other inputs this member has rejected, by reason. */
  readonly refused = new Map<string, number>();
  /** These only feed the statistics. */
  readonly counters = {
    delivered: 0,
    roundsSent: 0,
    roundsReceived: 0,
    roundsResent: 0,
    gapsFilled: 0,
    gapsUnfilled: 0,
    /** Rounds that were received, but were not delivered when their view ended. */
    droppedRounds: 0,
    /** The peak of `Epoch.held`. */
    heldRoundsMax: 0,
    flushes: 0,
    lastFlushMs: 0,
  };

  constructor(self: OrderingMember, order: Order, config: OrderingConfig, sequencer: boolean) {
    this.self = self;
    this.order = order;
    this.config = config;
    this.offersSequencer = order === 'total' && sequencer;
  }
}

/**
 * In a group with more members than this, acks and flush retries are slowed down in proportion to its size. Otherwise a
 * sender would be flooded, because each multicast causes a response from every member.
 */
export const paceMembers = 16;

/** The most times that exponential backoff doubles `resendMs`. */
export const resendDoublingsMax = 4;

/** A member's state for one installed view. */
export class Epoch {
  readonly view: OrderingView;
  /** This member's rank. */
  readonly rank: number;
  /** The entries of `receivers`, by address. */
  readonly peers: ReadonlyMap<Address, Receiver>;
  /** How many messages the group had delivered before this view. */
  readonly position: number;
  /** Whether this view has a sequencer. */
  readonly isSequenced: boolean;
  /**
   * True if the view uses ISIS and has exactly two members. The receiver of a round then knows both proposals, so it
   * can work out the agreed key without waiting for another message.
   */
  readonly isPair: boolean;
  /** The rounds of each sender, by rank. */
  readonly logs: readonly SenderLog[];
  /** This member's entry in `logs`. */
  readonly own: SenderLog;
  /** Decides which round may be delivered next. */
  readonly rule: OrderRule;
  /** The same object as `rule` if the view uses ISIS. Otherwise undefined. */
  readonly total: TotalOrder | undefined;
  /** How many rounds, of all senders, are held back, which means that they are received but not yet delivered. */
  held = 0;

  // The sending side (sending.ts): the other members, and the state of this member's rounds.
  readonly others: readonly Address[];
  readonly receivers: readonly Receiver[];
  /** With ISIS, this member's rounds that have no agreed key yet, oldest first. */
  polls: Poll[] = [];
  /** With ISIS, the agreed keys of this member's rounds from `stable + 1` on, kept for retransmission. */
  agreedKeys: Key[] = [];
  /** The last stable round among those that this member has sent. */
  stable = 0;
  /** The size of this member's rounds after `stable`, which the send window limits. */
  unstableBytes = 0;
  /** Set when a link was full or may have lost rounds, so that `catchUp` looks for rounds to send again. */
  isBehind = false;
  /**
   * At the sequencer, the rounds that a majority may not have received yet, and when they were sent. A sequencer that
   * is cut off with a minority would keep ordering messages that the majority never delivers. So it pauses if one of
   * these rounds is `resendMs` old and has still not reached a majority.
   */
  readonly awaitingMajority: { readonly round: number; readonly at: Millis }[] = [];

  // The receiving side (receiving.ts).
  /** What this member tracks for each sender, by rank. */
  readonly inbound: readonly Inbound[];
  /** The ranks of the senders for which the current step has queued proposals. */
  proposedTo: number[] = [];
  /** How many times in a row the `floor` timer has repeated acks. It determines the timer's backoff. */
  floorAttempts = 0;
  /** After delivering this many rounds of a sender, this member acknowledges immediately. */
  readonly ackRounds: number;
  /** How long an ack is delayed if fewer than `ackRounds` rounds have been delivered. */
  readonly ackDelayMs: Millis;

  /** Defined only if the view has a sequencer. */
  readonly submissions: Submissions | undefined;
  /** Defined only if this member is the sequencer. */
  readonly sequencer: SequencerState | undefined;

  /** The last argument is the cut that leads to this view. Its `clock` is where the logical clock of ISIS starts. */
  constructor(state: MemberState, view: OrderingView, { clock, isSequenced = false }: PrepareMessage) {
    const { order, config } = state;
    const { members } = view;
    this.view = view;
    this.position = state.position;
    this.rank = members.findIndex(({ id }) => id === state.self.id);
    this.isSequenced = order === 'total' && isSequenced;
    this.logs = members.map(() => new SenderLog());
    this.own = this.logs[this.rank] as SenderLog;
    this.total = order === 'total' && !this.isSequenced ? new TotalOrder(this.logs, this.rank, clock) : undefined;
    // With a sequencer, only one member sends rounds, so delivering them in FIFO order gives a total order.
    this.rule = this.total ?? (order === 'causal' ? new CausalOrder(this.logs) : fifoOrder(this.logs));
    this.isPair = this.total !== undefined && members.length === 2;
    this.receivers = members
      .map(({ address }, rank) => new Receiver(address, rank))
      .filter(({ rank }) => rank !== this.rank);
    this.peers = new Map(this.receivers.map((receiver) => [receiver.address, receiver]));
    this.others = [...this.peers.keys()];
    this.inbound = members.map(() => new Inbound());

    // Large groups acknowledge less often. Scaling stops at a quarter of the send window and a quarter of `resendMs`,
    // so that it neither stalls the sender nor causes retransmissions.
    const pace = Math.max(1, members.length / paceMembers);
    this.ackRounds = Math.max(config.ackRounds, Math.min(config.ackRounds * pace, config.windowRoundsMax / 4));
    const delayMs = Math.max(config.ackDelayMs, Math.min(config.ackDelayMs * pace, config.resendMs / 4));
    // In a large group, stagger the acks by rank, from half of the delay to all of it. The sender would lose some of a
    // hundred acks that arrive together.
    this.ackDelayMs = pace === 1 ? delayMs : delayMs * (0.5 + this.rank / members.length / 2);

    if (!this.isSequenced) return;
    this.submissions = new Submissions(state.lastSequence - state.outbox.length);
    if (this.rank === 0) this.sequencer = new SequencerState();
  }
}

/** What this member, as a sender, knows about one of the other members. */
export class Receiver {
  readonly address: Address;
  readonly rank: number;
  /** The last round that was handed to the link to this receiver. It is lowered if the link is full or loses rounds. */
  lastSent = 0;
  /** The link to this receiver had no room for a message, and has not yet reported that it has room again. */
  isFull = false;
  /** How far the receiver has got with this member's rounds, according to its acks. */
  marks: Marks = { have: 0, decided: 0, delivered: 0, floor: 0 };
  /** The last value of `Epoch.stable` that was sent to this receiver. */
  sentStable = 0;
  /**
   * The start of the retransmission timeout. It is reset when the receiver makes progress and after a retransmission,
   * and is moved forward while the missing round may still be in flight.
   */
  progressAt: Millis = 0;
  /** The number of retransmissions since the receiver last made progress, up to `resendDoublingsMax`. */
  attempts = 0;
  /** Set once the receiver's response is overdue, until it makes progress. */
  wait: Wait | undefined;
  /** When this member last responded to the receiver's request for missing rounds. */
  respondedAt: Millis = -Infinity;

  constructor(address: Address, rank: number) {
    this.address = address;
    this.rank = rank;
  }
}

/** Collects the proposed keys for one of this member's rounds (ISIS). */
export interface Poll {
  readonly round: number;
  /** The ranks of the members that have proposed a key. */
  readonly proposers: Set<number>;
  /** The highest proposal so far. It becomes the agreed key once all members have proposed. */
  greatest: Key;
}

/**
 * What this member, as a receiver, tracks for one sender: the acks and proposals that it owes to that sender, and any
 * gap in the sender's rounds. It is the counterpart of `Receiver`.
 */
export class Inbound {
  /** How many rounds were delivered since the last ack to this sender. */
  unackedRounds = 0;
  /** Whether the sender may have missed an ack, and therefore gets one without delay. */
  isAckUrgent = false;
  /**
   * A new round needs an ack even if it cannot be delivered yet. This is not used with ISIS, where the proposal serves
   * as that ack.
   */
  hasUnackedArrival = false;
  /** Rounds that arrived during a flush, by round number. They are used only if the cut includes them. */
  readonly lateRounds = new Map<number, MessageOf<'data'>>();
  lateBytes = 0;
  /** The proposals that the current step has queued, for consecutive rounds starting at `round`. */
  proposed: { readonly round: number; readonly counters: number[] } | undefined;
  /** Agreed keys that have arrived early: their round, or the key of an earlier round, is missing. By round number. */
  readonly earlyKeys = new Map<number, Key>();
  /** The last agreed key of this sender's rounds. The next key must be higher. */
  lastKey = noKey;
  /** Set while later rounds of this sender wait behind a missing one. */
  gap: OpenGap | undefined;
}

interface OpenGap {
  readonly since: Millis;
  /** How many times the missing rounds have been requested. It determines the backoff. */
  askedCount: number;
  /** Whether the gap has been reported to the application. */
  isReported: boolean;
}

/** A batch of messages that is about to be sent as a round, or submitted to the sequencer. */
export interface NewRound {
  /** The sequence number of the first payload. */
  readonly firstSequence: number;
  readonly payloads: readonly Uint8Array[];
}

/** Follows this member's messages from their submission to the sequencer until they are settled (sequencer.ts). */
class Submissions {
  /** The sequence number of the first message that this member submits in this view. */
  readonly start: number;
  /** The batches that have been submitted, but are not yet completely delivered here. */
  underWay: NewRound[] = [];
  /** The sequence number of this member's last message that has been delivered here. */
  delivered: number;
  /** The sequence number of this member's last message that is known to have been delivered everywhere. */
  settled: number;
  /**
   * This member's messages that are delivered here, and are waiting to be settled: when the sequencer's `round` becomes
   * stable, those up to `sequence` are settled. Unlike in the effect `unsettled`, they have not been given up.
   */
  unsettled: { readonly round: number; readonly sequence: number }[] = [];
  /** The link to the sequencer has no room at the moment. */
  isFull = false;
  /** The sequence number from which to submit again when that link has room. Infinity if everything has fitted. */
  refusedFrom = Infinity;

  // The next four fields let the last messages settle when a member closes. Normally, the sequencer collects all acks,
  // and announces which rounds are stable. A closed sequencer cannot, so the members then acknowledge directly to the
  // members whose messages they have delivered, with DELIVERED.
  /**
   * The last of the sequencer's rounds that all other members are known to have delivered. In contrast, `Epoch.stable`
   * is about the rounds that this member has sent itself.
   */
  stable = 0;
  /** By rank, the last round that each member has confirmed in a DELIVERED message. */
  readonly deliveredBy = new Map<number, number>();
  /** By rank, the last round delivered here that contained a message of that member. */
  readonly lastRounds = new Map<number, number>();
  /**
   * How far this member has got with sending DELIVERED. For example, if this is 7 and round 8 is delivered here, the
   * members with a message in round 8 still have to be told. Undefined until the sequencer or this member closes.
   */
  lastConfirmed: number | undefined;

  /**
   * The number of retransmissions since one of this member's messages was last delivered, up to `resendDoublingsMax`.
   */
  attempts = 0;
  /** Set once a submission is overdue, until one of this member's messages is delivered. */
  wait: Wait | undefined;

  /** @param before the sequence number of the last message that this member sent in earlier views */
  constructor(before: number) {
    this.start = before + 1;
    this.delivered = this.settled = before;
  }
}

/** The state of the sequencer, which orders the messages of all members as they arrive. */
class SequencerState {
  /** The sequence number that the sequencer expects next from each member, by rank. */
  readonly next = new Map<number, number>();
  /** The submitted messages that are not in a round yet. `bytes` is their total size. */
  waiting: { readonly sender: number; readonly sequence: number; readonly payload: Uint8Array }[] = [];
  bytes = 0;
  /** The number of messages in all rounds of this view. */
  count = 0;
}

/** A cut for which this member has all the rounds. It is everything that is needed to install the next view. */
export interface StoredCut {
  /** The next view. */
  readonly view: OrderingView;
  /** The message in which the leader announced the cut. */
  readonly prepare: PrepareMessage;
  /** The rounds that the old view still has to deliver, in delivery order. Empty if `isFresh`. */
  readonly plan: readonly HeldRound[];
  /** How many messages the group will have delivered after the cut, or 0 if `isFresh`. */
  readonly position: number;
  /** This member is new, or was not in the view that the cut ends. */
  readonly isFresh: boolean;
}

/**
 * The state of a view change (flush.ts). The flush starts over if the application sets another view before it is
 * complete. Only `stored` and `startedAt` then carry over.
 */
export class FlushState {
  /** The view that is being installed. Undefined if no flush is in progress. */
  target: OrderingView | undefined;
  /** The ranks of the members of `target`. */
  ranks: ReadonlyMap<Address, number> = new Map();
  startedAt: Millis = 0;
  /** How many times `retryFlush` has run for this target. */
  retryCount = 0;
  /** The leader has prompted this member for its STATE. */
  isAsked = false;
  /** The leader's cut for this target, once it has arrived. */
  prepare: PrepareMessage | undefined;
  /** The last cut for which this member had all the rounds. It may belong to an earlier, abandoned flush. */
  stored: StoredCut | undefined;
  /** By sender rank, the pending FETCH for that sender's rounds, and how many times it has seemed lost. */
  readonly fetches = new Map<number, { readonly wait: Wait; misses: number }>();
  /** By peer, the last REFILL that did not fit into the link. It is sent when the link has room again. */
  readonly refusedRefills = new Map<Address, Message>();

  // Only the leader uses the remaining fields. The maps and the set are keyed by rank in `target`.
  /** The STATE of each member that has sent one. The cut is computed from them. */
  readonly states = new Map<number, MessageOf<'state'>>();
  /** The members that have sent ABLE, and so offer to use a sequencer. */
  readonly sequencerOffers = new Set<number>();
  /** The members that have sent READY, each with the `position` that it has reported. */
  readonly ready = new Map<number, number>();
  /** The cut that the leader has sent. */
  cut: PrepareMessage | undefined;
  hasSentInstall = false;
}

/** A member has at most one timer of each kind. `onTimer` in machine.ts dispatches them. */
export type TimerName =
  | 'resend' // retransmits rounds and keys to receivers that have made no progress
  | 'stable' // announces which of this member's rounds are stable
  | 'ack' // sends the delayed acks
  | 'floor' // repeats acks to senders that have not declared the delivered rounds stable
  | 'gap' // asks for missing rounds
  | 'catch-up' // continues to send the rounds that a link had no room for, or has lost
  | 'submit' // retransmits submissions to the sequencer
  | 'flush'; // retransmits the messages of a view change

/** Emits the effect that sends the message to each of these peers. */
export function transmit({ effects }: MemberState, to: readonly Address[], message: Message): void {
  if (to.length > 0) effects.push({ type: 'transmit', to, message });
}

/** Counts a rejected message or input for the statistics. */
export function refuse({ refused }: MemberState, reason: string): void {
  refused.set(reason, (refused.get(reason) ?? 0) + 1);
}

/** Sets a timer, unless it is already running. A running timer keeps its deadline, even if `at` is earlier. */
export function arm({ timers }: MemberState, timer: TimerName, at: Millis): void {
  if (timers.get(timer) === undefined) timers.set(timer, at);
}

/** The inputs of the machine. */
export type Input =
  /**
   * The application sends a message. It is rejected if the outbox is full, unless `isAccepted` says that the caller has
   * already checked for room. A view change may have put messages back into the outbox since that check.
   */
  | { readonly type: 'send'; readonly payload: Uint8Array; readonly isAccepted?: boolean }
  | { readonly type: 'receive'; readonly from: Address; readonly message: Message | Malformed }
  /** The application has set a new view. */
  | { readonly type: 'view'; readonly view: OrderingView }
  /** Pauses or resumes the ordering of messages whenever this member is the sequencer. */
  | { readonly type: 'hold'; readonly isHeld: boolean }
  /**
   * The link to this peer had no room for a message. Set `round` if the message was of type `data`. Passing `message`
   * lets the machine retransmit less.
   */
  | { readonly type: 'full'; readonly peer: Address; readonly round: number | undefined; readonly message?: Message }
  /** The link has room again (`writable`), or may have lost messages in both directions (`reset`). */
  | { readonly type: 'writable' | 'reset'; readonly peer: Address };

/** The effects that the machine asks for, in order. */
export type Effect =
  /** Send the message to each of these peers. */
  | { readonly type: 'transmit'; readonly to: readonly Address[]; readonly message: Message }
  /**
   * Pass `deliveries` to the application. `skipped` needs no action: it is a message that precedes them in the order,
   * and that this member had already delivered before it was separated from the sender.
   */
  | { readonly type: 'deliver'; readonly deliveries: readonly Delivery[]; readonly skipped?: Delivery }
  /** A view change is complete. Later deliveries belong to the new view. */
  | { readonly type: 'install'; readonly installed: InstalledView }
  /** A view change has started. Until `install`, only messages of the old view are delivered. */
  | { readonly type: 'flush'; readonly number: number }
  /** This member is not in the new view. */
  | { readonly type: 'excluded'; readonly number: number }
  /** A sender's rounds have been missing for long, have now arrived, or were still missing when the view ended. */
  | { readonly type: 'gap'; readonly gap: Gap }
  /**
   * A peer has different members or settings for this view. `difference` completes a sentence about the peer, such as
   * "has order fifo (here: total)".
   */
  | { readonly type: 'disagreement'; readonly number: number; readonly peer: Address; readonly difference: string }
  /**
   * The group has continued without this member, which gives up its messages with the sequence numbers `from` to `to`,
   * inclusive. They may be lost, and are not resent.
   */
  | { readonly type: 'unsettled'; readonly from: number; readonly to: number }
  /** All members have delivered this member's messages up to `sequence`, except those reported as `unsettled`. */
  | { readonly type: 'settled'; readonly sequence: number };
