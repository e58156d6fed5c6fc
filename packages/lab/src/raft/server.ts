// Runs the real Raft code inside the simulator. `RaftRun` (run.ts) and the simulated file store both build on this
// file.
//
// - A `RaftServer` is one process. It connects a `RaftMachine` (the protocol) and a `Replica` (which carries out the
//   machine's effects) to the simulated network, clock and disk, and translates what they do into events for the
//   checkers. A restart creates a new `RaftServer`.
// - The `RaftGroup` holds what outlives a process, above all the disks (sim-disk.ts). Scenarios use it to crash servers
//   and to find the leader.
//
// The `world` is the simulator, and a `Host` is the clock, network and random generator that it gives to one process.
// An "effect" is an instruction or notice that the machine returns from a step, such as "send this message". A leader
// holds a "lease" while it believes that no successor can have been elected, and may then serve reads on its own.
//
// Messages cross the simulated network as objects. They are encoded only to find out how much bandwidth they take.
import type { Clock, Millis, Random } from '@grp/core';
import { defined } from '@grp/core/internal';
import type { MapStateMachine, RaftConfig, StateMachine } from '@grp/raft';
import { encodeMessage } from '@grp/raft/internal';
import {
  PayloadCodec,
  RaftMachine,
  Replica,
  SessionedStateMachine,
  type Effect,
  type Message,
  type Restored,
  type Rules,
  type SessionRules,
} from '@grp/raft/protocol';
import { TypedMessages, type Host, type TypedTransport, type World } from '@grp/sim';
import type { RaftEvent } from '@grp/sim/checkers';
import type { LeaseEvent } from './lease-checker.ts';
import { SimDisk, SimStorage } from './sim-disk.ts';

const raftPort = 7_950;

export type RaftMessages = TypedTransport<{ readonly from: string; readonly message: Message }>;

export interface RaftGroupOptions {
  readonly world: World<unknown>;
  /** The servers that are voters from the start. */
  readonly servers: readonly string[];
  readonly config: RaftConfig;
  /** Returns the Raft server of a node. It must be called only for a node that has not crashed. */
  readonly serverOf: (name: string) => RaftServer<StateMachine> | undefined;
  /** Passes an event to the checkers. */
  readonly observe: (event: RaftEvent | LeaseEvent) => void;
  /** Tallies one occurrence of `what` for the run's report. */
  readonly count: (what: string) => void;
  readonly onFatal: (name: string, cause: unknown) => void;
  /** Called when a server stops itself, for example because its disk has failed. */
  readonly onStopped: (name: string) => void;
  /** Wraps a server's transport, for example to record its messages. */
  readonly wire?: ((name: string, messages: RaftMessages) => RaftMessages) | undefined;
}

/** The servers of a simulated Raft group, and their disks. */
export class RaftGroup {
  readonly options: RaftGroupOptions;
  /**
   * For each message, a token that stands for its sender's connections at the time it was sent. A slow leader that
   * steps down resets its connections to discard its backlog (`dropQueues`). The simulation marks the token as reset,
   * and receivers then ignore the messages that were still in flight.
   */
  readonly streamsOf = new WeakMap<Message, { readonly isReset: boolean }>();
  readonly #disks = new Map<string, SimDisk>();
  readonly #payloads = new PayloadCodec();
  readonly #bus = new TypedMessages<{ readonly from: string; readonly message: Message }>({
    sizeOf: ({ message }) => encodeMessage(message, this.#payloads).length,
  });

  constructor(options: RaftGroupOptions) {
    this.options = options;
  }

  /** Starts a process of a server on `host`, with the data on that server's disk. `state` is its state machine. */
  start<State extends StateMachine>(host: Host, state: State, own: RaftServerOptions = {}): RaftServer<State> {
    const messages = this.#bus.over(host.transport(raftPort));
    return new RaftServer(this, host, state, this.options.wire?.(host.name, messages) ?? messages, own);
  }

  /** Returns the running server that considers itself leader. If several do, the highest term wins. */
  leader(): string | undefined {
    const leaders = this.#servers().filter(
      ([name, server]) => this.options.world.state(name) === 'running' && server.isLeader,
    );
    const term = (server: RaftServer<StateMachine>): number => server.replica.status().term;
    return leaders.toSorted(([, a], [, b]) => term(b) - term(a))[0]?.[0];
  }

  /** Asks the leader to transfer the leadership to `to`, or by default to a server of its choice. */
  handOver(to?: string): void {
    const { serverOf, count } = this.options;
    const leader = this.leader();
    if (leader === undefined) return;
    serverOf(leader)?.replica.transfer(to, (isDone) => count(isDone ? 'transferred' : 'not-transferred'));
  }

  /**
   * Crashes a node. `process` kills the process, and its unsynced writes usually survive. `host` is a power failure,
   * after which only a random prefix of those writes remains. `clean` is a power failure that loses all of them.
   */
  crash(name: string, kind: 'process' | 'host' | 'clean', random: Random): void {
    const { world, serverOf } = this.options;
    const unsynced = serverOf(name)?.storage.open ?? [];
    world.crash(name, kind === 'process' ? 'process' : 'host');
    if (kind !== 'clean') this.disk(name).crash(unsynced, kind, random);
  }

  /** Returns the disk of a server, and creates an empty one on first use. */
  disk(name: string): SimDisk {
    const disk = this.#disks.get(name) ?? new SimDisk();
    this.#disks.set(name, disk);
    return disk;
  }

  observe(event: RaftEvent | LeaseEvent): void {
    this.options.observe(event);
    // When a server becomes leader, check every server's lease. An old leader may be paused or idle, and then takes no
    // step in which it would report its lease.
    if (event.type === 'role' && event.role === 'leader') for (const [, server] of this.#servers()) server.tellLease();
  }

  /** Returns the servers that have not crashed, including paused ones. */
  #servers(): (readonly [name: string, server: RaftServer<StateMachine>])[] {
    const { world, serverOf } = this.options;
    return world.names.flatMap((name) => {
      const server = world.state(name) === 'crashed' ? undefined : serverOf(name);
      return server === undefined ? [] : [[name, server] as const];
    });
  }
}

