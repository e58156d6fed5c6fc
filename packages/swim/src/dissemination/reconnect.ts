import { pick } from '@grp/core';
import { encodeMessage, type NodeState } from '@grp/memberlist-wire';
import { scheduleHeal } from '../membership/departure.ts';
import { exchangeLists, type Failure } from './exchange.ts';
import { sendDatagram } from './gossip.ts';
import { isOversized } from '../membership/members.ts';
import { newSequence, startProbe } from '../detection/ping.ts';
import { understands } from '../protocol/rules.ts';
import type { SwimState } from '../protocol/state.ts';

// Which failed members this one tries to reach again, so that the cluster is complete after a partition: those that are
// down in its list, and those that had failed before it knew them. `joiner.ts` contacts missing seeds.

/** The most failures that a member keeps from the lists of others. The latest ones stay. */
const heardFailuresMax = 128;
/** The attempts choose in turn among so many of the latest failures. So old ones keep a third of all attempts. */
const windows = [2, 8, Infinity];

/** Pings one failed member. If it responds, both exchange their lists. */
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

/** The ping names the member, so another process at its address does not respond. */
function pingHeard(swim: SwimState, { name: node, address }: NodeState): void {
  const sequence = newSequence(swim);
  const source = { address: swim.self.address, name: swim.self.name };
  swim.reconnect.ping = { sequence, address };
  sendDatagram(swim, address, [encodeMessage({ type: 'ping', sequence, node, source })], { piggyback: false });
}

/** False: the ack does not respond to the last ping of `pingHeard`. */
export function onHeardAck(swim: SwimState, sequence: number): boolean {
  const { ping } = swim.reconnect;
  if (ping?.sequence !== sequence) return false;
  swim.reconnect.ping = undefined;
  exchangeLists(swim, ping.address);
  return true;
}

/**
 * Remembers the dead members of a list that this one does not know. Example: during a partition, a deploy replaces all
 * members of one side. The other side knows none of the new addresses, so only the new members can end the split.
 *
 * Invariant: a failure keeps its age when it is passed on, so it expires however often the members are replaced.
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
