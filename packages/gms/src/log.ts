import { invariant, type Address, type NodeId } from '@grp/core';
import { fnv1a } from '@grp/core/wire';
import type { GroupMember, View } from './api.ts';
import {
  eachPayload,
  segmentsOf,
  type OrderedMessage,
  type Proposal,
  type RequestCount,
  type Segment,
  type Stamp,
} from './messages.ts';

/** One ordered frame of the log, and the view in which its messages are delivered. */
export interface Batch {
  readonly table: ViewTable;
  readonly first: number;
  readonly last: number;
  readonly message: OrderedMessage;
  readonly segments: readonly Segment[];
}

/**
 * The log: all messages of the group in their order, numbered across all views. This member has the messages up to
 * `received`, has delivered those up to `delivered`, and knows that all members have those up to `stable`. It keeps
 * messages until they are both delivered and stable.
 */
export class Log {
  /** The last message that this member has received. */
  received: number;
  delivered: number;
  stable: number;
  /** For each sender, which requests have been delivered. */
  readonly counts: RequestCounts;
  hash: OrderHash;
  /** Bytes of the batches that are kept. */
  bytes = 0;
  // A deque: from `#head` on, in order. Batches before it are free.
  #batches: Batch[] = [];
  #head = 0;
  /** Index of the first batch that was not delivered. */
  #next = 0;

  /** A log that begins after `start`. */
  constructor(start: number, counts: RequestCounts = new RequestCounts(), hash?: HashState) {
    this.received = start;
    this.delivered = start;
    this.stable = start;
    this.counts = counts;
    this.hash = new OrderHash(hash);
  }

  get orderHash(): string {
    return this.hash.hex;
  }

  /** Adds the next frame. */
  append(table: ViewTable, message: OrderedMessage): Batch {
    invariant(message.first === this.received + 1, 'the log has no gaps');
    const last = message.first + message.count - 1;
    const batch = { table, first: message.first, last, message, segments: segmentsOf(message) };
    this.#batches.push(batch);
    this.received = last;
    this.bytes += message.frame.length;
    return batch;
  }

  /** The next batch to deliver if it ends at or before `limit`; from then on it counts as delivered. */
  deliverNext(limit: number): Batch | undefined {
    const batch = this.#batches[this.#next];
    if (batch === undefined || batch.last > limit) return undefined;
    this.#next++;
    this.delivered = batch.last;
    this.#takeIn(batch);
    return batch;
  }

