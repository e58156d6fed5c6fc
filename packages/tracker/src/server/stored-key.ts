import { GrpError, type Disk } from '@grp/core';
import { fromBase64, toBase64 } from '../encoding.ts';
import { trackerError } from '../errors.ts';

const keyFile = 'tracker.key';
/** Any 32 bytes are a valid key, so only the public key shows that one has changed. */
const publicFile = 'tracker.pub';

/**
 * Reads the tracker's secret key. In a new directory, it syncs the fresh one before that is used.
 * @throws GrpError TRACKER_KEY_DAMAGED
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
  const seed = (secret ?? known) === undefined ? fresh : fromBase64(secret ?? '');
  if (seed?.length !== 32 || (known !== undefined && known !== toBase64(publicOf(seed)))) {
    throw trackerError('TRACKER_KEY_DAMAGED');
  }
  if (secret === undefined) await write(disk, keyFile, seed);
  if (known === undefined) await write(disk, publicFile, publicOf(seed));
  return seed;
}

/** Writes the files again that no longer have the keys of the running tracker, and returns their names. */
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

async function write(disk: Disk, file: string, key: Uint8Array): Promise<void> {
  await disk.write(`${file}.new`, 0, new TextEncoder().encode(`${toBase64(key)}\n`));
  await disk.sync(`${file}.new`);
  await disk.rename(`${file}.new`, file);
  await disk.syncDirectory('');
}
