// The deterministic state machine that manages one server's membership in its Raft group (ADR 24). It decides which
// group the server belongs to (identity.ts) and, on the leader, which servers belong to the group and which of them
// vote (leader.ts). It does no I/O: `GroupRunner` (runner.ts) feeds it inputs and performs its effects. state.ts
// describes the state and its invariants.
//
// The machine has two sources of information:
// - Polls. Its timer causes the effect `observe`, and the manager responds with the Raft status and the known
//   addresses.
// - Peers. It regularly sends each peer a request with this server's "facts", its description of itself. The response
//   holds the peer's facts and its "verdict", which says what the peer knows about this server (facts.ts).
//
// Each step first records its inputs (`handleInput`). Then `decide` works out what to do from the state alone: ask
// peers, store something, or change the configuration. own-facts.ts builds this server's facts and verdicts.
//
// Terms that the rules use:
// - `state.memory` is what this server has stored about its group: the group's id, which is "final" once all voters
//   have stored it, the servers that an operator has removed, and the learners that an operator has "pinned" to keep
//   them from being promoted.
// - A server's phase is `starting` while it reads its directory, `looking` while it has no server id, `new` while it
//   waits with an empty log to be added, and then `member`.
// - A "contact" is an address from the seeds, the membership or a list of servers. An "invited" peer is one that is
//   accepted as part of this cluster, usually because one side has the other as a contact.
// - A "lineage" is a tag that a group gets when it is restored, recovered or forked.
//
// A server is "isolated" from Raft in two cases. Its group has been replaced by a restored or recovered one
// (`gaveWay`). Or its directory is, or may be, a copy: a "twin" with the same id runs elsewhere, and is the `original`.
import type { Machine, Millis, Random, Wake } from '@grp/core';
import { firstNodeOf } from '@grp/core/internal';
import { allServers } from '../../protocol/configurations.ts';
import type { RaftStatus } from '../../protocol/machine.ts';
import type { ServerId } from '../../protocol/types.ts';
import { isFromPreview } from '../old-data.ts';
import {
  addressesOfOriginal,
  isCheckingMove,
  isIsolated,
  isOriginWithOtherLabel,
  originalOf,
  serversWithId,
} from './copies.ts';
import { mayPass, replacementBy, replacementIn, votersOfAncestors } from './descent.ts';
import {
  removalsMax,
  type GroupMemory,
  type LeaderList,
  type PeerAnswer,
  type PeerFacts,
  type PeerQuestion,
} from './facts.ts';
import { nextGroupId } from './group-id.ts';
import { isChecking, isUnchecked, mayBeInGroup, mustStartOver, peerOf } from './identity.ts';
import { invitationFor, invitesThisServer, mayBeOtherServer } from './invitations.ts';
import { isChangePending, nextSteps, noteAbsences } from './leader.ts';
import { factsOf } from './own-facts.ts';
import { busyMs, duePeers, needsMemory, needsProgress, plansAtPolls, pollPause } from './pace.ts';
import { isAwaited, settledPins } from './pinned.ts';
import {
  hasServer,
  knownPeers,
  phaseOf,
  type GroupEffect,
  type GroupOptions,
  type GroupState,
  type Peer,
  type ServerIdentity,
  type Surroundings,
} from './state.ts';

/** An input of `ManagerMachine`. */
export type GroupInput =
  /** The directory is empty, so look for the group. */
  | { readonly type: 'look' }
  /** This server has an identity, and is about to open its log. `hasChecked` skips the check for rival groups. */
  | {
      readonly type: 'identified';
      readonly identity: ServerIdentity;
      readonly memory: GroupMemory;
      readonly hasChecked: boolean;
      /** The directory has been used before, perhaps at another address, so check for copies (default false). */
      readonly mayBeCopy?: boolean;
    }
  /** The current Raft status. With `surroundings`, the addresses that this node knows, this input is a poll. */
  | { readonly type: 'observed'; readonly status: RaftStatus | undefined; readonly surroundings?: Surroundings }
  /** Updates the status like `observed`, but leaves all decisions to the next input, which follows immediately. */
  | { readonly type: 'glanced'; readonly status: RaftStatus | undefined }
  /** A peer has sent a request. */
  | { readonly type: 'asked'; readonly request: PeerQuestion }
  /** A request has ended. */
  | { readonly type: 'answered'; readonly from: string; readonly response: PeerAnswer | 'silent' }
  /** The effect `save` has finished, and `memory` is on disk. */
  | { readonly type: 'saved'; readonly memory: GroupMemory }
  /** The effect `change` has ended, whether or not it succeeded. */
  | { readonly type: 'changed' }
  /** This server wants to give up its vote, or no longer does. `isRetiring` means that it will not return. */
  | { readonly type: 'leave'; readonly isLeaving: boolean; readonly isRetiring?: boolean }
  /** Ask all peers now. */
  | { readonly type: 'survey' };

