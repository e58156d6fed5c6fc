import { createServer, request as httpRequest, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';

/**
 * What a proxy does to a request. `silent`: it waits until the fault ends. `breaks off`: the server handles it, but the
 * connection closes in the middle of the response. `ends early`: the same, but the response looks complete.
 */
export type Fault = 'silent' | '404' | '502' | 'breaks off' | 'ends early';

/** A proxy between a page and its server. */
export interface FaultyProxy {
  readonly url: string;
  /** How many requests have met a fault. */
  readonly faultCount: () => number;
  /** Sets the fault of the requests that match, such as `GET /api/rooms`. Without one, all requests pass again. */
  readonly fail: (fault?: Fault, requests?: RegExp) => void;
  readonly close: () => void;
}

/** Opens a proxy that passes all requests. */
export async function faultyProxy(target: string): Promise<FaultyProxy> {
  let rule: { readonly fault: Fault | undefined; readonly requests: RegExp } = { fault: undefined, requests: /./ };
  let faultCount = 0;
  const waiting: (() => void)[] = [];
  const server = createServer((request, response) => {
    const fault = rule.requests.test(`${request.method} ${request.url}`) ? rule.fault : undefined;
    faultCount += Number(fault !== undefined);
    if (fault === 'silent') {
      waiting.push(() => forward(target, request, response, undefined));
    } else if (fault === '404' || fault === '502') {
      response.writeHead(Number(fault), { 'content-type': 'text/html' }).end('<h1>No server</h1>');
    } else {
      forward(target, request, response, fault);
    }
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    faultCount: () => faultCount,
    fail(fault, requests = /./) {
      rule = { fault, requests };
      for (const resume of waiting.splice(0)) {
        resume();
      }
    },
    close() {
      server.closeAllConnections();
      server.close();
    },
  };
}

function forward(target: string, request: IncomingMessage, response: ServerResponse, fault: Fault | undefined): void {
  const headers = { ...request.headers, 'accept-encoding': 'identity' };
  const sent = httpRequest(`${target}${request.url}`, { method: request.method, headers, agent: false }, (given) => {
    const { 'content-length': _length, ...kept } = given.headers;
    response.writeHead(given.statusCode ?? 502, { ...kept, connection: 'keep-alive' }).flushHeaders();
    given.on('error', () => response.destroy());
    if (fault === undefined) {
      given.pipe(response);
      return;
    }
    given.once('data', (bytes: Buffer) => {
      const half = bytes.subarray(0, bytes.length >> 1);
      response.write(half, () => (fault === 'ends early' ? response.end() : response.socket?.end()));
    });
  });
  sent.on('error', () => response.destroy());
  response.on('close', () => sent.destroy());
  request.pipe(sent);
}
