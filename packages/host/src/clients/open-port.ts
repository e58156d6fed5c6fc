// One listening port for clients. `ClientPorts` creates it when a role starts to listen.
//
// A new connection passes through these steps:
// 1. A plain TCP server accepts it. There is one such server for each address that the host name resolves to.
// 2. The client's address is checked against the allowed networks, before any work is spent on TLS.
// 3. If the node uses TLS, the socket is passed to a TLS server for the handshake. If the port has a client CA, the
//    client must present a certificate from that CA.
// 4. The connection is handed to the "service", which is the role's protocol server, such as the HTTP API.
import { X509Certificate } from 'node:crypto';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { createServer, isIP, type AddressInfo, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type Server as TlsServer, type TLSSocket } from 'node:tls';
import type { HostPort, Millis, ClientListener, ClientPort, ClientService, Report } from '@grp/core';
import { systemErrorCode, guarded } from '@grp/core/internal';
import { authoritiesIn, contextOf, type TlsFiles } from './tls-files.ts';

/** What a port needs from its node. */
interface PortParts {
  readonly tls: TlsFiles | undefined;
  /** Checks the client's address. If it is not allowed, closes the connection and returns false. */
  readonly admits: (socket: Socket) => boolean;
  readonly refused: ClientListener<Socket>['refused'];
  readonly report: Report;
}

const handshakeMs: Millis = 10_000;
/**
 * The errors from listening on an address that this machine does not have. For example, `localhost` often resolves to
 * `::1` even where IPv6 is disabled.
 */
const missingAddressCodes: readonly string[] = ['EADDRNOTAVAIL', 'EAFNOSUPPORT'];

/** Owns the servers and connections of one client port. */
export class OpenPort implements ClientPort {
  port = 0;
  readonly #service: ClientService<Socket>;
  readonly #parts: PortParts;
  /** One TCP server for each address that the host name resolves to. */
  readonly #servers: Server[] = [];
  /** Performs the TLS handshakes. It does not listen itself, but is fed the connections that `#servers` accept. */
  readonly #tls: TlsServer | undefined;
  /** The CA that client certificates must come from. Undefined if clients need no certificate. */
  #ca: Buffer | undefined;
  /** All open TCP connections, including those that are still in their TLS handshake. */
  readonly #sockets = new Set<Socket>();
  /** The connections that were authenticated with a client certificate. `setTls` checks them if the CA changes. */
  readonly #certified = new Set<TLSSocket>();

