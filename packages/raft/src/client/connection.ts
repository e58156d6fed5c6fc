// One connection from a `RaftClient` (client.ts) to one server. It matches responses to requests, and measures whether
// the server is making progress. The client decides what to retry, and where.
//
//   client -> server   hello
//   server -> client   the greeting: the name of its store (the identity of its group, see client.ts), a notice that it
//                      understands `Asked.position`, and finally the addresses of the group's servers
//   client -> server   requests, each with a number called its "ticket"
//   server -> client   responses in any order, each with the ticket of its request
//
// Ticket 0 marks messages that are not responses, such as the greeting and keep-alives.
// The wire format is in PROTOCOL.md, under "Clients".
//
// The connection detects four kinds of trouble. It handles the last itself, and reports the others to the client.
// - A server is "silent" if nothing arrives from it.
// - It is "fruitless" if it completes no request, although it may send keep-alives.
// - It is "slow" if a single query takes too long.
// - It is "dead" if it normally answers keep-alives, but has stopped sending anything. The stream is then aborted.
// A large message that is still being transferred is treated as progress (docs/adr/0038-progress-is-not-silence.md).
//
// Time is measured in calls of `tick`, not by the clock, so that a pause of this process is not blamed on the server.
import type { Address, ByteStream, Millis } from '@grp/core';
import { failoverDefaults, Arrival, FrameReader } from '@grp/core/internal';
import type { Dial } from '../network/dial.ts';
import * as frames from '../network/frames.ts';
import type { ClientRequest, ClientResponse } from '../network/frames.ts';
import { PayloadCodec } from '../protocol/payload.ts';

export function isQuery({ payload }: Asked): boolean {
  return payload.type === 'query';
}

export type DoneResponse = Extract<ClientResponse, { type: 'done' }>;

/** A pending request. The same object is used for all attempts, on whichever connection they are made. */
export interface Asked {
  readonly payload: ClientRequest['payload'];
  /**
   * A log index that was committed before the first attempt. Only grp's own services set it. The leader uses it to
   * recognize a retry that is too old to deduplicate.
   */
  readonly position?: ClientRequest['position'];
  /** When the request times out. The client sets this to -Infinity to discard a request that has already ended. */
  deadline: Millis;
  /** True if an attempt got no definite response, so that a server may have executed the request. */
  isUncertain: boolean;
  /**
   * For a command in a session: the store generation in which the session was opened. The generation increases when the
   * group is replaced, for example by a restore.
   */
  readonly generation: number | undefined;
  /** For a query that a server refused because its state machine has no `query` function: the servers tried so far. */
  tried?: Set<string>;
  /** For a query that `shareQueries` has left pending on other connections: its ticket on each of them. */
  keptAs?: Map<ClientConnection, number>;
  readonly done: (response: DoneResponse) => void;
  readonly fail: (cause: unknown) => void;
}

/** How often `tick` is called. */
export const tickMs = 50;
/** While a response is outstanding, the client sends a keep-alive if it has written nothing for this long. */
const keepaliveTicks = 300 / tickMs;
/** A server that normally answers keep-alives is considered dead after this much silence. */
const deadTicks = 1_500 / tickMs;
/**
 * The threshold for "fruitless" and "slow". A running server that takes this long to answer a query is probably behind,
 * or waiting to be added to the group. It is also how long `isMoving` stays true after a transfer has made progress.
 */
const queryTicks = 1_500 / tickMs;
const silentTicks = failoverDefaults.silentMs / tickMs;

interface ConnectionListener {
  /** Reports how an attempt ended. `not-sent` means that the connection closed before the request was written. */
  readonly settle: (asked: Asked, response: ClientResponse | 'not-sent') => void;
  /** Receives the addresses of the group's servers. */
  readonly learn: (servers: readonly string[]) => void;
  /**
   * Called when the server has sent the name of its store, which precedes the addresses. A server made with
   * `createRaft` may have none.
   */
  readonly named: (connection: ClientConnection) => void;
  readonly opened: () => void;
  /** Called when the connection's key is no longer the primary one. Removing that key will break the connection. */
  readonly oldKey: (connection: ClientConnection) => void;
  /** Called when the connection has broken or could not be opened, but not after `close`. */
  readonly gone: (connection: ClientConnection, wasOpen: boolean) => void;
}

