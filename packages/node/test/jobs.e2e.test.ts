import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { listJobs, openJobs } from '@grp/jobs';
import type { Kv } from '@grp/kv';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { createNode, type Node } from '../src/node.ts';

const dir = mkdtempSync(join(tmpdir(), 'grp-jobs-'));
let node: Node;
let kv: Kv;

beforeAll(async () => {
  node = await createNode({ roles: ['kv'], bind: '127.0.0.1:0', dataDir: dir });
  await node.start();
  kv = node.kv as Kv;
});
afterAll(async () => {
  await node?.stop();
  rmSync(dir, { recursive: true, force: true });
});

const read = async (path: string) => (await fetch(node.http + path)).text();

test('HTTP pauses, runs and resumes a job, but not for a page without a token; requests and syncs are timed', async () => {
  const jobs = openJobs(kv, { host: 'a' });
  const runs: string[] = [];
  jobs.schedule('digest', { cron: '0 0 29 2 *' }, ({ run }) => runs.push(run.by));
  const isPaused = async () =>
    (await listJobs(kv)).filter(({ name }) => name === 'digest').map((job) => job.paused === true);
  const post = async (path: string, headers = {}) =>
    (await fetch(`${node.http}/v1/jobs/${path}`, { method: 'POST', headers })).status;
  await expect.poll(isPaused).toEqual([false]);
  expect([await post('digest/pause', { origin: node.http }), await isPaused()]).toEqual([403, [false]]);
  expect([await post('digest/pause'), await isPaused()]).toEqual([200, [true]]);
  expect(await post('digest/run')).toBe(200);
  await expect.poll(() => runs).toEqual(['hand']);
  expect([await post('digest/resume'), await isPaused()]).toEqual([200, [false]]);
  expect(await post('nothing/run')).toBe(404);
  await jobs.close();
  const timed = async () => (await read('/metrics')).match(/^grp_node_request_duration_seconds_count.*/gm);
  const before = await timed();
  expect(before).toEqual([expect.stringMatching(/\{role="jobs"\} [1-9]/)]);
  await read('/v1/cluster/overview'); // what the console reads is not counted
  expect(await timed()).toEqual(before);
  expect(await read('/metrics')).toMatch(/^grp_raft_sync_duration_seconds_count\{group="kv"\} [1-9]/m);
});
