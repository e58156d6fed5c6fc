// The processes of the soak: three nodes, their clients, and the operator.
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, constants, mkdirSync, mkdtempSync, openSync, writeFileSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { keyHolderTls } from '@grp/certificates';
import { isRunning, nodeCommand, nodeStart, startProcess, stopProcess } from '@grp/testkit/soak-processes';
import { Hosts } from '@grp/testkit/namespaces';
import { buildSickDisk, whyNoSickDisk } from '@grp/testkit/sick-disk';
import { until } from '@grp/testkit/until';
import type { ClientOrder } from './client.ts';
import { History, type ClientReport } from './judge.ts';
import type { OperatorReport, OperatorTask } from './operator.ts';

export const nodes = [1, 2, 3];
/** The clients run on a host of their own. */
export const clientHost = 4;
const token = 'histories-soak-token-0123456789abcdef';
const roles = ['swim', 'gms', 'kv', 'dfs', 'chat'];
const client = fileURLToPath(new URL('client.ts', import.meta.url));
const operator = fileURLToPath(new URL('operator.ts', import.meta.url));

interface NodeStart {
  /** It is the only server of a file store, and has no other role. */
  readonly isAlone?: boolean;
  /** Its first seeds are names, which it looks up at this name server. */
  readonly nameServer?: string;
}

export class Cluster {
  readonly dir = mkdtempSync(join(tmpdir(), 'grp-histories-'));
  readonly hosts = canCut() ? new Hosts('hist', 4, '10.79.0') : undefined;
  readonly hasSickDisk = whyNoSickDisk() === undefined;
  readonly running = new Map<string, ChildProcess>();
  readonly history = new History();
  /** Of the nodes that start from now on. Undefined: the default. */
  preset: 'wan' | undefined;
  readonly #keyFile = join(this.dir, 'cluster.key');
  readonly #entry: string;
  readonly #port: number;
  #shim: string | undefined;

  /** @param checkout the nodes run its sources */
  constructor(checkout: string, port: number) {
    this.#entry = join(checkout, 'packages/cli/bin/dev.ts');
    this.#port = port;
  }

