// Chooses which servers of a group are voters and which are learners. The leader applies these rules (leader.ts), so
// that the group keeps its fault tolerance without an operator as hosts come and go. ADR 24 gives the background.
//
// Each server is ranked by how strong its claim to a vote is (`claims`). `wantedVoters` decides how many voters the
// group should have, and takes that many from the top of the ranking. `voteSteps` turns the result into a single
// joint-consensus change. All functions here are pure.
import type { Millis } from '@grp/core';
import { mayGetVote, replaceMs } from '@grp/core/internal';
import type { MembershipStep } from '../../protocol/effects.ts';
import { majority } from '../../protocol/configurations.ts';
import type { Configuration, ServerId } from '../../protocol/types.ts';

/** The most voters that a group gets automatically. More would slow down every write, for little benefit. */
export const votersMax = 7;
/** A group does not shrink automatically below this number of voters, the smallest that survives a failure. */
export const votersMin = 3;

/** How long a server must be missing before the leader acts. */
export const absenceLimits = {
  /** After this long, a learner takes over a missing voter's vote. Shorter outages change nothing. */
  replaceMs,
  /** After this long, the group may shrink to do without a missing voter. A process restart takes less time. */
  shrinkMs: 30_000,
  /** After this long, a missing learner is removed. If it comes back later, it is added again. */
  forgetMs: 600_000,
} as const;

/** What is known about one server of the configuration. */
export interface ServerHealth {
  /** How long the server has been missing, or undefined if it is running. */
  readonly absentMs: Millis | undefined;
  /** The server has nearly the whole log. */
  readonly isCaughtUp: boolean;
  /** The server has announced that it is shutting down. */
  readonly isLeaving: boolean;
  /** The server's node now runs a different server, which means that this server's disk is lost. */
  readonly isReplaced: boolean;
  /**
   * The server must not get a vote: an operator has ruled that out, or it is a learner whose settings are not known yet
   * (default false).
   */
  readonly isBarred?: boolean;
  /** The server's disk is full or failing (default false). */
  readonly isFull?: boolean;
  /** The server is quarantined, because its state differs from the majority's (default false). */
  readonly isAside?: boolean | undefined;
}

/** The data from which the leader chooses the voters. */
export interface VoteSituation {
  readonly configuration: Configuration;
  /** Whether the group still has the configuration that it was founded with. */
  readonly isFirst: boolean;
  readonly healthOf: (id: ServerId) => ServerHealth;
  /** The limits within which the leader changes the number of voters. */
  readonly bounds: { readonly min: number; readonly max: number };
}

/**
 * The claims that a server can have to a vote, from strongest to weakest:
 * - `voter`: a running voter.
 * - `late`: a voter that has been missing for less than `replaceMs`. It keeps its vote for now.
 * - `spare`: a learner that is ready to be promoted.
 * - `absent`: a missing voter that the group no longer waits for. A spare takes its vote, but without a spare the group
 *   does not shrink yet.
 * - `leaving`: a running voter that is shutting down.
 * - `lost`: a missing voter that is not expected back soon. It keeps its vote only to make up the numbers.
 * - `none`: a server that must not vote, or a learner that is not ready.
 */
const claims = ['voter', 'late', 'spare', 'absent', 'leaving', 'lost', 'none'] as const;
type Claim = (typeof claims)[number];

/** Like `claimOf`, but a voter with a full disk is ranked as `absent`, so that a spare takes over its vote. */
function claimWithDisk(situation: VoteSituation, id: ServerId): Claim {
  const claim = claimOf(situation, id);
  return claim === 'voter' && situation.healthOf(id).isFull === true ? 'absent' : claim;
}

function claimOf({ configuration: { voters }, healthOf }: VoteSituation, id: ServerId): Claim {
  if (healthOf(id).isBarred === true) return 'none';
  const { absentMs, isCaughtUp, isLeaving, isReplaced } = healthOf(id);
  if (!voters.includes(id)) return absentMs === undefined && isCaughtUp && mayGetVote(healthOf(id)) ? 'spare' : 'none';
  if (absentMs === undefined) return isLeaving ? 'leaving' : 'voter';
  if (isLeaving || isReplaced || absentMs >= absenceLimits.shrinkMs) return 'lost';
  // If a voter is shutting down, the group is about to lose a second vote and cannot wait for this server.
  const isUrgent = voters.some((other) => healthOf(other).isLeaving);
  return absentMs < absenceLimits.replaceMs && !isUrgent ? 'late' : 'absent';
}

/** Rounds down to an odd number, because four voters, for example, survive no more failures than three. */
function largestOdd(count: number): number {
  return count % 2 === 0 ? count - 1 : count;
}

/**
 * Returns the servers that should be voters. The aim is the largest odd number that the servers allow, within `bounds`.
 * For example, three voters stay three with one spare, and grow to five with two spares. Five voters shrink to three if
 * one is lost and there is no spare.
 */
export function wantedVoters(situation: VoteSituation): readonly ServerId[] {
  const { configuration, bounds, isFirst } = situation;
  const { voters, learners } = configuration;
  const ranked = [...voters, ...learners]
    .map((id) => ({ id, rank: claims.indexOf(claimWithDisk(situation, id)) }))
    .toSorted((a, b) => a.rank - b.rank);
  const countUpTo = (claim: Claim): number => ranked.filter(({ rank }) => rank <= claims.indexOf(claim)).length;
  const sizeFor = (hostCount: number): number => largestOdd(Math.min(hostCount, bounds.max));
  // Shrink only if a voter is leaving or lost, or to make the founding configuration odd. Otherwise keep the number of
  // voters as it is, because an operator may have chosen an even number.
  const mayShrink = isFirst || countUpTo('lost') > countUpTo('absent');
  const least = mayShrink ? Math.max(bounds.min, sizeFor(countUpTo('absent'))) : Infinity;
  const size = Math.max(Math.min(voters.length, least), sizeFor(countUpTo('spare')));
  return ranked.slice(0, Math.min(size, countUpTo('lost'))).map(({ id }) => id);
}

/**
 * Returns the steps of one joint change that makes `wantedVoters` the voters. Returns no steps if nothing has to
 * change, or if no majority of the new voters is running, in which case the change could not commit.
 */
export function voteSteps(situation: VoteSituation): readonly MembershipStep[] {
  const { configuration, healthOf } = situation;
  const wanted = wantedVoters(situation);
  const runningCount = wanted.filter((id) => healthOf(id).absentMs === undefined).length;
  if (runningCount < majority(wanted.length)) return [];
  const { voters } = configuration;
  return [
    // Demote rather than remove. As a learner, the server keeps its log and catches up quickly if it comes back.
    ...voters.filter((id) => !wanted.includes(id)).map((id): MembershipStep => ({ type: 'demote', id })),
    ...wanted.filter((id) => !voters.includes(id)).map((id): MembershipStep => ({ type: 'promote', id })),
  ];
}

/** Whether the leader should remove a learner, because it is not expected back. */
export function isForgotten({ absentMs, isLeaving, isReplaced }: ServerHealth): boolean {
  return absentMs !== undefined && (isReplaced || isLeaving || absentMs >= absenceLimits.forgetMs);
}
