// Commands that raise the format level of a group which an older release has founded.
import { asOlderGroup } from '@grp/testkit/older-group';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { killClusterNow, killNode, restartNode } from '../src/commands/cluster/control.ts';
import { nodeFiles } from '../src/client/cluster-state.ts';
import { grpWith } from './support/grp-with.ts';
import { runGrp } from './support/process.ts';
import { grp } from './support/run.ts';

test('commands for the chat and the files of the local cluster report each rise', async () => {
  const dir = await temporaryFolder();
  const here = ['--dir', dir, '--timeout', '60s'];
  onTestFinished(() => killClusterNow(dir));
  const roles = ['--role', 'chat,dfs', '--dfs-replicas', '1'];
  expect(await runGrp('cluster', 'up', '-n', '1', ...roles, '--base-port', '0', '--detach', ...here)).toMatchObject({
    code: 0,
  });
  await killNode(dir, 'n1');
  for (const group of ['chat', 'dfs-meta']) asOlderGroup(nodeFiles(dir, 'n1').data, group);
  await restartNode(dir, 'n1', { empty: false, timeoutMs: 60_000 });
  for (const verb of ['register', 'login']) {
    await grpWith('password of ann\n', 'chat', verb, 'ann', '--password-stdin', ...here);
  }
  const runForNotes = async (...argv: string[]) => (await grp(...argv, ...here, '--json')).stderr;

  expect(await runForNotes('chat', 'create-room', 'plans')).toContain('chat has risen from 1 to 2');
  expect(await runForNotes('chat', 'create-room', 'board')).toBe('');
  expect(await runForNotes('chat', 'delete-room', 'plans', '--node', 'n1')).toContain('chat has risen from 2 to 4');

  expect(await runForNotes('dfs', 'put', import.meta.filename, 'plan')).toBe('');
  expect(await runForNotes('dfs', 'rm', '--erase', 'plan')).toContain('dfs-meta has risen from 1 to 2');
});
