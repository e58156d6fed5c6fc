// A volume is a directory inside a data directory that is a symbolic link or a mount point.
//
// Invariant: a volume stays in place, and its data stays on its file system. Example: `dfs` is a large disk. To set its
// files aside, they move to `dfs/grp.set-aside`, and the data directory gets a link to them.
import { lstat, readdir, readFile, readlink, realpath, stat, symlink } from 'node:fs/promises';
import { dirname, join, relative, sep } from 'node:path';
import { defineErrors, parseRecord, systemErrorCode, unlessMissing, type Logger } from '@grp/core';
import { isDiskFull } from './folder-lock.ts';
import { lockByKernel } from './kernel-lock.ts';
import { makeFolder, syncFolder } from './open-files.ts';
import { replaceFile } from './replace-file.ts';

/** The directory in a volume for data that is set aside. */
export const keptName = 'grp.set-aside';
/** The directory in a volume for data that a restore or a recovery is writing. */
export const volumeDraftName = 'grp.draft';
const ownerName = 'grp.owner';
/** The file in a data directory that lists its mount points. */
const mountsName = 'grp.mounts';

const volumeNames = /^disk-check$|^grp\.(?:set-aside|draft|owner|lock|moves|mounts)(?:\.|$)/;
const systemNames =
  /^(?:lost\+found|\.DS_Store|\.fseventsd|\.Spotlight-V100|\.Trash(?:es|-\d+)|\.snapshots?|\.zfs|@eaDir|\$RECYCLE\.BIN|System Volume Information)$/;

/** Whether an entry of a directory belongs to the file system or to the volume itself, and so is no data. */
export function isReservedName(name: string): boolean {
  return volumeNames.test(name) || systemNames.test(name);
}

/** The entries of a directory without the reserved ones; none if it does not exist. */
export async function dataNames(folder: string): Promise<readonly string[]> {
  const names = (await readdir(folder).catch(unlessMissing)) ?? [];
  return names.filter((name) => !isReservedName(name)).toSorted();
}

/** The files of a log in its directory. On a volume, other files may lie beside them. */
export async function logFiles(folder: string): Promise<readonly string[]> {
  const pattern = /^(?:state|lost-end|\d{12}\.(?:seg|spare)|\d{16}-\d+\.snapshot(?:[.\d]*\.tmp)?)$/;
  return (await dataNames(folder)).filter((name) => pattern.test(name));
}

/** Whether a path leads to a directory, also through a link. @throws GrpError DISK_LINK_DANGLING */
export async function isFolder(path: string): Promise<boolean> {
  try {
    return (await stat(path)).isDirectory();
  } catch (cause) {
    if (systemErrorCode(cause) !== 'ENOTDIR') unlessMissing(cause);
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

/** A bind mount can have the device of its parent, but no rename crosses it. See proc_pid_mountinfo(5). */
async function mountPoints(): Promise<readonly string[]> {
  const table = await readFile('/proc/self/mountinfo', 'utf8').catch(() => '');
  const unescaped = (_: string, octal: string): string => String.fromCodePoint(Number.parseInt(octal, 8));
  return table.split('\n').map((line) => (line.split(' ')[4] ?? '').replaceAll(/\\([0-7]{3})/g, unescaped));
}

/** Whether `path` is `folder` or lies below it, by their names alone. */
export function isWithin(path: string, folder: string): boolean {
  return join(path, sep).startsWith(join(folder, sep));
}

/**
 * Returns the path to which the data of `from` can be renamed or hard-linked, so that it appears at `wanted`. If a volume
 * lies between the two, that path is on the disk of `from`, and `wanted` becomes a link to it.
 * @param wanted an absolute path below `set-aside` in the data directory of `from`
 */
export async function keptPlace(from: string, wanted: string): Promise<string> {
  let [root, volume]: [string, string | undefined] = [from, undefined];
  for (; !isWithin(wanted, root); root = dirname(root)) volume ??= (await isVolume(root)) ? root : undefined;
  const setAside = join(root, 'set-aside');
  if (await isVolume(setAside)) volume ??= root;

  await makeFolder(dirname(wanted));
  if (volume === undefined) return wanted;

  const below = join(keptName, relative(setAside, wanted));
  await makeFolder(dirname(join(volume, below)));
  await symlink(join(await realpath(volume), below), wanted, 'junction').catch((cause: unknown) => {
    if (systemErrorCode(cause) !== 'EEXIST') throw cause; // otherwise, an interrupted command is repeated
  });
  await syncFolder(dirname(wanted));
  return join(volume, below);
}

/**
 * Locks the volumes of a data directory, and records it as their owner. Resolves with the function that unlocks them.
 * A copy of a data directory has the same links as its original, so the lock at its top does not protect them.
 * @throws GrpError DISK_SHARED
 */
export async function claimVolumes(dataDir: string, volumes: readonly string[]): Promise<() => Promise<void>> {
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
      if (lock.state === 'held') releases.push(lock.release);
    }
    for (const volume of byInode.values()) await recordOwner(dataDir, volume);
    return release;
  } catch (cause) {
    await release();
    throw cause;
  }
}

