import { silentLogger } from '@grp/core';
import type { KvBackend } from '../backend.ts';
import { EtcdBackend } from './backend.ts';
import type { EtcdClientOptions } from './endpoints.ts';

/** How the thread that renews a lease reaches the servers of `connectEtcd`. The thread loads this file by `module`. */
export const route = {
  module: import.meta.url,
  connect: (target: EtcdClientOptions): KvBackend => new EtcdBackend({ ...target, logger: silentLogger }),
};