/** How long a peer is remembered after the last reason to ask it has gone. */
const keepMs: Millis = 30_000;
/** How many peers are tracked. Further addresses are ignored until others have been forgotten. */
export const peersMax = 1_024;

export interface ManagerMachineOptions extends GroupOptions {
  readonly random: Random;
  readonly now: Millis;
  /** The time of day at `now`. */
  readonly wallMs: number;
}

/** Manages one server's membership in its group. The manager reads `state` directly to answer queries. */
export class ManagerMachine implements Machine<GroupInput, GroupEffect> {
  readonly state: GroupState;
  #pollAt: Millis | undefined;

  constructor({ random, now, wallMs, ...options }: ManagerMachineOptions) {
    this.state = {
      options,
      random,
      startedAt: now,
      wallOffsetMs: wallMs - now,
      now,
      identity: undefined,
      isLooking: false,
      status: undefined,
      surroundings: { contacts: [], members: [] },
      memory: {},
      isSaving: false,
      peers: new Map(),
      dropped: [],
      absentSince: new Map(),
      isChanging: false,
      operatorChanges: 0,
      changeAt: now,
      leavingSince: undefined,
      ledAt: now,
      hasChecked: false,
      openedAt: undefined,
      hasCheckedMove: true,
      original: undefined,
      isRemoved: false,
      gaveWay: undefined,
      effects: [],
    };
  }

  step(inputs: readonly (GroupInput | Wake)[], now: Millis): readonly GroupEffect[] {
    const { state } = this;
    state.now = now;
    for (const input of inputs) handleInput(state, input);
    const hasBegun = state.identity !== undefined || state.isLooking;
    if (hasBegun && !(inputs.length === 1 && inputs[0]?.type === 'glanced')) {
      const isPoll = inputs.some((input) => input.type === 'observed' && input.surroundings !== undefined);
      decide(state, isPoll);
      const pollAt = now + pollPause(state);
      this.#pollAt = isPoll ? pollAt : Math.min(this.#pollAt ?? now, pollAt);
    }
    return state.effects.splice(0);
  }

  nextDeadline(): Millis | undefined {
    return this.#pollAt;
  }
}

function handleInput(state: GroupState, input: GroupInput | Wake): void {
  switch (input.type) {
    case 'wake':
      state.effects.push({ type: 'observe' });
      break;
    case 'look':
      state.isLooking = true;
      break;
    case 'identified':
      state.identity = input.identity;
      // A stored replacement applies only to the lineage that was replaced. After a fork, the directory serves again.
      state.gaveWay = input.memory.gaveWay?.lineage === input.identity.lineage ? input.memory.gaveWay : undefined;
      state.memory = { ...input.memory, gaveWay: state.gaveWay };
      state.hasChecked = input.hasChecked;
      state.hasCheckedMove = input.mayBeCopy !== true;
      state.openedAt = undefined;
      state.isLooking = false;
      state.status = undefined;
      notifyPeers(state, needsMemory);
      break;
    case 'observed':
      observe(state, input.status);
      if (input.surroundings !== undefined) state.surroundings = input.surroundings;
      if (state.surroundings.isLookingUp === true) state.lookingUpAt = state.now;
      break;
    case 'glanced':
      observe(state, input.status);
      break;
    case 'asked':
      onRequest(state, input.request);
      break;
    case 'answered':
      onResponse(state, input.from, input.response);
      break;
    case 'saved':
      // The id has just become final, so the provisional ids last heard from the peers may be stale.
      if (input.memory.groupId?.state === 'final' && state.memory.groupId?.state !== 'final') {
        for (const peer of state.peers.values()) peer.unconfirmedSince = state.now;
      }
      state.memory = input.memory;
      state.isSaving = false;
      notifyPeers(state, needsMemory);
      break;
    case 'changed':
      state.isChanging = false;
      // Pause briefly before the next automatic change.
      state.changeAt = state.now + busyMs / 2;
      break;
    case 'leave':
      state.leavingSince = input.isLeaving ? (state.leavingSince ?? state.now) : undefined;
      state.isRetiring = input.isRetiring ?? state.isRetiring ?? false;
      notifyPeers(state);
      break;
    case 'survey':
      notifyPeers(state);
  }
}

