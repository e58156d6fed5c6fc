// A real key-value store for the tests of `jobs`, which knows a store only as an interface.
import type { Clock } from '@grp/core';
import { Kv, KvMachine, KvService } from '@grp/kv';

export { kvError, type KvLease } from '@grp/kv';

/** One server without a disk, which applies each command at once. */
export function memoryKv(clock: Clock): { readonly kv: Kv; readonly service: KvService } {
  const machine = new KvMachine();
  const propose = async (command: Uint8Array) => machine.apply(command);
  const log = { propose, readBarrier: async () => {}, leading: true, serving: true };
  const service = new KvService({ machine, log, clock });
  return { kv: new Kv(service, { clock }), service };
}
