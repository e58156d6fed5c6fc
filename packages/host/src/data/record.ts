// Records what a node sends, receives, delivers and decides, if it was started with `--record`. `grp lab replay` merges
// the recordings of several nodes into one diagram.
//
// A recording is a file with one JSON object per line. It starts with a header that has the schema
// `grp.node.recording/1`, and ends with a line that says how many events were omitted. The events in between are:
// - `departure` and `arrival`: a message was sent or received. The message itself is not stored, only a description and
//   a digest, by which the replay matches the two ends. See docs/adr/0010-recordings-match-messages-by-content.md.
// - `mark`: something happened within the node, such as a delivery or a change of leader.
// - `operation`: a client's request and its outcome, for the consistency checkers.
//
// A message or mark names its `role`, which is the part of the node that it comes from, such as `swim` or `raft`.
//
// Recording must not block or stop the node. If the disk is too slow or the file has reached its size limit, events are
// counted instead of written. Lines are written in batches, so a crash loses the last tenth of a second.
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createWriteStream, type WriteStream } from 'node:fs';
import { finished } from 'node:stream/promises';
import { GrpError, type Cancel, type Clock, type Logger } from '@grp/core';
import { defined, problemOf } from '@grp/core/internal';
import type { StateMachine } from '@grp/raft';
import { nodeError } from '../errors.ts';
import type { NodeEventBody } from '../http/events.ts';

/** Describes a message in a recording. `key` is its digest, which identifies it in the peer's recording too. */
export interface RecordedMessage {
  /** The type of the message, such as `ack`, by which a diagram can hide it. */
  readonly kind: string;
  /** The text that a diagram shows for the message. */
  readonly label: string;
  readonly key: string;
}

/**
 * The kinds of events that happen within one node. The diagrams of `@grp/lab` use the same names.
 * - `send`: the node issues something, such as the file store's order to copy a replica.
 * - `deliver`: the node delivers a multicast message, or applies a Raft entry.
 * - `view`: a group has a new membership, or a Raft server has a new role or term.
 * - `state`: any other ordinary change, such as a snapshot.
 * - `suspect`: a peer is suspected of having failed, or is declared down.
 * - `trouble`: something has gone wrong, such as a warning, an exclusion or a gap in the recording, or the node stops.
 */
export type RecordedMark = 'send' | 'deliver' | 'view' | 'state' | 'suspect' | 'trouble';

/** A client's request, with the field names of `Operation` in `@grp/sim`. */
export interface RecordedRequest {
  /** Identifies the client. */
  readonly process: string;
  /** The kind of operation, such as `read` or `write`. */
  readonly f: string;
  /** The key that the client reads or writes. It is unrelated to the `key` of a message. */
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
  /** The size limit of the file. Once it is reached, all further events are omitted. */
  readonly bytesMax: number;
  /** How many bytes may be waiting to be written. Events that would exceed this are omitted. */
  readonly bufferBytesMax: number;
}

/** How long lines are collected before they are written in one batch. */
const flushMs = 100;
/** Beyond this many characters, a label is truncated and a value is replaced by its digest. */
const textMax = 300;
/** The part of `bytesMax` that is reserved for the lines that report omitted events. */
const reservedBytes = 512;

/** Writes the recording of one node. */
export class Recorder {
  /**
   * The mark that `tapLogger` uses for a log line of the level info, by event name (default `state`). `none` skips the
   * line at any level, because an event already records the same thing. Roles add their own entries.
   */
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
  /** How many events were omitted since the last line that was written. */
  #missingCount = 0;
  #isFull = false;
  #cancelFlush: Cancel | undefined;
  #state: 'open' | 'failed' | 'closed' = 'open';

  private constructor(options: RecorderOptions, stream: WriteStream) {
    this.#options = options;
    this.#stream = stream;
    this.#startedAt = options.clock.now();
    // A write error ends the recording, but must not stop the node.
    stream.on('error', (cause) => {
      this.#state = 'failed';
      options.logger.log('warn', 'node.record-failed', { file: options.file, problem: problemOf(cause) });
    });
  }

  /** Starts a recording, overwriting the file if it exists. @throws GrpError NODE_RECORD_UNWRITABLE */
  static async open(options: RecorderOptions): Promise<Recorder> {
    const { file, name, id, addresses, clock } = options;
    // Only the owner may read the file, because labels and operations can contain user data.
    const stream = createWriteStream(file, { mode: 0o600 });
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
    this.#record({ type: 'departure', role, to: truncate(to), ...message, label: truncate(message.label) });
  }

  arrival(role: string, from: string, message: RecordedMessage): void {
    this.#record({ type: 'arrival', role, from: truncate(from), ...message, label: truncate(message.label) });
  }

  mark(role: string, mark: RecordedMark, label: string): void {
    this.#record({ type: 'mark', role, mark, label: truncate(label) });
  }

