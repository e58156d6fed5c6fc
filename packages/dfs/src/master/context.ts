// The inputs and effects of the master, and the state that its parts share. Begin to read at `machine.ts`.
import type { Command, Deletion, Result } from '../meta/commands.ts';
import { failed, type MetaReply } from '../messages.ts';
import type { Ack, BlobId, FileServer, ServerId } from '../model.ts';
import type { MasterRequest } from '../service/requests.ts';
import { Deadlines, type Millis } from '@grp/core';
import type { MasterConfig, ServiceConfig } from '../config.ts';
import type { BlobGroup } from '../meta/blob-table.ts';
import type { DfsMeta } from '../meta/meta.ts';
import { serverOf } from '../meta/reads.ts';
import type { MetaState } from '../meta/state.ts';
import { Ages } from './ages.ts';
import { CorruptionReports, type ReplicaAt } from './corruption.ts';
import type { Replicas, RunningServers } from './rule.ts';

/** Why a copy failed. The next attempt depends on it. */
export type CopyProblem = 'source-bad' | 'source-unreachable' | 'target-unreachable' | 'target-full';

/** The result after a server has read its replica again. `unknown`: it has not responded. */
export type CopyFinding = 'intact' | 'bad' | 'unknown';

/** The inputs of the machine of the master. */
export type MasterInput =
  /** This node starts or stops leading. */
  | {
      readonly type: 'lead';
      readonly leading: boolean;
      /** @deprecated It has no effect. */
      readonly wallMs?: number;
    }
  /** The file servers that run according to the failure detector. */
  | { readonly type: 'up'; readonly servers: readonly ServerId[] }
  /** This node's replica of the metadata has changed. */
  | { readonly type: 'applied' }
  | { readonly type: 'request'; readonly ticket: number; readonly request: MasterRequest }
  | { readonly type: 'result'; readonly ticket: number; readonly result: Result | undefined }
  | { readonly type: 'copied'; readonly copy: number; readonly ack: Ack }
  | { readonly type: 'not-copied'; readonly copy: number; readonly problem: CopyProblem }
  | { readonly type: 'verified'; readonly verification: number; readonly finding: CopyFinding }
  /** The log has taken an `add-holders` request. Its replicas may have replaced corrupt ones. */
  | { readonly type: 'stored'; readonly items: readonly { readonly blob: BlobId; readonly ack: Ack }[] }
  | { readonly type: 'deleted'; readonly deletion: number }
  | { readonly type: 'not-deleted'; readonly deletion: number };

/** `to` fetches the blob from `from`, verifies it, stores it durably under `epoch`, and acknowledges. */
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
 * The server `at` deletes each blob that it stored under this epoch or an earlier one. Only valid for the given
 * incarnation.
 */
export interface DeletionOrder {
  readonly deletion: number;
  readonly at: FileServer;
  readonly items: readonly Deletion[];
}

/** `at` reads its replica of the blob again and compares it with the digest. */
export interface VerifyOrder {
  readonly verification: number;
  readonly blob: BlobId;
  readonly sha256: string;
  readonly at: FileServer;
  /** How long to wait for the result. Default: 10 minutes. */
  readonly timeoutMs?: number;
}

/** The effects that the machine of the master asks for, in order. */
export type MasterEffect =
  | { readonly type: 'propose'; readonly ticket: number; readonly command: Command }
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

/** A replica that was verified or copied at the time `at`, and was intact. `leaving`: the one that it is to replace. */
export interface Proof extends ReplicaAt {
  readonly at: Millis;
  readonly leaving?: ServerId | undefined;
}

export const logBusy = failed('DFS_META_NO_QUORUM', 'the log did not respond', true);
/** After the log has responded, the same proposal is not repeated for this time. */
export const cooldownMs = 10;

/** What the parts of the master share: the time, the servers, and the proposals to the log. */
export class MasterContext {
  readonly config: MasterConfig;
  readonly reserveBytes: number;
  corruption = new CorruptionReports();
  rotReported = 0;
  readonly proofs = new Map<BlobId, Proof>();
  /** Which versions are older than `settleMs`. */
  readonly settled: Ages;
  /** The tickets of requests without a response. */
  readonly requests = new Set<number>();
  #healthy: { readonly serversChangedAt: number; readonly groups: WeakSet<BlobGroup> } | undefined;
  #running: RunningServers | undefined;
  /** Free space of the servers, as last reported. */
  readonly free = new Map<ServerId, number>();
  /** Servers whose replicas are to move away, as they have said to this master. Their free space counts as 0. */
  readonly retiring = new Set<ServerId>();
  /** Servers that have joined and are reporting their replicas, and until when their next page is expected. */
  readonly reporting = new Map<ServerId, Millis>();
  /** The servers that run according to the failure detector. */
  up: ReadonlySet<ServerId> | undefined;
  /** The share of its limits that the repair may use: see `RepairThrottle`. */
  share = 1;
  now: Millis = 0;
  deadline: Millis | undefined;
  effects: MasterEffect[] = [];
  readonly #meta: DfsMeta;
  readonly #proposedKeys = new Set<string>();
  /** The proposals without a result, by their tickets. */
  readonly #proposals = new Map<
    number,
    { readonly key: string; readonly onResult: ((result: Result | undefined) => void) | undefined }
  >();
  /** The keys of proposals that have just ended. Without a cooldown, a log that refuses would be asked in a loop. */
  readonly #cooldowns = new Deadlines<string>();
  #lastId = 0;

