// Puts over the API of etcd, for grp and etcd alike. A node that other hosts can reach requires its token.
import { connectAll, putRequest } from '@grp/testkit/bench/http2-client';
import { runLoad, type LoadShare, type LoadWrite } from '@grp/testkit/bench/measuring';

const plan = JSON.parse(process.argv[2] ?? '') as LoadShare & { readonly target: string; readonly token?: string };
const clientOf = connectAll(plan.target, plan.connections);
const writes = Array.from({ length: plan.clients }, (_, index): LoadWrite => {
  const client = clientOf(index);
  const headers = client.headers('/etcdserverpb.KV/Put', plan.token === undefined ? {} : { token: plan.token });
  const request = putRequest(`key-${process.pid}-${index}`, plan.valueBytes);
  return (done) => client.unary(headers, request, { onMessage: () => {}, onEnd: done });
});
await runLoad(writes);