/**
 * Records a new Raft status. `ledAt` is when this server last knew a leader, and `followed` is its last other leader.
 */
function observe(state: GroupState, status: RaftStatus | undefined): void {
  const { status: before } = state;
  state.status = status;
  if (status !== undefined) state.openedAt ??= state.now;
  if (before !== undefined && status !== undefined && before.configuration !== status.configuration) {
    noteDropped(state, before, status);
  }
  if (status?.leader !== undefined) state.ledAt = state.now;
  if (status?.leader !== undefined && status.leader !== status.id) state.followed = status.leader;
  // A leader sends only to members. So if this server has a leader, it was added again, or the report of its removal
  // was stale.
  if (status?.leader !== undefined && hasServer(state, status.id)) state.isRemoved = false;
  if (status?.leader !== before?.leader || status?.isCaughtUp !== before?.isCaughtUp) notifyPeers(state, needsProgress);
}

/** Adds the servers that a configuration change has removed to `state.dropped`. */
function noteDropped(state: GroupState, before: RaftStatus, status: RaftStatus): void {
  const nodes: readonly string[] = allServers(status.configuration).map(firstNodeOf);
  // An operator can add a learner by its node's name, as a placeholder until the server's id is known. Replacing the
  // placeholder with the real id does not drop a server.
  const isPlaceholder = (id: ServerId): boolean => nodes.includes(id) && state.memory.pinned?.ids.includes(id) === true;
  const gone = allServers(before.configuration).filter((id) => !isPlaceholder(id));
  state.dropped = [...new Set([...state.dropped, ...gone])].filter((id) => !hasServer(state, id)).slice(-removalsMax);
}

/**
 * Called when this server's facts have changed. Each peer that `needsIt` is asked as soon as no request to it is in
 * flight.
 */
function notifyPeers(state: GroupState, needsIt: typeof needsProgress = () => true): void {
  for (const peer of state.peers.values()) if (needsIt(state, peer)) peer.hasNews = true;
}

/**
 * Returns the peer at `address`, creating it if necessary, and notes that it is still needed. Returns undefined if
 * there are too many peers, or for this server's own address unless that is listed as a contact.
 */
function trackPeer(state: GroupState, address: string): Peer | undefined {
  const { peers, now } = state;
  if (address === state.options.address && !state.surroundings.contacts.includes(address)) return undefined;
  if (!peers.has(address) && peers.size >= peersMax) return undefined;
  const peer: Peer = peers.get(address) ?? {
    address,
    facts: undefined,
    verdict: undefined,
    heardAt: -Infinity,
    reach: 'unknown',
    isInvited: false,
    wantedAt: now,
    askedAt: -Infinity,
    isAsked: false,
    hasNews: false,
    checkedAt: -Infinity,
  };
  peer.wantedAt = now;
  peers.set(address, peer);
  return peer;
}

/** Whether these facts come from another node of a cluster with the same label. */
function isRelevant({ options }: GroupState, { node, peer, view }: PeerFacts): boolean {
  return (node !== options.name || peer !== options.address) && (view?.label ?? options.label) === options.label;
}

/** Whether a peer still has the same server id, phase and group id as before. */
function hasSameMembership(before: PeerFacts | undefined, { id, view }: PeerFacts): boolean {
  if (before?.id !== id) return false;
  return before.view?.phase === view?.phase && before.view?.groupId?.value === view?.groupId?.value;
}

/** Records a peer's facts, which have arrived in a request or in a response. */
function recordFacts(state: GroupState, peer: Peer, facts: PeerFacts): void {
  const before = peer.facts;
  // A request brings new facts, but no new verdict. Discard the old verdict if it is stale, for example because the
  // peer gave it before it had read its log.
  if (!hasSameMembership(before, facts)) peer.verdict = undefined;
  // An invitation does not pass to another server that takes over the address, unless that address is a contact.
  if (before !== undefined && mayBeOtherServer(before, facts)) {
    peer.isInvited = state.surroundings.contacts.includes(peer.address);
  }
  // A new server is also invited if an operator has added its node by name.
  peer.isInvited ||= isAwaited(state, facts);

  peer.facts = facts;
  peer.heardAt = state.now;
  peer.reach = 'answers';
  state.gaveWay ??= replacementIn(state, facts);

  const { id } = facts;
  // The server may have moved here. Ask its old address immediately, to find out whether it still runs there.
  if (id !== null && before?.id !== id) for (const twin of serversWithId(state, id)) twin.hasNews ||= twin !== peer;
  if (id !== null && hasServer(state, id) && peerOf(state, id) === peer) {
    state.effects.push({ type: 'learn', id, address: facts.peer });
  }
}

