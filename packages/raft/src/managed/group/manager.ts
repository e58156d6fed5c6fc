// `GroupManager` is a server's interface to the state machine that manages its membership (machine.ts). It turns the
// server's calls into inputs of that machine, which a `GroupRunner` runs, and answers the host's queries from the
// machine's state. Each `ManagedServer` has one manager. state.ts introduces the design and its terms.
//
// A server uses it in this order:
// 1. With an empty directory, `look` or `mayBeFirstVoter` asks the other nodes whether the group already exists.
// 2. `identify` supplies the server's identity, before the log is opened.
// 3. `notice` polls the running server, which the manager then repeats on a timer. `answer` handles the peers'
//    requests, in which servers exchange descriptions of themselves ("facts", see facts.ts).
// 4. `leave` or `retire` hands the server's vote to another server, and `stop` ends the manager.
import { storeName, type StoreName, type NodeName, type GroupReports } from '@grp/core/internal';
import type { MembershipStep } from '../../protocol/effects.ts';
import type { WaitOptions } from '../../server/node.ts';
import { allServers } from '../../protocol/configurations.ts';
import type { ServerId } from '../../protocol/types.ts';
import { levelMin } from '../level/rules.ts';
import { changeByOperator } from './change-by-operator.ts';
import { conflictOf, type GroupConflict } from './conflict.ts';
import { isCheckingMove, isIsolated } from './copies.ts';
import { ancestryOf, awaitedAncestor, isCheckedBy } from './descent.ts';
import { type GroupFacts, type GroupMemory, type PeerAnswer, type PeerFacts, type PeerQuestion } from './facts.ts';
import { addingGroup, newGroupId } from './group-id.ts';
import {
  admits,
  awaitedFounders,
  greetingOf,
  groupKey,
  invitedMembers,
  isChecking,
  isCountedAsVoter,
  listedBeginning,
  nodeOf,
  peerOf,
} from './identity.ts';
import { rivalOf, foreignServersOf } from './rivals.ts';
import { hasLeft } from './leaving.ts';
import { factsOf, runningServers, verdictOn, viewOf } from './own-facts.ts';
import { isPinned, neverVotes, serversMeant } from './pinned.ts';
import { awaitsOthers, reportsOf } from './reports.ts';
import { GroupRunner, type RunnerPorts } from './runner.ts';
import {
  knownPeers,
  phaseOf,
  type GroupOptions,
  type GroupState,
  type KnownPeer,
  type ServerIdentity,
  type Surroundings,
} from './state.ts';

/** What a `GroupManager` needs from its host. */
interface ManagerPorts extends RunnerPorts {
  /** Returns what this node knows without asking peers, such as the addresses of the cluster. */
  readonly surroundings: () => Surroundings;
  /** Called after each poll. There is no event for conflicts, so this is the time to check `conflict()`. */
  readonly onPoll: () => void;
}

/**
 * Where a server's identity comes from.
 * - `founded`: the server is one of the first voters of a group that is being created now.
 * - `agreed`: the same, but all first voters have already agreed to create the group (../founding.ts).
 * - `stored`: the identity was in the directory, or the server cannot know whether the group exists.
 * - `new`: the server waits to be added to an existing group.
 */
export type Origin = 'founded' | 'agreed' | 'stored' | 'new';

/**
 * A "greeting" is the group id that a server sends when a Raft stream opens. This one matches no group, so that the
 * other servers refuse the stream. A server is "isolated" in this way if its group was replaced, or if its directory is
 * or may be a copy.
 */
const isolatedGreeting = '=none';

/** Manages one server's membership in its Raft group, and reports what it knows about the other servers. */
export class GroupManager {
  readonly #ports: ManagerPorts;
  readonly #group: string;
  readonly #state: GroupState;
  readonly #runner: GroupRunner;
  /** Whether this server may serve clients. Cached at each poll, because every client request checks it. */
  #mayServe = false;

  constructor(ports: ManagerPorts, { group, ...options }: GroupOptions & { readonly group: string }) {
    this.#ports = ports;
    this.#group = group;
    // A server of `openRaft` without autopilot announces no label, because it may share a group with nodes that have
    // one.
    if (options.voters !== undefined) this.groupId.label = options.label;
    this.#runner = new GroupRunner(ports, group, options, () => this.notice());
    this.#state = this.#runner.state;
  }

