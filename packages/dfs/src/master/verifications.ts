import type { Millis } from '@grp/core';
import { failed, type MetaReply, type RequestOf } from '../messages.ts';
import type { BlobRecord } from '../meta/records.ts';
import type { BlobId, FileServer } from '../model.ts';
import type { CopyFinding, MasterContext, VerifyOrder } from './context.ts';
import { dropCopy, patienceMax, timeToCopy } from './repair.ts';

/**
 * Replicas that are checked at the same time, in the whole store. A client that reports another one must retry later.
 */
const activeMax = 64;

interface Verification {
  readonly order: VerifyOrder;
  /** The position of the log when it began. */
  readonly asOf: number;
  readonly deadline: Millis;
  isBad: boolean;
}

/**
 * If somebody reports a replica as bad, its server reads the replica again, and only this result counts. So neither a
 * lie nor a client with a faulty network card can remove a good replica.
 *
 * A result is valid only while the blob's holders stay the same. Example: a bad replica is dropped, but the log's
 * response is lost. The server gets a good copy. To repeat the command would delete that copy.
 */
export class Verifications {
  readonly #active = new Map<string, Verification>();
  reported = 0;

  onReport(context: MasterContext, { node, incarnation, blob }: Omit<RequestOf<'rot-report'>, 'kind'>): MetaReply {
    const { state } = context;
    const isHolder = state.blobs.copiesOf(blob)?.holders.includes(node) === true && state.isCurrent(node, incarnation);
    if (!isHolder || this.#active.has(`${blob} ${node}`)) return { kind: 'done' };

    const at = context.server(node);
    if (at === undefined || this.#active.size >= activeMax) return busy;
    this.reported++;
    this.#begin(context, blob, at);
    return { kind: 'done' };
  }

  found(verification: number, finding: CopyFinding): void {
    for (const [key, active] of this.#active) {
      if (active.order.verification !== verification) continue;
      if (finding === 'bad') active.isBad = true;
      else this.#active.delete(key);
      return;
    }
  }

  work(context: MasterContext): void {
    for (const [key, { order, asOf, deadline, isBad }] of this.#active) {
      const { blob } = order;
      const { id: node, incarnation } = order.at;
      const copies = context.state.blobs.copiesOf(blob);

      if (isBad && (copies === undefined || copies.changedAt > asOf)) {
        const at = copies?.holders.includes(node) === true ? context.server(node) : undefined;
        if (at === undefined) this.#active.delete(key);
        else this.#begin(context, blob, at);
      } else if (isBad) {
        // Repeated until the log responds. Otherwise, a bad replica would still count if the log was busy.
        dropCopy(context, { blob, node, incarnation, asOf }, (result) => {
          const isUnchanged = context.state.blobs.copiesOf(blob)?.changedAt === copies?.changedAt;
          if (result !== undefined && isUnchanged) this.#active.delete(key); // the log keeps a last replica
        });
      } else if (deadline <= context.now) this.#active.delete(key);
      else context.wakeAt(deadline);
    }
  }

  #begin(context: MasterContext, blob: BlobId, at: FileServer): void {
    const { state, config, now } = context;
    const { bytes, sha256 } = state.blobs.get(blob) as BlobRecord;
    const timeoutMs = timeToCopy(config, bytes) * patienceMax;
    const order: VerifyOrder = { verification: context.number(), blob, sha256, at, timeoutMs };
    const deadline = now + timeoutMs;

    this.#active.set(`${blob} ${at.id}`, { order, asOf: state.position, deadline, isBad: false });
    context.wakeAt(deadline);
    context.effects.push({ type: 'verify', order });
  }
}

const busy = failed('DFS_BUSY', 'the replica cannot be read again at the moment');
