// All the data of one group member (`GroupState`), and the inputs and effects of its state machine (machine.ts). The
// protocol's rules are functions in multicast/, views/ and transfer/, which take this data as their first argument.
// They perform no I/O, but append effects with `emit` and `send`. PROTOCOL.md describes the protocol.
//
// Terms used throughout the package:
// - A view is a numbered list of members. Its number is also called the epoch. A member's rank is its index in the
//   list. Rank 0 is the leader, and the other members are followers.
// - The coordinator is the first member of the view that is not considered failed. Normally, that is the leader.
// - A lineage is a hash that is chosen when a group is created. It tells apart groups that have the same name.
// - A request is a message on its way to the leader, numbered by its sender. The leader orders it by assigning a
//   group-wide sequence number. The message is stable once all members have received it.
// - A flush is the agreement on the next view, by single-decree Paxos. The cut is the last message before that view.
// - "The state" means the application's state. A new member receives it from a donor, and is settled once it has it.
// - A kept state is left over from an earlier view. A blank state did not come from the group, and no message has been
//   applied to it yet (kept-state.ts).
// - A group is fenced when it ends in favour of another group of the same name, which its members then join.
// - The links are the transport. A link delivers messages once and in order, or reports that it was reset.
// - The driver (group.ts) is the code around the machine, which passes it inputs and performs its effects.
import { Deadlines, type Address, type Millis, type NodeId, type Random } from '@grp/core';
import type { FoundingDecision } from '@grp/core/internal';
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

