import { defineConfig, type ConfigOf } from '@grp/core';
import { dfsServerConfig } from '@grp/dfs-server';
import { gmsServerConfig } from '@grp/gms-server';
import { hostConfig } from '@grp/host';

/** The settings of a node: those of its host and of its roles. Protocols, such as swim, have their own settings. */
export const nodeConfig = defineConfig({ ...hostConfig.table, ...gmsServerConfig.table, ...dfsServerConfig.table }, [
  ['joinRetryMinMs must not exceed joinRetryMaxMs', (config) => config.joinRetryMinMs <= config.joinRetryMaxMs],
]);

/** The resolved settings of `nodeConfig`. */
export type NodeConfig = ConfigOf<typeof nodeConfig.table>;

/** The given settings that belong to one table. */
export function settingsOf(config: Partial<NodeConfig>, { table }: { readonly table: object }): Partial<NodeConfig> {
  return Object.fromEntries(Object.entries(config).filter(([name]) => Object.hasOwn(table, name)));
}
