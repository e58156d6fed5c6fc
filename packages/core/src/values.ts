import { checkValue, is, tagOf } from './edge/checks.ts';
import { causeText, GrpError } from './errors.ts';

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

const problems: Readonly<Record<string, string>> = {
  ENOENT: 'there is no such file or folder',
  EACCES: 'permission denied',
  EPERM: 'permission denied',
  EISDIR: 'it is a folder',
  ENOTDIR: 'a part of the path is not a folder',
  EROFS: 'the file system is read-only',
  ENOSPC: 'the disk is full',
  EDQUOT: 'the quota is used up',
  ENAMETOOLONG: 'the name is too long',
  EADDRNOTAVAIL: 'this host has no such address',
  ENOTFOUND: 'the name is unknown',
};

/** The reason why a call of the operating system has failed, in a few words for people. */
export function problemOf(cause: unknown): string {
  const code = systemErrorCode(cause);
  return problems[code ?? ''] ?? code ?? (isRecord(cause) ? causeText(cause) : 'unknown');
}

/** For `catch` after a read: the file or folder does not exist. Other errors are thrown again. */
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
 * and an instance of a class a plain object. It refuses what JSON would lose, such as a `Map`, a `bigint`, a function or
 * `NaN`: use another codec for these.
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

/** As `JSON.stringify`. @throws GrpError VALUE_NOT_JSON */
export function jsonText(value: unknown, replacer?: (key: string, value: unknown) => unknown): string {
  let text: string | undefined;
  try {
    text = JSON.stringify(value, replacer);
  } catch (cause) {
    throw notJson(value, cause);
  }
  if (text === undefined) throw notJson(value, new TypeError('its toJSON returns nothing'));
  return text;
}

/**
 * Looks for the parts of a value that JSON would lose without an error.
 * @param isExtended the caller can write a `Map`, a `Set` and a `bigint`
 * @returns whether the value has one of these
 * @throws GrpError VALUE_NOT_JSON
 */
export function checkJson(value: unknown, isExtended = false): boolean {
  const walk: Walk = { isExtended, hasExtension: false, path: [], deep: undefined };
  let loss: string | undefined;
  try {
    loss = lossIn(value, walk, 0);
  } catch (cause) {
    throw notJson(value, cause); // a getter or `toJSON` has failed
  }
  if (loss === undefined) return walk.hasExtension;
  const path = walk.path.toReversed().slice(0, 8).join('.').slice(0, 200);
  throw notJson(value, new TypeError(`${path === '' ? 'it' : path} is ${loss}`));
}

interface Walk {
  readonly isExtended: boolean;
  hasExtension: boolean;
  /** Where the loss is, the innermost key first. */
  readonly path: (string | number)[];
  /** The objects around the current one, from `cycleDepth` on. */
  deep: Set<object> | undefined;
}

/** Most values are less deep, and need no search for cycles. */
const cycleDepth = 32;

/** Describes the first part that would be lost. */
function lossIn(given: unknown, walk: Walk, depth: number): string | undefined {
  let value = given;
  if ((typeof value === 'object' && value !== null) || typeof value === 'bigint') {
    const { toJSON } = value as { readonly toJSON?: unknown };
    if (typeof toJSON === 'function') {
      if (ArrayBuffer.isView(value)) return undefined;
      value = toJSON.call(value, '');
      if (value === null && tagOf(given) === 'Date') return 'an invalid Date';
    }
  }
  if (typeof value === 'number') return Number.isFinite(value) ? undefined : String(value);
  if (typeof value === 'function' || typeof value === 'symbol') return `a ${typeof value}`;
  if (typeof value === 'bigint') return extension('a BigInt', walk);
  if (typeof value !== 'object' || value === null) return undefined;
  if (depth < cycleDepth) return lossInObject(value, walk, depth + 1);
  const deep = (walk.deep ??= new Set());
  if (deep.has(value)) return 'part of a circular structure';
  deep.add(value);
  const loss = lossInObject(value, walk, depth + 1);
  deep.delete(value);
  return loss;
}

function lossInObject(value: object, walk: Walk, depth: number): string | undefined {
  if (Array.isArray(value)) return lossInItems(value, walk, depth);
  const keys = Object.keys(value);
  const prototype: unknown = Object.getPrototypeOf(value);
  // Under Jest, a plain object can have the `Object.prototype` of another realm.
  if (prototype !== Object.prototype && prototype !== null && Object.getPrototypeOf(prototype) !== null) {
    const tag = tagOf(value);
    if (tag === 'Map' || tag === 'Set')
      return extension(`a ${tag}`, walk) ?? lossInItems([...(value as Set<unknown>)], walk, depth);
    if (tag === 'Number' || tag === 'String' || tag === 'Boolean') return lossIn(value.valueOf(), walk, depth);
    // An instance without fields has its content elsewhere: a promise, a generator, a class with private fields.
    if (keys.length === 0 || tag === 'Error' || tag === 'Promise' || ArrayBuffer.isView(value))
      return `an object of the class ${(tag === 'Object' && value.constructor?.name) || tag}`;
  } else if (keys.length === 0 && (Symbol.iterator in value || Symbol.asyncIterator in value)) return 'an iterable';
  for (const key of keys) {
    const loss = lossIn((value as Record<string, unknown>)[key], walk, depth);
    if (loss === undefined) continue;
    walk.path.push(key);
    return loss;
  }
  return undefined;
}

function lossInItems(items: readonly unknown[], walk: Walk, depth: number): string | undefined {
  for (let index = 0; index < items.length; index++) {
    const loss = lossIn(items[index], walk, depth);
    if (loss === undefined) continue;
    walk.path.push(index);
    return loss;
  }
  return undefined;
}

function extension(what: string, walk: Walk): string | undefined {
  walk.hasExtension = true;
  return walk.isExtended ? undefined : what;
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
