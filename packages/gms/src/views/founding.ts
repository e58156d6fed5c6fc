import { decideFounding, defined, invariant, type Address, type Millis, type NodeId } from '@grp/core';
import { chooseFounder } from './history.ts';
import type { ControlBody, JoinRefusal, StatePosition } from '../protocol/messages.ts';
import type { Stamp } from '../protocol/frames.ts';
import type { ViewTable } from './view-table.ts';
import { hashText } from '../multicast/order-hash.ts';
import { drop, emit, tryRepeat, send, type GroupState } from '../protocol/state.ts';

type JoinMessage = Extract<ControlBody, { kind: 'join' }>;

const hurryMs = 20;
/** How many addresses a candidate asks at a time. */
const asksMax = 16;
/**
 * While a group responds, a candidate asks its coordinator and only so many others. Each member forwards a request, so many
 * candidates would otherwise leave the coordinator no time for the view that adds them.
 */
const furtherAsksMax = 2;
/** A group that is silent for this long no longer counts as responding. */
const respondingMs = 1_000;
const candidatesMax = 1_024;
/** Hashes in `listedBy` of a request. */
const listedByMax = 64;
/** A candidate counts as gone after it has been silent for this many join retries. */
const silentRetriesMax = 5;
/** A group counts as gone after it has been silent for this long. */
const groupSilenceMs = 3_000;
/** A member that was in the group until now waits longer, because the group probably still exists. */
const returnTimeoutMs = 10_000;
/** How long the multicasts of a new group wait for the nodes that were counted at its creation. */
const foundersMs = 10_000;

const contactsMax = 1_024;
/** Former members that may have crashed or be cut off. One that runs is enough to find the other side of a partition. */
const lostMax = 32;
/** Members that have left or were declared dead. A member that returns after an exclusion learns these from its donor. */
const departedMax = 64;
/** The link to a node outside the view ends after this time without a message to it. */
const unusedMs = 15_000;
const sendsMax = 32;
const peersMax = 1_024;

// Looks for the group. Asks the known addresses in turn until one responds; repeated requests do no harm. A member that may
// found the group asks several addresses at a time, and remembers other nodes that look for it.

/** What it waits for, in words. */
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

/** Replaces the addresses. */
export function learnSeeds(group: GroupState, seeds: readonly Address[]): void {
  group.search.seeds = seeds.filter((seed) => seed !== group.self.address);
}

/** After an exclusion: asks the members of the last view first, then the seeds. */
export function searchAgain(group: GroupState, former: readonly Address[], first?: Address): void {
  group.search.former = first === undefined ? former : [first, ...former.filter((address) => address !== first)];
  startSearch(group, group.now + returnTimeoutMs);
}

/** Asks for the group. Returns whether this member should create it. */
export function askForGroup(group: GroupState): boolean {
  const { deadlines, now, config, founding } = group;
  forgetSilentCandidates(group);
  const all = knownAddresses(group);
  deadlines.set('join', now + config.joinRetryMs);
  for (const to of nextToAsk(group, all)) askToJoin(group, to);
  return founding !== undefined && !isJoinOnly(group) && mayFound(group, all, founding.expect);
}

function nextToAsk({ search, now, founding, self }: GroupState, all: readonly Address[]): ReadonlySet<Address> {
  const coordinator = now - search.groupHeardAt < respondingMs ? search.coordinator : undefined;
  const candidateCount = coordinator === undefined ? asksMax : furtherAsksMax;
  const length = Math.min(all.length, founding === undefined ? 1 : candidateCount);
  const inTurn = Array.from({ length }, () => all[search.turn++ % all.length] as Address);
  return new Set(coordinator === undefined || coordinator === self.address ? inTurn : [coordinator, ...inTurn]);
}

