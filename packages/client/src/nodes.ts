// Sends the requests for files to the nodes' HTTP API. `callServers` chooses the node, as it does for all clients of grp.
//
// A node has already retried inside the store before it reports an error of the store. So once all nodes have reported one,
// the call fails with that error, as it would in a node of the program's own. A call also fails when it has made no progress
// for `patienceMs`.
import type { IncomingMessage } from 'node:http';
import { json } from 'node:stream/consumers';
import { GrpError, systemClock, systemRandom, type Cancel, type Millis, type WaitOptions } from '@grp/core';
import {
  anySignal,
  callServers,
  causeText,
  certificateProblemIn,
  defined,
  failoverDefaults,
  FailoverLog,
  FailoverServers,
  mayRetry,
  RunningCalls,
  sharedAbortController,
  Stalls,
  type Setback,
} from '@grp/core/internal';
import { dfsError } from '@grp/dfs/internal/client';
import type { KvClientOptions } from '@grp/kv';
import { addressesOf, loginOf, refusalOf, requestSender, type Request } from '@grp/kv/api';
import { Watchdog } from './watchdog.ts';

/** One try of a request at one node. */
export interface Attempt {
  readonly server: string;
  /** Aborts when the call no longer needs this attempt. */
  readonly signal: AbortSignal;
  /** Call this with the number of bytes sent so far, so that the node is not mistaken for a silent one. */
  readonly onProgress: (sentBytes: number) => void;
}

export type FileRequest = Omit<Request, 'server' | 'options'>;

/** Longer than the 30 s for which a node's own client tries, so that the node's error arrives first. */
const patienceMsDefault: Millis = 40_000;
/** `callServers` gives up on hopeless servers only if the call has a deadline. The watchdog is the real limit. */
const farMs: Millis = 2_000_000_000;
/** How often the client asks for the addresses of further nodes, while it is in use. */
const learnEveryMs: Millis = 60_000;

/** Returns the path of a route of the file store, with the parameters that are defined. */
export function pathOf(route: string, query: object): string {
  return `/v1/dfs/${route}?${new URLSearchParams(defined(query) as Record<string, string>).toString()}`;
}

export function fileRoute(name: string): string {
  return `files/${encodeURIComponent(name)}`;
}

export class Nodes {
  readonly clock = systemClock();
  /** How long a request may make no progress. */
  readonly patienceMs: Millis;
  /** How long a node may be silent before another one is asked. */
  readonly silentMs: Millis;
  readonly #random = systemRandom();
  readonly #servers: FailoverServers;
  readonly #send: ReturnType<typeof requestSender>;
  readonly #log: FailoverLog;
  readonly #stalls: Stalls;
  readonly #calls = new RunningCalls();
  readonly #closing = sharedAbortController();
  #learnAt: Millis = -Infinity;

  constructor(options: KvClientOptions) {
    this.patienceMs = options.timeoutMs ?? patienceMsDefault;
    this.silentMs = Math.min(failoverDefaults.silentMs, this.patienceMs / 3);
    this.#servers = new FailoverServers({ servers: addressesOf(options), random: this.#random });
    this.#send = requestSender({ ...loginOf(options), errorOf });
    this.#log = new FailoverLog(options.logger, this.clock, 'dfs');
    this.#stalls = new Stalls(this.clock, options.logger, 'dfs.stalled');
  }

  /**
   * Returns the signal for a public call, which aborts with DFS_ABORTED or DFS_TIMEOUT as its reason. Call `end` when
   * the call is over.
   */
  begin(
    call: string,
    { signal, timeoutMs = Infinity }: WaitOptions,
  ): { readonly signal: AbortSignal; readonly end: Cancel } {
    const over = new AbortController();
    const cancelled = signal === undefined ? this.#closing.signal : anySignal([signal, this.#closing.signal]);
    const cancel = (): void => over.abort(dfsError('DFS_ABORTED'));
    const timeout = new Watchdog(this.clock, timeoutMs, () =>
      over.abort(dfsError('DFS_TIMEOUT', { context: { call, timeoutMs } })),
    );
    timeout.restart();
    cancelled.addEventListener('abort', cancel);
    if (cancelled.aborted) cancel();
    const end = (): void => {
      timeout.stop();
      cancelled.removeEventListener('abort', cancel);
    };
    return { signal: over.signal, end };
  }

  /** Runs a public call, for which `close` waits. */
  run<Result>(call: string, wait: WaitOptions, work: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    const { signal, end } = this.begin(call, wait);
    return this.#calls.run(() => work(signal)).finally(end);
  }

