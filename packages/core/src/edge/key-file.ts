// The rules for key files, which nodes, commands and the option `keyFile` share. Reading the file is left to the caller.
import { checkValue, is, secret } from './checks.ts';

/** The lengths of a key, in bytes. */
export const keySizes: readonly number[] = [16, 24, 32];

const fileBytesMax = 65_536;

/** Says why a file with this mode and size must not be used as a key file. Returns undefined if it may be used. */
export function keyFileProblem(
  { mode, size }: { readonly mode: number; readonly size: number },
  platform: string,
): string | undefined {
  if (platform !== 'win32' && (mode & 0o077) !== 0) return 'other users have access to it, so give it the mode 600';
  return size > fileBytesMax ? 'it is too large for a key file' : undefined;
}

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
  if (/^[0-9a-f]+$/i.test(text) && keySizes.includes(text.length / 2)) {
    return Uint8Array.from(text.match(/../g) ?? [], (pair) => parseInt(pair, 16));
  }
  const digits = unpadded(text).replaceAll('-', '+').replaceAll('_', '/');
  if (!/^[A-Za-z0-9+/]+$/.test(digits) || !keySizes.includes(Math.floor((digits.length * 3) / 4))) return undefined;
  if (digits.length % 4 === 1) return undefined;
  // The last digit has spare bits, which `atob` ignores. To detect a wrong digit there, encode the result again.
  const decoded = atob(digits);
  return unpadded(btoa(decoded)) === digits ? Uint8Array.from(decoded, (byte) => byte.charCodeAt(0)) : undefined;
}

function unpadded(base64: string): string {
  return base64.replace(/={0,2}$/, '');
}