function onRequest(state: GroupState, request: PeerQuestion): void {
  const { from } = request;
  const peer = from !== undefined && isRelevant(state, from) ? trackPeer(state, from.peer) : undefined;
  if (from === undefined || peer === undefined) return;
  recordFacts(state, peer, from);
  peer.isInvited ||= invitesThisServer(state, request);
}

/** Records how a request has ended. `checkedAt` is when the last completed request was sent. */
function onResponse(state: GroupState, from: string, response: PeerAnswer | 'silent'): void {
  const peer = state.peers.get(from);
  if (peer === undefined) return;
  peer.isAsked = false;
  peer.checkedAt = peer.askedAt;
  peer.tookMs = state.now - peer.askedAt;
  if (response === 'silent') {
    peer.reach = 'silent';
    return;
  }

  // Discard facts from another cluster or from this node itself. But if the other cluster runs this very group at an
  // address in our log, this directory was copied from there.
  if (!isRelevant(state, response)) {
    peer.reach = 'answers';
    peer.facts = undefined;
    if (isOriginWithOtherLabel(state, from, response)) state.original ??= { node: response.node, hasOtherLabel: true };
    return;
  }

  recordFacts(state, peer, response);
  peer.verdict = response;
  // A response to a request that was sent after our group id became final shows the peer's current id.
  if (peer.askedAt >= (peer.unconfirmedSince ?? Infinity)) peer.unconfirmedSince = undefined;
  if (phaseOf(state) === 'member') heedVerdict(state, peer, response);
}

/** Acts on a peer's report that this server's group was replaced, or that this server was removed from it. */
function heedVerdict(state: GroupState, peer: Peer, response: PeerAnswer): void {
  // A server with an empty log can start over under a new id. It has nothing to lose, so it joins the new group instead
  // of stopping.
  if (!mustStartOver(state)) state.gaveWay ??= replacementBy(state, peer, response);
  // Believe a report of removal only from a server of this group that is invited or in the configuration.
  const isOwnGroup =
    response.id !== null && peerOf(state, response.id) === peer && (peer.isInvited || hasServer(state, response.id));
  state.isRemoved ||= response.hasRemovedYou && isOwnGroup;
}

/** Emits the effects that the current state calls for. */
function decide(state: GroupState, isPoll: boolean): void {
  const { status, effects } = state;
  // Remember that the startup check for rival groups has ended, so that it does not resume later.
  if (status !== undefined && !isChecking(state)) state.hasChecked = true;
  if (isPoll) findPeers(state);
  searchForOriginal(state);
  if (state.gaveWay !== undefined) return rememberGivingWay(state);
  askPeers(state);

  // The rest changes what is stored or configured. It needs an open log and no write in flight, and a copy skips it.
  if (status === undefined || state.isSaving || state.original !== undefined) return;
  if (mustStartOver(state)) {
    state.status = undefined;
    effects.push({ type: 'start-over' });
    return;
  }
  updateMemory(state);

  // Only the leader times the absence of servers and plans changes. In a large, stable group it plans only at polls.
  if (status.role !== 'leader' || isIsolated(state) || isUnchecked(state)) return state.absentSince.clear();
  if (isPoll || !plansAtPolls(state)) planChange(state, status);
}

/**
 * On the leader: begins the next configuration change, unless a change or a write is in flight. If the list of pinned
 * learners is out of date, it is stored first.
 */
function planChange(state: GroupState, status: RaftStatus): void {
  noteAbsences(state, status);
  if (state.isSaving || state.isChanging || state.operatorChanges > 0 || state.now < state.changeAt) return;
  const pinned = status.isCaughtUp && !isChangePending(status) ? settledPins(state, status) : state.memory.pinned;
  if (pinned !== state.memory.pinned) return save(state, { ...state.memory, pinned });
  const steps = nextSteps(state, status);
  if (steps.length === 0) return;
  state.isChanging = true;
  state.effects.push({ type: 'change', steps });
}

/** Stores that this server's group was replaced, so that the server stays stopped after a restart. */
function rememberGivingWay(state: GroupState): void {
  const { memory, gaveWay, isSaving } = state;
  if (memory.gaveWay === undefined && !isSaving) save(state, { ...memory, gaveWay });
}

