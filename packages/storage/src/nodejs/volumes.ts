// Handles data directories that span several disks. A "volume" is a directory inside a data directory that is a
// symbolic link or a mount point. For example, an operator may put `dfs` on a large disk and `raft` on a fast one.
//
// Volumes need three precautions:
// - A volume must stay in place, and its data must stay on its file system. When a recovery "sets data aside" (keeps
//   the old files instead of deleting them), the files of `dfs` move to `dfs/grp.set-aside`, and the data directory
//   gets a link to them. See `keptPlace`.
// - Two data directories must not share a volume, as they would after a copy that preserves links. See `claimVolumes`.
// - A server must not mistake an unmounted disk for an empty one. See `refuseMissingMounts`.
import { lstat, readdir, readFile, readlink, realpath, stat, symlink } from 'node:fs/promises';
import { dirname, join, relative, sep } from 'node:path';
import { defineErrors } from '@grp/core';
import { parseRecord, systemErrorCode, unlessMissing } from '@grp/core/internal';
import { isDiskFull } from './disk-errors.ts';
import { lockByKernel } from './kernel-lock.ts';
import { makeFolder, syncFolder } from './open-files.ts';
import { replaceFile } from './replace-file.ts';

/** The directory in a volume that holds the data that was set aside. */
export const keptName = 'grp.set-aside';
/** The directory in a volume where a restore or recovery writes new data before moving it into place. */
export const volumeDraftName = 'grp.draft';
/** The file in a volume that names the data directory to which the volume belongs. */
const ownerName = 'grp.owner';
/** The file in a data directory that lists its mount points. */
const mountsName = 'grp.mounts';

/**
 * grp's own bookkeeping files: the four above, the lock of a volume, the journal of moves.ts, and `disk-check`, with
 * which a server tests its disk.
 */
const grpNames = /^disk-check$|^grp\.(?:set-aside|draft|owner|lock|moves|mounts)(?:\.|$)/;
const systemNames =
  /^(?:lost\+found|\.DS_Store|\.fseventsd|\.Spotlight-V100|\.Trash(?:es|-\d+)|\.snapshots?|\.zfs|@eaDir|\$RECYCLE\.BIN|System Volume Information)$/;

/** Whether a directory entry is used for bookkeeping, by grp (`grp.owner`) or by the system (`lost+found`). */
export function isReservedName(name: string): boolean {
  return grpNames.test(name) || systemNames.test(name);
}

/** Returns the sorted entries of a directory, without reserved names. A missing directory has no entries. */
export async function dataNames(folder: string): Promise<readonly string[]> {
  const names = (await readdir(folder).catch(unlessMissing)) ?? [];
  return names.filter((name) => !isReservedName(name)).toSorted();
}

/**
 * Returns the names of the write-ahead log's files in `folder`. If the folder is a volume, it may also hold unrelated
 * files.
 */
export async function logFiles(folder: string): Promise<readonly string[]> {
  const pattern = /^(?:state|lost-end|\d{12}\.(?:seg|spare)|\d{16}-\d+\.snapshot(?:[.\d]*\.tmp)?)$/;
  return (await dataNames(folder)).filter((name) => pattern.test(name));
}

/**
 * Whether a path is a directory or a link to one. Throws for a dangling link, which may point to an unmounted disk.
 * @throws GrpError DISK_LINK_DANGLING
 */
export async function isFolder(path: string): Promise<boolean> {
  try {
    return (await stat(path)).isDirectory();
  } catch (cause) {
    if (systemErrorCode(cause) !== 'ENOTDIR') unlessMissing(cause); // rethrows unless the path is missing
    const target = await readlink(path).catch(() => undefined);
    if (target === undefined) return false;
    throw volumeError('DISK_LINK_DANGLING', { context: { path, target }, cause });
  }
}

/** Whether a directory is a link or a mount point. @throws GrpError DISK_LINK_DANGLING */
export async function isVolume(path: string): Promise<boolean> {
  if (!(await isFolder(path))) return false;
  return (await lstat(path)).isSymbolicLink() || isMounted(path);
}

/** Whether a path is a mount point, or a link to one. @throws GrpError DISK_LINK_DANGLING */
async function isMounted(path: string): Promise<boolean> {
  if (!(await isFolder(path))) return false;
  const real = await realpath(path);
  const [own, parent] = await Promise.all([stat(real), stat(dirname(real))]);
  return own.dev !== parent.dev || (await mountPoints()).includes(real);
}

/**
 * Returns the mount points that Linux lists, see proc_pid_mountinfo(5). Comparing devices is not enough to detect a
 * mount: a bind mount can have the same device as its parent, yet a rename cannot cross it.
 */
