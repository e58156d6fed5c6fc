import {
  callServers,
  FailoverBackoff,
  failoverDefaults,
  FailoverServers,
  sleep,
  type Clock,
  type FailoverAttempt,
  type OpenOptions,
  type Random,
  type Setback,
  type StreamEnd,
  GrpError,
  type Millis,
} from '@grp/core';
import { anySignal, sharedAbortController } from '@grp/core/compat';
import { FailoverLog, otherStoreProblem, graceAfter } from '@grp/core/internal';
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
  readonly peers: Peers;
  /** Memory for the frames of puts. */
  readonly buffers: FrameBuffers;
  readonly garbage: YoungGarbage;
  readonly waits: Waits;
  /** The first nodes to ask. */
  readonly servers: readonly string[];
  /** The metadata service in this process, asked before all others. */
  readonly local: ((request: MetaRequest) => Promise<MetaReply>) | undefined;
  /** The nearest file server, and its content if it is in this process. */
  readonly near: ServerId | undefined;
  readonly store: BlobStore | undefined;
  readonly incarnation: (() => number) | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly config: ClientConfig;
  readonly transfer: TransferConfig;
  /** Gets the retries and failovers. */
  readonly logger?: OpenOptions['logger'];
  /** Called after a bug in grp. */
  readonly onFatal: (cause: unknown) => void;
}

interface Attempting {
  readonly write: WriteAttempts | undefined;
  /** Aborts when the call has ended. */
  readonly over: AbortSignal;
  readonly onProgress: (() => void) | undefined;
}

const localAddress = '';
/** Metadata comes from memory, and elections are short, so a client does not wait long for one node. */
const timings = { hedgeMs: 100, backoffMinMs: failoverDefaults.backoffMinMs, backoffMaxMs: 250 };
/** The end of a connection that has never opened, so no request on it has arrived. */
const closedPort: StreamEnd = 'refused';
const noResponse = new Error('no node responded');

/**
 * Sends requests to the metadata service, like all clients of grp with failover. Requests can be repeated safely,
 * because every change has a request id, and a write also names a position.
 */
export class MetaClient {
  readonly #context: ClientContext;
  readonly #servers: FailoverServers;
  readonly #failovers: FailoverLog;
  /** A leader that responds slowly. */
  #slow = { address: '', until: -Infinity };
  readonly #closed = sharedAbortController();
  /** The leader, according to another node. Forgotten when it does not respond. */
  #leader: string | undefined;
  readonly #position = new KnownPosition();
  /** The requests for a position, by address. Writes that start together share one. */
  readonly #fetching = new Map<string, Promise<MetaReply | Setback>>();

  constructor(context: ClientContext) {
    const { servers, local, random, clock, logger } = context;
    this.#failovers = new FailoverLog(logger, clock, 'dfs');
    this.#context = context;
    const all = local === undefined ? servers : [localAddress, ...servers];
    this.#servers = new FailoverServers({ servers: all, random });
    if (local !== undefined) this.#servers.worked(localAddress);
  }

  /**
   * Returns any reply except `not-leader`. Undefined: no node has responded in time, `signal` was aborted, or the
   * client is closed.
   */
  ask(request: MetaRequest, signal?: AbortSignal, write?: WriteAttempts): Promise<MetaReply | undefined> {
    const attempt: FailoverAttempt<MetaReply> = (address, over, onProgress) =>
      this.#attempt(address, request, { write, over, onProgress });
    return this.#call(request, attempt, signal);
  }

