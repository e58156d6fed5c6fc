// The life cycle of a member: it joins, moves from view to view, may be excluded and join again, and finally leaves.
// machine.ts calls these functions for inputs and deadlines, and flush.ts calls `install` when a view is decided.
//
// Terms:
// - A member is "settled" once it has the application's state, which a new member receives from another (its "donor").
//   A "kept" state (`group.kept`) is one that the application still holds from an earlier view.
// - A view's number is its "epoch". A "lineage" is a hash that tells apart groups of the same name.
// - A member's own messages are "requests", which it numbers itself. They wait in the queue `own`, whose oldest is
//   `own.firstKept`. `log` holds the ordered messages of all members, and `log.counts.next(id)` is the number of that
//   member's first request that has not been delivered.
// - A member is "out" if it is suspected, marked as failed or declared dead.
// - A "blank" state did not come from the group, and has had no message applied since the sequence number `blankAt`.
//
//   phase              the member                                        next
//   idle               has not been asked to join, or has given up       `joinGroup` → joining, or `foundGroup`
//   joining            asks its seeds for a view that adds it            `becomeMember` → member, or `foundGroup`
//   member             is in a view, and waits for the state transfer;   `settle` → settled member
//                      acknowledges messages, but delivers none          `startOver`, `acceptExclusion` → joining
//   member, isSettled  has the state, so it sends and delivers;          `install` → settled member of the next view
//                      `foundGroup` leads here directly                  `acceptExclusion` → joining
//                                                                        `beginDeparture` → departing
//   departing          waits until the others have the view without it   `endDeparture` → left
//   left               has ended
//
// A view change (a "flush") is not a phase. The member stays in its view, and `blockedAt` stops its deliveries. The
// stages of a graceful leave are also separate from the phases, and are described above `leaveGroup`.
//
// Invariants:
//
// 1. A member has a view (`table`) if and only if its phase is `member`, and that view contains it.
// 2. Virtual synchrony: before the application sees the next view, a settled member delivers all messages up to the
//    "cut", which is the agreed last message of the old view.
// 3. Only a settled member delivers, starting with the first message that its state does not contain. So deliveries
//    have a gap only after an exclusion, and the application gets the event `excluded` first.
// 4. A view that has ended for this member is never installed again, however late its message arrives (`endedViews`).
// 5. A member keeps its own messages in `own` until all members have them, even across an exclusion. The state transfer
//    says which of them the group has delivered, and the member retransmits only the rest.
//
// Example: view 4 is [ann, bob, eve], and all have delivered message 10. Eve sends x, which ann orders as message 11.
// Eve's application posts y, and then her process is paused.
//
// 1. Ann and bob suspect eve. As a quorum, they install view 5 = [ann, bob] with cut 11, and deliver 12 and 13.
// 2. Eve resumes, and sends y in view 4. Ann responds with `excluded`. `acceptExclusion` tells eve's application and
//    forgets the view, but keeps x and y. Eve is now `joining`.
// 3. View 6 = [ann, bob, eve] has cut 13. In `becomeMember`, eve starts an empty log there, and asks for the state.
//    Message 14 arrives meanwhile, and she stores and acknowledges it.
// 4. The state as of message 13 arrives. `settle` shows view 6 to the application, and delivers 14. The state contains
//    x, so eve retransmits only y, which becomes message 15. Her listeners never get 12 and 13, which are in the state.
import { invariant, type Address, type Millis, type NodeId } from '@grp/core';
import { beginSearch, keptPosition, learnSeeds, searchAgain } from './founding.ts';
import { announceDead, forgetMember, learnContacts, rememberMembers } from './outsiders.ts';
import { awaitFounders, learnOpening, resetOpening, updateOpening } from './opening.ts';
import {
  askToLeave,
  isLeaving,
  isOut,
  noteUnheard,
  resetMembership,
  coordinatorOf,
  updateMembership,
} from './membership.ts';
import type { ControlBody, GroupMessage, PresenceBody, Proposal } from '../protocol/messages.ts';
import { beginDeliveries, confirmView, deliver, queueView, stopMulticast } from '../multicast/multicast.ts';
import { clearEarly } from '../multicast/early.ts';
import { areReceiptsHeld, learnSecured, reportSecured } from '../multicast/majority.ts';
import { RequestCounts, Log } from '../multicast/log.ts';
import { changeBetween, firstChange, ViewTable } from './view-table.ts';
import { hashText } from '../multicast/order-hash.ts';
import {
  beginTransfer,
  checkDonor,
  checkStateCut,
  endTransfer,
  keepDonations,
  keepState,
  replaceLostDonor,
  stopTransfer,
} from '../transfer/state-transfer.ts';
import {
  drop,
  emit,
  isLeaveOverdue,
  logEvent,
  tryRepeat,
  send,
  type Founding,
  type GroupState,
} from '../protocol/state.ts';

