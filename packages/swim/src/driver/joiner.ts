// Joins a cluster through its "seeds", the addresses or host names at which members are expected, and keeps retrying
// until that succeeds. The swim role of a grp node (@grp/swim-server) uses `Joiner` directly. `join` with the option
// `keepTrying` uses it through lasting-joins.ts. A node is "ready" once its owner need no longer wait for the join.
//
// A `Joiner` has two tasks, one after the other:
// 1. It tries the seeds with exponential backoff until one responds. A node that is one of its own seeds may be the
//    first node of a new cluster, so after `foundingPatienceMs` (5 s) it becomes ready alone, and keeps trying.
// 2. Once it has joined, it regularly contacts any seeds that are missing from the member list. The protocol itself
//    only tries to reach members that are down, so it would never find a seed that left and came back, or one that was
//    unreachable from the start.
import { GrpError, type Address, type Clock, type Logger, type Millis, type Random, type WaitOptions } from '@grp/core';
import { causeText, foundingPatienceMs, fraction, sleep, resolveEarly, type EarlySeeds } from '@grp/core/internal';
import type { JoinResult, Member, Swim } from '../api.ts';

/** What a `Joiner` needs. */
export interface JoinerOptions {
  readonly swim: Pick<Swim, 'join' | 'members'>;
  /** The seeds that the user has configured. The node is ready when one of them, or one of `remembered`, responds. */
  readonly seeds: readonly string[];
  /**
   * Addresses of members that the node knew before it restarted. If there are no seeds, the node is ready immediately
   * and tries these addresses in the background.
   */
  readonly remembered: readonly string[];
  /**
   * Whether the node was a member before it restarted. If so, it is treated as joined as soon as another member finds
   * it. The default is true if `remembered` is not empty.
   */
  readonly wasMember?: boolean | undefined;
  /**
   * Looks up the current addresses of the seeds. Without it, the joiner cannot tell which seeds are missing, so after
   * the join it contacts them only while there is no other live member.
   */
  readonly resolve?: (seeds: readonly string[]) => Promise<{ readonly addresses: readonly Address[] }>;
  /**
   * The number of nodes with which the cluster starts (default 1). If it is more than 1, a node is never ready alone
   * just because its seeds are silent.
   */
  readonly expect?: number | undefined;
  /** The map in which the joiner keeps its aliases (see `Joiner.#aliases`), if its owner wants to read them. */
  readonly aliases?: Map<Address, readonly string[]>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** The prefix of the joiner's log events. */
  readonly logPrefix: 'node' | 'swim';
  /** The timeout of one attempt, and the initial and the longest pause between attempts. */
  readonly config: Readonly<Record<'joinTimeoutMs' | 'joinRetryMinMs' | 'joinRetryMaxMs', Millis>>;
  /**
   * Called when the node becomes ready, with the result of the successful attempt if there was one. A node that was
   * ready alone gets a second call when it joins others.
   */
  readonly onJoined: (result?: JoinResult) => void;
  /** Called if retrying cannot help, because the name is taken or a seed is invalid. */
  readonly onFatal: (error: GrpError) => void;
}

/** Pause between two checks for missing seeds. Two parts of a cluster must find each other within ten seconds. */
const checkIntervalMs = 5_000;
/** One check contacts at most this many missing seeds. */
const seedsPerCheckMax = 8;
/**
 * About this many members recheck their aliases in each interval, however large the cluster is. An "alias" is a seed
 * address that leads to a member with a different advertised address (see `#aliases`).
 */
const aliasCheckersMax = 16;

/** Marks the options of a background join. It is a private symbol so that applications cannot set it. */
const background = Symbol('background');

/**
 * Whether these options come from a `Joiner` whose node is already ready. Such a join looks for the rest of the node's
 * own cluster, so the node should not skip user events that it missed (see `isNewHere` in sync.ts).
 */
export function isBackgroundJoin(options: WaitOptions = {}): boolean {
  return background in options;
}

