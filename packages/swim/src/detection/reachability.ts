// Detects a member that advertises an address at which the others cannot reach it, so that the operator can be warned.
//
// - This node is "unreached" if others respond to its probes but never probe it, and their lists have it as suspect or
//   down. A partition does not look like this, because the responses would be missing too.
// - A member that joins through this node is reported if it connects from a different host than it advertises, and is
//   then declared down without ever having responded to a probe.
import type { Address } from '@grp/core';
import { parseAddress } from '@grp/core/internal';
import type { MemberRecord } from '../membership/members.ts';
import { emit, type SwimState } from '../protocol/state.ts';

/**
 * Each member is normally probed about once per interval. If this node gets this many acks without being probed itself,
 * it asks for a peer's list to check its own status there.
 */
const acksUntilDoubt = 8;

/** Records that another member has reached this node at its advertised address. */
export function noteReached(swim: SwimState): void {
  swim.reachability.acksSinceProbed = 0;
  if (!swim.reachability.isUnreached) return;
  swim.reachability.isUnreached = false;
  emit(swim, { type: 'reached' });
}

/** Records that `target` has responded to a probe. Returns true if this node should now ask it for its list. */
export function noteResponse(swim: SwimState, target: MemberRecord): boolean {
  swim.reachability.joinedFrom.delete(target.name);
  swim.reachability.acksSinceProbed++;
  return swim.reachability.acksSinceProbed % acksUntilDoubt === 0;
}

/**
 * Called when a peer's response lists this node as suspect or down. Returns true if this node should accept that
 * instead of refuting it, because the others cannot reach it. A refutation would only put it back into every list for a
 * few seconds, again and again. The first time, this also marks the node as unreached and reports that.
 */
export function acceptAccusationIfUnreached(swim: SwimState): boolean {
  if (swim.reachability.acksSinceProbed < acksUntilDoubt) return swim.reachability.isUnreached;
  if (!swim.reachability.isUnreached) {
    swim.reachability.isUnreached = true;
    emit(swim, { type: 'unreached', member: swim.self, from: undefined });
  }
  return true;
}

/**
 * Remembers a member that joins through this node from a different host than it advertises. `from` is the source
 * address of its TCP connection, whose port is arbitrary, so only the hosts are compared.
 */
export function noteJoiner(swim: SwimState, name: string, advertised: Address, from: Address): void {
  const { host } = parseAddress(from);
  if (host !== parseAddress(advertised).host) swim.reachability.joinedFrom.set(name, host);
}

/**
 * Called when a member is declared down or leaves. Reports a member that `noteJoiner` has remembered, if it is now down
 * and has never responded to a probe from this node.
 */
export function reportUnreachedJoiner(swim: SwimState, record: MemberRecord): void {
  const from = swim.reachability.joinedFrom.get(record.name);
  if (from === undefined) return;
  swim.reachability.joinedFrom.delete(record.name);
  if (record.status === 'down') emit(swim, { type: 'unreached', member: record, from });
}
