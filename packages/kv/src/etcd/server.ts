// The server for etcd's v3 API, which lets `etcdctl` and etcd's client libraries use the store.
//
// This file connects the gRPC server from `@grp/grpc` (docs/adr/0015-own-grpc-server.md) to the other modules here:
// - admission.ts decides whether a call's token allows it.
// - calls.ts implements the methods, except for watches, which are in watch-stream.ts.
// - responses.ts adds the header to each response, and errors.ts converts errors to etcd's statuses.
// - gateway.ts serves the same handlers as JSON over HTTP/1.1, on the same port.
//
// A "token" is the credential that a client sends with each call. The "gate" checks tokens and records refusals. Inside
// a grp node, the gate is the node's listener, and a standalone server builds one from the option `token`.
//
// The server also ends calls that should not continue. When a token is withdrawn, it ends the calls that used it. When
// it has had no leader for a while, leader-check.ts ends the streams that renew leases or have asked for a leader.
import type { RequestListener, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import {
  GrpError,
  type Address,
  type Clock,
  type Logger,
  type Millis,
  type ClientListener,
  type Report,
} from '@grp/core';
import {
  callbackError,
  callNow,
  checkOptions,
  guardedLogger,
  is,
  openChecks,
  reporterOf,
  RequestAllowance,
  required,
  secret,
  smallRequestBytes,
  type OptionChecks,
} from '@grp/core/internal';
import {
  GrpcServer,
  Health,
  serveUnary,
  status,
  StatusError,
  type CallHandlers,
  type GrpcCall,
  type GrpcMethod,
  type GrpcServerTls,
  type GrpcStatus,
  type UnaryResponse,
} from '@grp/grpc';
import { clockCheck } from '../client/options.ts';
import { kvError } from '../errors.ts';
import { leaderlessMs } from '../http/documents.ts';
import type { KvService } from '../service.ts';
import { gateOf, isOpen as needsNoToken, refusalOf, type Asking, type Gate } from './admission.ts';
import * as calls from './calls.ts';
import type { CallParts, LateResponse, StreamedCall, UnaryCall } from './calls.ts';
import { gateway } from './gateway.ts';
import { etcdErrors, etcdStatusOf } from './errors.ts';
import { LeaderCheck } from './leader-check.ts';
import { EventCodec, idOf, Responses, type Response } from './responses.ts';
import type { EtcdCluster } from './ports.ts';
import { WatchStream } from './watch-stream.ts';

/** The certificate of a server, in PEM. */
export type EtcdServerTls = GrpcServerTls;

/** The options of `EtcdServer`. */
export interface EtcdServerOptions {
  /** The `host:port` to listen on. Port 0 picks a free port. */
  readonly bind: Address;
  /** The server of the store that executes the requests. */
  readonly service: KvService;
  /** Reports the members and this server's status. The status is undefined while the server is starting. */
  readonly cluster: EtcdCluster;
  readonly clock: Clock;
  readonly logger?: Logger | undefined;
  readonly tls?: EtcdServerTls | undefined;
  /**
   * Returns the password that clients must log in with, under any user name (default: no login). It is called for each
   * check, so the password may change.
   */
  readonly token?: (() => string | undefined) | undefined;
  /** A node's listener, which replaces `tls` and `token`. The server then opens no socket of its own. */
  readonly listener?: (ClientListener<Socket> & Gate) | undefined;
  /** Limits the memory of large requests, which a node shares among its ports (default: 256 MiB for this server). */
  readonly allowance?: RequestAllowance | undefined;
  /** Receives the errors thrown by `token`. By default, they become process warnings. */
  readonly onError?: ((error: GrpError) => void) | undefined;
}

const checks: OptionChecks<EtcdServerOptions> = {
  bind: required(is.name),
  service: required(is.objectWith('execute', 'openWatcher')),
  cluster: required(is.objectWith('status', 'members')),
  clock: required(clockCheck),
  logger: openChecks.logger,
  tls: secret(is.recordOf(is.anything)),
  token: secret(is.function),
  listener: is.objectWith('listen'),
  allowance: is.objectWith('take', 'free'),
  onError: openChecks.onError,
};

/** The largest request that is accepted. It fits one of the store's commands, with some room for framing. */
const requestBytesMax = 2_000_000;
const allowanceBytesDefault = 268_435_456;
/** The range of the memory for gRPC's unread responses. The largest response must always fit. */
const waitingBytes = { min: 67_108_864, max: 268_435_456 };
const watchesPerStreamMax = 100_000;
/** The maximum number of lease renewals in flight on one stream. */
const renewalsMax = 10_000;
const graceMsDefault = 300;
/** A client sets this metadata to get an error if the server has no leader, so that it can try another server. */
const requireLeaderKey = 'hasleader';
const loginPath = '/etcdserverpb.Auth/Authenticate';
const keepAlivePath = '/etcdserverpb.Lease/LeaseKeepAlive';
/**
 * How long the server may be without a leader before it fails lease renewals. This is shorter than `leaderlessMs`, the
 * limit for other streams, so that a client can still renew a lease of 8 s on another server in time.
 */
const renewalLeaderlessMs: Millis = 1_000;

function needsLeader({ metadata }: { readonly metadata: ReadonlyMap<string, string> }): boolean {
  return metadata.get(requireLeaderKey) === 'true';
}

/** Wraps the option `token`. If it throws, the error is reported and rethrown, so that the call is refused. */
function createTokenSource({ token }: EtcdServerOptions, report: Report): () => string | undefined {
  if (token === undefined) return () => undefined;
  return () => {
    try {
      return callNow('The function token', token);
    } catch (cause) {
      const error = callbackError('The function token', cause);
      report(error);
      throw error;
    }
  };
}

/** Serves the store through etcd's v3 API, both over gRPC and as JSON over HTTP/1.1. */
export class EtcdServer {
  readonly #options: EtcdServerOptions;
  readonly #logger: Logger;
  readonly #server: GrpcServer;
  /** The dependencies of the handlers in calls.ts. */
  readonly #parts: CallParts;
  readonly #gate: Gate;
  readonly #allowance: RequestAllowance;
  /** The gateway's open calls that needed a token, so that `#endWithdrawn` can find them. */
  readonly #jsonCalls = new Map<ServerResponse, Asking>();
  /** Caches encoded events for all watch streams, so that a change with many watchers is encoded only once. */
  readonly #events = new EventCodec();
  /** The gRPC methods, by path. */
  readonly #methods = new Map<string, GrpcMethod>();
  /** The handlers that the gateway can call, by gRPC path. They do not check tokens themselves. */
  readonly #unary = new Map<string, UnaryCall>();
  readonly #leaderCheck: LeaderCheck;
  readonly #health = new Health([]);
  #isClosed = false;
  /** Created on first use, because the member's id is not known while the server is starting. */
  #responses: Responses | undefined;
  /** The name from which `#responses` has its cluster id. */
  #clusterName = '';

  constructor(given: EtcdServerOptions) {
    const options = checkOptions('new EtcdServer', given, checks);
    const { service, cluster, clock, tls, listener, logger, onError } = options;
    this.#gate = listener ?? gateOf(createTokenSource(options, reporterOf({ onError })));
    const { tokens } = this.#gate;
    tokens.onWithdrawn(() => this.#endWithdrawn());
    this.#options = options;
    this.#allowance = options.allowance ?? new RequestAllowance(allowanceBytesDefault);
    this.#logger = guardedLogger(logger);
    const scheme = (listener?.isSecure ?? tls !== undefined) ? 'https' : 'http';
    this.#parts = { service, cluster, tokens, scheme };
    this.#leaderCheck = new LeaderCheck(
      clock,
      () => this.#hasLeader(),
      () => this.#refreshHealth(),
    );

    // The gRPC server and its gateway look up handlers in maps that are filled below.
    this.#server = new GrpcServer({
      clock,
      tls,
      listener,
      requestBytesMax,
      // These bytes are outside the heap and are not copied, so they may be several times the allowance.
      waitingBytesMax: Math.min(Math.max(4 * this.#allowance.maxBytes, waitingBytes.min), waitingBytes.max),
      uploads: { charge: (bytes, path) => this.#charge(bytes, path), refund: (bytes) => this.#allowance.free(bytes) },
      methods: this.#methods,
      errorOf: (cause, path) => this.#errorOf(cause, path),
      http1: this.#newGateway(),
    });
    this.#serveUnaryMethods();
    this.#serveHealth();
    this.#serveStreams();
  }

  #newGateway(): RequestListener {
    const { service, cluster, clock } = this.#options;
    return gateway({
      calls: this.#unary,
      admit: (call, response) => this.#admitJson(call, response),
      isKeyHolder: (request) => this.#server.isKeyHolder(request),
      onFailed: (cause, peer) => this.#recordFailedLogin(cause, peer),
      encode: (response) => this.#encode(response),
      watch: (write, fail) => this.#newWatch((...parts) => write(Buffer.concat(parts)), fail),
      errorOf: (cause, path) => this.#errorOf(cause, path),
      hasLeader: () => this.#hasLeader(),
      isServing: () => cluster.status() !== undefined,
      requestBytesMax: (path) => (needsNoToken(this.#gate, path) ? smallRequestBytes : requestBytesMax),
      checkTxnSize: (size) => service.checkTxnSize(size),
      allowance: this.#allowance,
      clock,
    });
  }

  #serveUnaryMethods(): void {
    const parts = this.#parts;
    const { lock, election } = calls.lockCalls(parts);
    const { Authenticate: login, ...otherAuthCalls } = calls.authCalls(parts);
    this.#serve('etcdserverpb.KV', calls.kvCalls(parts));
    this.#serve('etcdserverpb.Lease', calls.leaseCalls(parts));
    this.#serve('etcdserverpb.Maintenance', calls.maintenanceCalls(parts));
    this.#serve('etcdserverpb.Cluster', calls.clusterCalls(parts));
    this.#serve('etcdserverpb.Auth', otherAuthCalls);
    this.#serve('v3lockpb.Lock', lock);
    this.#serve('v3electionpb.Election', election);
    this.#serveLogin(login as UnaryCall);
    // The gateway renews a lease with a single request, whereas gRPC uses a stream.
    this.#unary.set(keepAlivePath, async (request) => {
      this.#admitRenewal();
      return calls.renewLease(parts, request);
    });
  }

  /** Registers the login, which needs no token and records wrong passwords. The gateway does that in `onFailed`. */
  #serveLogin(login: UnaryCall): void {
    this.#unary.set(loginPath, login);
    this.#methods.set(loginPath, (call) =>
      serveUnary(call, (request, clientGone) =>
        login(request, clientGone).then(
          (response) => this.#encode(response as Response),
          (cause: unknown) => {
            this.#recordFailedLogin(cause, call.peer);
            throw cause;
          },
        ),
      ),
    );
  }

  /** Registers gRPC's standard health service. */
  #serveHealth(): void {
    for (const [path, method] of this.#health.methods) {
      this.#methods.set(path, (call) => {
        this.#refreshHealth();
        return method(call);
      });
    }
  }

  /** Runs at the start of each health call, and with each leader check so that open `Watch` calls see changes. */
  #refreshHealth(): void {
    this.#health.set(this.#options.cluster.status() !== undefined);
  }

  /** Registers the streaming methods. */
  #serveStreams(): void {
    const parts = this.#parts;
    this.#methods.set('/etcdserverpb.Watch/Watch', (call) => this.#watch(call));
    this.#methods.set(keepAlivePath, (call) => this.#keepAlive(call));
    this.#methods.set('/etcdserverpb.Maintenance/Snapshot', (call) =>
      this.#serveStream(call, calls.snapshotCall(parts)),
    );
    this.#methods.set('/v3electionpb.Election/Observe', (call) => this.#serveStream(call, calls.observeCall(parts)));
  }

  /** Starts listening, and resolves with the port. @throws GrpError KV_PORT_UNUSABLE */
  async start(): Promise<{ readonly port: number }> {
    const { bind } = this.#options;
    this.#isClosed = false;
    try {
      const listening = await this.#server.start(bind);
      if (!this.#isClosed) this.#leaderCheck.start();
      return listening;
    } catch (cause) {
      const problem = cause instanceof Error ? cause.message : String(cause);
      throw kvError('KV_PORT_UNUSABLE', { context: { address: bind, problem }, cause });
    }
  }

  /** Uses this certificate for new connections, and keeps the open ones. Only for a server created with `tls`. */
  setTls(tls: EtcdServerTls): void {
    this.#server.setTls(tls);
  }

  /** Stops the server. Open calls get `graceMs` to finish, and are then cut off. */
  close(graceMs = graceMsDefault): Promise<void> {
    this.#isClosed = true;
    this.#leaderCheck.stop();
    return this.#server.close(graceMs);
  }

  /** Registers the unary methods of a service, for both gRPC and the gateway. */
  #serve(service: string, calls: Readonly<Record<string, UnaryCall>>): void {
    for (const [name, handler] of Object.entries(calls)) {
      const path = `/${service}/${name}`;
      this.#unary.set(path, handler);
      // A `LateResponse` is a function that builds the response only when the gRPC server is ready to send it. It calls
      // `mustFit` with the size first, which throws if that exceeds the memory that this client may use.
      const encode = (response: Response | LateResponse): Awaited<ReturnType<UnaryResponse>> =>
        typeof response === 'function' ? (mustFit) => this.#encode(response(mustFit)) : this.#encode(response);
      const respond: UnaryResponse = (request, clientGone) => {
        const { length } = request;
        if (length <= smallRequestBytes) return handler(request, clientGone).then(encode);
        // A large request keeps its room until it has been handled, even if its client has gone by then.
        this.#charge(length, path);
        return handler(request, clientGone)
          .finally(() => this.#allowance.free(length))
          .then(encode);
      };
      this.#methods.set(path, (call) => {
        if (!needsNoToken(this.#gate, path)) this.#admit(call);
        return serveUnary(call, respond);
      });
    }
  }

  /** Takes room for a large request. @throws StatusError, which etcd's clients know to have had no effect */
  #charge(bytes: number, path: string): void {
    // A client without a token must not be able to use up the allowance.
    if (needsNoToken(this.#gate, path)) throw new StatusError(etcdErrors.tooLarge);
    if (!this.#allowance.take(bytes)) throw new StatusError(etcdErrors.tooManyRequests);
  }

  /** Serves a call with one request and a stream of responses, and pauses the stream under backpressure. */
  #serveStream(call: GrpcCall, handler: StreamedCall): CallHandlers {
    this.#admitStream(call);
    const clientGone = new AbortController();
    let resume = (): void => {};
    let hasRequest = false;
    const respond = async (request: Buffer): Promise<void> => {
      for await (const response of handler(request, clientGone.signal)) {
        if (call.isOver) return;
        if (call.send(...this.#encode(response))) continue;
        await new Promise<void>((resolve) => (resume = resolve));
      }
      call.end();
    };
    return {
      onMessage: (request) => {
        if (hasRequest) throw new StatusError({ code: status.INTERNAL, details: 'the call has more than one request' });
        hasRequest = true;
        respond(request).catch((cause: unknown) => call.fail(cause));
      },
      onDrain: () => resume(),
      onClose: () => {
        clientGone.abort();
        resume();
      },
    };
  }

  /** Serves a stream of etcd's `Watch` method. */
  #watch(call: GrpcCall): CallHandlers {
    this.#checkToken(call);
    // If the client requires a leader and there is none, accept the stream anyway and let the next periodic check end
    // it, with a limit of 1 ms. A client that is refused immediately would retry without a pause.
    // The status is `noLeaderHere`, because etcd's Go client gives up a watch after `noLeader` instead of resuming it.
    const afterMs = this.#hasLeader() ? leaderlessMs : 1;
    if (needsLeader(call)) this.#leaderCheck.add(call, { afterMs, status: etcdErrors.noLeaderHere });
    const stream = this.#newWatch(
      (...parts) => call.send(...parts),
      (cause) => call.fail(cause),
    );
    // There is no `onEnd`, because the watches continue after the client has sent its last request.
    return {
      onMessage: (request) => stream.take(request),
      onDrain: () => stream.resume(),
      onClose: () => stream.close(),
    };
  }

  #newWatch(send: (...parts: readonly Uint8Array[]) => boolean, fail: (cause: unknown) => void): WatchStream {
    const { service, clock } = this.#options;
    const write = (revision: number, body: Uint8Array, events: readonly Uint8Array[]): boolean =>
      send(...this.#encode({ revision, body }), ...events);
    return new WatchStream({ service, clock, codec: this.#events, watchesMax: watchesPerStreamMax, write, fail });
  }

  /** Serves a stream of lease renewals. It ends once the client has stopped sending and all renewals are answered. */
  #keepAlive(call: GrpcCall): CallHandlers {
    this.#admit(call);
    this.#admitRenewal();
    this.#leaderCheck.add(call, { afterMs: renewalLeaderlessMs, status: etcdErrors.noLeader });
    let renewals = 0;
    let isEnding = false;
    const sendRenewed = (response: Response): void => {
      call.send(...this.#encode(response));
      if (--renewals === 0 && isEnding) call.end();
    };
    return {
      onMessage: (request) => {
        if (++renewals > renewalsMax) throw new StatusError(etcdErrors.tooManyRequests);
        calls
          .renewLease(this.#parts, request)
          .then(sendRenewed)
          .catch((cause: unknown) => call.fail(cause));
      },
      onEnd: () => {
        isEnding = true;
        if (renewals === 0) call.end();
      },
    };
  }

  #encode(response: Response): readonly Uint8Array[] {
    // An empty server gets another name when it joins a restored group. With its first name, it would report a cluster id
    // that differs from its peers', and clients would take a failover for a restore.
    const { name } = this.#options.cluster;
    if (this.#responses === undefined || name !== this.#clusterName) {
      this.#responses = this.#newResponses();
      this.#clusterName = name;
    }
    return this.#responses.encode(response);
  }

  #newResponses(): Responses {
    const { cluster, clock } = this.#options;
    const member = cluster.status()?.id;
    if (member === undefined) throw new StatusError(etcdErrors.noLeaderHere);
    return new Responses({
      cluster: idOf(cluster.name),
      member: idOf(member),
      clock,
      term: () => cluster.status()?.term ?? 0,
    });
  }

  /** Checks the call's token. @throws StatusError if the token does not allow the call */
  #checkToken(call: Asking): void {
    const refusal = refusalOf(this.#gate, call);
    if (refusal !== undefined) throw refusal;
  }

  /** Records a refusal at the gate if `cause` is the error for a wrong password. */
  #recordFailedLogin(cause: unknown, peer: string): void {
    if (cause instanceof StatusError && cause.status.details === etcdErrors.authFailed.details) {
      this.#gate.refused(peer, 'wrong-token', loginPath);
    }
  }

  /** Ends the open calls that their token no longer allows. Other calls on the same connections continue. */
  #endWithdrawn(): void {
    for (const call of this.#server.calls()) {
      const refusal = refusalOf(this.#gate, call);
      if (refusal !== undefined) call.fail(refusal);
    }
    for (const [response, call] of this.#jsonCalls) if (refusalOf(this.#gate, call) !== undefined) response.destroy();
  }

  /** @throws StatusError if the token does not allow the call, or if the client requires a leader and there is none */
  #admit(call: Asking): void {
    this.#checkToken(call);
    if (needsLeader(call) && !this.#hasLeader()) throw new StatusError(etcdErrors.noLeader);
  }

  /** Like `#admit`, for a call of the gateway. Its response is destroyed if its token is withdrawn. */
  #admitJson(call: Asking, response: ServerResponse): void {
    if (needsNoToken(this.#gate, call.path)) return;
    this.#admit(call);
    if (!this.#gate.tokens.isNeeded) return;
    this.#jsonCalls.set(response, call);
    response.once('close', () => this.#jsonCalls.delete(response));
  }

  /** Like `#admit`. If the client requires a leader, the stream also ends later if there is none for too long. */
  #admitStream(call: GrpcCall): void {
    this.#admit(call);
    if (needsLeader(call)) this.#leaderCheck.add(call, { afterMs: leaderlessMs, status: etcdErrors.noLeader });
  }

  /**
   * Refuses a renewal if there has been no leader for too long. This ignores `hasleader`, because some clients do not
   * send it with renewals, and could wait here until their lease has expired.
   * @throws StatusError
   */
  #admitRenewal(): void {
    if (this.#leaderCheck.measureOutage() >= renewalLeaderlessMs) throw new StatusError(etcdErrors.noLeader);
  }

  #hasLeader(): boolean {
    return this.#options.cluster.status()?.leader !== undefined;
  }

  /** Converts an error to a status. An unexpected error is logged, because the client is not told its details. */
  #errorOf(cause: unknown, method: string): GrpcStatus {
    if (!(cause instanceof GrpError)) {
      const message = cause instanceof Error ? (cause.stack ?? cause.message) : String(cause);
      this.#logger.log('error', 'kv.failed', { method, message });
    }
    return etcdStatusOf(cause);
  }
}
