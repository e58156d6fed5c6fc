// The allowance for large requests and responses. All ports and all nodes of a process share it, because they share the memory.
import { defineErrors, type GrpError } from '@grp/core';
import { RequestAllowance, sharedTraits, type MemorySize } from '@grp/core/internal';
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

/** Scales a number of concurrent transfers down for an allowance below 64 MiB, at most to a quarter. */
export function scaledToMemory(count: number, { maxBytes } = requestAllowance): number {
  return Math.ceil(count * Math.min(1, Math.max(0.25, maxBytes / (64 * mebibyte))));
}

const allowanceError = defineErrors({
  NODE_BUSY: {
    kind: 'unreachable',
    traits: sharedTraits.NODE_BUSY,
    message: 'The node has no memory for another large request or response.',
    hint: 'Nothing was done. Try again, send fewer large requests at a time, or give the node more memory.',
  },
});

export function busyError(): GrpError {
  return allowanceError('NODE_BUSY');
}
