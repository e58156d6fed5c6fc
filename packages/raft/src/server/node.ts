import {
  causeText,
  Events,
  systemClock,
  systemRandom,
  type Cancel,
  type GrpError,
  type IterateOptions,
  type Millis,
} from '@grp/core';
import { withResolvers } from '@grp/core/compat';
import {
  callbackError,
  checkOptions,
  checkValue,
  Ending,
  guardedLogger,
  is,
  isThenable,
  openChecks,
  reporterOf,
  required,
  waitChecks,
  within,
  type OptionChecks,
  type Report,
  namingCaller,
} from '@grp/core/edge';
import type { Proposed } from '../managed/budget.ts';
import { checkedMachine, checkMachine, copyOfBytes, failureOf, lostResult, resultWithin } from '../state/callbacks.ts';
import {
  responseTimeoutMs,
  checkLength,
  clockCheck,
  commandBytesMax,
  nameCheck,
  randomCheck,
  serverChecks,
  sessionCheck,
  stepsCheck,
  transferChecks,
  type TransferOptions,
  type WaitOptions,
  commandBytes,
} from '../checks.ts';
import { raftConfig, raftPresets, type RaftConfig } from '../config.ts';
import type { Effect, MembershipStep } from '../protocol/effects.ts';
import {
  answerLost,
  changeRefused,
  needsOtherCode,
  raftError,
  readTimedOut,
  sessionRefused,
  stopped,
} from '../errors.ts';
import { openRaftStorage, type LogStorage, type OpenedStorage } from './log-storage.ts';
import { lossOf, lossText } from './loss.ts';
import { commandHeadBytesMax, PayloadCodec } from '../protocol/payload.ts';
import { RaftMachine, type RaftStatus, type RaftSummary } from '../protocol/machine.ts';
import type { ConfigurationEntry } from '../protocol/configurations.ts';
import type { Restored } from '../protocol/state.ts';
import { Replica, type ReadEnded } from './replica.ts';
import { Scrubber } from './scrubber.ts';
import { serveClient, type Serving } from './serve-client.ts';
import { hasOtherVoters } from '../state/disk-state.ts';
import { SessionedStateMachine, type StateMachine } from '../state/state-machine.ts';
import { sessionRules } from '../state/sessions.ts';
import type { LogIndex, ServerId } from '../protocol/types.ts';
import { positionOf } from '../position.ts';
import type { Join, ProposeOptions, Raft, RaftEvent, RaftOptions, RaftPorts, ReadOptions } from './api.ts';

export type { WaitOptions };

/**
 * The pause before a failed snapshot is retried, if a program asked for it. The machine retries its own snapshots
 * itself.
 */
const snapshotRetryMs: Millis = 5_000;
/** A snapshot that keeps failing for the same reason is reported this often. */
const snapshotReportMs: Millis = 60_000;

/**
 * Creates one server of a Raft group. Call `start()` afterwards.
 * @throws GrpError CONFIG_INVALID, ARGUMENT_INVALID
 */
export function createRaft(ports: RaftPorts, options: RaftOptions): Raft {
  const checked = checkOptions('createRaft', options, optionChecks);
  checkMachine('createRaft', 'stateMachine', checked.stateMachine);
  if (checked.stateMachine.inPieces !== undefined) {
    checkValue('createRaft', 'stateMachine.inPieces', checked.stateMachine.inPieces, is.boolean);
  }
  return new RaftNode(checkOptions('createRaft', ports, portChecks), checked);
}

/** The part of a server's status that each request needs. Undefined: the server has not started, or has stopped. */
export function summaryOf(raft: Raft | undefined): RaftSummary | undefined {
  return raft instanceof RaftNode ? RaftNode.summaryOf(raft) : raft?.status();
}

const portChecks: OptionChecks<RaftPorts> = {
  log: required(is.objectWith('append', 'on')),
  network: required(is.objectWith('join')),
  clock: clockCheck,
  random: randomCheck,
  logger: openChecks.logger,
  defer: is.function,
};

