// Part "nodes": three nodes run two jobs, one each 10 s, and one that takes longer than its period. Meanwhile, nodes are
// killed, frozen and restarted one after another, and all of them are off for a minute.
// Part "programs": three programs run a job that blocks them for 15 s, and another one. They are deployed anew and killed in the
// middle of runs.
// Then judges what the jobs have written: no run is missed or done twice, and no two attempts overlap. Prints one JSON
// document; exit code 8: a promise is broken.
//
//   npm run soak -- jobs [--rounds 3] [--port 28000] [--part nodes|programs]
import { execFileSync, type ChildProcess } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { nodeCommand, nodeStart, startProcess, stopProcess } from '@grp/testkit/soak-processes';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '3' },
    port: { type: 'string', default: '28000' },
    part: { type: 'string' },
  },
});
const entry = fileURLToPath(new URL('../../bin/dev.ts', import.meta.url));
const program = fileURLToPath(new URL('./jobs-host.ts', import.meta.url));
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
  /** Only programs write it. */
  readonly pid: number;
}

function commandOf(seconds: number): string {
  const report = (what: string): string =>
    `echo "$GRP_JOB_NAME $GRP_JOB_AT $GRP_JOB_TOKEN $GRP_JOB_ATTEMPT ${what} $(date +%s%3N)" >> ${log}`;
  return `${report('begin')}; sleep ${seconds}; ${report('end')}`;
}

const addresses = nodes.map((one) => `127.0.0.1:${Number(values.port) + one * 20}`);

function launch(node: number, args: readonly string[]): void {
  running.set(node, startProcess([...nodeCommand, ...args], { log: join(dir, `n${node}.log`) }));
}

function start(node: number): void {
  const flags = {
    jobs: join(dir, 'jobs.json'),
    bind: addresses[node],
    join: addresses.join(','),
    expect: '3',
    name: `n${node}`,
    'data-dir': join(dir, String(node)),
  };
  launch(node, [entry, ...nodeStart(flags)]);
}

function startProgram(node: number): void {
  launch(node, [program, addresses[node] as string, addresses.join(','), join(dir, `program${node}`), log]);
}

async function stop(node: number, signal: NodeJS.Signals): Promise<void> {
  await stopProcess(running.get(node), signal);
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

/** Attempts of programs that have to be repeated, and those that must not be. */
const interrupted = { cutOff: [] as Line[], finishing: [] as Line[] };

/** Waits until the next attempt of a job begins. */
async function nextAttempt(job: string): Promise<Line> {
  const { length } = readLines();
  for (const deadline = Date.now() + 120_000; Date.now() < deadline; await sleep(100)) {
    const begun = readLines().find((line, index) => index >= length && line.job === job && line.what === 'begin');
    if (begun !== undefined) return begun;
  }
  throw new Error(`No attempt of ${job} begins. The logs are in ${dir}.`);
}

/** Ends the program that runs a job, and starts it again. */
async function replaceDuring(job: string, signal: NodeJS.Signals): Promise<void> {
  const attempt = await nextAttempt(job);
  const node = nodes.find((one) => running.get(one)?.pid === attempt.pid) as number;
  interrupted[signal === 'SIGTERM' ? 'finishing' : 'cutOff'].push(attempt);
  await stop(node, signal);
  startProgram(node);
}

const programSteps: Readonly<Record<string, () => Promise<void>>> = {
  'deployed while blocked': () => replaceDuring('dump', 'SIGTERM'),
  'deployed during a run': () => replaceDuring('invoices', 'SIGTERM'),
  'killed while blocked': () => replaceDuring('dump', 'SIGKILL'),
  'deployed without time to finish': () => replaceDuring('invoices', 'SIGINT'),
};

function readLines(): readonly Line[] {
  return readFileSync(log, 'utf8')
    .split('\n')
    .slice(0, -1)
    .map((line) => {
      const [job = '', at = '', token, attempt, what, written, pid] = line.split(' ');
      const numbers = { token: Number(token), attempt: Number(attempt), written: Number(written), pid: Number(pid) };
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

async function causeAll(causes: Readonly<Record<string, () => Promise<void>>>): Promise<void> {
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const [name, cause] of Object.entries(causes)) {
      await cause();
      faults[name] = (faults[name] ?? 0) + 1;
      await sleep(20_000);
    }
  }
  await sleep(40_000); // until the runs that were missed have been made up for
}

const stopAll = () => Promise.all(nodes.map((node) => stop(node, 'SIGTERM')));

async function soakNodes() {
  const every = 'every 10 seconds';
  const jobs = {
    tick: { cron: every, missed: 'all', command: commandOf(3) },
    long: { cron: every, command: commandOf(14) },
  };
  writeFileSync(join(dir, 'jobs.json'), JSON.stringify(jobs));
  for (const node of nodes) start(node);
  await sleep(30_000);
  await causeAll(steps);
  const lines = readLines();
  const tick = judge(lines, 'tick', Date.now() - 30_000);
  const { missed: _, ...long } = judge(lines, 'long', 0); // by its own choice, only the last of several due runs
  await stopAll();
  return { tick, long, isKept: tick.missed + tick.doubled + long.doubled === 0 && tick.runs > 10 && long.runs > 5 };
}

async function soakPrograms() {
  for (const node of nodes) startProgram(node);
  await nextAttempt('dump');
  await causeAll(programSteps);
  const lines = readLines();
  const invoices = judge(lines, 'invoices', Date.now() - 40_000);
  const { missed: _, ...dump } = judge(lines, 'dump', 0);
  await stopAll();
  const endOf = ({ job, at }: Line) => lines.find((line) => line.job === job && line.at === at && line.what === 'end');
  const notFinished = interrupted.finishing.filter((attempt) => endOf(attempt)?.token !== attempt.token).length;
  const notRepeated = interrupted.cutOff.filter((attempt) => endOf(attempt) === undefined).length;
  // No host is frozen here, so not even an attempt with an older token may continue. Only a kill costs a blocking attempt.
  const wrong = [
    invoices.missed,
    invoices.doubled,
    invoices.refused,
    dump.doubled,
    dump.refused,
    notFinished,
    notRepeated,
  ];
  const isKept = wrong.every((count) => count === 0) && dump.takeOvers === Number(values.rounds) && dump.runs > 2;
  return { invoices, dump, notFinished, notRepeated, isKept };
}

process.on('exit', () => {
  for (const child of running.values()) child.kill('SIGKILL');
});
writeFileSync(log, '');
const ofNodes = values.part === 'programs' ? undefined : await soakNodes();
const ofPrograms = values.part === 'nodes' ? undefined : await soakPrograms();
const isKept = ofNodes?.isKept !== false && ofPrograms?.isKept !== false;
process.stdout.write(
  `${JSON.stringify({ faults, ...ofNodes, ...ofPrograms, isKept, dir: isKept ? undefined : dir })}\n`,
);
if (isKept) rmSync(dir, { recursive: true, force: true, maxRetries: 3 });
process.exitCode = isKept ? 0 : 8;
