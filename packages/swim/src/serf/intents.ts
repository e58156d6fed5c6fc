// Serf's join and leave intents. An intent is a gossiped message that announces that a member is joining or leaving.
// The agents of HashiCorp's Serf need intents to tell a leave from a failure. Each intent has a Lamport time, and the
// newest one about a member wins, in whatever order they arrive. `intents.statuses` holds that newest intent.
//
// Members that run this library ("grp members", which have a `startedAt`) do not need intents among themselves, so they
// gossip them only while the cluster has Serf agents. The exception is a "prune": a leave intent that also removes a
// departed member from all lists, sent by `swim.forget()`.
//
// This file orders the intents, and `noteLeaveIntent` (departure.ts) acts on a leave. It changes a member that is down
// to `left`, which is called "forcing it out". A pruned member keeps its record, but is no longer "listed" for the
// application. An intent that overtakes its member's alive message is "early", and is buffered until the member joins.
//
// Two things complicate the rules:
// - A push-pull (an exchange of whole member lists) contains no intents, only each member's latest time and the names
//   of the members that have left. The receiver assumes that each leave came one tick after that time (`mergeIntents`).
//   So the time of a member that has left rises with every push-pull.
// - An intent does not say which run of a member's process it is about, and a grp member may have restarted without
//   sending a join intent. So a leave intent that comes from a push-pull, or that arrived before the member joined, is
//   not applied to a grp member. Only its time is stored, for the benefit of Serf agents.
import { encodeSerf, type NodeState, type SerfMessage } from '@grp/memberlist-wire';
import { isListed, listedMembers, noteLeaveIntent } from '../membership/departure.ts';
import { isLive, type MemberRecord } from '../membership/members.ts';
import type { SwimState } from '../protocol/state.ts';
import { isLamportTime } from './lamport.ts';
import { intentNameLengthMax, passOnBytesMax, recentIntentMs, recentIntentsMax } from './limits.ts';
import { broadcast, refuse } from './send.ts';
import type { IntentStatus } from './state.ts';

type Leave = Extract<SerfMessage, { type: 'leave' }>;
type Join = Extract<SerfMessage, { type: 'join' }>;
type MemberState = Pick<Extract<SerfMessage, { type: 'push-pull' }>, 'time' | 'statusTimes' | 'leftMembers'>;
/** The first byte of an encoded leave intent. */
const leaveType = 0;

/** Tells Serf agents that this node has joined. Does nothing if this node is leaving. */
export function sendJoinIntent(swim: SwimState): void {
  if (swim.leaving) return;
  const { name } = swim.self;
  // Skip one tick. The join must be newer than the leave of an earlier run of this node, and a push-pull may have given
  // that leave exactly the clock's next time.
  swim.intents.clock.take();
  const time = swim.intents.clock.take();
  swim.intents.statuses.set(name, { time, leaving: false });
  broadcastIntent(swim, encodeSerf({ type: 'join', time, node: name }), name);
}

/** Tells Serf agents that this node is about to leave, so that they do not report it as failed. */
export function sendLeaveIntent(swim: SwimState): void {
  const { name } = swim.self;
  const time = swim.intents.clock.take();
  swim.intents.statuses.set(name, { time, leaving: true });
  broadcastIntent(swim, encodeSerf({ type: 'leave', time, node: name, prune: false }), name);
}

/** Removes a member that is down or has left from all lists, as `serf force-leave -prune` does. */
export function sendPruneIntent(swim: SwimState, name: string): void {
  const status = swim.list.get(name)?.status;
  // `reconnect.heard` has the failed members that this node knows only from the lists of peers.
  if (status !== 'down' && status !== 'left' && !swim.reconnect.heard.has(name)) return;
  // The prune must be newer than the leave, whose time may be one tick higher at other members after a push-pull.
  // `witness` moves the clock past that time.
  swim.intents.clock.witness((swim.intents.statuses.get(name)?.time ?? 0) + 1);
  const message = { type: 'leave', time: swim.intents.clock.take(), node: name, prune: true } as const;
  if (applyLeave(swim, message)) broadcastIntent(swim, encodeSerf(message), name, { isPrune: true });
}

/**
 * Called when a peer's list has this member as down. If this node has pruned the member, the peer has missed the prune,
 * so it is sent again. This is skipped if the cluster has Serf agents,
 * because they would remove the member even if it has just returned.
 */
