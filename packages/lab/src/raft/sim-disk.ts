import { below, chance, fraction, type Clock, type Millis, type Random } from '@grp/core';
import { joined } from '@grp/core/wire';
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

/** An operation of a disk. */
export type DiskOperation =
  | { readonly type: 'persist'; readonly write: PersistWrite }
  | {
      readonly type: 'snapshot';
      readonly snapshot: SnapshotInfo;
      readonly bytes: Uint8Array;
      readonly empties: boolean;
    }
  | { readonly type: 'compact'; readonly through: number }
  | { readonly type: 'recovered' };

/** The contents of a server's directory. */
export class DiskImage {
  hardState: HardState = { term: 0, vote: undefined };
  base: LogPosition = { index: 0, term: 0 };
  entries: Entry[] = [];
  snapshot: { readonly info: SnapshotInfo; readonly bytes: Uint8Array } | undefined;
  commit = 0;
  /** Reported at each start until the server has recovered. */
  damage = { log: false, hardState: false };

  get last(): number {
    return this.base.index + this.entries.length;
  }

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

  cutFrom(index: number): void {
    this.entries.length = Math.max(0, Math.min(this.entries.length, index - this.base.index - 1));
  }

  #persist({ truncateFrom, reset, entries, hardState, commit }: PersistWrite): void {
    if (hardState !== undefined) this.hardState = hardState;
    if (reset !== undefined) {
      this.base = reset;
      this.entries = [];
    }
    if (truncateFrom !== undefined) this.cutFrom(truncateFrom);
    // Entries after a lost write do not fit, and the log ends before them when it is read.
    for (const entry of entries) if (entry.index === this.last + 1) this.entries.push(entry);
    this.commit = commit;
  }

  #compact(through: number): void {
    const count = through - this.base.index;
    if (count <= 0) return;
    const last = this.entries[count - 1];
    if (last === undefined) return; // after a lost write
    this.base = { index: last.index, term: last.term };
    this.entries.splice(0, count);
  }
}

/** The disk of a server. It survives crashes, but may lose writes that were not durable yet. */
export class SimDisk {
  readonly image = new DiskImage();
  #hasRun = false;

  /**
   * Decides which writes survive a crash that were not durable: some of the first ones, and perhaps a part of the
   * next.
   */
  crash(open: readonly DiskOperation[], kind: 'process' | 'host', random: Random): void {
    // The kernel still writes the data of a killed process.
    const keepsAll = kind === 'process' && chance(random, 0.7);
    const kept = keepsAll ? open.length : below(random, open.length + 1);
    for (const operation of open.slice(0, kept)) this.image.do(operation);
    const torn = open[kept];
    if (torn?.type === 'persist' && chance(random, 0.6)) this.#tear(torn.write, random);
  }

  /** Corrupts acknowledged entries at the end while the server is down. Sometimes, everything is unreadable. */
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

  /** Corruption that is not noticed, as in a log that mistakes corrupt entries for an incomplete last write. */
  rotUnnoticed(count: number): void {
    this.image.cutFrom(this.image.last + 1 - count);
  }

  /** The data that the server reads when it starts. A random number of the last entries is in memory. */
  restore(random: Random): Restored | undefined {
    const { image } = this;
    if (!this.#hasRun) {
      this.#hasRun = true;
      return undefined;
    }
    const { base, entries, hardState, commit, last, damage } = image;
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

  #tear(write: PersistWrite, random: Random): void {
    const entries = write.entries.slice(0, below(random, write.entries.length + 1));
    const { hardState, ...rest } = write;
    const isHardStateThere = hardState !== undefined && chance(random, 0.5);
    this.image.do({ type: 'persist', write: { ...rest, entries, ...(isHardStateThere && { hardState }) } });
    // An incomplete frame looks like a corrupt one that was acknowledged. A missing frame does not.
    if (chance(random, 0.7)) this.image.damage = { ...this.image.damage, log: true };
  }
}

/** Faults of a disk. */
export interface DiskFaults {
  /** Each sync takes up to this much longer. */
  readonly slowMs?: Millis;
  /** Syncs never end. */
  readonly hangs?: boolean;
  /** The next sync fails and loses its writes. */
  readonly fails?: boolean;
}

interface Open {
  readonly operation: DiskOperation;
  readonly done: (failure?: string) => void;
}

export interface SimStorageOptions {
  readonly disk: SimDisk;
  readonly clock: Clock;
  readonly random: Random;
  readonly name: string;
  /** Called after each sync, before the server knows of it. True: the server crashes now. */
  readonly diesAfterSync?: () => boolean;
}

/** The disk of one process of a server. Syncs run one at a time, and each one stores all waiting writes. */
export class SimStorage implements RaftStorage {
  readonly #options: SimStorageOptions;
  /** The data that this process reads, durable or not. */
  readonly #view = new DiskImage();
  #open: Open[] = [];
  #isSyncing = false;
  #faults: DiskFaults = {};
  #snapshotNumber = 0;
  #staging: { readonly id: string; readonly bytes: Uint8Array; size: number } | undefined;

  constructor(options: SimStorageOptions) {
    this.#options = options;
    this.#view.copy(options.disk.image);
  }

