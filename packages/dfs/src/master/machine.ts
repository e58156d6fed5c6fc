// The master of the file store, which keeps the right number of replicas of each file version on the file servers.
// Start reading this directory here.
//
// service/service.ts runs a `MasterMachine` on every node that replicates the metadata. The machine does no I/O: it
// takes inputs and returns effects (see context.ts). While its node does not lead the metadata log, it answers every
// request with `not-leader`. While its node leads, it handles heartbeats, declares silent servers down, and runs the
// parts below. Whenever the node gains or loses the leadership, it resets all of them except the throttle in pace.ts.
//
// - reports.ts handles the servers' inventories and reports of corrupt replicas. corruption.ts stores the latter.
// - backlog.ts queues the versions for which rule.ts or balance.ts wants a replica to be copied or dropped.
// - balancer.ts plans moves from fuller servers to emptier ones, and tracks them until they finish.
// - repair.ts copies replicas, and pace.ts slows it down when it delays clients.
// - drops.ts verifies replicas, and "drops" surplus and corrupt ones, which removes them from the metadata.
// - deletions.ts then tells the servers to delete the dropped replicas from their disks.
// - departure.ts works out whether a server can safely stop or "retire", that is, hand over its replicas and leave.
//
// A "blob" is the content of one version. A "position" is the sequence number of a command in the log. A server's
// "incarnation" is the position at which it last joined, so it changes with each restart. A server whose incarnation
// has ended is "expelled", and must join again. To "purge" a removed file is to delete its remaining versions for good.
// packages/dfs/PROTOCOL.md describes the protocol.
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

/** The pause between two passes of `purgeRemoved` while more files may be due. */
const purgeAgainMs = 50;

/**
 * The master is the node that leads the metadata's log. It declares servers down after a long silence, copies missing
 * replicas, and deletes surplus replicas and old versions. A new master needs only the log and heartbeats.
 */
export class MasterMachine implements Machine<MasterInput, MasterEffect> {
  readonly #context: MasterContext;
  /** The free space of each server, from its last heartbeat. */
  readonly free: FreeBytes;
  /** The "closed" servers, which are retiring and expect no more puts, each with the incarnation that said so. */
  readonly #closed = new Map<ServerId, number>();
  readonly #replicasDefault: number;
  /** For each server that is up in the log but not in the failure detector, the time when this master first noticed. */
  readonly #absentSince = new Map<ServerId, Millis>();
  #isLeading = false;
  /** Tracks which removals are older than `removedKeepMs`, so that the removed files can be purged. */
  readonly #removalAges: Ages;
  readonly #throttle = new RepairThrottle();
  #repair: Repair;
  #deletions = new Deletions();
  #holdReports = new HoldReports();
  #drops = new Drops();
  #balancer = new Balancer();
  #backlog: Backlog;
  #purgeAt: Millis = 0;

  constructor(options: MasterOptions) {
    this.#removalAges = new Ages(options.config.removedKeepMs);
    this.#context = new MasterContext(options);
    this.free = this.#context.free;
    this.#replicasDefault = options.service.replicasDefault ?? serviceConfig.defaults.replicasDefault;
    this.#repair = new Repair(options.config.repairBurstBytes);
    this.#backlog = new Backlog({ repair: this.#repair, drops: this.#drops, balancer: this.#balancer });
  }

  /**
   * Whether this incarnation of a server is retiring and expects no more puts. Its acknowledgements must then be
   * ignored.
   */
  isClosed(server: ServerId, incarnation: number): boolean {
    return this.#closed.get(server) === incarnation;
  }

  step(inputs: readonly (MasterInput | Wake)[], now: Millis): readonly MasterEffect[] {
    this.#context.beginStep(now);
    for (const input of inputs) this.#onInput(input);
    this.#removalAges.record(this.#context.state.position, now);
    this.#context.share = this.#throttle.update(this.#context, this.#repair.copying > 0);
    if (this.#isLeading) this.#stepAsLeader();
    return this.#context.effects;
  }

  nextDeadline(): Millis | undefined {
    return this.#isLeading ? this.#context.deadline : undefined;
  }

  /**
   * Reports which replicas are missing and what work is in progress, according to this node's replica of the metadata.
   */
  status(): RepairStatus {
    const { state, corruption, rotReported, running } = this.#context;
    const { copying } = this.#repair;
    const moves = this.#balancer.work(this.#context, this.#repair);
    const { idle: isHealthy, ...health } = healthOf(this.#context, moves.blobs);
    // The balancer's moves do not keep the store from being idle, so leave out their copies and deletions.
    const inProgress = copying - moves.copying + state.deletionCount - moves.deletions;
    const idle = isHealthy && inProgress + corruption.unverified.size + this.#absentSince.size === 0;
    // A server that the repair is still refilling looks as if it needed moves, so report none during a repair.
    const isBalancerWaiting = !idle && this.#backlog.isRepairing(this.#context);
    const movesRemaining = isBalancerWaiting ? 0 : this.#balancer.remainingMoves(this.#context);
    // A server that is not running verifies nothing, so nobody should wait for it.
    const verifying = [...corruption.unverified].filter(({ node }) => running.has(node)).length;
    return {
      idle,
      files: state.files.size - state.removed.size,
      versions: state.versionCount,
      blobs: state.blobs.size,
      ...health,
      ...(movesRemaining > 0 && { movesRemaining }),
      ...(verifying > 0 && { verifying }),
      copying,
      copiesDone: this.#repair.copiesDone,
      copyBytesDone: this.#repair.copyBytesDone,
      deletionsPending: state.deletionCount,
      rotReported,
      servers: viewOf(state, this.free).servers,
    };
  }

  #onInput(input: MasterInput | Wake): void {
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
      // These inputs only serve to trigger a step.
      case 'applied':
      case 'wake':
    }
  }

