import { checkValue, is } from '@grp/core/edge';
import { hexAt, wordsOf } from '../../meta/tables.ts';

const isId = is.such('32 hex digits', (blob) => /^[\da-f]{32}$/i.test(blob as string));

/** Where a record is. */
export interface Location {
  readonly segment: number;
  readonly offset: number;
  /** Bytes of the record in the segment. */
  readonly recordBytes: number;
}

/** The location of a blob, and properties that are needed often. */
export interface Located extends Location {
  readonly sequence: number;
  readonly epoch: number;
  readonly bytes: number;
  /** The number of its own file. Undefined: the content is in the segment. */
  readonly file: number | undefined;
}

const bucketCount = 1_024;
/** Of one record: the id in four words, four numbers, and four words. A word has 32 bits, a number two words. */
const recordWords = 16;
const idWords = 4;
const field = { sequence: 2, epoch: 3, bytes: 4, offset: 5 } as const;
const wordField = { segment: 12, recordBytes: 13, file: 14, high: 15 } as const;
/** The numbers of segments and files have twelve digits. `high` has bits 32 to 47 of both. */
const wordSize = 2 ** 32;
const noFile = 2 ** 48 - 1;
const firstCapacity = 8;

/** A blob id in words. They have the same order as the hexadecimal digits. */
type Words = readonly [number, number, number, number];

/** Records in the order of their ids, one after another in one piece of memory: an object for each would take twice the space. */
class Bucket {
  count = 0;
  #words = new Uint32Array(firstCapacity * recordWords);
  #numbers = new Float64Array(this.#words.buffer);

  /** The position of the id, or where it would be. */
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

