import { createHash, randomBytes } from 'node:crypto';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { causeText, systemErrorCode, unlessMissing } from '@grp/core';
import { checkValue, is } from '@grp/core/edge';
import { copyIfAbsent, makeFolder } from '@grp/storage/node';
import { fromBase64, toBase64 } from '../encoding.ts';
import { trackerError } from '../errors.ts';
import { checkName } from '../names.ts';

/**
 * Reads the secret key of a nick from a directory, or creates it there. Each nick has its own, because roles and bans belong
 * to keys.
 * @throws GrpError TRACKER_NICK_INVALID, TRACKER_SEED_FILE
 */
export async function storedSeed(dataDir: string, nick: string): Promise<Uint8Array> {
  checkValue('storedSeed', 'dataDir', dataDir, is.name);
  checkValue('storedSeed', 'nick', nick, is.string);
  const name = checkName(nick);
  if (typeof name === 'string') throw trackerError('TRACKER_NICK_INVALID', { problem: name });
  // File systems differ in the letters that they take for equal.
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

/** If two processes do this at once, both get the key of the first. */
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
