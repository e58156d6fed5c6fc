// The public types of `createRaft`, which runs one server of a Raft group: the dependencies that it needs ("ports"),
// its options, its events, and the `Raft` interface itself. node.ts implements them.
//
// `ReplicaGuard` and `GuardedServer` are hooks for grp's higher layers, which check that the replicas agree.
//
// A leader's "lease" is the time after a successful round of heartbeats during which no other leader can be elected.
import type { Clock, Closable, GrpError, Listenable, Logger, Millis, Random } from '@grp/core';
import type { Log } from '@grp/storage';
import type { Budget } from '../managed/budget.ts';
import type { ReplicaDifference } from '../managed/check/rules.ts';
import type { TransferOptions, WaitOptions } from '../checks.ts';
import type { RaftConfig, RaftPreset } from '../config.ts';
import type { MembershipStep } from '../protocol/effects.ts';
import type { GroupGreeting } from '../network/group-streams.ts';
import type { RaftNetwork } from '../network/network.ts';
import type { RaftStatus } from '../protocol/machine.ts';
import type { Serving } from './serve-client.ts';
import type { DiskState } from '../state/disk-state.ts';
import type { StateMachine } from '../state/state-machine.ts';
import type { Configuration, LogIndex, RoleName, ServerId, Term } from '../protocol/types.ts';

/** The dependencies of a server: its storage and network, and optional replacements for the system's facilities. */
export interface RaftPorts {
  /** The server's log. Open it before you create the server, and close it after the server has stopped. */
  readonly log: Log;
  readonly network: RaftNetwork;
  readonly clock?: Clock;
  readonly random?: Random;
  readonly logger?: Logger;
  /**
   * Schedules a callback for the end of the event-loop turn, as `setImmediate` does. This lets the server handle all
   * messages of one turn as a batch.
   */
  readonly defer?: (callback: () => void) => void;
}

/** The options of a server. */
export interface RaftOptions {
  /** The server's unique name, which is tied to its log. A server whose disk was wiped must use a new id. */
  readonly id: ServerId;
  /** The group's name (default `raft`). Groups with different names can share one network port. */
  readonly group?: string;
  /**
   * Distinguishes this group from others with the same name. Servers exchange a greeting when they connect, and this
   * object decides which greetings to accept. By default, only names are compared.
   */
  readonly groupId?: GroupGreeting;
  readonly stateMachine: StateMachine;
  /** The address at which other servers reach this one (default: the address of the network). */
  readonly address?: string;
  /**
   * The group's initial voters and their addresses. Pass the same value to each of these servers. Without it, this
   * server waits to be added to a group.
   */
  readonly bootstrap?: Pick<Configuration, 'voters' | 'addresses'>;
  /**
   * Among the servers that are up to date, the one with the highest priority becomes the leader (default 0). The
   * highest id breaks a tie.
   */
  readonly priority?: number;
  /**
   * Whether to accept requests from `RaftClient`s (default false). If so, anyone who can connect to the port can write.
   */
  readonly clients?: boolean;
  /** Timeouts that suit the network: `lan` (the default) or `wan`. */
  readonly preset?: RaftPreset;
  /** Individual settings, which override the preset. */
  readonly config?: Partial<RaftConfig>;
  /**
   * Receives errors that belong to no call, such as those of event listeners and snapshots. By default, they become
   * process warnings.
   */
  readonly onError?: ((error: GrpError) => void) | undefined;
}

/** The parts with which `ManagedServer` extends a server. */
export interface ManagedParts {
  /** Checks that the replicas agree. */
  readonly overseer?: ReplicaGuard;
  /** Keeps the state within a memory limit. */
  readonly budget?: Pick<Budget, 'attach' | 'propose'> | undefined;
  /** The `onDisk` of a `valueMachine`, if it keeps its state on disk. */
  readonly onDisk?: DiskState | undefined;
}

/** The function with which a server registers its group on the network. */
export type Join = RaftNetwork['join'];

/** The hooks through which a server calls its guard, which watches over the consistency of its replica. */
export interface ReplicaGuard {
  /**
   * Checks a client's command before it is proposed. Returns undefined to admit it immediately. Otherwise, returns a
   * promise for the reason to refuse it, or for undefined to admit it.
   */
  readonly admit: Serving['admit'];
  /** Called once, when the server starts. */
  attach(server: GuardedServer): void;
  /** Called for every failed snapshot. In contrast, `onError` receives a recurring failure only once a minute. */
  onSnapshotFailed?(cause: unknown): void;
  /** Lets the guard intercept the server's use of the network. It must call `join` to join the network. */
  join?(options: Parameters<Join>[0], join: Join): ReturnType<Join>;
}

/** The operations that a guard can perform on its server. */
export interface GuardedServer {
  /**
   * Quarantines the server: it doesn't lead, and its reads fail with `why`, but it still stores entries and votes. Pass
   * undefined to end the quarantine.
   */
  setQuarantine(why: GrpError | undefined): void;
  /** Delivers an event to the server's listeners. */
  emit(event: RaftEvent): void;
}

