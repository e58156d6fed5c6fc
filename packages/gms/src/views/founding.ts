// How a node finds its group or creates ("founds") one, and when a group accepts messages. The file has four parts:
//
// 1. The search. A joining node sends `join` to the addresses that it knows, in turn, until a view adds it. Repeated
//    requests do no harm. Such a node is a "candidate": if it finds no group, it may create one. Candidates learn of
//    each other from their requests, and the same rule tells each of them which one creates the group. A "join-only"
//    candidate counts towards `expect`, but leaves the creation to others.
// 2. The addresses that a member remembers, so that meeting.ts can look for other groups of the same name.
// 3. Limits on the messages that pile up for peers that never respond.
// 4. Opening. With `expect`, a group accepts messages ("is open") only while it has enough members.
//
// `table` is the current view (a numbered list of members), and an "epoch" is a view's number. `lastEpoch` is 0 unless
// this node has lost a view, for example by exclusion. A "lineage" is a hash that tells apart groups of the same name.
// The "coordinator" is the member that handles join requests, normally the leader. `own` is the queue of this node's
// outgoing messages.
//
// machine.ts and lifecycle.ts call these functions. See "Joining" and "Creating a group" in PROTOCOL.md.
import { invariant, type Address, type Millis, type NodeId } from '@grp/core';
import { decideFounding, defined } from '@grp/core/internal';
import { chooseFounder } from './history.ts';
import type { ControlBody, JoinRefusal, StatePosition } from '../protocol/messages.ts';
import type { Stamp } from '../protocol/frames.ts';
import type { ViewTable } from './view-table.ts';
import { hashText } from '../multicast/order-hash.ts';
import { drop, emit, tryRepeat, send, type Founding, type GroupState } from '../protocol/state.ts';

type JoinMessage = Extract<ControlBody, { kind: 'join' }>;

/** How many addresses a candidate asks at a time. */
const asksMax = 16;
/**
 * Once a group has responded, a candidate asks its coordinator and only this many other addresses. Members forward
 * every request, so a crowd of candidates could otherwise leave the coordinator no time for the view that adds them.
 */
const furtherAsksMax = 2;
/** After this much silence from the group, a candidate goes back to asking `asksMax` addresses. */
const respondingMs = 1_000;
/** The most candidates, and the most addresses that have refused, that a searching node remembers. */
const candidatesMax = 1_024;
/** The most hashes in the `listedBy` field of a request. See `listersOf`. */
const listedByMax = 64;
/** A candidate is forgotten after it has been silent for this many join retries. */
const silentRetriesMax = 5;
/** After hearing from a group, a candidate does not create one for this long. */
const groupSilenceMs = 3_000;
/** An excluded member waits this much longer before it creates a group, because its group probably still exists. */
const returnTimeoutMs = 10_000;
/** How long the multicasts of a new group wait for the other candidates to join it. See `awaitFounders`. */
const foundersMs = 10_000;

/** The most addresses that `learnContacts` keeps. */
const contactsMax = 1_024;
/**
 * How many addresses of former members, which may have crashed or be cut off, a member keeps contacting. A single one
 * that is still running is enough to find the other side of a partition.
 */
const lostMax = 32;
/**
 * How many members that have left or were declared dead are remembered. A member that returns after an exclusion
 * receives this list with the application's state.
 */
const departedMax = 64;
/** The link to a node outside the view is dropped when nothing has been sent on it for this long. */
const unusedMs = 15_000;
/** After this many messages without a response, the queue to a peer is dropped. */
const sendsMax = 32;
/** The most peers for which unanswered messages are counted. */
const peersMax = 1_024;

/** The rules for a join without the option `expect`: only a node that knows no other address creates the group. */
export function plainFounding(self: Address, seeds: readonly Address[]): Founding {
  return { expect: 1, nodes: 1, joinOnly: seeds.some((seed) => seed !== self), waitsForAll: true };
}

