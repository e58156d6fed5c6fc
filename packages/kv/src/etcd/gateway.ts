import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import { decodeShape, encodeShape, list, message, nested, optional, type Shape } from '@grp/core/wire';
import { StatusError, status, type GrpcStatus } from '@grp/grpc';
import { jsonOf, parseMessage, type JsonObject } from '../http/documents.ts';
import * as kv from '../messages.ts';
import type { Asking } from './admission.ts';
import { apiVersion, type UnaryCall } from './calls.ts';
import type { Response } from './responses.ts';
import { etcdErrors } from './errors.ts';
import * as etcd from './messages.ts';

// The requests of etcd's gRPC API as JSON over HTTP/1.1, for clients such as Patroni and etcd3gw.

/** What the gateway needs from the server. */
export interface GatewayParts {
  /** By their path in gRPC. */
  readonly calls: ReadonlyMap<string, UnaryCall>;
  /** Keeps the call under watch until its response closes. @throws StatusError */
  readonly admit: (call: Asking, response: ServerResponse) => void;
  /** A call has failed. */
  readonly onFailed: (cause: unknown, peer: string) => void;
  /** The response of a call with its header. */
  readonly encode: (response: Response) => readonly Uint8Array[];
  readonly watch: (
    write: (response: Uint8Array) => boolean,
    fail: (cause: unknown) => void,
  ) => { take(request: Uint8Array): void; resume(): void; close(): void };
  readonly errorOf: (cause: unknown, path: string) => GrpcStatus;
  readonly hasLeader: () => boolean;
  /** Whether the server can respond from its own replica. */
  readonly isServing: () => boolean;
  readonly requestBytesMax: number;
}

type Route = readonly [path: string, request: Shape<object>, response: Shape<object>];

const nothing = message({});
const leases: Readonly<Record<string, Route>> = {
  'lease/revoke': ['etcdserverpb.Lease/LeaseRevoke', kv.LeaseRevokeRequest, nothing],
  'lease/timetolive': ['etcdserverpb.Lease/LeaseTimeToLive', kv.LeaseTimeToLiveRequest, kv.LeaseTimeToLiveResponse],
  'lease/leases': ['etcdserverpb.Lease/LeaseLeases', nothing, etcd.LeaseLeasesResponse],
};
const routes: Readonly<Record<string, Route>> = {
  ...leases,
  ...Object.fromEntries(Object.entries(leases).map(([name, route]) => [`kv/${name}`, route])),
  'lease/grant': ['etcdserverpb.Lease/LeaseGrant', kv.LeaseGrantRequest, kv.LeaseGrantResponse],
  'kv/range': ['etcdserverpb.KV/Range', kv.RangeRequest, kv.RangeResponse],
  'kv/put': ['etcdserverpb.KV/Put', kv.PutRequest, kv.PutResponse],
  'kv/deleterange': ['etcdserverpb.KV/DeleteRange', kv.DeleteRangeRequest, kv.DeleteRangeResponse],
  'kv/txn': ['etcdserverpb.KV/Txn', kv.TxnRequest, kv.TxnResponse],
  'kv/compaction': ['etcdserverpb.KV/Compact', kv.CompactionRequest, nothing],
  'cluster/member/list': ['etcdserverpb.Cluster/MemberList', nothing, etcd.MemberListResponse],
  'maintenance/status': ['etcdserverpb.Maintenance/Status', nothing, etcd.StatusResponse],
  'auth/authenticate': ['etcdserverpb.Auth/Authenticate', etcd.AuthenticateRequest, etcd.AuthenticateResponse],
};
const keepAlivePath = 'etcdserverpb.Lease/LeaseKeepAlive';
const watchPath = 'etcdserverpb.Watch/Watch';
/** These messages have their names in camel case, also in etcd. */
const camelCase: readonly Shape<object>[] = [etcd.StatusResponse, etcd.MemberListResponse];

/** The names of numbers, by field. */
const names: Readonly<Record<string, readonly string[]>> = {
  result: ['EQUAL', 'GREATER', 'LESS', 'NOT_EQUAL'],
  target: ['VERSION', 'CREATE', 'MOD', 'VALUE', 'LEASE'],
  sort_order: ['NONE', 'ASCEND', 'DESCEND'],
  sort_target: ['KEY', 'VERSION', 'CREATE', 'MOD', 'VALUE'],
  type: ['PUT', 'DELETE'],
  filters: ['NOPUT', 'NODELETE'],
};

const withHeader = message({ header: optional(nested(1, kv.ResponseHeader)) });
const withEvents = message({ events: list(11, kv.Event) });

