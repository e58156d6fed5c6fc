// Client sessions, which make a command take effect only once even if the client sends it repeatedly (Raft §8; Ongaro
// 2014, §6.3). `SessionedStateMachine` in state-machine.ts consults the `SessionTable` for each command.
//
// 1. A client opens a session with a `register` entry. The index of that entry becomes the session's id.
// 2. The client numbers its commands from 1. The table keeps the response to each applied command, and returns it if
//    the same sequence number appears in the log again.
// 3. Each command also carries `acknowledged`: the client needs no more responses below this sequence number, so the
//    table can drop them.
//
// The table is part of the replicated state. It is stored at the start of each snapshot, and every server must close
// the same sessions at the same entry. Sessions therefore never expire by time. Instead, the least recently used ones
// are closed when the table exceeds its limits.
//
// A snapshot is streamed in "pieces" (chunks of bytes) while later commands are being applied. `capture` therefore
// takes a shallow copy of the table, and a captured session is copied before its next change (copy-on-write).
import { invariant } from '@grp/core';
import { joined } from '@grp/core/internal';
import { ByteReader, ByteWriter } from '@grp/core/wire';
import type { Command, LogIndex } from '../protocol/types.ts';

/** The version of the snapshot format. A snapshot consists of this number, the sessions, and then the state. */
export const formatVersion = 1;

/**
 * Limits of the session table. They are constants, because servers with different limits would give different
 * responses.
 */
export const sessionLimits = {
  /** The number of open sessions. Above it, the least recently used session is closed. */
  sessionsMax: 65_536,
  /** How many sequence numbers a session may use, counting from its oldest unacknowledged one. */
  windowMax: 1_024,
  /** The total size of the responses that all sessions keep. */
  resultBytesMax: 67_108_864,
} as const;

/** Why a command of a session is not applied. */
export type SessionRefusal =
  /** The session does not exist or was closed, so it is unknown whether the command was applied earlier. */
  | 'session-expired'
  /** The client has already acknowledged the response. */
  | 'acknowledged'
  /** The command's sequence number is too far ahead of the oldest unacknowledged one. */
  | 'window-exceeded';

/** What to do with a command: apply it, repeat the response that it got earlier, or refuse it. */
export type Verdict =
  | { readonly type: 'apply' }
  | { readonly type: 'answer'; readonly answer: Uint8Array }
  | { readonly type: 'refuse'; readonly reason: SessionRefusal };

interface Session {
  /** The client has acknowledged the responses to all commands with a lower sequence number. */
  acknowledged: number;
  /** The responses that the client has not acknowledged yet, by sequence number. */
  readonly answers: Map<number, Uint8Array>;
  /**
   * The table's `#captures` when this object was created. If the table's count is higher now, a snapshot that is being
   * written may still refer to this object, so it must be copied before it is changed.
   */
  readonly captures: number;
}

/** A piece of a snapshot ends once it has reached this size. */
const pieceBytes = 65_536;
/**
 * The size that is assumed for every response if the state is on disk (see `SessionTable`). It is more than twice the
 * size of the placeholder for a lost response, so `#dropLongResponses` can always get below its target.
 */
const nominalBytes = 256;
/** `#dropLongResponses` shrinks the kept responses to this share of `resultBytesMax`. */
const keptShare = 0.75;

/** The rules that ensure that a command is applied only once. Tests replace them with deliberately wrong ones. */
export interface SessionRules {
  readonly judge: (session: Pick<Session, 'acknowledged' | 'answers'> | undefined, command: Command) => Verdict;
  /** Smaller limits, for simulations. All servers must use the same limits. */
  readonly limits?: { readonly sessionsMax: number; readonly resultBytesMax: number };
}

/**
 * The standard session rules: a command is applied once, however often it is proposed (Raft §8; Ongaro 2014, §6.3). A
 * session remembers each sequence number separately, so commands that arrive out of order are all applied. Session ids
 * are never reused, because each is the log index at which the session was opened.
 */
export const sessionRules: SessionRules = {
  judge(session, { sequence, acknowledged }) {
    if (session === undefined) return { type: 'refuse', reason: 'session-expired' };
    const floor = Math.max(session.acknowledged, acknowledged);
    if (sequence < floor) return { type: 'refuse', reason: 'acknowledged' };
    const answer = session.answers.get(sequence);
    if (answer !== undefined) return { type: 'answer', answer };
    if (sequence >= floor + sessionLimits.windowMax) return { type: 'refuse', reason: 'window-exceeded' };
    return { type: 'apply' };
  },
};

