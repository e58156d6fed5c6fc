// Exit code 0 means that all was done, to the thing that was named.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer, text } from 'node:stream/consumers';
import { DfsClient } from '@grp/dfs/node';
import { createNode, type Node } from '@grp/node';
import { freePorts } from '@grp/testkit/free-ports';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { NodeClient } from '../src/client/http-client.ts';
import { serviceAddress } from '../src/client/locate.ts';
import { getBytes, putBytes } from '../src/commands/dfs/files.ts';
import { bindOf } from '../src/commands/node/index.ts';
import { pipedLines } from '../src/frame/input.ts';
import { grpArgs } from './support/process.ts';
import { grp } from './support/run.ts';

const dir = mkdtempSync(join(tmpdir(), 'grp-scripts-'));
/** It stands for the address of a host. Only Linux has further loopback addresses. */
const host = process.platform === 'linux' ? '127.0.0.2' : '127.0.0.1';
let node: Node;
let client: NodeClient;
/** A list whose first node is down. */
let nodes: string;

beforeAll(async () => {
  const roles = ['kv', 'dfs', 'chat', 'tracker'] as const;
  node = await createNode({
    bind: `${host}:0`,
    http: '127.0.0.1:0',
    roles,
    dfsReplicas: 1,
    dataDir: join(dir, 'data'),
  });
  await node.start();
  await node.ready();
  client = NodeClient.local(node.http, 60_000);
  nodes = `http://127.0.0.1:${(await freePorts(1))[0]},${node.http}`;
});
afterAll(async () => {
  await node.stop({ leave: false });
  rmSync(dir, { recursive: true, force: true });
});

const ask = (...argv: string[]) => grp(...argv, '--node', nodes, '--timeout', '60s');

function start(...argv: string[]) {
  const env = { ...process.env, GRP_NODE: nodes, GRP_TIMEOUT: '60s', XDG_STATE_HOME: dir };
  const child = spawn(process.execPath, [...grpArgs, ...argv], { env });
  onTestFinished(() => void child.kill('SIGKILL'));
  child.stdin.on('error', () => {});
  const all = Promise.all([once(child, 'exit'), buffer(child.stdout), text(child.stderr)]);
  return { child, ended: all.then(([[code], stdout, stderr]) => ({ code, stdout, stderr })) };
}

function pipeInto(input: Buffer, ...argv: string[]) {
  const { child, ended } = start(...argv);
  child.stdin.end(input);
  return ended;
}

describe('output', () => {
  test('has the bytes of a value', async () => {
    await pipeInto(Buffer.of(0, 255, 27), 'kv', 'put', 'binary', '-');
    expect((await start('kv', 'get', 'binary').ended).stdout).toEqual(Buffer.of(0, 255, 27, 10));
  });

  test('has one whole line for each entry of a list, and nothing else', async () => {
    const long = 'x'.repeat(50_000);
    await ask('kv', 'put', 'list/a', `${long}\n\u001B[31mend`);
    expect((await ask('kv', 'get', 'list/', '--prefix')).stdout).toBe(`list/a ${long} end\n`);
    expect(await ask('kv', 'get', 'none/', '--prefix')).toMatchObject({ code: 0, stdout: '' });
    expect(await ask('kv', 'lease', 'list')).toMatchObject({ code: 0, stdout: '' });
  });

  test('gives a deletion its revision', async () => {
    const revision = Number((await ask('kv', 'put', 'brief', '1', '--json')).lines[0]?.['revision']);
    await ask('kv', 'rm', 'brief');
    await ask('kv', 'put', 'brief', '2');
    const { lines } = await ask('kv', 'watch', 'brief', '--from', String(revision), '--count', '2', '--json');
    expect(lines[1]).toMatchObject({ type: 'delete', revision: revision + 1 });
  });

  test('to /dev/stdout has only the content', async () => {
    await putBytes([client], 'plain', Buffer.from('content'));
    expect(await ask('dfs', 'get', 'plain', '/dev/stdout')).toMatchObject({ code: 0, stdout: 'content' });
  });
});

