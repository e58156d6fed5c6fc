// A server on a worker thread, so that a busy program does not delay its group. It writes to ./data.
import { once } from 'node:events';
import { isMainThread, parentPort, Worker } from 'node:worker_threads';
import { connectRaft, openRaft } from '@grp/raft';

const servers = { a: `127.0.0.1:${process.env['PORT'] ?? 7950}` }; // in production: three hosts

if (isMainThread) {
  // If the server fails, the thread ends with its error, and so does the program.
  const worker = new Worker(new URL(import.meta.url));
  await once(worker, 'message');
  const client = connectRaft({ servers: Object.values(servers) });
  console.log(await client.propose(5)); // 5
  await client.close();
  // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a thread has no origin
  worker.postMessage('close');
} else {
  let sum = 0;
  const stateMachine = {
    apply: (add: number) => (sum += add),
    snapshot: () => sum,
    restore: (saved: number) => void (sum = saved),
  };
  const server = await openRaft({ id: 'a', servers, dataDir: 'data', stateMachine });
  parentPort?.once('message', () => void server.close());
  // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a thread has no origin
  parentPort?.postMessage('ready');
}
