// Implements `RaftStorage`, the disk as the protocol machine sees it, on top of a `Log` from `@grp/storage`. When a
// server starts, `openRaftStorage` scans the log and returns the state to start from, together with a `LogStorage`. The
// `Replica` then calls that object to write entries and the hard state, and to save, send and install snapshots.
//
// The "hard state" is Raft's term and vote. The log returns a "ticket", a sequence number, for each change, and its
// event `durable` reports up to which ticket the changes are synced. `Damage` is the corruption found at startup.
//
// Three things make this more than a thin adapter:
// - Backpressure. The log refuses changes while it is full or busy. All changes therefore go through one queue, and are
//   retried in order when the log has room again.
// - Corruption. The machine is shown only the entries before the first corrupt one. The rest stay on disk for as long
//   as possible, because they may be the last good copies in the group (ADR 34). Corrupt entries are overwritten in
//   place when good copies arrive. If the newest snapshot is lost, a "gap" can separate the stored entries from what
//   is left before them, and the machine is shown none of them.
// - Pacing. Snapshots are written with pauses, so that they don't delay requests (ADR 29).
import type {
  Entry as StoredEntry,
  IndexRange,
  Log,
  LogInspection,
  SnapshotInfo as StoredSnapshot,
  SnapshotReader,
  SnapshotWriter,
} from '@grp/storage';
import { isUnreadable } from '@grp/storage/internal';
import { GrpError, type Clock, type Random } from '@grp/core';
import { withResolvers } from '@grp/core/internal';
import { ByteReader, ByteWriter } from '@grp/core/wire';
import type {
  Done,
  LogRange,
  PersistWrite,
  RaftStorage,
  SnapshotPosition,
  SnapshotRange,
} from '../protocol/effects.ts';
import { readDamage, readOrNothing } from './damage.ts';
import { decodeHardState, encodeHardState } from './hard-state.ts';
import { busyRhythm, idleRhythm, Pace, type Rhythm } from './pace.ts';
import type { ConfigurationEntry } from '../protocol/configurations.ts';
import type { TermRun } from '../protocol/log.ts';
import type { Damage, Restored } from '../protocol/state.ts';
import type { SnapshotPieces } from '../state/state-machine.ts';
import {
  entryBytes,
  type Configuration,
  type Entry,
  type HardState,
  type LogIndex,
  type LogPosition,
  type SnapshotInfo,
} from '../protocol/types.ts';
import { readConfiguration, writeConfiguration, type PayloadCodec } from '../protocol/payload.ts';

/** Encoded payloads never change, so the log need not copy them. It need not cache them, because the machine does. */
const appendOptions = { copy: false, cache: false } as const;
/** How many bytes of a snapshot are read at a time to restore the state machine. */
const readBytes = 1_048_576;
/** The size of the pieces from which the state machine is restored. Larger pieces cause longer garbage collections. */
const restorePieceBytes = 65_536;
/** An upper bound for the header and padding that the log adds to each entry. */
const frameBytes = 48;
/** Limits on the newest entries (the "tail") that the scan at startup keeps in memory for the machine. */
const tailEntriesMax = 4_096;
const tailBytesMax = 4_194_304;
/** While entries are being written, a snapshot may use an eighth of the thread's time. */
const snapshotRhythm = busyRhythm(1 / 8);
/** If the log outgrows a running snapshot by more than this, the snapshot may use half of the thread's time. */
const leadBytesMax = 4_194_304;
/** The first field of a snapshot's metadata, which is followed by the snapshot's id and configuration. */
const metadataVersion = 1;

interface StoragePorts {
  /** Converts the content of entries to and from bytes. */
  readonly payloads: PayloadCodec;
  readonly random: Random;
  /** Used to pace snapshots. Without a clock, they are written at full speed. */
  readonly clock?: Clock;
}

export interface OpenedStorage {
  readonly storage: LogStorage;
  /** The state to start from, or undefined if this is the server's first start. */
  readonly restored: Restored | undefined;
  /** The snapshot's content, for the state machine, in pieces. */
  readonly snapshot: AsyncIterable<Uint8Array> | undefined;
}

