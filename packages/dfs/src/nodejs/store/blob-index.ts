// The blob store's in-memory index, which maps the id of each stored blob (the content of a file version) to its record
// in a segment (an append-only log file). The index is not saved: recovery.ts rebuilds it from the segments at startup.
//
// A server can hold millions of blobs, so the entries are packed into typed arrays, at 64 bytes each. An object per
// entry would take twice the space. The first ten bits of an id select one of 1,024 buckets, and each bucket is a
// sorted array. Ids are random, so the buckets fill evenly. The order also lets a server go through its blobs page by
// page, when it reports them or checks them for corruption.
//
// The index also remembers which segments still have outdated records of a blob. See `shadow`.
import { checkValue, is } from '@grp/core/internal';
import { hexAt, wordsOf } from '../../meta/tables.ts';

const isId = is.such('32 hex digits', (blob) => /^[\da-f]{32}$/i.test(blob as string));

/** Where a record is. */
export interface Location {
  /** The number of the segment. */
  readonly segment: number;
  readonly offset: number;
  /** Bytes of the record in the segment. */
  readonly recordBytes: number;
}

/** An index entry: the location of a blob's record, and the header fields that are needed without reading the disk. */
export interface Located extends Location {
  /** The record's sequence number. Of all records of a blob, the one with the highest number is valid. */
  readonly sequence: number;
  /** The position of the metadata's log at which the put or copy of this blob was ordered. */
  readonly epoch: number;
  /** The length of the blob's content. */
  readonly bytes: number;
  /** A large blob has a file of its own, and this is its number. Undefined if the content is in the segment. */
  readonly file: number | undefined;
}

const bucketCount = 1_024;
/**
 * The size of one entry in 32-bit words. The layout is:
 * - Words 0 to 3: the blob id.
 * - Words 4 to 11: four 64-bit floats. `floatField` has their offsets, counted in floats.
 * - Words 12 to 15: four integers. `wordField` has their offsets, counted in words.
 *
 * Segment and file numbers can exceed 32 bits, so the word `high` holds bits 32 to 47 of both: those of the file in its
 * upper half, and those of the segment in its lower half.
 */
const entryWords = 16;
const idWords = 4;
const floatField = { sequence: 2, epoch: 3, bytes: 4, offset: 5 } as const;
const wordField = { segment: 12, recordBytes: 13, file: 14, high: 15 } as const;
const wordRange = 2 ** 32;
/** The file number that stands for undefined. */
const noFile = 2 ** 48 - 1;
/** How many entries a new bucket has room for. */
const firstCapacity = 8;

/** A blob id as four 32-bit words. Ids sort in the same order in this form as in hexadecimal. */
type Words = readonly [number, number, number, number];

/** A growable array of entries, sorted by id. `#words` and `#floats` are two views of the same memory. */
class Bucket {
  count = 0;
  #words = new Uint32Array(firstCapacity * entryWords);
  #floats = new Float64Array(this.#words.buffer);

  /** Returns the position of the id, or the position at which it would have to be inserted. */
  find(id: Words): { readonly at: number; readonly isThere: boolean } {
    let [low, high] = [0, this.count];
    while (low < high) {
      const middle = (low + high) >> 1;
      const order = this.#compare(middle, id);
      if (order === 0) return { at: middle, isThere: true };
      if (order < 0) low = middle + 1;
      else high = middle;
    }
    return { at: low, isThere: false };
  }

