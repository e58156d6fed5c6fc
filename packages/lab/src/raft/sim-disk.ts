// The storage of a simulated Raft server (server.ts). It models log entries and snapshots instead of files and bytes,
// and reproduces what can go wrong with them: slow or failed syncs, lost or torn writes, and corruption.
//
// - A `DiskImage` is the stored data: term and vote, log, and snapshot.
// - A `SimDisk` holds the durable image, and outlives the server's processes.
// - A `SimStorage` is the `RaftStorage` of one process. It has a second image, which plays the role of the page cache.
//
// A write changes the process's image immediately, and reaches the durable image with the next sync. If the server
// crashes before that, `SimDisk.crash` decides how much of the write survives.
//
// Methods with a `done` callback report a failure by passing undefined, except that `persist` passes the reason and
// `saveChunk` passes false. A snapshot is written and restored as "pieces", an iterable of byte arrays, and travels
// from the leader to a follower in "chunks".
import type { Clock, Millis, Random } from '@grp/core';
import { below, chance, fraction, joined } from '@grp/core/internal';
import type { SnapshotPieces } from '@grp/raft';
import type {
  Entry,
  HardState,
  LogPosition,
  PersistWrite,
  RaftStorage,
  Restored,
  SnapshotInfo,
} from '@grp/raft/protocol';

/** One change to a `DiskImage`. */
export type DiskOperation =
  /** A write to the log, which may also replace the term and the vote. */
  | { readonly type: 'persist'; readonly write: PersistWrite }
  | {
      readonly type: 'snapshot';
      readonly snapshot: SnapshotInfo;
      readonly bytes: Uint8Array;
      /** Whether the snapshot replaces the whole log, as a snapshot received from the leader does. */
      readonly empties: boolean;
    }
  /** Deletes the entries up to and including the index `through`. */
  | { readonly type: 'compact'; readonly through: number }
  /** Clears `damage`, because the server has recovered from it. */
  | { readonly type: 'recovered' };

/** The contents of a server's directory. */
export class DiskImage {
  /** The current term, and the server that this one voted for in it. */
  hardState: HardState = { term: 0, vote: undefined };
  /** The position just before the first of `entries`. */
  base: LogPosition = { index: 0, term: 0 };
  entries: Entry[] = [];
  snapshot: { readonly info: SnapshotInfo; readonly bytes: Uint8Array } | undefined;
  /** The commit index as of the last write to the log, which is a hint for the next start. */
  commit = 0;
  /** Which parts may have lost data. The server is told at each start, until it reports that it has recovered. */
  damage = { log: false, hardState: false };

  /** The index of the last entry, or that of `base` if the log is empty. */
  get last(): number {
    return this.base.index + this.entries.length;
  }

  /** Replaces the contents of this image with those of `other`. */
  copy(other: DiskImage): void {
    this.hardState = other.hardState;
    this.base = other.base;
    this.entries = [...other.entries];
    this.snapshot = other.snapshot;
    this.commit = other.commit;
    this.damage = other.damage;
  }

  do(operation: DiskOperation): void {
    if (operation.type === 'persist') this.#persist(operation.write);
    else if (operation.type === 'compact') this.#compact(operation.through);
    else if (operation.type === 'recovered') this.damage = { log: false, hardState: false };
    else {
      const { snapshot, bytes, empties } = operation;
      this.snapshot = { info: snapshot, bytes };
      if (!empties) return;
      this.base = { index: snapshot.index, term: snapshot.term };
      this.entries = [];
    }
  }

  /** Removes the entry at `index` and all later entries. */
  cutFrom(index: number): void {
    this.entries.length = Math.max(0, Math.min(this.entries.length, index - this.base.index - 1));
  }

