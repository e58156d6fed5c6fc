import { expect, onTestFinished } from 'vitest';
import { createNode, type Node } from '../../src/node.ts';
import type { NodeOptions } from '../../src/options.ts';
import { get, post } from './http-client.ts';

/** A node on free ports that runs, though it may still look for its group. It is stopped when the test is over. */
export async function startNode(options: NodeOptions): Promise<Node> {
  const node = await createNode({
    bind: '127.0.0.1:0',
    http: '127.0.0.1:0',
    preset: 'local',
    ...options,
    config: { joinRetryMinMs: 20, joinRetryMaxMs: 200 },
  });
  onTestFinished(() => node.stop({ leave: false }));
  await node.start();
  await node.ready();
  return node;
}

export async function isReady(node: Node): Promise<boolean> {
  return (await fetch(`${node.http}/readyz`)).status === 200;
}

export async function untilReady(nodes: readonly Node[]): Promise<void> {
  await expect.poll(async () => Promise.all(nodes.map(isReady))).toEqual(nodes.map(() => true));
}

/** `GET /v1/raft/status` of a node. */
export async function fetchRaftStatus(node: Node): Promise<Record<string, unknown>> {
  return (await get(node, '/v1/raft/status')).body;
}

export async function findLeader(nodes: readonly Node[]): Promise<Node> {
  const roles = await Promise.all(nodes.map(async (node) => (await fetchRaftStatus(node))['role']));
  const leader = nodes[roles.indexOf('leader')];
  if (leader === undefined) throw new Error(`nobody leads: ${roles.join(', ')}`);
  return leader;
}

/** Writes a key of the map through one node. */
export function write(node: Node, key: string) {
  return post(node, '/v1/raft/map', { type: 'put', key, value: 'x' });
}

export function read(node: Node, key: string) {
  return post(node, '/v1/raft/map', { type: 'get', key });
}

/** Writes a key, also while the leadership moves. */
export async function writeAtLeader(nodes: readonly Node[], key: string): Promise<void> {
  await expect.poll(async () => (await write(await findLeader(nodes), key)).status).toBe(200);
}
