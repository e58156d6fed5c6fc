// The settings of the file store, in four tables:
// - `metaConfig` limits the replicated metadata, and must be the same on all nodes.
// - `serviceConfig` controls how a node batches requests into the metadata log.
// - `masterConfig` controls how the log's leader repairs, balances and deletes replicas.
// - `clientConfig` has the timeouts and buffers of puts and gets.
//
// The arguments of `setting` are the default, the unit and the allowed range. The doc comments are published in
// docs/reference/settings.md.
import { defineConfig, fractional, setting, type ConfigOf } from '@grp/core';

/**
 * Limits of the replicated state. They must be equal on all nodes of a cluster, because the result of a command depends
 * on them.
 */
export const metaConfig = defineConfig({
  /** How many versions of a file are kept, unless a put of that file has set another number. */
  keepVersions: setting(5, 'count', [1, 1_000]),
  /** The maximum number of files. A file with one version needs about 0.2 KiB of memory on each node. */
  filesMax: setting(1_000_000, 'count', [1, 100_000_000]),
  /**
   * The maximum number of files and objects together. It replaces filesMax once the store has been used for S3. An
   * object needs about 0.32 KiB of memory on each node.
   */
  objectsMax: setting(5_000_000, 'count', [1, 100_000_000]),
  /**
   * The maximum total size of all versions of all files. Each version is counted once, however many replicas it has. By
   * default, there is no limit.
   */
  quotaBytes: setting(Number.MAX_SAFE_INTEGER, 'bytes', [0, Number.MAX_SAFE_INTEGER]),
  /**
   * How many results of recent writes are remembered, so that a retried request does not take effect twice. The default
   * covers 16 seconds at 4,000 puts per second.
   */
  requestsMax: setting(65_536, 'count', [16, 10_000_000]),
  /**
   * How many deleted blobs (the content of a version or of an abandoned put) are remembered, so that a late put cannot
   * commit deleted content. A put is refused if it began before a deletion that has since been forgotten.
   */
  tombstonesMax: setting(65_536, 'count', [16, 10_000_000]),
});

/** The limits of the metadata, resolved: see `metaConfig`. */
export type MetaConfig = ConfigOf<typeof metaConfig.table>;

/** Settings of the metadata service on each node. */
export const serviceConfig = defineConfig({
  /** How many requests may wait for the log. Further requests fail with DFS_BUSY. */
  requestsWaitingMax: setting(8_192, 'count', [1, 1_000_000]),
  /** How many commands are batched into one log entry, so that they share a round trip. */
  entryCommandsMax: setting(128, 'count', [1, 4_096]),
  /** How many log entries may be in flight. Requests that arrive at this limit are batched into the next entry. */
  entriesInFlightMax: setting(2, 'count', [1, 64]),
  /**
   * Small files travel inside log entries. Once an entry has this much content, further writes wait for the next one.
   */
  entryBytesMax: setting(262_144, 'bytes', [1, 16_777_216]),
  /**
   * Memory for small files that are in the log but that some of their servers have not stored yet. When it is used up,
   * a put sends its content to the servers first, as for a large file.
   */
  inlineBytesMax: setting(16_777_216, 'bytes', [0, 1_073_741_824]),
  /** How long a request waits for the log to respond. After that, its outcome is reported as unknown. */
  requestTimeoutMs: setting(5_000, 'ms', [10, 600_000]),
  /** How many replicas a file gets, unless the put asks for another number. */
  replicasDefault: setting(3, 'count', [1, 16]),
  /** A server gets a new file only if it would still have this much free space afterwards. */
  reserveBytes: setting(67_108_864, 'bytes', [0, Number.MAX_SAFE_INTEGER]),
});

/** The settings of the metadata service, resolved: see `serviceConfig`. */
export type ServiceConfig = ConfigOf<typeof serviceConfig.table>;

