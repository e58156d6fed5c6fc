import { checkValue, is } from '@grp/core/edge';
import { ByteWriter, fromUtf8, utf8 } from '@grp/core/wire';
import { checkBytes, textCheck } from './checks.ts';
import { type MalformedReason, wireError } from './malformed.ts';

const encoding = 'Encoding a message';
const nil = 0xc0;
const nothing = new Uint8Array(0);

/** An ASCII name of at most 31 characters as MessagePack. */
export function encodeKey(name: string): Uint8Array {
  return Uint8Array.from([0xa0 | name.length, ...Array.from(name, (character) => character.charCodeAt(0))]);
}

/**
 * Reads MessagePack from untrusted bytes. It never throws. `problem` has the first error, and all later reads return a
 * zero value. So the caller checks `problem` at the end. Nil is the zero value of any type. Formats of other versions
 * (`bin`, `str 8`, signed or unsigned) are accepted.
 */
export class Reader {
  readonly bytes: Uint8Array;
  offset: number;
  end: number;
  problem: MalformedReason | undefined = undefined;
  #view: DataView | undefined = undefined;
  #next = 0;

  constructor(bytes: Uint8Array, offset: number, end: number) {
    this.bytes = bytes;
    this.offset = offset;
    this.end = end;
  }

  /** Refuses everything from here on. The first reason is kept. Returns 0, which is convenient for callers. */
  fail(reason: MalformedReason): 0 {
    this.problem ??= reason;
    this.offset = this.end;
    return 0;
  }

  /** Refuses further bytes after the last value. */
  finish(): void {
    if (this.offset < this.end) this.fail('trailing');
  }

  /** The number of pairs of a map; 0 for nil. */
  map(): number {
    this.#next = 0;
    return this.#container(0x80, 0xde, 2);
  }

  /** Skips nil or an empty map. False: something else follows. */
  isEmptyMap(): boolean {
    const code = this.bytes[this.offset];
    if (this.offset >= this.end || (code !== nil && code !== 0x80)) return false;
    this.offset++;
    return true;
  }

  /** The number of items of an array; 0 for nil. Never more than bytes are left. */
  array(): number {
    return this.#container(0x90, 0xdc, 1);
  }

  /**
   * Returns the index of the next pair's key in `keys`. −1: the key is unknown, and its value was skipped. Any order is
   * accepted. Peers usually write the keys in the same order, so the next expected one is compared first.
   */
  key(keys: readonly Uint8Array[]): number {
    if (this.problem !== undefined) return -1; // skips the rest of a large map at once
    const count = keys.length;
    for (let tried = 0; tried < count; tried++) {
      const index = this.#next < count ? this.#next : 0;
      const candidate = keys[index] as Uint8Array;
      this.#next = index + 1;
      if (this.#at(candidate)) {
        this.offset += candidate.length;
        return index;
      }
    }
    this.skip();
    this.skip();
    return -1;
  }

  /** Skips one item of any type. */
  skip(): void {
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

  /** Reads a whole number of 0 … `max`. Others are refused. */
  uint(max: number): number {
    const code = this.#byte();
    if (code < 0x80) return code <= max ? code : this.fail('out-of-range');
    const value = this.#number(code);
    return value >= 0 && value <= max && code !== 0xca && code !== 0xcb ? value : this.fail('out-of-range');
  }

  /** Any number, as a double. */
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

  /** Reads bytes that share memory with the input. */
  view(): Uint8Array {
    const size = this.#rawSize();
    const start = this.offset;
    this.offset += size;
    return size === 0 ? nothing : this.bytes.subarray(start, this.offset);
  }

  /** The remaining bytes before `end`. They share memory with the input. */
  rest(): Uint8Array {
    const rest = this.bytes.subarray(this.offset, this.end);
    this.offset = this.end;
    return rest;
  }

  #at(candidate: Uint8Array): boolean {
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

  #big(width: number): number {
    if (this.offset + width > this.end) return this.fail('truncated');
    let value = 0;
    for (let index = 0; index < width; index++) value = value * 256 + (this.bytes[this.offset++] as number);
    return value;
  }

