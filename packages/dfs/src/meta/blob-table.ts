// The table of all blobs in the metadata. A blob is the content of one version of a file, and its "holders" are the
// servers that store it according to the log. `MetaState` changes the table, and the master reads it to plan repairs.
//
// There may be millions of blobs. As objects, they would take three times as much memory and garbage collection time.
// So each blob has a numbered "slot" in typed arrays, and a `BlobRecord` object is built on demand. The arrays are
// split into copy-on-write chunks, so that a snapshot can be read while the table changes. tables.ts has these building
// blocks.
//
// A blob does not store its own list of holders. It belongs to a `BlobGroup` of blobs with the same holders and the
// same replication factor, and stores only the order of the holders, as a number (holder-order.ts). There are few
// groups, so removing a lost server or finding the blobs that lack replicas does not have to visit every blob.
//
// In a record, `replicas` is the replication factor, `at` is the time of the version, and `changedAt` is the log
// position (the number of the command) at which its holders last changed.
import { invariant } from '@grp/core';
import { defined } from '@grp/core/internal';
import type { BlobId, Details, ServerId } from '../model.ts';
import { canonicalOrder, decodeOrder, encodeOrder, orderedMax } from './holder-order.ts';
import type { BlobRecord, PlainFile } from './records.ts';
import {
  Chunks,
  chunkSlots,
  hexAt,
  NameTable,
  Rings,
  SlotIndex,
  Texts,
  wordIn,
  wordsOf,
  writeHex,
  type Slot,
} from './tables.ts';

const idWords = 4;
const sha256Words = 8;
/** The size of one record in 32-bit words: the id, the SHA-256, and the three doubles of `field`. */
const recordWords = idWords + sha256Words + 6;
/** The offset of a record's first double, counted in doubles. */
const numbersAt = (idWords + sha256Words) / 2;
const field = { version: 0, bytes: 1, at: 2 } as const;
/**
 * A group caches its list of holders for this many orders, which covers all orders of three holders. Sharing the lists
 * saves memory, because the table of requests keeps the list of every recent put.
 */
const sharedOrders = 6;

/** The part of a blob's record that concerns its replicas. It is five times faster to build than the whole record. */
export type BlobCopies = Pick<BlobRecord, 'blob' | 'bytes' | 'holders' | 'replicas' | 'version' | 'changedAt'>;

/** The records of `chunkSlots` consecutive slots. */
interface Chunk {
  readonly words: Uint32Array;
  /** A view of the same memory as `words`, for the fields that are doubles. */
  readonly numbers: Float64Array;
  /** For each blob, 1 + the slot of its file's name in the `NameTable`. 0 marks a free slot. */
  readonly names: Uint32Array;
  /** Undefined until a blob in this chunk has attributes. */
  attributes: Texts | undefined;
  /** The author of each blob, and its parts if it comes from a multipart upload. Most blobs have neither. */
  readonly details: (Details | undefined)[];
}

function copyOf(chunk: Chunk | undefined): Chunk {
  const words = chunk?.words.slice() ?? new Uint32Array(chunkSlots * recordWords);
  return {
    words,
    numbers: new Float64Array(words.buffer),
    names: chunk?.names.slice() ?? new Uint32Array(chunkSlots),
    attributes: chunk?.attributes && new Texts(chunk.attributes),
    details: [...(chunk?.details ?? [])],
  };
}

/**
 * The holders of the blobs of a chunk. They are stored apart from the records to keep copy-on-write cheap: one log
 * entry can change the holders in a thousand chunks.
 */
interface Holding {
  /** The index of each blob's group in `BlobTable.#groups`. */
  readonly groups: Uint32Array;
  /** Each blob's "order number", which encodes a permutation of its group's holders. 0 is the group's own order. */
  readonly orders: Float64Array;
  /** The log position at which each blob's holders last changed, not counting changes to its whole group. */
  readonly changedAt: Float64Array;
}

function copyOfHolding(holding: Holding | undefined): Holding {
  return {
    groups: holding?.groups.slice() ?? new Uint32Array(chunkSlots),
    orders: holding?.orders.slice() ?? new Float64Array(chunkSlots),
    changedAt: holding?.changedAt.slice() ?? new Float64Array(chunkSlots),
  };
}

