// An HTTP server on the loopback address, and a handler that serves the files of a built web page. `grp console` and
// `grp lab open` use them to show a page that no node serves.
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tryParseAddress } from '@grp/core/internal';
import { PageFiles, pageHeaders, pagePolicy } from '@grp/node/api';
import { cliError } from '../../frame/errors.ts';

/** A server that only this machine can reach. */
export interface LocalServer {
  readonly url: string;
  close(): Promise<void>;
}

/**
 * Starts an HTTP server on 127.0.0.1, by default on a free port.
 * @throws GrpError CLI_IO if it cannot listen
 */
export async function serveHere(listener: RequestListener, port = 0): Promise<LocalServer> {
  const { createServer } = process.getBuiltinModule('node:http');
  const server = createServer(listener);
  await new Promise<void>((resolve, reject) => {
    server.once('error', (cause) => reject(cliError('CLI_IO', { context: { what: cause.message }, cause })));
    server.listen(port, '127.0.0.1', resolve);
  });
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

const headers = {
  ...pageHeaders,
  'cache-control': 'no-store',
  'content-security-policy': pagePolicy(),
  'x-content-type-options': 'nosniff',
};

/** Returns a request handler that serves the files of the built page in `folder`. */
export function pageOf(folder: string): RequestListener {
  const files = new PageFiles(folder);
  return (request, response) => void respond(files, request, response);
}

async function respond(
  files: PageFiles,
  { method, url = '/', headers: given }: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const host = given.host === undefined ? undefined : tryParseAddress(given.host, 80)?.host.toLowerCase();
  // Prevent DNS rebinding, in which a foreign site points its own host name at 127.0.0.1 to read from this server. Such
  // a request carries the foreign name in its Host header.
  if (host !== '127.0.0.1' && host !== 'localhost') return refuse(response, 403);
  if (method !== 'GET' && method !== 'HEAD') return refuse(response, 405);
  const path = url.split('?', 1)[0]?.slice(1);
  const file = await files.find(path || 'index.html');
  if (file === undefined) return refuse(response, 404);
  response.writeHead(200, { ...headers, 'content-type': file.type, 'content-length': file.bytes.length });
  response.end(method === 'HEAD' ? undefined : file.bytes);
}

function refuse(response: ServerResponse, status: number): void {
  response.writeHead(status, { ...headers, 'content-type': 'application/json; charset=utf-8' });
  response.end(JSON.stringify({ error: { code: 'LAB_PAGE', message: `There is nothing here (${status}).` } }));
}