  /** Drops the batches that all members hold and that were delivered here. Returns their frames. */
  release(stable: number): readonly Uint8Array[] {
    this.stable = Math.max(this.stable, stable);
    const limit = Math.min(this.stable, this.delivered);
    const frames: Uint8Array[] = [];
    for (;;) {
      const batch = this.#batches[this.#head];
      if (batch === undefined || batch.last > limit) break;
      const { frame } = batch.message;
      this.bytes -= frame.length;
      this.#batches[this.#head++] = undefined as unknown as Batch;
      frames.push(frame);
    }
    if (this.#head < 64 || this.#head * 2 < this.#batches.length) return frames;
    this.#batches = this.#batches.slice(this.#head);
    this.#next -= this.#head;
    this.#head = 0;
    return frames;
  }

  /** The kept batches after `sequence`, in order. */
  *after(sequence: number): Generator<Batch> {
    for (let index = this.#head; index < this.#batches.length; index++) {
      const batch = this.#batches[index] as Batch;
      if (batch.first > sequence) yield batch;
    }
  }

  /** Whether all messages after `sequence` are still kept. */
  holdsAfter(sequence: number): boolean {
    const first = this.#batches[this.#head]?.first ?? this.received + 1;
    return first <= sequence + 1;
  }

  /** Drops the messages after the cut. They were never delivered and will be sent again. */
  truncate(cut: number): void {
    invariant(this.delivered <= cut, 'nothing behind the cut was delivered');
    while (this.received > cut) {
      const batch = this.#batches.pop() as Batch;
      this.received = batch.first - 1;
      this.bytes -= batch.message.frame.length;
    }
    this.stable = Math.min(this.stable, this.received);
  }

  /** The counts after all messages up to `cut` have been delivered. */
  countsAt(cut: number): RequestCounts {
    const counts = this.counts.copy();
    for (let index = this.#next; index < this.#batches.length; index++) {
      const batch = this.#batches[index] as Batch;
      if (batch.last <= cut) countIn(counts, batch);
    }
    return counts;
  }

  /** Continues after the state of another member, which contains all messages up to `sequence`. */
  begin(sequence: number, hash: HashState, counts: RequestCounts): void {
    invariant(sequence <= this.received, 'a state is taken over when the log reaches as far');
    while ((this.#batches[this.#next]?.last ?? Infinity) <= sequence) this.#next++;
    this.delivered = sequence;
    this.hash = new OrderHash(hash);
    this.counts.replace(counts);
    this.release(this.stable);
  }

  #takeIn(batch: Batch): void {
    const { message, segments, table } = batch;
    const { frame } = message;
    const view = new DataView(frame.buffer, frame.byteOffset, frame.length);
    const hash = this.hash;
    let sequence = batch.first;
    for (const segment of segments) {
      const sender = table.hashes[segment.rank] ?? 0;
      eachPayload(frame, segment, (start, end) => hash.add(sequence++, sender, view, start, end));
    }
    countIn(this.counts, batch);
  }
}

function countIn(counts: RequestCounts, { table, segments }: Batch): void {
  for (const { rank, first, count } of segments) {
    const member = table.view.members[rank];
    if (member !== undefined) counts.set(member.id, first + count);
  }
}

/**
 * For each member, the number of its next request that was not delivered. With it, a request that is sent again is
 * delivered only once, even after a change of the leader, an exclusion or a state transfer. Former members stay known
 * for a while, because an excluded one comes back with its unsent messages. All members forget the same former ones, in
 * the order of the views.
 */
export class RequestCounts {
  readonly #next: Map<NodeId, number>;
  /** Former members, the oldest first. */
  readonly #gone: Set<NodeId>;

  constructor(next: ReadonlyMap<NodeId, number> = new Map(), gone: Iterable<NodeId> = []) {
    this.#next = new Map(next);
    this.#gone = new Set(gone);
  }

  copy(): RequestCounts {
    return new RequestCounts(this.#next, this.#gone);
  }

  next(id: NodeId): number | undefined {
    return this.#next.get(id);
  }

  set(id: NodeId, next: number): void {
    this.#next.set(id, next);
  }

  /** A view was installed. Its members continue with at least these numbers. Former members may be forgotten. */
  install(members: readonly { readonly id: NodeId; readonly nextRequest: number }[], goneMax: number): void {
    const ids = new Set(members.map(({ id }) => id));
    const left = [...this.#next.keys()].filter((id) => !ids.has(id) && !this.#gone.has(id));
    for (const id of left.toSorted()) this.#gone.add(id); // sorted, because members may know them in different orders
    for (const { id, nextRequest } of members) {
      this.#gone.delete(id);
      this.#next.set(id, Math.max(this.#next.get(id) ?? 0, nextRequest));
    }
    for (const id of this.#gone) {
      if (this.#gone.size <= goneMax) break;
      this.#gone.delete(id);
      this.#next.delete(id);
    }
  }

  /** Former members first, in their order, then the present ones. */
  list(): RequestCount[] {
    const entry = (id: NodeId): RequestCount => ({ id, next: this.#next.get(id) as number });
    const members = [...this.#next.keys()].filter((id) => !this.#gone.has(id));
    return [...[...this.#gone].map(entry), ...members.map(entry)];
  }

  replace(other: RequestCounts): void {
    this.#next.clear();
    for (const [id, next] of other.#next) this.#next.set(id, next);
    this.#gone.clear();
    for (const id of other.#gone) this.#gone.add(id);
  }

  /** From the list of another member. `members` are those of the view. */
  static from(list: readonly RequestCount[], members: ReadonlySet<NodeId>): RequestCounts {
    const gone = list.filter(({ id }) => !members.has(id)).map(({ id }) => id);
    return new RequestCounts(new Map(list.map(({ id, next }) => [id, next])), gone);
  }
}

/** A view with tables for fast access. Never changes. */
export class ViewTable {
  readonly view: View;
  readonly proposal: Proposal;
  readonly stamp: Stamp;
  /** By rank: 32 bits of each member's id, for the hash of the log. */
  readonly hashes: Int32Array;
  /** The rank of this member. */
  readonly selfRank: number;
  /** The addresses of the other members, by rank. */
  readonly others: readonly Address[];
  readonly #ranks = new Map<Address, number>();
  readonly #ids = new Map<NodeId, number>();

  constructor(proposal: Proposal, lineage: number, self: GroupMember) {
    const members = proposal.members.map(({ id, name, address }) => ({ id, name, address }));
    this.proposal = proposal;
    this.view = { id: proposal.epoch, members };
    this.stamp = { lineage, epoch: proposal.epoch };
    this.hashes = Int32Array.from(members, ({ id }) => hashText(id));
    this.selfRank = members.findIndex(({ id }) => id === self.id);
    this.others = members.filter(({ id }) => id !== self.id).map(({ address }) => address);
    for (const [rank, { id, address }] of members.entries()) {
      this.#ranks.set(address, rank);
      this.#ids.set(id, rank);
    }
  }

  get size(): number {
    return this.view.members.length;
  }

  /** The first member. It numbers the messages of this view. */
  get leader(): GroupMember {
    return this.view.members[0] as GroupMember;
  }

  get isLeader(): boolean {
    return this.selfRank === 0;
  }

  rankAt(address: Address): number | undefined {
    return this.#ranks.get(address);
  }

  rankOf(id: NodeId): number | undefined {
    return this.#ids.get(id);
  }
}

/** Two lanes of 32 bits. */
export type HashState = readonly [high: number, low: number];

export const emptyHash: HashState = [0x6a09e667, 0xbb67ae85 | 0];

/**
 * A 64-bit hash over sequence, sender and payload of all messages. It uses four bytes per step, in turn for each of the
 * two lanes, and mixes the lanes after each message. It finds differences between members, but an attacker could forge
 * it.
 */
export class OrderHash {
  #high: number;
  #low: number;

  constructor([high, low]: HashState = emptyHash) {
    this.#high = high;
    this.#low = low;
  }

  get state(): HashState {
    return [this.#high, this.#low];
  }

  /** 16 hexadecimal digits. */
  get hex(): string {
    return hex(this.#high) + hex(this.#low);
  }

  /** Adds a message. Its payload is in `view` from `start` to `end`. */
  add(sequence: number, sender: number, view: DataView, start: number, end: number): void {
    let high = stir(this.#high, (sequence % 0x1_0000_0000) | 0);
    let low = stir(this.#low, sender ^ (sequence / 0x1_0000_0000));
    let at = start;
    for (; at + 8 <= end; at += 8) {
      high = stir(high, view.getInt32(at, true));
      low = stir(low, view.getInt32(at + 4, true));
    }
    if (at + 4 <= end) {
      high = stir(high, view.getInt32(at, true));
      at += 4;
    }
    let tail = end - start; // the length, so that bytes cannot move from one message to the next
    for (; at < end; at++) tail = (tail << 8) ^ view.getUint8(at) ^ (tail >>> 24);
    low = stir(low, tail);
    this.#high = (high + low) | 0;
    this.#low = low ^ ((this.#high << 13) | (this.#high >>> 19));
  }
}

function stir(lane: number, word: number): number {
  const mixed = Math.imul(lane ^ word, 0x85ebca6b);
  return mixed ^ (mixed >>> 15);
}

/** 32 bits of a name (FNV-1a over UTF-16 units, then mixed), for hashes and group lineages. */
export function hashText(text: string | NodeId): number {
  return stir(fnv1a(text), text.length) >>> 0;
}

function hex(lane: number): string {
  return (lane >>> 0).toString(16).padStart(8, '0');
}
