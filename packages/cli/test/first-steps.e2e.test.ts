// The first commands of a new user, on a pseudo-terminal and in pipes.
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { stripVTControlCharacters } from 'node:util';
import { silentPeer } from '@grp/testkit/silent-peer';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { freeBasePorts } from '../src/commands/cluster/up.ts';
import { cliEntry } from '../src/entry.ts';
import { grpWith } from './support/grp-with.ts';
import { startGrp } from './support/process.ts';
import { grp } from './support/run.ts';

const python = ['/usr/bin/python3', 'python3'].find(
  (name) => spawnSync(name, ['-c', 'import pty, termios, os; os.waitstatus_to_exitcode']).status === 0,
);
const longWait = { timeout: 60_000 };

/** Runs a command in a terminal of 80 columns. */
function inTerminal(argv: readonly string[]) {
  const helper = fileURLToPath(new URL('./support/terminal.py', import.meta.url));
  const child = spawn(python ?? '', [helper, '80', '24', process.execPath, ...cliEntry(), ...argv]);
  const ended = new Promise((resolve) => child.once('close', resolve));
  const type = (text: string): void => void child.stdin.write(text);
  child.stdin.on('error', () => {}); // it has ended
  onTestFinished(async () => {
    type('\u0011\u0003');
    await ended;
  });

  let shown = '';
  child.stdout.setEncoding('utf8').on('data', (chunk: string) => (shown += chunk));
  const screen = (): string => stripVTControlCharacters(shown).replaceAll('\r', '');
  return { screen, ended, type, sees: (text: string | RegExp) => expect.poll(screen, longWait).toMatch(text) };
}

/** The words of the commands on a screen, without `grp`. */
function commandsOn(screen: string): readonly string[][] {
  return (screen.replaceAll(/ \\\n +/g, ' ').match(/(?<=^ {4}grp ).*/gm) ?? []).map((line) => line.split(' '));
}

test.skipIf(python === undefined)(
  'the commands on the first screen work, also while the terminal is stopped',
  async () => {
    const [base = 0] = await freeBasePorts('127.0.0.1', 1, 32);
    const dataDir = join(await temporaryFolder(), 'data');
    const a = inTerminal(`node start --name a --role kv --bind 127.0.0.1:${base} --data-dir ${dataDir}`.split(' '));
    await a.sees('a is ready.');
    const [joining = [], trying = []] = commandsOn(a.screen());

    a.type('\u0013'); // Ctrl-S
    const b = inTerminal([...joining, '--name', 'b', '--log-level', 'info']);
    await b.sees(/INFO: raft\.role group=kv role=\S+ term=\d+ leader=a/);
    expect((await grp(...trying)).code).toBe(0);

    a.type('\u0011\u0003');
    expect(await a.ended).toBe(0);
    expect(a.screen()).toMatch(/a leads kv\.\n[^]*a has stopped\.\n$/);
    expect(a.screen()).not.toMatch(/INFO|WARN|^.{81}/m);
  },
  120_000,
);

test('in a pipe, a server says that it is ready only when a majority runs, but its ready file comes before', async () => {
  const folder = await temporaryFolder();
  const [a = 0, b = 0] = await freeBasePorts('127.0.0.1', 2);
  const server = (port: number) => ({ client: `127.0.0.1:${port + 5}`, peer: `127.0.0.1:${port + 4}` });
  const file = join(folder, 'cluster_config.json');
  writeFileSync(file, JSON.stringify({ servers: { a: server(a), b: server(b) } }));
  const start = (name: string, port: number) => {
    const own = ['--name', name, '--bind', `127.0.0.1:${port}`, '--data-dir', join(folder, name)];
    return startGrp(['node', 'start', '--config-file', file, ...own, '--ready-file', join(folder, `${name}.json`)]);
  };

  const first = start('a', a);
  await first.line(/^It cannot serve yet, because there is no leader/);
  expect(first.stdout()).toMatch(/^a is running: /);
  expect(Object.keys(JSON.parse(readFileSync(join(folder, 'a.json'), 'utf8')) as object)).toEqual([
    'pid',
    'name',
    'http',
    'ports',
    'waitsFor',
  ]);

  const second = start('b', b);
  await first.line(/^a is ready: /);
  for (const node of [first, second]) node.child.kill('SIGTERM');
  expect(await Promise.all([first.ended, second.ended])).toEqual([0, 0]);
}, 120_000);

