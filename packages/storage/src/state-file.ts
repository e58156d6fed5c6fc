// The state file holds a second copy of the hard state (such as term and vote), and records how far the log has been
// synced. Recovery uses it to restore a hard state that is corrupt in the segments, and to notice that the newest
// segment or its last writes are missing, which the segments alone cannot show.
//
// The file has two slots that are written alternately, so a torn write can destroy only one of them. Each write has a
// generation number, and the valid slot with the higher generation wins. The file is preallocated, so that hard state
// can still be stored when the disk is full. PROTOCOL.md has the byte layout.
import type { Disk } from '@grp/core';
import { crc32 } from '@grp/core/internal';
import { getUint53, numbers, viewOf } from './frame.ts';
import { formatVersion, type HardStateCopy } from './segment.ts';
import type { LogPoint } from './types.ts';
import { storageError } from './errors.ts';
import { isLost, unlessGone } from './lost-files.ts';

const slotBytes = 4_096;
const magic = 0x534c_4f47; // "GOLS"
/** The size of the fixed fields at the start of a slot. The hard state follows them. */
const bodyBytes = 64;
const syncedLastOffset = 4_072;

/** The content of one slot. */
export interface StateRecord {
  /** The id of the newest segment that has a synced batch. */
  readonly activeId: number;
  /**
   * The offset in that segment after the last synced frame that changes entries. It is 0 if there is no such frame, or
   * if the slot lacks this field.
   */
  readonly syncedEnd: number;
  /** The last entry that was synced. Index 0 means unknown. */
  readonly syncedLast: LogPoint;
  readonly compacted: LogPoint;
  readonly hardState: HardStateCopy | undefined;
}

/** The result of reading the state file. */
export interface StateFound {
  /** The content of the newest valid slot, if there is one. */
  readonly record: StateRecord | undefined;
  readonly generation: number;
  /** Whether one slot is valid and the other is valid or unused. If so, no newer record can have been lost. */
  readonly isWhole: boolean;
}

export class StateFile {
  readonly #disk: Disk;
  readonly #file: string;
  /** The generation of the newest valid slot. The next write goes to the other slot. */
  #generation = 0;
  #isLost = false;

  constructor(disk: Disk, folder: string) {
    this.#disk = disk;
    this.#file = `${folder}/state`;
  }

  /**
   * Reads both slots. `files` is the listing of the log's directory.
   * @throws GrpError STORAGE_NEWER, and errors of the disk
   */
  async read(files: readonly string[]): Promise<StateFound> {
    if (!files.includes(this.#file)) return { record: undefined, generation: 0, isWhole: false };
    const bytes = await this.#disk.read(this.#file, 0, 2 * slotBytes);
    const slots = [bytes.subarray(0, slotBytes), bytes.subarray(slotBytes)];
    const found = slots.map((slot) => decodeSlot(slot, this.#file));
    const [newest] = found.filter((slot) => slot !== undefined).toSorted((a, b) => b.generation - a.generation);
    this.#generation = newest?.generation ?? 0;
    const isWhole = found.every((slot, index) => slot !== undefined || isUnused(slots[index] as Uint8Array));
    return { record: newest?.record, generation: this.#generation, isWhole: isWhole && newest !== undefined };
  }

  /** Returns the file's name if it has been removed, replaced or truncated. The next `write` then recreates it. */
  async lostFile(): Promise<string | undefined> {
    const generation = this.#generation;
    const isGone = this.#isLost || (await isLost(this.#disk, this.#file, 2 * slotBytes));
    // If a write completed during the check, it may have recreated the file, so ignore the stale result.
    this.#isLost ||= isGone && generation === this.#generation;
    return this.#isLost ? this.#file : undefined;
  }

  /** Creates the file, if it doesn't exist, and reserves its space. */
  async create(): Promise<void> {
    await this.#disk.preallocate(this.#file, 2 * slotBytes);
    await this.#disk.sync(this.#file);
  }

  /**
   * Writes the record to the older slot and syncs it. Calls must not overlap. After an error, the next call writes the
   * same slot again, because only the other slot is certain to be valid.
   */
  async write(record: StateRecord): Promise<void> {
    const generation = this.#generation + 1;
    const isNew = this.#isLost;
    if (isNew) {
      await this.#disk.remove(this.#file).catch(unlessGone);
      await this.create();
      await this.#disk.syncDirectory(this.#file.slice(0, this.#file.lastIndexOf('/')));
    }
    await this.#disk.write(this.#file, (generation % 2) * slotBytes, encodeSlot(record, generation));
    await this.#disk.sync(this.#file);
    this.#generation = generation;
    if (isNew) this.#isLost = false;
  }
}

function encodeSlot(record: StateRecord, generation: number): Uint8Array {
  const { activeId, syncedEnd, syncedLast, compacted, hardState } = record;
  const bytes = new Uint8Array(slotBytes);
  const view = viewOf(bytes);
  view.setUint32(0, magic, true);
  view.setUint32(4, formatVersion, true);
  bytes.set(numbers(generation, activeId, compacted.index, compacted.term, hardState?.sequence ?? 0), 8);
  view.setUint32(48, hardState?.bytes.length ?? 0, true);
  view.setUint32(52, syncedEnd, true);
  if (hardState !== undefined) bytes.set(hardState.bytes, bodyBytes);
  bytes.set(numbers(syncedLast.index, syncedLast.term), syncedLastOffset);
  view.setUint32(slotBytes - 4, crc32(bytes, 0, slotBytes - 4), true);
  return bytes;
}

function decodeSlot(
  bytes: Uint8Array,
  file: string,
): { readonly generation: number; readonly record: StateRecord } | undefined {
  if (bytes.length < slotBytes) return undefined;
  const view = viewOf(bytes);
  if (view.getUint32(0, true) !== magic) return undefined;
  if (view.getUint32(slotBytes - 4, true) !== crc32(bytes, 0, slotBytes - 4)) return undefined;
  const version = view.getUint32(4, true);
  if (version > formatVersion) {
    throw storageError('STORAGE_NEWER', { context: { file, version, known: formatVersion } });
  }
  const sequence = getUint53(view, 40);
  const end = bodyBytes + view.getUint32(48, true);
  return {
    generation: getUint53(view, 8),
    record: {
      activeId: getUint53(view, 16),
      syncedEnd: view.getUint32(52, true),
      syncedLast: { index: getUint53(view, syncedLastOffset), term: getUint53(view, syncedLastOffset + 8) },
      compacted: { index: getUint53(view, 24), term: getUint53(view, 32) },
      hardState: sequence === 0 ? undefined : { sequence, bytes: bytes.slice(bodyBytes, end) },
    },
  };
}

function isUnused(slot: Uint8Array): boolean {
  return slot.length === slotBytes && slot.every((byte) => byte === 0);
}
