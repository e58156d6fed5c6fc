// The replicated SQLite of examples/sqlite on three servers, each in its own process: inserts beside go-dqlite, and then
// a large database with its snapshots, a restart, a rebuild and a new server.
// `npm run bench -- sqlite [--mebibytes 1024] [--seconds 5] [--turns 3] [--json] [--dir DIR] [--alone]`. Some minutes, and
// ten times the size on disk. Exit code 8 when a limit is missed.
import { fork, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { globSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { until } from '@grp/testkit/until';
import { build } from 'esbuild';
import { atMost, pause, percentile, report } from '@grp/testkit/bench/measuring';
import { freePorts } from '@grp/testkit/free-ports';
import { connectRaft } from '../src/nodejs/connect-raft.ts';
import type { Calls, Facts } from './sqlite-server.ts';

const { values } = parseArgs({
  options: {
    mebibytes: { type: 'string', default: '1024' },
    seconds: { type: 'string', default: '5' },
    turns: { type: 'string', default: '3' },
    dir: { type: 'string', default: tmpdir() },
    json: { type: 'boolean', default: false },
    alone: { type: 'boolean', default: false },
  },
});
const plan = { mebibytes: Number(values.mebibytes), seconds: Number(values.seconds), turns: Number(values.turns) };
const hasDqlite = !values.alone && spawnSync('dqlite-benchmark', ['--help']).status === 0;
const clientCount = 64;
/** As in dqlite-benchmark. */
const rowBytes = 1_024;
const timeoutSeconds = 1_800;
const example = new URL('../../../examples/sqlite/database.js', import.meta.url).href;
/** As `npm start` of the example. */
const execArgv = ['--max-semi-space-size=8'];
let program = '';

/** The servers of one group, and one process for each. */
class Group {
  readonly #folder: string;
  readonly #addresses: Readonly<Record<string, string>>;
  readonly #running = new Map<string, ChildProcess>();
  /** The most memory that each process has had. */
  readonly peaks: number[] = [];

  constructor(folder: string, ports: readonly number[]) {
    this.#folder = folder;
    this.#addresses = Object.fromEntries(ports.map((port, at) => ['abcd'[at], `127.0.0.1:${port}`]));
  }

  get ids(): string[] {
    return [...this.#running.keys()];
  }

  /** Resolves when the server is ready, with the seconds since its process was started. */
  async start(id: string): Promise<number> {
    const startedAt = performance.now();
    const listed = Object.entries(this.#addresses).filter(([name]) => name !== 'd' || id === 'd');
    const options = { id, servers: Object.fromEntries(listed), dataDir: join(this.#folder, id) };
    const child = fork(program, [JSON.stringify(options), example], { execArgv });
    child.once('exit', () => this.#running.get(id) === child && process.exit(1));
    this.#running.set(id, child);
    await once(child, 'message');
    return (performance.now() - startedAt) / 1_000;
  }

  async call<Name extends keyof Calls>(id: string, name: Name): Promise<Awaited<ReturnType<Calls[Name]>>> {
    const child = this.#running.get(id) as ChildProcess;
    child.send(name);
    return (await once(child, 'message'))[0] as never;
  }

  facts(): Promise<Facts[]> {
    return Promise.all(this.ids.map((id) => this.call(id, 'facts')));
  }

  /** Kills a server, as a crash would. */
  async kill(id: string): Promise<void> {
    const child = this.#running.get(id) as ChildProcess;
    this.peaks.push((await this.call(id, 'facts')).peakMegabytes);
    this.#running.delete(id);
    child.kill('SIGKILL');
    await once(child, 'exit');
  }

  loseDatabase(id: string): void {
    for (const file of globSync(join(this.#folder, id, 'notes.sqlite*'))) rmSync(file);
  }

  /** Inserts rows while `continues` holds, and returns their number. */
  async insert(clients: number, bytes: number, continues: (count: number) => boolean, pauseMs = 0): Promise<number> {
    const client = connectRaft({ servers: Object.values(this.#addresses).slice(0, 3), timeoutMs: 60_000 });
    const text = randomBytes(bytes / 2).toString('hex');
    let count = 0;
    const work = async (): Promise<void> => {
      while (continues(count)) {
        await client.propose(['add', text, Date.now()]);
        count++;
        if (pauseMs > 0) await pause(pauseMs);
      }
    };
    await Promise.all(Array.from({ length: clients }, work));
    await client.close();
    return count;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const id of this.ids) await this.kill(id);
  }
}

async function startGroup(folder: string): Promise<Group> {
  const group = new Group(folder, await freePorts(4));
  await Promise.all(['a', 'b', 'c'].map((id) => group.start(id)));
  await pause(5_000); // the server with the highest id takes over
  return group;
}

async function insertsOfGrp(folder: string): Promise<number> {
  await using group = await startGroup(folder);
  const startedAt = performance.now();
  const count = await group.insert(clientCount, rowBytes, () => performance.now() < startedAt + plan.seconds * 1_000);
  return count / ((performance.now() - startedAt) / 1_000);
}

/** Its own benchmark inserts rows of the same size, and writes one line for each that has succeeded. */
async function insertsOfDqlite(folder: string): Promise<number> {
  mkdirSync(folder, { recursive: true });
  const [first = '', ...others] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const start = (...flags: string[]) => spawn('dqlite-benchmark', ['--dir', folder, ...flags], { stdio: 'ignore' });
  const load = ['--workers', `${clientCount}`, '--value-size', `${rowBytes}`, '--duration', `${plan.seconds}`];
  const driver = start('--db', first, '--driver', '--cluster', [first, ...others].join(), ...load);
  const followers = others.map((address) => start('--db', address, '--join', first));
  const [code] = await once(driver, 'exit');
  for (const child of followers) child.kill('SIGKILL');
  if (code !== 0) throw new Error(`dqlite-benchmark has ended with ${code}`);

  const results = globSync(join(folder, '**/results/*-exec-*')).map((file) => readFileSync(file, 'utf8'));
  return results.reduce((sum, text) => sum + Number(/^n (\d+)/m.exec(text)?.[1]), 0) / plan.seconds;
}

async function measureInserts(folder: string) {
  const [grp, dqlite]: [number[], number[]] = [[], []];
  for (let turn = 0; turn < plan.turns; turn++) {
    grp.push(await insertsOfGrp(join(folder, `grp-${turn}`)));
    if (hasDqlite) dqlite.push(await insertsOfDqlite(join(folder, `dqlite-${turn}`)));
  }
  if (grp.length === 0) return [];
  const [own, other] = [percentile(grp, 0.5), percentile(dqlite, 0.5)];
  const beside = hasDqlite && { dqlite: Math.round(other), ratio: Number((own / other).toFixed(2)) };
  return [{ what: `inserts/s, ${clientCount} clients, median`, grp: Math.round(own), ...beside }];
}

/** Runs a step while one client inserts, and returns the elections meanwhile. */
async function electionsDuring(group: Group, step: () => Promise<unknown>): Promise<number> {
  const before = await group.call('a', 'facts');
  const running = { isDone: false };
  const inserting = group.insert(1, rowBytes, () => !running.isDone, 5);
  await step().finally(() => (running.isDone = true));
  await inserting;
  return (await group.call('a', 'facts')).term - before.term;
}

async function measureLarge(folder: string) {
  await using group = await startGroup(folder);
  const rowCount = (plan.mebibytes * 2 ** 20) / 16_384;
  const filling = await electionsDuring(group, () => group.insert(16, 16_384, (count) => count < rowCount));
  const snapshots = await electionsDuring(group, async () => {
    for (const id of ['a', 'b', 'c']) await group.call(id, 'snapshot');
  });

  // The log now has entries after the snapshot, which the restart must skip.
  await group.insert(clientCount, rowBytes, (count) => count < 1_000);
  const before = await group.call('c', 'verify');
  const { databaseMebibytes } = await group.call('a', 'facts');
  await group.kill('a');
  const restartSeconds = await group.start('a');
  const { restores, applies } = await group.call('a', 'facts');
  const restarted = await group.call('c', 'verify');
  await group.kill('a');
  group.loseDatabase('a');
  const rebuildSeconds = await group.start('a');
  const rebuilt = await group.call('c', 'verify');

  let joinSeconds = 0;
  const joining = await electionsDuring(group, async () => (joinSeconds = await group.start('d')));
  await until(async () => (await group.call('c', 'verify')).isEqual, 'the new server is equal', timeoutSeconds * 1_000);
  const digests = [before, restarted, rebuilt].flatMap((found) => Object.values(found.digests));
  const peakMegabytes = Math.max(...group.peaks, ...(await group.facts()).map((facts) => facts.peakMegabytes));
  const seconds = { restart: restartSeconds, rebuild: rebuildSeconds, join: joinSeconds };
  return {
    state: { databaseMebibytes, peakMegabytes, restores, applies, checksums: new Set(digests).size },
    seconds: Object.fromEntries(Object.entries(seconds).map(([what, value]) => [what, Number(value.toFixed(2))])),
    elections: { filling, snapshots, joining },
  };
}

await report({ name: 'sqlite', isJson: values.json, dir: values.dir, plan }, async (folder) => {
  // Users run JavaScript. From the sources, each server would need further memory and time to strip the types.
  program = join(folder, 'server.mjs');
  const entryPoints = [join(import.meta.dirname, './sqlite-server.ts')];
  await build({
    entryPoints,
    outfile: program,
    bundle: true,
    platform: 'node',
    format: 'esm',
    conditions: ['@grp/source'],
  });

  const inserts = await measureInserts(folder);
  const { state, seconds, elections } = await measureLarge(join(folder, 'large'));
  const promises = [
    ...atMost('restart: restores', 0, state.restores),
    ...atMost('restart: commands applied again', 0, state.applies),
    ...atMost('different checksums, before and after', 1, state.checksums),
    ...atMost('most memory of a server, MB', 300, state.peakMegabytes),
    ...atMost(
      'elections during snapshots and the join',
      0,
      elections.filling + elections.snapshots + elections.joining,
    ),
  ];
  return { inserts, state, seconds, elections, promises };
});
