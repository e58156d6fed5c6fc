// The load generator for Raft writes to grp or etcd. `openLoad` in measuring.ts forks it with a plan from
// raft-cluster.ts. It runs its share of the clients, each of which sends its next write as soon as the last one is
// done.
import { systemClock } from '@grp/core';
import { sealStreams } from '@grp/transport-udp';
import { dialStreams } from '@grp/transport-udp/internal';
import { encodeMapCommand, RaftClient } from '@grp/raft';
import { newKeyring } from './encryption.ts';
import { connectAll, putRequest } from './http2-client.ts';
import { runLoad, type LoadWrite } from './measuring.ts';
import type { LoadPlan } from './raft-cluster.ts';

const plan = JSON.parse(process.argv[2] ?? '{}') as LoadPlan;
const { over, targets, clients, connections, valueBytes, tls } = plan;
const keys = Array.from({ length: clients }, (_, index) => `key-${process.pid}-${index}`.padEnd(16, '.').slice(0, 16));

function commandOf(key: string): Uint8Array {
  return encodeMapCommand({ type: 'put', key, value: 'v'.repeat(valueBytes) });
}

/** Returns clients that share one `RaftClient`, which sends all their writes over a single stream. */
function native(): LoadWrite[] {
  const streams = tls === undefined ? dialStreams() : sealStreams({ streams: dialStreams(), keyring: newKeyring() });
  const client = new RaftClient({ streams, clock: systemClock() }, { servers: targets });
  return keys.map((key) => {
    const command = commandOf(key);
    return (done) =>
      void client.propose(command, { session: 'none' }).then(
        () => done(true),
        () => done(false),
      );
  });
}

function overHttp2(): LoadWrite[] {
  const clientOf = connectAll(targets[0] as string, connections, tls);
  return keys.map((key, index) => {
    const client = clientOf(index);
    if (over === 'etcd') return client.repeated('/etcdserverpb.KV/Put', putRequest(key, valueBytes));
    const command = commandOf(key);
    const headers = client.headers('/grp.bench.Bench/Propose');
    return client.inTurn(
      headers,
      (response) => response[0] === 1,
      () => command,
    );
  });
}

await runLoad(over === 'native' ? native() : overHttp2());
