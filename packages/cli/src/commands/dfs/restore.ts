// The core of `grp dfs restore`: compares a backup with a running store, and decides which versions to store.
// restore-choice.ts knows which files the user wants, restore-target.ts sends the requests, and restore-report.ts
// presents the result.
//
// The main rule is that a restore only appends to a file whose newest version in the store is also in the backup, or
// creates a file that the store lacks. Any other file is a "conflict": it is reported, and gets no new versions. This
// makes a restore idempotent, so it can be repeated after an interruption or after the failure of a node.
//
// The backup is read as a stream, and handled in batches of versions:
// 1. `readBatches` picks the versions that the user has chosen.
// 2. `planBatch` looks up the same files in the store, repairs the versions that are unreadable there
//    (restore-repair.ts), and finds the versions that are "due", which means that they must be stored.
// 3. `storeBatch` uploads those versions, while the next batch is being read and planned.
//
// One read of the backup, with one node, is a "pass". If that node fails, a new pass starts at the next node.
//
// A `SavedVersion` is a version in the backup, whose `facts` are its metadata, and a `StoredVersion` is one in the
// store. A "deletion marker" is a version without content that records a removal. A file's `keep` is how many versions
// it retains.
//
// Restored versions keep their numbers if possible. A store numbers new versions by the "position" of its metadata log,
// which only grows. If a new store at position 10 simply took version 500 from a backup, it would later assign 500
// again. So before the first version is stored, `reserveNumber` has the store advance its position past the backup's.
// If the store cannot do that, the versions are stored with ordinary puts, and are "renumbered".
//
// A backup can be incomplete. A "gap" is a corrupt stretch of it that may have contained whole files. If it has only
// part of a version's content, reading that content throws `Discarded`, and the version is skipped. For that,
// `.catch(unlessDiscarded)` turns this error into the result undefined, and rethrows all others.
//
// S3 buckets and access keys are files with reserved names (see docs/adr/0016-objects-are-files.md). Two rules keep a
// restore from granting access by accident:
// - A key may have been revoked since the backup. So keys are restored only on request, or into a store that never had
//   any.
// - All users can read a file that is in no bucket. So a bucket is restored along with its objects, and if a corrupt
//   backup has lost the bucket, its objects are left out.
import { stat } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import type { GrpError } from '@grp/core';
import { parseRecord } from '@grp/core/internal';
import {
  type Corruption,
  type SavedVersion,
  type StoreFacts,
  keepsAll,
  ownPrefix,
  writeQuorumOf,
} from '@grp/dfs/internal';
import type { NodeClient } from '../../client/http-client.ts';
import { counted, openStoreBackup, computeSha256, unlessDiscarded } from './read-backup.ts';
import { fetchFile } from './files.ts';
import {
  claim,
  repairUnreadable,
  unclaimedOf,
  type Repairs,
  type StoredVersion,
  type Unclaimed,
} from './restore-repair.ts';
import {
  advance,
  findUnreadable,
  storeAsSaved,
  storeRenumbered,
  targetAt,
  fetchVersions,
  type Numbers,
  type Target,
} from './restore-target.ts';
import { firstResponse, isNodeLost } from '../../client/group-client.ts';
import {
  type Choice,
  bucketPrefix,
  everything,
  isChosen,
  isNeededBucket,
  isWhole,
  keyPrefix,
  relevantCorruption,
  selectorsOf,
} from './restore-choice.ts';

/** Versions up to this size are buffered in memory, so that one request can store many. Larger ones are streamed. */
const smallBytesMax = 4_194_304;
const batchBytesMax = 8_388_608;
const batchVersionsMax = 1_000;

/** What to restore, and where. */
export interface StoreRestoreOptions {
  readonly path: string;
  readonly clients: readonly NodeClient[];
  readonly choice?: Choice;
  /** Change nothing, and only report what a restore would do. */
  readonly dryRun?: boolean | undefined;
  readonly signal: AbortSignal;
  /** Called with the backup's first record at the start of each pass. After a node has failed, a new pass starts. */
  readonly onHead: (facts: StoreFacts) => void;
  readonly onBytes: (bytes: number) => void;
}

