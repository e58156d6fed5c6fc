// Applies one access policy to all ports on which a node serves clients, such as the HTTP API and S3.
//
// `ClientPorts` holds what these ports share: the allowed networks (`allowClients`), the certificates, the tokens, and the
// counts of refused clients. Roles see it as `context.clients`. A port is protected in one of two ways:
// - Normally, the role calls `listener`. The resulting `OpenPort` checks the client's address and performs the TLS
//   handshake. The role checks tokens itself, because each protocol sends them differently.
// - Some ports are opened in other ways, such as the tracker's. `ClientPorts` watches all connections that the
//   process accepts, and closes any that reach such a port from a network that is not allowed. It adds no TLS there.
//
// Connections from loopback addresses pass the network check on every port.
//
// Whether a client must use TLS depends on the node's secrets:
//
//   node has                      from loopback    from other hosts
//   no key, no `tlsCert`          plain            plain (needs `insecure`)
//   `tlsCert` only                TLS              TLS
//   a key                         either           TLS (either with `insecure`, unless it also has `tlsCert`)
//   `tlsClientCa`                 TLS              TLS
//
// On a node with a key, the HTTP API makes an exception for health probes (see `servesProbes`).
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
import { PortTls } from './port-tls.ts';
import { Refusals } from './refusals.ts';
import type { TlsFiles } from './tls-files.ts';
import { Tokens } from './tokens.ts';

