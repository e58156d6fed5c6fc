// Formats the output of commands: JSON documents, tables, wrapped text, colours, the live view of `--watch`, and
// progress.
//
// Two concerns run through the file:
// - A terminal and a pipe get different output. For a terminal, text is wrapped to fit and redrawn in place. For a
//   pipe, each row stays on one line, so that scripts can parse it. A `width` of undefined means a pipe or a file.
// - Names and values may come from other users, and could contain escape sequences that take over the terminal.
//   `jsonText` and `entryText` make such text safe to print.
import { setTimeout as sleep } from 'node:timers/promises';
import { sanitizeText } from '@grp/core';
import type { Column, Terminal } from '@grp/host/api';
import stringWidth from 'fast-string-width';
import picocolors from 'picocolors';

// Characters that `JSON.stringify` does not escape, but that can change what a terminal shows: DEL, the C1 controls,
// and bidirectional and zero-width characters.
const invisible = /[\u007F-\u009F\u00AD\u061C\u200B-\u200F\u2028-\u202E\u2060-\u206F\uFEFF\uFFF9-\uFFFB]/g;

/** Returns one line of JSON that is safe to print. Unsafe characters are escaped, so the parsed value is unchanged. */
export function jsonText(value: unknown): string {
  return (JSON.stringify(value) ?? 'null').replaceAll(
    invisible,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** Returns the text as one line without control characters. It is truncated to `lengthMax` only for a terminal. */
export function entryText(text: string, lengthMax = 10_000, isTerminal = process.stdout.isTTY): string {
  return sanitizeText(text, { lengthMax: isTerminal ? lengthMax : Infinity });
}

/** Builds a command's JSON result, with the name and version of its schema as the first field. */
export function document<Body extends object>(
  schema: `grp.${string}.${string}/${number}`,
  body: Body,
): { readonly schema: string } & Body {
  return { schema, ...body };
}

export interface TableOptions {
  readonly colours: Colours;
  /** The terminal's width, which the table must fit. Undefined for a pipe, which gets one line per row. */
  readonly width: number | undefined;
}

/** A column has a `title` and a `text` function for its cells, and may align or colour (`paint`) them. */
export interface TableColumn<Row> extends Column<Row> {
  /**
   * A positive number marks the column as expendable. If the table is too wide, such columns are dropped, highest
   * number first, before any column is wrapped.
   */
  readonly spare?: number;
}

const gap = '  ';
/** Wrapping never makes a column narrower than this. */
const wrappedMin = 14;
/** A cell up to this wide is never treated as an outlier by `usualWidth`. */
const usualMax = 32;
/**
 * Columns with these titles hold names and addresses that the user needs for the next command. Like the first column,
 * they are dropped only if they are marked as `spare`.
 */
const namingTitle = /^(?:NAME|NODE|HOST|ADDRESS|HTTP|REPLICA|NICK|OWNER|FOR|PATH)$/;

/** A column with its cell texts and its width, which `fit` may reduce. */
interface FittedColumn<Row> extends TableColumn<Row> {
  readonly cells: readonly string[];
  /** The narrowest that wrapping may make the column, which depends on its title and its longest words. */
  readonly widthMin: number;
  width: number;
}

/**
 * Formats a table without borders. If it is too wide for the terminal, columns are wrapped or dropped (see `fit`). A
 * note below the table lists the dropped columns, except those marked as `spare`.
 */
export function table<Row>(
  rows: readonly Row[],
  columns: readonly TableColumn<Row>[],
  { colours, width }: TableOptions,
): string {
  // Measure each column. In a pipe, an unusually long cell sticks out of its column instead of widening it.
  const all = columns.map((column): FittedColumn<Row> => {
    const cells = rows.map((row) => entryText(column.text(row), 1_100, width !== undefined));
    const usualWithTitle = (widths: readonly number[]): number => Math.max(textWidth(column.title), usualWidth(widths));
    const cellWidths = cells.map(textWidth);
    const unwrappedWidth =
      width === undefined ? usualWithTitle(cellWidths) : Math.max(textWidth(column.title), widest(cellWidths));
    // A NAME cell is never wrapped, because a file name can contain spaces and must stay in one piece.
    const unbreakableWidth =
      column.title === 'NAME'
        ? usualWithTitle(cellWidths)
        : usualWithTitle(cells.map((cell) => widest(wordsOf(cell).map((word) => textWidth(word.trimEnd())))));
    return {
      ...column,
      cells,
      width: unwrappedWidth,
      widthMin: Math.min(unwrappedWidth, Math.max(wrappedMin, unbreakableWidth)),
    };
  });
  const shown = width === undefined ? all : fit(all, width);

  // Render the rows. A row takes as many lines as its tallest wrapped cell.
  const lineOf = (
    cellOf: (column: FittedColumn<Row>) => string,
    paint: (column: Column<Row>, cell: string) => string,
  ) =>
    shown
      .map((column) => {
        const cell = cellOf(column);
        const blanks = ' '.repeat(Math.max(0, column.width - textWidth(cell)));
        const painted = cell === '' ? '' : paint(column, cell);
        return column.align === 'right' ? blanks + painted : painted + blanks;
      })
      .join(gap)
      .trimEnd();
  const body = rows.flatMap((row, index) => {
    const cells = new Map(
      shown.map((one) => [
        one,
        wrapCell(one.cells[index] ?? '', one.title === 'NAME' ? undefined : width && one.width),
      ]),
    );
    return Array.from({ length: widest([...cells.values()].map(({ length }) => length)) }, (_, line) =>
      lineOf(
        (column) => cells.get(column)?.[line] ?? '',
        ({ paint }, cell) => paint?.(cell, row) ?? cell,
      ),
    );
  });

  // Add the titles, and the note about dropped columns.
  const hidden = all.filter((column) => !shown.includes(column) && !column.spare).map(({ title }) => title);
  const note =
    hidden.length === 0 ? [] : [colours.dim(`Too narrow for: ${hidden.join(', ')}. Add "| cat" to see all.`)];
  const head = lineOf(
    ({ title }) => title,
    (_, title) => colours.dim(title),
  );
  return [head, ...body, ...note].join('\n');
}

/** Returns the width for tables on a stream: the terminal's width but at least 40, or undefined for a pipe or file. */
export function tableWidth(stream: { readonly isTTY?: boolean; readonly columns?: number }): number | undefined {
  return stream.isTTY === true ? Math.max(40, stream.columns ?? 80) : undefined;
}

function widest(widths: readonly number[]): number {
  return widths.reduce((most, one) => Math.max(most, one), 0);
}

/**
 * Returns the greatest width, ignoring outliers, so that one long name does not pad every other row with spaces. An
 * outlier is wider than `usualMax` and more than twice the median.
 */
function usualWidth(widths: readonly number[]): number {
  const middle = widths.toSorted((a, b) => a - b)[Math.floor(widths.length / 2)] ?? 0;
  return widest(widths.filter((width) => width <= Math.max(usualMax, 2 * middle)));
}

/**
 * Returns the columns to show in a terminal of this width, and reduces their `width`. It takes three steps, each only
 * as far as necessary:
 * 1. Drop `spare` columns until the table fits without wrapping.
 * 2. Drop other columns until the table would fit with wrapping. Those that wrap worst go first, which are usually
 *    times, hashes and ids.
 * 3. Narrow the widest column by one character at a time, until the table fits or no column can shrink.
 */
function fit<Row>(all: readonly FittedColumn<Row>[], width: number): readonly FittedColumn<Row>[] {
  const kept = new Set(all);
  /** By how much the kept columns are too wide, at their current widths or wrapped as tightly as possible. */
  const excess = (key: 'width' | 'widthMin'): number =>
    [...kept].reduce((sum, column) => sum + column[key] + gap.length, -gap.length) - width;

  // Both lists of columns are reversed before sorting, so that on a tie the rightmost column is dropped first.
  for (const column of all.toReversed().toSorted((a, b) => (b.spare ?? 0) - (a.spare ?? 0))) {
    if (column.spare && excess('width') > 0) kept.delete(column);
  }
  const optional = all.slice(1).filter(({ title }) => !namingTitle.test(title));
  for (const column of optional.toReversed().toSorted((a, b) => b.widthMin - a.widthMin)) {
    if (excess('widthMin') > 0) kept.delete(column);
  }
  for (let left = excess('width'); left > 0; left--) {
    const [longest] = [...kept].filter((one) => one.width > one.widthMin).toSorted((a, b) => b.width - a.width);
    if (longest === undefined) break;
    longest.width--;
  }
  return [...kept];
}

/** Splits a cell at the places where it may wrap. Each word keeps its trailing comma and spaces. */
function wordsOf(cell: string): readonly string[] {
  return cell.split(/(?<=[ ,])(?! )/);
}

/** Wraps a cell into lines. A word that is longer than `width` is not split. */
function wrapCell(cell: string, width: number | undefined): readonly string[] {
  if (width === undefined || textWidth(cell) <= width) return [cell];
  const lines: string[] = [];
  for (const word of wordsOf(cell)) {
    const last = lines.at(-1);
    if (last !== undefined && textWidth(last + word.trimEnd()) <= width) lines[lines.length - 1] = last + word;
    else lines.push(word);
  }
  return lines.map((line) => line.trimEnd());
}

/** How many terminal columns a text takes up. An emoji or a Chinese character takes two, a combining accent none. */
export function textWidth(text: string): number {
  return stringWidth(text);
}

/** Breaks text into lines, by default at spaces. */
export function wrap(prose: string, width: number, at = ' '): string {
  const lines: string[] = [];
  for (const word of prose.split(at)) {
    const last = lines.at(-1);
    if (last !== undefined && last.length + at.length + word.length <= width) {
      lines[lines.length - 1] = `${last}${at}${word}`;
    } else lines.push(word);
  }
  return lines.join('\n');
}

/**
 * Matches the parts of a sentence that must not be wrapped: a command in quotes or backticks, a command that runs from
 * a colon to the end of the line, or a flag with its value.
 */
const commandInText =
  /\S*(?:"(?:grp|npm|npx) [^"]*"|`[^`]*`)\S*|(?<=: )(?:grp|npm|npx|pnpm|chmod|tar) .*|--[a-z-]+ [A-Z\d]\S*/;

/**
 * Wraps an error message or a hint. The first line starts with `label`, and the others with `indent`. A command stays
 * on one line, so that the user can copy it. Runs of spaces within a line are kept, because they may be part of a name.
 */
export function wrapAdvice(label: string, prose: string, width: number | undefined, indent = '  '): string {
  if (width === undefined) return label + prose;
  const word = new RegExp(`\\s*(?:${commandInText.source}|\\S+)`, 'g');
  const lines: string[] = [];
  for (const paragraph of prose.split('\n')) {
    const [first = '', ...others] = paragraph.trim().match(word) ?? [];
    lines.push((lines.length === 0 ? label : indent) + first);
    for (const one of others) {
      const longer = `${lines.at(-1)}${one}`;
      if (textWidth(longer) <= width) lines[lines.length - 1] = longer;
      else lines.push(indent + one.trimStart());
    }
  }
  return lines.join('\n');
}

/** Returns a label followed by its text. In a terminal, the text is wrapped with a hanging indent. */
export function hanging(label: string, prose: string, width: number | undefined): string {
  if (width === undefined) return label + prose;
  const indent = textWidth(label);
  return label + wrap(prose, width - indent).replaceAll('\n', `\n${' '.repeat(indent)}`);
}

/** Returns the `Terminal` with which the routes of the HTTP API format their responses as text. */
export function terminalOf(options: TableOptions): Terminal & TableOptions {
  const { colours } = options;
  return {
    ...options,
    ...colours,
    state: (word) => statusText(word, colours),
    table: (rows, columns) => table(rows, columns, options),
  };
}

/** Functions that colour texts, or return them unchanged. */
export type Colours = ReturnType<typeof picocolors.createColors>;

/**
 * Returns the colour functions for a stream. `off` (the flag `--no-color`) and NO_COLOR turn colours off. Otherwise,
 * they are on if FORCE_COLOR is set or the stream is a terminal that can show them.
 */
export function coloursFor(stream: { readonly isTTY?: boolean }, off: boolean): Colours {
  const { NO_COLOR, FORCE_COLOR, TERM } = process.env;
  const forced = FORCE_COLOR !== undefined && FORCE_COLOR !== '' && FORCE_COLOR !== '0';
  const possible = stream.isTTY === true && TERM !== 'dumb';
  const unwanted = off || (NO_COLOR !== undefined && NO_COLOR !== '');
  return picocolors.createColors(!unwanted && (forced || possible));
}

/** Colours the status of a member or a node. */
export function statusText(status: string, { green, yellow, red, dim }: Colours): string {
  if (['alive', 'running'].includes(status)) return green(status);
  if (['suspect', 'starting', 'stopping', 'paused'].includes(status)) return yellow(status);
  return ['down', 'killed', 'exited'].includes(status) ? red(status) : dim(status);
}

/** Formats a time in the local time zone, with its offset from UTC: `2026-12-20 18:04:05+09:00`. */
export function localTime(at: Date | number | string): string {
  const date = new Date(at);
  const offset = -date.getTimezoneOffset();
  const hours = Math.floor(Math.abs(offset) / 60);
  const minutes = Math.abs(offset) % 60;
  const local = new Date(date.getTime() + offset * 60_000).toISOString().slice(0, 19).replace('T', ' ');
  return `${local}${offset < 0 ? '-' : '+'}${twoDigits(hours)}:${twoDigits(minutes)}`;
}

function twoDigits(number: number): string {
  return String(number).padStart(2, '0');
}

export interface LiveOptions<Value> {
  readonly signal: AbortSignal;
  readonly intervalMs: number;
  readonly fetch: () => Promise<Value>;
  /** Draws the value for a terminal. */
  readonly draw: (value: Value) => string;
  /** Draws an error for a terminal. The watch continues. */
  readonly drawError: (error: unknown) => string;
  /** Writes a value if the output is not a terminal. */
  readonly write: (value: Value) => void;
  /** A value is not written if it has the same key as the previous value. */
  readonly key: (value: Value) => string;
  /** Whether the output is a terminal. */
  readonly terminal: boolean;
}

/**
 * Polls a value until `signal` is aborted. On a terminal, the value is redrawn in place. Otherwise, each change is
 * written once. After the first successful fetch, errors don't end the watch, so it survives a restart of the node.
 */
export async function watchLive<Value>(options: LiveOptions<Value>): Promise<void> {
  const { signal, intervalMs, terminal } = options;
  const screen = terminal ? await openScreen() : undefined;
  /** The key of the latest value. Undefined until a fetch has succeeded. */
  let lastKey: string | undefined;
  try {
    while (!signal.aborted) {
      try {
        const value = await options.fetch();
        const key = options.key(value);
        if (screen !== undefined) screen.draw(options.draw(value));
        else if (key !== lastKey) options.write(value);
        lastKey = key;
      } catch (error) {
        if (signal.aborted) break;
        // The first fetch must succeed. Otherwise, a wrong URL would make the command wait forever.
        if (lastKey === undefined) throw error;
        screen?.draw(options.drawError(error));
      }
      await sleep(intervalMs, undefined, { signal }).catch(() => {});
    }
  } finally {
    screen?.close();
  }
}

async function openScreen(): Promise<{ draw: (text: string) => void; close: () => void }> {
  const { createLogUpdate } = await import('log-update');
  const update = createLogUpdate(process.stdout);
  return { draw: (text) => update(cutToHeight(text, process.stdout.rows ?? 24)), close: () => update.done() };
}

/**
 * Truncates a text that is taller than the terminal, because it would scroll on every redraw. The last line says how
 * many lines were left out.
 */
export function cutToHeight(text: string, rows: number): string {
  const lines = text.split('\n');
  const room = Math.max(2, rows - 1);
  if (lines.length <= room) return text;
  return [...lines.slice(0, room - 1), `… ${lines.length - room + 1} more lines`].join('\n');
}

export interface Progress {
  /** Replaces the text that is shown on a terminal. Does nothing if stderr is not a terminal. */
  show(text: string): void;
  /** Prints a line if stderr is not a terminal, for example into a log. Does nothing on a terminal. */
  note(text: string): void;
  close(): void;
}

/**
 * Shows progress on stderr. On a terminal, the text changes in place. Otherwise, only notes are printed. Prints nothing
 * if `wanted` is false.
 */
export async function openProgress(wanted: boolean): Promise<Progress> {
  if (!wanted) return { show() {}, note() {}, close() {} };
  const write = (line: string): void => void process.stderr.write(`${line}\n`);
  if (!process.stderr.isTTY) return { show() {}, note: write, close() {} };
  const { createLogUpdate } = await import('log-update');
  const update = createLogUpdate(process.stderr);
  return {
    show: (line) => update(line),
    note() {},
    close() {
      update.clear();
      update.done(); // shows the cursor again
    },
  };
}

/** Formats a node's event as one line. Its fields may come from untrusted senders, so they are sanitized. */
export function eventText(event: Readonly<Record<string, unknown>>, colours: Colours): string {
  // `noun` names the event's source, such as `swim` or `node`. `at` is an ISO time, of which we show HH:MM:SS.mmm.
  const { at, noun, type, member, schema: _schema, ...rest } = event;
  const when = typeof at === 'string' ? `${at.slice(11, 23)}Z` : '';
  const parts = [colours.dim(safe(when)), colours.bold(`${safe(noun)}.${safe(type)}`)];
  if (typeof member === 'object' && member !== null) {
    const { name, address, status, incarnation } = member as Record<string, unknown>;
    parts.push(safe(name), `address=${safe(address)}`, `status=${safe(status)}`, `incarnation=${safe(incarnation)}`);
  }
  for (const [key, value] of Object.entries(rest)) parts.push(`${safe(key)}=${safe(value)}`);
  return parts.join(' ');
}

function safe(value: unknown): string {
  return entryText(typeof value === 'string' ? value : (JSON.stringify(value) ?? ''), 1_024);
}
