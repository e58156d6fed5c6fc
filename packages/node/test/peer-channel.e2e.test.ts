import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { openPeerChannel, type PeerChannel } from '@grp/console-server/internal';
import { Keyring, systemClock, systemRandom, type Address } from '@grp/core';
import { EventHub } from '@grp/host/api';
import { sharePort } from '@grp/host/internal';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { nodeAead, openNetwork } from '@grp/transport-udp';
import { expect, onTestFinished, test } from 'vitest';
import { nodeConfig } from '../src/config.ts';
import type { Node } from '../src/node.ts';
import type { NodeOptions } from '../src/options.ts';
import { openNode, seedOf, untilAllSee } from './support/real-nodes.ts';

const key = randomBytes(32);
const keyringOf = (own = key): Keyring => new Keyring({ aead: nodeAead(), random: systemRandom(), keys: [own] });
const self = '/v1/cluster/self';

async function tokenFile(token: string): Promise<string> {
  const file = join(await temporaryFolder(), 'token');
  await writeFile(file, token, { mode: 0o600 });
  return file;
}

async function started(options: Partial<NodeOptions>): Promise<Node> {
  const node = await openNode({ name: 'ann', ...options });
  await node.start();
  return node;
}

type ChannelParts = Parameters<typeof openPeerChannel>[0];

/** One end of the channel on loopback. It takes `known` for the address by which its cluster knows it. */
async function endpoint(name: string, parts: Partial<ChannelParts>, known?: Address) {
  const clock = systemClock();
  const network = await openNetwork({ bind: '127.0.0.1:0' });
  onTestFinished(() => network.close());
  const channel = openPeerChannel({
    ports: [{ ...sharePort(network.streams, clock).status, self: known ?? network.self }],
    keyring: undefined,
    clock,
    name: () => name,
    token: () => undefined,
    readers: () => [],
    tokens: { onWithdrawn: () => () => {} },
    get: async () => ({ statusCode: 200, body: '{}' }),
    hub: new EventHub(clock, nodeConfig.resolve({})),
    ...parts,
  }) as PeerChannel;
  return { channel, network };
}

/** What another node with this key or token uses to ask `node`. */
async function asker(
  node: Node,
  { keyring, token, label }: { readonly keyring?: Keyring; readonly token?: string; readonly label?: string },
) {
  const { channel } = await endpoint('bob', { keyring, label, token: () => token });
  const { swim, gms, raft } = node.status().ports;
  const peer = { name: node.name, address: `127.0.0.1:${swim ?? gms ?? raft}` as Address };
  return { channel, peer, ask: (path: string) => channel.ask(peer, path, 30_000) };
}

test.each(['swim', 'gms', 'raft'] as const)(
  'the cluster key is enough to read a status on the port of %s',
  async (role) => {
    const secrets = { keyring: keyringOf(), tokenFile: await tokenFile('the-token-of-ann-alone') };
    const bind = `127.0.0.1:${(await freePorts(1, 10))[0]}`;
    const node = await started({ roles: [role], bind, dataDir: await temporaryFolder(), ...secrets });
    const { ask } = await asker(node, { keyring: keyringOf() });
    expect(await ask(self)).toMatchObject({
      document: { documents: { 'node.status': { name: 'ann', roles: [role] } } },
    });
    expect(await ask(`${self}/history?kind=log`)).toMatchObject({ reach: 'ok' });
    await node.stop({ leave: false });
    expect(await ask(self)).toEqual({ reach: 'refused', reason: 'its process has ended' });
  },
);

test('a node of another cluster reads nothing, although name and key fit', async () => {
  const node = await started({ keyring: keyringOf(), label: 'staging' });
  const responses = [];
  for (const label of ['staging', 'other', '']) {
    responses.push(await (await asker(node, { keyring: keyringOf(), label })).ask(self));
  }
  expect(responses.map(({ reach }) => reach === 'ok')).toEqual([true, false, false]);
});

