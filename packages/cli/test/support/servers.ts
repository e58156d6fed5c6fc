import { once } from 'node:events';
import { closeSync, existsSync, openSync } from 'node:fs';
import { request as requestPlain } from 'node:http';
import { request as requestSecure } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { ChildProcess } from 'node:child_process';
import { keyHolderTls, type KeyHolderTls } from '@grp/certificates';
import { stopProcess } from '@grp/testkit/soak-processes';
import { until } from '@grp/testkit/until';
import type { Machines, RunOptions } from './machines.ts';
import type { PageCommand } from './operations-page.ts';

const door = fileURLToPath(new URL('./door.ts', import.meta.url));
const httpPort = '7953';

export interface HttpResponse {
  readonly code: number;
  readonly body: string;
}

/** A node on each host, which is started, ended and asked as an operator does it. */
export class Servers {
  readonly machines: Machines;
  readonly #nodes = new Map<number, ChildProcess>();
  readonly #others: ChildProcess[] = [];
  /** For each node that asks its clients for the cluster key, how to connect with it. */
  readonly #keyHolders = new Map<number, Promise<KeyHolderTls>>();

  constructor(machines: Machines) {
    this.machines = machines;
  }

  /** Lets the programs of this process reach the HTTP API of each node, which listens on loopback. */
  async openDoors(hosts: readonly number[]): Promise<void> {
    for (const host of hosts) this.run(host, `"${process.execPath}" "${door}" "${this.#doorOf(host)}" ${httpPort}`);
    await until(() => hosts.every((host) => existsSync(this.#doorOf(host))), 'the doors are open');
  }

  /** Runs something on a host until `close`. */
  run(host: number, line: string, options: RunOptions = {}): ChildProcess {
    const child = this.machines.run(host, line, options);
    this.#others.push(child);
    return child;
  }

  /** Runs a line of the shell to its end, and gives what it printed. @throws Error the command failed */
  async command(host: number, line: string): Promise<string> {
    const child = this.run(host, `sh -c '${line.replaceAll("'", `'\\''`)}' 2>&1`, {
      stdio: ['ignore', 'pipe', 'inherit'],
      env: { GRP_TIMEOUT: '60s' }, // this machine runs all hosts
    });
    const [said, [code]] = await Promise.all([text(child.stdout as NodeJS.ReadableStream), once(child, 'close')]);
    if (code !== 0) throw new Error(`on ${this.machines.nameOf(host)}, ${line} ended with ${String(code)}: ${said}`);
    return said;
  }

  start(host: number, command: PageCommand, checkout?: string): void {
    const log = openSync(this.logOf(host), 'a');
    const options = { env: command.env, stdio: ['ignore', log, log] as const, checkout };
    this.#nodes.set(host, this.machines.run(host, command.line, { ...options, stdio: ['ignore', log, log] }));
    closeSync(log);

    // Another checkout may be a release that offers no TLS.
    const hasKey =
      checkout === undefined && `${command.line} ${command.env['GRP_KEY_FILE']}`.includes('/etc/grp/cluster.key');
    if (!hasKey) return void this.#keyHolders.delete(host);
    this.#keyHolders.set(host, keyHolderTls(Buffer.from(this.machines.readSecret(host, 'cluster.key'), 'base64')));
  }

  async stop(host: number, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    await stopProcess(this.#nodes.get(host), signal);
  }

  /** Sends a signal that does not end the node. */
  signal(host: number, signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#nodes.get(host)?.kill(signal);
  }

  logOf(host: number): string {
    return join(this.machines.folder, `${this.machines.nameOf(host)}.log`);
  }

  async isReady(host: number): Promise<boolean> {
    return (await this.ask(host, 'GET', '/readyz').catch(() => undefined))?.code === 200;
  }

  /** Asks the HTTP API of a node, with the cluster key if the node has it. */
  async ask(host: number, method: string, path: string, body?: object | string): Promise<HttpResponse> {
    const tls = await this.#keyHolders.get(host);
    const request = tls === undefined ? requestPlain : requestSecure;
    return new Promise((resolve, reject) => {
      const isText = typeof body === 'string';
      const headers = { host: '127.0.0.1', 'content-type': isText ? 'application/octet-stream' : 'application/json' };
      const asked = request(
        { ...tls, socketPath: this.#doorOf(host), method, path, headers, timeout: 3_000 },
        (response) => {
          text(response).then((reply) => resolve({ code: response.statusCode ?? 0, body: reply }), reject);
        },
      );
      asked.on('timeout', () => asked.destroy(new Error('no answer')));
      asked.on('error', reject);
      asked.end(body === undefined || isText ? body : JSON.stringify(body));
    });
  }

  async close(): Promise<void> {
    for (const child of this.#others) child.kill('SIGKILL');
    for (const node of this.#nodes.values()) node.kill('SIGTERM');
    await sleep(2_000);
    for (const node of this.#nodes.values()) node.kill('SIGKILL');
    await sleep(200);
    await this.machines.tearDown();
  }

  #doorOf(host: number): string {
    return join(this.machines.folder, `door${host}`);
  }
}
