// Encodes and decodes messages in the Protocol Buffers wire format, without generated code.
//
// A message type is declared as a table that maps each property name to a `Field`, which has a field number and a type.
// `message` turns the table into a `Shape`, which is the codec for that message type:
//
//     const requestShape = message({ name: text(1), limit: optional(uint(2)) });
//     const bytes = encodeShape(requestShape, { name: 'ann' });
//     const request = decodeShape(requestShape, bytes);
//
// On the wire, each field starts with a varint key, `(field number << 3) | wire type`. As in proto3, a field that has
// its empty (default) value is not written, and a missing field is read as that value. Unknown fields are skipped, so a
// later release can add fields, but the number of an existing field must never change.
import { invariant } from '../errors.ts';
import { ByteReader } from './byte-reader.ts';
import { ByteWriter } from './byte-writer.ts';
import { freeBuffer } from './bytes.ts';

/** The Protocol Buffers wire types: 0 is a varint, 1 is eight bytes, 2 is length-prefixed, and 5 is four bytes. */
type WireType = 0 | 1 | 2 | 5;

/** Describes one field of a message: its number on the wire, and how its value is written and read. */
export interface Field<Value> {
  readonly number: number;
  readonly wireType: WireType;
  /** The value that the field has if it is missing from a message. */
  readonly empty: Value;
  readonly repeated: boolean;
  write(writer: ByteWriter, value: Value): void;
  /** Whether this value is left out when a message is written. */
  isEmpty(value: Value): boolean;
  /** Reads the value. For a repeated field, `read` and `write` handle a single item. */
  read(reader: ByteReader): Value;
  /** If the field holds messages, their shape. */
  readonly shape?: Pick<Shape<unknown>, 'fields'>;
  /** If the field is a `oneof`, its alternatives by name. */
  readonly cases?: Table;
}

interface OptionalField<Value> extends Field<Value | undefined> {
  readonly optional: true;
}

/** The fields of a message by name. `any` admits every field, and `MessageOf` infers the actual value types. */
// eslint-disable-next-line typescript/no-explicit-any
type Table = Readonly<Record<string, Field<any>>>;
type ContentOf<Any> = Any extends Field<infer Value> ? Value : never;
type MessageOf<Fields extends Table> = {
  readonly [Name in keyof Fields as Fields[Name] extends OptionalField<unknown> ? never : Name]: ContentOf<
    Fields[Name]
  >;
} & {
  readonly [Name in keyof Fields as Fields[Name] extends OptionalField<unknown> ? Name : never]?: ContentOf<
    Fields[Name]
  >;
};

/** The codec for one type of message. */
export interface Shape<Value> {
  write(writer: ByteWriter, value: Value): void;
  read(reader: ByteReader): Value;
  /** If the shape was created by `message`, its table of fields. */
  readonly fields?: Table | undefined;
}

/** The type of a shape's messages, which saves declaring it twice: `type Request = ValueOf<typeof requestShape>`. */
export type ValueOf<Any> = Any extends Shape<infer Value> ? NonNullable<Value> : never;

/**
 * Creates the shape of a message from a table of its fields, and infers the type of the message. The files in `proto/`
 * describe the same messages as Protocol Buffers schemas.
 */
