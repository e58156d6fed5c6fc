import { invariant, type Millis } from '@grp/core';
import type { MasterConfig } from '../config.ts';
import type { Ack, BlobId, FileServer, ServerId } from '../model.ts';
import type { Result } from '../meta/commands.ts';
import type { BlobCopies } from '../meta/blob-table.ts';
import type { BlobRecord } from '../meta/records.ts';
import { placeReplicas } from '../placement.ts';
import type { MasterContext, CopyOrder, CopyProblem } from './context.ts';

interface ActiveCopy {
  readonly order: CopyOrder;
  readonly deadline: Millis;
  /** Set if the copy balances the servers: the holder that can delete its replica afterwards. */
  readonly relieves: ServerId | undefined;
  /** What it counts in the limits of copies, in small copies. */
  readonly weight: number;
  /** Set when the copy is on disk. The log does not know it yet. */
  ack: Ack | undefined;
}

/** If this many entries of the queue cannot be copied now, the others wait as well. */
const passesMax = 256;
const rebuildMs = 50;
/** A queue of which nothing is being copied is made again after this time, so that it does not keep other blobs out. */
const stuckMs = 1_000;
/** Blobs that one search finds. When they are copied, the next search finds others. */
const queueMax = 4_000;
/**
 * The time limit of a copy doubles at most this often. If all servers are slow, more time helps, and more copies do
 * not.
 */
const doublingsMax = 2;
export const patienceMax = 2 ** doublingsMax;
/**
 * Copies that took too long are remembered, because their acknowledgement still counts. This is the most that are
 * remembered.
 */
const lateMax = 1_024;
/** The speed of copies counts when it was measured for this time. Before, a small copy is assumed to take `copyMs`. */
const measuredMs = 1_000;
const copyMs = 20;
const smallBytesMax = 65_536;

/**
 * Copies blobs that miss replicas or have one on a server that retires, those with the fewest holders first. Copies run between many servers at the same
 * time, up to a limit of bytes per second.
 */
export class Repair {
  readonly #copies = new Map<number, ActiveCopy>();
  /** Copies that took too long, oldest first. The servers continue them, and they count when they are finished. */
  readonly #late = new Map<number, ActiveCopy>();
  readonly #attempts = new Map<BlobId, number>();
  /** The weights of the copies of each server, and of all. */
  readonly #load = new Map<ServerId, number>();
  #totalLoad = 0;
  readonly #targets = new Map<BlobId, Set<ServerId>>();
  readonly #retryAt = new Map<BlobId, Millis>();
  readonly #avoidedUntil = new Map<ServerId, Millis>();
  /** Versions that their writers may still be completing, by when they were first seen. */
  #seenAt = new Map<BlobId, Millis>();
  /** Versions up to this position are older than `settleMs`. `#settling` is the next such position. */
  #settledPosition = 0;
  #settling: { readonly position: number; readonly at: Millis } | undefined;
  #queue: BlobId[] = [];
  #rebuiltAt: Millis = -Infinity;
  /** The servers for which the queue was made. */
  #serversSeen = '';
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

