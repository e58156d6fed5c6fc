// A host whose four jobs work at the same time, while one of them blocks the process. Arguments: a JSON document.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Worker } from 'node:worker_threads';
import { withResolvers } from '@grp/core/internal';
import { openJobs, type JobContext } from '@grp/jobs';
import { connectKv } from '@grp/kv';
import { openKv } from '../../src/index.ts';

/** What the test tells the host. */
export interface BlockingHostPlan {
  readonly dir: string;
  readonly keyFile: string;
  readonly join: readonly string[];
  readonly http: string;
  readonly raft: object;
  readonly ttlMs: number;
  readonly blockMs: number;
}

const { dir, keyFile, join, http, raft, ttlMs, blockMs } = JSON.parse(process.argv[2] ?? '') as BlockingHostPlan;
let loadedCount = 0;
process.on('worker', (thread: Worker) =>
  thread.on('message', (said) => (loadedCount += Number(said === 'loaded'))).unref(),
);
const bind = '127.0.0.1:0';
const embedded = await openKv({ bind, name: 'c', join, expect: 3, keyFile, raft, dataDir: `${dir}/c` });
const stores = {
  embedded,
  connected: connectKv({ servers: [http], keyFile }),
  alone: await openKv({ bind, dataDir: `${dir}/alone` }),
  hanging: embedded,
};
const allBegun = withResolvers<void>();
const block = allBegun.promise.then(untilThreadsRun).then(() => {
  hasBlocked = true;
  process.stdout.write('blocking\n');
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, blockMs);
  return sleep(500);
});
let begun = 0;
let hasBlocked = false;

/** The threads load the sources, which takes longer than a lease lasts on a busy machine. */
async function untilThreadsRun(): Promise<void> {
  const allLoaded = (): boolean => loadedCount >= Object.keys(stores).length;
  while (!allLoaded()) await sleep(100);
}

async function work({ signal }: JobContext): Promise<void> {
  // Otherwise the others would wait for the thread of this lease.
  signal.addEventListener('abort', () => assert.ok(hasBlocked, 'a lease was lost before the block'));
  if (++begun === Object.keys(stores).length) allBegun.resolve();
  await block;
  signal.throwIfAborted();
}

const ends = Object.entries(stores).map(async ([name, kv]) => {
  const jobs = openJobs(kv, { host: 'blocked', ttlMs, blockLimitMs: name === 'hanging' ? 500 : undefined });
  const run = await jobs.once(name, { cron: '0 0 1 1 *', timeZone: 'UTC' }, work);
  await jobs.close();
  return [name, `attempt ${run?.attempt} on ${run?.host}: ${run?.result}`] as const;
});
process.stdout.write(`${JSON.stringify(Object.fromEntries(await Promise.all(ends)))}\n`);
await Promise.all(Object.values(stores).map((kv) => kv.close()));
