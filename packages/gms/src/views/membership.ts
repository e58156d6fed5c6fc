// Decides who should be in the next view. It collects join requests, leave requests and suspicions, and flush.ts then
// gets the members to agree on that view, in a view change (a "flush").
//
// Requests are handled by the "coordinator", which is the first member of the view that is not out (see `isOut`). That
// is the leader, or its successor until the view has changed. Other members forward requests to it.
//
// A node that asks to join is an "applicant". A new member counts towards the majority, so adding a node that has ended
// could block the group. An applicant therefore has to confirm its request during the flush. Its states are:
//
//   state      meaning                                                  next
//   waiting    its request is recent, and triggers a flush              it responds to `propose` → confirmed
//   confirmed  it is waiting for the view, so `nextMembers` adds it     the view is installed → member
//   stale      it has missed a retry, and is ignored for now            a new request → waiting; silence → forgotten
//   unreached  it missed a flush, so it triggers no further flushes     a direct response → waiting or confirmed
//
// Join requests also reveal that a member has restarted: see `detectRestart`.
//
// `table` is the current view. Its number is the "epoch", and a "rank" is an index into its members. A "lineage" is a
// hash that tells apart groups of the same name, and a view's "stamp" is its lineage and epoch. `propose` is the
// message that starts a flush.
import type { Address, NodeId } from '@grp/core';
import type { GroupMember, QuorumRule } from '../api.ts';
import { noteHeard, noteSending } from './outsiders.ts';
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
 * A confirmation stays valid for at least this long, so that the next one can arrive before it expires. Its sender
 * waits `flushTimeoutMs` for the view, even if it cancels its join.
 */
const confirmationMsMin = 500;
/**
 * A member is proven to be running if it still responds this long after another node has claimed its name. An earlier
 * response could have been in flight when the member crashed.
 */
const namesakeProofMs = 1_000;

/**
 * Whether a member is "out": suspected by the failure detector, marked as failed, or declared dead with `down()`. A
 * flush does not wait for such a member, and leaves it out of the next view. A member never regards itself as out.
 */
export function isOut(group: GroupState, id: NodeId): boolean {
  const { membership } = group;
  return (
    id !== group.self.id && (membership.suspects.has(id) || membership.failed.has(id) || membership.downed.has(id))
  );
}

export function isLeaving(group: GroupState): boolean {
  return group.membership.leavers.has(group.self.id);
}

/** Records a suspicion of the failure detector. Beyond `suspectsMax`, the oldest suspicion is forgotten. */
export function suspect(group: GroupState, id: NodeId): void {
  const { membership } = group;
  membership.suspects.delete(id);
  membership.suspects.add(id);
  if (membership.suspects.size > suspectsMax) {
    membership.suspects.delete(membership.suspects.values().next().value as NodeId);
  }
}

/** The failure detector has withdrawn its suspicion. */
export function trust(group: GroupState, id: NodeId): void {
  group.membership.suspects.delete(id);
}

/** Leaves a member out of the next view, whatever the failure detector says. */
export function markFailed(group: GroupState, id: NodeId): void {
  if (group.table?.rankOf(id) !== undefined) group.membership.failed.add(id);
}

/** Returns the members of the view, plus the joiners of an accepted proposal, which may already have been decided. */
export function countedMembers({ table, flush }: GroupState): GroupMember[] {
  const coming = flush.accepted?.proposal.members.filter(({ id }) => table?.rankOf(id) === undefined) ?? [];
  return [...(table?.view.members ?? []), ...coming.map(({ id, name, address }) => ({ id, name, address }))];
}

/** Returns the members that `wanted` identifies, by id or by an unambiguous name. */
export function findMembers(members: readonly GroupMember[], wanted: readonly string[]): GroupMember[] {
  const isUnique = (name: string): boolean => members.filter((member) => member.name === name).length === 1;
  return members.filter(({ id, name }) => wanted.includes(id) || (wanted.includes(name) && isUnique(name)));
}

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

/** Records that a member wants to leave, or forwards its request if another member is the coordinator. */
export function askToLeave(group: GroupState, id: NodeId): void {
  const { table, self } = group;
  if (table?.rankOf(id) === undefined) return;
  if (id === self.id || isCoordinator(group, table)) group.membership.leavers.add(id);
  else if (table.leader.id !== self.id) forwardToCoordinator(group, table, { kind: 'leave', id, isGone: false });
}

