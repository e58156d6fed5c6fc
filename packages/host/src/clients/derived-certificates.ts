// The certificates that a node derives from its cluster keys. For each installed key, the node has that key's authority
// and a server certificate from it. They follow the keyring, so a rotation needs no restart. Nothing is stored.
import { isIP } from 'node:net';
import { hostname } from 'node:os';
import { loadDerivation, type Authority, type Credentials } from '@grp/certificates/internal';
import type { Cancel, Keyring } from '@grp/core';
import { hexOf, isLoopback } from '@grp/core/internal';
import { interfaceAddresses } from '@grp/transport-udp/internal';

/** The authority of one cluster key, and the certificate that it has issued to this node. */
export interface Derived {
  readonly authority: Authority;
  readonly server: Credentials;
}

/** Whether a certificate can name this host. It must be an IP address, or a DNS name that may start with `*.`. */
export function isCertifiable(host: string): boolean {
  if (isIP(host) !== 0) return !host.includes('%');
  return host.length <= 253 && /^(?:\*\.)?[\w-]{1,63}(?:\.[\w-]{1,63})*$/.test(host);
}

const loopbackHosts = ['localhost', '127.0.0.1', '::1'];

/** Keeps one `Derived` for each key in a keyring. */
export class DerivedCertificates {
  readonly #keyring: Keyring;
  readonly #hosts: Set<string>;
  readonly #onChange: () => void;
  /** Returns the current addresses of this machine. */
  readonly #addresses: () => readonly string[];
  /** Undefined until `load` has finished. */
  #derive: ((key: Uint8Array) => Authority) | undefined;
  /** By the key in hex, in the order of the keyring. */
  #byKey: ReadonlyMap<string, Derived> = new Map();
  /** The hosts that the current certificates name. */
  #certified: readonly string[] = [];
  /** Stops following the keyring, which may belong to the program and outlive the node. */
  readonly stop: Cancel;

  /** @param hosts the names and addresses to certify, in addition to those of this machine */
  constructor(keyring: Keyring, hosts: readonly string[], onChange: () => void, addresses = interfaceAddresses) {
    this.#addresses = addresses;
    this.#keyring = keyring;
    this.#hosts = new Set(hosts);
    this.#onChange = onChange;
    this.stop = keyring.onChange(() => this.#update(this.#byKey));
  }

  /** Returns an entry for each key, with that of the primary key first. The list is empty before `load`. */
  all(): readonly Derived[] {
    return [...this.#byKey.values()];
  }

  /** Loads the encoder for certificates, and issues the first certificates. Further calls do nothing. */
  async load(): Promise<void> {
    const derive = await loadDerivation();
    if (this.#derive !== undefined) return;
    this.#derive = derive;
    this.#update(new Map());
  }

  /** Makes the certificates valid for these hosts too. */
  addHosts(hosts: readonly string[]): void {
    if (hosts.every((host) => this.#hosts.has(host))) return;
    for (const host of hosts) this.#hosts.add(host);
    this.#update(new Map());
  }

  /** Call this with the address at which a client has arrived. The machine may have gained it since the last issue. */
  reachedAt(address: string): void {
    if (this.#certified.includes(address) || isLoopback(address)) return;
    if (this.#addresses().includes(address)) this.#update(new Map());
  }

  /** Derives an entry for each installed key that has none in `kept`. */
  #update(kept: ReadonlyMap<string, Derived>): void {
    const derive = this.#derive;
    if (derive === undefined) return;
    if (kept.size === 0) {
      this.#certified = [...loopbackHosts, hostname(), ...this.#addresses(), ...this.#hosts].filter(isCertifiable);
    }
    const issue = (authority: Authority): Derived => ({ authority, server: authority.issueServer(this.#certified) });
    const entries = this.#keyring
      .keys()
      .map((key) => [hexOf(key), kept.get(hexOf(key)) ?? issue(derive(key))] as const);
    this.#byKey = new Map(entries);
    this.#onChange();
  }
}
