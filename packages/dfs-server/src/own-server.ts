// Connects a program to its own node's file server, if that node runs on a thread or in another process of the host.
//
// The node describes the server with `describeServer`, and the program passes the latest description to
// `connectOwnServer`. The client then speaks the ordinary protocol, so content needs no second way across threads.
import { formatAddress, type Address, type OpenOptions, type Streams } from '@grp/core';
import { guardedLogger, parseAddress } from '@grp/core/internal';
import { DfsClient } from '@grp/dfs/node';
import type { RoleContext } from '@grp/host';
import { invalidOption } from '@grp/host/api';
import { allowList, dialStreams, isOwnHost, isWildcard, sealWithCurrentKey } from '@grp/transport-udp/internal';
import type { DfsRoleOptions } from './options.ts';

/** How to reach a node's file server from its own host. It is plain JSON. */
export interface OwnServer {
  /** The name of the node. */
  readonly name: string;
  /** The address under which the store lists the server. Behind NAT, it may not work from the host itself. */
  readonly advertised: Address;
  /** The address to dial instead. */
  readonly local: Address;
  /** The node's primary key in base64. Undefined if it has no key. */
  readonly key: string | undefined;
}

/**
 * @param network the addresses of the file server's port
 * @throws GrpError NODE_OPTION_INVALID if the option `allow` shuts out the node's own host
 */
export function describeServer(
  { name, options }: Pick<RoleContext, 'name' | 'options'>,
  network: { readonly self: Address; readonly bound: Address },
): () => OwnServer {
  const { host, port } = parseAddress(network.bound);
  const loopback = host.includes(':') ? '::1' : '127.0.0.1';
  const hosts = isWildcard(host) ? [loopback, parseAddress(network.self).host].filter(isOwnHost) : [host];
  // A connection to an address of this host also comes from that address.
  const allowed = allowList(options.given.allow);
  const usable = hosts.find((one) => allowed.has(one));
  if (usable === undefined) {
    throw invalidOption('allow', `it must include ${hosts.join(' or ')}, so that the program can reach its files`);
  }
  const place = { name, advertised: network.self, local: formatAddress(usable, port) };
  return () => {
    const key = options.keyring?.keys()[0];
    return { ...place, key: key && Buffer.from(key).toString('base64') };
  };
}

/**
 * Returns a client with the settings that the role gives to its own clients.
 * @param current returns the latest description. The key changes in a rotation, and with port 0, the addresses change
 *   when another process takes over.
 */
export function connectOwnServer(
  current: () => OwnServer,
  role: DfsRoleOptions,
  { logger, onError }: Pick<OpenOptions, 'logger' | 'onError'>,
): DfsClient {
  const first = current();
  const ports = { logger: guardedLogger(logger) };
  const plain = dialStreams(ports);
  const currentKey = (): Uint8Array => Buffer.from((current().key ?? first.key) as string, 'base64');
  const sealed = first.key === undefined ? plain : sealWithCurrentKey(plain, currentKey, ports);
  const streams: Streams = {
    self: sealed.self,
    dial(to, handlers, options) {
      const { advertised, local } = current();
      return sealed.dial(to === advertised || to === first.advertised ? local : to, handlers, options);
    },
    onAccept: (accept) => sealed.onAccept(accept),
    close: () => sealed.close(),
  };
  const client = new DfsClient({
    servers: [first.advertised],
    near: first.name,
    streams,
    replicas: role.replicas ?? role.service?.replicasDefault,
    config: role.client ?? {},
    transfer: role.transfer ?? {},
    logger,
    onError,
  });
  void client.closed.then(() => streams.close());
  return client;
}
