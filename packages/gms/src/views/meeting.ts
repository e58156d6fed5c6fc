// Merges groups of the same name, and continues a group that has lost its majority (the second part of the file).
//
// A first member that restarts without seeds creates a second group, and so may nodes with the join option `expect`
// that cannot reach each other. When two such groups meet, only the stronger one (`compareGroups` in history.ts)
// continues. The weaker one ends, and its members join the other and take its state. Each group is represented by its
// coordinator, which is its first member that is not suspected. They negotiate with `presence` messages, which have one
// of three purposes:
//
//   tell     any member → nodes outside its view   this group exists; sent every `meetMs`
//   offer    weaker coordinator → stronger         this group is ready to end
//   accept   stronger coordinator → weaker         agreed; the weaker group then ends (`dissolveGroup`)
//
// The handshake prevents two groups from each ending in favour of the other: a coordinator with an open offer accepts
// none, and one that has just accepted makes none. See "Two groups of one name" in PROTOCOL.md.
//
// `table` is the current view. A "lineage" is a hash that tells apart groups of the same name. A member is "out" if it
// is suspected, marked as failed or declared dead. A "kept" state is one that the application still holds from an
// earlier view. In `presence`, the field `leader` is the address of the sender's coordinator.
import type { Address, Millis } from '@grp/core';
import { defined } from '@grp/core/internal';
import type { GroupMember } from '../api.ts';
import { keptPosition, onGroupFound } from './founding.ts';
import { noteHeard, noteSending } from './outsiders.ts';
import { compareGroups, hasPriorMessages, losesTie, type GroupStrength } from './history.ts';
import { hasState } from '../transfer/kept-state.ts';
import { foundGroup, dissolveGroup, continueAlone } from './lifecycle.ts';
import {
  askIfGone,
  hasReturned,
  isOut,
  isCoordinator,
  detectRestart,
  coordinatorOf,
  lostMembersAt,
} from './membership.ts';
import type { PresenceState, PresenceBody } from '../protocol/messages.ts';
import type { Stamp } from '../protocol/frames.ts';
import type { ViewTable } from './view-table.ts';
import { tryRepeat, send, type GroupState } from '../protocol/state.ts';

type Presence = PresenceBody & Stamp;

/** How many nodes outside the view are told about this group at a time. */
const noticesMax = 16;
/** An offer that was not accepted expires after this time. */
const offerMs = 1_500;
/** After accepting an offer, a group makes no offer of its own for this long. */
const commitmentMs = 2 * offerMs;
/** A group without a majority waits this long for its members to return before it offers to end. */
const minorityTimeoutMs = 5_000;

/** Runs every `meetMs`. Announces this group to the next few outsiders, in round-robin order. */
export function onMeetDeadline(group: GroupState): void {
  const { table, deadlines, now, config } = group;
  if (table === undefined) return;
  deadlines.set('meet', now + config.meetMs);
  noteMinority(group);
  const outside = outsiders(group, table);
  for (let notified = 0; notified < Math.min(outside.length, noticesMax); notified++) {
    sendPresence(group, table, outside[group.meeting.turn++ % outside.length] as Address, 'tell');
  }
}

/**
 * Returns the addresses at which another group may be: the seeds and former members, and also the suspected members of
 * this view, because their nodes may have restarted.
 */
function outsiders(group: GroupState, table: ViewTable): Address[] {
  const { meeting } = group;
  const inside = new Set<Address>([group.self.address]);
  for (const { id, address } of table.view.members) if (!isOut(group, id)) inside.add(address);
  return [...new Set([...meeting.contacts, ...meeting.met.keys()])].filter((address) => !inside.has(address));
}

/** Tells a node outside the view that this group exists. Rate-limited for each address. */
export function notifyOutsider(group: GroupState, to: Address): void {
  const { table } = group;
  if (table !== undefined && tryRepeat(group, `presence ${to}`)) {
    sendPresence(group, table, to, 'tell');
  }
}

