// What the benchmarks share: processes that are measured, load from many clients, etcd beside grp, and reports.
import { fork, spawn, type ChildProcess } from 'node:child_process';
import { on } from 'node:events';
import { closeSync, createWriteStream, fdatasyncSync, mkdtempSync, openSync, rmSync, writeSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { parseArgs } from 'node:util';
// @boundaries-ignore the installed command has one benchmark, and all calculate alike
import { cpuSecondsOf, load, machineOf, percentile, round } from '../../cli/src/bench-swim/figures.ts';

export { cpuSecondsOf, load, machineOf, percentile, round };

const answerTimeoutMs = 60_000;

/** A process that runs a script of a benchmark with a plan. Both sides send messages that have a `type`. */
export class BenchProcess<Answers extends object> {
  readonly #child: ChildProcess;

  constructor(script: URL, plan: object) {
    // The whole text of a failing process is wanted; what it says otherwise is not.
    this.#child = fork(script, [JSON.stringify(plan)], {
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    });
    this.#child.setMaxListeners(0);
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  tell(type: string): void {
    if (this.#child.connected) this.#child.send({ type });
  }

  ask<Type extends keyof Answers & string>(type: Type): Promise<Answers[Type]> {
    const answer = this.answer(type);
    this.tell(type);
    return answer;
  }

  /** The next message of this type. */
  async answer<Type extends keyof Answers & string>(type: Type): Promise<Answers[Type]> {
    const signal = AbortSignal.timeout(answerTimeoutMs);
    for await (const [message] of on(this.#child, 'message', { signal, close: ['exit'] }))
      if ((message as { readonly type: string }).type === type) return message as Answers[Type];
    throw new Error(`a process did not answer "${type}"`);
  }

  /** As a power cut would. */
  kill(): Promise<void> {
    return over(this.#child, () => this.#child.kill('SIGKILL'));
  }

  /** In good order, so that a profiler writes its file, or by force. */
  end(): Promise<void> {
    return over(this.#child, () => this.tell('end'));
  }
}

/** Ends a process, after three seconds by force. */
export async function over(child: ChildProcess, end: () => void): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  await new Promise<void>((resolve) => {
    const force = setTimeout(() => child.kill('SIGKILL'), 3_000);
    child.once('exit', () => {
      clearTimeout(force);
      resolve();
    });
    end();
  });
}

const commandLine = fileURLToPath(new URL('../../cli/bin/dev.ts', import.meta.url));

/** Starts whole nodes of the command line with these arguments, as they really run. Each has a log in the folder. */
export function startNodes(folder: string, nodes: readonly (readonly string[])[]) {
  const children = nodes.map((own, index) => {
    const args = [...process.execArgv, commandLine, 'node', 'start', ...own];
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] });
    const log = createWriteStream(join(folder, `node-${index + 1}.log`));
    child.stdout.pipe(log);
    child.stderr.pipe(log);
    return child;
  });
  const stop = async (): Promise<void> =>
    void (await Promise.all(children.map((child) => over(child, () => child.kill('SIGTERM')))));
  return { pids: children.flatMap(({ pid }) => pid ?? []), stop };
}

/** Writes once, then calls back. */
export type LoadWrite = (done: (isOk: boolean) => void) => void;

interface LoadFigures {
  readonly writes: number;
  readonly failures: number;
  readonly seconds: number;
  /** Processor time in µs. */
  readonly cpuUs: number;
  /** µs, all or a sample. */
  readonly latencies: readonly number[];
}

const latenciesMax = 20_000;
const pauseAfterFailureMs = 5;

/** The share of the load that one process has. */
export interface LoadShare {
  readonly clients: number;
  readonly connections: number;
  readonly valueBytes: number;
  readonly warmUpMs: number;
  readonly measureMs: number;
}

/**
 * Many clients in this process, each of them one write after the other, for a while. It tells `measureLoad` when it
 * measures, and then what it has measured; the process ends.
 */
export async function runLoad(writes: readonly LoadWrite[], { warmUpMs, measureMs }: LoadShare): Promise<void> {
  let [count, failures, isMeasuring, isOver] = [0, 0, false, false];
  const latencies: number[] = [];
  const oneIn = Math.max(1, Math.round(writes.length / 8));
  for (const [index, write] of writes.entries()) {
    const isTimed = index % oneIn === 0;
    let from = 0;
    const next = (): void => {
      if (isTimed) from = performance.now();
      write(answered);
    };
    const answered = (isOk: boolean): void => {
      if (isOver) return;
      if (isMeasuring) {
        if (isOk) count++;
        else failures++;
        if (isTimed && isOk && latencies.length < latenciesMax) latencies.push((performance.now() - from) * 1_000);
      }
      if (isOk) next();
      else setTimeout(next, pauseAfterFailureMs);
    };
    next();
  }
  await pause(warmUpMs);
  isMeasuring = true;
  const [from, cpu] = [performance.now(), process.cpuUsage()];
  process.send?.({ type: 'measuring' });
  await pause(measureMs);
  isOver = true;
  const seconds = (performance.now() - from) / 1_000;
  const { user, system } = process.cpuUsage(cpu);
  const figures: LoadFigures = { writes: count, failures, seconds, cpuUs: user + system, latencies };
  process.send?.({ type: 'figures', ...figures }, () => process.exit(0));
}

export type CellFigures = Awaited<ReturnType<typeof measureLoad>>;

/** Runs a script that ends in `runLoad`, in one or two processes; its first argument is the plan. */
export async function measureLoad(
  script: string | URL,
  plan: { readonly clients: number; readonly [key: string]: unknown },
  pids: readonly number[],
) {
  const processes = plan.clients >= 256 ? 2 : 1;
  const clients = plan.clients / processes;
  const connections = connectionsFor(plan.clients) / processes;
  const file = new URL(script, 'file:');
  const loads = Array.from(
    { length: processes },
    () => new BenchProcess<{ measuring: object; figures: LoadFigures }>(file, { ...plan, clients, connections }),
  );
  const figures = loads.map((load) => load.answer('figures'));
  await Promise.all(loads.map((load) => load.answer('measuring')));
  const before = cpuSecondsOf(pids);
  const at = performance.now();
  const all = await Promise.all(figures);
  const seconds = (performance.now() - at) / 1_000;
  const cpuSeconds = cpuSecondsOf(pids) - before;
  const latencies = all.flatMap((one) => one.latencies);
  const writesPerSecond = all.reduce((total, one) => total + one.writes / one.seconds, 0);
  return {
    writesPerSecond: Math.round(writesPerSecond),
    failures: all.reduce((total, one) => total + one.failures, 0),
    p50Ms: round(percentile(latencies, 0.5) / 1_000, 2),
    p99Ms: round(percentile(latencies, 0.99) / 1_000, 2),
    // µs of processor time of all servers together.
    serverUsPerWrite: Math.round((cpuSeconds / seconds / writesPerSecond) * 1e6),
    clientUsPerWrite: Math.round(all.reduce((total, one) => total + one.cpuUs / one.seconds, 0) / writesPerSecond),
  };
}

// As etcd's own benchmark is run: more clients share a connection when there are many.
function connectionsFor(clients: number): number {
  if (clients >= 1_000) return 32;
  if (clients >= 256) return 16;
  if (clients >= 64) return 8;
  return clients >= 16 ? 4 : 1;
}

export interface WriteRow extends CellFigures {
  readonly servers: number;
  readonly clients: number;
  readonly over: string;
  /** Writes per second divided by etcd's in the same cell. */
  readonly ratio: number | undefined;
}

/** The options of benchmarks that write beside etcd. */
export const writeOptions = {
  full: { type: 'boolean', default: false },
  json: { type: 'boolean', default: false },
  sizes: { type: 'string' },
  clients: { type: 'string' },
  seconds: { type: 'string', default: '2' },
  turns: { type: 'string' },
  dir: { type: 'string', default: tmpdir() },
} as const;

type WritePlan = ReturnType<typeof writePlanOf>;

export function writePlanOf(values: ReturnType<typeof parseArgs<{ options: typeof writeOptions }>>['values']) {
  const { full, sizes = full ? '3,5' : '3', clients = full ? '1,16,64,256,1000' : '1,64,1000' } = values;
  return {
    sizes: sizes.split(',').map(Number),
    clients: clients.split(',').map(Number),
    seconds: Number(values.seconds),
    turns: Number(values.turns ?? (full ? 3 : 1)),
  };
}

/** Each number of clients over each way in, in turns, so that what else the machine does hits all of them. */
export async function measureInTurns(
  { clients: counts, turns, seconds }: WritePlan,
  servers: number,
  ways: Readonly<Record<string, (clients: number, measureMs: number) => Promise<CellFigures>>>,
): Promise<readonly WriteRow[]> {
  const rows: WriteRow[] = [];
  // Compilers and caches are warm in a server that has run for a minute, and that is what is asked for.
  for (const measure of Object.values(ways)) await measure(64, 2_000);
  for (const clients of counts) {
    const found = Object.keys(ways).map((over) => ({ over, cells: [] as CellFigures[] }));
    for (let turn = 0; turn < turns; turn++)
      for (const { over, cells } of found) cells.push((await ways[over]?.(clients, seconds * 1_000)) as CellFigures);
    const middles = found.map(({ over, cells }) => ({
      over,
      ...(cells.toSorted((a, b) => a.writesPerSecond - b.writesPerSecond)[cells.length >> 1] as CellFigures),
    }));
    const etcd = middles.find(({ over }) => over === 'etcd')?.writesPerSecond;
    for (const { over, ...figures } of middles)
      rows.push({ servers, clients, over, ...figures, ratio: etcd && round(figures.writesPerSecond / etcd, 2) });
  }
  return rows;
}

/** What one member of a group has received and used. */
export interface MemberFigures {
  readonly deliveries: number;
  readonly seconds: number;
  readonly cpuSeconds: number;
}

/** What every member delivered, in a second and in a second of processor time of all members together. */
export function ratesOf(members: readonly MemberFigures[]) {
  const rate = Math.min(...members.map(({ deliveries, seconds }) => deliveries / seconds));
  const cores = members.reduce((sum, { cpuSeconds, seconds }) => sum + cpuSeconds / seconds, 0);
  return { perSecond: Math.round(rate), perCpuSecond: Math.round(rate / cores), cores: round(cores, 2) };
}

/** A figure with a limit. */
export interface Promised {
  readonly promise: string;
  readonly wanted: number;
  readonly found: number;
  readonly kept: boolean;
}

/** What was not measured is left out. */
export function atLeast(promise: string, wanted: number, found: number | undefined): readonly Promised[] {
  return found === undefined ? [] : [{ promise, wanted, found, kept: found >= wanted }];
}

export function atMost(promise: string, wanted: number, found: number | undefined): readonly Promised[] {
  return found === undefined ? [] : [{ promise, wanted, found, kept: found <= wanted }];
}

/**
 * Measures in a folder of its own, and prints the figures as tables or as one JSON document. The exit code is 8 when a
 * promise was not kept.
 */
export async function report(
  { name, isJson, dir, plan }: { readonly name: string; isJson: boolean; readonly dir: string; readonly plan: object },
  /** Returns tables of rows, or single rows. */
  measure: (folder: string) => Promise<{ readonly promises: readonly Promised[]; readonly [figures: string]: unknown }>,
): Promise<void> {
  const folder = mkdtempSync(join(dir, `grp-bench-${name}-`));
  try {
    const [loadBefore, syncsBefore] = [load(), syncsPerSecond(folder)];
    const measured = await measure(folder);
    const ok = measured.promises.every(({ kept }) => kept);
    const machine = { ...machineOf(loadBefore), syncsPerSecond: [syncsBefore, syncsPerSecond(folder)] };
    if (isJson) console.log(JSON.stringify({ schema: `grp.bench.${name}/1`, ok, machine, plan, ...measured }));
    else {
      console.log(`${machine.cores} × ${machine.processor}, ${machine.system}, Node ${machine.node}`);
      const syncs = machine.syncsPerSecond.join(', ');
      console.log(
        `load ${loadBefore} before, ${machine.loadAfter} after; the bare disk syncs 4 KiB ${syncs} times a second`,
      );
      for (const rows of Object.values(measured)) {
        const table = Array.isArray(rows) ? rows : rows === undefined ? [] : [rows];
        if (table.length > 0) console.table(table);
      }
    }
    process.exitCode = ok ? 0 : 8;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** What the disk itself gives: 4 KiB written over zeros and synced, again and again, for a while. */
export function syncsPerSecond(folder: string, forMs = 500): number {
  const descriptor = openSync(join(folder, 'disk'), 'w+');
  const page = new Uint8Array(4_096);
  for (let at = 0; at < 2_048; at++) writeSync(descriptor, page, 0, page.length, at * page.length);
  fdatasyncSync(descriptor);
  const from = performance.now();
  let count = 0;
  for (; performance.now() - from < forMs; count++) {
    writeSync(descriptor, page, 0, page.length, (count % 2_048) * page.length);
    fdatasyncSync(descriptor);
  }
  closeSync(descriptor);
  return Math.round((count * 1_000) / (performance.now() - from));
}

export async function freePorts(count: number): Promise<readonly number[]> {
  const servers = Array.from({ length: count }, () => createServer());
  await Promise.all(servers.map((server) => new Promise<void>((done) => void server.listen(0, '127.0.0.1', done))));
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  return ports;
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Asks again until there is an answer. */
export async function until<Value>(
  what: string,
  seconds: number,
  look: () => Promise<Value | undefined>,
): Promise<Value> {
  for (const deadline = performance.now() + seconds * 1_000; performance.now() < deadline; await pause(20)) {
    const found = await look();
    if (found !== undefined) return found;
  }
  throw new Error(`${what}: not within ${seconds} s`);
}

/** Servers of one group, in processes of their own. They are named by their index. */
export interface Cluster {
  readonly endpoints: readonly string[];
  readonly pids: readonly number[];
  readonly leader: () => Promise<number>;
  readonly kill: (index: number) => Promise<void>;
  readonly restart: (index: number) => Promise<void>;
  readonly stop: () => Promise<void>;
}

/** Debian's etcd with its defaults: every write fsynced, 100 ms heartbeats, 1,000 ms elections. */
export async function startEtcd(size: number, folder: string): Promise<Cluster> {
  const ports = await freePorts(size * 2);
  const all = Array.from({ length: size }, (_, index) => `e${index}=http://127.0.0.1:${ports[size + index]}`).join(',');
  const children: (ChildProcess | undefined)[] = [];
  const endpoints = Array.from({ length: size }, (_, index) => `127.0.0.1:${ports[index]}`);
  const start = (index: number, state: 'new' | 'existing'): void => {
    const [client, peer] = [`http://${endpoints[index]}`, `http://127.0.0.1:${ports[size + index]}`];
    const names = ['--name', `e${index}`, '--data-dir', join(folder, `etcd-${index}`)];
    const clientUrls = ['--listen-client-urls', client, '--advertise-client-urls', client];
    const peerUrls = ['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer];
    const cluster = ['--initial-cluster', all, '--initial-cluster-state', state, '--log-level', 'error'];
    const args = [...names, ...clientUrls, ...peerUrls, ...cluster, '--quota-backend-bytes', '8589934592'];
    children[index] = spawn('etcd', args, { stdio: 'ignore' });
  };
  for (let index = 0; index < size; index++) start(index, 'new');
  const kill = async (index: number): Promise<void> => {
    const child = children[index];
    children[index] = undefined;
    if (child !== undefined) await over(child, () => child.kill('SIGKILL'));
  };
  const leads = async (index: number): Promise<boolean> => {
    try {
      const url = `http://${endpoints[index]}/v3/maintenance/status`;
      const status = (await (await fetch(url, { method: 'POST', body: '{}' })).json()) as {
        readonly header?: { readonly member_id?: string };
        readonly leader?: string;
      };
      return status.leader !== undefined && status.leader === status.header?.member_id;
    } catch {
      return false; // it is not there yet
    }
  };
  const leader = (): Promise<number> =>
    until('a leader of etcd', 20, async () => {
      for (const [index, child] of children.entries()) if (child !== undefined && (await leads(index))) return index;
      return undefined;
    });
  await leader();
  return {
    endpoints,
    get pids() {
      return children.flatMap((child) => child?.pid ?? []);
    },
    leader,
    kill,
    restart: async (index) => start(index, 'existing'),
    stop: async () => void (await Promise.all(endpoints.map((_, index) => kill(index)))),
  };
}
