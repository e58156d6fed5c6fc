// Runs an etcd cluster on loopback, so that benchmarks can compare it with grp. It keeps etcd's defaults for durability
// and timing: an fsync for every write, heartbeats every 100 ms and an election timeout of 1,000 ms.
import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '../until.ts';
import { mutualTls, writeCertificate } from './encryption.ts';
import { endingWithUs, freePorts, isInstalled, over, startPeer, type Cluster } from './measuring.ts';

/** Each server has consecutive ports. */
const portOffsets = { client: 0, peer: 1, metrics: 2, http: 3 } as const;

/**
 * Starts `size` servers with their data below `parent`, and waits until they have a leader. Returns undefined if etcd
 * is not installed or fails to start.
 * @param options.hasTls If true, the servers use mutual TLS with each other and with their clients.
 */
export async function startEtcd(size: number, parent: string, { hasTls = true } = {}): Promise<Cluster | undefined> {
  if (!isInstalled('etcd')) return undefined;
  const folder = mkdtempSync(join(parent, 'etcd-'));
  const bases = await freePorts(size, Object.keys(portOffsets).length);
  const addressOf = (index: number, port: keyof typeof portOffsets): string =>
    `127.0.0.1:${(bases[index] as number) + portOffsets[port]}`;
  const urlOf = (index: number, port: keyof typeof portOffsets): string =>
    `${hasTls && port !== 'metrics' ? 'https' : 'http'}://${addressOf(index, port)}`;
  const secured = hasTls ? tlsFlags(folder) : {};
  // If gRPC shares a port with HTTP and TLS, etcd serves it through Go's general HTTP/2 server, which is slower.
  const hasHttpPort = hasTls && knowsFlag('--listen-client-http-urls');

  const children: (ChildProcess | undefined)[] = [];
  const start = (index: number, state: 'new' | 'existing'): void => {
    const flags = {
      name: `e${index}`,
      'data-dir': join(folder, `e${index}`),
      'listen-client-urls': urlOf(index, 'client'),
      'advertise-client-urls': urlOf(index, 'client'),
      'listen-peer-urls': urlOf(index, 'peer'),
      'initial-advertise-peer-urls': urlOf(index, 'peer'),
      'listen-metrics-urls': urlOf(index, 'metrics'),
      'initial-cluster': bases.map((_, one) => `e${one}=${urlOf(one, 'peer')}`).join(),
      'initial-cluster-state': state,
      'log-level': 'error',
      'quota-backend-bytes': 8_589_934_592, // etcd refuses writes once it has reached its quota.
      ...secured,
      ...(hasHttpPort && { 'listen-client-http-urls': urlOf(index, 'http') }),
    };
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    children[index] = endingWithUs(spawn('etcd', args, { stdio: 'ignore' }));
  };
  const kill = async (index: number): Promise<void> => {
    const child = children[index];
    children[index] = undefined;
    if (child !== undefined) await over(child, () => child.kill('SIGKILL'));
  };
  const findLeader = async (): Promise<number | undefined> => {
    for (const [index, child] of children.entries()) {
      if (child !== undefined && (await leads(urlOf(index, 'metrics')))) return index;
    }
    return undefined;
  };
  const cluster: Cluster = {
    endpoints: bases.map((_, index) => addressOf(index, 'client')),
    tls: hasTls ? mutualTls : undefined,
    get pids() {
      return children.flatMap((child) => child?.pid ?? []);
    },
    leader: () => until(findLeader, 'a leader of etcd', 20_000),
    kill,
    restart: async (index) => start(index, 'existing'),
    stop: async () => void (await Promise.all(bases.map((_, index) => kill(index)))),
  };

  return startPeer('etcd', async (onFailure) => {
    onFailure.defer(cluster.stop);
    for (const index of bases.keys()) start(index, 'new');
    await cluster.leader();
    return cluster;
  });
}

function tlsFlags(folder: string): Readonly<Record<string, string | boolean>> {
  const { cert, key } = writeCertificate(folder);
  const forClients = { 'cert-file': cert, 'key-file': key, 'trusted-ca-file': cert, 'client-cert-auth': true };
  const forPeers = Object.entries(forClients).map(([name, value]) => [`peer-${name}`, value] as const);
  return { ...forClients, ...Object.fromEntries(forPeers) };
}

function knowsFlag(flag: string): boolean {
  const { stdout, stderr } = spawnSync('etcd', ['--help'], { encoding: 'utf8' });
  return `${stdout}${stderr}`.includes(flag);
}

async function leads(metricsUrl: string): Promise<boolean> {
  try {
    return /^etcd_server_is_leader 1$/m.test(await (await fetch(`${metricsUrl}/metrics`)).text());
  } catch {
    return false; // The server is not listening yet.
  }
}
