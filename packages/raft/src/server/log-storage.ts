import {
  isUnreadable,
  type Entry as StoredEntry,
  type IndexRange,
  type Log,
  type LogInspection,
  type SnapshotInfo as HeldSnapshot,
  type SnapshotReader,
  type SnapshotWriter,
} from '@grp/storage';
import { GrpError, type Clock, type Random } from '@grp/core';
import { withResolvers } from '@grp/core/compat';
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

/** Nothing changes an encoded payload, so the log needs no copy. The machine has its own cache. */
const handedOver = { copy: false, cache: false } as const;
const readBytes = 1_048_576;
/** Bytes of a snapshot that the state machine restores at once. More would cause longer garbage collections. */
const restoredBytes = 65_536;
/** The header and padding of an entry in the log, at most. */
const frameBytes = 48;
/** Entries that are kept in memory after a start, and their bytes. */
const tailEntriesMax = 4_096;
const tailBytesMax = 4_194_304;
/** While entries are being written, a snapshot gets an eighth of the time. */
const snapshotRhythm = busyRhythm(1 / 8);
/** How much more than a running snapshot the log may grow. Beyond this, the snapshot gets half of the time. */
const leadBytesMax = 4_194_304;
const metadataVersion = 1;

interface StoragePorts {
  readonly payloads: PayloadCodec;
  readonly random: Random;
  /** Without it, snapshots are written at full speed. */
  readonly clock?: Clock;
}

export interface OpenedStorage {
  readonly storage: LogStorage;
  /** Undefined: this is the first start of the server. */
  readonly restored: Restored | undefined;
  /** The snapshot's content, for the state machine, in pieces. */
  readonly snapshot: AsyncIterable<Uint8Array> | undefined;
}

/** Reads an open log, and returns it as the storage of a server. */
export async function openRaftStorage(log: Log, ports: StoragePorts): Promise<OpenedStorage> {
  const { found, restored } = await readStored(log, ports.payloads);
  const hasGap = found.base.index !== log.entries.firstIndex - 1;
  const undecodable = found.last < endOf(log) ? [{ from: found.last + 1, to: endOf(log) }] : [];
  const corrupt = hasGap ? [] : [...undecodable, ...(log.recovered.damage?.corrupt ?? [])];
  const storage = new LogStorage(log, { ...ports, shown: found, restored, hasGap, corrupt });
  return { storage, restored, snapshot: restored?.snapshot && readPieces(log, restored.snapshot.id) };
}

