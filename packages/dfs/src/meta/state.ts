import type { MetaConfig } from '../config.ts';
import type { BlobId, Manifest, Parts, ServerId } from '../model.ts';
import type { CommandOf } from './commands.ts';
import { BlobTable, type BlobCopies, type BlobGroup } from './blob-table.ts';
import { Chunks, chunkSlots, hexAt, NameTable, Rings, SlotIndex, wordsOf, type Slot } from './tables.ts';
import { FolderBytes, type FolderSpace } from './folder-bytes.ts';
import { InlineContent } from './inline-content.ts';
import {
  keepsAll,
  type BlobRecord,
  type FileRecord,
  type MetaRules,
  type PlainFile,
  type Remembered,
  type ServerRecord,
  type VersionRecord,
} from './records.ts';
import { defined, invariant } from '@grp/core';
import { fnv1a } from '@grp/core/wire';
import { compareNames, ownPrefix } from '../names.ts';

/**
 * A command deletes at most so many versions or parts of one file. For the rest, the master proposes further commands, because a
 * node does nothing else meanwhile.
 */
const versionsPerCommand = 1_000;
const partsPerCommand = 100;
/** Its files are deletion markers with the parts that are left. */
const leftPrefix = `${ownPrefix}left/`;

/** The replicated state and its indexes. The methods keep both consistent; `apply.ts` decides what is allowed. */
export class MetaState {
  readonly config: MetaConfig;
  readonly rules: MetaRules;
  /** Counts commands; at least the log index of the last entry. Versions, incarnations and epochs are positions. */
  position = 0;
  /** Of all files. */
  readonly names = new NameTable();
  readonly blobs = new BlobTable(this.names);
  readonly files: FileTable;
  readonly servers = new Map<ServerId, ServerRecord>();
  serversChangedAt = 0;
  /** Abandoned and deleted blobs, oldest first, with the position of their tombstone. */
  readonly tombstones = new Map<BlobId, number>();
  /** A put with a placement from this position or before is refused, because its tombstone may be forgotten. */
  tombstoneFloor = 0;
  readonly requests: RequestTable;
  /** The total size of all versions. */
  bytes = 0;
  versionCount = 0;
  readonly #folders = new FolderBytes();
  deletionCount = 0;
  readonly inline = new InlineContent();
  /** Files that the master has to purge: see `FileTable.isPurged`. In the order of their last changes, or of a snapshot. */
  readonly removed = new Set<string>();
  /** Those of them that need not wait: what a long deletion has left, and files with versions beyond the limit. */
  readonly overdue = new Set<string>();
  /** Some version has, or had, attributes or parts. */
  hasDetails = false;

  constructor(config: MetaConfig, rules: MetaRules) {
    this.config = config;
    this.rules = rules;
    this.files = new FileTable(this, config.keepVersions);
    this.requests = new RequestTable(config.requestsMax);
  }

  /** Blobs with fewer holders than wanted: a new set each time. */
  get deficient(): ReadonlySet<BlobId> {
    return this.#blobsIn(({ holders, replicas }) => holders.length < replicas);
  }

  /** Blobs with more holders than wanted: a new set each time. */
  get excess(): ReadonlySet<BlobId> {
    return this.#blobsIn(({ holders, replicas }) => holders.length > replicas);
  }

  isCurrent(node: ServerId, incarnation: number): boolean {
    const server = this.servers.get(node);
    return server !== undefined && server.up && server.incarnation === incarnation;
  }

  /** The length of all versions in a directory at the top, such as `photos/`, or with the prefix of some parts. */
  bytesIn(folder: string): number {
    return this.#folders.bytesIn(folder);
  }

  spaceOf(bucket: string): FolderSpace {
    return this.#folders.spaceOf(bucket);
  }

  newest(name: string): VersionRecord | undefined {
    return this.files.newest(name);
  }

  manifest(name: string, record: VersionRecord): Manifest {
    const { version, blob, parts, sha256, holders = [], replicas, at, author, attributes } = record;
    const { bytes } = parts ?? record;
    const details = defined({ author, attributes, parts });
    return { name, version, blob, bytes, sha256, holders, replicas, at, ...details };
  }

