// How the voters of a group agree on its id, which tells it from other groups with the same name. These are functions
// of `GroupState` without side effects. machine.ts stores what `nextGroupId` returns. See ADR 24, and "The id of a
// group" in PROTOCOL.md.
//
// The id is not in the log. The voters agree on it through the status messages ("facts") that they exchange:
// 1. Each voter stores a "reading": `f`, the time on its clock, and random digits.
// 2. A voter turns the median of the voters' readings into a "proposal", which starts with `0`. The id also tells the
//    group's age, and the median keeps a single wrong clock from deciding that.
// 3. Each server adopts the smallest proposal that it hears from a voter.
// 4. When all voters have stored the same proposal, the id is final and never changes.
//
// Until then, the id's `state` is `founded` on a server that has just founded the group, and `assigned` on a server
// whose group may already have an id that the server doesn't know.
//
// A peer's `facts.view` describes the peer and its group, and `verdict.hasYou` says whether its configuration lists
// this server. A server in the phase `new` waits with an empty log to be added.
import type { Millis, Random } from '@grp/core';
import { successorMark } from '@grp/core/internal';
import { allVoters, majority } from '../../protocol/configurations.ts';
import { isLineage } from '../lineage.ts';
import { isSeededDescendant } from './descent.ts';
import type { GroupFacts, GroupId, GroupMemory } from './facts.ts';
import { descendsFrom, isReading, invitedMembers } from './identity.ts';
import { strongest } from './rivals.ts';
import { hasServer, knownPeers, phaseOf, type GroupState, type KnownPeer } from './state.ts';

/**
 * Two readings agree if they are this close. The limit is generous because each server reads its clock when it starts.
 */
const agreeingMs: Millis = 3_600_000;
/** This long after its start, a server makes a proposal from as few as two readings. */
const clockTimeoutMs: Millis = 60_000;

/**
 * Creates a reading of this server's clock. The leading `f` makes it greater than every proposal, so that it is never
 * adopted as the smallest id.
 */
export function newGroupId(
  { random, now, wallOffsetMs }: Pick<GroupState, 'random' | 'now' | 'wallOffsetMs'>,
  state: GroupId['state'],
): GroupId {
  // The time has 11 hex digits, so that comparing the strings compares the times.
  const time = Math.min(Math.max(0, Math.floor(now + wallOffsetMs)), 16 ** 11 - 1);
  const digits = (value: number, count: number): string => value.toString(16).padStart(count, '0');
  return { value: `f${digits(time, 11)}${digits(random.nextU32(), 8)}`, state };
}

/**
 * Returns what a copied directory stores after `grp raft fork`. Its id is reset, so that the voters agree on a new one
 * as founders do. Otherwise, a server from an earlier fork with the same label could mix its log with theirs. A
 * fork has no ancestors.
 */
export function forkedMemory(memory: GroupMemory, random: Random, wallMs: number): GroupMemory {
  return { ...memory, groupId: newGroupId({ random, now: 0, wallOffsetMs: wallMs }, 'founded'), ancestors: [] };
}

/**
 * Makes a proposal from the median of the voters' readings, or returns undefined if more readings are needed. Of two
 * middle readings, the later is used, because a group that seems older than it is could win against the real group. A
 * sole voter's proposal is final immediately.
 * @param others the id of each other voter, or undefined where it is not known
 */
function proposalOf({ now, startedAt, identity }: GroupState, own: GroupId, others: readonly (GroupId | undefined)[]) {
  const values = [own, ...others].flatMap((id) => (id !== undefined && isReading(id) ? id.value : [])).toSorted();
  const median = values[values.length >> 1] as string;
  const parseTime = (value: string): number => Number.parseInt(value.slice(1, 12), 16);
  const agreeing = values.filter((value) => Math.abs(parseTime(value) - parseTime(median)) <= agreeingMs);
  // Wait for the readings of all voters, or for a majority that agrees with the median, or for the timeout.
  const isEnough =
    values.length > others.length ||
    agreeing.length >= majority(others.length + 1) ||
    (values.length > 1 && now - startedAt >= clockTimeoutMs);
  if (!isEnough) return undefined;

  // A recovered group's id also names the group that it came from, so that clients recognize it as the successor.
  const mark = identity?.formerStore === undefined ? '' : successorMark(identity.formerStore);
  return { value: `0${median.slice(1)}${mark}`, state: others.length === 0 ? 'final' : own.state } satisfies GroupId;
}