/** Describes what a joining node is waiting for, for status and error messages. */
export function whyJoining(group: GroupState): string {
  const decision = group.search.decision;
  if (group.search.isNameTaken) return `a running member already has the name ${group.self.name}`;
  if (isJoinOnly(group) && group.search.groupHeardAt === -Infinity) return 'no member of the group has responded yet';
  if (decision === undefined) return 'it asks the members of the group to add it';
  if (decision.action === 'wait') return `there is no group yet: ${decision.reason}`;
  return decision.action === 'follow' ? `it waits for ${decision.name} to create the group` : 'it creates the group';
}

export function beginSearch(group: GroupState, seeds: readonly Address[]): void {
  learnSeeds(group, seeds);
  group.search.former = [];
  startSearch(group, group.now);
}

export function learnSeeds(group: GroupState, seeds: readonly Address[]): void {
  group.search.seeds = seeds.filter((seed) => seed !== group.self.address);
}

/** Restarts the search after this node has lost its view. Asks `first`, then the former members, then the seeds. */
export function searchAgain(group: GroupState, former: readonly Address[], first?: Address): void {
  group.search.former = first === undefined ? former : [first, ...former.filter((address) => address !== first)];
  startSearch(group, group.now + returnTimeoutMs);
}

/** Sends one round of join requests, and schedules the next. Returns whether this node should create the group now. */
export function askForGroup(group: GroupState): boolean {
  const { deadlines, now, config, founding } = group;
  forgetSilentCandidates(group);
  const all = knownAddresses(group);
  deadlines.set('join', now + config.joinRetryMs);
  for (const to of nextToAsk(group, all)) askToJoin(group, to);
  return !isJoinOnly(group) && mayFound(group, founding.expect);
}

/**
 * Returns the addresses for this round: the coordinator, if the group has named one recently, and the next known
 * addresses in round-robin order.
 */
function nextToAsk({ search, now, self }: GroupState, all: readonly Address[]): ReadonlySet<Address> {
  const coordinator = now - search.groupHeardAt < respondingMs ? search.coordinator : undefined;
  const candidateCount = coordinator === undefined ? asksMax : furtherAsksMax;
  const length = Math.min(all.length, candidateCount);
  const inTurn = Array.from({ length }, () => all[search.turn++ % all.length] as Address);
  return new Set(coordinator === undefined || coordinator === self.address ? inTurn : [coordinator, ...inTurn]);
}

/**
 * Sends a join request. `view` is given if the request responds to that view's `propose`. The request then names the
 * view, which confirms that this node will wait `flushTimeoutMs` to be added (see `isConfirmation` in membership.ts). A
 * node that has cancelled its join sends nothing, but still extends its wait, because of its earlier confirmation.
 */
export function askToJoin(group: GroupState, to: Address, view?: Stamp): void {
  const { self, options, own, founding, search, now, config } = group;
  if (view !== undefined) search.confirmedUntil = now + config.flushTimeoutMs;
  if (search.isCancelled) return group.deadlines.set('join', search.confirmedUntil);

  // `nextRequest` is the number of this node's oldest queued message, which the leader should expect first.
  const join = {
    kind: 'join',
    member: self,
    nextRequest: own.firstKept,
    group: options.group,
    delivery: options.delivery,
    isForwarded: false,
    ...defined({ label: options.label }),
  } as const;
  // Zeros mean that the request names no view.
  const { lineage, epoch } = view ?? { lineage: 0, epoch: 0 };
  noteSending(group, to);
  const message = {
    ...join,
    isCandidate: true,
    ...defined({ position: keptPosition(group) }),
    ...(isJoinOnly(group) && { isJoinOnly: true }),
    ...(founding.foundWith?.includes(to) === true && { listedBy: { hashes: listersOf(group) } }),
    lineage,
    epoch,
  };
  emit(group, { type: 'send', to, message, isRetry: view === undefined });
}

