// Finds out a member's public ("reflexive") address behind a NAT, and announces it to the tracker. The tracker tells
// the other members, which then try this address too. It accepts only addresses on the member's own host.
//
// There are two sources. The tracker sees the member's host, but not its UDP port, which allows only a guess. A peer
// sees both, and reports them in its handshake (channels.ts).
import { formatAddress, type Address, type Clock, type Millis } from '@grp/core';
import { tryParseAddress } from '@grp/core/internal';
import type { TrackerClient } from '@grp/tracker/internal';
import { isLoopbackAddress } from './addresses.ts';

/**
 * The minimum interval between announcements of what peers have seen. Behind some NATs, each peer sees a different
 * address, which would otherwise cause an announcement for every handshake.
 */
const seenEveryMs = 5_000;

type Announcement =
  | { readonly type: 'guessed'; readonly address: Address }
  | { readonly type: 'seen'; readonly address: Address; readonly at: Millis };

export class PublicAddress {
  /** The address that this member registers with the tracker. */
  readonly #registered: Address;
  readonly #tracker: TrackerClient;
  readonly #clock: Clock;
  /** The last announcement in the current session at the tracker. */
  #announced: Announcement | undefined;

  constructor(registered: Address, tracker: TrackerClient, clock: Clock) {
    this.#registered = registered;
    this.#tracker = tracker;
    this.#clock = clock;
  }

  /** Call this when the tracker client has a new session, which has no public address yet. */
  reset(): void {
    this.#announced = undefined;
  }

  /**
   * Guesses the address if the host that the tracker sees differs from the registered one. The guess combines the
   * observed host with the registered port, and is used until a peer reports the real address.
   */
  onSeenByTracker(observed: Address): void {
    const [own, seen] = [tryParseAddress(this.#registered), tryParseAddress(observed)];
    if (own === undefined || seen === undefined || own.host === seen.host) return;
    if (tryParseAddress(this.#announced?.address ?? '')?.host === seen.host) return;
    if (isLoopbackAddress(this.#registered) || isLoopbackAddress(observed)) return;
    this.#announce({ type: 'guessed', address: formatAddress(seen.host, own.port) });
  }

  onSeenByPeer(address: Address): void {
    const now = this.#clock.now();
    const last = this.#announced;
    const isKnown = address === this.#registered || isLoopbackAddress(address) || address === last?.address;
    const isTooSoon = last?.type === 'seen' && now - last.at < seenEveryMs;
    if (isKnown || isTooSoon || this.#tracker.state !== 'ready' || tryParseAddress(address) === undefined) return;
    this.#announce({ type: 'seen', address, at: now });
  }

  #announce(announcement: Announcement): void {
    this.#announced = announcement;
    this.#tracker.request('address', { reflexive: announcement.address }, { timeoutMs: seenEveryMs }).catch(() => {
      // Members that cannot reach this one without the address fall back to the relay.
    });
  }
}
