// Views and messages in the form in which the program gets them.
import type { NodeId } from '@grp/core';
import type { DeliveredBatch, Delivery, GroupMember, ViewChange } from '../api.ts';
import { gmsError } from '../errors.ts';
import { eachPayload } from '../protocol/frames.ts';
import type { Batch } from '../multicast/log.ts';

/** Copies a view for the program, which might sort it. In the machine's own list, the order decides who leads. */
export function copyOf({ view, joined, gone }: ViewChange): ViewChange {
  const copies = new Map([...view.members, ...gone].map((member) => [member.id, { ...member }]));
  const copy = (member: GroupMember): GroupMember => copies.get(member.id) ?? { ...member };
  return { view: { ...view, members: view.members.map(copy) }, joined: joined.map(copy), gone: gone.map(copy) };
}

/** A batch for the application. */
export function deliveredBatch(batch: Batch): DeliveredBatch {
  const { first, message, table } = batch;
  return {
    first,
    count: message.count,
    view: table.view.id,
    each(visit) {
      if (message.frame.length === 0) throw gmsError('GMS_BATCH_FREED');
      eachMessage(batch, visit);
    },
  };
}

/**
 * Calls `take` with an object for each message of a batch. The payloads share one copy of the frame, because the log may
 * still pass the frame itself on to other members.
 */
export function eachDelivery(batch: Batch, take: (delivery: Delivery) => void): void {
  const view = batch.table.view.id;
  let copy: Uint8Array | undefined;
  eachMessage(batch, (sequence, sender, frame, start, end) => {
    if (copy === undefined || copy.length === 0) copy = new Uint8Array(frame); // empty: a listener has transferred it
    take({ sequence, view, sender, payload: copy.subarray(start, end) });
  });
}

function eachMessage({ first, message, segments, table }: Batch, visit: Parameters<DeliveredBatch['each']>[0]): void {
  const { frame } = message;
  const { members } = table.view;
  let sequence = first;
  for (const segment of segments) {
    const sender = members[segment.rank]?.id ?? ('' as NodeId);
    eachPayload(frame, segment, (start, end) => visit(sequence++, sender, frame, start, end));
  }
}
