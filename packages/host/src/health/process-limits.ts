// The limits that the system and Node.js set for this process.
import { readdirSync } from 'node:fs';
import { performance } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';
import { memoryLimits } from '@grp/storage/node';
import { descriptorsMax, type Capacity } from './capacity.ts';

/** These do not change while the process runs. */
export const processLimits = { ...memoryLimits, descriptors: descriptorsMax() };

/** The resident memory. Asking for it needs a file descriptor; without one, this is the heap. */
export function residentBytes(): number {
  try {
    return process.memoryUsage.rss();
  } catch {
    return getHeapStatistics().total_physical_size;
  }
}

/** Garbage counts, too. V8 collects it before it fills half of the free heap, so 80 % means that 60 % are alive. */
function heapBytes(): number {
  const lasting = getHeapSpaceStatistics().filter(({ space_name: name }) => !name.startsWith('new_'));
  return lasting.reduce((sum, space) => sum + space.space_used_size, 0);
}

/** Counting thousands of descriptors takes milliseconds, so a count is used for this time. */
const countMs = 5_000;
let counted = { at: -Infinity, count: 0 };

/** The number of open file descriptors, on Linux. `max` if none is left to count them. */
export function openDescriptors(max: number): number {
  const now = performance.now();
  if (now >= counted.at + countMs) counted = { at: now, count: countDescriptors(max) };
  return counted.count;
}

function countDescriptors(max: number): number {
  try {
    return readdirSync('/proc/self/fd').length;
  } catch {
    return max; // none is left for this
  }
}

export function processCapacities(): readonly Capacity[] {
  const { heapBytes: heapMax, containerBytes, descriptors } = processLimits;
  const wayOut = 'delete data, or raise --max-old-space-size in NODE_OPTIONS';
  const all: Capacity[] = [{ name: 'heap', used: heapBytes(), max: heapMax, unit: 'bytes', wayOut }];
  if (containerBytes !== undefined) {
    all.push({
      name: 'memory',
      used: residentBytes(),
      max: containerBytes,
      unit: 'bytes',
      wayOut: 'raise the memory limit of its container',
    });
  }
  if (descriptors !== undefined) {
    all.push({
      name: 'descriptors',
      used: openDescriptors(descriptors),
      max: descriptors,
      wayOut: 'raise the limit of open files: ulimit -n, or LimitNOFILE',
    });
  }
  return all;
}
