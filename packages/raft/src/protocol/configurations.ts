// Group membership. A configuration lists the voters and the learners, which receive the log but don't vote. This file
// tracks the configurations in the log, computes quorums, works out membership changes, and defines the order in which
// servers are preferred as leader.
//
// A change of more than one voter passes through a "joint" configuration (Raft paper, §6), in which `voters` are the
// new voters and `outgoing` are the old ones. A quorum then needs a majority of both sets.
import { invariant } from '@grp/core';
import { firstNodeOf } from '@grp/core/internal';
import type { MembershipStep, Refusal } from './effects.ts';
import type { Configuration, Entry, LogIndex, ServerId } from './types.ts';

/** A configuration and the index of its log entry. The group's initial configuration has index 0. */
export interface ConfigurationEntry {
  readonly index: LogIndex;
  readonly configuration: Configuration;
}

/** The configuration of a server that is waiting to be added to a group. */
export const emptyConfiguration: Configuration = { voters: [], outgoing: [], learners: [], addresses: {} };

/**
 * The configurations in the log. The newest one is in force, whether or not it is committed (§6). If its entry is
 * truncated from the log, the previous configuration takes effect again.
 */
export class Configurations {
  /** Sorted by index, and never empty. The first configuration is committed. */
  #entries: ConfigurationEntry[];

  constructor(first: ConfigurationEntry, later: readonly ConfigurationEntry[] = []) {
    this.#entries = [first, ...later.filter(({ index }) => index > first.index)];
  }

  get current(): Configuration {
    return this.newest.configuration;
  }

  get newest(): ConfigurationEntry {
    return this.#entries.at(-1) as ConfigurationEntry;
  }

  /** Records the configurations among entries that were appended to the log. */
  append(entries: readonly Entry[]): void {
    for (const { index, payload } of entries) {
      if (payload.type === 'configuration') this.#entries.push({ index, configuration: payload.configuration });
    }
  }

