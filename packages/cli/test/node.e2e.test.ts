import { execFile } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { freeBasePorts } from '../src/commands/cluster/up.ts';
import { runGrp, startGrp, type GrpProcess } from './support/process.ts';

const folder = mkdtempSync(join(tmpdir(), 'grp-cli-'));
const free = ['--bind', '127.0.0.1:0'];

test.each(['SIGINT', 'SIGTERM'] as const)(
  'node start says when it serves, and leaves at the first %s with exit code 0',
  async (signal) => {
    const readyFile = join(folder, `${signal}.json`);
    const node = startGrp(['node', 'start', '--name', 'a', ...free, '--ready-file', readyFile]);
    const line = await node.line(/^a is ready: swim on port \d+; HTTP at http:/);
    const ready = JSON.parse(readFileSync(readyFile, 'utf8')) as {
      pid: number;
      name: string;
      http: string;
      ports: { swim: number; http: number };
    };
    expect(ready).toEqual({
      pid: node.child.pid,
      name: 'a',
      http: expect.stringMatching(/^http:/),
      ports: { swim: expect.any(Number), http: expect.any(Number) },
    });
    expect(line).toContain(ready.http);
    const status = await runGrp('node', 'status', '--node', ready.http);
    expect(status.documents[0]).toMatchObject({
      schema: 'grp.node.status/1',
      name: 'a',
      pid: node.child.pid,
      ready: true,
    });
    node.child.kill(signal);
    expect(await node.ended).toBe(0);
    expect(node.stdout().trimEnd().split('\n')).toHaveLength(1);
    expect(node.stderr()).toContain('node.stopped');
  },
);

test('SIGHUP opens the log file again, reads the log level again, and does not end the node', async () => {
  const [log, config] = [join(folder, 'hup.log'), join(folder, 'hup.yaml')];
  writeFileSync(config, 'log-level: warn');
  const flags = ['--log-file', log, '--log-format', 'json', '--config', config];
  const node = startGrp(['node', 'start', '--name', 'h', ...free, ...flags]);
  await node.line(/^h is ready/);
  renameSync(log, `${log}.1`);
  writeFileSync(config, 'log-level: info');
  node.child.kill('SIGHUP');
  await expect.poll(() => existsSync(log) && readFileSync(log, 'utf8')).toContain('node.reloaded');
  node.child.kill('SIGTERM');
  expect(await node.ended).toBe(0);
  expect(readFileSync(`${log}.1`, 'utf8')).toBe('');
  expect(node.stderr()).toBe('');
});