/** A client's stream to one server. Many requests can be in flight, and those of one event-loop turn share a write. */
export class ClientConnection {
  readonly address: Address;
  /** The store name that the server sent most recently. */
  storeName: string | undefined;
  readonly #listener: ConnectionListener;
  readonly #stream: ByteStream;
  readonly #payloads = new PayloadCodec();
  readonly #requests: frames.FrameSender;
  /** The pending requests, by ticket. */
  readonly #pending = new Map<number, Asked>();
  /**
   * Queries that are still pending here, but that the client is also trying elsewhere. A successful response completes
   * such a query, and any other response is ignored.
   */
  readonly #sharedQueries = new Map<number, Asked>();
  /**
   * The query that is being timed for `slowQueryMs`. It is timed until its response arrives, even if its caller gives
   * up.
   */
  #timed: { readonly ticket: number; readonly tick: number } | undefined;
  /**
   * The tickets of the requests that are held back until the greeting is complete. Undefined after the greeting. These
   * requests are held:
   * - Queries, because a server that is too old to send addresses would close the stream on receiving one.
   * - Commands with a position, because the greeting says whether the server understands positions.
   * - All requests if `checksStore` is set, so that none reaches a server of a different store.
   */
  #held: Set<number> | undefined = new Set();
  readonly #checksStore: boolean;
  #lastTicket = 0;
  /** The highest ticket at the time of the last write. Requests with higher tickets have certainly not been sent. */
  #sentThrough = 0;
  #isOpen = false;
  #isClosed = false;
  /** True once the server has shown that it answers keep-alives. From then on, silence means that it has failed. */
  #sendsKeepalives = false;
  #readsPositions = false;
  /** Ticks since the server was last heard from, or last owed no response. */
  #ticksSilent = 0;
  /**
   * True if a request was dropped and the server has not responded to any request since. The server then still owes a
   * response. Without this flag, callers with short timeouts would keep resetting the tick counters, and the client
   * would never leave a frozen server.
   */
  #hasDropped = false;
  /** Ticks since the client last wrote to the stream. */
  #ticksIdle = 0;
  /** Ticks since a request last succeeded here, a large message made progress, or the server owed no response. */
  #ticksFruitless = 0;
  /** The current time, in ticks. */
  #ticks = 0;
  /** When a large request or response last made progress. Each complete response resets this. */
  #advancedTick = -Infinity;
  /** Decides whether the bytes of an incomplete frame arrive fast enough to be treated as progress. */
  readonly #arrival = new Arrival();
  /** The bytes that have arrived since the last whole frame. */
  #partBytes = 0;

  constructor(
    dial: Dial,
    address: Address,
    { group, label, checksStore }: Omit<frames.ClientHello, 'wantsServers'> & { readonly checksStore: boolean },
    listener: ConnectionListener,
  ) {
    this.address = address;
    this.#listener = listener;
    this.#checksStore = checksStore;
    const reader = new FrameReader(frames.frameBytesMax);
    const stream = dial(
      address,
      {
        onOpen: () => {
          this.#isOpen = true;
          this.#requests.drained();
          listener.opened();
        },
        onData: (bytes) => {
          this.#ticksSilent = 0;
          const received = reader.push(bytes);
          if (received?.every((frame) => this.#handleFrame(frame)) !== true) stream.abort();
          else if (received.length > 0) this.#endFrame();
          else this.#notePartialFrame(bytes.length);
        },
        // On an encrypted stream, this reports bytes that have arrived but cannot be decrypted yet.
        onPartialRecord: (byteCount) => this.#notePartialFrame(byteCount),
        onDrain: () => this.#requests.drained(),
        onOldKey: () => listener.oldKey(this),
        // A server that has closed its side sends no more responses. The operating system also does this for a process
        // that is killed.
        onEnd: () => {
          stream.abort();
          this.#handleBreak();
        },
        onClose: () => this.#handleBreak(),
      },
      { timeoutMs: failoverDefaults.dialMs },
    );
    this.#stream = stream;
    // The argument `false` makes the sender buffer all frames until `onOpen` calls `drained`.
    this.#requests = new frames.FrameSender((bytes) => {
      this.#sentThrough = this.#lastTicket;
      this.#ticksIdle = 0;
      return frames.handOver(stream, bytes);
    }, false);
    this.#requests.frame((writer) => writer.raw(frames.encodeClientHello(group, { wantsServers: true, label })));
  }

  /** The number of requests that have no response yet. */
  get size(): number {
    return this.#pending.size + this.#sharedQueries.size;
  }

