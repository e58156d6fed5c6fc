// A service that runs several times. Its processes share notes, and one of them counts the notes every two seconds.
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { openJobs } from '@grp/jobs';
import { openNode } from '@grp/node';

const { PORT = '8080', BIND = '127.0.0.1:7946', DATA_DIR = 'data', PEERS, CLUSTER_KEY } = process.env;
if (PEERS && !CLUSTER_KEY) {
  console.error('Set CLUSTER_KEY to 32 random bytes in base64, the same for all processes: openssl rand -base64 32');
  process.exit(2);
}
const noteBytesMax = 10_000;
let kv;
let jobs;
let isStopping = false;

// The probes must get responses while the store still waits for the other processes.
const server = createServer((request, response) => {
  respond(request).then(
    ([status, body]) => response.writeHead(status).end(`${JSON.stringify(body)}\n`),
    (error) => response.writeHead(error.kind === 'usage' ? 400 : 503).end(`${JSON.stringify(error.message)}\n`),
  );
}).listen(Number(PORT), () => console.log(`listens on port ${server.address().port}`));

async function respond(request) {
  const { method, url } = request;
  if (url === '/livez') return [200, 'alive'];
  if (kv === undefined) return [503, 'the store is not open yet'];
  if (url === '/readyz') {
    if (isStopping) return [503, 'stopping'];
    await kv.get('count', { timeoutMs: 2_000 }); // needs a majority, and a copy that has caught up
    return [200, 'ready'];
  }
  if (method === 'GET' && url === '/notes') {
    const notes = await kv.list({ prefix: 'notes/' });
    return [200, Object.fromEntries(notes.map(({ key, value }) => [key.slice('notes/'.length), value]))];
  }
  if (method !== 'PUT' || !url.startsWith('/notes/')) return [404, 'use GET /notes or PUT /notes/NAME'];
  if (!(Number(request.headers['content-length']) <= noteBytesMax)) return [413, `at most ${noteBytesMax} bytes`];
  return [200, { revision: await kv.put(url.slice(1), Buffer.concat(await request.toArray())) }];
}

// The steps take at most 10, 10 and 8 seconds. The platform must wait longer than that before it kills the process.
async function stop() {
  if (kv === undefined) process.exit(0);
  if (isStopping) return;
  isStopping = true;
  setTimeout(() => server.closeAllConnections(), 10_000).unref();
  await new Promise((resolve) => server.close(resolve));
  await jobs.close({ waitMs: 10_000 }); // a running job may finish
  await kv.close(); // hands the vote of this server to another one
}
for (const signal of ['SIGTERM', 'SIGINT']) process.on(signal, stop);

// grp reads its key only from a file that nobody else can read.
const keyFile = CLUSTER_KEY && join(tmpdir(), 'cluster.key');
if (keyFile) writeFileSync(keyFile, CLUSTER_KEY, { mode: 0o600 });

const node = await openNode({
  roles: ['kv'],
  name: hostname(),
  bind: BIND,
  dataDir: DATA_DIR,
  keyFile,
  ...(PEERS && { join: PEERS.split(','), expect: 3 }),
  thread: true, // a busy request here does not delay the other processes
  onFault(error) {
    console.error(error.message);
    process.exit(1); // the platform starts the process again
  },
  clockRevisions: true, // tokens grow even if all processes lose their directories
});
kv = node.kv;

jobs = openJobs(kv);
jobs.schedule('count', { cron: 'every 2 seconds' }, async ({ run, signal }) => {
  const notes = await kv.list({ prefix: 'notes/' }, { keysOnly: true, signal });
  await kv.put('count', String(notes.length), { signal });
  console.log(`run ${run.number}: ${notes.length} notes`);
});
