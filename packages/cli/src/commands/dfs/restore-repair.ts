// Repairs the versions of a backup that the store has, but cannot read.
import { groupBy } from '@grp/core/compat';
import { Discarded, type RestoreLookup, type SavedVersion } from '@grp/dfs/internal';
import { computeSha256 } from './backup.ts';
import { findUnreadable, someAtOnce, storeReplica, type Target } from './restore-target.ts';

/** A version in the store. */
export type StoredVersion = RestoreLookup['files'][number][number];

/** The versions of one file in the store that no version of the backup has claimed yet. */
export type Unclaimed = ReadonlyMap<number, StoredVersion[]>;

/** A version of the backup, and the same one in the store. */
export interface Pair {
  readonly saved: SavedVersion;
  readonly stored: StoredVersion;
}

/** The repairs of a restore. */
export interface Repairs {
  readonly repaired: { readonly name: string; readonly version: number }[];
  /** Versions of the store that are still without an intact replica. */
  unreadable: { readonly name: string; readonly version: number; readonly problem: string }[];
  /** The node has an older release, so nobody has read the versions that were there already. */
  unverified?: boolean;
}

interface Repairing {
  readonly target: Target;
  readonly tally: Repairs;
  readonly signal: AbortSignal;
  readonly dryRun?: boolean | undefined;
}

/** Indexes versions by their length. */
export function unclaimedOf(stored: readonly StoredVersion[]): Unclaimed {
  return groupBy(
    stored.filter(({ deleted }) => deleted !== true),
    ({ bytes }) => bytes,
  );
}

/**
 * Takes the version that probably has the same content; the node compares it before it stores anything. An earlier restore may
 * have changed its number, or its parts and so its digest, but not its time.
 */
export function claim(unclaimed: Unclaimed, { facts }: SavedVersion): StoredVersion | undefined {
  const versions = facts.deleted === true ? [] : (unclaimed.get(facts.bytes) ?? []);
  const exact = versions.findIndex(
    ({ at, sha256, parts }) => at === facts.at && (sha256 === facts.sha256 || parts === true || facts.parts === true),
  );
  const index = exact >= 0 ? exact : versions.findIndex(({ sha256 }) => sha256 === facts.sha256);
  return index < 0 ? undefined : versions.splice(index, 1)[0];
}

/** Returns the pairs that were unreadable. Their content has been read. */
export async function repairUnreadable(repairing: Repairing, pairs: readonly Pair[]): Promise<readonly Pair[]> {
  const { target, tally, signal } = repairing;
  if (pairs.length === 0) return [];

  const versions = pairs.map(({ saved, stored }) => ({ ...stored, name: saved.file.name }));
  const indexes = await findUnreadable(target, versions, signal);
  if (indexes === undefined) tally.unverified = true;

  const unreadable = pairs.filter((_, index) => indexes?.includes(index));
  await someAtOnce(unreadable, async (pair) => {
    const named = { name: pair.saved.file.name, version: pair.stored.version };
    const problem = await repair(repairing, pair);
    if (problem === undefined) tally.repaired.push(named);
    else tally.unreadable.push({ ...named, problem });
  });
  return unreadable;
}

/** Returns why the version stays unreadable. */
async function repair({ target, signal, dryRun }: Repairing, { saved, stored }: Pair): Promise<string | undefined> {
  try {
    if (dryRun === true) return void (await computeSha256(saved.content));
    return await storeReplica(target, { ...saved, facts: { ...saved.facts, version: stored.version } }, signal);
  } catch (cause) {
    if (cause instanceof Discarded) return 'The backup does not have its content either.';
    throw cause;
  }
}
