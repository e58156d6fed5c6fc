// Decides which versions of a backup return to a running store.
import { stat } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import { parseRecord, type GrpError } from '@grp/core';
import type { Corruption, SavedVersion, StoreFacts } from '@grp/dfs/internal';
import { keepsAll, ownPrefix, writeQuorumOf } from '@grp/dfs/protocol';
import type { NodeClient } from '../../client/http-client.ts';
import { counted, openStoreBackup, computeSha256, unlessDiscarded } from './backup.ts';
import { fetchFile, unicodeVariants } from './files.ts';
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

export const keyPrefix = `${ownPrefix}key/`;
export const bucketPrefix = `${ownPrefix}bucket/`;

/** Versions up to this size are in memory, so that one request can store many. */
const smallBytesMax = 4_194_304;
const batchBytesMax = 8_388_608;
const batchVersionsMax = 1_000;

/** The part of a backup that returns. Without names, prefixes and buckets: all of it. */
interface Choice {
  readonly names: readonly string[];
  readonly prefixes: readonly string[];
  readonly buckets: readonly string[];
  /** S3 keys return, although the store may have revoked them. */
  readonly withKeys: boolean;
  /** No S3 key returns, also not into a new store. */
  readonly withoutKeys?: boolean;
}

const everything: Choice = { names: [], prefixes: [], buckets: [], withKeys: false };

/** Whether all files are chosen. */
export function isWhole({ names, prefixes, buckets }: Choice = everything): boolean {
  return names.length + prefixes.length + buckets.length === 0;
}

/** The names, prefixes and buckets of a choice that ask for this file. */
function askingFor({ names, prefixes, buckets }: Choice, name: string): readonly string[] {
  const formsOf = (typed: string) => [typed, ...unicodeVariants(typed)];
  return [
    ...names.filter((one) => formsOf(one).includes(name)),
    ...prefixes.filter((one) => !name.startsWith(ownPrefix) && formsOf(one).some((form) => name.startsWith(form))),
    ...buckets.filter((one) => name === bucketPrefix + one || name.startsWith(`${one}/`)),
  ];
}

function isChosen(choice: Choice, name: string): boolean {
  return isWhole(choice) || askingFor(choice, name).length > 0 || (choice.withKeys && name.startsWith(keyPrefix));
}

/** Whether this is the bucket of chosen files. If the store lacks it, it returns, because files in no bucket are open to all. */
function isNeededBucket({ names, prefixes }: Choice, name: string): boolean {
  if (!name.startsWith(bucketPrefix)) return false;
  const folder = `${name.slice(bucketPrefix.length)}/`;
  return (
    [...names, ...prefixes].some((one) => one.startsWith(folder)) || prefixes.some((one) => folder.startsWith(one))
  );
}

/** What to restore, and where. */
export interface StoreRestoreOptions {
  readonly path: string;
  readonly clients: readonly NodeClient[];
  readonly choice?: Choice;
  /** Changes nothing, and reports what a restore would do. */
  readonly dryRun?: boolean | undefined;
  readonly signal: AbortSignal;
  /** Called each time that the backup is read from its start. */
  readonly onHead: (facts: StoreFacts) => void;
  readonly onBytes: (bytes: number) => void;
}

/** What a restore has done, through all nodes that it has used. */
interface Tally extends Repairs {
  put: number;
  present: number;
  /** The files of the backup, without buckets and keys, and those of them that are chosen. */
  files: number;
  chosenFiles: number;
  /** The store had a file or a key of the backup, so it may be the backup's own store. */
  hadFile: boolean;
  /** Only for a dry run or a part, because a store can have millions of names. */
  readonly restored: Set<string>;
  readonly conflicts: Set<string>;
  readonly skippedKeys: Set<string>;
  readonly unmatched: Set<string>;
  /** Buckets that the backup has lost and the store lacks, so their objects were left out. */
  readonly skippedBuckets: Set<string>;
  /** The highest replication factor for which the store has too few servers. */
  loweredFrom?: number;
  /** Why the versions have new numbers. */
  renumbered?: string;
}

