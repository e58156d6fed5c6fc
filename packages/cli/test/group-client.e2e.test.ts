import { afterEach, expect, test } from 'vitest';
import { GroupClient } from '../src/client/group-client.ts';
import { NodeClient } from '../src/client/http-client.ts';
import { fakeNode, type FakeNode } from './support/fake-node.ts';
import { runGrp } from './support/process.ts';

const nodes: FakeNode[] = [];
afterEach(async () => {
  await Promise.all(nodes.splice(0).map((node) => node.close()));
});

async function begin(): Promise<FakeNode> {
  const node = await fakeNode();
  nodes.push(node);
  return node;
}

function groupOf(...urls: readonly [string, ...string[]]): GroupClient {
  const [first, ...rest] = urls.map((url) => NodeClient.local(url, 5_000));
  return new GroupClient([first as NodeClient, ...rest]);
}

const notLeader = { error: { code: 'RAFT_NOT_LEADER', message: 'n1 does not lead.', hint: '' } };
const change = { isRepeatable: false, timeoutMs: 5_000 };

test.each(['RAFT_NOT_LEADER', 'RAFT_NO_LEADER', 'RAFT_TRANSFERRING', 'RAFT_OVERWRITTEN'])(
  'after %s, the node names the leader, which gets the request',
  async (code) => {
    const [follower, leader] = [await begin(), await begin()];
    const servers = [
      { leader: false, http: new URL(follower.url).host },
      { leader: true, http: new URL(leader.url).host },
      { leader: false, http: null },
    ];
    follower.respond('POST /v1/raft/add', { status: 409, body: { error: { ...notLeader.error, code } } });
    follower.respond('GET /v1/raft/status', { status: 200, body: { servers } });
    leader.respond('POST /v1/raft/add', { status: 200, body: { done: true } });
    const response = await groupOf(follower.url).ask((client) => client.post('/v1/raft/add', { id: 'n4' }), change);
    expect(response).toEqual({ done: true });
  },
);

test.each([
  ['the same group id', 'a', true],
  ['no group id', undefined, true],
  ['another group id', 'b', false],
])('a learnt node with %s gets the request only if it may belong to the group', async (_, groupId, isAsked) => {
  const [follower, learnt] = [await begin(), await begin()];
  const { host } = new URL(learnt.url);
  const servers = [
    { leader: false, http: null },
    { leader: true, http: host },
  ];
  follower.respond('POST /v1/raft/add', { status: 409, body: notLeader });
  follower.respond('GET /v1/raft/status', { status: 200, body: { groupId: 'a', servers } });
  learnt.respond('GET /v1/raft/status', { status: 200, body: { groupId } });
  learnt.respond('POST /v1/raft/add', { status: 200, body: { done: true } });
  const wait = { ...change, timeoutMs: isAsked ? 5_000 : 1_500 };
  const response = groupOf(follower.url).ask((client) => client.post('/v1/raft/add', { id: 'n4' }), wait);
  const refusal = { code: 'RAFT_NOT_LEADER', message: expect.stringContaining(`${host} does not belong`) };
  expect(await response.catch((cause: unknown) => cause)).toMatchObject(isAsked ? { done: true } : refusal);
});

test('a node that has just started is asked again until it has the address of the leader', async () => {
  const [follower, leader] = [await begin(), await begin()];
  const names = (http: string | null, answeredAt: string | null): void =>
    follower.respond('GET /v1/raft/status', { status: 200, body: { servers: [{ leader: true, http, answeredAt }] } });
  follower.respond('POST /v1/raft/add', { status: 409, body: notLeader });
  leader.respond('POST /v1/raft/add', { status: 200, body: { done: true } });
  names(null, null);
  const response = groupOf(follower.url).ask((client) => client.post('/v1/raft/add', { id: 'n4' }), change);
  response.catch(() => {}); // awaited below
  await expect.poll(() => follower.seen.length, { timeout: 4_000 }).toBeGreaterThan(2);
  names(new URL(leader.url).host, '2026-12-26T06:00:00.000Z');
  expect(await response).toEqual({ done: true });
});

test('a request continues if an election begins between the refusal and the request for the leader', async () => {
  const [follower, next] = [await begin(), await begin()];
  const servers = [follower, next].map(({ url }) => ({ leader: false, http: new URL(url).host }));
  follower.respond('POST /v1/raft/add', { status: 409, body: notLeader });
  follower.respond('GET /v1/raft/status', { status: 200, body: { servers } });
  next.respond('POST /v1/raft/add', { status: 200, body: { done: true } });
  expect(await groupOf(follower.url).ask((client) => client.post('/v1/raft/add', {}), change)).toEqual({ done: true });
});

