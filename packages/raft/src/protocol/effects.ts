import type { Message } from './messages.ts';
import type {
  Command,
  Configuration,
  Entry,
  SnapshotPieces,
  HardState,
  LogIndex,
  LogPosition,
  RoleName,
  ServerId,
  SnapshotInfo,
  Term,
} from './types.ts';

/**
 * Identifies a request of a caller, or of the machine to its host. The side that asks chooses it and never reuses it.
 */
export type Ticket = number;

/** The log entries that a client can propose. */
export type ClientPayload = Command | { readonly type: 'register' };

/** One step of a configuration change. Several steps together are one joint change. */
export type MembershipStep =
  | { readonly type: 'add-learner' | 'add-voter'; readonly id: ServerId; readonly address?: string }
  | { readonly type: 'promote' | 'demote' | 'remove'; readonly id: ServerId };

/** An input of the machine. */
export type Input =
  /** The first input, once. */
  | { readonly type: 'start' }
  | { readonly type: 'receive'; readonly from: ServerId; readonly message: Message }
  /** More bytes of a long message have arrived. A host that reports this prevents elections on a slow link. */
  | { readonly type: 'receiving'; readonly from: ServerId }
  /** Has no effect. Hosts that were written for 0.7.0 may send it. */
  | { readonly type: 'slow-requests'; readonly waitedMs: number }
  | { readonly type: 'propose'; readonly ticket: Ticket; readonly payload: ClientPayload }
  /** A linearizable read: by a round of heartbeats, or by the lease when there is one. */
  | { readonly type: 'read'; readonly ticket: Ticket; readonly mode: 'read-index' | 'lease' }
  /** The state machine was read after a `read-ready` with `mustConfirm`. */
  | { readonly type: 'read-done'; readonly ticket: Ticket }
  | { readonly type: 'change'; readonly ticket: Ticket; readonly steps: readonly MembershipStep[] }
  /** Hands over the leadership to `to`, or to the best voter. `isLasting`: as in `TransferOptions` (default true). */
  | { readonly type: 'transfer'; readonly ticket: Ticket; readonly to?: ServerId; readonly isLasting?: boolean }
  /** All `persist` effects up to this number survive a power cut. */
  | { readonly type: 'durable'; readonly number: number }
  /** The disk failed. Never retried: this server stops. */
  | { readonly type: 'persist-failed'; readonly reason: string }
  | { readonly type: 'space'; readonly isLow: boolean }
  /** The state of this server differs from that of the majority, so it must not lead. */
  | { readonly type: 'aside'; readonly isAside: boolean }
  /** Take a snapshot as soon as possible, however little was applied since the last one. */
  | {
      readonly type: 'snapshot';
      /** What it must replace: the entries up to this index, or the newest snapshot. */
      readonly damaged?: LogIndex | 'snapshot';
    }
  /** Responds to `read-log`; undefined: those entries are gone, or cannot be read now. */
  | { readonly type: 'log-read'; readonly ticket: Ticket; readonly entries: readonly Entry[] | undefined }
  | { readonly type: 'applied'; readonly index: LogIndex }
  /** Responds to `take-snapshot`: the snapshot is on disk. Undefined: it failed. */
  | { readonly type: 'snapshot-taken'; readonly snapshot: SnapshotInfo | undefined }
  /** Responds to `read-snapshot`. Undefined: the snapshot no longer exists. */
  | { readonly type: 'snapshot-read'; readonly ticket: Ticket; readonly bytes: Uint8Array | undefined }
  /** Responds to `save-chunk`. False: the received part of this snapshot was dropped. */
  | { readonly type: 'chunk-saved'; readonly id: string; readonly isSaved: boolean }
  /** Responds to `install-snapshot`. False: the received chunks are corrupt, so the snapshot is requested again. */
  | { readonly type: 'snapshot-installed'; readonly id: string; readonly isWhole: boolean }
  /** A connection to a peer is open. The host must report its end with `disconnected`. */
  | { readonly type: 'connected'; readonly peer: ServerId }
  /** The connection to a peer has ended, so in-flight messages are lost. */
  | { readonly type: 'disconnected'; readonly peer: ServerId };

/** Why a request was refused. After the first two, try another server, or try again later. */
export type Refusal =
  | 'not-leader'
  | 'transferring'
  | 'overloaded'
  | 'low-on-space'
  | 'stopped'
  | 'change-pending'
  | 'no-change'
  | 'not-caught-up'
  | 'unknown-server'
  | 'no-voter-left';

/** The entries from `from` to `to`, inclusive: at least one, and not more than `bytesMax`. */
export interface LogRange {
  readonly from: LogIndex;
  readonly to: LogIndex;
  readonly bytesMax: number;
}

/** A part of a snapshot. */
export interface SnapshotRange {
  readonly id: string;
  readonly offset: number;
  readonly bytesMax: number;
}

/** The last entry in a snapshot, and the configuration after it. */
export type SnapshotPosition = Pick<SnapshotInfo, 'index' | 'term' | 'configuration'>;

/** Gets a result of the storage; undefined: it is not available. */
export type Done<Result> = (result: Result | undefined) => void;

