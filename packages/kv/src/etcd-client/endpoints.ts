// Connections to the servers of an etcd cluster: TLS, login, and which request may be sent again to which server.
import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import {
  parseAddress,
  callServers,
  failoverDefaults,
  FailoverServers,
  GrpError,
  sleep,
  tryParseAddress,
  type Clock,
  type Millis,
  type OpenOptions,
  type Random,
  type Setback,
} from '@grp/core';
import { anySignal } from '@grp/core/compat';
import { create, decodeShape, encodeShape, message, nested, type Shape } from '@grp/core/wire';
import {
  Client,
  connectivityState,
  credentials,
  Metadata,
  status,
  type ClientDuplexStream,
  type ServiceError,
} from '@grpc/grpc-js';
import type { ReadOptions } from '../backend.ts';
import { kvError, type KvErrorCode } from '../errors.ts';
import { AuthenticateRequest, AuthenticateResponse } from '../etcd/messages.ts';
import { ResponseHeader } from '../messages.ts';

/** Certificates and the private key, in PEM. */
export interface EtcdClientTls {
  /** The CA that has signed the servers' certificates (default: those that Node.js trusts). */
  readonly ca?: string | Uint8Array | undefined;
  /** The certificate of this client, for mTLS. It needs `key`. */
  readonly cert?: string | Uint8Array | undefined;
  readonly key?: string | Uint8Array | undefined;
}

/** Which servers of etcd to ask, and how. */
export interface EtcdClientOptions extends OpenOptions {
  /** Their addresses for clients, as `host:port` or URL. Only these are asked. */
  readonly endpoints: readonly string[];
  /** True for TLS, or the certificates for it (default: true if a URL begins with `https`). */
  readonly tls?: boolean | EtcdClientTls | undefined;
  /** The user to log in as. It needs `password`. */
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  /** For all attempts of one request (default 10 s). */
  readonly timeoutMs?: number | undefined;
  readonly clock?: Clock;
  readonly random?: Random;
}

/** One request of etcd's API. */
export interface EtcdCall {
  /** Such as `KV/Put`. */
  readonly method: string;
  readonly request: Uint8Array;
  /** Whether it may take effect twice. etcd has no request ids, so a write is sent again only if no server has got it. */
  readonly isRepeatable: boolean;
  /** False: a server without a leader answers, too. */
  readonly needsLeader?: boolean;
}

type Stream = ClientDuplexStream<Uint8Array, Buffer>;

interface Endpoint {
  readonly client: Client;
  token: Promise<string | undefined> | undefined;
  /** The open watches, which end when the server is silent. */
  readonly streams: Set<Stream>;
  isProbed: boolean;
}

const timeoutMsDefault: Millis = 10_000;
/** A read or a write takes some milliseconds, a change of leaders about a second. */
const hedgeMs: Millis = 1_000;
const connectMs: Millis = 2_000;
/** A server with watches is asked this often whether it works, and gets this long to answer. */
const probeMs: Millis = 2_500;
const channelOptions = {
  'grpc.max_receive_message_length': -1,
  // The defaults wait up to two minutes for a server that has returned.
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1_000,
  'grpc.use_local_subchannel_pool': 1,
  'grpc.enable_retries': 0,
};

/** The errors of this package that mean the same as those of etcd, by a part of etcd's text. */
const codes: readonly (readonly [text: RegExp, code: KvErrorCode])[] = [
  [/key is not provided/, 'KV_KEY_INVALID'],
  [/request is too large|message larger than max/, 'KV_REQUEST_TOO_LARGE'],
  [/too many operations/, 'KV_TXN_TOO_LONG'],
  [/duplicate key/, 'KV_KEY_TWICE'],
  [/value is provided/, 'KV_VALUE_GIVEN'],
  [/lease is provided/, 'KV_LEASE_GIVEN'],
  [/key not found/, 'KV_KEY_NOT_FOUND'],
  [/has been compacted/, 'KV_COMPACTED'],
  [/future revision/, 'KV_REVISION_FUTURE'],
  [/database space exceeded/, 'KV_FULL'],
  [/lease not found/, 'KV_LEASE_NOT_FOUND'],
  [/lease already exists/, 'KV_LEASE_EXISTS'],
  [/too large lease TTL/, 'KV_LEASE_TTL_INVALID'],
  [/permission denied|authentication failed|user name is empty|invalid auth token/, 'KV_DENIED'],
];
const fullHint = 'Compact and defragment it, and then run: etcdctl alarm disarm';
/** etcd says these before it proposes a request. */
const notBegun = /^etcdserver: (?:no leader|too many requests|rpc not supported for learner)/;
const tokenOutdated = /invalid auth token|revision of auth store is old|user name is empty/;

