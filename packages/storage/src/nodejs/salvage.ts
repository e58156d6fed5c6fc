// Reads what is intact in a backup with corrupt places.
import { crc32 } from 'node:zlib';
import { parseRecord } from '@grp/core';
import { BackupDecoder, backupLayout, backupPartBytesMax, type BackupPart } from '../backup-file.ts';
import { storageError } from '../errors.ts';

/** Parts of a backup that cannot be read. */
export interface BackupGap {
  readonly type: 'gap';
  /** Its offset in the file. */
  readonly at: number;
  /** The length of the lost facts and content. Infinity: the rest of the file. */
  readonly lostBytes: number;
}

const { preambleBytes, headBytes, endBytes, kinds } = backupLayout;
const partBytesMax = headBytes + backupPartBytesMax;
/** What `followHeads` needs to see. */
const aheadBytes = 3 * partBytesMax + 1;

/**
 * As `backupParts`, but it continues after a corrupt place. The first part says what the backup is, so it must be intact.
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
    const decoder = new BackupDecoder(file);
    decoder.push((await input.peek(preambleBytes)).subarray(0, preambleBytes));
    if (input.isEnded) decoder.finish();
    input.skip(preambleBytes);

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
        yield { type: 'gap', at, lostBytes: next ? input.offset - at - (next - number) * headBytes : Infinity };
        number = next;
        continue;
      }

      const [kind, body] = [bytes.readUInt32LE(0), bytes.subarray(headBytes, size)];
      input.skip(size);
      number++;
      if (kind === kinds.bytes) yield { type: 'bytes', bytes: new Uint8Array(body) };
      else if (kind === kinds.facts) yield { type: 'facts', facts: parseRecord(body.toString()) };
      else if ((await input.peek(1)).length > 0) throw corrupt(input.offset, 'something follows its end');
      else return;
    }
  } finally {
    await source.return?.();
  }
}

/** The length of a part with its head. Undefined: there is no possible head at this offset. */
function sizeAt(bytes: Buffer, at: number): number | undefined {
  if (at + headBytes > bytes.length) return undefined;
  const [kind, length] = [bytes.readUInt32LE(at), bytes.readUInt32LE(at + 4)];
  if (kind === kinds.end) return length === endBytes ? headBytes + length : undefined;
  return (kind === kinds.facts || kind === kinds.bytes) && length <= backupPartBytesMax
    ? headBytes + length
    : undefined;
}

/** Whether the bytes begin with the part of this number. */
function isIntact(bytes: Buffer, number: number): boolean {
  const size = sizeAt(bytes, 0) ?? Infinity;
  if (size > bytes.length) return false;
  const seed = crc32(bytes.subarray(0, 8), number);
  return bytes.readUInt32LE(8) === (size === headBytes ? seed : crc32(bytes.subarray(headBytes, size), seed));
}

/** Moves from a corrupt part to the next intact one, and returns its number. Undefined: there is none. */
async function skipCorrupt(input: Lookahead, corruptNumber: number): Promise<number | undefined> {
  const from = input.offset;
  const first = await input.peek(aheadBytes);
  const size = sizeAt(first, 0);
  if (size !== undefined && isIntact(first.subarray(size), corruptNumber + 1)) {
    input.skip(size);
    return corruptNumber + 1;
  }

  for (;;) {
    const bytes = await input.peek(partBytesMax + aheadBytes);
    if (bytes.length === 0) return undefined;
    const count = Math.min(bytes.length, partBytesMax);
    const refuted = new Set<number>();
    for (let at = 0; at < count; at++) {
      const last = sizeAt(bytes, at) === undefined ? undefined : followHeads(bytes, at, refuted);
      if (last === undefined) continue;
      const number = numberOf(bytes.subarray(at));
      if (number <= corruptNumber || (number - corruptNumber) * headBytes > input.offset + at - from) continue;
      if (!isIntact(bytes.subarray(last.at), number + last.steps)) continue;
      input.skip(at);
      return number;
    }
    input.skip(count);
  }
}

/**
 * Goes from head to head, to a part that is more than 1 MiB away, or ends the file. Undefined: the heads end before it.
 *
 * Invariant: content is never taken for parts. Example: a stored file is a backup itself. Its parts have good checksums, but
 * within 1 MiB, a head of the outer backup interrupts them. So they lead to no such part with the right number.
 * @param refuted offsets that earlier calls have passed in vain, which keeps the search linear
 */
function followHeads(bytes: Buffer, from: number, refuted: Set<number>) {
  const passed: number[] = [];
  for (let at = from, size = sizeAt(bytes, at); size !== undefined && !refuted.has(at); size = sizeAt(bytes, at)) {
    const isEnd = bytes.readUInt32LE(at) === kinds.end;
    if (at - from > partBytesMax || (isEnd && at + size === bytes.length)) return { at, steps: passed.length };
    if (isEnd) break;
    passed.push(at);
    at += size;
  }
  for (const at of passed) refuted.add(at);
  return undefined;
}

/** The number of a part is the seed of its CRC-32, so this computes the CRC backwards. A corrupt part gets any number. */
function numberOf(part: Buffer): number {
  let crc = ~part.readUInt32LE(8);
  for (const bytes of [part.subarray(headBytes, sizeAt(part, 0)), part.subarray(0, 8)]) {
    for (let at = bytes.length - 1; at >= 0; at--) {
      for (let bit = 0; bit < 8; bit++) crc = crc < 0 ? ((crc ^ 0xed_b8_83_20) << 1) | 1 : crc << 1;
      crc ^= bytes[at] as number;
    }
  }
  return ~crc >>> 0;
}

/** The next bytes of a stream, in one piece. */
class Lookahead {
  readonly #source: AsyncIterator<Uint8Array>;
  #memory = Buffer.alloc(0);
  #from = 0;
  #to = 0;
  /** The offset of the next byte in the stream. */
  offset = 0;
  isEnded = false;

  constructor(source: AsyncIterator<Uint8Array>) {
    this.#source = source;
  }

  /** At least `count` bytes, or all that are left. They are valid until the next call. */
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
