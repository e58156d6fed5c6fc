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

// What a member knows, and what goes into and out of its machine. The rules are functions in the other files: each takes
// this state first.

/** What the network knows about unfinished messages. The machine only reads it, before it repeats a message. */
export interface Lines {
  /** The messages to this peer that have neither arrived nor are lost. */
  underWay(peer: Address): readonly Message[];
  /** All bytes from this peer so far, if one of its messages has arrived in part. */
  arrivedBytes(peer: Address): number | undefined;
}

/** What `seemsLost` has seen while one response is overdue. */
export interface Wait {
  wasQuiet?: boolean;
  /** The peer's `arrivedBytes`, and when they last changed. */
  arrival?: { readonly firstBytes: number; readonly lastBytes: number; readonly at: Millis };
}

/** Everything that one member knows. */
export class MemberState {
  readonly self: OrderingMember;
  readonly order: Order;
  readonly config: OrderingConfig;
  /** Total order: this member can work with a sequencer. */
  readonly isAble: boolean;
  lines: Lines | undefined;
  /** The time of this step. */
  now: Millis = 0;
  readonly timers = new Deadlines<TimerName>();
  /** The effects of this step, in order. */
  effects: Effect[] = [];
  /** Own messages that have not been sent yet, and their bytes. */
  outbox: Uint8Array[] = [];
  outboxBytes = 0;
  /** The number of the last own message. It counts from 1 after each start. */
  lastSequence = 0;
  /** The sequence in the last effect `settled`. */
  reportedSettled = 0;
  /** Checksums of delivered messages that may come again, by sender and sequence. See `duplicates.ts`. */
  readonly deliveredApart = new Map<NodeId, Map<number, number>>();
  /** The installed view. */
  epoch: Epoch | undefined;
  /** Messages that the group has delivered, as far as this member knows. */
  position = 0;
  /** The greatest known view number. */
  lastView = 0;
  isExcluded = false;
  /** The last installed view, also after an exclusion. */
  lastInstalled: OrderingView | undefined;
  /** The tag of `lastInstalled`, or of the last view under an earlier id of this member; 0: none. See `merge.ts`. */
  lastViewTag = 0;
  /** By member, the last two views with it that were installed here. The member that left first comes first. */
  readonly sharedViews = new Map<string, readonly [before: number, last: number]>();
  /** A cut has named a view that this member has missed. The next installed view reports it, even with another cut. */
  hasMissedView = false;
  /** The last view about which a difference was reported. */
  disagreedIn = 0;
  /** Own messages that other members may have delivered, and that are not sent again. */
  unknownCount = 0;
  /** With a sequencer: this member orders nothing. */
  isHeld = false;
  /** Messages of the next view, which other members have already installed. */
  early: { readonly from: Address; readonly message: OrderMessage }[] = [];
  earlyBytes = 0;
  flush = new FlushState();
  /** Rejected messages, by reason. */
  readonly refused = new Map<string, number>();
  readonly counters = {
    delivered: 0,
    roundsSent: 0,
    roundsReceived: 0,
    roundsResent: 0,
    gapsFilled: 0,
    gapsUnfilled: 0,
    droppedRounds: 0,
    heldRoundsMax: 0,
    flushes: 0,
    lastFlushMs: 0,
  };

  constructor(self: OrderingMember, order: Order, config: OrderingConfig, sequencer: boolean) {
    this.self = self;
    this.order = order;
    this.config = config;
    this.isAble = order === 'total' && sequencer;
  }
}

/** With more members than this, each one acknowledges less often: a message to all would cause as many acks. */
export const paceMembers = 16;

/** How often a retry doubles `resendMs` at most. */
export const resendDoublingsMax = 4;

