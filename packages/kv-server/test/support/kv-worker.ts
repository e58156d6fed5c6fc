// A service with node:cluster. The primary starts a worker for each line of its input, and passes on what workers say.
import cluster from 'node:cluster';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';

const [bind, dataDir = ''] = process.argv.slice(2);

if (cluster.isPrimary) {
  cluster.on('message', (_, message) => console.log(JSON.stringify(message)));
  for await (const _ of createInterface({ input: process.stdin })) cluster.fork();
  process.exit();
} else {
  const { openKv } = await import('../../src/open-kv.ts');
  const kv = await openKv({ bind, dataDir, preset: 'local' });
  const { pid } = process;
  const stop = new AbortController();
  process.once('SIGINT', () => stop.abort());
  const block = async (): Promise<void> => {
    const lease = await kv.lease({ ttlMs: 5_000 });
    await lease.keepWhileBlocked({ name: 'the test', limitMs: 60_000 });
    await sleep(1_000);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 7_000);
    process.send?.({ pid, isKept: !lease.isLost && (await kv.leases()).includes(lease.id) });
  };
  process.on('SIGUSR2', () => void block());
  const lock = await kv.lock(`lock-${pid}`, { ttlMs: 60_000 });
  for (let count = 1; !stop.signal.aborted; count++) {
    await kv.put(`count-${pid}`, `${count}`, { timeoutMs: 60_000 });
    const { version } = (await kv.get(`count-${pid}`, { timeoutMs: 60_000 })) ?? {};
    process.send?.({ pid, count, isRight: version === count && lock.isHeld });
    await sleep(100);
  }
  await kv.close();
  process.disconnect?.(); // the worker must then end by itself
}
