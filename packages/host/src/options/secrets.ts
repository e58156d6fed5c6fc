// Reads and parses the files with a node's secrets: the cluster keys, and the tokens of its clients.
import { createHash } from 'node:crypto';
import type { Token } from '@grp/core';
import { checkValue, is, parseTokens, secret } from '@grp/core/internal';
import { readSecret } from '../data/data-dir.ts';
import { nodeError } from '../errors.ts';

const keySizes: readonly number[] = [16, 24, 32];

/**
 * Reads the cluster keys from a file, in which the primary key comes first. Each line has one key of 16, 24 or 32 bytes
 * in base64 or hex. Empty lines and lines that start with `#` are skipped. Hex wins if a line could be both, so 32 hex
 * digits are a key of 16 bytes.
 * @throws GrpError NODE_FILE_UNREADABLE, NODE_FILE_PERMISSIONS if anyone but the owner has access to the file,
 * NODE_KEY_INVALID
 */
export async function readKeyFile(file: string): Promise<readonly Uint8Array[]> {
  const lines = (await readSecret(file)).split('\n');
  const keys: Uint8Array[] = [];
  for (const [index, line] of lines.entries()) {
    const text = line.trim();
    if (text === '' || text.startsWith('#')) continue;
    const key = parseKey(text);
    if (key === undefined) throw nodeError('NODE_KEY_INVALID', { context: { file, line: index + 1 } });
    keys.push(key);
  }
  if (keys.length === 0) throw nodeError('NODE_KEY_INVALID', { context: { file, line: 1 } });
  return keys;
}

/**
 * Decodes a key from hex, base64 or base64url, with or without padding. Returns undefined unless the text is a key of
 * 16, 24 or 32 bytes.
 */
export function parseKey(text: string): Uint8Array | undefined {
  checkValue('parseKey', 'text', text, secret(is.string));
  const hex = /^(?:[0-9a-f]{2})+$/i.test(text) ? Buffer.from(text, 'hex') : undefined;
  if (hex !== undefined && keySizes.includes(hex.length)) return new Uint8Array(hex);
  const digits = text
    .replace(/={0,2}$/, '')
    .replaceAll('-', '+')
    .replaceAll('_', '/');
  const bytes = Buffer.from(digits, 'base64');
  // Node.js silently skips characters that are not base64. To detect them, encode the result again and compare.
  const exact = bytes.toString('base64').replace(/={0,2}$/, '') === digits;
  return exact && keySizes.includes(bytes.length) ? new Uint8Array(bytes) : undefined;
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
  return (await readTokens(file))[0].secret;
}

/** Reads all tokens in a token file. @throws GrpError the same errors as `readTokenFile` */
export async function readTokens(file: string): Promise<readonly [Token, ...Token[]]> {
  return parseTokens(await readSecret(file), (problem) =>
    nodeError('NODE_TOKEN_INVALID', { context: { file, problem } }),
  );
}
