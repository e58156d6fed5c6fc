// Detects a copied data directory. Two servers with the same id ("twins") could vote twice in one term, so only one of
// them, the "original", may continue. The other stops for good. machine.ts applies these rules.
//
// A server that starts at a new address cannot know whether its directory was moved or copied. So it first asks its old
// address and the other servers, and takes no part in Raft until it has the responses or a timeout expires.
//
// If `options.voters` is undefined, the server belongs to a program that uses `openRaft` without autopilot. Nothing
// keeps the addresses in such a group's log up to date, so the server cannot tell that it has moved, and asks at every
// start.
import { foundingPatienceMs, firstNodeOf } from '@grp/core/internal';
import { allServers, allVoters } from '../../protocol/configurations.ts';
import type { ServerId } from '../../protocol/types.ts';
import type { GroupFacts, PeerFacts } from './facts.ts';
import { isMoved, knownPeers, type GroupState, type KnownPeer } from './state.ts';

/** Whether `view` comes from a server with this server's group id and lineage. The cluster's label is ignored. */
function hasSameGroup({ memory, identity }: GroupState, view: GroupFacts | undefined): view is GroupFacts {
  const hasOpenLog = view?.phase === 'member' || view?.phase === 'new';
  const id = memory.groupId?.value;
  return hasOpenLog && id !== undefined && view.groupId?.value === id && view.lineage === identity?.lineage;
}

/** The peers in this group that respond and have the server id `id`. This server itself is not included. */
export function serversWithId(state: GroupState, id: ServerId): readonly KnownPeer[] {
  return knownPeers(state).filter(
    ({ facts, reach }) => facts.id === id && reach === 'answers' && hasSameGroup(state, facts.view),
  );
}

type Twin = PeerFacts & { readonly view: GroupFacts };

/** The reasons why twin `a` is the original and `b` the copy. The first that holds for only one of them decides. */
const claims: readonly ((a: Twin, b: Twin) => boolean)[] = [
  // `a` is the only voter and has acknowledged commands that `b` lacks, which would otherwise be lost.
  ({ view }, b) => view.voters.length === 1 && view.isMoved !== true && (view.commandIndex ?? 0) > b.view.lastIndex,
  // `a` started first, so `b` has not taken part in Raft yet. Only `openRaft` without autopilot reports `startedAt`.
  (a, b) => (a.view.startedAt ?? 0) < (b.view.startedAt ?? 0),
  // `a` runs on the node on which the server was created.
  ({ id, node }) => firstNodeOf(id ?? '') === (node as string),
  ({ view }) => view.isMoved !== true,
  // An arbitrary tie-breaker, on which both twins agree.
  (a, b) => `${a.peer} ${a.node}` < `${b.peer} ${b.node}`,
];

/**
 * Whether this server is the whole group, in a program without autopilot. Such a program may open a copy of its
 * directory on purpose, for example to read it, so copies are not checked.
 */
function isAloneInProgram({ options, status }: GroupState): boolean {
  return options.voters === undefined && status !== undefined && allServers(status.configuration).length <= 1;
}

/** Returns the twin that must continue instead of this server, if there is one. `own` returns this server's facts. */
export function originalOf(state: GroupState, own: () => PeerFacts): PeerFacts | undefined {
  if (state.status === undefined || isAloneInProgram(state)) return undefined;
  const beats = (a: Twin, b: Twin): boolean => claims.find((has) => has(a, b) !== has(b, a))?.(a, b) === true;
  return serversWithId(state, state.status.id).find(({ facts }) => beats(facts as Twin, own() as Twin))?.facts;
}

/**
 * Whether a response from the address `from` shows that this server's directory was copied from a cluster that still
 * runs under a different label. That is so if this server has moved, and a server of its group still responds at the
 * address that the log has for it.
 */
export function isOriginWithOtherLabel(state: GroupState, from: string, { id, view }: PeerFacts): boolean {
  const { status, options } = state;
  if (!isMoved(state) || !hasSameGroup(state, view) || view.label === options.label) return false;
  return id !== null && status?.configuration.addresses[id] === from;
}

/**
 * Detects a directory that was copied while this server was the only voter, before the group grew or moved to another
 * server. This server then believes that it is still the only voter, while the real group has a different leader.
 * Returns a server of the real group, if one responds.
 */
export function successorOf(state: GroupState): PeerFacts | undefined {
  const { status, options } = state;
  if (status === undefined || options.voters === undefined) return undefined;
  if (allVoters(status.configuration).join(' ') !== status.id) return undefined;
  return knownPeers(state).find(({ reach, facts: { view } }) => {
    if (reach !== 'answers' || !hasSameGroup(state, view) || (view.leader ?? status.id) === status.id) return false;
    // Ignore stale facts from the time when the previous leader was handing the only vote to this server. The group
    // briefly had two voters then.
    if (view.leader === state.followed && view.lastIndex <= status.configurationIndex) return false;
    return view.voters.length > 1 || view.lastIndex > status.lastIndex;
  })?.facts;
}

/** The addresses at which other servers have seen this server's id. */
function reportedTwins(state: GroupState): readonly string[] {
  return knownPeers(state).flatMap(({ reach, verdict }) => (reach === 'answers' ? (verdict?.twinAt ?? []) : []));
}

/**
 * The addresses to ask in the search for the original: those at which peers have seen a twin and, during the check at
 * startup, all addresses in the log.
 */
export function addressesOfOriginal(state: GroupState): readonly string[] {
  const logged = state.hasCheckedMove ? [] : Object.values(state.status?.configuration.addresses ?? {});
  return [...logged, ...reportedTwins(state)].filter((address) => address !== state.options.address);
}

/**
 * Whether a peer is in a position to know of a twin: it has a leader, has this server's id in its configuration, and
 * has responded. The caller must already have checked that no peer reports a twin.
 */
function hasSeenNoTwin({ verdict, facts }: KnownPeer): boolean {
  return verdict?.hasYou === true && facts.view?.leader !== undefined;
}

/** Whether this server must still stay out of Raft, because a copy of its directory may be running elsewhere. */
export function isCheckingMove(state: GroupState): boolean {
  const { hasCheckedMove, status, peers, now, openedAt = now } = state;
  if (hasCheckedMove) return false;
  if (status === undefined) return true;
  const isInProgram = state.options.voters === undefined;
  if (isInProgram ? isAloneInProgram(state) : !isMoved(state)) return false;
  // A twin that a peer reports blocks this server without a timeout, even if this server cannot reach the twin itself.
  if (reportedTwins(state).length > 0) return true;
  if (now - openedAt >= foundingPatienceMs) return false;
  // Without autopilot, a server checks at every start. One peer that has seen no twin is then enough, so that a restart
  // doesn't wait for hosts that are down.
  if (isInProgram && knownPeers(state).some(hasSeenNoTwin)) return false;
  // Wait while a server at the old address is still reading its directory, or some address has not been tried yet.
  const old = peers.get(status.configuration.addresses[status.id] ?? '');
  if (old?.reach === 'answers' && old.facts?.view?.phase === 'starting') return true;
  return addressesOfOriginal(state).some((address) => (peers.get(address)?.checkedAt ?? -Infinity) === -Infinity);
}

/** Whether this server must neither send nor accept Raft messages. */
export function isIsolated(state: GroupState): boolean {
  return state.original !== undefined || state.gaveWay !== undefined || isCheckingMove(state);
}