  #container(short: number, wide: number, itemsEach: number): number {
    const code = this.#byte();
    let count = code & 0x0f;
    if (code === wide || code === wide + 1) count = this.#big(code === wide ? 2 : 4);
    else if ((code & 0xf0) !== short) return code === nil ? 0 : this.fail('type');
    // Every item has at least one byte. So a wrong count is noticed before memory is allocated for it.
    return count * itemsEach <= this.end - this.offset ? count : this.fail('truncated');
  }

  /** The length of the following bytes, after a check that all of them exist. */
  #rawSize(): number {
    const code = this.#byte();
    let length: number;
    if (code >= 0xa0 && code <= 0xbf) length = code & 0x1f;
    else if (code === nil) length = 0;
    else if (code === 0xd9 || code === 0xc4) length = this.#big(1);
    else if (code === 0xda || code === 0xc5) length = this.#big(2);
    else if (code === 0xdb || code === 0xc6) length = this.#big(4);
    else return this.fail('type');
    return this.offset + length <= this.end ? length : this.fail('truncated');
  }

  #number(code: number): number {
    if (code === nil) return 0;
    if (code === 0xca || code === 0xcb) return this.#real(code === 0xca ? 4 : 8);
    if (code >= 0xcc && code <= 0xcf) return this.#big(1 << (code - 0xcc));
    if (code >= 0xd0 && code <= 0xd3) return this.#signed(1 << (code - 0xd0));
    return code >= 0xe0 ? code - 0x100 : this.fail('type');
  }

  #signed(width: number): number {
    if (this.offset + width > this.end) return this.fail('truncated');
    // In two halves, because −1 as an unsigned 64-bit number would be rounded to 2⁶⁴ and become 0.
    if (width === 8) return (this.#big(4) | 0) * 0x1_0000_0000 + this.#big(4);
    const shift = 32 - 8 * width;
    return (this.#big(width) << shift) >> shift;
  }

  #real(width: 4 | 8): number {
    if (this.offset + width > this.end) return this.fail('truncated');
    this.#view ??= new DataView(this.bytes.buffer, this.bytes.byteOffset, this.bytes.byteLength);
    const value = width === 4 ? this.#view.getFloat32(this.offset) : this.#view.getFloat64(this.offset);
    this.offset += width;
    return value;
  }
}

/**
 * The result of a scan. `more`: more bytes are needed. `done`: the item is complete. `bad`: the bytes have an unknown
 * code.
 */
type ScanResult = 'more' | 'done' | 'bad';

/**
 * Finds the end of one MessagePack item without decoding it. It can continue when more bytes have arrived, and reads
 * each byte only once. It has a counter instead of a stack, so deeply nested items need no memory.
 */
export class Scanner {
  /** The offset of the next header. It may be after the last received byte if a long value is incomplete. */
  offset: number;
  #pending = 1;

  constructor(offset: number) {
    this.offset = offset;
  }

