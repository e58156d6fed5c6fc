// Safety checks for a server that is to stop, lose its disk or retire: which versions would be under-replicated without it, and
// how long their repair takes. Also counts the versions that wait for a server with a new disk. Nothing here changes state.
import type { BlobGroup } from '../meta/blob-table.ts';
import { writeQuorumOf } from '../meta/records.ts';
import type { MetaState } from '../meta/state.ts';
import type { Departure, ServerId } from '../model.ts';
import type { MasterContext } from './context.ts';
import type { RunningServer } from './rule.ts';
import { cohortsOf, sampleOf, type Cohort } from './survey.ts';

/** `stop`: the server returns with its disk. `retire`: its replicas are being moved, and then its disk is given up. */
export const intents = ['stop', 'discard-disk', 'retire'] as const;

/** What is planned for a server. */
export type Intent = (typeof intents)[number];

export interface DepartureRequest {
  readonly node: ServerId;
  readonly intent: Intent;
  /** The replicas of new files. */
  readonly replicasDefault: number;
  /** The speed of the repair. */
  readonly speed: { readonly bytesPerMs: number; readonly copiesPerMs: number };
}

/** The size of a group is estimated from so many of its blobs, because a group can have millions. */
const sampleBlobs = 256;
const namesMax = 3;

/** Versions that have too few replicas without the server. */
interface Shortfall {
  readonly count: number;
  readonly bytes: number;
  readonly names: readonly string[];
  /** The replicas of each that other servers keep, and how many more it needs. */
  readonly kept: number;
  readonly missing: number;
  /** All their replicas are corrupt. */
  readonly isCorrupt: boolean;
  readonly isRepairable: boolean;
}

/** The versions that have too few replicas without a server. */
export function departureOf(context: MasterContext, request: DepartureRequest): Omit<Departure, 'isClosed'> {
  const { running } = context;
  const { node, intent, speed } = request;
  const others = [...running.values()].filter(
    ({ id, isRetiring }) => id !== node && (intent === 'stop' || !isRetiring),
  );
  const cohorts = cohortsOf(context).filter((cohort) => isAffected(cohort, request));
  const shortfalls = cohorts.flatMap((cohort) => shortfallOf(context.state, cohort, request, others) ?? []);
  const sum = (of: (one: Shortfall) => number): number => shortfalls.reduce((total, one) => total + of(one), 0);

  // Only the operator can help corrupt versions, so `names` then has no others.
  const corrupt = sum(({ isCorrupt, count }) => (isCorrupt ? count : 0));
  const names = shortfalls.flatMap((one) => (one.isCorrupt || corrupt === 0 ? one.names : []));

  const factorMax = cohorts.reduce((max, { factor }) => Math.max(max, factor), request.replicasDefault);
  const waitMs = Math.max(
    sum(({ bytes, missing }) => bytes * missing) / speed.bytesPerMs,
    sum(({ count, missing }) => count * missing) / speed.copiesPerMs,
  );
  return {
    versions: sum(({ count }) => count),
    lastCopies: sum(({ kept, count }) => (kept === 0 ? count : 0)),
    bytes: sum(({ bytes }) => bytes),
    names: [...new Set(names)].slice(0, namesMax),
    serversMissing: intent === 'retire' ? Math.max(0, writeQuorumOf(factorMax) - others.length) : 0,
    ...(shortfalls.every(({ isRepairable }) => isRepairable) && { waitMs: Math.ceil(waitMs) }),
    ...(corrupt > 0 && { corrupt }),
  };
}

function isAffected({ good, corrupt }: Cohort, { node, intent }: DepartureRequest): boolean {
  // A disk can have replicas that the log does not count, for example while its server is down.
  if (intent === 'discard-disk') return true;
  return good.includes(node) || (intent === 'retire' && corrupt.includes(node));
}

/** Undefined: these versions do not need the server. */
function shortfallOf(
  state: MetaState,
  cohort: Cohort,
  { node, intent }: DepartureRequest,
  others: readonly RunningServer[],
): Shortfall | undefined {
  const { good, corrupt, factor, count } = cohort;
  // The master may soon delete a surplus replica, and then keeps that of a server that does not retire.
  const othersMax = good.includes(node) && intent !== 'retire' ? factor - 1 : factor;
  const kept = Math.min(othersMax, others.filter(({ id, isHeard }) => isHeard && good.includes(id)).length);
  const needed = replicasNeeded(intent, factor, others.length);
  // A surplus or corrupt replica may be the best one, until the master has verified another one and dropped it.
  const isUndropped = corrupt.includes(node) || (intent === 'retire' && kept >= factor);
  if (kept >= needed && !isUndropped) return undefined;

  const sample = sampleOf(state, cohort, sampleBlobs);
  const names = new Set<string>();
  for (const { blob } of sample) if (names.size < namesMax) names.add(state.blobs.get(blob)?.name ?? '');
  const possible = others.filter(({ id, roomBytes }) => roomBytes >= (sample[0]?.bytes ?? 0) || good.includes(id));
  return {
    count,
    bytes: Math.ceil((sample.reduce((sum, one) => sum + one.bytes, 0) * count) / sample.length),
    names: [...names],
    kept,
    missing: Math.max(0, needed - kept),
    isCorrupt: good.length === 0 && corrupt.length > 0,
    isRepairable: good.length > 0 && Math.min(othersMax, possible.length) >= needed,
  };
}

/**
 * The replicas that a version needs on other servers: a majority, as for a put. With two replicas, one is
 * enough, or no server could ever stop. A server that retires waits for all that the others can store.
 */
function replicasNeeded(intent: Intent, replicas: number, otherCount: number): number {
  if (intent === 'retire') return Math.max(writeQuorumOf(replicas), Math.min(replicas, otherCount));
  return Math.max(1, Math.min(writeQuorumOf(replicas), replicas - 1));
}

/** The versions that wait for a server with a new disk. */
export interface MissingCopies {
  /** They have too few replicas, and this server could store one. */
  readonly versions: number;
  /** No running server has reported a replica. */
  readonly lost: number;
}

/**
 * The versions that miss a replica on a server that has joined with an empty disk. The log does not say which disk a
 * replica was on, so every version from before the join counts that misses a replica and has none on this server.
 * Undefined: this replica of the metadata does not have the join yet, and may still count the replicas of the old disk.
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

/** Newer versions do not count, because some always miss a replica while clients write. */
function hasOlder({ blobs }: MetaState, group: BlobGroup, position: number): boolean {
  for (const { version } of blobs.blobsOf(group)) if (version <= position) return true;
  return false;
}
