// The memory that Node.js and the system allow this process.
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';

const mebibyte = 1_048_576;

/** The limit that V8 reports includes the room for young objects. */
function heapBytesMax(): number {
  const flags = [process.env['NODE_OPTIONS'] ?? '', ...process.execArgv].join(' ');
  const given = Number([...flags.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1] ?? 0) * mebibyte;
  const reported = getHeapStatistics().heap_size_limit;
  return given > 0 ? Math.min(given, reported) : Math.round(Math.max(reported * 0.75, reported - 192 * mebibyte));
}

function containerBytesMax(): number | undefined {
  const bytes = process.constrainedMemory();
  return bytes > 0 && bytes < totalmem() ? bytes : undefined;
}

/** The heap of this process for lasting objects, and the limit of its container, if it has one. */
export const memoryLimits: { readonly heapBytes: number; readonly containerBytes: number | undefined } = {
  heapBytes: heapBytesMax(),
  containerBytes: containerBytesMax(),
};
