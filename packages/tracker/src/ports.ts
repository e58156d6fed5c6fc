// The interfaces that keep the state machines of the tracker and its client independent of the platform: the
// cryptography that they use, and the way in which they answer a call.

/** One Ed25519 key pair (RFC 8032). */
export interface Signer {
  /** 32 bytes. */
  readonly publicKey: Uint8Array;
  /** Returns a signature of 64 bytes. The same message always gives the same signature. */
  sign(message: Uint8Array): Uint8Array;
}

/** A synchronous implementation of Ed25519 and SHA-256, such as `nodeCrypto` from `@grp/tracker`. */
export interface TrackerCrypto {
  /** Derives a key pair from a secret seed of 32 bytes. The same seed always gives the same pair. */
  signer(seed: Uint8Array): Signer;
  /** Never throws. Returns false for an invalid key or signature. */
  verify(publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean;
  /** Returns the SHA-256 hash, which has 32 bytes. */
  digest(bytes: Uint8Array): Uint8Array;
}

/** The fields of a response. */
export type Body = Readonly<Record<string, unknown>>;

/**
 * The callbacks of a promise that waits for a response. A state machine never calls them itself. It returns the caller
 * in an `answer` effect, and the code that drives the machine settles the promise.
 */
export interface Caller {
  readonly resolve: (response: Body) => void;
  readonly reject: (cause: Error) => void;
}
