import { groupBy } from '@grp/core/compat';
import type { Operation } from '@grp/sim';
import type { SpaceTimeEvent } from '../spacetime/events.ts';
import type { NodeRecording, RecordedArrival, RecordedDeparture, RecordedEvent } from './recording.ts';
import { inOrder, lanesOf, type LabTrace } from './trace.ts';

interface Located<Event> {
  readonly event: Event;
  readonly lane: string;
  /** Index of the recording; its clock is the one that `at` was read from. */
  readonly of: number;
  /** Unix ms. */
  readonly at: number;
}

/** A message that two recordings have. */
interface Pair {
  readonly sent: Located<RecordedDeparture>;
  readonly received: Located<RecordedArrival>;
}

// Two readings of the clock of one host may differ by this much.
const slackMs = 2;
const inOrderRoles = new Set(['gms', 'raft']);

/**
 * Merges the recordings of several nodes into one trace. Messages are matched by their keys. A clock is only corrected
 * if a message would otherwise arrive before it was sent: then by half the difference of the fastest messages in both
 * directions (the rule of NTP, Mills 1985). Events keep the order of their file, and departures come before their
 * arrivals (`inOrder`). A peer without a recording has a lane, and its messages take no time. One node may have several
 * recordings, one for each time it ran. A recording without events names the addresses of a node that has gone: what was
 * sent to it after its last message was lost.
 */
export function mergeRecordings(recordings: readonly NodeRecording[]): LabTrace {
  const resolve = resolver(recordings);
  const located = recordings.flatMap(({ head, events }, of) =>
    events.map((event) => ({ event, lane: head.name, of, at: head.wallMs + event.at })),
  );
  const groups = alike(located, resolve);
  const offsets = clockOffsets(surePairs(groups), recordings.length);
  const time = (of: number, wallMs: number): number => wallMs - (offsets[of] ?? 0);
  const startsAt = Math.min(...recordings.map(({ head }, of) => time(of, head.wallMs)));
  const at = (of: number, wallMs: number): number => Math.max(0, time(of, wallMs) - startsAt);
  const names = [...new Set(recordings.map(({ head }) => head.name))];
  const known = new Set(recordings.filter(({ events }) => events.length > 0).map(({ head }) => head.name));
  const gone = new Set(names.filter((name) => !known.has(name)));
  const drawn = draw({ located, pairs: matched(groups, time), resolve, known, gone, at });
  const ordered = inOrder(drawn);
  return {
    title: `recording of ${names.join(', ')}`,
    origin: 'recording',
    lanes: lanesOf(ordered, names),
    events: ordered,
    operations: located.flatMap(({ event, lane, of, at: wallMs }) =>
      event.type === 'operation' ? [moved(event.operation, lane, at(of, wallMs) - event.at)] : [],
    ),
    omittedCount: recordings.reduce((sum, { omittedCount }) => sum + omittedCount, 0),
  };
}

function moved(operation: Operation, node: string, byMs: number): Operation {
  return {
    ...operation,
    process: `${node}/${operation.process}`,
    call: operation.call + byMs,
    return: operation.return === null ? null : operation.return + byMs,
  };
}

/** Finds the name of a node by its address or id. Gives back the text itself if there is none. */
function resolver(recordings: readonly NodeRecording[]): (text: string) => string {
  const names = new Map<string, string>();
  for (const { head } of recordings) {
    for (const text of [head.name, head.id, ...Object.values(head.addresses)]) names.set(text, head.name);
  }
  // A server of raft that was not there at the beginning is called by its node and eight digits: `n4.d36f29c2`.
  return (text) => names.get(text) ?? names.get(text.replace(/\.[0-9a-f]{8}$/, '')) ?? text;
}

/** Departures and arrivals that may be of one message: the same key, on the same way. */
interface Alike {
  readonly sent: readonly Located<RecordedDeparture>[];
  readonly received: readonly Located<RecordedArrival>[];
  readonly isInOrder: boolean;
}

function alike(located: readonly Located<RecordedEvent>[], resolve: (text: string) => string): readonly Alike[] {
  const groups = groupBy(located, ({ event, lane }) => {
    if (event.type === 'departure') return JSON.stringify([event.role, lane, resolve(event.to), event.key]);
    if (event.type === 'arrival') return JSON.stringify([event.role, resolve(event.from), lane, event.key]);
    return '';
  });
  return [...groups.values()].map((group) => ({
    sent: group.filter((one): one is Located<RecordedDeparture> => one.event.type === 'departure'),
    received: group.filter((one): one is Located<RecordedArrival> => one.event.type === 'arrival'),
    isInOrder: group.some(({ event }) => 'role' in event && inOrderRoles.has(event.role)),
  }));
}

