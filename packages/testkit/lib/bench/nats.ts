// Runs a NATS JetStream cluster on loopback, so that benchmarks can compare it with grp's Raft log, key-value store and
// multicast groups. Each of the three corresponds to one JetStream stream, which has a replica on every server.
//
// For a fair comparison, the servers run with `sync_interval: always` by default. A write to a file-backed stream is
// then acknowledged only after a majority has synced it to disk, as in grp. The servers use mutual TLS with each other
// and with their clients.
import { spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { jetstreamManager, StorageType, type JetStreamManager } from '@nats-io/jetstream';
import { Kvm } from '@nats-io/kv';
import { connect, type NatsConnection } from '@nats-io/transport-node';
import { until } from '../until.ts';
import { mutualTls, writeCertificate } from './encryption.ts';
import { endingWithUs, freePorts, over, startPeer, type Load, type LoadShare } from './measuring.ts';

export interface NatsLoadPlan extends LoadShare {
  /**
   * The operation to measure. `publish` appends to the log. `put` and `get` send raw requests to the key-value bucket.
   * `kv.put` does a put through NATS's own key-value library.
   */
  readonly what: 'publish' | 'put' | 'get' | 'kv.put';
  readonly target: string;
}

/** The names of the streams. A bucket is a stream that keeps the last message of each subject. */
export const natsStreams = { log: 'log', bucket: 'KV_bench', group: 'group' } as const;

type StreamKind = keyof typeof natsStreams;

/** Whether NATS 2.10 or later is installed. Earlier versions cannot wait for an fsync before they respond. */
function hasNats(): boolean {
  const { stdout, status } = spawnSync('nats-server', ['--version'], { encoding: 'utf8' });
  if (status !== 0) return false;
  const isOld = /v(1\.|2\.\d\.)/.test(stdout);
  if (isOld) {
    process.stderr.write(`NATS is not measured: ${stdout.trim()} has no sync_interval. Install 2.10 or later.\n`);
  }
  return !isOld;
}

/** A running cluster with one stream. */
export interface Nats {
  readonly pids: readonly number[];
  /** Waits until the stream has a leader and all its replicas are up to date. Returns the leader's address. */
  readonly leader: () => Promise<string>;
  /** Describes a load in which `clients` clients send requests to the stream's leader. Values are 256 bytes long. */
  readonly load: (what: NatsLoadPlan['what'], clients: number) => Promise<Load>;
  readonly stop: () => Promise<void>;
}

/**
 * Starts `size` servers with their data below `parent`, and creates a stream. Returns undefined if NATS is not installed,
 * fails to start or refuses the stream.
 * @param options.hasFsync If false, NATS keeps its default: it responds first, and syncs its files every two minutes.
 */
export async function startNats(
  size: number,
  parent: string,
  kind: StreamKind,
  { hasFsync = true } = {},
): Promise<Nats | undefined> {
  if (!hasNats()) return undefined;
  return startPeer('NATS', async (started) => {
    const { endpoints, children } = await spawnServers(size, parent, hasFsync);
    for (const child of children) started.defer(() => over(child, () => child.kill('SIGKILL')));
    const attempt = () => connect({ servers: endpoints, tls: mutualTls }).catch(() => undefined);
    const connection = started.adopt(await until(attempt, 'NATS accepts clients', 20_000), (one) => one.close());
    const manager = await jetstreamManager(connection, { checkAPI: false, timeout: 2_000 });

    // NATS refuses to create a stream until its servers have elected a leader, so retry.
    let refusal: unknown;
    await until(
      () => addStream(connection, manager, kind, size).catch((cause: unknown) => void (refusal = cause)),
      `NATS creates the stream ${natsStreams[kind]}`,
      60_000,
      () => ({ refusal: String(refusal), endedServers: children.filter(({ exitCode }) => exitCode !== null).length }),
    );
    const leader = (): Promise<string> =>
      until(async () => {
        const { cluster } = (await manager.streams.info(natsStreams[kind]).catch(() => undefined)) ?? {};
        const isWhole = cluster?.replicas?.filter(({ current }) => current).length === size - 1;
        return isWhole && cluster.leader ? endpoints[Number(cluster.leader.slice(1))] : undefined;
      }, `a leader of the stream ${natsStreams[kind]} of NATS`);
    await leader();

    const pids = children.flatMap(({ pid }) => pid ?? []);
    const script = new URL('./nats-load.ts', import.meta.url);
    return {
      pids,
      leader,
      load: async (what, clients) => ({
        script,
        plan: { what, clients, target: await leader(), valueBytes: 256 },
        pids,
      }),
      stop: () => started.disposeAsync(),
    };
  });
}

async function spawnServers(size: number, parent: string, hasFsync: boolean) {
  const addresses = (await freePorts(size * 2)).map((port) => `127.0.0.1:${port}`);
  const [endpoints, routes] = [addresses.slice(0, size), addresses.slice(size)];
  const children = endpoints.map((listen, index) => {
    const folder = mkdtempSync(join(parent, 'nats-'));
    const { cert, key } = writeCertificate(folder);
    const tls = { cert_file: cert, key_file: key, ca_file: cert, verify: true };
    const config = {
      server_name: `n${index}`,
      listen,
      tls,
      jetstream: { store_dir: folder, ...(hasFsync && { sync_interval: 'always' }) },
      cluster: { name: 'bench', listen: routes[index], routes: routes.map((route) => `nats://${route}`), tls },
    };
    writeFileSync(join(folder, 'nats.conf'), JSON.stringify(config, undefined, 2));
    const args = ['-c', join(folder, 'nats.conf'), '-l', join(folder, 'nats.log')];
    return endingWithUs(spawn('nats-server', args, { stdio: 'ignore' }));
  });
  return { endpoints, children };
}

function addStream(on: NatsConnection, manager: JetStreamManager, kind: StreamKind, size: number): Promise<unknown> {
  if (kind === 'bucket') return new Kvm(on).create('bench', { replicas: size, storage: StorageType.File });
  // grp's multicast groups keep messages in memory, and only until all members have them. Approximate that with a
  // bounded in-memory stream.
  const limits = kind === 'group' ? { storage: StorageType.Memory, max_msgs: 100_000 } : { storage: StorageType.File };
  return manager.streams.add({ name: kind, subjects: [`${kind}.*`], num_replicas: size, ...limits });
}

/**
 * Connects to one server. Stack traces are turned off, because capturing one would cost more than the request itself.
 */
export function connectNats(address: string): Promise<NatsConnection> {
  return connect({ servers: address, tls: mutualTls, noAsyncTraces: true, ignoreClusterUpdates: true });
}

/**
 * Imitates a member of a multicast group: subscribes to the stream `group`, whose messages reach all members in the
 * same order. Returns a function that sends a message.
 *
 * To give NATS as little work as possible, members do not acknowledge messages, and a sender's only confirmation is the
 * delivery of its own message.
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
  // Copy the bytes, because the NATS client keeps a reference to them and sends them later.
  return (bytes) => connection.publish(subject, Buffer.from(bytes));
}
