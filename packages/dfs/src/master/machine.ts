import type { Machine, Millis, Wake } from '@grp/core';
import { serviceConfig } from '../config.ts';
import type { CommandOf, Deletion } from '../meta/commands.ts';
import { viewOf, type FreeBytes } from '../meta/reads.ts';
import { failed, type MetaReply, type RequestOf, type HeldBlob } from '../messages.ts';
import type { Departure, FileServer, RepairStatus, ServerId, BlobId } from '../model.ts';
import type { MasterRequest } from '../service/requests.ts';
import { Ages } from './ages.ts';
import {
  MasterContext,
  type DeletionOrder,
  type MasterEffect,
  type MasterInput,
  type MasterOptions,
} from './context.ts';
import { departureOf, intents } from './departure.ts';
import { Pace } from './pace.ts';
import { Repair, dropCopy, isSurplus } from './repair.ts';
import { Surplus } from './surplus.ts';
import { Verifications } from './verifications.ts';
import type { BlobRecord, VersionRecord } from '../meta/records.ts';

/**
 * The master is the node that leads the metadata's log. It declares servers down after a long silence, has missing
 * replicas copied, and has surplus replicas and old versions deleted. A new master needs only the log.
 */
export class MasterMachine implements Machine<MasterInput, MasterEffect> {
  readonly #context: MasterContext;
  /** Free space of the servers, as last reported. */
  readonly free: FreeBytes;
  readonly #storingInline = new Set<ServerId>();
  readonly #keepingDetails = new Set<ServerId>();
  /** The incarnations of servers that retire and expect no more puts. */
  readonly #closed = new Map<ServerId, number>();
  /** Requests whose response waits for the log. */
  readonly #flushing = new Set<number>();
  readonly #replicasDefault: number;
  readonly #absentSince = new Map<ServerId, Millis>();
  #isLeading = false;
  readonly #ages: Ages;
  readonly #pace = new Pace();
  #repair: Repair;
  #deletions = new Deletions();
  #reports = new Reports();
  #verifications = new Verifications();
  #surplus = new Surplus();
  #rebalanceAt: Millis = 0;
  #purgeAt: Millis = 0;

  constructor(options: MasterOptions) {
    this.#ages = new Ages(options.config.removedKeepMs);
    this.#context = new MasterContext(options, (copy) => void this.#verifications.onReport(this.#context, copy));
    this.free = this.#context.free;
    this.#replicasDefault = options.service.replicasDefault ?? serviceConfig.defaults.replicasDefault;
    this.#repair = new Repair(options.config.repairBurstBytes);
  }

  /** Whether the server has said that it stores the content of log entries. Servers of older releases do not. */
  storesInline(server: ServerId): boolean {
    return this.#storingInline.has(server);
  }

  /** Whether the server's metadata has attributes and parts. Undefined: it has not said it to this master yet. */
  keepsDetails(server: ServerId): boolean | undefined {
    return this.free.has(server) ? this.#keepingDetails.has(server) : undefined;
  }

  /** Whether this incarnation of a server retires and expects no more puts, so that its acknowledgements must not count. */
  isClosed(server: ServerId, incarnation: number): boolean {
    return this.#closed.get(server) === incarnation;
  }