/** The diagnostics channel on which Node.js publishes every connection that any server in the process accepts. */
const acceptChannel = 'net.server.socket';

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
  readonly #open = new Map<OpenPort, ListenerOptions>();
  /** Undefined without a cluster key. */
  readonly #derived: DerivedCertificates | undefined;
  readonly #authorityListeners = new Set<() => void>();
  readonly #keyHolders = new WeakSet<Socket>();
  /** The plain connections that were accepted only because they may be health probes. */
  readonly #probes = new WeakSet<Socket>();
  /** The certificates for `secureContext`. They are computed on first use after each change. */
  #forOtherPorts: PortTls | undefined;
  /** The host on which each client port listens, by the name of the port. */
  readonly #hosts = new Map<string, string>();
  #tls: TlsFiles | undefined;
  /** The first of this node's DNS names that its certificate covers, if any. */
  name: string | undefined;

  constructor(
    options: ResolvedOptions,
    clock: Clock,
    numbers: () => Readonly<Record<string, number>>,
    advertised?: string,
  ) {
    const { given, keyring, logger } = options;
    this.#options = options;
    this.#clock = clock;
    this.#portNumbers = numbers;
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
    if (options.tls !== undefined) this.setTls(options.tls);
  }

  listener(name: string, how: ListenerOptions = {}): NodeListener {
    const refused = (address: string | undefined, reason: RefusalReason, detail?: string): void =>
      this.#refusals.note({ port: name, address: plainAddress(address), reason, detail });
    const derived = how.isBehindProxy === true ? undefined : this.#derived;
    const isSecure = this.#tls !== undefined || (derived !== undefined && !this.#options.isInsecure);
    return {
      isSecure,
      tokens: this.tokens,
      refused,
      schemeAt: (host) => (this.#tls !== undefined || (isSecure && !isLoopback(host)) ? 'https' : 'http'),
      isKeyHolder: (socket) => this.#keyHolders.has(socket),
      isOnlyForProbes: (socket) => this.#probes.has(socket),
      listen: async (at, service) => {
        if (how.isBehindProxy !== true) await requireProtectedPort(this.#options, { name, at, isForClients: true });
        derived?.addHosts([...(how.names ?? []), ...(isWildcard(at.host) ? [] : [at.host])]);
        await derived?.load();

        // A client without TLS would get around the client CA, even if it is only a proxy on this machine.
        const hasClientCa = this.#tlsFor(how)?.clientCa !== undefined;
        const servesPlain = (address: string): boolean => !hasClientCa && this.acceptsPlain(address);
        const servesProbes = (address: string): boolean =>
          how.servesProbes === true && (!hasClientCa || isLoopback(address));
        const accept = (socket: Socket): void => {
          const isPlain = derived !== undefined && !(socket instanceof TLSSocket);
          if (isPlain && !servesPlain(socket.remoteAddress ?? '')) this.#probes.add(socket);
          return service.accept(socket);
        };
        const port = new OpenPort(
          { accept, protocols: service.protocols, connectionsMax: service.connectionsMax },
          {
            tls: this.#tlsFor(how),
            acceptsPlain: (address) => derived !== undefined && (servesPlain(address) || servesProbes(address)),
            onKeyHolder: (socket) => this.#keyHolders.add(socket),
            clock: this.#clock,
            refused,
            report: this.#report,
            admits: (socket) => this.#admitOrClose(name, socket),
          },
        );
        this.#open.set(port, how);
        await port.listen(at);
        this.#noteListening(name, at.host);
        return port;
      },
    };
  }

  acceptsPlain(host: string): boolean {
    if (this.#derived === undefined) return this.#tls === undefined;
    return isLoopback(host) || (this.#options.isInsecure && this.#tls === undefined);
  }

  secureContext(servername?: string): SecureContext | undefined {
    this.#forOtherPorts ??= this.#tlsFor({ asksCertificate: false });
    return this.#forOtherPorts?.contextFor(servername);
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
  setTls(tls: TlsFiles): void {
    this.#tls = tls;
    const certificate = new X509Certificate(tls.cert);
    this.name = this.#options.names.find((name) => certificate.checkHost(name) !== undefined);
    this.#renewPorts();
  }

  named(address: string | null): string | null {
    if (this.name === undefined || address === null) return address;
    const at = tryParseAddress(address);
    return at === undefined || isIP(at.host) === 0 ? address : formatAddress(this.name, at.port);
  }

  /** Prepares the client ports that are not opened through `listener`: their certificates, and `allowClients`. */
  async start(): Promise<void> {
    if (this.#options.given.allowClients !== undefined) subscribe(acceptChannel, this.#onAccepted);
    if ([...this.#options.ports.values()].some(isForClients)) await this.#derived?.load();
  }

  /** Records the client ports that were not opened through `listener`. Call it after all roles have opened theirs. */
  noteOpened(): void {
    const { ports, hostOf } = this.#options;
    for (const [name, port] of ports) {
      if (isForClients(port) && !this.#hosts.has(name)) this.#noteListening(name, hostOf(name));
    }
  }

  /** Closes the ports that their roles have left open. */
  async stop(): Promise<void> {
    unsubscribe(acceptChannel, this.#onAccepted);
    this.#derived?.stop();
    for (const port of this.#open.keys()) port.abort();
    await Promise.all(Array.from(this.#open.keys(), (port) => port.close()));
  }

  /**
   * Returns a warning if the node's own certificate is not valid for an address that the cluster gives to clients.
   * These are the addresses of the HTTP API and of the roles' declared ports, to which clients fail over.
   */
  addressWarning(): Impaired | undefined {
    const advertised = this.#advertised;
    if (this.#tls === undefined || this.name !== undefined || advertised === undefined) return undefined;
    const certificate = new X509Certificate(this.#tls.cert);
    const isBesideApi = (host: string): boolean => host === this.#options.http.host && !isWildcard(host);
    const lacking = [...this.#hosts]
      .filter(([name, host]) => (name === 'http' || this.#options.ports.has(name)) && !isLoopback(host))
      .map(([, host]) => (isBesideApi(host) ? host : advertised))
      .find((host) => (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) === undefined);
    if (lacking === undefined) return undefined;
    const remedy = 'add this address to it, or pass one of its names to --advertise';
    return { code: 'certificate', reason: `its certificate lacks ${lacking}, where clients are sent: ${remedy}` };
  }

  /**
   * Returns a warning if `allow` is set without `allowClients`, and other hosts can reach a client port that `allow`
   * does not cover. The operator probably believes that `allow` protects every port.
   */
  warning(): Impaired | undefined {
    const { allow, allowClients } = this.#options.given;
    if (allow === undefined || allowClients !== undefined) return undefined;
    // `allow` covers only the ports that the host opens on behalf of a role, such as the tracker's.
    const isCovered = (name: string): boolean => {
      const port = this.#options.ports.get(name);
      return port !== undefined && port.isOpenedByRole !== true;
    };
    const open = [...this.#hosts].filter(([name, host]) => !isLoopback(host) && !isCovered(name));
    if (open.length === 0) return undefined;
    const names = open.map(([name]) => name).join(', ');
    return {
      code: 'open-clients',
      reason: `--allow does not cover its ports for clients (${names}): add --allow-clients`,
    };
  }

  /** Returns how many clients were refused since the start, as metric samples. */
  refusals(): readonly Sample[] {
    return this.#refusals.samples();
  }

  /** Returns the current certificates of a port, or undefined if it has no TLS. */
  #tlsFor(how: ListenerOptions): PortTls | undefined {
    const derived = how.isBehindProxy === true ? [] : (this.#derived?.all() ?? []);
    return this.#tls === undefined && derived.length === 0 ? undefined : new PortTls(this.#tls, derived, how);
  }

  #renewPorts(): void {
    this.#forOtherPorts = undefined;
    for (const [port, how] of this.#open) {
      const tls = this.#tlsFor(how);
      if (tls !== undefined) port.setTls(tls);
    }
  }

  /** Records where a port listens, and logs a warning if this adds the port to those that `warning` reports. */
  #noteListening(name: string, host: string): void {
    const before = this.warning()?.reason;
    this.#hosts.set(name, host);
    if (this.warning()?.reason === before) return;
    const hint = '--allow does not cover this port, so clients of all networks reach it. Add --allow-clients CIDR.';
    this.#options.logger.log('warn', 'node.open-clients', { port: name, host, hint });
  }

  /** Returns true if the client's address is allowed. Otherwise, closes the connection and returns false. */
  #admitOrClose(name: string, socket: Socket): boolean {
    const { remoteAddress } = socket;
    const address = plainAddress(remoteAddress);
    if (remoteAddress !== undefined && (this.#allowed.has(address) || isLoopback(address))) return true;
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
function plainAddress(address = 'unknown'): string {
  return address.replace(/^::ffff:(?=[\d.]+$)/i, '');
}
