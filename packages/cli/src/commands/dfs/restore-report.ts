// The user-facing side of `grp dfs restore`. It runs the restore (restore.ts) or the check of a backup
// (read-backup.ts) with a progress bar, sets the exit code, and turns the result into a report that says what to do
// about each problem.
import { dirname } from 'node:path';
import { escapeName, plural } from '@grp/core/internal';
import type { Corruption, MissingVersion } from '@grp/dfs/internal';
import type { RestoredFiles } from '@grp/dfs-server/internal';
import { bytesText } from '@grp/host/api';
import type { GrpCommand } from '../../frame/base.ts';
import { invocation } from '../../frame/errors.ts';
import { document } from '../../frame/output.ts';
import { transfer } from '../../frame/transfer.ts';
import { whileRestoring, type RestoreState } from '../backup/restore-mark.ts';
import { checkStoreBackup } from './read-backup.ts';
import { restoreStore, type StoreRestoreOptions } from './restore.ts';
import { bucketPrefix, isWhole, keyPrefix, mayHideBuckets } from './restore-choice.ts';

// What the user is told after Ctrl-C.
const unchanged = () => ['nothing was changed', 'Run the command again.'] as const;
const unfinished = () => ['some files are not restored', 'Run the same command again: it continues.'] as const;

/** Makes a name safe to print. The internal file of a bucket or an S3 key is described as that bucket or key. */
function shown(name: string): string {
  const text = escapeName(name);
  if (name.startsWith(bucketPrefix)) return `the bucket ${text.slice(bucketPrefix.length)}`;
  return name.startsWith(keyPrefix) ? `the S3 key ${text.slice(keyPrefix.length)}` : text;
}

function missingLine({ name, version }: MissingVersion): string {
  return `MISSING ${shown(name)}: the backup could not read version ${version}.`;
}

/** Describes a gap: a corrupt stretch of the backup in which whole files may have been lost. */
function gapLine(gap: Corruption['gaps'][number]): string {
  const [from, to] = [gap.after ? shown(gap.after) : 'its start', gap.before ? shown(gap.before) : 'its end'];
  const buckets = mayHideBuckets(gap)
    ? ' Check the S3 keys and buckets: files in no bucket are open to all users.'
    : '';
  return `CORRUPT at byte ${gap.at}: the backup has lost any files between ${from} and ${to}, with their names.${buckets}`;
}

/** Lists what a restore has found corrupt in a backup, and what it has left out as a result. */
export function damageLines(report: Pick<RestoredFiles, 'corrupt' | 'gaps' | 'skippedBuckets'>): readonly string[] {
  return [
    ...report.corrupt.map(
      ({ name, version }) =>
        `CORRUPT ${shown(name)}: version ${version} is corrupt in the backup. Use another backup for it.`,
    ),
    ...report.gaps.map(gapLine),
    ...report.skippedBuckets.map(
      (name) =>
        `Left out the objects of the bucket ${shown(name)}, because all users could read them without it. Create the bucket, and run "${invocation()} dfs restore".`,
    ),
  ];
}

/** Implements `--check`, which verifies a backup without contacting a store. */
export async function checkFiles(grp: GrpCommand, file: string) {
  const { result } = await transfer(grp, { label: file, leftover: unchanged }, ({ signal, progress }) =>
    checkStoreBackup(file, (count) => {
      signal.throwIfAborted();
      progress.add(count);
    }),
  );

  const { files, versions, bytes, at, missing } = result;
  if (missing.length > 0) process.exitCode = 1;
  const content = `${plural(files, 'file')} in ${plural(versions, 'version')}, ${bytesText(bytes)}, taken at ${at}`;
  return grp.show(document('grp.dfs.backup-check/1', { file, files, versions, bytes, at, missing }), () =>
    [`${file} is ${missing.length === 0 ? 'whole' : 'NOT complete'}: ${content}.`, ...missing.map(missingLine)].join(
      '\n',
    ),
  );
}

/**
 * Runs a restore or a dry run, and shows its report. The exit code is 1 if anything is left for the user to resolve.
 */
