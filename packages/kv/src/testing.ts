/**
 * A key-value store in memory for unit tests, without sockets or files.
 *
 * {@link memoryKv} returns the same kind of store as `openKv` and `connectKv`.
 *
 * @module
 */
import { systemClock, type Clock } from '@grp/core';
import { checkOptions, type OptionChecks } from '@grp/core/internal';
import type { ReplicatedLog } from './backend.ts';
import { Kv } from './client/kv.ts';
import { clockCheck } from './client/options.ts';
import { KvMachine } from './kv-machine.ts';
import { KvService } from './service.ts';

/** The options of `memoryKv`. */
export interface MemoryKvOptions {
  /** The time of leases and timeouts (default: the system's, which follows fake timers that include `performance`). */
  readonly clock?: Clock | undefined;
}

const checks: OptionChecks<MemoryKvOptions> = { clock: clockCheck };

/**
 * Returns a new, empty store. It runs the code of a real server, with its revisions, leases, limits and errors. Close
 * it after the test, because the timers of leases keep the process alive.
 * @example
 * await using kv = memoryKv();
 * await kv.put('colour', 'blue');
 */
export function memoryKv(options: MemoryKvOptions = {}): Kv {
  const { clock = systemClock() } = checkOptions('memoryKv', options, checks);
  const machine = new KvMachine();
  const log: ReplicatedLog = {
    propose: async (command) => machine.apply(command),
    readBarrier: async () => {},
    leading: true,
    serving: true,
  };
  return new Kv(new KvService({ machine, log, clock }), { clock });
}