/** How many former groups a member remembers in `endedViews`. */
const lineagesMax = 64;
/** How long an overdue leave waits for the view without this member. It usually takes three round trips. */
export const lastVoteMs = 1_000;
/** How long the vote of an overdue leaver may be queued behind other messages before `dropBacklog` runs. */
const backlogMs = 300;
/** A smaller backlog is not worth dropping, because it delays the vote less than a reset of the links would. */
const backlogBytesMin = 16_384;
/** For how many times `meetMs` a group that was created without seeds holds its receipts. */
const heldMeetings = 3;
const nobodyLeft = 'nobody is left who has the state';

type StateHead = Extract<ControlBody, { kind: 'state-head' }>;

/** Enters a decided view that adds this node, and asks for the state. Ignores the view unless the node is joining. */
export function becomeMember(group: GroupState, lineage: number, proposal: Proposal): void {
  const member = proposal.members.find(({ id }) => id === group.self.id);
  if (group.phase !== 'joining' || member?.isJoiner !== true) return;
  if (proposal.epoch <= (group.endedViews.get(lineage) ?? 0)) return drop(group, 'view that is over');
  noteOutdatedRequest(group, proposal.epoch, member.nextRequest);
  if (mustDecline(group, proposal.epoch, member.nextRequest)) return drop(group, 'view of an outdated request');

  const nextRequests = proposal.members.map(({ id, nextRequest }) => [id, nextRequest] as const);
  group.log = new Log(proposal.cut, new RequestCounts(new Map(nextRequests)));
  group.foundedAt = group.now;
  group.stateSince = undefined;
  // The join was cancelled too late. The group counts this node now, so it has to leave properly.
  if (group.search.isCancelled) leaveGroup(group);
  group.phase = 'member';
  resetOpening(group);
  group.deadlines.delete('join');
  const table = new ViewTable(proposal, lineage, group.self);
  // If the leader was looking for the group a moment ago, the group is new and more members are about to join.
  if (group.search.candidates.has(table.leader.address)) awaitFounders(group);
  enterView(group, table, undefined);
  beginTransfer(group);
}

/**
 * A view says which request the leader expects next from each member. That number is outdated if this node has already
 * discarded the request, because it was delivered in another group. Remembers the first view with that number, for
 * `mustDecline`.
 */
function noteOutdatedRequest({ own, search }: GroupState, epoch: number, nextRequest: number): void {
  if (nextRequest >= own.firstKept) return;
  if (search.outdatedRequest?.nextRequest !== nextRequest) search.outdatedRequest = { epoch, nextRequest };
}

/**
 * Whether to decline a view with an outdated request number, because the leader would wait for that message for ever.
 * Only the first such view is declined. If a leader repeated the number in every view, declining them all would cause
 * endless view changes.
 */
function mustDecline({ own, search }: GroupState, epoch: number, nextRequest: number): boolean {
  if (nextRequest >= own.firstKept || search.outdatedRequest === undefined) return false;
  return epoch <= search.outdatedRequest.epoch;
}

/**
 * Starts a join. A node that knows no other address creates the group immediately, unless its options make it wait for
 * others. It may be the restarted first member of a group that is still running, to which the new group would lose its
 * messages. That group contacts this address every `meetMs`, so the new group holds its receipts for a few such rounds.
 */
