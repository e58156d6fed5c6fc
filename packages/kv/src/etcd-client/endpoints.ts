// Manages the gRPC connections of `EtcdBackend` to the servers ("endpoints") of an etcd cluster, including TLS, login
// and failover.
//
// `ask` runs a request through `callServers` from @grp/core, which chooses the servers to try. Each attempt waits for a
// connection, logs in if a user is configured, and only then sends the request. The order matters because etcd cannot
// deduplicate writes: a write may be retried only if it is known not to have been executed. A "repeatable" request,
// such as a read, is also retried after an unknown outcome, and is sent to a second server if the first is slow.
// If a server fails, the attempt returns a `Setback`, which says whether the request may have been executed. If etcd
// refuses the request itself, another server would not help, so the attempt throws.
//
// Unlike other requests, watches and lease renewals travel on long-lived gRPC streams (`Watches` and `Renewals`).
//
// A frozen server keeps its TCP connections open. So a server is pinged when a request is slow, and periodically while
// it has watches. If the ping times out, the connection is replaced.
import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import type { GrpError, Clock, Millis, OpenOptions, Random } from '@grp/core';
import {
  parseAddress,
  callServers,
  causeText,
  failoverDefaults,
  FailoverServers,
  isSetback,
  sleep,
  tryParseAddress,
  type FailoverAttempt,
  type Setback,
  anySignal,
  sharedAbortController,
  bypassesProxy,
  detached,
  Stalls,
  type Stall,
  FailoverLog,
  GrpcReads,
  create,
  encodeShape,
  requireEncryption,
} from '@grp/core/internal';
import { Client, connectivityState, credentials, Metadata, status, type ServiceError } from '@grpc/grpc-js';
import type { ReadOptions } from '../backend.ts';
import { kvError } from '../errors.ts';
import { AuthenticateRequest, AuthenticateResponse, MemberListResponse, StatusResponse } from '../etcd/messages.ts';
import { RangeRequest } from '../messages.ts';
import { Renewals } from './renewals.ts';
import { decodeResponse, decodeHeader, isDenial, classifyFailure, tokenOutdated, type Stream } from './responses.ts';
import { Watches } from './watches.ts';

/** The certificates and the private key for TLS. Each is the content of a PEM file, not its path. */
export interface EtcdClientTls {
  /** The CA that has signed the servers' certificates (default: those that Node.js trusts). */
  readonly ca?: string | Uint8Array | undefined;
  /** This client's certificate, for mutual TLS. Requires `key`. */
  readonly cert?: string | Uint8Array | undefined;
  /** The private key of `cert`. */
  readonly key?: string | Uint8Array | undefined;
}

/** The options of `connectEtcd`. */
export interface EtcdClientOptions extends OpenOptions {
  /** The servers' client addresses, each as `host:port` or a URL. The client does not discover other servers. */
  readonly endpoints: readonly string[];
  /** True to use TLS, or the certificates to use for it (default: true if an endpoint begins with `https://`). */
  readonly tls?: boolean | EtcdClientTls | undefined;
  /** The user to log in as. Requires `password`. */
  readonly user?: string | undefined;
  /** The password of `user`. It is sent to other hosts only with TLS. */
  readonly password?: string | undefined;
  /** Allows sending the password to other hosts without TLS (default: the variable `GRP_INSECURE`). */
  readonly insecure?: boolean | undefined;
  /** The timeout of a request, including all its retries (default 10 s). */
  readonly timeoutMs?: number | undefined;
  readonly clock?: Clock;
  readonly random?: Random;
}

/** One request of etcd's API. */
export interface EtcdCall {
  /** The gRPC service and method, such as `KV/Put`. */
  readonly method: string;
  readonly request: Uint8Array;
  /** Whether it is safe to execute the request twice. If not, it is retried only if no server can have executed it. */
  readonly isRepeatable: boolean;
  /** Whether a server without a leader should refuse the request (default true). */
  readonly needsLeader?: boolean;
  /** Called repeatedly while a long response is arriving. */
  readonly onProgress?: (() => void) | undefined;
}