test.skipIf(python === undefined)(
  'the chat names a new room, searches for several words, and lets a person leave with /quit',
  async () => {
    const folder = await temporaryFolder();
    const node = startGrp([
      'node',
      'start',
      '--role',
      'chat',
      '--web',
      '127.0.0.1:0',
      '--bind',
      '127.0.0.1:0',
      '--data-dir',
      join(folder, 'a'),
    ]);
    const [http = ''] = /http:[\d/.:]+\d/.exec(await node.line(/ is ready: /)) ?? [];
    const where = ['--node', http, '--dir', folder];
    const password = String((await grp('chat', 'create-account', 'ann', '--json', ...where)).lines[0]?.['password']);
    const login = inTerminal(['chat', 'login', 'ann', ...where]);
    await login.sees('Password');
    login.type(`${password}\r`);
    expect(await login.ended).toBe(0);

    const mistyped = await grp('chat', 'send', 'genral', 'tea at five', ...where);
    expect(mistyped).toMatchObject({ code: 3, stderr: expect.stringContaining('the message was not sent') });
    expect((await grp('chat', 'send', 'general', 'tea', 'at', 'five', ...where)).stderr).toBe('');
    expect((await grp('chat', 'search', 'five', 'tea', ...where)).stdout).toMatch(/^general .* tea at five\n$/);

    await grp('chat', 'join', 'genral', ...where);
    const talk = inTerminal(['chat', 'watch', 'genral', '--talk', ...where]);
    await talk.sees(/\/quit or Ctrl-D leaves[^]*genral> /);
    talk.type('\u001B[200~/exit\u001B[201~\r/quit\r');
    expect(await talk.ended).toBe(0);
    expect((await grp('chat', 'history', 'genral', ...where)).stdout).toMatch(/ann: \/exit\n$/);

    await grp('chat', 'delete-room', 'genral', ...where);
    const slip = inTerminal(['chat', 'watch', 'genral', '--talk', ...where]);
    await slip.sees(/does not exist[^]*genral> /);
    slip.type('/quit\r');
    for (const words of ['join plan', 'invite plns']) {
      expect((await grp('chat', ...words.split(' '), ...where)).stderr).toContain('is new and public');
    }

    const secret = String((await grp('chat', 'create-account', 'bob', '--json', ...where)).lines[0]?.['password']);
    await grp('chat', 'create-room', 'plans', ...where);
    expect((await grp('chat', 'invite', 'plans', '--page', 'example.org', ...where)).code).toBe(2);
    // The login has only the chat's port.
    const link = (await grp('chat', 'invite', 'plans', '--dir', folder)).stdout.trim();
    await grpWith(`${secret}\n`, 'chat', 'login', 'bob', '--password-stdin', ...where);
    expect((await grp('chat', 'join', link, ...where)).stdout).toBe('plans is one of your rooms.\n');
    await grp('chat', 'send', 'plans', 'unread\nso far', '--as', 'ann', ...where);
    await grp('chat', 'send', '@bob', 'psst', '--as', 'ann', ...where);

    const bob = inTerminal(['chat', 'watch', 'plans', '--talk', ...where]);
    await bob.sees(/ann: unread\n +\| {2}so far/);
    await bob.sees('1 unread from ann');
    bob.type('/help\r/msg ann only for you\r//etc\r');
    await bob.sees(/\/\/TEXT[^]*Not sent: \/msg[^]* 2 {2}bob: \/etc/);
    await grp('chat', 'delete-room', 'plans', '--as', 'ann', ...where);
    expect([await bob.ended, bob.screen()]).toEqual([3, expect.stringContaining('This room was deleted')]);

    // A pipe without a reader ends after its last line.
    await grp('chat', 'join', 'new', ...where);
    const piped = spawn(process.execPath, [...cliEntry(), 'chat', 'watch', 'new', '--talk', ...where]);
    onTestFinished(() => void piped.kill());
    piped.stdout.destroy();
    piped.stdin.end('/help\n//two\n');
    expect(await once(piped, 'exit')).toEqual([0, null]);
    expect((await grp('chat', 'history', 'new', ...where)).stdout).toMatch(/bob: \/help\n.*bob: \/\/two\n$/);
    node.child.kill('SIGTERM');
    await node.ended;
  },
  120_000,
);

