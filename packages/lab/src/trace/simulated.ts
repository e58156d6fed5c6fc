// Converts the simulator's own event log to a `LabTrace`, so that any simulated run can be drawn or exported. The
// simulator doesn't know the protocols, so datagrams are labelled only with their size.
import type { TraceEvent, TraceKind } from '@grp/sim';
import type { Mark, SpaceTimeEvent } from '../spacetime/events.ts';
import { inOrder, lanesOf, type LabTrace } from './trace.ts';

/** The mark that a diagram shows for each kind of simulator event. Apart from datagrams, other kinds are left out. */
const marks: Readonly<Partial<Record<TraceKind, Mark['mark']>>> = {
  start: 'state',
  crash: 'crash',
  'host-crash': 'crash',
  exit: 'crash',
  pause: 'trouble',
  resume: 'trouble',
  partition: 'trouble',
  cut: 'trouble',
  heal: 'trouble',
  'clock-jump': 'trouble',
  'clock-drift': 'trouble',
  'disk-fault': 'trouble',
  calm: 'trouble',
  note: 'deliver',
};

/**
 * Builds a trace from the events that a simulated world has recorded. The world records events only if its option
 * `trace.recordMax` is above 0.
 */
export function traceOfWorld(title: string, events: readonly TraceEvent[], omittedCount = 0): LabTrace {
  // Datagram events name the other end by its address, so first find out which node has which address.
  const hosts = new Map<string, string>();
  for (const { kind, node, from } of events) {
    if (kind === 'send' && node !== undefined && typeof from === 'string') hosts.set(from, node);
  }
  for (const { kind, node, to } of events) {
    if (kind === 'deliver' && node !== undefined && typeof to === 'string') hosts.set(to, node);
  }
  const nameOf = (address: unknown): string => hosts.get(String(address)) ?? String(address);
  const drawn: SpaceTimeEvent[] = [];
  // A `send` event has no serial, but the world numbers datagrams from 1 as they are sent, so counting recovers it.
  let sent = 0;
  for (const event of events) {
    const { at, kind, node = '' } = event;
    if (kind === 'send') {
      sent++;
      const label = `${String(event['bytes'])} bytes`;
      drawn.push({ type: 'departure', at, lane: node, to: nameOf(event['to']), serial: sent, label, kind: 'datagram' });
    } else if (kind === 'deliver') {
      const { serial } = event;
      drawn.push({ type: 'arrival', at, lane: node, from: nameOf(event['from']), serial: Number(serial) });
    } else {
      const mark = markOf(event);
      if (mark !== undefined) drawn.push(mark);
    }
  }
  const ordered = inOrder(drawn);
  return { title, origin: 'simulation', lanes: lanesOf(ordered), events: ordered, operations: [], omittedCount };
}

function markOf({ at, kind, node = '', text, ...fields }: TraceEvent): Mark | undefined {
  const mark = marks[kind];
  if (mark === undefined) return undefined;
  const { message, view } = fields as Readonly<Record<string, unknown>>;
  // A scenario's notes, such as `deliver` and `install`, may name a process as `n1#2`: the second start of node n1.
  const lane = node.split('#')[0] as string;
  const detail = typeof message === 'string' ? message : typeof view === 'number' ? `view ${view}` : '';
  const label = `${text ?? kind} ${detail}`.trimEnd();
  const isView = kind === 'note' && text === 'install';
  return { type: 'mark', at, lane, mark: isView ? 'view' : mark, label };
}
