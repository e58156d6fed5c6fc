// Re-replication: schedules the copies that `decide` asks for. Many run at the same time, within a limit for each server, one
// for the store, and a token bucket of bytes. A copy of a missing replica goes before one for a zone or for the balance.
//
// | State of a copy | It is in                      | Next                                                                |
// | --------------- | ----------------------------- | ------------------------------------------------------------------- |
// | running         | `#copies`                     | stored, by `onCopied`; late, at its deadline; ended, by `onFailed`  |
// | late            | `#late`, outside all limits   | stored, by `onCopied`; ended, by `onFailed` or if `#late` overflows |
// | stored          | the same, and it has an `ack` | ended, when the log has recorded the new holder                     |
//
// A failed or late copy is not repeated here: its version is still under-replicated, so the backlog offers it again.
import { invariant, type Millis } from '@grp/core';
import type { MasterConfig } from '../config.ts';
import type { Ack, BlobId, FileServer, ServerId } from '../model.ts';
import type { BlobRecord } from '../meta/records.ts';
import { placeReplicas } from '../placement.ts';
import type { MasterContext, CopyOrder, CopyProblem } from './context.ts';
import type { CopyVerdict, RunningServers } from './rule.ts';

/** `busy`: the blob waits until other work has ended. `again`: a copy has started, and the blob needs one more. */
export type Outcome = 'started' | 'again' | 'busy' | 'skipped';

interface ActiveCopy {
  readonly order: CopyOrder;
  readonly deadline: Millis;
  /** Set if the copy balances the servers: the holder that can delete its replica afterwards. */
  readonly leaving: ServerId | undefined;
  /** Whether it makes a missing replica. */
  readonly isUrgent: boolean;
  /** What it counts in the limits of copies, in small copies. */
  readonly weight: number;
  /** Set when the copy is on disk. The log does not know it yet. */
  ack: Ack | undefined;
}

interface StoredCopy {
  readonly active: ActiveCopy;
  readonly ack: Ack;
  readonly at: Millis;
}

/** The time limit of a copy doubles at most this often. If all servers are slow, more time helps, and more copies do not. */
const doublingsMax = 2;
export const backoffFactorMax = 2 ** doublingsMax;
/** So many late copies are remembered, because their acknowledgement still counts. */
const lateMax = 1_024;
/** The speed of copies counts when it was measured for this time. Before, a small copy is assumed to take `copyMs`. */
const measuredMs = 1_000;
const copyMs = 20;
const smallBytesMax = 65_536;
/** Stored copies in one command. */
const batchMax = 128;

export class Repair {
  readonly #copies = new Map<number, ActiveCopy>();
  /** Copies that took too long, oldest first. The servers continue them, and they count when they are stored. */
  readonly #late = new Map<number, ActiveCopy>();
  readonly #unproposed: StoredCopy[] = [];
  /** The commands that the log has not recorded yet. One is given up when all its copies are forgotten. */
  readonly #batches = new Set<readonly StoredCopy[]>();
  /** Blobs whose last copy has failed, at most `lateMax`: when to try again, and how many took too long. */
  readonly #retries = new Map<BlobId, { readonly at: Millis; readonly timeouts: number }>();
  /** The weights of the copies of each server, and of all. */
  readonly #load = new Map<ServerId, number>();
  #totalLoad = 0;
  readonly #targets = new Map<BlobId, Set<ServerId>>();
  #urgentCount = 0;
  readonly #avoidedUntil = new Map<ServerId, Millis>();
  /** The bytes that may be copied now. A large copy makes this negative. */
  #tokens: number;
  #tokensAt: Millis = 0;
  /** How long copies were in progress, and the time of the last step if some were. */
  #busyMs: Millis = 0;
  #busyAt: Millis | undefined;
  copiesDone = 0;
  copyBytesDone = 0;

  constructor(tokens: number) {
    this.#tokens = tokens;
  }

  get copying(): number {
    return this.#copies.size;
  }

  isCopying(blob: BlobId): boolean {
    return this.#targets.has(blob);
  }

