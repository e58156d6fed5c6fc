// Verifies replicas, and is the only code that drops one. To verify a replica, its server reads it and compares the checksum.
//
// Invariant: before it drops a surplus or corrupt replica, the master needs a proof that a retained replica is intact. The
// proof is a verification, or a copy that the retaining server has just fetched and checked. Example: two replicas are corrupt
// in different blocks. Neither passes its verification, so both stay.
//
// | State of a blob | It is in                  | Next                                                                        |
// | --------------- | ------------------------- | --------------------------------------------------------------------------- |
// | idle            |                           | verifying, by `start` or an unverified report; proven, by a finished copy   |
// | verifying       | `#verifications`, `#busy` | proven if the replica is intact and was not reported meanwhile; else idle   |
// | proven          | `context.proofs`          | dropping if `decide` drops another replica; idle if not, or if too old      |
// | dropping        | `context.proofs`, `#busy` | proven when the log responds, so one proof can serve for several drops      |
import type { Millis } from '@grp/core';
import type { BlobRecord } from '../meta/records.ts';
import type { BlobId, FileServer, ServerId } from '../model.ts';
import type { CopyFinding, MasterContext, Proof } from './context.ts';
import { isSameReplica, type CorruptionReport, type ReplicaAt } from './corruption.ts';
import { backoffFactorMax, timeToCopy, weightOf, type Outcome, type Repair } from './repair.ts';
import { decide, type DropVerdict } from './rule.ts';

/** A proof is valid for this many times `retryMs`. A server that gives no result is avoided for at least as long. */
const proofRetries = 5;
/** `start` begins no verification while so many proofs wait for the log. */
const proofsMax = 512;
/** Reported replicas that are verified at the same time, in the whole store. */
export const reportedAtOnceMax = 64;

interface Verification extends ReplicaAt {
  /** The replica's report when the verification began. If it has another one by the end, the result is outdated. */
  readonly report: CorruptionReport | undefined;
  readonly weight: number;
  readonly startedAt: Millis;
  readonly deadline: Millis;
}

export class Drops {
  readonly #verifications = new Map<number, Verification>();
  /** A blob has one verification or drop at a time. */
  readonly #busy = new Set<BlobId>();
  /** The weights of each server's verifications. `start` gives it one large replica, or `smallCopiesAsOne` small ones. */
  readonly #load = new Map<ServerId, number>();
  readonly #avoidedUntil = new Map<ServerId, Millis>();