  /** Decodes the entry at position `at`. */
  located(at: number): Located {
    const floatAt = (at * entryWords) / 2;
    const wordAt = at * entryWords;
    const high = this.#words[wordAt + wordField.high] as number;
    const file = (this.#words[wordAt + wordField.file] as number) + (high >>> 16) * wordRange;
    return {
      segment: (this.#words[wordAt + wordField.segment] as number) + (high & 0xffff) * wordRange,
      offset: this.#floats[floatAt + floatField.offset] as number,
      recordBytes: this.#words[wordAt + wordField.recordBytes] as number,
      sequence: this.#floats[floatAt + floatField.sequence] as number,
      epoch: this.#floats[floatAt + floatField.epoch] as number,
      bytes: this.#floats[floatAt + floatField.bytes] as number,
      file: file === noFile ? undefined : file,
    };
  }

  /** Returns the id of the entry at position `at`, in hexadecimal. */
  blob(at: number): string {
    return hexAt(this.#words, at * entryWords, idWords);
  }

  insert(at: number, id: Words, located: Located): void {
    if ((this.count + 1) * entryWords > this.#words.length) this.#grow();
    if (at < this.count) this.#words.copyWithin((at + 1) * entryWords, at * entryWords, this.count * entryWords);
    this.count++;
    this.write(at, id, located);
  }

  write(at: number, id: Words, located: Located): void {
    const floatAt = (at * entryWords) / 2;
    const wordAt = at * entryWords;
    for (let word = 0; word < idWords; word++) this.#words[wordAt + word] = id[word] as number;
    this.#floats[floatAt + floatField.sequence] = located.sequence;
    this.#floats[floatAt + floatField.epoch] = located.epoch;
    this.#floats[floatAt + floatField.bytes] = located.bytes;
    this.#floats[floatAt + floatField.offset] = located.offset;
    // A word keeps only the low 32 bits of a segment or file number. The rest goes into `high`.
    this.#words[wordAt + wordField.segment] = located.segment;
    this.#words[wordAt + wordField.recordBytes] = located.recordBytes;
    const { segment, file = noFile } = located;
    this.#words[wordAt + wordField.file] = file;
    this.#words[wordAt + wordField.high] = ((file / wordRange) << 16) | (segment / wordRange);
  }

  remove(at: number): void {
    this.#words.copyWithin(at * entryWords, (at + 1) * entryWords, this.count * entryWords);
    this.count--;
  }

  #compare(at: number, id: Words): number {
    for (let word = 0; word < idWords; word++) {
      const difference = (this.#words[at * entryWords + word] as number) - (id[word] as number);
      if (difference !== 0) return difference;
    }
    return 0;
  }

  #grow(): void {
    const capacity = Math.ceil(this.count * 1.25) + firstCapacity;
    const words = new Uint32Array(capacity * entryWords);
    words.set(this.#words);
    this.#words = words;
    this.#floats = new Float64Array(words.buffer);
  }
}

/** All stored blobs, in the order of their ids. */
export class BlobIndex {
  readonly #buckets: (Bucket | undefined)[] = Array.from({ length: bucketCount });
  count = 0;
  /** Maps a blob to the segments with an outdated record of it (see `shadow`). Few blobs have such records. */
  readonly #shadows = new Map<string, Set<number>>();
  /** The total size of all blobs. */
  bytes = 0;
  /** The id that was parsed last, cached because consecutive calls usually concern the same blob. */
  #last: { readonly blob: string; readonly id: Words } | undefined;

  get(blob: string): Located | undefined {
    const id = this.#parseId(blob);
    const bucket = this.#buckets[bucketNumberOf(id)];
    if (bucket === undefined) return undefined;
    const { at, isThere } = bucket.find(id);
    return isThere ? bucket.located(at) : undefined;
  }

  has(blob: string): boolean {
    const id = this.#parseId(blob);
    return this.#buckets[bucketNumberOf(id)]?.find(id).isThere === true;
  }

  /** Adds or replaces an entry, and returns the entry that it has replaced. */
  set(blob: string, located: Located): Located | undefined {
    const id = this.#parseId(blob);
    const bucket = this.#buckets[bucketNumberOf(id)] ?? new Bucket();
    this.#buckets[bucketNumberOf(id)] = bucket;
    const { at, isThere } = bucket.find(id);
    const replaced = isThere ? bucket.located(at) : undefined;
    if (isThere) bucket.write(at, id, located);
    else bucket.insert(at, id, located);
    this.count += isThere ? 0 : 1;
    this.bytes += located.bytes - (replaced?.bytes ?? 0);
    return replaced;
  }

  delete(blob: string): Located | undefined {
    const id = this.#parseId(blob);
    const bucket = this.#buckets[bucketNumberOf(id)];
    const position = bucket?.find(id);
    if (bucket === undefined || position?.isThere !== true) return undefined;
    const located = bucket.located(position.at);
    bucket.remove(position.at);
    this.count--;
    this.bytes -= located.bytes;
    return located;
  }

  /**
   * Notes that `segment` holds a "shadow": an outdated record of a blob that has since been written again or moved.
   *
   * The store removes a blob by appending a "removal record", which names one segment and is dropped once that segment
   * is gone. Suppose that a blob has a shadow in segment 1, and its valid record in segment 2. If the only removal
   * record named segment 2, it would be dropped after segment 2 is compacted, and the shadow would bring the blob back
   * at a restart. So each segment with a shadow needs its own removal record.
   */
  shadow(blob: string, segment: number): void {
    const segments = this.#shadows.get(blob);
    if (segments === undefined) this.#shadows.set(blob, new Set([segment]));
    else segments.add(segment);
  }

  /** Returns the segments that `shadow` has noted for this blob, and forgets them. */
  takeShadows(blob: string): readonly number[] {
    const segments = this.#shadows.get(blob);
    this.#shadows.delete(blob);
    return segments === undefined ? [] : [...segments];
  }

  clear(): void {
    this.#shadows.clear();
    this.#buckets.fill(undefined);
    this.count = 0;
    this.bytes = 0;
  }

  *entries(): Generator<[string, Located]> {
    for (const bucket of this.#buckets) {
      for (let at = 0; at < (bucket?.count ?? 0); at++) {
        if (bucket !== undefined) yield [bucket.blob(at), bucket.located(at)];
      }
    }
  }

  /** Returns up to `limit` ids that follow `after`, in ascending order. If `after` is empty, starts at the first id. */
  page(after: string, limit: number): readonly string[] {
    const blobs: string[] = [];
    const id = after === '' ? undefined : this.#parseId(after);
    const first = id === undefined ? 0 : bucketNumberOf(id);
    for (let number = first; number < bucketCount && blobs.length < limit; number++) {
      const bucket = this.#buckets[number];
      if (bucket === undefined) continue;
      // In the bucket of `after`, start just past that id. In later buckets, start at the beginning.
      const position = id !== undefined && number === first ? bucket.find(id) : { at: 0, isThere: false };
      for (let at = position.at + Number(position.isThere); at < bucket.count && blobs.length < limit; at++) {
        blobs.push(bucket.blob(at));
      }
    }
    return blobs;
  }

  #parseId(blob: string): Words {
    if (this.#last !== undefined && blob === this.#last.blob) return this.#last.id;
    checkValue('The blob store', 'the id of a blob', blob, isId);
    this.#last = { blob, id: wordsOf(blob) };
    return this.#last.id;
  }
}

/** Returns the first ten bits of the id. */
function bucketNumberOf([first]: Words): number {
  return first >>> 22;
}
