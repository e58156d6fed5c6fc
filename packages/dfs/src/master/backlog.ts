// The master's work queues, which determine the replica to copy or drop next. `MasterMachine` calls `Backlog.step` in
// each of its steps while it leads.
//
// - A "blob" is the content of a file version, and its "holders" are the servers that have a replica of it. To "drop" a
//   replica is to remove its server from the holders, after which the server deletes it.
// - A "group" is a set of blobs with the same holders and replication factor. A "cohort" is a set of blobs that also
//   have the same corrupt replicas, and so need the same treatment (see survey.ts).
//
// A periodic survey asks `decide` (rule.ts) about each cohort, and creates a queue (work-queue.ts) for each one that
// needs a copy or a drop. The next survey replaces all these queues. The balancer gets separate queues for each
// "round", a batch of moves from one server to another.
//
// Each step starts work until `Repair` and `Drops` reach their limits. The most urgent queue goes first, and queues of
// equal rank take turns. Moves start only when there is nothing to repair.
//
// Invariant: a version that cannot be repaired never holds up the repair of another, even if, say, 300 versions have
// their only replica on a disk that hangs. That is why each cohort has its own queue, and why lost and blocked cohorts
// have none.
import type { Millis } from '@grp/core';
import type { BlobGroup } from '../meta/blob-table.ts';
import { decideMove, type Round } from './balance.ts';
import type { MasterContext } from './context.ts';
import { decide } from './rule.ts';
import { cohortOf, cohortsOf } from './survey.ts';
import { MoveQueue, RepairQueue, type Workers, type WorkQueue } from './work-queue.ts';

/** Applies after a survey that has found work. */
const surveyPauseMsMin = 50;
/**
 * Large surveys run less often. The pause in ms is at least the number of groups plus the number of blobs with
 * corruption reports, divided by this.
 */
const surveyedPerMs = 10;
/** The queues share this many blobs equally, but the share of each one, its "page", stays within `pageSizes`. */
const queuedBlobsMax = 4_000;
const pageSizes = { min: 32, max: 1_000 } as const;

export class Backlog {
  readonly #workers: Workers;
  #repairs: RepairQueue[] = [];
  #surveyAt: Millis = 0;
  /**
   * The value of `context.healthy` in the last step: the groups that surveys skip because they need no work. The
   * context replaces that set when the servers change, which is how `step` notices such a change.
   */
  #healthy: WeakSet<BlobGroup> | undefined;
  /** The balancer's current round and its queues. A survey does not replace these queues. */
  #moves: { readonly round: Round; readonly queues: MoveQueue[] } | undefined;

  constructor(workers: Omit<Workers, 'cursors'>) {
    this.#workers = { ...workers, cursors: new WeakMap() };
  }

  step(context: MasterContext): void {
    const { repair, balancer } = this.#workers;
    if (context.healthy !== this.#healthy) {
      this.#healthy = context.healthy;
      this.#surveyAt = 0;
      balancer.onServersChanged(context);
    }
    const isDue = context.now >= this.#surveyAt;
    if (isDue) this.#survey(context);
    // Another survey is needed unless one has just run and found nothing to do.
    if (!isDue || this.#repairs.length > 0) context.wakeAt(this.#surveyAt);

    balancer.step(context, repair);
    startAll(context, this.#repairs);
    if (!this.isRepairing(context)) this.#startMoves(context);
  }

  /**
   * Whether any copies, drops or inventory reports are in progress or waiting to start, apart from the balancer's own.
   * The balancer waits for this work, because it is more urgent and is about to change how much each server holds.
   */
  isRepairing(context: MasterContext): boolean {
    const { repair, balancer } = this.#workers;
    if (repair.copying > balancer.copying(repair) || context.reporting.size > 0) return true;
    return this.#repairs.some((queue) => queue.holdsUpMoves(context));
  }

  /** Replaces the repair queues with new ones, most urgent first, and schedules the next survey. */
  #survey(context: MasterContext): void {
    const { state, corruption, healthy, now } = context;
    corruption.prune(state);
    this.#repairs = [];
    for (const cohort of cohortsOf(context, healthy)) {
      // The blobs of a cohort differ in size, so ignore the size here. The queue decides again for each blob.
      const verdict = decide({ ...cohort, bytes: 0 }, context.running);
      if (verdict.kind === 'healthy') healthy.add(cohort.group);
      if (verdict.kind === 'copy' || verdict.kind === 'drop') {
        this.#repairs.push(new RepairQueue(this.#workers, cohort, verdict));
      }
    }
    this.#repairs.sort((a, b) => a.rank - b.rank);

    const pauseMs = Math.floor((state.blobs.groups().length + corruption.byBlob.size) / surveyedPerMs);
    this.#surveyAt = now + Math.max(pauseMs, this.#repairs.length > 0 ? surveyPauseMsMin : 0);
  }

  #startMoves(context: MasterContext): void {
    const { repair, balancer } = this.#workers;
    const round = balancer.currentRound(context, repair);
    if (round !== this.#moves?.round) this.#moves = round && { round, queues: this.#moveQueuesOf(context, round) };
    if (this.#moves === undefined) return;

    const { queues } = this.#moves;
    startAll(context, queues);
    if (queues.every((queue) => queue.isFinished)) balancer.endRound(context, this.#moves.round);
  }

  /** Creates a queue for each group whose replicas may move in this round. */
  #moveQueuesOf(context: MasterContext, round: Round): MoveQueue[] {
    const queues: MoveQueue[] = [];
    for (const group of context.state.blobs.groups()) {
      if (!group.holders.includes(round.from.id)) continue;
      const cohort = cohortOf(group);
      const verdict = decideMove(context, round, cohort);
      if (verdict !== undefined) queues.push(new MoveQueue(this.#workers, cohort, verdict, round));
    }
    return queues;
  }
}

/** Starts as much work as the limits allow, in the order of the queues. */
function startAll(context: MasterContext, queues: WorkQueue[]): void {
  const pageSize = Math.min(pageSizes.max, Math.max(pageSizes.min, queuedBlobsMax / queues.length));
  for (let at = 0; at < queues.length; at++) {
    while ((queues[at] as WorkQueue).startNext(context, pageSize)) moveBehindSameRank(queues, at);
  }
}

/** Moves the queue at index `at` behind the others of its rank. Taking turns spreads the work over the servers. */
function moveBehindSameRank(queues: WorkQueue[], at: number): void {
  const queue = queues[at] as WorkQueue;
  const last = queues.findLastIndex(({ rank }) => rank === queue.rank);
  queues.copyWithin(at, at + 1, last + 1);
  queues[last] = queue;
}
