// TLS for the CLI's clients. This file reads the files that `--tls-ca`, `--tls-cert` and `--tls-key` name, and
// translates TLS errors into advice for the user.
//
// It also has probes, which perform a handshake and send no data. `speaksTls` finds out whether a server uses TLS,
// `acceptsTls` whether it has a certificate that we trust, and `probeRefusal` why a TLS connection to it fails.
import { readFile } from 'node:fs/promises';
import { GrpError, type HostPort } from '@grp/core';
import { certificateProblem, systemErrorCode, type CertificateProblem } from '@grp/core/internal';
import { parseCertificates, chainFor, parsePrivateKey } from '@grp/host/api';
import { cliError, unreadable } from '../frame/errors.ts';
import { readSecret } from '../frame/input.ts';

/** The paths of the TLS files, by the names of their flags. */
export interface TlsFiles {
  /** The certificate of the trusted CA. */
  readonly 'tls-ca'?: string | undefined;
  /** The client's certificate. */
  readonly 'tls-cert'?: string | undefined;
  /** The client's private key. Other users must not be able to read it. */
  readonly 'tls-key'?: string | undefined;
}

/** The contents of the `TlsFiles`, or what a cluster key gives in their place, in PEM format. */
export interface TlsMaterial {
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  /** The name to ask for and to verify (default: the server's host). */
  readonly servername?: string;
}

/** @throws GrpError CLI_FILE_UNREADABLE, CLI_KEY_FILE_OPEN, CLI_TLS_FILE, CLI_TLS_PAIR */
export async function readTls(files: TlsFiles): Promise<TlsMaterial> {
  const { 'tls-ca': ca, 'tls-cert': cert, 'tls-key': key } = files;
  if ((cert === undefined) !== (key === undefined)) {
    const [given, missing] = key === undefined ? ['tls-cert', 'tls-key'] : ['tls-key', 'tls-cert'];
    throw cliError('CLI_TLS_PAIR', { context: { given, missing } });
  }
  const trust = ca === undefined ? {} : { ca: await readCertificates(ca, 'tls-ca') };
  if (cert === undefined || key === undefined) return trust;
  const certificates = await readCertificates(cert, 'tls-cert');
  const unusable = (problem: string): Error =>
    cliError('CLI_TLS_FILE', {
      context: { file: key, flag: 'tls-key', wanted: 'private key', block: 'PRIVATE KEY', problem },
    });
  const privateKey = parsePrivateKey(await readSecret(key), unusable);
  const chain = chainFor(certificates, privateKey);
  if (chain === undefined) throw unusable(`it is not that of the certificate in ${cert}`);
  return { ...trust, cert: chain, key: privateKey };
}

async function readCertificates(file: string, flag: string): Promise<string> {
  return parseCertificates(await readFile(file).catch(unreadable(file)), (problem) =>
    cliError('CLI_TLS_FILE', { context: { file, flag, wanted: 'certificate', block: 'CERTIFICATE', problem } }),
  );
}

/** A TLS problem in plain words, and a hint on how to fix it. */
export interface TlsProblem {
  readonly reason: string;
  readonly hint: string;
  /** True if the client could not verify who the server is. */
  readonly isUnknownServer?: boolean;
}

const trustHint =
  'Pass the cluster key with --key-file FILE, or the CA that signed its certificate with --tls-ca FILE.';

/** The client has started a handshake with a server that does not use TLS. */
export const noTls: TlsProblem = {
  reason: 'it does not use TLS',
  hint: 'Leave out --tls-ca and the other flags for TLS, and use http:// instead of https://.',
};

const certificateProblems: Readonly<Record<CertificateProblem, TlsProblem>> = {
  untrusted: { reason: 'its certificate is not trusted', hint: trustHint, isUnknownServer: true },
  expired: {
    reason: 'its certificate is not valid now',
    hint: 'Renew the certificate, or correct the clock of this host.',
  },
  'other-name': {
    reason: 'its certificate is for other names',
    hint: 'Use a name or an address that is in the certificate, or add this one to the node with --tls-name.',
    isUnknownServer: true,
  },
  'client-refused': {
    reason: 'it wants a certificate that it trusts from its clients',
    hint: 'Set --tls-cert FILE --tls-key FILE.',
  },
};

/** The server requires TLS, but the request did not use it. */
export const tlsNeeded: TlsProblem = {
  reason: 'it speaks TLS only',
  hint: trustHint,
};

/** Returns the known TLS problem that an error's code or message describes, if there is one. */
export function tlsProblem(text: string): TlsProblem | undefined {
  const problem = certificateProblem(text);
  if (problem !== undefined) return certificateProblems[problem];
  return /wrong[ _]version[ _]number|packet[ _]length[ _]too[ _]long/i.test(text) ? noTls : undefined;
}

/** Like `tlsProblem`, for the error of a socket or for a GrpError that wraps one. */
export function tlsProblemOf(error: unknown): TlsProblem | undefined {
  const cause = error instanceof GrpError ? error.cause : error;
  if (!(cause instanceof Error) || cause instanceof GrpError) return undefined;
  return tlsProblem(`${systemErrorCode(cause)} ${cause.message}`);
}

const handshakeMs = 1_000;

/** Whether a server uses TLS. Its certificate is not verified, which is safe because no data is sent. */
export function speaksTls(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = process.getBuiltinModule('node:tls').connect({ host, port, rejectUnauthorized: false });
    const end = (isTls: boolean): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(isTls);
    };
    const timer = setTimeout(() => end(false), handshakeMs);
    socket.once('secureConnect', () => end(true));
    // A server that rejects the handshake with a TLS alert evidently uses TLS.
    socket.once('error', (cause) => end(/alert/.test(cause.message)));
    socket.once('close', () => end(false));
  });
}

/**
 * How long `probeRefusal` waits for an alert. A server may reject a wrong or missing client certificate only after the
 * client considers the handshake complete.
 */
const refusalMs = 1_000;

/**
 * Connects with the client's TLS settings, and returns the problem that this runs into, such as a rejected client
 * certificate. Returns undefined if no known problem occurs within `refusalMs`.
 */
export function probeRefusal(
  { host, port }: { readonly host: string; readonly port: number },
  tls: TlsMaterial,
): Promise<TlsProblem | undefined> {
  return new Promise((resolve) => {
    const socket = process.getBuiltinModule('node:tls').connect({ host, port, ...tls, ALPNProtocols: ['h2'] });
    const end = (problem?: TlsProblem): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(problem);
    };
    const timer = setTimeout(end, refusalMs);
    socket.once('error', (cause: NodeJS.ErrnoException) => end(tlsProblem(`${cause.code ?? ''} ${cause.message}`)));
    socket.once('close', () => end());
    socket.resume(); // without reading, the alert would not arrive
  });
}

const acceptMs = 2_000;

/** Whether a handshake with these settings succeeds, which includes verifying the server's certificate. */
export function acceptsTls({ host, port }: HostPort, tls: TlsMaterial): Promise<boolean> {
  const socket = process.getBuiltinModule('node:tls').connect({ host, port, ...tls, timeout: acceptMs });
  return new Promise<boolean>((resolve) => {
    socket.once('secureConnect', () => resolve(true));
    for (const event of ['error', 'timeout', 'close']) socket.on(event, () => resolve(false));
  }).finally(() => socket.destroy());
}
