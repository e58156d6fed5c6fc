import { createHash, randomUUID } from 'node:crypto';
import { readFile, readlink, rm, stat as statOf, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { dirname, join } from 'node:path';
import { defined, defineErrors, systemErrorCode, unlessMissing, type GrpError } from '@grp/core';
import { checkValue, is } from '@grp/core/edge';
import { copyIfAbsent, renameFile } from './file-names.ts';
import { lockByKernel } from './kernel-lock.ts';
import { hasEnded, openLivenessSocket, removeLivenessSocket } from './liveness-socket.ts';
import { makeFolder } from './open-files.ts';

const ownName = '.lock';

/** Whether a file belongs to the lock. Lists of files do not contain it. */
export function isLockFile(file: string): boolean {
  return file === ownName || file.startsWith(`${ownName}.`);
}

/**
 * Locks a directory for this process. Resolves with the function that releases it.
 *
 * The kernel has the lock, on the file `NAME.kernel`: see `lockByKernel`. The file `NAME` is a record of the process
 * that holds it. For earlier versions, this record is the lock. They respect the record of this version until it is
 * removed. This version respects their record while its process may be running. Without the kernel's lock, as on
 * Node.js 20, the record is the lock too. It then names a socket that shows whether its process has ended.
 * @param name the name of the record, for directories with another one
 * @throws GrpError DISK_LOCKED, with `file`, `pid` and `host` in its context
 */
export async function lockFolder(folder: string, name: string = ownName): Promise<() => Promise<void>> {
  checkValue('lockFolder', 'folder', folder, is.string);
  checkValue('lockFolder', 'name', name, is.string);
  await makeFolder(folder);
  const record = join(folder, name);
  const lock = await lockByKernel(`${record}.kernel`);
  if (lock.state === 'busy') {
    const hint = 'Stop that process first, or use another directory.';
    throw await lockedError({ folder, file: record }, await readHolder(record), hint);
  }
  const socket = lock.state === 'held' ? undefined : await openLivenessSocket(record);
  const releaseProof = lock.state === 'held' ? lock.release : async () => socket?.close();
  try {
    const claimed = await claimRecord(record, lock.state === 'held', socket?.token);
    if ('holder' in claimed) throw await lockedError({ folder, file: record }, claimed.holder);
    let released: Promise<void> | undefined;
    return () => (released ??= claimed.release().finally(releaseProof));
  } catch (cause) {
    await releaseProof();
    throw cause;
  }
}

const ownHint =
  'That is this process, which opens the directory twice. Frameworks such as Next.js load a module more than once. Open it once and keep the promise in globalThis, or give openKv the option share: true.';

async function lockedError(
  place: { readonly folder: string; readonly file: string },
  holder: Partial<Holder>,
  hint?: string,
): Promise<GrpError> {
  const self = await describeSelf();
  const isOwn = (['pid', 'host', 'boot', 'pidNamespace', 'started'] as const).every(
    (name) => holder[name] === self[name],
  );
  const context = { ...place, pid: holder.pid ?? 'unknown', host: holder.host ?? 'an unknown host' };
  return diskError('DISK_LOCKED', { context, hint: isOwn ? ownHint : hint });
}

/**
 * The process that holds a directory, from its record. `boot`, `pidNamespace` and `started` are empty on systems other
 * than Linux.
 */
interface Holder {
  readonly pid: number;
  readonly host: string;
  readonly boot: string;
  readonly pidNamespace: string;
  readonly started: string;
  /** Distinguishes two locks of one process. */
  readonly id: string;
  /** The token of its `LivenessSocket`, if it has one. */
  readonly socket?: string;
  /** Device and inode of the directory, which tell it from a copy that contains this record. */
  readonly inode?: string;
}

/**
 * The start of the `id` of a record whose writer also had the kernel's lock. Versions without the kernel's lock respect
 * records with an unknown `id`.
 */
const kernelMark = 'kernel:';

/**
 * Writes into the file `record` that this process holds the directory. If several processes try at once, one succeeds.
 * @param hasKernelLock this process has the kernel's lock, so a record whose writer also had it is usually outdated
 * @returns a function that removes the record, or the process that holds the directory
 */
async function claimRecord(
  record: string,
  hasKernelLock: boolean,
  socket: string | undefined,
): Promise<{ readonly release: () => Promise<void> } | { readonly holder: Partial<Holder> }> {
  const self = { ...(await describeSelf()), inode: await readInode(record) };
  const mine = signed(hasKernelLock ? { ...self, id: `${kernelMark}${self.id}` } : { ...self, ...defined({ socket }) });
  const holder = await claim(record, { lock: record, mine, hasKernelLock });
  if (holder !== undefined) return { holder };
  // Written after the record itself. Until then, an old copy says that no process holds the directory.
  await renameFile(await writeDraft(record, mine), twinOf(record));
  return {
    async release() {
      // Only if it is still the record of this process. An operator may have removed it and started another process.
      if ((await readText(record)) !== mine) return;
      await rm(twinOf(record), { force: true });
      await rm(record, { force: true });
    },
  };
}

/** Reads a record, or its copy if it is corrupt. Empty: both are unreadable. */
async function readHolder(record: string): Promise<Partial<Holder>> {
  return parseHolder((await readText(record)) ?? '') ?? parseHolder((await readText(twinOf(record))) ?? '') ?? {};
}

/** This process, while it tries to get a directory. */
interface Claimant {
  /** The record that is the lock of the directory. */
  readonly lock: string;
  /** The text of this process's record. */
  readonly mine: string;
  readonly hasKernelLock: boolean;
}

/** Returns the process that holds the directory; undefined: this one. */
async function claim(record: string, claimant: Claimant): Promise<Partial<Holder> | undefined> {
  const { lock, mine } = claimant;
  const draft = await writeDraft(record, mine);
  try {
    for (let attempt = 0; attempt < 10; attempt++) {
      if (await copyIfAbsent(draft, record)) return undefined;
      const judged = await readText(record);
      if (judged === undefined) continue; // it was just removed
      const holder = await readHolder(record);
      if (await mayLive(holder, claimant)) return holder;
      // Several processes may replace the record of an ended process at the same time. Each first creates a second
      // record, named after the first one, as a lock for the change. Then it checks that the first record is unchanged.
      // If a process ends meanwhile, its second record is replaced in the same way.
      const right = `${record}.after-${plainId(holder)}`;
      const rival = await claim(right, claimant);
      if (rival !== undefined) return rival;
      try {
        if ((await readText(record)) !== judged) continue;
        await renameFile(draft, record);
        await removeLivenessSocket(lock, holder.socket);
        return undefined;
      } finally {
        await rm(right, { force: true });
      }
    }
    return {};
  } finally {
    await rm(draft, { force: true });
  }
}

async function readText(file: string): Promise<string | undefined> {
  const text = await readFile(file, 'utf8').catch(unlessMissing);
  return text?.slice(0, 4_096);
}

function twinOf(record: string): string {
  return `${record}.twin`;
}

/** Synced, so that a power failure leaves no empty record. */
async function writeDraft(record: string, text: string): Promise<string> {
  const draft = `${record}.${randomUUID()}`;
  try {
    await writeFile(draft, text, { flag: 'wx', mode: 0o600, flush: true });
  } catch (cause) {
    await rm(draft, { force: true });
    throw cause;
  }
  return draft;
}

function signed(holder: Holder): string {
  return JSON.stringify({ ...holder, sum: sumOf(holder) });
}

/** Undefined: the record is invalid. Records of earlier versions have no checksum. */
function parseHolder(text: string): Partial<Holder> | undefined {
  try {
    const value = JSON.parse(text) as (Partial<Holder> & { readonly sum?: unknown }) | null;
    if (typeof value !== 'object' || value === null) return undefined;
    const { sum, ...holder } = value;
    return sum === undefined || sum === sumOf(holder) ? holder : undefined;
  } catch {
    return undefined;
  }
}

function sumOf(holder: Partial<Holder>): string {
  return createHash('sha256').update(JSON.stringify(holder)).digest('hex').slice(0, 16);
}

/** The `id` of a record without its mark. Undefined: it has none that can be a part of a file name. */
function plainId({ id }: Partial<Holder>): string | undefined {
  const plain = typeof id === 'string' && id.startsWith(kernelMark) ? id.slice(kernelMark.length) : id;
  return typeof plain === 'string' && /^[\w-]{1,64}$/.test(plain) ? plain : undefined;
}

/** Whether the process of a record may be running. In case of doubt, it is. */
async function mayLive(holder: Partial<Holder>, { lock, hasKernelLock }: Claimant): Promise<boolean> {
  if (plainId(holder) === undefined) return true;
  if (hasKernelLock && holder.id?.startsWith(kernelMark) === true) return hasLostKernelLock(holder, lock);
  if (await hasEnded(lock, holder.socket)) return false;
  const self = await describeSelf();
  if (typeof holder.pid !== 'number' || !Number.isInteger(holder.pid) || holder.pid <= 0) return true;
  if (holder.host !== self.host) return true;
  if (holder.boot !== self.boot) return false; // the machine was restarted
  // The record is from a container with the same host name and volume. It is not visible from here whether its process
  // is running.
  if (holder.pidNamespace !== self.pidNamespace) return true;
  if (!processExists(holder.pid)) return false;
  // Process ids are reused, so the start time is compared, too. An ended process keeps its id until its parent has read
  // the exit code.
  const stat = await readStat(holder.pid);
  return !stat.ended && holder.started === stat.started;
}

/**
 * Whether the writer of a record visibly runs, although the kernel has given its lock away. A process loses that lock
 * when it closes any descriptor of the file (fcntl(2)), as it does when it copies its own directory.
 */
async function hasLostKernelLock({ pid, boot, pidNamespace, started, inode }: Partial<Holder>, lock: string) {
  const self = await describeSelf();
  // Within one process, `lockByKernel` knows the holders. So a record of this one is that of a thread that has ended.
  if (!Number.isInteger(pid) || pid === self.pid || inode !== (await readInode(lock))) return false;
  if (self.started === '' || boot !== self.boot || pidNamespace !== self.pidNamespace) return false;
  const stat = await readStat(pid as number);
  return !stat.ended && stat.started === started;
}

async function readInode(record: string): Promise<string> {
  const { dev, ino } = await statOf(dirname(record), { bigint: true });
  return `${dev}:${ino}`;
}

function processExists(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (cause) {
    return systemErrorCode(cause) !== 'ESRCH';
  }
}

async function describeSelf(): Promise<Holder> {
  const [boot, pidNamespace, { started }] = await Promise.all([
    readFile('/proc/sys/kernel/random/boot_id', 'utf8').catch(() => ''),
    readlink('/proc/self/ns/pid').catch(() => ''),
    readStat(process.pid),
  ]);
  return { pid: process.pid, host: hostname(), boot: boot.trim(), pidNamespace, started, id: randomUUID() };
}

/** From /proc/PID/stat, see proc(5); `started` is empty where there is no such file. */
async function readStat(pid: number): Promise<{ readonly started: string; readonly ended: boolean }> {
  const stat = await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => '');
  // The second field, the program's name, can contain spaces and brackets, so fields are counted from the last bracket.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  // Field 22 is the start time in clock ticks since boot. Field 3 is the state; Z and X mean that the process has
  // ended.
  return { started: fields[19] ?? '', ended: ['Z', 'X', 'x'].includes(fields[0] ?? '') };
}

