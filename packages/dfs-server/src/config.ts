import { defineConfig, setting, type ConfigOf } from '@grp/core';

/** The settings of the role dfs. */
export const dfsServerConfig = defineConfig({
  /**
   * The most uploads and downloads that this node's HTTP API handles concurrently. Each can use several megabytes of
   * memory, so a node with little memory lowers the default.
   */
  transfersMax: setting(64, 'count', [1, 4_096]),
  /**
   * How long an upload or download may make no progress before its client is disconnected. Keep it longer than the file
   * store's own timeouts for puts and gets, so that a slow store is reported as an error.
   */
  transferStallMs: setting(35_000, 'ms', [100, 3_600_000]),
  /**
   * How long the client of a backup may stop reading before the backup is aborted. Until a backup ends, the servers
   * cannot free the content of files that were deleted during it.
   */
  backupStallMs: setting(600_000, 'ms', [100, 86_400_000]),
  /**
   * The pause between two scrubs. A scrub reads all content on this node to find corruption, which ordinary reads also
   * detect. After a restart and this pause, an interrupted scrub continues where it stopped.
   */
  dfsScrubIntervalMs: setting(3_600_000, 'ms', [100, 2_147_483_647]),
  /**
   * How many bytes per second the scrub (the periodic check of stored content) reads. At the default rate, a terabyte
   * takes about half a day.
   */
  dfsScrubBytesPerSecond: setting(20_971_520, 'bytes', [1_024, 1_099_511_627_776]),
});

/** The resolved settings of `dfsServerConfig`. */
export type DfsServerConfig = ConfigOf<typeof dfsServerConfig.table>;
