import type { Address, Machine, Millis, NodeId, Wake } from '@grp/core';
import type { Stall } from '@grp/core/edge';
import type { DeliveredMark, GroupMember, GroupStatus, View } from '../api.ts';
import {
  askForGroup,
  askToJoin,
  forgetMember,
  isAwaitingFounders,
  learnContacts,
  learnSeeds,
  onCandidate,
  onFoundersDeadline,
  onOpenDeadline,
  onRefusal,
  watchOutsiders,
} from '../views/founding.ts';
import {
  continueFlush,
  onAccepted,
  onDown,
  onDrained,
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
  proposeIfDue,
} from '../views/flush.ts';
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
  hasMoreToOrder,
  holdEarly,
  isEarlyDue,
  need,
  onAck,
  onEarlyDeadline,
  onMemberReset,
  onMulticastDeadline,
  onOrdered,
  onRequest,
  onStable,
  orderAndDeliver,
  takeEarly,
  watchQueue,
} from '../multicast/multicast.ts';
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
 * One member of a group as a deterministic machine. PROTOCOL.md describes its messages and states, and
 * docs/adr/0008-view-change.md the reasons. Every input enters through `take`, and every message through `receive`.
 */
export class GroupMachine implements Machine<Input, Effect> {
  readonly #group: GroupState;

  constructor(options: MachineOptions) {
    this.#group = new GroupState(options);
  }

