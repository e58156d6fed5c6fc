// Takes typed arrays apart and puts them together, also those of subclasses and of other realms.

/** A `Uint8Array`, a `Float64Array` or the like. */
export interface TypedArray extends ArrayBufferView {
  readonly length: number;
  readonly BYTES_PER_ELEMENT: number;
}

interface ArrayType {
  new (buffer: ArrayBufferLike, byteOffset?: number, length?: number): TypedArray;
  readonly BYTES_PER_ELEMENT: number;
}

const isLittleEndian = new Uint8Array(Uint16Array.of(1).buffer)[0] === 1;
/** Up to this length, listing the keys of an array is the cheapest way to find its fields. */
const shortLength = 32;

/** Whether the value is a typed array. A `DataView` is not. */
export function isTypedArray(value: unknown): value is TypedArray {
  return ArrayBuffer.isView(value) && typeNameOf(value as TypedArray) !== undefined;
}

/** The name of the built-in class, such as `Uint8Array`. */
export function typeNameOf(array: TypedArray): string {
  return Reflect.get(Uint8Array.prototype, Symbol.toStringTag, array);
}

/** The elements as little-endian bytes. */
export function bytesOfArray(array: TypedArray): Uint8Array {
  return littleEndian(new Uint8Array(array.buffer, array.byteOffset, array.byteLength), array.BYTES_PER_ELEMENT);
}

/** The opposite of `bytesOfArray`. @throws Error if this runtime lacks the type, as Node.js 20 lacks `Float16Array` */
export function arrayOfBytes(name: string, bytes: Uint8Array): TypedArray {
  const Type = requireType(name);
  return new Type(new Uint8Array(littleEndian(bytes, Type.BYTES_PER_ELEMENT)).buffer);
}

/** The fields that an array has beside its elements. Undefined: it has none. */
export function fieldsOfArray(array: TypedArray): Record<string, unknown> | undefined {
  if (array.length > shortLength) {
    // `Object.keys` makes a string for each element. The comparison of Node.js looks for fields without that.
    const bare = new (requireType(typeNameOf(array)))(array.buffer, array.byteOffset, array.length);
    Object.setPrototypeOf(bare, Object.getPrototypeOf(array) as object);
    if (globalThis.process?.getBuiltinModule?.('node:util').isDeepStrictEqual(array, bare)) return undefined;
  }

  const names = Object.keys(array).slice(array.length);
  return names.length === 0 ? undefined : Object.fromEntries(names.map((name) => [name, Reflect.get(array, name)]));
}

function requireType(name: string): ArrayType {
  const Type = Reflect.get(globalThis, name) as ArrayType | undefined;
  if (Type?.BYTES_PER_ELEMENT === undefined) throw new Error(`this version of Node.js has no ${name}`);
  return Type;
}

function littleEndian(bytes: Uint8Array, elementBytes: number): Uint8Array {
  return isLittleEndian ? bytes : bytes.map((_, at) => bytes[at ^ (elementBytes - 1)] as number);
}
