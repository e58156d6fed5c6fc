// A state machine that keeps its state on disk, and tells which entry it has applied last. See ADR 33.
import { withResolvers, type Resolvers } from '@grp/core/compat';
import { callNow, checkValue, is } from '@grp/core/edge';
import { raftError } from '../errors.ts';
import { versionInEntry } from '../managed/level/rules.ts';
import { allVoters } from '../protocol/configurations.ts';
import type { Restored } from '../protocol/state.ts';
import type { Entry, LogIndex } from '../protocol/types.ts';

/** A durable flag beside the log. It is set while the state on disk may be one that the group never had, or is corrupt. */
export interface UnfinishedMark {
  read(): Promise<boolean>;
  write(isSet: boolean): Promise<void>;
}

/** The index that a migration stores if it is not the last one of its entry. No start keeps such a state. */
export const midMigration: LogIndex = Number.MAX_SAFE_INTEGER;

/** What a server has found in its log. */
interface Stored {
  readonly restored:
    | (Pick<Restored, 'snapshot' | 'damage'> & {
        readonly log: { readonly last: LogIndex; readonly tail?: readonly Entry[] | undefined };
      })
    | undefined;
  readonly snapshot: AsyncIterable<Uint8Array> | undefined;
}

/** The state machine with its sessions. */
interface Restorable {
  restore(snapshot: AsyncIterable<Uint8Array>): void | Promise<void>;
}

/** The parts of a machine for values that a state on disk needs. */
interface DiskStatePorts {
  /** The program's function. */
  readonly appliedIndex: () => unknown;
  /** Stands for a response that this server does not have. */
  readonly lostAnswer: Uint8Array;
  /** Whether the version in force can rise no further with this code. */
  readonly isNewestVersion: () => boolean;
}

/**
 * Decides at a start whether the state on disk is kept, restored or refused. A kept state skips the commands that it has.
 *
 * Invariant: the state is that of the log up to its applied index. It holds because such a machine gets only entries that
 * are committed and on this server's disk, and because a mark covers each restore.
 */
export class DiskState {
  readonly lostAnswer: Uint8Array;
  readonly #ports: DiskStatePorts;
  #mark: UnfinishedMark = { read: async () => false, write: async () => {} };
  /** The applied index at the start; 0 after a restore. */
  #through: LogIndex = 0;
  /** The last command that was skipped. */
  #skipped: LogIndex = 0;
  /** While the state must not be read: at most until the replay has passed the entry `until`. */
  #replay: (Resolvers<void> & { readonly isInLog: boolean; readonly until: LogIndex }) | undefined;
  /** Set if the state is corrupt. Resolves when the mark is written, or cannot be. */
  corruptionMarked: Promise<void> | undefined;
  /** While the server's own snapshot is read at the start. */
  #own: { readonly index: LogIndex; isNeeded: boolean } | undefined;

  constructor(ports: DiskStatePorts) {
    this.#ports = ports;
    this.lostAnswer = ports.lostAnswer;
  }

  /** The entries up to here are not applied again. */
  get through(): LogIndex {
    return this.#through;
  }

  /**
   * Undefined: the state may be read. It may not if it is corrupt, while the log lacks some of its entries, or while the
   * replay has not shown which version it has.
   */
  get unconfirmed(): Promise<void> | undefined {
    const replay = this.#replay;
    return replay?.isInLog === true && this.#ports.isNewestVersion() ? undefined : replay?.promise;
  }

  /** Resolves `unconfirmed`, although the state must not be read. */
  stopWaiting(): void {
    this.#replay?.resolve();
  }

  /** Call it before `resume`. */
  useMark(mark: UnfinishedMark): void {
    this.#mark = mark;
  }

  /** Asks the machine. `max()` of an empty table is null, and other libraries begin at -1. @throws GrpError ARGUMENT_INVALID */
  appliedIndex(): LogIndex {
    const index = callNow('appliedIndex', this.#ports.appliedIndex) ?? 0;
    checkValue('appliedIndex', 'its result', index, is.whole({ min: -1 }));
    return Math.max(0, index as number);
  }

  /**
   * Restores the sessions from the snapshot, and the state only if that is necessary.
   * @param mayRefetch other servers can give back the entries that the log has lost
   * @throws GrpError RAFT_STATE_UNFIT
   */
  async resume(machine: Restorable, { restored, snapshot }: Stored, mayRefetch: boolean): Promise<void> {
    // An unfinished state may be unable to tell its index.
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
      return this.trust();
    }
    if (index > last && !(mayRefetch && restored?.damage.log === true)) {
      throw unfit(index, last === 0 ? 'the log of the server is empty' : `the log of the server ends at entry ${last}`);
    }

    this.#continueAfter(index, restored, index <= last);
    if (snapshot !== undefined) await this.#restoreOwn(machine, snapshot, snapshotIndex);
  }

