import {
  callServers,
  causeText,
  failoverDefaults,
  FailoverServers,
  GrpError,
  sleep,
  systemClock,
  systemRandom,
  type Clock,
  type Millis,
  type Random,
  type Setback,
} from '@grp/core';
import { anySignal, sharedAbortController } from '@grp/core/compat';
import { mayRetry } from '@grp/core/edge';
import { create } from '@grp/core/wire';
import type {
  Carried,
  ExecuteOptions,
  KvBackend,
  KvMember,
  LeaseRoute,
  ReadOptions,
  WatchedEvents,
  WatchedRange,
  WatchOptions,
} from '../backend.ts';
import { Batcher, carriedOf as answerOf, hasLongAnswer, isReadOnly } from '../batcher.ts';
import { encodeCommand, type CommandRequest } from '../codec.ts';
import { kvError, wentBackError } from '../errors.ts';
import {
  DeleteRangeRequest,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
  RangeRequest,
  RangeResponse,
} from '../messages.ts';
import {
  carriedOf,
  commandDocument,
  messageOf,
  revisionOf,
  signOfLifeMs,
  signOfLifeMsBefore,
  watchedEventsOf,
  jsonOf,
  type JsonObject,
  type WatchLine,
} from './documents.ts';
import { jsonFrom, type KvTransport, type TransportOptions } from './transport.ts';

interface KvHttpOptions {
  /** As `host:port`. */
  readonly servers: readonly string[];
  readonly transport: KvTransport;
  readonly timeoutMs?: number | undefined;
  readonly clock?: Clock | undefined;
  readonly random?: Random | undefined;
  /** Gets a function that returns the servers that this client knows. */
  readonly leaseRoute?: ((servers: () => readonly string[]) => Promise<LeaseRoute>) | undefined;
}

/** Part of the response to `/v1/kv/status`. Earlier versions do not send all of it. */
interface StatusDocument {
  readonly servers?: readonly ({
    readonly id: string;
    readonly leader: boolean;
    readonly http: string | null;
  } & Partial<Pick<KvMember, 'name' | 'address' | 'alive'>>)[];
}

const timeoutMsDefault = 10_000;
/** If a watch has not begun after this time, another server is asked, too. */
const beginMs = 5_000;
/** A watch checks this often whether it has heard from its server, which may miss one heartbeat. */
const lookMs = 1_000;
const looksMax = (everyMs: Millis): number => 1 + Math.ceil((2.5 * everyMs) / lookMs);
/** A renewal or the start of a watch is sent again after so long, because its connection may be dead. It doubles each time. */
const silentMs = failoverDefaults.silentMs;
const silentMsMax = 16_000;
const learnEveryMs = 10_000;
/** A read or a write takes some milliseconds, a change of leaders some hundred. */
const hedgeMs = 1_000;

/** Most bytes of the commands that are sent together, and of those that wait. */
const batchBytesMax = 900_000;
const waitingBytesMax = 268_435_456;
/** How servers of earlier versions refuse several commands together, and how long each one is then sent alone. */
const unknownRoute = 'NODE_ROUTE_UNKNOWN';
const aloneMs = 60_000;

/** Whether a command can be sent together with others. Reads need no entry in the log, and the rest is rare. */
function isShared(request: CommandRequest): boolean {
  return sharedKinds.includes(request.case ?? '') || (request.case === 'txn' && !isReadOnly(request.value));
}
const sharedKinds: readonly string[] = ['put', 'deleteRange', 'leaseKeepAlive'];

const unreached = 'Check the addresses of the servers, and that they run. An unanswered write may still take effect.';

/** Speaks to the servers of a store as if they were one. */
export class KvHttpClient implements KvBackend {
  readonly #servers: FailoverServers;
  readonly #transport: KvTransport;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #timeoutMs: number;
  readonly #over = sharedAbortController();
  readonly #batcher: Batcher;
  readonly #options: KvHttpOptions;
  #learntAt = -Infinity;
  /** The greatest revision in any response. */
  #newest = 0;
  /** Until then, each command is sent alone. */
  #aloneUntil = -Infinity;

