// Supports the commands that upload or download data, such as `dfs get`, `dfs put` and the backup commands. `transfer`
// runs such an operation, shows its progress and handles Ctrl-C. "The store" is grp's replicated file store (dfs).
//
// A download is written to a `Target`, which is a local file, a device or stdout. A failed download must not damage an
// existing file, so the data first goes to a temporary file in the same directory (the "draft"). When the download is
// complete, the draft is renamed over the file. If a rename is impossible, or would lose the file's owner or hard
// links, the draft is copied into the file instead. That copy is not atomic.
import { once } from 'node:events';
import { constants, createReadStream, createWriteStream, rmSync, type Stats } from 'node:fs';
import { access, chmod, lstat, open, readlink, realpath, rm, stat, type FileHandle } from 'node:fs/promises';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { GrpError, sanitizeText } from '@grp/core';
import { systemErrorCode, unlessMissing, problemOf } from '@grp/core/internal';
import { bytesText, timeText } from '@grp/host/api';
import { cliError } from './errors.ts';
import { type Progress, openProgress } from './output.ts';
import { setOnlyPrinting } from './pipes.ts';
import type { GrpCommand } from './base.ts';
import { parsePath } from './paths.ts';

/**
 * Writes bytes to stdout, and resolves when they have been handed to the operating system. The process exits if stdout
 * no longer accepts output.
 */
export async function writeToStdout(bytes: Uint8Array): Promise<void> {
  setOnlyPrinting(true);
  if (!process.stdout.write(bytes)) await once(process.stdout, 'drain');
  else if (process.stdout.writableLength > 0) await new Promise((resolve) => process.stdout.write('', resolve));
}

/**
 * Paths that refer to stdout. After a download to one of them, the command prints its result on stderr, so that the
 * result does not become part of the data.
 */
const stdoutNames: readonly string[] = ['/dev/stdout', '/dev/fd/1', '/proc/self/fd/1'];

function stdoutTarget(path: string): Target {
  const nothing = async (): Promise<void> => {};
  return { path, write: writeToStdout, finish: nothing, discard: nothing, discardNow() {} };
}

/** The destination of a download. */
export interface Target {
  /** The path of the final file. */
  readonly path: string;
  write(bytes: Uint8Array): Promise<void>;
  /**
   * Gives the file its final name. Call it once the content is known to be complete and correct.
   * @throws GrpError DFS_TARGET_UNWRITABLE
   */
  finish(): Promise<void>;
  /** Deletes the draft, if there is one. Idempotent. */
  discard(): Promise<void>;
  /** Like `discard`, but synchronous, for a process that is about to exit. */
  discardNow(): void;
}

interface TargetOptions {
  /**
   * Restricts the file to its owner, even if others could read the file that it replaces. This has no effect if the
   * draft has to be copied into another user's file.
   */
  readonly isPrivate?: boolean;
  /** The permissions of a new file, before the umask is applied (default: 0o666). */
  readonly newMode?: number;
  /**
   * False if the file's name comes from the file store instead of the user (default: true). A symbolic link with that
   * name is then refused, because it could lead out of the directory.
   */
  readonly isNameGiven?: boolean;
  /** Refuses to overwrite anything, including a file that appears during the download. */
  readonly isNew?: boolean;
}

/**
 * Opens the destination of a download. What happens depends on what is at the path:
 * - An existing file is replaced by `finish`, and keeps its owner, permissions and hard links.
 * - A symbolic link is followed.
 * - In a directory, the file is named after the last component of `name`. That file must not be a symbolic link.
 * - A device or a pipe is written directly, without a draft.
 * @param typed the local path, as the user typed it
 * @param name the file's name in the store
 * @throws GrpError DFS_TARGET_UNWRITABLE, DFS_TARGET_NAME
 */
