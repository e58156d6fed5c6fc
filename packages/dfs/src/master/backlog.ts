// The work queues of the master. A periodic survey makes a queue for each cohort (see `survey.ts`) that needs a copy or a drop,
// and the balancer adds queues for its moves. Each step starts work until `Repair` and `Drops` are at their limits: the most
// urgent queue first, and queues of the same rank in round robin. A queue holds one page of blobs, until the next survey.
//
// Invariant: a version that cannot be repaired never stops the repair of another. So each cohort has a queue of its own, and
// lost and blocked ones have none. Example: 300 versions have their only replica on a disk that hangs.
import type { Millis } from '@grp/core';
import type { BlobGroup } from '../meta/blob-table.ts';
import type { BlobId } from '../model.ts';
import { decideMove, isComplete, isUseful, planMove, type Move } from './balance.ts';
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
import { cohortsOf, sampleOf, type Cohort } from './survey.ts';

interface Queue {
  readonly cohort: Cohort;
  readonly verdict: CopyVerdict | DropVerdict;
  /** The lowest comes first: the number of good replicas. Moves to another zone follow, and then those that balance. */
  readonly rank: number;
  readonly move?: Move;
  /** Taken from the cohort when its servers are first free. */
  page?: BlobId[];
}

const surveyMs = 50;
/** A larger survey is repeated less often. */
const surveyedPerMs = 10;
/** The queues share `queuedMax` blobs, within these limits for one of them. */
const [queuedMax, pageMin, pageMax] = [4_000, 32, 1_000];

export class Backlog {
  #queues: Queue[] = [];
  #surveyAt: Millis = 0;
  /** `context.healthy` at the last step. If the context has another set, the servers have changed. */
  #healthy: WeakSet<BlobGroup> | undefined;
  /** The next page begins after the last blob that was lost, blocked or not worth a move, and later if the page had only such blobs. */
  readonly #cursors = new WeakMap<BlobGroup, { readonly after: BlobId; readonly at: Millis }>();
  #balanceAt: Millis = 0;
  #balanceTurn = 0;
  #lastMove: Move | undefined;