/** Returns the last view and message in the application's state, if this node has kept it from an earlier view. */
export function keptPosition({ kept, options }: GroupState): StatePosition | undefined {
  return kept === undefined || options.isStateless ? undefined : { view: kept.view, sequence: kept.log.delivered };
}

/** Handles a join request while this node is searching too. Remembers the sender if it is a candidate. */
export function onCandidate(group: GroupState, from: Address, message: JoinMessage): void {
  const { options, now, search } = group;
  const { member, delivery, isCandidate, isForwarded } = message;
  noteHeard(group, from);
  if (isCandidate !== true || isForwarded || message.group !== options.group || delivery !== options.delivery) return;
  const previous = search.candidates.get(member.address);
  if (previous === undefined && search.candidates.size >= candidatesMax) return drop(group, 'too many candidates');

  const listedBy = message.listedBy?.hashes.slice(0, listedByMax) ?? previous?.listedBy ?? [];
  const isSenderJoinOnly = message.isJoinOnly === true;
  // A change resets `since`, which postpones the founding. While candidates are still learning who lists whom, they
  // could otherwise choose different founders.
  const isSame =
    previous?.name === member.name &&
    previous.isJoinOnly === isSenderJoinOnly &&
    previous.listedBy.length === listedBy.length;
  search.candidates.set(member.address, {
    name: member.name,
    isJoinOnly: isSenderJoinOnly,
    position: message.position,
    listedBy,
    since: isSame ? previous.since : now,
    heardAt: now,
  });
}

/** Handles a `presence` message, by which a member tells this searching node that the group exists. */
export function onGroupFound(group: GroupState, from: Address, coordinator: Address): void {
  const { search, now } = group;
  // Members respond to each request with `presence`, so responding to each `presence` with a request would never end.
  const isNews = now - search.groupHeardAt >= respondingMs || coordinator !== search.coordinator;
  noteHeard(group, from);
  search.groupHeardAt = now;
  search.coordinator = coordinator;
  if (isNews && tryRepeat(group, 'join')) askToJoin(group, from);
}

/** Handles a refused join request. Returns the reason if the refusal is final, or undefined to keep searching. */
export function onRefusal(group: GroupState, from: Address, reason: JoinRefusal): JoinRefusal | undefined {
  if (reason !== 'not-a-member' && reason !== 'other-group') return reason;
  const { search } = group;
  noteHeard(group, from);
  if (search.responded.size < candidatesMax) search.responded.add(from);

  // A stale seed address may now belong to another group, so give up only if that is true of every known address.
  if (reason === 'other-group' && search.responded.has(from)) search.foreign.add(from);
  else search.foreign.delete(from);
  const areAllForeign = knownAddresses(group).every((address) => search.foreign.has(address));
  return reason === 'other-group' && areAllForeign ? reason : undefined;
}

/**
 * Whether this node must leave it to others to create the group. The option `joinOnly` has two exceptions. A former
 * member may create the group again, because it has the state. So may nodes that list each other in a cycle (see
 * `listersOf`), because each of them would otherwise wait for the next for ever.
 *
 * With `waitsForAll`, a former member creates the group only if it has kept its state and every address has responded.
 */
function isJoinOnly(group: GroupState): boolean {
  const { founding, lastEpoch, search, self, kept } = group;
  if (founding.waitsForAll === true) return kept === undefined || silentAddresses(group).length > 0;
  if (founding.joinOnly !== true || lastEpoch > 0) return false;
  const own = hashText(self.id);
  return ![...search.candidates.values()].some(({ listedBy }) => listedBy.includes(own));
}

/**
 * Builds the `listedBy` field, which detects cycles. A node "lists" the addresses in its option `foundWith`, and sends
 * them the hashes of its own id, of the candidates that list it, of those that list them, and so on. A node that
 * receives its own hash is therefore part of a cycle.
 */
