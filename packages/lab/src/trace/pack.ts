// Packs a trace into a compact JSON form, so that the HTML export (export.ts) can embed a long trace in one page. The
// console's trace page unpacks it again.
//
// The packed form has one array per field instead of one object per event. Strings are replaced with indexes into a
// table, and times and counters with the difference from the previous value. The resulting small, repetitive numbers
// compress well.
//
// Packing is lossy. It rounds times to 0.01 ms, and drops the clients' operations, the protocol's sequence numbers, the
// arrivals of duplicates, and arrivals that have no departure.
import type { Mark, SpaceTimeEvent } from '../spacetime/events.ts';
import type { LabTrace } from './trace.ts';

/** Packed times are in hundredths of a millisecond. */
const unitsPerMs = 100;

/**
 * A column of labels. Many labels end in a counter, so each is split into a prefix and a number. For example, `n3-118`
 * after `n3-117` is stored as the prefix `n3-` and the difference 1.
 */
interface PackedLabels {
  /** The index of the prefix in `strings`. */
  readonly text: readonly number[];
  /** The difference from the previous number with the same prefix, or null if the label doesn't end in a number. */
  readonly number: readonly (number | null)[];
}

/**
 * A trace in the compact form that an exported HTML page contains. Use `unpackTrace` to read it. Texts are stored as
 * indexes into `strings`, processes as indexes into `lanes`, and times in hundredths of a millisecond.
 */
export interface PackedTrace {
  readonly title: string;
  readonly origin: LabTrace['origin'];
  readonly lanes: readonly string[];
  /** How many events were left out because of a limit. */
  readonly omitted: number;
  readonly strings: readonly string[];
  /** `at` is the time since the previous message was sent. `took` is the travel time, or -1 for a lost message. */
  readonly messages: PackedLabels & Readonly<Record<'at' | 'took' | 'from' | 'to' | 'kind', readonly number[]>>;
  /**
   * `at` is the time since the previous mark. `shows` is the index of a JSON string with the mark's `worker` and
   * `view`, or -1 if it has neither.
   */
  readonly marks: PackedLabels & Readonly<Record<'at' | 'lane' | 'mark' | 'shows', readonly number[]>>;
}

/** Packs the first `eventsMax` messages and marks of a trace, and counts the rest as omitted. */
export function packTrace({ title, origin, lanes, events, omittedCount }: LabTrace, eventsMax: number): PackedTrace {
  const strings = new StringTable();
  const arrivals = new Map<number, number>();
  for (const event of events) {
    if (event.type === 'arrival' && !arrivals.has(event.serial)) arrivals.set(event.serial, units(event.at));
  }
  const shown = events.filter((event) => event.type !== 'arrival');
  const kept = shown.slice(0, eventsMax);
  const departures = kept.filter((event) => event.type === 'departure');
  const marks = kept.filter((event) => event.type === 'mark');
  const sinceLast = (all: readonly SpaceTimeEvent[]): number[] =>
    all.map(({ at }, index) => units(at) - units(all[index - 1]?.at ?? 0));
  return {
    title,
    origin,
    lanes,
    strings: strings.all,
    omitted: omittedCount + shown.length - kept.length,
    messages: {
      at: sinceLast(departures),
      took: departures.map(({ serial, at }) => (arrivals.has(serial) ? (arrivals.get(serial) ?? 0) - units(at) : -1)),
      from: departures.map(({ lane }) => lanes.indexOf(lane)),
      to: departures.map(({ to }) => lanes.indexOf(to)),
      kind: departures.map(({ kind }) => strings.of(kind)),
      ...packLabels(departures, strings),
    },
    marks: {
      at: sinceLast(marks),
      lane: marks.map(({ lane }) => lanes.indexOf(lane)),
      mark: marks.map(({ mark }) => strings.of(mark)),
      shows: marks.map(({ worker, view }) => ((worker ?? view) ? strings.of(JSON.stringify({ worker, view })) : -1)),
      ...packLabels(marks, strings),
    },
  };
}

/** Restores a trace from its packed form. The result has no operations, because they are not packed. */
export function unpackTrace({ title, origin, lanes, omitted, strings, messages, marks }: PackedTrace): LabTrace {
  const text = (index: number): string => strings[index] ?? '';
  const lane = (index: number): string => lanes[index] ?? '';
  const events: SpaceTimeEvent[] = [];
  const messageLabels = unpackLabels(messages, strings);
  let at = 0;
  for (const [index, sinceLast] of messages.at.entries()) {
    at += sinceLast;
    const from = lane(messages.from[index] ?? -1);
    const to = lane(messages.to[index] ?? -1);
    const took = messages.took[index] ?? -1;
    const kind = messages.kind[index] ?? -1;
    const label = messageLabels[index] ?? '';
    events.push({ type: 'departure', at: at / unitsPerMs, lane: from, to, serial: index, label, kind: text(kind) });
    if (took >= 0) events.push({ type: 'arrival', at: (at + took) / unitsPerMs, lane: to, from, serial: index });
  }
  const markLabels = unpackLabels(marks, strings);
  at = 0;
  for (const [index, sinceLast] of marks.at.entries()) {
    at += sinceLast;
    const laneIndex = marks.lane[index] ?? -1;
    const mark = marks.mark[index] ?? -1;
    const shows = marks.shows[index] ?? -1;
    events.push({
      type: 'mark',
      at: at / unitsPerMs,
      lane: lane(laneIndex),
      label: markLabels[index] ?? '',
      mark: text(mark) as Mark['mark'],
      ...(shows < 0 ? {} : (JSON.parse(text(shows)) as Pick<Mark, 'worker' | 'view'>)),
    });
  }
  events.sort((a, b) => a.at - b.at);
  return { title, origin, lanes, events, operations: [], omittedCount: omitted };
}

function units(ms: number): number {
  return Math.round(ms * unitsPerMs);
}

/** Collects distinct strings in `all`. `of` returns the index of a string, and adds the string if it is new. */
class StringTable {
  readonly all: string[] = [];
  readonly #known = new Map<string, number>();

  of(text: string): number {
    const known = this.#known.get(text) ?? this.all.push(text) - 1;
    this.#known.set(text, known);
    return known;
  }
}

function packLabels(events: readonly { readonly label: string }[], strings: StringTable): PackedLabels {
  const last = new Map<number, number>();
  const packed = events.map(({ label }) => {
    // The number has no leading zeros and at most ten digits, so that unpacking restores the label exactly.
    const match = /^(.*?)(0|[1-9]\d{0,9})$/s.exec(label);
    const text = strings.of(match?.[1] ?? label);
    if (match === null) return { text, number: null };
    const number = Number(match[2]);
    const delta = number - (last.get(text) ?? 0);
    last.set(text, number);
    return { text, number: delta };
  });
  return { text: packed.map(({ text }) => text), number: packed.map(({ number }) => number) };
}

function unpackLabels({ text, number }: PackedLabels, strings: readonly string[]): readonly string[] {
  const last = new Map<number, number>();
  return text.map((start, index) => {
    const delta = number[index] ?? null;
    if (delta === null) return strings[start] ?? '';
    const value = (last.get(start) ?? 0) + delta;
    last.set(start, value);
    return `${strings[start] ?? ''}${value}`;
  });
}
