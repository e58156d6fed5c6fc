// The client's part in making sure that a write takes effect at most once. service/once.ts is the leader's part.
//
// The metadata recognizes a retried write by its request id, but remembers only the most recent ids. So a write that
// relies on its id alone (see `isUnprotected`) carries `since`, a log position from before its first attempt. If the
// leader may have forgotten ids after that position, it cannot tell whether the write is new, and replies `too-old`.
import type { Millis } from '@grp/core';
import type { MetaReply, MetaRequest } from '../messages.ts';

/** How long a position is used for new writes. With an older one, a write would often be `too-old` after a failover. */
const freshMs: Millis = 1_000;

/**
 * The log position from the latest reply that contained one. It is deliberately not the highest position seen, because
 * a store that was restored from a backup can have lower positions.
 */
export class KnownPosition {
  value = 0;
  #heardAt: Millis = -Infinity;

  note(reply: MetaReply | undefined, now: Millis): void {
    const position = reply && positionIn(reply);
    if (position === undefined) return;
    this.value = position;
    this.#heardAt = now;
  }

  isOld(now: Millis): boolean {
    return now - this.#heardAt > freshMs;
  }
}

function positionIn(reply: MetaReply): number | undefined {
  if ('position' in reply && reply.position !== undefined) return reply.position;
  if ('view' in reply) return reply.view.epoch;
  // The reply to a request without `since` has no position, but a version number is also a log position.
  return reply.kind === 'committed' ? reply.version : undefined;
}

/**
 * Tracks the attempts at one put or removal, and chooses their `since` position.
 *
 * A write gets a newer position only if none of its attempts can have taken effect. For example, it gets one after the
 * reply `not-leader`, but not while a server has received an attempt and not responded.
 */
export class WriteAttempts {
  readonly #known: KnownPosition;
  #since = 0;
  /** How many attempts with a position may have taken effect: all but those whose reply has ruled that out. */
  #doubtCount = 0;

  constructor(known: KnownPosition) {
    this.#known = known;
  }

  /**
   * Whether the client must get a fresh position before it sends this request. It gets one by asking for the list of
   * servers.
   */
  needsPosition(request: MetaRequest, now: Millis): boolean {
    return this.#doubtCount === 0 && isUnprotected(request) && this.#known.isOld(now);
  }

  /** Starts an attempt. Returns the request to send, with `since` added if needed. Call `end` with its reply. */
  begin(request: MetaRequest): MetaRequest {
    if (request.kind !== 'remove' && request.kind !== 'commit-put') return request;
    // A small put first sends its content inside the commit ("inline"), and may then fall back to uploading it as a
    // different blob. If the inline attempt may have taken effect, the second commit needs the position too.
    const followsInline = this.#doubtCount > 0 && request.kind === 'commit-put' && request.acks.length > 0;
    if (!isUnprotected(request) && !followsInline) return request;

    if (this.#doubtCount === 0) this.#since = this.#known.value;
    this.#doubtCount++;
    return { ...request, since: this.#since };
  }

  /**
   * Ends an attempt. Returns true if the caller should retry immediately, because the reply was `too-old` and no other
   * attempt can have taken effect. If it returns false for `too-old`, the outcome of the write is unknown.
   * @param reply undefined if no reply arrived
   */
  end(sent: MetaRequest, reply: MetaReply | undefined): boolean {
    if (!('since' in sent) || reply === undefined) return false;
    if (hasChangedNothing(reply)) this.#doubtCount--;
    return reply.kind === 'too-old' && this.#doubtCount === 0;
  }
}

/**
 * Whether only the request id prevents this write from taking effect twice. That is so for removals and inline puts.
 * The commit of an uploaded blob is also recognized by the blob's id, and refused if its upload began too long ago.
 */
function isUnprotected(request: MetaRequest): boolean {
  return request.kind === 'remove' || (request.kind === 'commit-put' && request.content !== undefined);
}

function hasChangedNothing(reply: MetaReply): boolean {
  if (reply.kind === 'failed') return !reply.outcomeUnknown;
  return reply.kind === 'too-old' || reply.kind === 'not-leader' || reply.kind === 'stale-epoch';
}
