import { invariant } from '@grp/core';
import { isThenable } from '@grp/core/edge';
import { ByteReader, ByteWriter, joined } from '@grp/core/wire';
import type { DiskState } from './disk-state.ts';
import type { Command, Entry, LogIndex, SnapshotPieces } from '../protocol/types.ts';

export type { SnapshotPieces };

/** The position of a piece in its snapshot. A single piece is the first and the last. */
export interface PiecePlace {
  readonly isFirst: boolean;
  readonly isLast: boolean;
}

/**
 * Your state machine. It runs on every server, so it must be deterministic: no clock, no random numbers, no input or
 * output.
 */
export interface StateMachine {
  /**
   * Applies one command and returns the response. The same commands in the same order give the same responses
   * everywhere. If it throws, the server stops, so put refusals into the response.
   */
  apply(command: Uint8Array, index: LogIndex): Uint8Array;
  /** Responds to `RaftClient.read` without changing the state. Absent: clients can only send commands. */
  query?(query: Uint8Array): Uint8Array;
  /**
   * Returns the whole state after the commands so far, for `restore`. A large state can be returned in pieces. The
   * first piece is read at once, the others while later commands are applied. The pieces are not kept or changed.
   */
  snapshot(): Uint8Array | SnapshotPieces;
  /**
   * Replaces the state by a snapshot. With `inPieces`, this is called for each piece; the pieces can have other sizes
   * than those of `snapshot`. Between the first and the last piece, no command is applied and no read is
   * served. Another first piece starts again. If it returns a promise, the server waits for it.
   */
  restore(piece: Uint8Array, position: PiecePlace): void;
  /** `restore` accepts pieces, so that a snapshot is never in memory as a whole (default false). */
  readonly inPieces?: boolean;
}

/** The result of an entry. */
export type Outcome =
  | { readonly type: 'done'; readonly index: LogIndex; readonly answer: Uint8Array }
  | { readonly type: 'refused'; readonly reason: SessionRefusal };

const noBytes: Uint8Array = new Uint8Array(0);
const formatVersion = 1;

/** Your state machine together with the client sessions. A snapshot contains both. */
export class SessionedStateMachine {
  readonly #machine: StateMachine;
  readonly #sessions: SessionTable;
  readonly #onDisk: DiskState | undefined;

  constructor(machine: StateMachine, rules: SessionRules = sessionRules, onDisk?: DiskState) {
    this.#machine = machine;
    this.#sessions = new SessionTable(rules, sessionLimits, onDisk?.lostAnswer);
    this.#onDisk = onDisk;
  }

  apply(entry: Entry): Outcome {
    const outcome = this.#apply(entry);
    this.#onDisk?.passed(entry.index);
    return outcome;
  }

  #apply({ index, payload }: Entry): Outcome {
    if (payload.type === 'register') this.#sessions.register(index);
    if (payload.type !== 'command') return { type: 'done', index, answer: noBytes };
    if (payload.session === 0) return { type: 'done', index, answer: this.#machine.apply(payload.command, index) };
    const verdict = this.#sessions.judge(payload);
    if (verdict.type === 'refuse') return { type: 'refused', reason: verdict.reason };
    if (verdict.type === 'answer') return { type: 'done', index, answer: verdict.answer };
    const answer = this.#machine.apply(payload.command, index);
    this.#sessions.applied(payload, answer.length === 0 ? answer : new Uint8Array(answer)); // it may be filled again
    return { type: 'done', index, answer };
  }

  /** Whether the session of a command would respond to it or refuse it without the state machine. */
  isSettled(command: Command): boolean {
    return command.session !== 0 && this.#sessions.isSettled(command);
  }

  /** Returns the current state. It is iterable without promises if that of the state machine is. */
  snapshot(): SnapshotPieces {
    const sessions = this.#sessions.capture(new ByteWriter(4_096).varint(formatVersion));
    const given = this.#machine.snapshot();
    if (ArrayBuffer.isView(given)) return inTurn(sessions, [given]);
    return Symbol.asyncIterator in given ? inTurnAsync(sessions, given) : inTurn(sessions, given);
  }