/** The recorded owner counts while it exists and still leads to this volume. So a moved data directory opens. */
async function refuseOtherOwner(dataDir: string, path: string): Promise<void> {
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
    if (!isDiskFull(cause)) throw cause; // otherwise, the server reports its disk, and the next start tries again
  });
}

async function readOwner(volume: string): Promise<string> {
  return (await readFile(join(volume, ownerName), 'utf8').catch(unlessMissing)) ?? '';
}

/**
 * Compares the mounts of a locked data directory with those of its last start, and records them.
 *
 * Invariant: no server begins an empty log where a disk is only missing. Example: `raft` was a mount point, and is now an
 * empty directory. Writes would be acknowledged there, and the mount would hide them later. A directory with data is a copy,
 * so it opens. So does an empty mount: it may be a new disk, or the volume of a container whose host lacks the disk.
 * @throws GrpError DISK_NOT_MOUNTED
 */
export async function checkMounts(dataDir: string, volumes: readonly string[], logger?: Logger): Promise<void> {
  await refuseMissingMounts(dataDir);
  const file = join(dataDir, mountsName);
  const recorded = await readMounts(file);
  const mounts: string[] = [];
  for (const name of new Set([...recorded, ...volumes.map((volume) => relative(dataDir, volume))])) {
    const path = join(dataDir, name);
    if (!(await isMounted(path))) continue;

    mounts.push(name);
    // A directory that this user may not read belongs to another program.
    if (recorded.includes(name) && !(await hasData(path).catch(() => true))) {
      const message = `The mount at ${path} was in use at the last start, and is empty now. Unless this is a new disk, stop the server and check the disk behind the mount. When that disk returns, it hides all writes from now on.`;
      logger?.log('warn', 'node.mount-empty', { path, message });
    }
  }
  if (mounts.join('\n') !== recorded.join('\n')) await replaceUnlessFull(file, `${JSON.stringify({ mounts })}\n`);
}

/** The part of `checkMounts` that needs no lock, and changes nothing. @throws GrpError DISK_NOT_MOUNTED, DISK_LINK_DANGLING */
export async function refuseMissingMounts(dataDir: string): Promise<void> {
  const file = join(dataDir, mountsName);
  const missing: string[] = [];
  for (const name of await readMounts(file)) {
    const path = join(dataDir, name);
    if (!(await isMounted(path)) && !(await hasData(path))) missing.push(path);
  }
  if (missing.length > 0) throw volumeError('DISK_NOT_MOUNTED', { context: { paths: missing.join(', '), file } });
}

async function readMounts(file: string): Promise<readonly string[]> {
  const { mounts } = parseRecord((await readFile(file, 'utf8').catch(unlessMissing)) ?? '') ?? {};
  return Array.isArray(mounts) ? mounts.filter((name) => typeof name === 'string') : [];
}

/** Empty directories are no data, because they may be further mount points. The copy of an unused disk has only its owner. */
async function hasData(folder: string): Promise<boolean> {
  for (const entry of (await readdir(folder, { withFileTypes: true }).catch(unlessMissing)) ?? []) {
    if (entry.name === ownerName) return true;
    if (isReservedName(entry.name)) continue;
    if (!entry.isDirectory() || (await hasData(join(folder, entry.name)))) return true;
  }
  return false;
}

/** Undefined: this process sees nothing at this path. */
async function inodeOf(path: string): Promise<string | undefined> {
  const found = await stat(path, { bigint: true }).catch(() => undefined);
  return found && `${found.dev}:${found.ino}`;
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
    message: 'No disk is mounted at $paths, unlike at the last start, and there is no data.',
    hint: 'Mount the disk. If it is lost permanently, mount an empty one, or delete the file $file.',
  },
  DISK_SHARED: {
    kind: 'conflict',
    message: '$path is a symbolic link or mount point whose content belongs to the data directory $owner.',
    hint: 'Nothing was changed. Copy a data directory with the content of its links: cp -aL. If the other directory is no longer used, rename it.',
  },
});
