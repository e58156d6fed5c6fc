/**
 * A key-value store in memory for unit tests, without sockets or files.
 *
 * {@link memoryKv} returns the same kind of store as `openKv` and `connectKv`. Its method `connect` returns a
 * {@link MemoryKvClient}, which a test can cut off or crash.
 *
 * @module
 */
import { systemClock, type Clock, type OpenOptions } from '@grp/core';
import { checkOptions, checkValue, is, openChecks, type OptionChecks } from '@grp/core/internal';
import type { ReplicatedLog } from './backend.ts';
import { Kv } from './client/kv.ts';
import { clockCheck } from './client/options.ts';
import { KvMachine } from './kv-machine.ts';
import { MemoryLink } from './memory-link.ts';
import { KvService } from './service.ts';

/** The options of `memoryKv`. */
export interface MemoryKvOptions {
  /** The time of leases and timeouts (default: the system's, which follows fake timers that include `performance`). */
  readonly clock?: Clock | undefined;
}

/** A store in memory. Closing it also closes its clients. */
export interface MemoryKv extends Kv {
  /**
   * Returns a new client of this store, which stands for one process of your service.
   * @throws GrpError KV_CLOSED
   * @example
   * await using store = memoryKv();
   * const client = store.connect();
   * await client.lock('report');
   * client.crash(); // the lock stays taken until its lease expires
   */
  readonly connect: (options?: MemoryKvClientOptions) => MemoryKvClient;
}

/** The options of `MemoryKv.connect`. */
export interface MemoryKvClientOptions extends Omit<OpenOptions, 'signal'> {
  /** The timeout of a request (default 10 s, as with `connectKv`). */
  readonly timeoutMs?: number | undefined;
}

/** A client of a store in memory, which a test can make fail. Closing it leaves the store open. */
export interface MemoryKvClient extends Kv {
  /**
   * Cuts the connection until `heal`. Calls wait, and fail with KV_UNAVAILABLE at their timeout. Watches fall silent,
   * and the client loses its locks and leases when their time runs out.
   * @param what with `'responses'`, requests still reach the store, so a write takes effect even if its call fails
   */
  readonly cut: (what?: 'responses') => void;
  /** Restores the connection. Calls that are still waiting go ahead, and watches catch up. */
  readonly heal: () => void;
  /**
   * Ends the client without telling the store, so its locks stay taken until their leases expire. Your own code keeps
   * running, but its calls fail with KV_CLOSED, its watches end, and the signals of its locks and leases abort.
   */
  readonly crash: () => void;
}

const checks: OptionChecks<MemoryKvOptions> = { clock: clockCheck };
const clientChecks: OptionChecks<MemoryKvClientOptions> = {
  logger: openChecks.logger,
  onError: openChecks.onError,
  timeoutMs: is.timeout,
};

/**
 * Returns a new, empty store. It runs the code of a real server, with its revisions, leases, limits and errors. Close
 * it after the test, because the timers of leases keep the process alive.
 * @example
 * await using kv = memoryKv();
 * await kv.put('colour', 'blue');
 */
export function memoryKv(options: MemoryKvOptions = {}): MemoryKv {
  const { clock = systemClock() } = checkOptions('memoryKv', options, checks);
  const machine = new KvMachine();
  const log: ReplicatedLog = {
    propose: async (command) => machine.apply(command),
    readBarrier: async () => {},
    leading: true,
    serving: true,
  };
  const service = new KvService({ machine, log, clock });
  return Object.assign(new Kv(service, { clock }), {
    connect: (given: MemoryKvClientOptions = {}) => connect(service, clock, given),
  });
}

function connect(service: KvService, clock: Clock, options: MemoryKvClientOptions): MemoryKvClient {
  const { timeoutMs = 10_000, ...reporting } = checkOptions('store.connect', options, clientChecks);
  service.closed.throwIfAborted();
  const link = new MemoryLink(service, clock, timeoutMs);
  return Object.assign(new Kv(link, { ...reporting, clock }), {
    cut(what?: 'responses'): void {
      if (what !== undefined) checkValue('client.cut', 'what', what, is.oneOf('responses'));
      link.setState(what === undefined ? 'cut' : 'responses-cut');
    },
    heal: () => link.setState('connected'),
    crash: () => link.close(),
  });
}
