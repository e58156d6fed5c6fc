// One queue of the master's backlog (backlog.ts). It works through a single batch, its "page", of blobs that have the
// same holders and need the same treatment. A blob is the content of a file version.
//
// For each blob, the queue gets a "verdict": `copy` or `drop` a replica, or nothing, because the blob is `healthy`,
// `lost` (it has no good replica) or `blocked` (the next step is impossible for now). It passes copies to repair.ts,
// and drops to drops.ts. A `RepairQueue` gets its verdicts from rule.ts, and a `MoveQueue` from the balancer's plan.
import type { Millis } from '@grp/core';
import type { BlobGroup } from '../meta/blob-table.ts';
import type { BlobId } from '../model.ts';
import { decideMove, isComplete, isUseful, type Round } from './balance.ts';
import type { Balancer } from './balancer.ts';
import type { MasterContext } from './context.ts';
import type { Drops } from './drops.ts';
import type { Outcome, Repair } from './repair.ts';
import {
  decide,
  type CopyVerdict,
  type DropVerdict,
  type Replicas,
  type RunningServers,
  type Verdict,
} from './rule.ts';
import { sampleOf, type Cohort } from './survey.ts';

/** What all queues of a backlog share. */
export interface Workers {
  readonly repair: Repair;
  readonly drops: Drops;
  readonly balancer: Balancer;
  readonly cursors: WeakMap<BlobGroup, Cursor>;
}

/** Where and when the next page of a group starts. */
interface Cursor {
  /** The last blob that was lost or blocked. Starting after it prevents such blobs from filling every page. */
  readonly after: BlobId;
  /** Repairs take no page before this time. */
  readonly at: Millis;
}

/** The result of trying to start work on one blob of a queue. */
interface Attempt {
  readonly blob: BlobId;
  readonly bytes: number;
  readonly verdict: Verdict;
  readonly outcome: Outcome;
}

export abstract class WorkQueue {
  /** Lower ranks go first. */
  abstract readonly rank: number;
  protected readonly workers: Workers;
  protected readonly cohort: Cohort;
  /** The verdict on the cohort as a whole. */
  protected readonly verdict: CopyVerdict | DropVerdict;
  /** The blobs that remain to be tried. It is filled when the limits first allow the queue to start work. */
  #page: BlobId[] | undefined;

  constructor(workers: Workers, cohort: Cohort, verdict: CopyVerdict | DropVerdict) {
    this.workers = workers;
    this.cohort = cohort;
    this.verdict = verdict;
  }

  protected abstract choosePage(context: MasterContext, size: number): BlobId[];
  protected abstract verdictOn(context: MasterContext, replicas: Replicas, usable: RunningServers): Verdict;
  protected abstract onTried(context: MasterContext, attempt: Attempt): void;
  /** How long the group's next page is delayed if a whole page was lost or blocked. */
  protected abstract blockedPageDelayMs(context: MasterContext): Millis;

  get isFinished(): boolean {
    return this.#page?.length === 0;
  }

  /** Starts the next copy or drop. Returns false if none can start now. */
  startNext(context: MasterContext, pageSize: number): boolean {
    if (this.isFinished) return false;
    const { repair, cursors } = this.workers;
    if (this.verdict.kind === 'copy') repair.wakeWhenRefilled(context);
    if (!this.#canStart(context)) return false;

    const usable = repair.usableServers(context);
    const isNewPage = this.#page === undefined;
    const page = (this.#page ??= this.choosePage(context, pageSize));
    const blobCount = page.length;
    let blockedCount = 0;
    let lastBlocked: BlobId | undefined;
    let outcome: Outcome = 'skipped';

    while (outcome === 'skipped' && page.length > 0) {
      const blob = page.shift() as BlobId;
      const replicas = context.replicasOf(blob);
      if (replicas === undefined) continue; // The version was deleted meanwhile.
      // A blob's verdict can differ from its cohort's. For example, pages are taken from the whole group, so they can
      // include blobs whose replicas are all corrupt.
      const verdict = this.verdictOn(context, replicas, usable);
      if (verdict.kind === 'blocked' || verdict.kind === 'lost') {
        blockedCount++;
        lastBlocked = blob;
      }
      outcome = this.#start(context, blob, verdict);
      this.onTried(context, { blob, bytes: replicas.bytes, verdict, outcome });
      if (outcome === 'busy') page.unshift(blob);
      if (outcome === 'needs-more') page.push(blob);
    }

    if (lastBlocked !== undefined) {
      const delayMs = isNewPage && blockedCount === blobCount ? this.blockedPageDelayMs(context) : 0;
      cursors.set(this.cohort.group, { after: lastBlocked, at: context.now + delayMs });
    }
    return outcome === 'started' || outcome === 'needs-more';
  }

  #canStart(context: MasterContext): boolean {
    const { verdict, workers } = this;
    return verdict.kind === 'copy'
      ? workers.repair.canStart(context, verdict)
      : workers.drops.canStart(context, verdict);
  }

  /** Carries out a verdict. No replica of a blob is dropped while that blob is being copied. */
  #start(context: MasterContext, blob: BlobId, verdict: Verdict): Outcome {
    const { repair, drops } = this.workers;
    if (verdict.kind === 'copy') return repair.start(context, blob, verdict);
    if (verdict.kind === 'drop' && !repair.isCopying(blob)) return drops.start(context, blob, verdict);
    return 'skipped';
  }
}

