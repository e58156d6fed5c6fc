import { GrpError, type ByteStream, type Cancel, type Clock, type Millis } from '@grp/core';
import { withResolvers, type Resolvers } from '@grp/core/compat';
import { ByteReader, ByteWriter, frameOf, FrameReader } from '@grp/core/wire';
import { raftError } from '../errors.ts';
import type { Dial } from './dial.ts';
import { frameBytesMax } from './frames.ts';

const magic = 0x67_72_70_71; // 'grpq': a request, where 'grpr' is a server of a group and 'grpc' a client
const version = 1;
/** Longest request. A list of 64 servers with long names needs much less. */
export const requestBytesMax = 262_144;
/** Requests that are handled at the same time. More are refused. */
const openMax = 256;
const responseTimeoutMs = 5_000;
/** A stream without requests is closed after this time. The accepting side waits twice as long. */
const idleMs = 10_000;
/** Most idle streams to one address, and most late ones. The groups of a node ask at once, each on its own stream. */
const idleMax = 8;
/** After the timeout of a poll, a stream waits this long for the connection or the response, so that it can be used again. */
const lateMs = 5_000;

/**
 * Responds to a request of another node. If it throws an error, the stream ends, and the other node does not learn the
 * reason.
 */
export type AnswerRequest = (request: Uint8Array) => Promise<Uint8Array> | Uint8Array;

/** A stream on which another node sends requests. */
export interface AcceptedRequest {
  /** False: the frame is not a request, or the previous request has no response yet. */
  take(frame: Uint8Array): boolean;
  drained(): void;
  close(): void;
}

interface RequestPorts {
  readonly dial: Dial;
  readonly clock: Clock;
  /** Whether a server at this address sends raft's messages to this node (default: none does). */
  readonly hearsFrom?: (address: string) => boolean;
}

/** Sends a request on an open stream. */
type Ask = (request: Uint8Array, timeoutMs: Millis, isPoll: boolean) => Promise<Uint8Array>;

/**
 * Requests between nodes on the port of raft, for example to find or create a group. A stream has one request at a
 * time. Nodes of earlier versions close such a stream.
 *
 * Invariant: a node that responds, however late within `lateMs`, soon gets no new connections for polls. A TLS handshake
 * costs many times as much as a request, so a node that is short of CPU would stay late because of them.
 */
export class PeerRequests {
  readonly #dial: Dial;
  readonly #clock: Clock;
  readonly #hearsFrom: (address: string) => boolean;
  /** Open streams without a request, by address, the most recently used one last. */
  readonly #idle = new Map<string, Ask[]>();
  /** Streams whose request has timed out, with their address. */
  readonly #late = new Map<ByteStream, string>();
  #isClosed = false;
  #openCount = 0;
  /** Absent: requests are refused. */
  answer: AnswerRequest | undefined;

  constructor({ dial, clock, hearsFrom = () => false }: RequestPorts) {
    this.#hearsFrom = hearsFrom;
    this.#dial = dial;
    this.#clock = clock;
  }

