import { defineConfig, setting, type ConfigOf } from '@grp/core';

/**
 * Limits of the replicated state. All servers of a cluster must have the same ones, because the result of a command
 * depends on them.
 */
export const kvConfig = defineConfig({
  /** Longest key: enough for a path. All keys are in memory and in every snapshot. */
  keyBytesMax: setting(4_096, 'bytes', [1, 65_536]),
  /**
   * Largest value. A log entry has at most 1 MB. Longer entries would delay the heartbeats that are sent after them.
   */
  valueBytesMax: setting(786_432, 'bytes', [1, 900_000]),
  /**
   * Most operations in a transaction, by default as in etcd. All other requests wait while a transaction is applied.
   */
  txnOpsMax: setting(128, 'count', [1, 10_000]),
  /** How deeply transactions can be nested. Deeper nesting is usually a mistake. */
  txnDepthMax: setting(2, 'count', [1, 8]),
  /** Largest response. Each response is in memory as a whole. A frame between servers has at most 32 MiB. */
  answerBytesMax: setting(16_777_216, 'bytes', [1_024, 33_000_000]),
  /**
   * Memory for all keys and their current values. Beyond this, only deletions are accepted. Earlier values need
   * additional memory.
   */
  stateBytesMax: setting(1_073_741_824, 'bytes', [1_024, 1_099_511_627_776]),
  /** Changes kept in the history. A watcher that has missed at most this many continues without a gap. */
  historyChangesMax: setting(100_000, 'count', [1, 10_000_000]),
  /** Memory for earlier values, so that frequent changes of large values do not fill the memory. */
  historyBytesMax: setting(134_217_728, 'bytes', [1_024, 1_099_511_627_776]),
  /** Most leases. Each lease is renewed through the log every few seconds. */
  leasesMax: setting(100_000, 'count', [1, 10_000_000]),
  /** Longest TTL of a lease: one year by default. Keys that are kept for longer need no lease. */
  leaseTtlMax: setting(31_536_000, 's', [1, 9_000_000_000]),
  /** Responses that are kept in case a client repeats its request after a failover. Clients do so for a few seconds. */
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
  /** Largest encoded request that writes. It must fit into a log entry, which has at most 1 MB. */
  commandBytesMax: setting(950_000, 'bytes', [1_024, 999_000]),
  /** Commands of etcd clients that wait for the log. More are refused. */
  waitingBytesMax: setting(67_108_864, 'bytes', [1_024, 4_294_967_296]),
  /** Most watchers on this server. Each needs only about 300 bytes, because it has no queue. */
  watchersMax: setting(100_000, 'count', [1, 10_000_000]),
});

/** The resolved settings of `kvServiceConfig`. */
export type KvServiceConfig = ConfigOf<typeof kvServiceConfig.table>;
