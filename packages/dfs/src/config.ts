import { defineConfig, fractional, setting, type ConfigOf } from '@grp/core';

/**
 * Limits of the replicated state. They must be equal on all nodes of a cluster, because the result of a command depends
 * on them.
 */
export const metaConfig = defineConfig({
  /** Versions kept of each file, unless the put says otherwise. */
  keepVersions: setting(5, 'count', [1, 1_000]),
  /** Most files. A file with one version needs about 0.2 KiB in the memory of each node. */
  filesMax: setting(1_000_000, 'count', [1, 100_000_000]),
  /**
   * Most files and objects in a store that S3 clients have used, instead of filesMax. An object needs about 0.32 KiB.
   */
  objectsMax: setting(5_000_000, 'count', [1, 100_000_000]),
  /** Total size of all versions of all files, not counting replicas. Default: no limit. */
  quotaBytes: setting(Number.MAX_SAFE_INTEGER, 'bytes', [0, Number.MAX_SAFE_INTEGER]),
  /** Results kept in case a client repeats a request: those of 16 seconds with 4,000 puts per second. */
  requestsMax: setting(65_536, 'count', [16, 10_000_000]),
  /** Deleted blobs that are remembered. Puts that started before a forgotten one are refused. */
  tombstonesMax: setting(65_536, 'count', [16, 10_000_000]),
});

/** The limits of the metadata, resolved: see `metaConfig`. */
export type MetaConfig = ConfigOf<typeof metaConfig.table>;

/** Settings of the metadata service on each node. */
export const serviceConfig = defineConfig({
  /** Requests that wait for the log. More get DFS_BUSY. */
  requestsWaitingMax: setting(8_192, 'count', [1, 1_000_000]),
  /** Commands in one log entry. They share one round trip. */
  entryCommandsMax: setting(128, 'count', [1, 4_096]),
  /** Log entries proposed at the same time. Requests that arrive meanwhile share the next entry. */
  entriesInFlightMax: setting(2, 'count', [1, 64]),
  /** Content of small files in one log entry. The rest waits for the next one. */
  entryBytesMax: setting(262_144, 'bytes', [1, 16_777_216]),
  /**
   * Memory for small files that the log has and some servers have not stored yet. Above it, puts send the content to
   * the servers first.
   */
  inlineBytesMax: setting(16_777_216, 'bytes', [0, 1_073_741_824]),
  /** How long a request waits for the log. Then its result is reported as unknown. */
  requestTimeoutMs: setting(5_000, 'ms', [10, 600_000]),
  /** Replication factor of each file, unless the put says otherwise. */
  replicasDefault: setting(3, 'count', [1, 16]),
  /** Free space that a server needs to get new files. */
  reserveBytes: setting(67_108_864, 'bytes', [0, Number.MAX_SAFE_INTEGER]),
});

/** The settings of the metadata service, resolved: see `serviceConfig`. */
export type ServiceConfig = ConfigOf<typeof serviceConfig.table>;

/** Settings of the master, the node that leads the metadata's log. */
export const masterConfig = defineConfig(
  {
    /** How long a server may be silent before its replicas are replaced; longer than a garbage collection. */
    graceMs: setting(3_000, 'ms', [0, 86_400_000]),
    /** How long a new version may lack a replica before the repair starts: the client may still be sending it. */
    settleMs: setting(1_000, 'ms', [0, 3_600_000]),
    /** Timeout for copying an empty blob. Larger blobs have more time: see copyBytesPerSecondMin. */
    copyTimeoutMs: setting(5_000, 'ms', [10, 3_600_000]),
    /**
     * Lowest expected speed of a copy. If a copy is slower, the master orders it again, from or to another server if it
     * can. The slow copy continues, so a slow link may carry the same replica twice. Lower this setting for such links.
     */
    copyBytesPerSecondMin: setting(4_194_304, 'bytes', [1, 1_099_511_627_776]),
    /** Copies made at the same time in the whole store. */
    copiesMax: setting(32, 'count', [1, 10_000]),
    /** Copies made at the same time from or to one server, so that clients can use its disk, too. */
    copiesPerServerMax: setting(8, 'count', [1, 1_000]),
    /**
     * Copies of up to 64 KiB that count as one in copiesMax and copiesPerServerMax, because they share fsyncs. Nodes
     * use 16.
     */
    smallCopiesAsOne: setting(1, 'count', [1, 1_000]),
    /** Bytes copied per second in the whole store. Clients keep more than half of a 10-gigabit network. */
    repairBytesPerSecond: setting(209_715_200, 'bytes', [1, 1_099_511_627_776]),
    /** Bytes copied at once before the limit per second applies. */
    repairBurstBytes: setting(67_108_864, 'bytes', [1, 1_099_511_627_776]),
    /** Time before a failed copy or deletion is repeated. */
    retryMs: setting(1_000, 'ms', [1, 3_600_000]),
    /** Blobs that one request deletes. */
    deletionsPerRequestMax: setting(1_000, 'count', [1, 10_000]),
    /** How long content that belongs to no version is kept. Then it is deleted, because its put has failed. */
    orphanGraceMs: setting(600_000, 'ms', [1, 86_400_000]),
    /**
     * How long the versions of a removed file stay readable. Then a leader that has run for as long frees their space.
     */
    removedKeepMs: setting(3_600_000, 'ms', [0, 31_536_000_000]),
    /** How often the master checks whether some servers store much more than others. */
    rebalanceIntervalMs: setting(1_000, 'ms', [10, 86_400_000]),
    /** Allowed difference between the fullest and the emptiest server, as a share of the mean. */
    rebalanceSpread: fractional(0.1, 'share', [0.01, 1]),
  },
  [
    [
      'repairBurstBytes must be at least a hundredth of repairBytesPerSecond',
      (c) => c.repairBurstBytes * 100 >= c.repairBytesPerSecond,
    ],
  ],
);

/** The settings of the master, resolved: see `masterConfig`. */
export type MasterConfig = ConfigOf<typeof masterConfig.table>;

/** Settings of puts and gets. */
export const clientConfig = defineConfig({
  /** How long a server may make no progress before the client continues at another one. */
  stallMs: setting(100, 'ms', [1, 60_000]),
  /** How long a put may make no progress before it fails. */
  putTimeoutMs: setting(30_000, 'ms', [10, 3_600_000]),
  /** How long a get may make no progress before it fails. */
  getTimeoutMs: setting(30_000, 'ms', [10, 3_600_000]),
  /** First pause before a request is repeated. It doubles each time. */
  retryMs: setting(50, 'ms', [1, 60_000]),
  /** Longest pause before a request is repeated. */
  retryMaxMs: setting(1_000, 'ms', [1, 60_000]),
  /** Content kept in memory for a slow server. A server that is further behind gets no replica. */
  lagBytesMax: setting(16_777_216, 'bytes', [65_536, 1_073_741_824]),
  /** Content read from the source before the servers have received it. */
  windowBytes: setting(8_388_608, 'bytes', [65_536, 1_073_741_824]),
  /** How long the last replica of a confirmed put may make no progress. Then the repair makes that replica. */
  lateMs: setting(5_000, 'ms', [0, 3_600_000]),
});

/** The settings of a client, resolved: see `clientConfig`. */
export type ClientConfig = ConfigOf<typeof clientConfig.table>;