export function message<const Fields extends Table>(fields: Fields): Shape<MessageOf<Fields>>;
/** Creates the shape of a message whose TypeScript type is declared separately. */
export function message<Value extends object>(fields: {
  readonly [Name in keyof Required<Value>]: Field<Value[Name]>;
}): Shape<Value>;
export function message<Value extends object>(fields: Table): Shape<Value> {
  const entries = Object.entries(fields) as [keyof Value & string, Field<unknown>][];
  const slots = entries.flatMap(([name, field]): Slot<keyof Value & string>[] => {
    if (field.cases === undefined) return [{ name, field, kind: undefined }];
    return Object.entries(field.cases).map(([kind, one]) => ({ name, field: optional<unknown>(one), kind }));
  });
  const byNumber: (Slot<keyof Value & string> | undefined)[] = [];
  for (const slot of slots) {
    const { number } = slot.field;
    invariant(byNumber[number] === undefined, `field ${number} is one field`);
    byNumber[number] = slot;
  }
  const single = entries.filter(([, { repeated, empty }]) => !repeated && empty !== undefined);
  const empties = Object.fromEntries(single.map(([name, { empty }]) => [name, empty]));
  const lists = entries.filter(([, field]) => field.repeated).map(([name]) => name);
  return {
    fields,
    write(writer, value) {
      for (const { name, field, kind } of slots) {
        const content = kind === undefined ? value[name] : contentOf(value[name] as OneOf, kind);
        if (field.repeated) for (const item of content as readonly unknown[]) put(writer, field, item);
        else if (!field.isEmpty(content)) put(writer, field, content);
      }
    },
    read(reader) {
      const value: Record<string, unknown> = { ...empties };
      for (const name of lists) value[name] = [];
      while (reader.remaining > 0) {
        const key = reader.varint();
        const slot = byNumber[key >>> 3];
        if (slot?.field.repeated === true && slot.field.wireType === 0 && (key & 7) === 2) {
          // This is a "packed" list, with several varints in one field. `write` never packs, but a Protocol Buffers
          // decoder must accept both forms.
          const items = value[slot.name] as unknown[];
          reader.nested(() => {
            while (reader.remaining > 0) items.push(slot.field.read(reader));
          });
          continue;
        }
        if (slot === undefined || slot.field.wireType !== (key & 7)) {
          skip(reader, key & 7);
          continue;
        }
        const { name, field, kind } = slot;
        const content = field.read(reader);
        if (field.repeated) (value[name] as unknown[]).push(content);
        else value[name] = kind === undefined ? content : { case: kind, value: content };
      }
      return value as Value;
    },
  };
}

/**
 * Connects one field on the wire to the property `name` of the message object. A `oneof` has one slot for each of its
 * cases, all with the same `name`, and `kind` is the name of the case.
 */
interface Slot<Name extends string> {
  readonly name: Name;
  readonly field: Field<unknown>;
  readonly kind: string | undefined;
}

interface OneOf {
  readonly case: string | undefined;
  readonly value?: unknown;
}

function contentOf(one: OneOf, kind: string): unknown {
  return one.case === kind ? one.value : undefined;
}

/** Creates a message with these values. All other fields get their empty values. */
export function create<Value extends object>(shape: Shape<Value>, values: Partial<Value> = {}): Value {
  return Object.assign(shape.read(new ByteReader(new Uint8Array(0))), values);
}

function put(writer: ByteWriter, field: Field<unknown>, value: unknown): void {
  writer.varint((field.number << 3) | field.wireType);
  field.write(writer, value);
}

/** Maps each kind of message in a `union` to its field number and shape. */
// eslint-disable-next-line typescript/no-explicit-any
type Cases = Readonly<Record<string, readonly [number, Shape<any>]>>;
type UnionOf<All extends Cases> = {
  [Kind in keyof All]: { readonly kind: Kind } & ValueOf<All[Kind][1]>;
}[keyof All];

/**
 * Creates the shape of a value that is one of several messages, distinguished by the property `kind`. On the wire, each
 * kind is a nested message with its own field number, which must never change. Reading returns undefined if the input
 * has no known kind.
 */
export function union<const All extends Cases>(cases: All): Shape<UnionOf<All> | undefined>;
/** Creates the shape of a union whose TypeScript type is declared separately. */
export function union<Value extends { readonly kind: string }>(cases: {
  readonly [Kind in Value['kind']]: readonly [number, Shape<Omit<Extract<Value, { kind: Kind }>, 'kind'>>];
}): Shape<Value | undefined>;
export function union<Value extends { readonly kind: string }>(cases: Cases): Shape<Value | undefined> {
  const byNumber: ([kind: string, Shape<object>] | undefined)[] = [];
  for (const [kind, [number, shape]] of Object.entries(cases)) byNumber[number] = [kind, shape];
  return {
    write(writer, value) {
      if (value === undefined) return;
      const [number, shape] = cases[value.kind] as readonly [number, Shape<object>];
      writer.varint((number << 3) | 2);
      writer.nested(() => shape.write(writer, value));
    },
    read(reader) {
      let value: Value | undefined;
      while (reader.remaining > 0) {
        const key = reader.varint();
        const entry = byNumber[key >>> 3];
        if (entry === undefined || (key & 7) !== 2) {
          skip(reader, key & 7);
          continue;
        }
        const [kind, shape] = entry;
        value = reader.nested(() => Object.assign({ kind }, shape.read(reader))) as unknown as Value;
      }
      return value;
    },
  };
}

