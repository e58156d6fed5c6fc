// `RaftRun` is one simulated test of Raft: a group of servers that replicate a key-value map (server.ts), clients that
// read and write it (client.ts), and the checkers.
//
// The servers and clients report events as they go. The checkers use these to verify the five safety properties of the
// Raft paper, exactly-once execution of commands, and the leader lease. A scenario (scenarios.ts, chaos.ts) creates a
// run and injects faults. It then calls `settle`, which ends the faults and checks that the group recovers, and
// `finish`, which also checks the clients' history for linearizability and returns the report.
//
// The `world` is the simulator, with its nodes, network and virtual clock. A server's `replica` is its running Raft
// instance. A "violation" is a failed check, which is recorded in the report instead of being thrown. The base class
// `Run` provides `count`, which tallies an occurrence for the report, and `until`, which advances the simulation until
// a condition holds and records a violation if that takes too long.
import { GrpError, type Millis } from '@grp/core';
import { below, chance, causeText } from '@grp/core/internal';
import {
  decodeMapCommand,
  MapStateMachine,
  raftConfig,
  raftPresets,
  type RaftConfig,
  type RaftPreset,
} from '@grp/raft/internal';
import type { Restored, Rules, SessionRules } from '@grp/raft/protocol';
import { createWorld, OperationHistory, type Host, type World } from '@grp/sim';
import {
  electionSafety,
  exactlyOnce,
  leaderAppendOnly,
  leaderCompleteness,
  logMatching,
  stateMachineSafety,
  type CommandEvent,
  type RaftEvent,
} from '@grp/sim/checkers';
import { nodeNames, Run, type RunOptions, type RunReport } from '../engine/run.ts';
import { SimulatedClient } from './client.ts';
import { leaseExcludesOthers, type LeaseEvent } from './lease-checker.ts';
import { RaftGroup, type Moment, type RaftMessages, type RaftServer } from './server.ts';

/** Options of a `RaftRun`. */
export interface RaftRunOptions extends RunOptions {
  /** How many servers begin as voters (default: all). The rest are outside the group until they are added. */
  readonly voterCount?: number;
  /** The set of timeouts to start from (default `lan`). `config` overrides individual settings. */
  readonly preset?: RaftPreset;
  readonly config?: Partial<RaftConfig>;
  /** The number of clients (default 4). */
  readonly clientCount?: number;
  /** The number of different keys that the clients use (default 4). */
  readonly keys?: number;
  /** The mean pause between two operations of a client (default 30 ms). */
  readonly pauseMs?: Millis;
  /** How the leader makes sure that a read is current: by asking a majority (default `read-index`), or by its lease. */
  readonly reads?: 'read-index' | 'lease';
  /** The probability that a client uses a session, which makes its retries execute only once (default 0.5). */
  readonly sessions?: number;
  /** The election priority of each server, by name (default 0). */
  readonly priorities?: Readonly<Record<string, number>>;
  /** Wraps a server's transport, for example to record its messages. */
  readonly wire?: (name: string, messages: RaftMessages) => RaftMessages;
  /** Called when a server's role, term or known leader changes. */
  readonly onRole?: (name: string, role: string, term: number) => void;
  /** Called for every command that a server applies, with the value that it writes. */
  readonly onExecuted?: (name: string, value: string) => void;
  /** Replaces rules of Raft with deliberately wrong ones, to test that the checkers notice. */
  readonly rules?: Partial<Rules> | undefined;
  /** Replaces the rules or the limits of client sessions. */
  readonly sessionRules?: SessionRules;
  /** Changes what a restarted server reads from its disk. */
  readonly retell?: (restored: Restored | undefined) => Restored | undefined;
}

/** The result of a `RaftRun`. */
export type RaftRunReport = RunReport;

/** Simulated servers are never short of CPU, so they need less patience than real ones, and a run shows more elections. */
export const briskTimings: Partial<RaftConfig> = { leaderPatienceMs: 220, quorumTimeoutMs: 400 };

/**
 * Raft settings with tiny limits, so that even a short run often takes snapshots, sends them in several chunks, reads
 * its log from disk, and fills the window of messages in flight.
 */
export const smallLimits: Partial<RaftConfig> = {
  appendBytesMax: 400,
  inflightMax: 4,
  inflightBytesMax: 1_600,
  uncommittedBytesMax: 20_000,
  applyBytesMax: 600,
  cacheBytesMax: 1_000,
  snapshotEntries: 60,
  trailingEntries: 15,
  chunkBytes: 150,
  caughtUpEntries: 20,
};

