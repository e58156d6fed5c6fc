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
import { storeName, type StoreName } from '@grp/core/internal';
import { judgeGroup, type NodeName, type GroupReports } from '@grp/core/judgement';
import type { MembershipStep } from '../../protocol/effects.ts';
import { changeRefused, majorityLost } from '../../errors.ts';
import type { WaitOptions } from '../../server/node.ts';
import type { Raft } from '../../server/api.ts';
import { isFromMuteServer, wasConnected } from '../../network/peer-requests.ts';
import { allServers, allVoters } from '../../protocol/configurations.ts';
import type { RaftStatus } from '../../protocol/machine.ts';
import type { ServerId } from '../../protocol/types.ts';
import { firstLevel, levelReadBy, type LevelFacts } from '../level/rules.ts';
import { abilitiesOf } from '../older-releases.ts';
import { statusOf } from '../status.ts';
import { conflictOf, type GroupConflict } from './conflict.ts';
import { isCheckingMove, isIsolated } from './copies.ts';
import { type GroupFacts, type GroupMemory, type PeerAnswer, type PeerFacts, type PeerQuestion } from './facts.ts';
import {
  addingGroup,
  admits,
  greetingOf,
  groupKey,
  invitedMembers,
  isChecking,
  isCountedAsVoter,
  listedBeginning,
  newGroupId,
  nodeOf,
  peerOf,
  rivalOf,
  foreignServersOf,
} from './identity.ts';
import { factsOf, ManagerMachine, hasLeft, runningServers, verdictOn, viewOf, type GroupInput } from './machine.ts';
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

/** Why a server must keep running. */
export interface Obstacle {
  /** A sentence for operators, with what to do. */
  readonly reason: string;
  /** After about this time, the obstacle ends by itself. Absent: it needs an operator, or the time is not known. */
  readonly waitMs?: number;
}

/** What a `GroupManager` needs from its host. */
export interface ManagerPorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Undefined: the log is not open. */
  readonly raft: () => Raft | undefined;
  readonly surroundings: () => Surroundings;
  /** Rejects if there is no valid response within about a second. */
  readonly ask: (to: string, request: PeerQuestion) => Promise<PeerAnswer>;
  /** Resolves when the data is synced. After the error DISK_FULL, it is called again. */
  readonly save: (memory: GroupMemory) => Promise<void>;
  /** A server of the group has responded at this address. */
  readonly learn: (id: ServerId, address: string) => void;
  /** Closes the empty log, and opens it again as a new server with another id. */
  readonly startOver: () => void;
  /** Called after each poll; conflicts emit no event. */
  readonly onPoll: () => void;
  /** The disk has failed, or there is a bug. */
  readonly onFatal: (cause: unknown) => void;
}

/**
 * Where a server's identity comes from. `founded`: it is a first voter of a group that begins now. `stored`: it was in
 * the directory, or the server cannot know whether the group exists. `new`: it waits to be added.
 */
export type Origin = 'founded' | 'stored' | 'new';

/** A greeting that matches no group, so that the other servers refuse the stream. */
const isolatedGreeting = '=none';
/** The pause before a write to a full disk is repeated. */
const fullDiskRetryMs = 1_000;
const changeTimeoutMs = 5_000;
/** An operator's change waits this long for the running voters to store its lists. */
const spreadMs = 1_000;

function isDiskFull(cause: unknown): boolean {
  return cause instanceof GrpError && cause.code === 'DISK_FULL';
}

/** Runs a `ManagerMachine` for one server, and responds to requests about its findings. */
export class GroupManager {
  readonly #ports: ManagerPorts;
  readonly #group: string;
  readonly #state: GroupState;
  readonly #driver: Driver<GroupInput>;
  /** Each returns true when its condition holds; it is then removed. */
  readonly #waiting = new Set<() => boolean>();
  #saves: Promise<void> = Promise.resolve();
  /** Set while a write waits for space on the disk. */
  #cancelRetry: Cancel | undefined;
  /** Cached at each poll, because every request of a client checks it. */
  #mayServe = false;
  #isStopped = false;