  /** Continues in `bytes`, of which `end` have arrived. Earlier bytes must not have changed. */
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

/** The size of the length or count after a code, in bytes. */
function lengthBytes(code: number): number {
  if (code >= 0xc4 && code <= 0xc6) return 1 << (code - 0xc4); // bin
  if (code >= 0xc7 && code <= 0xc9) return 1 << (code - 0xc7); // ext
  if (code >= 0xd9 && code <= 0xdb) return 1 << (code - 0xd9); // str, raw
  if (code === 0xdc || code === 0xde) return 2; // array 16, map 16
  return code === 0xdd || code === 0xdf ? 4 : 0; // array 32, map 32
}

/** Items inside an array or map. */
function childCount(code: number, count: number): number {
  if (code >= 0x80 && code <= 0x8f) return 2 * (code & 0x0f);
  if (code >= 0x90 && code <= 0x9f) return code & 0x0f;
  if (code === 0xdc || code === 0xdd) return count;
  return code === 0xde || code === 0xdf ? 2 * count : 0;
}

/** Bytes of a scalar's value after its header. */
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
  /** The value of a missing field. */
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

/** Bytes, which are copied when read. */
export const bytes: Codec<Uint8Array> = {
  empty: nothing,
  write: (writer, value) => writer.bytes(value),
  read: (reader) => reader.view().slice(),
};

/** Bytes, which share memory with the message when read. */
export const view: Codec<Uint8Array> = { ...bytes, read: (reader) => reader.view() };

/** A whole number of 0 … `max`. */
export function uint(max: number): Codec<number> {
  return { empty: 0, write: (writer, value) => writer.uint(value, max), read: (reader) => reader.uint(max) };
}

/** A list of at most `max` items. The limit is needed because an item of one byte can need far more memory. */
export function list<Item>(item: Codec<Item>, max: number): Codec<readonly Item[]> {
  return {
    empty: [],
    write(writer, items) {
      if (!Array.isArray(items)) checkValue(encoding, 'a list', items, is.listOf(is.anything));
      writer.array(items.length);
      for (const one of items) item.write(writer, one);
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

/** Any number, as a double. */
export const float: Codec<number> = {
  empty: 0,
  write: (writer, value) => writer.float(value),
  read: (reader) => reader.float(),
};

/** One of these names, written as its place in the list. Numbers above `max` are out of range. */
export function oneOf<const Name extends string>(names: readonly [Name, ...Name[]], max: number): Codec<Name> {
  return {
    empty: names[0],
    write: (writer, value) => writer.uint(names.indexOf(value)),
    read(reader) {
      const found = names[reader.uint(max)];
      if (found === undefined) reader.fail('state');
      return found ?? names[0];
    },
  };
}

/** A value that has another form in a message than in memory. */
export function converted<Value, Wire>(
  wire: Codec<Wire>,
  toWire: (value: Value) => Wire,
  fromWire: (wire: Wire, reader: Reader) => Value,
): Codec<Value> {
  return {
    empty: undefined as Value, // only fields of a struct need one
    write: (writer, value) => wire.write(writer, toWire(value)),
    read: (reader) => fromWire(wire.read(reader), reader),
  };
}

/** A property of `Value`, and how it is written. */
type Property<Value> = { readonly [Name in keyof Value]-?: readonly [Name, Codec<Value[Name]>] }[keyof Value];

/**
 * A map with fixed keys, which are given in alphabetical order, because memberlist and Serf write them so. Undefined
 * properties are left out, and unknown keys are skipped.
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
 * Writes MessagePack as memberlist does. Strings and bytes both have the type raw (never `str 8` or `bin`). Numbers
 * have the shortest unsigned form, and empty bytes are nil.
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

  /** @throws GrpError WIRE_NUMBER unless whole and 0 … `max` (default 2⁵³−1) */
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

  /** A text as UTF-8, '' as a raw of no bytes. */
  override text(value: string): this {
    if (typeof value !== 'string') checkValue(encoding, 'a text field', value, textCheck);
    return this.#withLength(utf8(value));
  }

  /** Bytes, empty ones as nil. */
  override bytes(value: Uint8Array): this {
    checkBytes(encoding, 'a payload', value);
    return value.length === 0 ? this.u8(0xc0) : this.#withLength(value);
  }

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

  #container(count: number, short: number, wide: number): void {
    if (count < 16) this.u8(short | count);
    else if (count <= 0xffff) this.u8(wide).u16(count);
    else this.u8(wide + 1).u32(count);
  }
}

/**
 * A shared buffer, which is long enough for most messages. A new one for each message would cost more than the rest.
 */
const shared = new Uint8Array(65_536);

/** Returns a copy of everything that `write` has written. `write` must not call this function. */
export function written(write: (writer: Writer) => void): Uint8Array {
  const writer = new Writer(shared);
  write(writer);
  return writer.finish().slice();
}