/**
 * What a restore has done so far. `Repairs` adds the `repaired` and the `unreadable` versions. `tallyForNextPass` says
 * which fields a new pass counts again.
 */
interface Tally extends Repairs {
  /** How many versions were stored. */
  put: number;
  /** How many intact versions of the backup this pass has found in the store. */
  found: number;
  /** How many versions earlier passes have stored or repaired. This pass finds them too, as part of `found`. */
  readonly changedEarlier: number;
  /** How many files the backup has, not counting buckets and keys. `chosenFiles` is how many of them are chosen. */
  files: number;
  chosenFiles: number;
  /** True if the store had a file or a key from the backup, so it may be the store that the backup was taken from. */
  hadFile: boolean;
  /** The restored names. They are collected only in a dry run or a partial restore, because there can be millions. */
  readonly restored: Set<string>;
  readonly conflicts: Set<string>;
  /** The ids of the S3 keys that were left out. */
  readonly skippedKeys: Set<string>;
  /** The selectors that have not matched any file in the backup yet. */
  readonly unmatched: Set<string>;
  /** Buckets whose objects were left out, because the backup has lost the bucket and the store lacks it too. */
  readonly skippedBuckets: Set<string>;
  /** The highest replication factor that had to be lowered, because too few servers are running. */
  loweredFrom?: number;
  /** Set if the versions could not keep their original numbers, and says why. */
  renumbered?: string;
}

/**
 * The state of the comparison for one file, whose versions can span several batches.
 *
 * Its versions are matched with the backup's in two independent ways. To decide what is due, they are matched in order
 * and by content, which stops at the first conflict (`passed`). For repairs, they are paired in any order and only by
 * their metadata, so that even a file with a conflict can be repaired (`unclaimed`).
 */
interface CurrentFile {
  readonly name: string;
  /** Its versions in the store before the restore, oldest first. */
  readonly stored: readonly StoredVersion[];
  /** The versions in `stored` that `repairBatch` has not yet paired with a version in the backup. */
  readonly unclaimed: Unclaimed;
  /** How many versions in `stored` the comparison has moved past. The next match is sought from this index on. */
  passed: number;
  /** The number of the file's newest version, including those that are due. 0 if it has none. */
  newest: number;
}

/** The state of one pass through the backup, which uses a single node. */
interface Pass extends StoreRestoreOptions {
  readonly choice: Choice;
  /**
   * The backup's first record, which says when it was taken (`at`) and how far the store's log had got (`position`).
   */
  readonly head: StoreFacts;
  /** The damage that has been found in the backup so far. It grows as the backup is read. */
  readonly corruption: Corruption;
  /** The buckets that are known to exist in the store, or that this pass is restoring. */
  readonly buckets: Set<string>;
  /** The node that this pass uses, and what it has reported about its store. */
  readonly target: Target;
  readonly tally: Tally;
  /** If versions are renumbered: by file name, the number that the store gave to the last version that was stored. */
  readonly newNumbers: Map<string, number>;
  /**
   * The outcome of advancing the store's position. Versions with numbers up to `position` can keep them, and `position`
   * is 0 until the store has been asked. If `problem` is set, all versions are renumbered, and it says why.
   */
  numbers: Numbers;
  /** The file that was compared last. It may continue in the next batch. */
  file?: CurrentFile;
}

/**
 * Restores the chosen part of a backup into a running store. If a node fails, the backup is read again from its start
 * with the next node, unless it comes from a pipe.
 *
 * The result reports:
 * - What was done: the counts and lists of `Tally`, such as `put` and `conflicts`.
 * - `present`: how many versions the store already had.
 * - `missing`: the versions that the store could not read when the backup was taken.
 * - `corrupt` and `gaps`: what the backup has lost to corruption since then. `corrupt` lists the versions whose names
 *   are known.
 * - `lacksKeys`: S3 keys were left out that the user probably needs.
 */
