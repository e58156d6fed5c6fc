import { hash, randomBytes } from 'node:crypto';
import type { Cancel, Token, TokenCheck, TokenRefusal, TokenRight } from '@grp/core';
import { includesRight, tokenRights } from '@grp/core/internal';

/**
 * The access tokens that a node currently accepts from clients. A reload replaces them, but a node that was started
 * without a token file never gets any for them. `TokenCheck` documents the methods that protocol servers use.
 */
export class Tokens implements TokenCheck {
  /** Keyed by the SHA-256 digest of the secret, so that the duration of a lookup reveals nothing about the secrets. */
  #tokens: ReadonlyMap<string, Token>;
  readonly #listeners = new Set<() => void>();

  /**
   * A token with all rights that never leaves the process. A node with a cluster key needs it for its requests to
   * itself, because its token file, if it has one, may grant only lesser rights.
   */
  readonly #internal: readonly Token[];

  /** `hasInternal` also makes a token necessary if `tokens` is empty, so that only key holders get in. */
  constructor(tokens: readonly Token[] = [], { hasInternal = false } = {}) {
    this.#internal = hasInternal ? [{ secret: randomBytes(32).toString('base64url'), name: 'node', right: 'all' }] : [];
    this.#tokens = byDigest([...tokens, ...this.#internal]);
  }

  get isNeeded(): boolean {
    return this.#tokens.size > 0;
  }

  refusalOf(sent: string | undefined, right: TokenRight): TokenRefusal | undefined {
    if (!this.isNeeded) return undefined;
    if (sent === undefined) return 'no-token';
    const token = this.#tokens.get(digestOf(sent));
    if (token === undefined) return 'wrong-token';
    return includesRight(token.right, right) ? undefined : 'right';
  }

  nameOf(sent: string | undefined): string | undefined {
    return sent === undefined ? undefined : this.#tokens.get(digestOf(sent))?.name;
  }

  /** Returns the secrets of the tokens that have at least this right, in the order of the token file. */
  secretsWith(right: TokenRight): readonly string[] {
    return [...this.#tokens.values()].filter((token) => includesRight(token.right, right)).map(({ secret }) => secret);
  }

  /** Returns the secret that the node sends in its own requests: that of the first token with the strongest right. */
  own(): string | undefined {
    return tokenRights.toReversed().flatMap((right) => this.secretsWith(right))[0];
  }

  onWithdrawn(listener: () => void): Cancel {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /**
   * Replaces all tokens, and returns the names of those that were removed or have lost a right. If there are any, it
   * calls the `onWithdrawn` listeners.
   */
  replace(tokens: readonly Token[]): readonly string[] {
    const before = [...this.#tokens.values()];
    this.#tokens = byDigest([...tokens, ...this.#internal]);
    const withdrawn = before.filter(({ secret, right }) => this.refusalOf(secret, right) !== undefined);
    if (withdrawn.length > 0) for (const listener of this.#listeners) listener();
    return withdrawn.map(({ name }) => name);
  }
}

function byDigest(tokens: readonly Token[]): ReadonlyMap<string, Token> {
  return new Map(tokens.map((token) => [digestOf(token.secret), token]));
}

function digestOf(secret: string): string {
  return hash('sha256', secret, 'base64');
}
