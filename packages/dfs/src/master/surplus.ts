import type { Millis } from '@grp/core';
import type { BlobCopies } from '../meta/blob-table.ts';
import type { BlobRecord, ServerRecord } from '../meta/records.ts';
import type { BlobId, FileServer, ServerId } from '../model.ts';
import type { CopyFinding, MasterContext, VerifyOrder } from './context.ts';
import { dropKey, dropSurplus, isSurplus, patienceMax, timeToCopy, weightOf, type Repair } from './repair.ts';

const blobsPerPass = 100;
/** A result counts for this many times `retryMs`. After a round without an intact replica, the blob rests as long. */
const resultRetries = 5;

/** The search for an intact replica of one blob. */
interface Search {
  /** The holders that were asked in this round. */
  readonly asked: ServerId[];
  read: { readonly order: VerifyOrder; readonly weight: number } | undefined;
  intact: ServerId | undefined;
  isResting: boolean;
  deadline: Millis;
}

/**
 * Deletes surplus replicas, after a holder that stays has read its replica and found it intact. Otherwise, lowering the
 * factor from 2 to 1 could keep a corrupt replica and delete the good one. A copy proves the same, so `Repair` itself
 * drops a replica that it has moved.
 *
 * A server reads one large replica at a time, or `smallCopiesAsOne` small ones.
 */
export class Surplus {
  readonly #searches = new Map<BlobId, Search>();
  /** The weights of the reads of each server. */
  readonly #load = new Map<ServerId, number>();
  /** If a server's last read had no result, the other holders are asked first, until this time. */
  readonly #avoidedUntil = new Map<ServerId, Millis>();

  get isBusy(): boolean {
    return this.#searches.size > 0;
  }

  found(context: MasterContext, verification: number, finding: CopyFinding): void {
    for (const search of this.#searches.values())
      if (search.read?.order.verification === verification) return this.#endRead(context, search, finding);
  }

  work(context: MasterContext, repair: Repair): void {
    for (const [blob, search] of this.#searches) this.#continue(context, repair, blob, search);
    if (context.state.blobs.excessCount > 0) this.#begin(context, repair);
  }

  #begin(context: MasterContext, repair: Repair): void {
    const { blobs } = context.state;
    let seen = 0;

    for (const group of blobs.groups().filter(({ holders, replicas }) => holders.length > replicas)) {
      const fullest = fullestHolder(context, group.holders);
      if (fullest === undefined || !isSurplus(context, group, fullest.id)) continue;
      const readers = this.#readersOf(context, group.holders, []);
      for (const copies of blobs.blobsOf(group)) {
        if (!readers.some((id) => this.#hasRoom(context, id))) break;
        if (++seen > blobsPerPass) return;
        if (this.#searches.has(copies.blob) || isChanging(context, repair, copies)) continue;

        const search: Search = { asked: [], read: undefined, intact: undefined, isResting: false, deadline: 0 };
        if (this.#ask(context, copies.blob, search, readers)) this.#searches.set(copies.blob, search);
      }
    }
  }

  #continue(context: MasterContext, repair: Repair, blob: BlobId, search: Search): void {
    const { now, state } = context;
    const reader = search.read?.order.at.id;
    if (reader !== undefined && (search.deadline <= now || !context.isHeard(reader)))
      this.#endRead(context, search, 'unknown');
    if (search.read !== undefined) return context.wakeAt(search.deadline);

    const copies = state.blobs.copiesOf(blob);
    const { intact } = search;
    const isOver = copies === undefined || copies.holders.length <= copies.replicas || search.deadline <= now;
    if (isOver || (intact !== undefined && !copies.holders.includes(intact))) return void this.#searches.delete(blob);
    context.wakeAt(search.deadline);

    if (intact !== undefined) {
      const fullest = fullestHolder(context, copies.holders, intact);
      if (fullest !== undefined && !isChanging(context, repair, copies))
        dropSurplus(context, blob, fullest.id, state.position);
    } else if (!search.isResting)
      this.#ask(context, blob, search, this.#readersOf(context, copies.holders, search.asked));
  }

  /** False: none of the readers can read the replica now. */
  #ask(context: MasterContext, blob: BlobId, search: Search, readers: readonly ServerId[]): boolean {
    const { state, config, now } = context;
    const id = readers.findLast((one) => this.#hasRoom(context, one) && state.inline.isStoredBy(blob, one));
    if (id === undefined) return false;

    const { bytes, sha256 } = state.blobs.get(blob) as BlobRecord;
    const timeoutMs = timeToCopy(config, bytes) * patienceMax;
    const order = { verification: context.number(), blob, sha256, at: context.server(id) as FileServer, timeoutMs };
    search.asked.push(id);
    search.read = { order, weight: weightOf(config, bytes) };
    search.deadline = now + timeoutMs;
    this.#load.set(id, (this.#load.get(id) ?? 0) + search.read.weight);
    context.wakeAt(search.deadline);
    context.effects.push({ type: 'verify', order });
    return true;
  }

  #endRead(context: MasterContext, search: Search, finding: CopyFinding): void {
    const { order, weight } = search.read as NonNullable<Search['read']>;
    const { id: node, incarnation } = order.at;
    this.#load.set(node, (this.#load.get(node) ?? 0) - weight);
    search.read = undefined;
    search.deadline = context.now + resultRetries * context.config.retryMs;

    if (finding === 'unknown') this.#avoidedUntil.set(node, context.now + (order.timeoutMs ?? 0));
    else this.#avoidedUntil.delete(node);
    if (finding === 'intact') search.intact = node;
    if (finding !== 'bad') return;
    // The bad replica goes first, and then perhaps no other one is surplus.
    search.isResting = true;
    context.verify({ blob: order.blob, node, incarnation });
  }

  /** The holders to ask next. The one that should go is asked only if no other one responds. */
  #readersOf(context: MasterContext, holders: readonly ServerId[], asked: readonly ServerId[]): ServerId[] {
    const left = context.staying(holders).filter((id) => context.isHeard(id) && !asked.includes(id));
    const working = left.filter((id) => (this.#avoidedUntil.get(id) ?? 0) <= context.now);
    const best = working.length > 0 ? working : left;
    const fullest = fullestHolder(context, holders)?.id;
    return best.length > 1 ? best.filter((id) => id !== fullest) : best;
  }

  #hasRoom({ config }: MasterContext, id: ServerId): boolean {
    return (this.#load.get(id) ?? 0) < config.smallCopiesAsOne;
  }
}

/** Whether a holder is about to be added or dropped. */
function isChanging(context: MasterContext, repair: Repair, { blob, holders }: BlobCopies): boolean {
  return repair.isCopying(blob) || holders.some((id) => context.isProposed(dropKey(blob, id)));
}

/**
 * The holder that should go: one that retires, then one in a zone with two replicas, then the one with the most bytes.
 * @param kept a holder that stays, but counts for its zone
 */
function fullestHolder(
  { state, retiring }: MasterContext,
  holders: readonly ServerId[],
  kept?: ServerId,
): ServerRecord | undefined {
  const servers = holders.flatMap((id) => state.servers.get(id) ?? []);
  const candidates = servers.filter(({ id }) => id !== kept);
  const leaving = candidates.find(({ id }) => retiring.has(id));
  if (leaving !== undefined) return leaving;
  const isDoubled = ({ zone }: ServerRecord): boolean => servers.filter((other) => other.zone === zone).length > 1;
  return candidates.toSorted(
    (a, b) => Number(isDoubled(b)) - Number(isDoubled(a)) || b.heldBytes - a.heldBytes || (a.id < b.id ? -1 : 1),
  )[0];
}
