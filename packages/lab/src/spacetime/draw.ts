// Draws a space-time diagram as text, for the terminal output of `grp lab` and for the plain HTML export. Each process
// has a column, called its "lane", and time runs downwards. A message is an arrow between lanes. A "mark" is an event
// within one process, such as a delivery or a crash. A mark with the lane `''` concerns the whole system.
//
// In the input, a message is two events: a `Departure` and an `Arrival` with the same number in `serial`. A lost
// message has no arrival.
//
// `drawSpaceTime` works in three steps:
// 1. `spaceTimeRows` groups the events into rows. A row holds either the arrows of one multicast or several marks.
// 2. `chooseRows` drops rows if there are too many. It keeps the "key" rows, which the reader should not miss (faults
//    and lost messages, for example), and their neighbours.
// 3. `drawArrow` and `drawMarks` write each remaining row into a `Line`.
//
// The result contains no colour codes. Each piece of text has a `Tone`, which the caller can map to a colour.
import type { SpaceTimeEvent, Arrival, Departure, Mark } from './events.ts';
import type { Millis } from '@grp/core';

/** What a piece of text in the diagram represents, so that the caller can choose a colour for it. */
export type Tone = 'plain' | 'faint' | 'arrow' | 'lost' | 'deliver' | 'view' | 'crash' | 'suspect' | 'key';

/** One line of the diagram, as pieces of text from left to right. Each piece has a single tone. */
export type ToneLine = readonly { readonly text: string; readonly tone: Tone }[];

/** How a space-time diagram is drawn as text. */
export interface DrawOptions extends RowOptions {
  /** The width of the diagram in characters (default 80, at least 40). */
  readonly width?: number;
  /** Set this to false to draw with ASCII symbols only (default true). */
  readonly unicode?: boolean;
  /**
   * The maximum number of event rows (default 60). A longer diagram keeps only its first row and the rows around
   * faults, lost messages, `state` marks and the marks that `isKey` selects. If it has none of these, it keeps its
   * beginning. An extra line stands in for each gap.
   */
  readonly rowsMax?: number;
}

/** The width of the time column on the left, in characters. */
const clockWidth = 9;
/** The maximum width of a lane, in characters. */
const laneMax = 16;

