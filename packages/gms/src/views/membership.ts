// Admission control and failure bookkeeping: collects joins, leaves and suspicions, and says who should be in the next
// view. `flush.ts` then agrees on that view.
//
// The coordinator is the first member of the view that is not suspected: the leader, or its successor until the view has
// changed. Other members forward requests to it. A node that asks to join is an applicant:
//
//   applicant  meaning                                                 next
//   waiting    its request is fresh, so it causes a flush              it responds to `propose` → confirmed
//   confirmed  it waits for the view, so `nextMembers` adds it         `updateMembership` → member
//   stale      it has missed a retry, so it is not admissible          a request → waiting; `expireApplicants` forgets it
//   unreached  it has not responded to a flush, so it causes no more   a direct response → waiting or confirmed
import type { Address, NodeId } from '@grp/core';
import type { GroupMember, QuorumRule } from '../api.ts';
import { noteHeard, noteSending } from './founding.ts';
import type { ControlBody, ControlMessage, ProposedMember } from '../protocol/messages.ts';
import { ping } from '../multicast/multicast.ts';
import type { ViewTable } from './view-table.ts';
import { drop, emit, tryRepeat, send, type Applicant, type GroupState } from '../protocol/state.ts';

type JoinMessage = Extract<ControlMessage, { kind: 'join' }>;

const suspectsMax = 4_096;
const applicantsMax = 4_096;
/** An applicant is forgotten after it has been silent for this many join retries. */
const silentRetriesMax = 8;
/** An applicant that has been silent for this many join retries is not added until it asks again. */
const freshRetriesMax = 1.2;
/**
 * Members of 0.1.0 without `expect` do not name the view in their response. After this time, a direct request counts.
 */
const unreachedMs = 10_000;
/** A confirmation counts until the next one can arrive. Its sender waits `flushTimeoutMs`, even if it cancels its join. */
const confirmationMsMin = 500;
/** A member that responds this long after a namesake has appeared is running. Earlier messages may have been on their way. */
const namesakeProofMs = 1_000;

/** The member is suspected or gone: nobody waits for it, and it is not in the next view. */
export function isOut(group: GroupState, id: NodeId): boolean {
  const { membership } = group;
  return (
    id !== group.self.id && (membership.suspects.has(id) || membership.failed.has(id) || membership.downed.has(id))
  );
}

export function isLeaving(group: GroupState): boolean {
  return group.membership.leavers.has(group.self.id);
}

export function suspect(group: GroupState, id: NodeId): void {
  const { membership } = group;
  membership.suspects.delete(id);
  membership.suspects.add(id);
  if (membership.suspects.size > suspectsMax) {
    membership.suspects.delete(membership.suspects.values().next().value as NodeId);
  }
}

export function trust(group: GroupState, id: NodeId): void {
  group.membership.suspects.delete(id);
}

/** Leaves a member out of the next view, whatever the failure detector says. */
export function markFailed(group: GroupState, id: NodeId): void {
  if (group.table?.rankOf(id) !== undefined) group.membership.failed.add(id);
}

/** The members of the view, and the new ones of the next view if that may be decided already. */
export function countedMembers({ table, flush }: GroupState): GroupMember[] {
  const coming = flush.accepted?.proposal.members.filter(({ id }) => table?.rankOf(id) === undefined) ?? [];
  return [...(table?.view.members ?? []), ...coming.map(({ id, name, address }) => ({ id, name, address }))];
}

/** The members that have one of these ids, or are the only one with one of these names. */
export function findMembers(members: readonly GroupMember[], wanted: readonly string[]): GroupMember[] {
  const isUnique = (name: string): boolean => members.filter((member) => member.name === name).length === 1;
  return members.filter(({ id, name }) => wanted.includes(id) || (wanted.includes(name) && isUnique(name)));
}

/** The member that acts for the view. */
export function coordinatorOf(group: GroupState, table: ViewTable): GroupMember | undefined {
  return table.view.members.find(({ id }) => !isOut(group, id));
}

export function isCoordinator(group: GroupState, table: ViewTable): boolean {
  return coordinatorOf(group, table)?.id === group.self.id;
}

export function unmarkFailed(group: GroupState, id: NodeId): void {
  group.membership.failed.delete(id);
}

export function markFailedAt(group: GroupState, rank: number): void {
  const member = group.table?.view.members[rank];
  if (member !== undefined) group.membership.failed.add(member.id);
}

