// A replica that has diverged from the majority must not be read.
import { systemClock } from '@grp/core';
import { expect, onTestFinished, test } from 'vitest';
import { Kv } from '../src/index.ts';
import { KvMachine } from '../src/kv-machine.ts';
import { KvService } from '../src/service.ts';

test('a server whose replica has diverged refuses reads, and gives its watchers no changes', async () => {
  const machine = new KvMachine();
  let hasDiverged = false;
  const log = {
    propose: async (command: Uint8Array) => machine.apply(command),
    readBarrier: async () => {},
    differs: () => hasDiverged,
    leading: true,
    serving: true,
  };
  const clock = systemClock();
  const service = new KvService({ machine, log, clock });
  onTestFinished(() => service.close());
  await new Kv(service, { clock }).put('a', '1');
  const watcher = service.openWatcher({ key: Buffer.from('a'), rangeEnd: new Uint8Array(0), fromRevision: 1 });
  await service.barrier();

  hasDiverged = true;
  const unavailable = expect.objectContaining({ code: 'KV_UNAVAILABLE' });
  await expect(service.barrier()).rejects.toEqual(unavailable);
  expect(() => watcher.read()).toThrow(unavailable);
});
