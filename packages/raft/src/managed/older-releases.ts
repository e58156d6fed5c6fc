// During a rolling upgrade, a group contains servers of older releases. This file works out from a server's responses
// what it can do, so that other code can ask for an ability by name instead of comparing releases.
//
// A "preview" is a release before 0.1.0. A "view" is what a server reports about its group (`GroupFacts`). A "pinned"
// learner is one that the leader must not promote until an operator says so.
import type { MembershipStep } from '../protocol/effects.ts';
import type { Configuration, ServerId } from '../protocol/types.ts';
import type { GroupFacts, PeerAnswer } from './group/facts.ts';
import type { GroupState } from './group/state.ts';

/** The behaviours in which releases differ. */
interface Abilities {
  /** Since 0.1.0: the server reports its view, asks to be added again, and as leader promotes and demotes servers. */
  readonly reportsView: boolean;
  /** Since 0.2.0: its view says which leader it follows, how long it has had none, and whether it has data. */
  readonly reportsQuorum: boolean;
  /** Since 0.2.0: as leader, it accepts node names in a membership change, and does not promote pinned learners. */
  readonly pinsLearners: boolean;
}

const preview: Abilities = { reportsView: false, reportsQuorum: false, pinsLearners: false };
const first: Abilities = { ...preview, reportsView: true };
const current: Abilities = { reportsView: true, reportsQuorum: true, pinsLearners: true };

/** Infers a server's abilities from the fields that its view contains. */
export function abilitiesOf(view: GroupFacts | undefined): Abilities {
  if (view === undefined) return preview;
  return view.commandIndex === undefined || view.leaderlessMs === undefined ? first : current;
}

/**
 * Whether some peer is "mute": it is running, but closes the connection instead of answering requests, so its id is
 * unknown. Servers of the oldest release and those created with `createRaft` do this.
 */
export function hasMutePeer({ peers }: GroupState): boolean {
  return [...peers.values()].some(({ refusals }) => refusals > 0);
}

/**
 * Whether the responding peer regards the asking server, which is at `address`, as a voter. Releases up to 0.2.0 do not
 * send `isVoter`, so their list of the voters' addresses is searched instead.
 */
export function countsAsVoter({ isVoter, hasYou, view }: PeerAnswer, address: string): boolean {
  return isVoter ?? (hasYou === true && view?.voters.includes(address) === true);
}

/**
 * Whether this server's directory was written by a preview release.
 *
 * Previews stored no group id, so a member of an automatically managed group that has a log but no id is first assumed
 * to come from one. But the id may also have been lost, or the server may have joined while a first voter was down and
 * received its log before the id. The assumption is therefore dropped if a peer founded the group with a later release,
 * or if peers have the final id before this server does and none of them comes from a preview.
 * @param fellows the views of the peers that have the same group id
 */
export function isFromPreview(state: GroupState, isMember: boolean, fellows: readonly GroupFacts[]): boolean {
  const { memory, options } = state;
  if (memory.groupId === undefined) return isMember && options.voters !== undefined;
  if (fellows.some(({ firstLevel }) => firstLevel !== undefined)) return false;
  const settled = memory.groupId.state === 'final' ? [] : fellows.filter(({ groupId }) => groupId?.state === 'final');
  return memory.isFromPreview === true && (settled.length === 0 || settled.some((view) => view.isFromPreview));
}

/**
 * Whether all learners must be treated as pinned, because the group comes from a preview and no leader has stored a
 * list of pinned learners yet. This does not apply to a group whose learners the preview promoted automatically.
 */
export function hasLearnersOfPreview({ memory, options }: GroupState): boolean {
  return memory.pinned === undefined && memory.isFromPreview === true && options.wasAlwaysAutomatic !== true;
}

/**
 * Returns the membership steps that update the configuration for running servers whose address has changed.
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
