// A role of somebody else, on three real nodes.
import { join } from 'node:path';
import { defineRole, get as getRoute, serve, texts, whole } from '@grp/host';
import { expect, test } from 'vitest';
import { counter } from '@grp/testkit/counter';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import type { Node } from '../src/node.ts';
import { goOnFromSurvivor } from '../src/recovery.ts';
import { get } from './support/http-client.ts';
import { openNode, seedOf } from './support/real-nodes.ts';

test('an own role has a replicated state, a route, a metric and a row in the console', async () => {
  const folder = await temporaryFolder();
  const door = defineRole({ name: 'door', summary: '', open: () => ({ summary: () => 'open' }) });
  const nodes: Node[] = [];
  const start = async (name: string): Promise<Node> => {
    const options = { name, expect: 3, dataDir: join(folder, name), join: nodes.map((node) => seedOf(node)) };
    const node = await openNode({ ...options, preset: 'lan', roles: [], extraRoles: [counter(), door()] });
    await node.start();
    return node;
  };
  for (const name of ['a', 'b', 'c']) nodes.push(await start(name));
  await expect.poll(() => nodes.flatMap((node) => node.status().notReady)).toEqual([]);
  const [a] = nodes as [Node];
  expect(a.status().roles).toEqual(['swim', 'counter', 'door']);

  const send = async (node: Node, path: string, body: object) => {
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(`${node.http}${path}`, { method: 'POST', headers, body: JSON.stringify(body) });
    return { status: response.status, body: await response.json() };
  };
  for (const [index, node] of nodes.entries()) {
    expect(await send(node, '/v1/counter/add', { by: 2 })).toEqual({ status: 200, body: { count: 2 * (index + 1) } });
  }
  expect((await send(a, '/v1/counter/add', { by: 500 })).status).toBe(409);
  expect((await send(a, '/v1/counter/add', { by: 'x' })).status).toBe(400);
  await expect.poll(async () => (await fetch(`${a.http}/metrics`)).text()).toContain('\ncounter_value 6\n');
  await expect
    .poll(async () => (await get(a, '/v1/cluster/overview')).body['services'])
    .toMatchObject([
      { name: 'counter', servers: 3, running: 3, spare: 1, note: 'count 6' },
      { name: 'door', servers: 3, running: 3, note: 'open' },
    ]);

  // The node starts again from a snapshot.
  expect((await send(a, '/v1/raft/snapshot', { group: 'counter' })).status).toBe(200);
  await nodes.shift()?.stop({ leave: false });
  const dataDir = join(folder, 'a');
  await expect(goOnFromSurvivor({ dataDir, confirm: async () => {} })).rejects.toMatchObject({
    code: 'RECOVERY_ROLE_UNKNOWN',
  });
  const again = await start('a');
  await expect.poll(() => again.status()).toMatchObject({ summaries: { counter: 'count 6' } });
});

test('two roles cannot have the same route', async () => {
  const twin = defineRole({
    name: 'twin',
    summary: '',
    open: () => ({ routes: (router) => router.get('/v1/swim/members', () => ({})) }),
  });
  await expect(openNode({ extraRoles: [twin()] })).rejects.toThrow(/the role twin: .*\/v1\/swim\/members/);
});

test('the roles of grp listen at their offsets, and the tag `ports` names them', async () => {
  const [base = 0] = await freePorts(1);
  const node = await openNode({ roles: ['gms', 'swim'], bind: `127.0.0.1:${base}`, tags: { dc: 'a' } });
  expect(node.status()).toMatchObject({ name: `127.0.0.1-${base}`, roles: ['swim', 'gms'] });
  expect(node.status().ports).toEqual({ swim: base, gms: base + 1, http: base + 7 });
  await node.start();
  expect(node.swim?.self.tags).toEqual({ dc: 'a', ports: `gms:${base + 1}` });
});

test('a query can have a negative number, and a list of one text', async () => {
  const echo = getRoute('/v1/echo/values', {
    summary: 'Echoes',
    flags: { by: whole('', -5, 5), tags: texts('', 'TAG', 4) },
    answer: (_role: object, input) => input,
  });
  const role = defineRole({
    name: 'echo',
    summary: '',
    open: () => ({ routes: (router) => serve(router, { echo }, {}) }),
  });
  const node = await openNode({ extraRoles: [role()] });
  expect((await get(node, '/v1/echo/values?by=-2&tags=a')).body).toEqual({ by: -2, tags: ['a'] });
  expect((await get(node, '/v1/echo/values?tags=a&tags=b')).body).toEqual({ tags: ['a', 'b'] });
  expect((await get(node, '/v1/echo/values?by=-6')).status).toBe(400);
});