export function joinGroup(group: GroupState, seeds: readonly Address[], founding: Founding): void {
  if (group.phase === 'joining' && group.search.isCancelled) endSearch(group);
  if (group.phase !== 'idle') return;
  group.founding = founding;
  learnContacts(group, seeds);
  const knowsNobody = seeds.every((seed) => seed === group.self.address);
  if (!knowsNobody || founding.expect !== 1 || founding.joinOnly === true) return beginSearch(group, seeds);
  if (!group.options.isAddressNew) group.deadlines.set('receipts', group.now + heldMeetings * group.config.meetMs);
  foundGroup(group);
}

/** Replaces the arguments of `joinGroup` as the lookup of the seeds proceeds. The node may be a member by now. */
export function updateSeeds(group: GroupState, seeds: readonly Address[], founding: Founding): void {
  const { table, search, now } = group;
  group.founding = founding;
  learnContacts(group, seeds);
  learnSeeds(group, seeds);
  search.since = Math.max(search.since, now); // the new seeds get the full time to respond
  if (table !== undefined) updateOpening(group, table, 0);
}

/**
 * Whether a view contains this node, or may soon do so because the node has confirmed its join request. Such a node
 * must not simply stop, because the group would treat that as a crash.
 */
export function mayBeCounted({ phase, search }: GroupState, now: Millis): boolean {
  return phase === 'member' || (phase === 'joining' && now < search.confirmedUntil);
}

/** Gives up a join. If a view may still add this node, it first waits for that view, in order to leave it again. */
export function cancelJoin(group: GroupState): void {
  const { phase, search, deadlines, now } = group;
  if (phase === 'member') return leaveGroup(group);
  if (phase !== 'joining') return;
  if (!mayBeCounted(group, now)) return endSearch(group);
  search.isCancelled = true;
  deadlines.set('join', search.confirmedUntil);
}

/** Ends a join that no view has accepted. The node can be asked to join again. */
export function endSearch(group: GroupState): void {
  group.deadlines.delete('join');
  group.phase = 'idle';
  group.search.isCancelled = false;
  emit(group, { type: 'join-cancelled' });
}

/** Creates a group with this node as its only member. If the node has kept a state, the group continues from it. */
export function foundGroup(group: GroupState): void {
  invariant(group.table === undefined, 'a node in a group creates none');
  const { kept, own, self } = group;
  // Take over the kept state. If it includes messages, `stateSince` records when its history began, which matters when
  // this group meets another one.
  group.log = kept?.log ?? new Log(0);
  group.stateSince = (keptPosition(group)?.sequence ?? 0) > 0 ? kept?.since : undefined;
  if (kept === undefined) group.blankAt = undefined;
  group.kept = undefined;
  group.multicast.emittedStable = Math.min(group.multicast.emittedStable, group.log.delivered);
  if (kept !== undefined) forgetCovered(group, Math.max(kept.log.counts.next(self.id) ?? 1, own.firstKept));

  group.foundedAt = group.now;
  group.phase = 'member';
  group.isSettled = true;
  group.wasExcluded = false;
  group.deadlines.delete('join');
  resetOpening(group);
  awaitFounders(group);
  enterView(group, ownTable(group, group.lastEpoch + 1), undefined);
  emit(group, { type: 'joined' });
  if (group.wasBlocked && group.opening.isOpen) emit(group, { type: 'unblocked' });
  group.wasBlocked = false;
}

/**
 * Recovers from the permanent loss of the majority. This member continues with its state and its log as a new group,
 * and tells the other members to join that group.
 */
export function continueAlone(group: GroupState): void {
  const { table, self } = group;
  if (table === undefined) return;
  logEvent(group, 'gms.recovered', { view: table.view.id, lost: table.size - 1 });
  redirectMembers(group, table, self.id, self.address);
  resetOpening(group);
  enterView(group, ownTable(group, table.view.id + 1), undefined);
}

/** Ends this group, which has lost against another one of the same name. All its members join that group. */
export function dissolveGroup(group: GroupState, table: ViewTable, { leader, member }: PresenceBody): void {
  redirectMembers(group, table, member.id, leader);
  switchGroup(group, table, leader);
}

