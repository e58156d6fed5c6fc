// Stores the tracker's signing key in its data directory. Clients can pin this key and members verify tickets with it,
// so it must stay the same across restarts. The secret key is stored as its 32-byte "seed".
import { GrpError, type Disk } from '@grp/core';
import { fromBase64, toBase64 } from '../encoding.ts';
import { trackerError } from '../errors.ts';

const keyFile = 'tracker.key';
/** Any 32 bytes are a valid seed, so the public key is stored too, to detect a corrupt `keyFile`. */
const publicFile = 'tracker.pub';

/**
 * Returns the stored seed. If neither file exists, stores `fresh` durably and returns it. If only the public key is
 * missing, as after a crash between the two writes, it is derived from the seed again.
 * @throws GrpError TRACKER_KEY_DAMAGED if the seed is malformed or doesn't match the public key, or if only the public
 * key exists
 */
export async function storedSeed(
  disk: Disk,
  fresh: Uint8Array,
  publicOf: (seed: Uint8Array) => Uint8Array,
): Promise<Uint8Array> {
  const names = await disk.list('');
  const read = async (file: string): Promise<string | undefined> =>
    names.includes(file) ? new TextDecoder().decode(await disk.read(file, 0, 64)).trim() : undefined;
  const [secret, known] = [await read(keyFile), await read(publicFile)];
  const isFirstStart = secret === undefined && known === undefined;
  const seed = isFirstStart ? fresh : fromBase64(secret ?? '');
  if (seed?.length !== 32 || (known !== undefined && known !== toBase64(publicOf(seed)))) {
    throw trackerError('TRACKER_KEY_DAMAGED');
  }
  if (secret === undefined) await write(disk, keyFile, seed);
  if (known === undefined) await write(disk, publicFile, publicOf(seed));
  return seed;
}

/**
 * Rewrites each key file that is missing or differs from the running tracker's key. Returns the names of those files.
 */
export async function restoreKeyFiles(disk: Disk, seed: Uint8Array, publicKey: Uint8Array): Promise<readonly string[]> {
  const restored: string[] = [];
  for (const [file, key] of [
    [keyFile, seed],
    [publicFile, publicKey],
  ] as const) {
    const text = await disk
      .size(file)
      .then(async () => new TextDecoder().decode(await disk.read(file, 0, 64)).trim())
      .catch((cause: unknown) => {
        if (!(cause instanceof GrpError) || cause.code !== 'DISK_NOT_FOUND') throw cause;
      });
    if (text === toBase64(key)) continue;
    await write(disk, file, key);
    restored.push(file);
  }
  return restored;
}

/** Replaces the file atomically, so that a crash cannot leave a partial key. */
async function write(disk: Disk, file: string, key: Uint8Array): Promise<void> {
  await disk.write(`${file}.new`, 0, new TextEncoder().encode(`${toBase64(key)}\n`));
  await disk.sync(`${file}.new`);
  await disk.rename(`${file}.new`, file);
  await disk.syncDirectory('');
}
