// Fills a store until it refuses, uses a lock and a job in it, and prints what the process then takes.
// Arguments: the data directory, the length of the values, and the limit of an imitated container in MiB.
import { getHeapStatistics } from 'node:v8';
import { peakBytes } from '@grp/testkit/peak-memory';

const [dataDir = '', valueBytes, containerMiB] = process.argv.slice(2);
process.constrainedMemory = () => Number(containerMiB) * 1_048_576;
const [{ openKv }, { openJobs }] = await Promise.all([import('../../src/index.ts'), import('@grp/jobs')]);

await using kv = await openKv({ bind: '127.0.0.1:0', dataDir, config: { timeoutMs: 120_000 } });
const value = 'x'.repeat(Number(valueBytes));
let count = 0;

/** Returns the code of the error that ends it. */
async function fill(atOnce: number, text: string): Promise<unknown> {
  const next = () => ({ put: `key/${count++}`, value: text });
  try {
    for (;;) await kv.txn({ do: Array.from({ length: atOnce }, next) });
  } catch (cause) {
    return (cause as { readonly code?: string }).code;
  }
}

const codes = await Promise.all(Array.from({ length: 8 }, () => fill(value.length > 1_000 ? 1 : 100, value)));
for (const atOnce of [100, 1]) codes.push(await fill(atOnce, ''));
await (await kv.lock('report')).release();
await using jobs = openJobs(kv);
await jobs.once('report', { cron: '* * * * *' }, () => 'done');
globalThis.gc?.();
const [heapMiB, peakMiB] = [getHeapStatistics().used_heap_size / 1_048_576, peakBytes() / 1_048_576];
console.log(JSON.stringify({ codes: [...new Set(codes)], count, heapMiB, peakMiB }));
