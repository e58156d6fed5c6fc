import {
  below,
  chance,
  type Address,
  type ByteStream,
  type Cancel,
  type Millis,
  type Random,
  type StreamEnd,
  type StreamHandlers,
  type Streams,
} from '@grp/core';
import { joined } from '@grp/core/wire';
import { simError } from './errors.ts';
import type { Link } from './links.ts';
import { Timer, type SimProcess, type CrashKind, type Job } from './process.ts';
import { type Endpoint, type Network, type NetworkHost, loopbackMs } from './network.ts';
import { drawDelay } from './random.ts';
import type { Engine, Task } from './engine.ts';

export interface SimStreamsOptions {
  readonly network: Network;
  readonly endpoint: Endpoint;
  readonly proc: SimProcess;
  readonly random: Random;
  /** Decides where writes are split and joined. */
  readonly chunkRandom: Random;
  readonly settings: StreamSettings;
}

type Acceptor = (stream: ByteStream) => StreamHandlers | undefined;

// How long TCP waits before it repeats a connection request.
const dialRetryMs: Millis = 1_000;

/** The streams of one process, on one port of its host. */
export class SimStreams implements Streams {
  readonly self: Address;
  readonly proc: SimProcess;
  readonly #options: SimStreamsOptions;
  readonly #sockets = new Set<StreamSocket>();
  #acceptor: Acceptor | undefined;
  #open = true;
  #waiting = 0;

