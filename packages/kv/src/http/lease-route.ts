import { silentLogger } from '@grp/core';
import type { KvBackend } from '../backend.ts';
import { KvHttpClient, type KnownServers } from './client.ts';
import { httpTransport, type HttpTransportOptions } from './transport.ts';

/**
 * Lets the worker thread that renews leases create its own client for the servers of `connectKv`. The thread imports
 * this file by the URL in `module`, and then calls `connect`.
 */
export const route = {
  module: import.meta.url,
  connect: ({ servers, first, store, ...access }: HttpTransportOptions & KnownServers): KvBackend =>
    new KvHttpClient({ servers, first, store, transport: httpTransport(access), logger: silentLogger }),
};
