// The interface of one server: its ports, options, events and methods.
import type { Clock, Closable, GrpError, Listenable, Logger, Millis, Random } from '@grp/core';
import type { Log } from '@grp/storage';
import type { Budget } from '../managed/budget.ts';
import type { ReplicaDifference } from '../managed/check/rules.ts';
import type { TransferOptions, WaitOptions } from '../checks.ts';
import type { RaftConfig, RaftPreset } from '../config.ts';
import type { MembershipStep } from '../protocol/effects.ts';
import type { GroupGreeting, RaftNetwork } from '../network/network.ts';
import type { RaftStatus } from '../protocol/machine.ts';
import type { Serving } from './serve-client.ts';
import type { DiskState } from '../state/disk-state.ts';
import type { StateMachine } from '../state/state-machine.ts';
import type { Configuration, LogIndex, RoleName, ServerId, Term } from '../protocol/types.ts';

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
  /** Gets errors that no call waits for: of listeners and of snapshots. Default: a process warning. */
  readonly onError?: ((error: GrpError) => void) | undefined;
  /** For grp's own assembly: the `ReplicaConsistency` of `@grp/raft/protocol`. */
  readonly overseer?: ReplicaGuard;
  /** For grp's own assembly: the `Budget` of `@grp/raft/protocol`. */
  readonly budget?: Pick<Budget, 'attach' | 'propose'> | undefined;
  /** For grp's own assembly: `onDisk` of a `valueMachine` of `@grp/raft/protocol`. */
  readonly onDisk?: DiskState | undefined;
}

export type Join = RaftNetwork['join'];

/** What a server asks the guard of its replica. */
export interface ReplicaGuard {
  /** Why a client's command must not be stored; undefined: it may be, at once. */
  readonly admit: Serving['admit'];
  attach(server: GuardedServer): void;
  /** Called at each failure, while `onError` gets a lasting one only once a minute. */
  onSnapshotFailed?(cause: unknown): void;
  /** Stands between the server and the network, which it joins with `join`. */
  join?(options: Parameters<Join>[0], join: Join): ReturnType<Join>;
}

/** What the guard of a replica tells its server. */
export interface GuardedServer {
  /** With an error, the server does not lead, and its reads fail with this error. It still stores and votes. */
  standAside(why: GrpError | undefined): void;
  emit(event: RaftEvent): void;
}

/** An event of a server. */
export type RaftEvent =
  | {
      readonly type: 'role';
      readonly role: RoleName;
      readonly term: Term;
      readonly leader: ServerId | undefined;
      /** It has given up the leadership because it was too slow for the load. */
      readonly hasYielded?: boolean;
      /** It has yielded, or its disk has stalled twice. So it has the lowest priority for at least five minutes. */
      readonly startsCooldown?: boolean;
    }
  | { readonly type: 'configuration'; readonly index: LogIndex; readonly configuration: Configuration }
  | { readonly type: 'applied'; readonly index: LogIndex }
  | { readonly type: 'recovered' }
  /** Another server has connected and has sent its current address. */
  | { readonly type: 'heard'; readonly peer: ServerId; readonly address: string }
  /** Another server has connected for a group whose name is this group's name, `+` and a suffix. */
  | { readonly type: 'called'; readonly group: string }
  /** The replicas differ. `isAside`: this server is quarantined, so it serves no reads and does not lead. */
  | { readonly type: 'differ'; readonly difference: ReplicaDifference; readonly isAside: boolean }
  /** The alert has ended: the states are equal again, the odd servers have left, or an operator has cleared it. */
  | { readonly type: 'agree' }
  /** The disk failed, or a bug was found: this server has stopped. */
  | { readonly type: 'fault'; readonly error: GrpError };

/** The timeout and session of a proposal. */
export interface ProposeOptions {
  /** How long to wait for the response (default 5 s). */
  readonly timeoutMs?: Millis;
  /** For exactly-once: the session's id, the command's number, and the first number without a response. */
  readonly session?: { readonly id: LogIndex; readonly sequence: number; readonly acknowledged: number };
  /** Stops waiting and throws the signal's reason. The command may still be executed. */
  readonly signal?: AbortSignal;
}

/** How a linearizable read is confirmed, and how long it may take. */
export interface ReadOptions {
  /** `lease` needs no message, but relies on clocks: see `clockDriftMax` (default `read-index`). */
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
  /** The same as `close`. */
  stop(): Promise<void>;
  /**
   * Returns the state machine's response when the command was applied on this server.
   * @throws GrpError RAFT_NOT_LEADER, RAFT_NO_LEADER, RAFT_TRANSFERRING, RAFT_OVERLOADED, RAFT_LOW_ON_SPACE,
   * RAFT_OVERWRITTEN, RAFT_COMMAND_TOO_LONG, RAFT_FULL (in all of these nothing was done), RAFT_OUTCOME_UNKNOWN,
   * RAFT_SESSION_REFUSED, RAFT_ANSWER_LOST
   */
  propose(command: Uint8Array, options?: ProposeOptions): Promise<Uint8Array>;
  /** Opens a session; its id. @throws as `propose` */
  openSession(options?: WaitOptions): Promise<LogIndex>;
  /**
   * Calls `query` when it can read the state machine linearizably. Works on every server.
   * @throws as `propose`; CALLBACK_FAILED if `query` throws
   */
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
  transfer(to?: ServerId, options?: TransferOptions): Promise<boolean>;
  /** Starts a snapshot. When it is finished, `snapshotIndex` of the status changes. @throws GrpError RAFT_STOPPED */
  snapshot(): void;
  status(): RaftStatus;
  /** As `close`. */
  [Symbol.asyncDispose](): Promise<void>;
}