  /** The measured speed. Before the first copies, it is estimated from the settings. */
  speed({ config }: MasterContext): { readonly bytesPerMs: number; readonly copiesPerMs: number } {
    const settings = {
      bytesPerMs: config.repairBytesPerSecond / 1_000,
      copiesPerMs: config.copiesPerServerMax / copyMs,
    };
    if (this.#busyMs < measuredMs || this.copyBytesDone === 0) return settings;
    return { bytesPerMs: this.copyBytesDone / this.#busyMs, copiesPerMs: this.copiesDone / this.#busyMs };
  }

  step(context: MasterContext): void {
    this.#busyMs += context.now - (this.#busyAt ?? context.now);
    this.#proposeHolders(context);
    this.#expire(context);
    this.#refill(context);
    for (const { deadline, ack } of this.#copies.values()) if (ack === undefined) context.wakeAt(deadline);
    this.#busyAt = this.#copies.size > 0 ? context.now : undefined;
  }

  /** The running servers. One that has just failed takes no replica, so that no version waits for it. */
  usableServers(context: MasterContext): RunningServers {
    const { running } = context;
    const avoided = [...this.#avoidedUntil.keys()].flatMap(
      (id) => (this.isAvoided(context, id) && running.get(id)) || [],
    );
    if (avoided.length === 0) return running;
    return new Map([...running, ...avoided.map((server) => [server.id, { ...server, roomBytes: -1 }] as const)]);
  }

  /** A copy is waiting. If the token bucket is empty, this wakes the machine when it has tokens again. */
  wakeWhenRefilled(context: MasterContext): void {
    if (this.#tokens <= 0) context.wakeAt(context.now - (this.#tokens * 1_000) / context.config.repairBytesPerSecond);
  }

  /** Whether the limits allow such a copy now. A server that is reporting its replicas probably has this one. */
  canStart(context: MasterContext, { need, sources, targets }: CopyVerdict): boolean {
    if (this.#isAtCopiesMax(context) || this.#tokens <= 0) return false;
    if (need !== 'replica' && this.#urgentCount > 0) return false;
    const hasTarget = targets.some((id) => !this.#isLoaded(context, id) && !context.reporting.has(id));
    return hasTarget && sources.some((id) => !this.#isLoaded(context, id) && !this.isAvoided(context, id));
  }

  start(context: MasterContext, blob: BlobId, verdict: CopyVerdict): Outcome {
    const { factor = 0, good = [] } = context.replicasOf(blob) ?? {};
    const coming = [...(this.#targets.get(blob) ?? [])];
    const taken = [...good.filter((id) => !context.retiring.has(id)), ...coming];
    const missing = verdict.need === 'replica' ? factor - taken.length : 1 - coming.length;
    if (missing <= 0 || (this.#retries.get(blob)?.at ?? 0) > context.now) return 'skipped';
    this.wakeWhenRefilled(context);
    if (!this.canStart(context, verdict)) return 'busy';

    const record = context.state.blobs.get(blob) as BlobRecord;
    const from = this.#sourceOf(context, blob, verdict.sources);
    if (from === undefined) return 'skipped';
    const to = this.#targetFor(context, blob, verdict.targets, taken);
    if (to === undefined || to === 'busy') return to ?? 'skipped';
    this.#begin(context, { record, from, to }, { isUrgent: verdict.need === 'replica', leaving: verdict.leaving });
    return missing > 1 ? 'again' : 'started';
  }

  onCopied(context: MasterContext, copy: number, ack: Ack): void {
    const active = this.#find(copy);
    if (active === undefined || active.ack !== undefined) return;
    // The servers can make the next copy while the log records this one.
    if (this.#copies.has(copy)) this.#unload(active);
    active.ack = ack;
    this.#unproposed.push({ active, ack, at: context.now });
  }

  #find(copy: number): ActiveCopy | undefined {
    return this.#copies.get(copy) ?? this.#late.get(copy);
  }

  /** Proposes the stored copies in batches, and repeats each until the log responds. So a busy log causes no second copy. */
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

  #onRecorded(context: MasterContext, { active: { order, leaving }, ack, at }: StoredCopy): void {
    const { copy, blob, bytes, epoch } = order;
    if (this.#find(copy) === undefined) return;
    this.#end(copy);
    this.#retries.delete(blob);
    context.corruption.onRewritten(context.state, blob, ack.node);

    // With an earlier epoch, the server was still writing the copy from its client, and has fetched nothing.
    if (ack.epoch < epoch) return;
    this.copiesDone++;
    this.copyBytesDone += bytes;
    context.proofs.set(blob, { blob, node: ack.node, asOf: epoch, at, leaving });
  }

  onFailed(context: MasterContext, copy: number, problem: CopyProblem): void {
    const active = this.#copies.get(copy);
    this.#end(copy);
    if (active === undefined) return;
    const { blob, bytes, from, to } = active.order;
    const { now, config } = context;
    // The other copies must not wait for bytes that will never be sent.
    this.#tokens += Math.min(bytes, Math.max(0, -this.#tokens));
    // The target says that the source's replica is bad. The source verifies it before it is given up.
    if (problem === 'source-bad') context.recordSuspicion(blob, from.id);
    const avoided = problem === 'source-unreachable' || problem === 'source-bad' ? from.id : to.id;
    this.#avoidedUntil.set(avoided, now + config.retryMs);
    // Another source or target may still work, so the blob is hardly delayed. But one that takes all tokens lets the
    // others go first, also those that wait for the avoided server.
    this.#delayRetry(blob, now + (bytes > config.repairBurstBytes ? 2 * config.retryMs : config.retryMs / 10), 0);
  }

  #delayRetry(blob: BlobId, at: Millis, timeouts: number): void {
    this.#retries.set(blob, { at, timeouts: timeouts + (this.#retries.get(blob)?.timeouts ?? 0) });
    if (this.#retries.size > lateMax) this.#retries.delete(this.#retries.keys().next().value as BlobId);
  }

  #expire(context: MasterContext): void {
    for (const [copy, active] of this.#copies) {
      const { deadline, order, ack } = active;
      if (deadline > context.now || ack !== undefined) continue;
      this.#end(copy);
      if (this.#late.size >= lateMax) this.#late.delete(this.#late.keys().next().value as number);
      this.#late.set(copy, active);
      // It is not known which server has failed. Another pair may work.
      this.#avoidedUntil.set(order.to.id, context.now + context.config.retryMs);
      this.#delayRetry(order.blob, context.now + context.config.retryMs * this.#backoffFactor(order.blob), 1);
    }
  }

  #backoffFactor(blob: BlobId): number {
    return 2 ** Math.min(doublingsMax, this.#retries.get(blob)?.timeouts ?? 0);
  }

  #refill({ now, config, share }: MasterContext): void {
    const gained = ((now - this.#tokensAt) * config.repairBytesPerSecond) / 1_000;
    this.#tokens = Math.min(share * config.repairBurstBytes, this.#tokens + share * gained);
    this.#tokensAt = now;
  }

  /** A holder that is up and not loaded, the least loaded first. */
  #sourceOf(context: MasterContext, blob: BlobId, holders: readonly ServerId[]): FileServer | undefined {
    const { inline } = context.state;
    const stored = holders.filter((id) => inline.isStoredBy(blob, id));
    const live = stored.filter((id) => !this.isAvoided(context, id) && !this.#isLoaded(context, id));
    return live.toSorted((a, b) => this.#loadOf(a) - this.#loadOf(b)).flatMap((id) => context.server(id) ?? [])[0];
  }

  /**
   * `busy`: only fully loaded servers are in a zone without a replica. The copy waits for them, or it would have to move to
   * their zone later. It does not wait for a server with a late copy, whose disk may hang.
   */
  #targetFor(
    context: MasterContext,
    blob: BlobId,
    targets: readonly ServerId[],
    taken: readonly ServerId[],
  ): FileServer | 'busy' | undefined {
    const { state, reporting } = context;
    const ready = targets.filter((id) => !reporting.has(id) && state.servers.get(id)?.deletions.has(blob) !== true);
    const servers = [...taken, ...ready].flatMap((id) => context.server(id) ?? []);
    const late = [...this.#late.values()].map(({ order }) => order);
    const avoid = late.flatMap((order) => (order.blob === blob ? order.to.id : []));
    const placement = { blob, count: 1, holders: taken, avoid };
    const [best] = placeReplicas({ ...placement, servers });
    if (best === undefined || !this.#isLoaded(context, best.id)) return best;

    const free = servers.filter(({ id }) => taken.includes(id) || !this.#isLoaded(context, id));
    const [other] = placeReplicas({ ...placement, servers: free });
    const zones = new Set(servers.filter(({ id }) => taken.includes(id)).map(({ zone }) => zone));
    const isWorse = other !== undefined && zones.has(other.zone) && !zones.has(best.zone);
    return isWorse && !late.some(({ to }) => to.id === best.id) ? 'busy' : other;
  }

  #begin(
    context: MasterContext,
    { record, from, to }: { readonly record: BlobRecord } & Pick<CopyOrder, 'from' | 'to'>,
    purpose: Pick<ActiveCopy, 'isUrgent' | 'leaving'>,
  ): void {
    const { blob, bytes, sha256 } = record;
    const { config, now, state } = context;
    invariant(record.holders.includes(from.id), 'a copy is made from a holder');
    invariant(!record.holders.includes(to.id), 'a server gets at most one replica of a blob');
    invariant(!this.#isAtCopiesMax(context), 'at most copiesMax copies are in progress');
    const order = { copy: context.nextId(), blob, bytes, sha256, from, to, epoch: state.position };
    const deadline = now + timeToCopy(config, bytes) * this.#backoffFactor(blob);
    const weight = weightOf(config, bytes);
    this.#totalLoad += weight;
    this.#copies.set(order.copy, { order, deadline, ...purpose, weight, ack: undefined });
    this.#urgentCount += Number(purpose.isUrgent);
    this.#busyAt ??= now;
    context.wakeAt(deadline);
    this.#targets.set(blob, (this.#targets.get(blob) ?? new Set()).add(to.id));
    for (const { id } of [from, to]) this.#load.set(id, this.#loadOf(id) + weight);
    this.#tokens -= bytes;
    context.effects.push({ type: 'copy', order });
  }

  #end(copy: number): void {
    this.#late.delete(copy);
    const active = this.#copies.get(copy);
    if (active === undefined) return;
    const { blob, to } = active.order;
    this.#copies.delete(copy);
    const targets = this.#targets.get(blob);
    targets?.delete(to.id);
    if (targets?.size === 0) this.#targets.delete(blob);
    this.#totalLoad -= active.weight;
    this.#urgentCount -= Number(active.isUrgent);
    if (active.ack === undefined) this.#unload(active);
  }

  #unload({ order: { from, to }, weight }: ActiveCopy): void {
    for (const { id } of [from, to]) {
      invariant(this.#loadOf(id) >= weight, 'a copy ends once');
      this.#load.set(id, this.#loadOf(id) - weight);
    }
  }

  #loadOf(id: ServerId): number {
    return this.#load.get(id) ?? 0;
  }

  #isLoaded({ config, share }: MasterContext, id: ServerId): boolean {
    return this.#loadOf(id) >= share * config.copiesPerServerMax * config.smallCopiesAsOne;
  }

  #isAtCopiesMax({ config }: MasterContext): boolean {
    return this.#totalLoad >= config.copiesMax * config.smallCopiesAsOne;
  }

  /** Whether a copy from or to this server has just failed. */
  isAvoided(context: MasterContext, id: ServerId): boolean {
    return (this.#avoidedUntil.get(id) ?? 0) > context.now;
  }
}

/** The time limit of a first attempt to copy or read a replica. */
export function timeToCopy(config: MasterConfig, bytes: number): Millis {
  return config.copyTimeoutMs + (bytes * 1_000) / config.copyBytesPerSecondMin;
}

/** What a replica counts in the limits of a server, in small replicas. */
export function weightOf(config: MasterConfig, bytes: number): number {
  return bytes <= smallBytesMax ? 1 : config.smallCopiesAsOne;
}