export function askToLeave(group: GroupState, id: NodeId): void {
  const { table, self } = group;
  if (table?.rankOf(id) === undefined) return;
  if (id === self.id || isCoordinator(group, table)) group.membership.leavers.add(id);
  else if (table.leader.id !== self.id) forwardToCoordinator(group, table, { kind: 'leave', id, isGone: false });
}

/** A node wants to join. It may ask any member, and repeat its request. */
export function onApplication(group: GroupState, from: Address, message: JoinMessage): void {
  const { table, options, self } = group;
  if (message.member.id === self.id) return;
  if (table === undefined) return refuse(group, from, 'not-a-member');
  if (message.group !== options.group) return refuse(group, from, 'other-group');
  if (message.delivery !== options.delivery) return refuse(group, from, 'other-delivery');
  const twin = table.view.members[table.rankOf(message.member.id) ?? -1];
  if (twin !== undefined && twin.address !== message.member.address && !isOut(group, twin.id)) {
    return drop(group, 'id of another member');
  }

  detectRestart(group, table, message.member);
  // A member that responds to a proposal of this view with a request is in no group, like one that has restarted.
  if (namesView(table, message) && table.rankOf(message.member.id) !== undefined) {
    markReplaced(group, message.member.id);
  } else if (!message.isForwarded) askIfGone(group, table, message.member);
  if (isCoordinator(group, table)) addApplicant(group, table, message);
  else if (!message.isForwarded) forwardToCoordinator(group, table, { ...message, isForwarded: true });
}

/**
 * Marks the members that this node replaces. Two processes never share an address, so a request from the address of a member
 * proves that this member has ended. Every member draws this conclusion itself, because the ended one may be the leader.
 */
export function detectRestart(group: GroupState, table: ViewTable, { id, name, address }: GroupMember): void {
  const { self, options } = group;
  for (const earlier of table.view.members) {
    if (earlier.id === id || earlier.id === self.id) continue;
    if (earlier.address === address) markReplaced(group, earlier.id);
    else if (options.hasUniqueNames && earlier.name === name) probeNamesake(group, table, earlier, id);
  }
}

/** A node at another address has the name of this member. It is the same node only if the member no longer responds. */
function probeNamesake(group: GroupState, table: ViewTable, member: GroupMember, id: NodeId): void {
  const { now, config, membership } = group;
  const known = membership.namesakes.get(member.id);
  const isOngoing = known !== undefined && now - known.probedAt <= silentRetriesMax * config.joinRetryMs;
  const namesake = isOngoing ? known : { id, since: now, memberHeardAt: now, probedAt: now };
  namesake.probedAt = now;
  membership.namesakes.set(member.id, namesake);
  if (isOut(group, member.id) || now - namesake.memberHeardAt >= config.silentExcludeMs) {
    return markReplaced(group, member.id);
  }

  emit(group, { type: 'hint', member: member.id });
  ping(group, table, member.address);
}

/** The member of this rank has sent an `ack`. */
export function noteRunning({ membership: { namesakes }, table, now }: GroupState, rank: number): void {
  if (namesakes.size === 0) return;
  const namesake = namesakes.get(table?.view.members[rank]?.id as NodeId);
  if (namesake !== undefined) namesake.memberHeardAt = now;
}

/** The other member that has the name of this node, and is not known to be gone. */
function holderOfName(group: GroupState, { id, name }: GroupMember): GroupMember | undefined {
  if (!group.options.hasUniqueNames) return undefined;
  return group.table?.view.members.find((other) => other.name === name && other.id !== id && !isOut(group, other.id));
}

/** Refuses the node as soon as it is certain that the member with its name runs. */
function refuseNamesake(group: GroupState, holder: GroupMember, { id, address }: GroupMember): void {
  const { namesakes } = group.membership;
  const namesake = namesakes.get(holder.id);
  const isProven = namesake !== undefined && namesake.memberHeardAt - namesake.since >= namesakeProofMs;
  if (isProven) namesakes.delete(holder.id); // the next node needs a proof of its own
  if (holder.id === group.self.id || (isProven && namesake.id === id)) refuse(group, address, 'name-taken');
}

function markReplaced({ membership }: GroupState, id: NodeId): void {
  membership.failed.add(id);
  membership.replaced.add(id);
}

/**
 * An older member has sent a message that only nodes outside the view send. Either this member has missed the end of the
 * group, or the message is old. To find out, this sends the view: a node that is no longer in it responds with `leave`.
 */
export function askIfGone(group: GroupState, table: ViewTable, { id, address }: GroupMember): void {
  if ((table.rankOf(id) ?? Infinity) >= table.selfRank || !tryRepeat(group, `ask ${address}`)) return;
  ping(group, table, address);
}

