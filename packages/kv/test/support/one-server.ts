import { systemClock } from '@grp/core';
import { onTestFinished } from 'vitest';
import { KvMachine } from '../../src/kv-machine.ts';
import { KvService } from '../../src/service.ts';

/** A service whose log commits at once. */
export function oneServer() {
  const machine = new KvMachine();
  const clock = systemClock();
  const log = {
    propose: async (command: Uint8Array) => machine.apply(command),
    readBarrier: async () => {},
    leading: true,
    serving: true,
  };
  const service = new KvService({ machine, log, clock });
  onTestFinished(() => service.close());
  return { machine, service, clock };
}