const same = <Bytes>(bytes: Bytes): Bytes => bytes;
const Headed = message({ header: nested(1, ResponseHeader) });

/** The header of a response. */
export function headerOf(response: Uint8Array) {
  return decodeResponse(Headed, response).header;
}

/** @throws GrpError KV_UNAVAILABLE */
export function decodeResponse<Value>(shape: Shape<Value>, response: Uint8Array): Value {
  const value = decodeShape(shape, response);
  if (value === undefined) throw kvError('KV_UNAVAILABLE', { context: { problem: 'the answer is not one of etcd' } });
  return value;
}

/** Converts the text with which etcd refuses a request. */
export function refusalOf(details: string): GrpError {
  const [, code = 'KV_REQUEST_INVALID'] = codes.find(([text]) => text.test(details)) ?? [];
  const { kind, hint } = kvError(code, code === 'KV_FULL' ? { hint: fullHint } : {});
  return new GrpError({
    code,
    kind,
    hint,
    message: `etcd refuses the request: ${details.replace('etcdserver: ', '')}.`,
  });
}

/** The servers of one etcd cluster. */
export class Endpoints {
  readonly #endpoints = new Map<string, Endpoint>();
  readonly #servers: FailoverServers;
  readonly #options: EtcdClientOptions & { readonly clock: Clock; readonly random: Random };
  readonly #over = new AbortController();

  /** @throws GrpError KV_OPTION_INVALID */
  constructor(options: EtcdClientOptions & { readonly clock: Clock; readonly random: Random }) {
    const { endpoints, user, password, random } = options;
    this.#options = options;
    if (!Array.isArray(endpoints) || endpoints.length === 0) throw wrong('endpoints', 'it must be a list of addresses');
    if ((user === undefined) !== (password === undefined))
      throw wrong('user', 'give a user and a password, or neither');
    const addresses = [...new Set(options.endpoints.map(addressOf))];
    for (const address of addresses) {
      const client = clientOf(address, options);
      this.#endpoints.set(address, { client, token: undefined, streams: new Set(), isProbed: false });
    }
    this.#servers = new FailoverServers({ servers: addresses, random });
  }

