import type { Command, Deletion, Result } from '../meta/commands.ts';
import type { MetaReply } from '../messages.ts';
import type { Ack, BlobId, FileServer, ServerId } from '../model.ts';
import type { MasterRequest } from '../service/requests.ts';
import { Deadlines, type Millis } from '@grp/core';
import type { MasterConfig, ServiceConfig } from '../config.ts';
import type { DfsMeta } from '../meta/meta.ts';
import { serverOf } from '../meta/reads.ts';
import type { MetaState } from '../meta/state.ts';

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

const restMs = 10;

/** What the parts of the master share: the time, the servers, and the proposals to the log. */
export class MasterContext {
  readonly config: MasterConfig;
  readonly reserveBytes: number;
  /** Has a server read its replica again, because somebody reported it as bad. */
  readonly verify: (copy: { readonly blob: BlobId; readonly node: ServerId; readonly incarnation: number }) => void;
  /** Free space of the servers, as last reported. */
  readonly free = new Map<ServerId, number>();
  /** Servers whose replicas are to move away, as they have said to this master. Their free space counts as 0. */
  readonly retiring = new Set<ServerId>();
  /** Servers that have joined and are reporting their replicas, and until when their next page is expected. */
  readonly reporting = new Map<ServerId, Millis>();
  /** The servers that run according to the failure detector. */
  up: ReadonlySet<ServerId> | undefined;
  /** The share of its limits that the repair may use: see `Pace`. */
  share = 1;
  now: Millis = 0;
  deadline: Millis | undefined;
  effects: MasterEffect[] = [];
  readonly #meta: DfsMeta;
  readonly #proposals = new Set<string>();
  readonly #tickets = new Map<
    number,
    { readonly key: string; readonly onResult: ((result: Result | undefined) => void) | undefined }
  >();
  /**
   * Proposals that have just ended. They are not repeated at once; otherwise a log that refuses would be asked in a
   * loop.
   */
  readonly #rests = new Deadlines<string>();
  #number = 0;

  constructor({ meta, config, service }: MasterOptions, verify: MasterContext['verify']) {
    this.#meta = meta;
    this.config = config;
    this.reserveBytes = service.reserveBytes;
    this.verify = verify;
  }

  /** A restored snapshot replaces it. */
  get state(): MetaState {
    return this.#meta.state;
  }

  /** A new step of the machine. */
  begin(now: Millis): void {
    this.effects = [];
    this.now = now;
    this.deadline = undefined;
    while (this.#rests.takeDue(now) !== undefined);
    for (const [id, until] of this.reporting) if (until <= now) this.reporting.delete(id);
  }

  /** Forgets all proposals, because another master has begun. */
  forget(): void {
    this.#proposals.clear();
    this.#tickets.clear();
    while (this.#rests.takeDue(Infinity) !== undefined);
  }

  /** A new number, unique within this machine. */
  number(): number {
    return ++this.#number;
  }

  /** Proposes the command, unless a command with this key is already proposed. `onResult` receives its result. */
  propose(key: string, command: Command, onResult?: (result: Result | undefined) => void): void {
    if (this.#proposals.has(key)) return;
    const restsUntil = this.#rests.get(key);
    if (restsUntil !== undefined) return this.wakeAt(restsUntil);
    const ticket = this.number();
    this.#proposals.add(key);
    this.#tickets.set(ticket, { key, onResult });
    this.effects.push({ type: 'propose', ticket, command });
  }

  isProposed(key: string): boolean {
    return this.#proposals.has(key);
  }

  onResult(ticket: number, result: Result | undefined): void {
    const proposal = this.#tickets.get(ticket);
    if (proposal === undefined) return;
    this.#tickets.delete(ticket);
    this.#proposals.delete(proposal.key);
    this.#rests.set(proposal.key, this.now + (result === undefined ? this.config.retryMs / 10 : restMs));
    proposal.onResult?.(result);
  }

  /**
   * Asks for a wake-up not later than `at`. Everything that is due has just been handled, so a deadline in the past must
   * not wake the machine again at once.
   */
  wakeAt(at: Millis): void {
    this.deadline = Math.min(this.deadline ?? Infinity, Math.max(at, this.now + 1));
  }

  /** The server with its free space. Undefined: it is not up. */
  server(id: ServerId): FileServer | undefined {
    const server = this.state.servers.get(id);
    return server?.up === true && this.up?.has(id) !== false ? serverOf(server, this.free) : undefined;
  }

  /** The holders that do not retire. */
  staying(holders: readonly ServerId[]): readonly ServerId[] {
    return this.retiring.size === 0 ? holders : holders.filter((id) => !this.retiring.has(id));
  }

  /** Up according to both the failure detector and the log. */
  liveServers(): readonly FileServer[] {
    return [...this.state.servers.keys()].flatMap((id) => this.server(id) ?? []);
  }

  /**
   * The server is up and has sent a heartbeat to this master, so the replicas that the log counts are there. After a power
   * failure, the log still counts those of servers that have not started again.
   */
  isHeard(id: ServerId): boolean {
    return this.free.has(id) && this.server(id) !== undefined;
  }
}
