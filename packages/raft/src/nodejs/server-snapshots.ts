// Snapshots on demand, for an operator's request or a backup. `ManagedServer` (managed-server.ts) offers both functions
// as methods, and documents them. `Raft` only starts a snapshot, so these functions poll its status for the result.
import type { Clock, Millis } from '@grp/core';
import { defined, sleep } from '@grp/core/internal';
import type { Log, SnapshotReader } from '@grp/storage';
import { raftError } from '../errors.ts';
import type { ReplicaConsistency } from '../managed/consistency.ts';
import type { Raft } from '../server/api.ts';
import { snapshotError } from '../server/snapshot-failures.ts';

interface SnapshotServer {
  /** @throws GrpError RAFT_STARTING */
  readonly raft: Raft;
  readonly clock: Clock;
  readonly consistency: ReplicaConsistency;
}

/** How often `takeSnapshot` and `openBackup` recheck the status. */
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
