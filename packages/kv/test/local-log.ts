import { systemClock } from '@grp/core';
import type { EtcdCluster } from '../src/etcd/ports.ts';
import type { KvConfig } from '../src/index.ts';
import { KvMachine } from '../src/kv-machine.ts';
import { KvService } from '../src/service.ts';

/** A log with one server: what is proposed is committed. */
export function localService(config: Partial<KvConfig> = {}): { service: KvService; machine: KvMachine } {
  const machine = new KvMachine(config);
  const log = {
    propose: async (command: Uint8Array) => machine.apply(command),
    readBarrier: async () => {},
    leading: true,
    serving: true,
  };
  return { machine, service: new KvService({ machine, log, clock: systemClock() }) };
}

/** The only server of its cluster. */
export const aloneInCluster: EtcdCluster = {
  name: 'kv',
  status: () => ({ id: 'a', term: 1, leader: 'a', lastIndex: 5, appliedIndex: 5, isLearner: false }),
  members: () => [{ id: 'a', name: 'a', peer: '127.0.0.1:1', client: '127.0.0.1:2', isLearner: false, isLeader: true }],
  transferLeadership: async () => false,
  compactLog: async () => {},
  async *backup() {
    yield new Uint8Array(512 + 32);
  },
};