/** A string field. */
export function text(number: number): Field<string> {
  return single<string>(number, 2, '', {
    write: (writer, value) => writer.text(value),
    read: (reader) => reader.text(),
  });
}

/** A field that is bytes on the wire, and a lower-case hexadecimal string in memory. */
export function hex(number: number): Field<string> {
  return single<string>(number, 2, '', {
    write: (writer, value) => writer.varint(value.length >> 1).hex(value),
    read: (reader) => reader.hex(reader.varint()),
  });
}

/** An integer field from 0 to 2⁵³−1, written as a varint. */
export function uint(number: number): Field<number> {
  return single<number>(number, 0, 0, {
    write: (writer, value) => writer.varint(value),
    read: (reader) => reader.varint(),
  });
}

/** An integer field from −2⁶³ to 2⁶³−1. Protocol Buffers uses this encoding for `int64`, `int32` and enums. */
export function int64(number: number): Field<bigint> {
  return single<bigint>(number, 0, 0n, {
    write: (writer, value) => writer.varint64(value),
    read: (reader) => BigInt.asIntN(64, reader.varint64()),
  });
}

/** An integer field from 0 to 2⁶⁴−1, written as a varint. */
export function uint64(number: number): Field<bigint> {
  return single<bigint>(number, 0, 0n, {
    write: (writer, value) => writer.varint64(value),
    read: (reader) => reader.varint64(),
  });
}

/** A boolean field. */
export function bool(number: number): Field<boolean> {
  return single<boolean>(number, 0, false, {
    write: (writer, value) => writer.varint(value ? 1 : 0),
    read: (reader) => reader.varint() !== 0,
  });
}

/** A 64-bit floating-point field. */
export function double(number: number): Field<number> {
  return single<number>(number, 1, 0, {
    write: (writer, value) => writer.f64Le(value),
    read: (reader) => reader.f64Le(),
  });
}

/** An integer field from 0 to 2³²−1, written in four bytes. */
export function fixed32(number: number): Field<number> {
  return single<number>(number, 5, 0, {
    write: (writer, value) => writer.u32Le(value),
    read: (reader) => reader.u32Le(),
  });
}

/** A bytes field. The decoded value is a view of the input, not a copy. */
export function blob(number: number): Field<Uint8Array> {
  return {
    ...single<Uint8Array>(number, 2, new Uint8Array(0), {
      write: (writer, value) => writer.bytes(value),
      read: (reader) => reader.bytes(),
    }),
    isEmpty: ({ length }) => length === 0,
  };
}

/** A field that holds a nested message. It is always written, even if the message is empty. */
export function nested<Value extends object>(number: number, shape: Shape<Value>): Field<Value> {
  const field = nestedField(number, shape);
  // Proto3 has no required fields, so a missing message is read as an empty one.
  return { ...field, empty: shape.read(new ByteReader(new Uint8Array(0))), isEmpty: () => false };
}

/**
 * Like `nested`, for a case of a `oneof` in a recursive message. The shape does not exist yet when the table is built,
 * so it is passed as a function.
 */
export function later<Value extends object>(number: number, shape: () => Shape<Value>): Field<Value> {
  return nestedField(number, {
    write: (writer, value) => shape().write(writer, value),
    read: (reader) => shape().read(reader),
    get fields() {
      return shape().fields;
    },
  });
}