  #continueAfter(index: LogIndex, restored: Stored['restored'], isInLog: boolean): void {
    this.#through = index;
    const snapshotIndex = restored?.snapshot?.index ?? 0;
    const until = isInLog ? lastVersionChange(restored?.log.tail ?? [], index) : index;
    if (until > snapshotIndex) this.#replay = { ...withResolvers<void>(), isInLog, until };
  }

  /** Reads the server's own snapshot until `keepsState` finds that the rest is not needed. */
  async #restoreOwn(machine: Restorable, snapshot: NonNullable<Stored['snapshot']>, index: LogIndex): Promise<void> {
    const own = { index, isNeeded: true };
    this.#own = own;
    const needed = async function* (): AsyncGenerator<Uint8Array> {
      for await (const piece of snapshot) {
        yield piece;
        if (!own.isNeeded) return;
      }
    };
    await machine.restore(needed());
    this.#own = undefined;
  }

  /**
   * Whether the state stays, so that the rest of the snapshot is not read. The last entries of a snapshot may have changed
   * nothing, so its index alone does not tell. With a snapshot at entry 20 of a state that had applied 17, the states 17
   * and 21 stay. State 16 is too old, and state 18 is from another history, as after a backup was restored.
   * @param applied the applied index of the state in the snapshot
   */
  keepsState(applied: LogIndex): boolean {
    const own = this.#own;
    if (own === undefined || this.#through === 0) return false;
    own.isNeeded = this.#through !== applied && this.#through <= own.index;
    return !own.isNeeded;
  }

  /** Runs the machine's `restore`. */
  async replace(restore: () => unknown): Promise<void> {
    this.#through = 0;
    await this.distrust();
    await restore();
    await this.trust();
    this.#endReplay();
  }

  /** Until `trust`, no start uses the state as it is. */
  distrust(): Promise<void> {
    return this.#mark.write(true);
  }

  trust(): Promise<void> {
    return this.#mark.write(false);
  }

  /** Sends clients to other servers, and makes the next start rebuild the state. */
  markCorrupt(): void {
    this.#replay = { ...(this.#replay ?? withResolvers<void>()), isInLog: false, until: Infinity };
    this.corruptionMarked = this.distrust().catch(() => {}); // the next start then meets the corruption again
  }

  /** Whether the state has this command or migration already. */
  skips(index: LogIndex): boolean {
    if (index > this.#through) return false;
    this.#skipped = index;
    return true;
  }

  /** Call it after each entry. @throws GrpError RAFT_STATE_UNFIT */
  passed(index: LogIndex): void {
    if (index === this.#through && this.#skipped !== index) {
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
 * The last entry up to `through` that may raise the version. The replay needs a majority only for the newest entries, which
 * it does not know to be committed. So if these are plain commands, a stale read need not wait for them.
 * @param tail the newest entries of the log
 */
function lastVersionChange(tail: readonly Entry[], through: LogIndex): LogIndex {
  const change = tail.findLast(
    ({ index, payload }) =>
      index <= through && payload.type === 'command' && versionInEntry(payload.command) !== undefined,
  );
  return change?.index ?? Math.min(through, (tail[0]?.index ?? Infinity) - 1);
}

/** Whether a server has other voters, from which it can fetch lost entries. */
export function hasOtherVoters(
  id: string,
  restored: Restored | undefined,
  firstVoters: readonly string[] = [],
): boolean {
  const newest = restored?.damage.configuration ?? restored?.configurations.at(-1) ?? restored?.snapshot;
  const voters = newest === undefined ? firstVoters : allVoters(newest.configuration);
  // A server that was added and has lost its snapshot knows no voters.
  return voters.length === 0 || voters.some((voter) => voter !== id);
}

function unfit(index: LogIndex, problem: string): Error {
  return raftError('RAFT_STATE_UNFIT', { context: { index, problem } });
}
