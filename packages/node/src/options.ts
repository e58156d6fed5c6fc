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

/** The names of grp's roles. `roles` contains those that this version can run. */
export type RoleName = 'swim' | 'gms' | 'messenger' | 'tracker' | 'raft' | 'chat' | 'dfs' | 'kv';

/** The options of each role of grp, as its function takes them. */
export interface RoleOptions {
  readonly swim?: SwimRoleOptions | undefined;
  readonly gms?: GmsRoleOptions | undefined;
  readonly tracker?: TrackerRoleOptions | undefined;
  readonly chat?: ChatRoleOptions | undefined;
  readonly dfs?: DfsRoleOptions | undefined;
  readonly kv?: KvRoleOptions | undefined;
  /** With an `address`, the node serves the web page. */
  readonly web?: Partial<WebPageOptions> | undefined;
}

/**
 * The options of a node: those of a host, and those of all roles of grp. Only `roles` is required. The options after
 * `console` are short names for some of `roleOptions`.
 */
export interface NodeOptions extends Omit<HostOptions, 'roles' | 'config'> {
  /** The roles of grp that this node runs. */
  readonly roles: readonly RoleName[];
  /** Roles of your own, from `defineRole` of `@grp/host`. With them, `roles` can be empty. */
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
  /** `host:port` for S3 clients of the role dfs (default: none). With `tlsCert`, they need TLS. */
  readonly s3?: string | undefined;
  /** Names of the S3 server in the DNS. `photos.NAME` is then the host of the bucket `photos`. */
  readonly s3Domains?: readonly string[] | undefined;
  /** Whether a proxy in front of that page uses TLS to browsers (default false). */
  readonly webBehindProxy?: boolean | undefined;
  /** Tags of this member of swim. */
  readonly tags?: Tags | undefined;
  /**
   * Name of the multicast group of the role gms (default `default`). Nodes with different names form separate groups.
   */
  readonly group?: string | undefined;
  /** When the role gms delivers a message (default `agreed`). All members of a group must have the same value. */
  readonly delivery?: DeliveryLevel | undefined;
  /**
   * Whether the multicast group needs a `majority` of its last view to continue (default). With `none`, it continues
   * down to one member, but also on each side of a partition. All members of a group must have the same value.
   */
  readonly quorum?: QuorumRule | undefined;
  /**
   * Names of the first voters of the metadata of the role dfs, the same on all its nodes. Their number stays. Default:
   * the group is founded as for the other roles, and its votes follow the hosts.
   */
  readonly dfsVoters?: readonly string[] | undefined;
  /** @deprecated The role dfs always keeps its stored content after a restart. */
  readonly keepBlocks?: boolean | undefined;
  /**
   * How the role dfs makes sure that names and versions are current when it reads them: by a `lease` of the leader, which needs
   * clocks of about the same speed, or by asking a `majority` of the servers each time (default `lease`).
   */
  readonly dfsReads?: 'lease' | 'majority' | undefined;
  /** Replication factor of files and objects that clients put through this node without one (default 3). */
  readonly dfsReplicas?: number | undefined;
  /**
   * Whether the store of the role kv takes its first revision from the clock. Its fencing tokens are then greater than
   * those of an earlier store whose directories are lost. Give it to all servers (default false).
   */
  readonly kvClockRevisions?: boolean | undefined;
  /** Settings of swim that differ from its preset. */
  readonly swim?: Partial<SwimConfig> | undefined;
  /** Limits and timings of the node itself: `nodeConfig`. */
  readonly config?: Partial<NodeConfig> | undefined;
}
