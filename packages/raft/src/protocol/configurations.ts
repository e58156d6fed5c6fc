import { invariant } from '@grp/core';
import { firstNodeOf } from '@grp/core/judgement';
import type { MembershipStep, Refusal } from './effects.ts';
import type { Configuration, Entry, LogIndex, ServerId } from './types.ts';

// Who belongs to the group: the configurations of the log, majorities of them, changes, and the order of the servers.

/** A configuration and the index of its log entry; 0: the first configuration of the cluster. */
export interface ConfigurationEntry {
  readonly index: LogIndex;
  readonly configuration: Configuration;
}

/** The configuration of a server that waits to be added. */
export const emptyConfiguration: Configuration = { voters: [], outgoing: [], learners: [], addresses: {} };

/**
 * The configurations of the log. The newest is in force, committed or not (§6). If it is truncated from the log, the
 * previous one is in force again.
 */
export class Configurations {
  // Ascending; the first one is committed.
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

  append(entries: readonly Entry[]): void {
    for (const { index, payload } of entries) {
      if (payload.type === 'configuration') this.#entries.push({ index, configuration: payload.configuration });
    }
  }

  truncateFrom(index: LogIndex): void {
    while (this.newest.index >= index) {
      this.#entries.pop();
      invariant(this.#entries.length > 0, 'a committed configuration is never cut away');
    }
  }

  /** The configuration that was in force right after this entry, with the index of its own entry. */
  entryAt(index: LogIndex): ConfigurationEntry {
    const entry = this.#entries.findLast((candidate) => candidate.index <= index) ?? this.#entries[0];
    invariant(entry !== undefined, 'there is always a configuration');
    return entry;
  }

  /** Forgets the configurations before the one that is in force at this entry. */
  compact(index: LogIndex): void {
    const at = this.#entries.findLastIndex((candidate) => candidate.index <= index);
    if (at > 0) this.#entries.splice(0, at);
  }

  reset(entry: ConfigurationEntry): void {
    this.#entries = [entry];
  }
}

/** The smallest number of voters for which any two sets have a common member. */
export function majority(count: number): number {
  return Math.floor(count / 2) + 1;
}

/** The greatest value that a majority has reached; the values need not be sorted. No voters: `none`. */
export function majorityValue(values: readonly number[], none: number): number {
  const needed = majority(values.length);
  let greatest: number | undefined;
  // Counting is faster than sorting for a few voters. A leader calls this several times for each write.
  for (const value of values) {
    if (greatest !== undefined && value <= greatest) continue;
    let count = 0;
    for (const other of values) if (other >= value) count++;
    if (count >= needed) greatest = value;
  }
  return greatest ?? none;
}

/** The greatest value that a quorum has reached: a majority of each side while a change is joint (§6). */
export function quorumValue({ voters, outgoing }: Configuration, of: (id: ServerId) => number): number {
  const incoming = majorityValue(voters.map(of), 0);
  return outgoing.length === 0 ? incoming : Math.min(incoming, majorityValue(outgoing.map(of), 0));
}

/** All voters, during a joint change of both configurations. */
export function allVoters({ voters, outgoing }: Configuration): ServerId[] {
  return outgoing.length === 0 ? [...voters] : [...new Set([...voters, ...outgoing])];
}

/** All servers of the configuration. */
export function allServers(configuration: Omit<Configuration, 'addresses'>): ServerId[] {
  return [...new Set([...configuration.voters, ...configuration.outgoing, ...configuration.learners])];
}

/** A group with more servers is large. It saves messages from and to its learners, so that its leader keeps up. */
export const smallGroupMax = 7;

export function isVoter({ voters, outgoing }: Configuration, id: ServerId): boolean {
  return voters.includes(id) || outgoing.includes(id);
}

/** The server with this id, otherwise the only server of the node with this name. Without one, the name is returned. */
export function serverNamed(configuration: Configuration, name: string): ServerId {
  const servers = allServers(configuration);
  const [only, ...others] = servers.includes(name) ? [] : servers.filter((id) => firstNodeOf(id) === name);
  return only !== undefined && others.length === 0 ? only : name;
}

/** The configuration after the steps, or the reason why they are refused. */
export function targetOf(configuration: Configuration, steps: readonly MembershipStep[]): Configuration | Refusal {
  const voters = new Set(configuration.voters);
  const learners = new Set(configuration.learners);
  const addresses = { ...configuration.addresses };
  for (const step of steps) {
    const { type } = step;
    const id = type === 'add-learner' || type === 'add-voter' ? step.id : serverNamed(configuration, step.id);
    const isKnown = voters.has(id) || learners.has(id);
    if (type !== 'add-learner' && type !== 'add-voter' && !isKnown) return 'unknown-server';
    // Adding an existing voter again only changes its address.
    const isVoterAlready = type === 'add-learner' && voters.has(id);
    if (!isVoterAlready) {
      voters.delete(id);
      learners.delete(id);
    }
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

/** The next configuration on the way to the target: the target if at most one voter differs, otherwise a joint one. */
export function transition(current: Configuration, target: Configuration): Configuration {
  const added = target.voters.filter((id) => !current.voters.includes(id)).length;
  const removed = current.voters.filter((id) => !target.voters.includes(id)).length;
  return added + removed <= 1 ? target : { ...target, outgoing: current.voters };
}

function isEqual(a: Configuration, b: Configuration): boolean {
  const same = (left: readonly string[], right: readonly string[]): boolean =>
    left.length === right.length && left.every((id) => right.includes(id));
  const addresses = ({ addresses: of }: Configuration): string[] =>
    Object.entries(of).map(([id, address]) => `${id} ${address}`);
  return same(a.voters, b.voters) && same(a.learners, b.learners) && same(addresses(a), addresses(b));
}

/** Decides which of several servers should lead if all are up to date: the higher priority, then the higher id. */
export interface PrioritizedServer {
  readonly id: ServerId;
  readonly priority: number;
}

/** Compares ids as people count: `n10` comes after `n9`. A total order. */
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

function parts(id: ServerId): string[] {
  return id.match(/\d+|\D+/g) ?? [];
}

/** Negative: `a` should lead before `b`. */
export function comparePriorities(a: PrioritizedServer, b: PrioritizedServer): number {
  return b.priority - a.priority || compareIds(b.id, a.id);
}
