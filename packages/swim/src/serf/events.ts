import { equalBytes } from '@grp/core/wire';
import { encodeSerf, type SerfMessage } from '@grp/memberlist-wire';
import type { SwimState } from '../protocol/state.ts';
import { isLamportTime } from './lamport.ts';
import { eventAcceptBytesMax, eventBytesMax, eventMemoryBytesMax, eventsPerTimeMax, passOnBytesMax } from './limits.ts';
import { broadcast, output, refuse } from './send.ts';
import type { SeenEvent } from './state.ts';

// User events. Each member hears each event at least once, by gossip or in a push-pull. It hands the event to its
// application once, while the event's Lamport time is among the last 512.

type EventMessage = Extract<SerfMessage, { type: 'user-event' }>;
type SharedEvents = Pick<Extract<SerfMessage, { type: 'push-pull' }>, 'eventTime' | 'events'>;

/** What an event takes on the wire, in bytes, at any time below 2³²; at most `eventBytesMax` may be sent. */
export function userEventBytes(name: string, payload: Uint8Array): number {
  return encodeSerf({ type: 'user-event', time: 0xffff_ffff, name, payload, coalesce: false }).length;
}

/** Notifies everyone, this node's own application too. What is too long is refused and counted. */
export function sendEvent(swim: SwimState, name: string, payload: Uint8Array, coalesce: boolean): void {
  if (userEventBytes(name, payload) > eventBytesMax) {
    refuse(swim, 'event-too-long');
    return;
  }
  const message: EventMessage = { type: 'user-event', time: swim.events.clock.take(), name, payload, coalesce };
  if (takeEvent(swim, message)) broadcastEvent(swim, encodeSerf(message));
}

/** An event that came by gossip; `body` is passed on as it is. */
export function receiveEvent(swim: SwimState, message: EventMessage, body: Uint8Array): void {
  if (!takeEvent(swim, message)) return;
  if (body.length <= passOnBytesMax) broadcastEvent(swim, body.slice());
  else refuse(swim, 'too-long-to-pass-on');
}

export function eventState(swim: SwimState): SharedEvents {
  const events = swim.events.recent.entries().map(({ time, seen }) => ({ time, events: seen }));
  return { eventTime: swim.events.clock.time, events };
}

/** Takes the events of a push-pull that are new here. With `ignoreOld` none of those that the peer knows already. */
export function mergeEvents(swim: SwimState, { eventTime, events }: SharedEvents, ignoreOld: boolean): void {
  // The peer's clock shows the time of its next event, which nobody has sent yet.
  if (isLamportTime(eventTime) && eventTime > 0) {
    swim.events.clock.witness(eventTime - 1);
    if (ignoreOld) closeBefore(swim, eventTime);
  }
  for (const { time, events: atTime } of events) {
    for (const { name, payload } of atTime) {
      takeEvent(swim, { type: 'user-event', time, name, payload, coalesce: false });
    }
  }
}

/** True for an event that is new: it has been handed to the application. */
function takeEvent(swim: SwimState, { time, name, payload, coalesce }: EventMessage): boolean {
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

/** Closes the oldest times until `size` more bytes fit; never `time` itself nor what came after it. */
function makeRoom(swim: SwimState, time: number, size: number): boolean {
  if (swim.events.bytes + size <= eventMemoryBytesMax) return true;
  for (const { time: oldest } of swim.events.recent.entries()) {
    if (oldest >= time) return false;
    closeBefore(swim, oldest + 1);
    if (swim.events.bytes + size <= eventMemoryBytesMax) return true;
  }
  return swim.events.bytes + size <= eventMemoryBytesMax;
}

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
