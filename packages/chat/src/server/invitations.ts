// Creates and revokes invitations ("links"), including the housekeeping before and after a new one. Each step is a
// separate command, because the effect of the `invite` command must stay the same in all releases.
import type { GrpError } from '@grp/core';
import { randomBytes } from 'node:crypto';
import { ByteRange, bytesOfKey, keyOf } from '../fields.ts';
import type { ChangeOf } from '../log-messages.ts';
import { roomNameOf } from './access.ts';
import { invalid, type Caller, type Proposer } from './proposer.ts';

type Invite = ChangeOf<'invite'>;

/** Stores an invitation. The caller must have passed a read barrier, so that this server's replica is current. */
export async function invite(proposer: Proposer, requestId: Uint8Array, value: Invite, caller: Caller): Promise<void> {
  if (!proposer.view().hasTakenEffect(keyOf(new ByteRange(requestId)))) await endExpired(proposer, value, caller);
  await proposer.propose(requestId, { case: 'invite', value }, caller);
  await joinIfOwnerless(proposer, value, caller);
}

/** Revokes an invitation. Also succeeds if the invitation no longer exists. */
export function uninvite(proposer: Proposer, value: ChangeOf<'uninvite'>, caller: Caller): Promise<void> {
  return proposer.propose(randomBytes(16), { case: 'uninvite', value }, caller).catch(ignoreIfEnded);
}

/**
 * Revokes the author's expired invitations, so that they do not count towards the limit per account.
 *
 * At that limit, the state drops the oldest invitation, even if it is still valid and newer ones have expired. Suppose
 * that Ann has a link that is valid for a year, and creates a one-hour link every day. Without this cleanup, the
 * expired links would pile up and evict the long-lived one.
 */
async function endExpired(proposer: Proposer, { tokenHash, expiresAtMs }: Invite, caller: Caller): Promise<void> {
  const view = proposer.view();
  const author = view.session(keyOf(new ByteRange(tokenHash)), 0)?.account;
  const own = [...view.invitations()].filter(({ from }) => from === author?.index);
  const isAtLimit = own.length >= view.limits.invitationsPerAccountMax;

  // Below the limit there is no hurry, so use the steady time (see upkeep.ts) if it is earlier. A wall clock that has
  // jumped ahead then does not revoke valid links.
  const nowMs = isAtLimit ? proposer.nowMs() : Math.min(proposer.nowMs(), proposer.upkeep.steadyMs());
  const expired = own.filter((one) => one.expiresAtMs <= nowMs);
  if (isAtLimit && expired.length === 0 && expiresAtMs <= nowMs) {
    throw invalid('the invitation ends in the past, and would replace an open one');
  }

  await Promise.all(expired.map(({ hash }) => uninvite(proposer, { tokenHash, invitation: bytesOfKey(hash) }, caller)));
  for (const { room } of expired) await proposer.upkeep.freeName(room);
}

/**
 * Makes the author join a public room that has no owner. An invitation to an unknown room creates it without members,
 * so the first guest would otherwise own it. The author joins through the invitation, because a join by name would
 * recreate the room if it had just been deleted.
 */
async function joinIfOwnerless(proposer: Proposer, { tokenHash, room: name, invitation }: Invite, caller: Caller) {
  const view = proposer.view();
  const room = view.room(roomNameOf(name) ?? '');
  if (room === undefined || room.invitedOnly || view.ownerOf(room) !== undefined) return;

  const value = { tokenHash, room: '', invitation };
  await proposer.propose(randomBytes(16), { case: 'join', value }, caller).catch(ignoreIfEnded);
}

function ignoreIfEnded(cause: GrpError): void {
  if (cause.code !== 'CHAT_INVITATION_ENDED') throw cause;
}
