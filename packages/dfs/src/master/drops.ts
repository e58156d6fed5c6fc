// Verifies replicas, and drops surplus and corrupt ones. To verify a replica, its server reads it and compares the
// checksum. To drop a replica, the master proposes a `drop-holder` command, which removes it from the metadata and
// queues it for deletion. No other code proposes that command. backlog.ts calls `start` for each blob (the content of a
// file version) that needs a drop, and `step` picks up the replicas that were reported as corrupt.
//
// Invariant: the master drops a replica only with a recent "proof" that one of the replicas it retains is intact. The
// proof is either a verification, or a copy that the retaining server has just fetched and checked. For example, if
// both replicas of a blob are corrupt in different blocks, neither passes its verification, and so both are kept. A
// drop that has been handed to Raft cannot be withdrawn, however, and may be committed after its proof has expired.
//
// A blob is in one of four states:
// - Idle. `start` or an unverified corruption report makes it verifying, and a finished copy makes it proven.
// - Verifying (in `#verifications` and `#busy`). It becomes proven if the replica is intact and no new report about it
//   has arrived in the meantime, and idle otherwise.
// - Proven (in `context.proofs`). It becomes dropping if `decide` (rule.ts) wants to drop another replica. It becomes
//   idle if there is nothing to drop, or the proof expires. A blob that the balancer is moving may instead go back to
//   verifying: see `#expire`.
// - Dropping (in `context.proofs` and `#busy`). It is proven again when the log responds, so one proof can serve for
//   several drops.
import type { Millis } from '@grp/core';
import type { BlobRecord } from '../meta/records.ts';
import type { BlobId, FileServer, ServerId } from '../model.ts';
import type { CopyFinding, MasterContext, Proof } from './context.ts';
import { weightOf } from './copy-limits.ts';
import { isSameReplica, type CorruptionReport, type ReplicaAt } from './corruption.ts';
import { timeToProve, type Outcome, type Repair } from './repair.ts';
import { decide, type DropVerdict } from './rule.ts';

/**
 * A proof is valid for this many times `retryMs`, and a drop may wait in the write queue for as long. A server whose
 * verification gives no result is avoided for at least that time.
 */
const proofRetries = 5;
/** `start` begins no more verifications while this many proofs are waiting to be used. */
const proofsMax = 512;
/** How many reported replicas are verified concurrently in the whole store. */
export const reportedAtOnceMax = 64;

interface Verification extends ReplicaAt {
  /**
   * The replica's corruption report when the verification began. If the report has changed by the end, the result is
   * stale.
   */
  readonly report: CorruptionReport | undefined;
  readonly weight: number;
  readonly startedAt: Millis;
  readonly deadline: Millis;
  /** Becomes `Proof.leaving`. */
  readonly leaving: ServerId | undefined;
}

export class Drops {
  readonly #verifications = new Map<number, Verification>();
  /** The blobs that are being verified or dropped. A blob has only one such operation at a time. */
  readonly #busy = new Set<BlobId>();
  /**
   * The total weight (see `weightOf`) of the verifications on each server. `start` skips a server that is reading one
   * large replica, or `smallCopiesAsOne` small ones.
   */
  readonly #load = new Map<ServerId, number>();
  readonly #avoidedUntil = new Map<ServerId, Millis>();

  /** Times out overdue verifications, starts verifying reported replicas, and proposes the drops that proofs allow. */
  step(context: MasterContext, repair: Repair): void {
    const { now, proofs, config } = context;
    for (const [verification, { node, deadline }] of this.#verifications) {
      if (deadline <= now || !context.running.has(node)) this.onVerified(context, verification, 'unknown');
      else context.wakeAt(deadline);
    }
    this.#verifyReported(context);
    for (const [blob, proof] of proofs) {
      if (this.#busy.has(blob) || repair.isCopying(blob)) continue;
      if (now - proof.at >= proofRetries * config.retryMs) this.#expire(context, proof);
      else this.#dropOrDiscardProof(context, proof, repair);
    }
  }

  canStart(context: MasterContext, verdict: DropVerdict): boolean {
    return context.proofs.size < proofsMax && this.#freeVerifiers(context, verdict).length > 0;
  }

  /**
   * Starts a drop by verifying one of the replicas that will be retained. It prefers the server that became a holder
   * last, because that server may have just returned from a long absence.
   */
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
    const { blob, node, asOf, report, weight, startedAt, deadline, leaving } = ended;
    this.#verifications.delete(verification);
    this.#busy.delete(blob);
    this.#load.set(node, (this.#load.get(node) ?? 0) - weight);

    const avoidMs = Math.max(proofRetries * config.retryMs, 4 * (now - startedAt));
    if (result === 'unknown') this.#avoidedUntil.set(node, now + avoidMs);
    if (!isSameReplica(state, ended) || corruption.ofReplica(state, blob, node) !== report) return;

    // A late result may have waited for a long time: see `Proof`.
    const at = Math.min(now, deadline);
    if (result === 'intact') context.proofs.set(blob, { blob, node, asOf, at, leaving });
    if (result === 'bad' && report === undefined) context.rotReported++;
    // If the verification gave no result, believe a server's claim about its own replica, but discard a mere suspicion.
    const isCorrupt = result === 'bad' || (result === 'unknown' && report?.isCorrupt === true);
    // Keep a refuted report, because the server's heartbeats may still name the replica and would report it anew.
    const isRefuted = result === 'intact' && report !== undefined;
    if (isCorrupt || isRefuted) corruption.record({ blob, node, asOf, isCorrupt }, { isVerified: true });
    else corruption.forget(blob, node);
  }