export function repeatPrune(swim: SwimState, { name, incarnation }: NodeState): void {
  const member = swim.list.get(name);
  if (member?.incarnation !== incarnation || swim.list.hasSerfAgents) return;
  if (member.isForcedOut && !isListed(swim, member)) sendPruneIntent(swim, name);
}

/** Handles a gossiped intent. If it is new, passes on its original encoding, `body`. */
export function receiveIntent(swim: SwimState, message: Leave | Join, body: Uint8Array): void {
  const isNew = message.type === 'leave' ? applyLeave(swim, message) : applyJoin(swim, message);
  if (!isNew) return;
  if (body.length <= passOnBytesMax) {
    broadcastIntent(swim, body.slice(), message.node, { isPrune: 'prune' in message && message.prune });
  } else refuse(swim, 'too-long-to-pass-on');
}

/** Called when a member has joined or returned. Applies the intent that `keepEarly` has buffered for it, if any. */
export function applyEarlyIntent(swim: SwimState, name: string): void {
  const early = swim.intents.early.get(name);
  const latest = swim.intents.statuses.get(name);
  swim.intents.early.delete(name);
  const isRecent = early !== undefined && swim.now - early.heardAt <= recentIntentMs;
  if (isRecent && early.time > (latest?.time ?? 0)) {
    swim.intents.statuses.set(name, { time: early.time, leaving: early.leaving });
    if (early.leaving && swim.list.get(name)?.startedAt === undefined) noteLeaveIntent(swim, name, { prune: false });
  } else if (latest !== undefined) {
    swim.intents.statuses.set(name, { time: latest.time, leaving: false }); // it left or failed, and is back
  }
}

/** Returns the intent clock, each member's latest time and the members that have left, for a push-pull. */
export function intentState(swim: SwimState): MemberState {
  const statusTimes = new Map<string, number>();
  const leftMembers: string[] = [];
  for (const { name, status } of listedMembers(swim)) {
    const time = swim.intents.statuses.get(name)?.time;
    if (time !== undefined) statusTimes.set(name, time); // a missing time means 0
    if (status === 'left') leftMembers.push(name);
  }
  if (swim.leaving && !leftMembers.includes(swim.self.name)) leftMembers.push(swim.self.name);
  return { time: swim.intents.clock.time, statusTimes, leftMembers };
}

/** Derives intents from a peer's `intentState`, and applies them without gossiping them. */
export function mergeIntents(swim: SwimState, { time, statusTimes, leftMembers }: MemberState): void {
  // `time` is what the peer's next message will carry, so the last time that it has used is one less.
  if (isLamportTime(time) && time > 0) swim.intents.clock.witness(time - 1);
  // As in Serf, each leave is assumed to have happened one tick after the member's latest time.
  for (const node of leftMembers) {
    applyLeave(swim, { type: 'leave', time: (statusTimes.get(node) ?? 0) + 1, node, prune: false }, 'list');
  }
  const left = new Set(leftMembers);
  for (const [node, statusTime] of statusTimes) {
    if (!left.has(node)) applyJoin(swim, { type: 'join', time: statusTime, node });
  }
}

/**
 * Applies the forced leaves and prunes that a peer's push-pull shows and that this node has missed. `gone` has the
 * members that the peer lists as left, including failed members that it has forced out (departure.ts). If the peer's
 * Serf state does not mention such a member at all, the peer has pruned it.
 */
export function mergePrunes(
  swim: SwimState,
  { statusTimes, leftMembers }: MemberState,
  gone: readonly NodeState[],
): void {
  const leftNames = new Set(leftMembers);
  for (const { name, incarnation } of gone) {
    const member = swim.list.get(name);
    if (member?.incarnation !== incarnation || isLive(member.status) || member === swim.self) continue;
    const isPruned = !leftNames.has(name) && !statusTimes.has(name);
    noteLeaveIntent(swim, name, { prune: isPruned });
  }
}

/**
 * Applies a leave intent. Returns true if it is new and should be gossiped on. `via` is `list` if the intent was
 * derived from a push-pull.
 */
