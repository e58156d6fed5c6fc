import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { openJobs } from '@grp/jobs';
import type { Kv } from '@grp/kv';
import { expect, onTestFinished, test } from 'vitest';
import { createNode, type Node } from '../src/node.ts';
import type { BlockingHostPlan } from './support/blocking-host.ts';

const program = fileURLToPath(new URL('support/blocking-host.ts', import.meta.url));
/** With the default, a starved machine has one election after the other, and no lease is renewed. */
const raft = { electionTimeoutMs: 1_500, quorumTimeoutMs: 3_000 };

test('a process that is blocked for longer than its lease keeps its runs, up to the limit', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'grp-blocking-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const keyFile = join(dir, 'key');
  writeFileSync(keyFile, randomBytes(32).toString('base64'), { mode: 0o600 });
  const seeds: string[] = [];
  const nodes: Node[] = [];
  for (const name of ['a', 'b']) {
    const place = { name, bind: '127.0.0.1:0', dataDir: join(dir, name) };
    const node = await createNode({ ...place, roles: ['swim', 'kv'], join: [...seeds], expect: 3, keyFile, raft });
    onTestFinished(() => node.stop({ leave: false }));
    await node.start();
    seeds.push(`127.0.0.1:${node.status().ports['swim']}`);
    nodes.push(node);
  }
  const [first] = nodes as [Node];
  const plan: BlockingHostPlan = { dir, keyFile, join: seeds, http: first.http, raft, ttlMs: 16_000, blockMs: 36_000 };
  const child = spawn(process.execPath, ['--conditions=@grp/source', program, JSON.stringify(plan)]);
  onTestFinished(() => void child.kill('SIGKILL'));
  let stdout = '';
  let stderr = '';
  child.stdout.on('data', (chunk: Buffer) => (stdout += chunk.toString()));
  child.stderr.on('data', (chunk: Buffer) => (stderr += chunk.toString()));
  const closed = once(child, 'close');
  await Promise.race([once(child.stdout, 'data'), closed]);

  const warnings: unknown[] = [];
  const logger = {
    log: (level: string, event: string, fields?: object) =>
      void (level === 'warn' && warnings.push({ event, ...fields })),
  };
  const jobs = openJobs(first.kv as Kv, { host: 'other', blockLimitMs: 0, logger });
  onTestFinished(() => jobs.close());
  for (const name of ['embedded', 'connected', 'hanging']) jobs.schedule(name, { cron: '0 0 1 1 *' }, () => {});

  // It ends by itself, so no thread keeps it alive.
  expect([await closed, stderr]).toEqual([
    [0, null],
    expect.stringMatching(/blocked for \d+ s during the job hanging\./),
  ]);
  expect(JSON.parse(stdout.split('\n')[1] ?? '')).toEqual({
    embedded: 'attempt 1 on blocked: ok',
    connected: 'attempt 1 on blocked: ok',
    alone: 'attempt 1 on blocked: ok',
    hanging: 'attempt 2 on other: ok',
  });
  expect(warnings).toContainEqual(expect.objectContaining({ event: 'job.taken-over', job: 'hanging' }));
}, 400_000);
