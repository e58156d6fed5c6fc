// The work queues of the master. A periodic survey makes a queue for each cohort (see `survey.ts`) that needs a copy or a drop,
// and each round of the balancer has queues of its own. Each step starts work until `Repair` and `Drops` are at their limits:
// the most urgent queue first, and queues of the same rank in round robin. A queue holds one page of blobs, until the next
// survey or the end of its round.
//
// Invariant: a version that cannot be repaired never stops the repair of another. So each cohort has a queue of its own, and
// lost and blocked ones have none. Example: 300 versions have their only replica on a disk that hangs.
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
import { cohortOf, cohortsOf, sampleOf, type Cohort } from './survey.ts';

interface Queue {
  readonly cohort: Cohort;
  readonly verdict: CopyVerdict | DropVerdict;
  /** The lowest comes first: the number of good replicas. Moves to another zone follow, and then those that balance. */
  readonly rank: number;
  readonly round?: Round;
  /** Taken from the cohort when its servers are first free. */
  page?: BlobId[];
  /** It has found a copy that can be made, or a replica to drop that does not belong to a move. */
  hasWork?: boolean;
}

/** What came of one blob of a queue. */
interface Attempt {
  readonly blob: BlobId;
  readonly bytes: number;
  readonly verdict: Verdict;
  readonly outcome: Outcome;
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
  readonly #balancer: Balancer;
  /** The queues of the balancer's round. Unlike the others, they outlast a survey. */
  #moves: { readonly round: Round; readonly queues: Queue[] } | undefined;

  constructor(balancer: Balancer) {
    this.#balancer = balancer;
  }

