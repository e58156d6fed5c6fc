import { readFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import { LastResponses, summarize, type ClusterOverview } from '@grp/node/api';

const dist = fileURLToPath(new URL('../../dist/', import.meta.url));

/**
 * Something that serves the real page and tells it about nodes with these documents; without the policy that a node would
 * add.
 */
export async function fakeNode(
  nodes: readonly object[],
  past: Partial<Pick<ClusterOverview, 'incidents' | 'events'>> = {},
): Promise<{ url: string; close: () => void }> {
  const responses = new LastResponses();
  const server: Server = createServer((request, response) => {
    const path = (request.url ?? '/').split('?', 1)[0] as string;
    if (path === '/v1/cluster/overview') {
      const now = Date.now();
      const summary = summarize(responses.take({ nodes }, now));
      const state: ClusterOverview = { ...summary, timeline: { now, lanes: [] }, incidents: [], events: [], ...past };
      response.setHeader('content-type', 'application/json');
      response.end(JSON.stringify(state));
    } else if (path === '/v1/cluster/history') {
      response.end(JSON.stringify({ nodes: [], charts: [] }));
    } else {
      try {
        const bytes = readFileSync(`${dist}${path === '/' ? 'index.html' : path.slice(1)}`);
        const type = path.endsWith('.js') ? 'text/javascript' : path.endsWith('.css') ? 'text/css' : 'text/html';
        response.setHeader('content-type', path.endsWith('.svg') ? 'image/svg+xml' : type);
        response.end(bytes);
      } catch {
        response.writeHead(404).end();
      }
    }
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    close() {
      server.closeAllConnections();
      server.close();
    },
  };
}