  step(context: MasterContext, repair: Repair, drops: Drops): void {
    if (context.healthy !== this.#healthy) [this.#healthy, this.#surveyAt] = [context.healthy, 0];
    const isDue = context.now >= this.#surveyAt;
    if (isDue) this.#survey(context);
    if (!isDue || this.#queues.length > 0) context.wakeAt(this.#surveyAt);
    if (context.now >= this.#balanceAt) this.#queueMoves(context, repair);
    context.wakeAt(this.#balanceAt);

    const queues = this.#queues;
    for (let at = 0; at < queues.length; at++) {
      while (this.#startOne(context, queues[at] as Queue, repair, drops)) moveBehindSameRank(queues, at);
    }
  }

  #survey(context: MasterContext): void {
    const { state, corruption, healthy, now } = context;
    corruption.prune(state);
    this.#queues = [];
    for (const cohort of cohortsOf(context, healthy)) {
      const verdict = decide({ ...cohort, bytes: 0 }, context.running);
      const rank = verdict.need === 'zone' ? Number.MAX_SAFE_INTEGER : cohort.good.length;
      if (verdict.kind === 'healthy') healthy.add(cohort.group);
      if (verdict.kind === 'copy' || verdict.kind === 'drop') this.#queues.push({ cohort, verdict, rank });
    }
    this.#queues.sort((a, b) => a.rank - b.rank);

    const pauseMs = Math.floor((state.blobs.groups().length + corruption.byBlob.size) / surveyedPerMs);
    this.#surveyAt = now + Math.max(pauseMs, this.#queues.length > 0 ? surveyMs : 0);
  }

  /** The queues last until the next survey. The sizes of the servers are only right while no copy or drop is pending. */
  #queueMoves(context: MasterContext, repair: Repair): void {
    this.#balanceAt = context.now + context.config.rebalanceIntervalMs;
    const isPending = this.#queues.some(({ verdict, move }) => verdict.kind === 'drop' || move !== undefined);
    if (isPending || repair.copying + context.proofs.size + context.reporting.size > 0) return;

    const last = this.#lastMove;
    if (last !== undefined && !(last.keepsTurn && last.movedBytes > 0)) this.#balanceTurn++;
    const move = (this.#lastMove = planMove(context, this.#balanceTurn));
    if (move === undefined) return;

    for (const cohort of cohortsOf(context)) {
      const verdict = decideMove(context, move, cohort);
      if (verdict !== undefined) this.#queues.push({ cohort, verdict, rank: Infinity, move });
    }
  }

  /** Starts the next copy or drop of the queue. Returns false if none can start now. */
  #startOne(context: MasterContext, queue: Queue, repair: Repair, drops: Drops): boolean {
    const { now, config } = context;
    const { move } = queue;
    if (isFinished(queue)) return false;
    if (queue.verdict.kind === 'copy') repair.wakeWhenRefilled(context);
    if (!canStart(context, queue.verdict, repair, drops)) return false;

    const servers = repair.usableServers(context);
    // If a new page has only versions that cannot be repaired, the next one begins behind them, after a pause.
    let isStuck = queue.page === undefined && move === undefined;
    let after: BlobId | undefined;
    let outcome: Outcome = 'skipped';
    const page = (queue.page ??= this.#pageOf(context, queue));

    while (outcome === 'skipped' && page.length > 0) {
      const blob = page.shift() as BlobId;
      const replicas = context.replicasOf(blob);
      if (replicas === undefined) {
        isStuck = false; // the version was deleted meanwhile
        continue;
      }
      const verdict = move ? verdictForMove(context, move, replicas, servers) : decide(replicas, servers);
      // A page comes from the whole group, so it also has the versions whose replicas are all corrupt.
      if (verdict.kind === 'blocked' || verdict.kind === 'lost') after = blob;
      else isStuck = false;

      outcome = start(context, blob, verdict, repair, drops);
      if (outcome === 'started' && move !== undefined) move.movedBytes += replicas.bytes;
      if (outcome === 'busy') page.unshift(blob);
      if (outcome === 'again') page.push(blob);
    }
    if (after !== undefined) this.#cursors.set(queue.cohort.group, { after, at: isStuck ? now + config.retryMs : now });
    return outcome === 'started' || outcome === 'again';
  }

  #pageOf({ state, now, settled }: MasterContext, { cohort, verdict, move }: Queue): BlobId[] {
    const { after, at = now } = this.#cursors.get(cohort.group) ?? {};
    const size = Math.min(pageMax, Math.max(pageMin, queuedMax / this.#queues.length));
    if (cohort.blobs !== undefined) return cohort.blobs.map(({ blob }) => blob);
    if (move !== undefined) return sampleOf(state, cohort, size, after).map(({ blob }) => blob);

    // The writer of a new version may still be sending its last replica.
    return (at > now ? [] : sampleOf(state, cohort, size, after))
      .filter(({ version, changedAt }) => verdict.kind === 'drop' || changedAt !== version || settled.isOld(version))
      .toSorted((a, b) => a.version - b.version)
      .map(({ blob }) => blob);
  }
}

/** Round robin, so that the work spreads over the servers. */
function moveBehindSameRank(queues: Queue[], at: number): void {
  const queue = queues[at] as Queue;
  const last = queues.findLastIndex(({ rank }) => rank === queue.rank);
  queues.copyWithin(at, at + 1, last + 1);
  queues[last] = queue;
}

function isFinished({ page, move }: Queue): boolean {
  return page?.length === 0 || (move !== undefined && isComplete(move));
}

function canStart(context: MasterContext, verdict: Queue['verdict'], repair: Repair, drops: Drops): boolean {
  return verdict.kind === 'copy' ? repair.canStart(context, verdict) : drops.canStart(context, verdict);
}

function start(context: MasterContext, blob: BlobId, verdict: Verdict, repair: Repair, drops: Drops): Outcome {
  if (verdict.kind === 'copy') return repair.start(context, blob, verdict);
  if (verdict.kind === 'drop' && !repair.isCopying(blob)) return drops.start(context, blob, verdict);
  return 'skipped';
}

/** A version that is not worth a move counts as blocked, so that the next page begins behind it. */
function verdictForMove(context: MasterContext, move: Move, replicas: Replicas, usable: RunningServers): Verdict {
  const fits = isUseful(move, replicas.bytes) && replicas.bytes <= (usable.get(move.to.id)?.roomBytes ?? -1);
  return (fits ? decideMove(context, move, replicas) : undefined) ?? { kind: 'blocked', reason: 'no-room' };
}
