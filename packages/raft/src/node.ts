import {
  Events,
  silentLogger,
  systemClock,
  systemRandom,
  type Cancel,
  type Clock,
  type GrpError,
  type Logger,
  type Millis,
  type Random,
} from '@grp/core';
import { withResolvers } from '@grp/core/compat';
import type { Log } from '@grp/storage';
import { raftConfig, raftPresets, type RaftConfig, type RaftPreset } from './config.ts';
import type { MembershipStep } from './effects.ts';
import { raftError } from './errors.ts';
import { openRaftStorage, type LogStorage } from './log-storage.ts';
import type { GroupGreeting, RaftNetwork } from './network.ts';
import { RaftMachine, type RaftStatus } from './protocol/machine.ts';
import { Replica, type Ended, type ReadEnded } from './replica.ts';
import { SessionedStateMachine, type StateMachine } from './state-machine.ts';
import type { Configuration, LogIndex, RoleName, ServerId, Term } from './types.ts';
import { type ClientRequest, type ClientResponse, isClientRefusal } from './frames.ts';
import { PayloadCodec } from './payload.ts';

/** Longest command. Longer ones would delay heartbeats. */
export const commandBytesMax = 1_000_000;
const answerTimeoutMs = 5_000;

/** The ports of a server. */
export interface RaftPorts {
  /** The log. Open it before, and close it afterwards. */
  readonly log: Log;
  readonly network: RaftNetwork;
  readonly clock?: Clock;
  readonly random?: Random;
  readonly logger?: Logger;
  /** Calls a function at the end of the event-loop turn, so that one step handles all its messages: `setImmediate`. */
  readonly defer?: (callback: () => void) => void;
}

/** The options of a server. */
export interface RaftOptions {
  /** A unique name that belongs to this log. A server whose disk was emptied needs another id. */
  readonly id: ServerId;
  /** Groups of one process share its port (default `raft`). */
  readonly group?: string;
  /** Refuses servers of other groups with the same name (default: only the name counts). */
  readonly groupId?: GroupGreeting;
  readonly stateMachine: StateMachine;
  /** The address for other servers (default: that of the network). */
  readonly address?: string;
  /** The first servers with their addresses, the same on each of them. Absent: this server waits to be added. */
  readonly bootstrap?: Pick<Configuration, 'voters' | 'addresses'>;
  /** Of the servers that are up to date, the one with the highest priority leads, then the highest id (default 0). */
  readonly priority?: number;
  /** Accepts commands from `RaftClient`s (default false). Then everybody who can connect to the port can write. */
  readonly clients?: boolean;
  readonly preset?: RaftPreset;
  readonly config?: Partial<RaftConfig>;
}

/** An event of a server. */
export type RaftEvent =
  | { readonly type: 'role'; readonly role: RoleName; readonly term: Term; readonly leader: ServerId | undefined }
  | { readonly type: 'configuration'; readonly index: LogIndex; readonly configuration: Configuration }
  | { readonly type: 'applied'; readonly index: LogIndex }
  | { readonly type: 'recovered' }
  /** Another server has connected and has sent its current address. */
  | { readonly type: 'heard'; readonly peer: ServerId; readonly address: string }
  /** Another server has connected for a group whose name is this group's name, `+` and a suffix. */
  | { readonly type: 'called'; readonly group: string }
  /** The disk failed, or a bug was found: this server has stopped. */
  | { readonly type: 'fault'; readonly error: GrpError };

/** The timeout and session of a proposal. */
export interface ProposeOptions {
  /** How long to wait for the answer (default 5 s). */
  readonly timeoutMs?: Millis;
  /** For exactly-once: the session's id, the command's number, and the first number without an answer. */
  readonly session?: { readonly id: LogIndex; readonly sequence: number; readonly acknowledged: number };
  /** Stops waiting and throws the signal's reason. The command may still be carried out. */
  readonly signal?: AbortSignal;
}

/** How a linearizable read is confirmed, and how long it may take. */
export interface ReadOptions {
  /** `lease` needs no message, but relies on clocks: see `clockDriftMax` (default `read-index`). */
  readonly mode?: 'read-index' | 'lease';
  readonly timeoutMs?: Millis;
  readonly signal?: AbortSignal;
}

