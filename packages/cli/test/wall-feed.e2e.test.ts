import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { NodeClient } from '../src/client/http-client.ts';
import { askingEach } from '../src/commands/gms/wall/nodes.ts';
import { Wall } from '../src/commands/gms/wall/wall.ts';

/** A node whose worker is as given. */
async function nodeWith(worker: object): Promise<NodeClient> {
  const server = createServer((request, response) => {
    if (request.url !== '/v1/gms/workers') {
      response.writeHead(404).end('{}');
      return;
    }
    response.setHeader('content-type', 'application/json');
    response.end(JSON.stringify({ schema: 'grp.gms.workers/1', self: 'n#1', view: 3, leads: false, ...worker }));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close());
  return NodeClient.local(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, 10_000);
}

test('a worker that comes back is not compared before it has the state of the group', async () => {
  const wall = new Wall(['n1', 'n2']);
  const delivered = { sequence: 40, orderHash: '0' };
  const targets = [
    { id: 'n1', client: await nodeWith({ status: 'joined', colour: '#123456', delivered }) },
    { id: 'n2', client: await nodeWith({ status: 'joining', colour: '#000000', delivered }) },
  ];
  const abort = new AbortController();
  const feeding = askingEach(wall, targets, undefined).feed(abort.signal);
  await expect.poll(() => wall.state.workers.map(({ status }) => status)).toEqual(['joined', 'joining']);
  expect(wall.state).toMatchObject({ equal: undefined, divergedAt: undefined });
  abort.abort();
  await feeding;
});
