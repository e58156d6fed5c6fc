// Copies beside a running original, made in each way that the manual or a help text names. Whatever the copy does, the data
// and the health of the original must not change. All nodes run on loopback, where each reaches all others.
import assert from 'node:assert/strict';
import { execFile, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { nodeStart, startProcess, stopProcess } from '@grp/testkit/soak-processes';
import { connectKv } from '@grp/kv';
import { eventually } from '@grp/testkit/until';
import { releaseIn, type Release } from '../support/releases.ts';

const today = releaseIn('today', resolve(import.meta.dirname, '../../../../..'));
const originals = ['a', 'b', 'c'];
const ports = { original: 21_900, copy: 21_950, step: 10, http: 7 };
/** For so long, a copy may try to reach the original. */
const besideMs = 8_000;

/** One way to make a copy. */
interface Way {
  /** The originals whose data directories are copied, and the names under which the copies start. */
  readonly names: Readonly<Record<string, string>>;
  /** The command for each copied directory, without `--data-dir`. */
  readonly command?: readonly string[];
  /** The command must refuse with this code, and then the copy does not start. */
  readonly refusal?: string;
  /** The copy begins with a backup of `kv`, and not with a data directory. */
  readonly isRestored?: boolean;
  /** Undefined: the label of the original, of which the copy is then a node. So it gets no writes. */
  readonly label?: string;
  readonly hasOwnKey?: boolean;
  /** The copy must become ready and take writes. */
  readonly works?: boolean;
  /** Also tried beside an older release, which cannot protect itself. */
  readonly isForOlder?: boolean;
}

const same = { a: 'a', b: 'b', c: 'c' };
const other = { a: 'x', b: 'y', c: 'z' };
const fork = { command: ['raft', 'fork', '--label', 'staging'], label: 'staging', works: true };

const ways: Readonly<Record<string, Way>> = {
  'fork, other names': { ...fork, names: other, isForOlder: true },
  'fork, same names, one copy missing': { ...fork, names: { a: 'a', b: 'b' }, isForOlder: true },
  'fork, same names, other key': { ...fork, names: same, hasOwnKey: true },
  'fork of a single copy': {
    ...fork,
    names: { a: 'x' },
    command: [...fork.command, '--single-copy'],
    isForOlder: true,
  },
  'recovery of a single copy': {
    names: { a: 'x' },
    command: ['raft', 'recover', '--group', 'kv', '--accept-data-loss', '--key-file', 'cluster.key', '--json'],
    refusal: 'RAFT_GROUP_RUNS',
    isForOlder: true,
  },
  'other label without fork': { names: other, label: 'staging' },
  'cloned machine, same name': { names: { a: 'a' } },
  'cloned machine, other name': { names: { a: 'x' } },
  'restored backup': { names: { a: 'a' }, isRestored: true, label: 'staging', works: true },
};

/** The nodes of one cluster. */
interface Side {
  readonly release: Release;
  readonly base: number;
  readonly names: readonly string[];
  readonly folderOf: (name: string) => string;
  readonly flags: readonly string[];
}

function addressOf({ base, names }: Side, name: string, offset = 0): string {
  return `127.0.0.1:${base + ports.step * names.indexOf(name) + offset}`;
}

async function grp(cwd: string, ...args: readonly string[]): Promise<void> {
  const [program, ...first] = today.command;
  await promisify(execFile)(program, [...first, ...args], { cwd });
}

async function http(side: Side, name: string, path: string, init: RequestInit = {}): Promise<string> {
  const url = `http://${addressOf(side, name, ports.http)}${path}`;
  const response = await fetch(url, { ...init, signal: AbortSignal.timeout(15_000) });
  const text = await response.text();
  if (!response.ok) throw new Error(`${name} ${path}: ${response.status} ${text}`);
  return text;
}

async function withKv<Value>(side: Side, name: string, use: (kv: ReturnType<typeof connectKv>) => Promise<Value>) {
  await using kv = connectKv({ servers: [addressOf(side, name, ports.http)], timeoutMs: 15_000 });
  return await use(kv);
}

function start(side: Side): ChildProcess[] {
  const { release, names, folderOf, flags } = side;
  const common = { role: 'kv,dfs,gms', join: names.map((name) => addressOf(side, name)).join() };
  return names.map((name) => {
    const args = nodeStart({ ...common, name, bind: addressOf(side, name), 'data-dir': folderOf(name) });
    const env = { ...process.env, GRP_INSECURE: '1' }; // so that the same plain requests serve for an older release
    return startProcess([...release.command, ...args, ...flags], { log: `${folderOf(name)}.log`, env });
  });
}

async function kill(children: readonly ChildProcess[]): Promise<void> {
  await Promise.all(children.map((child) => stopProcess(child, 'SIGKILL')));
}

async function ready(side: Side): Promise<void> {
  for (const name of side.names) await eventually(() => http(side, name, '/readyz'));
}

/** A key, a file and a message, through one node. */
function writes(side: Side, name: string, mark: string): readonly (() => Promise<unknown>)[] {
  const file = { method: 'PUT', body: randomBytes(40_000).toString('hex') };
  const message = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"payload":"tea"}' };
  return [
    () => withKv(side, name, (kv) => kv.put('owner', mark)),
    () => http(side, name, `/v1/dfs/files/${mark}?replicas=${Math.min(3, side.names.length)}`, file),
    () => http(side, name, '/v1/gms/mcast', message),
  ];
}