  /** Applies a write. Before `entries` are appended, `reset` empties the log and becomes its new `base`. */
  #persist({ truncateFrom, reset, entries, hardState, commit }: PersistWrite): void {
    if (hardState !== undefined) this.hardState = hardState;
    if (reset !== undefined) {
      this.base = reset;
      this.entries = [];
    }
    if (truncateFrom !== undefined) this.cutFrom(truncateFrom);
    // If an earlier write was lost, these entries would leave a gap. Drop them, because a real log ends at a gap.
    for (const entry of entries) if (entry.index === this.last + 1) this.entries.push(entry);
    this.commit = commit;
  }

  #compact(through: number): void {
    const count = through - this.base.index;
    if (count <= 0) return;
    const last = this.entries[count - 1];
    if (last === undefined) return; // a lost write has left the log too short
    this.base = { index: last.index, term: last.term };
    this.entries.splice(0, count);
  }
}

/** The disk of a server. It survives crashes, but may lose writes that were not durable yet. */
export class SimDisk {
  readonly image = new DiskImage();
  #hasRun = false;

  /**
   * Decides what a crash leaves of the unsynced writes in `open`. A random prefix of them survives, and the write after
   * that prefix may be torn, which means stored only in part.
   */
  crash(open: readonly DiskOperation[], kind: 'process' | 'host', random: Random): void {
    // A killed process usually loses nothing, because the kernel still writes out the data that it was handed.
    const keepsAll = kind === 'process' && chance(random, 0.7);
    const kept = keepsAll ? open.length : below(random, open.length + 1);
    for (const operation of open.slice(0, kept)) this.image.do(operation);
    const torn = open[kept];
    if (torn?.type === 'persist' && chance(random, 0.6)) this.#tear(torn.write, random);
  }

  /**
   * Simulates bit rot while the server is down. It destroys up to 20 entries at the end of the log, even acknowledged
   * ones, or sometimes the whole log and the snapshot. It may also roll back the term and erase the vote. The server is
   * told about the damage when it starts.
   */
  rot(random: Random): void {
    const { image } = this;
    image.damage = { ...image.damage, log: true };
    if (chance(random, 0.15)) {
      image.snapshot = undefined;
      image.base = { index: 0, term: 0 };
      image.entries = [];
      image.commit = 0;
    } else image.cutFrom(image.last + 1 - below(random, Math.min(image.entries.length, 20) + 1));
    if (chance(random, 0.3)) {
      image.damage = { log: true, hardState: true };
      image.hardState = { term: below(random, image.hardState.term + 1), vote: undefined };
    }
  }

  /**
   * Drops the last `count` entries without telling the server, like a log that mistakes corruption for a torn write.
   */
  rotUnnoticed(count: number): void {
    this.image.cutFrom(this.image.last + 1 - count);
  }

  /**
   * Returns what the server finds on its disk when it starts, or undefined at its first start. Only a random suffix of
   * the log (`tail`) is loaded into memory, so the server has to fetch older entries with `readLog`.
   */
  restore(random: Random): Restored | undefined {
    const { image } = this;
    if (!this.#hasRun) {
      this.#hasRun = true;
      return undefined;
    }
    const { base, entries, hardState, commit, last, damage } = image;
    /** The first index of each stretch of entries that have the same term. */
    const runs: { from: number; term: number }[] = [];
    for (const { index, term } of entries) if (runs.at(-1)?.term !== term) runs.push({ from: index, term });
    const tail = chance(random, 0.5) ? entries.slice() : entries.slice(below(random, entries.length + 1));
    return {
      hardState,
      log: { base, runs, last, tail },
      configurations: entries.flatMap(({ index, payload }) =>
        payload.type === 'configuration' ? [{ index, configuration: payload.configuration }] : [],
      ),
      snapshot: image.snapshot?.info,
      commit,
      damage,
    };
  }

  /** Stores part of a write: a random prefix of its entries, and perhaps its term and vote. */
  #tear(write: PersistWrite, random: Random): void {
    const entries = write.entries.slice(0, below(random, write.entries.length + 1));
    const { hardState, ...rest } = write;
    const isHardStateThere = hardState !== undefined && chance(random, 0.5);
    this.image.do({ type: 'persist', write: { ...rest, entries, ...(isHardStateThere && { hardState }) } });
    // A half-written record cannot be told apart from an acknowledged record that was corrupted later, so it is
    // reported as damage. If the write happens to end between two records, the log looks intact.
    if (chance(random, 0.7)) this.image.damage = { ...this.image.damage, log: true };
  }
}

