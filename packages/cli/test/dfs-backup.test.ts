import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BackupEncoder } from '@grp/storage';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { unreachable } from '../src/client/failure.ts';
import type { NodeClient } from '../src/client/http-client.ts';
import { saveFiles } from '../src/commands/dfs/backup.ts';
import { checkStoreBackup } from '../src/commands/dfs/read-backup.ts';
import type { GrpCommand } from '../src/frame/base.ts';

/** It fills one write, so a node that fails after it has delivered the head of the backup. */
const content = Buffer.alloc(1_048_576, 1);

function backupWith(sha256 = createHash('sha256').update(content).digest('hex')): Buffer {
  const encoder = new BackupEncoder();
  const at = '2020-01-01T00:00:00.000Z';
  const version = { version: 1, bytes: content.length, sha256, replicas: 1, at };
  return Buffer.concat([
    encoder.begin(),
    encoder.facts({ kind: 'dfs', files: 1, bytes: content.length, at }),
    encoder.facts({ type: 'file', name: 'a', keep: 1, versions: [version] }),
    encoder.facts({ type: 'version', index: 0 }),
    encoder.headOf(content),
    content,
    encoder.end(),
  ]);
}

function nodeThat(behaviour: string, index: number): NodeClient {
  const url = `http://node${index}`;
  async function* body(): AsyncGenerator<Buffer> {
    if (behaviour === 'fails at its first byte') throw new Error('reset');
    yield backupWith().subarray(0, behaviour === 'works' ? undefined : -1);
    if (behaviour === 'fails halfway') throw new Error('reset');
  }
  const download = async () => {
    if (behaviour === 'is down') throw unreachable(url, new Error('refused'), /* isConnected */ false);
    return Object.assign(body(), { socket: { setTimeout() {} } });
  };
  return { url, download } as unknown as NodeClient;
}

test.each([
  { nodes: ['is down', 'works'], restarts: 0, isSaved: true },
  { nodes: ['fails halfway', 'works'], restarts: 1, isSaved: true },
  { nodes: ['fails halfway', 'is down', 'works'], restarts: 1, isSaved: true },
  { nodes: ['fails halfway', 'is down', 'is down'], restarts: 1, isSaved: false },
  { nodes: ['fails at its first byte', 'works'], restarts: 0, isSaved: false },
])('a backup from the nodes $nodes begins again $restarts times', async ({ nodes, restarts, isSaved }) => {
  const said: string[] = [];
  const grp = {
    say: (text: string) => said.push(text),
    armSignals: () => new AbortController(),
    jsonEnabled: () => true,
  } as unknown as GrpCommand;
  const file = join(await temporaryFolder(), 'files.backup');
  const result = await saveFiles(grp, nodes.map(nodeThat), file).catch((cause: unknown) => cause);
  expect(result).toMatchObject(isSaved ? { files: 1, missing: [] } : { kind: 'unreachable' });
  expect(said).toHaveLength(restarts);
  expect(existsSync(file) && readFileSync(file).equals(backupWith())).toBe(isSaved);
});

test.each([
  [undefined, { versions: 1 }],
  ['', { versions: 1 }],
  ['0'.repeat(64), { code: 'BACKUP_FILE_ALTERED' }],
])('the check of a backup with the hash "%s" ends with %o', async (sha256, outcome) => {
  const file = join(await temporaryFolder(), 'files.backup');
  writeFileSync(file, backupWith(sha256));
  expect(await checkStoreBackup(file, () => {}).catch((cause: unknown) => cause)).toMatchObject(outcome);
});
