// Connections to the servers of an etcd cluster: TLS, login, and which request may be sent again to which server.
import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import {
  parseAddress,
  callServers,
  causeText,
  failoverDefaults,
  FailoverServers,
  type GrpError,
  isSetback,
  sleep,
  tryParseAddress,
  type Clock,
  type FailoverAttempt,
  type Millis,
  type OpenOptions,
  type Random,
  type Setback,
} from '@grp/core';
import { anySignal, sharedAbortController } from '@grp/core/compat';
import { bypassesProxy, detached, Stalls, type Stall } from '@grp/core/edge';
import { FailoverLog, GrpcReads } from '@grp/core/internal';
import { create, encodeShape } from '@grp/core/wire';
import { Client, connectivityState, credentials, Metadata, status, type ServiceError } from '@grpc/grpc-js';
import type { ReadOptions } from '../backend.ts';
import { kvError } from '../errors.ts';
import { AuthenticateRequest, AuthenticateResponse, MemberListResponse, StatusResponse } from '../etcd/messages.ts';
import { RangeRequest } from '../messages.ts';
import { Renewals } from './renewals.ts';
import { decodeResponse, decodeHeader, isDenial, classifyFailure, tokenOutdated, type Stream } from './responses.ts';
import { Watches } from './watches.ts';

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
  /** The password of `user`. */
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
  /** False: a server without a leader responds, too. */
  readonly needsLeader?: boolean;
  /** Called while its response arrives. */
  readonly onProgress?: (() => void) | undefined;
}

interface Endpoint {
  readonly address: string;
  /** Makes a client with a connection of its own. */
  readonly connect: () => Client;
  client: Client;
  readonly reads: GrpcReads;
  readonly clock: Clock;
  token: Promise<string | undefined> | undefined;
  /** The open calls that can be made again, and so end when the server is silent. */
  readonly repeatable: Set<{ cancel(): void }>;
  readonly renewals: Renewals;
  /** A stream keeps the token with which it was opened. */
  watches: { readonly stream: Watches; readonly token: string | undefined } | undefined;
  /** Defined while the server is asked whether it works. */
  check: Promise<void> | undefined;
}

const timeoutMsDefault: Millis = 10_000;
/** A read or a write takes some milliseconds, a change of leaders about a second. */
const hedgeMs: Millis = 1_000;
const connectMs: Millis = 2_000;
/** A server with watches is asked this often whether it works. If it does not respond for as long, its connection is replaced. */
const probeMs: Millis = 2_500;
const channelOptions = {
  'grpc.max_receive_message_length': -1,
  // The defaults wait up to two minutes for a server that has returned.
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1_000,
  'grpc.use_local_subchannel_pool': 1,
  'grpc.enable_retries': 0,
  // etcd closes a connection that pings more often than every 5 s, or while it has no call.
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 10_000,
  'grpc.keepalive_permit_without_calls': 0,
};
/** The method for which all leases share a stream. */
export const keepAliveMethod = 'Lease/LeaseKeepAlive';

const same = <Bytes>(bytes: Bytes): Bytes => bytes;

/** The servers of one etcd cluster. */
export class Endpoints {
  readonly #endpoints = new Map<string, Endpoint>();
  readonly #servers: FailoverServers;
  readonly #failovers: FailoverLog;
  readonly #stalls: Stalls;
  readonly #options: EtcdClientOptions & { readonly clock: Clock; readonly random: Random };
  readonly #over = sharedAbortController();

  /** @throws GrpError KV_OPTION_INVALID */
  constructor(options: EtcdClientOptions & { readonly clock: Clock; readonly random: Random }) {
    const { endpoints, user, password, random, clock, logger } = options;
    this.#options = options;
    this.#failovers = new FailoverLog(logger, clock, 'kv');
    this.#stalls = new Stalls(clock, logger, 'kv.stalled');
    if (!Array.isArray(endpoints) || endpoints.length === 0) throw wrong('endpoints', 'it must be a list of addresses');
    if ((user === undefined) !== (password === undefined)) {
      throw wrong('user', 'give a user and a password, or neither');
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
    return this.#over.signal;
  }

  /** Returns the response of the first server that has one. @throws GrpError KV_UNAVAILABLE, and as etcd refuses it */
  ask(call: EtcdCall, options: ReadOptions = {}): Promise<Buffer> {
    return this.#failOver(
      (server, signal, onProgress) => this.askOne(server, { ...call, onProgress }, signal),
      call.isRepeatable,
      options,
    );
  }

  /** @throws GrpError as etcd refuses it */
  async askOne(server: string, call: EtcdCall, signal: AbortSignal): Promise<Buffer | Setback> {
    const endpoint = this.#endpoints.get(server) as Endpoint;
    const { clock } = this.#options;
    const cancel = clock.wakeAt(clock.now() + hedgeMs, () => {
      // A write waits at a frozen server until its time is over. The next one must go elsewhere.
      this.#servers.failed(server);
      void this.#check(endpoint);
    });
    try {
      return await this.#send(endpoint, call, signal);
    } finally {
      cancel();
    }
  }

