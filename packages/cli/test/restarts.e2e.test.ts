// The table of restarts: each way to start three nodes that the manual teaches, stopped in order or killed, and then each
// pair alone. Every role with stored data serves it.
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { NodeStatus } from '@grp/node';
import { freePorts } from '@grp/testkit/free-ports';
import { isLong } from '@grp/testkit/long';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { until } from '@grp/testkit/until';
import { expect, onTestFinished, test } from 'vitest';
import { grpArgs, runGrp, startGrp, type GrpProcess } from './support/process.ts';

const all = [0, 1, 2];
const pairs = [
  [1, 2],
  [0, 1],
  [0, 2],
] as const;
const joinTimeoutMs = 30_000;

/** The flags of the node `at`. */
type Way = (at: number, seeds: readonly string[], clusterFile: string) => readonly string[];

const ways: Record<string, Way> = {
  'the first node as seed': (at, seeds) => (at === 0 ? [] : ['--join', String(seeds[0])]),
  'all seeds and --expect': (_, seeds) => ['--join', seeds.join(','), '--expect', '3'],
  'a cluster file': (_, seeds, file) => ['--cluster-config', file, '--join', seeds.join(',')],
};
const rows = Object.entries(ways)
  .flatMap(([name, way]) => (['SIGTERM', 'SIGKILL'] as const).map((signal) => ({ name, way, signal })))
  .filter((_, at) => isLong || at === 0 || at === 3);

async function threeNodes(way: Way) {
  const folder = await temporaryFolder();
  const bases = await freePorts(3, 9);
  const address = (at: number, offset = 0): string => `127.0.0.1:${Number(bases[at]) + offset}`;
  const [clusterFile, seeds] = [join(folder, 'cluster.json'), all.map((at) => address(at))];
  const servers = Object.fromEntries(all.map((at) => [`n${at}`, { client: address(at, 5), peer: address(at, 4) }]));
  writeFileSync(clusterFile, JSON.stringify({ servers }));

  const running = new Map<number, GrpProcess>();
  async function stop(order: readonly number[], signal: NodeJS.Signals): Promise<void> {
    for (const at of order) {
      running.get(at)?.child.kill(signal);
      await running.get(at)?.ended;
    }
  }
  onTestFinished(() => stop(all, 'SIGKILL'));

  function start(at: number, ...more: string[]): GrpProcess {
    const own = ['--name', `n${at}`, '--bind', address(at), '--data-dir', join(folder, 'data', `n${at}`), ...more];
    const node = startGrp(['node', 'start', '--role', 'gms,chat,dfs,kv', ...own, ...way(at, seeds, clusterFile)]);
    running.set(at, node);
    return node;
  }

  /** Repeats a command until its output has this text. */
  async function ask(at: number, argv: readonly string[], text = ''): Promise<unknown> {
    let last: Awaited<ReturnType<typeof runGrp>> | undefined;
    const works = async (): Promise<boolean> => {
      if (running.get(at)?.child.exitCode !== null) throw new Error(`n${at} has ended: ${running.get(at)?.stderr()}`);
      last = await runGrp(...argv, '--node', `http://${address(at, 7)}`);
      return last.code === 0 && JSON.stringify(last.documents).includes(text);
    };
    await until(works, argv.join(' '), 90_000, () => last);
    return last?.documents[0];
  }

  const status = async (at: number) => (await ask(at, ['node', 'status'])) as NodeStatus;
  return { folder, address, start, stop, ask, status };
}

test.for(rows)('with $name, two nodes serve their data after $signal', { timeout: 600_000 }, async (row) => {
  const { folder, address, start, stop, ask, status } = await threeNodes(row.way);
  const path = (name: string): string => join(folder, name);
  writeFileSync(path('file'), randomBytes(300_000));
  writeFileSync(path('jobs.yaml'), `touch:\n  cron: * * * * * *\n  command: touch ${path('ran')}\n`);
  const login = ['--dir', path('login')];

  for (const at of all) start(at, '--timeout', '0');
  for (const at of all) await ask(at, ['node', 'status', '--check']);
  await ask(0, ['kv', 'put', 'colour', 'blue']);
  await ask(0, ['dfs', 'put', path('file'), 'file']);
  const account = ['ann', '--password-stdin', '--servers', address(0, 5), '--timeout', '60s'];
  for (const verb of ['register', 'login']) {
    execFileSync(process.execPath, [...grpArgs, 'chat', verb, ...account, ...login], { input: 'a long password\n' });
  }
  await ask(0, ['chat', 'send', 'general', 'hello', ...login]);
  for (const at of all) await ask(at, ['node', 'check-stop']);
  await stop(all.toReversed(), row.signal);
  cpSync(path('data'), path('stopped'), { recursive: true });

  for (const pair of isLong ? pairs : pairs.slice(0, 1)) {
    for (const name of ['data', 'ran']) rmSync(path(name), { recursive: true, force: true });
    cpSync(path('stopped'), path('data'), { recursive: true });
    for (const at of pair) start(at, '--jobs', path('jobs.yaml'));

    for (const at of pair) {
      await until(
        async () => (await status(at)).notReady.every(({ role }) => role === 'gms'),
        'only gms waits',
        90_000,
        () => status(at),
      );
      await ask(at, ['kv', 'get', 'colour'], 'blue');
      await ask(at, ['chat', 'history', 'general', ...login], 'hello');
      await ask(at, ['dfs', 'get', 'file', path('back')]);
      expect(readFileSync(path('back')).equals(readFileSync(path('file')))).toBe(true);
      rmSync(path('back'));
      expect(await status(at)).toMatchObject({ wasMember: true });
    }
    await until(() => existsSync(path('ran')), 'a job runs');

    if (row === rows[0] && pair === pairs[0]) {
      await ask(1, ['node', 'status'], 'restart the running nodes with --expect');
      if (isLong) await until(async () => (await status(1)).uptimeMs > joinTimeoutMs + 15_000);
    }
    await stop(pair, 'SIGKILL');
  }
});

test.runIf(isLong)(
  'two nodes that have seen each other leave meet again, and only a given --timeout ends one',
  async () => {
    const { start, stop, ask } = await threeNodes(ways['the first node as seed'] as Way);
    for (const at of all) start(at, '--timeout', '0');
    for (const at of all) await ask(at, ['node', 'check-stop']);
    await stop([2, 1], 'SIGTERM');
    start(2);
    await ask(2, ['kv', 'put', 'colour', 'blue']);
    await stop([2, 0], 'SIGTERM');

    start(1);
    await ask(1, ['node', 'status'], 'running');
    const impatient = start(2, '--timeout', '10s');
    expect(await impatient.ended).toBe(5);
    expect(impatient.stderr()).toContain('Other nodes have responded, but the role gms has not found');
  },
);
