// `GroupManager` connects the state machine that manages a server's membership (machine.ts) to the outside world. It
// performs the machine's effects, such as requests to peers, writes of group.json and configuration changes, and
// answers the host's queries from the machine's state. It also executes an operator's configuration changes. Each
// `ManagedServer` has one manager. state.ts introduces the design.
//
// A server uses it in this order:
// 1. With an empty directory, `look` or `mayBeFirstVoter` asks the other nodes whether the group already exists.
// 2. `identify` supplies the server's identity, before the log is opened.
// 3. `notice` polls the running server, which the manager then repeats on a timer. `answer` handles the peers'
//    requests, in which servers exchange descriptions of themselves ("facts", see facts.ts).
// 4. `leave` or `retire` hands the server's vote to another server, and `stop` ends the manager.
//
// Terms:
// - `state.memory` is the content of group.json. It includes the group's id, which is "final" once all voters have
//   stored it, and two lists that record an operator's decisions: the removed servers, and the "pinned" learners, which
//   the leader must not promote by itself.
// - A "lineage" is a tag that a group gets when it is restored, recovered or forked.
// - A server is "isolated" from Raft if its group was replaced, or if its directory is or may be a copy.
// - `options.voters` is undefined if the leader makes no automatic changes, as with `openRaft` without `autopilot`.
import {
  drive,
  GrpError,
  type Cancel,
  type Clock,
  type Driver,
  type Logger,
  type Millis,
  type Random,
} from '@grp/core';
import { storeName, type StoreName, type NodeName, type GroupReports } from '@grp/core/internal';
import type { MembershipStep } from '../../protocol/effects.ts';
import { changeRefused, majorityLost } from '../../errors.ts';
import type { WaitOptions } from '../../server/node.ts';
import type { Raft } from '../../server/api.ts';
import { allServers, allVoters } from '../../protocol/configurations.ts';
import type { RaftStatus } from '../../protocol/machine.ts';
import type { ServerId } from '../../protocol/types.ts';
import { levelMin } from '../level/rules.ts';
import { statusOf } from '../status.ts';
import { conflictOf, type GroupConflict } from './conflict.ts';
import { isCheckingMove, isIsolated } from './copies.ts';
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
import { ManagerMachine, type GroupInput } from './machine.ts';
import { factsOf, runningServers, verdictOn, viewOf } from './own-facts.ts';
import { hasHeardMajority, listsAfter, missingMajority, votersAfter } from './operator-changes.ts';
import { isPinned, listAfter, neverVotes, serversMeant } from './pinned.ts';
import { awaitsOthers, reportsOf } from './reports.ts';
import {
  knownPeers,
  phaseOf,
  type GroupEffect,
  type GroupOptions,
  type GroupState,
  type KnownPeer,
  type ServerIdentity,
  type Surroundings,
} from './state.ts';

/** What a `GroupManager` needs from its host. */
export interface ManagerPorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Returns the Raft server, or undefined while the log is not open. */
  readonly raft: () => Raft | undefined;
  /** Returns what this node knows without asking peers, such as the addresses of the cluster. */
  readonly surroundings: () => Surroundings;
  /** Sends a request to the address `to`. Must reject if there is no valid response within about a second. */
  readonly ask: (to: string, request: PeerQuestion) => Promise<PeerAnswer>;
  /** Stores `memory`, and resolves when it is synced. The manager handles the error DISK_FULL by retrying later. */
  readonly save: (memory: GroupMemory) => Promise<void>;
  /** Called with the address at which a server of the group has been heard. */
  readonly learn: (id: ServerId, address: string) => void;
  /** Closes the empty log, and opens it again as a new server with another id. */
  readonly startOver: () => void;
  /** Called after each poll. There is no event for conflicts, so this is the time to check `conflict()`. */
  readonly onPoll: () => void;
  /** Called if the disk has failed, or on a bug. */
  readonly onFatal: (cause: unknown) => void;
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
 * other servers refuse the stream.
 */
