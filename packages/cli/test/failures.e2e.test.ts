// Every command that needs a node names the true cause of each failure. All commands run in this process.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { createNode, type Node, type NodeOptions } from '@grp/node';
import { cert, key } from '@grp/testkit/certificate';
import { freePorts } from '@grp/testkit/free-ports';
import { isLong } from '@grp/testkit/long';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { portStep } from '../src/commands/cluster/up.ts';
import { COMMANDS } from '../src/commands.ts';
import { expectFailure, grp } from './support/run.ts';

const folder = mkdtempSync(join(tmpdir(), 'grp-failures-'));
const file = (name: string, content?: string | Buffer): string => {
  if (content !== undefined) writeFileSync(join(folder, name), content, { mode: 0o600 });
  return join(folder, name);
};

/** These work on files, or on the local cluster. */
const needsNoNode =
  /^(?:(?:cluster|lab|sim|metrics):.*|bench|demo|doctor|completion|keygen|restore|node:(?:start|set-aside)|gms:kill|chat:import|raft:(?:fork|recover|refill|restore|log))$/;

/** The words after a command, if a `1` for each argument is not enough. */
const words: Readonly<Record<string, string>> = {
  backup: file('backups'),
  messenger: `--nick ann --data-dir ${file('nicks')}`,
  top: '--once',
  'chat:export': file('export'),
  'chat:invite': 'general --page https://chat.example.org',
  'chat:register': 'ann --password-stdin',
  'chat:login': 'ann --password-stdin',
  'chat:passwd': '--password-stdin',
  'chat:delete-account': '--password-stdin',
  'dfs:backup': file('files'),
  'dfs:bucket': 'photos --owner ann',
  'dfs:export': file('exported'),
  'dfs:get': `name ${file('got')}`,
  'dfs:put': `${file('source', 'content')} name`,
  'dfs:restore': file('files.backup'),
  'job:once': 'report --cron @daily -- true',
  'kv:lease': 'list',
  'kv:txn': '{"do":[{"put":"a","value":"b"}]}',
  'raft:add': 'n9 --address 127.0.0.1:1',
  'raft:backup': file('group'),
  'raft:map': 'put a b',
  'swim:join': '127.0.0.1:1',
  'tracker:role': 'tea ann owner',
};

const ids = Object.keys(COMMANDS).filter((id) => !needsNoNode.test(id));

/** These try again until their time is over. */
const retries = /^(?:kv:|job:|messenger|gms:workers)/;

function argvOf(id: string, node: string, waits: boolean): readonly string[] {
  const { args } = COMMANDS[id as keyof typeof COMMANDS];
  const own = words[id]?.split(' ') ?? Object.values(args).flatMap(({ required }) => (required ? '1' : []));
  return ['--node', node, '--timeout', waits ? '2s' : '20s', '--dir', file('home'), ...own];
}

const nodes: Node[] = [];
const sockets = new Set<Socket>();
const servers: ReturnType<typeof createServer>[] = [];

