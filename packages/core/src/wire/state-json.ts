// A program's state in JSON. From format level 4 on, it can have a Map, a Set, a BigInt and NaN, and from level 6 on typed
// arrays: see raft's PROTOCOL.md.
import { tagOf } from '../edge/checks.ts';
import { arrayOfBytes, bytesOfArray, fieldsOfArray, isTypedArray, typeNameOf } from '../edge/typed-arrays.ts';
import { StateChanges } from '../state-changes.ts';
import { checkedLevel, extendedLevel, jsonText, typedArrayLevel, warnOfLevel } from '../values.ts';
import { joined } from './bytes.ts';

/** No JSON begins like this. The level follows. */
const head = Uint8Array.from('\u00ffgrp-state', (letter) => letter.charCodeAt(0));
const marks = {
  map: Symbol('$map'),
  set: Symbol('$set'),
  typed: Symbol('$typed'),
  undefined: Symbol('$undefined'),
} as const;

/** A state as bytes, and the format level that they need. */
interface EncodedState {
  readonly bytes: Uint8Array;
  readonly level: number;
}

/**
 * Uses the oldest format that can hold the state. With `isExport`, the value has rows of a database, whose prototypes and
 * identities mean nothing.
 * @param level the level of the last snapshot, which this one must keep
 * @param groupLevel the level of the Raft group. If the state raises it, a warning names the value.
 * @throws GrpError VALUE_NOT_JSON
 */
export function encodeState(
  state: unknown,
  level = 1,
  groupLevel = typedArrayLevel,
  { isExport = false }: { readonly isExport?: boolean } = {},
): EncodedState {
  const needed = checkedLevel(state, { level: typedArrayLevel, changes: isExport ? undefined : new StateChanges() });
  if (needed > groupLevel) warnOfLevel(state, needed);
  return encodeAt(state, Math.max(needed, stateLevelAt(level)));
}

/**
 * Accepts and writes a state exactly as release 0.3.0 does: a typed array becomes an object, with a warning.
 * @throws GrpError VALUE_NOT_JSON
 */
export function encodeOlderState(
  state: unknown,
  { isQuiet = false }: { readonly isQuiet?: boolean } = {},
): EncodedState {
  return encodeAt(state, checkedLevel(state, { level: extendedLevel, isQuiet }));
}

/** The level of the states in a group with this format level, because not every level has a format of states. */
export function stateLevelAt(level: number): number {
  return [typedArrayLevel, extendedLevel].find((known) => known <= level) ?? 1;
}

function encodeAt(state: unknown, level: number): EncodedState {
  const encoder = new TextEncoder();
  if (level === 1) return { bytes: encoder.encode(state === undefined ? '' : jsonText(state)), level };
  const text = jsonText(marked(state), level === typedArrayLevel ? replaceWithArrays : replace);
  return { bytes: joined([head, Uint8Array.of(level), encoder.encode(text)]), level };
}

/** Reads the result of `encodeState`. */
export function decodeState(bytes: Uint8Array): { readonly state: unknown; readonly level: number } {
  const level = levelOfState(bytes);
  if (level === 1) return { state: bytes.length === 0 ? undefined : parse(bytes), level };
  if (level !== stateLevelAt(level)) throw new Error(`the snapshot has the format level ${level}, of a newer release`);
  return { state: revive(parse(bytes.subarray(head.length + 1))), level };
}

/** A function of its own, so that the text is garbage afterwards. */
function parse(bytes: Uint8Array): unknown {
  return JSON.parse(longText(bytes));
}

/** The longest string of V8. Node.js 20 decodes no more bytes at once, even if they are fewer characters. */
const decodedBytesMax = 2 ** 29 - 24;

/** Decodes the UTF-8 of any string. */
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

/** The format level of the result of `encodeState`; 1 for all other bytes. */
export function levelOfState(bytes: Uint8Array): number {
  return head.every((byte, at) => bytes[at] === byte) ? (bytes[head.length] ?? 0) : 1;
}

function marked(item: unknown): unknown {
  return item === undefined ? marks.undefined : item;
}

