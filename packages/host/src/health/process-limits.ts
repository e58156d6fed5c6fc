// The limits that the operating system and Node.js put on this process (heap, container memory and open files), and how
// much of each is in use.
import { readdirSync } from 'node:fs';
import { performance } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';
import { memoryLimits } from '@grp/storage/internal/node';
import { descriptorsMax, type Capacity } from './capacity.ts';

/** The limits are read once, when this module is loaded. */
export const processLimits = { ...memoryLimits, descriptors: descriptorsMax() };

/** Returns the resident set size. Reading it needs a file descriptor, so if none is free, returns the heap size. */
export function residentBytes(): number {
  try {
    return process.memoryUsage.rss();
  } catch {
    return getHeapStatistics().total_physical_size;
  }
}

/**
 * Returns the bytes in use in the heap, apart from the young generation. This includes garbage. However, V8 collects
 * before garbage fills half of the free heap, so when the warning starts at 80%, at least 60% is live data.
 */
function heapBytes(): number {
  const oldSpaces = getHeapSpaceStatistics().filter(({ space_name: name }) => !name.startsWith('new_'));
  return oldSpaces.reduce((sum, space) => sum + space.space_used_size, 0);
}

/** Counting thousands of descriptors takes milliseconds, so the count is cached for this long. */
const countCacheMs = 5_000;
let counted = { at: -Infinity, count: 0 };

/** Returns the number of open file descriptors, on Linux. Returns `max` if counting them fails. */
export function openDescriptors(max: number): number {
  const now = performance.now();
  if (now >= counted.at + countCacheMs) counted = { at: now, count: countDescriptors(max) };
  return counted.count;
}

function countDescriptors(max: number): number {
  try {
    return readdirSync('/proc/self/fd').length;
  } catch {
    return max; // Listing the directory needs a descriptor too, so assume that all are in use.
  }
}

/** Returns the usage of the heap, and of container memory and file descriptors if their limits are known. */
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