/** An installed view at one member. A rank is the index of a member in the view. */
export class Epoch {
  readonly view: OrderingView;
  /** The own rank. */
  readonly rank: number;
  /** The other members. */
  readonly peers: ReadonlyMap<Address, Receiver>;
  /** Messages that the group had delivered before. */
  readonly position: number;
  /** In total order: the first member numbers the messages of all. Otherwise, the members agree on numbers (ISIS). */
  readonly isSequenced: boolean;
  /**
   * True for two members in total order. The receiver of a round knows both proposals, and so the agreed key. It delivers at
   * once, without another message.
   */
  readonly isPair: boolean;
  /** The rounds of each sender, by rank, and those of this member. */
  readonly logs: readonly SenderLog[];
  readonly own: SenderLog;
  readonly rule: OrderRule;
  /** The same as `rule` if the members agree on numbers (ISIS). */
  readonly total: TotalOrder | undefined;
  /** Rounds of all senders that are received but not delivered. */
  held = 0;

  // Sending: rounds, and what the other members have of them.
  readonly others: readonly Address[];
  readonly receivers: readonly Receiver[];
  /** The own rounds that have no agreed number yet. */
  polls: Poll[] = [];
  /** The agreed numbers of own rounds that are not stable. */
  agreedKeys: Key[] = [];
  /** Own rounds that all members have delivered. */
  stable = 0;
  unstableBytes = 0;
  /** Some links may not have accepted all own rounds yet. */
  isBehind = false;
  /** With a sequencer: the rounds that may lack the acks of a majority, and when they were sent. */
  readonly doubtful: { readonly round: number; readonly at: Millis }[] = [];

  // Receiving: by rank, what this member owes to each sender, and expects from it.
  readonly debts: readonly Debt[];
  /** Ranks of the senders for whose rounds this step has proposed numbers. */
  proposedTo: number[] = [];
  /** How often in a row the timer `floor` has repeated acks. */
  floorAttempts = 0;
  /** Rounds that this member receives before it acknowledges them at once. */
  readonly ackRounds: number;
  /** The longest delay of an ack for fewer rounds than `ackRounds`. */
  readonly ackDelayMs: Millis;

  /** Only in a view with a sequencer. */
  readonly submissions: Submissions | undefined;
  /** Only if this member is the sequencer. */
  readonly sequencer: SequencerState | undefined;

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
    // With a sequencer, only one member sends rounds. So their FIFO order is total.
    this.rule = this.total ?? (order === 'causal' ? new CausalOrder(this.logs) : fifoOrder(this.logs));
    this.isPair = this.total !== undefined && members.length === 2;
    this.receivers = members
      .map(({ address }, rank) => new Receiver(address, rank))
      .filter(({ rank }) => rank !== this.rank);
    this.peers = new Map(this.receivers.map((receiver) => [receiver.address, receiver]));
    this.others = [...this.peers.keys()];
    this.debts = members.map(() => new Debt());
    const pace = Math.max(1, members.length / paceMembers);
    this.ackRounds = Math.max(config.ackRounds, Math.min(config.ackRounds * pace, config.windowRoundsMax / 4));
    const delayMs = Math.max(config.ackDelayMs, Math.min(config.ackDelayMs * pace, config.resendMs / 4));
    // Each rank has its own delay, because the sender would lose some of a hundred acks that arrive at the same time.
    this.ackDelayMs = pace === 1 ? delayMs : delayMs * (0.5 + this.rank / members.length / 2);
    if (!this.isSequenced) return;
    this.submissions = new Submissions(state.lastSequence - state.outbox.length);
    if (this.rank === 0) this.sequencer = new SequencerState();
  }
}

/** What a member knows about one receiver of its rounds. */
export class Receiver {
  readonly address: Address;
  readonly rank: number;
  /** The last round that its link has accepted. */
  handed = 0;
  /** The queue of its link is full. */
  isFull = false;
  marks: Marks = { have: 0, decided: 0, delivered: 0, floor: 0 };
  /** The last stable mark that was sent to it. */
  sentStable = 0;
  /** When it last received a missing round or proposal. A busy network moves this time forward. */
  progressAt: Millis = 0;
  /** Resends since then. */
  attempts = 0;
  wait: Wait | undefined;
  respondedAt: Millis = -Infinity;

