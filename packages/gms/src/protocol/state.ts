import { Deadlines, type Address, type FoundingDecision, type Millis, type NodeId, type Random } from '@grp/core';
import type { DeliveryLevel, GroupMember, QuorumRule, View, ViewChange } from '../api.ts';
import type { GmsConfig } from '../config.ts';
import type {
  AcceptedProposal,
  Ballot,
  ControlBody,
  DigestResponse,
  GroupMessage,
  JoinRefusal,
  Mark,
  Proposal,
  StatePosition,
} from './messages.ts';
import type { Side } from '../views/history.ts';
import { Log, type Batch } from '../multicast/log.ts';
import type { ViewTable } from '../views/view-table.ts';
import type { HashState } from '../multicast/order-hash.ts';
import { SendQueue } from '../multicast/send-queue.ts';
import { Pace, type Sequencer } from '../multicast/sequencer.ts';

// The state of a group member, and the inputs and effects of its machine. The rules are functions in the other files:
// each takes this state first.

/** Everything that one member knows. Always: stable ≤ received, delivered ≤ received (`log`). */
export class GroupState {
  readonly options: MachineOptions;
  readonly config: GmsConfig;
  readonly self: GroupMember;
  /** The time of this step. */
  now: Millis = 0;
  readonly deadlines = new Deadlines<DeadlineKey>();
  /** The effects of this step, in order. */
  effects: Effect[] = [];
  phase: Phase = 'idle';
  /** The view of this member, also before it has the state. */
  table: ViewTable | undefined;
  /** The last view that was given to the application. */
  shown: View | undefined;
  /** All ordered messages that this member keeps. */
  log = new Log(0);
  /** The messages of this member, until all members have them. */
  readonly own: SendQueue;
  /** This member has the state. So it sends and delivers messages, and can give the state to others. */
  isSettled = false;
  /** The state that the application still has while this member is not settled. */
  kept: KeptState | undefined;
  /** The sequence at which the state began as a blank one: `kept-state.ts`. */
  blankAt: number | undefined;
  /** Set while this member waits to replace a blank state with the kept one of `holder`, who was in the view at `seenAt`. */
  outdated: { readonly holder: Address; seenAt: Millis } | undefined;
  /** Set during a flush. Messages after this sequence are not delivered before the next view. */
  blockedAt: number | undefined;
  /** Set if this member may create the group, and looks for other groups of the same name. */
  founding: Founding | undefined;
  /** When the group was created, by this member's clock. */
  foundedAt: Millis = 0;
  /** Set if this member has created the group with a kept state: `KeptState.since`. */
  stateSince: Millis | undefined;
  /** How many groups this member has created since its start. */
  foundings = 0;
  wasExcluded = false;
  /** The application was notified that the group is blocked, before this member was excluded. */
  wasBlocked = false;
  readonly leave: LeaveState = { stage: 'none', isHandingOver: false, departure: undefined };
  /** When unfinished messages to or from any member last advanced. */
  advancedAt: Millis = -Infinity;
  /** By lineage, the newest view that has ended for this member. Late messages must not install it again. */
  readonly over = new Map<number, number>();
  /** The newest view that this member was in. */
  lastEpoch = 0;
  readonly multicast: MulticastState;
  readonly early = new EarlyState();
  readonly membership = new MembershipState();
  readonly flush = new FlushState();
  readonly search = new SearchState();
  readonly opening = new OpeningState();
  readonly meeting = new MeetingState();
  readonly incoming = new IncomingTransfer();
  readonly donor = new DonorState();
  readonly speed: SpeedState = {
    ackSamples: [],
    cooldown: undefined,
    checkedRequest: 0,
    leaderCheck: undefined,
    probeBackoff: { count: 0, lastAt: -Infinity, request: 0 },
    probeNumber: 0,
    slowMember: undefined,
  };
  progress: ProgressState = {};
  /** The last fill to each member: see `sendMissing`. */
  readonly fills = new Map<Address, Fill>();
  /** How many messages were sent to each peer outside the view since the last one from it. */
  readonly sentSinceHeard = new Map<Address, number>();
  /** When a repeated response was last given, by its subject. */
  readonly respondedAt = new Map<string, Millis>();
  /** Says how to declare this member dead, if the reader cannot call `down`. */
  adviseDown: ((name: string) => string) | undefined;
  /** How many messages were dropped, by reason. */
  readonly drops: Record<string, number> = {};