const isolatedGreeting = '=none';
/** The pause before a write to a full disk is repeated. */
const fullDiskRetryMs = 1_000;
/** The timeout of an automatic configuration change. */
const changeTimeoutMs = 5_000;
/** How long an operator's change waits for the running voters to store the new list of pinned learners. */
const spreadMs = 1_000;

function isDiskFull(cause: unknown): boolean {
  return cause instanceof GrpError && cause.code === 'DISK_FULL';
}

/** Manages one server's membership in its Raft group, and reports what it knows about the other servers. */
export class GroupManager {
  readonly #ports: ManagerPorts;
  readonly #group: string;
  readonly #state: GroupState;
  readonly #driver: Driver<GroupInput>;
  /** The pending calls of `#until`. Each function resolves its promise and returns true once its condition holds. */
  readonly #waiting = new Set<() => boolean>();
  /** The end of the queue of writes, which run one at a time. Never rejects. */
  #saves: Promise<void> = Promise.resolve();
  /** Set while a write waits for space on the disk. */
  #cancelRetry: Cancel | undefined;
  /** Whether this server may serve clients. Cached at each poll, because every client request checks it. */
  #mayServe = false;
  #isStopped = false;

  constructor(ports: ManagerPorts, { group, ...options }: GroupOptions & { readonly group: string }) {
    const { clock, random, onFatal } = ports;
    const machine = new ManagerMachine({ ...options, random, now: clock.now(), wallMs: clock.wallMs() });
    this.#ports = ports;
    this.#group = group;
    // A server of `openRaft` without autopilot announces no label, because it may share a group with nodes that have
    // one.
    if (options.voters !== undefined) this.groupId.label = options.label;
    this.#state = machine.state;
    this.#driver = drive({ machine, clock, perform: (effect) => this.#perform(effect), onFatal });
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
    this.#push({ type: 'look' });
  }

