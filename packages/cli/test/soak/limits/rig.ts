// The nodes of a part, and what each part asserts: that they keep serving, and that they refuse quickly.
import assert from 'node:assert/strict';
import { execFile, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { nodeStart, startProcess, untilReady } from '@grp/testkit/soak-processes';
import { freeBasePorts } from '../../../src/commands/cluster/up.ts';
import type { Usage } from '../support/usage.ts';

/** A response that takes longer is not quick. It leaves room for other programs on the machine. */
const quickMs = 5_000;

const portOffsets = { swim: 0, web: 2, s3: 3, chat: 5, dfs: 6, http: 7, etcd: 8 };
const fileOf = (path: string): string => fileURLToPath(new URL(path, import.meta.url));
const fromSources = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning'];
const grp = fileOf('../../../bin/dev.ts');

interface ClusterPlan {
  readonly role: 'kv' | 'dfs' | 'chat';
  /** Default: 3. */
  readonly size?: number;
  /** The first node serves the chat's web page. */
  readonly hasPage?: boolean;
  /** The config file. */
  readonly config?: object;
  /** Gives the words before the command of a node. */
  readonly wrapper?: (dataDir: string) => readonly string[];
  /** Leaves out the timer that finds pauses, because it takes CPU time. */
  readonly isQuiet?: boolean;
}

export interface RunningNode {
  readonly child: ChildProcess;
  readonly dataDir: string;
  readonly ports: Readonly<Record<keyof typeof portOffsets, number>>;
}

export interface Cluster {
  readonly nodes: readonly [RunningNode, ...RunningNode[]];
  /** Of one port of each node. */
  addresses(port: keyof typeof portOffsets): string[];
  /** Runs a command with `--json`, and gives its document. */
  grp<Document>(...words: readonly string[]): Promise<Document>;
}

/** What the parts share. Everything that a part starts ends with it, except a cluster from `shared`. */
export class Rig {
  /** What has gone wrong in all parts so far. */
  readonly problems: string[] = [];
  readonly #root: string;
  readonly #children = new Set<ChildProcess>();
  #name = '';
  #notes: Record<string, unknown> = {};
  #endings: (() => unknown)[] = [];
  #running: { readonly cluster: Cluster; readonly sharedRole?: string } | undefined;

  constructor(root: string) {
    this.#root = root;
    process.on('exit', () => this.#children.forEach((child) => child.kill('SIGKILL')));
  }

  /** Gives the record that `note` fills. */
  begin(name: string): Readonly<Record<string, unknown>> {
    this.#name = name;
    return (this.#notes = {});
  }

  async end(isOk: boolean): Promise<void> {
    for (const ending of this.#endings.splice(0).toReversed()) await (async () => ending())().catch(() => {});
    if (!isOk || this.#running?.sharedRole === undefined) await this.close();
  }

  /** Ends all processes, and deletes the data of the nodes, which can be many gigabytes. Their logs stay. */
  async close(): Promise<void> {
    const ended = Array.from(this.#children, (child) => once(child, 'exit'));
    for (const child of this.#children) child.kill('SIGKILL');
    await Promise.all(ended);
    for (const { dataDir } of this.#running?.cluster.nodes ?? []) rmSync(dataDir, { recursive: true, force: true });
    this.#running = undefined;
  }

  /** Notes a problem of the part. */
  fail(problem: string): void {
    this.problems.push(`${this.#name}: ${problem}`);
  }

  /** Calls the function at the end of the part. */
  defer(ending: () => unknown): void {
    this.#endings.push(ending);
  }

  /** Adds measured figures to the result of the part. */
  note(figures: object): void {
    Object.assign(this.#notes, figures);
  }

  /** A path in the directory of the part. */
  path(name: string): string {
    const folder = join(this.#root, this.#name.replace('/', '-'));
    mkdirSync(folder, { recursive: true });
    return join(folder, name);
  }

  /** Three nodes with default settings, which the next parts use, too. For parts that leave little behind. */
  async shared(role: ClusterPlan['role']): Promise<Cluster> {
    if (this.#running?.sharedRole !== role) this.#running = { cluster: await this.fresh({ role }), sharedRole: role };
    return this.#running.cluster;
  }

  /** Replaces the running nodes by new ones, and waits until they are ready. */
  async fresh(plan: ClusterPlan): Promise<Cluster> {
    await this.close();
    const bases = await freeBasePorts('127.0.0.1', plan.size ?? 3, 10);
    const nodes = bases.map((base) => this.#startNode(plan, base, bases)) as [RunningNode, ...RunningNode[]];
    const addresses: Cluster['addresses'] = (port) => nodes.map(({ ports }) => `127.0.0.1:${ports[port]}`);
    const cluster: Cluster = {
      nodes,
      addresses,
      async grp<Document>(...words: readonly string[]) {
        const args = [...fromSources, grp, ...words, '--json', '--node', addresses('http').join(',')];
        const { stdout } = await promisify(execFile)(process.execPath, args, { maxBuffer: 2 ** 29 });
        return JSON.parse(stdout) as Document;
      },
    };
    this.#running = { cluster };

    for (const { child, ports } of nodes) await untilReady(child, `http://127.0.0.1:${ports.http}`, 120_000);
    // The next report has the pauses of the start, which delay nobody.
    if (plan.isQuiet !== true) await Promise.all(nodes.map(({ child }) => once(child, 'message')));
    for (const { child } of nodes) {
      child.on('message', (ms) => typeof ms === 'number' && this.#noteLongest('pauseMs', ms));
    }
    return cluster;
  }

  #startNode(plan: ClusterPlan, base: number, bases: readonly number[]): RunningNode {
    const name = `n${bases.indexOf(base) + 1}`;
    const offsets = Object.entries(portOffsets).map(([port, offset]) => [port, base + offset]);
    const ports = Object.fromEntries(offsets) as RunningNode['ports'];
    const [dataDir, config] = [this.path(name), this.path('config.json')];
    writeFileSync(config, JSON.stringify(plan.config ?? {}));
    mkdirSync(dataDir, { recursive: true, mode: 0o700 });

    const at = (port: number): string => `127.0.0.1:${port}`;
    const flags = {
      name,
      role: plan.role,
      bind: at(base),
      'data-dir': dataDir,
      config,
      ...(bases.length > 1 && { join: bases.map(at).join(','), expect: bases.length }),
      ...(plan.role === 'dfs' && { s3: at(ports.s3) }),
      ...(plan.hasPage === true && base === bases[0] && { web: at(ports.web) }),
    };
    const probe = fileOf(plan.isQuiet === true ? '../support/usage.ts' : '../support/pauses.ts');
    const child = this.spawn(name, ['--import', probe, grp, ...nodeStart(flags)], plan.wrapper?.(dataDir));
    return { child, dataDir, ports };
  }

  /** Starts Node.js with a channel for messages. Its output goes into `NAME.log`. */
  spawn(name: string, args: readonly string[], wrapper: readonly string[] = []): ChildProcess {
    const command = [...wrapper, process.execPath, ...fromSources, ...args];
    const child = startProcess(command, { log: this.path(`${name}.log`), hasChannel: true });
    this.#children.add(child);
    return child.once('exit', () => this.#children.delete(child));
  }

  /** Asserts that each node is ready and gives its metrics, and that a small write succeeds, all quickly. */
  async serves(write: () => Promise<unknown>): Promise<void> {
    for (const address of this.#running?.cluster.addresses('http') ?? []) {
      for (const path of ['/readyz', '/metrics']) {
        await this.#quickly('servedMs', path, async () => {
          const response = await fetch(`http://${address}${path}`);
          const text = await response.text();
          assert.equal(response.status, 200, `${path}: ${text.slice(0, 500)}`);
        });
      }
    }
    await this.#quickly('servedMs', 'a small write', write);
  }

  /** Asserts that a call fails quickly, and that the code, message and hint of its error match all patterns. */
  async refuses(call: () => unknown, ...patterns: readonly [RegExp, ...RegExp[]]): Promise<void> {
    const error = await this.#quickly('refusedMs', `the refusal ${patterns[0]}`, () => catchError(call));
    assert.ok(error !== undefined, `there is no refusal ${patterns[0]}`);
    const text = [error.code, error.message, error.hint].join(' ');
    // A wrong text spoils no later step, so the part continues.
    for (const pattern of patterns) if (!pattern.test(text)) this.fail(`a refusal lacks ${pattern}: ${text}`);
  }

  async #quickly<Result>(note: string, what: string, call: () => Promise<Result>): Promise<Result> {
    const [from, over] = [performance.now(), new AbortController()];
    const late = sleep(quickMs, undefined, over).then(() => assert.fail(`${what} takes more than ${quickMs} ms`));
    const result = await Promise.race([call(), late]).finally(() => over.abort());
    this.#noteLongest(note, performance.now() - from);
    return result;
  }

  #noteLongest(name: string, ms: number): void {
    this.#notes[name] = Math.max(Number(this.#notes[name] ?? 0), Math.round(ms));
  }
}

type Refusal = Error & { readonly code?: string; readonly hint?: string };

/** Undefined: the call has succeeded. */
export async function catchError(call: () => unknown): Promise<Refusal | undefined> {
  try {
    await call();
    return undefined;
  } catch (cause) {
    return cause as Refusal;
  }
}

/** Calls the function for each number from `from` to `to` - 1, with up to `atOnce` calls at a time. */
export async function forEach(
  [from, to]: readonly [number, number],
  atOnce: number,
  call: (index: number) => Promise<unknown>,
): Promise<void> {
  let next = from;
  const work = async (): Promise<void> => {
    while (next < to) await call(next++);
  };
  await Promise.all(Array.from({ length: atOnce }, work)).finally(() => (next = to));
}

/** The CPU time of this process and of quiet nodes, until now. */
export async function readCpuMs({ nodes }: Cluster): Promise<number> {
  const { user, system } = process.cpuUsage();
  const asked = nodes.map(async ({ child }) => {
    child.send('usage');
    return ((await once(child, 'message')) as [Usage])[0].cpuMs;
  });
  return (await Promise.all(asked)).reduce((sum, ms) => sum + ms, (user + system) / 1_000);
}