/** How long to wait. */
export interface WaitOptions {
  /** Default 5 s. */
  readonly timeoutMs?: Millis;
  readonly signal?: AbortSignal;
}

/** One server of a Raft group. */
export interface Raft {
  /** Reads the log, restores the state machine, and joins the group. */
  start(): Promise<void>;
  /** Hands over the leadership and stops. Pending requests fail. The log and the network stay open. */
  stop(): Promise<void>;
  /**
   * Returns the state machine's answer when the command was applied on this server.
   * @throws GrpError RAFT_NOT_LEADER, RAFT_NO_LEADER, RAFT_TRANSFERRING, RAFT_OVERLOADED, RAFT_LOW_ON_SPACE,
   * RAFT_OVERWRITTEN (in all of these nothing was done), RAFT_OUTCOME_UNKNOWN, RAFT_SESSION_REFUSED
   */
  propose(command: Uint8Array, options?: ProposeOptions): Promise<Uint8Array>;
  /** Opens a session; its id. @throws as `propose` */
  openSession(options?: WaitOptions): Promise<LogIndex>;
  /** Calls `query` when it can read the state machine linearizably. Works on every server. @throws as `propose` */
  read<Value>(query: () => Value, options?: ReadOptions): Promise<Value>;
  /**
   * True on a leader with a valid lease: then the state machine can be read at once, linearizably and without a
   * message. This relies on clocks: see `clockDriftMax`. Otherwise, use `read`.
   */
  isLeased(): boolean;
  /**
   * Changes the configuration. Several steps together are one joint change.
   * @throws as `propose`, RAFT_CHANGE_REFUSED
   */
  change(steps: readonly MembershipStep[], options?: WaitOptions): Promise<void>;
  /** Hands over the leadership. False: no other server took over. */
  transfer(to?: ServerId): Promise<boolean>;
  /** Starts a snapshot. When it is finished, `snapshotIndex` of the status changes. @throws GrpError RAFT_STOPPED */
  snapshot(): void;
  status(): RaftStatus;
  on(listener: (event: RaftEvent) => void): Cancel;
  /** As `stop`. */
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Creates one server of a Raft group. Call `start()` afterwards.
 * @throws GrpError CONFIG_INVALID
 */
export function createRaft(ports: RaftPorts, options: RaftOptions): Raft {
  return new RaftNode(ports, options);
}

interface RunningParts {
  readonly replica: Replica;
  readonly storage: LogStorage;
  readonly peers: { close(): void };
}

class RaftNode implements Raft {
  readonly #ports: RaftPorts & Required<Pick<RaftPorts, 'clock' | 'random' | 'logger'>>;
  readonly #options: RaftOptions;
  readonly #config: RaftConfig;
  readonly #events: Events<RaftEvent>;
  readonly #payloads = new PayloadCodec();
  #parts: RunningParts | undefined;
  #endedFor: string | undefined;
  #stopping: Promise<void> | undefined;

  constructor(ports: RaftPorts, options: RaftOptions) {
    const { clock = systemClock(), random = systemRandom(), logger = silentLogger } = ports;
    this.#ports = { ...ports, clock, random, logger };
    this.#options = options;
    this.#config = raftConfig.resolve({ ...raftPresets[options.preset ?? 'lan'], ...options.config });
    this.#events = new Events((cause) => logger.log('error', 'raft.listener-threw', { problem: String(cause) }));
  }

