// TLS 1.3 over any `ByteStream`, and its handshake with a pre-shared key and a fresh key exchange (`psk_dhe_ke`, RFC 8446
// section 4.2.9).
import { constants, hkdfSync } from 'node:crypto';
import { Duplex } from 'node:stream';
import { connect, createSecureContext, TLSSocket, type SecureContext, type TlsOptions } from 'node:tls';
import { freeMemory, type ByteStream } from '@grp/core';
import { markOf, noBytes, type Refusal, type Session, type SessionEvents } from './session.ts';

export const tlsMark = markOf(2);

/** What differs between TLS with a pre-shared key and with certificates. */
export interface TlsSessionOptions {
  /** Sent together with the first message. */
  readonly mark?: Uint8Array;
  /** The bytes that a peer may send in a handshake. */
  readonly handshakeBytesMax: number;
  /** Bytes that can wait for their encryption. A writer that ignores backpressure is disconnected at this limit. */
  readonly unsentBytesMax: number;
}

/** A handshake with a pre-shared key needs about 400 bytes. */
const limits: TlsSessionOptions = { handshakeBytesMax: 16_384, unsentBytesMax: 67_108_864 };
const keyBytes = 32;
const identityBytes = 16;

/** The name of this runtime if its `node:tls` has no pre-shared keys. */
export function runtimeWithoutTls(): string | undefined {
  return ['Bun', 'Deno'].find((name) => name.toLowerCase() in process.versions);
}

/** Creates the settings that all sessions of a port share. */
export function tlsContext(): SecureContext {
  return createSecureContext({
    minVersion: 'TLSv1.3',
    maxVersion: 'TLSv1.3',
    // Node.js ties pre-shared keys to SHA-256.
    ciphers: 'TLS_AES_128_GCM_SHA256',
    ecdhCurve: 'X25519',
    // Only a key of the cluster admits a peer: no certificate, and no ticket of an earlier session.
    ca: [],
    secureOptions: constants.SSL_OP_NO_TICKET,
  });
}

/** Starts the session of an outgoing connection. */
export function dialTls(
  connection: ByteStream,
  events: SessionEvents,
  context: SecureContext,
  key: Uint8Array,
): Session {
  const session = new TlsSession(connection, events, { ...limits, mark: tlsMark });
  const socket = connect({
    socket: session.wire,
    secureContext: context,
    pskCallback: () => ({ identity: identityOf(key), psk: preSharedKeyOf(key) }),
    checkServerIdentity: () => undefined, // there is no certificate that could name a host
  });
  session.use(socket.once('secureConnect', () => requireKey(session, socket)));
  return session;
}

/** Starts the session of an incoming connection, whose mark was read. It uses the same key as the dialer. */
export function acceptTls(
  connection: ByteStream,
  events: SessionEvents,
  context: SecureContext,
  keys: readonly Uint8Array[],
): Session {
  const pskCallback: TlsOptions['pskCallback'] = (_socket, identity) => {
    const key = keys.find((one) => identityOf(one) === identity);
    return key === undefined ? null : preSharedKeyOf(key);
  };
  const options = { isServer: true, secureContext: context, pskCallback };
  const session = new TlsSession(connection, events, limits);
  const socket = new TLSSocket(session.wire, options);
  session.use(socket.once('secure', () => requireKey(session, socket)));
  return session;
}

/** TLS treats a pre-shared key like a resumed session. Otherwise the peer has shown a certificate and not the key. */
function requireKey(session: TlsSession, socket: TLSSocket): void {
  if (socket.isSessionReused()) session.open();
  else session.fail('no-key');
}

/** The cluster key also encrypts datagrams, so TLS gets a key of its own. */
function preSharedKeyOf(key: Uint8Array): Buffer {
  return Buffer.from(hkdfSync('sha256', key, noBytes, 'grp stream 2 key', keyBytes));
}

/** The name of a key, which is sent without encryption. */
function identityOf(key: Uint8Array): string {
  return Buffer.from(hkdfSync('sha256', key, noBytes, 'grp stream 2 identity', identityBytes)).toString('hex');
}

/**
 * Runs `node:tls` over a connection. Its owner makes the handshake on `wire`, and calls `use`, and then `open` or `fail`.
 * Decrypted bytes always flow: the stream pauses the connection instead.
 */
