import type { ChatRoleOptions } from '@grp/chat-server';
import type { DfsRoleOptions } from '@grp/dfs-server';
import type { DeliveryLevel, QuorumRule } from '@grp/gms';
import type { GmsRoleOptions } from '@grp/gms-server';
import type { HostOptions, Role } from '@grp/host';
import type { KvRoleOptions } from '@grp/kv-server';
import type { SwimConfig, Tags } from '@grp/swim';
import type { SwimRoleOptions } from '@grp/swim-server';
import type { TrackerRoleOptions } from '@grp/tracker-server';
import type { WebPageOptions } from '@grp/web-server';
import type { NodeConfig } from './config.ts';

/** The names of grp's built-in roles. `messenger` is reserved, and this version cannot run it. */
export type RoleName = 'swim' | 'gms' | 'messenger' | 'tracker' | 'raft' | 'chat' | 'dfs' | 'kv';

/** The options of each built-in role, in the form that the role's factory takes. */
export interface RoleOptions {
  readonly swim?: SwimRoleOptions | undefined;
  readonly gms?: GmsRoleOptions | undefined;
  readonly tracker?: TrackerRoleOptions | undefined;
  readonly chat?: ChatRoleOptions | undefined;
  readonly dfs?: DfsRoleOptions | undefined;
  readonly kv?: KvRoleOptions | undefined;
  /** The options of the chat's web page. The node serves the page only if `address` is set. */
  readonly web?: Partial<WebPageOptions> | undefined;
}

/**
 * The options of a node: those of a host, and those of all built-in roles. Only `roles` is required. Most options from
 * `web` onwards are shorthands for entries in `roleOptions`. For example, `dfsReplicas` means
 * `roleOptions.dfs.replicas`.
 */
export interface NodeOptions extends Omit<HostOptions, 'roles' | 'config'> {
  /** The built-in roles that this node runs. */
  readonly roles: readonly RoleName[];
  /** Custom roles, made with `defineRole` of `@grp/host`. If there are any, `roles` can be empty. */
  readonly extraRoles?: readonly Role[] | undefined;
  /** The options and settings of grp's roles, by role. */
  readonly roleOptions?: RoleOptions | undefined;
  /** Directory of the built console, which is then served at `/`. */
  readonly console?: string | undefined;
  /** `host:port` for the web page of the chat (default: none). */
  readonly web?: string | undefined;
  /**
   * Whether everybody with a chat account can read and change all files of the role dfs on that page (default false).
   */
  readonly webFiles?: boolean | undefined;
  /** `host:port` for S3 clients of the role dfs (default: none). Clients on other hosts must use TLS. */
  readonly s3?: string | undefined;
  /** The DNS names of the S3 server. Clients can then address the bucket `photos` as `photos.NAME`. */
  readonly s3Domains?: readonly string[] | undefined;
  /** Whether the web page is behind a proxy that serves browsers over TLS (default false). */
  readonly webBehindProxy?: boolean | undefined;
  /** The IP addresses or CIDR ranges of those proxies. Required unless `web` is on loopback. */
  readonly webProxies?: readonly string[] | undefined;
  /** The tags that this node publishes to the other members through swim. */
  readonly tags?: Tags | undefined;
  /**
   * Name of the multicast group of the role gms (default `default`). Nodes with different names form separate groups.
   */
  readonly group?: string | undefined;
  /** When the role gms delivers a message (default `agreed`). All members of a group must have the same value. */
  readonly delivery?: DeliveryLevel | undefined;
  /**
   * Whether the multicast group needs a `majority` of its last view to continue (default). With `none`, even a single
   * member continues, but so does each side of a partition. All members of a group must have the same value.
   */
  readonly quorum?: QuorumRule | undefined;
  /**
   * The names of the initial voters in the Raft group that holds the metadata of dfs. Give all dfs nodes the same list.
   * The number of voters then stays fixed. Default: the group is founded like those of the other roles, and chooses its
   * voters according to the available hosts.
   */
  readonly dfsVoters?: readonly string[] | undefined;
  /**
   * How the role dfs makes sure that the names and versions it reads are current (default `lease`). `lease` relies on
   * the leader's lease, which needs clocks that run at about the same speed. `majority` asks a majority of the servers
   * for each read.
   */
  readonly dfsReads?: 'lease' | 'majority' | undefined;
  /** Replication factor of files and objects put through this node, unless the client chooses one (default 3). */
  readonly dfsReplicas?: number | undefined;
  /**
   * Whether the store of the role kv takes its first revision from the clock. Its fencing tokens are then greater than
   * those of an earlier store whose data directories were lost. Set it on all servers (default false).
   */
  readonly kvClockRevisions?: boolean | undefined;
  /** Settings of swim that differ from its preset. */
  readonly swim?: Partial<SwimConfig> | undefined;
  /** Limits and timings of the node itself: `nodeConfig`. */
  readonly config?: Partial<NodeConfig> | undefined;
}
