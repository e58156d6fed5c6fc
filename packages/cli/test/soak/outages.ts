// Is the console true? Starts three hosts with the command of the operations page, and plants random faults while a client
// writes through each host. Then it compares the headlines and the history of the consoles with what the client saw. Prints
// one JSON document; exit code 8 when they disagree. Needs root, `ip`, `nft` and `unshare`.
//
//   npm run soak -- outages [--rounds N] [--fault PATTERN]
//
// A round has each fault once, in random order and on random hosts.
import { randomBytes } from 'node:crypto';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { systemRandom } from '@grp/core';
import { chance, fraction, shuffle } from '@grp/core/internal';
import type { ClusterOverview } from '@grp/node/api';
import { until } from '@grp/testkit/until';
import { Machines } from '../support/machines.ts';
import { startCommand } from '../support/operations-page.ts';
import { claimOf, gapsIn, judgeHeadlines, judgeHistory, type Headline } from '../support/outage-judge.ts';
import { Servers } from '../support/servers.ts';
import { checkNeeds } from '@grp/testkit/needs';

checkNeeds({ root: true, commands: ['ip', 'nft', 'unshare'] });

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '2' }, fault: { type: 'string', default: '' } },
});
const random = systemRandom();
const hosts = [1, 2, 3];
const service = 'the key-value store';
const writeEveryMs = 200;
const pollIntervalMs = 750;
/** How long the cluster is left alone after a fault, so that two outages are not one. */
const restMs = 4_000;

const machines = new Machines('grp-outages', hosts.length);
const servers = new Servers(machines);
const command = startCommand('shell', 'kv');
/** For each host, when writes through it were confirmed. */
const confirmed = new Map(hosts.map((host) => [host, [] as number[]]));
const headlines: Headline[] = [];
const planted: string[] = [];
const problems: string[] = [];
const figures: Record<string, unknown> = {};
const over = new AbortController();

/** Plants a fault, and resolves with what ends it. The first host is the leader in half of the cases. */
type Fault = (order: readonly number[]) => Promise<() => unknown>;

const ended =
  (count: number, signal: NodeJS.Signals): Fault =>
  async (order) => {
    const some = order.slice(0, count);
    await Promise.all(some.map((host) => servers.stop(host, signal)));
    return () => some.forEach((host) => servers.start(host, command));
  };

const frozen =
  (count: number): Fault =>
  async (order) => {
    const some = order.slice(0, count);
    for (const host of some) servers.signal(host, 'SIGSTOP');
    return () => some.forEach((host) => servers.signal(host, 'SIGCONT'));
  };

const faults: Readonly<Record<string, Fault>> = {
  'one crashes': ended(1, 'SIGKILL'),
  'two crash': ended(2, 'SIGKILL'),
  'power cut': ended(3, 'SIGKILL'),
  'one stops': ended(1, 'SIGTERM'),
  'two stop': ended(2, 'SIGTERM'),
  'one freezes': frozen(1),
  'two freeze': frozen(2),
  async 'one is cut off'(order) {
    await machines.split(order.slice(0, 1), order.slice(1));
    return () => machines.heal();
  },
  async 'all are cut off'() {
    await machines.cutAll();
    return () => machines.heal();
  },
};

async function fetchOverview(host: number): Promise<ClusterOverview | undefined> {
  const response = await servers.ask(host, 'GET', '/v1/cluster/overview').catch(() => undefined);
  return response?.code === 200 ? (JSON.parse(response.body) as ClusterOverview) : undefined;
}

/** Does not wait for responses, so that a write that hangs does not hide the end of an outage. */
async function write(host: number): Promise<void> {
  while (!over.signal.aborted) {
    void servers.ask(host, 'POST', '/v1/kv/put', { key: btoa(`h${host}`), value: btoa('x') }).then(
      ({ code }) => code === 200 && confirmed.get(host)?.push(Date.now()),
      () => {},
    );
    await sleep(writeEveryMs);
  }
}

