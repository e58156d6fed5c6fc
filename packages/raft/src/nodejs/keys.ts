import { Keyring, systemRandom, type Streams } from '@grp/core';
import { checkValue, is, keyBytes, keyCheck, secret, type OptionChecks } from '@grp/core/edge';
import { nodeAead, sealStreams } from '@grp/transport-udp';
import { raftError } from '../errors.ts';

/** How servers and clients encrypt their streams. */
export interface KeyOptions {
  /**
   * Keys of 16, 24 or 32 bytes, as base64 or bytes. The first one encrypts, and all decrypt. Without a key, everybody
   * who can connect to the port can read and write.
   */
  readonly keys?: readonly (string | Uint8Array)[];
  /** @deprecated Use `keys`. */
  readonly key?: Uint8Array;
  /** `refuse` keeps out programs with the key that do not know TLS (default `accept`). */
  readonly oldHandshake?: 'accept' | 'refuse';
}

// `protection` checks the values, because `null` must not count as "no key".
export const keyChecks: OptionChecks<KeyOptions> = {
  keys: secret(is.anything),
  key: secret(is.anything),
  oldHandshake: is.anything,
};

const keysCheck = secret(is.listOf(keyCheck, { min: 1 }));

/**
 * Returns the function that encrypts streams, if there is a key.
 * @throws GrpError ARGUMENT_INVALID, KEY_SIZE, RAFT_KEYS_UNSUPPORTED
 */
export function protection(call: string, { keys, key, oldHandshake }: KeyOptions): (streams: Streams) => Streams {
  if (keys === undefined && key === undefined) {
    checkValue(call, 'oldHandshake', oldHandshake ?? 'accept', is.oneOf('accept', 'refuse'));
    return (streams) => streams;
  }
  if (keys === undefined) checkValue(call, 'key', key, keyCheck);
  else {
    checkValue(call, 'keys', keys, keysCheck);
    checkValue(call, 'key', key, secret(is.such('left out if keys is given', (value) => value === undefined)));
  }
  // Released programs pass a text as `key`, whose own bytes are the key.
  const given = keys?.map(keyBytes) ?? [new Uint8Array(Buffer.from(key as Uint8Array))];
  const keyring = new Keyring({ aead: nodeAead(), random: systemRandom(), keys: given });
  const runtime = ['Bun', 'Deno'].find((name) => name.toLowerCase() in process.versions);
  if (runtime !== undefined) throw raftError('RAFT_KEYS_UNSUPPORTED', { context: { runtime } });
  return (streams) => sealStreams({ streams, keyring, oldHandshake });
}
