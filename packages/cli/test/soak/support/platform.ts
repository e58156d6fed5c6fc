// Runs real nodes as a platform does: each new node has a new name, new ports and an empty disk.
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { until } from '@grp/testkit/until';

const grp = [...process.execArgv, fileURLToPath(new URL('../../../bin/dev.ts', import.meta.url))];
const children = new Set<ChildProcess>();

process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL');
});
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => process.exit(1));

export interface Host {
  readonly name: string;
  readonly port: number;
  readonly seeds: readonly string[];
  child?: ChildProcess;
}

export const httpOf = ({ port }: Host): string => `http://127.0.0.1:${port + 7}`;

interface ClusterOptions {
  readonly role: string;
  /** The nodes get the 900 ports from this one on. */
  readonly port: number;
  /** Further flags of `grp node start`. */
  readonly flags: (dir: string) => readonly string[];
  /** Options of Node.js for a node, which then has a channel to this process. */
  readonly execArgv?: (name: string) => readonly string[];
}

/** The platform. It knows of a node only whether it is ready. */
export class Cluster {
  readonly #options: ClusterOptions;
  readonly dir = mkdtempSync(join(tmpdir(), 'grp-platform-'));
  /** The nodes that are ready and not stopping, as a load balancer has them. */
  hosts: Host[] = [];
  startCount = 0;

  constructor(options: ClusterOptions) {
    this.#options = options;
  }

  async start(host: Host): Promise<void> {
    const { name, port, seeds } = host;
    const flags = [
      '--role',
      this.#options.role,
      '--name',
      name,
      '--bind',
      `127.0.0.1:${port}`,
      '--data-dir',
      join(this.dir, name),
    ];
    if (seeds.length > 0) flags.push('--join', seeds.join(','));
    flags.push(...this.#options.flags(this.dir));
    const log = openSync(join(this.dir, `${name}.log`), 'a');
    const own = this.#options.execArgv?.(name);
    host.child = spawn(process.execPath, [...(own ?? []), ...grp, 'node', 'start', ...flags], {
      stdio: own === undefined ? ['ignore', log, log] : ['ignore', log, log, 'ipc'],
    });
    closeSync(log);
    children.add(host.child);
    await this.untilReady(host);
    this.hosts.push(host);
  }

  async untilReady(host: Host): Promise<void> {
    const isReady = async (): Promise<boolean> => {
      mustRun(host);
      return (await fetch(`${httpOf(host)}/readyz`).catch(() => undefined))?.ok === true;
    };
    await until(isReady, `${host.name} is ready`, 300_000);
  }

  seeds(): readonly string[] {
    return this.hosts.map(({ port }) => `127.0.0.1:${port}`);
  }

  async add(): Promise<Host> {
    const number = ++this.startCount;
    const host = { name: `n${number}`, port: this.#options.port + (number % 90) * 10, seeds: this.seeds() };
    await this.start(host);
    return host;
  }

  async end(host: Host, signal: NodeJS.Signals): Promise<void> {
    this.hosts = this.hosts.filter((other) => other !== host);
    const child = host.child as ChildProcess;
    mustRun(host);
    child.kill(signal);
    await once(child, 'exit');
    children.delete(child);
  }

  /** Stops a node and deletes its disk. Files need longer than a stop allows, so they retire first. */
  async remove(host: Host): Promise<void> {
    if (this.#options.role === 'dfs')
      await promisify(execFile)(process.execPath, [
        ...grp,
        'node',
        'retire',
        '--node',
        httpOf(host),
        '--timeout',
        '10m',
      ]);
    await this.end(host, 'SIGTERM');
    // To delete gigabytes can take seconds, and the clients that measure pauses run in this process.
    await rm(join(this.dir, host.name), { recursive: true });
  }

  /** Kills a node in the next moments, and starts it again with its disk. */
  async crash(host: Host): Promise<void> {
    await sleep(randomInt(150));
    await this.end(host, 'SIGKILL');
    await sleep(randomInt(4_000));
    await this.start({ ...host, seeds: this.seeds() });
  }
}

function mustRun({ name, child }: Host): void {
  const end = child?.exitCode ?? child?.signalCode ?? undefined;
  if (end !== undefined) throw new Error(`${name} has ended by itself with ${end}`);
}
