// The protocol of one group member, as a deterministic state machine. It performs no I/O and reads no clock: group.ts
// passes inputs and the time to `step`, and performs the effects that `step` returns. PROTOCOL.md describes the
// protocol, and docs/adr/0008-view-change.md the reasons for its design.
//
// This file mostly dispatches. The data is in state.ts, and the rules are functions in multicast/, views/ and
// transfer/. Each step has three stages:
// 1. `handleInput` handles each input. Messages go through `receive`, which checks the sender's group and view, and
//    normally on to `handleInView`.
// 2. `onDeadline` handles each timer that has expired.
// 3. `endStep` does the work that has become possible, such as ordering and delivering messages, in one batch.
//
// A "view" is a numbered list of members. A member's "rank" is its index in the list, and rank 0 is the leader. Every
// message carries the id of its sender's view (`epoch`), and a hash that identifies the group (`lineage`). A member's
// life goes like this:
// - It asks to join. If it finds no group, its options may allow it to create ("found") one.
// - The members agree on a view that contains it. Such an agreement is a "flush", and `group.blockedAt` is set during
//   it. `group.table` is the current view, and is undefined while this node is in none.
// - It gets the application's state from another member, its "donor", for which that transfer is a "donation". It is
//   then "settled", and starts to send and deliver messages.
// - It sends the messages in its queue (`group.own`) to the leader as `request`. The leader numbers them, and sends
//   them to all as `ordered`. Members keep them in `group.log`, and respond with `ack`. A member that has missed some
//   asks for them with `need`.
// - It leaves through another flush. Until that is decided, it still counts towards the majority, so it has to vote.
import type { Address, Machine, Millis, NodeId, Wake } from '@grp/core';
import type { Stall } from '@grp/core/internal';
import type { DeliveredMark, GroupMember, GroupStatus, View } from '../api.ts';
import { askForGroup, askToJoin, learnSeeds, onCandidate, onRefusal } from '../views/founding.ts';
import { forgetMember, learnContacts, watchOutsiders } from '../views/outsiders.ts';
import { isAwaitingFounders, onFoundersDeadline, onOpenDeadline } from '../views/opening.ts';
import {
  continueFlush,
  onAccepted,
  onDown,
  onFilled,
  onFlushAdvance,
  onFlushTimeout,
  onGathered,
  onInstall,
  onNeed,
  onPromise,
  onPropose,
  onReject,
  onRetry,
  onSync,
  propose,
  proposeIfDue,
} from '../views/flush.ts';
import { onDrained } from '../views/fills.ts';
import { onOutdatedDeadline } from '../transfer/kept-state.ts';
import {
  onLeaveOverdue,
  becomeMember,
  cancelJoin,
  checkDeparture,
  continueTransfer,
  declineMembership,
  dropBacklog,
  acceptExclusion,
  endSearch,
  endUnconfirmed,
  foundGroup,
  joinGroup,
  leaveGroup,
  leaveWhenSent,
  mayBeCounted,
  onDepartureMessage,
  onDonorDeadline,
  onLeaveDeadline,
  replaceOutdatedState,
  updateSeeds,
} from '../views/lifecycle.ts';
import { askToVerify, onDigested, onMark, onVerifyRequest } from '../transfer/marks.ts';
import {
  continueAfterLoss,
  onMeetDeadline,
  onPresence,
  onPresenceOutside,
  onRecover,
  notifyOutsider,
} from '../views/meeting.ts';
import {
  askToLeave,
  countedMembers,
  findMembers,
  isOut,
  markFailedAt,
  noteRunning,
  onApplication,
  suspect,
  trust,
} from '../views/membership.ts';
import type { ControlMessage, GroupMessage, JoinRefusal } from './messages.ts';
import {
  confirmView,
  excuseStall,
  need,
  onAck,
  onMemberReset,
  onMulticastDeadline,
  onOrdered,
  onRequest,
  onStable,
  orderAndDeliver,
  watchQueue,
} from '../multicast/multicast.ts';
import { holdEarly, isEarlyDue, onEarlyDeadline, takeEarly } from '../multicast/early.ts';
import { isMajoritySilent, reportSecured } from '../multicast/majority.ts';
import type { ViewTable } from '../views/view-table.ts';
import { onExcluded, onOvertakeDeadline, overtakeRivals, recheckRivals, sendExcluded } from '../views/sides.ts';
import {
  checkLeader,
  onProbeDeadline,
  excludeLaggards,
  onCounted,
  onEcho,
  onLeaderAck,
  onProbe,
  onSlow,
  onProbeReset,
  slowMemberOf,
  watchFollowers,
  watchLeader,
} from '../views/slow-members.ts';
import {
  onCaptured,
  onCaptureFailed,
  onDonorAck,
  onStateChunk,
  onStateConsumed,
  onStateCredit,
  onStateHead,
  onStateRefused,
  onStateRequest,
  onStateRestored,
  onStateRestoring,
  onTransferAdvance,
  onTransferReset,
  transfersStateWith,
  startDonations,
} from '../transfer/state-transfer.ts';
import {
  drop,
  emit,
  GroupState,
  tryRepeat,
  type DeadlineKey,
  type Effect,
  type Input,
  type MachineOptions,
} from './state.ts';
import {
  isWaiting,
  joinDelayOf,
  minorityAdvice,
  type JoinDelay,
  lagOf,
  noteProgress,
  shortageOf,
  stallOf,
  statusOf,
  problemOf,
  type Shortage,
} from './status.ts';

