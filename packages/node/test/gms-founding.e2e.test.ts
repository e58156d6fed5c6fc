import type { Address, Logger } from '@grp/core';
import { realParts } from '@grp/host/internal';
import { freePorts } from '@grp/testkit/free-ports';
import { isLong } from '@grp/testkit/long';
import { expect, onTestFinished, test } from 'vitest';
import { createNode, type Node } from '../src/node.ts';
import type { NodeOptions } from '../src/options.ts';
import { assembleNode } from './support/assemble.ts';

/** Ports beside each other, so that every node can name the others before they run. */
async function open(name: string, bind: string, options: Partial<NodeOptions> = {}): Promise<Node> {
  const node = await createNode({ bind, http: '127.0.0.1:0', roles: ['swim', 'gms'], name, ...options });
  onTestFinished(() => node.stop({ leave: false }));
  return node;
}

function founding(node: Node): string | undefined {
  const { gms } = node;
  return gms?.status === 'joined'
    ? `${gms.view?.members
        .map(({ name }) => name)
        .toSorted()
        .join()}`
    : gms?.status;
}

async function basePorts(): Promise<readonly string[]> {
  return (await freePorts(3, 10)).map((port) => `127.0.0.1:${port}`);
}

test('nodes that are all started with the same list of addresses form one group', { timeout: 60_000 }, async () => {
  const join = await basePorts();
  const nodes = await Promise.all(['ann', 'bob', 'cid'].map((name, index) => open(name, join[index] ?? '', { join })));
  await Promise.all(nodes.map((node) => node.start()));
  await expect.poll(() => nodes.map(founding)).toEqual(nodes.map(() => 'ann,bob,cid'));
});

test('a first node that comes back with nothing joins the group that lives', async () => {
  const [base = '', ...bases] = await basePorts();
  const ann = await open('ann', base);
  await ann.start();
  const others = await Promise.all(
    ['bob', 'cid'].map((name, index) => open(name, bases[index] ?? '', { join: [base] })),
  );
  await Promise.all(others.map((node) => node.start()));
  await Promise.all(others.map((node) => node.ready()));
  await others[0]?.gms?.multicast(new TextEncoder().encode('kept'));
  await ann.stop({ leave: false });

  const again = await open('ann', base);
  await again.start();
  const all = [again, ...others];
  await expect.poll(() => all.map(founding)).toEqual(all.map(() => 'ann,bob,cid'));
  expect(again.gms?.delivered).toEqual(others[1]?.gms?.delivered);
  expect(again.gms?.delivered.sequence).toBe(1);
});

test.runIf(isLong)(
  'groups founded on two sides of a cut become one within ten seconds',
  { timeout: 120_000 },
  async () => {
    const join = await basePorts();
    const nodes = await Promise.all(
      ['ann', 'bob', 'cid'].map((name, index) => open(name, join[index] ?? '', { join })),
    );
    const [ann, ...others] = nodes as [Node, ...Node[]];
    const block = async (node: Node, bases: readonly string[]): Promise<void> => {
      const ports = bases.map((base) => Number(base.split(':')[1])).flatMap((port) => [port, port + 1]);
      const body = JSON.stringify({ block: ports.map((port) => `127.0.0.1:${port}`) });
      const headers = { 'content-type': 'application/json' };
      expect((await fetch(`${node.http}/v1/node/faults`, { method: 'POST', headers, body })).status).toBe(200);
    };
    await block(ann, join.slice(1));
    for (const node of others) await block(node, join.slice(0, 1));
    await Promise.all(nodes.map((node) => node.start()));
    await expect.poll(() => nodes.map(founding)).toEqual(['ann', 'bob,cid', 'bob,cid']);
    const yielded: string[] = [];
    for (const node of nodes) node.gms?.on('yielded', () => yielded.push(node.name));

    for (const node of nodes) await block(node, []);
    await expect.poll(() => nodes.map(founding)).toEqual(nodes.map(() => 'ann,bob,cid'));
    expect(yielded).toEqual(['ann']);
  },
);

test('a node with seeds waits for the group, even if a seed without the role has responded', async () => {
  const [first = '', second = '', third = ''] = await basePorts();
  const ann = await open('ann', first, { roles: ['swim'] });
  const bob = await open('bob', second, { join: [first], config: { joinTimeoutMs: 100 } });
  await Promise.all([ann.start(), bob.start()]);
  let hasJoined = false;
  bob.joined().then(
    () => (hasJoined = true),
    () => {},
  );
  await expect.poll(() => bob.swim?.members().length).toBe(2);
  await expect
    .poll(() => bob.status().notReady)
    .toMatchObject([{ role: 'gms', reason: expect.stringMatching(/^no member of the group has responded yet/) }]);
  expect(hasJoined).toBe(false);

  const cid = await open('cid', third, { join: [first], expect: 1 });
  await cid.start();
  await bob.joined();
  await expect.poll(() => bob.gms?.view?.members.map(({ name }) => name)).toEqual(['cid', 'bob']);
});

test('without a quorum, each new leader says so at once, down to the last node', async () => {
  const bases = await basePorts();
  const leaders: string[] = [];
  const nodes: Node[] = [];
  for (const [index, name] of ['ann', 'bob', 'cid'].entries()) {
    const logger: Logger = {
      log: (_, event, fields) => void (event === 'gms.leads' && leaders.push(`${name} after ${fields?.['after']}`)),
    };
    const node = await open(name, bases[index] ?? '', { join: bases.slice(0, index), quorum: 'none', logger });
    await node.start();
    await node.ready();
    nodes.push(node);
  }
  const [ann, bob, cid] = nodes as [Node, Node, Node];
  await ann.stop({ leave: false });
  await expect.poll(() => founding(cid)).toBe('bob,cid');
  await bob.stop({ leave: false });
  await expect.poll(() => leaders).toEqual(['ann after undefined', 'bob after ann', 'cid after bob']);
  await expect(cid.gms?.multicast(Uint8Array.of(1))).resolves.toMatchObject({ sequence: 1 });
});

test('the name of a textbook level as role gives the command that runs it', async () => {
  await expect(createNode({ roles: ['gms3' as 'gms'] })).rejects.toMatchObject({
    code: 'NODE_ROLE_UNKNOWN',
    hint: expect.stringContaining('grp gms workers --level gms3'),
  });
});

test('a node creates the group when the name of its seeds has come to include it', async () => {
  const [bind = ''] = await basePorts();
  let addresses: readonly Address[] = [];
  const parts = { ...realParts(), resolveSeeds: async () => ({ addresses, failures: [] }) };
  const options = { bind, http: '127.0.0.1:0', join: ['peers.test'], config: { joinTimeoutMs: 100 } };
  const node = await assembleNode({ roles: ['gms'], name: 'ann', ...options }, parts);
  onTestFinished(() => node.stop({ leave: false }));
  await node.start();
  expect(founding(node)).toBe('joining');
  addresses = [bind as Address];
  await expect.poll(() => founding(node)).toBe('ann');
});