async function mountPoints(): Promise<readonly string[]> {
  const table = await readFile('/proc/self/mountinfo', 'utf8').catch(() => '');
  const unescaped = (_: string, octal: string): string => String.fromCodePoint(Number.parseInt(octal, 8));
  // The fifth field is the mount point. It has octal escapes, such as `\040` for a space.
  return table.split('\n').map((line) => (line.split(' ')[4] ?? '').replaceAll(/\\([0-7]{3})/g, unescaped));
}

/** Whether `path` is `folder` or lies below it. Compares only the names, without resolving links. */
export function isWithin(path: string, folder: string): boolean {
  return join(path, sep).startsWith(join(folder, sep));
}

/**
 * Prepares a place for setting the data of `from` aside, and returns the path to rename or hard-link the data to.
 *
 * That path is normally `wanted`. Renames and hard links cannot cross file systems, though. So if there is a volume
 * between the two paths, the result is on the same disk as `from`, and `wanted` becomes a symbolic link to it. For
 * example, if `dfs` is a volume, `set-aside/TIME/dfs` becomes a link to `dfs/grp.set-aside/TIME/dfs`.
 * @param wanted an absolute path below `set-aside` in the data directory that contains `from`
 */
export async function keptPlace(from: string, wanted: string): Promise<string> {
  // Walk up from `from` until `root` is the data directory, and remember the innermost volume on the way.
  let [root, volume]: [string, string | undefined] = [from, undefined];
  for (; !isWithin(wanted, root); root = dirname(root)) volume ??= (await isVolume(root)) ? root : undefined;
  const setAside = join(root, 'set-aside');
  // If `set-aside` is itself a volume, data from the data directory's own disk cannot move there either.
  if (await isVolume(setAside)) volume ??= root;

  await makeFolder(dirname(wanted));
  if (volume === undefined) return wanted;

  const below = join(keptName, relative(setAside, wanted));
  await makeFolder(dirname(join(volume, below)));
  await symlink(join(await realpath(volume), below), wanted, 'junction').catch((cause: unknown) => {
    // The link already exists if an interrupted command is being run again.
    if (systemErrorCode(cause) !== 'EEXIST') throw cause;
  });
  await syncFolder(dirname(wanted));
  return join(volume, below);
}

/**
 * Locks the volumes of a data directory, and records the directory as their owner. Resolves with a function that
 * unlocks them. The data directory's own lock is not enough, because a copy of the directory has a separate lock but
 * links to the same volumes.
 * @throws GrpError DISK_SHARED
 */
export async function claimVolumes(dataDir: string, volumes: readonly string[]): Promise<() => Promise<void>> {
  // Several links can lead to the same directory, which must be locked only once.
  const byInode = new Map<string | undefined, string>();
  for (const volume of volumes) {
    await refuseOtherOwner(dataDir, volume);
    byInode.set(await inodeOf(volume), volume);
  }

  const releases: (() => Promise<void>)[] = [];
  const release = async (): Promise<void> => void (await Promise.all(releases.splice(0).map((one) => one())));
  try {
    for (const path of byInode.values()) {
      const lock = await lockByKernel(join(path, 'grp.lock'));
      if (lock.state === 'busy') throw volumeError('DISK_SHARED', { context: { path, owner: 'of a running process' } });
      // The third state is `unsupported`. Only the owner file then protects the volume.
      if (lock.state === 'held') releases.push(lock.release);
    }
    for (const volume of byInode.values()) await recordOwner(dataDir, volume);
    return release;
  } catch (cause) {
    await release();
    throw cause;
  }
}

/**
 * Throws if the volume at `path` belongs to a different data directory. The recorded owner is ignored unless it still
 * exists and still leads to this volume, so a data directory that was moved can be opened.
 */
async function refuseOtherOwner(dataDir: string, path: string): Promise<void> {
  // `owner` is the path of a data directory, and `name` is the volume's path relative to it.
  const { owner, name } = parseRecord(await readOwner(path)) ?? {};
  if (typeof owner !== 'string' || typeof name !== 'string') return;

  const isOther = (await inodeOf(owner)) !== (await inodeOf(dataDir));
  if (isOther && (await inodeOf(join(owner, name))) === (await inodeOf(path))) {
    throw volumeError('DISK_SHARED', { context: { path, owner } });
  }
}

async function recordOwner(dataDir: string, volume: string): Promise<void> {
  const text = `${JSON.stringify({ owner: await realpath(dataDir), name: relative(dataDir, volume) })}\n`;
  if (text !== (await readOwner(volume))) await replaceUnlessFull(join(volume, ownerName), text);
}