  constructor(address: Address, rank: number) {
    this.address = address;
    this.rank = rank;
  }
}

/** The proposals for an own round. */
export interface Poll {
  readonly round: number;
  /** Ranks of the members that have proposed. */
  readonly heard: Set<number>;
  greatest: Key;
}

/** What this member still has to send to one sender (acks, proposals), and what it is missing from it. */
export class Debt {
  /** Rounds received since marks were last sent to the sender. Infinity: send them at once. */
  unackedRounds = 0;
  /** A round has arrived since then, and may wait for those of other senders. */
  hasNews = false;
  /** Rounds that have arrived during a flush, by number, and their bytes. They count only if the cut has them. */
  readonly late = new Map<number, MessageOf<'data'>>();
  lateBytes = 0;
  /** Proposals of this step, for consecutive rounds. */
  proposed: { readonly round: number; readonly counters: number[] } | undefined;
  /** Agreed numbers that arrived before those of earlier rounds. */
  readonly early = new Map<number, Key>();
  /** The last agreed number of this sender. These numbers only rise. */
  lastKey = noKey;
  gapSince: Millis | undefined;
  askedCount = 0;
  isReported = false;
}

/** Messages that a member sends together. */
export interface NewRound {
  /** The sequence of the first payload. */
  readonly firstSequence: number;
  readonly payloads: readonly Uint8Array[];
}

/** The own messages of a view with a sequencer. */
class Submissions {
  /** The sequence of the first message that this member submits in this view. */
  readonly start: number;
  /** Sent to the sequencer and not delivered here. */
  underWay: NewRound[] = [];
  delivered: number;
  settled: number;
  /** Rounds with own messages that are delivered here but perhaps not everywhere. */
  unsettled: { readonly round: number; readonly sequence: number }[] = [];
  /** The link to the sequencer takes nothing at the moment. */
  isFull = false;
  /** The sequence of the first message that this link has not taken. */
  refusedFrom = Infinity;
  /** The last round that all other members have delivered, as the sequencer has said in `stable`. */
  stable = 0;
  /** By rank, the last round of each other member that has sent `delivered`. */
  readonly deliveredBy = new Map<number, number>();
  /** By rank, the last delivered round with a message of that member. */
  readonly lastRounds = new Map<number, number>();
  /** After the sequencer has closed: the senders need no `delivered` for the rounds up to this one. */
  told: number | undefined;
  attempts = 0;
  wait: Wait | undefined;

  /** @param before the sequence of the last message of earlier views */
  constructor(before: number) {
    this.start = before + 1;
    this.delivered = this.settled = before;
  }
}

/** The state of the sequencer. It orders the messages of all members as they arrive. */
class SequencerState {
  /** The sequence of the next message of each member, by rank. */
  readonly next = new Map<number, number>();
  waiting: { readonly sender: number; readonly sequence: number; readonly payload: Uint8Array }[] = [];
  bytes = 0;
  /** The number of messages in all rounds of this view. */
  count = 0;
}

/** A cut with all its rounds: what the last view still delivers, and which view follows. */
export interface StoredCut {
  readonly view: OrderingView;
  readonly prepare: PrepareMessage;
  /** In order. Empty for a new member. */
  readonly plan: readonly HeldRound[];
  /** The number of messages that the group has delivered after it; 0 for a new member. */
  readonly position: number;
  readonly isFresh: boolean;
}