export class TlsSession implements Session {
  readonly kind = 'tls';
  readonly #connection: ByteStream;
  readonly #events: SessionEvents;
  /** The connection, as `node:tls` needs it. */
  readonly wire: Duplex;
  readonly #unsentBytesMax: number;
  #socket: TLSSocket | undefined;
  #phase: 'handshake' | 'open' | 'closed' = 'handshake';
  #mark: Uint8Array;
  #handshakeBytesLeft: number;
  /** Lets TLS write again, when the connection has room. */
  #onRoom: (() => void) | undefined;
  /** The `onFree` of each unfinished write. A TLS socket that is destroyed does not call them all. */
  readonly #unfreed: (() => void)[] = [];

  constructor(connection: ByteStream, events: SessionEvents, options: TlsSessionOptions) {
    this.#connection = connection;
    this.#events = events;
    this.#mark = options.mark ?? noBytes;
    this.#handshakeBytesLeft = options.handshakeBytesMax;
    this.#unsentBytesMax = options.unsentBytesMax;
    this.wire = new Duplex({
      read() {},
      writev: (chunks, written) =>
        this.#send(
          chunks.map(({ chunk }) => chunk as Buffer),
          written,
        ),
      final: (done) => (connection.end(), done()),
    });
  }

  /** Takes the socket that runs on `wire`. */
  use(socket: TLSSocket): void {
    const events = this.#events;
    const onError = ({ code = '' }: NodeJS.ErrnoException): void => {
      if (code.includes('ALERT')) return this.fail(undefined); // the peer has refused this side
      this.fail(this.#phase === 'open' ? 'altered' : 'no-key');
    };
    this.#socket = socket
      .on(
        'data',
        (bytes: Buffer) =>
          this.#phase === 'open' && events.data(new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length)),
      )
      .on('end', () => (this.#phase === 'open' ? events.ended() : this.fail(undefined)))
      .on('drain', () => this.#phase === 'open' && events.drained())
      .on('error', onError)
      .on('_tlsError', onError); // without a `tls.Server`, an acceptor reports an invalid record only in this way
  }

  onData(bytes: Uint8Array): void {
    let rest = bytes;
    if (this.#phase === 'handshake') {
      const allowed = bytes.subarray(0, this.#handshakeBytesLeft);
      this.#handshakeBytesLeft -= allowed.length;
      this.wire.push(allowed);
      rest = bytes.subarray(allowed.length);
    }
    if (rest.length === 0) return;
    if (this.#phase !== 'open') return this.fail('no-key');
    this.wire.push(rest);
    if (this.wire.readableLength === 0) freeMemory(bytes); // TLS has made a copy
  }

  /** The end is not passed to `node:tls`, which would report it even without the peer's `close_notify`. */
  onEnd(): void {
    setImmediate(() => this.#socket?.readableEnded === true || this.fail(undefined));
  }

  onDrain(): void {
    const onRoom = this.#onRoom;
    this.#onRoom = undefined;
    onRoom?.();
  }

  give(bytes: Uint8Array, onFree: () => void): boolean {
    this.#unfreed.push(onFree);
    const socket = this.#socket as TLSSocket;
    if (socket.writableLength < this.#unsentBytesMax) return socket.write(bytes, this.#onWritten);
    this.#connection.abort();
    return false;
  }

  /**
   * Waits for a turn, because `node:tls` discards the records that it has not decrypted yet when it ends. There are such
   * records while it calls a handler. Example: a line arrives together with the handshake, and the acceptor ends at once.
   */
  end(): void {
    setImmediate(() => {
      if (this.#phase === 'open') this.#socket?.end();
    });
  }

  close(): void {
    this.#phase = 'closed';
    this.#socket?.destroy();
    this.wire.destroy();
    for (const onFree of this.#unfreed.splice(0)) onFree();
  }

  readonly #onWritten = (): void => this.#unfreed.shift()?.();

  #send(chunks: readonly Uint8Array[], written: () => void): void {
    const pieces = this.#mark.length > 0 ? [Buffer.concat([this.#mark, ...chunks])] : chunks;
    this.#mark = noBytes;
    let hasRoom = true;
    // Only `give` says when a connection has finished with the memory.
    for (const bytes of pieces) {
      hasRoom = this.#connection.give?.(bytes, () => freeMemory(bytes)) ?? this.#connection.write(bytes);
    }
    if (hasRoom) written();
    else this.#onRoom = written;
  }

  /** The handshake has succeeded, and the peer is trusted. */
  open(): void {
    if (this.#phase !== 'handshake') return;
    this.#phase = 'open';
    this.#events.opened();
  }

  fail(why: Refusal | undefined): void {
    if (this.#phase === 'closed') return;
    this.#phase = 'closed';
    this.#events.failed(why);
  }
}
