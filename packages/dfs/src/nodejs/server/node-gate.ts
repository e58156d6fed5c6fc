// Keeps a node's file store from talking to another cluster, such as a fork (a copy of the cluster) whose metadata
// still has the original's addresses. Both sides of a connection say which cluster and store they belong to, and
// net/cluster.ts compares them. This file supplies the node's side, and counts and logs the refused connections.
import type { Logger } from '@grp/core';
import type { ClusterGate, ClusterName } from '../net/cluster.ts';

/** The most foreign clusters that are logged. Each is logged once. */
const loggedMax = 64;

/** The `ClusterGate` that a node uses for all connections of its file store. */
export class NodeGate implements ClusterGate {
  refusedCount = 0;
  /** Returns this node's cluster, as it is sent to the other side. */
  readonly nameFor: () => ClusterName;
  /** Returns the name of the store that this node's file server sends to clients. */
  readonly storeName: () => string;
  /**
   * Returns the store id that this node requires of the servers it calls, or undefined while the id is not final. A
   * node that must not serve returns `noStore` (see `isFenced` in net/cluster.ts).
   */
  readonly ownStore: () => string | undefined;
  readonly #logger: Logger;
  readonly #logged = new Set<string>();

  constructor({ nameFor, storeName, ownStore }: Pick<NodeGate, 'nameFor' | 'storeName' | 'ownStore'>, logger: Logger) {
    this.nameFor = nameFor;
    this.storeName = storeName;
    this.ownStore = ownStore;
    this.#logger = logger;
  }

  /** Called when the other side has identified its cluster. `theirs` is undefined if it has named none. */
  onNamed(address: string, theirs: ClusterName | undefined, isRefused: boolean): void {
    if (!isRefused) return;
    this.refusedCount++;
    const cluster = theirs === undefined ? 'not named' : `label "${theirs.label}", lineage ${theirs.lineage || 'none'}`;
    if (this.#logged.has(cluster) || this.#logged.size === loggedMax) return;
    this.#logged.add(cluster);
    const hint =
      'A connection of the file store was refused. In a fork, this is normal for some seconds after its start. In the original cluster, it means that the fork can reach its ports.';
    this.#logger.log('warn', 'dfs.other-cluster', { address, cluster, hint });
  }
}
