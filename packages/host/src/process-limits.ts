// The limits that the system and Node.js set for this process.
import { readdirSync, readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { performance } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';
import type { Capacity } from './capacity.ts';

const mebibyte = 1_048_576;
/** The memory of a node without data. */
const idleBytes = 32 * mebibyte;

/** The heap for lasting objects. The limit that V8 reports includes the room for young ones. */
function heapBytesMax(): number {
  const flags = [process.env['NODE_OPTIONS'] ?? '', ...process.execArgv].join(' ');
  const given = Number([...flags.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1] ?? 0) * mebibyte;
  const reported = getHeapStatistics().heap_size_limit;
  return given > 0 ? Math.min(given, reported) : Math.round(Math.max(reported * 0.75, reported - 192 * mebibyte));
}

/** Undefined: no container limits the memory. */
function containerBytesMax(): number | undefined {
  const bytes = process.constrainedMemory();
  return bytes > 0 && bytes < totalmem() ? bytes : undefined;
}

/** Undefined: the system does not tell, or there is no limit. */
function descriptorsMax(): number | undefined {
  try {
    return Number(/^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1]) || undefined;
  } catch {
    return undefined; // not on Linux
  }
}

/** These do not change while the process runs. */
export const processLimits = {
  heapBytes: heapBytesMax(),
  containerBytes: containerBytesMax(),
  descriptors: descriptorsMax(),
};

/** The size of a replicated state that this process can hold. The other half is for its history, snapshots and requests. */
export function budgetBytes(): number {
  const { heapBytes, containerBytes = Infinity } = processLimits;
  return Math.max(mebibyte, Math.floor((Math.min(heapBytes, containerBytes) - idleBytes) / 2));
}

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

function openDescriptors(max: number): number {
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
  if (containerBytes !== undefined)
    all.push({
      name: 'memory',
      used: residentBytes(),
      max: containerBytes,
      unit: 'bytes',
      wayOut: 'raise the memory limit of its container',
    });
  if (descriptors !== undefined)
    all.push({
      name: 'descriptors',
      used: openDescriptors(descriptors),
      max: descriptors,
      wayOut: 'raise the limit of open files: ulimit -n, or LimitNOFILE',
    });
  return all;
}
