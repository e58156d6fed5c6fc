// Network coordinates, which estimate the round-trip time between two members from their positions in a virtual space.
//
// Each member has a coordinate, which it sends in some of its acks. When a probe returns a coordinate and a measured
// round trip, this node moves its own coordinate so that the distance between the two comes closer to the measurement.
// A coordinate has four parts. `vector` is the position, `height` models the delay of the node's access link, and
// `adjustment` corrects for what the geometry cannot express, all in seconds. `error` says how uncertain it is.
//
// The constants are the same as in Serf, so that coordinates mean the same to its agents. The code uses only basic
// arithmetic and square roots, which give identical results in every JavaScript engine.
//
// - Vivaldi: Dabek, Cox, Kaashoek, Morris, SIGCOMM 2004.
// - Gravity and the latency filter: Ledlie, Gardner, Seltzer, NSDI 2007.
// - The adjustment: Lee et al., IEEE/ACM Transactions on Networking 18(1), 2010.
import type { Random } from '@grp/core';
import { fraction } from '@grp/core/internal';
import type { Coordinate } from '@grp/memberlist-wire/internal';

const dimensions = 8;
const errorMax = 1.5;
const errorWeight = 0.25; // Vivaldi's ce: how much one observation changes the error
const forceWeight = 0.25; // Vivaldi's cc: how much one observation moves the coordinate
/** The adjustment is averaged over this many observations. */
const adjustmentWindow = 20;
const heightMinSeconds = 10e-6;
/** The distance from the origin, in seconds, at which gravity moves a coordinate by one second per observation. */
const gravityRho = 150;
/** Values below this are treated as zero, to avoid dividing by them. */
const zero = 1e-6;
const latencySamples = 3;
const roundTripMaxMs = 10_000;
/** Round trips above 10 s are ignored, so a valid coordinate cannot be minutes away from the origin. */
const componentMaxSeconds = 1_000;
const peersMax = 16_384;

/** Maintains this node's coordinate, and remembers those of its peers in order to estimate round trips to them. */
export class CoordinateClient {
  readonly #random: Random;
  /** The latest round trips (in seconds) and the coordinate of each peer, least recently observed first. */
  readonly #peers = new Map<string, { readonly samples: readonly number[]; readonly coordinate: Coordinate }>();
  #coordinate = origin();
  /** A ring buffer of the latest differences between the measured and the predicted round trip. */
  #adjustments: number[] = [];
  #nextAdjustment = 0;
  /** How often an invalid result made this node start again from the origin. */
  resetCount = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  /** The current coordinate. The returned object does not change later. */
  coordinate(): Coordinate {
    return this.#coordinate;
  }