/** What must not change, as each node of the original has it. */
async function fetchFacts(side: Side): Promise<unknown> {
  const json = async <Value>(name: string, path: string) => JSON.parse(await http(side, name, path)) as Value;
  const facts = side.names.map(async (name) => {
    await http(side, name, '/readyz');
    const { files } = await json<{ files: { name: string; version: number }[] }>(name, '/v1/dfs/ls');
    const { servers } = await json<{ servers: { node: string; address: string }[] }>(name, '/v1/dfs/repair');
    const { delivered, founding } = await json<Record<string, unknown>>(name, '/v1/gms/view');
    return {
      key: await withKv(side, name, (kv) => kv.get('owner')),
      files: files.map((file) => `${file.name} ${file.version}`),
      content: await http(side, name, '/v1/dfs/files/original?local=true'),
      replicas: (await json<{ blobs: number }>(name, '/v1/dfs/store')).blobs,
      servers: servers.map(({ node, address }) => `${node} ${address}`).toSorted(),
      group: { delivered, founding },
    };
  });
  return Promise.all(facts);
}

/** False: its command has refused. */
async function makeCopy(way: Way, original: Side, children: readonly ChildProcess[], copy: Side): Promise<boolean> {
  const folders = Object.entries(way.names).map(([from, to]) => [original.folderOf(from), copy.folderOf(to)] as const);
  const cwd = original.folderOf('');
  if (way.isRestored === true) {
    const [name = ''] = copy.names;
    const backup = `${copy.folderOf(name)}.backup`;
    await grp(cwd, 'raft', 'backup', backup, '--group', 'kv', '--node', addressOf(original, 'a', ports.http));
    await grp(cwd, 'raft', 'restore', backup, '--data-dir', copy.folderOf(name), '--name', name);
    return true;
  }
  for (const child of children) child.kill('SIGSTOP');
  try {
    for (const [from, to] of folders) cpSync(from, to, { recursive: true, filter: (path) => !path.endsWith('.sock') });
  } finally {
    for (const child of children) child.kill('SIGCONT');
  }
  const { command, refusal } = way;
  try {
    if (command !== undefined) await Promise.all(folders.map(([, to]) => grp(cwd, ...command, '--data-dir', to)));
    return true;
  } catch (cause) {
    const { stdout = '', stderr = '' } = cause as { readonly stdout?: string; readonly stderr?: string };
    if (refusal !== undefined && `${stdout}${stderr}`.includes(refusal)) return false;
    throw cause;
  }
}

async function useCopy({ label, works = false }: Way, copy: Side): Promise<void> {
  if (works) await ready(copy);
  else for (const name of copy.names) await eventually(() => hasStarted(copy, name));
  const beside = sleep(besideMs);
  const attempts = (label === undefined ? [] : copy.names).map(async (name) => {
    await http(copy, name, '/v1/dfs/files/original?erase=true', { method: 'DELETE' }).catch(() => {});
    await Promise.all(writes(copy, name, 'copy').map((write) => (works ? eventually(write) : write().catch(() => {}))));
  });
  await Promise.all([beside, ...attempts]);
}

/** A node that has refused to start has said so in its log. */
async function hasStarted(side: Side, name: string): Promise<void> {
  if (!/error/i.test(readFileSync(`${side.folderOf(name)}.log`, 'utf8'))) await http(side, name, '/livez');
}

/**
 * By way: `works`, or `FAILS: …`. Ends after the first failure, because the original is then no longer sound.
 * @param pattern chooses ways by name
 * @param older the checkout of a release that the original runs
 */
export async function tryCopies(pattern: RegExp, older?: string): Promise<Record<string, string>> {
  const folder = mkdtempSync(join(tmpdir(), 'grp-copies-'));
  const [key, ownKey] = ['cluster.key', 'own.key'].map((name) => join(folder, name)) as [string, string];
  for (const file of [key, ownKey]) writeFileSync(file, randomBytes(32).toString('base64'), { mode: 0o600 });
  const original: Side = {
    release: older === undefined ? today : releaseIn('older', older),
    base: ports.original,
    names: originals,
    folderOf: (name) => join(folder, name),
    flags: ['--key-file', key, '--expect', '3'],
  };
  const children = start(original);
  const row: Record<string, string> = {};
  let current = 'original';
  try {
    await ready(original);
    for (const [index, [title, way]] of Object.entries(ways).entries()) {
      if (!pattern.test(title) || (older !== undefined && way.isForOlder !== true)) continue;
      current = title;
      for (const write of writes(original, 'a', 'original')) await eventually(write);
      await sleep(2_000); // the last replica, and the files of peers
      const before = await eventually(() => fetchFacts(original));
      const flags = ['--key-file', way.hasOwnKey === true ? ownKey : key, '--label', way.label ?? ''];
      if (way.isRestored === true) flags.push('--expect', '1'); // its file store is new
      const names = Object.values(way.names);
      const folderOf = (name: string): string => join(folder, `copy${index}-${name}`);
      const copy: Side = { release: today, base: ports.copy, names, folderOf, flags };
      const copies = (await makeCopy(way, original, children, copy)) ? start(copy) : [];
      try {
        if (copies.length > 0) await useCopy(way, copy);
        assert.deepEqual(await eventually(() => fetchFacts(original)), before);
      } finally {
        await kill(copies);
      }
      row[title] = copies.length > 0 ? 'works' : 'works: the command refuses';
    }
  } catch (cause) {
    return { ...row, [current]: `FAILS: ${String(cause).slice(0, 1_500)} (the logs are in ${folder})` };
  } finally {
    await kill(children);
  }
  rmSync(folder, { recursive: true });
  return row;
}