/** The change to the next view. */
export class FlushState {
  /** The view to come; undefined: no flush. */
  target: OrderingView | undefined;
  ranks: ReadonlyMap<Address, number> = new Map();
  startedAt: Millis = 0;
  /** How often the timer `flush` has ended for this target. */
  retryCount = 0;
  /** The leader has asked for the state of this member. */
  isAsked = false;
  /** The cut of the target, once it has arrived. */
  prepare: PrepareMessage | undefined;
  /** The last complete cut. */
  stored: StoredCut | undefined;
  /** By sender, the last request for its rounds, and how often that has seemed lost. */
  readonly fetches = new Map<number, { readonly wait: Wait; misses: number }>();
  /** By peer, the last response to a `fetch` for which its link had no room. */
  readonly refusedRefills = new Map<Address, Message>();

  // What the leader, the first member of the target, has heard, by rank.
  readonly states = new Map<number, MessageOf<'state'>>();
  /** Members that can work with a sequencer. */
  readonly able = new Set<number>();
  /** Members that have all rounds of the cut, each with its position after the cut. */
  readonly ready = new Map<number, number>();
  /** The cut that it has sent. */
  cut: PrepareMessage | undefined;
  /** The value of `retryCount` at that time. */
  cutAtRetry = 0;
  isInstalled = false;
}

/** The one timer of each kind. */
export type TimerName = 'resend' | 'stable' | 'ack' | 'floor' | 'gap' | 'catch-up' | 'submit' | 'flush';

/** Emits the effect that sends the message to each of these peers. */
export function transmit({ effects }: MemberState, to: readonly Address[], message: Message): void {
  if (to.length > 0) effects.push({ type: 'transmit', to, message });
}

/** Counts a rejected message of a peer. */
export function refuse({ refused }: MemberState, reason: string): void {
  refused.set(reason, (refused.get(reason) ?? 0) + 1);
}

/** Sets a timer, unless it is set already. */
export function arm({ timers }: MemberState, timer: TimerName, at: Millis): void {
  if (timers.get(timer) === undefined) timers.set(timer, at);
}

/** The inputs of the machine. */
export type Input =
  /**
   * The application sends a message. It is refused if the queue is full, except with `isAccepted`: the queue had room when
   * the caller asked, and a view change may have put messages back into it since.
   */
  | { readonly type: 'send'; readonly payload: Uint8Array; readonly isAccepted?: boolean }
  | { readonly type: 'receive'; readonly from: Address; readonly message: Message | Malformed }
  /** The application has set a new view. */
  | { readonly type: 'view'; readonly view: OrderingView }
  /** With a sequencer: it orders no messages while it is held. */
  | { readonly type: 'hold'; readonly isHeld: boolean }
  /** A link refused a message for this peer. `round` is set if it was a round. With `message`, less is sent again. */
  | { readonly type: 'full'; readonly peer: Address; readonly round: number | undefined; readonly message?: Message }
  /** A link has room again, or it may have lost messages in both directions. */
  | { readonly type: 'writable' | 'reset'; readonly peer: Address };

/** The effects that the machine asks for, in order. */
export type Effect =
  /** Send the message to each of these peers. */
  | { readonly type: 'transmit'; readonly to: readonly Address[]; readonly message: Message }
  /** `skipped` comes before the others and needs no action: this member delivered that message before it was away. */
  | { readonly type: 'deliver'; readonly deliveries: readonly Delivery[]; readonly skipped?: Delivery }
  | { readonly type: 'install'; readonly installed: InstalledView }
  /** A flush has started. Until `install`, only messages of the last view are delivered. */
  | { readonly type: 'flush'; readonly number: number }
  /** This member is not in the new view. */
  | { readonly type: 'excluded'; readonly number: number }
  | { readonly type: 'gap'; readonly gap: Gap }
  /** A peer has other members or settings for this view. `difference` is the rest of a sentence about the peer. */
  | { readonly type: 'disagreement'; readonly number: number; readonly peer: Address; readonly difference: string }
  /** The own messages with these sequences, both included, may be lost. They are not sent again. */
  | { readonly type: 'unsettled'; readonly from: number; readonly to: number }
  /** All own messages up to this one have been delivered by all members, or were reported as `unsettled`. */
  | { readonly type: 'settled'; readonly sequence: number };
