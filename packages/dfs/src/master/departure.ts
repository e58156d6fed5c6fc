// What it means for the files if a server leaves or has lost its disk.
import type { BlobGroup } from '../meta/blob-table.ts';
import { writeQuorumOf } from '../meta/records.ts';
import type { MetaState } from '../meta/state.ts';
import type { Departure, ServerId } from '../model.ts';
import type { MasterContext } from './context.ts';
import { decide } from './rule.ts';
import { cohortsOf, sampleOf } from './survey.ts';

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

/** The versions that have too few replicas without a server. */
export function departureOf(context: MasterContext, request: DepartureRequest): Omit<Departure, 'isClosed'> {
  const { state, running } = context;
  const { node, intent, speed } = request;
  const others = [...running.values()].filter(
    ({ id, isRetiring }) => id !== node && (intent === 'stop' || !isRetiring),
  );
  const total = { versions: 0, lastCopies: 0, corrupt: 0, bytes: 0, copies: 0, copyBytes: 0 };
  const names = new Set<string>();
  let serversNeeded = intent === 'retire' ? writeQuorumOf(request.replicasDefault) : 0;
  let isRepairable = true;

  for (const cohort of cohortsOf(context)) {
    const { good: holders, factor: replicas, count } = cohort;
    const isHolder = holders.includes(node);
    const isCorrupt = cohort.corrupt.includes(node) && intent !== 'stop';
    // A disk can have replicas that the log does not count, for example while its server is down.
    if (!isHolder && !isCorrupt && intent !== 'discard-disk') continue;
    // The master may soon delete a surplus replica, and then keeps that of a server that does not retire.
    const othersMax = isHolder && intent !== 'retire' ? replicas - 1 : replicas;
    const kept = Math.min(othersMax, others.filter(({ id, isHeard }) => isHeard && holders.includes(id)).length);
    const needed = copiesNeeded(intent, replicas, others.length);
    if (intent === 'retire') serversNeeded = Math.max(serversNeeded, writeQuorumOf(replicas));
    // A surplus replica may be the only intact one, until the master has verified another one and dropped it.
    const isUndropped = intent === 'retire' && kept >= replicas;
    if (kept >= needed && !isUndropped && !isCorrupt) continue;

    const sample = sampleOf(state, cohort, sampleBlobs);
    const bytes = Math.ceil((sample.reduce((sum, one) => sum + one.bytes, 0) * count) / sample.length);
    const firstBytes = sample[0]?.bytes ?? 0;
    const isLost = decide({ ...cohort, bytes: firstBytes }, running).kind === 'lost';
    // Only the operator can help these, so `names` has no others. Their cohorts come first.
    const isUnrepairable = isLost && cohort.corrupt.length > 0;
    if (isUnrepairable) total.corrupt += count;
    if (isUnrepairable || total.corrupt === 0)
      for (const { blob } of sample) if (names.size < namesMax) names.add(state.blobs.get(blob)?.name ?? '');
    total.versions += count;
    total.lastCopies += kept === 0 ? count : 0;
    total.bytes += bytes;
    total.copies += count * Math.max(0, needed - kept);
    total.copyBytes += bytes * Math.max(0, needed - kept);
    const possible = others.filter(({ id, roomBytes }) => roomBytes >= firstBytes || holders.includes(id)).length;
    if (isLost || Math.min(othersMax, possible) < needed) isRepairable = false;
  }

  const waitMs = Math.ceil(Math.max(total.copyBytes / speed.bytesPerMs, total.copies / speed.copiesPerMs));
  const { versions, lastCopies, bytes, corrupt } = total;
  const serversMissing = Math.max(0, serversNeeded - others.length);
  const optional = { ...(isRepairable && { waitMs }), ...(corrupt > 0 && { corrupt }) };
  return { versions, lastCopies, bytes, names: [...names], serversMissing, ...optional };
}

/**
 * The replicas that a version needs on other servers: a majority, as for a put. With two replicas, one is
 * enough, or no server could ever stop. A server that retires waits for all that the others can store.
 */
function copiesNeeded(intent: Intent, replicas: number, otherCount: number): number {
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
