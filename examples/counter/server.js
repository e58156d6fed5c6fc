// One of three servers that count. Run it with its name, which servers.json explains: node server.js a
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { openRaft } from '@grp/raft/node';

const id = process.argv[2] ?? '';
const places = JSON.parse(readFileSync('servers.json', 'utf8'));
if (!Object.hasOwn(places, id)) {
  console.error(`Say which server this is: node server.js ${Object.keys(places).join('|')}`);
  process.exit(2);
}

/** The state: every server has a copy, and changes it by the same commands in the same order. */
let counters = new Map();

const raft = await openRaft({
  id,
  servers: Object.fromEntries(Object.entries(places).map(([name, place]) => [name, place.raft])),
  dataDir: `data-${id}`,
  stateMachine: {
    apply({ name, add }) {
      const value = (counters.get(name) ?? 0) + add;
      if (value < 0) throw new Error(`${name} would fall below zero`);
      counters.set(name, value);
      return value;
    },
    query: (name) => counters.get(name) ?? 0,
    snapshot: () => counters,
    restore: (saved) => {
      counters = new Map(saved);
    },
  },
});

/** GET /tea reads a counter, POST /tea?add=2 changes it. */
async function answer({ method, url }) {
  const { pathname, searchParams } = new URL(url, 'http://localhost');
  const name = decodeURIComponent(pathname.slice(1));
  if (method === 'GET') return [200, await raft.read(name)];
  if (method !== 'POST') return [405, 'Use GET or POST.'];
  const add = Number(searchParams.get('add') ?? 1);
  if (!Number.isSafeInteger(add)) return [400, 'add is a whole number.'];
  return [200, await raft.propose({ name, add })];
}

const statuses = { RAFT_COMMAND_REFUSED: 409, RAFT_NO_LEADER: 503 };

const http = createServer(async (request, response) => {
  const [status, text] = await answer(request).catch((error) => [statuses[error.code] ?? 500, error.message]);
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
