// The master of the file store. Read this directory from here. It runs on every node of the metadata, and has two states: it
// refuses all requests, or, while its node leads the log, it runs these parts. A change of leader resets them.
//
// | Part           | Job                                                                                   |
// | -------------- | ------------------------------------------------------------------------------------- |
// | `reports.ts`   | takes inventories and corruption reports; the table of the latter is `corruption.ts`  |
// | `backlog.ts`   | queues the versions for which `rule.ts` or `balance.ts` wants a copy or a drop        |
// | `balancer.ts`  | plans the moves between uneven servers, and follows them to their end                 |
// | `repair.ts`    | copies replicas, throttled by `pace.ts`                                               |
// | `drops.ts`     | verifies replicas, and removes surplus and corrupt ones from the log                  |
// | `deletions.ts` | orders servers to delete the replicas that the log has removed                        |
// | `departure.ts` | says whether a server may stop or retire                                              |
import type { Machine, Millis, Wake } from '@grp/core';
import { serviceConfig } from '../config.ts';
import { viewOf, type FreeBytes } from '../meta/reads.ts';
import { failed, type MetaReply, type RequestOf } from '../messages.ts';
import type { BlobId, Departure, RepairStatus, ServerId } from '../model.ts';
import type { MasterRequest } from '../service/requests.ts';
import { Ages } from './ages.ts';
import { Backlog } from './backlog.ts';
import { Balancer } from './balancer.ts';
import { logBusy, MasterContext, type MasterEffect, type MasterInput, type MasterOptions } from './context.ts';
import { Deletions, purgeRemoved } from './deletions.ts';
import { departureOf, intents } from './departure.ts';
import { Drops } from './drops.ts';
import { RepairThrottle } from './pace.ts';
import { Repair } from './repair.ts';
import { recordCorrupt, recordRot, HoldReports } from './reports.ts';
import { healthOf } from './survey.ts';

const purgeAgainMs = 50;

/**
 * The master is the node that leads the metadata's log. It declares servers down after a long silence, copies missing
 * replicas, and deletes surplus replicas and old versions. A new master needs only the log and heartbeats.
 */
export class MasterMachine implements Machine<MasterInput, MasterEffect> {
  readonly #context: MasterContext;
  /** Free space of the servers, as last reported. */
  readonly free: FreeBytes;
  readonly #storingInline = new Set<ServerId>();
  readonly #keepingDetails = new Set<ServerId>();
  /** The incarnations of servers that retire and expect no more puts. */
  readonly #closed = new Map<ServerId, number>();
  readonly #replicasDefault: number;
  readonly #absentSince = new Map<ServerId, Millis>();
  #isLeading = false;
  readonly #removalAges: Ages;
  readonly #throttle = new RepairThrottle();
  #repair: Repair;
  #deletions = new Deletions();
  #holdReports = new HoldReports();
  #drops = new Drops();
  #balancer = new Balancer();
  #backlog = new Backlog(this.#balancer);
  #purgeAt: Millis = 0;