  constructor(options: MachineOptions) {
    this.options = options;
    this.config = options.config;
    this.self = options.self;
    const { sendQueueBytes: queueBytesMax, sendWindowBytes: windowBytes, paceBytes } = options.config;
    this.own = new SendQueue({ frameBytes: options.frameBytes, queueBytesMax, windowBytes });
    this.multicast = new MulticastState(new Pace(paceBytes));
  }
}

/**
 * The position of the application's state after this member has lost its view. A group that it creates continues from
 * here.
 */
interface KeptState {
  /** Has no messages, and begins after the state. */
  readonly log: Log;
  /** The view of the state. 0: its group was fenced by another one. */
  readonly view: number;
  readonly lineage: number;
  /** When the history of this state began. */
  readonly since: Millis;
}

export interface MachineOptions {
  readonly self: GroupMember;
  /** Groups with different names never mix. */
  readonly group: string;
  /** Members that name different clusters ignore each other. */
  readonly label?: string | undefined;
  readonly delivery: DeliveryLevel;
  readonly quorum: QuorumRule;
  readonly config: GmsConfig;
  readonly random: Random;
  /** Every node has its own name. So a new member replaces a silent one with the same name. */
  readonly hasUniqueNames?: boolean;
  /** The application keeps no state, so this member neither needs one nor gives one. */
  readonly isStateless?: boolean;
  /** A transfer that breaks off leaves the state of the application as it was. */
  readonly isRestoreAtomic?: boolean;
  /** Messages are collected in frames of this size. */
  readonly frameBytes: number;
}

/** `lifecycle.ts` explains each one. */
type Phase = 'idle' | 'joining' | 'member' | 'departing' | 'left';

export type DeadlineKey =
  | 'ack'
  | 'stable'
  | 'heartbeat'
  | 'gather'
  | 'retry'
  | 'flush'
  | 'join'
  | 'leave'
  | 'backlog'
  | 'last-vote'
  | 'early'
  | 'slow'
  | 'leader'
  | 'probe'
  | 'donor'
  | 'outdated'
  | 'open'
  | 'founders'
  | 'meet'
  | 'recover'
  | 'overtake'
  | `forget ${Address}`
  | `unused ${Address}`;

/** How a group is created. */
export interface Founding {
  /** The group accepts no messages until it has this many members. */
  readonly expect: number;
  /** How many nodes may join this group, as far as this one knows. */
  readonly nodes: number;
  /** This member creates no group before it has been in one. */
  readonly joinOnly?: boolean | undefined;
  /** With `joinOnly`: it may create one after all if a node at one of these addresses lists it, too. */
  readonly foundWith?: readonly Address[] | undefined;
}

/** The messages of a view: `multicast.ts`. */
class MulticastState {
  /** Only at the leader. */
  sequencer: Sequencer | undefined;
  pace: Pace;
  /** By rank: the last message that each member has confirmed. Known only to the leader. */
  acks: number[] = [];
  /** By rank: whether a message of the member has arrived in this view. Then it has installed the view. */
  heard: boolean[] = [];
  /** Decided views that are installed after all earlier messages have been delivered. */
  installs: { readonly table: ViewTable; readonly change: ViewChange }[] = [];
  /** Places at which the state is compared, in their order, and at most one for each member. */
  marks: Mark[] = [];
  /** The last message that this member has acknowledged. */
  ackedAt = 0;
  unackedBytes = 0;
  /** The last stable message that the leader has announced. */
  announcedStable = 0;
  /** The last stable message that the application knows. */
  emittedStable = 0;
  /** In this step, the leader has put messages into the log. */
  hasOrdered = false;
  /** In this step, own messages went to the leader. */
  hasRequested = false;
  /** This member has ordered a message in this view. */
  isOrdering = false;
  /** Since when the leader waits for the slowest member, and the last message that was ordered by then. */
  stall: { readonly since: Millis; readonly last: number } | undefined;
  /** The application was notified that the send queue is full. */
  isFlowBlocked = false;

