// A join that retries until it succeeds: for the option `keepTrying` of `join`, and for the role of a node.
import {
  causeText,
  foundingPatienceMs,
  fraction,
  GrpError,
  sleep,
  type Address,
  type Clock,
  type Logger,
  type Millis,
  type Random,
  type WaitOptions,
} from '@grp/core';
import { withResolvers } from '@grp/core/compat';
import { resolveEarly, within, type EarlySeeds, type Stall, type Stalls } from '@grp/core/edge';
import type { JoinResult, Member, Swim } from '../api.ts';
import { swimError } from '../errors.ts';
import { checkJoined } from './requests.ts';

/** What a `Joiner` needs. */
export interface JoinerOptions {
  readonly swim: Pick<Swim, 'join' | 'members'>;
  /** The user's seeds. The node is ready when one of them, or one of `remembered`, has responded. */
  readonly seeds: readonly string[];
  /** Addresses from before the restart. Without seeds, the node tries them in the background and is ready anyway. */
  readonly remembered: readonly string[];
  /** The node has been a member, so it has also joined when another member finds it. Default: it remembers addresses. */
  readonly wasMember?: boolean | undefined;
  /**
   * Looks up the current addresses of the seeds. Without it, missing seeds are contacted only while there is no live
   * member.
   */
  readonly resolve?: (seeds: readonly string[]) => Promise<{ readonly addresses: readonly Address[] }>;
  /** The number of nodes with which the cluster starts (default 1). */
  readonly expect?: number | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** The prefix of its log events. */
  readonly logPrefix: 'node' | 'swim';
  /** The time for one attempt, and the first and the longest pause before the next one. */
  readonly config: Readonly<Record<'joinTimeoutMs' | 'joinRetryMinMs' | 'joinRetryMaxMs', Millis>>;
  /** Gets the result of the attempt that has succeeded, if there is one. */
  readonly onJoined: (result?: JoinResult) => void;
  /** Called if another attempt cannot succeed: the name is taken, or a seed is invalid. */
  readonly onFatal: (error: GrpError) => void;
}

/** Pause between two checks for missing seeds. Two parts of a cluster must find each other within ten seconds. */
const checkIntervalMs = 5_000;
/** The most missing seeds that one check contacts. */
const seedsPerCheckMax = 8;
/** About so many members check their aliases in one interval, however large the cluster is. */
const aliasCheckersMax = 16;

/** Marks the options of `Swim.join`. It is a symbol, because programs cannot set it. */
const background = Symbol('background');

/** Whether a `Joiner` makes this call for a member that is ready already. */
export function isBackgroundJoin(options: WaitOptions = {}): boolean {
  return background in options;
}

/**
 * Joins the cluster, and tries again with growing pauses until this succeeds. A node that is one of its own seeds may
 * be the first one of the cluster. So it is ready alone if no other seed responds within `foundingPatienceMs`.
 * Afterwards, it regularly contacts seeds that are not in the member list. Swim itself only contacts members that are
 * down, so it would not find seeds that left and returned, or that were never reachable.
 */
export class Joiner {
  /** Why the last attempt has failed. */
  lastFailure: unknown;
  readonly #options: JoinerOptions;
  readonly #abort = new AbortController();
  #started = false;
  #startedAt = 0;
  #joined = false;
  #isFirst = false;
  #isAttempting = false;
  /** When each seed was last contacted by such a check. */
  readonly #triedAt = new Map<Address, Millis>();
  /**
   * Seeds that have responded, but are in the list with another address, for example behind a load balancer. Each has the
   * ids of the members that were live then: one of them is the seed.
   */
  readonly #aliases = new Map<Address, readonly string[]>();

  constructor(options: JoinerOptions) {
    this.#options = options;
  }

  /**
   * Whether a seed has responded. A node without seeds is ready after its start, and the first node of a cluster after
   * some time.
   */
  get ready(): boolean {
    return this.#joined || this.#isFirst || (this.#started && this.#options.seeds.length === 0);
  }

