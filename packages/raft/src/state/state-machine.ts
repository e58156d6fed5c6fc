// The interfaces that an application's state machine can implement, and the wrapper that adds client sessions to it.
//
// A server works with `StateMachine`, whose commands, responses and snapshots are bytes. Most applications implement
// one of the interfaces for values instead, which value-machine.ts adapts to bytes. There are three:
// - `TypedStateMachine` uses values, which a codec encodes.
// - `VersionedStateMachine` adds a "version", a schema number that rises at the same log entry on all servers, and
//   migrations from one version to the next. It can also yield a large state in several values ("parts").
// - `DatabaseStateMachine` can keep its state on disk across restarts.
//
// `Replica` applies entries through `SessionedStateMachine`, which filters out repeated commands. A client opens a
// "session" with a `register` entry and numbers its commands, and the session keeps their responses for retries (see
// sessions.ts). The wrapper's snapshot is the session table followed by the application's snapshot. Snapshots are
// streamed as "pieces", byte arrays whose boundaries have no meaning.
import { invariant } from '@grp/core';
import { isThenable, joined } from '@grp/core/internal';
import { ByteWriter } from '@grp/core/wire';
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

/** The position of a piece in its snapshot. If there is only one piece, it is both the first and the last. */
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
   * Applies one command and returns the response. The same commands in the same order must give the same responses on
   * every server. If it throws, the server stops, so express a refusal in the response instead.
   */
  apply(command: Uint8Array, index: LogIndex): Uint8Array;
  /** Responds to `RaftClient.read` without changing the state. Without it, clients can only send commands. */
  query?(query: Uint8Array): Uint8Array;
  /**
   * Returns the whole state as of this call, for `restore`. A large state can be returned as an iterable of pieces. The
   * server reads the first piece immediately, and the others while later commands are being applied. It neither keeps
   * nor modifies the pieces.
   */
  snapshot(): Uint8Array | SnapshotPieces;
  /**
   * Replaces the state with a snapshot. With `inPieces`, this is called once for each piece, and the pieces may be
   * split differently from those that `snapshot` returned. Between the first and the last piece, no command is applied
   * and no read is served. If a new first piece arrives before the last one, start over. If this returns a promise, the
   * server waits for it.
   */
  restore(piece: Uint8Array, position: PiecePlace): void;
  /** Set this if `restore` accepts pieces, so that a snapshot never has to be in memory as a whole (default false). */
  readonly inPieces?: boolean;
}

/** The result of applying an entry: its response, or the reason why its session has refused it. */
export type Outcome =
  | { readonly type: 'done'; readonly index: LogIndex; readonly answer: Uint8Array }
  | { readonly type: 'refused'; readonly reason: SessionRefusal };

const noBytes: Uint8Array = new Uint8Array(0);

/** Your state machine together with the client sessions. A snapshot contains both. */
export class SessionedStateMachine {
  readonly #machine: StateMachine;
  readonly #sessions: SessionTable;
  /** Set if the state is kept on disk. It follows the replay of the log, to know when that state may be read. */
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
    // Session 0 means that the command has no session, so it is not checked for duplicates.
    if (payload.session === 0) return { type: 'done', index, answer: this.#machine.apply(payload.command, index) };
    const verdict = this.#sessions.judge(payload);
    if (verdict.type === 'refuse') return { type: 'refused', reason: verdict.reason };
    if (verdict.type === 'answer') return { type: 'done', index, answer: verdict.answer };
    const answer = this.#machine.apply(payload.command, index);
    // Keep a copy, because the state machine may reuse its buffer. An empty response is kept as it is, because it may
    // be `lostResult` (callbacks.ts), the placeholder for an invalid response, which is recognized by its identity.
    this.#sessions.applied(payload, answer.length === 0 ? answer : new Uint8Array(answer));
    return { type: 'done', index, answer };
  }

