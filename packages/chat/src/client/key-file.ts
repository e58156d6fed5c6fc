// Reads the client's option `keyFile`.
import type { KeyHolderTls } from '@grp/certificates';
import { readKeyHolders as read } from '@grp/certificates/internal';
import { chatError } from '../errors.ts';

/** Returns the TLS options for each key in the file. @throws GrpError CHAT_KEY_FILE */
export function readKeyHolders(file: string): Promise<readonly KeyHolderTls[]> {
  return read(file, (problem) => chatError('CHAT_KEY_FILE', { context: { file, problem } }));
}
