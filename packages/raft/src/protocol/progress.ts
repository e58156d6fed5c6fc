import { invariant, type Millis } from '@grp/core';
import type { Ticket } from './effects.ts';
import type { LogIndex, ServerId, SnapshotInfo } from './types.ts';

/** A snapshot that is being sent. */
export interface SnapshotTransfer {
  readonly snapshot: SnapshotInfo;
  /** The follower has all bytes before this offset. */
  offset: number;
  /** The chunk that is being read from disk. */
  reading: Ticket | undefined;
  /** The round in which the last chunk was sent, until it has a response. */
  sentRound: number | undefined;
  /** When the follower responded to a later round. From then on, the chunk is lost, or is being stored. */
  overtakenAt: Millis | undefined;
  /** How often the chunk at `offset` was sent since the last connection closed. */
  copies: number;
}

/** In `recovery`: the leader has noticed the loss, and the follower has not. No start of a server has this number. */
export const unnoticedLife = 0;

interface Inflight {
  readonly last: LogIndex;
  readonly bytes: number;
}

/** The leader's data about one follower: next index and match index, as in the paper, and in-flight messages. */
export class Progress {
  readonly id: ServerId;
  /** The next entry to send. */
  next: LogIndex;
  /** Up to here, the follower's log on disk is known to equal the leader's. */
  match: LogIndex = 0;
  /** The leader's round when `match` last rose. Responses to later rounds were sent after that acknowledgement. */
  matchRound = 0;
  /**
   * `probe`: one message at a time, until a position is found at which the logs agree; `replicate`: as many messages as
   * the limits allow.
   */
  mode: 'probe' | 'replicate' | 'snapshot' = 'probe';
  isProbeSent = false;
  /** The leader's round when `replicate` began. Rejections of earlier rounds say nothing about the entries since. */
  replicateRound = 0;
  round = 0;
  /** The last commit index that was sent to it. */
  sentCommit: LogIndex = 0;
  /** Entries for it are being read from disk. */
  reading: Ticket | undefined;
  transfer: SnapshotTransfer | undefined;
  heardAt: Millis;
  /** Since when it has accepted entries without a problem. */
  stableSince: Millis | undefined;
  /** An earlier commit index with its time, by which `updateLag` measures. */
  goal: { readonly index: LogIndex; readonly at: Millis } | undefined;
  /** It responds, but lags by seconds. */
  isSlow = false;
  priority = 0;
  isLowOnSpace = false;
  /** It has asked for fewer heartbeats. */
  wantsSlowBeats = false;
  /** When the last `append-request` was sent to it. */
  sentAt: Millis = -Infinity;
  /** It lost a part of its log. When it has all entries up to `through`, it is complete again. */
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

  sent(last: LogIndex, bytes: number): void {
    if (this.mode === 'probe') {
      this.isProbeSent = true;
      return;
    }
    this.next = last + 1;
    this.#inflight.push({ last, bytes });
    this.inflightBytes += bytes;
  }

  /** The follower has everything up to `match`. False: this was known. */
  acknowledge(match: LogIndex): boolean {
    while ((this.#inflight[0]?.last ?? Infinity) <= match) this.inflightBytes -= this.#inflight.shift()?.bytes ?? 0;
    if (match <= this.match) return false;
    this.match = match;
    this.next = Math.max(this.next, match + 1);
    return true;
  }

  /** The logs agree, so entries can be sent without waiting for responses. */
  replicate(round: number): void {
    if (this.mode === 'replicate') return;
    this.mode = 'replicate';
    this.replicateRound = round;
    this.next = this.match + 1;
    this.transfer = undefined;
    this.isProbeSent = false;
  }

  /** The logs differ or a message was lost, so messages are sent one at a time, from here. */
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

  /** After a restart, the follower has less than it had acknowledged, so its earlier acknowledgements do not count. */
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