export async function openTarget(typed: string, name: string, options: TargetOptions = {}): Promise<Target> {
  const { isPrivate, isNameGiven = true, isNew } = options;
  if (stdoutNames.includes(typed) && !isPrivate) return stdoutTarget(typed);

  const localPath = parsePath(typed);
  const isFolder = localPath.endsWith('/') || (await stat(localPath).catch(() => undefined))?.isDirectory() === true;
  const path = isFolder ? pathInDirectory(localPath, name) : resolve(localPath);
  try {
    if (isNew && (await lstat(path).catch(unlessMissing)) !== undefined) throw alreadyExists(path);
    if ((isFolder || !isNameGiven) && (await isLink(path))) throw new Error('it is a link');
    return await openPath(path, options);
  } catch (cause) {
    throw cause instanceof GrpError ? cause : unwritable(path, cause);
  }
}

/** Opens a device or a pipe directly. For a regular file, whether it exists or not, creates the draft. */
async function openPath(path: string, { isPrivate, newMode = 0o666, isNew = false }: TargetOptions): Promise<Target> {
  // Only a missing file is acceptable here. Other errors must fail the download. For example, the system may refuse to
  // follow another user's link in /tmp, and `followLinks` would bypass that protection.
  const existing = await stat(path).catch(unlessMissing);
  if (existing?.isDirectory() === true) throw Object.assign(new Error(), { code: 'EISDIR' });
  if (existing !== undefined && !existing.isFile()) return deviceTarget(path);
  if (existing !== undefined) await access(path, constants.W_OK);

  const file = await followLinks(path);
  const draft = join(dirname(file), `.grp-${process.pid}-${crypto.randomUUID().slice(0, 8)}.part`);
  const mode = (existing?.mode ?? newMode) & (isPrivate ? 0o600 : 0o777);
  // When replacing a file, keep the draft private until it has that file's owner and permissions. Otherwise, it could
  // be readable by users who cannot read the old file.
  const handle = await open(draft, 'wx', existing === undefined ? mode : 0o600);
  return fileTarget({ path, file, draft, handle, there: existing, mode, isNew });
}

/**
 * Follows symbolic links to the final path. Unlike `realpath`, it works if no file exists there yet. It needs no check
 * for loops, because the caller's `stat` fails on them.
 */
async function followLinks(path: string): Promise<string> {
  if (!(await isLink(path))) return path;
  const link = await readlink(path);
  return followLinks(parsePath(isAbsolute(link) ? link : `${await realpath(dirname(path))}/${link}`));
}

async function isLink(path: string): Promise<boolean> {
  return (await lstat(path).catch(() => undefined))?.isSymbolicLink() === true;
}

/**
 * Returns the path in `directory` for a file of the store. Only the last component of `name` is used, so that a
 * name cannot lead out of the directory.
 */
function pathInDirectory(directory: string, name: string): string {
  const last = name.split(/[/\\]/).at(-1) ?? '';
  // The last clause is for Windows, where a name such as `D:a` refers to another drive.
  if (last === '' || last === '.' || last === '..' || dirname(resolve(directory, last)) !== resolve(directory)) {
    throw cliError('DFS_TARGET_NAME', { context: { folder: directory, name } });
  }
  return resolve(directory, last);
}

/** An open draft, and the file that it will become. */
interface Replacement {
  readonly path: string;
  /** The same as `path`, but with symbolic links followed. */
  readonly file: string;
  readonly draft: string;
  readonly handle: FileHandle;
  /** The status of the existing file, or undefined if there is none. */
  readonly there: Stats | undefined;
  /** The permissions that the final file should have. */
  readonly mode: number;
  /** Refuses to overwrite a file that appears during the download. */
  readonly isNew: boolean;
}

/** Returns a target that writes to the draft, and puts the draft in the file's place when it is finished. */
function fileTarget(replacement: Replacement): Target {
  const { path, file, draft, handle } = replacement;
  let isFinishedOrDiscarded = false;
  return {
    path,
    write: (bytes) => writeAll(handle, bytes, path),
    async finish() {
      let isRenamed;
      try {
        const canRename = await adoptOwnerAndMode(replacement);
        await handle.sync();
        await handle.close();
        // A rename would overwrite a file that has appeared during the download. Claim the name with an exclusive
        // create first, which fails in that case.
        if (replacement.isNew) await (await open(path, 'wx')).close();
        isRenamed = canRename && (await tryRename(draft, file));
      } catch (cause) {
        throw systemErrorCode(cause) === 'EEXIST' ? alreadyExists(path) : unwritable(path, cause);
      }
      if (!isRenamed) await copyInto(replacement);
      isFinishedOrDiscarded = true;
    },
    async discard() {
      if (isFinishedOrDiscarded) return;
      isFinishedOrDiscarded = true;
      await handle.close().catch(() => {});
      await rm(draft, { force: true });
    },
    discardNow: () => rmSync(draft, { force: true }), // does nothing after the file has its final name
  };
}

