// Signs and verifies successions.
//
// Normally the tracker issues each view, the numbered list of a group's members. While the tracker is unreachable, the
// members can agree to remove those that have failed (see `AgreementMachine` in protocol.ts). The result is a
// "succession": a statement of who was removed, signed by a majority of the previous view. With it, other members and
// later the tracker can verify the new view without having taken part in the agreement.
import type { NodeId } from '@grp/core';
import { isSigned, statement, toBase64 } from './encoding.ts';
import type { Signer, TrackerCrypto } from './ports.ts';

/**
 * The tracker's view numbers are multiples of this. The numbers in between are reserved for successions, so that the
 * tracker and the members never give the same number to different views. For example, if the members agree on views
 * 3001 and 3002, the tracker's next view is 4000.
 */
export const viewStride = 1_000;

const domain = 'grp-tracker-succession-1';

/** Describes a view that the members agreed on without the tracker, as the previous view minus some members. */
export interface SuccessionStatement {
  readonly group: string;
  /** The number of the previous view. */
  readonly base: number;
  /** The number of the new view, which is `base + 1`. */
  readonly number: number;
  /** The removed members, in the order of the previous view. There is at least one. */
  readonly removed: readonly NodeId[];
  /** The Paxos round in which the statement was accepted (see `AgreementMachine`). */
  readonly round: number;
}

/** A statement that a majority of the previous view's members have signed, which proves that they agreed on it. */
export interface Succession extends SuccessionStatement {
  /** Each signature has 64 bytes, in base64url. */
  readonly signatures: readonly (readonly [member: NodeId, signature: string])[];
}

/** The parts of a view that are needed to verify signatures: its number, and its members' ids and public keys. */
export interface SuccessionView {
  readonly number: number;
  readonly members: readonly { readonly id: NodeId; readonly key: string }[];
}

export function signSuccession(proposal: SuccessionStatement, signer: Signer): string {
  return toBase64(signer.sign(successionBytes(proposal)));
}

/** Returns the smallest number that is more than half of `count`. */
export function majorityOf(count: number): number {
  return Math.floor(count / 2) + 1;
}

/** Why a succession is invalid. */
export type SuccessionProblem = 'base' | 'number' | 'removed' | 'majority' | 'signature';

/**
 * Verifies a succession against the view that it follows. Never throws. The succession is valid if:
 * - It has the next view number, and that number is not reserved for the tracker.
 * - It removes only members of that view, and lists them in the view's order.
 * - A majority of that view has signed it. This may include removed members, which can still be running.
 *
 * To bound the cost, only as many signatures are verified as a majority needs.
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

/** Returns the bytes that a member signs to accept a statement. */
export function successionBytes({ group, base, number, removed, round }: SuccessionStatement): Uint8Array {
  return statement(domain, [group, String(base), String(number), String(round), ...removed]);
}

/** The signature domain (see `statement`) with which a client proves on each connection that it holds its key. */
export const helloDomain = 'grp-tracker-hello-1';
/** The signature domain with which the tracker proves in its response that it holds its key. */
export const welcomeDomain = 'grp-tracker-welcome-1';
