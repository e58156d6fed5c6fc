// The memory that Node.js and the system allow this process.
import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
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

/**
 * With cgroup v1, Node.js reports the soft limit if it is the smaller one. That is a reservation, which a process may exceed.
 * @param read gives the text of a file, or an empty one
 */
export function hardLimitOf(reportedBytes: number, read: (file: string) => string): number {
  const path = /^\d+:(?:[^:]*,)?memory(?:,[^:]*)?:(.*)$/m.exec(read('/proc/self/cgroup'))?.[1] ?? '';
  // A container sees its own group at the root.
  const folder = [`/sys/fs/cgroup/memory${path}`, '/sys/fs/cgroup/memory'].find(
    (one) => Number(read(`${one}/memory.soft_limit_in_bytes`)) === reportedBytes,
  );
  return (folder !== undefined && Number(read(`${folder}/memory.limit_in_bytes`))) || reportedBytes;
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
  const memoryBytes = Math.min(reported > 0 ? hardLimitOf(reported, readSystemFile) : Infinity, totalmem());
  // The heap of Bun grows as long as there is memory. The limit that it reports is none.
  const heapBytes = process.versions['bun'] === undefined ? heapBytesMax() : memoryBytes;
  return { heapBytes, containerBytes: memoryBytes < totalmem() ? memoryBytes : undefined, memoryBytes };
}

/** The limits of this process. */
export const memoryLimits: MemoryLimits = readLimits();
