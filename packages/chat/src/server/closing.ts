// Closes accounts and resets passwords, with commands that servers of all releases know.
import { GrpError } from '@grp/core';
import { randomBytes } from 'node:crypto';
import { chatError } from '../errors.ts';
import { bytesOfKey } from '../fields.ts';
import type { Account, Invitation } from '../model.ts';
import { deletedHash, isDeleted } from '../deleted-accounts.ts';
import type { ChatView } from '../view.ts';
import { uninvite } from './invitations.ts';
import { hashOf, newToken, requireToken, type Caller, type Proposer } from './proposer.ts';

/** The life of a session that a server opens for itself. */
const ownSessionMs = 60_000;
/** People can end such a session with a new password, or with many logins. */
const attemptsMax = 5;

/** Sets a password without the old one, and ends all sessions. @throws GrpError CHAT_USER_UNKNOWN */
export function resetPassword(proposer: Proposer, name: string, passwordHash: string, caller: Caller): Promise<void> {
  return retried(async () => {
    const account = await currentAccount(proposer, name, caller);
    if (isDeleted(account)) throw chatError('CHAT_USER_UNKNOWN');

    await actAs(proposer, account, caller, (own) => setHash(proposer, { account, passwordHash }, own));
  });
}

/** Closes an account for an operator. For a closed one, it ends what is left. @throws GrpError CHAT_USER_UNKNOWN */
export function closeByName(proposer: Proposer, name: string, caller: Caller): Promise<void> {
  return retried(async () => {
    const account = await currentAccount(proposer, name, caller);
    if (isDeleted(account) && !hasRemains(proposer.view(), account)) throw chatError('CHAT_USER_UNKNOWN');

    await actAs(proposer, account, caller, (own) => closeAccount(proposer, { account }, own));
  });
}

interface AccountRequest {
  /** A copy from the time of the check. The state refuses the request if the password has changed since. */
  readonly account: Account;
  readonly requestId?: Uint8Array;
}

/**
 * Closes the caller's account, ends its links, and frees its empty private rooms. Only the caller's session remains.
 * The links end first, because no snapshot says in which rooms a closed account was. People may add some meanwhile.
 */
export async function closeAccount(proposer: Proposer, request: AccountRequest, caller: Caller): Promise<void> {
  const { account } = request;
  const earlier = await endLinks(proposer, account, caller);
  await setHash(proposer, { ...request, passwordHash: deletedHash }, caller);
  const later = await endLinks(proposer, account, caller);

  const left = proposer.view().endings?.accounts.get(account.index)?.rooms ?? [];
  for (const room of new Set([...earlier, ...later, ...left])) await proposer.upkeep.freeName(room);
}

/** The invitations from an account, and those to its private rooms. */
function linksOf(view: ChatView, { index }: Account): readonly Invitation[] {
  const atClosing = new Set(view.endings?.accounts.get(index)?.invitations);
  return [...view.invitations()].filter(({ hash, from, room: name }) => {
    const room = view.room(name);
    return from === index || atClosing.has(hash) || (room?.invitedOnly === true && room.members.has(index));
  });
}

/** Whether the closing was interrupted, or a server of an older release has done it. */
function hasRemains(view: ChatView, account: Account): boolean {
  const rooms = (view.endings?.accounts.get(account.index)?.rooms ?? []).flatMap((name) => view.room(name) ?? []);
  return (
    linksOf(view, account).length > 0 ||
    rooms.some((room) => view.isAbandoned(room, view.nowMs)) ||
    [...view.sessions()].some((session) => session.account.index === account.index)
  );
}

/** Resolves with the rooms of the links. */
async function endLinks(proposer: Proposer, account: Account, caller: Caller): Promise<readonly string[]> {
  const links = linksOf(proposer.view(), account);
  for (const link of links) await retried(() => endLink(proposer, link, caller));
  return links.map(({ room }) => room);
}

/** Ends a link in the name of its author. A new session could push out one of theirs, so an existing one has priority. */
async function endLink(proposer: Proposer, { hash, from, room: name }: Invitation, caller: Caller): Promise<void> {
  const view = proposer.view();
  const room = view.room(name);
  const author = view.accountAt(from) ?? (room && view.accountAt(view.ownerOf(room) ?? 0));
  if (author === undefined) return;

  const end = (tokenHash: Uint8Array) => uninvite(proposer, { tokenHash, invitation: bytesOfKey(hash) }, caller);
  const nowMs = Math.max(view.nowMs, proposer.nowMs());
  const session = [...view.sessions()].findLast((one) => one.account === author && one.expiresAtMs > nowMs);
  await (session === undefined
    ? actAs(proposer, { ...author }, caller, (own) => end(hashOf(requireToken(own))))
    : end(bytesOfKey(session.tokenHash)));
}

function setHash(
  proposer: Proposer,
  { account, passwordHash, requestId = randomBytes(16) }: AccountRequest & { readonly passwordHash: string },
  caller: Caller,
): Promise<void> {
  const value = { tokenHash: hashOf(requireToken(caller)), passwordHash, passwordIndex: account.passwordIndex };
  return proposer.propose(requestId, { case: 'changePassword', value }, caller);
}

/** Returns a copy, which later entries do not change. */
async function currentAccount(proposer: Proposer, name: string, caller: Caller): Promise<Account> {
  await proposer.log.readBarrier(caller);
  const account = proposer.view().account(name);
  if (account === undefined) throw chatError('CHAT_USER_UNKNOWN');
  return { ...account };
}

/** Does some work in a short session of an account. */
async function actAs(
  proposer: Proposer,
  account: Account,
  { signal }: Caller,
  work: (own: Caller) => Promise<void>,
): Promise<void> {
  const own = { token: newToken(), signal };
  await proposer.openSession(account, ownSessionMs, own);
  await work(own);
  await proposer.logout(own);
}

async function retried(work: () => Promise<void>): Promise<void> {
  for (let attempt = 1; attempt <= attemptsMax; attempt++) {
    try {
      return await work();
    } catch (cause) {
      if (!(cause instanceof GrpError) || !['CHAT_NOT_LOGGED_IN', 'CHAT_PASSWORD_CHANGED'].includes(cause.code)) {
        throw cause;
      }
    }
  }
  throw chatError('CHAT_BUSY', { context: { retryAfterMs: 1_000 } });
}
