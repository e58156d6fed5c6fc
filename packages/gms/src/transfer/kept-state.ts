// Which state continues if no member of the view has one. A new member then keeps the state of its application. That is
// either a kept state, which it has from an earlier view, or a blank one. A state stays blank until a message is applied to it.
//
// Invariant: a kept state beats a blank one, and never one to which a message has been applied.
//
// Example: ann only sends, and bob has the state. While he is excluded, eve joins, and begins with a blank state.
//
// 1. Bob returns, and names his kept state in his requests. Ann and eve respond that they have none, so he keeps it.
// 2. Eve is now outdated. She sends no messages, gives her state to nobody, and probes the others.
// 3. Bob responds that he has the state. Eve stays in the view, and takes it as a new member does.
import type { Address } from '@grp/core';
import type { ControlBody } from '../protocol/messages.ts';
import { send, type GroupState } from '../protocol/state.ts';

type Request = Extract<ControlBody, { kind: 'state-request' }>;

const probeMs = 100;
/** If the member with the kept state is gone, another one may have received it. That one gets this time to say so. */
const successorMs = 2_000;

export function isBlank({ isSettled, log, kept, blankAt }: GroupState): boolean {
  const state = isSettled ? log : kept?.log;
  return state === undefined || state.delivered === blankAt;
}

/** The sequence after the kept state. 0: there is none, it is blank, or its group was fenced. */
export function keptUntil(group: GroupState): number {
  const { kept } = group;
  if (kept === undefined || kept.view === 0 || isBlank(group)) return 0;
  return kept.log.delivered + 1;
}

/** Whether this member can give the state of the group to others. */
export function hasState({ isSettled, options, outdated }: GroupState): boolean {
  return isSettled && options.isStateless !== true && outdated === undefined;
}

/** Of two new members, the one with the newer kept state may keep it, or else the older member. The other one waits. */
export function hasNoStateFor(group: GroupState, asker: Address, request: Request): boolean {
  const { options, isSettled, incoming, table, outdated } = group;
  if (options.isStateless === true) return true;
  if (isSettled) return outdated !== undefined || (isBlank(group) && (request.keptUntil ?? 0) > 0);
  if (incoming.head !== undefined || table === undefined) return false;

  // Members up to 0.6.0 name no kept state, and only compare ranks.
  const lead = request.keptUntil === undefined ? 0 : request.keptUntil - keptUntil(group);
  if (lead !== 0) return lead > 0;
  return (table.rankAt(asker) ?? Infinity) < table.selfRank;
}

/** This member has responded that it has no state. If the asker has kept one, a blank one must not continue beside it. */
export function giveWayToKept(group: GroupState, asker: Address, request: Request): void {
  if (group.options.isStateless === true || (request.keptUntil ?? 0) === 0) return;
  group.outdated = { holder: asker, seenAt: group.now };
  group.deadlines.set('outdated', group.now + probeMs);
}

export function onOutdatedDeadline(group: GroupState): void {
  const { table, outdated, deadlines, now } = group;
  if (table === undefined || outdated === undefined) return;
  if (table.rankAt(outdated.holder) !== undefined) outdated.seenAt = now;
  if (now - outdated.seenAt >= successorMs) {
    group.outdated = undefined;
    return;
  }

  deadlines.set('outdated', now + probeMs);
  if (!group.isSettled) return;
  for (const to of table.others) send(group, to, { kind: 'probe', number: 0, bytes: new Uint8Array(0) }, true);
}
