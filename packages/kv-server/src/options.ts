import { toggle } from '@grp/host/api';
import type { KvConfig, KvServiceConfig } from '@grp/kv';

/** The options of the role kv. Give the same to all servers. */
export interface KvRoleOptions {
  /** Limits of the store: `kvConfig`. The leader writes its own to the log. */
  readonly limits?: Partial<KvConfig> | undefined;
  /** Settings of this server: `kvServiceConfig`. */
  readonly config?: Partial<KvServiceConfig> | undefined;
  /**
   * Whether a new store takes its first revision from the clock. Its fencing tokens are then greater than those of an
   * earlier store whose directories are lost (default false).
   */
  readonly clockRevisions?: boolean | undefined;
}

/** The role kv in the help of the command line. */
export const kvHelp = {
  name: 'kv',
  summary: 'A key-value store with locks, leases and jobs',
  flags: {
    clockRevisions: {
      ...toggle('a new store takes its first revision from the clock, so that tokens still grow'),
      typedAs: 'kv-clock-revisions',
    },
  },
  aliases: { kvClockRevisions: 'clockRevisions' },
};