function listersOf({ self, search }: GroupState): number[] {
  const lists = [...search.candidates.values()].map(({ listedBy }) => listedBy);
  // Each list starts with its sender's own hash. Put these first, so that the limit cuts off the indirect ones.
  const direct = lists.flatMap((list) => list.slice(0, 1));
  return [...new Set([hashText(self.id), ...direct, ...lists.flat()])].slice(0, listedByMax);
}

function forgetSilentCandidates({ now, config, search }: GroupState): void {
  for (const [address, { heardAt }] of search.candidates) {
    if (now - heardAt > silentRetriesMax * config.joinRetryMs) search.candidates.delete(address);
  }
}

/** Resets the search. The waiting times before a founding are measured from `since`. */
function startSearch(group: GroupState, since: Millis): void {
  const { search } = group;
  search.turn = 0;
  search.since = since;
  search.groupHeardAt = -Infinity;
  search.decision = undefined;
  search.confirmedUntil = -Infinity;
  search.isNameTaken = false;
  search.outdated = undefined;
  search.candidates.clear();
  search.responded.clear();
  search.foreign.clear();
  group.phase = 'joining';
  group.deadlines.set('join', group.now);
}

export function knownAddresses(group: GroupState): Address[] {
  const { search } = group;
  const all = new Set([...search.former, ...search.seeds, ...search.candidates.keys()]);
  return [...all].filter((address) => address !== group.self.address);
}

/** Returns the known addresses that have not shown that they are outside the group. */
function silentAddresses(group: GroupState): Address[] {
  const { responded, candidates } = group.search;
  return knownAddresses(group).filter((address) => !responded.has(address) && !candidates.has(address));
}

/**
 * Returns whether this node should create the group now, and records the decision for `whyJoining`. `decideFounding`
 * says whether the time has come, and `chooseFounder` says which candidate does it.
 */
function mayFound(group: GroupState, expect: number): boolean {
  const { now, self, search } = group;
  search.decision = undefined;
  if (now - search.groupHeardAt < groupSilenceMs) return false;
  const candidates = [...search.candidates.values()];
  search.decision = decideFounding({
    self: self.name,
    // `decideFounding` skips candidates with this node's name, but a join-only one must still count towards `expect`.
    candidates: candidates.map((one) => (one.isJoinOnly ? { ...one, name: '' } : one)),
    expect,
    unanswered: silentAddresses(group).length,
    searchingSince: search.since,
    now,
  });
  if (search.decision.action === 'wait') return false;

  const willing = candidates.filter((candidate) => !candidate.isJoinOnly);
  const name = chooseFounder({ name: self.name, position: keptPosition(group) }, willing);
  search.decision = name === self.name ? { action: 'found' } : { action: 'follow', name };
  return name === self.name;
}

/** Sets the addresses at which meeting.ts looks for other groups of the same name. */
export function learnContacts(group: GroupState, contacts: readonly Address[]): void {
  group.meeting.contacts = contacts.slice(0, contactsMax);
}

/**
 * Stops contacting a former member, because an unrelated deployment may reuse its address, and the two groups could
 * then merge. The member moves from `met`, whose addresses are contacted, to `departed`. An address that is also a seed
 * is still contacted. Does nothing if the member is in the view.
 */
export function forgetMember(
  { table, meeting: { met, departed } }: GroupState,
  id: NodeId,
  why: 'left' | 'dead',
): void {
  if (table?.rankOf(id) !== undefined) return;
  for (const [address, member] of met) if (member.id === id) met.delete(address);
  if (departed.get(id) !== 'dead') departed.set(id, why);
  if (departed.size > departedMax) departed.delete(departed.keys().next().value as NodeId);
}

/** Makes all members forget a member that was declared dead, unless it is still in the view. */
export function announceDead(group: GroupState, id: NodeId): void {
  if (group.table?.rankOf(id) !== undefined) return;
  forgetMember(group, id, 'dead');
  for (const to of group.table?.others ?? []) send(group, to, { kind: 'dead', id });
}

