import { randomBytes } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { Keyring, systemRandom } from '@grp/core';
import { createHost, type Host, type HostOptions } from '@grp/host';
import { httpApi } from '@grp/http-server';
import { swim } from '@grp/swim-server';
import { nodeAead } from '@grp/transport-udp';
import { expect, onTestFinished, test } from 'vitest';
import { gms } from '../src/index.ts';

async function open(options: Omit<HostOptions, 'bind'>): Promise<Host> {
  const node = await createHost({ bind: '127.0.0.1:0', ...options });
  onTestFinished(() => node.stop({ leave: false }));
  await node.start();
  return node;
}

/** The base address, which is what seeds name; of a node without swim only the group's port is open. */
function baseOf(node: Host): string {
  const { ports } = node.status();
  return `127.0.0.1:${ports['swim'] ?? (ports['gms'] ?? 0) - 1}`;
}

function text(payload: Uint8Array): string {
  return new TextDecoder().decode(payload);
}

async function converse(nodes: readonly Host[]): Promise<readonly (readonly string[])[]> {
  const rows = nodes.map((node) => {
    const row: string[] = [];
    node.service(gms)?.on('message', ({ payload }) => row.push(text(payload)));
    return row;
  });
  await Promise.all(
    nodes.map(async (node) => node.service(gms)?.multicast(new TextEncoder().encode(`from ${node.name}`))),
  );
  await expect.poll(() => rows.map(({ length }) => length)).toEqual(nodes.map(() => nodes.length));
  return rows;
}

test('nodes with swim find the group by tags, and deliver in one order', async () => {
  const ann = await open({ roles: [swim(), gms(), httpApi()], name: 'ann' });
  const others = await Promise.all(
    ['bob', 'cid'].map((name) => open({ roles: [swim(), gms(), httpApi()], name, join: [baseOf(ann)] })),
  );
  await Promise.all(others.map((node) => node.ready()));
  // Node.js cancels the body of a response that nobody holds any more.
  const response = await fetch(`${ann.status().http}/v1/gms/tail`);
  const [first, ...rest] = await converse([ann, ...others]);
  for (const row of rest) expect(row).toEqual(first);
  await ann.stop();
  const tail = (await buffer(response.body as ReadableStream)).toString('utf8').trimEnd().split('\n');
  expect(tail.map((line) => (JSON.parse(line) as { readonly payload: string }).payload)).toEqual(first);
});

test('nodes without swim find the group at the base ports of their seeds', async () => {
  const ann = await open({ roles: [gms()], name: 'ann' });
  const bob = await open({ roles: [gms()], name: 'bob', join: [baseOf(ann)] });
  await bob.ready();
  const [first, second] = await converse([ann, bob]);
  expect(second).toEqual(first);
  await bob.stop();
  await expect.poll(() => ann.service(gms)?.view?.members.length).toBe(1);
});

test('a node with another key cannot join', async () => {
  const keyring = (key: Uint8Array): Keyring => new Keyring({ aead: nodeAead(), random: systemRandom(), keys: [key] });
  const key = randomBytes(32);
  const config = { joinTimeoutMs: 500 };
  const ann = await open({ roles: [gms()], name: 'ann', keyring: keyring(key) });
  const bob = await open({ roles: [gms()], name: 'bob', keyring: keyring(key), join: [baseOf(ann)] });
  await bob.ready();
  const eve = await open({
    roles: [gms()],
    config,
    name: 'eve',
    keyring: keyring(randomBytes(32)),
    join: [baseOf(ann)],
  });
  expect(eve.status().ready).toBe(false);
  expect(ann.service(gms)?.view?.members.map(({ name }) => name)).toEqual(['ann', 'bob']);
});

test('a node with another group name is refused', async () => {
  const ann = await open({ roles: [gms({ group: 'red' })], name: 'ann' });
  const bob = await createHost({
    bind: '127.0.0.1:0',
    roles: [gms({ group: 'blue' })],
    name: 'bob',
    join: [baseOf(ann)],
  });
  await expect(bob.start()).rejects.toMatchObject({ code: 'GMS_JOIN_REFUSED' });
  expect(ann.service(gms)?.view?.members.map(({ name }) => name)).toEqual(['ann']);
});

async function forget(node: Host, input: object): Promise<unknown> {
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(input) };
  return (await fetch(`${node.status().http}/v1/node/forget`, request)).json();
}

test('an operator forgets dead members, and releases the last one only by declaring them dead', async () => {
  const ann = await open({ roles: [gms(), httpApi()], name: 'ann' });
  const bob = await open({ roles: [gms()], name: 'bob', join: [baseOf(ann)] });
  const eve = await open({ roles: [gms()], name: 'eve', join: [baseOf(ann)] });
  const group = ann.service(gms);
  expect(JSON.stringify(await forget(ann, { name: 'bob', declareDead: true }))).toContain('NODE_STILL_RUNS');

  await eve.stop({ leave: false });
  await expect.poll(() => group?.view?.members.length, { timeout: 10_000 }).toBe(2);
  expect(await forget(ann, { name: 'eve' })).toMatchObject({ removed: ['gms'], left: [] });
  expect(JSON.stringify(await forget(ann, { name: 'eve' }))).toContain('NODE_UNKNOWN');

  await bob.stop({ leave: false });
  const command = 'grp node forget bob --declare-dead';
  await expect.poll(() => JSON.stringify(ann.status()), { timeout: 10_000 }).toContain(command);
  expect(await forget(ann, { name: 'bob' })).toMatchObject({ left: [{ reason: expect.stringContaining(command) }] });
  await expect(group?.multicast(Uint8Array.of(1))).rejects.toMatchObject({ hint: expect.stringContaining(command) });

  expect(await forget(ann, { name: 'bob', declareDead: true })).toMatchObject({ removed: ['gms'], left: [] });
  expect(await converse([ann])).toEqual([['from ann']]);
});

test('with swim, a blocked group is only a warning, and the node can be declared dead afterwards', async () => {
  const ann = await open({ roles: [swim(), gms(), httpApi()], name: 'ann' });
  const bob = await open({ roles: [swim(), gms()], name: 'bob', join: [baseOf(ann)] });
  await bob.ready();
  await bob.stop({ leave: false });

  const warned = { left: [], warnings: [{ group: 'gms', reason: expect.stringContaining('--declare-dead') }] };
  await expect.poll(() => forget(ann, { name: 'bob' }), { timeout: 20_000, interval: 250 }).toMatchObject(warned);
  expect(await forget(ann, { name: 'bob', declareDead: true })).toMatchObject({ removed: ['gms'], left: [] });
  expect(await converse([ann])).toEqual([['from ann']]);
});

test.each([
  [undefined, 'majority'],
  ['none', 'none'],
] as const)('with the quorum %s, the view reports %s', async (quorum, reported) => {
  const node = await open({ roles: [gms({ quorum }), httpApi()], name: 'ann' });
  const response = await fetch(`${node.status().http}/v1/gms/view`);
  expect(await response.json()).toMatchObject({ quorum: reported });
});
