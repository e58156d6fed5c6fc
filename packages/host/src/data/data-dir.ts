// Opens the data directory of a node, and reads and writes small files, such as secrets.
//
// Only one process may use a data directory at a time. A node locks it with `openDataDir`. A command that changes the
// data of a stopped node, such as a restore, uses `openDataDirAsOwner`. Both also lock the directory's "volumes", which
// are subdirectories that are symbolic links or mount points (see layout.ts).
//
// The rest of the file turns the operating system's errors into errors that tell the operator what to do, such as which
// `chown` command repairs the permissions.
import { createReadStream, lstatSync, realpathSync, statSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { dirname, join, relative, resolve } from 'node:path';
import { GrpError } from '@grp/core';
import { problemOf, shellWord, systemErrorCode, isRecord } from '@grp/core/internal';
import { decodeText } from '@grp/core/internal/text';
import { nodeError } from '../errors.ts';
import { readWhole } from '../http/client.ts';
import { listGroups, listOwnVolumes, listVolumes } from './layout.ts';
import { tooOpenMode } from './permissions.ts';

/** Calls `replaceFile`, which is imported on demand, so that a node without a data directory does not load it. */
export async function writeAtomically(file: string, text: string): Promise<void> {
  await (await import('@grp/storage/internal/node')).replaceFile(file, text);
}

/**
 * Reads a text file. Returns undefined if it does not exist, and throws if it is longer than `bytesMax`.
 * @throws GrpError TEXT_ENCODING
 */
export async function readText(file: string, bytesMax: number): Promise<string | undefined> {
  try {
    const bytes = await readWhole(createReadStream(file), bytesMax);
    if (bytes === undefined) throw new Error(`it is longer than ${bytesMax} bytes`);
    return decodeText(bytes, file);
  } catch (cause) {
    if (systemErrorCode(cause) === 'ENOENT') return undefined;
    throw cause;
  }
}

/**
 * Like `readText`, for a file that the node has written itself. If the file is too corrupt to be decoded, it returns an
 * empty string, so that the caller can handle this like any other invalid content.
 */
export async function readOwnText(file: string, bytesMax: number): Promise<string | undefined> {
  try {
    return await readText(file, bytesMax);
  } catch (cause) {
    if (cause instanceof GrpError && cause.code === 'TEXT_ENCODING') return '';
    throw cause;
  }
}

/**
 * Reads a text file that contains a secret. Throws if the file is missing, or if anyone but its owner has access to it.
 * @throws GrpError NODE_FILE_UNREADABLE, NODE_FILE_PERMISSIONS
 */
export async function readSecret(file: string, bytesMax = 65_536): Promise<string> {
  const mode = tooOpenMode(await stat(file).catch(unreadable(file)));
  if (mode !== undefined) throw nodeError('NODE_FILE_PERMISSIONS', { context: { file, mode: mode.padStart(4, '0') } });

  const text = await readText(file, bytesMax).catch(unreadable(file));
  if (text === undefined) {
    throw nodeError('NODE_FILE_UNREADABLE', { context: { file, problem: 'there is no such file' } });
  }
  return text;
}

/** Returns a `catch` handler that rethrows an error as NODE_FILE_UNREADABLE. A `GrpError` is rethrown unchanged. */
export function unreadable(file: string): (cause: unknown) => never {
  return (cause) => {
    if (cause instanceof GrpError) throw cause;
    throw nodeError('NODE_FILE_UNREADABLE', { context: { file, problem: problemOf(cause) }, cause });
  };
}

/** A data directory that this process has locked until it calls `release`. */
export interface DataDir {
  readonly folder: string;
  /** The paths of the volumes that are locked together with the directory. */
  readonly volumes?: readonly string[];
  /** Returns the path of a file in the directory. */
  file(name: string): string;
  /** Unlocks the directory and its volumes. Further calls do nothing. */
  release(): Promise<void>;
}

/**
 * Creates the directory if necessary (mode 0700), and locks it and its volumes. If a command such as a restore crashed
 * while it was moving files, this completes the moves.
 * @param contentFolders the subdirectories in which the node's services ("roles"), such as the file store, keep data
 *   outside their Raft logs, from `contentFoldersOf`
 * @throws GrpError NODE_DATA_DIR_LOCKED, NODE_DATA_DIR_UNUSABLE, NODE_DATA_FORBIDDEN, DISK_SHARED, DISK_LINK_DANGLING,
 * DISK_NOT_MOUNTED
 */
export async function openDataDir(path: string, contentFolders: readonly string[] = []): Promise<DataDir> {
  const folder = resolve(path);
  const { lockFolder } = await import('@grp/storage/internal/node');
  const { claimVolumes, finishMoves, recordMounts, refuseMissingMounts } = await import('@grp/storage/internal/node');
  const unlock = await lockFolder(folder, 'lock').catch(unusable(folder));

  let unlockVolumes = async (): Promise<void> => {};
  const release = (): Promise<void> => unlockVolumes().finally(unlock);
  try {
    // Refuse to start if a volume's disk is no longer mounted. Then lock the volumes too, because a copy of the data
    // directory has a separate lock but links to the same volumes.
    await refuseMissingMounts(folder);
    const volumes = await listOwnVolumes(folder, contentFolders);
    unlockVolumes = await claimVolumes(folder, volumes);
    await recordMounts(folder, await listVolumes(folder, contentFolders));
    await finishMoves(folder);
    return { folder, volumes, file: (name) => join(folder, name), release };
  } catch (cause) {
    await release();
    return unusable(folder)(cause);
  }
}

/**
 * Lists the Raft groups in a data directory without locking it.
 * @throws GrpError NODE_DATA_DIR_UNUSABLE, NODE_DATA_FORBIDDEN, DISK_LINK_DANGLING
 */
export function groupsIn(path: string): Promise<readonly string[]> {
  return listGroups(path).catch(unusable(resolve(path)));
}

/** The errors about volumes. They already tell the operator what to do, so they are passed on unchanged. */
const volumeCodes: readonly string[] = ['DISK_SHARED', 'DISK_LINK_DANGLING', 'DISK_NOT_MOUNTED'];

/** Returns a `catch` handler that throws a `GrpError` saying why this data directory cannot be used. */
function unusable(folder: string): (cause: unknown) => never {
  return (cause) => {
    if (cause instanceof GrpError && volumeCodes.includes(cause.code)) throw cause;
    if (cause instanceof GrpError && cause.code === 'DISK_LOCKED') {
      throw nodeError('NODE_DATA_DIR_LOCKED', { context: cause.context, hint: cause.hint, cause });
    }
    const underlying = cause instanceof GrpError ? (cause.cause ?? cause) : cause;
    const context = { folder, problem: problemOf(underlying) };
    const hint = isFull(underlying) ? fullHint : undefined;
    throw forbiddenIn(folder, cause) ?? nodeError('NODE_DATA_DIR_UNUSABLE', { context, cause, hint });
  };
}

const fullHint = 'Free some space on this disk, or enlarge it, and start again. Delete none of the files of the node.';

const readOnlyHint =
  'Mount it for writing. In a systemd unit, name the data directory and the targets of its links in ReadWritePaths=.';

/** Whether an error means that the disk is full or the user's quota is used up. */
export function isFull(cause: unknown): boolean {
  return ['ENOSPC', 'EDQUOT'].includes(systemErrorCode(cause) ?? '');
}

/**
 * Like `openDataDir`, for a command that changes the data of a stopped node.
 *
 * A node usually runs as a dedicated user, who could not read files that root has created. So if root runs the command,
 * the whole process acts as the directory's owner until `release`. Load all modules before calling this, because that
 * user may not be allowed to read them.
 */
export async function openDataDirAsOwner(path: string, contentFolders: readonly string[] = []): Promise<DataDir> {
  const restoreRoot = await becomeOwner(resolve(path));
  try {
    const dataDir = await openDataDir(path, contentFolders);
    return { ...dataDir, release: () => dataDir.release().finally(restoreRoot) };
  } catch (cause) {
    restoreRoot();
    throw cause;
  }
}

/**
 * If the process runs as root, switches its effective user and group to those that own `folder`. Returns a function
 * that switches back.
 */
async function becomeOwner(folder: string): Promise<() => void> {
  const nothing = (): void => {};
  if (process.geteuid?.() !== 0) return nothing;
  const { uid, gid } = await readOwner(folder);
  const originalGid = process.getegid?.() ?? 0;
  const restoreRoot = (): void => {
    process.seteuid?.(0);
    process.setegid?.(originalGid);
  };
  if (uid === 0) return nothing;
  try {
    process.setegid?.(gid);
    process.seteuid?.(uid);
  } catch {
    // A container may forbid the switch. In that case, continue as root.
    restoreRoot();
  }
  return restoreRoot;
}

/** Returns the owner of a directory. If it does not exist yet, returns the owner of its nearest existing ancestor. */
async function readOwner(folder: string): Promise<{ readonly uid: number; readonly gid: number }> {
  try {
    return await stat(folder);
  } catch (cause) {
    if (systemErrorCode(cause) !== 'ENOENT' || dirname(folder) === folder) throw cause;
    return readOwner(dirname(folder));
  }
}

/**
 * If `cause` means that the process was denied access to its data directory, returns an error whose hint says how to
 * fix that. This happens, for example, if root has created one of the files, or if the disk is read-only. Returns
 * undefined for any other error.
 */
export function forbiddenIn(folder: string | undefined, cause: unknown): GrpError | undefined {
  const user = process.geteuid?.();
  if (folder === undefined || user === undefined) return undefined;
  if (isRecord(cause) && cause['code'] === 'EROFS') {
    const { path = folder } = cause as Partial<NodeJS.ErrnoException>;
    const context = { folder, problem: `${path} is on a read-only file system` };
    return nodeError('NODE_DATA_DIR_UNUSABLE', { context, hint: readOnlyHint, cause });
  }

  // Search the chain of causes for a permission error on a path inside the data directory. This uses `isRecord` because
  // under Jest, the errors of Node.js fail `instanceof Error`.
  for (let error = cause; isRecord(error); error = error['cause']) {
    const { code, path } = error as Partial<NodeJS.ErrnoException>;
    if ((code !== 'EACCES' && code !== 'EPERM') || path === undefined) continue;
    const obstacle = nearestVisible(resolve(path));
    if (relative(resolve(folder), resolve(path)).startsWith('..') || obstacle === undefined) continue;

    // If this user already owns the file, its mode is wrong. Otherwise, its owner is.
    const { file, uid } = obstacle;
    const owner = uid === 0 ? 'root' : `user ${uid}`;
    const target = shellWord(chownTargetOf(file, resolve(folder)));
    const command =
      uid === user ? `chmod -R u+rwX ${target}` : `sudo chown -R ${user}:${process.getegid?.()} ${target}`;
    return nodeError('NODE_DATA_FORBIDDEN', { context: { file, owner, user }, hint: `Run: ${command}`, cause });
  }
  return undefined;
}

/**
 * Returns the path on which `chown -R` must be run to reach `file`. That is normally the data directory. But `chown -R`
 * does not follow symbolic links, so if the path to the file contains any, it is the target of the innermost link.
 */
function chownTargetOf(file: string, folder: string): string {
  for (let path = file; path.length >= folder.length && path !== dirname(path); path = dirname(path)) {
    if (lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true) return realpathSync(path);
  }
  return folder;
}

/**
 * Returns `file` and its owner. If the file is missing or inaccessible, returns its nearest ancestor that this process
 * can see, because that directory's permissions are the likely obstacle.
 */
function nearestVisible(file: string): { readonly file: string; readonly uid: number } | undefined {
  try {
    return { file, uid: statSync(file).uid };
  } catch {
    return dirname(file) === file ? undefined : nearestVisible(dirname(file));
  }
}