/**
 * Handles `presence` while this node is looking for its group. Normally, the node asks to join the sender's group.
 *
 * The exception is an excluded member that has kept its state, and hears of a group that restarted nodes have created
 * from scratch. Joining would wipe that state, which may be the last copy. So the node creates a group of its own with
 * the state, and that group wins when the two meet.
 */
export function onPresenceOutside(group: GroupState, from: Address, message: Presence): void {
  const { kept, options, search, now } = group;
  if (search.isCancelled || message.group !== options.group) return;
  if (kept === undefined) return onGroupFound(group, from, message.leader);

  const history = (keptPosition(group)?.sequence ?? 0) > 0 ? 'messages' : 'empty';
  // `stateAgeMs` is set only by a group that was created with an earlier group's state, and so not from scratch.
  const hasOtherState = message.lineage !== kept.lineage && message.stateAgeMs === undefined;
  const isRival = hasOtherState && message.delivery === options.delivery;
  // Rely only on the coordinator's message, because a new member does not know the age of its group yet. The
  // coordinator sends one in response to each join request, before it adds the node.
  const isRivalCoordinator = isRival && message.member.address === message.leader;
  if (isRivalCoordinator && hasPriorMessages({ history, ageMs: now - kept.since }, message)) foundGroup(group);
  else onGroupFound(group, from, message.leader);
}

/** Handles `presence` from another group while this node is a member. */
export function onPresence(group: GroupState, from: Address, message: Presence): void {
  const { table, options } = group;
  noteHeard(group, from);
  if (table === undefined) return;
  if (message.group !== options.group || message.delivery !== options.delivery) return;
  // The sender is in another group, so a member of this view at its address, or with its id, may be gone.
  detectRestart(group, table, message.member);
  askIfGone(group, table, message.member);
  // A lost member in a group with messages has not come back, because that group may have continued this one. If it is
  // the weaker group, it ends, and its members then ask to join. The other member of a pair can't have continued alone.
  const hasComeBack = message.history === 'empty' || isUnchangedPair(group);
  for (const { id } of lostMembersAt(group, table, message.member)) {
    if (hasComeBack) group.membership.returned.set(id, group.now);
    else group.membership.returned.delete(id);
  }
  // Only coordinators negotiate. This response tells the other coordinator the address of ours.
  if (!isCoordinator(group, table)) return notifyOutsider(group, message.leader);
  if (message.purpose === 'offer') takeOffer(group, table, from, message);
  else if (message.purpose === 'accept') acceptEnd(group, table, message);
  else compareWith(group, table, from, message);
}

/**
 * Responds to `tell`. If this group is the stronger one, it announces itself in return. Otherwise, it offers to end.
 */
function compareWith(group: GroupState, table: ViewTable, from: Address, message: Presence): void {
  const { now, meeting } = group;
  const own = strengthOf(group, table);
  // Two groups of about the same age can each believe that they are the stronger one. If the other group thought itself
  // weaker, its offer would arrive within `commitmentMs`. After that, the group that loses the tie gives way.
  const wouldLoseTie = losesTie(own, message);
  if (wouldLoseTie) meeting.tiedSince ??= now;
  const isTieLost = wouldLoseTie && now - (meeting.tiedSince ?? now) >= commitmentMs;
  if (compareGroups(own, message) > 0 && !isTieLost) {
    notifyOutsider(group, from);
    if (message.leader !== from) notifyOutsider(group, message.leader);
    return;
  }

  // This group is the weaker one. It offers to end, unless its majority may still return, a handshake is in progress,
  // or the other group is blocked and not worth waiting for (`mayTakeOver`).
  const isInGracePeriod = own.state === 'minority' && now - (noteMinority(group) ?? now) < minorityTimeoutMs;
  const isBusy = now < meeting.committedUntil || (meeting.offer !== undefined && now - meeting.offer.at < offerMs);
  if (isInGracePeriod || isBusy || !mayTakeOver(message, own)) return;
  meeting.offer = { lineage: message.lineage, at: now };
  // The other group may be offering too, and a coordinator with an open offer accepts none. Pause after this offer
  // expires, or the two could ignore each other's offers for ever.
  if (isTieLost) meeting.tiedSince = now + offerMs;
  sendPresence(group, table, message.leader, 'offer');
}

