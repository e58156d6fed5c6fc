import { appendFile, readFile, stat, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { inspect } from 'node:util';
import type { Cancel, Clock, LogFields, Logger } from '@grp/core';
import type { NodeEventBody } from '../http/events.ts';

/** The parts of a node's history, with their shares of the space. */
const shares = { events: 0.25, log: 0.25, figures: 0.5 } as const;

/** What a line of the history records. */
export type HistoryKind = keyof typeof shares;

interface Line {
  /** Wall-clock ms. */
  readonly at: number;
  readonly json: string;
}

/** A figure is stored this often. After ten minutes, one per minute is shown. */
export const figuresMs = 10_000;
const fineMs = 600_000;
/** Lines reach the disk this late, so that many of them are one write. */
const writeMs = 1_000;
/** A node notes this often that it runs. */
const pulseMs = 1_000;
/** If it does so this much too late, it was frozen. */
const frozenMs = 3_000;
const lineMax = 4_096;
const unwrittenMax = 1_000;
/** What a line takes in memory in addition to its text. */
const lineBytes = 96;

interface HistoryParts {
  readonly clock: Clock;
  /** Most bytes in memory, and again on disk. */
  readonly bytesMax: number;
  /** Undefined: the history is only in memory. */
  readonly folder: string | undefined;
}

/**
 * What has happened on a node in the last hours: events, lines of the log, and figures. At the limit, the oldest half of
 * a part is dropped. With a directory, the history survives a restart, except for the last second before a crash.
 */
export class History {
  readonly #clock: Clock;
  readonly #parts: Readonly<Record<HistoryKind, Part>>;
  /** The time of this file says when the node last ran. */
  readonly #pulseFile: string | undefined;
  #ranAt = 0;
  #pulsing: Promise<void> | undefined;
  #cancelPulse: Cancel | undefined;
  #cancelSample: Cancel = () => {};

  private constructor({ clock, bytesMax, folder }: HistoryParts) {
    this.#clock = clock;
    this.#pulseFile = folder === undefined ? undefined : join(folder, 'running');
    const part = (kind: HistoryKind): Part =>
      new Part(clock, (shares[kind] * bytesMax) / 2, folder === undefined ? undefined : join(folder, `${kind}.jsonl`));
    this.#parts = { events: part('events'), log: part('log'), figures: part('figures') };
  }

  static async open(parts: HistoryParts): Promise<History> {
    const history = new History(parts);
    if (parts.folder !== undefined) {
      const { makeFolder } = await import('@grp/storage/node');
      await makeFolder(parts.folder).catch(() => {}); // then it is only in memory
      await Promise.all(Object.values(history.#parts).map((part) => part.load()));
      const pulse = await stat(history.#pulseFile as string).catch(() => undefined);
      // Older releases have no such file, but store figures every ten seconds.
      history.#ranAt = Math.max(pulse?.mtimeMs ?? 0, ...Object.values(history.#parts).map(({ newestAt }) => newestAt));
    }
    return history;
  }

  /** The time of the newest event, in wall-clock ms. */
  get newestEventAt(): number {
    return this.#parts.events.newestAt;
  }

  add(kind: HistoryKind, content: object): void {
    const at = this.#clock.wallMs();
    // Escapes make each character one byte, in memory and on disk.
    const json = JSON.stringify({ at, ...content }).replaceAll(
      /[\u007F-\uFFFF]/g,
      (letter) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, '0')}`,
    );
    if (json.length <= lineMax) this.#parts[kind].add({ at, json });
  }

  /** Keeps an event if it is about the state of the cluster. Messages would push out everything else. */
  note(event: NodeEventBody): void {
    const { noun, type, member, view } = event;
    if (!kept.has(type)) return;
    const nameOf = (value: unknown) => ({ name: (value as { readonly name: string }).name });
    const { id, leader } = (view ?? {}) as { readonly id?: number; readonly leader?: string };
    this.add('events', {
      ...(noun === 'node' || noun === 'raft' ? event : { noun, type, reason: event['reason'] }),
      ...(member !== undefined && { member: nameOf(member) }),
      ...(view !== undefined && { view: { id, leader }, joined: event['joined'], gone: event['gone'] }),
    });
  }

  /** Also keeps the lines of a log, except those of the level debug. */
  tap(logger: Logger): Logger {
    return {
      log: (level, event, fields) => {
        logger.log(level, event, fields);
        if (level !== 'debug') this.add('log', { level, event, fields: fields && storable(fields) });
      },
    };
  }

  /** Notes for how long the node did not run before this start, and until `close` whether it is frozen. */
  watch(): void {
    if (this.#ranAt > 0) {
      const own = Array.from(this.#parts.events.newestFirst()).filter(({ at }) => at <= this.#ranAt);
      const last = own.find(({ json }) => /"noun":"node","type":"(?:stopping|absent|ready)"/.test(json));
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
    // A disk that hangs gets no second write.
    this.#pulsing ??= this.#touch().finally(() => (this.#pulsing = undefined));
    this.#cancelPulse = this.#clock.wakeAt(at + pulseMs, () => {
      const sinceMs = this.#clock.now() - at;
      if (sinceMs > pulseMs + frozenMs) this.#noteAbsence('pause', sinceMs - pulseMs);
      this.#pulse();
    });
  }

  async #touch(): Promise<void> {
    const [file, time] = [this.#pulseFile, this.#clock.wallMs() / 1_000];
    if (file === undefined) return;
    // If the disk is full or fails, that is in the status of the node.
    await utimes(file, time, time).catch(() => writeFile(file, '', { mode: 0o600 }).catch(() => {}));
  }

  /** Stores the figures of the charts regularly, until `close`. */
  sample(read: () => Promise<object>): void {
    const wait = figuresMs - (this.#clock.wallMs() % figuresMs);
    this.#cancelSample = this.#clock.wakeAt(this.#clock.now() + wait, () => {
      const leaveGap = (): void => {};
      read().then((figures) => this.add('figures', figures), leaveGap);
      this.sample(read);
    });
  }

  /** The newest lines after a time, one JSON object each. `at` is their time. */
  since(kind: HistoryKind, after: number, bytesMax: number): string {
    const fineAfter = this.#clock.wallMs() - fineMs;
    const found: string[] = [];
    let size = 0;
    for (const { at, json } of this.#parts[kind].newestFirst()) {
      if (at <= after || size + json.length > bytesMax) break;
      if (kind === 'figures' && at < fineAfter && at % 60_000 >= figuresMs) continue;
      size += json.length + 1;
      found.push(json);
    }
    return found.toReversed().join('\n');
  }

  async close(): Promise<void> {
    this.#cancelSample();
    this.#cancelPulse?.();
    await this.#pulsing;
    if (this.#cancelPulse !== undefined) await this.#touch();
    await Promise.all(Object.values(this.#parts).map((part) => part.close()));
  }
}

const kept: ReadonlySet<string> = new Set([
  'join',
  'alive',
  'suspect',
  'down',
  'leave',
  'conflict',
  'view',
  'blocked',
  'unblocked',
  'excluded',
  'role',
  'configuration',
  'stopping',
  'ready',
  'not-ready',
]);

/** Lines of one kind in two halves. When the newer half is full, it replaces the older one. */
class Part {
  readonly #clock: Clock;
  readonly #halfMax: number;
  /** Undefined: only in memory. After `close`, the directory may belong to another process. */
  #file: string | undefined;
  #older: Line[] = [];
  #newer: Line[] = [];
  #newerBytes = 0;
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
    if (this.#unwritten.push(line.json) === 1) this.#writeSoon(this.#file);
    if (this.#unwritten.length > unwrittenMax) this.#unwritten.shift();
  }

  /** Reads what an earlier start has written. */
  async load(): Promise<void> {
    const file = this.#file as string;
    for (const name of [`${file}.old`, file]) {
      const text = await readFile(name, 'latin1').catch(() => '');
      this.#fileBytes = text.length;
      for (const json of text.split('\n')) {
        // After a crash or a full disk, a line can be incomplete.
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

  #keep(line: Line): void {
    this.#newer.push(line);
    this.#newerBytes += line.json.length + lineBytes;
    if (this.#newerBytes < this.#halfMax) return;
    this.#older = this.#newer;
    this.#newer = [];
    this.#newerBytes = 0;
  }

  #writeSoon(file: string): void {
    this.#cancelWrite = this.#clock.wakeAt(this.#clock.now() + writeMs, () => {
      // A disk that hangs gets no second write.
      if (this.#writing !== undefined) return this.#writeSoon(file);
      this.#writing = this.#write(file).finally(() => (this.#writing = undefined));
    });
  }

  async #write(file: string): Promise<void> {
    const text = `\n${this.#unwritten.join('\n')}`;
    this.#unwritten = [];
    try {
      if (this.#fileBytes + text.length > this.#halfMax) {
        await (await import('@grp/storage/node')).renameFile(file, `${file}.old`);
        this.#fileBytes = 0;
      }
      await appendFile(file, text, { mode: 0o600 });
      this.#fileBytes += text.length;
    } catch {
      // The disk is full or fails. Its state is in the status of the node.
    }
  }
}

/** A role can log values that JSON refuses, such as a bigint or an error with a cycle. They become text. */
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
