// Serf's user events: small named messages that the application broadcasts to all members.
//
// An event spreads by gossip. A member that misses it can still get it in a push-pull (an exchange of whole member
// lists), which carries the peer's recent events. So the same event usually arrives many times. To deliver it only
// once, each member remembers the events of the last 512 Lamport times (lamport.ts), and drops any that are older.
import { equalBytes } from '@grp/core/internal';
import { encodeSerf, type SerfMessage } from '@grp/memberlist-wire';
import type { SwimState } from '../protocol/state.ts';
import { isLamportTime } from './lamport.ts';
import { eventAcceptBytesMax, eventBytesMax, eventMemoryBytesMax, eventsPerTimeMax, passOnBytesMax } from './limits.ts';
import { broadcast, output, refuse } from './send.ts';
import type { SeenEvent } from './state.ts';

type EventMessage = Extract<SerfMessage, { type: 'user-event' }>;
type SharedEvents = Pick<Extract<SerfMessage, { type: 'push-pull' }>, 'eventTime' | 'events'>;

/** The encoded size of an event, assuming the largest 32-bit Lamport time. It must not exceed `eventBytesMax`. */
export function userEventBytes(name: string, payload: Uint8Array): number {
  return encodeSerf({ type: 'user-event', time: 0xffff_ffff, name, payload, coalesce: false }).length;
}

/** Broadcasts an event, and delivers it to this node's application too. An oversized event is counted as dropped. */
export function sendEvent(swim: SwimState, name: string, payload: Uint8Array, coalesce: boolean): void {
  if (userEventBytes(name, payload) > eventBytesMax) {
    refuse(swim, 'event-too-long');
    return;
  }
  const message: EventMessage = { type: 'user-event', time: swim.events.clock.take(), name, payload, coalesce };
  if (deliverIfNew(swim, message)) broadcastEvent(swim, encodeSerf(message));
}

/** Handles a gossiped event. If it is new, delivers it and passes on its original encoding, `body`. */
export function receiveEvent(swim: SwimState, message: EventMessage, body: Uint8Array): void {
  if (!deliverIfNew(swim, message)) return;
  if (body.length <= passOnBytesMax) broadcastEvent(swim, body.slice());
  else refuse(swim, 'too-long-to-pass-on');
}

/** Returns the event clock and the recent events, for this node's side of a push-pull. */
export function eventState(swim: SwimState): SharedEvents {
  const events = swim.events.recent.entries().map(({ time, seen }) => ({ time, events: seen }));
  return { eventTime: swim.events.clock.time, events };
}

/**
 * Delivers the events in a peer's push-pull that this node has missed. With `ignoreOld`, all events from before the
 * peer's current time are skipped instead, even if they arrive again later.
 */
export function mergeEvents(swim: SwimState, { eventTime, events }: SharedEvents, ignoreOld: boolean): void {
  // The peer's clock shows the time of its next event, which nobody has sent yet.
  if (isLamportTime(eventTime) && eventTime > 0) {
    swim.events.clock.witness(eventTime - 1);
    if (ignoreOld) closeBefore(swim, eventTime);
  }
  for (const { time, events: atTime } of events) {
    for (const { name, payload } of atTime) {
      deliverIfNew(swim, { type: 'user-event', time, name, payload, coalesce: false });
    }
  }
}

/** Remembers an event and delivers it to the application. Returns false if it is a duplicate or was dropped. */
function deliverIfNew(swim: SwimState, { time, name, payload, coalesce }: EventMessage): boolean {
  if (!isLamportTime(time)) return refuse(swim, 'time-limit');
  const size = name.length + payload.length;
  if (size > eventAcceptBytesMax) return refuse(swim, 'event-too-long');
  swim.events.clock.witness(time);
  if (swim.events.recent.isOver(time)) return refuse(swim, 'event-old');
  const seen = swim.events.recent.get(time);
  if (seen?.some((event) => event.name === name && equalBytes(event.payload, payload)) === true) return false;
  if ((seen?.length ?? 0) >= eventsPerTimeMax || !makeRoom(swim, time, size)) return refuse(swim, 'events-limit');
  remember(swim, time, { name, payload: payload.slice() }, size);
  output(swim, { type: 'user-event', name, payload, time, coalesce });
  return true;
}

function remember(swim: SwimState, time: number, event: SeenEvent, size: number): void {
  const seen = swim.events.recent.get(time);
  if (seen === undefined) {
    for (const gone of swim.events.recent.set(time, [event]) ?? []) swim.events.bytes -= sizeOf(gone);
  } else {
    seen.push(event);
  }
  swim.events.bytes += size;
}

/**
 * Discards the oldest events until `size` more bytes fit within `eventMemoryBytesMax`, and returns whether they do.
 * Only events from before `time` are discarded.
 */
function makeRoom(swim: SwimState, time: number, size: number): boolean {
  if (swim.events.bytes + size <= eventMemoryBytesMax) return true;
  for (const { time: oldest } of swim.events.recent.entries()) {
    if (oldest >= time) return false;
    closeBefore(swim, oldest + 1);
    if (swim.events.bytes + size <= eventMemoryBytesMax) return true;
  }
  return swim.events.bytes + size <= eventMemoryBytesMax;
}

/** Forgets the events from before this Lamport time, and rejects such events from now on. */
function closeBefore(swim: SwimState, before: number): void {
  swim.events.recent.closeBefore(before);
  swim.events.bytes = 0;
  for (const { seen } of swim.events.recent.entries()) for (const event of seen) swim.events.bytes += sizeOf(event);
}

function broadcastEvent(swim: SwimState, body: Uint8Array): void {
  broadcast(swim, body, `serf|event|${swim.events.sent++}`);
}

function sizeOf({ name, payload }: SeenEvent): number {
  return name.length + payload.length;
}
