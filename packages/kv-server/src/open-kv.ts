import cluster from 'node:cluster';
import type { Check, GrpError } from '@grp/core';
import { guarded, guardedLogger, is, opening, reporterOf } from '@grp/core/internal';
import type { Kv } from '@grp/kv';
import type { Follower } from './feed.ts';
import { checkServerOptions, openServer, type ServerOptions } from './open-server.ts';

/** The options of `openKv`. They include the options of `createHost` and of the role `kv`. */
export interface OpenKvOptions extends ServerOptions {
  /**
   * Runs the server on a worker thread with its own heap, so that the program and the cluster do not slow each other
   * down (default false). In a bundled program, pass the URL of a file that calls `serveKvThread`.
   */
  readonly thread?: boolean | URL | undefined;
  /**
   * Called if an error stops the server. `closed` resolves with the same error. The handler should open the store again
   * or exit the process.
   */
  readonly onFault?: ((error: GrpError) => unknown) | undefined;
}

export const isThread: Check = is.either(
  is.boolean,
  is.such('the URL of a file', (value) => value instanceof URL),
);

/**
 * Starts one of the servers of a replicated store in this process, and resolves when the store is ready for requests.
 * If that takes more than 5 seconds, a warning says which servers are missing. The warning goes to `logger` if there is
 * one, and is otherwise emitted as a process warning.
 * @throws GrpError the errors of `createHost`; KV_UNAVAILABLE if the other servers did not start in time
 * @example
 * const seeds = ['10.0.0.1:7946', '10.0.0.2:7946', '10.0.0.3:7946'];
 * await using kv = await openKv({ bind: '10.0.0.1:7946', join: seeds, expect: 3, dataDir: 'data', keyFile: 'cluster.key' });
 * await kv.put('colour', 'blue');
 */
export function openKv(given: OpenKvOptions): Promise<Kv> {
  return openStore(given);
}

/** Does the work of `openKv`, and passes the values of a role's feed to `follower`. */
export async function openStore(given: OpenKvOptions, follower?: Follower): Promise<Kv> {
  const { all } = await checkServerOptions(given, { thread: isThread, onFault: is.function });
  const { thread, onFault, share = cluster.isWorker, ...rest } = all;
  const options = { ...rest, share };
  const ownFile = thread instanceof URL ? thread : undefined;
  const onThread = async (): Promise<Kv> => (await import('./open-thread.ts')).openThread(options, ownFile, follower);
  const store = await (thread ? opening(options.signal, onThread) : openServer(options, follower));
  if (onFault !== undefined) {
    const report = reporterOf({ onError: options.onError, logger: guardedLogger(options.logger) });
    void store.closed.then((error) => error && guarded(report, 'onFault', onFault)(error as GrpError));
  }
  return store;
}
