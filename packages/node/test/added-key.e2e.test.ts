// The steps of "Add a key to a running cluster" in docs/security.md.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { Keyring, systemRandom } from '@grp/core';
import { freePorts } from '@grp/testkit/free-ports';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { nodeAead } from '@grp/transport-udp';
import { expect, onTestFinished, test } from 'vitest';
import { createNode, type Node } from '../src/node.ts';
import type { NodeOptions } from '../src/options.ts';
import { useKey } from './support/http-client.ts';
import { findLeader, read, untilReady, writeAtLeader } from './support/raft-nodes.ts';

const keyring = new Keyring({ aead: nodeAead(), random: systemRandom(), keys: [new Uint8Array(32)] });
const names = ['a', 'b', 'c'];

async function openCluster() {
  const folder = await temporaryFolder();
  const seeds = (await freePorts(3, 10)).map((port) => `127.0.0.1:${port}`);
  const logger = recordingLogger();
  const running = new Map<string, Node>();
  const stop = (name: string) => running.get(name)?.stop({ leave: false });

  async function restart(name: string, more: Partial<NodeOptions> = {}): Promise<Node> {
    await stop(name);
    const place = { name, bind: seeds[names.indexOf(name)] as string, dataDir: join(folder, name) };
    const node = await createNode({ roles: ['swim', 'raft'], join: seeds, expect: 3, logger, ...place, ...more });
    onTestFinished(() => node.stop({ leave: false }));
    running.set(name, node);
    for (const key of more.keyring?.keys() ?? []) useKey(node, key);
    await node.start();
    return node;
  }

  const nodes = (...wanted: string[]) => wanted.map((name) => running.get(name) as Node);
  const logged = (name: string) => logger.lines.filter(({ event }) => event === name);
  await untilReady(await Promise.all(names.map((name) => restart(name))));
  await writeAtLeader(nodes(...names), 'before');
  return { folder, restart, nodes, logged };
}

test('a cluster gets its key host by host, keeps its data, and accepts no plaintext beside the key', async () => {
  const { folder, restart, nodes, logged } = await openCluster();
  await restart('a', { keyring });
  await writeAtLeader(nodes('b', 'c'), 'one has the key');
  await expect.poll(() => JSON.stringify(logged('network.unsealed'))).toContain('no-key');

  await restart('b', { keyring });
  await writeAtLeader(nodes('a', 'b'), 'two have the key');

  await restart('c', { keyring });
  await untilReady(nodes(...names));
  for (const key of ['before', 'one has the key', 'two have the key']) {
    await expect.poll(async () => (await read(await findLeader(nodes(...names)), key)).body['value']).toBe('x');
  }
  expect(names.filter((name) => existsSync(join(folder, name, 'raft/raft/sealed')))).toEqual(names);
});
