// The snapshot of a state machine for values that has a version above 1, or yields its state in parts: see PROTOCOL.md.
import { withResolvers, type Resolvers } from '@grp/core/compat';
import { ByteReader, ByteWriter, extendedLevel, FrameReader, joined, stateLevelAt } from '@grp/core/wire';

/** No JSON begins like this. The format level follows. */
const head = Uint8Array.from('\u00ffgrp-parts', (letter) => letter.charCodeAt(0));
const headerBytes = head.length + 4;
const pieceBytes = 65_536;
/** The first byte of a frame. */
const kinds = { value: 0, end: 1, applied: 2 } as const;

/** What a snapshot says before its values. */
export interface PartsHeader {
  /** The format level of the group when the snapshot began (default 4). A value may have a higher one. */
  readonly level?: number;
  readonly version: number;
  /** False: there is one value, which is the whole state. */
  readonly isInParts: boolean;
  /** The applied index of a state on disk. It is a frame before the values, which older releases skip. */
  readonly applied?: number | undefined;
}

/** The values of a state, of which the first one was asked for already. */
export interface Parts {
  next(): IteratorResult<unknown> | Promise<IteratorResult<unknown>>;
  end(): unknown;
}

/**
 * Undefined: the result of `snapshot` is the whole state; arrays, maps and sets are. A generator is started at once,
 * because it must see the state of this moment.
 */
export function partsOf(state: unknown): Parts | undefined {
  if (typeof state !== 'object' || state === null) return undefined;
  const isIterator = Symbol.iterator in state && 'next' in state && typeof state.next === 'function';
  if (!isIterator && !(Symbol.asyncIterator in state)) return undefined;
  const iterator = isIterator
    ? (state as unknown as Iterator<unknown>)
    : (state as AsyncIterable<unknown>)[Symbol.asyncIterator]();
  const ahead = [iterator.next()];
  Promise.resolve(ahead[0]).catch(() => {}); // reported when the value is read
  return { next: () => ahead.pop() ?? iterator.next(), end: () => iterator.return?.() };
}

/** A whole state as its only part. */
export function onePart(state: unknown): Parts {
  const values = [state].values();
  return { next: () => values.next(), end() {} };
}

/** Writes values in pieces of about 64 KiB. `before` runs ahead of the first one. */
export async function* writeParts(
  { level = extendedLevel, version, isInParts, applied }: PartsHeader,
  parts: Parts,
  {
    encode,
    before,
  }: { readonly encode: (value: unknown) => Uint8Array | Promise<Uint8Array>; readonly before: () => Promise<void> },
): AsyncGenerator<Uint8Array> {
  try {
    await before();
    let writer = new ByteWriter(4_096).raw(head);
    writer.raw(Uint8Array.of(level, version >> 8, version & 0xff, Number(isInParts)));
    if (applied !== undefined) {
      const frame = new ByteWriter(16).varint(kinds.applied).varint(applied).finish();
      writer.u32(frame.length).raw(frame);
    }
    for (let next = await parts.next(); next.done !== true; next = await parts.next()) {
      const encoded = encode(next.value);
      const bytes = ArrayBuffer.isView(encoded) ? encoded : await encoded; // a codec may reuse its bytes after a wait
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

/** Reads one snapshot from pieces of any size. */
export class PartsReader {
  /** Undefined: it is not known yet, or the snapshot is one value without a header. */
  header: PartsHeader | undefined;
  /** As in the header; it is known before the first value. */
  applied: number | undefined;
  #isPlain = false;
  #held: Uint8Array[] = [];
  readonly #frames = new FrameReader(Infinity);
  #hasEnded = false;

  /** Returns the encoded values that are complete now. @throws Error if the snapshot is cut, or of a newer release */
  push(piece: Uint8Array, isLast: boolean): readonly Uint8Array[] {
    const rest = this.header === undefined ? this.#begin(piece, isLast) : piece;
    if (rest === undefined) return isLast ? [joined(this.#held.splice(0))] : [];
    const frames = this.#frames.push(rest) ?? [];
    if (frames[0]?.[0] === kinds.applied) this.applied = new ByteReader(frames[0], 1).varint();
    this.#hasEnded ||= frames.at(-1)?.[0] === kinds.end;
    if (isLast && !this.#hasEnded) throw new Error('the snapshot is not complete');
    return frames.filter((frame) => frame[0] === kinds.value).map((frame) => frame.subarray(1));
  }

  /** Returns the bytes after the header; undefined: there is no header so far. */
  #begin(piece: Uint8Array, isLast: boolean): Uint8Array | undefined {
    this.#held.push(piece);
    if (this.#isPlain) return undefined;
    const bytes = joined(this.#held);
    if (bytes.length < headerBytes && !isLast) return undefined;
    this.#isPlain = bytes.length < headerBytes || head.some((byte, at) => bytes[at] !== byte);
    if (this.#isPlain) return undefined;
    const reader = new ByteReader(bytes, head.length);
    const level = reader.u8();
    if (level < extendedLevel || level !== stateLevelAt(level)) {
      throw new Error(`the snapshot has the format level ${level}, of a newer release`);
    }
    this.header = { level, version: (reader.u8() << 8) + reader.u8(), isInParts: reader.u8() === 1 };
    this.#held = [];
    return bytes.subarray(headerBytes);
  }
}

/** Passes values to an `async` function that reads them one by one, and keeps only those of one piece. */
export class PartsFeed {
  /** Settles when the function has ended. */
  readonly #ended: Promise<unknown>;
  #batch: Resolvers<{ readonly values: readonly Uint8Array[]; readonly isLast: boolean }> = withResolvers();
  #taken = withResolvers<void>();
  #isRead = false;
  #isOver = false;

  constructor(read: (values: AsyncIterable<unknown>) => unknown, decode: (bytes: Uint8Array) => unknown) {
    this.#ended = Promise.resolve(read(this.#values(decode)));
    // A race for each piece would keep all pieces until the function ends.
    const wake = (): void => {
      this.#isOver = true;
      this.#taken.resolve();
    };
    this.#ended.then(wake, wake);
  }

  /** Resolves when the function has read these values, and after the last ones when it has ended. */
  async give(values: readonly Uint8Array[], isLast: boolean): Promise<void> {
    const [batch, taken] = [this.#batch, withResolvers<void>()];
    this.#taken = taken;
    batch.resolve({ values, isLast });
    if (!isLast && !this.#isOver) await taken.promise;
    if (!isLast && !this.#isOver) return;
    await this.#ended;
    if (!this.#isRead) throw new Error('it has ended before it has read all parts');
  }

  /** Lets the function's loop throw, because the rest will not come. */
  abandon(): void {
    this.#batch.promise.catch(() => {});
    this.#batch.reject(new Error('the snapshot was abandoned'));
  }

  async *#values(decode: (bytes: Uint8Array) => unknown): AsyncGenerator {
    while (!this.#isRead) {
      const { values, isLast } = await this.#batch.promise;
      this.#batch = withResolvers();
      for (const bytes of values) yield decode(bytes);
      this.#isRead = isLast;
      this.#taken.resolve();
    }
  }
}
