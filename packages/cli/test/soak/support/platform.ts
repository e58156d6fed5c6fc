// Runs real nodes as a platform does: each new node has a new name, new ports and an empty disk.
import { execFile, type ChildProcess } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { nodeStart, startProcess, stopProcess, untilReady } from '@grp/testkit/soak-processes';

const grp = [...process.execArgv, fileURLToPath(new URL('../../../bin/dev.ts', import.meta.url))];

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
  /** Gets the path of the log of a killed node, before that node starts again. */
  readonly onKilled?: (log: string) => void;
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
    const args = nodeStart({
      name,
      role: this.#options.role,
      bind: `127.0.0.1:${port}`,
      join: seeds.join(',') || undefined,
      'data-dir': join(this.dir, name),
    });
    const own = this.#options.execArgv?.(name);
    const command = [process.execPath, ...(own ?? []), ...grp, ...args, ...this.#options.flags(this.dir)];
    host.child = startProcess(command, { log: join(this.dir, `${name}.log`), hasChannel: own !== undefined });
    await this.untilReady(host);
    this.hosts.push(host);
  }

  async untilReady(host: Host): Promise<void> {
    await untilReady(host.child, httpOf(host), 300_000);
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
    mustRun(host);
    await stopProcess(host.child, signal);
    if (signal === 'SIGKILL') this.#options.onKilled?.(join(this.dir, `${host.name}.log`));
  }

  /** Stops a node and deletes its disk. Files need longer than a stop allows, so they retire first. */
  async remove(host: Host): Promise<void> {
    if (this.#options.role === 'dfs') {
      await promisify(execFile)(process.execPath, [
        ...grp,
        'node',
        'retire',
        '--node',
        httpOf(host),
        '--timeout',
        '10m',
      ]);
    }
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