/** Handles a join request. The node may send it to any member, and any number of times. */
export function onApplication(group: GroupState, from: Address, message: JoinMessage): void {
  const { table, options, self } = group;
  if (message.member.id === self.id) return;
  if (table === undefined) return refuse(group, from, 'not-a-member');
  if (message.group !== options.group) return refuse(group, from, 'other-group');
  if (message.delivery !== options.delivery) return refuse(group, from, 'other-delivery');
  const memberWithSameId = table.view.members[table.rankOf(message.member.id) ?? -1];
  if (
    memberWithSameId !== undefined &&
    memberWithSameId.address !== message.member.address &&
    !isOut(group, memberWithSameId.id)
  ) {
    return drop(group, 'id of another member');
  }

  detectRestart(group, table, message.member);
  // Only a node without a view responds to `propose` with a join request. If this view still lists the sender, it has
  // dropped out, and is treated like a member that has restarted.
  if (isConfirmation(table, message) && table.rankOf(message.member.id) !== undefined) {
    markFailed(group, message.member.id);
  } else if (!message.isForwarded) askIfGone(group, table, message.member);
  checkReturn(group, table, message);
  if (isCoordinator(group, table)) addApplicant(group, table, message);
  else if (!message.isForwarded) forwardToCoordinator(group, table, { ...message, isForwarded: true });
}

/**
 * Records that a lost member has come back, which a recovery from a lost majority waits for (meeting.ts). A request to
 * join does not prove that: it may have been queued behind a partition, while its sender joined the running group. So
 * the node first has to confirm that it is still outside.
 */
function checkReturn(group: GroupState, table: ViewTable, message: JoinMessage): void {
  const { returned } = group.membership;
  for (const { id } of lostMembersAt(group, table, message.member)) {
    if (isConfirmation(table, message)) returned.set(id, group.now);
    else if (group.flush.isMinority) askIfOutside(group, table, table.rankOf(id) as number, message.member.address);
  }
}

/** Whether a lost member has shown recently that it is back. If it has gone silent, it may have joined the group. */
export function hasReturned({ membership, config, now }: GroupState, id: NodeId): boolean {
  const silentMs = now - (membership.returned.get(id) ?? -Infinity);
  return silentMs <= Math.max(silentRetriesMax * config.joinRetryMs, 2 * config.meetMs);
}

/** Returns the members that are out and had this node's address or, if names are unique, its name. */
export function lostMembersAt(group: GroupState, table: ViewTable, node: GroupMember): GroupMember[] {
  return table.view.members.filter(
    ({ id, name, address }) =>
      isOut(group, id) && (address === node.address || (group.options.hasUniqueNames === true && name === node.name)),
  );
}

/**
 * Marks the members that the given node replaces. Two processes never share an address, so a new id at a member's
 * address proves that the member has ended. Every member checks this, because the one that ended may be the leader.
 */
export function detectRestart(group: GroupState, table: ViewTable, { id, name, address }: GroupMember): void {
  const { self, options } = group;
  for (const earlier of table.view.members) {
    if (earlier.id === id || earlier.id === self.id) continue;
    if (earlier.address === address) markFailed(group, earlier.id);
    else if (options.hasUniqueNames && earlier.name === name) probeNamesake(group, table, earlier, id);
  }
}

/**
 * Handles a "namesake": a node (`id`) that has the name of `member` but a different address. It is either that member
 * after a restart, or a duplicate. To find out, this pings the member. The namesake replaces it if it is out or stays
 * silent for `silentExcludeMs`. If the member keeps responding, `refuseNamesake` turns the namesake away.
 */
function probeNamesake(group: GroupState, table: ViewTable, member: GroupMember, id: NodeId): void {
  const { now, config, membership } = group;
  const known = membership.namesakes.get(member.id);
  const isOngoing = known !== undefined && now - known.probedAt <= silentRetriesMax * config.joinRetryMs;
  const namesake = isOngoing ? known : { id, since: now, memberHeardAt: now, probedAt: now };
  namesake.probedAt = now;
  membership.namesakes.set(member.id, namesake);
  if (isOut(group, member.id) || now - namesake.memberHeardAt >= config.silentExcludeMs) {
    return markFailed(group, member.id);
  }

  // The `hint` asks the failure detector to check the member too.
  emit(group, { type: 'hint', member: member.id });
  ping(group, table, member.address);
}

/** Called for each `ack`, which shows that a member whose name a namesake claims is still running. */
export function noteRunning({ membership: { namesakes }, table, now }: GroupState, rank: number): void {
  if (namesakes.size === 0) return;
  const namesake = namesakes.get(table?.view.members[rank]?.id as NodeId);
  if (namesake !== undefined) namesake.memberHeardAt = now;
}

/** If names must be unique, returns the member that already has this node's name and is not out. */
function holderOfName(group: GroupState, { id, name }: GroupMember): GroupMember | undefined {
  if (!group.options.hasUniqueNames) return undefined;
  return group.table?.view.members.find((other) => other.name === name && other.id !== id && !isOut(group, other.id));
}

