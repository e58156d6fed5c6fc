// Reads and validates the TLS files of a node. `readTls` runs at the start and on each reload, and `readTrust` only at
// the start.
//
// Mistakes in these files should be reported to the operator before they lock clients out. So `readTls` tries the files
// in an in-memory handshake, `checkRenewal` refuses a reload that would make things worse, and `certificateWarning`
// reports a certificate that is about to expire.
import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { duplexPair } from 'node:stream';
import { connect, createServer, type SecureContextOptions } from 'node:tls';
import type { GrpError } from '@grp/core';
import { causeText } from '@grp/core/internal';
import { readSecret, unreadable } from '../data/data-dir.ts';
import { nodeError } from '../errors.ts';
import type { Impaired } from '../health/codes.ts';
import { parseCertificates, chainFor, parsePrivateKey, splitPem } from './pem.ts';

/** The options that name TLS files. */
interface TlsOptions {
  readonly tlsCert?: string | undefined;
  readonly tlsKey?: string | undefined;
  readonly tlsClientCa?: string | undefined;
  readonly tlsTrust?: string | undefined;
}

/** The certificate chain and private key that the client ports use, in PEM. */
export interface TlsFiles {
  readonly cert: Buffer;
  readonly key: Buffer;
  /** If defined, clients must present a certificate that this CA has signed. */
  readonly ca: Buffer | undefined;
}

/**
 * Reads the certificate, the key and the client CA, and checks that a handshake succeeds with them. Returns undefined
 * without a certificate.
 * @throws GrpError NODE_OPTION_INVALID, NODE_FILE_UNREADABLE, NODE_FILE_PERMISSIONS, NODE_TLS_INVALID
 */
export async function readTls(options: TlsOptions): Promise<TlsFiles | undefined> {
  const { tlsCert, tlsKey } = options;
  if (tlsCert === undefined && tlsKey === undefined) return undefined;
  if (tlsKey === undefined) throw missing('tlsCert', 'tlsKey is missing: the private key of the certificate');
  if (tlsCert === undefined) throw missing('tlsKey', 'tlsCert is missing: the certificate of the key');
  const certificates = await readCertificates(tlsCert);
  const key = parsePrivateKey(await readSecret(tlsKey), (problem) =>
    invalid(`${tlsKey} has no private key: ${problem}`),
  );
  const ca = await readClientCa(options);
  const chain = chainFor(certificates.toString(), key);
  if (chain === undefined) throw invalid(`the key in ${tlsKey} is not that of the certificate in ${tlsCert}`);
  const files = { cert: Buffer.from(chain), key: Buffer.from(key), ca };
  await tryHandshake(files).catch((cause: unknown) => {
    throw invalid(`no handshake succeeds with ${tlsCert}: ${causeText(cause)}`);
  });
  return files;
}

/**
 * Reads the CA from which clients must have a certificate, if one is configured.
 * @throws GrpError NODE_FILE_UNREADABLE, NODE_TLS_INVALID
 */
export async function readClientCa({ tlsClientCa }: TlsOptions): Promise<Buffer | undefined> {
  return tlsClientCa === undefined ? undefined : readCertificates(tlsClientCa);
}

/**
 * Reads the CA that signed the certificates of the other nodes, if one is configured.
 * @throws GrpError NODE_FILE_UNREADABLE, NODE_TLS_INVALID
 */
export async function readTrust({ tlsTrust }: TlsOptions): Promise<Buffer | undefined> {
  return tlsTrust === undefined ? undefined : readCertificates(tlsTrust);
}

async function readCertificates(file: string): Promise<Buffer> {
  const bytes = await readFile(file).catch(unreadable(file));
  return Buffer.from(parseCertificates(bytes, (problem) => invalid(`${file} has no valid certificate: ${problem}`)));
}

/** Returns the options for a TLS server that uses these files. */
export function contextOf({ cert, key, ca }: TlsFiles): SecureContextOptions {
  return { cert, key, minVersion: 'TLSv1.2', ...(ca && { ca }) };
}

/**
 * Performs a TLS handshake in memory, and rejects if it fails. This only tests that a server can work with the files,
 * so neither side verifies certificates.
 */
async function tryHandshake(files: TlsFiles): Promise<void> {
  const [near, far] = duplexPair();
  try {
    await new Promise((resolve, reject) => {
      createServer(contextOf(files), resolve).on('tlsClientError', reject).emit('connection', far);
      connect({ socket: near, rejectUnauthorized: false }).on('error', reject);
    });
  } finally {
    for (const side of [near, far]) side.destroy();
  }
}

/** The OID of the extended key usage "TLS server authentication". Node.js lists extended usages in `keyUsage`. */
const serverAuth = '1.3.6.1.5.5.7.3.1';

/**
 * Checks for problems that `tryHandshake` does not notice, but that lock clients out once certificates are verified.
 * Maps the description of each problem to whether the files have it.
 */
function lockoutsOf({ cert }: TlsFiles, wallMs: number): Readonly<Record<string, boolean>> {
  const { validFrom, validTo, keyUsage } = new X509Certificate(cert);
  return {
    'the new certificate has expired': wallMs > Date.parse(validTo),
    'the new certificate is not valid yet by the clock of this host': wallMs < Date.parse(validFrom),
    'the new certificate is not for servers':
      (keyUsage as readonly string[] | undefined)?.includes(serverAuth) === false,
  };
}

/**
 * Throws if the new files have a problem that would lock clients out. A problem that the old files have too is
 * tolerated, because the reload does not make it worse.
 * @throws GrpError NODE_TLS_INVALID
 */
export function checkRenewal(old: TlsFiles, next: TlsFiles, wallMs: number): void {
  const before = lockoutsOf(old, wallMs);
  for (const [problem, holds] of Object.entries(lockoutsOf(next, wallMs))) {
    if (holds && before[problem] !== true) throw invalid(problem);
  }
}

/** Like `checkRenewal`, for the client CA. */
export function checkClientCa(old: Buffer, next: Buffer): void {
  const hasRoot = (ca: Buffer): boolean => authoritiesIn(ca).some(({ issuer, subject }) => issuer === subject);
  if (hasRoot(old) && !hasRoot(next)) throw invalid('the file of the client CA has no root certificate');
}

/** Parses all certificates in a CA file. */
export function authoritiesIn(ca: Buffer): readonly X509Certificate[] {
  return splitPem(ca.toString()).map((block) => new X509Certificate(block));
}

const dayMs = 86_400_000;

/**
 * Returns a warning if the certificate has expired or expires soon. "Soon" means within 14 days, or within the last
 * fifth of its lifetime if that is shorter, so that a short-lived certificate does not cause a permanent warning.
 */
export function certificateWarning({ cert }: TlsFiles, wallMs: number): Impaired | undefined {
  const { validFrom, validTo } = new X509Certificate(cert);
  const [from, to] = [Date.parse(validFrom), Date.parse(validTo)];
  if (to - wallMs > Math.min(14 * dayMs, (to - from) / 5)) return undefined;
  const end = `${new Date(to).toISOString().slice(0, 16).replace('T', ' ')} UTC`;
  const reason = `its certificate ${wallMs < to ? `ends at ${end}` : `ended at ${end}, so clients refuse it`}`;
  return { code: 'certificate', reason };
}

function missing(option: string, problem: string): GrpError {
  const hint = 'Set --tls-cert and --tls-key to the files of a certificate and its private key.';
  return nodeError('NODE_OPTION_INVALID', { context: { option, problem }, hint });
}

function invalid(problem: string): GrpError {
  return nodeError('NODE_TLS_INVALID', { context: { problem } });
}