  constructor(options: MasterOptions) {
    this.#removalAges = new Ages(options.config.removedKeepMs);
    this.#context = new MasterContext(options);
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
    this.#context.beginStep(now);
    for (const input of inputs) this.#take(input);
    this.#removalAges.record(this.#context.state.position, now);
    this.#context.share = this.#throttle.update(this.#context, this.#repair.copying > 0);
    if (this.#isLeading) this.#stepAsLeader();
    return this.#context.effects;
  }

  nextDeadline(): Millis | undefined {
    return this.#isLeading ? this.#context.deadline : undefined;
  }

  /** What is missing and in progress, according to this node's replica of the metadata. */
  status(): RepairStatus {
    const { state, corruption, rotReported } = this.#context;
    const { copying } = this.#repair;
    const moves = this.#balancer.work(this.#context, this.#repair);
    const { idle: isHealthy, ...health } = healthOf(this.#context, moves.blobs);
    const inProgress = copying - moves.copying + state.deletionCount - moves.deletions;
    const idle = isHealthy && inProgress + corruption.unverified.size + this.#absentSince.size === 0;
    // A server that the repair is refilling looks as if it needed moves.
    const isBalancerWaiting = !idle && this.#backlog.isRepairing(this.#context, this.#repair);
    const movesRemaining = isBalancerWaiting ? 0 : this.#balancer.remainingMoves(this.#context);
    return {
      idle,
      files: state.files.size - state.removed.size,
      versions: state.versionCount,
      blobs: state.blobs.size,
      ...health,
      ...(movesRemaining > 0 && { movesRemaining }),
      copying,
      copiesDone: this.#repair.copiesDone,
      copyBytesDone: this.#repair.copyBytesDone,
      deletionsPending: state.deletionCount,
      rotReported,
      servers: viewOf(state, this.free).servers,
    };
  }

  #take(input: MasterInput | Wake): void {
    switch (input.type) {
      case 'lead':
        return this.#onLead(input.leading);
      case 'up':
        this.#context.up = new Set(input.servers);
        return this.#context.invalidateServers({ keepsHealthy: false });
      case 'request':
        return this.#onRequest(input.ticket, input.request);
      case 'result':
        return this.#context.onResult(input.ticket, input.result);
      case 'copied':
        return this.#repair.onCopied(this.#context, input.copy, input.ack);
      case 'not-copied':
        return this.#repair.onFailed(this.#context, input.copy, input.problem);
      case 'verified':
        return this.#drops.onVerified(this.#context, input.verification, input.finding);
      case 'stored':
        for (const { blob, ack } of input.items) {
          this.#context.corruption.onRewritten(this.#context.state, blob, ack.node);
        }
        return;
      case 'deleted':
        return this.#deletions.onDeleted(this.#context, input.deletion);
      case 'not-deleted':
        return this.#deletions.onFailed(this.#context, input.deletion);
      case 'applied':
      case 'wake':
    }
  }

  #onLead(leading: boolean): void {
    if (leading === this.#isLeading) return;
    this.#isLeading = leading;
    this.#closed.clear();
    this.#storingInline.clear();
    this.#absentSince.clear();
    this.#context.reset();
    this.#repair = new Repair(this.#context.config.repairBurstBytes);
    this.#deletions = new Deletions();
    this.#holdReports = new HoldReports();
    this.#drops = new Drops();
    this.#balancer = new Balancer();
    this.#backlog = new Backlog(this.#balancer);
  }

  #onRequest(ticket: number, request: MasterRequest): void {
    const context = this.#context;
    context.requests.add(ticket);
    if (!this.#isLeading) context.reply(ticket, { kind: 'not-leader' });
    else if (request.kind === 'hold-report') this.#holdReports.onHoldReport(context, ticket, request);
    else if (request.kind === 'heartbeat') context.reply(ticket, this.#onHeartbeat(request));
    else if (request.kind === 'rot-report') context.reply(ticket, recordRot(context, request));
    else if (request.corruptOf !== undefined) context.reply(ticket, this.#listCorrupt(request.corruptOf.blobs));
    else if (request.node !== undefined) this.#onDeparture(ticket, request.node, request.intent);
    else context.reply(ticket, { kind: 'repair-status-reply', status: this.status() });
  }

  #listCorrupt(blobs: readonly BlobId[]): MetaReply {
    const corruptOf = (blob: BlobId) => this.#context.replicasOf(blob)?.corrupt.map((node) => ({ blob, node })) ?? [];
    return { kind: 'corrupt-listed', replicas: blobs.flatMap(corruptOf) };
  }

  #onDeparture(ticket: number, node: ServerId, asked = 'stop'): void {
    const context = this.#context;
    const intent = intents.find((one) => one === asked);
    if (intent === undefined) {
      return context.reply(ticket, failed('DFS_REQUEST_INVALID', `the intent is not one of ${intents.join(', ')}`));
    }
    const evaluate = (): Departure => {
      const request = { node, intent, replicasDefault: this.#replicasDefault };
      const isClosed = context.state.isCurrent(node, this.#closed.get(node) ?? 0);
      return { ...departureOf(context, { ...request, speed: this.#repair.speed(context) }), isClosed };
    };
    const respond = (departure: Departure): void =>
      context.reply(ticket, { kind: 'repair-status-reply', status: this.status(), departure });
    const first = evaluate();
    if (intent === 'stop' || first.versions > 0 || (intent === 'retire' && !first.isClosed)) return respond(first);
    // A disk is about to go. An empty command shows that this node still leads, and that earlier puts and deletions of
    // replicas are applied.
    context.propose(`flush ${ticket}`, { kind: 'add-holders', items: [] }, (result) => {
      if (result === undefined) return context.reply(ticket, logBusy);
      const second = evaluate();
      respond({ ...second, isClosed: first.isClosed && second.isClosed });
    });
  }

  #onHeartbeat({ node, incarnation, freeBytes, corrupt, ...flags }: RequestOf<'heartbeat'>): MetaReply {
    const { state } = this.#context;
    // A master that lost its role, but does not know it yet, may not know that the server restarted.
    if (incarnation > state.position) return { kind: 'not-leader' };
    if (!state.isCurrent(node, incarnation)) return { kind: 'expelled' };
    const { free, retiring } = this.#context;
    recordCorrupt(this.#context, node, corrupt?.blobs ?? []);
    const isRetiring = flags.isRetiring === true;
    this.#context.invalidateServers({ keepsHealthy: free.has(node) && retiring.has(node) === isRetiring });
    free.set(node, isRetiring ? 0 : freeBytes);
    if (isRetiring) retiring.add(node);
    else retiring.delete(node);
    this.#balancer.onHeartbeat(this.#context, node);
    if (isRetiring && flags.isClosed === true) this.#closed.set(node, incarnation);
    else this.#closed.delete(node);
    if (flags.storesInline === true) this.#storingInline.add(node);
    else this.#storingInline.delete(node);
    if (flags.keepsDetails === true) this.#keepingDetails.add(node);
    else this.#keepingDetails.delete(node);
    return { kind: 'alive', epoch: state.position, ...(retiring.size > 0 && { retiring: { ids: [...retiring] } }) };
  }

  #stepAsLeader(): void {
    const context = this.#context;
    this.#declareAbsentDown();
    this.#repair.step(context);
    this.#deletions.step(context);
    this.#drops.step(context, this.#repair);
    this.#backlog.step(context, this.#repair, this.#drops);

    const { now, config } = context;
    if (now >= this.#purgeAt) {
      const hasMore = purgeRemoved(context, this.#removalAges);
      this.#purgeAt = now + (hasMore ? purgeAgainMs : config.rebalanceIntervalMs);
    }
    context.wakeAt(this.#purgeAt);
  }

  /** Proposes `down` for a server that is absent for `graceMs`. Until the entry is committed, the server counts as up. */
  #declareAbsentDown(): void {
    const { now, config, state, up: running } = this.#context;
    if (running === undefined) return;
    // A forgotten server has no record.
    for (const known of [this.#absentSince, this.#context.retiring]) {
      for (const id of known.keys()) if (!state.servers.has(id)) known.delete(id);
    }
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