/** The file whose versions are being read. */
interface CurrentFile {
  readonly name: string;
  /** Its versions in the store before the restore, oldest first. */
  readonly stored: readonly StoredVersion[];
  readonly unclaimed: Unclaimed;
  /** So many of them, from the oldest one, have been passed. */
  passed: number;
  /** The number of its newest version, with those that the restore has sent. */
  newest: number;
}

/** One pass through the backup, with one node. */
interface Run extends StoreRestoreOptions {
  readonly choice: Choice;
  readonly head: StoreFacts;
  readonly corruption: Corruption;
  /** The buckets found so far, in the backup or the store. */
  readonly buckets: Set<string>;
  readonly target: Target;
  readonly tally: Tally;
  numbers: Numbers;
  file?: CurrentFile;
}

/**
 * Stores the chosen versions in a running store, and overwrites nothing. `present` versions were there before. Names in
 * `conflicts` have other versions in the store, and are not changed. The backup itself lacks the `missing` versions, and has
 * nothing for the `unmatched` names, prefixes and buckets. If a node fails, the next one continues.
 */
export async function restoreStore(options: StoreRestoreOptions) {
  const { path, clients, choice = everything, signal } = options;
  const unmatched = new Set([...choice.names, ...choice.prefixes, ...choice.buckets]);
  const tally: Tally = {
    put: 0,
    present: 0,
    files: 0,
    chosenFiles: 0,
    hadFile: false,
    repaired: [],
    unreadable: [],
    restored: new Set(),
    conflicts: new Set(),
    skippedKeys: new Set(),
    skippedBuckets: new Set(),
    unmatched,
  };
  let backup = await openStoreBackup(path);
  let hadKeys: boolean | undefined;
  let hasBegun = false;
  const canRepeat = await isFile(path);

  const restoreAt = async (client: NodeClient): Promise<void> => {
    const target = await targetAt(client, signal);
    if (hasBegun) {
      backup.close();
      backup = await openStoreBackup(path);
      if (options.dryRun === true) [tally.put, tally.repaired.length] = [0, 0];
      tally.unreadable = [];
      [tally.files, tally.chosenFiles] = [0, 0];
      tally.present = 0 - tally.put - tally.repaired.length; // this pass finds these in the store
    }
    hasBegun = true;
    hadKeys ??= target.hadKeys;

    const { head, corruption, versions } = backup;
    options.onHead(head);
    const sortsKeys = !hadKeys && isWhole(choice) && head.keysFirst !== true && canRepeat;
    const pass = { head, corruption, buckets: new Set<string>(), numbers: { position: 0 } };
    await restoreAll(
      { ...options, ...pass, choice, tally, target: { ...target, hadKeys } },
      sortsKeys ? withKeysFirst(versions, options) : versions,
    );
  };
  const movesOn = (cause: unknown): boolean => !signal.aborted && isNodeLost(cause) && (canRepeat || !hasBegun);
  await firstResponse(clients, restoreAt, movesOn).finally(() => backup.close());

  const { hadFile, ...counts } = tally;
  const { versions: corrupt, gaps } = chosenOf(backup.corruption, choice);
  const corruptNames = new Set(corrupt.map(({ name }) => name));
  for (const name of corruptNames) for (const typed of askingFor(choice, name)) unmatched.delete(typed);
  const wantsKeys = isWhole(choice) && choice.withoutKeys !== true;
  return {
    ...counts,
    // A store without the backup's files has hardly revoked its keys, and the clients of S3 need them.
    lacksKeys: wantsKeys && tally.skippedKeys.size > 0 && !(hadFile && tally.present + tally.repaired.length > 0),
    present: Math.max(0, tally.present),
    restored: [...tally.restored].filter((name) => !tally.conflicts.has(name)),
    // The store may have just the version that is corrupt here. Nobody must be advised to erase it.
    conflicts: [...tally.conflicts].filter((name) => !corruptNames.has(name)),
    corrupt,
    gaps: unmatched.size > 0 ? backup.corruption.gaps : gaps,
    skippedKeys: [...tally.skippedKeys],
    skippedBuckets: [...tally.skippedBuckets],
    unmatched: [...unmatched],
    missing: backup.missing.filter(({ name }) => isChosen(choice, name)),
  };
}