/** Everything that one member knows. In its `log`, neither `stable` nor `delivered` ever exceeds `received`. */
export class GroupState {
  readonly options: MachineOptions;
  readonly config: GmsConfig;
  readonly self: GroupMember;
  /** The time of the current step. */
  now: Millis = 0;
  readonly deadlines = new Deadlines<DeadlineKey>();
  /** The effects that the current step has produced so far, in order. */
  effects: Effect[] = [];
  phase: Phase = 'idle';
  /** The current view, with lookup tables. It is set from the moment of joining, even before the state has arrived. */
  table: ViewTable | undefined;
  /** The last view that was given to the application. */
  applicationView: View | undefined;
  /** The ordered messages that this member holds until they are both delivered and stable. */
  log = new Log(0);
  /** The messages that this member has multicast, until they are stable. */
  readonly own: SendQueue;
  /** Whether this member has the state. Only then does it send and deliver messages, or act as a donor. */
  isSettled = false;
  /** Whether the application has skipped a message that it could not decode, since it last restored a state. */
  hasSkipped = false;
  /** Describes the state that the application holds while this member is not settled. */
  kept: KeptState | undefined;
  /** The sequence number at which the state started out blank. It stays blank until a later message is delivered. */
  blankAt: number | undefined;
  /**
   * Set while this member waits to replace its state with the kept state of the member `holder` (kept-state.ts).
   * `seenAt` is when the holder was last seen in the view.
   */
  outdated: { readonly holder: Address; seenAt: Millis } | undefined;
  /**
   * Set during a flush, to the last sequence number that this member had received when the flush began. Later messages
   * are not delivered until the next view is decided.
   */
  blockedAt: number | undefined;
  /** When this member may create the group. Each join sets it. */
  founding: Founding = { expect: 1, nodes: 1 };
  /** When the group was created, by this member's clock. */
  foundedAt: Millis = 0;
  /** If this member has created the group with a kept state that includes messages, the `since` of that state. */
  stateSince: Millis | undefined;
  /** How many groups this member has created. The count gives each of them a different lineage. */
  foundings = 0;
  /** Whether this member has been excluded and has not settled again yet. */
  wasExcluded = false;
  /** Whether this member was excluded during a flush, so that the application is still waiting for `unblocked`. */
  wasBlocked = false;
  readonly leave: LeaveState = { stage: 'none', isHandingOver: false, departure: undefined };
  /** When data in flight to or from any member last made progress. */
  advancedAt: Millis = -Infinity;
  /** For each lineage, the newest view that has ended for this member. A late message must not install it again. */
  readonly endedViews = new Map<number, number>();
  /** The id of the view that this member last lost, or of the view that excluded it. 0 if it has never lost a view. */
  lastEpoch = 0;
  readonly multicast: MulticastState;
  readonly majority = new MajorityState();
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
  /** The latest retransmission of ordered messages to each member. */
  readonly fills = new Map<Address, Fill>();
  /**
   * For each node outside the view, how many periodic messages were sent to it since it was last heard from. This keeps
   * them from piling up in the queue to a node that never responds (`noteSending` in outsiders.ts).
   */
  readonly sentSinceHeard = new Map<Address, number>();
  /** When each rate-limited action was last taken, by subject. See `tryRepeat`. */
  readonly lastActionAt = new Map<string, Millis>();
  /** If set, provides the advice on declaring the named member dead, for users who cannot call `group.down()`. */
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
 * The position of a state that the application holds while this member is not settled, typically after an exclusion. If
 * this member creates a new group, that group continues from this position.
 */
interface KeptState {
  /** An empty log that starts after the last message that the state includes. */
  readonly log: Log;
  /** The id of the view that the state comes from. It is 0 if the group was fenced, so that other states outrank it. */
  readonly view: number;
  readonly lineage: number;
  /** Roughly when the group that started this state's history was created, by this member's clock. */
  readonly since: Millis;
}

export interface MachineOptions {
  readonly self: GroupMember;
  /** The name of the group. Groups with different names never mix. */
  readonly group: string;
  /** The label of the cluster. Members with different labels ignore each other. */
  readonly label?: string | undefined;
  readonly delivery: DeliveryLevel;
  readonly quorum: QuorumRule;
  readonly config: GmsConfig;
  readonly random: Random;
  /** Whether names are unique, so that a new member may replace a silent member with the same name. */
  readonly hasUniqueNames?: boolean;
  /** Whether no earlier member can have had this address, so that no running group is looking for it. */
  readonly isAddressNew?: boolean;
  /** Whether the application keeps no state, so that this member neither needs nor provides one. */
  readonly isStateless?: boolean;
  /** Whether an aborted transfer leaves the application's state unchanged. */
  readonly isRestoreAtomic?: boolean;
  /** Messages are batched into frames of up to this size. */
  readonly frameBytes: number;
}

/**
 * The phases of a member's life cycle (lifecycle.ts). It is `idle` before a join, `joining` while it looks for a view
 * that adds it, and a `member` while it is in one. After its leave is decided, it may be `departing` until the others
 * have that view, and has then `left`.
 */
type Phase = 'idle' | 'joining' | 'member' | 'departing' | 'left';

/** The names of a member's timers, with what happens when each expires. `onDeadline` in machine.ts handles them. */
export type DeadlineKey =
  | 'ack' // a follower sends its delayed acknowledgement
  | 'stable' // the leader sends its delayed announcement of what is stable
  | 'heartbeat' // the leader repeats that announcement, and checks the followers' speed
  | 'gather' // the coordinator starts one flush for the joins and leaves that it has collected
  | 'retry' // the proposer of a flush asks again, or a member starts a new ballot
  | 'flush' // a member takes over a flush that has made no progress
  | 'join' // a joining node sends the next round of requests
  | 'leave' // a leaving member repeats its request, or the view that confirms it
  | 'backlog' // an overdue leave gives up the queued messages that delay its vote
  | 'last-vote' // an overdue leave ends without confirmation
  | 'early' // a member that holds messages of the next view asks for that view
  | 'slow' // a stalled leader checks the slowest follower, and may exclude it
  | 'leader' // a follower checks whether the leader is too slow
  | 'probe' // a round of a `BandwidthProbe` times out
  | 'donor' // a new member checks whether its donor has timed out, or looks for one again
  | 'outdated' // a member with an outdated state asks the others who has the state
  | 'open' // a group that has enough members starts to accept messages
  | 'founders' // a new group stops waiting for its expected members, and fails the waiting multicasts
  | 'receipts' // a group that was created without seeds stops holding its receipts
  | 'meet' // a member announces its group to nodes outside it
  | 'recover' // a minority may continue as a new group
  | 'overtake' // a member starts a flush, so that its view becomes newer than those of its `rivals`
  | `forget ${Address}` // the link to a former member is dropped
  | `unused ${Address}`; // an idle link to a node outside the view is dropped

/** The options of `join` that control when a member may create the group instead of joining it. */
export interface Founding {
  /** The group accepts no messages until it has this many members. */
  readonly expect: number;
  /** How many nodes may join this group, as far as this one knows. */
  readonly nodes: number;
  /** If true, this member does not create the group unless it has been a member before. */
  readonly joinOnly?: boolean | undefined;
  /**
   * An exception to `joinOnly`: this member may create the group if a node at one of these addresses also lists this
   * member, directly or through others. Otherwise, those nodes would wait for each other forever.
   */
  readonly foundWith?: readonly Address[] | undefined;
  /**
   * Set if the join has no option `expect`. The majority may be running behind a partition, so this member then starts
   * no second group on a guess, neither after an exclusion (founding.ts) nor after losing the majority (meeting.ts).
   */
  readonly isCautious?: boolean | undefined;
}

/** The data for ordering, acknowledging and delivering messages within a view (multicast.ts). */
class MulticastState {
  /** The queue of requests that wait to be ordered. Only the leader has one. */
  sequencer: Sequencer | undefined;
  /** Limits how far the leader runs ahead of the majority. */
  pace: Pace;
  /** By rank, the last sequence number that each member has acknowledged. Only the leader uses it. */
  acks: number[] = [];
  /** By rank, whether the member has been heard from in this view, which proves that it has installed the view. */
  isHeardFrom: boolean[] = [];
  /** Decided views that the application has not seen yet. Each waits until the messages up to its cut are delivered. */
  installs: { readonly table: ViewTable; readonly change: ViewChange }[] = [];
  /** The upcoming positions at which states are compared (marks.ts), in order. Each asking member has at most one. */
  marks: Mark[] = [];
  /** The last sequence number that this member has acknowledged. */
  ackedAt = 0;
  /** The size of the frames that have arrived since that acknowledgement. */
  unackedBytes = 0;
  /** At the leader, the last sequence number that it has announced as stable. */
  announcedStable = 0;
  /** The last sequence number that was reported to the application as stable. */
  emittedStable = 0;
  /** Only the first message that this member orders in a view is logged. */
  hasLoggedOrdering = false;
  /**
   * Set at the leader while flow control holds requests back. `since` is when the current wait began, and `last` is the
   * last sequence number that had been assigned by then.
   */
  stall: { readonly since: Millis; readonly last: number } | undefined;
  /** Whether the application has been told that the send queue is full. */
  isFlowBlocked = false;

