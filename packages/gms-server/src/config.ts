import { defineConfig, setting, type ConfigOf } from '@grp/core';

/** The settings of the role gms. */
export const gmsServerConfig = defineConfig({
  /**
   * How long a multicast through the HTTP API waits for its delivery. The default is long enough to outlast a change of
   * leader.
   */
  multicastTimeoutMs: setting(10_000, 'ms', [100, 3_600_000]),
});

/** The resolved settings of `gmsServerConfig`. */
export type GmsServerConfig = ConfigOf<typeof gmsServerConfig.table>;
