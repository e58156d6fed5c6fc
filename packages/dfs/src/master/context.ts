// Defines the inputs and effects of the master, and the state that its parts share. The master is the node that leads
// the metadata log and repairs replicas. machine.ts gives an overview of its parts.
//
// The master does no I/O. `MasterMachine` passes one `MasterContext` to all its parts, which use it to read the
// metadata and the state of the file servers, to propose commands to the log, and to emit effects. An "order" is an
// effect that tells a file server to copy, verify or delete replicas. Each order has an id, which comes back in the
// input that reports its result. A "ticket" does the same for a request or a proposal.
//
// A "blob" is the content of one file version, and its "holders" are the servers that have a replica according to the
// log. An "epoch" is the log position at which an order was given. A server's "incarnation" is the position at which it
// last joined, so it changes with each restart.
//
// The master "drops" a surplus or corrupt replica by removing its server from the holders. A server that is "retiring"
// is handing over its replicas so that it can leave.
import type { Command, Deletion, Result } from '../meta/commands.ts';
import { failed, type MetaReply } from '../messages.ts';
import type { Ack, BlobId, FileServer, ServerId } from '../model.ts';
import type { MasterRequest } from '../service/requests.ts';
import { Deadlines, type Millis } from '@grp/core';
import { defined } from '@grp/core/internal';
import type { MasterConfig, ServiceConfig } from '../config.ts';
import type { BlobGroup } from '../meta/blob-table.ts';
import type { DfsMeta } from '../meta/meta.ts';
import { serverOf } from '../meta/reads.ts';
import type { MetaState } from '../meta/state.ts';
import { Ages } from './ages.ts';
import { CorruptionReports, type ReplicaAt } from './corruption.ts';
import type { Replicas, RunningServers } from './rule.ts';

/** Why a copy failed. This determines whether the next attempt avoids the source or the target. */
export type CopyProblem = 'source-bad' | 'source-unreachable' | 'target-unreachable' | 'target-full';

/** The result of verifying a replica. `unknown` means that its server gave no result. */
export type CopyFinding = 'intact' | 'bad' | 'unknown';

/** The inputs of `MasterMachine`. */
export type MasterInput =
  /** This node starts or stops leading. */
  | { readonly type: 'lead'; readonly leading: boolean }
  /** The file servers that are running according to the failure detector. */
  | { readonly type: 'up'; readonly servers: readonly ServerId[] }
  /** This node's replica of the metadata has changed. */
  | { readonly type: 'applied' }
  | { readonly type: 'request'; readonly ticket: number; readonly request: MasterRequest }
  /** The log's result for a `propose` effect. It is undefined if the proposal failed or its outcome is unknown. */
  | { readonly type: 'result'; readonly ticket: number; readonly result: Result | undefined }
  /** This input and the ones below, except `stored`, report the results of orders. The number is the order's id. */
  | { readonly type: 'copied'; readonly copy: number; readonly ack: Ack }
  | { readonly type: 'not-copied'; readonly copy: number; readonly problem: CopyProblem }
  | { readonly type: 'verified'; readonly verification: number; readonly finding: CopyFinding }
  /** The log has applied an `add-holders` request. The replicas that it lists may have replaced corrupt ones. */
  | { readonly type: 'stored'; readonly items: readonly { readonly blob: BlobId; readonly ack: Ack }[] }
  | { readonly type: 'deleted'; readonly deletion: number }
  | { readonly type: 'not-deleted'; readonly deletion: number };

/** Tells the server `to` to fetch a blob from `from`, verify it, store it durably under `epoch`, and acknowledge it. */
export interface CopyOrder {
  readonly copy: number;
  readonly blob: BlobId;
  readonly bytes: number;
  readonly sha256: string;
  readonly from: FileServer;
  readonly to: FileServer;
  readonly epoch: number;
}

/**
 * Tells the server `at` to delete blobs. It deletes a blob only if it stored it under the item's epoch or an earlier
 * one, so that a delayed order cannot remove a newer replica. The order is valid only for the incarnation in `at`.
 */
export interface DeletionOrder {
  readonly deletion: number;
  readonly at: FileServer;
  readonly items: readonly Deletion[];
}

/** Tells the server `at` to read its replica of a blob and compare it with `sha256`. */
export interface VerifyOrder {
  readonly verification: number;
  readonly blob: BlobId;
  readonly sha256: string;
  readonly at: FileServer;
  /** How long to wait for the result. Default: 10 minutes. */
  readonly timeoutMs?: number;
}

/** The effects that `MasterMachine` asks its caller to perform, in order. */
export type MasterEffect =
  | { readonly type: 'propose'; readonly ticket: number; readonly command: Command; readonly expiresAt?: Millis }
  | { readonly type: 'reply'; readonly ticket: number; readonly reply: MetaReply }
  | { readonly type: 'copy'; readonly order: CopyOrder }
  | { readonly type: 'verify'; readonly order: VerifyOrder }
  | { readonly type: 'delete'; readonly order: DeletionOrder };

