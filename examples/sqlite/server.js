// One of three servers that keep notes in SQLite. Run it with its name from servers.json: node server.js a
// To begin a new group from a backup, first run: node server.js a restore FILE
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { openRaft, restoreRaft } from '@grp/raft';
import { config, openDatabase } from './database.js';

const id = process.argv[2] ?? '';
const places = JSON.parse(readFileSync('servers.json', 'utf8'));
if (!Object.hasOwn(places, id)) {
  console.error(`Say which server this is: node server.js ${Object.keys(places).join('|')}`);
  process.exit(2);
}

const servers = Object.fromEntries(Object.entries(places).map(([name, place]) => [name, place.raft]));
const dataDir = `data-${id}`;
const options = { id, servers, dataDir, stateMachine: openDatabase(dataDir), autopilot: true, config };

if (process.argv[3] === 'restore') {
  const { at } = await restoreRaft(options, { file: process.argv[4] });
  console.log(`${dataDir} has the notes of ${at}. Start this server first, then the others with empty directories.`);
  process.exit(0);
}

const raft = await openRaft(options);

/** Each gets the parameters of the URL. The time goes into the command, so that all servers store the same one. */
const routes = {
  'POST /notes': ({ text = '' }) => raft.propose(['add', text, Date.now()]),
  'DELETE /notes': (given) => raft.propose(['remove', Number(given.id)]),
  'GET /notes': (given) => raft.read(given.id === undefined ? ['newest', 10] : ['get', Number(given.id)]),
  // A real service offers these on a port that only operators can reach.
  'GET /-/ready': () => raft.ready({ timeoutMs: 1_000 }).then(() => 'ready'),
  'POST /-/verify': () => raft.verify({ timeoutMs: 600_000 }),
  'POST /-/backup': () => raft.backup(`${id}.backup`),
};
const statuses = { RAFT_COMMAND_REFUSED: 409, RAFT_NO_LEADER: 503, RAFT_STARTING: 503 };

async function respond({ method, url }) {
  const { pathname, searchParams } = new URL(url, 'http://localhost');
  const route = routes[`${method} ${pathname}`];
  return route === undefined ? [404, Object.keys(routes)] : [200, await route(Object.fromEntries(searchParams))];
}

const http = createServer(async (request, response) => {
  const [status, body] = await respond(request).catch((error) => [statuses[error.code] ?? 500, error.message]);
  response.writeHead(status, { 'content-type': 'application/json' }).end(`${JSON.stringify(body)}\n`);
});
http.listen(places[id].http, '127.0.0.1', () => console.log(`http://127.0.0.1:${places[id].http}`));

for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, async () => {
    http.close();
    http.closeAllConnections();
    await raft.close(); // another server leads at once
  });
}
