import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { request } from 'node:http';
import { join } from 'node:path';
import { createNode } from '@grp/node';
import { cert, key } from '@grp/testkit/certificate';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { consoleFolder } from '../src/commands/console/page.ts';
import { runGrp, startGrp } from './support/process.ts';
import { grp } from './support/run.ts';

/** A request as somebody other than a browser of this machine could send it. */
function ask(url: string, path: string, headers: Record<string, string> = {}, method = 'GET') {
  return new Promise<{ status: number; headers: Record<string, unknown>; body: string }>((resolve, reject) => {
    // Not through a URL, which would resolve what a hostile path holds.
    const { hostname, port } = new URL(url);
    const asked = request({ hostname, port, path, headers, method, agent: false }, (response) => {
      let body = '';
      response.setEncoding('utf8');
      response.on('data', (text: string) => (body += text));
      response.on('end', () => resolve({ status: response.statusCode ?? 0, headers: response.headers, body }));
    });
    asked.on('error', reject);
    asked.end();
  });
}

test('lab open serves the page on this machine until it is told to end', async () => {
  const opened = startGrp(['lab', 'open', 'gms4-takeover', '--seed', '8', '--level', 'full', '--json']);
  onTestFinished(() => void opened.child.kill('SIGKILL'));
  const document = JSON.parse(await opened.line(/"url"/)) as Record<string, string>;
  const url = document['url'] as string;
  expect(document).toEqual({
    schema: 'grp.lab.open/1',
    url: expect.stringMatching(/^http:\/\/127\.0\.0\.1:\d+\/#\/lab\/gms4-takeover\?level=full&seed=8$/),
    scenario: 'gms4-takeover',
    level: 'full',
    seed: 8,
  });
  expect(existsSync(join(consoleFolder(), 'index.html'))).toBe(true);
  const page = await ask(url, '/');
  expect([page.status, page.headers['content-type']]).toEqual([200, 'text/html; charset=utf-8']);
  expect(page.headers['content-security-policy']).toContain("default-src 'none'");
  const [, script = ''] = /src="(\/assets\/[^"]+\.js)"/.exec(page.body) ?? [];
  expect((await ask(url, script)).headers['content-type']).toBe('text/javascript; charset=utf-8');
  for (const path of [
    '/assets/../index.html',
    '/assets/%2e%2e/index.html',
    '/etc/passwd',
    '/v1/cluster/nodes',
    '/index',
  ]) {
    expect([path, (await ask(url, path)).status]).toEqual([path, 404]);
  }
  expect((await ask(url, '/', { host: 'evil.example' })).status).toBe(403);
  expect((await ask(url, '/', {}, 'POST')).status).toBe(405);
  opened.child.kill('SIGTERM');
  expect(await opened.ended).toBe(0);
});

test('console gives the URL of a node that serves the page, and says when there is none', async () => {
  const node = startGrp(['node', 'start', '--name', 'shown', '--bind', '127.0.0.1:0', '--json']);
  onTestFinished(() => void node.child.kill('SIGKILL'));
  const { http } = JSON.parse(await node.line(/"http"/)) as { http: string };
  const { code, documents } = await runGrp('console', '--node', http);
  expect([code, documents]).toEqual([
    0,
    [{ schema: 'grp.console.open/1', url: `${http}/#/`, node: 'shown', readOnly: true }],
  ]);
  expect((await ask(http, '/')).body).toContain('<div id="app">');
  const nobody = await grp('console', '--node', 'http://127.0.0.1:1', '--json');
  expect([nobody.code, nobody.lines[0]]).toMatchObject([5, { error: { code: 'CLI_NODE_UNREACHABLE' } }]);
});

test('console serves the page for a node inside another program, which has none', async () => {
  const node = await createNode({ roles: ['swim'], name: 'embedded', bind: '127.0.0.1:0' });
  onTestFinished(() => node.stop());
  await node.start();
  const opened = startGrp(['console', '--node', node.http, '--json']);
  onTestFinished(() => void opened.child.kill('SIGKILL'));
  const { url } = JSON.parse(await opened.line(/"url"/)) as { url: string };
  expect(url).not.toContain(node.http);
  expect((await ask(url, '/')).body).toContain('<div id="app">');
  expect((await ask(url, '/v1/cluster/overview')).body).toContain('"embedded"');
  opened.child.kill('SIGTERM');
  expect(await opened.ended).toBe(0);
});

test.each(['the cluster key', 'elsewhere'])(
  'console relays for a token only if it must: certificate from %s',
  async (source) => {
    const dir = await temporaryFolder();
    const file = async (name: string, content: string | Buffer): Promise<string> => {
      await writeFile(join(dir, name), content, { mode: 0o600 });
      return join(dir, name);
    };
    const token = 'a-token-of-a-colleague';
    const keyFile = await file('cluster.key', randomBytes(32).toString('base64'));
    const tokenFlags = ['--token-file', await file('token', token)];
    const own =
      source === 'elsewhere' ? ['--tls-cert', await file('cert', cert), '--tls-key', await file('key', key)] : [];
    const node = startGrp([
      'node',
      'start',
      '--bind',
      '127.0.0.1:0',
      '--key-file',
      keyFile,
      ...tokenFlags,
      ...own,
      '--json',
    ]);
    onTestFinished(() => void node.child.kill('SIGKILL'));
    const { http } = JSON.parse(await node.line(/"http"/)) as { http: string };
    // The file trusts both authorities, so only the node's certificate can decide.
    const [derived] = (await grp('node', 'ca', '--key-file', keyFile, '--json')).lines as [
      { authorities: [{ certificate: string }] },
    ];
    const ca = await file('ca.pem', `${derived.authorities[0].certificate}\n${cert.toString()}`);
    const opened = startGrp(['console', '--node', http, ...tokenFlags, '--tls-ca', ca, '--json']);
    onTestFinished(() => void opened.child.kill('SIGKILL'));
    const { url } = JSON.parse(await opened.line(/"url"/)) as { url: string };

    const isRelayed = source === 'the cluster key';
    expect(url === `${http.replace('http:', 'https:')}/#token=${token}`).toBe(!isRelayed);
    const statuses = async (): Promise<readonly number[]> => {
      const overview = '/v1/cluster/overview';
      const responses = [ask(url, '/'), ask(url, overview, { authorization: `Bearer ${token}` }), ask(url, overview)];
      return (await Promise.all(responses)).map(({ status }) => status);
    };
    expect(await (isRelayed ? statuses() : opened.ended)).toEqual(isRelayed ? [200, 200, 401] : 0);
  },
);

test.each([
  [['lab', 'open', 'nonsense'], 3, 'LAB_SCENARIO'],
  [['lab', 'open', '--level', 'gms9'], 2, 'LAB_LEVEL'],
])('%j ends with %i', async (argv, code, error) => {
  const outcome = await grp(...argv, '--json');
  expect([outcome.code, outcome.lines[0]]).toMatchObject([code, { error: { code: error } }]);
});