  get addresses(): readonly string[] {
    return [...this.#endpoints.keys()];
  }

  get closed(): AbortSignal {
    return this.#over.signal;
  }

  /** Returns the response of the first server that has one. @throws GrpError KV_UNAVAILABLE, and as etcd refuses it */
  ask(call: EtcdCall, options: ReadOptions = {}): Promise<Buffer> {
    const { clock } = this.#options;
    const attempt = (server: string, signal: AbortSignal): Promise<Buffer | Setback> => {
      const askedAt = clock.now();
      // A write waits at a frozen server until its time is over. The next one must go elsewhere.
      const markIfSlow = (): void => {
        if (clock.now() - askedAt >= hedgeMs) this.#servers.failed(server);
      };
      signal.addEventListener('abort', markIfSlow, { once: true });
      return this.askOne(server, call, signal).finally(() => signal.removeEventListener('abort', markIfSlow));
    };
    return this.#failOver(attempt, call.isRepeatable, options);
  }

  /** @throws GrpError as etcd refuses it */
  async askOne(server: string, call: EtcdCall, signal: AbortSignal): Promise<Buffer | Setback> {
    const endpoint = this.#endpoints.get(server) as Endpoint;
    for (let turn = 0; ; turn++) {
      let isSent = false;
      let token: Endpoint['token'];
      try {
        await this.#connect(endpoint);
        token = this.#login(endpoint);
        const metadata = metadataOf(await token, call.needsLeader);
        signal.throwIfAborted();
        isSent = true;
        return await send(endpoint.client, call, metadata, signal);
      } catch (cause) {
        const { details = '' } = cause as Partial<ServiceError>;
        if (token === undefined || !isSent || turn > 0 || !tokenOutdated.test(details))
          return setbackOf(server, cause, isSent);
        if (endpoint.token === token) endpoint.token = undefined;
      }
    }
  }

  /**
   * Opens a stream of watches at a server that has just answered `probe`. It fails when the server has no leader or is
   * silent. Waits as long as it takes.
   * @returns the stream, and the response to `probe`
   */
  async openWatch(probe: EtcdCall, signal: AbortSignal): Promise<readonly [Stream, Buffer]> {
    const attempt = async (server: string, over: AbortSignal) => {
      const response = await this.askOne(server, probe, over);
      return Buffer.isBuffer(response) ? ([server, response] as const) : response;
    };
    const [server, response] = await this.#failOver(attempt, true, { signal, timeoutMs: Infinity });
    const endpoint = this.#endpoints.get(server) as Endpoint;
    const metadata = metadataOf(await endpoint.token?.catch(() => undefined));
    signal.throwIfAborted();
    const stream: Stream = endpoint.client.makeBidiStreamRequest(
      '/etcdserverpb.Watch/Watch',
      (bytes) => Buffer.from(bytes),
      same,
      metadata,
    );
    stream.on('error', () => {}); // its reader gets the error; after `cancel`, there is none
    stream.on('status', () => endpoint.streams.delete(stream));
    endpoint.streams.add(stream);
    if (!endpoint.isProbed) void this.#probe(server, endpoint);
    return [stream, response];
  }

  close(): void {
    this.#over.abort(kvError('KV_CLOSED'));
    for (const { client, streams } of this.#endpoints.values()) {
      for (const stream of streams) stream.cancel();
      client.close();
    }
  }

  async #failOver<Answer>(
    attempt: (server: string, signal: AbortSignal) => Promise<Answer | Setback>,
    isRepeatable: boolean,
    { signal, timeoutMs = this.#options.timeoutMs ?? timeoutMsDefault }: ReadOptions,
  ): Promise<Answer> {
    const { clock, random } = this.#options;
    return callServers<Answer>(attempt, {
      ...failoverDefaults,
      hedgeMs,
      servers: this.#servers,
      random,
      clock,
      isRepeatable,
      timeoutMs,
      signal: signal === undefined ? this.#over.signal : anySignal([signal, this.#over.signal]),
      errorOf: ({ problem }) => kvError('KV_UNAVAILABLE', { context: { problem } }),
    });
  }

  /** Waits for a connection, so that a failure is known to come before the request was sent. @throws Error why there is none */
  async #connect({ client }: Endpoint): Promise<void> {
    if (client.getChannel().getConnectivityState(true) === connectivityState.READY) return;
    // Unlike `waitForReady`, a request fails at once, and with the reason. Any answer of a server will do.
    const { code, details } = await ping(client, connectMs);
    if (code === status.UNAVAILABLE || code === status.DEADLINE_EXCEEDED) throw new Error(details);
  }

  #login(endpoint: Endpoint): Promise<string | undefined> {
    const { user: name, password = '' } = this.#options;
    if (name === undefined) return Promise.resolve(undefined);
    const request = encodeShape(AuthenticateRequest, create(AuthenticateRequest, { name, password }));
    const call = { method: 'Auth/Authenticate', request, isRepeatable: true };
    endpoint.token ??= send(endpoint.client, call, metadataOf(undefined), AbortSignal.timeout(timeoutMsDefault)).then(
      (response) => decodeResponse(AuthenticateResponse, response).token,
      (cause: ServiceError) => {
        // Programs get their login before an operator turns authentication on.
        if (cause.details.includes('authentication is not enabled')) return undefined;
        endpoint.token = undefined;
        throw cause;
      },
    );
    return endpoint.token;
  }

  /** A frozen server keeps its connections open, and a watch cannot tell that from a time without changes. */
  async #probe(server: string, endpoint: Endpoint): Promise<void> {
    const { signal } = this.#over;
    endpoint.isProbed = true;
    for (;;) {
      await sleep(this.#options.clock, probeMs, signal);
      if (signal.aborted || endpoint.streams.size === 0) break;
      if ((await ping(endpoint.client, probeMs)).code !== status.DEADLINE_EXCEEDED) continue;
      this.#servers.failed(server);
      for (const stream of endpoint.streams) stream.cancel();
    }
    endpoint.isProbed = false;
  }
}