  constructor(pace: Pace) {
    this.pace = pace;
  }
}

interface Fill {
  /** The view of the receiver. */
  readonly epoch: number;
  /** The last message that the receiver is known to have. */
  received: number;
  readonly last: number;
  /** When it left the queue, or `received` last rose. Infinity: it is under way. */
  idleSince: Millis;
  readonly backoffMs: number;
}

/** Messages of the next view, which arrived before this member has installed it: `multicast.ts`. */
class EarlyState {
  held: { readonly from: Address; readonly message: GroupMessage }[] = [];
  epoch = 0;
  bytes = 0;
}

/** Who should be in the next view: `membership.ts`. */
class MembershipState {
  readonly applicants = new Map<NodeId, Applicant>();
  readonly leavers = new Set<NodeId>();
  /** The failure detector suspects them. */
  readonly suspects = new Set<NodeId>();
  /** Members of this view that are gone although the detector does not say so: too slow, or their process was restarted. */
  readonly failed = new Set<NodeId>();
  /** Members of this view whose node has restarted, or looks for a group again. */
  readonly replaced = new Set<NodeId>();
  /** Members of this view, or of the accepted one, that were declared dead. They do not count for a majority. */
  readonly downed = new Set<NodeId>();
  /** Applicants that this member has failed to reach, and when. They cause no view change until they respond to it. */
  readonly unreached = new Map<NodeId, Millis>();
  /** By the id of a member: a node at another address that has the same name. */
  readonly namesakes = new Map<NodeId, Namesake>();
  lastJoinAt: Millis = -Infinity;
}

interface Namesake {
  readonly id: NodeId;
  readonly since: Millis;
  /** When the member last acknowledged something, or `since`. */
  memberHeardAt: Millis;
  /** When the member was last asked for an acknowledgement. */
  probedAt: Millis;
}

export interface Applicant {
  readonly member: GroupMember;
  readonly nextRequest: number;
  /** The time of its last request. An applicant that no longer asks has joined elsewhere or ended. */
  readonly at: Millis;
  /** When it last confirmed that it still wants to join this group. */
  readonly confirmedAt: Millis;
}

/** The change to the next view: `flush.ts`. */
class FlushState {
  /** This member accepts no lower ballot. */
  promised: Ballot | undefined;
  accepted: AcceptedProposal | undefined;
  /** Set if this member leads the flush. */
  proposing: Proposing | undefined;
  /** A decided view that waits for missing messages. */
  pending: { readonly proposal: Proposal; readonly from: Address } | undefined;
  /** This member is cut off from the majority, so it sends no messages. */
  isMinority = false;
  /** Members that have not responded since then may be excluded after `silentExcludeMs`. */
  silentSince: Millis = 0;
}

export interface Proposing {
  readonly since: Millis;
  readonly ballot: Ballot;
  /** By rank. */
  readonly promises: Map<number, FlushResponse>;
  /** Set after enough promises. It does not change under this ballot. */
  proposal: Proposal | undefined;
  readonly accepts: Set<number>;
  /** The flush waits until a new member has the state. */
  awaitsTransfer: boolean;
  /** When data last advanced between this member and one that it waits for. */
  advancedAt: Millis;
}

export interface FlushResponse {
  readonly received: number;
  readonly isSettled: boolean;
  readonly isStateless?: boolean | undefined;
  readonly isRestoring?: boolean | undefined;
  readonly accepted: AcceptedProposal | undefined;
}

