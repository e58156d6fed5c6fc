// Supports a state machine that keeps its state on disk, typically in a database (ADR 33). An ordinary state machine is
// rebuilt from the snapshot and the log at every start. This kind reports its "applied index", the index of the last
// command that it contains, so that the server can keep the state and continue from there.
//
// The "mark" is a durable flag next to the log. While it is set, the state is "untrusted": it may be corrupt, or hold
// something that the group never had. `distrust` sets the mark, and `trust` clears it.
//
// At startup, `DiskState.resume` chooses one of three outcomes:
// - Keep the state, if it fits the snapshot and the log.
// - Restore it from the snapshot, if it is too old, comes from a different history, or is marked as untrusted.
// - Refuse to start, if it has entries that the log lacks and cannot fetch again, or if it is untrusted, not empty, and
//   there is no snapshot. The state may be the newest copy of the data, so the server does not overwrite it.
//
// The log is replayed even if the state is kept, because two things are held only in memory: the client sessions, and
// the state machine's "version" (ADR 26). That is the application's schema number. A log entry raises it, and runs one
// "migration" for each step. During the replay, `skips` prevents commands and migrations from being applied twice, and
// `unconfirmed` may hold reads back.
//
// The invariant is that a trusted state equals the result of applying the log up to its applied index. It holds because
// such a machine gets only entries that are both committed and on this server's disk, and because the state is marked
// as untrusted for the duration of each restore.
import { withResolvers, type Resolvers, callNow, checkValue, is } from '@grp/core/internal';
import { raftError } from '../errors.ts';
import { versionInEntry } from '../managed/level/rules.ts';
import { allVoters } from '../protocol/configurations.ts';
import type { Restored } from '../protocol/state.ts';
import type { Entry, LogIndex } from '../protocol/types.ts';

/**
 * Stores the mark. It is set during a restore or a disaster recovery, which may be left unfinished, and after the state
 * was found to be corrupt.
 */
export interface UnfinishedMark {
  read(): Promise<boolean>;
  write(isSet: boolean): Promise<void>;
}

/**
 * A special applied index. If one entry raises the version from 1 to 3, the migration to 2 stores this value, and only
 * the migration to 3 stores the entry's index. A state that has this value at startup was interrupted between two
 * migrations, and is never kept.
 */
export const midMigration: LogIndex = Number.MAX_SAFE_INTEGER;

/** What a server has found in its log. */
interface Stored {
  /**
   * Undefined at the server's first start. `damage.log` is true if corruption may have shortened the log, and
   * `log.tail` has the newest entries.
   */
  readonly restored:
    | (Pick<Restored, 'snapshot' | 'damage'> & {
        readonly log: { readonly last: LogIndex; readonly tail?: readonly Entry[] | undefined };
      })
    | undefined;
  /** The content of the server's newest snapshot, if it has one. */
  readonly snapshot: AsyncIterable<Uint8Array> | undefined;
}

/** The part of `SessionedStateMachine` that is needed here. */
interface Restorable {
  restore(snapshot: AsyncIterable<Uint8Array>): void | Promise<void>;
}

/** What `DiskState` needs from value-machine.ts. */
interface DiskStatePorts {
  /** The application's `appliedIndex`. */
  readonly appliedIndex: () => unknown;
  /** The placeholder for a response that this server does not have, for example because it has skipped the command. */
  readonly lostAnswer: Uint8Array;
  /** Whether the state machine has reached the newest version that this code knows. */
  readonly isNewestVersion: () => boolean;
}

/** A server's bookkeeping for one state on disk. */
export class DiskState {
  readonly lostAnswer: Uint8Array;
  readonly #ports: DiskStatePorts;
  #mark: UnfinishedMark = { read: async () => false, write: async () => {} };
  /** The applied index that the state had at startup. A restore resets it to 0. */
  #through: LogIndex = 0;
  /** The index of the last command or migration that was skipped. */
  #lastSkipped: LogIndex = 0;
  /**
   * Set while reads may have to wait for the replay, which is at most until it has passed the entry `until`. `isInLog`
   * is false if the state is ahead of the log, or corrupt. See `unconfirmed`.
   */
  #replay: (Resolvers<void> & { readonly isInLog: boolean; readonly until: LogIndex }) | undefined;
  /** Set once the state is known to be corrupt. Resolves when the mark has been written, or the write has failed. */
  corruptionMarked: Promise<void> | undefined;
  /** Set while the server's own snapshot is read at startup. `keepsState` clears `isNeeded` to stop the reading. */
  #ownSnapshot: { readonly index: LogIndex; isNeeded: boolean } | undefined;