/** The errors of a real disk. The simulated one has the same codes. */
const diskError = defineErrors({
  DISK_NOT_FOUND: { kind: 'not-found', message: 'There is no file $file.' },
  DISK_FULL: { kind: 'failure', message: 'The disk is full ($operation of $file).', hint: 'Free some space.' },
  DISK_IO: {
    kind: 'failure',
    message: 'The disk failed ($operation of $file: $problem).',
    hint: 'The disk may be corrupt: check the system log.',
  },
  DISK_NOT_PERMITTED: {
    kind: 'usage',
    message: 'The permission model of Node.js forbids the $operation of $file.',
    hint: 'Start Node.js without --permission. With it, a program cannot fsync, whatever else it may do.',
  },
  DISK_LOCKED: {
    kind: 'conflict',
    message: '$folder is in use by process $pid on $host.',
    hint: 'Stop that process first, or use another directory. If you are sure that it is not running any more, delete $file.',
  },
});

/** Whether an error of the system says that the disk or the quota is full. */
export function isDiskFull(cause: unknown): boolean {
  return ['ENOSPC', 'EDQUOT'].includes(systemErrorCode(cause) ?? '');
}

/** Converts an error of the system. */
export function translated(cause: unknown, operation: string, file: string): GrpError {
  const problem = systemErrorCode(cause) ?? String(cause);
  const context = { operation, file, problem };
  if (problem === 'ENOENT') return diskError('DISK_NOT_FOUND', { context, cause });
  if (problem === 'ERR_ACCESS_DENIED') return diskError('DISK_NOT_PERMITTED', { context, cause });
  // A failed sync has lost data, even if the error says that the disk is full. So waiting does not help.
  const isFull = isDiskFull(cause) && !operation.startsWith('sync');
  if (isFull) return diskError('DISK_FULL', { context, cause });
  return diskError('DISK_IO', { context, cause });
}