  /** Pass this as the option `groupId` of `createRaft`, so that the server refuses streams from other groups. */
  readonly groupId = {
    greeting: (): string => (isIsolated(this.#state) ? isolatedGreeting : greetingOf(this.#state.memory)),
    admits: (from: ServerId, greeting: string): boolean =>
      !isIsolated(this.#state) && admits(this.#state, from, greeting),
    mayServe: (): boolean => this.#mayServe,
    storeName: (): StoreName => this.storeName,
    label: undefined as string | undefined,
  };

  /** The id of the group; undefined until its voters have agreed on it. */
  get finalId(): string | undefined {
    const { groupId } = this.#state.memory;
    return groupId?.state === 'final' ? groupId.value : undefined;
  }

  /**
   * The name by which clients recognize this group. It is provisional until the group id is final and this server may
   * serve. It is also provisional on a new server, which may still adopt the lineage of its leader.
   */
  get storeName(): StoreName {
    const { memory, identity } = this.#state;
    const id = identity && groupKey({ groupId: memory.groupId, lineage: identity.lineage });
    return storeName(id, this.finalId !== undefined && this.#mayServe && phaseOf(this.#state) !== 'new');
  }

  /** What a backup says about its origin: this group and its ancestors. */
  get ancestry(): readonly string[] {
    return ancestryOf(this.#state);
  }

  /** Whether an operator has removed this server. */
  get isRemoved(): boolean {
    return this.#state.isRemoved;
  }

  /** Whether a restored or recovered group has replaced this server's group. */
  get isSuperseded(): boolean {
    return this.#state.gaveWay !== undefined;
  }

  /**
   * Whether this server must not serve yet, because it is still checking at startup whether other nodes have a rival
   * group, or run a copy of its directory.
   */
  get isChecking(): boolean {
    return isChecking(this.#state) || isCheckingMove(this.#state);
  }

  /** Whether this server wants to give up its vote. */
  get isLeaving(): boolean {
    return this.#state.leavingSince !== undefined;
  }

  /** The servers in this cluster that belong to a different group with the same name. */
  strangers(): readonly PeerFacts[] {
    return foreignServersOf(this.#state).map(({ facts }) => facts);
  }

  /** The nodes of those `strangers` that respond. */
  runningStrangers(): readonly string[] {
    return foreignServersOf(this.#state).flatMap(({ reach, facts }) => (reach === 'answers' ? facts.node : []));
  }

  /**
   * Returns a server of a group that takes precedence over this one. While there is one, this server must not serve.
   */
  rival(): PeerFacts | undefined {
    return foreignServersOf(this.#state).length === 0 ? undefined : rivalOf(this.#state, viewOf(this.#state))?.facts;
  }

  /** Returns why this server must not serve and what to do about it, or undefined if no conflict is known. */
  conflict(): GroupConflict | undefined {
    return conflictOf(this.#state);
  }

  /** The servers of this cluster that belong to a group and respond. */
  invitedMembers(): readonly PeerFacts[] {
    return invitedMembers(this.#state).map(({ facts }) => facts);
  }

  /** The nodes of this cluster that respond, with or without a group. */
  invitedPeers(): readonly PeerFacts[] {
    return knownPeers(this.#state).flatMap(({ isInvited, reach, facts }) =>
      isInvited && reach === 'answers' ? facts : [],
    );
  }

  /** Whether a known peer in this cluster has said that it is a member of some group, even if it is silent now. */
  hasMetServer(): boolean {
    return knownPeers(this.#state).some(({ isInvited, facts }) => isInvited && facts.view?.phase === 'member');
  }

  /** For an empty server: whether the group already has a voter whose id is this node's name. */
  isCountedAsVoter(): boolean {
    return isCountedAsVoter(this.#state);
  }

  /** The listed servers for which the creation of the group waits, or undefined if it does not wait. */
  awaitedFounders(): readonly ServerId[] | undefined {
    return awaitedFounders(this.#state);
  }

  /** For a new server: returns the view of the group that it has chosen, as soon as that group has added it. */
  addingGroup(): GroupFacts | undefined {
    return addingGroup(this.#state);
  }

  /** The latest facts about another server of the group. */
  peer(id: ServerId): KnownPeer | undefined {
    return peerOf(this.#state, id);
  }

  /** The facts of the node at this Raft address, if it responds. */
  factsAt(address: string): PeerFacts | undefined {
    const peer = this.#state.peers.get(address);
    return peer?.reach === 'answers' ? peer.facts : undefined;
  }

  /** The node that currently runs the server `id`. */
  nodeOf(id: ServerId): NodeName {
    return nodeOf(this.#state, id);
  }

  /** The servers of the configuration. */
  servers(): readonly ServerId[] {
    const { status } = this.#state;
    return status === undefined ? [] : allServers(status.configuration);
  }

  /** The servers of the configuration that respond, including this one. */
  running(): readonly ServerId[] {
    return runningServers(this.#state);
  }

  /** Starts to look for the group while the directory is empty. Peers see this server in the phase `looking`. */
  look(): void {
    this.#runner.push({ type: 'look' });
  }

  /**
   * For a server with an empty directory that is on a list of first voters: asks the other nodes, and resolves
   * to false if the group already exists. The server must then join as a new server.
   */
  async mayBeFirstVoter(): Promise<boolean> {
    this.look();
    this.notice();
    await this.#runner.until(() => listedBeginning(this.#state) !== undefined);
    return listedBeginning(this.#state) === 'first-voter';
  }

  /**
   * Tells the manager who this server is. Call this before the log is opened.
   * @param stored what was last passed to `RunnerPorts.save`
   */
  async identify(identity: ServerIdentity, origin: Origin, stored: GroupMemory = {}): Promise<void> {
    const founded = { groupId: newGroupId(this.#state, 'founded'), firstLevel: levelMin };
    const memory: GroupMemory = { founded, agreed: { ...founded, isAgreed: true }, new: {}, stored }[origin];
    if (origin !== 'stored') await this.#runner.save(memory);

    // Only a stored directory needs the startup checks. If the leader makes no automatic changes, the directory is
    // checked for rival groups only if it has a lineage, and for copies only if it has a group id.
    const isAutomatic = this.#state.options.voters !== undefined;
    const mayHaveRival = origin === 'stored' && (isAutomatic || identity.lineage !== undefined);
    const mayBeCopy = origin === 'stored' && (isAutomatic || stored.groupId !== undefined);
    this.#runner.push({ type: 'identified', identity, memory, hasChecked: !mayHaveRival, mayBeCopy });
  }

  /** Resolves when a restored server has finished its checks, has found an ancestor to wait for, or has stopped. */
  async awaitRestoredSearch(): Promise<void> {
    const state = this.#state;
    if (state.identity?.lineage === undefined) return;
    await this.#runner.until(
      () => state.status === undefined || !isChecking(state) || awaitedAncestor(state) !== undefined,
    );
    this.notice();
  }

  /** Polls the server and its surroundings now. Call this when the log has been opened, or its leader has changed. */
  notice(): void {
    if (this.#runner.isStopped) return;
    this.#runner.push({ type: 'observed', status: this.#runner.status(), surroundings: this.#ports.surroundings() });
    this.#mayServe = !this.isChecking && this.conflict() === undefined;
    this.#ports.onPoll();
  }

  /** Whether the sender of a request wants to know if this group is at work (`Verdict.isAtWork`). */
  isCheckedBy({ from }: PeerQuestion): boolean {
    return from !== undefined && isCheckedBy(this.#state, from);
  }

  /** Responds to the request of another server. */
  answer(request: PeerQuestion): PeerAnswer {
    this.#runner.pushWithStatus({ type: 'asked', request });
    return { ...factsOf(this.#state), ...verdictOn(this.#state, request) };
  }

  /**
   * Asks the group to take away this server's vote. Resolves when that is committed, or turns out to be impossible for
   * now. The server is not promoted again until `stay` is called.
   */
  leave(): Promise<void> {
    this.#runner.refreshStatus();
    this.#runner.push({ type: 'leave', isLeaving: true });
    return this.#runner.until(() => hasLeft(this.#state));
  }

  /** Like `leave`, for a server that will not return. The leader removes it as soon as it has stopped. */
  retire(): Promise<void> {
    this.#runner.refreshStatus();
    this.#runner.push({ type: 'leave', isLeaving: true, isRetiring: true });
    return this.leave();
  }

  /** Cancels `leave` or `retire`. */
  stay(): void {
    this.#runner.push({ type: 'leave', isLeaving: false, isRetiring: false });
  }

  /** Asks all peers for their facts now, and resolves when each has responded or timed out. */
  survey(): Promise<void> {
    return this.#runner.survey();
  }

  /** What the nodes have said about this group, as input for `judgeGroup`. Call `survey` first for fresh reports. */
  reports(): GroupReports {
    const state = { ...this.#state, status: this.#runner.status(), now: this.#ports.clock.now() };
    return { name: this.#group, reports: reportsOf(state) };
  }

  /**
   * Whether the group has no data yet, and is waiting for nodes that are running but were not started with this group.
   */
  awaitsOthers(): boolean {
    return awaitsOthers(this.#state);
  }

  /** The learners that are never promoted automatically: an operator has pinned them, or their nodes never vote. */
  permanentLearners(): readonly ServerId[] {
    const state = this.#state;
    return (state.status?.configuration.learners ?? []).filter((id) => isPinned(state, id) || neverVotes(state, id));
  }

  /** Resolves a step's `id`, which may also be a node name, to server ids. Empty if the group knows no such server. */
  serversMeant(step: Pick<MembershipStep, 'type' | 'id'>): readonly ServerId[] {
    return serversMeant(this.#state, step);
  }

  /**
   * Executes an operator's change on the leader. Each step names a server or its node. The leader will not undo the
   * change automatically: it doesn't add the removed servers again, and doesn't promote the added or demoted learners.
   * @throws GrpError as `Raft.change`, except that a change that the group has already made succeeds. Also
   * RAFT_CHANGE_REFUSED if a majority of the new voters is not running.
   */
  changeByOperator(steps: readonly MembershipStep[], wait: WaitOptions): Promise<void> {
    return changeByOperator(this.#runner, steps, wait);
  }

  /** Stops the manager, and resolves when its last write has ended. Pending calls, such as `leave`, resolve too. */
  stop(): Promise<void> {
    return this.#runner.stop();
  }
}
