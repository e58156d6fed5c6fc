// What a real node accepts in the target of a request, and whom its console asks.
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { request, type IncomingMessage } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { defineRole } from '@grp/host';
import { freePorts } from '@grp/testkit/free-ports';
import { until } from '@grp/testkit/until';
import { expect, onTestFinished, test } from 'vitest';
import { createNode, type NodeOptions } from '../src/index.ts';

async function open(options: NodeOptions) {
  const dataDir = mkdtempSync(join(tmpdir(), 'grp-targets-'));
  const node = await createNode({ bind: '127.0.0.1:0', dataDir, ...options });
  onTestFinished(async () => {
    await node.stop();
    rmSync(dataDir, { recursive: true, force: true });
  });
  const kinds = new Set<string>();
  node.on('published', ({ event }) => void kinds.add(event.noun).add(event.type));
  await node.start();
  await until(() => node.status().ready);
  return { node, kinds, http: node.status().http ?? '' };
}

async function statusOf(url: string): Promise<number> {
  const response = await fetch(url);
  await response.body?.cancel();
  return response.status;
}

test('each kind of event that a node has sent can be selected, and a misspelt one cannot', async () => {
  const { http, kinds } = await open({ roles: ['swim', 'gms', 'kv'] });
  expect([...kinds]).toEqual(expect.arrayContaining(['raft', 'role', 'view']));
  expect(await statusOf(`${http}/v1/events?kinds=${[...kinds].join(',')}`)).toBe(200);
  expect(await statusOf(`${http}/v1/events?kinds=rol`)).toBe(400);
});

test('the type of an event of an own role can be selected before it is sent', async () => {
  const queue = defineRole({ name: 'queue', summary: 'A queue', open: () => ({}) });
  const { http } = await open({ roles: ['swim'], extraRoles: [queue()] });
  expect(await statusOf(`${http}/v1/events?kinds=task-added`)).toBe(200);
});

test('an upload to an absolute URL, or with escapes in its route, gets the right name', async () => {
  const { http } = await open({ roles: ['dfs'], dfsReplicas: 1 });
  for (const path of [`${http}/v1/dfs/files/a/b`, '/v1/dfs/%66iles/a/b']) {
    const [response] = (await once(request(http, { method: 'PUT', path }).end('x'), 'response')) as [IncomingMessage];
    expect(await json(response)).toMatchObject({ name: 'a/b' });
  }
});

test('the console asks running nodes before former members', async () => {
  const first = await open({ name: 'first', roles: ['swim'] });
  const seed = { roles: ['swim'], join: [`127.0.0.1:${first.node.status().ports['swim']}`] } as const;
  await (await open({ ...seed, name: 'former' })).node.stop();
  await open({ ...seed, name: 'new' });
  await expect
    .poll(async () => (await fetch(`${first.http}/v1/cluster/nodes`)).json())
    .toMatchObject({ nodes: [{ name: 'first' }, { name: 'new' }, { name: 'former' }] });
});

test('without swim, a new member at an old address comes first, and its events have its name', async () => {
  const [seed = '', bind] = (await freePorts(2, 10)).map((port) => `127.0.0.1:${port}`);
  const first = await open({ name: 'first', roles: ['gms'], bind: seed });
  const common = { roles: ['gms'], join: [seed], bind } as const;
  await (await open({ ...common, name: 'former' })).node.stop();
  await open({ ...common, name: 'new' });

  const [events] = (await once(request(`${first.http}/v1/cluster/events`).end(), 'response')) as [IncomingMessage];
  onTestFinished(() => void events.destroy());
  let text = '';
  events.setEncoding('utf8').on('data', (part: string) => (text += part));
  await expect.poll(() => text).toContain('"node":"new","state":"open"');
  const nodes: unknown = await (await fetch(`${first.http}/v1/cluster/nodes`)).json();
  expect(text).not.toContain('"node":"former"');
  expect(nodes).toMatchObject({ nodes: [{ name: 'first' }, { name: 'new' }, { name: 'former', reach: 'refused' }] });
});