/** An effect of the machine. The host performs effects in order. */
export type Effect =
  /**
   * Truncates the log, appends entries and replaces the hard state, in this order and as one write. Completed by
   * `durable`.
   */
  | {
      readonly type: 'persist';
      readonly number: number;
      /** All entries from here on are removed first. */
      readonly truncateFrom?: LogIndex;
      /** All entries are removed first, and the log starts after this position. */
      readonly reset?: LogPosition;
      readonly entries: readonly Entry[];
      /** The entries up to here are proven to be those of the corrupt log, so the stored entries behind them stay. */
      readonly repairThrough?: LogIndex;
      readonly hardState?: HardState;
      /** For the next start: everything up to here is committed. It need not be synced. */
      readonly commit: LogIndex;
    }
  | { readonly type: 'send'; readonly to: ServerId; readonly message: Message }
  /** Applies entries to the state machine, in order, each once between two starts. Completed by `applied`. */
  | { readonly type: 'apply'; readonly entries: readonly Entry[] }
  /** Reads the entries from `from` to `to`, inclusive. At least one, and not more than `bytesMax`. */
  | ({ readonly type: 'read-log'; readonly ticket: Ticket } & LogRange)
  /**
   * The proposal is in the log. It is executed if this index is applied with this term, and not if with another one.
   */
  | { readonly type: 'accepted'; readonly ticket: Ticket; readonly index: LogIndex; readonly term: Term }
  | {
      readonly type: 'refused';
      readonly ticket: Ticket;
      readonly reason: Refusal;
      readonly leader: ServerId | undefined;
    }
  /**
   * The state machine may be read now. With `mustConfirm`, the result is valid only after `read-done` and
   * `read-confirmed`.
   */
  | { readonly type: 'read-ready'; readonly ticket: Ticket; readonly mustConfirm: boolean }
  | { readonly type: 'read-confirmed'; readonly ticket: Ticket }
  | {
      readonly type: 'role';
      readonly role: RoleName;
      readonly term: Term;
      readonly leader: ServerId | undefined;
      /** It has given up the leadership because it is slow. The host should drop the messages that are under way. */
      readonly hasYielded?: boolean;
      /** It has yielded, or its disk has stalled twice. So it has the lowest priority for at least five minutes. */
      readonly startsCooldown?: boolean;
    }
  | { readonly type: 'configuration'; readonly index: LogIndex; readonly configuration: Configuration }
  | { readonly type: 'transferred'; readonly ticket: Ticket; readonly isDone: boolean }
  /** Takes a snapshot of the state machine, which has applied all entries up to `index` and no later ones. */
  | ({ readonly type: 'take-snapshot' } & SnapshotPosition)
  /** Entries up to this one are no longer needed. */
  | { readonly type: 'compact'; readonly through: LogIndex }
  | ({ readonly type: 'read-snapshot'; readonly ticket: Ticket } & SnapshotRange)
  /**
   * Stores a chunk of a snapshot that is being received. Offset 0 starts again. Completed by `chunk-saved`; only one at
   * a time.
   */
  | {
      readonly type: 'save-chunk';
      readonly snapshot: SnapshotInfo;
      readonly offset: number;
      readonly bytes: Uint8Array;
    }
  /** Checks the chunks, syncs them together with an empty log, and restores the state machine from them. */
  | { readonly type: 'install-snapshot'; readonly snapshot: SnapshotInfo }
  /** The corruption is repaired. Before this effect is on disk, the host must report the corruption at each start. */
  | { readonly type: 'recovered' }
  /** This server has stopped and sends no more messages. */
  | { readonly type: 'stopped'; readonly reason: string }
  /** A message was dropped; for counters. */
  | { readonly type: 'drop'; readonly reason: string };

/**
 * One write. Its parts are executed in this order: truncate or reset the log, append entries, replace the hard
 * state.
 */
export type PersistWrite = Omit<Extract<Effect, { type: 'persist' }>, 'type'>;

/**
 * The storage of one server. Writes and installations are executed one after the other, in the order of the calls.
 * Callbacks are never called during the call itself.
 */
export interface RaftStorage {
  /** Calls `done` when the write is synced. If the sync fails, calls it with a reason; then the server stops. */
  persist(write: PersistWrite, done: (failure?: string) => void): void;
  /** The entries from `from` to `to`: at least one, and not more than `bytesMax`. Undefined: they are not available. */
  readLog(range: LogRange, done: Done<readonly Entry[]>): void;
  /** Entries up to this one are no longer needed. */
  compact(through: LogIndex): void;
  /**
   * The corruption is repaired. Before this call, each start must report the corruption, even if entries were written
   * meanwhile.
   */
  recovered(): void;
  /**
   * Stores a snapshot and then removes older ones. The first piece is read during this call, the others as fast as the
   * disk accepts them. Entries are written meanwhile. Calls back with undefined if this failed, and with a `bug` if
   * reading the pieces threw an error.
   */
  saveSnapshot(
    position: SnapshotPosition,
    pieces: SnapshotPieces,
    done: (snapshot: SnapshotInfo | undefined, bug?: unknown) => void,
  ): void;
  readSnapshot(range: SnapshotRange, done: Done<Uint8Array>): void;
  /**
   * Stores a chunk of a snapshot that is being received. Offset 0 starts again. False: the chunks were dropped, so
   * start again.
   */
  saveChunk(snapshot: SnapshotInfo, offset: number, bytes: Uint8Array, done: (isSaved: boolean) => void): void;
  /**
   * Checks the received chunks, syncs them and empties the log, as one step that a crash cannot split. Calls back with
   * the content, or with undefined if the chunks are corrupt.
   */
  installSnapshot(snapshot: SnapshotInfo, done: Done<SnapshotPieces>): void;
}

/** Sends messages to the other servers. Messages can be lost, repeated and reordered, but not changed. */
export interface RaftPeers {
  send(to: ServerId, message: Message): void;
  /** Drops the messages that are under way. Without it, the followers of a slow leader first receive all of them. */
  dropQueues?(): void;
  /** Sets the current servers and their addresses. */
  configure(configuration: Configuration): void;
}