  step(inputs: readonly (MasterInput | Wake)[], now: Millis): readonly MasterEffect[] {
    this.#context.begin(now);
    for (const input of inputs) this.#take(input);
    this.#ages.note(this.#context.state.position, now);
    this.#context.share = this.#pace.update(this.#context, this.#repair.copying > 0);
    if (this.#isLeading) this.#work();
    return this.#context.effects;
  }

  nextDeadline(): Millis | undefined {
    return this.#isLeading ? this.#context.deadline : undefined;
  }

  /** What is missing and in progress, according to this node's replica of the metadata. */
  status(): RepairStatus {
    const { state } = this.#context;
    const { servers } = viewOf(state, this.free);
    const possible = Math.max(1, this.#context.liveServers().length);
    let [underReplicated, lost] = [0, 0];
    for (const { holders, replicas, count } of state.blobs.groups()) {
      if (holders.length === 0) lost += count;
      if (holders.length < Math.min(replicas, possible)) underReplicated += count;
    }
    if (lost > 0)
      for (const { blob } of state.inline.entries()) if (state.blobs.copiesOf(blob)?.holders.length === 0) lost--;
    const copying = this.#repair.copying;
    const isDeleting = state.deletionCount > 0 || this.#surplus.isBusy;
    const idle = underReplicated === 0 && copying === 0 && !isDeleting && this.#absentSince.size === 0;
    return {
      idle,
      files: state.files.size - state.removed.size,
      versions: state.versionCount,
      blobs: state.blobs.size,
      underReplicated,
      ...(state.blobs.excessCount > 0 && { overReplicated: state.blobs.excessCount }),
      lost,
      copying,
      copiesDone: this.#repair.copiesDone,
      copyBytesDone: this.#repair.copyBytesDone,
      deletionsPending: state.deletionCount,
      rotReported: this.#verifications.reported,
      servers,
    };
  }

  #take(input: MasterInput | Wake): void {
    switch (input.type) {
      case 'lead':
        return this.#onLead(input.leading);
      case 'up':
        this.#context.up = new Set(input.servers);
        return;
      case 'request':
        return this.#onRequest(input.ticket, input.request);
      case 'result':
        return this.#context.onResult(input.ticket, input.result);
      case 'copied':
        return this.#repair.copied(this.#context, input.copy, input.ack);
      case 'not-copied':
        return this.#repair.failed(this.#context, input.copy, input.problem);
      case 'verified':
        this.#verifications.found(input.verification, input.finding);
        return this.#surplus.found(this.#context, input.verification, input.finding);
      case 'deleted':
        return this.#deletions.done(this.#context, input.deletion);
      case 'not-deleted':
        return this.#deletions.failed(this.#context, input.deletion);
      case 'applied':
      case 'wake':
    }
  }

  #onLead(leading: boolean): void {
    if (leading === this.#isLeading) return;
    this.#isLeading = leading;
    this.#context.free.clear();
    this.#context.retiring.clear();
    this.#closed.clear();
    for (const ticket of this.#flushing) this.#reply(ticket, { kind: 'not-leader' });
    this.#flushing.clear();
    this.#storingInline.clear();
    this.#absentSince.clear();
    this.#reports.end(this.#context);
    this.#context.forget();
    this.#repair = new Repair(this.#context.config.repairBurstBytes);
    this.#deletions = new Deletions();
    this.#reports = new Reports();
    this.#verifications = new Verifications();
    this.#surplus = new Surplus();
  }

  #onRequest(ticket: number, request: MasterRequest): void {
    if (this.#isLeading && request.kind === 'hold-report')
      return this.#reports.onHoldReport(this.#context, ticket, request);
    if (this.#isLeading && request.kind === 'repair-status' && request.node !== undefined)
      return this.#onDeparture(ticket, request.node, request.intent);
    this.#reply(ticket, this.#answer(request));
  }

  #reply(ticket: number, reply: MetaReply): void {
    this.#context.effects.push({ type: 'reply', ticket, reply });
  }

  #onDeparture(ticket: number, node: ServerId, asked = 'stop'): void {
    const context = this.#context;
    const intent = intents.find((one) => one === asked);
    if (intent === undefined)
      return this.#reply(ticket, failed('DFS_REQUEST_INVALID', `the intent is not one of ${intents.join(', ')}`));
    const judge = (): Departure => {
      const running = context.liveServers().map(({ id, freeBytes }) => ({
        id,
        isHeard: context.isHeard(id),
        isRetiring: context.retiring.has(id),
        hasRoom: freeBytes > context.reserveBytes,
      }));
      const question = { node, intent, running, replicasDefault: this.#replicasDefault };
      const isClosed = context.state.isCurrent(node, this.#closed.get(node) ?? 0);
      return { ...departureOf(context.state, { ...question, speed: this.#repair.speed(context) }), isClosed };
    };
    const give = (departure: Departure): void =>
      this.#reply(ticket, { kind: 'repair-status-reply', status: this.status(), departure });
    const first = judge();
    if (intent === 'stop' || first.versions > 0 || (intent === 'retire' && !first.isClosed)) return give(first);
    // A disk is about to go. An empty command shows that this node still leads, and that earlier puts and deletions of
    // replicas are applied.
    this.#flushing.add(ticket);
    context.propose(`flush ${ticket}`, { kind: 'add-holders', items: [] }, (result) => {
      this.#flushing.delete(ticket);
      if (result === undefined) return this.#reply(ticket, logBusy);
      const second = judge();
      give({ ...second, isClosed: first.isClosed && second.isClosed });
    });
  }

  #answer(request: MasterRequest): MetaReply {
    if (!this.#isLeading || request.kind === 'hold-report') return { kind: 'not-leader' };
    if (request.kind === 'heartbeat') return this.#onHeartbeat(request);
    if (request.kind === 'rot-report') return this.#verifications.onReport(this.#context, request);
    return { kind: 'repair-status-reply', status: this.status() };
  }

  #onHeartbeat({ node, incarnation, freeBytes, ...can }: RequestOf<'heartbeat'>): MetaReply {
    const { state } = this.#context;
    // A master that lost its role, but does not know it yet, may not know that the server restarted.
    if (incarnation > state.position) return { kind: 'not-leader' };
    if (!state.isCurrent(node, incarnation)) return { kind: 'expelled' };
    const { free, retiring } = this.#context;
    free.set(node, can.isRetiring === true ? 0 : freeBytes);
    if (can.isRetiring === true) retiring.add(node);
    else retiring.delete(node);
    if (can.isRetiring === true && can.isClosed === true) this.#closed.set(node, incarnation);
    else this.#closed.delete(node);
    if (can.storesInline === true) this.#storingInline.add(node);
    else this.#storingInline.delete(node);
    if (can.keepsDetails === true) this.#keepingDetails.add(node);
    else this.#keepingDetails.delete(node);
    return { kind: 'alive', epoch: state.position, ...(retiring.size > 0 && { retiring: { ids: [...retiring] } }) };
  }

  #work(): void {
    const context = this.#context;
    this.#watch();
    this.#verifications.work(context);
    this.#repair.work(context);
    this.#deletions.work(context);
    this.#surplus.work(context, this.#repair);

    const { now, config } = context;
    if (now >= this.#rebalanceAt) {
      this.#rebalanceAt = now + config.rebalanceIntervalMs;
      rebalance(context, this.#repair);
    }
    if (now >= this.#purgeAt)
      this.#purgeAt = now + (purgeRemoved(context, this.#ages) ? purgeAgainMs : config.rebalanceIntervalMs);
    context.wakeAt(Math.min(this.#rebalanceAt, this.#purgeAt));
  }

  /**
   * Proposes to declare a server down if it is away for too long. Until the entry is committed, the server counts as
   * up.
   */
  #watch(): void {
    const { now, config, state, up: running } = this.#context;
    if (running === undefined) return;
    // A forgotten server has no record.
    for (const known of [this.#absentSince, this.#context.retiring])
      for (const id of known.keys()) if (!state.servers.has(id)) known.delete(id);
    for (const { id, up, incarnation } of state.servers.values()) {
      if (!up) this.#context.retiring.delete(id);
      if (!up || running.has(id)) {
        this.#absentSince.delete(id);
        continue;
      }
      const since = this.#absentSince.get(id) ?? now;
      this.#absentSince.set(id, since);
      const at = since + config.graceMs;
      if (at <= now) this.#context.propose(`down ${id}`, { kind: 'down', node: id, incarnation });
      else this.#context.wakeAt(at);
    }
  }
}

const orphansMax = 100_000;
const copiesPerCommand = 1_000;
/** The repair waits this long for the next page of a server that has joined. */
const nextPageMs = 5_000;
/** Within this time, a new master hears each holder or learns that it is down. */
const undecidedMs = 10_000;
type FoundCopies = CommandOf<'add-holders'>['items'][number][];

/** Compares the blobs that servers report with those in the log. */
class Reports {
  /** Blobs without a version, and when they were first reported. Their puts are in progress or abandoned. */
  readonly #orphans = new Map<BlobId, Millis>();
  /** Reports with replicas that the log does not know yet, and how many commands have no result. */
  readonly #waiting = new Map<number, number>();
  /** The replicas of those reports. */
  readonly #proposed = new Map<number, { readonly node: ServerId; readonly blobs: ReadonlySet<BlobId> }>();
  /** When this master first had a server repeat a report: see `#isUndecided`. */
  #undecidedSince: Millis | undefined;

  /** Responds when the log counts the reported replicas. Otherwise, the server reports them again. */
  onHoldReport(context: MasterContext, ticket: number, report: RequestOf<'hold-report'>): void {
    const { state } = context;
    const { node, incarnation, asOf, blobs } = report;
    const answer = (reply: MetaReply): void => void context.effects.push({ type: 'reply', ticket, reply });
    if (asOf > state.position || incarnation > state.position) return answer({ kind: 'not-leader' });
    if (!state.isCurrent(node, incarnation)) return answer({ kind: 'expelled' });
    const unwanted: BlobId[] = [];
    const needed: FoundCopies = [];
    for (const held of blobs) if (this.#isUnwanted(context, report, held, needed)) unwanted.push(held.blob);
    const found = needed.filter(({ blob }) => !this.#isBeingFilled(context, blob, node));
    // Nothing counted for the server when it joined, so nothing can be missing in its first report.
    const isFirst = asOf === incarnation;
    if (!isFirst) this.#findMissing(context, report);
    if (isFirst && report.through !== undefined) context.reporting.set(node, context.now + nextPageMs);
    else context.reporting.delete(node);
    const isUndecided = found.length < needed.length || this.#isUndecided(context, report, found);
    const reply: MetaReply = isUndecided ? logBusy : { kind: 'unwanted', epoch: state.position, blobs: unwanted };
    if (found.length === 0) return answer(reply);
    this.#proposed.set(ticket, { node, blobs: new Set(found.map(({ blob }) => blob)) });
    this.#waiting.set(ticket, Math.ceil(found.length / copiesPerCommand));
    for (let from = 0; from < found.length; from += copiesPerCommand) {
      const items = found.slice(from, from + copiesPerCommand);
      context.propose(`report ${ticket} ${from}`, { kind: 'add-holders', items }, (result) => {
        const left = this.#waiting.get(ticket);
        if (left === undefined) return;
        this.#waiting.set(ticket, left - 1);
        if (result !== undefined && left > 1) return;
        this.#waiting.delete(ticket);
        this.#proposed.delete(ticket);
        answer(result === undefined ? logBusy : reply);
      });
    }
  }

  /** This node no longer leads. */
  end(context: MasterContext): void {
    for (const ticket of this.#waiting.keys())
      context.effects.push({ type: 'reply', ticket, reply: { kind: 'not-leader' } });
    this.#waiting.clear();
    this.#proposed.clear();
    this.#undecidedSince = undefined;
  }

  /** Whether the reports of other servers already give a blob all replicas that it lacks. One more would displace a holder. */
  #isBeingFilled({ state, up }: MasterContext, blob: BlobId, node: ServerId): boolean {
    const coming = [...this.#proposed.values()].filter((one) => one.node !== node && one.blobs.has(blob));
    const record = coming.length === 0 ? undefined : state.blobs.copiesOf(blob);
    if (record === undefined) return false;
    const running = [...record.holders, ...coming.map((one) => one.node)].filter((id) => up?.has(id) === true);
    return new Set(running).size >= record.replicas;
  }

  /** Whether a replica does not count because of a holder that has not been heard, and so may have just died. */
  #isUndecided(context: MasterContext, { node, blobs }: RequestOf<'hold-report'>, found: FoundCopies): boolean {
    const { state, up = [], now } = context;
    const unheard = [...up].filter((id) => !context.isHeard(id));
    if (unheard.length === 0 || now - (this.#undecidedSince ?? now) >= undecidedMs) return false;

    const counted = new Set(found.map(({ blob }) => blob));
    const isUndecided = blobs.some(({ blob }) => {
      const holders = counted.has(blob) ? [] : (state.blobs.copiesOf(blob)?.holders ?? []);
      return !holders.includes(node) && holders.some((id) => unheard.includes(id));
    });
    if (isUndecided) this.#undecidedSince ??= now;
    return isUndecided;
  }

  /**
   * True for a blob that no version has or will have: the server may delete it at once. Adds replicas that should count to
   * `found`.
   */
  #isUnwanted(
    context: MasterContext,
    { node, incarnation }: RequestOf<'hold-report'>,
    held: HeldBlob,
    found: FoundCopies,
  ): boolean {
    const { state } = context;
    const { blob, epoch } = held;
    const record = state.blobs.copiesOf(blob);
    if (record === undefined) {
      // A put opened before the floor can no longer commit.
      if (state.tombstones.has(blob) || epoch <= state.tombstoneFloor) return true;
      this.#onOrphan(context, blob, node);
      return false;
    }
    const isGood = record.bytes === held.bytes && state.blobs.sha256Of(blob) === held.sha256;
    if (record.holders.includes(node)) {
      if (!isGood) dropCopy(context, { blob, node, incarnation });
      return false;
    }
    const server = state.servers.get(node);
    if (server === undefined || server.deletions.has(blob)) return false;
    const isYoung = epoch > (server.dropped.get(blob) ?? -1);
    // The log may still count servers that will never return, such as this disk under its former name. But if enough holders run,
    // one more would make one of them delete its replica, in favour of a replica that may be corrupt.
    const isNeeded = record.holders.filter((id) => context.up?.has(id) === true).length < record.replicas;
    const isSpare = isSurplus(context, record, node);
    // Invariant: one corrupt replica never costs the last intact one. Example: the factor is lowered to 1 while this server is
    // away, and the other replica is corrupt. So this one counts, and `Surplus` verifies one of the two.
    const isLastSpare = isSpare && isYoung && record.replicas === 1;

    // A good replica is kept until enough others are known to be there. Without a new epoch, it does not count.
    if (!isGood || (isSpare && !isLastSpare)) dropCopy(context, { blob, node, incarnation });
    else if (isLastSpare || (isYoung && isNeeded)) found.push({ blob, ack: { node, incarnation, epoch } });
    return false;
  }

  #onOrphan(context: MasterContext, blob: BlobId, node: string): void {
    const since = this.#orphans.get(blob);
    if (since === undefined) {
      if (this.#orphans.size >= orphansMax) this.#orphans.delete(this.#orphans.keys().next().value as BlobId);
      this.#orphans.set(blob, context.now);
    } else if (context.now - since >= context.config.orphanGraceMs) {
      context.propose(`tombstone ${blob}`, { kind: 'tombstone', blob, holders: [node] }, () =>
        this.#orphans.delete(blob),
      );
    }
  }

  /** Finds blobs that the server should have according to the log, and that are not in its report. */
  #findMissing(
    context: MasterContext,
    { node, incarnation, asOf, after = '', through = 'g', blobs }: RequestOf<'hold-report'>,
  ): void {
    const { state } = context;
    const there = new Set(blobs.map(({ blob }) => blob));
    for (const { blob, changedAt } of state.heldBy(node, { after, through })) {
      // The server stores the content of a log entry a moment after it has applied it.
      if (there.has(blob) || !state.inline.isStoredBy(blob, node)) continue;
      if (changedAt <= asOf) dropCopy(context, { blob, node, incarnation, asOf });
    }
  }
}

const movesExamined = 1_000;

/** Has servers delete replicas that are no longer needed, and confirms the deletions to the log. */
class Deletions {
  readonly #orders = new Map<number, DeletionOrder & { readonly deadline: Millis }>();
  readonly #retryAt = new Map<ServerId, Millis>();

  work(context: MasterContext): void {
    const { state, config, now } = context;
    for (const [deletion, { at, deadline }] of this.#orders)
      if (deadline <= now) this.#fail(context, deletion, at.id);
      else context.wakeAt(deadline);
    if (state.deletionCount === 0) return;
    const busy = new Set([...this.#orders.values()].map(({ at }) => at.id));
    for (const { id, deletions } of state.servers.values()) {
      const server = deletions.size === 0 || busy.has(id) ? undefined : context.server(id);
      if (server === undefined || context.isProposed(`deleted ${id}`)) continue;
      const retryAt = this.#retryAt.get(id) ?? 0;
      if (retryAt > now) {
        context.wakeAt(retryAt);
        continue;
      }
      const items: Deletion[] = [];
      // A server that is slow can have very many.
      for (const [blob, epoch] of deletions) if (items.push({ blob, epoch }) === config.deletionsPerRequestMax) break;
      const order = { deletion: context.number(), at: server, items };
      const deadline = now + config.copyTimeoutMs;
      this.#orders.set(order.deletion, { ...order, deadline });
      context.wakeAt(deadline);
      context.effects.push({ type: 'delete', order });
    }
  }

  done(context: MasterContext, deletion: number): void {
    const order = this.#orders.get(deletion);
    if (order === undefined) return;
    this.#orders.delete(deletion);
    const { at, items } = order;
    const command = { kind: 'deleted', node: at.id, incarnation: at.incarnation, items } as const;
    context.propose(`deleted ${at.id}`, command, (result) => {
      if (result === undefined) this.#retryAt.set(at.id, context.now + context.config.retryMs);
    });
  }

  failed(context: MasterContext, deletion: number): void {
    const order = this.#orders.get(deletion);
    if (order !== undefined) this.#fail(context, deletion, order.at.id);
  }

  #fail({ now, config }: MasterContext, deletion: number, id: ServerId): void {
    this.#orders.delete(deletion);
    this.#retryAt.set(id, now + config.retryMs);
  }
}

const removedPerPass = 100;
/** Each of them can have 100 parts or 1,000 versions. */
const overduePerPass = 2;
const purgeAgainMs = 50;

/** Deletes what long deletions have left, and removed files whose versions were kept long enough. True: more may be due. */
function purgeRemoved(context: MasterContext, ages: Ages): boolean {
  const { state } = context;
  const purge = (name: string, { version }: VersionRecord): void =>
    context.propose(`purge ${name}`, { kind: 'purge', name, version });

  let overdue = 0;
  for (const name of state.overdue) {
    purge(name, state.newest(name) as VersionRecord);
    if (++overdue === overduePerPass) break;
  }

  let seen = 0;
  for (const name of state.removed) {
    if (++seen > removedPerPass) return true;
    if (state.overdue.has(name)) continue;
    const marker = state.newest(name) as VersionRecord;
    if (!ages.isOld(marker.changedAt ?? marker.version)) break; // the others were removed later
    purge(name, marker);
  }
  return overdue > 0;
}

/** Moves blobs from the fullest server to the emptiest one, as long as they differ by much. */
function rebalance(context: MasterContext, repair: Repair): void {
  const { state, config, reserveBytes } = context;
  if (repair.copying > 0 || state.blobs.excessCount > 0 || context.reporting.size > 0) return;
  const live = context.liveServers().filter(({ freeBytes }) => freeBytes > reserveBytes);
  const held = (server: FileServer): number => state.servers.get(server.id)?.heldBytes ?? 0;
  const sorted = live.toSorted((a, b) => held(a) - held(b));
  const [emptiest, fullest] = [sorted[0], sorted.at(-1)];
  if (emptiest === undefined || fullest === undefined) return;
  const mean = live.reduce((sum, server) => sum + held(server), 0) / live.length;
  let gap = held(fullest) - held(emptiest);
  let examined = 0;
  if (gap <= config.rebalanceSpread * mean) return;
  for (const group of state.blobs.groups().filter((one) => isMovable(context, one, fullest, emptiest)))
    for (const { blob, bytes } of state.blobs.blobsOf(group)) {
      if (gap <= config.rebalanceSpread * mean || ++examined > movesExamined) return;
      if (2 * bytes > gap) continue;
      if (!repair.move(context, state.blobs.get(blob) as BlobRecord, fullest, emptiest)) return;
      gap -= 2 * bytes;
    }
}

function isMovable(
  { state }: MasterContext,
  { holders, replicas }: Pick<BlobRecord, 'holders' | 'replicas'>,
  from: FileServer,
  to: FileServer,
): boolean {
  if (holders.length !== replicas || !holders.includes(from.id) || holders.includes(to.id)) return false;
  const others = holders.filter((id) => id !== from.id).map((id) => state.servers.get(id)?.zone);
  return to.zone === from.zone || !others.includes(to.zone);
}

const logBusy = failed('DFS_META_NO_QUORUM', 'the log did not respond', true);
