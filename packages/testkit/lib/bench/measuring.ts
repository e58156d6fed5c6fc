// What the benchmarks share: processes that are measured, load from many clients, etcd beside grp, and reports.
import { fork, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { on } from 'node:events';
import { closeSync, createWriteStream, fdatasyncSync, mkdtempSync, openSync, rmSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { parseArgs } from 'node:util';
import { readCpuSeconds, load, machineOf, percentile, round } from '@grp/host/internal';
import { freePorts } from '../free-ports.ts';
import { until } from '../until.ts';
import { figureOf, inTurns, medianTurn, tableText, turnOptions, type Figure, type Turns } from './turns.ts';

export { readCpuSeconds, freePorts, load, machineOf, percentile, round };

const responseTimeoutMs = 60_000;

/** A process that runs a script of a benchmark with a plan. Both sides send messages that have a `type`. */
export class BenchProcess<Responses extends object> {
  readonly #child: ChildProcess;

  constructor(script: URL, plan: object) {
    // The whole text of a failing process is wanted; what it says otherwise is not.
    this.#child = fork(script, [JSON.stringify(plan)], {
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    });
    endingWithUs(this.#child).setMaxListeners(0);
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  send(type: string, fields: object = {}): void {
    if (this.#child.connected) this.#child.send({ type, ...fields });
  }

  ask<Type extends keyof Responses & string>(type: Type, fields?: object): Promise<Responses[Type]> {
    const response = this.response(type);
    this.send(type, fields);
    return response;
  }

  /** The next message of this type. */
  async response<Type extends keyof Responses & string>(type: Type): Promise<Responses[Type]> {
    if (!this.#child.connected) throw new Error(`a process ended before it was asked for "${type}"`);
    const signal = AbortSignal.timeout(responseTimeoutMs);
    for await (const [message] of on(this.#child, 'message', { signal, close: ['exit'] })) {
      if ((message as { readonly type: string }).type === type) return message as Responses[Type];
    }
    throw new Error(`a process did not answer "${type}"`);
  }

  /** As a power cut would. */
  kill(): Promise<void> {
    return over(this.#child, () => this.#child.kill('SIGKILL'));
  }

  /** In good order, so that a profiler writes its file, or by force. */
  end(): Promise<void> {
    return over(this.#child, () => this.send('end'));
  }
}

/** The other side of a `BenchProcess`: says that it is ready, and responds to each message with the function of its type. */
export function respondWith(responses: Readonly<Record<string, (fields: never) => object | Promise<object>>>): void {
  const respond = async ({ type, ...fields }: { readonly type: string }): Promise<void> => {
    if (type === 'end') process.exit(0); // a profiler writes its file then
    const of = responses[type];
    if (of === undefined) throw new Error(`this process cannot answer "${type}"`);
    const result = await of(fields as never);
    process.send?.({ ...result, type });
  };
  process.on('message', (message: { readonly type: string }) => void respond(message));
  process.on('disconnect', () => process.exit(0));
  process.send?.({ type: 'ready' });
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

/** Kills a server when this process exits, also after an error or a signal. */
export function endingWithUs<Child extends ChildProcess>(child: Child): Child {
  const kill = (): void => void child.kill('SIGKILL');
  process.setMaxListeners(0).prependOnceListener('exit', kill);
  return child.once('exit', () => process.off('exit', kill));
}

const commandLine = fileURLToPath(new URL('../../../cli/bin/dev.ts', import.meta.url));

/** Starts whole nodes of the command line with these arguments, as they really run. Each has a log in the directory. */
export function startNodes(folder: string, nodes: readonly (readonly string[])[]) {
  const children = nodes.map((own, index) => {
    const args = [...process.execArgv, commandLine, 'node', 'start', ...own];
    const child = endingWithUs(spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] }));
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
  /** CPU time in µs. */
  readonly cpuUs: number;
  /** µs, of all clients or of some. */
  readonly latencies: readonly number[];
}

const pauseAfterFailureMs = 5;

/** The share of the load that one process has. */
export interface LoadShare {
  readonly clients: number;
  readonly connections: number;
  readonly valueBytes: number;
}

/** Many clients in this process. They run a turn whenever `openLoad` asks for one, until it ends the process. */
export async function runLoad(writes: readonly LoadWrite[]): Promise<void> {
  process.on('disconnect', () => process.exit(0));
  process.send?.({ type: 'ready' });
  for await (const [{ type, forMs }] of on(process, 'message') as AsyncIterable<[{ type: string; forMs: number }]>) {
    if (type !== 'turn') process.exit(0);
    process.send?.({ type, ...(await runTurn(writes, forMs)) });
  }
}

/** Each client writes again when it has a response. The turn ends with the last response, so it leaves no work behind. */
async function runTurn(writes: readonly LoadWrite[], forMs: number): Promise<LoadFigures> {
  let [count, failures, isOver] = [0, 0, false];
  const latencies: number[] = [];
  const oneIn = Math.max(1, Math.round(writes.length / 8));
  const runClient = (write: LoadWrite, isTimed: boolean, onEnd: () => void): void => {
    let from = 0;
    const next = (): void => {
      if (isTimed) from = performance.now();
      write(settle);
    };
    const settle = (isOk: boolean): void => {
      if (isOk) count++;
      else failures++;
      if (isTimed && isOk) latencies.push((performance.now() - from) * 1_000);
      if (isOver) onEnd();
      else if (isOk) next();
      else setTimeout(next, pauseAfterFailureMs);
    };
    next();
  };
  const [startedAt, cpu] = [performance.now(), process.cpuUsage()];
  setTimeout(() => (isOver = true), forMs);
  await Promise.all(
    writes.map((write, index) => new Promise<void>((end) => runClient(write, index % oneIn === 0, end))),
  );
  const seconds = (performance.now() - startedAt) / 1_000;
  const { user, system } = process.cpuUsage(cpu);
  return { writes: count, failures, seconds, cpuUs: user + system, latencies };
}

/** Clients of one system. */
export interface Load {
  /** It ends in `runLoad`, and its first argument is the plan. */
  readonly script: string | URL;
  readonly plan: { readonly clients: number; readonly [key: string]: unknown };
  /** The servers, whose CPU time is measured. */
  readonly pids: readonly number[];
}

export type CellFigures = ReturnType<typeof cellFiguresOf>;

/** Starts the clients in one or two processes. These stay, with their connections and compiled code, from turn to turn. */
export async function openLoad({ script, plan, pids }: Load) {
  const count = plan.clients >= 256 ? 2 : 1;
  const share = { ...plan, clients: plan.clients / count, connections: connectionsFor(plan.clients) / count };
  const processes = Array.from(
    { length: count },
    () => new BenchProcess<{ ready: object; turn: LoadFigures }>(new URL(script, 'file:'), share),
  );
  await Promise.all(processes.map((one) => one.response('ready')));
  return {
    async turn(forMs: number): Promise<CellFigures> {
      const before = readCpuSeconds(pids);
      const all = await Promise.all(processes.map((one) => one.ask('turn', { forMs })));
      return cellFiguresOf(all, readCpuSeconds(pids) - before);
    },
    end: async (): Promise<void> => void (await Promise.all(processes.map((one) => one.end()))),
  };
}

function cellFiguresOf(all: readonly LoadFigures[], serverCpuSeconds: number) {
  const total = (field: 'writes' | 'failures' | 'cpuUs'): number => all.reduce((sum, one) => sum + one[field], 0);
  const latencies = all.flatMap((one) => one.latencies);
  const writes = total('writes');
  return {
    writesPerSecond: Math.round(writes / Math.max(...all.map(({ seconds }) => seconds))),
    failures: total('failures'),
    p50Ms: round(percentile(latencies, 0.5) / 1_000, 3),
    p99Ms: round(percentile(latencies, 0.99) / 1_000, 3),
    // µs of CPU time of all servers together.
    serverUsPerWrite: Math.round((serverCpuSeconds / writes) * 1e6),
    clientUsPerWrite: Math.round(total('cpuUs') / writes),
  };
}

/** One turn of new clients, after a turn that is not measured. */
export async function measureLoad(
  script: Load['script'],
  plan: Load['plan'] & { readonly warmUpMs: number; readonly measureMs: number },
  pids: readonly number[],
): Promise<CellFigures> {
  const clients = await openLoad({ script, plan, pids });
  try {
    await clients.turn(plan.warmUpMs);
    return await clients.turn(plan.measureMs);
  } finally {
    await clients.end();
  }
}

/** The clients of each system, by its name. Undefined: this system is not measured. */
export type Loads = Readonly<Record<string, Load | undefined>>;

/** Measures the clients of several systems in turns, after a turn of each that is not measured. */
export async function measureLoads(
  { turns, seconds }: { readonly turns: number; readonly seconds: number },
  loads: Loads,
): Promise<Turns<CellFigures>> {
  const opened = new Map<string, Awaited<ReturnType<typeof openLoad>>>();
  try {
    for (const [name, one] of Object.entries(loads)) if (one !== undefined) opened.set(name, await openLoad(one));
    const sides = [...opened].map(([name, clients]) => {
      const turn = async (): Promise<CellFigures> => {
        const figures = await clients.turn(seconds * 1_000);
        if (figures.failures > 0) process.stderr.write(`Fault: ${figures.failures} requests to ${name} failed\n`);
        return figures;
      };
      return [name, turn] as const;
    });
    await inTurns(1, Object.fromEntries(sides));
    return await inTurns(turns, Object.fromEntries(sides));
  } finally {
    await Promise.all([...opened.values()].map((clients) => clients.end()));
  }
}

/**
 * Servers run for weeks. In their first seconds, their logs grow to segments of full size, and V8 compiles their code. Code
 * that runs once for each log entry needs thousands of entries for that, and a single client causes the most entries.
 */
export async function warmUp(loadOf: (clients: number) => Load | Promise<Load>): Promise<void> {
  await measureLoads({ turns: 0, seconds: 3 }, { grp: await loadOf(64) });
  await measureLoads({ turns: 0, seconds: 6 }, { grp: await loadOf(1) });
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
  ...turnOptions,
  full: { type: 'boolean', default: false },
  sizes: { type: 'string' },
  clients: { type: 'string' },
  seconds: { type: 'string', default: '1' },
  dir: { type: 'string', default: tmpdir() },
} as const;

export function writePlanOf(values: ReturnType<typeof parseArgs<{ options: typeof writeOptions }>>['values']) {
  const { full, sizes = full ? '3,5' : '3', clients = full ? '1,16,64,256,1000' : '1,64,1000' } = values;
  return {
    sizes: sizes.split(',').map(Number),
    clients: clients.split(',').map(Number),
    seconds: Number(values.seconds),
    turns: Number(values.turns),
  };
}

/** The median turn of each side. `names` renames sides. */
export function writeRowsOf(
  cell: { readonly servers: number; readonly clients: number },
  turns: Turns<CellFigures>,
  names: Readonly<Record<string, string>>,
): readonly WriteRow[] {
  const middleOf = (cells: readonly CellFigures[]): CellFigures => medianTurn(cells, throughputOf);
  const etcd = turns['etcd'] && middleOf(turns['etcd']).writesPerSecond;
  return Object.entries(turns).map(([side, cells]) => {
    const middle = middleOf(cells);
    return { ...cell, over: names[side] ?? side, ...middle, ratio: etcd && round(middle.writesPerSecond / etcd, 2) };
  });
}

export function throughputOf({ writesPerSecond }: CellFigures): number {
  return writesPerSecond;
}

/** The rows of the table for this number of clients: the latency that one client sees, and the throughput of many. */
export function writeFiguresOf(what: string, clients: number, turns: Turns<CellFigures>): readonly Figure[] {
  const who = `${what}, ${clientsText(clients)}`;
  const latency = (name: string, field: 'p50Ms' | 'p99Ms'): Figure =>
    figureOf({ what: `${who}, ${name}`, unit: 'ms', isLessBetter: true }, turns, (turn) => turn[field]);
  if (clients === 1) return [latency('latency', 'p50Ms')];
  const throughput = figureOf({ what: who, unit: '/s' }, turns, throughputOf);
  return clients === 64 ? [throughput, latency('p99 latency', 'p99Ms')] : [throughput];
}

export function clientsText(clients: number): string {
  return clients === 1 ? '1 client' : `${clients.toLocaleString('en-US')} clients`;
}

export function isInstalled(command: string): boolean {
  return spawnSync(command, ['--version']).status === 0;
}

/** What one member of a group has received and used. */
export interface MemberFigures {
  readonly deliveries: number;
  readonly seconds: number;
  readonly cpuSeconds: number;
}

/** What every member delivered, in a second and in a second of CPU time of all members and their servers. */
export function ratesOf(members: readonly MemberFigures[], serverCores = 0) {
  const rate = Math.min(...members.map(({ deliveries, seconds }) => deliveries / seconds));
  const cores = members.reduce((sum, { cpuSeconds, seconds }) => sum + cpuSeconds / seconds, serverCores);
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

interface ReportOptions {
  readonly name: string;
  /** Of the JSON document's schema. */
  readonly version?: number;
  readonly isJson: boolean;
  readonly dir: string;
  readonly plan: object;
}

/**
 * Measures in a directory of its own, and prints the figures as tables or as one JSON document. The exit code is 8 when a
 * promise was not kept.
 */
export async function report(
  { name, version = 1, isJson, dir, plan }: ReportOptions,
  /** Returns tables of rows, or single rows. */
  measure: (folder: string) => Promise<{
    readonly promises: readonly Promised[];
    readonly table?: readonly Figure[];
    readonly [figures: string]: unknown;
  }>,
): Promise<void> {
  const folder = mkdtempSync(join(dir, `grp-bench-${name}-`));
  process.once('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
  const [loadBefore, syncsBefore] = [load(), syncsPerSecond(folder)];
  const measured = await measure(folder);
  const ok = measured.promises.every(({ kept }) => kept);
  const machine = { ...machineOf(loadBefore), syncsPerSecond: [syncsBefore, syncsPerSecond(folder)] };
  if (isJson) console.log(JSON.stringify({ schema: `grp.bench.${name}/${version}`, ok, machine, plan, ...measured }));
  else {
    console.log(`${machine.cores} × ${machine.processor}, ${machine.system}, Node ${machine.node}`);
    const syncs = machine.syncsPerSecond.join(', ');
    console.log(
      `load ${loadBefore} before, ${machine.loadAfter} after; the bare disk syncs 4 KiB ${syncs} times a second`,
    );
    const { table, ...details } = measured;
    for (const rows of Object.values(details)) {
      const list = Array.isArray(rows) ? rows : rows === undefined ? [] : [rows];
      if (list.length > 0) console.table(list);
    }
    if (table !== undefined) console.log(tableText(table));
  }
  process.exitCode = ok ? 0 : 8;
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

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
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
    children[index] = endingWithUs(spawn('etcd', args, { stdio: 'ignore' }));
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
    until(
      async () => {
        for (const [index, child] of children.entries()) if (child !== undefined && (await leads(index))) return index;
        return undefined;
      },
      'a leader of etcd',
      20_000,
    );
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
