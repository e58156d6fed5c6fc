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
   * For a server that passes on a client's write: a `position` from before the client's first attempt. If the store may have
   * forgotten the request id since then, the write fails with KV_POSITION_TOO_OLD.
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

/** The response to a command of this kind, such as `PutResponse` for a put, with the revision of the store. */
export type Carried<Request extends CommandRequest> = AtRevision<
  Extract<Answer['answer'], { readonly case: Request['case'] }>['value']
>;

/** The range to watch: a key, or a range as in requests. */
export interface WatchedRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** The first revision (default: the next one). */
  readonly fromRevision?: number | undefined;
  /** Include each key's previous version. */
  readonly prevKv?: boolean | undefined;
  /** False: the backend need not report how far the store has come while the range is quiet (default true). */
  readonly reportsProgress?: boolean | undefined;
}

/** The changes of one or more revisions, in order. */
export interface WatchedEvents {
  /** All changes up to this revision were reported. */
  readonly revision: number;
  readonly events: readonly Event[];
  /** True at the start of each connection after the first. The store may have been restored or replaced meanwhile. */
  readonly isResumed?: boolean | undefined;
}

/** A server of the store. */
export interface KvMember {
  readonly name: string;
  /** The address of its node, as `join` of `openKv` takes it. */
  readonly address: string;
  /** The address of its HTTP API, as `connectKv` takes it. Undefined: it only listens on its own host. */
  readonly http: string | undefined;
  /** Whether it runs and can be reached. */
  readonly alive: boolean;
  readonly leader: boolean;
}

/** How another thread reaches the servers, to renew a lease while this one is blocked. */
export interface LeaseRoute {
  /** The URL of a module whose export `route` has a function `connect(target)`, which returns a backend. */
  readonly module: string;
  /** The servers, as plain data. Undefined: the others have no majority without the server in this process. */
  target(): unknown;
}

/** The backend of `Kv`: a server in this process, or a client of other servers. */
export interface KvBackend {
  execute<Request extends CommandRequest>(request: Request, options?: ExecuteOptions): Promise<Carried<Request>>;
  /** Executes several commands once, for clients that send them together. Commands and responses are encoded. */
  batch?(commands: Uint8Array, options?: WriteOptions): Promise<Uint8Array>;
  range(request: RangeRequest, options?: ReadOptions): Promise<AtRevision<RangeResponse>>;
  watch(range: WatchedRange, options?: WatchOptions): AsyncIterable<WatchedEvents>;
  timeToLive(request: LeaseTimeToLiveRequest, options?: ReadOptions): Promise<AtRevision<LeaseTimeToLiveResponse>>;
  leases(options?: ReadOptions): Promise<readonly bigint[]>;
  /** The servers of the store, as far as the backend knows them. */
  members?(options?: ReadOptions): Promise<readonly KvMember[]>;
  /** Undefined: no other thread can reach the servers. */
  leaseRoute?(): Promise<LeaseRoute | undefined>;
  /** The newest revision, if the backend has a replica of the store. */
  readonly revision?: number;
  /** An index of the log that is committed, if the backend is a server. */
  readonly position?: number | undefined;
  /** Aborts when the backend is closed. Leases are then no longer renewed. */
  readonly closed?: AbortSignal;
  close(): void | Promise<void>;
}

/** The replicated log that a server needs, such as one of raft. */
export interface ReplicatedLog {
  /**
   * Resolves with the response of `apply` when the command is committed. Works on every server.
   * @throws GrpError of kind `conflict`, `no-quorum`, `unreachable` (the outcome is not known) or `failure`
   * (overloaded); KV_POSITION_TOO_OLD
   * @param options.timeoutMs the caller waits no longer than this
   * @param options.position an index that was committed before the first attempt of the command
   */
  propose(
    command: Uint8Array,
    options: { readonly signal?: AbortSignal; readonly timeoutMs?: number; readonly position?: number | undefined },
  ): Promise<Uint8Array>;
  /** An index that is committed. Without it, a copy of a command takes effect again once the store has forgotten its id. */
  position?(): number;
  /**
   * Resolves when this server's replica contains everything that was committed before the call (ReadIndex).
   * @throws GrpError as `propose`
   */
  readBarrier(options: { readonly signal?: AbortSignal }): Promise<void>;
  /** Whether this server leads. The leader ends leases. */
  readonly leading: boolean;
  /** The term of the present leader. Undefined: there is none. Without it, a new leader is noticed by `leading`. */
  leaderTerm?(): number | undefined;
  /** False while this server recovers. Then it serves no requests. */
  readonly serving: boolean;
  /** Why this server cannot serve now, as a clause for error texts. Undefined: it can, or the reason is not known. */
  notReady?(): string | undefined;
  /** Whether this server's replica differs from that of the majority. Then it serves no reads, and its watches end. */
  differs?(): boolean;
  /** Makes sure that all servers read this format level. Only on the leader. Resolves with the reason if they do not. */
  raiseLevel?(level: number): Promise<string | undefined>;
  /** The format level of the log. Without it, the store proposes only commands that 0.3.0 reads. */
  readonly levels?: {
    /** The level to which the servers have agreed. */
    risen(): number;
    /** Raises the level if needed, from any server. False: a server is down, or has an older release. */
    obtain(level: number): Promise<boolean>;
  };
  /** Why the time of this server must not become a revision. Undefined: the other servers have about the same. */
  clockDoubt?(): string | undefined;
  /** Whether the start has dropped last writes that may have been acknowledged. It is known once the log is `serving`. */
  hasDroppedWrites?(): boolean;
  /** By how many bytes the store may grow until the memory of a server is full. */
  freeBytes?(): number;
  /** The servers that have this log. */
  members?(): readonly KvMember[];
}
