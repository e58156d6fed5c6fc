// Clients with three endpoints each, while one server after the other is cut off from the others, frozen, and killed for 30 s:
// `etcdctl`, the package `etcd3` of npm, that of Debian for Python, and `connectKv`. Each watches all keys, and has a lease and a
// lock of 8 s. No change may be missed or come twice, and no lease or lock may end. Only while a server is frozen, clients of etcd may
// lose theirs: they notice it too late. `--etcd` does the same with servers of etcd, and `--from CHECKOUT` with one server of an
// earlier version.
// Needs root, `ip` and `nft`.
//
//   npm run soak -- clients [--seconds 30] [--faults cut,kill,freeze] [--etcd] [--from CHECKOUT]
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { flagWords, startProcess } from '@grp/testkit/soak-processes';
import { checkNeeds } from '@grp/testkit/needs';
import { Hosts } from '@grp/testkit/namespaces';
import type { Order } from './clients/program.ts';

const debian = { 'etcd-client': '/usr/bin/etcdctl', 'python3-etcd3': '/usr/lib/python3/dist-packages/etcd3' };
const missing = Object.entries(debian).flatMap(([name, file]) => (existsSync(file) ? [] : [name]));
checkNeeds({ root: true, commands: ['ip', 'nft'], missing });

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '30' },
    faults: { type: 'string', default: 'cut,kill,freeze' },
    etcd: { type: 'boolean', default: false },
    from: { type: 'string' },
  },
});
const forMs = Number(values.seconds) * 1_000;
const pathOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url));
const hosts = new Hosts('kvc', 4, '10.80.0');
const servers = [1, 2, 3];
/** It always reaches all servers. */
const clientHost = 4;
const dir = mkdtempSync(join(tmpdir(), 'grp-kv-clients-'));
const token = values.etcd ? undefined : 'clients-soak-token-0123456789abcdef';
const port = values.etcd ? 2_379 : 7_954;
const restMs = 8_000;
const ttl = 8;

const running = new Map<string, ChildProcess>();
/** Watcher → the changes that it was told: `put KEY` or `delete KEY`. */
const reported = new Map<string, string[]>();
/** Watcher → fault → the longest time without a change, in ms. There is one each 200 ms. */
const silences = new Map<string, Record<string, number>>();
const heardAt = new Map<string, number>();
const ended = new Set<string>();
const problems: string[] = [];
const lost = new Set<string>();
/** What clients of etcd lost because of a frozen server. */
const lostInFreeze: string[] = [];
let fault = 'none';

function run(name: string, host: number, argv: readonly string[]): ChildProcess {
  const log = join(dir, `${name}.log`);
  // All connections are plain, like those to the etcd of --etcd and to the older release of --from.
  const env = { ...process.env, GRP_INSECURE: '1', ETCDCTL_API: '3', NODE_COMPILE_CACHE: join(dir, 'cache') };
  const child = startProcess(['ip', ...hosts.inside(host), ...argv], { log, stdout: 'pipe', env });
  running.set(name, child);
  return child;
}

function startServer(host: number): void {
  const [name, address] = [`n${host}`, hosts.addressOf(host)];
  const all = servers.map((one) => hosts.addressOf(one));
  const flags: Record<string, string> = values.etcd
    ? {
        name,
        'data-dir': join(dir, name),
        'listen-client-urls': `http://${address}:${port}`,
        'advertise-client-urls': `http://${address}:${port}`,
        'listen-peer-urls': `http://${address}:2380`,
        'initial-advertise-peer-urls': `http://${address}:2380`,
        'initial-cluster': all.map((one, index) => `n${index + 1}=http://${one}:2380`).join(','),
      }
    : {
        name,
        role: 'swim,kv',
        bind: `${address}:7946`,
        http: `${address}:7953`,
        expect: '3',
        join: all.map((one) => `${one}:7946`).join(','),
        'data-dir': join(dir, name),
        'token-file': join(dir, 'token'),
      };
  const args = flagWords(flags);
  const root = host === 1 && values.from !== undefined ? values.from : pathOf('../../../..');
  const grp = [process.execPath, ...process.execArgv, join(root, 'packages/cli/bin/dev.ts'), 'node', 'start'];
  run(name, host, [...(values.etcd ? ['etcd'] : grp), ...args]).stdout?.resume();
}

