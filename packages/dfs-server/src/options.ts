import type { ClientConfig, MasterConfig, MetaConfig, ServiceConfig } from '@grp/dfs';
import type { StoreConfig, TransferConfig } from '@grp/dfs/node';
import { choice, text, texts, whole } from '@grp/host/api';
import type { s3Config } from '@grp/s3';
import type { DfsServerConfig } from './config.ts';

/** The options of the role dfs. */
export interface DfsRoleOptions {
  /** Replication factor of the files and objects that are put through this node without a number (default 3). A single node needs 1. */
  readonly replicas?: number | undefined;
  /**
   * Names of the first voters of the metadata, the same on all nodes. Their number stays. Default: the Raft group is
   * founded as for other roles, and its votes follow the hosts.
   */
  readonly voters?: readonly string[] | undefined;
  /**
   * How reads make sure that names and versions are current: by a `lease` of the leader, which needs clocks of about the
   * same speed, or by asking a `majority` of the servers each time (default `lease`).
   */
  readonly reads?: 'lease' | 'majority' | undefined;
  /** `host:port` for S3 clients (default: none). With `tlsCert`, they need TLS. */
  readonly s3?: string | undefined;
  /** Names of the S3 server in the DNS. `photos.NAME` is then the host of the bucket `photos`. */
  readonly s3Domains?: readonly string[] | undefined;
  /** Limits of the file store: `metaConfig`. The leader writes its own to the log, so give all nodes the same. */
  readonly limits?: Partial<MetaConfig> | undefined;
  /** Settings of the role's routes and of the scrub: `dfsServerConfig`. */
  readonly config?: Partial<DfsServerConfig> | undefined;
  /** Settings of the metadata service: `serviceConfig`. */
  readonly service?: Partial<ServiceConfig> | undefined;
  /** Settings of repair and rebalancing, while this node leads: `masterConfig`. */
  readonly master?: Partial<MasterConfig> | undefined;
  /** Settings of puts and gets through this node: `clientConfig`. */
  readonly client?: Partial<ClientConfig> | undefined;
  /** Settings of the connections of this node: `transferConfig`. */
  readonly transfer?: Partial<TransferConfig> | undefined;
  /** Settings of the content on its disk: `storeConfig`. */
  readonly store?: Partial<StoreConfig> | undefined;
  /** Settings of the server for S3 clients: `s3Config`. */
  readonly s3Server?: Partial<typeof s3Config.defaults> | undefined;
}

/** The role dfs in the help of the command line. */
export const dfsHelp = {
  name: 'dfs',
  summary: 'A replicated file store, also for S3 clients',
  flags: {
    replicas: {
      ...whole('replication factor of new files and objects; 1 if the node stays alone (default: 3)', 1, 16),
      typedAs: 'dfs-replicas',
    },
    voters: {
      ...texts(
        'names of the first voters, separated by commas; their number stays (default: votes follow the hosts)',
        'NAME',
        64,
      ),
      typedAs: 'dfs-voters',
    },
    reads: {
      ...choice('the leader serves reads alone while its lease holds, or asks a majority each time (default: lease)', [
        'lease',
        'majority',
      ]),
      typedAs: 'dfs-reads',
    },
    s3: text('address for S3 clients (default: none)', 300, 'H:P'),
    s3Domains: { ...texts('DNS names of --s3, so that clients can use BUCKET.NAME', 'NAME', 64), typedAs: 's3-domain' },
  },
  aliases: { dfsReplicas: 'replicas', dfsVoters: 'voters', dfsReads: 'reads', s3: 's3', s3Domains: 's3Domains' },
};
