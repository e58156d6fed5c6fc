import { setTimeout as sleep } from 'node:timers/promises';
import { sanitizeText } from '@grp/core';
import type { Column, Terminal } from '@grp/host/api';
import stringWidth from 'fast-string-width';
import picocolors from 'picocolors';

// These are allowed in JSON, but could change the output of a terminal: DEL, C1 controls, bidirectional and zero-width
// characters. eslint-disable-next-line no-control-regex
const invisible = /[\u007F-\u009F\u00AD\u061C\u200B-\u200F\u2028-\u202E\u2060-\u206F\uFEFF\uFFF9-\uFFFB]/g;

/** A line of JSON. Control characters for terminals are escaped, so the value stays complete. */
export function jsonText(value: unknown): string {
  return (JSON.stringify(value) ?? 'null').replaceAll(
    invisible,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** An entry of a list as one line, without control characters. Only a terminal gets it cut to `lengthMax`. */
export function entryText(text: string, lengthMax = 10_000, isTerminal = process.stdout.isTTY): string {
  return sanitizeText(text, { lengthMax: isTerminal ? lengthMax : Infinity });
}

/** A document that starts with its schema. */
export function document<Body extends object>(
  schema: `grp.${string}.${string}/${number}`,
  body: Body,
): { readonly schema: string } & Body {
  return { schema, ...body };
}

export interface TableOptions {
  readonly colours: Colours;
  /** Columns are wrapped or left out so that lines fit. Undefined: a pipe, which gets one line for each row. */
  readonly width: number | undefined;
}

export interface TableColumn<Row> extends Column<Row> {
  /** If the terminal is narrow, the columns with the greatest number are left out before any other is wrapped. */
  readonly spare?: number;
}

const gap = '  ';
/** A column is not wrapped to less than this. */
const wrappedMin = 14;
/**
 * A cell does not widen its column if it is longer than this and more than twice as long as half of the other cells.
 */
const usualMax = 32;
/** The next command needs these names and addresses, so their columns stay, like the first one. */
const namingTitle = /^(?:NAME|NODE|HOST|ADDRESS|HTTP|REPLICA|NICK|OWNER|FOR|PATH)$/;

interface FittedColumn<Row> extends TableColumn<Row> {
  readonly cells: readonly string[];
  /** The width of its longest word. */
  readonly widthMin: number;
  width: number;
}

/** A table without lines. It cuts no text: in a narrow terminal, it wraps columns, and then leaves some out. */
export function table<Row>(
  rows: readonly Row[],
  columns: readonly TableColumn<Row>[],
  { colours, width }: TableOptions,
): string {
  const all = columns.map((column): FittedColumn<Row> => {
    const cells = rows.map((row) => entryText(column.text(row), 1_100, width !== undefined));
    const titled = (widths: readonly number[]): number => Math.max(textWidth(column.title), usualWidth(widths));
    const whole = cells.map(textWidth);
    const natural = width === undefined ? titled(whole) : Math.max(textWidth(column.title), widest(whole));
    // The name of a file can have spaces, and stays in one piece.
    const words =
      column.title === 'NAME'
        ? titled(whole)
        : titled(cells.map((cell) => widest(wordsOf(cell).map((word) => textWidth(word.trimEnd())))));
    return { ...column, cells, width: natural, widthMin: Math.min(natural, Math.max(wrappedMin, words)) };
  });
  const shown = width === undefined ? all : fit(all, width);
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
  const hidden = all.filter((column) => !shown.includes(column) && !column.spare).map(({ title }) => title);
  const note =
    hidden.length === 0 ? [] : [colours.dim(`Too narrow for: ${hidden.join(', ')}. Add "| cat" to see all.`)];
  const head = lineOf(
    ({ title }) => title,
    (_, title) => colours.dim(title),
  );
  return [head, ...body, ...note].join('\n');
}

/** The width for tables on a stream: the terminal's, or undefined for a pipe or file. */
export function tableWidth(stream: { readonly isTTY?: boolean; readonly columns?: number }): number | undefined {
  return stream.isTTY === true ? Math.max(40, stream.columns ?? 80) : undefined;
}

function widest(widths: readonly number[]): number {
  return widths.reduce((most, one) => Math.max(most, one), 0);
}

/** A single long name should not fill all other lines with blanks. */
function usualWidth(widths: readonly number[]): number {
  const middle = widths.toSorted((a, b) => a - b)[Math.floor(widths.length / 2)] ?? 0;
  return widest(widths.filter((width) => width <= Math.max(usualMax, 2 * middle)));
}

/** The columns that fit, with their widths. Times, hashes and ids are the widest ones, and are left out first. */
function fit<Row>(all: readonly FittedColumn<Row>[], width: number): readonly FittedColumn<Row>[] {
  const kept = new Set(all);
  const excess = (key: 'width' | 'widthMin'): number =>
    [...kept].reduce((sum, column) => sum + column[key] + gap.length, -gap.length) - width;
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

/** The words of a cell, each with the spaces or the comma behind it. */
function wordsOf(cell: string): readonly string[] {
  return cell.split(/(?<=[ ,])(?! )/);
}

/** The lines of a cell. A word that is longer than the width stays whole. */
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

/** How many columns a text needs in a terminal: two for an emoji or a Chinese character, none for a separate accent. */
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

/** A command in a sentence: in quotes, or after a colon until the end of the line. Also a flag with its value. */
const commandInText =
  /\S*(?:"(?:grp|npm|npx) [^"]*"|`[^`]*`)\S*|(?<=: )(?:grp|npm|npx|pnpm|chmod|tar) .*|--[a-z-]+ [A-Z\d]\S*/;

/** Like `wrap`, for lines with advice. A command stays on one line, so that people can copy it. Names keep their spaces. */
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

/** A label and its text. In a terminal, the text is wrapped beside the label. */
export function hanging(label: string, prose: string, width: number | undefined): string {
  if (width === undefined) return label + prose;
  const indent = textWidth(label);
  return label + wrap(prose, width - indent).replaceAll('\n', `\n${' '.repeat(indent)}`);
}

/** The settings with which the API's texts are printed. */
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
 * Colours for a stream: only on a terminal that can show them, never with `--no-color` or NO_COLOR, always with
 * FORCE_COLOR.
 */
export function coloursFor(stream: { readonly isTTY?: boolean }, off: boolean): Colours {
  const { NO_COLOR, FORCE_COLOR, TERM } = process.env;
  const forced = FORCE_COLOR !== undefined && FORCE_COLOR !== '' && FORCE_COLOR !== '0';
  const possible = stream.isTTY === true && TERM !== 'dumb';
  const unwanted = off || (NO_COLOR !== undefined && NO_COLOR !== '');
  return picocolors.createColors(!unwanted && (forced || possible));
}

/** The state of a member or node in its colour. */
export function statusText(status: string, { green, yellow, red, dim }: Colours): string {
  if (['alive', 'running'].includes(status)) return green(status);
  if (['suspect', 'starting', 'stopping', 'paused'].includes(status)) return yellow(status);
  return ['down', 'killed', 'exited'].includes(status) ? red(status) : dim(status);
}

/** A local time with its offset from UTC: `2026-12-20 18:04:05+09:00`. @param at any value for `Date` */
export function localTime(at: Date | number | string): string {
  const date = new Date(at);
  const offset = -date.getTimezoneOffset();
  const hours = Math.floor(Math.abs(offset) / 60);
  const minutes = Math.abs(offset) % 60;
  const local = new Date(date.getTime() + offset * 60_000).toISOString().slice(0, 19).replace('T', ' ');
  return `${local}${offset < 0 ? '-' : '+'}${two(hours)}:${two(minutes)}`;
}

function two(number: number): string {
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
  /** Writes a value if the output is no terminal. */
  readonly write: (value: Value) => void;
  /** Values with the same key are not written twice. */
  readonly key: (value: Value) => string;
  readonly terminal: boolean;
}

/**
 * Watches a value until `signal`. On a terminal, changed lines are drawn again in place. Otherwise, each change is
 * written once. If a node does not respond, it is asked again, so the watch continues after a restart.
 */
export async function watchLive<Value>(options: LiveOptions<Value>): Promise<void> {
  const { signal, intervalMs, terminal } = options;
  const screen = terminal ? await openScreen() : undefined;
  let written: string | undefined;
  try {
    while (!signal.aborted) {
      try {
        const value = await options.fetch();
        const key = options.key(value);
        if (screen !== undefined) screen.draw(options.draw(value));
        else if (key !== written) options.write(value);
        written = key;
      } catch (error) {
        if (signal.aborted) break;
        // The first request must get a response. Otherwise, a wrong URL would cause endless waiting.
        if (written === undefined) throw error;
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
 * Cuts a text that is higher than the terminal, because it would scroll with each drawing. The last line says how many
 * lines are missing.
 */
export function cutToHeight(text: string, rows: number): string {
  const lines = text.split('\n');
  const room = Math.max(2, rows - 1);
  if (lines.length <= room) return text;
  return [...lines.slice(0, room - 1), `… ${lines.length - room + 1} more lines`].join('\n');
}

export interface Progress {
  /** Replaces the shown text. */
  show(text: string): void;
  /** Prints a line that stays. */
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

/** An event as a line. Its fields may come from unknown senders, so they are made safe to print. */
export function eventText(event: Readonly<Record<string, unknown>>, colours: Colours): string {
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

/** Shows control and invisible characters by their code. If they were dropped, an error could name another file. */
export function visibleText(text: string): string {
  const isSafe = (part: string): boolean => sanitizeText(part, { lines: true, lengthMax: part.length }) === part;
  const shown = (character: string): string =>
    isSafe(character) ? character : `\\u{${character.codePointAt(0)?.toString(16)}}`;

  // A joiner is safe only between its neighbours.
  return text
    .replaceAll('\r\n', '\n')
    .replaceAll(/[^ -~\n\t]+/g, (run) => (isSafe(run) ? run : run.replaceAll(/./gsu, shown)));
}