  /** Adds the newest version of a file, and deletes versions beyond the limit. */
  addVersion(name: string, record: VersionRecord, keep: number | undefined): void {
    invariant(
      record.blob === undefined || !this.tombstones.has(record.blob),
      'a blob with a tombstone gets no version',
    );
    this.versionCount++;
    this.bytes += record.bytes;
    this.#folders.add(name, record);
    this.#folders.replaceNewest(name, this.newest(name), record);
    if ((record.attributes ?? record.parts) !== undefined) this.hasDetails = true;
    for (const version of this.files.add(name, record, keep)) this.#drop(name, version);
    this.#noteRemoval(name);
  }

  /** Deletes a removed file, or versions beyond the limit. */
  purge(name: string): void {
    if (this.newest(name)?.blob === undefined) return this.forgetFile(name);
    for (const version of this.files.trim(name)) this.#drop(name, version);
    this.#noteRemoval(name);
  }

  /** Adds a file from a snapshot, or further versions of one. */
  extendFile(file: FileRecord): void {
    const before = this.newest(file.name);
    this.files.extend(file);
    this.#folders.replaceNewest(file.name, before, file.versions.at(-1) ?? before);
    for (const version of file.versions) this.#folders.add(file.name, version);
    this.#noteRemoval(file.name);
  }

  /** Adds a file from a snapshot, whose name and blob are new. */
  addPlainFile(file: PlainFile): void {
    const { name, keep, bytes, holders } = file;
    this.files.addPlain(name, keep, this.blobs.addPlain(file));
    this.versionCount++;
    this.bytes += bytes;
    for (const node of holders) this.#count(node, bytes);
    this.#folders.addPlain(name, bytes);
  }

  /** @param isEmptied its parts belong to another file now */
  forgetFile(name: string, isEmptied = false): void {
    if (this.files.countOf(name) > versionsPerCommand) return this.#leave(name);
    const file = this.files.get(name);
    if (file === undefined) return;
    this.#folders.replaceNewest(name, file.versions.at(-1), undefined);
    for (const version of file.versions) this.#drop(name, version, isEmptied);
    this.files.delete(name);
    this.#noteRemoval(name);
  }

  /** Deletes one version. A file without versions is forgotten. */
  forgetVersion(name: string, version: number): void {
    const dropped = this.files.version(name, version);
    if (dropped === undefined) return;
    const before = this.newest(name);
    if (!this.files.removeVersion(name, version)) return this.forgetFile(name);
    this.#folders.replaceNewest(name, before, this.newest(name));
    this.#drop(name, dropped);
    this.#noteRemoval(name);
  }

  /**
   * @param from the first name: one with this prefix, or an earlier one
   * @param withRemoved also files whose newest version is a deletion marker
   */
  *namesWith(prefix: string, from: string, withRemoved = true): Generator<string> {
    for (const name of this.names.startingAt(compareNames(from, prefix) < 0 ? prefix : from, withRemoved)) {
      // Names with this prefix follow each other.
      if (!name.startsWith(prefix)) return;
      yield name;
    }
  }

  /** Returns the record as it is kept. */
  addBlob(given: BlobRecord): BlobRecord {
    const record = { ...given, holders: this.blobs.set(given) };
    for (const node of record.holders) this.#count(node, record.bytes);
    return record;
  }

  /**
   * The blobs that a server has, all or those with ids after `after` up to `through`. It looks at all blobs: an index for
   * each server would take as much memory as the blobs.
   */
  heldBy(node: ServerId, range?: { readonly after: BlobId; readonly through: BlobId }): Generator<BlobRecord> {
    return this.blobs.where((holders) => holders.includes(node), range);
  }

  /** The server has this blob on disk. */
  addHolder(record: BlobCopies, node: ServerId): void {
    this.inline.stored(record.blob, node);
    if (record.holders.includes(node)) return this.inline.settle(record);
    this.#count(node, record.bytes);
    this.#replaceHolders(record, [...record.holders, node]);
  }

