// Does every role work on every network? Starts three nodes with all roles on each network of `networks/table.ts`, and two
// nodes behind each closed port. Judges the address that each node chooses, that each role works or names the cause in its
// first error, and what `grp doctor --peer` says. Prints one JSON document; exit code 8 when a cell fails. Needs root, `ip`,
// `nft` and `unshare`.
// The rows `copies` start copies beside a running original, whose data and health must not change.
//
//   npm run soak -- networks [PATTERN] [--old CHECKOUT]
//
// PATTERN chooses rows by name, such as `IPv6` or `closed`. CHECKOUT is a release that is set up, for the row that mixes it in.
import { randomBytes } from 'node:crypto';
import { cpSync, readFileSync, rmSync } from 'node:fs';
import { parseArgs } from 'node:util';
import type { HostStatus } from '@grp/host';
import { checkNeeds } from '@grp/testkit/needs';
import { until } from '@grp/testkit/until';
import { Machines } from '../support/machines.ts';
import { Servers } from '../support/servers.ts';
import { tryCopies } from './networks/copies.ts';
import { clientHost, roleChecks, type Cluster } from './networks/roles.ts';
import { closedPorts, drop, networks, type Network } from './networks/table.ts';

checkNeeds({ root: true, commands: ['ip', 'nft', 'unshare'] });

const { values, positionals } = parseArgs({ allowPositionals: true, options: { old: { type: 'string' } } });
const keyFlag = '--key-file /etc/grp/cluster.key';
const startMs = 90_000;

/** By role or check: `works`, `names the cause: …`, or `FAILS: …`. */
type Row = Record<string, string>;

type KvServers = { readonly servers: readonly { name: string; alive: boolean; leader: boolean }[] };

const failure = (cause: unknown): string => `FAILS: ${cause instanceof Error ? cause.message : String(cause)}`;

function judged(said: string, cause: RegExp): string {
  const line = said.split('\n').find((one) => cause.test(one));
  return line === undefined ? failure(said) : `names the cause: ${line.trim()}`;
}

async function onHosts(setUp: Network['setUp'], run: (servers: Servers) => Promise<Row>): Promise<Row> {
  const machines = new Machines('networks', clientHost);
  const servers = new Servers(machines);
  try {
    await machines.layOut();
    machines.writeSecret('cluster.key', randomBytes(32).toString('base64'));
    for (const host of machines.numbers) await servers.command(host, ['true', ...(setUp?.(host) ?? [])].join(' && '));
    return await run(servers);
  } catch (cause) {
    return { start: failure(cause) };
  } finally {
    await servers.close();
    rmSync(machines.folder, { recursive: true, force: true });
  }
}

function start(servers: Servers, host: number, flags: string, checkout?: string): void {
  const line = `grp node start --name server${host} --data-dir /var/lib/grp --timeout 0 ${flags}`;
  // Most rows have no key on purpose, and the clients must also reach an older release.
  servers.start(host, { line, env: { GRP_INSECURE: '1' } }, checkout);
}

async function fetchStatus(servers: Servers, host: number): Promise<HostStatus | undefined> {
  const response = await servers.ask(host, 'GET', '/v1/node/status').catch(() => undefined);
  return response?.code === 200 ? (JSON.parse(response.body) as HostStatus) : undefined;
}

/** What `grp node status` says is wrong. */
async function complaints(servers: Servers, host: number): Promise<string> {
  const { notReady = [], warnings = [] } = (await fetchStatus(servers, host)) ?? {};
  return [...notReady, ...warnings].map(({ reason }) => reason).join('\n');
}

async function ready(servers: Servers, host: number): Promise<void> {
  await until(() => servers.isReady(host), '', startMs).catch(async () => {
    const log = readFileSync(servers.logOf(host), 'utf8').slice(-500);
    throw new Error(`server${host} is not ready: ${await complaints(servers, host)}\n${log}`);
  });
}

/** The findings about a peer that are not ok. */
async function doctor(servers: Servers, peer: string, flags = ''): Promise<string> {
  const said = await servers.command(clientHost, `grp doctor --json --timeout 2s --peer '${peer}' ${flags} || true`);
  const { checks } = JSON.parse(said) as {
    checks: readonly Readonly<Record<'check' | 'status' | 'message', string>>[];
  };
  const bad = checks.filter(({ check, status }) => check.startsWith('peer') && status !== 'ok');
  return bad.map(({ message }) => message).join('\n');
}

async function tryRoles(cluster: Cluster): Promise<Row> {
  const row: Row = {};
  for (const [role, check] of Object.entries(roleChecks)) row[role] = await check(cluster).then(() => 'works', failure);
  return row;
}

