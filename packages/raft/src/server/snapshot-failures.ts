// Reports the snapshots that a server (node.ts) fails to take or to save, and retries those that the application has
// requested. A failed snapshot is not fatal: the server keeps its log, which grows until a snapshot succeeds.
import { GrpError, type Cancel, type Clock, type Millis, type Report } from '@grp/core';
import { causeText } from '@grp/core/internal';
import { raftError } from '../errors.ts';
import type { LogIndex } from '../protocol/types.ts';
import type { Replica } from './replica.ts';

/**
 * The delay before retrying a failed snapshot that the application requested. The machine retries the snapshots that it
 * schedules itself.
 */
const snapshotRetryMs: Millis = 5_000;
/** A snapshot that keeps failing for the same reason is reported this often. */
const snapshotReportMs: Millis = 60_000;

interface FailurePorts {
  /** The server's id. */
  readonly id: string;
  readonly clock: Clock;
  readonly report: Report;
  /** Returns undefined until the server has started. */
  readonly replica: () => Replica | undefined;
}

/** Returns the error for a failed snapshot. If the state has a value that JSON would change, the hint names the fix. */
export function snapshotError(id: string, cause: unknown): GrpError {
  const isUnwritable = cause instanceof GrpError && cause.code === 'VALUE_NOT_JSON';
  const hint = isUnwritable
    ? `${cause.hint} If your fix changes the state's JSON, raise the state machine's version too. No data is lost, but the log grows until then.`
    : undefined;
  return raftError('RAFT_SNAPSHOT_FAILED', { context: { id, reason: causeText(cause) }, cause, hint });
}

export class SnapshotFailures {
  readonly #ports: FailurePorts;
  #wantedIndex: LogIndex = 0;
  #cancelRetry: Cancel = () => {};
  #lastReport = { problem: '', at: -Infinity };

  constructor(ports: FailurePorts) {
    this.#ports = ports;
  }

  /** From now on, failed snapshots are retried until one covers the entry at `index`. */
  retryUntil(index: LogIndex): void {
    this.#wantedIndex = index;
  }

  /** Schedules a retry, and reports the failure unless it was reported recently. */
  record(cause: unknown): void {
    this.#scheduleRetry();
    this.#reportIfNew(cause);
  }

  stop(): void {
    this.#cancelRetry();
  }

  #scheduleRetry(): void {
    const { clock } = this.#ports;
    this.#cancelRetry();
    this.#cancelRetry = clock.wakeAt(clock.now() + snapshotRetryMs, () => {
      const replica = this.#ports.replica();
      if (replica !== undefined && replica.status().snapshotIndex < this.#wantedIndex) replica.snapshot();
    });
  }

  #reportIfNew(cause: unknown): void {
    const { id, clock, report } = this.#ports;
    const last = this.#lastReport;
    // Each attempt uses a different temporary file, so ignore its name when comparing failures.
    const problem = causeText(cause).replace(/[\d-]+\.snapshot\.\d+\.tmp/g, '');
    if (problem === last.problem && clock.now() < last.at + snapshotReportMs) return;
    this.#lastReport = { problem, at: clock.now() };
    report(snapshotError(id, cause));
  }
}
