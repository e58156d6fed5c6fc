// The replicated metadata of the file store, and the indexes and totals that are derived from it. apply.ts decides
// whether a command is allowed, and calls the methods here, which keep all tables consistent. snapshot.ts uses them to
// rebuild a state. The request service and the master (the log's leader, which repairs replicas) only read it.
//
// A file has a list of versions. A version is either a deletion marker or has a blob, which is its content. The blob's
// holders are the servers that store it according to the log. A version can also own other files, its "parts", as the
// result of a multipart upload does.
//
// A "position" is the sequence number of a command. A server's "incarnation", or "life", lasts from its join until it
// is declared lost or joins again, and is numbered by the position of that join. A "tombstone" records that a blob was
// abandoned or deleted, so that a late commit of that blob is refused.
//
// Data is deleted in steps:
// 1. Removing a file only adds a deletion marker. The older versions that the file keeps stay readable.
// 2. A version is dropped when it exceeds the file's limit, when it is erased, or when the master purges the removed
//    file. Its blob gets a tombstone, and each holder gets a deletion order.
// 3. The master sends the orders to the servers, and confirms them in the log.
//
// Applying a command blocks the event loop, so one command drops only a limited number of versions and parts. The rest
// is marked as `overdue`, and the master purges it with further commands.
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
import { invariant } from '@grp/core';
import { defined } from '@grp/core/internal';
import { compareNames, ownPrefix } from '../names.ts';
import { RequestTable } from './request-table.ts';
import { FileTable, versionsPerCommand } from './file-table.ts';

/** The most parts that are deleted together with the version that owns them. The rest is purged later. */
const partsPerCommand = 100;
/**
 * The prefix of placeholder files that own the parts which a command left undeleted. A placeholder consists of a
 * deletion marker, so the master purges it, and that deletes the next batch of parts.
 */
const leftPrefix = `${ownPrefix}left/`;

export class MetaState {
  readonly config: MetaConfig;
  /**
   * Safety rules, which only the simulator turns off. With `fencesLives`, each join gets a new incarnation number. With
   * `clearsLives`, a server stops being a holder when its incarnation ends.
   */
  readonly rules: MetaRules;
  /**
   * The sequence number of the latest command, which is at least the log index of its entry. Version numbers, the
   * incarnations of servers and the epochs of orders are all positions.
   */
  position = 0;
  readonly names = new NameTable();
  readonly blobs = new BlobTable(this.names);
  readonly files: FileTable;
  readonly servers = new Map<ServerId, ServerRecord>();
  /** The position at which a server last joined, was declared lost or was forgotten. */
  serversChangedAt = 0;
  /** Maps each abandoned or deleted blob to the position at which it got its tombstone, oldest first. */
  readonly tombstones = new Map<BlobId, number>();
  /**
   * The position of the newest tombstone that was evicted to stay within `tombstonesMax`. A put that began at or before
   * this position is refused, because its blob may have had one of the evicted tombstones.
   */
  tombstoneFloor = 0;
  /** The results of the latest writes by request id, for retries. */
  readonly requests: RequestTable;
  /** The total size of all versions. */
  bytes = 0;
  versionCount = 0;
  readonly #folders = new FolderBytes();
  /** The number of unconfirmed deletion orders, over all servers. */
  deletionCount = 0;
  /**
   * The content of small files that came inside log entries. `inline.settle` releases it once all holders have it on
   * disk, provided that they are a majority of the replication factor.
   */
  readonly inline = new InlineContent();
  /**
   * The files that the master has to purge, because they were removed or have more versions than they keep. The least
   * recently changed is first. After a restore, they are in the order of the snapshot.
   */
  readonly removed = new Set<string>();
  /**
   * The files in `removed` that the master purges without waiting: what is left of a large deletion, and files that
   * have more versions than they should keep.
   */
  readonly overdue = new Set<string>();
  /**
   * Whether any version has ever had attributes or parts. If so, `objectsMax` limits the number of files instead of
   * `filesMax`.
   */
  hasDetails = false;

