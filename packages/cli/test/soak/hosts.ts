// The operations page on hosts of their own: starts nodes by the commands of the page, then restarts, moves, cuts, empties and
// upgrades them while clients write. Judges what the clients saw, and measures the longest pause of writes. Prints one JSON
// document; exit code 8 when a promise is broken. Needs root, `ip`, `nft` and `unshare`.
//
//   npm run soak -- hosts [PART…] [--role ROLE,…] [--step PATTERN] [--rounds N]
//
// PART: forms (the page's ways to start a node), page (the steps below, or those whose name has PATTERN, N times), upgrade (from
// the first release, with all nodes stopped). All of them unless given.
import { execFile, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify, parseArgs } from 'node:util';
import { msUntil } from '@grp/testkit/until';
import { Machines } from '../support/machines.ts';
import {
  type PageCommand,
  startCommand,
  requireBlock,
  commandsOf,
  firewallOfTable,
  startForms,
} from '../support/operations-page.ts';
import { Servers } from '../support/servers.ts';
import type { ClientOrder } from './histories/client.ts';
import { History, type ClientReport } from './histories/judge.ts';
import { checkNeeds } from '@grp/testkit/needs';

checkNeeds({ root: true, commands: ['ip', 'nft', 'unshare'] });

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    role: { type: 'string', default: 'gms,raft,kv,chat,dfs,tracker' },
    step: { type: 'string', default: '' },
    rounds: { type: 'string', default: '1' },
  },
});
const allRoles = values.role.split(',');
const hosts = [1, 2, 3];
/** Longest pause of writes while a majority runs, and after a network outage. */
const pauseMsMax = 5_000;
/** How long clients continue after a step, so that a late pause is part of it. */
const restMs = 5_000;
/** In which all servers get what one has confirmed. */
const settleMs = 2_000;
const raftGroups = { raft: 'raft', kv: 'kv', chat: 'chat', dfs: 'dfs-meta' } as const;
const token = randomBytes(16).toString('hex');
const problems: string[] = [];
const figures: Record<string, unknown> = {};

/** Nodes that run, and a process of clients on each host, which ask the node of their own host, as programs do. */
interface Scene {
  readonly servers: Servers;
  readonly command: PageCommand;
  readonly clients: readonly ChildProcess[];
  readonly history: History;
}

/** How the nodes are started, and how their clients get access. */
interface SetUp {
  readonly command: PageCommand;
  readonly credentials: Pick<ClientOrder, 'token' | 'keyFile'>;
  /** The environment of the clients. */
  readonly env: PageCommand['env'];
}

/** The page's unit, with a token for the clients that use plain HTTP on loopback. */
function secureSetUp(roles: readonly string[]): SetUp {
  const { line, env } = startCommand('unit', roles.join());
  const command = { line: `${line} --token-file /etc/grp/token`, env };
  return { command, credentials: { token, keyFile: '/etc/grp/cluster.key' }, env: {} };
}

/** The upgrade of a cluster that has only a key. Its API stays on loopback, and its clients have no credentials yet. */
function upgradeSetUp(roles: readonly string[]): SetUp {
  const { line } = startCommand('unit', roles.join());
  const env = { GRP_INSECURE: '1' };
  return { command: { line: line.replace(' --http 0.0.0.0', ''), env }, credentials: {}, env };
}

/** Lets clients of these roles write while something happens, and then judges what they saw. */
async function whileWriting(
  servers: Servers,
  roles: readonly string[],
  { command, credentials, env }: SetUp,
  run: (scene: Scene) => Promise<void>,
): Promise<void> {
  const history = new History();
  const program = fileURLToPath(new URL('histories/client.ts', import.meta.url));
  const clients = hosts.map((host) => {
    const order: ClientOrder = {
      name: `h${host}`,
      urls: ['http://127.0.0.1:7953'],
      roles,
      pauseMs: 200,
      ...credentials,
    };
    const line = `"${process.execPath}" ${process.execArgv.join(' ')} "${program}" '${JSON.stringify(order)}'`;
    const child = servers.run(host, line, { stdio: ['ignore', 'pipe', 'pipe'], env });
    let lastWords = '';
    child.stderr?.on('data', (text) => (lastWords = `${lastWords}${text}`.slice(-1_500)));
    child.once('close', (_, signal) => {
      if (signal !== 'SIGKILL') problems.push(`the clients on host ${host} have ended: ${lastWords}`);
    });
    const lines = createInterface({ input: child.stdout as NodeJS.ReadableStream });
    lines.on('line', (text) => history.hear(JSON.parse(text) as ClientReport));
    return child;
  });
  await sleep(restMs);
  await run({ servers, command, clients, history });
  for (const client of clients) client.kill('SIGKILL');
  problems.push(...history.problems().slice(0, 20));
  say(JSON.stringify(history.figures()));
}

