import type { MetaState } from '../meta/state.ts';
import type { BlobId, ServerId } from '../model.ts';

/** One replica, as it was at the position `asOf` of the log. */
export interface ReplicaAt {
  readonly blob: BlobId;
  readonly node: ServerId;
  readonly asOf: number;
}

/** A missing replica counts as corrupt. */
export interface Finding extends ReplicaAt {
  readonly isCorrupt: boolean;
}

const findingsMax = 12_000;
/** Findings that no repair will end, such as those of lost versions. They must leave room for the others. */
export const lastingMax = 10_000;

/**
 * Invariant: what is known about a replica never applies to its successor. Example: a corrupt replica is dropped, the log's
 * response is lost, and the server gets a good copy.
 */
export function isSameReplica({ servers, blobs }: MetaState, { blob, node, asOf }: ReplicaAt): boolean {
  const server = servers.get(node);
  return server?.up === true && Math.max(server.incarnation, server.dropped.get(blob) ?? 0) <= asOf && blobs.has(blob);
}

/** The replicas that were reported as corrupt. This is not in the log: servers repeat it in their heartbeats. */
export class Findings {
  readonly byBlob = new Map<BlobId, readonly Finding[]>();
  /** Those that a read has yet to confirm. */
  readonly unread = new Set<Finding>();

  of(state: MetaState, blob: BlobId): readonly Finding[] {
    return this.byBlob.get(blob)?.filter((finding) => isSameReplica(state, finding)) ?? [];
  }

  at(state: MetaState, blob: BlobId, node: ServerId): Finding | undefined {
    return this.of(state, blob).find((finding) => finding.node === node);
  }

  /** False: there is no room. */
  record(finding: Finding, isRead = false): boolean {
    const { blob } = finding;
    if (this.byBlob.size >= findingsMax && !this.byBlob.has(blob)) return false;

    this.forget(blob, finding.node);
    this.byBlob.set(blob, [...(this.byBlob.get(blob) ?? []), finding]);
    if (!isRead) this.unread.add(finding);
    return true;
  }

  forget(blob: BlobId, node: ServerId): void {
    const all = this.byBlob.get(blob) ?? [];
    const others = all.filter((finding) => finding.node !== node);
    for (const finding of all) if (finding.node === node) this.unread.delete(finding);
    if (others.length > 0) this.byBlob.set(blob, others);
    else this.byBlob.delete(blob);
  }

  /** The replica was written again. A read that began before says nothing about it. */
  rewritten(state: MetaState, blob: BlobId, node: ServerId): void {
    if (this.at(state, blob, node) !== undefined) this.record({ blob, node, asOf: state.position, isCorrupt: false });
  }

  prune(state: MetaState): void {
    let lasting = 0;
    for (const [blob, all] of this.byBlob) {
      const corrupt = all.filter(({ isCorrupt }) => isCorrupt).length;
      const isRefuted = corrupt === 0 && !all.some((finding) => this.unread.has(finding));
      const isLost = corrupt >= (state.blobs.groupOf(blob)?.holders.length ?? Infinity);
      const isBeyond = (isRefuted || isLost) && ++lasting > lastingMax;
      for (const finding of all) if (isBeyond || !isSameReplica(state, finding)) this.forget(blob, finding.node);
    }
  }
}