  constructor(options: SimStreamsOptions) {
    const { endpoint, proc } = options;
    if (endpoint.listener !== undefined) throw simError('SIM_PORT_IN_USE', { context: { address: endpoint.address } });
    this.self = endpoint.address;
    this.proc = proc;
    this.#options = options;
    endpoint.listener = this;
    proc.atEnd((crash) => {
      this.#release();
      for (const socket of Array.from(this.#sockets)) socket.crash(crash);
    });
  }

  dial(
    to: Address,
    handlers: StreamHandlers,
    { timeoutMs = 10_000 }: { readonly timeoutMs?: number } = {},
  ): ByteStream {
    const { network, endpoint } = this.#options;
    const { engine, owner } = this.proc;
    const target = network.resolve(to);
    const dialler = this.#socket(to, target?.host ?? endpoint.host);
    dialler.adopt(handlers);
    // The process learns this after its current call.
    if (!this.#open || !this.proc.alive) dialler.break('aborted', false);
    else if (target === undefined) dialler.break('unreachable', false);
    else {
      engine.trace.event('stream.dial', engine.now, owner, target.code);
      // The timer stays when the stream opens first: it then finds nothing to do.
      new Timer(this.proc, this.proc.now() + timeoutMs, () => {
        if (dialler.state === 'connecting') dialler.fail('timeout');
      }).schedule();
      this.#connect(dialler, target);
    }
    return dialler;
  }

  onAccept(accept: Acceptor): Cancel {
    const own: Acceptor = (stream) => accept(stream);
    this.#acceptor = own;
    return () => {
      if (this.#acceptor === own) this.#acceptor = undefined;
    };
  }

  close(): Promise<void> {
    this.#release();
    for (const socket of Array.from(this.#sockets)) socket.abort();
    this.proc.engine.settled = true;
    return Promise.resolve();
  }

  #release(): void {
    this.#open = false;
    this.#acceptor = undefined;
    if (this.#options.endpoint.listener === this) this.#options.endpoint.listener = undefined;
  }

  #socket(peer: Address, to: NetworkHost): StreamSocket {
    const flow = new Flow(this.#options, this.#options.endpoint.host, to);
    const socket = new StreamSocket(this.#options, peer, flow, () => this.#sockets.delete(socket));
    this.#sockets.add(socket);
    return socket;
  }

  // The way of a connection request, there and back.
  #connect(dialler: StreamSocket, target: Endpoint): void {
    const { settings, endpoint } = this.#options;
    const { host } = endpoint;
    const from = `${host.ip}:${host.freePort()}` as Address;
    const listener = (): SimStreams | undefined => {
      const found = target.listener as SimStreams | undefined;
      return found?.proc.alive === true && found.#acceptor !== undefined ? found : undefined;
    };
    dialler.flow.send(
      {
        sizeBytes: 0,
        // The kernel keeps a bounded number of streams for a process that does not listen right now.
        welcome() {
          const found = listener();
          return found?.proc.blocked !== true || found.#waiting < settings.backlogMax;
        },
        land: () => {
          const found = listener();
          if (found !== undefined) found.#take(dialler, from, host);
          else new Flow(this.#options, target.host, host).send({ sizeBytes: 0, land: () => dialler.onReset() });
        },
      },
      dialRetryMs,
    );
  }

  // A connection request has arrived. The kernel accepts it also for a paused process, which may close it later.
  #take(dialler: StreamSocket, from: Address, host: NetworkHost): void {
    if (dialler.state !== 'connecting') return;
    const accepted = this.#socket(from, host);
    accepted.other = dialler;
    dialler.other = accepted;
    const { engine, owner } = this.proc;
    engine.trace.event('stream.open', engine.now, owner);
    const isEarly = this.proc.blocked;
    if (isEarly) {
      this.#waiting++;
      accepted.confirm();
    }
    this.proc.post({
      perform: () => {
        if (isEarly) this.#waiting--;
        const handlers = this.#acceptor?.(accepted);
        if (handlers === undefined) return accepted.crash('process');
        accepted.adopt(handlers);
        accepted.confirm();
      },
    });
  }
}

const segmentBytesMax = 65_536;

/**
 * One side of a byte stream. The kernel's part (windows, acknowledgements and buffers) continues while the process is
 * paused. The handlers of the process are called one at a time, and never during a call of the process.
 */
class StreamSocket implements ByteStream, Job {
  readonly peer: Address;
  readonly proc: SimProcess;
  /** The way to the peer. */
  readonly flow: Flow;
  readonly #settings: StreamSettings;
  readonly #network: Network;
  readonly #chunkRandom: Random;
  readonly #onGone: () => void;
  /** The other end. */
  other: StreamSocket | undefined;
  #handlers: StreamHandlers = {};
  state: 'connecting' | 'open' | 'closed' = 'connecting';
  /** Closed abnormally: segments that still arrive get a reset in response. */
  #broken = false;

  // Sending. unacked ≤ windowBytes − credit: bytes that were received but not yet read keep their part of the window.
  #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  #credit: number;
  #unackedBytes = 0;
  #progressAt: Millis = 0;
  #watched = false;
  #ending: 'no' | 'queued' | 'sent' = 'no';
  #drainWanted = false;

  // Receiving.
  #received: Uint8Array[] = [];
  #ackBytes = 0;
  #creditBytes = 0;
  #peerEnd: 'no' | 'received' | 'told' = 'no';
  #paused = false;

  // Events that the process has not received yet.
  #openDue = false;
  #drainDue = false;
  #closeDue: StreamEnd | undefined;
  #posted = false;

  /** @param onGone called when the socket is closed */
  constructor(
    { proc, settings, network, chunkRandom }: SimStreamsOptions,
    peer: Address,
    flow: Flow,
    onGone: () => void,
  ) {
    this.proc = proc;
    this.peer = peer;
    this.flow = flow;
    this.#settings = settings;
    this.#network = network;
    this.#chunkRandom = chunkRandom;
    this.#onGone = onGone;
    this.#credit = settings.windowBytes;
  }

  write(given: Uint8Array): boolean {
    const bytes = ArrayBuffer.isView(given) ? new Uint8Array(given.buffer, given.byteOffset, given.byteLength) : given;
    if (this.state === 'closed' || this.#ending !== 'no' || !this.proc.alive) return false;
    if (bytes.length > 0) {
      this.#queue.push(new Uint8Array(bytes));
      this.#queuedBytes += bytes.length;
      this.#flush();
    }
    const hasRoom = this.#queuedBytes < this.#settings.writeBufferBytes;
    if (!hasRoom) this.#drainWanted = true;
    return hasRoom;
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    if (!this.#paused) return;
    this.#paused = false;
    this.#scheduleDispatch();
  }

  end(): void {
    if (this.state === 'closed' || this.#ending !== 'no' || !this.proc.alive) return;
    this.#ending = 'queued';
    this.#flush();
  }

  abort(): void {
    if (this.state === 'closed' || !this.proc.alive) return;
    this.break('aborted', true);
    this.#scheduleDispatch();
  }

  /** Its process has ended, or does not want it. The kernel informs the peer, unless the power was cut. */
  crash(kind: CrashKind): void {
    if (this.state !== 'closed') this.break(undefined, kind === 'process');
  }

  /** Sets the handlers, and then passes on the events so far. */
  adopt(handlers: StreamHandlers): void {
    this.#handlers = handlers;
    this.#scheduleDispatch();
  }

  /** Accepts the connection. From now on this side can send. */
  confirm(): void {
    const other = this.other;
    if (other === undefined || this.state !== 'connecting') return;
    this.flow.send({ sizeBytes: 0, land: () => other.#onConfirm() });
    this.#open();
  }

  /** Ends the stream for this reason. */
  fail(reason: StreamEnd): void {
    if (this.state === 'closed') return;
    this.break(reason, false);
    this.#dispatch();
  }

  /** Tells the peer that no process listens here. */
  #sendReset(): void {
    const { other } = this;
    if (other !== undefined) this.flow.sendOnce(() => other.onReset());
  }

  #onConfirm(): void {
    if (this.#isGone() || this.state !== 'connecting') return;
    this.#openDue = true;
    this.#open();
    this.#dispatch();
  }

  #open(): void {
    this.state = 'open';
    this.#flush();
  }

  onReset(): void {
    // Bytes that wait only to be joined with others still reach the process.
    if (this.#received.length > 0 && !this.proc.blocked) this.#dispatch();
    this.fail(this.state === 'connecting' ? 'refused' : 'reset');
  }

  onData(bytes: Uint8Array): void {
    if (this.#isGone()) return;
    this.#received.push(bytes);
    this.#ackBytes += bytes.length;
    // The process may read only after the other segments of this instant have arrived.
    if (!this.proc.blocked && this.#stormChooses()) return this.#scheduleDispatch();
    this.#dispatch();
    this.#acknowledge();
  }

  onEnd(): void {
    if (this.#isGone()) return;
    this.#peerEnd = 'received';
    this.#ackBytes++; // the end counts as one byte, as in TCP
    this.#dispatch();
    this.#acknowledge();
  }

  onAck(ackBytes: number, creditBytes: number): void {
    if (this.#isGone()) return;
    this.#unackedBytes -= ackBytes;
    this.#credit += creditBytes;
    this.#progressAt = this.proc.engine.now;
    this.#flush();
  }

  /** Passes on the waiting events to the process, in order. */
  perform(): void {
    this.#posted = false;
    const { proc } = this;
    while (proc.alive && this.#dispatchOne()) {
      if (!proc.blocked) continue;
      this.#dispatch();
      break;
    }
    this.#acknowledge();
  }

  get #isEnded(): boolean {
    return this.#ending === 'sent' && this.#peerEnd === 'told' && this.state !== 'closed';
  }

  // A segment for an end that broke off: the kernel knows no such connection.
  #isGone(): boolean {
    if (this.#broken) this.#sendReset();
    return this.state === 'closed';
  }

  /** Ends the stream at once, without notifying the process yet. */
  break(reason: StreamEnd | undefined, resets: boolean): void {
    this.#close(reason);
    this.#broken = true;
    this.#openDue = false;
    this.#drainDue = false;
    this.#queue = [];
    this.#queuedBytes = 0;
    this.#received = [];
    if (resets) this.#sendReset();
    this.flow.kill();
  }

  #close(reason: StreamEnd | undefined): void {
    this.state = 'closed';
    this.#closeDue = reason;
    const { engine, owner } = this.proc;
    engine.trace.text('stream.close', engine.now, owner, reason ?? 'crash');
    this.#onGone();
  }

  #dispatch(): void {
    if (this.#posted) return;
    this.#posted = true;
    this.proc.post(this);
  }

  #scheduleDispatch(): void {
    const { engine } = this.proc;
    engine.schedule(engine.now, { run: () => this.#dispatch() });
  }

  // Calls one handler; false if no event can be passed on now.
  #dispatchOne(): boolean {
    const handlers = this.#handlers;
    if (this.#closeDue !== undefined) {
      const reason = this.#closeDue;
      this.#closeDue = undefined;
      this.#handlers = {};
      handlers.onClose?.(reason);
      return false;
    }
    if (this.state !== 'open') return false;
    if (this.#openDue) {
      this.#openDue = false;
      handlers.onOpen?.();
    } else if (this.#drainDue) {
      this.#drainDue = false;
      handlers.onDrain?.();
    } else if (this.#paused) return false;
    else if (this.#received.length > 0) this.#dispatchData(handlers);
    else if (this.#peerEnd === 'received') {
      this.#peerEnd = 'told';
      handlers.onEnd?.();
    } else if (this.#isEnded) this.#close('ended');
    else return false;
    return true;
  }

  #dispatchData(handlers: StreamHandlers): void {
    const bytes = this.#read();
    const { engine, owner } = this.proc;
    engine.trace.bytes('stream.data', engine.now, owner, bytes);
    this.#creditBytes += bytes.length;
    handlers.onData?.(bytes);
  }

  /** The next segment. In a storm, a read can take several segments, and end at any byte. */
  #read(): Uint8Array {
    const received = this.#received;
    let bytes = received.shift() as Uint8Array;
    while (received.length > 0 && this.#stormChooses()) bytes = joined([bytes, received.shift() as Uint8Array]);
    if (bytes.length === 1 || !this.#stormChooses()) return bytes;

    // Half of the cuts fall into the first bytes, where a frame has its header.
    const range = this.#stormChooses() ? Math.min(bytes.length, 16) : bytes.length;
    const length = 1 + below(this.#chunkRandom, range - 1);
    received.unshift(bytes.subarray(length));
    return bytes.subarray(0, length);
  }

  #stormChooses(): boolean {
    return this.#network.stormCount > 0 && chance(this.#chunkRandom, 0.5);
  }

  #acknowledge(): void {
    const other = this.other;
    const ackBytes = this.#ackBytes;
    const creditBytes = this.#creditBytes;
    if (other === undefined || this.#broken || ackBytes + creditBytes === 0) return;
    this.#ackBytes = 0;
    this.#creditBytes = 0;
    this.flow.send({ sizeBytes: 0, land: () => other.onAck(ackBytes, creditBytes) });
  }

  #flush(): void {
    const other = this.other;
    if (this.state !== 'open' || other === undefined) return;
    while (this.#queuedBytes > 0 && this.#credit > 0) {
      const bytes = this.#take(Math.min(this.#credit, this.flow.segmentBytes));
      this.#credit -= bytes.length;
      this.#sendCounted(bytes.length, { sizeBytes: bytes.length, land: () => other.onData(bytes) });
    }
    if (this.#queuedBytes === 0) {
      if (this.#drainWanted) {
        this.#drainWanted = false;
        this.#drainDue = true;
        this.#scheduleDispatch();
      }
      if (this.#ending === 'queued') {
        this.#ending = 'sent';
        this.#sendCounted(1, { sizeBytes: 1, land: () => other.onEnd() });
        if (this.#isEnded) this.#scheduleDispatch();
      }
    }
    this.#watch();
  }

  #take(lengthMax: number): Uint8Array {
    const first = this.#queue[0] as Uint8Array;
    const bytes = first.length > lengthMax ? first.subarray(0, lengthMax) : first;
    if (bytes === first) this.#queue.shift();
    else this.#queue[0] = first.subarray(lengthMax);
    this.#queuedBytes -= bytes.length;
    return bytes;
  }

  #sendCounted(sizeBytes: number, segment: Segment): void {
    if (this.#unackedBytes === 0) this.#progressAt = this.proc.engine.now;
    this.#unackedBytes += sizeBytes;
    this.flow.queue(segment);
  }

  // While bytes wait to be acknowledged, checks from time to time whether any were.
  #watch(): void {
    if (this.#watched || (this.#unackedBytes === 0 && this.#queuedBytes === 0)) return;
    this.#watched = true;
    const { engine } = this.proc;
    engine.schedule(Math.max(this.#progressAt, engine.now - this.#settings.timeoutMs) + this.#settings.timeoutMs, {
      run: () => {
        this.#watched = false;
        if (this.state !== 'open') return;
        const other = this.other as StreamSocket;
        const canProbe = this.flow.reachable && other.flow.reachable;
        // No bytes are in flight because the peer's window is full. As in TCP, the peer is asked, and a response counts
        // as progress.
        if (this.#unackedBytes === 0 && canProbe) {
          if (other.#broken) return this.onReset();
          this.#progressAt = engine.now;
        }
        // This must be exactly the same sum as for the timer. Otherwise, rounding could repeat the check endlessly at
        // the same instant.
        if (engine.now >= this.#progressAt + this.#settings.timeoutMs) this.fail('timeout');
        else this.#watch();
      },
    });
  }
}

/** The settings of all streams of a world. */
export interface StreamSettings {
  /** Bytes on their way and in the receiver's kernel buffer together, by direction (default 262,144). */
  readonly windowBytes: number;
  /** Bytes that `write` queues before it returns false (default 65,536). */
  readonly writeBufferBytes: number;
  /** A stream whose bytes are not acknowledged for this long ends with `timeout` (default 924,600 ms). */
  readonly timeoutMs: Millis;
  /** The first wait before a lost segment is sent again; it doubles up to `retryMsMax` (default 200 ms). */
  readonly retryMs: Millis;
  /** Default 120,000 ms: after an outage a stream stays silent for up to as long as the outage lasted. */
  readonly retryMsMax: Millis;
  /** Streams a kernel opens for a process that does not listen right now (default 511). */
  readonly backlogMax: number;
}

/** The times are those of Linux: TCP_RTO_MIN, TCP_RTO_MAX, and the sum of the timeouts for `tcp_retries2` = 15. */
export const defaultStreamSettings: StreamSettings = {
  windowBytes: 262_144,
  writeBufferBytes: 65_536,
  timeoutMs: 924_600,
  retryMs: 200,
  retryMsMax: 120_000,
  backlogMax: 511,
};

/** The effect of a segment at the other end. */
interface Segment {
  readonly sizeBytes: number;
  /** Whether the other side can accept it now. If not, it counts as lost. */
  welcome?(): boolean;
  land(): void;
}

// IPv4 and TCP headers.
const headerBytes = 40;

/**
 * One direction of a connection. Segments are sent in order, and again until they arrive. If the network is cut or the
 * other host is down, the first one is repeated and the others wait, for at most `timeoutMs`.
 */
class Flow {
  readonly #options: SimStreamsOptions;
  readonly #from: NetworkHost;
  readonly #to: NetworkHost;
  readonly #engine: Engine;
  #lastArrival: Millis = 0;
  #stalled: Segment[] = [];
  #stalledSince: Millis = 0;
  #waitMs: Millis = 0;
  #dead = false;
  /** Segments in the sender's kernel, which wait for a slow link. */
  #queued: Segment[] = [];
  #isSending = false;
  readonly #retry: Task = { run: () => this.#tryAgain() };

  constructor(options: SimStreamsOptions, from: NetworkHost, to: NetworkHost) {
    this.#options = options;
    this.#from = from;
    this.#to = to;
    this.#engine = options.network.engine;
  }

  get reachable(): boolean {
    return this.#to.up && this.#options.network.reachable(this.#from, this.#to);
  }

  /** On a slow link, bytes arrive bit by bit: a segment is one packet, or as much as the link carries in 5 ms. */
  get segmentBytes(): number {
    return Math.min(segmentBytesMax, Math.max(1_460, Math.floor(this.#bandwidth() / 200)));
  }

  /** Sends data. Each flow has one segment at a time on a slow link, so the flows share it. */
  queue(segment: Segment): void {
    this.#queued.push(segment);
    this.#sendQueued();
  }

  #sendQueued(): void {
    while (!this.#isSending && this.#queued.length > 0) {
      if (this.#stalled.length > 0 && this.#bandwidth() < Infinity) return;
      const waitMs = this.send(this.#queued.shift() as Segment);
      if (waitMs === 0) continue;

      this.#isSending = true;
      const run = (): void => {
        this.#isSending = false;
        this.#sendQueued();
      };
      this.#engine.schedule(this.#engine.now + waitMs, { run });
    }
  }

  /** Sends a segment ahead of the queued ones. Returns the ms until the link has taken it. */
  send(segment: Segment, firstRetryMs: Millis = this.#options.settings.retryMs): Millis {
    if (this.#dead) return 0;
    const waitMs = this.#occupy(segment.sizeBytes);
    let delayMs = waitMs + this.#delayMs();
    const { random, settings } = this.#options;
    const loss = this.#loss();
    // A lost segment comes after the next retry; five in a row are as many as TCP would mind.
    let retryMs = firstRetryMs;
    for (let tries = 0; tries < 5 && chance(random, loss); tries++) {
      delayMs += retryMs;
      retryMs = Math.min(retryMs * 2, settings.retryMsMax);
      this.#engine.trace.event('stream.retry', this.#engine.now, this.#from);
    }
    this.#arriveIn(delayMs, () => this.#arrive(segment, firstRetryMs));
    return waitMs;
  }

  /** Sends a segment once, after those that are on their way, and never repeats it. */
  sendOnce(land: () => void): void {
    if (chance(this.#options.random, this.#loss())) return;
    this.#arriveIn(this.#occupy(0) + this.#delayMs(), () => {
      if (this.reachable) land();
    });
  }

  /** Drops all waiting segments. Segments on their way still arrive. */
  kill(): void {
    this.#dead = true;
    this.#stalled = [];
    this.#queued = [];
  }

  /** Undefined within one host. */
  #link(): Link | undefined {
    return this.#from === this.#to ? undefined : this.#options.network.links.between(this.#from.index, this.#to.index);
  }

  #occupy(sizeBytes: number): Millis {
    return this.#link()?.enqueue(this.#engine.now, sizeBytes + headerBytes, Infinity) ?? 0;
  }

  #delayMs(): Millis {
    const link = this.#link();
    return link === undefined ? loopbackMs : drawDelay(this.#options.random, link.settings.delay);
  }

  #bandwidth(): number {
    return this.#link()?.settings.bandwidth ?? Infinity;
  }

  #loss(): number {
    return this.#link()?.settings.loss ?? 0;
  }

  #arriveIn(delayMs: Millis, arrive: () => void): void {
    const at = this.#engine.now + delayMs;
    this.#lastArrival = at > this.#lastArrival ? at : this.#lastArrival;
    this.#engine.schedule(this.#lastArrival, { run: arrive });
  }

  #arrive(segment: Segment, retryMs: Millis): void {
    if (this.#stalled.length > 0) this.#stalled.push(segment);
    else if (this.#passes(segment)) segment.land();
    else if (!this.#dead) {
      this.#stalled = [segment];
      this.#stalledSince = this.#engine.now;
      this.#waitMs = retryMs;
      this.#engine.schedule(this.#engine.now + retryMs, this.#retry);
    }
  }

  #passes(segment: Segment): boolean {
    return this.reachable && (segment.welcome?.() ?? true);
  }

  #tryAgain(): void {
    const { settings } = this.#options;
    const engine = this.#engine;
    const first = this.#stalled[0];
    if (first === undefined) return;
    engine.trace.event('stream.retry', engine.now, this.#from);
    if (this.#passes(first)) {
      const segments = this.#stalled;
      this.#stalled = [];
      for (const segment of segments) segment.land();
      this.#sendQueued();
    } else if (engine.now - this.#stalledSince >= settings.timeoutMs) this.kill();
    else {
      this.#waitMs = Math.min(this.#waitMs * 2, settings.retryMsMax);
      engine.schedule(engine.now + this.#waitMs, this.#retry);
    }
  }
}
