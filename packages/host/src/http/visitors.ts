// Lets the web role vouch for a visitor's IP address when it forwards the visitor's requests to a chat server on
// another node.
//
// The chat server counts wrong passwords per address, so it must not believe an address that an arbitrary client
// claims. The web role therefore sends a proof with the address: an HMAC of it under the cluster key.
import { createHmac, timingSafeEqual } from 'node:crypto';
import { parseAddress } from '@grp/core/internal';
import { portOfRole } from '../network/ports.ts';
import type { RoleContext } from '../roles/role.ts';

type Context = Pick<RoleContext, 'options' | 'membership'>;

function digestOf(key: Uint8Array, address: string): Buffer {
  return createHmac('sha256', key).update(`grp visitor ${address}`).digest();
}

/** Returns the proof that `address` comes from a node of this cluster, or an empty string if there is no key. */
export function vouchFor({ options }: Context, address: string): string {
  const [key] = options.keyring?.keys() ?? [];
  return key === undefined ? '' : digestOf(key, address).toString('base64url');
}

/**
 * Checks a proof from `vouchFor` against all keys in the keyring. A cluster without a key has no proofs. In that case,
 * `peer`, the IP address that the request came from, must belong to another member that runs `role`.
 */
export function isVouchedFor(
  { options, membership }: Context,
  { address, proof = '' }: { readonly address: string; readonly proof?: string | undefined },
  { peer, role }: { readonly peer: string; readonly role: string },
): boolean {
  const given = Buffer.from(proof, 'base64url');
  const digests = options.keyring?.keys().map((key) => digestOf(key, address));
  if (digests !== undefined) return digests.some((one) => one.length === given.length && timingSafeEqual(one, given));

  const host = peer.replace(/^::ffff:/, '');
  const withRole = (membership?.members() ?? []).filter(({ tags }) => portOfRole(tags['ports'], role) !== undefined);
  return withRole.some((member) => member.id !== membership?.self.id && parseAddress(member.address).host === host);
}
