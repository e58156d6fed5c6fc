// Nodes that come and go, as an operator sees it: `--join`, `node check-stop`, `node retire` and `node set-aside`.
import { join } from 'node:path';
import { createNode, type Node, type NodeOptions } from '@grp/node';
import { isLong } from '@grp/testkit/long';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { freeBasePorts } from '../src/commands/cluster/up.ts';
import { runGrp } from './support/process.ts';
import { grp } from './support/run.ts';

async function start(options: Partial<NodeOptions>): Promise<Node> {
  const node = await createNode({ roles: ['kv'], ...options });
  onTestFinished(() => node.stop({ leave: false }));
  await node.start();
  return node;
}

async function untilReady(...nodes: readonly Node[]): Promise<void> {
  await expect.poll(() => nodes.flatMap((node) => node.status().notReady)).toEqual([]);
}

async function addresses(count: number): Promise<readonly string[]> {
  return (await freeBasePorts('127.0.0.1', count, 10)).map((port) => `127.0.0.1:${port}`);
}

test('nodes without swim join a first one, say who may stop, and take the vote of one that retires', async () => {
  const [folder, binds] = await Promise.all([temporaryFolder(), addresses(4)]);
  const nodeAt = (index: number): Promise<Node> =>
    start({
      name: `n${index}`,
      bind: binds[index],
      join: binds.slice(0, Math.min(index, 1)),
      dataDir: join(folder, `${index}`),
    });
  const first = await nodeAt(0);
  const ask = async (...words: string[]) => {
    const { code, stdout, stderr } = await grp('node', ...words, '--node', first.http);
    return { code, stdout, stderr };
  };
  await untilReady(first);
  await first.kv?.put('limit', '100');
  await expect
    .poll(() => ask('check-stop'))
    .toMatchObject({
      code: 7,
      stdout: 'Do not stop n0 now.\n  kv: writes need 1 of 1 voters, and 0 would be left: start another node first\n',
    });

  const [second, third] = await Promise.all([nodeAt(1), nodeAt(2)]);
  const voters = async () => (await runGrp('raft', 'status', '--node', third.http)).documents[0]?.['voters'];
  await expect.poll(voters).toHaveLength(3);
  expect(await ask('check-stop', 'n1', '--disk', '--wait')).toMatchObject({
    code: 0,
    stdout: 'n1 may be stopped, and its disk may be given up.\n',
  });
  // On a busy machine, an election can come at any time. Meanwhile, the result is "not known".
  await expect
    .poll(() => ask('check-stop', 'n9'))
    .toMatchObject({ code: 3, stderr: expect.stringContaining('n0, n1, n2') });

  await expect
    .poll(() => ask('retire', 'n1', '--timeout', '1ms'))
    .toMatchObject({ code: 7, stdout: expect.stringContaining('no other node can take its vote') });
  await expect
    .poll(() => ask('check-stop'))
    .toMatchObject({ code: 7, stdout: expect.stringContaining('n1 is stopping') });
  const fourth = await nodeAt(3);
  expect(await ask('retire', 'n1')).toMatchObject({ code: 0, stdout: expect.stringContaining('n1 has retired') });
  await Promise.all([second.stop({ leave: false }), first.stop({ leave: false })]);
  await untilReady(third, fourth);
  await fourth.kv?.put('after', '1');
  expect(await fourth.kv?.get('limit')).toMatchObject({ value: '100' });

  await third.stop({ leave: false });
  const retire = (...flags: string[]) => grp('node', 'retire', '--json', '--node', fourth.http, ...flags);
  const unknown = { code: 7, stdout: expect.stringContaining('"isUnknown":true') };
  await expect.poll(() => retire('--timeout', '1ms')).toMatchObject(unknown);
  // Without the flag, it takes 15 s.
  expect(await retire(...(isLong ? [] : ['--timeout', '1s']))).toMatchObject(unknown);
});

