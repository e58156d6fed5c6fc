// Lets a client trust a cluster when it knows only the fingerprint of the cluster's authority, as the users of the chat
// and the messenger do. A node sends its authority along with its own certificate, so the client picks it out of the
// chain by its fingerprint. This file doesn't load the encoder for certificates.
import { X509Certificate } from 'node:crypto';
import { connect, type ConnectionOptions, type DetailedPeerCertificate, type TLSSocket } from 'node:tls';
import type { Check, HostPort } from '@grp/core';
import { is } from '@grp/core/internal';
import { fingerprintOf, serverNameOf } from './fingerprint.ts';

export const fingerprintCheck: Check = is.such(
  'the fingerprint of an authority, which has 64 hexadecimal digits in lower case',
  (value) => typeof value === 'string' && /^[0-9a-f]{64}$/.test(value),
);

/**
 * Returns the authority with this fingerprint in PEM format, if it has issued the certificate of the socket's server.
 * The handshake must have completed, because that proves that the server has the certificate's private key.
 */
export function issuingAuthority(socket: TLSSocket, fingerprint: string): string | undefined {
  const { raw, issuerCertificate }: Partial<DetailedPeerCertificate> = socket.getPeerCertificate(true);
  if (raw === undefined || issuerCertificate === undefined) return undefined;
  const [own, authority] = [new X509Certificate(raw), new X509Certificate(issuerCertificate.raw)];
  // Anybody can present a copy of the authority's certificate, so its signature on the server's is what counts.
  const isIssued = fingerprintOf(authority.publicKey) === fingerprint && own.verify(authority.publicKey);
  return isIssued && own.checkHost(serverNameOf(fingerprint)) !== undefined ? authority.toString() : undefined;
}

const handshakeMs = 5_000;

/** Whether a server's certificate comes from a cluster key. Resolves with false if the handshake fails. */
export function hasDerivedCertificate(options: ConnectionOptions & HostPort): Promise<boolean> {
  const socket = connect({ ...options, timeout: handshakeMs });
  return new Promise<boolean>((resolve) => {
    socket.once('secureConnect', () => {
      const { raw }: Partial<DetailedPeerCertificate> = socket.getPeerCertificate(true).issuerCertificate ?? {};
      const fingerprint = raw && fingerprintOf(new X509Certificate(raw).publicKey);
      resolve(fingerprint !== undefined && issuingAuthority(socket, fingerprint) !== undefined);
    });
    for (const event of ['error', 'timeout', 'close']) socket.on(event, () => resolve(false));
  }).finally(() => socket.destroy());
}

/** What `findAuthority` has learnt about a server. */
export type AuthoritySearch =
  /** `ca` and `servername` are the options of `tls.connect` for later connections. */
  | { readonly found: 'authority'; readonly ca: string; readonly servername: string }
  /**
   * The server has a certificate from somebody else, responds in another protocol, ends the handshake for an unknown
   * reason, or can't be reached.
   */
  | { readonly found: 'other-certificate' | 'no-tls' | 'refusal' | 'nothing'; readonly problem: string };

/** OpenSSL's errors for a response that is not a TLS record. */
const notTlsCodes = new Set(['ERR_SSL_WRONG_VERSION_NUMBER', 'ERR_SSL_PACKET_LENGTH_TOO_LONG']);

interface SearchOptions {
  readonly timeoutMs: number;
  /** The client's certificate and its key, so that a server that requires one doesn't count a refusal. */
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

/** Asks a server for the authority with this fingerprint, in a handshake that sends no data. */
export function findAuthority(
  { host, port }: HostPort,
  fingerprint: string,
  { timeoutMs, cert, key }: SearchOptions,
): Promise<AuthoritySearch> {
  return new Promise((resolve) => {
    const servername = serverNameOf(fingerprint);
    const socket = connect({ host, port, servername, cert, key, rejectUnauthorized: false });
    const timer = setTimeout(() => {
      resolve({ found: 'nothing', problem: `no connection within ${timeoutMs} ms` });
      socket.destroy();
    }, timeoutMs);
    let isConnected = false;
    socket.once('connect', () => (isConnected = true)).once('close', () => clearTimeout(timer));
    socket.on('error', ({ code, message }: NodeJS.ErrnoException) => {
      if (notTlsCodes.has(code ?? '')) resolve({ found: 'no-tls', problem: 'it does not use TLS' });
      else if (isConnected) resolve({ found: 'refusal', problem: `it ends the TLS handshake (${code ?? message})` });
      else resolve({ found: 'nothing', problem: message || (code ?? 'no connection') });
    });
    socket.once('secureConnect', () => {
      const ca = issuingAuthority(socket, fingerprint);
      const problem = 'its certificate is from another authority';
      resolve(ca === undefined ? { found: 'other-certificate', problem } : { found: 'authority', ca, servername });
      socket.destroySoon();
    });
  });
}