  constructor(ports: DiskStatePorts) {
    this.#ports = ports;
    this.lostAnswer = ports.lostAnswer;
  }

  /** The state already contained the commands up to this index at startup, so they are not applied again. */
  get through(): LogIndex {
    return this.#through;
  }

  /**
   * Undefined if the state may be read. Otherwise, a promise to wait for. The state must not be read:
   * - if it is corrupt;
   * - while it contains entries that the log has lost and still has to fetch from other servers;
   * - while the replay may still reach a migration that the state already has. Until then, a query would be told an
   *   older version than that of the data. This cannot happen once the version is the newest that the code knows.
   */
  get unconfirmed(): Promise<void> | undefined {
    const replay = this.#replay;
    return replay?.isInLog === true && this.#ports.isNewestVersion() ? undefined : replay?.promise;
  }

  /** Releases those who wait for `unconfirmed`, when the server stops. The state still must not be read. */
  stopWaiting(): void {
    this.#replay?.resolve();
  }

  /** Sets where the mark is stored. Call it before `resume`. */
  useMark(mark: UnfinishedMark): void {
    this.#mark = mark;
  }

  /**
   * Asks the state machine for its applied index. Null, undefined and -1 are treated as 0, because SQL's `max()` of an
   * empty table is null, and other Raft libraries start at -1.
   * @throws GrpError ARGUMENT_INVALID
   */
  appliedIndex(): LogIndex {
    const index = callNow('appliedIndex', this.#ports.appliedIndex) ?? 0;
    checkValue('appliedIndex', 'its result', index, is.whole({ min: -1 }));
    return Math.max(0, index as number);
  }

  /**
   * Prepares the state at startup. Restores the sessions from the snapshot, and the state too if it cannot be kept.
   * @param mayRefetch whether other servers can supply entries that the log has lost
   * @throws GrpError RAFT_STATE_UNFIT if the state can neither be kept nor safely be replaced
   */
  async resume(machine: Restorable, { restored, snapshot }: Stored, mayRefetch: boolean): Promise<void> {
    // Check the mark first, because `appliedIndex` may fail on a corrupt or half-restored state.
    const isMarked = await this.#mark.read();
    if (isMarked && snapshot !== undefined) return machine.restore(snapshot);

    const index = this.appliedIndex();
    const snapshotIndex = restored?.snapshot?.index ?? 0;
    const last = Math.max(restored?.log.last ?? 0, snapshotIndex);

    if (isMarked || index === midMigration) {
      if (snapshot !== undefined) return machine.restore(snapshot);
      if (index > 0) {
        throw unfit(
          index,
          'it is corrupt, or a restore, recovery or migration was interrupted, and the server has no snapshot',
        );
      }
      // The state is empty, so the replay of the log rebuilds it.
      return this.trust();
    }
    // The state may be ahead of the log only if corruption has shortened the log, and the entries can be fetched again.
    if (index > last && !(mayRefetch && restored?.damage.log === true)) {
      throw unfit(index, last === 0 ? 'the log of the server is empty' : `the log of the server ends at entry ${last}`);
    }

    this.#continueAfter(index, restored, index <= last);
    if (snapshot !== undefined) await this.#restoreOwn(machine, snapshot, snapshotIndex);
  }

  /** Arranges for the replay to skip the commands up to `index`, and for reads to wait if necessary. */
  #continueAfter(index: LogIndex, restored: Stored['restored'], isInLog: boolean): void {
    this.#through = index;
    const snapshotIndex = restored?.snapshot?.index ?? 0;
    const until = isInLog ? lastVersionChange(restored?.log.tail ?? [], index) : index;
    if (until > snapshotIndex) this.#replay = { ...withResolvers<void>(), isInLog, until };
  }