/** Renames the draft over the file. Returns false if the file is busy, so that the caller has to copy instead. */
async function tryRename(draft: string, file: string): Promise<boolean> {
  try {
    await (await import('@grp/storage/internal/node')).renameFile(draft, file);
    return true;
  } catch (cause) {
    if (systemErrorCode(cause) !== 'EBUSY') throw cause;
    return false; // for example, a single file that is mounted into a container
  }
}

/**
 * Gives the draft the owner and permissions of the existing file. Returns false if the draft cannot take that file's
 * place, because the file has other hard links or its owner cannot be set.
 */
async function adoptOwnerAndMode({ there, mode, handle }: Replacement): Promise<boolean> {
  if (there === undefined) return true;
  if (there.nlink > 1) return false;
  const { uid, gid } = await handle.stat();
  try {
    if (uid !== there.uid || gid !== there.gid) await handle.chown(there.uid, there.gid);
  } catch {
    return false;
  }
  await handle.chmod(mode);
  return true;
}

/** Overwrites the file in place with the draft's content. This is the fallback when the draft cannot be renamed. */
async function copyInto({ path, file, draft, there, mode }: Replacement): Promise<void> {
  try {
    // If the file is ours, set its permissions before writing, so that others cannot open a private download.
    if (there !== undefined && there.uid === process.getuid?.() && (there.mode & 0o777) !== mode) {
      await chmod(file, mode);
    }
    await pipeline(createReadStream(draft), createWriteStream(file, { flush: true }));
    await rm(draft, { force: true });
  } catch (cause) {
    throw unwritable(path, cause, 'The file may be incomplete. Free some space, and run the command again.');
  }
}

async function deviceTarget(path: string): Promise<Target> {
  const handle = await open(path, 'w');
  const close = () => handle.close().catch(() => {});
  return { path, write: (bytes) => writeAll(handle, bytes, path), finish: close, discard: close, discardNow() {} };
}

async function writeAll(handle: FileHandle, bytes: Uint8Array, path: string): Promise<void> {
  try {
    for (let at = 0; at < bytes.length;) at += (await handle.write(bytes, at, bytes.length - at)).bytesWritten;
  } catch (cause) {
    throw unwritable(path, cause);
  }
}

function alreadyExists(file: string): Error {
  const hint = 'It is unchanged. To replace it, or to choose another name, add the path to write to.';
  return cliError('DFS_TARGET_UNWRITABLE', { context: { file, problem: 'it exists already' }, hint });
}

function unwritable(file: string, cause: unknown, hint?: string): Error {
  return cliError('DFS_TARGET_UNWRITABLE', { context: { file, problem: problemOf(cause) }, hint, cause });
}

/** Opens the destination of a backup, as a file that only its owner can read. The path `-` means stdout. */
export async function openBackupTarget(path: string): Promise<Target> {
  if (path === '-') return stdoutTarget(path);
  // A backup can contain password hashes and private messages.
  return openTarget(path, path, { isPrivate: true });
}

const drawMs = 100;
/** The rate is measured over this window, because older rates say little about the remaining time. */
const rateWindowMs = 3_000;
const barWidth = 20;

/** Shows the progress of a transfer, at most ten times a second. */
export class TransferProgress {
  readonly #name: string;
  readonly #progress: Progress;
  /** The total number of bytes, or undefined if it is not known yet. */
  total: number | undefined;
  readonly #now: () => number;
  /** Recent samples of the byte count, oldest first, from which the rate is calculated. */
  readonly #samples: { at: number; bytes: number }[] = [];
  #bytes = 0;
  #drawnAt = -Infinity;

