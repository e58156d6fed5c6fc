import { encodeSerf, type NodeState, type SerfMessage } from '@grp/memberlist-wire';
import { isListed, listedMembers, noteLeaveIntent } from '../membership/departure.ts';
import { isLive, type MemberRecord } from '../membership/members.ts';
import type { SwimState } from '../protocol/state.ts';
import { isLamportTime } from './lamport.ts';
import { intentNameLengthMax, passOnBytesMax, recentIntentMs, recentIntentsMax } from './limits.ts';
import { broadcast, refuse } from './send.ts';
import type { IntentStatus } from './state.ts';

// Serf's join and leave intents, which distinguish a leave from a failure. Each has a Lamport time. The newest intent
// about a member counts, in whatever order they arrive.
//
// A push-pull has no intents, only each member's last time and the names of those that have left. Its receiver dates
// each leave one later than that time (`mergeIntents`). So the time of a member that has left rises with every
// push-pull, and several rules here allow for that.
//
// An intent names no start, and grp members send their joins only while there are Serf agents. So the times of a grp
// member are kept for these agents, but no intent from a list or from before its join makes it leave.

type Leave = Extract<SerfMessage, { type: 'leave' }>;
type Join = Extract<SerfMessage, { type: 'join' }>;
type MemberState = Pick<Extract<SerfMessage, { type: 'push-pull' }>, 'time' | 'statusTimes' | 'leftMembers'>;
/** The first byte of a leave intent. */
const leaveType = 0;

/** Tells Serf agents that this node is a member. Does nothing once it leaves. */
export function sendJoinIntent(swim: SwimState): void {
  if (swim.leaving) return;
  const { name } = swim.self;
  // Skips one time, because the join must be newer than the leave of an earlier run of this node. A push-pull may have
  // dated that leave with exactly the next time.
  swim.intents.clock.take();
  const time = swim.intents.clock.take();
  swim.intents.statuses.set(name, { time, leaving: false });
  broadcastIntent(swim, encodeSerf({ type: 'join', time, node: name }), name);
}

/** Tells Serf agents that the coming end of this node is a leave, not a failure. */
export function sendLeaveIntent(swim: SwimState): void {
  const { name } = swim.self;
  const time = swim.intents.clock.take();
  swim.intents.statuses.set(name, { time, leaving: true });
  broadcastIntent(swim, encodeSerf({ type: 'leave', time, node: name, prune: false }), name);
}

/** Removes a member that is down or has left from all lists, as `serf force-leave -prune` does. */
export function sendPruneIntent(swim: SwimState, name: string): void {
  const status = swim.list.get(name)?.status;
  if (status !== 'down' && status !== 'left' && !swim.reconnect.heard.has(name)) return;
  // The prune must be newer than the leave, which a push-pull may have dated one later at other members.
  swim.intents.clock.witness((swim.intents.statuses.get(name)?.time ?? 0) + 1);
  const message = { type: 'leave', time: swim.intents.clock.take(), node: name, prune: true } as const;
  if (takeLeave(swim, message)) broadcastIntent(swim, encodeSerf(message), name, true);
}

/**
 * A peer lists this member as down. If it is forgotten here, the peer has missed that, and a member of 0.6.0 cannot learn
 * it from a list. Not with Serf agents: they would also remove a member that has just returned.
 */
export function repeatPrune(swim: SwimState, { name, incarnation }: NodeState): void {
  const member = swim.list.get(name);
  if (member?.incarnation !== incarnation || swim.list.hasSerfAgents) return;
  if (member.isForcedOut && !isListed(swim, member)) sendPruneIntent(swim, name);
}

export function receiveIntent(swim: SwimState, message: Leave | Join, body: Uint8Array): void {
  const news = message.type === 'leave' ? takeLeave(swim, message) : takeJoin(swim, message);
  if (!news) return;
  if (body.length <= passOnBytesMax) {
    broadcastIntent(swim, body.slice(), message.node, 'prune' in message && message.prune);
  } else refuse(swim, 'too-long-to-pass-on');
}

/** A member has joined or returned. An intent that arrived before it counts now. */
export function applyEarlyIntent(swim: SwimState, name: string): void {
  const early = swim.intents.early.get(name);
  const known = swim.intents.statuses.get(name);
  swim.intents.early.delete(name);
  const current = early !== undefined && swim.now - early.heardAt <= recentIntentMs;
  if (current && early.time > (known?.time ?? 0)) {
    swim.intents.statuses.set(name, { time: early.time, leaving: early.leaving });
    if (early.leaving && swim.list.get(name)?.startedAt === undefined) noteLeaveIntent(swim, name, false);
  } else if (known !== undefined) {
    swim.intents.statuses.set(name, { time: known.time, leaving: false }); // it left or failed, and is back
  }
}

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

