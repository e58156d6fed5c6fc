// A client's part in applying a write once: all attempts of a write name a log position from before the first one.
import type { Millis } from '@grp/core';
import type { MetaReply, MetaRequest } from '../messages.ts';

/** With an older position, a write would often be too old by the end of a failover. */
const freshMs: Millis = 1_000;

/** The position in the last reply that had one. Not the greatest, because a restored store can have lower ones. */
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
  // Leaders up to 0.7.0 name none, but a version is a position, too.
  return reply.kind === 'committed' ? reply.version : undefined;
}

/**
 * The attempts at one put or removal.
 *
 * Invariant: a write gets a newer position only while no attempt can have taken effect. For example, after `not-leader` it
 * does, but not while a silent server has a copy.
 */
export class WriteAttempts {
  readonly #known: KnownPosition;
  #since = 0;
  /** The attempts with a position that are under way, or have ended with an unknown outcome. */
  #doubtCount = 0;

  constructor(known: KnownPosition) {
    this.#known = known;
  }

  /** Whether the client must ask for the servers before it sends this request, because their list has a position. */
  needsPosition(request: MetaRequest, now: Millis): boolean {
    return this.#doubtCount === 0 && isUnprotected(request) && this.#known.isOld(now);
  }

  /** Returns the request as it is to be sent. Call `end` with the result. */
  begin(request: MetaRequest): MetaRequest {
    if (request.kind !== 'remove' && request.kind !== 'commit-put') return request;
    // The content of a small put may follow its inline commit in another blob.
    const followsInline = this.#doubtCount > 0 && request.kind === 'commit-put' && request.acks.length > 0;
    if (!isUnprotected(request) && !followsInline) return request;

    if (this.#doubtCount === 0) this.#since = this.#known.value;
    this.#doubtCount++;
    return { ...request, since: this.#since };
  }

  /**
   * True: the attempt was too old, and is to be repeated at once. If a reply `too-old` is final, the outcome is unknown.
   * @param reply undefined if there was none
   */
  end(sent: MetaRequest, reply: MetaReply | undefined): boolean {
    if (!('since' in sent) || reply === undefined) return false;
    if (hasChangedNothing(reply)) this.#doubtCount--;
    return reply.kind === 'too-old' && this.#doubtCount === 0;
  }
}

/** Only its id keeps such a write from taking effect twice. The commit of a larger put has the epoch of its blob. */
function isUnprotected(request: MetaRequest): boolean {
  return request.kind === 'remove' || (request.kind === 'commit-put' && request.content !== undefined);
}

function hasChangedNothing(reply: MetaReply): boolean {
  if (reply.kind === 'failed') return !reply.outcomeUnknown;
  return reply.kind === 'too-old' || reply.kind === 'not-leader' || reply.kind === 'stale-epoch';
}