  /** Whether the command's session would repeat an earlier response or refuse it, so that it would not be applied. */
  isSettled(command: Command): boolean {
    return command.session !== 0 && this.#sessions.isSettled(command);
  }

  /** Returns a snapshot of the sessions and the state. It is an async iterable only if the state machine's is. */
  snapshot(): SnapshotPieces {
    const sessions = this.#sessions.capture(new ByteWriter(4_096).varint(formatVersion));
    const state = this.#machine.snapshot();
    if (ArrayBuffer.isView(state)) return concat(sessions, [state]);
    return Symbol.asyncIterator in state ? concatAsync(sessions, state) : concat(sessions, state);
  }

  /**
   * Restores the sessions and the state from a snapshot, which the storage must already have verified. Finishes
   * synchronously if `pieces` and the state machine's `restore` are both synchronous, and otherwise returns a promise.
   */
  restore(pieces: Iterable<Uint8Array>): void;
  restore(pieces: SnapshotPieces): void | Promise<void>;
  restore(pieces: SnapshotPieces): void | Promise<void> {
    const restorePiece = this.#restorer();
    // Each piece is held back until the next one arrives, because only then do we know whether it was the last.
    let held = noBytes;
    const continueAsync = async (later: SnapshotPieces, previous?: PromiseLike<unknown>): Promise<void> => {
      await previous;
      for await (const piece of later) {
        await restorePiece(held, { isLast: false });
        held = piece;
      }
      await restorePiece(held, { isLast: true });
    };
    if (Symbol.asyncIterator in pieces) return continueAsync(pieces);

    // Stay synchronous until the state machine returns a promise. Then hand the remaining pieces to `continueAsync`.
    const iterator = pieces[Symbol.iterator]();
    for (let next = iterator.next(); next.done !== true; next = iterator.next()) {
      const pending = restorePiece(held, { isLast: false });
      held = next.value;
      if (pending !== undefined) return continueAsync({ [Symbol.iterator]: () => iterator }, pending);
    }
    const pending = restorePiece(held, { isLast: true });
    return pending && Promise.resolve(pending).then(() => {});
  }

  /**
   * Returns a function that takes the pieces of one snapshot in order. It parses the sessions from the first bytes,
   * passes the rest to the state machine, and returns the machine's promise, if there is one.
   */
  #restorer(): (piece: Uint8Array, place: Pick<PiecePlace, 'isLast'>) => PromiseLike<unknown> | undefined {
    const machine = this.#machine;
    const records = new RecordReader();
    const sessionParser = readSessions(records);
    const collected: Uint8Array[] = []; // the pieces so far, for a state machine without `inPieces`
    let sessions: SessionContent | undefined;
    let isFirst = true;
    return (piece, { isLast }) => {
      let rest = piece;
      if (sessions === undefined) {
        records.push(piece);
        const parsed = sessionParser.next();
        invariant(parsed.done === true || !isLast, 'the snapshot is whole');
        if (parsed.done !== true) return undefined;
        sessions = parsed.value;
        rest = records.rest();
        if (rest.length === 0 && !isLast) return undefined;
      }

      let restoring: unknown;
      if (machine.inPieces === true) restoring = machine.restore(rest, { isFirst, isLast });
      else if (isLast) restoring = machine.restore(joined([...collected, rest]), { isFirst: true, isLast: true });
      else collected.push(rest);
      isFirst = false;
      if (isLast) this.#sessions.adopt(sessions);
      return isThenable(restoring) ? restoring : undefined;
    };
  }
}

// These two functions concatenate the pieces of the sessions and of the state. They request the first piece of `state`
// immediately, because a generator does not run until then. It would otherwise capture the state too late, after
// further commands have been applied.

function concat(sessions: Iterable<Uint8Array>, state: Iterable<Uint8Array>): Iterable<Uint8Array> {
  const iterator = state[Symbol.iterator]();
  const first = iterator.next();
  return (function* () {
    try {
      yield* sessions;
      for (let next = first; next.done !== true; next = iterator.next()) yield next.value;
    } finally {
      iterator.return?.();
    }
  })();
}

