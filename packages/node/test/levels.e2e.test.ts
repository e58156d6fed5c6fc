// Format levels on real servers and directories. `npm run soak -- upgrades` does this with the last release.
import { cpSync, globSync } from 'node:fs';
import { join } from 'node:path';
import { ChatClient } from '@grp/chat';
import { silentLogger, systemClock, systemRandom } from '@grp/core';
import { encodeJson } from '@grp/host/internal/raft';
import { createRaft, MapStateMachine, RaftNetwork } from '@grp/raft';
import { openLog } from '@grp/storage';
import { newestLevel } from '@grp/storage/internal';
import { levelMark } from '@grp/storage/internal/node';
import { nodeDisk } from '@grp/storage/node';
import { asOlderGroup } from '@grp/testkit/older-group';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { openNetwork } from '@grp/transport-udp';
import { expect, onTestFinished, test } from 'vitest';
import { post } from './support/http-client.ts';
import { fetchRaftStatus, startNode, untilReady } from './support/raft-nodes.ts';

/** A server of the chat with an empty log. It responds to requests with these fields. */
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
    await raft.close();
    network.close();
    await Promise.all([log.close(), sockets.close()]);
    disk.close();
  });
  return { id, address: sockets.self, lastIndex: () => raft.status().lastIndex };
}

test('an older group is at level 6 from its start, and servers below that level get no entries', async () => {
  const folder = await temporaryFolder();
  const logger = recordingLogger();
  const start = () => startNode({ roles: ['swim', 'chat'], name: 'a', dataDir: join(folder, 'a'), logger });
  const founder = await start();
  await untilReady([founder]);
  await founder.stop();
  asOlderGroup(join(folder, 'a'), 'chat');
  const a = await start();
  await untilReady([a]);
  const change = (what: string, body: object) =>
    expect.poll(async () => (await post(a, `/v1/raft/${what}`, body)).status).toBe(200);
  const ann = new ChatClient({ servers: [`127.0.0.1:${a.status().ports.chat}`] });
  onTestFinished(() => ann.close());
  await ann.register('ann', 'password of ann');
  await ann.login('ann', 'password of ann');
  await expect(ann.as('no session').createRoom('board')).rejects.toMatchObject({ code: 'CHAT_NOT_LOGGED_IN' });
  await ann.createRoom('board');
  expect(await (await fetch(`${a.http}/metrics`)).text()).toMatch(/grp_raft_format_level\{group="chat"\} 6/);

  const late = await earlierServer('late', join(folder, 'late'), { formatLevel: 5 });
  const welcome = await earlierServer('welcome', join(folder, 'welcome'), { formatLevel: 6 });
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
});
