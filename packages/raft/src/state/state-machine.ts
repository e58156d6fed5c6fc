import { invariant } from '@grp/core';
import { isThenable } from '@grp/core/edge';
import { ByteWriter, joined } from '@grp/core/wire';
import type { DiskState } from './disk-state.ts';
import type { Command, Entry, LogIndex, SnapshotPieces } from '../protocol/types.ts';
import {
  formatVersion,
  readSessions,
  RecordReader,
  sessionLimits,
  sessionRules,
  SessionTable,
  type SessionContent,
  type SessionRefusal,
  type SessionRules,
} from './sessions.ts';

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

/** Your state machine together with the client sessions. A snapshot contains both. */
export class SessionedStateMachine {
  readonly #machine: StateMachine;
  readonly #sessions: SessionTable;
  readonly #onDisk: DiskState | undefined;

  constructor(machine: StateMachine, rules: SessionRules = sessionRules, onDisk?: DiskState) {
    this.#machine = machine;
    this.#sessions = new SessionTable(rules, rules.limits ?? sessionLimits, onDisk?.lostAnswer);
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
    // A copy, because the state machine may reuse its buffer.
    this.#sessions.applied(payload, answer.length === 0 ? answer : new Uint8Array(answer));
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
    if (ArrayBuffer.isView(given)) return concat(sessions, [given]);
    return Symbol.asyncIterator in given ? concatAsync(sessions, given) : concat(sessions, given);
  }

  /** Restores a snapshot, without a promise if the pieces are in memory. The storage has checked them. */
  restore(pieces: Iterable<Uint8Array>): void;
  restore(pieces: SnapshotPieces): void | Promise<void>;
  restore(pieces: SnapshotPieces): void | Promise<void> {
    const take = this.#restorer();
    let held = noBytes; // each piece waits for the next, which shows that it is not the last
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

// These two functions concatenate pieces. They read the first of the `later` pieces at once, because a generator copies
// its state only when its first piece is read.

function concat(sooner: Iterable<Uint8Array>, later: Iterable<Uint8Array>): Iterable<Uint8Array> {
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

function concatAsync(sooner: Iterable<Uint8Array>, later: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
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
