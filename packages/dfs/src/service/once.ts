// The leader's part in making sure that a write takes effect at most once. client/positions.ts is the client's part.
//
// The metadata recognizes a retry by its request id, but remembers only the most recent ids. So a put or removal can
// carry `since`, a position (command number) of the log from before its first attempt. If ids after that position may
// have been forgotten, the leader cannot tell a retry from a new write, and refuses it (Ongaro 2014, §6.3).
//
// write-queue.ts makes this check before it proposes the write, so the log needs no new kind of command.
import type { MetaReply, MetaRequest, RequestOf } from '../messages.ts';
import type { Command, Result } from '../meta/commands.ts';
import type { MetaState } from '../meta/state.ts';

type PositionedWrite = RequestOf<'commit-put' | 'remove'> & {
  readonly since: number;
};

/**
 * The outcome of a write that must not be proposed: the result of an earlier attempt, or `too-old` if the metadata may
 * have forgotten that result.
 */
export type Settled = Result | { readonly kind: 'too-old' };

/** Whether the request is a write that carries `since`. */
export function isPositioned(request: MetaRequest | undefined): request is PositionedWrite {
  if (request?.kind !== 'commit-put' && request?.kind !== 'remove') return false;
  return request.since !== undefined;
}

/**
 * Returns the outcome of a write that must not be proposed, or undefined if the write is new. Call it only when no
 * entry in flight has the same request id, because `state` does not reflect such an entry yet.
 *
 * Invariant: a write with `since` is proposed only if no command in the log has its id. For example, a removal has
 * `since` 100, and is applied at position 105. A duplicate arrives when the ids up to 110 are forgotten. The leader
 * cannot tell it from a new removal, and so refuses it.
 */
export function settledAs(state: MetaState, request: PositionedWrite): Settled | undefined {
  const remembered = state.requests.get(request.requestId);
  if (remembered !== undefined) return remembered;

  // Even if its id is forgotten, a committed put can be recognized by its blob (its uploaded content).
  const stored = request.kind === 'commit-put' ? state.blobs.get(request.blob) : undefined;
  if (stored?.name === request.name) {
    return { kind: 'committed', version: stored.version, holders: [...stored.holders] };
  }

  const forgottenTo = Math.max(state.forgottenTo ?? 0, state.requests.forgottenInSnapshot);
  return request.since < forgottenTo ? { kind: 'too-old' } : undefined;
}

/**
 * Returns the command that takes the place of a settled write in its log entry. If the write has uploaded a blob, this
 * is a `tombstone`, which has the blob deleted unless a version uses it. Otherwise, it is a no-op.
 */
export function insteadOfSettled(request: PositionedWrite): Command {
  if (request.kind !== 'commit-put' || request.content !== undefined) return { kind: 'add-holders', items: [] };
  return { kind: 'tombstone', blob: request.blob, holders: request.acks.map(({ node }) => node) };
}

/** Adds the log's position to the final reply to a write. The client uses it as `since` in its next write. */
export function withPosition(reply: MetaReply, position: number): MetaReply {
  const isFinal = reply.kind === 'committed' || reply.kind === 'conflict' || reply.kind === 'not-found';
  return isFinal ? { ...reply, position } : reply;
}