/** Each client begins with another server. */
function endpointsFrom(first: number): readonly string[] {
  return servers.map((_, index) => `${hosts.addressOf(((first + index) % servers.length) + 1)}:${port}`);
}

function watcher(
  name: string,
  argv: readonly string[],
  linesOf: (line: string) => readonly string[] = (line) => [line],
): ChildProcess {
  const changes: string[] = [];
  reported.set(name, changes);
  const child = client(name, argv);
  createInterface({ input: child.stdout as NodeJS.ReadableStream }).on('line', (line) => {
    const now = performance.now();
    const longest = silences.get(name) ?? {};
    longest[fault] = Math.max(longest[fault] ?? 0, Math.round(now - (heardAt.get(name) ?? now)));
    silences.set(name, longest);
    heardAt.set(name, now);
    const heard = linesOf(line);
    changes.push(...heard);
    // Nobody deletes a key, so this was the end of a lease.
    for (const change of heard) if (change.startsWith('delete ')) noteLoss(change);
  });
  return child;
}

function noteLoss(what: string): void {
  if (lost.has(what)) return;
  lost.add(what);
  const isKnown = fault === 'freeze' && !what.includes('connectKv');
  (isKnown ? lostInFreeze : problems).push(`${what} (${fault})`);
}

function client(name: string, argv: readonly string[]): ChildProcess {
  const child = run(name, clientHost, argv);
  child.once('exit', () => {
    ended.add(name);
    if (fault !== 'end') noteLoss(`${name} ended`);
  });
  return child;
}

/** Resolves when the client has its lease or lock, or has heard a change: all at once would be too much for a small machine. */
async function begun(started: ChildProcess): Promise<void> {
  await Promise.race([once(started.stdout as NodeJS.ReadableStream, 'data'), once(started, 'exit')]);
  started.stdout?.resume();
}

interface EtcdctlEvents {
  readonly Events: null | readonly { readonly type?: number; readonly kv: { readonly key: string } }[];
}

function changesOfEtcdctl(line: string): readonly string[] {
  const { Events: events } = JSON.parse(line) as EtcdctlEvents;
  return (events ?? []).map(
    ({ type, kv }) => `${type === 1 ? 'delete' : 'put'} ${Buffer.from(kv.key, 'base64').toString()}`,
  );
}

function etcdctlAt(first: number): readonly string[] {
  const user = token === undefined ? [] : ['--user', `root:${token}`];
  const alive = ['--keepalive-time=1s', '--keepalive-timeout=1s', '--dial-timeout=30s', '--command-timeout=30s'];
  return ['etcdctl', '--endpoints', endpointsFrom(first).join(','), ...user, ...alive];
}

async function startClients(): Promise<void> {
  for (const first of [0, 1, 2]) {
    const etcdctl = etcdctlAt(first);
    const shell = etcdctl.join(' ');
    const lease = `id=$(${shell} lease grant ${ttl} | cut -d' ' -f2); ${shell} put --lease=$id lease/etcdctl${first} x`;
    const watch = [...etcdctl, 'watch', '--rev=1', '--prefix', '', '-w', 'json'];
    await begun(watcher(`etcdctl watch ${first}`, watch, changesOfEtcdctl));
    await begun(client(`etcdctl lease ${first}`, ['sh', '-c', `${lease}; exec ${shell} lease keep-alive $id`]));
    await begun(client(`etcdctl lock ${first}`, [...etcdctl, 'lock', `--ttl=${ttl}`, `lock/etcdctl${first}`]));
  }
  const kinds = ['etcd3', ...(values.etcd ? [] : ['connectKv']), 'writer'];
  for (const [first, kind] of kinds.entries()) {
    const order: Order = { kind, endpoints: endpointsFrom(first), token, ttl };
    const program = [process.execPath, ...process.execArgv, pathOf('clients/program.ts'), JSON.stringify(order)];
    await begun(watcher(kind, program));
  }
  await begun(
    watcher('python', [
      '/usr/bin/python3',
      pathOf('clients/program.py'),
      endpointsFrom(2).join(','),
      `${ttl}`,
      token ?? '',
    ]),
  );
}