/** Builds the first view of a new group, with only this member and a new lineage. */
function ownTable(group: GroupState, epoch: number): ViewTable {
  const { self, own, log } = group;
  const nextRequest = Math.max(log.countsAt(log.received).next(self.id) ?? 1, own.firstKept);
  const members = [{ ...self, nextRequest, isJoiner: false }];
  // The count gives each group that this node creates a different lineage.
  const foundingCount = group.foundings++;
  const lineage = hashText(foundingCount === 0 ? self.id : `${self.id}/${foundingCount}`);
  return new ViewTable({ epoch, members, cut: log.received }, lineage, self);
}

/** Tells the other members to join the group at `survivor`. */
function redirectMembers(group: GroupState, table: ViewTable, leader: NodeId, survivor: Address): void {
  const { lineage } = table.stamp;
  const message = {
    kind: 'excluded',
    size: table.size,
    leader,
    survivor,
    lineage,
    epoch: table.view.id + 1,
  } as const;
  for (const to of table.others) emit(group, { type: 'send', to, message });
}

/** This group has ended, so this member joins the one at `survivor`. */
export function switchGroup(group: GroupState, table: ViewTable, survivor: Address, epoch = table.view.id): void {
  if (group.isSettled) emit(group, { type: 'yielded', view: table.view.id, to: survivor });
  acceptExclusion(group, epoch, survivor);

  // If `survivor` is outside this view, this group has lost against another one. Its state is demoted to view 0, so
  // that any state of the winner ranks higher, even if the winner ends before this member has joined it.
  const hasLost = table.rankAt(survivor) === undefined;
  if (hasLost && group.kept?.lineage === table.stamp.lineage) group.kept = { ...group.kept, view: 0 };
}

/**
 * Installs a decided view, or ends the membership if this member does not continue in it. `broughtBy` is the member
 * that sent the view, or undefined if this member was the proposer.
 */
export function install(group: GroupState, proposal: Proposal, broughtBy: Address | undefined): void {
  const { table, log, self } = group;
  if (table === undefined) return;
  const member = proposal.members.find(({ id }) => id === self.id);
  if (member === undefined || member.isJoiner) return onRemoved(group, table, proposal, broughtBy);
  invariant(log.received >= proposal.cut, 'a member of the next view has all messages before the cut');
  log.truncate(proposal.cut);
  enterView(group, new ViewTable(proposal, table.stamp.lineage, self), broughtBy);
}

/** Makes `table` the current view, and updates every other part of the protocol for it. */
function enterView(group: GroupState, table: ViewTable, broughtBy: Address | undefined): void {
  invariant(table.selfRank >= 0, 'a member is in its own view');
  const before = group.table;
  const change =
    before === undefined ? firstChange(group.applicationView, table.view) : changeBetween(before.view, table.view);
  const wasFlushing = group.blockedAt !== undefined;
  if (before !== undefined) noteUnheard(group, before, table);

  // Switch to the view, and discard what belonged to the previous one. `fills` are retransmissions in progress.
  group.table = table;
  forgetFlush(group);
  queueView(group, table, change);
  for (const id of group.membership.downed) announceDead(group, id);
  updateMembership(group, table, change.joined);
  keepDonations(group, table);
  for (const peer of group.fills.keys()) if (!table.isOldMember(table.rankAt(peer))) group.fills.delete(peer);
  checkStateCut(group, table);
  updateOpening(group, table, change.joined.length);
  rememberMembers(group, table, before);

  // Deliver the rest of the old view, followed by the new view.
  deliver(group);
  if (group.isSettled) {
    group.applicationView = table.view;
    // Retransmit this member's messages that were not delivered before the cut.
    group.own.rewind(group.log.counts.next(group.self.id) ?? 1);
    if (wasFlushing && group.opening.isOpen) emit(group, { type: 'unblocked' });
  }
  confirmView(group, table, broughtBy);

  // Keep the links to former members for a while, so that they can still find out that they were excluded.
  for (const { address } of change.gone) {
    if (table.rankAt(address) === undefined) {
      group.deadlines.set(`forget ${address}`, group.now + group.config.forgetMs);
    }
  }
  for (const { address } of table.view.members) {
    for (const kind of ['forget', 'unused'] as const) group.deadlines.delete(`${kind} ${address}`);
  }

  // Tell the failure detector whom to monitor, and log the view.
  emit(group, { type: 'watch', members: table.view.members });
  const { id: view, members } = table.view;
  logEvent(group, 'gms.view', { view, members: members.map(({ name }) => name).join(), cut: table.proposal.cut });
  if (table.isLeader && before?.isLeader !== true) {
    logEvent(group, 'gms.leads', { view, ...(before && { after: before.leader.name }) });
  }
}

