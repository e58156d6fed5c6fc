// Converts a program's values to JSON without silently losing data.
//
// `JSON.stringify` drops data without an error: a `Map`, for example, becomes `{}`. So `checkedLevel` walks a value
// before it is sent or stored, and looks for two things:
// - A "loss" is data that would disappear or turn into something else, such as the content of a `Map` in plain JSON, or
//   `NaN`. The check throws. A message may contain instances of classes and values with `toJSON`, because all receivers
//   decode the same bytes. A state has to come back exactly, so `StateChanges` (state-changes.ts) adds further checks.
// - An "extension" is a value that needs the extended JSON format of snapshots (wire/state-json.ts). The "format level"
//   says which extensions are available: 1 is plain JSON, 4 adds `Map`, `Set`, `bigint`, `NaN` and `Infinity`, and 6
//   adds typed arrays. The check returns the level that the value needs. See docs/adr/0020-format-levels.md.
//
// The walk consists of the `lossIn…` functions. Each returns undefined to continue, or a description of the value at
// which the walk must stop. The path to that value is collected as the recursion unwinds.
import { checkValue, is, tagOf } from './edge/checks.ts';
import { callNow, isThenable } from './edge/guard.ts';
import { fieldsOfArray, isTypedArray, typeNameOf, type TypedArray } from './edge/typed-arrays.ts';
import { causeText, GrpError } from './errors.ts';
import { StateChanges } from './state-changes.ts';

/** Converts values to bytes and back. You can pass the modules of msgpack and cbor directly. */
export interface Codec {
  encode(value: unknown): Uint8Array;
  /** Throws if the bytes are invalid. */
  decode(bytes: Uint8Array): unknown;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true });

/**
 * The codec for JSON. `undefined` is encoded as zero bytes, a value with `toJSON` (such as a `Date` or a `Buffer`) as
 * the result of that method, and an instance of a class as a plain object. Fields that hold `undefined` are omitted.
 * `encode` throws VALUE_NOT_JSON for data that JSON would lose, such as a `Map`, a `bigint`, `NaN`, a typed array or a
 * function. Use another codec for such data.
 */
export const jsonCodec: Codec = {
  encode(value) {
    if (value === undefined) return new Uint8Array(0);
    checkJson(value);
    return encoder.encode(jsonText(value));
  },
  decode(bytes) {
    checkValue('jsonCodec.decode', 'bytes', bytes, decodable);
    return bytes.length === 0 ? undefined : (JSON.parse(decoder.decode(bytes)) as unknown);
  },
};

const decodable = is.such(is.bytes.wanted, (value) => ArrayBuffer.isView(value) || tagOf(value) === 'ArrayBuffer');

/**
 * Decodes a copy of the bytes with a program's codec. Some codecs, such as that of `node:v8`, return views of their
 * input. Without the copy, the program could use them to modify a message that grp still has to send.
 */
export function decodeCopy(bytes: Uint8Array, codec: Codec): unknown {
  const own = codec === jsonCodec ? bytes : Uint8Array.prototype.slice.call(bytes); // a Buffer stays a Buffer
  return callNow('codec.decode', () => codec.decode(own));
}

/** Like `JSON.stringify`, but always returns a string or throws. @throws GrpError VALUE_NOT_JSON */
export function jsonText(value: unknown, replacer?: (key: string, value: unknown) => unknown): string {
  let text: string | undefined;
  try {
    text = JSON.stringify(value, replacer);
  } catch (cause) {
    throw notJson(value, cause);
  }
  if (text === undefined) throw notJson(value, new TypeError('JSON has no text for it'));
  return text;
}

/** Throws if plain JSON would silently lose a part of the value. @throws GrpError VALUE_NOT_JSON */
export function checkJson(value: unknown): void {
  checkedLevel(value, { level: 1 });
}

/** The format level of snapshots with a `Map`, a `Set`, a `bigint`, `NaN` or `Infinity`. */
export const extendedLevel = 4;
/** The format level of snapshots with a typed array. */
export const typedArrayLevel = 6;