/** The HTTP status of each gRPC status; 500 for the others. */
const httpStatuses: Readonly<Record<number, number>> = {
  [status.CANCELLED]: 408,
  [status.INVALID_ARGUMENT]: 400,
  [status.NOT_FOUND]: 404,
  [status.RESOURCE_EXHAUSTED]: 429,
  [status.FAILED_PRECONDITION]: 400,
  [status.OUT_OF_RANGE]: 400,
  [status.UNIMPLEMENTED]: 501,
  [status.UNAVAILABLE]: 503,
  [status.UNAUTHENTICATED]: 401,
  [status.PERMISSION_DENIED]: 403,
};

export function gateway(parts: GatewayParts): RequestListener {
  return (request, response) => {
    respond(parts, request, response).catch((cause: unknown) => {
      parts.onFailed(cause, request.socket.remoteAddress ?? '');
      if (response.headersSent) return void response.destroy();
      const { code, details } = cause instanceof StatusError ? cause.status : parts.errorOf(cause, request.url ?? '');
      return send(response, httpStatuses[code] ?? 500, { error: details, message: details, code });
    });
  };
}

async function respond(parts: GatewayParts, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { method, url = '', headers } = request;
  const [pathname = ''] = url.split('?', 1);
  const query = new URLSearchParams(url.slice(pathname.length));
  if (method === 'GET' && pathname === '/version') {
    return send(response, 200, { etcdserver: apiVersion, etcdcluster: apiVersion });
  }
  if (method === 'GET' && pathname === '/health') {
    const isHealthy = query.get('serializable') === 'true' ? parts.isServing() : parts.hasLeader();
    return send(response, isHealthy ? 200 : 503, { health: `${isHealthy}`, reason: isHealthy ? '' : 'RAFT NO LEADER' });
  }
  if (method === 'GET' && /^\/(?:livez|readyz)\b/.test(pathname)) return probe(parts, pathname, query, response);
  const name = /^\/v3(?:beta|alpha)?\/([\w/]+)$/.exec(pathname)?.[1] ?? '';
  const [path, requestShape, responseShape] = requireRoute(name);
  if (method !== 'POST') throw refusal(status.UNIMPLEMENTED, `${method} is not supported; use POST`);
  if (mayBeOfPage(headers)) {
    throw refusal(status.INVALID_ARGUMENT, 'requests must not come from a web page; use the type application/json');
  }
  parts.admit({ path: `/${path}`, metadata: metadataOf(headers), peer: request.socket.remoteAddress ?? '' }, response);
  const bytes = encodeShape(
    requestShape,
    parseMessage(requestShape, await readBody(request, parts.requestBytesMax), true),
  );
  if (path === watchPath) return follow(parts, bytes, response);
  const gone = new AbortController();
  response.on('close', () => gone.abort());
  const call = parts.calls.get(`/${path}`) as UnaryCall;
  const made = await call(bytes, () => gone.signal);
  const encoded = parts.encode(typeof made === 'function' ? made(() => {}) : made);
  const document = decodeDocument(responseShape, Buffer.concat(encoded));
  return send(response, 200, path === keepAlivePath ? { result: document } : document);
}

/**
 * A web page may send a form to any server without asking it first. `curl -d` uses the same content type, but browsers
 * name the page's origin. Old ones that do not are known by their user agent.
 */
function mayBeOfPage(headers: IncomingMessage['headers']): boolean {
  const { origin, 'content-type': type = 'application/json', 'user-agent': agent = '' } = headers;
  const isOfCurl = type.startsWith('application/x-www-form-urlencoded') && !agent.startsWith('Mozilla/');
  return origin !== undefined || !(isOfCurl || type.startsWith('application/json'));
}

/** `/livez` and `/readyz`, or one of their checks, such as `/readyz/linearizable_read`. */
function probe(parts: GatewayParts, pathname: string, query: URLSearchParams, response: ServerResponse): void {
  const [, kind, only] = pathname.split('/');
  // A server that reads its log must not be restarted, so it is alive. One with a corrupt log does not serve.
  const all =
    kind === 'livez'
      ? { serializable_read: true }
      : {
          data_corruption: parts.isServing(),
          serializable_read: parts.isServing(),
          linearizable_read: parts.hasLeader(),
        };
  if (only !== undefined && !Object.hasOwn(all, only)) throw refusal(status.NOT_FOUND, 'Not Found');
  const checks = Object.entries(all).filter(
    ([name]) => (only ?? name) === name && !query.getAll('exclude').includes(name),
  );
  const isOk = checks.every(([, holds]) => holds);
  const lines = checks.map(([name, holds]) => (holds ? `[+]${name} ok\n` : `[-]${name} failed\n`)).join('');
  response.writeHead(isOk ? 200 : 503, { 'content-type': 'text/plain; charset=utf-8' });
  response.end(isOk ? `${query.has('verbose') ? lines : ''}ok\n` : lines);
}

