// The interface between the Raft protocol and the outside world.
//
// `RaftMachine` (machine.ts), "the machine" below, does no I/O. Its "host", normally `Replica` in server/replica.ts,
// feeds it `Input`s and performs the `Effect`s that it returns. The result of an asynchronous effect comes back as
// another input: `persist`, for example, is answered by `durable`. `RaftStorage` and `RaftPeers` are the disk and the
// network on which the host performs the effects.
//
// "State machine" always means the application's replicated state, to which committed entries are applied. The "hard
// state" is the server's current term and vote. A "configuration" lists the servers of the group. A leader's "lease" is
// the time after a successful round of heartbeats during which no other leader can be elected.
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
 * Matches a response to its request, whether a caller asks the machine or the machine asks its host. The side that asks
 * chooses the ticket and never reuses it.
 */
export type Ticket = number;

/** The log entries that a client can propose. `register` opens a session, in which retried commands apply only once. */
export type ClientPayload = Command | { readonly type: 'register' };

/** One step of a configuration change. All steps of a change take effect together. */
export type MembershipStep =
  | { readonly type: 'add-learner' | 'add-voter'; readonly id: ServerId; readonly address?: string }
  | { readonly type: 'promote' | 'demote' | 'remove'; readonly id: ServerId };

/** An event or request that the host passes to `RaftMachine.step`. */
export type Input =
  /** Must be the first input, and is given only once. */
  | { readonly type: 'start' }
  /** A message from another server has arrived. */
  | { readonly type: 'receive'; readonly from: ServerId; readonly message: Message }
  /**
   * More bytes of a long message have arrived. Reporting this is optional, but avoids needless elections on a slow
   * link.
   */
  | { readonly type: 'receiving'; readonly from: ServerId }
  /** Asks the leader to append an entry. Answered by `accepted` or `refused`. */
  | { readonly type: 'propose'; readonly ticket: Ticket; readonly payload: ClientPayload }
  /**
   * Asks for a linearizable read. Answered by `read-ready` or `refused`. In the mode `read-index`, the leader first
   * proves with a round of heartbeats that it still leads. In the mode `lease`, it skips that round if its lease is
   * valid.
   */
  | { readonly type: 'read'; readonly ticket: Ticket; readonly mode: 'read-index' | 'lease' }
  /** The host has finished the read that a `read-ready` with `mustConfirm` allowed. */
  | { readonly type: 'read-done'; readonly ticket: Ticket }
  /** Asks the leader to change the configuration. Answered by `accepted` or `refused`. */
  | { readonly type: 'change'; readonly ticket: Ticket; readonly steps: readonly MembershipStep[] }
  /**
   * Asks the leader to hand over to `to`, or by default to the best voter. Answered by `transferred` or `refused`. With
   * `isLasting` (default true), the new leader keeps the leadership against servers of equal priority. Without it, the
   * one with the highest id eventually takes over.
   */
  | { readonly type: 'transfer'; readonly ticket: Ticket; readonly to?: ServerId; readonly isLasting?: boolean }
  /** All `persist` effects up to this number are synced, and would survive a power cut. */
  | { readonly type: 'durable'; readonly number: number }
  /** A write has failed. It is not retried, and the server stops. */
  | { readonly type: 'persist-failed'; readonly reason: string }
  /**
   * Reports whether the disk is nearly full. While it is, this server accepts no entries and starts no election. If it
   * is the leader, it tries to hand over.
   */
  | { readonly type: 'space'; readonly isLow: boolean }
  /** Starts or ends a quarantine. A quarantined server must not lead, because its state differs from the majority's. */
  | { readonly type: 'aside'; readonly isAside: boolean }
  /** Asks for a snapshot as soon as possible, without waiting for the usual number of entries. */
  | {
      readonly type: 'snapshot';
      /** The corrupt data that the snapshot should replace: the entries up to this index, or the newest snapshot. */
      readonly damaged?: LogIndex | 'snapshot';
    }
  /** Answers `read-log`. `entries` is undefined if they have been removed or cannot be read at the moment. */
  | { readonly type: 'log-read'; readonly ticket: Ticket; readonly entries: readonly Entry[] | undefined }
  /** Answers `apply`: the state machine has applied all entries up to `index`. */
  | { readonly type: 'applied'; readonly index: LogIndex }
  /** Answers `take-snapshot` once the snapshot is on disk. `snapshot` is undefined if taking it failed. */
  | { readonly type: 'snapshot-taken'; readonly snapshot: SnapshotInfo | undefined }
  /** Answers `read-snapshot`. `bytes` is undefined if the snapshot no longer exists or cannot be read. */
  | { readonly type: 'snapshot-read'; readonly ticket: Ticket; readonly bytes: Uint8Array | undefined }
  /** Answers `save-chunk`. If `isSaved` is false, all chunks of this snapshot received so far were discarded. */
  | { readonly type: 'chunk-saved'; readonly id: string; readonly isSaved: boolean }
  /** Answers `install-snapshot`. If `isWhole` is false, the chunks were corrupt, and the transfer starts over. */
  | { readonly type: 'snapshot-installed'; readonly id: string; readonly isWhole: boolean }
  /** A connection to a peer is open. The host must report its end with `disconnected`. */
  | { readonly type: 'connected'; readonly peer: ServerId }
  /** The connection to a peer has ended, so in-flight messages are lost. */
  | { readonly type: 'disconnected'; readonly peer: ServerId };