/** The attempts of one node to join through one list of seeds. */
export class Joiner {
  /** The error of the most recent failed attempt. */
  lastFailure: unknown;
  readonly #options: JoinerOptions;
  readonly #abort = new AbortController();
  /** Undefined until `start` is called. */
  #startedAt: Millis | undefined;
  /**
   * A node is `seeking` until it has `joined`. In between, it can be `alone`: it has given up waiting for other seeds,
   * and is ready as the first node of the cluster. The phase never goes back.
   */
  #phase: 'seeking' | 'alone' | 'joined' = 'seeking';
  #isAttempting = false;
  /** When a check for missing seeds last contacted each address. */
  readonly #triedAt = new Map<Address, Millis>();
  /**
   * Seed addresses that respond but are not in the member list, because the member advertises a different address, for
   * example behind a load balancer. Without this map, they would look missing and be contacted in every check. Each
   * maps to the ids of the members that were live when it responded. One of those is the seed, but we don't know which.
   */
  readonly #aliases: Map<Address, readonly string[]>;

  constructor(options: JoinerOptions) {
    this.#options = options;
    this.#aliases = options.aliases ?? new Map();
  }

  /** Whether the node has joined, has started without seeds, or has decided that it is the cluster's first node. */
  get ready(): boolean {
    return this.#phase !== 'seeking' || (this.#startedAt !== undefined && this.#options.seeds.length === 0);
  }