/**
 * Called after all inputs of a step. Settles a new member once its application has restored the state and its log has
 * caught up with that state. Starts the join again if the transfer cannot succeed.
 */
export function continueTransfer(group: GroupState): void {
  const { table, log, isSettled, config, blockedAt } = group;
  if (table === undefined || isSettled) return;
  if (log.bytes > config.joinerBytesMax) return startOver(group, 'too many messages while the state was coming');
  const { restore, head } = group.incoming;
  if (restore === 'done' && head !== undefined) {
    // Messages that arrived after the start of a flush do not count, because the cut may still drop them.
    if ((blockedAt ?? log.received) >= head.sequence) settle(group, table, head);
  } else if (!replaceLostDonor(group, table)) startOver(group, nobodyLeft);
}

/**
 * Fetches the state again without leaving the view. This member has started with a blank state, and has since learned
 * that another member has kept the real one (`group.outdated`, see kept-state.ts). To the application, this looks like
 * an exclusion followed by a rejoin.
 */
export function replaceOutdatedState(group: GroupState): void {
  const { table, log, own, multicast, self } = group;
  if (table === undefined || group.outdated === undefined || !group.isSettled) return;
  // Wait while any of this member's messages are in flight, because `settle` would send them a second time.
  if (own.firstUnsent > (log.counts.next(self.id) ?? 1)) return;

  group.blankAt = log.delivered;
  keepOwnState(group);
  group.outdated = undefined;
  group.isSettled = false;
  group.wasExcluded = true;
  group.wasBlocked = group.blockedAt !== undefined;
  emit(group, { type: 'excluded', view: table.view.id });
  // Drop the pending comparisons of states (`marks`), and queue the view so that the application sees it again.
  multicast.marks = [];
  multicast.installs = [{ table, change: firstChange(group.applicationView, table.view) }];
  beginTransfer(group);
}

/** Retries the state transfer or replaces a silent donor. Starts the join again if no donor is left. */
export function onDonorDeadline(group: GroupState): void {
  if (!checkDonor(group)) startOver(group, nobodyLeft);
}

/** Completes a join: shows the view to the application, and starts delivering after the state's last message. */
function settle(group: GroupState, table: ViewTable, head: StateHead): void {
  const { log, self } = group;
  const { sequence, hash, isOpen = false, ageMs = 0 } = head;
  // Adopt the donor's position in the message order, and what it knows about the group.
  endTransfer(group);
  log.begin(sequence, hash, RequestCounts.from(head.requests, new Set(table.view.members.map(({ id }) => id))));
  group.isSettled = true;
  group.kept = undefined;
  group.foundedAt = Math.min(group.foundedAt, group.now - ageMs);
  learnOpening(group, isOpen);
  if (head.receiptsInMs !== undefined) group.deadlines.set('receipts', group.now + head.receiptsInMs);
  for (const { id } of head.departed?.members ?? []) forgetMember(group, id, 'left');
  group.wasExcluded = false;

  // Start delivering, and tell the application. `wasBlocked` means that it was excluded during a flush, and is still
  // waiting for `unblocked`.
  emit(group, { type: 'state', sequence, view: table.view.id, hash });
  beginDeliveries(group, sequence);
  deliver(group);
  group.applicationView = table.view;
  forgetCovered(group, log.counts.next(self.id) ?? 1);
  emit(group, { type: 'joined' });
  if (group.blockedAt !== undefined) emit(group, { type: 'blocked', reason: 'flush' });
  else if (group.wasBlocked && group.opening.isOpen) emit(group, { type: 'unblocked' });
  group.wasBlocked = false;
}

/** Discards this member's messages with numbers below `next`, because the state already contains them. */
function forgetCovered(group: GroupState, next: number): void {
  group.own.forget(next);
  emit(group, { type: 'covered', next });
}

