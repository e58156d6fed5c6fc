// grp, etcd and Serf on the three hosts, each with its default settings. They end with the namespaces of `network.ts`.
import type { ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { createWriteStream, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { Keyring, systemRandom } from '@grp/core';
import { DfsClient } from '@grp/dfs/node';
import { until } from '@grp/testkit/until';
import { nodeAead, sealStreams } from '@grp/transport-udp';
import { dialStreams } from '@grp/transport-udp/internal';
import { newsOfLine } from './swim-measure.ts';
import { addressOf, hosts, startOn } from './network-hosts.ts';

/** A line in the log of a host. */
export interface Said {
  readonly at: number;
  readonly host: number;
  readonly event: string;
  /** The member that the line is about. */
  readonly name?: string;
  readonly level?: string;
  readonly group?: string;
  readonly term?: number;
}

/** Members that watch each other. */
export interface Members {
  readonly pids: readonly number[];
  /** Grows. News of the membership have the events `swim.suspect` and `swim.down`. */
  readonly said: readonly Said[];
  /** Whether each host lists all three as alive. */
  isWhole(): Promise<boolean>;
}

/** Servers with the API of etcd. */
export interface Store {
  readonly pids: readonly number[];
  readonly token?: string;
  /** The address for clients. */
  leader(): Promise<string>;
}

export const clusterKey = randomBytes(32);
const commandLine = fileURLToPath(new URL('../bin/dev.ts', import.meta.url));
const startSeconds = 600;
const putRequest = { method: 'POST', body: JSON.stringify({ key: btoa('key'), value: btoa('value') }) };

export function nameOf(host: number): string {
  return `n${host}`;
}

/** Nodes with a cluster key. Their clients connect without TLS, like those of the systems that they are compared with. */
export async function startGrp(folder: string, roles: string, logLevel: 'info' | 'debug' = 'info', config?: object) {
  const token = randomBytes(24).toString('hex');
  const secret = (name: string, text: string): string => {
    writeFileSync(join(folder, name), text, { mode: 0o600 });
    return join(folder, name);
  };
  const secrets = ['--key-file', secret('key', clusterKey.toString('base64')), '--token-file', secret('token', token)];
  const cluster = [
    ...(config === undefined ? [] : ['--config', secret('config.json', JSON.stringify(config))]),
    '--role',
    roles,
    '--expect',
    '3',
    '--join',
    hosts.map((host) => `${addressOf(host)}:7946`).join(','),
  ];
  const start = [
    process.execPath,
    ...process.execArgv,
    commandLine,
    'node',
    'start',
    '--insecure',
    ...secrets,
    ...cluster,
  ];
  const said: Said[] = [];
  const pids = hosts.map((host) => {
    const own = ['--name', nameOf(host), '--data-dir', join(folder, nameOf(host))];
    const addresses = ['--bind', `${addressOf(host)}:7946`, '--http', `${addressOf(host)}:7953`];
    const log = ['--log-format', 'json', '--log-level', logLevel, '--timeout', '0'];
    return logged(host, [...start, ...own, ...addresses, ...log], join(folder, `grp-${host}.log`), (line) => {
      if (line.startsWith('{')) said.push({ ...(JSON.parse(line) as Said), host, at: performance.now() });
    });
  });
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
  const get = <Document>(host: number, path: string): Promise<Document | undefined> =>
    askHttp(`http://${addressOf(host)}:7953${path}`, { headers });
  for (const host of hosts) await until(() => get(host, '/readyz'), 'grp', startSeconds * 1_000);
  return {
    pids,
    token,
    said,
    get,
    post: (host: number, path: string) =>
      askHttp(`http://${addressOf(host)}:7953${path}`, { method: 'POST', body: '{}', headers }),
    /** Whether a write through this host has succeeded. */
    async put(host: number): Promise<boolean> {
      return (await askHttp(`http://${addressOf(host)}:7953/v1/kv/put`, { ...putRequest, headers })) !== undefined;
    },
    /** The problems that `grp top` and the console show, apart from the flag `--insecure`. */
    async findings(): Promise<readonly string[]> {
      const overview = await get<{ findings: readonly { level: string; what: string }[] }>(1, '/v1/cluster/overview');
      const problems = overview?.findings.filter(({ level, what }) => level !== 'well' && !what.endsWith(' insecure'));
      return problems?.map(({ what }) => what) ?? ['no overview'];
    },
    async isWhole() {
      const lists = await Promise.all(hosts.map((host) => get<MemberList>(host, '/v1/swim/members')));
      return lists.every(listsAll);
    },
    // The server with the greatest name takes over when all are in good order.
    leader: () =>
      until(
        async () => {
          const { servers = [] } = (await get<{ servers: readonly KvServer[] }>(3, '/v1/kv/status')) ?? {};
          return servers.find(({ leader, id }) => leader && id.startsWith(nameOf(3)))?.etcd;
        },
        'the leader of grp',
        startSeconds * 1_000,
      ),
  };
}

/** A client of the file store on these nodes. */
export async function connectFiles(grp: Awaited<ReturnType<typeof startGrp>>): Promise<DfsClient> {
  const { ports } = await until(() => grp.get<{ ports: { dfs: number } }>(1, '/v1/node/status'), 'the ports');
  const keyring = new Keyring({ aead: nodeAead(), random: systemRandom(), keys: [clusterKey] });
  return new DfsClient({
    servers: hosts.map((host) => `${addressOf(host)}:${ports.dfs}`),
    streams: sealStreams({ streams: dialStreams(), keyring }),
  });
}

/** The sum of the latest terms of all Raft groups. Each election raises it. */
export function termsOf(said: readonly Said[]): number {
  const roles = said.filter(({ event }) => event === 'raft.role');
  const groups = [...Map.groupBy(roles, ({ group }) => group).values()];
  return groups.reduce((sum, lines) => sum + Math.max(...lines.map(({ term = 0 }) => term)), 0);
}

interface KvServer {
  readonly id: string;
  readonly leader: boolean;
  readonly etcd: string;
}

interface MemberList {
  readonly members: readonly { readonly status: string }[];
}

function listsAll(list: MemberList | undefined): boolean {
  return list?.members.filter(({ status }) => status === 'alive').length === hosts.length;
}

interface EtcdStatus {
  readonly header: { readonly member_id: string; readonly revision: string };
  readonly leader?: string;
  readonly raftTerm: string;
}

/** Its servers encrypt what they send to each other. Its clients never do, like those of grp. */
export async function startEtcd(folder: string, flags: readonly string[] = []) {
  const port = 2379;
  const url = (host: number): string => `http://${addressOf(host)}:${port}`;
  const peerUrl = (host: number): string => `https://${addressOf(host)}:${port + 1}`;
  const cluster = ['--initial-cluster', hosts.map((host) => `${nameOf(host)}=${peerUrl(host)}`).join(',')];
  const pids = hosts.map((host) => {
    const own = ['--name', nameOf(host), '--data-dir', join(folder, `etcd-${host}`)];
    const clients = ['--listen-client-urls', url(host), '--advertise-client-urls', url(host)];
    const peers = ['--listen-peer-urls', peerUrl(host), '--initial-advertise-peer-urls', peerUrl(host)];
    const command = ['etcd', ...own, ...clients, ...peers, ...cluster, ...flags, '--peer-auto-tls'];
    return logged(host, command, join(folder, `etcd-${host}.log`));
  });
  const statusOf = (host: number) =>
    askHttp<EtcdStatus>(`${url(host)}/v3/maintenance/status`, { method: 'POST', body: '{}' });
  const leading = () =>
    until(
      async () => {
        for (const host of hosts) {
          const status = await statusOf(host);
          if (status !== undefined && status.leader === status.header.member_id) return { host, ...status };
        }
        return undefined;
      },
      'the leader of etcd',
      startSeconds * 1_000,
    );
  await leading();
  return {
    pids,
    leader: async () => `${addressOf((await leading()).host)}:${port}`,
    put: (host: number) => askHttp(`${url(host)}/v3/kv/put`, putRequest),
    /** The revision of this host's replica. */
    applied: async (host: number) => Number((await statusOf(host))?.header.revision),
    term: async () => Number((await leading()).raftTerm),
  };
}

export async function startSerf(folder: string): Promise<Members> {
  const said: Said[] = [];
  const pids = hosts.map((host) => {
    const own = [`-node=${nameOf(host)}`, `-bind=${addressOf(host)}:8946`];
    const seeds = hosts.filter((other) => other !== host).map((other) => `-retry-join=${addressOf(other)}:8946`);
    const command = [
      'serf',
      'agent',
      ...own,
      ...seeds,
      '-retry-interval=1s',
      `-encrypt=${clusterKey.toString('base64')}`,
    ];
    return logged(host, command, join(folder, `serf-${host}.log`), (line) => {
      const news = newsOfLine(nameOf(host), line, performance.now());
      if (news !== undefined) said.push({ at: news.at, host, event: `swim.${news.kind}`, name: news.about });
    });
  });
  const knows = (host: number, other: number): boolean =>
    said.findLast((one) => one.host === host && one.name === nameOf(other) && one.event !== 'swim.suspect')?.event ===
    'swim.join';
  const isWhole = async (): Promise<boolean> => hosts.every((host) => hosts.every((other) => knows(host, other)));
  await until(async () => await isWhole(), 'Serf', startSeconds * 1_000);
  return { pids, said, isWhole };
}

/** Starts a program whose output goes to a file. Returns its process id. */
function logged(host: number, command: readonly string[], file: string, onLine?: (line: string) => void): number {
  const child: ChildProcess = startOn(host, command, ['ignore', 'pipe', 'pipe']);
  const log = createWriteStream(file);
  for (const input of [child.stdout, child.stderr]) {
    createInterface({ input: input as NodeJS.ReadableStream }).on('line', (line) => {
      log.write(`${line}\n`);
      onLine?.(line);
    });
  }
  return child.pid as number;
}

/** Undefined: the server is not there yet, or not ready. */
async function askHttp<Document>(url: string, request: RequestInit): Promise<Document | undefined> {
  const response = await fetch(url, { ...request, signal: AbortSignal.timeout(10_000) }).catch(() => undefined);
  const text = await response?.text();
  return response?.ok === true ? (JSON.parse(text ?? '') as Document) : undefined;
}
