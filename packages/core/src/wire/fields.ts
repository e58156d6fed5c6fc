// Messages as tables of fields, in the wire format of Protocol Buffers.
import { invariant } from '../errors.ts';
import { ByteReader } from './byte-reader.ts';
import { ByteWriter } from './byte-writer.ts';

/** The wire types of Protocol Buffers: a varint, eight bytes, bytes after their length, four bytes. */
type WireType = 0 | 1 | 2 | 5;

/** One field: its number on the wire, and how it is written and read. A missing field has its empty value. */
export interface Field<Value> {
  readonly number: number;
  readonly wireType: WireType;
  readonly empty: Value;
  readonly repeated: boolean;
  write(writer: ByteWriter, value: Value): void;
  isEmpty(value: Value): boolean;
  /** Of a repeated field, one item. */
  read(reader: ByteReader): Value;
  /** Of a field that holds messages. */
  readonly shape?: Pick<Shape<unknown>, 'fields'>;
  /** Of a `oneof`: its fields by their names. */
  readonly cases?: Table;
}

interface OptionalField<Value> extends Field<Value | undefined> {
  readonly optional: true;
}

/** Any value: what a field holds is read from its type. */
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

/** How a message is written and read. */
export interface Shape<Value> {
  write(writer: ByteWriter, value: Value): void;
  read(reader: ByteReader): Value;
  /** Of a `message`: the table that it was made of. */
  readonly fields?: Table | undefined;
}

/** The messages of a shape, so that each is declared once: `type Request = ValueOf<typeof requestShape>`. */
export type ValueOf<Any> = Any extends Shape<infer Value> ? NonNullable<Value> : never;

/** A message as a table of its fields, in the wire format of Protocol Buffers: `proto/` has the same as a schema. */
export function message<const Fields extends Table>(fields: Fields): Shape<MessageOf<Fields>>;
/** A message whose type stands elsewhere. */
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
          // Several numbers in one field: readers of Protocol Buffers must accept both forms.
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

/** Where a message keeps what a field has. `kind`: the field is this case of a `oneof`. */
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

/** A message with these values. All others are empty. */
export function create<Value extends object>(shape: Shape<Value>, values: Partial<Value> = {}): Value {
  return Object.assign(shape.read(new ByteReader(new Uint8Array(0))), values);
}

function put(writer: ByteWriter, field: Field<unknown>, value: unknown): void {
  writer.varint((field.number << 3) | field.wireType);
  field.write(writer, value);
}

/** By kind, the number on the wire and the shape. */
// eslint-disable-next-line typescript/no-explicit-any
type Cases = Readonly<Record<string, readonly [number, Shape<any>]>>;
type UnionOf<All extends Cases> = {
  [Kind in keyof All]: { readonly kind: Kind } & ValueOf<All[Kind][1]>;
}[keyof All];

/** One of several messages. The value has a `kind`. On the wire, each kind has a number, which must never change. */
export function union<const All extends Cases>(cases: All): Shape<UnionOf<All> | undefined>;
/** Messages whose type stands elsewhere. */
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

/** A text; empty if the message does not have it. */
export function text(number: number): Field<string> {
  return single<string>(number, 2, '', {
    write: (writer, value) => writer.text(value),
    read: (reader) => reader.text(),
  });
}

/** Bytes on the wire, hex digits in memory. */
export function hex(number: number): Field<string> {
  return single<string>(number, 2, '', {
    write: (writer, value) => writer.varint(value.length >> 1).hex(value),
    read: (reader) => reader.hex(reader.varint()),
  });
}

/** 0 … 2⁵³−1. */
export function uint(number: number): Field<number> {
  return single<number>(number, 0, 0, {
    write: (writer, value) => writer.varint(value),
    read: (reader) => reader.varint(),
  });
}

/** −2⁶³ … 2⁶³−1, as Protocol Buffers has `int64`, `int32` and enumerations. */
export function int64(number: number): Field<bigint> {
  return single<bigint>(number, 0, 0n, {
    write: (writer, value) => writer.varint64(value),
    read: (reader) => BigInt.asIntN(64, reader.varint64()),
  });
}

/** 0 … 2⁶⁴−1. */
export function uint64(number: number): Field<bigint> {
  return single<bigint>(number, 0, 0n, {
    write: (writer, value) => writer.varint64(value),
    read: (reader) => reader.varint64(),
  });
}