  /**
   * Updates this node's coordinate from the round trip of a probe and the coordinate in its ack. Returns false, and
   * changes nothing, if either of them is implausible.
   */
  observe(peer: string, coordinate: Coordinate, roundTripMs: number): boolean {
    if (!isPlausible(coordinate) || !(roundTripMs >= 0 && roundTripMs <= roundTripMaxMs)) return false;
    const seconds = this.#filter(peer, coordinate, roundTripMs / 1_000);
    this.#pull(coordinate, seconds);
    this.#adjust(coordinate, seconds);
    this.#gravitate();
    if (!isPlausible(this.#coordinate)) {
      this.resetCount++;
      this.#coordinate = origin();
      this.#adjustments = [];
      this.#nextAdjustment = 0;
    }
    return true;
  }

  /** The estimated round trip in ms to a peer with a known coordinate. */
  estimateMs(peer: string): number | undefined {
    const coordinate = this.#peers.get(peer)?.coordinate;
    return coordinate === undefined ? undefined : distanceSeconds(this.#coordinate, coordinate) * 1_000;
  }

  forget(peer: string): void {
    this.#peers.delete(peer);
  }

  /** Records an observation, and returns the median of the peer's last three round trips to filter out an outlier. */
  #filter(peer: string, coordinate: Coordinate, seconds: number): number {
    const samples = [...(this.#peers.get(peer)?.samples ?? []), seconds].slice(-latencySamples);
    this.#peers.delete(peer); // reinserting moves the peer to the end of the eviction order
    this.#peers.set(peer, { samples, coordinate: { ...coordinate, vector: [...coordinate.vector] } });
    for (const oldest of this.#peers.keys()) {
      if (this.#peers.size <= peersMax) break;
      this.#peers.delete(oldest);
    }
    return samples.toSorted((a, b) => a - b)[samples.length >> 1] as number;
  }

  /**
   * The Vivaldi update (figure 3 of the paper). The more certain the peer's coordinate is compared with this node's,
   * the further this node moves.
   */
  #pull(other: Coordinate, measured: number): void {
    const mine = this.#coordinate;
    const distance = distanceSeconds(mine, other);
    const seconds = Math.max(measured, zero);
    const weight = mine.error / Math.max(mine.error + other.error, zero);
    const relativeError = Math.abs(distance - seconds) / seconds;
    const error = errorWeight * weight * relativeError + mine.error * (1 - errorWeight * weight);
    this.#coordinate = { ...mine, error: Math.min(error, errorMax) };
    this.#applyForce(other, forceWeight * weight * (seconds - distance));
  }

  /**
   * Sets the adjustment to half of the average prediction error. It is halved because a distance includes the
   * adjustments of both nodes.
   */
  #adjust(other: Coordinate, seconds: number): void {
    this.#adjustments[this.#nextAdjustment] = seconds - rawDistanceSeconds(this.#coordinate, other);
    this.#nextAdjustment = (this.#nextAdjustment + 1) % adjustmentWindow;
    const sum = this.#adjustments.reduce((total, sample) => total + sample, 0);
    this.#coordinate = { ...this.#coordinate, adjustment: sum / (2 * adjustmentWindow) };
  }

  /** Pulls the coordinate towards the origin, because otherwise all coordinates drift away together. */
  #gravitate(): void {
    const center = origin();
    const share = distanceSeconds(center, this.#coordinate) / gravityRho;
    this.#applyForce(center, -share * share);
  }

  /** Moves this node's coordinate `force` seconds away from `other`, or towards it if `force` is negative. */
  #applyForce(other: Coordinate, force: number): void {
    const mine = this.#coordinate;
    const apart = difference(mine.vector, other.vector);
    const size = magnitude(apart);
    const direction = size > zero ? apart.map((part) => part / size) : this.#anyDirection();
    const vector = mine.vector.map((part, index) => part + (direction[index] as number) * force);
    const height = size > zero ? ((mine.height + other.height) * force) / size + mine.height : mine.height;
    this.#coordinate = { ...mine, vector, height: Math.max(height, heightMinSeconds) };
  }

  /** Two nodes at the same place need a random direction to move apart. */
  #anyDirection(): number[] {
    const parts = Array.from({ length: dimensions }, () => fraction(this.#random) - 0.5);
    const size = magnitude(parts);
    return size > zero ? parts.map((part) => part / size) : parts.map((_, index) => (index === 0 ? 1 : 0));
  }
}

function origin(): Coordinate {
  const vector = Array.from({ length: dimensions }, () => 0);
  return { vector, error: errorMax, adjustment: 0, height: heightMinSeconds };
}

/**
 * Whether a coordinate is finite, has the right number of dimensions, and is not too far from the origin. Without this
 * check, one forged coordinate could make this node's coordinate useless.
 */
function isPlausible({ vector, error, adjustment, height }: Coordinate): boolean {
  const near = (value: number): boolean => Math.abs(value) <= componentMaxSeconds; // false for NaN
  return (
    vector.length === dimensions && vector.every(near) && near(adjustment) && isInRange(height) && isInRange(error)
  );
}

function isInRange(value: number): boolean {
  return value >= 0 && value <= componentMaxSeconds;
}

function distanceSeconds(a: Coordinate, b: Coordinate): number {
  const raw = rawDistanceSeconds(a, b);
  const adjusted = raw + a.adjustment + b.adjustment;
  return adjusted > 0 ? adjusted : raw;
}

function rawDistanceSeconds(a: Coordinate, b: Coordinate): number {
  return magnitude(difference(a.vector, b.vector)) + a.height + b.height;
}

function difference(a: readonly number[], b: readonly number[]): number[] {
  return a.map((part, index) => part - (b[index] as number));
}

function magnitude(vector: readonly number[]): number {
  return Math.sqrt(vector.reduce((sum, part) => sum + part * part, 0));
}
