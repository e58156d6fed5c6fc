// The JSON gateway, which serves etcd's API as JSON over HTTP/1.1 for clients such as Patroni and etcd3gw. server.ts
// passes it the HTTP/1.1 requests that arrive at the gRPC port.
//
// For a request such as `POST /v3/kv/put`, the gateway converts the JSON body to protobuf, calls the same handler as
// gRPC does (calls.ts), and converts the response back to JSON in etcd's spelling. A watch responds with a stream of
// lines. The gateway also serves `/version` and the health checks `/health`, `/livez` and `/readyz`, without a token.
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import type { Clock, Millis } from '@grp/core';
import {
  AdmittedBody,
  ResponseRoom,
  decodeShape,
  encodeShape,
  list,
  message,
  nested,
  optional,
  type RequestAllowance,
} from '@grp/core/internal';
import type { Shape } from '@grp/core/wire';
import { StatusError, status, type GrpcStatus } from '@grp/grpc';
import { jsonObjectsMax, jsonOf, parseMessage, type JsonObject } from '../http/documents.ts';
import * as kv from '../messages.ts';
import { sizeOfJsonTxn, type TxnSize } from '../txn-size.ts';
import type { Asking } from './admission.ts';
import { apiVersion, type UnaryCall } from './calls.ts';
import type { Response } from './responses.ts';
import { etcdErrors } from './errors.ts';
import * as etcd from './messages.ts';

/** What the gateway needs from the server. */
export interface GatewayParts {
  /** The handlers, by gRPC path. */
  readonly calls: ReadonlyMap<string, UnaryCall>;
  /**
   * Checks that the call's token, which is the client's credential, allows the call. If the token is withdrawn before
   * the response closes, the response is destroyed.
   * @throws StatusError
   */
  readonly admit: (call: Asking, response: ServerResponse) => void;
  /** Whether a request comes from a client that has the cluster key. */
  readonly isKeyHolder: (request: IncomingMessage) => boolean;
  /** Called for each failed request, so that the server can record wrong passwords. */
  readonly onFailed: (cause: unknown, peer: string) => void;
  /** Adds the header to a response, and returns the parts of the encoded message. */
  readonly encode: (response: Response) => readonly Uint8Array[];
  /**
   * Opens a `WatchStream`. `write` gets each encoded response, and returns false to signal backpressure. In the result,
   * `take` accepts an encoded request, and `resume` continues after backpressure.
   */
  readonly watch: (
    write: (response: Uint8Array) => boolean,
    fail: (cause: unknown) => void,
  ) => { take(request: Uint8Array): void; resume(): void; close(): void };
  /** Converts an error to the status for the client. `path` is used only to log an unexpected error. */
  readonly errorOf: (cause: unknown, path: string) => GrpcStatus;
  readonly hasLeader: () => boolean;
  /** Whether the server can respond from its own replica. */
  readonly isServing: () => boolean;
  /** Returns the size limit of a request to the method with this gRPC path. */
  readonly requestBytesMax: (path: string) => number;
  readonly checkTxnSize: (size: TxnSize) => Promise<void> | undefined;
  readonly allowance: RequestAllowance;
  readonly clock: Clock;
}

/** A gRPC method with the shapes of its messages. */
type Route = readonly [path: string, request: Shape<object>, response: Shape<object>];

