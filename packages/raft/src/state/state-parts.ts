// The "parts" format, for snapshots of a state machine whose state consists of JavaScript values rather than bytes.
// value-snapshots.ts uses it if the application yields its state in parts, if the state machine's version (the
// application's schema number) is above 1, or if the state is on disk.
//
// A "part" is one value that the application's `snapshot` yields. A "piece" is a chunk of the resulting byte stream,
// and may contain many parts or a fraction of one. The stream looks like this (see also PROTOCOL.md):
//
// ```
// header   \xFFgrp-parts, format level (1 byte), version (2 bytes), isInParts (1 byte)
// frames   [applied index]  value  value  ...  end
// ```
//
// The "format level" (ADR 20) says which of grp's encodings a reader must know. This format was added in level 4
// (`extendedLevel`), and level 6 adds typed arrays. Only a state on disk has an "applied index", the index of the last
// command that it contains.
//
// Each frame consists of its length (4 bytes), its kind (1 byte) and its content. `writeParts` produces the stream,
// `PartsReader` parses it, and `PartsFeed` hands the parts to an `async` restore function as they arrive.
import { withResolvers, type Resolvers, extendedLevel, FrameReader, joined, stateLevelAt } from '@grp/core/internal';
import { ByteReader, ByteWriter } from '@grp/core/wire';

/** The magic bytes at the start of the header. No JSON text begins with them. */
const magic = Uint8Array.from('\u00ffgrp-parts', (letter) => letter.charCodeAt(0));
const headerBytes = magic.length + 4;
const pieceBytes = 65_536;
/** The kinds of frames. The `end` frame is empty, and shows that the snapshot is not truncated. */
const kinds = { value: 0, end: 1, applied: 2 } as const;

/** The metadata that precedes a snapshot's values. */
export interface PartsHeader {
  /** The format level when the snapshot began (default `extendedLevel`). A single value may need a higher level. */
  readonly level?: number;
  /** The version of the application's state machine. */
  readonly version: number;
  /** If false, the snapshot has a single value, which is the whole state. */
  readonly isInParts: boolean;
  /** The applied index of a state on disk. It is stored in a frame before the values. */
  readonly applied?: number | undefined;
}

/** An iterator over the parts of a state. Call `end` afterwards, so that a generator can clean up. */
export interface Parts {
  next(): IteratorResult<unknown> | Promise<IteratorResult<unknown>>;
  end(): unknown;
}

/**
 * Returns the parts if the result of `snapshot` is an iterator or an async iterable. Returns undefined if it is the
 * whole state, which includes arrays, maps and sets. A generator is started immediately, because it has to capture the
 * state before the next command is applied.
 */
export function partsOf(state: unknown): Parts | undefined {
  if (typeof state !== 'object' || state === null) return undefined;
  const isIterator = Symbol.iterator in state && 'next' in state && typeof state.next === 'function';
  if (!isIterator && !(Symbol.asyncIterator in state)) return undefined;
  const iterator = isIterator
    ? (state as unknown as Iterator<unknown>)
    : (state as AsyncIterable<unknown>)[Symbol.asyncIterator]();
  const ahead = [iterator.next()];
  Promise.resolve(ahead[0]).catch(() => {}); // avoids an unhandled rejection until the caller awaits `next()`
  return { next: () => ahead.pop() ?? iterator.next(), end: () => iterator.return?.() };
}

/** Presents a whole state as a single part. */
export function onePart(state: unknown): Parts {
  const values = [state].values();
  return { next: () => values.next(), end() {} };
}

/** Encodes a snapshot in the parts format, and yields it in pieces of about 64 KiB. */
export async function* writeParts(
  { level = extendedLevel, version, isInParts, applied }: PartsHeader,
  parts: Parts,
  encode: (value: unknown) => Uint8Array,
): AsyncGenerator<Uint8Array> {
  try {
    let writer = new ByteWriter(4_096).raw(magic);
    writer.raw(Uint8Array.of(level, version >> 8, version & 0xff, Number(isInParts)));
    if (applied !== undefined) {
      const frame = new ByteWriter(16).varint(kinds.applied).varint(applied).finish();
      writer.u32(frame.length).raw(frame);
    }
    for (let next = await parts.next(); next.done !== true; next = await parts.next()) {
      const bytes = encode(next.value);
      writer
        .u32(bytes.length + 1)
        .varint(kinds.value)
        .raw(bytes);
      if (writer.length < pieceBytes) continue;
      yield writer.finish();
      writer = new ByteWriter(pieceBytes + 4_096);
    }
    yield writer.u32(1).varint(kinds.end).finish();
  } finally {
    await parts.end();
  }
}

/**
 * Parses one snapshot from pieces of any size. It also accepts a "plain" snapshot, which has no header and is a single
 * encoded value.
 */
