import { defineConfig, setting, type ConfigOf } from '@grp/core';

/**
 * The limits of the replicated state. They must be the same on all servers of a cluster, because they decide whether a
 * command succeeds.
 */
export const kvConfig = defineConfig({
  /** Maximum length of a key. The default is enough for a path. All keys are held in memory and in every snapshot. */
  keyBytesMax: setting(4_096, 'bytes', [1, 65_536]),
  /**
   * Maximum size of a value. It must fit into a log entry, which is limited to 1 MB because larger entries would delay
   * the heartbeats that are sent after them.
   */
  valueBytesMax: setting(786_432, 'bytes', [1, 900_000]),
  /**
   * Maximum number of comparisons in a transaction, and of operations in each of its branches. The default is the same
   * as etcd's. All other requests wait while a transaction is applied.
   */
  txnOpsMax: setting(128, 'count', [1, 10_000]),
  /** How deeply transactions can be nested. Deeper nesting is usually a mistake. */
  txnDepthMax: setting(2, 'count', [1, 8]),
  /** Maximum size of a response. A response is built in memory, and must fit into a frame between servers (32 MiB). */
  answerBytesMax: setting(16_777_216, 'bytes', [1_024, 33_000_000]),
  /**
   * Maximum total size of all keys and their current values. Writes that would grow the store beyond it are refused.
   * Earlier values need additional memory.
   */
  stateBytesMax: setting(1_073_741_824, 'bytes', [1_024, 1_099_511_627_776]),
  /** Maximum number of changes in the history. A watcher can catch up as long as the history has all that it missed. */
  historyChangesMax: setting(100_000, 'count', [1, 10_000_000]),
  /** Memory for earlier values, so that frequent changes of large values do not fill the memory. */
  historyBytesMax: setting(134_217_728, 'bytes', [1_024, 1_099_511_627_776]),
  /** Maximum number of leases. Each renewal of a lease is a write to the log, typically every few seconds. */
  leasesMax: setting(100_000, 'count', [1, 10_000_000]),
  /** Maximum time to live of a lease. The default is one year. */
  leaseTtlMax: setting(31_536_000, 's', [1, 9_000_000_000]),
  /**
   * Maximum number of responses that are kept to answer retried requests, for example after a failover. Clients retry
   * for a few seconds.
   */
  requestsMax: setting(20_000, 'count', [16, 10_000_000]),
  /** Memory for the responses that are kept for repeated requests. The oldest are dropped first. */
  requestBytesMax: setting(33_554_432, 'bytes', [1_024, 1_099_511_627_776]),
});

/** The resolved settings of `kvConfig`. */
export type KvConfig = ConfigOf<typeof kvConfig.table>;

/** The settings of one server. They can differ between servers. */
export const kvServiceConfig = defineConfig({
  /** Timeout of a request. It is longer than an election, so that requests can wait for a new leader. */
  timeoutMs: setting(10_000, 'ms', [1, 3_600_000]),
  /** Pause before a request that found no leader is tried again. An election takes a fraction of a second. */
  retryMs: setting(20, 'ms', [1, 60_000]),
  /** Maximum size of an encoded write request. It must fit into a log entry, which is limited to 1 MB. */
  commandBytesMax: setting(950_000, 'bytes', [1_024, 999_000]),
  /**
   * Maximum total size of the writes, such as those of etcd clients, that are queued to be batched into log entries.
   * Further writes are refused.
   */
  waitingBytesMax: setting(67_108_864, 'bytes', [1_024, 4_294_967_296]),
  /** Maximum number of watchers on this server. Each needs only about 300 bytes, because it has no queue of its own. */
  watchersMax: setting(100_000, 'count', [1, 10_000_000]),
});

/** The resolved settings of `kvServiceConfig`. */
export type KvServiceConfig = ConfigOf<typeof kvServiceConfig.table>;
