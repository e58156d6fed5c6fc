import type { Logger } from '@grp/core';
import type { ClusterGate, ClusterName } from '../net/cluster.ts';

/** So many other clusters are named in the log, each once. */
const loggedMax = 64;

/** Names the cluster and the store of this node on the connections of the file store, and counts those that are refused. */
export class NodeGate implements ClusterGate {
  refusedCount = 0;
  readonly nameFor: () => ClusterName;
  readonly storeName: () => string;
  readonly ownStore: () => string | undefined;
  readonly #logger: Logger;
  readonly #logged = new Set<string>();

  constructor({ nameFor, storeName, ownStore }: Pick<NodeGate, 'nameFor' | 'storeName' | 'ownStore'>, logger: Logger) {
    this.nameFor = nameFor;
    this.storeName = storeName;
    this.ownStore = ownStore;
    this.#logger = logger;
  }

  onNamed(address: string, theirs: ClusterName | undefined, isRefused: boolean): void {
    if (!isRefused) return;
    this.refusedCount++;
    const cluster =
      theirs === undefined
        ? 'not named, so it has release 0.2.0 or an earlier one'
        : `label "${theirs.label}", lineage ${theirs.lineage || 'none'}`;
    if (this.#logged.has(cluster) || this.#logged.size === loggedMax) return;
    this.#logged.add(cluster);
    const hint =
      'A connection of the file store was refused. In a fork, this is normal for some seconds after its start. In the original cluster, it means that the fork can reach its ports.';
    this.#logger.log('warn', 'dfs.other-cluster', { address, cluster, hint });
  }
}
