// One keyring for each key file, which all hosts and listening openers on this thread share. A rotation through swim
// changes that keyring, so when it removes a key, no group, link or Raft server of the program accepts that key any more.
//
// Following the file would not be enough. In the middle of a rotation it still lists the old key first, although the
// cluster has switched to the new one.
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Keyring, systemRandom } from '@grp/core';
import { equalBytes, hexOf, keyBytes } from '@grp/core/internal';
import { nodeAead } from './aead.ts';

/** @throws GrpError KEY_SIZE, KEY_LIMIT */
export function newKeyring(keys: readonly (Uint8Array | string)[]): Keyring {
  return new Keyring({ aead: nodeAead(), random: systemRandom(), keys: keys.map(keyBytes) });
}

interface SharedKeys {
  readonly keyring: Keyring;
  /** The keys that the file listed when it was last read. */
  listed: readonly Uint8Array[];
}

/** The paths are not resolved through links, because Kubernetes changes the link's target with each update of a secret. */
const byPath = new Map<string, SharedKeys>();

/**
 * Returns the keyring of a file that has just been read, and lists `keys`. The keyring takes over these keys only if the
 * file has changed, because an unchanged file must not bring back the keys from before a rotation.
 * @throws GrpError KEY_SIZE, KEY_LIMIT
 */
export function sharedKeyring(file: string | URL, keys: readonly Uint8Array[]): Keyring {
  const path = resolve(file instanceof URL ? fileURLToPath(file) : file);
  const read = newKeyring(keys); // refuses invalid keys before anything changes
  const listed = read.keys();
  const shared = byPath.get(path) ?? { keyring: read, listed };
  byPath.set(path, shared);
  if (sameKeys(shared.listed, listed)) return shared.keyring;

  // If the file still begins with the same key, it has not chosen a new primary key, so a `use` since then stands.
  const [primary, first] = [shared.keyring.keys()[0], listed[0]] as [Uint8Array, Uint8Array];
  const keepsPrimary = equalBytes(first, shared.listed[0] as Uint8Array) && includes(listed, primary);
  replaceKeys(shared.keyring, listed, keepsPrimary ? primary : first);
  shared.listed = listed;
  return shared.keyring;
}

export function sameKeys(some: readonly Uint8Array[], others: readonly Uint8Array[]): boolean {
  return some.map(hexOf).join() === others.map(hexOf).join();
}

function includes(keys: readonly Uint8Array[], key: Uint8Array): boolean {
  return keys.some((one) => equalBytes(one, key));
}

function replaceKeys(keyring: Keyring, keys: readonly Uint8Array[], primary: Uint8Array): void {
  // The order matters, because a keyring holds a limited number of keys, and its primary key cannot be removed. So
  // first make room, then switch to the new primary key, then remove the old one, and only then add the rest.
  const [oldPrimary, ...others] = keyring.keys() as [Uint8Array, ...Uint8Array[]];
  for (const key of others) if (!includes(keys, key)) keyring.remove(key);
  keyring.install(primary);
  keyring.use(primary);
  if (!includes(keys, oldPrimary)) keyring.remove(oldPrimary);
  for (const key of keys) keyring.install(key);
}