/** How this member looks for the group: `founding.ts`. */
class SearchState {
  /** Addresses where members may be. */
  seeds: readonly Address[] = [];
  /** Members of the view from which this one was excluded. */
  former: readonly Address[] = [];
  turn = 0;
  notMembers = 0;
  /** Other nodes that look for the group and may create it. */
  readonly candidates = new Map<Address, Candidate>();
  /** Addresses that have responded that they are not members. */
  readonly responded = new Set<Address>();
  /** Those of them that belong to a group with another name. */
  readonly foreign = new Set<Address>();
  since: Millis = 0;
  groupHeardAt: Millis = -Infinity;
  /** The coordinator of the group that was last heard. */
  coordinator: Address | undefined;
  decision: FoundingDecision | undefined;
  /** This node has confirmed its request, so until then a view may arrive that adds it. */
  confirmedUntil: Millis = -Infinity;
  /** The join is cancelled. This node only waits for that view, in order to leave it. */
  isCancelled = false;
  /** A running member has the name of this node. */
  isNameTaken = false;
  /** The first view that has added this node with this outdated request number. */
  outdated: { readonly epoch: number; readonly nextRequest: number } | undefined;
}

interface Candidate {
  readonly name: string;
  readonly isJoinOnly: boolean;
  readonly position: StatePosition | undefined;
  /** Empty unless it lists this node: see `listedBy` in `messages.ts`. */
  readonly listedBy: readonly number[];
  readonly since: Millis;
  readonly heardAt: Millis;
}

/** Whether the group accepts messages: `founding.ts`. */
class OpeningState {
  /** The request numbers of the multicasts that wait for the members of a new group. Posts are not listed. */
  readonly waitingMulticasts = new Set<number>();
  isOpen = false;
  /** The group has accepted messages before. Since then, fewer members are enough. */
  hasOpened = false;
  /** The most members that were in one view. */
  largest = 0;
  /** The application was notified that the group accepts no messages. */
  hasReportedBlocked = false;
}

/** What this member knows about other groups of the same name: `meeting.ts`. */
class MeetingState {
  /** Addresses of nodes that may be in another group of this name. */
  contacts: readonly Address[] = [];
  /** The members, and a few former ones that may still run. The latest come last. */
  readonly met = new Map<Address, GroupMember>();
  /** The last members that have left or were declared dead. */
  readonly departed = new Map<NodeId, 'left' | 'dead'>();
  turn = 0;
  /** This group has offered to be fenced by the group of this lineage. */
  offer: { readonly lineage: number; readonly at: Millis } | undefined;
  /** This group has accepted an offer, so it does not end before. */
  committedUntil: Millis = -Infinity;
  /** Since when this view knows a group for which `losesTie` holds. */
  tiedSince: Millis | undefined;
  minoritySince: Millis | undefined;
  /** Since when the majority of the view is lost. */
  lostSince: Millis | undefined;
  /** When this member asked a survivor with the state to continue the group. */
  passedAt: Millis | undefined;
  /** Members of a weaker side, and their view: `sides.ts`. */
  readonly rivals = new Map<Address, Side>();
}

/** What a member knows about the speed of the others: `slow-members.ts`. */
interface SpeedState {
  /** At the leader: a sample for each heartbeat, while some member still lacks its message. */
  ackSamples: AckSample[];
  /** At the leader: the last follower that it has excluded for delaying `safe` delivery. */
  cooldown: Cooldown | undefined;
  /** The own requests before this one existed at the last check. */
  checkedRequest: number;
  leaderCheck: LeaderCheck | undefined;
  /** The recent bandwidth probes. `request`: the own one that was pending at the last probe. */
  probeBackoff: { readonly count: number; readonly lastAt: Millis; readonly request: number };
  /** Numbers the bandwidth probes, from 1. */
  probeNumber: number;
  /** For the health check: the member that was last found slow. */
  slowMember: { readonly name: string; readonly problem: string; readonly until: Millis } | undefined;
}

interface AckSample {
  readonly at: Millis;
  /** The last message that a majority had. */
  readonly sequence: number;
  /** By rank: the last message that each member had. */
  readonly acks: readonly number[];
  /** Requests waited for the majority, or for room in the log. */
  readonly isStalled: boolean;
}

/** A slow follower waits before it is added again. */
export interface Cooldown {
  readonly id: NodeId;
  /** The view without it. Any later view ends the cooldown. */
  readonly view: number;
  readonly durationMs: number;
  until: Millis;
  /** The load that was too much for it. */
  readonly bytesPerMs: number;
  /** The bytes that this view had ordered at the last check of the load. */
  checked: { readonly at: Millis; readonly bytes: number };
}

