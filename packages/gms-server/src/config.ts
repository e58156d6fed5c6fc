import { defineConfig, setting, type ConfigOf } from '@grp/core';

/** The settings of the role gms. */
export const gmsServerConfig = defineConfig({
  /** Timeout of a multicast through the HTTP API. It is longer than a change of leader. */
  multicastTimeoutMs: setting(10_000, 'ms', [100, 3_600_000]),
});

/** The resolved settings of `gmsServerConfig`. */
export type GmsServerConfig = ConfigOf<typeof gmsServerConfig.table>;
