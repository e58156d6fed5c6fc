// Real servers of grp and of etcd behind one interface, so that the same faults can hit both.
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connectKv, type Kv } from '@grp/kv';
import { httpTransport } from '@grp/kv/internal';
import { connectEtcd } from '@grp/kv/etcd';
import { killAll, spawnEtcd, startEtcd } from '@grp/testkit/etcd';
import { freeAddress, freePorts } from '@grp/testkit/free-ports';

export interface Store {
  readonly addresses: readonly string[];
  /** A client that asks only these addresses (default: the servers). */
  connect(addresses?: readonly string[]): Kv;
  /** Starts the proxy that is usual for this store, and returns its address. */
  proxy(): Promise<string>;
  leader(): Promise<ChildProcess>;
  /** Takes a backup, and returns a function that restores it. Only for one server. */
  backUp(): Promise<() => Promise<void>>;
  /** Starts the servers again with empty directories. */
  wipe(): Promise<void>;
  stop(): Promise<void>;
}

const timeoutMs = 60_000;
/** Fewer than the watches of a test. */
const streamsMax = 32;

export async function etcdStore(size: number): Promise<Store> {
  const cluster = await startEtcd(size, { streamsMax });
  const folder = await mkdtemp(join(tmpdir(), 'grp-store-'));
  const addresses = cluster.endpoints.map((url) => new URL(url).host);
  const proxies: ChildProcess[] = [];
  const open = (endpoints = addresses as readonly string[]): Kv => connectEtcd({ endpoints, timeoutMs });
  return {
    addresses,
    connect: open,
    async proxy() {
      const address = await freeAddress();
      const flags = [`--endpoints=${addresses.join()}`, `--listen-addr=${address}`, `--data-dir=${folder}/proxy`];
      proxies.push(spawnEtcd(['grpc-proxy', 'start', ...flags]));
      return address;
    },
    leader: () => findLeader(open(), cluster.processes),
    async backUp() {
      await cluster.etcdctl('snapshot', 'save', join(folder, 'backup'));
      return () => cluster.replace(join(folder, 'backup'));
    },
    wipe: () => cluster.replace(),
    async stop() {
      await Promise.all([killAll(proxies), cluster.stop()]);
      await rm(folder, { recursive: true });
    },
  };
}

const grp = ['--conditions=@grp/source', join(import.meta.dirname, '../../bin/dev.ts')];

/** @param port that of the HTTP API for `connectKv`, or the one for `connectEtcd` */
export async function grpStore(size: number, port: 'http' | 'etcd' = 'http'): Promise<Store> {
  const folder = await mkdtemp(join(tmpdir(), 'grp-store-'));
  const bases = await freePorts(size, 10);
  const addressesAt = (offset: number): string[] => bases.map((base) => `127.0.0.1:${base + offset}`);
  const binds = addressesAt(0);
  const addresses = addressesAt(port === 'http' ? 7 : 8);
  const own = (at: number): string[] => ['--name', `e${at}`, '--data-dir', join(folder, `e${at}`)];
  const group = size === 1 ? [] : ['--join', binds.join(), '--expect', `${size}`];
  const start = (): ChildProcess[] =>
    binds.map((bind, at) =>
      spawn(process.execPath, [...grp, 'node', 'start', '--role', 'kv', '--bind', bind, ...own(at), ...group], {
        stdio: 'ignore',
      }),
    );
  const run = (...args: string[]) => promisify(execFile)(process.execPath, [...grp, ...args]);
  let processes = start();
  const relays: Relay[] = [];
  const replace = async (prepare?: () => Promise<unknown>): Promise<void> => {
    await killAll(processes);
    for (const at of binds.keys()) await rm(join(folder, `e${at}`), { recursive: true });
    await prepare?.();
    processes = start();
  };
  const open = (servers?: readonly string[]): Kv => {
    if (port === 'etcd') return connectEtcd({ endpoints: servers ?? addresses, timeoutMs });
    if (servers === undefined) return connectKv({ servers: addresses, timeoutMs });
    const transport = { ...httpTransport(), get: () => Promise.reject(new Error('it learns of no other server')) };
    return connectKv({ servers, transport, timeoutMs });
  };
  return {
    addresses,
    connect: open,
    async proxy() {
      const relay = await startRelay(addresses[0] as string);
      relays.push(relay);
      return relay.address;
    },
    leader: () => findLeader(open(), processes),
    async backUp() {
      const file = join(folder, 'backup');
      await run('raft', 'backup', file, '--group', 'kv', '--node', addressesAt(7)[0] as string);
      return () => replace(() => run('raft', 'restore', file, ...own(0)));
    },
    wipe: () => replace(),
    async stop() {
      for (const relay of relays) relay.close();
      await killAll(processes);
      await rm(folder, { recursive: true });
    },
  };
}

/** The servers have the names e0, e1 and so on. */
async function findLeader(client: Kv, processes: readonly ChildProcess[]): Promise<ChildProcess> {
  await using kv = client;
  for (;;) {
    await kv.get('a');
    const leader = (await kv.members()).find((member) => member.leader);
    if (leader !== undefined) return processes[Number(leader.name.slice(1))] as ChildProcess;
  }
}

/** A load balancer in front of one server. */
export interface Relay {
  readonly address: string;
  /** Closes all connections, and refuses new ones until `repair`. */
  cut(): void;
  repair(): void;
  /** The present connections stay open, but carry nothing any more. New ones work. */
  silence(): void;
  close(): void;
}

export async function startRelay(target: string): Promise<Relay> {
  const { hostname, port } = new URL(`http://${target}`);
  const pairs = new Set<{ readonly near: Socket; readonly far: Socket; isSilent: boolean }>();
  let isCut = false;
  const server = createServer((near) => {
    if (isCut) return void near.destroy();
    const pair = { near, far: connect(Number(port), hostname), isSilent: false };
    for (const [from, to] of [[near, pair.far] as const, [pair.far, near] as const]) {
      from.setNoDelay().on('error', () => {});
      from.on('data', (bytes) => pair.isSilent || to.write(bytes));
      from.on('close', () => pair.isSilent || to.destroy());
    }
    return void pairs.add(pair);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const cut = (): void => {
    isCut = true;
    for (const { near, far } of pairs) for (const socket of [near, far]) socket.destroy();
    pairs.clear();
  };
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    cut,
    repair: () => void (isCut = false),
    silence() {
      for (const pair of pairs) pair.isSilent = true;
    },
    close() {
      cut();
      server.close();
    },
  };
}