/** Checks whether this server's directory is a copy of one that runs elsewhere. See copies.ts. */
function searchForOriginal(state: GroupState): void {
  if (state.original !== undefined) return;
  for (const address of addressesOfOriginal(state)) trackPeer(state, address);
  const original = originalOf(state, () => factsOf(state));
  if (original === undefined) {
    state.hasCheckedMove = !isCheckingMove(state);
    return;
  }
  state.original = { node: original.node, hasOtherLabel: false };
  notifyPeers(state);
}

/** Tracks the addresses that are worth asking, and forgets the others after `keepMs`. */
function findPeers(state: GroupState): void {
  const { surroundings, peers, now, status } = state;
  for (const address of [...surroundings.members, ...votersOfAncestors(state)]) trackPeer(state, address);
  for (const address of surroundings.contacts) {
    const peer = trackPeer(state, address);
    if (peer !== undefined) peer.isInvited = true;
  }
  if (status?.leader === undefined) followReferrals(state);
  for (const { address, wantedAt, facts, reach } of peers.values()) {
    const isRunningMember = typeof facts?.id === 'string' && hasServer(state, facts.id) && reach === 'answers';
    if (now - wantedAt > keepMs && !isRunningMember) peers.delete(address);
  }
}

/**
 * A contact, such as a seed, need not be the leader. So a server without a leader also asks the voters that its
 * contacts name.
 *
 * Such an address is treated as part of this cluster ("invited") only if a server of that contact's group responds
 * there. Example: a voter has moved, and the log still has its old address. An empty server of another cluster starts
 * at that address, and must not join this group.
 */
function followReferrals(state: GroupState): void {
  const contacts = knownPeers(state).filter(({ address }) => state.surroundings.contacts.includes(address));
  for (const view of contacts.flatMap(({ facts }) => facts.view ?? [])) {
    for (const address of view.voters) {
      const peer = trackPeer(state, address);
      if (peer?.facts !== undefined && mayBeInGroup(peer.facts, view)) peer.isInvited = true;
    }
  }
}

function askPeers(state: GroupState): void {
  const { now, status, identity, options } = state;
  const due = duePeers(state);
  if (due.length === 0) return;
  const from = factsOf(state);
  const id = identity?.id ?? options.name;
  const configurationIndex = status?.configurationIndex ?? 0;
  for (const peer of due) {
    peer.isAsked = true;
    peer.hasNews = false;
    peer.askedAt = now;
    const request = { id, configurationIndex, from, ...invitationFor(state, peer) };
    state.effects.push({ type: 'ask', to: peer.address, request });
  }
}

/**
 * Stores `memory` if it needs to change: because the group id has advanced, a peer has a newer version of one of the
 * leader's lists, or the group's ancestors can be stored.
 */
function updateMemory(state: GroupState): void {
  const { memory } = state;
  const groupId = nextGroupId(state);
  const views = knownPeers(state).flatMap(({ facts: { view } }) =>
    groupId !== undefined && view?.groupId?.value === groupId.value ? view : [],
  );
  // A new server that switches to another group forgets what it had copied from the first.
  const own: GroupMemory = phaseOf(state) === 'new' && groupId?.value !== memory.groupId?.value ? {} : memory;
  const newest = (name: 'removals' | 'pinned'): LeaderList | undefined =>
    views.reduce((best, { [name]: list }) => ((list?.index ?? -1) > (best?.index ?? -1) ? list : best), own[name]);
  const [removals, pinned] = [newest('removals'), newest('pinned')];

  const isSame = groupId?.value === memory.groupId?.value && groupId?.state === memory.groupId?.state;
  const ancestors = mayPass(state)
    ? state.identity?.ancestors
    : (own.ancestors ?? views.find((view) => view.isUnchecked !== true && view.ancestors)?.ancestors);
  const replaced = own.replaced ?? views.find((view) => view.replaced)?.replaced;
  const lists = { removals, pinned, ancestors, replaced };
  if (isSame && Object.entries(lists).every(([name, list]) => list === memory[name as keyof typeof lists])) return;
  const fromPreview = isFromPreview(state, phaseOf(state) === 'member', views) || undefined;
  save(state, { ...own, groupId, ...lists, isFromPreview: fromPreview });
}

function save(state: GroupState, memory: GroupMemory): void {
  state.isSaving = true;
  state.effects.push({ type: 'save', memory });
}
