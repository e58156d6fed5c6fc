// Serializes an application's state for Raft snapshots and for state transfers in multicast groups. The format is JSON,
// extended with types that JSON lacks.
//
// Each extension needs a "format level", which determines the releases that can read the result:
// - Level 1 is plain JSON, without a header.
// - Level 4 (`extendedLevel`) adds `Map`, `Set`, `bigint`, `NaN` and `Infinity`.
// - Level 6 (`typedArrayLevel`) adds typed arrays.
//
// Levels 4 and 6 start with `magic` and one byte for the level. In the JSON that follows, strings that start with `$`
// stand for the extra types. `$map`, `$set`, `$typed` and `$undefined` are called "markers":
//
//     ["$map", key, value, …]    ["$set", item, …]    ["$typed", "Uint16Array", "AQACAQ=="]
//     "$n123" (a bigint)         "$fNaN" (a number)   "$undefined"
//
// A typed array has its bytes in base64, and an object as a fourth item if it has properties besides its elements.
// An ordinary string that starts with `$` is escaped with a second `$`. The format is specified in raft's PROTOCOL.md.
import { tagOf } from '../edge/checks.ts';
import { arrayOfBytes, bytesOfArray, fieldsOfArray, isTypedArray, typeNameOf } from '../edge/typed-arrays.ts';
import { StateChanges } from '../state-changes.ts';
import { checkedLevel, extendedLevel, jsonText, typedArrayLevel } from '../values.ts';
import { joined } from './bytes.ts';

/** The magic bytes of the extended formats. They cannot be mistaken for JSON, because 0xFF never occurs in UTF-8. */
const magic = Uint8Array.from('\u00ffgrp-state', (letter) => letter.charCodeAt(0));
/** In memory, the markers of the format are symbols, so that they cannot be confused with the strings of the state. */
const marks = {
  map: Symbol('$map'),
  set: Symbol('$set'),
  typed: Symbol('$typed'),
  undefined: Symbol('$undefined'),
} as const;

/** An encoded state, and the format level that is needed to read it. */
interface EncodedState {
  readonly bytes: Uint8Array;
  readonly level: number;
}

/**
 * Encodes a state in the oldest format that can hold it. Throws if the state would not come back as it is.
 * @param level the format level of the previous snapshot. The result does not fall back to an older format than that.
 * @param isExport the value holds rows exported from a database, which may share objects and lack a prototype
 * @throws GrpError VALUE_NOT_JSON
 */
export function encodeState(
  state: unknown,
  level = 1,
  { isExport = false }: { readonly isExport?: boolean } = {},
): EncodedState {
  const needed = checkedLevel(state, { level: typedArrayLevel, changes: new StateChanges({ areRows: isExport }) });
  return encodeAt(state, Math.max(needed, stateLevelAt(level)));
}

/**
 * Encodes a state in a format of at most level 4. Initial states and the digests of gms depend on exactly these bytes.
 * Unlike `encodeState`, this accepts instances of classes and shared objects. With `isQuiet`, it also drops functions,
 * and writes a typed array as a plain object.
 * @throws GrpError VALUE_NOT_JSON
 */
export function encodeOlderState(
  state: unknown,
  { isQuiet = false }: { readonly isQuiet?: boolean } = {},
): EncodedState {
  return encodeAt(state, checkedLevel(state, { level: extendedLevel, isLenient: isQuiet }));
}

/** Rounds a format level down to 1, 4 or 6, because the other levels did not change how states are encoded. */
export function stateLevelAt(level: number): number {
  return [typedArrayLevel, extendedLevel].find((known) => known <= level) ?? 1;
}

function encodeAt(state: unknown, level: number): EncodedState {
  const encoder = new TextEncoder();
  if (level === 1) return { bytes: encoder.encode(state === undefined ? '' : jsonText(state)), level };
  const text = jsonText(marked(state), level === typedArrayLevel ? replaceWithTypedArrays : replace);
  return { bytes: joined([magic, Uint8Array.of(level), encoder.encode(text)]), level };
}

/** Decodes the result of `encodeState`. Throws if it is malformed or has the format of a newer release. */
export function decodeState(bytes: Uint8Array): { readonly state: unknown; readonly level: number } {
  const level = levelOfState(bytes);
  if (level === 1) return { state: bytes.length === 0 ? undefined : parse(bytes), level };
  // This release writes only the levels that `stateLevelAt` returns, so it does not know the format of any other.
  if (level !== stateLevelAt(level)) throw new Error(`the snapshot has the format level ${level}, of a newer release`);
  return { state: revive(parse(bytes.subarray(magic.length + 1))), level };
}

/** This is a separate function so that the JSON text, which may be huge, can be garbage collected once it is parsed. */
function parse(bytes: Uint8Array): unknown {
  return JSON.parse(longText(bytes));
}

/**
 * The maximum length of a string in V8. Node.js 20 refuses to decode more bytes than this in one call, even if they
 * would result in fewer characters.
 */
const decodedBytesMax = 2 ** 29 - 24;

/** Decodes UTF-8, in several pieces if the input is too long for one call of the decoder. */
export function longText(bytes: Uint8Array, bytesMax = decodedBytesMax): string {
  const decoder = new TextDecoder('utf-8', { fatal: true });
  if (bytes.length <= bytesMax) return decoder.decode(bytes);

  const pieceBytes = Math.ceil(bytesMax / 16);
  let text = '';
  for (let at = 0; at < bytes.length; at += pieceBytes) {
    text += decoder.decode(bytes.subarray(at, at + pieceBytes), { stream: true });
  }
  return text + decoder.decode();
}

/**
 * Returns the format level of the result of `encodeState`. Returns 1 for any bytes that lack the header, and the
 * invalid level 0 if they end before the byte for the level.
 */