/** Refuses the node if `holder` is proven to be running. Until then, the node is neither admitted nor refused. */
function refuseNamesake(group: GroupState, holder: GroupMember, { id, address }: GroupMember): void {
  const { namesakes } = group.membership;
  const namesake = namesakes.get(holder.id);
  const isProven = namesake !== undefined && namesake.memberHeardAt - namesake.since >= namesakeProofMs;
  // The holder may crash later, so the next namesake needs a fresh proof.
  if (isProven) namesakes.delete(holder.id);
  if (holder.id === group.self.id || (isProven && namesake.id === id)) refuse(group, address, 'name-taken');
}

/**
 * Called for a message that only nodes outside the view send. If it comes from a member with a lower rank, either the
 * message is stale, or the group has ended and this member has missed that. A ping settles the question, because a node
 * that is no longer in the view responds with `leave`.
 */
export function askIfGone(group: GroupState, table: ViewTable, { id, address }: GroupMember): void {
  if ((table.rankOf(id) ?? Infinity) >= table.selfRank || !tryRepeat(group, `ask ${address}`)) return;
  ping(group, table, address);
}

/**
 * Returns the members of the next view: the `continuing` members without the leavers, followed by the confirmed
 * applicants if `mayAdmit` is set. Leavers that are in `mustStay` or exceed `leaversMax` wait for a later view.
 */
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

/** Returns the admissible applicants that have not confirmed their requests. */
export function silentApplicants(group: GroupState): readonly GroupMember[] {
  return admissible(group)
    .filter((applicant) => !isConfirmed(group, applicant))
    .map(({ member }) => member);
}

/**
 * Marks an applicant as unreached. Its requests may keep arriving through other members although it cannot talk to this
 * one, and each would block the group with a useless flush. So it must first respond to this member directly.
 */
export function noteUnreached(group: GroupState, id: NodeId): void {
  const { unreached, applicants } = group.membership;
  applicants.delete(id);
  unreached.add(id);
  if (unreached.size > applicantsMax) unreached.delete(unreached.values().next().value as NodeId);
}

/**
 * Marks as unreached the members that joined in `before`, were never heard from, and are missing from `next`. Call it
 * before `next` is installed, which resets `multicast.isHeardFrom`, the record of who has sent a message in this view.
 */
export function noteUnheard(group: GroupState, before: ViewTable, next: ViewTable): void {
  for (const [rank, { id, isJoiner }] of before.proposal.members.entries()) {
    const isUnheard = group.multicast.isHeardFrom[rank] !== true;
    if (isJoiner && isUnheard && next.rankOf(id) === undefined) noteUnreached(group, id);
  }
}

/** Called for each new view. Forgets the requests and marks that this view has dealt with. */
export function updateMembership(group: GroupState, table: ViewTable, joined: readonly GroupMember[]): void {
  const { membership } = group;
  for (const { id } of table.view.members) {
    membership.applicants.delete(id);
    membership.unreached.delete(id);
  }
  for (const id of membership.leavers) if (table.rankOf(id) === undefined) membership.leavers.delete(id);
  // A member that was declared dead (`downed`) stays so if this view still lists it, because the view may have been
  // accepted before the call of `down()`.
  for (const id of membership.downed) {
    const isStillThere = table.isOldMember(table.rankOf(id)) || joined.some((member) => member.id === id);
    if (!isStillThere) membership.downed.delete(id);
  }
  for (const id of membership.namesakes.keys()) if (table.rankOf(id) === undefined) membership.namesakes.delete(id);
  membership.failed.clear();
  membership.returned.clear();
  group.deadlines.delete('gather');
  if (joined.length > 0) membership.lastJoinAt = group.now;
}

/** Called when this member loses its view. The suspicions stay, because they belong to the failure detector. */
export function resetMembership(group: GroupState): void {
  const { membership } = group;
  membership.applicants.clear();
  membership.unreached.clear();
  membership.leavers.clear();
  membership.downed.clear();
  membership.namesakes.clear();
  membership.failed.clear();
  membership.returned.clear();
  group.deadlines.delete('gather');
}

