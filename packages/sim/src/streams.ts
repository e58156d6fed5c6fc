// Simulates TCP connections on the simulated network (network.ts). It models what a program can observe: connection
// setup, ordered delivery, backpressure, retransmission delays, resets and timeouts. There is no congestion control.
//
// - `SimStreams` is one process's open port. It dials and accepts connections.
// - `StreamSocket` is one end of a connection. It does the kernel's work, and calls the process's handlers.
// - `Flow` carries segments in one direction, reliably and in order. A segment is not encoded: it is a callback,
//   `land`, that calls the socket at the other end when the segment arrives.
//
// A connection normally goes like this, with the receiving method on the right:
//
//   dialler -- request (SYN) -------> acceptor    SimStreams.#onRequest
//   dialler <- confirmation --------- acceptor    #onConfirm
//   dialler -- data ----------------> acceptor    onData (likewise in the other direction)
//   dialler <- ack and credit ------- acceptor    onAck
//   dialler <- end (FIN), each way -> acceptor    onEnd
//
// Flow control uses "credit", the number of bytes that a socket may still send. The receiver acknowledges bytes when
// they arrive, but returns their credit only when its process has read them, so a slow reader stalls the writer.
//
// A socket "dispatches" an event by posting a job to its process (`proc`), which then calls the handler. While the
// process is "blocked" (paused, busy, or still working off earlier jobs), the job waits in its queue. The `Engine`
// holds the virtual time and runs whatever is scheduled for later.
//
// During a "storm" (a call of `chaos`, which injects random faults), reads are split and merged at random. This exposes
// code that expects each write to arrive as one read.
import type { Address, ByteStream, Cancel, Millis, Random, StreamEnd, StreamHandlers, Streams } from '@grp/core';
import { below, chance, joined } from '@grp/core/internal';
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
  /** Decides the delay and the loss of segments. */
  readonly random: Random;
  /** Decides where reads are split and merged during a storm. */
  readonly chunkRandom: Random;
  readonly settings: StreamSettings;
}

type Acceptor = (stream: ByteStream) => StreamHandlers | undefined;

/** How long TCP waits before it first retransmits a connection request. */
const dialRetryMs: Millis = 1_000;

/** The streams of one process, on one port of its host. */
export class SimStreams implements Streams {
  readonly self: Address;
  readonly proc: SimProcess;
  readonly #options: SimStreamsOptions;
  readonly #sockets = new Set<StreamSocket>();
  #acceptor: Acceptor | undefined;
  #isOpen = true;
  /** The number of connections that the kernel has accepted, but that the blocked process has not seen yet. */
  #backlogCount = 0;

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
    // A socket needs a destination host even if the address is unknown. In that case it fails before it sends anything.
    const dialler = this.#createSocket(to, target?.host ?? endpoint.host);
    dialler.adopt(handlers);
    // `adopt` has scheduled a dispatch, which reports these failures to the process after `dial` has returned.
    if (!this.#isOpen || !this.proc.alive) dialler.break('aborted', { sendsReset: false });
    else if (target === undefined) dialler.break('unreachable', { sendsReset: false });
    else {
      engine.trace.event('stream.dial', engine.now, owner, target.code);
      // The timer is never cancelled. It does nothing if the stream has opened or closed by then.
      new Timer(this.proc, this.proc.now() + timeoutMs, () => {
        if (dialler.state === 'connecting') dialler.fail('timeout');
      }).schedule();
      this.#connect(dialler, target);
    }
    return dialler;
  }

