// Real servers and directories at the first use of a private room. `npm run soak -- upgrades` does this with the real releases.
import { cpSync, globSync } from 'node:fs';
import { join } from 'node:path';
import { ChatClient } from '@grp/chat';
import { silentLogger, systemClock, systemRandom } from '@grp/core';
import { encodeJson } from '@grp/host/raft';
import { createRaft, MapStateMachine, RaftNetwork } from '@grp/raft';
import { newestLevel, openLog } from '@grp/storage';
import { levelMark, nodeDisk } from '@grp/storage/node';
import { asOlderGroup } from '@grp/testkit/older-group';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { openNetwork } from '@grp/transport-udp';
import { expect, onTestFinished, test } from 'vitest';
import type { Node } from '../src/node.ts';
import { post } from './support/http-client.ts';
import { isReady, fetchRaftStatus, startNode, untilReady } from './support/raft-nodes.ts';
import { seedOf } from './support/real-nodes.ts';

/** A server of the chat with an empty log. It responds to requests with these fields, as an earlier release does. */
async function earlierServer(id: string, folder: string, fields: object) {
  const [clock, disk, sockets] = [systemClock(), nodeDisk(folder), await openNetwork({ bind: '127.0.0.1:0' })];
  const network = new RaftNetwork({ streams: sockets.streams, clock, logger: silentLogger });
  const facts = { node: id, id, peer: sockets.self, client: null, http: null, wantsIn: false, hasRemovedYou: false };
  network.requests.answer = () => encodeJson({ ...facts, ...fields });
  const log = await openLog({ disk, clock });
  const raft = createRaft(
    { log, network, random: systemRandom() },
    { id, group: 'chat', stateMachine: new MapStateMachine() },
  );
  await raft.start();
  onTestFinished(async () => {
    await raft.stop();
    network.close();
    await Promise.all([log.close(), sockets.close()]);
    disk.close();
  });
  return { id, address: sockets.self, lastIndex: () => raft.status().lastIndex };
}

test('the level of an older group rises at the first use, when all servers read it; then older servers get no entries', async () => {
  const folder = await temporaryFolder();
  const logger = recordingLogger();
  const start = (name: string, others: readonly Node[]) =>
    startNode({
      roles: ['swim', 'chat'],
      bootstrap: others.length === 0,
      name,
      dataDir: join(folder, name),
      join: others.map(seedOf),
      logger,
    });
  const founder = await start('a', []);
  await untilReady([founder]);
  await founder.stop();
  asOlderGroup(join(folder, 'a'), 'chat');
  const a = await start('a', []);
  await untilReady([a]);
  const change = (what: string, body: object) =>
    expect.poll(async () => (await post(a, `/v1/raft/${what}`, body)).status).toBe(200);
  const admit = async (node: Node): Promise<void> => {
    await expect.poll(async () => (await fetchRaftStatus(node))['id']).toBeDefined();
    const body = { id: (await fetchRaftStatus(node))['id'], address: `127.0.0.1:${node.status().ports.raft}` };
    await expect.poll(() => post(a, '/v1/raft/add', body).then(() => isReady(node))).toBe(true);
  };
  const listSnapshots = (name: string) => globSync('*.snapshot', { cwd: join(folder, name, 'raft/chat/log') });
  const ann = new ChatClient({ servers: [`127.0.0.1:${a.status().ports.chat}`] });
  onTestFinished(() => ann.close());
  await ann.register('ann', 'password of ann');
  await ann.login('ann', 'password of ann');
  const refusal = () => ann.createRoom('board', { timeoutMs: 500 }).then(() => 'created', String);

  const older = await earlierServer('older', join(folder, 'older'), {});
  await change('add', { id: older.id, address: older.address });
  await expect.poll(older.lastIndex).toBeGreaterThan(0);
  await expect.poll(refusal).toMatch(/older has an older release/);
  await change('remove', { id: older.id });

  const b = await start('b', [a]);
  await admit(b);
  await b.stop({ leave: false }); // a learner that leaves is removed from the group
  await expect.poll(refusal).toMatch(/grp raft remove b\.\w+ --group chat/);
  await untilReady([await start('b', [a])]);
  await expect(ann.as('no session').createRoom('board')).rejects.toMatchObject({ code: 'CHAT_NOT_LOGGED_IN' });
  expect([...listSnapshots('a'), ...listSnapshots('b')]).toEqual([]);

  await ann.createRoom('board');
  await admit(await start('c', [a]));
  for (const name of ['a', 'b', 'c']) await expect.poll(() => listSnapshots(name).join(' ')).toMatch(/^0\S+$/);

  expect(await (await fetch(`${a.http}/metrics`)).text()).toMatch(/grp_raft_format_level\{group="chat"\} 2/);

  const late = await earlierServer('late', join(folder, 'late'), {});
  const welcome = await earlierServer('welcome', join(folder, 'welcome'), { commandVersion: 2 });
  for (const { id, address } of [late, welcome]) await change('add', { id, address });
  await expect.poll(() => JSON.stringify(logger.lines)).toMatch(/raft\.kept-out.*late/);
  await expect.poll(async () => (await fetchRaftStatus(a))['lastIndex'] === welcome.lastIndex()).toBe(true);
  expect(late.lastIndex()).toBe(0);
});

test('a log with the mark of a later level is refused before anything changes', async () => {
  const [folder, copy] = [await temporaryFolder(), await temporaryFolder()];
  const open = async (): Promise<void> => {
    const disk = nodeDisk(folder);
    await (await openLog({ disk, clock: systemClock(), exclusive: false }).finally(() => disk.close())).close();
  };
  await open();
  const mark = levelMark(folder);
  mark.write(newestLevel);
  await open();
  expect(mark.read()).toBe(newestLevel);
  mark.write(newestLevel + 1);
  cpSync(folder, copy, { recursive: true });
  await expect(open()).rejects.toMatchObject({ code: 'STORAGE_NEWER' });
  expect(globSync('**', { cwd: folder })).toEqual(globSync('**', { cwd: copy }));
  mark.remove();
  expect(mark.read()).toBe(1);
});
