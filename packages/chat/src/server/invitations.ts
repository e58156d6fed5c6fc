// The steps around a new invitation. Log entries must apply as in all releases, so each step is a command of its own.
import type { GrpError } from '@grp/core';
import { randomBytes } from 'node:crypto';
import { ByteRange, bytesOfKey, keyOf } from '../fields.ts';
import type { ChangeOf } from '../log-messages.ts';
import { roomNameOf } from './access.ts';
import { invalid, type Caller, type Proposer } from './proposer.ts';

type Invite = ChangeOf<'invite'>;

/** Stores an invitation. This server's replica must be current. */
export async function invite(proposer: Proposer, requestId: Uint8Array, value: Invite, caller: Caller): Promise<void> {
  if (!proposer.view().hasTakenEffect(keyOf(new ByteRange(requestId)))) await endExpired(proposer, value, caller);
  await proposer.propose(requestId, { case: 'invite', value }, caller);
  await joinIfOwnerless(proposer, value, caller);
}

/** Ends an invitation, unless it has ended already. */
export function uninvite(proposer: Proposer, value: ChangeOf<'uninvite'>, caller: Caller): Promise<void> {
  return proposer.propose(randomBytes(16), { case: 'uninvite', value }, caller).catch(unlessEnded);
}

/**
 * At an account's limit, the state drops its oldest invitation, expired or not.
 *
 * Invariant: only open invitations push out an open one. Example: Ann has a link for a year, and makes one for an hour each
 * day. Each of these ends that of the day before.
 */
async function endExpired(proposer: Proposer, { tokenHash, expiresAtMs }: Invite, caller: Caller): Promise<void> {
  const view = proposer.view();
  const author = view.session(keyOf(new ByteRange(tokenHash)), 0)?.account;
  const own = [...view.invitations()].filter(({ from }) => from === author?.index);
  const isAtLimit = own.length >= view.limits.invitationsPerAccountMax;

  // Below the limit, a clock that has jumped ends nothing.
  const nowMs = isAtLimit ? proposer.nowMs() : Math.min(proposer.nowMs(), proposer.upkeep.steadyMs());
  const expired = own.filter((one) => one.expiresAtMs <= nowMs);
  if (isAtLimit && expired.length === 0 && expiresAtMs <= nowMs) {
    throw invalid('the invitation ends in the past, and would replace an open one');
  }

  await Promise.all(expired.map(({ hash }) => uninvite(proposer, { tokenHash, invitation: bytesOfKey(hash) }, caller)));
  for (const { room } of expired) await proposer.upkeep.freeName(room);
}

/** An invitation can create a room, which the first guest would own. A join with the invitation never creates one. */
async function joinIfOwnerless(proposer: Proposer, { tokenHash, room: name, invitation }: Invite, caller: Caller) {
  const view = proposer.view();
  const room = view.room(roomNameOf(name) ?? '');
  if (room === undefined || room.invitedOnly || view.ownerOf(room) !== undefined) return;

  const value = { tokenHash, room: '', invitation };
  await proposer.propose(randomBytes(16), { case: 'join', value }, caller).catch(unlessEnded);
}

function unlessEnded(cause: GrpError): void {
  if (cause.code !== 'CHAT_INVITATION_ENDED') throw cause;
}