  constructor(config: MetaConfig, rules: MetaRules) {
    this.config = config;
    this.rules = rules;
    this.files = new FileTable(this, config.keepVersions);
    this.requests = new RequestTable(config.requestsMax);
  }

  /** The blobs with fewer holders than their replication factor. Builds a new set on every access. */
  get deficient(): ReadonlySet<BlobId> {
    return this.#blobsIn(({ holders, replicas }) => holders.length < replicas);
  }

  /** The blobs with more holders than their replication factor. Builds a new set on every access. */
  get excess(): ReadonlySet<BlobId> {
    return this.#blobsIn(({ holders, replicas }) => holders.length > replicas);
  }

  /** Whether the server is up and this is its current incarnation, which means that it has not joined again since. */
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

  /** Returns how many objects and bytes an S3 bucket has. */
  spaceOf(bucket: string): FolderSpace {
    return this.#folders.spaceOf(bucket);
  }

  newest(name: string): VersionRecord | undefined {
    return this.files.newest(name);
  }

  /** Describes a version for clients. If it has parts, `bytes` is their total size, not the size of its own blob. */
  manifest(name: string, record: VersionRecord): Manifest {
    const { version, blob, parts, sha256, holders = [], replicas, at, author, attributes } = record;
    const { bytes } = parts ?? record;
    const details = defined({ author, attributes, parts });
    return { name, version, blob, bytes, sha256, holders, replicas, at, ...details };
  }

