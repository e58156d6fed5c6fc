// Sends a client's requests to the metadata service, the replicated log that holds names and versions. `DfsClient` and
// its puts and gets share one `MetaClient`.
//
// A request goes first to the presumed leader, or to the node in this process if there is one. If that node refuses,
// fails or is slow, `callServers` from @grp/core tries the other nodes, possibly while the first attempt is still in
// flight. An attempt that gets no usable reply ends in a `Setback`. There are three ways to send a request:
// - `ask` returns the first usable reply, or undefined after `requestMs`.
// - `askWhileMoving` waits longer if bytes are still moving on a slow link. Puts and gets use it.
// - `expect` also retries after transient failures, and turns final failures into errors.
//
// Repeating a write is safe, because the store recognizes its request id. The store remembers only recent ids, so a
// removal or small put also carries a log position from before its first attempt. If the store may have forgotten ids
// since that position, it replies `too-old` instead of risking a second execution. See src/client/positions.ts.
import { type Clock, type OpenOptions, type Random, type StreamEnd, GrpError, type Millis } from '@grp/core';
import {
  callServers,
  FailoverBackoff,
  failoverDefaults,
  FailoverServers,
  sleep,
  type FailoverAttempt,
  type Setback,
  anySignal,
  sharedAbortController,
  FailoverLog,
  otherStoreProblem,
  graceAfter,
} from '@grp/core/internal';
import { decodeReply, encodeRequest } from '../../codec.ts';
import type { ClientConfig } from '../../config.ts';
import type { MetaReply, MetaRequest } from '../../messages.ts';
import type { TransferConfig } from '../net/config.ts';
import type { ServerId } from '../../model.ts';
import type { Peers } from '../net/peer.ts';
import { rememberedMs } from '../net/progress.ts';
import { otherStore } from '../net/session.ts';
import type { BlobStore } from '../store/blob-store.ts';
import type { FrameBuffers } from '../store/frame-buffers.ts';
import type { Waits } from './waits.ts';
import type { YoungGarbage } from './young-garbage.ts';
import { finalFailure, forgotten, unansweredError, type Failure } from '../../client/failure.ts';
import { KnownPosition, WriteAttempts } from '../../client/positions.ts';
import { dfsError } from '../../errors.ts';

/** What the parts of a client share. */
export interface ClientContext {
  /** The connections to the servers. A peer's `patienceMs` is the extra time that it gets because its link is slow. */
  readonly peers: Peers;
  /** Memory for the frames of puts. */
  readonly buffers: FrameBuffers;
  /** Provokes cheap garbage collections while the program reads a lot of content. */
  readonly garbage: YoungGarbage;
  /** Collects successes and failures, so that the warning about a stuck call can say what it is waiting for. */
  readonly waits: Waits;
  /** The addresses that the program has given. The client learns of further nodes from them. */
  readonly servers: readonly string[];
  /** The metadata service in this process, asked before all others. */
  readonly local: ((request: MetaRequest) => Promise<MetaReply>) | undefined;
  /**
   * The nearest file server. If it runs in this process, `store` is its blob store, and `incarnation` returns the log
   * position of its latest join.
   */
  readonly near: ServerId | undefined;
  readonly store: BlobStore | undefined;
  readonly incarnation: (() => number) | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly config: ClientConfig;
  readonly transfer: TransferConfig;
  /** Logs retries and failovers. */
  readonly logger?: OpenOptions['logger'];
  /** Called with an error that indicates a bug in grp. */
  readonly onFatal: (cause: unknown) => void;
}

interface AttemptOptions {
  /** Tracks all attempts of the same write, and chooses the log position that they carry. */
  readonly write: WriteAttempts | undefined;
  /** Aborts when the call has ended. */
  readonly over: AbortSignal;
  readonly onProgress: (() => void) | undefined;
}

/** Stands for `ClientContext.local` in the list of servers. */
const localAddress = '';
/**
 * `hedgeMs` is how long a request waits for one node before it is also sent to the next. The times are short, because
 * nodes serve metadata from memory and elections are quick.
 */
const timings = { hedgeMs: 100, backoffMinMs: failoverDefaults.backoffMinMs, backoffMaxMs: 250 };
/** How a connection ends if it never opened. Only then is it certain that the request was not delivered. */
const closedPort: StreamEnd = 'refused';
/** Thrown by `callServers` when it gives up, and turned into `undefined` by `#call`. */
const noResponse = new Error('no node responded');