/** The faults that `SimStorage.setTrouble` can inject. */
export interface DiskFaults {
  /** Each sync takes up to this much longer. */
  readonly slowMs?: Millis;
  /** No sync completes until this fault is lifted. */
  readonly hangs?: boolean;
  /** The next sync fails, and may lose any of its writes. */
  readonly fails?: boolean;
}

interface UnsyncedWrite {
  readonly operation: DiskOperation;
  readonly done: (failure?: string) => void;
}

export interface SimStorageOptions {
  readonly disk: SimDisk;
  readonly clock: Clock;
  readonly random: Random;
  readonly name: string;
  /** Called after each sync. If it returns true, the server is about to crash, and is never told of the sync. */
  readonly diesAfterSync?: () => boolean;
}

/**
 * The storage of one process of a server. Syncs run one at a time, and each covers all writes that were waiting when it
 * began (group commit).
 */
export class SimStorage implements RaftStorage {
  readonly #options: SimStorageOptions;
  /** The data that this process reads, durable or not. */
  readonly #cache = new DiskImage();
  #unsynced: UnsyncedWrite[] = [];
  #isSyncing = false;
  #faults: DiskFaults = {};
  #snapshotNumber = 0;
  /** The snapshot that is being received from the leader. `size` is the number of bytes received so far. */
  #staging: { readonly id: string; readonly bytes: Uint8Array; size: number } | undefined;

  constructor(options: SimStorageOptions) {
    this.#options = options;
    this.#cache.copy(options.disk.image);
  }

  /** The log as this server reads it, whether it is durable or not. */
  get entries(): readonly Entry[] {
    return this.#cache.entries;
  }

  /** The writes that have not been synced yet, and so may be lost in a crash. */
  get open(): readonly DiskOperation[] {
    return this.#unsynced.map(({ operation }) => operation);
  }

  /** Replaces the current faults. Pass `{}` to make the disk healthy, which also resumes a hanging sync. */
  setTrouble(faults: DiskFaults): void {
    this.#faults = faults;
    this.#sync();
  }

  persist(write: PersistWrite, done: (failure?: string) => void): void {
    this.#write({ type: 'persist', write }, done);
  }