/** One server, and this client's connection to it. */
interface Endpoint {
  readonly address: string;
  /** Creates a gRPC client with a new connection. */
  readonly connect: () => Client;
  client: Client;
  /** Observes the socket, to report progress while a response is arriving. */
  readonly reads: GrpcReads;
  readonly clock: Clock;
  /** The current or pending login. It resolves with undefined if etcd has authentication turned off. */
  token: Promise<string | undefined> | undefined;
  /** The open streams and repeatable calls. They are cancelled when the connection is closed or replaced. */
  readonly repeatable: Set<{ cancel(): void }>;
  /** Sends the lease renewals for this server over a stream. */
  readonly renewals: Renewals;
  /** The watch stream, and the token with which it was opened. A stream cannot change its token. */
  watches: { readonly stream: Watches; readonly token: string | undefined } | undefined;
  /** The `#checkConnection` in progress, if any. */
  check: Promise<void> | undefined;
}

const timeoutMsDefault: Millis = 10_000;
/**
 * A server that has not responded after this long is suspected of being down, and a repeatable request is also sent to
 * another server ("hedging"). A read or write normally takes a few milliseconds, and a leader election about a second.
 */
const hedgeMs: Millis = 1_000;
/** The timeout of the ping with which `#connect` waits for a connection. */
const connectMs: Millis = 2_000;
/** The pause between pings to a server that has watches, and also the timeout of a ping in `#checkConnection`. */
const probeMs: Millis = 2_500;
const channelOptions = {
  // -1 means no limit.
  'grpc.max_receive_message_length': -1,
  // With the default backoff, it could take two minutes to reconnect to a server that has come back.
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1_000,
  // Do not share connections between gRPC clients, so that a new client really gets a new connection.
  'grpc.use_local_subchannel_pool': 1,
  // grpc-js cannot know which requests are safe to retry.
  'grpc.enable_retries': 0,
  // etcd closes a connection that pings more often than every 5 s, or while it has no call.
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 10_000,
  'grpc.keepalive_permit_without_calls': 0,
};
/** The method that renews leases. It is a streaming method, so its calls go through `Renewals`. */
export const keepAliveMethod = 'Lease/LeaseKeepAlive';

/** The serializer and deserializer for grpc-js. Messages are encoded and decoded elsewhere. */
const identity = <Bytes>(bytes: Bytes): Bytes => bytes;

/** The servers of one etcd cluster. */
export class Endpoints {
  readonly #endpoints = new Map<string, Endpoint>();
  /** Determines the order in which the servers are tried. It usually starts with the last server that worked. */
  readonly #servers: FailoverServers;
  readonly #failovers: FailoverLog;
  /** Warns if requests wait for a long time. */
  readonly #stalls: Stalls;
  readonly #options: EtcdClientOptions & { readonly clock: Clock; readonly random: Random };
  readonly #closeController = sharedAbortController();

  /** @throws GrpError KV_OPTION_INVALID */
  constructor(options: EtcdClientOptions & { readonly clock: Clock; readonly random: Random }) {
    const { endpoints, user, password, random, clock, logger } = options;
    this.#options = options;
    this.#failovers = new FailoverLog(logger, clock, 'kv');
    this.#stalls = new Stalls(clock, logger, 'kv.stalled');
    if (!Array.isArray(endpoints) || endpoints.length === 0) {
      throw invalidOption('endpoints', 'it must be a list of addresses');
    }
    if ((user === undefined) !== (password === undefined)) {
      throw invalidOption('user', 'give a user and a password, or neither');
    }
    const addresses = [...new Set(options.endpoints.map(parseEndpoint))];
    for (const address of addresses) {
      const reads = new GrpcReads();
      const connect = createClientFactory(address, options, reads);
      const endpoint: Endpoint = {
        address,
        connect,
        reads,
        clock,
        client: detached(connect),
        token: undefined,
        repeatable: new Set(),
        renewals: new Renewals(clock, (metadata) => openStream(endpoint, keepAliveMethod, metadata)),
        watches: undefined,
        check: undefined,
      };
      this.#endpoints.set(address, endpoint);
    }
    this.#servers = new FailoverServers({ servers: addresses, random });
  }

