// Gets a node into its multicast group, and decides whether the node may create the group if there is none.
//
// The role (role.ts) starts one `GroupJoiner`, which runs two loops:
// - `#join` looks up where members may be and asks the group to join them. After a failure, it retries with backoff.
// - `#watchSeeds` repeats the lookup for as long as the node runs, and passes the addresses to the group. This lets two
//   groups of the same name find each other if they were created separately.
//
// A "seed" is an address that the user gave with `--join`. It names a node's base port, whereas the group listens on a
// port of its own, the "group port". `groupSeeds`, at the end of the file, translates between the two. If the node
// also runs swim, the cluster's membership protocol (`context.membership`), its members supply further addresses.
//
// A node may create the group if it has no seeds, if it is one of its own seeds, or if it has the option `expect`, the
// number of members that a new group needs. Any other node is "join-only": it waits for an existing group, unless it
// and its seeds list each other and would wait forever. If several nodes may create the group, the protocol in @grp/gms
// decides which of them does.
import { formatAddress, GrpError, type Address, type HostPort } from '@grp/core';
import { causeText, fraction, parseAddress, sleep, anySignal, resolveEarly, settlesWithin } from '@grp/core/internal';
import type { GroupHandle, View } from '@grp/gms';
import { joinAfterLookup, type JoinPlan } from '@grp/gms/internal';
import { addressesOfRole, defaultPort, isOwnHost, isWildcard, type HostContext } from '@grp/host/internal';
import { gmsOffset } from './options.ts';

const seedLookupIntervalMs = 2_000;
/** An attempt to join has practically no timeout (23 days), because nodes may wait for each other for days. */
const attemptTimeoutMs = 2_000_000_000;

export class GroupJoiner {
  readonly #context: HostContext;
  readonly #group: GroupHandle;
  readonly #findSeeds: FindSeeds;
  readonly #abort = new AbortController();
  /** Aborts only the current attempt, so that the next one uses new seeds and may be allowed to create the group. */
  #abortAttempt = new AbortController();
  /** The group addresses of the seeds, as the latest attempt resolved them. */
  #seedAddresses: readonly Address[] = [];
  /** The message of the previous failure. If the same failure repeats, it is not logged as a warning again. */
  #lastFailure = '';
  /** Whether an attempt has succeeded. It stays true if the member is excluded from the group later. */
  isJoined = false;
  /**
   * Whether the node leaves it to others to create the group. This starts as true if the node has seeds but no
   * `expect`, and becomes false if an attempt finds the node among its own seeds.
   */
  isJoinOnly: boolean;

  constructor(context: HostContext, group: GroupHandle, seeds: FindSeeds) {
    this.#context = context;
    this.#group = group;
    this.#findSeeds = seeds;
    this.isJoinOnly = context.options.seeds.length > 0 && context.options.given.expect === undefined;
  }