  located(at: number): Located {
    const numberAt = (at * recordWords) / 2;
    const wordAt = at * recordWords;
    const high = this.#words[wordAt + wordField.high] as number;
    const file = (this.#words[wordAt + wordField.file] as number) + (high >>> 16) * wordSize;
    return {
      segment: (this.#words[wordAt + wordField.segment] as number) + (high & 0xffff) * wordSize,
      offset: this.#numbers[numberAt + field.offset] as number,
      recordBytes: this.#words[wordAt + wordField.recordBytes] as number,
      sequence: this.#numbers[numberAt + field.sequence] as number,
      epoch: this.#numbers[numberAt + field.epoch] as number,
      bytes: this.#numbers[numberAt + field.bytes] as number,
      file: file === noFile ? undefined : file,
    };
  }

  blob(at: number): string {
    return hexAt(this.#words, at * recordWords, idWords);
  }

  insert(at: number, id: Words, located: Located): void {
    if ((this.count + 1) * recordWords > this.#words.length) this.#grow();
    if (at < this.count) this.#words.copyWithin((at + 1) * recordWords, at * recordWords, this.count * recordWords);
    this.count++;
    this.write(at, id, located);
  }

  write(at: number, id: Words, located: Located): void {
    const numberAt = (at * recordWords) / 2;
    const wordAt = at * recordWords;
    for (let word = 0; word < idWords; word++) this.#words[wordAt + word] = id[word] as number;
    this.#numbers[numberAt + field.sequence] = located.sequence;
    this.#numbers[numberAt + field.epoch] = located.epoch;
    this.#numbers[numberAt + field.bytes] = located.bytes;
    this.#numbers[numberAt + field.offset] = located.offset;
    this.#words[wordAt + wordField.segment] = located.segment;
    this.#words[wordAt + wordField.recordBytes] = located.recordBytes;
    const { segment, file = noFile } = located;
    this.#words[wordAt + wordField.file] = file;
    this.#words[wordAt + wordField.high] = ((file / wordSize) << 16) | (segment / wordSize);
  }

  remove(at: number): void {
    this.#words.copyWithin(at * recordWords, (at + 1) * recordWords, this.count * recordWords);
    this.count--;
  }

  #compare(at: number, id: Words): number {
    for (let word = 0; word < idWords; word++) {
      const difference = (this.#words[at * recordWords + word] as number) - (id[word] as number);
      if (difference !== 0) return difference;
    }
    return 0;
  }

  #grow(): void {
    const capacity = Math.ceil(this.count * 1.25) + firstCapacity;
    const words = new Uint32Array(capacity * recordWords);
    words.set(this.#words);
    this.#words = words;
    this.#numbers = new Float64Array(words.buffer);
  }
}

/** All stored blobs, in the order of their ids. */
export class BlobIndex {
  /** By the first ten bits of the id. */
  readonly #buckets: (Bucket | undefined)[] = Array.from({ length: bucketCount });
  count = 0;
  /** Segments with older records of a blob. There are few of them. */
  readonly #shadows = new Map<string, Set<number>>();
  /** The total size of all blobs. */
  bytes = 0;
  /** The blob that was asked for last. Most callers ask for the same one again. */
  #last: { readonly blob: string; readonly id: Words } | undefined;

  get(blob: string): Located | undefined {
    const id = this.#parseId(blob);
    const bucket = this.#buckets[numberOf(id)];
    if (bucket === undefined) return undefined;
    const { at, isThere } = bucket.find(id);
    return isThere ? bucket.located(at) : undefined;
  }

  has(blob: string): boolean {
    const id = this.#parseId(blob);
    return this.#buckets[numberOf(id)]?.find(id).isThere === true;
  }

  /** Returns the previous entry with this id. */
  set(blob: string, located: Located): Located | undefined {
    const id = this.#parseId(blob);
    const bucket = (this.#buckets[numberOf(id)] ??= new Bucket());
    const { at, isThere } = bucket.find(id);
    const before = isThere ? bucket.located(at) : undefined;
    if (isThere) bucket.write(at, id, located);
    else bucket.insert(at, id, located);
    this.count += isThere ? 0 : 1;
    this.bytes += located.bytes - (before?.bytes ?? 0);
    return before;
  }

  delete(blob: string): Located | undefined {
    const id = this.#parseId(blob);
    const bucket = this.#buckets[numberOf(id)];
    const position = bucket?.find(id);
    if (bucket === undefined || position?.isThere !== true) return undefined;
    const located = bucket.located(position.at);
    bucket.remove(position.at);
    this.count--;
    this.bytes -= located.bytes;
    return located;
  }

  /**
   * Notes that this segment has an old record of the blob. It must not become valid when the newer record is deleted.
   */
  shadow(blob: string, segment: number): void {
    const known = this.#shadows.get(blob);
    if (known === undefined) this.#shadows.set(blob, new Set([segment]));
    else known.add(segment);
  }

  /** Returns the segments that `shadow` has noted for this blob, and forgets them. */
  takeShadows(blob: string): readonly number[] {
    const known = this.#shadows.get(blob);
    this.#shadows.delete(blob);
    return known === undefined ? [] : [...known];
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

  /** Ids after `after` in order, at most `limit`. Empty: from the first one. */
  page(after: string, limit: number): readonly string[] {
    const found: string[] = [];
    const id = after === '' ? undefined : this.#parseId(after);
    const first = id === undefined ? 0 : numberOf(id);
    for (let number = first; number < bucketCount && found.length < limit; number++) {
      const bucket = this.#buckets[number];
      if (bucket === undefined) continue;
      const position = id !== undefined && number === first ? bucket.find(id) : { at: 0, isThere: false };
      for (let at = position.at + Number(position.isThere); at < bucket.count && found.length < limit; at++) {
        found.push(bucket.blob(at));
      }
    }
    return found;
  }

  #parseId(blob: string): Words {
    if (this.#last !== undefined && blob === this.#last.blob) return this.#last.id;
    checkValue('The blob store', 'the id of a blob', blob, isId);
    this.#last = { blob, id: wordsOf(blob) };
    return this.#last.id;
  }
}

function numberOf([first]: Words): number {
  return first >>> 22;
}