function requireRoute(name: string): Route {
  if (name === 'watch') return [watchPath, etcd.WatchRequest, etcd.WatchResponse];
  if (name === 'lease/keepalive') return [keepAlivePath, kv.LeaseKeepAliveRequest, kv.LeaseKeepAliveResponse];
  const route = Object.hasOwn(routes, name) ? routes[name] : undefined;
  if (route === undefined) throw refusal(status.NOT_FOUND, 'Not Found');
  return route;
}

/** Sends each response of a watch as one line. */
function follow({ watch, errorOf }: GatewayParts, request: Uint8Array, response: ServerResponse): void {
  const write = (bytes: Uint8Array): boolean =>
    response.write(`${JSON.stringify({ result: decodeDocument(etcd.WatchResponse, bytes) })}\n`);
  const stream = watch(write, (cause) => {
    const { code, details } = errorOf(cause, watchPath);
    response.end(
      `${JSON.stringify({ error: { grpc_code: code, http_code: httpStatuses[code] ?? 500, message: details } })}\n`,
    );
  });
  response.on('drain', () => stream.resume());
  response.on('close', () => stream.close());
  response.writeHead(200, { 'content-type': 'application/json' });
  stream.take(request);
}

function decodeDocument(shape: Shape<object>, bytes: Uint8Array): JsonObject {
  const parts = [withHeader, shape, ...(shape === etcd.WatchResponse ? [withEvents] : [])] as readonly Shape<object>[];
  const json = Object.assign({}, ...parts.map((one) => jsonOf(one, decodeShape(one, bytes) ?? {}))) as JsonObject;
  const { header, ...rest } = json;
  return { header: renamed(header), ...(camelCase.includes(shape) ? rest : (renamed(rest) as JsonObject)) };
}

/** With names as in etcd: `createRevision` becomes `create_revision`, but `clientURLs` stays. */
function renamed(json: unknown): unknown {
  if (Array.isArray(json)) return json.map(renamed);
  if (typeof json !== 'object' || json === null) return json;
  return Object.fromEntries(
    Object.entries(json).map(([name, value]) => {
      const own = snakeCase(name);
      return [own, typeof value === 'number' ? (names[own]?.[value] ?? value) : renamed(value)];
    }),
  );
}

function snakeCase(name: string): string {
  return name.replaceAll(/(?<=[a-z])[A-Z](?=[a-z])/g, (letter) => `_${letter.toLowerCase()}`);
}

async function readBody(request: IncomingMessage, bytesMax: number): Promise<JsonObject> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of request as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > bytesMax) throw new StatusError(etcdErrors.tooLarge);
    chunks.push(chunk);
  }
  try {
    const json: unknown = JSON.parse(withExactNumbers(Buffer.concat(chunks).toString()) || '{}', numbered);
    if (typeof json === 'object' && json !== null) return json as JsonObject;
  } catch {
    // It is refused in the same way.
  }
  throw refusal(status.INVALID_ARGUMENT, 'the request is not a JSON object');
}

/** Puts long whole numbers in quotes, because `JSON.parse` would round them. Texts are matched only to skip them. */
function withExactNumbers(json: string): string {
  const tokens = /"[^"\\]*(?:\\.[^"\\]*)*"?|-?\d[\d.eE+-]*/g;
  return json.replaceAll(tokens, (token) => (/^-?\d{16,}$/.test(token) ? `"${token}"` : token));
}

/** Replaces the names of numbers. */
function numbered(field: string, value: unknown): unknown {
  if (field === 'filters' && Array.isArray(value)) return value.map((one) => numberOf(field, one));
  return numberOf(snakeCase(field), value);
}

function numberOf(field: string, value: unknown): unknown {
  const known = Object.hasOwn(names, field) ? names[field] : undefined;
  const number = typeof value === 'string' ? (known?.indexOf(value) ?? -1) : -1;
  return number < 0 ? value : number;
}

/** The headers that a client of gRPC sends as metadata. */
function metadataOf(headers: IncomingMessage['headers']): ReadonlyMap<string, string> {
  return new Map(Object.entries(headers).map(([name, value]) => [name.replace(/^grpc-metadata-/, ''), String(value)]));
}

function send(response: ServerResponse, code: number, document: object): void {
  response.writeHead(code, { 'content-type': 'application/json' }).end(JSON.stringify(document));
}

function refusal(code: number, details: string): StatusError {
  return new StatusError({ code, details });
}