/** Accepts the other group's offer to end, if possible. An offer that is ignored is repeated later. */
function takeOffer(group: GroupState, table: ViewTable, from: Address, message: Presence): void {
  const { now, meeting } = group;
  const hasOffered = meeting.offer !== undefined && now - meeting.offer.at < offerMs;
  if (hasOffered || !mayTakeOver(strengthOf(group, table), message)) return;
  meeting.committedUntil = now + commitmentMs;
  sendPresence(group, table, from, 'accept');
}

/**
 * Whether the weaker group may end in favour of the stronger one. A group that is blocked in a view change cannot add
 * members, so waiting to join it is worthwhile only if it has messages that would otherwise be lost.
 */
function mayTakeOver(stronger: GroupStrength, weaker: GroupStrength): boolean {
  return stronger.state !== 'minority' || hasPriorMessages(stronger, weaker);
}

/** Handles `accept`: ends this group, provided that its offer to the sender's group has not expired. */
function acceptEnd(group: GroupState, table: ViewTable, message: Presence): void {
  const { meeting } = group;
  const offer = meeting.offer;
  if (offer?.lineage !== message.lineage || group.now - offer.at >= offerMs) return;
  meeting.offer = undefined;
  dissolveGroup(group, table, message);
}

/**
 * Any group that is in a view change reports itself as a `minority`, because it may have lost its majority without the
 * failure detector noticing. `minorityTimeoutMs` prevents a brief view change from ending the group.
 */
function presenceState(group: GroupState): PresenceState {
  if (group.blockedAt !== undefined) return 'minority';
  return group.opening.isOpen ? 'open' : 'waiting';
}

/** Updates and returns the time since which this group has been a `minority`. Returns undefined if it is not one. */
function noteMinority(group: GroupState): Millis | undefined {
  const { meeting } = group;
  if (presenceState(group) !== 'minority') meeting.minoritySince = undefined;
  else meeting.minoritySince ??= group.now;
  return meeting.minoritySince;
}

/**
 * Returns what groups are compared by. `ageMs` is the age of this group. If it was created with the state of an earlier
 * group, `stateAgeMs` is the age of that one. `history` says whether any message has been ordered.
 */
function strengthOf(group: GroupState, table: ViewTable): GroupStrength {
  const { now, foundedAt, stateSince, log } = group;
  const ageMs = Math.max(0, Math.floor(now - foundedAt));
  const stateAgeMs = stateSince === undefined ? undefined : Math.max(ageMs, Math.floor(now - stateSince));
  const history = log.received > 0 ? 'messages' : 'empty';
  return { state: presenceState(group), size: table.size, ageMs, stateAgeMs, history, lineage: table.stamp.lineage };
}

function sendPresence(group: GroupState, table: ViewTable, to: Address, purpose: PresenceBody['purpose']): void {
  const { self, options } = group;
  const { state, size, ageMs, stateAgeMs, history } = strengthOf(group, table);
  const leader = (coordinatorOf(group, table) ?? self).address;
  noteSending(group, to);
  const about = { group: options.group, delivery: options.delivery, leader, size, ageMs, state, purpose, history };
  send(
    group,
    to,
    { kind: 'presence', member: self, ...about, ...defined({ label: options.label, stateAgeMs }) },
    /* isRetry */ true,
  );
}

// Recovery after a majority has crashed. A restarted node is a new member without the state, so the old view will never
// have a majority again. Once every lost member has come back or has been declared dead, one survivor continues with
// its state as a new group, and all other nodes join it. No timeout replaces that condition, because a silent member
// may be running the group behind a partition. Without the option `expect`, only a pair recovers (`mayRecover`).

