import { ManualClock } from '@grp/testkit/manual-clock';
import type { ReplicatedLog } from '../src/backend.ts';
import { Kv, type KvConfig } from '../src/index.ts';
import { KvMachine } from '../src/kv-machine.ts';
import { KvService } from '../src/service.ts';

/** A store with one server in virtual time. Tests can change `log`. */
export function oneServer(config: Partial<KvConfig> = {}) {
  const clock = new ManualClock();
  const machine = new KvMachine(config);
  const log = {
    propose: async (command: Uint8Array) => machine.apply(command),
    readBarrier: async () => {},
    leading: true as boolean,
    serving: true,
  } satisfies ReplicatedLog;
  const service = new KvService({ machine, log, clock });
  return { clock, machine, log, service, kv: new Kv(service, { clock }) };
}
