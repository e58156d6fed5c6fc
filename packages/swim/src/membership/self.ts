import { invariant } from '@grp/core';
import { encodeAlive, encodeDead, sendDatagram, spread } from '../dissemination/gossip.ts';
import { sendJoinIntent, sendLeaveIntent } from '../serf/intents.ts';
import { emit, emitMember, type SwimState } from '../protocol/state.ts';

// What this node announces about itself: a refutation, new tags, its join and its leave.

/** Refutes a suspicion with a higher incarnation. */
export function refute(swim: SwimState, accusedIncarnation: number): void {
  const { list, self, now, health } = swim;
  invariant(!swim.leaving, 'a member that has left stays gone');
  const incarnation = Math.max(self.incarnation, accusedIncarnation) + 1;
  list.setStatus(self, 'alive', incarnation, now);
  health.worsen();
  spread(swim, self.name, encodeAlive(swim.self), { urgent: true });
}

export function setMeta(swim: SwimState, meta: Uint8Array): void {
  const { self, list, leaving } = swim;
  if (leaving) return; // otherwise it would list a member as alive that has just left
  list.refresh(self, { ...self.facts, incarnation: self.incarnation + 1, meta });
  spread(swim, self.name, encodeAlive(self), { urgent: true });
  emitMember(swim, 'update', self);
}

/**
 * Serf agents must hear that this node is alive before they hear of the join. An agent that still lists the node's
 * last start as left would otherwise use the time of the join as that of the leave, and pass it on.
 */
export function announceSelf(swim: SwimState): void {
  if (swim.list.hasSerfAgents) spread(swim, swim.self.name, encodeAlive(swim.self), { urgent: true });
  swim.isOriginating = true;
  sendJoinIntent(swim);
}

/**
 * Tells all members that this node leaves. The message is repeated, because nobody acknowledges it, and gossip spreads
 * it further. Serf agents process messages that arrive together in any order. If they see the end of a member before
 * its intent to leave, they count it as failed. So there is a pause in between.
 */
export function startLeave(swim: SwimState): void {
  const { list, self, now, deadlines, config } = swim;
  invariant(!swim.leaving, 'a member leaves only once');
  swim.leaving = true;
  sendLeaveIntent(swim);
  list.setStatus(self, 'left', self.incarnation, now);
  if (list.hasSerfAgents) swim.leaveRounds = -1;
  else sayLeave(swim);
  sayLeaveToFailed(swim);
  for (const key of ['round', 'push-pull', 'compare', 'heal', 'awake', 'guard'] as const) deadlines.delete(key);
  if (list.live().length === 0) emit(swim, { type: 'left' });
  else deadlines.set('leave', now + config.gossipIntervalMs);
}

export function leaveRound(swim: SwimState): void {
  const { config, deadlines, now, gossip } = swim;
  swim.leaveRounds++;
  const said = swim.leaveRounds >= config.leaveRounds;
  if (said && (gossip.queue.size === 0 || swim.leaveRounds >= 4 * config.leaveRounds)) {
    return emit(swim, { type: 'left' });
  }
  if (!said) sayLeave(swim);
  deadlines.set('leave', now + config.gossipIntervalMs);
}

function sayLeave(swim: SwimState): void {
  const { self } = swim;
  spread(swim, self.name, encodeDead(self, self.name), { urgent: true });
}

/** After an outage of its own, this node lists running members as down. Gossip would not reach them. */
function sayLeaveToFailed(swim: SwimState): void {
  const { self, list, config } = swim;
  // A Serf agent needs the intent first.
  const failed = [...list.down.values()].filter(({ startedAt }) => startedAt !== undefined);
  for (const { address } of failed.toReversed().slice(0, config.broadcastMembersMax)) {
    if (address !== self.address) sendDatagram(swim, address, [encodeDead(self, self.name)], { piggyback: false });
  }
}