describe('saved files', () => {
  test('of an export are private if they are new, and otherwise keep their permissions', async () => {
    await putBytes([client], 'caf\u00E9', Buffer.from('new'));
    const file = join(dir, 'export', 'caf\u00E9');
    for (const mode of [0o600, 0o755]) {
      await ask('dfs', 'export', join(dir, 'export'), '--prefix', 'cafe\u0301');
      expect(statSync(file).mode & 0o777).toBe(mode);
      chmodSync(file, 0o755);
    }
  });

  test('of get-versions have names that fit', async () => {
    const name = 'ß'.repeat(127);
    await putBytes([client], name, Buffer.from('a'));
    await ask('dfs', 'get-versions', name, '1', join(dir, 'versions'));
    const [file = ''] = readdirSync(join(dir, 'versions'));
    expect(file).toMatch(/^1-v\d+-ß+$/);
    expect((await ask('dfs', 'get-versions', name, '1', join(dir, 'versions', file))).stderr).toContain(
      'not a directory',
    );
  });
});

describe('if the first node is down', () => {
  test.each([
    'node stop',
    'node status --check',
    'node check-stop',
    'node retire',
    'node faults --clear',
    'swim leave',
    'swim tags --set a=b',
    'raft snapshot',
    'tracker motd hello',
  ])('%s leaves the second one alone', async (line) => {
    expect(await ask(...line.split(' '))).toMatchObject({ code: 5 });
  });

  test.each(['node status', 'node faults', 'swim tags', 'tracker groups', 'kv members'])(
    '%s asks the second one',
    async (line) => {
      expect(await ask(...line.split(' '))).toMatchObject({ code: 0 });
    },
  );

  test('a pipe is stored whole at the second one', async () => {
    const content = Buffer.alloc(3_000_000, 'abcdefg');
    expect(await pipeInto(content, 'dfs', 'put', '-', 'piped')).toMatchObject({ code: 0 });
    expect((await getBytes([client], 'piped')).content.equals(content)).toBe(true);
  });
});

test('a command about one node accepts a list whose first node runs', async () => {
  const reversed = nodes.split(',').toReversed().join(',');
  expect(await grp('node', 'faults', '--clear', '--node', reversed)).toMatchObject({ code: 0 });
});

test('the rest of a pipe does not go to another node', async () => {
  const breaking = await listen((socket) =>
    socket.once('data', (head) =>
      String(head).startsWith('GET') ? socket.end('HTTP/1.1 200 OK\r\n\r\n{}') : socket.destroy(),
    ),
  );
  const put = pipeInto(Buffer.alloc(9_000_000), 'dfs', 'put', '-', 'rest', '--node', `http://${breaking},${node.http}`);
  expect(await put).toMatchObject({ code: 5 });
  await expect(getBytes([client], 'rest')).rejects.toMatchObject({ code: 'DFS_NOT_FOUND' });
});

test('a put whose input pauses blames the input', async () => {
  const { child, ended } = start('dfs', 'put', '-', 'paused', '--timeout', '2s', '--node', await listen(() => {}));
  child.stdin.write('begun');
  expect(await ended).toMatchObject({ code: 5, stderr: expect.stringMatching(/its input had paused.*127\.0\.0\.1/s) });
});