function replace(_key: string, value: unknown): unknown {
  if (typeof value === 'string') return value.startsWith('$') ? `$${value}` : value;
  if (typeof value === 'bigint') return `$n${value}`;
  if (typeof value === 'number') return Number.isFinite(value) ? value : `$f${value}`;
  if (typeof value === 'symbol') return value.description; // `checkedLevel` has refused all but the marks
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  const tag = tagOf(value);
  if (tag === 'String' || tag === 'Number') return replace('', value.valueOf());
  if (tag === 'Set') return [marks.set, ...Array.from(value as Set<unknown>, marked)];
  if (tag !== 'Map') return value;
  const items: unknown[] = [marks.map];
  for (const [key, item] of value as Map<unknown, unknown>) items.push(marked(key), marked(item));
  return items;
}

function replaceWithArrays(key: string, value: unknown): unknown {
  if (!isTypedArray(value)) return replace(key, value);
  const fields = fieldsOfArray(value);
  return [marks.typed, typeNameOf(value), base64Of(bytesOfArray(value)), ...(fields === undefined ? [] : [fields])];
}

/** A multiple of 3, so that only the last slice has padding. */
const sliceBytes = 6_144;

/** In slices, because `toBase64` needs thirty times the memory of its bytes. */
function base64Of(bytes: Uint8Array): string {
  let text = '';
  for (let at = 0; at < bytes.length; at += sliceBytes) {
    text += btoa(Reflect.apply(String.fromCharCode, undefined, bytes.subarray(at, at + sliceBytes)) as string);
  }
  return text;
}

function reviveArray([, name, text, fields = {}]: readonly unknown[]): unknown {
  const binary = atob(text as string);
  const bytes = new Uint8Array(binary.length);
  for (let at = 0; at < bytes.length; at++) bytes[at] = binary.charCodeAt(at);
  return Object.defineProperties(arrayOfBytes(name as string, bytes), Object.getOwnPropertyDescriptors(fields));
}

/** An array or object of parsed JSON, whose items before `at` are revived. */
interface Container {
  readonly items: Record<string | number, unknown>;
  /** Undefined: it is an array. */
  readonly keys: readonly string[] | undefined;
  readonly length: number;
  at: number;
}

/**
 * Replaces the marks in parsed JSON, in place and from the inside out. A reviver of `JSON.parse` cannot read all that the
 * writer writes: it reaches half of its depth, and on Node.js 24 it needs several times the memory of the state.
 */
function revive(parsed: unknown): unknown {
  const outer: Container[] = [];
  let current = containerOf([parsed]);
  for (;;) {
    const inner = reviveUntilObject(current);
    if (inner !== undefined) {
      outer.push(current);
      current = containerOf(inner);
      continue;
    }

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

/** Revives strings up to the next array or object, and returns that. Undefined: the container has ended. */
function reviveUntilObject(container: Container): object | undefined {
  for (; container.at < container.length; container.at++) {
    const key = currentKey(container);
    // With `items[key]`, V8 may convert an array of floats into one of boxed numbers, which is three times as large.
    const item: unknown = Reflect.get(container.items, key);
    if (typeof item === 'object' && item !== null) return item;
    if (typeof item === 'string' && item.startsWith('$')) container.items[key] = reviveString(item);
  }
  return undefined;
}

function reviveString(value: string): unknown {
  if (value[1] === '$') return value.slice(1);
  if (value[1] === 'n') return BigInt(value.slice(2));
  if (value[1] === 'f') return Number(value.slice(2));
  return value === '$undefined' ? undefined : marks[value.slice(1) as keyof typeof marks];
}

function reviveList(list: readonly unknown[]): unknown {
  const mark: unknown = Reflect.get(list, 0);
  if (mark === marks.typed) return reviveArray(list);
  if (mark === marks.set) return new Set(list.slice(1));
  if (mark !== marks.map) return list;
  const map = new Map<unknown, unknown>();
  for (let at = 1; at < list.length; at += 2) map.set(list[at], list[at + 1]);
  return map;
}