/** A simulated Raft group with its disks, clients and checkers. */
export class RaftRun extends Run<RaftServer, RaftEvent | CommandEvent | LeaseEvent> {
  readonly world: World<RaftServer>;
  readonly clients: readonly SimulatedClient[];
  readonly config: RaftConfig;
  readonly #options: RaftRunOptions;
  readonly #group: RaftGroup;
  readonly #history: OperationHistory;
  protected override readonly checkers = [
    electionSafety(),
    logMatching(),
    leaderCompleteness(),
    stateMachineSafety(),
    leaderAppendOnly(),
    exactlyOnce(),
    leaseExcludesOthers(),
  ];
  /** For each critical moment, such as just after a vote, the probability that a server crashes then (default 0). */
  readonly moments = new Map<Moment, number>();
  /** The servers whose disks `rot` has corrupted, and which have not recovered yet. */
  readonly rotten = new Set<string>();

  constructor(options: RaftRunOptions) {
    super();
    this.#options = options;
    const { seed, nodeCount, voterCount = nodeCount, preset = 'lan', network, trace, wire } = options;
    this.config = raftConfig.resolve({ ...briskTimings, ...raftPresets[preset], ...options.config });
    const names = nodeNames(nodeCount);
    this.world = createWorld<RaftServer>({ seed, network, trace, start: (host) => this.#start(host) });
    this.#group = new RaftGroup({
      world: this.world,
      servers: names.slice(0, voterCount),
      config: this.config,
      wire,
      serverOf: (name) => this.world.node(name),
      observe: (event) => this.observe(event),
      count: (what) => this.count(what),
      onFatal: (name, cause) => this.#onFatal(name, cause),
      onStopped: (name) => this.#dieSoon(name, 'stopped'),
    });
    this.#history = new OperationHistory(() => this.world.now);
    for (const name of names) this.world.addNode(name);
    this.clients = Array.from({ length: options.clientCount ?? 4 }, (_, index) => this.#createClient(`c${index + 1}`));
    for (const client of this.clients) client.start();
  }

  /**
   * Crashes a server, unless it has already crashed. `kind` decides what happens to its unsynced writes:
   * - `process` kills the process. The writes usually survive.
   * - `host` is a power failure. A random prefix of the writes survives, and the next write may be torn.
   * - `clean` is a power failure that loses all of the writes, and tears none.
   */
  crash(name: string, kind: 'process' | 'host' | 'clean' = 'process'): void {
    if (this.world.state(name) === 'crashed') return;
    this.#group.crash(name, kind, this.random);
    this.count(kind === 'process' ? 'kill' : 'power-cut');
  }

  get servers(): readonly string[] {
    return this.world.names;
  }

  /** Asks the leader to transfer the leadership to `to`, or by default to a server of its choice. */
  handOver(to?: string): void {
    this.#group.handOver(to);
  }

  restart(name: string): void {
    if (this.world.state(name) === 'crashed') this.world.restart(name);
  }

  /** Corrupts acknowledged entries on the disk of a crashed server. */
  rot(name: string): void {
    this.#group.disk(name).rot(this.random);
    this.rotten.add(name);
    this.count('rot');
  }

  /**
   * Drops the last `entries` log entries of a crashed server. Unlike with `rot`, the server is not told of the damage.
   */
  rotUnnoticed(name: string, entries: number): void {
    this.#group.disk(name).rotUnnoticed(entries);
  }

  storage(name: string): RaftServer['storage'] {
    return this.world.node(name).storage;
  }

  /** Returns the running server that considers itself leader. If several do, the highest term wins. */
  leader(): string | undefined {
    return this.#group.leader();
  }

  /**
   * Ends all faults and checks that the group recovers: every client must complete two more operations, and after the
   * clients have stopped, every member must apply the whole log. A stage that takes longer than `withinMs` is a
   * violation. Returns how long it took to serve every client.
   */
  settle(withinMs: Millis): Millis {
    const { world } = this;
    this.moments.clear();
    for (const name of world.names) if (world.state(name) === 'paused') world.resume(name);
    for (const name of this.running()) this.storage(name).setTrouble({});
    for (const name of this.running()) world.node(name).replica.setLowOnSpace(false);
    this.calm(); // heals the network and restarts the crashed servers

    const doneBefore = this.clients.map(({ doneCount }) => doneCount);
    const tookMs = this.until(
      () => this.clients.every(({ doneCount }, index) => doneCount > (doneBefore[index] as number) + 1),
      withinMs,
      'serving every client again',
    );

    world.runFor(1_000);
    for (const client of this.clients) client.stop();
    this.until(() => this.clients.every(({ isIdle }) => isIdle), withinMs, 'the last operations');
    this.until(() => this.#haveAllCaughtUp(), withinMs, 'making all logs equal');
    return tookMs;
  }

  /** Checks the clients' history for linearizability, and returns the report. */
  override finish(): RaftRunReport {
    this.judge(this.#history);
    return super.finish();
  }

  /** Whether there is a leader, and every voter and learner has applied that leader's whole log. */
  #haveAllCaughtUp(): boolean {
    const leader = this.leader();
    if (leader === undefined) return false;
    const { commitIndex, lastIndex, configuration } = this.world.node(leader).replica.status();
    if (commitIndex !== lastIndex) return false;
    return [...configuration.voters, ...configuration.learners].every((name) => {
      if (this.world.state(name) !== 'running') return false;
      const { appliedIndex, isRecovering } = this.world.node(name).replica.status();
      return appliedIndex === commitIndex && !isRecovering;
    });
  }

  /** Creates the process of a server. The world calls this at the first start and at each restart. */
  #start(host: Host): RaftServer {
    const { priorities, rules, sessionRules, retell } = this.#options;
    const executed = (command: string, index: number): void =>
      this.observe({ type: 'executed', at: this.world.now, node: host.name, command, index });
    return this.#group.start(host, new ObservedMap(executed), {
      priority: priorities?.[host.name] ?? 0,
      rules,
      sessionRules,
      retell,
      onMoment: (name, moment) => this.#onMoment(name, moment),
      onRecovered: (name) => void this.rotten.delete(name),
    });
  }

  #createClient(name: string): SimulatedClient {
    const { keys = 4, pauseMs = 30, reads = 'read-index', sessions = 0.5 } = this.#options;
    const random = this.random.fork(`client:${name}`);
    const observe = (event: CommandEvent): void => this.observe(event);
    const hasSession = chance(random, sessions);
    const { world } = this;
    return new SimulatedClient({
      name,
      world,
      random,
      history: this.#history,
      observe,
      keys,
      hasSession,
      reads,
      pauseMs,
    });
  }

  override observe(event: RaftEvent | CommandEvent | LeaseEvent): void {
    super.observe(event);
    if (event.type === 'role') {
      this.count(event.role);
      this.#options.onRole?.(event.node, event.role, event.term);
    } else if (event.type === 'executed') this.#options.onExecuted?.(event.node, event.command);
    else if (event.type === 'restore' && event.index > 0) this.count('snapshot-restored');
  }

  /** Decides whether a server crashes at this critical moment. If so, schedules the crash and returns true. */
  #onMoment(name: string, moment: Moment): boolean {
    if (!chance(this.random, this.moments.get(moment) ?? 0)) return false;
    this.count(`died-${moment}`);
    // The crash is a separate event, so the server first finishes its current step, such as sending the vote. Most of
    // these crashes are power failures, which can lose unsynced writes.
    const kind = moment === 'leader-appended' || chance(this.random, 0.7) ? 'host' : 'process';
    this.world.at(this.world.now, () => this.crash(name, kind));
    // Restart a voter quickly, so that another candidate may ask it in the same term. It must remember its vote.
    if (moment === 'vote-sent' && chance(this.random, 0.7)) {
      this.world.at(this.world.now + below(this.random, 10), () => this.restart(name));
    }
    return true;
  }

  /** Handles an error that is fatal to a server. A `GrpError` aborts the run. Any other is a failed assertion. */
  #onFatal(name: string, cause: unknown): void {
    if (cause instanceof GrpError) throw cause;
    this.violate('assertion', `${name}: ${causeText(cause)}`, name);
    this.#dieSoon(name, 'assertion');
  }

  /** Counts `why`, and cuts the server's power as soon as its current step has finished. */
  #dieSoon(name: string, why: string): void {
    this.count(why);
    this.world.at(this.world.now, () => this.crash(name, 'host'));
  }
}

/** A replicated map that reports each command that it applies. The written value is unique, and names the command. */
class ObservedMap extends MapStateMachine {
  readonly #executed: (command: string, index: number) => void;

  constructor(executed: (command: string, index: number) => void) {
    super();
    this.#executed = executed;
  }

  override apply(bytes: Uint8Array, index = 0): Uint8Array {
    const command = decodeMapCommand(bytes);
    if (command?.type === 'put' || command?.type === 'compare-and-set') this.#executed(command.value, index);
    return super.apply(bytes);
  }
}