/** Settings of the master, the node that leads the metadata's log. */
export const masterConfig = defineConfig(
  {
    /**
     * How long a server may be silent before it is declared down and its replicas are replaced. It should be longer
     * than a garbage collection pause.
     */
    graceMs: setting(3_000, 'ms', [0, 86_400_000]),
    /**
     * How long the repair waits before it copies a missing replica of a new version, because the client may still be
     * sending that replica.
     */
    settleMs: setting(1_000, 'ms', [0, 3_600_000]),
    /**
     * The base timeout for copying a replica to another server. The full timeout adds the time that the copy would take
     * at copyBytesPerSecondMin.
     */
    copyTimeoutMs: setting(5_000, 'ms', [10, 3_600_000]),
    /**
     * The lowest expected speed of a copy. If a copy is slower, the master orders it again, from or to another server
     * if it can. The slow copy continues, so a slow link may carry the same replica twice. Lower this setting for such
     * links.
     */
    copyBytesPerSecondMin: setting(4_194_304, 'bytes', [1, 1_099_511_627_776]),
    /** How many copies may be in progress in the whole store. */
    copiesMax: setting(32, 'count', [1, 10_000]),
    /**
     * How many copies may be in progress from or to one server. The limit leaves some of its disk's time for clients.
     */
    copiesPerServerMax: setting(8, 'count', [1, 1_000]),
    /**
     * This many copies of up to 64 KiB are counted as one towards copiesMax and copiesPerServerMax, because they share
     * fsyncs. A grp node uses 16 by default.
     */
    smallCopiesAsOne: setting(1, 'count', [1, 1_000]),
    /**
     * How many bytes per second may be copied in the whole store. The default leaves more than half of a 10-gigabit
     * network to clients.
     */
    repairBytesPerSecond: setting(209_715_200, 'bytes', [1, 1_099_511_627_776]),
    /** How many bytes may be copied in a burst before repairBytesPerSecond applies. */
    repairBurstBytes: setting(67_108_864, 'bytes', [1, 1_099_511_627_776]),
    /**
     * How long the master avoids a server after a failed copy, and waits before it retries a failed deletion. If writes
     * are queued for longer than five times retryMs, the master stops deleting surplus and corrupt replicas until the
     * load falls.
     */
    retryMs: setting(1_000, 'ms', [1, 3_600_000]),
    /** The maximum number of replicas that one request tells a server to delete. */
    deletionsPerRequestMax: setting(1_000, 'count', [1, 10_000]),
    /**
     * How long content that belongs to no version is kept. After that, the master assumes that its put has failed, and
     * deletes it.
     */
    orphanGraceMs: setting(600_000, 'ms', [1, 86_400_000]),
    /**
     * How long the versions of a removed file stay readable before their space is freed. The leader measures this time
     * itself, and starts again from zero if it restarts.
     */
    removedKeepMs: setting(3_600_000, 'ms', [0, 31_536_000_000]),
    /** How often the master checks whether some servers store much more than others. */
    rebalanceIntervalMs: setting(1_000, 'ms', [10, 86_400_000]),
    /**
     * By how much the fullest and the emptiest server may differ before replicas are moved, as a share of the mean
     * number of bytes per server.
     */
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
  /** The pause before the first retry of a request. It doubles with each retry, up to retryMaxMs. */
  retryMs: setting(50, 'ms', [1, 60_000]),
  /** The longest pause between retries of a request. */
  retryMaxMs: setting(1_000, 'ms', [1, 60_000]),
  /**
   * How much content a put keeps in memory for a slow server. If a server at this limit holds up the others for
   * stallMs, the put continues without it.
   */
  lagBytesMax: setting(16_777_216, 'bytes', [65_536, 1_073_741_824]),
  /** How far a put may read its source ahead of what a majority of its servers have received. */
  windowBytes: setting(8_388_608, 'bytes', [65_536, 1_073_741_824]),
  /**
   * After a put is confirmed, how long its remaining replicas may make no progress. The client then gives up on them,
   * and the repair makes them instead.
   */
  lateMs: setting(5_000, 'ms', [0, 3_600_000]),
});

/** The settings of a client, resolved: see `clientConfig`. */
export type ClientConfig = ConfigOf<typeof clientConfig.table>;
