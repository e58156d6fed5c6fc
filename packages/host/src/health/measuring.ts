// What `grp bench` and the other benchmarks say of the machine, and how they calculate.
import { readFileSync } from 'node:fs';
import { cpus, loadavg, release, type } from 'node:os';

/** The hardware and software that a report names, and the load before and after the run. */
export function machineOf(loadBefore: number) {
  const processor = cpus()[0]?.model.trim() ?? 'unknown';
  const system = `${type()} ${release()}`;
  return { processor, cores: cpus().length, system, node: process.versions.node, loadBefore, loadAfter: load() };
}

/** Processes that want to run, on average over the last minute. */
export function load(): number {
  return round(loadavg()[0] ?? 0, 1);
}

/** CPU seconds that processes have used so far, as Linux counts them. */
export function readCpuSeconds(pids: readonly number[]): number {
  let ticks = 0;
  for (const pid of pids) {
    try {
      const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? [];
      ticks += Number(fields[11] ?? 0) + Number(fields[12] ?? 0);
    } catch {
      // It has ended.
    }
  }
  return ticks / 100;
}

/** Rounds to so many digits after the point. */
export function round(value: number, digits: number): number {
  return Math.round(value * 10 ** digits) / 10 ** digits;
}

/** By nearest rank: a value that was measured; 0 for none. */
export function percentile(values: readonly number[], share: number): number {
  const sorted = values.toSorted((a, b) => a - b);
  return sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)] ?? 0;
}
