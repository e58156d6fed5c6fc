import { readFileSync } from 'node:fs';

/**
 * The largest resident size that this process has had. On Linux, `maxRSS` begins at the size of the parent, so the child
 * of a test worker with 600 MB would report 600 MB.
 */
export function peakBytes(): number {
  if (process.platform !== 'linux') return process.resourceUsage().maxRSS * 1_024;
  return Number(/VmHWM:\s*(\d+)/.exec(readFileSync('/proc/self/status', 'utf8'))?.[1]) * 1_024;
}
