/** One Ed25519 key pair (RFC 8032). */
export interface Signer {
  /** 32 bytes. */
  readonly publicKey: Uint8Array;
  /** 64 bytes; the same message always gives the same signature. */
  sign(message: Uint8Array): Uint8Array;
}

/** Ed25519 and SHA-256, synchronous, such as `nodeCrypto` of `@grp/tracker/node`. */
export interface TrackerCrypto {
  /** @param seed 32 secret bytes; the same seed gives the same pair. */
  signer(seed: Uint8Array): Signer;
  /** Never throws. Returns false for an invalid key or signature. */
  verify(publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean;
  /** SHA-256: 32 bytes. */
  digest(bytes: Uint8Array): Uint8Array;
}

/** The fields of a response. */
export type Body = Readonly<Record<string, unknown>>;

/** Who waits for a response. A machine only remembers it, and its host calls it. */
export interface Caller {
  readonly resolve: (response: Body) => void;
  readonly reject: (cause: Error) => void;
}
