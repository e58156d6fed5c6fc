// Tunes V8 for a process that exists to run a node. The libraries never do this, because they share a process with the
// user's program.
import { setFlagsFromString } from 'node:v8';
import { isBusy } from '../../entry.ts';

/**
 * How much the heap may grow, in percent, before V8 runs the next full garbage collection. By default, V8 lets the heap
 * grow to a multiple of the live data if the machine has room, but a node shares its machine with other programs. A
 * file server (dfs) gets more room, because with the usual value it would spend a third of its time collecting garbage.
 * Nodes with a role that needs still more room (see `isBusy`) keep V8's default.
 */
const garbagePercent = { usual: 20, dfs: 60 };

/** Makes V8 collect garbage sooner, as far as these roles allow. */
export function limitGarbage(roles: readonly string[]): void {
  if (isBusy(roles)) return;
  setFlagsFromString(`--heap-growing-percent=${garbagePercent[roles.includes('dfs') ? 'dfs' : 'usual']}`);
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