/** The members of the next view. */
export function nextMembers(
  group: GroupState,
  continuing: readonly ProposedMember[],
  mayAdmit: boolean,
  mustStay: readonly GroupMember[],
): readonly ProposedMember[] {
  const { options, table } = group;
  const mayLeave = (id: NodeId): boolean => group.membership.leavers.has(id) && !mustStay.some((one) => one.id === id);
  const leaving = continuing.filter(({ id }) => mayLeave(id)).slice(0, leaversMax(table?.size ?? 1, options.quorum));
  const staying = continuing.filter((member) => !leaving.includes(member));
  const joiners = admissible(group).filter(
    (applicant) => mayAdmit && isConfirmed(group, applicant) && !staying.some(({ id }) => id === applicant.member.id),
  );
  const coming = joiners.map(({ member, nextRequest }) => ({ ...member, nextRequest, isJoiner: true }));
  return [...staying, ...coming].slice(0, Math.max(staying.length, group.config.membersMax));
}

/**
 * Applicants that have not confirmed their request. New members count for the majority, so nodes that have ended must
 * not be added.
 */
export function silentApplicants(group: GroupState): readonly GroupMember[] {
  return admissible(group)
    .filter((applicant) => !isConfirmed(group, applicant))
    .map(({ member }) => member);
}

/** Further view changes for this node would block the group in vain, until it has responded to this member. */
export function noteUnreached(group: GroupState, id: NodeId): void {
  const { unreached, applicants } = group.membership;
  applicants.delete(id);
  unreached.set(id, group.now);
  if (unreached.size > applicantsMax) unreached.delete(unreached.keys().next().value as NodeId);
}

/** Call it before the next view replaces `before`. It notes new members that go without ever having been heard. */
export function noteUnheard(group: GroupState, before: ViewTable, next: ViewTable): void {
  for (const [rank, { id, isJoiner }] of before.proposal.members.entries()) {
    if (isJoiner && group.multicast.heard[rank] !== true && next.rankOf(id) === undefined) noteUnreached(group, id);
  }
}

export function updateMembership(group: GroupState, table: ViewTable, joined: readonly GroupMember[]): void {
  const { membership } = group;
  for (const { id } of table.view.members) {
    membership.applicants.delete(id);
    membership.unreached.delete(id);
  }
  for (const id of membership.leavers) if (table.rankOf(id) === undefined) membership.leavers.delete(id);
  for (const id of membership.downed) {
    const isStillThere = table.isOldMember(table.rankOf(id)) || joined.some((member) => member.id === id);
    if (!isStillThere) membership.downed.delete(id);
  }
  for (const id of membership.namesakes.keys()) if (table.rankOf(id) === undefined) membership.namesakes.delete(id);
  membership.failed.clear();
  membership.replaced.clear();
  group.deadlines.delete('gather');
  if (joined.length > 0) membership.lastJoinAt = group.now;
}

export function resetMembership(group: GroupState): void {
  const { membership } = group;
  membership.applicants.clear();
  membership.unreached.clear();
  membership.leavers.clear();
  membership.downed.clear();
  membership.namesakes.clear();
  membership.failed.clear();
  membership.replaced.clear();
  group.deadlines.delete('gather');
}

function addApplicant(group: GroupState, table: ViewTable, message: JoinMessage): void {
  const { member, nextRequest } = message;
  const { now, config, membership } = group;
  const rank = table.rankOf(member.id);
  if (rank !== undefined) {
    // It is in the view already. Either it does not know that yet, or it has lost its state and starts again.
    const isJoiner = table.proposal.members[rank]?.isJoiner === true;
    if (isJoiner && group.multicast.heard[rank] !== true) {
      return send(group, member.address, { kind: 'install', proposal: table.proposal });
    }
    // An old request can arrive at any time, so only the member's response proves that it has started again.
    if (!membership.failed.has(member.id)) return askIfOutside(group, table, rank, member.address);
  }
  const holder = holderOfName(group, member);
  if (holder !== undefined) return refuseNamesake(group, holder, member);
  const isFull = table.size + membership.applicants.size >= config.membersMax;
  const isCounted = rank !== undefined || membership.applicants.has(member.id);
  if (isFull && !isCounted) return refuse(group, member.address, 'full');
  if (isInCooldown(group, table, member.id)) return;
  if (membership.applicants.size >= applicantsMax) return drop(group, 'too many applicants');
  if (membership.unreached.has(member.id) && !message.isForwarded) noteHeard(group, member.address);
  if (!isReached(group, table, message)) return askDirectly(group, table, member.address);
  membership.unreached.delete(member.id);
  const known = membership.applicants.get(member.id);
  for (const [id, applicant] of membership.applicants) {
    if (applicant.member.address === member.address) membership.applicants.delete(id);
  }
  const confirmedAt = isConfirmation(group, table, message) ? now : (known?.confirmedAt ?? -Infinity);
  membership.applicants.set(member.id, { member, nextRequest, at: now, confirmedAt });
}

