// Buffers "early" messages. Members install a view at slightly different times, so a message of the next view can
// arrive before this member has that view. protocol/machine.ts holds such messages here, and processes them once the
// view is installed. If the buffer is full, they are dropped and have to be retransmitted.
import type { Address } from '@grp/core';
import type { GroupMessage } from '../protocol/messages.ts';
import { drop, type GroupState } from '../protocol/state.ts';
import { need } from './multicast.ts';

/** How long early messages wait before this member requests their view. */
const earlyTimeoutMs = 50;
/** The estimated size of a control message in the buffer. */
const controlBytes = 200;

export function holdEarly(group: GroupState, from: Address, message: GroupMessage): void {
  const { config, deadlines, now, early } = group;
  const size = 'frame' in message ? message.frame.length : controlBytes;
  if (deadlines.get('early') === undefined) deadlines.set('early', now + earlyTimeoutMs);
  if (early.bytes + size > config.holdBackBytesMax) return drop(group, 'hold-back buffer full');
  early.epoch = message.epoch;
  early.held.push({ from, message });
  early.bytes += size;
}

/** Whether there are early messages whose view has now been installed. */
export function isEarlyDue(group: GroupState): boolean {
  const { early } = group;
  return early.held.length > 0 && group.table !== undefined && group.table.view.id >= early.epoch;
}

export function takeEarly(group: GroupState): GroupState['early']['held'] {
  const held = group.early.held;
  clearEarly(group);
  return held;
}

export function clearEarly(group: GroupState): void {
  const { early } = group;
  early.held = [];
  early.bytes = 0;
  group.deadlines.delete('early');
}

/** Called when early messages have waited too long. Asks their senders for the missing view, and keeps retrying. */
export function onEarlyDeadline(group: GroupState): void {
  const { deadlines, now } = group;
  if (group.early.held.length === 0) return;
  for (const from of new Set(group.early.held.map((early) => early.from))) need(group, from);
  deadlines.set('early', now + 2 * earlyTimeoutMs);
}
