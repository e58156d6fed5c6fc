import type { LoadShare } from './measuring.ts';

/** The workload that the benchmark `cli/bench/kv.ts` passes to its load generator, `kv/bench/kv-load.ts`. */
export interface KvLoadPlan extends LoadShare {
  /**
   * The operation to measure:
   * - `put`, `get`: a single request over gRPC.
   * - `watch`: one put, which is complete when all watchers have received it.
   * - `lock`: the handover of a lock from one client to the next.
   * - `txn`: a transaction of 100 puts.
   * - `connectKv`: a put through grp's own client.
   * - `kv.watch`, `etcd3.watch`: like `watch`, but through grp's own client or the npm package `etcd3`.
   */
  readonly what: 'put' | 'get' | 'watch' | 'lock' | 'txn' | 'connectKv' | 'kv.watch' | 'etcd3.watch';
  /** The server's HTTP API for `connectKv` and `kv.watch`, and otherwise its gRPC address. */
  readonly target: string;
  /** The file with the cluster key, for `connectKv` and `kv.watch`. */
  readonly keyFile?: string | undefined;
  readonly watchers: number;
}
