import { once } from 'node:events';
import { constants, createReadStream, createWriteStream, rmSync, type Stats } from 'node:fs';
import { access, chmod, lstat, open, readlink, realpath, rm, stat, type FileHandle } from 'node:fs/promises';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { GrpError, systemErrorCode, sanitizeText, unlessMissing, problemOf } from '@grp/core';
import { bytesText, timeText } from '@grp/host/api';
import { cliError } from './errors.ts';
import { type Progress, openProgress } from './output.ts';
import { setOnlyPrinting } from './pipes.ts';
import type { GrpCommand } from './base.ts';
import { parsePath } from './values.ts';

/** Writes bytes to stdout. Resolves when the system has them. If it takes no more, the process ends. */
export async function writeToStdout(bytes: Uint8Array): Promise<void> {
  setOnlyPrinting(true);
  if (!process.stdout.write(bytes)) await once(process.stdout, 'drain');
  else if (process.stdout.writableLength > 0) await new Promise((resolve) => process.stdout.write('', resolve));
}

/** A result that is printed on stdout would become a part of a file with such a name. */
const stdoutNames: readonly string[] = ['/dev/stdout', '/dev/fd/1', '/proc/self/fd/1'];

function stdoutTarget(path: string): Target {
  const nothing = async (): Promise<void> => {};
  return { path, write: writeToStdout, finish: nothing, discard: nothing, discardNow() {} };
}

/** The target of a get. */
export interface Target {
  /** The path of the final file. */
  readonly path: string;
  write(bytes: Uint8Array): Promise<void>;
  /** Called when all content is right. The file then gets its final name. @throws GrpError DFS_TARGET_UNWRITABLE */
  finish(): Promise<void>;
  /** Deletes what was written. Idempotent. */
  discard(): Promise<void>;
  /** Like `discard`, but synchronous, for a process that ends now. */
  discardNow(): void;
}

interface TargetOptions {
  /** Only the owner may read the file, also if others could read the one that it replaces. */
  readonly isPrivate?: boolean;
  /** The permissions if no file is replaced, before the umask (default: 666). */
  readonly newMode?: number;
  /** False: the name comes from the store. A link with this name is refused, because it may lead out of the directory. */
  readonly isNameGiven?: boolean;
  /** Nothing may have this name, also not when the content is complete. */
  readonly isNew?: boolean;
}

/**
 * Writes to a temporary file, which replaces the target when it is complete. The target keeps its owner, its permissions
 * and its other names. If it is a link, the file behind the link gets the content. If it is a directory, the file in it gets
 * the last part of `name`, and this must not be a link. Devices and pipes are written directly.
 * @throws GrpError DFS_TARGET_UNWRITABLE, DFS_TARGET_NAME
 */
export async function openTarget(typed: string, name: string, options: TargetOptions = {}): Promise<Target> {
  const { isPrivate, isNameGiven = true, isNew } = options;
  if (stdoutNames.includes(typed) && !isPrivate) return stdoutTarget(typed);

  const given = parsePath(typed);
  const isFolder = given.endsWith('/') || (await stat(given).catch(() => undefined))?.isDirectory() === true;
  const path = isFolder ? resolvePlace(given, name) : resolve(given);
  try {
    if (isNew && (await lstat(path).catch(unlessMissing)) !== undefined) throw taken(path);
    if ((isFolder || !isNameGiven) && (await isLink(path))) throw new Error('it is a link');
    return await openPath(path, options);
  } catch (cause) {
    throw cause instanceof GrpError ? cause : unwritable(path, cause);
  }
}

async function openPath(path: string, { isPrivate, newMode = 0o666, isNew = false }: TargetOptions): Promise<Target> {
  // Other errors count: for example, the system may refuse to follow links of other users in /tmp.
  const there = await stat(path).catch(unlessMissing);
  if (there?.isDirectory() === true) throw Object.assign(new Error(), { code: 'EISDIR' });
  if (there !== undefined && !there.isFile()) return deviceTarget(path);
  if (there !== undefined) await access(path, constants.W_OK);

  const file = await fileBehind(path);
  const draft = join(dirname(file), `.grp-${process.pid}-${crypto.randomUUID().slice(0, 8)}.part`);
  const mode = (there?.mode ?? newMode) & (isPrivate ? 0o600 : 0o777);
  // Nobody else may read the temporary file if they could perhaps not read the old one.
  const handle = await open(draft, 'wx', there === undefined ? mode : 0o600);
  return fileTarget({ path, file, draft, handle, there, mode, isNew });
}

/** Follows links, also if the last one leads to a file that does not exist. `stat` has refused endless ones. */
async function fileBehind(path: string): Promise<string> {
  if (!(await isLink(path))) return path;
  const link = await readlink(path);
  return fileBehind(parsePath(isAbsolute(link) ? link : `${await realpath(dirname(path))}/${link}`));
}

async function isLink(path: string): Promise<boolean> {
  return (await lstat(path).catch(() => undefined))?.isSymbolicLink() === true;
}

function resolvePlace(given: string, name: string): string {
  // Only the last part of the name is used, so the file is always in this directory.
  const last = name.split(/[/\\]/).at(-1) ?? '';
  // On Windows, `D:a` is on another drive.
  if (last === '' || last === '.' || last === '..' || dirname(resolve(given, last)) !== resolve(given)) {
    throw cliError('DFS_TARGET_NAME', { context: { folder: given, name } });
  }
  return resolve(given, last);
}

