// TLS 1.3 over any `ByteStream`. See PROTOCOL.md and docs/adr/0011-keys-for-each-stream.md.
//
// `dialTls` and `acceptTls` run the handshake of `sealStreams`. It uses no certificates. Instead, both sides prove that
// they have a pre-shared key derived from the cluster key, and a fresh key exchange provides forward secrecy
// (`psk_dhe_ke`, RFC 8446 section 4.2.9).
//
// `TlsSession` connects `node:tls` to the connection, through a Node.js stream called the "wire":
//
//   SealedStream <-- plaintext --> TLSSocket <-- ciphertext --> wire <--> connection
//
// It does not depend on how the peer is authenticated, so the tracker also uses it, with certificates.
//
// `SealedStream` (stream.ts) passes the connection's events to the session's `on…` methods, and gets the plaintext and
// the handshake's outcome through `events`. The "dialer" is the side that connects, and the "acceptor" is the other.
import { constants, hkdfSync } from 'node:crypto';
import { Duplex } from 'node:stream';
import { connect, createSecureContext, TLSSocket, type SecureContext, type TlsOptions } from 'node:tls';
import type { ByteStream, Keyring } from '@grp/core';
import { freeMemory } from '@grp/core/internal';
import { noBytes, type Refusal, type Session, type SessionEvents } from './session.ts';

/** The "mark": five bytes that the dialer sends first, to say that it uses version 2 of the handshake, which is TLS. */
export const tlsMark = Buffer.from('GRPS\x02');

/** What differs between TLS with a pre-shared key and with certificates. */
export interface TlsSessionOptions {
  /** Bytes to send ahead of the first TLS message, which tell the peer which handshake follows. */
  readonly mark?: Uint8Array;
  /** The session fails if the peer sends more than this many bytes without completing the handshake. */
  readonly handshakeBytesMax: number;
  /** If a writer ignores backpressure, the connection is aborted when this many bytes are waiting to be encrypted. */
  readonly unsentBytesMax: number;
}

/** A handshake with a pre-shared key needs about 400 bytes. */
const limits: TlsSessionOptions = { handshakeBytesMax: 16_384, unsentBytesMax: 67_108_864 };
const keyBytes = 32;
const identityBytes = 16;

/** Returns the runtime's name if it is Bun or Deno, whose `node:tls` does not support pre-shared keys. */
export function runtimeWithoutTls(): string | undefined {
  return ['Bun', 'Deno'].find((name) => name.toLowerCase() in process.versions);
}