/** Own messages are pending, so this follower checks whether its link to the leader is saturated. */
export interface LeaderCheck {
  /** Undefined: the last response was quick, and the next check pings again. */
  pingedAt: Millis | undefined;
  /** Whether the last response was quick. After a loss, even a saturated link is free for a moment. */
  wasQuick: boolean;
  /** The checks since the last one with a late message, which had been pending for the whole interval before it. */
  onTime: number;
  counted: (LinkCounts & { readonly at: Millis }) | undefined;
  /** The last intervals with traffic. Only their mean counts, because bytes arrive in bursts after a loss. */
  traffic: readonly TrafficSample[];
  probe: BandwidthProbe | undefined;
}

export interface TrafficSample extends LinkCounts {
  readonly ms: number;
}

/** Measures the throughput between this follower and the other ones. */
export interface BandwidthProbe {
  /** The throughput of the link to the leader. */
  bytesPerSecond: number;
  round: number;
  /** What each follower has got at the beginnings of the rounds. */
  sentBytes: number;
  /** By rank: the bytes that a follower has returned. */
  readonly returned: Map<number, number>;
  /** The ranks of the followers that have the state. */
  readonly holders: Set<number>;
}

export interface LinkCounts {
  readonly receivedBytes: number;
  readonly acknowledgedBytes: number;
}

/** The state that this member receives: `state-transfer.ts`. */
class IncomingTransfer {
  /** The number of the attempt. */
  transfer = 0;
  donor: NodeId | undefined;
  head: Extract<ControlBody, { kind: 'state-head' }> | undefined;
  /** The last chunk has arrived. */
  isComplete = false;
  /** The application has begun to restore this state. */
  isRestoring = false;
  /** Bytes that have arrived, and that the application has not read yet. */
  unreadBytes = 0;
  /** The application has the whole state. */
  isRestored = false;
  heardAt: Millis = 0;
  /** Set if the donor was pinged since the last progress: see `onTransferAdvance`. */
  ping: 'sent' | 'answered' | undefined;
  /** Since when no old member of the view can be reached. */
  aloneSince: Millis | undefined;
  /** Donors that have refused in this round of requests. */
  readonly refused = new Set<NodeId>();
  /** Members that have said in this view that they have no state. */
  readonly stateless = new Set<NodeId>();
  /** No member has a state, so the donor gives only the position in the order. */
  isBare = false;
}

/** The states that this member gives to others: `state-transfer.ts`. */
class DonorState {
  readonly donations = new Map<number, Donation>();
  /** Requests that wait for their turn. */
  requests: { readonly from: Address; readonly transfer: number; readonly level: number }[] = [];
  nextId = 1;
  /** Set while the state may lack messages: the new members that this one has refused for that reason. */
  turnedAway: Set<Address> | undefined;
}

export interface Donation {
  readonly id: number;
  readonly to: Address;
  readonly transfer: number;
  /** How many bytes the new member takes now. */
  credit: number;
  /** Captured but not sent yet. */
  readonly slices: { readonly bytes: Uint8Array; readonly isLast: boolean }[];
  isDrawing: boolean;
}

/** A graceful leave. `lifecycle.ts` explains its stages. */
interface LeaveState {
  stage: 'none' | 'requested' | 'overdue' | 'backlog-dropped';
  /** No member that stays has the state yet. */
  isHandingOver: boolean;
  /** Set once a view without this member is decided. */
  departure: Departure | undefined;
}

interface Departure {
  /** Members that may not have the view yet. */
  readonly waiting: Map<Address, NodeId>;
  /** The view without this member. */
  readonly proposal: Proposal;
  readonly lineage: number;
}

