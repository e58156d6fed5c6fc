// A program's state in JSON. From format level 4 on, it can have a Map, a Set, a BigInt and NaN: see raft's PROTOCOL.md.
import { tagOf } from '../edge/checks.ts';
import { checkJson, jsonCodec, jsonText, warnOfLevel } from '../values.ts';
import { joined } from './bytes.ts';

/** The format level of snapshots with a `Map`, a `Set`, a `bigint`, `NaN` or `Infinity`. */
export const extendedLevel = 4;

/** No JSON begins like this. The level follows. */
const head = Uint8Array.from('\u00ffgrp-state', (letter) => letter.charCodeAt(0));
const marks = { map: Symbol('$map'), set: Symbol('$set'), undefined: Symbol('$undefined') } as const;

/** A state as bytes, and the format level that they need. */
interface EncodedState {
  readonly bytes: Uint8Array;
  readonly level: number;
}

/**
 * Uses the oldest format that can hold the state.
 * @param level the level of the last snapshot, which this one must keep
 * @param groupLevel the level of the Raft group. If the state raises it, a warning names the value.
 * @throws GrpError VALUE_NOT_JSON
 */
export function encodeState(state: unknown, level = 1, groupLevel = extendedLevel): EncodedState {
  const encoder = new TextEncoder();
  const isExtended = checkJson(state, true);
  if (isExtended && groupLevel < extendedLevel) warnOfLevel(state);
  if (!isExtended && level < extendedLevel)
    return { bytes: encoder.encode(state === undefined ? '' : jsonText(state)), level: 1 };
  const text = jsonText(marked(state), replace);
  return { bytes: joined([head, Uint8Array.of(extendedLevel), encoder.encode(text)]), level: extendedLevel };
}

/** Reads the result of `encodeState`. */
export function decodeState(bytes: Uint8Array): { readonly state: unknown; readonly level: number } {
  const level = levelOfState(bytes);
  if (level === 1) return { state: jsonCodec.decode(bytes), level };
  if (level !== extendedLevel) throw new Error(`the snapshot has the format level ${level}, of a newer release`);
  const text = new TextDecoder('utf-8', { fatal: true }).decode(bytes.subarray(head.length + 1));
  return { state: JSON.parse(text, revive) as unknown, level };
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
  if (typeof value === 'symbol') return value.description; // `checkJson` has refused all but the marks
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  const tag = tagOf(value);
  if (tag === 'String' || tag === 'Number') return replace('', value.valueOf());
  if (tag === 'Set') return [marks.set, ...Array.from(value as Set<unknown>, marked)];
  if (tag !== 'Map') return value;
  const items: unknown[] = [marks.map];
  for (const [key, item] of value as Map<unknown, unknown>) items.push(marked(key), marked(item));
  return items;
}

function revive(_key: string, value: unknown): unknown {
  if (typeof value === 'string' && value.startsWith('$')) {
    if (value[1] === '$') return value.slice(1);
    if (value[1] === 'n') return BigInt(value.slice(2));
    if (value[1] === 'f') return Number(value.slice(2));
    return value === '$undefined' ? undefined : marks[value.slice(1) as keyof typeof marks];
  }
  if (!Array.isArray(value)) return value;
  if (value[0] === marks.set) return new Set(value.slice(1));
  if (value[0] !== marks.map) return value;
  const map = new Map<unknown, unknown>();
  for (let at = 1; at < value.length; at += 2) map.set(value[at], value[at + 1]);
  return map;
}
