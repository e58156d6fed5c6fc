// Converts typed arrays to bytes and back, so that they can be stored in snapshots (see wire/state-json.ts). It also
// accepts instances of subclasses and arrays from other realms.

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
/** Up to this length, `Object.keys` is the cheapest way to find the extra properties of an array. */
const shortLength = 32;

/** Whether the value is a typed array. A `DataView` is not. */
export function isTypedArray(value: unknown): value is TypedArray {
  return ArrayBuffer.isView(value) && typeNameOf(value as TypedArray) !== undefined;
}

/** Returns the name of the array's built-in class, such as `Uint8Array`, even for an instance of a subclass. */
export function typeNameOf(array: TypedArray): string {
  return Reflect.get(Uint8Array.prototype, Symbol.toStringTag, array);
}

/** Returns the elements as little-endian bytes. On a little-endian host, this is a view and not a copy. */
export function bytesOfArray(array: TypedArray): Uint8Array {
  return littleEndian(new Uint8Array(array.buffer, array.byteOffset, array.byteLength), array.BYTES_PER_ELEMENT);
}

/**
 * Reverses `bytesOfArray`, copying the bytes into a new array of the class `name`.
 * @throws Error if this runtime lacks that class, as Node.js 20 lacks `Float16Array`
 */
export function arrayOfBytes(name: string, bytes: Uint8Array): TypedArray {
  const Type = requireType(name);
  return new Type(new Uint8Array(littleEndian(bytes, Type.BYTES_PER_ELEMENT)).buffer);
}

/** Returns the properties that an array has in addition to its elements, or undefined if it has none. */
export function fieldsOfArray(array: TypedArray): Record<string, unknown> | undefined {
  if (array.length > shortLength) {
    // `Object.keys` would create a string for every index. To avoid that in the usual case, compare the array with a
    // bare view of the same memory. Node's deep comparison finds extra properties without listing the indexes.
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

/**
 * On a big-endian host, reverses the bytes of each element. `elementBytes` is a power of two, so XOR mirrors an index.
 */
function littleEndian(bytes: Uint8Array, elementBytes: number): Uint8Array {
  return isLittleEndian ? bytes : bytes.map((_, at) => bytes[at ^ (elementBytes - 1)] as number);
}
