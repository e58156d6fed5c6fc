import { chance, pick, type Address, type Millis } from '@grp/core';
import type { Ack, BlobId, MasterConfig, MetaConfig, MetaReply, MetaRequest } from '@grp/dfs';
import {
  decodeReply,
  encodeRequest,
  KnownPosition,
  WriteAttempts,
  type CopyOrder,
  type CopyProblem,
  type DeletionOrder,
  type MetaRules,
  type ReadProblem,
} from '@grp/dfs/protocol';
import type { StateMachine } from '@grp/raft';
import type { Effect } from '@grp/raft/protocol';
import type { Host, OperationHistory, TypedTransport } from '@grp/sim';
import type { RaftServer } from '../raft/server.ts';
import type { BlobDisk } from './blob-disk.ts';
import type { DfsObservation } from './checkers.ts';

export const dfsPort = 7_952;

/** The requests between the nodes and clients of a simulated store, each with its response. */
export interface Rpcs {
  readonly meta: { readonly request: Uint8Array; readonly response: Uint8Array };
  readonly put: {
    readonly request: { readonly blob: BlobId; readonly epoch: number; readonly content: string };
    readonly response: { readonly bytes: number } | Ack | 'refused' | 'full';
  };
  /** A part of a blob comes in so many pieces. */
  readonly read: {
    readonly request: {
      readonly blob: BlobId;
      readonly offset: number;
      readonly length: number;
      readonly pieces: number;
    };
    readonly response: { readonly offset: number; readonly content: string } | ReadProblem;
  };
  readonly check: { readonly request: BlobId; readonly response: { readonly sha256: string } | ReadProblem };
  readonly copy: { readonly request: CopyOrder; readonly response: Ack | CopyProblem };
  readonly delete: { readonly request: DeletionOrder; readonly response: boolean };
}

/** Responds to requests of each kind, some of them with several messages. */
export type Handlers = {
  readonly [Kind in keyof Rpcs]?: (
    request: Rpcs[Kind]['request'],
    respond: (response: Rpcs[Kind]['response']) => void,
  ) => void;
};

/** A request, or without a kind a response, which has the number of its request. */
export interface DfsMessage {
  readonly number: number;
  readonly kind?: keyof Rpcs;
  readonly value: unknown;
}

/** About the bytes of a real frame: its header and fields, and its content. */
export function sizeOf({ value }: DfsMessage): number {
  const content = value instanceof Uint8Array ? value : (value as { readonly content?: string }).content;
  return 48 + (content?.length ?? 0);
}

export interface Call {
  /** Sends the request again. */
  readonly repeat: () => void;
  /** Ignores further responses. */
  readonly end: () => void;
}

/** The settings of a simulated store. */
export interface StoreSettings {
  readonly files: number;
  /** Mean pause between two operations of a client. */
  readonly pauseMs: Millis;
  /** Replicas of every file (default 3). */
  readonly replicas: number;
  /** Instead of `replicas`: each put takes one of these replication factors. */
  readonly factors?: readonly number[] | undefined;
  readonly master: Partial<MasterConfig>;
  /** The limits of the metadata (default: those of production). With them, some writes arrive seconds late. */
  readonly limits?: Partial<MetaConfig> | undefined;
  /** How far a server is with its retirement (default: none retires). `closed`: it expects no more puts. */
  readonly retirement?: ((name: string) => 'moving' | 'closed' | undefined) | undefined;
  /** Rules that a deliberately broken store follows. */
  readonly rules: Partial<MetaRules>;
  /**
   * Whether file servers report what they store, and readers report missing replicas (default true). These reports
   * repair much of the harm that a broken rule causes.
   */
  readonly reports: boolean;
  /** Whether a leader serves reads alone while its lease holds (default), or asks a majority each time. */
  readonly reads: 'lease' | 'majority';
}

/** What the nodes and clients of a simulated store use of their run. */
export interface Store {
  readonly settings: StoreSettings;
  readonly servers: readonly string[];
  readonly history: OperationHistory;
  readonly address: (name: string) => Address;
  readonly transport: (host: Host) => TypedTransport<DfsMessage>;
  readonly startRaft: (host: Host, state: StateMachine, onEffect: (effect: Effect) => void) => RaftServer<StateMachine>;
  readonly logFaults: () => LogFaults;
  /** Above 0: the network repeats each deletion after at most this time. */
  readonly echoMs: () => Millis;
  readonly disk: (name: string) => BlobDisk;
  /** File servers that run according to the nodes. */
  readonly up: () => readonly string[];
  readonly count: (what: string) => void;
  readonly observe: (observation: DfsObservation) => void;
  /** Called for each entry that a replica of the metadata applies. */
  readonly onApplied: (name: string, index: number, entry: Uint8Array, result: Uint8Array) => void;
  /** The zone of a server (default: none). */
  readonly zoneOf?: (name: string) => string;
  /** Called when a server has read or copied a replica, and it is intact. */
  readonly onVerified?: (name: string, blob: BlobId) => void;
  readonly onProposed?: (entry: Uint8Array) => void;
  readonly onStored: (name: string) => void;
  readonly onFatal: (name: string, cause: unknown) => void;
}