  get addresses(): readonly string[] {
    return [...this.#endpoints.keys()];
  }

  get closed(): AbortSignal {
    return this.#closeController.signal;
  }

  /**
   * Sends a request, with failover, and returns the first response.
   * @throws GrpError KV_UNAVAILABLE, or the error with which etcd refuses the request
   */
  ask(call: EtcdCall, options: ReadOptions = {}): Promise<Buffer> {
    return this.#failOver(
      (server, signal, onProgress) => this.askOne(server, { ...call, onProgress }, signal),
      call.isRepeatable,
      options,
    );
  }

  /**
   * Makes one attempt at one server. Returns the response, or a `Setback` if the server has failed.
   * @throws GrpError if etcd refuses the request
   */
  async askOne(server: string, call: EtcdCall, signal: AbortSignal): Promise<Buffer | Setback> {
    const endpoint = this.#endpoints.get(server) as Endpoint;
    const { clock } = this.#options;
    const cancel = clock.wakeAt(clock.now() + hedgeMs, () => {
      // A write cannot be retried elsewhere, so it waits at a frozen server until it times out. Mark the server as
      // failed now, so that the next request starts at a different one.
      this.#servers.failed(server);
      void this.#checkConnection(endpoint);
    });
    try {
      return await this.#send(endpoint, call, signal);
    } finally {
      cancel();
    }
  }

