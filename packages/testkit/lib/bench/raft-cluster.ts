// Starts a group of grp's Raft servers for a benchmark, and describes the write load to put on it. Each server is a
// process that runs raft-member.ts, and the load comes from processes that run raft-load.ts.
import { until } from '../until.ts';
import { mutualTls } from './encryption.ts';
import { BenchProcess, type Cluster, freePorts, type Load, type LoadShare } from './measuring.ts';

export interface RaftMemberPlan {
  readonly id: string;
  readonly folder: string;
  readonly addresses: Readonly<Record<string, string>>;
  readonly grpcAddress: string;
  /** Whether the servers use a cluster key on the Raft port, and TLS for gRPC. */
  readonly hasKey: boolean;
}

interface Responses {
  readonly ready: object;
  readonly left: object;
  readonly status: { readonly leads: boolean };
}

interface RaftCluster extends Cluster {
  readonly grpcEndpoints: readonly string[];
  /** Stops a server gracefully. If it is the leader, it hands over the leadership first. */
  readonly leave: (index: number) => Promise<void>;
}

/** Starts `size` servers with their data in `folder`, and waits until the leadership is stable. */
export async function startRaft(size: number, folder: string, { hasKey = true } = {}): Promise<RaftCluster> {
  const ports = await freePorts(size * 2);
  const endpoints = ports.slice(0, size).map((port) => `127.0.0.1:${port}`);
  const grpcEndpoints = ports.slice(size).map((port) => `127.0.0.1:${port}`);
  const addresses = Object.fromEntries(endpoints.map((address, index) => [`n${index + 1}`, address]));
  const servers: (BenchProcess<Responses> | undefined)[] = [];
  const restart = async (index: number): Promise<void> => {
    const plan = {
      id: `n${index + 1}`,
      folder,
      addresses,
      grpcAddress: grpcEndpoints[index],
      hasKey,
    } as RaftMemberPlan;
    const server = new BenchProcess<Responses>(new URL('./raft-member.ts', import.meta.url), plan);
    servers[index] = server;
    await server.response('ready');
  };
  await Promise.all(endpoints.map((_, index) => restart(index)));
  const leader = (from = 0): Promise<number> =>
    until(async () => {
      for (let index = from; index < size; index++) {
        if ((await servers[index]?.ask('status'))?.leads === true) return index;
      }
      return undefined;
    }, 'a leader');
  // Once the group has been healthy for a while, the server with the highest id takes over as leader. Wait for that, so
  // that the leader does not change during a measurement.
  await leader(size - 1);
  const take = (index: number): BenchProcess<Responses> | undefined => {
    const server = servers[index];
    servers[index] = undefined;
    return server;
  };
  return {
    endpoints,
    grpcEndpoints,
    tls: hasKey ? mutualTls : undefined,
    get pids() {
      return servers.flatMap((server) => server?.pid ?? []);
    },
    leader: () => leader(),
    kill: async (index) => take(index)?.kill(),
    async leave(index) {
      const server = take(index);
      await server?.ask('left');
      await server?.end();
    },
    restart,
    stop: async () => void (await Promise.all(endpoints.map(async (_, index) => take(index)?.end()))),
  };
}

export interface LoadPlan extends LoadShare {
  /** The protocol: grp's native Raft client, a gRPC stream to grp, or etcd's unary `Put` call. */
  readonly over: 'native' | 'grpc' | 'etcd';
  /** The addresses of all servers for `native`, and otherwise only the leader's address. */
  readonly targets: readonly string[];
}

/** Describes a load in which `clients` clients write values of 256 bytes to the cluster. */
export async function writesTo(cluster: Cluster | RaftCluster, over: LoadPlan['over'], clients: number): Promise<Load> {
  const endpoints = over === 'grpc' && 'grpcEndpoints' in cluster ? cluster.grpcEndpoints : cluster.endpoints;
  const targets = over === 'native' ? endpoints : [endpoints[await cluster.leader()]];
  const script = new URL('./raft-load.ts', import.meta.url);
  return { script, plan: { over, targets, clients, valueBytes: 256, tls: cluster.tls }, pids: cluster.pids };
}