/** Scans an open log, and returns the server's storage together with the state and the snapshot to start from. */
export async function openRaftStorage(log: Log, ports: StoragePorts): Promise<OpenedStorage> {
  const { found, restored } = await readStored(log, ports.payloads);
  const hasGap = found.base.index !== log.entries.firstIndex - 1;
  // An entry that the log considers intact may still fail to read or decode. Treat it and those after it as corrupt.
  const undecodable =
    found.last < lastBeforeCorruption(log) ? [{ from: found.last + 1, to: lastBeforeCorruption(log) }] : [];
  const corrupt = hasGap ? [] : [...undecodable, ...(log.recovered.damage?.corrupt ?? [])];
  const storage = new LogStorage(log, { ...ports, shown: found, restored, hasGap, corrupt });
  return { storage, restored, snapshot: restored?.snapshot && readPieces(log, restored.snapshot.id) };
}

/**
 * Scans a log without changing it. Returns its usable entries as `found`, which are those before the first corrupt
 * entry, and the state with which its server would start as `restored`.
 */
export async function readStored(log: LogInspection, payloads: PayloadCodec) {
  // `compacted` is the position just before the first stored entry.
  const { damage, compacted, snapshot, hardState, commitHint: commit } = log.recovered;
  const info = snapshot && readInfo(snapshot);
  // If the log was compacted beyond the surviving snapshot, a newer snapshot is lost and the entries cannot be used.
  const isReachable = compacted.index <= (info?.index ?? 0);
  const base: LogPosition = isReachable ? compacted : { index: info?.index ?? 0, term: info?.term ?? 0 };
  const { configurations, ...found } = await scan(
    log,
    base,
    isReachable ? lastBeforeCorruption(log) : base.index,
    payloads,
  );
  const isNew = hardState === undefined && damage === undefined && found.last === 0 && info === undefined;
  if (isNew) return { found, restored: undefined };

  const restored: Restored = {
    hardState: decodeHardState(hardState).hardState,
    log: found,
    configurations,
    snapshot: info,
    commit,
    damage: await readDamage(log, { index: found.last, term: found.runs.at(-1)?.term ?? base.term }),
  };
  return { found, restored };
}

/** A queued change to the log. */
interface Change {
  /** Makes the change, and returns the log's ticket for it. It is called again if the log was full or busy. */
  readonly make: () => number;
  /** Called when the change is synced, or with the reason why it failed. */
  readonly done: (failure?: string) => void;
}

/** The storage of one server. Create it with `openRaftStorage`. */
export class LogStorage implements RaftStorage {
  readonly #log: Log;
  readonly #payloads: PayloadCodec;
  readonly #random: Random;
  readonly #clock: Clock | undefined;
  /**
   * The part of the stored log that the machine has been shown. Entries outside it are "hidden": they are corrupt, or
   * follow a corrupt entry or a lost snapshot. `#repair` extends this part, and `#dropDamaged` removes the hidden
   * entries. From then on, this field is undefined, because the machine and the disk have the same log.
   */
  #shown: { readonly base: LogPosition; last: LogIndex } | undefined;
  /** The entries that were unreadable at startup and can be repaired in place. */
  readonly #corrupt: readonly IndexRange[];
  /**
   * Whether the stored entries follow a lost snapshot. This is determined once, at startup, because later compactions
   * also move the log's first index.
   */
  readonly #hasGap: boolean;
  #hardState: HardState;
  /**
   * `#damage` and `#configuration` are included in every write of the hard state, so that they survive the loss of
   * entries. `#damage` is undefined if there was no corruption, or once the server has recovered from it.
   */
  #damage: Damage | undefined;
  #configuration: ConfigurationEntry | undefined;
  /** The queue of changes that the log has not accepted yet, oldest first. */
  readonly #queue: Change[] = [];
  /** The changes that the log has accepted but not yet synced, in the order of their tickets. */
  readonly #unsynced: { readonly ticket: number; readonly done: Change['done'] }[] = [];
  /** The snapshot that is being received from the leader. */
  #arriving: { readonly id: string; readonly writer: SnapshotWriter } | undefined;
  /** The reader of the snapshot that was last sent to a follower. It stays open between chunks. */
  #reader: { readonly id: string; readonly reader: SnapshotReader } | undefined;
  readonly #unsubscribe: () => void;
  /** Whether `hurry` was called since the last snapshot began. */
  #isHurried = false;
  /** The total size of the entries passed to `persist`. The pacing of snapshots uses it to measure the load. */
  #loggedBytes = 0;
  /** Called when the disk is nearly full, and when there is space again. */
  onSpace: (isLow: boolean) => void = () => {};
  /** Called when a local or received snapshot could not be saved for an operational reason, such as a full disk. */
  onUnsaved: (error: GrpError) => void = () => {};
  /**
   * Called when the entry at `index` turns out to be unreadable. Without an index, the newest snapshot is unreadable.
   */
  onDamage: (error: GrpError, index?: LogIndex) => void = () => {};

