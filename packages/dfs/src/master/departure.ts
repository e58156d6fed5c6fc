// Safety checks for taking a file server away. Before a server stops, loses its disk or retires, machine.ts calls
// `departureOf` to find out which versions would have too few replicas without it, and how long their repair would
// take. `missingCopies` serves the opposite case: it counts the versions that a server with a new, empty disk is still
// waiting to receive. Neither function changes any state.
//
// A store can have millions of versions, so both work on sets of them. A "group" is the set of blobs (contents of
// versions) with the same holders and replication factor. A "cohort" also has the same corrupt replicas (see
// survey.ts).
import type { BlobGroup } from '../meta/blob-table.ts';
import { writeQuorumOf } from '../meta/records.ts';
import type { MetaState } from '../meta/state.ts';
import type { Departure, ServerId } from '../model.ts';
import type { MasterContext } from './context.ts';
import type { RunningServer } from './rule.ts';
import { cohortsOf, sampleOf, type Cohort } from './survey.ts';

/**
 * The ways in which a server can leave:
 * - `stop`: it will come back with its disk.
 * - `discard-disk`: the contents of its disk will be thrown away.
 * - `retire`: its replicas are being moved to other servers, and then its disk will be given up.
 */
export const intents = ['stop', 'discard-disk', 'retire'] as const;

/** What is planned for a server. */
export type Intent = (typeof intents)[number];

export interface DepartureRequest {
  readonly node: ServerId;
  readonly intent: Intent;
  /** The replication factor of new files. */
  readonly replicasDefault: number;
  /** The speed of the repair. */
  readonly speed: { readonly bytesPerMs: number; readonly copiesPerMs: number };
}

/** The total size of a cohort is estimated from this many of its blobs, because it can have millions. */
const sampleBlobs = 256;

/** Describes a cohort whose versions would have too few replicas without the server. */
interface Shortfall {
  readonly count: number;
  readonly bytes: number;
  /** How many replicas of each version the other servers can be relied on to keep. */
  readonly kept: number;
  /** How many more replicas each version needs. */
  readonly missing: number;
  /** Whether all replicas of these versions are corrupt. */
  readonly isCorrupt: boolean;
  /** Whether there is a good replica to copy, and enough other servers have a replica or room for one. */
  readonly isRepairable: boolean;
}

/** Sums up the versions that would have too few replicas without a server. `versions` is 0 if there are none. */
export function departureOf(context: MasterContext, request: DepartureRequest): Omit<Departure, 'isClosed'> {
  const { running } = context;
  const { node, intent, speed } = request;
  // A retiring server may be gone at any time, so don't rely on its replicas when a disk is about to be given up.
  const others = [...running.values()].filter(
    ({ id, isRetiring }) => id !== node && (intent === 'stop' || !isRetiring),
  );
  const cohorts = cohortsOf(context).filter((cohort) => isAffected(cohort, request));
  const shortfalls = cohorts.flatMap((cohort) => shortfallOf(context.state, cohort, request, others) ?? []);
  const sum = (of: (one: Shortfall) => number): number => shortfalls.reduce((total, one) => total + of(one), 0);

  const corrupt = sum(({ isCorrupt, count }) => (isCorrupt ? count : 0));
  const factorMax = cohorts.reduce((max, { factor }) => Math.max(max, factor), request.replicasDefault);
  const waitMs = Math.max(
    sum(({ bytes, missing }) => bytes * missing) / speed.bytesPerMs,
    sum(({ count, missing }) => count * missing) / speed.copiesPerMs,
  );
  return {
    versions: sum(({ count }) => count),
    lastCopies: sum(({ kept, count }) => (kept === 0 ? count : 0)),
    bytes: sum(({ bytes }) => bytes),
    serversMissing: intent === 'retire' ? Math.max(0, writeQuorumOf(factorMax) - others.length) : 0,
    ...(shortfalls.every(({ isRepairable }) => isRepairable) && { waitMs: Math.ceil(waitMs) }),
    ...(corrupt > 0 && { corrupt }),
  };
}

