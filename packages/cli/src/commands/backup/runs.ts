// The rules that decide which backup in a directory is the newest, and which older backups may be deleted. This file
// does no I/O; directory.ts applies the rules.
//
// Each invocation of `grp backup` is a "run". It writes a subdirectory with one file for each Raft group (a "part") and
// a manifest. The rules are cautious, because the new run may be worse than an old one: a node may have been down, the
// cluster may have lost its data, or a different cluster may be writing to the same directory. An old run is therefore
// deleted only if newer runs can replace it (see `differenceOf`).
import { filesGroup } from '@grp/core/internal';

/** One file of a backup, which holds either a Raft group or the file store (`filesGroup`). */
export interface SavedPart {
  readonly group: string;
  readonly file: string;
  readonly bytes: number;
  /**
   * The id of the Raft group, if it is known. It distinguishes groups of the same name in different clusters. A
   * restore, a recovery and a fork each give a group a new id.
   */
  readonly origin?: string;
}

/**
 * A node of the saved cluster. If the node does not respond during the next run, that run uses this record to tell
 * which groups it is missing.
 */
export interface SavedNode {
  readonly name: string;
  /** The node's URL, if it was listed in `--node`. */
  readonly url?: string;
  readonly groups: readonly string[];
}

/** The content of `backup.json`. A stored one may have only the first four fields, and no origins. */
export interface Manifest {
  /** When the run started, in ISO 8601. */
  readonly at: string;
  /** The roles of the nodes that were asked. */
  readonly roles: readonly string[];
  readonly parts: readonly SavedPart[];
  /** What the run should have saved but could not, each entry as `what: why`. It is empty for a complete backup. */
  readonly missing: readonly string[];
  /** Sentences for the user about guarantees that the nodes could not give for this backup. */
  readonly notes: readonly string[];
  readonly nodes: readonly SavedNode[];
  /**
   * The names of the runs, finished or not, that were in the directory when this run started. This orders the runs
   * without relying on the clock, which may have been set back.
   */
  readonly follows: readonly string[];
}

/** A finished run. */
export interface Run {
  readonly name: string;
  readonly path: string;
  /** Undefined if the manifest cannot be read. */
  readonly manifest: Manifest | undefined;
}

/**
 * Why a newer backup cannot replace an older one:
 * - `unreadable`: the older manifest cannot be read.
 * - `unknown-origin`: a group id is missing, so the backups may come from different clusters.
 * - `other-origin`: they have no group in common, or a group's id differs. They then probably come from different
 *   clusters, or from before and after a restore or recovery.
 * - `more-data`: the older backup may have data that the newer one lacks.
 */
export type Difference = 'unreadable' | 'unknown-origin' | 'other-origin' | 'more-data';

/** Why a new run does not delete another run in the directory. */
export type KeepReason = Difference | 'recent' | 'restoring' | 'unfinished';

type Origins = readonly Pick<SavedPart, 'group' | 'origin'>[];

/** Names a group in a message to the user. */
export function groupText(group: string): string {
  return group === filesGroup ? 'the files' : `the Raft group ${group}`;
}

/** Whether the saved cluster ran its groups on different nodes, so that no node had all of them. */
export function isSplit({ nodes, parts }: Manifest): boolean {
  return nodes.length > 0 && !nodes.some(({ groups }) => parts.every(({ group }) => groups.includes(group)));
}

/**
 * Returns the run that no other run lists in its `follows`. If there are several, as with manifests that lack that
 * field, the one with the latest time in its name wins.
 */
export function newestOf(runs: readonly Run[]): Run | undefined {
  const followed = new Set(runs.flatMap(({ manifest }) => manifest?.follows ?? []));
  const byName = runs.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  return byName.findLast(({ name }) => !followed.has(name)) ?? byName.at(-1);
}

/**
 * Tells whether two backups come from the same cluster. They do if they have at least one group in common, and each
 * common group has the same id in both.
 */
export function compareOrigins(one: Origins, other: Origins): 'same' | 'unknown-origin' | 'other-origin' {
  const pairs = one.flatMap((a) => other.filter((b) => a.group === b.group).map((b) => [a.origin, b.origin]));
  const known = pairs.filter((pair) => !pair.includes(undefined));
  if (pairs.length === 0 || known.some(([a, b]) => a !== b)) return 'other-origin';
  return known.length < pairs.length ? 'unknown-origin' : 'same';
}

/**
 * Returns why `newer` cannot replace `older`, or undefined if it can. It can if all of these hold:
 * - Both backups have the same origin.
 * - `newer` has every group of `older`, at no less than half the size. A group that has shrunk further may have lost
 *   its data.
 * - Everything that is missing from `newer` was also missing from `older`.
 */
export function differenceOf(newer: Manifest, older: Manifest | undefined): Difference | undefined {
  if (older === undefined) return 'unreadable';
  const origin = compareOrigins(newer.parts, older.parts);
  if (origin !== 'same') return origin;

  const hasAll = older.parts.every(({ group, bytes }) =>
    newer.parts.some((part) => part.group === group && part.bytes * 2 >= bytes),
  );
  const lackedBefore = new Set(lackedBy(older));
  return hasAll && lackedBy(newer).every((what) => lackedBefore.has(what)) ? undefined : 'more-data';
}

/** Returns the entries of `missing` without their reasons, which can differ from run to run. */
function lackedBy({ missing }: Manifest): readonly string[] {
  return missing.map((line) => line.replace(/: .*/s, ''));
}

/**
 * Returns why `run` must be kept, or undefined if it may be deleted now that `latest` has finished. It may be deleted
 * only if at least `keep` later runs can replace it, and `latest` is one of them. For example, with a `keep` of 2,
 * Monday's complete run survives an incomplete run on Tuesday and a complete run on Wednesday.
 * @param runs all finished runs, including `latest`
 */
export function reasonToKeep(run: Run, latest: Manifest, runs: readonly Run[], keep: number): KeepReason | undefined {
  const replaces = (later: Manifest | undefined): boolean =>
    later !== undefined && differenceOf(later, run.manifest) === undefined && later.follows.includes(run.name);
  if (!replaces(latest)) return differenceOf(latest, run.manifest) ?? 'recent';
  return runs.filter(({ manifest }) => replaces(manifest)).length < keep ? 'recent' : undefined;
}
