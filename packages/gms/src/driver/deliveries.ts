// Converts the protocol's views and batches of messages into the objects that group.ts gives to the application.
//
// A batch is one frame of messages that the leader has ordered. The frame consists of segments, each of which holds
// consecutive messages of one sender. A segment names its sender by rank, which is the sender's index in the view.
import type { NodeId } from '@grp/core';
import type { DeliveredBatch, Delivery, GroupMember, ViewChange } from '../api.ts';
import { gmsError } from '../errors.ts';
import { eachPayload } from '../protocol/frames.ts';
import type { Batch } from '../multicast/log.ts';

/**
 * Returns a deep copy of a view change. The application might sort the members, and must not do that to the protocol's
 * own list, whose order decides who leads.
 */
export function copyOf({ view, joined, gone }: ViewChange): ViewChange {
  const copies = new Map([...view.members, ...gone].map((member) => [member.id, { ...member }]));
  const copy = (member: GroupMember): GroupMember => copies.get(member.id) ?? { ...member };
  return { view: { ...view, members: view.members.map(copy) }, joined: joined.map(copy), gone: gone.map(copy) };
}

/** Wraps a batch for the listeners of `onBatch`, without copying its frame. */
export function deliveredBatch(batch: Batch): DeliveredBatch {
  const { first, message, table } = batch;
  return {
    first,
    count: message.count,
    view: table.view.id,
    each(visit) {
      // Freeing a frame detaches its buffer, which makes its length 0.
      if (message.frame.length === 0) throw gmsError('GMS_BATCH_FREED');
      eachMessage(batch, visit);
    },
  };
}

/**
 * Calls `take` with an object for each message of a batch. The payloads share one copy of the frame. The application
 * must not get the original, because this member may still have to retransmit it to others.
 */
export function eachDelivery(batch: Batch, take: (delivery: Delivery) => void): void {
  const view = batch.table.view.id;
  let copy: Uint8Array | undefined;
  eachMessage(batch, (sequence, sender, frame, start, end) => {
    // The copy is empty if a listener has transferred its buffer, for example to a worker thread.
    if (copy === undefined || copy.length === 0) copy = new Uint8Array(frame);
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
