// Decides which files of a backup a restore covers (restore.ts), and which damage to the backup can affect them.
//
// S3 buckets and access keys are files with reserved names (see docs/adr/0016-objects-are-files.md). A "gap" is a
// corrupt stretch of a backup that may have contained whole files.
import { type Corruption, ownPrefix } from '@grp/dfs/internal';
import { unicodeVariants } from './files.ts';

// The names of all internal files start with `ownPrefix`. These two kinds hold the S3 keys and the buckets.
export const keyPrefix = `${ownPrefix}key/`;
export const bucketPrefix = `${ownPrefix}bucket/`;

/**
 * The part of a backup that the user wants to restore. The names, prefixes and buckets are its "selectors". If there
 * are none, the whole backup is chosen.
 */
export interface Choice {
  readonly names: readonly string[];
  readonly prefixes: readonly string[];
  readonly buckets: readonly string[];
  /** Restore S3 keys even though the store may have revoked them. */
  readonly withKeys: boolean;
  /** Restore no S3 keys, not even into a new store. This overrides `withKeys`. */
  readonly withoutKeys?: boolean;
}

export const everything: Choice = { names: [], prefixes: [], buckets: [], withKeys: false };

/** Whether all files are chosen. */
export function isWhole({ names, prefixes, buckets }: Choice = everything): boolean {
  return names.length + prefixes.length + buckets.length === 0;
}

/** Returns the selectors that match this file, as the user typed them. */
export function selectorsOf({ names, prefixes, buckets }: Choice, name: string): readonly string[] {
  const formsOf = (typed: string) => [typed, ...unicodeVariants(typed)];
  return [
    ...names.filter((one) => formsOf(one).includes(name)),
    ...prefixes.filter((one) => !name.startsWith(ownPrefix) && formsOf(one).some((form) => name.startsWith(form))),
    ...buckets.filter((one) => name === bucketPrefix + one || name.startsWith(`${one}/`)),
  ];
}

export function isChosen(choice: Choice, name: string): boolean {
  return isWhole(choice) || selectorsOf(choice, name).length > 0 || (choice.withKeys && name.startsWith(keyPrefix));
}

/**
 * Whether `name` is the file of a bucket that may contain chosen files. Such a bucket is restored if the store lacks
 * it, even if it was not chosen itself.
 */
export function isNeededBucket({ names, prefixes }: Choice, name: string): boolean {
  if (!name.startsWith(bucketPrefix)) return false;
  const folder = `${name.slice(bucketPrefix.length)}/`;
  return (
    [...names, ...prefixes].some((one) => one.startsWith(folder)) || prefixes.some((one) => folder.startsWith(one))
  );
}

/**
 * Returns the corruption that may affect the chosen files. Any gap can hide a file that belongs to a prefix or a
 * bucket, or a key. For a file that was chosen by name and found, only an adjacent gap can hide more of its versions.
 * A gap lies after the file `gap.after` and before the file `gap.before`. Either is undefined if there is no such file.
 */
export function relevantCorruption({ versions, gaps }: Corruption, choice: Choice): Corruption {
  const isOpenEnded = choice.prefixes.length + choice.buckets.length > 0 || choice.withKeys;
  return {
    versions: versions.filter(({ name }) => isChosen(choice, name) || isNeededBucket(choice, name)),
    gaps: gaps.filter(
      (gap) =>
        isOpenEnded || mayHideBuckets(gap) || [gap.after, gap.before].some((name = '') => isChosen(choice, name)),
    ),
  };
}

/** Whether a gap may have contained buckets or S3 keys, which are normally at the start of a backup. */
export function mayHideBuckets({ after: precedingName }: Corruption['gaps'][number]): boolean {
  return precedingName === undefined || precedingName.startsWith(ownPrefix);
}
