import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ChatClient } from '@grp/chat';
import { isLong } from '@grp/testkit/long';
import { afterEach, expect, test } from 'vitest';
import { NodeClient } from '../src/client/http-client.ts';
import { killNode, pauseNode, restartNode, resumeNode, killClusterNow } from '../src/commands/cluster/control.ts';
import { nodeFiles, readState } from '../src/client/cluster-state.ts';
import type { RaftStatusDocument } from '@grp/node/api';
import { bringUp } from '../src/index.ts';
import { chatClient, judge, write } from '../src/commands/demo/chat-act.ts';
import { drawFrom, flipText, rotRound, unequal } from './support/rot.ts';

/** `npm run soak -- long-tests` damages files in many rounds. */
const room = 'general';
const timeoutMs = 60_000;
const dirs: string[] = [];
afterEach(() => {
  for (const dir of dirs.splice(0)) killClusterNow(dir);
});

async function cluster(count: number): Promise<{ readonly dir: string; readonly reader: ChatClient }> {
  const dir = mkdtempSync(join(tmpdir(), 'grp-rot-'));
  dirs.push(dir);
  const template = { roles: ['chat'] } as const;
  await bringUp({ dir, count, basePort: 0, template, logFormat: 'json', timeoutMs });
  const reader = await chatClient(dir);
  await reader.register('ann', 'password of ann');
  await reader.login('ann', 'password of ann');
  return { dir, reader };
}

async function fetchStatus(dir: string, node: string): Promise<RaftStatusDocument> {
  const http = (await readState(dir))?.nodes.find(({ id }) => id === node)?.http ?? '';
  return NodeClient.local(http, 5_000).get<RaftStatusDocument>('/v1/raft/status');
}

/** Snapshots are files that can be corrupt, too. */
async function takeSnapshots(dir: string): Promise<void> {
  const nodes = (await readState(dir))?.nodes ?? [];
  await Promise.allSettled(nodes.map(({ http }) => NodeClient.local(http, 10_000).post('/v1/raft/snapshot', {})));
}

test('two of five servers rot while they are down: nothing acknowledged is lost, and nobody repairs anything', async () => {
  const seed = Number(process.env['GRP_ROT_SEED'] ?? Date.now() % 1_000_000);
  const draw = drawFrom(seed);
  const ids = ['n1', 'n2', 'n3', 'n4', 'n5'];
  const { dir, reader } = await cluster(5);
  const stop = new AbortController();
  const clients = await Promise.all([1, 2].map(() => chatClient(dir, reader.token)));
  const writing = clients.map((one, index) => write(one, room, `w${index}`, stop.signal));
  const seen: unknown[] = [];
  for (let round = 0; round < (isLong ? 50 : 2); round++) {
    const first = draw(ids.length);
    const victims = [ids[first], ids[(first + 1 + draw(ids.length - 1)) % ids.length]] as string[];
    const all = round % 2 === 1;
    if (all) await takeSnapshots(dir);
    const { rotten, problems } = await rotRound({ dir, ids, victims, all, draw });
    seen.push(rotten);
    expect({ seed, seen, problems }).toMatchObject({ problems: [] });
    const different = await unequal({ dir, ids, reader, room, withinMs: timeoutMs, exact: false });
    expect({ seed, seen, different }).toMatchObject({ different: [] });
  }
  stop.abort();
  const writers = await Promise.all(writing);
  for (const one of clients) one.close();
  expect(writers.flatMap(({ failed }) => failed)).toEqual([]);
  expect(writers.flatMap(({ acknowledged }) => acknowledged).length).toBeGreaterThan(20);
  expect({ seed, seen, problems: judge(await reader.history(room), writers) }).toMatchObject({ problems: [] });
  expect(await unequal({ dir, ids, reader, room, withinMs: timeoutMs })).toEqual([]);
  reader.close();
}, 1_800_000);

test.runIf(isLong)(
  'a server that has lost an acknowledged entry elects nobody with one who never had it (npm run soak -- long-tests)',
  async () => {
    const { dir, reader } = await cluster(3);
    const text = 'acknowledged by two of three';
    await pauseNode(dir, 'n3');
    await reader.send(room, text);
    await Promise.all([killNode(dir, 'n1'), killNode(dir, 'n2')]);
    await resumeNode(dir, 'n3');
    expect(await flipText(nodeFiles(dir, 'n2').data, text)).toBeGreaterThan(0);
    // Two of three are a majority, but the message is on neither of them any more: they must wait for the third.
    const rotten = restartNode(dir, 'n2', { empty: false, timeoutMs });
    await expect.poll(async () => (await fetchStatus(dir, 'n2')).id, { timeout: timeoutMs }).toBe('n2');
    await expect(reader.send(room, 'too early', { timeoutMs: 3_000 })).rejects.toMatchObject({
      code: 'CHAT_NO_QUORUM',
    });
    expect(await fetchStatus(dir, 'n2')).toMatchObject({ leader: null, recovering: true });
    expect(await fetchStatus(dir, 'n3')).toMatchObject({ leader: null, recovering: false });
    await restartNode(dir, 'n1', { empty: false, timeoutMs });
    await rotten;
    expect((await reader.history(room)).map((message) => message.text)).toContain(text);
    expect(await unequal({ dir, ids: ['n1', 'n2', 'n3'], reader, room, withinMs: timeoutMs })).toEqual([]);
    reader.close();
  },
  120_000,
);