/** Handles a join request at the coordinator: records or refreshes the applicant, unless it cannot be admitted. */
function addApplicant(group: GroupState, table: ViewTable, message: JoinMessage): void {
  const { member, nextRequest } = message;
  const { now, config, membership } = group;
  const rank = table.rankOf(member.id);
  if (rank !== undefined) {
    // The node is already in the view. Either it has missed the `install`, or it has dropped out and is joining again.
    const isJoiner = table.proposal.members[rank]?.isJoiner === true;
    if (isJoiner && group.multicast.isHeardFrom[rank] !== true) {
      return send(group, member.address, { kind: 'install', proposal: table.proposal });
    }
    // The request may also be a delayed duplicate, so ask the member before concluding that it has dropped out.
    if (!membership.failed.has(member.id)) return askIfOutside(group, table, rank, member.address);
  }

  // Refuse or ignore a node that cannot be admitted now.
  const holder = holderOfName(group, member);
  if (holder !== undefined) return refuseNamesake(group, holder, member);
  const isFull = table.size + membership.applicants.size >= config.membersMax;
  const isCounted = rank !== undefined || membership.applicants.has(member.id);
  if (isFull && !isCounted) return refuse(group, member.address, 'full');
  if (isInCooldown(group, table, member.id)) return;
  if (membership.applicants.size >= applicantsMax) return drop(group, 'too many applicants');
  if (membership.unreached.has(member.id) && !message.isForwarded) noteHeard(group, member.address);
  if (!isReached(group, table, message)) return askDirectly(group, table, member.address);

  // Record the applicant. `nextRequest` is the number of the first message that it will send to the leader.
  membership.unreached.delete(member.id);
  const previous = membership.applicants.get(member.id);
  // Keep only the latest applicant from each address. Any other id there belongs to an earlier process.
  for (const [id, applicant] of membership.applicants) {
    if (applicant.member.address === member.address) membership.applicants.delete(id);
  }
  const confirmedAt = isConfirmation(table, message) ? now : (previous?.confirmedAt ?? -Infinity);
  membership.applicants.set(member.id, { member, nextRequest, at: now, confirmedAt });
}

/**
 * Whether the node was excluded as a slow follower and must stay out for now, because it would delay `safe` delivery
 * again (slow-members.ts). This does not apply during or after a further view change, because the group may then need
 * the node, possibly for its state.
 */
function isInCooldown({ speed: { cooldown }, blockedAt, now }: GroupState, table: ViewTable, id: NodeId): boolean {
  return cooldown?.id === id && cooldown.view === table.view.id && now < cooldown.until && blockedAt === undefined;
}

/** Whether the applicant is not marked as unreached, or this request shows that the mark can be removed. */
function isReached(group: GroupState, table: ViewTable, message: JoinMessage): boolean {
  return !group.membership.unreached.has(message.member.id) || isConfirmation(table, message);
}

/**
 * Tests whether an unreached applicant is reachable now, without starting a flush. Only the applicant gets this
 * `propose`, and it responds with a join request that names the view.
 */
function askDirectly(group: GroupState, table: ViewTable, to: Address): void {
  const ballot = { round: 1, rank: table.selfRank };
  noteSending(group, to);
  send(
    group,
    to,
    { kind: 'propose', ballot, received: group.log.received, current: table.proposal },
    /* isRetry */ true,
  );
}

/**
 * Tests whether a node is outside the view. A member that has dropped out responds with `leave`, and a joining node
 * confirms its request. The ballot deliberately has the receiver's rank instead of the sender's, so a healthy member
 * drops the message and no flush starts.
 */
function askIfOutside(group: GroupState, table: ViewTable, rank: number, to: Address): void {
  const ballot = { round: 1, rank };
  send(group, to, { kind: 'propose', ballot, received: group.log.received, current: table.proposal });
}

/** Forgets the applicants that have stopped asking, so that they no longer count towards `membersMax`. */
export function expireApplicants({ membership: { applicants }, config, now }: GroupState): void {
  for (const [id, { at }] of applicants) if (now - at > silentRetriesMax * config.joinRetryMs) applicants.delete(id);
}

/**
 * Returns the applicants that may be in the next view. Such an applicant has asked recently and is not suspected. No
 * live member has its address. If names must be unique, no live member or earlier applicant has its name.
 */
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
 * Whether this request confirms a join, which it does if it responds to this view's `propose`. After each such
 * response, the node waits for the view (`mayBeCounted` in lifecycle.ts), so it is still there when it is added.
 *
 * Example: eve asks to join, cancels the call, and exits. Her request reaches ann during a view change. Ann does not
 * add her, because the request names no view.
 */
function isConfirmation(table: ViewTable, message: JoinMessage): boolean {
  return !message.isForwarded && message.lineage === table.stamp.lineage && message.epoch === table.view.id;
}

/**
 * Whether the applicant has confirmed recently. Each retry of the flush renews a confirmation, so it lasts for two
 * retries, but no longer than the applicant waits (`flushTimeoutMs`). `confirmationMsMin` overrides both limits.
 */
function isConfirmed({ now, config }: GroupState, { confirmedAt }: Applicant): boolean {
  return now - confirmedAt <= Math.max(confirmationMsMin, Math.min(2 * config.flushRetryMs, config.flushTimeoutMs));
}

/** Returns how many members may leave in one view change, so that the rest are a majority. Always at least one. */
function leaversMax(size: number, rule: QuorumRule): number {
  return rule === 'none' ? size : Math.max(1, Math.ceil(size / 2) - 1);
}
