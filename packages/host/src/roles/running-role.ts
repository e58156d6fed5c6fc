// `RunningRole` is what a role's `open` returns: the hooks through which the host starts, monitors and stops the role.
// The host wraps each hook before it uses it (role-guard.ts), and calls most of them from lifecycle/open-host.ts.
//
// The last group of hooks supports three ways in which an operator takes a node out (see raft/departure.ts):
// - A stop check asks whether the cluster can do without the node, or without its disk.
// - To "retire" a running node is to move its Raft votes and its files to other nodes.
// - To "forget" a dead node is to remove it from all member lists and groups.
import type { Address } from '@grp/core';
import type { GroupReports, Registry } from '@grp/core/internal';
import type { Capacity } from '../health/capacity.ts';
import type { TlsFiles } from '../clients/tls-files.ts';
import type { DiskContents } from '../data/disk-contents.ts';
import type { Impaired, Unready } from '../health/codes.ts';
import type { HttpRequest, Router } from '../http/router.ts';
import type { RoleStop } from '../network/ports.ts';

/** A node that a role knows. A role may also store its peers, to find them again after a restart. */
export interface Peer {
  readonly name: string;
  readonly address: Address;
}

/** A reason why it is not safe to stop a node or to discard its disk. */
export interface Obstacle {
  readonly reason: string;
  /** Roughly how long the obstacle will last. Absent if it will not go away without the operator's help. */
  readonly waitMs?: number;
  /** True if the role cannot tell whether the action is safe (default false). */
  readonly isUnknown?: boolean;
}

/** What a retiring node still has to move. The role is done when both numbers are 0. */
export interface RetireProgress {
  readonly filesLeft: number;
  readonly bytesLeft: number;
  /** Why the move cannot finish without the operator's help. */
  readonly obstacle?: string;
}

/** The outcome of an attempt to forget a dead node. */
export interface Forgetting {
  /** Whether anything was removed. */
  readonly isRemoved: boolean;
  /** Why traces of the node may remain. */
  readonly obstacle?: string;
}

/** An additional port that a role has opened in `listen`. */
interface Endpoint {
  readonly port: number;
  /** The node's status shows this URL under the endpoint's name. */
  readonly url?: string;
}

/** The additional ports of a role, by name. */
export type Endpoints = Readonly<Record<string, Endpoint>>;

/** A role that has been opened. All members are optional, so a role implements only the hooks that it needs. */
export interface RunningRole<Service = unknown> {
  /** The object that the program and other roles get when they call `service` with this role. */
  readonly service?: Service;
  /** The port that the role has opened itself, if its definition has `port.isOpenedByRole`. */
  readonly port?: number;

  // The life cycle. The host calls `listen`, `start`, `stop` and `close` in this order, for one role after another.
  // `stop` and `close` go through the roles in reverse order, and have a time limit.
  /** Opens ports for clients. It is called once all roles are open. */
  listen?(): Promise<Endpoints>;
  start?(): Promise<void> | void;
  stop?(how: RoleStop): Promise<void>;
  /** Releases the resources that had to stay available while the other roles were stopping. */
  close?(): Promise<void> | void;
  /** Switches new connections to new TLS files. Ports opened through `context.clients` do not need this hook. */
  reload?(tls: TlsFiles): void;

  // Health. The host polls these hooks once a second. Call `context.noteReady` to make it see a change immediately.
  /** Whether the role can do its work, for `/readyz` (default: true if `notReady` returns no reason). */
  ready?(): boolean;
  /** Returns why the role cannot do its work, or undefined if it can. */
  notReady?(): Unready | undefined;
  /** Returns a problem that does not keep the role from working, if there is one. */
  warning?(): Impaired | undefined;
  /** Returns the role's limited resources. The host exports metrics for each, and warns before one runs out. */
  capacities?(): readonly Capacity[];
  /**
   * Whether the role has finished its own start-up, even if it still waits for other nodes. `host.ready()` waits for
   * this (default: the same as `ready`).
   */
  started?(): boolean;

  // Routes, metrics and status.
  routes?(router: Router): void;
  /** Adds routes for people who are logged in at a front end. `userOf` returns the user who sent a request. */
  userRoutes?(router: Router, userOf: (request: HttpRequest) => string): void;
  /** Revokes the credentials that the role has issued to chat accounts that are now closed, and returns their ids. */
  endKeys?(isClosed: (account: string) => boolean): Promise<readonly string[]>;
  metrics?(registry: Registry): void;
  /** Returns a few words for the role's row in the console, such as `12 queues`. */
  summary?(): string;
  /** Returns fields to add to the node's status. */
  status?(): object;

  // Joining and leaving the cluster.
  /** Whether another node has responded to this role. Omit it if the role does not contact the seeds. */
  joined?(): boolean;
  /** Tells the role that the node has found its cluster without the help of a seed. */
  noteJoined?(): void;
  /**
   * Whether the role has found no group to join and is not allowed to create one. While this is true, the node is not
   * treated as joined, even if a seed has responded.
   */
  lacksGroup?(): boolean;
  /**
   * Returns the nodes that the role knows independently of the membership, including this node. Each address is the one
   * at which that node serves this role.
   */
  peers?(): readonly Peer[];
  /**
   * Returns this role's reasons against stopping the node `name` now, or against discarding its disk. An empty list
   * means that it is safe. Any node can be asked, not only the node `name`.
   */
  obstacles?(name: string, intent: 'stop' | 'discard-disk'): Promise<readonly Obstacle[]>;
  /**
   * Collects what all nodes report about their Raft groups. The console role implements this, so that a stop check also
   * covers groups that do not run on this node.
   */
  groupReports?(): Promise<readonly GroupReports[]>;
  /**
   * Asks another node what its data directory contains. Resolves with undefined if that node does not respond. The
   * console role implements this.
   */
  diskOf?(name: string): Promise<DiskContents | undefined>;
  /**
   * Begins or continues to move this node's data to other nodes, or cancels the move if `isCancelled` is set. The host
   * calls it once a second while the node is retiring.
   */
  retire?(name: string, how: { readonly isCancelled: boolean }): Promise<RetireProgress>;
  /**
   * Removes a dead node from the role's replicated state. The host calls it on one node only, after it has removed the
   * dead node from the role's Raft group.
   */
  forget?(name: string): Promise<Forgetting>;
  /** Whether the role sees signs of life from the node `name`. If it does, that node cannot be forgotten. */
  hearsPeer?(name: string): boolean;
  /**
   * Removes a dead node from the role's `peers`. This may lower a quorum only if `isDeclaredDead` is set, which means
   * that the operator vouches that the node is dead.
   */
  forgetPeer?(name: string, how: { readonly isDeclaredDead: boolean }): Promise<Forgetting>;
}

/** Whether a role can do its work, according to `ready`, or to `notReady` if it has no `ready`. */
export function isRoleReady(role: Pick<RunningRole, 'ready' | 'notReady'>): boolean {
  return role.ready?.() ?? role.notReady?.() === undefined;
}
