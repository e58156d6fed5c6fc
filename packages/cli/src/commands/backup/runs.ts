// The runs in a directory of `grp backup`: which one is the newest, and which ones a new run deletes.
import { filesGroup } from '@grp/core/judgement';

/** One file of a backup. */
export interface SavedPart {
  readonly group: string;
  readonly file: string;
  /** The size of the file. */
  readonly bytes: number;
  /** The id of the group. A restore, a recovery and a fork each give a group a new id. Absent: it is not known. */
  readonly origin?: string;
}

/** A node of the saved cluster. If it is silent during the next run, this says whether its data is missing. */
export interface SavedNode {
  readonly name: string;
  /** Its URL in `--node`, if it is there. */
  readonly url?: string;
  readonly groups: readonly string[];
}

/** The content of `backup.json`. Release 0.3.0 writes only the first four fields, and no origins. */
export interface Manifest {
  /** The start of the run, ISO 8601. */
  readonly at: string;
  /** The roles of the nodes that were asked. */
  readonly roles: readonly string[];
  readonly parts: readonly SavedPart[];
  /** What the run should have saved but could not, each as `what: why`. Empty: the backup is complete. */
  readonly missing: readonly string[];
  /** Which guarantees the nodes could not give, for people. */
  readonly notes: readonly string[];
  readonly nodes: readonly SavedNode[];
  /** The names of the runs in the directory when this one started, finished or not. This orders runs without a clock. */
  readonly follows: readonly string[];
}

/** A finished run. */
export interface Run {
  readonly name: string;
  readonly path: string;
  /** Undefined: it cannot be read. */
  readonly manifest: Manifest | undefined;
}

/** Why a backup cannot stand in for another one. */
export type Difference = 'unreadable' | 'unknown-origin' | 'other-origin' | 'more-data';

/** Why a new run leaves another one in the directory. */
export type KeepReason = Difference | 'recent' | 'restoring' | 'unfinished';

type Origins = readonly Pick<SavedPart, 'group' | 'origin'>[];

export function groupText(group: string): string {
  return group === filesGroup ? 'the files' : `the Raft group ${group}`;
}

/** The run that no other one follows. Of several, such as those of release 0.3.0, the time in the name decides. */
export function newestOf(runs: readonly Run[]): Run | undefined {
  const followed = new Set(runs.flatMap(({ manifest }) => manifest?.follows ?? []));
  const byName = runs.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  return byName.findLast(({ name }) => !followed.has(name)) ?? byName.at(-1);
}

/** Two backups have the same origin if they share groups, and each of these has the same id in both. */
export function compareOrigins(one: Origins, other: Origins): 'same' | 'unknown-origin' | 'other-origin' {
  const pairs = one.flatMap((a) => other.filter((b) => a.group === b.group).map((b) => [a.origin, b.origin]));
  const known = pairs.filter((pair) => !pair.includes(undefined));
  if (pairs.length === 0 || known.some(([a, b]) => a !== b)) return 'other-origin';
  return known.length < pairs.length ? 'unknown-origin' : 'same';
}

/**
 * Undefined: `newer` can stand in for `older`. It has the same origin and all its groups, and lacks only what that one lacks.
 * A group that has shrunk to less than half may have lost its data.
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

/** Without the reasons, which can differ from run to run. */
function lackedBy({ missing }: Manifest): readonly string[] {
  return missing.map((line) => line.replace(/: .*/s, ''));
}

/**
 * Why a run stays; undefined: `latest` deletes it. A run goes only if `keep` later ones can stand in for it, and `latest` is
 * one of them. For example, with `keep` 2, Monday's run survives an incomplete Tuesday and a complete Wednesday.
 * @param runs all finished runs, also `latest`
 */
export function reasonToKeep(run: Run, latest: Manifest, runs: readonly Run[], keep: number): KeepReason | undefined {
  const replaces = (later: Manifest | undefined): boolean =>
    later !== undefined && differenceOf(later, run.manifest) === undefined && later.follows.includes(run.name);
  if (!replaces(latest)) return differenceOf(latest, run.manifest) ?? 'recent';
  return runs.filter(({ manifest }) => replaces(manifest)).length < keep ? 'recent' : undefined;
}