  get status(): GroupStatus {
    return statusOf(this.#group);
  }

  /** This member is cut off from the majority, so it sends no messages. */
  get isMinority(): boolean {
    return this.#group.flush.isMinority;
  }

  /** Who is missing while `isMinority`, and how the group can continue. */
  get minorityAdvice(): string {
    return minorityAdvice(this.#group);
  }

  /** Whether this member joins, is blocked, or has messages that it cannot deliver yet. */
  get isWaiting(): boolean {
    return isWaiting(this.#group);
  }

  /** Whom it waits for while `isWaiting`. Undefined: the wait ends by itself at a known time. */
  get stall(): Stall | undefined {
    return stallOf(this.#group);
  }

  /** How far its join has come. */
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

  /** Why this member accepts no messages now. Undefined if it does. */
  get trouble(): string | undefined {
    return problemOf(this.#group);
  }

  /** Why this member stays behind, although it is joined. Undefined if it does not. */
  lagAt(now: Millis): string | undefined {
    return lagOf(this.#group, now);
  }

  /** Whether a reset of this link would restart a transfer of the state. */
  transfersStateWith(peer: Address): boolean {
    return transfersStateWith(this.#group, peer);
  }

  /** Which other member is slow, in words. */
  slowMemberAt(now: Millis): string | undefined {
    return slowMemberOf(this.#group, now);
  }

  /** Whether this member is in a group, or has heard from one while it looked for it. */
  get isGroupFound(): boolean {
    return this.#group.table !== undefined || this.#group.search.groupHeardAt > -Infinity;
  }

  /** Whether a join that fails now has to leave a group, and can. */
  mustLeaveAt(now: Millis): boolean {
    return mayBeCounted(this.#group, now) && !this.isMinority;
  }

  /** Distinguishes groups of the same name. */
  get foundingId(): string | undefined {
    return this.#group.table?.stamp.lineage.toString(16).padStart(8, '0');
  }

  get view(): View | undefined {
    return this.#group.shown;
  }

  /** The addresses of the other members, also before this one has the state. */
  get peers(): readonly Address[] {
    return this.#group.table?.others ?? [];
  }

  get delivered(): DeliveredMark {
    const { log } = this.#group;
    return { sequence: log.delivered, orderHash: log.orderHash };
  }

  /** How many bytes are kept, for metrics and for tests of the limits. */
  get queues(): { readonly rowBytes: number; readonly ownBytes: number; readonly earlyBytes: number } {
    const { log, own, early } = this.#group;
    return { rowBytes: log.bytes, ownBytes: own.waitingBytes, earlyBytes: early.bytes };
  }

  get drops(): Readonly<Record<string, number>> {
    return this.#group.drops;
  }

  /** The members with these ids or unique names. */
  findMembers(wanted: readonly string[]): GroupMember[] {
    const found = findMembers(this.#group.table?.view.members ?? [], wanted);
    const coming = findMembers(countedMembers(this.#group), wanted).filter((member) => !found.includes(member));
    return [...found, ...coming];
  }

  /** The members that the view no longer has, and whose addresses are still called. */
  get formerMembers(): GroupMember[] {
    const { table, meeting } = this.#group;
    return [...meeting.met.values()].filter(({ id }) => table?.rankOf(id) === undefined);
  }

  /** Replaces the advice to call `down` in all hints. */
  adviseDownWith(advise: (name: string) => string): void {
    this.#group.adviseDown = advise;
  }

  /** Whether this member of the view responds. */
  hears(id: NodeId): boolean {
    return this.#group.table?.rankOf(id) !== undefined && !isOut(this.#group, id);
  }

  isDeclaredDead(id: NodeId): boolean {
    return this.#group.meeting.departed.get(id) === 'dead';
  }

  /** The application has missed a delivery, so new members should take the state from another member. */
  noteUnheard(): void {
    this.#group.donor.turnedAway ??= new Set();
  }

  /** Counts a received message that could not be used. */
  noteDropped(why: string): void {
    drop(this.#group, why);
  }

  /**
   * Adds one own message to the current batch; the next `flush` input sends the batch. Returns the number of the request, or
   * undefined if the queue is full.
   */
  post(payload: Uint8Array): number | undefined {
    return this.#group.own.append(payload);
  }

  /** Marks a request as a multicast. Unlike a post, it is discarded if the members of a new group do not come. */
  noteMulticast(number: number): void {
    if (this.isAwaitingFounders) this.#group.opening.waitingMulticasts.add(number);
  }

  step(inputs: readonly (Input | Wake)[], now: Millis): readonly Effect[] {
    const group = this.#group;
    const { deadlines } = group;
    group.now = now;
    watchQueue(group); // before this step makes room, because a refused `post` waits for `unblocked`
    for (const input of inputs) take(group, input);
    for (let key = deadlines.takeDue(now); key !== undefined; key = deadlines.takeDue(now)) onDeadline(group, key);
    endStep(group);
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

function take(group: GroupState, input: Input | Wake): void {
  switch (input.type) {
    case 'message':
      return receive(group, input.from, input.message);
    case 'flush':
    case 'wake':
      return; // `endStep` does the work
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
      return onDrained(group, input.peer);
    case 'counted':
      return onCounted(group, input.counts);
    case 'trouble':
      return hintAt(group, input.peer, input.isRefused);
    default:
      return takeFromApplication(group, input);
  }
}

/** The inputs about the application's state. */
function takeFromApplication(group: GroupState, input: Input): void {
  switch (input.type) {
    case 'chunk':
      return onCaptured(group, input.donation, input.bytes, input.isLast);
    case 'capture-failed':
      return onCaptureFailed(group, input.donation);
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

/** The work at the end of each step: orders, delivers, and continues transfers, flushes and leaves. */
function endStep(group: GroupState): void {
  const { table, isSettled } = group;
  do orderAndDeliver(group);
  while (hasMoreToOrder(group));
  startDonations(group);
  continueTransfer(group);
  recheckRivals(group);
  proposeIfDue(group);
  continueFlush(group);
  continueAfterLoss(group);
  overtakeRivals(group);
  leaveWhenSent(group);
  checkDeparture(group);
  // Messages that arrived before a new view are processed after its installation.
  const isDue = isEarlyDue(group);
  if (isDue) for (const { from, message } of takeEarly(group)) receive(group, from, message);
  if (isDue || group.table !== table || group.isSettled !== isSettled) endStep(group);
}

function receive(group: GroupState, from: Address, message: GroupMessage): void {
  switch (message.kind) {
    case 'join':
      return isOfOtherCluster(group, message) ? drop(group, 'another cluster') : onJoin(group, from, message);
    case 'join-refused':
      return onJoinRefused(group, from, message.reason);
    case 'presence':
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
  const { table } = group;
  if (table === undefined) return receiveOutside(group, from, message);
  if (message.lineage !== table.stamp.lineage) return receiveOther(group, from, message);
  const rank = table.rankAt(from);
  const lag = table.view.id - message.epoch;
  if (lag === -1) return holdEarly(group, from, message); // also from members that join with the next view
  if (rank === undefined) return respondToUnknownPeer(group, from, lag, table);
  if (lag < -1) return need(group, from);
  if (lag > 0) return respondToLaggard(group, from, message);
  group.multicast.heard[rank] = true;
  if (rank === 0) group.progress.heardAt = group.now;
  handle(group, rank, from, message);
}

/** Handles a message that a member of this view has sent in this view. */
function handle(group: GroupState, rank: number, from: Address, message: GroupMessage): void {
  switch (message.kind) {
    case 'request':
      return onRequest(group, rank, from, message);
    case 'ordered':
      if (group.blockedAt !== undefined && message.first === group.log.received + 1) onFilled(group, from);
      onTransferAdvance(group, from);
      return onOrdered(group, from, message);
    case 'ack':
      noteRunning(group, rank);
      onDonorAck(group, from);
      if (rank === 0) onLeaderAck(group);
      return onAck(group, rank, message);
    case 'stable':
      return onStable(group, from, message);
    case 'resend':
      return group.own.resend();
    case 'need':
      return onNeed(group, from, message.epoch, message.received);
    case 'leave':
      // The process at this address says that it is no member, so the member that we know there is gone.
      return message.isGone ? markFailedAt(group, rank) : askToLeave(group, message.id);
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
      return handleRare(group, rank, from, message);
  }
}

function handleRare(group: GroupState, rank: number, from: Address, message: GroupMessage): void {
  const member = group.table?.view.members[rank]?.id;
  if (member === undefined) return;
  switch (message.kind) {
    case 'probe':
      return onProbe(group, from, message);
    case 'echo':
      if (message.hasState) replaceOutdatedState(group);
      return onEcho(group, rank, message);
    case 'recover':
      return onRecover(group);
    case 'dead':
      return forgetMember(group, message.id, 'dead');
    case 'verify-request':
      return onVerifyRequest(group, member, message.round);
    case 'verify-mark':
      return rank === 0 ? onMark(group, message) : undefined;
    case 'verify-answer':
      return emit(group, { type: 'verify-answer', member, response: message });
    default:
      return handleState(group, from, message);
  }
}

function handleState(group: GroupState, from: Address, message: GroupMessage): void {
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

function onDeadline(group: GroupState, key: DeadlineKey): void {
  switch (key) {
    case 'ack':
    case 'stable':
      return onMulticastDeadline(group, key);
    case 'heartbeat':
      watchFollowers(group);
      return onMulticastDeadline(group, key);
    case 'leader':
      return checkLeader(group);
    case 'probe':
      return onProbeDeadline(group);
    case 'gather':
      return onGathered(group);
    case 'slow':
      return onSlow(group);
    case 'retry':
      excludeLaggards(group);
      return onRetry(group);
    case 'flush':
      return onFlushTimeout(group);
    case 'early':
      return onEarlyDeadline(group);
    default:
      return onLifecycleDeadline(group, key);
  }
}

/** The deadlines of joining, meeting other groups, and leaving. */
function onLifecycleDeadline(group: GroupState, key: DeadlineKey): void {
  switch (key) {
    case 'join':
      if (group.search.isCancelled) return endSearch(group);
      return askForGroup(group) ? foundGroup(group) : undefined;
    case 'open':
      return onOpenDeadline(group);
    case 'founders':
      return onFoundersDeadline(group);
    case 'meet':
      return onMeetDeadline(group);
    case 'overtake':
      return onOvertakeDeadline(group);
    case 'recover':
      return; // checked at the end of each step
    case 'outdated':
      return onOutdatedDeadline(group);
    case 'donor':
      return onDonorDeadline(group);
    case 'leave':
      return onLeaveDeadline(group);
    case 'backlog':
      return dropBacklog(group);
    case 'last-vote':
      return endUnconfirmed(group);
    default:
      return emit(group, { type: 'forget', peer: key.slice(key.indexOf(' ') + 1) as Address });
  }
}

// Only `join` and `presence` have a label, because only they lead into a group. Members of 0.2.0 send none.
function isOfOtherCluster({ options }: GroupState, { label }: { readonly label?: string | undefined }): boolean {
  return label !== undefined && label !== (options.label ?? label);
}

function receiveOutside(group: GroupState, from: Address, message: GroupMessage): void {
  const { phase } = group;
  onDepartureMessage(group, from, message);
  if (message.kind === 'propose' && phase === 'joining') askToJoin(group, from, message);
  if (phase !== 'departing') declineMembership(group, from, message);
}

function receiveOther(group: GroupState, from: Address, message: GroupMessage): void {
  drop(group, 'another group');
  declineMembership(group, from, message);
}

// Any member tells an excluded one that it is excluded.
function respondToUnknownPeer(group: GroupState, from: Address, lag: number, table: ViewTable): void {
  if (lag < 0) return need(group, from);
  if (tryRepeat(group, `excluded ${from}`)) sendExcluded(group, table, from);
}

function respondToLaggard(group: GroupState, from: Address, message: GroupMessage): void {
  const { kind } = message;
  // State slices of a transfer that began in the last view are still valid.
  if (kind.startsWith('state-')) return handleState(group, from, message);
  if (kind === 'dead') return forgetMember(group, message.id, 'dead');
  if (kind === 'ordered' || kind === 'request' || kind === 'accepted') return;
  const isBehind = kind === 'need' || kind === 'propose' || kind === 'promise';
  if (isBehind && tryRepeat(group, `help ${from}`)) {
    onNeed(group, from, message.epoch, 'received' in message ? message.received : Infinity);
  }
}

/** A proposer also sends the current view, for members that have not installed it yet. */
function catchUp(group: GroupState, from: Address, message: Extract<ControlMessage, { kind: 'propose' }>): void {
  const { table } = group;
  const { lineage, current } = message;
  if (table === undefined) becomeMember(group, lineage, current);
  else if (lineage === table.stamp.lineage && current.epoch === table.view.id + 1) onInstall(group, from, current);
}

/** The next view is decided, perhaps the first one for this member. */
function onDecided(group: GroupState, from: Address, message: Extract<ControlMessage, { kind: 'install' }>): void {
  const { lineage, proposal } = message;
  const { table, self } = group;
  if (table === undefined) {
    becomeMember(group, lineage, proposal);
    return group.phase === 'joining' ? declineMembership(group, from, message) : undefined;
  }
  if (lineage !== table.stamp.lineage) return receiveOther(group, from, message);
  if (proposal.epoch <= table.view.id) return confirmView(group, table, from); // the sender has missed the confirmation
  const isNewcomer = proposal.members.some(({ id, isJoiner }) => isJoiner && id === self.id);
  if (isNewcomer) {
    acceptExclusion(group, proposal.epoch - 1); // the others have already added this member again
    return becomeMember(group, lineage, proposal);
  }
  if (proposal.epoch > table.view.id + 1) return need(group, from);
  onInstall(group, from, proposal);
}

function onJoin(group: GroupState, from: Address, message: Extract<ControlMessage, { kind: 'join' }>): void {
  if (message.member.id === group.self.id) return;
  if (group.phase === 'joining') onCandidate(group, from, message);
  else if (message.isCandidate === true && message.group === group.options.group) {
    notifyOutsider(group, message.member.address);
  }
  onApplication(group, from, message);
}

function onJoinRefused(group: GroupState, from: Address, reason: JoinRefusal): void {
  if (group.phase !== 'joining') return;
  const final = onRefusal(group, from, reason);
  if (final === undefined || group.search.isCancelled) return;

  // An excluded member keeps asking. It reports once that another node has taken its name meanwhile.
  if (!group.wasExcluded) endSearch(group);
  else if (final === 'name-taken' && !group.search.isNameTaken) group.search.isNameTaken = true;
  else return;
  emit(group, { type: 'join-failed', failure: { kind: 'refused', reason: final } });
}

function onRestored(group: GroupState, { transfer, isOk, reason }: Extract<Input, { type: 'restored' }>): void {
  if (onStateRestored(group, transfer, isOk)) return;
  emit(group, { type: 'join-failed', failure: { kind: 'state', reason } });
  leaveGroup(group);
}

function onAdvance(group: GroupState, peer: Address): void {
  group.advancedAt = group.now;
  excuseStall(group, peer);
  onFlushAdvance(group, peer);
  onTransferAdvance(group, peer);
}

function onReset(group: GroupState, peer: Address): void {
  onProbeReset(group, peer);
  onMemberReset(group, peer);
  group.fills.delete(peer);
  onTransferReset(group, peer);
  hintAt(group, peer, false); // links also reset a stream that is only silent
}

function hintAt(group: GroupState, peer: Address, isRefused: boolean): void {
  const { table } = group;
  const member = table?.view.members[table.rankAt(peer) ?? -1];
  if (member !== undefined) emit(group, { type: 'hint', member: member.id, isRefused });
}
