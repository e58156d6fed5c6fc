// `connectNode`. Both the keys and the files go through the nodes' HTTP API, because only its routes check the rights of
// a token. The port that `DfsClient` uses gives all rights.
import type { Closable } from '@grp/core';
import { checkOptions } from '@grp/core/internal';
import type { Kv, KvClientOptions } from '@grp/kv';
import { clientChecks, connectKv } from '@grp/kv/api';
import type { NodeFiles } from './node-files.ts';
import { Nodes } from './nodes.ts';
import { remoteFiles } from './remote-files.ts';

/** The options of `connectNode`, which are those of `connectKv`. */
export interface ConnectNodeOptions extends Omit<KvClientOptions, 'transport' | 'clock' | 'random'> {
  /**
   * The HTTP addresses of nodes, each as `host:port`, a host or a URL. The client learns the other nodes with the role
   * kv by itself, so list all nodes that have only the role dfs.
   */
  readonly servers: readonly string[];
  /**
   * How long a request for keys may take (default 10 s), and how long a request for files may make no progress (default
   * 40 s).
   */
  readonly timeoutMs?: number | undefined;
}

/** A connection to nodes, with the `kv` and the `files` that a node of `openNode` has too. */
export interface ConnectedNode extends Closable, AsyncDisposable {
  /** The replicated key-value store. Closing it closes the connection. */
  readonly kv: Kv;
  /** The replicated files. */
  readonly files: NodeFiles;
  /** Lists the servers of the store, as `kv.members` does. */
  readonly members: Kv['members'];
  /** Gives the calls in flight a few seconds to finish, and then ends them. It does not wait for streams of `files.get`. */
  close(): Promise<void>;
}

const { transport: _transport, clock: _clock, random: _random, ...checks } = clientChecks;

/**
 * Connects to the keys and files of other nodes, and fails over between them. A token with the right `write` is enough
 * for both. The client connects at its first request.
 * @throws GrpError KV_OPTION_INVALID; SECRET_UNENCRYPTED for a token and a server beyond loopback without `tls`
 * @example
 * await using node = connectNode({ servers: ['server1', 'server2'], keyFile: 'cluster.key' });
 * const { version } = await node.files.put('a.txt', Buffer.from('Hello'));
 * await node.kv.put('doc/a', String(version));
 */
export function connectNode(given: ConnectNodeOptions): ConnectedNode {
  const options = checkOptions('connectNode', given, checks, { meant: { endpoints: 'servers', join: 'servers' } });
  const kv = connectKv(options);
  const nodes = new Nodes(options);
  const closed = kv.closed.then((error) => nodes.close().then(() => error));
  const close = async (): Promise<void> => void (await Promise.all([nodes.close(), kv.close(), closed]));
  const files = remoteFiles(nodes, options);
  return { kv, files, members: (how) => kv.members(how), close, closed, [Symbol.asyncDispose]: close };
}
