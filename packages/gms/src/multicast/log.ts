import { invariant, type NodeId } from '@grp/core';
import type { RequestCount } from '../protocol/messages.ts';
import { eachPayload, segmentsOf, type OrderedMessage, type Segment } from '../protocol/frames.ts';
import { OrderHash, type HashState } from './order-hash.ts';
import type { ViewTable } from '../views/view-table.ts';

/** The list of batches is compacted when this many slots, and half of all, are free. */
const freeSlotsMin = 64;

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
  #batches: (Batch | undefined)[] = [];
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
      this.#batches[this.#head++] = undefined;
      frames.push(frame);
    }
    if (this.#head < freeSlotsMin || this.#head * 2 < this.#batches.length) return frames;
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

  /** The counts after exactly the messages up to `cut` have been delivered. It must not be below `stable`. */
  countsAt(cut: number): RequestCounts {
    const counts = this.counts.copy();
    for (let index = this.#next; index < this.#batches.length; index++) {
      const batch = this.#batches[index] as Batch;
      if (batch.last <= cut) countIn(counts, batch);
    }
    for (const { table, last, segments } of [...this.after(cut)].toReversed()) {
      if (last > this.delivered) continue;
      for (const { rank, first } of segments.toReversed()) counts.set(table.memberAt(rank).id, first);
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