  /**
   * Finds a server for a watch by making a linearizable read. Retries without a timeout until a server responds.
   * @param key the key to read, which the user must have permission for
   * @returns that server's watch stream, and the response header of the read
   */
  async watches(key: Uint8Array, signal: AbortSignal): Promise<readonly [Watches, ReturnType<typeof decodeHeader>]> {
    const attempt = async (server: string, attemptSignal: AbortSignal) => {
      const response = await this.askOne(server, revisionCall(key), attemptSignal);
      return Buffer.isBuffer(response) ? ([server, response] as const) : response;
    };
    const [server, response] = await this.#failOver(attempt, /* isRepeatable */ true, { signal, timeoutMs: Infinity });
    const endpoint = this.#endpoints.get(server) as Endpoint;
    const token = await detached(() => this.#login(endpoint));
    signal.throwIfAborted();

    // etcd checks the stream's token for each new watch, so a stream with an outdated token has to be replaced. Its
    // watches then reconnect to the new stream.
    if (endpoint.watches?.token !== token) endpoint.watches?.stream.end();
    if (endpoint.watches === undefined || endpoint.watches.stream.ended.aborted) {
      endpoint.watches = { token, stream: detached(() => this.#openWatches(endpoint, token)) };
    }
    return [endpoint.watches.stream, decodeHeader(response)];
  }

  close(): void {
    this.#closeController.abort(kvError('KV_CLOSED'));
    for (const endpoint of this.#endpoints.values()) disconnect(endpoint);
  }

  /** Connects, logs in and sends the request. If etcd rejects the token, logs in again and retries once. */
  async #send(endpoint: Endpoint, call: EtcdCall, signal: AbortSignal): Promise<Buffer | Setback> {
    for (let retries = 0; ; retries++) {
      let isSent = false;
      let token: Endpoint['token'];
      try {
        await this.#connect(endpoint);
        token = this.#login(endpoint);
        const metadata = metadataOf(await token, call.needsLeader);
        signal.throwIfAborted();
        isSent = true;
        if (call.method === keepAliveMethod) return await endpoint.renewals.renew(call.request, metadata, signal);
        return await send(endpoint, call, metadata, signal);
      } catch (cause) {
        const { details = '' } = (cause ?? {}) as Partial<ServiceError>;
        const needsNewLogin = token !== undefined && isSent && retries === 0 && tokenOutdated.test(details);
        if (!needsNewLogin) return classifyFailure(endpoint.address, cause, isSent);
        // A concurrent request may already have started a new login.
        if (endpoint.token === token) endpoint.token = undefined;
      }
    }
  }

  /**
   * Opens a watch stream, and pings its server for as long as the stream lasts.
   *
   * A watch without events needs to learn how far the store has advanced, so that it can resume from a recent revision.
   * For that, the stream reads the store's revision, and sends "progress requests", which etcd answers with the
   * revision up to which it has sent all events. `supportsProgress` says whether those answers can be trusted.
   */
  #openWatches(endpoint: Endpoint, token: string | undefined): Watches {
    const { clock } = this.#options;
    const ask = async (call: EtcdCall, signal: AbortSignal): Promise<Buffer | undefined> => {
      // Ignore a refusal. It only means that the watches do not learn of the store's progress.
      const response = await this.#send(endpoint, call, signal).catch(() => undefined);
      return Buffer.isBuffer(response) ? response : undefined;
    };
    const watches = new Watches(openStream(endpoint, 'Watch/Watch', metadataOf(token)), {
      clock,
      async revision(key, signal) {
        const response = await ask(revisionCall(key), signal);
        return response && Number(decodeHeader(response).revision);
      },
      supportsProgress: async (signal) => {
        const emptyCall = { request: new Uint8Array(0), isRepeatable: true };
        const isExact = await this.#send(endpoint, { ...emptyCall, method: 'Maintenance/Status' }, signal).then(
          (response) => Buffer.isBuffer(response) && hasExactProgress(decodeResponse(StatusResponse, response).version),
          isDenial, // a version that denies status requests is new enough to have exact progress
        );
        if (!isExact) return false;
        // etcd's proxy does not support progress requests. It is recognized by listing itself as a member with id 0.
        const list = await ask({ ...emptyCall, method: 'Cluster/MemberList' }, signal);
        return list !== undefined && decodeResponse(MemberListResponse, list).members.some(({ ID }) => ID !== 0n);
      },
    });

    // To a watch, a frozen server looks the same as a store without changes, so ping the server regularly.
    const probe = async (): Promise<void> => {
      await sleep(clock, probeMs, watches.ended);
      while (!watches.ended.aborted) {
        await this.#checkConnection(endpoint);
        await sleep(clock, probeMs, watches.ended);
      }
    };
    void probe();
    return watches;
  }

  /** Runs `attempt` through `callServers`, logs failovers, and warns if the call stalls. */
  async #failOver<Result>(
    attempt: FailoverAttempt<Result>,
    isRepeatable: boolean,
    { signal, timeoutMs = this.#options.timeoutMs ?? timeoutMsDefault }: ReadOptions,
  ): Promise<Result> {
    const { clock, random } = this.#options;
    let setback: Setback | undefined;
    const logged: FailoverAttempt<Result> = async (server, attemptSignal, onProgress) => {
      // The connection, login and streams outlive this call, so they must not inherit the caller's async context.
      const outcome = await detached(() => attempt(server, attemptSignal, onProgress));
      if (attemptSignal.aborted) return outcome;
      if (isSetback(outcome)) {
        setback = outcome;
        this.#failovers.retry(server, outcome.problem);
      } else this.#failovers.succeeded(server);
      return outcome;
    };
    const call = callServers<Result>(logged, {
      ...failoverDefaults,
      hedgeMs,
      servers: this.#servers,
      random,
      clock,
      isRepeatable,
      timeoutMs,
      signal: signal === undefined ? this.#closeController.signal : anySignal([signal, this.#closeController.signal]),
      errorOf: ({ problem }) => kvError('KV_UNAVAILABLE', { context: { problem } }),
      onSlow: this.#failovers.slow,
    });
    return this.#stalls.during(call, (): Stall => ({
      what: 'A request to etcd',
      waitsFor: `a response from ${this.addresses.join(', ')}${setback === undefined ? '' : `: ${setback.problem}`}`,
    }));
  }

  /**
   * Waits until the endpoint is connected. A failure here is known to precede the request, so even a write can be
   * retried.
   * @throws Error with the reason why there is no connection
   */
  async #connect({ client, address }: Endpoint): Promise<void> {
    if (client.getChannel().getConnectivityState(/* tryToConnect */ true) === connectivityState.READY) return;
    // Unlike `waitForReady`, a ping fails as soon as connecting fails, and gives the reason. Any response from the
    // server proves that it is connected, even an error.
    const { code, details } = await ping(client, connectMs);
    if (code !== status.UNAVAILABLE && code !== status.DEADLINE_EXCEEDED) return;
    const target = client.getChannel().getTarget();
    if (target.endsWith(address)) throw new Error(details);
    // The channel leads to a different address, so grpc-js is using a web proxy.
    const proxy = target.replace(/^dns:\/*/, '');
    throw new Error(
      `the web proxy ${proxy} of https_proxy or http_proxy gives no connection; add the host to no_proxy`,
    );
  }

  /** Returns the auth token, or undefined if none is needed. Requests share a login, and a failed one is not cached. */
  #login(endpoint: Endpoint): Promise<string | undefined> {
    const { user: name, password = '' } = this.#options;
    if (name === undefined) return Promise.resolve(undefined);
    const request = encodeShape(AuthenticateRequest, create(AuthenticateRequest, { name, password }));
    const call = { method: 'Auth/Authenticate', request, isRepeatable: true };
    endpoint.token ??= send(endpoint, call, metadataOf(undefined), AbortSignal.timeout(timeoutMsDefault)).then(
      (response) => decodeResponse(AuthenticateResponse, response).token,
      (cause: ServiceError) => {
        // Applications are often given their credentials before the operator turns authentication on.
        if (causeText(cause).includes('authentication is not enabled')) return undefined;
        endpoint.token = undefined;
        throw cause;
      },
    );
    return endpoint.token;
  }

  /**
   * Pings the server, and replaces the connection if the ping times out. The server may be frozen, or a load balancer
   * may have dropped the connection. Concurrent callers share one ping.
   */
  #checkConnection(endpoint: Endpoint): Promise<void> {
    const check = async (): Promise<void> => {
      const { code } = await ping(endpoint.client, probeMs);
      endpoint.check = undefined;
      if (code !== status.DEADLINE_EXCEEDED || this.closed.aborted) return;
      this.#servers.failed(endpoint.address);
      disconnect(endpoint);
      endpoint.client = endpoint.connect();
    };
    return this.closed.aborted ? Promise.resolve() : (endpoint.check ??= check());
  }
}

