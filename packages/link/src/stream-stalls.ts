// TCP can be slow to recover from packet loss, so the sender of a stream (streams.ts) gives it up if it has stalled:
// - A stream is "silent" while it has unacknowledged bytes and no more get acknowledged. The application is told, and
//   the stream is aborted after `silentMsMax` (see `#watch`).
// - It is "overdue" once the silence has outlasted a grace period, which the stream earns by making progress.
// - If the application calls `resetIfStalled` on an overdue stream, the sender pings the peer in datagrams. If the
//   pings get through while the stream stays silent, it is "overtaken", and is aborted early (see `#ping`).
//
// A "ticket" is the last message that the sender sends in datagrams. The peer reads the stream only after it.
import type { Address, Cancel, Clock } from '@grp/core';
import type { LinkSettings } from './config.ts';
import type { LinkListeners } from './event-queue.ts';

/**
 * How long a receiver delays an ack. This is well below `silentMs` (200 ms by default), after which the
 * sender treats the stream as silent.
 */
export const ackDelayMs = 20;
/**
 * A sender aborts its stream after this long without an ack. Because of TCP's exponential backoff, a stream can stay
 * idle after an outage for about as long as the outage lasted, whereas datagrams recover sooner.
 */
const silentMsMax = 1_500;
/** A silent stream is overtaken once the peer has responded to this many pings. */
const pongsMax = 4;
/** The milliseconds of grace period that a transfer earns for each millisecond of progress (see `#watch`). */
const graceShare = 1 / 2;
/** The longest grace period. It is enough for TCP to retransmit a segment that is lost twice. */
const graceMsMax = 600;

export interface StallPorts {
  readonly clock: Clock;
  readonly settings: LinkSettings;
  /** Whether the peer has acknowledged all datagrams, and so also the ticket, which was sent last. */
  readonly hasTicket: (peer: Address) => boolean;
  /** Pings the peer in a datagram. If the ping or its response is lost, `onPong` may never be called. */
  readonly ping: (to: Address, onPong: () => void) => void;
  readonly listeners: LinkListeners;
}

/** How far the peer has acknowledged the stream. */
interface SenderProgress {
  readonly releasedBytes: number;
  /** Whether no bytes are outstanding. */
  readonly isFlushed: boolean;
}

/** Watches one outgoing stream, and calls `abort` if it has stalled. */
export class StallWatch {
  /** Whether the stream was aborted because it stayed silent while pings got through. */
  isOvertaken = false;
  readonly #ports: StallPorts;
  readonly #peer: Address;
  readonly #sender: SenderProgress;
  readonly #abort: () => void;
  #isStopped = false;
  /**
   * Whether the peer is known to read this stream, because it has acknowledged the ticket's datagram or sent an ack on
   * the stream. Until then, silence is expected here, and the datagram link detects an unresponsive peer.
   */
  #isPeerReading = false;
  /** How long the stream has been silent, which means that bytes are outstanding and no more get acknowledged. */
  #silenceMs = 0;
  /** How much longer the stream may be silent before it becomes overdue. */
  #graceMs = 0;
  /** Whether the silence has outlasted the grace period, which allows `resetIfStalled` to start pinging. */
  #isOverdue = false;
  /** How many pings the peer has responded to since its last ack on the stream. */
  #pongCount = 0;
  #cancelWatch: Cancel | undefined;
  #cancelPing: Cancel | undefined;

  constructor(ports: StallPorts, peer: Address, sender: SenderProgress, abort: () => void) {
    this.#ports = ports;
    this.#peer = peer;
    this.#sender = sender;
    this.#abort = abort;
  }

  /** Call this when bytes have been flushed. Starts the checks, unless they are running. */
  start(): void {
    if (this.#cancelWatch === undefined) this.#watch();
  }

  /** Call this after an ack has updated the sender's progress. */
  noteAck(): void {
    this.#isPeerReading = true;
    this.#isOverdue = false;
    this.#pongCount = 0;
    if (this.#sender.isFlushed) this.#graceMs = 0;
  }

  /** If the stream is overdue, starts pinging the peer to find out whether datagrams would do better. */
  resetIfStalled(): void {
    if (this.#isOverdue) this.#ping(this.#sender.releasedBytes);
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelWatch?.();
    this.#cancelPing?.();
  }

  /**
   * Checks every `silentMs` that the peer is acknowledging, for as long as bytes are outstanding. Reports a silent
   * stream as `trouble`, and aborts it after `silentMsMax`.
   *
   * The application may react to `trouble` by calling `resetIfStalled`. A reset would restart a long transfer, so
   * progress earns a grace period in which that call does nothing. For example, with the default `silentMs` of 200, a
   * transfer that has advanced for 1.2 s has earned 600 ms, and becomes overdue only at the fourth silent check.
   */
  #watch(): void {
    const { clock, settings, listeners, hasTicket } = this.#ports;
    const acked = this.#sender.releasedBytes;
    this.#cancelWatch = clock.wakeAt(clock.now() + settings.silentMs, () => {
      this.#cancelWatch = undefined;
      const isSilent = this.#isPeerReading && !this.#sender.isFlushed && acked === this.#sender.releasedBytes;
      this.#silenceMs = isSilent ? this.#silenceMs + settings.silentMs : 0;
      if (this.#silenceMs >= silentMsMax) return this.#abort();

      const graceMs = this.#graceMs + settings.silentMs * (isSilent ? -1 : graceShare);
      this.#graceMs = Math.max(0, Math.min(graceMs, graceMsMax));
      this.#isOverdue = graceMs < 0;
      if (isSilent) listeners.trouble(this.#peer, 'silent');
      this.#isPeerReading ||= hasTicket(this.#peer);
      if (!this.#sender.isFlushed) this.#watch();
    });
  }

  /**
   * Aborts the stream if the peer responds to `pongsMax` pings in a row while the stream stays at `acked` bytes. For
   * example, a segment that is lost three times stalls TCP for 1.4 s, where datagrams would need a few round trips.
   *
   * A busy or distant peer, or a long queue in the network, does not cause an abort, because it delays the pings too.
   * After each response, the peer gets `ackDelayMs` to send an ack that it may have delayed.
   */
  #ping(acked: number): void {
    const { clock, ping } = this.#ports;
    if (acked !== this.#sender.releasedBytes) return;
    this.isOvertaken = this.#pongCount >= pongsMax;
    if (this.isOvertaken) return this.#abort();

    this.#cancelPing?.();
    ping(this.#peer, () => {
      if (this.#isStopped || acked !== this.#sender.releasedBytes) return;
      this.#pongCount++;
      this.#cancelPing = clock.wakeAt(clock.now() + ackDelayMs, () => this.#ping(acked));
    });
  }
}
