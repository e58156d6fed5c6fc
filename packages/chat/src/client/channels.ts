import {
  type Clock,
  type Setback,
  failoverDefaults,
  isSetback,
  parseAddress,
  GrpError,
  type ErrorKind,
  type OpenOptions,
} from '@grp/core';
import {
  Client,
  Metadata,
  status,
  type ChannelCredentials,
  type ChannelOptions,
  type ClientDuplexStream,
  type ServiceError,
  connectivityState,
} from '@grpc/grpc-js';
import { bypassesProxy, detached } from '@grp/core/edge';
import { ClientStore, Advances, FailoverLog, GrpcReads, otherStoreProblem } from '@grp/core/internal';
import { create, decodeShape, encodeShape, type Shape } from '@grp/core/wire';
import {
  ConverseRequest,
  ConverseResponse,
  methods,
  serviceName,
  type MethodName,
  type RequestOf,
  type ResponseOf,
} from '../messages.ts';
import { connect } from 'node:net';
import { knownError, specialHint } from '../errors.ts';
import type { ChatVisitor } from '../ports.ts';
import { trailers, visitorHeader } from '../server/status.ts';
import { SendWindow } from './send-window.ts';

/** A stream to a server, in both directions. */
export type ConverseStream = ClientDuplexStream<ConverseRequest, ConverseResponse>;

/** A request for one server. Missing fields are empty. */
export interface UnaryRequest<Name extends MethodName> {
  readonly server: string;
  readonly method: Name;
  readonly request: Partial<RequestOf<Name>>;
  readonly token: string | undefined;
  readonly visitor?: ChatVisitor | undefined;
}

/** How long one server gets for a request. */
interface AttemptOptions {
  /** It counts from the last progress of this request, or of an earlier one. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  readonly onProgress?: (() => void) | undefined;
  /** The request waits for the server's work, not for the link. So it takes no room in the send window. */
  readonly isLongWork?: boolean;
}

/** How the connection to one server is secured. */
export interface Security {
  readonly credentials: ChannelCredentials;
  readonly options?: ChannelOptions;
}

/** The options of the client that concern its connections. */
interface ChannelsOptions extends Pick<OpenOptions, 'logger'> {
  /** The addresses that the program gave. */
  readonly servers: readonly string[];
  readonly ownStore?: (() => string | undefined) | undefined;
}

/** The connections to all servers. Each is opened when it is first used. */
export class Channels {
  readonly #securityOf: (server: string) => Security;
  readonly #clock: Clock;
  readonly #route = new ProxyRoute();
  readonly #connections = new Map<string, Connection>();
  readonly #store: ClientStore;
  readonly failovers: FailoverLog;
  readonly #advances = new Advances();
  /** The open streams. */
  readonly #streams = new Set<ConverseStream>();
  /** The addresses that a server has listed last. */
  #listed: readonly string[] = [];