async function replaceUnlessFull(file: string, text: string): Promise<void> {
  await replaceFile(file, text).catch((cause: unknown) => {
    // A full disk must not prevent the start. The running server reports it, and the next start retries the write.
    if (!isDiskFull(cause)) throw cause;
  });
}

async function readOwner(volume: string): Promise<string> {
  return (await readFile(join(volume, ownerName), 'utf8').catch(unlessMissing)) ?? '';
}

/**
 * Records the mount points that have data, for `refuseMissingMounts` at the next start. Call it after `claimVolumes`,
 * whose owner file counts as data. The caller must hold the directory's lock.
 */
export async function recordMounts(dataDir: string, volumes: readonly string[]): Promise<void> {
  const file = join(dataDir, mountsName);
  const recorded = await readMounts(file);
  const mounts: string[] = [];
  for (const name of new Set([...recorded, ...volumes.map((volume) => relative(dataDir, volume))])) {
    const path = join(dataDir, name);
    if ((await isMounted(path)) && (await mayHaveData(path))) mounts.push(name);
  }
  if (mounts.join('\n') !== recorded.join('\n')) await replaceUnlessFull(file, `${JSON.stringify({ mounts })}\n`);
}

/**
 * Throws if a mount point that had data at the last start has none now. This changes nothing, and needs no lock.
 *
 * It prevents a server from starting an empty log when its disk is merely not mounted. It would acknowledge writes
 * there, and mounting the disk later would hide them. Suppose that `raft` was a mount point at the last start:
 * - If it is now a plain directory without data, the disk is missing.
 * - If it is now a plain directory with data, the data was copied there, which is fine.
 * - If it is now an empty mount, it may be a container's volume whose disk is missing on the host. A new disk looks
 *   the same, so the operator has to declare one by deleting the record.
 * @throws GrpError DISK_NOT_MOUNTED, DISK_LINK_DANGLING
 */
export async function refuseMissingMounts(dataDir: string): Promise<void> {
  const file = join(dataDir, mountsName);
  const missing: string[] = [];
  for (const name of await readMounts(file)) {
    const path = join(dataDir, name);
    if (!(await ((await isMounted(path)) ? mayHaveData : hasData)(path))) missing.push(path);
  }
  if (missing.length > 0) throw volumeError('DISK_NOT_MOUNTED', { context: { paths: missing.join(', '), file } });
}

/** Like `hasData`, but also true for a mount that this user cannot read, since it may belong to another program. */
function mayHaveData(mount: string): Promise<boolean> {
  return hasData(mount).catch(() => true);
}

async function readMounts(file: string): Promise<readonly string[]> {
  const { mounts } = parseRecord((await readFile(file, 'utf8').catch(unlessMissing)) ?? '') ?? {};
  return Array.isArray(mounts) ? mounts.filter((name) => typeof name === 'string') : [];
}

/**
 * Whether a directory contains data at any depth. Empty subdirectories are not data, because they may be mount points
 * themselves. The owner file is treated as data, because it is all that the copy of an unused volume contains.
 */
async function hasData(folder: string): Promise<boolean> {
  for (const entry of (await readdir(folder, { withFileTypes: true }).catch(unlessMissing)) ?? []) {
    if (entry.name === ownerName) return true;
    if (isReservedName(entry.name)) continue;
    if (!entry.isDirectory() || (await hasData(join(folder, entry.name)))) return true;
  }
  return false;
}

/** Returns the device and inode of a path, following links, or undefined if the path is missing or inaccessible. */
async function inodeOf(path: string): Promise<string | undefined> {
  const stats = await stat(path, { bigint: true }).catch(() => undefined);
  return stats && `${stats.dev}:${stats.ino}`;
}

/** The errors of links and mounts in a data directory. */
const volumeError = defineErrors({
  DISK_LINK_DANGLING: {
    kind: 'failure',
    message: '$path is a symbolic link to $target, which does not exist.',
    hint: 'Mount its disk, or correct the link. If its data is lost permanently, create that directory.',
  },
  DISK_NOT_MOUNTED: {
    kind: 'failure',
    message: 'There is no data at $paths, where a disk with data was mounted at the last start.',
    hint: 'Mount that disk; for a container, do so on its host. If the disk is lost permanently, declare a new one by deleting the file $file.',
  },
  DISK_SHARED: {
    kind: 'conflict',
    message: '$path is a symbolic link or mount point whose content belongs to the data directory $owner.',
    hint: 'Nothing was changed. Copy a data directory with the content of its links: cp -aL. If the other directory is no longer used, rename it.',
  },
});
