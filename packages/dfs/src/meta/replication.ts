// Summarizes how many replicas the files currently have, for the store's status. It needs only the local copy of the
// metadata and the list of running servers, so any node can answer without the leader.
import type { ServerId } from '../model.ts';
import type { BlobGroup } from './blob-table.ts';
import type { MetaState } from './state.ts';

/** How well the versions of all files are replicated. Only replicas on running servers are counted. */
export interface Replication {
  /** The lowest number of replicas of any version that has at least one. Absent if there is no such version. */
  readonly replicasMin?: number;
  /** The number of versions with a replication factor of 1. */
  readonly single: number;
  /**
   * The number of readable versions that have fewer replicas than their replication factor, although a running server
   * could take another. Versions that were just put are left out.
   */
  readonly underReplicated: number;
  /** The number of versions whose content is neither on a running server nor in the log. */
  readonly unreadable: number;
}

/** A put commits once a majority of its replicas is stored. The other replicas are expected within this time. */
const completeMs = 5_000;

/**
 * Counts the replicas that the `running` servers hold. It visits each group of blobs with the same holders once, so it
 * is fast even for millions of blobs.
 * @param wallMs the current time in Unix milliseconds
 */
export function replicationOf({ blobs, inline }: MetaState, running: readonly ServerId[], wallMs: number): Replication {
  const liveOf = (holders: readonly ServerId[]): number => holders.filter((id) => running.includes(id)).length;
  // A group is treated as just put if its first blob was, because that blob has been in the group the longest.
  const isNew = (group: BlobGroup): boolean => Math.abs(wallMs - blobs.at(group.first as number).at) < completeMs;
  let [replicasMin, single, underReplicated, unreadable] = [Infinity, 0, 0, 0];
  for (const group of blobs.groups()) {
    const { holders, replicas, count } = group;
    const live = liveOf(holders);
    if (replicas === 1) single += count;
    if (live === 0) unreadable += count;
    // Replicas beyond the replication factor are not counted, because they will soon be deleted.
    else replicasMin = Math.min(replicasMin, live, replicas);
    if (live > 0 && live < Math.min(replicas, running.length) && !isNew(group)) underReplicated += count;
  }
  // A small file is readable without a holder as long as the metadata still has its content.
  if (unreadable > 0) {
    for (const { blob } of inline.entries()) if (liveOf(blobs.copiesOf(blob)?.holders ?? []) === 0) unreadable--;
  }
  return { ...(replicasMin < Infinity && { replicasMin }), single, underReplicated, unreadable };
}