/** The inputs of the machine of a group member. */
export type Input =
  | { readonly type: 'message'; readonly from: Address; readonly message: GroupMessage }
  /** The links to this peer have a new session, so messages may be lost. */
  | { readonly type: 'reset'; readonly peer: Address }
  /** Unfinished messages to or from this peer have advanced. */
  | { readonly type: 'advance'; readonly peer: Address }
  | { readonly type: 'drained'; readonly peer: Address }
  | { readonly type: 'counted'; readonly counts: LinkCounts }
  /** The links report that this peer may have failed. */
  | { readonly type: 'trouble'; readonly peer: Address; readonly isRefused: boolean }
  | { readonly type: 'suspect'; readonly member: NodeId }
  | { readonly type: 'trust'; readonly member: NodeId }
  | { readonly type: 'down'; readonly members: readonly NodeId[] }
  /** Creates a group if there are no seeds. With `founding`, also if no member is found. */
  | { readonly type: 'join'; readonly seeds: readonly Address[]; readonly founding?: Founding | undefined }
  /** Replaces the arguments of `join`, because a lookup has found further seeds. */
  | { readonly type: 'seeds'; readonly seeds: readonly Address[]; readonly founding?: Founding | undefined }
  /** Gives up the join. A member that the group has added leaves. */
  | { readonly type: 'cancel-join' }
  /** Addresses where members of this or another group of the same name may be. */
  | { readonly type: 'contacts'; readonly addresses: readonly Address[] }
  | { readonly type: 'leave' }
  /** The time for a leave is over, perhaps before it has begun. */
  | { readonly type: 'leave-overdue' }
  /** Own messages wait in the queue. */
  | { readonly type: 'flush' }
  /** The next part of a captured state, for a new member. `capture-failed`: the application could not provide it. */
  | { readonly type: 'chunk'; readonly donation: number; readonly bytes: Uint8Array; readonly isLast: boolean }
  | { readonly type: 'capture-failed'; readonly donation: number }
  | { readonly type: 'restoring'; readonly transfer: number }
  /** The application has processed this many bytes of the state. */
  | { readonly type: 'consumed'; readonly transfer: number; readonly bytes: number }
  | { readonly type: 'restored'; readonly transfer: number; readonly isOk: boolean; readonly reason: string }
  /** Begins a comparison of the states. */
  | { readonly type: 'verify'; readonly round: number }
  /** The result of the effect `digest`. Undefined: the application has no state, or could not provide it. */
  | { readonly type: 'digested'; readonly mark: Mark; readonly digest: number | undefined };

export type JoinFailure =
  | { readonly kind: 'refused'; readonly reason: JoinRefusal }
  | { readonly kind: 'state'; readonly reason: string };