function isAffected({ good, corrupt }: Cohort, { node, intent }: DepartureRequest): boolean {
  // The disk may have replicas that the log does not list, for example while its server is down, so check every cohort.
  if (intent === 'discard-disk') return true;
  return good.includes(node) || (intent === 'retire' && corrupt.includes(node));
}

/** Returns what a cohort would lack without the server, or undefined if it does not need the server. */
function shortfallOf(
  state: MetaState,
  cohort: Cohort,
  { node, intent }: DepartureRequest,
  others: readonly RunningServer[],
): Shortfall | undefined {
  const { good, corrupt, factor, count } = cohort;
  // If a version has surplus replicas, the master may soon drop some. Unless this server is retiring, its replica may
  // be among those that are kept, which leaves only `factor - 1` on the other servers.
  const othersMax = good.includes(node) && intent !== 'retire' ? factor - 1 : factor;
  const kept = Math.min(othersMax, others.filter(({ id, isHeard }) => isHeard && good.includes(id)).length);
  const needed = replicasNeeded(intent, factor, others.length);
  // Even a corrupt or surplus replica on this server may turn out to be the best one left. It is needed until the
  // master has verified another replica and dropped this one.
  const isUndropped = corrupt.includes(node) || (intent === 'retire' && kept >= factor);
  if (kept >= needed && !isUndropped) return undefined;

  const sample = sampleOf(state, cohort, sampleBlobs);
  const possible = others.filter(({ id, roomBytes }) => roomBytes >= (sample[0]?.bytes ?? 0) || good.includes(id));
  return {
    count,
    bytes: Math.ceil((sample.reduce((sum, one) => sum + one.bytes, 0) * count) / sample.length),
    kept,
    missing: Math.max(0, needed - kept),
    isCorrupt: good.length === 0 && corrupt.length > 0,
    isRepairable: good.length > 0 && Math.min(othersMax, possible.length) >= needed,
  };
}

/**
 * Returns how many replicas a version needs on the other servers. This is normally a majority, as for a put. With a
 * replication factor of 2, one replica is enough, because otherwise no holder could ever stop. A retiring server also
 * waits for every further replica that the other servers can hold, up to the factor.
 */
function replicasNeeded(intent: Intent, replicas: number, otherCount: number): number {
  if (intent === 'retire') return Math.max(writeQuorumOf(replicas), Math.min(replicas, otherCount));
  return Math.max(1, Math.min(writeQuorumOf(replicas), replicas - 1));
}

/** Counts the versions that may have had a replica on a server's previous disk, and are still short of replicas. */
export interface MissingCopies {
  /** The versions that have a replica elsewhere, so that this server could receive a copy. */
  readonly versions: number;
  /** The versions of which no running server has reported a replica. */
  readonly lost: number;
}

/**
 * Counts the versions that are waiting for a replica on a server that has joined with an empty disk. The log does not
 * say what was on the old disk, so this includes every version from before the join that has too few replicas and none
 * on this server. `incarnation` is the log position of the join.
 *
 * Returns undefined if that is not the server's current incarnation. In particular, this node may not have applied the
 * join yet, so that its metadata still lists the replicas of the old disk.
 */
export function missingCopies(state: MetaState, node: ServerId, incarnation: number): MissingCopies | undefined {
  if (!state.isCurrent(node, incarnation)) return undefined;
  let [versions, lost] = [0, 0];
  for (const group of state.blobs.groups()) {
    const { holders, replicas, count } = group;
    if (holders.length >= replicas || holders.includes(node) || !hasOlder(state, group, incarnation)) continue;
    if (holders.length === 0) lost += count;
    else versions += count;
  }
  return { versions, lost };
}

/**
 * Whether the group has a version from `position` or earlier. Groups with only newer versions are ignored, because
 * while clients are writing, some new versions always lack a replica.
 */
function hasOlder({ blobs }: MetaState, group: BlobGroup, position: number): boolean {
  for (const { version } of blobs.blobsOf(group)) if (version <= position) return true;
  return false;
}