  /**
   * Finds a server that has a leader, and waits as long as it takes.
   * @param key one that the user may read
   * @returns the stream for the watches at that server, and the header of a linearizable read
   */
  async watches(key: Uint8Array, signal: AbortSignal): Promise<readonly [Watches, ReturnType<typeof decodeHeader>]> {
    const attempt = async (server: string, over: AbortSignal) => {
      const response = await this.askOne(server, revisionCall(key), over);
      return Buffer.isBuffer(response) ? ([server, response] as const) : response;
    };
    const [server, response] = await this.#failOver(attempt, true, { signal, timeoutMs: Infinity });
    const endpoint = this.#endpoints.get(server) as Endpoint;
    const token = await detached(() => this.#login(endpoint));
    signal.throwIfAborted();
    // etcd checks the stream's token for each new watch. The watches of an older stream move to the new one.
    if (endpoint.watches?.token !== token) endpoint.watches?.stream.end();
    if (endpoint.watches === undefined || endpoint.watches.stream.ended.aborted) {
      endpoint.watches = { token, stream: detached(() => this.#openWatches(endpoint, token)) };
    }
    return [endpoint.watches.stream, decodeHeader(response)];
  }

  close(): void {
    this.#over.abort(kvError('KV_CLOSED'));
    for (const endpoint of this.#endpoints.values()) disconnect(endpoint);
  }

  async #send(endpoint: Endpoint, call: EtcdCall, signal: AbortSignal): Promise<Buffer | Setback> {
    for (let turn = 0; ; turn++) {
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
        if (token === undefined || !isSent || turn > 0 || !tokenOutdated.test(details)) {
          return classifyFailure(endpoint.address, cause, isSent);
        }
        if (endpoint.token === token) endpoint.token = undefined;
      }
    }
  }

  #openWatches(endpoint: Endpoint, token: string | undefined): Watches {
    const { clock } = this.#options;
    const ask = async (call: EtcdCall, signal: AbortSignal): Promise<Buffer | undefined> => {
      // A refusal only leaves the watches without news of the store's progress.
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
        const local = { request: new Uint8Array(0), isRepeatable: true };
        const isExact = await this.#send(endpoint, { ...local, method: 'Maintenance/Status' }, signal).then(
          (response) => Buffer.isBuffer(response) && hasExactProgress(decodeResponse(StatusResponse, response).version),
          isDenial, // only versions with exact progress refuse this
        );
        if (!isExact) return false;
        // etcd's proxy does not know the request. It lists itself as a member without an id.
        const list = await ask({ ...local, method: 'Cluster/MemberList' }, signal);
        return list !== undefined && decodeResponse(MemberListResponse, list).members.some(({ ID }) => ID !== 0n);
      },
    });
    // A frozen server keeps its connections open, and a watch cannot tell that from a time without changes.
    const probe = async (): Promise<void> => {
      for (
        await sleep(clock, probeMs, watches.ended);
        !watches.ended.aborted;
        await sleep(clock, probeMs, watches.ended)
      ) {
        await this.#check(endpoint);
      }
    };
    void probe();
    return watches;
  }

  async #failOver<Result>(
    attempt: FailoverAttempt<Result>,
    isRepeatable: boolean,
    { signal, timeoutMs = this.#options.timeoutMs ?? timeoutMsDefault }: ReadOptions,
  ): Promise<Result> {
    const { clock, random } = this.#options;
    let failed: Setback | undefined;
    const logged: FailoverAttempt<Result> = async (server, over, onProgress) => {
      // The connection, its login and its streams outlive the call that opens them.
      const outcome = await detached(() => attempt(server, over, onProgress));
      if (over.aborted) return outcome;
      if (isSetback(outcome)) {
        failed = outcome;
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
      signal: signal === undefined ? this.#over.signal : anySignal([signal, this.#over.signal]),
      errorOf: ({ problem }) => kvError('KV_UNAVAILABLE', { context: { problem } }),
      onSlow: this.#failovers.slow,
    });
    return this.#stalls.during(call, (): Stall => ({
      what: 'A request to etcd',
      waitsFor: `a response from ${this.addresses.join(', ')}${failed === undefined ? '' : `: ${failed.problem}`}`,
    }));
  }

  /** Waits for a connection, so that a failure is known to come before the request was sent. @throws Error why there is none */
  async #connect({ client, address }: Endpoint): Promise<void> {
    if (client.getChannel().getConnectivityState(true) === connectivityState.READY) return;
    // Unlike `waitForReady`, a request fails at once, and with the reason. Any response of a server will do.
    const { code, details } = await ping(client, connectMs);
    if (code !== status.UNAVAILABLE && code !== status.DEADLINE_EXCEEDED) return;
    const target = client.getChannel().getTarget();
    if (target.endsWith(address)) throw new Error(details);
    const proxy = target.replace(/^dns:\/*/, '');
    throw new Error(
      `the web proxy ${proxy} of https_proxy or http_proxy gives no connection; add the host to no_proxy`,
    );
  }

  #login(endpoint: Endpoint): Promise<string | undefined> {
    const { user: name, password = '' } = this.#options;
    if (name === undefined) return Promise.resolve(undefined);
    const request = encodeShape(AuthenticateRequest, create(AuthenticateRequest, { name, password }));
    const call = { method: 'Auth/Authenticate', request, isRepeatable: true };
    endpoint.token ??= send(endpoint, call, metadataOf(undefined), AbortSignal.timeout(timeoutMsDefault)).then(
      (response) => decodeResponse(AuthenticateResponse, response).token,
      (cause: ServiceError) => {
        // Programs get their login before an operator turns authentication on.
        if (causeText(cause).includes('authentication is not enabled')) return undefined;
        endpoint.token = undefined;
        throw cause;
      },
    );
    return endpoint.token;
  }

  /** Replaces the connection if it is silent. The server may be frozen, or a load balancer may have lost the connection. */
  #check(endpoint: Endpoint): Promise<void> {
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

/** Writes that were sent stay open, because a frozen server may still respond to them. */
function disconnect({ client, repeatable }: Endpoint): void {
  for (const call of repeatable) call.cancel();
  client.close();
}

/** A read that finds out whether a server works, renews the login, and tells the newest revision of the cluster. */
function revisionCall(key: Uint8Array): EtcdCall {
  const request = encodeShape(RangeRequest, create(RangeRequest, { key, countOnly: true }));
  return { method: 'KV/Range', request, isRepeatable: true };
}

/** Earlier versions may respond to a request for progress before they have sent all events up to it. */
function hasExactProgress(version: string): boolean {
  const [major = 0, minor = 0, patch = 0] = version.split('.').map((part) => Number.parseInt(part, 10));
  return major > 3 || minor > 5 || patch >= (minor === 5 ? 13 : minor === 4 ? 31 : Infinity);
}

function openStream({ client, repeatable }: Endpoint, method: string, metadata: Metadata): Stream {
  const stream: Stream = client.makeBidiStreamRequest(
    `/etcdserverpb.${method}`,
    (bytes) => Buffer.from(bytes),
    same,
    metadata,
  );
  stream.on('status', () => repeatable.delete(stream));
  repeatable.add(stream);
  return stream;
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
      same,
      same,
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

/** @throws GrpError KV_OPTION_INVALID */
function parseEndpoint(endpoint: string): string {
  const address = endpoint.trim().replace(/^https?:\/\/|\/$/g, '');
  if (tryParseAddress(address) !== undefined) return address;
  // The text is not repeated, because a URL may contain a password.
  throw wrong('endpoints', 'each must be host:port, http://host:port or https://host:port');
}

/** @throws GrpError KV_OPTION_INVALID */
function createClientFactory(
  address: string,
  { endpoints, tls: given }: EtcdClientOptions,
  reads: GrpcReads,
): () => Client {
  const has = (scheme: string): boolean => endpoints.some((endpoint) => endpoint.trim().startsWith(scheme));
  const tls = given ?? has('https://');
  if (has(tls === false ? 'https://' : 'http://')) throw wrong('tls', 'all endpoints must use TLS, or none');
  const { host } = parseAddress(address);
  const options = { ...channelOptions, 'grpc.enable_http_proxy': bypassesProxy(host) ? 0 : 1 };
  if (tls === false) return () => new Client(`dns:${address}`, reads.through(credentials.createInsecure()), options);
  const { ca, cert, key } = tls === true ? {} : tls;
  if ((cert === undefined) !== (key === undefined)) throw wrong('tls', 'give cert and key, or neither');
  const pem = (name: string, content: string | Uint8Array | undefined): Buffer | null => {
    const bytes = content === undefined ? null : Buffer.from(content);
    if (bytes?.includes('-----BEGIN') === false) throw wrong('tls', `${name} must be the content of a PEM file`);
    return bytes;
  };
  const secured = credentials.createSsl(pem('ca', ca), pem('key', key), pem('cert', cert), {
    checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate),
  });
  // grpc-js would send an IP address as the server's name, which TLS forbids. The certificate must still have it.
  const unnamed = isIP(host) !== 0 && { 'grpc.ssl_target_name_override': 'unnamed.invalid' };
  return () => new Client(`dns:${address}`, reads.through(secured), { ...options, ...unnamed });
}

function wrong(option: string, problem: string): GrpError {
  return kvError('KV_OPTION_INVALID', { context: { option, problem } });
}
