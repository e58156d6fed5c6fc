import { failoverDefaults, type Address, type ByteStream, type Millis } from '@grp/core';
import { Arrival } from '@grp/core/internal';
import { FrameReader } from '@grp/core/wire';
import type { Dial } from '../network/dial.ts';
import * as frames from '../network/frames.ts';
import type { ClientRequest, ClientResponse } from '../network/frames.ts';
import { PayloadCodec } from '../protocol/payload.ts';

export function isQuery({ payload }: Asked): boolean {
  return payload.type === 'query';
}

export type DoneResponse = Extract<ClientResponse, { type: 'done' }>;

/** A request of a client. It is kept until it has a response, also when it is sent again. */
export interface Asked {
  readonly payload: ClientRequest['payload'];
  readonly position?: ClientRequest['position'];
  /** After this time, the caller no longer waits. */
  deadline: Millis;
  /** A server may have executed it, but the response was lost. */
  isUncertain: boolean;
  /** For a command of a session: the `generation` of the store that has the session. */
  readonly generation: number | undefined;
  /** For a query: the servers that were tried since one had no function for it. */
  tried?: Set<string>;
  /** For a query: its tickets on the connections that have shared it. */
  keptAs?: Map<ClientConnection, number>;
  readonly done: (response: DoneResponse) => void;
  readonly fail: (cause: unknown) => void;
}

/** How often `tick` is called. */
export const tickMs = 50;
/** Silence is measured in ticks, so that a pause of this process does not count. */
const keepaliveTicks = 300 / tickMs;
const deadTicks = 1_500 / tickMs;
/** A server that runs and does not respond to a query for this long is behind, or waits to be added. */
const queryTicks = 1_500 / tickMs;
const silentTicks = failoverDefaults.silentMs / tickMs;

interface ConnectionListener {
  readonly settle: (asked: Asked, response: ClientResponse | 'not-sent') => void;
  /** Receives the addresses of the group's servers. Servers of older versions do not send them. */
  readonly learn: (servers: readonly string[]) => void;
  /** The server has named its store, before the addresses. Servers up to 0.4.0 do not. */
  readonly named: (connection: ClientConnection) => void;
  readonly opened: () => void;
  /** The connection has broken, and accepts no more requests. */
  readonly gone: (connection: ClientConnection, wasOpen: boolean) => void;
}

/**
 * A client's stream to one server. It can have many pending requests. Those of one event-loop turn share a write.
 */