/**
 * One member of a group. `step`, at the end of the class, runs the protocol. Most of the rest lets the driver inspect
 * the member between steps, often to tell the user why nothing is happening:
 * - `stall` says whom the member is waiting for, in any status.
 * - `trouble` says why its status is not `joined`, and `lagAt` why it makes no progress although it is joined.
 * - `joinDelay` and `shortage` each cover one case: a join that has timed out, and a group that is too small.
 */
export class GroupMachine implements Machine<Input, Effect> {
  readonly #group: GroupState;

  constructor(options: MachineOptions) {
    this.#group = new GroupState(options);
  }

  get status(): GroupStatus {
    return statusOf(this.#group);
  }

  /** Whether this member is cut off from the majority of its view, and therefore cannot multicast. */
  get isMinority(): boolean {
    return this.#group.flush.isMinority;
  }

  /** Says which members are missing while `isMinority` is true, and how the group can continue. */
  get minorityAdvice(): string {
    return minorityAdvice(this.#group);
  }

  /** Whether this member is joining, is blocked, or has messages that are not yet ordered or delivered. */
  get isWaiting(): boolean {
    return isWaiting(this.#group);
  }

  /** Whom this member is waiting for while `isWaiting` is true. Undefined if the wait will end at a known time. */
  get stall(): Stall | undefined {
    return stallOf(this.#group);
  }

  /** Explains why the join has not finished, for the error of a join that times out. */
  get joinDelay(): JoinDelay {
    return joinDelayOf(this.#group);
  }

  /** Set if the group has too few members to accept messages. */
  get shortage(): Shortage | undefined {
    return shortageOf(this.#group);
  }

  /** Whether messages wait despite a `shortage`, because the group is new and its other nodes are about to join. */
  get isAwaitingFounders(): boolean {
    return isAwaitingFounders(this.#group);
  }

  /** Explains why this member's status is not `joined`. Undefined if it is. */
  get trouble(): string | undefined {
    return problemOf(this.#group);
  }

  /** Explains why this member makes no progress although it is joined. Returns undefined if it is not lagging. */
  lagAt(now: Millis): string | undefined {
    return lagOf(this.#group, now);
  }

  /** Whether a state transfer to or from `peer` is in progress. A reset of that link would restart it. */
  transfersStateWith(peer: Address): boolean {
    return transfersStateWith(this.#group, peer);
  }

  /** Names the member that was recently found to be slow, and its problem. Returns undefined if there is none. */
  slowMemberAt(now: Millis): string | undefined {
    return slowMemberOf(this.#group, now);
  }

  /** Whether this member is in a group, or has heard from one during its search. */
  get isGroupFound(): boolean {
    return this.#group.table !== undefined || this.#group.search.groupHeardAt > -Infinity;
  }

  /**
   * Whether a join that fails now should first leave the group. If this node is in a view, or is about to be added to
   * one, the others would treat a silent stop as a crash. But a leave needs a majority, so a minority does not try.
   */
  mustLeaveAt(now: Millis): boolean {
    return mayBeCounted(this.#group, now) && !this.isMinority;
  }

  /** The lineage, which the group got when it was founded, in hexadecimal. It tells apart groups of the same name. */
  get foundingId(): string | undefined {
    return this.#group.table?.stamp.lineage.toString(16).padStart(8, '0');
  }

  /** The last view that was given to the application. */
  get view(): View | undefined {
    return this.#group.applicationView;
  }

  /** The addresses of the other members. Unlike `view`, they are available before this member has the state. */
  get peers(): readonly Address[] {
    return this.#group.table?.others ?? [];
  }

  get delivered(): DeliveredMark {
    const { log } = this.#group;
    return { sequence: log.delivered, orderHash: log.orderHash };
  }

  /**
   * The bytes held in memory, for metrics and tests: in the log (`rowBytes`), in this member's messages that are not
   * ordered yet (`ownBytes`), and in messages that have arrived ahead of their view (`earlyBytes`).
   */
  get queues(): { readonly rowBytes: number; readonly ownBytes: number; readonly earlyBytes: number } {
    const { log, own, early } = this.#group;
    return { rowBytes: log.bytes, ownBytes: own.waitingBytes, earlyBytes: early.bytes };
  }

  /** How many messages were dropped, by reason. */
  get drops(): Readonly<Record<string, number>> {
    return this.#group.drops;
  }

  /** Finds members by id or unique name, in the current view and in the next view if this member has accepted one. */
  findMembers(wanted: readonly string[]): GroupMember[] {
    const current = findMembers(this.#group.table?.view.members ?? [], wanted);
    // `countedMembers` is the current view plus the nodes that join with the accepted one.
    const coming = findMembers(countedMembers(this.#group), wanted).filter((member) => !current.includes(member));
    return [...current, ...coming];
  }

  /** The members that are no longer in the view, but whose addresses are still contacted in case they are running. */
  get formerMembers(): GroupMember[] {
    const { table, meeting } = this.#group;
    return [...meeting.met.values()].filter(({ id }) => table?.rankOf(id) === undefined);
  }

  /** Replaces the advice to call `group.down()` in all hints. `advise` receives the name of an unresponsive member. */
  adviseDownWith(advise: (name: string) => string): void {
    this.#group.adviseDown = advise;
  }

  /** Whether the member `id` is in the view and is not considered failed. */
  hears(id: NodeId): boolean {
    return this.#group.table?.rankOf(id) !== undefined && !isOut(this.#group, id);
  }

  isDeclaredDead(id: NodeId): boolean {
    return this.#group.meeting.departed.get(id) === 'dead';
  }

  /** Whether the application has skipped a message since it last restored a state. */
  get hasSkipped(): boolean {
    return this.#group.hasSkipped;
  }

  /** Records that the application has skipped a delivered message, because it could not be decoded. */
  noteSkipped(): void {
    this.#group.hasSkipped = true;
    drop(this.#group, 'undecoded');
  }

  /** Counts a received message that could not be used. */
  noteDropped(why: string): void {
    drop(this.#group, why);
  }

  /**
   * Queues a message, which the next step sends. The caller triggers that step with the input `flush`, as in flushing a
   * buffer. Returns the message's request number, or undefined if the queue is full.
   */
  post(payload: Uint8Array): number | undefined {
    return this.#group.own.append(payload);
  }

  /**
   * Records that a queued message comes from `multicast()` rather than `post()`, so that its sender needs the effect
   * `secured`. If the expected members of a new group do not arrive in time, such messages are discarded, whereas
   * posted messages stay queued.
   */
  noteMulticast(number: number): void {
    this.#group.majority.hasMulticast = true;
    if (this.isAwaitingFounders) this.#group.opening.waitingMulticasts.add(number);
  }

  step(inputs: readonly (Input | Wake)[], now: Millis): readonly Effect[] {
    const group = this.#group;
    const { deadlines } = group;
    group.now = now;
    // Report a full queue before this step makes room in it. Otherwise, a caller whose `post` was refused would never
    // get the event `unblocked` that it is waiting for.
    watchQueue(group);
    for (const input of inputs) handleInput(group, input);
    for (let key = deadlines.takeDue(now); key !== undefined; key = deadlines.takeDue(now)) onDeadline(group, key);
    endStep(group);

    // Update the timestamps and timers that detect a lagging member, a slow leader and unused links.
    noteProgress(group);
    watchLeader(group);
    watchOutsiders(group);

    const { effects } = group;
    group.effects = [];
    return effects;
  }

  nextDeadline(): Millis | undefined {
    return this.#group.deadlines.earliest();
  }
}

function handleInput(group: GroupState, input: Input | Wake): void {
  switch (input.type) {
    case 'message':
      return receive(group, input.from, input.message);
    case 'flush': // `post` has queued messages (this is not a view change)
    case 'wake': // a deadline is due
      return; // These inputs only trigger a step. The deadlines and `endStep` do the work.
    case 'join':
      return joinGroup(group, input.seeds, input.founding);
    case 'seeds':
      return updateSeeds(group, input.seeds, input.founding);
    case 'cancel-join':
      return cancelJoin(group);
    case 'contacts':
      learnContacts(group, input.addresses);
      return learnSeeds(group, input.addresses);
    case 'leave':
      return leaveGroup(group);
    case 'leave-overdue':
      return onLeaveOverdue(group);
    case 'suspect':
      return suspect(group, input.member);
    case 'trust':
      return trust(group, input.member);
    case 'down':
      return onDown(group, input.members);
    case 'reset':
      return onReset(group, input.peer);
    case 'advance':
      return onAdvance(group, input.peer);
    case 'drained':
      // The messages that the effect `track` asked about are no longer in flight to this peer.
      return onDrained(group, input.peer);
    case 'counted':
      // How many bytes the link to the leader has carried. The effect `count` asked for this, to measure its speed.
      return onCounted(group, input.counts);
    case 'trouble':
      return hintAt(group, input.peer, { isRefused: input.isRefused });
    default:
      return handleStateInput(group, input);
  }
}

/** Handles the inputs that concern capturing, restoring and comparing the application's state. */
function handleStateInput(group: GroupState, input: Input): void {
  switch (input.type) {
    case 'chunk':
      return onCaptured(group, input.donation, input.bytes, input.isLast);
    case 'capture-failed':
      return onCaptureFailed(group, input);
    case 'restoring':
      return onStateRestoring(group, input.transfer);
    case 'consumed':
      return onStateConsumed(group, input.transfer, input.bytes);
    case 'restored':
      return onRestored(group, input);
    case 'verify':
      return askToVerify(group, input.round);
    case 'digested':
      return onDigested(group, input.mark, input.digest);
    default:
      return;
  }
}

/**
 * Runs after the inputs and deadlines of a step. Orders and delivers messages, and advances state transfers, flushes
 * and leaves. Repeats itself if that has changed the view or settled the member, because more work may then be
 * possible.
 *
 * With `quorum: 'none'`, both sides of a partition can continue. When they meet again, one has to give up its view and
 * join the other. A side yields only to a newer view, so that they cannot both yield. But the side that should continue
 * is the stronger one: the one that has ordered any messages, or else is open for messages, or else is larger. If its
 * view is the older one, it "overtakes" the members of the other side, its "rivals". For example, three members in view
 * 5 meet one in view 6. The three install views 6 and 7, and then the single member yields.
 */
function endStep(group: GroupState): void {
  const { table, isSettled } = group;
  orderAndDeliver(group);
  startDonations(group);
  continueTransfer(group);

  // Change the view.
  recheckRivals(group); // yields if this side is no longer the stronger one
  proposeIfDue(group);
  continueFlush(group);
  continueAfterLoss(group); // continues as a new group if the majority is lost for good
  overtakeRivals(group); // tells the overtaken rivals to yield, and schedules a view change for the rest

  leaveWhenSent(group);
  checkDeparture(group);

  // Replay the messages that arrived ahead of their view, if that view is now installed.
  const isDue = isEarlyDue(group);
  if (isDue) for (const { from, message } of takeEarly(group)) receive(group, from, message);
  if (isDue || group.table !== table || group.isSettled !== isSettled) endStep(group);
}

/** Routes a received message according to how the sender's group and view relate to this member's. */
function receive(group: GroupState, from: Address, message: GroupMessage): void {
  // These kinds come first, because they are meaningful even if the sender and the receiver share no view.
  switch (message.kind) {
    case 'join':
      return isOfOtherCluster(group, message) ? drop(group, 'another cluster') : onJoin(group, from, message);
    case 'join-refused':
      return onJoinRefused(group, from, message.reason);
    case 'presence':
      // A group announces that it exists, to a joining node or to another group of the same name.
      if (isOfOtherCluster(group, message)) return drop(group, 'another cluster');
      if (group.phase === 'joining') return onPresenceOutside(group, from, message);
      if (message.lineage !== group.table?.stamp.lineage) return onPresence(group, from, message);
      break;
    case 'excluded':
      return onExcluded(group, from, message);
    case 'install':
      return onDecided(group, from, message);
    case 'propose':
      catchUp(group, from, message);
      break;
    default:
      break;
  }

  // Everything else is handled normally only if it comes from a member of this view, and was sent in this view.
  const { table } = group;
  if (table === undefined) return receiveWithoutView(group, from, message);
  if (message.lineage !== table.stamp.lineage) return receiveFromOtherGroup(group, from, message);
  const rank = table.rankAt(from);
  // How many views the sender is behind this member. The lag is negative if the sender is ahead.
  const lag = table.view.id - message.epoch;
  // Hold messages of the next view before checking the rank, because their sender may be joining with that view.
  if (lag === -1) return holdEarly(group, from, message);
  if (rank === undefined) return respondToUnknownPeer(group, from, lag, table);
  if (lag < -1) return need(group, from); // asks the sender for the missed messages and the next view
  if (lag > 0) return receiveFromEarlierView(group, from, message);

  group.multicast.isHeardFrom[rank] = true;
  if (rank === 0) group.progress.heardAt = group.now;
  handleInView(group, rank, from, message);
}

/** Handles a message that a member of this view has sent in this view. */
function handleInView(group: GroupState, rank: number, from: Address, message: GroupMessage): void {
  switch (message.kind) {
    case 'request':
      return onRequest(group, rank, from, message);
    case 'ordered':
      // A frame that extends the log during a flush fills in missing messages. That is progress, so `onFilled`
      // postpones the flush's timeouts.
      if (group.blockedAt !== undefined && message.first === group.log.received + 1) onFilled(group, from);
      onTransferAdvance(group, from);
      return onOrdered(group, from, message);
    case 'ack':
      // An `ack` is also the response to a ping, which each of the next three functions may be waiting for.
      noteRunning(group, rank);
      onDonorAck(group, from);
      if (rank === 0) onLeaderAck(group);
      return onAck(group, rank, message);
    case 'stable':
      return onStable(group, from, message);
    case 'resend':
      return group.own.resend();
    case 'need':
      // The sender asks for the messages after `received`, the last one that it has.
      return onNeed(group, from, message.epoch, message.received);
    case 'leave':
      // With `isGone`, the sender has already dropped out and will not vote, so treat it as failed.
      return message.isGone ? markFailedAt(group, rank) : askToLeave(group, message.id);
    // The flush is single-decree Paxos: `propose` and `promise` are phase 1, and `sync` and `accepted` are phase 2.
    case 'propose':
      return onPropose(group, rank, from, message);
    case 'promise':
      return onPromise(group, rank, from, message);
    case 'reject':
      return onReject(group, message);
    case 'sync':
      return onSync(group, from, message);
    case 'accepted':
      return onAccepted(group, rank, message);
    default:
      return handleRareInView(group, rank, from, message);
  }
}

/** Continues `handleInView` for the less frequent kinds of message. */
function handleRareInView(group: GroupState, rank: number, from: Address, message: GroupMessage): void {
  const member = group.table?.view.members[rank]?.id;
  if (member === undefined) return;
  switch (message.kind) {
    case 'probe':
      return onProbe(group, from, message);
    case 'echo':
      // The response to `probe`. If the sender has the state, a member whose own state is outdated can now replace it.
      if (message.hasState) replaceOutdatedState(group);
      return onEcho(group, rank, message);
    case 'recover':
      // The majority is lost for good, so one survivor must continue as a new group. The sender lacks the application's
      // state, and passes that task on to this member.
      return onRecover(group);
    case 'dead':
      // A member has been declared dead. Stop waiting for it or, if it has left the view, stop contacting its address.
      if (group.flush.isMinority && isOut(group, message.id) && group.table?.rankOf(message.id) !== undefined) {
        return onDown(group, [message.id]);
      }
      return forgetMember(group, message.id, 'dead');
    // The next three kinds compare the members' states. A member sends the request to the leader, which tells all
    // members after which message (the "mark") to take a digest of their state. They send their answers to the asker.
    case 'verify-request':
      return onVerifyRequest(group, member, message.round);
    case 'verify-mark':
      return rank === 0 ? onMark(group, message) : undefined;
    case 'verify-answer':
      return emit(group, { type: 'verify-answer', member, response: message });
    default:
      return handleTransferMessage(group, from, message);
  }
}

/** Handles the messages of a state transfer. */
function handleTransferMessage(group: GroupState, from: Address, message: GroupMessage): void {
  switch (message.kind) {
    case 'state-request':
      return onStateRequest(group, from, message);
    case 'state-credit':
      return onStateCredit(group, from, message);
    case 'state-head':
      return onStateHead(group, from, message);
    case 'state-chunk':
      return onStateChunk(group, from, message);
    case 'state-refused':
      return onStateRefused(group, from, message);
    default:
      return;
  }
}

/** Handles an expired timer. */
function onDeadline(group: GroupState, key: DeadlineKey): void {
  switch (key) {
    case 'ack': // a follower's delayed acknowledgement is due
    case 'stable': // the leader's delayed announcement of what all members have is due
      return onMulticastDeadline(group, key);
    case 'heartbeat': // periodic, at the leader
      watchFollowers(group);
      if (isMajoritySilent(group)) propose(group, 'no majority acknowledges');
      return onMulticastDeadline(group, key);
    case 'leader': // a follower with unordered messages checks whether the leader is too slow
      return checkLeader(group);
    case 'probe': // a round of that check's bandwidth measurement has timed out
      return onProbeDeadline(group);
    case 'gather': // the time for collecting joins and leaves into one view change is over
      return onGathered(group);
    case 'slow': // flow control is still keeping the leader from ordering messages
      return onSlow(group);
    case 'retry': // the proposer of a flush asks again, or a member starts a new ballot
      excludeLaggards(group);
      return onRetry(group);
    case 'flush': // another member's flush has taken too long, so this member takes it over
      return onFlushTimeout(group);
    case 'early': // messages of the next view are still waiting for that view
      return onEarlyDeadline(group);
    default:
      return onLifecycleDeadline(group, key);
  }
}

/**
 * Handles the deadlines for joining, meeting other groups, and leaving.
 *
 * A leave that has timed out is "overdue". Simply stopping would look like a crash, so the member takes a little longer
 * to vote for the view without itself. Links deliver in order, so that vote may be stuck behind queued messages.
 */
function onLifecycleDeadline(group: GroupState, key: DeadlineKey): void {
  switch (key) {
    case 'join': // the next round of join requests is due, after which a candidate may create the group
      if (group.search.isCancelled) return endSearch(group);
      return askForGroup(group) ? foundGroup(group) : undefined;
    case 'open': // the group has had enough members for long enough, and starts to accept messages
      return onOpenDeadline(group);
    case 'founders': // the expected members of a new group have not joined in time
      return onFoundersDeadline(group);
    case 'receipts': // no running group has found this new one
      return reportSecured(group);
    case 'meet': // periodic: announces this group to nodes outside it
      return onMeetDeadline(group);
    case 'overtake': // the next view change to overtake a rival is due (see `endStep`)
      return onOvertakeDeadline(group);
    case 'recover': // a minority has waited long enough for another survivor
      return; // This deadline only triggers a step, at whose end `continueAfterLoss` runs.
    case 'outdated': // a member with an outdated state asks the others again who has the state
      return onOutdatedDeadline(group);
    case 'donor': // a new member checks whether its donor has timed out, or looks for one again
      return onDonorDeadline(group);
    case 'leave': // a leaving member repeats its request, or the view that confirms it
      return onLeaveDeadline(group);
    case 'backlog': // an overdue leaver may drop such a backlog, so that its vote gets through
      return dropBacklog(group);
    case 'last-vote': // its extra time is over, so it stops although the others have not confirmed the leave
      return endUnconfirmed(group);
    default:
      // The remaining keys are `forget ADDRESS`, for a former member, and `unused ADDRESS`, for a node outside the view
      // that has not been sent anything for a while. Both drop the link to that address.
      return emit(group, { type: 'forget', peer: key.slice(key.indexOf(' ') + 1) as Address });
  }
}

/**
 * Whether the sender and this member both have a cluster label, and the labels differ. Only `join` and `presence` carry
 * a label, because only they can lead a node into a group.
 */
function isOfOtherCluster({ options }: GroupState, { label }: { readonly label?: string | undefined }): boolean {
  return label !== undefined && label !== (options.label ?? label);
}

/** Handles a message while this node is in no view, for example because it is joining or departing. */
function receiveWithoutView(group: GroupState, from: Address, message: GroupMessage): void {
  const { phase } = group;
  onDepartureMessage(group, from, message);
  // Before it adds a node, the proposer sends it `propose` to check that it still wants to join.
  if (message.kind === 'propose' && phase === 'joining') askToJoin(group, from, message);
  // If the message is about a view that lists this node, tell the sender not to wait for it.
  if (phase !== 'departing') declineMembership(group, from, message);
}

function receiveFromOtherGroup(group: GroupState, from: Address, message: GroupMessage): void {
  drop(group, 'another group');
  declineMembership(group, from, message);
}

/**
 * Responds to a node of this group that is not in this member's view. If the node has a newer view, this member asks to
 * catch up (`need`). Otherwise, it tells the node that it has been excluded. `tryRepeat` is a rate limiter, which
 * returns false if it has just allowed an action with the same key.
 */
function respondToUnknownPeer(group: GroupState, from: Address, lag: number, table: ViewTable): void {
  if (lag < 0) return need(group, from);
  if (tryRepeat(group, `excluded ${from}`)) sendExcluded(group, table, from);
}

/**
 * Handles a message that a current member has sent in an earlier view. Most are stale and are ignored. If the message
 * shows that the sender is stuck in that view, this member sends it the missing messages and the current view, at a
 * limited rate.
 */
function receiveFromEarlierView(group: GroupState, from: Address, message: GroupMessage): void {
  const { kind } = message;
  // A state transfer continues across view changes.
  if (kind.startsWith('state-')) return handleTransferMessage(group, from, message);
  if (kind === 'dead') return forgetMember(group, message.id, 'dead');
  // These kinds are often still in flight when a view ends, so they do not show that the sender is stuck.
  if (kind === 'ordered' || kind === 'request' || kind === 'accepted') return;
  const isBehind = kind === 'need' || kind === 'propose' || kind === 'promise';
  if (isBehind && tryRepeat(group, `help ${from}`)) {
    // All three kinds carry `received`, the sender's last message. The test only narrows the type.
    onNeed(group, from, message.epoch, 'received' in message ? message.received : Infinity);
  }
}

/** Installs the view that a `propose` carries as `current`, in case this member has missed its `install`. */
function catchUp(group: GroupState, from: Address, message: Extract<ControlMessage, { kind: 'propose' }>): void {
  const { table } = group;
  const { lineage, current } = message;
  if (table === undefined) becomeMember(group, lineage, current);
  else if (lineage === table.stamp.lineage && current.epoch === table.view.id + 1) onInstall(group, from, current);
}

/** Handles `install`, which announces a decided view. It may be this member's first view. */
function onDecided(group: GroupState, from: Address, message: Extract<ControlMessage, { kind: 'install' }>): void {
  const { lineage, proposal } = message;
  const { table, self } = group;
  if (table === undefined) {
    becomeMember(group, lineage, proposal);
    // If the view lists this node but the node has not entered it, the node must say so, or the group would wait.
    return group.phase === 'joining' ? declineMembership(group, from, message) : undefined;
  }
  if (lineage !== table.stamp.lineage) return receiveFromOtherGroup(group, from, message);
  // This member already has the view. The sender has missed the confirmation, or is using `install` as a ping.
  if (proposal.epoch <= table.view.id) return confirmView(group, table, from);
  const isNewcomer = proposal.members.some(({ id, isJoiner }) => isJoiner && id === self.id);
  if (isNewcomer) {
    // The others have excluded this member without its noticing, and have already added it again.
    acceptExclusion(group, proposal.epoch - 1);
    return becomeMember(group, lineage, proposal);
  }
  if (proposal.epoch > table.view.id + 1) return need(group, from);
  onInstall(group, from, proposal);
}

/**
 * Handles another node's request to join. A joining node also remembers the sender as a candidate. A member
 * tells the sender that the group exists, so that it does not create a second one.
 */
function onJoin(group: GroupState, from: Address, message: Extract<ControlMessage, { kind: 'join' }>): void {
  if (message.member.id === group.self.id) return;
  if (group.phase === 'joining') onCandidate(group, from, message);
  else if (message.group === group.options.group) {
    notifyOutsider(group, message.member.address);
  }
  // Refuse the node's application for membership, or pass it on for the next view change.
  onApplication(group, from, message);
}

function onJoinRefused(group: GroupState, from: Address, reason: JoinRefusal): void {
  if (group.phase !== 'joining') return;
  const finalReason = onRefusal(group, from, reason);
  if (finalReason === undefined || group.search.isCancelled) return;

  // A final refusal ends a first join. An excluded member keeps asking instead. It reports only that another node has
  // taken its name in the meantime, and reports that once.
  if (!group.wasExcluded) endSearch(group);
  else if (finalReason === 'name-taken' && !group.search.isNameTaken) group.search.isNameTaken = true;
  else return;
  emit(group, { type: 'join-failed', failure: { kind: 'refused', reason: finalReason } });
}

/** Handles the end of the application's restore. If it has failed, the join fails and this member leaves. */
function onRestored(group: GroupState, { transfer, isOk, reason }: Extract<Input, { type: 'restored' }>): void {
  // The result is false only if the restore of the current transfer has failed.
  if (onStateRestored(group, transfer, isOk)) return;
  emit(group, { type: 'join-failed', failure: { kind: 'state', reason } });
  leaveGroup(group);
}

/**
 * Called when data in flight to or from `peer` has made progress. On a slow link, one long message can take longer than
 * any timeout, so this postpones the timeouts that are waiting for that peer.
 */
function onAdvance(group: GroupState, peer: Address): void {
  group.advancedAt = group.now;
  excuseStall(group, peer); // at the leader, may restart the wait for the slowest member's acks
  onFlushAdvance(group, peer);
  onTransferAdvance(group, peer);
}

/** Called when the link to `peer` was reset, which may have lost messages in both directions. */
function onReset(group: GroupState, peer: Address): void {
  onProbeReset(group, peer);
  onMemberReset(group, peer);
  group.fills.delete(peer); // a retransmission to this peer may have been lost, so allow it to be repeated
  onTransferReset(group, peer);
  // A reset does not prove that the peer's port is closed, because links also reset a stream that is merely silent.
  hintAt(group, peer, { isRefused: false });
}

/** Asks the failure detector to check the member at `peer`. `isRefused` means that its port is closed. */
function hintAt(group: GroupState, peer: Address, { isRefused }: { readonly isRefused: boolean }): void {
  const { table } = group;
  const member = table?.view.members[table.rankAt(peer) ?? -1];
  if (member !== undefined) emit(group, { type: 'hint', member: member.id, isRefused });
}
