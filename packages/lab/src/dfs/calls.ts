// The RPC layer of the simulated file store, and the interface (`Store`) through which its nodes and clients use the
// run that they belong to (run.ts).
//
// Each node is both a file server, which keeps replicas of "blobs" (the contents of file versions) on its disk, and a
// Raft replica of the metadata, which lists the files and the servers that hold each blob. A "position" is an index in
// that Raft log.
//
// Every node (node.ts) and client (client.ts) has one `Calls` object, which offers two ways to make a request:
// - `ask` sends a request to one address, without a timeout or retries. The simulated network may lose, duplicate or
//   reorder the request and its responses.
// - `request` sends a request to the metadata service, which runs on every node. It follows redirects to the leader,
//   and retries after a timeout.
//
// Metadata requests use the real encoding. All other messages are plain objects, in which a blob is a short string.
import type { Address, Millis } from '@grp/core';
import { chance, pick } from '@grp/core/internal';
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
} from '@grp/dfs/internal';
import type { StateMachine } from '@grp/raft';
import type { Effect } from '@grp/raft/protocol';
import type { Host, OperationHistory, TypedTransport } from '@grp/sim';
import type { RaftServer } from '../raft/server.ts';
import type { BlobDisk } from './blob-disk.ts';
import type { DfsObservation } from './checkers.ts';

export const dfsPort = 7_952;

/** The requests between the nodes and clients of a simulated store, each with its response. */
export interface Rpcs {
  /** An encoded request to the metadata service. */
  readonly meta: { readonly request: Uint8Array; readonly response: Uint8Array };
  /**
   * Stores a blob. The server first reports the bytes that it has received, and then the outcome of the write: an `Ack`
   * means that the blob is on disk. `epoch` is the position at which the write was ordered. The server keeps it with
   * the replica, and ignores deletions that were ordered earlier.
   */
  readonly put: {
    readonly request: { readonly blob: BlobId; readonly epoch: number; readonly content: string };
    readonly response: { readonly bytes: number } | Ack | 'refused' | 'full';
  };
  /** Reads a range of a blob. The server splits the range into at most `pieces` responses. */
  readonly read: {
    readonly request: {
      readonly blob: BlobId;
      readonly offset: number;
      readonly length: number;
      readonly pieces: number;
    };
    readonly response: { readonly offset: number; readonly content: string } | ReadProblem;
  };
  /** Asks a server for the digest of its replica. */
  readonly check: { readonly request: BlobId; readonly response: { readonly sha256: string } | ReadProblem };
  /** Orders a server to fetch a replica from another server. */
  readonly copy: { readonly request: CopyOrder; readonly response: Ack | CopyProblem };
  /** Orders a server to delete replicas. The response is false if the server has refused the order as stale. */
  readonly delete: { readonly request: DeletionOrder; readonly response: boolean };
}

/** The handler for each kind of request that a process serves. A handler may call `respond` several times. */
export type Handlers = {
  readonly [Kind in keyof Rpcs]?: (
    request: Rpcs[Kind]['request'],
    respond: (response: Rpcs[Kind]['response']) => void,
  ) => void;
};

/** A request or a response. A response has no `kind`, and carries the `number` of its request. */
export interface DfsMessage {
  readonly number: number;
  readonly kind?: keyof Rpcs;
  readonly value: unknown;
}

/** Estimates the size of the real frame for a message: 48 bytes for the header and fields, plus the content. */
export function sizeOf({ value }: DfsMessage): number {
  const content = value instanceof Uint8Array ? value : (value as { readonly content?: string }).content;
  return 48 + (content?.length ?? 0);
}

/** A request that was sent with `Calls.ask`. */
export interface Call {
  /** Sends the request again. */
  readonly repeat: () => void;
  /** Ignores further responses. */
  readonly end: () => void;
}

