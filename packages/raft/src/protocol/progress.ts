// What the leader knows about one follower, and how fast it may send to it. leader.ts keeps a `Progress` for each
// follower, and updates it when it sends a message or receives a response.
//
// A follower is in one of three modes:
// - `probe`: the leader doesn't know where the follower's log matches its own, and sends one message at a time to find
//   out. A follower starts here, and returns here from `replicate` after a rejection or a closed connection.
// - `replicate`: the follower has accepted a message, so the leader pipelines entries, up to the in-flight limits.
// - `snapshot`: the follower needs entries that the leader has compacted, so it gets a snapshot, one chunk at a time.
//   It moves to `replicate` when it has installed the snapshot.
//
// Several fields refer to a "round". The leader numbers its rounds of heartbeats. Each append or snapshot request
// carries the current number, and a response echoes the highest number that the follower has seen. This lets the leader
// tell stale responses from fresh ones.
import { invariant, type Millis } from '@grp/core';
import type { Ticket } from './effects.ts';
import type { LogIndex, ServerId, SnapshotInfo } from './types.ts';

/** The state of a snapshot transfer to one follower. */
export interface SnapshotTransfer {
  readonly snapshot: SnapshotInfo;
  /** The follower has all bytes before this offset. */
  offset: number;
  /** Identifies the disk read of the next chunk, while that read is pending. */
  reading: Ticket | undefined;
  /** The round in which the chunk at `offset` was sent. Undefined if that chunk is not in flight. */
  sentRound: number | undefined;
  /**
   * When the follower first responded to a round after `sentRound`. That heartbeat was sent after the chunk, so the
   * chunk is no longer on the wire: either it was lost, or the follower is still writing it to disk.
   */
  overtakenAt: Millis | undefined;
  /**
   * How many times the chunk at `offset` was sent on the current connection. Each copy doubles the wait before the next
   * retransmission, up to a limit.
   */
  copies: number;
}

/**
 * The value of `Progress.recovery.life` when the leader has detected a loss of entries that the follower itself hasn't
 * noticed, for example because its disk was replaced by an old copy. A real `life` is never 0.
 */
export const unnoticedLife = 0;

/** An unacknowledged `append-request`: the index of its last entry, and the size of its entries. */
interface Inflight {
  readonly last: LogIndex;
  readonly bytes: number;
}

/** The leader's record of one follower: `nextIndex` and `matchIndex` of the Raft paper, flow control, and health. */
export class Progress {
  readonly id: ServerId;
  /** The next entry to send. */
  next: LogIndex;
  /** The follower's log on disk is known to match the leader's up to this index. */
  match: LogIndex = 0;
  /**
   * The leader's round when `match` last rose. A response to a later round was sent after that acknowledgement. If it
   * rejects an index up to `match`, it is therefore not a reordered message: the follower has lost entries.
   */
  matchRound = 0;
  mode: 'probe' | 'replicate' | 'snapshot' = 'probe';
  /** In `probe` mode, whether a probe is awaiting its response. No further entries are sent meanwhile. */
  isProbeSent = false;
  /** The leader's round when `replicate` mode began. Rejections from earlier rounds are stale, and are ignored. */
  replicateRound = 0;
  /** The latest round that the follower has confirmed. Responses during its recovery don't confirm a round. */
  round = 0;
  /** The commit index in the last `append-request` to the follower. */
  sentCommit: LogIndex = 0;
  /** Identifies the pending disk read of entries that the follower needs and that are no longer in memory. */
  reading: Ticket | undefined;
  transfer: SnapshotTransfer | undefined;
  /** When the follower last responded. Before its first response, the time at which this record was created. */
  heardAt: Millis;
  /**
   * Since when the follower has been in `replicate` mode without falling silent or lagging. The leader hands over to a
   * follower with a higher priority only after that follower has been stable for `takeoverStableMs`.
   */
  stableSince: Millis | undefined;
  /** A sample of the commit index, and when it was taken. `updateLag` times how long the follower needs to reach it. */
  goal: { readonly index: LogIndex; readonly at: Millis } | undefined;
  /** Whether the follower responds, but is seconds behind the commit index. */
  isSlow = false;
  /** The election priority in the follower's last response. */
  priority = 0;
  isLowOnSpace = false;
  /** Whether the follower has asked for fewer heartbeats, as the learners of a large group do. */
  wantsSlowBeats = false;
  /** When the last `append-request` was sent to the follower. */
  sentAt: Millis = -Infinity;
  /**
   * Set while the follower recovers from losing part of its log (see recovery.ts). It doesn't count towards a quorum
   * until it has all entries up to `through`. `life` is the follower's random number for this recovery.
   */
  recovery: { readonly life: number; readonly through: LogIndex } | undefined;
  readonly #inflight: Inflight[] = [];
  inflightBytes = 0;

  constructor(id: ServerId, next: LogIndex, now: Millis) {
    this.id = id;
    this.next = next;
    this.heardAt = now;
  }

  hasRoom(countMax: number, bytesMax: number): boolean {
    return this.#inflight.length < countMax && this.inflightBytes < bytesMax;
  }

  /** Records that a message was sent whose entries end at index `last`. */
  sent(last: LogIndex, bytes: number): void {
    if (this.mode === 'probe') {
      this.isProbeSent = true;
      return;
    }
    this.next = last + 1;
    this.#inflight.push({ last, bytes });
    this.inflightBytes += bytes;
  }

  /** Records that the follower has all entries up to `match`. Returns false if the leader already knew that. */
  acknowledge(match: LogIndex): boolean {
    while ((this.#inflight[0]?.last ?? Infinity) <= match) this.inflightBytes -= this.#inflight.shift()?.bytes ?? 0;
    if (match <= this.match) return false;
    this.match = match;
    this.next = Math.max(this.next, match + 1);
    return true;
  }

  /** Switches to `replicate` mode, once the logs are known to match. */
  replicate(round: number): void {
    if (this.mode === 'replicate') return;
    this.mode = 'replicate';
    this.replicateRound = round;
    this.next = this.match + 1;
    this.transfer = undefined;
    this.isProbeSent = false;
  }

  /** Switches to `probe` mode, starting at index `next`. Forgets in-flight messages and any snapshot transfer. */
  probe(next: LogIndex): void {
    invariant(next > this.match, 'what matches is not sent again');
    this.mode = 'probe';
    this.next = next;
    this.isProbeSent = false;
    this.transfer = undefined;
    this.reading = undefined;
    this.stableSince = undefined;
    this.#forgetInflight();
  }

  /** Switches to `snapshot` mode. The leader sends the first chunk afterwards. */
  sendSnapshot(snapshot: SnapshotInfo): void {
    this.probe(this.match + 1);
    this.mode = 'snapshot';
    this.transfer = {
      snapshot,
      offset: 0,
      reading: undefined,
      sentRound: undefined,
      overtakenAt: undefined,
      copies: 0,
    };
  }

  /** Records that the follower may have lost entries that it had acknowledged, which voids those acknowledgements. */
  lost(life: number, through: LogIndex): void {
    this.recovery = { life, through };
    this.match = 0;
    this.probe(through + 1);
  }

  #forgetInflight(): void {
    this.#inflight.length = 0;
    this.inflightBytes = 0;
  }
}
