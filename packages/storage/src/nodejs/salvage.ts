// Reads the intact parts of a damaged backup, and reports the gaps between them.
//
// A backup (see backup-file.ts) is a preamble followed by "parts". Each part has a 12-byte "head" and a body of up to
// 1 MiB:
//
//   kind (4 bytes) | body length (4 bytes) | CRC-32 (4 bytes) | body
//
// The kind is `facts` (JSON that describes the backup or the content that follows), `bytes` (a piece of content), or
// `end` (the last part of the file).
//
// Parts are numbered from 0. The number is not stored, but it is the seed of the part's CRC.
//
// The hard problem is to find the next part after a corrupt one, since the corrupt part's length may be wrong and the
// format has no sync markers. `skipCorrupt` scans for bytes that look like a head, recovers the candidate's number from
// its CRC (`numberOf`), and accepts the candidate only if a later part confirms that number (`followHeads`).
import { crc32 } from 'node:zlib';
import { parseRecord } from '@grp/core/internal';
import { BackupDecoder, backupLayout, backupPartBytesMax, type BackupPart } from '../backup-file.ts';
import { storageError } from '../errors.ts';

/** A damaged stretch of a backup, which covers one or more parts. */
export interface BackupGap {
  readonly type: 'gap';
  /** The offset in the file at which the gap starts. */
  readonly at: number;
  /** The total length of the lost parts' bodies, or Infinity if the rest of the file is lost. */
  readonly lostBytes: number;
}

const { preambleBytes, headBytes, endBytes, kinds } = backupLayout;
const partBytesMax = headBytes + backupPartBytesMax;
/**
 * The lookahead that `followHeads` needs. The part at which it stops ends at most three maximum-size parts after its
 * starting point. The extra byte shows whether the file ends there.
 */
const aheadBytes = 3 * partBytesMax + 1;

/**
 * Like `backupParts`, but yields a `BackupGap` for corrupt parts and continues after them. The first part must be
 * intact, because it says what the backup contains.
 * @throws GrpError STORAGE_NO_BACKUP, STORAGE_NEWER, STORAGE_BACKUP_INCOMPLETE, STORAGE_BACKUP_DAMAGED
 */
export async function* salvagedParts(
  chunks: AsyncIterable<Uint8Array>,
  file: string,
): AsyncGenerator<BackupPart | BackupGap> {
  const source = chunks[Symbol.asyncIterator]();
  const input = new Lookahead(source);
  const corrupt = (at: number, problem: string) =>
    storageError('STORAGE_BACKUP_DAMAGED', { context: { file, at, problem } });

  try {
    // Use the normal decoder just to validate the preamble. If the file is too short to have one, `finish` throws.
    const decoder = new BackupDecoder(file);
    decoder.push((await input.peek(preambleBytes)).subarray(0, preambleBytes));
    if (input.isEnded) decoder.finish();
    input.skip(preambleBytes);

    // `number` is the number of the next part. It becomes undefined when no intact part is left.
    for (let number: number | undefined = 0; number !== undefined;) {
      const at = input.offset;
      const size = sizeAt(await input.peek(headBytes), 0) ?? headBytes;
      const bytes = await input.peek(size);

      if (!isIntact(bytes, number)) {
        const next: number | undefined = await skipCorrupt(input, number);
        if (next === undefined && bytes.length < size) {
          throw storageError('STORAGE_BACKUP_INCOMPLETE', { context: { file, bytes: at + bytes.length } });
        }
        if (number === 0) throw corrupt(at, 'a checksum does not match');
        // The gap consists of the lost bodies and one head for each lost part.
        yield { type: 'gap', at, lostBytes: next ? input.offset - at - (next - number) * headBytes : Infinity };
        number = next;
        continue;
      }

      const [kind, body] = [bytes.readUInt32LE(0), bytes.subarray(headBytes, size)];
      input.skip(size);
      number++;
      if (kind === kinds.bytes) yield { type: 'bytes', bytes: new Uint8Array(body) };
      else if (kind === kinds.facts) yield { type: 'facts', facts: parseRecord(body.toString()) };
      // What remains is the `end` part, which must be the last thing in the file.
      else if ((await input.peek(1)).length > 0) throw corrupt(input.offset, 'something follows its end');
      else return;
    }
  } finally {
    await source.return?.();
  }
}

/** Returns the length of the part at `at`, including its head, or undefined if there is no plausible head there. */
function sizeAt(bytes: Buffer, at: number): number | undefined {
  if (at + headBytes > bytes.length) return undefined;
  const [kind, length] = [bytes.readUInt32LE(at), bytes.readUInt32LE(at + 4)];
  if (kind === kinds.end) return length === endBytes ? headBytes + length : undefined;
  return (kind === kinds.facts || kind === kinds.bytes) && length <= backupPartBytesMax
    ? headBytes + length
    : undefined;
}

/** Whether `bytes` starts with a complete part whose checksum is correct for the given part number. */
function isIntact(bytes: Buffer, number: number): boolean {
  const size = sizeAt(bytes, 0) ?? Infinity;
  if (size > bytes.length) return false;
  // The CRC covers the first 8 bytes of the head (kind and length), and then the body.
  const seed = crc32(bytes.subarray(0, 8), number);
  return bytes.readUInt32LE(8) === (size === headBytes ? seed : crc32(bytes.subarray(headBytes, size), seed));
}

