// Starts three real nodes, and freezes, kills and cuts them while clients use and watch keys, and use files, locks, a group and the
// chat. Then judges what the clients saw. Prints one JSON document; exit code 8: a promise is broken. Partitions need root, `ip` and
// `nft`; without them, the nodes share the loopback interface and are never cut.
//
// It also judges `grp top`. Whenever that has said for ten seconds that all is well, a write and a read through each node and role
// must succeed. If it says that any node may fail, each file must be readable without any one node. The file store has grown from
// one server, and one fault is a link that passes only small datagrams.
//
//   npm run soak -- histories [--minutes 10] [--port 27000]
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { Hosts } from '@grp/testkit/namespaces';
import { until } from '../support/servers.ts';
import type { ClientOrder } from './histories/client.ts';
import { History, type Told } from './histories/judge.ts';
import type { OperatorReport, OperatorTask } from './histories/operator.ts';

const { values } = parseArgs({
  options: { minutes: { type: 'string', default: '10' }, port: { type: 'string', default: '27000' } },
});
const entry = fileURLToPath(new URL('../../bin/dev.ts', import.meta.url));
const client = fileURLToPath(new URL('histories/client.ts', import.meta.url));
const operator = fileURLToPath(new URL('histories/operator.ts', import.meta.url));
const nodes = [1, 2, 3];
/** The clients run on a host of their own, which is never cut from the nodes. */
const clientHost = 4;
const token = 'histories-soak-token-0123456789abcdef';
const roles = ['swim', 'gms', 'kv', 'dfs', 'chat'];
/** One of so many faults is long, and `top` is judged. */
const judgedEvery = 12;
const dir = mkdtempSync(join(tmpdir(), 'grp-histories-'));
const hosts = canCut() ? new Hosts('hist', 4, '10.79.0') : undefined;

process.env['NODE_COMPILE_CACHE'] = join(dir, 'cache'); // nodes start often
const running = new Map<string, ChildProcess>();
const history = new History();
const faults: Record<string, number> = {};
const problems: string[] = [];
/** How often `top` was found to be right or wrong: that all is well, that something is wrong, and that a node may fail. */
const claims = { wellClaims: 0, troubleClaims: 0, failClaims: 0 };

function canCut(): boolean {
  try {
    execFileSync('ip', ['netns', 'list'], { stdio: 'ignore' });
    execFileSync('nft', ['list', 'tables'], { stdio: 'ignore' });
    return process.getuid?.() === 0;
  } catch {
    return false;
  }
}

/** All nodes have the same ports on hosts of their own, and different ones on the loopback interface. */
function placeOf(node: number): { readonly address: string; readonly port: number } {
  if (hosts !== undefined) return { address: hosts.addressOf(node), port: 7_946 };
  return { address: '127.0.0.1', port: Number(values.port) + node * 20 };
}

function startProgram(name: string, host: number, args: readonly string[], stdout: 'pipe' | 'ignore'): ChildProcess {
  const log = openSync(join(dir, `${name}.log`), 'a');
  const stdio = ['ignore', stdout, log] as const;
  const child =
    hosts?.start(host, args, [...stdio]) ??
    spawn(process.execPath, [...process.execArgv, ...args], { stdio: [...stdio] });
  closeSync(log);
  running.set(name, child);
  return child;
}

function urlOf(node: number): string {
  return `http://${placeOf(node).address}:${placeOf(node).port + 7}`;
}

/** @param isAlone it is the only server of a file store, and has no other role */
function startNode(node: number, isAlone = false): void {
  const { address, port } = placeOf(node);
  const seeds = nodes.map((one) => `${placeOf(one).address}:${placeOf(one).port}`).join(',');
  const flags = {
    name: `n${node}`,
    bind: `${address}:${port}`,
    http: `${address}:${port + 7}`,
    // A lease lasts more than a second then, so an outdated read is more likely, and a busy machine is no fault.
    preset: 'wan',
    ...(isAlone
      ? { role: 'dfs', 'dfs-replicas': '1' }
      : { role: roles.join(), join: seeds, expect: '3', delivery: 'safe' }),
    'data-dir': join(dir, `n${node}`),
    'token-file': join(dir, 'token'),
  };
  const args = Object.entries(flags).flatMap(([flag, value]) => [`--${flag}`, value]);
  startProgram(`n${node}`, node, [entry, 'node', 'start', ...args], 'ignore');
}

function startClients(name: string): void {
  const order: ClientOrder = { name, token, urls: nodes.map(urlOf), roles, pauseMs: 1_000 };
  const child = startProgram(name, clientHost, [client, JSON.stringify(order)], 'pipe');
  const lines = createInterface({ input: child.stdout as NodeJS.ReadableStream });
  lines.on('line', (line) => history.hear(JSON.parse(line) as Told));
}

/** Runs a program beside the clients, and returns its output. */
async function outputOf(args: readonly string[]): Promise<string> {
  const child = startProgram('operator', clientHost, args, 'pipe');
  const [output, [code]] = await Promise.all([text(child.stdout as NodeJS.ReadableStream), once(child, 'exit')]);
  if (code !== 0) throw new Error(`${args.join(' ')} has ended with ${code}: see operator.log`);
  return output;
}

async function operate(task: OperatorTask, asked: readonly number[] = nodes): Promise<OperatorReport> {
  return JSON.parse(await outputOf([operator, JSON.stringify({ ...task, token, urls: asked.map(urlOf) })]));
}

async function stopNode(node: number, signal: NodeJS.Signals): Promise<void> {
  const child = running.get(`n${node}`) as ChildProcess;
  child.kill(signal);
  await once(child, 'exit');
}