export async function restoreStore(options: StoreRestoreOptions) {
  const { path, clients, choice = everything, signal } = options;
  let tally = emptyTally(choice);
  let backup = await openStoreBackup(path);
  const canRepeat = await isFile(path);
  /** The node of the first pass, and what it reported before the restore changed anything. */
  let firstTarget: Target | undefined;

  // Runs one pass with this node.
  const restoreAt = async (client: NodeClient): Promise<void> => {
    const target = await targetAt(client, signal);
    if (firstTarget === undefined) firstTarget = target;
    else {
      backup.close();
      backup = await openStoreBackup(path);
      tally = tallyForNextPass(tally, options);
    }
    // The first node's answer applies to all passes, because the first pass may itself restore keys.
    const { hadKeys } = firstTarget;

    const { head, corruption, versions } = backup;
    options.onHead(head);
    // Keys are restored by default only if the whole backup goes into a store that never had any. They must then come
    // first (see `withKeysFirst`). If the backup is not in that order, it is read twice, which a pipe does not allow.
    const restoresKeysByDefault = !hadKeys && isWhole(choice);
    const sortsKeys = restoresKeysByDefault && head.keysFirst !== true && canRepeat;
    const passState = { head, corruption, buckets: new Set<string>(), newNumbers: new Map(), numbers: { position: 0 } };
    await runPass(
      { ...options, ...passState, choice, tally, target: { ...target, hadKeys } },
      sortsKeys ? withKeysFirst(versions, options) : versions,
    );
  };

  // Try the nodes in turn, until one of them completes a pass.
  const triesNextNode = (cause: unknown): boolean =>
    !signal.aborted && isNodeLost(cause) && (canRepeat || firstTarget === undefined);
  await firstResponse(clients, restoreAt, triesNextNode).finally(() => backup.close());
  return reportOf(tally, backup, choice);
}

function emptyTally({ names, prefixes, buckets }: Choice): Tally {
  return {
    put: 0,
    found: 0,
    changedEarlier: 0,
    files: 0,
    chosenFiles: 0,
    hadFile: false,
    repaired: [],
    unreadable: [],
    restored: new Set(),
    conflicts: new Set(),
    skippedKeys: new Set(),
    skippedBuckets: new Set(),
    unmatched: new Set([...names, ...prefixes, ...buckets]),
  };
}

/** Returns the tally with which to start the backup again, after a pass has failed. */
function tallyForNextPass(tally: Tally, { dryRun }: StoreRestoreOptions): Tally {
  // A dry run has changed nothing, so the new pass counts its changes again too.
  const { put, repaired }: Pick<Tally, 'put' | 'repaired'> = dryRun === true ? { put: 0, repaired: [] } : tally;
  const changedEarlier = put + repaired.length;
  return { ...tally, put, repaired, changedEarlier, found: 0, files: 0, chosenFiles: 0, unreadable: [] };
}

function reportOf(tally: Tally, backup: Awaited<ReturnType<typeof openStoreBackup>>, choice: Choice) {
  const { put, found, changedEarlier, hadFile, ...counts } = tally;
  const { versions: corrupt, gaps } = relevantCorruption(backup.corruption, choice);
  const corruptNames = new Set(corrupt.map(({ name }) => name));
  // A selector that names a corrupt version has matched, although that version could not be read.
  const corruptSelectors = new Set([...corruptNames].flatMap((name) => selectorsOf(choice, name)));
  const unmatched = [...tally.unmatched].filter((typed) => !corruptSelectors.has(typed));
  const wantsKeys = isWhole(choice) && choice.withoutKeys !== true;
  // The intact versions that the store had before the restore. The difference is negative if the last pass has not
  // found everything that earlier passes had stored.
  const present = found - changedEarlier;
  // `hadFile` alone is not enough, because a later pass also sets it for the files that an earlier pass has stored.
  const mayBeOriginalStore = hadFile && present + tally.repaired.length > 0;
  return {
    put,
    present: Math.max(0, present),
    ...counts,
    // The original store may have revoked the skipped keys on purpose. A different store has not, and S3 clients are
    // locked out of it without them.
    lacksKeys: wantsKeys && tally.skippedKeys.size > 0 && !mayBeOriginalStore,
    restored: [...tally.restored].filter((name) => !tally.conflicts.has(name)),
    // If a version is corrupt in the backup, the store's copy of it matches nothing, which looks like a conflict. Leave
    // such files out, because the report would advise the user to erase them.
    conflicts: [...tally.conflicts].filter((name) => !corruptNames.has(name)),
    corrupt,
    // If a selector has matched nothing, its files may have been in any of the gaps.
    gaps: unmatched.length > 0 ? backup.corruption.gaps : gaps,
    skippedKeys: [...tally.skippedKeys],
    skippedBuckets: [...tally.skippedBuckets],
    unmatched,
    missing: backup.missing.filter(({ name }) => isChosen(choice, name)),
  };
}