/** Like proto3's `optional`: a missing field is read as undefined, and an empty value such as 0 is written. */
export function optional<Value>(field: Field<Value>): OptionalField<Value> {
  return {
    ...field,
    optional: true,
    empty: undefined,
    isEmpty: (value) => value === undefined,
    write: (writer, value) => field.write(writer, value as Value),
  };
}

/**
 * A field that holds at most one of these cases. Its value is `{ case: NAME, value }`, or `{ case: undefined }` if the
 * message has none of them.
 */
export function oneof<const Cases extends Table>(cases: Cases): Field<CaseOf<Cases>> {
  // `message` writes and reads each case as a separate field, so `text(0)` is only a placeholder.
  return { ...text(0), empty: { case: undefined }, cases } as unknown as Field<CaseOf<Cases>>;
}

type CaseOf<Cases extends Table> =
  | { readonly case: undefined; readonly value?: undefined }
  | { [Name in keyof Cases]: { readonly case: Name; readonly value: ContentOf<Cases[Name]> } }[keyof Cases];

/** A list of nested messages. */
export function list<Value extends object>(number: number, shape: Shape<Value>): Field<readonly Value[]> {
  return repeated(nestedField(number, shape));
}

/** A list of strings. */
export function texts(number: number): Field<readonly string[]> {
  return repeated(text(number));
}

/** A list of integers from 0 to 2⁵³−1. */
export function uints(number: number): Field<readonly number[]> {
  return repeated(uint(number));
}

/** A list of byte arrays. The decoded items are views of the input, not copies. */
export function blobs(number: number): Field<readonly Uint8Array[]> {
  return repeated(blob(number));
}

/** A list of `hex` values. */
export function hexes(number: number): Field<readonly string[]> {
  return repeated(hex(number));
}

/** Encodes a message of this shape. */
export function encodeShape<Value>(shape: Shape<Value>, value: Value): Uint8Array {
  const writer = new ByteWriter();
  shape.write(writer, value);
  const written = writer.finish();
  const bytes = written.slice(); // a view would keep the whole buffer in memory
  freeBuffer(written);
  return bytes;
}

/** Decodes a message of this shape. Returns undefined if the bytes are malformed. */
export function decodeShape<Value>(shape: Shape<Value>, bytes: Uint8Array): Value | undefined {
  const reader = new ByteReader(bytes);
  const value = shape.read(reader);
  return reader.isBroken ? undefined : value;
}

/**
 * Returns the length of the longest prefix of `bytes` that consists of complete fields. A large message can be decoded
 * in parts by cutting it at such points.
 */
export function wholeFieldsBytes(bytes: Uint8Array): number {
  const reader = new ByteReader(bytes);
  let end = 0;
  while (reader.remaining > 0) {
    skip(reader, reader.varint() & 7);
    if (reader.isBroken) break;
    end = reader.offset;
  }
  return end;
}

/** Skips a field's value, for example because the field was added in a later release and is unknown here. */
function skip(reader: ByteReader, wireType: number): void {
  if (wireType === 0) reader.varint64();
  else if (wireType === 1) reader.skip(8);
  else if (wireType === 2) reader.skip(reader.varint());
  else if (wireType === 5) reader.skip(4);
  else reader.fail(undefined);
}

function nestedField<Value extends object>(number: number, shape: Shape<Value>): Field<Value> {
  return {
    number,
    wireType: 2,
    empty: undefined as unknown as Value,
    repeated: false,
    isEmpty: () => false,
    write: (writer, value) => writer.nested(() => shape.write(writer, value)),
    read: (reader) => reader.nested(() => shape.read(reader)),
    shape,
  };
}

function single<Value>(
  number: number,
  wireType: WireType,
  empty: Value,
  how: Pick<Field<Value>, 'write' | 'read'>,
): Field<Value> {
  return { number, wireType, empty, repeated: false, isEmpty: (value) => value === empty, ...how };
}

/** Turns a field into a list. Its `write` and `read` still handle one item, and `message` calls them for each item. */
function repeated<Item>(field: Field<Item>): Field<readonly Item[]> {
  return { ...field, repeated: true } as unknown as Field<readonly Item[]>;
}
