// Lets the tracker keep people without the encryption key out of a group. It matters because a group cannot install a
// view with a member that the others can't talk to.
//
// The tracker must not learn the key, so a member derives the group's password from it. A password that the application
// gives takes its place.
import { GrpError, type Keyring } from '@grp/core';
import { joined, utf8 } from '@grp/core/internal';
import { foldName, type TrackerCrypto } from '@grp/tracker/internal';

/** Returns a password for each key, with that of the primary key first. Each group has different ones. */
export function passwordsOf(keyring: Keyring, group: string, crypto: TrackerCrypto): readonly string[] {
  return keyring.keys().map((key) => {
    const digest = crypto.digest(joined([utf8(`grp channel password 1\n${foldName(group)}\n`), key]));
    return Array.from(digest, (byte) => byte.toString(16).padStart(2, '0')).join('');
  });
}

/**
 * Calls `join` with one password after another until the tracker accepts one, or without a password if there are none.
 * @throws GrpError TRACKER_GROUP_KEY, and what `join` throws
 */
export async function joinWithAny(
  passwords: readonly string[],
  join: (password?: string) => Promise<unknown>,
): Promise<void> {
  const [first, ...others] = passwords;
  try {
    await join(first);
  } catch (cause) {
    if (!(cause instanceof GrpError) || cause.code !== 'TRACKER_GROUP_KEY') throw cause;
    if (others.length > 0) return joinWithAny(others, join);
    const { code, kind, message, context } = cause;
    const hint = `${cause.hint ?? ''} If its members use an encryption key instead, you need the same one (--key-file).`;
    throw new GrpError({ code, kind, message, hint: hint.trim(), context, cause });
  }
}