  /**
   * Resolves after the first attempt, even if it failed, or immediately if there are no seeds. Retries continue in the
   * background.
   */
  async start(): Promise<void> {
    if (this.#startedAt !== undefined || this.#abort.signal.aborted) return;
    const { seeds, remembered, clock } = this.#options;
    const startedAt = clock.now();
    this.#startedAt = startedAt;
    if (seeds.length === 0) this.#options.onJoined();
    if (seeds.length + remembered.length === 0) return;
    const firstAttempt = this.#attempt(1);
    void firstAttempt
      .then((shouldRetry) => (shouldRetry ? this.#retry(startedAt) : undefined))
      .then(() => this.#watchSeeds());
    if (seeds.length > 0) await firstAttempt;
  }

  /**
   * Records that the node has joined, which ends the retries. The owner calls this if the node joined in some other
   * way.
   */
  noteJoined(result?: JoinResult): void {
    if (this.#phase === 'joined') return;
    this.#phase = 'joined';
    this.#options.onJoined(result);
  }

  /** Call this when the member list changes. A former member has joined as soon as it sees another alive member. */
  noteMembers(): void {
    const { swim, remembered, wasMember = remembered.length > 0 } = this.#options;
    // Wait for an attempt that is in flight, because it may still find that the name is taken.
    if (this.#phase === 'joined' || !wasMember || this.#isAttempting || this.#abort.signal.aborted) return;
    if (swim.members().filter(({ status }) => status === 'alive').length > 1) this.noteJoined();
  }

  /** Cancels the current attempt and all further ones. It is idempotent. */
  stop(): void {
    this.#abort.abort();
  }

  /** Repeats the attempt until the node has joined, or retrying cannot help. */
  async #retry(startedAt: Millis): Promise<void> {
    const { clock, random, config } = this.#options;
    let pauseMs: number = config.joinRetryMinMs;
    for (let attempt = 2; ; attempt++) {
      this.noteMembers();
      // Between 50 and 100 % of the pause, so that nodes that started together do not all try at the same time.
      await sleep(clock, pauseMs * (0.5 + fraction(random) / 2), this.#abort.signal);
      this.noteMembers();
      if (this.#abort.signal.aborted || this.#phase === 'joined') return;
      if (!(await this.#attempt(attempt))) return;
      await this.#becomeFirstIfAlone(startedAt);
      // A node that is ready alone retries as often as `#watchSeeds` checks, so that it soon finds the others.
      pauseMs = Math.min(pauseMs * 2, this.#phase === 'seeking' ? config.joinRetryMaxMs : checkIntervalMs);
    }
  }

  /** Makes this node ready alone if it is one of its own seeds and no other seed has responded for long enough. */
  async #becomeFirstIfAlone(startedAt: Millis): Promise<void> {
    const { clock, seeds, swim, resolve, expect = 1, logger, logPrefix, onJoined } = this.#options;
    if (this.#phase !== 'seeking' || expect > 1 || clock.now() - startedAt < foundingPatienceMs) return;
    const resolved = await resolve?.(seeds).catch(() => undefined);
    const self = swim.members()[0]?.address;
    if (this.#abort.signal.aborted || this.#phase !== 'seeking') return;
    if (self === undefined || resolved?.addresses.includes(self) !== true) return;
    this.#phase = 'alone';
    logger.log('info', `${logPrefix}.first`, { hint: 'no other seed responds; it is asked again' });
    onJoined();
  }

  /** After the join, regularly contacts the seeds that are not in the member list. Failures are not logged. */
  async #watchSeeds(): Promise<void> {
    const { seeds, clock, config, resolve } = this.#options;
    const { signal } = this.#abort;
    const pauseMs = resolve === undefined ? config.joinRetryMaxMs : Math.min(checkIntervalMs, config.joinRetryMaxMs);
    while (seeds.length > 0 && this.#phase === 'joined') {
      await sleep(clock, pauseMs, signal);
      if (signal.aborted) return;
      if (resolve === undefined) await this.#rejoin(this.#liveOthers().length > 0 ? [] : seeds);
      else {
        // Don't let one slow lookup delay contacting the seeds whose addresses are already known.
        const onEarly = ({ addresses }: EarlySeeds): void => void this.#rejoin(this.#nextMissing(addresses));
        const resolved = await resolveEarly({ resolve, clock }, seeds, onEarly).catch(() => undefined);
        if (resolved === undefined) continue;

        this.#forgetStaleAddresses(new Set(resolved.addresses));
        await this.#rejoin(this.#nextMissing(resolved.addresses));
      }
    }
  }

  /** Contacts missing seeds. Any that responds and is still not in the list afterwards is recorded as an alias. */
  async #rejoin(missing: readonly string[]): Promise<void> {
    const { logger, logPrefix } = this.#options;
    if (missing.length === 0 || this.#abort.signal.aborted) return;

    const result = await this.#join(missing).catch(() => undefined);
    if (result === undefined || result.contacted.length === 0) return;

    const ids = this.#liveOthers().map(({ id }) => id);
    for (const address of this.#unlisted(result.contacted)) if (ids.length > 0) this.#aliases.set(address, ids);
    logger.log('info', `${logPrefix}.rejoined`, { through: result.contacted.join(',') });
  }

  #join(seeds: readonly string[]): Promise<JoinResult> {
    const { swim, config } = this.#options;
    const wait = { timeoutMs: config.joinTimeoutMs, signal: this.#abort.signal };
    return swim.join(seeds, { ...wait, ...(this.ready && { [background]: true }) });
  }

  #liveOthers(): readonly Member[] {
    const [, ...others] = this.#options.swim.members();
    return others.filter(({ status }) => status === 'alive' || status === 'suspect');
  }

  /** Returns the addresses that belong neither to this node nor to a live member. */
  #unlisted(addresses: readonly Address[]): readonly Address[] {
    const listed = new Set([this.#options.swim.members()[0], ...this.#liveOthers()].map((member) => member?.address));
    return addresses.filter((address) => !listed.has(address));
  }

  /** Chooses the missing seeds to contact now. The least recently tried go first, so that each gets its turn. */
  #nextMissing(addresses: readonly Address[]): readonly Address[] {
    const next = this.#unlisted(addresses)
      .filter((address) => !this.#aliases.has(address))
      .toSorted((a, b) => (this.#triedAt.get(a) ?? 0) - (this.#triedAt.get(b) ?? 0))
      .slice(0, seedsPerCheckMax);
    for (const address of next) this.#triedAt.set(address, this.#options.clock.now());
    return next;
  }

  /**
   * Forgets addresses that are no longer seeds. Also forgets an alias if any member that could be behind it is no
   * longer live, so that the address is contacted again.
   */
  #forgetStaleAddresses(seeds: ReadonlySet<Address>): void {
    for (const table of [this.#triedAt, this.#aliases]) {
      for (const address of table.keys()) if (!seeds.has(address)) table.delete(address);
    }
    if (this.#aliases.size === 0) return;

    const live = new Set<string>(this.#liveOthers().map(({ id }) => id));
    // In a large cluster, only a random few members do this per check, or they would all contact the seed together.
    if (fraction(this.#options.random) * live.size > aliasCheckersMax) return;
    for (const [address, ids] of this.#aliases) if (ids.some((id) => !live.has(id))) this.#aliases.delete(address);
  }

  /** Makes one attempt to join. Returns true if it failed and should be retried. */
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

      // The kind `conflict` means that the name is taken, and `usage` that a seed is invalid.
      const kind = cause instanceof GrpError ? cause.kind : 'failure';
      // Without seeds, an invalid address can only be a remembered one, and that should not stop the node.
      if (cause instanceof GrpError && (kind === 'conflict' || (kind === 'usage' && seeds.length > 0))) {
        this.#options.onFatal(cause);
        return false;
      }

      // Silent seeds are logged only as `info`, because the owner of this joiner already warns about them once.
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