/** Whether the backup is a regular file. A pipe can be read only once. */
async function isFile(path: string): Promise<boolean> {
  return (await stat(path).catch(() => undefined))?.isFile() === true;
}

/**
 * Yields the S3 keys of a backup before its other files, by reading it twice. A backup without `keysFirst` needs
 * this, because it can have keys anywhere.
 *
 * By default, keys are restored only into a store that never had any. If a restore is interrupted before it has reached
 * all keys, the repeated restore would therefore leave out the rest.
 */
async function* withKeysFirst(
  versions: AsyncIterable<SavedVersion>,
  { path, signal }: StoreRestoreOptions,
): AsyncGenerator<SavedVersion> {
  const keys = new Set<string>();
  const firstRead = await openStoreBackup(path);
  try {
    for await (const saved of firstRead.versions) {
      if (signal.aborted) break;
      if (!saved.file.name.startsWith(keyPrefix)) continue;
      keys.add(saved.file.name);
      yield saved;
    }
  } catch {
    // Ignore the error. The second read will throw it too, but only after it has yielded the files before that place.
  } finally {
    firstRead.close();
  }

  signal.throwIfAborted();
  for await (const saved of versions) if (!keys.has(saved.file.name)) yield saved;
}

/** Runs one pass. It reads and plans the next batch while the node is storing the previous batch. */
async function runPass(pass: Pass, versions: AsyncIterable<SavedVersion>): Promise<void> {
  let storing = Promise.resolve();
  try {
    for await (const batch of readBatches(pass, versions)) {
      const due = await planBatch(pass, batch);
      await storing;
      storing = storeBatch(pass, due);
      // Prevent an unhandled rejection. The error is thrown when `storing` is awaited.
      storing.catch(() => {});
      // A large version is streamed from the backup, so it must be stored before anything further can be read.
      if (batch.some(isLarge)) await storing;
    }
    await storing;
    endFile(pass);
  } finally {
    await storing.catch(() => {});
  }
}

function isLarge({ facts }: SavedVersion): boolean {
  return facts.bytes > smallBytesMax;
}

/**
 * Yields the chosen versions in batches, each with either many small versions or a single large version. If reading
 * fails, for example because the backup is truncated, it yields the versions before that point and then throws.
 */
async function* readBatches(
  pass: Pass,
  versions: AsyncIterable<SavedVersion>,
): AsyncGenerator<readonly SavedVersion[]> {
  const { choice, tally, signal, onBytes } = pass;
  let batch: SavedVersion[] = [];
  let bytes = 0;
  let lastName: string | undefined;
  try {
    for await (const saved of versions) {
      signal.throwIfAborted();
      const { name } = saved.file;
      if (name !== lastName && !name.startsWith(ownPrefix)) {
        tally.files++;
        if (isChosen(choice, name)) tally.chosenFiles++;
      }
      lastName = name;

      for (const typed of selectorsOf(choice, name)) tally.unmatched.delete(typed);
      if (!isChosen(choice, name) && !isNeededBucket(choice, name)) {
        onBytes(saved.facts.bytes);
        continue;
      }

      if (batch.length > 0 && (isLarge(saved) || batch.length === batchVersionsMax || bytes >= batchBytesMax)) {
        yield batch;
        [batch, bytes] = [[], 0];
      }
      const pieces = counted(saved.content, (count) => {
        signal.throwIfAborted();
        onBytes(count);
      });
      if (isLarge(saved)) yield [{ ...saved, content: pieces }];
      else {
        // The result is undefined if the backup has only part of the content.
        const content = await readIntoMemory(pieces).catch(unlessDiscarded);
        if (content !== undefined) batch.push({ ...saved, content });
        bytes += saved.facts.bytes;
      }
    }
  } catch (cause) {
    if (!signal.aborted) yield batch;
    throw cause;
  }
  yield batch;
}