/** The settings of a simulated store. */
export interface StoreSettings {
  /** How many different files the clients work on (default 4). */
  readonly files: number;
  /** The mean pause between two operations of a client (default 30). */
  readonly pauseMs: Millis;
  /** The replication factor of every file (default 3). */
  readonly replicas: number;
  /** If set, each put picks one of these replication factors at random, instead of using `replicas`. */
  readonly factors?: readonly number[] | undefined;
  /** Overrides settings of the master, the part of the Raft leader that repairs and balances replicas. */
  readonly master: Partial<MasterConfig>;
  /**
   * The limits of the metadata, such as how many request ids it remembers to recognize retries (default: those of
   * production). If they are set, some attempts at a write are also delayed by seconds, so that they can arrive after
   * the metadata has forgotten their request id.
   */
  readonly limits?: Partial<MetaConfig> | undefined;
  /**
   * Returns a server's stage of retirement, or undefined if it is not retiring (the default). In the stage `moving`,
   * the master moves its replicas to other servers. In the stage `closed`, the server also expects no more puts.
   */
  readonly retirement?: ((name: string) => 'moving' | 'closed' | undefined) | undefined;
  /** Switches off safety rules of the store, to show that the checkers notice the consequences. */
  readonly rules: Partial<MetaRules>;
  /**
   * Whether file servers report their inventory, and readers report bad or missing replicas (default true). These
   * reports repair much of the harm that a missing rule causes, so tests of `rules` turn them off.
   */
  readonly reports: boolean;
  /** Whether the leader serves reads on its own while it holds a lease (default), or asks a majority each time. */
  readonly reads: 'lease' | 'majority';
}

/** What a run provides to the nodes and clients of its simulated store. */
export interface Store {
  readonly settings: StoreSettings;
  readonly servers: readonly string[];
  /** Records the clients' operations for the linearizability check. */
  readonly history: OperationHistory;
  readonly address: (name: string) => Address;
  readonly transport: (host: Host) => TypedTransport<DfsMessage>;
  readonly startRaft: (host: Host, state: StateMachine, onEffect: (effect: Effect) => void) => RaftServer<StateMachine>;
  readonly logFaults: () => LogFaults;
  /**
   * If this returns more than 0, each deletion order is sent again after 30 ms plus a random delay of up to that long.
   */
  readonly echoMs: () => Millis;
  readonly disk: (name: string) => BlobDisk;
  /** The simulated failure detector. Returns the servers that the nodes believe to be running. */
  readonly up: () => readonly string[];
  /** Increments a counter in the run's report. */
  readonly count: (what: string) => void;
  /** Passes an event to the checkers. */
  readonly observe: (observation: DfsObservation) => void;
  /** Called for each entry that a replica of the metadata applies. */
  readonly onApplied: (name: string, index: number, entry: Uint8Array, result: Uint8Array) => void;
  /** Returns the zone of a server (default: none). */
  readonly zoneOf?: (name: string) => string;
  /** Called when a server has verified or copied a replica, and found it intact. */
  readonly onVerified?: (name: string, blob: BlobId) => void;
  readonly onProposed?: (entry: Uint8Array) => void;
  /** Called when a server has written a blob to disk and acknowledged it. */
  readonly onStored: (name: string) => void;
  /** Called with an unexpected exception in a node or client. */
  readonly onFatal: (name: string, cause: unknown) => void;
}

/**
 * Faults that are injected between Raft and the metadata service. They replace or suppress the result of a proposal or
 * a read barrier, while Raft itself works normally.
 */
export interface LogFaults {
  /** The share of results that are replaced by the error `unknown`, even if the entry was committed. */
  readonly errors: number;
  /** The share of results that are never delivered. */
  readonly silence: number;
}

/** A request to the metadata service. The same object is used for all its attempts. */
interface PendingRequest {
  readonly request: MetaRequest;
  /** Set if the request belongs to a put or a removal (see `beginWrite`). */
  readonly write: WriteAttempts | undefined;
  readonly done: (reply: MetaReply | undefined) => void;
}

/** The timeout of one attempt at a metadata request. */
const attemptMs = 120;
const attemptsMax = 8;
/** If `StoreSettings.limits` is set, this share of the attempts at a write is delayed by `lateMs`. */
const lateShare = 0.1;
const lateMs: Millis = 2_500;

