// `close()` is called while `start()` is still opening the port.
import { once } from 'node:events';
import { connect } from 'node:net';
import { systemClock, type Address, type Clock } from '@grp/core';
import { expect, test } from 'vitest';
import { EtcdServer } from '../src/etcd/server.ts';
import { aloneInCluster, localService } from './local-log.ts';

test('a server that is closed during its start leaves no port and no timer behind', async () => {
  const timers = new Set<object>();
  const clock: Clock = {
    ...systemClock(),
    wakeAt() {
      const timer = {};
      timers.add(timer);
      return () => void timers.delete(timer);
    },
  };
  const bind = '127.0.0.1:0' as Address;
  const server = new EtcdServer({ bind, clock, service: localService({}).service, cluster: aloneInCluster });
  const starting = server.start();
  await server.close(0);
  const { port } = await starting;

  expect(timers.size).toBe(0);
  await expect(once(connect(port, '127.0.0.1'), 'connect')).rejects.toMatchObject({ code: 'ECONNREFUSED' });
});