async function readIntoMemory(content: AsyncIterable<Uint8Array>): Promise<readonly Uint8Array[]> {
  const pieces: Uint8Array[] = [];
  for await (const piece of content) pieces.push(piece);
  return pieces;
}

/**
 * Compares a batch with the store, and repairs unreadable versions on the way. Returns the versions that are due, each
 * with the `ifVersion`, `keep` and replication factor with which to store it.
 *
 * `ifVersion` makes the write conditional. It is the number that the file's newest version in the store must have, or 0
 * if the file must not exist. So if a client changes the file during the restore, the store refuses the write.
 */
async function planBatch(pass: Pass, batch: readonly SavedVersion[]): Promise<readonly SavedVersion[]> {
  const { target, tally } = pass;
  // A file that continues from the previous batch keeps its state, and is not looked up again.
  const names = [...new Set(batch.map(({ file }) => file.name))].filter((name) => name !== pass.file?.name);
  const inStore = await fetchVersions(target, names);
  const files = new Map(pass.file && [[pass.file.name, pass.file]]);
  for (const [index, name] of names.entries()) {
    const stored = inStore[index] ?? [];
    files.set(name, { name, stored, unclaimed: unclaimedOf(stored), passed: 0, newest: stored.at(-1)?.version ?? 0 });
  }
  const unreadable = await repairBatch(pass, batch, files);

  const due: SavedVersion[] = [];
  for (const saved of batch) {
    const { name } = saved.file;
    if (pass.file?.name !== name) {
      endFile(pass);
      pass.file = files.get(name) as CurrentFile;
    }

    // Skip the version if it is not due (false), or if the backup has only part of its content (undefined).
    const isDue = await admitVersion(pass, pass.file, saved, unreadable.get(saved)).catch(unlessDiscarded);
    if (isDue !== true) continue;
    if (await skipIfBucketLost(pass, saved)) continue;
    if (name.startsWith(bucketPrefix)) pass.buckets.add(name.slice(bucketPrefix.length));

    // A put needs a majority of its replicas. If too few servers run for that, lower the factor to their number.
    const { replicas: wanted, version } = saved.facts;
    const replicas = target.serverCount > 0 && target.serverCount < writeQuorumOf(wanted) ? target.serverCount : wanted;
    if (replicas < wanted) tally.loweredFrom = Math.max(tally.loweredFrom ?? 0, wanted);
    // Do not lower the file's `keep`, because the store could then delete versions that the backup lacks.
    const keep = Math.max(saved.file.keep, pass.file.stored.at(-1)?.keep ?? 0);
    const file = { ...saved.file, keep, ifVersion: pass.file.newest };
    due.push({ ...saved, file, facts: { ...saved.facts, replicas } });
    pass.file.newest = version;
  }
  return due;
}

/**
 * Returns true if an S3 object must be left out, because the backup is corrupt and the bucket is neither being restored
 * nor in the store. Such a bucket is recorded in the tally.
 */
async function skipIfBucketLost({ corruption, buckets, target, tally }: Pass, { file, facts }: SavedVersion) {
  // `id` is the version id that S3 clients see, so a version without one is not an object.
  if (facts.id === undefined || corruption.gaps.length + corruption.versions.length === 0) return false;

  const bucket = file.name.slice(0, file.name.indexOf('/'));
  if (!buckets.has(bucket) && !tally.skippedBuckets.has(bucket)) {
    const newest = (await fetchVersions(target, [bucketPrefix + bucket]))[0]?.at(-1);
    (newest === undefined || newest.deleted === true ? tally.skippedBuckets : buckets).add(bucket);
  }
  return tally.skippedBuckets.has(bucket);
}

