import type { SpaceTimeEvent, Arrival, Departure, Mark } from './events.ts';
import type { Millis } from '@grp/core';

/** The meaning of a piece of a line, for its colour. */
export type Tone = 'plain' | 'faint' | 'arrow' | 'lost' | 'deliver' | 'view' | 'crash' | 'suspect' | 'key';

/** A line in pieces, from left to right. */
export type ToneLine = readonly { readonly text: string; readonly tone: Tone }[];

/** How a space-time diagram is drawn as text. */
export interface DrawOptions extends RowOptions {
  /** Columns (default 80, at least 40). */
  readonly width?: number;
  /** False: only ASCII (default true). */
  readonly unicode?: boolean;
  /** The most rows (default 60). Rows around faults and key marks are kept. */
  readonly rowsMax?: number;
}

const clockWidth = 9;
const laneMax = 16;

/** The sign of each thing, and the one that is used in ASCII. */
const signs = {
  axis: ['│', '|'],
  from: ['●', '*'],
  line: ['─', '-'],
  right: ['▶', '>'],
  left: ['◀', '<'],
  lost: ['✕', 'x'],
  gap: ['⋮', ':'],
  send: ['○', 'o'],
  deliver: ['■', '#'],
  view: ['▣', '='],
  state: ['▽', 'v'],
  crash: ['✖', 'X'],
  suspect: ['?', '?'],
  trouble: ['~', '~'],
  arrival: ['·', '.'],
} as const;
type SignOf = (name: keyof typeof signs) => string;

const signOf =
  (unicode: boolean): SignOf =>
  (name) =>
    signs[name][unicode ? 0 : 1];

/** Explains the signs. */
export function spaceTimeLegend(unicode = true): string {
  const sign = signOf(unicode);
  return [
    `${sign('send')} x begins here (?x on its way to the leader)`,
    `${sign('from')}${sign('line')}x${sign('line')}${sign('right')} sends x to each arrowhead`,
    `${sign('lost')} lost`,
    `${sign('deliver')} delivers`,
    `${sign('arrival')} arrives, without effect yet`,
    `${sign('view')} new view`,
    `${sign('crash')} crash`,
    `${sign('suspect')} suspects a crash`,
  ].join(' · ');
}

/** Draws a space-time diagram: a lane for each process, time downwards (not to scale), messages as arrows. */
export function drawSpaceTime(
  events: readonly SpaceTimeEvent[],
  lanes: readonly string[],
  options: DrawOptions = {},
): readonly ToneLine[] {
  const { unicode = true, rowsMax = 60 } = options;
  const width = Math.max(40, options.width ?? 80);
  const laneWidth = Math.max(4, Math.min(laneMax, Math.floor((width - clockWidth) / Math.max(1, lanes.length))));
  const sign = signOf(unicode);
  const columnOf: ColumnOf = (lane) => clockWidth + Math.max(0, lanes.indexOf(lane)) * laneWidth;
  const title = new Line('ms');
  for (const lane of lanes) title.put(columnOf(lane), lane.slice(0, laneWidth - 1), 'plain');
  /** Processes that have had an event, and not crashed. */
  const living = new Set<string>();
  const lines = chooseRows(spaceTimeRows(events, options), rowsMax).map((row) => {
    const line = new Line(typeof row === 'number' ? sign('gap') : row.at.toFixed(1));
    for (const lane of living) line.put(columnOf(lane), sign('axis'), 'faint');
    if (typeof row === 'number') {
      line.put(columnOf(lanes.at(-1) ?? '') + 3, `${row} more row${row === 1 ? '' : 's'}`, 'faint');
    } else if (row.type === 'arrow') drawArrow(line, row, columnOf, sign);
    else drawMarks(line, row, { columnOf, sign, laneWidth, living });
    return line.pieces();
  });
  return [title.pieces(), ...lines];
}

type ColumnOf = (lane: string) => number;

