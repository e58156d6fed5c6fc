// What this node announces about itself: refutations, new tags, its join and its leave.
import { invariant } from '@grp/core';
import { encodeAlive, encodeDead, sendDatagram, spread } from '../dissemination/gossip.ts';
import { sendJoinIntent, sendLeaveIntent } from '../serf/intents.ts';
import { emit, emitMember, type SwimState } from '../protocol/state.ts';

/**
 * Refutes a claim about this node by announcing that it is alive with a higher incarnation (SWIM §4.2). Having to
 * refute suggests that this node is slow, so its local health gets worse (Lifeguard §IV-A).
 */
export function refute(swim: SwimState, accusedIncarnation: number): void {
  const { list, self, now, health } = swim;
  invariant(!swim.leaving, 'a member that has left stays gone');
  const incarnation = Math.max(self.incarnation, accusedIncarnation) + 1;
  list.setStatus(self, 'alive', incarnation, now);
  health.worsen();
  spread(swim, self.name, encodeAlive(swim.self), { urgent: true });
}

/** Announces new tags. The incarnation is raised, because the others would ignore the message otherwise. */
export function setMeta(swim: SwimState, meta: Uint8Array): void {
  const { self, list, leaving } = swim;
  if (leaving) return; // the alive message would undo this node's leave
  list.refresh(self, { ...self.facts, incarnation: self.incarnation + 1, meta });
  spread(swim, self.name, encodeAlive(self), { urgent: true });
  emitMember(swim, 'update', self);
}

/**
 * Sends Serf's join intent after a seed has responded to a join.
 *
 * Serf agents must hear that this node is alive before they get the intent. An agent that still lists this node's
 * previous process as left would otherwise take the intent's Lamport time for the time of that leave, and pass it on.
 */
export function announceSelf(swim: SwimState): void {
  if (swim.list.hasSerfAgents) spread(swim, swim.self.name, encodeAlive(swim.self), { urgent: true });
  swim.isOriginating = true;
  sendJoinIntent(swim);
}

/**
 * Starts to tell all members that this node is leaving. Nobody acknowledges the message, so `leaveRound` repeats it.
 * The effect `left` follows when that is done, or immediately if there are no other live members.
 */
export function startLeave(swim: SwimState): void {
  const { list, self, now, deadlines, config } = swim;
  invariant(!swim.leaving, 'a member leaves only once');
  swim.leaving = true;
  sendLeaveIntent(swim);
  list.setStatus(self, 'left', self.incarnation, now);
  // A Serf agent that sees the dead message before the leave intent reports a failure, and agents process messages that
  // arrive together in any order. So if there are agents, delay the dead message by one gossip interval.
  if (list.hasSerfAgents) swim.leaveRounds = -1;
  else sayLeave(swim);
  sayLeaveToFailed(swim);
  for (const key of ['round', 'push-pull', 'compare', 'heal', 'awake', 'guard'] as const) deadlines.delete(key);
  if (list.live().length === 0) emit(swim, { type: 'left' });
  else deadlines.set('leave', now + config.gossipIntervalMs);
}

/**
 * Runs once per gossip interval during a leave. Repeats the leave until it has been sent `config.leaveRounds` times,
 * and then waits for the gossip queue to drain. Gives up waiting after four times that many rounds.
 */
export function leaveRound(swim: SwimState): void {
  const { config, deadlines, now, gossip } = swim;
  swim.leaveRounds++;
  const isAnnounced = swim.leaveRounds >= config.leaveRounds;
  if (isAnnounced && (gossip.queue.size === 0 || swim.leaveRounds >= 4 * config.leaveRounds)) {
    return emit(swim, { type: 'left' });
  }
  if (!isAnnounced) sayLeave(swim);
  deadlines.set('leave', now + config.gossipIntervalMs);
}

function sayLeave(swim: SwimState): void {
  const { self } = swim;
  spread(swim, self.name, encodeDead(self, self.name), { urgent: true });
}

/**
 * Sends the leave directly to the members that were most recently declared down. If this node was cut off, they may
 * well be running, and gossip would not reliably reach them.
 */
function sayLeaveToFailed(swim: SwimState): void {
  const { self, list, config } = swim;
  // Skip Serf agents, because they would need the leave intent first.
  const failed = [...list.down.values()].filter(({ startedAt }) => startedAt !== undefined);
  for (const { address } of failed.toReversed().slice(0, config.broadcastMembersMax)) {
    if (address !== self.address) sendDatagram(swim, address, [encodeDead(self, self.name)], { piggyback: false });
  }
}
