// The interface between an encrypted stream (stream.ts) and its encryption (tls.ts). The "dialer" is the side that
// connects, and the "acceptor" is the other side.

/**
 * Why this side refuses a stream:
 * - `no-key`: the peer has none of our keys.
 * - `altered`: bytes of the stream were changed in transit.
 */
export type Refusal = 'no-key' | 'altered';

/** The encryption of one connection: a handshake, in which both sides prove that they have a key, and then records. */
export interface Session {
  /** Encrypted bytes have arrived on the connection. */
  onData(bytes: Uint8Array): void;
  /** The peer has ended its side of the connection. */
  onEnd(): void;
  /** The connection can take more bytes after backpressure. */
  onDrain(): void;
  /** Encrypts and sends bytes, with the contract of `ByteStream.give`. Call it only after the `opened` event. */
  give(bytes: Uint8Array, onFree: () => void): boolean;
  /** Ends this side of the stream. Call it only after the `opened` event. */
  end(): void;
  /** Releases the session's resources after its connection has closed. */
  close(): void;
}

/** The events that a session reports to its stream. */
export interface SessionEvents {
  /** The handshake has succeeded. */
  opened(): void;
  /** Bytes have been decrypted and verified. */
  data(bytes: Uint8Array): void;
  /** The peer has ended its side. */
  ended(): void;
  /** The session can take more bytes after `give` has returned false. */
  drained(): void;
  /**
   * The session has failed. `why` is undefined if we did not refuse the peer: it refused us, or the connection was cut.
   */
  failed(why: Refusal | undefined): void;
}

export const noBytes: Uint8Array = new Uint8Array(0);
