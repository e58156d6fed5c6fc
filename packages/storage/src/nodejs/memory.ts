// The memory that Node.js and the system allow this process.
import { readFileSync } from 'node:fs';
import { freemem, totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import { resourceLimits } from 'node:worker_threads';

const mebibyte = 1_048_576;

/** The limit that V8 reports includes the room for young objects. */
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

/** The directories of the process's memory cgroup and of its parents, as far as the process can see them. */
function readCgroups(read: (file: string) => string): { readonly version: 1 | 2; readonly folders: readonly string[] } {
  const own = read('/proc/self/cgroup');
  const v1 = /^\d+:(?:[^:]*,)?memory(?:,[^:]*)?:(.*)$/m.exec(own)?.[1];
  const names = (v1 ?? /^0::(.*)$/m.exec(own)?.[1] ?? '').split('/').filter((name) => name !== '');

  // A container sees its own group at the root.
  const folders = [v1 === undefined ? '/sys/fs/cgroup' : '/sys/fs/cgroup/memory'];
  for (const name of names) folders.unshift(`${folders[0]}/${name}`);
  // A path with `..` leads to a group that is not below that root.
  return { version: v1 === undefined ? 2 : 1, folders: names.includes('..') ? [] : folders };
}

/**
 * With cgroup v1, Node.js reports the soft limit if it is the smaller one. That is a reservation, which a process may exceed.
 * @param read gives the text of a file, or an empty one
 */
export function hardLimitOf(reportedBytes: number, read: (file: string) => string): number {
  const folder = readCgroups(read).folders.find(
    (one) => Number(read(`${one}/memory.soft_limit_in_bytes`)) === reportedBytes,
  );
  return (folder !== undefined && Number(read(`${folder}/memory.limit_in_bytes`))) || reportedBytes;
}

/**
 * The smallest limit of the process's cgroup and of its parents, or Infinity. Node.js reads only the own one, which has no
 * limit if `MemoryMax` is set on a slice of systemd.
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
          // This figure includes the parents that a container cannot see.
          figureIn(read(`${folder}/memory.stat`), 'hierarchical_memory_limit'),
        ];

  // `max` and a missing file give no positive number.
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
 * The memory that a child process can get. `process.availableMemory` counts the file cache of a container as used, so it
 * reports almost nothing once the container has written enough. It also ignores the parents of a cgroup.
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
  /** The heap for lasting objects. */
  readonly heapBytes: number;
  /** Undefined: the process has no container with a limit. */
  readonly containerBytes: number | undefined;
  /** The limit of the container, or else the memory of the host. */
  readonly memoryBytes: number;
}

function readLimits(): MemoryLimits {
  const reported = process.constrainedMemory();
  const own = reported > 0 ? hardLimitOf(reported, readSystemFile) : Infinity;
  const memoryBytes = Math.min(own, readCgroupLimit(readSystemFile), totalmem());
  // The heap of Bun grows as long as there is memory. The limit that it reports is none.
  const heapBytes = process.versions['bun'] === undefined ? heapBytesMax() : memoryBytes;
  return { heapBytes, containerBytes: memoryBytes < totalmem() ? memoryBytes : undefined, memoryBytes };
}

/** The limits of this process. */
export const memoryLimits: MemoryLimits = readLimits();