/**
 * A server of the group that a new server should join. Between a group and its descendant, the seeds decide: joining a
 * descendant that they don't lead to would make this server's address stop the ancestor. Otherwise, the strongest wins.
 */
function chosenServer(state: GroupState): KnownPeer | undefined {
  const members = invitedMembers(state);
  const groupOf = ({ facts }: KnownPeer): Partial<GroupFacts> => facts.view ?? {};
  const current = members.filter((peer) => !members.some((other) => isSeededDescendant(state, other, groupOf(peer))));
  const seeded = current.filter(({ address }) => state.surroundings.seeds?.includes(address));
  return strongest(
    state,
    current.filter((peer) => !seeded.some((seed) => descendsFrom(groupOf(peer), groupOf(seed)))),
  );
}

/** The group id that this server should store next. It equals the stored id if there is nothing to do. */
export function nextGroupId(state: GroupState): GroupId | undefined {
  const { groupId: own } = state.memory;
  const phase = phaseOf(state);
  if (phase === 'new') {
    // A new server chooses its group before it is added, so that two groups cannot both add it.
    const offered = chosenServer(state)?.facts.view;
    if (offered === undefined) return own;
    return offered.groupId?.state === 'final' ? offered.groupId : undefined;
  }
  if (phase !== 'member' || own?.state === 'final') return own;
  if (own === undefined) return newGroupId(state, 'assigned');
  // The voters of a fork agree on an id without its learners, so a learner must be ready to accept any final id.
  if (own.state === 'founded' && isLearnerOfFork(state)) return { ...own, state: 'assigned' };
  return agreedId(state, own);
}

/**
 * For a new server: returns the view of the group that it has chosen, as soon as that group has added it.
 *
 * The server must then adopt this group's lineage, even if it already has another. Example: a and b are both recovered,
 * and a contacts the empty server c first. Then b wins and adds c. If c kept a's lineage, it would wait forever.
 */
export function addingGroup(state: GroupState): GroupFacts | undefined {
  const { groupId: own } = state.memory;
  if (phaseOf(state) !== 'new' || own?.state !== 'final') return undefined;
  const chosen = chosenServer(state);
  const view = chosen?.facts.view;
  if (view?.groupId?.value !== own.value || chosen?.verdict?.hasYou !== true) return undefined;
  return view.lineage === undefined || isLineage(view.lineage) ? view : undefined;
}

function isLearnerOfFork({ identity, status }: GroupState): boolean {
  return identity?.lineage !== undefined && status?.configuration.learners.includes(status.id) === true;
}

/** Takes the next step towards a final id (steps 2 to 4 in the overview). Returns `own` if none is possible yet. */
function agreedId(state: GroupState, own: GroupId): GroupId {
  const { identity, status } = state;
  const groupPeers = knownPeers(state).filter(
    ({ facts, verdict }) =>
      facts.view?.phase === 'member' && facts.view.lineage === identity?.lineage && verdict?.hasYou === true,
  );
  // Adopt a peer's final id. A founder does so only if the value is its own: its group cannot finalize an id without
  // it, so any other final id belongs to another group.
  const final = groupPeers
    .map(({ facts }) => facts.view?.groupId)
    .find((id) => id?.state === 'final' && (id.value === own.value || own.state === 'assigned'));
  if (final !== undefined) return final;

  // Step 4: the id is final if all other voters have stored this server's proposal.
  const voters = status === undefined ? [] : allVoters(status.configuration).filter((id) => id !== status.id);
  const proposals = voters.map((id) => groupPeers.find(({ facts }) => facts.id === id)?.facts.view?.groupId);
  if (!isReading(own) && hasServer(state, status?.id) && proposals.every((id) => id?.value === own.value)) {
    return { value: own.value, state: 'final' };
  }

  // Step 3: adopt the smallest proposal. Step 2: if there is none yet, a voter makes one from the readings.
  const smallest = proposals.reduce<GroupId>(
    (best, id) => (id !== undefined && id.state !== 'final' && !isReading(id) && id.value < best.value ? id : best),
    own,
  );
  const isVoter = status !== undefined && allVoters(status.configuration).includes(status.id);
  return (isReading(smallest) && isVoter ? proposalOf(state, own, proposals) : undefined) ?? smallest;
}
