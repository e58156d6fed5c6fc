// Three hosts on loopback, each of which can run another release. A host runs a node, and beside it a user's program
// (packages/node/test/support/mixed-program.ts).
import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { isRunning, nodeStart, startProcess, stopProcess } from '@grp/testkit/soak-processes';
import { eventually } from '@grp/testkit/until';
import type { Release } from './releases.ts';

/** The flags of the soak `upgrades`. */
export const { values } = parseArgs({
  options: {
    only: { type: 'string' },
    from: { type: 'string' },
    'base-port': { type: 'string', default: '21600' },
  },
});
export const hosts = ['a', 'b', 'c'] as const;
export type Name = (typeof hosts)[number];
export const groups: readonly string[] = ['kv', 'chat', 'dfs-meta'];
const offsets = { base: 0, tracker: 3, chat: 5, dfs: 6, http: 7, s3: 9, program: 15, programRaft: 16 };
const programSource = join(import.meta.dirname, '../../../../node/test/support/mixed-program.ts');

export function addressOf(name: Name, port: keyof typeof offsets): string {
  return `127.0.0.1:${Number(values['base-port']) + 20 * hosts.indexOf(name) + offsets[port]}`;
}

/** @throws Error with the text of the response, unless it has succeeded */
async function request(address: string, path: string, init: RequestInit): Promise<Response> {
  const response = await fetch(`http://${address}${path}`, { ...init, signal: AbortSignal.timeout(60_000) });
  if (response.ok) return response;
  const text = await response.text();
  assert.doesNotMatch(text, /RAFT_REPLICAS_DIFFER/);
  throw new Error(`${address}${path}: ${response.status} ${text}`);
}

