// The text of a key file, and the proof with which a node tells a command on its host where that file is. This file
// doesn't load the library for X.509.
import { createHmac, hkdfSync } from 'node:crypto';
import { checkValue, is, secret } from '@grp/core/internal';

/** The lengths of a cluster key, in bytes. */
export const keySizes: readonly number[] = [16, 24, 32];

/**
 * Returns the keys in the text of a key file, in which the primary key comes first. Each line has one key. Empty lines
 * and lines that start with `#` are skipped.
 * @param invalid creates the error for a line that is not a key. A file without any key is reported as line 1.
 */
export function parseKeys(text: string, invalid: (line: number) => Error): readonly Uint8Array[] {
  const keys = text.split('\n').flatMap((line, index) => {
    const content = line.trim();
    if (content === '' || content.startsWith('#')) return [];
    const key = parseKey(content);
    if (key === undefined) throw invalid(index + 1);
    return [key];
  });
  if (keys.length === 0) throw invalid(1);
  return keys;
}

/**
 * Decodes a key from hex, base64 or base64url, with or without padding. Returns undefined unless the text is a key of
 * 16, 24 or 32 bytes. Hex wins if the text could be both, so 32 hex digits are a key of 16 bytes.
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

/** What a node asserts when it names its key file. */
export interface KeyFileClaim {
  /** The absolute path of the file. */
  readonly keyFile: string;
  /** A random text that the command has chosen, so that an old proof is of no use. */
  readonly challenge: string;
  /** The IP address of the node's end of the connection. */
  readonly address: string;
  /** The port of the node's end of the connection. */
  readonly port: number;
}

/**
 * Proves that the program at an address already has the key in the file that it names. Any user of a host can listen on
 * a free port, and could otherwise make a command use the key of another cluster. The proof covers the address, so that
 * such a program cannot pass on the response of a real node.
 */
export function proveKeyFile(key: Uint8Array, { keyFile, challenge, address, port }: KeyFileClaim): string {
  // A socket that accepts both IP families reports an IPv4 address in its mapped form.
  const claim = JSON.stringify([keyFile, challenge, address.replace(/^::ffff:/, ''), port]);
  const proofKey = Buffer.from(hkdfSync('sha256', key, '', 'grp key file proof 1', 32));
  return createHmac('sha256', proofKey).update(claim).digest('hex');
}