  /**
   * Whether nothing has arrived for too long. The server may have failed, but one that has sent no keep-alive yet
   * may just be slow.
   */
  get isSilent(): boolean {
    return this.#ticksSilent >= silentTicks;
  }

  /** Whether the server has completed no request for too long, although it may be running. */
  get isFruitless(): boolean {
    return this.#ticksFruitless >= queryTicks;
  }

  /** Whether a large request or response is being transferred and has made progress recently. */
  get isMoving(): boolean {
    return this.#ticks - this.#advancedTick < queryTicks;
  }

  get hasQuery(): boolean {
    return [...this.#pending.values()].some(isQuery);
  }

  /**
   * How long the timed query has been waiting, if that is too long. Undefined while a command is pending, because
   * commands need this server if it is the leader.
   */
  get slowQueryMs(): Millis | undefined {
    const ticks = this.#ticks - (this.#timed?.tick ?? Infinity);
    return ticks >= queryTicks && [...this.#pending.values()].every(isQuery) ? ticks * tickMs : undefined;
  }

  get owesResponse(): boolean {
    return this.size > 0 || this.#hasDropped;
  }

  /**
   * Advances the timers, sends a keep-alive if one is due, and aborts the connection to a dead server. Call this every
   * `tickMs` while the server owes a response.
   */
  tick(): void {
    this.#ticks++;
    if (!this.owesResponse) this.#ticksSilent = this.#ticksFruitless = 0;
    if (!this.owesResponse || !this.#isOpen) return;
    this.#ticksSilent++;
    this.#ticksFruitless++;
    this.#ticksIdle++;
    if (!this.#sendsKeepalives) return;
    if (this.#ticksSilent >= deadTicks) this.#stream.abort();
    else if (this.#ticksIdle >= keepaliveTicks) this.#requests.frame((writer) => writer.raw(frames.clientKeepalive));
  }

  /** Starts an attempt, whose result goes to `settle`. The request may be held back until the greeting is complete. */
  ask(asked: Asked): void {
    const ticket = ++this.#lastTicket;
    this.#pending.set(ticket, asked);
    const needsGreeting = this.#checksStore || isQuery(asked) || asked.position !== undefined;
    if (this.#held !== undefined && needsGreeting) this.#held.add(ticket);
    else this.#write(ticket, asked);
  }

  /**
   * Removes the matching requests and returns them. Their responses will be ignored, so each is marked as uncertain
   * unless it was still held back. Shared queries are removed but not returned, because the client is also trying them
   * elsewhere.
   */
  drop(which: (asked: Asked) => boolean): readonly Asked[] {
    for (const [ticket, asked] of this.#sharedQueries) if (which(asked)) this.#sharedQueries.delete(ticket);

    const dropped: Asked[] = [];
    for (const [ticket, asked] of this.#pending) {
      if (!which(asked)) continue;
      this.#pending.delete(ticket);
      this.#hasDropped = true;
      if (this.#held?.delete(ticket) !== true) asked.isUncertain = true;
      dropped.push(asked);
    }
    return dropped;
  }

  /**
   * Returns the pending queries, so that the client can also send them to another server. Those that were already sent
   * stay pending here as well. If they were cancelled, then on a slow link each new attempt would start again at the
   * end of the leader's queue, and none would finish.
   */
  shareQueries(): readonly Asked[] {
    const queries = [...this.#pending].filter(([, asked]) => isQuery(asked));
    for (const [ticket, asked] of queries) {
      this.#pending.delete(ticket);
      if (this.#held?.delete(ticket) === true) continue;
      this.#sharedQueries.set(ticket, asked);
      (asked.keptAs ??= new Map()).set(this, ticket);
    }
    return queries.map(([, asked]) => asked);
  }

  /**
   * Makes this connection responsible again for a query that `shareQueries` gave out, without sending it a second time.
   * Returns false if the query is not pending here.
   */
  resume(asked: Asked): boolean {
    const ticket = asked.keptAs?.get(this);
    if (ticket === undefined || !this.#sharedQueries.delete(ticket)) return false;
    this.#pending.set(ticket, asked);
    // Give the server more time. Otherwise, the client would find it fruitless again at the very next tick.
    if (this.isFruitless) this.#ticksFruitless = 0;
    return true;
  }

  close(): void {
    if (this.#isOpen) this.#stream.end();
    else this.#stream.abort();
    this.#settleAll();
  }

  #write(ticket: number, { payload, position }: Asked): void {
    if (payload.type === 'query') this.#timed ??= { ticket, tick: this.#ticks };
    const request = { ticket, payload, position: this.#readsPositions ? position : undefined };
    this.#requests.frame((writer) => frames.writeClientRequest(writer, request, this.#payloads));
  }

  #endFrame(): void {
    this.#arrival.end();
    this.#partBytes = 0;
  }

  /**
   * Accounts for bytes of a frame that is still incomplete. They are treated as progress only if the frame is large and
   * they arrive fast enough, so that a trickle does not keep the client at this server.
   */
  #notePartialFrame(byteCount: number): void {
    this.#partBytes += byteCount;
    if (this.#partBytes < frames.partBytesMin) return;

    if (this.#arrival.advances(byteCount, this.#ticks * tickMs)) this.#advance();
    if (this.isMoving) this.#ticksSilent = 0;
  }

  #advance(): void {
    this.#advancedTick = this.#ticks;
    this.#ticksFruitless = 0;
  }

  /** Handles one frame from the server. Returns false if it is not a valid message. */
  #handleFrame(frame: Uint8Array): boolean {
    if (this.#isClosed) return true;
    // The list of addresses has ticket 0. It completes the greeting, so the held requests can be sent.
    const servers = frame[0] === 0 ? frames.decodeServers(frame) : undefined;
    if (servers !== undefined) {
      this.#listener.learn(servers);
      const held = this.#held ?? [];
      this.#held = undefined;
      for (const ticket of held) {
        const asked = this.#pending.get(ticket);
        if (asked !== undefined) this.#write(ticket, asked);
      }
      return true;
    }

    const response = frames.decodeClientResponse(frame);
    if (response === undefined) return false;
    const storeName = frames.storeNameIn(response.ticket, response.response);
    if (storeName !== undefined) {
      this.storeName = storeName;
      this.#listener.named(this);
      return true;
    }

    if (frames.isReadsPositions(response.ticket, response.response)) {
      this.#readsPositions = true;
      return true;
    }

    // Any other message with ticket 0 is a keep-alive, which shows that the server supports them. While a large request
    // is still arriving, the server sends a variant that also reports progress.
    if (frames.isServerProgress(response.ticket, response.response)) this.#advance();
    if (response.ticket === 0) this.#sendsKeepalives = true;
    else this.#handleResponse(response.ticket, response.response);
    return true;
  }

  #handleResponse(ticket: number, response: ClientResponse): void {
    const isDone = response.type === 'done';
    this.#advancedTick = -Infinity;
    this.#hasDropped = false;
    if (isDone) this.#ticksFruitless = 0;
    if (ticket === this.#timed?.ticket) this.#timed = undefined;

    const asked = this.#pending.get(ticket) ?? (isDone ? this.#sharedQueries.get(ticket) : undefined);
    if (!this.#pending.delete(ticket)) this.#sharedQueries.delete(ticket);
    if (asked !== undefined) this.#listener.settle(asked, response);
  }

  #handleBreak(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#listener.gone(this, this.#isOpen);
    this.#settleAll();
  }

  /** Ends all pending attempts. The outcome is unknown for each request that may have been written to the stream. */
  #settleAll(): void {
    this.#isClosed = true;
    const unanswered = [...this.#pending];
    this.#pending.clear();
    this.#sharedQueries.clear();
    for (const [ticket, asked] of unanswered) {
      const wasSent = ticket <= this.#sentThrough && this.#held?.has(ticket) !== true;
      this.#listener.settle(asked, wasSent ? { type: 'unknown' } : 'not-sent');
    }
  }
}

/**
 * Opens a separate connection to ask a server for the name of its store. Resolves with undefined if the server sends no
 * name or cannot be reached. The connection stays open until `signal` is aborted.
 */
export function storeNameAt(
  dial: Dial,
  address: Address,
  hello: Omit<frames.ClientHello, 'wantsServers'>,
  signal: AbortSignal,
): Promise<string | undefined> {
  return new Promise((resolve) => {
    const end = (): void => resolve(connection.storeName);
    const listener = { named: end, learn: end, gone: end, settle() {}, opened() {}, oldKey() {} };
    const connection = new ClientConnection(dial, address, { ...hello, checksStore: true }, listener);
    signal.addEventListener('abort', () => connection.close());
  });
}