function applyLeave(swim: SwimState, { time, node, prune }: Leave, via: 'gossip' | 'list' = 'gossip'): boolean {
  if (!checkIntent(swim, time, node)) return false;
  swim.intents.clock.witness(time);

  if (node === swim.self.name) {
    // The intent is from an earlier run of this node, or forged. A newer join intent refutes it.
    if (!swim.leaving && time > (swim.intents.statuses.get(node)?.time ?? 0)) sendJoinIntent(swim);
    return false;
  }

  const member = swim.list.get(node);
  // A prune also ends the attempts to reach a failed member that this node knows only from the lists of peers.
  const wasHeardOf = prune && swim.reconnect.heard.delete(node);
  if (member === undefined) return keepEarly(swim, node, { time, leaving: true }) || wasHeardOf;

  const status = swim.intents.statuses.get(node);
  if (time <= (status?.time ?? 0)) {
    if (!prune || !acceptsOldPrune(swim, member)) return false;
    noteLeaveIntent(swim, node, { prune: true });
    return true;
  }

  // Store the time whatever the member's status is. Otherwise, members would forward two successive leave intents
  // forever.
  swim.intents.statuses.set(node, { time, leaving: true });
  if (via === 'gossip' || member.startedAt === undefined) noteLeaveIntent(swim, node, { prune });
  return true;
}

/**
 * Whether to apply a prune although its Lamport time is stale. The sender cannot know the newest time of a grp member,
 * whose join intents are usually not sent, or of a member that has left, whose time rises with each push-pull.
 */
function acceptsOldPrune(swim: SwimState, member: MemberRecord): boolean {
  const { status, startedAt } = member;
  if (status === 'left') return isListed(swim, member);
  return status === 'down' && startedAt !== undefined;
}

/** Applies a join intent. Returns true if it is new and should be gossiped on. */
function applyJoin(swim: SwimState, { time, node }: Join): boolean {
  if (!checkIntent(swim, time, node)) return false;
  swim.intents.clock.witness(time);
  const member = swim.list.get(node);
  // Buffer the intent if the member is unknown or still listed as left. For example, bob has left, and rejoins at time
  // 7. If 7 were stored before his alive message arrives, the next push-pull would say "bob, 7, left". Its receiver
  // would assume a leave at time 8, which would override the join.
  if (node !== swim.self.name && (member === undefined || member.status === 'left')) {
    return time > (swim.intents.statuses.get(node)?.time ?? 0) && keepEarly(swim, node, { time, leaving: false });
  }
  const status = swim.intents.statuses.get(node);
  if (time <= (status?.time ?? 0)) return false;
  swim.intents.statuses.set(node, { time, leaving: swim.leaving && node === swim.self.name });
  // The join cancels a leave intent that was waiting for the member's dead message.
  if (status?.leaving === true && node !== swim.self.name) swim.claims.leaveIntents.delete(node);
  return true;
}

/**
 * Buffers an intent that has overtaken its member's alive message, and evicts expired or excess entries. Returns false
 * if the intent is no newer than the one that is already buffered.
 */
function keepEarly(swim: SwimState, name: string, status: IntentStatus): boolean {
  const buffered = swim.intents.early.get(name);
  if (buffered !== undefined && status.time <= buffered.time) return false;
  const heardAt = swim.now;
  swim.intents.early.delete(name); // so that the map stays in order of arrival
  swim.intents.early.set(name, { ...status, heardAt });
  for (const [oldest, intent] of swim.intents.early) {
    const outdated = heardAt - intent.heardAt > recentIntentMs;
    if (!outdated && swim.intents.early.size <= recentIntentsMax) break;
    swim.intents.early.delete(oldest);
    if (!outdated) refuse(swim, 'intents-limit');
  }
  return true;
}

/** Returns whether an intent's time and name are within the limits. If they are not, counts it as dropped. */
function checkIntent(swim: SwimState, time: number, name: string): boolean {
  if (!isLamportTime(time)) return refuse(swim, 'time-limit');
  if (name === '' || name.length > intentNameLengthMax) return refuse(swim, 'name-length');
  return true;
}

/**
 * Gossips an intent about the member `name`, replacing any queued intent about it. An "urgent" intent also goes
 * directly to all members of a small cluster. `isOriginating` makes this node's own announcements urgent.
 */
function broadcastIntent(swim: SwimState, body: Uint8Array, name: string, { isPrune = false } = {}): void {
  // Only Serf agents need intents, except for a prune. For grp members, the messages `alive` and `dead` are enough.
  if (!swim.list.hasSerfAgents && !isPrune) return;
  // A leave intent is always urgent. If the member's dead message overtook it, a Serf agent would report a failure.
  broadcast(swim, body, `serf|intent|${name}`, swim.isOriginating || body[0] === leaveType);
}