/** Why a request was refused. After `not-leader` or `transferring`, try another server, or try again later. */
export type Refusal =
  | 'not-leader'
  /** The leader is handing over to another server. */
  | 'transferring'
  /** Too many requests are already waiting. */
  | 'overloaded'
  /** The leader's disk is nearly full. */
  | 'low-on-space'
  | 'stopped'
  /** An earlier configuration change is unfinished, or the leader has not yet committed an entry of its own term. */
  | 'change-pending'
  /** The steps would leave the configuration as it is. */
  | 'no-change'
  /** The server that should become a voter or the leader is too far behind, or is otherwise not ready. */
  | 'not-caught-up'
  | 'unknown-server'
  /** The steps would remove or demote all voters. */
  | 'no-voter-left';

/**
 * The entries from `from` to `to`, inclusive. A read of the range may stop early to stay within `bytesMax`, but returns
 * at least one entry.
 */
export interface LogRange {
  readonly from: LogIndex;
  readonly to: LogIndex;
  readonly bytesMax: number;
}

/** Up to `bytesMax` bytes of the snapshot `id`, starting at `offset`. */
export interface SnapshotRange {
  readonly id: string;
  readonly offset: number;
  readonly bytesMax: number;
}

/** The last entry that a snapshot covers, and the configuration in force at that entry. */
export type SnapshotPosition = Pick<SnapshotInfo, 'index' | 'term' | 'configuration'>;

/** A callback for a result from the storage. It receives undefined if the result is not available. */
export type Done<Result> = (result: Result | undefined) => void;

/** An action that the machine asks its host to perform. The host must perform effects in order. */
export type Effect =
  /**
   * Truncates the log, appends entries and replaces the hard state, in this order and as one write. Answered by
   * `durable`.
   */
  | {
      readonly type: 'persist';
      /** Writes are numbered consecutively. `durable` refers to this number. */
      readonly number: number;
      /** If set, first remove the entry at this index and all later entries. */
      readonly truncateFrom?: LogIndex;
      /** If set, first remove all entries. The log then starts after this position. */
      readonly reset?: LogPosition;
      readonly entries: readonly Entry[];
      /**
       * Set while a corrupt log is being repaired. The machine's log then ends before the first corrupt entry, but the
       * disk still has the later ones. Up to this index, `entries` are proven to be the ones that the disk originally
       * held. The storage can therefore overwrite the corrupt entries in place, and keep those that follow.
       */
      readonly repairThrough?: LogIndex;
      readonly hardState?: HardState;
      /** The commit index, stored as a hint for the next start. It need not be synced. */
      readonly commit: LogIndex;
    }
  | { readonly type: 'send'; readonly to: ServerId; readonly message: Message }
  /** Applies entries to the state machine, in order. No entry is repeated until a restart. Answered by `applied`. */
  | { readonly type: 'apply'; readonly entries: readonly Entry[] }
  /** Reads entries from disk. Answered by `log-read`. */
  | ({ readonly type: 'read-log'; readonly ticket: Ticket } & LogRange)
  /**
   * The proposal is in the leader's log, but may still be overwritten. It took effect if the entry that is eventually
   * applied at `index` has this `term`, and did not if that entry has a different term.
   */
  | { readonly type: 'accepted'; readonly ticket: Ticket; readonly index: LogIndex; readonly term: Term }
  /** The request was not executed. `leader` is the leader that this server knows of, if any. */
  | {
      readonly type: 'refused';
      readonly ticket: Ticket;
      readonly reason: Refusal;
      readonly leader: ServerId | undefined;
    }
  /**
   * The host may now read the state machine. With `mustConfirm`, the read relies on the leader's lease, which could
   * expire while it runs. The host must then send `read-done`, and use the result only after `read-confirmed`.
   */
  | { readonly type: 'read-ready'; readonly ticket: Ticket; readonly mustConfirm: boolean }
  /** Answers `read-done`: the lease was still valid after the read, so the host may use the result. */
  | { readonly type: 'read-confirmed'; readonly ticket: Ticket }
  /** The role, the term or the known leader has changed. */
  | {
      readonly type: 'role';
      readonly role: RoleName;
      readonly term: Term;
      readonly leader: ServerId | undefined;
      /** This server stepped down as leader because it was too slow. The host should drop its queued messages. */
      readonly hasYielded?: boolean;
      /**
       * This server stepped down because it was too slow, or because its disk stalled twice. It now has the lowest
       * election priority for at least five minutes.
       */
      readonly startsCooldown?: boolean;
    }
  /** A different configuration is now in force. It may not be committed yet. */
  | { readonly type: 'configuration'; readonly index: LogIndex; readonly configuration: Configuration }
  /**
   * A `transfer` has ended. `isDone` is true if this server no longer leads, or was itself the target. It is false if
   * the transfer timed out or was cancelled.
   */
  | { readonly type: 'transferred'; readonly ticket: Ticket; readonly isDone: boolean }
  /** Takes a snapshot of the state machine, which has applied all entries up to `index` and no later ones. */
  | ({ readonly type: 'take-snapshot' } & SnapshotPosition)
  /** The entries up to `through` are no longer needed, and may be deleted. */
  | { readonly type: 'compact'; readonly through: LogIndex }
  /** Reads a chunk of a stored snapshot, to be sent to a follower. Answered by `snapshot-read`. */
  | ({ readonly type: 'read-snapshot'; readonly ticket: Ticket } & SnapshotRange)
  /**
   * Stores a chunk of an incoming snapshot. Offset 0 starts over. Answered by `chunk-saved`, which the machine awaits
   * before it passes on the snapshot's next chunk.
   */
  | {
      readonly type: 'save-chunk';
      readonly snapshot: SnapshotInfo;
      readonly offset: number;
      readonly bytes: Uint8Array;
    }
  /**
   * Verifies the received chunks, syncs them together with an empty log, and restores the state machine from them.
   * Answered by `snapshot-installed`.
   */
  | { readonly type: 'install-snapshot'; readonly snapshot: SnapshotInfo }
  /**
   * This server has recovered from the corruption of its log or hard state. Until this effect is on disk, the host must
   * keep reporting the corruption at each start.
   */
  | { readonly type: 'recovered' }
  /** This server has stopped and sends no more messages. */
  | { readonly type: 'stopped'; readonly reason: string }
  /** A message was ignored. The host may count these. */
  | { readonly type: 'drop'; readonly reason: string };