  constructor(options: KvHttpOptions) {
    const { servers, clock = systemClock(), random = systemRandom(), timeoutMs = timeoutMsDefault } = options;
    this.#options = options;
    this.#servers = new FailoverServers({ servers, random });
    this.#transport = options.transport;
    this.#clock = clock;
    this.#random = random;
    this.#timeoutMs = timeoutMs;
    this.#batcher = new Batcher({
      clock,
      newRequestId: () => this.#newId(),
      entryBytesMax: batchBytesMax,
      waitingBytesMax,
      propose: async (batch) => {
        const commands = Buffer.from(batch.buffer, batch.byteOffset, batch.length).toString('base64');
        const { answers } = (await this.#ask('batch', { commands })) as { readonly answers: string };
        return Buffer.from(answers, 'base64');
      },
    });
  }

  async execute<Request extends CommandRequest>(
    request: Request,
    { requestId, signal, timeoutMs }: ExecuteOptions = {},
  ): Promise<Carried<Request>> {
    const isAlone = requestId !== undefined || signal !== undefined || timeoutMs !== undefined;
    if (!isAlone && isShared(request) && this.#clock.now() >= this.#aloneUntil) {
      try {
        return this.#noted(answerOf<Request>(await this.#batcher.add(encodeCommand(request), hasLongAnswer(request))));
      } catch (cause) {
        if (!(cause instanceof GrpError && cause.code === unknownRoute)) throw cause;
        this.#aloneUntil = this.#clock.now() + aloneMs;
      }
    }
    const [name, body] = commandDocument(request, requestId ?? this.#newId());
    const isUrgent = request.case === 'leaseKeepAlive';
    return this.#noted(carriedOf(request, await this.#ask(name, body, { signal, timeoutMs }, isUrgent)));
  }

  async range(request: RangeRequest, options?: ReadOptions) {
    const document = await this.#ask('range', jsonOf(RangeRequest, request), options);
    return this.#noted({
      revision: revisionOf(document),
      value: messageOf(RangeResponse, withoutHead(document), true),
    });
  }

  async timeToLive(request: LeaseTimeToLiveRequest, options?: ReadOptions) {
    const document = await this.#ask('lease-time-to-live', jsonOf(LeaseTimeToLiveRequest, request), options);
    const value = messageOf(LeaseTimeToLiveResponse, withoutHead(document), true);
    return { revision: revisionOf(document), value };
  }

  async leases(options?: ReadOptions): Promise<readonly bigint[]> {
    const { leases } = (await this.#ask('leases', {}, options)) as { readonly leases: readonly string[] };
    return leases.map(BigInt);
  }

  /** Servers of earlier versions do not say who is down. */
  async members({ signal, timeoutMs = this.#timeoutMs }: ReadOptions = {}): Promise<readonly KvMember[]> {
    const { servers = [] } = await this.#call(signal, timeoutMs, (server, over) =>
      this.#status(server, { signal: over, timeoutMs }),
    );
    return servers.map(({ id, name = id, leader, http, address = http ?? '', alive = true }) => {
      return { name, address, http: http ?? undefined, alive, leader };
    });
  }

  async *watch({ key, rangeEnd, prevKv = false, fromRevision }: WatchedRange, { signal }: WatchOptions = {}) {
    const range = jsonOf(DeleteRangeRequest, create(DeleteRangeRequest, { key, rangeEnd, prevKv }));
    const over = this.#untilClosed(signal);
    let next = fromRevision;
    // A revision that the store is known to have had. A watch may also begin at one that is yet to come.
    let seen = Math.min((fromRevision ?? 1) - 1, this.#newest);
    let hasBegun = false;
    while (!over.aborted) {
      const connection = new AbortController();
      const end = anySignal([over, connection.signal]);
      const body = { ...range, ...(next !== undefined && { fromRevision: next }) };
      try {
        const [server, lines] = await this.#open(body, end);
        const isSilent = (): void => {
          this.#servers.failed(server);
          connection.abort();
        };
        let isFirst = true;
        for await (const { revision, events, newest } of this.#heard(lines, isSilent, end)) {
          if (newest !== undefined && newest < seen) await this.#checkHas(seen, end);
          seen = Math.max(seen, isFirst ? Math.min(revision, newest ?? 0) : revision);
          next = revision + 1;
          const told: WatchedEvents =
            isFirst && hasBegun ? { revision, events, isResumed: true } : { revision, events };
          isFirst = false;
          hasBegun = true;
          yield told;
        }
      } catch (cause) {
        if (over.aborted) return;
        if (cause instanceof GrpError) throw cause;
        await sleep(this.#clock, failoverDefaults.backoffMinMs, over);
      } finally {
        connection.abort();
      }
    }
  }

  async leaseRoute(): Promise<LeaseRoute | undefined> {
    return this.#options.leaseRoute?.(() => this.#servers.all);
  }

  get closed(): AbortSignal {
    return this.#over.signal;
  }

  close(): void {
    this.#over.abort(kvError('KV_CLOSED'));
  }

  #noted<Answer extends { readonly revision: number }>(answer: Answer): Answer {
    this.#newest = Math.max(this.#newest, answer.revision);
    return answer;
  }

  /** A server's replica may only be behind, so a majority must say it. @throws GrpError KV_COMPACTED */
  async #checkHas(seen: number, signal: AbortSignal): Promise<void> {
    const request = create(RangeRequest, { key: new Uint8Array(1), countOnly: true });
    const { revision } = await this.range(request, { signal, timeoutMs: Infinity });
    if (revision < seen) throw wentBackError(seen, revision);
  }

  /** The response of the first server that has one: a request may reach several, and takes effect once. */
  #ask(
    name: string,
    body: object,
    { signal, timeoutMs = this.#timeoutMs }: ReadOptions = {},
    isUrgent = false,
  ): Promise<object> {
    const ask = async (server: string, over: AbortSignal): Promise<object> => {
      const lines = await this.#transport.post(server, `/v1/kv/${name}`, body, { signal: over, timeoutMs });
      const answer = await jsonFrom(lines);
      void this.#learn(server);
      return answer;
    };
    return this.#call(signal, timeoutMs, isUrgent ? this.#impatient(ask) : ask);
  }

  #open(body: object, signal: AbortSignal): Promise<readonly [server: string, lines: AsyncIterable<string>]> {
    const open = this.#impatient(
      async (server, over) =>
        [server, await this.#transport.post(server, '/v1/kv/watch', body, { signal: over })] as const,
    );
    return this.#call(signal, Infinity, (server) => open(server, signal));
  }

  /** Gives up an attempt that gets no response, so that even a client with one server tries a new connection. */
  #impatient<Answer>(ask: (server: string, signal: AbortSignal) => Promise<Answer>): typeof ask {
    const limits = new Map<string, Millis>();
    return async (server, signal) => {
      const limitMs = limits.get(server) ?? silentMs;
      const late = new AbortController();
      const cancel = this.#clock.wakeAt(this.#clock.now() + limitMs, () => {
        limits.set(server, Math.min(2 * limitMs, silentMsMax));
        late.abort();
      });
      try {
        return await ask(server, anySignal([signal, late.signal]));
      } catch (cause) {
        throw late.signal.aborted ? new Error(`no response within ${limitMs} ms`) : cause;
      } finally {
        cancel();
      }
    };
  }

  #call<Answer extends object>(
    signal: AbortSignal | undefined,
    timeoutMs: number,
    ask: (server: string, signal: AbortSignal) => Promise<Answer>,
  ): Promise<Answer> {
    if (this.#over.signal.aborted) throw kvError('KV_CLOSED');
    let hint: string | undefined;
    let asked = 0;
    const attempt = async (server: string, over: AbortSignal): Promise<Answer | Setback> => {
      asked++;
      try {
        return await ask(server, over);
      } catch (cause) {
        const code = cause instanceof GrpError ? cause.code : undefined;
        hint = code === 'NODE_ROLE_ABSENT' || code === 'KV_UNAVAILABLE' ? (cause as GrpError).hint : undefined;
        // Another server may have carried it out.
        if (code === unknownRoute && asked > 1)
          return { type: 'setback', outcome: 'refused', problem: `${server} has an earlier version` };
        return setbackOf(server, cause);
      }
    };
    return callServers<Answer>(attempt, {
      ...failoverDefaults,
      hedgeMs: timeoutMs === Infinity ? beginMs : hedgeMs,
      servers: this.#servers,
      random: this.#random,
      clock: this.#clock,
      isRepeatable: true,
      timeoutMs,
      signal: this.#untilClosed(signal),
      errorOf: ({ problem, reason }) =>
        kvError('KV_UNAVAILABLE', {
          context: { problem },
          hint: hint ?? (reason === 'no-quorum' ? undefined : unreached),
        }),
    });
  }

  #untilClosed(signal: AbortSignal | undefined): AbortSignal {
    return signal === undefined ? this.#over.signal : anySignal([signal, this.#over.signal]);
  }

  /** Asks now and then where the servers are. */
  async #learn(server: string): Promise<void> {
    const now = this.#clock.now();
    if (now - this.#learntAt < learnEveryMs) return;
    this.#learntAt = now;
    try {
      const { servers = [] } = await this.#status(server, { signal: this.#over.signal, timeoutMs: hedgeMs });
      this.#servers.learn(servers.flatMap(({ http }) => http ?? []));
    } catch {
      // The next request asks again.
    }
  }

  async #status(server: string, options: TransportOptions): Promise<StatusDocument> {
    return jsonFrom(await this.#transport.get(server, '/v1/kv/status', options));
  }

  /**
   * Calls `isSilent` when no line comes for too long. Counts looks, so that neither a reader that takes its time nor a process
   * that was paused blames the server.
   */
  async *#heard(
    lines: AsyncIterable<string>,
    isSilent: () => void,
    signal: AbortSignal,
  ): AsyncGenerator<WatchLine, void, void> {
    let looks = 0;
    let max = looksMax(signOfLifeMsBefore);
    const look = (): void => {
      if (++looks >= max) isSilent();
      else cancel = this.#clock.wakeAt(this.#clock.now() + lookMs, look);
    };
    let cancel = this.#clock.wakeAt(this.#clock.now() + lookMs, look);
    // A reader that never asks again does not reach `finally`.
    const stop = (): void => cancel();
    signal.addEventListener('abort', stop, { once: true });
    try {
      for await (const line of lines) {
        const told = watchedEventsOf(line);
        looks = -Infinity;
        if (typeof told === 'number') max = looksMax(told);
        else {
          // `observe` begins a new watch after each change, so it may never get a sign of life.
          if (told.newest !== undefined) max = looksMax(signOfLifeMs);
          yield told;
        }
        looks = 0;
      }
    } finally {
      signal.removeEventListener('abort', stop);
      stop();
    }
  }

  #newId(): Uint8Array<ArrayBuffer> {
    return new Uint8Array(Uint32Array.from({ length: 4 }, () => this.#random.nextU32()).buffer);
  }
}

/** @throws what no other server would do better */
function setbackOf(server: string, cause: unknown): Setback {
  if (!(cause instanceof GrpError))
    return { type: 'setback', outcome: 'unknown', problem: `${server} cannot be reached (${causeText(cause)})` };
  const isLasting = cause.code === 'NODE_ROLE_ABSENT';
  // The store has its own codes for wrong requests, so each error of the log concerns only that server.
  const isLocal = isLasting || cause.code.startsWith('RAFT_');
  if (!isLocal && !mayRetry(cause, { isRepeatable: true, canFailOver: true })) throw cause;

  const noQuorum = cause.code === 'KV_UNAVAILABLE';
  const problem = `${cause.message.replace(/\.$/, '')} (${server})`;
  return { type: 'setback', outcome: 'refused', problem, noQuorum, isLasting };
}

function withoutHead(document: object): JsonObject {
  const { schema: _schema, revision: _revision, ...rest } = document as JsonObject;
  return rest;
}