  constructor(pace: Pace) {
    this.pace = pace;
  }
}

/** Tracks which messages are secured, meaning that they survive the loss of any minority (majority.ts). */
class MajorityState {
  /** Whether the application has ever called `multicast()`. Unlike the other fields, this outlasts a view. */
  hasMulticast = false;
  /** Whether this member has sent the leader an `ack` with `wantsReceipts`. */
  hasAsked = false;
  /** Whether a member of the view waits for acknowledgements, so that the followers must not delay them. */
  isUrgent = false;
  /** At a follower, the last message in its log whose sender would need acknowledgements for a receipt. */
  lastNeedingAcks = 0;
  /** The last message that is known to be secured. */
  secured = 0;
  /** The last message that was reported to the driver as secured. */
  reported = 0;
  /** At the leader, the ranks of the members that want to know when their messages are secured. */
  readonly senders = new Set<number>();
  /** At the leader, by the rank of such a sender, the range of sequence numbers that has its unsecured messages. */
  readonly awaited = new Map<number, { readonly first: number; readonly last: number }>();
  /** While `awaited` has entries, when the wait began or `secured` last rose. */
  waitingSince: Millis = 0;
}

/**
 * A retransmission of the ordered messages that a member lacks. It is recorded so that it is not repeated while it is
 * still in flight (fills.ts).
 */
interface Fill {
  /** The id of the view that the receiver was in. */
  readonly epoch: number;
  /** The last message that the receiver is known to have. */
  received: number;
  /** The last message that the fill contains. */
  readonly last: number;
  /** When the fill left the send queue, or when `received` last rose after that. Infinity while it is still queued. */
  idleSince: Millis;
  /** How long after `idleSince` the fill may be repeated. */
  readonly backoffMs: number;
}

/** Messages of the next view that have arrived before this member has installed that view (early.ts). */
class EarlyState {
  held: { readonly from: Address; readonly message: GroupMessage }[] = [];
  /** The id of the view that the held messages are waiting for. */
  epoch = 0;
  bytes = 0;
}

/** The joins, leaves and failures that determine who should be in the next view (membership.ts). */
class MembershipState {
  readonly applicants = new Map<NodeId, Applicant>();
  readonly leavers = new Set<NodeId>();
  /** The members that the failure detector suspects. */
  readonly suspects = new Set<NodeId>();
  /** Members that are treated as failed whatever the detector says, for example because they are too slow. */
  readonly failed = new Set<NodeId>();
  /** When each lost member last showed that it is back without the group, and not running it elsewhere (meeting.ts). */
  readonly returned = new Map<NodeId, Millis>();
  /** Members of the current or the accepted view that were declared dead. The majority is counted without them. */
  readonly downed = new Set<NodeId>();
  /** Applicants that this member has failed to reach. They cause no view change until they respond. */
  readonly unreached = new Set<NodeId>();
  /** By member id, a node at a different address that has appeared with that member's name. */
  readonly namesakes = new Map<NodeId, Namesake>();
  /** When a view last added members. During a burst of joins, the `gather` timer is longer. */
  lastJoinAt: Millis = -Infinity;
}

/** A node that has the name of a member. It replaces a member that is considered failed or does not answer pings. */
interface Namesake {
  readonly id: NodeId;
  /** When the node first appeared. */
  readonly since: Millis;
  /** When the member last sent an acknowledgement. Initially, this equals `since`. */
  memberHeardAt: Millis;
  /** When the member was last pinged. */
  probedAt: Millis;
}

/** A node that has asked to join. */
export interface Applicant {
  readonly member: GroupMember;
  /** The request number at which the node's messages will continue. */
  readonly nextRequest: number;
  /** When the node last asked. An applicant that stops asking has joined elsewhere or has ended. */
  readonly at: Millis;
  /** When the node last confirmed, in response to `propose`, that it still wants to join. */
  readonly confirmedAt: Millis;
}

/**
 * The Paxos data for the change to the next view (flush.ts). The member that leads an attempt is its proposer, and a
 * ballot numbers the attempt. The proposer first collects promises, and then asks the members to accept a view.
 */
class FlushState {
  /** The highest ballot that this member knows of. It rejects lower ballots. */
  promised: Ballot | undefined;
  accepted: AcceptedProposal | undefined;
  /** Set if this member leads the flush. */
  proposing: Proposing | undefined;
  /** A decided view that cannot be installed yet, because messages up to its cut are missing. `from` has sent it. */
  pending: { readonly proposal: Proposal; readonly from: Address } | undefined;
  /** Whether this member is cut off from the majority of its view, and therefore cannot multicast. */
  isMinority = false;
  /** When the current wait for responses began. Members that stay silent for `silentExcludeMs` may be excluded. */
  silentSince: Millis = 0;
}

/** The proposer's record of its attempt to flush under one ballot. */
export interface Proposing {
  readonly since: Millis;
  readonly ballot: Ballot;
  /** The promises received so far, by rank. */
  readonly promises: Map<number, FlushResponse>;
  /** The proposed view. It is set once enough members have promised, and never changes under this ballot. */
  proposal: Proposal | undefined;
  /** The ranks of the members that have accepted `proposal`. */
  readonly accepts: Set<number>;
  /** Whether the flush is waiting for a new member to receive the state. */
  awaitsTransfer: boolean;
  /** When data last made progress between the proposer and a member that it is waiting for. */
  advancedAt: Millis;
}

/** The content of a member's promise. */
export interface FlushResponse {
  /** The sequence number of the last message that the member has. */
  readonly received: number;
  readonly isSettled: boolean;
  readonly isStateless?: boolean | undefined;
  /** Whether the member has received the whole state, but is not settled yet. */
  readonly isRestoring?: boolean | undefined;
  /** The last proposal that the member has accepted for the next view, if any. */
  readonly accepted: AcceptedProposal | undefined;
}

/** The data of a node that is looking for the group (founding.ts). */
class SearchState {
  /** Addresses where members may be. */
  seeds: readonly Address[] = [];
  /** The members of the view from which this member was excluded. They are asked before the seeds. */
  former: readonly Address[] = [];
  /** The position in the round robin over the known addresses. */
  turn = 0;
  /** Other nodes that look for the group and may create it. */
  readonly candidates = new Map<Address, Candidate>();
  /** Addresses that have responded that they are not members. */
  readonly responded = new Set<Address>();
  /** The addresses in `responded` that belong to a group with a different name. */
  readonly foreign = new Set<Address>();
  /** When the wait before creating a group begins. After an exclusion, this time is set in the future. */
  since: Millis = 0;
  /** When a member last told this node that the group exists, or -Infinity if none has. */
  groupHeardAt: Millis = -Infinity;
  /** The coordinator of the group that this node has most recently heard from. */
  coordinator: Address | undefined;
  /** The latest decision on whether to create the group, to wait, or to let another candidate create it. */
  decision: FoundingDecision | undefined;
  /** This node has confirmed that it wants to join, so a view that adds it may arrive until this time. */
  confirmedUntil: Millis = -Infinity;
  /** Whether the join was cancelled. The node then waits only until `confirmedUntil`, to leave a view that adds it. */
  isCancelled = false;
  /** Whether this node was refused because a running member has its name. */
  isNameTaken = false;
  /**
   * The first view that has added this node with a `nextRequest` that the node no longer holds. The leader would wait
   * for that request forever, so the node declines this view (`mustDecline` in lifecycle.ts).
   */
  outdatedRequest: { readonly epoch: number; readonly nextRequest: number } | undefined;
}

/** Another node that is looking for the group and may create it. Most fields come from its last `join` message. */
interface Candidate {
  readonly name: string;
  /** Whether the candidate leaves it to others to create the group. */
  readonly isJoinOnly: boolean;
  /** How recent the candidate's kept state is, if it has one. The newest state decides who creates the group. */
  readonly position: StatePosition | undefined;
  /**
   * Empty unless the candidate has this node in its `foundWith`. Otherwise, the hashed ids of the candidate and of the
   * nodes that list it in theirs, directly or indirectly. If this node is among them, they are waiting for each other.
   */
  readonly listedBy: readonly number[];
  /** When the candidate appeared, or when its name, `isJoinOnly` or the length of `listedBy` last changed. */
  readonly since: Millis;
  readonly heardAt: Millis;
}

/** Tracks whether the group is open, which means that it accepts messages (opening.ts). */
class OpeningState {
  /** The request numbers of the multicasts that wait for the members of a new group. Posts are not listed. */
  readonly waitingMulticasts = new Set<number>();
  isOpen = false;
  /** Whether the group has been open before. From then on, it may need fewer members than `expect`. */
  hasOpened = false;
  /** The size of the largest view so far. */
  largest = 0;
  /** Whether the application has been told that the group does not accept messages. */
  hasReportedBlocked = false;
}

/** The data for finding other groups of the same name, and for recovering from a lost majority (meeting.ts). */
class MeetingState {
  /** Addresses of nodes that may be in another group of this name. */
  contacts: readonly Address[] = [];
  /** The other members, and some former members that may still be running. The most recently seen come last. */
  readonly met = new Map<Address, GroupMember>();
  /** The most recent members that have left or were declared dead. */
  readonly departed = new Map<NodeId, 'left' | 'dead'>();
  /** The position in the round robin over the nodes that are told about this group. */
  turn = 0;
  /** This group's latest offer to be fenced by the group of this lineage. */
  offer: { readonly lineage: number; readonly at: Millis } | undefined;
  /** After accepting another group's offer, this group must not end before this time, or both groups could end. */
  committedUntil: Millis = -Infinity;
  /** Since when this group has been tied with another group, to which it loses the tie (`losesTie` in history.ts). */
  tiedSince: Millis | undefined;
  /** Since when this member has been blocked in a flush. It delays an offer, because the majority may return. */
  minoritySince: Millis | undefined;
  /** While this member is cut off from the majority, how many members are lost, and when that number last fell. */
  lostCount = 0;
  returnedAt: Millis = -Infinity;
  /** When this member, which has no state, asked the next survivor to continue the group. */
  passedAt: Millis | undefined;
  /** Members on a weaker side of a partition whose view is nevertheless newer, with that view (sides.ts). */
  readonly rivals = new Map<Address, Side>();
}

/** The measurements that detect a slow follower or a slow leader (slow-members.ts). */
interface SpeedState {
  /** At the leader, one sample from each heartbeat. A sample is dropped once its `sequence` is stable. */
  ackSamples: AckSample[];
  /** At the leader: the last follower that it has excluded for delaying `safe` delivery. */
  cooldown: Cooldown | undefined;
  /**
   * This member's next request number when the leader check was scheduled. Earlier requests are late if still pending.
   */
  checkedRequest: number;
  leaderCheck: LeaderCheck | undefined;
  /** How many bandwidth probes ran recently, when the last one began, and which request was pending at that time. */
  probeBackoff: { readonly count: number; readonly lastAt: Millis; readonly request: number };
  /** The number of the latest bandwidth probe. The first probe has the number 1. */
  probeNumber: number;
  /** The member that was last found to be slow. The health check reports it until the time `until`. */
  slowMember: { readonly name: string; readonly problem: string; readonly until: Millis } | undefined;
}

/** A snapshot of the followers' acknowledgements. */
interface AckSample {
  readonly at: Millis;
  /** The last message that a majority had. */
  readonly sequence: number;
  /** By rank, the last message that each member had. */
  readonly acks: readonly number[];
  /** Whether requests were waiting for the majority to catch up, or for room in the log. */
  readonly isStalled: boolean;
}

/** A period during which a follower that was excluded for being slow may not join again. */
export interface Cooldown {
  readonly id: NodeId;
  /** The id of the view that excludes the follower. Any later view ends the cooldown. */
  readonly view: number;
  readonly durationMs: number;
  until: Millis;
  /** The load that the follower could not keep up with. The cooldown ends early if the load halves. */
  readonly bytesPerMs: number;
  /** When the load was last measured, and how many bytes this view had ordered by then. */
  checked: { readonly at: Millis; readonly bytes: number };
}

/**
 * A follower's check of whether its link to the leader is saturated. It starts when one of the follower's messages is
 * late, which means that it has been pending for the whole interval between two periodic checks.
 */
export interface LeaderCheck {
  /** When the unanswered ping was sent. Undefined if there is none, in which case the next check sends one. */
  pingedAt: Millis | undefined;
  /**
   * Whether the last ping was answered quickly. It takes two quick responses in a row to end the check, because even a
   * saturated link is idle for a moment after a packet loss.
   */
  wasQuick: boolean;
  /** How many checks in a row have found no late message. */
  onTime: number;
  /** The link's byte counters at the previous check. */
  counted: (LinkCounts & { readonly at: Millis }) | undefined;
  /** The latest intervals that had traffic. Only their mean is used, because bytes arrive in bursts after a loss. */
  traffic: readonly TrafficSample[];
  probe: BandwidthProbe | undefined;
}

/** The bytes that a link has carried during an interval of `ms` milliseconds. */
export interface TrafficSample extends LinkCounts {
  readonly ms: number;
}

/** Measures the throughput between this follower and the other followers, by having them echo rounds of test data. */
export interface BandwidthProbe {
  /** The throughput of the link to the leader. */
  bytesPerSecond: number;
  /** The current round. The early rounds are small, and the last one decides whether the followers are faster. */
  round: number;
  /** The total size of the rounds so far, per follower. Excludes the echoed bytes that the last round sends again. */
  sentBytes: number;
  /** By rank, how many bytes each follower has echoed. */
  readonly returned: Map<number, number>;
  /** The ranks of the followers that have the state. */
  readonly holders: Set<number>;
}

/** How many bytes a link has received from its peer, and how many sent bytes the peer has acknowledged. */
export interface LinkCounts {
  readonly receivedBytes: number;
  readonly acknowledgedBytes: number;
}

/** The receiver's side of a state transfer (state-transfer.ts). */
class IncomingTransfer {
  /** The number of the current attempt. Messages and inputs with a different number are stale. */
  transfer = 0;
  donor: NodeId | undefined;
  /** The donor's first message, which says at which position in the message order the state was captured. */
  head: Extract<ControlBody, { kind: 'state-head' }> | undefined;
  /** Whether the last chunk has arrived. */
  isComplete = false;
  /** How far the application has come with this state. A restore that fails goes back to `none`. */
  restore: 'none' | 'running' | 'done' = 'none';
  /** How many bytes have arrived that the application has not read yet. */
  unreadBytes = 0;
  /** When the transfer last made progress. The donor times out `stateTimeoutMs` later. */
  heardAt: Millis = 0;
  /** Set if the donor has been pinged since the last progress. See `onTransferAdvance`. */
  ping: 'sent' | 'answered' | undefined;
  /** Since when this member has had no prospect of finding a donor. See `askDonor`. */
  aloneSince: Millis | undefined;
  /** The members that have refused or timed out. The set is cleared when no other donor is left to try. */
  readonly refused = new Set<NodeId>();
  /** The members that have responded in this view that they have no state. */
  readonly stateless = new Set<NodeId>();
  /** The members that have responded in this view that their state lacks a message. */
  readonly skippers = new Set<NodeId>();
  /** Whether no other member has a state, so that only the donor's position in the message order is taken over. */
  isBare = false;
}

/** The donor's side of state transfers (state-transfer.ts). */
class DonorState {
  readonly donations = new Map<number, Donation>();
  /** Requests for the state that have not been started yet. At most `stateDonationsMax` donations run at a time. */
  requests: { readonly from: Address; readonly transfer: number; readonly needsAll: boolean }[] = [];
  nextId = 1;
}

/** A transfer of the state to one new member. */
export interface Donation {
  readonly id: number;
  readonly to: Address;
  /** The receiver's number for this transfer. In contrast, `id` is local to the donor. */
  readonly transfer: number;
  /** How many more bytes the receiver allows the donor to send. */
  credit: number;
  /** The parts of the state that have been captured but not sent yet. */
  readonly slices: { readonly bytes: Uint8Array; readonly isLast: boolean }[];
  /** Whether the application has been asked for the next chunk (the effect `draw`) and has not provided it yet. */
  isDrawing: boolean;
}

/** The progress of a graceful leave (lifecycle.ts). */
interface LeaveState {
  /**
   * - `requested`: the member sends its remaining messages, and then asks for a view without it.
   * - `overdue`: the leave has timed out. The member no longer waits for its messages, but still votes for that view.
   * - `backlog-dropped`: it has reset its links and given up its queued messages, so that its vote gets through.
   */
  stage: 'none' | 'requested' | 'overdue' | 'backlog-dropped';
  /** Whether this member still has to pass on the state, because no remaining member has it yet. */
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

/** The events that the driver (group.ts) passes to a member's state machine. */
export type Input =
  | { readonly type: 'message'; readonly from: Address; readonly message: GroupMessage }
  /** The link to this peer was reset, so messages may have been lost. */
  | { readonly type: 'reset'; readonly peer: Address }
  /** Data in flight to or from this peer has made progress. */
  | { readonly type: 'advance'; readonly peer: Address }
  /** The response to the effect `track`. */
  | { readonly type: 'drained'; readonly peer: Address }
  /** The response to the effect `count`. */
  | { readonly type: 'counted'; readonly counts: LinkCounts }
  /** The links report that this peer may have failed. `isRefused` means that its port is closed. */
  | { readonly type: 'trouble'; readonly peer: Address; readonly isRefused: boolean }
  /** The failure detector suspects a member. `trust` withdraws the suspicion. */
  | { readonly type: 'suspect'; readonly member: NodeId }
  | { readonly type: 'trust'; readonly member: NodeId }
  /** The application has declared these members dead. */
  | { readonly type: 'down'; readonly members: readonly NodeId[] }
  /** Joins through the seeds. If no member is found, `founding` says whether this node creates the group. */
  | { readonly type: 'join'; readonly seeds: readonly Address[]; readonly founding: Founding }
  /** Replaces the arguments of `join`, because a lookup has found further seeds. */
  | { readonly type: 'seeds'; readonly seeds: readonly Address[]; readonly founding: Founding }
  /** Cancels the join. If the group has already added this member, the member leaves. */
  | { readonly type: 'cancel-join' }
  /** Addresses where members of this or another group of the same name may be. */
  | { readonly type: 'contacts'; readonly addresses: readonly Address[] }
  | { readonly type: 'leave' }
  /** The timeout of a leave has expired, possibly before the leave could begin. */
  | { readonly type: 'leave-overdue' }
  /** Triggers a step that sends the queued messages. This is unrelated to the flush of a view change. */
  | { readonly type: 'flush' }
  /** The next chunk of a captured state, in response to the effect `draw`. */
  | { readonly type: 'chunk'; readonly donation: number; readonly bytes: Uint8Array; readonly isLast: boolean }
  /** With `hasSkipped`, the state was not captured because it lacks a message. */
  | { readonly type: 'capture-failed'; readonly donation: number; readonly hasSkipped: boolean }
  /** The application has started to restore the received state. */
  | { readonly type: 'restoring'; readonly transfer: number }
  /** The application has processed this many more bytes of the received state. */
  | { readonly type: 'consumed'; readonly transfer: number; readonly bytes: number }
  | { readonly type: 'restored'; readonly transfer: number; readonly isOk: boolean; readonly reason: string }
  /** Starts a comparison of the members' states. */
  | { readonly type: 'verify'; readonly round: number }
  /** The response to the effect `digest`. The digest is undefined if the application could not provide a state. */
  | { readonly type: 'digested'; readonly mark: Mark; readonly digest: number | undefined };

export type JoinFailure =
  | { readonly kind: 'refused'; readonly reason: JoinRefusal }
  | { readonly kind: 'state'; readonly reason: string };

/** The actions that a step asks the driver to perform. The driver performs them in the order they were emitted. */
export type Effect =
  /** With `isRetry`, the message may be dropped if older messages to this peer are still queued. */
  | { readonly type: 'send'; readonly to: Address; readonly message: GroupMessage; readonly isRetry?: boolean }
  /** Sends the same message to several members. */
  | { readonly type: 'fan-out'; readonly to: readonly Address[]; readonly message: GroupMessage }
  | { readonly type: 'deliver'; readonly batch: Batch }
  /** The machine no longer needs the bytes of these messages. */
  | { readonly type: 'free'; readonly frames: readonly Uint8Array[] }
  | { readonly type: 'view'; readonly change: ViewChange }
  | { readonly type: 'stable'; readonly sequence: number }
  /** The messages up to this one are delivered here, and survive the loss of any minority. */
  | { readonly type: 'secured'; readonly sequence: number }
  /**
   * Messages are held up: by a view change (`flush`), by the loss of the majority (`minority`), by a full send queue
   * (`flow`), or because the group is not open (`too-few`).
   */
  | { readonly type: 'blocked'; readonly reason: 'flush' | 'minority' | 'flow' | 'too-few' }
  /** This group was fenced, and its members now join the group at the address `to`. */
  | { readonly type: 'yielded'; readonly view: number; readonly to: Address }
  | { readonly type: 'unblocked' }
  | { readonly type: 'excluded'; readonly view: number }
  | { readonly type: 'joined' }
  | { readonly type: 'join-failed'; readonly failure: JoinFailure }
  /** The search for the group has ended, and no group has added this member. */
  | { readonly type: 'join-cancelled' }
  /** This member ends before a new member has received the state from it. */
  | { readonly type: 'transfer-unfinished' }
  /** This member ends although the others have not confirmed its leave with a new view. */
  | { readonly type: 'leave-unconfirmed' }
  /**
   * This member has left. The others may lack `unsentCount` of its messages, starting at the request number
   * `firstUnsent`. `isDropped` means that these include messages that this member has already delivered.
   */
  | { readonly type: 'left'; readonly firstUnsent: number; readonly unsentCount: number; readonly isDropped: boolean }
  /**
   * The waiting multicasts were discarded unsent, because the new group still has too few members. `lastPosted` is the
   * new number of the last posted message, or 0 if there is none.
   */
  | { readonly type: 'discarded'; readonly members: number; readonly needed: number; readonly lastPosted: number }
  /** This member's requests before `next` were delivered here, or are included in the received state. */
  | { readonly type: 'covered'; readonly next: number }
  /** Asks the failure detector to check a member, which is silent or, with `isRefused`, has a closed port. */
  | { readonly type: 'hint'; readonly member: NodeId; readonly isRefused?: boolean }
  /** Tells the failure detector which members to monitor. */
  | { readonly type: 'watch'; readonly members: ViewChange['view']['members'] }
  /** Asks for the input `drained` once all messages sent so far have left the queue to this peer. */
  | { readonly type: 'track'; readonly peer: Address }
  /** Asks for the input `counted`, with the bytes that the link to this peer has carried. */
  | { readonly type: 'count'; readonly peer: Address }
  /** Drops the link to this peer, together with all messages that are queued for it. */
  | { readonly type: 'forget'; readonly peer: Address }
  /** Captures the application's state as it is now. With `needsAll`, fails if the application has skipped a message. */
  | { readonly type: 'capture'; readonly donation: number; readonly needsAll: boolean }
  /** Asks for the next chunk of a captured state, which arrives as the input `chunk`. */
  | { readonly type: 'draw'; readonly donation: number }
  | { readonly type: 'end-capture'; readonly donation: number }
  /**
   * Starts to restore a state, and replaces any earlier restore. If no member has a state, `missedCount` is set to the
   * number of earlier messages that the application may have missed.
   */
  | { readonly type: 'restore'; readonly transfer: number; readonly missedCount?: number }
  | { readonly type: 'restore-chunk'; readonly transfer: number; readonly bytes: Uint8Array; readonly isLast: boolean }
  | { readonly type: 'restore-abort'; readonly transfer: number }
  /** Calculates the digest (a hash) of the application's state as it is now, for the comparison at `mark`. */
  | { readonly type: 'digest'; readonly mark: Mark }
  /** A member has responded to the input `verify`. */
  | { readonly type: 'verify-answer'; readonly member: NodeId; readonly response: DigestResponse }
  /** A state transfer has finished. The next delivery is the message after `sequence`. */
  | { readonly type: 'state'; readonly sequence: number; readonly view: number; readonly hash: HashState }
  | { readonly type: 'log'; readonly event: string; readonly fields: Readonly<Record<string, string | number>> };

export function isLeaveOverdue({ leave }: GroupState): boolean {
  return leave.stage === 'overdue' || leave.stage === 'backlog-dropped';
}

export function emit(group: GroupState, effect: Effect): void {
  group.effects.push(effect);
}

/**
 * Sends a control message, stamped with this member's group and view, or with zeros if it has no view. With `isRetry`,
 * the message may be dropped if older messages to that peer are still queued.
 */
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
const rateLimitSubjectsMax = 1_024;

/**
 * A rate limiter that prevents floods of repeated requests and responses. Returns true, and records the time, unless it
 * has already returned true for the same `subject` within the last `intervalMs`.
 */
export function tryRepeat({ lastActionAt, now }: GroupState, subject: string, intervalMs = rateLimitMs): boolean {
  const last = lastActionAt.get(subject);
  if (last !== undefined && now - last < intervalMs) return false;
  // Reinsert the subject, so that the map's first entry is the oldest and can be evicted.
  lastActionAt.delete(subject);
  lastActionAt.set(subject, now);
  if (lastActionAt.size > rateLimitSubjectsMax) lastActionAt.delete(lastActionAt.keys().next().value as string);
  return true;
}

/** The timestamps from which `lagOf` in status.ts detects a lagging member. They are set only while it is joined. */
interface ProgressState {
  /** When the last message from the leader arrived. */
  heardAt?: Millis | undefined;
  /** Since when this member's messages have been waiting without the leader ordering any of them. */
  unorderedSince?: Millis | undefined;
  /** Set while ordered messages wait for delivery: the last delivered sequence number, and when the wait began. */
  undelivered?: { readonly after: number; readonly since: Millis } | undefined;
}