async function tryNetwork(servers: Servers, { flags, advertised, fails, oldHost, hasKey }: Network): Promise<Row> {
  const all = [1, 2, 3];
  const key = hasKey === true ? keyFlag : '';
  const roles = `--role ${Object.keys(roleChecks).join()}`;
  await servers.openDoors(all);
  for (const host of all) {
    start(servers, host, `${roles} ${key} ${flags(host)}`, host === oldHost ? values.old : undefined);
  }
  const hosts = all.filter((host) => host !== fails?.host);
  for (const host of hosts) await ready(servers, host);
  const row: Row = {};
  if (fails !== undefined) {
    await until(async () => fails.says.test(await complaints(servers, fails.host)), '', startMs).catch(() => {});
    row[`server${fails.host}`] = judged(await complaints(servers, fails.host), fails.says);
  }
  const reported = await Promise.all(all.map(async (host) => (await fetchStatus(servers, host))?.advertised?.address));
  const isRight = reported.every((address, index) => address === advertised[index] || index + 1 === oldHost);
  row['addresses'] = isRight ? 'works' : failure(reported.join());
  const addresses = hosts.map((host) => advertised[host - 1] ?? '');
  const blamed = await doctor(servers, addresses.join(), key);
  row['doctor'] = blamed === '' ? 'works' : failure(blamed);
  return { ...row, ...(await tryRoles({ servers, hosts, addresses })) };
}

/** The directory of server3 starts as server4, which then leads. Afterwards, server1 restarts. */
async function tryMoved(servers: Servers): Promise<Row> {
  const hosts = [1, 2, 4];
  const flags = `--role ${Object.keys(roleChecks).join()} --bind 0.0.0.0 --join server1,server2,server3 --expect 3`;
  await servers.openDoors([...hosts, 3]);
  for (const host of [1, 2, 3]) start(servers, host, flags);
  for (const host of [1, 2, 3]) await ready(servers, host);
  await servers.stop(3);
  cpSync(servers.machines.dataFolder(3), servers.machines.dataFolder(4), { recursive: true });
  start(servers, 4, `${flags} --priority 9`);
  await ready(servers, 4);
  await servers.stop(1);
  start(servers, 1, flags);
  await ready(servers, 1);
  const isNamed = async (): Promise<boolean> => {
    const { servers: members } = JSON.parse((await servers.ask(1, 'GET', '/v1/kv/status')).body) as KvServers;
    return members.every(({ alive }) => alive) && members.find(({ leader }) => leader)?.name === 'server4';
  };
  const name = await until(isNamed, 'server4 leads under its name', startMs).then(() => 'works', failure);
  const command = await servers
    .command(1, 'grp raft transfer server2 --group kv && grp raft transfer server4 --group kv')
    .then(() => 'works', failure);
  return {
    name,
    command,
    ...(await tryRoles({ servers, hosts, addresses: hosts.map((host) => `10.98.0.${host}:7946`) })),
  };
}

async function tryClosed(servers: Servers, { role, protocol, port }: (typeof closedPorts)[number]): Promise<Row> {
  const hosts = [1, 2];
  const addresses = hosts.map((host) => `10.98.0.${host}:7946`);
  await servers.openDoors(hosts);
  for (const host of hosts) {
    start(
      servers,
      host,
      `--role ${[...new Set(['swim', role])].join()} --bind 0.0.0.0${host === 1 ? '' : ' --join server1'}`,
    );
  }
  for (const host of hosts) {
    await until(async () => Boolean(await fetchStatus(servers, host)), `server${host} runs`, startMs);
  }
  const found = await doctor(servers, 'server1');
  const cause = new RegExp(`\\b${port}\\b`);
  const reported = async (): Promise<string> => {
    const warnings = readFileSync(servers.logOf(2), 'utf8')
      .split('\n')
      .filter((line) => /\bwarn\b/i.test(line));
    return [await complaints(servers, 2), ...warnings].join('\n');
  };
  await until(async () => (await servers.isReady(2)) || cause.test(await reported()), '', 15_000).catch(() => {});
  const error = await roleChecks[role]?.({ servers, hosts, addresses }).catch((thrown: Error) => thrown.message);
  return {
    [role]: error === undefined ? 'works' : judged(`${error}\n${await reported()}`, cause),
    doctor: judged(found, new RegExp(`${protocol}.*\\b${port}\\b`, 'i')),
  };
}

const rows: (readonly [name: string, run: () => Promise<Row>])[] = [
  ...Object.entries(networks)
    .filter(([, { oldHost }]) => oldHost === undefined || values.old !== undefined)
    .map(([name, network]) => [name, () => onHosts(network.setUp, (servers) => tryNetwork(servers, network))] as const),
  ...closedPorts.map((closed) => {
    const setUp = (): readonly string[] => [drop(`${closed.protocol} dport ${closed.port}`)];
    return [
      `closed ${closed.protocol} ${closed.port}`,
      () => onHosts(setUp, (servers) => tryClosed(servers, closed)),
    ] as const;
  }),
  ['a moved directory', () => onHosts(undefined, tryMoved)],
  ['copies', () => tryCopies(/./)],
  ...(values.old === undefined ? [] : [['copies beside the old release', () => tryCopies(/./, values.old)] as const]),
];

const table: Record<string, Row> = {};
for (const [name, run] of rows) {
  if (!new RegExp(positionals[0] ?? '').test(name)) continue;
  table[name] = await run();
  process.stderr.write(`${name}: ${JSON.stringify(table[name])}\n`);
}
const cells = Object.values(table).flatMap((row) => Object.values(row));
const ok = cells.length > 0 && !cells.some((cell) => cell.startsWith('FAILS'));
process.stdout.write(`${JSON.stringify({ ok, table }, undefined, 1)}\n`);
process.exitCode = ok ? 0 : 8;
