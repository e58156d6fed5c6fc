// Lets the master assess the whole store without visiting every blob (the content of a file version).
//
// The metadata keeps blobs in "groups" with the same holders and replication factor. This file divides them into
// "cohorts", which also have the same corrupt replicas, so that `decide` (rule.ts) needs to run only once per cohort.
// The cost of a survey thus depends on the number of groups and corrupt replicas, and not on the number of blobs.
//
// backlog.ts uses the cohorts to find work, departure.ts to check whether a server may leave, and `healthOf` to compute
// the status of the repair.
import type { BlobCopies, BlobGroup } from '../meta/blob-table.ts';
import type { MetaState } from '../meta/state.ts';
import type { BlobId, RepairStatus } from '../model.ts';
import type { MasterContext } from './context.ts';
import { decide, type Replicas } from './rule.ts';

export interface Cohort extends Omit<Replicas, 'bytes'> {
  readonly group: BlobGroup;
  count: number;
  /** The blobs of the cohort, if they have a corrupt replica. For other cohorts, `sampleOf` reads them from `group`. */
  readonly blobs?: BlobCopies[];
}

/** How many lost blobs the status lists by id. */
const unrepairableMax = 20;

/** Returns a whole group as one cohort, as if none of its blobs had a corrupt replica. */
export function cohortOf(group: BlobGroup): Cohort {
  return { group, factor: group.replicas, good: group.holders, corrupt: [], count: group.count };
}

/**
 * Divides all blobs into cohorts, and returns those with the fewest good replicas first.
 * @param skipped groups to leave out, except for their blobs that have a corrupt replica
 */
export function cohortsOf(context: MasterContext, skipped?: WeakSet<BlobGroup>): readonly Cohort[] {
  const { blobs } = context.state;
  const intact = new Map<BlobGroup, Cohort>();
  for (const group of blobs.groups()) {
    if (skipped?.has(group) === true) continue;
    intact.set(group, cohortOf(group));
  }

  const corrupt = new Map<string, Cohort>();
  for (const blob of context.corruption.byBlob.keys()) {
    const replicas = context.replicasOf(blob);
    if (replicas === undefined || replicas.corrupt.length === 0) continue;
    const group = blobs.groupOf(blob) as BlobGroup;
    const key = JSON.stringify([replicas.factor, replicas.good, replicas.corrupt]);
    const cohort: Cohort = corrupt.get(key) ?? { ...replicas, group, count: 0, blobs: [] };
    corrupt.set(key, cohort);
    cohort.blobs?.push(blobs.copiesOf(blob) as BlobCopies);
    cohort.count++;
    const others = intact.get(group);
    if (others !== undefined) others.count--;
    if (others?.count === 0) intact.delete(group);
  }
  return [...corrupt.values(), ...intact.values()].toSorted((a, b) => a.good.length - b.good.length);
}

/**
 * Returns up to `max` blobs of a cohort. For a cohort without corrupt replicas, they come from its whole group,
 * starting after the blob `after`, and so may include blobs that belong to a corrupt cohort.
 */
export function sampleOf({ blobs }: MetaState, cohort: Cohort, max: number, after?: BlobId): BlobCopies[] {
  const sample: BlobCopies[] = [];
  for (const copies of cohort.blobs ?? blobs.blobsOf(cohort.group, after)) {
    sample.push(copies);
    if (sample.length >= max) break;
  }
  return sample;
}

type Health = Pick<RepairStatus, 'idle' | 'underReplicated' | 'lost'> & Partial<RepairStatus>;

/** Counts the small files that have no good replica but are not lost, because the metadata still has their content. */
function countOnlyInLog(context: MasterContext): number {
  let count = 0;
  for (const { blob } of context.state.inline.entries()) if (context.replicasOf(blob)?.good.length === 0) count++;
  return count;
}

/**
 * Subtracts from the cohorts' counts the `moving` blobs that have exactly one surplus replica and no corrupt one, which
 * is normal in the middle of a move. Returns the cohorts that are not empty afterwards.
 */
function withoutMoves(
  context: MasterContext,
  cohorts: readonly Cohort[],
  moving: readonly BlobId[],
): readonly Cohort[] {
  const intact = new Map(cohorts.filter(({ corrupt }) => corrupt.length === 0).map((one) => [one.group, one]));
  for (const blob of moving) {
    const replicas = context.replicasOf(blob);
    if (replicas === undefined || replicas.good.length !== replicas.factor + 1 || replicas.corrupt.length > 0) continue;
    const cohort = intact.get(context.state.blobs.groupOf(blob) as BlobGroup);
    if (cohort !== undefined) cohort.count--;
  }
  return cohorts.filter(({ count }) => count > 0);
}

/**
 * Counts the versions that are under-replicated, lost, corrupt and so on, for the status of the repair.
 * @param moving the blobs that the balancer is moving, whose extra replica is not reported as surplus
 */
export function healthOf(context: MasterContext, moving: readonly BlobId[]): Health {
  const { state, running } = context;
  const counts = { underReplicated: 0, overReplicated: 0, lost: 0, corrupt: 0, misplaced: 0, blocked: 0 };
  const unrepairable: BlobId[] = [];
  let hasWork = false;

  for (const cohort of withoutMoves(context, cohortsOf(context, context.healthy), moving)) {
    const { factor, good, corrupt, count, blobs = [] } = cohort;
    // The blobs of a cohort differ in size, but the first one is used for all. Those that fit on a server get copied
    // and leave the cohort, so eventually only blobs that are too large remain.
    const verdict = decide({ factor, good, corrupt, bytes: sampleOf(state, cohort, 1)[0]?.bytes ?? 0 }, running);
    hasWork ||= verdict.kind === 'copy' || verdict.kind === 'drop';
    // A version cannot have more replicas than there are servers. A holder that is not running still counts as a
    // replica until it is declared down, so count it as a server too.
    const serverCount = running.size + good.filter((id) => !running.has(id)).length;
    if (good.length < Math.min(factor, Math.max(1, serverCount))) counts.underReplicated += count;
    if (good.length > factor) counts.overReplicated += count;
    if (corrupt.length > 0) counts.corrupt += count;
    if (verdict.need === 'zone') counts.misplaced += count;
    if (verdict.kind === 'blocked' && verdict.reason === 'no-room') counts.blocked += count;
    if (verdict.kind !== 'lost') continue;
    counts.lost += count;
    for (const { blob } of blobs) if (state.inline.get(blob) === undefined) unrepairable.push(blob);
  }

  if (counts.lost > 0) counts.lost -= countOnlyInLog(context);

  const { underReplicated, lost, ...optional } = counts;
  return {
    idle: !hasWork && underReplicated === 0,
    underReplicated,
    lost,
    ...Object.fromEntries(Object.entries(optional).filter(([, count]) => count > 0)),
    ...(unrepairable.length > 0 && { unrepairable: { blobs: unrepairable.slice(0, unrepairableMax) } }),
  };
}
