// Closes accounts and resets passwords, on behalf of `ChatOperations`.
//
// Both tasks are built from the commands that users' requests also lead to. (The log's `deleteAccount` command is not
// used, because it would let somebody else register the name.)
// - To act for an operator, the server logs in as the account. The `login` command contains no password, since
//   passwords are checked before it is proposed.
// - To close an account, the server changes its password hash to `deletedHash`. The account stays as a tombstone, which
//   keeps its name reserved.
// - The account's "links" (invitations, see `linksOf`) are revoked one by one, so that the person cannot use them to
//   get back in under a new name.
//
// Closing therefore takes several log entries and can be interrupted. Closing the account again finishes the job.
import { GrpError } from '@grp/core';
import { randomBytes } from 'node:crypto';
import { chatError } from '../errors.ts';
import { bytesOfKey } from '../fields.ts';
import type { Account, Invitation } from '../model.ts';
import { deletedHash, isDeleted } from '../deleted-accounts.ts';
import { clockErrorMaxMs } from '../retention.ts';
import type { ChatView } from '../view.ts';
import { uninvite } from './invitations.ts';
import { hashOf, newToken, requireToken, type Caller, type Proposer } from './proposer.ts';

/**
 * The lifetime of a session that the server opens in order to act as an account. Sessions expire by the log's time,
 * which can be up to `clockErrorMaxMs` ahead of this server's clock.
 */
const ownSessionMs = clockErrorMaxMs + 60_000;
/**
 * How many times a step is attempted. It can fail if the user changes their password meanwhile, or logs in so often
 * that the step's session is evicted.
 */
const attemptsMax = 5;

/**
 * Sets a password without asking for the old one, and ends all sessions of the account.
 * @throws GrpError CHAT_USER_UNKNOWN
 */
export function resetPassword(proposer: Proposer, name: string, passwordHash: string, caller: Caller): Promise<void> {
  return withRetries(async () => {
    const account = await currentAccount(proposer, name, caller);
    if (isDeleted(account)) throw chatError('CHAT_USER_UNKNOWN');

    await actAs(proposer, account, caller, (own) => setHash(proposer, { account, passwordHash }, own));
  });
}

/**
 * Closes an account for an operator. If it is already closed, cleans up what the earlier closing left behind.
 * @throws GrpError CHAT_USER_UNKNOWN if there is no such account, or nothing is left to clean up
 */
export function closeByName(proposer: Proposer, name: string, caller: Caller): Promise<void> {
  return withRetries(async () => {
    const account = await currentAccount(proposer, name, caller);
    if (isDeleted(account) && !hasRemains(proposer.view(), account)) throw chatError('CHAT_USER_UNKNOWN');

    await actAs(proposer, account, caller, (own) => closeAccount(proposer, { account }, own));
  });
}

interface AccountRequest {
  /** A copy taken when the request was checked. The state refuses the change if the password has changed since. */
  readonly account: Account;
  readonly requestId?: Uint8Array;
}

/**
 * Closes the caller's account, revokes its links, and deletes its private rooms that nobody can enter any more. All of
 * its sessions end, except the caller's.
 *
 * Links are revoked in two passes. The first comes before the account is marked as closed, because that step removes it
 * from its private rooms, and snapshots do not record which rooms those were. The second catches links that were
 * created in the meantime.
 */
export async function closeAccount(proposer: Proposer, request: AccountRequest, caller: Caller): Promise<void> {
  const { account } = request;
  const earlier = await endLinks(proposer, account, caller);
  await setHash(proposer, { ...request, passwordHash: deletedHash }, caller);
  const later = await endLinks(proposer, account, caller);

  const left = proposer.view().endings?.accounts.get(account.index)?.rooms ?? [];
  for (const room of new Set([...earlier, ...later, ...left])) await proposer.upkeep.freeName(room);
}

/**
 * Returns the invitations that an account has created, and anybody's invitations to its private rooms. If the account
 * is already closed, the latter come from `view.endings`, where this server noted them when it applied the closing.
 */
function linksOf(view: ChatView, { index }: Account): readonly Invitation[] {
  const atClosing = new Set(view.endings?.accounts.get(index)?.invitations);
  return [...view.invitations()].filter(({ hash, from, room: name }) => {
    const room = view.room(name);
    return from === index || atClosing.has(hash) || (room?.invitedOnly === true && room.members.has(index));
  });
}

/** Whether a closed account still has links, abandoned rooms or sessions, because its closing was interrupted. */
function hasRemains(view: ChatView, account: Account): boolean {
  const rooms = (view.endings?.accounts.get(account.index)?.rooms ?? []).flatMap((name) => view.room(name) ?? []);
  return (
    linksOf(view, account).length > 0 ||
    rooms.some((room) => view.isAbandoned(room, view.nowMs)) ||
    [...view.sessions()].some((session) => session.account.index === account.index)
  );
}

/** Revokes the account's links, and resolves with the names of the rooms that they led to. */
async function endLinks(proposer: Proposer, account: Account, caller: Caller): Promise<readonly string[]> {
  const links = linksOf(proposer.view(), account);
  for (const link of links) await withRetries(() => endLink(proposer, link, caller));
  return links.map(({ room }) => room);
}

/**
 * Revokes a link by acting as its author, or as the room's owner if the author's account no longer exists. Borrows one
 * of that person's sessions if possible, because a new session could evict one of theirs.
 */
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

/** Reads an account after a read barrier. Returns a copy, because the state updates accounts in place. */
async function currentAccount(proposer: Proposer, name: string, caller: Caller): Promise<Account> {
  await proposer.log.readBarrier(caller);
  const account = proposer.view().account(name);
  if (account === undefined) throw chatError('CHAT_USER_UNKNOWN');
  return { ...account };
}

/** Logs in as `account`, runs `work` in that session, and logs out. If `work` fails, the session is left to expire. */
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

/** Runs `work`, and repeats it if it lost a race with a password change or the end of its session. */
async function withRetries(work: () => Promise<void>): Promise<void> {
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
