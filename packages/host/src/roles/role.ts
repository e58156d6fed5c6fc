import type { Streams } from '@grp/core';
import type { StateMachine } from '@grp/raft';
import type { Network } from '@grp/transport-udp';
import type { History } from '../data/history.ts';
import type { EventHub } from '../http/events.ts';
import type { Router } from '../http/router.ts';
import type { Registry } from '@grp/core/metrics';
import type { FaultSet } from '../network/faults.ts';
import type { HostContext, ResolvedOptions } from '../options/options.ts';
import type { RolePort } from '../network/ports.ts';
import type { Departure } from '../raft/departure.ts';
import type { HostedGroup } from '../raft/hosted-group.ts';
import type { RaftHost } from '../raft/raft-host.ts';
import type { Replicated, ReplicatedMachine } from '../raft/replicate.ts';
import type { DeclaredOptions } from './role-options.ts';
import type { RunningRole } from './running-role.ts';
import type { HostStatus } from '../health/status.ts';

/** What a role is, before it has options. It must load fast: `open` can import the code that does the work. */
export interface RoleDefinition<Options = never, Service = unknown> extends DeclaredOptions {
  /** One line for the help. */
  readonly summary: string;
  /** `import.meta.url` of the file that exports the role. With it, the thread of `openKv({ thread: true })` can load it. */
  readonly module?: string;
  /** A port of its own, for other nodes or for clients. */
  readonly port?: RolePort;
  /** It keeps a replicated log, so the host opens the port of raft and needs a data directory. */
  readonly replicated?: boolean | ReplicatedFacts;
  /** These roles are opened before it. The host adds those that it was not given. */
  readonly needs?: readonly (() => Role)[];
  /** `membership`: its service is the `Membership` of the host. `api`: it serves the routes of all roles. */
  readonly provides?: 'membership' | 'api';
  /** It only gives access to the other roles, so the status does not list it. */
  readonly isFrontEnd?: boolean;
  /** Checks the options before anything is opened. @throws GrpError NODE_OPTION_INVALID */
  check?(host: ResolvedOptions<Role>, options: Options): void;
  /** Builds the role. It must not contact other nodes before `start`. */
  open(context: RoleContext, options: Options): RunningRole<Service> | Promise<RunningRole<Service>>;
}

/** What is needed to recover the group of a role in the directory of a stopped node. */
export interface ReplicatedFacts {
  readonly group: string;
  /** A directory in the data directory whose content has a meaning only with the log of the group. */
  readonly contentFolder?: string;
  /** The role's own names at the top of that directory (default: all). If it is a link or a mount, others stay in place. */
  readonly contentNames?: RegExp;
  offline(): Promise<OfflineState>;
}

/** The state machine of a group without a running node. */
export interface OfflineState {
  readonly stateMachine: StateMachine;
  /** Called before an entry that raises the format level is applied, as on a running node. */
  readonly raiseLevel?: (level: number) => void;
  /** Changes the restored state before it begins a new group. */
  readonly rewrite?: () => void;
  /** Commands that end the log of the old group. */
  readonly lastCommands?: () => readonly Uint8Array[];
  /** The names of the stored files of which this locked data directory has no replica. */
  readonly lackedFiles?: (dataDir: string) => Promise<readonly string[]>;
}

/** A role with its options, as `createHost` takes it. One value can be used for several hosts. */
export interface Role<Service = unknown> {
  readonly definition: RoleDefinition<never, Service>;
  readonly options: unknown;
}

/** Makes a role from its options. It also names the role in `service`. */
export interface RoleFactory<Options = never, Service = unknown> {
  (...options: {} extends Options ? [options?: Options] : [options: Options]): Role<Service>;
  readonly definition: RoleDefinition<Options, Service>;
}

/** What a role gets from its host. */
export interface RoleContext extends HostContext {
  readonly options: ResolvedOptions<Role>;
  /** The sockets of its port. Without one that the host has opened, those of raft. */
  readonly network: () => Network;
  /** The service of a role that was opened before this one; undefined: the host does not have it. */
  readonly service: ServiceOf;
  /** Replicates a state on all nodes with this role. The host starts and stops its group. Call it once, in `open`. */
  readonly replicate: <State, Command, Answer>(
    machine: ReplicatedMachine<State, Command, Answer>,
  ) => Replicated<State, Command, Answer>;
  /** The raft groups of this node, for a role that has a state machine of bytes and runs its group itself. */
  readonly raft: () => RaftHost;
  /** The whole node, for front ends. It is complete when all roles are open. */
  readonly host: HostControl;
}

/** Finds the service of a role, which is named by its factory or its value. */
export type ServiceOf = <Service>(role: Pick<Role<Service>, 'definition'>) => Service | undefined;

/** What front ends, such as the HTTP API, can read and do. */
export interface HostControl {
  readonly roles: ReadonlyMap<string, RunningRole>;
  readonly registry: Registry;
  readonly events: EventHub;
  readonly history: History;
  readonly faults: FaultSet;
  /** The streams on which other nodes ask for the status of this one. */
  readonly statusStreams: readonly Streams[];
  status(): HostStatus;
  groups(): readonly HostedGroup[];
  departure(): Promise<Departure>;
  /** Adds the routes of raft and of all roles. */
  routes(router: Router): void;
  /** As `closed` of the host. */
  readonly closed: Promise<Error | undefined>;
  /** Begins to stop the node. */
  stop(how: { readonly leave: boolean; readonly timeoutMs?: number }): void;
}