const emptyMessage = message({});
/** The lease methods that are served under two paths, with and without the prefix `kv/`. */
const leaseRoutes: Readonly<Record<string, Route>> = {
  'lease/revoke': ['etcdserverpb.Lease/LeaseRevoke', kv.LeaseRevokeRequest, emptyMessage],
  'lease/timetolive': ['etcdserverpb.Lease/LeaseTimeToLive', kv.LeaseTimeToLiveRequest, kv.LeaseTimeToLiveResponse],
  'lease/leases': ['etcdserverpb.Lease/LeaseLeases', emptyMessage, etcd.LeaseLeasesResponse],
};
/** The unary methods, by the part of the URL after `/v3/`. */
const routes: Readonly<Record<string, Route>> = {
  ...leaseRoutes,
  ...Object.fromEntries(Object.entries(leaseRoutes).map(([name, route]) => [`kv/${name}`, route])),
  'lease/grant': ['etcdserverpb.Lease/LeaseGrant', kv.LeaseGrantRequest, kv.LeaseGrantResponse],
  'kv/range': ['etcdserverpb.KV/Range', kv.RangeRequest, kv.RangeResponse],
  'kv/put': ['etcdserverpb.KV/Put', kv.PutRequest, kv.PutResponse],
  'kv/deleterange': ['etcdserverpb.KV/DeleteRange', kv.DeleteRangeRequest, kv.DeleteRangeResponse],
  'kv/txn': ['etcdserverpb.KV/Txn', kv.TxnRequest, kv.TxnResponse],
  'kv/compaction': ['etcdserverpb.KV/Compact', kv.CompactionRequest, emptyMessage],
  'cluster/member/list': ['etcdserverpb.Cluster/MemberList', emptyMessage, etcd.MemberListResponse],
  'maintenance/status': ['etcdserverpb.Maintenance/Status', emptyMessage, etcd.StatusResponse],
  'auth/authenticate': ['etcdserverpb.Auth/Authenticate', etcd.AuthenticateRequest, etcd.AuthenticateResponse],
};
const keepAlivePath = 'etcdserverpb.Lease/LeaseKeepAlive';
/** How long a client may take to send a large body, for which room is reserved meanwhile. */
const uploadMsMax: Millis = 60_000;
const watchPath = 'etcdserverpb.Watch/Watch';
/** The responses whose field names etcd writes in camel case. All others use snake case. */
const camelCase: readonly Shape<object>[] = [etcd.StatusResponse, etcd.MemberListResponse];

/** The names of the values of each enum, by field. A name's index is its number in protobuf. */
const enumNames: Readonly<Record<string, readonly string[]>> = {
  result: ['EQUAL', 'GREATER', 'LESS', 'NOT_EQUAL'],
  target: ['VERSION', 'CREATE', 'MOD', 'VALUE', 'LEASE'],
  sort_order: ['NONE', 'ASCEND', 'DESCEND'],
  sort_target: ['KEY', 'VERSION', 'CREATE', 'MOD', 'VALUE'],
  type: ['PUT', 'DELETE'],
  filters: ['NOPUT', 'NODELETE'],
};

// The response shapes in ./messages.ts omit the header and a watch's events, so these two decode them separately.
const withHeader = message({ header: optional(nested(1, kv.ResponseHeader)) });
const withEvents = message({ events: list(11, kv.Event) });

/** The HTTP status for each gRPC status. Any other status becomes 500. */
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

/** Creates the HTTP request listener. A failed request gets a JSON error, or is cut off if its response has begun. */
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

/** Serves one request. @throws StatusError, or the error of the handler */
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

  // Find the gRPC method, and check that the client may call it.
  const name = /^\/v3(?:beta|alpha)?\/([\w/]+)$/.exec(pathname)?.[1] ?? '';
  const route = requireRoute(name);
  const [path] = route;
  if (method !== 'POST') throw refusal(status.UNIMPLEMENTED, `${method} is not supported; use POST`);
  if (mayComeFromWebPage(headers)) {
    throw refusal(status.INVALID_ARGUMENT, 'requests must not come from a web page; use the type application/json');
  }
  const client = { peer: request.socket.remoteAddress ?? '', isKeyHolder: parts.isKeyHolder(request) };
  parts.admit({ path: `/${path}`, metadata: metadataOf(headers), ...client }, response);

  const body = admittedBody(parts, request, parts.requestBytesMax(`/${path}`));
  try {
    // Destroying the request would take its socket away, which the error response needs.
    const json = await readBody(body.read<Buffer>(request.iterator({ destroyOnReturn: false })));
    await execute(parts, route, json, response);
  } finally {
    request.resume(); // discards the rest of a body that is too large
    body.release();
  }
}

