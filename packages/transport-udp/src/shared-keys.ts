// One keyring for each key file, which the hosts and listening openers on this thread share while they are open. A rotation
// through swim changes that keyring, so when it removes a key, no group, link or Raft server of the program accepts that
// key any more.
//
// Following the file would not be enough. In the middle of a rotation it still lists the old key first, although the
// cluster has switched to the new one.
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Cancel, Closable, Keyring } from '@grp/core';
import { equalBytes } from '@grp/core/internal';

type KeyFile = string | URL | undefined;

/** The paths are not resolved through links, because Kubernetes changes the link's target with each update of a secret. */
const byPath = new Map<string, { readonly keyring: Keyring; userCount: number }>();

/**
 * Returns the keyring to use in place of `own`, which has the keys that `file` lists now. Call `release` once, when the
 * keyring is no longer used. Without a file, nothing is shared.
 * @throws GrpError KEY_LIMIT
 */
export function shareKeyring(
  file: KeyFile,
  own: Keyring | undefined,
): { keyring: Keyring | undefined; release: Cancel } {
  if (file === undefined || own === undefined) return { keyring: own, release() {} };
  const path = resolve(file instanceof URL ? fileURLToPath(file) : file);
  const listed = own.keys();
  // At every step of a rotation, the keyring has the file's first key. If it doesn't, the file now holds another secret.
  const known = byPath.get(path);
  const isSame = known?.keyring.keys().some((key) => equalBytes(key, listed[0] as Uint8Array)) === true;
  const shared = isSame ? known : { keyring: own, userCount: 0 };
  for (const key of listed) shared.keyring.install(key);
  shared.userCount++;
  byPath.set(path, shared);
  const release = (): void => {
    if (--shared.userCount === 0 && byPath.get(path) === shared) byPath.delete(path);
  };
  return { keyring: shared.keyring, release };
}

/** Creates a handle with the keyring from `shareKeyring`, and releases that when the handle has closed. */
export function withSharedKeyring<Handle extends Pick<Closable, 'closed'>>(
  file: KeyFile,
  own: Keyring | undefined,
  create: (keyring: Keyring | undefined) => Handle,
): Handle {
  const { keyring, release } = shareKeyring(file, own);
  try {
    const handle = create(keyring);
    void handle.closed.then(release);
    return handle;
  } catch (cause) {
    release();
    throw cause;
  }
}