test('node start --json prints one document; node stop ends it', async () => {
  const node = startGrp(['node', 'start', '--name', 'b', ...free, '--json', '--log-format', 'json']);
  const ready = JSON.parse(await node.line(/^\{/)) as { schema: string; http: string };
  expect(ready.schema).toBe('grp.node.ready/1');
  const stopped = await runGrp('node', 'stop', '--node', ready.http);
  expect(stopped.code).toBe(0);
  expect(stopped.documents[0]).toMatchObject({ schema: 'grp.node.stop/1', name: 'b' });
  expect(await node.ended).toBe(0);
  for (const line of node.stderr().trimEnd().split('\n')) expect(() => JSON.parse(line)).not.toThrow();
});

test.runIf(isLong)(
  'a node whose seed has responded never gives up, and says that it is ready when its group is complete',
  async () => {
    const bases = (await freeBasePorts('127.0.0.1', 3)).map((port) => `127.0.0.1:${port}`);
    const start = (name: string, index: number, timeout: string): GrpProcess => {
      const place = ['--bind', bases[index] ?? '', '--join', bases.join(), '--expect', '3'];
      const readyFile = join(folder, `group-${name}.json`);
      return startGrp([
        'node',
        'start',
        '--name',
        name,
        '--role',
        'gms',
        ...place,
        '--timeout',
        timeout,
        '--ready-file',
        readyFile,
      ]);
    };
    const ann = start('ann', 0, '0');
    await expect.poll(() => ann.stderr()).toContain('node.listening');
    const bob = start('bob', 1, '1s');
    await expect.poll(() => bob.stderr()).toContain('node.running');
    await sleep(2_000);
    expect([bob.child.exitCode, bob.stdout()]).toEqual([null, '']);
    const all = [ann, bob, start('cid', 2, '1s')];
    await Promise.all(all.map((node) => node.line(/ is ready: gms on port/)));
    for (const name of ['ann', 'bob', 'cid']) {
      expect(JSON.parse(readFileSync(join(folder, `group-${name}.json`), 'utf8'))).toMatchObject({ name });
    }
    for (const node of all) node.child.kill('SIGTERM');
    expect(await Promise.all(all.map((node) => node.ended))).toEqual([0, 0, 0]);
  },
);

test.each([
  ['a role that runs elsewhere', ['--role', 'messenger'], 2, 'NODE_ROLE_UNAVAILABLE'],
  ['a role that never was', ['--role', 'wizard'], 2, 'NODE_ROLE_UNKNOWN'],
  ['HTTP for all without a token', ['--http', '0.0.0.0:0'], 2, 'NODE_TOKEN_NEEDED'],
  ['a key file that is not there', ['--key-file', '/nonexistent/key'], 3, 'NODE_FILE_UNREADABLE'],
])('node start with %s fails in words', async (_, flags, code, errorCode) => {
  const outcome = await runGrp('node', 'start', ...free, ...flags);
  expect(outcome.code).toBe(code);
  expect(outcome.documents).toEqual([
    { error: { code: errorCode, message: expect.stringMatching(/\S/), hint: expect.stringMatching(/\S/) } },
  ]);
});

test.concurrent.each(['swim', 'gms', 'kv'])(
  'a node with the role %s names its silent seed, and gives up after --timeout',
  async (role) => {
    const flags = ['--role', role, '--data-dir', join(folder, role), '--join', '127.0.0.1:1', '--timeout', '3s'];
    const log = join(folder, `${role}.log`);
    const { code, documents } = await runGrp('node', 'start', ...free, ...flags, '--log-file', log);
    const seed = expect.stringContaining('127.0.0.1:1 (connection refused)');
    expect({ code, log: readFileSync(log, 'utf8') }).toEqual({ code: 5, log: seed });
    expect(documents.at(-1)).toMatchObject({ error: { code: 'CLI_JOIN_TIMEOUT', message: seed } });
  },
);

test('a name and a port that are taken are conflicts', async () => {
  const node = startGrp(['node', 'start', '--name', 'c', ...free, '--json']);
  const { ports } = JSON.parse(await node.line(/^\{/)) as { ports: { swim: number } };
  const seed = `127.0.0.1:${ports.swim}`;
  const sameName = await runGrp('node', 'start', '--name', 'c', ...free, '--join', seed);
  expect(sameName).toMatchObject({ code: 6, documents: [{ error: { code: 'SWIM_NAME_TAKEN' } }] });
  const samePort = await runGrp('node', 'start', '--name', 'd', '--bind', seed, '--http', '127.0.0.1:0');
  expect(samePort.code).toBe(6);
  node.child.kill('SIGTERM');
  expect(await node.ended).toBe(0);
});

test.skipIf(!existsSync('/bin/sh'))('a reader that goes away is no error', async () => {
  const entry = fileURLToPath(new URL('../bin/dev.ts', import.meta.url));
  const line = `${process.execPath} --conditions=@grp/source ${entry} --help; echo "code $?" >&2`;
  const { stdout, stderr } = await promisify(execFile)('/bin/sh', ['-c', `(${line}) | head -1`]);
  expect(stdout.split('\n')).toHaveLength(2);
  expect(stderr).toContain('code 0');
  expect(stderr).not.toContain('EPIPE');
});