/**
 * Sends requests to the metadata service, and keeps two hints about which node to ask first. `#leader` comes from the
 * store's list of servers, and takes priority. `#servers.leader` is what `callServers` has learned from replies and
 * redirects.
 */
export class MetaClient {
  readonly #context: ClientContext;
  readonly #servers: FailoverServers;
  readonly #failovers: FailoverLog;
  /** A leader that has recently been slow. Until the time `until`, `learn` does not make it the first node to ask. */
  #slowLeader = { address: '', until: -Infinity };
  readonly #closed = sharedAbortController();
  /** The leader as last reported to `learn`. It is forgotten if it fails, is slow, or another node responds first. */
  #leader: string | undefined;
  /** The log position from the latest reply that contained one. */
  readonly #position = new KnownPosition();
  /** The requests for a log position that are in flight, by address. Concurrent writes share one request. */
  readonly #positionRequests = new Map<string, Promise<MetaReply | Setback>>();

  constructor(context: ClientContext) {
    const { servers, local, random, clock, logger } = context;
    this.#failovers = new FailoverLog(logger, clock, 'dfs');
    this.#context = context;
    const all = local === undefined ? servers : [localAddress, ...servers];
    this.#servers = new FailoverServers({ servers: all, random });
    if (local !== undefined) this.#servers.worked(localAddress);
  }

  /**
   * Sends a request, and returns the first reply other than `not-leader`. Returns undefined if no node has responded in
   * time, `signal` was aborted, or the client is closed.
   */
  ask(request: MetaRequest, signal?: AbortSignal, write?: WriteAttempts): Promise<MetaReply | undefined> {
    const attempt: FailoverAttempt<MetaReply> = (address, over, onProgress) =>
      this.#attempt(address, request, { write, over, onProgress });
    return this.#call(request, attempt, signal);
  }

  /** Starts to track the attempts of one write. Pass the result with each request of that write. */
  beginWrite(): WriteAttempts {
    return new WriteAttempts(this.#position);
  }

  /**
   * Like `ask`, for a caller that would retry after a timeout. If an attempt is still transferring bytes when the time
   * is up, this waits for that attempt, because a retry would only queue up behind it.
   * @param onProgress is called whenever that attempt makes progress after the timeout
   */
  async askWhileMoving(
    request: MetaRequest,
    onProgress: () => void,
    write?: WriteAttempts,
  ): Promise<MetaReply | undefined> {
    const { clock, transfer } = this.#context;
    // The attempt that made progress most recently, and when.
    let moving: { readonly attempt: Promise<MetaReply | Setback>; readonly at: number } | undefined;
    let isOverdue = false;
    const reply = await this.#call(request, (address, over, advanced) => {
      const moved = (): void => {
        moving = { attempt, at: clock.now() };
        if (isOverdue) onProgress();
        else advanced?.();
      };
      const attempt: Promise<MetaReply | Setback> = this.#attempt(address, request, { write, over, onProgress: moved });
      return attempt;
    });
    // An attempt counts as still moving if it has made progress in the second half of the timeout.
    if (reply !== undefined || moving === undefined || clock.now() - moving.at > transfer.requestMs / 2) return reply;