  /** Pass the result with each request of one put. */
  beginWrite(): WriteAttempts {
    return new WriteAttempts(this.#position);
  }

  /**
   * Like `ask`, for a caller that would repeat the request. If the time is over while an attempt advances, this waits for it,
   * because a second copy would only queue up behind the first.
   * @param onProgress is called from then on
   */
  async askWhileMoving(
    request: MetaRequest,
    onProgress: () => void,
    write?: WriteAttempts,
  ): Promise<MetaReply | undefined> {
    const { clock, transfer } = this.#context;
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
    if (reply !== undefined || moving === undefined || clock.now() - moving.at > transfer.requestMs / 2) return reply;

    isOverdue = true;
    const late = await moving.attempt;
    return 'kind' in late ? late : undefined;
  }

  async #call(
    { kind }: MetaRequest,
    attempt: FailoverAttempt<MetaReply>,
    signal?: AbortSignal,
  ): Promise<MetaReply | undefined> {
    const { clock, random, transfer, local } = this.#context;
    if (this.#leader !== this.#servers.leader && this.#leader !== undefined) this.#servers.lead(this.#leader);
    const over = signal === undefined ? this.#closed.signal : anySignal([signal, this.#closed.signal]);
    const first = this.firstAddress;
    const hedgeMs = timings.hedgeMs + (first ? graceAfter(this.#context.peers.at(first).patienceMs) : 0);
    const settings = { ...timings, hedgeMs, clock, timeoutMs: transfer.requestMs, servers: this.#servers, random };
    try {
      return await callServers<MetaReply>(attempt, {
        ...settings,
        signal: over,
        isRepeatable: true,
        errorOf: () => noResponse,
        // A lookup brings a small file, and each server can respond to it.
        onSlow: kind === 'lookup' && local === undefined ? this.#noteSlow : undefined,
      });
    } catch (cause) {
      if (this.#servers.leader === undefined) this.#leader = undefined; // it was silent for too long
      if (cause === noResponse || over.aborted) return undefined;
      throw cause;
    }
  }

  /** Repeats the request until the response has the expected kind or is final. @throws GrpError */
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
      if (reply?.kind === 'too-old') throw failureOf(forgotten(Math.round(clock.now() - until + timeoutMs)), name);
      const final = reply && finalFailure(reply);
      if (final !== undefined) throw failureOf(final, name);
      const pauseMs = backoff.next();
      if (clock.now() + pauseMs >= until) throw unansweredError(reply, timeoutMs);
      await sleep(clock, pauseMs);
    }
  }

  /** The given and the learnt addresses. */
  get addresses(): readonly string[] {
    return this.#servers.all.filter((address) => address !== localAddress);
  }

  /** The node that gets the next request first. Undefined: none is known to be better than the others. */
  get firstAddress(): string | undefined {
    return this.#leader ?? this.#servers.leader;
  }

  /** The current addresses of the nodes, and which of them leads. A client inside a node keeps asking this node first. */
  learn(servers: readonly string[], leader: string | undefined): void {
    this.#servers.learn(servers);
    const isSlow = leader === this.#slow.address && this.#context.clock.now() < this.#slow.until;
    if (this.#context.local === undefined && !isSlow) this.#leader = leader;
  }

  /** A lookup or a get has left this server. For a while, it is asked first only if another one names it for a write. */
  readonly #noteSlow = (address: string, waitedMs: Millis): void => {
    this.#failovers.slow(address, waitedMs);
    if (address !== this.#leader) return;
    this.#slow = { address, until: this.#context.clock.now() + rememberedMs };
    this.#leader = undefined;
  };

  /** A get has moved from one server to another. Lookups follow it, because they would wait behind the rest of its frame. */
  follow(from: string, to: string, waitedMs: Millis): void {
    if (this.firstAddress === from) this.#servers.worked(to);
    this.#noteSlow(from, waitedMs);
  }

  /** Ends all requests. */
  close(): void {
    this.#closed.abort();
  }

  #attempt(address: string, request: MetaRequest, how: Attempting): Promise<MetaReply | Setback> {
    const { write, onProgress } = how;
    const isWrite = request.kind === 'commit-put' || request.kind === 'remove';
    if (write === undefined || !isWrite) return this.#askAt(address, request, onProgress);
    return this.#writeAt(address, request, { ...how, write });
  }

  /** The position comes from the same server, so a write is not sent to one that has just gone. */
  async #writeAt(
    address: string,
    request: MetaRequest,
    { write, over, onProgress }: Attempting & { readonly write: WriteAttempts },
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

  #fetchPosition(address: string): Promise<MetaReply | Setback> {
    let listed = this.#fetching.get(address);
    if (listed === undefined) {
      listed = this.#askAt(address, { kind: 'servers' }).finally(() => this.#fetching.delete(address));
      this.#fetching.set(address, listed);
    }
    return listed;
  }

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
    const isOtherStore = failure === `${address}: ${otherStore}`;
    this.#position.note(reply, this.#context.clock.now());
    if (reply !== undefined || isOtherStore) waits.noteReached();
    // The leader was asked first. If another node responds earlier, or the leader refuses, it is not the one to ask.
    const isRefused = reply === undefined || reply.kind === 'not-leader';
    if (this.#leader === leader && isRefused === (address === leader)) this.#leader = undefined;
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

/** Undefined: the server may have executed the request, and has not responded. */
function replyIn(result: MetaReply | Setback): MetaReply | undefined {
  if ('kind' in result) return result;
  return result.outcome === 'unknown' ? undefined : { kind: 'not-leader' };
}

/**
 * Creates the error of a put, a get or another request. It contains the name of the file, and the reason of an aborted
 * signal.
 */
export function failureOf(
  { code, context, hint, cause: given }: Failure & { readonly cause?: unknown },
  name?: string,
  signal?: AbortSignal,
): GrpError {
  const cause: unknown = code === 'DFS_ABORTED' && signal?.aborted === true ? signal.reason : given;
  return dfsError(code, { context: name === undefined ? context : { ...context, name }, hint, cause });
}
