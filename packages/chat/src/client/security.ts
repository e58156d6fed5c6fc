// Decides how the client secures its connection to each server, and refuses to connect to another host in the clear.
//
// A server with a cluster key has a certificate from that key's "authority". During a rotation of the key, the client
// cannot know which of its authorities a server has, so it finds that out in a handshake before each connection. It
// takes the first of these that applies:
// 1. An authority for which it has the key, or one whose fingerprint it knows.
// 2. The certificates of the option `tls`.
// 3. A plain connection, on loopback or with `insecure`, if the server has responded to each handshake in another
//    protocol. A reset is not enough, because a server with TLS causes one when it restarts.
import { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import type { KeyHolderTls } from '@grp/certificates';
import { findAuthority, fingerprintOf } from '@grp/certificates/internal';
import {
  failoverDefaults,
  isInsecure,
  isLoopback,
  parseAddress,
  requireEncryption,
  tryParseAddress,
  type Setback,
} from '@grp/core/internal';
import { ChannelCredentials, type ChannelOptions } from '@grpc/grpc-js';

/** Whom the client trusts, and the certificate that it presents. Certificates and the key are text in PEM format. */
export interface ChatClientTls {
  /** The certificate authorities to trust. Default: those that Node.js trusts. */
  readonly ca?: string | undefined;
  /**
   * Trusts the servers of a cluster by the fingerprints of its authorities, instead of by `ca`. An invitation link and
   * `grp chat create-account` give them. While it runs, the client follows a rotation of the cluster key.
   */
  readonly fingerprints?: readonly string[] | undefined;
  /** Certificate of the client, for servers that require one. */
  readonly cert?: string | undefined;
  /** Private key of the certificate. */
  readonly key?: string | undefined;
}

/** How the connection to one server is secured. */
export interface Security {
  readonly credentials: ChannelCredentials;
  readonly options?: ChannelOptions;
}

interface TrustOptions {
  /** The addresses that the program gave. */
  readonly servers: readonly string[];
  readonly tls?: ChatClientTls | undefined;
  /** Returns the TLS options for each cluster key that the client has now. */
  readonly keyHolders?: (() => Promise<readonly KeyHolderTls[]>) | undefined;
  readonly insecure?: boolean | undefined;
}

const hint =
  'Pass --fingerprint with the value from your invitation or from the operator, or else --key-file or --tls-ca (in a program, the option tls or keyFile). On a network that you trust, pass --insecure (insecure: true).';

export class Trust {
  readonly #options: TrustOptions;
  readonly #isInsecure: boolean;
  #fingerprints: readonly string[];

  constructor(options: TrustOptions) {
    this.#options = options;
    this.#isInsecure = isInsecure(options.insecure);
    this.#fingerprints = options.tls?.fingerprints ?? [];
  }

  /** Whether the client has a way to use this server. */
  permits(server: string): boolean {
    return (this.#options.tls ?? this.#options.keyHolders) !== undefined || this.#mayBePlain(server);
  }

  /**
   * Call this before the first request to a server. It also checks the program's own addresses, so that the
   * result doesn't depend on which of them the client happens to ask first.
   * @throws GrpError SECRET_UNENCRYPTED
   */
  require(server: string): void {
    const address = [server, ...this.#options.servers].find((one) => !this.permits(one));
    if (address !== undefined) requireEncryption({ address, secret: 'password or session', insecure: false, hint });
  }

  /** Replaces the fingerprints with those that a server has reported, so that a removed key is no longer trusted. */
  learn(fingerprints: readonly string[]): void {
    if (this.#fingerprints.length > 0 && fingerprints.length > 0) this.#fingerprints = fingerprints;
  }

  /** Returns how to secure a new connection, or a setback if the server cannot be trusted or reached. */
  async securityAt(server: string, viaProxy: boolean): Promise<Security | Setback> {
    const { tls, keyHolders } = this.#options;
    const holders = (await keyHolders?.()) ?? [];
    const candidates = [
      ...holders.map(({ ca, cert, key }) => ({
        fingerprint: fingerprintOf(new X509Certificate(ca).publicKey),
        cert,
        key,
      })),
      ...this.#fingerprints.map((fingerprint) => ({ fingerprint, cert: tls?.cert, key: tls?.key })),
    ];
    // The handshake that finds an authority cannot pass through an HTTP proxy, so assume the primary key there.
    if (viaProxy && holders[0] !== undefined) return ofAuthority(holders[0]);

    let problem = 'a fingerprint cannot be checked through a proxy';
    let hasOtherCertificate = false;
    let isPlain = !viaProxy || candidates.length === 0;
    for (const { fingerprint, ...own } of viaProxy ? [] : candidates) {
      const timeoutMs = failoverDefaults.connectMs;
      const search = await findAuthority(parseAddress(server), fingerprint, { timeoutMs, ...own });
      if (search.found === 'authority') return ofAuthority({ ...search, ...own });
      ({ problem } = search);
      if (search.found === 'nothing') return unreached(server, problem);
      hasOtherCertificate ||= search.found === 'other-certificate';
      isPlain &&= search.found === 'no-tls';
    }

    if (tls !== undefined && tls.fingerprints === undefined) return ofOwnTls(server, tls);
    if (isPlain && this.#mayBePlain(server)) return { credentials: ChannelCredentials.createInsecure() };
    return { ...unreached(server, problem), certificate: hasOtherCertificate ? 'untrusted' : undefined };
  }

  #mayBePlain(server: string): boolean {
    return this.#isInsecure || isLoopback(tryParseAddress(server)?.host ?? '');
  }
}

export function unreached(server: string, problem: string): Setback {
  return { type: 'setback', outcome: 'unreached', problem: `${server}: ${problem}` };
}

function ofAuthority({ ca, cert, key, servername }: ChatClientTls & { readonly servername: string }): Security {
  return {
    credentials: ChannelCredentials.createSsl(bytes(ca), bytes(key), bytes(cert)),
    options: { 'grpc.ssl_target_name_override': servername },
  };
}

function ofOwnTls(server: string, { ca, cert, key }: ChatClientTls): Security {
  const host = tryParseAddress(server)?.host ?? '';
  if (isIP(host) === 0) return { credentials: ChannelCredentials.createSsl(bytes(ca), bytes(key), bytes(cert)) };
  // grpc-js would send the IP address as the server name (SNI), which TLS forbids. So send a dummy name, and check the
  // certificate against the real address.
  return {
    credentials: ChannelCredentials.createSsl(bytes(ca), bytes(key), bytes(cert), {
      checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate),
    }),
    options: { 'grpc.ssl_target_name_override': 'unnamed.invalid' },
  };
}

function bytes(pem: string | undefined): Buffer | null {
  return pem === undefined ? null : Buffer.from(pem);
}
