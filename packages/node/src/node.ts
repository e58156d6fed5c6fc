// The entry points that create a complete node. A node is a host (`@grp/host`) with built-in roles that are chosen by
// name, plus the HTTP API and the console.
//
// `createNode` translates its options into those of a host (roles.ts), and exposes the services of the roles as fields.
// `openKv` does the same translation for the `openKv` of `@grp/kv-server`, and returns only the store.
import { webConsole } from '@grp/console-server';
import { checkOptions, is, type OptionChecks } from '@grp/core/internal';
import type { Group } from '@grp/gms';
import { gms } from '@grp/gms-server';
import { createHost, type Host, type RoleFactory } from '@grp/host';
import { checksOf, commonRules, isWaitMs, picked } from '@grp/host/internal';
import { httpApi } from '@grp/http-server';
import type { Kv } from '@grp/kv';
import {
  kv,
  type KvRoleOptions,
  openKv as openStore,
  serveKvThread as serveStore,
  type OpenKvOptions as StoreOptions,
} from '@grp/kv-server';
import type { Swim } from '@grp/swim';
import { swim } from '@grp/swim-server';
import { webPage } from '@grp/web-server';
import type { NodeOptions } from './options.ts';
import { hostOptions, nodeChecks, resolveOptions } from './roles.ts';
import type { NodeStatus } from './status.ts';

/** A node with its roles, its HTTP API and its console. */
export interface Node extends Omit<Host, 'status' | 'service'> {
  /** The membership; undefined without the role swim. */
  readonly swim: Swim | undefined;
  /** The multicast group; undefined without the role gms. */
  readonly gms: Group | undefined;
  /** The key-value store; undefined without the role kv. It responds after `ready()`, and closes with the node. */
  readonly kv: Kv | undefined;
  /** The URL of the HTTP API. It responds even before `start()`. */
  readonly http: string;
  status(): NodeStatus;
}

/**
 * Creates a node: opens its sockets and the HTTP API, and builds its roles. Call `start()` to join the cluster.
 * @throws GrpError for an invalid option (kind `usage`), a port or directory in use (`conflict`), or an unreadable file
 * @example
 * const node = await createNode({ roles: ['swim'], bind: '0.0.0.0', join: ['10.0.0.1'], keyFile: 'cluster.key' });
 * await node.start();
 * console.log(node.swim?.members().map(({ name }) => name));
 * await node.close();
 */
export async function createNode(options: NodeOptions): Promise<Node> {
  return nodeOf(await createHost(hostOptions(options)));
}

/** Turns a host into a `Node`, by adding the services of the built-in roles as fields. */
export function nodeOf(host: Host): Node {
  return {
    ...host,
    swim: host.service(swim),
    gms: host.service(gms),
    kv: host.service(kv),
    http: host.service(httpApi)?.url ?? '',
    status: () => host.status() as NodeStatus,
  };
}

/**
 * The options that `openKv` passes to `@grp/kv-server` unchanged. They include the alias `kvClockRevisions`, so that
 * the role can refuse it if it contradicts `clockRevisions`.
 */
type ServerOptions = Pick<StoreOptions, 'share' | 'limits' | 'clockRevisions' | 'timeoutMs' | 'thread' | 'onFault'> &
  Pick<NodeOptions, 'kvClockRevisions'>;

/** The options of `openKv`: those of `createNode` except `roles` and `config`, plus those of the store's server. */
export interface OpenKvOptions
  extends
    Omit<NodeOptions, 'roles' | 'dataDir' | 'config'>,
    Pick<StoreOptions, 'dataDir' | 'share' | 'limits' | 'clockRevisions' | 'timeoutMs' | 'thread' | 'onFault'> {}

/**
 * Starts one of the servers of a replicated store in this process, with the HTTP API and the console. Resolves when the
 * store responds. If you need neither the API nor the console, use `openKv` of `@grp/kv-server`, which is much smaller
 * to install.
 * @throws GrpError as `createNode`; KV_UNAVAILABLE if the other servers did not start in time
 * @example
 * const seeds = ['10.0.0.1:7946', '10.0.0.2:7946', '10.0.0.3:7946'];
 * await using kv = await openKv({ bind: '10.0.0.1:7946', join: seeds, expect: 3, dataDir: 'data', keyFile: 'cluster.key' });
 * await kv.put('colour', 'blue');
 */
export async function openKv(options: OpenKvOptions): Promise<Kv> {
  const sharedChecks = nodeChecks as OptionChecks<Omit<NodeOptions, 'roles'>>;
  const ownChecks = serverChecks();
  const given = checkOptions<OpenKvOptions>('openKv', options, { ...sharedChecks, ...ownChecks }, commonRules);

  const ofNode = pickChecked<Omit<NodeOptions, 'roles'>>(given, sharedChecks);
  const ofServer = pickChecked<ServerOptions>(given, ownChecks);
  const ofRole: KvRoleOptions = resolveOptions(kv, ofNode);
  const { roles, ...ofHost } = hostOptions({ ...ofNode, roles: ['swim', 'kv'] });

  return openStore({
    ...ofHost,
    ...ofRole,
    ...ofServer,
    config: { ...ofHost.config, ...ofRole.config },
    dataDir: given.dataDir,
    // `openStore` adds the role kv itself.
    roles: roles.filter(({ definition }) => definition !== kv.definition),
  });
}

function serverChecks(): OptionChecks<ServerOptions> {
  const ofRole = checksOf(kv.definition) as OptionChecks<KvRoleOptions & Pick<NodeOptions, 'kvClockRevisions'>>;
  const { config: _, ...withoutConfig } = ofRole;
  return { ...withoutConfig, share: is.boolean, timeoutMs: isWaitMs, thread: is.anything, onFault: is.function };
}

/** Returns copies of those options for which `checks` has an entry. */
function pickChecked<Options extends object>(given: Options, checks: OptionChecks<Options>): Options {
  return picked(given, Object.keys(checks)) as Options;
}

/**
 * Runs the server for this package's `openKv({ thread: url })`. Call it in the file that `url` points to. A bundled
 * program needs such a file, because the thread cannot load grp's own entry point from a bundle.
 * @param extraRoles the factories of the `extraRoles` that the program passes to `openKv`. Their options come from the
 *   program.
 * @throws GrpError KV_THREAD_MISUSED if it is called twice, or on a thread that `openKv` did not start
 */
export function serveKvThread(...extraRoles: readonly Pick<RoleFactory, 'definition'>[]): void {
  serveStore(...extraRoles, httpApi, webConsole, webPage);
}
