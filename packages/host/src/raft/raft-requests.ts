// Implements the HTTP requests under `/v1/raft/` that api.ts declares, such as those for a group's status, a membership
// change or a snapshot.
import { defined } from '@grp/core/internal';
import { changeServers, transferLeadership, type Change, raftError } from '@grp/raft/internal';
import { asDocument } from '../api/documents.ts';
import { nodeError } from '../errors.ts';
import type { HostedGroup } from './hosted-group.ts';

const snapshotTimeoutMs = 10_000;

/** The handlers. Each takes the name of a group, and uses the node's first group if the name is undefined. */
export class RaftRequests {
  readonly #groups: () => readonly HostedGroup[];

  constructor(groups: () => readonly HostedGroup[]) {
    this.#groups = groups;
  }

  /** @throws GrpError RAFT_GROUP_UNKNOWN */
  find(name: string | undefined): HostedGroup {
    const all = this.#groups();
    const group = name === undefined ? all[0] : all.find((one) => one.name === name);
    if (group !== undefined) return group;
    const groups = all.map((one) => one.name).join(', ');
    throw nodeError('RAFT_GROUP_UNKNOWN', { context: { group: name ?? '', groups } });
  }

  status(name: string | undefined): RaftStatusDocument {
    return raftStatus(this.find(name));
  }

  /** Changes the membership of a group, and resolves with the leader's status. */
  change(name: string | undefined, change: Change): Promise<RaftStatusDocument> {
    return changeServers(this.find(name).server, change) as Promise<RaftStatusDocument>;
  }

  async snapshot(name: string | undefined, timeoutMs = snapshotTimeoutMs): Promise<RaftStatusDocument> {
    const group = this.find(name);
    if (!(await group.server.takeSnapshot(timeoutMs))) {
      throw raftError('RAFT_SNAPSHOT_SLOW', { context: { timeoutMs } });
    }
    return raftStatus(group);
  }

  /**
   * Compares the digests of the group's replicas. With `clearsAlarm`, it first clears the alarm of an earlier
   * difference.
   * @throws GrpError RAFT_REPLICAS_DIFFER, RAFT_NOT_VERIFIED
   */
  async verify(name: string | undefined, timeoutMs: number | undefined, clearsAlarm = false) {
    const { group, consistency } = this.find(name).server;
    if (clearsAlarm) await consistency.check.clear();
    const { index, isEqual, digests } = await consistency.check.verify(defined({ timeoutMs }));
    if (consistency.problem !== undefined) throw consistency.problem;
    return asDocument('raft.verify', { group, index, isEqual, digests });
  }

  /** Transfers the leadership to the server `to`. If that is undefined, the leader chooses the best successor. */
  async transfer(name: string | undefined, to: string | undefined) {
    const { from, leader } = await transferLeadership(this.find(name).server, to);
    return asDocument('raft.transfer', { from, leader });
  }
}

/** The document `grp.raft.status/1`. After a membership change, it can contain a warning about the new server. */
export type RaftStatusDocument = ReturnType<typeof raftStatus> & { readonly warning?: string };

/** `GET /v1/raft/status`: the status of one server of a group, and the addresses of the others. */
export function raftStatus(group: HostedGroup) {
  const { configuration, ...status } = group.raft.status();
  const { id, role, term, leader, commitIndex, appliedIndex, lastIndex, durableIndex, firstIndex } = status;
  const followers: Readonly<Record<string, { readonly match: number; readonly next: number; readonly mode: string }>> =
    status.followers;
  const permanent = group.server.manager.permanentLearners();
  return asDocument('raft.status', {
    group: group.name,
    ...defined({ groupId: group.server.manager.finalId }),
    name: group.nodeName,
    id,
    role,
    term,
    leader: leader ?? null,
    commitIndex,
    appliedIndex,
    lastIndex,
    voters: configuration.voters,
    learners: configuration.learners,
    ...defined({ permanentLearners: permanent.length === 0 ? undefined : permanent }),
    outgoing: configuration.outgoing,
    addresses: configuration.addresses,
    firstIndex,
    snapshotIndex: status.snapshotIndex,
    durableIndex,
    recovering: status.isRecovering,
    caughtUp: status.isCaughtUp,
    removed: group.server.manager.isRemoved,
    ...defined({
      leaving: group.server.manager.isLeaving || undefined,
      full: status.isLowOnSpace === true || undefined,
    }),
    notReady: group.notReady()?.reason ?? null,
    servers: group.servers(),
    followers,
  });
}
