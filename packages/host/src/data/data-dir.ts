import { createReadStream, lstatSync, realpathSync, statSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { dirname, join, relative, resolve } from 'node:path';
import { decodeText, GrpError, problemOf, shellWord, systemErrorCode, isRecord, type Logger } from '@grp/core';
import { checkOptions, checkValue, is, secret } from '@grp/core/edge';
import { nodeError } from '../errors.ts';
import { readWhole } from '../http/client.ts';
import { listGroups, listOwnVolumes, listVolumes } from './layout.ts';
import { tooOpenMode } from './permissions.ts';

/**
 * Replaces the content of a file. A reader sees the old or the new text, never a part of it, even after a power
 * failure.
 * @param options.mode permission bits of the new file (default 0o600)
 */
export async function writeAtomically(file: string, text: string, options: { mode?: number } = {}): Promise<void> {
  checkValue('writeAtomically', 'file', file, is.name);
  checkValue('writeAtomically', 'text', text, secret(is.either(is.string, is.bytes)));
  const { mode = 0o600 } = checkOptions('writeAtomically', options, {
    mode: is.either(
      is.whole({ max: 0xffff_ffff }),
      is.such('octal digits', (value) => typeof value === 'string' && /^[0-7]+$/.test(value)),
    ),
  });
  await (await import('@grp/storage/internal')).replaceFile(file, text, mode);
}

/**
 * Reads a text file of at most `bytesMax` bytes; undefined if it does not exist.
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

/** Like `readText`, for a file that only nodes write. Empty: it is so corrupt that it is no text any more. */
export async function readOwnText(file: string, bytesMax: number): Promise<string | undefined> {
  try {
    return await readText(file, bytesMax);
  } catch (cause) {
    if (cause instanceof GrpError && cause.code === 'TEXT_ENCODING') return '';
    throw cause;
  }
}

/**
 * Like `readText`, for a file that only its owner may be able to read or write.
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

/** For `catch`: says that this file cannot be read, and why. A GrpError says so already. */
export function unreadable(file: string): (cause: unknown) => never {
  return (cause) => {
    if (cause instanceof GrpError) throw cause;
    throw nodeError('NODE_FILE_UNREADABLE', { context: { file, problem: problemOf(cause) }, cause });
  };
}

/** A directory that belongs to this process until `release`. */
export interface DataDir {
  readonly folder: string;
  /** The paths of the links and mount points in it that hold data. */
  readonly volumes?: readonly string[];
  /** The path of a file in it. */
  file(name: string): string;
  /** Releases the directory. Further calls do nothing. */
  release(): Promise<void>;
}

/**
 * Creates the directory if necessary (mode 0700), locks it and its volumes, and completes an interrupted command.
 * @param contentFolders see `contentFoldersOf`
 * @throws GrpError NODE_DATA_DIR_LOCKED, NODE_DATA_DIR_UNUSABLE, NODE_DATA_FORBIDDEN, DISK_SHARED, DISK_LINK_DANGLING,
 * DISK_NOT_MOUNTED
 */
export async function openDataDir(
  path: string,
  contentFolders: readonly string[] = [],
  logger?: Logger,
): Promise<DataDir> {
  const folder = resolve(path);
  const { lockFolder } = await import('@grp/storage/node');
  const { checkMounts, claimVolumes, finishMoves } = await import('@grp/storage/internal');
  const unlock = await lockFolder(folder, 'lock').catch(unusable(folder));

  let unlockVolumes = async (): Promise<void> => {};
  const release = (): Promise<void> => unlockVolumes().finally(unlock);
  try {
    await checkMounts(folder, await listVolumes(folder, contentFolders), logger);
    const volumes = await listOwnVolumes(folder, contentFolders);
    unlockVolumes = await claimVolumes(folder, volumes);
    await finishMoves(folder);
    return { folder, volumes, file: (name) => join(folder, name), release };
  } catch (cause) {
    await release();
    return unusable(folder)(cause);
  }
}

/** `listGroups` for a directory that is not open. @throws GrpError as `openDataDir` */
export function groupsIn(path: string): Promise<readonly string[]> {
  return listGroups(path).catch(unusable(resolve(path)));
}

const volumeCodes: readonly string[] = ['DISK_SHARED', 'DISK_LINK_DANGLING', 'DISK_NOT_MOUNTED'];

/** For `catch`: says why this data directory cannot be used. */
function unusable(folder: string): (cause: unknown) => never {
  return (cause) => {
    if (cause instanceof GrpError && volumeCodes.includes(cause.code)) throw cause;
    if (cause instanceof GrpError && cause.code === 'DISK_LOCKED') {
      throw nodeError('NODE_DATA_DIR_LOCKED', { context: cause.context, hint: cause.hint, cause });
    }
    const first = cause instanceof GrpError ? (cause.cause ?? cause) : cause;
    const context = { folder, problem: problemOf(first) };
    const hint = isFull(first) ? fullHint : undefined;
    throw forbiddenIn(folder, cause) ?? nodeError('NODE_DATA_DIR_UNUSABLE', { context, cause, hint });
  };
}

const fullHint = 'Free some space on this disk, or enlarge it, and start again. Delete none of the files of the node.';

const readOnlyHint =
  'Mount it for writing. In a systemd unit, name the data directory and the targets of its links in ReadWritePaths=.';

export function isFull(cause: unknown): boolean {
  return ['ENOSPC', 'EDQUOT'].includes(systemErrorCode(cause) ?? '');
}

/**
 * Like `openDataDir`, for a command that changes the data of a stopped node. Nodes usually run as a user of their own, and
 * could not read files of root. So if root runs the command, the whole process acts as the owner of the directory until
 * `release`. Load all modules before, because this user may not be able to read them.
 */
export async function openDataDirAsOwner(path: string, contentFolders: readonly string[] = []): Promise<DataDir> {
  const beRoot = await becomeOwner(resolve(path));
  try {
    const dataDir = await openDataDir(path, contentFolders);
    return { ...dataDir, release: () => dataDir.release().finally(beRoot) };
  } catch (cause) {
    beRoot();
    throw cause;
  }
}

/** Returns the function that makes the process root again. */
async function becomeOwner(folder: string): Promise<() => void> {
  const nothing = (): void => {};
  if (process.geteuid?.() !== 0) return nothing;
  const { uid, gid } = await readOwner(folder);
  const group = process.getegid?.() ?? 0;
  const beRoot = (): void => {
    process.seteuid?.(0);
    process.setegid?.(group);
  };
  if (uid === 0) return nothing;
  try {
    process.setegid?.(gid);
    process.seteuid?.(uid);
  } catch {
    beRoot(); // a container can forbid this
  }
  return beRoot;
}

/** A directory that does not exist yet will belong to the owner of the one above it. */
async function readOwner(folder: string): Promise<{ readonly uid: number; readonly gid: number }> {
  try {
    return await stat(folder);
  } catch (cause) {
    if (systemErrorCode(cause) !== 'ENOENT' || dirname(folder) === folder) throw cause;
    return readOwner(dirname(folder));
  }
}

/**
 * The error if the system has forbidden this process to use a file in its data directory, for example because root has
 * written it, or because its disk is read-only. Undefined: `cause` is another error.
 */
export function forbiddenIn(folder: string | undefined, cause: unknown): GrpError | undefined {
  const user = process.geteuid?.();
  if (folder === undefined || user === undefined) return undefined;
  if (isRecord(cause) && cause['code'] === 'EROFS') {
    const { path = folder } = cause as Partial<NodeJS.ErrnoException>;
    const context = { folder, problem: `${path} is on a read-only file system` };
    return nodeError('NODE_DATA_DIR_UNUSABLE', { context, hint: readOnlyHint, cause });
  }
  // Under Jest, the errors of Node.js are no instances of `Error`.
  for (let error = cause; isRecord(error); error = error['cause']) {
    const { code, path } = error as Partial<NodeJS.ErrnoException>;
    if ((code !== 'EACCES' && code !== 'EPERM') || path === undefined) continue;
    const found = nearest(resolve(path));
    if (relative(resolve(folder), resolve(path)).startsWith('..') || found === undefined) continue;
    const { file, uid } = found;
    const owner = uid === 0 ? 'root' : `user ${uid}`;
    const target = shellWord(treeOf(file, resolve(folder)));
    const command =
      uid === user ? `chmod -R u+rwX ${target}` : `sudo chown -R ${user}:${process.getegid?.()} ${target}`;
    return nodeError('NODE_DATA_FORBIDDEN', { context: { file, owner, user }, hint: `Run: ${command}`, cause });
  }
  return undefined;
}

/** The directory from which `chown -R`, which follows no links, reaches a file of a data directory. */
function treeOf(file: string, folder: string): string {
  for (let path = file; path.length >= folder.length && path !== dirname(path); path = dirname(path)) {
    if (lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true) return realpathSync(path);
  }
  return folder;
}

/** The file, or the directory above it that hides it. */
function nearest(file: string): { readonly file: string; readonly uid: number } | undefined {
  try {
    return { file, uid: statSync(file).uid };
  } catch {
    return dirname(file) === file ? undefined : nearest(dirname(file));
  }
}