  /** Restores a snapshot, without a promise if the pieces are in memory. The storage has checked them. */
  restore(pieces: Iterable<Uint8Array>): void;
  restore(pieces: SnapshotPieces): void | Promise<void>;
  restore(pieces: SnapshotPieces): void | Promise<void> {
    const take = this.#restorer();
    let held = noBytes; // whether a piece is the last one is known only after it
    const rest = async (later: SnapshotPieces, first?: PromiseLike<unknown>): Promise<void> => {
      await first;
      for await (const piece of later) {
        await take(held, false);
        held = piece;
      }
      await take(held, true);
    };
    if (Symbol.asyncIterator in pieces) return rest(pieces);
    const iterator = pieces[Symbol.iterator]();
    for (let next = iterator.next(); next.done !== true; next = iterator.next()) {
      const taking = take(held, false);
      held = next.value;
      if (taking !== undefined) return rest({ [Symbol.iterator]: () => iterator }, taking);
    }
    const taking = take(held, true);
    return taking && Promise.resolve(taking).then(() => {});
  }

  /** Reads the sessions from the first pieces, and passes the rest to the state machine. */
  #restorer(): (piece: Uint8Array, isLast: boolean) => PromiseLike<unknown> | undefined {
    const machine = this.#machine;
    const records = new RecordReader();
    const reading = readSessions(records);
    const parts: Uint8Array[] = []; // for a state machine without `inPieces`
    let sessions: SessionContent | undefined;
    let isFirst = true;
    return (piece, isLast) => {
      let rest = piece;
      if (sessions === undefined) {
        records.push(piece);
        const read = reading.next();
        invariant(read.done === true || !isLast, 'the snapshot is whole');
        if (read.done !== true) return undefined;
        sessions = read.value;
        rest = records.rest();
        if (rest.length === 0 && !isLast) return undefined;
      }
      let restoring: unknown;
      if (machine.inPieces === true) restoring = machine.restore(rest, { isFirst, isLast });
      else if (isLast) restoring = machine.restore(joined([...parts, rest]), { isFirst: true, isLast: true });
      else parts.push(rest);
      isFirst = false;
      if (isLast) this.#sessions.adopt(sessions);
      return isThenable(restoring) ? restoring : undefined;
    };
  }
}

// Both read the first of the `later` pieces at once, because a generator copies its state when its first piece is read.

function inTurn(sooner: Iterable<Uint8Array>, later: Iterable<Uint8Array>): Iterable<Uint8Array> {
  const iterator = later[Symbol.iterator]();
  const first = iterator.next();
  return (function* () {
    try {
      yield* sooner;
      for (let next = first; next.done !== true; next = iterator.next()) yield next.value;
    } finally {
      iterator.return?.();
    }
  })();
}

function inTurnAsync(sooner: Iterable<Uint8Array>, later: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  const iterator = later[Symbol.asyncIterator]();
  const first = iterator.next();
  first.catch(() => {}); // reported when the piece is read
  return (async function* () {
    try {
      yield* sooner;
      for (let next = await first; next.done !== true; next = await iterator.next()) yield next.value;
    } finally {
      await iterator.return?.();
    }
  })();
}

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
  answerBytesMax: 67_108_864,
} as const;

/** Why a command of a session is not applied. */
type SessionRefusal =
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
   * The number of snapshots when this object was created. A later snapshot may still read it, so it must then be copied
   * before a change.
   */
  readonly captures: number;
}

const pieceBytes = 65_536;
/** What each response of a state on disk counts for. The response that replaces a lost one is less than half as long. */
const nominalBytes = 256;

/** The rules that ensure exactly-once. Tests replace them by known mistakes. */
export interface SessionRules {
  readonly judge: (session: Pick<Session, 'acknowledged' | 'answers'> | undefined, command: Command) => Verdict;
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
  readonly #limits: { readonly sessionsMax: number; readonly answerBytesMax: number };
  // In the order of last use.
  #sessions = new Map<LogIndex, Session>();
  #answerBytes = 0;
  #answerCount = 0;
  #captures = 0;
  readonly #lostAnswer: Uint8Array | undefined;

  /** @param lostAnswer only for a state on disk */
  constructor(
    rules: SessionRules = sessionRules,
    limits: { readonly sessionsMax: number; readonly answerBytesMax: number } = sessionLimits,
    lostAnswer?: Uint8Array,
  ) {
    this.#lostAnswer = lostAnswer;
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
    for (const [sequence, answer] of session.answers) {
      if (sequence >= command.acknowledged) continue;
      session.answers.delete(sequence);
      this.#answerCount--;
      this.#answerBytes -= answer.length;
    }
    return verdict;
  }

