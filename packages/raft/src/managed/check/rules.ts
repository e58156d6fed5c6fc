// What servers tell each other to compare their replicas, and what follows from the digests. See PROTOCOL.md.
import { isRecord } from '@grp/core';
import { allServers } from '../../protocol/configurations.ts';
import type { Configuration, LogIndex, ServerId, Term } from '../../protocol/types.ts';
import { isOptional, isWhole } from '../shapes.ts';
import type { Span } from './outcomes.ts';

/** The part of a state machine by which replicas are compared. Digests must not depend on the last snapshot. */
export interface CheckedState {
  /** A server that differs from the majority is quarantined. Otherwise, there is only a warning. */
  readonly isStrict: boolean;
  /** The digest of the last command's outcome (default: that of the response's bytes). */
  readonly outcome?: () => number;
  /**
   * Numbers whose sum is the digest of the state. The first one is read at once, the others while later commands are
   * applied. Absent: only outcomes are compared.
   */
  readonly digests?: () => Iterable<number> | AsyncIterable<number>;
  /**
   * Older releases might take the entry that begins a comparison of states for a command. So it needs format level 4,
   * which only a request raises (default false).
   */
  readonly needsLevel?: boolean;
  /** The program calculates the digests, so they cannot be compared with those of snapshots (default false). */
  readonly hasOwnDigest?: boolean;
  /** The state on disk had the entries up to here at its start, so their outcomes and states are not known. */
  readonly skippedThrough?: () => LogIndex;
}

/** How the replicas of a group differ. */
export interface ReplicaDifference {
  /** `outcome`: of the command at `index`. `state`: after the entry at `index`. */
  readonly kind: 'outcome' | 'state';
  readonly index: LogIndex;
  /** The first entry that may be the cause. */
  readonly since: LogIndex;
  /** The servers that were compared. Those in one list agree with each other. */
  readonly sides: readonly (readonly ServerId[])[];
  /** The servers that differ from a majority of the voters; empty: no majority agrees. */
  readonly odd: readonly ServerId[];
}

/** What a server stores about differences, so that a restart ends no alert. */
export interface Alarm {
  readonly difference?: ReplicaDifference | undefined;
  readonly isAside: boolean;
  /** Differences up to this entry are settled: an operator has cleared them, or the odd servers have left. */
  readonly cleared: LogIndex;
}

/** The result of a comparison of the whole state. */
export interface Verification {
  /** The states after this entry were compared. */
  readonly index: LogIndex;
  /** True: all servers were compared, and are equal. False: they differ, or a digest is null, so that it is not known. */
  readonly isEqual: boolean;
  /** The digest of each server; null: it does not respond, is behind, or has another release or version. */
  readonly digests: Readonly<Record<string, string | null>>;
  /** Absent: none is known. */
  readonly difference?: ReplicaDifference;
}

/** A release that changes a digest, or a response or record of one of grp's stores, must change this number. */
export const checkScheme = 1;

/** A request of one server to another. */
export interface CheckRequest {
  readonly scheme: number;
  /** Only servers that follow the same leader are sure to have the same log. */
  readonly term: Term;
  readonly leader: ServerId | null;
  readonly outcomes?: Span;
  /** The digest of the state after this entry, from a server whose code has this version; negative: its own digest. */
  readonly state?: { readonly index: LogIndex; readonly version: number };
  /** For the leader: begin a comparison of the states. */
  readonly begin?: boolean;
  /** As in `Alarm`. */
  readonly cleared?: LogIndex;
}

/** The response. Servers of older releases, or with another scheme, give none. */
export interface CheckResponse {
  readonly isAside: boolean;
  /** Absent, with all that follows: it does not follow the same leader. */
  readonly applied?: LogIndex;
  readonly difference?: ReplicaDifference;
  /** As in `Alarm`. */
  readonly cleared?: LogIndex;
  readonly outcomes?: Span & { readonly digest: number };
  readonly state?: number | 'pending';
}