function admittedBody({ allowance, clock }: GatewayParts, request: IncomingMessage, bytesMax: number): AdmittedBody {
  return new AdmittedBody({
    // An HTTP/2 request arrives over an in-memory connection, and the gRPC server has charged its bytes already.
    allowance: request.socket instanceof Socket ? allowance : undefined,
    clock,
    length: request.headers['content-length'],
    bytesMax,
    objectsMax: jsonObjectsMax,
    errorOf: (why) => new StatusError(why === 'busy' ? etcdErrors.tooManyRequests : etcdErrors.tooLarge),
    onLarge() {
      const cancel = clock.wakeAt(clock.now() + uploadMsMax, () => void request.destroy());
      request.once('close', cancel);
    },
  });
}

/** Converts the body to protobuf, calls the handler, and sends its response as JSON. */
async function execute(parts: GatewayParts, route: Route, json: JsonObject, response: ServerResponse): Promise<void> {
  const [path, requestShape, responseShape] = route;
  if (requestShape === kv.TxnRequest) await parts.checkTxnSize(sizeOfJsonTxn(json));
  const ignoresUnknown = true;
  const bytes = encodeShape(requestShape, parseMessage(requestShape, json, ignoresUnknown));
  if (path === watchPath) return streamWatch(parts, bytes, response);
  const clientGone = new AbortController();
  response.on('close', () => clientGone.abort());
  const call = parts.calls.get(`/${path}`) as UnaryCall;
  const reply = await call(bytes, () => clientGone.signal);
  const room = new ResponseRoom(parts.allowance, response);
  const busy = (): Error => new StatusError(etcdErrors.tooManyRequests);
  const encoded = parts.encode(typeof reply === 'function' ? await room.build(reply, parts.clock, busy) : reply);
  const document = decodeDocument(responseShape, Buffer.concat(encoded));
  // `LeaseKeepAlive` is a stream in gRPC, and etcd wraps each message of a stream in `result`.
  return send(response, 200, path === keepAlivePath ? { result: document } : document);
}

/**
 * Guards against cross-site request forgery. A web page can post a form to any server without a CORS preflight. The
 * form content type cannot simply be refused, because `curl -d` uses it too. Browsers give themselves away by sending
 * `Origin`, and old browsers that omit it are recognized by their user agent.
 */
function mayComeFromWebPage(headers: IncomingMessage['headers']): boolean {
  const { origin, 'content-type': type = 'application/json', 'user-agent': agent = '' } = headers;
  const isFromCurl = type.startsWith('application/x-www-form-urlencoded') && !agent.startsWith('Mozilla/');
  return origin !== undefined || !(isFromCurl || type.startsWith('application/json'));
}

