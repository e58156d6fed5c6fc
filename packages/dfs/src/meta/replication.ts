// How many replicas the files really have. It only reads the metadata, so every server can tell it without its leader.
import type { ServerId } from '../model.ts';
import type { BlobGroup } from './blob-table.ts';
import type { MetaState } from './state.ts';

/** The replicas of all versions on the servers that run. */
export interface Replication {
  /** The fewest replicas that a readable version has. Absent: there is no such version. */
  readonly replicasMin?: number;
  /** Versions with the replication factor 1. */
  readonly single: number;
  /** Readable versions with fewer replicas than are wanted and possible, without those that were just put. */
  readonly underReplicated: number;
  /** Versions without a replica on a running server. */
  readonly unreadable: number;
}

/** A put succeeds with a majority of its replicas. The others follow within this time. */
const completeMs = 5_000;

/** Counts the replicas on these servers. The time depends on the number of groups of blobs, not on that of the blobs. */
export function replicationOf({ blobs, inline }: MetaState, running: readonly ServerId[], wallMs: number): Replication {
  const liveOf = (holders: readonly ServerId[]): number => holders.filter((id) => running.includes(id)).length;
  const isNew = (group: BlobGroup): boolean => Math.abs(wallMs - blobs.at(group.first as number).at) < completeMs;
  let [replicasMin, single, underReplicated, unreadable] = [Infinity, 0, 0, 0];
  for (const group of blobs.groups()) {
    const { holders, replicas, count } = group;
    const live = liveOf(holders);
    if (replicas === 1) single += count;
    if (live === 0) unreadable += count;
    // Surplus replicas are deleted soon.
    else replicasMin = Math.min(replicasMin, live, replicas);
    if (live > 0 && live < Math.min(replicas, running.length) && !isNew(group)) underReplicated += count;
  }
  // The log itself has the content of these.
  if (unreadable > 0) {
    for (const { blob } of inline.entries()) if (liveOf(blobs.copiesOf(blob)?.holders ?? []) === 0) unreadable--;
  }
  return { ...(replicasMin < Infinity && { replicasMin }), single, underReplicated, unreadable };
}
