import { defineConfig, type ConfigOf } from '@grp/core';
import { dfsServerConfig } from '@grp/dfs-server';
import { gmsServerConfig } from '@grp/gms-server';
import { hostConfig } from '@grp/host';

/**
 * The settings of a node, which combine those of the host and of the roles gms and dfs. Protocols, such as swim, have
 * their own settings.
 */
export const nodeConfig = defineConfig({ ...hostConfig.table, ...gmsServerConfig.table, ...dfsServerConfig.table }, [
  ['joinRetryMinMs must not exceed joinRetryMaxMs', (config) => config.joinRetryMinMs <= config.joinRetryMaxMs],
]);

/** The resolved settings of `nodeConfig`. */
export type NodeConfig = ConfigOf<typeof nodeConfig.table>;

/** Picks from `config` the settings that `table` defines, so that the host and each role get only their own. */
export function settingsOf(config: Partial<NodeConfig>, { table }: { readonly table: object }): Partial<NodeConfig> {
  return Object.fromEntries(Object.entries(config).filter(([name]) => Object.hasOwn(table, name)));
}
