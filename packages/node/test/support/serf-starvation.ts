// A Serf agent waits one second for the response to a ping. A grp node responds on its only thread, which now and then works
// for 50 ms, to compile a schema or to collect garbage. If twenty other threads want the same core, that takes longer
// than the second. So the members get priority, and a node tells when the machine has kept it waiting all the same.
import { globSync, readFileSync } from 'node:fs';
import { setPriority } from 'node:os';

/** Lets a process run before other tests, if the user may do that. */
export function prefer(pid: number | undefined): void {
  try {
    if (pid !== undefined) setPriority(pid, -10);
  } catch {
    // Only root may.
  }
}

const starvedMs = 400;

/** Calls back with the length of each long pause that this thread has spent almost entirely waiting for a core. */
export function watchStarvation(onStarved: (ms: number) => void): void {
  let before = { at: performance.now(), waitedMs: waitedMs() };
  setInterval(() => {
    const now = { at: performance.now(), waitedMs: waitedMs() };
    const pauseMs = now.at - before.at;
    if (pauseMs > starvedMs && now.waitedMs - before.waitedMs > 0.75 * pauseMs) onStarved(Math.round(pauseMs));
    before = now;
  }, 50).unref();
}

/** How long all threads of a process together have waited for a core so far. */
export function processWaitedMs(pid: number): number {
  return globSync(`/proc/${pid}/task/*`).reduce((sum, thread) => sum + waitedMs(thread), 0);
}

/** How long a thread has waited for a core so far. Only Linux tells. */
function waitedMs(thread = '/proc/thread-self'): number {
  try {
    return Number(readFileSync(`${thread}/schedstat`, 'utf8').split(' ')[1]) / 1e6;
  } catch {
    return 0;
  }
}
