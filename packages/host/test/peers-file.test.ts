import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Address } from '@grp/core';
import { expect, test } from 'vitest';
import type { RaftContext } from '../src/options/options.ts';
import { loadPeers, openPeersFile } from '../src/data/peers-file.ts';
import type { Peer } from '../src/roles/running-role.ts';
import { ManualClock } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { temporaryFolder } from '@grp/testkit/temporary-folder';

const peer = (name: string, port: number): Peer => ({ name, address: `10.0.0.1:${port}` as Address });

async function setUp(folder?: string) {
  const dir = folder ?? (await temporaryFolder());
  const file = join(dir, 'peers.json');
  const [clock, logger] = [new ManualClock(), recordingLogger()];
  const known: Peer[] = [];
  const dataDir = { file: (name: string) => join(dir, name) };
  const context = { dataDir, clock, logger, options: { config: { peersWriteMs: 10_000 } } } as unknown as RaftContext;
  const peers = openPeersFile(context, 'peers.json', () => known) as NonNullable<ReturnType<typeof openPeersFile>>;
  const load = () => loadPeers(context, 'peers.json');
  const stored = async (): Promise<string[]> =>
    JSON.parse(await readFile(file, 'utf8')).peers.map(({ name }: Peer) => name);
  return { file, clock, logger, known, peers, load, stored };
}

test('what was saved is loaded in the next life', async () => {
  const { peers, known, file } = await setUp();
  known.push(peer('bob', 1), peer('cid', 2));
  await peers.close();
  const next = await setUp(join(file, '..'));
  expect(await next.load()).toEqual([peer('bob', 1), peer('cid', 2)]);
});

test('the first peers are written at once, later changes at most every ten seconds, and at the end', async () => {
  const { peers, known, file, clock, stored } = await setUp();
  known.push(peer('bob', 1), peer('cid', 2));
  peers.changed();
  peers.changed();
  expect(clock.pendingCount).toBe(1);
  await clock.advance(249);
  await expect(readFile(file)).rejects.toThrow(/ENOENT/);
  await clock.advance(1);
  await expect.poll(stored).toEqual(['bob', 'cid']);
  known.push(peer('dan', 3));
  peers.changed();
  await clock.advance(9_999);
  expect(await stored()).toEqual(['bob', 'cid']);
  await clock.advance(1);
  await expect.poll(stored).toEqual(['bob', 'cid', 'dan']);
  known.push(peer('eve', 4));
  peers.changed();
  await peers.close();
  expect(await stored()).toEqual(['bob', 'cid', 'dan', 'eve']);
  peers.changed();
  expect(clock.pendingCount).toBe(0);
});

test('when most members are new ones, the file follows at once', async () => {
  const { peers, known, clock, stored } = await setUp();
  known.push(peer('bob', 1));
  peers.changed();
  await clock.advance(250);
  await expect.poll(stored).toEqual(['bob']);
  known.push(peer('cid', 2));
  peers.changed(); // half of them: not in a hurry
  known.push(peer('dan', 3));
  peers.changed();
  await clock.advance(250);
  await expect.poll(stored).toEqual(['bob', 'cid', 'dan']);
});

test('the members that do not fit into the file do not make a write urgent', async () => {
  const { peers, known, clock, stored } = await setUp();
  known.push(...Array.from({ length: 600 }, (_, index) => peer(`n${index}`, index + 1)));
  peers.changed();
  await clock.advance(250);
  await expect.poll(stored).toHaveLength(256);
  known.shift();
  peers.changed();
  await clock.advance(9_999);
  expect(clock.pendingCount).toBe(1);
  await clock.advance(1);
  await expect.poll(async () => (await stored())[0]).toBe('n1');
});

test('a node that sees nobody keeps what it knew', async () => {
  const { peers, known, file, clock, stored } = await setUp();
  known.push(peer('bob', 1));
  peers.changed();
  await clock.advance(10_000);
  known.length = 0;
  await peers.close();
  expect(await stored()).toEqual(['bob']);
  expect(await readdir(join(file, '..'))).toEqual(['peers.json']);
});

test('a large cluster leaves a bounded file', async () => {
  const { peers, known, stored } = await setUp();
  for (let n = 0; n < 1_000; n++) known.push(peer(`m${n}`, n + 1));
  await peers.close();
  expect(await stored()).toHaveLength(256);
});

test.each(['', 'nonsense', '{}', '[]', 'null', '{"schema":"grp.node.peers/2","peers":[]}', `"${'x'.repeat(300_000)}"`])(
  'a corrupt file counts as none, and is said in the log',
  async (text) => {
    const { load, file, logger } = await setUp();
    await writeFile(file, text);
    expect(await load()).toEqual([]);
    expect(logger.events()).toEqual(['node.peers-unreadable']);
  },
);

test('unusable entries are left out, and a missing file is no problem', async () => {
  const { load, file, logger } = await setUp();
  expect(await load()).toEqual([]);
  const entries = [
    null,
    7,
    {},
    { name: 'a', address: 'no port' },
    { name: 'b', address: '10.0.0.1:0' },
    { ...peer('c', 3), x: 1 },
  ];
  await writeFile(file, JSON.stringify({ schema: 'grp.node.peers/1', peers: entries }));
  expect(await load()).toEqual([peer('c', 3)]);
  expect(logger.lines).toEqual([]);
});

test('a disk that cannot be written is said in the log and disturbs nothing', async () => {
  const { peers, known, logger } = await setUp('/proc/self');
  known.push(peer('bob', 1));
  await peers.close();
  expect(logger.events()).toEqual(['node.peers-unwritten']);
});
