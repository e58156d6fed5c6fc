// The harness that the benchmarks share. Its parts are, in this order:
// - Child processes. A benchmark controls a `BenchProcess` with messages, which the child handles in `respondWith`.
//   `startNodes` runs complete nodes instead.
// - Load generation. `openLoad` forks load generators, each of which runs many clients in `runLoad`. Every client has
//   one request in flight, and sends the next as soon as it has the response.
// - Helpers that turn measurements into table rows (`writeRowsOf`, `writeFiguresOf`) and multicast rates (`ratesOf`).
// - Reporting. `report` runs a benchmark, prints its results and fails if a performance target was missed.
// - Starting and stopping the systems that grp is compared with (`startPeer`, `stoppedWith`).
//
// Some terms are used throughout. A "plan" is the JSON object of parameters that a child process gets as its argument.
// A "side" is one of the systems being compared. A "turn" is one short measurement of one side; the sides alternate, as
// turns.ts explains. A "cell" is one combination of parameters, such as 3 servers and 64 clients. A "figure" is a
// measured value, and a `Figure` is a row of the summary table. In names such as `writeRowsOf`, "write" is a noun: one
// request of a client, which is usually a write to the store.
import { execFile, fork, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { on } from 'node:events';
import { closeSync, createWriteStream, fdatasyncSync, mkdtempSync, openSync, rmSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify, type parseArgs } from 'node:util';
import { causeText } from '@grp/core/internal';
import { readCpuSeconds, load, machineOf, percentile, round } from '@grp/host/internal';
import { freePorts } from '../free-ports.ts';
import type { ClientTls } from './encryption.ts';
import { figureOf, inTurns, medianTurn, tableText, turnOptions, type Figure, type Turns } from './turns.ts';

// `load` returns the machine's load average. It is unrelated to `Load`, which describes the generated traffic.
export { readCpuSeconds, freePorts, load, machineOf, percentile, round };

const responseTimeoutMs = 60_000;

/**
 * A child process that runs a benchmark script with a plan. Parent and child exchange messages that have a `type`, and
 * a response has the same type as its request. `Responses` maps each type to the fields of its response.
 */
export class BenchProcess<Responses extends object> {
  readonly #child: ChildProcess;

  constructor(script: URL, plan: object) {
    // Discard the child's stdout, but pass its stderr through, so that a failure is shown in full.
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

  /** Waits for the next message of this type. Rejects if the process exits first, or after `responseTimeoutMs`. */
  async response<Type extends keyof Responses & string>(type: Type): Promise<Responses[Type]> {
    if (!this.#child.connected) throw new Error(`a process ended before it was asked for "${type}"`);
    const signal = AbortSignal.timeout(responseTimeoutMs);
    for await (const [message] of on(this.#child, 'message', { signal, close: ['exit'] })) {
      if ((message as { readonly type: string }).type === type) return message as Responses[Type];
    }
    throw new Error(`a process did not answer "${type}"`);
  }

  /** Kills the process with SIGKILL, to simulate a crash. */
  kill(): Promise<void> {
    return over(this.#child, () => this.#child.kill('SIGKILL'));
  }

  /**
   * Asks the process to exit, which lets a profiler write its file. Kills it if it has not exited after three seconds.
   */
  end(): Promise<void> {
    return over(this.#child, () => this.send('end'));
  }
}

/**
 * The child's side of a `BenchProcess`. Tells the parent that this process is ready. Then passes each message to the
 * function in `responses` that is named after its type, and sends back the result.
 */
export function respondWith(responses: Readonly<Record<string, (fields: never) => object | Promise<object>>>): void {
  const respond = async ({ type, ...fields }: { readonly type: string }): Promise<void> => {
    if (type === 'end') process.exit(0); // A normal exit lets a profiler write its file.
    const handler = responses[type];
    if (handler === undefined) throw new Error(`this process cannot answer "${type}"`);
    const result = await handler(fields as never);
    process.send?.({ ...result, type });
  };
  process.on('message', (message: { readonly type: string }) => void respond(message));
  process.on('disconnect', () => process.exit(0));
  process.send?.({ type: 'ready' });
}

/**
 * Calls `end` to stop a process, and waits until it has exited. Sends SIGKILL if that takes more than three seconds.
 */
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

/**
 * Arranges for `child` to be killed when this process exits, and returns `child`. This covers uncaught errors, and the
 * signals that `report` turns into an exit.
 */
export function endingWithUs<Child extends ChildProcess>(child: Child): Child {
  const kill = (): void => void child.kill('SIGKILL');
  process.setMaxListeners(0).prependOnceListener('exit', kill);
  return child.once('exit', () => process.off('exit', kill));
}

const commandLine = fileURLToPath(new URL('../../../cli/bin/dev.ts', import.meta.url));

/**
 * Starts complete nodes with `grp node start`, one for each list of arguments. Each node logs to a file in `folder`.
 */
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

/** Runs the `grp` command from the sources, and returns its output. */
export async function runCommand(...args: readonly string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, [...process.execArgv, commandLine, ...args])).stdout;
}

/** One benchmark client. Each call sends one request, and calls `done` with its outcome. */
export type LoadWrite = (done: (isOk: boolean) => void) => void;

/** What one load generator has measured in one turn. */
interface LoadFigures {
  /** The number of successful requests. */
  readonly writes: number;
  readonly failures: number;
  readonly seconds: number;
  /** The CPU time of the load generator itself, in µs. */
  readonly cpuUs: number;
  /** The latencies of successful requests, in µs. If there are many clients, only a sample of them is timed. */
  readonly latencies: readonly number[];
}

const pauseAfterFailureMs = 5;

/** The part of the total load that one load generator produces. */
export interface LoadShare {
  readonly clients: number;
  readonly connections: number;
  readonly valueBytes: number;
  /** Undefined if the servers run without encryption. */
  readonly tls?: ClientTls | undefined;
}

/**
 * The main loop of a load generator, which runs a turn whenever the parent (see `openLoad`) asks for one, and exits on
 * any other message.
 */
export async function runLoad(clients: readonly LoadWrite[]): Promise<void> {
  process.on('disconnect', () => process.exit(0));
  process.send?.({ type: 'ready' });
  for await (const [{ type, forMs }] of on(process, 'message') as AsyncIterable<[{ type: string; forMs: number }]>) {
    if (type !== 'turn') process.exit(0);
    process.send?.({ type, ...(await runTurn(clients, forMs)) });
  }
}

/**
 * Runs all clients for `forMs`. It then waits for the requests that are still in flight, so that they do not take
 * resources from the next turn.
 */
async function runTurn(clients: readonly LoadWrite[], forMs: number): Promise<LoadFigures> {
  let [count, failures, isTimeUp] = [0, 0, false];
  const latencies: number[] = [];
  // Time only about eight clients, to keep the overhead of measuring low.
  const timedEvery = Math.max(1, Math.round(clients.length / 8));
  const runClient = (write: LoadWrite, isTimed: boolean, onEnd: () => void): void => {
    let sentAt = 0;
    const next = (): void => {
      if (isTimed) sentAt = performance.now();
      write(settle);
    };
    const settle = (isOk: boolean): void => {
      if (isOk) count++;
      else failures++;
      if (isTimed && isOk) latencies.push((performance.now() - sentAt) * 1_000);
      if (isTimeUp) onEnd();
      else if (isOk) next();
      else setTimeout(next, pauseAfterFailureMs);
    };
    next();
  };

  const [startedAt, cpu] = [performance.now(), process.cpuUsage()];
  setTimeout(() => (isTimeUp = true), forMs);
  await Promise.all(
    clients.map((write, index) => new Promise<void>((end) => runClient(write, index % timedEvery === 0, end))),
  );
  const seconds = (performance.now() - startedAt) / 1_000;
  const { user, system } = process.cpuUsage(cpu);
  return { writes: count, failures, seconds, cpuUs: user + system, latencies };
}

/** Describes the load to put on one system. */
export interface Load {
  /** The load generator's script. It gets the plan as its first argument, and must call `runLoad`. */
  readonly script: string | URL;
  readonly plan: { readonly clients: number; readonly [key: string]: unknown };
  /** The process ids of the servers, whose CPU time is measured. */
  readonly pids: readonly number[];
}

/** The result of one turn, combined over all load generators. */
export type CellFigures = ReturnType<typeof cellFiguresOf>;

/**
 * Starts the load generators: one process, or two for 256 clients or more. They keep running between turns, so that
 * their connections stay open and their code stays compiled.
 */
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
    // This is the CPU time of all servers together.
    serverUsPerWrite: Math.round((serverCpuSeconds / writes) * 1e6),
    clientUsPerWrite: Math.round(total('cpuUs') / writes),
  };
}

/** Starts a load, warms it up for `warmUpMs`, measures a single turn of `measureMs`, and stops it. */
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

/** The load for each system, by the system's name. A system whose load is undefined is skipped. */
export type Loads = Readonly<Record<string, Load | undefined>>;

/**
 * Measures several systems in alternating turns. Each system first gets one warm-up turn, whose result is discarded.
 */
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
 * Brings new servers into the steady state that they would have in production. During their first seconds, their log
 * segments are still growing to full size and V8 is still compiling their code.
 *
 * Code that runs once per log entry needs thousands of entries before it is optimized. The second phase uses a single
 * client, because its writes cannot be batched and so produce the most entries.
 */
export async function warmUp(loadOf: (clients: number) => Load | Promise<Load>): Promise<void> {
  // With `turns: 0`, only the warm-up turn of `measureLoads` runs.
  await measureLoads({ turns: 0, seconds: 3 }, { grp: await loadOf(64) });
  await measureLoads({ turns: 0, seconds: 6 }, { grp: await loadOf(1) });
}

// Follows the way that etcd's own benchmark is run: the more clients there are, the more of them share a connection.
function connectionsFor(clients: number): number {
  if (clients >= 1_000) return 32;
  if (clients >= 256) return 16;
  if (clients >= 64) return 8;
  return clients >= 16 ? 4 : 1;
}

/** One row of detailed results: the median turn of one side in one cell. */
export interface WriteRow extends CellFigures {
  readonly servers: number;
  readonly clients: number;
  /** The name of the side. */
  readonly over: string;
  /** Writes per second divided by etcd's in the same cell. */
  readonly ratio: number | undefined;
}

/** The command-line options of the benchmarks that compare writes with etcd. */
export const writeOptions = {
  ...turnOptions,
  full: { type: 'boolean', default: false },
  sizes: { type: 'string' },
  clients: { type: 'string' },
  seconds: { type: 'string', default: '1' },
  dir: { type: 'string', default: tmpdir() },
} as const;

/**
 * Converts the parsed `writeOptions` into the parameters of the whole benchmark, from which it builds the plans of its
 * child processes. Each cluster size in `sizes` is combined with each number in `clients` to form a cell.
 */
export function writePlanOf(values: ReturnType<typeof parseArgs<{ options: typeof writeOptions }>>['values']) {
  const { full, sizes = full ? '3,5' : '3', clients = full ? '1,16,64,256,1000' : '1,64,1000' } = values;
  return {
    sizes: sizes.split(',').map(Number),
    clients: clients.split(',').map(Number),
    seconds: Number(values.seconds),
    turns: Number(values.turns),
  };
}

/** Returns one row for each side, from its turn with the median throughput. `names` gives sides other display names. */
export function writeRowsOf(
  cell: { readonly servers: number; readonly clients: number },
  turns: Turns<CellFigures>,
  names: Readonly<Record<string, string>>,
): readonly WriteRow[] {
  const medianOf = (results: readonly CellFigures[]): CellFigures => medianTurn(results, throughputOf);
  const etcd = turns['etcd'] && medianOf(turns['etcd']).writesPerSecond;
  return Object.entries(turns).map(([side, results]) => {
    const median = medianOf(results);
    return { ...cell, over: names[side] ?? side, ...median, ratio: etcd && round(median.writesPerSecond / etcd, 2) };
  });
}

export function throughputOf({ writesPerSecond }: CellFigures): number {
  return writesPerSecond;
}

/**
 * Returns the summary table's rows for one cell: the median latency for a single client, and otherwise the throughput.
 * For 64 clients, it adds the p99 latency.
 */
export function writeFiguresOf(what: string, clients: number, turns: Turns<CellFigures>): readonly Figure[] {
  const who = `${what}, ${clientsText(clients)}`;
  const latency = (name: string, field: 'p50Ms' | 'p99Ms'): Figure =>
    figureOf({ what: `${who}, ${name}`, unit: 'ms', isLessBetter: true }, turns, (turn) => turn[field]);
  if (clients === 1) return [latency('latency', 'p50Ms')];
  const throughput = figureOf({ what: who, unit: '/s' }, turns, throughputOf);
  return clients === 64 ? [throughput, latency('p99 latency', 'p99Ms')] : [throughput];
}

/**
 * Returns the row that shows what encryption costs with 64 clients. `grp` and `etcd` run without encryption, and `keyed`
 * is grp with its key.
 */
export async function measureWithoutKey(
  what: string,
  plan: Parameters<typeof measureLoads>[0],
  { keyed, ...plain }: { readonly grp: Load; readonly etcd: Load | undefined; readonly keyed: Load },
): Promise<Figure> {
  const turns = await measureLoads(plan, { ...plain, 'with a key': keyed });
  return figureOf({ what: `${what}, 64 clients, without a key`, unit: '/s' }, turns, throughputOf);
}

export function clientsText(clients: number): string {
  return clients === 1 ? '1 client' : `${clients.toLocaleString('en-US')} clients`;
}

export function isInstalled(command: string): boolean {
  return spawnSync(command, ['--version']).status === 0;
}

/** How many messages one member of a multicast group has delivered, in how much time and with how much CPU time. */
export interface MemberFigures {
  readonly deliveries: number;
  readonly seconds: number;
  readonly cpuSeconds: number;
}

/**
 * Returns the delivery rate of the slowest member, both per second and per second of CPU time. The CPU time is that of
 * all members, plus `serverCores`, the average number of cores that any separate servers kept busy.
 */
export function ratesOf(members: readonly MemberFigures[], serverCores = 0) {
  const rate = Math.min(...members.map(({ deliveries, seconds }) => deliveries / seconds));
  const cores = members.reduce((sum, { cpuSeconds, seconds }) => sum + cpuSeconds / seconds, serverCores);
  return { perSecond: Math.round(rate), perCpuSecond: Math.round(rate / cores), cores: round(cores, 2) };
}

/** A performance target and its result. The reports call a target a "promise", which is unrelated to `Promise`. */
export interface Promised {
  /** The description of the target. */
  readonly promise: string;
  /** The limit. */
  readonly wanted: number;
  /** The measured value. */
  readonly found: number;
  /** Whether the target was met. */
  readonly kept: boolean;
}

/** Checks a measured value against a lower limit. Returns an empty list if the value was not measured. */
export function atLeast(promise: string, wanted: number, found: number | undefined): readonly Promised[] {
  return found === undefined ? [] : [{ promise, wanted, found, kept: found >= wanted }];
}

/** Like `atLeast`, for an upper limit. */
export function atMost(promise: string, wanted: number, found: number | undefined): readonly Promised[] {
  return found === undefined ? [] : [{ promise, wanted, found, kept: found <= wanted }];
}

interface ReportOptions {
  readonly name: string;
  /** The schema version of the JSON output. Default: 1. */
  readonly version?: number;
  readonly isJson: boolean;
  readonly dir: string;
  readonly plan: object;
}

/**
 * Runs `measure` in a new temporary directory below `dir`, and prints its results as tables or as one JSON document,
 * together with a description of the machine. Sets the exit code to 8 if a performance target was missed.
 */
export async function report(
  { name, version = 1, isJson, dir, plan }: ReportOptions,
  /** Returns the targets and the summary table. Any other field is printed too, and holds a row or a list of rows. */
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

/**
 * Measures the raw speed of the disk: how many times per second it can write and sync 4 KiB. The file is filled with
 * zeros first, so that the measured writes do not have to allocate space.
 */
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

/** A running group of servers, each in its own process. The functions identify a server by its index in `endpoints`. */
export interface Cluster {
  readonly endpoints: readonly string[];
  /** How its gRPC clients connect. Undefined if it runs without encryption. */
  readonly tls: ClientTls | undefined;
  readonly pids: readonly number[];
  readonly leader: () => Promise<number>;
  readonly kill: (index: number) => Promise<void>;
  readonly restart: (index: number) => Promise<void>;
  readonly stop: () => Promise<void>;
}

/**
 * Starts a system that grp is compared with. If that fails, it prints the reason and returns undefined, so that the
 * benchmark loses only that system's cells.
 * @param start adds what it has started to `onFailure`, which is disposed of only if `start` rejects
 */
export async function startPeer<Peer>(
  name: string,
  start: (onFailure: AsyncDisposableStack) => Promise<Peer>,
): Promise<Peer | undefined> {
  const onFailure = new AsyncDisposableStack();
  try {
    return await start(onFailure);
  } catch (cause) {
    process.stderr.write(`${name} is not measured: ${causeText(cause).replaceAll('\n', ' ')}\n`);
    await onFailure.disposeAsync();
    return undefined;
  }
}

/** Stops these servers when `stack` is disposed of, and returns them. They are undefined if a peer has not started. */
export function stoppedWith<Servers extends Pick<Cluster, 'stop'> | undefined>(
  stack: AsyncDisposableStack,
  servers: Servers,
): Servers {
  return stack.adopt(servers, () => servers?.stop());
}
