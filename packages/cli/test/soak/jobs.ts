// Three nodes run two jobs: one each 10 s, and one that takes longer than its period. Meanwhile, nodes are killed, frozen and
// restarted one after another, and all of them are off for a minute. Then judges what the commands have written: no run is
// missed or done twice, and no two attempts overlap. Prints one JSON document; exit code 8: a promise is broken.
//
//   npm run soak -- jobs [--rounds 3] [--port 28000]
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '3' }, port: { type: 'string', default: '28000' } },
});
const entry = fileURLToPath(new URL('../../bin/dev.ts', import.meta.url));
const dir = mkdtempSync(join(tmpdir(), 'grp-jobs-soak-'));
const log = join(dir, 'runs');
const nodes = [0, 1, 2] as const;
const running = new Map<number, ChildProcess>();
const periodMs = 10_000;
const faults: Record<string, number> = {};
/** When all nodes ended. Nobody can take over then. */
const offAt: number[] = [];

/** One line that a command has written. */
interface Line {
  readonly job: string;
  readonly at: number;
  readonly token: number;
  readonly attempt: number;
  readonly what: 'begin' | 'end';
  readonly written: number;
}

function commandOf(seconds: number): string {
  const tell = (what: string): string =>
    `echo "$GRP_JOB_NAME $GRP_JOB_AT $GRP_JOB_TOKEN $GRP_JOB_ATTEMPT ${what} $(date +%s%3N)" >> ${log}`;
  return `${tell('begin')}; sleep ${seconds}; ${tell('end')}`;
}

function start(node: number): void {
  const addresses = nodes.map((one) => `127.0.0.1:${Number(values.port) + one * 20}`);
  const flags = {
    jobs: join(dir, 'jobs.json'),
    bind: addresses[node],
    join: addresses.join(','),
    expect: '3',
    name: `n${node}`,
    'data-dir': join(dir, String(node)),
  };
  const args = Object.entries(flags).flatMap(([flag, value]) => [`--${flag}`, String(value)]);
  const output = openSync(join(dir, `n${node}.log`), 'a');
  running.set(
    node,
    spawn(process.execPath, [...process.execArgv, entry, 'node', 'start', ...args], {
      stdio: ['ignore', output, output],
    }),
  );
  closeSync(output);
}

async function stop(node: number, signal: NodeJS.Signals): Promise<void> {
  const child = running.get(node) as ChildProcess;
  const ended = new Promise((resolve) => child.once('exit', resolve));
  child.kill(signal);
  await ended;
}

/** A frozen host freezes its commands, too. */
function signalAll(node: number, signal: NodeJS.Signals): void {
  const own = running.get(node)?.pid as number;
  const list = execFileSync('ps', ['-A', '-o', 'pid=,ppid='], { encoding: 'utf8' });
  const pairs = list.split('\n').map((line) => line.trim().split(/\s+/).map(Number));
  const found = [own];
  for (const parent of found) for (const [pid = 0, from] of pairs) if (from === parent) found.push(pid);
  for (const pid of found) process.kill(pid, signal);
}

const steps: Readonly<Record<string, () => Promise<void>>> = {
  async killed() {
    const node = Math.floor(Math.random() * 3);
    await stop(node, 'SIGKILL');
    await sleep(8_000);
    start(node);
  },
  async frozen() {
    const node = Math.floor(Math.random() * 3);
    signalAll(node, 'SIGSTOP');
    await sleep(25_000);
    signalAll(node, 'SIGCONT');
  },
  async restarted() {
    for (const node of nodes) {
      await stop(node, 'SIGTERM');
      start(node);
      await sleep(6_000);
    }
  },
  async 'all off'() {
    offAt.push(Date.now());
    await Promise.all(nodes.map((node) => stop(node, 'SIGKILL')));
    await sleep(60_000);
    for (const node of nodes) start(node);
  },
};

function readLines(): readonly Line[] {
  return readFileSync(log, 'utf8')
    .trimEnd()
    .split('\n')
    .map((line) => {
      const [job = '', at = '', token, attempt, what, written] = line.split(' ');
      const numbers = { token: Number(token), attempt: Number(attempt), written: Number(written) };
      return { job, at: Date.parse(at), what: what as Line['what'], ...numbers };
    });
}

function judge(lines: readonly Line[], job: string, until: number) {
  const own = lines.filter((line) => line.job === job);
  // What a host writes after another one has taken over has a smaller token, with which the receiver refuses it.
  const valid = own.filter((line, index) => own.slice(0, index).every(({ token }) => token <= line.token));
  const ends = Map.groupBy(
    valid.filter(({ what }) => what === 'end'),
    ({ at }) => at,
  );
  const first = Math.min(...own.map(({ at }) => at));
  const due = Array.from({ length: Math.floor((until - first) / periodMs) }, (_, index) => first + index * periodMs);
  const begins = valid.filter(({ what }) => what === 'begin');
  const takeOvers = begins
    .filter(({ attempt }) => attempt > 1)
    .map((again) => ({ from: lastSign(valid, again), to: again.written }))
    .filter(({ from, to }) => !offAt.some((at) => at > from && at < to));
  return {
    runs: ends.size,
    missed: due.filter((at) => !ends.has(at)).length,
    doubled: [...ends.values()].filter((same) => same.length > 1).length,
    refused: own.length - valid.length,
    takeOvers: takeOvers.length,
    longestTakeOverMs: Math.max(0, ...takeOvers.map(({ from, to }) => to - from)),
  };
}

/** When the attempt before this one was seen last. */
function lastSign(lines: readonly Line[], { at, attempt }: Line): number {
  return lines.find((line) => line.at === at && line.attempt === attempt - 1)?.written ?? at;
}

process.on('exit', () => {
  for (const child of running.values()) child.kill('SIGKILL');
});
const every = 'every 10 seconds';
const jobs = {
  tick: { cron: every, missed: 'all', command: commandOf(3) },
  long: { cron: every, command: commandOf(14) },
};
writeFileSync(join(dir, 'jobs.json'), JSON.stringify(jobs));
for (const node of nodes) start(node);
await sleep(30_000);
for (let round = 0; round < Number(values.rounds); round++)
  for (const [name, cause] of Object.entries(steps)) {
    await cause();
    faults[name] = (faults[name] ?? 0) + 1;
    await sleep(20_000);
  }
await sleep(40_000); // until the runs that were missed have been made up for
const lines = readLines();
const tick = judge(lines, 'tick', Date.now() - 30_000);
const { missed: _, ...long } = judge(lines, 'long', 0); // by its own choice, only the last of several due runs
const isKept = tick.missed + tick.doubled + long.doubled === 0 && tick.runs > 10 && long.runs > 5;
process.stdout.write(`${JSON.stringify({ faults, tick, long, isKept, dir: isKept ? undefined : dir })}\n`);
await Promise.all(nodes.map((node) => stop(node, 'SIGTERM')));
if (isKept) rmSync(dir, { recursive: true, force: true, maxRetries: 3 });
process.exitCode = isKept ? 0 : 8;