export function mergeIntents(swim: SwimState, { time, statusTimes, leftMembers }: MemberState): void {
  if (isLamportTime(time) && time > 0) swim.intents.clock.witness(time - 1);
  // A push-pull has no time for a leave, so this takes the earliest possible one: the member's last time plus 1.
  for (const node of leftMembers) {
    takeLeave(swim, { type: 'leave', time: (statusTimes.get(node) ?? 0) + 1, node, prune: false }, 'list');
  }
  const left = new Set(leftMembers);
  for (const [node, statusTime] of statusTimes) {
    if (!left.has(node)) takeJoin(swim, { type: 'join', time: statusTime, node });
  }
}

/**
 * Applies a forced leave or a prune that this node has missed. `gone` are the members that have left or were forced out in
 * the peer's list. The pruned ones among them are missing in its Serf state.
 */
export function mergePrunes(
  swim: SwimState,
  { statusTimes, leftMembers }: MemberState,
  gone: readonly NodeState[],
): void {
  const shown = new Set(leftMembers);
  for (const { name, incarnation } of gone) {
    const member = swim.list.get(name);
    if (member?.incarnation !== incarnation || isLive(member.status) || member === swim.self) continue;
    const isPruned = !shown.has(name) && !statusTimes.has(name);
    noteLeaveIntent(swim, name, isPruned);
  }
}

/** Applies a leave intent. True: it is new, so it is gossiped on. */
function takeLeave(swim: SwimState, { time, node, prune }: Leave, via: 'gossip' | 'list' = 'gossip'): boolean {
  if (!isValid(swim, time, node)) return false;
  swim.intents.clock.witness(time);
  if (node === swim.self.name) {
    // The intent is from an earlier run of this node, or forged. A newer join intent refutes it.
    if (!swim.leaving && time > (swim.intents.statuses.get(node)?.time ?? 0)) sendJoinIntent(swim);
    return false;
  }
  const member = swim.list.get(node);
  const wasHeardOf = prune && swim.reconnect.heard.delete(node);
  if (member === undefined) return keepEarly(swim, node, { time, leaving: true }) || wasHeardOf;
  const status = swim.intents.statuses.get(node);
  if (time <= (status?.time ?? 0)) {
    if (!prune || !takesOldPrune(swim, member)) return false;
    noteLeaveIntent(swim, node, true);
    return true;
  }
  // Stores the new time for any status. Otherwise, members would forward two successive leave intents forever.
  swim.intents.statuses.set(node, { time, leaving: true });
  if (via === 'gossip' || member.startedAt === undefined) noteLeaveIntent(swim, node, prune);
  return true;
}

/**
 * Whether a prune counts although its time is old. Its sender cannot know the newest time of a grp member, nor that of a
 * member that has left, which rises with each push-pull.
 */
function takesOldPrune(swim: SwimState, member: MemberRecord): boolean {
  const { status, startedAt } = member;
  if (status === 'left') return isListed(swim, member);
  return status === 'down' && startedAt !== undefined;
}

/** Applies a join intent. True: it is new, so it is gossiped on. */
function takeJoin(swim: SwimState, { time, node }: Join): boolean {
  if (!isValid(swim, time, node)) return false;
  swim.intents.clock.witness(time);
  const member = swim.list.get(node);
  // The intent is buffered until the member is alive here, also if it is listed as left. Example: bob has left, and
  // rejoins at time 7. If 7 were stored now, the next push-pull would say "bob, 7, left". Its receiver would date the
  // leave 8, and that would override the join.
  if (node !== swim.self.name && (member === undefined || member.status === 'left')) {
    return time > (swim.intents.statuses.get(node)?.time ?? 0) && keepEarly(swim, node, { time, leaving: false });
  }
  const status = swim.intents.statuses.get(node);
  if (time <= (status?.time ?? 0)) return false;
  swim.intents.statuses.set(node, { time, leaving: swim.leaving && node === swim.self.name });
  if (status?.leaving === true && node !== swim.self.name) swim.claims.leaveIntents.delete(node);
  return true;
}

/** Buffers an intent that has arrived before its member is alive here. False: it is no newer than the buffered one. */
function keepEarly(swim: SwimState, name: string, status: IntentStatus): boolean {
  const known = swim.intents.early.get(name);
  if (known !== undefined && status.time <= known.time) return false;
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

function isValid(swim: SwimState, time: number, name: string): boolean {
  if (!isLamportTime(time)) return refuse(swim, 'time-limit');
  if (name === '' || name.length > intentNameLengthMax) return refuse(swim, 'name-length');
  return true;
}

function broadcastIntent(swim: SwimState, body: Uint8Array, name: string, isPrune = false): void {
  // Only Serf agents need intents, except for a prune. For grp members, the messages `alive` and `dead` are enough.
  if (!swim.list.hasSerfAgents && !isPrune) return;
  // A leave intent must arrive before the end of the member. Otherwise, a Serf agent counts the leave as a failure.
  broadcast(swim, body, `serf|intent|${name}`, swim.isOriginating || body[0] === leaveType);
}
