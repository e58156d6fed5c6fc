// The formulas of the protocol, and two small estimators: `RoundTrip` and `LocalHealth`. Nothing here depends on the
// rest of a member's state.
//
// The section numbers refer to "SWIM" (Das, Gupta and Motivala, DSN 2002) and "Lifeguard" (Dadgar, Phillips and Currey,
// 2018). In the formulas, n is the number of members.
import { fnv1a } from '@grp/core/internal';

/**
 * `confirmationShares[k][c]` is ln(c + 1) / ln(k + 1), for c of k needed confirmations. It is a table because the
 * result of `Math.log` may differ between JavaScript engines.
 */
const confirmationShares: readonly (readonly number[])[] = [
  [1],
  [0, 1],
  [0, 0.6309297535714574, 1],
  [0, 0.5, 0.7924812503605781, 1],
  [0, 0.43067655807339306, 0.6826061944859854, 0.8613531161467861, 1],
  [0, 0.3868528072345416, 0.6131471927654584, 0.7737056144690831, 0.8982444017039273, 1],
  [0, 0.3562071871080222, 0.5645750340535797, 0.7124143742160444, 0.8270874753469162, 0.9207822211616018, 1],
  [0, 1 / 3, 0.5283208335737187, 2 / 3, 0.7739760316291209, 0.861654166907052, 0.9357849740192015, 1],
  [
    0, 0.31546487678572877, 0.5, 0.6309297535714574, 0.732486760358963, 0.8154648767857288, 0.8856218745807112,
    0.9463946303571863, 1,
  ],
];

export interface SuspicionWait {
  readonly minMs: number;
  readonly maxMs: number;
  /** How many members besides the first accuser have confirmed the suspicion. */
  readonly confirmations: number;
  /** How many confirmations it takes to reduce the wait to `minMs`. */
  readonly needed: number;
}

/**
 * How long a suspect has to refute a suspicion, measured from its beginning. With c of k needed confirmations, this is
 * max − (max − min) · ln(c + 1) / ln(k + 1) (Lifeguard §IV-B).
 */
export function suspicionMs({ minMs, maxMs, confirmations, needed }: SuspicionWait): number {
  const row = confirmationShares[Math.min(needed, confirmationShares.length - 1)] ?? [1];
  const share = row[Math.min(confirmations, row.length - 1)] ?? 1;
  return Math.round(maxMs - (maxMs - minMs) * share);
}

/** The number of confirmations to wait for. The suspect and its first accuser cannot confirm, hence the limit. */
export function confirmationsNeeded(wanted: number, liveCount: number): number {
  return Math.max(0, Math.min(wanted, liveCount - 2));
}

/** Multiplies a duration by log10 n above ten members, because gossip needs about log n rounds to reach everyone. */
export function scaledByMembers(baseMs: number, memberCount: number): number {
  return Math.round(baseMs * Math.max(1, Math.log10(Math.max(1, memberCount))));
}

/** How many times each member sends a gossip message: factor × ⌈log10(n + 1)⌉ (SWIM §4.1). */
export function retransmitLimit(factor: number, memberCount: number): number {
  return factor * Math.ceil(Math.log10(memberCount + 1));
}

/**
 * The time between push-pulls, which are exchanges of whole member lists. Each costs O(n), so above 32 members the
 * interval is multiplied by ⌈log2(n / 32)⌉ + 1.
 */
export function pushPullIntervalMs(baseMs: number, memberCount: number): number {
  return memberCount <= 32 ? baseMs : baseMs * (Math.ceil(Math.log2(memberCount / 32)) + 1);
}

/**
 * Hashes a member's name and incarnation into 32 bits, using FNV-1a with a final mix. The digest of a member list is
 * the XOR of the hashes of its live members, so it can be updated in O(1).
 */
export function memberHash(name: string, incarnation: number): number {
  let hash = fnv1a(name);
  hash = Math.imul(hash ^ (incarnation & 0xffff), 0x01000193);
  hash = Math.imul(hash ^ (incarnation >>> 16), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x7feb352d);
  hash = Math.imul(hash ^ (hash >>> 15), 0x846ca68b);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/** Estimates the round-trip time and derives a timeout from it, as TCP does (RFC 6298 §2). */
export class RoundTrip {
  smoothedMs: number;
  /** The shortest round trip so far, which is the best estimate of the network's delay alone. */
  leastMs: number;
  #varianceMs: number;

  constructor(firstMs: number) {
    this.smoothedMs = firstMs;
    this.leastMs = firstMs;
    this.#varianceMs = firstMs / 2;
  }

  observe(sampleMs: number): void {
    this.leastMs = Math.min(this.leastMs, sampleMs);
    this.#varianceMs += (Math.abs(this.smoothedMs - sampleMs) - this.#varianceMs) / 4;
    this.smoothedMs += (sampleMs - this.smoothedMs) / 8;
  }

  get timeoutMs(): number {
    return this.smoothedMs + 4 * this.#varianceMs;
  }
}

/** Adds a sample to `roundTrip` and returns it. Creates the estimator if this is the first sample. */
export function observed(roundTrip: RoundTrip | undefined, sampleMs: number): RoundTrip {
  if (roundTrip === undefined) return new RoundTrip(sampleMs);
  roundTrip.observe(sampleMs);
  return roundTrip;
}

/** The version of memberlist's protocol that this node sends. It understands versions 1 to 5. */
export const protocolSpoken = 2;

/**
 * Whether a member understands the protocol that this node sends. `versions` begins with the lowest and the highest
 * version that the member supports. As in memberlist, a member that announces no versions is assumed to be compatible.
 */
export function understands(versions: Uint8Array): boolean {
  const { length, 0: min = 0, 1: max = 0 } = versions;
  return length === 0 || (min <= protocolSpoken && protocolSpoken <= max);
}

/**
 * How far this node can trust its own observations. The score goes from 0 (healthy) to `max`, and is Lifeguard's local
 * health multiplier minus one (§IV-A). It rises when nacks are missing, when this node has to refute a suspicion, and
 * when it was paused. It falls with each successful probe. An unhealthy node probes less often and waits longer.
 */
export class LocalHealth {
  readonly #max: number;
  score = 0;
  /** Whether this node probably runs on an overloaded machine. See `noteFalseAlarm` in state.ts. */
  isStrained = false;

  constructor(max: number) {
    this.#max = max;
  }

  /** The timeout of each probe is multiplied by this factor; 1 is normal. */
  get factor(): number {
    return Math.max(this.score + 1, this.#leastFactor);
  }

  /**
   * The probe interval and the time to refute are multiplied by this factor. It is at most 2, or 4 while strained.
   *
   * Lifeguard applies the full `factor` here too, to protect others from a slow node. But this node detects its own
   * slowness from late timers. The remaining cause of a bad score is packet loss, which rarer probes do not help
   * against.
   */
  get intervalFactor(): number {
    return Math.max(Math.min(2, this.factor), this.#leastFactor);
  }

  get #leastFactor(): number {
    return this.isStrained ? Math.min(4, this.#max + 1) : 1;
  }

  worsen(points = 1): void {
    this.score = Math.min(this.#max, this.score + points);
  }

  improve(): void {
    this.score = Math.max(0, this.score - 1);
  }
}
