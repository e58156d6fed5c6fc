// Keeps a write from taking effect twice, although the metadata remembers only the latest request ids. The leader decides
// before it proposes, so the log needs no new kind of command.
import type { MetaReply, MetaRequest, RequestOf } from '../messages.ts';
import type { Command, Result } from '../meta/commands.ts';
import type { MetaState } from '../meta/state.ts';

type PositionedWrite = RequestOf<'commit-put' | 'remove'> & {
  readonly since: number;
};

/** A write that must not be proposed: its first result, or `too-old` if the log may have forgotten that. */
export type Settled = Result | { readonly kind: 'too-old' };

/** Whether a request names a position from before its first attempt. */
export function isPositioned(request: MetaRequest | undefined): request is PositionedWrite {
  if (request?.kind !== 'commit-put' && request?.kind !== 'remove') return false;
  return request.since !== undefined;
}

/**
 * Undefined: the write is new. Call it only when no pending entry has its id.
 *
 * Invariant: a write with a position is proposed only if no command of the log has its id. Example: a removal names position
 * 100, and is applied at 105. A copy arrives when the ids up to 110 are forgotten. The leader cannot tell it from a new
 * removal, and refuses it.
 */
export function settledAs(state: MetaState, request: PositionedWrite): Settled | undefined {
  const remembered = state.requests.get(request.requestId);
  if (remembered !== undefined) return remembered;

  const stored = request.kind === 'commit-put' ? state.blobs.get(request.blob) : undefined;
  if (stored?.name === request.name) {
    return { kind: 'committed', version: stored.version, holders: [...stored.holders] };
  }

  const forgottenTo = Math.max(state.forgottenTo ?? 0, state.requests.forgottenInSnapshot);
  return request.since < forgottenTo ? { kind: 'too-old' } : undefined;
}

/** Takes the place of a settled write in its entry. It gives up replicas that were sent again and belong to no version. */
export function insteadOfSettled(request: PositionedWrite): Command {
  if (request.kind !== 'commit-put' || request.content !== undefined) return { kind: 'add-holders', items: [] };
  return { kind: 'tombstone', blob: request.blob, holders: request.acks.map(({ node }) => node) };
}

/** The reply with the position for the client's next write. */
export function withPosition(reply: MetaReply, position: number): MetaReply {
  const isFinal = reply.kind === 'committed' || reply.kind === 'conflict' || reply.kind === 'not-found';
  return isFinal ? { ...reply, position } : reply;
}
