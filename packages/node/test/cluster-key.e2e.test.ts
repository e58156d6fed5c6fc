// The ports for clients of a node whose only secret is its cluster key, with real TLS.
//
// A node judges a client by the address that it comes from. So a client "on another host" connects to the test's node at
// an address of this machine that is not loopback. The tests that need one are skipped if there is none.
import { randomBytes, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { request as httpsRequest, type RequestOptions } from 'node:https';
import { connect as connectTcp } from 'node:net';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { connect as connectTls, type ConnectionOptions } from 'node:tls';
import { keyHolderTls } from '@grp/certificates';
import { authorityOf, proveKeyFile } from '@grp/certificates/internal';
import { Keyring, systemRandom } from '@grp/core';
import { openDfs } from '@grp/dfs-server';
import { defineRole } from '@grp/host';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { appPair, serverPair, teamCa } from '@grp/testkit/team-certificates';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { nodeAead } from '@grp/transport-udp';
import { expect, onTestFinished, test } from 'vitest';
import { openKv, type Node } from '../src/index.ts';
import type { NodeOptions } from '../src/options.ts';
import { openNode, seedOf, untilAllSee } from './support/real-nodes.ts';
import { grpcAsk } from './support/secure-clients.ts';

const [key, otherKey] = [randomBytes(32), randomBytes(32)];
const [holder, otherHolder] = await Promise.all([keyHolderTls(key), keyHolderTls(otherKey)]);
/** A client such as curl, which trusts the authority but has no key. */
const trusting = { ca: holder.ca };
const token = 'the-token-of-a-reader';
const links = Object.values(networkInterfaces()).flatMap((link = []) => link);
const outside = links.find(({ internal, family }) => !internal && family === 'IPv4')?.address;
const everywhere = { http: '0.0.0.0:0' };

async function secretFile(content: string): Promise<string> {
  const file = join(await temporaryFolder(), 'secret');
  await writeFile(file, content, { mode: 0o600 });
  return file;
}

async function ownCertificate(): Promise<Partial<NodeOptions>> {
  return { tlsCert: await secretFile(serverPair.cert), tlsKey: await secretFile(serverPair.key) };
}

const open = (options: Partial<NodeOptions> = {}): Promise<Node> => openNode({ keys: [key], ...options });
const portOf = (node: Node, name: string): number => (node.status().ports as Record<string, number>)[name] as number;

interface Asking extends Pick<RequestOptions, 'host' | 'port' | 'method' | 'localAddress'> {
  readonly headers?: Readonly<Record<string, string>>;
  readonly tls?: ConnectionOptions;
  readonly token?: string;
  readonly body?: string;
}

async function send(node: Node, path: string, { tls, token: sent, body, ...rest }: Asking = {}) {
  const headers = { ...(sent && { authorization: `Bearer ${sent}` }), ...rest.headers };
  const options = { port: portOf(node, 'http'), path, agent: false, ...rest, host: rest.host ?? '127.0.0.1', headers };
  const request = tls === undefined ? httpRequest(options) : httpsRequest({ ...(tls as RequestOptions), ...options });
  const [response] = (await once(request.end(body), 'response')) as [IncomingMessage];
  request.on('error', () => {});
  return response.on('error', () => {});
}

const read = async (...given: Parameters<typeof send>) => JSON.parse(await text(await send(...given)));

/** Returns `ok`, the code of the node's error, or `closed` if there was no response. */
async function verdict(...given: Parameters<typeof send>): Promise<string> {
  const response = await send(...given).catch(() => undefined);
  if (response === undefined) return 'closed';
  const body = await text(response);
  return response.statusCode === 200 ? 'ok' : (/"code":"(\w+)"/.exec(body)?.[1] ?? String(response.statusCode));
}

const status = '/v1/node/status';

test('on loopback, the API serves key holders, and others get only the probes and the metrics', async () => {
  const node = await open();
  await node.start();
  expect(node.status()).toMatchObject({ insecure: false, http: expect.stringMatching(/^http:/) });
  for (const path of [status, '/v1/node/ca', '/v1/swim/members', '/v1/cluster/overview', '/v1/unknown']) {
    expect([await verdict(node, path), await verdict(node, path, { tls: trusting })]).toEqual([
      'NODE_KEY_NEEDED',
      'NODE_KEY_NEEDED',
    ]);
  }
  for (const path of ['/livez', '/readyz', '/metrics']) expect(await verdict(node, path)).toBe('ok');
  expect(await verdict(node, status, { token })).toBe('NODE_KEY_NEEDED');
  expect(await verdict(node, '/v1/swim/keys', { tls: holder, headers: { host: 'tunnel.example' } })).toBe('ok');
});

test('only a client certificate from the authority proves the key', async () => {
  const node = await open();
  const ofServer = (await authorityOf(key)).issueServer([]);
  for (const { cert, key: privateKey } of [otherHolder, ofServer, appPair]) {
    expect(await verdict(node, status, { tls: { ...holder, cert, key: privateKey } })).toBe('NODE_KEY_NEEDED');
  }
  expect(await verdict(node, status, { tls: otherHolder })).toBe('closed');
});

test('a node without a key has no TLS and no authority, and needs no credentials on loopback', async () => {
  const node = await openNode();
  expect(await verdict(node, status)).toBe('ok');
  expect(await verdict(node, '/v1/node/ca')).toBe('NODE_KEY_NONE');
  expect(await verdict(node, status, { tls: holder })).toBe('closed');
});

test('tokens give lesser rights beside the key, and then the metrics need one too', async () => {
  const node = await open({ tokenFile: await secretFile(`${token} right=read`) });
  expect(await verdict(node, '/metrics')).toBe('NODE_TOKEN_REFUSED');
  expect(await verdict(node, '/metrics', { token })).toBe('ok');
  expect(await verdict(node, '/v1/swim/keys', { token, tls: trusting })).toBe('NODE_RIGHT_MISSING');
  await node.start();
  expect(await verdict(node, '/v1/swim/keys', { tls: holder })).toBe('ok');
});

test.runIf(outside)('other hosts need TLS for everything but the probes', async () => {
  const node = await open({ ...everywhere, tokenFile: await secretFile(token) });
  const host = outside;
  expect(await verdict(node, '/livez', { host })).toBe('ok');
  const asLocal = { host, headers: { host: 'localhost' } };
  const keyFileRoute = '/v1/node/key-file?challenge=a';
  expect(await verdict(node, keyFileRoute, asLocal)).toBe('ok');
  // Only a connection from the node's own machine has the same address at both ends.
  expect(await verdict(node, keyFileRoute, { localAddress: outside })).toBe('NODE_ROUTE_UNKNOWN');
  expect(await read(node, '/readyz?verbose', { host, token })).not.toHaveProperty('notReady');
  expect(await verdict(node, status, { host, token })).toBe('NODE_TLS_NEEDED');
  expect(await verdict(node, status, { host, token, tls: trusting })).toBe('ok');
  expect(await verdict(node, status, { host, tls: holder })).toBe('ok');
  expect(await verdict(node, status, { token })).toBe('ok');
});

test('the metrics of a listener beyond loopback are not open', async () => {
  expect(await verdict(await open(everywhere), '/metrics')).toBe('NODE_KEY_NEEDED');
});

test('the certificate has the names of the node, and all nodes print an authority that verifies it', async () => {
  const dfs = {
    roles: ['dfs'],
    dataDir: await temporaryFolder(),
    s3: '127.0.0.1:0',
    s3Domains: ['s3.example'],
  } as const;
  const node = await open({ ...dfs, dfsReplicas: 1, advertise: '127.0.0.9', tlsNames: ['kv.example'] });
  await node.start();
  await expect.poll(() => node.status().ready).toBe(true);
  const [{ certificate: ca }] = (await read(await open(), '/v1/node/ca', { tls: holder })).authorities;
  for (const port of [portOf(node, 'http'), portOf(node, 's3')]) {
    const socket = connectTls({ host: '127.0.0.1', port, ca });
    await once(socket, 'secureConnect');
    const certificate = new X509Certificate(socket.getPeerCertificate().raw);
    socket.destroy();
    const names = ['localhost', 'kv.example', 's3.example', 'photos.s3.example'];
    expect([...names, 'other.example'].filter((name) => certificate.checkHost(name))).toEqual(names);
    expect(certificate.checkIP('127.0.0.9')).toBeDefined();
  }
});

test('the certificates follow a rotation, and a removed key loses its connections', async () => {
  const keyring = new Keyring({ aead: nodeAead(), random: systemRandom(), keys: [key] });
  const node = await openNode({ keyring });
  const printed = async (tls: ConnectionOptions) =>
    (await read(node, '/v1/node/ca', { tls })).authorities.map((one: { fingerprint: string }) => one.fingerprint);
  const [old, next] = (await Promise.all([authorityOf(key), authorityOf(otherKey)])).map((one) => one.fingerprint);
  const oldEvents = (await send(node, '/v1/events', { tls: holder })).resume();

  keyring.install(otherKey);
  expect(await printed(otherHolder)).toEqual([old, next]);
  expect(await verdict(node, '/livez', { tls: trusting })).toBe('ok');
  const newEvents = (await send(node, '/v1/events', { tls: otherHolder })).resume();

  keyring.use(otherKey);
  expect(await printed(holder)).toEqual([next, old]);
  expect(await verdict(node, '/livez', { tls: trusting })).toBe('closed');
  expect(await verdict(node, '/livez', { tls: { ca: otherHolder.ca } })).toBe('ok');
  expect(oldEvents.destroyed).toBe(false);

  keyring.remove(key);
  await expect.poll(() => oldEvents.destroyed).toBe(true);
  expect(await verdict(node, status, { tls: { ...holder, rejectUnauthorized: false } })).toBe('NODE_KEY_NEEDED');
  expect(await printed(otherHolder)).toEqual([next]);
  expect(newEvents.destroyed).toBe(false);
  newEvents.destroy();
});

test('a certificate of its own replaces the derived one, except for key holders', async () => {
  const node = await open(await ownCertificate());
  expect(await verdict(node, '/livez', { tls: { ca: teamCa, servername: 'localhost' } })).toBe('ok');
  expect(await verdict(node, '/livez', { tls: trusting })).toBe('closed');
  expect(await verdict(node, status, { tls: holder })).toBe('ok');
});

test('with a client CA, key holders get in too, and nobody else does', async () => {
  const node = await open({ ...(await ownCertificate()), tlsClientCa: await secretFile(teamCa) });
  const ofTeam = { ca: teamCa, servername: 'localhost' };
  expect(await verdict(node, status, { tls: holder })).toBe('ok');
  expect(await verdict(node, status, { tls: { ...ofTeam, ...appPair } })).toBe('ok');
  expect(await verdict(node, status, { tls: { ...holder, ...appPair } })).toBe('ok');
  expect(await verdict(node, status, { tls: ofTeam })).toBe('closed');
  expect(await verdict(node, status, { tls: { ...holder, cert: otherHolder.cert, key: otherHolder.key } })).toBe(
    'closed',
  );
  for (const path of [status, '/metrics']) expect(await verdict(node, path)).toBe('NODE_KEY_NEEDED');
  expect(await read(node, '/readyz?verbose')).not.toHaveProperty('notReady');
  expect(await verdict(node, '/v1/node/key-file?challenge=a')).toBe('ok');
});

test('a client CA works with the certificate that comes from the key, and can be replaced', async () => {
  const tlsClientCa = await secretFile(teamCa);
  const node = await open({ tlsClientCa });
  const app = { tls: { ...trusting, ...appPair } };
  expect(await verdict(node, status, app)).toBe('ok');
  expect(await verdict(node, status, { tls: trusting })).toBe('closed');
  expect(await verdict(node, status)).toBe('NODE_KEY_NEEDED');

  await writeFile(tlsClientCa, otherHolder.ca);
  await node.reload();
  expect([await verdict(node, status, app), await verdict(node, status, { tls: holder })]).toEqual(['closed', 'ok']);
});

test('a client without a certificate does not get past the client CA by resuming its session', async () => {
  const node = await open({ ...(await ownCertificate()), tlsClientCa: await secretFile(teamCa) });
  const tls = { ca: teamCa, servername: 'localhost' };
  const first = connectTls({ host: '127.0.0.1', port: portOf(node, 'http'), ...tls }).on('error', () => {});
  let session: Buffer | undefined;
  await new Promise((resolve) =>
    first
      .on('session', (ticket) => (session = ticket))
      .on('close', resolve)
      .resume(),
  );
  expect(await verdict(node, status, { tls: { ...tls, ...(session && { session }) } })).toBe('closed');
});

test('a program on the same machine learns where the key file is, and its first try is not logged', async () => {
  const [keyFile, logger] = [await secretFile(key.toString('base64')), recordingLogger()];
  const node = await openNode({ ...everywhere, keyFile, logger });
  const path = '/v1/node/key-file?challenge=tea';
  const proof = proveKeyFile(key, { keyFile, challenge: 'tea', address: '127.0.0.1', port: portOf(node, 'http') });
  await verdict(node, status);
  expect(logger.events()).not.toContain('client.refused');
  expect(await read(node, path)).toMatchObject({ keyFile, proofs: [proof] });
  expect(await verdict(node, path, { headers: { host: 'proxy.example' } })).toBe('NODE_ROUTE_UNKNOWN');
  await verdict(node, status, { token });
  expect(logger.events()).toContain('client.refused');
});

test("etcd's API serves key holders over gRPC and as JSON, and nobody else", async () => {
  const node = await open({ roles: ['kv'], dataDir: await temporaryFolder() });
  await node.start();
  await expect.poll(() => node.status().ready).toBe(true);
  const port = portOf(node, 'kv');
  const body = '{"key":"YQ=="}';
  for (const [tls, isServed] of [
    [holder, true],
    [trusting, false],
    [undefined, false],
  ] as const) {
    const session = connectHttp2(`${tls ? 'https' : 'http'}://127.0.0.1:${port}`, tls).on('error', () => {});
    onTestFinished(() => session.destroy());
    const trailers = await grpcAsk(session, '/etcdserverpb.KV/Range', {}, Buffer.from([0x0a, 1, 0x61]));
    const overHttp2 = session.request({ ':method': 'POST', ':path': '/v3/kv/range' }).end(body);
    const [head] = await once(overHttp2, 'response');
    const overHttp1 = await verdict(node, '/v3/kv/range', { port, method: 'POST', body, ...(tls && { tls }) });
    const served = [(trailers['grpc-status'] ?? '0') === '0', head[':status'] === 200, overHttp1 === 'ok'];
    expect(served).toEqual([isServed, isServed, isServed]);
  }
});

const greeter = defineRole({
  name: 'greeter',
  summary: 'Speaks first',
  open: ({ clients }) => ({
    async listen() {
      const listener = clients.listener('greeter');
      const { port } = await listener.listen(
        { host: '0.0.0.0', port: 0 },
        { accept: (socket) => void socket.end('hello') },
      );
      return { greeter: { port } };
    },
  }),
});

test("a role's own port needs a key too, and greets a silent client on loopback", async () => {
  await expect(openNode({ extraRoles: [greeter()] })).rejects.toMatchObject({ code: 'PORT_UNPROTECTED' });
  const port = portOf(await open({ extraRoles: [greeter()] }), 'greeter');
  expect(await text(connectTcp(port, '127.0.0.1'))).toBe('hello');
  expect(await text(connectTls({ host: outside ?? '127.0.0.1', port, ...trusting }))).toBe('hello');
});

test.runIf(outside)(
  'other hosts may do without TLS only if the node is insecure and has no certificate of its own',
  async () => {
    const isGreeted = async (options: Partial<NodeOptions>) => {
      const port = portOf(await open({ extraRoles: [greeter()], ...options }), 'greeter');
      const socket = connectTcp(port, outside).end('GET / HTTP/1.1\r\n\r\n');
      return (await text(socket).catch(() => '')) === 'hello';
    };
    expect(await isGreeted({})).toBe(false);
    expect(await isGreeted({ insecure: true })).toBe(true);
    expect(await isGreeted({ insecure: true, ...(await ownCertificate()) })).toBe(false);
  },
);

test('an insecure node opens its API only on loopback, and key holders can already use TLS', async () => {
  const [local, wide] = [await open({ insecure: true }), await open({ insecure: true, ...everywhere })];
  expect([await verdict(local, status), await verdict(wide, status)]).toEqual(['ok', 'NODE_KEY_NEEDED']);
  for (const node of [local, wide]) expect(await verdict(node, status, { tls: holder })).toBe('ok');
});

test('the console gives key holders the state of all nodes, and names the insecure ones', async () => {
  // A token file that is only for Prometheus must not limit what the node itself may read.
  const tokenFile = await secretFile(`${token} right=metrics`);
  const ann = await open({ name: 'ann' });
  const bob = await open({ name: 'bob', insecure: true, tokenFile, join: [seedOf(ann)] });
  await Promise.all([ann.start(), bob.start()]);
  await untilAllSee([ann, bob], ['ann', 'bob']);
  expect(bob.status()).toMatchObject({ insecure: true, warnings: [{ code: 'insecure' }] });
  const { findings } = await read(ann, '/v1/cluster/overview', { tls: holder });
  expect(findings).toContainEqual(expect.objectContaining({ level: 'notice', what: 'bob is insecure' }));
  const { nodes } = await read(ann, '/v1/cluster/nodes', { tls: holder });
  expect(nodes).toMatchObject(['ann', 'bob'].map((name) => ({ documents: { 'node.status': { name } } })));
});

test('every opener refuses a port beyond loopback before it creates its data directory', async () => {
  const dataDir = join(await temporaryFolder(), 'data');
  const at = { bind: '0.0.0.0:0', dataDir };
  const openers = [
    () => openKv(at),
    () => openKv({ ...at, share: true }),
    () => openKv({ ...at, thread: true }),
    () => openDfs(at),
    () => openDfs({ dataDir, bind: '127.0.0.1:0', s3: '0.0.0.0:0' }),
    ...(['swim', 'gms', 'tracker', 'raft', 'chat'] as const).map((role) => () => openNode({ ...at, roles: [role] })),
  ];
  for (const opener of openers) await expect(opener()).rejects.toMatchObject({ code: 'PORT_UNPROTECTED' });
  expect(existsSync(dataDir)).toBe(false);
});

test('a shared store on a thread works with a key', async () => {
  const options = { bind: '127.0.0.1:0', dataDir: await temporaryFolder(), keys: [key], share: true };
  await using owner = await openKv({ ...options, thread: true });
  await using other = await openKv(options);
  await other.put('colour', 'blue');
  expect(await owner.get('colour')).toMatchObject({ value: 'blue' });
});