  async start(): Promise<void> {
    const { id, group = 'raft', priority = 0, bootstrap, stateMachine, address } = this.#options;
    const { log, network, clock, defer } = this.#ports;
    const payloads = this.#payloads;
    const random = this.#ports.random.fork(`raft:${id}`);
    const { storage, restored, snapshot } = await openRaftStorage(log, {
      payloads,
      clock,
      random: random.fork('snapshots'),
    });
    const sessioned = new SessionedStateMachine(stateMachine);
    if (snapshot !== undefined) await sessioned.restore(snapshot);
    const machine = new RaftMachine({
      id,
      priority,
      config: this.#config,
      random,
      ...(bootstrap && { bootstrap: { ...bootstrap, outgoing: [], learners: [] } }),
      ...(restored && { restored }),
    });
    const peers = network.join({
      group,
      groupId: this.#options.groupId,
      self: id,
      address,
      payloads,
      receive: (from, message) => replica.receive(from, message),
      connected: (peer) => replica.connected(peer),
      disconnected: (peer) => replica.disconnected(peer),
      heard: (peer, heard) => this.#events.emit({ type: 'heard', peer, address: heard }),
      onStranger: (called) => this.#events.emit({ type: 'called', group: called }),
      serveClient: (payload, answer) => this.#serve(replica, payload, answer),
    });
    const replica = new Replica({
      machine,
      stateMachine: sessioned,
      storage,
      peers,
      clock,
      onEffect: (effect) => {
        if (effect.type === 'role' || effect.type === 'configuration' || effect.type === 'recovered')
          this.#events.emit(effect);
        else if (effect.type === 'apply')
          this.#events.emit({ type: 'applied', index: effect.entries.at(-1)?.index ?? 0 });
        else if (effect.type === 'stopped') this.#fault(effect.reason);
      },
      onFatal: (cause) => this.#fault(String(cause), cause),
      ...(defer && { defer }),
    });
    peers.configure(machine.status().configuration);
    this.#parts = { replica, storage, peers };
    storage.onSpace = (isLow) => replica.setLowOnSpace(isLow);
    replica.start();
  }

  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async propose(command: Uint8Array, { session, ...wait }: ProposeOptions = {}): Promise<Uint8Array> {
    if (command.length > commandBytesMax)
      throw raftError('RAFT_COMMAND_TOO_LONG', { context: { bytes: command.length, bytesMax: commandBytesMax } });
    const { id = 0, sequence = 0, acknowledged = 0 } = session ?? {};
    const payload = this.#payloads.prepare({ type: 'command', session: id, sequence, acknowledged, command });
    return (await this.#ended(wait, (replica, done) => replica.propose(payload, done))).answer;
  }

  async openSession(wait: WaitOptions = {}): Promise<LogIndex> {
    return (await this.#ended(wait, (replica, done) => replica.propose({ type: 'register' }, done))).index;
  }

  async change(steps: readonly MembershipStep[], wait: WaitOptions = {}): Promise<void> {
    await this.#ended(wait, (replica, done) => replica.change(steps, done));
  }

  async read<Value>(query: () => Value, { mode = 'read-index', ...wait }: ReadOptions = {}): Promise<Value> {
    const ended = await this.#ended<ReadEnded>(wait, (replica, done) =>
      replica.read(mode, (answer) => answer(query()), done),
    );
    return ended.value as Value;
  }

  isLeased(): boolean {
    return this.#endedFor === undefined && this.#parts?.replica.isLeased() === true;
  }

  async transfer(to?: ServerId): Promise<boolean> {
    const { replica } = this.#running();
    return new Promise((resolve) => replica.transfer(to, resolve));
  }

  snapshot(): void {
    const { replica, storage } = this.#running();
    storage.hurry();
    replica.snapshot();
  }

  status(): RaftStatus {
    return this.#running().replica.status();
  }

  on(listener: (event: RaftEvent) => void): Cancel {
    return this.#events.on(listener);
  }

  async #stop(): Promise<void> {
    const parts = this.#parts;
    if (parts === undefined) return;
    if (this.#endedFor === undefined && parts.replica.status().role === 'leader') await this.transfer();
    this.#end('it was told to');
  }

  #end(reason: string): void {
    this.#endedFor ??= reason;
    const parts = this.#parts;
    parts?.replica.stop();
    parts?.storage.close();
    parts?.peers.close();
  }

  #fault(reason: string, cause?: unknown): void {
    if (this.#endedFor !== undefined) return;
    const { id } = this.#options;
    this.#ports.logger.log('error', 'raft.fault', { id, reason });
    this.#endedFor = reason;
    // First, the last messages of the machine are sent, such as the one to the next leader.
    queueMicrotask(() => {
      this.#end(reason);
      this.#events.emit({ type: 'fault', error: raftError('RAFT_STOPPED', { context: { id, reason }, cause }) });
    });
  }

