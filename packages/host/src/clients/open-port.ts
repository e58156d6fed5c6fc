// One listening port for clients. `ClientPorts` creates it when a role starts to listen.
//
// A new connection passes through these steps:
// 1. A plain TCP server accepts it. There is one such server for each address that the host name resolves to.
// 2. The client's address is checked against the allowed networks, before any work is spent on TLS.
// 3. If this client may choose between TLS and a plain connection, its first byte shows which it has chosen.
// 4. For TLS, the socket is passed to a TLS server for the handshake. A client that presents a certificate from the
//    authority of a cluster key is a "key holder". If the port has a client CA, all other clients need a certificate
//    from that CA.
// 5. The connection is handed to the "service", which is the role's protocol server, such as the HTTP API.
import { X509Certificate } from 'node:crypto';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { createServer, isIP, type AddressInfo, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type Server as TlsServer, type TLSSocket } from 'node:tls';
import type { Clock, HostPort, Millis, ClientListener, ClientPort, ClientService, Report } from '@grp/core';
import { systemErrorCode, guarded } from '@grp/core/internal';
import type { PortTls } from './port-tls.ts';
import { authoritiesIn } from './tls-files.ts';

/** What a port needs from its node. */
interface PortParts {
  readonly tls: PortTls | undefined;
  /** Whether a client at this address may do without TLS, on a port that has it. */
  readonly acceptsPlain: (address: string) => boolean;
  /** Called with each connection of a key holder, before the service gets it. */
  readonly onKeyHolder: (socket: Socket) => void;
  readonly clock: Clock;
  /** Checks the client's address. If it is not allowed, closes the connection and returns false. */
  readonly admits: (socket: Socket) => boolean;
  readonly refused: ClientListener<Socket>['refused'];
  readonly report: Report;
}

const handshakeMs: Millis = 10_000;
/** The first byte that a TLS client sends. */
const handshakeRecord = 0x16;
/** In some protocols, the server speaks first. A client that has been silent for this long is waiting for that. */
const greetingMs: Millis = 1_000;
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
  #current: PortTls | undefined;
  /** All open TCP connections, including those that are still in their TLS handshake. */
  readonly #sockets = new Set<Socket>();
  /** The connections that were authenticated with a client certificate. `setTls` checks them if the CA changes. */
  readonly #certified = new Set<TLSSocket>();
  /** The connections of key holders. `setTls` closes those whose key was removed. */
  readonly #keyHolders = new Set<TLSSocket>();

  constructor(service: ClientService<Socket>, parts: PortParts) {
    this.#service = service;
    this.#parts = parts;
    const { tls } = parts;
    if (tls === undefined) return;
    this.#current = tls;
    this.#tls = createTlsServer({
      ...tls.defaults,
      SNICallback: (servername, done) => done(null, this.#current?.contextFor(servername)),
      requestCert: tls.seeksKeyHolders || tls.clientCa !== undefined,
      // The client CA has not signed a key holder's certificate, so `#secured` decides if there can be key holders.
      rejectUnauthorized: !tls.seeksKeyHolders,
      ...(service.protocols && { ALPNProtocols: [...service.protocols] }),
      handshakeTimeout: handshakeMs,
    });
    this.#tls.on('secureConnection', (socket) => this.#secured(socket));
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

  /** Uses these certificates for new connections, and closes those whose client certificate is no longer trusted. */
  setTls(tls: PortTls): void {
    const oldCa = this.#current?.clientCa;
    this.#current = tls;
    // This also replaces the session ticket keys, so a client cannot resume a session that the old CA authorized.
    this.#tls?.setSecureContext(tls.defaults);
    for (const socket of this.#keyHolders) {
      if (socket.destroyed || tls.provesKey(certificateOf(socket))) continue;
      this.#parts.refused(socket.remoteAddress, 'certificate', 'its cluster key was removed');
      socket.destroy();
    }

    if (tls.clientCa === undefined || oldCa?.equals(tls.clientCa) === true) return;
    const authorities = authoritiesIn(tls.clientCa);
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
    else if (this.#parts.acceptsPlain(socket.remoteAddress ?? '')) this.#chooseByFirstByte(socket, this.#tls);
    else this.#tls.emit('connection', socket);
  }

  #chooseByFirstByte(socket: Socket, tls: TlsServer): void {
    const handOver = (isTls: boolean): void => {
      cancel();
      socket.off('readable', onReadable);
      // A stream returns to its initial mode one tick after its listener for `readable` is removed.
      process.nextTick(() => {
        if (socket.destroyed) return;
        if (isTls) tls.emit('connection', socket);
        else this.#serve(socket);
      });
    };
    const onReadable = (): void => {
      const bytes = socket.read() as Buffer | null;
      if (bytes !== null) socket.unshift(bytes);
      handOver(bytes?.[0] === handshakeRecord);
    };
    // In the protocols that are negotiated by ALPN, which are those of HTTP, the client speaks first.
    const { clock } = this.#parts;
    const silenceMs = this.#service.protocols === undefined ? greetingMs : handshakeMs;
    const cancel = clock.wakeAt(clock.now() + silenceMs, () => handOver(false));
    socket.on('readable', onReadable).once('close', cancel);
  }

  /** Serves a connection whose handshake is complete, unless it lacks a certificate that it needs. */
  #secured(socket: TLSSocket): void {
    const certificate = certificateOf(socket);
    if (this.#current?.provesKey(certificate) === true) {
      keepWhileOpen(this.#keyHolders, socket);
      this.#parts.onKeyHolder(socket);
    } else if (this.#current?.clientCa !== undefined) {
      // `authorized` alone is not enough, because it is also true for a resumed session that never had a certificate.
      if (certificate === undefined || !socket.authorized) {
        const detail = certificate === undefined ? 'it sent none' : String(socket.authorizationError);
        this.#parts.refused(socket.remoteAddress, 'certificate', detail);
        socket.destroy();
        return;
      }
      keepWhileOpen(this.#certified, socket);
    }
    this.#serve(socket);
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

/** Returns the client's certificate in DER, or undefined if it has sent none. */
function certificateOf(socket: TLSSocket): Buffer | undefined {
  return socket.getPeerCertificate()?.raw;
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