export function levelOfState(bytes: Uint8Array): number {
  return magic.every((byte, at) => bytes[at] === byte) ? (bytes[magic.length] ?? 0) : 1;
}

/** Replaces `undefined` with its marker, so that it survives in a `Map`, in a `Set` or as the whole state. */
function marked(item: unknown): unknown {
  return item === undefined ? marks.undefined : item;
}

/** The `JSON.stringify` replacer for level 4. */
function replace(_key: string, value: unknown): unknown {
  if (typeof value === 'string') return value.startsWith('$') ? `$${value}` : value;
  if (typeof value === 'bigint') return `$n${value}`;
  if (typeof value === 'number') return Number.isFinite(value) ? value : `$f${value}`;
  if (typeof value === 'symbol') return value.description; // a marker, since `checkedLevel` refuses other symbols
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  const tag = tagOf(value);
  if (tag === 'String' || tag === 'Number') return replace('', value.valueOf());
  if (tag === 'Set') return [marks.set, ...Array.from(value as Set<unknown>, marked)];
  if (tag !== 'Map') return value;
  const items: unknown[] = [marks.map];
  for (const [key, item] of value as Map<unknown, unknown>) items.push(marked(key), marked(item));
  return items;
}

/** The `JSON.stringify` replacer for level 6. */
function replaceWithTypedArrays(key: string, value: unknown): unknown {
  if (!isTypedArray(value)) return replace(key, value);
  const fields = fieldsOfArray(value);
  return [marks.typed, typeNameOf(value), base64Of(bytesOfArray(value)), ...(fields === undefined ? [] : [fields])];
}

/** A multiple of 3, so that only the last slice has padding. */
const sliceBytes = 6_144;

/** Encodes standard base64 in slices. `toBase64` is not used because it needs thirty times the memory of its input. */
function base64Of(bytes: Uint8Array): string {
  let text = '';
  for (let at = 0; at < bytes.length; at += sliceBytes) {
    text += btoa(Reflect.apply(String.fromCharCode, undefined, bytes.subarray(at, at + sliceBytes)) as string);
  }
  return text;
}

function reviveTypedArray([, name, text, fields = {}]: readonly unknown[]): unknown {
  const binary = atob(text as string);
  const bytes = new Uint8Array(binary.length);
  for (let at = 0; at < bytes.length; at++) bytes[at] = binary.charCodeAt(at);
  return Object.defineProperties(arrayOfBytes(name as string, bytes), Object.getOwnPropertyDescriptors(fields));
}

/** An array or object that `revive` is working through. The items before position `at` are done. */
interface Container {
  readonly items: Record<string | number, unknown>;
  /** The keys of an object, or undefined for an array. */
  readonly keys: readonly string[] | undefined;
  readonly length: number;
  at: number;
}

/**
 * Turns the markers in parsed JSON back into the values that they stand for. It works in place, from the inside out,
 * with an explicit stack instead of recursion.
 *
 * A reviver function for `JSON.parse` could not read every state that can be written. It overflows the stack at half
 * the nesting depth that the encoder can handle, and on Node.js 24 it needs several times the memory of the state.
 */
function revive(parsed: unknown): unknown {
  const outer: Container[] = [];
  // Wrap the root in an array, so that it can be replaced like any other item.
  let current = containerOf([parsed]);
  for (;;) {
    const inner = reviveUntilObject(current);
    if (inner !== undefined) {
      outer.push(current);
      current = containerOf(inner);
      continue;
    }

    // All items of `current` are revived. Convert it if it starts with a marker, and continue in its parent.
    const parent = outer.pop();
    if (parent === undefined) return current.items[0];
    if (Array.isArray(current.items)) parent.items[currentKey(parent)] = reviveList(current.items);
    parent.at++;
    current = parent;
  }
}

function containerOf(value: object): Container {
  const keys = Array.isArray(value) ? undefined : Object.keys(value);
  return { items: value as Container['items'], keys, length: (keys ?? (value as unknown[])).length, at: 0 };
}

function currentKey({ keys, at }: Container): string | number {
  return keys?.[at] ?? at;
}

/**
 * Revives the strings in a container until it reaches a nested array or object, and returns that. Returns undefined at
 * the end of the container.
 */
function reviveUntilObject(container: Container): object | undefined {
  for (; container.at < container.length; container.at++) {
    const key = currentKey(container);
    // Reading `items[key]` may make V8 convert an array of floats to boxed numbers, which triples its size.
    const item: unknown = Reflect.get(container.items, key);
    if (typeof item === 'object' && item !== null) return item;
    if (typeof item === 'string' && item.startsWith('$')) container.items[key] = reviveString(item);
  }
  return undefined;
}

/** Decodes a string that starts with `$`. The marker of a collection becomes its symbol, for `reviveList` to find. */
function reviveString(value: string): unknown {
  if (value[1] === '$') return value.slice(1);
  if (value[1] === 'n') return BigInt(value.slice(2));
  if (value[1] === 'f') return Number(value.slice(2));
  return value === '$undefined' ? undefined : marks[value.slice(1) as keyof typeof marks];
}

/** Converts an array that starts with a marker to a `Map`, `Set` or typed array. Returns other arrays as they are. */
function reviveList(list: readonly unknown[]): unknown {
  const mark: unknown = Reflect.get(list, 0);
  if (mark === marks.typed) return reviveTypedArray(list);
  if (mark === marks.set) return new Set(list.slice(1));
  if (mark !== marks.map) return list;
  const map = new Map<unknown, unknown>();
  for (let at = 1; at < list.length; at += 2) map.set(list[at], list[at + 1]);
  return map;
}