/** The options of `checkedLevel`, which describe how the value will be written. */
interface Format {
  /** The highest format level that the caller can write. Level 1 is plain JSON. */
  readonly level: number;
  /** Lets JSON drop functions and the extra fields of a collection, and convert typed arrays and invalid dates. */
  readonly isLenient?: boolean;
  /** The additional checks for a state machine's state. Its `in…` methods stop the walk as `lossIn…` do. */
  readonly changes?: StateChanges | undefined;
}

/** Like `checkJson`, but returns the format level that the value needs. @throws GrpError VALUE_NOT_JSON */
export function checkedLevel(value: unknown, format: Format): number {
  const walk = newWalk(format);
  let loss: string | undefined;
  try {
    loss = lossIn(value, walk, 0);
  } catch (cause) {
    throw notJson(value, cause); // a getter or `toJSON` has failed
  }
  if (loss === undefined) return walk.needed;
  throw notJson(value, new TypeError(lossText(loss, walk)), format.changes === undefined ? messageHint : stateHint);
}

/**
 * Checks the state of a Raft group that does not use format levels, before `jsonCodec` encodes it as a snapshot.
 * @throws GrpError VALUE_NOT_JSON
 */
export function checkPlainState(state: unknown, { isExport = false }: { readonly isExport?: boolean } = {}): void {
  checkedLevel(state, { level: 1, changes: new StateChanges({ areRows: isExport }) });
}

function newWalk({ level, isLenient = false, changes }: Format): Walk {
  return { level, isLenient, changes, needed: 1, path: [], deep: undefined };
}

/** Says where the walk has stopped and why, such as "users.3.tags is a Set". A long path is truncated. */
function lossText(loss: string, walk: Walk): string {
  const path = walk.path.toReversed().slice(0, 8).join('.').slice(0, 200);
  return `${path === '' ? 'it' : path} is ${loss}`;
}

/** The state of one traversal of a value. */
interface Walk extends Required<Format> {
  /** The highest format level that any part visited so far needs. */
  needed: number;
  /** The path to the value at which the walk has stopped, with the innermost key first. */
  readonly path: (string | number)[];
  /** The ancestors of the current value that are at `cycleDepth` or deeper, for detecting cycles. */
  deep: Set<object> | undefined;
}

/**
 * Cycle detection starts at this depth. Most values are shallower and avoid its cost, but every cycle gets this deep.
 */
const cycleDepth = 32;

/**
 * Describes the first part of the value that would be lost, or returns undefined if there is none. Avoid
 * adding function calls to this recursion: each extra stack frame reduces the nesting depth that can be checked.
 */
function lossIn(original: unknown, walk: Walk, depth: number): string | undefined {
  let value = original;
  if ((typeof value === 'object' && value !== null) || typeof value === 'bigint') {
    const { toJSON } = value as { readonly toJSON?: unknown };
    if (typeof toJSON === 'function') {
      const change = walk.changes?.inConverted(value as object);
      // The `toJSON` of a `Buffer` only lists its bytes, so there is nothing to check in the result.
      if (change !== undefined || (walk.changes === undefined && ArrayBuffer.isView(value))) return change;
      value = toJSON.call(value, '');
      if (value === null && tagOf(original) === 'Date') return unlessLenient('an invalid Date', walk);
    }
  }

  if (typeof value !== 'object') return lossInPrimitive(value, walk, depth);
  if (value === null) return undefined;
  if (depth < cycleDepth) return lossInObject(value, walk, depth + 1);

  const deep = (walk.deep ??= new Set());
  if (deep.has(value)) return 'part of a circular structure';
  deep.add(value);
  const loss = lossInObject(value, walk, depth + 1);
  deep.delete(value);
  return loss;
}

