// NATS with JetStream on loopback, as a peer of the log, the key-value store and groups. Every stream has a replica on each
// server. With `sync_interval: always`, a stream in files is acknowledged after an fsync on a majority, as in grp.
import { spawn, spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { jetstreamManager, StorageType } from '@nats-io/jetstream';
import { Kvm } from '@nats-io/kv';
import { connect, type NatsConnection } from '@nats-io/transport-node';
import { until } from '../until.ts';
import { endingWithUs, freePorts, over, type Load, type LoadShare } from './measuring.ts';

export interface NatsLoadPlan extends LoadShare {
  /** `publish` appends to the log. `put` and `get` send the requests of a bucket, and `kv.put` lets its library do so. */
  readonly what: 'publish' | 'put' | 'get' | 'kv.put';
  readonly target: string;
}

/** The names of the streams. A bucket is a stream that keeps the last message of each subject. */
export const natsStreams = { log: 'log', bucket: 'KV_bench', group: 'group' } as const;

type StreamKind = keyof typeof natsStreams;

/** Versions before 2.10 cannot wait for the disk before they respond. */
export function hasNats(): boolean {
  const { stdout, status } = spawnSync('nats-server', ['--version'], { encoding: 'utf8' });
  if (status !== 0) return false;
  const isOld = /v(1\.|2\.\d\.)/.test(stdout);
  if (isOld) {
    process.stderr.write(`NATS is not measured: ${stdout.trim()} has no sync_interval. Install 2.10 or later.\n`);
  }
  return !isOld;
}

/** @param options.hasFsync false: as by default, it responds first, and syncs its files every two minutes */
export async function startNats(size: number, parent: string, { hasFsync = true } = {}) {
  const addresses = (await freePorts(size * 2)).map((port) => `127.0.0.1:${port}`);
  const [endpoints, routes] = [addresses.slice(0, size), addresses.slice(size)];
  const children = endpoints.map((listen, index) => {
    const folder = join(parent, `nats-${index}`);
    mkdirSync(folder, { recursive: true });
    const config = {
      server_name: `n${index}`,
      listen,
      jetstream: { store_dir: folder, ...(hasFsync && { sync_interval: 'always' }) },
      cluster: { name: 'bench', listen: routes[index], routes: routes.map((route) => `nats://${route}`) },
    };
    writeFileSync(join(folder, 'nats.conf'), JSON.stringify(config, undefined, 2));
    const args = ['-c', join(folder, 'nats.conf'), '-l', join(folder, 'nats.log')];
    return endingWithUs(spawn('nats-server', args, { stdio: 'ignore' }));
  });
  const pids = children.flatMap(({ pid }) => pid ?? []);
  const connection = await until(
    () => connect({ servers: endpoints }).catch(() => undefined),
    'NATS accepts clients',
    20_000,
  );
  const manager = await jetstreamManager(connection, { checkAPI: false, timeout: 2_000 });
  /** The address of the server that leads a stream, once all its replicas are current. */
  const findLeader = (kind: StreamKind): Promise<string> =>
    until(async () => {
      const { cluster } = (await manager.streams.info(natsStreams[kind]).catch(() => undefined)) ?? {};
      const isWhole = cluster?.replicas?.filter(({ current }) => current).length === size - 1;
      return isWhole && cluster.leader ? endpoints[Number(cluster.leader.slice(1))] : undefined;
    }, `a leader of the stream ${natsStreams[kind]} of NATS`);
  const add = (kind: StreamKind): Promise<unknown> => {
    if (kind === 'bucket') return new Kvm(connection).create('bench', { replicas: size, storage: StorageType.File });
    // A group keeps its messages in memory, and only until all members have them.
    const limits =
      kind === 'group' ? { storage: StorageType.Memory, max_msgs: 100_000 } : { storage: StorageType.File };
    return manager.streams.add({ name: kind, subjects: [`${kind}.*`], num_replicas: size, ...limits });
  };
  return {
    pids,
    leaderOf: findLeader,
    async create(kind: StreamKind): Promise<void> {
      // It refuses until its servers have elected a leader.
      let refusal: unknown;
      const attempt = (): Promise<unknown> => add(kind).catch((cause: unknown) => void (refusal = cause));
      await until(attempt, `NATS creates the stream ${natsStreams[kind]}`).catch((cause: unknown) => {
        const ended = children.filter(({ exitCode }) => exitCode !== null).length;
        throw new Error(`NATS refuses with ${String(refusal)}, and ${ended} of its servers have ended`, { cause });
      });
      await findLeader(kind);
    },
    /** Clients of the leader, with values of 256 bytes. */
    async load(what: NatsLoadPlan['what'], clients: number): Promise<Load> {
      const target = await findLeader(what === 'publish' ? 'log' : 'bucket');
      return {
        script: new URL('./nats-load.ts', import.meta.url),
        plan: { what, clients, target, valueBytes: 256 },
        pids,
      };
    },
    async stop(): Promise<void> {
      await connection.close();
      await Promise.all(children.map((child) => over(child, () => child.kill('SIGKILL'))));
    },
  };
}

/** Without a stack trace for each request, which would cost more than the request. */
export function connectNats(address: string): Promise<NatsConnection> {
  return connect({ servers: address, noAsyncTraces: true, ignoreClusterUpdates: true });
}

/**
 * Joins the stream `group`: all members get all its messages in one order. Returns how to send one. A sender gets no
 * acknowledgement besides its own message, and members acknowledge nothing, which is the least work for NATS.
 */
export async function joinNatsGroup(
  address: string,
  name: string,
  onMessage: (isOwn: boolean, bytes: Uint8Array) => void,
): Promise<(bytes: Uint8Array) => void> {
  const connection = await connectNats(address);
  const [subject, inbox] = [`group.${name}`, `member.${process.pid}`];
  connection.subscribe(inbox, {
    callback(error, message) {
      if (error !== null) throw error;
      onMessage(message.subject === subject, message.data);
    },
  });
  const { consumers } = await jetstreamManager(connection);
  const policies = { ack_policy: 'none', deliver_policy: 'new' } as const;
  await consumers.add(natsStreams.group, { deliver_subject: inbox, num_replicas: 1, mem_storage: true, ...policies });
  return (bytes) => connection.publish(subject, Buffer.from(bytes)); // the client sends later, and does not copy
}
