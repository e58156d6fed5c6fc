// Which servers vote. The leader applies these rules, so that the votes follow the hosts without an operator.
import type { Millis } from '@grp/core';
import { mayGetVote, replaceMs } from '@grp/core/judgement';
import type { MembershipStep } from '../../protocol/effects.ts';
import { majority } from '../../protocol/configurations.ts';
import type { Configuration, ServerId } from '../../protocol/types.ts';

/** Most voters that a group gets by itself. More would make each write slower, with little benefit. */
export const votersMax = 7;
/** A group never shrinks by itself below this number, the smallest that survives a failure. */
export const votersMin = 3;

/** How long a server must be missing before the leader acts. */
export const absenceLimits = {
  /** A learner takes its vote. Shorter disconnections change nothing. */
  replaceMs,
  /** The group shrinks without it. Longer than the restart of a process. */
  shrinkMs: 30_000,
  /** It is removed as a learner. If it returns later, it is added again. */
  forgetMs: 600_000,
} as const;

/** What is known about one server of the configuration. */
export interface ServerHealth {
  /** For how long it has been missing; undefined: it runs. */
  readonly absentMs: Millis | undefined;
  /** It has nearly the whole log. */
  readonly isCaughtUp: boolean;
  /** It has said that it stops. */
  readonly isLeaving: boolean;
  /** Its node now runs another server, so its disk is lost. */
  readonly isReplaced: boolean;
  /** An operator wants it to have no vote, or this is not known yet (default false). */
  readonly isBarred?: boolean;
  /** Its disk is full or fails (default false). */
  readonly isFull?: boolean;
  /** It is quarantined, because its state differs from that of the majority (default false). */
  readonly isAside?: boolean | undefined;
}

/** The data from which the leader chooses the voters. */
export interface VoteSituation {
  readonly configuration: Configuration;
  /** Whether the configuration is still that of the founding. */
  readonly isFirst: boolean;
  readonly healthOf: (id: ServerId) => ServerHealth;
  readonly bounds: { readonly min: number; readonly max: number };
}

/** How much a server should vote, from most to least. `spare` is a learner that could. */
const claims = ['voter', 'late', 'spare', 'absent', 'leaving', 'lost', 'none'] as const;
type Claim = (typeof claims)[number];

/** A voter with a full disk gives its vote to a learner, but the group does not shrink for it. */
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
  // If another voter stops, there is no time to wait for this one.
  const isUrgent = voters.some((other) => healthOf(other).isLeaving);
  return absentMs < absenceLimits.replaceMs && !isUrgent ? 'late' : 'absent';
}

/** An even number of voters survives no more failures than one voter less. */
function largestOdd(count: number): number {
  return count % 2 === 0 ? count - 1 : count;
}

/** The servers that should vote: the largest odd number of the hosts, within the bounds. */
export function wantedVoters(situation: VoteSituation): readonly ServerId[] {
  const { configuration, bounds, isFirst } = situation;
  const { voters, learners } = configuration;
  const ranked = [...voters, ...learners]
    .map((id) => ({ id, rank: claims.indexOf(claimWithDisk(situation, id)) }))
    .toSorted((a, b) => a.rank - b.rank);
  const countUpTo = (claim: Claim): number => ranked.filter(({ rank }) => rank <= claims.indexOf(claim)).length;
  const sizeFor = (hostCount: number): number => largestOdd(Math.min(hostCount, bounds.max));
  // While no voter goes, their number stays, also an even one, because an operator may have set it.
  const mayShrink = isFirst || countUpTo('lost') > countUpTo('absent');
  const least = mayShrink ? Math.max(bounds.min, sizeFor(countUpTo('absent'))) : Infinity;
  const size = Math.max(Math.min(voters.length, least), sizeFor(countUpTo('spare')));
  return ranked.slice(0, Math.min(size, countUpTo('lost'))).map(({ id }) => id);
}

/** The steps of one joint change that gives the votes to `wantedVoters`; none if that is not needed or not safe. */
export function voteSteps(situation: VoteSituation): readonly MembershipStep[] {
  const { configuration, healthOf } = situation;
  const wanted = wantedVoters(situation);
  const runningCount = wanted.filter((id) => healthOf(id).absentMs === undefined).length;
  if (runningCount < majority(wanted.length)) return [];
  const { voters } = configuration;
  return [
    // It stays in the group as a learner with its log, so it needs few entries if it returns.
    ...voters.filter((id) => !wanted.includes(id)).map((id): MembershipStep => ({ type: 'demote', id })),
    ...wanted.filter((id) => !voters.includes(id)).map((id): MembershipStep => ({ type: 'promote', id })),
  ];
}

/** Whether the leader should remove a learner, because it is not expected back. */
export function isForgotten({ absentMs, isLeaving, isReplaced }: ServerHealth): boolean {
  return absentMs !== undefined && (isReplaced || isLeaving || absentMs >= absenceLimits.forgetMs);
}
