import {
  causeText,
  formatAddress,
  fraction,
  GrpError,
  parseAddress,
  sleep,
  type Address,
  type HostPort,
} from '@grp/core';
import { anySignal } from '@grp/core/compat';
import { resolveEarly, settlesWithin } from '@grp/core/edge';
import type { GroupHandle, View } from '@grp/gms';
import { joinAfterLookup, type JoinPlan } from '@grp/gms/internal';
import { addressesOfRole, defaultPort, isOwnHost, isWildcard, type HostContext } from '@grp/host/internal';
import { gmsOffset } from './options.ts';

const checkIntervalMs = 2_000;
/** Joining has practically no timeout, because nodes may wait for each other for days. */
const joinTimeoutMs = 2_000_000_000;

/**
 * Joins a node to its group. If there is none, a node without seeds, with `expect` or among its own seeds may create it,
 * and so may nodes that list each other; the protocol of the group decides which one does. While the node runs, it
 * passes possible addresses of members to the group, so that two groups with the same name find each other.
 */
export class GroupJoiner {
  readonly #context: HostContext;
  readonly #group: GroupHandle;
  /** Returns possible addresses of members. Called every two seconds. */
  readonly #seeds: FindSeeds;
  readonly #abort = new AbortController();
  /** Ends the running attempt, so that the next one may create the group. */
  #again = new AbortController();
  /** The user's seeds in the running attempt. */
  #given: readonly Address[] = [];
  #lastFailure = '';
  isJoined = false;
  /** It was given seeds that do not include itself, and no `expect`. So it creates no group by itself. */
  isJoinOnly: boolean;

  constructor(context: HostContext, group: GroupHandle, seeds: FindSeeds) {
    this.#context = context;
    this.#group = group;
    this.#seeds = seeds;
    this.isJoinOnly = context.options.seeds.length > 0 && context.options.given.expect === undefined;
  }