  work(context: MasterContext): void {
    this.#busyMs += context.now - (this.#busyAt ?? context.now);
    this.#tellAll(context);
    this.#expire(context);
    this.#refill(context);
    this.#rebuild(context);
    this.#start(context);
    if (this.#queue.length > 0 && this.#copies.size === 0) context.wakeAt(this.#rebuiltAt + stuckMs);
    for (const { deadline, ack } of this.#copies.values()) if (ack === undefined) context.wakeAt(deadline);
    this.#busyAt = this.#copies.size > 0 ? context.now : undefined;
  }

  /**
   * Copies a blob from a full server to another one, so that the full server can delete its replica. False: not
   * possible now.
   */
  move(context: MasterContext, record: BlobRecord, from: FileServer, to: FileServer): boolean {
    const source = this.#sourceOf(context, record);
    if (this.#tokens <= 0 || this.isCopying(record.blob) || source === undefined) return false;
    if (this.#isFull(context) || this.#isLoaded(context, to.id)) return false;
    this.#begin(context, { record, from: source, to, relieves: from.id });
    return true;
  }

  copied(context: MasterContext, copy: number, ack: Ack): void {
    // A copy that took too long still counts.
    const active = this.#copies.get(copy) ?? this.#late.get(copy);
    if (active === undefined) return;
    // The servers can make the next copy while the log records this one.
    if (this.#copies.has(copy) && active.ack === undefined) this.#unload(active);
    active.ack = ack;
    this.#tell(context, copy, active);
  }

  /**
   * Reports finished copies to the log, and repeats this until the log responds. So a busy log does not cause another
   * copy.
   */
  #tellAll(context: MasterContext): void {
    for (const copies of [this.#copies, this.#late])
      for (const [copy, active] of copies) if (active.ack !== undefined) this.#tell(context, copy, active);
  }

  #tell(context: MasterContext, copy: number, active: ActiveCopy): void {
    const { ack } = active;
    if (ack === undefined) return;
    const { blob, bytes } = active.order;
    context.propose(`holder ${blob} ${ack.node}`, { kind: 'add-holders', items: [{ blob, ack }] }, (result) => {
      if (result === undefined || !this.#end(copy)) return;
      this.#attempts.delete(blob);
      // With an earlier epoch, the server was still writing the copy from its client, and has fetched nothing.
      if (ack.epoch >= active.order.epoch) {
        this.copiesDone++;
        this.copyBytesDone += bytes;
      }
      this.#relieve(context, blob, ack.node, active.relieves);
    });
  }

  failed(context: MasterContext, copy: number, problem: CopyProblem): void {
    this.#late.delete(copy);
    const active = this.#copies.get(copy);
    if (active === undefined) return;
    this.#end(copy);
    const { blob, from, to } = active.order;
    const { now, config } = context;
    // The target says that the source's replica is bad. The source checks its replica before it is given up.
    if (problem === 'source-bad') context.verify({ blob, node: from.id, incarnation: from.incarnation });
    const avoided = problem === 'source-unreachable' || problem === 'source-bad' ? from.id : to.id;
    this.#avoidedUntil.set(avoided, now + config.retryMs);
    this.#retrySoon(context, blob);
  }

  /** Another source or target may still work, so the blob is not delayed. */
  #retrySoon(context: MasterContext, blob: BlobId): void {
    this.#retryAt.set(blob, context.now + context.config.retryMs / 10);
    this.#queue.push(blob);
    context.wakeAt(context.now + context.config.retryMs / 10);
  }

  /** `to` has verified a new copy, so a holder that is too full, and all that retire, can delete theirs. */
  #relieve(context: MasterContext, blob: BlobId, to: ServerId, full: ServerId | undefined): void {
    const holders = context.state.blobs.copiesOf(blob)?.holders ?? [];
    if (!holders.includes(to)) return;
    for (const node of holders)
      if (node !== to && (node === full || context.retiring.has(node))) dropSurplus(context, blob, node, 0);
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
      const retryAt = context.now + context.config.retryMs * this.#patience(order.blob);
      this.#attempts.set(order.blob, (this.#attempts.get(order.blob) ?? 0) + 1);
      this.#retryAt.set(order.blob, retryAt);
      context.wakeAt(retryAt);
    }
  }

  #patience(blob: BlobId): number {
    return 2 ** Math.min(doublingsMax, this.#attempts.get(blob) ?? 0);
  }

  #refill({ now, config, share }: MasterContext): void {
    const gained = ((now - this.#tokensAt) * config.repairBytesPerSecond) / 1_000;
    this.#tokens = Math.min(share * config.repairBurstBytes, this.#tokens + share * gained);
    this.#tokensAt = now;
  }

  #rebuild(context: MasterContext): void {
    const { state, now, config } = context;
    if (state.blobs.deficientCount === 0 && context.retiring.size === 0) {
      this.#queue = [];
      this.#seenAt.clear();
      this.#retryAt.clear();
      this.#attempts.clear();
      return;
    }
    for (const until of context.reporting.values()) context.wakeAt(until);
    const servers = [state.serversChangedAt, ...context.reporting.keys(), '-', ...context.retiring].join(' ');
    const isStuck = this.#copies.size === 0 && now >= this.#rebuiltAt + stuckMs;
    if (this.#queue.length > 0 && servers === this.#serversSeen && !isStuck) return;
    if (now - this.#rebuiltAt < rebuildMs && servers === this.#serversSeen) {
      context.wakeAt(this.#rebuiltAt + rebuildMs);
      return;
    }
    this.#rebuiltAt = now;
    this.#serversSeen = servers;
    this.#settle(context);
    const seenAt = new Map<BlobId, Millis>();
    const due: BlobCopies[] = [];
    for (const record of this.#deficient(context)) {
      const { blob, changedAt, version } = record;
      const isNew = changedAt === version && version > this.#settledPosition;
      const since = this.#seenAt.get(blob) ?? now;
      if (isNew) seenAt.set(blob, since);
      if (isNew && since + config.settleMs > now) context.wakeAt(since + config.settleMs);
      else due.push(record);
      if (seenAt.size + due.length >= queueMax) break;
    }
    this.#seenAt = seenAt;
    for (const known of [this.#retryAt, this.#attempts])
      for (const blob of known.keys()) {
        const copies = state.blobs.copiesOf(blob);
        if (copies === undefined || !isShort(context, copies)) known.delete(blob);
      }
    this.#queue = due
      .toSorted((a, b) => a.holders.length - b.holders.length || a.version - b.version)
      .map(({ blob }) => blob);
  }

  #settle({ state, now, config }: MasterContext): void {
    if (this.#settling !== undefined && this.#settling.at > now) return;
    this.#settledPosition = this.#settling?.position ?? 0;
    this.#settling = { position: state.position, at: now + config.settleMs };
  }

  /**
   * Blobs that miss replicas and that another server could store, those with the fewest holders first. A server that is
   * reporting its replicas probably has them.
   */
  *#deficient(context: MasterContext): Generator<BlobCopies> {
    const { blobs } = context.state;
    const live = context.liveServers().filter(({ id }) => !context.reporting.has(id) && !context.retiring.has(id));
    const groups = blobs
      .groups()
      .filter((group) => isShort(context, group) && live.some(({ id }) => !group.holders.includes(id)));
    for (const group of groups.toSorted((a, b) => a.holders.length - b.holders.length)) yield* blobs.blobsOf(group);
  }

  #start(context: MasterContext): void {
    const { config, now, state } = context;
    const later: BlobId[] = [];
    const again: BlobId[] = [];
    /** Blobs share their lists of holders. Those with these lists wait for a server, and need no closer look. */
    const blocked = new Set<readonly ServerId[]>();
    let position = 0;
    for (; position < this.#queue.length && later.length < passesMax; position++) {
      if (this.#isFull(context) || !this.#hasRoom(context)) break;
      if (this.#tokens <= 0) {
        context.wakeAt(now + Math.max(1, (-this.#tokens * 1_000) / config.repairBytesPerSecond));
        break;
      }
      const blob = this.#queue[position] as BlobId;
      const copies = state.blobs.copiesOf(blob);
      if (copies === undefined || !isShort(context, copies)) continue;
      if (blocked.has(copies.holders) || !this.#hasPair(context, copies.holders)) {
        blocked.add(copies.holders);
        later.push(blob);
        continue;
      }
      const record = state.blobs.get(blob) as BlobRecord;
      const retryAt = this.#retryAt.get(blob) ?? 0;
      if (retryAt > now) context.wakeAt(retryAt);
      const outcome = retryAt <= now ? this.#startCopy(context, record) : 'impossible';
      if (outcome === 'busy') blocked.add(copies.holders);
      if (outcome !== 'started') later.push(blob);
      else if (this.#missing(context, record) > 0) again.push(blob);
    }
    if (position > 0) this.#queue.splice(0, position, ...later);
    this.#queue.push(...again);
    // Blobs that still miss a replica already have one copy in progress, so they come after blobs that miss as many.
    if (again.length > 0) context.wakeAt(now + 1);
  }

  #missing(context: MasterContext, { blob, replicas, holders }: BlobRecord): number {
    return replicas - context.staying(holders).length - (this.#targets.get(blob)?.size ?? 0);
  }

  /** Starts a copy of the blob if one is missing. `busy`: it waits until a server has ended another copy. */
  #startCopy(context: MasterContext, record: BlobRecord): 'started' | 'busy' | 'impossible' {
    if (this.#missing(context, record) <= 0) return 'started';
    const from = this.#sourceOf(context, record);
    const to = from === undefined ? undefined : this.#targetFor(context, record);
    if (from === undefined || to === undefined) return 'impossible';
    if (to === 'busy') return to;
    this.#begin(context, { record, from, to, relieves: undefined });
    return 'started';
  }

  /** A holder that is up and not loaded, the least loaded first. */
  #sourceOf(context: MasterContext, { blob, holders }: BlobRecord): FileServer | undefined {
    const { inline } = context.state;
    const stored = holders.filter((id) => inline.isStoredBy(blob, id));
    const live = stored.filter((id) => !this.#isAvoided(context, id) && !this.#isLoaded(context, id));
    const sorted = live.toSorted((a, b) => this.#loadOf(a) - this.#loadOf(b));
    for (const id of sorted) {
      const server = context.server(id);
      if (server !== undefined) return server;
    }
    return undefined;
  }

  /**
   * `busy`: only fully loaded servers are in a zone without a replica. The copy waits for them, because nothing moves it to
   * their zone later. It does not wait for a server with a late copy, whose disk may hang.
   */
  #targetFor(context: MasterContext, { blob, bytes, holders }: BlobRecord): FileServer | 'busy' | undefined {
    const { state, reserveBytes } = context;
    const taken = new Set([...context.staying(holders), ...(this.#targets.get(blob) ?? [])]);
    const servers = context.liveServers().map((server) => {
      const isDeleting = state.servers.get(server.id)?.deletions.has(blob) === true;
      const isReporting = context.reporting.has(server.id);
      const isOut = isDeleting || context.retiring.has(server.id) || this.#isAvoided(context, server.id) || isReporting;
      return isOut && !taken.has(server.id) ? { ...server, up: false } : server;
    });
    const late = [...this.#late.values()].map(({ order }) => order);
    const avoid = late.flatMap((order) => (order.blob === blob ? order.to.id : []));
    const placement = { blob, count: 1, bytes, reserveBytes, holders: [...taken], avoid };
    const [best] = placeReplicas({ ...placement, servers });
    if (best === undefined || !this.#isLoaded(context, best.id)) return best;

    const free = servers.filter(({ id }) => taken.has(id) || !this.#isLoaded(context, id));
    const [other] = placeReplicas({ ...placement, servers: free });
    const zones = new Set(servers.filter(({ id }) => taken.has(id)).map(({ zone }) => zone));
    const isWorse = other !== undefined && zones.has(other.zone) && !zones.has(best.zone);
    return isWorse && !late.some(({ to }) => to.id === best.id) ? 'busy' : other;
  }

  #begin(
    context: MasterContext,
    copy: {
      readonly record: BlobRecord;
      readonly from: FileServer;
      readonly to: FileServer;
      readonly relieves: ServerId | undefined;
    },
  ): void {
    const { record, from, to, relieves } = copy;
    const { blob, bytes, sha256 } = record;
    const { config, now, state } = context;
    invariant(record.holders.includes(from.id), 'a copy is made from a holder');
    invariant(!record.holders.includes(to.id), 'a server gets at most one replica of a blob');
    invariant(!this.#isFull(context), 'at most copiesMax copies are in progress');
    const order = { copy: context.number(), blob, bytes, sha256, from, to, epoch: state.position };
    const deadline = now + timeToCopy(config, bytes) * this.#patience(blob);
    const weight = weightOf(config, bytes);
    this.#totalLoad += weight;
    this.#copies.set(order.copy, { order, deadline, relieves, weight, ack: undefined });
    this.#targets.set(blob, (this.#targets.get(blob) ?? new Set()).add(to.id));
    for (const { id } of [from, to]) this.#load.set(id, this.#loadOf(id) + weight);
    this.#tokens -= bytes;
    context.effects.push({ type: 'copy', order });
  }

  #end(copy: number): boolean {
    if (this.#late.delete(copy)) return true;
    const active = this.#copies.get(copy);
    if (active === undefined) return false;
    const { blob, to } = active.order;
    this.#copies.delete(copy);
    const targets = this.#targets.get(blob);
    targets?.delete(to.id);
    if (targets?.size === 0) this.#targets.delete(blob);
    this.#totalLoad -= active.weight;
    if (active.ack === undefined) this.#unload(active);
    return true;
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

  #isFull({ config }: MasterContext): boolean {
    return this.#totalLoad >= config.copiesMax * config.smallCopiesAsOne;
  }

  /** Whether a holder and another server are both free for a copy. */
  #hasPair(context: MasterContext, holders: readonly ServerId[]): boolean {
    const free = [...context.state.servers.values()].filter(({ id, up }) => up && !this.#isLoaded(context, id));
    return free.some(({ id }) => holders.includes(id)) && free.some(({ id }) => !holders.includes(id));
  }

  /** A copy needs two servers that are not fully loaded. If there are none, the queue need not be searched. */
  #hasRoom(context: MasterContext): boolean {
    let busy = 0;
    for (const id of this.#load.keys()) if (this.#isLoaded(context, id)) busy++;
    return context.state.servers.size - busy >= 2;
  }

  #isAvoided(context: MasterContext, id: ServerId): boolean {
    const until = this.#avoidedUntil.get(id) ?? 0;
    if (until <= context.now) return false;
    context.wakeAt(until);
    return true;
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

type Holders = Pick<BlobCopies, 'holders' | 'replicas'>;

function isShort(context: MasterContext, { holders, replicas }: Holders): boolean {
  return context.staying(holders).length < replicas;
}

/** Whether enough other servers are known to keep the blob, so that this one can delete its replica. */
export function isSurplus(context: MasterContext, { holders, replicas }: Holders, node: ServerId): boolean {
  return context.staying(holders).filter((id) => id !== node && context.isHeard(id)).length >= replicas;
}

/**
 * Drops a replica if enough others stay. The caller knows that one of those is intact.
 * @param asOf the log ignores the command if the holders have changed after this position; 0: never
 */
export function dropSurplus(context: MasterContext, blob: BlobId, node: ServerId, asOf: number): void {
  const copies = context.state.blobs.copiesOf(blob);
  const incarnation = context.state.servers.get(node)?.incarnation;
  if (copies === undefined || incarnation === undefined || !isSurplus(context, copies, node)) return;
  context.propose(dropKey(blob, node), { kind: 'drop-holder', blob, node, incarnation, onlyExcess: true, asOf });
}

/** Drops a bad, missing or surplus replica: it no longer counts, and the server deletes it. */
export function dropCopy(
  context: MasterContext,
  copy: { readonly blob: BlobId; readonly node: ServerId; readonly incarnation: number; readonly asOf?: number },
  onResult?: (result: Result | undefined) => void,
): void {
  const { blob, node, incarnation, asOf = 0 } = copy;
  const command = { kind: 'drop-holder', blob, node, incarnation, onlyExcess: false, asOf } as const;
  context.propose(dropKey(blob, node), command, onResult);
}

/** The key of the proposal to drop a replica. */
export function dropKey(blob: BlobId, node: ServerId): string {
  return `drop ${blob} ${node}`;
}
