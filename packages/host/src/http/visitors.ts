// The web page of one node tells the chat server of another one for which visitor it asks. Other clients must not
// choose their address, because wrong passwords are counted by it.
import { createHmac, timingSafeEqual } from 'node:crypto';
import { parseAddress } from '@grp/core';
import { portOfRole } from '../network/ports.ts';
import type { RoleContext } from '../roles/role.ts';

type Context = Pick<RoleContext, 'options' | 'membership'>;

function digestOf(key: Uint8Array, address: string): Buffer {
  return createHmac('sha256', key).update(`grp visitor ${address}`).digest();
}

/** Proves that a node of this cluster names this address. Empty if the cluster has no key. */
export function vouchFor({ options }: Context, address: string): string {
  const [key] = options.keyring?.keys() ?? [];
  return key === undefined ? '' : digestOf(key, address).toString('base64url');
}

/** Checks the result of `vouchFor`. Without a key, `peer` must be the host of another member that runs `role`. */
export function isVouchedFor(
  { options, membership }: Context,
  { address, proof = '' }: { readonly address: string; readonly proof?: string | undefined },
  { peer, role }: { readonly peer: string; readonly role: string },
): boolean {
  const given = Buffer.from(proof, 'base64url');
  const digests = options.keyring?.keys().map((key) => digestOf(key, address));
  if (digests !== undefined) return digests.some((one) => one.length === given.length && timingSafeEqual(one, given));

  const host = peer.replace(/^::ffff:/, '');
  const pages = (membership?.members() ?? []).filter(({ tags }) => portOfRole(tags['ports'], role) !== undefined);
  return pages.some((member) => member.id !== membership?.self.id && parseAddress(member.address).host === host);
}
