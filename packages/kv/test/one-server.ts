import { ManualClock } from '@grp/testkit/manual-clock';
import { Kv, KvMachine, KvService, type KvConfig, type ReplicatedLog } from '../src/index.ts';

/** A store with one server in virtual time. Tests can change `servers` and `log`. */
export function oneServer(config: Partial<KvConfig> = {}) {
  const clock = new ManualClock();
  const machine = new KvMachine(config);
  const servers = { level: 5, areAllUpgraded: true };
  const log = {
    propose: async (command: Uint8Array) => machine.apply(command),
    readBarrier: async () => {},
    leading: true as boolean,
    serving: true,
    levels: {
      risen: () => servers.level,
      async obtain(level: number) {
        if (servers.areAllUpgraded) servers.level = Math.max(servers.level, level);
        return servers.level >= level;
      },
    },
  } satisfies ReplicatedLog;
  const service = new KvService({ machine, log, clock });
  return { clock, machine, servers, log, service, kv: new Kv(service, { clock }) };
}