/** Returns the lost members that have not been declared dead, without those whose return helps the group to recover. */
export function missingOf(group: GroupState): GroupMember[] {
  const { downed } = group.membership;
  const lost = group.table?.view.members.filter(({ id }) => isOut(group, id) && !downed.has(id)) ?? [];
  return mayRecover(group) ? lost.filter(({ id }) => !hasReturned(group, id)) : lost;
}

/** Called after all inputs of a step. The coordinator of a minority recovers the group once no member is missing. */
export function continueAfterLoss(group: GroupState): void {
  const { table, isSettled, now, config, deadlines, meeting } = group;
  if (table === undefined || !isSettled || !group.flush.isMinority || !mayRecover(group)) {
    meeting.lostCount = 0;
    meeting.passedAt = undefined;
    return;
  }
  const lost = table.view.members.filter(({ id }) => isOut(group, id));
  if (lost.length < meeting.lostCount) meeting.returnedAt = now;
  meeting.lostCount = lost.length;
  if (!isCoordinator(group, table)) return reportDead(group, table);
  if (missingOf(group).length > 0) return;

  // A member that is reachable again may be in a later view, as after a partition. It needs time to say so.
  const dueAt = meeting.returnedAt + config.flushTimeoutMs;
  if (now < dueAt) return deadlines.set('recover', dueAt);

  // Recovery is due. A coordinator without the state first passes the task on, and notes the time in `passedAt`.
  if (meeting.passedAt === undefined && passRecovery(group, table)) meeting.passedAt = now;
  // `recover` may get lost. If no other survivor takes over in time, continue without the state.
  const ownTurnAt = meeting.passedAt === undefined ? now : meeting.passedAt + config.flushTimeoutMs;
  if (now < ownTurnAt) return deadlines.set('recover', ownTurnAt);
  continueAlone(group);
}

/** Tells the coordinator which members were declared dead here, because `down()` may be called on any survivor. */
function reportDead(group: GroupState, table: ViewTable): void {
  const { downed } = group.membership;
  if (downed.size === 0 || !tryRepeat(group, 'dead', group.config.flushRetryMs)) return;
  const { address } = coordinatorOf(group, table) ?? group.self;
  for (const id of downed) send(group, address, { kind: 'dead', id });
}

/**
 * If this survivor has no state or has skipped a message, asks the next survivor (in a ring) to continue the group.
 * Returns whether it has sent that request. If a survivor without the state continued the group, restarted nodes could
 * join and apply messages to their empty states before the survivor with the state had joined.
 */
function passRecovery(group: GroupState, table: ViewTable): boolean {
  if (hasState(group) && !group.hasSkipped) return false;
  const { members } = table.view;
  const inTurn = [...members.slice(table.selfRank + 1), ...members.slice(0, table.selfRank)];
  const next = inTurn.find(({ id }) => !isOut(group, id));
  if (next !== undefined) send(group, next.address, { kind: 'recover' });
  return next !== undefined;
}

/**
 * Handles `recover` from a survivor without a complete state. This member continues the group if it has such a state,
 * or if its own request has gone round the ring because nobody has. Otherwise, it passes the request on.
 */
export function onRecover(group: GroupState): void {
  const { table, flush, meeting } = group;
  if (table === undefined || !flush.isMinority || !mayRecover(group)) return;
  const hasComeBack = meeting.passedAt !== undefined;
  if (hasComeBack || (hasState(group) && !group.hasSkipped)) continueAlone(group);
  else if (tryRepeat(group, 'recover', group.config.flushTimeoutMs)) passRecovery(group, table);
}

/**
 * Whether this member may continue without a majority. The others may have excluded it behind a partition, admitted new
 * members, and then restarted one by one. Their group would still be running, and when it meets the recovered one,
 * messages with a receipt are lost. So without `expect`, only the survivor of a pair recovers: the other member cannot
 * have decided a view unless this member has accepted it.
 */
export function mayRecover(group: GroupState): boolean {
  return group.founding.isCautious !== true || isUnchangedPair(group);
}

/** Whether this view has two members, and this member has accepted no next view. */
function isUnchangedPair({ table, flush }: GroupState): boolean {
  return table?.size === 2 && flush.accepted === undefined;
}
