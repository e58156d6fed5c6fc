// One table of accidents in the directory of a stopped server, for a node, and for programs of `openRaft` with a state in
// memory or in SQLite.
import { cpSync, existsSync, globSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { GrpError, silentLogger } from '@grp/core';
import { type DatabaseStateMachine, type MembershipStep, type RaftStatus, openRaft } from '@grp/raft';
import { freePorts } from '@grp/testkit/free-ports';
import { isLong } from '@grp/testkit/long';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { createHost, defineRole } from '../src/index.ts';
import type { InternalRoleContext } from '../src/internal.ts';

const longWait = { timeout: 30_000, interval: 10 };
const wait = { timeoutMs: longWait.timeout };

/** A running server that counts commands. */
interface Counter {
  add(command: string): Promise<number>;
  /** The count in its own state. */
  readonly count: number;
  status(): RaftStatus;
  /** The code of the reason why it is not ready. */
  notReady(): string | undefined;
  snapshot(): void;
  change?(steps: readonly MembershipStep[]): Promise<void>;
  close(): Promise<void>;
}

type Addresses = Readonly<Record<string, string>>;
type Kind = 'node' | 'autopilot' | 'program' | 'database';

async function openNode(name: string, servers: Addresses, root: string): Promise<Counter> {
  const machine = { initial: { count: 0 }, apply: (state: { count: number }, _command: string) => ++state.count };
  const role = defineRole({
    name: 'counter',
    summary: 'Counts commands',
    replicated: true,
    open: (context: InternalRoleContext) => ({
      service: { state: context.replicate(machine), group: context.raft().groups[0] },
    }),
  });
  const clusterConfig = join(root, 'cluster.json');
  const entries = Object.entries(servers).map(([id, peer], at) => [id, { peer, client: `127.0.0.1:${at + 1}` }]);
  writeFileSync(clusterConfig, JSON.stringify({ servers: Object.fromEntries(entries) }));
  const options = { name, bind: '127.0.0.1:0', dataDir: join(root, name), clusterConfig, logger: silentLogger };
  const host = await createHost({ ...options, roles: [role()] });
  await host.start().catch((cause: unknown) => host.close().then(() => Promise.reject(cause)));
  const { state, group } = host.service(role) ?? {};
  if (state === undefined || group === undefined) throw new Error('the role has a service');
  return {
    add: (command) => state.propose(command, wait),
    get count() {
      return state.local.count;
    },
    status: () => group.raft.status(),
    notReady: () => group.notReady()?.code,
    snapshot: () => group.raft.snapshot(),
    close: () => host.close(),
  };
}

async function openProgram(id: string, servers: Addresses, root: string, autopilot: boolean): Promise<Counter> {
  let count = 0;
  const stateMachine = {
    apply: (_command: string) => ++count,
    snapshot: () => count,
    restore: (saved: number) => void (count = saved),
  };
  const server = await openRaft({
    id,
    servers,
    dataDir: join(root, id),
    stateMachine,
    autopilot,
    logger: silentLogger,
  });
  return {
    add: (command) => server.propose(command, wait),
    get count() {
      return count;
    },
    status: () => server.raft.status(),
    notReady: () => server.notReady()?.code,
    snapshot: () => server.raft.snapshot(),
    change: (steps) => server.change(steps, wait),
    close: () => server.close(),
  };
}

type Notes = DatabaseStateMachine<unknown[], { readonly id: number }[]> & Disposable;
const example = new URL('../../../examples/sqlite/database.js', import.meta.url);
const { openDatabase } = (await import(example.href)) as { openDatabase: (directory: string) => Notes };

/** The id of the newest row is the number of commands that the database has got. */
async function openSqlite(id: string, servers: Addresses, root: string): Promise<Counter> {
  const dataDir = join(root, id);
  const stateMachine = openDatabase(join(dataDir, 'database'));
  const options = { id, servers, dataDir, stateMachine, autopilot: true, logger: silentLogger };
  const server = await openRaft(options).catch((cause: unknown) => {
    stateMachine[Symbol.dispose]();
    throw cause;
  });
  return {
    add: async (command) => (await server.propose(['add', command, 0], wait))[0]?.id ?? 0,
    get count() {
      return stateMachine.query?.(['newest', 1], 1)[0]?.id ?? 0;
    },
    status: () => server.raft.status(),
    notReady: () => server.notReady()?.code,
    snapshot: () => server.raft.snapshot(),
    close: () => server.close().finally(() => stateMachine[Symbol.dispose]()),
  };
}

/** The directory of the server, and the copies from which an accident can take files. */
interface Scene {
  readonly folder: string;
  /** The same directory some writes earlier. */
  readonly old: string;
  /** That of another server of the group. */
  readonly other: string;
  /** That of a running server, which has a later command. */
  readonly newer: string;
  /** An acknowledged command that is not the last one. */
  readonly command: string;
}

const matches = (folder: string, patterns: readonly string[]): readonly string[] =>
  patterns.includes('.') ? ['.'] : globSync([...patterns], { cwd: folder });

function lose(...patterns: readonly string[]) {
  return ({ folder }: Scene): void => {
    expect(matches(folder, patterns).length).toBeGreaterThanOrEqual(patterns.length);
    for (const name of matches(folder, patterns)) rmSync(join(folder, name), { recursive: true });
  };
}

function corrupt(...patterns: readonly string[]) {
  return ({ folder }: Scene): void => {
    expect(matches(folder, patterns).length).toBeGreaterThanOrEqual(patterns.length);
    for (const file of matches(folder, patterns).map((name) => join(folder, name))) {
      writeFileSync(
        file,
        readFileSync(file).map((byte, at) => (at % 16 === 15 ? byte ^ 1 : byte)),
      );
    }
  };
}

function corruptEntry({ folder, command }: Scene): void {
  const files = matches(folder, ['log/*']).map((name) => join(folder, name));
  const holding = files.filter((file) => readFileSync(file).includes(command));
  expect(holding).not.toEqual([]);
  for (const file of holding) {
    const bytes = readFileSync(file);
    writeFileSync(file, bytes.fill(0x21, bytes.indexOf(command), bytes.indexOf(command) + 4));
  }
}

function take(from: 'old' | 'other' | 'newer', name: string) {
  return (scene: Scene): void => replace(join(scene[from], name), join(scene.folder, name));
}

function replace(from: string, to: string): void {
  rmSync(to, { recursive: true, force: true });
  cpSync(from, to, { recursive: true });
}

/**
 * `continues`: the same server has all data. `refuses`: it does not start, or takes no part. `new server`: it gets all
 * data under a new id. `loses data`: a single server cannot know that its directory is empty or old.
 */
type Outcome = 'continues' | 'refuses' | 'new server' | 'loses data';

/** The accident, and the outcome with one server and with three. New servers come last, because they make `old` useless. */
const accidents: readonly (readonly [string, (scene: Scene) => void, Outcome | undefined, Outcome])[] = [
  ['server.json is lost', lose('server.json'), 'continues', 'continues'],
  ['server.json is corrupt', corrupt('server.json'), 'continues', 'continues'],
  ['server-copy.json is lost', lose('server-copy.json'), 'continues', 'continues'],
  ['server-copy.json is corrupt', corrupt('server-copy.json'), 'continues', 'continues'],
  ['both copies of server.json are corrupt', corrupt('server.json', 'server-copy.json'), 'refuses', 'refuses'],
  ['server.json is that of another server', take('other', 'server.json'), undefined, 'refuses'],
  ['group.json is lost', lose('group.json'), 'continues', 'continues'],
  ['group.json is corrupt', corrupt('group.json'), 'continues', 'continues'],
  ['group.json is old', take('old', 'group.json'), 'continues', 'continues'],
  ['log is lost', lose('log'), 'refuses', 'refuses'],
  ['log and group.json are lost', lose('log', 'group.json'), 'refuses', 'refuses'],
  ['log is old', take('old', 'log'), 'loses data', 'continues'],
  ['log is that of another server', take('other', 'log'), undefined, 'continues'],
  ['the hard state is lost', lose('log/state'), 'continues', 'continues'],
  ['the hard state is corrupt', corrupt('log/state'), 'continues', 'continues'],
  ['the hard state is old', take('old', 'log/state'), 'continues', 'continues'],
  ['the segments are lost', lose('log/*.seg'), 'refuses', 'continues'],
  ['an entry is corrupt', corruptEntry, 'refuses', 'continues'],
  ['the database is lost', lose('database'), 'continues', 'continues'],
  ['the database is old', take('old', 'database'), 'continues', 'continues'],
  ['the database is an old copy of another', take('other', 'database'), undefined, 'continues'],
  ['the database is a newer copy of another', take('newer', 'database'), undefined, 'refuses'],
  ['the database is all that is left', lose('log', '*.json'), 'refuses', 'refuses'],
  ['the database is older than the snapshot', take('old', 'database'), 'continues', 'continues'],
  ['the database is lost after a snapshot', lose('database/notes.sqlite'), 'continues', 'continues'],
  ['the snapshot is lost', lose('log/*.snapshot'), 'continues', 'continues'],
  ['the snapshot is corrupt', corrupt('log/*.snapshot'), 'continues', 'continues'],
  ['the directory is old', take('old', '.'), 'loses data', 'continues'],
  ['the directory is that of another server', take('other', '.'), undefined, 'refuses'],
  ['the directory is lost', lose('.'), 'loses data', 'new server'],
  ['both copies of server.json are lost', lose('server.json', 'server-copy.json'), 'continues', 'new server'],
];

/** A database shows that such a log is old, because it is ahead of it. */
const behindDatabase = /^log is (?:old|that of)/;

/** The rows that `.ci/run` tries. The long run tries all. */
const quick = /^(?:log is lost|log and|an entry|the directory|the database|both copies of server.json are lost)/;

describe.concurrent.each<[Kind, number]>([
  ['node', 1],
  ['autopilot', 1],
  ['node', 3],
  ['autopilot', 3],
  ['program', 3],
  ['database', 1],
  ['database', 3],
])('%s with %i servers', (kind, size) => {
  const names = ['a', 'b', 'c'].slice(0, size);
  const running = new Map<string, Counter>();
  let [root, servers, acknowledged]: [string, Addresses, number] = ['', {}, 0];
  const folderOf = (name: string): string => join(root, name, kind === 'node' ? 'raft/counter' : '');
  const server = (name: string): Counter => running.get(name) as Counter;
  const start = async (name: string): Promise<void> => {
    const open = { node: openNode, autopilot: openProgram, program: openProgram, database: openSqlite }[kind];
    running.set(name, await open(name, servers, root, kind === 'autopilot'));
  };
  const stop = async (name: string): Promise<void> => {
    await running.get(name)?.close();
    running.delete(name);
  };
  const isReady = (name: string): Promise<unknown> =>
    vi.waitUntil(() => server(name).notReady() === undefined, longWait);
  const add = async (name: string): Promise<string> => {
    const command = `command ${acknowledged + 1}.`;
    await isReady(name);
    expect(await server(name).add(command)).toBe(++acknowledged);
    return command;
  };
  const isFinal = (name: string): boolean => {
    const file = join(folderOf(name), 'group.json');
    return existsSync(file) && readFileSync(file, 'utf8').includes('final');
  };

  beforeAll(async () => {
    root = await mkdtemp(join(tmpdir(), 'grp-accidents-'));
    const ports = await freePorts(size);
    servers = Object.fromEntries(names.map((name, at) => [name, `127.0.0.1:${ports[at]}`]));
    await Promise.all(names.map(start));
    await add('a');
    await vi.waitUntil(() => names.every(isFinal) && server('a').count === 1, longWait);
    for (const [at, name] of names.slice(0, 2).entries()) {
      await stop(name);
      replace(folderOf(name), join(root, at === 0 ? 'old' : 'other'));
      await start(name);
      await isReady(name);
    }
  }, 120_000);
  afterAll(async () => {
    await Promise.all(names.map(stop));
    rmSync(root, { recursive: true, force: true });
  });

  async function outcomeOfStart(formerId: string): Promise<Outcome> {
    const error: unknown = await start('a').catch((cause: unknown) => cause);
    if (error instanceof GrpError && error.hint !== undefined) return 'refuses';
    expect(error).toBeUndefined();
    const a = server('a');
    const waitsForOperator = (): boolean => kind === 'program' && a.notReady() === 'not-added';
    await vi.waitUntil(() => [undefined, 'other-group'].includes(a.notReady()) || waitsForOperator(), longWait);
    if (a.notReady() === 'other-group') return 'refuses';
    const { id, isCaughtUp, configuration } = a.status();
    expect(kind !== 'autopilot' || configuration.voters.includes(id)).toBe(true);
    expect(isCaughtUp).toBe(!waitsForOperator());
    if (waitsForOperator()) {
      await a.change?.([
        { type: 'remove', id: formerId },
        { type: 'add-learner', id, address: servers['a'] as string },
      ]);
      await a.change?.([{ type: 'promote', id }]);
    }
    const hasAllVoters = ({ voters, outgoing }: RaftStatus['configuration']): boolean =>
      voters.includes(id) && voters.length === size && outgoing.length === 0;
    await vi.waitUntil(() => hasAllVoters(a.status().configuration), longWait);
    const count = await a.add('a command after the accident');
    if (count !== acknowledged + 1) return 'loses data';
    await vi.waitUntil(() => a.count === count, longWait);
    acknowledged = count;
    return id === formerId ? 'continues' : 'new server';
  }

  const rows = accidents.flatMap(([what, accident, alone, ofThree]) => {
    // Without autopilot, a program knows its server by the option `id`.
    const isNamed = kind === 'program' && what === 'both copies of server.json are lost';
    const usual = size === 1 ? alone : ofThree;
    const outcome = usual && kind === 'database' && behindDatabase.test(what) ? 'refuses' : usual;
    const fits = kind === 'database' || !what.startsWith('the database');
    const isTried = outcome !== undefined && fits && !isNamed && (isLong || quick.test(what));
    return isTried ? [{ what, accident, outcome }] : [];
  });

  test.each(rows)('$what: $outcome', { concurrent: false }, async ({ what, accident, outcome }) => {
    if (what.includes('snapshot')) {
      const before = server('a').status().snapshotIndex;
      await add('a');
      await vi.waitUntil(() => server('a').count === acknowledged, longWait);
      server('a').snapshot();
      await vi.waitUntil(() => server('a').status().snapshotIndex > before, longWait);
    }
    const command = await add('a');
    await add('a');
    await vi.waitUntil(() => server('a').count === acknowledged && isFinal('a'), longWait);
    const { id } = server('a').status();
    await stop('a');
    if (size > 1) await add('b').then(() => vi.waitUntil(() => server('b').count === acknowledged, longWait));
    const [folder, whole] = [folderOf('a'), join(root, 'whole')];
    replace(folder, whole);
    accident({ folder, old: join(root, 'old'), other: join(root, 'other'), newer: folderOf('b'), command });
    const found = await outcomeOfStart(id);
    if (found === 'refuses' || found === 'loses data') {
      await stop('a');
      replace(whole, folder);
      await start('a');
    }
    expect(found).toBe(outcome);
  });
});