  constructor(
    log: Log,
    options: StoragePorts & {
      readonly shown: { readonly base: LogPosition; readonly last: LogIndex };
      readonly restored?: Restored | undefined;
      readonly hasGap?: boolean;
      readonly corrupt?: readonly IndexRange[];
    },
  ) {
    const { hardState = { term: 0, vote: undefined }, damage } = options.restored ?? {};
    this.#hardState = hardState;
    this.#damage = damage?.log === true || damage?.hardState === true ? damage : undefined;
    // `committed` is set if more than a torn last write was lost. The server then doesn't call `saveConfiguration` at
    // startup, so carry over the stored configuration.
    if (damage?.committed !== undefined) this.#configuration = decodeHardState(log.recovered.hardState).configuration;
    this.#log = log;
    this.#payloads = options.payloads;
    this.#random = options.random;
    this.#clock = options.clock;
    const { base, last } = options.shown;
    this.#shown = { base, last };
    this.#corrupt = options.corrupt ?? [];
    this.#hasGap = options.hasGap ?? false;
    this.#unsubscribe = log.on((event) => {
      if (event.type === 'durable') {
        while ((this.#unsynced[0]?.ticket ?? Infinity) <= event.ticket) this.#unsynced.shift()?.done();
      } else if (event.type === 'failed') {
        for (const { done } of this.#unsynced.splice(0)) done(event.error.message);
      } else if (event.type === 'full') this.onSpace(true);
      else {
        // The event `room`: the log accepts changes again.
        this.#drainQueue();
        if (this.#queue.length === 0) this.onSpace(false);
      }
    });
  }

  /** Repairs what it can in place, then resets or truncates the log, and then appends the remaining entries. */
  persist(write: PersistWrite, done: (failure?: string) => void): void {
    const { truncateFrom, reset, entries, hardState, commit } = write;
    const log = this.#log;
    let pieces: readonly (readonly StoredEntry[])[] | undefined;
    let ticket = 0;
    for (const entry of entries) this.#loggedBytes += entryBytes(entry);
    // A large write is appended in several pieces. If the log is full or busy, the function below runs again later, and
    // `next` makes it resume at the first piece that was not accepted.
    let next = 0;
    this.#enqueue(() => {
      const fresh = this.#shown === undefined ? entries : this.#repair(write);
      pieces ??= inPieces(fresh, this.#payloads, log.entryBytesMax);
      if (next === 0) {
        // The hidden entries have to go before an append, a truncation or a reset. Any other write keeps them.
        if (fresh.length > 0 || truncateFrom !== undefined || reset !== undefined) this.#dropDamaged();
        if (reset !== undefined) log.reset(reset);
        if (truncateFrom !== undefined && truncateFrom <= log.entries.lastIndex) log.truncate(truncateFrom);
        log.hintCommit(commit); // after the truncation, so that the hint never covers removed entries
        ticket = log.append(pieces[0] ?? [], hardState && this.#encode(hardState), appendOptions);
        this.#hardState = hardState ?? this.#hardState;
        next = 1;
      }
      for (; next < pieces.length; next++) ticket = log.append(pieces[next] ?? [], undefined, appendOptions);
      return ticket;
    }, done);
  }

  readLog({ from, to, bytesMax }: LogRange, done: Done<readonly Entry[]>): void {
    const { entries } = this.#log;
    const isShown = from <= (this.#shown?.last ?? Infinity);
    const read = from < entries.firstIndex ? Promise.resolve([]) : entries.read(from, to, bytesMax);
    read.then(
      (stored) => {
        const decoded = decodeAll(stored, this.#payloads);
        done(decoded.length === 0 ? undefined : decoded);
      },
      (cause: unknown) => {
        // The hidden part of the log is already known to be damaged, so a failure to read it is not reported again.
        if (isUnreadable(cause) && isShown) this.onDamage(cause, from);
        done(undefined);
      },
    );
  }

  compact(through: LogIndex): void {
    this.#enqueue(() => this.#log.compact(through));
  }

  /** Removes all traces of the corruption: the hidden entries, the log's own record (`settle`), and our note of it. */
  recovered(): void {
    this.#enqueue(() => {
      this.#dropDamaged();
      const ticket = this.#log.settle();
      if (this.#damage === undefined) return ticket;
      this.#damage = undefined;
      return this.#log.append([], this.#encode(this.#hardState));
    });
  }

  /** Copies the newest configuration into the hard state, so that the voters stay known if the log becomes corrupt. */
  saveConfiguration({ index, configuration }: ConfigurationEntry): void {
    const isFirst = this.#configuration === undefined;
    if (isFirst && configuration.voters.length === 0) return;
    this.#configuration = { index, configuration };

    // The first call skips the write if the same configuration is already stored, or if the server is new and has no
    // term yet. A new server's configuration is written together with the first term.
    const stored = decodeHardState(this.#log.recovered.hardState).configuration;
    if (isFirst && (stored === undefined ? this.#hardState.term === 0 : stored.index === index)) return;
    this.#enqueue(() => this.#log.append([], this.#encode(this.#hardState)));
  }

  saveSnapshot(
    position: SnapshotPosition,
    pieces: SnapshotPieces,
    done: (snapshot: SnapshotInfo | undefined, bug?: unknown) => void,
  ): void {
    const { index, term, configuration } = position;
    const id = `${index}-${term}-${this.#random.nextU32().toString(36)}${this.#random.nextU32().toString(36)}`;
    const writer = this.#createSnapshot({ id, index, term, configuration });
    const clock = this.#isHurried ? undefined : this.#clock;
    this.#isHurried = false;
    writeAll(writer, clock === undefined ? pieces : withPauses(pieces, clock, this.#paceOf(writer, clock))).then(
      // A newer snapshot may have arrived from the leader meanwhile.
      () =>
        done(latestId(this.#log) === id ? { id, index, term, configuration, sizeBytes: writer.sizeBytes } : undefined),
      (cause: unknown) => {
        writer.abort().catch(() => {});
        if (cause instanceof GrpError) this.onUnsaved(cause);
        done(undefined, cause instanceof GrpError ? undefined : cause);
      },
    );
  }

  /** Writes the running snapshot and the next one at full speed, because a caller is waiting for a snapshot. */
  hurry(): void {
    this.#isHurried = true;
  }

  readSnapshot({ id, offset, bytesMax }: SnapshotRange, done: Done<Uint8Array>): void {
    this.#readChunk(id, offset, bytesMax).then(done, (cause: unknown) => {
      if (isUnreadable(cause) && latestId(this.#log) === id) this.onDamage(cause);
      done(undefined);
    });
  }

  saveChunk(snapshot: SnapshotInfo, offset: number, bytes: Uint8Array, done: (isSaved: boolean) => void): void {
    const { id } = snapshot;
    if (offset === 0) {
      this.#arriving?.writer.abort().catch(() => {});
      this.#arriving = { id, writer: this.#createSnapshot(snapshot) };
    }
    const arriving = this.#arriving;
    if (arriving?.id !== id || arriving.writer.sizeBytes !== offset) return queueMicrotask(() => done(false));
    arriving.writer.write(bytes).then(
      () => done(true),
      (cause: unknown) => {
        if (cause instanceof GrpError && this.#arriving === arriving) this.onUnsaved(cause);
        done(false);
      },
    );
  }

  installSnapshot(snapshot: SnapshotInfo, done: Done<SnapshotPieces>): void {
    this.#install(snapshot).then(done, (cause: unknown) => {
      if (cause instanceof GrpError) this.onUnsaved(cause);
      done(undefined);
    });
  }

  /** Stops using the log. Its owner must close it. */
  close(): void {
    this.#unsubscribe();
    this.#reader?.reader.close();
    this.#reader = undefined;
    this.#unsynced.length = 0;
    this.#queue.length = 0;
  }

  /** Creates the pacing for one snapshot, which adapts to the entries that are written meanwhile. */
  #paceOf(writer: SnapshotWriter, clock: Clock): Pace {
    const loggedBefore = this.#loggedBytes;
    const rhythm = (isBusy: boolean): Rhythm | undefined => {
      if (this.#isHurried) return undefined;
      // Only a finished snapshot shortens the log, so the snapshot must be written faster than the log grows.
      const isBehind = this.#loggedBytes - loggedBefore > writer.sizeBytes + leadBytesMax;
      return isBusy && !isBehind ? snapshotRhythm : idleRhythm;
    };
    return new Pace(clock, () => this.#loggedBytes, rhythm);
  }

  #createSnapshot({ id, index, term, configuration }: Omit<SnapshotInfo, 'sizeBytes'>): SnapshotWriter {
    return this.#log.snapshots.create({ index, term, metadata: writeMetadata(id, configuration) });
  }

  /**
   * Commits the received snapshot, and then empties the log. Returns the snapshot's content, or undefined if the
   * snapshot is incomplete or a newer one exists. If the server crashes between the two steps and the log doesn't
   * match the snapshot, `openLog` empties the log at the next start.
   */
  async #install({ id, index, term, sizeBytes }: SnapshotInfo): Promise<SnapshotPieces | undefined> {
    const arriving = this.#arriving;
    this.#arriving = undefined;
    if (arriving?.id !== id) return undefined;
    if (arriving.writer.sizeBytes !== sizeBytes) {
      await arriving.writer.abort();
      return undefined;
    }
    await arriving.writer.commit();
    if (latestId(this.#log) !== id) return undefined;
    const emptied = withResolvers<void>();
    this.#enqueue(
      () => {
        if (this.#shown !== undefined) this.#noteDamage();
        const ticket = this.#log.reset({ index, term });
        this.#shown = undefined;
        return ticket;
      },
      (failure) => (failure === undefined ? emptied.resolve() : emptied.reject(new Error(failure))),
    );
    await emptied.promise;
    return readPieces(this.#log, id);
  }

  async #readChunk(id: string, offset: number, bytesMax: number): Promise<Uint8Array | undefined> {
    if (this.#reader?.id !== id) {
      if (latestId(this.#log) !== id) return undefined;
      const reader = await this.#log.snapshots.open();
      if (readMetadata(reader.info)?.id !== id) {
        reader.close();
        return undefined;
      }
      this.#reader?.reader.close();
      this.#reader = { id, reader };
    }
    return bytesMax === 0 ? new Uint8Array(0) : this.#reader.reader.read(offset, bytesMax);
  }

  /**
   * Uses the entries of a write to repair the hidden part of the log, and returns those that still have to be appended.
   * Corrupt entries are overwritten in place. Unlike a truncation, this keeps the entries after them, which may exist
   * on no other server. It is safe to call this again after the log has refused a write.
   */
  #repair({ entries, truncateFrom, reset, repairThrough = 0 }: PersistWrite): readonly Entry[] {
    const log = this.#log;
    const shown = this.#shown;
    if (shown === undefined || this.#corrupt.length === 0 || truncateFrom !== undefined || reset !== undefined) {
      return entries;
    }

    // Find out how far the write equals what the disk originally held. The protocol has proven this up to
    // `repairThrough`. Also, if an entry has the same term as the stored one, all earlier entries match (log matching).
    const matching = entries.findLast(({ index, term }) => log.entries.term(index) === term)?.index ?? 0;
    const through = Math.min(Math.max(matching, repairThrough), log.entries.lastIndex);
    const same = entries.filter(({ index }) => index > shown.last && index <= through);
    const corrupt = same.filter(({ index }) => this.#corrupt.some(({ from, to }) => from <= index && index <= to));
    for (const piece of corrupt.length > 0 ? inPieces(corrupt, this.#payloads, log.entryBytesMax) : []) {
      log.repair(piece);
      shown.last = (piece.at(-1) as StoredEntry).index;
    }

    // The other matching entries are intact on disk, so they only have to be shown.
    shown.last = same.at(-1)?.index ?? shown.last;
    return entries.filter(({ index }) => index > shown.last);
  }

  /** Removes the hidden entries, so that the stored log ends where the machine's log does. */
  #dropDamaged(): void {
    const shown = this.#shown;
    const { entries } = this.#log;
    if (shown === undefined) return;
    this.#noteDamage();
    if (this.#hasGap) this.#log.reset(shown.base);
    else if (entries.lastIndex > shown.last) this.#log.truncate(shown.last + 1);
    // This must come last. If a full disk refuses the reset or the truncation, the retry still needs `#shown`.
    this.#shown = undefined;
  }

  /**
   * Records the damage in the hard state. Call it before removing corrupt entries, which are the only other evidence.
   */
  #noteDamage(): void {
    if (this.#damage !== undefined) this.#log.append([], this.#encode(this.#hardState));
  }

  #encode(hardState: HardState): Uint8Array {
    return encodeHardState({ hardState, damage: this.#damage, configuration: this.#configuration });
  }

  /**
   * Makes a change to the log, immediately if possible. If earlier changes are waiting for room, it waits behind them.
   */
  #enqueue(make: Change['make'], done: Change['done'] = () => {}): void {
    this.#queue.push({ make, done });
    if (this.#queue.length === 1) this.#drainQueue();
  }

  /** Makes the queued changes in order, until the log is full or busy. The log's event `room` resumes the work. */
  #drainQueue(): void {
    while (this.#queue.length > 0) {
      const { make, done } = this.#queue[0] as Change;
      try {
        this.#unsynced.push({ ticket: make(), done });
      } catch (cause) {
        if (!(cause instanceof GrpError)) throw cause;
        if (cause.code === 'STORAGE_FULL' || cause.code === 'STORAGE_BUSY') return;
        queueMicrotask(() => done(cause.message));
      }
      this.#queue.shift();
    }
  }
}

/**
 * Encodes entries, and splits them into pieces that each take one append. The log consists of segment files, and
 * never has room for more than one segment at a time, so callers limit a piece to the largest allowed entry size.
 */
function inPieces(entries: readonly Entry[], payloads: PayloadCodec, bytesMax = readBytes): StoredEntry[][] {
  let piece: StoredEntry[] = [];
  const pieces = [piece];
  let bytes = 0;
  for (const entry of entries) {
    const payload = payloads.encode(entry.payload);
    bytes += frameBytes + payload.length;
    if (bytes > bytesMax && piece.length > 0) {
      piece = [];
      pieces.push(piece);
      bytes = frameBytes + payload.length;
    }
    piece.push({ index: entry.index, term: entry.term, payload });
  }
  return pieces;
}

/** Reads the entries after `base`, up to `end` or the first corrupt one. */
async function scan(log: LogInspection, base: LogPosition, end: LogIndex, payloads: PayloadCodec) {
  const runs: TermRun[] = [];
  const configurations: ConfigurationEntry[] = [];
  let tail: Entry[] = [];
  let last = base.index;
  while (last < end) {
    const read = decodeAll(await readOrNothing(log, last + 1, end), payloads);
    if (read.length === 0) break;
    for (const { index, term, payload } of read) {
      if (runs.at(-1)?.term !== term) runs.push({ from: index, term });
      if (payload.type === 'configuration') configurations.push({ index, configuration: payload.configuration });
    }
    tail = tailOf([...tail, ...read]);
    last += read.length;
  }
  return { base, runs, last, tail, configurations };
}

/** Returns the newest entries, up to `tailEntriesMax` entries or about `tailBytesMax` bytes. */
function tailOf(entries: readonly Entry[]): Entry[] {
  let from = entries.length;
  let bytes = 0;
  while (from > 0 && entries.length - from < tailEntriesMax && bytes < tailBytesMax) {
    bytes += entryBytes(entries[--from] as Entry);
  }
  return entries.slice(from);
}

function lastBeforeCorruption({ recovered }: LogInspection): LogIndex {
  const { damage, lastIndex } = recovered;
  return Math.min(lastIndex, (damage?.corrupt[0]?.from ?? Infinity) - 1);
}

/** Decodes stored entries, and stops before the first one that cannot be decoded. */
function decodeAll(stored: Awaited<ReturnType<Log['entries']['read']>>, payloads: PayloadCodec): Entry[] {
  const entries: Entry[] = [];
  for (const { index, term, payload: bytes } of stored) {
    const payload = payloads.decode(bytes);
    if (payload === undefined) break;
    entries.push({ index, term, payload });
  }
  return entries;
}

/** Reads the content of a snapshot piece by piece, so that it is never in memory as a whole. */
async function* readPieces(log: Log, id: string): AsyncGenerator<Uint8Array, void, void> {
  const reader = await log.snapshots.open();
  try {
    if (readMetadata(reader.info)?.id !== id) throw new Error('another snapshot has taken its place');
    for (let offset = 0; offset < reader.info.sizeBytes;) {
      // The storage reads and checks a whole chunk, however little is asked for.
      const chunk = await reader.read(offset, readBytes);
      for (let at = 0; at < chunk.length; at += restorePieceBytes) yield chunk.subarray(at, at + restorePieceBytes);
      offset += chunk.length;
    }
  } finally {
    reader.close();
  }
}

/** Returns the configuration that is stored in a snapshot's metadata. */
export function configurationOf(stored: StoredSnapshot): Configuration {
  return readInfo(stored).configuration;
}

function readInfo(stored: StoredSnapshot): SnapshotInfo {
  const label = readMetadata(stored);
  if (label === undefined) throw new Error('the label of the snapshot is of another version');
  const { index, term, sizeBytes } = stored;
  return { ...label, index, term, sizeBytes };
}

function latestId(log: Log): string | undefined {
  const { latest } = log.snapshots;
  return latest === undefined ? undefined : readMetadata(latest)?.id;
}

async function writeAll(writer: SnapshotWriter, pieces: SnapshotPieces): Promise<void> {
  for await (const piece of pieces) await writer.write(piece);
  await writer.commit();
}

/** Passes on the pieces of a snapshot, and pauses between them in proportion to the time that producing them took. */
async function* withPauses(pieces: SnapshotPieces, clock: Clock, pace: Pace): AsyncGenerator<Uint8Array, void, void> {
  // An asynchronous source may spend its time waiting instead of blocking the thread, so cap what is counted as work.
  const workMsMax = Symbol.asyncIterator in pieces ? idleRhythm.workMs : Infinity;
  let from = clock.now();
  for await (const piece of pieces) {
    const workedMs = Math.min(clock.now() - from, workMsMax);
    yield piece;
    await pace.after(workedMs);
    from = clock.now();
  }
}

function writeMetadata(id: string, configuration: Configuration): Uint8Array {
  const writer = new ByteWriter(256).varint(metadataVersion).text(id);
  writeConfiguration(writer, configuration);
  return writer.finish();
}

/** Returns a snapshot's id and configuration, or undefined if the metadata is malformed or of another version. */
function readMetadata({ metadata }: { readonly metadata: Uint8Array }) {
  const reader = new ByteReader(metadata);
  if (reader.varint() !== metadataVersion) return undefined;
  const label = { id: reader.text(), configuration: readConfiguration(reader) };
  return reader.isBroken ? undefined : label;
}
