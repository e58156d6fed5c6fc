// Reads and parses the files with a node's secrets: the cluster keys, and the tokens of its clients.
import { createHash } from 'node:crypto';
import { parseKeys } from '@grp/certificates/internal';
import type { Token } from '@grp/core';
import { checkValue, is, parseTokens, secret, tokenLines } from '@grp/core/internal';
import { readSecret } from '../data/data-dir.ts';
import { nodeError } from '../errors.ts';

/**
 * Reads the cluster keys from a file, in which the primary key comes first. See `parseKeys` for the format.
 * @throws GrpError NODE_FILE_UNREADABLE, NODE_FILE_PERMISSIONS if anyone but the owner has access to the file,
 * NODE_KEY_INVALID
 */
export async function readKeyFile(file: string): Promise<readonly Uint8Array[]> {
  return parseKeys(await readSecret(file), (line) => nodeError('NODE_KEY_INVALID', { context: { file, line } }));
}

/**
 * A fingerprint of a key: the first 16 hex digits of its SHA-256, as `base64 -d cluster.key | sha256sum` prints them.
 * @param key in base64
 */
export function keyFingerprint(key: string): string {
  checkValue('keyFingerprint', 'key', key, secret(is.either(is.string, is.bytes)));
  return createHash('sha256').update(Buffer.from(key, 'base64')).digest('hex').slice(0, 16);
}

/**
 * Returns the secret of the first token in a token file, which is the token that a client sends.
 * @throws GrpError NODE_FILE_UNREADABLE, NODE_FILE_PERMISSIONS, NODE_TOKEN_INVALID
 */
export async function readTokenFile(file: string): Promise<string> {
  return tokensIn(file, await readSecret(file))[0].secret;
}

/**
 * Reads all tokens in a node's token file. Only a node with a cluster key may have none, and then serves only key
 * holders. Any other node would serve everybody.
 * @throws GrpError the same errors as `readTokenFile`
 */
export async function readTokens(file: string, { hasKey }: { readonly hasKey: boolean }): Promise<readonly Token[]> {
  const text = await readSecret(file);
  return hasKey && tokenLines(text).length === 0 ? [] : tokensIn(file, text);
}

function tokensIn(file: string, text: string): readonly [Token, ...Token[]] {
  return parseTokens(text, (problem) => nodeError('NODE_TOKEN_INVALID', { context: { file, problem } }));
}
