// A member's keyring lives in memory, and a restart fills it from the key file again. So a key that is removed while the
// file still lists it would come back. The member calls `requireUnlisted` before each removal to prevent that.
import { stat } from 'node:fs/promises';
import { causeText, equalBytes } from '@grp/core/internal';

/**
 * Rejects if the key file lists the key, or cannot be read. The error's message goes to the member that asked.
 * @param read the function with which the member reads the file when it starts
 */
export async function requireUnlisted<File extends string | URL>(
  keyFile: File,
  key: Uint8Array,
  read: (file: File) => readonly Uint8Array[] | Promise<readonly Uint8Array[]>,
): Promise<void> {
  const listed = await stat(keyFile)
    // A pipe, as in `--key-file <(COMMAND)`, stores nothing and can be read only once.
    .then((facts) => (facts.isFile() ? read(keyFile) : []))
    .catch((cause: unknown) => {
      throw new Error(`Its key file may still list the key, but cannot be read: ${causeText(cause)}`, { cause });
    });
  if (listed.some((one) => equalBytes(one, key))) {
    throw new Error('Its key file still lists the key, so a restart would bring it back. Replace that file first.');
  }
}