/** Messages with a unique match, which are used to compare the clocks. */
function surePairs(groups: readonly Alike[]): readonly Pair[] {
  return groups.flatMap(({ sent: [sent, ...more], received: [received, ...others] }) =>
    sent === undefined || received === undefined || more.length + others.length > 0 ? [] : [{ sent, received }],
  );
}

/** Finds the departure of each arrival. `time` converts the times of all recordings to one clock. */
function matched(groups: readonly Alike[], time: (of: number, wallMs: number) => number): readonly Pair[] {
  const pairs: Pair[] = [];
  for (const { sent, received, isInOrder } of groups) {
    let next = 0;
    for (const arrival of received) {
      const latestAt = time(arrival.of, arrival.at) + slackMs;
      const isPossible = (index: number): boolean => {
        const departure = sent[index];
        return departure !== undefined && time(departure.of, departure.at) <= latestAt;
      };
      if (!isPossible(next)) continue;
      // Of several equal datagrams, this is the last one that was sent before the arrival: the others were probably
      // lost. Links and streams keep the order, so there it is the first one.
      if (!isInOrder) while (isPossible(next + 1)) next++;
      pairs.push({ sent: sent[next] as Located<RecordedDeparture>, received: arrival });
      next++;
    }
  }
  return pairs;
}

/** Estimates from the messages how far the clock of each recording is ahead of the first one's. */
function clockOffsets(pairs: readonly Pair[], count: number): readonly number[] {
  const fastest = new Map<string, number>();
  for (const { sent, received } of pairs) {
    const way = `${sent.of} ${received.of}`;
    fastest.set(way, Math.min(fastest.get(way) ?? Infinity, received.at - sent.at));
  }
  const offsets: (number | undefined)[] = Array.from({ length: count }, (_, index) => (index === 0 ? 0 : undefined));
  const queue = [0];
  for (let from = queue.shift(); from !== undefined; from = queue.shift()) {
    for (let to = 0; to < count; to++) {
      if (offsets[to] !== undefined) continue;
      const there = fastest.get(`${from} ${to}`);
      const back = fastest.get(`${to} ${from}`);
      if (there === undefined && back === undefined) continue;
      offsets[to] = (offsets[from] as number) + aheadBy(there, back);
      queue.push(to);
    }
  }
  return offsets.map((offset) => offset ?? 0);
}

function aheadBy(there: number | undefined, back: number | undefined): number {
  if ((there ?? 0) >= 0 && (back ?? 0) >= 0) return 0;
  if (there !== undefined && back !== undefined) return (there - back) / 2;
  return there ?? -(back as number);
}

interface Material {
  readonly located: readonly Located<RecordedEvent>[];
  readonly pairs: readonly Pair[];
  readonly resolve: (text: string) => string;
  /** Nodes whose recordings have events. */
  readonly known: ReadonlySet<string>;
  /** Nodes whose recordings have none. */
  readonly gone: ReadonlySet<string>;
  readonly at: (of: number, wallMs: number) => number;
}

/** The events for a diagram. The events of each recording keep their order. */
function draw({ located, pairs, resolve, known, gone, at }: Material): SpaceTimeEvent[] {
  const serials = new Map<RecordedEvent, number>();
  for (const { event } of located) if (event.type === 'departure') serials.set(event, serials.size + 1);
  let serial = serials.size;
  for (const { sent, received } of pairs) serials.set(received.event, serials.get(sent.event) as number);
  const lastHeard = new Map<string, number>();
  for (const { event, of, at: wallMs } of located) {
    if (event.type !== 'arrival') continue;
    const from = resolve(event.from);
    lastHeard.set(from, Math.max(lastHeard.get(from) ?? 0, at(of, wallMs)));
  }
  const isLost = (to: string, when: number): boolean => gone.has(to) && when > (lastHeard.get(to) ?? -1);
  return located.flatMap(({ event, lane, of, at: wallMs }): readonly SpaceTimeEvent[] => {
    const when = at(of, wallMs);
    if (event.type === 'operation') return [];
    if (event.type === 'mark') return [{ type: 'mark', at: when, lane, mark: event.mark, label: event.label }];
    const { label, kind } = event;
    if (event.type === 'departure') {
      const to = resolve(event.to);
      const number = serials.get(event) as number;
      const departure = { type: 'departure', at: when, lane, to, serial: number, label, kind } as const;
      return known.has(to) || isLost(to, when)
        ? [departure]
        : [departure, { type: 'arrival', at: when, lane: to, from: lane, serial: number }];
    }
    const from = resolve(event.from);
    const number = serials.get(event) ?? ++serial;
    const arrival = { type: 'arrival', at: when, lane, from, serial: number } as const;
    const isUnknownPeer = !serials.has(event) && !known.has(from);
    return isUnknownPeer
      ? [{ type: 'departure', at: when, lane: from, to: lane, serial: number, label, kind }, arrival]
      : [arrival];
  });
}