  /** The server's replica no longer counts. */
  removeHolder(record: BlobCopies, node: ServerId): void {
    if (!record.holders.includes(node)) return;
    this.inline.lost(record.blob, node);
    invariant(record.holders.length > 1, 'the last replica of a blob is never dropped');
    this.#count(node, -record.bytes);
    this.#replaceHolders(
      record,
      record.holders.filter((holder) => holder !== node),
    );
  }

  /** Orders the server to delete its replica. */
  orderDeletion(blob: BlobId, node: ServerId): void {
    const server = this.servers.get(node);
    if (server === undefined || !server.up) return;
    invariant(this.blobs.copiesOf(blob)?.holders.includes(node) !== true, 'a replica that counts is never deleted');
    if (!server.deletions.has(blob)) this.deletionCount++;
    server.deletions.set(blob, this.position);
    if (this.blobs.has(blob)) server.dropped.set(blob, this.position);
  }

  deletionDone(server: ServerRecord, blob: BlobId, epoch: number): void {
    if (server.deletions.get(blob) !== epoch) return;
    server.deletions.delete(blob);
    this.deletionCount--;
  }

  /** The blob has no version and will never have one. Its replicas are deleted, and a late commit is refused. */
  bury(blob: BlobId, alsoAt: readonly ServerId[]): void {
    const record = this.blobs.copiesOf(blob);
    const nodes = new Set([...(record?.holders ?? []), ...alsoAt]);
    for (const node of record?.holders ?? []) this.#count(node, -(record?.bytes ?? 0));
    this.blobs.delete(blob);
    this.inline.delete(blob);
    for (const server of this.servers.values()) server.dropped.delete(blob);
    for (const node of nodes) this.orderDeletion(blob, node);
    if (!this.tombstones.has(blob)) this.tombstones.set(blob, this.position);
    while (this.tombstones.size > this.config.tombstonesMax) this.#forgetTombstone();
  }

  remember(requestId: string, outcome: Remembered): void {
    this.requests.add(requestId, outcome);
  }

  /** Outcomes up to this position may be forgotten, because each later one has a position of its own. Undefined: none is. */
  get forgottenTo(): number | undefined {
    const { size } = this.requests;
    return size < this.config.requestsMax ? undefined : this.position - size;
  }

  addServer(server: Omit<ServerRecord, 'held'>): void {
    const held = (): Set<BlobId> => new Set([...this.heldBy(server.id)].map(({ blob }) => blob));
    this.servers.set(server.id, Object.defineProperty(server, 'held', { get: held }) as ServerRecord);
  }

  /** Begins a new incarnation of a server, and returns it. */
  beginLife({ node, life, address, zone }: Pick<CommandOf<'join'>, 'node' | 'life' | 'address' | 'zone'>): number {
    const old = this.servers.get(node);
    const incarnation = this.rules.fencesLives ? this.position : (old?.incarnation ?? this.position);
    if (old?.up === true) this.endLife(old);
    const heldBytes = this.rules.clearsLives ? 0 : (old?.heldBytes ?? 0);
    const common = { id: node, incarnation, life, address, zone, up: true };
    this.addServer({ ...common, heldBytes, deletions: new Map(), dropped: new Map() });
    this.serversChangedAt = this.position;
    return incarnation;
  }

  /** Ends the incarnation of a server. Its replicas no longer count. */
  endLife(server: ServerRecord): void {
    invariant(server.up, 'an incarnation ends once');
    server.up = false;
    this.serversChangedAt = this.position;
    this.deletionCount -= server.deletions.size;
    server.deletions.clear();
    server.dropped.clear();
    if (!this.rules.clearsLives) return;
    this.inline.lostAll(server.id);
    this.blobs.removeServer(server.id, this.position);
    server.heldBytes = 0;
    for (const { blob } of this.inline.entries()) this.inline.settle(this.blobs.copiesOf(blob) as BlobCopies);
  }

  /** Ends the incarnation of a server, and deletes its record. */
  forgetServer(node: ServerId): void {
    const server = this.servers.get(node);
    if (server?.up === true) this.endLife(server);
    if (this.servers.delete(node)) this.serversChangedAt = this.position;
  }

  /** Counts the bytes of a replica that a server has stored, or with a negative number, lost. */
  #count(node: ServerId, bytes: number): void {
    const server = this.servers.get(node);
    if (server !== undefined) server.heldBytes += bytes;
  }

  #replaceHolders({ blob, replicas }: BlobCopies, holders: readonly ServerId[]): void {
    this.blobs.setHolders(blob, holders, this.position);
    this.inline.settle({ blob, holders, replicas });
  }

  #blobsIn(isWanted: (group: BlobGroup) => boolean): ReadonlySet<BlobId> {
    const groups = this.blobs.groups().filter(isWanted);
    return new Set(groups.flatMap((group) => Array.from(this.blobs.blobsOf(group), ({ blob }) => blob)));
  }

  #noteRemoval(name: string): void {
    this.removed.delete(name);
    this.overdue.delete(name);
    if (!this.files.isPurged(name)) return;

    const { blob, at } = this.newest(name) as VersionRecord;
    this.removed.add(name);
    if (blob !== undefined || at === 0) this.overdue.add(name);
  }

  #drop(file: string, record: VersionRecord, isEmptied = false): void {
    const { blob, bytes, parts } = record;
    this.#folders.drop(file, record);
    this.versionCount--;
    this.bytes -= bytes;
    if (blob !== undefined) this.bury(blob, []);
    if (parts === undefined || isEmptied) return;
    const names: string[] = [];
    for (const name of this.namesWith(parts.prefix, parts.prefix)) if (names.push(name) > partsPerCommand) break;
    for (const name of names.slice(0, partsPerCommand)) this.forgetFile(name);
    if (names.length > partsPerCommand) this.#leave(`${leftPrefix}${this.position}${parts.prefix}`, parts);
  }

  /** Hides a file. The master has it purged at once, because it was removed so long ago. */
  #leave(name: string, parts?: Parts): void {
    const marker = { version: this.position, blob: undefined, bytes: 0, sha256: '', replicas: 0, at: 0, parts };
    this.addVersion(name, marker, 1);
  }

  #forgetTombstone(): void {
    const [blob, position] = this.tombstones.entries().next().value as [BlobId, number];
    this.tombstones.delete(blob);
    this.tombstoneFloor = position;
  }
}

