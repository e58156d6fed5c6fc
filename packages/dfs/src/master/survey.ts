// Scans the whole store by cohorts: sets of versions with the same factor and the same good and corrupt replicas. `decide` runs
// once for each cohort, so the time depends on the groups of holders and the corrupt replicas, not on the number of blobs.
import type { BlobCopies, BlobGroup } from '../meta/blob-table.ts';
import type { MetaState } from '../meta/state.ts';
import type { BlobId, RepairStatus } from '../model.ts';
import type { MasterContext } from './context.ts';
import { decide, type Replicas } from './rule.ts';

export interface Cohort extends Omit<Replicas, 'bytes'> {
  readonly group: BlobGroup;
  count: number;
  /** Only for versions with a corrupt replica. */
  readonly blobs?: BlobCopies[];
}

const unrepairableMax = 20;

/** The versions of a group, as if none of them had a corrupt replica. */
export function cohortOf(group: BlobGroup): Cohort {
  return { group, factor: group.replicas, good: group.holders, corrupt: [], count: group.count };
}

/** All versions, those with the fewest good replicas first. @param skipped groups of which only corrupt versions matter */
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

/** The first blobs of a cohort. */
export function sampleOf({ blobs }: MetaState, cohort: Cohort, max: number, after?: BlobId): BlobCopies[] {
  const sample: BlobCopies[] = [];
  for (const copies of cohort.blobs ?? blobs.blobsOf(cohort.group, after)) if (sample.push(copies) >= max) break;
  return sample;
}

type Health = Pick<RepairStatus, 'idle' | 'underReplicated' | 'lost'> & Partial<RepairStatus>;

/** Versions without a good replica that are not lost, because the log itself has their content. */
function countOnlyInLog(context: MasterContext): number {
  let count = 0;
  for (const { blob } of context.state.inline.entries()) if (context.replicasOf(blob)?.good.length === 0) count++;
  return count;
}

/** Leaves out those of the moving blobs that have exactly one surplus replica and no corrupt one, as in the middle of a move. */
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
 * Counts the versions by their verdicts, for the status of the repair.
 * @param moving the blobs that the balancer is moving, whose surplus replicas are left out
 */
export function healthOf(context: MasterContext, moving: readonly BlobId[]): Health {
  const { state, running } = context;
  const counts = { underReplicated: 0, overReplicated: 0, lost: 0, corrupt: 0, misplaced: 0, blocked: 0 };
  const unrepairable: BlobId[] = [];
  let hasWork = false;

  for (const cohort of withoutMoves(context, cohortsOf(context, context.healthy), moving)) {
    const { factor, good, corrupt, count, blobs = [] } = cohort;
    // The blobs that fit on a server leave the cohort, so in the end the first one stands for all.
    const verdict = decide({ factor, good, corrupt, bytes: sampleOf(state, cohort, 1)[0]?.bytes ?? 0 }, running);
    hasWork ||= verdict.kind === 'copy' || verdict.kind === 'drop';
    // A holder that is away counts until it is declared down, both as a replica and as a server.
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
