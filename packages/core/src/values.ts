import { checkValue, is, tagOf } from './edge/checks.ts';
import { edgeError } from './edge/errors.ts';
import { callNow, isFirstWarning, isThenable, warn, warned } from './edge/guard.ts';
import { fieldsOfArray, isTypedArray, typeNameOf, type TypedArray } from './edge/typed-arrays.ts';
import { causeText, GrpError } from './errors.ts';
import { StateChanges } from './state-changes.ts';

/** True for an object that is not an array, such as a parsed JSON object. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/**
 * The object in a JSON text, or in the UTF-8 bytes of one. Undefined: the text is invalid, or it has another kind of
 * value.
 */
export function parseRecord(json: string | Uint8Array): Record<string, unknown> | undefined {
  try {
    const value: unknown = JSON.parse(typeof json === 'string' ? json : decoder.decode(json));
    return isRecord(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

/** The operating system's code of an error, such as `ENOENT`. */
export function systemErrorCode(cause: unknown): string | undefined {
  const code = isRecord(cause) ? cause['code'] : undefined; // under Jest, such an error is no instance of `Error`
  return typeof code === 'string' ? code : undefined;
}

/** A format: nodes of all releases recognize the refusal of a peer by this text. */
export const diskFullText = 'the disk is full';

const problems: Readonly<Record<string, string>> = {
  ENOENT: 'there is no such file or directory',
  EACCES: 'permission denied',
  EPERM: 'permission denied',
  EISDIR: 'it is a directory',
  ENOTDIR: 'a part of the path is not a directory',
  EROFS: 'the file system is read-only',
  ENOSPC: diskFullText,
  EDQUOT: 'the quota is used up',
  ENAMETOOLONG: 'the name is too long',
  EADDRNOTAVAIL: 'this host has no such address',
  ERR_ACCESS_DENIED: 'the permission model of Node.js (--permission) forbids it',
  ENOTFOUND: 'the name is unknown',
};

/** The reason why a call of the operating system has failed, in a few words for people. */
export function problemOf(cause: unknown): string {
  const code = systemErrorCode(cause);
  return problems[code ?? ''] ?? code ?? (isRecord(cause) ? causeText(cause) : 'unknown');
}

/** For `catch` after a read: the file or directory does not exist. Other errors are thrown again. */
export function unlessMissing(cause: unknown): undefined {
  if (systemErrorCode(cause) !== 'ENOENT') throw cause;
  return undefined;
}

/**
 * Returns the fields without those that are `undefined`, so that they do not replace defaults or appear in a document.
 */
export function defined<const T extends object>(fields: T): { -readonly [K in keyof T]?: Exclude<T[K], undefined> } {
  const kept = Object.entries(fields).filter(([, value]) => value !== undefined);
  return Object.fromEntries(kept) as { [K in keyof T]?: Exclude<T[K], undefined> };
}

/** Converts values to bytes and back. You can pass the modules of msgpack and cbor directly. */
export interface Codec {
  encode(value: unknown): Uint8Array;
  /** Throws if the bytes are invalid. */
  decode(bytes: Uint8Array): unknown;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true });

/**
 * Converts values to JSON. `undefined` becomes no bytes, a value with `toJSON` (a `Date`, a `Buffer`) what that returns,
 * and an instance of a class a plain object. A `NaN` field becomes `null` and a method is left out, with one warning. It refuses
 * data that JSON would lose, such as a `Map` or a `bigint`: use another codec for these.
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
 * Calls a program's codec with a copy of the bytes. A codec may return views of its input, as that of `node:v8` does.
 * Through them, the program would change a message that grp still has to send.
 */
export function decodeCopy(bytes: Uint8Array, codec: Codec): unknown {
  const own = codec === jsonCodec ? bytes : Uint8Array.prototype.slice.call(bytes); // a Buffer stays a Buffer
  return callNow('codec.decode', () => codec.decode(own));
}

/** As `JSON.stringify`. @throws GrpError VALUE_NOT_JSON */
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

/**
 * Looks for the parts of a value that JSON would lose without an error. It warns of those that JSON only changes.
 * @param isExtended the caller can write a `Map`, a `Set`, a `bigint`, `NaN` and `Infinity`
 * @returns whether the value has one of these
 * @throws GrpError VALUE_NOT_JSON
 */
export function checkJson(value: unknown, isExtended = false): boolean {
  return checkedLevel(value, { level: isExtended ? extendedLevel : 1 }) > 1;
}

/** The format level of snapshots with a `Map`, a `Set`, a `bigint`, `NaN` or `Infinity`. */
export const extendedLevel = 4;
/** The format level of snapshots with a typed array. */
export const typedArrayLevel = 6;

/** What the caller of a check can write. */
interface Format {
  /** The newest format level; 1 is plain JSON. */
  readonly level: number;
  /** Nobody restores the result, so a change needs no warning. */
  readonly isQuiet?: boolean;
  /** Only for a state. */
  readonly changes?: StateChanges | undefined;
}

/** As `checkJson`, but returns the format level that the value needs. @throws GrpError VALUE_NOT_JSON */
export function checkedLevel(value: unknown, format: Format): number {
  const walk = newWalk(format, format.level + 1);
  let loss: string | undefined;
  try {
    loss = lossIn(value, walk, 0);
  } catch (cause) {
    throw notJson(value, cause); // a getter or `toJSON` has failed
  }
  if (loss === undefined) {
    format.changes?.warn();
    return walk.needed;
  }
  if (format.changes?.noteStop(lossText(loss, walk)) === true) return checkedLevel(value, format);

  const error = notJson(value, new TypeError(lossText(loss, walk)));
  if (walk.change === undefined) throw error;
  // Once for each kind of change, because the paths may contain ids.
  if (isFirstWarning(changes[walk.change])) warn(error, changes[walk.change]);
  return checkedLevel(value, format);
}

/**
 * For the snapshot of a group without format levels. It refuses private fields, which `jsonCodec` would leave out, so that
 * Raft keeps its log.
 * @throws GrpError VALUE_NOT_JSON
 */
export function checkPlainState(state: unknown): void {
  checkedLevel(state, { level: typedArrayLevel, isQuiet: true, changes: new StateChanges() });
}

/** Names the first part of a checked state that needs this format level. It warns once for each level. */
export function warnOfLevel(state: unknown, level: number): void {
  if (!isFirstWarning(`VALUE_RAISES_LEVEL ${level}`)) return;
  const walk = newWalk({ level }, level);
  const value = lossText(lossIn(state, walk, 0), walk);
  const release = level === extendedLevel ? '0.1.0' : '0.3.0';
  const error = edgeError('VALUE_RAISES_LEVEL', { context: { level, value, release } });
  warn(error, error.hint);
}

function newWalk(format: Format, stopsAt: number): Walk {
  const { level, isQuiet = false } = format;
  return { level, isQuiet, changes: format.changes, stopsAt, needed: 1, path: [], deep: undefined, change: undefined };
}

function lossText(loss: string | undefined, walk: Walk): string {
  const path = walk.path.toReversed().slice(0, 8).join('.').slice(0, 200);
  return `${path === '' ? 'it' : path} is ${loss}`;
}

/** What JSON does visibly, and released programs rely on. */
const changes = {
  null: 'JSON writes null for such values.',
  function: 'JSON leaves functions out.',
  array: 'JSON writes such arrays as objects.',
  fields: 'Only its entries are kept.',
} as const;
type Change = keyof typeof changes;

interface Walk extends Required<Format> {
  /** The walk ends at the first part that needs this level or a higher one. */
  readonly stopsAt: number;
  /** The level that the parts so far need. */
  needed: number;
  /** Where the loss is, the innermost key first. */
  readonly path: (string | number)[];
  /** The objects around the current one, from `cycleDepth` on. */
  deep: Set<object> | undefined;
  /** The walk has stopped for a warning, not for a loss. */
  change: Change | undefined;
}

/** Most values are less deep, and need no search for cycles. */
const cycleDepth = 32;

/** Describes the first part that would be lost. Each further call in this recursion would lower the depth that it accepts. */
function lossIn(given: unknown, walk: Walk, depth: number): string | undefined {
  let value = given;
  if ((typeof value === 'object' && value !== null) || typeof value === 'bigint') {
    const { toJSON } = value as { readonly toJSON?: unknown };
    if (typeof toJSON === 'function') {
      const change = walk.changes?.inConverted(value as object);
      if (change !== undefined || ArrayBuffer.isView(value)) return change;
      value = toJSON.call(value, '');
      if (value === null && tagOf(given) === 'Date') return changed('an invalid Date', 'null', walk);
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

/** At depth 0, a change is a loss, because nothing of the value would arrive. */
function lossInPrimitive(value: unknown, walk: Walk, depth: number): string | undefined {
  if (typeof value === 'number') {
    if (Number.isFinite(value)) return undefined;
    if (walk.level >= extendedLevel) return extension(String(value), walk);
    return depth === 0 ? String(value) : changed(String(value), 'null', walk);
  }
  if (typeof value === 'function') return depth === 0 ? 'a function' : changed('a function', 'function', walk);
  if (typeof value === 'symbol') return 'a symbol';
  return typeof value === 'bigint' ? extension('a BigInt', walk) : undefined;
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

  for (const key of keys) {
    const loss = lossIn((value as Record<string, unknown>)[key], walk, depth);
    if (loss === undefined) continue;
    walk.path.push(key);
    return loss;
  }
  return undefined;
}

function isInstance(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  // Under Jest, a plain object can have the `Object.prototype` of another realm.
  return prototype !== Object.prototype && prototype !== null && Object.getPrototypeOf(prototype) !== null;
}

/** Describes an instance whose content is not in its fields. It warns of one that only may have such content. */
function hiddenContent(value: object, keys: readonly string[], walk: Walk): string | undefined {
  const tag = tagOf(value);
  const name = (tag === 'Object' && value.constructor?.name) || tag;
  if (tag === 'Error' || tag === 'DataView' || isThenable(value)) return `an object of the class ${name}`;
  if (keys.length > 0) return undefined;

  const prototype = Object.getPrototypeOf(value) as object;
  const hasMore = tag !== 'Object' || Reflect.ownKeys(value).length > 0 || isIterable(value);
  if (hasMore || isHiding(prototype)) return `an object of the class ${name}`;
  if (walk.level >= typedArrayLevel && declaresPrivateFields(prototype)) {
    return `an object of the class ${name} with only private fields`;
  }
  warnOfEmpty(name);
  return undefined;
}

function lossInTypedArray(array: TypedArray, walk: Walk, depth: number): string | undefined {
  const what = `a ${typeNameOf(array)}`;
  if (walk.level < typedArrayLevel) return changed(what, 'array', walk);
  return extension(what, walk, typedArrayLevel) ?? lossIn(fieldsOfArray(array), walk, depth);
}

function lossInCollection(
  items: Iterable<unknown>,
  [field]: readonly string[],
  walk: Walk,
  depth: number,
): string | undefined {
  const what = `a ${tagOf(items)}`;
  return (
    extension(what, walk) ??
    (field === undefined ? undefined : changed(`${what} with the field ${field}`, 'fields', walk)) ??
    lossInEntries(items, tagOf(items) === 'Map', walk, depth)
  );
}

/** Unlike in an array, `undefined` survives here. */
function lossInEntries(entries: Iterable<unknown>, arePairs: boolean, walk: Walk, depth: number): string | undefined {
  let index = 0;
  for (const entry of entries) {
    const isPair = arePairs && Array.isArray(entry);
    const loss = isPair ? lossInEntries(entry, false, walk, depth + 1) : lossIn(entry, walk, depth);
    if (loss !== undefined) {
      walk.path.push(index);
      return loss;
    }
    index++;
  }
  return undefined;
}

const declaredField = /(?<=[{};\s])(?<!\bstatic\s+)#[\w$]+(?=\s*[=;}\n])/g;
const declaresFields = new WeakMap<object, boolean>();

/**
 * Also finds private fields that are not read through `this`, unlike `isHiding`. Only a snapshot is refused for them,
 * because Raft then keeps the data in its log.
 */
function declaresPrivateFields(prototype: object): boolean {
  const parent = Object.getPrototypeOf(prototype) as object | null;
  if (parent === null) return false;

  if (!declaresFields.has(prototype)) {
    const source = sourceOf(prototype);
    declaresFields.set(prototype, source.match(declaredField)?.some((name) => source.includes(`.${name}`)) ?? false);
  }
  return declaresFields.get(prototype) === true || declaresPrivateFields(parent);
}

function sourceOf(prototype: object): string {
  const made: unknown = Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value;
  return typeof made === 'function' ? Function.prototype.toString.call(made) : '';
}

/** A private field in the source of a class, also as TypeScript, esbuild, Babel and SWC write it for older runtimes. */
const privateField = /\bthis\.#[\w$]+(?![\w$(])|__privateGet|classPrivateField|class_private_field/;
const hidesContent = new WeakMap<object, boolean>();

/** Whether the class with this prototype, or one that it extends, is built in or has private fields. */
function isHiding(prototype: object): boolean {
  const parent = Object.getPrototypeOf(prototype) as object | null;
  if (parent === null) return false;
  let hides = hidesContent.get(prototype);
  if (hides === undefined) {
    const source = sourceOf(prototype);
    hides = privateField.test(source) || /\[native code\]\s*\}$/.test(source) || isHiding(parent);
    hidesContent.set(prototype, hides);
  }
  return hides;
}

const emptyClasses = new Set<string>();

function warnOfEmpty(name: string): void {
  if (emptyClasses.has(name)) return; // a state may have millions of instances, and an error is slow to make
  emptyClasses.add(name);
  const error = edgeError('VALUE_EMPTY', { context: { name } });
  warn(error, error.hint);
}

function isIterable(value: object): boolean {
  return Symbol.iterator in value || Symbol.asyncIterator in value;
}

function lossInItems(items: readonly unknown[], walk: Walk, depth: number): string | undefined {
  for (let index = 0; index < items.length; index++) {
    // With `items[index]`, V8 may box the floats of an array, which triples the memory of a state for as long as it lives.
    const item: unknown = walk.level === 1 ? items[index] : Reflect.get(items, index);
    const loss = item === undefined ? walk.changes?.inMissingItem() : lossIn(item, walk, depth);
    if (loss === undefined) continue;
    walk.path.push(index);
    return loss;
  }
  return undefined;
}

function changed(what: string, change: Change, walk: Walk): string | undefined {
  if (walk.isQuiet || warned.has(changes[change])) return undefined;
  walk.change = change;
  return what;
}

function extension(what: string, walk: Walk, level = extendedLevel): string | undefined {
  walk.needed = Math.max(walk.needed, level);
  return level >= walk.stopsAt ? what : undefined;
}

function notJson(value: unknown, cause: unknown): GrpError {
  const why = `: ${causeText(cause).split('\n', 1)[0] ?? ''}`;
  return new GrpError({
    code: 'VALUE_NOT_JSON',
    kind: 'usage',
    message: `A value of the type ${typeof value} cannot be written as JSON${why}.`,
    hint: 'Send plain objects, lists, texts and numbers, or give a codec of your own.',
    cause,
  });
}