/** Handles a decided view without this member. For a leaver, it confirms the leave. Otherwise, it is an exclusion. */
function onRemoved(group: GroupState, table: ViewTable, proposal: Proposal, broughtBy: Address | undefined): void {
  // The next view includes the messages up to the cut, so their calls resolve although this member does not continue.
  learnSecured(group, proposal.cut);
  reportSecured(group);
  if (!isLeaving(group)) return acceptExclusion(group, proposal.epoch);
  const { log } = group;
  // This member's messages up to the cut have reached the others, so they must not be reported as unsent.
  if (group.leave.stage === 'backlog-dropped') group.own.release(proposal.cut);
  if (log.received >= proposal.cut && log.delivered <= proposal.cut && group.isSettled) {
    log.truncate(proposal.cut);
    // All remaining members have the messages up to the cut, so even `safe` delivery may deliver them.
    group.blockedAt = proposal.cut;
    log.stable = proposal.cut;
    deliver(group);
  }
  beginDeparture(group, table, proposal, broughtBy === undefined);
  forgetView(group);
}

/**
 * The others have continued without this member. It joins again, starting at the address `askFirst`, unless it was
 * leaving anyway.
 */
export function acceptExclusion(group: GroupState, epoch: number, askFirst?: Address): void {
  const former = group.table?.others ?? [];
  if (group.isSettled) {
    group.wasExcluded = true;
    group.wasBlocked = group.blockedAt !== undefined;
    emit(group, { type: 'excluded', view: epoch });
  }
  logEvent(group, 'gms.excluded', { view: epoch });
  markOver(group, epoch);
  forgetView(group);
  if (group.leave.stage === 'none') searchAgain(group, former, askFirst);
  else endMembership(group);
}

/** The state transfer has failed, so this new member asks to join once more. */
function startOver(group: GroupState, why: string): void {
  logEvent(group, 'gms.start-over', { why });
  const former = group.table?.others ?? [];
  markOver(group, group.table?.view.id ?? 0);
  forgetView(group);
  searchAgain(group, former);
}

/** Records that this group's views up to `epoch` have ended for this member (invariant 4). */
function markOver(group: GroupState, epoch: number): void {
  const { table } = group;
  if (table === undefined) return;
  group.lastEpoch = Math.max(table.view.id, epoch);
  group.endedViews.set(table.stamp.lineage, epoch);
  if (group.endedViews.size > lineagesMax) group.endedViews.delete(group.endedViews.keys().next().value as number);
}

/** Remembers the position of the application's state, in case no other copy of the state survives. */
function keepOwnState(group: GroupState): void {
  const { log, stateSince, foundedAt } = group;
  keepState(group, new Log(log.delivered, log.counts, log.hash.state), stateSince ?? foundedAt);
}

/** Drops the view and everything that depends on it. The application's state and the send queue are kept. */
function forgetView(group: GroupState): void {
  if (group.isSettled) keepOwnState(group);

  group.outdated = undefined;
  group.meeting.rivals.clear();
  group.fills.clear();
  forgetFlush(group);
  stopMulticast(group);
  resetMembership(group);
  stopTransfer(group);
  clearEarly(group);
  for (const key of ['meet', 'open', 'receipts'] as const) group.deadlines.delete(key);
  group.table = undefined;
  group.isSettled = false;
  // Treat all of this member's remaining messages as unsent, because the others may never have received them.
  group.own.rewind(0);
  keepDonations(group, undefined);
}

/** Forgets the flush, because this member has a new view or none. */
function forgetFlush(group: GroupState): void {
  const { flush } = group;
  flush.promised = undefined;
  flush.accepted = undefined;
  flush.proposing = undefined;
  flush.pending = undefined;
  flush.isMinority = false;
  group.blockedAt = undefined;
  for (const key of ['retry', 'flush'] as const) group.deadlines.delete(key);
}

/**
 * Responds to a flush message from a view that lists this node, although the node is not in that view. The `leave`
 * tells the sender's group not to wait for it.
 */
