// `createRaft`, which assembles one server of a Raft group and gives it the promise-based `Raft` interface (api.ts).
//
// The protocol itself is in `RaftMachine`, which does no I/O. A `Replica` drives that machine, and connects it to the
// storage (`LogStorage`), the network and the application's state machine. A `Scrubber` checks the disk in the
// background. This file creates these parts, validates arguments, applies timeouts, and turns the replica's callbacks
// into promises, errors and events.
//
// A server goes through these states:
// - Created: requests fail with RAFT_NOT_STARTED.
// - Starting: `start` reads the log, restores the state machine and joins the network. It can be retried if it fails.
// - Running: `#parts` is set.
// - Ended: `#endReason` is set, and requests fail with RAFT_STOPPED. A server ends through `close`, which first hands
//   over the leadership, or through a fault, such as a failed disk. It cannot be started again.
//
// grp's higher layers plug in through the `ManagedParts`, and through the option `groupId`:
// - `overseer` compares this server's state with the others'. If it differs, the overseer can "quarantine" the server,
//   which then still votes and stores entries, but neither leads nor serves reads.
// - `budget` sits in front of `Replica.propose`, and refuses commands for which the state has no memory left.
// - `onDisk` is set if the state machine keeps its state on disk. At startup, it decides whether to keep that state.
// - `groupId` tells this group from others of the same name.
import { systemClock, systemRandom, type Cancel, type GrpError, type IterateOptions, type Report } from '@grp/core';
import {
  causeText,
  Events,
  withResolvers,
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
  namingCaller,
} from '@grp/core/internal';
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
import { SnapshotFailures } from './snapshot-failures.ts';
import { hasOtherVoters } from '../state/disk-state.ts';
import { SessionedStateMachine, type StateMachine } from '../state/state-machine.ts';
import { sessionRules } from '../state/sessions.ts';
import type { LogIndex, ServerId } from '../protocol/types.ts';
import { positionOf } from '../position.ts';
import type {
  Join,
  ManagedParts,
  ProposeOptions,
  Raft,
  RaftEvent,
  RaftOptions,
  RaftPorts,
  ReadOptions,
} from './api.ts';

export type { WaitOptions };

/**
 * Creates one server of a Raft group. Call `start()` afterwards.
 * @throws GrpError CONFIG_INVALID, ARGUMENT_INVALID
 */
export function createRaft(ports: RaftPorts, options: RaftOptions): Raft {
  return createManagedRaft(ports, options, {});
}

/** Like `createRaft`, but with the parts that only grp's own servers have. */
export function createManagedRaft(ports: RaftPorts, options: RaftOptions, parts: ManagedParts): Raft {
  const checked = checkOptions('createRaft', options, optionChecks);
  checkMachine('createRaft', 'stateMachine', checked.stateMachine);
  if (checked.stateMachine.inPieces !== undefined) {
    checkValue('createRaft', 'stateMachine.inPieces', checked.stateMachine.inPieces, is.boolean);
  }
  return new RaftNode(checkOptions('createRaft', ports, portChecks), { ...checked, ...parts });
}

/**
 * Returns the few status fields that are needed for every request, much more cheaply than `status()`. Returns undefined
 * if the server has not started or has stopped.
 */
export function summaryOf(raft: Raft | undefined): RaftSummary | undefined {
  return raft instanceof RaftNode ? RaftNode.summaryOf(raft) : raft?.status();
}

/** Starts a snapshot, after which the log loses its entries up to `index`, even those that a follower still needs. */
export function compactThrough(raft: Raft, index: LogIndex): void {
  raft.snapshot();
  if (raft instanceof RaftNode) RaftNode.compactThrough(raft, index);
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
  clients: is.boolean,
  onError: openChecks.onError,
};

const proposeChecks: OptionChecks<ProposeOptions> = { ...waitChecks, session: sessionCheck };
const readChecks: OptionChecks<ReadOptions> = { ...waitChecks, mode: is.oneOf('read-index', 'lease') };

