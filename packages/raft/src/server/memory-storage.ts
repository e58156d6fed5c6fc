import type {
  Done,
  LogRange,
  PersistWrite,
  RaftStorage,
  SnapshotPosition,
  SnapshotRange,
} from '../protocol/effects.ts';
import { joined } from '@grp/core/internal';
import type { SnapshotPieces } from '../state/state-machine.ts';
import type { Entry, LogIndex, SnapshotInfo } from '../protocol/types.ts';

/**
 * A `RaftStorage` for tests and demonstrations. It keeps everything in memory, so all data is lost when the process
 * ends. A server that uses it must therefore take a new id after each restart.
 */
export class MemoryStorage implements RaftStorage {
  /** The index just before the first of `#entries`. */
  #base: LogIndex = 0;
  #entries: Entry[] = [];
  #snapshot: { readonly info: SnapshotInfo; readonly bytes: Uint8Array } | undefined;
  /** The chunks of the snapshot that is being received from the leader. */
  #arriving: Uint8Array[] = [];
  /** Counts the snapshots, to give each a unique id. */
  #count = 0;
  readonly #later: (callback: () => void) => void;

  /** @param later runs a callback after the current call has returned, for example `queueMicrotask` */
  constructor(later: (callback: () => void) => void) {
    this.#later = later;
  }

  persist({ truncateFrom, reset, entries }: PersistWrite, done: (failure?: string) => void): void {
    if (reset !== undefined) this.#empty(reset.index);
    if (truncateFrom !== undefined) this.#entries.length = Math.max(0, truncateFrom - this.#base - 1);
    this.#entries.push(...entries);
    this.#later(done);
  }

  readLog({ from, to }: LogRange, done: Done<readonly Entry[]>): void {
    const entries = from <= this.#base ? [] : this.#entries.slice(from - this.#base - 1, to - this.#base);
    this.#later(() => done(entries.length === 0 ? undefined : entries));
  }

  compact(through: LogIndex): void {
    this.#entries.splice(0, through - this.#base);
    this.#base = through;
  }

  recovered(): void {}

  saveSnapshot(
    { index, term, configuration }: SnapshotPosition,
    pieces: SnapshotPieces,
    done: (snapshot: SnapshotInfo | undefined, bug?: unknown) => void,
  ): void {
    const id = `${index}-${term}-${++this.#count}`;
    joinPieces(pieces).then(
      (bytes) => {
        const info = { id, index, term, configuration, sizeBytes: bytes.length };
        if ((this.#snapshot?.info.index ?? 0) < index) this.#snapshot = { info, bytes };
        done(this.#snapshot?.info === info ? info : undefined);
      },
      (bug: unknown) => done(undefined, bug),
    );
  }

  readSnapshot({ id, offset, bytesMax }: SnapshotRange, done: Done<Uint8Array>): void {
    const snapshot = this.#snapshot;
    this.#later(() => done(snapshot?.info.id === id ? snapshot.bytes.slice(offset, offset + bytesMax) : undefined));
  }

  saveChunk(_: SnapshotInfo, offset: number, bytes: Uint8Array, done: (isSaved: boolean) => void): void {
    if (offset === 0) this.#arriving = [];
    this.#arriving.push(bytes);
    this.#later(() => done(true));
  }

  installSnapshot(info: SnapshotInfo, done: Done<SnapshotPieces>): void {
    const bytes = joined(this.#arriving.splice(0));
    const isWhole = bytes.length === info.sizeBytes;
    if (isWhole) {
      this.#snapshot = { info, bytes };
      this.#empty(info.index);
    }
    this.#later(() => done(isWhole ? [bytes] : undefined));
  }

  #empty(base: LogIndex): void {
    this.#base = base;
    this.#entries = [];
  }
}

async function joinPieces(pieces: SnapshotPieces): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  for await (const piece of pieces) parts.push(piece);
  return joined(parts);
}