  /**
   * Resolves after the first attempt with the user's seeds, even if it failed. Further attempts follow automatically.
   */
  async start(): Promise<void> {
    if (this.#started || this.#abort.signal.aborted) return;
    this.#started = true;
    const { seeds, remembered, clock } = this.#options;
    this.#startedAt = clock.now();
    if (seeds.length === 0) this.#options.onJoined();
    if (seeds.length + remembered.length === 0) return;
    const first = this.#attempt(1);
    void first.then((again) => (again ? this.#retry() : undefined)).then(() => this.#watch());
    if (seeds.length > 0) await first;
  }

  /** The node has joined in another way. */
  noteJoined(result?: JoinResult): void {
    if (this.#joined) return;
    this.#joined = true;
    this.#options.onJoined(result);
  }

  /** The member list has changed. A node that has been a member needs no seed once it has found another one. */
  noteMembers(): void {
    const { swim, remembered, wasMember = remembered.length > 0 } = this.#options;
    // A running attempt may still find that the name is taken.
    if (this.#joined || !wasMember || this.#isAttempting || this.#abort.signal.aborted) return;
    if (swim.members().filter(({ status }) => status === 'alive').length > 1) this.noteJoined();
  }

  /** Cancels the current attempt and all further ones. More calls do nothing. */
  stop(): void {
    this.#abort.abort();
  }

  async #retry(): Promise<void> {
    const { clock, random, config } = this.#options;
    let pauseMs: number = config.joinRetryMinMs;
    for (let attempt = 2; ; attempt++) {
      this.noteMembers();
      // Between 50 and 100 % of the pause, so that nodes that started together do not all try at the same time.
      await sleep(clock, pauseMs * (0.5 + fraction(random) / 2), this.#abort.signal);
      this.noteMembers();
      if (this.#abort.signal.aborted || this.#joined) return;
      if (!(await this.#attempt(attempt))) return;
      await this.#noteFirst();
      pauseMs = Math.min(pauseMs * 2, this.#isFirst ? checkIntervalMs : config.joinRetryMaxMs);
    }
  }

  /** No other seed responds, and this node is one of the seeds, so it is the first one. */
  async #noteFirst(): Promise<void> {
    const { clock, seeds, swim, resolve, expect = 1, logger, logPrefix, onJoined } = this.#options;
    if (this.#isFirst || expect > 1 || clock.now() - this.#startedAt < foundingPatienceMs) return;
    const resolved = await resolve?.(seeds).catch(() => undefined);
    const self = swim.members()[0]?.address;
    if (this.#abort.signal.aborted || self === undefined || resolved?.addresses.includes(self) !== true) return;
    this.#isFirst = true;
    logger.log('info', `${logPrefix}.first`, { hint: 'no other seed responds; it is asked again' });
    onJoined();
  }

  /** Contacts the user's seeds that are not in the member list. Failures are not logged. */
  async #watch(): Promise<void> {
    const { seeds, clock, config, resolve } = this.#options;
    const { signal } = this.#abort;
    const pauseMs = resolve === undefined ? config.joinRetryMaxMs : Math.min(checkIntervalMs, config.joinRetryMaxMs);
    while (seeds.length > 0 && this.#joined) {
      await sleep(clock, pauseMs, signal);
      if (signal.aborted) return;
      if (resolve === undefined) await this.#rejoin(this.#alive().length > 0 ? [] : seeds);
      else {
        const onEarly = ({ addresses }: EarlySeeds): void => void this.#rejoin(this.#nextMissing(addresses));
        const resolved = await resolveEarly({ resolve, clock }, seeds, onEarly).catch(() => undefined);
        if (resolved === undefined) continue;

        this.#forgetOutdated(new Set(resolved.addresses));
        await this.#rejoin(this.#nextMissing(resolved.addresses));
      }
    }
  }

  async #rejoin(missing: readonly string[]): Promise<void> {
    const { logger, logPrefix } = this.#options;
    if (missing.length === 0 || this.#abort.signal.aborted) return;

    const result = await this.#join(missing).catch(() => undefined);
    if (result === undefined || result.contacted.length === 0) return;

    const ids = this.#alive().map(({ id }) => id);
    for (const address of this.#unlisted(result.contacted)) if (ids.length > 0) this.#aliases.set(address, ids);
    logger.log('info', `${logPrefix}.rejoined`, { through: result.contacted.join(',') });
  }

  #join(seeds: readonly string[]): Promise<JoinResult> {
    const { swim, config } = this.#options;
    const wait = { timeoutMs: config.joinTimeoutMs, signal: this.#abort.signal };
    return swim.join(seeds, { ...wait, ...(this.ready && { [background]: true }) });
  }

  #alive(): readonly Member[] {
    const [, ...others] = this.#options.swim.members();
    return others.filter(({ status }) => status === 'alive' || status === 'suspect');
  }

  #unlisted(addresses: readonly Address[]): readonly Address[] {
    const listed = new Set([this.#options.swim.members()[0], ...this.#alive()].map((member) => member?.address));
    return addresses.filter((address) => !listed.has(address));
  }

  /** The missing seeds that have waited longest, so that each gets its turn. */
  #nextMissing(addresses: readonly Address[]): readonly Address[] {
    const next = this.#unlisted(addresses)
      .filter((address) => !this.#aliases.has(address))
      .toSorted((a, b) => (this.#triedAt.get(a) ?? 0) - (this.#triedAt.get(b) ?? 0))
      .slice(0, seedsPerCheckMax);
    for (const address of next) this.#triedAt.set(address, this.#options.clock.now());
    return next;
  }

  /** Forgets addresses that are no seeds any more, and aliases whose member may have ended. */
  #forgetOutdated(seeds: ReadonlySet<Address>): void {
    for (const table of [this.#triedAt, this.#aliases]) {
      for (const address of table.keys()) if (!seeds.has(address)) table.delete(address);
    }
    if (this.#aliases.size === 0) return;

    const live = new Set<string>(this.#alive().map(({ id }) => id));
    if (fraction(this.#options.random) * live.size > aliasCheckersMax) return;
    for (const [address, ids] of this.#aliases) if (ids.some((id) => !live.has(id))) this.#aliases.delete(address);
  }

  /** True: the attempt failed, and another one may succeed. */
  async #attempt(attempt: number): Promise<boolean> {
    const { seeds, remembered, logger, logPrefix } = this.#options;
    const { signal } = this.#abort;
    this.#isAttempting = true;
    try {
      const result = await this.#join([...seeds, ...remembered]);
      logger.log('info', `${logPrefix}.joined`, { through: result.contacted.join(','), attempt });
      this.noteJoined(result);
      return false;
    } catch (cause) {
      if (signal.aborted) return false;
      const isRepeated = attempt > 1 && causeText(cause) === causeText(this.lastFailure);
      this.lastFailure = cause;
      const kind = cause instanceof GrpError ? cause.kind : 'failure';
      if (cause instanceof GrpError && (kind === 'conflict' || (kind === 'usage' && seeds.length > 0))) {
        this.#options.onFatal(cause);
        return false;
      }
      // The owner of this joiner warns once of seeds that do not respond.
      const isSilence = cause instanceof GrpError && cause.code === 'SWIM_JOIN_FAILED';
      logger.log(seeds.length > 0 && !isRepeated && !isSilence ? 'warn' : 'info', `${logPrefix}.join-failed`, {
        attempt,
        message: causeText(cause),
      });
      return !(cause instanceof GrpError && cause.code === 'SWIM_STOPPED');
    } finally {
      this.#isAttempting = false;
    }
  }
}

/** Whom a join waits for. Undefined: all seeds are members already. */
export function joinStall(swim: Pick<Swim, 'members'>, seeds: readonly string[]): Stall | undefined {
  const members = swim.members();
  const silent = seeds.filter((seed) => !members.some(({ address, status }) => address === seed && status === 'alive'));
  const hint =
    'Check that they run, that UDP and TCP reach them, and that they have the same key and label. A seed that is bound to a loopback address cannot be reached from other hosts.';
  if (silent.length === 0) return undefined;
  return { what: `The join of ${members[0]?.name}`, waitsFor: `a response from ${silent.join(', ')}`, hint };
}

/** Here, `swim.join` also resolves if all seeds have failed. */
type Ports = Pick<JoinerOptions, 'swim' | 'resolve' | 'clock' | 'random' | 'logger'> & { readonly stalls: Stalls };

const pauses = { joinRetryMinMs: 250, joinRetryMaxMs: 10_000 };
/** No further attempt helps with such a seed. */
const invalidSeedCodes: ReadonlySet<string> = new Set(['ADDRESS_INVALID', 'SEED_INVALID']);

/** The calls of `join` with `keepTrying`. The last one that has succeeded continues to look for its seeds. */
export class LastingJoins {
  readonly #ports: Ports;
  readonly #attemptMs: Millis;
  /** The running calls, each with the function that rejects it. */
  readonly #waiting = new Map<Joiner, (error: Error) => void>();
  #watching: Joiner | undefined;

  constructor(ports: Ports, attemptMs: Millis) {
    this.#ports = ports;
    this.#attemptMs = attemptMs;
  }

  async join(seeds: readonly string[], wait: WaitOptions): Promise<JoinResult> {
    const { stalls, ...ports } = this.#ports;
    const { promise, resolve, reject } = withResolvers<JoinResult>();
    let failed: JoinResult['failed'] = [];
    const attempt: Swim['join'] = async (some, how) => {
      const result = await ports.swim.join(some, how);
      ({ failed } = result);
      try {
        return checkJoined(result);
      } catch (cause) {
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
    const timedOut = (): Error =>
      (joiner.lastFailure as Error | undefined) ??
      swimError('SWIM_JOIN_FAILED', { context: { seeds: seeds.join(', ') } });
    // A member that is one of its own seeds continues alone after some seconds, so its wait is not reported as a stall.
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

  /** The member has stopped or leaves. */
  stop(error: Error): void {
    this.#watching?.stop();
    for (const [joiner, reject] of this.#waiting) {
      joiner.stop();
      reject(error);
    }
  }
}
