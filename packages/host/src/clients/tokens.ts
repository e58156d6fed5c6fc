import { hash } from 'node:crypto';
import type { Cancel } from '@grp/core';
import { includesRight, type Token, type TokenCheck, type TokenRefusal, type TokenRight } from '@grp/core/edge';

/** The current tokens of a node. A node that has started without tokens stays without them. */
export class Tokens implements TokenCheck {
  /** By digest, so that the time of a search says nothing about a secret. */
  #tokens: ReadonlyMap<string, Token>;
  readonly #listeners = new Set<() => void>();

  constructor(tokens: readonly Token[] = []) {
    this.#tokens = byDigest(tokens);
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

  /** The secrets of the tokens that have this right, in the order of the file. */
  secretsWith(right: TokenRight): readonly string[] {
    return [...this.#tokens.values()].filter((token) => includesRight(token.right, right)).map(({ secret }) => secret);
  }

  /** The token that the node itself uses: the first one with the greatest right. */
  own(): string | undefined {
    return this.secretsWith('all')[0] ?? this.secretsWith('read')[0] ?? this.secretsWith('metrics')[0];
  }

  onWithdrawn(listener: () => void): Cancel {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Returns the names of the tokens that are gone or have lost a right. */
  replace(tokens: readonly Token[]): readonly string[] {
    const before = [...this.#tokens.values()];
    this.#tokens = byDigest(tokens);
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
