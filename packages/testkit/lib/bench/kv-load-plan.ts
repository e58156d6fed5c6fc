import type { LoadShare } from './measuring.ts';

/** What `cli/bench/kv.ts` asks of `kv/bench/kv-load.ts`. */
export interface KvLoadPlan extends LoadShare {
  /**
   * `watch`: one put, and all watchers hear it. `lock`: a lock goes from one client to the next. `txn`: a transaction of 100
   * puts. `connectKv`: puts of grp's own client, whose `target` is the HTTP API.
   */
  readonly what: 'put' | 'get' | 'watch' | 'lock' | 'txn' | 'connectKv';
  readonly target: string;
  readonly watchers: number;
}
