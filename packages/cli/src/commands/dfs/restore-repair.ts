// The part of a restore that repairs versions which the store still lists, but of which it has no intact replica.
//
// restore.ts uses `claim` to pair versions in the backup with versions in the store. `repairUnreadable` then asks the
// node which of those are unreadable, and uploads the content from the backup as a new replica for each of them.
import { groupBy } from '@grp/core/internal';
import { Discarded, type RestoreLookup, type SavedVersion } from '@grp/dfs/internal';
import { computeSha256 } from './read-backup.ts';
import { findUnreadable, someAtOnce, storeReplicas, type Target } from './restore-target.ts';

/** A version in the store. */
export type StoredVersion = RestoreLookup['files'][number][number];

/** The stored versions of one file that are not yet paired with a version in the backup, indexed by their size. */
export type Unclaimed = ReadonlyMap<number, StoredVersion[]>;

/** A version in the backup, and the version in the store that probably has the same content. */
export interface Pair {
  readonly saved: SavedVersion;
  readonly stored: StoredVersion;
}

/** The outcome of the repairs of one restore. */
export interface Repairs {
  readonly repaired: { readonly name: string; readonly version: number }[];
  /** The versions in the store that still have no intact replica. */
  unreadable: { readonly name: string; readonly version: number; readonly problem: string }[];
}

interface Repairing {
  readonly target: Target;
  readonly tally: Repairs;
  readonly signal: AbortSignal;
  readonly dryRun?: boolean | undefined;
}

/** The most versions that one request repairs. */
const repairsPerRequest = 256;

/** Creates the index for `claim`. Deletion markers are left out, because they have no content to repair. */
export function unclaimedOf(stored: readonly StoredVersion[]): Unclaimed {
  return groupBy(
    stored.filter(({ deleted }) => deleted !== true),
    ({ bytes }) => bytes,
  );
}

/**
 * Finds the stored version that probably has the same content as a version in the backup, and removes it from
 * `unclaimed`. A wrong guess does no harm, because the node verifies the content before it stores a replica.
 *
 * Version numbers are not compared, because an earlier restore may have changed them. It may also have changed how the
 * content is split into parts, and with that its hash, but it has kept the time. So among the versions of the same
 * size, this prefers one with the same time, whose hash may differ only if either version is stored in parts. Failing
 * that, it takes any version with the same hash.
 */
export function claim(unclaimed: Unclaimed, { facts }: SavedVersion): StoredVersion | undefined {
  const versions = facts.deleted === true ? [] : (unclaimed.get(facts.bytes) ?? []);
  const exact = versions.findIndex(
    ({ at, sha256, parts }) => at === facts.at && (sha256 === facts.sha256 || parts === true || facts.parts === true),
  );
  const index = exact >= 0 ? exact : versions.findIndex(({ sha256 }) => sha256 === facts.sha256);
  return index < 0 ? undefined : versions.splice(index, 1)[0];
}

/**
 * Tries to repair the stored versions in `pairs` that have no intact replica, and records the outcomes in the tally.
 * Returns those pairs, whether or not the repair succeeded. Their content from the backup has been consumed.
 */
export async function repairUnreadable(repairing: Repairing, pairs: readonly Pair[]): Promise<readonly Pair[]> {
  const { target, tally, signal } = repairing;
  if (pairs.length === 0) return [];

  const versions = pairs.map(({ saved, stored }) => ({ ...stored, name: saved.file.name }));
  const indexes = await findUnreadable(target, versions, signal);
  const unreadable = pairs.filter((_, index) => indexes.includes(index));
  for (let from = 0; from < unreadable.length; from += repairsPerRequest) {
    const batch = unreadable.slice(from, from + repairsPerRequest);
    // The node does not say which version of a batch has failed, so a failed batch is repeated one version at a time.
    // That is possible because only small versions, whose content is in memory, share a batch.
    const isRepaired = batch.length > 1 && (await repair(repairing, batch)) === undefined;
    await someAtOnce(batch, async (pair) => {
      const named = { name: pair.saved.file.name, version: pair.stored.version };
      const problem = isRepaired ? undefined : await repair(repairing, [pair]);
      if (problem === undefined) tally.repaired.push(named);
      else tally.unreadable.push({ ...named, problem });
    });
  }
  return unreadable;
}

/**
 * Uploads the content from the backup as replicas. Returns undefined on success, and otherwise why a version is
 * still unreadable. A dry run only checks that the backup has all of the content.
 */
async function repair({ target, signal, dryRun }: Repairing, pairs: readonly Pair[]): Promise<string | undefined> {
  const versions = pairs.map(({ saved, stored }) => ({ ...saved, facts: { ...saved.facts, version: stored.version } }));
  try {
    if (dryRun !== true) return await storeReplicas(target, versions, signal);
    for (const { content } of versions) await computeSha256(content);
    return undefined;
  } catch (cause) {
    if (cause instanceof Discarded) return 'The backup does not have its content either.';
    throw cause;
  }
}
