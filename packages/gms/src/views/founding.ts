// How a node finds its group, or decides to create ("found") one.
//
// A joining node sends `join` to the addresses that it knows, in turn, until a view adds it. Repeated requests do no
// harm. Such a node is a "candidate": if it finds no group, it may create one. Candidates learn of each other from
// their requests, and the same rule tells each of them which one creates the group. A "join-only" candidate counts
// towards `expect`, but leaves the creation to others. opening.ts decides when the new group accepts messages.
//
// An "epoch" is the number of a view, which is a list of members. `lastEpoch` is 0 unless this node has lost a view,
// for example by exclusion. A "lineage" is a hash that tells apart groups of the same name. The "coordinator" is the
// member that handles join requests, normally the leader. `own` is the queue of this node's outgoing messages.
//
// machine.ts and lifecycle.ts call these functions. See "Joining" and "Creating a group" in PROTOCOL.md.
import type { Address, Millis } from '@grp/core';
import { decideFounding, defined } from '@grp/core/internal';
import { chooseFounder } from './history.ts';
import type { ControlBody, JoinRefusal, StatePosition } from '../protocol/messages.ts';
import type { Stamp } from '../protocol/frames.ts';
import { hashText } from '../multicast/order-hash.ts';
import { drop, emit, tryRepeat, type Founding, type GroupState } from '../protocol/state.ts';
import { noteHeard, noteSending } from './outsiders.ts';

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

/** The rules for a join without the option `expect`: only a node that knows no other address creates the group. */
export function plainFounding(self: Address, seeds: readonly Address[]): Founding {
  return { expect: 1, nodes: 1, joinOnly: seeds.some((seed) => seed !== self), isCautious: true };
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

/** Handles a join request while this node is searching too. Remembers the sender as a candidate. */
export function onCandidate(group: GroupState, from: Address, message: JoinMessage): void {
  const { options, now, search } = group;
  const { member, delivery, isForwarded } = message;
  noteHeard(group, from);
  if (isForwarded || message.group !== options.group || delivery !== options.delivery) return;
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
 * Without `expect`, a former member creates the group only if it has kept its state and every address has responded.
 */
function isJoinOnly(group: GroupState): boolean {
  const { founding, lastEpoch, search, self, kept } = group;
  if (founding.isCautious === true) return kept === undefined || silentAddresses(group).length > 0;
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
  search.outdatedRequest = undefined;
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
