import type { Address } from '@grp/core';
import type { GroupReports } from '@grp/core/judgement';
import type { Capacity } from '../health/capacity.ts';
import type { TlsFiles } from '../clients/tls-files.ts';
import type { DiskContents } from '../data/disk-contents.ts';
import type { Impaired, Unready } from '../health/codes.ts';
import type { HttpRequest, Router } from '../http/router.ts';
import type { Registry } from '@grp/core/metrics';
import type { RoleStop } from '../network/ports.ts';

/** A live member, as stored for the next start. */
export interface Peer {
  readonly name: string;
  readonly address: Address;
}

/** A reason why a node may not go. */
export interface Obstacle {
  readonly reason: string;
  /** About how long it lasts. Absent: it does not pass without help. */
  readonly waitMs?: number;
  /** The role cannot tell whether the node may go (default false). */
  readonly isUnknown?: boolean;
}

/** What a node that retires still has to move. It is done when both numbers are 0. */
export interface RetireProgress {
  readonly filesLeft: number;
  readonly bytesLeft: number;
  /** Why it cannot finish without help. */
  readonly obstacle?: string;
}

/** What has become of the attempt to forget a dead node. */
export interface Forgetting {
  /** Something was removed. */
  readonly isRemoved: boolean;
  /** Why something may be left. */
  readonly obstacle?: string;
}

/** A further port of a role. */
interface Endpoint {
  readonly port: number;
  /** The status shows it under the name of the endpoint. */
  readonly url?: string;
  /** What other hosts can read, because the port has no TLS. The host logs it as a warning. */
  readonly exposes?: string;
}

/** Further ports of a role, by name. */
export type Endpoints = Readonly<Record<string, Endpoint>>;

/** An open role. It has only the members that it needs. The host calls them for all roles in turn. */
export interface RunningRole<Service = unknown> {
  /** What the program and other roles get from `service`. */
  readonly service?: Service;
  /** The port that it has opened, with `isOpenedByRole`. */
  readonly port?: number;

  // Its lifecycle, in this order. `stop` and `close` go through the roles backwards, and have a time limit.
  /** Opens ports for clients, when all roles are open. */
  listen?(): Promise<Endpoints>;
  start?(): Promise<void> | void;
  stop?(how: RoleStop): Promise<void>;
  /** Releases what is still needed while other roles stop. */
  close?(): Promise<void> | void;
  /** Uses new TLS files for new connections. Ports from `context.clients` do this themselves. */
  reload?(tls: TlsFiles): void;

  // Its findings. Call `noteReady` of the context when they change; otherwise, the host checks once a second.
  /** Whether it can work, for `/readyz` (default: `notReady` has no reason). */
  ready?(): boolean;
  /** Why it cannot work. */
  notReady?(): Unready | undefined;
  /** A problem with which it still works. */
  warning?(): Impaired | undefined;
  /** What can fill up in it. The host has metrics for each, and warns before the end. */
  capacities?(): readonly Capacity[];
  /** Whether it has started and waits only for other nodes. `host.ready()` waits for this (default: `ready`). */
  started?(): boolean;

  // What operators see.
  routes?(router: Router): void;
  /** Routes for people who are logged in at a front end. */
  userRoutes?(router: Router, userOf: (request: HttpRequest) => string): void;
  /** Ends the credentials that it has given to closed accounts of the chat. Resolves with their ids. */
  endKeys?(isClosed: (account: string) => boolean): Promise<readonly string[]>;
  metrics?(registry: Registry): void;
  /** A few words for its row in the console, such as `12 queues`. */
  summary?(): string;
  /** Further fields of the node's status. */
  status?(): object;

  // Its part in joining and leaving the cluster.
  /** Whether another node has responded. Absent: the role does not ask the seeds. */
  joined?(): boolean;
  /** The node has found its cluster in another way than through a seed. */
  noteJoined?(): void;
  /** It may not create its group, and has found none. Then the node has not joined, even if a seed has responded. */
  lacksGroup?(): boolean;
  /** Other nodes that it knows without the membership, at their ports of this role. */
  peers?(): readonly Peer[];
  /** Why this role on the node `name` may not be stopped now, or lose its disk; empty: it may. Works on every node. */
  obstacles?(name: string, intent: 'stop' | 'discard-disk'): Promise<readonly Obstacle[]>;
  /** The facts of all nodes about their raft groups. The console has this, so that a node can judge roles that it lacks. */
  groupReports?(): Promise<readonly GroupReports[]>;
  /** What another node says about its data directory; undefined: it does not respond. The console has this. */
  diskOf?(name: string): Promise<DiskContents | undefined>;
  /** Begins or continues to move the data of this node away, or ends that. It is called each second. */
  retire?(name: string, how: { readonly isCancelled: boolean }): Promise<RetireProgress>;
  /** Removes a dead node from the replicated state. It is called on one node, when the role's group no longer has it. */
  forget?(name: string): Promise<Forgetting>;
  /** Whether it has signs of life of this node. Such a node cannot be forgotten. */
  hearsPeer?(name: string): boolean;
  /** Removes a dead node from its `peers`. It may lower a quorum only if the operator has declared the node dead. */
  forgetPeer?(name: string, how: { readonly isDeclaredDead: boolean }): Promise<Forgetting>;
}

/** Whether an open role can work. */
export function isRoleReady(role: Pick<RunningRole, 'ready' | 'notReady'>): boolean {
  return role.ready?.() ?? role.notReady?.() === undefined;
}
