// One of three servers that count. Run it with its name, which servers.json explains: node server.js a
// To begin a new group from a backup, first run: node server.js a restore FILE
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { openRaft, restoreRaft } from '@grp/raft';

const id = process.argv[2] ?? '';
const places = JSON.parse(readFileSync('servers.json', 'utf8'));
if (!Object.hasOwn(places, id)) {
  console.error(`Say which server this is: node server.js ${Object.keys(places).join('|')}`);
  process.exit(2);
}

// In production, each deployment has only its own version.
const { createCounters } = await import(process.argv[3] === '2' ? './counters-2.js' : './counters-1.js');

const options = {
  id,
  servers: Object.fromEntries(Object.entries(places).map(([name, place]) => [name, place.raft])),
  dataDir: `data-${id}`,
  stateMachine: createCounters(),
  autopilot: true, // the group replaces a server that has lost its directory
};

if (process.argv[3] === 'restore') {
  const { at } = await restoreRaft(options, { file: process.argv[4] });
  console.log(`data-${id} has the counters of ${at}. Start this server first, then the others with empty directories.`);
  process.exit(0);
}

const raft = await openRaft(options);

/** For operators. A real service offers these on a port that only they can reach. */
const operations = {
  'GET /-/ready': async () => (raft.notReady() === undefined ? [200, 'ready'] : [503, raft.notReady().reason]),
  'GET /-/metrics': async () => [200, await raft.metrics()],
  'POST /-/backup': async () => [200, (await raft.backup(`${id}.backup`)).at],
};

/** GET /tea reads a counter, POST /tea?add=2 changes it, and PUT /tea?max=9 limits it (version 2). */
async function respond({ method, url }) {
  const { pathname, searchParams } = new URL(url, 'http://localhost');
  const operation = operations[`${method} ${pathname}`];
  if (operation !== undefined) return operation();
  const name = decodeURIComponent(pathname.slice(1));
  if (method === 'GET') return [200, await raft.read(name)];
  if (method === 'PUT') {
    const max = Number(searchParams.get('max') ?? Number.NaN);
    return Number.isSafeInteger(max) ? [200, await raft.propose({ name, max })] : [400, 'max is a whole number.'];
  }
  if (method !== 'POST') return [405, 'Use GET, POST or PUT.'];
  const add = Number(searchParams.get('add') ?? 1);
  if (!Number.isSafeInteger(add)) return [400, 'add is a whole number.'];
  return [200, await raft.propose({ name, add })];
}

const statuses = { RAFT_COMMAND_REFUSED: 409, RAFT_NO_LEADER: 503, RAFT_VERSION_UNAVAILABLE: 501 };

const http = createServer(async (request, response) => {
  const [status, text] = await respond(request).catch((error) => [statuses[error.code] ?? 500, error.message]);
  response.writeHead(status, { 'content-type': 'text/plain; charset=utf-8' }).end(`${text}\n`);
});
http.listen(places[id].http, '127.0.0.1', () => console.log(`http://127.0.0.1:${places[id].http}`));

for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, async () => {
    http.close();
    http.closeAllConnections();
    await raft.close(); // another server leads at once
  });
}
