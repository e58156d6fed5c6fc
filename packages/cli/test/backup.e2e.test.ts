import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, get } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { createNode, type Node, type NodeOptions } from '@grp/node';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { NodeClient } from '../src/client/http-client.ts';
import { grp } from './support/run.ts';

async function start(folder: string, name: string, options: NodeOptions): Promise<Node> {
  const free = { bind: '127.0.0.1:0', http: '127.0.0.1:0', preset: 'local' } as const;
  const node = await createNode({ ...free, name, dataDir: join(folder, name), ...options });
  onTestFinished(() => node.stop({ leave: false }));
  await node.start();
  return node;
}

const seedOf = (node: Node): string[] => [`127.0.0.1:${node.status().ports['swim']}`];

test('no run that failed, and no restore that failed, looks complete', async () => {
  const folder = await temporaryFolder();
  const dir = join(folder, 'backups');
  const node = await start(folder, 'a', { roles: ['swim', 'raft', 'kv'] });
  await expect.poll(() => node.status().ready).toBe(true);
  const save = () => grp('backup', dir, '--node', node.http, '--json', '--keep', '1');
  const restore = () => grp('restore', dir, '--data-dir', join(folder, 'new'), '--name', 'new', '--json');
  mkdirSync(join(dir, '2020-01-01T000000.000Z.partial'), { recursive: true });
  expect((await restore()).lines).toMatchObject([
    { error: { message: expect.stringContaining('no run has finished') } },
  ]);
  await save();
  const path = String((await save()).lines[0]?.['path']);
  const runs = (): string[] => readdirSync(dir).map((name) => join(dir, name));
  expect(runs()).toEqual([path]);

  const interrupt = (event: string | symbol): void => {
    if (event !== 'SIGINT') return;
    process.off('newListener', interrupt);
    setImmediate(() => process.listeners('SIGINT').at(-1)?.('SIGINT'));
  };
  process.on('newListener', interrupt);
  expect((await save()).code).toBe(130);
  expect(runs()).toEqual([path]);

  const one = await grp('raft', 'backup', join(folder, 'one'), '--node', node.http);
  expect(one).toMatchObject({ code: 0, stderr: expect.stringMatching(/Left out: (?:kv|raft)\b/) });

  // A role that only another node has.
  const other = await start(folder, 'b', { roles: ['swim', 'chat'], expect: 1, join: seedOf(node) });
  await expect.poll(() => other.status().ready).toBe(true);
  // Until a has heard from b, a backup knows only that b may have some group.
  const cluster = () => NodeClient.local(node.http, 5_000).get('/v1/cluster/nodes');
  await expect.poll(cluster).toHaveProperty(['nodes', 1, 'documents', 'node.status', 'ready'], true);
  const partly = await save();
  expect(partly).toMatchObject({ code: 1, lines: [{ missing: [expect.stringContaining('chat')], kept: [path] }] });
  rmSync(String(partly.lines[0]?.['path']), { recursive: true });

  const { parts } = JSON.parse(readFileSync(join(path, 'backup.json'), 'utf8')) as { parts: { file: string }[] };
  const last = join(path, parts.at(-1)?.file ?? '');
  const bytes = readFileSync(last);
  writeFileSync(
    last,
    bytes.map((byte, at) => (at === bytes.length - 3 ? byte ^ 1 : byte)),
  );
  expect((await grp('restore', dir, '--check')).code).toBe(1);
  expect((await restore()).code).toBe(1);
  expect(existsSync(join(folder, 'new', 'raft'))).toBe(false);
  writeFileSync(last, bytes);
  expect([(await restore()).code, (await restore()).code]).toEqual([0, 6]);
});

test('a silent node makes a run incomplete only if it has a group that the run lacks', async () => {
  const folder = await temporaryFolder();
  const a = await start(folder, 'a', { roles: ['swim', 'kv'], expect: 3 });
  const [b, c, files] = await Promise.all([
    start(folder, 'b', { roles: ['swim', 'kv'], expect: 3, join: seedOf(a) }),
    start(folder, 'c', { roles: ['swim', 'kv'], expect: 3, join: seedOf(a) }),
    start(folder, 'files', { roles: ['swim', 'dfs'], expect: 1, dfsReplicas: 1, join: seedOf(a) }),
  ]);
  await expect.poll(() => [a, b, c, files].flatMap((node) => node.status().notReady)).toEqual([]);
  const named = [c, a, b, files].map(({ http }) => http.replace('127.0.0.1', 'localhost')).join(',');
  const save = (dir: string) => grp('backup', join(folder, dir), '--node', named, '--json');

  await c.stop({ leave: false });
  expect(await save('Mon')).toMatchObject({ code: 0, lines: [{ parts: [{ group: 'kv' }, { group: 'dfs-meta' }] }] });
  await files.stop();
  const lacking = { code: 1, lines: [{ missing: ['the files: no response from files'] }] };
  expect(await save('Tue')).toMatchObject(lacking);
  expect(await grp('restore', join(folder, 'Tue'), '--check', '--json')).toMatchObject(lacking);
});

