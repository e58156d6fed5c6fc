// The subset of MessagePack (https://github.com/msgpack/msgpack/blob/master/spec.md) that memberlist and Serf use.
//
// - `Reader` decodes values from untrusted bytes, and `Writer` encodes them as memberlist does.
// - `Scanner` finds the end of a value without decoding it. It skips unknown fields, and tells stream.ts when a value
//   has arrived completely.
// - A `Codec` reads and writes one type. codec.ts and serf.ts describe each message by combining the codecs here.
//
// Each value starts with a byte, called `code` below, that gives its type. The "fix" types also hold a small value or
// length in that byte:
//
//   00-7f  positive fixint   c0     nil           ca-cb  float 32, 64   d9-db  str 8 to 32
//   80-8f  fixmap            c1     never used    cc-cf  uint 8 to 64   dc-dd  array 16, 32
//   90-9f  fixarray          c2-c3  false, true   d0-d3  int 8 to 64    de-df  map 16, 32
//   a0-bf  fixstr            c4-c6  bin 8 to 32   d4-d8  fixext         e0-ff  negative fixint
//                            c7-c9  ext 8 to 32
import { checkValue, is, fromUtf8, utf8 } from '@grp/core/internal';
import { ByteWriter } from '@grp/core/wire';
import { checkBytes, textCheck } from './checks.ts';
import { type MalformedReason, wireError } from './malformed.ts';

/** Names the failed operation in the error for an invalid argument. */
const encoding = 'Encoding a message';
const nil = 0xc0;
const nothing = new Uint8Array(0);

/** Encodes a map key, which must be ASCII and at most 31 characters long. */
export function encodeKey(name: string): Uint8Array {
  return Uint8Array.from([0xa0 | name.length, ...Array.from(name, (character) => character.charCodeAt(0))]);
}

/**
 * Reads MessagePack from untrusted bytes, and never throws. The first error is recorded in `problem`, and all later
 * reads return a zero value (0, false or empty), so the caller needs to check `problem` only once, at the end.
 *
 * Nil is read as the zero value of any type. The reader also accepts formats that `Writer` does not produce: `bin`,
 * `str 8` and signed integers.
 */
export class Reader {
  readonly bytes: Uint8Array;
  offset: number;
  end: number;
  problem: MalformedReason | undefined = undefined;
  /** Created when the first float is read. */
  #dataView: DataView | undefined = undefined;
  /** The index of the key that `key` tries first. */
  #nextKeyIndex = 0;

  constructor(bytes: Uint8Array, offset: number, end: number) {
    this.bytes = bytes;
    this.offset = offset;
    this.end = end;
  }

  /** Records a problem, unless one is already recorded, and skips the remaining bytes. Returns 0 as a zero value. */
  fail(reason: MalformedReason): 0 {
    this.problem ??= reason;
    this.offset = this.end;
    return 0;
  }

  /** Fails if any bytes are left after the last value. */
  finish(): void {
    if (this.offset < this.end) this.fail('trailing');
  }

  /** Reads the header of a map and returns its number of pairs, which is 0 for nil. */
  map(): number {
    this.#nextKeyIndex = 0;
    return this.#container(0x80, 0xde, 2);
  }

  /** If the next value is nil or an empty map, consumes it and returns true. Otherwise consumes nothing. */
  isEmptyMap(): boolean {
    const code = this.bytes[this.offset];
    if (this.offset >= this.end || (code !== nil && code !== 0x80)) return false;
    this.offset++;
    return true;
  }

  /** Reads the header of an array and returns its length, which is 0 for nil and never exceeds the bytes left. */
  array(): number {
    return this.#container(0x90, 0xdc, 1);
  }

  /**
   * Reads the next key of a map and returns its index in `keys`. If the key is unknown, skips its value too and returns
   * −1. Keys may come in any order, but peers usually write them in the order of `keys`, so the search starts after the
   * previous match.
   */
  key(keys: readonly Uint8Array[]): number {
    if (this.problem !== undefined) return -1; // gets through the rest of a large map quickly
    const count = keys.length;
    for (let tried = 0; tried < count; tried++) {
      const index = this.#nextKeyIndex < count ? this.#nextKeyIndex : 0;
      const candidate = keys[index] as Uint8Array;
      this.#nextKeyIndex = index + 1;
      if (this.#startsWith(candidate)) {
        this.offset += candidate.length;
        return index;
      }
    }
    this.skip(); // the key
    this.skip(); // its value
    return -1;
  }

