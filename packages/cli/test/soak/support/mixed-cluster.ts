// Three real nodes, each of which can run another release.
import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { nodeStart, startProcess, stopProcess } from '@grp/testkit/soak-processes';
import { eventually } from '@grp/testkit/until';
import type { Release } from './releases.ts';

/** The flags of the soak `upgrades`. */
export const { values } = parseArgs({
  options: {
    pair: { type: 'string', multiple: true },
    checkout: { type: 'string', multiple: true, default: [] },
    key: { type: 'boolean', default: false },
    cache: { type: 'string', default: join(tmpdir(), 'grp-releases') },
    'base-port': { type: 'string', default: '21600' },
  },
});
export const nodes = ['a', 'b', 'c'] as const;
export type Name = (typeof nodes)[number];
const offsets = { base: 0, raft: 4, chat: 5, http: 7, s3: 9 };
export const timeoutMs = 120_000;

export function addressOf(name: Name, port: keyof typeof offsets): string {
  return `127.0.0.1:${Number(values['base-port']) + 20 * nodes.indexOf(name) + offsets[port]}`;
}

/** @throws Error with the text of the response, unless it has succeeded */
export async function http(name: Name, path: string, init: RequestInit = {}): Promise<Response> {
  const response = await fetch(`http://${addressOf(name, 'http')}${path}`, {
    ...init,
    signal: AbortSignal.timeout(60_000),
  });
  if (response.ok) return response;
  const text = await response.text();
  assert.doesNotMatch(text, /RAFT_REPLICAS_DIFFER/);
  throw new Error(`${name} ${path}: ${response.status} ${text}`);
}

export async function ask(name: Name, path: string, body?: object): Promise<Record<string, unknown>> {
  const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  return (await (await http(name, path, body && post)).json()) as Record<string, unknown>;
}

/** The processes. */
export class Cluster {
  readonly folder = mkdtempSync(join(tmpdir(), 'grp-upgrades-'));
  readonly #children = new Map<Name, ChildProcess>();
  readonly #levels = new Map<Name, number>();
  /** The first release needs a cluster file to create a group. */
  readonly #founding: readonly string[] = ['--expect', '3'];

  readonly #roles: string;
  /** Nodes that start from now on accept the first release, which cannot encrypt Raft. */
  acceptsPlaintext = false;

  constructor(roles: string, needsFile = false) {
    this.#roles = roles;
    if (values.key) writeFileSync(join(this.folder, 'key'), randomBytes(32).toString('base64'), { mode: 0o600 });
    if (!needsFile) return;
    const servers = nodes.map((name) => [name, { client: addressOf(name, 'chat'), peer: addressOf(name, 'raft') }]);
    const file = join(this.folder, 'cluster.json');
    writeFileSync(file, JSON.stringify({ servers: Object.fromEntries(servers) as object }));
    this.#founding = ['--cluster-config', file];
  }

  launch(name: Name, { name: release, command, level }: Release): ChildProcess {
    const args = nodeStart({
      role: this.#roles,
      join: nodes.map((one) => addressOf(one, 'base')).join(','),
      name,
      bind: addressOf(name, 'base'),
      'data-dir': join(this.folder, name),
      s3: level >= 2 ? addressOf(name, 's3') : undefined,
      'key-file': values.key ? join(this.folder, 'key') : undefined,
      'raft-plaintext': this.acceptsPlaintext && release !== 'ea23c49' ? 'accept' : undefined,
    });
    const log = join(this.folder, `${name}.log`);
    const child = startProcess([...command, ...args, ...this.#founding], { log, cwd: this.folder });
    this.#children.set(name, child);
    this.#levels.set(name, level);
    return child;
  }

  async ready(name: Name): Promise<void> {
    await eventually(() => {
      assert.equal(this.#children.get(name)?.exitCode, null, `${name} has ended:\n${this.readLog(name).slice(-2_000)}`);
      return http(name, '/readyz');
    });
  }

  async stop(name: Name, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    await stopProcess(this.#children.get(name), signal);
  }

  /** Stops the nodes that run, and then starts all with a release. */
  async startAll(release: Release): Promise<void> {
    for (const name of nodes) await this.stop(name);
    for (const name of nodes) this.launch(name, release);
    for (const name of nodes) await this.ready(name);
  }

  /** Starts these nodes again with a release, one after the other. */
  async roll(names: readonly Name[], release: Release): Promise<void> {
    for (const name of names) {
      await this.#untilMayStop(name);
      await this.stop(name);
      this.launch(name, release);
      await this.ready(name);
    }
  }

  /** Every node must allow the stop, whichever release it has. Previews cannot be asked. */
  async #untilMayStop(name: Name): Promise<void> {
    if (this.#children.get(name)?.exitCode !== null || Math.min(...this.#levels.values()) < 3) return;
    for (const asked of nodes) {
      await eventually(async () => {
        const { mayStop, obstacles } = await ask(asked, `/v1/node/check-stop?name=${name}`);
        if (mayStop !== true) throw new Error(`${asked} forbids to stop ${name}: ${JSON.stringify(obstacles)}`);
      });
    }
  }

  /** Starts a node with a release that must refuse its directory. */
  async expectRefusedFolder(name: Name, release: Release): Promise<void> {
    await this.stop(name);
    const child = this.launch(name, release);
    await eventually(async () => {
      assert.equal(await http(name, '/readyz').catch(() => undefined), undefined, 'the older release is ready');
      if (child.exitCode === null) throw new Error('the older release still runs');
    });
    assert.match(this.readLog(name).slice(-1_000), /newer release|snapshot of/);
  }

  /** Prints the end of each log. */
  explain(): void {
    for (const name of nodes) process.stderr.write(`--- ${name}\n${this.readLog(name).slice(-3_000)}\n`);
  }

  async remove(): Promise<void> {
    for (const name of nodes) await this.stop(name, 'SIGKILL');
    rmSync(this.folder, { recursive: true, force: true });
  }

  readLog(name: Name): string {
    return readFileSync(join(this.folder, `${name}.log`), 'utf8');
  }
}

/** @throws Error unless the node leads the group already */
export async function lead(name: Name, group: string): Promise<void> {
  const { id, role, leader } = await ask(name, `/v1/raft/status?group=${group}`);
  if (role === 'leader') return;
  await ask(String(leader).charAt(0) as Name, '/v1/raft/transfer', { group, id });
  throw new Error(`${name} does not lead ${group}`);
}
