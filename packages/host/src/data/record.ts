import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createWriteStream, type WriteStream } from 'node:fs';
import { finished } from 'node:stream/promises';
import { defined, GrpError, problemOf, type Cancel, type Clock, type Logger } from '@grp/core';
import type { StateMachine } from '@grp/raft';
import { nodeError } from '../errors.ts';
import type { NodeEventBody } from '../http/events.ts';

/** The data of a recorded message: its kind, and a digest with which it is found in the peer's recording. */
export interface RecordedMessage {
  readonly kind: string;
  readonly label: string;
  readonly key: string;
}

/** Kinds of events within one node, with the same names as in the lab's diagrams. */
export type RecordedMark = 'send' | 'deliver' | 'view' | 'state' | 'suspect' | 'trouble';

/** A request of a client, with the fields of an operation in `@grp/sim`. */
export interface RecordedRequest {
  readonly process: string;
  readonly f: string;
  readonly key: string;
  readonly value: unknown;
}

interface RecorderOptions {
  readonly file: string;
  readonly name: string;
  readonly id: string;
  /** The addresses of the roles. */
  readonly addresses: Readonly<Record<string, string>>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The largest size of the file. Further events are only counted. */
  readonly bytesMax: number;
  /** Bytes of lines that wait for the disk. Further events are only counted. */
  readonly bufferBytesMax: number;
}

const flushMs = 100;
const textMax = 300;
/** Space for the lines that report missing events. */
const reservedBytes = 512;

/**
 * Writes what a node sends, receives, delivers and decides to a file, one JSON object per line: a head with the schema
 * `grp.node.recording/1`, events, and an end that says how many were left out. It never delays or stops the node. If
 * the disk is too slow or full, events are only counted, and the recording contains their number. After a crash, the
 * last tenth of a second is missing.
 */
export class Recorder {
  /** How lines of the log are marked (default `state`). `none`: an event already records the same. Roles add theirs. */
  readonly logMarks = new Map<string, RecordedMark | 'none'>([
    ['raft.role', 'none'],
    ['raft.recovered', 'none'],
    ['node.stopping', 'none'],
  ]);
  readonly #options: RecorderOptions;
  readonly #stream: WriteStream;
  readonly #startedAt: number;
  #fileBytes = 0;
  /** The number of events that are not in the file. */
  omittedCount = 0;
  /** Missing events since the last line. */
  #missingCount = 0;
  #isFull = false;
  #cancelFlush: Cancel | undefined;
  #state: 'open' | 'failed' | 'closed' = 'open';

  private constructor(options: RecorderOptions, stream: WriteStream) {
    this.#options = options;
    this.#stream = stream;
    this.#startedAt = options.clock.now();
    // An error of the recording must not stop the node.
    stream.on('error', (cause) => {
      this.#state = 'failed';
      options.logger.log('warn', 'node.record-failed', { file: options.file, problem: problemOf(cause) });
    });
  }

  /** Replaces the file. @throws GrpError NODE_RECORD_UNWRITABLE */
  static async open(options: RecorderOptions): Promise<Recorder> {
    const { file, name, id, addresses, clock } = options;
    const stream = createWriteStream(file, { mode: 0o600 }); // only the owner may read the content of messages
    try {
      await once(stream, 'open');
    } catch (cause) {
      throw nodeError('NODE_RECORD_UNWRITABLE', { context: { file, problem: problemOf(cause) }, cause });
    }
    const recorder = new Recorder(options, stream);
    recorder.#write(lineOf({ schema: 'grp.node.recording/1', name, id, wallMs: clock.wallMs(), addresses }));
    return recorder;
  }

  departure(role: string, to: string, message: RecordedMessage): void {
    this.#event({ type: 'departure', role, to: cut(to), ...message, label: cut(message.label) });
  }

  arrival(role: string, from: string, message: RecordedMessage): void {
    this.#event({ type: 'arrival', role, from: cut(from), ...message, label: cut(message.label) });
  }

  mark(role: string, mark: RecordedMark, label: string): void {
    this.#event({ type: 'mark', role, mark, label: cut(label) });
  }

