import type { ClientConfig, MasterConfig, MetaConfig, ServiceConfig } from '@grp/dfs';
import type { StoreConfig, TransferConfig } from '@grp/dfs/node';
import { choice, text, texts, whole } from '@grp/host/api';
import type { s3Config } from '@grp/s3';
import type { DfsServerConfig } from './config.ts';

/** The options of the role dfs. */
export interface DfsRoleOptions {
  /**
   * The replication factor for files and objects that are put through this node and do not specify their own (default
   * 3). A single node needs 1.
   */
  readonly replicas?: number | undefined;
  /**
   * The names of the nodes that are the initial voters of the metadata's Raft group. Give all nodes the same list. Its
   * length also fixes the number of voters from then on. By default, the group is founded like that of any other role,
   * and the number of voters follows the number of hosts.
   */
  readonly voters?: readonly string[] | undefined;
  /**
   * How reads ensure that they see the latest names and versions. With `lease` (default), the leader answers alone
   * while its lease lasts, which requires clocks that run at about the same speed. With `majority`, it checks with a
   * majority of the servers each time.
   */
  readonly reads?: 'lease' | 'majority' | undefined;
  /** The `host:port` on which to serve S3 clients (default: none). Clients on other hosts must use TLS. */
  readonly s3?: string | undefined;
  /** The DNS names of the S3 server. For each NAME, clients can address the bucket `photos` as `photos.NAME`. */
  readonly s3Domains?: readonly string[] | undefined;
  /**
   * Limits of the file store (see `metaConfig`). The leader's values apply to the whole store, so give all nodes the
   * same.
   */
  readonly limits?: Partial<MetaConfig> | undefined;
  /** Settings of the HTTP routes and of the periodic check of stored content (see `dfsServerConfig`). */
  readonly config?: Partial<DfsServerConfig> | undefined;
  /** Settings of the metadata service (see `serviceConfig`). */
  readonly service?: Partial<ServiceConfig> | undefined;
  /** Settings of repair and rebalancing, which apply while this node is the leader (see `masterConfig`). */
  readonly master?: Partial<MasterConfig> | undefined;
  /** Settings of puts and gets through this node (see `clientConfig`). */
  readonly client?: Partial<ClientConfig> | undefined;
  /** Settings of this node's connections (see `transferConfig`). */
  readonly transfer?: Partial<TransferConfig> | undefined;
  /** Settings of how this node stores content on its disk (see `storeConfig`). */
  readonly store?: Partial<StoreConfig> | undefined;
  /** Settings of the S3 server (see `s3Config`). */
  readonly s3Server?: Partial<typeof s3Config.defaults> | undefined;
}

/** The name, summary and flags of the role dfs, for the command line and its help. */
export const dfsHelp = {
  name: 'dfs',
  summary: 'A replicated file store, also for S3 clients',
  flags: {
    replicas: {
      ...whole('number of replicas of new files and objects; use 1 for a single node (default: 3)', 1, 16),
      typedAs: 'dfs-replicas',
    },
    voters: {
      ...texts(
        'names of the initial voters, separated by commas; also fixes the number of voters (default: it follows the number of hosts)',
        'NAME',
        64,
      ),
      typedAs: 'dfs-voters',
    },
    reads: {
      ...choice(
        'whether the leader answers reads alone while its lease is valid, or checks with a majority each time (default: lease)',
        ['lease', 'majority'],
      ),
      typedAs: 'dfs-reads',
    },
    s3: text('address on which to serve S3 clients (default: none)', 300, 'H:P'),
    s3Domains: {
      ...texts('DNS names of the S3 server, so that clients can address a bucket as BUCKET.NAME', 'NAME', 64),
      typedAs: 's3-domain',
    },
  },
  aliases: { dfsReplicas: 'replicas', dfsVoters: 'voters', dfsReads: 'reads', s3: 's3', s3Domains: 's3Domains' },
};
