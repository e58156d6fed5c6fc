// Clients of a node whose certificate comes from the team's CA.
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { connect, type ClientHttp2Session } from 'node:http2';
import { Agent, request } from 'node:https';
import { text } from 'node:stream/consumers';
import { appPair, teamCa } from '@grp/testkit/team-certificates';

/** The TLS options of a client that the node lets in. */
export const trusted = { ca: teamCa, ...appPair };

const agent = new Agent({ keepAlive: true });

interface Asking {
  readonly token?: string | undefined;
  readonly headers?: Readonly<Record<string, string>>;
  /** Default: the team's CA. */
  readonly ca?: Buffer;
  readonly body?: object | string | undefined;
}

/** Resolves with the head of the response. @param route such as `GET /livez` */
export async function open(
  port: number,
  route: string,
  { token, headers, body, ca }: Asking = {},
): Promise<IncomingMessage> {
  const [method, path] = route.split(' ');
  const all = {
    ...(token !== undefined && { authorization: `Bearer ${token}` }),
    ...(body !== undefined && { 'content-type': 'application/json' }),
    ...headers,
  };
  const sent = request({ host: 'localhost', port, method, path, headers: all, agent, ...trusted, ...(ca && { ca }) });
  sent.end(typeof body === 'object' ? JSON.stringify(body) : body);
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  sent.on('error', () => {});
  return response.on('error', () => {});
}

/** The whole response. Of an endless one, only the status. */
export async function ask(port: number, route: string, asking?: Asking) {
  const response = await open(port, route, asking);
  const { statusCode: status = 0, headers } = response;
  if (headers['transfer-encoding'] === undefined || status !== 200) {
    return { status, headers, text: await text(response) };
  }
  response.destroy();
  return { status, headers, text: '' };
}

/** A connection for gRPC. */
export function grpcSession(port: number): ClientHttp2Session {
  return connect(`https://localhost:${port}`, trusted).on('error', () => {});
}

/** Starts a call with one message. `ended` resolves with its trailers. */
export function grpcCall(session: ClientHttp2Session, path: string, metadata: object, message: Uint8Array) {
  const stream = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc', ...metadata });
  stream.on('error', () => {}).write(Buffer.concat([Buffer.from([0, 0, 0, 0, message.length]), message]));
  const ended = new Promise<Readonly<Record<string, string>>>((resolve) => {
    stream.on('trailers', resolve as never).on('response', (head) => 'grpc-status' in head && resolve(head as never));
  });
  return { stream, ended };
}

/** The trailers of a call, or none if a message comes first. */
export async function grpcAsk(...given: Parameters<typeof grpcCall>): Promise<Readonly<Record<string, string>>> {
  const { stream, ended } = grpcCall(...given);
  stream.end();
  const trailers = await Promise.race([ended, new Promise<{}>((resolve) => stream.once('data', () => resolve({})))]);
  stream.close(8); // CANCEL
  return trailers;
}

/** The cookie of a new session on the web page. */
export async function pageLogin(port: number, name: string, password: string): Promise<string> {
  const { status, headers, text: said } = await ask(port, 'POST /api/session', { body: { name, password } });
  if (status !== 200) throw new Error(`the login has failed: ${said}`);
  return headers['set-cookie']?.[0]?.split(';')[0] ?? '';
}
