// Every port and route of a node against every credential and network, before and after a rotation.
// Each group of tests has a node of its own, so the tests run in any order.
/* oxlint-disable vitest/expect-expect -- `checkTokens` has the assertion */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer, Socket, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls, type ConnectionOptions } from 'node:tls';
import { ChatClient } from '@grp/chat';
import { defineRole } from '@grp/host';
import { cert, key } from '@grp/testkit/certificate';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { signedHeaders, type Key } from '@grp/testkit/s3-client';
import { appPair, serverPair, teamCa } from '@grp/testkit/team-certificates';
import { afterEach, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { createNode, type Node } from '../src/node.ts';
import * as table from './support/access-table.ts';
import { ask, grpcAsk, grpcCall, grpcSession, open, pageLogin, trusted } from './support/secure-clients.ts';

const password = 'correct horse';
const secrets = {
  stays: 'the-token-that-stays',
  removed: 'token-that-is-removed',
  lowered: 'token-that-is-lowered',
  demoted: 'token-that-is-demoted',
  writer: 'token-of-the-writer',
  reader: 'token-of-the-reader',
  scraper: 'token-of-the-scraper',
  added: 'token-that-is-added',
};
type Rights = Readonly<Partial<Record<keyof typeof secrets, table.Needed>>>;
const unchanged: Rights = { stays: 'all', writer: 'write', reader: 'read', scraper: 'metrics' };
const before: Rights = { ...unchanged, removed: 'all', lowered: 'read', demoted: 'all' };
const after: Rights = { ...unchanged, added: 'all', lowered: 'metrics', demoted: 'write' };

let folder: string;
let logger: ReturnType<typeof recordingLogger>;
let node: Node;
let ports: Readonly<Record<'http' | 'kv' | 'chat' | 's3' | 'web', number>>;

function file(name: string, content: string | Buffer): string {
  writeFileSync(join(folder, name), content, { mode: 0o600 });
  return join(folder, name);
}

function tokenFile(rights: Rights): string {
  const lines = Object.entries(rights).map(
    ([name, right]) => `${secrets[name as keyof Rights]} name=${name} right=${right}`,
  );
  return file('tokens', lines.join('\n'));
}

const echo = (socket: Socket): void => void socket.on('error', () => {}).pipe(socket);

/** A role that uses the listener, with a route that names no right. */
const listened = defineRole({
  name: 'listened',
  summary: '',
  open: ({ clients }) => ({
    async listen() {
      const { port } = await clients.listener('listened').listen({ host: '127.0.0.1', port: 0 }, { accept: echo });
      return { listened: { port } };
    },
    routes: (router) => router.get('/v1/listened/plain', () => ({})),
  }),
});

/** A role that opens its socket itself. */
const own = defineRole({
  name: 'own',
  summary: '',
  port: { offset: 20, isOpenedByRole: true },
  async open() {
    const server = createServer(echo);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return { port: (server.address() as AddressInfo).port, close: () => void server.close() };
  },
});

interface Route {
  readonly method: string;
  readonly url: string;
  readonly schema?: { readonly body?: { readonly properties: Readonly<Record<string, { readonly type: string }>> } };
}

/** The routes of each HTTP server, in the order in which the servers are made: the API, then the page. */
const servers: Map<string, Route>[] = [];

function collectRoutes(message: unknown): void {
  const routes = new Map<string, Route>();
  servers.push(routes);
  const { fastify } = message as { readonly fastify: { addHook(name: string, hook: (route: Route) => void): void } };
  fastify.addHook(
    'onRoute',
    (route) => void (route.method === 'HEAD' || routes.set(`${route.method} ${route.url}`, route)),
  );
}

/** Starts the node that the helpers use. Resolves with the function that stops it. */
async function startNode(): Promise<() => Promise<void>> {
  folder = mkdtempSync(join(tmpdir(), 'grp-access-'));
  logger = recordingLogger();
  servers.length = 0;
  mkdirSync(join(folder, 'page'));
  subscribe('fastify.initialization', collectRoutes);
  node = await createNode({
    roles: ['swim', 'gms', 'tracker', 'raft', 'chat', 'dfs', 'kv'],
    extraRoles: [listened(), own()],
    roleOptions: { chat: { invitedOnly: true }, dfs: { s3: '127.0.0.1:0', replicas: 1 } },
    bind: '127.0.0.1:0',
    web: '127.0.0.1:0',
    webFiles: true,
    console: join(folder, 'page'),
    record: join(folder, 'recording'),
    dataDir: join(folder, 'data'),
    preset: 'local',
    allowClients: ['10.1.0.0/16'],
    tokenFile: tokenFile(before),
    tlsCert: file('cert', serverPair.cert),
    tlsKey: file('key', serverPair.key),
    tlsClientCa: file('ca', teamCa),
    logger,
  });
  unsubscribe('fastify.initialization', collectRoutes);
  await node.start();
  await vi.waitUntil(() => node.status().ready, 30_000);
  ports = node.status().ports as typeof ports;
  for (const name of ['ann', 'dan']) await operate('chat/create-account', { name, password });
  await operate('dfs/bucket', { name: 'photos', owner: 'backup', allow: { '@dan': 'read' } });
  await logPeopleIn();

  return async () => {
    await node.stop({ leave: false });
    rmSync(folder, { recursive: true, force: true });
  };
}

async function operate<Result>(path: string, body: object): Promise<Result> {
  const { status, text } = await ask(ports.http, `POST /v1/${path}`, { token: secrets.stays, body });
  expect({ status, text }).toMatchObject({ status: 200 });
  return JSON.parse(text) as Result;
}

const readSource = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');
const found = (text: string, pattern: RegExp): string[] => Array.from(text.matchAll(pattern), ([, name = '']) => name);
const sorted = (names: Iterable<string>): readonly string[] => [...new Set(names)].toSorted();

const invalidMessage = Buffer.from([0xff]);
const unimplemented = '12';

describe('the table', () => {
  beforeAll(startNode);

  test('each port, HTTP route and method of the chat has a row', () => {
    expect(sorted(Object.keys(node.status().ports))).toEqual(sorted(Object.keys(table.ports)));
    expect(servers.map((routes) => sorted(routes.keys()))).toEqual(
      [table.apiRoutes, table.pageRoutes].map((rows) => sorted(Object.keys(rows))),
    );
    expect(sorted(found(readSource('chat/proto/grp/chat/v1/chat.proto'), /^ *rpc (\w+)/gm))).toEqual(
      sorted(Object.keys(table.chatMethods)),
    );
  });

  // The server lists no methods. So the test asks it for each word of its source that could be one.
  test("each method and route that etcd's port serves has a row", async () => {
    const session = grpcSession(ports.kv);
    onTestFinished(() => session.destroy());
    const token = secrets.stays;
    const source = ['calls', 'server', 'gateway'].map((name) => readSource(`kv/src/etcd/${name}.ts`)).join('\n');
    const names = sorted(found(source, /\b([A-Z]\w+)[(:']/g));

    const methods: string[] = [];
    for (const service of sorted(found(source, /(\w+pb\.\w+)/g))) {
      for (const path of names.map((name) => `/${service}/${name}`)) {
        const trailers = await grpcAsk(session, path, { token }, invalidMessage);
        if (trailers['grpc-status'] !== unimplemented) methods.push(path);
      }
    }
    expect(sorted(methods)).toEqual(sorted(Object.keys(table.etcdMethods).map(etcdPath)));

    const routes: string[] = [];
    for (const name of sorted(found(source, /'([a-z][a-z/]*)'/g))) {
      const { status } = await ask(ports.kv, `POST /v3/${name}`, { headers: { authorization: token }, body: '{' });
      if (status !== 404) routes.push(name);
    }
    expect(routes).toEqual(sorted(Object.keys(table.etcdRoutes)));
  });
});

/** Whether a port keeps a connection until the client has done its part, or responds. */
async function lets(port: number, tls: ConnectionOptions | undefined): Promise<boolean> {
  const socket = tls === undefined ? connect(port, '127.0.0.1') : connectTls({ port, host: 'localhost', ...tls });
  const outcome = new Promise<boolean>((resolve) => {
    socket.on('error', () => {}).on('close', () => resolve(false));
    // A TLS alert is no response.
    socket.on('data', (bytes) => resolve(bytes[0] !== 0x15));
    // These ports have no client certificates, so the handshake is all that they check.
    if (tls !== undefined && port === node.status().ports.tracker) socket.on('secureConnect', () => resolve(true));
  });
  socket.write('GET /livez HTTP/1.1\r\nhost: localhost\r\n\r\n');
  return outcome.finally(() => socket.destroy());
}

/** Makes all sockets of this process name this address as their peer. The test of the security page has real hosts. */
function comeFrom(address: string): void {
  const spy = vi.spyOn(Socket.prototype as unknown as { _getpeername(): object }, '_getpeername');
  spy.mockReturnValue({ address, port: 1 });
  onTestFinished(() => spy.mockRestore());
}

const order: readonly table.Needed[] = ['open', 'metrics', 'read', 'write', 'all'];

/** Asks for each row with each token, with none and with an unknown one. */
async function checkTokens(
  rows: Readonly<Record<string, table.Needed>>,
  rights: Rights,
  verdictOf: (row: string, token: string | undefined) => Promise<'admitted' | 'unknown' | 'too small'>,
): Promise<void> {
  const [got, wanted]: [string[], string[]] = [[], []];
  for (const [row, needed] of Object.entries(rows)) {
    for (const [name, token] of Object.entries({ ...secrets, none: undefined })) {
      const held = rights[name as keyof Rights];
      const isEnough = order.indexOf(held ?? 'open') >= order.indexOf(needed);
      wanted.push(`${row} with ${name}: ${isEnough ? 'admitted' : held === undefined ? 'unknown' : 'too small'}`);
      got.push(`${row} with ${name}: ${await verdictOf(row, token)}`);
    }
  }
  expect(got).toEqual(wanted);
}

function verdictIn(said: string) {
  if (/NODE_TOKEN_REFUSED|invalid auth token|user name is empty/.test(said)) return 'unknown';
  return /NODE_RIGHT_MISSING|permission denied/.test(said) ? 'too small' : 'admitted';
}

const pathOf = (row: string): string => row.replace(/\*|:name/, 'a');
const etcdPath = (row: string): string => `/${row.includes('.') ? '' : 'etcdserverpb.'}${row}`;

/** A request of the chat that is valid enough to reach the check of the session. */
function chatRequest(method: string): Uint8Array {
  const field = (tag: number, length: number): Buffer => Buffer.from([tag, length, ...Buffer.alloc(length, 'a')]);
  if (/^List|Unread/.test(method)) return new Uint8Array(0);
  // The requests of `Converse` are nested: this one follows a room.
  if (method === 'Converse') return Buffer.from([0x0a, 3, ...field(0x0a, 1)]);
  return Buffer.concat([field(0x0a, 16), ...(method === 'Invite' ? [field(0x1a, 22)] : [])]);
}

function s3Status(signer: Key | undefined): Promise<number> {
  const unsigned = {
    method: 'GET',
    url: '/photos',
    headers: { host: `localhost:${ports.s3}` },
    payload: 'UNSIGNED-PAYLOAD',
  };
  const headers = signer === undefined ? {} : signedHeaders(signer, unsigned);
  return ask(ports.s3, 'GET /photos', { headers }).then(({ status }) => status);
}

interface Person {
  readonly cookie: string;
  readonly session: string;
  readonly key: Key;
}

/** The credentials of the chat and of S3. After the rotation, Dan's account is closed. */
const people = new Map<string, Person>();

async function logPeopleIn(): Promise<void> {
  for (const [name, user] of [
    ['ann', 'backup'],
    ['dan', '@dan'],
  ] as const) {
    const cookie = await pageLogin(ports.web, name, password);
    const session = /=([\w-]+)\./.exec(cookie)?.[1] ?? '';
    people.set(name, { cookie, session, key: await operate<Key>('dfs/key', { user }) });
  }
}

function expectNoSecretInLog(): void {
  const log = JSON.stringify(logger.lines);
  const ofPeople = [...people.values()].flatMap(({ session, key: signer }) => [session, signer.secret]);
  for (const secret of [...Object.values(secrets), password, appPair.key, ...ofPeople]) {
    expect(log).not.toContain(secret);
  }
}

afterEach(expectNoSecretInLog);

/** Uses each token and each person's credentials once on each port. */
async function useCredentials(): Promise<void> {
  for (const token of [undefined, ...Object.values(secrets)]) {
    await ask(ports.http, 'POST /v1/kv/put', { token, body: '{' });
    await ask(ports.kv, 'POST /v3/kv/put', { headers: token === undefined ? {} : { authorization: token }, body: '{' });
  }
  for (const person of people.values()) await servicesFor(person);
}

/** Whether the page, the chat and S3 serve a person. */
async function servicesFor({ cookie, session, key: signer }: Person): Promise<readonly boolean[]> {
  const chat = new ChatClient({ servers: [`localhost:${ports.chat}`], tls: trusted, token: session });
  return [
    (await ask(ports.web, 'GET /api/rooms', { headers: { cookie } })).status === 200,
    await chat
      .rooms()
      .then(Boolean, () => false)
      .finally(() => chat.close()),
    (await s3Status(signer)) === 200,
  ];
}

async function checkPorts(address: string, isAllowed: boolean): Promise<void> {
  const all: Readonly<Record<string, number | undefined>> = { ...node.status().ports };
  comeFrom(address);
  const clients = { plain: undefined, anonymous: { ca: teamCa }, stranger: { ca: teamCa, cert, key }, trusted };
  const admits = { certificate: ['trusted'], tls: ['anonymous', 'stranger', 'trusted'], nothing: ['plain'] };
  for (const [name, needed] of Object.entries(table.ports)) {
    if (needed === 'nodes') continue;
    const admitted: string[] = [];
    for (const [kind, tls] of Object.entries(clients)) if (await lets(all[name] as number, tls)) admitted.push(kind);
    expect([name, admitted]).toEqual([name, isAllowed ? admits[needed] : []]);
  }
}

function tables(rights: Rights, closed: readonly string[]): void {
  test.for([
    ['127.0.0.1', true],
    ['::ffff:127.0.0.1', true],
    ['10.1.2.3', true],
    ['::ffff:10.1.2.3', true],
    ['10.2.0.1', false],
    ['2001:db8::1', false],
  ] as const)('each port for clients lets %s in: %s', ([address, isAllowed]) => checkPorts(address, isAllowed));

  // An invalid body or condition stops each change after the check of the token.
  test('each route of the HTTP API needs its right', () =>
    checkTokens(table.apiRoutes, rights, async (row, token) => {
      const route = /^(?:PUT|DELETE)/.test(row) ? `${pathOf(row)}?invalid` : pathOf(row);
      return verdictIn((await ask(ports.http, route, { token, body: row.startsWith('POST') ? '{' : undefined })).text);
    }));

  test('files of rooms and stored objects need all rights', () => {
    const rows = {
      '.rooms/general/a': 'all',
      '%2Erooms%2Fgeneral%2Fa': 'all',
      object: 'all',
      'rooms/a': 'read',
    } as const;
    return checkTokens(rows, rights, async (name, token) => {
      const headers = name === 'object' ? { 'grp-objects': 'true' } : {};
      return verdictIn((await ask(ports.http, `GET /v1/dfs/files/${name}`, { token, headers })).text);
    });
  });

  test.for(['PUT', 'DELETE'])('%s needs all rights for files of rooms and for stored objects', (method) => {
    const rows = {
      '.rooms/general/a': 'all',
      '%2Erooms%2Fgeneral%2Fa': 'all',
      '%2Fs3%2Fkey%2Fa': 'all',
      object: 'all',
      'rooms/a': 'write',
      '.roomsa': 'write',
    } as const;
    return checkTokens(rows, rights, async (name, token) => {
      const headers = name === 'object' ? { 'grp-objects': 'true' } : {};
      return verdictIn((await ask(ports.http, `${method} /v1/dfs/files/${name}?invalid`, { token, headers })).text);
    });
  });

  test('going back to an earlier version needs all rights for the file of a room', () =>
    checkTokens({ '.rooms/general/a': 'all', 'rooms/a': 'write' }, rights, async (name, token) => {
      const body = { name, version: 1 };
      return verdictIn((await ask(ports.http, 'POST /v1/dfs/restore-version', { token, body })).text);
    }));

  test("each method of etcd's API needs its right, also as JSON", async () => {
    const session = grpcSession(ports.kv);
    onTestFinished(() => session.destroy());
    await checkTokens(table.etcdMethods, rights, async (row, token) => {
      const trailers = await grpcAsk(session, etcdPath(row), token === undefined ? {} : { token }, invalidMessage);
      expect(trailers['grpc-status']).not.toBe(unimplemented);
      return verdictIn(decodeURIComponent(trailers['grpc-message'] ?? ''));
    });
    await checkTokens(table.etcdRoutes, rights, async (row, token) => {
      const headers = token === undefined ? {} : { authorization: token };
      return verdictIn((await ask(ports.kv, `POST /v3/${row}`, { headers, body: '{' })).text);
    });
  });

  test('each method of the chat needs a session, and no token of the node replaces it', async () => {
    const session = grpcSession(ports.chat);
    onTestFinished(() => session.destroy());
    const refused = [undefined, secrets.stays, ...closed.map((name) => people.get(name)?.session)];
    const got: Record<string, string> = {};
    for (const method of Object.keys(table.chatMethods)) {
      const verdicts = new Set<string>();
      for (const token of table.chatMethods[method] === 'open' ? [secrets.stays] : refused) {
        const metadata = token === undefined ? {} : { authorization: `Bearer ${token}` };
        const { 'grp-code': code } = await grpcAsk(
          session,
          `/grp.chat.v1.Chat/${method}`,
          metadata,
          chatRequest(method),
        );
        verdicts.add(
          code === 'CHAT_NOT_LOGGED_IN' ? 'session' : table.chatMethods[method] === 'open' ? 'open' : String(code),
        );
      }
      got[method] = [...verdicts].join();
    }
    expect(got).toEqual(table.chatMethods);
  });

  test('each route of the page needs a session', async () => {
    const got: Record<string, string> = {};
    const cookies = ['', `grp-session=${secrets.stays}.ann`, ...closed.map((name) => people.get(name)?.cookie ?? '')];
    for (const [row, { schema }] of servers[1] ?? []) {
      const fields = Object.entries(schema?.body?.properties ?? {});
      const values = fields.map(([name, { type }]) => [name, type === 'integer' ? 1 : 'a'.repeat(32)]);
      const body = fields.length === 0 ? undefined : Object.fromEntries(values);
      const query = /stream|people|GET \/api\/messages/.test(row)
        ? '?room=general'
        : row.endsWith('search')
          ? '?text=a'
          : '';
      const verdicts = new Set<string>();
      for (const cookie of table.pageRoutes[row] === 'open' ? [''] : cookies) {
        const { text } = await ask(ports.web, pathOf(row) + query, { headers: { cookie }, body });
        const isAbsent = text.includes('NODE_ROUTE_UNKNOWN') && row.includes('/v1/');
        verdicts.add(text.includes('CHAT_NOT_LOGGED_IN') ? 'session' : isAbsent ? 'absent' : 'open');
      }
      got[row] = [...verdicts].join();
    }
    expect(got).toEqual(table.pageRoutes);
  });

  test('the page, the chat and S3 serve people whose account is open', async () => {
    for (const [name, person] of people) {
      const got = await servicesFor(person);
      expect([name, got]).toEqual([name, got.map(() => !closed.includes(name))]);
      expect([await s3Status(undefined), await s3Status({ ...person.key, secret: secrets.stays })]).toEqual([403, 403]);
    }
  });
}

describe('before the rotation', () => {
  beforeAll(startNode);
  tables(before, []);
});

/** A credential must fail afterwards, although the node has accepted it before. */
async function rotate(): Promise<void> {
  await useCredentials();
  tokenFile(after);
  await node.reload();
  expect(await operate('chat/close-account', { name: 'dan' })).toMatchObject({ keysEnded: true });
}

test('a rotation ends the streams that have lost their right, and no others', async () => {
  onTestFinished(await startNode());
  const session = grpcSession(ports.kv); // all calls share it
  onTestFinished(() => session.destroy());
  const ended: string[] = [];
  const heard = new Set<string>();
  const follow = (name: string, stream: NodeJS.ReadableStream & { destroy(): void }): void => {
    stream.on('data', (bytes) => /later|bGF0ZXI/.test(String(bytes)) && heard.add(name));
    for (const event of ['close', 'trailers']) stream.on(event, () => ended.push(name));
    onTestFinished(() => stream.destroy());
  };
  for (const name of ['stays', 'removed', 'lowered', 'reader'] as const) {
    const token = secrets[name];
    for (const route of ['events', 'gms/tail', 'cluster/events', 'cluster/self/events']) {
      follow(`${name} ${route}`, await open(ports.http, `GET /v1/${route}`, { token }));
    }
    follow(`${name} watch`, await open(ports.http, 'POST /v1/kv/watch', { token, body: { key: 'YQ==' } }));
    const json = { headers: { authorization: token }, body: { create_request: { key: 'YQ==' } } };
    follow(`${name} json watch`, await open(ports.kv, 'POST /v3/watch', json));
    const { stream } = grpcCall(session, etcdPath('Watch/Watch'), { token }, Buffer.from([0x0a, 3, 0x0a, 1, 0x61]));
    await once(stream, 'data');
    follow(`${name} grpc watch`, stream);
  }
  for (const [name, { cookie }] of people) {
    follow(`${name} page`, await open(ports.web, 'GET /api/stream?room=general', { headers: { cookie } }));
  }

  await rotate();
  await operate('kv/put', { key: 'YQ==', value: Buffer.from('later').toString('base64') });
  const body = { room: 'general', text: 'later', id: 'b'.repeat(32) };
  await ask(ports.web, 'POST /api/messages', { headers: { cookie: people.get('ann')?.cookie ?? '' }, body });

  const watches = ['watch', 'json watch', 'grpc watch'];
  const each = (names: string[], kinds: string[]) => names.flatMap((name) => kinds.map((kind) => `${name} ${kind}`));
  const lost = each(
    ['removed', 'lowered'],
    [...watches, 'events', 'gms/tail', 'cluster/events', 'cluster/self/events'],
  );
  await expect
    .poll(() => [sorted(ended), sorted([...heard].filter((name) => !name.endsWith('events')))])
    .toEqual([sorted([...lost, 'dan page']), sorted([...each(['stays', 'reader'], watches), 'ann page'])]);
});

describe('after the rotation', () => {
  beforeAll(startNode);
  beforeAll(rotate);
  tables(after, ['dan']);
});

describe('on a new node', () => {
  beforeEach(startNode);

  test('with invitedOnly, an account needs an invitation, and its S3 keys end when its owner deletes it', async () => {
    const chat = new ChatClient({ servers: [`localhost:${ports.chat}`], tls: trusted });
    onTestFinished(() => chat.close());
    await expect(chat.register('eve', password)).rejects.toMatchObject({ code: 'CHAT_INVITATION_NEEDED' });
    await expect(chat.register('eve', password, { invitation: 'a' })).rejects.toMatchObject({
      code: 'CHAT_INVITATION_ENDED',
    });
    const invitation = await chat.as(people.get('ann')?.session).invite('general', Date.now() + 60_000);
    const body = { name: 'Eve', password, invitation };
    expect(await ask(ports.web, 'POST /api/account', { body })).toMatchObject({ status: 200 });
    await operate('dfs/bucket', { name: 'photos', allow: { '@eve': 'read' } });
    const signer = await operate<Key>('dfs/key', { user: '@eve' });
    expect(await s3Status(signer)).toBe(200);
    await chat.login('eve', password);
    await chat.deleteAccount(password);
    await expect.poll(() => s3Status(signer)).toBe(403);
  });

  test('a right of a bucket is not taken from a name that only looks like its user', async () => {
    await operate('dfs/bucket', { name: 'photos', allow: { '@ann': 'read' } });
    const body = { name: 'photos', allow: { ANN: 'none' } };
    const { status, text } = await ask(ports.http, 'POST /v1/dfs/bucket', { token: secrets.stays, body });
    expect([status, text]).toEqual([400, expect.stringContaining('--allow @ann=none')]);
  });

  test('a token that may read gets no secret of an S3 key', async () => {
    const { id, secret } = await operate<Key>('dfs/key', { user: 'backup' });
    const name = encodeURIComponent(`/s3/key/${id}`);
    const paths = [
      `ls?prefix=${name}`,
      `stat?name=${name}`,
      `versions?name=${name}`,
      `files/${name}`,
      'store',
      'buckets',
    ];
    const responses = await Promise.all(
      paths.map((path) => ask(ports.http, `GET /v1/dfs/${path}`, { token: secrets.reader })),
    );

    expect(responses.map(({ status }) => status)).toEqual([200, 400, 200, 403, 200, 200]);
    expect(JSON.stringify(responses)).not.toContain(secret);
  });

  test('a token that may write changes files, but not the record of an S3 key', async () => {
    const token = secrets.writer;
    const status = async (route: string, body?: object | string) =>
      (await ask(ports.http, route, { token, body })).status;
    const put = await ask(ports.http, 'PUT /v1/dfs/files/plan', { token, body: 'the plan' });
    const { version } = JSON.parse(put.text) as { version: number };
    expect(await status('DELETE /v1/dfs/files/plan')).toBe(200);
    expect(await status('POST /v1/dfs/restore-version', { name: 'plan', version })).toBe(200);
    expect(await ask(ports.http, 'GET /v1/dfs/files/plan', { token })).toMatchObject({ text: 'the plan' });
    const invalid = { status: 400, text: expect.stringContaining('DFS_NAME_INVALID') };
    expect(await ask(ports.http, 'PUT /v1/dfs/files/a%2F..%2Fb', { token, body: 'a' })).toMatchObject(invalid);

    const { id } = await operate<Key>('dfs/key', { user: 'backup' });
    const body = { name: `/s3/key/${id}`, version: 1 };
    expect(await ask(ports.http, 'POST /v1/dfs/restore-version', { token, body })).toMatchObject(invalid);
  });

  test("a client that offers HTTP/2 and HTTP/1.1, as proxies do, gets HTTP/2 on etcd's port", async () => {
    const socket = connectTls({ port: ports.kv, host: 'localhost', ...trusted, ALPNProtocols: ['h2', 'http/1.1'] });
    onTestFinished(() => void socket.destroy());
    await once(socket, 'secureConnect');
    expect(socket.alpnProtocol).toBe('h2');
  });

  test('an account of the page cannot use the parameters of an operator', async () => {
    const headers = { cookie: people.get('ann')?.cookie ?? '' };
    const put = (query: string) => ask(ports.web, `PUT /v1/dfs/files/plan?${query}`, { headers, body: 'the plan' });
    expect(await put('if-absent=true&request-id=1')).toMatchObject({ status: 201 });

    const refusal = { status: 400, text: expect.stringContaining('only an operator') };
    expect(await put('keep=1')).toMatchObject(refusal);
    for (const route of [
      'DELETE /v1/dfs/files/plan?erase=true',
      'GET /v1/dfs/files/plan?local=true',
      'GET /v1/dfs/files?removed=true',
    ]) {
      expect(await ask(ports.web, route, { headers })).toMatchObject(refusal);
    }
  });

  test('refusals are counted, and changes name their token', async () => {
    await rotate();
    await useCredentials();
    await checkPorts('10.2.0.1', false);
    await checkPorts('127.0.0.1', true);

    const { text } = await ask(ports.http, 'GET /metrics', { token: secrets.scraper });
    const counted = found(text, /^grp_node_clients_refused_total\{(.*)\}/gm).map((labels) =>
      found(labels, /"(.*?)"/g).join(' '),
    );
    const each = (reason: string, names: string): string[] => names.split(' ').map((name) => `${name} ${reason}`);
    expect(sorted(counted)).toEqual(
      sorted([
        ...each('network', 'http kv chat s3 web tracker listened own'),
        ...each('tls', 'http kv chat s3 web listened'),
        ...each('certificate', 'http kv chat listened'),
        ...['no-token', 'wrong-token', 'right'].flatMap((reason) => each(reason, 'http kv')),
        ...each('denied', 'chat s3 web'),
      ]),
    );
    expect(logger.lines).toEqual(
      expect.arrayContaining([
        expect.objectContaining({ event: 'client.refused', port: 'http', reason: 'certificate', address: '127.0.0.1' }),
        expect.objectContaining({ event: 'node.reloaded', withdrawn: 'removed,lowered,demoted' }),
        expect.objectContaining({
          event: 'client.changed',
          request: 'POST /v1/chat/close-account',
          values: '{"name":"dan"}',
          token: 'stays',
          certificate: 'app',
        }),
      ]),
    );
  });
});
