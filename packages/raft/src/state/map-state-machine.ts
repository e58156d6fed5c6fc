// A ready-made state machine: a map from strings to strings, with put, delete, compare-and-set and get. A grp node that
// runs the built-in service (the "role") `raft` serves it, and tests and benchmarks use it. This file also has the
// encoding of its commands and responses.
//
// Taking a snapshot normally does not copy the map. Instead, the map is frozen while the snapshot is being read, and
// commands write to an overlay, `#changes`, which lookups check first. When the snapshot is done, later commands merge
// the overlay back into the map, a few keys at a time.
//
// A snapshot is the number of pairs, followed by each key and value. It is written and restored in "pieces", chunks of
// bytes that can end in the middle of a pair when they are restored.
import { invariant, type SizedState } from '@grp/core';
import { checkValue, is, digestOf } from '@grp/core/internal';
import { ByteReader, ByteWriter } from '@grp/core/wire';
import type { PiecePlace, StateMachine } from './state-machine.ts';
import { RecordReader } from './sessions.ts';

/** A command for one key. Keys and values are strings. */
export type MapCommand =
  | { readonly type: 'put'; readonly key: string; readonly value: string }
  | { readonly type: 'delete'; readonly key: string }
  /** Sets `value` if the key's current value is `expected`. If `expected` is undefined, the key must not exist. */
  | {
      readonly type: 'compare-and-set';
      readonly key: string;
      readonly expected: string | undefined;
      readonly value: string;
    }
  /** Reads a key. It can be proposed like any other command, or be sent as a query. */
  | { readonly type: 'get'; readonly key: string };

/** The map's response to a command. */
export interface MapAnswer {
  /** For compare-and-set, whether the key had the expected value. True for all other valid commands. */
  readonly holds: boolean;
  /** For get, the key's value if it has one. Undefined for all other commands. */
  readonly value: string | undefined;
}

/** A command's first byte is its index in this list, so the order must not change. */
const commandTypes = ['put', 'delete', 'compare-and-set', 'get'] as const;

const commandCheck = is.such('an object', (value) => typeof value === 'object' && value !== null);
const typeCheck = is.oneOf(...commandTypes);
/** Rejects strings with a lone surrogate, which UTF-8 cannot encode. */
const textCheck = is.such('a well-formed string', (value) => typeof value === 'string' && !/\p{Cs}/u.test(value));

/** Encodes a command of the map. @throws GrpError ARGUMENT_INVALID */
export function encodeMapCommand(command: MapCommand): Uint8Array {
  const call = 'encodeMapCommand';
  checkValue(call, 'command', command, commandCheck);
  checkValue(call, 'type', command.type, typeCheck);
  checkValue(call, 'key', command.key, textCheck);
  if (command.type === 'put' || command.type === 'compare-and-set') checkValue(call, 'value', command.value, textCheck);
  if (command.type === 'compare-and-set' && command.expected !== undefined) {
    checkValue(call, 'expected', command.expected, textCheck);
  }
  const writer = new ByteWriter(64).varint(commandTypes.indexOf(command.type)).text(command.key);
  if (command.type === 'compare-and-set') {
    writer.varint(command.expected === undefined ? 0 : 1).text(command.expected ?? '');
    writer.text(command.value);
  } else if (command.type === 'put') writer.text(command.value);
  return writer.finish();
}

/** Decodes a command of the map. Returns undefined if the bytes are not a valid command. */
export function decodeMapCommand(bytes: Uint8Array): MapCommand | undefined {
  checkValue('decodeMapCommand', 'bytes', bytes, is.bytes);
  const reader = new ByteReader(bytes);
  const type = commandTypes[reader.varint()];
  const key = reader.text();
  let command: MapCommand | undefined;
  if (type === 'put') command = { type, key, value: reader.text() };
  else if (type === 'compare-and-set') {
    const hasExpected = reader.varint() === 1;
    const expected = reader.text();
    command = { type, key, expected: hasExpected ? expected : undefined, value: reader.text() };
  } else if (type !== undefined) command = { type, key };
  return reader.isBroken || reader.remaining > 0 ? undefined : command;
}