  async layOut(): Promise<void> {
    process.env['NODE_COMPILE_CACHE'] = join(this.dir, 'cache'); // nodes start often
    writeFileSync(join(this.dir, 'token'), `${token}\n`, { mode: 0o600 });
    const key = randomBytes(32);
    writeFileSync(this.#keyFile, key.toString('base64'), { mode: 0o600 });
    // The processes of the clients and the operator use `fetch` with the token.
    process.env['NODE_EXTRA_CA_CERTS'] = join(this.dir, 'ca.pem');
    writeFileSync(join(this.dir, 'ca.pem'), (await keyHolderTls(key)).ca);
    await this.hosts?.layOut();

    // A node logs to a pipe, as under systemd or in a container. The collector leaves out empty lines.
    for (const node of nodes) {
      mkdirSync(join(this.dir, `n${node}`));
      execFileSync('mkfifo', [this.#pipeOf(node)]);
      const stdio = [openSync(this.#pipeOf(node), 'r+'), openSync(this.logOf(node), 'a')];
      this.running.set(
        `collector${node}`,
        spawn('grep', ['-a', '--line-buffered', '.'], { stdio: [...stdio, 'ignore'] }),
      );
      for (const descriptor of stdio) closeSync(descriptor);
    }
    if (this.hasSickDisk) this.#shim = buildSickDisk(this.dir);
  }

  /** All nodes have the same ports on hosts of their own, and different ones on the loopback interface. */
  placeOf(node: number): { readonly address: string; readonly port: number } {
    if (this.hosts !== undefined) return { address: this.hosts.addressOf(node), port: 7_946 };
    return { address: '127.0.0.1', port: this.#port + node * 20 };
  }

  urlOf(node: number): string {
    return `https://${this.placeOf(node).address}:${this.placeOf(node).port + 7}`;
  }

  logOf(node: number): string {
    return join(this.dir, `n${node}.log`);
  }

  #pipeOf(node: number): string {
    return join(this.dir, `n${node}`, 'stderr');
  }

  /** Stops the collector of a node's log, and fills the pipe. Returns how to continue. */
  stopCollector(node: number): () => void {
    const collector = this.running.get(`collector${node}`);
    collector?.kill('SIGSTOP');
    const pipe = openSync(this.#pipeOf(node), constants.O_WRONLY | constants.O_NONBLOCK);
    try {
      for (;;) writeSync(pipe, '\n');
    } catch {
      closeSync(pipe); // it is full
    }
    return () => void collector?.kill('SIGCONT');
  }

  #start(name: string, host: number, args: readonly string[], how: ProgramStart = {}): ChildProcess {
    const { stdout = 'pipe', log = join(this.dir, `${name}.log`), resolvConf, env } = how;
    const onHost = this.hosts === undefined ? [] : ['ip', ...this.hosts.inside(host, resolvConf)];
    const child = startProcess([...onHost, ...nodeCommand, ...args], { log, stdout, env });
    this.running.set(name, child);
    return child;
  }

  startNode(node: number, { isAlone = false, nameServer }: NodeStart = {}): void {
    const { address, port } = this.placeOf(node);
    const names = nameServer === undefined ? [] : nodes.map((one) => `server${one}.test`);
    const seeds = [...names, ...nodes.map((one) => `${this.placeOf(one).address}:${this.placeOf(one).port}`)];
    const flags = {
      name: `n${node}`,
      bind: `${address}:${port}`,
      http: `${address}:${port + 7}`,
      ...(this.preset !== undefined && { preset: this.preset }),
      ...(isAlone
        ? { role: 'dfs', 'dfs-replicas': '1' }
        : { role: roles.join(), join: seeds.join(), expect: '3', delivery: 'safe' }),
      'data-dir': join(this.dir, `n${node}`, 'data'),
      'key-file': this.#keyFile,
      'token-file': join(this.dir, 'token'),
    };

    const resolvConf = nameServer === undefined ? undefined : join(this.dir, 'resolv.conf');
    if (resolvConf !== undefined) writeFileSync(resolvConf, `nameserver ${nameServer}\n`);
    const env = { ...process.env, ...(this.#shim !== undefined && { LD_PRELOAD: this.#shim }) };
    const how = { stdout: 'ignore', log: this.#pipeOf(node), resolvConf, env } as const;
    this.#start(`n${node}`, node, [this.#entry, ...nodeStart(flags)], how);
  }

  hasEnded(node: number): boolean {
    return !isRunning(this.running.get(`n${node}`));
  }

  stopNode(node: number, signal: NodeJS.Signals): Promise<void> {
    return stopProcess(this.running.get(`n${node}`), signal);
  }

  startClients(): void {
    for (const name of ['c1', 'c2']) {
      const order: ClientOrder = {
        name,
        token,
        keyFile: this.#keyFile,
        urls: nodes.map((node) => this.urlOf(node)),
        roles,
        pauseMs: 1_000,
      };
      const child = this.#start(name, clientHost, [client, JSON.stringify(order)]);
      const lines = createInterface({ input: child.stdout as NodeJS.ReadableStream });
      lines.on('line', (line) => this.history.hear(JSON.parse(line) as ClientReport));
    }
  }

  /** Runs a program beside the clients, and returns the last line of its output. */
  async #runForLastLine(args: readonly string[], onBegin?: () => void): Promise<string> {
    const child = this.#start('operator', clientHost, args);
    let last = '';
    createInterface({ input: child.stdout as NodeJS.ReadableStream }).on('line', (line) => {
      if (line === '') onBegin?.();
      last = line;
    });
    const [code] = await once(child, 'close');
    if (code !== 0) throw new Error(`${args.join(' ')} has ended with ${code}: see operator.log`);
    return last;
  }

  /** @param onBegin is called when the task `progress` begins to count */
  async operate(task: OperatorTask, asked: readonly number[] = nodes, onBegin?: () => void): Promise<OperatorReport> {
    const order = { ...task, token, keyFile: this.#keyFile, urls: asked.map((node) => this.urlOf(node)) };
    return JSON.parse(await this.#runForLastLine([operator, JSON.stringify(order)], onBegin));
  }

  /** Runs a command that `top` has advised, as its user would: with the node that has shown it. */
  async follow(command: string, node: number): Promise<void> {
    const words = command.split(' ').slice(1);
    const where = { '--node': this.urlOf(node), '--key-file': this.#keyFile };
    const missing = Object.entries(where).filter(([flag]) => !words.includes(flag));
    const run = (): Promise<string> => this.#runForLastLine([this.#entry, ...words, ...missing.flat()]);
    // A transfer fails with exit code 6 if an election comes between.
    await run().catch((cause: Error) => (cause.message.includes('has ended with 6:') ? run() : Promise.reject(cause)));
  }

  /** Waits for the first report from now on that all nodes are ready. */
  async untilReady(): Promise<void> {
    this.history.readyCount = 0;
    await until(() => this.history.readyCount === nodes.length, 'all nodes are ready', 300_000);
  }

  killAll(): void {
    for (const child of this.running.values()) child.kill('SIGKILL');
  }
}

interface ProgramStart {
  readonly stdout?: 'pipe' | 'ignore';
  readonly log?: string;
  readonly resolvConf?: string | undefined;
  readonly env?: NodeJS.ProcessEnv;
}

function canCut(): boolean {
  try {
    execFileSync('ip', ['netns', 'list'], { stdio: 'ignore' });
    execFileSync('nft', ['list', 'tables'], { stdio: 'ignore' });
    return process.getuid?.() === 0;
  } catch {
    return false;
  }
}