export class ClientConnection {
  readonly address: Address;
  /** What the server has named last. */
  storeName: string | undefined;
  readonly #listener: ConnectionListener;
  readonly #stream: ByteStream;
  readonly #payloads = new PayloadCodec();
  readonly #requests: frames.FrameSender;
  readonly #asked = new Map<number, Asked>();
  /** Queries that the client has also sent elsewhere. Only their success counts here. */
  readonly #kept = new Map<number, Asked>();
  /** One query at a time is timed, even after its caller has given up. */
  #timed: { readonly ticket: number; readonly tick: number } | undefined;
  /**
   * Requests that wait for the server's first list of addresses. Queries always do, because older servers would close the
   * stream. So do commands with a position, because a server says before that list whether it reads one. With
   * `checksStore`, all do, so that a server of another store gets none.
   */
  #held: Set<number> | undefined = new Set();
  readonly #checksStore: boolean;
  #ticket = 0;
  /** Requests up to this one have been written to the stream. */
  #sentThrough = 0;
  #isOpen = false;
  #isClosed = false;
  /** The server responds to keep-alives. If it stops doing so, it has failed. */
  #sendsKeepalives = false;
  #readsPositions = false;
  /** Ticks since the server was heard, or had no request to respond to. */
  #ticksSilent = 0;
  /**
   * A request was dropped, and the server has responded to none since. Its silence still counts, because each caller may
   * give up earlier than the limits for silence.
   */
  #hasDropped = false;
  #ticksIdle = 0;
  /** Ticks since a request was executed here, has advanced, or none was open. */
  #ticksFruitless = 0;
  /** The time, in ticks. */
  #ticks = 0;
  #advancedTick = -Infinity;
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
          if (received?.every((frame) => this.#take(frame)) !== true) stream.abort();
          else if (received.length > 0) this.#endFrame();
          else this.#takePart(bytes.length);
        },
        onPartialRecord: (byteCount) => this.#takePart(byteCount),
        onDrain: () => this.#requests.drained(),
        // A server that has ended its side sends no more responses. If a process is killed, the system ends its side.
        onEnd: () => {
          stream.abort();
          this.#broken();
        },
        onClose: () => this.#broken(),
      },
      { timeoutMs: failoverDefaults.dialMs },
    );
    this.#stream = stream;
    this.#requests = new frames.FrameSender((bytes) => {
      this.#sentThrough = this.#ticket;
      this.#ticksIdle = 0;
      return stream.write(bytes);
    }, false);
    this.#requests.frame((writer) => writer.raw(frames.encodeClientHello(group, { wantsServers: true, label })));
  }

  /** Requests without a response. */
  get size(): number {
    return this.#asked.size + this.#kept.size;
  }

  /**
   * The server does not respond. It may have failed, but servers of older versions, which send no keep-alives, may only
   * be slow.
   */
  get isSilent(): boolean {
    return this.#ticksSilent >= silentTicks;
  }

  /** The server may run, but has executed nothing for too long. */
  get isFruitless(): boolean {
    return this.#ticksFruitless >= queryTicks;
  }

  /** A long request or response is under way. */
  get isMoving(): boolean {
    return this.#ticks - this.#advancedTick < queryTicks;
  }

  get hasQuery(): boolean {
    return [...this.#asked.values()].some(isQuery);
  }

  /** How long a query has waited, if that is too long and no command needs this server. */
  get slowQueryMs(): Millis | undefined {
    const ticks = this.#ticks - (this.#timed?.tick ?? Infinity);
    return ticks >= queryTicks && [...this.#asked.values()].every(isQuery) ? ticks * tickMs : undefined;
  }

  get owesResponse(): boolean {
    return this.size > 0 || this.#hasDropped;
  }

  /** Call this every `tickMs` while the server owes a response. It closes the connection to a failed server. */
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

  ask(asked: Asked): void {
    const ticket = ++this.#ticket;
    this.#asked.set(ticket, asked);
    const needsGreeting = this.#checksStore || isQuery(asked) || asked.position !== undefined;
    if (this.#held !== undefined && needsGreeting) this.#held.add(ticket);
    else this.#write(ticket, asked);
  }

  /** Removes requests and returns them. Later responses to them are ignored, so it is unknown how they end. */
  drop(which: (asked: Asked) => boolean): readonly Asked[] {
    for (const [ticket, asked] of this.#kept) if (which(asked)) this.#kept.delete(ticket);

    const dropped: Asked[] = [];
    for (const [ticket, asked] of this.#asked) {
      if (!which(asked)) continue;
      this.#asked.delete(ticket);
      this.#hasDropped = true;
      if (this.#held?.delete(ticket) !== true) asked.isUncertain = true;
      dropped.push(asked);
    }
    return dropped;
  }

  /**
   * Returns the queries, so that another server can try. They keep their place here: on a slow link, a second attempt
   * would begin again at the end of the leader's queue.
   */
  shareQueries(): readonly Asked[] {
    const queries = [...this.#asked].filter(([, asked]) => isQuery(asked));
    for (const [ticket, asked] of queries) {
      this.#asked.delete(ticket);
      if (this.#held?.delete(ticket) === true) continue;
      this.#kept.set(ticket, asked);
      (asked.keptAs ??= new Map()).set(this, ticket);
    }
    return queries.map(([, asked]) => asked);
  }

  /** Waits here again for a query of `shareQueries`. False: this connection does not have it. */
  resume(asked: Asked): boolean {
    const ticket = asked.keptAs?.get(this);
    if (ticket === undefined || !this.#kept.delete(ticket)) return false;
    this.#asked.set(ticket, asked);
    if (this.isFruitless) this.#ticksFruitless = 0;
    return true;
  }

  close(): void {
    if (this.#isOpen) this.#stream.end();
    else this.#stream.abort();
    this.#end();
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

  #takePart(byteCount: number): void {
    this.#partBytes += byteCount;
    if (this.#partBytes < frames.partBytesMin) return;

    if (this.#arrival.advances(byteCount, this.#ticks * tickMs)) this.#advance();
    if (this.isMoving) this.#ticksSilent = 0;
  }

  #advance(): void {
    this.#advancedTick = this.#ticks;
    this.#ticksFruitless = 0;
  }

  /** False: the bytes are not from a server of the group. */
  #take(frame: Uint8Array): boolean {
    if (this.#isClosed) return true;
    const servers = frame[0] === 0 ? frames.decodeServers(frame) : undefined;
    if (servers !== undefined) {
      this.#listener.learn(servers);
      const held = this.#held ?? [];
      this.#held = undefined;
      for (const ticket of held) {
        const asked = this.#asked.get(ticket);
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

    if (frames.isServerProgress(response.ticket, response.response)) this.#advance();
    if (response.ticket === 0) this.#sendsKeepalives = true;
    else this.#takeResponse(response.ticket, response.response);
    return true;
  }

  #takeResponse(ticket: number, response: ClientResponse): void {
    const isDone = response.type === 'done';
    this.#advancedTick = -Infinity;
    this.#hasDropped = false;
    if (isDone) this.#ticksFruitless = 0;
    if (ticket === this.#timed?.ticket) this.#timed = undefined;

    const asked = this.#asked.get(ticket) ?? (isDone ? this.#kept.get(ticket) : undefined);
    if (!this.#asked.delete(ticket)) this.#kept.delete(ticket);
    if (asked !== undefined) this.#listener.settle(asked, response);
  }

  #broken(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#listener.gone(this, this.#isOpen);
    this.#end();
  }

  #end(): void {
    this.#isClosed = true;
    const open = [...this.#asked];
    this.#asked.clear();
    this.#kept.clear();
    for (const [ticket, asked] of open) {
      const wasSent = ticket <= this.#sentThrough && this.#held?.has(ticket) !== true;
      this.#listener.settle(asked, wasSent ? { type: 'unknown' } : 'not-sent');
    }
  }
}

/** Asks a server for its store, on a connection that lasts until `signal` aborts. */
export function storeNameAt(
  dial: Dial,
  address: Address,
  hello: Omit<frames.ClientHello, 'wantsServers'>,
  signal: AbortSignal,
): Promise<string | undefined> {
  return new Promise((resolve) => {
    const end = (): void => resolve(connection.storeName);
    const listener = { named: end, learn: end, gone: end, settle() {}, opened() {} };
    const connection = new ClientConnection(dial, address, { ...hello, checksStore: true }, listener);
    signal.addEventListener('abort', () => connection.close());
  });
}
