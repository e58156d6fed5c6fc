// Measures whether the server at the other end of a `ClientConnection` (connection.ts) is making progress. The
// connection reports what it sends and receives, and aborts its stream if the server is dead. For lesser trouble, the
// client (client.ts) decides whether to try another server.
//
// A large message that is still being transferred is treated as progress (docs/adr/0038-progress-is-not-silence.md).
// Time is measured in calls of `tick`, not by the clock, so that a pause of this process is not blamed on the server.
import type { Millis } from '@grp/core';
import { Arrival, failoverDefaults } from '@grp/core/internal';
import { partBytesMin } from '../network/frames.ts';

/** How often `tick` is called. */
export const tickMs = 50;
/** While a response is outstanding, the client sends a keep-alive if it has written nothing for this long. */
const keepaliveTicks = 300 / tickMs;
const silentTicks = failoverDefaults.silentMs / tickMs;
const deadTicks = 1_500 / tickMs;
/**
 * How long a server may take to complete a request, or to make progress with a large one. A running server that takes
 * longer to answer a query is probably behind, or waiting to be added to the group.
 */
const patienceTicks = 1_500 / tickMs;

export class ConnectionHealth {
  #nowTick = 0;
  // These three advance only while the server owes a response.
  #ticksSinceHeard = 0;
  #ticksSinceProgress = 0;
  #ticksSinceWrite = 0;
  #serverSendsKeepalives = false;
  /** One query at a time is timed until its response arrives, even if its caller gives up. */
  #timedQuery: { readonly ticket: number; readonly sentTick: number } | undefined;
  /** When a large request or response last made progress. Each complete response resets this. */
  #transferTick = -Infinity;
  /** Decides whether the bytes of an incomplete frame arrive fast enough to be treated as progress. */
  readonly #arrival = new Arrival();
  #partialFrameBytes = 0;

  /**
   * Whether nothing has arrived for too long. The server may have failed, but one that has sent no keep-alive yet
   * may just be slow.
   */
  get isSilent(): boolean {
    return this.#ticksSinceHeard >= silentTicks;
  }

  /** Whether a server that normally answers keep-alives has stopped sending anything. */
  get isDead(): boolean {
    return this.#serverSendsKeepalives && this.#ticksSinceHeard >= deadTicks;
  }

  /** Whether the server has completed no request for too long, although it may send keep-alives. */
  get isStalled(): boolean {
    return this.#ticksSinceProgress >= patienceTicks;
  }

  /** Whether a large request or response is being transferred and has made progress recently. */
  get isTransferring(): boolean {
    return this.#nowTick - this.#transferTick < patienceTicks;
  }

  get isKeepaliveDue(): boolean {
    return this.#serverSendsKeepalives && this.#ticksSinceWrite >= keepaliveTicks;
  }

  /** How long the timed query has been waiting, if that is too long. */
  get overdueQueryMs(): Millis | undefined {
    if (this.#timedQuery === undefined) return undefined;
    const ticks = this.#nowTick - this.#timedQuery.sentTick;
    return ticks >= patienceTicks ? ticks * tickMs : undefined;
  }

  tick(): void {
    this.#nowTick++;
  }

  /** Records that the current tick was spent waiting for a response. */
  onWaitedTick(): void {
    this.#ticksSinceHeard++;
    this.#ticksSinceProgress++;
    this.#ticksSinceWrite++;
  }

  /** A server that owes no response is neither silent nor stalled. */
  onNothingOwed(): void {
    this.#ticksSinceHeard = 0;
    this.#ticksSinceProgress = 0;
  }

  /** Gives a stalled server more time. Otherwise, the client would leave it again at the very next tick. */
  forgiveStall(): void {
    if (this.isStalled) this.#ticksSinceProgress = 0;
  }

  onWrite(): void {
    this.#ticksSinceWrite = 0;
  }

  onQuerySent(ticket: number): void {
    this.#timedQuery ??= { ticket, sentTick: this.#nowTick };
  }

  onBytes(): void {
    this.#ticksSinceHeard = 0;
  }

  /**
   * Accounts for bytes of a frame that is still incomplete. They are treated as progress only if the frame is large and
   * they arrive fast enough, so that a trickle does not keep the client at this server.
   */
  onPartialFrame(byteCount: number): void {
    this.#partialFrameBytes += byteCount;
    if (this.#partialFrameBytes < partBytesMin) return;

    if (this.#arrival.advances(byteCount, this.#nowTick * tickMs)) this.onTransferProgress();
    if (this.isTransferring) this.#ticksSinceHeard = 0;
  }

  onWholeFrame(): void {
    this.#arrival.end();
    this.#partialFrameBytes = 0;
  }

  onKeepalive(): void {
    this.#serverSendsKeepalives = true;
  }

  onTransferProgress(): void {
    this.#transferTick = this.#nowTick;
    this.#ticksSinceProgress = 0;
  }

  onResponse(ticket: number, isSuccess: boolean): void {
    this.#transferTick = -Infinity;
    if (isSuccess) this.#ticksSinceProgress = 0;
    if (ticket === this.#timedQuery?.ticket) this.#timedQuery = undefined;
  }
}