test('without a node, kv put says what it waits for, and does not warn of a write', async () => {
  const [port = 0] = await freeBasePorts('127.0.0.1', 1);
  const { code, stderr } = await grp('kv', 'put', 'a', 'b', '--node', `http://127.0.0.1:${port}`, '--timeout', '1s');
  expect(code).toBe(5);
  expect(stderr).toMatch(/^Waiting up to 1 s for a node at .* \(connection refused\)\.\n[^]*--role kv/);
  expect(stderr).not.toContain('take effect');
});

test('kv put says what it waits for if the host drops packets, and does not warn of a write', async () => {
  const peer = await silentPeer('127.0.0.1', { fill: true });
  onTestFinished(() => peer.close());
  const { code, stderr } = await grp('kv', 'put', 'a', 'b', '--node', `http://${peer.address}`, '--timeout', '2s');
  expect(code).toBe(5);
  expect(stderr).toMatch(/^Waiting up to 2 s for a node at .* \(no response\)\.\n/);
  expect(stderr).not.toContain('take effect');
});

test.each(['http://127.0.0.1', 'https://127.0.0.1', 'http://localhost'])(
  'a command obeys --timeout if %s drops packets',
  async (host) => {
    const peer = await silentPeer('127.0.0.1', { fill: true });
    onTestFinished(() => peer.close());
    const { code, stderr } = await grp(
      'node',
      'status',
      '--node',
      peer.address.replace('127.0.0.1', host),
      '--timeout',
      '200ms',
    );
    expect(code).toBe(5);
    expect(stderr).toContain('no response');
  },
  30_000,
);

test('kv put warns of its write if a node has got it and has gone', async () => {
  const server = createServer((request) => {
    server.close();
    request.socket.destroy();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  expect((await grp('kv', 'put', 'a', 'b', '--node', url, '--timeout', '2s')).stderr).toContain(
    'may still take effect',
  );
});

test('an error prints no escape sequence of a name', async () => {
  const { stderr } = await grp('dfs', 'put', join(await temporaryFolder(), 'e\u001B[31mvil'));
  expect(stderr).toContain('vil');
  expect(stderr).not.toContain('\u001B');
});

test('an error shows the invisible characters of a name, and keeps its emoji', async () => {
  const { stderr } = await grp('dfs', 'a\u200Bb-é👩\u200D💻');
  expect(stderr).toContain('a\\u200bb-é👩\u200D💻');
});

test('without a tracker, the messenger says how to start one', async () => {
  const [port = 0] = await freeBasePorts('127.0.0.1', 1);
  const flags = ['--nick', 'ann', '--data-dir', await temporaryFolder(), '--timeout', '500ms'];
  const messenger = startGrp(['messenger', '--tracker', `127.0.0.1:${port}`, ...flags]);
  expect(await messenger.ended).toBe(5);
  expect(messenger.stderr()).toMatch(
    /^grp: No tracker responds .*\n {2}Start one with "grp node start --role tracker"/,
  );
});

test.skipIf(python === undefined)(
  '"cluster up" suggests commands that work for its roles and flags',
  async () => {
    const where = ['--base-port', '0', '--dir', await temporaryFolder()];
    const up = inTerminal(['cluster', 'up', '-n', '1', '--role', 'chat', '--chat-invited-only', ...where]);
    await up.sees(/In another terminal: .*cluster status/);
    expect(up.screen()).toContain('chat create-account NAME');
  },
  180_000,
);
