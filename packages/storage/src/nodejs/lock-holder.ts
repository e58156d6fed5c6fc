// The "record" of a directory's lock (folder-lock.ts) describes the process that holds it. This file writes and parses
// that description, and decides whether the process may still be running, so that a stale record can be replaced.
import { createHash, randomUUID } from 'node:crypto';
import { readFile, readlink, stat as statOf } from 'node:fs/promises';
import { hostname } from 'node:os';
import { dirname } from 'node:path';
import { defined, systemErrorCode } from '@grp/core/internal';
import { hasEnded } from './liveness-socket.ts';

/**
 * How other processes can tell that a holder is alive: by its kernel lock, or else by the `LivenessSocket` with this
 * token. The token is undefined if no socket could be opened.
 */
export type ProofOfLife = { readonly by: 'kernel' } | { readonly by: 'socket'; readonly token: string | undefined };

/**
 * The content of a record: the process that holds a directory. `boot`, `pidNamespace` and `started` come from /proc,
 * and are empty on systems other than Linux.
 */
export interface Holder {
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

/** Returns the text with which this process claims the file `record`. Each call has a new `id`. */
export async function describeClaim(record: string, proof: ProofOfLife): Promise<string> {
  const self = { ...(await describeSelf()), inode: await readInode(record) };
  const holder =
    proof.by === 'kernel'
      ? { ...self, id: `${kernelMark}${self.id}` }
      : { ...self, ...defined({ socket: proof.token }) };
  return JSON.stringify({ ...holder, sum: sumOf(holder) });
}

/** Returns undefined if the record is corrupt. A stored record may have no checksum. */
export function parseHolder(text: string): Partial<Holder> | undefined {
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
export function plainId({ id }: Partial<Holder>): string | undefined {
  const plain = typeof id === 'string' && id.startsWith(kernelMark) ? id.slice(kernelMark.length) : id;
  return typeof plain === 'string' && /^[\w-]{1,64}$/.test(plain) ? plain : undefined;
}

export async function isThisProcess(holder: Partial<Holder>): Promise<boolean> {
  const self = await describeSelf();
  return (['pid', 'host', 'boot', 'pidNamespace', 'started'] as const).every((name) => holder[name] === self[name]);
}

/**
 * Whether the writer of a record may still be running. Returns true when in doubt.
 * @param lock the path of the directory's record
 */
export async function mayBeRunning(holder: Partial<Holder>, lock: string, ownProof: ProofOfLife): Promise<boolean> {
  // The record is corrupt or has no usable id, so nothing is known about its writer.
  if (plainId(holder) === undefined) return true;
  // The writer had the kernel lock and now we have it, which almost always means that the writer has exited.
  const hadKernelLock = holder.id?.startsWith(kernelMark) === true;
  if (hadKernelLock && ownProof.by === 'kernel') return runsWithoutKernelLock(holder, lock);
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