  /**
   * Resolves when the node is in the group, at the latest after `joinTimeoutMs`. Then it continues to join in the
   * background.
   */
  async start(): Promise<void> {
    const { clock, options, fail, logger } = this.#context;
    const { signal } = this.#abort;
    const joining = this.#join();
    joining.catch(fail);
    void this.#check();
    if (!(await settlesWithin(clock, joining, { ms: options.config.joinTimeoutMs, signal }).catch(() => true))) {
      logger.log('info', 'gms.waiting', { why: this.#group.trouble ?? '' });
    }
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
      await sleep(clock, pauseMs * (0.5 + fraction(random) / 2), this.#abort.signal);
      pauseMs = Math.min(pauseMs * 2, joinRetryMaxMs);
    }
  }

  /** True: no further attempt is needed. @throws GrpError if another attempt cannot succeed */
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
      if (this.#again.signal.aborted) return false;
      if (cause instanceof GrpError && (cause.kind === 'conflict' || cause.kind === 'usage')) throw cause;
      const message = causeText(cause);
      logger.log(message === this.#lastFailure ? 'info' : 'warn', 'gms.join-failed', { attempt, message });
      this.#lastFailure = message;
      return false;
    }
  }

  #lookUpAndJoin(): Promise<View> {
    this.#again = new AbortController();
    const signal = anySignal([this.#abort.signal, this.#again.signal]);
    const lookUp = async (onEarly: (plan: JoinPlan) => void): Promise<JoinPlan> => {
      const found = await this.#seeds((early) => onEarly(this.#planOf(early)));
      this.isJoinOnly &&= !found.isListed;
      this.#given = found.given;
      return this.#planOf(found);
    };
    return joinAfterLookup(this.#group, lookUp, { timeoutMs: joinTimeoutMs, signal });
  }

  #planOf({ addresses, given, nodes }: GroupSeeds): JoinPlan {
    const { expect = 1 } = this.#context.options.given;
    return { seeds: addresses, founding: { expect, nodes, joinOnly: this.isJoinOnly, foundWith: given } };
  }

  async #check(): Promise<void> {
    const { signal } = this.#abort;
    const onEarly = ({ addresses }: GroupSeeds): void => {
      if (!signal.aborted) this.#group.learn([...new Set([...addresses, ...this.#given])]);
    };
    while (!signal.aborted) {
      await sleep(this.#context.clock, checkIntervalMs, signal);
      const found = await this.#seeds(onEarly).catch(() => undefined); // the name service may fail for some time
      if (found === undefined || signal.aborted) continue;
      this.#group.learn(found.addresses);
      // A platform may add this node or its seeds to the name service only after its start.
      const hasNews = found.isListed || found.given.some((address) => !this.#given.includes(address));
      if (hasNews && this.isJoinOnly && !this.#group.isGroupFound) this.#again.abort();
    }
  }
}

/** Peers from before the restart. A restarted node contacts them before it creates a group. */
interface RememberedPeers {
  /** Group ports of members of the group. */
  readonly members: () => readonly { readonly address: Address }[];
  /** Base addresses of members of swim, which may be in the group. */
  readonly nodes: readonly Address[];
}

/** Possible addresses of members of the group. */
interface GroupSeeds {
  readonly addresses: readonly Address[];
  /** The group ports of the user's seeds. */
  readonly given: readonly Address[];
  /** The number of nodes that may belong to the group according to the user's seeds, including this one. */
  readonly nodes: number;
  /** Whether this node is one of the user's seeds. */
  readonly isListed: boolean;
}

/** While the lookup of a seed is slow, `onEarly` gets all addresses that are known so far. */
type FindSeeds = (onEarly: (early: GroupSeeds) => void) => Promise<GroupSeeds>;

/**
 * Possible addresses of the group: members of swim with a group port, those that started first come first; the group
 * ports of seeds that swim does not know; and members from before the restart.
 */
export function groupSeeds(context: HostContext, former: RememberedPeers, self: () => Address): FindSeeds {
  const { options, parts, clock } = context;
  const resolve = (seeds: readonly string[]) => parts.resolveSeeds(seeds, { defaultPort });
  return async (onEarly) => {
    if (options.seeds.length === 0) return seedsAt([], context, former, self());
    const early: Address[] = [];
    const found = await resolveEarly({ resolve, clock }, options.seeds, ({ addresses, pending }) => {
      early.push(...addresses);
      const seeds = seedsAt(early, context, former, self());
      onEarly({ ...seeds, nodes: seeds.nodes + pending.length });
    });
    return seedsAt(found.addresses, context, former, self());
  };
}

function seedsAt(bases: readonly Address[], context: HostContext, former: RememberedPeers, self: Address): GroupSeeds {
  const { membership, options } = context;
  const members = membership?.members() ?? [];
  const known = new Set(members.map(({ address }) => address));
  const guessed = [...bases, ...former.nodes].filter((base) => !known.has(base)).map((base) => shifted(base));
  const isListed = bases.some(
    (base) => base === membership?.self.address || shifted(base) === self || isBound(base, options.base),
  );
  const ports = addressesOfRole(membership, 'gms');
  const portAt = new Map(members.map(({ address, name }) => [address, ports.get(name)]));
  const given = bases.map((base) => portAt.get(base) ?? shifted(base));
  const addresses = [...ports.values(), ...guessed, ...former.members().map(({ address }) => address)];
  const others = [...new Set(addresses)].filter((address) => address !== self);
  return { addresses: others, given, nodes: bases.length + (isListed ? 0 : 1), isListed };
}

/** Whether this node listens at an address that it does not advertise. Debian resolves a host's name to 127.0.1.1. */
function isBound(address: Address, bound: HostPort): boolean {
  const { host, port } = parseAddress(address);
  return port === bound.port && (isWildcard(bound.host) ? isOwnHost(host) : host === bound.host);
}

function shifted(address: Address): Address {
  const { host, port } = parseAddress(address);
  return formatAddress(host, port + gmsOffset);
}