/** A deletion marker, or the slot of the blob's record. */
type KeptVersion = VersionRecord | Slot;

interface ManyVersions {
  readonly keep: number;
  /** Later versions are added to the same list, so what was captured before has only the first `count` of them. */
  readonly versions: KeptVersion[];
  readonly count: number;
}

/**
 * Most files have one version, and the default limit of versions or the limit 1, as objects do. For them, the slot of the blob
 * is enough; with the limit 1, it is −1 − slot.
 */
type KeptFile = ManyVersions | Slot;

/** In snapshots, a file with more versions comes in several records. */
export const versionsPerRecord = 1_000;

function slotIn(kept: number): Slot {
  return kept < 0 ? -1 - kept : kept;
}

/** All files by name, in the order of their creation. The records of their versions are in the table of blobs. */
class FileTable implements ReadonlyMap<string, FileRecord> {
  readonly #names: NameTable;
  readonly #blobs: BlobTable;
  readonly #keepVersions: number;
  /** By the slots of the names. */
  readonly #chunks = new Chunks<(KeptFile | undefined)[]>((chunk) => [...(chunk ?? [])]);
  readonly #order = new Rings();
  #first: Slot | undefined;
  size = 0;
  /** Some file has, or had, more versions than one record of a snapshot. */
  hasLong = false;

  /** @param keepVersions how many versions a file keeps unless it was put with another number */
  constructor({ names, blobs }: Pick<MetaState, 'names' | 'blobs'>, keepVersions: number) {
    this.#names = names;
    this.#blobs = blobs;
    this.#keepVersions = keepVersions;
  }

  has(name: string): boolean {
    return this.#keptOf(name) !== undefined;
  }