/** The number of voters that may be missing. */
export function sparesOf({ voters }: Configuration): number {
  return Math.floor((voters.length - 1) / 2);
}

/**
 * Sorts servers by their digests. Undefined: all agree.
 * @param known servers that were found odd before. They do not count for a majority, or chance could make each server odd in turn.
 */
export function judge(
  digests: ReadonlyMap<ServerId, number>,
  configuration: Configuration,
  known: readonly ServerId[],
): Pick<ReplicaDifference, 'sides' | 'odd'> | undefined {
  const ids = [...digests.keys()].toSorted();
  const values = [...new Set(ids.map((id) => digests.get(id)))];
  if (values.length < 2) return undefined;
  const sides = values.map((value) => ids.filter((id) => digests.get(id) === value));
  const { voters, outgoing } = configuration;
  const isMajority = (side: readonly ServerId[]): boolean =>
    outgoing.length === 0 && side.filter((id) => voters.includes(id) && !known.includes(id)).length * 2 > voters.length;
  const majority = sides.find(isMajority);
  return { sides, odd: majority === undefined ? [] : ids.filter((id) => !majority.includes(id)) };
}

/** False: only servers that agree are left in the group. */
export function isOpen({ sides }: ReplicaDifference, configuration: Configuration): boolean {
  const servers = allServers(configuration);
  return sides.filter((side) => side.some((id) => servers.includes(id))).length > 1;
}

/** Says for operators what differs. */
export function differenceText({ kind, index, since, sides, odd }: ReplicaDifference): string {
  const what =
    kind === 'outcome'
      ? `the command at entry ${index} had different outcomes`
      : `the state has become different between the entries ${since} and ${index}`;
  const verdict = odd.length === 0 ? 'no majority agrees' : `the majority disagrees with ${odd.join(', ')}`;
  const results = sides.map((side) => side.join(' and ')).join(', another on ');
  return `${what} (one result on ${results}), and ${verdict}`;
}

const isSpan = (value: unknown): value is Record<string, unknown> =>
  isRecord(value) && isWhole(value['after']) && isWhole(value['through']);
const isIds = (value: unknown): boolean => Array.isArray(value) && value.every((id) => typeof id === 'string');

/** Whether a value from the network is a request that this release supports. */
export function isCheckRequest(value: unknown): value is CheckRequest {
  if (!isRecord(value) || value['scheme'] !== checkScheme) return false;
  const { outcomes, state, cleared } = value;
  return (
    isOptional(cleared, isWhole) &&
    (outcomes === undefined || isSpan(outcomes)) &&
    (state === undefined || (isRecord(state) && isWhole(state['index'])))
  );
}

/** Whether a value from the network is a response. */
export function isCheckResponse(value: unknown): value is CheckResponse {
  if (!isRecord(value)) return false;
  const { applied, cleared, difference, outcomes, state } = value;
  return (
    [applied, cleared].every((index) => isOptional(index, isWhole)) &&
    (difference === undefined || isDifference(difference)) &&
    (outcomes === undefined || (isSpan(outcomes) && Number.isInteger(outcomes['digest']))) &&
    (state === undefined || state === 'pending' || Number.isInteger(state))
  );
}

/** Whether a value from the disk is an alert. */
export function isAlarm(value: unknown): value is Alarm {
  if (!isRecord(value)) return false;
  const { difference, isAside, cleared } = value;
  return isOptional(difference, isDifference) && typeof isAside === 'boolean' && isWhole(cleared);
}

function isDifference(value: unknown): boolean {
  if (!isRecord(value)) return false;
  const { kind, index, since, sides, odd } = value;
  const hasSides = Array.isArray(sides) && sides.every(isIds);
  return (kind === 'outcome' || kind === 'state') && isWhole(index) && isWhole(since) && hasSides && isIds(odd);
}
