// `valueState`, which builds the callbacks `capture` and `restore` for an application whose state is a single value.
// Such a state also calculates its own digest, the hash by which `group.verify()` compares the members' states.
import { jsonCodec, type Codec } from '@grp/core';
import {
  causeText,
  callNow,
  checkOptions,
  checkValue,
  is,
  decodeState,
  digestOf,
  encodeOlderState,
  encodeState,
  joined,
  stateDigest,
} from '@grp/core/internal';
import type { StateTransfer } from '../api.ts';
import { codecCheck } from './checks.ts';
import { gmsError } from '../errors.ts';

/** The callbacks of `valueState`, for an application whose state is a single value. */
export interface ValueState<State> {
  /** Returns the current state. Called between two deliveries. */
  capture(): State;
  /** Called before the first delivery, with the state that another member has captured. It may return a promise. */
  restore(state: State): unknown;
  /**
   * Encodes the state. The default is JSON, extended to preserve a `Map`, a `Set`, a `bigint` and a typed array. If the
   * default would change the state, for example a `Date` or an object that is in two places, no new member gets it, and
   * `onError` receives GMS_STATE_NEEDS_CODEC.
   */
  readonly codec?: Codec;
}

/**
 * Creates the option `state` for an application whose state is a single value. The value is encoded in one piece, so it
 * should not be larger than a few megabytes. For a larger state, write a `StateTransfer`.
 * @example
 * let items = new Set<string>();
 * const state = valueState<Set<string>>({ capture: () => items, restore: (all) => (items = all) });
 * const group = createGroup(ports, { state });
 */
export function valueState<State>(state: ValueState<State>): StateTransfer {
  checkValue('valueState', 'the argument', state, is.objectWith('capture', 'restore'));
  // Check only `codec`, because `state` may have other properties, for example if it is an instance of a class.
  const { codec: chosenCodec = jsonCodec } = checkOptions('valueState', { codec: state.codec }, { codec: codecCheck });
  const codec = chosenCodec === jsonCodec ? stateCodec : chosenCodec;
  const comparedCodec = chosenCodec === jsonCodec ? digestCodec : chosenCodec;
  const captureWith = (encoder: Codec): Uint8Array => {
    const value = callNow('capture', () => state.capture());
    const bytes = callNow('codec.encode', () => encoder.encode(value));
    checkValue('valueState', 'the result of codec.encode', bytes, is.bytes);
    return new Uint8Array(bytes); // a copy, because it is sent while the state changes
  };
  const transfer: DigestedState = {
    capture: () => [captureWith(codec)],
    // Hashes the decoded value, as a new member would get it, because the encoded bytes depend on the order of keys.
    [stateDigest]: async () => digestOf(await codec.decode(captureWith(comparedCodec)), /* isExtended */ true),
    async restore(chunks) {
      const parts: Uint8Array[] = [];
      for await (const chunk of chunks) parts.push(chunk);
      await state.restore((await codec.decode(joined(parts))) as State);
    },
  };
  return transfer;
}

/** A state that may calculate its own digest for `verify`, as a `valueState` does. */
export interface DigestedState extends StateTransfer {
  readonly [stateDigest]?: () => Promise<number>;
}

/**
 * Whether an interrupted transfer is sure to leave the application's state unchanged. A `valueState`, recognized by its
 * digest method, changes only after the last chunk has arrived. Any other state may change with the first chunk.
 */
export function isRestoreAtomic(state: StateTransfer | undefined): boolean {
  return state === undefined || stateDigest in state;
}

/** The default codec of `valueState`. */
const stateCodec: Codec = {
  encode(value) {
    try {
      return encodeState(value).bytes;
    } catch (cause) {
      throw gmsError('GMS_STATE_NEEDS_CODEC', { context: { reason: causeText(cause) }, cause });
    }
  },
  decode: (bytes) => decodeState(bytes).state,
};

/**
 * Replaces `stateCodec` for digests. It prefers the older format, in which a typed array becomes a plain object,
 * because members of 0.10.0 calculate their digests from that format.
 */
const digestCodec: Codec = {
  ...stateCodec,
  encode(value) {
    try {
      return encodeOlderState(value, { isQuiet: true }).bytes;
    } catch {
      return encodeState(value).bytes; // a `BigInt64Array`, which the older format cannot hold
    }
  },
};