/**
 * The sessions of all clients. They are part of the replicated state, so only log entries change them.
 *
 * A state on disk (disk-state.ts) needs special care. After a restart, the server skips the commands that the state
 * already has, and stores a short placeholder instead of their responses. The same response may thus take 1 MiB on one
 * server and a few bytes on another, so real sizes cannot decide which sessions to close. Instead, every response is
 * assumed to take `nominalBytes`. If the real total exceeds the limit, the server replaces long responses with the
 * placeholder, which still prevents their commands from being applied again.
 */
export class SessionTable {
  readonly #rules: SessionRules;
  readonly #limits: { readonly sessionsMax: number; readonly resultBytesMax: number };
  // Ordered from the least recently used session to the most recently used.
  #sessions = new Map<LogIndex, Session>();
  /** The total size and the number of the responses that all sessions keep. */
  #resultBytes = 0;
  #resultCount = 0;
  /** The number of calls of `capture` since the table was created or restored. */
  #captures = 0;
  readonly #lostResult: Uint8Array | undefined;

  /** @param lostResult the placeholder for a lost response. Pass it only if the state is on disk. */
  constructor(
    rules: SessionRules = sessionRules,
    limits: { readonly sessionsMax: number; readonly resultBytesMax: number } = sessionLimits,
    lostResult?: Uint8Array,
  ) {
    this.#lostResult = lostResult;
    this.#rules = rules;
    this.#limits = limits;
  }

  get size(): number {
    return this.#sessions.size;
  }

  /** Opens a session; its id is the index of the entry that asked for it. */
  register(index: LogIndex): void {
    this.#sessions.set(index, { acknowledged: 1, answers: new Map(), captures: this.#captures });
    this.#evict();
  }

  /**
   * Decides what to do with a command from the log. Also marks its session as recently used, and drops the responses
   * that the command acknowledges.
   */
  judge(command: Command): Verdict {
    const known = this.#sessions.get(command.session);
    const verdict = this.#rules.judge(known, command);
    if (known === undefined) return verdict;

    // Move the session to the end of the map, as the most recently used.
    const session = this.#writable(known);
    this.#sessions.delete(command.session);
    this.#sessions.set(command.session, session);

    if (command.acknowledged <= session.acknowledged) return verdict;
    session.acknowledged = command.acknowledged;
    for (const [sequence, result] of session.answers) {
      if (sequence >= command.acknowledged) continue;
      session.answers.delete(sequence);
      this.#resultCount--;
      this.#resultBytes -= result.length;
    }
    return verdict;
  }

  /** Whether `judge` would repeat a response or refuse the command, rather than have it applied. Changes nothing. */
  isSettled(command: Command): boolean {
    return this.#rules.judge(this.#sessions.get(command.session), command).type !== 'apply';
  }

  /** Stores the response of an applied command, in case the command arrives again. */
  applied({ session: id, sequence }: Command, result: Uint8Array): void {
    // `judge` has found the session, and has copied it if a snapshot may still read it.
    const session = this.#sessions.get(id);
    if (session === undefined) return;
    session.answers.set(sequence, result);
    this.#resultCount++;
    this.#resultBytes += result.length;
    this.#evict();
    if (this.#lostResult !== undefined && this.#resultBytes > this.#limits.resultBytesMax) {
      this.#dropLongResponses(this.#lostResult);
    }
  }