/** Reads the usable entries of a log, and the state with which its server would start. Writes nothing. */
export async function readStored(log: LogInspection, payloads: PayloadCodec) {
  const { damage, compacted, snapshot, hardState, commitHint: commit } = log.recovered;
  const info = snapshot && readInfo(snapshot);
  // Entries after a lost snapshot cannot be used.
  const isReachable = compacted.index <= (info?.index ?? 0);
  const base: LogPosition = isReachable ? compacted : { index: info?.index ?? 0, term: info?.term ?? 0 };
  const { configurations, ...found } = await scan(log, base, isReachable ? endOf(log) : base.index, payloads);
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

/** A change of the log, which returns its ticket. `done` is called when it is synced, or with the reason of a failure. */
interface Change {
  readonly make: () => number;
  readonly done: (failure?: string) => void;
}

/** A server's disk, on a log of `@grp/storage`. */
export class LogStorage implements RaftStorage {
  readonly #log: Log;
  readonly #payloads: PayloadCodec;
  readonly #random: Random;
  readonly #clock: Clock | undefined;
  /** The part of the log that the machine knows. The rest is corrupt or behind a corrupt entry: see `#repair`. */
  #shown: { readonly base: LogPosition; last: LogIndex } | undefined;
  /** The entries that the start could not read, and that can be repaired in place. */
  readonly #corrupt: readonly IndexRange[];
  /**
   * Whether the log begins after a lost snapshot. It is determined at the start, because later compactions also move
   * the log's first index.
   */
  readonly #hasGap: boolean;
  #hardState: HardState;
  /** These two are stored with the hard state. */
  #damage: Damage | undefined;
  #configuration: ConfigurationEntry | undefined;
  /** Changes that the log has no space for, in order. */
  readonly #blocked: Change[] = [];
  /** Changes that are not synced yet, by ticket. */
  readonly #unsynced: { readonly ticket: number; readonly done: Change['done'] }[] = [];
  #arriving: { readonly id: string; readonly writer: SnapshotWriter } | undefined;
  #reader: { readonly id: string; readonly reader: SnapshotReader } | undefined;
  readonly #cancel: () => void;
  /** Whether `hurry` was called since the last snapshot began. */
  #isHurried = false;
  /** The size of all entries that this object was asked to store. */
  #loggedBytes = 0;
  /** Called when the disk is nearly full, and when there is space again. */
  onSpace: (isLow: boolean) => void = () => {};
  /** Called when a snapshot, also a received one, could not be saved for a reason that is no bug, such as a full disk. */
  onUnsaved: (error: GrpError) => void = () => {};
  /** Called when this entry cannot be read; without an index, the newest snapshot. */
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
    if (damage?.committed !== undefined) this.#configuration = decodeHardState(log.recovered.hardState).configuration;
    this.#log = log;
    this.#payloads = options.payloads;
    this.#random = options.random;
    this.#clock = options.clock;
    const { base, last } = options.shown;
    this.#shown = { base, last };
    this.#corrupt = options.corrupt ?? [];
    this.#hasGap = options.hasGap ?? false;
    this.#cancel = log.on((event) => {
      if (event.type === 'durable') {
        while ((this.#unsynced[0]?.ticket ?? Infinity) <= event.ticket) this.#unsynced.shift()?.done();
      } else if (event.type === 'failed') {
        for (const { done } of this.#unsynced.splice(0)) done(event.error.message);
      } else if (event.type === 'full') this.onSpace(true);
      else {
        this.#makeChanges();
        if (this.#blocked.length === 0) this.onSpace(false);
      }
    });
  }

  persist(write: PersistWrite, done: (failure?: string) => void): void {
    const { truncateFrom, reset, entries, hardState, commit } = write;
    const log = this.#log;
    let pieces: readonly (readonly StoredEntry[])[] | undefined;
    let ticket = 0;
    for (const entry of entries) this.#loggedBytes += entryBytes(entry);
    /** The next piece to append. If the log is full or busy, the change is retried from here. */
    let next = 0;
    this.#change(() => {
      const fresh = this.#shown === undefined ? entries : this.#repair(write);
      pieces ??= inPieces(fresh, this.#payloads, log.entryBytesMax);
      if (next === 0) {
        if (fresh.length > 0 || truncateFrom !== undefined || reset !== undefined) this.#dropDamaged();
        if (reset !== undefined) log.reset(reset);
        if (truncateFrom !== undefined && truncateFrom <= log.entries.lastIndex) log.truncate(truncateFrom);
        log.hintCommit(commit); // after the truncation, so that the hint never covers removed entries
        ticket = log.append(pieces[0] ?? [], hardState && this.#encode(hardState), handedOver);
        this.#hardState = hardState ?? this.#hardState;
        next = 1;
      }
      for (; next < pieces.length; next++) ticket = log.append(pieces[next] ?? [], undefined, handedOver);
      return ticket;
    }, done);
  }

  readLog({ from, to, bytesMax }: LogRange, done: Done<readonly Entry[]>): void {
    const { entries } = this.#log;
    const isShown = from <= (this.#shown?.last ?? Infinity);
    const read = from < entries.firstIndex ? Promise.resolve([]) : entries.read(from, to, bytesMax);
    read.then(
      (found) => {
        const decoded = decodeAll(found, this.#payloads);
        done(decoded.length === 0 ? undefined : decoded);
      },
      (cause: unknown) => {
        if (isUnreadable(cause) && isShown) this.onDamage(cause, from);
        done(undefined);
      },
    );
  }

  compact(through: LogIndex): void {
    this.#change(() => this.#log.compact(through));
  }

  recovered(): void {
    this.#change(() => {
      this.#dropDamaged();
      const ticket = this.#log.settle();
      if (this.#damage === undefined) return ticket;
      this.#damage = undefined;
      return this.#log.append([], this.#encode(this.#hardState));
    });
  }

  /** Stores the newest configuration beside the log, so that no corrupt entry or snapshot hides who votes. */
  saveConfiguration({ index, configuration }: ConfigurationEntry): void {
    const isFirst = this.#configuration === undefined;
    if (isFirst && configuration.voters.length === 0) return;
    this.#configuration = { index, configuration };

    // Skips the write while the server has no term yet, and after a restart with the same configuration.
    const stored = decodeHardState(this.#log.recovered.hardState).configuration;
    if (isFirst && (stored === undefined ? this.#hardState.term === 0 : stored.index === index)) return;
    this.#change(() => this.#log.append([], this.#encode(this.#hardState)));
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

  /** Somebody waits for a snapshot, perhaps with a timeout. So the running one and the next one are written at full speed. */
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
    this.#cancel();
    this.#reader?.reader.close();
    this.#reader = undefined;
    this.#unsynced.length = 0;
    this.#blocked.length = 0;
  }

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
    this.#change(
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
   * Overwrites corrupt entries with their good copies. The entries after them stay, because no other server may have
   * them. By log matching, an entry equals the stored one if it, or a later one of the write, has the stored term.
   * Returns the entries that remain to be appended. It can be called again if the log refuses a write.
   */
  #repair({ entries, truncateFrom, reset, repairThrough = 0 }: PersistWrite): readonly Entry[] {
    const log = this.#log;
    const shown = this.#shown;
    if (shown === undefined || this.#corrupt.length === 0 || truncateFrom !== undefined || reset !== undefined) {
      return entries;
    }

    const matching = entries.findLast(({ index, term }) => log.entries.term(index) === term)?.index ?? 0;
    const through = Math.min(Math.max(matching, repairThrough), log.entries.lastIndex);
    const same = entries.filter(({ index }) => index > shown.last && index <= through);
    const corrupt = same.filter(({ index }) => this.#corrupt.some(({ from, to }) => from <= index && index <= to));
    for (const piece of corrupt.length > 0 ? inPieces(corrupt, this.#payloads, log.entryBytesMax) : []) {
      log.repair(piece);
      shown.last = (piece.at(-1) as StoredEntry).index;
    }

    shown.last = same.at(-1)?.index ?? shown.last;
    return entries.filter(({ index }) => index > shown.last);
  }

  /** Removes the entries that the machine does not know, because they are corrupt or follow a gap. */
  #dropDamaged(): void {
    const shown = this.#shown;
    const { entries } = this.#log;
    if (shown === undefined) return;
    this.#noteDamage();
    if (this.#hasGap) this.#log.reset(shown.base);
    else if (entries.lastIndex > shown.last) this.#log.truncate(shown.last + 1);
    this.#shown = undefined; // last, because a full disk can refuse the reset or the truncation
  }

  #noteDamage(): void {
    if (this.#damage !== undefined) this.#log.append([], this.#encode(this.#hardState));
  }

  #encode(hardState: HardState): Uint8Array {
    return encodeHardState({ hardState, damage: this.#damage, configuration: this.#configuration });
  }

  /** Changes the log, at once or when there is space. Later changes wait for earlier ones. */
  #change(make: Change['make'], done: Change['done'] = () => {}): void {
    this.#blocked.push({ make, done });
    if (this.#blocked.length === 1) this.#makeChanges();
  }

  #makeChanges(): void {
    while (this.#blocked.length > 0) {
      const { make, done } = this.#blocked[0] as Change;
      try {
        this.#unsynced.push({ ticket: make(), done });
      } catch (cause) {
        if (!(cause instanceof GrpError)) throw cause;
        if (cause.code === 'STORAGE_FULL' || cause.code === 'STORAGE_BUSY') return;
        queueMicrotask(() => done(cause.message));
      }
      this.#blocked.shift();
    }
  }
}

/** Encodes entries, in pieces that are no larger than the largest entry. The log never has room for more than a segment. */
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
    tail = newest([...tail, ...read]);
    last += read.length;
  }
  return { base, runs, last, tail, configurations };
}

/** The last entries within the limits. */
function newest(entries: readonly Entry[]): Entry[] {
  let from = entries.length;
  let bytes = 0;
  while (from > 0 && entries.length - from < tailEntriesMax && bytes < tailBytesMax) {
    bytes += entryBytes(entries[--from] as Entry);
  }
  return entries.slice(from);
}

function endOf({ recovered }: LogInspection): LogIndex {
  const { damage, lastIndex } = recovered;
  return Math.min(lastIndex, (damage?.corrupt[0]?.from ?? Infinity) - 1);
}

/** Stops before an entry that cannot be decoded. */
function decodeAll(found: Awaited<ReturnType<Log['entries']['read']>>, payloads: PayloadCodec): Entry[] {
  const entries: Entry[] = [];
  for (const { index, term, payload: bytes } of found) {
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
      for (let at = 0; at < chunk.length; at += restoredBytes) yield chunk.subarray(at, at + restoredBytes);
      offset += chunk.length;
    }
  } finally {
    reader.close();
  }
}

/** The servers of the group at a snapshot. */
export function configurationOf(held: HeldSnapshot): Configuration {
  return readInfo(held).configuration;
}

function readInfo(held: HeldSnapshot): SnapshotInfo {
  const label = readMetadata(held);
  if (label === undefined) throw new Error('the label of the snapshot is of another version');
  const { index, term, sizeBytes } = held;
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

async function* withPauses(pieces: SnapshotPieces, clock: Clock, pace: Pace): AsyncGenerator<Uint8Array, void, void> {
  // The time for a piece that comes by a promise may be spent waiting, which needs no pause.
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

function readMetadata({ metadata }: { readonly metadata: Uint8Array }) {
  const reader = new ByteReader(metadata);
  if (reader.varint() !== metadataVersion) return undefined;
  const label = { id: reader.text(), configuration: readConfiguration(reader) };
  return reader.isBroken ? undefined : label;
}