/** One write to the storage: the fields of a `persist` effect. */
export type PersistWrite = Omit<Extract<Effect, { type: 'persist' }>, 'type'>;

/**
 * The storage of one server. It must execute writes and snapshot installations one at a time, in the order of the
 * calls, and must never invoke a callback synchronously.
 */
export interface RaftStorage {
  /** Calls `done` once the write is synced. If the sync fails, passes the reason to `done`, which stops the server. */
  persist(write: PersistWrite, done: (failure?: string) => void): void;
  /** Reads at least one entry from the start of the range. Passes undefined to `done` if that is not possible. */
  readLog(range: LogRange, done: Done<readonly Entry[]>): void;
  /** Allows the storage to delete the entries up to `through`. */
  compact(through: LogIndex): void;
  /**
   * Records that the server has recovered from corruption. Until this call, the storage must report the corruption at
   * each start, even if entries have been written since.
   */
  recovered(): void;
  /**
   * Stores a snapshot, and then removes older ones. Reads the first piece during this call, and the others as fast as
   * the disk accepts them. Writes to the log continue in the meantime. On failure, `done` receives undefined. If the
   * cause was an error thrown by `pieces`, it also receives that error as `bug`.
   */
  saveSnapshot(
    position: SnapshotPosition,
    pieces: SnapshotPieces,
    done: (snapshot: SnapshotInfo | undefined, bug?: unknown) => void,
  ): void;
  /** Reads a chunk of a snapshot. Passes undefined to `done` if the snapshot no longer exists or cannot be read. */
  readSnapshot(range: SnapshotRange, done: Done<Uint8Array>): void;
  /**
   * Stores a chunk of an incoming snapshot. Offset 0 starts over. Passes false to `done` if the chunks received so far
   * were discarded, so that the transfer has to start over.
   */
  saveChunk(snapshot: SnapshotInfo, offset: number, bytes: Uint8Array, done: (isSaved: boolean) => void): void;
  /**
   * Verifies the received chunks, syncs them and empties the log, atomically with respect to a crash. Passes the
   * snapshot's content to `done`, or undefined if the chunks are corrupt.
   */
  installSnapshot(snapshot: SnapshotInfo, done: Done<SnapshotPieces>): void;
}

/** Sends messages to the other servers. Messages may be lost, duplicated or reordered, but not altered. */
export interface RaftPeers {
  send(to: ServerId, message: Message): void;
  /**
   * Discards the messages that are still queued. Called when a slow leader steps down. Without this method, its
   * followers have to receive the whole backlog before they elect a new leader.
   */
  dropQueues?(): void;
  /** Sets the current servers and their addresses. */
  configure(configuration: Configuration): void;
}
