// A hidden role of `openNode`, through which the node tells its program when it is ready and how to reach its files.
// `@grp/kv-server` carries this news to the program, even from a thread or from another process (its feed.ts).
import { is } from '@grp/core/internal';
import { dfs } from '@grp/dfs-server';
import type { DfsClient, OwnServer } from '@grp/dfs-server/internal';
import { defineRole, type HostStatus } from '@grp/host';
import type { InternalRoleContext } from '@grp/host/internal';
import type { Feed } from '@grp/kv-server/internal';

/** What the node tells its program. */
export interface NodeNews {
  /** Why the node is not ready yet. Once it has been ready, this stays empty. */
  readonly waitsFor: readonly Pick<HostStatus['notReady'][number], 'role' | 'code' | 'reason'>[];
  /** The role's own client, if the node runs beside the program and has the role dfs. */
  readonly client?: DfsClient | undefined;
  /** How to reach the file server, if the node runs elsewhere and has the role dfs. */
  readonly server?: OwnServer | undefined;
}

/** How often the role looks at the node's status, until the node is ready for the first time. */
const pollMs = 20;

/** `isBesideProgram` means that the node runs on the program's own thread, and is not shared. */
export const programFeed = defineRole<{ readonly isBesideProgram?: boolean }, Feed>({
  name: 'program-feed',
  summary: 'Tells the program that has opened the node about it',
  isFrontEnd: true,
  options: { isBesideProgram: is.boolean },
  module: import.meta.url,
  async open(context: InternalRoleContext, { isBesideProgram = false }) {
    const { clock, host, options } = context;
    const client = context.service(dfs);
    const describe = client === undefined || isBesideProgram ? undefined : await describeFiles(context);

    let waitsFor: NodeNews['waitsFor'] = [{ role: 'node', code: 'starting', reason: 'it is starting' }];
    const listeners = new Set<(news: NodeNews) => void>();
    const news = (): NodeNews => ({ waitsFor, ...(isBesideProgram ? { client } : { server: describe?.() }) });
    const publish = (): void => listeners.forEach((listener) => listener(news()));

    let cancelPoll: (() => void) | undefined;
    const poll = (): void => {
      const status = host.status();
      const now = status.notReady.map(({ role, code, reason }) => ({ role, code, reason }));
      if (status.ready || (now.length > 0 && JSON.stringify(now) !== JSON.stringify(waitsFor))) {
        waitsFor = now;
        publish();
      }
      if (!status.ready) cancelPoll = clock.wakeAt(clock.now() + pollMs, poll);
    };
    let cancelKeys: (() => void) | undefined;
    return {
      service(listener) {
        listeners.add(listener);
        listener(news());
        return () => void listeners.delete(listener);
      },
      async start() {
        cancelKeys = options.keyring?.onChange(publish);
        poll();
      },
      async stop() {
        cancelKeys?.();
        cancelPoll?.();
      },
    };
  },
});

/** Imports the file store on demand, so that a node without it does not load it. */
async function describeFiles(context: InternalRoleContext): Promise<() => OwnServer> {
  const { loadOwnServer } = await import('@grp/dfs-server/internal');
  return (await loadOwnServer()).describeServer(context, context.networkOf(dfs) as ReturnType<typeof context.network>);
}
