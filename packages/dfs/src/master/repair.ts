// Re-replication: runs the copies of replicas that the master has decided to make. backlog.ts offers one blob (the
// content of a file version) at a time, with a verdict that lists possible sources and targets. `Repair` picks a source
// and a target, tells the target to fetch the blob, and then has the log record the target as a new holder.
//
// Many copies run concurrently, within the limits of copy-limits.ts.
//
// A verdict's `need` says why the copy is made: a `replica` is missing, the replicas are in too few failure domains
// (`zone`), or the balancer is moving one (`balance`). A "holder" is a server that has a replica according to the log,
// and to "drop" a replica is to remove its holder. A server that is blamed for a failed or late copy is "avoided" for
// `retryMs`.
//
// A copy has two phases. It is `copying` until the target acknowledges it (`onCopied`), and then `recording` until the
// log has recorded the new holder. `onFailed` ends it early. A copy that is still `copying` at its deadline moves from
// `#onTime` to `#late`. It then no longer counts towards the limits, but the servers carry on with it.
//
// This file does not retry a failed or late copy. The blob still needs the copy, so the backlog offers it again.
import { invariant, type Millis } from '@grp/core';
import type { MasterConfig } from '../config.ts';
import type { Ack, BlobId, FileServer, ServerId } from '../model.ts';
import type { BlobRecord } from '../meta/records.ts';
import { placeReplicas } from '../placement.ts';
import type { MasterContext, CopyOrder, CopyProblem } from './context.ts';
import { CopyLimits, weightOf, type Charge } from './copy-limits.ts';
import type { CopyVerdict, RunningServers } from './rule.ts';

/**
 * The result of trying to start a copy or a drop for a blob:
 * - `started`: the work has started.
 * - `needs-more`: a copy has started, and the blob needs at least one more.
 * - `busy`: the blob must wait until other work has finished.
 * - `skipped`: nothing needs to be done for this blob, or nothing can be done now.
 */
export type Outcome = 'started' | 'needs-more' | 'busy' | 'skipped';

interface ActiveCopy extends Charge {
  readonly startedAt: Millis;
  readonly deadline: Millis;
  /** If the copy is a move of the balancer, the holder whose replica can be dropped afterwards. */
  readonly leaving: ServerId | undefined;
  phase: 'copying' | 'recording';
}

/** A copy whose target has the replica on disk. `at` becomes `Proof.at`. */
interface StoredCopy {
  readonly active: ActiveCopy;
  readonly ack: Ack;
  readonly at: Millis;
}

/** Holds back the next copy of a blob whose last copy failed or was late. */
interface Retry {
  readonly at: Millis;
  /** How many of the blob's copies have timed out. */
  readonly timeouts: number;
}

/**
 * Each timeout doubles the time limit for the blob's next copy, up to this many times. If all servers are slow, more
 * time helps, whereas more copies do not.
 */
const doublingsMax = 2;
/** The maximum size of `#late` and of `#retries`. */
const rememberedMax = 1_024;
/** The measured speed is trusted once copies have been running for this long. */
const measuringMs = 1_000;
/** How long a small copy is assumed to take until the speed has been measured. */
const assumedCopyMs = 20;
/** The maximum number of stored copies in one `add-holders` command. */
const batchMax = 128;

export class Repair {
  /** The copies that count towards the limits, by the id of their order. */
  readonly #onTime = new Map<number, ActiveCopy>();
  /** The copies that missed their deadline, oldest first. If one finishes after all, its replica is still recorded. */
  readonly #late = new Map<number, ActiveCopy>();
  /** The stored copies that are not in a batch yet. */
  readonly #unproposed: StoredCopy[] = [];
  /** The batches of stored copies that the log has not recorded yet. Each batch is one `add-holders` command. */
  readonly #batches = new Set<readonly StoredCopy[]>();
  readonly #retries = new Map<BlobId, Retry>();
  /** For each blob, the targets of its copies in `#onTime`. */
  readonly #targets = new Map<BlobId, Set<ServerId>>();
  readonly #avoidedUntil = new Map<ServerId, Millis>();
  readonly #limits: CopyLimits;
  /** The total time during which at least one copy was in progress. */
  #busyMs: Millis = 0;
  /** The time of the last step, if copies were in progress then. */
  #busyAt: Millis | undefined;
  copiesDone = 0;
  copyBytesDone = 0;

  constructor(tokens: number) {
    this.#limits = new CopyLimits(tokens);
  }

  get copying(): number {
    return this.#onTime.size;
  }