test('a node of an older version that does not lead says so itself', async () => {
  const follower = await begin();
  follower.respond('POST /v1/raft/add', { status: 409, body: notLeader });
  follower.respond('GET /v1/raft/status', { status: 200, body: { leader: 'n2' } });
  const response = groupOf(follower.url).ask((client) => client.post('/v1/raft/add', { id: 'n4' }), change);
  await expect(response).rejects.toMatchObject({ code: 'RAFT_NOT_LEADER' });
});

test('a node that cannot be reached is passed over, also for a change', async () => {
  const [gone, node] = [await begin(), await begin()];
  await gone.close();
  nodes.splice(nodes.indexOf(gone), 1);
  node.respond('POST /v1/raft/add', { status: 200, body: { done: true } });
  for (let attempt = 0; attempt < 4; attempt++) {
    const group = groupOf(gone.url, node.url);
    expect(await group.ask((client) => client.post('/v1/raft/add', {}), change)).toEqual({ done: true });
  }
});

test('what a node refuses is thrown as it is', async () => {
  const [one, other] = [await begin(), await begin()];
  const refusal = { error: { code: 'RAFT_SERVER_UNKNOWN', message: 'There is no server n9.', hint: '' } };
  for (const node of [one, other]) node.respond('POST /v1/raft/remove', { status: 404, body: refusal });
  const response = groupOf(one.url, other.url).ask((client) => client.post('/v1/raft/remove', {}), change);
  await expect(response).rejects.toMatchObject({ code: 'RAFT_SERVER_UNKNOWN', kind: 'not-found' });
  expect(one.seen.length + other.seen.length).toBe(1);
});

const noLeader = { error: { code: 'RAFT_NO_LEADER', message: 'n1 knows no leader.', hint: '' } };

test('without a majority, the error is that of the node that runs, whichever was asked last', async () => {
  const [node, silent] = [await begin(), await begin()];
  const servers = [node, silent].map(({ url }) => ({ leader: false, http: new URL(url).host }));
  node.respond('POST /v1/raft/add', { status: 503, body: noLeader });
  node.respond('GET /v1/raft/status', { status: 200, body: { servers } });
  silent.respond('POST /v1/raft/add', (response) => {
    node.respond('POST /v1/raft/add', () => {});
    response.destroy();
  });
  const request = { isRepeatable: true, timeoutMs: 2_000 };
  const reply = groupOf(node.url).ask((client) => client.post('/v1/raft/add', {}), request);
  await expect(reply).rejects.toMatchObject({ code: 'RAFT_NO_LEADER', kind: 'no-quorum' });
});

test('a change of the servers ends with the reason that the node gives when the time is over', async () => {
  const node = await begin();
  node.respond('POST /v1/raft/demote', (response) => {
    setTimeout(() => response.writeHead(503).end(JSON.stringify(noLeader)), 300);
  });
  const { code, documents } = await runGrp('raft', 'demote', 'n2', '--node', node.url, '--timeout', '200ms');
  expect([code, documents]).toMatchObject([7, [{ error: { code: 'RAFT_NO_LEADER' } }]]);
});

test.each(['leader', 'follower'])('frozen nodes do not delay a request that a %s can take', async (role) => {
  const [frozen, node] = [await begin(), await begin()];
  for (const route of ['GET /v1/raft/status', 'GET /livez']) frozen.respond(route, () => {});
  node.respond('GET /v1/raft/status', { status: 200, body: { role } });
  node.respond('POST /v1/raft/transfer', { status: 200, body: { from: 'n2', leader: 'n3' } });
  const named = `${frozen.url},${node.url}`;
  const { code } = await runGrp('raft', 'transfer', '--group', 'kv', '--node', named, '--timeout', '1h');
  expect(code).toBe(0);
});

test.each(['RAFT_LOW_ON_SPACE', 'RAFT_OVERLOADED'])('a follower that is asked later does not hide %s', async (code) => {
  const [leader, follower] = [await begin(), await begin()];
  const servers = [leader, follower].map(({ url }) => ({ leader: url === leader.url, http: new URL(url).host }));
  for (const node of [leader, follower]) node.respond('GET /v1/raft/status', { status: 200, body: { servers } });
  leader.respond('POST /v1/raft/map', { status: 500, body: { error: { ...notLeader.error, code } } });
  follower.respond('POST /v1/raft/map', (response) => {
    leader.respond('POST /v1/raft/map', () => {});
    response.writeHead(409).end(JSON.stringify(notLeader));
  });
  const request = { isRepeatable: true, timeoutMs: 2_000 };
  const reply = groupOf(leader.url).ask((client) => client.post('/v1/raft/map', {}), request);
  await expect(reply).rejects.toMatchObject({ code });
});