  /** Skips one item of any type. */
  skip(): void {
    // At the end of the input, use a code that is not a fixint, so that the scanner reports the truncation.
    const code = this.offset < this.end ? (this.bytes[this.offset] as number) : 0xc1;
    if (code < 0x80 || code >= 0xe0) {
      this.offset++; // most skipped items are small numbers
      return;
    }
    const scanner = new Scanner(this.offset);
    const result = scanner.scan(this.bytes, this.end);
    if (result === 'done') this.offset = scanner.offset;
    else this.fail(result === 'bad' ? 'type' : 'truncated');
  }

  /** Reads an integer from 0 to `max`. Fails for any other number, and for a float even if its value is whole. */
  uint(max: number): number {
    const code = this.#byte();
    if (code < 0x80) return code <= max ? code : this.fail('out-of-range');
    const value = this.#number(code);
    return value >= 0 && value <= max && code !== 0xca && code !== 0xcb ? value : this.fail('out-of-range');
  }

  /** Reads a number in any integer or float format. */
  float(): number {
    const code = this.#byte();
    return code < 0x80 ? code : this.#number(code);
  }

  bool(): boolean {
    const code = this.#byte();
    if (code === 0xc2 || code === 0xc3 || code === nil) return code === 0xc3;
    this.fail('type');
    return false;
  }

  text(): string {
    const text = fromUtf8(this.view());
    if (text === undefined) this.fail('text');
    return text ?? '';
  }

  /** Reads a string or binary value as bytes, which share memory with the input. */
  view(): Uint8Array {
    const size = this.#byteLength();
    const start = this.offset;
    this.offset += size;
    return size === 0 ? nothing : this.bytes.subarray(start, this.offset);
  }

  /** Consumes and returns all remaining bytes, which share memory with the input. */
  rest(): Uint8Array {
    const rest = this.bytes.subarray(this.offset, this.end);
    this.offset = this.end;
    return rest;
  }

  #startsWith(candidate: Uint8Array): boolean {
    const { bytes, offset } = this;
    if (offset + candidate.length > this.end) return false;
    for (let index = 0; index < candidate.length; index++) {
      if (bytes[offset + index] !== candidate[index]) return false;
    }
    return true;
  }

  #byte(): number {
    if (this.offset >= this.end) {
      this.fail('truncated');
      return nil;
    }
    return this.bytes[this.offset++] as number;
  }

  /** Reads a big-endian unsigned integer of `width` bytes. */
  #unsigned(width: number): number {
    if (this.offset + width > this.end) return this.fail('truncated');
    let value = 0;
    for (let index = 0; index < width; index++) value = value * 256 + (this.bytes[this.offset++] as number);
    return value;
  }

  /**
   * Reads the header of a map or an array. `fixCode` and `code16` are the codes of its fix and 16-bit formats, and
   * `code16 + 1` is that of its 32-bit format. `itemsEach` is 2 for a map, whose entries have a key and a value.
   */
  #container(fixCode: number, code16: number, itemsEach: number): number {
    const code = this.#byte();
    let count = code & 0x0f;
    if (code === code16 || code === code16 + 1) count = this.#unsigned(code === code16 ? 2 : 4);
    else if ((code & 0xf0) !== fixCode) return code === nil ? 0 : this.fail('type');
    // Every item takes at least one byte. This rejects an impossible count before the caller allocates memory for it.
    return count * itemsEach <= this.end - this.offset ? count : this.fail('truncated');
  }

  /** Reads the header of a string or binary value and returns its length. Fails if fewer bytes than that are left. */
  #byteLength(): number {
    const code = this.#byte();
    let length: number;
    if (code >= 0xa0 && code <= 0xbf) length = code & 0x1f;
    else if (code === nil) length = 0;
    else if (code === 0xd9 || code === 0xc4) length = this.#unsigned(1);
    else if (code === 0xda || code === 0xc5) length = this.#unsigned(2);
    else if (code === 0xdb || code === 0xc6) length = this.#unsigned(4);
    else return this.fail('type');
    return this.offset + length <= this.end ? length : this.fail('truncated');
  }

  /** Reads the rest of a number whose code is not a positive fixint. Nil is read as 0. */
  #number(code: number): number {
    if (code === nil) return 0;
    if (code === 0xca || code === 0xcb) return this.#float(code === 0xca ? 4 : 8);
    if (code >= 0xcc && code <= 0xcf) return this.#unsigned(1 << (code - 0xcc));
    if (code >= 0xd0 && code <= 0xd3) return this.#signed(1 << (code - 0xd0));
    return code >= 0xe0 ? code - 0x100 : this.fail('type');
  }

  #signed(width: number): number {
    if (this.offset + width > this.end) return this.fail('truncated');
    // Read 64 bits in two halves. Read as one unsigned number, −1 would be rounded to 2⁶⁴ and end up as 0.
    if (width === 8) return (this.#unsigned(4) | 0) * 0x1_0000_0000 + this.#unsigned(4);
    const shift = 32 - 8 * width;
    return (this.#unsigned(width) << shift) >> shift; // extends the sign
  }

  #float(width: 4 | 8): number {
    if (this.offset + width > this.end) return this.fail('truncated');
    this.#dataView ??= new DataView(this.bytes.buffer, this.bytes.byteOffset, this.bytes.byteLength);
    const value = width === 4 ? this.#dataView.getFloat32(this.offset) : this.#dataView.getFloat64(this.offset);
    this.offset += width;
    return value;
  }
}

