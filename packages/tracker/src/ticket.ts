import { isRecord, parseRecord } from '@grp/core';
import { checkOptions, is, required, type OptionChecks } from '@grp/core/edge';
import { utf8 } from '@grp/core/wire';
import { cryptoCheck } from './checks.ts';
import { fromBase64, statement, toBase64 } from './encoding.ts';
import type { Signer, TrackerCrypto } from './ports.ts';
import type { SuccessionView } from './succession.ts';
import { isWrong, readShape, text, whole, type ValueOf } from './wire/fields.ts';
import { addressField, idField, nameField, publicKeyField, roleField } from './wire/messages.ts';

const domain = 'grp-tracker-ticket-1';

const ticketShape = {
  group: nameField,
  id: idField,
  nick: nameField,
  /** The member's public key, base64url. With it, others check the member's signature when it sends the ticket. */
  key: publicKeyField,
  /** The member's address, as the member has sent it. */
  address: addressField,
  /** The same address as others see it from outside; empty if unknown. */
  reflexive: text(96),
  role: roleField,
  /** The number of the group's view when the ticket was signed. It contains the member. */
  view: whole(),
  /** Wall-clock ms since 1970, by the tracker's clock. */
  expiresAt: whole(),
};

/**
 * With a ticket, the tracker confirms that this key belongs to this member of the group, from this view on and for a
 * short time.
 */
export type Ticket = ValueOf<typeof ticketShape>;

/** Signs a ticket: payload and signature, base64url, with a dot between them. */
export function signTicket(ticket: Ticket, signer: Signer): string {
  const payload = utf8(JSON.stringify(ticket));
  return `${toBase64(payload)}.${toBase64(signer.sign(statement(domain, [payload])))}`;
}

/** The data that a ticket is checked against. */
export interface VerifyTicketOptions {
  readonly crypto: TrackerCrypto;
  /** The tracker's public key, 32 bytes. */
  readonly trackerKey: Uint8Array;
  /** The group's name, as in the view. */
  readonly group: string;
  /** Wall-clock ms by the tracker's clock: `client.trackerWallMs()`. */
  readonly wallMs: number;
  /** The last view that the verifier knows. */
  readonly view: SuccessionView;
}

const verifyChecks: OptionChecks<VerifyTicketOptions> = {
  crypto: required(cryptoCheck),
  trackerKey: required(is.bytes),
  group: required(is.string),
  wallMs: required(is.number({ min: -Infinity, max: Infinity })),
  view: required(
    is.such(
      'a view with a number and members',
      (view) => isRecord(view) && typeof view['number'] === 'number' && Array.isArray(view['members']),
    ),
  ),
};

/** Why a ticket is refused. */
export type TicketProblem = 'malformed' | 'signature' | 'group' | 'expired' | 'not-in-view' | 'other-key';

/**
 * Checks the ticket of another member. It must have the tracker's signature and must not have expired. Its member must
 * be in the view of this node with the same key, or the ticket must be from a later view, which will arrive soon. So a
 * removed member is refused by all who know the view without it, even if its ticket has not expired. The member must
 * also prove that it has the key. No ticket makes it throw.
 * @throws GrpError ARGUMENT_INVALID for wrong options
 */
export function verifyTicket(text: string, options: VerifyTicketOptions): Ticket | { readonly problem: TicketProblem } {
  const { crypto, trackerKey, group, wallMs, view } = checkOptions('verifyTicket', options, verifyChecks);
  const ticket = openTicket(text, crypto, trackerKey);
  if ('problem' in ticket) return ticket;
  if (ticket.group !== group) return { problem: 'group' };
  if (ticket.expiresAt <= wallMs) return { problem: 'expired' };
  const member = view.members.find(({ id }) => id === ticket.id);
  if (member !== undefined) return member.key === ticket.key ? ticket : { problem: 'other-key' };
  return ticket.view > view.number ? ticket : { problem: 'not-in-view' };
}

/** Reads a ticket and checks only the signature. Never throws. */
export function openTicket(
  encoded: string,
  crypto: TrackerCrypto,
  trackerKey: Uint8Array,
): Ticket | { readonly problem: 'malformed' | 'signature' } {
  if (typeof encoded !== 'string' || encoded.length > 2_000) return { problem: 'malformed' };
  const [left = '', right = '', ...rest] = encoded.split('.');
  const payload = fromBase64(left);
  const signature = fromBase64(right);
  if (payload === undefined || signature?.length !== 64 || rest.length > 0) return { problem: 'malformed' };
  if (!crypto.verify(trackerKey, statement(domain, [payload]), signature)) return { problem: 'signature' };
  const ticket = readShape(ticketShape, parseRecord(payload) ?? {});
  return isWrong(ticket) ? { problem: 'malformed' } : ticket;
}
