import { defined, type Address, type Millis } from '@grp/core';
import { keptPosition, noteHeard, noteSending, onGroupFound } from './founding.ts';
import { compareGroups, hasPriorMessages, losesTie, type GroupStrength } from './history.ts';
import { hasState } from '../transfer/kept-state.ts';
import { foundGroup, dissolveGroup, continueAlone } from './lifecycle.ts';
import { askIfGone, isOut, isCoordinator, detectRestart, coordinatorOf } from './membership.ts';
import type { PresenceState, PresenceBody } from '../protocol/messages.ts';
import type { Stamp } from '../protocol/frames.ts';
import type { ViewTable } from './view-table.ts';
import { tryRepeat, send, type GroupState } from '../protocol/state.ts';

type Presence = PresenceBody & Stamp;

/** How many nodes outside the view are told about this group at a time. */
const noticesMax = 16;
/** An offer that was not accepted expires after this time. */
const offerMs = 1_500;
/**
 * A group that has accepted an offer does not end for this long. Otherwise, two groups could end in favour of each
 * other.
 */
const commitmentMs = 2 * offerMs;
/** A group without a majority waits this long for its members before it is fenced. */
const minorityTimeoutMs = 5_000;

// Finds other groups of the same name, for example after a partition, so that only one of them continues. Members tell
// nodes outside their view about the group. The leader of the weaker group (`compareGroups`) offers to be fenced. The
// weaker group ends when the leader of the stronger one has accepted the offer.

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

// Includes addresses of lost members, because their nodes may have restarted.
function outsiders(group: GroupState, table: ViewTable): Address[] {
  const { meeting } = group;
  const inside = new Set<Address>([group.self.address]);
  for (const { id, address } of table.view.members) if (!isOut(group, id)) inside.add(address);
  return [...new Set([...meeting.contacts, ...meeting.met.keys()])].filter((address) => !inside.has(address));
}

/** Tells a node that looks for the group that it exists, even if the node cannot join yet. */
export function notifyOutsider(group: GroupState, to: Address): void {
  const { table, founding } = group;
  if (table !== undefined && founding !== undefined && tryRepeat(group, `presence ${to}`)) {
    sendPresence(group, table, to, 'tell');
  }
}

/**
 * A node that looks for the group has heard of one. If restarted nodes have created that one, a join would wipe the state
 * of this node. So it creates a group with its state, which then wins the meeting.
 */
export function onPresenceOutside(group: GroupState, from: Address, message: Presence): void {
  const { kept, founding, options, search, now } = group;
  if (search.isCancelled || message.group !== options.group) return;
  if (kept === undefined || founding === undefined) return onGroupFound(group, from, message.leader);

  const history = (keptPosition(group)?.sequence ?? 0) > 0 ? 'messages' : 'empty';
  const hasOtherState = message.lineage !== kept.lineage && message.stateAgeMs === undefined;
  const isRival = hasOtherState && message.delivery === options.delivery;
  // A new member does not know the age of its group. The coordinator responds to each request, before it adds the node.
  const isRivalCoordinator = isRival && message.member.address === message.leader;
  if (isRivalCoordinator && hasPriorMessages({ history, ageMs: now - kept.since }, message)) foundGroup(group);
  else onGroupFound(group, from, message.leader);
}

/** From a member of another view. */
export function onPresence(group: GroupState, from: Address, message: Presence): void {
  const { table, options, founding } = group;
  noteHeard(group, from);
  if (table === undefined || founding === undefined) return;
  if (message.group !== options.group || message.delivery !== options.delivery) return;
  detectRestart(group, table, message.member);
  askIfGone(group, table, message.member);
  if (!isCoordinator(group, table)) return notifyOutsider(group, message.leader); // it then contacts our leader
  if (message.purpose === 'offer') takeOffer(group, table, from, message);
  else if (message.purpose === 'accept') acceptEnd(group, table, message);
  else compareWith(group, table, from, message);
}

function compareWith(group: GroupState, table: ViewTable, from: Address, message: Presence): void {
  const { now, meeting } = group;
  const own = strengthOf(group, table);
  // If the other group took itself for the weaker one, its offer would have arrived by now.
  const isTieLost = losesTie(own, message) && now - (meeting.tiedSince ??= now) >= commitmentMs;
  if (compareGroups(own, message) > 0 && !isTieLost) {
    notifyOutsider(group, from);
    if (message.leader !== from) notifyOutsider(group, message.leader);
    return;
  }
  const isInGracePeriod = own.state === 'minority' && now - (noteMinority(group) ?? now) < minorityTimeoutMs;
  const isBusy = now < meeting.committedUntil || (meeting.offer !== undefined && now - meeting.offer.at < offerMs);
  if (isInGracePeriod || isBusy || !mayTakeOver(message, own)) return;
  meeting.offer = { lineage: message.lineage, at: now };
  // The other group may offer as well. Without a pause after this offer, each would refuse the other's for ever.
  if (isTieLost) meeting.tiedSince = now + offerMs;
  sendPresence(group, table, message.leader, 'offer');
}