export class PartsReader {
  /** Undefined until the header has arrived, and always for a plain snapshot. */
  header: PartsHeader | undefined;
  /** The applied index of a state on disk. If the snapshot has one, it is set before the first value is returned. */
  applied: number | undefined;
  #isPlain = false;
  /** The pieces so far, while the header is incomplete. For a plain snapshot, all pieces are collected here. */
  #held: Uint8Array[] = [];
  readonly #frames = new FrameReader(Infinity);
  #hasEnded = false;

  /**
   * Takes the next piece, and returns the encoded values that it completes.
   * @throws Error if the snapshot is truncated, or has the format of a newer release
   */
  push(piece: Uint8Array, isLast: boolean): readonly Uint8Array[] {
    const rest = this.header === undefined ? this.#readHeader(piece, isLast) : piece;
    if (rest === undefined) return isLast ? [joined(this.#held.splice(0))] : [];
    const frames = this.#frames.push(rest) ?? [];
    if (frames[0]?.[0] === kinds.applied) this.applied = new ByteReader(frames[0], 1).varint();
    this.#hasEnded ||= frames.at(-1)?.[0] === kinds.end;
    if (isLast && !this.#hasEnded) throw new Error('the snapshot is not complete');
    return frames.filter((frame) => frame[0] === kinds.value).map((frame) => frame.subarray(1));
  }

  /** Tries to parse the header, and returns the bytes after it. Returns undefined if it is incomplete or absent. */
  #readHeader(piece: Uint8Array, isLast: boolean): Uint8Array | undefined {
    this.#held.push(piece);
    if (this.#isPlain) return undefined;
    const bytes = joined(this.#held);
    if (bytes.length < headerBytes && !isLast) return undefined;
    this.#isPlain = bytes.length < headerBytes || magic.some((byte, at) => bytes[at] !== byte);
    if (this.#isPlain) return undefined;
    const reader = new ByteReader(bytes, magic.length);
    const level = reader.u8();
    // `stateLevelAt` rounds down to a level at which this release knows an encoding of states, so only 4 and 6 pass.
    if (level < extendedLevel || level !== stateLevelAt(level)) {
      throw new Error(`the snapshot has the format level ${level}, of a newer release`);
    }
    this.header = { level, version: (reader.u8() << 8) + reader.u8(), isInParts: reader.u8() === 1 };
    this.#held = [];
    return bytes.subarray(headerBytes);
  }
}

/**
 * Streams the parts of a snapshot to the application's `async` restore function, which reads them with `for await`. The
 * caller awaits `give` for each piece. This backpressure keeps only one piece's values in memory at a time.
 */
export class PartsFeed {
  /** Settles when the restore function has returned or thrown. */
  readonly #ended: Promise<unknown>;
  /** `give` resolves this to hand the next values to the function. */
  #batch: Resolvers<{ readonly values: readonly Uint8Array[]; readonly isLast: boolean }> = withResolvers();
  /** Resolved when the function has consumed the current batch, or has ended. */
  #taken = withResolvers<void>();
  /** True once the function has consumed the last part. */
  #hasReadAll = false;
  /** True once `#ended` has settled. */
  #hasSettled = false;

  constructor(restore: (values: AsyncIterable<unknown>) => unknown, decode: (bytes: Uint8Array) => unknown) {
    this.#ended = Promise.resolve(restore(this.#values(decode)));
    // Wake `give` if the function ends early. Calling `Promise.race` with `#ended` for each piece would be simpler, but
    // would keep every piece in memory until the function ends.
    const wake = (): void => {
      this.#hasSettled = true;
      this.#taken.resolve();
    };
    this.#ended.then(wake, wake);
  }

  /**
   * Hands values to the function, and resolves when it has consumed them. With `isLast`, also waits for it to return.
   * Rejects if the function throws, or returns before it has read all parts.
   */
  async give(values: readonly Uint8Array[], isLast: boolean): Promise<void> {
    const [batch, taken] = [this.#batch, withResolvers<void>()];
    this.#taken = taken;
    batch.resolve({ values, isLast });
    if (!isLast && !this.#hasSettled) await taken.promise;
    // Check again, because the function may have ended during the wait.
    if (!isLast && !this.#hasSettled) return;
    await this.#ended;
    if (!this.#hasReadAll) throw new Error('it has ended before it has read all parts');
  }

  /** Makes the function's `for await` loop throw, because the rest of the snapshot will not arrive. */
  abandon(): void {
    this.#batch.promise.catch(() => {});
    this.#batch.reject(new Error('the snapshot was abandoned'));
  }

  async *#values(decode: (bytes: Uint8Array) => unknown): AsyncGenerator {
    while (!this.#hasReadAll) {
      const { values, isLast } = await this.#batch.promise;
      this.#batch = withResolvers();
      for (const bytes of values) yield decode(bytes);
      this.#hasReadAll = isLast;
      this.#taken.resolve();
    }
  }
}
