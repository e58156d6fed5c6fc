// Three hosts with a delay between them, beside etcd and Serf, all with their default settings:
//
//   npm run bench -- network [--parts writes,files,alarms] [--links 1,20,80,20/1] [--minutes 10] [--turns 5]
//                            [--megabits 100] [--dir DIR] [--keep] [--alone] [--json]
//
// A link is a round trip in ms, and after a slash the percentage of lost packets. --keep leaves the logs in --dir.
// False alarms are counted for --minutes; with --table, they are not counted.
// Needs Linux, root, iproute2, and either netem in the kernel or `wirefilter` (Debian's vde2). Exit code 8: a limit was missed.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { atLeast, atMost, load, machineOf, round, type Promised } from '@grp/testkit/bench/measuring';
import {
  figureOf,
  markdownTable,
  median,
  ratioOf,
  tableText,
  turnOptions,
  type Figure,
} from '@grp/testkit/bench/turns';
import { isPlain, runSite, type Link } from './network-hosts.ts';
import type { SitePlan, SiteResult } from './network-site.ts';

const { values } = parseArgs({
  options: {
    ...turnOptions,
    parts: { type: 'string', default: 'writes,files,alarms' },
    links: { type: 'string', default: '1,20,80,20/1' },
    minutes: { type: 'string', default: '10' },
    megabits: { type: 'string', default: '100' },
    dir: { type: 'string', default: tmpdir() },
    keep: { type: 'boolean', default: false },
  },
});

const table: Figure[] = [];
const limits: Promised[] = [];
const alarmRows: string[][] = [];
const networks: { part: string; link: string; delayer: string; roundTripMs: number }[] = [];

async function measureWrites(links: readonly Link[]): Promise<void> {
  let baseMs = 0;
  for (const { link, one, many, roundTripMs } of await onSite('writes', [
    { roundTripMs: 0, lossPercent: 0 },
    ...links,
  ])) {
    const name = nameOf(link);
    const what = `${name}: put, 1 client at the leader, latency`;
    const latency = figureOf({ what, unit: 'ms', isLessBetter: true }, one, ({ p50Ms }) => p50Ms);
    const quantity = { what: `${name}: put, 1,000 clients`, unit: '/s' };
    const throughput = figureOf(quantity, many, ({ writesPerSecond }) => writesPerSecond);
    record(latency, throughput);
    if (link.lossPercent > 0) continue;
    if (link.roundTripMs === 0) baseMs = median(latency.grp);
    const roundTrips = round((median(latency.grp) - baseMs) / roundTripMs, 2);
    if (link.roundTripMs >= 20) limits.push(...atMost(`${name}: round trips added to a put`, 1.2, roundTrips));
    // With a longer round trip, both systems only wait for the network.
    const near = link.roundTripMs <= 1 ? latency.peers?.['etcd'] : undefined;
    limits.push(...atLeast(`${name}: latency beside etcd`, 1, near && ratioOf(latency, near)));
    const etcd = throughput.peers?.['etcd'];
    limits.push(...atLeast(`${name}: throughput beside etcd`, 1, etcd && ratioOf(throughput, etcd)));
  }
}

/** With loss, TCP limits the rate and not the link. */
async function measureFiles(links: readonly Link[]): Promise<void> {
  const lossless = links.filter(({ lossPercent }) => lossPercent === 0);
  if (lossless.length === 0) return;
  for (const { link, puts } of await onSite('files', lossless)) {
    const what = `${nameOf(link)}, ${megabits} Mbit/s: put 64 MiB`;
    const rate = figureOf({ what, unit: 'MB/s' }, puts, (put) => put.megabytesPerSecond);
    const share = figureOf({ what: `${what}, use of the link`, unit: '%' }, puts, (put) => put.linkPercent);
    record(rate, ...(values.table ? [] : [share]));
    limits.push(...atLeast(`${what}: percent of the link`, 80, round(median(share.grp), 1)));
    // A client that sends every replica itself also fills the link.
    const plain = rate.peers?.['TCP from server to server'];
    limits.push(...atLeast(`${what}: throughput beside plain TCP`, 0.8, plain && ratioOf(rate, plain)));
  }
}

/** The hosts are mostly idle, so all networks run at the same time. */
async function measureAlarms(links: readonly Link[]): Promise<void> {
  const sites = await Promise.all(links.map((link) => onSite('alarms', [link])));
  for (const { link, counts, noticeMs } of sites.flat()) {
    const name = nameOf(link);
    const what = `${name}: time until all know that a process hangs`;
    record(figureOf({ what, unit: 's', isLessBetter: true }, noticeMs, (ms) => ms / 1_000));
    if (counts === undefined) continue;
    const { grp, etcd, serf } = counts;
    const cells = [
      `${grp.elections} (${etcd?.elections ?? '–'})`,
      `${grp.suspicions} (${serf?.suspicions ?? '–'})`,
      `${grp.falseFailures} (${serf?.falseFailures ?? '–'})`,
    ];
    alarmRows.push([name, ...cells, `${grp.viewChanges}`, `${grp.failedWrites}`, grp.warnings.join(', ') || 'none']);
    if (link.lossPercent > 0) continue;
    const falseAlarms = grp.suspicions + grp.falseFailures + grp.viewChanges + grp.failedWrites + grp.warnings.length;
    limits.push(...atMost(`${name}: elections`, 0, grp.elections), ...atMost(`${name}: false alarms`, 0, falseAlarms));
  }
}

