import { silentLogger } from '@grp/core';
import type { KvBackend } from '../backend.ts';
import { KvHttpClient, type KnownServers } from './client.ts';
import { httpTransport, type HttpTransportOptions } from './transport.ts';

/** How the thread that renews a lease reaches the servers of `connectKv`. The thread loads this file by `module`. */
export const route = {
  module: import.meta.url,
  connect: ({ servers, first, store, ...access }: HttpTransportOptions & KnownServers): KvBackend =>
    new KvHttpClient({ servers, first, store, transport: httpTransport(access), logger: silentLogger }),
};
