import { X509Certificate } from 'node:crypto';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { createServer, isIP, type AddressInfo, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type Server as TlsServer, type TLSSocket } from 'node:tls';
import { systemErrorCode, type HostPort, type Millis } from '@grp/core';
import { guarded, type ClientListener, type ClientPort, type ClientService, type Report } from '@grp/core/edge';
import { authoritiesIn, contextOf, type TlsFiles } from './tls-files.ts';

/** What a port needs from its node. */
interface PortParts {
  readonly tls: TlsFiles | undefined;
  /** Whether the network of a new connection is allowed. If not, the connection is closed. */
  readonly admits: (socket: Socket) => boolean;
  readonly refused: ClientListener<Socket>['refused'];
  readonly report: Report;
}

const handshakeMs: Millis = 10_000;
/** Errors of a host that has no such address. `localhost` often has an address of IPv6 on systems without IPv6. */
const missingAddress: readonly string[] = ['EADDRNOTAVAIL', 'EAFNOSUPPORT'];

/** The sockets of one port for clients. It gives its service the connections that pass the network check and TLS. */
export class OpenPort implements ClientPort {
  port = 0;
  readonly #service: ClientService<Socket>;
  readonly #parts: PortParts;
  /** One for each address of the host's name. */
  readonly #servers: Server[] = [];
  /** It does not listen, but gets its connections from `#servers`. */
  readonly #tls: TlsServer | undefined;
  #ca: Buffer | undefined;
  /** All connections, also those in their handshake. */
  readonly #sockets = new Set<Socket>();
  /** Those with a client certificate. */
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

  /** Listens on all addresses of the host's name. Rejects with the error of the system. */
  async listen({ host, port }: HostPort): Promise<void> {
    const addresses = isIP(host) === 0 ? (await lookup(host, { all: true })).map(({ address }) => address) : [host];
    const missing: unknown[] = [];
    this.port = port;
    for (const address of new Set(addresses)) {
      try {
        await this.#listenAt(address);
      } catch (cause) {
        if (missingAddress.includes(systemErrorCode(cause) ?? '')) missing.push(cause);
        else {
          this.abort();
          await this.close();
          throw cause;
        }
      }
    }
    if (this.#servers.length === 0) throw missing[0];
  }

  /** Uses these files for new connections, and ends those whose client certificate is no longer trusted. */
  setTls(tls: TlsFiles): void {
    // This also makes new keys for session tickets, so no client resumes a session of the old CA.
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
    // The guard of file descriptors sees a connection after this event, and may close it.
    const server = createServer({ noDelay: true }, (socket) => {
      if (this.#parts.admits(socket)) process.nextTick(() => this.#accept(socket));
    });
    if (this.#service.connectionsMax !== undefined) server.maxConnections = this.#service.connectionsMax;
    // Without `exclusive`, a worker of node:cluster would share the port with the other workers.
    await once(server.listen({ host, port: this.port, exclusive: true }), 'listening');
    // A connection that the system could not accept must not end the process.
    server.on('error', () => {});
    this.#servers.push(server);
    this.port = (server.address() as AddressInfo).port;
  }

  #accept(socket: Socket): void {
    if (socket.destroyed) return;
    keepWhileOpen(this.#sockets, socket);
    socket.on('error', () => {});
    if (this.#tls === undefined) this.#serve(socket);
    else this.#tls.emit('connection', socket);
  }

  /** If the service throws or rejects, only this connection ends. */
  #serve(socket: Socket): void {
    const fail: Report = (error) => {
      socket.destroy();
      this.#parts.report(error);
    };
    guarded(fail, `The function accept of port ${this.port}`, () => this.#service.accept(socket))();
  }

  #handshakeFailed(cause: Error, socket: TLSSocket): void {
    // A closed TLS socket has no address. The socket below it keeps the one that `admits` has read.
    // oxlint-disable-next-line no-underscore-dangle
    const { remoteAddress } = (socket as { readonly _parent?: Socket })._parent ?? socket;
    const code = systemErrorCode(cause) ?? cause.message;
    const { refused } = this.#parts;
    if (socket.authorizationError) refused(remoteAddress, 'certificate', String(socket.authorizationError));
    else if (code === 'ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE') {
      refused(remoteAddress, 'certificate', 'it sent none');
    }
    // Load balancers and probes connect and leave.
    else if (code !== 'ECONNRESET') refused(remoteAddress, 'tls', code);
    socket.destroy();
  }
}

function keepWhileOpen<One extends Socket>(sockets: Set<One>, socket: One): void {
  sockets.add(socket);
  socket.once('close', () => sockets.delete(socket));
}

/** Whether the chain of a client's certificate leads to one of these authorities. */
function isSignedBy(socket: TLSSocket, authorities: readonly X509Certificate[]): boolean {
  for (let link = socket.getPeerCertificate(true); link?.raw !== undefined; link = link.issuerCertificate) {
    const certificate = new X509Certificate(link.raw);
    if (authorities.some(({ publicKey }) => certificate.verify(publicKey))) return true;
    // Node.js links the certificates by their names, so a client could send one that has not signed its own.
    const issuer = link.issuerCertificate?.raw;
    if (link.issuerCertificate === link || !issuer || !certificate.verify(new X509Certificate(issuer).publicKey)) break;
  }
  return false;
}
