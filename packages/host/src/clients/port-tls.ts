// Decides which certificate a port for clients presents, and which client certificates it recognizes.
//
// The client chooses by the name that it sends in its handshake (SNI):
// - The name of an installed key's authority (`serverNameOf`) gets the certificate from that authority. So a holder of
//   any installed key can verify the node, at any address.
// - Any other name, or none, gets the node's own certificate (`tlsCert`), or else the one from the primary key.
//
// A `PortTls` never changes. `ClientPorts` makes a new one when the keys or the TLS files change.
import { X509Certificate } from 'node:crypto';
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls';
import { serverNameOf } from '@grp/certificates/internal';
import { invariant } from '@grp/core';
import type { Derived } from './derived-certificates.ts';
import { contextOf, type TlsFiles } from './tls-files.ts';

/** The certificates of a port at one moment. */
export class PortTls {
  /** The CA from which all clients except key holders must have a certificate. Undefined if they need none. */
  readonly clientCa: Buffer | undefined;
  /** Whether the port asks clients for a certificate in order to recognize the holders of a cluster key. */
  readonly seeksKeyHolders: boolean;
  /** The options for clients that don't ask for a particular authority. */
  readonly defaults: SecureContextOptions;
  readonly #derived: readonly Derived[];
  /** The contexts that have been used so far. The default one has the key undefined. */
  readonly #contexts = new Map<Derived | undefined, SecureContext>();

  /** Needs `own` or at least one entry in `derived`. */
  constructor(
    own: TlsFiles | undefined,
    derived: readonly Derived[],
    clientCa: Buffer | undefined,
    { asksCertificate = true } = {},
  ) {
    this.#derived = derived;
    this.clientCa = asksCertificate ? clientCa : undefined;
    this.seeksKeyHolders = asksCertificate && derived.length > 0;
    const credentials = own ?? derived[0]?.server;
    invariant(credentials !== undefined, 'a port with TLS has a certificate');
    this.defaults = this.#optionsFor(credentials);
  }

  /** Returns the context for a client that has sent this name. */
  contextFor(servername?: string): SecureContext {
    const chosen = this.#derived.find(({ authority }) => serverNameOf(authority.fingerprint) === servername);
    const context =
      this.#contexts.get(chosen) ?? createSecureContext(chosen ? this.#optionsFor(chosen.server) : this.defaults);
    this.#contexts.set(chosen, context);
    return context;
  }

  /** Whether a certificate that a client has presented in its handshake proves that it has an installed key. */
  provesKey(certificate: Buffer | undefined): boolean {
    if (certificate === undefined || !this.seeksKeyHolders) return false;
    const parsed = new X509Certificate(certificate);
    return this.#derived.some(({ authority }) => authority.isOfKeyHolder(parsed));
  }

  #optionsFor({ cert, key }: { readonly cert: Buffer | string; readonly key: Buffer | string }): SecureContextOptions {
    // With a client CA, `ca` must hold nothing else, because `socket.authorized` then admits the client. Without one,
    // `ca` only tells clients which certificates are of interest, so that a browser doesn't offer its user's own.
    const authorities = this.#derived.map(({ authority }) => authority.certificate).join('');
    const ca = this.clientCa ?? (authorities === '' ? undefined : Buffer.from(authorities));
    return contextOf({ cert: Buffer.from(cert), key: Buffer.from(key), ca });
  }
}