  /**
   * Discards a proof that is too old. If it belongs to a move of the balancer and the new replica is still there,
   * verifies that replica again. Without that, `leaving` would be forgotten, and a full server might keep its replica.
   */
  #expire(context: MasterContext, proof: Proof): void {
    const { blob, node, leaving } = proof;
    context.proofs.delete(blob);
    if (leaving === undefined) return;
    if (context.running.has(node) && isSameReplica(context.state, proof)) this.#verify(context, blob, node, leaving);
  }

  #verifyReported(context: MasterContext): void {
    const { state, corruption } = context;
    // When there are more reports than slots, skip unresponsive servers, so that a hanging disk cannot take all slots.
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

  /**
   * Proposes the drop that the proof allows, or discards the proof if it allows none. Does nothing while any replica of
   * the blob is suspected of corruption and not yet verified.
   */
  #dropOrDiscardProof(context: MasterContext, proof: Proof, repair: Repair): void {
    const { state, corruption, proofs } = context;
    const { blob, node: verified, leaving } = proof;
    const replicas = context.replicasOf(blob);
    if (replicas === undefined || !isSameReplica(state, proof)) return void proofs.delete(blob);
    if (corruption.ofBlob(state, blob).some((report) => !report.isCorrupt && corruption.unverified.has(report))) return;

    const verdict = decide({ ...replicas, verified, leaving }, repair.usableServers(context));
    if (verdict.kind !== 'drop' || !verdict.retained.includes(verified)) return void proofs.delete(blob);

    // The log ignores the command if the blob's holders have changed since `asOf`, or the server has rejoined. A
    // delayed or repeated command therefore cannot drop a newer replica.
    const { id: node, incarnation } = context.server(verdict.node) as FileServer;
    const fences = { incarnation, onlyExcess: verdict.need === 'surplus', asOf: state.position };
    const key = `drop ${blob} ${node}`;
    // The proof goes on ageing while the command waits for a log entry, so that wait is limited too.
    const expiresAt = context.now + proofRetries * context.config.retryMs;
    context.propose(key, { kind: 'drop-holder', blob, node, ...fences }, () => this.#busy.delete(blob), expiresAt);
    if (context.isProposed(key)) this.#busy.add(blob);
  }

  /**
   * Returns the servers that could verify a replica for this drop now. These are normally the retaining servers. If
   * none of them responds, a surplus replica can be verified instead, and `decide` then keeps it and drops another.
   */
  #freeVerifiers(context: MasterContext, { need, node, retained }: DropVerdict): readonly ServerId[] {
    const responds = (id: ServerId): boolean => !this.#isAvoided(context, id);
    const mayRetainInstead = need === 'surplus' && !context.retiring.has(node);
    const verifiers = mayRetainInstead && !retained.some(responds) ? [node] : retained;
    return verifiers.filter((id) => responds(id) && (this.#load.get(id) ?? 0) < context.config.smallCopiesAsOne);
  }

  #isAvoided({ now }: MasterContext, id: ServerId): boolean {
    return (this.#avoidedUntil.get(id) ?? 0) > now;
  }

  #verify(context: MasterContext, blob: BlobId, node: ServerId, leaving?: ServerId): void {
    const { state, config, now } = context;
    const { bytes, sha256 } = state.blobs.get(blob) as BlobRecord;
    const [timeoutMs, weight] = [timeToProve(config, bytes), weightOf(config, bytes)];
    const order = { verification: context.nextId(), blob, sha256, at: context.server(node) as FileServer, timeoutMs };
    const replica = { blob, node, asOf: state.position, report: context.corruption.ofReplica(state, blob, node) };

    const deadline = now + timeoutMs;
    this.#verifications.set(order.verification, { ...replica, weight, startedAt: now, deadline, leaving });
    this.#busy.add(blob);
    this.#load.set(node, (this.#load.get(node) ?? 0) + weight);
    context.wakeAt(deadline);
    context.effects.push({ type: 'verify', order });
  }
}