/** Adds rows to the table, and shows them at once, because a whole run takes long. */
function record(...figures: readonly Figure[]): void {
  table.push(...figures);
  process.stderr.write(`${tableText(figures)}\n`);
}

/** Runs a part in new namespaces. They end with this process. */
async function onSite<Part extends SitePlan['part']>(
  part: Part,
  links: readonly Link[],
): Promise<SiteResult<Part>['results']> {
  const names = links.map(nameOf).join('; ');
  process.stderr.write(`${part}: ${names}\n`);
  const own = mkdtempSync(join(folder, `${part}-${links[0]?.roundTripMs}-${links[0]?.lossPercent}-`));
  const plan: SitePlan = {
    part,
    links,
    megabits: part === 'files' ? megabits : undefined,
    folder: own,
    turns,
    minutes,
    hasEtcd: hasPeer('etcd'),
    hasSerf: hasPeer('serf'),
  };
  const output = await runSite(new URL('./network-site.ts', import.meta.url), plan, over.signal);
  if (output === undefined) throw new Error(`The part ${part} has failed with ${names}. --keep leaves its logs.`);
  const { delayer, results } = JSON.parse(output) as SiteResult<Part>;
  for (const { link, roundTripMs } of results) {
    networks.push({
      part,
      link: nameOf(link),
      delayer: isPlain(link) ? 'nothing' : delayer,
      roundTripMs: round(roundTripMs, 2),
    });
  }
  return results;
}

function nameOf({ roundTripMs, lossPercent }: Link): string {
  const delay = roundTripMs === 0 ? 'No delay' : `RTT ${roundTripMs} ms`;
  return lossPercent === 0 ? delay : `${delay}, ${lossPercent} % loss`;
}

function parseLink(given: string): Link {
  const [, roundTrip, loss = '0'] = /^(\d+)(?:\/(\d{1,2}(?:\.\d+)?))?$/.exec(given) ?? [];
  if (roundTrip === undefined) {
    refuse(`--links has "${given}". Write a round trip in ms, such as 20, or 20/1 with 1 % loss.`);
  }
  return { roundTripMs: Number(roundTrip), lossPercent: Number(loss) };
}

function positive(name: 'turns' | 'minutes' | 'megabits'): number {
  return Number(values[name]) > 0 ? Number(values[name]) : refuse(`--${name} must be a number above 0.`);
}

function isInstalled(program: string): boolean {
  return spawnSync('which', [program]).status === 0;
}

function hasPeer(program: string): boolean {
  return !values.alone && isInstalled(program);
}

function refuse(message: string): never {
  process.stderr.write(`${message}\n`);
  process.exit(2);
}

const parts = new Map([
  ['writes', measureWrites],
  ['files', measureFiles],
  ['alarms', measureAlarms],
]);
const wanted = values.parts
  .split(',')
  .map((name) => parts.get(name) ?? refuse(`--parts has "${name}". There are: ${[...parts.keys()].join(', ')}.`));
const links = values.links.split(',').map(parseLink);
const turns = positive('turns');
const minutes = values.table ? 0 : positive('minutes');
const megabits = positive('megabits');
if (process.getuid?.() !== 0 || !['unshare', 'ip', 'tc'].every(isInstalled)) {
  refuse('This benchmark creates network namespaces. Run it on Linux as root, with iproute2 installed.');
}

const folder = mkdtempSync(join(values.dir, 'grp-bench-network-'));
const over = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => over.abort());
try {
  const loadBefore = load();
  for (const measure of wanted) await measure(links);
  const ok = limits.every(({ kept }) => kept);
  const titles = ['Elections (etcd)', 'Suspicions (Serf)', 'False failures (Serf)', 'View changes', 'Failed writes'];
  const alarms = alarmRows.length > 0 ? markdownTable([`In ${minutes} minutes`, ...titles, 'Warnings'], alarmRows) : '';
  const report = { schema: 'grp.bench.network/1', ok, machine: machineOf(loadBefore), networks, table, alarms, limits };
  if (values.json) console.log(JSON.stringify(report));
  else {
    console.log(`${tableText(table)}\n\n${alarms}`);
    console.table(networks);
    console.table(limits);
  }
  process.exitCode = ok ? 0 : 8;
} finally {
  over.abort();
  if (values.keep) process.stderr.write(`The logs are in ${folder}\n`);
  else rmSync(folder, { recursive: true, force: true, maxRetries: 10 });
}