/** Decodes a response of the map. @throws GrpError ARGUMENT_INVALID if the argument is not such a response */
export function decodeMapAnswer(bytes: Uint8Array): MapAnswer {
  checkValue('decodeMapAnswer', 'bytes', bytes, is.bytes);
  const reader = new ByteReader(bytes);
  const holds = reader.varint() === 1;
  const hasValue = reader.varint() === 1;
  const value = reader.text();
  checkValue(
    'decodeMapAnswer',
    'bytes',
    bytes,
    is.such('a response of the map', () => !reader.isBroken && reader.remaining === 0),
  );
  return { holds, value: hasValue ? value : undefined };
}

/** A piece of a snapshot ends once it has reached this size. */
const pieceBytes = 65_536;
/**
 * After a snapshot, each command merges this many keys of the overlay into the map. The number is small, so that no
 * command is delayed noticeably.
 */
const mergesPerCommand = 8;

/** A restore in progress. It builds a new map, which replaces the current one after the last piece. */
interface Restoring {
  readonly records: RecordReader;
  readonly map: Map<string, string>;
  /** The number of pairs still to read. Undefined until the count at the start of the snapshot has arrived. */
  left: number | undefined;
  /** The estimated memory of the pairs read so far. */
  bytes: number;
}

/** Estimates the memory for a pair: a fixed overhead, plus the two bytes per character that a string may need. */
function sizeOf(key: string, value: string | undefined): number {
  return value === undefined ? 0 : 100 + 2 * (key.length + value.length);
}

/**
 * A state machine that maps string keys to string values. Create its commands with `encodeMapCommand`, and read its
 * responses with `decodeMapAnswer`.
 */
export class MapStateMachine implements StateMachine {
  readonly inPieces = true;
  #map = new Map<string, string>();
  /** The overlay: changes that have not been merged into `#map` yet. The value undefined marks a deleted key. */
  #changes = new Map<string, string | undefined>();
  /** True while a snapshot is reading `#map`, which must not change during that time. */
  #isFrozen = false;
  #restoring: Restoring | undefined;
  #bytes = 0;

  /** An estimate of the memory that the map uses. */
  get usedBytes(): number {
    return this.#bytes;
  }