/** Resolves when each server responds, so that only one is missing at a time. */
async function allServe(): Promise<void> {
  const argv = [...etcdctlAt(0), 'endpoint', 'health'];
  while ((await once(run('etcdctl', clientHost, argv), 'exit'))[0] !== 0) await sleep(500);
}

async function disturb(kind: string, server: number): Promise<void> {
  const child = running.get(`n${server}`);
  if (kind === 'cut') {
    await hosts.split(
      [server],
      servers.filter((one) => one !== server),
    );
    await sleep(forMs);
    await hosts.heal();
  } else if (kind === 'freeze') {
    child?.kill('SIGSTOP');
    await sleep(forMs);
    child?.kill('SIGCONT');
  } else {
    child?.kill('SIGKILL');
    await sleep(forMs);
    startServer(server);
  }
}

/** Resolves when all watchers hear changes again. */
async function allHear(withinMs: number): Promise<void> {
  const since = performance.now();
  for (const name of reported.keys()) {
    while (!ended.has(name) && (heardAt.get(name) ?? 0) < since) {
      if (performance.now() > since + withinMs) return void problems.push(`${name} hears nothing after "${fault}"`);
      await sleep(200);
    }
  }
}

function judge(): void {
  const wanted = [...reported.values()].reduce((longest, one) => (one.length > longest.length ? one : longest), []);
  for (const [name, changes] of reported) {
    const at = changes.findIndex((change, index) => change !== wanted[index]);
    if (at >= 0) problems.push(`${name}: change ${at} is "${changes[at]}" instead of "${wanted[at]}"`);
    else if (changes.length < wanted.length) problems.push(`${name}: ${changes.length} of ${wanted.length} changes`);
  }
  for (const kind of ['lease', 'lock']) {
    if (!wanted.some((change) => change.startsWith(`put ${kind}/`))) problems.push(`there was no ${kind}`);
  }
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => {
    for (const child of running.values()) child.kill('SIGKILL');
    void hosts.tearDown().finally(() => process.exit(130));
  });
}

try {
  if (token !== undefined) writeFileSync(join(dir, 'token'), `${token}\n`, { mode: 0o600 });
  await hosts.layOut();
  for (const server of servers) startServer(server);
  await allServe();
  await once(run('etcdctl', clientHost, [...etcdctlAt(0), 'put', 'first', 'x']), 'exit');
  await startClients();
  await allHear(60_000);
  await sleep(restMs);
  for (const kind of values.faults.split(',')) {
    for (const server of servers) {
      fault = kind;
      await disturb(kind, server);
      await allServe();
      await allHear(60_000);
      await sleep(restMs);
      process.stderr.write(`${kind} n${server}: ${problems.length} problems\n`);
    }
  }
  fault = 'end';
  running.get('writer')?.kill('SIGUSR2');
  await sleep(restMs);
  judge();
} catch (cause) {
  problems.push(String(cause instanceof Error ? cause.stack : cause));
} finally {
  for (const child of running.values()) child.kill('SIGKILL');
  await sleep(500);
  await hosts.tearDown();
}
const clients = Object.fromEntries(
  [...reported].map(([name, { length }]) => [name, { changes: length, ...silences.get(name) }]),
);
const report = {
  schema: 'grp.soak.clients/1',
  clients,
  lostInFreeze,
  problems: problems.slice(0, 30),
  problemCount: problems.length,
};
process.stdout.write(`${JSON.stringify(report, null, 1)}\n`);
if (problems.length === 0) rmSync(dir, { recursive: true, force: true });
else {
  writeFileSync(join(dir, 'told.json'), JSON.stringify(Object.fromEntries(reported)));
  process.stderr.write(`Logs, data and history: ${dir}\n`);
}
process.exitCode = problems.length === 0 ? 0 : 8;
