// Applies one access policy to all ports on which a node serves clients, such as the HTTP API and S3.
//
// `ClientPorts` holds what these ports share: the allowed networks (`allowClients`), the certificates, the tokens, and
// the counts of refused clients. Roles see it as `context.clients`. A port is protected in one of two ways:
// - Normally, the role calls `listener`. The resulting `OpenPort` checks the client's address and performs the TLS
//   handshake. The role checks tokens itself, because each protocol sends them differently.
// - Some ports are opened in other ways, such as the tracker's. `ClientPorts` watches all connections that the
//   process accepts, and closes any that reach such a port from a network that is not allowed. It adds no TLS there.
//
// Connections from loopback addresses pass the network check on every port. plain-policy.ts decides which clients
// may do without TLS.
import { X509Certificate } from 'node:crypto';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { isIP, type Socket } from 'node:net';
import { TLSSocket, type SecureContext } from 'node:tls';
import type { KeyHolderTls } from '@grp/certificates';
import { keyHolderTlsOf } from '@grp/certificates/internal';
import { formatAddress, type Cancel, type Clock, type RefusalReason, type Report } from '@grp/core';
import { guarded, isLoopback, tryParseAddress, reporterOf, type Sample } from '@grp/core/internal';
import { allowList, isWildcard } from '@grp/transport-udp/internal';
import type { Impaired } from '../health/codes.ts';
import type { Clients, ClusterAuthority, ListenerOptions, NodeListener, ResolvedOptions } from '../options/options.ts';
import { isForClients } from '../network/ports.ts';
import { needsKeyOrToken, requireProtectedPort } from '../network/protection.ts';
import { DerivedCertificates } from './derived-certificates.ts';
import { OpenPort } from './open-port.ts';
import { isFrom, plainPolicy } from './plain-policy.ts';
import { PortTls } from './port-tls.ts';
import { uncertifiedAddressWarning, uncoveredPortsWarning } from './port-warnings.ts';
import { Refusals } from './refusals.ts';
import type { TlsFiles } from './tls-files.ts';
import { Tokens } from './tokens.ts';

/** The diagnostics channel on which Node.js publishes every connection that any server in the process accepts. */
const acceptChannel = 'net.server.socket';
/** The options that apply to a port whose role performs the TLS handshake itself, with `secureContext`. */
const roleHandlesTls: ListenerOptions = { asksCertificate: false };

/** The client-facing ports of one node, and the policy that they share. */
export class ClientPorts implements Clients {
  readonly tokens: Tokens;
  readonly #options: ResolvedOptions;
  readonly #allowed: { has(host: string): boolean };
  readonly #refusals: Refusals;
  /** Returns the numbers of all the node's ports by name, including the ports that only other nodes use. */
  readonly #portNumbers: () => Readonly<Record<string, number>>;
  readonly #clock: Clock;
  readonly #report: Report;
  /** The host at which other nodes reach this one. Undefined if the node has no port for them. */
  readonly #advertised: string | undefined;
  readonly #openPorts = new Map<OpenPort, ListenerOptions>();
  /** The certificates that are derived from the cluster keys. Undefined without a key. */
  readonly #derived: DerivedCertificates | undefined;
  readonly #authorityListeners = new Set<() => void>();
  readonly #keyHolders = new WeakSet<Socket>();
  readonly #probeOnlySockets = new WeakSet<Socket>();
  /** The certificates for `secureContext`. They are computed on first use after each change. */
  #tlsForRoles: PortTls | undefined;
  /** The host on which each client port listens, by the name of the port. */
  readonly #listeningHosts = new Map<string, string>();
  #tls: TlsFiles | undefined;
  /** The current CA from which clients without the key must have a certificate. */
  clientCa: Buffer | undefined;
  /** The first of this node's DNS names that its certificate covers, if any. */
  certifiedName: string | undefined;

