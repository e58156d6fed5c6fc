// The Prometheus metrics of the Raft servers in one process, labelled by group.
import { judgeGroup, type Histogram, type Registry, type Sample } from '@grp/core/internal';
import type { RaftNetwork } from '../network/network.ts';
import type { RaftStatus } from '../protocol/machine.ts';
import type { Raft } from '../server/api.ts';
import type { ReplicaConsistency } from './consistency.ts';
import type { GroupManager } from './group/manager.ts';
import type { NotReady } from './readiness.ts';

/** The part of a `ManagedServer` that is measured. */
interface MeasuredServer {
  readonly group: string;
  readonly isServing: boolean;
  readonly raft: Raft;
  readonly manager: GroupManager;
  readonly consistency: ReplicaConsistency;
  readonly leaderChanges: number;
  readonly syncs: Histogram;
  notReady(): NotReady | undefined;
}

const roles = ['follower', 'pre-candidate', 'candidate', 'leader'] as const;

/** Makes a collector that reads one value from each server and labels it with the group. */
const each = (read: (status: RaftStatus, server: MeasuredServer) => number) => (servers: readonly MeasuredServer[]) =>
  servers.map((server): Sample => [{ group: server.group }, read(server.raft.status(), server)]);

/** Registers the metrics of the servers that `all` returns, and of the network that they share. */
export function addRaftMetrics(registry: Registry, all: () => readonly MeasuredServer[], network: RaftNetwork): void {
  registry.add(() => all().filter(({ isServing }) => isServing), {
    grp_raft_term: ['The term this server is in.', each(({ term }) => term)],
    grp_raft_commit_index: ['Index of the last entry that is known to be committed.', each((own) => own.commitIndex)],
    grp_raft_applied_index: ['Index of the last entry that the state machine has.', each((own) => own.appliedIndex)],
    grp_raft_last_index: ['Index of the last entry in the log.', each(({ lastIndex }) => lastIndex)],
    grp_raft_durable_index: [
      'Index of the last entry that survives a power cut here.',
      each((own) => own.durableIndex),
    ],
    grp_raft_has_leader: ['1 where a leader is known.', each(({ leader }) => (leader === undefined ? 0 : 1))],
    grp_raft_format_level: [
      'Format level that a release must read to run here.',
      each((_, { consistency }) => consistency.level.required),
    ],
    grp_raft_machine_version: [
      'Version of the state machine that is in force.',
      each((_, { consistency }) => consistency.versions.current),
    ],
    grp_raft_replicas_differ: [
      '1 if the servers of the Raft group have different states or outcomes.',
      each((_, { consistency }) => Number(consistency.check.difference !== undefined)),
    ],
    grp_raft_snapshot_failures_total: [
      'Snapshots that have failed. Until one succeeds, the log keeps growing.',
      each((_, { consistency }) => consistency.snapshotFailures.count),
    ],
    grp_raft_voters: ['Servers that vote.', each(({ configuration }) => configuration.voters.length)],
    grp_raft_failures_tolerated: [
      'How many more voter failures the Raft group tolerates; negative: writes have stopped.',
      each((_, { manager }) => judgeGroup(manager.reports()).tolerance),
    ],
    grp_raft_role: [
      '1 for the role this server has, 0 for the others.',
      (servers) =>
        servers.flatMap(({ group, raft }) =>
          roles.map((role): Sample => [{ group, role }, raft.status().role === role ? 1 : 0]),
        ),
    ],
    grp_raft_leader_changes_total: ['Leaders that this server has followed.', each((_, own) => own.leaderChanges)],
  });
  registry.add(all, {
    grp_raft_ready: [
      '1 if this server belongs to its Raft group, has a leader and has caught up.',
      (servers) => servers.map((server): Sample => [{ group: server.group }, Number(server.notReady() === undefined)]),
    ],
  });
  registry.add(() => network, {
    grp_raft_dropped_total: ['Messages and streams from peers that were of no use.', (own) => own.droppedCount],
  });
  registry.addHistogram(
    'grp_raft_sync_duration_seconds',
    'Time in which the disk has made a write to the log durable.',
    () => all().map(({ group, syncs }) => [{ group }, syncs]),
  );
}
