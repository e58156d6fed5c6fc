// Applies one access policy to all ports on which a node serves clients, such as the HTTP API and S3.
//
// `ClientPorts` holds what these ports share: the allowed networks (`allowClients`), the TLS files, the tokens, and the
// counts of refused clients. Roles see it as `context.clients`. A port is protected in one of two ways:
// - Normally, the role calls `listener`. The resulting `OpenPort` checks the client's address and performs the TLS
//   handshake. The role checks tokens itself, because each protocol sends them differently.
// - Some ports are opened in other ways, such as the tracker's. `ClientPorts` watches all connections that the
//   process accepts, and closes any that reach such a port from a network that is not allowed. It adds no TLS there.
//
// Connections from loopback addresses pass the network check on every port.
import { X509Certificate } from 'node:crypto';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { isIP, type Socket } from 'node:net';
import { formatAddress, type Clock, type ClientListener, type RefusalReason } from '@grp/core';
import { tryParseAddress, reporterOf, type Sample } from '@grp/core/internal';
import { allowList } from '@grp/transport-udp/internal';
import type { Impaired } from '../health/codes.ts';
import { isLoopback } from '../http/sockets.ts';
import type { Clients, ResolvedOptions } from '../options/options.ts';
import type { RolePort } from '../network/ports.ts';
import { OpenPort } from './open-port.ts';
import { Refusals } from './refusals.ts';
import type { TlsFiles } from './tls-files.ts';
import { Tokens } from './tokens.ts';

/** The diagnostics channel on which Node.js publishes every connection that any server in the process accepts. */
const acceptChannel = 'net.server.socket';

/**
 * Whether a port serves clients rather than other nodes. See `RolePort.isForClients` for the default. A port that no
 * role has declared, such as that of S3, serves clients.
 */
function isForClients(port: RolePort | undefined): boolean {
  if (port === undefined) return true;
  return (
    port.isForClients ?? (port.protectedBy === undefined ? port.isOpenedByRole === true : port.protectedBy === 'tls')
  );
}

/** The client-facing ports of one node, and the policy that they share. */
export class ClientPorts implements Clients {
  readonly tokens: Tokens;
  readonly #options: ResolvedOptions;
  readonly #allowed: { has(host: string): boolean };
  readonly #refusals: Refusals;
  /** Returns the numbers of all the node's ports by name, including the ports that only other nodes use. */
  readonly #portNumbers: () => Readonly<Record<string, number>>;
  readonly #open = new Map<OpenPort, { readonly asksCertificate: boolean }>();
  /** The host on which each client port listens, by the name of the port. */
  readonly #hosts = new Map<string, string>();
  #tls: TlsFiles | undefined;
  /** The first of this node's DNS names that its certificate covers, if any. */
  name: string | undefined;

  constructor(options: ResolvedOptions, clock: Clock, numbers: () => Readonly<Record<string, number>>) {
    this.#options = options;
    this.#portNumbers = numbers;
    this.#allowed = allowList(options.given.allowClients);
    this.#refusals = new Refusals(clock, options.logger);
    this.tokens = new Tokens(options.tokens);
    if (options.tls !== undefined) this.setTls(options.tls);
  }

  listener(name: string, { asksCertificate = true } = {}): ClientListener<Socket> {
    const refused = (address: string | undefined, reason: RefusalReason, detail?: string): void =>
      this.#refusals.note({ port: name, address: plainAddress(address), reason, detail });
    return {
      isSecure: this.#tls !== undefined,
      tokens: this.tokens,
      refused,
      listen: async (at, service) => {
        const tls = this.#tls && filesFor(this.#tls, asksCertificate);
        const report = reporterOf({ onError: this.#options.given.onError, logger: this.#options.logger });
        const port = new OpenPort(service, {
          tls,
          refused,
          report,
          admits: (socket) => this.#admitOrClose(name, socket),
        });
        this.#open.set(port, { asksCertificate });
        await port.listen(at);
        this.#noteListening(name, at.host);
        return port;
      },
    };
  }

  tls(): TlsFiles | undefined {
    return this.#tls;
  }

  /** Switches all open ports to these TLS files, and keeps the files for ports that are opened later. */
  setTls(tls: TlsFiles): void {
    this.#tls = tls;
    const certificate = new X509Certificate(tls.cert);
    this.name = this.#options.names.find((name) => certificate.checkHost(name) !== undefined);
    for (const [port, { asksCertificate }] of this.#open) port.setTls(filesFor(tls, asksCertificate));
  }

  named(address: string | null): string | null {
    if (this.name === undefined || address === null) return address;
    const at = tryParseAddress(address);
    return at === undefined || isIP(at.host) === 0 ? address : formatAddress(this.name, at.port);
  }

  /** Returns the host on which the named port listens, or its configured host if it is not an open client port. */
  hostOf(name: string): string {
    return this.#hosts.get(name) ?? this.#options.hostOf(name);
  }

  /** Starts enforcing `allowClients` on the client ports that were not opened through `listener`. */
  start(): void {
    if (this.#options.given.allowClients !== undefined) subscribe(acceptChannel, this.#onAccepted);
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
    for (const port of this.#open.keys()) port.abort();
    await Promise.all(Array.from(this.#open.keys(), (port) => port.close()));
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

/** Removes the client CA for a port that does not ask clients for a certificate. */
function filesFor(tls: TlsFiles, asksCertificate: boolean): TlsFiles {
  return asksCertificate ? tls : { ...tls, ca: undefined };
}

/** Unwraps an IPv4 address. A server that listens on `::` sees the client 10.0.0.1 as `::ffff:10.0.0.1`. */
function plainAddress(address = 'unknown'): string {
  return address.replace(/^::ffff:(?=[\d.]+$)/i, '');
}
