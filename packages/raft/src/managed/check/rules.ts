// The messages and the pure decision rules with which the servers of a group compare their replicas. replica-check.ts
// runs the comparison, and "Comparing replicas" in PROTOCOL.md specifies it.
//
// Servers compare two kinds of digest: that of each command's result (its "outcome"), and that of the whole state.
// Servers with the same digest form a "side". If one side holds a majority of the voters, all servers outside it are
// "odd". An odd server is quarantined, which means that it neither serves reads nor leads.
import { isRecord } from '@grp/core/internal';
import { allServers } from '../../protocol/configurations.ts';
import type { Configuration, LogIndex, ServerId, Term } from '../../protocol/types.ts';
import { isOptional, isWhole } from '../shapes.ts';
import type { Span } from './outcomes.ts';

/** How a state machine's replicas are compared. Digests must not depend on the snapshot that a server started from. */
export interface CheckedState {
  /** Returns the digest of the last command's outcome. The default is the digest of the response's bytes. */
  readonly outcome?: () => number;
  /**
   * Returns numbers whose sum is the digest of the current state. The first number is read immediately, and the others
   * while later commands are being applied. Without this function, only outcomes are compared.
   */
  readonly digests?: () => Iterable<number> | AsyncIterable<number>;
  /** The program supplies its own digests, which cannot be compared with digests of snapshots (default false). */
  readonly hasOwnDigest?: boolean;
  /**
   * For a state that is kept on disk: returns the last entry that the state already contained at startup. Entries up to
   * there are not applied again, so their outcomes and states are unknown.
   */
  readonly skippedThrough?: () => LogIndex;
}

/** How the replicas of a group differ. */
export interface ReplicaDifference {
  /** What differs: the `outcome` of the command at `index`, or the whole `state` after the entry at `index`. */
  readonly kind: 'outcome' | 'state';
  readonly index: LogIndex;
  /** The earliest entry that may have caused the difference. */
  readonly since: LogIndex;
  /** The servers that were compared, grouped so that the servers in each list agree with each other. */
  readonly sides: readonly (readonly ServerId[])[];
  /** The servers that differ from a majority of the voters. Empty if no majority agrees. */
  readonly odd: readonly ServerId[];
}

/** What a server stores on disk about differences, so that an alarm survives a restart. */
export interface Alarm {
  readonly difference?: ReplicaDifference | undefined;
  /** Whether this server is quarantined. */
  readonly isAside: boolean;
  /** Differences up to this entry are ignored, because an operator has cleared them or the odd servers have left. */
  readonly cleared: LogIndex;
}

/** The result of a comparison of the whole state. */
export interface Verification {
  /** The states after this entry were compared. */
  readonly index: LogIndex;
  /** True if every server supplied a digest and all are equal. False can also mean that a digest is missing. */
  readonly isEqual: boolean;
  /** Each server's digest, or null if it does not respond, is behind, or runs an incompatible release or version. */
  readonly digests: Readonly<Record<string, string | null>>;
  /** The difference that this server knows of, if any. It may have been found by an earlier comparison. */
  readonly difference?: ReplicaDifference;
}

/**
 * Servers compare their replicas only if they have the same scheme. Increase this number in any release that changes
 * how a digest is calculated, or changes a response or a record of one of grp's stores.
 */
export const checkScheme = 1;

/** Asks another server for digests. A request that asks for none still exchanges the state of the alarm. */
export interface CheckRequest {
  readonly scheme: number;
  /** The sender's term and leader. Only servers that agree on both are sure to have the same log. */
  readonly term: Term;
  readonly leader: ServerId | null;
  /** Asks for the digest of the outcomes in this span. */
  readonly outcomes?: Span;
  /**
   * Asks for the digest of the state after the entry at `index`. The receiver supplies it only if its state machine has
   * the same `version`. A state machine with `hasOwnDigest` sends its version negated.
   */
  readonly state?: { readonly index: LogIndex; readonly version: number };
  /** Asks the leader to begin a comparison of the states. */
  readonly begin?: boolean;
  /** The sender's `Alarm.cleared`. */
  readonly cleared?: LogIndex;
}

/** The response to a `CheckRequest`. Servers with a different scheme ignore the request. */
export interface CheckResponse {
  /** Whether the responder is quarantined. */
  readonly isAside: boolean;
  /** The responder's last applied entry. If its term or leader is not the sender's, only `isAside` is sent. */
  readonly applied?: LogIndex;
  readonly difference?: ReplicaDifference;
  /** The responder's `Alarm.cleared`. */
  readonly cleared?: LogIndex;
  /** The part of the requested span that the responder knows, with its digest. */
  readonly outcomes?: Span & { readonly digest: number };
  /** `pending` means that the responder is still calculating the digest, or has yet to apply the entry. */
  readonly state?: number | 'pending';
}

/** How many voters the group can lose and still have a majority. */
export function sparesOf({ voters }: Configuration): number {
  return Math.floor((voters.length - 1) / 2);
}

/**
 * Groups servers into sides by their digests, and finds the odd servers. Returns undefined if all agree.
 * @param known servers that were found odd earlier. They don't count towards a majority, because a nondeterministic
 * state machine could otherwise make each server odd in turn.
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
  // During a joint configuration change, no side is treated as the majority.
  const isMajority = (side: readonly ServerId[]): boolean =>
    outgoing.length === 0 && side.filter((id) => voters.includes(id) && !known.includes(id)).length * 2 > voters.length;
  const majority = sides.find(isMajority);
  return { sides, odd: majority === undefined ? [] : ids.filter((id) => !majority.includes(id)) };
}

/** Whether a difference still matters, because servers from at least two of its sides are still in the group. */
export function isOpen({ sides }: ReplicaDifference, configuration: Configuration): boolean {
  const servers = allServers(configuration);
  return sides.filter((side) => side.some((id) => servers.includes(id))).length > 1;
}

/** Describes a difference in words, for operators. */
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

/** Whether a value from the network is a valid `CheckResponse`. */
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

/** Whether a value from the disk is a valid `Alarm`. */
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
