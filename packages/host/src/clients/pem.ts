// Certificates and private keys in the forms in which people save them. The node and the command read them here.
import type { X509Certificate } from 'node:crypto';
import { causeText, decodeText } from '@grp/core';

/** Makes the error for a file. The problem is a clause such as "it has none". */
type Invalid = (problem: string) => Error;

// Not imported, because every command loads this file, and most need no TLS.
const crypto = () => process.getBuiltinModule('node:crypto');

/** The first byte of a file in DER. It is also the digit 0. */
const derSequence = 0x30;

/**
 * The certificates of a file, as PEM that OpenSSL reads whole. The file may be DER, or PEM in UTF-8 or UTF-16 that is
 * indented, joined without line ends, or mixed with other text and keys.
 */
export function parseCertificates(bytes: Uint8Array, invalid: Invalid): string {
  // The second byte of DER announces a long length, and is no character.
  if (bytes[0] === derSequence && (bytes[1] ?? 0) > 0x80) return parseCertificate(bytes, invalid).toString();
  const text = decodePem(bytes);
  const blocks = parseBlocks(text, '(?:TRUSTED |X509 )?CERTIFICATE', invalid);
  if (blocks.length === 0) {
    throw invalid(text.includes('PRIVATE KEY-----') ? 'it has a private key instead' : 'it has none');
  }
  for (const block of blocks) parseCertificate(block, invalid);
  return blocks.join('');
}

/** The private key of a file, as PEM that OpenSSL reads. */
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

/** The same certificates with that of the key first, as TLS needs it. Undefined: none belongs to the key. */
export function chainFor(certificates: string, key: string): string | undefined {
  const privateKey = crypto().createPrivateKey(key);
  const blocks = splitPem(certificates);
  const own = blocks.find((block) => new (crypto().X509Certificate)(block).checkPrivateKey(privateKey));
  return own === undefined ? undefined : [own, ...blocks.filter((block) => block !== own)].join('');
}

/** The single certificates in a result of `parseCertificates`. */
export function splitPem(pem: string): readonly string[] {
  return pem.split(/(?=-----BEGIN )/);
}

/** Text around the blocks, such as the names in an exported bundle, may be in any encoding. */
function decodePem(bytes: Uint8Array): string {
  try {
    return decodeText(bytes, 'the file');
  } catch {
    return Buffer.from(bytes).toString('latin1').replaceAll('\0', '');
  }
}

/** The blocks whose label matches, each in the standard form. */
function parseBlocks(text: string, label: string, invalid: Invalid): readonly string[] {
  const starts = text.matchAll(new RegExp(`-----BEGIN (${label})-----([^-]*)(-----END \\1-----)?`, 'g'));
  return Array.from(starts, ([, name, body = '', end]) => {
    if (end === undefined) throw invalid(`it is cut off: a line -----END ${name}----- is missing`);
    // A value that was copied out of JSON has `\n` for its line ends.
    const lines = body.replaceAll(/\\[nr]|\s/g, '').match(/.{1,64}/g) ?? [];
    return `-----BEGIN ${name}-----\n${lines.join('\n')}\n${end}\n`;
  });
}

function parseCertificate(encoded: string | Uint8Array, invalid: Invalid): X509Certificate {
  try {
    return new (crypto().X509Certificate)(encoded);
  } catch (cause) {
    throw invalid(`a certificate in it is corrupt (${causeText(cause)})`);
  }
}
