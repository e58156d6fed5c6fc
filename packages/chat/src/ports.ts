import type { CallHandlers, GrpcStatus } from '@grp/grpc';
import type { MethodName } from './messages.ts';

/** The replicated log that a server needs, such as one of raft. */
export interface ReplicatedLog {
  /**
   * Resolves with the response of `apply` when the command is committed and applied on this server.
   * @throws GrpError of kind `conflict` (another server leads), `no-quorum`, `unreachable` (the outcome is not known),
   * or `failure` with `retryAfterMs` in its context (overloaded), or RAFT_FULL with a `problem` in its context
   */
  propose(command: Uint8Array, options: { readonly signal?: AbortSignal }): Promise<Uint8Array>;
  /**
   * Resolves when this server's replica contains everything that was committed before the call (ReadIndex).
   * @throws GrpError as `propose`
   */
  readBarrier(options: { readonly signal?: AbortSignal }): Promise<void>;
  /** The term, while this server leads. Without it, each message to a private or new room needs a `readBarrier`. */
  leadingTerm?(): number | undefined;
  /** The leader's address for clients, if known. */
  leader(): string | undefined;
  /** The current addresses for clients of all servers, the leader's first. */
  servers?(): readonly string[];
  /** The text by which clients recognize this chat. Missing: they accept this server for any chat. */
  storeName?(): string;
  /**
   * The newest version of commands that all servers understand. During an upgrade, commands of a newer version are
   * refused. Missing: all servers have this release.
   * @deprecated Use `levels`, which counts instead if it is there.
   */
  commandVersion?(): number;
  /** The format level of the log. Some features need level 2 or 4. Missing: all servers have this release. */
  readonly levels?:
    | {
        readonly current: number;
        /**
         * Raises the level if all servers can read it. Otherwise, resolves with a text that names the servers.
         * @throws GrpError as `propose`
         */
        raise(level: number): Promise<{ readonly problem: string } | undefined>;
      }
    | undefined;
  /** False while this server recovers. Then it serves no requests. */
  readonly serving: boolean;
}

/** Hashes passwords. The number of waiting requests is limited: see `CHAT_BUSY`. */
export interface PasswordHasher {
  /** Creates a hash with a new salt, in PHC string format. @throws GrpError CHAT_BUSY */
  hash(password: string): Promise<string>;
  /**
   * Checks a password. For `undefined`, the hash of a missing user, it takes the same time.
   * @throws GrpError CHAT_BUSY
   */
  verify(password: string, hash: string | undefined): Promise<boolean>;
}

/** The log of a server for callers in its own process, who cannot go to the leader themselves. */
export interface ForwardingLog extends ReplicatedLog {
  /** Whether `propose` is likely to work now, also on a follower. */
  readonly reachesLeader: boolean;
}

/** The open end of a stream on a server. */
export interface StreamCall {
  readonly peer: string;
  readonly token: string | undefined;
  /** False: the client reads too slowly, so wait for `onDrain`. */
  readonly send: (response: Uint8Array) => boolean;
  readonly end: () => void;
  readonly fail: (cause: unknown) => void;
}

/** A server, for clients in its own process. Requests and responses are encoded as on the network. */
export interface LocalChat {
  /** Whether it can execute all requests now. */
  isReady(): boolean;
  unary(
    method: MethodName,
    request: Uint8Array,
    token: string | undefined,
    signal: AbortSignal,
    visitor?: ChatVisitor,
  ): Promise<Uint8Array>;
  /** @throws GrpError if it refuses the stream */
  converse(call: StreamCall): CallHandlers;
  /** What a client on the network would get for this error. */
  statusOf(cause: unknown): GrpcStatus;
  /** The store id that all other servers of the client must have. Undefined: the given addresses decide. */
  readonly ownStore?: () => string | undefined;
}

/** The person for whom a front end, such as the web page, sends a request. */
export interface ChatVisitor {
  /** The IP address by which servers count wrong passwords and new accounts. */
  readonly address: string;
  /** For `trustsVisitor` of a server in another process. */
  readonly proof?: string | undefined;
}