/**
 * Closes the connection, and cancels its streams and repeatable calls so that they can be retried. Writes in flight
 * stay open, because they cannot be retried and a frozen server may still respond to them.
 */
function disconnect({ client, repeatable }: Endpoint): void {
  for (const call of repeatable) call.cancel();
  client.close();
}

/**
 * A cheap linearizable read. It shows that the server works, causes a new login if the token has expired, and returns
 * the cluster's current revision.
 */
function revisionCall(key: Uint8Array): EtcdCall {
  const request = encodeShape(RangeRequest, create(RangeRequest, { key, countOnly: true }));
  return { method: 'KV/Range', request, isRepeatable: true };
}

/**
 * Whether this etcd version answers a progress request only after it has sent all events up to the revision in its
 * answer. That holds from 3.4.31, 3.5.13 and 3.6 on. Trusting an earlier version could make a watch skip events.
 */
function hasExactProgress(version: string): boolean {
  const [major = 0, minor = 0, patch = 0] = version.split('.').map((part) => Number.parseInt(part, 10));
  return major > 3 || minor > 5 || patch >= (minor === 5 ? 13 : minor === 4 ? 31 : Infinity);
}

function openStream({ client, repeatable }: Endpoint, method: string, metadata: Metadata): Stream {
  const stream: Stream = client.makeBidiStreamRequest(
    `/etcdserverpb.${method}`,
    (bytes) => Buffer.from(bytes),
    identity,
    metadata,
  );
  stream.on('status', () => repeatable.delete(stream));
  repeatable.add(stream);
  return stream;
}

/** Sends a gRPC health check, which needs neither a login nor a leader, and resolves with its status. */
function ping(client: Client, timeoutMs: Millis): Promise<{ readonly code: status; readonly details: string }> {
  return new Promise((resolve) => {
    const options = { deadline: Date.now() + timeoutMs };
    client.makeUnaryRequest('/grpc.health.v1.Health/Check', identity, identity, Buffer.alloc(0), options, (error) =>
      resolve(error ?? { code: status.OK, details: '' }),
    );
  });
}

