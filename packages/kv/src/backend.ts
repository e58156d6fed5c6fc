// The two interfaces that separate the layers of the key-value store:
//
//   Kv (client/kv.ts)  ->  KvBackend  ->  KvService (service.ts)  ->  ReplicatedLog  ->  KvMachine (kv-machine.ts)
//
// `KvBackend` is what the user-facing `Kv` sends its requests to. It is either a `KvService` in the same process, or a
// client that reaches remote servers over HTTP or etcd's gRPC API. `ReplicatedLog` is what a `KvService` needs from the
// consensus layer. `@grp/kv-server` implements it with Raft.
import type { Cancel } from '@grp/core';
import type { CommandRequest } from './codec.ts';
import type { Answer } from './log-messages.ts';
import type {
  Event,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
  RangeRequest,
  RangeResponse,
} from './messages.ts';

/** The timeout and the signal of a request. */
export interface ReadOptions {
  readonly signal?: AbortSignal | undefined;
  readonly timeoutMs?: number | undefined;
}

/** The options of a write that a client may send several times. */
export interface WriteOptions extends ReadOptions {
  /**
   * For a server that forwards a client's write: a log index that was committed before the client's first attempt (see
   * `KvBackend.position`). If the store does not know the write's request id, and has forgotten ids from after that
   * index, it cannot rule out a duplicate. The write then fails with KV_POSITION_TOO_OLD.
   */
  readonly position?: number | undefined;
}

/** The options of a command. */
export interface ExecuteOptions extends WriteOptions {
  /** 16 random bytes. A second request with the same id changes nothing and gets the same response. */
  readonly requestId?: Uint8Array<ArrayBuffer> | undefined;
}

/** The signal that ends a watch. */
export interface WatchOptions {
  /** Ends the watch, without an error. */
  readonly signal?: AbortSignal | undefined;
}

/** A response, with the newest revision of the store at that time. */
export interface AtRevision<Value> {
  readonly revision: number;
  readonly value: Value;
}

/** The result of executing a command: the matching response, such as `PutResponse` for a put, and the revision. */
export type Carried<Request extends CommandRequest> = AtRevision<
  Extract<Answer['answer'], { readonly case: Request['case'] }>['value']
>;

/**
 * What to watch. If `rangeEnd` is empty, this is the single key `key`. Otherwise it is all keys from `key` up to, but
 * not including, `rangeEnd`. A `rangeEnd` of one zero byte means that the range has no end.
 */
export interface WatchedRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** The first revision (default: the next one). */
  readonly fromRevision?: number | undefined;
  /** Include each key's previous version. */
  readonly prevKv?: boolean | undefined;
  /**
   * Whether the caller wants results without events, which only report that the revision has advanced (default: true).
   * If false, the backend may omit them.
   */
  readonly reportsProgress?: boolean | undefined;
}

/** The changes of one or more revisions, in order. */
export interface WatchedEvents {
  /** All changes up to this revision were reported. */
  readonly revision: number;
  readonly events: readonly Event[];
  /** True for the first result after a reconnection. The store may have been restored or replaced in the meantime. */
  readonly isResumed?: boolean | undefined;
}

/** A server of the store. */
export interface KvMember {
  readonly name: string;
  /** The address of its node, in the form that the `join` option of `openKv` accepts. */
  readonly address: string;
  /** The address of its HTTP API, for `connectKv`. Undefined if the API is reachable only from its own host. */
  readonly http: string | undefined;
  /** Whether it runs and can be reached. */
  readonly alive: boolean;
  readonly leader: boolean;
}

/** Tells a worker thread how to reach the servers, so that it can renew a lease while the main thread is blocked. */
export interface LeaseRoute {
  /** The URL of a module whose export `route` has a function `connect(target)`, which returns a backend. */
  readonly module: string;
  /**
   * Returns the argument for `connect`, as plain data that can be sent to a thread. Returns undefined if the servers
   * have no majority without the server in this process, which would be blocked too.
   */
  target(): unknown;
}