async function poll(host: number): Promise<void> {
  while (!over.signal.aborted) {
    const askedAt = Date.now();
    const findings = (await fetchOverview(host))?.findings;
    if (findings !== undefined) {
      headlines.push({ host, askedAt, at: Date.now(), ...claimOf(findings, machines.nameOf(host)) });
    }
    await sleep(pollIntervalMs);
  }
}

async function allWell(): Promise<void> {
  const since = Date.now();
  // A slow host is a true finding on a busy machine.
  const isWell = (host: number): boolean =>
    (confirmed.get(host)?.at(-1) ?? 0) > since &&
    headlines.some((one) => one.host === host && one.askedAt > since && !one.isTrouble && one.claim === 'writes');
  await until(() => hosts.every(isWell), 'all hosts write, and their consoles show no trouble', 120_000);
  await sleep(restMs);
}

async function plantFaults(): Promise<void> {
  const names = Object.keys(faults).filter((name) => new RegExp(values.fault).test(name));
  for (const name of Array.from({ length: Number(values.rounds) }, () => shuffle(random, names)).flat()) {
    const leader = (await fetchOverview(1))?.services.find((one) => one.name === service)?.leader;
    const [isLeaderFirst, lastsMs] = [chance(random, 0.5), 5_000 + fraction(random) * 7_000];
    const rank = (host: number): number => Number((machines.nameOf(host) === leader) !== isLeaderFirst);
    const order = shuffle(random, hosts).toSorted((a, b) => rank(a) - rank(b));
    planted.push(`${new Date().toISOString()} ${name}: hosts ${order.join()}, leader ${leader}`);
    process.stderr.write(`${planted.at(-1)}\n`);
    const repair = await faults[name]?.(order);
    await sleep(lastsMs);
    await repair?.();
    await allWell();
  }
}

async function run(): Promise<void> {
  await machines.layOut();
  machines.writeSecret('cluster.key', `${randomBytes(32).toString('base64')}\n`);
  await servers.openDoors(hosts);
  for (const host of hosts) servers.start(host, command);
  for (const host of hosts) void Promise.all([write(host), poll(host)]);
  await allWell();
  const from = Date.now();
  await plantFaults();
  const to = Date.now();
  const gaps = gapsIn([...confirmed.values()].flat(), { from, to });
  const judged = headlines.filter(({ askedAt }) => askedAt > from);
  problems.push(...judgeHeadlines(judged, confirmed, to));
  const overviews = await Promise.all(hosts.map(fetchOverview));
  const errors = overviews.map((overview, index) => {
    const spans = overview?.timeline?.lanes.find(({ name }) => name === service)?.spans ?? [];
    const found = judgeHistory(
      spans.filter((span) => span.from > from),
      gaps,
      to,
    );
    problems.push(...found.problems.map((problem) => `history of server${index + 1}: ${problem}`));
    return found.errorMs;
  });
  figures['outagesMs'] = gaps.map((gap) => gap.to - gap.from);
  figures['largestErrorMs'] = Math.max(...errors);
  figures['headlines'] = judged.length;
  figures['headlinesThatDoNotKnow'] = judged.filter(({ claim }) => claim === 'unknown').length;
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void servers.close().then(() => process.exit(130)));
}
try {
  await run();
} catch (cause) {
  problems.push(String(cause instanceof Error ? cause.stack : cause));
} finally {
  over.abort();
  await servers.close();
}
if (problems.length === 0) rmSync(machines.folder, { recursive: true, force: true });
else {
  const seen = { planted, confirmed: Object.fromEntries(confirmed), headlines };
  writeFileSync(join(machines.folder, 'seen.json'), JSON.stringify(seen));
  process.stderr.write(`Logs, data and seen.json: ${machines.folder}\n`);
}
process.stdout.write(`${JSON.stringify({ schema: 'grp.soak.outages/1', planted, figures, problems })}\n`);
process.exitCode = problems.length === 0 ? 0 : 8;
