import type { Address, Cancel } from '@grp/core';

/**
 * How many encrypted streams, incoming and outgoing, have used each handshake. The "old" handshake is used with
 * older releases that do not support TLS.
 */
export interface HandshakeReport {
  /** Streams that were opened with TLS. */
  readonly tls: number;
  /** Streams that were opened with the old handshake. */
  readonly old: number;
  /** Streams with the old handshake that are open now. */
  readonly oldOpen: number;
  /** Streams that were refused only because the peer does not support TLS. */
  readonly oldRefused: number;
  /** The peer of the latest stream that used the old handshake or was refused for it. */
  readonly lastOldPeer: Address | undefined;
}

/**
 * Counts the handshakes of `sealStreams`. Several ports can share one meter. It is safe to switch the old handshake off
 * (`oldHandshake: 'refuse'`) when `oldOpen` is 0 and `old` no longer rises.
 */
export class HandshakeMeter {
  #tls = 0;
  #old = 0;
  #oldOpen = 0;
  #oldRefused = 0;
  #lastOldPeer: Address | undefined;

  /** Counts a stream whose handshake has succeeded. Returns a function to call when the stream closes. */
  opened(kind: 'tls' | 'old', peer: Address): Cancel {
    if (kind === 'tls') {
      this.#tls++;
      return () => {};
    }
    this.#old++;
    this.#oldOpen++;
    this.#lastOldPeer = peer;
    let isOpen = true;
    return () => {
      if (isOpen) this.#oldOpen--;
      isOpen = false;
    };
  }

  /** Counts a stream that was refused because the old handshake is switched off. */
  refusedOld(peer: Address): void {
    this.#oldRefused++;
    this.#lastOldPeer = peer;
  }

  /** The counts since this meter was created. */
  report(): HandshakeReport {
    return {
      tls: this.#tls,
      old: this.#old,
      oldOpen: this.#oldOpen,
      oldRefused: this.#oldRefused,
      lastOldPeer: this.#lastOldPeer,
    };
  }
}
