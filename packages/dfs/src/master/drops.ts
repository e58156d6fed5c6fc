import type { Millis } from '@grp/core';
import type { BlobRecord } from '../meta/records.ts';
import type { BlobId, FileServer, ServerId } from '../model.ts';
import type { CopyFinding, MasterContext } from './context.ts';
import { isSameReplica, type Finding, type ReplicaAt } from './findings.ts';
import { backoffFactorMax, timeToCopy, weightOf, type Outcome, type Repair } from './repair.ts';
import { decide, type DropVerdict } from './rule.ts';

/** A proof counts for this many times `retryMs`. A server whose read had no result rests at least as long. */
const proofRetries = 5;
/** No further keeper is read while so many proofs wait for the log. */
const proofsMax = 512;
/** Reported replicas that are read at the same time, in the whole store. */
export const suspectsMax = 64;

interface Read extends ReplicaAt {
  /** What was known when it began. */
  readonly known: Finding | undefined;
  readonly weight: number;
  readonly startedAt: Millis;
  readonly deadline: Millis;
}

/**
 * Has replicas read, and is the only place that drops one.
 *
 * Invariant: a replica goes only after a keeper has read or copied its own and found it intact. Example: two replicas are
 * corrupt in different blocks, so both stay. A server reads one large keeper at a time, or `smallCopiesAsOne` small ones.
 */
export class Drops {
  readonly #reads = new Map<number, Read>();
  /** One read or drop of a blob is in progress at a time. */
  readonly #busy = new Set<BlobId>();
  readonly #load = new Map<ServerId, number>();
  readonly #avoidedUntil = new Map<ServerId, Millis>();

  work(context: MasterContext, repair: Repair): void {
    const { now, findings, proofs, config } = context;
    for (const [verification, { node, deadline }] of this.#reads)
      if (deadline <= now || !context.running.has(node)) this.found(context, verification, 'unknown');
      else context.wakeAt(deadline);

    let suspects = 0;
    // A disk that hangs must not take the places of the others.
    const isCrowded = findings.unread.size > suspectsMax;
    for (const finding of findings.unread) {
      const { blob, node } = finding;
      if (!context.running.has(node) || (isCrowded && (this.#avoidedUntil.get(node) ?? 0) > now)) continue;
      if (++suspects > suspectsMax) break;
      if (!this.#busy.has(blob) && isSameReplica(context.state, finding)) this.#read(context, blob, node);
    }

    for (const [blob, { at }] of proofs)
      if (now - at >= proofRetries * config.retryMs) proofs.delete(blob);
      else if (!this.#busy.has(blob) && !repair.isCopying(blob) && !this.#drop(context, blob, repair))
        proofs.delete(blob);
  }

  canStart(context: MasterContext, verdict: DropVerdict): boolean {
    return context.proofs.size < proofsMax && this.#readersOf(context, verdict).length > 0;
  }

  /** Has a keeper read: the newest one, because it may have been away for long. */
  start(context: MasterContext, blob: BlobId, verdict: DropVerdict): Outcome {
    if (this.#busy.has(blob) || context.proofs.has(blob)) return 'skipped';
    if (!this.canStart(context, verdict)) return 'busy';

    const reader = this.#readersOf(context, verdict).findLast((id) => context.state.inline.isStoredBy(blob, id));
    if (reader !== undefined) this.#read(context, blob, reader);
    return reader === undefined ? 'skipped' : 'started';
  }

  found(context: MasterContext, verification: number, result: CopyFinding): void {
    const read = this.#reads.get(verification);
    if (read === undefined) return;
    const { now, state, findings, config } = context;
    const { blob, node, asOf, known } = read;
    this.#reads.delete(verification);
    this.#busy.delete(blob);
    this.#load.set(node, (this.#load.get(node) ?? 0) - read.weight);

    if (result === 'unknown')
      this.#avoidedUntil.set(node, now + Math.max(proofRetries * config.retryMs, 4 * (now - read.startedAt)));
    if (!isSameReplica(state, read) || findings.at(state, blob, node) !== known) return;

    if (result === 'intact') context.proofs.set(blob, { blob, node, asOf, at: now });
    if (result === 'bad' && known === undefined) context.rotReported++;
    const isCorrupt = result === 'bad' || (result === 'unknown' && known?.isCorrupt === true);
    // A refuted finding stays, because the server's heartbeats may still name the replica.
    if (isCorrupt || (result === 'intact' && known)) findings.record({ blob, node, asOf, isCorrupt }, true);
    else findings.forget(blob, node);
  }

  /** False: the proof is of no more use. */
  #drop(context: MasterContext, blob: BlobId, repair: Repair): boolean {
    const { state, findings } = context;
    const [proof, replicas] = [context.proofs.get(blob), context.replicasOf(blob)];
    if (proof === undefined || replicas === undefined || !isSameReplica(state, proof)) return false;
    if (findings.of(state, blob).some((finding) => !finding.isCorrupt && findings.unread.has(finding))) return true;

    const facts = { ...replicas, verified: proof.node, leaving: proof.leaving };
    const verdict = decide(facts, repair.usableServers(context));
    if (verdict.kind !== 'drop' || !verdict.keepers.includes(proof.node)) return false;

    // The log ignores the command if the holders change after `asOf`.
    const { id: node, incarnation } = context.server(verdict.node) as FileServer;
    const fences = { incarnation, onlyExcess: verdict.need === 'surplus', asOf: state.position };
    const key = `drop ${blob} ${node}`;
    context.propose(key, { kind: 'drop-holder', blob, node, ...fences }, () => this.#busy.delete(blob));
    if (context.isProposed(key)) this.#busy.add(blob);
    return true;
  }

  /** Those that are free now. If no keeper responds, the surplus replica can become one. */
  #readersOf({ now, config, retiring }: MasterContext, { need, node, keepers }: DropVerdict): readonly ServerId[] {
    const responds = (id: ServerId): boolean => (this.#avoidedUntil.get(id) ?? 0) <= now;
    const readers = keepers.some(responds) || need === 'corrupt' || retiring.has(node) ? keepers : [node];
    return readers.filter((id) => responds(id) && (this.#load.get(id) ?? 0) < config.smallCopiesAsOne);
  }

  #read(context: MasterContext, blob: BlobId, node: ServerId): void {
    const { state, config, now } = context;
    const { bytes, sha256 } = state.blobs.get(blob) as BlobRecord;
    const [timeoutMs, weight] = [timeToCopy(config, bytes) * backoffFactorMax, weightOf(config, bytes)];
    const order = { verification: context.number(), blob, sha256, at: context.server(node) as FileServer, timeoutMs };
    const replica = { blob, node, asOf: state.position, known: context.findings.at(state, blob, node) };

    this.#reads.set(order.verification, { ...replica, weight, startedAt: now, deadline: now + timeoutMs });
    this.#busy.add(blob);
    this.#load.set(node, (this.#load.get(node) ?? 0) + weight);
    context.wakeAt(now + timeoutMs);
    context.effects.push({ type: 'verify', order });
  }
}
