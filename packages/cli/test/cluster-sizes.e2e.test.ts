// `cluster up` with more nodes than a Raft group has voters, and in a directory that has the data of another size.
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { killClusterNow } from '../src/commands/cluster/control.ts';
import { runGrp, startGrp } from './support/process.ts';

function cluster() {
  const dir = mkdtempSync(join(tmpdir(), 'grp-sizes-'));
  onTestFinished(() => killClusterNow(dir));
  const grp = (...words: string[]) => runGrp(...words, '--dir', dir);
  const flags = ['--role', 'kv', '--base-port', '0', '--detach', '--dir', dir];
  const up = async (count: number) => {
    const started = startGrp(['cluster', 'up', '-n', `${count}`, ...flags]);
    return { code: await started.ended, stderr: started.stderr() };
  };
  return { grp, up };
}

test('of nine nodes, seven vote, and a learner takes writes', async () => {
  const { grp, up } = cluster();
  expect(await up(9)).toMatchObject({ code: 0 });

  const status = async () => (await grp('raft', 'status', '--node', 'n9')).documents[0];
  const voters = ['n1', 'n2', 'n3', 'n4', 'n5', 'n6', 'n7'];
  await expect.poll(status).toMatchObject({ voters, learners: [expect.anything(), expect.anything()] });
  expect(await grp('kv', 'put', 'a', '1', '--node', 'n9')).toMatchObject({ code: 0 });
});

test('a smaller cluster works if it has a majority, and otherwise says at once what to do', async () => {
  const { grp, up } = cluster();
  expect(await up(3)).toMatchObject({ code: 0 });
  await grp('kv', 'put', 'a', '1');
  await grp('cluster', 'down');

  expect(await up(1)).toEqual({ code: 6, stderr: expect.stringMatching(/no majority without n2, n3.*-n 3/s) });

  expect(await up(2)).toEqual({ code: 0, stderr: expect.stringMatching(/voters n3 count as failed.*-n 3/) });
  await grp('cluster', 'down');

  expect(await up(4)).toMatchObject({ code: 0 });
  expect(await grp('kv', 'get', 'a', '--node', 'n4')).toMatchObject({ code: 0 });
});
