import { silentLogger } from '@grp/core';
import type { KvBackend } from '../backend.ts';
import { EtcdBackend } from './backend.ts';
import type { EtcdClientOptions } from './endpoints.ts';

/**
 * Lets the worker thread that renews leases create its own client for the servers of `connectEtcd`. The thread imports
 * this file by the URL in `module`, and then calls `connect`.
 */
export const route = {
  module: import.meta.url,
  connect: (target: EtcdClientOptions): KvBackend => new EtcdBackend({ ...target, logger: silentLogger }),
};
