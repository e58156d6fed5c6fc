import type { KvBackend } from '../backend.ts';
import { connectKv, type KvClientOptions } from './client.ts';

/** How the thread that renews a lease reaches the servers of `connectKv`. The thread loads this file by `module`. */
export const route = {
  module: import.meta.url,
  connect: (target: Pick<KvClientOptions, 'servers' | 'token' | 'tls'>): KvBackend => connectKv(target).backend,
};