/** A request that needs neither a login nor a leader. */
function ping(client: Client, timeoutMs: Millis): Promise<{ readonly code: status; readonly details: string }> {
  return new Promise((resolve) => {
    const options = { deadline: Date.now() + timeoutMs };
    client.makeUnaryRequest('/grpc.health.v1.Health/Check', same, same, Buffer.alloc(0), options, (error) =>
      resolve(error ?? { code: status.OK, details: '' }),
    );
  });
}

/** Sends one message, and returns the response. For gRPC, a stream of one message is the same as a unary call. */
function send(client: Client, { method, request }: EtcdCall, metadata: Metadata, signal: AbortSignal): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const cancel = (): void => sent.cancel();
    const path = `/etcdserverpb.${method}`;
    const sent = client.makeUnaryRequest<Buffer, Buffer>(
      path,
      same,
      same,
      Buffer.from(request),
      metadata,
      (error, response) => {
        signal.removeEventListener('abort', cancel);
        if (error === null) resolve(response ?? Buffer.alloc(0));
        else reject(error);
      },
    );
    signal.addEventListener('abort', cancel, { once: true });
  });
}

function metadataOf(token: string | undefined, needsLeader = true): Metadata {
  const metadata = new Metadata();
  if (token !== undefined) metadata.set('token', token);
  if (needsLeader) metadata.set('hasleader', 'true');
  return metadata;
}

/** @throws GrpError what no other server would do better */
function setbackOf(server: string, cause: unknown, isSent: boolean): Setback {
  const { code, message: text = '', details = text } = (cause ?? {}) as Partial<ServiceError>;
  const problem = `${details.replace('etcdserver: ', '')} (${server})`;
  if (notBegun.test(details))
    return { type: 'setback', outcome: 'unreached', problem, noQuorum: /no leader/.test(details) };
  const isRefusal = code === status.INVALID_ARGUMENT || codes.some(([known]) => known.test(details));
  if (isRefusal) throw refusalOf(details);
  return {
    type: 'setback',
    outcome: isSent ? 'unknown' : 'unreached',
    problem,
    isLasting: /certificate/i.test(details),
  };
}

/** @throws GrpError KV_OPTION_INVALID */
function addressOf(endpoint: string): string {
  const address = endpoint.trim().replace(/^https?:\/\/|\/$/g, '');
  if (tryParseAddress(address) !== undefined) return address;
  // The text is not repeated, because a URL may contain a password.
  throw wrong('endpoints', 'each must be host:port, http://host:port or https://host:port');
}

/** @throws GrpError KV_OPTION_INVALID */
function clientOf(address: string, { endpoints, tls: given }: EtcdClientOptions): Client {
  const has = (scheme: string): boolean => endpoints.some((endpoint) => endpoint.trim().startsWith(scheme));
  const tls = given ?? has('https://');
  if (has(tls === false ? 'https://' : 'http://')) throw wrong('tls', 'all endpoints must use TLS, or none');
  if (tls === false) return new Client(`dns:${address}`, credentials.createInsecure(), channelOptions);
  const { ca, cert, key } = tls === true ? {} : tls;
  if ((cert === undefined) !== (key === undefined)) throw wrong('tls', 'give cert and key, or neither');
  const pem = (name: string, content: string | Uint8Array | undefined): Buffer | null => {
    const bytes = content === undefined ? null : Buffer.from(content);
    if (bytes?.includes('-----BEGIN') === false) throw wrong('tls', `${name} must be the content of a PEM file`);
    return bytes;
  };
  const { host } = parseAddress(address);
  const secured = credentials.createSsl(pem('ca', ca), pem('key', key), pem('cert', cert), {
    checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate),
  });
  // grpc-js would send an IP address as the server's name, which TLS forbids. The certificate must still have it.
  const unnamed = isIP(host) !== 0 && { 'grpc.ssl_target_name_override': 'unnamed.invalid' };
  return new Client(`dns:${address}`, secured, { ...channelOptions, ...unnamed });
}

function wrong(option: string, problem: string): GrpError {
  return kvError('KV_OPTION_INVALID', { context: { option, problem } });
}
