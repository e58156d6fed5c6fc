import { randomBytes } from 'node:crypto';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { Keyring, systemRandom } from '@grp/core';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { nodeAead } from '@grp/transport-udp';
import { expect, onTestFinished, test } from 'vitest';
import { createNode } from '../src/node.ts';

const keyring = new Keyring({ aead: nodeAead(), random: systemRandom(), keys: [randomBytes(32)] });

/** Starts a node, and begins the old handshake on each of its ports with encrypted streams. */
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
      socket.write(Buffer.concat([preface, Buffer.from('GRPS\u0001'), Buffer.alloc(48)]));
      socket.on('data', () => resolve(true));
      socket.on('error', () => {});
      socket.on('close', () => resolve(false));
    });
  const answers = await Promise.all(['swim', 'gms', 'raft', 'dfs'].map(responds));
  for (const socket of sockets) socket.destroy();
  return answers;
}

test.each([undefined, 'refuse'] as const)('with oldHandshake %s, no port responds to it', async (oldHandshake) => {
  expect(await greetedNode(oldHandshake)).toEqual([false, false, false, false]);
});

test.each([
  ['without a key', { oldHandshake: 'refuse' }, 'no cluster key'],
  ['with another value', { oldHandshake: 'accept' as 'refuse', keyring }, /oldHandshake.*refuse/],
] as const)('oldHandshake is refused %s', async (_how, options, message) => {
  await expect(createNode({ roles: ['swim'], bind: '127.0.0.1:0', ...options })).rejects.toThrow(message);
});
