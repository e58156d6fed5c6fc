import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { changeJob, listJobs, listRuns, openJobs } from '@grp/jobs';
import { connectKv, type Kv } from '@grp/kv';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { createNode } from '../src/index.ts';

test('a token that may read lists jobs and their runs, and changes none', async () => {
  const [folder, token] = [await temporaryFolder(), 'a-secret-of-sixteen'];
  const tokenFile = join(folder, 'tokens');
  await writeFile(tokenFile, `${token} right=read\n`, { mode: 0o600 });
  await using node = await createNode({ roles: ['kv'], bind: '127.0.0.1:0', dataDir: join(folder, 'data'), tokenFile });
  await node.start();
  await using jobs = openJobs(node.kv as Kv);
  jobs.schedule('report', { cron: '0 2 29 2 *' }, () => {});
  await jobs.ready();
  await using reader = connectKv({ servers: [node.http], token });
  expect(await listJobs(reader)).toMatchObject([{ name: 'report' }]);
  expect(await listRuns(reader, 'report')).toEqual([]);
  await expect(listRuns(reader, 'other')).rejects.toMatchObject({ code: 'JOB_NOT_FOUND' });
  await expect(changeJob(reader, 'report', 'pause')).rejects.toMatchObject({ kind: 'denied' });
});
