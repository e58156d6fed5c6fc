// The same service on each host. Run it with: node --conditions=@grp/source packages/node/examples/service.ts
import { createServer, type ServerResponse } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { openJobs } from '@grp/jobs';
import { createLogger, openKv } from '@grp/node';

const hosts = process.env['HOSTS']?.split(',') ?? []; // of all hosts: 10.0.0.1:7946,10.0.0.2:7946,10.0.0.3:7946
const name = process.env['NAME'] ?? 'ann';
const kv = await openKv({
  name,
  bind: process.env['ADDRESS'] ?? '127.0.0.1:0', // of this host
  join: hosts,
  expect: Math.max(1, hosts.length),
  dataDir: 'data',
  logger: createLogger({ format: 'pretty', level: 'warn' }), // to stderr
});

// One host makes the report of the night. If it crashes, another one does.
const jobs = openJobs(kv);
jobs.schedule('report', { cron: '0 2 * * *' }, () => console.log('the report is made'));

// A setting that can change while the service runs.
let greeting = 'hello';
async function followSettings(): Promise<void> {
  for await (const [entry] of kv.observe('greeting')) greeting = entry?.value ?? greeting;
}

// One host reads the queue.
async function readQueue({ signal }: { readonly signal: AbortSignal }): Promise<void> {
  console.log(`${name} reads the queue`);
  while (!signal.aborted) await sleep(100);
}

// One host at a time imports.
async function answer(path: string | undefined, response: ServerResponse): Promise<void> {
  if (path !== '/import') return void response.end(greeting);
  const lock = await kv.lock('import');
  await lock.close();
  response.end('imported');
}

const server = createServer(({ url }, response) => {
  answer(url, response).catch((error: Error) => response.writeHead(503).end(error.message));
});
server.listen(Number(process.env['PORT'] ?? 8080));

process.once('SIGTERM', async () => {
  server.close();
  await jobs.close(); // another host takes over its jobs at once
  await kv.close(); // ends the rest, too
});
await Promise.all([followSettings(), kv.election('queue').lead(name, readQueue)]);