  constructor({ meta, config, service }: MasterOptions) {
    this.#meta = meta;
    this.config = config;
    this.reserveBytes = service.reserveBytes;
    this.settled = new Ages(config.settleMs);
  }

  /** A restored snapshot replaces it. */
  get state(): MetaState {
    return this.#meta.state;
  }

  beginStep(now: Millis): void {
    this.effects = [];
    this.now = now;
    this.deadline = undefined;
    this.#running = undefined;
    this.settled.record(this.state.position, now);
    while (this.#cooldowns.takeDue(now) !== undefined);
    for (const [id, until] of this.reporting) if (until <= now) this.reporting.delete(id);
  }

  /** Forgets all requests, reports and proposals, because this node has started or stopped leading. */
  reset(): void {
    for (const ticket of this.requests) this.reply(ticket, { kind: 'not-leader' });
    for (const known of [this.free, this.retiring, this.proofs, this.#proposedKeys, this.#proposals]) known.clear();
    [this.corruption, this.rotReported] = [new CorruptionReports(), 0];
    this.invalidateServers({ keepsHealthy: false });
    while (this.#cooldowns.takeDue(Infinity) !== undefined);
  }

  /** Only the first reply to a request is sent. */
  reply(ticket: number, reply: MetaReply): void {
    if (this.requests.delete(ticket)) this.effects.push({ type: 'reply', ticket, reply });
  }

  /** Allocates the id of an order or the ticket of a proposal. */
  nextId(): number {
    return ++this.#lastId;
  }

  /** Proposes the command, unless a command with this key is already proposed. `onResult` receives its result. */
  propose(key: string, command: Command, onResult?: (result: Result | undefined) => void): void {
    if (this.#proposedKeys.has(key)) return;
    const cooldownEndsAt = this.#cooldowns.get(key);
    if (cooldownEndsAt !== undefined) return this.wakeAt(cooldownEndsAt);
    const ticket = this.nextId();
    this.#proposedKeys.add(key);
    this.#proposals.set(ticket, { key, onResult });
    this.effects.push({ type: 'propose', ticket, command });
  }

  isProposed(key: string): boolean {
    return this.#proposedKeys.has(key);
  }

  onResult(ticket: number, result: Result | undefined): void {
    const proposal = this.#proposals.get(ticket);
    if (proposal === undefined) return;
    this.#proposals.delete(ticket);
    this.#proposedKeys.delete(proposal.key);
    this.#cooldowns.set(proposal.key, this.now + (result === undefined ? this.config.retryMs / 10 : cooldownMs));
    proposal.onResult?.(result);
  }

  /** Asks for a wake-up by `at`. A time in the past must not wake the machine at once: all due work has just been done. */
  wakeAt(at: Millis): void {
    this.deadline = Math.min(this.deadline ?? Infinity, Math.max(at, this.now + 1));
  }

  /** The server with its free space. Undefined: it is not up. */
  server(id: ServerId): FileServer | undefined {
    const server = this.state.servers.get(id);
    return server?.up === true && this.up?.has(id) !== false ? serverOf(server, this.free) : undefined;
  }

  /** Up according to both the failure detector and the log. */
  get running(): RunningServers {
    return (this.#running ??= new Map(
      [...this.state.servers.values()].flatMap(({ id, zone, heldBytes }) => {
        const freeBytes = this.server(id)?.freeBytes;
        if (freeBytes === undefined) return [];
        const server = { id, zone, heldBytes, isHeard: this.free.has(id), isRetiring: this.retiring.has(id) };
        return [[id, { ...server, roomBytes: freeBytes - this.reserveBytes }] as const];
      }),
    ));
  }

  /** A cache of the groups that `decide` has found healthy, since the last change of which servers run, are heard or retire. */
  get healthy(): WeakSet<BlobGroup> {
    const { serversChangedAt } = this.state;
    if (this.#healthy?.serversChangedAt !== serversChangedAt) {
      this.#healthy = { serversChangedAt, groups: new WeakSet() };
    }
    return this.#healthy.groups;
  }

  /** Clears the cache `running`, and also `healthy` unless only the free space of a server has changed. */
  invalidateServers({ keepsHealthy }: { readonly keepsHealthy: boolean }): void {
    this.#running = undefined;
    if (!keepsHealthy) this.#healthy = undefined;
  }

  /** Undefined: no version has this blob. */
  replicasOf(blob: BlobId): Replicas | undefined {
    const copies = this.state.blobs.copiesOf(blob);
    if (copies === undefined) return undefined;
    const { replicas: factor, bytes, holders } = copies;
    const corrupt = this.corruption.ofBlob(this.state, blob).flatMap(({ node, isCorrupt }) => (isCorrupt ? node : []));
    return { factor, bytes, good: holders.filter((id) => !corrupt.includes(id)), corrupt };
  }

  /** Records a good replica as suspected, so that it is verified. Returns false if that is not possible now. */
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