const optionChecks: OptionChecks<RaftOptions> = {
  ...serverChecks,
  id: required(nameCheck),
  groupId: is.objectWith('greeting', 'admits', 'mayServe'),
  stateMachine: is.anything,
  address: nameCheck,
  bootstrap: is.options({
    voters: required(is.listOf(nameCheck)),
    addresses: required(is.recordOf(is.string)),
    // A whole configuration can be passed.
    outgoing: is.listOf(nameCheck),
    learners: is.listOf(nameCheck),
  }),
  clients: is.flag,
  overseer: is.objectWith('attach'),
  budget: is.objectWith('attach', 'propose'),
  onDisk: is.objectWith('resume'),
  onError: openChecks.onError,
};

const proposeChecks: OptionChecks<ProposeOptions> = { ...waitChecks, session: sessionCheck };
const readChecks: OptionChecks<ReadOptions> = { ...waitChecks, mode: is.oneOf('read-index', 'lease') };

export const eventNames: readonly RaftEvent['type'][] = [
  'role',
  'configuration',
  'applied',
  'recovered',
  'heard',
  'called',
  'differ',
  'agree',
  'fault',
];

interface RunningParts {
  readonly replica: Replica;
  readonly storage: LogStorage;
  readonly scrubber: Scrubber;
  readonly peers: { close(): void };
}

class RaftNode implements Raft {
  readonly #ports: RaftPorts & Required<Pick<RaftPorts, 'clock' | 'random' | 'logger'>>;
  readonly #options: RaftOptions;
  readonly #config: RaftConfig;
  readonly #events: Events<RaftEvent>;
  readonly #payloads = new PayloadCodec();
  readonly #report: Report;
  readonly #ending = new Ending();
  /** The log may allow less than `commandBytesMax`. */
  readonly #commandBytesMax: number;
  #parts: RunningParts | undefined;
  #endedFor: string | undefined;
  #faultCause: unknown;
  #quarantineReason: GrpError | undefined;
  /** From the first call of the state machine's `restore` until the snapshot is restored. */
  #isRestoring = false;
  #starting: Promise<void> | undefined;
  #stopping: Promise<void> | undefined;
  /** The index that a snapshot must reach for the last call of `snapshot`. */
  #wantedSnapshot = 0;
  #cancelSnapshot: Cancel = () => {};
  #snapshotProblem = { reason: '', reportedAt: -Infinity };
  readonly closed = this.#ending.closed;

  constructor(ports: RaftPorts, options: RaftOptions) {
    const { clock = systemClock(), random = systemRandom(), log } = ports;
    const { bootstrap, priority = 0, onError } = options;
    const logger = guardedLogger(ports.logger);
    this.#ports = { ...ports, clock, random, logger };
    this.#report = reporterOf({ onError, logger }, 'raft.error');
    this.#options = {
      ...options,
      // oxlint-disable-next-line typescript/no-unnecessary-type-conversion -- the check accepts a numeric string
      priority: Number(priority),
      stateMachine: checkedMachine(options.stateMachine, this.#report),
      ...(bootstrap && { bootstrap: { voters: [...bootstrap.voters], addresses: { ...bootstrap.addresses } } }),
    };
    this.#config = raftConfig.resolve({ ...raftPresets[options.preset ?? 'lan'], ...options.config });
    this.#commandBytesMax = Math.min(commandBytesMax, (log.entryBytesMax ?? Infinity) - commandHeadBytesMax);
    this.#events = new Events((cause) => this.#report(callbackError('A listener of raft', cause)), eventNames);
  }

  /** No method, because programs get this object. */
  static summaryOf(node: RaftNode): RaftSummary | undefined {
    return node.#endedFor === undefined ? node.#parts?.replica.summary() : undefined;
  }