describe('a signal', () => {
  test('that comes with the end of a pipe stores no fragment', async () => {
    const { child, ended } = start('dfs', 'put', '-', 'fragment');
    await new Promise((resolve) => child.stdin.write(Buffer.alloc(2_000_000), resolve));
    child.kill('SIGSTOP');
    await once(child.stdin.end(), 'finish');
    child.kill('SIGINT');
    child.kill('SIGCONT');
    expect(await ended).toMatchObject({ code: 130, stderr: expect.stringContaining('nothing was put') });
  });

  test('that comes just after the end of a pipe drops its unfinished line', async () => {
    const interrupted = new AbortController();
    async function* input(): AsyncGenerator<Buffer> {
      yield Buffer.from('half a li');
      setImmediate(() => interrupted.abort());
    }
    const backlog: boolean[] = [];
    const lines = pipedLines(input(), {
      lineBytesMax: 100,
      signal: interrupted.signal,
      onBacklog: (has) => backlog.push(has),
    });
    await expect(lines.next()).rejects.toThrow('aborted');
    expect(backlog[0]).toBe(true);
  });

  test.each([
    ['node events', 0],
    ['node events --count 5', 143],
    ['node events --count 5 --duration 1h', 0],
  ])('ends %s with %i', async (line, code) => {
    const silent = await listen(() => child.kill('SIGTERM'));
    const { child, ended } = start(...line.split(' '), '--node', `http://${silent}`);
    expect(await ended).toMatchObject({ code });
  });

  test('ends a messenger with 0 that waits for more lines', async () => {
    const { child, ended } = start('messenger', '--node', node.http, '--nick', 'idle', '--group', 'ops');
    child.stdin.write('!g\n');
    await once(child.stdout, 'readable');
    child.kill('SIGTERM');
    expect(await ended).toMatchObject({ code: 0 });
  });

  test('makes a messenger fail that has not sent its lines', async () => {
    const tracker = await listen(() => child.kill('SIGTERM'));
    const { child, ended } = start('messenger', '--tracker', tracker, '--nick', 'ci', '--group', 'ops');
    child.stdin.end('the disk is full\n');
    expect(await ended).toMatchObject({ code: 143 });
  });
});

describe('addresses', () => {
  test.each(['chat', 'tracker'] as const)('the %s is found at the address of --bind', async (role) => {
    expect(await serviceAddress(role, client, undefined)).toBe(`${host}:${node.status().ports[role]}`);
  });

  test('a host is enough for the client of the file store', async () => {
    const dialed = Promise.withResolvers<string>();
    const dial = (address: string) => {
      dialed.resolve(address);
      return { write: () => true, end() {}, abort() {}, pause() {}, resume() {} };
    };
    const files = new DfsClient({ servers: ['server1'], streams: { dial } as never });
    files.servers().catch(() => {});
    expect(await dialed.promise).toBe('server1:7952');
    await files.close();
    expect(() => new DfsClient({ servers: ['a b'] })).toThrow(
      expect.objectContaining({ hint: expect.stringContaining('7952') }),
    );
  });

  test('--port agrees with the cluster file, or completes --bind', async () => {
    const file = join(dir, 'cluster.json');
    writeFileSync(file, '{"servers": {"a": "localhost:8001"}}');
    expect(await bindOf({ name: 'a', port: 8_001, 'cluster-config': file })).toBeUndefined();
    await expect(bindOf({ name: 'a', port: 8_002, 'cluster-config': file })).rejects.toThrow('has the port 8001');
    expect([await bindOf({ port: 9 }), await bindOf({ port: 9, bind: '[::]' })]).toEqual(['127.0.0.1:9', '[::]:9']);
    await expect(bindOf({ port: 9, bind: 'a:8' })).rejects.toThrow('--bind has the port 8');
    await expect(bindOf({ port: 9, join: ['server1'] })).rejects.toThrow('cannot reach');
  });

  test('a repeated name in a cluster file is refused', async () => {
    const file = join(dir, 'twice.json');
    writeFileSync(
      file,
      `{"servers": {"a": "${host}:1", "a": {"client": "${host}:${node.status().ports.chat}", "peer": "${host}:2"}}}`,
    );
    expect((await grp('chat', 'rooms', '--config-file', file, '--dir', dir)).stderr).toContain(
      'must be unique at line 1, column',
    );
  });
});

async function listen(onSocket: (socket: Socket) => unknown): Promise<string> {
  const server = createServer((socket) => void onSocket(socket.on('error', () => {})));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}