/** Measures the longest pause of each kind of write. */
async function measured({ history }: Scene, step: string, run: () => Promise<unknown>, hasLimit = true): Promise<void> {
  const from = now();
  await run();
  await sleep(restMs);
  const pauses = history.pauses(from, now());
  figures[step] = pauses;
  say(`${step}: ${JSON.stringify(pauses)}`);
  for (const [kind, ms] of Object.entries(pauses)) {
    if (hasLimit && ms > pauseMsMax) problems.push(`${step}: ${kind} paused for ${ms / 1_000} s`);
  }
}

/** The kernel's monotonic clock, which all processes share, in ms. */
function now(): number {
  return Number(process.hrtime.bigint()) / 1_000_000;
}

async function allReady(servers: Servers): Promise<number> {
  const areReady = async () => (await Promise.all(hosts.map((host) => servers.isReady(host)))).every(Boolean);
  return msUntil(areReady, 'all nodes are ready', 120_000);
}

async function start({ servers, command }: Scene, some: readonly number[]): Promise<void> {
  for (const host of some) servers.start(host, command);
  await allReady(servers);
}

async function stop({ servers, history }: Scene, some: readonly number[], signal?: NodeJS.Signals): Promise<void> {
  await Promise.all(some.map((host) => servers.stop(host, signal)));
  if (some.length === hosts.length) history.groupEnded();
}

async function oneAfterTheOther(scene: Scene, meanwhile: (host: number) => unknown = () => {}): Promise<void> {
  for (const host of hosts) {
    await stop(scene, [host]);
    await meanwhile(host);
    await start(scene, [host]);
  }
}

/** Nobody writes meanwhile, and all servers have what was written: else a crash may take with it what only the lost ones had. */
async function whileHeld({ clients }: Scene, run: () => Promise<unknown>): Promise<void> {
  for (const client of clients) client.kill('SIGSTOP');
  await sleep(settleMs);
  await run();
  for (const client of clients) client.kill('SIGCONT');
}

let addressesGiven = 0;

/** No host has had it lately. */
function newAddress(): string {
  return `10.98.0.${11 + (addressesGiven++ % 200)}`;
}

const steps: Readonly<Record<string, (scene: Scene, name: string) => Promise<void>>> = {
  'reboot of each host': (scene, name) => measured(scene, name, () => oneAfterTheOther(scene)),

  'new addresses, one after the other': (scene, name) =>
    measured(scene, name, () =>
      oneAfterTheOther(scene, (host) => scene.servers.machines.move(new Map([[host, newAddress()]]))),
    ),

  async 'new addresses, all at once'(scene, name) {
    await stop(scene, hosts);
    await scene.servers.machines.move(new Map(hosts.map((host) => [host, newAddress()])));
    await measured(scene, name, () => start(scene, hosts), false);
  },

  'power cut of a host, and a lost disk': (scene, name) =>
    measured(scene, name, async () => {
      await stop(scene, [2], 'SIGKILL');
      scene.servers.machines.emptyDisk(2);
      await sleep(3_000);
      await start(scene, [2]);
    }),

  async 'majority away for 10 s, and back'(scene, name) {
    await whileHeld(scene, () => stop(scene, [2, 3], 'SIGKILL'));
    await sleep(10_000);
    await measured(scene, name, () => start(scene, [2, 3]), false);
  },

  async 'majority lost permanently'(scene, name) {
    const { servers } = scene;
    await whileHeld(scene, async () => {
      await stop(scene, hosts, 'SIGKILL');
      for (const host of [2, 3]) servers.machines.emptyDisk(host);
      const [command = ''] = commandsOf('recover');
      for (const [role, group] of Object.entries(raftGroups)) {
        if (allRoles.includes(role)) await servers.command(1, command.replace('--group chat', `--group ${group}`));
      }
    });
    // The clients still read messages of the old group that arrived while they were held.
    await sleep(settleMs);
    scene.history.groupEnded();
    await measured(scene, name, () => start(scene, hosts), false);
  },

  'after a network outage of 10 s': (scene, name) => outage(scene, name, 10),
  'after a network outage of 60 s': (scene, name) => outage(scene, name, 60),
};

async function outage(scene: Scene, name: string, seconds: number): Promise<void> {
  const { servers } = scene;
  await servers.machines.cutAll();
  await sleep(seconds * 1_000);
  await servers.machines.heal();
  await measured(scene, name, () => allReady(servers));
}

/** The first release, which is too old for a rolling upgrade. The soak `upgrades` tests that with the last release. */
const commit = 'ea23c49';

/** A clone of this repository at that commit, with its dependencies. It is kept for the next run. */
async function releasedCheckout(): Promise<string> {
  const root = fileURLToPath(new URL('../../../../', import.meta.url));
  const folder = join(root, '.tools/released', commit);
  if (existsSync(join(folder, 'node_modules/.setup-stamp'))) return folder;
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  const run = (command: string, ...args: string[]) => promisify(execFile)(command, args, { cwd: folder });
  await run('git', 'clone', '--quiet', '--no-checkout', root, '.');
  await run('git', 'checkout', '--quiet', commit);
  await run('npm', 'run', '--silent', 'grp', '--', '--version');
  return folder;
}