/** Options of `MasterMachine`. */
export interface MasterOptions {
  readonly meta: DfsMeta;
  readonly config: MasterConfig;
  readonly service: Pick<ServiceConfig, 'reserveBytes'> & Partial<Pick<ServiceConfig, 'replicasDefault'>>;
}

/**
 * Evidence that the replica on `node` was intact when it was verified or copied. `asOf` is the log position at which
 * that was ordered. drops.ts needs a proof before it drops another replica of the blob. If the balancer ordered the
 * copy, `leaving` is the server whose replica the copy is meant to replace.
 *
 * The age of a proof counts from `at`, which is when the result arrived, but at most `timeToProve` after the order. A
 * result can wait for any time in a frozen process, and without that limit it would still count as new. The limit grows
 * with the size of the blob, because the master cannot tell such a wait from a slow read.
 */
export interface Proof extends ReplicaAt {
  readonly at: Millis;
  readonly leaving?: ServerId | undefined;
}

/** The reply to a request whose proposal got no result. `true` says that the command may still take effect. */
export const logBusy = failed('DFS_META_NO_QUORUM', 'the log did not respond', true);
/** After the log has returned a result, a proposal with the same key is not repeated for this long. */
export const cooldownMs = 10;

export class MasterContext {
  readonly config: MasterConfig;
  /** The free space that each server must keep. `running` reports only the space beyond it, as `roomBytes`. */
  readonly reserveBytes: number;
  corruption = new CorruptionReports();
  /** How many replicas have been reported to this master as corrupt or suspected ("rot"). Shown in the status. */
  rotReported = 0;
  /** The latest proof for each blob. */
  readonly proofs = new Map<BlobId, Proof>();
  /** Tracks which versions are older than `settleMs`, so that their writers have had time to send the last replica. */
  readonly settled: Ages;
  /** The tickets of the requests that have not been answered yet. */
  readonly requests = new Set<number>();
  #healthy: { readonly serversChangedAt: number; readonly groups: WeakSet<BlobGroup> } | undefined;
  #running: RunningServers | undefined;
  /** The free space of each server that has sent this master a heartbeat. */
  readonly free = new Map<ServerId, number>();
  /** The servers whose heartbeats ask for their replicas to be moved away. Their entry in `free` is 0. */
  readonly retiring = new Set<ServerId>();
  /**
   * The servers that have just joined and are still reporting their replicas, each with the deadline for its next page.
   */
  readonly reporting = new Map<ServerId, Millis>();
  /** The servers that are running according to the failure detector. Undefined until the first `up` input. */
  up: ReadonlySet<ServerId> | undefined;
  /**
   * The fraction of its configured limits that the repair may use now. `RepairThrottle` lowers it while copies delay
   * the writes of clients.
   */
  share = 1;
  now: Millis = 0;
  /** The earliest time that was passed to `wakeAt` in this step. */
  deadline: Millis | undefined;
  effects: MasterEffect[] = [];
  readonly #meta: DfsMeta;
  readonly #proposedKeys = new Set<string>();
  /** The proposals that are waiting for a result, by ticket. */
  readonly #proposals = new Map<
    number,
    { readonly key: string; readonly onResult: ((result: Result | undefined) => void) | undefined }
  >();
  /** When each recently used key may be proposed again. This prevents a busy loop while the log refuses proposals. */
  readonly #cooldowns = new Deadlines<string>();
  #lastId = 0;

  constructor({ meta, config, service }: MasterOptions) {
    this.#meta = meta;
    this.config = config;
    this.reserveBytes = service.reserveBytes;
    this.settled = new Ages(config.settleMs);
  }

  /** The replicated metadata. Don't keep it between steps, because restoring a snapshot replaces the object. */
  get state(): MetaState {
    return this.#meta.state;
  }

