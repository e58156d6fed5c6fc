// The simulator's random numbers: a seeded generator, and the distributions from which delays are drawn.
//
// A seed must produce the same run on every JavaScript engine, so this file uses only arithmetic whose result is
// exactly specified. Each part of a world draws from its own "fork", an independent sequence derived from the seed and
// a label. An extra draw in one part therefore does not change the numbers of any other part.
import { checkValue, is, required, fraction } from '@grp/core/internal';
import type { Check, Random, Millis } from '@grp/core';

/** The 128 bits that identify a sequence: a hash of the seed and of the labels of the forks that led to it. */
type Key = readonly [number, number, number, number];

/**
 * Creates a random number generator that gives the same numbers for the same seed on every JavaScript engine. A fork
 * depends only on the seed and its labels, not on how many numbers were drawn before. Do not use it for secrets.
 */
export function seededRandom(seed: number | string): Random {
  checkValue('seededRandom', 'seed', seed, seedCheck);
  return new Stream(mix([0x9e3779b9, 0x243f6a88, 0xb7e15162, 0x93c467e3], `${typeof seed}:${seed}`));
}

/** The generator sfc32 (Small Fast Counting), from Chris Doty-Humphrey's PractRand. It has 128 bits of state. */
class Stream implements Random {
  readonly #key: Key;
  #a: number;
  #b: number;
  #c: number;
  #counter = 1;

  constructor(key: Key) {
    this.#key = key;
    [this.#a, this.#b, this.#c] = [key[0] ^ key[3], key[1], key[2]];
    // Discard the first numbers, so that the key spreads over the whole state.
    for (let round = 0; round < 12; round++) this.nextU32();
  }

  nextU32(): number {
    const sum = (this.#a + this.#b + this.#counter) | 0;
    this.#counter = (this.#counter + 1) | 0;
    this.#a = this.#b ^ (this.#b >>> 9);
    this.#b = (this.#c + (this.#c << 3)) | 0;
    this.#c = (((this.#c << 21) | (this.#c >>> 11)) + sum) | 0;
    return sum >>> 0;
  }

  fork(label: string): Random {
    if (typeof label !== 'string') checkValue('random.fork', 'label', label, is.string);
    return new Stream(mix(this.#key, label));
  }
}

/** Derives a new key by hashing the text into the four words of an existing key. */
function mix(key: Key, text: string): Key {
  let [a, b, c, d] = key;
  for (let index = 0; index <= text.length; index++) {
    // After the last character, mix in the length as a terminator. The offset sets it apart from any UTF-16 code unit.
    const unit = index < text.length ? text.charCodeAt(index) : 0x1_0000 + text.length;
    a = Math.imul(a ^ unit, 597_399_067) ^ (b >>> 15);
    b = Math.imul(b ^ unit, 2_869_860_233) ^ (c >>> 13);
    c = Math.imul(c ^ unit, 951_274_213) ^ (d >>> 16);
    d = Math.imul(d ^ unit, 2_716_044_179) ^ (a >>> 14);
  }
  for (let round = 0; round < 2; round++) {
    a = Math.imul(a ^ (d >>> 17), 0x85ebca6b);
    b = Math.imul(b ^ (a >>> 15), 0xc2b2ae35);
    c = Math.imul(c ^ (b >>> 16), 0x27d4eb2f);
    d = Math.imul(d ^ (c >>> 14), 0x165667b1);
  }
  return [a | 0, b | 0, c | 0, d | 0];
}

/**
 * The distribution of a duration, in ms:
 * - A number is a constant.
 * - `{ minMs, maxMs }` is uniform between the two.
 * - `{ minMs, meanMs }` is `minMs` plus an exponentially distributed time with the mean `meanMs`.
 * - `{ medianMs, sigma }` is log-normal. The larger `sigma` is (0 to 3), the longer the tail.
 */
export type Delay =
  | Millis
  | { readonly minMs: Millis; readonly maxMs: Millis }
  | { readonly minMs: Millis; readonly meanMs: Millis }
  | { readonly medianMs: Millis; readonly sigma: number };

/** Draws one delay. A constant delay uses no random number. */
export function drawDelay(random: Random, delay: Delay): Millis {
  if (typeof delay === 'number') return delay;
  if ('maxMs' in delay) return delay.minMs + fraction(random) * (delay.maxMs - delay.minMs);
  if ('meanMs' in delay) return delay.minMs + delay.meanMs * exponential(random);
  return delay.medianMs * exp(delay.sigma * normal(random));
}

/** Draws from the exponential distribution with mean 1. */
export function exponential(random: Random): number {
  return -ln((random.nextU32() + 1) / 0x1_0000_0000);
}

/** Draws from the normal distribution with mean 0 and standard deviation 1, by Marsaglia's polar method. */
export function normal(random: Random): number {
  for (;;) {
    const x = 2 * fraction(random) - 1;
    const y = 2 * fraction(random) - 1;
    const square = x * x + y * y;
    if (square > 0 && square < 1) return x * Math.sqrt((-2 * ln(square)) / square);
  }
}

// JavaScript engines can differ in the last bit of Math.log and Math.exp, which would change a whole run. `ln` and
// `exp` replace them, using only basic arithmetic. IEEE 754 specifies its results exactly, as it does for square roots.
const ln2 = 0.6931471805599453;

/**
 * Returns the natural logarithm of a positive number. Scales the number by powers of two to a mantissa m near 1, and
 * then sums the series for ln(m) = 2 atanh((m − 1) / (m + 1)).
 */
export function ln(value: number): number {
  let mantissa = value;
  let doublings = 0;
  for (; mantissa > 1.5; doublings++) mantissa /= 2;
  for (; mantissa < 0.75; doublings--) mantissa *= 2;
  const ratio = (mantissa - 1) / (mantissa + 1); // |ratio| ≤ 0.2, so eleven terms give double precision.
  const square = ratio * ratio;
  let sum = 0;
  for (let power = 21; power >= 1; power -= 2) sum = sum * square + 1 / power;
  return 2 * ratio * sum + doublings * ln2;
}

/**
 * Returns e to the power of `value`, which must be between −700 and 700. Halves the argument until it is within ±1/8,
 * sums the Taylor series, and then squares the result once for each halving.
 */
export function exp(value: number): number {
  let argument = value;
  let halvings = 0;
  for (; argument > 0.125 || argument < -0.125; halvings++) argument /= 2;
  let sum = 1;
  for (let term = 12; term >= 1; term--) sum = 1 + (sum * argument) / term;
  for (; halvings > 0; halvings--) sum *= sum;
  return sum;
}

export const seedCheck: Check = required(is.either(is.number(), is.string));