/**
 * The moments at which a crash is most likely to expose a bug:
 * - `vote-sent`: a server grants a vote.
 * - `synced`: the disk has finished a sync, but the server has not been told yet.
 * - `leader-appended`: the leader appends entries, which are not yet durable on its own disk.
 */
export type Moment = 'vote-sent' | 'synced' | 'leader-appended';

interface RaftServerOptions {
  /** The server's priority in elections (default 0). */
  readonly priority?: number;
  /** Replaces rules of Raft with deliberately wrong ones, to test that the checkers notice. */
  readonly rules?: Partial<Rules> | undefined;
  /** Replaces the rules or the limits of client sessions, which make a retried command execute only once. */
  readonly sessionRules?: SessionRules | undefined;
  /** Changes what the server reads from its disk, for tests. */
  readonly retell?: ((restored: Restored | undefined) => Restored | undefined) | undefined;
  readonly onEffect?: (effect: Effect) => void;
  /** Called at each `Moment`. Returns true if it has scheduled a crash of the server. */
  readonly onMoment?: (name: string, moment: Moment) => boolean;
  /** Called when the server has recovered from damage to its disk. */
  readonly onRecovered?: (name: string) => void;
}

/** One process of a server in the simulator. */
export class RaftServer<State extends StateMachine = MapStateMachine> {
  readonly replica: Replica;
  readonly storage: SimStorage;
  readonly state: State;
  readonly #group: RaftGroup;
  readonly #host: Host;
  readonly #options: RaftServerOptions;
  readonly #machine: RaftMachine;
  #role = 'follower';

