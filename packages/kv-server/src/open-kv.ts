import cluster from 'node:cluster';
import type { GrpError } from '@grp/core';
import { guarded, guardedLogger, is, opening, reporterOf } from '@grp/core/edge';
import type { Kv } from '@grp/kv';
import { checkServerOptions, openServer, type ServerOptions } from './open-server.ts';

/** The options of a server of the store: those of `createHost`, those of the role `kv`, and these. */
export interface OpenKvOptions extends ServerOptions {
  /**
   * Runs the server on a worker thread with its own heap, so that the program and the cluster do not slow each other
   * (default false). In a bundle, give the URL of a file that calls `serveKvThread`.
   */
  readonly thread?: boolean | URL | undefined;
  /** Called when the server has stopped by itself, with the error that `closed` gives. Open the store again, or exit. */
  readonly onFault?: ((error: GrpError) => unknown) | undefined;
}

const isThread = is.either(
  is.flag,
  is.such('the URL of a file', (value) => value instanceof URL),
);

/**
 * Starts one of the servers of a replicated store in this process. Resolves when the store responds. If this takes more
 * than 5 seconds, a warning of the process says which servers are missing, or a given logger does.
 * @throws GrpError as `createHost`; KV_UNAVAILABLE if the other servers did not start in time
 * @example
 * const seeds = ['10.0.0.1:7946', '10.0.0.2:7946', '10.0.0.3:7946'];
 * await using kv = await openKv({ bind: '10.0.0.1:7946', join: seeds, expect: 3, dataDir: 'data' });
 * await kv.put('colour', 'blue');
 */
export async function openKv(given: OpenKvOptions): Promise<Kv> {
  const { all } = await checkServerOptions(given, { thread: isThread, onFault: is.function });
  const { thread, onFault, share = cluster.isWorker, ...rest } = all;
  const options = { ...rest, share };
  const ownFile = thread instanceof URL ? thread : undefined;
  const onThread = async (): Promise<Kv> => (await import('./open-thread.ts')).openThread(options, ownFile);
  const store = await (thread ? opening(options.signal, onThread) : openServer(options));
  if (onFault !== undefined) {
    const report = reporterOf({ onError: options.onError, logger: guardedLogger(options.logger) });
    void store.closed.then((error) => error && guarded(report, 'onFault', onFault)(error as GrpError));
  }
  return store;
}