  get(name: string): FileRecord | undefined {
    const kept = this.#keptOf(name);
    return kept === undefined ? undefined : this.#record(name, kept, (slot) => this.#blobs.at(slot));
  }

  /** How many versions a file has. */
  countOf(name: string): number {
    return this.#manyOf(name).versions.length;
  }

  newest(name: string): VersionRecord | undefined {
    const kept = this.#keptOf(name);
    const newest = typeof kept === 'number' ? slotIn(kept) : kept?.versions.at(-1);
    return newest === undefined ? undefined : this.#versionOf(newest);
  }

  version(name: string, version: number): VersionRecord | undefined {
    const [found] = this.history(name, version + 1);
    return found?.version === version ? found : undefined;
  }

  /** The versions of a file, newest first, created one by one. `before`: only those with lower numbers. */
  *history(name: string, before?: number): Generator<VersionRecord> {
    const { versions } = this.#manyOf(name);
    const end = before === undefined ? versions.length : this.#positionOf(versions, before);
    for (let index = end - 1; index >= 0; index--) yield this.#versionOf(versions[index] as KeptVersion);
  }

  /** Whether the master has to purge it: some time after its removal, or because it still has versions beyond the limit. */
  isPurged(name: string): boolean {
    const { keep, versions } = this.#manyOf(name);
    return versions.length > keep || (keep < keepsAll && typeof versions.at(-1) === 'object');
  }