  onAccept(accept: Acceptor): Cancel {
    // Wrap the function, so that cancelling this registration cannot remove a later one of the same function.
    const wrapper: Acceptor = (stream) => accept(stream);
    this.#acceptor = wrapper;
    return () => {
      if (this.#acceptor === wrapper) this.#acceptor = undefined;
    };
  }

  close(): Promise<void> {
    this.#release();
    for (const socket of Array.from(this.#sockets)) socket.abort();
    this.proc.engine.settled = true; // Makes the simulation yield, so that the code that awaits `close` can continue.
    return Promise.resolve();
  }

  /** Stops accepting connections, and frees the port. */
  #release(): void {
    this.#isOpen = false;
    this.#acceptor = undefined;
    if (this.#options.endpoint.listener === this) this.#options.endpoint.listener = undefined;
  }

  #createSocket(peer: Address, to: NetworkHost): StreamSocket {
    const flow = new Flow(this.#options, this.#options.endpoint.host, to);
    const socket = new StreamSocket(this.#options, peer, flow, () => this.#sockets.delete(socket));
    this.#sockets.add(socket);
    return socket;
  }

  /** Sends a connection request. If no process accepts streams at the target, its host responds with a reset. */
  #connect(dialler: StreamSocket, target: Endpoint): void {
    const { settings, endpoint } = this.#options;
    const { host } = endpoint;
    const from = `${host.ip}:${host.freePort()}` as Address;
    const findListener = (): SimStreams | undefined => {
      const listener = target.listener as SimStreams | undefined;
      return listener?.proc.alive === true && listener.#acceptor !== undefined ? listener : undefined;
    };
    dialler.flow.send(
      {
        sizeBytes: 0,
        // While the process is paused or busy, the kernel accepts up to `backlogMax` connections for it. It ignores
        // further requests, which are then retransmitted.
        isAcceptable() {
          const listener = findListener();
          return listener?.proc.blocked !== true || listener.#backlogCount < settings.backlogMax;
        },
        land: () => {
          const listener = findListener();
          if (listener !== undefined) listener.#onRequest(dialler, from, host);
          else new Flow(this.#options, target.host, host).send({ sizeBytes: 0, land: () => dialler.onReset() });
        },
      },
      dialRetryMs,
    );
  }

  /**
   * Handles a connection request, and lets the process accept or refuse it. If the process is paused or busy, the
   * kernel confirms the connection without waiting for it. The dialler then sees a later refusal as a reset.
   */
  #onRequest(dialler: StreamSocket, from: Address, host: NetworkHost): void {
    if (dialler.state !== 'connecting') return;
    const accepted = this.#createSocket(from, host);
    accepted.other = dialler;
    dialler.other = accepted;
    const { engine, owner } = this.proc;
    engine.trace.event('stream.open', engine.now, owner);
    const isBacklogged = this.proc.blocked;
    if (isBacklogged) {
      this.#backlogCount++;
      accepted.confirm();
    }
    this.proc.post({
      perform: () => {
        if (isBacklogged) this.#backlogCount--;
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
 * One end of a connection. The kernel's work (buffering, acknowledging and sending) continues while the process is
 * paused. The process's handlers are called one at a time, and never from within a call that the process makes.
 *
 * A socket goes from `connecting` to `open` when the connection is confirmed. It closes either normally as `ended`,
 * after both sides have ended, or through `break` as `broken`. A broken socket responds to each segment with a reset.
 */
class StreamSocket implements ByteStream, Job {
  readonly peer: Address;
  readonly proc: SimProcess;
  /** Carries this socket's segments to the peer. */
  readonly flow: Flow;
  readonly #settings: StreamSettings;
  readonly #network: Network;
  readonly #chunkRandom: Random;
  readonly #onGone: () => void;
  /** The socket at the other end. Undefined until the connection request has arrived there. */
  other: StreamSocket | undefined;
  #handlers: StreamHandlers = {};
  state: 'connecting' | 'open' | 'ended' | 'broken' = 'connecting';

  // Sending.
  /** Bytes that the process has written, but that have not been sent yet. */
  #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  /** How many more bytes may be sent: `windowBytes`, less the bytes that are in flight or unread at the peer. */
  #credit: number;
  #unackedBytes = 0;
  /** `timeoutMs` is measured from this time. It is reset when the peer responds, and when an idle socket sends. */
  #progressAt: Millis = 0;
  #isTimeoutCheckScheduled = false;
  /** The state of this side's end marker (FIN). After `end`, it is `queued` until all written bytes have been sent. */
  #ownEnd: 'no' | 'queued' | 'sent' = 'no';
  /** Whether `write` has returned false, so that the process expects `onDrain`. */
  #drainWanted = false;

  // Receiving.
  /** Bytes that have arrived, but that the process has not read yet. */
  #received: Uint8Array[] = [];
  /** How many bytes have arrived since the last acknowledgement. */
  #ackBytes = 0;
  /** How many bytes the process has read since the last acknowledgement. */
  #creditBytes = 0;
  /** The state of the peer's end marker. */
  #peerEnd: 'no' | 'received' | 'dispatched' = 'no';
  #paused = false;

  // The calls of `onOpen`, `onDrain` and `onClose` (with its reason) that the process has not received yet.
  #openDue = false;
  #drainDue = false;
  #closeDue: StreamEnd | undefined;
  /** Whether this socket is already waiting in the process's queue of jobs. */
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
    // Accept any typed array or DataView, and send its underlying bytes.
    const bytes = ArrayBuffer.isView(given) ? new Uint8Array(given.buffer, given.byteOffset, given.byteLength) : given;
    if (this.#isClosed || this.#ownEnd !== 'no' || !this.proc.alive) return false;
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
    if (this.#isClosed || this.#ownEnd !== 'no' || !this.proc.alive) return;
    this.#ownEnd = 'queued';
    this.#flush();
  }

  abort(): void {
    if (this.#isClosed || !this.proc.alive) return;
    this.break('aborted', { sendsReset: true });
    this.#scheduleDispatch();
  }

  /**
   * Closes the socket because its process has ended or has refused it. The peer gets a reset, except in a power cut.
   */
  crash(kind: CrashKind): void {
    if (!this.#isClosed) this.break(undefined, { sendsReset: kind === 'process' });
  }

  /** Sets the handlers, and schedules the delivery of any events that are already waiting. */
  adopt(handlers: StreamHandlers): void {
    this.#handlers = handlers;
    this.#scheduleDispatch();
  }

  /**
   * Opens the accepting side of a connection, and sends the confirmation to the dialler. Repeated calls do nothing.
   */
  confirm(): void {
    const other = this.other;
    if (other === undefined || this.state !== 'connecting') return;
    this.flow.send({ sizeBytes: 0, land: () => other.#onConfirm() });
    this.#open();
  }

  /** Closes the socket abnormally and notifies the process, but not the peer. */
  fail(reason: StreamEnd): void {
    if (this.#isClosed) return;
    this.break(reason, { sendsReset: false });
    this.#dispatch();
  }

  /** Tells the peer that this end of the connection no longer exists (RST). */
  #sendReset(): void {
    const { other } = this;
    if (other !== undefined) this.flow.sendOnce(() => other.onReset());
  }

  #onConfirm(): void {
    if (this.#rejectIfClosed() || this.state !== 'connecting') return;
    this.#openDue = true;
    this.#open();
    this.#dispatch();
  }

  #open(): void {
    this.state = 'open';
    this.#flush();
  }

  /** Handles a reset from the peer. A reset in response to the connection request means that it was refused. */
  onReset(): void {
    // `fail` discards unread bytes. First deliver any that `onData` has held back only so that they could be merged.
    if (this.#received.length > 0 && !this.proc.blocked) this.#dispatch();
    this.fail(this.state === 'connecting' ? 'refused' : 'reset');
  }

  onData(bytes: Uint8Array): void {
    if (this.#rejectIfClosed()) return;
    this.#received.push(bytes);
    this.#ackBytes += bytes.length;
    // In a storm, sometimes defer the read, so that it can be merged with other segments that arrive at the same time.
    if (!this.proc.blocked && this.#flipStormCoin()) return this.#scheduleDispatch();
    this.#dispatch();
    this.#acknowledge();
  }

  onEnd(): void {
    if (this.#rejectIfClosed()) return;
    this.#peerEnd = 'received';
    this.#ackBytes++; // As in TCP, the end marker is acknowledged as one byte.
    this.#dispatch();
    this.#acknowledge();
  }

  /** Handles an acknowledgement: `ackBytes` more have arrived at the peer, and its process has read `creditBytes`. */
  onAck(ackBytes: number, creditBytes: number): void {
    if (this.#rejectIfClosed()) return;
    this.#unackedBytes -= ackBytes;
    this.#credit += creditBytes;
    this.#progressAt = this.proc.engine.now;
    this.#flush();
  }

  /** Runs as a job of the process: passes the waiting events to the handlers, and then acknowledges what was read. */
  perform(): void {
    this.#posted = false;
    const { proc } = this;
    while (proc.alive && this.#dispatchOne()) {
      if (!proc.blocked) continue;
      // A blocked process handles only one event per job, so queue another job for the remaining events.
      this.#dispatch();
      break;
    }
    this.#acknowledge();
  }

  get #isClosed(): boolean {
    return this.state === 'ended' || this.state === 'broken';
  }

  /** Whether both sides have ended, so that the socket can close normally. */
  get #mayClose(): boolean {
    return this.#ownEnd === 'sent' && this.#peerEnd === 'dispatched' && !this.#isClosed;
  }

  /** Returns true if the socket is closed and must ignore an incoming segment. A broken socket also sends a reset. */
  #rejectIfClosed(): boolean {
    if (this.state === 'broken') this.#sendReset();
    return this.#isClosed;
  }

  /**
   * Closes the socket abnormally and discards its buffers. The next dispatch, which the caller has to arrange, passes
   * `reason` to `onClose`. If `reason` is undefined, `onClose` is not called.
   */
  break(reason: StreamEnd | undefined, { sendsReset }: { readonly sendsReset: boolean }): void {
    this.#close('broken', reason);
    this.#openDue = false;
    this.#drainDue = false;
    this.#queue = [];
    this.#queuedBytes = 0;
    this.#received = [];
    if (sendsReset) this.#sendReset();
    this.flow.kill();
  }

  #close(state: 'ended' | 'broken', reason: StreamEnd | undefined): void {
    this.state = state;
    this.#closeDue = reason;
    const { engine, owner } = this.proc;
    engine.trace.text('stream.close', engine.now, owner, reason ?? 'crash');
    this.#onGone();
  }

  /** Has the process handle the waiting events: immediately, unless it is blocked. */
  #dispatch(): void {
    if (this.#posted) return;
    this.#posted = true;
    this.proc.post(this);
  }

  /** Like `#dispatch`, but in a separate engine event, so that no handler runs inside a call such as `write`. */
  #scheduleDispatch(): void {
    const { engine } = this.proc;
    engine.schedule(engine.now, { run: () => this.#dispatch() });
  }

  /** Handles the next waiting event. Returns false if none can be handled now, or if it was the final `onClose`. */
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
      this.#peerEnd = 'dispatched';
      handlers.onEnd?.();
    } else if (this.#mayClose) this.#close('ended', 'ended');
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

  /** Takes the bytes for one `onData`: normally one segment. In a storm, a read can span segments and end anywhere. */
  #read(): Uint8Array {
    const received = this.#received;
    let bytes = received.shift() as Uint8Array;
    while (received.length > 0 && this.#flipStormCoin()) bytes = joined([bytes, received.shift() as Uint8Array]);
    if (bytes.length === 1 || !this.#flipStormCoin()) return bytes;

    // Place half of the splits within the first 16 bytes, where they are likely to hit the header of a frame.
    const range = this.#flipStormCoin() ? Math.min(bytes.length, 16) : bytes.length;
    const length = 1 + below(this.#chunkRandom, range - 1);
    received.unshift(bytes.subarray(length));
    return bytes.subarray(0, length);
  }

  /** Returns true half of the time during a storm. Otherwise returns false, without drawing a random number. */
  #flipStormCoin(): boolean {
    return this.#network.hasStorm && chance(this.#chunkRandom, 0.5);
  }

  /** Tells the peer how many bytes have arrived, and how many the process has read, since the last acknowledgement. */
  #acknowledge(): void {
    const other = this.other;
    const ackBytes = this.#ackBytes;
    const creditBytes = this.#creditBytes;
    if (other === undefined || this.state === 'broken' || ackBytes + creditBytes === 0) return;
    this.#ackBytes = 0;
    this.#creditBytes = 0;
    this.flow.send({ sizeBytes: 0, land: () => other.onAck(ackBytes, creditBytes) });
  }

  /**
   * Sends as many queued bytes as the credit allows. Once the queue is empty, schedules `onDrain` if the process
   * expects it, and sends the end marker if `end` has been called.
   */
  #flush(): void {
    const other = this.other;
    if (this.state !== 'open' || other === undefined) return;
    while (this.#queuedBytes > 0 && this.#credit > 0) {
      const bytes = this.#dequeue(Math.min(this.#credit, this.flow.segmentBytes));
      this.#credit -= bytes.length;
      this.#sendCounted(bytes.length, { sizeBytes: bytes.length, land: () => other.onData(bytes) });
    }
    if (this.#queuedBytes === 0) {
      if (this.#drainWanted) {
        this.#drainWanted = false;
        this.#drainDue = true;
        this.#scheduleDispatch();
      }
      if (this.#ownEnd === 'queued') {
        this.#ownEnd = 'sent';
        this.#sendCounted(1, { sizeBytes: 1, land: () => other.onEnd() });
        if (this.#mayClose) this.#scheduleDispatch();
      }
    }
    this.#watchForTimeout();
  }

  /** Takes at most `lengthMax` bytes from the oldest queued write. */
  #dequeue(lengthMax: number): Uint8Array {
    const first = this.#queue[0] as Uint8Array;
    const bytes = first.length > lengthMax ? first.subarray(0, lengthMax) : first;
    if (bytes === first) this.#queue.shift();
    else this.#queue[0] = first.subarray(lengthMax);
    this.#queuedBytes -= bytes.length;
    return bytes;
  }

  /** Sends a segment that the peer has to acknowledge, and counts its bytes as unacknowledged. */
  #sendCounted(sizeBytes: number, segment: Segment): void {
    if (this.#unackedBytes === 0) this.#progressAt = this.proc.engine.now;
    this.#unackedBytes += sizeBytes;
    this.flow.queue(segment);
  }

  /** While bytes are unsent or unacknowledged, fails the stream if the peer does not respond for `timeoutMs`. */
  #watchForTimeout(): void {
    if (this.#isTimeoutCheckScheduled || (this.#unackedBytes === 0 && this.#queuedBytes === 0)) return;
    this.#isTimeoutCheckScheduled = true;
    const { engine } = this.proc;
    // Check `timeoutMs` after the last progress, or now if that time has passed.
    engine.schedule(Math.max(this.#progressAt, engine.now - this.#settings.timeoutMs) + this.#settings.timeoutMs, {
      run: () => {
        this.#isTimeoutCheckScheduled = false;
        if (this.state !== 'open') return;
        const other = this.other as StreamSocket;
        const canProbe = this.flow.reachable && other.flow.reachable;
        // Nothing is in flight, for example because the peer's window is full, so no acknowledgement is due. TCP probes
        // the peer in this case and treats a response as progress. Here the probe takes no time.
        if (this.#unackedBytes === 0 && canProbe) {
          if (other.state === 'broken') return this.onReset();
          this.#progressAt = engine.now;
        }
        // Use exactly the same sum as in `schedule` above. Otherwise, rounding could make the check repeat endlessly at
        // the same virtual time.
        if (engine.now >= this.#progressAt + this.#settings.timeoutMs) this.fail('timeout');
        else this.#watchForTimeout();
      },
    });
  }
}

/** The settings of all streams of a world. */
export interface StreamSettings {
  /** The limit, in each direction, on bytes that are in flight or that the receiver has not read (default 262,144). */
  readonly windowBytes: number;
  /** `write` returns false once this many bytes are waiting to be sent (default 65,536). */
  readonly writeBufferBytes: number;
  /** A stream whose bytes are not acknowledged for this long ends with `timeout` (default 924,600 ms). */
  readonly timeoutMs: Millis;
  /** The wait before a lost segment is first retransmitted (default 200 ms). It doubles with each attempt. */
  readonly retryMs: Millis;
  /**
   * The longest wait between retransmissions (default 120,000 ms). Because the wait doubles, a stream can stay silent
   * after an outage for about as long as the outage lasted, up to this limit.
   */
  readonly retryMsMax: Millis;
  /** How many connections the kernel accepts on behalf of a process that is paused or busy (default 511). */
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

/** A unit of transmission: data, or a control message such as an acknowledgement. */
interface Segment {
  readonly sizeBytes: number;
  /** Returns whether the receiver can take the segment now. If not, the segment is retransmitted as if it were lost. */
  isAcceptable?(): boolean;
  /** Delivers the segment to the receiver. */
  land(): void;
}

/** The size of the IPv4 and TCP headers, which count towards the bandwidth. */
const headerBytes = 40;

/**
 * One direction of a connection, which delivers segments in order. It models two kinds of loss:
 * - Random loss only delays a segment, by the time that the retransmissions would take.
 * - If the receiver is unreachable when a segment arrives, the flow "stalls". It retries that segment with exponential
 *   backoff, and later segments wait behind it. After `timeoutMs`, the flow gives up and drops them all.
 */
class Flow {
  readonly #options: SimStreamsOptions;
  readonly #from: NetworkHost;
  readonly #to: NetworkHost;
  readonly #engine: Engine;
  /** When the most recently sent segment will arrive. Later segments must not arrive before it. */
  #lastArrival: Millis = 0;
  /** While the flow is stalled: the segment that could not be delivered, followed by those behind it. */
  #stalled: Segment[] = [];
  #stalledSince: Millis = 0;
  /** The current interval between the retries of a stalled flow. */
  #retryIntervalMs: Millis = 0;
  /** Set by `kill`, when the socket has broken or the flow has given up. */
  #dead = false;
  /** Segments that wait at the sender for a link with limited bandwidth. */
  #queued: Segment[] = [];
  /** Whether the link is still transmitting the last segment that was taken from `#queued`. */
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

  /**
   * The largest size of a data segment: what the link carries in 5 ms, but at least one packet (1,460 bytes) and at
   * most 64 KiB. On a slow link, a large write therefore arrives gradually.
   */
  get segmentBytes(): number {
    return Math.min(segmentBytesMax, Math.max(1_460, Math.floor(this.#bandwidth() / 200)));
  }

  /**
   * Sends data or an end marker, after the segments that are already queued. A flow puts only one such segment at a
   * time on a link with limited bandwidth, so that the flows on that link take turns.
   */
  queue(segment: Segment): void {
    this.#queued.push(segment);
    this.#sendQueued();
  }

  #sendQueued(): void {
    while (!this.#isSending && this.#queued.length > 0) {
      // When a stall ends, all stalled segments arrive together. On a link with limited bandwidth, stop sending during
      // the stall, so that this burst stays small.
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

  /**
   * Sends a segment immediately, bypassing `#queued`. Returns the ms until the link has transmitted it, which is 0 if
   * the bandwidth is unlimited. `firstRetryMs` is the wait before the first retransmission.
   */
  send(segment: Segment, firstRetryMs: Millis = this.#options.settings.retryMs): Millis {
    if (this.#dead) return 0;
    const waitMs = this.#reserveLink(segment.sizeBytes);
    let delayMs = waitMs + this.#delayMs();
    const { random, settings } = this.#options;
    const loss = this.#loss();
    // Each loss delays the segment by one retransmission timeout. A segment is lost at most five times in a row.
    let retryMs = firstRetryMs;
    for (let tries = 0; tries < 5 && chance(random, loss); tries++) {
      delayMs += retryMs;
      retryMs = Math.min(retryMs * 2, settings.retryMsMax);
      this.#engine.trace.event('stream.retry', this.#engine.now, this.#from);
    }
    this.#arriveIn(delayMs, () => this.#arrive(segment, firstRetryMs));
    return waitMs;
  }

  /**
   * Sends a segment that is never retransmitted, such as a reset. It arrives after the segments in flight, or is lost.
   */
  sendOnce(land: () => void): void {
    if (chance(this.#options.random, this.#loss())) return;
    this.#arriveIn(this.#reserveLink(0) + this.#delayMs(), () => {
      if (this.reachable) land();
    });
  }

  /** Drops the queued and stalled segments, and disables `send`. Segments in flight can still arrive. */
  kill(): void {
    this.#dead = true;
    this.#stalled = [];
    this.#queued = [];
  }

  /** Returns the link that this flow uses, or undefined if both ends are on the same host. */
  #link(): Link | undefined {
    return this.#from === this.#to ? undefined : this.#options.network.links.between(this.#from.index, this.#to.index);
  }

  /** Takes up the link's bandwidth for one segment, and returns the ms until the segment has been transmitted. */
  #reserveLink(sizeBytes: number): Millis {
    // The queue has no limit here, because a stream slows down on a full link instead of losing segments.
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

  /** Handles a segment that reaches the receiver: delivers it, adds it to an existing stall, or starts a stall. */
  #arrive(segment: Segment, retryMs: Millis): void {
    if (this.#stalled.length > 0) this.#stalled.push(segment);
    else if (this.#canDeliver(segment)) segment.land();
    else if (!this.#dead) {
      this.#stalled = [segment];
      this.#stalledSince = this.#engine.now;
      this.#retryIntervalMs = retryMs;
      this.#engine.schedule(this.#engine.now + retryMs, this.#retry);
    }
  }

  #canDeliver(segment: Segment): boolean {
    return this.reachable && (segment.isAcceptable?.() ?? true);
  }

  /** Retries the first stalled segment. If it gets through, so do all segments behind it. */
  #tryAgain(): void {
    const { settings } = this.#options;
    const engine = this.#engine;
    const first = this.#stalled[0];
    if (first === undefined) return;
    engine.trace.event('stream.retry', engine.now, this.#from);
    if (this.#canDeliver(first)) {
      const segments = this.#stalled;
      this.#stalled = [];
      for (const segment of segments) segment.land();
      this.#sendQueued();
    } else if (engine.now - this.#stalledSince >= settings.timeoutMs) this.kill();
    else {
      this.#retryIntervalMs = Math.min(this.#retryIntervalMs * 2, settings.retryMsMax);
      engine.schedule(engine.now + this.#retryIntervalMs, this.#retry);
    }
  }
}
