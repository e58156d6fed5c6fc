// The encryption options that Raft servers and clients share, and the code that applies them to connections.
import { Keyring, systemRandom, type Streams } from '@grp/core';
import { checkValue, is, keyBytes, keyCheck, secret, type OptionChecks } from '@grp/core/internal';
import { nodeAead, sealStreams } from '@grp/transport-udp';
import { raftError } from '../errors.ts';

/** How servers and clients encrypt their streams. */
export interface KeyOptions {
  /**
   * Keys of 16, 24 or 32 bytes, each given as base64 or as bytes. The first key is used to encrypt, and all of them are
   * accepted for decryption. A server that other hosts can reach needs a key.
   */
  readonly keys?: readonly (string | Uint8Array)[];
  /** Has no effect, because encrypted streams always use TLS. */
  readonly oldHandshake?: 'refuse' | undefined;
}

export const keyChecks: OptionChecks<KeyOptions> = {
  // `protection` validates the keys instead, so that `null` is rejected rather than treated as "no key".
  keys: secret(is.anything),
  oldHandshake: is.oneOf('refuse'),
};

const keysCheck = secret(is.listOf(keyCheck, { min: 1 }));

/**
 * Validates the key options, and returns a function that adds encryption to a `Streams`. Without a key, that function
 * returns the streams unchanged.
 * @param call the name of the calling function, for error messages
 * @throws GrpError ARGUMENT_INVALID, KEY_SIZE, RAFT_KEYS_UNSUPPORTED
 */
export function protection(call: string, { keys }: KeyOptions): (streams: Streams) => Streams {
  if (keys === undefined) return (streams) => streams;
  checkValue(call, 'keys', keys, keysCheck);
  const keyring = new Keyring({ aead: nodeAead(), random: systemRandom(), keys: keys.map(keyBytes) });
  const runtime = ['Bun', 'Deno'].find((name) => name.toLowerCase() in process.versions);
  if (runtime !== undefined) throw raftError('RAFT_KEYS_UNSUPPORTED', { context: { runtime } });
  return (streams) => sealStreams({ streams, keyring });
}
