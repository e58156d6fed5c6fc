// Commands whose reader has ended, as in `grp … 2>&1 | head -1`.
import { createNode } from '@grp/node';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { NodeClient } from '../src/client/http-client.ts';
import { putBytes } from '../src/commands/dfs/files.ts';
import { startGrp } from './support/process.ts';
import { grp } from './support/run.ts';

test('a closed pipe stops only commands that print, and changes no exit code', async () => {
  const [dataDir, backups] = [await temporaryFolder(), await temporaryFolder()];
  const node = await createNode({
    bind: '127.0.0.1:0',
    http: '127.0.0.1:0',
    roles: ['kv', 'dfs'],
    dfsReplicas: 1,
    dataDir,
  });
  onTestFinished(() => node.stop({ leave: false }));
  await node.start();
  await expect.poll(() => node.status().notReady).toEqual([]);
  await putBytes([NodeClient.local(node.http, 60_000)], 'large', Buffer.alloc(4_000_000));
  const unread = (...argv: string[]) => {
    const { child, ended } = startGrp([...argv, '--node', node.http, '--timeout', '60s']);
    onTestFinished(() => void child.kill('SIGKILL'));
    child.stdout?.destroy();
    child.stderr?.destroy();
    return ended;
  };

  expect(await unread('backup', backups)).toBe(0);
  expect(await grp('restore', backups, '--check')).toMatchObject({ code: 0 });
  expect(await unread('kv', 'txn', '{"if":[{"key":"a","exists":true}],"else":[{"put":"a","value":"1"}]}')).toBe(6);
  expect(await unread('dfs', 'cat', 'missing', '--json')).toBe(3);

  expect(await unread('dfs', 'cat', 'large')).toBe(0);
  expect(await unread('kv', 'watch', 'a', '--from', '1')).toBe(0);
  expect(await unread('swim', 'members', '--watch')).toBe(0);

  expect(await unread('kv', 'lock', 'nightly')).toBe(0);
  expect((await grp('kv', 'ls', '--node', node.http)).stdout).not.toContain('nightly');
});