  async start(): Promise<void> {
    this.#checkNotEnded();
    this.#starting ??= this.#start().catch((cause: unknown) => {
      this.#starting = undefined;
      throw cause;
    });
    return this.#starting;
  }

  async #start(): Promise<void> {
    const { id, group = 'raft', priority = 0, bootstrap, address, overseer, onDisk } = this.#options;
    const { log, network, clock, defer } = this.#ports;
    const payloads = this.#payloads;
    const random = this.#ports.random.fork(`raft:${id}`);
    const opened = await openRaftStorage(log, { payloads, clock, random: random.fork('snapshots') });
    const { storage, restored } = opened;
    const sessioned = this.#sessioned();
    try {
      await this.#restore(sessioned, opened);
      this.#checkNotEnded();
    } catch (cause) {
      storage.close();
      throw cause;
    }
    const machine = new RaftMachine({
      id,
      priority,
      config: this.#config,
      random,
      onDiskThrough: onDisk?.through,
      ...(bootstrap && { bootstrap: { ...bootstrap, outgoing: [], learners: [] } }),
      ...(restored && { restored: withoutOriginal(restored, this.#options.groupId?.forkedAt) }),
    });
    const join: Join = (joining) =>
      overseer?.join?.(joining, (changed) => network.join(changed)) ?? network.join(joining);
    const peers = join({
      group,
      groupId: this.#options.groupId,
      self: id,
      address,
      payloads,
      receive: (from, message) => replica.receive(from, message),
      receiving: (from) => replica.receiving(from),
      connected: (peer) => replica.connected(peer),
      disconnected: (peer) => replica.disconnected(peer),
      heard: (peer, heard) => this.#events.emit({ type: 'heard', peer, address: heard }),
      onStranger: (called) => this.#events.emit({ type: 'called', group: called }),
      serveClient: (payload, respond, position) => serveClient(serving, payload, respond, position),
    });
    const replica = new Replica({
      machine,
      stateMachine: sessioned,
      storage,
      peers,
      clock,
      onEffect: (effect) => this.#onEffect(effect, storage),
      onRestored: () => void (this.#isRestoring = false),
      onSnapshotFailed: (cause) => this.#snapshotFailed(cause),
      onFatal: (cause) => this.#fault(causeText(cause), cause),
      ...(defer && { defer }),
    });
    const serving = this.#serving(replica, sessioned);
    const { configuration, configurationIndex } = machine.status();
    peers.configure(configuration);
    // A corrupt log of an older release may show outdated voters.
    if (restored?.damage.committed === undefined) {
      storage.saveConfiguration({ index: configurationIndex, configuration });
    }
    this.#parts = { replica, storage, scrubber: this.#watchDamage(replica, storage), peers };
    storage.onSpace = (isLow) => replica.setLowOnSpace(isLow);
    storage.onUnsaved = (error) => this.#snapshotFailed(error);
    this.#attachGuard(replica);
    replica.start();
  }

  #onEffect(effect: Effect, storage: LogStorage): void {
    if (effect.type === 'configuration') storage.saveConfiguration(effect);
    if (effect.type === 'role' || effect.type === 'configuration' || effect.type === 'recovered') {
      this.#announce(effect);
    } else if (effect.type === 'apply') {
      this.#events.emit({ type: 'applied', index: effect.entries.at(-1)?.index ?? 0 });
    } else if (effect.type === 'stopped') this.#fault(effect.reason);
  }

  #announce(event: RaftEvent): void {
    const { id, group = 'raft' } = this.#options;
    if (event.type === 'role' && event.startsCooldown === true) {
      this.#ports.logger.log('warn', 'raft.slow-leader', { group, id, hint: slowLeaderHint });
    }
    this.#events.emit(event);
  }

  #sessioned(): SessionedStateMachine {
    const { stateMachine, onDisk } = this.#options;
    const restore: StateMachine['restore'] = (piece, position) => {
      this.#isRestoring = true;
      return stateMachine.restore(piece, position);
    };
    return new SessionedStateMachine({ ...stateMachine, restore }, sessionRules, onDisk);
  }

  async #restore(sessioned: SessionedStateMachine, opened: OpenedStorage): Promise<void> {
    const { id, bootstrap, onDisk } = this.#options;
    if (onDisk !== undefined) {
      await onDisk.resume(sessioned, opened, hasOtherVoters(id, opened.restored, bootstrap?.voters));
    } else if (opened.snapshot !== undefined) await sessioned.restore(opened.snapshot);
    this.#isRestoring = false;
  }

  #attachGuard(replica: Replica): void {
    this.#options.overseer?.attach({
      standAside: (why) => {
        this.#quarantineReason = why;
        replica.standAside(why !== undefined);
      },
      emit: (event) => this.#events.emit(event),
    });
  }

  #watchDamage(replica: Replica, storage: LogStorage): Scrubber {
    const { log, clock, logger } = this.#ports;
    const { id, group = 'raft' } = this.#options;
    const { voters } = replica.status().configuration;
    const scrubber = new Scrubber({ log, replica, clock, logger, group });
    storage.onDamage = (error, index) => {
      // The state machine lacks such an entry. The next start fetches it from another server.
      if (index !== undefined && index > replica.status().appliedIndex) this.#fault(error.message, error);
      else scrubber.repair(error, index);
    };
    scrubber.run().catch((cause: unknown) => this.#fault(causeText(cause), cause));
    const loss = lossOf(log);
    if (loss !== undefined) {
      const hint = 'This server waits until another one gives them back. If none has them, restore a backup.';
      logger.log('warn', 'raft.entries-lost', { group, lost: lossText(loss), files: loss.files.join(' '), hint });
    } else if (voters.length === 1 && voters[0] === id) scrubber.reportStart();
    return scrubber;
  }

  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  close(): Promise<void> {
    return this.stop();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async propose(command: Uint8Array, options?: ProposeOptions): Promise<Uint8Array> {
    const wait = checkOptions('raft.propose', options, proposeChecks);
    checkLength(commandBytes(command), this.#commandBytesMax);
    const { id = 0, sequence = 0, acknowledged = 0 } = wait.session ?? {};
    const payload = this.#payloads.prepare({ type: 'command', session: id, sequence, acknowledged, command });
    const { answer } = await this.#ended(wait, (replica, done) => {
      // Copies the response, because the state machine may reuse its buffer, and a session may keep it.
      const copy = (ended: Proposed): void =>
        done(
          ended.type === 'done' && ended.answer.length > 0 ? { ...ended, answer: copyOfBytes(ended.answer) } : ended,
        );
      (this.#options.budget ?? replica).propose(payload, copy, positionOf(options));
    });
    if (answer === lostResult) throw answerLost(new TypeError('apply has returned no Uint8Array'));
    return answer;
  }

  async openSession(options?: WaitOptions): Promise<LogIndex> {
    const wait = checkOptions('raft.openSession', options, waitChecks);
    return (await this.#ended(wait, (replica, done) => replica.propose({ type: 'register' }, done))).index;
  }

  async change(steps: readonly MembershipStep[], options?: WaitOptions): Promise<void> {
    checkValue('raft.change', 'steps', steps, stepsCheck);
    const wait = checkOptions('raft.change', options, waitChecks);
    const copies = steps.map((step) => ({ ...step }));
    const hint = 'The status of the group says which servers it has now.';
    await this.#ended(
      wait,
      (replica, done) => replica.change(copies, done),
      () => raftError('RAFT_OUTCOME_UNKNOWN', { hint }),
    );
  }

  async read<Value>(query: () => Value, options?: ReadOptions): Promise<Value> {
    checkValue('raft.read', 'query', query, is.function);
    const { mode = 'read-index', ...wait } = checkOptions('raft.read', options, readChecks);
    if (this.#quarantineReason !== undefined) throw this.#quarantineReason;
    const ended = await this.#ended<ReadEnded>(
      wait,
      (replica, done) => replica.read(mode, (respond) => respond(attempt(query)), done),
      readTimedOut,
    );
    const result = ended.value as Attempt<Value>;
    if ('error' in result) throw result.error;
    return resultWithin(result.value, { ...wait, timeoutMs: wait.timeoutMs ?? responseTimeoutMs }, this.#ports.clock);
  }

  isLeased(): boolean {
    return (
      this.#endedFor === undefined && this.#quarantineReason === undefined && this.#parts?.replica.isLeased() === true
    );
  }

  async transfer(to?: ServerId, options?: TransferOptions): Promise<boolean> {
    if (to !== undefined) checkValue('raft.transfer', 'to', to, is.string);
    const { isLasting, ...wait } = checkOptions('raft.transfer', options, transferChecks);
    const { replica } = this.#running();
    const hint = 'The status of the group says who leads now.';
    const limits = { clock: this.#ports.clock, timedOut: () => raftError('RAFT_OUTCOME_UNKNOWN', { hint }) };
    return within(wait, limits, () => new Promise((resolve) => replica.transfer(to, resolve, isLasting)));
  }

  snapshot(): void {
    const { replica, storage } = this.#running();
    this.#wantedSnapshot = replica.status().appliedIndex;
    storage.hurry();
    replica.snapshot();
  }

  status(): RaftStatus {
    const { replica, scrubber } = this.#running();
    const { damage } = scrubber;
    return damage === undefined ? replica.status() : { ...replica.status(), damage };
  }

  on(...args: [unknown, unknown?]): Cancel {
    return this.#events.on(...(args as Parameters<Events<RaftEvent>['on']>));
  }

  events(options?: IterateOptions): AsyncIterableIterator<RaftEvent> {
    return this.#events.iterate(options);
  }

  async #stop(): Promise<void> {
    if (this.#endedFor === undefined && this.#parts?.replica.status().role === 'leader') {
      await this.transfer(undefined, { isLasting: false });
    }
    if (this.#endedFor === undefined) {
      this.#end('it was told to');
      await this.#ending.end(() => this.#events.close());
    }
    await this.closed;
  }

  #end(reason: string): void {
    this.#endedFor ??= reason;
    const parts = this.#parts;
    this.#cancelSnapshot();
    parts?.scrubber.stop();
    parts?.replica.stop();
    parts?.storage.close();
    parts?.peers.close();
  }

  #fault(reason: string, cause?: unknown): void {
    if (this.#endedFor !== undefined) return;
    const { id } = this.#options;
    this.#ports.logger.log('error', 'raft.fault', { id, reason });
    this.#endedFor = reason;
    this.#faultCause = cause;
    // First, the last messages of the machine are sent, such as the one to the next leader.
    queueMicrotask(() => {
      this.#end(reason);
      const error = needsOtherCode(cause) ? cause : stopped(id, reason, cause);
      if (this.#events.listenerCount === 0) this.#report(error);
      this.#events.emit({ type: 'fault', error });
      void this.#ending.end(() => this.#events.close(), error);
    });
  }

  #snapshotFailed(cause: unknown): void {
    if (this.#endedFor !== undefined) return;
    this.#options.overseer?.onSnapshotFailed?.(cause);
    const { clock } = this.#ports;
    this.#cancelSnapshot();
    this.#cancelSnapshot = clock.wakeAt(clock.now() + snapshotRetryMs, () => {
      const replica = this.#parts?.replica;
      if (replica !== undefined && replica.status().snapshotIndex < this.#wantedSnapshot) replica.snapshot();
    });
    const reason = causeText(cause);
    const last = this.#snapshotProblem;
    const problem = reason.replace(/[\d-]+\.snapshot\.\d+\.tmp/g, ''); // each attempt has another file
    if (problem === last.reason && clock.now() < last.reportedAt + snapshotReportMs) return;
    this.#snapshotProblem = { reason: problem, reportedAt: clock.now() };
    this.#report(raftError('RAFT_SNAPSHOT_FAILED', { context: { id: this.#options.id, reason }, cause }));
  }

  #serving(replica: Replica, sessioned: SessionedStateMachine): Serving {
    const { id, clients = false, stateMachine, groupId, budget } = this.#options;
    budget?.attach({ id, replica, isSettled: (command) => sessioned.isSettled(command) });
    const mayServe = (): boolean => this.#endedFor === undefined && groupId?.mayServe() !== false;
    const { logger } = this.#ports;
    let hasGroup = false;
    // A server that waits to be added serves no reads: its empty state is not even a stale state of the group.
    const mayRead = (): boolean =>
      this.#quarantineReason === undefined &&
      !this.#isRestoring &&
      this.#options.onDisk?.unconfirmed === undefined &&
      (hasGroup ||= replica.status().configuration.voters.length > 0);
    const admit = this.#options.overseer?.admit;
    return {
      id,
      replica,
      proposer: budget ?? replica,
      stateMachine,
      clients,
      mayServe,
      mayRead,
      admit,
      commandBytesMax: this.#commandBytesMax,
      logger,
    };
  }

  #checkNotEnded(): void {
    const { id } = this.#options;
    if (this.#endedFor !== undefined) throw stopped(id, this.#endedFor, this.#faultCause);
  }

  #running(): RunningParts {
    const { id } = this.#options;
    this.#checkNotEnded();
    if (this.#parts === undefined) throw raftError('RAFT_NOT_STARTED', { context: { id } });
    return this.#parts;
  }

  /** Waits until a request is executed. @throws the error of a failure, a timeout or the signal */
  async #ended<Result extends Proposed | ReadEnded = Proposed>(
    { timeoutMs = responseTimeoutMs, signal }: WaitOptions,
    ask: (replica: Replica, done: (ended: Result) => void) => void,
    unknown: () => GrpError = outcomeUnknown,
  ): Promise<Extract<Result, { type: 'done' }>> {
    const { clock } = this.#ports;
    // Refused as a public call, so that a loop of requests lets the server finish its stop.
    if (this.#endedFor !== undefined) await namingCaller(undefined, () => this.#checkNotEnded());
    const { replica } = this.#running();
    signal?.throwIfAborted();
    const { promise, resolve, reject } = withResolvers<Result>();
    const abort = (): void => reject(signal?.reason);
    const cancel = clock.wakeAt(clock.now() + timeoutMs, () => reject(unknown()));
    signal?.addEventListener('abort', abort, { once: true });
    try {
      ask(replica, resolve);
      const ended = await promise;
      if (ended.type !== 'done') throw this.#failure(ended, unknown);
      return ended as Extract<Result, { type: 'done' }>;
    } finally {
      cancel();
      signal?.removeEventListener('abort', abort);
    }
  }

  #failure(ended: Exclude<Proposed, { type: 'done' }>, unknown: () => GrpError): GrpError {
    const { id } = this.#options;
    if (ended.type === 'full') return raftError('RAFT_FULL', { context: { problem: ended.problem } });
    if (ended.type === 'unknown') return unknown();
    if (ended.type === 'refused') return sessionRefused(ended.reason);
    const { reason, leader } = ended;
    if (reason === 'stopped') return stopped(id, this.#endedFor ?? 'its disk failed', this.#faultCause);
    if (reason === 'not-leader' && leader !== undefined && leader !== id) {
      return raftError('RAFT_NOT_LEADER', { context: { id, leader } });
    }
    if (reason === 'not-leader' && this.#isOnlyVoterFull()) {
      return raftError('RAFT_NO_LEADER', { context: { id }, hint: fullDiskHint });
    }
    return hasOwnCode(reason) ? raftError(refusals[reason], { context: { id } }) : changeRefused(reason);
  }

  #isOnlyVoterFull(): boolean {
    const status = this.#parts?.replica.status();
    return status?.isLowOnSpace === true && status.configuration.voters.length === 1;
  }
}

