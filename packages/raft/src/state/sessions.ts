// The sessions of clients, which make each command take effect exactly once.
import { invariant } from '@grp/core';
import { ByteReader, ByteWriter, joined } from '@grp/core/wire';
import type { Command, LogIndex } from '../protocol/types.ts';

/** The first field of a snapshot. The sessions follow, and then the state. */
export const formatVersion = 1;

/**
 * Limits of the session table. They are constants, because servers with different limits would give different
 * responses.
 */
export const sessionLimits = {
  /** Number of sessions. If there are more, the one that was not used for the most log entries is closed. */
  sessionsMax: 65_536,
  /** Commands of one session without a response or an acknowledgement of the response. */
  windowMax: 1_024,
  /** Bytes of kept responses, of all sessions together. */
  resultBytesMax: 67_108_864,
} as const;

/** Why a command of a session is not applied. */
export type SessionRefusal =
  /** The session does not exist or was closed, so it is unknown whether the command was applied earlier. */
  | 'session-expired'
  /** The client has already acknowledged the response. */
  | 'acknowledged'
  /** Too far ahead of the oldest command without an acknowledgement. */
  | 'window-exceeded';

/** What to do with a command. */
export type Verdict =
  | { readonly type: 'apply' }
  | { readonly type: 'answer'; readonly answer: Uint8Array }
  | { readonly type: 'refuse'; readonly reason: SessionRefusal };

interface Session {
  /** All commands below have an acknowledged response. */
  acknowledged: number;
  readonly answers: Map<number, Uint8Array>;
  /**
   * The number of snapshots when this object was created. If there are more now, one may still read it, so it is copied
   * before a change.
   */
  readonly captures: number;
}

const pieceBytes = 65_536;
/**
 * With a state on disk, the size that each response counts for. It is more than twice that of the placeholder for a
 * lost one.
 */
const nominalBytes = 256;
/** The share of the limit that stays in use when long responses are forgotten. */
const keptShare = 0.75;

/** The rules that ensure exactly-once. Tests replace them by known mistakes. */
export interface SessionRules {
  readonly judge: (session: Pick<Session, 'acknowledged' | 'answers'> | undefined, command: Command) => Verdict;
  /** For simulations: a smaller table. All servers must have the same one. */
  readonly limits?: { readonly sessionsMax: number; readonly resultBytesMax: number };
}

/**
 * Each command is applied once, however often it is proposed (§8; Ongaro 2014, §6.3). Each command has its own sequence
 * number, so commands that arrive in another order are all applied. Session ids are never reused, because each is the
 * log index at which the session was opened. Sessions are not closed by a clock.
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
 * All servers must close the same sessions. A server with a state on disk skips commands after a restart, and does not
 * know how long their responses were: 1 MiB on one server, and a short "lost" on the other. So with such a state, each
 * response counts for `nominalBytes`. Above the real limit, a server forgets long responses, but not their commands.
 */
export class SessionTable {
  readonly #rules: SessionRules;
  readonly #limits: { readonly sessionsMax: number; readonly resultBytesMax: number };
  // In the order of last use.
  #sessions = new Map<LogIndex, Session>();
  #resultBytes = 0;
  #resultCount = 0;
  #captures = 0;
  readonly #lostResult: Uint8Array | undefined;

  /** @param lostResult only for a state on disk */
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

  judge(command: Command): Verdict {
    const known = this.#sessions.get(command.session);
    const verdict = this.#rules.judge(known, command);
    if (known === undefined) return verdict;
    const session = this.#own(known);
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

  /** As `judge`, without a change. */
  isSettled(command: Command): boolean {
    return this.#rules.judge(this.#sessions.get(command.session), command).type !== 'apply';
  }

  /** Stores the response of an applied command, for the case that the command arrives again. */
  applied({ session: id, sequence }: Command, result: Uint8Array): void {
    // `judge` has found the session, and has copied it if a snapshot may still read it.
    const session = this.#sessions.get(id);
    if (session === undefined) return;
    session.answers.set(sequence, result);
    this.#resultCount++;
    this.#resultBytes += result.length;
    this.#evict();
    if (this.#lostResult !== undefined && this.#resultBytes > this.#limits.resultBytesMax) {
      this.#forgetLong(this.#lostResult);
    }
  }

  /** Writes all current sessions after the content of `writer`. The pieces can be read later. */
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

  /** Returns the session for a change. If a snapshot may still read it, returns a copy. */
  #own(session: Session): Session {
    const captures = this.#captures;
    return session.captures === captures ? session : { ...session, answers: new Map(session.answers), captures };
  }

  #evict(): void {
    for (const [id, { answers }] of this.#sessions) {
      const bytes = this.#lostResult === undefined ? this.#resultBytes : this.#resultCount * nominalBytes;
      if (this.#sessions.size <= this.#limits.sessionsMax && bytes <= this.#limits.resultBytesMax) return;
      this.#sessions.delete(id);
      this.#resultCount -= answers.size;
      for (const result of answers.values()) this.#resultBytes -= result.length;
    }
  }

  /** Frees a quarter of the limit, the oldest sessions first, so that the next command need not search again. */
  #forgetLong(lostResult: Uint8Array): void {
    for (const [id, known] of this.#sessions) {
      const session = this.#own(known);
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

export interface SessionContent {
  readonly sessions: Map<LogIndex, Session>;
  readonly resultBytes: number;
}

/** Reads the version and the output of `capture`. Yields when it needs another piece. Later bytes stay in the reader. */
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

/** Reads records from pieces of any size. A record that is not complete waits for the next piece. */
export class RecordReader {
  #bytes: Uint8Array = new Uint8Array(0);
  #offset = 0;

  push(piece: Uint8Array): void {
    const rest = this.rest();
    this.#bytes = rest.length === 0 ? piece : joined([rest, piece]);
    this.#offset = 0;
  }

  /** The next record; undefined: it is not complete yet. */
  take<Value>(read: (reader: ByteReader) => Value): Value | undefined {
    const reader = new ByteReader(this.#bytes, this.#offset);
    const value = read(reader);
    if (reader.isBroken) return undefined;
    this.#offset = reader.offset;
    return value;
  }

  /** The remaining bytes, not copied. */
  rest(): Uint8Array {
    return this.#bytes.subarray(this.#offset);
  }
}