/** The backend of `Kv`: a server in this process, or a client of other servers. */
export interface KvBackend {
  execute<Request extends CommandRequest>(request: Request, options?: ExecuteOptions): Promise<Carried<Request>>;
  /** Executes an encoded batch of commands, and returns the encoded responses. Its request id makes retries safe. */
  batch?(commands: Uint8Array, options?: WriteOptions): Promise<Uint8Array>;
  range(request: RangeRequest, options?: ReadOptions): Promise<AtRevision<RangeResponse>>;
  watch(range: WatchedRange, options?: WatchOptions): AsyncIterable<WatchedEvents>;
  timeToLive(request: LeaseTimeToLiveRequest, options?: ReadOptions): Promise<AtRevision<LeaseTimeToLiveResponse>>;
  leases(options?: ReadOptions): Promise<readonly bigint[]>;
  /** The servers of the store, as far as the backend knows them. */
  members?(options?: ReadOptions): Promise<readonly KvMember[]>;
  /** Resolves with a route for renewing leases from another thread, or with undefined if there is no such route. */
  leaseRoute?(): Promise<LeaseRoute | undefined>;
  /**
   * Calls the listener once if the backend finds itself in a different store, such as one that was restored from a
   * backup. Returns a function that removes the listener. A server in this process has no such method, because it stops
   * before its store is replaced.
   */
  onStoreChange?(listener: () => void): Cancel;
  /** The newest revision, if the backend has a replica of the store. */
  readonly revision?: number;
  /** A committed log index, if the backend is a server. Clients pass it back as `WriteOptions.position`. */
  readonly position?: number | undefined;
  /** Aborts when the backend is closed. Leases are then no longer renewed. */
  readonly closed?: AbortSignal;
  close(): void | Promise<void>;
}

/** The replicated log on which a `KvService` runs, such as a Raft log. */
export interface ReplicatedLog {
  /**
   * Appends a command to the log, and resolves with the result of `KvMachine.apply` once it is committed. It must work
   * on followers as well as on the leader.
   * @throws GrpError of kind `conflict`, `no-quorum`, `unreachable` (the outcome is not known) or `failure`
   *   (overloaded); KV_POSITION_TOO_OLD
   * @param options.timeoutMs the caller waits no longer than this
   * @param options.position an index that was committed before the first attempt of the command
   */
  propose(
    command: Uint8Array,
    options: { readonly signal?: AbortSignal; readonly timeoutMs?: number; readonly position?: number | undefined },
  ): Promise<Uint8Array>;
  /**
   * Returns a committed log index. If the log lacks this method, a retried command is applied a second time once the
   * store has forgotten its request id.
   */
  position?(): number;
  /**
   * Resolves when this server's replica contains everything that was committed before the call (ReadIndex).
   * @throws GrpError as `propose`
   */
  readBarrier(options: { readonly signal?: AbortSignal }): Promise<void>;
  /** Whether this server is the leader. Only the leader expires leases. */
  readonly leading: boolean;
  /**
   * Returns the term of the current leader, or undefined if there is no leader. If the log lacks this method, the store
   * detects a change of leader by watching `leading`.
   */
  leaderTerm?(): number | undefined;
  /** Whether this server accepts requests. It is false during recovery. */
  readonly serving: boolean;
  /**
   * Explains why this server cannot serve now, as a clause for an error message. Returns undefined if it can serve, or
   * if the reason is unknown.
   */
  notReady?(): string | undefined;
  /** Whether this server's replica has diverged from the majority. If so, it refuses reads and ends its watches. */
  differs?(): boolean;
  /**
   * Explains why this server's clock cannot be trusted to set the revision. Returns undefined if a majority of the
   * servers has about the same time.
   */
  clockDoubt?(): string | undefined;
  /**
   * Whether this server discarded the damaged tail of its log at startup, and may thus have lost acknowledged writes.
   * The result is valid once `serving` is true.
   */
  hasDroppedWrites?(): boolean;
  /**
   * Brings the store to the format level of the skip command (clock-revisions.ts), so that every replica applies that
   * command. Resolves with false if that is not possible, because this server is no longer the only voter.
   */
  allowSkips?(signal: AbortSignal): Promise<boolean>;
  /** Returns how many bytes the store can grow before it reaches the memory limit of any server. */
  freeBytes?(): number;
  /** Returns the servers that replicate this log. */
  members?(): readonly KvMember[];
}
