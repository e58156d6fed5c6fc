import type { LoadShare } from './measuring.ts';

/** What `cli/bench/kv.ts` asks of `kv/bench/kv-load.ts`. */
export interface KvLoadPlan extends LoadShare {
  /**
   * `watch`: one put, and all watchers hear it. `lock`: a lock goes from one client to the next. `txn`: a transaction of 100
   * puts. `connectKv`: puts of grp's own client, whose `target` is the HTTP API. `kv.watch` and `etcd3.watch`: like
   * `watch`, with grp's client and with the npm package `etcd3`.
   */
  readonly what: 'put' | 'get' | 'watch' | 'lock' | 'txn' | 'connectKv' | 'kv.watch' | 'etcd3.watch';
  readonly target: string;
  readonly watchers: number;
}
