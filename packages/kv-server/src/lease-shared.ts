// While a program's event loop is blocked, a helper thread renews its leases. This file connects that thread to the
// store if the process shares a server with other processes (shared-server.ts).
import { connectKv, type KvBackend, type KvClientOptions } from '@grp/kv';

/**
 * Where the helper thread sends its commands. While a different process runs the server, `other` holds its address and
 * secret. After this process has taken over, `module` and `own` are the route and target from lease-route.ts.
 */
export type SharedTarget =
  | { readonly other: Pick<KvClientOptions, 'servers' | 'token'> }
  | { readonly module: string; readonly own: unknown };

type Backend = Pick<KvBackend, 'execute' | 'close'>;

/** The helper thread imports this file by the URL in `module`, and calls `connect` (see `LeaseRoute`). */
export const route = { module: import.meta.url, connect };

function connect(target: SharedTarget): Backend {
  if ('other' in target) return connectKv(target.other).backend;
  const loaded = import(target.module) as Promise<{ readonly route: { connect(own: unknown): Backend } }>;
  const backend = loaded.then(({ route: own }) => own.connect(target.own));
  return {
    execute: async (request, options) => (await backend).execute(request, options),
    close: async () => (await backend.catch(() => undefined))?.close(),
  };
}