  /**
   * Resolves when the node is in the group, or after the host's setting `joinTimeoutMs`. In the latter case, joining
   * continues in the background. An error that a retry cannot fix stops the node.
   */
  async start(): Promise<void> {
    const { clock, options, fail, logger } = this.#context;
    const { signal } = this.#abort;
    const joining = this.#join();
    joining.catch(fail);
    void this.#watchSeeds();
    // A rejection can be ignored here, because `fail` has received it.
    const isDone = await settlesWithin(clock, joining, { ms: options.config.joinTimeoutMs, signal }).catch(() => true);
    // `trouble` says in words why the member cannot accept messages yet.
    if (!isDone) logger.log('info', 'gms.waiting', { why: this.#group.trouble ?? '' });
  }

  /** Stops joining and looking for members. Further calls do nothing. */
  stop(): void {
    this.#abort.abort();
  }

  async #join(): Promise<void> {
    const { clock, options } = this.#context;
    const { joinRetryMinMs, joinRetryMaxMs } = options.config;
    const random = this.#context.random.fork('gms-join');
    let pauseMs: number = joinRetryMinMs;
    for (let attempt = 1; !(await this.#attempt(attempt)); attempt++) {
      // Sleep for a random 50 to 100% of the pause, so that nodes do not all retry at the same moment.
      await sleep(clock, pauseMs * (0.5 + fraction(random) / 2), this.#abort.signal);
      pauseMs = Math.min(pauseMs * 2, joinRetryMaxMs);
    }
  }

  /**
   * Tries once to join. Returns true if the node has joined or was stopped, and false if it should try again.
   * @throws GrpError if another attempt cannot succeed
   */
  async #attempt(attempt: number): Promise<boolean> {
    const { logger, noteReady } = this.#context;
    const { signal } = this.#abort;
    if (signal.aborted) return true;
    try {
      const view = await this.#lookUpAndJoin();
      logger.log('info', 'gms.joined', { view: view.id, members: view.members.length, attempt });
      this.isJoined = true;
      noteReady();
      return true;
    } catch (cause) {
      if (signal.aborted) return true;
      if (this.#abortAttempt.signal.aborted) return false;
      if (cause instanceof GrpError && (cause.kind === 'conflict' || cause.kind === 'usage')) throw cause;
      const message = causeText(cause);
      logger.log(message === this.#lastFailure ? 'info' : 'warn', 'gms.join-failed', { attempt, message });
      this.#lastFailure = message;
      return false;
    }
  }

  /** Looks up the seeds and joins through them. If DNS is slow, joining begins with the addresses found so far. */
  #lookUpAndJoin(): Promise<View> {
    this.#abortAttempt = new AbortController();
    const signal = anySignal([this.#abort.signal, this.#abortAttempt.signal]);
    const lookUp = async (onEarly: (plan: JoinPlan) => void): Promise<JoinPlan> => {
      const lookup = await this.#findSeeds((early) => onEarly(this.#planOf(early)));
      this.isJoinOnly &&= !lookup.isListed;
      this.#seedAddresses = lookup.given;
      return this.#planOf(lookup);
    };
    return joinAfterLookup(this.#group, lookUp, { timeoutMs: attemptTimeoutMs, signal });
  }

  /**
   * Returns a plan that says whom to contact, and when this node may create the group (`founding`). `foundWith` is the
   * exception to `joinOnly`: the node may create the group after all if one of these seeds also lists this node,
   * directly or through others.
   */
  #planOf({ addresses, given, nodes }: GroupSeeds): JoinPlan {
    const { expect = 1 } = this.#context.options.given;
    return { seeds: addresses, founding: { expect, nodes, joinOnly: this.isJoinOnly, foundWith: given } };
  }

  /** Periodically looks up the seeds again and passes the result to the group, until the joiner is stopped. */
  async #watchSeeds(): Promise<void> {
    const { signal } = this.#abort;
    const onEarly = ({ addresses }: GroupSeeds): void => {
      // `learn` replaces the group's addresses. An early result is incomplete, so add the seeds of the last attempt.
      if (!signal.aborted) this.#group.learn([...new Set([...addresses, ...this.#seedAddresses])]);
    };
    while (!signal.aborted) {
      await sleep(this.#context.clock, seedLookupIntervalMs, signal);
      // DNS may be unavailable for a while. The next round tries again.
      const lookup = await this.#findSeeds(onEarly).catch(() => undefined);
      if (lookup === undefined || signal.aborted) continue;
      this.#group.learn(lookup.addresses);
      // A container platform may add this node or its seeds to DNS only after the node has started. A join-only node
      // that has found no group may then be allowed to create one, so restart its attempt with the new seeds.
      const haveSeedsChanged =
        lookup.isListed || lookup.given.some((address) => !this.#seedAddresses.includes(address));
      if (haveSeedsChanged && this.isJoinOnly && !this.#group.isGroupFound) this.#abortAttempt.abort();
    }
  }
}

/** Peers from before the restart. A restarted node contacts them before it creates a group. */
interface RememberedPeers {
  /** Returns the former members of the group, with the addresses of their group ports. */
  readonly members: () => readonly { readonly address: Address }[];
  /** The base addresses of former swim members, which may or may not be in the group. */
  readonly nodes: readonly Address[];
}

/** The result of a lookup. */
interface GroupSeeds {
  /** All group addresses at which other members may be. */
  readonly addresses: readonly Address[];
  /** The group addresses of the seeds alone. */
  readonly given: readonly Address[];
  /** The number of nodes that may belong to the group according to the user's seeds, including this one. */
  readonly nodes: number;
  /** Whether this node is one of the user's seeds. */
  readonly isListed: boolean;
}

/** Looks up the seeds. If DNS is slow for some of them, `onEarly` receives the results so far in the meantime. */
type FindSeeds = (onEarly: (early: GroupSeeds) => void) => Promise<GroupSeeds>;

/**
 * Returns the function that finds out where members of the group may be. It lists the addresses in this order:
 * 1. The group ports that live swim members advertise, starting with the node that has been running longest.
 * 2. The seeds and remembered nodes that swim does not know. Their group port is guessed from their base port.
 * 3. The members of the group from before the restart.
 */
export function groupSeeds(context: HostContext, former: RememberedPeers, self: () => Address): FindSeeds {
  const { options, parts, clock } = context;
  const resolve = (seeds: readonly string[]) => parts.resolveSeeds(seeds, { defaultPort });
  return async (onEarly) => {
    if (options.seeds.length === 0) return seedsAt([], context, former, self());
    const early: Address[] = [];
    const resolved = await resolveEarly({ resolve, clock }, options.seeds, ({ addresses, pending }) => {
      early.push(...addresses);
      const seeds = seedsAt(early, context, former, self());
      // Count each seed that is still being resolved as one node.
      onEarly({ ...seeds, nodes: seeds.nodes + pending.length });
    });
    return seedsAt(resolved.addresses, context, former, self());
  };
}

/** Builds the result of a lookup from `bases`, the base addresses to which the seeds have resolved. */
function seedsAt(bases: readonly Address[], context: HostContext, former: RememberedPeers, self: Address): GroupSeeds {
  const { membership, options } = context;
  const members = membership?.members() ?? [];
  const swimAddresses = new Set(members.map(({ address }) => address));
  const guessed = [...bases, ...former.nodes]
    .filter((base) => !swimAddresses.has(base))
    .map((base) => groupAddressOf(base));

  // A seed is this node if it matches the node's swim address, its group address, or the address that it listens on.
  const isListed = bases.some(
    (base) => base === membership?.self.address || groupAddressOf(base) === self || isBound(base, options.base),
  );

  // Prefer the group address that a swim member advertises to a guess. `addressesOfRole` maps node names to them.
  const advertisedByName = addressesOfRole(membership, 'gms');
  const advertisedByBase = new Map(members.map(({ address, name }) => [address, advertisedByName.get(name)]));
  const given = bases.map((base) => advertisedByBase.get(base) ?? groupAddressOf(base));
  const addresses = [...advertisedByName.values(), ...guessed, ...former.members().map(({ address }) => address)];
  const others = [...new Set(addresses)].filter((address) => address !== self);
  return { addresses: others, given, nodes: bases.length + (isListed ? 0 : 1), isListed };
}

/**
 * Whether this node listens at `address`, even if it advertises a different one. For example, Debian resolves a host's
 * own name to 127.0.1.1, and a node must still recognize that seed as itself.
 */
function isBound(address: Address, bound: HostPort): boolean {
  const { host, port } = parseAddress(address);
  return port === bound.port && (isWildcard(bound.host) ? isOwnHost(host) : host === bound.host);
}

/** Converts a node's base address to the default address of its group port. */
function groupAddressOf(address: Address): Address {
  const { host, port } = parseAddress(address);
  return formatAddress(host, port + gmsOffset);
}