  /**
   * Adds the newest version of a file, and drops the oldest versions beyond the limit. The version's blob must already
   * have been added with `addBlob`.
   * @param keep the file's new limit, or undefined to leave it unchanged
   */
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
    for (const version of this.files.add(name, record, keep)) this.#dropVersion(name, version);
    this.#updatePurgeSets(name);
  }

  /** Deletes the whole file if it was removed, and otherwise only its versions beyond the limit. */
  purge(name: string): void {
    if (this.newest(name)?.blob === undefined) return this.forgetFile(name);
    for (const version of this.files.trim(name)) this.#dropVersion(name, version);
    this.#updatePurgeSets(name);
  }

  /**
   * Adds a file from a snapshot, or appends versions to it. The caller adds the blobs first, and updates `bytes` and
   * `versionCount`.
   */
  extendFile(file: FileRecord): void {
    const before = this.newest(file.name);
    this.files.extend(file);
    this.#folders.replaceNewest(file.name, before, file.versions.at(-1) ?? before);
    for (const version of file.versions) this.#folders.add(file.name, version);
    this.#updatePurgeSets(file.name);
  }

  /** Adds a single-version file from a snapshot, together with its blob. Neither may exist yet. */
  addPlainFile(file: PlainFile): void {
    const { name, keep, bytes, holders } = file;
    this.files.addPlain(name, keep, this.blobs.addPlain(file));
    this.versionCount++;
    this.bytes += bytes;
    for (const node of holders) this.#addHeldBytes(node, bytes);
    this.#folders.addPlain(name, bytes);
  }

  /**
   * Deletes a file with all its versions. A file with too many versions for one command is left for the master to
   * purge. With `keepsParts`, the file's parts are not deleted, because another file has taken them over.
   */
  forgetFile(name: string, keepsParts = false): void {
    if (this.files.countOf(name) > versionsPerCommand) return this.#purgeLater(name);
    const file = this.files.get(name);
    if (file === undefined) return;
    this.#folders.replaceNewest(name, file.versions.at(-1), undefined);
    for (const version of file.versions) this.#dropVersion(name, version, keepsParts);
    this.files.delete(name);
    this.#updatePurgeSets(name);
  }

  /** Deletes one version, or the whole file if that was its only version. */
  forgetVersion(name: string, version: number): void {
    const dropped = this.files.version(name, version);
    if (dropped === undefined) return;
    const before = this.newest(name);
    if (!this.files.removeVersion(name, version)) return this.forgetFile(name);
    this.#folders.replaceNewest(name, before, this.newest(name));
    this.#dropVersion(name, dropped);
    this.#updatePurgeSets(name);
  }

  /**
   * Yields the names that begin with `prefix`, in the order of their UTF-8 bytes.
   * @param from names that sort before this one are skipped
   * @param withRemoved include files whose newest version is a deletion marker
   */
  *namesWith(prefix: string, from: string, withRemoved = true): Generator<string> {
    for (const name of this.names.startingAt(compareNames(from, prefix) < 0 ? prefix : from, withRemoved)) {
      // Names with the same prefix are adjacent, so the first mismatch ends the range.
      if (!name.startsWith(prefix)) return;
      yield name;
    }
  }

  /** Adds a blob. The returned record has the table's list of holders, which blobs can share to save memory. */
  addBlob(given: BlobRecord): BlobRecord {
    const record = { ...given, holders: this.blobs.set(given) };
    for (const node of record.holders) this.#addHeldBytes(node, record.bytes);
    return record;
  }

  /**
   * Yields the blobs that a server holds, optionally only those with `after` < id ≤ `through`. This scans all blobs,
   * because an index for each server would take as much memory as the blobs themselves.
   */
  heldBy(node: ServerId, range?: { readonly after: BlobId; readonly through: BlobId }): Generator<BlobRecord> {
    return this.blobs.where((holders) => holders.includes(node), range);
  }

  /** Records that the server has the blob on disk. For a small file from the log, it may already be a holder. */
  addHolder(record: BlobCopies, node: ServerId): void {
    this.inline.stored(record.blob, node);
    if (record.holders.includes(node)) return this.inline.settle(record);
    this.#addHeldBytes(node, record.bytes);
    this.#replaceHolders(record, [...record.holders, node]);
  }

  /** Removes the server from the blob's holders. This does not order it to delete the replica. */
  removeHolder(record: BlobCopies, node: ServerId): void {
    if (!record.holders.includes(node)) return;
    this.inline.lost(record.blob, node);
    invariant(record.holders.length > 1, 'the last replica of a blob is never dropped');
    this.#addHeldBytes(node, -record.bytes);
    this.#replaceHolders(
      record,
      record.holders.filter((holder) => holder !== node),
    );
  }

  /**
   * Orders a server that is not a holder to delete its replica. Does nothing if the server is down: it reports its
   * blobs when it joins again, and the master deals with the replica then.
   */
  orderDeletion(blob: BlobId, node: ServerId): void {
    const server = this.servers.get(node);
    if (server === undefined || !server.up) return;
    invariant(this.blobs.copiesOf(blob)?.holders.includes(node) !== true, 'a replica that counts is never deleted');
    if (!server.deletions.has(blob)) this.deletionCount++;
    server.deletions.set(blob, this.position);
    // `dropped` keeps the position even after the deletion is done. apply.ts uses it to ignore a replica that was
    // ordered earlier, which a delayed deletion request could still remove.
    if (this.blobs.has(blob)) server.dropped.set(blob, this.position);
  }

  /** Completes the deletion that was ordered at position `epoch`. A newer order for the same blob stays pending. */
  deletionDone(server: ServerRecord, blob: BlobId, epoch: number): void {
    if (server.deletions.get(blob) !== epoch) return;
    server.deletions.delete(blob);
    this.deletionCount--;
  }

  /**
   * Gives a blob a tombstone, so that a late commit is refused, and orders its holders and the servers in `alsoAt` to
   * delete it. No version may refer to the blob afterwards.
   */
  bury(blob: BlobId, alsoAt: readonly ServerId[]): void {
    const record = this.blobs.copiesOf(blob);
    const nodes = new Set([...(record?.holders ?? []), ...alsoAt]);
    for (const node of record?.holders ?? []) this.#addHeldBytes(node, -(record?.bytes ?? 0));
    this.blobs.delete(blob);
    this.inline.delete(blob);
    for (const server of this.servers.values()) server.dropped.delete(blob);
    for (const node of nodes) this.orderDeletion(blob, node);
    if (!this.tombstones.has(blob)) this.tombstones.set(blob, this.position);
    while (this.tombstones.size > this.config.tombstonesMax) this.#forgetTombstone();
  }

  /** Stores the result of a request, so that a retry gets the same result. */
  remember(requestId: string, outcome: Remembered, name?: string, sha256?: string): void {
    this.requests.add(requestId, outcome, name, sha256);
  }

  /**
   * The position up to which results of requests may have been evicted, or undefined if the table is not full yet. A
   * command adds at most one result, so the table still has all results of the last `size` positions.
   */
  get forgottenTo(): number | undefined {
    const { size } = this.requests;
    return size < this.config.requestsMax ? undefined : this.position - size;
  }

  /** Begins a new incarnation of a server, and returns its number. An incarnation that is still up is ended first. */
  beginLife({ node, life, address, zone }: Pick<CommandOf<'join'>, 'node' | 'life' | 'address' | 'zone'>): number {
    const old = this.servers.get(node);
    const incarnation = this.rules.fencesLives ? this.position : (old?.incarnation ?? this.position);
    if (old?.up === true) this.endLife(old);
    const heldBytes = this.rules.clearsLives ? 0 : (old?.heldBytes ?? 0);
    const common = { id: node, incarnation, life, address, zone, up: true };
    this.servers.set(node, { ...common, heldBytes, deletions: new Map(), dropped: new Map() });
    this.serversChangedAt = this.position;
    return incarnation;
  }

  /** Ends a server's incarnation: removes it from the holders of all blobs, and cancels its deletion orders. */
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
    // The content of a small file may have been waiting only for this server.
    for (const { blob } of this.inline.entries()) this.inline.settle(this.blobs.copiesOf(blob) as BlobCopies);
  }

  /** Ends the incarnation of a server, and deletes its record. */
  forgetServer(node: ServerId): void {
    const server = this.servers.get(node);
    if (server?.up === true) this.endLife(server);
    if (this.servers.delete(node)) this.serversChangedAt = this.position;
  }

  /** Adjusts the server's `heldBytes`. `bytes` is negative if it has lost a replica. */
  #addHeldBytes(node: ServerId, bytes: number): void {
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

  /** Updates `removed` and `overdue` after a file has changed. The file moves to the end of their order. */
  #updatePurgeSets(name: string): void {
    this.removed.delete(name);
    this.overdue.delete(name);
    if (!this.files.isPurged(name)) return;

    const { blob, at } = this.newest(name) as VersionRecord;
    this.removed.add(name);
    // If the newest version has a blob, the file needs a purge because it has too many versions. A deletion marker with
    // the time 0 comes from `#purgeLater`. Neither case has to wait for a marker to age.
    if (blob !== undefined || at === 0) this.overdue.add(name);
  }

  /** Cleans up after a version that is leaving its file: updates the totals, buries its blob and deletes its parts. */
  #dropVersion(file: string, record: VersionRecord, keepsParts = false): void {
    const { blob, bytes, parts } = record;
    this.#folders.drop(file, record);
    this.versionCount--;
    this.bytes -= bytes;
    if (blob !== undefined) this.bury(blob, []);
    if (parts === undefined || keepsParts) return;
    // Collect one name more than the limit, to find out whether any parts will be left.
    const names: string[] = [];
    for (const name of this.namesWith(parts.prefix, parts.prefix)) if (names.push(name) > partsPerCommand) break;
    for (const name of names.slice(0, partsPerCommand)) this.forgetFile(name);
    if (names.length > partsPerCommand) this.#purgeLater(`${leftPrefix}${this.position}${parts.prefix}`, parts);
  }

  /** Hides a file behind a deletion marker with the time 0, which makes it overdue. The marker owns `parts`. */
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
