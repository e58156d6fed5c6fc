// Tunes V8 for a process that exists to run a node. The libraries never do this, because they share a process with the
// user's program.
import { setFlagsFromString } from 'node:v8';
import { isBusy } from '../../entry.ts';

/**
 * Sets how much the heap may grow before V8 runs the next full garbage collection. By default, V8 chooses between a
 * tenth and a multiple of the live data, depending on how fast the program allocates objects.
 */
export function setHeapGrowth(roles: readonly string[]): void {
  // load-command.ts has to save its compiled code before a flag changes.
  (process as NodeJS.EventEmitter).emit('grp:before-engine-flags');
  const percent = heapGrowthPercent(roles);
  if (percent !== undefined) setFlagsFromString(`--heap-growing-percent=${percent}`);
}

function heapGrowthPercent(roles: readonly string[]): number | undefined {
  // Large values need many bytes but few objects, so V8 would choose a low value, and collect after every few puts.
  if (roles.includes('kv')) return 100;
  if (isBusy(roles)) return undefined;
  // A node shares its machine with other programs, so the other roles get little room. A file server needs more, or it
  // would spend a third of its time collecting garbage.
  return roles.includes('dfs') ? 60 : 20;
}

/**
 * Makes V8 optimize a function after about an eighth of the usual number of calls. A write passes hundreds of functions
 * once each, so a lightly loaded server would otherwise run them unoptimized for minutes.
 *
 * Call this after the node has started. Before that, it would spend time and memory on code that never runs again.
 */
export function optimizeEarly(roles: readonly string[]): void {
  // Node.js 20 lacks these flags, and would print an error.
  if (process.versions.node.startsWith('20.')) return;
  if (!isBusy(roles) && !roles.includes('dfs')) return;
  setFlagsFromString('--invocation-count-for-maglev=50');
  setFlagsFromString('--invocation-count-for-turbofan=400');
}
