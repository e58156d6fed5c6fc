// Snapshots on demand, for an operator's request, a backup or a new format level. `ManagedServer` (managed-server.ts)
// offers these functions as methods, and documents them. `Raft` only starts a snapshot, so they poll its status.
import type { Clock, Millis } from '@grp/core';
import { defined, sleep } from '@grp/core/internal';
import type { Log, SnapshotReader } from '@grp/storage';
import { raftError } from '../errors.ts';
import type { ReplicaConsistency } from '../managed/consistency.ts';
import { levelEntry } from '../managed/level/rules.ts';
import { allVoters } from '../protocol/configurations.ts';
import type { Raft } from '../server/api.ts';
import { compactThrough } from '../server/node.ts';
import { snapshotError } from '../server/snapshot-failures.ts';

interface SnapshotServer {
  /** @throws GrpError RAFT_STARTING */
  readonly raft: Raft;
  readonly clock: Clock;
  readonly consistency: ReplicaConsistency;
}

/** How often to recheck the status. */
const recheckMs: Millis = 20;
/** How long `openBackup` waits for a leader to be elected. */
const leaderWaitMs: Millis = 2_000;

export async function takeSnapshot(server: SnapshotServer, timeoutMs: Millis, signal?: AbortSignal): Promise<boolean> {
  const { raft, clock, consistency } = server;
  const deadline = clock.now() + timeoutMs;
  const { id, appliedIndex } = raft.status();
  const failedBefore = consistency.snapshotFailures.count;
  if (raft.status().snapshotIndex < appliedIndex) raft.snapshot();

  while (raft.status().snapshotIndex < appliedIndex) {
    const { count, cause } = consistency.snapshotFailures;
    const isLate = clock.now() > deadline;
    const failureCount = count - failedBefore;
    // A single failure is reported only when there is no time left for another attempt.
    if (failureCount >= 2 || (failureCount === 1 && isLate)) throw snapshotError(id, cause);
    if (isLate) return false;
    signal?.throwIfAborted();
    await sleep(clock, recheckMs);
  }
  return true;
}

export async function raiseBySnapshot(server: SnapshotServer, level: number, signal: AbortSignal): Promise<boolean> {
  const { raft, clock, consistency } = server;
  const { id, configuration } = raft.status();
  if (allVoters(configuration).some((voter) => voter !== id)) return false;

  // A learner that had received the entry would not need the snapshot, and would never install it.
  await consistency.level.withoutPeers(async () => {
    await raft.propose(levelEntry(level), { signal });
    // The response can arrive before `appliedIndex` includes the entry.
    const { commitIndex } = raft.status();
    compactThrough(raft, commitIndex);
    while (raft.status().firstIndex <= commitIndex) {
      signal.throwIfAborted();
      await sleep(clock, recheckMs);
    }
  });
  return true;
}

export async function openBackup(
  server: SnapshotServer,
  log: Log,
  timeoutMs: Millis,
  signal?: AbortSignal,
): Promise<SnapshotReader> {
  const { raft, clock } = server;
  const deadline = clock.now() + Math.min(timeoutMs, leaderWaitMs);
  while (raft.status().leader === undefined && clock.now() < deadline) {
    signal?.throwIfAborted();
    await sleep(clock, recheckMs);
  }
  // A linearizable read waits until this server has applied everything that was acknowledged.
  await raft.read(() => undefined, defined({ timeoutMs, signal }));
  if (!(await takeSnapshot(server, timeoutMs, signal))) {
    throw raftError('RAFT_SNAPSHOT_SLOW', { context: { timeoutMs } });
  }
  return log.snapshots.open();
}