/**
 * Called for each new view. Forgets the members that have left, records the addresses of the current ones, and resets
 * any negotiation with another group.
 */
export function rememberMembers(group: GroupState, table: ViewTable, before: ViewTable | undefined): void {
  const { deadlines, now, meeting } = group;
  for (const [rank, { id }] of before?.view.members.entries() ?? []) {
    if (table.proposal.leavers?.ranks.includes(rank)) forgetMember(group, id, 'left');
  }
  for (const member of table.view.members) {
    if (member.id === group.self.id) continue;
    meeting.departed.delete(member.id);
    // Insert the member anew, so that the former members collect at the front of the map and are evicted first.
    meeting.met.delete(member.address);
    meeting.met.set(member.address, member);
    noteHeard(group, member.address);
  }
  while (meeting.met.size > table.others.length + lostMax) {
    meeting.met.delete(meeting.met.keys().next().value as Address);
  }

  meeting.offer = undefined;
  meeting.tiedSince = undefined;
  meeting.committedUntil = -Infinity;
  // The `meet` deadline makes meeting.ts look for other groups of the same name.
  if (deadlines.get('meet') === undefined) deadlines.set('meet', now);
}

// Peers that never respond. Links retransmit a message until it arrives, so their queues have to be dropped explicitly.

/**
 * Call this before sending a periodic message to a peer that may be gone. Such messages only repeat each other, so the
 * peer's queue is dropped after `sendsMax` of them without a response.
 */
export function noteSending(group: GroupState, to: Address): void {
  const count = (group.sentSinceHeard.get(to) ?? 0) + 1;
  group.sentSinceHeard.delete(to);
  group.sentSinceHeard.set(to, count > sendsMax ? 1 : count);
  if (count > sendsMax) emit(group, { type: 'forget', peer: to });
  if (group.sentSinceHeard.size > peersMax) {
    group.sentSinceHeard.delete(group.sentSinceHeard.keys().next().value as Address);
  }
}

/** The peer has responded, so the count of `noteSending` starts again. */
export function noteHeard(group: GroupState, from: Address): void {
  group.sentSinceHeard.delete(from);
}

/**
 * Called at the end of each step. For each node outside the view that was sent a message, restarts the deadline at
 * which its link is dropped. The links would otherwise keep messages to dead nodes for ever, and they have room for
 * only a few such nodes.
 */
export function watchOutsiders({ effects, table, deadlines, now }: GroupState): void {
  for (const effect of effects) {
    if (effect.type === 'send' && table?.rankAt(effect.to) === undefined) {
      deadlines.set(`unused ${effect.to}`, now + unusedMs);
    }
  }
}

// Opening. With `expect`, a group accepts no messages until it has that many members. It closes again when so few
// members are left that the nodes outside it could create a second group.

/** Returns how many more members the group needs before it can accept messages. */
export function missingMembers(group: GroupState): number {
  const { table } = group;
  return table === undefined ? 0 : Math.max(0, neededMembers(group) - table.size);
}

/** Called when this member creates or joins a group, which it treats as closed at first. */
export function resetOpening(group: GroupState): void {
  const { opening } = group;
  opening.isOpen = false;
  opening.hasOpened = false;
  opening.largest = 0;
  group.deadlines.delete('open');
}

/**
 * Called before the first view of a group that has just been created. Its candidates have seen each other, so the
 * missing members are about to join. For `foundersMs`, messages are therefore queued instead of refused.
 *
 * This applies only to a node that has never been in a view. While the deadline is set, none of its queued messages has
 * been sent, so `onFoundersDeadline` can safely discard them.
 */
export function awaitFounders(group: GroupState): void {
  if (group.lastEpoch === 0) group.deadlines.set('founders', group.now + foundersMs);
}

export function isAwaitingFounders({ deadlines }: GroupState): boolean {
  return deadlines.get('founders') !== undefined;
}