  isCopying(blob: BlobId): boolean {
    return this.#targets.has(blob);
  }

  /** Returns the average speed of the copies so far, or an estimate from the settings if there have been too few. */
  speed({ config }: MasterContext): { readonly bytesPerMs: number; readonly copiesPerMs: number } {
    const settings = {
      bytesPerMs: config.repairBytesPerSecond / 1_000,
      copiesPerMs: config.copiesPerServerMax / assumedCopyMs,
    };
    if (this.#busyMs < measuringMs || this.copyBytesDone === 0) return settings;
    return { bytesPerMs: this.copyBytesDone / this.#busyMs, copiesPerMs: this.copiesDone / this.#busyMs };
  }

  step(context: MasterContext): void {
    this.#busyMs += context.now - (this.#busyAt ?? context.now);
    this.#proposeHolders(context);
    this.#expire(context);
    this.#limits.refill(context);
    for (const { deadline, phase } of this.#onTime.values()) if (phase === 'copying') context.wakeAt(deadline);
    this.#busyAt = this.#onTime.size > 0 ? context.now : undefined;
  }

  /**
   * Returns the running servers, with those that have failed recently marked as having no room. `decide` then offers
   * other targets, so that no version waits for a failing server.
   */
  usableServers(context: MasterContext): RunningServers {
    const { running } = context;
    const avoided = [...this.#avoidedUntil.keys()].flatMap(
      (id) => (this.isAvoided(context, id) && running.get(id)) || [],
    );
    if (avoided.length === 0) return running;
    return new Map([...running, ...avoided.map((server) => [server.id, { ...server, roomBytes: -1 }] as const)]);
  }

  /** If the token bucket is empty, schedules a step for when it has tokens again. Call it while a copy is waiting. */
  wakeWhenRefilled(context: MasterContext): void {
    this.#limits.wakeWhenRefilled(context);
  }

  /**
   * Whether the limits allow such a copy to start now. A server that has just joined and is still reporting its
   * replicas is not used as a target, because it probably has the blob already.
   */
  canStart(context: MasterContext, { need, sources, targets }: CopyVerdict): boolean {
    if (!this.#limits.allows(context, need)) return false;
    const hasTarget = targets.some((id) => this.#limits.hasFreeSlot(context, id) && !context.reporting.has(id));
    return hasTarget && sources.some((id) => this.#canSend(context, id));
  }

  /** Starts one copy of the blob, unless enough copies are in flight or the blob is backing off after a failure. */
  start(context: MasterContext, blob: BlobId, verdict: CopyVerdict): Outcome {
    // Count the copies that are still needed. A replica on a retiring server is about to leave, so it is not counted. A
    // copy for the zones or the balance is made only if no other copy of the blob is in flight.
    const { factor = 0, good = [] } = context.replicasOf(blob) ?? {};
    const receiving = [...(this.#targets.get(blob) ?? [])];
    const taken = [...good.filter((id) => !context.retiring.has(id)), ...receiving];
    const missing = verdict.need === 'replica' ? factor - taken.length : 1 - receiving.length;
    if (missing <= 0 || (this.#retries.get(blob)?.at ?? 0) > context.now) return 'skipped';
    this.wakeWhenRefilled(context);
    if (!this.canStart(context, verdict)) return 'busy';

    const record = context.state.blobs.get(blob) as BlobRecord;
    const from = this.#sourceOf(context, blob, verdict.sources);
    if (from === undefined) return 'skipped';
    const to = this.#targetFor(context, blob, verdict.targets, taken);
    if (to === undefined || to === 'busy') return to ?? 'skipped';
    this.#begin(context, { record, from, to }, verdict);
    return missing > 1 ? 'needs-more' : 'started';
  }

  onCopied(context: MasterContext, copy: number, ack: Ack): void {
    const active = this.#find(copy);
    if (active?.phase !== 'copying') return;
    // Free the two servers now, so that they can make the next copy while the log records this one.
    if (this.#onTime.has(copy)) this.#limits.freeServerSlots(active);
    active.phase = 'recording';
    // A late acknowledgement may have waited for a long time: see `Proof`.
    const at = Math.min(context.now, active.startedAt + timeToProve(context.config, active.order.bytes));
    this.#unproposed.push({ active, ack, at });
  }

  #find(copy: number): ActiveCopy | undefined {
    return this.#onTime.get(copy) ?? this.#late.get(copy);
  }

  /**
   * Proposes the stored copies to the log in batches. A batch is retried until the log returns a result or all its
   * copies have been forgotten, so a busy log does not cause a blob to be copied twice.
   */
  #proposeHolders(context: MasterContext): void {
    while (this.#unproposed.length > 0) this.#batches.add(this.#unproposed.splice(0, batchMax));

    for (const batch of this.#batches) {
      const key = `holders ${batch[0]?.active.order.copy}`;
      if (context.isProposed(key)) continue;
      const items = batch.map(({ active, ack }) => ({ blob: active.order.blob, ack }));
      context.propose(key, { kind: 'add-holders', items }, (result) => {
        if (result === undefined && batch.some(({ active }) => this.#find(active.order.copy))) return;
        this.#batches.delete(batch);
        for (const stored of batch) this.#onRecorded(context, stored);
      });
    }
  }

  /** Ends a stored copy once the log has returned a result for its batch. */
  #onRecorded(context: MasterContext, { active: { order, leaving }, ack, at }: StoredCopy): void {
    const { copy, blob, bytes, epoch } = order;
    if (this.#find(copy) === undefined) return;
    this.#end(copy);
    this.#retries.delete(blob);
    context.corruption.onRewritten(context.state, blob, ack.node);

    // An epoch is the log position at which a write was ordered. If the acknowledgement's epoch is before the order's,
    // the target was still receiving the blob from the client and fetched nothing. That is not counted as a copy, and
    // does not prove to drops.ts that the replica is intact.
    if (ack.epoch < epoch) return;
    this.copiesDone++;
    this.copyBytesDone += bytes;
    context.proofs.set(blob, { blob, node: ack.node, asOf: epoch, at, leaving });
  }

  onFailed(context: MasterContext, copy: number, problem: CopyProblem): void {
    const active = this.#onTime.get(copy);
    this.#end(copy);
    if (active === undefined) return;
    const { blob, bytes, from, to } = active.order;
    const { now, config } = context;
    this.#limits.refundTokens(active);
    // Only the target claims that the source's replica is bad. Have the source verify it before it is dropped.
    if (problem === 'source-bad') context.recordSuspicion(blob, from.id);
    const blamed = problem === 'source-bad' || problem === 'source-unreachable' ? from : to;
    this.#avoidedUntil.set(blamed.id, now + config.retryMs);
    // Another source or target may work, so retry soon. But a blob that is large enough to empty the token bucket waits
    // longer than the server is avoided, so that other blobs go first, including those that need that server.
    const delayMs = bytes > config.repairBurstBytes ? 2 * config.retryMs : config.retryMs / 10;
    this.#delayRetry(blob, { at: now + delayMs, timeouts: this.#timeoutsOf(blob) });
  }

  #delayRetry(blob: BlobId, retry: Retry): void {
    this.#retries.set(blob, retry);
    if (this.#retries.size > rememberedMax) deleteOldest(this.#retries);
  }

  /** Moves the copies that have missed their deadline to `#late`. */
  #expire({ now, config }: MasterContext): void {
    for (const [copy, active] of this.#onTime) {
      if (active.deadline > now || active.phase === 'recording') continue;
      const { blob, to } = active.order;
      this.#end(copy);
      this.#late.set(copy, active);
      if (this.#late.size > rememberedMax) deleteOldest(this.#late);
      // We can't tell which of the two servers is at fault. Avoid the target, so that a different pair is tried.
      this.#avoidedUntil.set(to.id, now + config.retryMs);
      const delayMs = config.retryMs * this.#backoffFactor(blob);
      this.#delayRetry(blob, { at: now + delayMs, timeouts: this.#timeoutsOf(blob) + 1 });
    }
  }

  #timeoutsOf(blob: BlobId): number {
    return this.#retries.get(blob)?.timeouts ?? 0;
  }

  #backoffFactor(blob: BlobId): number {
    return 2 ** Math.min(doublingsMax, this.#timeoutsOf(blob));
  }

  /**
   * Picks the least loaded holder that is up, has the blob on disk, has not failed recently, and is below its limit.
   */
  #sourceOf(context: MasterContext, blob: BlobId, holders: readonly ServerId[]): FileServer | undefined {
    // A small file travels inside its log entry ("inline"), so a holder may not have written it to disk yet.
    const { inline } = context.state;
    const stored = holders.filter((id) => inline.isStoredBy(blob, id));
    const live = stored.filter((id) => this.#canSend(context, id));
    live.sort((a, b) => this.#limits.slotsUsedBy(a) - this.#limits.slotsUsedBy(b));
    return live.flatMap((id) => context.server(id) ?? [])[0];
  }

  /**
   * Picks the target for a copy. `taken` lists the servers that have a replica or are receiving one.
   *
   * If the best target is at its limit, another server is used, unless that would put the replica in a zone that
   * already has one while the best target would not. The result is then `busy`, because the replica would have to be
   * moved again later. But a copy never waits for the target of a late copy, whose disk may be hanging.
   */
  #targetFor(
    context: MasterContext,
    blob: BlobId,
    targets: readonly ServerId[],
    taken: readonly ServerId[],
  ): FileServer | 'busy' | undefined {
    const { state, reporting } = context;
    // The log would not record a replica on a server that still has to delete this blob.
    const ready = targets.filter((id) => !reporting.has(id) && state.servers.get(id)?.deletions.has(blob) !== true);
    const servers = [...taken, ...ready].flatMap((id) => context.server(id) ?? []);
    const late = [...this.#late.values()].map(({ order }) => order);
    const avoid = late.flatMap((order) => (order.blob === blob ? order.to.id : []));
    const placement = { blob, count: 1, holders: taken, avoid };
    const [best] = placeReplicas({ ...placement, servers });
    if (best === undefined || this.#limits.hasFreeSlot(context, best.id)) return best;

    const belowLimit = servers.filter(({ id }) => taken.includes(id) || this.#limits.hasFreeSlot(context, id));
    const [other] = placeReplicas({ ...placement, servers: belowLimit });
    const zones = new Set(servers.filter(({ id }) => taken.includes(id)).map(({ zone }) => zone));
    const isWorse = other !== undefined && zones.has(other.zone) && !zones.has(best.zone);
    return isWorse && !late.some(({ to }) => to.id === best.id) ? 'busy' : other;
  }

  /** Orders a copy, and charges it to the limits. */
  #begin(
    context: MasterContext,
    { record, from, to }: { readonly record: BlobRecord } & Pick<CopyOrder, 'from' | 'to'>,
    { need, leaving }: CopyVerdict,
  ): void {
    const { blob, bytes, sha256 } = record;
    const { config, now, state } = context;
    invariant(record.holders.includes(from.id), 'a copy is made from a holder');
    invariant(!record.holders.includes(to.id), 'a server gets at most one replica of a blob');

    const order = { copy: context.nextId(), blob, bytes, sha256, from, to, epoch: state.position };
    const deadline = now + timeToCopy(config, bytes) * this.#backoffFactor(blob);
    const weight = weightOf(config, bytes);
    const active: ActiveCopy = { order, need, weight, startedAt: now, deadline, leaving, phase: 'copying' };
    this.#limits.take(context, active);
    this.#onTime.set(order.copy, active);
    this.#targets.set(blob, (this.#targets.get(blob) ?? new Set()).add(to.id));
    this.#busyAt ??= now;
    context.wakeAt(deadline);
    context.effects.push({ type: 'copy', order });
  }

  /** Forgets a copy in any phase, and releases what it still takes up of the concurrency limits. */
  #end(copy: number): void {
    this.#late.delete(copy);
    const active = this.#onTime.get(copy);
    if (active === undefined) return;
    const { blob, to } = active.order;
    this.#onTime.delete(copy);
    const targets = this.#targets.get(blob);
    targets?.delete(to.id);
    if (targets?.size === 0) this.#targets.delete(blob);
    this.#limits.freeStoreSlots(active);
    if (active.phase === 'copying') this.#limits.freeServerSlots(active);
  }

  #canSend(context: MasterContext, id: ServerId): boolean {
    return this.#limits.hasFreeSlot(context, id) && !this.isAvoided(context, id);
  }

  /** Whether a failed or late copy was blamed on this server within the last `retryMs`. */
  isAvoided(context: MasterContext, id: ServerId): boolean {
    return (this.#avoidedUntil.get(id) ?? 0) > context.now;
  }
}

/** Returns the time limit for the first attempt to copy a replica of this size. */
function timeToCopy(config: MasterConfig, bytes: number): Millis {
  return config.copyTimeoutMs + (bytes * 1_000) / config.copyBytesPerSecondMin;
}

/** Returns the time limit for verifying a replica of this size, which is also the longest limit that a copy gets. */
export function timeToProve(config: MasterConfig, bytes: number): Millis {
  return timeToCopy(config, bytes) * 2 ** doublingsMax;
}

function deleteOldest<Key>(map: Map<Key, unknown>): void {
  map.delete(map.keys().next().value as Key);
}