/**
 * Blobs with the same set of holders and the same replication factor. When a server is lost, its groups are not merged
 * with the groups that already have the remaining holders, because that would touch every blob. So several groups can
 * have the same holders, until the repair has emptied them.
 */
export interface BlobGroup {
  /** The order of this list is irrelevant, because each blob stores its own order. */
  readonly holders: readonly ServerId[];
  readonly replicas: number;
  /** The log position at which the group last lost a server, or 0. This is a lower bound for its blobs' `changedAt`. */
  readonly changedAt: number;
  /** The blob that has been in the group the longest. The other blobs follow it in a circular list. */
  first: Slot | undefined;
  count: number;
}

interface StoredGroup extends BlobGroup {
  /** The holders when the group was created. Order numbers refer to this list, so they survive the loss of a server. */
  readonly originalHolders: readonly ServerId[];
  /** The cached lists of holders, indexed by order number. See `sharedOrders`. */
  lists: (readonly ServerId[])[] | undefined;
}

/** The records of all blobs, by id. Every read builds a new record object. */
export class BlobTable implements ReadonlyMap<BlobId, BlobRecord> {
  readonly #names: NameTable;
  readonly #chunks = new Chunks(copyOf);
  readonly #holdings = new Chunks(copyOfHolding);
  readonly #free: Slot[] = [];
  /** The number of slots that were ever used, including those in `#free`. */
  #slotCount = 0;
  /** Finds a blob's slot. Ids are random, so the first word of an id serves as its hash. */
  readonly #index = new SlotIndex();
  readonly #groups: StoredGroup[] = [];
  readonly #freeGroups: number[] = [];
  /** Maps the `keyOf` of a group to its index in `#groups`. If several groups have the same key, only one is here. */
  readonly #groupKeys = new Map<string, number>();
  /** Links the blobs of each group. */
  readonly #rings = new Rings();
  /** Caches the latest lookup, because a command asks for the same blob several times. */
  #last: BlobId | undefined;
  #lastSlot: Slot | undefined;
  /** The group that a blob entered most recently. The next blob usually enters the same group. */
  #lastGroup: number | undefined;
  /** The number of blobs with fewer holders than their replication factor. */
  deficientCount = 0;
  /** The number of blobs with more holders than their replication factor. */
  excessCount = 0;
  /** The total size of all attributes, in bytes of UTF-8. */
  textBytes = 0;

  /** @param names the table of file names, which is shared with the `FileTable` */
  constructor(names = new NameTable()) {
    this.#names = names;
  }

  get size(): number {
    return this.#index.size;
  }

  has(blob: BlobId): boolean {
    return this.slotOf(blob) !== undefined;
  }

  get(blob: BlobId): BlobRecord | undefined {
    const slot = this.slotOf(blob);
    return slot === undefined ? undefined : this.at(slot);
  }