/** Checks a value that is not an object. A function at depth 0 is always a loss, because nothing else would remain. */
function lossInPrimitive(value: unknown, walk: Walk, depth: number): string | undefined {
  if (typeof value === 'number') return Number.isFinite(value) ? undefined : requireLevel(String(value), walk);
  if (typeof value === 'function') return depth === 0 ? 'a function' : unlessLenient('a function', walk);
  if (typeof value === 'symbol') return 'a symbol';
  return typeof value === 'bigint' ? requireLevel('a BigInt', walk) : undefined;
}

function lossInObject(value: object, walk: Walk, depth: number): string | undefined {
  const change = walk.changes?.inObject(value);
  if (change !== undefined) return change;
  if (Array.isArray(value)) return lossInItems(value, walk, depth);
  if (isTypedArray(value)) return lossInTypedArray(value, walk, depth);

  const keys = Object.keys(value);
  if (isInstance(value)) {
    const tag = tagOf(value);
    if (tag === 'Map' || tag === 'Set') return lossInCollection(value as Set<unknown>, keys, walk, depth);
    if (tag === 'Number' || tag === 'String' || tag === 'Boolean') return lossIn(value.valueOf(), walk, depth);
    const hidden = hiddenContent(value, keys, walk);
    if (hidden !== undefined) return hidden;
  } else if (keys.length === 0 && isIterable(value)) {
    return 'an iterable';
  }
  const changedField = walk.changes?.inFields(value, keys);
  if (changedField !== undefined) return changedField;

  for (const key of keys) {
    const loss = lossIn((value as Record<string, unknown>)[key], walk, depth);
    if (loss === undefined) continue;
    walk.path.push(key);
    return loss;
  }
  return undefined;
}

/** Whether the object is an instance of a class, as opposed to a plain object. */
function isInstance(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  // Under Jest, a plain object can have the `Object.prototype` of another realm.
  return prototype !== Object.prototype && prototype !== null && Object.getPrototypeOf(prototype) !== null;
}

/**
 * Describes an instance that keeps its content where JSON cannot see it, such as an `Error`, a promise, or an object
 * with only private fields.
 */
function hiddenContent(value: object, keys: readonly string[], walk: Walk): string | undefined {
  const tag = tagOf(value);
  const name = (tag === 'Object' && value.constructor?.name) || tag;
  if (tag === 'Error' || tag === 'DataView' || isThenable(value)) return `an object of the class ${name}`;
  if (keys.length > 0) return undefined;

  const prototype = Object.getPrototypeOf(value) as object;
  // `keys` is empty, so any own key is a symbol or is not enumerable. A tag other than `Object` names a special class.
  const hasNonJsonContent = tag !== 'Object' || Reflect.ownKeys(value).length > 0 || isIterable(value);
  const isHidden =
    hasNonJsonContent || isBuiltInOrHasPrivateFields(prototype) || (!walk.isLenient && offersFields(prototype));
  return isHidden ? `an object of the class ${name}` : undefined;
}

/** Whether objects inherit a field or a getter from this prototype, for example one that reads from a `WeakMap`. */
function offersFields(prototype: object): boolean {
  const parent = Object.getPrototypeOf(prototype) as object | null;
  if (parent === null) return false;
  const properties = Object.values(Object.getOwnPropertyDescriptors(prototype));
  const isField = (property: PropertyDescriptor): boolean =>
    property.get !== undefined || (property.enumerable === true && typeof property.value !== 'function');
  return properties.some(isField) || offersFields(parent);
}

function lossInTypedArray(array: TypedArray, walk: Walk, depth: number): string | undefined {
  const what = `a ${typeNameOf(array)}`;
  if (walk.level < typedArrayLevel) return unlessLenient(what, walk);
  return requireLevel(what, walk, typedArrayLevel) ?? lossIn(fieldsOfArray(array), walk, depth);
}