  constructor(options: {
    readonly name: string;
    readonly progress: Progress;
    readonly total: number | undefined;
    readonly now?: () => number;
  }) {
    this.#name = sanitizeText(options.name, { lengthMax: 40 });
    this.#progress = options.progress;
    this.total = options.total;
    this.#now = options.now ?? (() => performance.now());
  }

  add(bytes: number): void {
    this.#bytes += bytes;
    const now = this.#now();
    if (now - this.#drawnAt < drawMs) return;
    this.#drawnAt = now;
    this.#samples.push({ at: now, bytes: this.#bytes });
    while (this.#samples.length > 2 && now - (this.#samples[0]?.at ?? now) > rateWindowMs) this.#samples.shift();
    this.#progress.show(this.text());
  }

  /** Resets the count to zero, for a retry. */
  restart(): void {
    this.#bytes = 0;
    this.#samples.length = 0;
  }

  text(): string {
    const rate = this.#bytesPerSecond();
    const { total } = this;
    const parts = [this.#name];
    if (total === undefined) parts.push(bytesText(this.#bytes));
    else {
      const share = total === 0 ? 1 : Math.min(1, this.#bytes / total);
      const filled = Math.round(share * barWidth);
      parts.push(
        `[${'#'.repeat(filled)}${'.'.repeat(barWidth - filled)}] ${String(Math.floor(share * 100)).padStart(3)}%`,
      );
      parts.push(`${bytesText(this.#bytes)} of ${bytesText(total)}`);
    }
    if (rate > 0) parts.push(`${bytesText(rate)}/s`);
    if (rate > 0 && total !== undefined) parts.push(`${timeText(((total - this.#bytes) / rate) * 1_000)} left`);
    return parts.join('  ');
  }

  #bytesPerSecond(): number {
    const first = this.#samples[0];
    const last = this.#samples.at(-1);
    if (first === undefined || last === undefined || last.at <= first.at) return 0;
    return ((last.bytes - first.bytes) / (last.at - first.at)) * 1_000;
  }
}

interface Transfer {
  /** The name to show beside the progress bar. */
  readonly label: string;
  /** The number of bytes, if it is known at the start. */
  readonly total?: number | undefined;
  /**
   * Opens the target of a download. It is called at the first write, or at the end if the download is empty. `transfer`
   * finishes the target on success, and discards it on failure.
   */
  readonly open?: () => Promise<Target>;
  /** Returns the texts for the error after Ctrl-C: what state the transfer has left behind, and what to do next. */
  readonly leftover: () => readonly [what: string, hint: string];
}

interface RunningTransfer {
  readonly signal: AbortSignal;
  readonly progress: TransferProgress;
  /** Writes to the target, and adds the bytes to the progress. */
  readonly write: (bytes: Uint8Array) => Promise<void>;
}

/**
 * Calls `run` to do the transfer, and shows its progress on stderr if that is a terminal. The first Ctrl-C aborts the
 * signal that `run` gets. A second Ctrl-C deletes the draft and exits immediately.
 *
 * Returns the result of `run` and the target's path, which is empty if there is no target.
 */
export async function transfer<Result>(
  command: GrpCommand,
  { label, total, open, leftover }: Transfer,
  run: (running: RunningTransfer) => Promise<Result>,
): Promise<{ readonly result: Result; readonly path: string }> {
  let target: Target | undefined;
  const interruption = command.armSignals(() => target?.discardNow());
  const display = await openProgress(!command.jsonEnabled() && process.stderr.isTTY);
  const progress = new TransferProgress({ name: label, progress: display, total });
  const write = async (bytes: Uint8Array): Promise<void> => {
    target ??= await open?.();
    await target?.write(bytes);
    progress.add(bytes.length);
  };
  try {
    const result = await run({ signal: interruption.signal, progress, write });
    target ??= await open?.(); // for an empty file
    await target?.finish();
    const path = target?.path ?? '';
    if (stdoutNames.includes(path)) command.results = process.stderr;
    return { result, path };
  } catch (cause) {
    await target?.discard();
    if (!interruption.signal.aborted) throw cause;
    throw interruption.cutShort(...leftover());
  } finally {
    display.close();
  }
}
