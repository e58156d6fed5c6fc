// `openNode`, which embeds a running node in a program, and `openKv`, which does so for the store alone.
//
// Both translate their options as `createNode` does (roles.ts), and let `@grp/kv-server` run the host: beside the
// program, on a thread, or in one of the processes that share a data directory. `openNode` adds a hidden role
// (program-feed.ts), from whose news it learns when all roles are ready and how to reach the files.
import cluster from 'node:cluster';
import { systemClock, type Closable, type GrpError } from '@grp/core';
import { webConsole } from '@grp/console-server';
import { checkOptions, checkValue, is, sleep, warnThrough, opening, type OptionChecks } from '@grp/core/internal';
import { dfs, type DfsRoleOptions, type Files } from '@grp/dfs-server';
import type { Role, RoleFactory } from '@grp/host';
import { invalidOption, nodeError, withOptionNames } from '@grp/host/api';
import { checksOf, commonRules, isWaitMs, picked } from '@grp/host/internal';
import { httpApi } from '@grp/http-server';
import type { Kv } from '@grp/kv';
import {
  kv,
  type KvRoleOptions,
  serveKvThread as serveStore,
  type OpenKvOptions as StoreOptions,
} from '@grp/kv-server';
import { isThread, openStore } from '@grp/kv-server/internal';
import { webPage } from '@grp/web-server';
import type { NodeOptions, RoleName } from './options.ts';
import { programFeed, type NodeNews } from './program-feed.ts';
import { builtIn, hostOptions, nodeChecks, resolveOptions } from './roles.ts';

/** The options of `openKv`: those of `createNode` except `roles` and `config`, plus those of the store's server. */
export interface OpenKvOptions
  extends
    Omit<NodeOptions, 'roles' | 'dataDir' | 'config'>,
    Pick<StoreOptions, 'dataDir' | 'share' | 'limits' | 'clockRevisions' | 'timeoutMs' | 'thread' | 'onFault'> {}

/** The options of `openNode`. Only `dataDir` is required. */
export interface OpenNodeOptions extends OpenKvOptions, Pick<NodeOptions, 'config'> {
  /** The built-in roles that the node runs (default `['kv', 'dfs']`). They must include `kv`, and `swim` always runs. */
  readonly roles?: readonly RoleName[] | undefined;
}

/** A running node, as `openNode` returns it. */
export interface OpenedNode extends Closable, AsyncDisposable {
  /** The replicated key-value store. Closing it stops the node. */
  readonly kv: Kv;
  /** The replicated files. @throws GrpError NODE_OPTION_INVALID if `roles` lacks `dfs` */
  readonly files: Files;
  /** Lists the servers of the store, as `kv.members` does. */
  readonly members: Kv['members'];
  /**
   * Gives the calls in flight a few seconds to finish, then leaves the cluster and closes the ports. It does not wait
   * for the streams of `files.get`.
   */
  close(): Promise<void>;
}

/**
 * The options that go to `@grp/kv-server` unchanged. They include the alias `kvClockRevisions`, so that the role can
 * refuse it if it contradicts `clockRevisions`.
 */
type ServerOptions = Pick<StoreOptions, 'share' | 'limits' | 'clockRevisions' | 'timeoutMs' | 'thread' | 'onFault'> &
  Pick<NodeOptions, 'kvClockRevisions'>;

const sharedChecks = nodeChecks as OptionChecks<Omit<NodeOptions, 'roles'>>;
const timeoutMsDefault = 60_000;
const pollMs = 20;

/**
 * Starts a node in this process, with a replicated key-value store, replicated files, the HTTP API and the console.
 * Resolves when all its roles are ready. A node with a new disk is ready once it has received its replicas, and unless
 * you set `timeoutMs`, it may take as long as it needs for that.
 * @throws GrpError as `createNode`; KV_UNAVAILABLE or NODE_NOT_READY if the other nodes did not start in time
 * @example
 * const seeds = ['10.0.0.1:7946', '10.0.0.2:7946', '10.0.0.3:7946'];
 * const cluster = { join: seeds, expect: 3, keyFile: 'cluster.key' };
 * await using node = await openNode({ ...cluster, bind: '10.0.0.1:7946', dataDir: 'data', thread: true });
 * const { version } = await node.files.put('a.txt', Buffer.from('Hello'));
 * await node.kv.put('doc/a', String(version));
 */