/**
 * The other candidates have not joined in time, so the waiting calls of `multicast()` fail. Messages from `post()` stay
 * in the queue until the group opens, because `post` has already told its caller that they were accepted.
 */
export function onFoundersDeadline(group: GroupState): void {
  const { own, table, opening } = group;
  if (opening.waitingMulticasts.size === 0) return;
  own.discard(opening.waitingMulticasts);
  opening.waitingMulticasts.clear();
  // `discard` has renumbered the posted messages. Report the number of the last one, or 0 if there is none.
  const lastPosted = own.isDrained ? 0 : own.nextNumber - 1;
  emit(group, { type: 'discarded', members: table?.size ?? 1, needed: neededMembers(group), lastPosted });
  // The queue may have room again, but `unblocked` must wait until the group opens.
  if (!own.isFull) group.multicast.isFlowBlocked = false;
}

/** Called when a new member has received the state, whose sender also says whether the group is open. */
export function learnOpening(group: GroupState, isOpen: boolean): void {
  if (isOpen && group.table !== undefined) {
    group.opening.hasOpened = true;
    if (missingMembers(group) === 0) openGroup(group);
  }
  reportOpening(group);
}

/** Called when the view or the join options change. Closes the group if it is too small, or arranges its opening. */
export function updateOpening(group: GroupState, table: ViewTable, joinedCount: number): void {
  const { deadlines, now, config, founding, opening } = group;
  opening.largest = Math.max(opening.largest, table.size);
  if (missingMembers(group) === 0) deadlines.delete('founders');
  if (founding.expect === 1) return openGroup(group);
  if (missingMembers(group) > 0) {
    deadlines.delete('open');
    opening.isOpen = false;
  } else if (!opening.isOpen && (joinedCount > 0 || deadlines.get('open') === undefined)) {
    // A new member may have crashed in another group and restarted here. That group still counts it until the crash is
    // detected, so wait before opening. Otherwise, both groups could be open at the same time.
    deadlines.set('open', now + config.openDelayMs);
  }
  reportOpening(group);
}

/** The delay that `updateOpening` has set is over. It would have been cancelled if the group had become too small. */
export function onOpenDeadline(group: GroupState): void {
  invariant(missingMembers(group) === 0, 'the wait ends when members go');
  openGroup(group);
}

function openGroup(group: GroupState): void {
  const { opening } = group;
  opening.isOpen = true;
  opening.hasOpened = true;
  group.deadlines.delete('open');
  group.deadlines.delete('founders');
  opening.waitingMulticasts.clear();
  reportOpening(group);
}

/** Emits `blocked` or `unblocked` if the group has closed or opened since the application was last told. */
function reportOpening(group: GroupState): void {
  const { opening } = group;
  // The application is told nothing until it has the state (`isSettled`). It is already up to date if the group is
  // open and not reported as blocked, or closed and reported as blocked.
  if (!group.isSettled || opening.isOpen !== opening.hasReportedBlocked) return;
  opening.hasReportedBlocked = !opening.isOpen;
  emit(group, opening.isOpen ? { type: 'unblocked' } : { type: 'blocked', reason: 'too-few' });
}

/** Returns how many members the group needs to be open: `expect` at first, and possibly fewer once it has opened. */
export function neededMembers(group: GroupState): number {
  const { founding, opening } = group;
  const { expect, nodes } = founding;
  return opening.hasOpened ? membersNeeded(expect, Math.max(nodes, opening.largest)) : expect;
}

/**
 * Returns how many members a group needs to stay open, if there are `nodes` nodes in total. With fewer members,
 * `expect` nodes could be outside the group and create a second one. For example, with `expect` 3 and 4 nodes, the
 * group needs 2 members. The result is capped at `expect`, because `nodes` may count a node twice.
 */
export function membersNeeded(expect: number, nodes: number): number {
  return Math.min(expect, Math.max(1, nodes - expect + 1));
}