/** Checks a `Map` or a `Set`. `field` is its first own property, if any, which the extended format would drop. */
function lossInCollection(
  items: Iterable<unknown>,
  [field]: readonly string[],
  walk: Walk,
  depth: number,
): string | undefined {
  const what = `a ${tagOf(items)}`;
  return (
    requireLevel(what, walk) ??
    (field === undefined ? undefined : unlessLenient(`${what} with the field ${field}`, walk)) ??
    lossInEntries(items, tagOf(items) === 'Map', walk, depth)
  );
}

/** Checks the entries of a `Map` or a `Set`. Unlike in an array, the extended format preserves `undefined` here. */
function lossInEntries(entries: Iterable<unknown>, arePairs: boolean, walk: Walk, depth: number): string | undefined {
  let index = 0;
  for (const entry of entries) {
    const [key, item] = arePairs ? (entry as readonly [unknown, unknown]) : [undefined, entry];
    const loss = lossIn(key, walk, depth) ?? lossIn(item, walk, depth);
    if (loss !== undefined) {
      walk.path.push(typeof key === 'string' || typeof key === 'number' ? key : index);
      return loss;
    }
    index++;
  }
  return undefined;
}

/** Returns the source code of the prototype's class. Private fields are invisible to reflection, but appear there. */
function sourceOf(prototype: object): string {
  const constructor: unknown = Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value;
  return typeof constructor === 'function' ? Function.prototype.toString.call(constructor) : '';
}

/** Matches the use of a private field, including the forms that TypeScript, esbuild, Babel and SWC compile it to. */
const privateField = /\bthis\.#[\w$]+(?![\w$(])|__privateGet|classPrivateField|class_private_field/;
const hidesContent = new WeakMap<object, boolean>();

/** Whether the class with this prototype, or one that it extends, is built in or has private fields. */
function isBuiltInOrHasPrivateFields(prototype: object): boolean {
  const parent = Object.getPrototypeOf(prototype) as object | null;
  if (parent === null) return false;
  let hides = hidesContent.get(prototype);
  if (hides === undefined) {
    const source = sourceOf(prototype);
    hides = privateField.test(source) || /\[native code\]\s*\}$/.test(source) || isBuiltInOrHasPrivateFields(parent);
    hidesContent.set(prototype, hides);
  }
  return hides;
}

function isIterable(value: object): boolean {
  return Symbol.iterator in value || Symbol.asyncIterator in value;
}

function lossInItems(items: readonly unknown[], walk: Walk, depth: number): string | undefined {
  for (let index = 0; index < items.length; index++) {
    // With `items[index]`, V8 may convert an array of floats to boxed numbers, which triples the memory of a state for
    // as long as it lives. `Reflect.get` avoids that.
    const item: unknown = walk.level === 1 ? items[index] : Reflect.get(items, index);
    const isHole = item === undefined && walk.changes !== undefined;
    const loss = isHole ? 'a hole or undefined in an array' : lossIn(item, walk, depth);
    if (loss === undefined) continue;
    walk.path.push(index);
    return loss;
  }
  return undefined;
}

function unlessLenient(what: string, walk: Walk): string | undefined {
  return walk.isLenient ? undefined : what;
}

/** Records that the value needs `level`. Returns `what` to stop the walk if that level is too high. */
function requireLevel(what: string, walk: Walk, level = extendedLevel): string | undefined {
  walk.needed = Math.max(walk.needed, level);
  return level > walk.level ? what : undefined;
}

const messageHint = 'Send plain objects, lists, texts and numbers, or give a codec of your own.';
const stateHint =
  'Give each class in the state a method toJSON, and rebuild its instances in restore. Otherwise, keep only plain data in the state, with each object in one place, or give a codec of your own. Plain data has a number for a Date, a Uint8Array for a Buffer, and a Map for an object without a prototype.';

function notJson(value: unknown, cause: unknown, hint = messageHint): GrpError {
  const why = `: ${causeText(cause).split('\n', 1)[0] ?? ''}`;
  return new GrpError({
    code: 'VALUE_NOT_JSON',
    kind: 'usage',
    message: `A value of the type ${typeof value} cannot be written as JSON${why}.`,
    hint,
    cause,
  });
}