  /** Carries out a request of a client. */
  #serve(replica: Replica, payload: ClientRequest['payload'], answer: (response: ClientResponse) => void): void {
    const { id, clients, stateMachine, groupId } = this.#options;
    const refuse = (reason: string, leader?: ServerId): ClientResponse => {
      const address = leader && replica.status().configuration.addresses[leader];
      return { type: 'not-done', reason: isClientRefusal(reason) ? reason : 'refused', leader: address ?? '' };
    };
    if (this.#endedFor !== undefined || groupId?.mayServe() === false) return answer(refuse('stopped'));
    if (clients !== true) {
      const { role, leader } = replica.status();
      // The leader decides whether clients are served.
      return answer(refuse(role === 'leader' || leader === undefined ? 'no-clients' : 'not-leader', leader));
    }
    if (payload.type !== 'query')
      return replica.propose(payload, (ended) => {
        if (ended.type === 'done' || ended.type === 'unknown') answer(ended);
        else if (ended.type === 'refused') answer({ type: 'session-refused', reason: ended.reason });
        else answer(refuse(ended.reason, ended.leader));
      });
    if (stateMachine.query === undefined) return answer(refuse('no-queries'));
    // A query that throws must not stop the server: it may be a client's mistake.
    const ask = (): ClientResponse => {
      try {
        return { type: 'done', index: 0, answer: stateMachine.query?.(payload.query) ?? new Uint8Array(0) };
      } catch (cause) {
        this.#ports.logger.log('warn', 'raft.query-failed', { id, problem: String(cause) });
        return refuse('query-failed');
      }
    };
    if (payload.isStale) return answer(ask());
    return replica.read(
      'read-index',
      (give) => give(ask()),
      (ended) => answer(ended.type === 'done' ? (ended.value as ClientResponse) : refuse(ended.reason, ended.leader)),
    );
  }

  #running(): RunningParts {
    const { id } = this.#options;
    if (this.#endedFor !== undefined) throw raftError('RAFT_STOPPED', { context: { id, reason: this.#endedFor } });
    if (this.#parts === undefined) throw raftError('RAFT_NOT_STARTED', { context: { id } });
    return this.#parts;
  }

  /** Waits until a request is carried out. @throws the error of a failure, a timeout or the signal */
  async #ended<Result extends Ended | ReadEnded = Ended>(
    { timeoutMs = answerTimeoutMs, signal }: WaitOptions,
    ask: (replica: Replica, done: (ended: Result) => void) => void,
  ): Promise<Extract<Result, { type: 'done' }>> {
    const { clock } = this.#ports;
    const { replica } = this.#running();
    signal?.throwIfAborted();
    const { promise, resolve, reject } = withResolvers<Result>();
    const abort = (): void => reject(signal?.reason);
    const cancel = clock.wakeAt(clock.now() + timeoutMs, () => reject(raftError('RAFT_OUTCOME_UNKNOWN')));
    signal?.addEventListener('abort', abort, { once: true });
    try {
      ask(replica, resolve);
      const ended = await promise;
      if (ended.type !== 'done') throw this.#failure(ended);
      return ended as Extract<Result, { type: 'done' }>;
    } finally {
      cancel();
      signal?.removeEventListener('abort', abort);
    }
  }

  #failure(ended: Exclude<Ended, { type: 'done' }>): GrpError {
    const { id } = this.#options;
    if (ended.type === 'unknown') return raftError('RAFT_OUTCOME_UNKNOWN');
    if (ended.type === 'refused') return raftError('RAFT_SESSION_REFUSED', { context: { reason: ended.reason } });
    const { reason, leader } = ended;
    if (reason === 'stopped')
      return raftError('RAFT_STOPPED', { context: { id, reason: this.#endedFor ?? 'its disk failed' } });
    if (reason === 'not-leader' && leader !== undefined && leader !== id)
      return raftError('RAFT_NOT_LEADER', { context: { id, leader } });
    const code = refusals[reason];
    return code === undefined
      ? raftError('RAFT_CHANGE_REFUSED', { context: { reason } })
      : raftError(code, { context: { id } });
  }
}

const refusals: Partial<Record<Extract<Ended, { type: 'not-done' }>['reason'], Parameters<typeof raftError>[0]>> = {
  'not-leader': 'RAFT_NO_LEADER',
  transferring: 'RAFT_TRANSFERRING',
  overloaded: 'RAFT_OVERLOADED',
  'low-on-space': 'RAFT_LOW_ON_SPACE',
  overwritten: 'RAFT_OVERWRITTEN',
};

/**
 * The steps that store new addresses of servers in the configuration, so that servers that were not running find them.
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
