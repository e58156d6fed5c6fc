// A real disk whose system calls fail on order. `sick-disk.c` describes the orders.
import { execFileSync, spawnSync } from 'node:child_process';
import { join } from 'node:path';

/** Why the shim cannot be used here; undefined: it can. */
export function whyNoSickDisk(): string | undefined {
  if (process.platform !== 'linux') return 'the shim is for Linux';
  return spawnSync('gcc', ['--version']).status === 0 ? undefined : 'gcc is not installed';
}

/** Builds the shim in a directory, and returns the value for `LD_PRELOAD`. */
export function buildSickDisk(dir: string): string {
  const shim = join(dir, 'sick-disk.so');
  execFileSync('gcc', ['-O2', '-shared', '-fPIC', '-o', shim, join(import.meta.dirname, 'sick-disk.c'), '-ldl']);
  return shim;
}
