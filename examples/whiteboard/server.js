// Serves the whiteboard over HTTP: node server.js PORT BIND [SEEDS…]
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { openWhiteboard } from './whiteboard.js';

const [, , port, bind, ...seeds] = process.argv;
const board = await openWhiteboard({
  bind,
  // Without seeds, the node runs alone, and so can keep only one replica of each file.
  ...(seeds.length === 0 ? { dfsReplicas: 1 } : { join: seeds, expect: seeds.length }),
  dataDir: process.env.DATA_DIR ?? `data-${port}`,
  keyFile: process.env.KEY_FILE,
  onFault: () => process.exit(1), // the node has stopped, so let your supervisor restart the process
});

async function respond(request, response) {
  const [, topic, title] = request.url.split('/').map(decodeURIComponent);
  const send = (value) => response.setHeader('content-type', 'application/json').end(`${JSON.stringify(value)}\n`);
  if (topic === 'members') return send(board.members().map(({ name, status }) => ({ name, status })));
  if (topic === 'strokes') {
    if (request.method === 'POST') await board.draw(await json(request));
    return send(board.strokes());
  }
  if (topic !== 'saved') return response.writeHead(404).end();

  if (request.method === 'PUT') await board.save(title);
  const saved = await board.saved();
  if (request.method === 'PUT' || title === undefined) return send(Object.keys(saved));
  if (!Object.hasOwn(saved, title)) return response.writeHead(404).end();
  return pipeline(board.node.files.get(saved[title]).stream, response);
}

const server = createServer((request, response) => {
  respond(request, response).catch((error) => {
    if (response.headersSent) response.destroy();
    else response.writeHead(error.code === 'RAFT_COMMAND_REFUSED' ? 409 : 503).end(`${error.message}\n`);
  });
}).listen(port, '127.0.0.1', () => console.log(`listening on port ${server.address().port}`));

for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => server.close(() => board.node.close()));
