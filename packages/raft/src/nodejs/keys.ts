// The encryption options that Raft servers and clients share, and the code that applies them to connections.
import { Keyring, systemRandom, type Streams } from '@grp/core';
import { checkValue, is, keyBytes, keyCheck, secret, type OptionChecks } from '@grp/core/edge';
import { nodeAead, sealStreams } from '@grp/transport-udp';
import { raftError } from '../errors.ts';

/** How servers and clients encrypt their streams. */
export interface KeyOptions {
  /**
   * Keys of 16, 24 or 32 bytes, each given as base64 or as bytes. The first key is used to encrypt, and all of them are
   * accepted for decryption. Without a key, anyone who can connect to the port can read and write.
   */
  readonly keys?: readonly (string | Uint8Array)[];
  /** @deprecated Use `keys`. */
  readonly key?: Uint8Array;
  /**
   * Whether to accept peers that have the key but use the handshake from before TLS, which has no forward secrecy
   * (default `accept`).
   */
  readonly oldHandshake?: 'accept' | 'refuse';
}

// These checks accept anything. `protection` validates the values instead, so that `null` is rejected rather than
// treated as "no key".
export const keyChecks: OptionChecks<KeyOptions> = {
  keys: secret(is.anything),
  key: secret(is.anything),
  oldHandshake: is.anything,
};

const keysCheck = secret(is.listOf(keyCheck, { min: 1 }));

/**
 * Validates the key options, and returns a function that adds encryption to a `Streams`. Without a key, that function
 * returns the streams unchanged.
 * @param call the name of the calling function, for error messages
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
  // Existing programs pass a string as `key`. Unlike a string in `keys`, it is not base64: its UTF-8 bytes are the key.
  const given = keys?.map(keyBytes) ?? [new Uint8Array(Buffer.from(key as Uint8Array))];
  const keyring = new Keyring({ aead: nodeAead(), random: systemRandom(), keys: given });
  const runtime = ['Bun', 'Deno'].find((name) => name.toLowerCase() in process.versions);
  if (runtime !== undefined) throw raftError('RAFT_KEYS_UNSUPPORTED', { context: { runtime } });
  return (streams) => sealStreams({ streams, keyring, oldHandshake });
}
