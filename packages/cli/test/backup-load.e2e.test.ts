// Backups whose checksums are right, but whose state may not load.
import { once } from 'node:events';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, get } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { frameOf } from '@grp/core/internal';
import { ByteWriter } from '@grp/core/wire';
import { createNode } from '@grp/node';
import { BackupEncoder } from '@grp/storage';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { loadState } from '../src/commands/backup/load.ts';
import { grp } from './support/run.ts';

const noSessions = Uint8Array.of(1, 0);
/** The first record of kv and of the chat. */
const head = (version: number): Uint8Array => frameOf(Uint8Array.of(10, 2, 8, version));
const wrongRecord = frameOf(Uint8Array.of(0xff));
const { signal } = new AbortController();

function backupOf(group: string, content: readonly Uint8Array[]): Buffer {
  const encoder = new BackupEncoder();
  const bytes = content.reduce((sum, { length }) => sum + length, 0);
  return Buffer.concat([
    encoder.begin(),
    encoder.facts({ kind: 'raft', group, index: 9, term: 1, bytes, at: '', server: 'a' }),
    ...content.flatMap((piece) => [encoder.headOf(piece), piece]),
    encoder.end(),
  ]);
}

async function fileOf(group: string, content: readonly Uint8Array[]): Promise<string> {
  const file = join(await temporaryFolder(), 'backup');
  writeFileSync(file, backupOf(group, content));
  return file;
}

test('a run with a wrong record fails and deletes nothing, but a run in a newer format counts', async () => {
  const folder = await temporaryFolder();
  const dir = join(folder, 'backups');
  const free = { bind: '127.0.0.1:0', http: '127.0.0.1:0', preset: 'local' } as const;
  const node = await createNode({ ...free, name: 'a', dataDir: join(folder, 'a'), roles: ['kv'] });
  onTestFinished(() => node.stop({ leave: false }));
  await node.start();
  await node.ready();
  await node.kv?.put('colour', 'blue');
  let served: Buffer | undefined;
  const proxy = createServer(({ url = '' }, response) => {
    if (served !== undefined && url.startsWith('/v1/raft/backup')) response.end(served);
    else get(`${node.http}${url}`, (reply) => reply.pipe(response.writeHead(reply.statusCode ?? 500, reply.headers)));
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void proxy.close());
  await once(proxy, 'listening');
  const save = () =>
    grp('backup', dir, '--keep', '1', '--json', '--node', `127.0.0.1:${(proxy.address() as AddressInfo).port}`);

  const good = await save();
  expect(good).toMatchObject({ code: 0, lines: [{ notLoaded: [] }] });
  const path = String(good.lines[0]?.['path']);
  const padding = frameOf(readFileSync(join(path, 'raft-kv.backup'))); // a much smaller run would delete nothing anyway
  const wrong = backupOf('kv', [noSessions, head(1), wrongRecord, padding]);
  const failure = { code: 1, lines: [{ error: { code: 'BACKUP_UNLOADABLE' } }] };
  served = wrong;
  expect(await save()).toMatchObject(failure);
  expect(readdirSync(dir).map((name) => join(dir, name))).toEqual([path]);

  served = backupOf('kv', [noSessions, head(2), wrongRecord, padding]);
  const newer = await save();
  expect(newer).toMatchObject({ code: 0, lines: [{ notLoaded: [{ reason: 'newer-format' }], deleted: [path] }] });
  const stdout = expect.stringContaining('Only the checksums of the Raft group kv were compared');
  expect(await grp('restore', dir, '--check')).toMatchObject({ code: 0, stdout });

  writeFileSync(join(String(newer.lines[0]?.['path']), 'raft-kv.backup'), wrong);
  expect(await grp('restore', dir, '--check', '--json')).toMatchObject(failure);
});

test.each([
  { group: 'chat', content: [noSessions, head(1), wrongRecord], result: 'BACKUP_UNLOADABLE' },
  { group: 'raft', content: [noSessions, Uint8Array.of(3)], result: 'BACKUP_UNLOADABLE' },
  { group: 'chat', content: [noSessions, head(99)], result: 'newer-format' },
  { group: 'raft', content: [Uint8Array.of(2, 0, 0)], result: 'newer-format' },
  { group: 'orders', content: [noSessions, wrongRecord], result: 'own-role' },
  { group: 'chat', content: [noSessions, Buffer.from('{"rooms":[]}')], result: 'own-role' },
])('a state of the group $group that does not load gives $result', async ({ group, content, result }) => {
  const loading = loadState(await fileOf(group, content), { bytes: 100, signal });
  expect(await loading.catch(({ code }: { code: string }) => code)).toBe(result);
});

test('a state that exceeds the free memory is skipped, and loads with more', async () => {
  const pairs = Array.from({ length: 60 }, (_, key) =>
    new ByteWriter(16).text(`${key}`).text('x'.repeat(900_000)).finish(),
  );
  const file = await fileOf('raft', [noSessions, Uint8Array.of(pairs.length), ...pairs]);
  const load = (freeBytes: number) => loadState(file, { bytes: 54e6, signal, freeBytes });
  expect(await load(100e6)).toBe('memory');
  expect(await load(300e6)).toBe('memory'); // the process starts, and reaches its heap limit
  expect(await load(600e6)).toBeUndefined();
});

test('a state is skipped if no process can be started', async () => {
  const file = await fileOf('chat', [noSessions, head(1)]);
  const { execPath } = process;
  onTestFinished(() => void (process.execPath = execPath));
  process.execPath = `${file}.missing`;
  expect(await loadState(file, { bytes: 100, signal })).toBe('no-process');
});
