import type { MetaConfig } from '../config.ts';
import type { BlobId, Manifest, Parts, ServerId } from '../model.ts';
import type { CommandOf } from './commands.ts';
import { BlobTable, type BlobCopies, type BlobGroup } from './blob-table.ts';
import { NameTable } from './tables.ts';
import { FolderBytes, type FolderSpace } from './folder-bytes.ts';
import { InlineContent } from './inline-content.ts';
import type {
  BlobRecord,
  FileRecord,
  MetaRules,
  PlainFile,
  Remembered,
  ServerRecord,
  VersionRecord,
} from './records.ts';
import { defined, invariant } from '@grp/core';
import { compareNames, ownPrefix } from '../names.ts';
import { RequestTable } from './request-table.ts';
import { FileTable, versionsPerCommand } from './file-table.ts';

const partsPerCommand = 100;
/**
 * Parts that a command could not delete get a deletion marker under this prefix, so that the master purges them later.
 */
const leftPrefix = `${ownPrefix}left/`;

/** The replicated state and its indexes. The methods keep both consistent; `apply.ts` decides what is allowed. */
export class MetaState {
  readonly config: MetaConfig;
  readonly rules: MetaRules;
  /** Counts commands; at least the log index of the last entry. Versions, incarnations and epochs are positions. */
  position = 0;
  /** The names of all files. */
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
  /**
   * The files of `removed` that are purged at once: the rest of a large deletion, and files with versions beyond the
   * limit.
   */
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

  /**
   * The total size of all versions in a top-level directory, such as `photos/`, or under the prefix of an object's
   * parts.
   */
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
    if (this.files.countOf(name) > versionsPerCommand) return this.#purgeLater(name);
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
   * The blobs that a server has, all or those with ids after `after` up to `through`. It scans all blobs: an index for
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

  remember(requestId: string, outcome: Remembered, name?: string): void {
    this.requests.add(requestId, outcome, name);
  }

  /**
   * The position up to which the outcomes of requests may be forgotten; undefined: none is. Each kept outcome has a
   * position of its own, so all those of the last `size` positions are kept.
   */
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
    if (names.length > partsPerCommand) this.#purgeLater(`${leftPrefix}${this.position}${parts.prefix}`, parts);
  }

  /** Hides a file behind a deletion marker with the time 0. That makes it overdue, so the master purges it at once. */
  #purgeLater(name: string, parts?: Parts): void {
    const marker = { version: this.position, blob: undefined, bytes: 0, sha256: '', replicas: 0, at: 0, parts };
    this.addVersion(name, marker, 1);
  }

  #forgetTombstone(): void {
    const [blob, position] = this.tombstones.entries().next().value as [BlobId, number];
    this.tombstones.delete(blob);
    this.tombstoneFloor = position;
  }
}