  step(context: MasterContext, repair: Repair, drops: Drops): void {
    if (context.healthy !== this.#healthy) {
      [this.#healthy, this.#surveyAt] = [context.healthy, 0];
      this.#balancer.onServersChanged(context);
    }
    const isDue = context.now >= this.#surveyAt;
    if (isDue) this.#survey(context);
    if (!isDue || this.#queues.length > 0) context.wakeAt(this.#surveyAt);

    this.#balancer.step(context, repair);
    this.#startAll(context, this.#queues, repair, drops);
    if (!this.isRepairing(context, repair)) this.#startMoves(context, repair, drops);
  }

  /**
   * Whether copies, drops or reports other than those of moves are in progress or waiting for their limits. The balancer
   * waits for them, because they are more urgent, and because they are about to change the sizes of the servers.
   */
  isRepairing(context: MasterContext, repair: Repair): boolean {
    if (repair.copying > this.#balancer.copying(repair) || context.reporting.size > 0) return true;
    if (this.#queues.some((queue) => !isFinished(queue) && !lacksSource(context, queue, repair))) return true;
    // Between its last page and the next survey, a queue has nothing in progress although its group needs more work.
    return this.#queues.some(({ hasWork, cohort }) => hasWork === true && cohort.group.count > 0);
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

  #startMoves(context: MasterContext, repair: Repair, drops: Drops): void {
    const round = this.#balancer.currentRound(context, repair);
    if (round !== this.#moves?.round) this.#moves = round && { round, queues: queuesOf(context, round) };
    if (this.#moves === undefined) return;

    const { queues } = this.#moves;
    this.#startAll(context, queues, repair, drops);
    if (queues.every(isFinished)) this.#balancer.endRound(context, this.#moves.round);
  }

  #startAll(context: MasterContext, queues: Queue[], repair: Repair, drops: Drops): void {
    for (let at = 0; at < queues.length; at++) {
      while (this.#startOne(context, queues[at] as Queue, repair, drops)) moveBehindSameRank(queues, at);
    }
  }

  /** Starts the next copy or drop of the queue. Returns false if none can start now. */
  #startOne(context: MasterContext, queue: Queue, repair: Repair, drops: Drops): boolean {
    const { now, config } = context;
    const { round } = queue;
    if (isFinished(queue)) return false;
    if (queue.verdict.kind === 'copy') repair.wakeWhenRefilled(context);
    if (!canStart(context, queue.verdict, repair, drops)) return false;

    const servers = repair.usableServers(context);
    // If a new page has only versions that cannot be repaired, the next one begins behind them, after a pause.
    let isStuck = queue.page === undefined && round === undefined;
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
      const verdict = round ? verdictForMove(context, round, replicas, servers) : decide(replicas, servers);
      // A page comes from the whole group, so it also has the versions whose replicas are all corrupt.
      if (verdict.kind === 'blocked' || verdict.kind === 'lost') after = blob;
      else isStuck = false;

      outcome = start(context, blob, verdict, repair, drops);
      this.#recordOutcome(context, queue, { blob, bytes: replicas.bytes, verdict, outcome });
      if (outcome === 'busy') page.unshift(blob);
      if (outcome === 'again') page.push(blob);
    }
    if (after !== undefined) this.#cursors.set(queue.cohort.group, { after, at: isStuck ? now + config.retryMs : now });
    return outcome === 'started' || outcome === 'again';
  }

  #recordOutcome(context: MasterContext, queue: Queue, { blob, bytes, verdict, outcome }: Attempt): void {
    if (queue.round === undefined) {
      queue.hasWork ||= verdict.kind === 'drop' ? !this.#balancer.isMoving(blob) : outcome !== 'skipped';
    } else if (outcome === 'started') this.#balancer.onMoveStarted(context, queue.round, blob, bytes);
  }

  #pageOf({ state, now, settled }: MasterContext, { cohort, verdict, round }: Queue): BlobId[] {
    const { after, at = now } = this.#cursors.get(cohort.group) ?? {};
    const queues = round === undefined ? this.#queues : (this.#moves?.queues ?? []);
    const size = Math.min(pageMax, Math.max(pageMin, queuedMax / queues.length));
    if (cohort.blobs !== undefined) return cohort.blobs.map(({ blob }) => blob);
    if (round !== undefined) return sampleOf(state, cohort, size, after).map(({ blob }) => blob);

    // The writer of a new version may still be sending its last replica.
    return (at > now ? [] : sampleOf(state, cohort, size, after))
      .filter(({ version, changedAt }) => verdict.kind === 'drop' || changedAt !== version || settled.isOld(version))
      .toSorted((a, b) => a.version - b.version)
      .map(({ blob }) => blob);
  }
}

/** A queue for each group whose replicas may move in this round. Corrupt versions are left out later, one by one. */
function queuesOf(context: MasterContext, round: Round): Queue[] {
  const queues: Queue[] = [];
  for (const group of context.state.blobs.groups()) {
    if (!group.holders.includes(round.from.id)) continue;
    const cohort = cohortOf(group);
    const verdict = decideMove(context, round, cohort);
    if (verdict !== undefined) queues.push({ cohort, verdict, rank: Infinity, round });
  }
  return queues;
}

/** Round robin, so that the work spreads over the servers. */
function moveBehindSameRank(queues: Queue[], at: number): void {
  const queue = queues[at] as Queue;
  const last = queues.findLastIndex(({ rank }) => rank === queue.rank);
  queues.copyWithin(at, at + 1, last + 1);
  queues[last] = queue;
}

function isFinished({ page, round }: Queue): boolean {
  return page?.length === 0 || (round !== undefined && isComplete(round));
}

/** Whether all sources of its copies have just failed. That can go on forever, so the balancer must not wait for it. */
function lacksSource(context: MasterContext, { verdict }: Queue, repair: Repair): boolean {
  return verdict.kind === 'copy' && verdict.sources.every((id) => repair.isAvoided(context, id));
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
function verdictForMove(context: MasterContext, round: Round, replicas: Replicas, usable: RunningServers): Verdict {
  const fits = isUseful(round, replicas.bytes) && replicas.bytes <= (usable.get(round.to.id)?.roomBytes ?? -1);
  return (fits ? decideMove(context, round, replicas) : undefined) ?? { kind: 'blocked', reason: 'no-room' };
}