/** Asks to join. `view`: confirms the request to the members of this view. */
export function askToJoin(group: GroupState, to: Address, view?: Stamp): void {
  const { self, options, own, founding, search, now, config } = group;
  if (view !== undefined) search.confirmedUntil = now + config.flushTimeoutMs;
  if (search.isCancelled) return group.deadlines.set('join', search.confirmedUntil);

  const join = {
    kind: 'join',
    member: self,
    nextRequest: own.firstKept,
    group: options.group,
    delivery: options.delivery,
    isForwarded: false,
    ...defined({ label: options.label }),
  } as const;
  const { lineage, epoch } = view ?? { lineage: 0, epoch: 0 };
  if (founding === undefined) {
    return emit(group, { type: 'send', to, message: { ...join, namesViews: true, lineage, epoch } });
  }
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

/** Set if the application has the state of an earlier view. */
export function keptPosition({ kept, options }: GroupState): StatePosition | undefined {
  return kept === undefined || options.isStateless ? undefined : { view: kept.view, sequence: kept.log.delivered };
}

/** Another node looks for the group, too. */
export function onCandidate(group: GroupState, from: Address, message: JoinMessage): void {
  const { options, now, search } = group;
  const { member, delivery, isCandidate, isForwarded } = message;
  noteHeard(group, from);
  if (isCandidate !== true || isForwarded || message.group !== options.group || delivery !== options.delivery) return;
  const known = search.candidates.get(member.address);
  if (known === undefined && search.candidates.size >= candidatesMax) return drop(group, 'too many candidates');
  const listedBy = message.listedBy?.hashes.slice(0, listedByMax) ?? known?.listedBy ?? [];
  const waits = message.isJoinOnly === true;
  // While candidates still learn who lists whom, they could choose different nodes.
  const isSame = known?.name === member.name && known.isJoinOnly === waits && known.listedBy.length === listedBy.length;
  search.candidates.set(member.address, {
    name: member.name,
    isJoinOnly: waits,
    position: message.position,
    listedBy,
    since: isSame ? known.since : now,
    heardAt: now,
  });
}

/** A member has told this one that the group exists. */
export function onGroupFound(group: GroupState, from: Address, coordinator: Address): void {
  const { search, now } = group;
  // Each request gets a `presence`, so a request for each `presence` would never end.
  const isNews = now - search.groupHeardAt >= respondingMs || coordinator !== search.coordinator;
  noteHeard(group, from);
  search.groupHeardAt = now;
  search.coordinator = coordinator;
  if (isNews && tryRepeat(group, 'join')) askToJoin(group, from);
}

/** Handles the response of a seed. Returns a reason if further requests are useless. */
export function onRefusal(group: GroupState, from: Address, reason: JoinRefusal): JoinRefusal | undefined {
  if (reason !== 'not-a-member' && reason !== 'other-group') return reason;
  const { deadlines, now, founding, search } = group;
  noteHeard(group, from);
  if (search.responded.size < candidatesMax) search.responded.add(from);

  // Another group may have got the address of an outdated seed.
  if (reason === 'other-group' && search.responded.has(from)) search.foreign.add(from);
  else search.foreign.delete(from);
  if (reason === 'other-group' && knownAddresses(group).every((address) => search.foreign.has(address))) return reason;

  if (founding !== undefined) return undefined;
  // That node may be joining, too. Asks the next address soon, but each address only once in this way.
  const all = new Set([...search.former, ...search.seeds]).size;
  if (++search.notMembers % Math.max(1, all) !== 0) deadlines.set('join', now + hurryMs);
  return undefined;
}

/**
 * A member that was in the group may create it again, because it has the state. So may nodes that list each other,
 * because each of them would wait for the next one for ever.
 */
function isJoinOnly({ founding, lastEpoch, search, self }: GroupState): boolean {
  if (founding?.joinOnly !== true || lastEpoch > 0) return false;
  const own = hashText(self.id);
  return ![...search.candidates.values()].some(({ listedBy }) => listedBy.includes(own));
}

/** This node, then the candidates that list it, then those that list them. A node that gets its own hash back is in a circle. */
function listersOf({ self, search }: GroupState): number[] {
  const lists = [...search.candidates.values()].map(({ listedBy }) => listedBy);
  const direct = lists.flatMap((list) => list.slice(0, 1));
  return [...new Set([hashText(self.id), ...direct, ...lists.flat()])].slice(0, listedByMax);
}

function forgetSilentCandidates({ now, config, search }: GroupState): void {
  for (const [address, { heardAt }] of search.candidates) {
    if (now - heardAt > silentRetriesMax * config.joinRetryMs) search.candidates.delete(address);
  }
}

function startSearch(group: GroupState, since: Millis): void {
  const { search } = group;
  search.turn = 0;
  search.notMembers = 0;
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

function mayFound(group: GroupState, known: readonly Address[], expect: number): boolean {
  const { now, self, search } = group;
  search.decision = undefined;
  if (now - search.groupHeardAt < groupSilenceMs) return false;
  const isSilent = (address: Address): boolean => !search.responded.has(address) && !search.candidates.has(address);
  const candidates = [...search.candidates.values()];
  search.decision = decideFounding({
    self: self.name,
    // One that only joins counts for `expect`, even if it has the name of this node.
    candidates: candidates.map((one) => (one.isJoinOnly ? { ...one, name: '' } : one)),
    expect,
    unanswered: known.filter(isSilent).length,
    searchingSince: search.since,
    now,
  });
  if (search.decision.action === 'wait') return false;

  const willing = candidates.filter((candidate) => !candidate.isJoinOnly);
  const name = chooseFounder({ name: self.name, position: keptPosition(group) }, willing);
  search.decision = name === self.name ? { action: 'found' } : { action: 'follow', name };
  return name === self.name;
}

/** Addresses of nodes that may be in another group of this name. */
export function learnContacts(group: GroupState, contacts: readonly Address[]): void {
  group.meeting.contacts = contacts.slice(0, contactsMax);
}

/** The address of this former member is not called again, because another deployment may get it. Seeds are still called. */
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

/** All members forget one that was declared dead, if the view no longer has it. */
export function announceDead(group: GroupState, id: NodeId): void {
  if (group.table?.rankOf(id) !== undefined) return;
  forgetMember(group, id, 'dead');
  for (const to of group.table?.others ?? []) send(group, to, { kind: 'dead', id });
}

/** A view is installed. */
export function rememberMembers(group: GroupState, table: ViewTable, before: ViewTable | undefined): void {
  const { founding, deadlines, now, meeting } = group;
  for (const [rank, { id }] of before?.view.members.entries() ?? []) {
    if (table.proposal.leavers?.ranks.includes(rank)) forgetMember(group, id, 'left');
  }
  for (const member of table.view.members) {
    if (member.id === group.self.id) continue;
    meeting.departed.delete(member.id);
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
  if (founding !== undefined && deadlines.get('meet') === undefined) deadlines.set('meet', now);
}

// Drops messages to a peer that never responds. They repeat each other and would fill its queue.

/** Call it before each message. */
export function noteSending(group: GroupState, to: Address): void {
  const count = (group.sentSinceHeard.get(to) ?? 0) + 1;
  group.sentSinceHeard.delete(to);
  group.sentSinceHeard.set(to, count > sendsMax ? 1 : count);
  if (count > sendsMax) emit(group, { type: 'forget', peer: to });
  if (group.sentSinceHeard.size > peersMax) {
    group.sentSinceHeard.delete(group.sentSinceHeard.keys().next().value as Address);
  }
}

export function noteHeard(group: GroupState, from: Address): void {
  group.sentSinceHeard.delete(from);
}

/** Called at the end of each step. Links keep a message to a node that has ended for ever, and have room for few such nodes. */
export function watchOutsiders({ effects, table, deadlines, now }: GroupState): void {
  for (const effect of effects) {
    if (effect.type === 'send' && table?.rankAt(effect.to) === undefined) {
      deadlines.set(`unused ${effect.to}`, now + unusedMs);
    }
  }
}

// Whether the group accepts messages. With `expect`, it accepts none until it has that many members. It stops again
// when so few are left that the other nodes could create a second group.

/** How many members are missing. */
export function missingMembers(group: GroupState): number {
  const { table } = group;
  return table === undefined ? 0 : Math.max(0, neededMembers(group) - table.size);
}

/** This member has created or joined a group. */
export function resetOpening(group: GroupState): void {
  const { opening } = group;
  opening.isOpen = false;
  opening.hasOpened = false;
  opening.largest = 0;
  group.deadlines.delete('open');
}

/**
 * Call it before the first view of a group that is created now. Its nodes have counted each other, so the missing ones
 * are about to join, and messages wait for them instead of being refused.
 *
 * Invariant: while the deadline is set, this member has never sent a message, so it can still discard any of them.
 */
export function awaitFounders(group: GroupState): void {
  if (group.lastEpoch === 0) group.deadlines.set('founders', group.now + foundersMs);
}

export function isAwaitingFounders({ deadlines }: GroupState): boolean {
  return deadlines.get('founders') !== undefined;
}

/**
 * The counted nodes have not come, so the waiting multicasts fail. Posted messages stay in the queue until the group
 * opens, because `post` has already told its caller that they were accepted.
 */
export function onFoundersDeadline(group: GroupState): void {
  const { own, table, opening } = group;
  if (opening.waitingMulticasts.size === 0) return;
  own.discard(opening.waitingMulticasts);
  opening.waitingMulticasts.clear();
  const lastPosted = own.isDrained ? 0 : own.nextNumber - 1;
  emit(group, { type: 'discarded', members: table?.size ?? 1, needed: neededMembers(group), lastPosted });
  // The queue may have room again, but `unblocked` must wait until the group opens.
  if (!own.isFull) group.multicast.isFlowBlocked = false;
}

/** The donor of the state says whether the group accepts messages. */
export function learnOpening(group: GroupState, isOpen: boolean): void {
  if (isOpen && group.table !== undefined) {
    group.opening.hasOpened = true;
    if (missingMembers(group) === 0) openGroup(group);
  }
  reportOpening(group);
}

export function updateOpening(group: GroupState, table: ViewTable, joinedCount: number): void {
  const { deadlines, now, config, founding, opening } = group;
  opening.largest = Math.max(opening.largest, table.size);
  if (missingMembers(group) === 0) deadlines.delete('founders');
  if (founding === undefined || founding.expect === 1) return openGroup(group);
  if (missingMembers(group) > 0) {
    deadlines.delete('open');
    opening.isOpen = false;
  } else if (!opening.isOpen && (joinedCount > 0 || deadlines.get('open') === undefined)) {
    // A member that crashed in another group and restarted here counts there until its crash is noticed.
    deadlines.set('open', now + config.openDelayMs);
  }
  reportOpening(group);
}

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

function reportOpening(group: GroupState): void {
  const { opening } = group;
  if (!group.isSettled || opening.isOpen !== opening.hasReportedBlocked) return;
  opening.hasReportedBlocked = !opening.isOpen;
  emit(group, opening.isOpen ? { type: 'unblocked' } : { type: 'blocked', reason: 'too-few' });
}

export function neededMembers(group: GroupState): number {
  const { founding, opening } = group;
  if (founding === undefined) return 1;
  const { expect, nodes } = founding;
  return opening.hasOpened ? membersNeeded(expect, Math.max(nodes, opening.largest)) : expect;
}

/**
 * How many members a group with `expect` needs to continue, if `nodes` nodes exist. With fewer members, `expect` nodes
 * could be outside the group and create a second one. Never more than `expect`, because `nodes` may count a node twice.
 */
export function membersNeeded(expect: number, nodes: number): number {
  return Math.min(expect, Math.max(1, nodes - expect + 1));
}
