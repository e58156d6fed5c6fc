// The interfaces between a chat server and its surroundings: the replicated log and the password hasher that it needs,
// and `LocalChat`, which it offers to clients in the same process. `@grp/chat-server` implements the log with Raft.
import type { CallHandlers, GrpcStatus } from '@grp/grpc';
import type { MethodName } from './messages.ts';

/** The replicated log in which a chat server stores its commands, for example a Raft log. */
export interface ReplicatedLog {
  /**
   * Appends a command to the log. Resolves with the result of `ChatMachine.apply` once the command is committed and has
   * been applied on this server.
   * @throws GrpError of kind `conflict` if another server is the leader, `no-quorum` if there is no majority,
   * `unreachable` if the outcome is unknown, or `failure` with `retryAfterMs` in its context if the log is overloaded.
   * If a server lacks the memory for the command, the error is RAFT_FULL with a `problem` in its context.
   */
  propose(command: Uint8Array, options: { readonly signal?: AbortSignal }): Promise<Uint8Array>;
  /**
   * Resolves when this server's replica contains everything that was committed before the call (ReadIndex).
   * @throws GrpError as `propose`
   */
  readBarrier(options: { readonly signal?: AbortSignal }): Promise<void>;
  /**
   * Returns the current term if this server is the leader, and otherwise undefined. If the log lacks this method, each
   * message to a private or new room costs a `readBarrier`.
   */
  leadingTerm?(): number | undefined;
  /** Returns the address at which the leader accepts clients, if it is known. */
  leader(): string | undefined;
  /** Returns the addresses at which the current servers accept clients, with the leader's first. */
  servers?(): readonly string[];
  /**
   * Returns the id by which clients tell this chat from other chats. If the log lacks this method, the server accepts
   * requests whichever chat they are meant for.
   */
  storeName?(): string;
  /** False while this server is recovering. It then refuses all requests except `ListServers`. */
  readonly serving: boolean;
}

/** Hashes and verifies passwords. Both methods fail with CHAT_BUSY if too many requests are already waiting. */
export interface PasswordHasher {
  /** Creates a hash with a new salt, in PHC string format. @throws GrpError CHAT_BUSY */
  hash(password: string): Promise<string>;
  /**
   * Checks a password against a hash. Pass `undefined` if the account does not exist: the check then fails, but takes
   * just as long, so that its timing does not reveal which accounts exist.
   * @throws GrpError CHAT_BUSY
   */
  verify(password: string, hash: string | undefined): Promise<boolean>;
}

/**
 * A log that forwards proposals from a follower to the leader. It serves callers in the server's own process, which
 * cannot be redirected to the leader as network clients are.
 */
export interface ForwardingLog extends ReplicatedLog {
  /** Whether `propose` is likely to work now, even if this server is a follower. */
  readonly reachesLeader: boolean;
}

/** The server's end of a `Converse` stream, whether the client is on the network or in the same process. */
export interface StreamCall {
  readonly peer: string;
  readonly token: string | undefined;
  /** Sends a response. Returns false to signal backpressure, in which case the server should wait for `onDrain`. */
  readonly send: (response: Uint8Array) => boolean;
  readonly end: () => void;
  readonly fail: (cause: unknown) => void;
}

/** Lets a client call a server in the same process, without a socket. Messages are encoded as on the network. */
export interface LocalChat {
  /** Whether the server can execute all requests now. While it cannot, the client uses the network instead. */
  isReady(): boolean;
  unary(
    method: MethodName,
    request: Uint8Array,
    token: string | undefined,
    signal: AbortSignal,
    visitor?: ChatVisitor,
  ): Promise<Uint8Array>;
  /** Opens a `Converse` stream. @throws GrpError if the server refuses the stream */
  converse(call: StreamCall): CallHandlers;
  /** Converts an error to the status that a client on the network would receive for it. */
  statusOf(cause: unknown): GrpcStatus;
  /**
   * Returns the id of the chat that this server belongs to. The client then accepts only other servers with that id. If
   * there is no id, the client learns it from the server addresses that it was given.
   */
  readonly ownStore?: () => string | undefined;
}

/** The person on whose behalf a front end, such as the web page, sends a request. */
export interface ChatVisitor {
  /** The person's IP address. The limits on wrong passwords and new accounts apply to it instead of the front end's. */
  readonly address: string;
  /**
   * Evidence that the front end can be trusted. A server in another process passes it to its `trustsVisitor` option.
   */
  readonly proof?: string | undefined;
}
