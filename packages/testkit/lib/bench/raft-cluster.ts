// Our servers, each in a process of its own, and the writes to them.
import { until } from '../until.ts';
import { BenchProcess, type Cluster, freePorts, type Load, type LoadShare } from './measuring.ts';

export interface RaftMemberPlan {
  readonly id: string;
  readonly folder: string;
  readonly addresses: Readonly<Record<string, string>>;
  readonly grpcAddress: string;
  /** The servers encrypt what they send to each other. */
  readonly hasKey: boolean;
}

interface Responses {
  readonly ready: object;
  readonly left: object;
  readonly status: { readonly leads: boolean };
}

interface RaftCluster extends Cluster {
  readonly grpcEndpoints: readonly string[];
  /** Hands the leadership over, and ends. */
  readonly leave: (index: number) => Promise<void>;
}

export async function startRaft(size: number, folder: string, { hasKey = false } = {}): Promise<RaftCluster> {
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
  // The greatest id takes over once all have been in good order for a while; leaders do not change after that.
  await leader(size - 1);
  const take = (index: number): BenchProcess<Responses> | undefined => {
    const server = servers[index];
    servers[index] = undefined;
    return server;
  };
  return {
    endpoints,
    grpcEndpoints,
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
  readonly over: 'native' | 'grpc' | 'etcd';
  /** Native: all servers; otherwise the leader alone. */
  readonly targets: readonly string[];
}

/** Clients that write values of 256 bytes. */
export async function writesTo(cluster: Cluster | RaftCluster, over: LoadPlan['over'], clients: number): Promise<Load> {
  const endpoints = over === 'grpc' && 'grpcEndpoints' in cluster ? cluster.grpcEndpoints : cluster.endpoints;
  const targets = over === 'native' ? endpoints : [endpoints[await cluster.leader()]];
  const script = new URL('./raft-load.ts', import.meta.url);
  return { script, plan: { over, targets, clients, valueBytes: 256 }, pids: cluster.pids };
}
