import { GrpError } from '@grp/core';
import type { Delivery, Group, GroupHandle, GroupMember, QuorumRule, Receipt, View, Worker } from '@grp/gms';
import {
  asDocument,
  get,
  jsonLines,
  payload,
  payloadBytes,
  payloadFields,
  post,
  whole,
  type EventHub,
  type HubStyle,
  type NodeEventBody,
} from '@grp/host/api';

/** Response of `GET /v1/gms/view`. */
export type ViewDocument = ReturnType<typeof viewDocument>;

/** `/v1/gms/view`: the current view, its leader, and the messages that this member has delivered. */
function viewDocument({ group, name, delivery, quorum = 'majority' }: GroupFacts) {
  const { view, self, status, delivered, foundingId: founding, trouble: waitingFor } = group;
  return asDocument('gms.view', {
    group: name,
    ...(founding !== undefined && { founding }),
    delivery,
    quorum,
    self: self.id,
    status,
    ...(waitingFor !== undefined && { waitingFor }),
    view: view === undefined ? null : viewFields(view),
    delivered,
  });
}

/** `/v1/gms/workers`: the colour that this node has in the demonstration of a multicast group. */
function workerDocument({ group, worker }: GroupFacts) {
  const { view, self, status, delivered, foundingId: founding } = group;
  return asDocument('gms.workers', {
    self: self.id,
    ...(founding !== undefined && { founding }),
    name: self.name,
    status,
    view: view?.id ?? null,
    leads: view?.members[0]?.id === self.id,
    colour: worker.hex,
    delivered,
  });
}

/**
 * `/v1/gms/tail`: one line for each message. `type: "dropped"` contains the number of lines that were dropped because
 * the reader was too slow. With `reason: "excluded"`, the node itself misses messages, and does not know how many.
 */
export const tailLines: HubStyle = {
  format: jsonLines,
  encode({ type, count, sequence, view, sender, payload, payloadBase64 }) {
    if (type === 'excluded') {
      return JSON.stringify(asDocument('gms.tail', { type: 'dropped', count: null, reason: type }));
    }
    if (type === 'dropped') return JSON.stringify(asDocument('gms.tail', { type, count }));
    return JSON.stringify(asDocument('gms.tail', { sequence, view, sender, payload, payloadBase64 }));
  },
};

/** A delivered message as an event and as a line of `gms tail`. */
export function messageBody(
  { sequence, view, sender, payload }: Delivery,
  { colour, founding }: { readonly colour: string; readonly founding: string | undefined },
): NodeEventBody {
  return { noun: 'gms', type: 'message', sequence, view, sender, ...payloadFields(payload), colour, founding };
}

export function viewBody(view: View, joined: readonly GroupMember[], gone: readonly GroupMember[]): NodeEventBody {
  const idsOf = (members: readonly GroupMember[]) => members.map(({ id }) => id);
  return { noun: 'gms', type: 'view', view: viewFields(view), joined: idsOf(joined), gone: idsOf(gone) };
}

function viewFields({ id, members }: View) {
  const shown = members.map((member) => ({ id: member.id, name: member.name, address: member.address }));
  return { id, leader: members[0]?.id ?? null, members: shown };
}

/** The data of a group member for `/v1/gms/…`. */
interface GroupFacts {
  readonly group: GroupHandle;
  readonly name: string;
  readonly delivery: string;
  readonly quorum?: QuorumRule | undefined;
  readonly worker: Worker;
}

export interface GmsRouteOptions {
  readonly facts: GroupFacts;
  /** The delivered messages, for `tail`. */
  readonly tail: EventHub;
  readonly tailClientsMax: number;
  readonly multicastTimeoutMs: number;
  /** Crashes this process, now or during the `afterSends`-th send from now. */
  readonly crash: (afterSends: number) => void;
}

/** Undelivered messages at the same time: enough to fill the batches, but too few to fill the group's queue. */
const outstandingMax = 256;

interface Multicasts {
  readonly payload: Uint8Array;
  readonly count: number;
  readonly signal: AbortSignal;
  readonly timeoutMs: number;
}

/** Multicasts the same payload `count` times, and resolves when the last one has been delivered here. */
async function multicastMany(group: Group, { payload, count, signal, timeoutMs }: Multicasts) {
  const endsAt = performance.now() + timeoutMs;
  let first: Receipt | undefined;
  let last: Receipt | undefined;
  for (let sent = 0; sent < count; sent += outstandingMax) {
    const size = Math.min(outstandingMax, count - sent);
    // They are delivered in order, so only the last one needs a timer.
    const wait = { signal, timeoutMs: sent === 0 ? timeoutMs : Math.max(0, Math.ceil(endsAt - performance.now())) };
    const batch = Array.from({ length: size }, (_, index) => group.multicast(payload, index === size - 1 ? wait : {}));
    const receipts = await Promise.all(batch).catch((cause: unknown) => {
      throw count === 1 ? cause : partFailure(cause, { sent, count, timeoutMs });
    });
    first ??= receipts[0];
    last = receipts.at(-1);
  }
  return { first: first as Receipt, last: last as Receipt };
}

/** The error of one message would say "Nothing was sent", although others were. */
function partFailure(cause: unknown, context: Readonly<Record<'sent' | 'count' | 'timeoutMs', number>>): unknown {
  if (!(cause instanceof GrpError) || cause.kind === 'usage') return cause;
  const { code, kind } = cause;
  const { sent, count, timeoutMs } = context;
  const message = code === 'GMS_TIMEOUT' ? `Not all messages were delivered within ${timeoutMs} ms.` : cause.message;
  const hint = `At least ${sent} of the ${count} messages were delivered, and more may follow. To see the group: grp gms view`;
  return new GrpError({ code, kind, message, hint, context, cause });
}

/** `/v1/gms/…`, except `tail`, which is a stream. */
export const gmsApi = {
  view: get('/v1/gms/view', {
    summary: 'Show the members of the multicast group',
    right: 'metrics',
    answer: ({ facts }: GmsRouteOptions) => viewDocument(facts),
  }),
  workers: get('/v1/gms/workers', {
    summary: 'Show the colour that this node has in the demonstration of a multicast group',
    right: 'metrics',
    answer: ({ facts }: GmsRouteOptions) => workerDocument(facts),
  }),
  mcast: post('/v1/gms/mcast', {
    summary: 'Send a message to the multicast group',
    flags: { ...payload(2_097_152), count: whole('', 1, 1_000_000), timeoutMs: whole('', 1, 3_600_000) },
    waitMs: 10_000,
    // Enough for the longest payload (1 MiB) as base64 or with all characters escaped.
    bodyBytesMax: 8 * 1_048_576,
    answer: async ({ facts, multicastTimeoutMs }: GmsRouteOptions, input, { signal }) => {
      const { count = 1, timeoutMs = multicastTimeoutMs } = input;
      const multicasts = { payload: payloadBytes(input), count, signal, timeoutMs };
      const { first, last } = await multicastMany(facts.group, multicasts);
      return asDocument('gms.mcast', { sender: facts.group.self.id, count, ...last, first });
    },
  }),
  kill: post('/v1/gms/kill', {
    summary: 'Crash this node, at once or in the middle of a multicast',
    flags: { afterSends: whole('', 0, 1_000_000) },
    status: 202,
    answer: ({ facts, crash }: GmsRouteOptions, { afterSends = 0 }, { onAnswered }) => {
      onAnswered(() => crash(afterSends)); // after the response, because a crashed process cannot send it
      return asDocument('gms.kill', { self: facts.group.self.id, afterSends });
    },
  }),
};