export function declineMembership(group: GroupState, from: Address, message: GroupMessage): void {
  const { self } = group;
  if (message.kind !== 'propose' && message.kind !== 'sync' && message.kind !== 'install') return;
  const { members } = message.kind === 'propose' ? message.current : message.proposal;
  const isCounted = message.kind === 'sync' || members.some(({ id }) => id === self.id);
  if (!isCounted || !tryRepeat(group, `gone ${from}`)) return;
  const epoch = message.kind === 'install' ? message.proposal.epoch : message.epoch;
  const gone = { kind: 'leave', id: self.id, isGone: true, lineage: message.lineage, epoch } as const;
  emit(group, { type: 'send', to: from, message: gone });
}

// A graceful leave. The member repeats its request until a view without it is decided. It counts towards the majority
// until then, so it has to vote for that view. If it was the proposer, it also waits until the others have installed
// the view, because they would otherwise have to detect its exit as a crash.
//
//   leave.stage      the member                                             next
//   none             is not leaving                                         `leaveGroup` → requested
//   requested        sends its messages, then asks for a view without it    `onLeaveOverdue` → overdue
//   overdue          no longer waits for its messages, but still votes      `dropBacklog` → backlog-dropped
//   backlog-dropped  has given up its messages, so that its vote arrives
//
// The stage never goes back. An overdue leave that gets no view within `lastVoteMs` ends with `endUnconfirmed`.

/** Starts a graceful leave, which `leaveWhenSent` then carries out. */
export function leaveGroup(group: GroupState): void {
  if (group.phase !== 'departing' && group.leave.stage === 'none') group.leave.stage = 'requested';
}

/**
 * Called after all inputs of a step. Asks to leave once the leader has ordered all of this member's messages and no
 * receipts are held, or the leave is overdue. Ends immediately if there is nobody to notify.
 */
export function leaveWhenSent(group: GroupState): void {
  const { table, phase, self, own, isSettled } = group;
  if (group.leave.stage === 'none' || phase === 'departing' || phase === 'left' || isLeaving(group)) return;
  if (phase === 'joining' && mayBeCounted(group, group.now)) return cancelJoin(group);
  if (phase !== 'member') return endMembership(group);
  const isSending = isSettled && (!own.isDrained || areReceiptsHeld(group));
  if (table === undefined || (isSending && !isLeaveOverdue(group))) return;
  if (table.size === 1) return endMembership(group);
  askToLeave(group, self.id);
  announceLeave(group, table);
}

/**
 * The leave has timed out. Simply stopping would look like a crash, which blocks a group of two. So the member takes up
 * to `lastVoteMs` more to vote for the view without itself, and reports it if that fails.
 */
export function onLeaveOverdue(group: GroupState): void {
  const { phase, flush, deadlines, now } = group;
  if (phase === 'left' || isLeaveOverdue(group)) return;
  group.leave.stage = 'overdue';
  if (flush.isMinority) return endUnconfirmed(group);

  deadlines.set('backlog', now + backlogMs);
  deadlines.set('last-vote', now + lastVoteMs);
}

/**
 * Drops the messages that are holding up an overdue leaver's vote. Links deliver in order, so the vote can get past
 * them only if the links are reset.
 *
 * Example: bob has 256 KB queued for ann, which would take 2 s. He resets the link, which drops the queues on both
 * sides, and asks to leave again. From then on, he neither sends messages nor asks for any. His application gets
 * GMS_UNSENT.
 */
export function dropBacklog(group: GroupState): void {
  const { table, log, own, flush, deadlines, now } = group;
  if (table === undefined || flush.accepted !== undefined) return;
  // A reset would abort the transfer of the state, and this member may have the only copy.
  if (isGivingState(group)) return;
  // There is a backlog if data has been moving on a link just now, or if many bytes are held here.
  const isAdvancing = now - group.advancedAt < backlogMs;
  if (!isAdvancing && log.bytes + own.waitingBytes < backlogBytesMin) return;

  group.leave.stage = 'backlog-dropped';
  group.fills.clear();
  stopTransfer(group);
  for (const peer of table.others) emit(group, { type: 'forget', peer });
  announceLeave(group, table);
  if (flush.proposing !== undefined) deadlines.set('retry', now);
}

