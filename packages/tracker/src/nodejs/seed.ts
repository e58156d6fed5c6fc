import { createHash, randomBytes } from 'node:crypto';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { causeText, systemErrorCode, unlessMissing, checkValue, is } from '@grp/core/internal';
import { copyIfAbsent, makeFolder } from '@grp/storage/internal/node';
import { fromBase64, toBase64 } from '../encoding.ts';
import { trackerError } from '../errors.ts';
import { checkName } from '../names.ts';

/**
 * Returns the secret key (seed) that `dataDir` holds for a nick, and creates one if there is none yet. Each nick gets a
 * separate key, because the tracker ties roles and bans to keys.
 * @throws GrpError TRACKER_NICK_INVALID, or TRACKER_SEED_FILE if the key file is corrupt or cannot be read or written
 */
export async function storedSeed(dataDir: string, nick: string): Promise<Uint8Array> {
  checkValue('storedSeed', 'dataDir', dataDir, is.name);
  checkValue('storedSeed', 'nick', nick, is.string);
  const name = checkName(nick);
  if (typeof name === 'string') throw trackerError('TRACKER_NICK_INVALID', { problem: name });
  // Name the file after a hash of the nick, because file systems differ in which letters they treat as equal.
  const hash = createHash('sha256').update(name.folded).digest('hex').slice(0, 32);
  const file = join(dataDir, `member-${hash}.key`);
  let text: string;
  try {
    text = (await readFile(file, 'utf8').catch(unlessMissing)) ?? (await create(dataDir, file));
  } catch (cause) {
    throw trackerError('TRACKER_SEED_FILE', { file, problem: systemErrorCode(cause) ?? causeText(cause) }, cause);
  }
  const seed = fromBase64(text.trim());
  if (seed?.length !== 32) throw trackerError('TRACKER_SEED_FILE', { file, problem: 'the file is corrupt' });
  return seed;
}

/** Creates the key file and returns its content. If two processes race, both get the winner's key. */
async function create(dataDir: string, file: string): Promise<string> {
  await makeFolder(dataDir);
  const draft = `${file}.${randomBytes(8).toString('hex')}`;
  try {
    await writeFile(draft, `${toBase64(randomBytes(32))}\n`, { mode: 0o600, flush: true });
    await copyIfAbsent(draft, file);
  } finally {
    await rm(draft, { force: true });
  }
  return readFile(file, 'utf8');
}
