// `grp gms workers` on nodes that were started by hand, each with a token of its own.
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createNode, type Node } from '@grp/node';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { NodeClient } from '../src/client/http-client.ts';
import { repeat } from '../src/frame/wait.ts';
import { askingEach, askingOne } from '../src/commands/gms/wall/nodes.ts';
import { Wall, type WorkerSource } from '../src/commands/gms/wall/wall.ts';
import { grp } from './support/run.ts';

const folder = mkdtempSync(join(tmpdir(), 'grp-wall-'));
const nodes: Node[] = [];

function secretFile(name: string): string {
  const file = join(folder, name);
  writeFileSync(file, randomBytes(32).toString('base64'), { mode: 0o600 });
  return file;
}

beforeAll(async () => {
  const keyFile = secretFile('cluster.key');
  for (const name of ['ann', 'bob', 'cid']) {
    const seeds = nodes.slice(0, 1).map(({ swim }) => swim?.self.address ?? '');
    const where = { bind: '127.0.0.1:0', http: '127.0.0.1:0', join: seeds };
    const node = await createNode({ roles: ['swim', 'gms'], name, keyFile, tokenFile: secretFile(name), ...where });
    nodes.push(node);
    await node.start();
    await node.ready();
  }
}, 60_000);

afterAll(async () => {
  await Promise.all(nodes.map((node) => node.stop({ leave: false })));
  rmSync(folder, { recursive: true, force: true });
});

/** A client with the token of ann. */
const clientOf = (node: Node | undefined): Promise<NodeClient> =>
  NodeClient.open({ url: node?.http ?? '', timeoutMs: 10_000, tokenFile: join(folder, 'ann') });

function run(source: WorkerSource): void {
  const abort = new AbortController();
  const work = Promise.all([source.feed(abort.signal), repeat(() => source.paint(), 50, abort.signal)]);
  onTestFinished(async () => {
    abort.abort();
    await work;
  });
}

test('a node that refuses the token is unknown, with the reason, and the others show their names', async () => {
  const wall = new Wall();
  const targets = await Promise.all(
    nodes.slice(0, 2).map(async (node) => ({ id: node.http, client: await clientOf(node) })),
  );
  run(askingEach(wall, targets, undefined));
  await expect
    .poll(() => wall.state.workers)
    .toMatchObject([
      { name: 'ann', status: 'joined' },
      { status: 'unknown', reason: expect.stringContaining('token') },
    ]);
});

test('the command uses --token-file, and fails if it has seen no worker', async () => {
  const argv = ['gms', 'workers', '--nodes', nodes[1]?.http ?? '', '--duration', '2s', '--json', '--token-file'];
  const [right, wrong] = [await grp(...argv, join(folder, 'bob')), await grp(...argv, join(folder, 'ann'))];
  expect([right.code, right.stdout]).toEqual([0, expect.stringContaining('"status":"joined"')]);
  expect([wrong.code === 0, wrong.stdout]).toEqual([false, expect.stringContaining('"error"')]);
});

test('one node shows all workers without their tokens, and a crashed one as gone', async () => {
  const wall = new Wall();
  run(await askingOne(wall, await clientOf(nodes[0])));
  const shown = (): string => wall.state.workers.map(({ id, status }) => `${id} ${status}`).join(', ');
  await expect.poll(shown).toBe('ann joined, bob joined, cid joined');
  // Each colour arrives, not only those that a check of the status happens to see.
  const isComplete = ({ id, sequence }: { id: string; sequence: number }): boolean =>
    !wall.strip(id, sequence - 14, 15).includes(undefined);
  await expect.poll(() => wall.state.workers.every(isComplete)).toBe(true);
  expect(wall.state.equal).toBe(true);
  await nodes[2]?.stop({ leave: false });
  await expect.poll(shown).toBe('ann joined, bob joined, cid gone');
});
