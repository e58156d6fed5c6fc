// Locks a directory, so that only one process at a time writes to it. The lock must not outlive a crashed process, and
// it must work between containers that share a volume but cannot see each other's processes.
//
// A lock called NAME consists of these files:
// - `NAME.kernel` carries an operating system lock (kernel-lock.ts), which is released when the process exits.
// - `NAME` is the "record": JSON that describes the process holding the lock.
// - `NAME.twin` is a copy of the record, so that one corrupt file doesn't keep a server from restarting.
// - `NAME.socket-TOKEN` shows whether a holder without the kernel lock is still running (liveness-socket.ts).
//
// A process first takes the kernel lock, and then creates the record. It needs both, because some processes rely on the
// record alone, because they have no kernel locks, as on Node.js 20. If a record already
// exists, `mayBeRunning` decides whether its writer could still be alive. If not, the record is stale, and `claim`
// replaces it.
//
// The end of this file defines the DISK_* errors, which node-disk.ts also uses.
import { createHash, randomUUID } from 'node:crypto';
import { readFile, readlink, rm, stat as statOf, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { dirname, join } from 'node:path';
import { defineErrors, type GrpError } from '@grp/core';
import { defined, systemErrorCode, unlessMissing, checkValue, is } from '@grp/core/internal';
import { copyIfAbsent, renameFile } from './file-names.ts';
import { lockByKernel } from './kernel-lock.ts';
import { hasEnded, openLivenessSocket, removeLivenessSocket } from './liveness-socket.ts';
import { makeFolder } from './open-files.ts';

const defaultName = '.lock';

/** Whether a file is part of a lock with the default name. `nodeDisk` hides these files from its users. */
export function isLockFile(file: string): boolean {
  return file === defaultName || file.startsWith(`${defaultName}.`);
}

/**
 * Locks a directory for this process, creating the directory if necessary. Resolves with a function that releases the
 * lock. Rejects if the directory is already locked, even by this process.
 *
 * A lock left behind by a crashed process is normally taken over automatically. But if either process has no operating
 * system lock (Node.js 20), it may be impossible to tell whether the holder is still
 * running, for example if it is on another host. The call then rejects, and the error names the file to delete.
 * @param name the name of the lock file (default `.lock`)
 * @throws GrpError DISK_LOCKED, with `file`, `pid` and `host` in its context
 */
export async function lockFolder(folder: string, name: string = defaultName): Promise<() => Promise<void>> {
  checkValue('lockFolder', 'folder', folder, is.string);
  checkValue('lockFolder', 'name', name, is.string);
  await makeFolder(folder);
  const record = join(folder, name);

  // The outcome is `held` (we have the lock), `busy` (someone else has it) or `unsupported`.
  const lock = await lockByKernel(`${record}.kernel`);
  if (lock.state === 'busy') {
    const hint = 'Stop that process first, or use another directory.';
    throw await lockedError({ folder, file: record }, await readHolder(record), hint);
  }

  // Other processes need proof that this one is alive: the kernel lock if there is one, and otherwise a socket.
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

const openedTwiceHint =
  'That is this process, which opens the directory twice. Give each opener a directory of its own, or get keys and files from one call of openNode. If a single call runs twice, as it does under Next.js, keep its promise in globalThis.';

/** Creates a DISK_LOCKED error. If the holder is this very process, `hint` is replaced by one that says so. */
async function lockedError(
  place: { readonly folder: string; readonly file: string },
  holder: Partial<Holder>,
  hint?: string,
): Promise<GrpError> {
  const self = await describeSelf();
  const isThisProcess = (['pid', 'host', 'boot', 'pidNamespace', 'started'] as const).every(
    (name) => holder[name] === self[name],
  );
  const context = { ...place, pid: holder.pid ?? 'unknown', host: holder.host ?? 'an unknown host' };
  return diskError('DISK_LOCKED', { context, hint: isThisProcess ? openedTwiceHint : hint });
}

/**
 * The content of a record: the process that holds a directory. `boot`, `pidNamespace` and `started` come from /proc,
 * and are empty on systems other than Linux.
 */
interface Holder {
  readonly pid: number;
  readonly host: string;
  /** The kernel's boot id, which changes when the machine restarts. */
  readonly boot: string;
  readonly pidNamespace: string;
  /** The start time of the process, which distinguishes it from a later process with the same pid. */
  readonly started: string;
  /** A random id for each attempt to lock. It starts with `kernelMark` if the holder also has the kernel lock. */
  readonly id: string;
  /** The token of the holder's `LivenessSocket`, if it has one. */
  readonly socket?: string;
  /** The directory's device and inode. They reveal a record that was merely copied here along with its directory. */
  readonly inode?: string;
}

/**
 * The prefix of `Holder.id` when the writer also holds the kernel lock. Releases that predate the kernel lock don't
 * recognize such an id, so they assume that the holder is running and leave its record alone.
 */
const kernelMark = 'kernel:';

/**
 * Writes the record and its twin for this process. If several processes try concurrently, only one succeeds.
 * @param hasKernelLock whether this process holds the kernel lock
 * @param socket the token of this process's `LivenessSocket`, if it has one
 * @returns a function that removes the record, or else the process that holds the directory
 */
async function claimRecord(
  record: string,
  hasKernelLock: boolean,
  socket: string | undefined,
): Promise<{ readonly release: () => Promise<void> } | { readonly holder: Partial<Holder> }> {
  const self = { ...(await describeSelf()), inode: await readInode(record) };
  const mine = encodeHolder(
    hasKernelLock ? { ...self, id: `${kernelMark}${self.id}` } : { ...self, ...defined({ socket }) },
  );
  const holder = await claim(record, { lock: record, mine, hasKernelLock });
  if (holder !== undefined) return { holder };
  // Only the winner writes the twin. Until it does, any leftover twin still describes the previous holder.
  await renameFile(await writeDraft(record, mine), twinOf(record));
  return {
    async release() {
      // Remove the record only if it is still ours. An operator may have deleted it and started another process.
      if ((await readText(record)) !== mine) return;
      await rm(twinOf(record), { force: true });
      await rm(record, { force: true });
    },
  };
}

/** Reads a record, or its twin if the record is missing or corrupt. Returns an empty object if neither is valid. */
async function readHolder(record: string): Promise<Partial<Holder>> {
  return parseHolder((await readText(record)) ?? '') ?? parseHolder((await readText(twinOf(record))) ?? '') ?? {};
}

/** Describes this process while it tries to lock a directory. */
interface Claimant {
  /** The path of the directory's record. It stays the same when `claim` recurses to claim a takeover record. */
  readonly lock: string;
  /** The text of this process's record. */
  readonly mine: string;
  readonly hasKernelLock: boolean;
}

/**
 * Creates the file `record` for this process, replacing a stale record if necessary. Returns undefined on success, and
 * otherwise the process that is in the way, or an empty object if that process cannot be identified.
 */
async function claim(record: string, claimant: Claimant): Promise<Partial<Holder> | undefined> {
  const { lock, mine } = claimant;
  const draft = await writeDraft(record, mine);
  try {
    // An attempt is repeated only if another process changes the record meanwhile. The limit prevents a livelock.
    for (let attempt = 0; attempt < 10; attempt++) {
      if (await copyIfAbsent(draft, record)) return undefined;
      const seenText = await readText(record);
      if (seenText === undefined) continue; // The holder has just removed it.
      const holder = await readHolder(record);
      if (await mayBeRunning(holder, claimant)) return holder;

      // The record is stale, and several processes may have noticed. If each simply replaced it, a slow one would
      // overwrite the winner's new record. So each must first claim a "takeover record", which is named after the stale
      // record's id, and then check that the stale record is still there. If a process crashes during the takeover, the
      // recursive call replaces its takeover record in the same way.
      const takeoverRecord = `${record}.after-${plainId(holder)}`;
      const rival = await claim(takeoverRecord, claimant);
      if (rival !== undefined) return rival;
      try {
        if ((await readText(record)) !== seenText) continue;
        await renameFile(draft, record);
        await removeLivenessSocket(lock, holder.socket);
        return undefined;
      } finally {
        await rm(takeoverRecord, { force: true });
      }
    }
    return {};
  } finally {
    await rm(draft, { force: true });
  }
}

async function readText(file: string): Promise<string | undefined> {
  const text = await readFile(file, 'utf8').catch(unlessMissing);
  return text?.slice(0, 4_096); // A valid record is far shorter.
}

function twinOf(record: string): string {
  return `${record}.twin`;
}

/** Writes a record to a temporary file and returns its path. Syncs it, so a power failure leaves no empty record. */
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

function encodeHolder(holder: Holder): string {
  return JSON.stringify({ ...holder, sum: sumOf(holder) });
}

/** Returns undefined if the record is corrupt. A stored record may have no checksum. */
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

/** Returns a record's `id` without `kernelMark`, or undefined if the id is missing or not safe in a file name. */
function plainId({ id }: Partial<Holder>): string | undefined {
  const plain = typeof id === 'string' && id.startsWith(kernelMark) ? id.slice(kernelMark.length) : id;
  return typeof plain === 'string' && /^[\w-]{1,64}$/.test(plain) ? plain : undefined;
}

/** Whether the writer of a record may still be running. Returns true when in doubt. */
async function mayBeRunning(holder: Partial<Holder>, { lock, hasKernelLock }: Claimant): Promise<boolean> {
  // The record is corrupt or has no usable id, so nothing is known about its writer.
  if (plainId(holder) === undefined) return true;
  // The writer had the kernel lock and now we have it, which almost always means that the writer has exited.
  if (hasKernelLock && holder.id?.startsWith(kernelMark) === true) return runsWithoutKernelLock(holder, lock);
  // The writer's liveness socket may prove that it has exited.
  if (await hasEnded(lock, holder.socket)) return false;

  // Otherwise look for the process itself, which is possible only on the same host.
  const self = await describeSelf();
  if (typeof holder.pid !== 'number' || !Number.isInteger(holder.pid) || holder.pid <= 0) return true;
  if (holder.host !== self.host) return true;
  if (holder.boot !== self.boot) return false; // The machine has rebooted since.
  // The writer is in another container with the same host name, so its pid means nothing here.
  if (holder.pidNamespace !== self.pidNamespace) return true;
  if (!processExists(holder.pid)) return false;
  // The pid exists, but it may have been reused, so compare the start time too. It may also belong to a zombie: a
  // process that has exited, but whose parent has not yet read the exit code.
  const stat = await readStat(holder.pid);
  return !stat.ended && holder.started === stat.started;
}

/**
 * Whether the writer of a record is provably still running, even though it no longer holds the kernel lock. A process
 * loses that lock when it closes any descriptor of the lock file (see fcntl(2)), which happens if it copies its own
 * directory.
 */
async function runsWithoutKernelLock({ pid, boot, pidNamespace, started, inode }: Partial<Holder>, lock: string) {
  const self = await describeSelf();
  // `lockByKernel` also excludes other threads of this process, so a record with our pid is from a thread that has
  // ended. A record with a different inode was copied from another directory, and its writer doesn't hold this one.
  if (!Number.isInteger(pid) || pid === self.pid || inode !== (await readInode(lock))) return false;
  if (self.started === '' || boot !== self.boot || pidNamespace !== self.pidNamespace) return false;
  const stat = await readStat(pid as number);
  return !stat.ended && stat.started === started;
}

/** Returns the device and inode of the directory that contains `record`. */
async function readInode(record: string): Promise<string> {
  const { dev, ino } = await statOf(dirname(record), { bigint: true });
  return `${dev}:${ino}`;
}

function processExists(pid: number): boolean {
  try {
    process.kill(pid, 0); // Signal 0 only tests whether the process exists.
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

/** Reads a process's start time and state from /proc/PID/stat, see proc(5). `started` is empty if that fails. */
async function readStat(pid: number): Promise<{ readonly started: string; readonly ended: boolean }> {
  const stat = await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => '');
  // Field 2, the program's name, can contain spaces and parentheses. So split after the last `)`, starting at field 3.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  // Field 22 is the start time in clock ticks since boot. Field 3 is the state, where Z means zombie and X means dead.
  return { started: fields[19] ?? '', ended: ['Z', 'X', 'x'].includes(fields[0] ?? '') };
}

/** The errors of a real disk. The simulator's disk uses the same codes. */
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

/** Whether a system error means that the disk is full or the quota is exhausted. */
export function isDiskFull(cause: unknown): boolean {
  return ['ENOSPC', 'EDQUOT'].includes(systemErrorCode(cause) ?? '');
}

/** Converts a system error from `operation` on `file` into the matching DISK_* error. */
export function translated(cause: unknown, operation: string, file: string): GrpError {
  const problem = systemErrorCode(cause) ?? String(cause);
  const context = { operation, file, problem };
  if (problem === 'ENOENT') return diskError('DISK_NOT_FOUND', { context, cause });
  if (problem === 'ERR_ACCESS_DENIED') return diskError('DISK_NOT_PERMITTED', { context, cause });
  // DISK_FULL tells the caller that it can retry once there is space. A failed sync has already lost data, so it is
  // reported as DISK_IO even if the cause is a full disk.
  const isFull = isDiskFull(cause) && !operation.startsWith('sync');
  if (isFull) return diskError('DISK_FULL', { context, cause });
  return diskError('DISK_IO', { context, cause });
}