/** `more` means that more bytes are needed, `done` that the item is complete, and `bad` that a code is invalid. */
type ScanResult = 'more' | 'done' | 'bad';

/**
 * Finds the end of one MessagePack item without decoding it. If the item is incomplete, the scan resumes where it
 * stopped once more bytes have arrived. It counts the outstanding items instead of keeping a stack, so deep nesting
 * costs no memory.
 */
export class Scanner {
  /**
   * The offset of the next header, or of the end of the item once the scan is done. It lies beyond the received bytes
   * while a long value is incomplete.
   */
  offset: number;
  /** How many items are still to be scanned. The header of a map or an array adds its children. */
  #pending = 1;

  constructor(offset: number) {
    this.offset = offset;
  }

  /** Continues the scan. `end` is the number of bytes that have arrived. Earlier bytes must not have changed. */
  scan(bytes: Uint8Array, end: number): ScanResult {
    while (this.#pending > 0) {
      if (this.offset >= end) return 'more';
      const code = bytes[this.offset] as number;
      if (code === 0xc1) return 'bad';
      const width = lengthBytes(code);
      if (this.offset + 1 + width > end) return 'more';
      let count = 0;
      for (let index = 1; index <= width; index++) count = count * 256 + (bytes[this.offset + index] as number);
      this.#pending += childCount(code, count) - 1;
      this.offset += 1 + width + valueBytes(code, count);
    }
    return this.offset <= end ? 'done' : 'more';
  }
}

/** Returns the size of the length or count field that follows a code, or 0 if there is none. */
function lengthBytes(code: number): number {
  if (code >= 0xc4 && code <= 0xc6) return 1 << (code - 0xc4); // bin
  if (code >= 0xc7 && code <= 0xc9) return 1 << (code - 0xc7); // ext
  if (code >= 0xd9 && code <= 0xdb) return 1 << (code - 0xd9); // str, raw
  if (code === 0xdc || code === 0xde) return 2; // array 16, map 16
  return code === 0xdd || code === 0xdf ? 4 : 0; // array 32, map 32
}

/** Returns how many items an array or a map contains, counting both keys and values. Other types have none. */
function childCount(code: number, count: number): number {
  if (code >= 0x80 && code <= 0x8f) return 2 * (code & 0x0f);
  if (code >= 0x90 && code <= 0x9f) return code & 0x0f;
  if (code === 0xdc || code === 0xdd) return count;
  return code === 0xde || code === 0xdf ? 2 * count : 0;
}

