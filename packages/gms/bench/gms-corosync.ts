// corosync in the same run: as many daemons as members, each in a network namespace on one bridge, with a small driver of
// ours (gms-corosync.c) beside each. Needs root, `ip`, `unshare`, `gcc`, corosync and the headers of libcpg.
import { execFileSync, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { readCpuSeconds, load, ratesOf, startPeer, type MemberFigures } from '@grp/testkit/bench/measuring';
import type { Cell, CellFigures, CellTimes, Members } from './gms-members.ts';

/** Of a driver and its daemon. */
interface DriverReport extends MemberFigures {
  readonly p50Us: number;
  readonly p99Us: number;
  readonly total: number;
  readonly orderHash: string;
  readonly faults: number;
  readonly lost: number;
}

const source = fileURLToPath(new URL('gms-corosync.c', import.meta.url));
const header = '/usr/include/corosync/cpg.h';
const formTimeoutMs = 45_000;
const prefix = `grp-cpg-${process.pid}`;
let spaces: string[] = [];
let children: ChildProcess[] = [];

/** Why it cannot be measured here; undefined when it can. */
export function corosyncMissing(): string | undefined {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'network namespaces need root on Linux';
  for (const command of ['corosync', 'gcc', 'ip', 'unshare']) {
    if (spawnSync('sh', ['-c', `command -v ${command}`]).status !== 0) return `there is no ${command} on the PATH`;
  }
  return existsSync(header) ? undefined : `there is no ${header} (Debian: apt-get install libcpg-dev)`;
}

/**
 * Builds the driver and starts the daemons, which stay from turn to turn. After `end` or this process, nothing is left.
 * Returns undefined if they don't form a ring.
 */
export function openCorosync(count: number, times: CellTimes): Promise<Members | undefined> {
  const dir = mkdtempSync(join(tmpdir(), 'grp-bench-cpg-'));
  const remove = (): void => {
    clearUp();
    rmSync(dir, { recursive: true, force: true });
  };
  process.once('exit', remove);
  const end = async (): Promise<void> => {
    const running = children.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null);
    const ends = running.map((child) => once(child, 'exit'));
    process.off('exit', remove);
    remove();
    await Promise.all(ends);
  };
  return startPeer('corosync', async (onFailure) => {
    onFailure.defer(end);
    const [driver, config, keyFile] = [join(dir, 'gms-corosync'), join(dir, 'corosync.conf'), join(dir, 'authkey')];
    run('gcc', '-O2', '-o', driver, source, '-lcpg');
    layOut(count);
    writeFileSync(keyFile, randomBytes(256), { mode: 0o400 });
    writeFileSync(config, configOf(count, keyFile));
    const daemons = Array.from({ length: count }, (_, index) => startDaemon(index + 1, config));
    const turn: Members['turn'] = async (cell) => figuresOf(cell, await drive(driver, cell, times, daemons));
    await turn({ members: count, payloadBytes: 100, window: 1 });
    return { turn, end };
  });
}

function clearUp(): void {
  for (const child of children) child.kill('SIGKILL'); // `ip`, `unshare` and `sh` have all become the process
  for (const space of spaces) spawnSync('ip', ['netns', 'del', space], { stdio: 'ignore' });
  [children, spaces] = [[], []];
}

/** The bridge and both ends of the cables live in namespaces of their own: the root namespace sees nothing. */
function layOut(count: number): void {
  const sw = addSpace('sw');
  run('ip', '-n', sw, 'link', 'add', 'br0', 'type', 'bridge', 'stp_state', '0', 'mcast_snooping', '0');
  run('ip', '-n', sw, 'link', 'set', 'br0', 'up');
  for (let host = 1; host <= count; host++) {
    const space = addSpace(`h${host}`);
    run('ip', 'link', 'add', 'eth0', 'netns', space, 'type', 'veth', 'peer', 'name', `p${host}`, 'netns', sw);
    run('ip', '-n', sw, 'link', 'set', `p${host}`, 'master', 'br0', 'up');
    for (const link of ['lo', 'eth0']) run('ip', '-n', space, 'link', 'set', link, 'up');
    run('ip', '-n', space, 'addr', 'add', `10.78.0.${host}/24`, 'dev', 'eth0');
  }
}