export async function restoreFiles(
  grp: GrpCommand,
  options: Omit<StoreRestoreOptions, 'signal' | 'onHead' | 'onBytes'>,
) {
  const { path: file, dryRun = false } = options;
  const restore = () =>
    transfer(grp, { label: file, leftover: dryRun ? unchanged : unfinished }, ({ signal, progress }) =>
      restoreStore({
        ...options,
        signal,
        onBytes: (bytes) => progress.add(bytes),
        onHead({ bytes }) {
          progress.restart();
          progress.total = bytes;
        },
      }),
    );
  // If the file is part of a backup of the whole cluster, `whileRestoring` marks that backup so that `grp backup` does
  // not delete it. Once all content is back, it clears the mark even if an earlier command has set it.
  const stateAfter = ({ result }: Awaited<ReturnType<typeof restore>>): RestoreState => {
    if (!isWhole(options.choice)) return 'unrelated';
    return result.unreadable.length + result.skippedBuckets.length > 0 ? 'lacks-content' : 'done';
  };
  const { result: report } = await (dryRun ? restore() : whileRestoring(dirname(file), restore, stateAfter));

  const { conflicts, missing, unmatched, unreadable, corrupt, gaps, skippedBuckets } = report;
  if ([conflicts, missing, unmatched, unreadable, corrupt, gaps, skippedBuckets].some(({ length }) => length > 0)) {
    process.exitCode = 1;
  }
  if (report.lacksKeys) {
    process.exitCode = 1;
    process.stderr.write(
      'grp: The S3 clients of the backup have no access without their keys. Add --s3-keys, or --no-s3-keys to leave them out.\n',
    );
  }
  return grp.show(document('grp.dfs.restore/1', { file, dryRun, ...report }), () => reportText(report, options));
}

function reportText(
  report: Awaited<ReturnType<typeof restoreStore>>,
  { dryRun = false, choice }: Pick<StoreRestoreOptions, 'dryRun' | 'choice'>,
): string {
  const { put, present, restored, conflicts, missing, unmatched, skippedKeys, renumbered, loweredFrom } = report;
  const dfs = `${invocation()} dfs`;
  const isBucket = (name: string): boolean => name.startsWith(bucketPrefix);
  const why = (name: string): string =>
    isBucket(name) ? 'other settings for it' : 'other versions of it, or has removed it';
  return [
    ...restored.map((name) => `${dryRun ? 'Would restore' : 'Restored'} ${shown(name)}`),
    ...report.repaired.map(
      ({ name, version }) =>
        `${dryRun ? 'Would repair' : 'Repaired'} ${shown(name)}, version ${version}, which had no intact replica`,
    ),
    `${plural(put, 'version')} ${dryRun ? 'would be ' : ''}restored${present === 0 ? '' : `, ${present} ${present === 1 ? 'was' : 'were'} there already`}.`,
    !isWhole(choice) && `This restore covers ${report.chosenFiles} of ${plural(report.files, 'file')} of the backup.`,
    renumbered !== undefined &&
      `The versions get NEW numbers, so links in chat messages do not find them. The reason: ${shown(renumbered)}`,
    loweredFrom !== undefined &&
      `Too few file servers run, so the files get a lower replication factor. When more have joined: ${dfs} setrep ${loweredFrom}`,
    skippedKeys.length > 0 &&
      choice?.withoutKeys !== true &&
      `Left out S3 keys that may have been revoked: ${skippedKeys.map(shown).join(', ')}. To restore all, add --s3-keys; for one: --only ${keyPrefix}ID`,
    ...conflicts.map((name) => `UNCHANGED ${shown(name)}: the store has ${why(name)}.`),
    !conflicts.every(isBucket) &&
      `To undo a removal or a put, use "${dfs} versions NAME" and "${dfs} restore-version NAME VERSION". To take the file from the backup, run "${dfs} rm --erase NAME", which deletes its versions in the store, and restore again with --only NAME.`,
    ...missing.map(missingLine),
    ...report.unreadable.map(
      ({ name, version, problem }) => `UNREADABLE ${shown(name)}, version ${version}: ${shown(problem)}`,
    ),
    ...damageLines(report),
    ...unmatched.map((typed) => `MISSING ${shown(typed)}: the backup has no such file, prefix or bucket.`),
  ]
    .filter(Boolean)
    .join('\n');
}
