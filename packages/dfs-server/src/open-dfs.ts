import { setImmediate } from 'node:timers/promises';
import { invariant, sleep, systemClock, type Closable } from '@grp/core';
import { opening, RunningCalls } from '@grp/core/edge';
import type { DfsClient } from '@grp/dfs/node';
import { createHost, type Host, type HostOptions, type Role } from '@grp/host';
import { nodeError, withOptionNames } from '@grp/host/api';
import { isRoleList, isWaitMs, splitOptions } from '@grp/host/internal';
import { dfsServerConfig } from './config.ts';
import { dfs } from './definition.ts';
import type { DfsRoleOptions } from './options.ts';

/** The options of a server of the file store: those of `createHost`, those of the role `dfs`, and these. */
export interface OpenDfsOptions
  extends Omit<HostOptions, 'roles' | 'dataDir' | 'config'>, Omit<DfsRoleOptions, 'config' | 'limits'> {
  /** The directory for this server's replicas and metadata. Only one process can use it. */
  readonly dataDir: string;
  /** Settings of `hostConfig` and `dfsServerConfig`. */
  readonly config?: (HostOptions['config'] & DfsRoleOptions['config']) | undefined;
  /** Limits of the file store: `metaConfig`. Give all servers the same. Settings of `dfsServerConfig` work here, too. */
  readonly limits?: (DfsRoleOptions['limits'] & DfsRoleOptions['config']) | undefined;
  /** Further roles, such as `httpApi()` for the command line, or `swim()` with options (default: none). */
  readonly roles?: readonly Role[] | undefined;
  /** How long to wait for the other servers (default 60 s). */
  readonly timeoutMs?: number | undefined;
}

/** A file store, as the program of one of its servers uses it. */
export interface Dfs
  extends
    AsyncDisposable,
    Closable,
    Pick<DfsClient, 'put' | 'get' | 'read' | 'list' | 'versions' | 'stat' | 'remove' | 'on' | 'events'> {
  /** The node that serves it, with its status and its ports. */
  readonly host: Host;
  /** Lets begun calls finish for up to 3 seconds, leaves the cluster and closes the ports. The files stay in the data directory. */
  close(): Promise<void>;
}

const pollIntervalMs = 20;

/**
 * Starts one of the servers of a replicated file store in this process. Resolves when it has joined the store.
 * @throws GrpError as `createHost`; NODE_NOT_READY if the other servers did not start in time
 * @example
 * await using files = await openDfs({ dataDir: 'data', replicas: 1 });
 * await files.put('hello.txt', Buffer.from('Hello'));
 */
export async function openDfs(options: OpenDfsOptions): Promise<Dfs> {
  const own = { roles: isRoleList, timeoutMs: isWaitMs };
  const { all, host, role } = await splitOptions('openDfs', options, dfs.definition, own);
  const { roles = [], timeoutMs = 60_000, limits = {}, signal } = all;
  const settings = Object.entries(limits);
  const isOfServer = (name: string): boolean => Object.hasOwn(dfsServerConfig.table, name);
  const main = dfs({
    ...role,
    limits: Object.fromEntries(settings.filter(([name]) => !isOfServer(name))),
    config: { ...Object.fromEntries(settings.filter(([name]) => isOfServer(name))), ...(role['config'] as {}) },
  });
  return opening(signal, async () =>
    started(await createHost({ ...host, roles: [main, ...roles] }), timeoutMs, signal),
  );
}

async function started(host: Host, timeoutMs: number, signal: AbortSignal | undefined): Promise<Dfs> {
  try {
    await host.start({ signal });
    await untilReady(host, timeoutMs, signal);
  } catch (cause) {
    await host.stop({ leave: false });
    throw cause;
  }
  const client = host.service(dfs);
  invariant(client !== undefined, 'the host has the role');

  const calls = new RunningCalls();
  let isClosing = false;
  // Begun calls have only seconds to finish. The edge allows 100 failures in each turn, which would use up that time.
  const counted = <Call extends (...args: never[]) => Promise<unknown>>(call: Call): Call =>
    ((...args) => calls.run(() => (isClosing ? call(...args).finally(setImmediate) : call(...args)))) as Call;
  const close = async (): Promise<void> => {
    isClosing = true;
    if (calls.count > 0) await calls.finished(systemClock());
    await host.close();
  };
  return {
    host,
    put: counted(client.put.bind(client)),
    get: client.get.bind(client),
    read: counted(client.read.bind(client)),
    list: counted(client.list.bind(client)),
    versions: counted(client.versions.bind(client)),
    stat: counted(client.stat.bind(client)),
    remove: counted(client.remove.bind(client)),
    on: client.on.bind(client),
    events: client.events.bind(client),
    close,
    closed: host.closed,
    [Symbol.asyncDispose]: close,
  };
}

async function untilReady(host: Host, timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
  const clock = systemClock();
  const deadline = clock.now() + timeoutMs;
  for (let status = host.status(); !status.ready; status = host.status()) {
    if (status.state !== 'running') throw (await host.closed) ?? nodeError('NODE_STOPPED');
    if (clock.now() >= deadline) {
      const reasons = status.notReady.map(({ role, reason }) => `${role}: ${withOptionNames(reason)}`).join('; ');
      throw nodeError('NODE_NOT_READY', { context: { timeoutMs, reasons } });
    }
    await sleep(clock, pollIntervalMs, signal);
    signal?.throwIfAborted();
  }
}