  constructor(
    options: ResolvedOptions,
    clock: Clock,
    portNumbers: () => Readonly<Record<string, number>>,
    advertised?: string,
  ) {
    const { given, keyring, logger } = options;
    this.#options = options;
    this.#clock = clock;
    this.#portNumbers = portNumbers;
    this.#advertised = advertised;
    this.#report = reporterOf({ onError: given.onError, logger });
    this.#allowed = allowList(given.allowClients);
    this.#refusals = new Refusals(clock, logger);
    this.tokens = new Tokens(options.tokens, { hasInternal: needsKeyOrToken(options) });
    this.#derived =
      keyring &&
      new DerivedCertificates(keyring, certifiedHosts(options, advertised), () => {
        this.#renewPorts();
        for (const listener of this.#authorityListeners) listener();
      });
    this.setTls(options.tls, options.clientCa);
  }

  listener(name: string, how: ListenerOptions = {}): NodeListener {
    const refused = (address: string | undefined, reason: RefusalReason, detail?: string): void =>
      this.#refusals.note({ port: name, address: unmappedAddress(address), reason, detail });
    const plain = plainPolicy(this.#options, how);
    const derived = this.#derivedFor(how);
    return {
      isSecure: plain.requests !== 'anywhere',
      tokens: this.tokens,
      refused,
      schemeAt: (host) => (this.#tls === undefined && isFrom(plain.requests, host) ? 'http' : 'https'),
      isKeyHolder: (socket) => this.#keyHolders.has(socket),
      isOnlyForProbes: (socket) => this.#probeOnlySockets.has(socket),
      listen: async (at, service) => {
        if (how.isBehindProxy !== true) await requireProtectedPort(this.#options, { name, at, isForClients: true });
        derived?.addHosts([...(how.names ?? []), ...(isWildcard(at.host) ? [] : [at.host])]);
        await derived?.load();

        const accept = (socket: Socket): void => {
          const isFullyServed = socket instanceof TLSSocket || isFrom(plain.requests, socket.remoteAddress ?? '');
          if (!isFullyServed) this.#probeOnlySockets.add(socket);
          return service.accept(socket);
        };
        const port = new OpenPort(
          { accept, protocols: service.protocols, connectionsMax: service.connectionsMax },
          {
            tls: this.#tlsFor(how),
            acceptsPlain: (address) => isFrom(plain.requests, address) || isFrom(plain.probes, address),
            onKeyHolder: (socket) => this.#keyHolders.add(socket),
            clock: this.#clock,
            refused,
            report: this.#report,
            admits: (socket) => this.#admitOrClose(name, socket),
          },
        );
        this.#openPorts.set(port, how);
        await port.listen(at);
        this.#noteListening(name, at.host);
        return port;
      },
    };
  }

  acceptsPlain(host: string): boolean {
    return isFrom(plainPolicy(this.#options, roleHandlesTls).requests, host);
  }

  secureContext(servername?: string): SecureContext | undefined {
    this.#tlsForRoles ??= this.#tlsFor(roleHandlesTls);
    return this.#tlsForRoles?.contextFor(servername);
  }

  authorities(): readonly ClusterAuthority[] {
    const all = this.#derived?.all() ?? [];
    return all.map(({ authority: { fingerprint, certificate } }) => ({ fingerprint, certificate }));
  }

  onAuthorities(listener: () => void): Cancel {
    const safe = guarded(this.#report, 'A listener of onAuthorities', listener);
    this.#authorityListeners.add(safe);
    return () => void this.#authorityListeners.delete(safe);
  }

  keyHolderTls(): KeyHolderTls | undefined {
    const [primary] = this.#derived?.all() ?? [];
    return primary && keyHolderTlsOf(primary.authority);
  }

  tls(): TlsFiles | undefined {
    return this.#tls;
  }

  /** Switches all open ports to these TLS files, and keeps the files for ports that are opened later. */
  setTls(tls: TlsFiles | undefined, clientCa: Buffer | undefined): void {
    this.#tls = tls;
    this.clientCa = clientCa;
    const certificate = tls && new X509Certificate(tls.cert);
    this.certifiedName = this.#options.names.find((name) => certificate?.checkHost(name) !== undefined);
    this.#renewPorts();
  }

  named(address: string | null): string | null {
    if (this.certifiedName === undefined || address === null) return address;
    const at = tryParseAddress(address);
    return at === undefined || isIP(at.host) === 0 ? address : formatAddress(this.certifiedName, at.port);
  }

  /** Prepares the client ports that are not opened through `listener`: their certificates, and `allowClients`. */
  async start(): Promise<void> {
    if ((this.#options.given.allowClients ?? this.#derived) !== undefined) subscribe(acceptChannel, this.#onAccepted);
    if ([...this.#options.ports.values()].some(isForClients)) await this.#derived?.load();
  }

  /** Records the client ports that were not opened through `listener`. Call it after all roles have opened theirs. */
  noteOpened(): void {
    const { ports, hostOf } = this.#options;
    for (const [name, port] of ports) {
      if (isForClients(port) && !this.#listeningHosts.has(name)) this.#noteListening(name, hostOf(name));
    }
  }

  /** Closes the ports that their roles have left open. */
  async stop(): Promise<void> {
    unsubscribe(acceptChannel, this.#onAccepted);
    this.#derived?.stop();
    for (const port of this.#openPorts.keys()) port.abort();
    await Promise.all(Array.from(this.#openPorts.keys(), (port) => port.close()));
  }

  /** Returns a warning if clients are sent to an address for which the node's own certificate is not valid. */
  addressWarning(): Impaired | undefined {
    // With a certified name, clients are sent to that name instead of an address.
    if (this.#tls === undefined || this.certifiedName !== undefined || this.#advertised === undefined) return undefined;
    return uncertifiedAddressWarning(this.#options, this.#listeningHosts, this.#advertised, this.#tls);
  }

  /** Returns a warning if `allow` leaves client ports open to all networks. */
  allowWarning(): Impaired | undefined {
    return uncoveredPortsWarning(this.#options, this.#listeningHosts);
  }

  /** Returns how many clients were refused since the start, as metric samples. */
  refusals(): readonly Sample[] {
    return this.#refusals.samples();
  }

  #derivedFor(how: ListenerOptions): DerivedCertificates | undefined {
    return how.isBehindProxy === true ? undefined : this.#derived;
  }

  /** Returns the current certificates of a port, or undefined if it has no TLS. */
  #tlsFor(how: ListenerOptions): PortTls | undefined {
    const derived = this.#derivedFor(how)?.all() ?? [];
    return this.#tls === undefined && derived.length === 0
      ? undefined
      : new PortTls(this.#tls, derived, this.clientCa, how);
  }

  #renewPorts(): void {
    this.#tlsForRoles = undefined;
    for (const [port, how] of this.#openPorts) {
      const tls = this.#tlsFor(how);
      if (tls !== undefined) port.setTls(tls);
    }
  }

  /** Records where a port listens, and logs a warning if this adds the port to those that `allowWarning` reports. */
  #noteListening(name: string, host: string): void {
    const before = this.allowWarning()?.reason;
    this.#listeningHosts.set(name, host);
    if (this.allowWarning()?.reason === before) return;
    const hint = '--allow does not cover this port, so clients of all networks reach it. Add --allow-clients CIDR.';
    this.#options.logger.log('warn', 'node.open-clients', { port: name, host, hint });
  }

  /** Returns true if the client's address is allowed. Otherwise, closes the connection and returns false. */
  #admitOrClose(name: string, socket: Socket): boolean {
    const { remoteAddress } = socket;
    const address = unmappedAddress(remoteAddress);
    if (remoteAddress !== undefined && (this.#allowed.has(address) || isLoopback(address))) {
      this.#derived?.reachedAt(unmappedAddress(socket.localAddress));
      return true;
    }
    // A socket without an address has already been closed by the client, which is not a refusal.
    if (remoteAddress !== undefined) this.#refusals.note({ port: name, address, reason: 'network' });
    socket.destroy();
    return false;
  }

  readonly #onAccepted = (message: unknown): void => {
    const { socket } = message as { readonly socket: Socket };
    if (socket.destroyed) return;
    const [name] = Object.entries(this.#portNumbers()).find(([, port]) => port === socket.localPort) ?? [];
    if (name !== undefined && isForClients(this.#options.ports.get(name))) this.#admitOrClose(name, socket);
  };
}

/** Returns the hosts under which the options say that clients reach this node. */
function certifiedHosts({ given, names, cluster }: ResolvedOptions, advertised: string | undefined): readonly string[] {
  const listed = cluster.find(({ id }) => id === given.name)?.client;
  const hosts = [given.advertise, listed].flatMap((address) => tryParseAddress(address ?? '', 1)?.host ?? []);
  return [...names, ...hosts, ...(advertised === undefined ? [] : [advertised]), ...(given.tlsNames ?? [])];
}

/** Unwraps an IPv4 address. A server that listens on `::` sees the client 10.0.0.1 as `::ffff:10.0.0.1`. */
function unmappedAddress(address = 'unknown'): string {
  return address.replace(/^::ffff:(?=[\d.]+$)/i, '');
}
