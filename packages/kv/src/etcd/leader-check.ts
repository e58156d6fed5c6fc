// A server that has had no leader for a while may be cut off from the majority. `LeaderCheck` then ends the streams of
// `EtcdServer` that need a leader, so that their clients move to another server.
import type { Cancel, Clock, Millis } from '@grp/core';
import type { GrpcCall, GrpcStatus } from '@grp/grpc';

/** After how long without a leader a stream ends, and with which status. */
interface Limit {
  readonly afterMs: Millis;
  readonly status: GrpcStatus;
}

const checkIntervalMs: Millis = 500;

export class LeaderCheck {
  readonly #clock: Clock;
  readonly #hasLeader: () => boolean;
  readonly #onCheck: () => void;
  readonly #streams = new Map<GrpcCall, Limit>();
  #leaderSeenAt: Millis = -Infinity;
  #cancelTimer: Cancel = () => {};

  /** @param onCheck called at each periodic check */
  constructor(clock: Clock, hasLeader: () => boolean, onCheck: () => void) {
    this.#clock = clock;
    this.#hasLeader = hasLeader;
    this.#onCheck = onCheck;
  }

  /** Checks the streams now, and then periodically until `stop`. */
  start(): void {
    this.#onCheck();
    const outageMs = this.measureOutage();
    for (const [call, { afterMs, status }] of this.#streams) {
      if (outageMs >= afterMs) call.end(status);
      if (call.isOver) this.#streams.delete(call);
    }
    this.#cancelTimer = this.#clock.wakeAt(this.#clock.now() + checkIntervalMs, () => this.start());
  }

  stop(): void {
    this.#cancelTimer();
  }

  add(call: GrpcCall, limit: Limit): void {
    this.#streams.set(call, limit);
  }

  /** Looks for a leader, and returns how long ago one was last seen: 0 if there is one, and Infinity if none ever was. */
  measureOutage(): Millis {
    const now = this.#clock.now();
    if (this.#hasLeader()) this.#leaderSeenAt = now;
    return now - this.#leaderSeenAt;
  }
}
