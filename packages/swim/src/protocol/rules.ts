// The rules of SWIM and Lifeguard as pure functions. SWIM: Das, Gupta, Motivala, DSN 2002. Lifeguard: Dadgar, Phillips,
// Currey, 2018.
import { fnv1a } from '@grp/core/wire';

/**
 * The few values of ln(c+1) / ln(k+1) that are needed, as a table, so that all JavaScript engines have exactly the same
 * ones.
 */
const confirmed: readonly (readonly number[])[] = [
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
  /** Other members that have confirmed the suspicion. */
  readonly confirmations: number;
  /** Confirmations that reduce the time to `minMs`. */
  readonly needed: number;
}

/** How long a suspect can refute, from the first suspicion on. Lifeguard §IV-B: max − (max − min)·ln(c+1)/ln(k+1). */
export function suspicionMs({ minMs, maxMs, confirmations, needed }: SuspicionWait): number {
  const row = confirmed[Math.min(needed, confirmed.length - 1)] ?? [1];
  const share = row[Math.min(confirmations, row.length - 1)] ?? 1;
  return Math.round(maxMs - (maxMs - minMs) * share);
}

/** The number of confirmations to wait for. In a small cluster, there may be no other members that could confirm. */
export function confirmationsNeeded(wanted: number, liveCount: number): number {
  return Math.max(0, Math.min(wanted, liveCount - 2));
}

/** Multiplies a time by log10 n for large clusters, because messages need about log n rounds to reach all members. */
export function scaledByMembers(baseMs: number, memberCount: number): number {
  return Math.round(baseMs * Math.max(1, Math.log10(Math.max(1, memberCount))));
}

/** How often one piece of news is sent by one member: factor × ⌈log10(n + 1)⌉. SWIM §4.1. */
export function retransmitLimit(factor: number, memberCount: number): number {
  return factor * Math.ceil(Math.log10(memberCount + 1));
}

/** Each exchange of whole lists costs O(n). Above 32 members, the interval is multiplied by ⌈log2(n/32)⌉ + 1. */
export function pushPullIntervalMs(baseMs: number, memberCount: number): number {
  return memberCount <= 32 ? baseMs : baseMs * (Math.ceil(Math.log2(memberCount / 32)) + 1);
}

/**
 * The hash of one live member. The digest of a list is the exclusive or of all hashes, so each change costs O(1).
 * FNV-1a with a final mix, 32 bits.
 */
export function memberHash(name: string, incarnation: number): number {
  let hash = fnv1a(name);
  hash = Math.imul(hash ^ (incarnation & 0xffff), 0x01000193);
  hash = Math.imul(hash ^ (incarnation >>> 16), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x7feb352d);
  hash = Math.imul(hash ^ (hash >>> 15), 0x846ca68b);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/** The smoothed round trip and the timeout that follows from it, as in RFC 6298 §2. */
export class RoundTrip {
  smoothedMs: number;
  /** The shortest measured round trip, in which both sides responded without delay. */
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

/** Adds a measurement. The first one creates the object. */
export function observed(roundTrip: RoundTrip | undefined, sampleMs: number): RoundTrip {
  if (roundTrip === undefined) return new RoundTrip(sampleMs);
  roundTrip.observe(sampleMs);
  return roundTrip;
}

/** The memberlist protocol that this node sends; it understands 1 to 5. */
export const protocolSpoken = 2;

/**
 * Whether a member with these versions understands this node. Members without versions count as compatible, as in
 * memberlist.
 */
export function understands(versions: Uint8Array): boolean {
  const { length, 0: min = 0, 1: max = 0 } = versions;
  return length === 0 || (min <= protocolSpoken && protocolSpoken <= max);
}

/**
 * The health of this node, from 0 (good) to `max`: Lifeguard's local health multiplier minus one (§IV-A). If nacks are
 * missing, if the node has to refute, or if it was paused, its own observations are less reliable. Then it probes more
 * slowly and waits longer.
 */
export class LocalHealth {
  readonly #max: number;
  score = 0;
  /** See `noteFalseAlarm`. */
  isStrained = false;

  constructor(max: number) {
    this.#max = max;
  }

  /** The timeout of each probe is multiplied by this factor; 1 is normal. */
  get factor(): number {
    return Math.max(this.score + 1, this.#leastFactor);
  }

  /**
   * Intervals and the time to refute are multiplied by this factor, at most 2 unless the member is strained.
   * Lifeguard uses the factor of the timeouts, because members may be slow. Here, a member notices by late timers that
   * it is slow. The remaining cause is packet loss, and rarer probes do not help against that.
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