export async function openNode(options: OpenNodeOptions): Promise<OpenedNode> {
  const checks = { ...sharedChecks, ...serverChecks(), roles: is.listOf(is.string) };
  const { roles = ['kv', 'dfs'], ...given } = checkOptions<OpenNodeOptions>('openNode', options, checks, commonRules);
  checkValue('openNode', 'dataDir', given.dataDir, is.string);
  const ofStore = storeOptions(given, roles);
  if (!roles.includes('kv')) {
    throw invalidOption('roles', 'they must include kv; for a node without it, use createNode');
  }
  const { share = cluster.isWorker, thread = false, onFault } = ofStore;

  let news: NodeNews | undefined;
  let isOpen = false;
  const timeoutMs = (given.timeoutMs ?? timeoutMsDefault) as number | string; // a string if it comes from a variable
  const deadline = systemClock().now() + Number(timeoutMs);
  const store = await openStore(
    {
      ...ofStore,
      roles: [...ofStore.roles, programFeed({ isBesideProgram: !share && thread === false })],
      // Until then, the caller gets the error from `openNode`.
      onFault: onFault && ((error: GrpError) => isOpen && onFault(error)),
    },
    { role: programFeed.definition.name, onValue: (value) => void (news = value as NodeNews) },
  );
  const ofFiles = ofStore.roles.find(({ definition }) => definition === dfs.definition);
  let stopCause: Error | undefined;
  void store.closed.then((error) => (stopCause = error ?? nodeError('NODE_STOPPED')));
  const obstacles = (): NodeNews['waitsFor'] => {
    if (stopCause !== undefined) throw stopCause;
    return obstaclesOf(news, ofFiles !== undefined);
  };
  try {
    return await opening(given.signal, async () => {
      await untilReady(obstacles, deadline, given);
      const files = ofFiles && (await openFiles(() => news as NodeNews, ofFiles.options as DfsRoleOptions, given));
      // If the node has failed while the client was loading, `onFault` has not been called, and never will be.
      if (stopCause !== undefined) {
        await files?.release(stopCause);
        throw stopCause;
      }
      isOpen = true;
      return nodeOf(store, files);
    });
  } catch (cause) {
    await store.close().catch(() => {}); // `cause` explains more
    throw cause;
  }
}

/**
 * Starts a node with only the key-value store, and returns that store as soon as it responds. `openNode` also gives you
 * files. If you need neither the HTTP API nor the console, `openKv` of `@grp/kv-server` is much smaller to install.
 * @throws GrpError as `createNode`; KV_UNAVAILABLE if the other servers did not start in time
 * @example
 * await using kv = await openKv({ bind: '127.0.0.1:7946', dataDir: 'data' });
 * await kv.put('colour', 'blue');
 */
export async function openKv(options: OpenKvOptions): Promise<Kv> {
  const given = checkOptions<OpenKvOptions>('openKv', options, { ...sharedChecks, ...serverChecks() }, commonRules);
  return openStore(storeOptions(given, ['kv']));
}

/**
 * Runs the node for `openNode({ thread: url })`, and for this package's `openKv`. Call it in the file that `url` points
 * to. A bundled program needs such a file, because the thread cannot load grp's own entry point from a bundle.
 * @param extraRoles the factories of the `extraRoles` that the program passes. Their options come from the program.
 * @throws GrpError KV_THREAD_MISUSED if it is called twice, or on a thread that neither opener has started
 */
export function serveKvThread(...extraRoles: readonly Pick<RoleFactory, 'definition'>[]): void {
  serveStore(...extraRoles, ...Object.values(builtIn), httpApi, webConsole, webPage, programFeed);
}

function serverChecks(): OptionChecks<ServerOptions> {
  const ofRole = checksOf(kv.definition) as OptionChecks<KvRoleOptions & Pick<NodeOptions, 'kvClockRevisions'>>;
  const { config: _, ...withoutConfig } = ofRole;
  return { ...withoutConfig, share: is.boolean, timeoutMs: isWaitMs, thread: isThread, onFault: is.function };
}