/** Each symbol of the diagram, in Unicode and in ASCII. */
const signs = {
  axis: ['│', '|'],
  // The sender's end of an arrow.
  from: ['●', '*'],
  line: ['─', '-'],
  right: ['▶', '>'],
  left: ['◀', '<'],
  lost: ['✕', 'x'],
  // Replaces the time in a line that stands for omitted rows.
  gap: ['⋮', ':'],
  // The marks. `view` is a new list of members or a new Raft role, `state` is another change within a process, and
  // `trouble` is a fault or a failure.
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

/** Returns one line of text that explains the symbols of a diagram. Pass false for the ASCII symbols. */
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

/**
 * Draws a space-time diagram as lines of text. Each process in `lanes` gets a column, time runs downwards (not to
 * scale), and messages are arrows. The first line names the columns.
 */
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
  // The lanes in which a vertical axis is drawn. A lane's axis starts at its first mark and stops at a crash.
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

/** Draws one line from the sender through all receivers, with an arrowhead or a cross at each receiver. */
function drawArrow(line: Line, { lane, label, targets }: ArrowRow, columnOf: ColumnOf, sign: SignOf): void {
  const source = columnOf(lane);
  const columns = targets.map((target) => columnOf(target.lane));
  const first = Math.min(source, ...columns);
  const last = Math.max(source, ...columns);
  line.put(first, sign('line').repeat(last - first), 'arrow');
  // The label goes to the right of the sender, or to its left if all arrows point left.
  const room = last > source ? last - source : source - first;
  const text = label.slice(0, Math.max(0, room - 3));
  line.put(last > source ? source + 2 : source - 1 - text.length, text, 'arrow');
  line.put(source, sign('from'), 'arrow');
  for (const { lane: to, isLost } of targets) {
    const column = columnOf(to);
    line.put(column, sign(isLost ? 'lost' : column > source ? 'right' : 'left'), isLost ? 'lost' : 'arrow');
  }
}

/** The layout and the state that all rows of a diagram share. */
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

/** Draws a row of marks, and updates `living` for the rows that follow. */
function drawMarks(line: Line, { marks, isKey }: MarkRow, { columnOf, sign, laneWidth, living }: Page): void {
  for (const mark of marks) {
    // A mark without a lane concerns the whole system, so it is written across the lanes.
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

/** One line of the diagram, which begins with the time. Text that is put later overwrites text that was put earlier. */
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

  /** Returns the line, with adjacent characters of the same tone joined into one piece. */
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

/** A message to one or several processes. Each copy can be lost separately. */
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
  /** The kinds of messages to leave out (default `['ack']`). */
  readonly hidden?: readonly string[];
  /**
   * Selects further marks to keep when the diagram exceeds `rowsMax`. Deliveries that it selects get the tone `key`.
   */
  readonly isKey?: (mark: Mark) => boolean;
}

/** A mark can join the previous row if it is at most this much later than that row's first mark. */
const mergeMs = 12;
/** A message sent within this time of the last event may still be in flight, so it is not drawn as lost. */
const lateMs = 50;
/** The marks that make a key row regardless of `isKey`. */
const alwaysKey: readonly Mark['mark'][] = ['crash', 'suspect', 'trouble', 'state'];

/**
 * Groups events into rows. The copies of a multicast share a row, and so do marks of different processes at about the
 * same time.
 */
function spaceTimeRows(events: readonly SpaceTimeEvent[], options: RowOptions = {}): readonly SpaceTimeRow[] {
  const { hidden = ['ack'], isKey = () => false } = options;

  // First index the events, because the row of a message depends on what happens to it later.
  const arrived = new Set(events.filter((event) => event.type === 'arrival').map(({ serial }) => serial));
  const departed = new Map<number, Departure>();
  // The instants, as "lane time", at which a process visibly did something: it made a mark or sent more than an ack.
  const eventful = new Set<string>();
  for (const event of events) {
    if (event.type === 'departure') departed.set(event.serial, event);
    if (event.type === 'mark' || (event.type === 'departure' && event.kind !== 'ack')) {
      eventful.add(`${event.lane} ${event.at}`);
    }
  }
  const endsAt = events.at(-1)?.at ?? 0;
  const rows: SpaceTimeRow[] = [];
  // A message is "futile" if its receiver had already crashed when it was sent.
  const futile = sentToCrashed(events);

  for (const event of events) {
    if (event.type === 'departure') {
      if (hidden.includes(event.kind)) continue;
      const isLost = event.at < endsAt - lateMs && !arrived.has(event.serial);
      addDeparture(rows, event, { isLost, isFutile: futile.has(event.serial) });
    } else if (event.type === 'mark') {
      addMark(rows, event, alwaysKey.includes(event.mark) || isKey(event));
    } else {
      // The arrow already shows the message. Its arrival gets a mark only if the receiver did nothing visible at that
      // instant, which suggests that the receiver buffered or dropped the message.
      const origin = departed.get(event.serial);
      if (origin === undefined || hidden.includes(origin.kind) || eventful.has(`${event.lane} ${event.at}`)) continue;
      addMark(rows, { ...event, label: origin.label }, false); // not a key row
    }
  }
  return rows;
}

/** The serial numbers of the messages whose receiver had crashed when they were sent. */
function sentToCrashed(events: readonly SpaceTimeEvent[]): ReadonlySet<number> {
  const crashed = new Set<string>();
  const serials = new Set<number>();
  for (const event of events) {
    // A later event in the lane of a crashed process shows that it has restarted.
    if (event.type === 'mark' && event.mark === 'crash') crashed.add(event.lane);
    else crashed.delete(event.lane);
    if (event.type === 'departure' && crashed.has(event.to)) serials.add(event.serial);
  }
  return serials;
}

/** Adds a message to the previous row if it is another copy of the same multicast, and otherwise starts a new row. */
function addDeparture(
  rows: SpaceTimeRow[],
  { at, lane, to, label }: Departure,
  { isLost, isFutile }: { readonly isLost: boolean; readonly isFutile: boolean },
): void {
  const last = rows.at(-1);
  const target = { lane: to, isLost };
  // The loss of a message to a crashed process is expected, so it doesn't make a key row.
  const isKey = isLost && !isFutile;
  if (last?.type === 'arrow' && last.at === at && last.lane === lane && last.label === label) {
    rows[rows.length - 1] = { ...last, targets: [...last.targets, target], isKey: last.isKey || isKey };
  } else rows.push({ type: 'arrow', at, lane, label, targets: [target], isKey });
}

/** Adds a mark to the previous row if it fits there, and otherwise starts a new row. */
function addMark(rows: SpaceTimeRow[], mark: MarkRow['marks'][number], isKey: boolean): void {
  const last = rows.at(-1);
  // A mark for the whole system spans the lanes, so it cannot share a row.
  const isAlone = mark.lane === '' || (last?.type === 'marks' && last.marks.some(({ lane }) => lane === ''));
  const fits =
    last?.type === 'marks' && mark.at - last.at <= mergeMs && !last.marks.some(({ lane }) => lane === mark.lane);
  if (fits && !isAlone) rows[rows.length - 1] = { ...last, marks: [...last.marks, mark], isKey: last.isKey || isKey };
  else rows.push({ type: 'marks', at: mark.at, marks: [mark], isKey });
}

/**
 * Chooses at most `max` rows. If not all rows fit, it takes the first row, then the key rows, and then rows at growing
 * distances from the key rows. Without key rows, it takes the first `max`. A number in the result stands for that many
 * omitted rows.
 */
function chooseRows(rows: readonly SpaceTimeRow[], max: number): readonly (SpaceTimeRow | number)[] {
  if (rows.length <= max) return rows;
  const keys = rows.flatMap(({ isKey }, index) => (isKey ? [index] : []));
  if (keys.length === 0) return [...rows.slice(0, max), rows.length - max];

  const chosen = new Set<number>([0]);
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