  constructor(group: RaftGroup, host: Host, state: State, messages: RaftMessages, options: RaftServerOptions) {
    this.#group = group;
    this.#host = host;
    this.#options = options;
    this.state = state;
    const { priority = 0, rules, sessionRules, retell, onMoment } = options;
    const { name, clock, random } = host;
    const { world, servers, config, onFatal } = group.options;

    // Open the disk, and restore the protocol and the state machine from it. The event `start` tells the checkers
    // which log the server has: `entries`, which follow the position `base`.
    const disk = group.disk(name);
    const diesAfterSync = (): boolean => onMoment?.(name, 'synced') === true;
    this.storage = new SimStorage({ disk, clock, random: random.fork('disk'), name, diesAfterSync });
    const { base, entries, snapshot } = disk.image;
    this.#observe({ type: 'start', base, entries: [...entries] });
    const restored = disk.restore(random.fork('restore'));
    this.#machine = new WatchedMachine(() => this.tellLease(), {
      id: name,
      priority,
      config,
      random,
      // A server that is not among the first voters gets an empty configuration, and waits to be added.
      bootstrap: { voters: servers.includes(name) ? servers : [], outgoing: [], learners: [], addresses: {} },
      ...defined({ restored: retell === undefined ? restored : retell(restored), rules }),
    });
    const stateMachine = new SessionedStateMachine(state, sessionRules);
    if (snapshot !== undefined) stateMachine.restore([snapshot.bytes]);
    this.#observe({ type: 'restore', index: snapshot?.info.index ?? 0 });

    // Connect the replica to the network. `streams` is the token of the current connections (see `streamsOf`).
    let streams = { isReset: false };
    const isLost = (message: Message): boolean => group.streamsOf.get(message)?.isReset === true;
    this.replica = new Replica({
      machine: this.#machine,
      stateMachine,
      storage: this.storage,
      clock,
      peers: {
        send: (to, message) => {
          group.streamsOf.set(message, streams);
          if (world.names.includes(to)) messages.send(world.address(to, raftPort), { from: name, message });
        },
        configure: () => {},
        dropQueues: () => {
          streams.isReset = true;
          streams = { isReset: false };
        },
      },
      onEffect: (effect) => this.#onEffect(effect),
      onApplied: (entry) => this.#observe({ type: 'apply', entry }),
      onRestored: (index) => this.#observe({ type: 'restore', index }),
      onFatal: (cause) => onFatal(name, cause),
    });
    // The second listener is called when part of a long message has arrived, which shows that its sender is alive.
    messages.onReceive(
      (_, { from, message }) => {
        if (!isLost(message)) this.replica.receive(from, message);
      },
      (_, { from, message }) => {
        if (!isLost(message)) this.replica.receiving(from);
      },
    );
    this.replica.start();
  }

  get clock(): Clock {
    return this.#host.clock;
  }

  /** The time until the machine's next timer fires, or undefined if it has none. */
  get timerMs(): Millis | undefined {
    const at = this.#machine.nextDeadline();
    return at === undefined ? undefined : at - this.clock.now();
  }

  get isLeader(): boolean {
    return this.#role === 'leader';
  }

  /** Emits a `leased` event for the lease checker if this server considers its lease valid right now. */
  tellLease(): void {
    if (!this.#machine.isLeased(this.clock.now())) return;
    const { term, appliedIndex } = this.#machine.status();
    this.#observe({ type: 'leased', term, appliedIndex });
  }

  /** Translates an effect of the machine into events for the checkers, and detects two of the `Moment`s. */
  #onEffect(effect: Effect): void {
    const { onEffect, onMoment, onRecovered } = this.#options;
    const { name } = this.#host;
    onEffect?.(effect);
    if (effect.type === 'persist') {
      const { reset, truncateFrom, entries } = effect;
      // `reset` empties the log. The checkers treat a log that is replaced as a whole like a new start.
      if (reset !== undefined) this.#observe({ type: 'start', base: reset, entries: [] });
      if (truncateFrom !== undefined || entries.length > 0) {
        this.#observe({ type: 'log', ...defined({ truncateFrom }), entries });
      }
      if (this.isLeader && entries.length > 0) onMoment?.(name, 'leader-appended');
    } else if (effect.type === 'install-snapshot') {
      this.#observe({ type: 'start', base: effect.snapshot, entries: [] });
    } else if (effect.type === 'role') {
      const { role, term } = effect;
      this.#role = role;
      const termAt = (index: number): number | undefined => this.#machine.termAt(index);
      const { firstIndex } = this.#machine.status();
      this.#observe({ type: 'role', role: role === 'pre-candidate' ? 'follower' : role, term, termAt, firstIndex });
    } else if (effect.type === 'send') {
      const { message } = effect;
      if (message.type === 'vote-response' && message.isGranted && !message.isPreVote) onMoment?.(name, 'vote-sent');
    } else if (effect.type === 'stopped') this.#group.options.onStopped(name);
    else if (effect.type === 'recovered') {
      this.#group.options.count('recovered');
      onRecovered?.(name);
    }
  }

  #observe(event: WithoutTimeAndNode<RaftEvent | LeaseEvent>): void {
    this.#group.observe({ ...event, at: this.#group.options.world.now, node: this.#host.name });
  }
}

type WithoutTimeAndNode<Event> = Event extends unknown ? Omit<Event, 'at' | 'node'> : never;

/** A `RaftMachine` that calls `stepped` after each step, so that its lease is checked whenever its state changes. */
class WatchedMachine extends RaftMachine {
  readonly #stepped: () => void;

  constructor(stepped: () => void, options: ConstructorParameters<typeof RaftMachine>[0]) {
    super(options);
    this.#stepped = stepped;
  }

  override step(...input: Parameters<RaftMachine['step']>): ReturnType<RaftMachine['step']> {
    const effects = super.step(...input);
    this.#stepped();
    return effects;
  }
}
