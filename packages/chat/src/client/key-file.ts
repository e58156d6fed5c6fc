// Reads the client's option `keyFile`.
import { readFile, stat } from 'node:fs/promises';
import { keyHolderTls, type KeyHolderTls } from '@grp/certificates';
import { parseKeys } from '@grp/certificates/internal';
import { causeText } from '@grp/core/internal';
import { chatError } from '../errors.ts';

/** Returns the TLS options for each key in the file. @throws GrpError CHAT_KEY_FILE */
export async function readKeyHolders(file: string): Promise<readonly KeyHolderTls[]> {
  const unusable = (problem: string): Error => chatError('CHAT_KEY_FILE', { context: { file, problem } });
  const [text, { mode }] = await Promise.all([readFile(file, 'utf8'), stat(file)]).catch((cause: unknown) => {
    throw unusable(causeText(cause));
  });
  if (process.platform !== 'win32' && (mode & 0o077) !== 0) throw unusable('other users have access to it');
  const keys = parseKeys(text, (line) => unusable(`line ${line} is not a key`));
  return Promise.all(keys.map((key) => keyHolderTls(key)));
}
