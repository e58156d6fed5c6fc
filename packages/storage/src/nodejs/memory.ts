// Finds out how much memory this process may use. Servers derive their memory budgets and warnings from the result.
//
// There are two limits: the size of V8's heap, and the memory of the container or host. On Linux, containers and
// systemd limit memory through control groups (cgroups). Node.js reports a cgroup's limit and usage, but its figures
// are misleading in several cases, so this file also reads /sys/fs/cgroup itself. It supports cgroup v1 and v2.
//
// Each `read` parameter is a function that returns a file's text, or '' if it is unreadable. Tests pass in a fake.
import { readFileSync } from 'node:fs';
import { freemem, totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import { resourceLimits } from 'node:worker_threads';

const mebibyte = 1_048_576;

/**
 * Returns the size limit of V8's old generation, where long-lived objects are kept. The limit that V8 reports also
 * includes the young generation. So use the configured size if there is one, and otherwise subtract an estimate for the
 * young generation: 192 MiB, but at most a quarter of the heap.
 */
function heapBytesMax(): number {
  const flags = [process.env['NODE_OPTIONS'] ?? '', ...process.execArgv].join(' ');
  const flag = [...flags.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1];
  // Only a worker thread has resource limits.
  const given = Number(flag ?? resourceLimits.maxOldGenerationSizeMb ?? 0) * mebibyte;
  const reported = getHeapStatistics().heap_size_limit;
  return given > 0 ? Math.min(given, reported) : Math.round(Math.max(reported * 0.75, reported - 192 * mebibyte));
}

function readSystemFile(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    return '';
  }
}

/** Returns the directories of this process's memory cgroup and of its visible ancestors, innermost first. */
function readCgroups(read: (file: string) => string): { readonly version: 1 | 2; readonly folders: readonly string[] } {
  const own = read('/proc/self/cgroup');
  const v1 = /^\d+:(?:[^:]*,)?memory(?:,[^:]*)?:(.*)$/m.exec(own)?.[1];
  const names = (v1 ?? /^0::(.*)$/m.exec(own)?.[1] ?? '').split('/').filter((name) => name !== '');

  // Always include the root, because that is where a container sees its own cgroup.
  const folders = [v1 === undefined ? '/sys/fs/cgroup' : '/sys/fs/cgroup/memory'];
  for (const name of names) folders.unshift(`${folders[0]}/${name}`);
  // A path with `..` means that the cgroup lies outside the visible tree, so none of these directories apply.
  return { version: v1 === undefined ? 2 : 1, folders: names.includes('..') ? [] : folders };
}

/**
 * Corrects the result of `process.constrainedMemory`. With cgroup v1, Node.js reports the soft limit if it is below the
 * hard limit, but the soft limit is only a reservation that the process may exceed. If `reportedBytes` is a soft limit,
 * this returns the hard limit of the same cgroup.
 */
export function hardLimitOf(reportedBytes: number, read: (file: string) => string): number {
  const folder = readCgroups(read).folders.find(
    (one) => Number(read(`${one}/memory.soft_limit_in_bytes`)) === reportedBytes,
  );
  return (folder !== undefined && Number(read(`${folder}/memory.limit_in_bytes`))) || reportedBytes;
}

/**
 * Returns the smallest limit among this process's cgroup and its ancestors, or Infinity. Node.js reads only the
 * process's own cgroup, and so misses a limit such as `MemoryMax` on a systemd slice.
 */
export function readCgroupLimit(read: (file: string) => string): number {
  const { version, folders } = readCgroups(read);
  return Math.min(...folders.map((folder) => readLimit(folder, version, read)));
}

function readLimit(folder: string, version: 1 | 2, read: (file: string) => string): number {
  const limits =
    version === 2
      ? [read(`${folder}/memory.max`), read(`${folder}/memory.high`)]
      : [
          read(`${folder}/memory.limit_in_bytes`),
          // This figure also reflects the limits of ancestors that a container cannot see.
          figureIn(read(`${folder}/memory.stat`), 'hierarchical_memory_limit'),
        ];

  // Ignore `max` (NaN) and missing files (0). Both mean that there is no limit.
  return Math.min(...limits.map(Number).filter((bytes) => bytes > 0));
}

function figureIn(stat: string, name: string): number {
  return Number(new RegExp(`^${name} (\\d+)$`, 'm').exec(stat)?.[1] ?? 0);
}

const usageNames = {
  1: { file: 'memory.usage_in_bytes', caches: ['total_active_file', 'total_inactive_file'] },
  2: { file: 'memory.current', caches: ['active_file', 'inactive_file'] },
} as const;

/**
 * Returns how many bytes a child process could still allocate.
 *
 * `process.availableMemory` is unsuitable for this. It treats a container's page cache as used, so it reports almost
 * nothing once the container has written enough files. It also ignores the limits of ancestor cgroups.
 */
export function readFreeMemory(read = readSystemFile, hostBytes = freemem()): number {
  const { version, folders } = readCgroups(read);
  const { file, caches } = usageNames[version];
  const freeIn = (folder: string): number => {
    const stat = read(`${folder}/memory.stat`);
    const cachedBytes = caches.reduce((sum, name) => sum + figureIn(stat, name), 0);
    return readLimit(folder, version, read) - Number(read(`${folder}/${file}`)) + cachedBytes;
  };
  return Math.max(0, Math.min(hostBytes, ...folders.map(freeIn)));
}

interface MemoryLimits {
  /** The heap size available to long-lived objects (V8's old generation). */
  readonly heapBytes: number;
  /** The container's (cgroup's) memory limit, or undefined if there is no limit below the host's memory. */
  readonly containerBytes: number | undefined;
  /** The container's limit if there is one, and otherwise the host's memory. */
  readonly memoryBytes: number;
}

function readLimits(): MemoryLimits {
  const reported = process.constrainedMemory();
  const own = reported > 0 ? hardLimitOf(reported, readSystemFile) : Infinity;
  const memoryBytes = Math.min(own, readCgroupLimit(readSystemFile), totalmem());
  // Bun's heap grows for as long as there is memory, regardless of the limit that Bun reports.
  const heapBytes = process.versions['bun'] === undefined ? heapBytesMax() : memoryBytes;
  return { heapBytes, containerBytes: memoryBytes < totalmem() ? memoryBytes : undefined, memoryBytes };
}

/** The memory limits of this process, read once when the module is loaded. */
export const memoryLimits: MemoryLimits = readLimits();