  slotOf(blob: BlobId): Slot | undefined {
    if (blob === this.#last) return this.#lastSlot;
    const id = wordsOf(blob);
    const slot = this.#index.find(id[0], (one) => this.#hasId(one, id));
    this.#last = blob;
    this.#lastSlot = slot;
    return slot;
  }

  at(slot: Slot): BlobRecord {
    const tables = { groups: this.#groups, name: (name: Slot) => this.#names.at(name) };
    return recordAt(this.#chunks.of(slot), this.#holdings.of(slot), slot, tables);
  }

  copiesOf(blob: BlobId): BlobCopies | undefined {
    const slot = this.slotOf(blob);
    return slot === undefined ? undefined : this.#copiesAt(slot, blob);
  }

  sha256Of(blob: BlobId): string | undefined {
    const slot = this.slotOf(blob);
    if (slot === undefined) return undefined;
    return hexAt(this.#chunks.of(slot).words, (slot % chunkSlots) * recordWords + idWords, sha256Words);
  }

  /** Returns the groups that are not empty. */
  groups(): readonly BlobGroup[] {
    return this.#groups.filter(({ count }) => count > 0);
  }

  groupOf(blob: BlobId): BlobGroup | undefined {
    const slot = this.slotOf(blob);
    return slot === undefined ? undefined : this.#groups[this.#groupAt(slot)];
  }

  /**
   * Yields all blobs of a group, in the order in which they entered it. If the blob `after` is in the group, starts
   * with its successor and wraps around.
   */
  *blobsOf(group: BlobGroup, after?: BlobId): Generator<BlobCopies> {
    const isResumed = after !== undefined && this.groupOf(after) === group;
    let slot = isResumed ? this.#rings.next(this.slotOf(after) as Slot) : (group.first as Slot);
    for (let left = group.count; left > 0; left--) {
      yield this.#copiesAt(slot);
      slot = this.#rings.next(slot);
    }
  }

  /**
   * Yields the versions whose parts have one of these prefixes. This scans all blobs, which is acceptable because only
   * reports of lost files need it.
   */
  *ownersOf(prefixes: ReadonlySet<string>): Generator<BlobRecord> {
    for (let first = 0; first < this.#slotCount; first += chunkSlots) {
      const { details, names } = this.#chunks.of(first);
      for (const [index, one] of details.entries()) {
        if (one?.parts !== undefined && names[index] !== 0 && prefixes.has(one.parts.prefix)) {
          yield this.at(first + index);
        }
      }
    }
  }

  /** Adds a record, or replaces the record with the same id. Returns the table's possibly shared list of holders. */
  set(record: BlobRecord): readonly ServerId[] {
    const existingSlot = this.slotOf(record.blob);
    const slot = existingSlot ?? this.#free.pop() ?? this.#slotCount++;
    // `slotOf` has just cached this blob, possibly as missing.
    this.#lastSlot = slot;

    const chunk = this.#chunks.changeable(slot);
    const index = slot % chunkSlots;
    writeHex(record.blob, chunk.words, { from: index * recordWords, words: idWords });
    writeHex(record.sha256, chunk.words, { from: index * recordWords + idWords, words: sha256Words });
    this.#writeFields(slot, record);

    const { author, parts, attributes } = record;
    if (attributes !== undefined) chunk.attributes ??= new Texts();
    this.textBytes -= attributeBytes(chunk, slot);
    chunk.attributes?.set(slot, attributes);
    this.textBytes += attributeBytes(chunk, slot);
    // Avoid writing undefined over undefined, so that the array stays empty in a chunk without details.
    const details = (author ?? parts) === undefined ? undefined : defined({ author, parts });
    if (details !== chunk.details[index]) chunk.details[index] = details;

    if (existingSlot === undefined) this.#index.add(this.#firstWordAt(slot), slot);
    else this.#leaveGroup(slot);
    return this.#enterGroup(slot, record);
  }

  /**
   * Adds the blob of a "plain" file, which has one version and no author or parts, and returns its slot. The id, hash
   * and attributes are copied straight from the bytes of a snapshot, at the offsets that `file` gives.
   */
  addPlain(file: PlainFile): Slot {
    this.#last = this.#lastSlot = undefined;
    const slot = this.#free.pop() ?? this.#slotCount++;
    const { encoded, blobAt, sha256At, attributesAt } = file;
    const chunk = this.#chunks.changeable(slot);
    let at = (slot % chunkSlots) * recordWords;
    for (let word = 0; word < idWords; word++) chunk.words[at++] = wordIn(encoded, blobAt + 4 * word);
    for (let word = 0; word < sha256Words; word++) chunk.words[at++] = wordIn(encoded, sha256At + 4 * word);
    if (attributesAt !== undefined) {
      chunk.attributes ??= new Texts();
      chunk.attributes.setBytes(slot, encoded, attributesAt);
    }
    this.textBytes += attributeBytes(chunk, slot);
    this.#writeFields(slot, file);
    this.#index.add(this.#firstWordAt(slot), slot);
    this.#enterGroup(slot, file);
    return slot;
  }

  /** Changes the holders of one blob, by moving it to the matching group. */
  setHolders(blob: BlobId, holders: readonly ServerId[], changedAt: number): void {
    const slot = this.slotOf(blob);
    if (slot === undefined) return;
    const { replicas } = this.#leaveGroup(slot);
    this.#enterGroup(slot, { holders, replicas, changedAt });
  }

  /** Removes a server from the holders of all blobs. This visits only the groups, not the blobs. */
  removeServer(server: ServerId, changedAt: number): void {
    for (const [groupIndex, group] of this.#groups.entries()) {
      if (group.count === 0 || !group.holders.includes(server)) continue;
      this.#forgetKey(groupIndex);
      this.#adjustCounts(group, -group.count);
      // Replace the group instead of modifying it, because a snapshot in progress may still read the old object.
      const changed = withoutServer(group, server, changedAt);
      this.#groups[groupIndex] = changed;
      this.#adjustCounts(changed, changed.count);
      if (!this.#groupKeys.has(keyOf(changed))) this.#addKey(groupIndex);
    }
  }

  delete(blob: BlobId): void {
    const slot = this.slotOf(blob);
    if (slot === undefined) return;
    this.#last = this.#lastSlot = undefined;
    this.#index.delete(this.#firstWordAt(slot), slot);
    this.#leaveGroup(slot);
    const chunk = this.#chunks.changeable(slot);
    chunk.names[slot % chunkSlots] = 0;
    this.textBytes -= attributeBytes(chunk, slot);
    chunk.attributes?.set(slot, undefined);
    if (chunk.details[slot % chunkSlots] !== undefined) chunk.details[slot % chunkSlots] = undefined;
    this.#free.push(slot);
  }

  /** Yields the records whose holders satisfy `isWanted`, and with `after` < id ≤ `through`. This scans all slots. */
  *where(
    isWanted: (holders: readonly ServerId[]) => boolean,
    // 'g' sorts after every hexadecimal id.
    { after = '', through = 'g' }: { readonly after?: BlobId; readonly through?: BlobId } = {},
  ): Generator<BlobRecord> {
    // Filter by the id's first word and by group before building a record, which is the expensive step.
    const [first, last] = [firstWord(after, 0), firstWord(through, 0xffff_ffff)];
    const areWanted = this.#groups.map(({ holders }) => isWanted(holders));
    for (let from = 0; from < this.#slotCount; from += chunkSlots) {
      for (const index of indicesIn(this.#chunks.of(from), this.#holdings.of(from), areWanted, first, last)) {
        const record = this.at(from + index);
        if (record.blob > after && record.blob <= through) yield record;
      }
    }
  }

  /** Whether any blob has this version number. This scans all slots. */
  hasVersion(version: number): boolean {
    for (let from = 0; from < this.#slotCount; from += chunkSlots) {
      const { names, numbers } = this.#chunks.of(from);
      for (let at = 0; at < chunkSlots; at++) {
        if (names[at] !== 0 && numbers[(at * recordWords) / 2 + numbersAt + field.version] === version) return true;
      }
    }
    return false;
  }

  values(): Generator<BlobRecord> {
    return this.where(() => true);
  }

  *keys(): Generator<BlobId> {
    for (const { blob } of this.values()) yield blob;
  }

  *entries(): Generator<[BlobId, BlobRecord]> {
    for (const record of this.values()) yield [record.blob, record];
  }

  [Symbol.iterator](): Generator<[BlobId, BlobRecord]> {
    return this.entries();
  }

  forEach(action: (record: BlobRecord, blob: BlobId, table: ReadonlyMap<BlobId, BlobRecord>) => void): void {
    for (const [blob, record] of this) action(record, blob, this);
  }

  /** Returns a function that reads the record in a slot as it is now, unaffected by later changes to the table. */
  capture(): (slot: Slot) => BlobRecord {
    const [chunkOf, holdingOf] = [this.#chunks.capture(), this.#holdings.capture()];
    const tables = { groups: [...this.#groups], name: this.#names.capture() };
    return (slot) => recordAt(chunkOf(slot), holdingOf(slot), slot, tables);
  }

  /** Writes the name and the numeric fields of a record. */
  #writeFields(slot: Slot, { name, version, bytes, at }: BlobRecord | PlainFile): void {
    const chunk = this.#chunks.changeable(slot);
    const from = numbersOf(slot);
    chunk.numbers[from + field.version] = version;
    chunk.numbers[from + field.bytes] = bytes;
    chunk.numbers[from + field.at] = at;
    chunk.names[slot % chunkSlots] = 1 + this.#names.add(name);
  }

  /** Adds a blob to the group for its holders, which is created if necessary. Returns the blob's list of holders. */
  #enterGroup(
    slot: Slot,
    { holders, replicas, changedAt }: Pick<BlobRecord, 'holders' | 'replicas' | 'changedAt'>,
  ): readonly ServerId[] {
    // The canonical order is normally the sorted one, so that all orders of the same holders find the same group.
    const canonical = canonicalOrder(holders);
    let groupIndex = this.#groupWith(canonical, replicas);
    // A blob's `changedAt` is read as the later of its own and its group's. So it needs a new group if the existing one
    // has lost a server after `changedAt`. That can happen when `set` rewrites an old record.
    if (groupIndex === undefined || (this.#groups[groupIndex] as BlobGroup).changedAt > changedAt) {
      groupIndex = this.#freeGroups.pop() ?? this.#groups.length;
      this.#groups[groupIndex] = emptyGroup(canonical, replicas);
      this.#addKey(groupIndex);
    }

    const group = this.#groups[groupIndex] as StoredGroup;
    this.#lastGroup = groupIndex;
    const holding = this.#holdings.changeable(slot);
    holding.groups[slot % chunkSlots] = groupIndex;
    const order = encodeOrder(group.originalHolders, holders);
    holding.orders[slot % chunkSlots] = order;
    holding.changedAt[slot % chunkSlots] = changedAt;
    group.first = this.#rings.add(slot, group.first);
    group.count++;
    this.#adjustCounts(group, 1);
    return holdersInOrder(group, order);
  }

  /** Looks up the index of a group with these holders and this replication factor. `holders` is in canonical order. */
  #groupWith(holders: readonly ServerId[], replicas: number): number | undefined {
    const last = this.#lastGroup === undefined ? undefined : this.#groups[this.#lastGroup];
    const isLast =
      last !== undefined &&
      last.count > 0 &&
      last.replicas === replicas &&
      last.holders.length === holders.length &&
      last.holders.every((holder, index) => holder === holders[index]);
    return isLast ? this.#lastGroup : this.#groupKeys.get(keyOf({ holders, replicas }));
  }

  /** Takes a blob out of its group, and returns that group. The index of an empty group is freed for reuse. */
  #leaveGroup(slot: Slot): BlobGroup {
    const groupIndex = this.#groupAt(slot);
    const group = this.#groups[groupIndex] as BlobGroup;
    group.first = this.#rings.remove(slot, group.first);
    group.count--;
    this.#adjustCounts(group, -1);
    if (group.count > 0) return group;
    this.#forgetKey(groupIndex);
    this.#freeGroups.push(groupIndex);
    return group;
  }

  /** Updates `deficientCount` and `excessCount` when blobs enter a group. `count` is negative if they leave. */
  #adjustCounts({ holders, replicas }: BlobGroup, count: number): void {
    if (holders.length < replicas) this.deficientCount += count;
    if (holders.length > replicas) this.excessCount += count;
  }

  #addKey(groupIndex: number): void {
    this.#groupKeys.set(keyOf(this.#groups[groupIndex] as BlobGroup), groupIndex);
  }

  #forgetKey(groupIndex: number): void {
    const key = keyOf(this.#groups[groupIndex] as BlobGroup);
    if (this.#groupKeys.get(key) === groupIndex) this.#groupKeys.delete(key);
  }

  #copiesAt(slot: Slot, knownId?: BlobId): BlobCopies {
    const { words, numbers } = this.#chunks.of(slot);
    const holding = this.#holdings.of(slot);
    const group = this.#groups[this.#groupAt(slot)] as StoredGroup;
    const from = numbersOf(slot);
    return {
      blob: knownId ?? hexAt(words, (slot % chunkSlots) * recordWords, idWords),
      version: numbers[from + field.version] as number,
      bytes: numbers[from + field.bytes] as number,
      holders: holdersInOrder(group, holding.orders[slot % chunkSlots] as number),
      replicas: group.replicas,
      changedAt: Math.max(holding.changedAt[slot % chunkSlots] as number, group.changedAt),
    };
  }

  #hasId(slot: Slot, id: readonly number[]): boolean {
    const { words } = this.#chunks.of(slot);
    const from = (slot % chunkSlots) * recordWords;
    for (let word = 0; word < idWords; word++) if (words[from + word] !== id[word]) return false;
    return true;
  }

  #groupAt(slot: Slot): number {
    return this.#holdings.of(slot).groups[slot % chunkSlots] as number;
  }

  #firstWordAt(slot: Slot): number {
    const { words } = this.#chunks.of(slot);
    return words[(slot % chunkSlots) * recordWords] as number;
  }
}

function attributeBytes({ attributes }: Chunk, slot: Slot): number {
  return attributes?.lengthOf(slot) ?? 0;
}

function emptyGroup(holders: readonly ServerId[], replicas: number): StoredGroup {
  return { holders, originalHolders: holders, lists: undefined, replicas, changedAt: 0, first: undefined, count: 0 };
}

function withoutServer(group: StoredGroup, server: ServerId, changedAt: number): StoredGroup {
  const holders = group.holders.filter((holder) => holder !== server);
  // With more than `orderedMax` holders, order numbers would not be exact. All blobs of such a group have the order 0,
  // so the list that the orders refer to can safely be replaced.
  const originalHolders = group.originalHolders.length > orderedMax ? holders : group.originalHolders;
  return { ...group, holders, originalHolders, lists: undefined, changedAt };
}

/** Returns the group's holders in the order that an order number encodes. */
function holdersInOrder(group: StoredGroup, order: number): readonly ServerId[] {
  if (order === 0) return group.holders;
  if (order >= sharedOrders) return decodeHolders(group, order);
  group.lists ??= [];
  return (group.lists[order] ??= decodeHolders(group, order));
}

function decodeHolders({ holders, originalHolders }: StoredGroup, order: number): readonly ServerId[] {
  const ordered = decodeOrder(originalHolders, order);
  return holders === originalHolders ? ordered : ordered.filter((holder) => holders.includes(holder));
}

function keyOf({ holders, replicas }: Pick<BlobGroup, 'holders' | 'replicas'>): string {
  // Each server id is prefixed with its length, so that the key is unambiguous whatever characters the ids contain.
  let key = String(replicas);
  for (const holder of holders) key += ` ${holder.length} ${holder}`;
  return key;
}

/** Returns the index in `Chunk.numbers` of a record's first double. */
function numbersOf(slot: Slot): number {
  return ((slot % chunkSlots) * recordWords) / 2 + numbersAt;
}

/** Returns the indices of a chunk's blobs that are in a wanted group and whose id's first word is in `first`…`last`. */
function indicesIn(
  { words, names }: Chunk,
  { groups }: Holding,
  areWanted: readonly boolean[],
  first: number,
  last: number,
): number[] {
  const found: number[] = [];
  for (let index = 0; index < chunkSlots; index++) {
    if (names[index] === 0 || areWanted[groups[index] as number] !== true) continue;
    const word = words[index * recordWords] as number;
    if (word >= first && word <= last) found.push(index);
  }
  return found;
}

/** Builds the record of a slot. `tables` has either the current groups and names, or those of a `capture`. */
function recordAt(
  { words, numbers, names, attributes, details }: Chunk,
  holding: Holding,
  slot: Slot,
  tables: { readonly groups: readonly StoredGroup[]; readonly name: (slot: Slot) => string },
): BlobRecord {
  const index = slot % chunkSlots;
  const name = names[index] as number;
  invariant(name > 0, 'a slot in use has a blob');
  const from = index * recordWords;
  const numbersFrom = numbersOf(slot);
  const group = tables.groups[holding.groups[index] as number] as StoredGroup;
  const text = attributes?.get(slot);
  return {
    blob: hexAt(words, from, idWords),
    name: tables.name(name - 1),
    version: numbers[numbersFrom + field.version] as number,
    bytes: numbers[numbersFrom + field.bytes] as number,
    sha256: hexAt(words, from + idWords, sha256Words),
    replicas: group.replicas,
    at: numbers[numbersFrom + field.at] as number,
    holders: holdersInOrder(group, holding.orders[index] as number),
    changedAt: Math.max(holding.changedAt[index] as number, group.changedAt),
    ...(text !== undefined && { attributes: text }),
    ...details[index],
  };
}

/** Returns the first 32 bits of an id, or `otherwise` for a bound such as 'g' that is not hexadecimal. */
function firstWord(blob: BlobId, otherwise: number): number {
  const word = Number.parseInt(blob.slice(0, 8).padEnd(8, '0'), 16);
  return Number.isNaN(word) ? otherwise : word;
}