  beginStep(now: Millis): void {
    this.effects = [];
    this.now = now;
    this.deadline = undefined;
    this.#running = undefined;
    this.settled.record(this.state.position, now);
    // Remove the cooldowns that have expired.
    while (this.#cooldowns.takeDue(now) !== undefined);
    for (const [id, until] of this.reporting) if (until <= now) this.reporting.delete(id);
  }

  /**
   * Called when this node starts or stops leading. Answers all open requests with `not-leader`, and forgets heartbeats,
   * corruption reports, proofs and proposals.
   */
  reset(): void {
    for (const ticket of this.requests) this.reply(ticket, { kind: 'not-leader' });
    for (const collection of [this.free, this.retiring, this.proofs, this.#proposedKeys, this.#proposals]) {
      collection.clear();
    }
    this.corruption = new CorruptionReports();
    this.rotReported = 0;
    this.invalidateServers({ keepsHealthy: false });
    while (this.#cooldowns.takeDue(Infinity) !== undefined);
  }

  /** Answers a request. Does nothing if it has been answered already. */
  reply(ticket: number, reply: MetaReply): void {
    if (this.requests.delete(ticket)) this.effects.push({ type: 'reply', ticket, reply });
  }

  /** Allocates the id of an order or the ticket of a proposal. */
  nextId(): number {
    return ++this.#lastId;
  }

  /**
   * Proposes a command to the log, and later passes its result to `onResult`. If a proposal with the same key is in
   * flight or cooling down, the command is discarded and `onResult` is not called. Callers can therefore propose the
   * same command in every step until it has taken effect. A command that is still queued at `expiresAt` has no effect.
   */
  propose(key: string, command: Command, onResult?: (result: Result | undefined) => void, expiresAt?: Millis): void {
    if (this.#proposedKeys.has(key)) return;
    const cooldownEndsAt = this.#cooldowns.get(key);
    if (cooldownEndsAt !== undefined) return this.wakeAt(cooldownEndsAt);
    const ticket = this.nextId();
    this.#proposedKeys.add(key);
    this.#proposals.set(ticket, { key, onResult });
    this.effects.push({ type: 'propose', ticket, command, ...defined({ expiresAt }) });
  }

  isProposed(key: string): boolean {
    return this.#proposedKeys.has(key);
  }

  /**
   * Completes a proposal, and starts the cooldown of its key. `result` is undefined if the proposal failed or its
   * outcome is unknown.
   */
  onResult(ticket: number, result: Result | undefined): void {
    const proposal = this.#proposals.get(ticket);
    if (proposal === undefined) return;
    this.#proposals.delete(ticket);
    this.#proposedKeys.delete(proposal.key);
    this.#cooldowns.set(proposal.key, this.now + (result === undefined ? this.config.retryMs / 10 : cooldownMs));
    proposal.onResult?.(result);
  }

  /**
   * Asks for another step no later than `at`. A time that has already passed is postponed by 1 ms, because this step
   * has done all the work that was due and an immediate wake-up would spin.
   */
  wakeAt(at: Millis): void {
    this.deadline = Math.min(this.deadline ?? Infinity, Math.max(at, this.now + 1));
  }

  /** Returns the server with its free space, or undefined if the log or the failure detector considers it down. */
  server(id: ServerId): FileServer | undefined {
    const server = this.state.servers.get(id);
    return server?.up === true && this.up?.has(id) !== false ? serverOf(server, this.free) : undefined;
  }

  /** The servers that are up according to both the failure detector and the log. Cached within a step. */
  get running(): RunningServers {
    this.#running ??= new Map(
      [...this.state.servers.values()].flatMap(({ id, zone, heldBytes }) => {
        const freeBytes = this.server(id)?.freeBytes;
        if (freeBytes === undefined) return [];
        const server = { id, zone, heldBytes, isHeard: this.free.has(id), isRetiring: this.retiring.has(id) };
        return [[id, { ...server, roomBytes: freeBytes - this.reserveBytes }] as const];
      }),
    );
    return this.#running;
  }

  /**
   * The groups (blobs with the same holders and replication factor) that `decide` has found healthy, which surveys can
   * skip. It is replaced by an empty set when a server comes, goes, sends its first heartbeat, or starts or stops
   * retiring.
   */
  get healthy(): WeakSet<BlobGroup> {
    const { serversChangedAt } = this.state;
    if (this.#healthy?.serversChangedAt !== serversChangedAt) {
      this.#healthy = { serversChangedAt, groups: new WeakSet() };
    }
    return this.#healthy.groups;
  }

  /** Clears the caches `running` and `healthy`. Set `keepsHealthy` if only a server's free space has changed. */
  invalidateServers({ keepsHealthy }: { readonly keepsHealthy: boolean }): void {
    this.#running = undefined;
    if (!keepsHealthy) this.#healthy = undefined;
  }

  /** Returns the blob's good and corrupt replicas, or undefined if the blob belongs to no version. */
  replicasOf(blob: BlobId): Replicas | undefined {
    const copies = this.state.blobs.copiesOf(blob);
    if (copies === undefined) return undefined;
    const { replicas: factor, bytes, holders } = copies;
    const corrupt = this.corruption.ofBlob(this.state, blob).flatMap(({ node, isCorrupt }) => (isCorrupt ? node : []));
    return { factor, bytes, good: holders.filter((id) => !corrupt.includes(id)), corrupt };
  }

  /**
   * Marks a replica as suspected of corruption, so that drops.ts will verify it. Returns true if it is now waiting for
   * verification, or needs none because it is gone or known to be corrupt. Returns false if its server is not running,
   * `unverifiedMax` reports are already waiting, or the table of reports is full.
   */
  recordSuspicion(blob: BlobId, node: ServerId, unverifiedMax = Infinity): boolean {
    const { state, corruption } = this;
    if (this.replicasOf(blob)?.good.includes(node) !== true) return true;
    const report = corruption.ofReplica(state, blob, node);
    if (report !== undefined && corruption.unverified.has(report)) return true;
    if (!this.running.has(node) || corruption.unverified.size >= unverifiedMax) return false;
    this.rotReported++;
    if (this.proofs.get(blob)?.node === node) this.proofs.delete(blob);
    return corruption.record({ blob, node, asOf: state.position, isCorrupt: false });
  }
}
