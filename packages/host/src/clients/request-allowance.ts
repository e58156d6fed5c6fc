// The allowance for large requests. All ports and all nodes of a process share it, because they share the memory.
import { RequestAllowance, type MemorySize } from '@grp/core/internal';
import { memoryLimits } from '@grp/storage/internal/node';

const mebibyte = 1_048_576;

/**
 * Returns how many bytes of requests a process may buffer. The fractions are small because a request is copied several
 * times on its way to the log: as text, as parsed JSON, as a command and as an entry.
 */
export function allowanceBytesOf({ heapBytes, memoryBytes }: MemorySize): number {
  return Math.floor(Math.max(4 * mebibyte, Math.min(heapBytes / 16, memoryBytes / 32, 256 * mebibyte)));
}

export const requestAllowance: RequestAllowance = new RequestAllowance(allowanceBytesOf(memoryLimits));
