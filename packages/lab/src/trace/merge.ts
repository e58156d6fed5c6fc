// Merges the recordings of several real nodes (`grp node start --record`) into one trace, for `grp lab replay` and the
// console. In the trace, each node is a "lane". A recording has a header (`head`) and events: departures and arrivals
// of messages, "marks" for what happens within the node, and operations of clients. An event's `at` is in ms since
// `head.wallMs`, and its `role` is the part of the node that it comes from, such as `raft`.
//
// This is hard for two reasons. Each node uses its own clock, and messages carry no id that would link a departure in
// one file to an arrival in another. A recording has only a digest of each message, its "key", and identical messages
// have the same key. See docs/adr/0010-recordings-match-messages-by-content.md. The merge has these steps:
// 1. `groupCandidates` groups the departures and arrivals that could belong to the same message.
// 2. `clockOffsets` estimates the differences between the clocks, from the groups that allow only one match.
// 3. `matchMessages` uses the corrected times to pair the departures and arrivals of all groups.
// 4. `toDiagramEvents` converts the events, and makes up the other end of messages whose peer wasn't recorded.
// 5. `inOrder` (trace.ts) sorts the events, and moves any arrival that would still precede its departure.
import { groupBy } from '@grp/core/internal';
import type { Operation } from '@grp/sim';
import type { SpaceTimeEvent } from '../spacetime/events.ts';
import type { NodeRecording, RecordedArrival, RecordedDeparture, RecordedEvent } from './recording.ts';
import { inOrder, lanesOf, type LabTrace } from './trace.ts';

/** A recorded event, together with the node and the recording that it comes from. */
interface Located<Event> {
  readonly event: Event;
  readonly lane: string;
  /** The index of the recording. */
  readonly of: number;
  /** The time in Unix ms, according to that recording's uncorrected clock. */
  readonly at: number;
}

/** The departure and the arrival of one message. */
interface Pair {
  readonly sent: Located<RecordedDeparture>;
  readonly received: Located<RecordedArrival>;
}

/**
 * An arrival may appear this much earlier than its departure and still match it. Even on one host, the times in two
 * recordings can differ by this much.
 */
const slackMs = 2;
/** The roles whose messages travel over links or streams, which preserve their order. */
const inOrderRoles = new Set(['gms', 'raft']);

/**
 * Merges the recordings of several nodes into one trace. The events of each recording keep their order, and every
 * departure comes before its arrival. A node may have several recordings, one for each time it ran.
 *
 * A node's clock is corrected only if a message would otherwise arrive before it was sent. The correction assumes that
 * the fastest messages in the two directions took equally long, as NTP does (Mills 1985).
 *
 * A peer without a recording still appears in the trace, and messages to and from it take no time. To show that a node
 * has gone, pass a recording that has its name and addresses but no events. Messages that were sent to that node after
 * it was last heard from are then shown as lost.
 */
export function mergeRecordings(recordings: readonly NodeRecording[]): LabTrace {
  const resolve = resolver(recordings);
  const located = recordings.flatMap(({ head, events }, of) =>
    events.map((event) => ({ event, lane: head.name, of, at: head.wallMs + event.at })),
  );

  const groups = groupCandidates(located, resolve);
  const offsets = clockOffsets(surePairs(groups), recordings.length);
  // `time` corrects a recording's Unix time for its clock offset. `at` also makes it relative to the trace's start.
  const time = (of: number, wallMs: number): number => wallMs - (offsets[of] ?? 0);
  const startsAt = Math.min(...recordings.map(({ head }, of) => time(of, head.wallMs)));
  const at = (of: number, wallMs: number): number => Math.max(0, time(of, wallMs) - startsAt);

  const names = [...new Set(recordings.map(({ head }) => head.name))];
  const known = new Set(recordings.filter(({ events }) => events.length > 0).map(({ head }) => head.name));
  const gone = new Set(names.filter((name) => !known.has(name)));
  const drawn = toDiagramEvents({ located, pairs: matchMessages(groups, time), resolve, known, gone, at });
  const ordered = inOrder(drawn);
  return {
    title: `recording of ${names.join(', ')}`,
    origin: 'recording',
    lanes: lanesOf(ordered, names),
    events: ordered,
    operations: located.flatMap(({ event, lane, of, at: wallMs }) =>
      // An operation's times, like `event.at`, are relative to its recording's start, so the same shift applies.
      event.type === 'operation' ? [shiftOperation(event.operation, lane, at(of, wallMs) - event.at)] : [],
    ),
    omittedCount: recordings.reduce((sum, { omittedCount }) => sum + omittedCount, 0),
  };
}

/** Shifts an operation to the trace's time, and prefixes its client with the node's name to make it unique. */
function shiftOperation(operation: Operation, node: string, byMs: number): Operation {
  return {
    ...operation,
    process: `${node}/${operation.process}`,
    call: operation.call + byMs,
    return: operation.return === null ? null : operation.return + byMs,
  };
}

/** Returns a function that maps an address or id to the name of its node. Unknown text is returned unchanged. */
function resolver(recordings: readonly NodeRecording[]): (text: string) => string {
  const names = new Map<string, string>();
  for (const { head } of recordings) {
    for (const text of [head.name, head.id, ...Object.values(head.addresses)]) names.set(text, head.name);
  }
  // A Raft server that joined later has an id like `n4.d36f29c2`: the node's name and eight hex digits.
  return (text) => names.get(text) ?? names.get(text.replace(/\.[0-9a-f]{8}$/, '')) ?? text;
}