  /** Adds a file, or later versions of one. Their blobs must be in the table of blobs. */
  extend({ name, versions, keep }: FileRecord): void {
    const known = this.#manyOf(name).versions;
    for (const version of versions) known.push(this.#keptVersion(version));
    this.#keep(name, { keep, versions: known });
  }

  /** Adds a file with one version, whose blob is in this slot. */
  addPlain(name: string, keep: number, slot: Slot): void {
    this.#keep(name, { keep, versions: [slot] });
  }

  /** Adds the newest version, whose blob is in the table of blobs. Returns the versions beyond the limit. */
  add(name: string, version: VersionRecord, keep?: number): readonly VersionRecord[] {
    const { versions, keep: usual } = this.#manyOf(name);
    const kept = keep ?? usual;
    versions.push(this.#keptVersion(version));
    return this.trim(name, { keep: kept, versions });
  }

  /** Removes the oldest versions beyond the limit, and returns them. If there are very many, some stay for the next call. */
  trim(name: string, { keep, versions }: Omit<ManyVersions, 'count'> = this.#manyOf(name)): readonly VersionRecord[] {
    let first = Math.min(versionsPerCommand, Math.max(0, versions.length - keep));
    // A deletion marker hides older versions. As the oldest version it is useless.
    if (keep < keepsAll) while (first < versions.length - 1 && typeof versions[first] === 'object') first++;
    this.#keep(name, { keep, versions: first === 0 ? versions : versions.slice(first) });
    return versions.slice(0, first).map((one) => this.#versionOf(one));
  }

  /** Removes a version that exists. False: it is the only one. */
  removeVersion(name: string, version: number): boolean {
    const { keep, versions } = this.#manyOf(name);
    if (versions.length === 1) return false;
    this.#keep(name, { keep, versions: versions.toSpliced(this.#positionOf(versions, version), 1) });
    return true;
  }

  delete(name: string): void {
    const slot = this.#names.slotOf(name);
    if (slot === undefined || !this.has(name)) return;
    this.#chunks.changeable(slot)[slot % chunkSlots] = undefined;
    this.#first = this.#order.remove(slot, this.#first);
    this.size--;
    this.#names.delete(name);
  }

  *keys(): Generator<string> {
    for (const { name } of this.values()) yield name;
  }

  values(): Generator<FileRecord> {
    return this.capture();
  }

  *entries(): Generator<[string, FileRecord]> {
    for (const file of this.values()) yield [file.name, file];
  }

  [Symbol.iterator](): Generator<[string, FileRecord]> {
    return this.entries();
  }

  forEach(action: (file: FileRecord, name: string, table: ReadonlyMap<string, FileRecord>) => void): void {
    for (const [name, file] of this) action(file, name, this);
  }

  /**
   * All present files, created one by one. Later changes of the tables do not affect them.
   * @param versionsMax a file with more versions comes in several records
   */
  capture(versionsMax = Infinity): Generator<FileRecord> {
    const [first, count, next] = [this.#first, this.size, this.#order.capture()];
    const [chunkOf, nameAt, blobAt] = [this.#chunks.capture(), this.#names.capture(), this.#blobs.capture()];
    const record = this.#record.bind(this);
    return (function* () {
      let slot = first as Slot;
      for (let left = count; left > 0; left--) {
        const kept = chunkOf(slot)[slot % chunkSlots] as KeptFile;
        const versionCount = typeof kept === 'number' ? 1 : kept.count;
        for (let from = 0; from < versionCount; from += versionsMax)
          yield record(nameAt(slot), kept, blobAt, from, from + versionsMax);
        slot = next(slot);
      }
    })();
  }

  #record(name: string, kept: KeptFile, blobAt: (slot: Slot) => BlobRecord, from = 0, to = Infinity): FileRecord {
    if (typeof kept === 'number')
      return { name, versions: [blobAt(slotIn(kept))], keep: kept < 0 ? 1 : this.#keepVersions };
    const versions = kept.versions.slice(from, Math.min(to, kept.count));
    return { name, versions: versions.map((one) => (typeof one === 'number' ? blobAt(one) : one)), keep: kept.keep };
  }

  #keep(name: string, { keep, versions }: Omit<ManyVersions, 'count'>): void {
    const slot = this.#names.add(name);
    if (versions.length > versionsPerRecord) this.hasLong = true;
    const chunk = this.#chunks.changeable(slot);
    if (chunk[slot % chunkSlots] === undefined) {
      this.#first = this.#order.add(slot, this.#first);
      this.size++;
    }
    const [only] = versions;
    const isShort = versions.length === 1 && typeof only === 'number' && (keep === 1 || keep === this.#keepVersions);
    chunk[slot % chunkSlots] = !isShort
      ? { keep, versions, count: versions.length }
      : keep === this.#keepVersions
        ? only
        : -1 - only;
    this.#names.hide(slot, typeof versions.at(-1) === 'object');
  }

  #keptVersion(version: VersionRecord): KeptVersion {
    return (version.blob === undefined ? undefined : this.#blobs.slotOf(version.blob)) ?? version;
  }

  #versionOf(kept: KeptVersion): VersionRecord {
    return typeof kept === 'number' ? this.#blobs.at(kept) : kept;
  }

  /** How many versions have lower numbers. */
  #positionOf(versions: readonly KeptVersion[], version: number): number {
    let [low, high] = [0, versions.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#versionOf(versions[middle] as KeptVersion).version < version) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** The versions of a file as a list; without a file, an empty one. */
  #manyOf(name: string): ManyVersions {
    const kept = this.#keptOf(name);
    if (typeof kept === 'object') return kept;
    const keep = kept !== undefined && kept < 0 ? 1 : this.#keepVersions;
    return kept === undefined ? { keep, versions: [], count: 0 } : { keep, versions: [slotIn(kept)], count: 1 };
  }

  #keptOf(name: string): KeptFile | undefined {
    const slot = this.#names.slotOf(name);
    return slot === undefined ? undefined : this.#chunks.of(slot)?.[slot % chunkSlots];
  }
}

const idWords = 4;
const packedId = /^[\da-f]{32}$/;

interface Chunk {
  readonly words: Uint32Array;
  readonly versions: Float64Array;
  /** For a version, its holders. For a conflict, whether the newest version is a deletion marker. */
  readonly outcomes: (readonly ServerId[] | boolean)[];
}

/**
 * The outcomes of the last requests, by request id. Every node has 65,536 of them, and as a map of objects they would take four
 * times the memory.
 */
export class RequestTable {
  readonly #max: number;
  /** A ring: the oldest outcome is in the slot `#first`. */
  readonly #chunks: (Chunk | undefined)[];
  readonly #index = new SlotIndex();
  /** Ids that are not 32 hexadecimal digits, by slot. */
  readonly #texts = new Map<number, string>();
  #first = 0;
  /** Changes with each write of a client. It is not replicated. */
  addedCount = 0;

  /** @param max how many outcomes are kept */
  constructor(max: number) {
    this.#max = max;
    this.#chunks = Array.from({ length: Math.ceil((max + 1) / chunkSlots) });
  }

  get size(): number {
    return this.#index.size;
  }

  has(requestId: string): boolean {
    return this.#slotOf(requestId) !== undefined;
  }

  get(requestId: string): Remembered | undefined {
    const slot = this.#slotOf(requestId);
    return slot === undefined ? undefined : outcomeAt(this.#chunks, slot);
  }

  /** The id must not be there yet. Forgets the oldest outcome if there are too many. */
  add(requestId: string, outcome: Remembered): void {
    this.addedCount++;
    const slot = this.#slotAfter(this.size);
    const isPacked = packedId.test(requestId);
    const chunk = (this.#chunks[Math.floor(slot / chunkSlots)] ??= newChunk());
    const at = slot % chunkSlots;
    chunk.words.set(isPacked ? wordsOf(requestId) : [fnv1a(requestId), 0, 0, 0], at * idWords);
    if (!isPacked) this.#texts.set(slot, requestId);
    chunk.versions[at] = outcome.version;
    chunk.outcomes[at] = outcome.kind === 'committed' ? outcome.holders : outcome.deleted;
    this.#index.add(this.#wordAt(slot), slot);
    if (this.size <= this.#max) return;
    this.#index.delete(this.#wordAt(this.#first), this.#first);
    this.#texts.delete(this.#first);
    this.#first = this.#slotAfter(1);
  }

  /** All present outcomes, oldest first, created one by one. Later changes of the table do not affect them. */
  capture(): Generator<readonly [requestId: string, outcome: Remembered]> {
    const chunks = this.#chunks.map((chunk) => chunk && copyOf(chunk));
    const texts = new Map(this.#texts);
    const slots = Array.from({ length: this.size }, (_, index) => this.#slotAfter(index));
    return (function* () {
      for (const slot of slots) {
        const { words } = chunks[Math.floor(slot / chunkSlots)] as Chunk;
        const id = texts.get(slot) ?? hexAt(words, (slot % chunkSlots) * idWords, idWords);
        yield [id, outcomeAt(chunks, slot)] as const;
      }
    })();
  }

  #slotAfter(count: number): number {
    return (this.#first + count) % (this.#chunks.length * chunkSlots);
  }

  #slotOf(requestId: string): number | undefined {
    if (!packedId.test(requestId))
      return this.#index.find(fnv1a(requestId), (slot) => this.#texts.get(slot) === requestId);
    const id = wordsOf(requestId);
    return this.#index.find(
      id[0],
      (slot) => id.every((word, index) => this.#wordAt(slot, index) === word) && !this.#texts.has(slot),
    );
  }

  #wordAt(slot: number, word = 0): number {
    const { words } = this.#chunks[Math.floor(slot / chunkSlots)] as Chunk;
    return words[(slot % chunkSlots) * idWords + word] as number;
  }
}

function newChunk(): Chunk {
  return { words: new Uint32Array(chunkSlots * idWords), versions: new Float64Array(chunkSlots), outcomes: [] };
}

function copyOf({ words, versions, outcomes }: Chunk): Chunk {
  return { words: words.slice(), versions: versions.slice(), outcomes: [...outcomes] };
}

function outcomeAt(chunks: readonly (Chunk | undefined)[], slot: number): Remembered {
  const { versions, outcomes } = chunks[Math.floor(slot / chunkSlots)] as Chunk;
  const version = versions[slot % chunkSlots] as number;
  const outcome = outcomes[slot % chunkSlots] as readonly ServerId[] | boolean;
  if (typeof outcome === 'boolean') return { kind: 'conflict', version, deleted: outcome };
  return { kind: 'committed', version, holders: outcome };
}
