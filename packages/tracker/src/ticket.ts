// Signs and verifies tickets, with which the members of a group prove their membership to each other.
//
// The tracker gives each member a short-lived, signed ticket for each of its groups (server/views.ts). The member shows
// the ticket to its peers, which verify it with the tracker's public key and need not contact the tracker. A ticket
// cannot be revoked, so the verifier also compares it with its own view, the numbered list of the group's members.
import { isRecord, parseRecord, checkOptions, is, required, type OptionChecks, utf8 } from '@grp/core/internal';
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
  /** The member's public key, in base64url. Peers use it to verify that the ticket's sender is this member. */
  key: publicKeyField,
  /** The address that the member registered with the tracker. */
  address: addressField,
  /** The member's address as seen from outside its network, or empty if unknown. */
  reflexive: text(96),
  role: roleField,
  /** The number of the group's view when the ticket was signed. That view contains the member. */
  view: whole(),
  /** The expiry time, in milliseconds since 1970 by the tracker's clock. */
  expiresAt: whole(),
};

/**
 * The tracker's confirmation that the holder of `key` is a member of the group, from the view `view` onwards and until
 * `expiresAt`.
 */
export type Ticket = ValueOf<typeof ticketShape>;

/** Signs and encodes a ticket as `payload.signature`. Both parts are in base64url, and the payload is JSON. */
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
  /** The current time by the tracker's clock, as returned by `client.trackerWallMs()`. */
  readonly wallMs: number;
  /** The latest view that the verifier knows. */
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
 * Verifies another member's ticket. Returns its contents, or the reason why it is refused.
 *
 * The ticket must be signed by the tracker, be for this group, and not have expired. In addition, its member must be in
 * `options.view` with the same key, or the ticket must come from a later view that the verifier has not received yet. A
 * removed member is therefore refused by everyone who knows of the removal, even before its ticket expires.
 *
 * A ticket can be copied, so you must also make the sender prove that it holds the ticket's key.
 * @throws GrpError ARGUMENT_INVALID if the options are invalid. An invalid ticket never causes an exception.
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

/** Decodes a ticket and verifies its signature, but not its group, expiry or view. Never throws. */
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