function post(body: object): RequestInit {
  return { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
}

export function http(name: Name, path: string, init: RequestInit = {}): Promise<Response> {
  return request(addressOf(name, 'http'), path, init);
}

export async function ask(name: Name, path: string, body?: object): Promise<Record<string, unknown>> {
  return (await (await http(name, path, body && post(body))).json()) as Record<string, unknown>;
}

export async function askProgram(name: Name, call: string, body: object = {}): Promise<Record<string, unknown>> {
  const response = await request(addressOf(name, 'program'), `/v1/${call}`, post(body));
  return (await response.json()) as Record<string, unknown>;
}

/** How all hosts of a cluster are configured. */
export interface Variant {
  readonly hasKey: boolean;
}

/** The processes. */
export class Cluster {
  readonly #folder = mkdtempSync(join(tmpdir(), 'grp-upgrades-'));
  readonly #nodes = new Map<Name, ChildProcess>();
  readonly #programs = new Map<Name, ChildProcess>();
  readonly #key: string | undefined;

  constructor({ hasKey }: Variant) {
    this.#key = hasKey ? randomBytes(32).toString('base64') : undefined;
    if (this.#key !== undefined) writeFileSync(join(this.#folder, 'key'), this.#key, { mode: 0o600 });
  }

  /** Starts these hosts together, and waits until they are ready. */
  async start(names: readonly Name[], release: Release): Promise<void> {
    for (const name of names) this.#startNode(name, release);
    for (const name of names) await this.#until(this.#nodes, name, () => http(name, '/readyz'));
    for (const name of names) this.#startProgram(name, release);
    for (const name of names) await this.#until(this.#programs, name, () => askProgram(name, 'read'));
  }

  /** Stops a host once every node allows it, whichever release that node has. */
  async stop(name: Name, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    for (const asked of hosts) {
      await eventually(async () => {
        const { mayStop, obstacles } = await ask(asked, `/v1/node/check-stop?name=${name}`);
        if (mayStop !== true) throw new Error(`${asked} forbids to stop ${name}: ${JSON.stringify(obstacles)}`);
      });
    }
    await this.#signal(name, signal);
  }

  async restart(name: Name, release: Release, signal?: NodeJS.Signals): Promise<void> {
    await this.stop(name, signal);
    await this.start([name], release);
  }

  /** Deletes the data directory of a stopped node. */
  empty(name: Name): void {
    rmSync(join(this.#folder, name), { recursive: true });
  }

  /** The output of a host's node and program. */
  readLog(name: Name): string {
    return readFileSync(join(this.#folder, `${name}.log`), 'utf8');
  }

  /** Prints the end of each log. */
  explain(): void {
    for (const name of hosts) process.stderr.write(`--- ${name}\n${this.readLog(name).slice(-3_000)}\n`);
  }

  async remove(): Promise<void> {
    for (const name of hosts) await this.#signal(name, 'SIGKILL');
    rmSync(this.#folder, { recursive: true, force: true });
  }

  #startNode(name: Name, { command }: Release): void {
    const args = nodeStart({
      role: `gms,kv,chat,dfs${name === 'a' ? ',tracker' : ''}`,
      join: hosts.map((one) => addressOf(one, 'base')).join(','),
      expect: 3,
      name,
      bind: addressOf(name, 'base'),
      'data-dir': name,
      s3: addressOf(name, 's3'),
      'key-file': this.#key === undefined ? undefined : 'key',
    });
    this.#nodes.set(name, this.#run(name, [...command, ...args]));
  }

  /** Runs a copy of the program in a directory in which `@grp/…` names the packages of the release. */
  #startProgram(name: Name, release: Release): void {
    const project = join(this.#folder, release.name);
    if (!existsSync(project)) {
      mkdirSync(join(project, 'node_modules'), { recursive: true });
      symlinkSync(join(release.checkout, 'packages'), join(project, 'node_modules/@grp'));
      cpSync(programSource, join(project, 'program.mts'));
    }
    const all = (port: keyof typeof offsets): string[] => hosts.map((one) => addressOf(one, port));
    const settings = {
      id: name,
      port: Number(addressOf(name, 'program').split(':')[1]),
      dataDir: `${name}-program`,
      key: this.#key,
      raft: Object.fromEntries(hosts.map((one) => [one, addressOf(one, 'programRaft')])),
      kv: all('http'),
      dfs: all('dfs'),
      chat: all('chat'),
      tracker: addressOf('a', 'tracker'),
    };
    const command = [...release.node, join(project, 'program.mts'), JSON.stringify(settings)];
    this.#programs.set(name, this.#run(name, command));
  }

  #run(name: Name, command: readonly string[]): ChildProcess {
    // The change notes tell a cluster with a key to upgrade with this variable, so that its clients can stay as they are.
    const env = { ...process.env, ...(this.#key !== undefined && { GRP_INSECURE: '1' }) };
    return startProcess(command, { log: join(this.#folder, `${name}.log`), cwd: this.#folder, env });
  }

  /** Repeats `attempt` until it succeeds, unless the host's process ends first. */
  async #until(processes: ReadonlyMap<Name, ChildProcess>, name: Name, attempt: () => Promise<unknown>): Promise<void> {
    await eventually(() => {
      assert.ok(isRunning(processes.get(name)), `a process of ${name} has ended`);
      return attempt();
    });
  }

  async #signal(name: Name, signal: NodeJS.Signals): Promise<void> {
    await Promise.all([this.#programs, this.#nodes].map((processes) => stopProcess(processes.get(name), signal)));
  }
}

/** Makes a host the leader of all Raft groups. */
export async function lead(name: Name): Promise<void> {
  const leadGroup = async (group: string): Promise<void> => {
    const { id, role, leader } = await ask(name, `/v1/raft/status?group=${group}`);
    if (role === 'leader') return;
    await ask(String(leader).charAt(0) as Name, '/v1/raft/transfer', { group, id });
    throw new Error(`${name} does not lead ${group}`);
  };
  const leadPrograms = async (): Promise<void> => {
    const { role, leader } = await askProgram(name, 'status');
    if (role === 'leader') return;
    await askProgram(leader as Name, 'transfer', { to: name });
    throw new Error(`${name} does not lead the programs`);
  };
  await Promise.all([...groups.map((group) => eventually(() => leadGroup(group))), eventually(leadPrograms)]);
}

/** Makes a host take a snapshot of all Raft groups. */
export async function snapshot(name: Name): Promise<void> {
  await askProgram(name, 'snapshot');
  await Promise.all(groups.map((group) => eventually(() => ask(name, '/v1/raft/snapshot', { group }))));
}
