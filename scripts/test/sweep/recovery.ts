// Valid calls of the functions that export and import the chat.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { vi } from 'vitest';
import { ChatClient } from '../../../packages/chat/src/index.ts';
import * as node from '../../../packages/node/src/index.ts';
import { readBackup } from '../../../packages/node/src/internal.ts';
import { drained } from './groups.ts';
import { bind, plain, subject, type Scene, type Subject } from './subject.ts';

/** What a node with the role chat has left. */
interface Remains {
  readonly backup: string;
  readonly archive: string;
}

async function runNode(scene: Scene): Promise<Remains> {
  const [dataDir, files] = [scene.folder(), scene.folder()];
  const [backup, archive] = [join(files, 'backup'), join(files, 'archive')];
  await using own = await node.createNode({ bind, name: 'a', dataDir, roles: ['chat'] });
  await own.start();
  await vi.waitUntil(() => own.status().ready, { timeout: 20_000, interval: 5 });
  const client = scene.own(new ChatClient({ servers: [`127.0.0.1:${own.status().ports.chat}`] }));
  await client.register('ann', 'a long password');
  writeFileSync(backup, await (await fetch(`${own.http}/v1/raft/backup?group=chat`)).bytes());
  const lines = await Readable.from(node.chatLines(readBackup(backup), { file: backup })).toArray();
  writeFileSync(archive, lines.map((line) => `${JSON.stringify(line)}\n`).join(''));
  return { backup, archive };
}

const remains = (scene: Scene): Promise<Remains> => scene.shared('remains', runNode);

export const recoverySubjects: readonly Subject[] = [
  subject<AsyncIterable<unknown>>({
    entry: node.chatLines,
    args: async (scene) => [readBackup((await remains(scene)).backup), { file: 'a' }],
    works: drained,
    methods: 'It returns an iterator.',
  }),
  plain(node.importChat, async (scene) => [
    { file: (await remains(scene)).archive, dataDir: scene.folder(), name: 'a' },
  ]),
];