/** The names that `on` accepts. `RaftEvent` in api.ts describes each event. */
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
  readonly #options: RaftOptions & ManagedParts;
  readonly #config: RaftConfig;
  readonly #events: Events<RaftEvent>;
  readonly #payloads = new PayloadCodec();
  readonly #report: Report;
  readonly #snapshotFailures: SnapshotFailures;
  /** Runs the last cleanup once, and then resolves `closed`. */
  readonly #ending = new Ending();
  /** The size limit for commands. It is `commandBytesMax`, or less if the log only accepts smaller entries. */
  readonly #commandBytesMax: number;
  #parts: RunningParts | undefined;
  /** The reason why the server has ended, for error messages. Undefined until then. */
  #endReason: string | undefined;
  #faultCause: unknown;
  /** Set while the server is quarantined because its replica differs from the others. Reads fail with this error. */
  #quarantineReason: GrpError | undefined;
  /** True while a snapshot is being restored. The state machine is incomplete then, so clients must not read it. */
  #isRestoring = false;
  #starting: Promise<void> | undefined;
  #stopping: Promise<void> | undefined;
  readonly closed = this.#ending.closed;

  constructor(ports: RaftPorts, options: RaftOptions & ManagedParts) {
    const { clock = systemClock(), random = systemRandom(), log } = ports;
    const { bootstrap, onError } = options;
    const logger = guardedLogger(ports.logger);
    this.#ports = { ...ports, clock, random, logger };
    this.#report = reporterOf({ onError, logger }, 'raft.error');
    this.#options = {
      ...options,
      stateMachine: checkedMachine(options.stateMachine, this.#report),
      ...(bootstrap && { bootstrap: { voters: [...bootstrap.voters], addresses: { ...bootstrap.addresses } } }),
    };
    this.#config = raftConfig.resolve({ ...raftPresets[options.preset ?? 'lan'], ...options.config });
    this.#commandBytesMax = Math.min(commandBytesMax, (log.entryBytesMax ?? Infinity) - commandHeadBytesMax);
    this.#events = new Events((cause) => this.#report(callbackError('A listener of raft', cause)), eventNames);
    this.#snapshotFailures = new SnapshotFailures({
      id: options.id,
      clock,
      report: this.#report,
      replica: () => this.#parts?.replica,
    });
  }

  /** This is static so that it doesn't appear as a method on the object that applications receive. */
  static summaryOf(node: RaftNode): RaftSummary | undefined {
    return node.#endReason === undefined ? node.#parts?.replica.summary() : undefined;
  }

  static compactThrough(node: RaftNode, index: LogIndex): void {
    node.#running().replica.mend(index);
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

    // Read the log, and restore the state machine. `restored` is what the storage holds: the term and vote (the "hard
    // state"), the log, the snapshot, and any corruption (`damage`). It is undefined at a server's first start.
    const opened = await openRaftStorage(log, { payloads, clock, random: random.fork('snapshots') });
    const { storage, restored } = opened;
    const sessioned = this.#createSessionedMachine();
    try {
      await this.#restore(sessioned, opened);
      this.#checkNotEnded();
    } catch (cause) {
      storage.close();
      throw cause;
    }

    // Create the protocol machine, join the network, and connect both through the replica. The network's callbacks run
    // later, so they can refer to `replica` and `serving`.
    const machine = new RaftMachine({
      id,
      priority,
      config: this.#config,
      random,
      onDiskThrough: onDisk?.through,
      ...(bootstrap && { bootstrap: { ...bootstrap, outgoing: [], learners: [] } }),
      ...(restored && { restored: withoutAddressesBeforeFork(restored, this.#options.groupId?.forkedAt) }),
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
      // A peer has connected and has sent its current address.
      heard: (peer, peerAddress) => this.#events.emit({ type: 'heard', peer, address: peerAddress }),
      // A server of a restored, recovered or forked version of this group has tried to connect.
      onStranger: (otherGroup) => this.#events.emit({ type: 'called', group: otherGroup }),
      serveClient: (payload, respond, position) => serveClient(serving, payload, respond, position),
    });
    const replica = new Replica({
      machine,
      stateMachine: sessioned,
      storage,
      peers,
      clock,
      onEffect: (effect) => this.#onEffect(effect, storage),
      onRestored: () => {
        this.#isRestoring = false;
      },
      onSnapshotFailed: (cause) => this.#snapshotFailed(cause),
      onFatal: (cause) => this.#fault(causeText(cause), cause),
      ...(defer && { defer }),
    });
    const serving = this.#createServing(replica, sessioned);

    const { configuration, configurationIndex } = machine.status();
    peers.configure(configuration);
    // The storage keeps a copy of the configuration in the hard state, in case the log gets corrupted. Don't save that
    // copy if entries are already lost, which is when `damage.committed` is set. If the hard state has no copy yet,
    // the corrupt log may show outdated voters.
    if (restored?.damage.committed === undefined) {
      storage.saveConfiguration({ index: configurationIndex, configuration });
    }

    // Start the background checks, and then the protocol.
    this.#parts = { replica, storage, scrubber: this.#watchDamage(replica, storage), peers };
    storage.onSpace = (isLow) => replica.setLowOnSpace(isLow);
    storage.onUnsaved = (error) => this.#snapshotFailed(error);
    this.#attachOverseer(replica);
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

  /** Emits an event. Also logs a warning if this server has stepped down because it or its disk was too slow. */
  #announce(event: RaftEvent): void {
    const { id, group = 'raft' } = this.#options;
    if (event.type === 'role' && event.startsCooldown === true) {
      this.#ports.logger.log('warn', 'raft.slow-leader', { group, id, hint: slowLeaderHint });
    }
    this.#events.emit(event);
  }

  /** Wraps the application's state machine to add client sessions, and to set `#isRestoring` when a restore begins. */
  #createSessionedMachine(): SessionedStateMachine {
    const { stateMachine, onDisk } = this.#options;
    const restore: StateMachine['restore'] = (piece, position) => {
      this.#isRestoring = true;
      return stateMachine.restore(piece, position);
    };
    return new SessionedStateMachine({ ...stateMachine, restore }, sessionRules, onDisk);
  }

  /** Restores the sessions and the state from the stored snapshot, if any. A state on disk may be kept instead. */
  async #restore(sessioned: SessionedStateMachine, opened: OpenedStorage): Promise<void> {
    const { id, bootstrap, onDisk } = this.#options;
    if (onDisk !== undefined) {
      await onDisk.resume(sessioned, opened, hasOtherVoters(id, opened.restored, bootstrap?.voters));
    } else if (opened.snapshot !== undefined) await sessioned.restore(opened.snapshot);
    this.#isRestoring = false;
  }

  #attachOverseer(replica: Replica): void {
    this.#options.overseer?.attach({
      setQuarantine: (why) => {
        this.#quarantineReason = why;
        replica.standAside(why !== undefined);
      },
      emit: (event) => this.#events.emit(event),
    });
  }

  /** Starts the scrubber, handles corruption that is found while running, and logs entries lost before the start. */
  #watchDamage(replica: Replica, storage: LogStorage): Scrubber {
    const { log, clock, logger } = this.#ports;
    const { id, group = 'raft' } = this.#options;
    const { voters } = replica.status().configuration;
    const scrubber = new Scrubber({ log, replica, clock, logger, group });
    storage.onDamage = (error, index) => {
      // A new snapshot can replace only entries that the state machine has applied. If a later entry is corrupt, the
      // server has to stop. After a restart, it fetches the entry from another server.
      if (index !== undefined && index > replica.status().appliedIndex) this.#fault(error.message, error);
      else scrubber.repair(error, index);
    };
    scrubber.run().catch((cause: unknown) => this.#fault(causeText(cause), cause));

    // A sole voter also reports minor corruption, such as a torn last write. No other server can tell it whether the
    // entries that it has dropped had been acknowledged.
    const loss = lossOf(log);
    if (loss !== undefined) {
      const hint = 'This server waits until another one gives them back. If none has them, restore a backup.';
      logger.log('warn', 'raft.entries-lost', { group, lost: lossText(loss), files: loss.files.join(' '), hint });
    } else if (voters.length === 1 && voters[0] === id) scrubber.reportStart();
    return scrubber;
  }

  close(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async propose(command: Uint8Array, options?: ProposeOptions): Promise<Uint8Array> {
    const wait = checkOptions('raft.propose', options, proposeChecks);
    checkLength(commandBytes(command), this.#commandBytesMax);
    // The session id 0 means that the command has no session.
    const { id = 0, sequence = 0, acknowledged = 0 } = wait.session ?? {};
    const payload = this.#payloads.prepare({ type: 'command', session: id, sequence, acknowledged, command });
    const { answer } = await this.#request(wait, (replica, done) => {
      // Copies the response, because the state machine may reuse its buffer, and a session may keep it.
      const copy = (ended: Proposed): void =>
        done(
          ended.type === 'done' && ended.answer.length > 0 ? { ...ended, answer: copyOfBytes(ended.answer) } : ended,
        );
      // Only grp's own services attach a position: a log index by which the leader detects retries that are too old.
      (this.#options.budget ?? replica).propose(payload, copy, positionOf(options));
    });
    // The command was applied, but `checkedMachine` has replaced an invalid response with this placeholder.
    if (answer === lostResult) throw answerLost(new TypeError('apply has returned no Uint8Array'));
    return answer;
  }

  async openSession(options?: WaitOptions): Promise<LogIndex> {
    const wait = checkOptions('raft.openSession', options, waitChecks);
    return (await this.#request(wait, (replica, done) => replica.propose({ type: 'register' }, done))).index;
  }

  async change(steps: readonly MembershipStep[], options?: WaitOptions): Promise<void> {
    checkValue('raft.change', 'steps', steps, stepsCheck);
    const wait = checkOptions('raft.change', options, waitChecks);
    const copies = steps.map((step) => ({ ...step }));
    const hint = 'The status of the group says which servers it has now.';
    await this.#request(
      wait,
      (replica, done) => replica.change(copies, done),
      () => raftError('RAFT_OUTCOME_UNKNOWN', { hint }),
    );
  }

  async read<Value>(query: () => Value, options?: ReadOptions): Promise<Value> {
    checkValue('raft.read', 'query', query, is.function);
    const { mode = 'read-index', ...wait } = checkOptions('raft.read', options, readChecks);
    if (this.#quarantineReason !== undefined) throw this.#quarantineReason;
    const ended = await this.#request<ReadEnded>(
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
      this.#endReason === undefined && this.#quarantineReason === undefined && this.#parts?.replica.isLeased() === true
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
    this.#snapshotFailures.retryUntil(replica.status().appliedIndex);
    // Snapshots are normally written with pauses, so that they don't delay requests. Write this one at full speed.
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
    if (this.#endReason === undefined && this.#parts?.replica.status().role === 'leader') {
      // After a lasting handover, the new leader would keep the leadership against servers of equal priority. This
      // server should be able to take it back after a restart.
      await this.transfer(undefined, { isLasting: false });
    }
    if (this.#endReason === undefined) {
      this.#end('it was told to');
      await this.#ending.end(() => this.#events.close());
    }
    await this.closed;
  }

  /** Marks the server as ended, and stops all its parts. This fails the pending requests. */
  #end(reason: string): void {
    this.#endReason ??= reason;
    const parts = this.#parts;
    this.#snapshotFailures.stop();
    parts?.scrubber.stop();
    parts?.replica.stop();
    parts?.storage.close();
    parts?.peers.close();
  }

  /** Stops the server after a fatal error, and emits the event `fault`. */
  #fault(reason: string, cause?: unknown): void {
    if (this.#endReason !== undefined) return;
    const { id } = this.#options;
    this.#ports.logger.log('error', 'raft.fault', { id, reason });
    this.#endReason = reason;
    this.#faultCause = cause;
    // Defer the shutdown, so that the machine's last messages are still sent, such as the handover to the next leader.
    queueMicrotask(() => {
      this.#end(reason);
      // If the state machine is too old or a migration has failed, keep that error, because its hint says what to do.
      const error = needsOtherCode(cause) ? cause : stopped(id, reason, cause);
      if (this.#events.listenerCount === 0) this.#report(error);
      this.#events.emit({ type: 'fault', error });
      void this.#ending.end(() => this.#events.close(), error);
    });
  }

  #snapshotFailed(cause: unknown): void {
    if (this.#endReason !== undefined) return;
    this.#options.overseer?.onSnapshotFailed?.(cause);
    this.#snapshotFailures.record(cause);
  }

  /** Collects what `serveClient` needs to handle requests from remote clients. Also attaches the budget, if any. */
  #createServing(replica: Replica, sessioned: SessionedStateMachine): Serving {
    const { id, clients = false, stateMachine, groupId, budget } = this.#options;
    budget?.attach({ id, replica, isSettled: (command) => sessioned.isSettled(command) });
    const mayServe = (): boolean => this.#endReason === undefined && groupId?.mayServe() !== false;
    const { logger } = this.#ports;
    let hasGroup = false;
    // A server that is waiting to be added must not serve even stale reads, because its empty state isn't the group's.
    const hasJoinedGroup = (): boolean => {
      hasGroup ||= replica.status().configuration.voters.length > 0;
      return hasGroup;
    };
    // `unconfirmed` is set while a state on disk is corrupt, has entries that the log has lost, or may have a migration
    // that the replay of the log has not reached yet.
    const mayRead = (): boolean =>
      this.#quarantineReason === undefined &&
      !this.#isRestoring &&
      this.#options.onDisk?.unconfirmed === undefined &&
      hasJoinedGroup();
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
    if (this.#endReason !== undefined) throw stopped(id, this.#endReason, this.#faultCause);
  }

  #running(): RunningParts {
    const { id } = this.#options;
    this.#checkNotEnded();
    if (this.#parts === undefined) throw raftError('RAFT_NOT_STARTED', { context: { id } });
    return this.#parts;
  }

  /**
   * Submits a request to the replica by calling `submit`, and waits for its successful result.
   * @param unknownError creates the error for a timeout, or for another case in which the outcome is unknown
   * @throws GrpError if the request fails or times out, or the signal's reason if it is aborted
   */
  async #request<Result extends Proposed | ReadEnded = Proposed>(
    { timeoutMs = responseTimeoutMs, signal }: WaitOptions,
    submit: (replica: Replica, done: (ended: Result) => void) => void,
    unknownError: () => GrpError = outcomeUnknown,
  ): Promise<Extract<Result, { type: 'done' }>> {
    const { clock } = this.#ports;
    // `namingCaller` yields to the event loop after many failures in one turn. Without that, a caller that retries in a
    // tight loop would keep the server from finishing its shutdown.
    if (this.#endReason !== undefined) await namingCaller(undefined, () => this.#checkNotEnded());
    const { replica } = this.#running();
    signal?.throwIfAborted();
    const { promise, resolve, reject } = withResolvers<Result>();
    const abort = (): void => reject(signal?.reason);
    const cancel = clock.wakeAt(clock.now() + timeoutMs, () => reject(unknownError()));
    signal?.addEventListener('abort', abort, { once: true });
    try {
      submit(replica, resolve);
      const ended = await promise;
      if (ended.type !== 'done') throw this.#errorFor(ended, unknownError);
      return ended as Extract<Result, { type: 'done' }>;
    } finally {
      cancel();
      signal?.removeEventListener('abort', abort);
    }
  }

  /** Converts the result of a request that has not succeeded into the error for its caller. */
  #errorFor(ended: Exclude<Proposed, { type: 'done' }>, unknownError: () => GrpError): GrpError {
    const { id } = this.#options;
    if (ended.type === 'full') return raftError('RAFT_FULL', { context: { problem: ended.problem } });
    if (ended.type === 'unknown') return unknownError();
    if (ended.type === 'refused') return sessionRefused(ended.reason);
    const { reason, leader } = ended;
    if (reason === 'stopped') return stopped(id, this.#endReason ?? 'its disk failed', this.#faultCause);
    if (reason === 'not-leader' && leader !== undefined && leader !== id) {
      return raftError('RAFT_NOT_LEADER', { context: { id, leader } });
    }
    if (reason === 'not-leader' && this.#isSoleVoterLowOnSpace()) {
      return raftError('RAFT_NO_LEADER', { context: { id }, hint: fullDiskHint });
    }
    return hasOwnCode(reason) ? raftError(refusals[reason], { context: { id } }) : changeRefused(reason);
  }

  #isSoleVoterLowOnSpace(): boolean {
    const status = this.#parts?.replica.status();
    return status?.isLowOnSpace === true && status.configuration.voters.length === 1;
  }
}

/**
 * For a group that was forked (copied) from another group at index `forkedAt`, removes the addresses from the
 * configurations up to that index. They belong to the original group, to which the fork must never connect. The fork's
 * leader stores the addresses of its own servers later.
 */
function withoutAddressesBeforeFork(restored: Restored, forkedAt: LogIndex | undefined): Restored {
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

/**
 * Calls the `query` of a read, and captures its result or error. The query runs inside the replica's driver, where an
 * uncaught error would stop the server.
 */
function attempt<Value>(query: () => Value): Attempt<Value> {
  const what = 'The function of a read';
  try {
    const value = query();
    if (!isThenable(value)) return { value };
    const result = Promise.resolve(value).catch((thrown: unknown) => Promise.reject(failureOf(what, thrown)));
    result.catch(() => {}); // avoids an unhandled rejection if the read fails and nobody awaits this promise
    return { value: result as Value };
  } catch (thrown) {
    return { error: failureOf(what, thrown) };
  }
}

/** The refusals that have an error code of their own. `changeRefused` handles those of a configuration change. */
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