interface Replacement {
  readonly path: string;
  /** The file behind `path`, if that is a link. */
  readonly file: string;
  readonly draft: string;
  readonly handle: FileHandle;
  /** The file that is replaced. */
  readonly there: Stats | undefined;
  readonly mode: number;
  readonly isNew: boolean;
}

function fileTarget(replacement: Replacement): Target {
  const { path, file, draft, handle } = replacement;
  let isOver = false;
  return {
    path,
    write: (bytes) => writeAll(handle, bytes, path),
    async finish() {
      let isReplaced;
      try {
        const resembles = await resembleOld(replacement);
        await handle.sync();
        await handle.close();
        // A rename would replace a file that has appeared meanwhile, so an empty one takes the name first.
        if (replacement.isNew) await (await open(path, 'wx')).close();
        isReplaced = resembles && (await replaced(draft, file));
      } catch (cause) {
        throw systemErrorCode(cause) === 'EEXIST' ? taken(path) : unwritable(path, cause);
      }
      if (!isReplaced) await copyInto(replacement);
      isOver = true;
    },
    async discard() {
      if (isOver) return;
      isOver = true;
      await handle.close().catch(() => {});
      await rm(draft, { force: true });
    },
    discardNow: () => rmSync(draft, { force: true }), // does nothing after the file has its final name
  };
}

async function replaced(draft: string, file: string): Promise<boolean> {
  try {
    await (await import('@grp/storage/node')).renameFile(draft, file);
    return true;
  } catch (cause) {
    if (systemErrorCode(cause) !== 'EBUSY') throw cause;
    return false; // for example, a single file that is mounted into a container
  }
}

/** Gives the new file the owner and the permissions of the old one. False: it would still not be the same file. */
async function resembleOld({ there, mode, handle }: Replacement): Promise<boolean> {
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

/** For files that a new one cannot replace, such as those of another user. */
async function copyInto({ path, file, draft, there, mode }: Replacement): Promise<void> {
  try {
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

function taken(file: string): Error {
  const hint = 'It is unchanged. To replace it, or to choose another name, add the path to write to.';
  return cliError('DFS_TARGET_UNWRITABLE', { context: { file, problem: 'it exists already' }, hint });
}

function unwritable(file: string, cause: unknown, hint?: string): Error {
  return cliError('DFS_TARGET_UNWRITABLE', { context: { file, problem: problemOf(cause) }, hint, cause });
}

/**
 * Writes to a temporary file, which becomes `path` when it is complete. Only its owner can read it. `-`: writes to
 * stdout.
 */
export async function openBackupTarget(path: string): Promise<Target> {
  if (path === '-') return stdoutTarget(path);
  // A backup contains hashes of passwords, and private messages.
  return openTarget(path, path, { isPrivate: true });
}

const drawMs = 100;
/** The rate is that of the last seconds, because older rates say little about the remaining time. */
const rateWindowMs = 3_000;
const barWidth = 20;

/** Shows the progress of a transfer, at most ten times a second. */
export class TransferProgress {
  readonly #name: string;
  readonly #progress: Progress;
  /** The total number of bytes. Undefined: not known yet. */
  total: number | undefined;
  readonly #now: () => number;
  readonly #marks: { at: number; bytes: number }[] = [];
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
    this.#marks.push({ at: now, bytes: this.#bytes });
    while (this.#marks.length > 2 && now - (this.#marks[0]?.at ?? now) > rateWindowMs) this.#marks.shift();
    this.#progress.show(this.text());
  }

  /** Starts from zero again, for a further attempt. */
  restart(): void {
    this.#bytes = 0;
    this.#marks.length = 0;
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
    const first = this.#marks[0];
    const last = this.#marks.at(-1);
    if (first === undefined || last === undefined || last.at <= first.at) return 0;
    return ((last.bytes - first.bytes) / (last.at - first.at)) * 1_000;
  }
}

interface Transfer {
  /** The name of the transfer, for people. */
  readonly label: string;
  /** The number of bytes, if it is known at the start. */
  readonly total?: number | undefined;
  /**
   * Opens the target for the first bytes, or at the end. The target appears when the transfer is complete. Otherwise, it is
   * deleted.
   */
  readonly open?: () => Promise<Target>;
  /** The message after Ctrl-C: the result of the transfer, and what to do. */
  readonly leftover: () => readonly [what: string, hint: string];
}

interface RunningTransfer {
  readonly signal: AbortSignal;
  readonly progress: TransferProgress;
  /** Writes to the target. */
  readonly write: (bytes: Uint8Array) => Promise<void>;
}

/**
 * Runs a transfer, with its progress on stderr if that is a terminal. The first Ctrl-C ends it. `path` is that of the target, and
 * empty without one.
 */
export async function transfer<Result>(
  command: GrpCommand,
  { label, total, open, leftover }: Transfer,
  run: (running: RunningTransfer) => Promise<Result>,
): Promise<{ readonly result: Result; readonly path: string }> {
  let target: Target | undefined;
  const interruption = command.armSignals(() => target?.discardNow());
  const drawn = await openProgress(!command.jsonEnabled() && process.stderr.isTTY);
  const progress = new TransferProgress({ name: label, progress: drawn, total });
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
    drawn.close();
  }
}