    isOverdue = true;
    const late = await moving.attempt;
    return 'kind' in late ? late : undefined;
  }

  /** Runs `attempt` at one node after another, until one replies. Returns undefined after a timeout or an abort. */
  async #call(
    { kind }: MetaRequest,
    attempt: FailoverAttempt<MetaReply>,
    signal?: AbortSignal,
  ): Promise<MetaReply | undefined> {
    const { clock, random, transfer, local } = this.#context;
    if (this.#leader !== this.#servers.leader && this.#leader !== undefined) this.#servers.lead(this.#leader);
    const over = signal === undefined ? this.#closed.signal : anySignal([signal, this.#closed.signal]);
    const first = this.firstAddress;
    // Allow more time if the link to the first node is slow. `localAddress` is falsy, and has no link.
    const hedgeMs = timings.hedgeMs + (first ? graceAfter(this.#context.peers.at(first).patienceMs) : 0);
    const settings = { ...timings, hedgeMs, clock, timeoutMs: transfer.requestMs, servers: this.#servers, random };
    try {
      return await callServers<MetaReply>(attempt, {
        ...settings,
        signal: over,
        isRepeatable: true,
        errorOf: () => noResponse,
        // The reply to a lookup can contain a small file, and any node can serve it, so it pays to avoid a slow node.
        onSlow: kind === 'lookup' && local === undefined ? this.#noteSlow : undefined,
      });
    } catch (cause) {
      if (this.#servers.leader === undefined) this.#leader = undefined; // the leader was silent for too long
      if (cause === noResponse || over.aborted) return undefined;
      throw cause;
    }
  }

  /**
   * Retries the request until its reply has the expected kind, and returns that reply.
   * @throws GrpError if the reply is a final failure, the call is aborted, or `requestMs` has passed
   */
  async expect<Kind extends MetaReply['kind']>(
    kind: Kind,
    request: MetaRequest,
    signal: AbortSignal | undefined,
  ): Promise<Extract<MetaReply, { kind: Kind }>> {
    const { clock, config, transfer } = this.#context;
    const { requestMs: timeoutMs } = transfer;
    const until = clock.now() + timeoutMs;
    const name = 'name' in request ? request.name : undefined;
    const write = this.beginWrite();
    for (const backoff = new FailoverBackoff({ firstMs: config.retryMs, maxMs: config.retryMaxMs }); ;) {
      const reply = await this.ask(request, signal, write);
      if (signal?.aborted === true || this.#closed.signal.aborted) {
        throw failureOf({ code: 'DFS_ABORTED', context: {} }, name, signal);
      }
      if (reply?.kind === kind) return reply as Extract<MetaReply, { kind: Kind }>;
      // An earlier attempt may have taken effect, but the store can no longer tell, so a retry is not safe. The
      // argument of `forgotten` is the time since the first attempt.
      if (reply?.kind === 'too-old') throw failureOf(forgotten(Math.round(clock.now() - until + timeoutMs)), name);
      const failure = reply && finalFailure(reply);
      if (failure !== undefined) throw failureOf(failure, name);
      const pauseMs = backoff.next();
      if (clock.now() + pauseMs >= until) throw unansweredError(reply, timeoutMs);
      await sleep(clock, pauseMs);
    }
  }

  /** The addresses that the program has given, and those that the client has learned since. */
  get addresses(): readonly string[] {
    return this.#servers.all.filter((address) => address !== localAddress);
  }

  /** The node that gets the next request first, or undefined if no node is preferred. */
  get firstAddress(): string | undefined {
    return this.#leader ?? this.#servers.leader;
  }

  /**
   * Records the current addresses of the nodes, and which of them is the leader. A client that runs inside a node
   * ignores `leader`, so that it keeps asking its own node first.
   */
  learn(servers: readonly string[], leader: string | undefined): void {
    this.#servers.learn(servers);
    const isSlow = leader === this.#slowLeader.address && this.#context.clock.now() < this.#slowLeader.until;
    if (this.#context.local === undefined && !isSlow) this.#leader = leader;
  }

  /**
   * Called when a lookup or a get has found this server too slow. If it is the leader, the client stops preferring it
   * for `rememberedMs`. Another node can still redirect a write to it.
   */
  readonly #noteSlow = (address: string, waitedMs: Millis): void => {
    this.#failovers.slow(address, waitedMs);
    if (address !== this.#leader) return;
    this.#slowLeader = { address, until: this.#context.clock.now() + rememberedMs };
    this.#leader = undefined;
  };

  /**
   * Called when a get has switched from a slow server to another server. Lookups switch too, because at the slow server
   * they would wait behind the rest of the abandoned frame.
   */
  follow(from: string, to: string, waitedMs: Millis): void {
    if (this.firstAddress === from) this.#servers.worked(to);
    this.#noteSlow(from, waitedMs);
  }

  /** Ends all requests. */
  close(): void {
    this.#closed.abort();
  }

  #attempt(address: string, request: MetaRequest, how: AttemptOptions): Promise<MetaReply | Setback> {
    const { write, onProgress } = how;
    const isWrite = request.kind === 'commit-put' || request.kind === 'remove';
    if (write === undefined || !isWrite) return this.#askAt(address, request, onProgress);
    return this.#writeAt(address, request, { ...how, write });
  }

  /**
   * Sends a write to one node, and resends it if the node refuses its position as too old and a retry is safe. If the
   * write needs a fresh position, it is fetched from the same node first. That also avoids sending the write to a node
   * that has just failed, which would leave its outcome unknown.
   */
  async #writeAt(
    address: string,
    request: MetaRequest,
    { write, over, onProgress }: AttemptOptions & { readonly write: WriteAttempts },
  ): Promise<MetaReply | Setback> {
    if (write.needsPosition(request, this.#context.clock.now())) {
      const listed = await this.#fetchPosition(address);
      if (!('kind' in listed)) return listed;
    }
    while (!over.aborted) {
      const sent = write.begin(request);
      const result = await this.#askAt(address, sent, onProgress);
      if (!write.end(sent, replyIn(result))) return result;
    }
    return { type: 'setback', outcome: 'unreached', problem: 'the call has ended' };
  }

  /** Asks for the list of servers, only because that reply contains a log position, which `#askAt` records. */
  #fetchPosition(address: string): Promise<MetaReply | Setback> {
    let listed = this.#positionRequests.get(address);
    if (listed === undefined) {
      listed = this.#askAt(address, { kind: 'servers' }).finally(() => this.#positionRequests.delete(address));
      this.#positionRequests.set(address, listed);
    }
    return listed;
  }

  /** Sends one request to one node. Returns a `Setback` if the node does not respond or is not the leader. */
  async #askAt(address: string, request: MetaRequest, onProgress?: () => void): Promise<MetaReply | Setback> {
    const { local, peers, waits } = this.#context;
    const server = address || 'this node';
    let reply: MetaReply | undefined;
    let failure: unknown;
    const leader = this.#leader;
    try {
      if (address === localAddress) reply = await local?.(request);
      else reply = decodeReply(await peers.at(address).meta(encodeRequest(request), onProgress));
    } catch (cause) {
      failure = cause instanceof GrpError ? cause.context['problem'] : undefined;
    }

    // `Peer` describes a failed connection as "ADDRESS: REASON". An address can lead to an unrelated store, for example
    // behind a tunnel.
    const isOtherStore = failure === `${address}: ${otherStore}`;
    this.#position.note(reply, this.#context.clock.now());
    if (reply !== undefined || isOtherStore) waits.noteReached();

    // The presumed leader was asked first. Forget it if it has refused, or if another node has served the request. But
    // keep a different leader that was learned while this request was in flight.
    const isRefused = reply === undefined || reply.kind === 'not-leader';
    const isLeaderDoubtful = address === leader ? isRefused : !isRefused;
    if (this.#leader === leader && isLeaderDoubtful) this.#leader = undefined;
    if (reply !== undefined && reply.kind !== 'not-leader') {
      waits.noteResponse();
      this.#failovers.succeeded(server);
      return reply;
    }

    const problem = isOtherStore
      ? otherStoreProblem(server)
      : `${server} ${reply === undefined ? 'did not respond' : 'does not lead'}`;
    if (isOtherStore) this.#failovers.otherStore(server);
    else if (!this.#closed.signal.aborted) this.#failovers.retry(server, problem);
    waits.noteSetback(address, problem);
    const wasNotSent = failure === `${address}: ${closedPort}`;
    if (reply === undefined) return { type: 'setback', outcome: wasNotSent ? 'unreached' : 'unknown', problem };
    return { type: 'setback', outcome: 'refused', problem, leader: reply.leader };
  }
}

/**
 * Converts the result of an attempt for `WriteAttempts.end`. A request that certainly was not executed (the outcomes
 * `unreached` and `refused`) is treated like `not-leader`. Returns undefined if the server may have executed it.
 */
function replyIn(result: MetaReply | Setback): MetaReply | undefined {
  if ('kind' in result) return result;
  return result.outcome === 'unknown' ? undefined : { kind: 'not-leader' };
}

/**
 * Creates the error of a put, a get or another request. It adds the file's name to the context. For DFS_ABORTED, the
 * signal's reason becomes the cause.
 */
export function failureOf(
  { code, context, hint, cause: ownCause }: Failure & { readonly cause?: unknown },
  name?: string,
  signal?: AbortSignal,
): GrpError {
  const cause: unknown = code === 'DFS_ABORTED' && signal?.aborted === true ? signal.reason : ownCause;
  return dfsError(code, { context: name === undefined ? context : { ...context, name }, hint, cause });
}
