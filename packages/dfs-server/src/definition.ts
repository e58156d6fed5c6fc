import { tryParseAddress, is, filesGroup } from '@grp/core/internal';
import type { DfsClient } from '@grp/dfs/node';
import { defineRole } from '@grp/host';
import { invalidOption } from '@grp/host/api';
import { requireProtectedPort, type InternalRoleContext } from '@grp/host/internal';
import { swim } from '@grp/swim-server';
import { dfsServerConfig } from './config.ts';
import { dfsHelp, type DfsRoleOptions } from './options.ts';

/**
 * The role dfs, for `createHost`. A node with this role stores the content of files, and is a member of the Raft group
 * that replicates their metadata. `host.service(dfs)` returns a `DfsClient`.
 */
export const dfs = defineRole<DfsRoleOptions, DfsClient>({
  ...dfsHelp,
  settings: {
    limits: async () => (await import('@grp/dfs/internal')).metaConfig,
    config: dfsServerConfig,
    service: async () => (await import('@grp/dfs/internal')).serviceConfig,
    master: async () => (await import('@grp/dfs/internal')).masterConfig,
    client: async () => (await import('@grp/dfs/internal')).clientConfig,
    transfer: async () => (await import('@grp/dfs/node')).transferConfig,
    store: async () => (await import('@grp/dfs/node')).storeConfig,
    s3Server: async () => (await import('@grp/s3')).s3Config,
  },
  // The metadata service knows the upper limit of `replicas`, and `check` below validates the address in `s3`.
  options: { replicas: is.whole({ min: 1 }), s3: is.string },
  // The limits on streams are high because each client of the file store has two connections to each server.
  port: { offset: 6, protectedBy: 'key', streams: { maxStreams: 2_048, maxStreamsPerPeer: 1_024 } },
  replicated: {
    group: filesGroup,
    contentFolder: 'dfs',
    contentNames: /^(?:\d{12}-[\da-f]{8}\.log|doubtful-.+|large|wiping|grp-store\.json)$/,
    offline: async () => (await import('./role.ts')).offlineMetadata(),
  },
  needs: [swim],
  async check(host, { s3 }) {
    if (s3 === undefined) return;
    const at = tryParseAddress(s3);
    if (at === undefined) throw invalidOption('s3', `${JSON.stringify(s3)} is not host:port`);
    await requireProtectedPort(host, { name: 'S3', at, isForClients: true });
  },
  module: import.meta.url,
  open: async (context: InternalRoleContext, options) => (await import('./role.ts')).openDfsRole(context, options),
});
