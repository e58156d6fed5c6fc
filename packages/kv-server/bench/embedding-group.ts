// Three programs, each in a process of its own, and each with one server of a group inside. They have a cluster key.
import { join } from 'node:path';
import { writeKeyFile, type ClientTls } from '@grp/testkit/bench/encryption';
import { startEtcd } from '@grp/testkit/bench/etcd';
import { BenchProcess, freePorts, stoppedWith } from '@grp/testkit/bench/measuring';
import type { Durations } from '@grp/testkit/bench/timing';
import { until } from '@grp/testkit/until';

export interface ProgramPlan {
  readonly opener: 'openKv' | 'openKv with a thread' | 'openRaft';
  readonly name: string;
  /** By name. */
  readonly addresses: Readonly<Record<string, string>>;
  readonly dataDir: string;
  readonly keyFile: string;
  /** It joins a running store, and gets no vote. */
  readonly isNew?: boolean;
  readonly snapshotBytes?: number | undefined;
}

export interface Status {
  readonly id: string;
  readonly leads: boolean;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly snapshotIndex: number;
}

export interface Responses {
  readonly ready: object;
  readonly status: Status;
  /** How a holder of the cluster key connects. */
  readonly tls: { readonly tls: ClientTls };
  /** One call after the other, for a while. */
  readonly calls: Durations;
  /** Writes at a fixed rate and watches the event loop, until `stop`. */
  readonly start: object;
  readonly stop: { readonly delay: Durations; readonly writes: Durations };
  /** The latency of each put at a slow pace. */
  readonly paced: { readonly tookMs: readonly number[] };
  /** Starts one. */
  readonly snapshot: Status;
  /** One whole pass. */
  readonly scrub: Status;
  readonly verify: { readonly isEqual: boolean; readonly index: number };
  readonly remove: object;
}

export type Program = BenchProcess<Responses>;

/** What each write stores. */
export const value = 'v'.repeat(256);
const busyKeyCount = 10_000;
/** The ports of a node. */
const portCount = 10;
const etcdPortOffset = 8;

/** The keys that a large store is filled with. */
export function keyOf(number: number): string {
  return `key/${Math.floor(number / 100)}/${number % 100}`;
}

/** The key of a write. The writes go to keys all over the store, but to few of them, so that it keeps its size. */
export function busyKey(write: number, keyCount: number): string {
  return keyOf(((write % busyKeyCount) * 7_919) % keyCount);
}

export interface Endpoint {
  readonly address: string;
  readonly tls: ClientTls | undefined;
}

export type EmbeddingGroup = Awaited<ReturnType<typeof startGroup>>;

export async function startGroup(folder: string, shared: Pick<ProgramPlan, 'opener' | 'snapshotBytes'>) {
  const ports = await freePorts(3, portCount);
  const addresses = Object.fromEntries(ports.map((port, index) => [`n${index + 1}`, `127.0.0.1:${port}`]));
  const keyFile = writeKeyFile(folder);
  const start = async (name: string, own: Partial<ProgramPlan> = {}): Promise<Program> => {
    const dataDir = join(folder, `${shared.opener}-${name}`);
    const plan: ProgramPlan = { ...shared, name, addresses, dataDir, keyFile, ...own };
    const program: Program = new BenchProcess(new URL('./embedding-program.ts', import.meta.url), plan);
    await program.response('ready');
    return program;
  };
  const all = await Promise.all(Object.keys(addresses).map((name) => start(name)));
  const [, follower, leader] = all as [Program, Program, Program];
  // The greatest id takes over once all are in good order.
  const termOfLeader = () =>
    until(
      async () => {
        const status = await leader.ask('status');
        return status.leads ? status.term : undefined;
      },
      'the last server leads',
      120_000,
    );
  const term = await termOfLeader();
  return {
    all,
    leader,
    follower,
    /** Where and how the leader of a store serves etcd's API. */
    endpoint: async (): Promise<Endpoint> => ({
      address: `127.0.0.1:${(ports[2] as number) + etcdPortOffset}`,
      tls: (await leader.ask('tls')).tls,
    }),
    /** Resolves when the new server's store responds. */
    async add(name: string): Promise<Program> {
      const [port] = await freePorts(1, portCount);
      return start(name, { addresses: { ...addresses, [name]: `127.0.0.1:${port}` }, isNew: true });
    },
    /** The elections so far. It waits until `leader` leads again, and that handover counts, too. */
    elections: async (): Promise<number> => (await termOfLeader()) - term,
    /** Rows about the leader and a follower are wrong after an election. */
    async checkLeader(): Promise<void> {
      if ((await leader.ask('status')).term !== term) throw new Error('there was an election during the measurement');
    },
    [Symbol.asyncDispose]: async (): Promise<void> => void (await Promise.all(all.map((one) => one.end()))),
  };
}

/** Three servers of etcd, and a program for each that uses it through the npm package `etcd3`. Undefined without etcd. */
export async function startEtcdCallers(folder: string, stack: AsyncDisposableStack) {
  const etcd = stoppedWith(stack, await startEtcd(3, folder));
  if (etcd === undefined) return undefined;
  const at = await etcd.leader();
  const start = async (index: number): Promise<Program> => {
    const script = new URL('../../kv/bench/etcd3-caller.ts', import.meta.url);
    const program: Program = new BenchProcess(script, { target: etcd.endpoints[index % 3], value });
    await stack.adopt(program, () => program.end()).response('ready');
    return program;
  };
  const all = await Promise.all([start(at), start(at + 1), start(at + 2)]);
  return { all, leader: all[0], follower: all[1] };
}
