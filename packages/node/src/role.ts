import type { Impaired, RoleName, RoleStop, S3Summary, Unready } from './ports.ts';
import type { Group } from '@grp/gms';
import type { Kv } from '@grp/kv';
import type { Swim } from '@grp/swim';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { Registry } from './metrics.ts';
import type { NodeContext } from './options.ts';
import type { RaftHost } from './raft/raft-host.ts';
import type { TlsFiles } from './secrets.ts';

/** The parts that a role gets from its node. */
export interface RoleContext extends NodeContext {
  /** The raft groups of this node, for roles with `peers`. */
  readonly raft: () => RaftHost;
}

/** A reason why a node may not go. */
export interface Obstacle {
  readonly reason: string;
  /** About how long it lasts. Absent: it does not pass without help. */
  readonly waitMs?: number;
}

/** What a node that retires still has to move. It is done when both numbers are 0. */
export interface RetireProgress {
  readonly filesLeft: number;
  readonly bytesLeft: number;
  /** Why it cannot finish without help. */
  readonly obstacle?: string;
}

/** A role that was built but does not contact other nodes before `start`. */
export interface RunningRole {
  readonly swim?: Swim;
  readonly gms?: Group;
  readonly kv?: Kv;
  /** The port of a role that has opened its own. */
  readonly port?: number;
  /** The server for S3 clients. */
  readonly s3?: { readonly port: number; summary(): S3Summary } | undefined;
  start(): Promise<void>;
  /** The node limits the time for this. */
  stop(options: RoleStop): Promise<void>;
  /** Whether the role can work, for `/readyz`. */
  ready(): boolean;
  /** Whether the role has started and waits only for other nodes. `node.ready()` waits for this (default: `ready`). */
  started?(): boolean;
  /** Whether another node has answered. Absent: the role does not ask the seeds. */
  joined?(): boolean;
  /** The node has found its cluster in another way than through a seed. */
  noteJoined?(): void;
  /** It may not create its group, and has found none. Then the node has not joined, even if a seed has answered. */
  lacksGroup?(): boolean;
  /** Why `ready` is false; undefined while it is true. */
  notReady?(): Unready | undefined;
  /** A problem with which the role still works. */
  warning?(): Impaired | undefined;
  /** Why this role on the node `name` may not be stopped now, or lose its disk; empty: it may. Works on every node. */
  obstacles?(name: string, intent: 'stop' | 'discard-disk'): Promise<readonly Obstacle[]>;
  /**
   * Begins or continues to move the data of this node away, or with `isCancelled` ends that. Call it each second, on the
   * node `name` itself.
   */
  retire?(name: string, how: { readonly isCancelled: boolean }): Promise<RetireProgress>;
  /** Uses new TLS files for new connections. */
  reload?(tls: TlsFiles): void;
  /** Adds the role's routes to the HTTP API, below `/v1/<role>/`. */
  routes?(app: FastifyInstance): void;
  /** Adds routes for logged-in users of the web page, if the node has one. */
  webRoutes?(app: FastifyInstance, userOf: (request: FastifyRequest) => string): void;
  metrics?(registry: Registry): void;
}

/** The definition of a role. */
export interface RoleDefinition {
  /** Added to the base port. */
  readonly offset: number;
  readonly protocols: readonly ('udp' | 'tcp')[];
  /** Uses a connected socket for each peer, for much traffic between few peers. */
  readonly connects?: boolean;
  /** Limits for incoming streams, in total and from one IP address (default: those of the network). */
  readonly streams?: { readonly maxStreams: number; readonly maxStreamsPerPeer: number };
  /** The role has raft logs. The node opens one raft port for all such roles. */
  readonly peers?: boolean;
  /** The role opens its port itself, so simulated faults do not affect it. */
  readonly opensPort?: boolean;
  /** Roles that this one needs. They are started, too. */
  readonly needs?: readonly RoleName[];
  /** Absent: this version cannot run the role. */
  readonly build?: (context: RoleContext) => Promise<RunningRole> | RunningRole;
}

/** Every role with its definition. */
export type RoleTable = Readonly<Record<RoleName, RoleDefinition>>;
