// Ends the browser's session on all nodes, whichever of them are running.
//
// The chat knows a session on every node, so one confirmed request is enough. The page sends the session's ticket (see
// tickets.ts in @grp/web-server) to its own node and to the others. Until one confirms, a cookie marks the logout as
// pending. The nodes of this host refuse a browser with that cookie, and any of their pages completes the logout first.
import { signal } from '@preact/signals';
import { forgetOrRemember, remembered } from '../browser.ts';
import { readCookie, writeCookie } from './cookies.ts';
import { ask, pause, requestId, type ApiError } from './requests.ts';

/** A tab that logs out writes a new value to this localStorage key, which fires `storage` in the other tabs. */
export const logoutKey = 'grp-logged-out';
/** Its value is the list of tickets to end, separated by dots. */
const pendingCookie = 'grp-logout';
const carriedKey = 'grp-ticket';

/** Stores the ticket of the session that the browser had on the node that it has moved away from. */
export function carryTicket(ticket: string): void {
  forgetOrRemember(carriedKey, ticket);
}

export function carriedTicket(): string | undefined {
  return remembered(carriedKey);
}

/** Marks the logout as pending. The carried ticket belongs to a second session if the user had logged in twice. */
export function beginLogout(ticket: string | undefined): void {
  writeCookie(pendingCookie, [ticket, carriedTicket()].filter((one) => one !== undefined).join('.'));
  forgetOrRemember(carriedKey, undefined);
  forgetOrRemember(logoutKey, requestId());
}

export function isLogoutPending(): boolean {
  return readCookie(pendingCookie) !== undefined;
}

/** Whether the page is waiting for a node to confirm a logout. */
export const isLoggingOut = signal(false);

/** Completes a pending logout, however long it takes until a node confirms it. `others` are the other nodes' URLs. */
export async function finishLogout(others: readonly string[]): Promise<void> {
  while (isLogoutPending()) {
    isLoggingOut.value = true;
    await tryLogout(others);
    if (isLogoutPending()) await pause();
  }
  isLoggingOut.value = false;
}

async function tryLogout(others: readonly string[]): Promise<void> {
  const tickets = readCookie(pendingCookie)?.split('.');
  if (tickets === undefined) return;
  const endAt = (url: string, ticket: string): Promise<unknown> =>
    ask(`${url}/api/logout`, { method: 'POST', body: ticket });
  const endHere = async (): Promise<void> => {
    await ask('/api/session', { method: 'DELETE' });
    for (const ticket of tickets) {
      await endAt('', ticket).catch((cause: ApiError) => {
        // A ticket that the node cannot open will never work, and must not keep the next user from logging in.
        if (cause.isPassing) throw cause;
      });
    }
  };
  const elsewhere = others.map((url) => Promise.all(tickets.map((ticket) => endAt(url, ticket))));
  await Promise.any([endHere(), ...elsewhere]).then(
    () => writeCookie(pendingCookie, undefined),
    () => {},
  );
}
