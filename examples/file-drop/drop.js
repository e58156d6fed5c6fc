// One of three nodes that keep files, with a page to drop files on. Its name, its port, the port of its page, another node:
//
//   node drop.js a 7101 8001
//   node drop.js b 7201 8002 127.0.0.1:7101
//   node drop.js c 7301 8003 127.0.0.1:7101
import { createServer } from 'node:http';
import { pipeline } from 'node:stream/promises';
import { DfsClient } from '@grp/dfs';
import { createNode } from '@grp/node';
import { page } from './page.js';

const [name, port, httpPort, ...join] = process.argv.slice(2);
if (httpPort === undefined) {
  console.error('Say who this is: node drop.js NAME PORT HTTP-PORT [ADDRESS OF ANOTHER NODE]');
  process.exit(2);
}

const node = await createNode({
  roles: ['swim', 'dfs'],
  name,
  bind: `127.0.0.1:${port}`,
  join,
  expect: 3, // the store begins when three nodes are there; from then on two are enough
  dataDir: `data-${name}`,
});
await node.start();
await node.ready();
const files = new DfsClient({ servers: [`127.0.0.1:${node.status().ports.dfs}`] });

/** GET / is the page; GET, PUT and DELETE /NAME read, store and remove a file. */
async function serve(request, response) {
  const { pathname } = new URL(request.url, 'http://localhost');
  const file = decodeURIComponent(pathname.slice(1));
  if (file === '') {
    const { files: found } = await files.list();
    response.writeHead(200, { 'content-type': 'text/html; charset=utf-8' }).end(page(name, found));
  } else if (request.method === 'GET') {
    const { stream, found } = files.get(file);
    const { length } = await found;
    // As a download: a page that somebody dropped must not run as part of this one.
    response.writeHead(200, { 'content-length': length, 'content-disposition': 'attachment' });
    await pipeline(stream, response);
  } else if (request.method === 'PUT') {
    const { bytes, replicas } = await files.put(file, request);
    response.writeHead(201).end(`${bytes} bytes on ${replicas.join(', ')}\n`);
  } else if (request.method === 'DELETE') {
    await files.remove(file);
    response.writeHead(204).end();
  } else response.writeHead(405).end();
}

const statuses = { DFS_NOT_FOUND: 404, DFS_NAME_INVALID: 400, DFS_NO_SERVERS: 503, DFS_NO_QUORUM: 503 };

const http = createServer((request, response) => {
  serve(request, response).catch((error) => {
    request.resume(); // drops the rest of an upload, so that its sender reads the response
    if (!response.headersSent) response.writeHead(statuses[error.code] ?? 500).end(`${error.message}\n`);
  });
});
http.listen(Number(httpPort), '127.0.0.1', () => console.log(`http://127.0.0.1:${httpPort}`));

for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, async () => {
    http.close();
    http.closeAllConnections();
    await files.close();
    await node.close();
  });
}
