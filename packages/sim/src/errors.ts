import { defineErrors } from '@grp/core';

/** The errors of the simulator. */
export const simError = defineErrors({
  SIM_PORT_IN_USE: { kind: 'conflict', message: '$address is already open.', hint: 'Close it first, or use port 0.' },
  SIM_NODE_UNKNOWN: { kind: 'usage', message: 'There is no node $name.', hint: 'Add it with world.addNode.' },
  SIM_NODE_EXISTS: { kind: 'usage', message: 'The node $name already exists.', hint: 'Names are unique.' },
  SIM_NODE_NOT_RUNNING: { kind: 'usage', message: 'Node $name is $state.', hint: 'Restart or resume it first.' },
  SIM_NEEDS_ASYNC: {
    kind: 'usage',
    message: 'A promise was settled in a run that does not wait for promises.',
    hint: 'Use await world.run(ms) or world.runUntil, because this code, or a disk that it uses, needs promises.',
  },
  SIM_TIMEOUT: {
    kind: 'violated',
    message: 'This did not happen within $withinMs ms: $what (virtual time $now ms, seed $seed).',
    hint: 'Run this seed again with a trace, which shows what happened.',
  },
  SIM_SEEDS_FAILED: {
    kind: 'violated',
    message: '$failureCount of $seedCount seeds failed.\n$report',
  },
  SIM_NOTHING_CHECKED: {
    kind: 'usage',
    message: '$check has checked nothing, because $reason.',
    hint: 'This is a warning. Change the test, because it would also pass with a wrong program.',
  },
  SIM_NODE_FAILED: {
    kind: 'violated',
    message: 'Node $node threw at $now ms (seed $seed): $reason',
  },
});

/** The error codes of the simulated disk, which are those of a real one. */
export const diskError = defineErrors({
  DISK_NOT_FOUND: { kind: 'not-found', message: 'There is no file $file.' },
  DISK_IO: { kind: 'failure', message: '$operation of $file failed: input/output error.' },
  DISK_FULL: { kind: 'failure', message: 'The disk is full: $operation of $file.', hint: 'Free some space.' },
  DISK_LOCKED: { kind: 'conflict', message: 'The directory is in use by another process.' },
});
