import { parseAddress, type Address } from '@grp/core';
import type { MemberRecord } from '../membership/members.ts';
import { emit, type SwimState } from '../protocol/state.ts';

// Detects that others cannot reach a member at its advertised address: this node, or members that joined through it. In
// a partition, others do not respond to this node either, so this does not count as a wrong address.

/**
 * After this many responses without a probe from another member, this node asks for a list and checks its own status in
 * it. Normally, each member is probed about once per interval.
 */
const acksUntilDoubt = 8;

/** Another member has reached this node at its advertised address. */
export function noteReached(swim: SwimState): void {
  swim.reachability.acksSinceProbed = 0;
  if (!swim.reachability.isUnreached) return;
  swim.reachability.isUnreached = false;
  emit(swim, { type: 'reached' });
}

/** This member has responded to a probe. True: ask it for its list. */
export function noteResponse(swim: SwimState, target: MemberRecord): boolean {
  swim.reachability.joinedFrom.delete(target.name);
  swim.reachability.acksSinceProbed++;
  return swim.reachability.acksSinceProbed % acksUntilDoubt === 0;
}

/**
 * Another member responds to this node but lists it as suspect or down. True: this is right, because others cannot
 * reach this node. Refuting would add it to all lists for some seconds, again and again.
 */
export function isRightlyAccused(swim: SwimState): boolean {
  if (swim.reachability.acksSinceProbed < acksUntilDoubt) return swim.reachability.isUnreached;
  if (!swim.reachability.isUnreached) {
    swim.reachability.isUnreached = true;
    emit(swim, { type: 'unreached', member: swim.self, from: undefined });
  }
  return true;
}

/** A member joins through this node. `from` is the source address of its stream, whose port differs. */
export function noteJoiner(swim: SwimState, name: string, advertised: Address, from: Address): void {
  const { host } = parseAddress(from);
  if (host !== parseAddress(advertised).host) swim.reachability.joinedFrom.set(name, host);
}

/** This member is down, has left or is forgotten. */
export function reportUnreachedJoiner(swim: SwimState, record: MemberRecord): void {
  const from = swim.reachability.joinedFrom.get(record.name);
  if (from === undefined) return;
  swim.reachability.joinedFrom.delete(record.name);
  if (record.status === 'down') emit(swim, { type: 'unreached', member: record, from });
}