/** Advances `input` from a corrupt part to the next intact one. Returns its number, or undefined if there is none. */
async function skipCorrupt(input: Lookahead, corruptNumber: number): Promise<number | undefined> {
  const from = input.offset;
  const first = await input.peek(aheadBytes);
  const size = sizeAt(first, 0);
  // If the damage has spared the length field, the next part is where the head says.
  if (size !== undefined && isIntact(first.subarray(size), corruptNumber + 1)) {
    input.skip(size);
    return corruptNumber + 1;
  }

  // Otherwise try every offset, in windows of one maximum-size part.
  for (;;) {
    const bytes = await input.peek(partBytesMax + aheadBytes);
    if (bytes.length === 0) return undefined;
    const count = Math.min(bytes.length, partBytesMax);
    const refuted = new Set<number>();
    for (let at = 0; at < count; at++) {
      const distant = sizeAt(bytes, at) === undefined ? undefined : followHeads(bytes, at, refuted);
      if (distant === undefined) continue;
      const number = numberOf(bytes.subarray(at));
      // The candidate must come after the corrupt part, and the gap must have room for a head for each lost part.
      const gapBytes = input.offset + at - from;
      if (number <= corruptNumber || (number - corruptNumber) * headBytes > gapBytes) continue;
      // Any bytes yield some number, so confirm it. The distant part comes `steps` parts later, so its checksum must
      // match with a number that is that much higher.
      if (!isIntact(bytes.subarray(distant.at), number + distant.steps)) continue;
      input.skip(at);
      return number;
    }
    input.skip(count);
  }
}

/**
 * Follows the chain of heads that starts at `from`, until it reaches a part that is more than one maximum-size part
 * away or that ends the file. Returns the offset of that part and the number of steps to it, or undefined if the chain
 * breaks earlier.
 *
 * Going this far prevents content from being mistaken for parts. Suppose that a file in the backup is itself a backup.
 * Its inner parts have valid checksums, but a head of the outer backup interrupts them within 1 MiB. So their chain
 * does not reach a distant part with the expected number.
 * @param refuted offsets from which the chain is already known to break. Remembering them keeps the scan linear.
 */
function followHeads(bytes: Buffer, from: number, refuted: Set<number>) {
  const visited: number[] = [];
  for (let at = from, size = sizeAt(bytes, at); size !== undefined && !refuted.has(at); size = sizeAt(bytes, at)) {
    const isEnd = bytes.readUInt32LE(at) === kinds.end;
    if (at - from > partBytesMax || (isEnd && at + size === bytes.length)) return { at, steps: visited.length };
    if (isEnd) break;
    visited.push(at);
    at += size;
  }
  for (const at of visited) refuted.add(at);
  return undefined;
}

/**
 * Recovers the number of a part, which is the seed of its CRC-32, by running the CRC backwards over the part. A corrupt
 * part yields an arbitrary number.
 */
function numberOf(part: Buffer): number {
  let crc = ~part.readUInt32LE(8);
  for (const bytes of [part.subarray(headBytes, sizeAt(part, 0)), part.subarray(0, 8)]) {
    for (let at = bytes.length - 1; at >= 0; at--) {
      // Undo one shift per bit. 0xedb88320 is the CRC-32 polynomial, and a set top bit shows that it was XORed in.
      for (let bit = 0; bit < 8; bit++) crc = crc < 0 ? ((crc ^ 0xed_b8_83_20) << 1) | 1 : crc << 1;
      crc ^= bytes[at] as number;
    }
  }
  return ~crc >>> 0;
}

/** Buffers a stream, so that its upcoming bytes can be inspected as one contiguous buffer. */
class Lookahead {
  readonly #source: AsyncIterator<Uint8Array>;
  #memory = Buffer.alloc(0);
  /** The unconsumed bytes are those in `#memory` from `#from` up to, but excluding, `#to`. */
  #from = 0;
  #to = 0;
  /** The position in the stream of the first unconsumed byte. */
  offset = 0;
  /** Whether the source is exhausted. The buffer may still hold unconsumed bytes. */
  isEnded = false;

  constructor(source: AsyncIterator<Uint8Array>) {
    this.#source = source;
  }

  /**
   * Returns at least `count` bytes, or all that are left, without consuming them. The next `peek` may overwrite them.
   */
  async peek(count: number): Promise<Buffer> {
    while (this.#to - this.#from < count && !this.isEnded) {
      const { done, value } = await this.#source.next();
      if (done === true) this.isEnded = true;
      else this.#add(value);
    }
    return this.#memory.subarray(this.#from, this.#to);
  }

  skip(count: number): void {
    this.#from += count;
    this.offset += count;
  }

  #add(chunk: Uint8Array): void {
    // Move the unconsumed bytes to the front. Keep at least half of the buffer free, so that such moves are rare.
    if (this.#to + chunk.length > this.#memory.length) {
      const held = this.#memory.subarray(this.#from, this.#to);
      const needed = held.length + chunk.length;
      if (2 * needed > this.#memory.length) this.#memory = Buffer.allocUnsafeSlow(4 * needed);
      [this.#from, this.#to] = [0, held.copy(this.#memory)];
    }
    this.#memory.set(chunk, this.#to);
    this.#to += chunk.length;
  }
}
