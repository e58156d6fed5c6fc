import { defined, type Clock, type Millis, type Random } from '@grp/core';
import type { MapStateMachine, RaftConfig, StateMachine } from '@grp/raft';
import {
  encodeMessage,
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
  /** Those that have a vote from the start. */
  readonly servers: readonly string[];
  readonly config: RaftConfig;
  /** The raft server on a node that has not crashed. */
  readonly serverOf: (name: string) => RaftServer<StateMachine> | undefined;
  readonly observe: (event: RaftEvent | LeaseEvent) => void;
  readonly count: (what: string) => void;
  readonly onFatal: (name: string, cause: unknown) => void;
  readonly onStopped: (name: string) => void;
  /** Wraps the messages of a server, for example to record them. */
  readonly wire?: ((name: string, messages: RaftMessages) => RaftMessages) | undefined;
}

/** The raft group under a simulated service, with its disks. */
export class RaftGroup {
  readonly options: RaftGroupOptions;
  /** The streams on which each message was sent. A reset loses the messages that are under way. */
  readonly streamsOf = new WeakMap<Message, { readonly isReset: boolean }>();
  readonly #disks = new Map<string, SimDisk>();
  readonly #payloads = new PayloadCodec();
  readonly #bus = new TypedMessages<{ readonly from: string; readonly message: Message }>({
    sizeOf: ({ message }) => encodeMessage(message, this.#payloads).length,
  });

  constructor(options: RaftGroupOptions) {
    this.options = options;
  }

  start<State extends StateMachine>(host: Host, state: State, own: RaftServerOptions = {}): RaftServer<State> {
    const messages = this.#bus.over(host.transport(raftPort));
    return new RaftServer(this, host, state, this.options.wire?.(host.name, messages) ?? messages, own);
  }

  /** The server that believes to lead, the one of the latest term if there are several. */
  leader(): string | undefined {
    const led = this.#servers().filter(
      ([name, server]) => this.options.world.state(name) === 'running' && server.isLeader,
    );
    const term = (server: RaftServer<StateMachine>): number => server.replica.status().term;
    return led.toSorted(([, a], [, b]) => term(b) - term(a))[0]?.[0];
  }

  /** Asks the leader to hand over to this server, or to any. */
  handOver(to?: string): void {
    const { serverOf, count } = this.options;
    const leader = this.leader();
    if (leader === undefined) return;
    serverOf(leader)?.replica.transfer(to, (isDone) => count(isDone ? 'transferred' : 'not-transferred'));
  }

  /**
   * Crashes a node. After `host`, a power failure, writes that were not durable may be lost. After `clean`, all of them
   * are lost.
   */
  crash(name: string, kind: 'process' | 'host' | 'clean', random: Random): void {
    const { world, serverOf } = this.options;
    const open = serverOf(name)?.storage.open ?? [];
    world.crash(name, kind === 'process' ? 'process' : 'host');
    if (kind !== 'clean') this.disk(name).crash(open, kind, random);
  }

  disk(name: string): SimDisk {
    const disk = this.#disks.get(name) ?? new SimDisk();
    this.#disks.set(name, disk);
    return disk;
  }

  observe(event: RaftEvent | LeaseEvent): void {
    this.options.observe(event);
    if (event.type === 'role' && event.role === 'leader') for (const [, server] of this.#servers()) server.tellLease();
  }

  /** Those that have not crashed. */
  #servers(): (readonly [name: string, server: RaftServer<StateMachine>])[] {
    const { world, serverOf } = this.options;
    return world.names.flatMap((name) => {
      const server = world.state(name) === 'crashed' ? undefined : serverOf(name);
      return server === undefined ? [] : [[name, server] as const];
    });
  }
}

/** Moments at which a crash is most dangerous. */
export type Moment = 'vote-sent' | 'synced' | 'leader-appended';

interface RaftServerOptions {
  readonly priority?: number;
  readonly rules?: Partial<Rules> | undefined;
  readonly sessionRules?: SessionRules | undefined;
  /** Changes what the server reads from its disk, for tests. */
  readonly retell?: ((restored: Restored | undefined) => Restored | undefined) | undefined;
  readonly onEffect?: (effect: Effect) => void;
  /** True: the server crashes. */
  readonly onMoment?: (name: string, moment: Moment) => boolean;
  readonly onRecovered?: (name: string) => void;
}

/** One process of a server in the simulator: the real machine and replica, on a simulated disk. */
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
      bootstrap: { voters: servers.includes(name) ? servers : [], outgoing: [], learners: [], addresses: {} },
      ...defined({ restored: retell === undefined ? restored : retell(restored), rules }),
    });
    const stateMachine = new SessionedStateMachine(state, sessionRules);
    if (snapshot !== undefined) stateMachine.restore([snapshot.bytes]);
    this.#observe({ type: 'restore', index: snapshot?.info.index ?? 0 });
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

  /** @deprecated Use `state`. */
  get map(): State {
    return this.state;
  }

  get clock(): Clock {
    return this.#host.clock;
  }

  /** Ms until its next timer fires. */
  get timerMs(): Millis | undefined {
    const at = this.#machine.nextDeadline();
    return at === undefined ? undefined : at - this.clock.now();
  }

  get isLeader(): boolean {
    return this.#role === 'leader';
  }

  /** Reports that this server would serve reads alone now, if that is so. */
  tellLease(): void {
    if (!this.#machine.isLeased(this.clock.now())) return;
    const { term, appliedIndex } = this.#machine.status();
    this.#observe({ type: 'leased', term, appliedIndex });
  }

  #onEffect(effect: Effect): void {
    const { onEffect, onMoment, onRecovered } = this.#options;
    const { name } = this.#host;
    onEffect?.(effect);
    if (effect.type === 'persist') {
      const { reset, truncateFrom, entries } = effect;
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

/** Calls the listener after each step. */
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