  /** Restores from the server's own snapshot, but stops reading it if `keepsState` decides to keep the state. */
  async #restoreOwn(machine: Restorable, snapshot: NonNullable<Stored['snapshot']>, index: LogIndex): Promise<void> {
    const own = { index, isNeeded: true };
    this.#ownSnapshot = own;
    const piecesWhileNeeded = async function* (): AsyncGenerator<Uint8Array> {
      for await (const piece of snapshot) {
        yield piece;
        if (!own.isNeeded) return;
      }
    };
    await machine.restore(piecesWhileNeeded());
    this.#ownSnapshot = undefined;
  }

  /**
   * Decides whether to keep the state instead of restoring the snapshot that is being read. It can return true only for
   * the server's own snapshot at startup.
   *
   * Comparing with the snapshot's index is not enough, because the last entries that it covers may not have changed the
   * state. Suppose that a snapshot at entry 20 holds a state with the applied index 17. A state on disk at 17 or 21 is
   * kept. One at 16 is too old. One at 18 must come from a different history, as after a backup was restored.
   * @param applied the applied index of the state in the snapshot
   */
  keepsState(applied: LogIndex): boolean {
    const own = this.#ownSnapshot;
    if (own === undefined || this.#through === 0) return false;
    own.isNeeded = this.#through !== applied && this.#through <= own.index;
    return !own.isNeeded;
  }

  /** Runs the machine's `restore` with the mark set, so that a half-restored state is not kept after a crash. */
  async replace(restore: () => unknown): Promise<void> {
    this.#through = 0;
    await this.distrust();
    await restore();
    await this.trust();
    this.#endReplay();
  }

  /** Sets the mark. Until `trust` clears it, a restart will not keep the state. */
  distrust(): Promise<void> {
    return this.#mark.write(true);
  }

  trust(): Promise<void> {
    return this.#mark.write(false);
  }

  /**
   * Blocks reads, which sends clients to other servers, and sets the mark so that the next start rebuilds the state.
   */
  markCorrupt(): void {
    // The replay never reaches `Infinity`, so `passed` does not release the reads.
    this.#replay = { ...(this.#replay ?? withResolvers<void>()), isInLog: false, until: Infinity };
    // A failure to write the mark is ignored. The server then runs into the corruption again after its next start.
    this.corruptionMarked = this.distrust().catch(() => {});
  }

  /** Returns true if the state already contains the command or migration at `index`, and records it as skipped. */
  skips(index: LogIndex): boolean {
    if (index > this.#through) return false;
    this.#lastSkipped = index;
    return true;
  }

  /**
   * Must be called after each entry. Releases the waiting reads once the replay has come far enough.
   * @throws GrpError RAFT_STATE_UNFIT if the entry at the state's applied index is not one that the state machine could
   *   have applied, which shows that the state does not belong to this log
   */
  passed(index: LogIndex): void {
    if (index === this.#through && this.#lastSkipped !== index) {
      throw unfit(index, 'that entry of the log is no command for it');
    }
    if (this.#replay !== undefined && (index >= this.#replay.until || this.unconfirmed === undefined)) {
      this.#endReplay();
    }
  }

  #endReplay(): void {
    this.#replay?.resolve();
    this.#replay = undefined;
  }
}

/**
 * Returns the last index up to `through` at which the version may have changed. If `tail` has no such entry, that is
 * the index before the tail, because older entries are not inspected.
 *
 * Reads wait for the replay to reach this index rather than `through`. After a restart, the server may not know that
 * its newest entries are committed, so it cannot replay them until a majority is available. If those entries are plain
 * commands, it can still serve stale reads in the meantime.
 * @param tail the newest entries of the log
 */
function lastVersionChange(tail: readonly Entry[], through: LogIndex): LogIndex {
  const change = tail.findLast(
    ({ index, payload }) =>
      index <= through && payload.type === 'command' && versionInEntry(payload.command) !== undefined,
  );
  return change?.index ?? Math.min(through, (tail[0]?.index ?? Infinity) - 1);
}

/** Whether the group may have voters besides `id`, from which this server could fetch lost entries. */
export function hasOtherVoters(
  id: string,
  restored: Restored | undefined,
  firstVoters: readonly string[] = [],
): boolean {
  // `damage.configuration` is the newest known configuration of a corrupt log, even if its entry is lost.
  const newest = restored?.damage.configuration ?? restored?.configurations.at(-1) ?? restored?.snapshot;
  const voters = newest === undefined ? firstVoters : allVoters(newest.configuration);
  // A server that joined an existing group and has lost its snapshot knows no voters, but the group has some.
  return voters.length === 0 || voters.some((voter) => voter !== id);
}

function unfit(index: LogIndex, problem: string): Error {
  return raftError('RAFT_STATE_UNFIT', { context: { index, problem } });
}
