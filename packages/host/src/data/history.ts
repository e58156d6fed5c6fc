// Keeps a bounded history of what happened on a node in the last few hours, for the console's charts and incidents.
//
// The history consists of lines of JSON, each with its wall-clock time in the field `at`. There are three kinds:
// - `events`: changes in the state of the cluster, such as a member going down or a new leader.
// - `log`: the node's log lines above the level debug.
// - `figures`: samples of the metrics that the charts show.
//
// Each kind has a fixed share of the space and its own `LineBuffer`, which drops the older half of its lines when it is
// full. If the node has a data directory, the lines are also appended to files, so they survive a restart, except for
// the last second before a crash. Disk errors are ignored here, because `DataDisk` reports the state of the disk.
//
// The history also records when the node was absent. Once a second, a "pulse" updates the modification time of the file
// `running`. At the next start, that time shows how long the node was down. A pulse that comes much too late shows that
// the process was frozen.
import { appendFile, readFile, stat, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { inspect } from 'node:util';
import type { Cancel, Clock, LogFields, Logger } from '@grp/core';
import { unlessMissing } from '@grp/core/internal';
import type { NodeEventBody } from '../http/events.ts';

/** The fraction of the space that each kind of line gets. */
const shares = { events: 0.25, log: 0.25, figures: 0.5 } as const;

/** What a line of the history records. */
export type HistoryKind = keyof typeof shares;

interface Line {
  /** When the line was added, in wall-clock milliseconds. */
  readonly at: number;
  readonly json: string;
}

/** The interval between two samples of the figures. */
export const figuresMs = 10_000;
/** For figures older than this, `since` returns only one sample per minute. */
const fullResolutionMs = 600_000;
/** How long lines are collected before they are written to disk in one batch. */
const writeMs = 1_000;
/** The interval between two pulses. */
const pulseMs = 1_000;
/** If a pulse is late by more than this, the process is considered to have been frozen. */
const frozenMs = 3_000;
/** A line of more than this many bytes is dropped. */
const lineMax = 4_096;
/** How many lines of one kind may wait to be written. Beyond this, the oldest are never written to disk. */
const unwrittenMax = 1_000;
/** The estimated memory that a line takes in addition to its text. */
const lineOverheadBytes = 96;

interface HistoryParts {
  readonly clock: Clock;
  /** The size limit, which applies separately to memory and to disk. */
  readonly bytesMax: number;
  /** The directory for the history's files. If undefined, the history is kept only in memory. */
  readonly folder: string | undefined;
}

/** The recent events, log lines and figures of a node. */
export class History {
  readonly #clock: Clock;
  readonly #buffers: Readonly<Record<HistoryKind, LineBuffer>>;
  /** The file whose modification time says when the node was last running. */
  readonly #pulseFile: string | undefined;
  /** When the previous run of the node was last alive, in wall-clock milliseconds. It is 0 if that is unknown. */
  #ranAt = 0;
  #pulsing: Promise<void> | undefined;
  #cancelPulse: Cancel | undefined;
  #cancelSample: Cancel = () => {};

  private constructor({ clock, bytesMax, folder }: HistoryParts) {
    this.#clock = clock;
    this.#pulseFile = folder === undefined ? undefined : join(folder, 'running');
    const bufferFor = (kind: HistoryKind): LineBuffer =>
      new LineBuffer(
        clock,
        // The limit of each half of the buffer.
        (shares[kind] * bytesMax) / 2,
        folder === undefined ? undefined : join(folder, `${kind}.jsonl`),
      );
    this.#buffers = { events: bufferFor('events'), log: bufferFor('log'), figures: bufferFor('figures') };
  }

  /** Creates the history, and loads the lines that earlier runs have left in `folder`. */
  static async open(parts: HistoryParts): Promise<History> {
    const history = new History(parts);
    if (parts.folder !== undefined) {
      const { makeFolder } = await import('@grp/storage/internal/node');
      // If this fails, the history still works in memory.
      await makeFolder(parts.folder).catch(() => {});
      await Promise.all(Object.values(history.#buffers).map((buffer) => buffer.load()));
      const pulse = await stat(history.#pulseFile as string).catch(() => undefined);
      // Without a pulse file, the newest line is a good substitute, because figures are stored every ten seconds.
      history.#ranAt = Math.max(
        pulse?.mtimeMs ?? 0,
        ...Object.values(history.#buffers).map(({ newestAt }) => newestAt),
      );
    }
    return history;
  }

  /** The time of the newest event, in wall-clock milliseconds, or 0 if there is none. */
  get newestEventAt(): number {
    return this.#buffers.events.newestAt;
  }

  /** Adds a line with the current time and the fields of `content`. A line longer than `lineMax` is dropped. */
  add(kind: HistoryKind, content: object): void {
    const at = this.#clock.wallMs();
    // Escape all non-ASCII characters, so that the length of a line equals its size in bytes, in memory and on disk.
    const json = JSON.stringify({ at, ...content }).replaceAll(
      /[\u007F-\uFFFF]/g,
      (letter) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, '0')}`,
    );
    if (json.length <= lineMax) this.#buffers[kind].add({ at, json });
  }

  /**
   * Adds an event if it concerns the state of the cluster. Other events, such as delivered messages, are so frequent
   * that they would push out everything else. Events of the node and of Raft are stored in full, and the others are
   * reduced to a few fields.
   *
   * An event's `noun` says which part of the node it comes from, such as `swim`, `raft`, or `node` for the node itself.
   * A `view` is the new membership of a multicast group, and `joined` and `gone` say how it has changed.
   */
  note(event: NodeEventBody): void {
    const { noun, type, member, view } = event;
    if (!keptEventTypes.has(type)) return;
    const nameOf = (value: unknown) => ({ name: (value as { readonly name: string }).name });
    const { id, leader } = (view ?? {}) as { readonly id?: number; readonly leader?: string };
    this.add('events', {
      ...(noun === 'node' || noun === 'raft' ? event : { noun, type, reason: event['reason'] }),
      ...(member !== undefined && { member: nameOf(member) }),
      ...(view !== undefined && { view: { id, leader }, joined: event['joined'], gone: event['gone'] }),
    });
  }

  /** Wraps a logger so that its lines above the level debug are also added to the history. */
  tap(logger: Logger): Logger {
    return {
      log: (level, event, fields) => {
        logger.log(level, event, fields);
        if (level !== 'debug') this.add('log', { level, event, fields: fields && storable(fields) });
      },
    };
  }

  /**
   * Records how long the node was down before this start, and whether it had stopped or crashed. Then starts the pulse,
   * which runs until `close`.
   */
  watch(): void {
    if (this.#ranAt > 0) {
      // The previous run stopped cleanly if its last life cycle event is `stopping`. The search also ends at `absent`
      // and `ready`, so that it does not mistake the `stopping` of an even earlier run for that event.
      const earlier = Array.from(this.#buffers.events.newestFirst()).filter(({ at }) => at <= this.#ranAt);
      const last = earlier.find(({ json }) => /"noun":"node","type":"(?:stopping|absent|ready)"/.test(json));
      this.#noteAbsence(
        last?.json.includes('"type":"stopping"') === true ? 'stop' : 'crash',
        this.#clock.wallMs() - this.#ranAt,
      );
    }
    this.#pulse();
  }

  #noteAbsence(cause: 'stop' | 'crash' | 'pause', forMs: number): void {
    if (forMs > 0) this.add('events', { noun: 'node', type: 'absent', cause, forMs: Math.round(forMs) });
  }

  #pulse(): void {
    const at = this.#clock.now();
    // Skip the update while the previous one is in flight, so that updates don't pile up on a hanging disk.
    this.#pulsing ??= this.#touch().finally(() => (this.#pulsing = undefined));
    this.#cancelPulse = this.#clock.wakeAt(at + pulseMs, () => {
      const sinceMs = this.#clock.now() - at;
      if (sinceMs > pulseMs + frozenMs) this.#noteAbsence('pause', sinceMs - pulseMs);
      this.#pulse();
    });
  }

  async #touch(): Promise<void> {
    // `utimes` takes seconds.
    const [file, time] = [this.#pulseFile, this.#clock.wallMs() / 1_000];
    if (file === undefined) return;
    // Create the file if its time cannot be set. If that fails too, `DataDisk` reports the problem with the disk.
    await utimes(file, time, time).catch(() => writeFile(file, '', { mode: 0o600 }).catch(() => {}));
  }

  /**
   * Adds the result of `read` as figures every `figuresMs`, until `close`. The samples are aligned to the wall clock,
   * which `since` relies on to pick the first sample of each minute.
   */
  sample(read: () => Promise<object>): void {
    const wait = figuresMs - (this.#clock.wallMs() % figuresMs);
    this.#cancelSample = this.#clock.wakeAt(this.#clock.now() + wait, () => {
      const leaveGap = (): void => {};
      read().then((figures) => this.add('figures', figures), leaveGap);
      this.sample(read);
    });
  }

  /**
   * Returns the lines that are newer than the wall-clock time `after`, oldest first and separated by newlines. If they
   * exceed `bytesMax`, the oldest are left out.
   */
  since(kind: HistoryKind, after: number, bytesMax: number): string {
    const fullResolutionAfter = this.#clock.wallMs() - fullResolutionMs;
    const lines: string[] = [];
    let size = 0;
    for (const { at, json } of this.#buffers[kind].newestFirst()) {
      if (at <= after || size + json.length > bytesMax) break;
      // Thin out old figures to the first sample of each minute.
      if (kind === 'figures' && at < fullResolutionAfter && at % 60_000 >= figuresMs) continue;
      size += json.length + 1;
      lines.push(json);
    }
    return lines.toReversed().join('\n');
  }

  async close(): Promise<void> {
    this.#cancelSample();
    this.#cancelPulse?.();
    await this.#pulsing;
    // If `watch` has started the pulse, a last pulse records the time of the stop.
    if (this.#cancelPulse !== undefined) await this.#touch();
    await Promise.all(Object.values(this.#buffers).map((buffer) => buffer.close()));
  }
}

/** The types of the events that `note` stores. */
const keptEventTypes: ReadonlySet<string> = new Set([
  // SWIM membership. `conflict` means that another member has this node's name.
  'join',
  'alive',
  'suspect',
  'down',
  'leave',
  'conflict',
  // A multicast group.
  'view',
  'blocked',
  'unblocked',
  'excluded',
  // Raft: the server's role, and the set of servers.
  'role',
  'configuration',
  // The node itself.
  'stopping',
  'ready',
  'not-ready',
]);

/**
 * Stores the lines of one kind in two halves. New lines go to the newer half. When that is full, it becomes the older
 * half, and the previous older half is dropped. The files `KIND.jsonl` and `KIND.jsonl.old` rotate in the same way.
 */
class LineBuffer {
  readonly #clock: Clock;
  /** The size limit of each half, and of each of the two files, in bytes. */
  readonly #halfMax: number;
  /**
   * Undefined if lines are kept only in memory. `close` clears it, because the directory may then belong to another
   * process.
   */
  #file: string | undefined;
  #older: Line[] = [];
  #newer: Line[] = [];
  /** The estimated memory that `#newer` takes. */
  #newerBytes = 0;
  /** The size of the newer file, `KIND.jsonl`. */
  #fileBytes = 0;
  #unwritten: string[] = [];
  #writing: Promise<void> | undefined;
  #cancelWrite: Cancel = () => {};

  constructor(clock: Clock, halfMax: number, file: string | undefined) {
    this.#clock = clock;
    this.#halfMax = halfMax;
    this.#file = file;
  }

  get newestAt(): number {
    return (this.#newer.at(-1) ?? this.#older.at(-1))?.at ?? 0;
  }

  *newestFirst(): Generator<Line> {
    for (const half of [this.#newer, this.#older]) {
      for (let index = half.length; index-- > 0;) yield half[index] as Line;
    }
  }

  add(line: Line): void {
    this.#keep(line);
    if (this.#file === undefined) return;
    // The first line of a batch schedules the write.
    this.#unwritten.push(line.json);
    if (this.#unwritten.length === 1) this.#writeSoon(this.#file);
    if (this.#unwritten.length > unwrittenMax) this.#unwritten.shift();
  }

  /** Loads the lines that earlier runs have written. */
  async load(): Promise<void> {
    const file = this.#file as string;
    for (const name of [`${file}.old`, file]) {
      const text = await readFile(name, 'latin1').catch(() => '');
      this.#fileBytes = text.length;
      for (const json of text.split('\n')) {
        // Skip lines that were cut off by a crash or a full disk.
        const at = Number(/^\{"at":(\d{1,16}),.*\}$/.exec(json)?.[1]);
        if (json.length <= lineMax && at > 0) this.#keep({ at, json });
      }
    }
  }

  async close(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    this.#cancelWrite();
    await this.#writing;
    if (file !== undefined && this.#unwritten.length > 0) await this.#write(file);
  }

  /** Adds a line in memory, and rotates the halves if the newer one is then full. */
  #keep(line: Line): void {
    this.#newer.push(line);
    this.#newerBytes += line.json.length + lineOverheadBytes;
    if (this.#newerBytes < this.#halfMax) return;
    this.#older = this.#newer;
    this.#newer = [];
    this.#newerBytes = 0;
  }

  #writeSoon(file: string): void {
    this.#cancelWrite = this.#clock.wakeAt(this.#clock.now() + writeMs, () => {
      // If the previous write is still in flight, try again later, so that writes don't pile up on a hanging disk.
      if (this.#writing !== undefined) return this.#writeSoon(file);
      this.#writing = this.#write(file).finally(() => (this.#writing = undefined));
    });
  }

  async #write(file: string): Promise<void> {
    // Start with a newline, so that an incomplete line at the end of the file does not corrupt the first new line.
    const text = `\n${this.#unwritten.join('\n')}`;
    this.#unwritten = [];
    try {
      if (this.#fileBytes + text.length > this.#halfMax) {
        const { renameFile } = await import('@grp/storage/internal/node');
        await renameFile(file, `${file}.old`).catch(unlessMissing);
        this.#fileBytes = 0;
      }
      await appendFile(file, text, { mode: 0o600 });
      this.#fileBytes += text.length;
    } catch {
      // The batch is not retried. If the disk is full or failing, `DataDisk` reports that.
    }
  }
}

/** Replaces the log fields that JSON cannot represent, such as a bigint or an error with a cycle, with text. */
function storable(fields: LogFields): object {
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, storableValue(value)]));
}

function storableValue(value: unknown): unknown {
  try {
    JSON.stringify(value);
    return value;
  } catch {
    return value instanceof Error ? String(value) : inspect(value, { depth: 1, breakLength: Infinity });
  }
}