  /**
   * For a server with an empty directory that is on a list of first voters: asks the other nodes, and resolves
   * to false if the group already exists. The server must then join as a new server.
   */
  async mayBeFirstVoter(): Promise<boolean> {
    this.look();
    this.notice();
    await this.#until(() => listedBeginning(this.#state) !== undefined);
    return listedBeginning(this.#state) === 'first-voter';
  }

  /**
   * Tells the manager who this server is. Call this before the log is opened.
   * @param stored what was last passed to `ManagerPorts.save`
   */
  async identify(identity: ServerIdentity, origin: Origin, stored: GroupMemory = {}): Promise<void> {
    const founded = { groupId: newGroupId(this.#state, 'founded'), firstLevel: levelMin };
    const memory: GroupMemory = { founded, agreed: { ...founded, isAgreed: true }, new: {}, stored }[origin];
    if (origin !== 'stored') await this.#save(memory);

    // Only a stored directory needs the startup checks. Without automatic changes, it is checked for rival groups only
    // if it has a lineage, and for copies only if it has a group id.
    const hasChecked =
      origin !== 'stored' || (identity.lineage === undefined && this.#state.options.voters === undefined);
    const mayBeCopy = origin === 'stored' && (this.#state.options.voters !== undefined || stored.groupId !== undefined);
    this.#push({ type: 'identified', identity, memory, hasChecked, mayBeCopy });
  }

  /** Resolves when a restored server has finished looking for other restored servers (restored.ts), or has stopped. */
  async awaitRestoredSearch(): Promise<void> {
    const state = this.#state;
    if (state.identity?.lineage === undefined) return;
    await this.#until(() => state.status === undefined || !isChecking(state));
    this.notice();
  }

  /** Polls the server and its surroundings now. Call this when the log has been opened, or its leader has changed. */
  notice(): void {
    if (this.#isStopped) return;
    this.#push({ type: 'observed', status: this.#status(), surroundings: this.#ports.surroundings() });
    this.#mayServe = !this.isChecking && this.conflict() === undefined;
    this.#ports.onPoll();
  }

  /** Responds to the request of another server. */
  answer(request: PeerQuestion): PeerAnswer {
    this.#pushWithStatus({ type: 'asked', request });
    return { ...factsOf(this.#state), ...verdictOn(this.#state, request) };
  }

  /**
   * Asks the group to take away this server's vote. Resolves when that is committed, or turns out to be impossible for
   * now. The server is not promoted again until `stay` is called.
   */
  leave(): Promise<void> {
    this.#observe();
    this.#push({ type: 'leave', isLeaving: true });
    return this.#until(() => hasLeft(this.#state));
  }

  /** Like `leave`, for a server that will not return. The leader removes it as soon as it has stopped. */
  retire(): Promise<void> {
    this.#observe();
    this.#push({ type: 'leave', isLeaving: true, isRetiring: true });
    return this.leave();
  }

  /** Cancels `leave` or `retire`. */
  stay(): void {
    this.#push({ type: 'leave', isLeaving: false, isRetiring: false });
  }

  /** Asks all peers for their facts now, and resolves when each has responded or timed out. */
  survey(): Promise<void> {
    return this.#survey(() => false);
  }

  /** @param isEnough ends the wait early if it returns true. It receives the time at which the survey began. */
  #survey(isEnough: (since: Millis) => boolean): Promise<void> {
    const since = this.#ports.clock.now();
    this.#push({ type: 'survey' });
    // A peer is done if it has been heard since, or a request sent since has ended (`checkedAt`).
    const isDone = (): boolean =>
      [...this.#state.peers.values()].every(({ checkedAt, heardAt }) => heardAt > since || checkedAt >= since);
    return this.#until(() => this.isSuperseded || isEnough(since) || isDone());
  }

  /** What the nodes have said about this group, as input for `judgeGroup`. Call `survey` first for fresh reports. */
  reports(): GroupReports {
    const state = { ...this.#state, status: this.#status(), now: this.#ports.clock.now() };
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
   * Returns the steps with node names replaced by server ids. If a step has an address, the server there is asked for
   * its id. A name is kept if no server of that node is known.
   */
  async #withIds(steps: readonly MembershipStep[]): Promise<readonly MembershipStep[]> {
    const resolved = steps.map(async (step) => {
      const address = 'address' in step ? step.address : undefined;
      const facts = address === undefined ? undefined : await this.#ports.ask(address, {}).catch(() => undefined);
      const isNamedServer =
        typeof facts?.id === 'string' && (facts.node === (step.id as string) || facts.id === step.id);
      const ids = isNamedServer ? [facts.id] : this.serversMeant(step);
      return ids.length === 0 ? [step] : ids.map((id) => ({ ...step, id }));
    });
    return (await Promise.all(resolved)).flat();
  }

  /**
   * Executes an operator's change on the leader. Each step names a server or its node. The leader will not undo the
   * change automatically: it doesn't add the removed servers again, and doesn't promote the added or demoted learners.
   * @throws GrpError as `Raft.change`, except that a change that the group has already made succeeds. Also
   * RAFT_CHANGE_REFUSED if a majority of the new voters is not running.
   */
  async changeByOperator(named: readonly MembershipStep[], wait: WaitOptions): Promise<void> {
    const state = this.#state;
    // Raft allows only one change at a time, so suspend the automatic changes.
    state.operatorChanges++;
    try {
      const isSettled = (): boolean => !state.isChanging && state.status?.configuration.outgoing.length === 0;
      await this.#until(() => state.status?.role !== 'leader' || isSettled());

      const steps = await this.#withIds(named);
      if (steps.some(({ type, id }) => (type === 'promote' || type === 'add-voter') && neverVotes(state, id))) {
        throw changeRefused('never-votes');
      }
      // Removing a server that has already left needs no Raft change. It only goes on the list of removals.
      const needed = (): readonly MembershipStep[] =>
        steps.filter(({ type, id }) => type !== 'remove' || !this.hasDropped(id));
      await this.#requireMajority(needed());

      // Store the lists first, so that a crash right after the commit cannot leave the change without them. If Raft
      // refuses the change, the old list of removals is put back.
      const formerRemovals = state.memory.removals?.ids ?? [];
      await this.#storeLists((status) => listsAfter(state, status, steps));
      try {
        await this.#ports.raft()?.change(needed(), wait);
      } catch (cause) {
        if (!(cause instanceof GrpError) || cause.code !== 'RAFT_CHANGE_REFUSED') throw cause;
        if (cause.context['reason'] === 'no-change') return;
        await this.#storeLists((status) => ({ removals: listAfter(state.memory.removals, formerRemovals, status) }));
        throw cause;
      }
    } finally {
      state.operatorChanges--;
      this.#observe();
    }
  }

  /**
   * Whether this server has seen `id` leave the configuration. An operator can still remove it, to keep it from
   * returning.
   */
  hasDropped(id: ServerId): boolean {
    return this.#state.dropped.includes(id);
  }

  /**
   * Refuses steps after which a majority of the voters would not be running. Asks the servers again first, because one
   * may just have crashed.
   * @throws GrpError RAFT_CHANGE_REFUSED
   */
  async #requireMajority(steps: readonly MembershipStep[]): Promise<void> {
    const state = this.#state;
    const status = this.#status();
    const voters = status?.role === 'leader' ? votersAfter(status, steps) : undefined;
    if (status === undefined || voters === undefined) return;

    await this.#survey((since) => hasHeardMajority(state, voters, since));
    this.#observe();
    const missing = state.status?.role === 'leader' && !this.#isStopped ? missingMajority(state, voters) : [];
    if (missing.some((id) => !status.configuration.voters.includes(id))) throw changeRefused('not-caught-up');
    if (missing.length > 0) throw majorityLost(missing.map((id) => this.nodeOf(id)));
  }

  /**
   * On the leader: stores the lists of removed and pinned servers. Then waits up to `spreadMs` for the running voters
   * to copy the pins, because one of them may be the next leader.
   */
  async #storeLists(listsOf: (status: RaftStatus) => GroupMemory): Promise<void> {
    const state = this.#state;
    // Wait for the write in flight. This is a loop, because another write can begin before this function resumes.
    // If that write is waiting for disk space (`#cancelRetry`), give up instead.
    while (state.isSaving && !this.#isStopped) {
      if (this.#cancelRetry === undefined) await this.#until(() => !state.isSaving || this.#cancelRetry !== undefined);
      else if (this.#status()?.role === 'leader') throw changeRefused('disk-full');
      else return;
    }

    const status = this.#status();
    if (status?.role !== 'leader' || this.#isStopped) return;
    const next = { ...state.memory, ...listsOf(status) };
    if (next.removals === state.memory.removals && next.pinned === state.memory.pinned) return;
    state.isSaving = true;
    await this.#save(next).catch((cause: unknown) => {
      // Report the old memory as saved, which resets `isSaving`.
      this.#push({ type: 'saved', memory: state.memory });
      throw isDiskFull(cause) ? changeRefused('disk-full') : cause;
    });
    this.#push({ type: 'saved', memory: next });

    const lacksPins = (id: ServerId): boolean => {
      const peer = peerOf(state, id);
      const view = peer?.reach === 'answers' ? peer.facts.view : undefined;
      return view !== undefined && (view.pinned?.index ?? 0) < (next.pinned?.index ?? 0);
    };
    const deadline = state.now + spreadMs;
    await this.#until(() => state.now >= deadline || !allVoters(status.configuration).some(lacksPins));
  }

  /** Stops the manager, and resolves when its last write has ended. Pending calls, such as `leave`, resolve too. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#cancelRetry?.();
    this.#driver.stop();
    this.#checkWaiters();
    await this.#saves;
  }

  #perform(effect: GroupEffect): void {
    const { ask, learn, startOver } = this.#ports;
    switch (effect.type) {
      case 'observe':
        return this.notice();
      case 'ask':
        return void ask(effect.to, effect.request)
          .catch(() => 'silent' as const)
          .then((response) => this.#pushWithStatus({ type: 'answered', from: effect.to, response }));
      case 'save':
        return this.#saveWhenSpace(effect.memory);
      case 'change':
        return void this.#change(effect.steps).then(() => this.#pushWithStatus({ type: 'changed' }));
      case 'learn':
        return learn(effect.id, effect.address);
      case 'start-over':
        return startOver();
    }
  }

  async #change(steps: readonly MembershipStep[]): Promise<void> {
    const { raft, logger } = this.#ports;
    const fields = { group: this.#group, what: steps.map(({ type, id }) => `${type} ${id}`).join(', ') };
    try {
      await raft()?.change(steps, { timeoutMs: changeTimeoutMs });
      logger.log('info', 'raft.group-changed', fields);
    } catch (cause) {
      logger.log('debug', 'raft.group-unchanged', { ...fields, problem: cause instanceof Error ? cause.message : '' });
    }
  }

  /**
   * Stores `memory`, and retries while the disk is full, as the log does. Until the write is done, the machine begins
   * no other write and no configuration change.
   */
  #saveWhenSpace(memory: GroupMemory): void {
    const { clock, logger, onFatal } = this.#ports;
    const onSaved = (): void => {
      this.#cancelRetry = undefined;
      this.#pushWithStatus({ type: 'saved', memory });
      // This server's group has been replaced. Poll now, so that the host sees the conflict.
      if (memory.gaveWay !== undefined) this.notice();
    };

    void this.#save(memory).then(onSaved, (cause: unknown) => {
      if (!isDiskFull(cause)) return onFatal(cause);
      if (this.#isStopped) return;
      const hint = 'The disk is full, so group.json is not written. Free some space; the server continues by itself.';
      if (this.#cancelRetry === undefined) logger.log('warn', 'raft.group-unsaved', { group: this.#group, hint });
      this.#cancelRetry = clock.wakeAt(clock.now() + fullDiskRetryMs, () => this.#saveWhenSpace(memory));
      this.#checkWaiters();
    });
  }

  #save(memory: GroupMemory): Promise<void> {
    const saved = this.#saves.then(() => this.#ports.save(memory));
    this.#saves = saved.catch(() => {});
    return saved;
  }

  #status(): RaftStatus | undefined {
    return statusOf(this.#ports.raft);
  }

  /** Passes the current Raft status to the machine. Unlike `notice`, this is not a full poll. */
  #observe(): void {
    this.#push({ type: 'observed', status: this.#status() });
  }

  /** Passes a peer's request or an effect's result to the machine, after refreshing its copy of the Raft status. */
  #pushWithStatus(input: GroupInput): void {
    this.#push({ type: 'glanced', status: this.#status() });
    this.#push(input);
  }

  #push(input: GroupInput): void {
    // The second argument makes the driver accept the input even if its queue is full.
    this.#driver.push(input, true);
    // If a step is running, the driver only queues the input. So check the waiters later, in a microtask.
    if (this.#waiting.size > 0) void Promise.resolve().then(() => this.#checkWaiters());
  }

  #checkWaiters(): void {
    for (const isDone of this.#waiting) if (isDone()) this.#waiting.delete(isDone);
  }

  /**
   * Resolves as soon as `holds` returns true, or the manager stops. The condition is checked again after each input.
   */
  #until(holds: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      const isDone = (): boolean => {
        if (!this.#isStopped && !holds()) return false;
        resolve();
        return true;
      };
      if (!isDone()) this.#waiting.add(isDone);
    });
  }
}