/** Returns how many bytes of data follow the header of a value. `count` is the content of its length field. */
function valueBytes(code: number, count: number): number {
  if (code >= 0xa0 && code <= 0xbf) return code & 0x1f;
  if (code >= 0xc4 && code <= 0xc6) return count;
  if (code >= 0xc7 && code <= 0xc9) return count + 1; // one byte names the extension
  if (code === 0xca) return 4;
  if (code === 0xcb) return 8;
  if (code >= 0xcc && code <= 0xcf) return 1 << (code - 0xcc);
  if (code >= 0xd0 && code <= 0xd3) return 1 << (code - 0xd0);
  if (code >= 0xd4 && code <= 0xd8) return 1 + (1 << (code - 0xd4));
  return code === 0xd9 || code === 0xda || code === 0xdb ? count : 0;
}

/** Writes and reads one kind of value as MessagePack. */
export interface Codec<Value> {
  /** The value that `struct` uses if the field is missing. */
  readonly empty: Value;
  write(writer: Writer, value: Value): void;
  read(reader: Reader): Value;
}

export const text: Codec<string> = {
  empty: '',
  write: (writer, value) => writer.text(value),
  read: (reader) => reader.text(),
};

export const bool: Codec<boolean> = {
  empty: false,
  write: (writer, value) => writer.bool(value),
  read: (reader) => reader.bool(),
};

/** Bytes that are copied when read. `slice` would not do, because that of a Buffer returns a view. */
export const bytes: Codec<Uint8Array> = {
  empty: nothing,
  write: (writer, value) => writer.bytes(value),
  read: (reader) => new Uint8Array(reader.view()),
};

/** Bytes, which share memory with the message when read. */
export const view: Codec<Uint8Array> = { ...bytes, read: (reader) => reader.view() };

/** An integer from 0 to `max`. */
export function uint(max: number): Codec<number> {
  return { empty: 0, write: (writer, value) => writer.uint(value, max), read: (reader) => reader.uint(max) };
}

/** A list. Reading rejects more than `max` items, because a one-byte item can take far more memory once decoded. */
export function list<Item>(item: Codec<Item>, max: number): Codec<readonly Item[]> {
  return {
    empty: [],
    write(writer, items) {
      if (!Array.isArray(items)) checkValue(encoding, 'a list', items, is.listOf(is.anything));
      writer.array(items.length);
      for (const value of items) item.write(writer, value);
    },
    read(reader) {
      const count = reader.array();
      if (count > max) reader.fail('too-long');
      const items: Item[] = [];
      for (let index = 0; index < count && reader.problem === undefined; index++) items.push(item.read(reader));
      return items;
    },
  };
}

/** A number that is written as a double, and read from any numeric format. */
export const float: Codec<number> = {
  empty: 0,
  write: (writer, value) => writer.float(value),
  read: (reader) => reader.float(),
};

/**
 * One of `names`, encoded as its index. Reading fails with `out-of-range` for a number above `max`, and with `state`
 * for any other number that has no name.
 */
export function oneOf<const Name extends string>(names: readonly [Name, ...Name[]], max: number): Codec<Name> {
  return {
    empty: names[0],
    write: (writer, value) => writer.uint(names.indexOf(value)),
    read(reader) {
      const name = names[reader.uint(max)];
      if (name === undefined) reader.fail('state');
      return name ?? names[0];
    },
  };
}

/** A value whose shape in memory differs from its shape on the wire. `fromWire` can reject it by failing the reader. */
export function converted<Value, Wire>(
  wire: Codec<Wire>,
  toWire: (value: Value) => Wire,
  fromWire: (wire: Wire, reader: Reader) => Value,
): Codec<Value> {
  return {
    empty: undefined as Value, // unused, because no converted value is a field of a struct
    write: (writer, value) => wire.write(writer, toWire(value)),
    read: (reader) => fromWire(wire.read(reader), reader),
  };
}

/** The name of a property of `Value`, paired with the codec for that property. */
type Property<Value> = { readonly [Name in keyof Value]-?: readonly [Name, Codec<Value[Name]>] }[keyof Value];

/**
 * An object that is encoded as a map with fixed keys. List the keys in alphabetical order, as memberlist and Serf write
 * them. Writing omits undefined properties. Reading skips unknown keys, and fills in `empty` for missing keys.
 *
 * For example, `struct({ Node: ['node', text] })` encodes the property `node` as a string under the key `Node`.
 */