  /** Records a request of a client and its result: a response, not executed, or unknown. */
  async operation<Result>(request: RecordedRequest, run: () => Promise<Result>, out: (result: Result) => unknown) {
    const call = this.#now();
    const { process, f, key, value } = request;
    const asked = { process: cut(process), f: cut(f), key: cut(key), value: bounded(value), call };
    const recordOutcome = (outcome: object): void =>
      this.#event({ type: 'operation', operation: { ...asked, ...outcome } });
    try {
      const result = await run();
      recordOutcome({ return: this.#now(), out: bounded(out(result)), type: 'ok' });
      return result;
    } catch (cause) {
      if (isUndone(f, cause)) recordOutcome({ return: this.#now(), out: null, type: 'fail' });
      else recordOutcome({ return: null, out: null, type: 'info' });
      throw cause;
    }
  }

  /** Writes the end, and closes the file. May be called twice. */
  async close(): Promise<void> {
    if (this.#state === 'open') this.#write(lineOf({ type: 'end', at: this.#now(), omitted: this.omittedCount }));
    this.#state = 'closed';
    this.#cancelFlush?.();
    this.#stream.end();
    await finished(this.#stream).catch(() => {});
  }

  #now(): number {
    return Math.round((this.#options.clock.now() - this.#startedAt) * 1_000) / 1_000;
  }

  #event(event: object): void {
    if (this.#isFull || this.#state !== 'open') {
      this.omittedCount++;
      return;
    }
    const at = this.#now();
    const line = lineOf({ at, ...event });
    const { bytesMax, bufferBytesMax } = this.#options;
    this.#isFull = this.#fileBytes + line.length + reservedBytes > bytesMax;
    if (this.#isFull || this.#stream.writableLength + line.length > bufferBytesMax) {
      this.omittedCount++;
      this.#missingCount++;
      if (this.#isFull) this.#gap(at, 'the recording is full: what follows is missing');
      return;
    }
    if (this.#missingCount > 0) this.#gap(at, `${this.#missingCount} events are missing: the disk was slow`);
    this.#write(line);
  }

  /** Written at once, because a crashed node writes no end. */
  #gap(at: number, label: string): void {
    const missing = this.#missingCount;
    this.#missingCount = 0;
    this.#write(lineOf({ at, type: 'mark', role: 'node', mark: 'trouble', label, missing }));
  }

  #write(line: Buffer): void {
    const { clock } = this.#options;
    this.#fileBytes += line.length;
    if (this.#cancelFlush === undefined) {
      this.#stream.cork(); // the lines of a tenth of a second are written together
      this.#cancelFlush = clock.wakeAt(clock.now() + flushMs, () => {
        this.#cancelFlush = undefined;
        this.#stream.uncork();
      });
    }
    this.#stream.write(line);
  }
}

function lineOf(value: object): Buffer {
  return Buffer.from(`${JSON.stringify(value)}\n`);
}

function cut(text: string): string {
  return text.length > textMax ? `${text.slice(0, textMax - 1)}…` : text;
}

const changeless = new Set(['read', 'get']);
const refusals: ReadonlySet<string> = new Set(['usage', 'not-found', 'denied', 'conflict']);

/**
 * Whether a failed request had no effect, because it was refused or only reads. Other requests may have been executed,
 * or will be.
 */
function isUndone(f: string, cause: unknown): boolean {
  return changeless.has(f) || (cause instanceof GrpError && refusals.has(cause.kind));
}

/** Checkers only compare values, so a long value is recorded as its digest. */
function bounded(value: unknown): unknown {
  if (Array.isArray(value)) return value.map((one: unknown) => bounded(one));
  if (typeof value !== 'string' || value.length <= textMax) return value ?? null;
  return `sha256:${createHash('sha256').update(value).digest('hex')}`;
}

/** Records the events of the host and of its raft groups. Roles record their own. */
export function noteEvent(recorder: Recorder, { noun, type, role, term, group }: NodeEventBody): void {
  const mark = marks[`${noun} ${type}`];
  if (mark === undefined) return;
  recorder.mark(noun, mark, type === 'role' ? `${String(role)} t${String(term)} ${String(group)}` : type);
}

const marks: Readonly<Record<string, RecordedMark>> = {
  'raft role': 'view',
  'raft configuration': 'state',
  'raft recovered': 'state',
  'node stopping': 'trouble',
};

// Enough bytes to distinguish a frame from others: headers, numbers, and the nonce of an encrypted one.
const bytesMax = 512;

/** A 64-bit hash of a message in hex, the same for sender and receiver. It does not protect from forged messages. */
export function digestOf(bytes: Uint8Array): string {
  let a = bytes.length ^ 0x9e3779b9;
  let b = 0x243f6a88;
  const end = Math.min(bytes.length, bytesMax);
  for (let index = 0; index < end; index++) {
    const byte = bytes[index] as number;
    a = Math.imul(a ^ byte, 0x85ebca6b);
    a ^= a >>> 13;
    b = Math.imul(b + byte, 0xc2b2ae35) ^ (b >>> 15);
  }
  return hex(a) + hex(b);
}

function hex(word: number): string {
  return (word >>> 0).toString(16).padStart(8, '0');
}

/**
 * Also records all log lines above the level debug, for example about groups of a tracker, restarts of a file server,
 * and corrupt disks.
 */
export function tapLogger(logger: Logger, recorder: Recorder): Logger {
  return {
    log(level, event, fields = {}) {
      logger.log(level, event, fields);
      const usual = recorder.logMarks.get(event) ?? 'state';
      if (level === 'debug' || usual === 'none') return;
      const [role = 'node', ...what] = event.split('.');
      const mark = level !== 'info' ? 'trouble' : usual;
      const details = Object.entries(fields).map(([name, value]) => `${name} ${String(value)}`);
      recorder.mark(role, mark, [what.join('.'), ...details].join(', '));
    },
  };
}

/**
 * Records each entry when this server applies it, because it is committed then. `describe` can add what it did. The
 * entry itself is not recorded.
 */
export function tapStateMachine(
  group: string,
  machine: StateMachine,
  recorder: Recorder,
  describe: (command: Uint8Array, result: Uint8Array) => readonly string[] = () => [],
): StateMachine {
  return {
    apply(command, index) {
      const result = machine.apply(command, index);
      const what = describe(command, result).join('; ');
      recorder.mark('raft', 'deliver', `${group} ${index}${what === '' ? '' : `: ${what}`}`);
      return result;
    },
    snapshot() {
      recorder.mark('raft', 'state', `${group} snapshot`);
      return machine.snapshot();
    },
    restore(piece, position) {
      if (position.isFirst) recorder.mark('raft', 'state', `${group} restored`);
      return machine.restore(piece, position);
    },
    ...defined({ inPieces: machine.inPieces }),
  };
}
