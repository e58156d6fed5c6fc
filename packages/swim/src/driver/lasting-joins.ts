// `join` with the option `keepTrying`, which runs a `Joiner` (joiner.ts) for each call, and the warning about a slow
// join. A "seed" is an address or host name at which a member is expected.
import type { Millis, WaitOptions } from '@grp/core';
import { withResolvers, within, type Stall, type Stalls } from '@grp/core/internal';
import type { JoinResult, Swim } from '../api.ts';
import { swimError } from '../errors.ts';
import { checkJoined } from './requests.ts';
import { Joiner, type JoinerOptions } from './joiner.ts';

/** Describes the seeds that a slow join is waiting for, for a warning. Returns undefined if all are alive members. */
export function joinStall(swim: Pick<Swim, 'members'>, seeds: readonly string[]): Stall | undefined {
  const members = swim.members();
  const silent = seeds.filter((seed) => !members.some(({ address, status }) => address === seed && status === 'alive'));
  const hint =
    'Check that they run, that UDP and TCP reach them, and that they have the same key and label. A seed that is bound to a loopback address cannot be reached from other hosts.';
  if (silent.length === 0) return undefined;
  return { what: `The join of ${members[0]?.name}`, waitsFor: `a response from ${silent.join(', ')}`, hint };
}

/** What `LastingJoins` needs. Unlike the public `join`, this `swim.join` resolves even if all seeds have failed. */
type Ports = Pick<JoinerOptions, 'swim' | 'resolve' | 'clock' | 'random' | 'logger'> & { readonly stalls: Stalls };

/** The initial and the longest pause between the attempts of a `keepTrying` join. */
const pauses = { joinRetryMinMs: 250, joinRetryMaxMs: 10_000 };
/** The error codes of a malformed seed, for which retrying cannot help. */
const invalidSeedCodes: ReadonlySet<string> = new Set(['ADDRESS_INVALID', 'SEED_INVALID']);

/**
 * Implements `join` with `keepTrying`, by running a `Joiner` for each call. The joiner of the latest successful call
 * stays active after the call has resolved, and keeps looking for missing seeds.
 */
export class LastingJoins {
  readonly #ports: Ports;
  readonly #attemptMs: Millis;
  /** The joiners of the pending calls, each with the function that rejects its call. */
  readonly #waiting = new Map<Joiner, (error: Error) => void>();
  /** The joiner of the latest successful call. */
  #watching: Joiner | undefined;

  constructor(ports: Ports, attemptMs: Millis) {
    this.#ports = ports;
    this.#attemptMs = attemptMs;
  }

  async join(seeds: readonly string[], wait: WaitOptions): Promise<JoinResult> {
    const { stalls, ...ports } = this.#ports;
    const { promise, resolve, reject } = withResolvers<JoinResult>();

    // Adapt `swim.join` to the joiner, which expects a rejection if no seed responds. `failed` keeps the failures of
    // the latest attempt, for the result of a member that continues alone.
    let failed: JoinResult['failed'] = [];
    const attempt: Swim['join'] = async (attemptSeeds, options) => {
      const result = await ports.swim.join(attemptSeeds, options);
      ({ failed } = result);
      try {
        return checkJoined(result);
      } catch (cause) {
        // Give up if every seed is malformed.
        if (failed.filter(({ code }) => invalidSeedCodes.has(code)).length === seeds.length) reject(cause);
        throw cause;
      }
    };

    const joiner = new Joiner({
      ...ports,
      swim: { join: attempt, members: () => ports.swim.members() },
      seeds,
      remembered: [],
      logPrefix: 'swim',
      config: { ...pauses, joinTimeoutMs: this.#attemptMs },
      onJoined: (result = { contacted: [], failed }) => resolve(result),
      onFatal: reject,
    });

    // Wait for the joiner within the limits of `wait`. If it succeeds, it replaces the previous one in the background.
    const timedOut = (): Error =>
      (joiner.lastFailure as Error | undefined) ??
      swimError('SWIM_JOIN_FAILED', { context: { seeds: seeds.join(', ') } });
    // `stalls` warns if the wait is long. A member that is one of its own seeds needs no warning, because it continues
    // alone after some seconds.
    const isOwnSeed = seeds.includes(ports.swim.members()[0]?.address ?? '');
    try {
      const joined = within(wait, { clock: ports.clock, timedOut }, () => {
        this.#waiting.set(joiner, reject);
        void joiner.start();
        return promise;
      });
      const result = await stalls.during(joined, () => (isOwnSeed ? undefined : joinStall(ports.swim, seeds)));
      this.#watching?.stop();
      this.#watching = joiner;
      return result;
    } catch (cause) {
      joiner.stop();
      throw cause;
    } finally {
      this.#waiting.delete(joiner);
    }
  }

  /** Stops all joiners and rejects the pending calls. Called when the member stops or begins to leave. */
  stop(error: Error): void {
    this.#watching?.stop();
    for (const [joiner, reject] of this.#waiting) {
      joiner.stop();
      reject(error);
    }
  }
}