/** Makes one unary gRPC call. Aborting `signal` cancels it. */
function send(
  { client, repeatable, reads, clock }: Endpoint,
  { method, request, isRepeatable, onProgress }: EtcdCall,
  metadata: Metadata,
  signal: AbortSignal,
): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const cancel = (): void => sent.cancel();
    const path = `/etcdserverpb.${method}`;
    const sent = client.makeUnaryRequest<Buffer, Buffer>(
      path,
      identity,
      identity,
      Buffer.from(request),
      metadata,
      (error, response) => {
        signal.removeEventListener('abort', cancel);
        repeatable.delete(sent);
        if (error === null) resolve(response ?? Buffer.alloc(0));
        else reject(error);
      },
    );
    if (onProgress !== undefined) reads.watch(sent, clock, onProgress);
    if (isRepeatable) repeatable.add(sent);
    signal.addEventListener('abort', cancel, { once: true });
  });
}

function metadataOf(token: string | undefined, needsLeader = true): Metadata {
  const metadata = new Metadata();
  if (token !== undefined) metadata.set('token', token);
  if (needsLeader) metadata.set('hasleader', 'true');
  return metadata;
}

/**
 * Returns the `host:port` of an endpoint.
 * @throws GrpError KV_OPTION_INVALID
 */
function parseEndpoint(endpoint: string): string {
  const address = endpoint.trim().replace(/^https?:\/\/|\/$/g, '');
  if (tryParseAddress(address) !== undefined) return address;
  // The error does not quote the endpoint, because a URL may contain a password.
  throw invalidOption('endpoints', 'each must be host:port, http://host:port or https://host:port');
}

/**
 * Validates the TLS options, and returns a function that creates a gRPC client for `address`.
 * @throws GrpError KV_OPTION_INVALID
 */
function createClientFactory(
  address: string,
  { endpoints, tls: tlsOption, password, insecure }: EtcdClientOptions,
  reads: GrpcReads,
): () => Client {
  const anyUsesScheme = (scheme: string): boolean => endpoints.some((endpoint) => endpoint.trim().startsWith(scheme));
  const tls = tlsOption ?? anyUsesScheme('https://');
  if (anyUsesScheme(tls === false ? 'https://' : 'http://')) {
    throw invalidOption('tls', 'all endpoints must use TLS, or none');
  }
  if (tls === false && password !== undefined) {
    const hint = 'Use https:// endpoints, with tls: { ca }. On a network that you trust, pass insecure: true.';
    requireEncryption({ address, secret: 'password', insecure, hint });
  }

  const { host } = parseAddress(address);
  const options = { ...channelOptions, 'grpc.enable_http_proxy': bypassesProxy(host) ? 0 : 1 };
  if (tls === false) return () => new Client(`dns:${address}`, reads.through(credentials.createInsecure()), options);

  const { ca, cert, key } = tls === true ? {} : tls;
  if ((cert === undefined) !== (key === undefined)) throw invalidOption('tls', 'give cert and key, or neither');
  const pem = (name: string, content: string | Uint8Array | undefined): Buffer | null => {
    const bytes = content === undefined ? null : Buffer.from(content);
    if (bytes?.includes('-----BEGIN') === false) {
      throw invalidOption('tls', `${name} must be the content of a PEM file, as in readFileSync('${name}.pem')`);
    }
    return bytes;
  };
  const secured = credentials.createSsl(pem('ca', ca), pem('key', key), pem('cert', cert), {
    checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate),
  });
  // grpc-js would send an IP address as the server name (SNI), which TLS forbids, so send a placeholder instead.
  // `checkServerIdentity`, above, still checks the certificate against the real address.
  const unnamed = isIP(host) !== 0 && { 'grpc.ssl_target_name_override': 'unnamed.invalid' };
  return () => new Client(`dns:${address}`, reads.through(secured), { ...options, ...unnamed });
}

function invalidOption(option: string, problem: string): GrpError {
  return kvError('KV_OPTION_INVALID', { context: { option, problem } });
}