  /** Makes attempts at the nodes until one succeeds. The request must be safe to repeat. */
  async ask<Result extends object>(signal: AbortSignal, attempt: (at: Attempt) => Promise<Result>): Promise<Result> {
    /** The last error with which a node has responded, and the last problem of any kind. */
    let refusal: GrpError | undefined;
    let lastProblem = 'no node has responded';
    const failure = (problem: string): GrpError => refusal ?? this.unreachable(problem);
    // Only an attempt that gets further than all before it is progress. Otherwise, retries could go on for ever.
    let sentBytesMax = 0;
    const givenUp = new AbortController();
    const watchdog = new Watchdog(this.clock, this.patienceMs, () => givenUp.abort(failure(lastProblem)));

    const tryAt = async (server: string, over: AbortSignal, notify?: () => void): Promise<Result | Setback> => {
      const onProgress = (sentBytes: number): void => {
        if (over.aborted) return;
        if (sentBytes > sentBytesMax) watchdog.restart();
        sentBytesMax = Math.max(sentBytesMax, sentBytes);
        notify?.();
      };
      try {
        const result = await attempt({ server, signal: over, onProgress });
        this.#noteSuccess(server);
        return result;
      } catch (cause) {
        const setback = setbackOf(server, cause);
        if (cause instanceof GrpError && cause.code.startsWith('DFS_')) refusal = cause;
        else if (setback.isLasting === true) refusal ??= cause as GrpError;
        lastProblem = setback.problem;
        if (!over.aborted) this.#log.retry(server, setback.problem);
        return setback;
      }
    };

    watchdog.restart();
    const call = callServers<Result>(tryAt, {
      ...failoverDefaults,
      hedgeMs: this.silentMs,
      servers: this.#servers,
      random: this.#random,
      clock: this.clock,
      isRepeatable: true,
      timeoutMs: farMs,
      signal: anySignal([signal, givenUp.signal]),
      errorOf: ({ problem }) => failure(problem),
    });
    const stall = () => ({ what: 'A request to the file store', waitsFor: `its nodes: ${lastProblem}` });
    return this.#stalls.during(call, stall).finally(() => watchdog.close());
  }

  /** Sends a request to one node, and returns the response, whose body has not been read yet. */
  async send({ server, signal }: Pick<Attempt, 'server' | 'signal'>, request: FileRequest): Promise<IncomingMessage> {
    return (await this.#send({ ...request, server, options: { signal } })).response;
  }

  /** Sends a request to one node, and returns the JSON document in its response. */
  async document<Document>(at: Pick<Attempt, 'server' | 'signal'>, request: FileRequest): Promise<Document> {
    const document = (await json(await this.send(at, request))) as { readonly schema?: unknown } | null;
    if (typeof document?.schema !== 'string') throw new Error('its response does not come from a node of grp');
    return document as Document;
  }

  /** Asks any node for a JSON document. */
  fetch<Document extends object>(signal: AbortSignal, request: FileRequest): Promise<Document> {
    return this.ask(signal, (at) => this.document<Document>(at, request));
  }

  /** Makes later requests begin at another node, because this one has failed in the middle of a transfer. */
  avoid(server: string, problem: string): void {
    this.#servers.failed(server);
    this.#log.retry(server, problem);
  }

  unreachable(problem: string, cause?: unknown): GrpError {
    return dfsError('DFS_META_UNREACHABLE', { context: { timeoutMs: this.patienceMs, problem }, cause });
  }

  async close(): Promise<void> {
    await this.#calls.finished(this.clock);
    this.#closing.abort();
  }

  #noteSuccess(server: string): void {
    this.#log.succeeded(server);
    if (this.clock.now() < this.#learnAt) return;
    this.#learnAt = this.clock.now() + learnEveryMs;
    const signal = anySignal([this.#closing.signal, AbortSignal.timeout(failoverDefaults.connectMs)]);
    type Status = { readonly servers: readonly { readonly http: string | null }[] };
    this.document<Status>({ server, signal }, { path: '/v1/kv/status' })
      .then(({ servers }) => this.#servers.learn(servers.flatMap(({ http }) => http ?? [])))
      .catch(() => {}); // a node without the role kv names no others
  }
}

/** Rebuilds the error in a response. A parameter that the route refuses is an invalid request, as for `DfsClient`. */
function errorOf(status: number, body: unknown): Error {
  const { code, kind, message, hint, context } = refusalOf(status, body);
  // A response without a code comes from a proxy.
  if (code === 'KV_UNAVAILABLE') return new Error(`it has responded with the status ${status}`);
  if (code === 'NODE_REQUEST_INVALID') {
    const advice = 'Check the options. A node of 0.10.0 knows neither attributes nor bytesHint.';
    return new GrpError({ code: 'DFS_REQUEST_INVALID', kind, message, hint: advice, context });
  }
  // These codes have a status of their own, from which their kind cannot be told.
  const isFailure = ['DFS_BUSY', 'DFS_FULL', 'DFS_DISK_FULL'].includes(code);
  return new GrpError({ code, kind: isFailure ? 'failure' : kind, message, hint, context });
}

/** Describes a failed attempt. @throws `cause`, if another node would respond in the same way */
function setbackOf(server: string, cause: unknown): Setback {
  if (!(cause instanceof GrpError)) {
    const certificate = certificateProblemIn(cause);
    const problem = `${server} cannot be reached (${causeText(cause)})`;
    return { type: 'setback', outcome: certificate === undefined ? 'unknown' : 'unreached', problem, certificate };
  }
  // The node lacks the role, or is too old for the route.
  const isUnfit = cause.code === 'NODE_ROLE_ABSENT' || cause.code === 'NODE_ROUTE_UNKNOWN';
  // A node that stops cancels its requests.
  const isPassing = cause.code === 'DFS_BUSY' || cause.code === 'DFS_ABORTED';
  if (!isUnfit && !isPassing && !mayRetry(cause, { isRepeatable: true, canFailOver: true })) throw cause;
  const isLasting = isUnfit || (!isPassing && cause.code.startsWith('DFS_'));
  const problem = `${cause.message.replace(/\.$/, '')} (${server})`;
  return { type: 'setback', outcome: isUnfit ? 'unreached' : 'unknown', problem, isLasting };
}
