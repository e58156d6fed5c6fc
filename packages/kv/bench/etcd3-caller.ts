// A program that uses etcd through the npm package `etcd3`, one call at a time; forked by `kv-server/bench/embedding-group.ts`.
import { respondWith } from '@grp/testkit/bench/measuring';
import { pacedCalls, timeCalls, type Pace } from '@grp/testkit/bench/timing';
import { connectEtcd3 } from './etcd3-client.ts';

const { target, value } = JSON.parse(process.argv[2] ?? '{}') as { readonly target: string; readonly value: string };
const client = connectEtcd3(target);
const key = `key-${process.pid}`;
const calls = {
  put: () => client.put(key).value(value).exec(),
  get: () => client.get(key).string(),
  lock: async () => (await client.lock(`lock-${process.pid}`).acquire()).release(),
};
await calls.put();
respondWith({
  paced: (fields: Pace) => pacedCalls(calls.put, fields),
  calls: ({ call, forMs }: { readonly call: keyof typeof calls; readonly forMs: number }) =>
    timeCalls(calls[call], forMs),
});