test('a node that was tried alone is refused with a command that lets it join, and keeps its old data', async () => {
  const [folder, [bind, own, moved]] = await Promise.all([temporaryFolder(), addresses(3)]);
  const dataDir = join(folder, 'tried alone');
  const alone = await start({ bind: own, dataDir });
  await alone.kv?.put('whose', 'trial');
  await alone.stop();
  const cluster = await start({ name: 'first', bind, dataDir: join(folder, 'first') });
  await cluster.kv?.put('whose', 'cluster');

  const joining = { bind: moved, join: [bind as string], dataDir };
  const stray = await start(joining);
  expect(stray.name).toBe(alone.name);
  const reason = expect.stringContaining(`: grp node set-aside --data-dir '${dataDir}' --group kv`);
  await expect.poll(() => stray.status().notReady).toMatchObject([{ code: 'other-group', reason }]);
  await expect(stray.kv?.put('whose', 'nobody', { timeoutMs: 300 })).rejects.toThrow('set-aside');
  await untilReady(cluster);
  const otherGroupWarnings = () => cluster.status().warnings?.filter(({ code }) => code === 'other-group');
  await expect
    .poll(otherGroupWarnings)
    .toMatchObject([{ reason: expect.stringContaining(`${stray.name} has another Raft group`) }]);
  expect(await grp('node', 'check-stop', '--disk', '--node', stray.http)).toMatchObject({
    code: 7,
    stdout: expect.stringContaining('but keep its disk'),
  });
  const setAside = () => runGrp('node', 'set-aside', '--data-dir', dataDir, '--group', 'kv');
  expect(await setAside()).toMatchObject({ code: 6 });
  await stray.stop();
  await expect.poll(otherGroupWarnings).toEqual([]);

  const [{ folder: setAsideFolder } = {}] = (await setAside()).documents;
  expect(await (await start(joining)).kv?.get('whose')).toMatchObject({ value: 'cluster' });
  const old = await start({ bind: '127.0.0.1:0', dataDir: setAsideFolder as string });
  expect(await old.kv?.get('whose')).toMatchObject({ value: 'trial' });
});

test('a node without the roles judges from the facts of the others, and has them forget a dead node', async () => {
  const [folder, binds] = await Promise.all([temporaryFolder(), addresses(4)]);
  const nodes = await Promise.all(
    binds.map(async (bind, index) => {
      const own = index === 3 ? {} : { expect: 3, dataDir: join(folder, `${index}`) };
      const roles = index === 3 ? (['swim'] as const) : (['swim', 'kv', 'dfs'] as const);
      const node = await createNode({ name: `n${index}`, roles, bind, join: binds, ...own });
      onTestFinished(() => node.stop({ leave: false }));
      await node.start();
      return node;
    }),
  );
  const [first, second, dead, bare] = nodes as [Node, Node, Node, Node];
  const ask = (node: Node, ...words: string[]) => grp('node', ...words, '--node', node.http);
  await untilReady(...nodes);
  expect(await ask(bare, 'check-stop', 'n0', '--disk', '--wait', '--ignore', 'dfs-meta')).toMatchObject({ code: 0 });
  expect(await ask(first, 'forget', 'n2')).toMatchObject({ code: 6 });

  await dead.stop();
  expect(await ask(bare, 'check-stop', 'n0')).toMatchObject({
    code: 7,
    stdout: expect.stringContaining('n2 does not run'),
  });
  expect(await ask(bare, 'check-stop', 'n0', '--ignore', 'kv,dfs-meta')).toMatchObject({ code: 0 });
  await expect.poll(() => ask(bare, 'forget', 'n2')).toMatchObject({ code: 0 });
  const { servers } = JSON.parse((await grp('dfs', 'repair', '--status', '--json', '--node', first.http)).stdout);
  expect(servers.map(({ node }: { node: string }) => node).toSorted()).toEqual(['n0', 'n1']);
  for (const node of [first, second, bare]) {
    await expect.poll(() => ask(node, 'check-stop', 'n2')).toMatchObject({ code: 3 });
  }
});

test.runIf(isLong)('a role is added and removed by the rolling restarts of the manual', async () => {
  const [folder, binds] = await Promise.all([temporaryFolder(), addresses(3)]);
  const nodeAt = (index: number, roles: NodeOptions['roles']): Promise<Node> =>
    start({ name: `n${index}`, roles, bind: binds[index], join: binds, expect: 3, dataDir: join(folder, `${index}`) });
  const nodes = await Promise.all(binds.map((_, index) => nodeAt(index, ['kv'])));
  const roll = async (roles: NodeOptions['roles'], ...ignored: string[]): Promise<void> => {
    for (const [index, old] of nodes.entries()) {
      const check = await grp('node', 'check-stop', '--wait', '--timeout', '60s', ...ignored, '--node', old.http);
      expect(check).toMatchObject({ code: 0 });
      await old.stop();
      const node = (nodes[index] = await nodeAt(index, roles));
      await untilReady(node);
      await node.kv?.put(`${roles?.join()}/${index}`, '');
    }
    await untilReady(...nodes);
  };
  await untilReady(...nodes);
  await roll(['kv', 'chat']);
  const chatStatus = () => grp('raft', 'status', '--group', 'chat', '--json', '--node', nodes[0]?.http ?? '');
  await expect.poll(async () => JSON.parse((await chatStatus()).stdout).voters).toHaveLength(3);
  await roll(['kv'], '--ignore', 'chat');
  expect(await nodes[0]?.kv?.list({ prefix: 'kv' })).toHaveLength(6);
  expect(await grp('node', 'check-stop', '--node', nodes[0]?.http ?? '')).toMatchObject({ code: 0 });
});
