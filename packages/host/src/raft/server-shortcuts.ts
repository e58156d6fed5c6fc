import { defined, type Millis } from '@grp/core';
import type { Histogram } from '@grp/core/metrics';
import type { MembershipStep, Raft } from '@grp/raft';
import type { ManagedServer } from '@grp/raft/internal';
import type { Budget, GroupManager, ReplicaConsistency } from '@grp/raft/protocol';
import type { SnapshotReader } from '@grp/storage';

/**
 * The members of a `HostedGroup` that only pass on to its server. Roles of other authors reach them through
 * `host.groups()`, so they stay. Add none: use `group.server`.
 */
export abstract class ServerShortcuts {
  abstract readonly server: ManagedServer;

  /** Decides to which group this server belongs, and who votes. */
  get manager(): GroupManager {
    return this.server.manager;
  }

  /** Its format level, the version of its state machine, and the comparison of its replicas. */
  get consistency(): ReplicaConsistency {
    return this.server.consistency;
  }

  /** @deprecated Use `manager`. */
  get keeper(): GroupManager {
    return this.manager;
  }

  /** @deprecated Use `consistency`. */
  get overseer(): ReplicaConsistency {
    return this.consistency;
  }

  /** The memory for its state; undefined: the size of the state is not known. */
  get budget(): Budget | undefined {
    return this.server.budget;
  }

  /** The fsync latency of its log. */
  get syncs(): Histogram {
    return this.server.syncs;
  }

  get leaderChanges(): number {
    return this.server.leaderChanges;
  }

  /** Set in a group that was restored, recovered or forked. */
  get lineage(): string | undefined {
    return this.server.identity?.lineage;
  }

  /** The server. @throws GrpError RAFT_STARTING before it runs, and while it must not serve */
  get raft(): Raft {
    return this.server.raft;
  }

  /** Whether it can serve: it has read its disk, lacks no acknowledged entries, and is in the cluster's group. */
  get serving(): boolean {
    return this.server.isServing;
  }

  /** Whether an operator has removed this server from the group. */
  get isRemoved(): boolean {
    return this.manager.isRemoved;
  }

  /** The servers of the former group, if this server has continued alone. */
  get formerServers(): readonly string[] {
    return this.server.identity?.former ?? [];
  }

  /** The group's name on the wire. */
  get wireName(): string {
    return this.server.wireName;
  }

  /** Whether it has no log yet and belongs to no group. */
  get isEmpty(): boolean {
    return this.server.isEmpty;
  }

  /** Whether this server, as the only voter, has dropped an incomplete end of its log at its start. */
  get hasDroppedWrites(): boolean {
    return this.server.hasDroppedWrites;
  }

  /** The corruption that the server has found on its disk within the last day. */
  get damage(): string | undefined {
    return this.server.damage;
  }

  /**
   * An operator's change of the servers, on the leader. A step names a server or its node. A learner that it adds or
   * demotes stays one until it is promoted.
   * @throws as `change` of `Raft`
   */
  async change(steps: readonly MembershipStep[], timeoutMs: Millis | undefined): Promise<void> {
    await this.manager.changeByOperator(steps, defined({ timeoutMs }));
  }

  /** Takes a snapshot of the current state. False: it was not finished within `timeoutMs`. */
  takeSnapshot(timeoutMs: number): Promise<boolean> {
    return this.server.takeSnapshot(timeoutMs);
  }

  /** A snapshot with everything that was acknowledged before the call. @throws GrpError RAFT_SNAPSHOT_SLOW, as `read` */
  openBackup(timeoutMs: number): Promise<SnapshotReader> {
    return this.server.openBackup(timeoutMs);
  }
}
