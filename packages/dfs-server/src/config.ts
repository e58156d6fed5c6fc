import { defineConfig, setting, type ConfigOf } from '@grp/core';

/** The settings of the role dfs. */
export const dfsServerConfig = defineConfig({
  /** Files that clients read or write at the same time. Each can use some megabytes. */
  transfersMax: setting(64, 'count', [1, 4_096]),
  /** How long a client may make no progress before it is disconnected. Longer than the timeout of the file store. */
  transferStallMs: setting(35_000, 'ms', [100, 3_600_000]),
  /** How long the client of a backup may read nothing. Then the backup ends, so that deleted content is freed. */
  backupStallMs: setting(600_000, 'ms', [100, 86_400_000]),
  /**
   * Pause between two checks of all stored content. Reads find corrupt content, too. After a restart, the check begins again
   * with the first replica, so if your nodes restart more often than a check takes, run `grp dfs repair` from time to time.
   */
  dfsScrubIntervalMs: setting(3_600_000, 'ms', [100, 2_147_483_647]),
  /** Bytes that the check of stored content reads per second. By default, a terabyte takes half a day. */
  dfsScrubBytesPerSecond: setting(20_971_520, 'bytes', [1_024, 1_099_511_627_776]),
});

/** The resolved settings of `dfsServerConfig`. */
export type DfsServerConfig = ConfigOf<typeof dfsServerConfig.table>;