function takeOffer(group: GroupState, table: ViewTable, from: Address, message: Presence): void {
  const { now, meeting } = group;
  const hasOffered = meeting.offer !== undefined && now - meeting.offer.at < offerMs;
  if (hasOffered || !mayTakeOver(strengthOf(group, table), message)) return; // the other leader asks again
  meeting.committedUntil = now + commitmentMs;
  sendPresence(group, table, from, 'accept');
}

// A blocked group can add no members. It is waited for only if the other group would wipe its state.
function mayTakeOver(stronger: GroupStrength, weaker: GroupStrength): boolean {
  return stronger.state !== 'minority' || hasPriorMessages(stronger, weaker);
}

function acceptEnd(group: GroupState, table: ViewTable, message: Presence): void {
  const { meeting } = group;
  const offer = meeting.offer;
  if (offer?.lineage !== message.lineage || group.now - offer.at >= offerMs) return;
  meeting.offer = undefined;
  dissolveGroup(group, table, message);
}

// If a change of the view takes long, the majority is lost, even if the failure detector has not noticed it.
function presenceState(group: GroupState): PresenceState {
  if (group.blockedAt !== undefined) return 'minority';
  return group.opening.isOpen ? 'open' : 'waiting';
}

function noteMinority(group: GroupState): Millis | undefined {
  const { meeting } = group;
  if (presenceState(group) !== 'minority') meeting.minoritySince = undefined;
  else meeting.minoritySince ??= group.now;
  return meeting.minoritySince;
}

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
  send(group, to, { kind: 'presence', member: self, ...about, ...defined({ label: options.label, stateAgeMs }) }, true);
}

// Continues a group after a majority has crashed. Restarted nodes have no state, so there is no majority for the next view.
// If all lost members were restarted, or so many that the others are no majority, a survivor continues with its state as a
// new group. The restarted nodes join it.

export function continueAfterLoss(group: GroupState): void {
  const { table, isSettled, now, config, deadlines, meeting } = group;
  if (table === undefined || !mayRecover(group) || !isSettled || !group.flush.isMinority) {
    meeting.lostSince = undefined;
    meeting.passedAt = undefined;
    return;
  }
  meeting.lostSince ??= now;
  if (!isCoordinator(group, table)) return;
  const lost = table.view.members.filter(({ id }) => isOut(group, id));
  const unknown = lost.filter(({ id }) => !group.membership.replaced.has(id)).length;
  if (unknown * 2 >= table.size) return;
  const dueAt = unknown === 0 ? now : meeting.lostSince + config.recoverMs;
  if (now < dueAt) return deadlines.set('recover', dueAt);
  if (meeting.passedAt === undefined && passRecovery(group, table)) meeting.passedAt = now;
  // Members up to 0.6.0 drop that request.
  const ownTurnAt = meeting.passedAt === undefined ? now : meeting.passedAt + config.flushTimeoutMs;
  if (now < ownTurnAt) return deadlines.set('recover', ownTurnAt);
  continueAlone(group);
}

/**
 * A survivor without a state asks the next one to continue the group, and the last one asks the first. Otherwise, restarted
 * nodes could join it, and apply messages to their empty states, before the survivor with the state has returned.
 */
function passRecovery(group: GroupState, table: ViewTable): boolean {
  if (hasState(group)) return false;
  const { members } = table.view;
  const inTurn = [...members.slice(table.selfRank + 1), ...members.slice(0, table.selfRank)];
  const next = inTurn.find(({ id }) => !isOut(group, id));
  if (next !== undefined) send(group, next.address, { kind: 'recover' });
  return next !== undefined;
}

/** The first survivor has decided that the group continues, but has no state. */
export function onRecover(group: GroupState): void {
  const { table, flush, meeting } = group;
  if (table === undefined || !flush.isMinority || !mayRecover(group)) return;
  const hasComeBack = meeting.passedAt !== undefined;
  if (hasComeBack || hasState(group)) continueAlone(group);
  else if (tryRepeat(group, 'recover', group.config.flushTimeoutMs)) passRecovery(group, table);
}

/**
 * The lost members may have decided a view without this one, and that group may still run. With `expect`, the two groups
 * meet. Without it, only a pair is safe: the other member has decided no view unless this one has accepted it.
 */
export function mayRecover({ founding, table, flush }: GroupState): boolean {
  return founding !== undefined || (table?.size === 2 && flush.accepted === undefined);
}
