// Decides when the HTTP client rereads the status of a server that has just responded: once in each round. Each server
// is asked separately, because the server reached after a failover may belong to a different store.
import type { Clock, Millis } from '@grp/core';

const roundMs: Millis = 10_000;
const soonMs: Millis = 500;

export class StatusRounds {
  readonly #clock: Clock;
  #endsAt: Millis = -Infinity;
  /** The servers whose status has been requested in the current round. */
  readonly #asked = new Set<string>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns true once in each round for each server. The caller should then read that server's status. */
  claim(server: string): boolean {
    const now = this.#clock.now();
    if (now >= this.#endsAt) {
      this.#endsAt = now + roundMs;
      this.#asked.clear();
    }
    if (this.#asked.has(server)) return false;
    this.#asked.add(server);
    return true;
  }

  endNow(): void {
    this.#endsAt = -Infinity;
  }

  endSoon(): void {
    this.#endsAt = this.#clock.now() + soonMs;
  }

  /** Lets every server be asked again in the current round. */
  forgetServers(): void {
    this.#asked.clear();
  }
}
