import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { GrpError, type Address, type Cancel, type Clock, type Logger, type Millis } from '@grp/core';
import {
  callbackError,
  callNow,
  checkOptions,
  guardedLogger,
  is,
  openChecks,
  reporterOf,
  required,
  type ClientListener,
  type Report,
  secret,
  type OptionChecks,
} from '@grp/core/edge';
import {
  GrpcServer,
  Health,
  serveUnary,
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
import { gateOf, isOpen, refusalOf, type Asking, type Gate } from './admission.ts';
import * as calls from './calls.ts';
import type { CallParts, LateResponse, StreamedCall, UnaryCall } from './calls.ts';
import { gateway } from './gateway.ts';
import { etcdErrors, etcdStatusOf } from './errors.ts';
import { EventCodec, idOf, Responses, type Response } from './responses.ts';
import type { EtcdCluster } from './ports.ts';
import { WatchStream } from './watch-stream.ts';

/** The certificate of a server, in PEM. */
export type EtcdServerTls = GrpcServerTls;

/** What serves etcd's clients, and where. */
export interface EtcdServerOptions {
  /** `host:port`; port 0 takes a free one. */
  readonly bind: Address;
  readonly service: KvService;
  readonly cluster: EtcdCluster;
  readonly clock: Clock;
  readonly logger?: Logger | undefined;
  readonly tls?: EtcdServerTls | undefined;
  /** The password that clients need, with any user name (default: none). Asked for each call: it may change. */
  readonly token?: (() => string | undefined) | undefined;
  /** The listener of a node, instead of `tls` and `token`. With it, the server opens no socket of its own. */
  readonly listener?: ClientListener<Socket> | undefined;
  /** Gets the errors of `token`. Default: a process warning. */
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
  onError: openChecks.onError,
};

/** A request has a command, with some room for what stands around it. */
const requestBytesMax = 2_000_000;
const watchesPerStreamMax = 100_000;
/** Renewals of leases that one client waits for. */
const renewalsMax = 10_000;
const graceMsDefault = 300;
/** With this metadata, a client wants an error when the server has no leader, so that it can ask another one. */
const leaderKey = 'hasleader';
const loginPath = '/etcdserverpb.Auth/Authenticate';
const leaderCheckMs: Millis = 500;
/** Renewals of leases fail earlier than other calls without a leader, so that a lease of 8 s can be renewed elsewhere in time. */
const renewalLeaderlessMs: Millis = 1_000;

function needsLeader({ metadata }: { readonly metadata: ReadonlyMap<string, string> }): boolean {
  return metadata.get(leaderKey) === 'true';
}

/** If the program's function fails, the call is refused. */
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

/** Serves the gRPC API of etcd's version 3 from the store, also as JSON over HTTP/1.1. */
export class EtcdServer {
  readonly #options: EtcdServerOptions;
  readonly #logger: Logger;
  readonly #server: GrpcServer;
  readonly #parts: CallParts;
  readonly #gate: Gate;
  /** The open calls in JSON. */
  readonly #jsonCalls = new Map<ServerResponse, Asking>();
  readonly #events = new EventCodec();
  readonly #methods = new Map<string, GrpcMethod>();
  readonly #unary = new Map<string, UnaryCall>();
  /** Open streams that end when there is no leader for so long, and with what. */
  readonly #needLeader = new Map<GrpcCall, readonly [Millis, GrpcStatus]>();
  /** When there was a leader the last time. */
  #ledAt: Millis = -Infinity;
  #cancelCheck: Cancel = () => {};
  #isClosed = false;
  #responses: Responses | undefined;

  constructor(given: EtcdServerOptions) {
    const options = checkOptions('new EtcdServer', given, checks);
    const { service, cluster, clock, tls, listener, logger, onError } = options;
    this.#gate = listener ?? gateOf(createTokenSource(options, reporterOf({ onError })));
    const { tokens } = this.#gate;
    tokens.onWithdrawn(() => this.#endWithdrawn());
    this.#options = options;
    this.#logger = guardedLogger(logger);
    const scheme = (listener?.isSecure ?? tls !== undefined) ? 'https' : 'http';
    const parts = { service, cluster, tokens, scheme } as const;
    this.#parts = parts;
    const errorOf = (cause: unknown, path: string): GrpcStatus => this.#errorOf(cause, path);
    const http1 = gateway({
      calls: this.#unary,
      admit: (call, response) => {
        if (isOpen(call.path)) return;
        this.#admit(call);
        if (!tokens.isNeeded) return;
        this.#jsonCalls.set(response, call);
        response.once('close', () => this.#jsonCalls.delete(response));
      },
      onFailed: (cause, peer) => this.#noteLogin(cause, peer),
      encode: (response) => this.#encode(response),
      watch: (write, fail) => this.#newWatch((...parts) => write(Buffer.concat(parts)), fail),
      errorOf,
      hasLeader: () => this.#hasLeader(),
      isServing: () => cluster.status() !== undefined,
      requestBytesMax,
    });
    this.#server = new GrpcServer({ clock, tls, listener, requestBytesMax, methods: this.#methods, errorOf, http1 });
    const { lock, election } = calls.lockCalls(parts);
    this.#serve('etcdserverpb.KV', calls.kvCalls(parts));
    this.#serve('etcdserverpb.Lease', calls.leaseCalls(parts));
    this.#serve('etcdserverpb.Maintenance', calls.maintenanceCalls(parts));
    this.#serve('etcdserverpb.Cluster', calls.clusterCalls(parts));
    this.#serve('etcdserverpb.Auth', calls.authCalls(parts));
    this.#serve('v3lockpb.Lock', lock);
    this.#serve('v3electionpb.Election', election);
    const login = this.#unary.get(loginPath) as UnaryCall;
    this.#methods.set(loginPath, (call) =>
      serveUnary(call, (request, gone) =>
        login(request, gone).then(
          (response) => this.#encode(response as Response),
          (cause: unknown) => {
            this.#noteLogin(cause, call.peer);
            throw cause;
          },
        ),
      ),
    );
    this.#unary.set('/etcdserverpb.Lease/LeaseKeepAlive', async (request) => {
      this.#admitRenewal();
      return calls.renewLease(parts, request);
    });
    const health = new Health([]);
    for (const [path, method] of health.methods) {
      this.#methods.set(path, (call) => {
        health.set(cluster.status() !== undefined);
        return method(call);
      });
    }
    this.#methods.set('/etcdserverpb.Watch/Watch', (call) => this.#watch(call));
    this.#methods.set('/etcdserverpb.Lease/LeaseKeepAlive', (call) => this.#keepAlive(call));
    this.#methods.set('/etcdserverpb.Maintenance/Snapshot', (call) => this.#streamed(call, calls.snapshotCall(parts)));
    this.#methods.set('/v3electionpb.Election/Observe', (call) => this.#streamed(call, calls.observeCall(parts)));
  }

  /** @throws GrpError KV_PORT_UNUSABLE */
  async start(): Promise<{ readonly port: number }> {
    const { bind } = this.#options;
    this.#isClosed = false;
    try {
      const listening = await this.#server.start(bind);
      if (!this.#isClosed) this.#check();
      return listening;
    } catch (cause) {
      const problem = cause instanceof Error ? cause.message : String(cause);
      throw kvError('KV_PORT_UNUSABLE', { context: { address: bind, problem }, cause });
    }
  }

  /** New connections get this certificate; open ones stay. Only for a server that was made with `tls`. */
  setTls(tls: EtcdServerTls): void {
    this.#server.setTls(tls);
  }

  /** Lets calls end for `graceMs`, then cuts them. */
  close(graceMs = graceMsDefault): Promise<void> {
    this.#isClosed = true;
    this.#cancelCheck();
    return this.#server.close(graceMs);
  }

  #serve(service: string, calls: Readonly<Record<string, UnaryCall>>): void {
    for (const [name, handler] of Object.entries(calls)) {
      const path = `/${service}/${name}`;
      this.#unary.set(path, handler);
      const encode = (response: Response | LateResponse): Awaited<ReturnType<UnaryResponse>> =>
        typeof response === 'function' ? (mustFit) => this.#encode(response(mustFit)) : this.#encode(response);
      const respond: UnaryResponse = (request, gone) => handler(request, gone).then(encode);
      this.#methods.set(path, (call) => {
        if (!isOpen(path)) this.#admit(call);
        return serveUnary(call, respond);
      });
    }
  }

  #streamed(call: GrpcCall, handler: StreamedCall): CallHandlers {
    this.#admitStream(call);
    const gone = new AbortController();
    let resume = (): void => {};
    const respond = async (request: Buffer): Promise<void> => {
      for await (const response of handler(request, gone.signal)) {
        if (call.isOver) return;
        if (call.send(...this.#encode(response))) continue;
        await new Promise<void>((resolve) => (resume = resolve));
      }
      call.end();
    };
    return {
      onMessage: (request) => void respond(request).catch((cause: unknown) => call.fail(cause)),
      onDrain: () => resume(),
      onClose: () => {
        gone.abort();
        resume();
      },
    };
  }

  #watch(call: GrpcCall): CallHandlers {
    this.#admitUser(call);
    // Without a leader, it ends at the next check: clients that are refused at once ask again without a pause.
    const forMs = this.#hasLeader() ? leaderlessMs : 1;
    if (needsLeader(call)) this.#needLeader.set(call, [forMs, etcdErrors.noLeaderHere]);
    const stream = this.#newWatch(
      (...parts) => call.send(...parts),
      (cause) => call.fail(cause),
    );
    // It continues when the client has sent its last request.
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

  #keepAlive(call: GrpcCall): CallHandlers {
    this.#admit(call);
    this.#admitRenewal();
    this.#needLeader.set(call, [renewalLeaderlessMs, etcdErrors.noLeader]);
    let renewals = 0;
    let isEnding = false;
    const renewed = (response: Response): void => {
      call.send(...this.#encode(response));
      if (--renewals === 0 && isEnding) call.end();
    };
    return {
      onMessage: (request) => {
        if (++renewals > renewalsMax) throw new StatusError(etcdErrors.tooManyRequests);
        calls
          .renewLease(this.#parts, request)
          .then(renewed)
          .catch((cause: unknown) => call.fail(cause));
      },
      onEnd: () => {
        isEnding = true;
        if (renewals === 0) call.end();
      },
    };
  }

  #encode(response: Response): readonly Uint8Array[] {
    this.#responses ??= this.#newResponses();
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

  /** @throws StatusError for a client whose token is not enough */
  #admitUser(call: Asking): void {
    const refusal = refusalOf(this.#gate, call);
    if (refusal !== undefined) throw refusal;
  }

  /** Records the error of a call if it is a wrong password. */
  #noteLogin(cause: unknown, peer: string): void {
    if (cause instanceof StatusError && cause.status.details === etcdErrors.authFailed.details) {
      this.#gate.refused(peer, 'wrong-token', loginPath);
    }
  }

  /** Ends the open calls whose token is no longer enough. Other calls on their connections continue. */
  #endWithdrawn(): void {
    for (const call of this.#server.calls()) {
      const refusal = refusalOf(this.#gate, call);
      if (refusal !== undefined) call.fail(refusal);
    }
    for (const [response, call] of this.#jsonCalls) if (refusalOf(this.#gate, call) !== undefined) response.destroy();
  }

  /** @throws StatusError as `admitUser`, and for a client that needs a leader when there is none */
  #admit(call: Asking): void {
    this.#admitUser(call);
    if (needsLeader(call) && !this.#hasLeader()) throw new StatusError(etcdErrors.noLeader);
  }

  #admitStream(call: GrpcCall): void {
    this.#admit(call);
    if (needsLeader(call)) this.#needLeader.set(call, [leaderlessMs, etcdErrors.noLeader]);
  }

  /** Not all clients send `hasleader` with renewals, but all of them need a leader in time. @throws StatusError */
  #admitRenewal(): void {
    if (this.#isLeaderless(renewalLeaderlessMs)) throw new StatusError(etcdErrors.noLeader);
  }

  #hasLeader(): boolean {
    return this.#options.cluster.status()?.leader !== undefined;
  }

  #isLeaderless(forMs: Millis): boolean {
    const now = this.#options.clock.now();
    if (this.#hasLeader()) this.#ledAt = now;
    return now - this.#ledAt >= forMs;
  }

  #check(): void {
    const { clock } = this.#options;
    this.#isLeaderless(0); // notes the time
    for (const [call, [forMs, status]] of this.#needLeader) {
      if (this.#isLeaderless(forMs)) call.end(status);
      if (call.isOver) this.#needLeader.delete(call);
    }
    this.#cancelCheck = clock.wakeAt(clock.now() + leaderCheckMs, () => this.#check());
  }

  #errorOf(cause: unknown, method: string): GrpcStatus {
    if (!(cause instanceof GrpError)) {
      const message = cause instanceof Error ? (cause.stack ?? cause.message) : String(cause);
      this.#logger.log('error', 'kv.failed', { method, message });
    }
    return etcdStatusOf(cause);
  }
}
