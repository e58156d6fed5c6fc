// The one listener of a node for all its clients: networks, TLS, tokens, and the record of refusals.
import { X509Certificate } from 'node:crypto';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { isIP, type Socket } from 'node:net';
import { formatAddress, tryParseAddress, type Clock } from '@grp/core';
import { reporterOf, type ClientListener, type RefusalReason } from '@grp/core/edge';
import { allowList } from '@grp/transport-udp/internal';
import type { Impaired } from '../health/codes.ts';
import { isLoopback } from '../http/sockets.ts';
import type { Sample } from '@grp/core/metrics';
import type { Clients, ResolvedOptions } from '../options/options.ts';
import type { RolePort } from '../network/ports.ts';
import { OpenPort } from './open-port.ts';
import { Refusals } from './refusals.ts';
import type { TlsFiles } from './tls-files.ts';
import { Tokens } from './tokens.ts';

/** Node.js reports each accepted connection here, whichever package has opened the port. */
const accepted = 'net.server.socket';

/** Whether clients use the port of a role. Ports without a definition, such as that of S3, are for clients. */
function isForClients(port: RolePort | undefined): boolean {
  if (port === undefined) return true;
  return (
    port.isForClients ?? (port.protectedBy === undefined ? port.isOpenedByRole === true : port.protectedBy === 'tls')
  );
}

/** All ports of a node that clients use. */
export class ClientPorts implements Clients {
  readonly tokens: Tokens;
  readonly #options: ResolvedOptions;
  readonly #allowed: { has(host: string): boolean };
  readonly #refusals: Refusals;
  /** The numbers of all ports of the node, by name. */
  readonly #numbers: () => Readonly<Record<string, number>>;
  readonly #open = new Map<OpenPort, { readonly asksCertificate: boolean }>();
  /** Where the ports listen, by name. */
  readonly #hosts = new Map<string, string>();
  #tls: TlsFiles | undefined;
  /** The name of this node that its certificate has. */
  name: string | undefined;

  constructor(options: ResolvedOptions, clock: Clock, numbers: () => Readonly<Record<string, number>>) {
    this.#options = options;
    this.#numbers = numbers;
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
        const port = new OpenPort(service, { tls, refused, report, admits: (socket) => this.#admits(name, socket) });
        this.#open.set(port, { asksCertificate });
        await port.listen(at);
        this.#listensAt(name, at.host);
        return port;
      },
    };
  }

  tls(): TlsFiles | undefined {
    return this.#tls;
  }

  /** Uses these files on all ports. */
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

  /** The host on which the port of a role listens. */
  hostOf(name: string): string {
    return this.#hosts.get(name) ?? this.#options.hostOf(name);
  }

  /** Checks the networks also on ports that do not come from `listener`: the tracker's, and those that roles open. */
  start(): void {
    if (this.#options.given.allowClients !== undefined) subscribe(accepted, this.#onAccepted);
  }

  /** Call it when all roles have opened their ports. */
  noteOpened(): void {
    const { ports, hostOf } = this.#options;
    for (const [name, port] of ports) {
      if (isForClients(port) && !this.#hosts.has(name)) this.#listensAt(name, hostOf(name));
    }
  }

  /** Closes the ports that their roles have left open. */
  async stop(): Promise<void> {
    unsubscribe(accepted, this.#onAccepted);
    for (const port of this.#open.keys()) port.abort();
    await Promise.all(Array.from(this.#open.keys(), (port) => port.close()));
  }

  /** A node with `allow` alone looks more protected than it is. */
  warning(): Impaired | undefined {
    const { allow, allowClients } = this.#options.given;
    if (allow === undefined || allowClients !== undefined) return undefined;
    // `allow` covers the sockets that the host opens, such as the tracker's.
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

  /** The refused clients since the start. */
  refusals(): readonly Sample[] {
    return this.#refusals.samples();
  }

  #listensAt(name: string, host: string): void {
    const before = this.warning()?.reason;
    this.#hosts.set(name, host);
    if (this.warning()?.reason === before) return;
    const hint = '--allow does not cover this port, so clients of all networks reach it. Add --allow-clients CIDR.';
    this.#options.logger.log('warn', 'node.open-clients', { port: name, host, hint });
  }

  #admits(name: string, socket: Socket): boolean {
    const { remoteAddress } = socket;
    const address = plainAddress(remoteAddress);
    if (remoteAddress !== undefined && (this.#allowed.has(address) || isLoopback(address))) return true;
    // Without an address, the client has already left.
    if (remoteAddress !== undefined) this.#refusals.note({ port: name, address, reason: 'network' });
    socket.destroy();
    return false;
  }

  readonly #onAccepted = (message: unknown): void => {
    const { socket } = message as { readonly socket: Socket };
    if (socket.destroyed) return;
    const [name] = Object.entries(this.#numbers()).find(([, port]) => port === socket.localPort) ?? [];
    if (name !== undefined && isForClients(this.#options.ports.get(name))) this.#admits(name, socket);
  };
}

function filesFor(tls: TlsFiles, asksCertificate: boolean): TlsFiles {
  return asksCertificate ? tls : { ...tls, ca: undefined };
}

/** A socket that listens on `::` shows the address 10.0.0.1 as `::ffff:10.0.0.1`. */
function plainAddress(address = 'unknown'): string {
  return address.replace(/^::ffff:(?=[\d.]+$)/i, '');
}