/** Serves `/livez` and `/readyz`, or a single check of theirs, such as `/readyz/linearizable_read`. */
function probe(parts: GatewayParts, pathname: string, query: URLSearchParams, response: ServerResponse): void {
  const [, kind, onlyCheck] = pathname.split('/');
  // Liveness always succeeds, so that a server is not restarted while it is still replaying its log. A server with a
  // corrupt log does not serve, so `isServing` also answers the check for corruption.
  const allChecks =
    kind === 'livez'
      ? { serializable_read: true }
      : {
          data_corruption: parts.isServing(),
          serializable_read: parts.isServing(),
          linearizable_read: parts.hasLeader(),
        };
  if (onlyCheck !== undefined && !Object.hasOwn(allChecks, onlyCheck)) throw refusal(status.NOT_FOUND, 'Not Found');
  const checks = Object.entries(allChecks).filter(
    ([name]) => (onlyCheck ?? name) === name && !query.getAll('exclude').includes(name),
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

/** Starts a watch, and sends each of its responses as one line of JSON until the client disconnects or it fails. */
function streamWatch({ watch, errorOf }: GatewayParts, request: Uint8Array, response: ServerResponse): void {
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

/** Converts an encoded response, including its header, to the JSON that etcd would send. */
function decodeDocument(shape: Shape<object>, bytes: Uint8Array): JsonObject {
  const parts = [withHeader, shape, ...(shape === etcd.WatchResponse ? [withEvents] : [])] as readonly Shape<object>[];
  const json = Object.assign({}, ...parts.map((one) => jsonOf(one, decodeShape(one, bytes) ?? {}))) as JsonObject;
  const { header, ...rest } = json;
  return { header: toEtcdJson(header), ...(camelCase.includes(shape) ? rest : (toEtcdJson(rest) as JsonObject)) };
}

/** Converts field names to snake case, and enum numbers to their names. */
function toEtcdJson(json: unknown): unknown {
  if (Array.isArray(json)) return json.map(toEtcdJson);
  if (typeof json !== 'object' || json === null) return json;
  return Object.fromEntries(
    Object.entries(json).map(([name, value]) => {
      const field = snakeCase(name);
      return [field, typeof value === 'number' ? (enumNames[field]?.[value] ?? value) : toEtcdJson(value)];
    }),
  );
}

/** Converts a field name to etcd's spelling: `createRevision` becomes `create_revision`, but `clientURLs` stays. */
function snakeCase(name: string): string {
  return name.replaceAll(/(?<=[a-z])[A-Z](?=[a-z])/g, (letter) => `_${letter.toLowerCase()}`);
}

/** Parses the body as a JSON object, with enum names replaced by their numbers. An empty body is treated as `{}`. */
async function readBody(body: AsyncIterable<Buffer>): Promise<JsonObject> {
  const chunks: Buffer[] = [];
  for await (const chunk of body) chunks.push(chunk);
  try {
    const json: unknown = JSON.parse(withExactNumbers(Buffer.concat(chunks).toString()) || '{}', reviveEnums);
    if (typeof json === 'object' && json !== null) return json as JsonObject;
  } catch {
    // Invalid JSON gets the same error as JSON that is not an object.
  }
  throw refusal(status.INVALID_ARGUMENT, 'the request is not a JSON object');
}

/**
 * Puts integers of 16 or more digits, such as lease ids, in quotes, because `JSON.parse` could round them. The pattern
 * also matches strings, so that the digits inside them are left alone.
 */
function withExactNumbers(json: string): string {
  const tokens = /"[^"\\]*(?:\\.[^"\\]*)*"?|-?\d[\d.eE+-]*/g;
  return json.replaceAll(tokens, (token) => (/^-?\d{16,}$/.test(token) ? `"${token}"` : token));
}

/** A reviver for `JSON.parse` that replaces enum names, such as `"EQUAL"`, with their numbers. */
function reviveEnums(field: string, value: unknown): unknown {
  if (field === 'filters' && Array.isArray(value)) return value.map((one) => enumNumberOf(field, one));
  return enumNumberOf(snakeCase(field), value);
}

function enumNumberOf(field: string, value: unknown): unknown {
  const known = Object.hasOwn(enumNames, field) ? enumNames[field] : undefined;
  const number = typeof value === 'string' ? (known?.indexOf(value) ?? -1) : -1;
  return number < 0 ? value : number;
}

/** Converts HTTP headers to gRPC metadata, removing the optional prefix `grpc-metadata-`. */
function metadataOf(headers: IncomingMessage['headers']): ReadonlyMap<string, string> {
  return new Map(Object.entries(headers).map(([name, value]) => [name.replace(/^grpc-metadata-/, ''), String(value)]));
}

function send(response: ServerResponse, code: number, document: object): void {
  response.writeHead(code, { 'content-type': 'application/json' }).end(JSON.stringify(document));
}

function refusal(code: number, details: string): StatusError {
  return new StatusError({ code, details });
}