function addSpace(name: string): string {
  const space = `${prefix}-${name}`;
  spaces.push(space);
  run('ip', 'netns', 'add', space);
  return space;
}

/** Only the transport knet can encrypt. */
function configOf(count: number, keyFile: string): string {
  const crypto = `  crypto_cipher: aes256\n  crypto_hash: sha256\n  keyfile: ${keyFile}`;
  const nodes = Array.from({ length: count }, (_, index) => {
    const host = index + 1;
    return `  node {\n    ring0_addr: 10.78.0.${host}\n    nodeid: ${host}\n    name: h${host}\n  }`;
  });
  return [
    `totem {\n  version: 2\n  cluster_name: grp\n  transport: knet\n${crypto}\n}`,
    `nodelist {\n${nodes.join('\n')}\n}`,
    'logging {\n  to_stderr: no\n  to_logfile: no\n  to_syslog: no\n}\n',
  ].join('\n');
}

// A daemon keeps its lock and its ring's number in directories of the system: each gets directories of its own.
function startDaemon(host: number, config: string): ChildProcess {
  const script =
    'mount -t tmpfs none /run && mkdir -p /run/corosync /var/lib/corosync && ' +
    'mount -t tmpfs none /var/lib/corosync && exec corosync -f -c "$0"';
  return start(host, 'unshare', ['-m', 'sh', '-c', script, config], 'ignore');
}

function start(host: number, command: string, args: readonly string[], stdout: 'ignore' | 'pipe'): ChildProcess {
  const all = ['netns', 'exec', `${prefix}-h${host}`, command, ...args];
  const child = spawn('ip', all, { stdio: ['ignore', stdout, 'inherit'] });
  child.once('error', () => {}); // its exit says enough
  children.push(child);
  return child;
}

/** The drivers start with the ring; the daemons' CPU time is looked up when a driver begins and ends to count. */
async function drive(
  driver: string,
  cell: Cell,
  { warmUpMs, measureMs }: CellTimes,
  daemons: readonly ChildProcess[],
): Promise<DriverReport[]> {
  const jobs = daemons.map(async (daemon, index) => {
    const window = cell.window > 1 || index === cell.members - 1 ? cell.window : 0;
    const numbers = [cell.members, window, cell.payloadBytes, warmUpMs, measureMs];
    const child = start(index + 1, driver, numbers.map(String), 'pipe');
    let daemonCpu = 0;
    const reports: DriverReport[] = [];
    createInterface({ input: child.stdout as NodeJS.ReadableStream }).on('line', (line) => {
      if (line === 'measure') daemonCpu -= readCpuSeconds([daemon.pid ?? 0]);
      else if (line === 'measured') daemonCpu += readCpuSeconds([daemon.pid ?? 0]);
      else if (line.startsWith('{')) reports.push(JSON.parse(line) as DriverReport);
    });
    await once(child, 'close', { signal: AbortSignal.timeout(formTimeoutMs + warmUpMs + measureMs) });
    const [report] = reports;
    if (report === undefined) throw new Error(`corosync's driver ${index + 1} of ${cell.members} ended early`);
    return { ...report, cpuSeconds: report.cpuSeconds + daemonCpu };
  });
  return Promise.all(jobs);
}

function figuresOf({ members, payloadBytes, window }: Cell, reports: readonly DriverReport[]): CellFigures {
  const senders = reports.filter(({ p50Us }) => p50Us > 0);
  const rows = new Set(reports.map(({ total, orderHash }) => `${total} ${orderHash}`));
  const wrong = reports.reduce((sum, { faults, lost }) => sum + faults + lost, 0);
  return {
    members,
    payloadBytes,
    window,
    ...ratesOf(reports),
    p50Us: Math.round(senders.reduce((sum, { p50Us }) => sum + p50Us, 0) / Math.max(1, senders.length)),
    p99Us: Math.max(0, ...senders.map(({ p99Us }) => p99Us)),
    faults: [
      ...(rows.size === 1 ? [] : [`rows differ: ${[...rows].join(', ')}`]),
      ...(wrong === 0 ? [] : [`${wrong} own messages lost, doubled or out of turn`]),
    ],
    load: load(),
  };
}

function run(command: string, ...args: string[]): void {
  execFileSync(command, args, { stdio: ['ignore', 'ignore', 'inherit'] });
}