  constructor(service: ClientService<Socket>, parts: PortParts) {
    this.#service = service;
    this.#parts = parts;
    const { tls } = parts;
    if (tls === undefined) return;
    this.#ca = tls.ca;
    this.#tls = createTlsServer({
      ...contextOf(tls),
      ...(tls.ca && { requestCert: true, rejectUnauthorized: true }),
      ...(service.protocols && { ALPNProtocols: [...service.protocols] }),
      handshakeTimeout: handshakeMs,
    });
    this.#tls.on('secureConnection', (socket) => {
      if (this.#ca !== undefined) keepWhileOpen(this.#certified, socket);
      this.#serve(socket);
    });
    this.#tls.on('tlsClientError', (cause, socket) => this.#handshakeFailed(cause, socket));
  }

  /**
   * Listens on every address that `host` resolves to, skipping those that this machine does not have. Rejects with the
   * system's error if no address is left, or if listening fails for any other reason.
   */
  async listen({ host, port }: HostPort): Promise<void> {
    const addresses = isIP(host) === 0 ? (await lookup(host, { all: true })).map(({ address }) => address) : [host];
    const missing: unknown[] = [];
    this.port = port;
    for (const address of new Set(addresses)) {
      try {
        await this.#listenAt(address);
      } catch (cause) {
        if (missingAddressCodes.includes(systemErrorCode(cause) ?? '')) missing.push(cause);
        else {
          this.abort();
          await this.close();
          throw cause;
        }
      }
    }
    if (this.#servers.length === 0) throw missing[0];
  }

  /** Uses these files for new connections, and closes the connections whose client certificate is no longer trusted. */
  setTls(tls: TlsFiles): void {
    // This also replaces the session ticket keys, so a client cannot resume a session that the old CA authorized.
    this.#tls?.setSecureContext(contextOf(tls));
    if (tls.ca === undefined || this.#ca?.equals(tls.ca) === true) return;
    this.#ca = tls.ca;
    const authorities = authoritiesIn(tls.ca);
    for (const socket of this.#certified) {
      if (socket.destroyed || isSignedBy(socket, authorities)) continue;
      this.#parts.refused(socket.remoteAddress, 'certificate', 'its CA was removed');
      socket.destroy();
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#servers.map((server) => new Promise((resolve) => void server.close(resolve))));
  }

  abort(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  async #listenAt(host: string): Promise<void> {
    // `ConnectionGuard`, which protects the process from running out of file descriptors, sees a connection only after
    // this callback. Wait one tick before serving the connection, because the guard may close it.
    const server = createServer({ noDelay: true }, (socket) => {
      if (this.#parts.admits(socket)) process.nextTick(() => this.#accept(socket));
    });
    if (this.#service.connectionsMax !== undefined) server.maxConnections = this.#service.connectionsMax;
    // Without `exclusive`, a worker of node:cluster would share the port with the other workers.
    await once(server.listen({ host, port: this.port, exclusive: true }), 'listening');
    // Ignore failures to accept a connection. An unhandled 'error' event would crash the process.
    server.on('error', () => {});
    this.#servers.push(server);
    // If port 0 was requested, the remaining addresses must use the port that the system has just picked.
    this.port = (server.address() as AddressInfo).port;
  }

  #accept(socket: Socket): void {
    if (socket.destroyed) return;
    keepWhileOpen(this.#sockets, socket);
    socket.on('error', () => {});
    if (this.#tls === undefined) this.#serve(socket);
    else this.#tls.emit('connection', socket);
  }

  /** Hands a connection to the service. If the service throws or rejects, only this connection is closed. */
  #serve(socket: Socket): void {
    const fail: Report = (error) => {
      socket.destroy();
      this.#parts.report(error);
    };
    guarded(fail, `The function accept of port ${this.port}`, () => this.#service.accept(socket))();
  }

  #handshakeFailed(cause: Error, socket: TLSSocket): void {
    // A closed TLS socket no longer knows its peer's address. The underlying TCP socket does, because it cached the
    // address when `admits` read it.
    // oxlint-disable-next-line no-underscore-dangle
    const { remoteAddress } = (socket as { readonly _parent?: Socket })._parent ?? socket;
    const code = systemErrorCode(cause) ?? cause.message;
    const { refused } = this.#parts;
    if (socket.authorizationError) refused(remoteAddress, 'certificate', String(socket.authorizationError));
    else if (code === 'ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE') {
      refused(remoteAddress, 'certificate', 'it sent none');
    }
    // A reset is not reported, because load balancers and health probes routinely connect and then hang up.
    else if (code !== 'ECONNRESET') refused(remoteAddress, 'tls', code);
    socket.destroy();
  }
}

function keepWhileOpen<One extends Socket>(sockets: Set<One>, socket: One): void {
  sockets.add(socket);
  socket.once('close', () => sockets.delete(socket));
}

/** Whether the client's certificate chain leads to one of these certificate authorities. */
function isSignedBy(socket: TLSSocket, authorities: readonly X509Certificate[]): boolean {
  for (let link = socket.getPeerCertificate(true); link?.raw !== undefined; link = link.issuerCertificate) {
    const certificate = new X509Certificate(link.raw);
    if (authorities.some(({ publicKey }) => certificate.verify(publicKey))) return true;
    // Node.js links a chain by issuer names alone, so a client could append an "issuer" that never signed the client's
    // certificate. Verify each signature before following the link.
    const issuer = link.issuerCertificate?.raw;
    if (link.issuerCertificate === link || !issuer || !certificate.verify(new X509Certificate(issuer).publicKey)) break;
  }
  return false;
}
