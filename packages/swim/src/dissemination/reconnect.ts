// Keeps pinging failed members, so that the cluster reunites after a partition. If one responds, the two exchange
// lists.
//
// There are two kinds of candidates: members that are down in this node's list, and "heard failures". A heard failure
// is a member that had failed before this node could meet it, and that it knows only as a dead entry in a peer's list.
// Seeds that are missing from the list are handled separately, by joiner.ts.
import { pick } from '@grp/core/internal';
import { encodeMessage, type NodeState } from '@grp/memberlist-wire';
import { scheduleHeal } from '../membership/departure.ts';
import { exchangeLists, type Failure } from './exchange.ts';
import { sendDatagram } from './gossip.ts';
import { isOversized } from '../membership/members.ts';
import { newSequence, startProbe } from '../detection/ping.ts';
import { understands } from '../protocol/rules.ts';
import type { SwimState } from '../protocol/state.ts';

/** This node keeps at most this many heard failures, preferring the most recent. */
const heardFailuresMax = 128;
/**
 * Attempts take turns to pick from the 2 latest failures, the 8 latest, and all of them. This favours recent failures,
 * while old ones still have a chance in every third attempt.
 */
const windows = [2, 8, Infinity];

/** Pings one failed member. Runs every `healIntervalMs` for as long as there are any. */
export function heal(swim: SwimState): void {
  const { list, reconnect, random } = swim;
  if (swim.leaving) return;
  trimHeardFailures(swim);

  // Skips members whose address now belongs to another member.
  const down = [...list.down.values()].filter((record) => list.at(record.address) === record);
  const heard = [...reconnect.heard.values()].filter(({ node }) => list.at(node.address) === undefined);
  const latest = [...down, ...heard].toSorted((a, b) => b.changedAt - a.changedAt);
  const target = pick(random, latest.slice(0, windows[reconnect.attempts++ % windows.length]));

  if (target !== undefined && 'node' in target) pingHeard(swim, target.node);
  else if (target !== undefined) startProbe(swim, target);
  if (list.down.size + reconnect.heard.size > 0) scheduleHeal(swim);
}

/**
 * Pings a heard failure, which has no record and so cannot have a normal probe. The ping names the member, so that a
 * different process that now has its address does not respond.
 */
function pingHeard(swim: SwimState, { name: node, address }: NodeState): void {
  const sequence = newSequence(swim);
  const source = { address: swim.self.address, name: swim.self.name };
  swim.reconnect.ping = { sequence, address };
  sendDatagram(swim, address, [encodeMessage({ type: 'ping', sequence, node, source })], { piggyback: false });
}

/**
 * Exchanges lists with a heard failure that has responded. Returns false if the ack is not for the last `pingHeard`.
 */
export function onHeardAck(swim: SwimState, sequence: number): boolean {
  const { ping } = swim.reconnect;
  if (ping?.sequence !== sequence) return false;
  swim.reconnect.ping = undefined;
  exchangeLists(swim, ping.address);
  return true;
}

/**
 * Remembers the dead members in a peer's list that this node does not know. Suppose that a deploy replaces all members
 * on one side of a partition. The other side knows none of the new addresses, so only the new members can end the
 * split, and they need the addresses that their predecessors knew.
 *
 * A failure keeps its age when it is passed on, so that it eventually expires, however often members are replaced.
 */
export function noteHeardFailures(swim: SwimState, failures: readonly Failure[]): void {
  const { heard } = swim.reconnect;
  for (const { node, ageMs, isForcedOut } of failures) {
    if (swim.list.get(node.name) !== undefined || isOversized(node) || !understands(node.versions)) continue;
    const known = heard.get(node.name)?.node.incarnation ?? -1;
    if (isForcedOut && node.incarnation >= known) heard.delete(node.name);
    else if (node.incarnation > known) heard.set(node.name, { node, changedAt: swim.now - ageMs });
  }

  trimHeardFailures(swim);
  if (heard.size > 0) scheduleHeal(swim);
}

function trimHeardFailures({ reconnect: { heard }, now, config }: SwimState): void {
  const latest = [...heard.values()].toSorted((a, b) => b.changedAt - a.changedAt);
  for (const [index, { node, changedAt }] of latest.entries()) {
    if (index >= heardFailuresMax || now - changedAt >= config.forgetDownMs) heard.delete(node.name);
  }
}