/** Whether another member is receiving the state from this one, or still has to because it has no other source. */
function isGivingState({ donor, options, leave }: GroupState): boolean {
  return leave.isHandingOver || (donor.donations.size > 0 && options.isStateless !== true);
}

/** Ends a leave that the others have not confirmed. */
export function endUnconfirmed(group: GroupState): void {
  group.leave.isHandingOver = isGivingState(group);
  if (group.phase === 'member' && !group.leave.isHandingOver) emit(group, { type: 'leave-unconfirmed' });
  endMembership(group);
}

/** Ends this member without waiting for the others. */
function endMembership(group: GroupState): void {
  forgetView(group);
  endDeparture(group);
}

/** Sends the request to leave to the coordinator, and repeats it until the view has changed. */
function announceLeave(group: GroupState, table: ViewTable): void {
  const { self, deadlines, now, config } = group;
  deadlines.set('leave', now + config.joinRetryMs);
  const coordinator = coordinatorOf(group, table);
  if (coordinator !== undefined && coordinator.id !== self.id) {
    send(group, coordinator.address, { kind: 'leave', id: self.id, isGone: false });
  }
}

/**
 * A view without this leaver was decided. If this member proposed it, it must retransmit `install` until the others
 * have it. Any other leaver ends immediately.
 */
function beginDeparture(group: GroupState, table: ViewTable, proposal: Proposal, isProposer: boolean): void {
  const { deadlines, now, config } = group;
  group.phase = 'departing';
  const others = isProposer ? proposal.members.filter(({ isJoiner, id }) => !isJoiner && !isOut(group, id)) : [];
  const waiting = new Map(others.map(({ address, id }) => [address, id]));
  group.leave.departure = { waiting, proposal, lineage: table.stamp.lineage };
  deadlines.set('leave', now + config.joinRetryMs);
  if (waiting.size === 0) endDeparture(group);
}

/** While departing, takes any message from the new view or a later one as proof that its sender has installed it. */
export function onDepartureMessage(group: GroupState, from: Address, message: GroupMessage): void {
  const { phase } = group;
  const { departure } = group.leave;
  if (phase !== 'departing' || departure === undefined) return;
  if (message.lineage !== departure.lineage || message.epoch < departure.proposal.epoch) return;
  departure.waiting.delete(from);
  if (departure.waiting.size === 0) endDeparture(group);
}

/** Retransmits the request to leave or, while departing, the view that the others have not confirmed yet. */
export function onLeaveDeadline(group: GroupState): void {
  const { phase, table, deadlines, now, config } = group;
  const { departure } = group.leave;
  if (phase === 'member' && table !== undefined) return announceLeave(group, table);
  if (phase !== 'departing' || departure === undefined) return;
  const { proposal, lineage } = departure;
  for (const to of departure.waiting.keys()) {
    const message = { kind: 'install', proposal, lineage, epoch: proposal.epoch - 1 } as const;
    emit(group, { type: 'send', to, message, isRetry: true });
  }
  deadlines.set('leave', now + config.joinRetryMs);
}

/** Called after all inputs of a step. A departing member stops waiting for members that are now suspected. */
export function checkDeparture(group: GroupState): void {
  const { phase } = group;
  const { departure } = group.leave;
  if (phase !== 'departing' || departure === undefined || isLeaving(group)) return;
  for (const [address, id] of departure.waiting) if (isOut(group, id)) departure.waiting.delete(address);
  if (departure.waiting.size === 0) endDeparture(group);
}

/** Enters the final phase, and reports which of this member's messages the others may not have received. */
function endDeparture(group: GroupState): void {
  if (group.phase === 'left') return;
  group.phase = 'left';
  for (const key of ['leave', 'backlog', 'last-vote', 'join', 'founders'] as const) group.deadlines.delete(key);
  if (group.leave.isHandingOver) emit(group, { type: 'transfer-unfinished' });
  const { firstKept, nextNumber } = group.own;
  // `isDropped` says that some of the unsent messages were delivered here, but then given up with the backlog.
  const isDropped = firstKept < (group.log.counts.next(group.self.id) ?? 1) && group.leave.stage === 'backlog-dropped';
  emit(group, { type: 'left', firstUnsent: firstKept, unsentCount: nextNumber - firstKept, isDropped });
}
