import type { KvBackend } from '../backend.ts';
import { KvHttpClient } from './client.ts';
import { httpTransport, type HttpTransportOptions } from './transport.ts';

/** How the thread that renews a lease reaches the servers of `connectKv`. The thread loads this file by `module`. */
export const route = {
  module: import.meta.url,
  connect: ({ servers, ...access }: HttpTransportOptions & { readonly servers: readonly string[] }): KvBackend =>
    new KvHttpClient({ servers, transport: httpTransport(access) }),
};
