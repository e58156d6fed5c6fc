// The lock that a command holds while it changes the state of the local cluster (cluster-state.ts).
//
// The lock is an empty file whose name has the holder's process id. A command that is killed leaves its file behind,
// and any other command can remove that file without the risk of removing the lock of a running one.
import { rm, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { withResolvers } from '@grp/core/internal';
import { cliError } from '../frame/errors.ts';
import { lookUp } from './processes.ts';

/**
 * Resolves when the latest caller of `lockState` in this process has released the lock. Callers within the process
 * queue up here without a timeout, so that a slow disk does not make them fail with CLUSTER_BUSY.
 */
let unlocked: Promise<void> = Promise.resolve();

/** Locks the state against other processes and other callers in this one. Returns a function that unlocks it. */
export async function lockState(dir: string): Promise<() => Promise<void>> {
  const before = unlocked;
  const { promise, resolve } = withResolvers<void>();
  unlocked = promise;
  await before;
  try {
    const file = await createLockFile(dir);
    return () => rm(file, { force: true }).finally(resolve);
  } catch (cause) {
    resolve();
    throw cause;
  }
}

const lockFileOf = (dir: string, pid: number): string => join(dir, `state.lock.${pid}`);

/**
 * Creates this process's lock file, and returns its path once no other running process has one. Each process creates
 * its file before it looks for others, so of two that try concurrently, at least one sees the other and tries again.
 * @throws GrpError CLUSTER_BUSY after 5 s
 */
async function createLockFile(dir: string): Promise<string> {
  const file = lockFileOf(dir, process.pid);
  const deadline = performance.now() + 5_000;
  for (;;) {
    // The file may exist already, because a container can give this process the id of a command that was killed.
    await writeFile(file, '');
    const [rival] = await sweepLockFiles(dir);
    if (rival === undefined) return file;
    await rm(file, { force: true });
    if (performance.now() > deadline) throw cliError('CLUSTER_BUSY', { context: { file: rival } });
    await sleep(10 + Math.random() * 20); // random, so that two processes don't keep colliding
  }
}

/** Removes the lock files that killed commands have left behind, and returns those of other running processes. */
async function sweepLockFiles(dir: string): Promise<readonly string[]> {
  const pids = (await readdir(dir)).flatMap((name) => /^state\.lock\.(\d+)$/.exec(name)?.[1] ?? []).map(Number);
  const held: string[] = [];
  for (const pid of pids.filter((one) => one !== process.pid)) {
    if (lookUp(pid) === undefined) await rm(lockFileOf(dir, pid), { force: true });
    else held.push(lockFileOf(dir, pid));
  }
  return held;
}