  /** As `judge`, without a change. */
  isSettled(command: Command): boolean {
    return this.#rules.judge(this.#sessions.get(command.session), command).type !== 'apply';
  }

  /** Stores the response of an applied command, for the case that the command arrives again. */
  applied({ session: id, sequence }: Command, answer: Uint8Array): void {
    // `judge` has found the session, and has copied it if a snapshot may still read it.
    const session = this.#sessions.get(id);
    if (session === undefined) return;
    session.answers.set(sequence, answer);
    this.#answerCount++;
    this.#answerBytes += answer.length;
    this.#evict();
    if (this.#lostAnswer !== undefined && this.#answerBytes > this.#limits.answerBytesMax)
      this.#forgetLong(this.#lostAnswer);
  }

  /** Writes all current sessions after the content of `writer`. The pieces can be read later. */
  capture(writer: ByteWriter): Iterable<Uint8Array> {
    this.#captures++;
    return written(writer, [...this.#sessions]);
  }

  /** Replaces the sessions by those of a snapshot. */
  adopt({ sessions, answerBytes }: SessionContent): void {
    this.#sessions = sessions;
    this.#answerBytes = answerBytes;
    this.#answerCount = [...sessions.values()].reduce((count, { answers }) => count + answers.size, 0);
    this.#captures = 0;
  }

  /** Returns the session for a change. If a snapshot may still read it, returns a copy. */
  #own(session: Session): Session {
    const captures = this.#captures;
    return session.captures === captures ? session : { ...session, answers: new Map(session.answers), captures };
  }

  #evict(): void {
    for (const [id, { answers }] of this.#sessions) {
      const bytes = this.#lostAnswer === undefined ? this.#answerBytes : this.#answerCount * nominalBytes;
      if (this.#sessions.size <= this.#limits.sessionsMax && bytes <= this.#limits.answerBytesMax) return;
      this.#sessions.delete(id);
      this.#answerCount -= answers.size;
      for (const answer of answers.values()) this.#answerBytes -= answer.length;
    }
  }

  /** Frees a quarter of the limit, the oldest sessions first, so that the next command need not search again. */
  #forgetLong(lostAnswer: Uint8Array): void {
    for (const [id, known] of this.#sessions) {
      const session = this.#own(known);
      this.#sessions.set(id, session);
      for (const [sequence, { length }] of session.answers) {
        if (this.#answerBytes <= this.#limits.answerBytesMax * 0.75) return;
        if (length <= lostAnswer.length) continue;
        session.answers.set(sequence, lostAnswer);
        this.#answerBytes -= length - lostAnswer.length;
      }
    }
  }
}

function* written(head: ByteWriter, sessions: readonly (readonly [LogIndex, Session])[]): Iterable<Uint8Array> {
  let writer = head.varint(sessions.length);
  for (const [id, { acknowledged, answers }] of sessions) {
    writer.varint(id).varint(acknowledged).varint(answers.size);
    for (const [sequence, answer] of answers) {
      writer.varint(sequence).bytes(answer);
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

interface SessionContent {
  readonly sessions: Map<LogIndex, Session>;
  readonly answerBytes: number;
}

/** Reads the version and the output of `capture`. Yields when it needs another piece. Later bytes stay in the reader. */
function* readSessions(records: RecordReader): Generator<undefined, SessionContent> {
  const take = function* <Value>(read: (reader: ByteReader) => Value): Generator<undefined, Value> {
    for (;;) {
      const value = records.take(read);
      if (value !== undefined) return value;
      yield;
    }
  };
  invariant((yield* take((reader) => reader.varint())) === formatVersion, 'the snapshot is of a known version');
  const sessions = new Map<LogIndex, Session>();
  let answerBytes = 0;
  for (let left = yield* take((reader) => reader.varint()); left > 0; left--) {
    const [id, acknowledged, count] = yield* take(
      (reader) => [reader.varint(), reader.varint(), reader.varint()] as const,
    );
    const answers = new Map<number, Uint8Array>();
    for (let answersLeft = count; answersLeft > 0; answersLeft--) {
      const [sequence, answer] = yield* take((reader) => [reader.varint(), reader.bytes().slice()] as const);
      answers.set(sequence, answer);
      answerBytes += answer.length;
    }
    sessions.set(id, { acknowledged, answers, captures: 0 });
  }
  return { sessions, answerBytes };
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

/**
 * A state machine whose commands, responses and state are values. It must be deterministic. `apply` returns an
 * `Answer`, and `query` a `Result`.
 */
export interface TypedStateMachine<Command = unknown, Answer = unknown, Query = Command, Result = Answer> {
  /**
   * Applies a command and returns the response. If it throws an error, the proposal fails with RAFT_COMMAND_REFUSED,
   * and the group continues. So check the command before you change the state.
   */
  apply(command: Command, index: LogIndex): Answer;
  /** Responds to `RaftClient.read` without changing the state. */
  query?(query: Query): Result;
  /** Returns the whole state, as a value for `restore`. If it fails, the log stays, and `onError` gets the error. */
  snapshot(): unknown;
  /** Replaces the state by one that `snapshot` returned. If it returns a promise, the server waits for it. */
  restore(state: unknown): void;
}

/** A `TypedStateMachine` for `openRaft`, which can also have versions and a state in parts. */
export interface VersionedStateMachine<Command = unknown, Answer = unknown, Query = Command, Result = Answer> {
  /**
   * The newest version that this code knows, from 1. With it, the functions get the group's version as their last
   * argument, and a server whose state differs from the majority's stops serving reads.
   */
  readonly version?: number;
  /** The version that a command needs (default 1). The first such command raises the group's version. */
  versionOf?(command: Command): number | undefined;
  /**
   * Changes the state from the version before to this one. Each server calls it once, at the same place in the log. A
   * machine with `appliedIndex` also gets the index of that entry, and stores it as `apply` does.
   */
  migrate?(version: number, index?: LogIndex): void;
  /**
   * Applies a command and returns the response. If it throws an error, the proposal fails with RAFT_COMMAND_REFUSED,
   * and the group continues. So check the command before you change the state.
   */
  apply(command: Command, index: LogIndex, version: number): Answer;
  /** Responds to `RaftClient.read` without changing the state. */
  query?(query: Query, version: number): Result;
  /**
   * Returns the whole state, as a value for `restore`. If it fails, the log stays, and `onError` gets the error. A
   * generator can yield a large state in parts, which are read while later commands are applied.
   */
  snapshot(version: number): unknown;
  /**
   * Replaces the state by one that `snapshot` returned. If it returns a promise, the server waits for it. Of a state in
   * parts, an `async` function gets an async iterable, and any other function an array.
   */
  restore(state: unknown, version: number): void;
}

/** The members for a state in a database. They count only beside `isDatabase: true`, and each works without the others. */
export interface DatabaseMembers {
  /**
   * The index of the last command that the state contains; 0: it is empty. Store the `index` of `apply` in the same
   * transaction as the changes, and in the snapshot. A server then keeps the state across a restart, and continues after
   * this index. Without this function, the state must start empty.
   */
  readonly appliedIndex?: (() => LogIndex) | undefined;
  /**
   * Whether an error of `apply` is a failure of this server, such as a full disk. The server then stops, instead of
   * refusing a command that the others apply. No command may be able to cause such an error, or it stops all servers.
   */
  // oxlint-disable-next-line typescript/no-explicit-any -- the program knows which errors its database throws
  readonly isFatal?: ((error: any) => boolean) | undefined;
  /**
   * Whether an error of any function means that the database is corrupt. The server then stops, and its next start
   * rebuilds the database. No command or query may be able to cause such an error.
   */
  // oxlint-disable-next-line typescript/no-explicit-any -- as for isFatal
  readonly isCorruption?: ((error: any) => boolean) | undefined;
  /**
   * What servers compare instead of their snapshots: any value that is equal for equal states, a promise of it, or a
   * generator of its parts. Like a snapshot, it shows the state at the time of the call.
   */
  readonly digest?: ((version: number) => unknown) | undefined;
}

/** A `VersionedStateMachine` whose state is in a database. */
export interface DatabaseStateMachine<Command = unknown, Answer = unknown, Query = Command, Result = Answer>
  extends VersionedStateMachine<Command, Answer, Query, Result>, DatabaseMembers {
  /** Turns the members for a database on. */
  readonly isDatabase: true;
}
