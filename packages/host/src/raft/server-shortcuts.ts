// The base class of `HostedGroup`. It holds the members that merely delegate to the group's `ManagedServer`.
import type { Millis } from '@grp/core';
import { defined, type Histogram } from '@grp/core/internal';
import type { MembershipStep, Raft } from '@grp/raft';
import type { ManagedServer } from '@grp/raft/internal/node';
import type { Budget, GroupManager, ReplicaConsistency } from '@grp/raft/internal';
import type { SnapshotReader } from '@grp/storage';

/** The members of a `HostedGroup` that delegate to its `server`. */
export abstract class ServerShortcuts {
  abstract readonly server: ManagedServer;

  /** Decides which group this server belongs to, and which servers vote. */
  get manager(): GroupManager {
    return this.server.manager;
  }

  /** Tracks the group's format level and the version of its state machine, and compares its replicas. */
  get consistency(): ReplicaConsistency {
    return this.server.consistency;
  }

  /** The memory budget of the group's state. Undefined if the role does not report the size of its state. */
  get budget(): Budget | undefined {
    return this.server.budget;
  }

  /** The fsync latency of its log. */
  get syncs(): Histogram {
    return this.server.syncs;
  }

  /** How many `role` events have named a leader. It is 0 until this server has seen a leader. */
  get leaderChanges(): number {
    return this.server.leaderChanges;
  }

  /**
   * Distinguishes a restored, recovered or forked group from the group that it came from. Undefined in other groups.
   */
  get lineage(): string | undefined {
    return this.server.identity?.lineage;
  }

  /**
   * The running Raft server.
   * @throws GrpError RAFT_STARTING before the server runs, and while it must not serve
   */
  get raft(): Raft {
    return this.server.raft;
  }

  /** Whether this server can serve: it has read its disk, lacks no acknowledged entries, and is in the right group. */
  get serving(): boolean {
    return this.server.isServing;
  }

  /** Whether an operator has removed this server from the group. */
  get isRemoved(): boolean {
    return this.manager.isRemoved;
  }

  /** If this server has been recovered into a new group, the ids of the other servers of its former group. */
  get formerServers(): readonly string[] {
    return this.server.identity?.former ?? [];
  }

  /** The group's name in messages: `NAME`, or `NAME+LINEAGE` if it has a lineage. */
  get wireName(): string {
    return this.server.wireName;
  }

  /** Whether this server has no log yet and belongs to no group. */
  get isEmpty(): boolean {
    return this.server.isEmpty;
  }

  /** Whether this server, as the only voter, discarded an incomplete tail of its log at startup. */
  get hasDroppedWrites(): boolean {
    return this.server.hasDroppedWrites;
  }

  /** The corruption that the server has found on its disk within the last day. */
  get damage(): string | undefined {
    return this.server.damage;
  }

  /**
   * Changes the group's membership on behalf of an operator. Call it on the leader. A step may name a server or its
   * node. A server that is added as a learner or demoted stays a learner until it is explicitly promoted.
   * @throws the errors of `Raft.change`
   */
  async change(steps: readonly MembershipStep[], timeoutMs: Millis | undefined): Promise<void> {
    await this.manager.changeByOperator(steps, defined({ timeoutMs }));
  }

  /** Takes a snapshot of the current state. Resolves with false if it is not finished within `timeoutMs`. */
  takeSnapshot(timeoutMs: number): Promise<boolean> {
    return this.server.takeSnapshot(timeoutMs);
  }

  /**
   * Opens a snapshot that includes every write acknowledged before the call.
   * @throws GrpError RAFT_SNAPSHOT_SLOW, and the errors of `Raft.read`
   */
  openBackup(timeoutMs: number): Promise<SnapshotReader> {
    return this.server.openBackup(timeoutMs);
  }
}
