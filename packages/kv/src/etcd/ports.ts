// The interfaces through which `EtcdServer` learns about the cluster and its Raft log. The program that hosts the
// server implements them.

/** One server of the store, as etcd's clients see it. */
export interface EtcdMember {
  /** Unique in the cluster. */
  readonly id: string;
  readonly name: string;
  /** `host:port` where other servers reach it. */
  readonly peer: string;
  /** `host:port` for etcd's clients, or undefined if only clients on the member's own host can reach it. */
  readonly client: string | undefined;
  readonly isLearner: boolean;
  readonly isLeader: boolean;
}

/** The state of this server's Raft log. */
export interface EtcdLogStatus {
  /** The id of this server, as in `EtcdMember`. */
  readonly id: string;
  readonly term: number;
  /** The id of the leader, or undefined if this server knows of none. */
  readonly leader: string | undefined;
  readonly lastIndex: number;
  readonly appliedIndex: number;
  readonly isLearner: boolean;
}

/** What `EtcdServer` needs from the program that hosts it. */
export interface EtcdCluster {
  /** The cluster id in responses is derived from this name, so it must not change while the cluster exists. */
  readonly name: string;
  /** Returns undefined while the server is starting. */
  status(): EtcdLogStatus | undefined;
  members(): readonly EtcdMember[];
  /** Makes the member `id` the leader. Resolves with false if it could not take over in time. */
  transferLeadership(id: string): Promise<boolean>;
  /** Writes a snapshot and drops the log entries before it. */
  compactLog(): Promise<void>;
  /** Streams a backup of everything that was acknowledged before the call. `etcdctl snapshot save` stores it. */
  backup(): AsyncIterable<Uint8Array>;
}
