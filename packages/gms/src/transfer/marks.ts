// The protocol behind `group.verify()`, which checks that all members have the same application state. The states are
// comparable only if all members capture them after the same message, so the leader picks that position, the "mark".
//
// 1. The asking member sends `verify-request` to the leader.
// 2. The leader sends `verify-mark` to all members, with the sequence number of the last message that it has ordered.
// 3. Each member immediately sends the asker a `verify-answer` with the status `pending` or `unable`.
// 4. A `pending` member delivers up to the mark, and then sends a second `verify-answer` with the digest of its state.
//
// A mark is not an entry in the log, so members deliver nothing for it. A view
// change discards all marks, and the asker (comparisons.ts) then starts again.
import type { NodeId } from '@grp/core';
import type { DigestResponse, Mark } from '../protocol/messages.ts';
import { emit, send, type GroupState } from '../protocol/state.ts';

export function askToVerify(group: GroupState, round: number): void {
  const { table, self } = group;
  if (table?.isLeader === true) onVerifyRequest(group, self.id, round);
  else if (table !== undefined) send(group, table.leader.address, { kind: 'verify-request', round });
}

export function onVerifyRequest(group: GroupState, asker: NodeId, round: number): void {
  const { table, log } = group;
  if (table?.isLeader !== true) return;
  const mark = { asker, round, sequence: log.received };
  for (const to of table.others) send(group, to, { kind: 'verify-mark', ...mark });
  onMark(group, mark);
}

/** Queues a mark, replacing any earlier mark of the same asker. `deliverToMarks` in multicast.ts then acts on it. */
export function onMark(group: GroupState, { asker, round, sequence }: Mark): void {
  const { table, multicast, log } = group;
  if (table?.rankOf(asker) === undefined) return;
  const mark = { asker, round, sequence };
  multicast.marks = multicast.marks.filter((older) => older.asker !== asker);
  // This member may already be past the mark, if a member other than the leader has sent it later messages.
  const isAble = group.isSettled && log.delivered <= sequence;
  if (isAble) multicast.marks.push(mark);
  respond(group, mark, { status: isAble ? 'pending' : 'unable', digest: 0 });
}

/** Sends the digest of the local state to the asker. `digest` is undefined if the application could not provide it. */
export function onDigested(group: GroupState, mark: Mark, digest: number | undefined): void {
  respond(group, mark, { status: digest === undefined ? 'unable' : 'done', digest: (digest ?? 0) >>> 0 });
}

function respond(group: GroupState, mark: Mark, result: Pick<DigestResponse, 'status' | 'digest'>): void {
  const { asker, round, sequence } = mark;
  const body = { round, sequence, ...result };
  const to = group.table?.view.members.find(({ id }) => id === asker)?.address;
  if (asker === group.self.id) emit(group, { type: 'verify-answer', member: asker, response: body });
  else if (to !== undefined) send(group, to, { kind: 'verify-answer', ...body });
}