/**
 * Repairs the unreadable versions in the store for which this batch has the content, even in files with a conflict.
 * Returns a map from each backup version that was used to the stored version that it was meant to repair.
 */
async function repairBatch(pass: Pass, batch: readonly SavedVersion[], files: ReadonlyMap<string, CurrentFile>) {
  // `claim` picks the stored version that probably has the same content. `repairUnreadable` then checks its replicas.
  const pairs = batch.flatMap((saved) => {
    const file = files.get(saved.file.name) as CurrentFile;
    // Once all stored versions have matched, this version may be due. Do not use it for a repair then, because the
    // content of a large version can be read only once.
    const mayBeNew = file.passed === file.stored.length && !pass.tally.conflicts.has(file.name);
    const stored = mayBeNew || !isChosen(pass.choice, file.name) ? undefined : claim(file.unclaimed, saved);
    return stored === undefined ? [] : { saved, stored };
  });
  return new Map((await repairUnreadable(pass, pairs)).map(({ saved, stored }) => [saved, stored]));
}

/**
 * Compares the next version of a file with the store, and returns whether it is due. It also advances `file.passed`,
 * and records present versions, conflicts and skipped keys in the tally.
 *
 * A version is due only after the newest version in the store has matched. Suppose that the backup has the versions a,
 * b, c. A store with a, b gets c. A store with a, x has a conflict, and so does a store with only b, because it lacks
 * a. A store with a, b, c, x has a conflict too, which `endFile` detects.
 * @param unreadable the same version in the store, if `repairBatch` has found it unreadable
 * @throws Discarded if the backup has only part of the content
 */
async function admitVersion(
  pass: Pass,
  file: CurrentFile,
  saved: SavedVersion,
  unreadable?: StoredVersion,
): Promise<boolean> {
  const { choice, target, tally } = pass;
  const { name, stored } = file;
  // A file that is not chosen is a needed bucket, which is restored only if the store has no version of it.
  if (tally.conflicts.has(name) || (stored.length > 0 && !isChosen(choice, name))) return false;

  // While the store has unmatched versions, this version must be one of them. Nothing can be appended yet.
  if (file.passed < stored.length) {
    const index = await indexOfSame(pass, file, saved, unreadable);
    // The store drops a deletion marker that has become the oldest version, so its absence is not a conflict.
    const isDropped = saved.facts.deleted === true && saved.file.keep < keepsAll && file.passed === 0;
    if (index !== undefined) {
      file.passed = index + 1;
      if (unreadable === undefined) tally.found++;
      tally.hadFile ||= !name.startsWith(bucketPrefix);
    } else if (!isDropped) tally.conflicts.add(name);
    return false;
  }

  // From here on, the version is one that the store lacks.
  const mayBeRevoked = target.hadKeys && !choice.withKeys && !choice.names.includes(name);
  if (name.startsWith(keyPrefix) && (mayBeRevoked || choice.withoutKeys === true)) {
    tally.skippedKeys.add(name.slice(keyPrefix.length));
    return false;
  }

  const { version } = saved.facts;
  // A version that keeps its number cannot be appended after a version with the same or a higher number.
  const isBlocked = (await reserveNumber(pass, version)) && version <= file.newest;
  if (isBlocked) tally.conflicts.add(name);
  return !isBlocked;
}

/** Called after a file's last version in the backup. Records a conflict if the store has later versions. */
function endFile({ file, choice, tally }: Pass): void {
  if (file !== undefined && file.passed < file.stored.length && isChosen(choice, file.name)) {
    tally.conflicts.add(file.name);
  }
}

/**
 * Returns the index of the next version in `stored` that has the same content as a version in the backup, or undefined
 * if there is none. It consumes the content from the backup, unless a repair has already done so.
 * @throws Discarded if the backup has only part of the content
 */
