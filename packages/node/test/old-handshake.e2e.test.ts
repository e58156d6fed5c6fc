import { randomBytes } from 'node:crypto';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { Keyring, systemRandom } from '@grp/core';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { nodeAead } from '@grp/transport-udp';
import { helloOf } from '@grp/transport-udp/internal';
import { expect, onTestFinished, test } from 'vitest';
import { createNode } from '../src/node.ts';

const key = randomBytes(32);
const keyring = new Keyring({ aead: nodeAead(), random: systemRandom(), keys: [key] });

/** Starts a node, and sends the hello of a release to each of its ports with encrypted streams. */
async function greetedNode(oldHandshake: 'refuse' | undefined) {
  const dataDir = join(await temporaryFolder(), 'data');
  const node = await createNode({ roles: ['swim', 'gms', 'dfs'], bind: '127.0.0.1:0', dataDir, keyring, oldHandshake });
  onTestFinished(() => node.stop());
  await node.start();
  await expect.poll(() => node.status().ready, { timeout: 50_000 }).toBe(true);
  const ports: Readonly<Record<string, number | undefined>> = node.status().ports;
  const sockets: Socket[] = [];
  const responds = (role: string): Promise<boolean> =>
    new Promise((resolve) => {
      const socket = connect(ports[role] as number, '127.0.0.1');
      sockets.push(socket);
      const preface = Buffer.from(role === 'swim' ? '\u00FEgrp status 1\n' : '', 'latin1');
      socket.write(Buffer.concat([preface, helloOf(key, 'dialer', Buffer.alloc(16))]));
      socket.on('data', () => resolve(true));
      socket.on('error', () => {});
      socket.on('close', () => resolve(false));
    });
  const answers = await Promise.all(['swim', 'gms', 'raft', 'dfs'].map(responds));
  const metrics = await (await fetch(`${node.http}/metrics`)).text();
  for (const socket of sockets) socket.destroy();
  return { node, answers, metrics };
}

test('a node responds to the old handshake on all ports, and counts such streams until they close', async () => {
  const { node, answers, metrics } = await greetedNode(undefined);
  expect(answers).toEqual([true, true, true, true]);
  expect(metrics).toContain('grp_node_handshakes_total{handshake="old"} 4');
  await expect
    .poll(() => node.status().handshakes)
    .toMatchObject({ oldHandshake: 'accept', old: 4, oldOpen: 0, oldRefused: 0 });
});

test('a node that refuses the old handshake responds to it on no port', async () => {
  const { node, answers, metrics } = await greetedNode('refuse');
  expect(answers).toEqual([false, false, false, false]);
  expect(metrics).toContain('grp_node_handshakes_total{handshake="old-refused"} 4');
  expect(node.status().handshakes).toMatchObject({ oldHandshake: 'refuse', old: 0, oldRefused: 4 });
});

test.each([
  ['without a key', { oldHandshake: 'refuse' }, 'no cluster key'],
  ['with unencrypted raft', { oldHandshake: 'refuse', keyring, raftPlaintext: 'accept' }, 'cannot accept unencrypted'],
  ['with another word', { oldHandshake: 'off' as 'refuse', keyring }, 'neither accept nor refuse'],
] as const)('the old handshake cannot be switched off %s', async (_how, options, message) => {
  await expect(createNode({ roles: ['swim'], bind: '127.0.0.1:0', ...options })).rejects.toThrow(message);
});