async function listening(onSocket: (socket: Socket) => void): Promise<string> {
  const server = createServer((socket) => {
    sockets.add(socket.on('error', () => {}));
    onSocket(socket);
  });
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function running(name: string, options: NodeOptions): Promise<Node> {
  const dataDir = mkdtempSync(file(`${name}-`)); // a second try of a test finds the first node still running
  const node = await createNode({ name, bind: '127.0.0.1:0', http: '127.0.0.1:0', dataDir, ...options });
  nodes.push(node);
  await node.start();
  return node;
}

const hostOf = ({ http }: Node): string => new URL(http).host;

interface Failure {
  readonly open: () => Promise<string>;
  readonly cause: RegExp;
  readonly code: number;
  /** All commands wait for their timeout. */
  readonly isSlow?: boolean;
  /** The commands that do not meet this failure. */
  readonly except?: RegExp | undefined;
  /** By command, the exit code and the code of the error on which scripts of earlier releases rely. */
  readonly released?: Readonly<Record<string, { readonly code?: number; readonly name?: string }>>;
}

const unavailable = { 'kv:put': { name: 'KV_UNAVAILABLE' }, 'job:ls': { name: 'KV_UNAVAILABLE' } };

const failures: Readonly<Record<string, Failure>> = {
  'nothing listens': { open: async () => '127.0.0.1:1', cause: /connection refused/, code: 5, released: unavailable },
  'another protocol': {
    open: () => listening((socket) => socket.end('SSH-2.0-other\r\n')),
    cause: /another protocol/,
    code: 5,
  },
  TLS: {
    open: async () =>
      hostOf(await running('tls', { roles: ['swim'], tlsCert: file('c', cert), tlsKey: file('k', key) })),
    cause: /speaks TLS only.*--tls-ca/,
    code: 5,
  },
  token: {
    open: async () => hostOf(await running('token', { roles: ['swim'], tokenFile: file('t', 'a-secret-of-sixteen') })),
    cause: /token.*--token-file/,
    code: 4,
  },
  'no such role': {
    open: async () => hostOf(await running('bare', { roles: ['tracker'] })),
    cause: /does not run the role|has no chat server|has no Raft group/,
    code: 3,
    except: /^(?:node:.*|top|console|messenger|tracker:.*|swim:leave)$/,
  },
  'no such role, for the tracker': {
    open: async () => hostOf(await running('plain', { roles: ['swim'] })),
    cause: /does not run the role tracker/,
    code: 3,
    except: /^(?!messenger|tracker)/,
  },
  'no quorum': {
    async open() {
      const [base = 0] = await freePorts(1, portStep(['kv']));
      const at = (port: number) => ({ peer: `127.0.0.1:${port}`, client: `127.0.0.1:${port + 1}` });
      const clusterConfig = file('cluster.json', JSON.stringify({ servers: { a: at(base + 4), b: at(1), c: at(3) } }));
      const roles = ['raft', 'kv', 'chat', 'dfs', 'gms'] as const;
      return hostOf(await running('a', { roles, bind: `127.0.0.1:${base}`, clusterConfig, expect: 3 }));
    },
    cause: /majority|no leader|quorum/,
    code: 7,
    released: { ...unavailable, 'raft:verify': { code: 1, name: 'RAFT_NOT_VERIFIED' } },
    isSlow: true,
    except:
      /^(?:(?:node|swim|tracker):.*|top|console|messenger|gms:.*|chat:retention|raft:(?:status|snapshot)|kv:(?:members|endpoints)|dfs:(?:store|export))$/,
  },
  // These two wait 15 s at least.
  'too slow': {
    open: () => listening(() => {}),
    cause: /did not respond within \d+ ms/,
    code: 5,
    released: unavailable,
    isSlow: true,
    except: isLong ? undefined : /^node:(?:check-stop|retire)$/,
  },
};

beforeAll(async () => {
  process.setMaxListeners(0);
  const passwords = () => Readable.from([Buffer.from('a long password\nanother password\n')]);
  vi.spyOn(process, 'stdin', 'get').mockImplementation(passwords as never);
  mkdirSync(file('home'));
  file('home/chat-login.json', JSON.stringify({ name: 'ann', token: 'a'.repeat(43) }));
  const source = await running('store', { roles: ['dfs'], dfsReplicas: 1 });
  await source.ready();
  await grp('dfs', 'put', file('source', 'content'), 'name', '--node', source.http);
  await grp('dfs', 'backup', file('files.backup'), '--node', source.http);
});

afterAll(async () => {
  vi.restoreAllMocks();
  for (const socket of sockets) socket.destroy();
  for (const server of servers) server.close();
  await Promise.all(nodes.map((node) => node.stop({ leave: false })));
  rmSync(folder, { recursive: true, force: true });
});

describe('every command that needs a node', { timeout: 600_000 }, () => {
  test.each(Object.entries(failures))('names the cause and has its exit code: %s', async (_, failure) => {
    const node = await failure.open();
    const tried = ids.filter((id) => failure.except?.test(id) !== true);
    const wrong = new Map<string, string>();
    const waits = (id: string): boolean => failure.isSlow === true || retries.test(id);
    const run = async (id: string): Promise<void> => {
      const { code, name, text } = await expectFailure(id, argvOf(id, node, waits(id)));
      const released = failure.released?.[id] ?? {};
      const isRight = code === (released.code ?? failure.code) && name === (released.name ?? name);
      if (isRight && failure.cause.test(text)) wrong.delete(id);
      else wrong.set(id, `${code} ${name} ${text}`);
    };
    for (const id of tried) if (!waits(id)) await run(id);
    await Promise.all(tried.filter(waits).map(run));
    // The node shares this process. On a busy machine, all these commands together really make it too slow, so they ask alone.
    for (const [id, text] of wrong) if (text.includes('did not respond within')) await run(id);
    expect([...wrong]).toEqual([]);
  });
});

test('a wrong token is not reported as a missing one, and the doctor names it', async () => {
  const node = hostOf(await running('strict', { roles: ['swim'], tokenFile: file('right', 'a-secret-of-sixteen') }));
  const argv = ['--node', node, '--token-file', file('wrong', 'another-secret-of-sixteen')];
  const refused = { code: 4, name: 'NODE_TOKEN_REFUSED', text: expect.stringContaining(`token in ${file('wrong')}`) };
  for (const id of ['kv:ls', 'swim:members', 'top']) expect(await expectFailure(id, argv)).toEqual(refused);
  expect((await grp('doctor', ...argv)).stdout).toContain('were not checked. The node refuses the token');
});

test('the doctor says why a node is not ready', async () => {
  const node = hostOf(await running('lonely', { roles: ['kv'], join: ['127.0.0.1:1'], expect: 3 }));
  expect((await grp('doctor', '--node', node)).stdout).toMatch(/lonely runs and is not ready \(.*kv: /);
});

test('--node takes the base port of a node, and several nodes, for every protocol', async () => {
  const [base = 0] = await freePorts(1, portStep(['kv']));
  const node = await running('found', { roles: ['swim', 'kv', 'chat'], bind: `127.0.0.1:${base}`, http: undefined });
  await node.ready();
  for (const named of [`127.0.0.1:${base}`, `127.0.0.1:1,localhost:${base + 7}`]) {
    const run = (...argv: readonly string[]) => grp(...argv, '--node', named, '--dir', file('nobody'));
    expect(await run('kv', 'put', 'colour', 'blue')).toMatchObject({ code: 0 });
    expect(await run('kv', 'ls')).toMatchObject({ code: 0, stdout: 'colour\n' });
    expect(await run('kv', 'rm', 'colour')).toMatchObject({ code: 0, stdout: '1 key deleted\n' });
    expect(await run('swim', 'members')).toMatchObject({ code: 0, stdout: expect.stringContaining('found') });
    expect(await run('chat', 'rooms')).toMatchObject({ code: 4, stderr: expect.stringContaining('Log in first') });
  }
});

test('people who may not use the HTTP API find the chat with --node', async () => {
  const [base = 0] = await freePorts(1, portStep(['kv']));
  await (await running('closed', { roles: ['chat'], bind: `127.0.0.1:${base}` })).ready();
  const { code, stderr } = await grp('chat', 'rooms', '--node', `127.0.0.1:${base}`, '--dir', file('nobody'));
  expect({ code, stderr }).toEqual({ code: 4, stderr: expect.stringContaining('Log in first') });
});
