import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '@grp/testkit/free-ports';
import { expect, onTestFinished, test } from 'vitest';
import { NodeClient } from '../src/client/http-client.ts';
import { namedNodes } from '../src/client/locate.ts';
import { updateState } from '../src/client/cluster-state.ts';
import { lookUp } from '../src/client/processes.ts';
import { clusterSource } from '../src/commands/top/sample.ts';
import { fakeNode } from './support/fake-node.ts';
import { grp } from './support/run.ts';

interface FakeNode {
  readonly url: string;
  readonly seen: (string | undefined)[];
  readonly stop: () => Promise<void>;
}

/** Nodes that report on each other, and on one that only the membership knows. */
async function cluster(...names: readonly string[]): Promise<readonly FakeNode[]> {
  const nodes: FakeNode[] = [];
  const reportOf = (self: number): object => ({
    nodes: [
      ...names.map((name, index) => {
        const status = { name, state: 'running', ready: true, roles: ['swim'], startedAt: new Date().toISOString() };
        const members = [...names, 'quiet'].map((member) => ({ name: member, status: 'alive' }));
        const documents = { 'node.status': { ...status, uptimeMs: 0 }, 'swim.members': { members } };
        return { name, isSelf: index === self, http: nodes[index]?.url, reach: 'ok', documents };
      }),
      { name: 'quiet', isSelf: false, http: 'http://127.0.0.1:1', reach: 'refused', documents: {} },
    ],
  });
  for (const [index] of names.entries()) {
    const seen: (string | undefined)[] = [];
    const server = createServer(({ headers }, response) => {
      seen.push(headers.authorization);
      response.end(JSON.stringify(reportOf(index)));
    });
    const [port] = await freePorts(1);
    await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve));
    const stop = async (): Promise<void> => {
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    };
    onTestFinished(stop);
    nodes.push({ url: `http://127.0.0.1:${port}`, seen, stop });
  }
  return nodes;
}

test('all nodes are seen through one, and through the next when that one is gone', async () => {
  const [ann, bob] = (await cluster('ann', 'bob')) as [FakeNode, FakeNode];
  const sample = clusterSource([NodeClient.local(ann.url, 2_000)], 'the token');
  const first = await sample();
  expect(first.through).toEqual({ name: 'ann', http: ann.url });
  expect(first.nodes.map(({ name, state, unseen }) => [name, state, unseen])).toEqual([
    ['ann', 'running', undefined],
    ['bob', 'running', undefined],
    ['quiet', 'alive', 'refused'],
  ]);
  await ann.stop();
  expect((await sample()).through).toEqual({ name: 'bob', http: bob.url });
  // Its address is only what a member has announced: it gets a proof, never the token.
  expect(bob.seen).toEqual([expect.stringMatching(/^grp-peer \d+\./)]);
  await bob.stop();
  await expect(sample()).rejects.toMatchObject({ code: 'CLI_NODE_UNREACHABLE' });
});

test('a node that was named is asked when the first one never responded', async () => {
  const [ann, bob] = (await cluster('ann', 'bob')) as [FakeNode, FakeNode];
  await ann.stop();
  const sample = clusterSource([NodeClient.local(ann.url, 2_000), NodeClient.local(bob.url, 2_000)], undefined);
  expect((await sample()).through?.name).toBe('bob');
});

test('--node takes several nodes', () => {
  expect(namedNodes('10.0.0.1:7953, http://b:7953,')).toEqual(['10.0.0.1:7953', 'http://b:7953']);
  expect(namedNodes(undefined)).toEqual([undefined]);
});

test('a slow node of a large local cluster is waited for, because the next one would ask all nodes again', async () => {
  const [slow, dir] = [await fakeNode(), mkdtempSync(join(tmpdir(), 'grp-top-'))];
  const others = await fakeNode();
  onTestFinished(async () => {
    await Promise.all([slow.close(), others.close()]);
    rmSync(dir, { recursive: true });
  });
  slow.respond('GET /v1/cluster/nodes', (response) => void setTimeout(() => response.end('{"nodes":[]}'), 1_500));
  const mark = { pid: process.pid, startTicks: lookUp(process.pid)?.startTicks ?? null };
  await updateState(dir, () =>
    Array.from({ length: 50 }, (_, index) => {
      const http = index === 0 ? slow.url : others.url;
      return { ...mark, id: `n${index + 1}`, intended: 'up', roles: ['swim'], bind: '127.0.0.1:1', http, ports: {} };
    }),
  );

  await grp('top', '--once', '--dir', dir);
  const asked = [slow, others].map(({ seen }) => seen.filter(({ url }) => url === '/v1/cluster/nodes').length);
  expect(asked).toEqual([1, 0]);
});

test('top says so if no node of a local cluster responds', async () => {
  const [gone, dir] = [await fakeNode(), mkdtempSync(join(tmpdir(), 'grp-top-'))];
  onTestFinished(() => rmSync(dir, { recursive: true }));
  await gone.close();
  const mark = { pid: process.pid, startTicks: lookUp(process.pid)?.startTicks ?? null };
  await updateState(dir, () => [
    { ...mark, id: 'n1', intended: 'up', roles: ['swim'], bind: '127.0.0.1:1', http: gone.url, ports: {} },
  ]);
  expect((await grp('top', '--once', '--dir', dir)).stdout).toContain('No node responds.');
});

test('a host without the console is told which role it lacks', async () => {
  const node = await fakeNode();
  onTestFinished(() => node.close());
  const sample = clusterSource([NodeClient.local(node.url, 2_000)], undefined);
  const error = { code: 'NODE_ROUTE_UNKNOWN', hint: expect.stringContaining('webConsole') };
  await expect(sample()).rejects.toMatchObject(error);
});