/** The file that names the servers of the first release, which could not found a raft group without one. */
const releasedClusterFile = JSON.stringify({
  servers: Object.fromEntries(
    hosts.map((host) => [`server${host}`, { client: `server${host}:7951`, peer: `server${host}:7950` }]),
  ),
});

/** How that release started a node: its first one founded the group, and the others had to join it. */
function releasedCommand(host: number, roles: readonly string[]): PageCommand {
  const place =
    '--bind 0.0.0.0:7946 --advertise $(ip -4 -o addr show eth0 | grep -oE "([0-9]+[.]){3}[0-9]+" | head -n 1):7946';
  const files = '--data-dir /var/lib/grp --key-file /etc/grp/cluster.key --cluster-config /etc/grp/cluster.json';
  const seeds = host === 1 ? '' : ' --join server1:7946 --timeout 0';
  return { line: `grp node start --name $(hostname) --role swim,${roles.join()} ${place} ${files}${seeds}`, env: {} };
}

type Part = (servers: Servers) => Promise<void>;

const parts: Readonly<Record<'page' | 'forms' | 'upgrade', Part>> = {
  async page(servers) {
    for (const host of hosts) {
      for (const rules of [requireBlock('firewall'), firewallOfTable()]) await servers.command(host, `nft '${rules}'`);
    }
    const setUp = secureSetUp(allRoles);
    servers.machines.writeSecret('token', `${token}\n`);
    for (const host of [3, 1, 2]) servers.start(host, setUp.command);
    figures['firstGroupMs'] = await allReady(servers);
    // What the page tells its readers to try, and to back up.
    for (const line of [...commandsOf('use'), ...commandsOf('backup')]) {
      // A command for raft may be about the group of another role.
      const role = (/--group (\w+)/.exec(line) ?? /grp (\w+)/.exec(line))?.[1] ?? '';
      if (['swim', 'backup', 'restore'].includes(role) || allRoles.includes(role)) await servers.command(1, line);
    }
    await whileWriting(servers, allRoles, setUp, async (scene) => {
      const wanted = Object.entries(steps).filter(([name]) => new RegExp(values.step).test(name));
      for (let round = 1; round <= Number(values.rounds); round++) {
        for (const [name, step] of wanted) {
          say(name);
          await step(scene, round === 1 ? name : `${name} (${round})`);
        }
      }
    });
  },

  async forms(servers) {
    for (const form of startForms) {
      for (const host of [2, 3, 1]) servers.start(host, startCommand(form, 'gms'));
      figures[`firstGroupMs, ${form}`] = await allReady(servers);
      await Promise.all(hosts.map((host) => servers.stop(host)));
      for (const host of hosts) servers.machines.emptyDisk(host);
    }
  },

  async upgrade(servers) {
    const checkout = await releasedCheckout();
    const released = allRoles.filter((role) => role !== 'kv');
    servers.machines.writeSecret('cluster.json', releasedClusterFile);
    for (const host of hosts) servers.start(host, releasedCommand(host, released), checkout);
    await allReady(servers);
    await whileWriting(servers, released, upgradeSetUp(released), async (scene) => {
      await stop(scene, hosts);
      await measured(scene, `upgrade from commit ${commit}`, () => start(scene, hosts), false);
    });
  },
};

/** The nodes of the parts that run. */
const running = new Set<Servers>();
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => {
    void Promise.all([...running].map((servers) => servers.close())).then(() => process.exit(130));
  });
}

// One after the other, because the nodes that one part starts would take the CPU while another part measures pauses.
await runParts(['page', 'forms', 'upgrade']);
process.stdout.write(`${JSON.stringify({ schema: 'grp.soak.hosts/3', roles: allRoles, figures, problems })}\n`);
process.exitCode = problems.length === 0 ? 0 : 8;

/** Each part has hosts of its own. */
async function runParts(names: readonly (keyof typeof parts)[]): Promise<void> {
  for (const name of names.filter((one) => positionals.length === 0 || positionals.includes(one))) {
    say(`part ${name}`);
    const servers = new Servers(new Machines(`grp-${name}`, hosts.length));
    running.add(servers);
    try {
      await servers.machines.layOut();
      servers.machines.writeSecret('cluster.key', `${randomBytes(32).toString('base64')}\n`);
      await servers.openDoors(servers.machines.numbers);
      await parts[name](servers);
    } catch (cause) {
      problems.push(`${name}: ${String(cause instanceof Error ? cause.stack : cause)}`);
    } finally {
      await servers.close();
      running.delete(servers);
    }
    if (problems.length === 0) rmSync(servers.machines.folder, { recursive: true, force: true });
    else say(`Logs and data: ${servers.machines.folder}`);
  }
}

function say(text: string): void {
  process.stderr.write(`${text}\n`);
}