/** The effects that the machine asks for, in this order. */
export type Effect =
  /** `isRetry`: may be dropped if older messages to this peer still wait. */
  | { readonly type: 'send'; readonly to: Address; readonly message: GroupMessage; readonly isRetry?: boolean }
  | { readonly type: 'fan-out'; readonly to: readonly Address[]; readonly message: GroupMessage }
  | { readonly type: 'deliver'; readonly batch: Batch }
  /** The machine no longer needs the bytes of these messages. */
  | { readonly type: 'free'; readonly frames: readonly Uint8Array[] }
  | { readonly type: 'view'; readonly change: ViewChange }
  | { readonly type: 'stable'; readonly sequence: number }
  | { readonly type: 'blocked'; readonly reason: 'flush' | 'minority' | 'flow' | 'too-few' }
  /** This group ends, and its members join another one with the same name. */
  | { readonly type: 'yielded'; readonly view: number; readonly to: Address }
  | { readonly type: 'unblocked' }
  | { readonly type: 'excluded'; readonly view: number }
  | { readonly type: 'joined' }
  | { readonly type: 'join-failed'; readonly failure: JoinFailure }
  /** No group has added the member whose join was given up. */
  | { readonly type: 'join-cancelled' }
  /** This member ends before a new member has received the state from it. */
  | { readonly type: 'transfer-unfinished' }
  /** This member ends although it knows of no view without it. */
  | { readonly type: 'leave-unconfirmed' }
  /** The others may lack the `unsentCount` own requests from `firstUnsent` on. `isDropped`: also delivered ones. */
  | { readonly type: 'left'; readonly firstUnsent: number; readonly unsentCount: number; readonly isDropped: boolean }
  /**
   * The waiting multicasts were discarded unsent, because the new group still has too few members. `lastPosted` is the
   * new number of the last posted message, or 0 if there is none.
   */
  | { readonly type: 'discarded'; readonly members: number; readonly needed: number; readonly lastPosted: number }
  /** Own requests before this one were delivered here, or are part of the received state. */
  | { readonly type: 'covered'; readonly next: number }
  /** `isRefused`: the member's port is closed. Otherwise, it is only silent. */
  | { readonly type: 'hint'; readonly member: NodeId; readonly isRefused?: boolean }
  | { readonly type: 'watch'; readonly members: ViewChange['view']['members'] }
  /** Asks for the input `drained` when the messages so far have left the queue to this peer. */
  | { readonly type: 'track'; readonly peer: Address }
  /** Asks for the input `counted`, with the bytes that the link to this peer has carried. */
  | { readonly type: 'count'; readonly peer: Address }
  | { readonly type: 'forget'; readonly peer: Address }
  /** Captures the application's state as it is now, for a member that reads states up to this format level. */
  | { readonly type: 'capture'; readonly donation: number; readonly to: Address; readonly level: number }
  | { readonly type: 'draw'; readonly donation: number }
  | { readonly type: 'end-capture'; readonly donation: number }
  /**
   * Starts to restore a state. A new `restore` replaces an older one. `missedCount` is set if no member has a state: the
   * number of earlier messages.
   */
  | { readonly type: 'restore'; readonly transfer: number; readonly missedCount?: number }
  | { readonly type: 'restore-chunk'; readonly transfer: number; readonly bytes: Uint8Array; readonly isLast: boolean }
  | { readonly type: 'restore-abort'; readonly transfer: number }
  /** Calculates the digest of the application's state as it is now. */
  | { readonly type: 'digest'; readonly mark: Mark }
  /** A member has responded to the input `verify`. */
  | { readonly type: 'verify-answer'; readonly member: NodeId; readonly response: DigestResponse }
  /** The next delivery is the first message after this state. */
  | { readonly type: 'state'; readonly sequence: number; readonly view: number; readonly hash: HashState }
  | { readonly type: 'log'; readonly event: string; readonly fields: Readonly<Record<string, string | number>> };

export function isLeaveOverdue({ leave }: GroupState): boolean {
  return leave.stage === 'overdue' || leave.stage === 'backlog-dropped';
}

export function emit(group: GroupState, effect: Effect): void {
  group.effects.push(effect);
}

/** Sends a control message of this member's view. */
export function send(group: GroupState, to: Address, body: ControlBody, isRetry = false): void {
  const stamp = group.table?.stamp ?? { lineage: 0, epoch: 0 };
  emit(group, { type: 'send', to, message: { ...body, ...stamp }, isRetry });
}

export function logEvent(group: GroupState, event: string, fields: Readonly<Record<string, string | number>>): void {
  emit(group, { type: 'log', event, fields });
}

/** Counts a message that cannot be used. */
export function drop(group: GroupState, why: string): void {
  group.drops[why] = (group.drops[why] ?? 0) + 1;
}

const rateLimitMs = 50;
const limitedMax = 1_024;

/** A rate limiter, so that responses do not multiply: it succeeds at most once in `intervalMs` for each subject. */
export function tryRepeat({ respondedAt, now }: GroupState, subject: string, intervalMs = rateLimitMs): boolean {
  const last = respondedAt.get(subject);
  if (last !== undefined && now - last < intervalMs) return false;
  respondedAt.delete(subject);
  respondedAt.set(subject, now);
  if (respondedAt.size > limitedMax) respondedAt.delete(respondedAt.keys().next().value as string);
  return true;
}

/**
 * When a joined member last saw each kind of progress. A field is undefined while the member does not wait for that
 * kind.
 */
interface ProgressState {
  /** The last message from the leader. */
  heardAt?: Millis | undefined;
  /** Since when own messages wait for the leader to order them. */
  unorderedSince?: Millis | undefined;
  /** Set while ordered messages wait for delivery: the last delivered sequence, and since when. */
  undelivered?: { readonly after: number; readonly since: Millis } | undefined;
}