/** Departures and arrivals that could belong to the same message: they share the role, sender, receiver and key. */
interface CandidateGroup {
  readonly sent: readonly Located<RecordedDeparture>[];
  readonly received: readonly Located<RecordedArrival>[];
  /** Whether these messages arrive in the order in which they were sent. */
  readonly isInOrder: boolean;
}

function groupCandidates(
  located: readonly Located<RecordedEvent>[],
  resolve: (text: string) => string,
): readonly CandidateGroup[] {
  const groups = groupBy(located, ({ event, lane }) => {
    if (event.type === 'departure') return JSON.stringify([event.role, lane, resolve(event.to), event.key]);
    if (event.type === 'arrival') return JSON.stringify([event.role, resolve(event.from), lane, event.key]);
    return ''; // marks and operations share a group that has no messages
  });
  return [...groups.values()].map((group) => ({
    sent: group.filter((one): one is Located<RecordedDeparture> => one.event.type === 'departure'),
    received: group.filter((one): one is Located<RecordedArrival> => one.event.type === 'arrival'),
    isInOrder: group.some(({ event }) => 'role' in event && inOrderRoles.has(event.role)),
  }));
}

/** Returns the pairs from groups with exactly one departure and one arrival. These match whatever the clocks say. */
function surePairs(groups: readonly CandidateGroup[]): readonly Pair[] {
  return groups.flatMap(({ sent: [sent, ...more], received: [received, ...others] }) =>
    sent === undefined || received === undefined || more.length + others.length > 0 ? [] : [{ sent, received }],
  );
}

/**
 * Pairs each arrival with a departure, if there is one that is unused and early enough. `time` converts the times of
 * all recordings to one clock.
 */
function matchMessages(
  groups: readonly CandidateGroup[],
  time: (of: number, wallMs: number) => number,
): readonly Pair[] {
  const pairs: Pair[] = [];
  for (const { sent, received, isInOrder } of groups) {
    // The index of the first departure that has been neither matched nor skipped.
    let next = 0;
    for (const arrival of received) {
      const latestAt = time(arrival.of, arrival.at) + slackMs;
      const isPossible = (index: number): boolean => {
        const departure = sent[index];
        return departure !== undefined && time(departure.of, departure.at) <= latestAt;
      };
      if (!isPossible(next)) continue;
      // If several identical datagrams were sent before this arrival, choose the last, because the earlier datagrams
      // were probably lost. On a link or stream, which preserves the order, choose the first.
      if (!isInOrder) while (isPossible(next + 1)) next++;
      pairs.push({ sent: sent[next] as Located<RecordedDeparture>, received: arrival });
      next++;
    }
  }
  return pairs;
}

/**
 * Estimates how far each recording's clock is ahead of the first recording's clock. It searches breadth-first from the
 * first recording, through recordings that exchanged messages. A recording that it doesn't reach gets the offset 0.
 */
function clockOffsets(pairs: readonly Pair[], count: number): readonly number[] {
  // For each direction between two recordings, the shortest apparent travel time of a message.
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

/**
 * Estimates how far B's clock is ahead of A's. `there` is the shortest apparent travel time of a message from A to B,
 * and `back` is the same from B to A. Either is undefined if no message went in that direction.
 *
 * If neither is negative, the clocks are left alone. Otherwise, both directions are assumed to be equally fast. For
 * example, with `there` = -40 and `back` = 44, messages take 2 ms and B is 42 ms behind. If only one direction is
 * known, its fastest message is assumed to have taken no time.
 */
function aheadBy(there: number | undefined, back: number | undefined): number {
  if ((there ?? 0) >= 0 && (back ?? 0) >= 0) return 0;
  if (there !== undefined && back !== undefined) return (there - back) / 2;
  return there ?? -(back as number);
}

interface DiagramInput {
  readonly located: readonly Located<RecordedEvent>[];
  readonly pairs: readonly Pair[];
  /** Maps an address or id to the name of its node. */
  readonly resolve: (text: string) => string;
  /** Nodes whose recordings have events. */
  readonly known: ReadonlySet<string>;
  /** Nodes that have only recordings without events, which marks them as gone. */
  readonly gone: ReadonlySet<string>;
  /** Converts a Unix time of the recording with the index `of` to the trace's time. */
  readonly at: (of: number, wallMs: number) => number;
}

/**
 * Converts the recorded events to the events of a diagram, in the same order. If a message's peer has no recorded
 * events, this adds the peer's end of the message at the same instant, unless the message was lost.
 */
function toDiagramEvents({ located, pairs, resolve, known, gone, at }: DiagramInput): SpaceTimeEvent[] {
  // Number the departures, and give each matched arrival the number (`serial`) of its departure. That is how
  // the diagram links the two ends. An unmatched arrival gets a new number below.
  const serials = new Map<RecordedEvent, number>();
  for (const { event } of located) if (event.type === 'departure') serials.set(event, serials.size + 1);
  let lastSerial = serials.size;
  for (const { sent, received } of pairs) serials.set(received.event, serials.get(sent.event) as number);

  // A message to a node that is gone was lost if it was sent after the last arrival from that node.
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
    const number = serials.get(event) ?? ++lastSerial;
    const arrival = { type: 'arrival', at: when, lane, from, serial: number } as const;
    const isUnknownPeer = !serials.has(event) && !known.has(from);
    return isUnknownPeer
      ? [{ type: 'departure', at: when, lane: from, to: lane, serial: number, label, kind }, arrival]
      : [arrival];
  });
}