/** Responses of the log that get lost on their way to the service. */
export interface LogFaults {
  /** Share of the proposals and barriers that return an error, although the entry may be committed. */
  readonly errors: number;
  /** Share that never gets a response. */
  readonly silence: number;
}

/** A request to the metadata service, with all its attempts. */
interface Asking {
  readonly request: MetaRequest;
  readonly write: WriteAttempts | undefined;
  readonly done: (reply: MetaReply | undefined) => void;
}

const attemptMs = 120;
const attemptsMax = 8;
/** The share of attempts that the network holds back, and for how long. */
const lateShare = 0.1;
const lateMs: Millis = 2_500;

/** The requests of one process to others, and of others to it. */
export class Calls {
  readonly self: Address;
  readonly #host: Host;
  readonly #store: Store;
  readonly #transport: TypedTransport<DfsMessage>;
  readonly #waiting = new Map<number, (response: never) => void>();
  #number: number;
  /** The node that is asked for metadata. */
  #target: string | undefined;
  readonly #position = new KnownPosition();

  constructor(host: Host, store: Store, handlers: () => Handlers = () => ({})) {
    this.#host = host;
    this.#store = store;
    this.#transport = store.transport(host);
    this.self = this.#transport.self;
    // Numbers differ after each start, so that a new process ignores responses to the previous one.
    this.#number = host.incarnation * 1_000_000;
    this.#transport.onReceive((from, { number, kind, value }) => {
      if (kind === undefined) this.#waiting.get(number)?.(value as never);
      else handlers()[kind]?.(value as never, (response) => this.#transport.send(from, { number, value: response }));
    });
  }

  /** Asks another process. It may respond never, once or several times. */
  ask<Kind extends keyof Rpcs>(
    to: string,
    kind: Kind,
    value: Rpcs[Kind]['request'],
    listener: (response: Rpcs[Kind]['response']) => void,
  ): Call {
    const number = ++this.#number;
    this.#waiting.set(number, listener);
    const repeat = (): void => this.#transport.send(to as Address, { number, kind, value });
    repeat();
    return { repeat, end: () => void this.#waiting.delete(number) };
  }

  /**
   * Asks the metadata service. It follows the leader, and tries another node after a timeout. After some attempts, it
   * calls `done` without a reply.
   */
  request(request: MetaRequest, done: Asking['done'] = () => {}, write?: WriteAttempts): void {
    const ask = (): void => this.#attempt({ request, write, done }, 1);
    if (write?.needsPosition(request, this.#host.clock.now()) === true) this.request({ kind: 'servers' }, ask);
    else ask();
  }

  /** Pass the result with each request of one put or removal. */
  beginWrite(): WriteAttempts {
    return new WriteAttempts(this.#position);
  }

  #attempt(asking: Asking, count: number): void {
    const { request, write, done } = asking;
    const { clock, random } = this.#host;
    const { servers, address, settings } = this.#store;
    if (count > attemptsMax) return done(undefined);
    // A follower serves reads, too.
    if (this.#target === undefined || chance(random, 0.2)) this.#target = pick(random, servers);
    const again = (target: string | undefined, ms: number): void => {
      this.#target = target;
      clock.wakeAt(clock.now() + ms, () => this.#attempt(asking, count + 1));
    };
    const sent = write?.begin(request) ?? request;
    if (write !== undefined && settings.limits !== undefined && chance(random, lateShare)) {
      const to = address(this.#target as string);
      clock.wakeAt(clock.now() + lateMs, () => this.ask(to, 'meta', encodeRequest(sent), () => {}).end());
      return again(undefined, attemptMs);
    }
    const call = this.ask(address(this.#target as string), 'meta', encodeRequest(sent), (response) => {
      const reply = decodeReply(response);
      if (reply === undefined) return;
      call.end();
      stopWaiting();
      this.#position.note(reply, clock.now());
      if (write?.end(sent, reply) === true) again(this.#target, 0);
      else if (reply.kind === 'not-leader') again(reply.leader, reply.leader === undefined ? 40 : 1);
      else done(reply);
    });
    const stopWaiting = clock.wakeAt(clock.now() + attemptMs, () => {
      call.end();
      again(undefined, 0);
    });
  }
}
