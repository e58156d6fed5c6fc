import { nodeApi } from '@grp/node/api';
import { expect, onTestFinished, test } from 'vitest';
import { fakeNode } from './support/fake-node.ts';
import { grp } from './support/run.ts';

const status = {
  schema: 'grp.node.status/1',
  name: 'n1',
  id: 'n1#1',
  state: 'running',
  roles: ['raft'],
  pid: 1,
  version: '1.0.0',
  startedAt: '2026-01-02T03:04:05.000Z',
  uptimeMs: 1_000,
  http: 'http://127.0.0.1:7953',
  ports: { raft: 7_950 },
  ready: false,
  notReady: [],
  faults: {},
};

async function nodeWith(change: object): Promise<string> {
  const node = await fakeNode();
  onTestFinished(() => node.close());
  node.respond('GET /v1/node/status', { status: 200, body: { ...status, ...change } });
  return node.url;
}

test('node status names the roles that are not ready, and the state of the disk', async () => {
  const disk = { state: 'low', bytes: 1e10, freeBytes: 5e8, problem: '/data has 500 MB left' };
  const notReady = [
    { role: 'raft', reason: 'there is no leader' },
    { role: 'gms', reason: 'the group is blocked' },
  ];
  const { code, stdout } = await grp('node', 'status', '--node', await nodeWith({ notReady, disk }));
  expect(code).toBe(0);
  expect(stdout).toMatch(/^ready +no, raft: there is no leader; gms: the group is blocked$/m);
  expect(stdout).toMatch(/^disk +low: \/data has 500 MB left \(500.0 MB of 10.0 GB free\)$/m);
});

test.each([
  [true, 0],
  [false, 7],
])('node status --check of a node with ready %s ends with exit code %d', async (ready, code) => {
  expect((await grp('node', 'status', '--check', '--node', await nodeWith({ ready }))).code).toBe(code);
});

test.each([
  ['0.9.0', [{ name: 'n2', version: '0.9.0' }]],
  ['0.10.0', undefined],
  ['0.11.0', undefined],
])('node check-stop beside a node of %s allows the stop, and names the old nodes %j', async (version, oldNodes) => {
  const node = await fakeNode();
  onTestFinished(() => node.close());
  const nodes = [
    { name: 'n1', documents: { 'node.status': status } },
    { name: 'n2', documents: { 'node.status': { ...status, version } } },
    { name: 'silent', documents: {} },
  ];
  const verdict = { name: 'n1', mayStop: true, mayDiscardDisk: true, obstacles: [] };
  node.respond('GET /v1/cluster/nodes', { status: 200, body: { nodes } });
  node.respond(`${nodeApi.checkStop.method} ${nodeApi.checkStop.path}`, { status: 200, body: verdict });

  const { code, stdout } = await grp('node', 'check-stop', '--node', node.url);
  expect([code, stdout.includes(`Warning: n2 runs ${version}`)]).toEqual([0, oldNodes !== undefined]);
  expect((await grp('node', 'check-stop', '--node', node.url, '--json')).lines).toEqual([{ ...verdict, oldNodes }]);
});
