// A ticket is a session's token, encrypted with the cluster key. The page's scripts may hold it, unlike the token.
//
// A cookie belongs to one host name, so a browser must log in again after it has moved to a node with another name. If
// that created a second session, a logout on one node would leave the browser logged in on the other. A ticket
// therefore allows two things on any node (see session-routes.ts):
// - Together with the account's password, it continues its session instead of starting a new one.
// - On its own, it ends its session.
import type { InternalRoleContext } from '@grp/host/internal';

export interface Tickets {
  issue(token: string): string;
  /** Returns the token in a ticket. Undefined if the ticket is damaged, or its key has left the keyring. */
  open(ticket: string): string | undefined;
}

const purpose = Buffer.from('grp page ticket');

/** A cluster without a key has no secret that its nodes share, so its tickets are only encoded. */
export function createTickets(keyring: InternalRoleContext['options']['keyring']): Tickets {
  return {
    issue(token) {
      const plain = Buffer.from(token);
      return Buffer.from(keyring?.seal(plain, purpose) ?? plain).toString('base64url');
    },
    open(ticket) {
      const bytes = Buffer.from(ticket, 'base64url');
      const token = Buffer.from((keyring === undefined ? bytes : keyring.open(bytes, purpose)) ?? []).toString();
      return /^[\w-]{20,200}$/.test(token) ? token : undefined;
    },
  };
}
