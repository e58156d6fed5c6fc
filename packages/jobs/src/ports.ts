/** A key in the store, with its value. */
export interface JobStoreEntry {
  readonly key: string;
  readonly value: string;
  /** The revision of the store at which the key was last changed. */
  readonly revision: number;
}

/** A lease that this process renews. */
export interface JobStoreLease {
  readonly id: bigint;
  /** Aborts when the lease is lost, before the store lets it expire. */
  readonly signal: AbortSignal;
  readonly isLost: boolean;
  /**
   * Renews the lease while the event loop is blocked, for up to `limitMs`. Resolves with a function that stops this.
   */
  keepWhileBlocked?(work: { readonly name: string; readonly limitMs: number }): Promise<() => void>;
  revoke(): Promise<void>;
}

/** A condition of a transaction: that the key exists or does not, or that it was last changed at `revision`. */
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
  /** Atomically performs `do` if all conditions hold, and `else` otherwise. There is one result per operation. */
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
  /** Yields all changes from `fromRevision` on, grouped by revision. */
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
  /** Creates a lease with this time to live. Keys that are put with it are deleted when it ends. */
  lease(options: JobStoreOptions & { readonly ttlMs: number }): Promise<JobStoreLease>;
}
