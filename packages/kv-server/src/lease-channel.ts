import { randomInt } from 'node:crypto';
import type { KvBackend } from '@grp/kv';
import { ThreadBackend } from './thread-backend.ts';
import type { Call, Reply } from './thread-messages.ts';

/**
 * The `LeaseRoute` module for `openKv({ thread })`. While the program's event loop is blocked, a helper thread renews
 * its leases. That thread imports this file by the URL in `module`, and calls `connect` to reach the server's thread
 * over a `BroadcastChannel`.
 */
export const route = { module: import.meta.url, connect };

function connect(name: string): Pick<KvBackend, 'execute' | 'close'> {
  const channel = new BroadcastChannel(name);
  // Several threads may share the channel. A random first id keeps their calls apart.
  const backend = new ThreadBackend(channel, randomInt(2 ** 47));
  channel.addEventListener('message', (event) => {
    // The channel also delivers the calls of those other threads, which we ignore.
    const message = (event as MessageEvent).data as Call | Reply;
    if (message.type === 'value' || message.type === 'error') backend.receive(message);
  });
  return { execute: backend.execute, close: () => channel.close() };
}
