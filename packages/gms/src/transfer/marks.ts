import type { NodeId } from '@grp/core';
import type { DigestResponse, Mark } from '../protocol/messages.ts';
import { emit, send, type GroupState } from '../protocol/state.ts';

// A comparison of the states. The leader sends a mark between two ordered frames, and each member responds with the digest
// of its state at that place. A mark is not in the log, so members of 0.1.0 deliver nothing for it. It ends with its view.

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

export function onMark(group: GroupState, { asker, round, sequence }: Mark): void {
  const { table, multicast, log } = group;
  if (table?.rankOf(asker) === undefined) return;
  const mark = { asker, round, sequence };
  multicast.marks = multicast.marks.filter((older) => older.asker !== asker);
  // Another member may have passed on later frames.
  const isAble = group.isSettled && log.delivered <= sequence;
  if (isAble) multicast.marks.push(mark);
  respond(group, mark, { status: isAble ? 'pending' : 'unable', digest: 0 });
}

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
