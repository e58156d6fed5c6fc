/** A key with its value, in the store. */
export interface JobStoreEntry {
  readonly key: string;
  readonly value: string;
  /** The revision of its last change. */
  readonly revision: number;
}

/** A lease that this process renews. */
export interface JobStoreLease {
  readonly id: bigint;
  /** Aborts before the store ends the lease. */
  readonly signal: AbortSignal;
  readonly isLost: boolean;
  /** Keeps the lease while the event loop is blocked for up to `limitMs`, until the result is called. */
  keepWhileBlocked?(work: { readonly name: string; readonly limitMs: number }): Promise<() => void>;
  revoke(): Promise<void>;
}

/** A condition for a transaction. */
export interface JobStoreCondition {
  readonly key: string;
  readonly exists?: boolean;
  readonly revision?: number;
}

/** A step of a transaction. */
export type JobStoreOperation =
  | { readonly put: string; readonly value: string; readonly lease?: bigint }
  | { readonly get: string | { readonly prefix: string } }
  | { readonly delete: string };

/** The options of a request. */
export interface JobStoreOptions {
  readonly signal?: AbortSignal | undefined;
  readonly timeoutMs?: number | undefined;
}

/** The key-value store that jobs need. `openKv` of `@grp/kv-server` and `connectKv` of `@grp/kv` return one. */
export interface JobStore {
  txn(
    transaction: {
      readonly if?: readonly JobStoreCondition[];
      readonly do?: readonly JobStoreOperation[];
      readonly else?: readonly JobStoreOperation[];
    },
    options?: JobStoreOptions,
  ): Promise<{
    readonly succeeded: boolean;
    readonly revision: number;
    readonly results: readonly { readonly entries: readonly JobStoreEntry[] }[];
  }>;
  /** Reports all changes from this revision on, those of one revision together. */
  watch(
    keys: { readonly prefix: string },
    options: JobStoreOptions & { readonly fromRevision: number },
  ): AsyncIterable<{
    readonly revision: number;
    readonly changes: readonly (
      | { readonly type: 'put'; readonly key: string; readonly entry: JobStoreEntry }
      | { readonly type: 'delete'; readonly key: string }
    )[];
  }>;
  lease(ttl: number, options?: JobStoreOptions): Promise<JobStoreLease>;
}