/** Watches `top`, and returns what it says. @param stopped these nodes are stopped in turn if it says that any may fail */
async function judgeTop(withinMs: number, stopped: readonly number[] = []): Promise<OperatorReport> {
  const report = await operate({ task: 'watch', withinMs });
  problems.push(...report.problems);
  claims[report.wasWell === true ? 'wellClaims' : 'troubleClaims']++;
  if (report.wasWell !== true || report.said?.includes('The cluster tolerates 1 failure') !== true) return report;
  const [node, ...later] = stopped;
  if (node === undefined) return report;
  await stopNode(node, 'SIGKILL');
  const read = await operate(
    { task: 'read' },
    nodes.filter((one) => one !== node),
  );
  problems.push(...read.problems.map((problem) => `top said that any node may fail, but without n${node}, ${problem}`));
  claims.failClaims++;
  startNode(node);
  await untilReady();
  return later.length === 0 ? report : untilWell(later);
}

/** Without a fault, `top` must say that all is well. */
async function untilWell(stopped: readonly number[]): Promise<OperatorReport> {
  const report = await judgeTop(120_000, stopped);
  if (report.wasWell !== true) problems.push(`Without a fault, top says: ${report.said}`);
  return report;
}

/** Grows the file store from one server to three, and does what `top` advises. */
async function grow(): Promise<void> {
  startNode(1, true);
  await operate({ task: 'put' }, [1]);
  await stopNode(1, 'SIGTERM');
  for (const node of nodes) startNode(node);
  for (const name of ['c1', 'c2']) startClients(name);
  await untilReady();
  const [, advised] = /^ {2}grp (dfs setrep \d+)/m.exec((await judgeTop(20_000, [1])).said ?? '') ?? [];
  const where = ['--node', urlOf(1), '--token-file', join(dir, 'token')];
  if (advised !== undefined) await outputOf([entry, ...advised.split(' '), ...where]);
  await untilWell(nodes);
}

/** One fault at a time, so that a majority can continue. Some last long enough to judge `top` during and after them. */
async function disturb(number: number): Promise<void> {
  const node = nodes[Math.floor(Math.random() * nodes.length)] as number;
  const others = nodes.filter((one) => one !== node);
  const isJudged = number % judgedEvery === 0;
  const last = (): Promise<unknown> => (isJudged ? judgeTop(22_000) : sleep(300 + Math.random() ** 2 * 6_000));
  const freeze = async (name: string): Promise<void> => {
    running.get(name)?.kill('SIGSTOP');
    await last();
    running.get(name)?.kill('SIGCONT');
  };
  const kinds: Record<string, () => Promise<void>> = {
    freeze: () => freeze(`n${node}`),
    freezeClients: () => freeze(Math.random() < 0.5 ? 'c1' : 'c2'),
    async kill() {
      running.get(`n${node}`)?.kill('SIGKILL');
      await last();
      startNode(node);
    },
    ...(hosts !== undefined && {
      async split() {
        await hosts.split([node], others);
        await last();
        await hosts.heal();
      },
      async cutOneDirection() {
        for (const other of others) await hosts.cut(node, other);
        await last();
        await hosts.heal();
      },
      async smallDatagrams() {
        await hosts.narrow(node, 700);
        await operate({ task: 'send-long' });
        await last();
        await hosts.heal();
      },
      /** The node continues before it can hear the others. */
      async freezeAndSplit() {
        await hosts.split([node], others);
        await freeze(`n${node}`);
        await sleep(500);
        await hosts.heal();
      },
    }),
  };
  const names = Object.keys(kinds);
  const isFirst = number === 0 && hosts !== undefined;
  const name = isFirst ? 'smallDatagrams' : (names[Math.floor(Math.random() * names.length)] as string);
  faults[name] = (faults[name] ?? 0) + 1;
  await kinds[name]?.();
  await untilReady();
  await (isJudged ? untilWell([node]) : sleep(Math.random() * 2_000));
}

/** Waits for the first report from now on that all nodes are ready. */
async function untilReady(): Promise<void> {
  history.readyCount = 0;
  await until('all nodes are ready', 300_000, () => history.readyCount === nodes.length);
}

function end(): void {
  for (const child of running.values()) child.kill('SIGKILL');
}

for (const signal of ['SIGINT', 'SIGTERM'] as const)
  process.once(signal, () => {
    end();
    void Promise.resolve(hosts?.tearDown()).finally(() => process.exit(130));
  });

if (hosts === undefined) process.stderr.write('Without root, `ip` and `nft`, the network is not cut.\n');
try {
  writeFileSync(join(dir, 'token'), `${token}\n`, { mode: 0o600 });
  await hosts?.layOut();
  await grow();
  const endsAt = performance.now() + Number(values.minutes) * 60_000;
  for (let number = 0; performance.now() < endsAt; number++) await disturb(number);
  await sleep(5_000);
} catch (cause) {
  problems.push(String(cause instanceof Error ? cause.stack : cause));
} finally {
  end();
  await sleep(500);
  await hosts?.tearDown();
}
problems.push(...history.problems());
const figures = { ...history.figures(), ...claims };
for (const [what, count] of Object.entries(figures))
  if (count === 0) problems.push(`${what}: none, so nothing was judged`);
const report = {
  schema: 'grp.soak.histories/1',
  faults,
  ...figures,
  problems: problems.slice(0, 20),
  problemCount: problems.length,
};
process.stdout.write(`${JSON.stringify(report)}\n`);
if (problems.length === 0) rmSync(dir, { recursive: true, force: true });
else {
  const { operations, holds, watches, messages } = history;
  const seen = { operations: [...operations.values()], holds, watches: [...watches], messages };
  writeFileSync(join(dir, 'history.json'), JSON.stringify(seen));
  process.stderr.write(`Logs, data and history: ${dir}\n`);
}
process.exitCode = problems.length === 0 ? 0 : 8;