export function struct<Value extends object>(keys: Readonly<Record<string, Property<Value>>>): Codec<Value> {
  const encodedKeys = Object.keys(keys).map(encodeKey);
  const properties = Object.values(keys) as unknown as readonly (readonly [keyof Value, Codec<unknown>])[];
  const empty = Object.fromEntries(properties.map(([name, codec]) => [name, codec.empty])) as Value;
  return {
    empty,
    write(writer, value) {
      let count = 0;
      for (const [name] of properties) if (value[name] !== undefined) count++;
      writer.map(count);
      for (let index = 0; index < properties.length; index++) {
        const [name, codec] = properties[index] as (typeof properties)[number];
        if (value[name] === undefined) continue;
        writer.raw(encodedKeys[index] as Uint8Array);
        codec.write(writer, value[name]);
      }
    },
    read(reader) {
      const value = { ...empty };
      for (let left = reader.map(); left > 0; left--) {
        const property = properties[reader.key(encodedKeys)];
        if (property !== undefined) value[property[0]] = property[1].read(reader) as Value[keyof Value];
      }
      return value;
    },
  };
}

const two32 = 0x1_0000_0000;

/**
 * Writes MessagePack as memberlist does. Both strings and bytes use the "raw" type of the old specification, which is
 * today's `str` without `str 8`. Integers use the shortest unsigned format.
 */
export class Writer extends ByteWriter {
  map(pairCount: number): void {
    this.#container(pairCount, 0x80, 0xde);
  }

  array(itemCount: number): void {
    this.#container(itemCount, 0x90, 0xdc);
  }

  nil(): void {
    this.u8(0xc0);
  }

  bool(value: boolean): void {
    this.u8(value ? 0xc3 : 0xc2);
  }

  /** @throws GrpError WIRE_NUMBER unless `value` is an integer from 0 to `max` */
  uint(value: number, max = Number.MAX_SAFE_INTEGER): void {
    if (!(value >= 0 && value <= max && Number.isInteger(value))) {
      throw wireError('WIRE_NUMBER', { context: { value, max } });
    }
    if (value < 0x80) this.u8(value);
    else if (value <= 0xff) this.u8(0xcc).u8(value);
    else if (value <= 0xffff) this.u8(0xcd).u16(value);
    else if (value < two32) this.u8(0xce).u32(value);
    else {
      this.u8(0xcf)
        .u32(Math.floor(value / two32))
        .u32(value % two32);
    }
  }

  float(value: number): void {
    if (typeof value !== 'number') checkValue(encoding, 'a number field', value, is.number());
    this.u8(0xcb).f64(value);
  }

  /** Writes a string as UTF-8. The empty string has length 0, and is not written as nil. */
  override text(value: string): this {
    if (typeof value !== 'string') checkValue(encoding, 'a text field', value, textCheck);
    return this.#withLength(utf8(value));
  }

  /** Writes bytes, or nil if there are none. */
  override bytes(value: Uint8Array): this {
    checkBytes(encoding, 'a payload', value);
    return value.length === 0 ? this.u8(0xc0) : this.#withLength(value);
  }

  /** Writes the bytes as they are, without a header. This is unrelated to MessagePack's "raw" type. */
  override raw(value: Uint8Array): this {
    checkBytes(encoding, 'a body', value);
    return super.raw(value);
  }

  #withLength(bytes: Uint8Array): this {
    const { length } = bytes;
    if (length < 32) this.u8(0xa0 | length);
    else if (length <= 0xffff) this.u8(0xda).u16(length);
    else this.u8(0xdb).u32(length);
    return this.raw(bytes);
  }

  /** Writes the header of a map or an array, given the codes of its fix and 16-bit formats. */
  #container(count: number, fixCode: number, code16: number): void {
    if (count < 16) this.u8(fixCode | count);
    else if (count <= 0xffff) this.u8(code16).u16(count);
    else this.u8(code16 + 1).u32(count);
  }
}

/**
 * The scratch buffer of `written`, which is large enough for most messages. Allocating a buffer for each message would
 * cost more than encoding the message.
 */
const shared = new Uint8Array(65_536);

/** Calls `write` and returns a copy of what it wrote. Calls must not be nested, because they share one buffer. */
export function written(write: (writer: Writer) => void): Uint8Array {
  const writer = new Writer(shared);
  write(writer);
  return writer.finish().slice();
}
