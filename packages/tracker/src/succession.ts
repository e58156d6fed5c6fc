import type { NodeId } from '@grp/core';
import { isSigned, statement, toBase64 } from './encoding.ts';
import type { Signer, TrackerCrypto } from './ports.ts';

/**
 * The tracker numbers its views in steps of this size. The numbers between them are for views on which members agree
 * without it. So two different views never have the same number.
 */
export const viewStride = 1_000;

const domain = 'grp-tracker-succession-1';

/** A view without some members, agreed on without the tracker. */
export interface SuccessionStatement {
  readonly group: string;
  /** The number of the previous view. */
  readonly base: number;
  /** `base + 1`. */
  readonly number: number;
  /** The removed members, in the order of the view. Not empty. */
  readonly removed: readonly NodeId[];
  /** The round of the agreement in which it was accepted: see `SuccessionMachine`. */
  readonly round: number;
}

/** A statement with the signatures of a majority of the view that it follows. */
export interface Succession extends SuccessionStatement {
  /** Base64url, 64 bytes each. */
  readonly signatures: readonly (readonly [member: NodeId, signature: string])[];
}

/** A view by its number and the keys of its members. */
export interface SuccessionView {
  readonly number: number;
  readonly members: readonly { readonly id: NodeId; readonly key: string }[];
}

export function signSuccession(said: SuccessionStatement, signer: Signer): string {
  return toBase64(signer.sign(successionBytes(said)));
}

/** More than half. */
export function majorityOf(count: number): number {
  return Math.floor(count / 2) + 1;
}

/** Why a succession does not count. */
export type SuccessionProblem = 'base' | 'number' | 'removed' | 'majority' | 'signature';

/**
 * Checks a succession against the previous view. It must have the next number, below the tracker's next one. It may
 * remove only members of that view, and more than half of them must have signed it. A removed member may sign, too,
 * because it may still be running. Only the first `majority` signatures are checked, to limit the time. Never throws.
 */
export function checkSuccession(
  succession: Succession,
  view: SuccessionView,
  crypto: TrackerCrypto,
): { readonly problem: SuccessionProblem } | 'valid' {
  const { base, number, removed, signatures } = succession;
  if (base !== view.number) return { problem: 'base' };
  if (number !== base + 1 || number % viewStride === 0) return { problem: 'number' };
  const gone = new Set(removed);
  const inOrder = view.members.filter(({ id }) => gone.has(id)).map(({ id }) => id);
  if (removed.length === 0 || inOrder.join() !== removed.join()) return { problem: 'removed' };
  const keys = new Map(view.members.map(({ id, key }) => [id, key]));
  const majority = majorityOf(view.members.length);
  const signers = new Set(signatures.map(([id]) => id));
  if (signers.size !== signatures.length || signers.size < majority) return { problem: 'majority' };
  for (const [id, signature] of signatures.slice(0, majority)) {
    const key = keys.get(id);
    if (key === undefined || !isSigned(crypto, key, successionBytes(succession), signature)) {
      return { problem: 'signature' };
    }
  }
  return 'valid';
}

/** What a member signs. */
export function successionBytes({ group, base, number, removed, round }: SuccessionStatement): Uint8Array {
  return statement(domain, [group, String(base), String(number), String(round), ...removed]);
}

/** Domain of the signature with which a client proves, for this connection, that it has its key. */
export const helloDomain = 'grp-tracker-hello-1';
/** Domain of the signature with which the tracker proves that it has its key. */
export const welcomeDomain = 'grp-tracker-welcome-1';
