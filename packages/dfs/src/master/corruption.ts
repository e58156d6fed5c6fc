// The master's table of corruption reports, with at most one report for each replica. reports.ts adds most of them, and
// drops.ts asks the servers to verify the reported replicas. The table is not stored in the log. Servers repeat
// their reports in their heartbeats, which is how a new master learns of them.
//
// A report is in one of four states:
// - Suspected (not `isCorrupt`, in `unverified`): a client or a copy could not read the replica, or a reported replica
//   has been rewritten.
// - Claimed (`isCorrupt`, in `unverified`): the replica's own server has reported it as corrupt or missing.
// - Confirmed (`isCorrupt`, not in `unverified`): the verification failed, or it gave no result for a claimed replica.
// - Refuted (not `isCorrupt`, not in `unverified`): the replica passed its verification.
//
// A bad replica on a server that the log does not list as a holder is confirmed immediately. If a server later reports
// a confirmed replica as good, the report goes back to claimed, so that the replica is verified again.
import type { MetaState } from '../meta/state.ts';
import type { BlobId, ServerId } from '../model.ts';

/** Identifies the replica of a blob that the server `node` had at the log position `asOf`. */
export interface ReplicaAt {
  readonly blob: BlobId;
  readonly node: ServerId;
  readonly asOf: number;
}

/** A report about one replica. A missing replica is treated as corrupt. */
export interface CorruptionReport extends ReplicaAt {
  readonly isCorrupt: boolean;
}

/** The maximum number of blobs with reports. */
const blobsMax = 12_000;
/**
 * The maximum number of blobs with "permanent" reports, which no repair will remove because they are all refuted or
 * because every replica is corrupt. It is below `blobsMax` to leave room for reports that the master can act on.
 */
export const permanentMax = 10_000;

/**
 * Whether the server still has the same replica as at `asOf`: it is up, it has not rejoined or been told to delete the
 * blob since then, and the blob still exists.
 *
 * This check prevents a report or a verification from being applied to a later replica on the same server. For example,
 * a corrupt replica is dropped, the log's response is lost, and the server then receives a good copy. The old report
 * must not mark that copy as corrupt.
 */
export function isSameReplica({ servers, blobs }: MetaState, { blob, node, asOf }: ReplicaAt): boolean {
  const server = servers.get(node);
  return server?.up === true && Math.max(server.incarnation, server.dropped.get(blob) ?? 0) <= asOf && blobs.has(blob);
}

export class CorruptionReports {
  /** Reports about replicas that are gone stay here until the next `prune`. `ofBlob` filters them out. */
  readonly byBlob = new Map<BlobId, readonly CorruptionReport[]>();
  readonly unverified = new Set<CorruptionReport>();

  ofBlob(state: MetaState, blob: BlobId): readonly CorruptionReport[] {
    return this.byBlob.get(blob)?.filter((report) => isSameReplica(state, report)) ?? [];
  }

  ofReplica(state: MetaState, blob: BlobId, node: ServerId): CorruptionReport | undefined {
    return this.ofBlob(state, blob).find((report) => report.node === node);
  }

  /** Adds a report, replacing any earlier one about the same replica. Returns false if the table is full. */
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

  /**
   * Called when a server has stored a replica. If there is a report about it, the report becomes a new suspicion.
   * drops.ts then ignores the result of any verification that began before.
   */
  onRewritten(state: MetaState, blob: BlobId, node: ServerId): void {
    if (this.ofReplica(state, blob, node) === undefined) return;
    this.record({ blob, node, asOf: state.position, isCorrupt: false });
  }

  /** Forgets the reports about replicas that are gone, and the permanent reports beyond `permanentMax`. */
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