function drawArrow(line: Line, { lane, label, targets }: ArrowRow, columnOf: ColumnOf, sign: SignOf): void {
  const source = columnOf(lane);
  const columns = targets.map((target) => columnOf(target.lane));
  const first = Math.min(source, ...columns);
  const last = Math.max(source, ...columns);
  line.put(first, sign('line').repeat(last - first), 'arrow');
  const room = last > source ? last - source : source - first;
  const text = label.slice(0, Math.max(0, room - 3));
  line.put(last > source ? source + 2 : source - 1 - text.length, text, 'arrow');
  line.put(source, sign('from'), 'arrow');
  for (const { lane: to, isLost } of targets) {
    const column = columnOf(to);
    line.put(column, sign(isLost ? 'lost' : column > source ? 'right' : 'left'), isLost ? 'lost' : 'arrow');
  }
}

interface Page {
  readonly columnOf: ColumnOf;
  readonly sign: SignOf;
  readonly laneWidth: number;
  readonly living: Set<string>;
}

const tones: Readonly<Record<Mark['mark'], Tone>> = {
  send: 'plain',
  deliver: 'deliver',
  view: 'view',
  state: 'view',
  crash: 'crash',
  suspect: 'suspect',
  trouble: 'suspect',
};

function drawMarks(line: Line, { marks, isKey }: MarkRow, { columnOf, sign, laneWidth, living }: Page): void {
  for (const mark of marks) {
    if (mark.lane === '') {
      line.put(clockWidth, `${sign('line').repeat(2)} ${mark.label} `, 'suspect');
      continue;
    }
    living.add(mark.lane);
    const isArrival = mark.type === 'arrival';
    const tone = isArrival ? 'faint' : mark.mark === 'deliver' && isKey ? 'key' : tones[mark.mark];
    const text = isArrival ? `${sign('arrival')} (${mark.label})` : `${sign(mark.mark)} ${mark.label}`;
    line.put(columnOf(mark.lane), text.slice(0, laneWidth - 1), tone);
    if (!isArrival && mark.mark === 'crash') living.delete(mark.lane);
  }
}

/** A line of text that can be overwritten. It begins with the time. */
class Line {
  readonly #letters: string[] = [];
  readonly #tones: Tone[] = [];

  constructor(time: string) {
    this.put(0, time.padStart(clockWidth - 2), 'faint');
  }

  put(column: number, text: string, tone: Tone): void {
    while (this.#letters.length < column) {
      this.#letters.push(' ');
      this.#tones.push('plain');
    }
    for (const [index, letter] of Array.from(text).entries()) {
      this.#letters[column + index] = letter;
      this.#tones[column + index] = tone;
    }
  }

  pieces(): ToneLine {
    const pieces: { text: string; tone: Tone }[] = [];
    for (const [index, letter] of this.#letters.entries()) {
      const tone = this.#tones[index] ?? 'plain';
      const last = pieces.at(-1);
      if (last?.tone === tone) last.text += letter;
      else pieces.push({ text: letter, tone });
    }
    return pieces;
  }
}

/** A message to one or several processes, and whether it was lost. */
interface ArrowRow {
  readonly type: 'arrow';
  readonly at: Millis;
  readonly lane: string;
  readonly label: string;
  readonly targets: readonly { readonly lane: string; readonly isLost: boolean }[];
  readonly isKey: boolean;
}

/** Marks in different lanes at about the same time. */
interface MarkRow {
  readonly type: 'marks';
  readonly at: Millis;
  readonly marks: readonly (Mark | (Arrival & { readonly label: string }))[];
  readonly isKey: boolean;
}

type SpaceTimeRow = ArrowRow | MarkRow;

interface RowOptions {
  /** Kinds of messages that are left out (default: acknowledgements). */
  readonly hidden?: readonly string[];
  /** Marks that are important for the reader. */
  readonly isKey?: (mark: Mark) => boolean;
}

const mergeMs = 12;
// A message that was sent within this time before the end may still arrive.
const lateMs = 50;
const alwaysKey: readonly Mark['mark'][] = ['crash', 'suspect', 'trouble', 'state'];

/**
 * Makes rows from events. Each multicast is one row, and so are marks of different processes at about the same time.
 */
