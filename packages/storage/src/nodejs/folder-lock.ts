// Locks a directory, so that only one process at a time writes to it. The lock must not outlive a crashed process, and
// it must work between containers that share a volume but cannot see each other's processes.
//
// A lock called NAME consists of these files:
// - `NAME.kernel` carries an operating system lock (kernel-lock.ts), which is released when the process exits.
// - `NAME` is the "record": JSON that describes the process holding the lock.
// - `NAME.twin` is a copy of the record, so that one corrupt file doesn't keep a server from restarting.
// - `NAME.socket-TOKEN` shows whether a holder without the kernel lock is still running (liveness-socket.ts).
//
// A process first takes the kernel lock, and then creates the record. It needs both, because a process without kernel
// locks, as on Node.js 20, relies on the record alone. If a record already exists, lock-holder.ts decides whether its
// writer could still be alive. If not, the record is stale, and `claim` replaces it.
import { randomUUID } from 'node:crypto';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { GrpError } from '@grp/core';
import { unlessMissing, checkValue, is } from '@grp/core/internal';
import { diskError } from './disk-errors.ts';
import { copyIfAbsent, renameFile } from './file-names.ts';
import { lockByKernel } from './kernel-lock.ts';
import { openLivenessSocket, removeLivenessSocket } from './liveness-socket.ts';
import {
  describeClaim,
  isThisProcess,
  mayBeRunning,
  parseHolder,
  plainId,
  type Holder,
  type ProofOfLife,
} from './lock-holder.ts';
import { makeFolder } from './open-files.ts';

const defaultName = '.lock';
/** `claim` tries again only if another process changes the record meanwhile. The limit prevents a livelock. */
const claimAttemptsMax = 10;

/** Whether a file is part of a lock with the default name. `nodeDisk` hides these files from its users. */
export function isLockFile(file: string): boolean {
  return file === defaultName || file.startsWith(`${defaultName}.`);
}

/**
 * Locks a directory for this process, creating the directory if necessary. Resolves with a function that releases the
 * lock. Rejects if the directory is already locked, even by this process.
 *
 * A lock left behind by a crashed process is normally taken over automatically. But if either process has no operating
 * system lock (Node.js 20), it may be impossible to tell whether the holder is still running, for example if it is on
 * another host. The call then rejects, and the error names the file to delete.
 * @param name the name of the lock file (default `.lock`)
 * @throws GrpError DISK_LOCKED, with `file`, `pid` and `host` in its context
 */
export async function lockFolder(folder: string, name: string = defaultName): Promise<() => Promise<void>> {
  checkValue('lockFolder', 'folder', folder, is.string);
  checkValue('lockFolder', 'name', name, is.string);
  await makeFolder(folder);
  const record = join(folder, name);

  const proof = await acquireProofOfLife(folder, record);
  try {
    const claimant = { lock: record, text: await describeClaim(record, proof), proof };
    const holder = await claim(record, claimant);
    if (holder !== undefined) throw await lockedError({ folder, file: record }, holder);
    // Only the winner writes the twin. Until it does, any leftover twin still describes the previous holder.
    await renameFile(await writeDraft(record, claimant.text), twinOf(record));

    let released: Promise<void> | undefined;
    return () => (released ??= removeRecord(claimant).finally(proof.release));
  } catch (cause) {
    await proof.release();
    throw cause;
  }
}

/**
 * Takes the kernel lock, or opens a liveness socket where there are no kernel locks.
 * @throws GrpError DISK_LOCKED if someone else has the kernel lock
 */
async function acquireProofOfLife(
  folder: string,
  record: string,
): Promise<ProofOfLife & { readonly release: () => Promise<void> }> {
  const lock = await lockByKernel(`${record}.kernel`);
  if (lock.state === 'held') return { by: 'kernel', release: lock.release };
  if (lock.state === 'busy') {
    const hint = 'Stop that process first, or use another directory.';
    throw await lockedError({ folder, file: record }, await readHolder(record), hint);
  }
  const socket = await openLivenessSocket(record);
  return { by: 'socket', token: socket?.token, release: async () => socket?.close() };
}

const openedTwiceHint =
  'That is this process, which opens the directory twice. Give each opener a directory of its own, or get keys and files from one call of openNode. If a single call runs twice, as it does under Next.js, keep its promise in globalThis.';

/** Creates a DISK_LOCKED error. If the holder is this very process, `hint` is replaced by one that says so. */
async function lockedError(
  place: { readonly folder: string; readonly file: string },
  holder: Partial<Holder>,
  hint?: string,
): Promise<GrpError> {
  const context = { ...place, pid: holder.pid ?? 'unknown', host: holder.host ?? 'an unknown host' };
  return diskError('DISK_LOCKED', { context, hint: (await isThisProcess(holder)) ? openedTwiceHint : hint });
}

/** Removes the record if it is still ours. An operator may have deleted it and started another process. */
async function removeRecord({ lock, text }: Claimant): Promise<void> {
  if ((await readText(lock)) !== text) return;
  await rm(twinOf(lock), { force: true });
  await rm(lock, { force: true });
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
  readonly text: string;
  readonly proof: ProofOfLife;
}

/**
 * Creates the file `record` for this process, replacing a stale record if necessary. Returns undefined on success, and
 * otherwise the process that is in the way, or an empty object if that process cannot be identified.
 */
async function claim(record: string, claimant: Claimant): Promise<Partial<Holder> | undefined> {
  const { lock, text, proof } = claimant;
  const draft = await writeDraft(record, text);
  try {
    for (let attempt = 0; attempt < claimAttemptsMax; attempt++) {
      if (await copyIfAbsent(draft, record)) return undefined;
      const seenText = await readText(record);
      if (seenText === undefined) continue; // The holder has just removed it.
      const holder = await readHolder(record);
      if (await mayBeRunning(holder, lock, proof)) return holder;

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