  /** The log as this server reads it, whether it is durable or not. */
  get entries(): readonly Entry[] {
    return this.#view.entries;
  }

  /** Writes that may be lost in a crash. */
  get open(): readonly DiskOperation[] {
    return this.#open.map(({ operation }) => operation);
  }

  setTrouble(faults: DiskFaults): void {
    this.#faults = faults;
    this.#sync();
  }

  persist(write: PersistWrite, done: (failure?: string) => void): void {
    this.#do({ type: 'persist', write }, done);
  }

  readLog(
    { from, to, bytesMax }: Parameters<RaftStorage['readLog']>[0],
    done: (entries: readonly Entry[] | undefined) => void,
  ): void {
    this.#later(0.5, () => {
      const { base, entries } = this.#view;
      const start = from - base.index - 1;
      const end = to - base.index;
      if (start < 0 || end > entries.length) return done(undefined);
      // About forty bytes for each entry. The number must be limited, but need not be exact.
      return done(entries.slice(start, Math.min(end, start + Math.max(1, Math.floor(bytesMax / 64)))));
    });
  }

  compact(through: number): void {
    this.#do({ type: 'compact', through }, () => {});
  }

  recovered(): void {
    this.#do({ type: 'recovered' }, () => {});
  }

  saveSnapshot(
    position: Parameters<RaftStorage['saveSnapshot']>[0],
    pieces: SnapshotPieces,
    done: (snapshot: SnapshotInfo | undefined) => void,
  ): void {
    const { index, term, configuration } = position;
    const id = `${this.#options.name}-${index}-${term}-${this.#snapshotNumber++}-${below(this.#options.random, 65_536)}`;
    const drawing = (pieces as Iterable<Uint8Array>)[Symbol.iterator]();
    const drawn: Uint8Array[] = [(drawing.next() as IteratorYieldResult<Uint8Array>).value];
    // The other pieces are read later, when more commands have been applied. If a newer snapshot was installed
    // meanwhile, this one must not replace it.
    this.#later(5, () => {
      for (let next = drawing.next(); next.done !== true; next = drawing.next()) drawn.push(next.value);
      const bytes = joined(drawn);
      const snapshot = { id, index, term, configuration, sizeBytes: bytes.length };
      if ((this.#view.snapshot?.info.index ?? 0) >= index) return done(undefined);
      return this.#do({ type: 'snapshot', snapshot, bytes, empties: false }, (failure) =>
        done(failure === undefined ? snapshot : undefined),
      );
    });
  }

  readSnapshot(
    { id, offset, bytesMax }: Parameters<RaftStorage['readSnapshot']>[0],
    done: (bytes: Uint8Array | undefined) => void,
  ): void {
    this.#later(0.5, () => {
      const { snapshot } = this.#view;
      done(snapshot?.info.id === id ? snapshot.bytes.slice(offset, offset + bytesMax) : undefined);
    });
  }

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

  installSnapshot(snapshot: SnapshotInfo, done: (pieces: SnapshotPieces | undefined) => void): void {
    const staging = this.#staging;
    this.#staging = undefined;
    const isWhole = staging?.id === snapshot.id && staging.size === snapshot.sizeBytes;
    if (!isWhole) return this.#later(0.5, () => done(undefined));
    const { bytes } = staging;
    return this.#do({ type: 'snapshot', snapshot, bytes, empties: true }, (failure) =>
      done(failure === undefined ? inPieces(bytes) : undefined),
    );
  }

  #do(operation: DiskOperation, done: (failure?: string) => void): void {
    this.#view.do(operation);
    this.#open.push({ operation, done });
    this.#sync();
  }

  #sync(): void {
    const { disk, random, diesAfterSync } = this.#options;
    if (this.#isSyncing || this.#open.length === 0 || this.#faults.hangs === true) return;
    this.#isSyncing = true;
    const batch = this.#open.length;
    this.#later(1 + (this.#faults.slowMs ?? 0), () => {
      this.#isSyncing = false;
      if (this.#faults.hangs === true) return;
      const synced = this.#open.splice(0, batch);
      const isFailed = this.#faults.fails === true;
      // After a failed sync, any writes may be on the disk. Here, it is some of the first.
      const kept = isFailed ? below(random, synced.length + 1) : synced.length;
      for (const { operation } of synced.slice(0, kept)) disk.image.do(operation);
      if (isFailed) this.#faults = {};
      if (diesAfterSync?.() === true) return;
      for (const { done } of synced) done(isFailed ? 'the disk failed' : undefined);
      this.#sync();
    });
  }

  #later(spreadMs: Millis, action: () => void): void {
    const { clock, random } = this.#options;
    clock.wakeAt(clock.now() + 0.1 + spreadMs * fraction(random), action);
  }
}

/** Cuts the bytes into random pieces, as when a disk returns them. */
function inPieces(bytes: Uint8Array): Uint8Array[] {
  const pieceBytes = 100;
  return Array.from({ length: Math.ceil(bytes.length / pieceBytes) }, (_, number) =>
    bytes.subarray(number * pieceBytes, (number + 1) * pieceBytes),
  );
}