  /**
   * Serializes the sessions as they are now, after what `writer` already contains. The pieces are produced lazily, and
   * later commands don't affect them, because a captured session is copied before it is changed.
   */
  capture(writer: ByteWriter): Iterable<Uint8Array> {
    this.#captures++;
    return writeSessions(writer, [...this.#sessions]);
  }

  /** Replaces the sessions by those of a snapshot. */
  adopt({ sessions, resultBytes }: SessionContent): void {
    this.#sessions = sessions;
    this.#resultBytes = resultBytes;
    this.#resultCount = [...sessions.values()].reduce((count, { answers }) => count + answers.size, 0);
    this.#captures = 0;
  }

  /** Returns a session object that is safe to change: a copy, if a snapshot may still read the original. */
  #writable(session: Session): Session {
    const captures = this.#captures;
    return session.captures === captures ? session : { ...session, answers: new Map(session.answers), captures };
  }

  /** Closes the least recently used sessions until the table is within its limits. */
  #evict(): void {
    for (const [id, { answers }] of this.#sessions) {
      const bytes = this.#lostResult === undefined ? this.#resultBytes : this.#resultCount * nominalBytes;
      if (this.#sessions.size <= this.#limits.sessionsMax && bytes <= this.#limits.resultBytesMax) return;
      this.#sessions.delete(id);
      this.#resultCount -= answers.size;
      for (const result of answers.values()) this.#resultBytes -= result.length;
    }
  }

  /**
   * Replaces long responses with the placeholder, starting at the least recently used session. It goes well below the
   * limit, so that the next command does not have to scan the table again.
   */
  #dropLongResponses(lostResult: Uint8Array): void {
    for (const [id, known] of this.#sessions) {
      const session = this.#writable(known);
      this.#sessions.set(id, session);
      for (const [sequence, { length }] of session.answers) {
        if (this.#resultBytes <= this.#limits.resultBytesMax * keptShare) return;
        if (length <= lostResult.length) continue;
        session.answers.set(sequence, lostResult);
        this.#resultBytes -= length - lostResult.length;
      }
    }
  }
}

/**
 * Writes the number of sessions. For each session, writes its id, `acknowledged` and its number of responses, followed
 * by the sequence number and the bytes of each response.
 */
function* writeSessions(head: ByteWriter, sessions: readonly (readonly [LogIndex, Session])[]): Iterable<Uint8Array> {
  let writer = head.varint(sessions.length);
  for (const [id, { acknowledged, answers }] of sessions) {
    writer.varint(id).varint(acknowledged).varint(answers.size);
    for (const [sequence, result] of answers) {
      writer.varint(sequence).bytes(result);
      if (writer.length < pieceBytes) continue;
      yield writer.finish();
      writer = new ByteWriter(4_096);
    }
    if (writer.length < pieceBytes) continue;
    yield writer.finish();
    writer = new ByteWriter(4_096);
  }
  yield writer.finish();
}

/** The sessions that were read from a snapshot, and the total size of their responses. */
export interface SessionContent {
  readonly sessions: Map<LogIndex, Session>;
  readonly resultBytes: number;
}

/**
 * Parses the format version and the sessions from the start of a snapshot. The generator yields whenever it runs out of
 * bytes, and the caller then pushes the next piece into `records`. The bytes after the sessions stay in `records`.
 */
export function* readSessions(records: RecordReader): Generator<undefined, SessionContent> {
  const take = function* <Value>(read: (reader: ByteReader) => Value): Generator<undefined, Value> {
    for (;;) {
      const value = records.take(read);
      if (value !== undefined) return value;
      yield;
    }
  };
  invariant((yield* take((reader) => reader.varint())) === formatVersion, 'the snapshot is of a known version');
  const sessions = new Map<LogIndex, Session>();
  let resultBytes = 0;
  for (let left = yield* take((reader) => reader.varint()); left > 0; left--) {
    const [id, acknowledged, count] = yield* take(
      (reader) => [reader.varint(), reader.varint(), reader.varint()] as const,
    );
    const answers = new Map<number, Uint8Array>();
    for (let resultsLeft = count; resultsLeft > 0; resultsLeft--) {
      const [sequence, result] = yield* take((reader) => [reader.varint(), reader.bytes().slice()] as const);
      answers.set(sequence, result);
      resultBytes += result.length;
    }
    sessions.set(id, { acknowledged, answers, captures: 0 });
  }
  return { sessions, resultBytes };
}

/** Parses records from a byte stream that arrives in pieces of any size. A record may span several pieces. */
export class RecordReader {
  #bytes: Uint8Array = new Uint8Array(0);
  #offset = 0;

  push(piece: Uint8Array): void {
    const rest = this.rest();
    this.#bytes = rest.length === 0 ? piece : joined([rest, piece]);
    this.#offset = 0;
  }

  /** Parses the next record with `read`. Returns undefined, and consumes nothing, if it has not fully arrived yet. */
  take<Value>(read: (reader: ByteReader) => Value): Value | undefined {
    const reader = new ByteReader(this.#bytes, this.#offset);
    const value = read(reader);
    if (reader.isBroken) return undefined;
    this.#offset = reader.offset;
    return value;
  }

  /** Returns a view of the bytes that have not been consumed. */
  rest(): Uint8Array {
    return this.#bytes.subarray(this.#offset);
  }
}