/** An event of a server. */
export type RaftEvent =
  /** The role, the term or the known leader has changed. */
  | {
      readonly type: 'role';
      readonly role: RoleName;
      readonly term: Term;
      readonly leader: ServerId | undefined;
      /** True if this server has given up the leadership because it was too slow for the load. */
      readonly hasYielded?: boolean;
      /**
       * True if this server has the lowest priority for the next five minutes or more, because it was too slow for the
       * load or its disk has stalled twice.
       */
      readonly startsCooldown?: boolean;
    }
  /** The group's servers have changed, with the log entry at `index`. That entry may not be committed yet. */
  | { readonly type: 'configuration'; readonly index: LogIndex; readonly configuration: Configuration }
  /** The state machine has applied the entries up to `index`. */
  | { readonly type: 'applied'; readonly index: LogIndex }
  /** This server has recovered from a possible loss of log entries, or of its term and vote. */
  | { readonly type: 'recovered' }
  /** Another server has connected and has sent its current address. */
  | { readonly type: 'heard'; readonly peer: ServerId; readonly address: string }
  /**
   * Another server has tried to reach this one under the group name `<this group>+<suffix>`. A group gets such a
   * suffix when it is restored, recovered or forked. `group` is the name that the other server used.
   */
  | { readonly type: 'called'; readonly group: string }
  /**
   * The servers' state machines have diverged. If `isAside` is true, this server is quarantined: it serves no reads and
   * does not lead.
   */
  | { readonly type: 'differ'; readonly difference: ReplicaDifference; readonly isAside: boolean }
  /**
   * Ends a `differ` alert: the states are equal again, the deviating servers have left, or an operator has cleared it.
   */
  | { readonly type: 'agree' }
  /** This server has stopped because its disk failed or it detected a bug. */
  | { readonly type: 'fault'; readonly error: GrpError };

/** The timeout and session of a proposal. */
export interface ProposeOptions {
  /** How long to wait for the response (default 5 s). */
  readonly timeoutMs?: Millis;
  /**
   * Makes it safe to retry the command, which is then applied at most once. `id` comes from `openSession`, `sequence`
   * numbers the session's commands from 1, and `acknowledged` is the lowest number whose response you still lack.
   */
  readonly session?: { readonly id: LogIndex; readonly sequence: number; readonly acknowledged: number };
  /** Stops waiting and throws the signal's reason. The command may still be executed. */
  readonly signal?: AbortSignal;
}

/** How a linearizable read is confirmed, and how long it may take. */
export interface ReadOptions {
  /**
   * `read-index` (the default) confirms the leadership with a round of heartbeats. `lease` lets a leader skip these
   * messages, but relies on clocks: see the setting `clockDriftMax`.
   */
  readonly mode?: 'read-index' | 'lease';
  readonly timeoutMs?: Millis;
  readonly signal?: AbortSignal;
}

/** One server of a Raft group. */
export interface Raft extends Listenable<RaftEvent>, Closable {
  /** Reads the log, restores the state machine, and joins the group. */
  start(): Promise<void>;
  /** Hands over the leadership and stops. Pending requests fail. The log and the network stay open. */
  close(): Promise<void>;
  /**
   * Replicates a command, and returns the state machine's response once this server has applied it. Call it on the
   * leader.
   * @throws GrpError RAFT_NOT_LEADER, RAFT_NO_LEADER, RAFT_TRANSFERRING, RAFT_OVERLOADED, RAFT_LOW_ON_SPACE,
   * RAFT_OVERWRITTEN, RAFT_COMMAND_TOO_LONG, RAFT_FULL (after any of these, the command was not executed),
   * RAFT_OUTCOME_UNKNOWN, RAFT_SESSION_REFUSED, RAFT_ANSWER_LOST
   */
  propose(command: Uint8Array, options?: ProposeOptions): Promise<Uint8Array>;
  /**
   * Opens a session and returns its id, for the option `session` of `propose`.
   * @throws as `propose`
   */
  openSession(options?: WaitOptions): Promise<LogIndex>;
  /**
   * Waits until the state machine can be read linearizably, then calls `query` and returns its result. This works on
   * followers too. In `lease` mode, `query` is called again if the lease expires during the read.
   * @throws as `propose`; CALLBACK_FAILED if `query` throws
   */
  read<Value>(query: () => Value, options?: ReadOptions): Promise<Value>;
  /**
   * Returns true if this server is the leader, holds a valid lease, and has applied all committed entries. You can then
   * read the state machine immediately, and the read is linearizable without any message. Otherwise, use `read`. Leases
   * rely on clocks: see the setting `clockDriftMax`.
   */
  isLeased(): boolean;
  /**
   * Adds, removes, promotes or demotes servers. All steps take effect together, as one change of the configuration.
   * If they change more than one voter, the group uses joint consensus.
   * @throws as `propose`, RAFT_CHANGE_REFUSED
   */
  change(steps: readonly MembershipStep[], options?: WaitOptions): Promise<void>;
  /** Hands over the leadership to `to`, or to the best other voter. Returns false if no other server took over. */
  transfer(to?: ServerId, options?: TransferOptions): Promise<boolean>;
  /**
   * Starts a snapshot, without waiting for it. `status().snapshotIndex` changes when the snapshot is finished.
   * @throws GrpError RAFT_STOPPED
   */
  snapshot(): void;
  status(): RaftStatus;
  /** The same as `close`. */
  [Symbol.asyncDispose](): Promise<void>;
}