test('another key or none reads nothing, and the key opens no other route', async () => {
  const node = await started({ keyring: keyringOf() });
  for (const secrets of [{}, { keyring: keyringOf(randomBytes(32)) }]) {
    expect(await (await asker(node, secrets)).ask(self)).toMatchObject({ reach: 'unseen' });
  }
  const stranger = async (of: Node) => (await asker(of, { keyring: keyringOf(randomBytes(32)) })).ask(self);
  expect(await stranger(node)).toMatchObject({ hasOtherKey: true });
  expect(await stranger(await started({}))).not.toHaveProperty('hasOtherKey');
  const { ask, channel, peer } = await asker(node, { keyring: keyringOf() });
  for (const path of ['/v1/swim/keys', `${self}/../../swim/keys`, '/v1/node/stop']) {
    expect(await ask(path)).toEqual({ reach: 'failed', reason: 'it responded with status 404', status: 404 });
  }
  expect(await channel.ask({ ...peer, name: 'cleo' }, self, 30_000)).toMatchObject({
    reason: 'another node has its address',
  });
});

test('without a key, a token protects the status, and without both a local node tells its log too', async () => {
  const token = 'the-token-of-all-nodes';
  const guarded = await started({ tokenFile: await tokenFile(token) });
  expect(await (await asker(guarded, {})).ask(self)).toMatchObject({ reach: 'denied' });
  expect(await (await asker(guarded, { token })).ask(self)).toMatchObject({ reach: 'ok' });
  const local = await asker(await started({}), {});
  expect(await local.ask(`${self}/history?kind=log`)).toMatchObject({ reach: 'ok' });
});

test.each([
  ['is known by the address of a network', '10.0.0.1:7946', false],
  ['admits only clients with a certificate', '127.0.0.1:7946', true],
])('without key and token, a node that %s tells its status but not its log', async (_, known, needsCertificate) => {
  const { channel, network } = await endpoint('ann', { needsCertificate }, known as Address);
  const ask = (path: string) => channel.ask({ name: 'ann', address: network.self }, path, 30_000);
  expect(await ask(self)).toMatchObject({ reach: 'ok' });
  expect(await ask(`${self}/history?kind=log`)).toMatchObject({ reach: 'denied' });
});

test('injected faults do not keep a node from telling its status', async () => {
  const { ask } = await asker(await started({ loss: 1, delayMs: 60_000 }), {});
  expect(await ask(self)).toMatchObject({ reach: 'ok' });
});

test('a request without an end is cut off at its limit', async () => {
  const socket = connect((await started({})).status().ports.swim as number, '127.0.0.1');
  socket.on('error', () => {});
  socket.write(`\u00FEgrp status 1\n{${' '.repeat(3_000)}`, 'latin1');
  await expect.poll(() => socket.resume().closed, { timeout: 8_000 }).toBe(true);
  expect(socket.bytesRead).toBe(0);
});

test('nodes with different tokens show each other, and follow each other’s events', async () => {
  const token = 'the-token-of-ann-alone';
  const ann = await started({ keyring: keyringOf(), tokenFile: await tokenFile(token) });
  const other = { keyring: keyringOf(), tokenFile: await tokenFile('the-token-of-bob-alone') };
  const bob = await started({ name: 'bob', join: [seedOf(ann)], ...other });
  await untilAllSee([ann, bob], ['ann', 'bob']);
  const get = (path: string) =>
    fetch(`${ann.http}/v1/cluster/${path}`, { headers: { authorization: `Bearer ${token}` } });
  await expect
    .poll(async () => (await get('overview')).json())
    .toMatchObject({ findings: [{ level: 'well', what: 'All 2 nodes work' }] });
  let text = '';
  for await (const piece of (await get('events')).body ?? []) {
    text += Buffer.from(piece).toString();
    if (text.includes('"state":"open"')) bob.swim?.setTags({ changed: String(text.length) });
    if (text.includes('"node":"bob","isSelf":false')) break;
  }
  expect(text).toContain('"node":"bob","isSelf":false');
});