function spaceTimeRows(events: readonly SpaceTimeEvent[], options: RowOptions = {}): readonly SpaceTimeRow[] {
  const { hidden = ['ack'], isKey = () => false } = options;
  const arrived = new Set(events.filter((event) => event.type === 'arrival').map(({ serial }) => serial));
  const departed = new Map<number, Departure>();
  const eventful = new Set<string>();
  for (const event of events) {
    if (event.type === 'departure') departed.set(event.serial, event);
    if (event.type === 'mark' || (event.type === 'departure' && event.kind !== 'ack')) {
      eventful.add(`${event.lane} ${event.at}`);
    }
  }
  const endsAt = events.at(-1)?.at ?? 0;
  const rows: SpaceTimeRow[] = [];
  const futile = sentToCrashed(events);
  for (const event of events) {
    if (event.type === 'departure') {
      if (hidden.includes(event.kind)) continue;
      const isLost = event.at < endsAt - lateMs && !arrived.has(event.serial);
      addDeparture(rows, event, { isLost, isFutile: futile.has(event.serial) });
    } else if (event.type === 'mark') {
      addMark(rows, event, alwaysKey.includes(event.mark) || isKey(event));
    } else {
      // An arrival is only shown if nothing follows from it: the message waits, or is dropped.
      const origin = departed.get(event.serial);
      if (origin === undefined || hidden.includes(origin.kind) || eventful.has(`${event.lane} ${event.at}`)) continue;
      addMark(rows, { ...event, label: origin.label }, false);
    }
  }
  return rows;
}

/** The serial numbers of the messages whose receiver had crashed when they were sent. */
function sentToCrashed(events: readonly SpaceTimeEvent[]): ReadonlySet<number> {
  const crashed = new Set<string>();
  const serials = new Set<number>();
  for (const event of events) {
    if (event.type === 'mark' && event.mark === 'crash') crashed.add(event.lane);
    else crashed.delete(event.lane);
    if (event.type === 'departure' && crashed.has(event.to)) serials.add(event.serial);
  }
  return serials;
}

function addDeparture(
  rows: SpaceTimeRow[],
  { at, lane, to, label }: Departure,
  { isLost, isFutile }: { readonly isLost: boolean; readonly isFutile: boolean },
): void {
  const last = rows.at(-1);
  const target = { lane: to, isLost };
  const isKey = isLost && !isFutile; // it is no news that a crashed process receives nothing
  if (last?.type === 'arrow' && last.at === at && last.lane === lane && last.label === label) {
    rows[rows.length - 1] = { ...last, targets: [...last.targets, target], isKey: last.isKey || isKey };
  } else rows.push({ type: 'arrow', at, lane, label, targets: [target], isKey });
}

function addMark(rows: SpaceTimeRow[], mark: MarkRow['marks'][number], isKey: boolean): void {
  const last = rows.at(-1);
  const isAlone = mark.lane === '' || (last?.type === 'marks' && last.marks.some(({ lane }) => lane === ''));
  const fits =
    last?.type === 'marks' && mark.at - last.at <= mergeMs && !last.marks.some(({ lane }) => lane === mark.lane);
  if (fits && !isAlone) rows[rows.length - 1] = { ...last, marks: [...last.marks, mark], isKey: last.isKey || isKey };
  else rows.push({ type: 'marks', at: mark.at, marks: [mark], isKey });
}

/**
 * Chooses at most `max` rows: all of them if they fit, otherwise the key rows with their neighbours. A number stands
 * for this many rows that were left out.
 */
function chooseRows(rows: readonly SpaceTimeRow[], max: number): readonly (SpaceTimeRow | number)[] {
  if (rows.length <= max) return rows;
  const chosen = new Set<number>([0]);
  const keys = rows.flatMap(({ isKey }, index) => (isKey ? [index] : []));
  for (const reach of [0, 1, 2, 3, 4, 6, 8]) {
    for (const key of keys) {
      for (const index of [key - reach, key + reach]) {
        if (index >= 0 && index < rows.length && chosen.size < max) chosen.add(index);
      }
    }
  }
  const result: (SpaceTimeRow | number)[] = [];
  let skipped = 0;
  for (const [index, row] of rows.entries()) {
    if (!chosen.has(index)) {
      skipped++;
      continue;
    }
    if (skipped > 0) result.push(skipped);
    skipped = 0;
    result.push(row);
  }
  if (skipped > 0) result.push(skipped);
  return result;
}