  constructor(ports: ManagerPorts, { group, ...options }: GroupOptions & { readonly group: string }) {
    const { clock, random, onFatal } = ports;
    const machine = new ManagerMachine({ ...options, random, now: clock.now(), wallMs: clock.wallMs() });
    this.#ports = ports;
    this.#group = group;
    // A server of `openRaft` without autopilot has no label, and may belong to a group of nodes that have one.
    if (options.voters !== undefined) this.groupId.label = options.label;
    this.#state = machine.state;
    this.#driver = drive({ machine, clock, perform: (effect) => this.#perform(effect), onFatal });
  }

  /** The option `groupId` of `createRaft`. */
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

  /** What this server says to clients about its group. A new server may still take the lineage of its leader. */
  get storeName(): StoreName {
    const { memory, identity } = this.#state;
    const id = identity && groupKey({ groupId: memory.groupId, lineage: identity.lineage });
    return storeName(id, this.finalId !== undefined && this.#mayServe && phaseOf(this.#state) !== 'new');
  }

  /** Whether an operator has removed this server. */
  get isRemoved(): boolean {
    return this.#state.isRemoved;
  }

  /** Whether an operator has replaced this server's group by a new one. */
  get isSuperseded(): boolean {
    return this.#state.gaveWay !== undefined;
  }

  /** Whether this server must not serve yet, because other nodes may have another group, or its own directory. */
  get isChecking(): boolean {
    return isChecking(this.#state) || isCheckingMove(this.#state);
  }

  /** Whether this server wants to give up its vote. */
  get isLeaving(): boolean {
    return this.#state.leavingSince !== undefined;
  }

  /** The servers of other groups with this name in the same cluster. */
  strangers(): readonly PeerFacts[] {
    return foreignServersOf(this.#state).map(({ facts }) => facts);
  }

  /** The nodes of those `strangers` that respond. */
  runningStrangers(): readonly string[] {
    return foreignServersOf(this.#state).flatMap(({ reach, facts }) => (reach === 'answers' ? facts.node : []));
  }

  /** A server of the other group that fences this one. Then this server must not serve. */
  rival(): PeerFacts | undefined {
    return foreignServersOf(this.#state).length === 0 ? undefined : rivalOf(this.#state, viewOf(this.#state))?.facts;
  }

  /** Why this server must not serve, with what to do; undefined: nothing is known against it. */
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

  /** Whether a server of this cluster that belongs to a group has responded. Older releases do not say which. */
  hasMetServer(): boolean {
    return knownPeers(this.#state).some(
      ({ isInvited, facts }) =>
        isInvited && (facts.view === undefined ? facts.id !== null && !facts.wantsIn : facts.view.phase === 'member'),
    );
  }

  /** For an empty server: whether the group has a voter with the name of its node as the id. */
  isCountedAsVoter(): boolean {
    return isCountedAsVoter(this.#state);
  }

  /** For a new server: the group that it has chosen, once that group has added it. */
  addingGroup(): GroupFacts | undefined {
    return addingGroup(this.#state);
  }

  /** The latest facts about another server of the group. */
  peer(id: ServerId): KnownPeer | undefined {
    return peerOf(this.#state, id);
  }

  /** The node that runs a server now. */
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

  /** Asks the other nodes while the directory is empty, and tells them so. */
  look(): void {
    this.#push({ type: 'look', listedCount: undefined });
  }

  /** For an empty directory: whether a server that a list of `count` first voters names may be one of them. */
  async mayBeFirstVoter(count: number): Promise<boolean> {
    this.#push({ type: 'look', listedCount: count });
    this.notice();
    await this.#until(() => listedBeginning(this.#state) !== undefined);
    return listedBeginning(this.#state) === 'first-voter';
  }

  /**
   * Call this before the log is opened.
   * @param stored what `save` has stored last
   * @param levelMax the held format level. A founder stores it, so that the end of the hold raises nothing.
   */
  async identify(
    identity: ServerIdentity,
    origin: Origin,
    stored: GroupMemory = {},
    levelMax = Infinity,
  ): Promise<void> {
    const found: GroupMemory = {
      founded: { groupId: newGroupId(this.#state, 'founded'), firstLevel },
      new: {},
      stored,
    }[origin];
    const memory = (found.firstLevel ?? 1) > levelMax ? { ...found, firstLevel: levelMax } : found;
    if (origin !== 'stored' || memory !== found) await this.#save(memory);
    const hasChecked =
      origin !== 'stored' || (identity.lineage === undefined && this.#state.options.voters === undefined);
    const mayBeCopy = origin === 'stored' && (this.#state.options.voters !== undefined || stored.groupId !== undefined);
    this.#push({ type: 'identified', identity, memory, hasChecked, mayBeCopy });
  }

  /**
   * The format level at which the group begins; 1: that of older releases, or it is not known yet. Each founder must have
   * offered a level, because one that was never seen may have an older release. The lowest offer counts: 5 beside a founder
   * of 0.4.0. Servers that were added while a founder was missing must accept that level, too.
   * @param founders empty: this server has restored the group alone, or is no founder
   */
  firstLevel(founders: readonly ServerId[]): number {
    const { status, memory } = this.#state;
    if (status?.leader === undefined || memory.firstLevel === undefined) return 1;
    if (founders.length > 0 && !founders.includes(status.id)) return 1;

    const offers = founders.filter((id) => id !== status.id).map((id) => this.peer(id)?.facts.view?.firstLevel ?? 1);
    const level = Math.min(memory.firstLevel, ...offers);
    const added = this.servers().filter((id) => id !== status.id && !founders.includes(id));
    return added.every((id) => levelReadBy((this.peer(id)?.verdict ?? {}) as LevelFacts) >= level) ? level : 1;
  }

  /** The lowest format level that a founder is known to offer; 1 without an offer. */
  offeredLevel(founders: readonly ServerId[]): number {
    const { memory, identity } = this.#state;
    const servers = this.servers();
    const offers = [...servers, ...founders].flatMap((id) => {
      const facts = id === identity?.id ? { view: memory } : this.peer(id)?.facts;
      // The offer of a removed founder is no longer known, and may have been the lowest.
      const hasNoOffer = founders.includes(id) && (facts !== undefined || !servers.includes(id));
      return facts?.view?.firstLevel ?? (hasNoOffer ? 1 : []);
    });
    return offers.length === 0 ? 1 : Math.min(...offers);
  }

  /** Resolves when a restored server has ended its search for others of its kind, or has stopped. */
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
    this.#report({ type: 'asked', request });
    return { ...factsOf(this.#state), ...verdictOn(this.#state, request) };
  }

  /**
   * Asks the group to take this server's vote. Resolves when that is committed, or cannot be done now. The server does
   * not get a vote again until `stay` is called.
   */
  leave(): Promise<void> {
    this.#observe();
    this.#push({ type: 'leave', isLeaving: true });
    return this.#until(() => hasLeft(this.#state));
  }

  /** As `leave`, for a server that does not return. When it has stopped, the leader removes it at once. */
  retire(): Promise<void> {
    this.#observe();
    this.#push({ type: 'leave', isLeaving: true, isRetiring: true });
    return this.leave();
  }

  /** Takes back `leave` and `retire`. */
  stay(): void {
    this.#push({ type: 'leave', isLeaving: false, isRetiring: false });
  }

  /** Polls all peers, and resolves when each has responded or timed out. */
  survey(): Promise<void> {
    return this.#survey(() => false);
  }

  /** @param isEnough ends the wait early */
  #survey(isEnough: (since: Millis) => boolean): Promise<void> {
    const since = this.#ports.clock.now();
    this.#push({ type: 'survey' });
    const isDone = (): boolean =>
      [...this.#state.peers.values()].every(
        ({ checkedAt, refusals, heardAt }) => refusals > 0 || heardAt > since || checkedAt >= since,
      );
    return this.#until(() => this.isSuperseded || isEnough(since) || isDone());
  }

  /** What the nodes have said about this group, for `judgeGroup`. After `survey`, nothing in it is old. */
  reports(): GroupReports {
    const state = { ...this.#state, status: this.#status(), now: this.#ports.clock.now() };
    return { name: this.#group, reports: reportsOf(state) };
  }

  /** Whether the group has no data yet, and waits for nodes that run without its role. */
  awaitsOthers(): boolean {
    return awaitsOthers(this.#state);
  }

  /** @deprecated Use `reports`, which also has what is not known. */
  obstacleToStop(id: ServerId): Obstacle | undefined {
    const found = judgeGroup(this.reports()).obstacleTo(this.nodeOf(id));
    return found && { reason: found.reason, ...(found.waitMs !== null && { waitMs: found.waitMs }) };
  }

  /** The learners that get no vote by themselves: they are pinned, or their nodes never vote. */
  permanentLearners(): readonly ServerId[] {
    const state = this.#state;
    return (state.status?.configuration.learners ?? []).filter((id) => isPinned(state, id) || neverVotes(state, id));
  }

  /** The servers that a step means by an id or by the name of a node; none: the group knows no such server. */
  serversMeant(step: Pick<MembershipStep, 'type' | 'id'>): readonly ServerId[] {
    return serversMeant(this.#state, step);
  }

  /** The same steps, with ids instead of the names of nodes. A name stays if no server of its node is known. */
  async withIds(steps: readonly MembershipStep[]): Promise<readonly MembershipStep[]> {
    const found = steps.map(async (step) => {
      const address = 'address' in step ? step.address : undefined;
      const there = address === undefined ? undefined : await this.#ports.ask(address, {}).catch(() => undefined);
      const isThere = typeof there?.id === 'string' && (there.node === (step.id as string) || there.id === step.id);
      const ids = isThere ? [there.id] : this.serversMeant(step);
      return ids.length === 0 ? [step] : ids.map((id) => ({ ...step, id }));
    });
    return (await Promise.all(found)).flat();
  }

  /**
   * Executes an operator's change on the leader. A step names a server or its node. The servers that it removes are
   * not added again by themselves, and the learners that it adds or demotes are pinned.
   * @throws as `change` of `Raft`, but a change that the group has already made by itself succeeds. RAFT_CHANGE_REFUSED also
   * if no majority of the new voters runs
   */
  async changeByOperator(named: readonly MembershipStep[], wait: WaitOptions): Promise<void> {
    const state = this.#state;
    // Only one change can be under way, so the manager's own ones pause.
    state.operatorChanges++;
    try {
      const isSettled = (): boolean => !state.isChanging && state.status?.configuration.outgoing.length === 0;
      await this.#until(() => state.status?.role !== 'leader' || isSettled());
      const steps = await this.withIds(named);
      if (steps.some(({ type, id }) => (type === 'promote' || type === 'add-voter') && neverVotes(state, id))) {
        throw changeRefused('never-votes');
      }
      const needed = (): readonly MembershipStep[] =>
        steps.filter(({ type, id }) => type !== 'remove' || !this.hasDropped(id));
      await this.#requireMajority(needed());
      const before = state.memory.removals?.ids ?? [];
      await this.#storeLists((status) => listsAfter(state, status, steps));
      try {
        await this.#ports.raft()?.change(needed(), wait);
      } catch (cause) {
        if (!(cause instanceof GrpError) || cause.code !== 'RAFT_CHANGE_REFUSED') throw cause;
        if (cause.context['reason'] === 'no-change') return;
        await this.#storeLists((status) => ({ removals: listAfter(state.memory.removals, before, status) }));
        throw cause;
      }
    } finally {
      state.operatorChanges--;
      this.#observe();
    }
  }

  /** Whether this server has seen the other one leave the configuration. An operator may still want to remove it. */
  hasDropped(id: ServerId): boolean {
    return this.#state.dropped.includes(id);
  }

  /** Asks the servers anew, because one may just have crashed. @throws GrpError RAFT_CHANGE_REFUSED */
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

  /** Stores lists on the leader, and waits for the voters that may lead next. */
  async #storeLists(listsOf: (status: RaftStatus) => GroupMemory): Promise<void> {
    const state = this.#state;
    // Another change may begin to write between the end of the wait and this function's next step.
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
      this.#push({ type: 'saved', memory: state.memory });
      throw isDiskFull(cause) ? changeRefused('disk-full') : cause;
    });
    this.#push({ type: 'saved', memory: next });
    const lacksPins = (id: ServerId): boolean => {
      const peer = peerOf(state, id);
      const view = peer?.reach === 'answers' ? peer.facts.view : undefined;
      return abilitiesOf(view).pinsLearners && (view?.pinned?.index ?? 0) < (next.pinned?.index ?? 0);
    };
    const deadline = state.now + spreadMs;
    await this.#until(() => state.now >= deadline || !allVoters(status.configuration).some(lacksPins));
  }

  /** Resolves when nothing is written any more. Those who wait for the manager continue. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#cancelRetry?.();
    this.#driver.stop();
    this.#wake();
    await this.#saves;
  }

  /** An empty server sends no messages of raft before it is added, so its node's announcement shows that it runs. */
  #failureOf(to: string, cause: unknown): 'refused' | 'silent' {
    if (isFromMuteServer(cause)) return 'refused';
    const isAnnounced = this.#state.surroundings.announced.some(({ address }) => address === to);
    return isAnnounced && wasConnected(cause) ? 'refused' : 'silent';
  }

  #perform(effect: GroupEffect): void {
    const { ask, learn, startOver } = this.#ports;
    switch (effect.type) {
      case 'observe':
        return this.notice();
      case 'ask':
        return void ask(effect.to, effect.request)
          .catch((cause: unknown) => this.#failureOf(effect.to, cause))
          .then((response) => this.#report({ type: 'answered', from: effect.to, response }));
      case 'save':
        return this.#saveWhenSpace(effect.memory);
      case 'change':
        return void this.#change(effect.steps).then(() => this.#report({ type: 'changed' }));
      case 'learn':
        return learn(effect.id, effect.address);
      case 'start-over':
        return startOver();
    }
  }

  async #change(steps: readonly MembershipStep[]): Promise<void> {
    const { raft, logger } = this.#ports;
    const news = { group: this.#group, what: steps.map(({ type, id }) => `${type} ${id}`).join(', ') };
    try {
      await raft()?.change(steps, { timeoutMs: changeTimeoutMs });
      logger.log('info', 'raft.group-changed', news);
    } catch (cause) {
      logger.log('debug', 'raft.group-unchanged', { ...news, problem: cause instanceof Error ? cause.message : '' });
    }
  }

  /** As the log does, this waits while the disk is full. The machine decides nothing until the write is done. */
  #saveWhenSpace(memory: GroupMemory): void {
    const { clock, logger, onFatal } = this.#ports;
    const onSaved = (): void => {
      this.#cancelRetry = undefined;
      this.#report({ type: 'saved', memory });
      if (memory.gaveWay !== undefined) this.notice();
    };

    void this.#save(memory).then(onSaved, (cause: unknown) => {
      if (!isDiskFull(cause)) return onFatal(cause);
      if (this.#isStopped) return;
      const hint = 'The disk is full, so group.json is not written. Free some space; the server continues by itself.';
      if (this.#cancelRetry === undefined) logger.log('warn', 'raft.group-unsaved', { group: this.#group, hint });
      this.#cancelRetry = clock.wakeAt(clock.now() + fullDiskRetryMs, () => this.#saveWhenSpace(memory));
      this.#wake();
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

  #observe(): void {
    this.#push({ type: 'observed', status: this.#status() });
  }

  /** Passes on a request, or the result of an effect. The server's status may have changed meanwhile. */
  #report(input: GroupInput): void {
    this.#push({ type: 'glanced', status: this.#status() });
    this.#push(input);
  }

  #push(input: GroupInput): void {
    this.#driver.push(input, true);
    // During a step, the driver queues the input. It is handled by the next microtask, so the waiters are checked then.
    if (this.#waiting.size > 0) void Promise.resolve().then(() => this.#wake());
  }

  #wake(): void {
    for (const isDone of this.#waiting) if (isDone()) this.#waiting.delete(isDone);
  }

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
