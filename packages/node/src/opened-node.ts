// The handle that `openNode` returns.
import type { Closable } from '@grp/core';
import type { Files } from '@grp/dfs-server';
import type { DfsClient } from '@grp/dfs-server/internal';
import type { Host, Role } from '@grp/host';
import { invalidOption, nodeError } from '@grp/host/api';
import type { Kv } from '@grp/kv';

/** A running node, as `openNode` returns it. */
export interface OpenedNode extends Closable, AsyncDisposable {
  /**
   * The replicated key-value store. Closing it stops the node.
   * @throws GrpError NODE_OPTION_INVALID if `roles` lacks `kv`
   */
  readonly kv: Kv;
  /** The replicated files. @throws GrpError NODE_OPTION_INVALID if `roles` lacks `dfs` */
  readonly files: Files;
  /**
   * The node itself, with its `status()`, its events and `reload()`.
   * @throws GrpError NODE_OPTION_INVALID with `thread` or `share`, because the node then runs elsewhere
   */
  readonly host: Host;
  /**
   * Returns what a role offers to the program, such as the `Group` of `gms` or the member list of `swim`.
   * @throws GrpError NODE_OPTION_INVALID if the node does not run the role, and with `thread` or `share`
   */
  readonly service: <Service>(role: Pick<Role<Service>, 'definition'>) => Service;
  /** Lists the servers of the store, as `kv.members` does. */
  readonly members: Kv['members'];
  /**
   * Gives the calls in flight a few seconds to finish, then leaves the cluster and closes the ports. It does not wait
   * for the streams of `files.get`.
   */
  close(): Promise<void>;
}

/** What a node is made of. */
export interface NodeParts {
  /** The part whose `close` stops the node. */
  readonly owner: Pick<Closable, 'close' | 'closed'>;
  /** Undefined if the host runs on another thread or is shared. */
  readonly host: Host | undefined;
  readonly store: Kv | undefined;
  readonly client: DfsClient | undefined;
}

/** @throws the error that has stopped the node, if it has stopped already */
export async function openedNode({ owner, host, store, client }: NodeParts): Promise<OpenedNode> {
  const tracked = client && (await import('@grp/dfs-server/internal')).trackFiles(client);
  // The client of a host beside the program belongs to that host, which needs it until it has stopped.
  const ownClient = host === undefined ? client : undefined;
  const closed = owner.closed.then(async (error) => {
    await (error === undefined ? ownClient?.close() : ownClient?.destroy(error));
    return error;
  });
  const hasStopped = await Promise.race([owner.closed.then(() => true), Promise.resolve().then(() => false)]);
  if (hasStopped) throw (await closed) ?? nodeError('NODE_STOPPED');

  let closing: Promise<void> | undefined;
  const closeInOrder = async (): Promise<void> => {
    await tracked?.finish();
    await ownClient?.close();
    await owner.close();
    await closed;
  };
  const close = (): Promise<void> => (closing ??= closeInOrder());
  const service: OpenedNode['service'] = (role) => {
    const found = node.host.service(role);
    if (found === undefined) throw invalidOption('extraRoles', `no role ${role.definition.name} offers a service here`);
    return found;
  };
  const members: Kv['members'] = async (how) => node.kv.members(how);
  const always: Partial<OpenedNode> = { service, members, close, closed, [Symbol.asyncDispose]: close };
  const node = Object.defineProperties(always as OpenedNode, {
    kv: part(store, 'roles', 'only a node with the role kv has keys'),
    files: part(tracked?.files, 'roles', 'only a node with the role dfs has files'),
    host: part(host, 'thread or share', 'the node runs elsewhere, so the program reaches only its keys and files'),
  });
  return node;
}

/** A property that explains why it is missing. It is then not enumerable, so that the handle can be logged or copied. */
function part(value: unknown, option: string, problem: string): PropertyDescriptor {
  if (value !== undefined) return { value, enumerable: true, writable: true, configurable: true };
  return {
    get() {
      throw invalidOption(option, problem);
    },
  };
}