/** Sends the requests of one process, and passes the requests that it receives to its handlers. */
export class Calls {
  readonly self: Address;
  readonly #host: Host;
  readonly #store: Store;
  readonly #transport: TypedTransport<DfsMessage>;
  /** The listeners for responses, by the number of the request. */
  readonly #waiting = new Map<number, (response: never) => void>();
  /** The number of the last request sent. */
  #number: number;
  /** The node that gets the next metadata request. If it is undefined, a random node is chosen. */
  #target: string | undefined;
  /** The position from the latest reply that had one, and when that reply arrived. */
  readonly #position = new KnownPosition();

  constructor(host: Host, store: Store, handlers: () => Handlers = () => ({})) {
    this.#host = host;
    this.#store = store;
    this.#transport = store.transport(host);
    this.self = this.#transport.self;
    // Each restart uses a new range of numbers, so that a new process ignores responses to its predecessor.
    this.#number = host.incarnation * 1_000_000;
    this.#transport.onReceive((from, { number, kind, value }) => {
      if (kind === undefined) this.#waiting.get(number)?.(value as never);
      else handlers()[kind]?.(value as never, (response) => this.#transport.send(from, { number, value: response }));
    });
  }

  /**
   * Sends a request to the address `to`. `listener` is called for every response until the call is ended, which can be
   * never, once or several times.
   */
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
   * Sends a request to the metadata service. Follows redirects to the leader, and tries a random node after a timeout.
   * Calls `done` with the reply, or with undefined after `attemptsMax` attempts.
   */
  request(request: MetaRequest, done: PendingRequest['done'] = () => {}, write?: WriteAttempts): void {
    const ask = (): void => this.#attempt({ request, write, done }, 1);
    // If the write needs a position and the known one is old, first list the servers. That reply carries a position.
    if (write?.needsPosition(request, this.#host.clock.now()) === true) this.request({ kind: 'servers' }, ask);
    else ask();
  }

  /**
   * Starts tracking one put or removal, so that it takes effect at most once. Pass the result to every `request` that
   * belongs to this write.
   *
   * The metadata recognizes a retry by its request id, but remembers only recent ids. A write that relies on its id
   * therefore carries a position from before its first attempt. If ids after that position may have been forgotten, the
   * leader cannot tell whether the write is new, and replies `too-old`.
   */
  beginWrite(): WriteAttempts {
    return new WriteAttempts(this.#position);
  }

  /** Makes attempt number `count`, starting at 1, and schedules the next one after a redirect or a timeout. */
  #attempt(pending: PendingRequest, count: number): void {
    const { request, write, done } = pending;
    const { clock, random } = this.#host;
    const { servers, address, settings } = this.#store;
    if (count > attemptsMax) return done(undefined);

    // Switch to a random node now and then, so that followers get to serve reads too.
    if (this.#target === undefined || chance(random, 0.2)) this.#target = pick(random, servers);
    const retry = (target: string | undefined, ms: number): void => {
      this.#target = target;
      clock.wakeAt(clock.now() + ms, () => this.#attempt(pending, count + 1));
    };

    const sent = write?.begin(request) ?? request;
    if (write !== undefined && settings.limits !== undefined && chance(random, lateShare)) {
      // Simulate a request that is held up in the network. The client times out and retries, and this attempt arrives
      // long afterwards, when nobody waits for its reply.
      const to = address(this.#target as string);
      clock.wakeAt(clock.now() + lateMs, () => this.ask(to, 'meta', encodeRequest(sent), () => {}).end());
      return retry(undefined, attemptMs);
    }

    const call = this.ask(address(this.#target as string), 'meta', encodeRequest(sent), (response) => {
      const reply = decodeReply(response);
      if (reply === undefined) return;
      call.end();
      cancelTimeout();
      this.#position.note(reply, clock.now());
      // `write.end` returns true if the request's log position was too old, and it is safe to retry with a newer one.
      if (write?.end(sent, reply) === true) retry(this.#target, 0);
      // Follow a redirect almost immediately. If the node knows no leader, leave some time for an election.
      else if (reply.kind === 'not-leader') retry(reply.leader, reply.leader === undefined ? 40 : 1);
      else done(reply);
    });
    const cancelTimeout = clock.wakeAt(clock.now() + attemptMs, () => {
      call.end();
      retry(undefined, 0);
    });
  }
}