  get(key: string): string | undefined {
    if (this.#changes.size === 0) return this.#map.get(key);
    const changed = this.#changes.get(key);
    return changed !== undefined || this.#changes.has(key) ? changed : this.#map.get(key);
  }

  get size(): number {
    let { size } = this.#map;
    for (const [key, value] of this.#changes) size += Number(value !== undefined) - Number(this.#map.has(key));
    return size;
  }

  apply(bytes: Uint8Array): Uint8Array {
    if (this.#changes.size > 0 && !this.#isFrozen) this.#mergeChanges(mergesPerCommand);
    const command = decodeMapCommand(bytes);
    if (command === undefined) return encodeResult({ holds: false, value: undefined });
    const { type, key } = command;
    if (type === 'get') return encodeResult({ holds: true, value: this.get(key) });
    if (type === 'compare-and-set' && this.get(key) !== command.expected) {
      return encodeResult({ holds: false, value: undefined });
    }
    const value = type === 'delete' ? undefined : command.value;
    this.#bytes += sizeOf(key, value) - sizeOf(key, this.get(key));
    if (this.#isFrozen) this.#changes.set(key, value);
    else this.#set(key, value);
    return doneResult;
  }

  /** Responds to a `get`, as `apply` would. */
  query(bytes: Uint8Array): Uint8Array {
    const command = decodeMapCommand(bytes);
    if (command?.type !== 'get') return encodeResult({ holds: false, value: undefined });
    return encodeResult({ holds: true, value: this.get(command.key) });
  }

  snapshot(): Iterable<Uint8Array> {
    // If the previous snapshot is still being read, leave the frozen map to it, and continue with a copy.
    if (this.#isFrozen) this.#map = new Map(this.#map);
    this.#mergeChanges(Infinity);
    const map = this.#map;
    this.#isFrozen = true;
    const unfreeze = (): void => {
      // If a later snapshot or a restore has replaced the map, the flag is no longer ours to clear.
      if (this.#map === map) this.#isFrozen = false;
    };
    return (function* () {
      try {
        yield* writePairs(map);
      } finally {
        unfreeze();
      }
    })();
  }

  restore(piece: Uint8Array, place: PiecePlace): void {
    checkValue('MapStateMachine.restore', 'piece', piece, is.bytes);
    checkValue('MapStateMachine.restore', 'place', place, is.recordOf(is.anything));
    const { isFirst, isLast } = place;
    if (isFirst) this.#restoring = { records: new RecordReader(), map: new Map(), left: undefined, bytes: 0 };
    const restoring = this.#restoring;
    invariant(restoring !== undefined, 'a snapshot begins with its first piece');

    // Read the complete pairs. `records` keeps an incomplete one until the next piece arrives.
    const { records, map } = restoring;
    records.push(piece);
    restoring.left ??= records.take((reader) => reader.varint());
    while ((restoring.left ?? 0) > 0) {
      const pair = records.take((reader) => [reader.text(), reader.text()] as const);
      if (pair === undefined) break;
      map.set(...pair);
      restoring.bytes += sizeOf(...pair);
      (restoring.left as number)--;
    }
    if (!isLast) return;

    invariant(restoring.left === 0, 'the snapshot is whole');
    this.#restoring = undefined;
    this.#map = map;
    this.#bytes = restoring.bytes;
    this.#changes = new Map();
    this.#isFrozen = false;
  }

  /** Writes directly to the map, and drops any change to the same key from the overlay. */
  #set(key: string, value: string | undefined): void {
    if (this.#changes.size > 0) this.#changes.delete(key);
    if (value === undefined) this.#map.delete(key);
    else this.#map.set(key, value);
  }

  /** Merges up to `countMax` keys of the overlay into the map. */
  #mergeChanges(countMax: number): void {
    let left = countMax;
    for (const [key, value] of this.#changes) {
      if (left-- <= 0) return;
      this.#set(key, value);
    }
  }
}

function* writePairs(map: ReadonlyMap<string, string>): Iterable<Uint8Array> {
  let writer = new ByteWriter(4_096).varint(map.size);
  for (const [key, value] of map) {
    writer.text(key).text(value);
    if (writer.length < pieceBytes) continue;
    yield writer.finish();
    writer = new ByteWriter(pieceBytes + 4_096);
  }
  yield writer.finish();
}

/** Lets the group's memory `Budget` measure the map, and refuse commands that would make it exceed the limit. */
export function sizedMap(map: MapStateMachine): SizedState {
  return {
    usedBytes: () => map.usedBytes,
    admit(bytes, { take }) {
      const command = decodeMapCommand(bytes);
      if (command === undefined || !('value' in command)) return undefined;
      const { key, value } = command;
      // `take` reserves the memory, or returns false if there is too little. Returning undefined admits the command,
      // and returning an object makes its proposal fail with RAFT_FULL.
      return take(sizeOf(key, value) - sizeOf(key, map.get(key))) ? undefined : {};
    },
  };
}

/**
 * Yields a digest for each pair in a snapshot of the map. The order of the pairs depends on when a server took its
 * snapshots, so replicas must compare the sum of these digests rather than the snapshots' bytes.
 */
export function* digestsOfMap(pieces: Iterable<Uint8Array>): Generator<number> {
  const records = new RecordReader();
  const pair = () => records.take((reader) => [reader.text(), reader.text()]);
  let count: number | undefined;
  for (const piece of pieces) {
    records.push(piece);
    count ??= records.take((reader) => reader.varint());
    for (let next = pair(); next !== undefined; next = pair()) yield digestOf(next, /* isExtended */ false);
  }
}

function encodeResult({ holds, value }: MapAnswer): Uint8Array {
  return new ByteWriter(16)
    .varint(holds ? 1 : 0)
    .varint(value === undefined ? 0 : 1)
    .text(value ?? '')
    .finish();
}

/** The response to every successful write. */
const doneResult = encodeResult({ holds: true, value: undefined });