  /** Reads the entries `from` to `to`, inclusive, or as many of them as fit into `bytesMax`, but at least one. */
  readLog(
    { from, to, bytesMax }: Parameters<RaftStorage['readLog']>[0],
    done: (entries: readonly Entry[] | undefined) => void,
  ): void {
    this.#later(0.5, () => {
      const { base, entries } = this.#cache;
      const start = from - base.index - 1;
      const end = to - base.index;
      if (start < 0 || end > entries.length) return done(undefined);
      // Approximate `bytesMax` by assuming 64 bytes per entry.
      return done(entries.slice(start, Math.min(end, start + Math.max(1, Math.floor(bytesMax / 64)))));
    });
  }

  compact(through: number): void {
    this.#write({ type: 'compact', through }, () => {});
  }

  recovered(): void {
    this.#write({ type: 'recovered' }, () => {});
  }

  /** Stores a snapshot of this server's own state machine. The log stays until `compact` is called. */
  saveSnapshot(
    position: Parameters<RaftStorage['saveSnapshot']>[0],
    pieces: SnapshotPieces,
    done: (snapshot: SnapshotInfo | undefined) => void,
  ): void {
    const { index, term, configuration } = position;
    const id = `${this.#options.name}-${index}-${term}-${this.#snapshotNumber++}-${below(this.#options.random, 65_536)}`;
    const remaining = (pieces as Iterable<Uint8Array>)[Symbol.iterator]();
    const collected: Uint8Array[] = [(remaining.next() as IteratorYieldResult<Uint8Array>).value];
    // As `RaftStorage` specifies, only the first piece is read during this call. The rest are read later, when more
    // commands may have been applied. If a newer snapshot has been installed by then, this one must not replace it.
    this.#later(5, () => {
      for (let next = remaining.next(); next.done !== true; next = remaining.next()) collected.push(next.value);
      const bytes = joined(collected);
      const snapshot = { id, index, term, configuration, sizeBytes: bytes.length };
      if ((this.#cache.snapshot?.info.index ?? 0) >= index) return done(undefined);
      return this.#write({ type: 'snapshot', snapshot, bytes, empties: false }, (failure) =>
        done(failure === undefined ? snapshot : undefined),
      );
    });
  }

  readSnapshot(
    { id, offset, bytesMax }: Parameters<RaftStorage['readSnapshot']>[0],
    done: (bytes: Uint8Array | undefined) => void,
  ): void {
    this.#later(0.5, () => {
      const { snapshot } = this.#cache;
      done(snapshot?.info.id === id ? snapshot.bytes.slice(offset, offset + bytesMax) : undefined);
    });
  }

  /** Collects a chunk of the leader's snapshot. Offset 0 starts over, and any other chunk must follow the last. */
  saveChunk(
    { id, sizeBytes }: SnapshotInfo,
    offset: number,
    bytes: Uint8Array,
    done: (isSaved: boolean) => void,
  ): void {
    if (offset === 0) this.#staging = { id, bytes: new Uint8Array(sizeBytes), size: 0 };
    const staging = this.#staging;
    const fits = staging?.id === id && staging.size === offset;
    if (fits) {
      staging.bytes.set(bytes, offset);
      staging.size += bytes.length;
    }
    this.#later(0.5, () => done(fits));
  }

  /** Replaces the snapshot and the whole log with the collected snapshot, and passes its pieces to `done`. */
  installSnapshot(snapshot: SnapshotInfo, done: (pieces: SnapshotPieces | undefined) => void): void {
    const staging = this.#staging;
    this.#staging = undefined;
    const isWhole = staging?.id === snapshot.id && staging.size === snapshot.sizeBytes;
    if (!isWhole) return this.#later(0.5, () => done(undefined));
    const { bytes } = staging;
    return this.#write({ type: 'snapshot', snapshot, bytes, empties: true }, (failure) =>
      done(failure === undefined ? inPieces(bytes) : undefined),
    );
  }

  #write(operation: DiskOperation, done: (failure?: string) => void): void {
    this.#cache.do(operation);
    this.#unsynced.push({ operation, done });
    this.#sync();
  }

  /** Starts a sync of the waiting writes, unless one is running or the disk hangs. */
  #sync(): void {
    const { disk, random, diesAfterSync } = this.#options;
    if (this.#isSyncing || this.#unsynced.length === 0 || this.#faults.hangs === true) return;
    this.#isSyncing = true;
    const writeCount = this.#unsynced.length;
    this.#later(1 + (this.#faults.slowMs ?? 0), () => {
      this.#isSyncing = false;
      if (this.#faults.hangs === true) return;
      const synced = this.#unsynced.splice(0, writeCount);
      const isFailed = this.#faults.fails === true;
      // After a real sync has failed, any of its writes may be on the disk. The simulation keeps a random prefix.
      const kept = isFailed ? below(random, synced.length + 1) : synced.length;
      for (const { operation } of synced.slice(0, kept)) disk.image.do(operation);
      if (isFailed) this.#faults = {};
      if (diesAfterSync?.() === true) return;
      for (const { done } of synced) done(isFailed ? 'the disk failed' : undefined);
      this.#sync();
    });
  }

  /** Calls `action` after a random I/O delay of 0.1 ms plus up to `spreadMs`. */
  #later(spreadMs: Millis, action: () => void): void {
    const { clock, random } = this.#options;
    clock.wakeAt(clock.now() + 0.1 + spreadMs * fraction(random), action);
  }
}

/** Splits a snapshot into small pieces, regardless of the pieces in which it was written, as reading a file would. */
function inPieces(bytes: Uint8Array): Uint8Array[] {
  const pieceBytes = 100;
  return Array.from({ length: Math.ceil(bytes.length / pieceBytes) }, (_, number) =>
    bytes.subarray(number * pieceBytes, (number + 1) * pieceBytes),
  );
}
