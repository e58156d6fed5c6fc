import type { Millis } from '@grp/core';
import { failed, type MetaReply, type RequestOf } from '../messages.ts';
import type { BlobCopies } from '../meta/blob-table.ts';
import type { BlobRecord } from '../meta/records.ts';
import type { BlobId, FileServer, ServerId } from '../model.ts';
import type { CopyFinding, MasterContext, VerifyOrder } from './context.ts';
import { dropCopy, dropSurplus } from './repair.ts';

/**
 * Replicas that are checked at the same time, in the whole store. A client that reports another one must retry later.
 */
const activeMax = 64;
/** Surplus replicas can wait, so they cause only a few reads at a time, and leave room for reports. */
const forSurplus = { readsMax: 4, activeMax: activeMax / 2 };

interface Verification {
  readonly order: VerifyOrder;
  /** The position of the log when it began. */
  readonly asOf: number;
  /** The holder that deletes its replica if this one is intact. Undefined: somebody has reported this one as bad. */
  readonly surplus: ServerId | undefined;
  deadline: Millis;
  finding?: CopyFinding;
}

/**
 * Has servers read a replica again, before the master deletes it as bad, or deletes another one as surplus. So neither
 * a lie nor a client with a faulty network card can remove a good replica.
 *
 * A finding is valid only while the blob's holders stay the same. Example: a bad replica is dropped, but the log's
 * response is lost. The server gets a good copy. To repeat the command would delete that copy.
 */
export class Verifications {
  readonly #active = new Map<string, Verification>();
  reported = 0;

  /** Whether a surplus replica waits for a finding, or for its deletion. */
  get hasSurplus(): boolean {
    return [...this.#active.values()].some(({ surplus }) => surplus !== undefined);
  }

  onReport(context: MasterContext, { node, incarnation, blob }: Omit<RequestOf<'rot-report'>, 'kind'>): MetaReply {
    const { state } = context;
    const isHolder = state.blobs.copiesOf(blob)?.holders.includes(node) === true && state.isCurrent(node, incarnation);
    const active = this.#active.get(keyOf(blob, node));
    if (!isHolder || (active !== undefined && active.surplus === undefined)) return { kind: 'done' };

    const at = context.server(node);
    if (at === undefined || this.#active.size >= activeMax) return busy;
    this.reported++;
    this.#begin(context, blob, at, undefined);
    return { kind: 'done' };
  }

  /** Drops the replica of `surplus` as soon as another holder finds its own intact. They are asked in turn. */
  onSurplus(context: MasterContext, { blob, holders }: BlobCopies, surplus: ServerId): void {
    if (!this.#hasRoomForSurplus()) return;
    const asked = holders.flatMap((id) => this.#active.get(keyOf(blob, id)) ?? []);
    if (asked.some(({ finding }) => finding !== 'unknown')) return;

    const next = context
      .staying(holders)
      .filter((id) => id !== surplus && !this.#active.has(keyOf(blob, id)))
      .findLast((id) => context.isHeard(id) && context.state.inline.isStoredBy(blob, id));
    if (next !== undefined) this.#begin(context, blob, context.server(next) as FileServer, surplus);
  }

  found({ now, config }: MasterContext, verification: number, finding: CopyFinding): void {
    for (const [key, active] of this.#active) {
      if (active.order.verification !== verification) continue;
      active.finding = finding;
      active.deadline = now + config.retryMs;
      if (active.surplus === undefined && finding !== 'bad') this.#active.delete(key);
      return;
    }
  }

  work(context: MasterContext): void {
    for (const { order, surplus, deadline, finding } of this.#active.values())
      if (surplus !== undefined && finding === undefined && deadline <= context.now)
        this.found(context, order.verification, 'unknown'); // so that the next holder is asked

    for (const [key, { order, asOf, surplus, deadline, finding }] of this.#active) {
      const { blob } = order;
      const { id: node, incarnation } = order.at;
      const copies = context.state.blobs.copiesOf(blob);

      if (finding !== undefined && (copies === undefined || copies.changedAt > asOf)) {
        const at = finding === 'bad' && copies?.holders.includes(node) === true ? context.server(node) : undefined;
        if (at === undefined) this.#active.delete(key);
        else this.#begin(context, blob, at, surplus);
      } else if (finding === 'bad') {
        // Repeated until the log responds. Otherwise, a bad replica would still count if the log was busy.
        dropCopy(context, { blob, node, incarnation, asOf }, (result) => {
          const isUnchanged = context.state.blobs.copiesOf(blob)?.changedAt === copies?.changedAt;
          if (result !== undefined && isUnchanged) this.#active.delete(key); // the log keeps a last replica
        });
      } else if (deadline <= context.now) this.#active.delete(key);
      else {
        if (finding === 'intact' && surplus !== undefined) dropSurplus(context, blob, surplus, asOf);
        context.wakeAt(deadline);
      }
    }
  }

  #begin(context: MasterContext, blob: BlobId, at: FileServer, surplus: ServerId | undefined): void {
    const { state, config, now } = context;
    const { bytes, sha256 } = state.blobs.get(blob) as BlobRecord;
    const order: VerifyOrder = { verification: context.number(), blob, sha256, at };
    const deadline = now + config.copyTimeoutMs + (bytes * 1_000) / config.copyBytesPerSecondMin;

    this.#active.set(keyOf(blob, at.id), { order, asOf: state.position, surplus, deadline });
    context.wakeAt(deadline);
    context.effects.push({ type: 'verify', order });
  }

  #hasRoomForSurplus(): boolean {
    if (this.#active.size >= forSurplus.activeMax) return false;
    let reads = 0;
    for (const { finding } of this.#active.values()) if (finding === undefined) reads++;
    return reads < forSurplus.readsMax;
  }
}

function keyOf(blob: BlobId, node: ServerId): string {
  return `${blob} ${node}`;
}

const busy = failed('DFS_BUSY', 'the replica cannot be read again at the moment');
