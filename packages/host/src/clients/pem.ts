// Parses certificate and private key files, for both the node and the command line. For a file that it cannot use, it
// says what is wrong in plain words.
import type { X509Certificate } from 'node:crypto';
import { causeText } from '@grp/core/internal';
import { decodeText } from '@grp/core/internal/text';

/** Creates the error to throw for an unusable file. `problem` is a clause such as "it has none". */
type Invalid = (problem: string) => Error;

// `node:crypto` is loaded on demand, because every command loads this file and most commands need no TLS.
const crypto = () => process.getBuiltinModule('node:crypto');

/** The first byte of a certificate in the binary DER format. It is also the ASCII digit "0". */
const derSequence = 0x30;

/**
 * Returns all certificates of a file as PEM. The file may be DER, or PEM that is mixed with keys and other text. Throws
 * if there is no certificate, or one is corrupt.
 */
export function parseCertificates(bytes: Uint8Array, invalid: Invalid): string {
  // The second byte distinguishes DER from text that starts with "0". In a certificate, it introduces a multi-byte
  // length, which puts it outside of ASCII.
  if (bytes[0] === derSequence && (bytes[1] ?? 0) > 0x80) return parseCertificate(bytes, invalid).toString();
  const text = decodePem(bytes, invalid);
  const blocks = parseBlocks(text, '(?:TRUSTED |X509 )?CERTIFICATE', invalid);
  if (blocks.length === 0) {
    throw invalid(text.includes('PRIVATE KEY-----') ? 'it has a private key instead' : 'it has none');
  }
  for (const block of blocks) parseCertificate(block, invalid);
  return blocks.join('');
}

/** Returns the first private key of a PEM file. Throws if it is missing, encrypted or corrupt. */
export function parsePrivateKey(text: string, invalid: Invalid): string {
  if (/ENCRYPTED PRIVATE KEY-----|Proc-Type: *4,ENCRYPTED/.test(text)) {
    throw invalid('it needs a passphrase; save it without one');
  }
  const [block] = parseBlocks(text, '(?:[A-Z]+ )?PRIVATE KEY', invalid);
  if (block === undefined) {
    throw invalid(text.includes('CERTIFICATE-----') ? 'it has a certificate instead' : 'it has none');
  }
  try {
    crypto().createPrivateKey(block);
  } catch (cause) {
    throw invalid(`the key in it is corrupt (${causeText(cause)})`);
  }
  return block;
}

/**
 * Reorders the certificates so that the one that matches `key` comes first, as TLS requires. Returns undefined if none
 * matches.
 */
export function chainFor(certificates: string, key: string): string | undefined {
  const privateKey = crypto().createPrivateKey(key);
  const blocks = splitPem(certificates);
  const own = blocks.find((block) => new (crypto().X509Certificate)(block).checkPrivateKey(privateKey));
  return own === undefined ? undefined : [own, ...blocks.filter((block) => block !== own)].join('');
}

/** Splits a result of `parseCertificates` into its individual certificates. */
export function splitPem(pem: string): readonly string[] {
  return pem.split(/(?=-----BEGIN )/);
}

function decodePem(bytes: Uint8Array, invalid: Invalid): string {
  try {
    return decodeText(bytes, 'the file');
  } catch {
    throw invalid('it is neither DER nor text in UTF-8; save it as UTF-8');
  }
}

/** Returns the PEM blocks whose label matches the regular expression `label`. */
function parseBlocks(text: string, label: string, invalid: Invalid): readonly string[] {
  const starts = text.matchAll(new RegExp(`-----BEGIN (${label})-----[^-]*(-----END \\1-----)?`, 'g'));
  return Array.from(starts, ([block, name, end]) => {
    if (end === undefined) throw invalid(`it is cut off: a line -----END ${name}----- is missing`);
    if (!/-----\r?\n[^-]*\n-----END/.test(block)) {
      throw invalid('its lines are indented or joined; export it again as PEM');
    }
    return `${block}\n`;
  });
}

function parseCertificate(encoded: string | Uint8Array, invalid: Invalid): X509Certificate {
  try {
    return new (crypto().X509Certificate)(encoded);
  } catch (cause) {
    throw invalid(`a certificate in it is corrupt (${causeText(cause)})`);
  }
}