/** A slow follower would delay `safe` delivery again. A group that changes anyway may need it, also for the state. */
function isInCooldown({ speed: { cooldown }, blockedAt, now }: GroupState, table: ViewTable, id: NodeId): boolean {
  return cooldown?.id === id && cooldown.view === table.view.id && now < cooldown.until && blockedAt === undefined;
}

function isReached(group: GroupState, table: ViewTable, message: JoinMessage): boolean {
  const failedAt = group.membership.unreached.get(message.member.id);
  if (failedAt === undefined) return true;
  if (message.isForwarded) return false;
  return namesView(table, message) || (message.isCandidate !== true && group.now - failedAt >= unreachedMs);
}

// A node outside the view responds to `propose` with a request that names the view. No flush begins.
function askDirectly(group: GroupState, table: ViewTable, to: Address): void {
  const ballot = { round: 1, rank: table.selfRank };
  noteSending(group, to);
  send(group, to, { kind: 'propose', ballot, received: group.log.received, current: table.proposal }, true);
}

/**
 * A node that has dropped out responds to `propose` with `leave`; older releases would ignore an `install`. A member drops
 * this message and begins no flush, because the ballot does not have the sender's rank.
 */
function askIfOutside(group: GroupState, table: ViewTable, rank: number, to: Address): void {
  const ballot = { round: 1, rank };
  send(group, to, { kind: 'propose', ballot, received: group.log.received, current: table.proposal });
}

/** Forgets the applicants that have stopped asking, so that they no longer count towards `membersMax`. */
export function expireApplicants({ membership: { applicants }, config, now }: GroupState): void {
  for (const [id, { at }] of applicants) if (now - at > silentRetriesMax * config.joinRetryMs) applicants.delete(id);
}

/** The applicants that can be in the next view. */
export function admissible(group: GroupState): Applicant[] {
  const { now, config, table, membership, options } = group;
  const waiting = [...membership.applicants.values()].filter(
    ({ member, at }) => now - at <= freshRetriesMax * config.joinRetryMs && !membership.suspects.has(member.id),
  );
  return waiting.filter(({ member }, index) => {
    const isSecond = options.hasUniqueNames && waiting.findIndex((other) => other.member.name === member.name) < index;
    if (isSecond || holderOfName(group, member) !== undefined) return false;
    const rank = table?.rankAt(member.address);
    const holder = rank === undefined ? undefined : table?.view.members[rank];
    return holder === undefined || isOut(group, holder.id);
  });
}

function forwardToCoordinator(group: GroupState, table: ViewTable, body: ControlBody): void {
  const coordinator = coordinatorOf(group, table);
  if (coordinator !== undefined) send(group, coordinator.address, body);
}

function refuse(
  group: GroupState,
  to: Address,
  reason: Extract<ControlBody, { kind: 'join-refused' }>['reason'],
): void {
  send(group, to, { kind: 'join-refused', reason });
}

/**
 * Invariant: a node is added only while it waits for that view (`mayBeCounted`). It does so after each response to `propose`.
 *
 * Example: eve asks to join, cancels the call, and ends. Her request reaches ann during a view change. Ann does not add her,
 * because the request names no view.
 */
function isConfirmation({ flush }: GroupState, table: ViewTable, message: JoinMessage): boolean {
  if (namesView(table, message)) return true;
  // A node of 0.1.0 without `expect` responds to `propose` with an ordinary request.
  const mayBeOld = message.isCandidate !== true && message.namesViews !== true;
  return mayBeOld && !message.isForwarded && flush.proposing !== undefined;
}

function isConfirmed({ now, config }: GroupState, { confirmedAt }: Applicant): boolean {
  return now - confirmedAt <= Math.max(confirmationMsMin, Math.min(2 * config.flushRetryMs, config.flushTimeoutMs));
}

function namesView(table: ViewTable, { isForwarded, lineage, epoch }: JoinMessage): boolean {
  return !isForwarded && lineage === table.stamp.lineage && epoch === table.view.id;
}

/** How many members may leave at the same time, so that the others are a majority of the view. At least one. */
function leaversMax(size: number, rule: QuorumRule): number {
  return rule === 'none' ? size : Math.max(1, Math.ceil(size / 2) - 1);
}