/**
 * Removes the addresses from before a fork, so that it never connects to the group from which it was copied. Its leader
 * stores the addresses of its own servers.
 */
function withoutOriginal(restored: Restored, forkedAt: LogIndex | undefined): Restored {
  if (forkedAt === undefined) return restored;
  const forget = <Entry extends ConfigurationEntry>(entry: Entry): Entry =>
    entry.index > forkedAt ? entry : { ...entry, configuration: { ...entry.configuration, addresses: {} } };
  const { snapshot, configurations, damage } = restored;
  return {
    ...restored,
    snapshot: snapshot && forget(snapshot),
    configurations: configurations.map(forget),
    damage: { ...damage, ...(damage.configuration && { configuration: forget(damage.configuration) }) },
  };
}

const slowLeaderHint =
  'This server was too slow for the load, so it lets others lead for at least five minutes. Check its network, disk and CPU.';

const fullDiskHint =
  'Nothing was changed. Its disk is full, so it cannot lead. Free some space, and it continues by itself.';

function outcomeUnknown(): GrpError {
  return raftError('RAFT_OUTCOME_UNKNOWN');
}

type Attempt<Value> = { readonly value: Value } | { readonly error: GrpError };

/** Calls the function of a read. It runs in the driver, where an error would stop the server. */
function attempt<Value>(query: () => Value): Attempt<Value> {
  const what = 'The function of a read';
  try {
    const value = query();
    if (!isThenable(value)) return { value };
    const result = Promise.resolve(value).catch((thrown: unknown) => Promise.reject(failureOf(what, thrown)));
    result.catch(() => {}); // the read may fail before anybody waits for it
    return { value: result as Value };
  } catch (thrown) {
    return { error: failureOf(what, thrown) };
  }
}

const refusals = {
  'not-leader': 'RAFT_NO_LEADER',
  transferring: 'RAFT_TRANSFERRING',
  overloaded: 'RAFT_OVERLOADED',
  'low-on-space': 'RAFT_LOW_ON_SPACE',
  overwritten: 'RAFT_OVERWRITTEN',
} as const;

function hasOwnCode(reason: string): reason is keyof typeof refusals {
  return Object.hasOwn(refusals, reason);
}