test('a run prints what it deletes, and a restored cluster deletes no backup of the original', async () => {
  const folder = await temporaryFolder();
  const dir = join(folder, 'backups');
  const open = async (name: string): Promise<string> => {
    const { http } = await start(folder, name, { roles: ['kv'] });
    await expect.poll(() => NodeClient.local(http, 5_000).get('/v1/raft/status')).toHaveProperty('groupId');
    return http;
  };
  const save = async (node: string, ...flags: string[]) =>
    (await grp('backup', dir, '--node', node, '--json', ...flags)).lines[0] ?? {};
  const original = await open('a');
  const [first, second] = [await save(original), await save(original, '--keep', '2')];
  expect(second).toMatchObject({ deleted: [], kept: [first['path']] });
  const { stdout } = await grp('backup', dir, '--node', original, '--keep', '2');
  expect(stdout.match(/^Deleted .*/gm)).toEqual([`Deleted ${String(first['path'])}.`]);

  await grp('restore', dir, '--data-dir', join(folder, 'b'), '--name', 'b');
  const others = [{ path: second['path'], reason: 'other-origin' }, { reason: 'other-origin' }];
  expect(await save(await open('b'), '--keep', '1')).toMatchObject({ deleted: [], others });
  expect(await grp('restore', dir, '--check', '--json')).toMatchObject({ code: 0, lines: [{ others }] });
});

test('without --keep no backup is deleted, and the node reports the time of the last complete one', async () => {
  const folder = await temporaryFolder();
  const dir = join(folder, 'backups');
  const timeAt = async ({ http }: Node): Promise<number> =>
    Number(/^grp_node_backup_timestamp_seconds (.+)$/m.exec(await (await fetch(`${http}/metrics`)).text())?.[1]);
  const node = await start(folder, 'a', { roles: ['swim', 'kv'] });
  await node.ready();
  const other = await start(folder, 'b', { roles: ['swim', 'chat'], expect: 1, join: seedOf(node) });
  await expect.poll(() => other.status().ready).toBe(true);
  expect((await grp('backup', dir, '--node', node.http)).code).toBe(1);
  expect(await timeAt(node)).toBeNaN();

  const both = ['--node', `${node.http},${other.http}`];
  for (let run = 0; run < 2; run++) expect((await grp('backup', dir, ...both)).stdout).not.toMatch(/Deleted|Kept/);
  expect(readdirSync(dir)).toHaveLength(3);
  await grp('backup', dir, ...both, '--keep', '1');
  expect(readdirSync(dir)).toHaveLength(1);

  const seconds = await timeAt(node);
  expect(Math.abs(Date.now() / 1_000 - seconds)).toBeLessThan(60);
  await node.stop({ leave: false });
  expect(await timeAt(await start(folder, 'a', { roles: ['kv'] }))).toBe(seconds);
});

test('a run whose node breaks off in the middle of a group continues at the next one, or leaves nothing', async () => {
  const folder = await temporaryFolder();
  const dir = join(folder, 'backups');
  const node = await start(folder, 'a', { roles: ['kv'] });
  await node.ready();
  const proxy = createServer(({ url = '' }, response) => {
    if (url.startsWith('/v1/raft/backup')) response.write('grp backup\n', () => response.destroy());
    else get(`${node.http}${url}`, (reply) => reply.pipe(response.writeHead(reply.statusCode ?? 500, reply.headers)));
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void proxy.close());
  await once(proxy, 'listening');
  const failing = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;

  expect((await grp('backup', dir, '--node', failing)).stderr).toContain(failing);
  expect(readdirSync(dir)).toEqual([]);
  expect((await grp('backup', dir, '--node', `${failing},${node.http}`)).code).toBe(0);
  expect((await grp('restore', dir, '--check')).code).toBe(0);
});