function concatAsync(sessions: Iterable<Uint8Array>, state: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  const iterator = state[Symbol.asyncIterator]();
  const first = iterator.next();
  first.catch(() => {}); // avoids an unhandled rejection until the generator below awaits it
  return (async function* () {
    try {
      yield* sessions;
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
  /**
   * Returns the whole state as a value for `restore`. If it fails, the log is not compacted, and `onError` gets the
   * error.
   */
  snapshot(): unknown;
  /** Replaces the state with one that `snapshot` returned. If it returns a promise, the server waits for it. */
  restore(state: unknown): void;
}

/** A `TypedStateMachine` for `openRaft`, which can also have versions and take snapshots in parts. */
export interface VersionedStateMachine<Command = unknown, Answer = unknown, Query = Command, Result = Answer> {
  /**
   * The newest version of the state machine that this code knows (default 1). The functions get the group's version as
   * their last argument.
   */
  readonly version?: number;
  /** Returns the version that a command needs (default 1). The first command to need it raises the group's version. */
  versionOf?(command: Command): number | undefined;
  /**
   * Upgrades the state from `version - 1` to `version`. Each server calls it once, at the same position in the log. A
   * machine with `appliedIndex` also gets an `index`, which it must store just as `apply` does.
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
   * Returns the whole state as a value for `restore`. If it fails, the log is not compacted, and `onError` gets the
   * error. A generator can yield a large state in parts, which are read while later commands are being applied.
   */
  snapshot(version: number): unknown;
  /**
   * Replaces the state with one that `snapshot` returned. If it returns a promise, the server waits for it. If the
   * snapshot was taken in parts, an `async` function receives them as an async iterable, and any other as an array.
   */
  // oxlint-disable-next-line typescript/no-explicit-any -- like the result of JSON.parse, it has the application's type
  restore(state: any, version: number): void;
}

/**
 * Optional members of a state machine whose state is in a database. They take effect only if the machine has
 * `isDatabase: true`, and each can be used without the others.
 */
export interface DatabaseMembers {
  /**
   * Returns the index of the last command that the state contains, or 0 if it is empty. Store the `index` that `apply`
   * gets in the same transaction as the command's changes, and include it in snapshots. The server then keeps the state
   * across a restart, and continues after this index. Without this function, the state must start empty.
   */
  readonly appliedIndex?: (() => LogIndex) | undefined;
  /**
   * Returns true if an error from `apply` is a failure of this server alone, such as a full disk. The server then
   * stops, instead of refusing a command that the others apply. Make sure that no command can cause such an error by
   * itself, because that command would stop all servers.
   */
  // oxlint-disable-next-line typescript/no-explicit-any -- the program knows which errors its database throws
  readonly isFatal?: ((error: any) => boolean) | undefined;
  /**
   * Returns true if an error from any of the machine's functions means that the database is corrupt. The server then
   * stops, and rebuilds the database at its next start. Make sure that no command or query can cause such an error.
   */
  // oxlint-disable-next-line typescript/no-explicit-any -- as for isFatal
  readonly isCorruption?: ((error: any) => boolean) | undefined;
  /**
   * Returns a value that servers compare instead of their snapshots, to detect states that differ. It must be equal for
   * equal states. You can also return a promise of the value, or a generator of its parts. Like a snapshot, it must
   * reflect the state at the time of the call.
   */
  readonly digest?: ((version: number) => unknown) | undefined;
}

/** A `VersionedStateMachine` whose state is in a database. */
export interface DatabaseStateMachine<Command = unknown, Answer = unknown, Query = Command, Result = Answer>
  extends VersionedStateMachine<Command, Answer, Query, Result>, DatabaseMembers {
  /** Enables the `DatabaseMembers`. */
  readonly isDatabase: true;
}