/** A switch; false if the message does not have it. */
export function bool(number: number): Field<boolean> {
  return single<boolean>(number, 0, false, {
    write: (writer, value) => writer.varint(value ? 1 : 0),
    read: (reader) => reader.varint() !== 0,
  });
}

/** A floating-point number of 64 bits. */
export function double(number: number): Field<number> {
  return single<number>(number, 1, 0, {
    write: (writer, value) => writer.f64Le(value),
    read: (reader) => reader.f64Le(),
  });
}

/** 0 … 2³²−1 in four bytes. */
export function fixed32(number: number): Field<number> {
  return single<number>(number, 5, 0, {
    write: (writer, value) => writer.u32Le(value),
    read: (reader) => reader.u32Le(),
  });
}

/** Bytes. When read, they are a view of the message. */
export function blob(number: number): Field<Uint8Array> {
  return {
    ...single<Uint8Array>(number, 2, new Uint8Array(0), {
      write: (writer, value) => writer.bytes(value),
      read: (reader) => reader.bytes(),
    }),
    isEmpty: ({ length }) => length === 0,
  };
}

/** A message inside the message. */
export function nested<Value extends object>(number: number, shape: Shape<Value>): Field<Value> {
  const field = nestedField(number, shape);
  // Proto3 has no message that must be there: one that is absent is read as an empty one.
  return { ...field, empty: shape.read(new ByteReader(new Uint8Array(0))), isEmpty: () => false };
}

/** For a `oneof`: as `nested`, for a message that may contain itself, and does not exist yet when the table is made. */
export function later<Value extends object>(number: number, shape: () => Shape<Value>): Field<Value> {
  return nestedField(number, {
    write: (writer, value) => shape().write(writer, value),
    read: (reader) => shape().read(reader),
    get fields() {
      return shape().fields;
    },
  });
}

/** Proto3's `optional`: a missing value differs from an empty one. */
export function optional<Value>(field: Field<Value>): OptionalField<Value> {
  return {
    ...field,
    optional: true,
    empty: undefined,
    isEmpty: (value) => value === undefined,
    write: (writer, value) => field.write(writer, value as Value),
  };
}

/** At most one of these fields: `{ case: NAME, value }`, or `{ case: undefined }` if the message has none of them. */
export function oneof<const Cases extends Table>(cases: Cases): Field<CaseOf<Cases>> {
  // `message` writes and reads each case as a field of its own, so that only the empty value of this one counts.
  return { ...text(0), empty: { case: undefined }, cases } as unknown as Field<CaseOf<Cases>>;
}

type CaseOf<Cases extends Table> =
  | { readonly case: undefined; readonly value?: undefined }
  | { [Name in keyof Cases]: { readonly case: Name; readonly value: ContentOf<Cases[Name]> } }[keyof Cases];

/** Messages inside the message, in order. */
export function list<Value extends object>(number: number, shape: Shape<Value>): Field<readonly Value[]> {
  return repeated(nestedField(number, shape));
}

/** Of texts or hex digits. Absent in the value reads and writes as an empty list. */
export function texts(number: number): Field<readonly string[]> {
  return repeated(text(number));
}

/** Numbers of 0 … 2⁵³−1. */
export function uints(number: number): Field<readonly number[]> {
  return repeated(uint(number));
}

/** Bytes, several times. When read, they are views of the message. */
export function blobs(number: number): Field<readonly Uint8Array[]> {
  return repeated(blob(number));
}

/** Bytes, each as hexadecimal digits. */
export function hexes(number: number): Field<readonly string[]> {
  return repeated(hex(number));
}

/** Writes a message of this shape. */
export function encodeShape<Value>(shape: Shape<Value>, value: Value): Uint8Array {
  const writer = new ByteWriter();
  shape.write(writer, value);
  return writer.finish().slice(); // a view would keep the whole buffer in memory
}

/** Reads a message of this shape; undefined when the bytes are none. */
export function decodeShape<Value>(shape: Shape<Value>, bytes: Uint8Array): Value | undefined {
  const reader = new ByteReader(bytes);
  const value = shape.read(reader);
  return reader.isBroken ? undefined : value;
}

/** The number of bytes up to the end of the last complete field: a message can be read in parts that are cut there. */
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

/** Skips a field of a later version of the protocol. */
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

/** `write` and `read` are of one item: the message repeats them. */
function repeated<Item>(field: Field<Item>): Field<readonly Item[]> {
  return { ...field, repeated: true } as unknown as Field<readonly Item[]>;
}
