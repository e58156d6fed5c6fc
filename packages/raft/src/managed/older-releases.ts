// What the servers of older releases cannot do. The rules ask for an ability by its name, and only this file knows releases.
import type { MembershipStep } from '../protocol/effects.ts';
import type { Configuration, ServerId } from '../protocol/types.ts';
import type { GroupFacts, PeerAnswer } from './group/facts.ts';
import type { GroupState } from './group/state.ts';

/** What a server does and reports, as far as releases differ. */
interface Abilities {
  /** It reports its view of the group, asks to be added again, and as leader moves votes. Since 0.1.0. */
  readonly reportsView: boolean;
  /** Its view says whom it follows, for how long it has had no leader, and whether it has data. Since 0.2.0. */
  readonly reportsQuorum: boolean;
  /** As leader, it takes the names of nodes in a change, and does not promote pinned learners. Since 0.2.0. */
  readonly pinsLearners: boolean;
}

const preview: Abilities = { reportsView: false, reportsQuorum: false, pinsLearners: false };
const first: Abilities = { ...preview, reportsView: true };
const current: Abilities = { reportsView: true, reportsQuorum: true, pinsLearners: true };

/** The abilities of the server that has sent this view. */
export function abilitiesOf(view: GroupFacts | undefined): Abilities {
  if (view === undefined) return preview;
  return view.commandIndex === undefined || view.leaderlessMs === undefined ? first : current;
}

/**
 * Whether a server closes all requests, as those of the oldest release and of `createRaft` do. So its id is not known.
 */
export function hasMutePeer({ peers }: GroupState): boolean {
  return [...peers.values()].some(({ refusals }) => refusals > 0);
}

/** Whether a response says that the server which has asked is a voter. Up to 0.2.0, it has only the voters' addresses. */
export function countsAsVoter({ isVoter, hasYou, view }: PeerAnswer, address: string): boolean {
  return isVoter ?? (hasYou === true && view?.voters.includes(address) === true);
}

/**
 * Whether a log without the id of its group comes from a release before 0.1.0. It does, unless the other servers show
 * that only the id was lost, or that a later release has founded the group. A server that joins while a founder is down
 * also gets its log before the id.
 */
export function isFromPreview(state: GroupState, isMember: boolean, fellows: readonly GroupFacts[]): boolean {
  const { memory, options } = state;
  if (memory.groupId === undefined) return isMember && options.voters !== undefined;
  if (fellows.some(({ firstLevel }) => firstLevel !== undefined)) return false;
  const settled = memory.groupId.state === 'final' ? [] : fellows.filter(({ groupId }) => groupId?.state === 'final');
  return memory.isFromPreview === true && (settled.length === 0 || settled.some((view) => view.isFromPreview));
}

/** Whether the group comes from a release before 0.1.0, and no leader has pinned the learners that it had there. */
export function hasLearnersOfPreview({ memory, options }: GroupState): boolean {
  return memory.pinned === undefined && memory.isFromPreview === true && options.wasAlwaysAutomatic !== true;
}

/**
 * The steps that store new addresses of servers in the configuration.
 * @deprecated Use `openRaft` with `autopilot`, whose leader does this by itself.
 */
export function movedSteps(
  configuration: Configuration,
  running: readonly { readonly id: ServerId; readonly address: string }[],
): readonly MembershipStep[] {
  if (configuration.outgoing.length > 0) return [];
  const { voters, learners, addresses } = configuration;
  return running
    .filter(({ id, address }) => (voters.includes(id) || learners.includes(id)) && addresses[id] !== address)
    .map(({ id, address }) => ({ type: voters.includes(id) ? 'add-voter' : 'add-learner', id, address }));
}
