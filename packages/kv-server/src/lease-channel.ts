import { randomInt } from 'node:crypto';
import type { KvBackend } from '@grp/kv';
import { ThreadBackend } from './thread-backend.ts';
import type { Call, Reply } from './thread-messages.ts';

/** How the thread that renews a lease reaches the thread of the server. It loads this file by `module`. */
export const route = { module: import.meta.url, connect };

function connect(name: string): Pick<KvBackend, 'execute' | 'close'> {
  const channel = new BroadcastChannel(name);
  const backend = new ThreadBackend(channel, randomInt(2 ** 47));
  channel.addEventListener('message', (event) => {
    // The channel also has the calls of the threads of other leases.
    const message = (event as MessageEvent).data as Call | Reply;
    if (message.type === 'value' || message.type === 'error') backend.receive(message);
  });
  return { execute: backend.execute, close: () => channel.close() };
}
