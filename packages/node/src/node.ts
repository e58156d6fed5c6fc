// `createNode`, which creates a complete node. A node is a host (`@grp/host`) with built-in roles that are chosen by
// name, plus the HTTP API and the console. `createNode` translates its options into those of a host (roles.ts), and
// exposes the services of the roles as fields.
import { dfs, type Files } from '@grp/dfs-server';
import type { Group } from '@grp/gms';
import { gms } from '@grp/gms-server';
import { createHost, type Host } from '@grp/host';
import { httpApi } from '@grp/http-server';
import type { Kv } from '@grp/kv';
import { kv } from '@grp/kv-server';
import type { Swim } from '@grp/swim';
import { swim } from '@grp/swim-server';
import type { NodeOptions } from './options.ts';
import { hostOptions } from './roles.ts';
import type { NodeStatus } from './status.ts';

/** A node with its roles, its HTTP API and its console. */
export interface Node extends Omit<Host, 'status' | 'service'> {
  /** The membership; undefined without the role swim. */
  readonly swim: Swim | undefined;
  /** The multicast group; undefined without the role gms. */
  readonly gms: Group | undefined;
  /** The key-value store; undefined without the role kv. It responds after `ready()`, and closes with the node. */
  readonly kv: Kv | undefined;
  /** The files; undefined without the role dfs. They respond once `status().ready` is true. */
  readonly files: Files | undefined;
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
    files: host.service(dfs),
    http: host.service(httpApi)?.url ?? '',
    status: () => host.status() as NodeStatus,
  };
}