/** Translates checked options into those of `@grp/kv-server`. */
function storeOptions(given: OpenKvOptions, names: readonly RoleName[]): StoreOptions & { roles: readonly Role[] } {
  const ofNode = picked(given, Object.keys(sharedChecks)) as Omit<NodeOptions, 'roles'>;
  const ofServer = picked(given, Object.keys(serverChecks())) as ServerOptions;
  const ofRole: KvRoleOptions = resolveOptions(kv, ofNode);
  const { roles, ...ofHost } = hostOptions({ ...ofNode, roles: ['swim', ...names] });
  return {
    ...ofHost,
    ...ofRole,
    ...ofServer,
    config: { ...ofHost.config, ...ofRole.config },
    dataDir: given.dataDir,
    // `openStore` adds the role kv itself.
    roles: roles.filter(({ definition }) => definition !== kv.definition),
  };
}

/** Says what keeps the node from being usable. With `share`, another process may run it with fewer roles. */
function obstaclesOf(news: NodeNews | undefined, needsFiles: boolean): NodeNews['waitsFor'] {
  if (!needsFiles || (news?.client ?? news?.server) !== undefined) return news?.waitsFor ?? [];
  const reason = 'the process that runs the shared node has not opened it with openNode and this role';
  return [{ role: 'dfs', code: 'missing', reason }];
}

/** Waits until there are no obstacles. @throws GrpError NODE_NOT_READY, or whatever `obstacles` throws */
async function untilReady(
  obstacles: () => NodeNews['waitsFor'],
  deadline: number,
  { timeoutMs, signal, logger }: OpenKvOptions,
): Promise<void> {
  const clock = systemClock();
  let hasWarned = false;
  for (let all = obstacles(); all.length > 0; all = obstacles()) {
    if (clock.now() >= deadline) {
      const reasons = all.map(({ role, reason }) => `${role}: ${withOptionNames(reason)}`).join('; ');
      const context = { timeoutMs: timeoutMs ?? timeoutMsDefault, reasons };
      // Filling a new disk can take hours. To give up would only make the supervisor restart the program over and over.
      const isCatchingUp = timeoutMs === undefined && all.every(({ code }) => code === 'behind');
      if (!isCatchingUp) throw nodeError('NODE_NOT_READY', { context });
      const hint = 'openNode keeps waiting while the node catches up.';
      if (!hasWarned) warnThrough(logger, 'node.catching-up', nodeError('NODE_NOT_READY', { context, hint }));
      hasWarned = true;
    }
    await sleep(clock, pollMs, signal);
    signal?.throwIfAborted();
  }
}

interface OpenedFiles {
  readonly files: Files;
  /** Waits a little for the calls in flight. */
  finish(): Promise<void>;
  /** Closes the client, unless it belongs to the node, which needs it until it has stopped. */
  release(error?: Error): Promise<void>;
}

async function openFiles(news: () => NodeNews, role: DfsRoleOptions, given: OpenKvOptions): Promise<OpenedFiles> {
  const { loadOwnServer, trackFiles } = await import('@grp/dfs-server/internal');
  const { client: own, server: first } = news();
  if (own !== undefined) return { ...trackFiles(own), release: async () => {} };

  // If a process without the role dfs takes over, the client goes on with the last description and the other nodes.
  let server = first as NonNullable<typeof first>;
  const client = (await loadOwnServer()).connectOwnServer(() => (server = news().server ?? server), role, given);
  return { ...trackFiles(client), release: (error) => (error === undefined ? client.close() : client.destroy(error)) };
}

function nodeOf(store: Kv, opened: OpenedFiles | undefined): OpenedNode {
  // The store also closes when the node fails, or when the program closes it directly.
  const closed = store.closed.then(async (error) => {
    await opened?.release(error);
    return error;
  });
  let closing: Promise<void> | undefined;
  const closeInOrder = async (): Promise<void> => {
    await opened?.finish();
    await opened?.release();
    await store.close();
    await closed;
  };
  const close = (): Promise<void> => (closing ??= closeInOrder());
  const node = { kv: store, members: store.members.bind(store), close, closed, [Symbol.asyncDispose]: close };
  if (opened !== undefined) return { ...node, files: opened.files };

  // The property is not enumerable, so that the program can still log or copy the handle.
  return Object.defineProperty<Partial<OpenedNode>>(node, 'files', {
    get() {
      throw invalidOption('roles', 'only a node with the role dfs has files');
    },
  }) as OpenedNode;
}