/** Creates the settings that all sessions of a port share. */
export function tlsContext(): SecureContext {
  return createSecureContext({
    minVersion: 'TLSv1.3',
    maxVersion: 'TLSv1.3',
    // Node.js supports pre-shared keys only with cipher suites that use SHA-256.
    ciphers: 'TLS_AES_128_GCM_SHA256',
    ecdhCurve: 'X25519',
    // Only a cluster key may admit a peer, so trust no certificate authority and turn off session tickets.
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

/**
 * Starts the session of an incoming connection, whose mark has already been read. The dialer names the key that it
 * uses, which may be any key that the keyring holds at that moment. `onKey` receives it before the session opens.
 */
export function acceptTls(
  connection: ByteStream,
  events: SessionEvents,
  context: SecureContext,
  { keyring, onKey }: { readonly keyring: Keyring; readonly onKey: (key: Uint8Array) => void },
): Session {
  const pskCallback: TlsOptions['pskCallback'] = (_socket, identity) => {
    const key = keyring.keys().find((one) => identityOf(one) === identity);
    if (key === undefined) return null;
    onKey(key);
    return preSharedKeyOf(key);
  };
  const options = { isServer: true, secureContext: context, pskCallback };
  const session = new TlsSession(connection, events, limits);
  const socket = new TLSSocket(session.wire, options);
  session.use(socket.once('secure', () => requireKey(session, socket)));
  return session;
}

/**
 * Opens the session only if the handshake has used the pre-shared key, which TLS reports as a resumed session. Any
 * other completed handshake was based on a certificate, and does not prove that the peer has the key.
 */
function requireKey(session: TlsSession, socket: TLSSocket): void {
  if (socket.isSessionReused()) session.open();
  else session.fail('no-key');
}

/** Derives a separate key for TLS, because the cluster key itself is already used to encrypt datagrams. */
function preSharedKeyOf(key: Uint8Array): Buffer {
  return Buffer.from(hkdfSync('sha256', key, noBytes, 'grp stream 2 key', keyBytes));
}

/** Derives the name by which the dialer tells the acceptor which key it uses. The name is sent unencrypted. */
function identityOf(key: Uint8Array): string {
  return Buffer.from(hkdfSync('sha256', key, noBytes, 'grp stream 2 identity', identityBytes)).toString('hex');
}

/**
 * Runs `node:tls` over a connection. The caller creates a TLS socket on `wire` and passes it to `use`. When the
 * handshake completes, the caller checks the peer and calls `open` or `fail`.
 *
 * The TLS socket is never paused. `SealedStream` applies backpressure by pausing the connection instead.
 */
export class TlsSession implements Session {
  readonly #connection: ByteStream;
  readonly #events: SessionEvents;
  /** The connection as a Node.js stream, which is what `node:tls` needs. */
  readonly wire: Duplex;
  readonly #unsentBytesMax: number;
  #socket: TLSSocket | undefined;
  #phase: 'handshake' | 'open' | 'closed' = 'handshake';
  /** The mark that has yet to be sent. It is empty after the first write. */
  #mark: Uint8Array;
  #handshakeBytesLeft: number;
  /**
   * The callback of the wire's current write, held back while the connection is full. Calling it lets TLS write again.
   */
  #onRoom: (() => void) | undefined;
  /**
   * The `onFree` callbacks of the unfinished writes, oldest first. We track them ourselves because a destroyed TLS
   * socket does not call all its write callbacks.
   */
  readonly #pendingOnFree: (() => void)[] = [];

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
      final: (done) => {
        connection.end();
        done();
      },
    });
  }

  /** Adopts the TLS socket that runs on `wire`, and turns its events into session events. */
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
      .on('_tlsError', onError); // a server socket without a `tls.Server` reports an invalid record only here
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
    // The push above may have completed the handshake. If it has not, the peer has exceeded `handshakeBytesMax`.
    if (this.#phase !== 'open') return this.fail('no-key');
    this.wire.push(rest);
    if (this.wire.readableLength === 0) freeMemory(bytes); // TLS has consumed the bytes and has its own copy
  }

  /**
   * The peer has ended the connection. We don't pass this on to `node:tls`, which would report a normal end even
   * without the peer's `close_notify`. An attacker could then truncate the stream unnoticed. Instead, we give TLS one
   * turn of the event loop to process what it has received, and fail unless that included `close_notify`.
   */
  onEnd(): void {
    setImmediate(() => this.#socket?.readableEnded === true || this.fail(undefined));
  }

  onDrain(): void {
    const onRoom = this.#onRoom;
    this.#onRoom = undefined;
    onRoom?.();
  }

  /** Encrypts and sends the bytes, and calls `onFree` when it no longer needs them. Returns false for backpressure. */
  give(bytes: Uint8Array, onFree: () => void): boolean {
    this.#pendingOnFree.push(onFree);
    const socket = this.#socket as TLSSocket;
    if (socket.writableLength < this.#unsentBytesMax) return socket.write(bytes, this.#onWritten);
    this.#connection.abort();
    return false;
  }

  /**
   * Ends this side in the next turn of the event loop. When `node:tls` ends, it discards the records that it has not
   * decrypted yet, and it can hold such records while it is calling a handler. For example, data arrives together with
   * the last handshake message, and the acceptor ends the stream as soon as it opens.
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
    for (const onFree of this.#pendingOnFree.splice(0)) onFree();
  }

  readonly #onWritten = (): void => this.#pendingOnFree.shift()?.();

  /** Writes the output of TLS to the connection, and calls `written` when the connection can take more. */
  #send(chunks: readonly Uint8Array[], written: () => void): void {
    const pieces = this.#mark.length > 0 ? [Buffer.concat([this.#mark, ...chunks])] : chunks;
    this.#mark = noBytes;
    let hasRoom = true;
    // Prefer `give`, which tells us when the connection is done with the bytes, so that we can free them early.
    for (const bytes of pieces) {
      hasRoom = this.#connection.give?.(bytes, () => freeMemory(bytes)) ?? this.#connection.write(bytes);
    }
    if (hasRoom) written();
    else this.#onRoom = written;
  }

  /** Call this when the handshake has succeeded and the peer is trusted. */
  open(): void {
    if (this.#phase !== 'handshake') return;
    this.#phase = 'open';
    this.#events.opened();
  }

  /**
   * Ends the session with a failure. `why` is our reason for refusing the peer, such as `no-key` for a failed handshake
   * or `altered` for an invalid record. It is undefined if the peer has refused us or the connection was cut.
   */
  fail(why: Refusal | undefined): void {
    if (this.#phase === 'closed') return;
    this.#phase = 'closed';
    this.#events.failed(why);
  }
}