/** False for a pipe, which can be read only once. */
async function isFile(path: string): Promise<boolean> {
  return (await stat(path).catch(() => undefined))?.isFile() === true;
}

/** A gap can hide any file of a prefix or a bucket. Of a name that was found, it can hide only versions next to it. */
function chosenOf({ versions, gaps }: Corruption, choice: Choice): Corruption {
  const isOpen = choice.prefixes.length + choice.buckets.length > 0 || choice.withKeys;
  return {
    versions: versions.filter(({ name }) => isChosen(choice, name) || isNeededBucket(choice, name)),
    gaps: gaps.filter(
      (gap) => isOpen || mayHideBuckets(gap) || [gap.after, gap.before].some((name = '') => isChosen(choice, name)),
    ),
  };
}

/** Keys and buckets are at the start of a backup. */
export function mayHideBuckets({ after = ownPrefix }: Corruption['gaps'][number]): boolean {
  return after.startsWith(ownPrefix);
}

/**
 * Keys return only into a store that never had any. So a repeated restore would leave out those that the interrupted one has not
 * reached. To find them all first, this reads the backup twice.
 */
async function* withKeysFirst(
  versions: AsyncIterable<SavedVersion>,
  { path, signal }: StoreRestoreOptions,
): AsyncGenerator<SavedVersion> {
  const keys = new Set<string>();
  const ahead = await openStoreBackup(path);
  try {
    for await (const saved of ahead.versions) {
      if (signal.aborted) break;
      if (!saved.file.name.startsWith(keyPrefix)) continue;
      keys.add(saved.file.name);
      yield saved;
    }
  } catch {
    // The second pass reports the error, after the files before it.
  } finally {
    ahead.close();
  }

  signal.throwIfAborted();
  for await (const saved of versions) if (!keys.has(saved.file.name)) yield saved;
}

/** Reads and compares the next batch while the node stores the last one. */
async function restoreAll(run: Run, versions: AsyncIterable<SavedVersion>): Promise<void> {
  let storing = Promise.resolve();
  try {
    for await (const batch of readBatches(run, versions)) {
      const due = await findDue(run, batch);
      await storing;
      storing = store(run, due);
      storing.catch(() => {}); // thrown when its turn comes
      // The content of a large version comes directly from the backup.
      if (batch.some(isLarge)) await storing;
    }
    await storing;
    endFile(run);
  } finally {
    await storing.catch(() => {});
  }
}

function isLarge({ facts }: SavedVersion): boolean {
  return facts.bytes > smallBytesMax;
}