  /** Ends overdue verifications, verifies reported replicas, and drops replicas of proven blobs. */
  step(context: MasterContext, repair: Repair): void {
    const { now, proofs, config } = context;
    for (const [verification, { node, deadline }] of this.#verifications) {
      if (deadline <= now || !context.running.has(node)) this.onVerified(context, verification, 'unknown');
      else context.wakeAt(deadline);
    }
    this.#verifyReported(context);
    for (const [blob, proof] of proofs) {
      if (now - proof.at >= proofRetries * config.retryMs) proofs.delete(blob);
      else if (!this.#busy.has(blob) && !repair.isCopying(blob)) this.#dropOrDiscardProof(context, proof, repair);
    }
  }

  canStart(context: MasterContext, verdict: DropVerdict): boolean {
    return context.proofs.size < proofsMax && this.#freeVerifiers(context, verdict).length > 0;
  }

  /** Begins a drop with the verification of a retained replica: that of the newest holder, which may have been away for long. */
  start(context: MasterContext, blob: BlobId, verdict: DropVerdict): Outcome {
    if (this.#busy.has(blob) || context.proofs.has(blob)) return 'skipped';
    if (!this.canStart(context, verdict)) return 'busy';

    const verifier = this.#freeVerifiers(context, verdict).findLast((id) => context.state.inline.isStoredBy(blob, id));
    if (verifier === undefined) return 'skipped';
    this.#verify(context, blob, verifier);
    return 'started';
  }

  onVerified(context: MasterContext, verification: number, result: CopyFinding): void {
    const ended = this.#verifications.get(verification);
    if (ended === undefined) return;
    const { now, state, corruption, config } = context;
    const { blob, node, asOf, report, weight, startedAt } = ended;
    this.#verifications.delete(verification);
    this.#busy.delete(blob);
    this.#load.set(node, (this.#load.get(node) ?? 0) - weight);

    const avoidMs = Math.max(proofRetries * config.retryMs, 4 * (now - startedAt));
    if (result === 'unknown') this.#avoidedUntil.set(node, now + avoidMs);
    if (!isSameReplica(state, ended) || corruption.ofReplica(state, blob, node) !== report) return;

    if (result === 'intact') context.proofs.set(blob, { blob, node, asOf, at: now });
    if (result === 'bad' && report === undefined) context.rotReported++;
    const isCorrupt = result === 'bad' || (result === 'unknown' && report?.isCorrupt === true);
    // A refuted report stays, because the server's heartbeats may still name the replica.
    const isRefuted = result === 'intact' && report !== undefined;
    if (isCorrupt || isRefuted) corruption.record({ blob, node, asOf, isCorrupt }, { isVerified: true });
    else corruption.forget(blob, node);
  }

  #verifyReported(context: MasterContext): void {
    const { state, corruption } = context;
    // If reports must wait, a disk that hangs must not take the slots of the others.
    const skipsAvoided = corruption.unverified.size > reportedAtOnceMax;
    let freeSlots = reportedAtOnceMax;
    for (const report of corruption.unverified) {
      const { blob, node } = report;
      if (freeSlots === 0) break;
      if (!context.running.has(node) || (skipsAvoided && this.#isAvoided(context, node))) continue;
      freeSlots--;
      if (!this.#busy.has(blob) && isSameReplica(state, report)) this.#verify(context, blob, node);
    }
  }

  /** Proposes the drop that the proof allows. It waits while a replica of the blob is suspected. */
  #dropOrDiscardProof(context: MasterContext, proof: Proof, repair: Repair): void {
    const { state, corruption, proofs } = context;
    const { blob, node: verified, leaving } = proof;
    const replicas = context.replicasOf(blob);
    if (replicas === undefined || !isSameReplica(state, proof)) return void proofs.delete(blob);
    if (corruption.ofBlob(state, blob).some((report) => !report.isCorrupt && corruption.unverified.has(report))) return;

    const verdict = decide({ ...replicas, verified, leaving }, repair.usableServers(context));
    if (verdict.kind !== 'drop' || !verdict.retained.includes(verified)) return void proofs.delete(blob);

    // The log ignores the command if the holders change after `asOf`.
    const { id: node, incarnation } = context.server(verdict.node) as FileServer;
    const fences = { incarnation, onlyExcess: verdict.need === 'surplus', asOf: state.position };
    const key = `drop ${blob} ${node}`;
    context.propose(key, { kind: 'drop-holder', blob, node, ...fences }, () => this.#busy.delete(blob));
    if (context.isProposed(key)) this.#busy.add(blob);
  }

  /** If all retaining servers are avoided, the surplus replica is verified instead. `decide` then drops another one. */
  #freeVerifiers(context: MasterContext, { need, node, retained }: DropVerdict): readonly ServerId[] {
    const responds = (id: ServerId): boolean => !this.#isAvoided(context, id);
    const mayRetainInstead = need === 'surplus' && !context.retiring.has(node);
    const verifiers = mayRetainInstead && !retained.some(responds) ? [node] : retained;
    return verifiers.filter((id) => responds(id) && (this.#load.get(id) ?? 0) < context.config.smallCopiesAsOne);
  }

  #isAvoided({ now }: MasterContext, id: ServerId): boolean {
    return (this.#avoidedUntil.get(id) ?? 0) > now;
  }

  #verify(context: MasterContext, blob: BlobId, node: ServerId): void {
    const { state, config, now } = context;
    const { bytes, sha256 } = state.blobs.get(blob) as BlobRecord;
    const [timeoutMs, weight] = [timeToCopy(config, bytes) * backoffFactorMax, weightOf(config, bytes)];
    const order = { verification: context.nextId(), blob, sha256, at: context.server(node) as FileServer, timeoutMs };
    const replica = { blob, node, asOf: state.position, report: context.corruption.ofReplica(state, blob, node) };

    this.#verifications.set(order.verification, { ...replica, weight, startedAt: now, deadline: now + timeoutMs });
    this.#busy.add(blob);
    this.#load.set(node, (this.#load.get(node) ?? 0) + weight);
    context.wakeAt(now + timeoutMs);
    context.effects.push({ type: 'verify', order });
  }
}
