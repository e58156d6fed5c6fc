// The master's table of corruption reports, at most one for each replica. It is not in the log: servers repeat their reports
// in their heartbeats, so a new master learns them again. `drops.ts` verifies the replicas.
//
// | State of a report | `isCorrupt` | In `unverified` | It begins when                                                         |
// | ----------------- | ----------- | --------------- | ---------------------------------------------------------------------- |
// | suspected         | no          | yes             | a client or a copy cannot read the replica, or the replica is replaced |
// | claimed           | yes         | yes             | the replica's own server reports it as corrupt or missing              |
// | confirmed         | yes         | no              | the replica fails its verification, or a claimed one gives no result   |
// | refuted           | no          | no              | the replica passes its verification                                    |
//
// A bad replica of a server that is no holder is confirmed at once. A confirmed replica that its server reports as good is
// claimed again, so it is verified once more.
import type { MetaState } from '../meta/state.ts';
import type { BlobId, ServerId } from '../model.ts';

/** One replica, as it was at the position `asOf` of the log. */
export interface ReplicaAt {
  readonly blob: BlobId;
  readonly node: ServerId;
  readonly asOf: number;
}

/** A missing replica counts as corrupt. */
export interface CorruptionReport extends ReplicaAt {
  readonly isCorrupt: boolean;
}

const blobsMax = 12_000;
/** The limit for blobs whose reports no repair will remove. They must leave space for the others. */
export const permanentMax = 10_000;

/**
 * Whether the server still has the replica that it had at `asOf`.
 *
 * Invariant: a report or a proof never applies to the successor of its replica. Example: a corrupt replica is dropped, the
 * log's response is lost, and the server gets a good copy.
 */
export function isSameReplica({ servers, blobs }: MetaState, { blob, node, asOf }: ReplicaAt): boolean {
  const server = servers.get(node);
  return server?.up === true && Math.max(server.incarnation, server.dropped.get(blob) ?? 0) <= asOf && blobs.has(blob);
}

export class CorruptionReports {
  /** Until the next `prune`, this also has reports of replicas that are gone. */
  readonly byBlob = new Map<BlobId, readonly CorruptionReport[]>();
  readonly unverified = new Set<CorruptionReport>();

  ofBlob(state: MetaState, blob: BlobId): readonly CorruptionReport[] {
    return this.byBlob.get(blob)?.filter((report) => isSameReplica(state, report)) ?? [];
  }

  ofReplica(state: MetaState, blob: BlobId, node: ServerId): CorruptionReport | undefined {
    return this.ofBlob(state, blob).find((report) => report.node === node);
  }

  /** Replaces the report of this replica. Returns false if the table is full. */
  record(report: CorruptionReport, { isVerified = false } = {}): boolean {
    const { blob } = report;
    if (this.byBlob.size >= blobsMax && !this.byBlob.has(blob)) return false;

    this.forget(blob, report.node);
    this.byBlob.set(blob, [...(this.byBlob.get(blob) ?? []), report]);
    if (!isVerified) this.unverified.add(report);
    return true;
  }

  forget(blob: BlobId, node: ServerId): void {
    const all = this.byBlob.get(blob) ?? [];
    const others = all.filter((report) => report.node !== node);
    for (const report of all) if (report.node === node) this.unverified.delete(report);
    if (others.length > 0) this.byBlob.set(blob, others);
    else this.byBlob.delete(blob);
  }

  /** A reported replica was written again, so it is only suspected now. A verification that began before does not count. */
  onRewritten(state: MetaState, blob: BlobId, node: ServerId): void {
    if (this.ofReplica(state, blob, node) === undefined) return;
    this.record({ blob, node, asOf: state.position, isCorrupt: false });
  }

  /** Forgets the reports of replicas that are gone, and the permanent ones over the limit. */
  prune(state: MetaState): void {
    let permanentCount = 0;
    for (const [blob, all] of this.byBlob) {
      const corruptCount = all.filter(({ isCorrupt }) => isCorrupt).length;
      const isRefuted = corruptCount === 0 && !all.some((report) => this.unverified.has(report));
      const isLost = corruptCount >= (state.blobs.groupOf(blob)?.holders.length ?? Infinity);
      const isPermanent = isRefuted || isLost;
      if (isPermanent) permanentCount++;
      const isOverLimit = isPermanent && permanentCount > permanentMax;
      for (const report of all) if (isOverLimit || !isSameReplica(state, report)) this.forget(blob, report.node);
    }
  }
}
