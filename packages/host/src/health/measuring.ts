// Helpers that `grp bench` and the other benchmarks share, to describe the machine and to summarize measurements.
import { readFileSync } from 'node:fs';
import { cpus, loadavg, release, type } from 'node:os';

/** Describes this machine for a benchmark report. Call it after the run, with the result of `load` from before. */
export function machineOf(loadBefore: number) {
  const processor = cpus()[0]?.model.trim() ?? 'unknown';
  const system = `${type()} ${release()}`;
  return { processor, cores: cpus().length, system, node: process.versions.node, loadBefore, loadAfter: load() };
}

/** Returns the system's one-minute load average. */
export function load(): number {
  return round(loadavg()[0] ?? 0, 1);
}

/** Returns the total CPU time, in seconds, that these processes have used so far. Works only on Linux. */
export function readCpuSeconds(pids: readonly number[]): number {
  let ticks = 0;
  for (const pid of pids) {
    try {
      // Split what follows the command name in parentheses. Indexes 11 and 12 are user and system time, in 10 ms ticks.
      const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? [];
      ticks += Number(fields[11] ?? 0) + Number(fields[12] ?? 0);
    } catch {
      // The process has exited.
    }
  }
  return ticks / 100;
}

/** Rounds to `digits` decimal places. */
export function round(value: number, digits: number): number {
  return Math.round(value * 10 ** digits) / 10 ** digits;
}

/**
 * Returns a percentile by the nearest-rank method, so the result is one of `values`, or 0 if there are none.
 * @param share the percentile as a fraction, such as 0.99
 */
export function percentile(values: readonly number[], share: number): number {
  const sorted = values.toSorted((a, b) => a - b);
  return sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)] ?? 0;
}
