// Valid calls of the functions for backups, and for the directory of a stopped node.
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { vi } from 'vitest';
import { ChatClient } from '../../../packages/chat/src/index.ts';
import * as node from '../../../packages/node/src/index.ts';
import { drained } from './groups.ts';
import { bind, nothing, opaque, plain, subject, type Args, type Scene, type Subject } from './subject.ts';

/** What a node with the role chat has left. */
interface Remains {
  readonly dataDir: string;
  readonly backup: string;
  readonly archive: string;
}

/** Each call copies the log. */
const raftLog = { firstSegmentBytes: 262_144, entryBytesMax: 65_536, batchBytesMax: 65_536 };

async function runNode(scene: Scene): Promise<Remains> {
  const [dataDir, files] = [scene.folder(), scene.folder()];
  const [backup, archive] = [join(files, 'backup'), join(files, 'archive')];
  await using own = await node.createNode({ bind, name: 'a', dataDir, roles: ['chat'], raftLog });
  await own.start();
  await vi.waitUntil(() => own.status().ready, { timeout: 20_000, interval: 5 });
  const client = scene.own(new ChatClient({ servers: [`127.0.0.1:${own.status().ports.chat}`] }));
  await client.register('ann', 'a long password');
  writeFileSync(backup, await (await fetch(`${own.http}/v1/raft/backup?group=chat`)).bytes());
  const lines = await Readable.from(node.chatLines(node.readBackup(backup), { file: backup })).toArray();
  writeFileSync(archive, lines.map((line) => `${JSON.stringify(line)}\n`).join(''));
  return { dataDir, backup, archive };
}

const remains = (scene: Scene): Promise<Remains> => scene.shared('remains', runNode);
const backupOf = async (scene: Scene): Promise<string> => (await remains(scene)).backup;
const chunksOf = async (scene: Scene): Promise<object> => opaque([readFileSync(await backupOf(scene))]);

/** A copy that the call may change. */
async function stoppedFolder(scene: Scene): Promise<string> {
  const copy = scene.folder();
  cpSync((await remains(scene)).dataDir, copy, { recursive: true });
  return copy;
}

function generator(entry: Subject['entry'], args: (scene: Scene) => Promise<Args>): Subject {
  return subject<AsyncIterable<unknown>>({ entry, args, works: drained, methods: 'It returns an iterator.' });
}

const unreadable = { 0: 'A wrong path is NODE_FILE_UNREADABLE, as in 0.1.0.' };

export const recoverySubjects: readonly Subject[] = [
  { ...generator(node.readBackup, async (scene) => [await backupOf(scene)]), lenient: unreadable },
  generator(node.backupParts, async (scene) => [await chunksOf(scene), 'backup']),
  generator(node.checkedBackup, async (scene) => [await chunksOf(scene), 'backup', nothing]),
  generator(node.chatLines, async (scene) => [node.backupParts((await chunksOf(scene)) as never, 'a'), { file: 'a' }]),
  { ...plain(node.checkBackup, async (scene) => [await backupOf(scene), nothing]), lenient: unreadable },
  plain(node.restoreGroup, async (scene) => [{ file: await backupOf(scene), dataDir: scene.folder(), name: 'a' }]),
  plain(node.importChat, async (scene) => [
    { file: (await remains(scene)).archive, dataDir: scene.folder(), name: 'a' },
  ]),
  {
    ...plain(node.readRaftLog, async (scene) => [(await remains(scene)).dataDir, 'chat']),
    methods: { entries: [1, 2] },
  },
  plain(node.goOnFromSurvivor, async (scene) => [{ dataDir: await stoppedFolder(scene), confirm: async () => {} }]),
  plain(node.forkGroups, async (scene) => [{ dataDir: await stoppedFolder(scene), label: 'copy' }]),
  plain(node.setAside, async (scene) => [{ dataDir: await stoppedFolder(scene) }]),
];