  constructor(
    clock: Clock,
    securityOf: (server: string) => Security,
    { servers, logger, ownStore }: ChannelsOptions = { servers: [] },
  ) {
    this.#store = new ClientStore(
      { given: servers },
      {
        clock,
        logger,
        prefix: 'chat',
        ownStore,
        servers: () => [...this.#listed, ...this.#connections.keys()],
        nameAt: (server, signal) => this.#nameAt(server, signal),
        onChange: () => {
          for (const stream of this.#streams) stream.cancel(); // their watches continue in the new chat
        },
      },
    );
    this.failovers = new FailoverLog(logger, clock, 'chat');
    this.#clock = clock;
    this.#securityOf = securityOf;
  }

  /** Sends a request to one server. If another server may succeed, the result is a setback. Other errors are thrown. */
  async unary<Name extends MethodName>(
    call: UnaryRequest<Name>,
    wait: AttemptOptions,
  ): Promise<ResponseOf<Name> | Setback> {
    const shape = methods[call.method][1] as unknown as Shape<RequestOf<Name>>;
    const body = Buffer.from(encodeShape(shape, create(shape, call.request)));
    const connection = this.#connection(call.server);
    const { window } = connection;
    const bytes = wait.isLongWork === true ? 0 : body.length;
    const turn = window.enter(bytes, wait.signal);
    let setback = turn && (await turn);
    if (setback !== undefined) return setback;

    try {
      const outcome = await this.#send(connection, call, body, wait);
      if (isSetback(outcome)) setback = outcome;
      return outcome;
    } finally {
      if (setback !== undefined && !wait.signal.aborted && concernsAll(setback)) window.turnAway(setback);
      window.leave(bytes, setback === undefined);
    }
  }

  async #send<Name extends MethodName>(
    connection: Connection,
    { server, method, token, visitor }: UnaryRequest<Name>,
    body: Buffer,
    { timeoutMs, signal, onProgress }: AttemptOptions,
  ): Promise<ResponseOf<Name> | Setback> {
    const client = await connection.client();
    if (signal.aborted) return unreached(server, 'not asked any more');
    if (typeof client === 'string') return this.#logged(server, unreached(server, client));
    const [name, , responseShape] = methods[method] as unknown as readonly [
      name: string,
      request: Shape<RequestOf<Name>>,
      response: Shape<ResponseOf<Name>>,
    ];
    const clock = this.#clock;
    const askedAt = clock.now();
    const advanced = (): void => this.#advances.note({ server, askedAt, at: clock.now() });

    return new Promise((resolve, reject) => {
      const call = client.makeUnaryRequest(
        `/${serviceName}/${name}`,
        (bytes: Buffer) => bytes,
        (bytes) => read(responseShape, bytes),
        body,
        metadataOf(token, this.#store.expectedAt(server), visitor),
        (error, response) => {
          signal.removeEventListener('abort', onAbort);
          cancelTimeout();
          if (error === null || isFromServer(error)) advanced();
          if (error === null) {
            connection.heard();
            if (method === 'listServers') this.#recordList(server, response as ResponseOf<'listServers'>);
            else this.failovers.succeeded(server);
            resolve(response as ResponseOf<Name>);
            return;
          }
          const outcome = this.#judge(error, connection, client, server);
          if ('type' in outcome) resolve(outcome);
          else reject(outcome);
        },
      );
      connection.reads.watch(call, clock, () => {
        connection.heard();
        advanced();
        onProgress?.();
      });

      const onTimeout = (): void => {
        const dueAt = (this.#advances.latest(server, askedAt)?.at ?? askedAt) + timeoutMs;
        if (dueAt > clock.now()) return void (cancelTimeout = clock.wakeAt(dueAt, onTimeout));
        const problem = `${server}: no response within ${timeoutMs} ms`;
        resolve(this.#logged(server, { type: 'setback', outcome: 'unknown', problem }));
        call.cancel();
      };
      let cancelTimeout = clock.wakeAt(askedAt + timeoutMs, onTimeout);
      const onAbort = (): void => call.cancel();
      signal.addEventListener('abort', onAbort, { once: true });
    });
  }

  /** Opens a stream to one server, or returns why this failed. `judge` interprets the errors of the stream. */
  async converse(
    server: string,
    token: string | undefined,
  ): Promise<
    { readonly stream: ConverseStream; readonly judge: (cause: unknown) => ReturnType<typeof setbackOrError> } | Setback
  > {
    const connection = this.#connection(server);
    const client = await connection.client();
    if (typeof client === 'string') return this.#logged(server, unreached(server, client));
    const stream = client.makeBidiStreamRequest(
      `/${serviceName}/Converse`,
      (request: ConverseRequest) => Buffer.from(encodeShape(ConverseRequest, request)),
      (bytes) => read(ConverseResponse, bytes),
      metadataOf(token, this.#store.expectedAt(server)),
    );
    this.#streams.add(stream);
    stream.once('status', () => this.#streams.delete(stream));
    stream.once('metadata', () => connection.heard());
    return { stream, judge: (cause) => this.#judge(cause as ServiceError, connection, client, server) };
  }

  close(): void {
    this.#store.cancelProbe();
    for (const connection of this.#connections.values()) connection.close();
    this.#connections.clear();
  }

  #judge(error: ServiceError, connection: Connection, client: Client, server: string) {
    const outcome = setbackOrError(error, server);
    if (isFromServer(error)) connection.heard();
    // A cancelled or timed-out request says nothing about the connection. The connection itself detects silence.
    else if ('type' in outcome && !ownEnds.includes(error.code)) connection.drop(client);
    if (!('type' in outcome) || error.code === status.CANCELLED) return outcome;

    if (this.#connections.size > 0) this.#store.record(server, textOf(error, trailers.store));
    if (textOf(error, trailers.code) !== 'CHAT_OTHER_STORE') return this.#logged(server, outcome);
    this.failovers.otherStore(server);
    return outcome;
  }

  #logged(server: string, setback: Setback): Setback {
    this.failovers.retry(server, setback.problem);
    return setback;
  }

  #recordList(server: string, { servers, storeId }: ResponseOf<'listServers'>): void {
    this.#listed = servers;
    if (storeId !== '') this.#store.record(server, storeId);
    if (this.#connections.size > 0) this.#store.used(); // not after `close`
  }

  /** Uses a new connection, because a load balancer keeps an open one at its former target. */
  async #nameAt(server: string, signal: AbortSignal): Promise<string | undefined> {
    // gRPC cannot give up a connection that the server does not accept, so a test connection is opened first.
    const viaProxy = this.#route.isProxied(server);
    const problem = viaProxy ? undefined : await tryConnection(server, failoverDefaults.dialMs);
    if (problem !== undefined || signal.aborted) return undefined;

    const client = this.#newClient(server, viaProxy);
    const [name, , shape] = methods.listServers;
    return new Promise((resolve) => {
      const call = client.makeUnaryRequest(
        `/${serviceName}/${name}`,
        () => Buffer.alloc(0),
        (bytes) => read(shape, bytes),
        {},
        (_, response) => resolve(response?.storeId),
      );
      signal.addEventListener('abort', () => {
        call.cancel();
        client.close();
      });
    });
  }

  #connection(server: string): Connection {
    const known = this.#connections.get(server);
    if (known !== undefined) return known;
    const create = (viaProxy: boolean, reads: GrpcReads): Client => this.#newClient(server, viaProxy, reads);
    const connection = new Connection({ server, clock: this.#clock, route: this.#route, create });
    this.#connections.set(server, connection);
    return connection;
  }

  #newClient(server: string, viaProxy: boolean, reads?: GrpcReads): Client {
    const { credentials, options: more } = this.#securityOf(server);
    return new Client(server, reads?.through(credentials) ?? credentials, { ...options(viaProxy), ...more });
  }
}

/** The status codes of requests that this side has ended. */
const ownEnds = [status.CANCELLED, status.DEADLINE_EXCEEDED];

function options(viaProxy: boolean) {
  return {
    // Otherwise, a new client would use the old connection.
    'grpc.use_local_subchannel_pool': 1,
    'grpc.enable_http_proxy': viaProxy ? 1 : 0,
    // A failed connection of a stream is detected within 8 s.
    'grpc.keepalive_time_ms': 5_000,
    'grpc.keepalive_timeout_ms': 3_000,
  };
}

function read<Response>(shape: Shape<Response>, bytes: Buffer): Response {
  const response = decodeShape(shape, bytes);
  if (response === undefined) throw new Error('the response is not valid');
  return response;
}

/** The server is silent or does not lead, whatever the request was. */
function concernsAll({ outcome, leader }: Setback): boolean {
  return outcome !== 'refused' || leader !== undefined;
}

function unreached(server: string, problem: string): Setback {
  return { type: 'setback', outcome: 'unreached', problem: `${server}: ${problem}` };
}

function metadataOf(token: string | undefined, storeId: string | undefined, visitor?: ChatVisitor): Metadata {
  const metadata = new Metadata();
  if (token !== undefined) metadata.set('authorization', `Bearer ${token}`);
  if (storeId !== undefined) metadata.set(trailers.store, storeId);
  if (visitor !== undefined) metadata.set(visitorHeader, `${visitor.address} ${visitor.proof ?? ''}`.trim());
  return metadata;
}

interface ConnectionOptions {
  /** `host:port` */
  readonly server: string;
  readonly clock: Clock;
  readonly route: ProxyRoute;
  /** Creates a gRPC client, which is not connected yet. */
  readonly create: (viaProxy: boolean, reads: GrpcReads) => Client;
}

/**
 * The gRPC client of one server. It is replaced when it has lost its connection or when the server is silent. gRPC
 * itself has no timeout for a connection, waits longer after each attempt, and does not look up host names again.
 */
class Connection {
  readonly window: SendWindow;
  readonly reads = new GrpcReads();
  readonly #options: ConnectionOptions;
  #client: Client | undefined;
  #opening: Promise<Client | string> | undefined;
  /** Whether the last attempt to connect failed. */
  #isDoubtful = false;
  /** Since when requests wait without a message from the server. */
  #silentSince: number | undefined;

  constructor(options: ConnectionOptions) {
    this.#options = options;
    this.window = new SendWindow(options.clock);
  }

  /** Returns a connected client for a new request, or why there is none. */
  async client(): Promise<Client | string> {
    const ready = this.#ready();
    const client =
      ready ?? (await (this.#opening ??= detached(() => this.#open()).finally(() => (this.#opening = undefined))));
    this.#silentSince ??= this.#options.clock.now();
    return client;
  }

  /** The server has sent a response, or a part of one. */
  heard(): void {
    this.#silentSince = undefined;
  }

  /** This client has lost its connection. Its requests may still get responses. */
  drop(client: Client): void {
    client.close();
    if (this.#client === client) this.#client = undefined;
  }

  close(): void {
    this.window.turnAway(unreached(this.#options.server, 'the connection was closed'));
    this.#client?.close();
    this.#client = undefined;
  }

  #ready(): Client | undefined {
    const client = this.#client;
    if (client === undefined) return undefined;
    const isSilent = this.#options.clock.now() - (this.#silentSince ?? Infinity) > failoverDefaults.silentMs;
    if (!isSilent && client.getChannel().getConnectivityState(false) === connectivityState.READY) return client;
    this.drop(client);
    return undefined;
  }

  async #open(): Promise<Client | string> {
    const { server, create, route } = this.#options;
    const { connectMs } = failoverDefaults;
    this.#silentSince = undefined;
    const viaProxy = route.isProxied(server);
    // gRPC has no timeout for a connection that the server does not accept. So a test connection is opened first.
    const problem = this.#isDoubtful && !viaProxy ? await tryConnection(server, connectMs) : undefined;
    if (problem !== undefined) {
      route.failed(server);
      return problem;
    }
    const client = create(viaProxy, this.reads);
    const outcome = await connected(client, connectMs);
    this.#isDoubtful = outcome !== 'connected';
    if (outcome === 'connected') route.worked(viaProxy);
    else route.failed(server);
    if (outcome === 'silent') {
      client.close();
      return `no connection within ${connectMs} ms`;
    }
    // If the client fails, the request returns the reason.
    this.#client = client;
    return client;
  }
}

function connected(client: Client, timeoutMs: number): Promise<'connected' | 'failed' | 'silent'> {
  const channel = client.getChannel();
  const deadline = Date.now() + timeoutMs; // gRPC deadlines are wall-clock times
  return new Promise((resolve) => {
    const onState = (state: connectivityState): void => {
      if (state === connectivityState.READY) resolve('connected');
      else if (state === connectivityState.TRANSIENT_FAILURE || state === connectivityState.SHUTDOWN) resolve('failed');
      else {
        channel.watchConnectivityState(state, deadline, (late) =>
          late === undefined ? onState(channel.getConnectivityState(false)) : resolve('silent'),
        );
      }
    };
    onState(channel.getConnectivityState(true));
  });
}

/** Undefined: the server accepts connections. Otherwise the problem. */
function tryConnection(server: string, timeoutMs: number): Promise<string | undefined> {
  const { host, port } = parseAddress(server);
  return new Promise((resolve) => {
    const socket = connect({ host, port });
    const end = (problem?: string): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(problem);
    };
    const timer = setTimeout(() => end(`no connection within ${timeoutMs} ms`), timeoutMs);
    socket.once('connect', () => end());
    socket.once('error', (cause) => end(cause.message || (cause as NodeJS.ErrnoException).code || 'no connection'));
  });
}

/** Whether the server has sent this error. Otherwise, the connection has failed. */
function isFromServer(error: ServiceError): boolean {
  return textOf(error, trailers.code) !== undefined;
}

/** Converts a gRPC error: into a setback if another server may succeed, otherwise into an error for the caller. */
export function setbackOrError(error: ServiceError, server: string): Setback | GrpError {
  const code = textOf(error, trailers.code);
  const problem = `${server}: ${error.details.replaceAll(/\s+/g, ' ').trim()}`;
  const retryAfterMs = textOf(error, trailers.retryAfterMs);
  if (code === undefined && isLostConnection(error)) {
    // Errors of OpenSSL and Node.js about certificates always contain one of these words.
    const isLasting = /certificate|altnames|SSL routines/i.test(problem);
    return { type: 'setback', outcome: 'unknown', problem, isLasting };
  }
  if (code === 'CHAT_OTHER_STORE') return { type: 'setback', outcome: 'unreached', problem: otherStoreProblem(server) };
  if (error.code === status.UNIMPLEMENTED) {
    return { type: 'setback', outcome: 'refused', problem: `${server} has an older release that does not know this` };
  }
  if (retryable.includes(error.code)) {
    const noQuorum = noQuorumCodes.includes(code ?? '');
    const isCause = code === 'CHAT_UPGRADE_NEEDED';
    return { type: 'setback', outcome: 'refused', problem, leader: textOf(error, trailers.leader), noQuorum, isCause };
  }
  if (code === 'CHAT_BUSY' || retryAfterMs !== undefined) {
    const pauseMs = Math.min(Number(retryAfterMs ?? 1_000) || 1_000, 10_000);
    return { type: 'setback', outcome: 'refused', problem, retryAfterMs: pauseMs };
  }
  const known = knownError(code ?? '');
  return new GrpError({
    code: code ?? 'CHAT_INTERNAL',
    kind: known?.kind ?? kindOfStatus[error.code] ?? 'failure',
    message: error.details,
    hint: specialHint(code ?? '', error.details) ?? known?.hint,
  });
}

function textOf(error: ServiceError, trailer: string): string | undefined {
  const [value] = error.metadata?.get(trailer) ?? [];
  return value === undefined ? undefined : String(value);
}

const retryable = [status.UNAVAILABLE, status.DEADLINE_EXCEEDED, status.CANCELLED, status.ABORTED, status.UNKNOWN];

/**
 * Whether the server has reset the stream or the connection, for example because it ends many requests after a pause.
 */
function isLostConnection({ code, details }: ServiceError): boolean {
  return retryable.includes(code) || /^(?:Received RST_STREAM|Bandwidth exhausted)/.test(details);
}

/** Codes of a running server without a majority. */
const noQuorumCodes = ['RAFT_NO_LEADER', 'CHAT_RECOVERING'];

const kindOfStatus: Readonly<Partial<Record<status, ErrorKind>>> = {
  [status.INVALID_ARGUMENT]: 'usage',
  [status.NOT_FOUND]: 'not-found',
  [status.PERMISSION_DENIED]: 'denied',
  [status.UNAUTHENTICATED]: 'denied',
  [status.ALREADY_EXISTS]: 'conflict',
};

/**
 * Decides whether connections use the proxy in `http_proxy`. A proxy often cannot reach the chat's servers, so the
 * client first connects directly. Then it keeps the first way that works. gRPC itself observes `no_proxy`.
 */
class ProxyRoute {
  readonly #hasProxy = ['grpc_proxy', 'https_proxy', 'http_proxy'].some((name) => (process.env[name] ?? '') !== '');
  #viaProxy: boolean | undefined;
  /** Servers that could not be reached directly. */
  readonly #unreached = new Set<string>();

  isProxied(server: string): boolean {
    if (!this.#hasProxy || bypassesProxy(parseAddress(server).host)) return false;
    return this.#viaProxy ?? this.#unreached.has(server);
  }

  worked(viaProxy: boolean): void {
    this.#viaProxy ??= viaProxy;
  }

  /** An attempt has failed. If no connection has worked yet, the next attempt uses the other way. */
  failed(server: string): void {
    if (!this.#hasProxy || this.#viaProxy !== undefined) return;
    if (!this.#unreached.delete(server)) this.#unreached.add(server);
  }
}