  #onLead(leading: boolean): void {
    if (leading === this.#isLeading) return;
    this.#isLeading = leading;
    this.#closed.clear();
    this.#absentSince.clear();
    this.#context.reset();
    this.#repair = new Repair(this.#context.config.repairBurstBytes);
    this.#deletions = new Deletions();
    this.#holdReports = new HoldReports();
    this.#drops = new Drops();
    this.#balancer = new Balancer();
    this.#backlog = new Backlog({ repair: this.#repair, drops: this.#drops, balancer: this.#balancer });
  }

  /**
   * Handles a request. A `hold-report` is a page of a server's inventory, and a `rot-report` names a replica that seems
   * corrupt. The last three branches handle `repair-status`, whose fields select one of three questions.
   */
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

  /**
   * Replies with the versions that would have too few replicas if `node` left. The intent says how it would leave: it
   * comes back with its disk (`stop`), loses its disk (`discard-disk`), or hands over its replicas first (`retire`).
   */
  #onDeparture(ticket: number, node: ServerId, requestedIntent = 'stop'): void {
    const context = this.#context;
    const intent = intents.find((one) => one === requestedIntent);
    if (intent === undefined) {
      return context.reply(ticket, failed('DFS_REQUEST_INVALID', `the intent is not one of ${intents.join(', ')}`));
    }
    const evaluate = (): Departure => {
      const request = { node, intent, replicasDefault: this.#replicasDefault };
      // No incarnation is 0, so this is false for a server that is not in `#closed`.
      const isClosed = context.state.isCurrent(node, this.#closed.get(node) ?? 0);
      return { ...departureOf(context, { ...request, speed: this.#repair.speed(context) }), isClosed };
    };
    const respond = (departure: Departure): void =>
      context.reply(ticket, { kind: 'repair-status-reply', status: this.status(), departure });

    // A quick answer will do if the disk is kept, or if the answer is that the server cannot leave yet.
    const first = evaluate();
    if (intent === 'stop' || first.versions > 0 || (intent === 'retire' && !first.isClosed)) return respond(first);

    // The answer may lead to a disk being discarded, so it must not rest on stale metadata. Commit an empty command and
    // evaluate again. The commit proves that this node still leads, and that earlier puts and drops are applied.
    context.propose(`flush ${ticket}`, { kind: 'add-holders', items: [] }, (result) => {
      if (result === undefined) return context.reply(ticket, logBusy);
      const second = evaluate();
      respond({ ...second, isClosed: first.isClosed && second.isClosed });
    });
  }

  /** Records a server's free space, corrupt replicas and flags. The reply tells it the position and who is retiring. */
  #onHeartbeat({ node, incarnation, freeBytes, corrupt, ...flags }: RequestOf<'heartbeat'>): MetaReply {
    const { state } = this.#context;
    // The server joined at a position that this node has not applied. This node may have lost the leadership without
    // knowing it yet, so it must not expel the server.
    if (incarnation > state.position) return { kind: 'not-leader' };
    if (!state.isCurrent(node, incarnation)) return { kind: 'expelled' };

    const { free, retiring } = this.#context;
    recordCorrupt(this.#context, node, corrupt?.blobs ?? []);
    const isRetiring = flags.isRetiring === true;
    // Blobs that were found healthy need another look if this is the first heartbeat, or if `isRetiring` has changed.
    this.#context.invalidateServers({ keepsHealthy: free.has(node) && retiring.has(node) === isRetiring });
    free.set(node, isRetiring ? 0 : freeBytes);
    if (isRetiring) retiring.add(node);
    else retiring.delete(node);
    this.#balancer.onHeartbeat(this.#context, node);

    if (isRetiring && flags.isClosed === true) this.#closed.set(node, incarnation);
    else this.#closed.delete(node);
    return { kind: 'alive', epoch: state.position, ...(retiring.size > 0 && { retiring: { ids: [...retiring] } }) };
  }

  #stepAsLeader(): void {
    const context = this.#context;
    this.#declareAbsentDown();
    this.#repair.step(context);
    this.#deletions.step(context);
    this.#drops.step(context, this.#repair);
    this.#backlog.step(context);

    const { now, config } = context;
    if (now >= this.#purgeAt) {
      const hasMore = purgeRemoved(context, this.#removalAges);
      this.#purgeAt = now + (hasMore ? purgeAgainMs : config.rebalanceIntervalMs);
    }
    context.wakeAt(this.#purgeAt);
  }

  /**
   * Proposes `down` for each server that the failure detector has missed for `graceMs`. Its replicas remain in the
   * metadata until that command is committed.
   */
  #declareAbsentDown(): void {
    const { now, config, state, up: running } = this.#context;
    if (running === undefined) return;
    // Clean up after servers that `forget-server` has removed from the metadata. The loop below does not visit them.
    for (const byServer of [this.#absentSince, this.#context.retiring]) {
      for (const id of byServer.keys()) if (!state.servers.has(id)) byServer.delete(id);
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