async function indexOfSame(
  { target, signal }: Pass,
  { name, stored, passed: firstUnmatched }: CurrentFile,
  { facts, content }: SavedVersion,
  unreadable: StoredVersion | undefined,
) {
  const sha256 = unreadable?.sha256 ?? (await computeSha256(content));
  const isSame = async (one: StoredVersion): Promise<boolean> => {
    if (one.deleted === true || facts.deleted === true) return one.deleted === facts.deleted;
    // A bucket is an empty file with its settings in its attributes. `fetchVersions` omits those of all other files.
    if (one.attributes !== undefined) return isDeepStrictEqual(parseSettings(one), parseSettings(facts));
    if (one.bytes !== facts.bytes) return false;
    if (one.sha256 === sha256 || one.sha256 === facts.sha256) return true;
    if (one.parts !== true) return false;
    // An unreadable version cannot be downloaded for the comparison below.
    if ((await findUnreadable(target, [{ ...one, name }], signal))?.length === 1) return false;

    // For a version that was stored in parts, as by an S3 multipart upload, the store knows only a hash of the parts,
    // which depends on where the content was split. Download the version to compute the hash of its content.
    const read = { clients: [target.client], name, version: one.version, signal, onFound() {}, write: async () => {} };
    const downloaded = await fetchFile(read).catch((cause: GrpError) => {
      if (cause.code !== 'DFS_NOT_FOUND') throw cause;
    });
    return downloaded?.sha256 === sha256;
  };

  // Several versions can have the same content. If the store has a version with the same number and time, start the
  // search there, so that an earlier duplicate does not match in its place.
  let first = firstUnmatched;
  while ((stored[first]?.version ?? Infinity) < facts.version) first++;
  if (stored[first]?.version !== facts.version || stored[first]?.at !== facts.at) first = firstUnmatched;
  for (let index = first; index < stored.length; index++) {
    if (await isSame(stored[index] as StoredVersion)) return index;
  }
  return undefined;
}

/** Returns a bucket's settings, without the bookkeeping fields that can differ although the settings are the same. */
function parseSettings({ attributes = '{}' }: StoredVersion): object {
  const {
    createdAt: _createdAt,
    restored: _restored,
    suspended: _suspended,
    ...settings
  } = parseRecord(attributes) ?? {};
  return settings;
}

/**
 * Returns whether a version can keep its original number. If the number is not known to be usable yet, this first asks
 * the store to advance its position past that number and past the backup's position. It is called only for a version
 * that the store lacks, so that a restore with nothing to store changes nothing.
 */
async function reserveNumber(pass: Pass, version: number): Promise<boolean> {
  const { target, head, numbers } = pass;
  // A dry run must not change the store, so it assumes that the numbers can be kept.
  if (pass.dryRun !== true && numbers.problem === undefined && version > numbers.position) {
    pass.numbers = await advance(target, Math.max(version, head.position ?? 0));
  }

  if (pass.numbers.problem !== undefined) pass.tally.renumbered = pass.numbers.problem;
  return pass.numbers.problem === undefined;
}

/** Stores the versions that are due, and adds the outcome to the tally. */
async function storeBatch(pass: Pass, due: readonly SavedVersion[]): Promise<void> {
  const { target, tally, signal, dryRun = false } = pass;
  if (due.length === 0) return;

  const send = dryRun ? pretendToStore : pass.numbers.problem === undefined ? storeAsSaved : storeRenumbered;
  const done = await send(target, due, signal, pass.newNumbers).catch(unlessDiscarded);
  if (done === undefined) {
    // The backup has only part of the content. Only a large version can fail this late, and it is alone in its batch.
    // It was not stored, so the `ifVersion` of the file's next version must not refer to it.
    if (pass.file !== undefined) pass.file.newest = due[0]?.file.ifVersion ?? 0;
    return;
  }

  tally.put += done.stored;
  for (const name of done.refused) tally.conflicts.add(name);
  if (dryRun || !isWhole(pass.choice)) for (const { file } of due) tally.restored.add(file.name);
}

/** Replaces the upload in a dry run. It reads large versions, to find out whether the backup has all their content. */
const pretendToStore: typeof storeAsSaved = async (_target, versions) => {
  for (const { content } of versions.filter(isLarge)) await computeSha256(content);
  return { stored: versions.length, refused: [] };
};