/** The chosen versions: many small ones, or one large one. If the backup is cut off, those before that place still come. */
async function* readBatches(run: Run, versions: AsyncIterable<SavedVersion>): AsyncGenerator<readonly SavedVersion[]> {
  const { choice, tally, signal, onBytes } = run;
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

      for (const typed of askingFor(choice, name)) tally.unmatched.delete(typed);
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
        const content = await gathered(pieces).catch(unlessDiscarded);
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

async function gathered(content: AsyncIterable<Uint8Array>): Promise<readonly Uint8Array[]> {
  const pieces: Uint8Array[] = [];
  for await (const piece of content) pieces.push(piece);
  return pieces;
}

/** The versions of a batch that must be stored, each with its condition and its replication factor. */
async function findDue(run: Run, batch: readonly SavedVersion[]): Promise<readonly SavedVersion[]> {
  const { target, tally } = run;
  const names = [...new Set(batch.map(({ file }) => file.name))].filter((name) => name !== run.file?.name);
  const found = await fetchVersions(target, names);
  const files = new Map(run.file && [[run.file.name, run.file]]);
  for (const [index, name] of names.entries()) {
    const stored = found[index] ?? [];
    files.set(name, { name, stored, unclaimed: unclaimedOf(stored), passed: 0, newest: stored.at(-1)?.version ?? 0 });
  }
  const unreadable = await repairBatch(run, batch, files);

  const due: SavedVersion[] = [];
  for (const saved of batch) {
    const { name } = saved.file;
    if (run.file?.name !== name) {
      endFile(run);
      run.file = files.get(name) as CurrentFile;
    }
    if ((await isDue(run, run.file, saved, unreadable.get(saved)).catch(unlessDiscarded)) !== true) continue;
    if (await lacksBucket(run, saved)) continue;
    if (name.startsWith(bucketPrefix)) run.buckets.add(name.slice(bucketPrefix.length));

    const { replicas: wanted, version } = saved.facts;
    const replicas = target.serverCount > 0 && target.serverCount < writeQuorumOf(wanted) ? target.serverCount : wanted;
    if (replicas < wanted) tally.loweredFrom = Math.max(tally.loweredFrom ?? 0, wanted);
    // A lower number than the store's would delete versions that the backup lacks.
    const keep = Math.max(saved.file.keep, run.file.stored.at(-1)?.keep ?? 0);
    const file = { ...saved.file, keep, ifVersion: run.file.newest };
    due.push({ ...saved, file, facts: { ...saved.facts, replicas } });
    run.file.newest = version;
  }
  return due;
}

/** Invariant: a corrupt place opens no object to all users, as a file in no bucket is. Only objects have an id. */
async function lacksBucket({ corruption, buckets, target, tally }: Run, { file, facts }: SavedVersion) {
  if (facts.id === undefined || corruption.gaps.length + corruption.versions.length === 0) return false;

  const bucket = file.name.slice(0, file.name.indexOf('/'));
  if (!buckets.has(bucket) && !tally.skippedBuckets.has(bucket)) {
    const newest = (await fetchVersions(target, [bucketPrefix + bucket]))[0]?.at(-1);
    (newest === undefined || newest.deleted === true ? tally.skippedBuckets : buckets).add(bucket);
  }
  return tally.skippedBuckets.has(bucket);
}

/** Repairs also the files that have a conflict. Returns the unreadable version for each saved one that was used for it. */
async function repairBatch(run: Run, batch: readonly SavedVersion[], files: ReadonlyMap<string, CurrentFile>) {
  const pairs = batch.flatMap((saved) => {
    const file = files.get(saved.file.name) as CurrentFile;
    // The content of a large version can be read only once, and a new version needs it.
    const mayBeNew = file.passed === file.stored.length && !run.tally.conflicts.has(file.name);
    const stored = mayBeNew || !isChosen(run.choice, file.name) ? undefined : claim(file.unclaimed, saved);
    return stored === undefined ? [] : { saved, stored };
  });
  return new Map((await repairUnreadable(run, pairs)).map(({ saved, stored }) => [saved, stored]));
}

/**
 * Whether a version must be stored. Invariant: a restore only continues a history that ends with a version of the backup. For
 * example, the backup has a, b, c. A store with a, b gets c. A store with a, x or with a, b, c, x has a conflict.
 * @param unreadable the same version in the store, if it had to be repaired
 * @throws Discarded
 */
async function isDue(run: Run, file: CurrentFile, saved: SavedVersion, unreadable?: StoredVersion): Promise<boolean> {
  const { choice, target, tally } = run;
  const { name, stored } = file;
  if (tally.conflicts.has(name) || (stored.length > 0 && !isChosen(choice, name))) return false;

  if (file.passed < stored.length) {
    const index = await indexOfSame(run, file, saved, unreadable);
    // The store drops a deletion marker that has become the oldest version.
    const isDropped = saved.facts.deleted === true && saved.file.keep < keepsAll && file.passed === 0;
    if (index !== undefined) {
      file.passed = index + 1;
      if (unreadable === undefined) tally.present++;
      tally.hadFile ||= !name.startsWith(bucketPrefix);
    } else if (!isDropped) tally.conflicts.add(name);
    return false;
  }

  const mayBeRevoked = target.hadKeys && !choice.withKeys && !choice.names.includes(name);
  if (name.startsWith(keyPrefix) && (mayBeRevoked || choice.withoutKeys === true)) {
    tally.skippedKeys.add(name.slice(keyPrefix.length));
    return false;
  }

  const { version } = saved.facts;
  const isBlocked = (await keepsNumber(run, version)) && version <= file.newest;
  if (isBlocked) tally.conflicts.add(name);
  return !isBlocked;
}

/** A file has a conflict if the store has a version after those of the backup. */
function endFile({ file, choice, tally }: Run): void {
  if (file !== undefined && file.passed < file.stored.length && isChosen(choice, file.name)) {
    tally.conflicts.add(file.name);
  }
}

/** The next version in the store that has the same content. Reads the content of `saved`. @throws Discarded */
async function indexOfSame(
  { target, signal }: Run,
  { name, stored, passed }: CurrentFile,
  { facts, content }: SavedVersion,
  unreadable: StoredVersion | undefined,
) {
  const sha256 = unreadable?.sha256 ?? (await computeSha256(content));
  const isSame = async (one: StoredVersion): Promise<boolean> => {
    if (one.deleted === true || facts.deleted === true) return one.deleted === facts.deleted;
    if (one.attributes !== undefined) return isDeepStrictEqual(parseSettings(one), parseSettings(facts));
    if (one.bytes !== facts.bytes) return false;
    if (one.sha256 === sha256 || one.sha256 === facts.sha256) return true;
    if (one.parts !== true) return false;
    if ((await findUnreadable(target, [{ ...one, name }], signal))?.length === 1) return false;

    // The store knows only a digest of the parts, which depends on where the content was cut.
    const read = { clients: [target.client], name, version: one.version, signal, onFound() {}, write: async () => {} };
    const found = await fetchFile(read).catch((cause: GrpError) => {
      if (cause.code !== 'DFS_NOT_FOUND') throw cause;
    });
    return found?.sha256 === sha256;
  };

  // Of several versions with equal content, the one with the same number counts.
  let first = passed;
  while ((stored[first]?.version ?? Infinity) < facts.version) first++;
  if (stored[first]?.version !== facts.version || stored[first]?.at !== facts.at) first = passed;
  for (let index = first; index < stored.length; index++) {
    if (await isSame(stored[index] as StoredVersion)) return index;
  }
  return undefined;
}

function parseSettings({ attributes = '{}' }: StoredVersion): object {
  const {
    createdAt: _createdAt,
    restored: _restored,
    suspended: _suspended,
    ...settings
  } = parseRecord(attributes) ?? {};
  return settings;
}

/** Moves the store's position before the first version that needs it. So a restore that stores nothing changes nothing. */
async function keepsNumber(run: Run, version: number): Promise<boolean> {
  const { target, head, numbers } = run;
  const mayAsk = run.dryRun !== true || target.isOlder;
  if (mayAsk && numbers.problem === undefined && version > numbers.position) {
    run.numbers = await advance(target, Math.max(version, head.position ?? 0), head.at);
  }

  if (run.numbers.problem !== undefined) run.tally.renumbered = run.numbers.problem;
  return run.numbers.problem === undefined;
}

async function store(run: Run, due: readonly SavedVersion[]): Promise<void> {
  const { target, tally, signal, dryRun = false } = run;
  if (due.length === 0) return;

  const send = dryRun ? readOnly : run.numbers.problem === undefined ? storeAsSaved : storeRenumbered;
  const done = await send(target, due, signal).catch(unlessDiscarded);
  if (done === undefined) {
    // Only a large version is discarded so late, and it is alone in its batch.
    if (run.file !== undefined) run.file.newest = due[0]?.file.ifVersion ?? 0;
    return;
  }

  tally.put += done.stored;
  for (const name of done.refused) tally.conflicts.add(name);
  if (dryRun || !isWhole(run.choice)) for (const { file } of due) tally.restored.add(file.name);
}

/** Finds out whether the backup has the content. */
const readOnly: typeof storeAsSaved = async (_target, versions) => {
  for (const { content } of versions.filter(isLarge)) await computeSha256(content);
  return { stored: versions.length, refused: [] };
};
