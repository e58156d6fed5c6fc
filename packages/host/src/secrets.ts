import { createHash, createPrivateKey, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createSecureContext } from 'node:tls';
import type { GrpError } from '@grp/core';
import { checkValue, is, secret } from '@grp/core/edge';
import { readSecret, unreadable } from './data-dir.ts';
import { nodeError } from './errors.ts';
import type { Impaired } from './ports.ts';

const keySizes: readonly number[] = [16, 24, 32];

/**
 * Reads the cluster keys from a file, the primary one first. Each line has one key of 16, 24 or 32 bytes in base64 or
 * hex. Empty lines and lines that start with `#` are skipped. Thirty-two hex digits are a key of 16 bytes, not base64
 * of 24 bytes.
 * @throws GrpError NODE_FILE_UNREADABLE, NODE_FILE_PERMISSIONS (others than the owner may read it), NODE_KEY_INVALID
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

/** Base64 (either alphabet, padding optional) or hex of a key; undefined for anything else. */
export function parseKey(text: string): Uint8Array | undefined {
  checkValue('parseKey', 'text', text, secret(is.string));
  const hex = /^(?:[0-9a-f]{2})+$/i.test(text) ? Buffer.from(text, 'hex') : undefined;
  if (hex !== undefined && keySizes.includes(hex.length)) return new Uint8Array(hex);
  const digits = text
    .replace(/={0,2}$/, '')
    .replaceAll('-', '+')
    .replaceAll('_', '/');
  const bytes = Buffer.from(digits, 'base64');
  // Node.js ignores characters that are not base64. So the result is encoded again and compared.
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
 * Reads the bearer token from the first line of a file: 16 to 512 visible ASCII characters.
 * @throws GrpError NODE_FILE_UNREADABLE, NODE_FILE_PERMISSIONS, NODE_TOKEN_INVALID
 */
export async function readTokenFile(file: string): Promise<string> {
  const token = (await readSecret(file)).trim();
  if (!/^[\u0021-\u007E]{16,512}$/.test(token)) throw nodeError('NODE_TOKEN_INVALID', { context: { file } });
  return token;
}

/** The options that name TLS files, all in PEM. */
interface TlsOptions {
  readonly tlsCert?: string | undefined;
  readonly tlsKey?: string | undefined;
  readonly tlsCa?: string | undefined;
  readonly tlsClientCa?: string | undefined;
  readonly tlsTrust?: string | undefined;
}

/** The certificate and key for HTTP, chat and tracker. */
export interface TlsFiles {
  readonly cert: Buffer;
  readonly key: Buffer;
  /** Clients must present a certificate that this authority has signed. */
  readonly ca: Buffer | undefined;
}

/** @throws GrpError NODE_OPTION_INVALID, NODE_FILE_UNREADABLE, NODE_FILE_PERMISSIONS, NODE_TLS_INVALID */
export async function readTls(options: TlsOptions): Promise<TlsFiles | undefined> {
  const { tlsCert, tlsKey, tlsCa, tlsClientCa = tlsCa } = options;
  if (tlsCert === undefined && tlsKey === undefined) {
    if (tlsClientCa === undefined) return undefined;
    const option = tlsCa === undefined ? 'tlsClientCa' : 'tlsCa';
    throw missing(
      option,
      'it says whose clients are let in, so the node must serve TLS: tlsCert and tlsKey are missing',
    );
  }
  if (tlsKey === undefined) throw missing('tlsCert', 'tlsKey is missing: the private key of the certificate');
  if (tlsCert === undefined) throw missing('tlsKey', 'tlsCert is missing: the certificate of the key');
  const cert = await readCertificates(tlsCert);
  const key = Buffer.from(await readSecret(tlsKey));
  const ca = tlsClientCa === undefined ? undefined : await readCertificates(tlsClientCa);
  let privateKey;
  try {
    privateKey = createPrivateKey(key);
  } catch {
    const isSealed = key.includes('ENCRYPTED');
    throw invalid(`${tlsKey} has no private key in PEM${isSealed ? ' without a passphrase' : ''}`);
  }
  let certificate;
  try {
    certificate = new X509Certificate(cert);
    createSecureContext({ cert, key });
  } catch (cause) {
    if (certificate?.checkPrivateKey(privateKey) === false)
      throw invalid(`the key in ${tlsKey} is not that of the certificate in ${tlsCert}`);
    throw invalid(`${tlsCert}: ${cause instanceof Error ? cause.message : 'unknown'}`);
  }
  return { cert, key, ca };
}

const dayMs = 86_400_000;

/** A certificate must be renewed in the last fifth of its time, at the latest 14 days before its end. */
export function certificateWarning({ cert }: TlsFiles, wallMs: number): Impaired | undefined {
  const { validFrom, validTo } = new X509Certificate(cert);
  const [from, to] = [Date.parse(validFrom), Date.parse(validTo)];
  if (to - wallMs > Math.min(14 * dayMs, (to - from) / 5)) return undefined;
  const end = `${new Date(to).toISOString().slice(0, 16).replace('T', ' ')} UTC`;
  const reason = `its certificate ${wallMs < to ? `ends at ${end}` : `ended at ${end}, so clients refuse it`}`;
  return { code: 'certificate', reason };
}

/** Reads the authority that signed the certificates of the other nodes. @throws GrpError as `readTls` */
export async function readTrust({ tlsCa, tlsTrust = tlsCa }: TlsOptions): Promise<Buffer | undefined> {
  return tlsTrust === undefined ? undefined : readCertificates(tlsTrust);
}

async function readCertificates(file: string): Promise<Buffer> {
  const bytes = await readFile(file).catch(unreadable(file));
  const text = bytes.toString('latin1');
  if (/-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----/.test(text)) return bytes;
  const holds = text.includes('PRIVATE KEY-----')
    ? 'it holds a private key'
    : text.includes('\0')
      ? 'it is UTF-16 or binary: save it as plain text'
      : 'nothing in it begins with -----BEGIN CERTIFICATE-----';
  throw invalid(`${file} has no certificate in PEM; ${holds}`);
}

function missing(option: string, problem: string): GrpError {
  const hint = 'On the command line: --tls-cert FILE --tls-key FILE.';
  return nodeError('NODE_OPTION_INVALID', { context: { option, problem }, hint });
}

function invalid(problem: string): GrpError {
  return nodeError('NODE_TLS_INVALID', { context: { problem } });
}
