// The counts of a run mix faults with ordinary steps of the protocol, such as elections and view changes. This file
// tells them apart, so that a report can say when a run has passed only because nothing went wrong in it.
//
// A count belongs here only if it proves that a fault took place. For example, `cut` is missing because a scenario may
// cut the link from a node to itself, and `mid-multicast` because that crash can still be called off.

const faultNames: ReadonlySet<string> = new Set([
  // The network.
  'drop.loss',
  'drop.partition',
  'duplicate',
  'reorder',
  'corrupt',
  'partition',
  'delay',
  'line',
  'slow-outgoing',
  'slow-incoming',
  'slow-both',
  // Processes and their clocks.
  'crash',
  'host-crash',
  'exit',
  'pause',
  'clock-jump',
  'clock-drift',
  'cpu-slow',
  // Disks.
  'wipe',
  'disk-fault',
  'disk-slowMs',
  'disk-hangs',
  'disk-fails',
  'disk-full',
  'rot',
  'rotten',
  // Changes of members and leaders that a scenario forces.
  'leave',
  'exclude.false',
  'suspicion',
  'changed',
  'transferred',
  // The log of the file store.
  'echoes',
  'log-errors',
  'log-silent',
]);

/** Returns the counts that stand for faults, without those that are zero. */
export function faultsAmong(counts: Readonly<Record<string, number>>): Readonly<Record<string, number>> {
  return Object.fromEntries(Object.entries(counts).filter(([name, count]) => count > 0 && faultNames.has(name)));
}