  /** Forgets the configurations at `index` and later, because their entries were removed from the log. */
  truncateFrom(index: LogIndex): void {
    while (this.newest.index >= index) {
      this.#entries.pop();
      invariant(this.#entries.length > 0, 'a committed configuration is never cut away');
    }
  }

  /** Returns the configuration that was in force right after the log entry at `index`. */
  entryAt(index: LogIndex): ConfigurationEntry {
    const entry = this.#entries.findLast((candidate) => candidate.index <= index) ?? this.#entries[0];
    invariant(entry !== undefined, 'there is always a configuration');
    return entry;
  }

  /** Forgets the configurations that are older than the one in force at `index`. */
  compact(index: LogIndex): void {
    const at = this.#entries.findLastIndex((candidate) => candidate.index <= index);
    if (at > 0) this.#entries.splice(0, at);
  }

  /** Replaces all configurations with that of an installed snapshot. */
  reset(entry: ConfigurationEntry): void {
    this.#entries = [entry];
  }
}

/** The size of a majority of `count` voters. */
export function majority(count: number): number {
  return Math.floor(count / 2) + 1;
}

/** Returns the greatest value that a majority has reached, for example 5 for [7, 3, 5], or `none` for an empty list. */
export function majorityValue(values: readonly number[], none: number): number {
  const needed = majority(values.length);
  let greatest: number | undefined;
  // With only a few voters, counting is faster than sorting. That matters because a leader calls this several times for
  // each write.
  for (const value of values) {
    if (greatest !== undefined && value <= greatest) continue;
    let count = 0;
    for (const other of values) if (other >= value) count++;
    if (count >= needed) greatest = value;
  }
  return greatest ?? none;
}

/**
 * Returns the greatest value that a quorum has reached, where `of` gives each voter's value, such as its match index.
 * In a joint configuration, both the old and the new voters must have a majority that has reached it (§6).
 */
export function quorumValue({ voters, outgoing }: Configuration, of: (id: ServerId) => number): number {
  const incoming = majorityValue(voters.map(of), 0);
  return outgoing.length === 0 ? incoming : Math.min(incoming, majorityValue(outgoing.map(of), 0));
}

/** Returns all voters. During a joint change, these are both the old and the new voters. */
export function allVoters({ voters, outgoing }: Configuration): ServerId[] {
  return outgoing.length === 0 ? [...voters] : [...new Set([...voters, ...outgoing])];
}

/** Returns every server once: the voters, the outgoing voters of a joint configuration, and the learners. */
export function allServers(configuration: Omit<Configuration, 'addresses'>): ServerId[] {
  return [...new Set([...configuration.voters, ...configuration.outgoing, ...configuration.learners])];
}

/**
 * A group with more servers than this is "large". It sends fewer heartbeats and keep-alives to and from its learners,
 * so that the leader can keep up.
 */
export const smallGroupMax = 7;

export function isVoter({ voters, outgoing }: Configuration, id: ServerId): boolean {
  return voters.includes(id) || outgoing.includes(id);
}

/**
 * Resolves a name that a caller has given, which may be a server's id or the name of the node for which the server
 * was created (see `firstNodeOf`). An exact id wins. Returns `name` unchanged if it matches no server or is ambiguous.
 */
export function serverNamed(configuration: Configuration, name: string): ServerId {
  const servers = allServers(configuration);
  const [only, ...others] = servers.includes(name) ? [] : servers.filter((id) => firstNodeOf(id) === name);
  return only !== undefined && others.length === 0 ? only : name;
}

/** Returns the configuration that results from the steps, or the reason why they are refused. */
export function targetOf(configuration: Configuration, steps: readonly MembershipStep[]): Configuration | Refusal {
  const voters = new Set(configuration.voters);
  const learners = new Set(configuration.learners);
  const addresses = { ...configuration.addresses };
  for (const step of steps) {
    const { type } = step;
    const id = type === 'add-learner' || type === 'add-voter' ? step.id : serverNamed(configuration, step.id);
    const isKnown = voters.has(id) || learners.has(id);
    if (type !== 'add-learner' && type !== 'add-voter' && !isKnown) return 'unknown-server';
    // `add-learner` does not demote an existing voter. It can only change the voter's address.
    const isVoterAlready = type === 'add-learner' && voters.has(id);
    if (!isVoterAlready) {
      voters.delete(id);
      learners.delete(id);
    }
    // Give the server its new role. The last branch handles `add-voter` and `promote`.
    if (isVoterAlready) voters.add(id);
    else if (type === 'remove') delete addresses[id];
    else if (type === 'add-learner' || type === 'demote') learners.add(id);
    else voters.add(id);
    if ('address' in step && step.address !== undefined) addresses[id] = step.address;
  }

  if (voters.size === 0) return 'no-voter-left';
  const target = { voters: [...voters].toSorted(), outgoing: [], learners: [...learners].toSorted(), addresses };
  return isEqual(configuration, target) ? 'no-change' : target;
}

/**
 * Returns the next configuration on the way to `target`. That is the target itself if at most one voter is added or
 * removed, and otherwise a joint configuration.
 */
export function transition(current: Configuration, target: Configuration): Configuration {
  const added = target.voters.filter((id) => !current.voters.includes(id)).length;
  const removed = current.voters.filter((id) => !target.voters.includes(id)).length;
  return added + removed <= 1 ? target : { ...target, outgoing: current.voters };
}

/** Whether both have the same voters, learners and addresses, in any order. `outgoing` is not compared. */
function isEqual(a: Configuration, b: Configuration): boolean {
  const same = (left: readonly string[], right: readonly string[]): boolean =>
    left.length === right.length && left.every((id) => right.includes(id));
  const addresses = ({ addresses: of }: Configuration): string[] =>
    Object.entries(of).map(([id, address]) => `${id} ${address}`);
  return same(a.voters, b.voters) && same(a.learners, b.learners) && same(addresses(a), addresses(b));
}

/** What `comparePriorities` needs to know about a server. */
export interface PrioritizedServer {
  readonly id: ServerId;
  readonly priority: number;
}

/** Compares ids in natural order, so that `n10` comes after `n9`. This is a total order. */
export function compareIds(a: ServerId, b: ServerId): number {
  const partsA = parts(a);
  const partsB = parts(b);
  for (const [index, left] of partsA.entries()) {
    const right = partsB[index];
    if (right === undefined) return 1;
    if (left === right) continue;
    const numberLeft = Number(left);
    const numberRight = Number(right);
    const bothNumbers = !Number.isNaN(numberLeft) && !Number.isNaN(numberRight);
    if (bothNumbers && numberLeft !== numberRight) return numberLeft - numberRight;
    return left < right ? -1 : 1;
  }
  return partsA.length - partsB.length;
}

/** Splits an id into runs of digits and runs of other characters. */
function parts(id: ServerId): string[] {
  return id.match(/\d+|\D+/g) ?? [];
}

/** Returns a negative number if `a` is preferred to `b` as leader. The higher priority wins, and then the higher id. */
export function comparePriorities(a: PrioritizedServer, b: PrioritizedServer): number {
  return b.priority - a.priority || compareIds(b.id, a.id);
}