  /** Accepts a stream by its first frame. Undefined: the frame is not a request, or there are too many requests. */
  accept(stream: ByteStream, first: Uint8Array): AcceptedRequest | undefined {
    let state: 'idle' | 'busy' | 'closed' = 'idle';
    let cancel: Cancel = () => {};
    const leave = (next: typeof state): void => {
      if (state === 'busy') this.#openCount--;
      state = next;
    };
    const reply = (response: Uint8Array | undefined): void => {
      if (state === 'closed') return;
      leave('idle');
      if (response === undefined || response.length > requestBytesMax) return stream.abort();
      // The empty frame tells the other node that another request may follow.
      stream.write(new ByteWriter(response.length + 8).u32(response.length).raw(response).u32(0).finish());
      cancel = this.#clock.wakeAt(this.#clock.now() + 2 * idleMs, () => stream.abort());
    };
    const take = (frame: Uint8Array): boolean => {
      const request = decodeRequest(frame);
      const { answer } = this;
      if (request === undefined || answer === undefined || state !== 'idle' || this.#openCount >= openMax) return false;
      cancel();
      this.#openCount++;
      state = 'busy';
      (async () => answer(request))().then(reply, () => reply(undefined));
      return true;
    };
    const close = (): void => {
      cancel();
      leave('closed');
    };
    return take(first) ? { take, drained: () => {}, close } : undefined;
  }

  /**
   * Asks the node that listens at `to`.
   * @param isPoll the request does no harm if it arrives after its timeout, and after the next one
   * @throws GrpError RAFT_PEER_SILENT
   */
  async ask(
    to: string,
    request: Uint8Array,
    timeoutMs: Millis = responseTimeoutMs,
    isPoll = false,
  ): Promise<Uint8Array> {
    const known = this.#idle.get(to)?.pop();
    try {
      if (known !== undefined) return await known(request, timeoutMs, isPoll);
    } catch (cause) {
      // After a power cut, the other host no longer knows the connection. The node may respond on a new one.
      if (!wasConnected(cause)) throw cause;
    }
    return this.#open(to, timeoutMs)(request, timeoutMs, isPoll);
  }

  /** From now on, no stream outlasts the timeout of its request, so that none delays the exit. */
  close(): void {
    this.#isClosed = true;
    for (const stream of this.#late.keys()) stream.abort();
  }

  /** Opens a stream to another node, for one request after the other. */
  #open(to: string, dialMs: Millis): Ask {
    const reader = new FrameReader(frameBytesMax);
    let isConnected = false;
    let request: Uint8Array;
    let waiting: Resolvers<Uint8Array> | undefined;
    let cancel: Cancel = () => {};
    const after = (ms: Millis, action: () => void): void => {
      cancel();
      cancel = this.#clock.wakeAt(this.#clock.now() + ms, action);
    };
    const reject = (problem: string): void => {
      if (waiting === undefined) return;
      const isHeard = isConnected && (this.#hearsFrom(to) || this.#hearsFrom(stream.peer));
      waiting.reject(raftError('RAFT_PEER_SILENT', { context: { address: to, problem, isConnected, isHeard } }));
    };
    const fail = (problem: string): void => {
      reject(problem);
      waiting = undefined;
      stream.abort();
    };
    const linger = (): void => {
      const lateCount = [...this.#late.values()].filter((address) => address === to).length;
      if (this.#isClosed || lateCount >= idleMax) return fail('timeout');
      this.#late.set(stream, to);
      reject('timeout');
      // A request that has not left yet must not arrive after its sender has given up.
      if (!isConnected) waiting = undefined;
      after(lateMs, () => stream.abort());
    };
    const take = (frame: Uint8Array): void => {
      if (waiting !== undefined) {
        if (frame.length > requestBytesMax) return fail('its response is not understood');
        waiting.resolve(frame);
        waiting = undefined;
        after(idleMs, () => stream.abort());
      } else if (frame.length === 0) this.#rest(to, stream, ask);
    };
    const stream: ByteStream = this.#dial(
      to,
      {
        onOpen: () => {
          isConnected = true;
          if (waiting === undefined) this.#rest(to, stream, ask);
          else stream.write(request);
        },
        onData(bytes) {
          const frames = reader.push(bytes);
          if (frames === undefined) fail('its response is not understood');
          else for (const frame of frames) take(frame);
        },
        onEnd: () => stream.abort(),
        onClose: (reason) => {
          this.#forget(to, stream, ask);
          cancel();
          fail(isConnected ? 'it does not respond to such requests' : reason);
        },
      },
      { timeoutMs: dialMs + lateMs },
    );
    const ask: Ask = (query, timeoutMs, isPoll) => {
      const asked = withResolvers<Uint8Array>();
      waiting = asked;
      after(timeoutMs, isPoll ? linger : () => fail('timeout'));
      request = frameOf(new ByteWriter(query.length + 16).varint(magic).varint(version).raw(query).finish());
      if (isConnected) stream.write(request);
      return asked.promise; // `write` can have ended the stream, and with it `waiting`
    };
    return ask;
  }

  /** Keeps a stream for the next request. */
  #rest(to: string, stream: ByteStream, ask: Ask): void {
    this.#forget(to, stream, ask);
    const others = this.#idle.get(to) ?? [];
    if (others.length >= idleMax) stream.abort();
    else this.#idle.set(to, [...others, ask]);
  }

  #forget(to: string, stream: ByteStream, ask: Ask): void {
    this.#late.delete(stream);
    const others = this.#idle.get(to)?.filter((other) => other !== ask) ?? [];
    if (others.length === 0) this.#idle.delete(to);
    else this.#idle.set(to, others);
  }
}

/** Undefined: the frame is not a request of this version. */
function decodeRequest(frame: Uint8Array): Uint8Array | undefined {
  const reader = new ByteReader(frame);
  if (reader.varint() !== magic || reader.varint() !== version) return undefined;
  const request = reader.raw(reader.remaining);
  return reader.isBroken || request.length > requestBytesMax ? undefined : request;
}

/** Whether the other side accepted the connection and then closed it. That alone proves no server: see `isFromMuteServer`. */
export function wasConnected(cause: unknown): boolean {
  if (!(cause instanceof GrpError) || cause.code !== 'RAFT_PEER_SILENT') return false;
  return cause.context['isConnected'] === true && cause.context['problem'] !== 'timeout';
}

/**
 * Whether a running server has closed the request, as those of the oldest release and of `createRaft` do.
 *
 * Invariant: no rule is relaxed for a server that does not run. Example: a TCP forwarder accepts the connection, and closes
 * it because its server is stopped. No messages of raft come from there, so this counts as silence.
 */
export function isFromMuteServer(cause: unknown): boolean {
  return wasConnected(cause) && (cause as GrpError).context['isHeard'] === true;
}