  /**
   * Runs a client's request, and records it with its outcome: `ok` if it succeeded, `fail` if it had no effect, or
   * `info` if it is unknown whether it took effect. Passes on the result or the error of `run`.
   * @param out extracts the value to record from the result
   */
  async operation<Result>(request: RecordedRequest, run: () => Promise<Result>, out: (result: Result) => unknown) {
    const call = this.#now();
    const { process, f, key, value } = request;
    const invocation = { process: truncate(process), f: truncate(f), key: truncate(key), value: bounded(value), call };
    const recordOutcome = (outcome: object): void =>
      this.#record({ type: 'operation', operation: { ...invocation, ...outcome } });
    try {
      const result = await run();
      recordOutcome({ return: this.#now(), out: bounded(out(result)), type: 'ok' });
      return result;
    } catch (cause) {
      if (hadNoEffect(f, cause)) recordOutcome({ return: this.#now(), out: null, type: 'fail' });
      else recordOutcome({ return: null, out: null, type: 'info' });
      throw cause;
    }
  }

  /** Writes the final line and closes the file. May be called more than once. */
  async close(): Promise<void> {
    if (this.#state === 'open') this.#write(lineOf({ type: 'end', at: this.#now(), omitted: this.omittedCount }));
    this.#state = 'closed';
    this.#cancelFlush?.();
    this.#stream.end();
    await finished(this.#stream).catch(() => {});
  }

  /** Returns the milliseconds since the recording began, rounded to microseconds. */
  #now(): number {
    return Math.round((this.#options.clock.now() - this.#startedAt) * 1_000) / 1_000;
  }

  /** Writes an event, or counts it as omitted if the file is full or closed, or the disk is too far behind. */
  #record(event: object): void {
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
      if (this.#isFull) this.#writeGap(at, 'the recording is full: what follows is missing');
      return;
    }
    if (this.#missingCount > 0) this.#writeGap(at, `${this.#missingCount} events are missing: the disk was slow`);
    this.#write(line);
  }

  /**
   * Writes a mark that says how many events are missing at this point. The total in the final line is not enough,
   * because a node that crashes never writes that line.
   */
  #writeGap(at: number, label: string): void {
    const missing = this.#missingCount;
    this.#missingCount = 0;
    this.#write(lineOf({ at, type: 'mark', role: 'node', mark: 'trouble', label, missing }));
  }

  #write(line: Buffer): void {
    const { clock } = this.#options;
    this.#fileBytes += line.length;
    if (this.#cancelFlush === undefined) {
      // Collect the lines of the next `flushMs`, and write them in one batch.
      this.#stream.cork();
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

function truncate(text: string): string {
  return text.length > textMax ? `${text.slice(0, textMax - 1)}…` : text;
}

const readOnlyOperations = new Set(['read', 'get']);
/** The kinds of `GrpError` that mean that a request was refused. */
const refusalKinds: ReadonlySet<string> = new Set(['usage', 'not-found', 'denied', 'conflict']);

/**
 * Whether a failed request is known to have had no effect, because it only reads or was refused. Any other failed
 * request may have been executed, or may still be executed later.
 */
function hadNoEffect(f: string, cause: unknown): boolean {
  return readOnlyOperations.has(f) || (cause instanceof GrpError && refusalKinds.has(cause.kind));
}

/** Replaces long strings by their digest. That is enough for the checkers, which only compare values. */
function bounded(value: unknown): unknown {
  if (Array.isArray(value)) return value.map((one: unknown) => bounded(one));
  if (typeof value !== 'string' || value.length <= textMax) return value ?? null;
  return `sha256:${createHash('sha256').update(value).digest('hex')}`;
}

/** Records an event of the host or of a Raft group, if `marks` lists it. Roles record their events themselves. */
export function noteEvent(recorder: Recorder, { noun, type, role, term, group }: NodeEventBody): void {
  const mark = marks[`${noun} ${type}`];
  if (mark === undefined) return;
  // Here, `role` is a Raft role. A change of it gets a label such as `leader t3 kv`, for term 3 of the group kv.
  recorder.mark(noun, mark, type === 'role' ? `${String(role)} t${String(term)} ${String(group)}` : type);
}

/** The mark for each event that `noteEvent` records, by the event's source (`noun`) and type. */
const marks: Readonly<Record<string, RecordedMark>> = {
  'raft role': 'view',
  'raft configuration': 'state',
  'raft recovered': 'state',
  'node stopping': 'trouble',
};

// `digestOf` hashes only the length and this many leading bytes. That is enough to tell messages apart, because it
// covers their headers and sequence numbers, or the nonce of an encrypted message.
const digestBytesMax = 512;

/** Returns a 64-bit hash of a message in hex, which is the same for sender and receiver. It is not cryptographic. */
export function digestOf(bytes: Uint8Array): string {
  // Two 32-bit multiply-and-shift hashes. The multipliers are those of MurmurHash3, and the start values are arbitrary.
  let a = bytes.length ^ 0x9e3779b9;
  let b = 0x243f6a88;
  const end = Math.min(bytes.length, digestBytesMax);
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
 * Wraps a logger so that its lines above the level debug are also recorded as marks. This captures things that have no
 * event of their own, such as the restart of a file server or a corrupt disk.
 */
export function tapLogger(logger: Logger, recorder: Recorder): Logger {
  return {
    log(level, event, fields = {}) {
      logger.log(level, event, fields);
      const infoMark = recorder.logMarks.get(event) ?? 'state';
      if (level === 'debug' || infoMark === 'none') return;
      // The name of a log event starts with its role, as in `raft.recovered`.
      const [role = 'node', ...what] = event.split('.');
      const mark = level !== 'info' ? 'trouble' : infoMark;
      const details = Object.entries(fields).map(([name, value]) => `${name} ${String(value)}`);
      recorder.mark(role, mark, [what.join('.'), ...details].join(', '));
    },
  };
}

/**
 * Wraps the state machine of a Raft group, so that its snapshots, its restores and each applied entry are recorded. An
 * applied entry is committed, so it is marked as a delivery. The mark has the entry's index, but not its content.
 * @param describe returns phrases for the mark that say what the entry did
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