/** Copies or drops replicas of a cohort that has too few, too many, corrupt or badly spread ones. */
export class RepairQueue extends WorkQueue {
  /** The fewer good replicas, the more urgent. Copies that only spread replicas over more zones come last. */
  readonly rank = this.verdict.need === 'zone' ? Number.MAX_SAFE_INTEGER : this.cohort.good.length;
  /** Whether the queue has found a copy that can be made, or a drop that is not part of a move. */
  #hasFoundWork = false;

  /** Whether the balancer has to wait for this queue. */
  holdsUpMoves(context: MasterContext): boolean {
    // A queue that has used up its page looks finished until the next survey, even if its group needs more work.
    if (this.#hasFoundWork && this.cohort.group.count > 0) return true;
    // If all sources have failed recently, they may keep failing forever.
    const { verdict, workers } = this;
    const lacksSource = verdict.kind === 'copy' && verdict.sources.every((id) => workers.repair.isAvoided(context, id));
    return !this.isFinished && !lacksSource;
  }

  protected choosePage({ state, now, settled }: MasterContext, size: number): BlobId[] {
    const { cohort, verdict } = this;
    // Only a cohort with corrupt replicas lists its blobs. Other pages are read from the group.
    if (cohort.blobs !== undefined) return cohort.blobs.map(({ blob }) => blob);
    const { after, at = now } = this.workers.cursors.get(cohort.group) ?? {};

    // Don't copy a new version whose holders have not changed since its commit, because its writer may still be sending
    // the last replica.
    return (at > now ? [] : sampleOf(state, cohort, size, after))
      .filter(({ version, changedAt }) => verdict.kind === 'drop' || changedAt !== version || settled.isOld(version))
      .toSorted((a, b) => a.version - b.version)
      .map(({ blob }) => blob);
  }

  protected verdictOn(_context: MasterContext, replicas: Replicas, usable: RunningServers): Verdict {
    return decide(replicas, usable);
  }

  protected onTried(_context: MasterContext, { blob, verdict, outcome }: Attempt): void {
    this.#hasFoundWork ||= verdict.kind === 'drop' ? !this.workers.balancer.isMoving(blob) : outcome !== 'skipped';
  }

  protected blockedPageDelayMs({ config }: MasterContext): Millis {
    return config.retryMs;
  }
}

/** Moves replicas of a cohort in one "round" of the balancer, which is a batch of moves from one server to another. */
export class MoveQueue extends WorkQueue {
  /** All moves are equally urgent. */
  readonly rank = 0;
  readonly #round: Round;

  constructor(workers: Workers, cohort: Cohort, verdict: CopyVerdict, round: Round) {
    super(workers, cohort, verdict);
    this.#round = round;
  }

  override get isFinished(): boolean {
    return super.isFinished || isComplete(this.#round);
  }

  protected choosePage({ state }: MasterContext, size: number): BlobId[] {
    const after = this.workers.cursors.get(this.cohort.group)?.after;
    return sampleOf(state, this.cohort, size, after).map(({ blob }) => blob);
  }

  /** A blob that cannot be moved, or is not worth moving, is blocked, so that the next page starts after it. */
  protected verdictOn(context: MasterContext, replicas: Replicas, usable: RunningServers): Verdict {
    const round = this.#round;
    const fits = isUseful(round, replicas.bytes) && replicas.bytes <= (usable.get(round.to.id)?.roomBytes ?? -1);
    return (fits ? decideMove(context, round, replicas) : undefined) ?? { kind: 'blocked', reason: 'no-room' };
  }

  protected onTried(context: MasterContext, { blob, bytes, outcome }: Attempt): void {
    if (outcome === 'started') this.workers.balancer.onMoveStarted(context, this.#round, blob, bytes);
  }

  protected blockedPageDelayMs(): Millis {
    return 0;
  }
}
