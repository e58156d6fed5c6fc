// The gRPC server of the chat. `createChatServer` takes a state machine and a replicated log from its caller, usually
// @grp/chat-server, and serves clients on top of them.
//
// This file is the transport layer. It decodes requests, extracts session tokens, applies the limits per address, and
// converts errors to gRPC statuses. The actual work happens elsewhere:
// - Unary calls, which have one request and one response, go to `ChatOperations` (operations.ts).
// - Each `Converse` stream is handled by a `Conversation` (conversation.ts).
// - Periodic housekeeping is done by `Upkeep` (upkeep.ts).
//
// The service is instantiated twice. The instance for network clients uses `log`, so a follower refuses their changes
// and redirects them to the leader. The instance for callers in this process, such as the web page and the operator's
// HTTP API, uses `forwardingLog`. That passes commands on to the leader, so these callers need not connect to it.
//
// Terms:
// - `log.serving` is false while this server is recovering. It then refuses all chat calls except `listServers`.
// - A "front end", such as the web page, is a client that acts for other people. Each such person is a "visitor".
// - The "store name" is the id by which clients tell this chat from other chats.
import { randomBytes } from 'node:crypto';
import type { Socket } from 'node:net';
import { GrpError, type Address, type Cancel, type Clock, type Logger, type ClientListener } from '@grp/core';
import {
  causeText,
  callbackError,
  callNow,
  checkOptions,
  checkValue,
  guardedLogger,
  is,
  openChecks,
  required,
  secret,
  warn,
  type OptionChecks,
  isExpectedStore,
  decodeShape,
  encodeShape,
} from '@grp/core/internal';
import type { Shape } from '@grp/core/wire';
import {
  GrpcServer,
  Health,
  reflection,
  serveUnary,
  status,
  StatusError,
  type CallHandlers,
  type GrpcCall,
  type GrpcMethod,
  type GrpcMethods,
  type GrpcServerTls,
  type GrpcStatus,
} from '@grp/grpc';
import type { ChatMachine } from '../chat-machine.ts';
import { chatError } from '../errors.ts';
import { decodeAskedSend } from '../hot-codec.ts';
import {
  ConverseRequest,
  methods,
  serviceName,
  type MethodName,
  type Message,
  type RequestOf,
  type ResponseOf,
} from '../messages.ts';
import type { ChatVisitor, ForwardingLog, LocalChat, PasswordHasher, ReplicatedLog, StreamCall } from '../ports.ts';
import { schema } from '../gen/schema.ts';
import { AttemptWindows, addressKey, LoginLimits } from './login-limits.ts';
import { serverConfig, type ServerConfig } from '../config.ts';
import { Conversation } from './conversation.ts';
import { ChatOperations, type Caller, type RoomFacts, type LabelledMessage } from './operations.ts';
import { createPasswordHasher } from './passwords.ts';
import { grpcError, trailers, visitorHeader } from './status.ts';
import { Upkeep } from './upkeep.ts';

/** The certificate of a server, in PEM. */
export type ChatServerTls = Omit<GrpcServerTls, 'ca'> & { readonly ca?: Buffer };

/** The options of `createChatServer`. */
export interface ChatServerOptions {
  /** The address to listen on, as `host:port`. Port 0 picks a free port. */
  readonly bind: Address;
  /** This server's replica of the chat's state. */
  readonly machine: ChatMachine;
  /** The replicated log whose entries are applied to `machine`. */
  readonly log: ReplicatedLog;
  readonly clock: Clock;
  readonly hasher?: PasswordHasher;
  readonly logger?: Logger;
  readonly tls?: ChatServerTls;
  /** A node's listener for clients. If it is given, it opens the socket and handles TLS in place of the server. */
  readonly listener?: ClientListener<Socket> | undefined;
  /**
   * A view of `log` that forwards commands to the leader (default: `log` itself). It is used for `local` and for the
   * operator's methods, so that they also work on a follower.
   */
  readonly forwardingLog?: ForwardingLog | undefined;
  /** Whether a new account needs an invitation, unless a holder of the cluster key registers it (default false). */
  readonly invitedOnly?: boolean | undefined;
  /**
   * Decides whether the client at `peer` is a trusted front end that may act for this visitor. If so, rate limits apply
   * to the visitor's address instead of the client's. By default, no client is trusted.
   */
  readonly trustsVisitor?: ((visitor: ChatVisitor, peer: string) => boolean) | undefined;
  /** Returns the URL of this node's web page, if it has one. Clients use it to build invitation links. */
  readonly webPage?: (() => string | undefined) | undefined;
  /** Returns the fingerprints of the cluster's authorities, which clients save and put into invitation links. */
  readonly fingerprints?: (() => readonly string[]) | undefined;
  readonly config?: Partial<ServerConfig>;
}

const optionChecks: OptionChecks<ChatServerOptions> = {
  bind: required(is.string),
  machine: required(is.objectWith('apply', 'follow', 'onRestored')),
  log: required(is.objectWith('propose', 'readBarrier', 'leader')),
  clock: required(is.objectWith('now', 'wallMs', 'wakeAt')),
  hasher: is.objectWith('hash', 'verify'),
  logger: openChecks.logger,
  tls: secret(is.recordOf(is.anything)),
  listener: is.objectWith('listen'),
  forwardingLog: is.objectWith('propose', 'readBarrier', 'leader'),
  invitedOnly: is.boolean,
  trustsVisitor: is.function,
  webPage: is.function,
  fingerprints: is.function,
  config: is.anything,
};

/** The read operations that a server offers to other front ends, such as an HTTP API. Each needs a session token. */
export type ChatReads = Pick<ChatOperations, 'history' | 'rooms' | 'roomPage' | 'users'>;

/** One server of the chat. The caller provides the log, which connects it with the other servers. */
export interface ChatServer {
  /** Reads the chat on behalf of another front end. Use it only while `log.serving` is true. */
  readonly reads: ChatReads;
  /** Lets a `ChatClient` in this process use the server without a network connection. */
  readonly local: LocalChat;
  /**
   * Creates an account without requiring an invitation. Expose this to operators only.
   * @throws GrpError CHAT_NAME_INVALID, CHAT_NAME_TAKEN, CHAT_PASSWORD_SIZE, and errors of the log
   */
  createAccount(name: string, password: string, signal: AbortSignal): Promise<void>;
  /**
   * Sets a new password without asking for the old one, and ends all sessions of the account. Expose this to operators
   * only.
   * @throws GrpError CHAT_USER_UNKNOWN, CHAT_PASSWORD_SIZE, and errors of the log
   */
  resetPassword(name: string, password: string, signal: AbortSignal): Promise<void>;
  /**
   * Closes an account without asking for its password. This ends its sessions, its invitations, and all invitations to
   * its private rooms. Expose this to operators only.
   * @throws GrpError CHAT_USER_UNKNOWN, and errors of the log
   */
  closeAccount(name: string, signal: AbortSignal): Promise<void>;
  /**
   * Deletes a room with its messages, whoever owns it. Expose this to operators only.
   * @throws GrpError CHAT_ROOM_UNKNOWN, and errors of the log
   */
  deleteRoom(room: string, signal: AbortSignal): Promise<void>;
  /**
   * Makes the chat discard messages that are older than `ageMs`, from now on. An `ageMs` of 0 removes the limit.
   * Without `room`, the limit applies to all rooms and conversations. If a room also has a limit of its own, the
   * shorter one wins. Expose this to operators only.
   * @throws GrpError CHAT_ROOM_UNKNOWN, and errors of the log
   */
  setRetention(
    retention: { readonly room?: string | undefined; readonly ageMs: number },
    signal: AbortSignal,
  ): Promise<void>;
  /**
   * Checks the access rules for a command that another server's `forwardingLog` has sent. Call it on the leader, whose
   * log must implement `leadingTerm`.
   *
   * If it returns undefined, propose the command immediately, without an `await` in between. Otherwise, the promise
   * resolves with the error that refuses the command, or with undefined if `admit` must be called again.
   */
  admit?(command: Uint8Array): Promise<GrpError | undefined> | undefined;
  /** Starts listening, and resolves with the port. @throws GrpError CHAT_PORT_UNUSABLE */
  start(): Promise<{ readonly port: number }>;
  /**
   * Call this when `log.serving` may have changed. It updates the health service, and ends all open streams if the log
   * is not serving.
   */
  noteServing(): void;
  /** Uses this certificate for new connections. Only for a server with `tls`. */
  setTls(tls: ChatServerTls): void;
  /** Gives calls in progress up to `graceMs` to finish, and then closes all connections. It is idempotent. */
  close(graceMs?: number): Promise<void>;
}

/** Creates the gRPC server of one chat node, with health service and reflection. Call `start()` afterwards. */
export function createChatServer(given: ChatServerOptions): ChatServer {
  const options = checkOptions('createChatServer', given, optionChecks);
  const { bind, machine, log, clock, hasher = createPasswordHasher() } = options;
  const { listener, forwardingLog, invitedOnly = false } = options;
  const logger = guardedLogger(options.logger);
  const config = serverConfig.resolve(options.config);
  const streams = new Set<StreamCall>();
  const upkeep = new Upkeep({ log, view: () => machine.view, clock, logger, sessionMs: config.sessionMs });
  const logins = loginLimits(config, clock);
  const parts = { machine, clock, hasher, config: { ...config, invitedOnly }, streams, logins, about: options };

  // One service for network clients, which follow redirects to the leader, and one for callers in this process.
  const { operations, unary, converse } = createService(log, upkeep, parts);
  const inProcess = createService(forwardingLog ?? log, upkeep.through(forwardingLog ?? log), parts);

  const health = new Health([serviceName]);
  const server = new GrpcServer({
    clock,
    tls: options.tls,
    listener,
    requestBytesMax: config.messageBytesMax,
    connectionsMax: config.streamsMax + spareConnections,
    methods: new Map([
      ...onlyForOwnStore(log, unaryMethods(unary, options.trustsVisitor)),
      ...onlyForOwnStore(log, new Map([[`/${serviceName}/Converse`, (call) => converse(streamCallOf(call))]])),
      ...health.methods,
      ...reflection([schema, health.schema]),
    ]),
    errorOf(cause, method, peer) {
      // Report a denied call to the node's listener, along with the client's address.
      if (cause instanceof GrpError && cause.kind === 'denied') listener?.refused(peer, 'denied', cause.code);
      return statusOf(cause, method, log, logger);
    },
  });

  const noteServing = (): void => {
    const { serving } = log;
    health.set(serving);
    if (!serving) endStreams(streams); // this replica may differ from those of the others
  };
  return {
    reads: operations,
    local: {
      isReady: () => log.serving && forwardingLog?.reachesLeader !== false,
      unary: (method, request, token, signal, visitor) =>
        inProcess.unary(method, request, { token, signal }, addressKey(visitor?.address ?? 'local')),
      converse: inProcess.converse,
      statusOf: (cause) => statusOf(cause, 'local', log, logger),
    },
    ...operatorCalls(inProcess.operations),
    admit: (command) => upkeep.gate.admit(log, command),
    noteServing,
    setTls: (tls) => server.setTls(tls),
    async start() {
      try {
        const { port } = await server.start(bind);
        noteServing();
        upkeep.start();
        return { port };
      } catch (cause) {
        const problem = causeText(cause);
        throw chatError('CHAT_PORT_UNUSABLE', { context: { address: bind, problem }, cause });
      }
    },
    async close(graceMs = 1_000) {
      checkValue('ChatServer.close', 'graceMs', graceMs ?? 0, is.timeout);
      upkeep.close();
      health.set(false);
      await server.close(graceMs);
      upkeep.close(); // a concurrent `start` may have restarted it during the wait
      endStreams(streams);
    },
  };
}

type HandlerConfig = ServerConfig & { readonly invitedOnly: boolean };

/** What the two instances of the service share. */
interface ServiceParts extends Required<Pick<ChatServerOptions, 'machine' | 'clock' | 'hasher'>> {
  readonly config: HandlerConfig;
  /** The open `Converse` streams. */
  readonly streams: Set<StreamCall>;
  /** The rate limits for wrong passwords. Each check of a password runs inside `logins.guess`. */
  readonly logins: LoginLimits;
  /** What `listServers` reports about this node. */
  readonly about: Pick<ChatServerOptions, 'webPage' | 'fingerprints'>;
}

function loginLimits(config: ServerConfig, clock: Clock): LoginLimits {
  const { loginFailuresMax: failuresMax, loginFailuresTotalMax: failuresTotalMax, loginWindowMs: windowMs } = config;
  return new LoginLimits({ failuresMax, failuresTotalMax, windowMs, now: () => clock.now() });
}

/** Creates the handlers for unary calls and for streams, which propose their changes to `log`. */
function createService(
  log: ReplicatedLog,
  upkeep: Upkeep,
  { machine, clock, hasher, config, streams, logins, about }: ServiceParts,
) {
  const view = () => machine.view;
  const operations = new ChatOperations({ log, hasher, config, view, upkeep, nowMs: () => clock.wallMs() });
  const handlers = unaryHandlers(operations, logins, config, () => clock.now());
  const converse = streamMethod(operations, config, { machine, log, clock }, streams);
  return { operations, unary: unaryResponder(log, handlers, about), converse };
}

/** Converts an error to the status that the client gets. Logs unexpected errors, whose details the client won't see. */
function statusOf(cause: unknown, method: string, log: ReplicatedLog, logger: Logger): GrpcStatus {
  if (!(cause instanceof GrpError)) {
    const message = cause instanceof Error ? (cause.stack ?? cause.message) : String(cause);
    logger.log('error', 'chat.failed', { method, message });
  }
  return grpcError(
    cause,
    askOrWarn('log.leader', () => log.leader()),
    askOrWarn('log.storeName', () => log.storeName?.()),
  );
}

/**
 * Calls a user-supplied function for an optional detail of a response. If it throws, emits a warning and returns
 * undefined, so that the response is still sent.
 */
function askOrWarn<Value>(what: string, read: () => Value | undefined): Value | undefined {
  try {
    return callNow(what, read);
  } catch (cause) {
    warn(callbackError(what, cause));
    return undefined;
  }
}

/** Returns the methods of `ChatServer` for operators. They validate their arguments, and need no session. */
function operatorCalls(
  operations: ChatOperations,
): Pick<ChatServer, 'createAccount' | 'resetPassword' | 'closeAccount' | 'deleteRoom' | 'setRetention'> {
  return {
    async createAccount(name, password, signal) {
      checkOptions('ChatServer.createAccount', { signal }, { signal: is.signal });
      checkValue('ChatServer.createAccount', 'name', name, is.string);
      checkValue('ChatServer.createAccount', 'password', password, secret(is.string));
      await operations.register(randomBytes(16), name, password, { token: undefined, signal });
    },
    async resetPassword(name, password, signal) {
      checkOptions('ChatServer.resetPassword', { signal }, { signal: is.signal });
      checkValue('ChatServer.resetPassword', 'name', name, is.string);
      checkValue('ChatServer.resetPassword', 'password', password, secret(is.string));
      await operations.resetPassword(name, password, signal);
    },
    async closeAccount(name, signal) {
      checkOptions('ChatServer.closeAccount', { signal }, { signal: is.signal });
      checkValue('ChatServer.closeAccount', 'name', name, is.string);
      await operations.closeAccount(name, signal);
    },
    async deleteRoom(room, signal) {
      checkOptions('ChatServer.deleteRoom', { signal }, { signal: is.signal });
      checkValue('ChatServer.deleteRoom', 'room', room, is.string);
      await operations.purgeRoom(room, signal);
    },
    async setRetention(retention, signal) {
      checkOptions('ChatServer.setRetention', { signal }, { signal: is.signal });
      const checks = { room: is.string, ageMs: required(is.whole()) };
      const { room, ageMs } = checkOptions('ChatServer.setRetention', retention, checks);
      await operations.setRetention(room, ageMs, signal);
    },
  };
}

/** Handles an encoded unary request, and resolves with the encoded response. `peer` is the key for rate limits. */
type UnaryResponder = (method: MethodName, request: Uint8Array, caller: Caller, peer: string) => Promise<Uint8Array>;

function unaryResponder(log: ReplicatedLog, unary: UnaryHandlers, about: ServiceParts['about']): UnaryResponder {
  const handlers: Readonly<Record<MethodName, (call: never) => Promise<unknown>>> = {
    ...unary,
    listServers: async () => ({
      servers: log.servers?.() ?? [],
      storeId: log.storeName?.() ?? '',
      webPage: askOrWarn('webPage', () => about.webPage?.()),
      fingerprints: askOrWarn('fingerprints', () => about.fingerprints?.()) ?? [],
    }),
  };
  return async (method, bytes, caller, peer) => {
    // While the server is recovering, it answers only `listServers`, with which clients can find another server.
    if (!log.serving && method !== 'listServers') throw chatError('CHAT_RECOVERING');
    // An entry of `methods` holds the gRPC name, and the protobuf shapes of the request and the response.
    const [, request, response] = methods[method] as readonly [string, Shape<object>, Shape<object>];
    const handler = handlers[method] as (call: object) => Promise<object | undefined>;
    return encodeShape(response, (await handler({ request: decode(request, bytes), caller, peer })) ?? {});
  };
}

/** Returns the unary gRPC methods, keyed by path. */
function unaryMethods(respond: UnaryResponder, trusts: ChatServerOptions['trustsVisitor']): GrpcMethods {
  // Rate limits apply to the client's address, or to that of the visitor for whom a trusted front end is acting.
  const addressOf = ({ metadata, peer }: GrpcCall): string => {
    // The header holds the visitor's address, a space, and the front end's proof that it can be trusted. Anybody can
    // send it, so its length is capped.
    const [address, proof] = metadata.get(visitorHeader)?.slice(0, 513).split(' ') ?? [];
    const isTrusted = address !== undefined && callNow('trustsVisitor', () => trusts?.({ address, proof }, peer));
    return addressKey(isTrusted === true ? address : peer);
  };

  return new Map(
    (Object.keys(methods) as MethodName[]).map((key): [string, GrpcMethod] => [
      `/${serviceName}/${methods[key][0]}`,
      (call) =>
        serveUnary(call, async (bytes, abortSignal) => [
          await respond(
            key,
            bytes,
            { token: parseToken(call), signal: abortSignal(), isKeyHolder: call.isKeyHolder },
            addressOf(call),
          ),
        ]),
    ]),
  );
}

/**
 * Wraps the methods so that they refuse a call whose metadata names a different chat ("store"). This protects a client
 * that has been redirected to the wrong cluster. See docs/adr/0037-a-client-knows-its-store.md.
 */
function onlyForOwnStore(log: ReplicatedLog, served: GrpcMethods): GrpcMethods {
  const checked =
    (method: GrpcMethod): GrpcMethod =>
    (call) => {
      const expected = call.metadata.get(trailers.store);
      if (expected !== undefined && !isExpectedStore(log.storeName?.(), expected)) throw chatError('CHAT_OTHER_STORE');
      return method(call);
    };
  return new Map([...served].map(([path, method]) => [path, checked(method)]));
}

/** Ends the streams with an error that makes their clients continue on another server. */
function endStreams(streams: ReadonlySet<StreamCall>): void {
  for (const stream of streams) stream.fail(chatError('CHAT_RECOVERING'));
}

function streamCallOf(call: GrpcCall): StreamCall {
  return {
    peer: call.peer,
    token: parseToken(call),
    send: (response) => call.send(response),
    end: () => call.end(),
    fail: (cause) => call.fail(cause),
  };
}

/**
 * How often each stream's access rights are checked. They are also checked before each message, so this timer is what
 * ends a stream in a quiet room.
 */
const rightsCheckMs = 1_000;
/**
 * After this many consecutive checks without a leader, `cutOffCheck` tries a read barrier. Together, the checks take
 * longer than an election.
 */
const leaderlessChecksMax = 3;

/**
 * Returns a periodic check that calls `onCutOff` if this server is cut off from the majority. Such a server gets no new
 * messages, which its clients could not tell from a quiet room. A missing leader is not proof enough, because some logs
 * never report one, so a read barrier must fail as well.
 */
function cutOffCheck(log: ReplicatedLog, onCutOff: () => void): () => Promise<void> {
  const isLeaderless = (): boolean => askOrWarn('log.leader', () => log.leader()) === undefined;
  let leaderlessChecks = 0;
  return async () => {
    leaderlessChecks = isLeaderless() ? leaderlessChecks + 1 : 0;
    if (leaderlessChecks !== leaderlessChecksMax) return;

    try {
      await log.readBarrier({});
    } catch {
      if (isLeaderless()) onCutOff();
    }
    leaderlessChecks = 0;
  };
}

/**
 * Returns the handler for `Converse`. It limits the number of streams, in total and per address, and runs one timer for
 * the periodic checks while any stream is open.
 */
function streamMethod(
  operations: ChatOperations,
  { followsMax, streamsMax, streamsPerAddressMax }: ServerConfig,
  { machine, log, clock }: Pick<ChatServerOptions, 'machine' | 'log' | 'clock'>,
  streams: Set<StreamCall>,
): (call: StreamCall) => CallHandlers {
  /** The number of open streams, by the client's `addressKey`, the form of its address to which limits apply. */
  const streamsOf = new Map<string, number>();
  const conversations = new Set<Conversation>();
  const checkCutOff = cutOffCheck(log, () => endStreams(streams));
  let cancelCheck: Cancel | undefined;
  const scheduleCheck = (): void => {
    cancelCheck = clock.wakeAt(clock.now() + rightsCheckMs, () => {
      scheduleCheck();
      void checkCutOff();
      for (const conversation of conversations) conversation.checkRights();
    });
  };
  return (call) => {
    if (!log.serving) throw chatError('CHAT_RECOVERING');
    const address = addressKey(call.peer);
    const count = streamsOf.get(address) ?? 0;
    if (streams.size >= streamsMax || count >= streamsPerAddressMax) {
      throw chatError('CHAT_BUSY', { context: { retryAfterMs: 5_000 } });
    }

    streams.add(call);
    streamsOf.set(address, count + 1);
    const closed = new AbortController();
    const caller = { token: call.token, signal: closed.signal };
    const { fail, send: write } = call;
    const conversation = new Conversation({ operations, machine, log, caller, followsMax, write, fail });
    if (conversations.add(conversation).size === 1) scheduleCheck();
    // End a stream without a valid session right away, so that it does not occupy a slot.
    operations.admit(caller).catch(fail);

    return {
      // Try the specialized decoder for chat messages first. The general decoder handles all other requests.
      onMessage: (bytes) => conversation.take(decodeAskedSend(bytes) ?? decode(ConverseRequest, bytes)),
      onDrain: () => conversation.resume(),
      onEnd: () => conversation.finish(() => call.end()),
      onClose: () => {
        closed.abort();
        conversation.close();
        conversations.delete(conversation);
        if (conversations.size === 0) cancelCheck?.();
        streams.delete(call);
        const remaining = (streamsOf.get(address) ?? 1) - 1;
        if (remaining > 0) streamsOf.set(address, remaining);
        else streamsOf.delete(address);
      },
    };
  };
}

/**
 * How many connections the server accepts beyond one for each stream. They are for clients without a stream, such as a
 * bot that only sends or a health check, and let a client with one stream too many learn that the server is busy.
 */
const spareConnections = 10_000;

/** @throws StatusError if the bytes are invalid */
function decode<Request>(shape: Shape<Request>, bytes: Uint8Array): Request {
  const request = decodeShape(shape, bytes);
  if (request === undefined) throw new StatusError({ code: status.INTERNAL, details: 'the request is not valid' });
  return request;
}

/** Reads the token of a session from the metadata of a call. */
function parseToken({ metadata }: GrpcCall): string | undefined {
  return /^Bearer ([\w-]{1,128})$/.exec(metadata.get('authorization') ?? '')?.[1];
}

const registrationWindowMs = 3_600_000;

type UnaryName = Exclude<MethodName, 'listServers'>;

/** A decoded unary call, without the details of gRPC. */
interface Call<Name extends UnaryName> {
  readonly request: RequestOf<Name>;
  readonly caller: Caller;
  /** The client's address as an `addressKey`, for rate limits. */
  readonly peer: string;
}

/** The handlers of the unary methods. A handler that resolves with undefined sends an empty response. */
type UnaryHandlers = {
  readonly [Name in UnaryName]: (call: Call<Name>) => Promise<{} extends ResponseOf<Name> ? unknown : ResponseOf<Name>>;
};

function unaryHandlers(
  operations: ChatOperations,
  logins: LoginLimits,
  config: HandlerConfig,
  now: () => number,
): UnaryHandlers {
  const roomPage = async ({ limit, from }: RequestOf<'listRooms'>, unread: boolean, caller: Caller) => {
    const { rooms, next } = await operations.roomPage({ limit, from: Number(from), unread }, caller);
    return { rooms: rooms.map(roomOf), next };
  };
  return {
    register: registration(operations, config, now),
    login: ({ request: { name, password }, caller, peer }) =>
      logins.guess({ name, address: peer }, () => operations.login(name, password, caller)),
    logout: ({ caller }) => operations.logout(caller),
    // Wrong passwords are limited here too. Otherwise, somebody with a stolen token could guess the password.
    changePassword: ({ request: { requestId, oldPassword, newPassword }, caller, peer }) =>
      logins.guess({ name: guesserNameOf(caller), address: peer }, () =>
        operations.changePassword(requestId, { old: oldPassword, new: newPassword }, caller),
      ),
    deleteAccount: ({ request: { requestId, password }, caller, peer }) =>
      logins.guess({ name: guesserNameOf(caller), address: peer }, () =>
        operations.deleteAccount(requestId, password, caller),
      ),
    listUsers: ({ request, caller }) => operations.users(request, caller),
    listRooms: ({ request, caller }) => roomPage(request, /* unread */ false, caller),
    unread: ({ request, caller }) => roomPage(request, /* unread */ true, caller),
    joinRoom: ({ request: { requestId, room, invitation }, caller }) =>
      operations.join(requestId, room, invitation, caller),
    leaveRoom: ({ request: { requestId, room }, caller }) =>
      operations.change(requestId, { case: 'leave', value: { room } }, caller),
    send: async ({ request, caller }) => {
      const sent = await operations.send(request.requestId, request.room, request.text, caller, request.incarnation);
      return { message: messageOf(sent) };
    },
    deleteMessage: ({ request: { requestId, ...value }, caller }) =>
      operations.change(requestId, { case: 'deleteMessage', value }, caller),
    markRead: ({ request: { requestId, ...value }, caller }) =>
      operations.change(requestId, { case: 'markRead', value }, caller),
    history: async ({ request, caller }) => {
      const wanted = { ...request, fromSequence: Number(request.fromSequence) };
      const { messages, more, read } = await operations.history(wanted, caller);
      return { messages: messages.map(messageOf), more, read };
    },
    whoAmI: async ({ caller }) => ({ name: await operations.nameOf(caller) }),
    createRoom: ({ request: { requestId, room }, caller }) =>
      operations.change(requestId, { case: 'createRoom', value: { room } }, caller),
    deleteRoom: ({ request: { requestId, room }, caller }) => operations.deleteRoom(requestId, room, caller),
    describeRoom: ({ request, caller }) => operations.describeRoom(request.room, caller, request.from),
    setMember: ({ request: { requestId, ...value }, caller }) =>
      operations.change(requestId, { case: 'setMember', value }, caller),
    invite: ({ request, caller }) => operations.invite(request.requestId, request, caller),
    uninvite: ({ request: { requestId, id }, caller }) =>
      operations.change(requestId, { case: 'uninvite', value: { invitation: Buffer.from(id, 'hex') } }, caller),
    findInvitation: async ({ request, caller }) => ({
      invitation: await operations.findInvitation(request.token, caller),
    }),
    search: async ({ request: { text, limit }, caller }) => {
      const { messages, more } = await operations.search(text, limit, caller);
      return { messages: messages.map(messageOf), more };
    },
  };
}

/** Returns the handler for `register`, which enforces `invitedOnly` and the hourly limit per address. */
function registration(operations: ChatOperations, config: HandlerConfig, now: () => number): UnaryHandlers['register'] {
  const registrations = new AttemptWindows(registrationWindowMs, now);
  return async ({ request, caller, peer }) => {
    const { requestId, name, password, invitation } = request;
    const needsInvitation = config.invitedOnly && caller.isKeyHolder !== true;
    if (needsInvitation && invitation === '') throw chatError('CHAT_INVITATION_NEEDED');

    // A chat that is open to everybody ignores an invitation that has already ended. If the invitation ends while the
    // password is being hashed, however, `register` fails even in an open chat. The web page relies on this, because it
    // registers only invited people.
    let isInvited = invitation !== '';
    if (isInvited) {
      await operations.admitGuest(requestId, invitation, caller).catch((cause: GrpError) => {
        if (config.invitedOnly || cause.code !== 'CHAT_INVITATION_ENDED') throw cause;
        isInvited = false;
      });
    }

    const { count, waitMs } = registrations.of(peer);
    const seconds = Math.ceil(waitMs / 1_000);
    if (count >= config.registrationsMax) throw chatError('CHAT_TOO_MANY_ACCOUNTS', { context: { seconds } });
    registrations.add(peer);
    return operations.register(requestId, name, password, caller, isInvited ? invitation : undefined);
  };
}

/**
 * The name under which a logged-in user's wrong passwords are counted. It is derived from the token, because this
 * server's replica may not know the session's account yet.
 */
function guesserNameOf({ token = '' }: Caller): string {
  return `session ${token}`;
}

/** Converts a message for clients. */
export function messageOf({ room, message }: LabelledMessage): Message {
  return { ...message, room };
}

function roomOf({ label: name, invitedOnly = false, deletedMessages = 0, ...facts }: RoomFacts) {
  return { name, ...facts, invitedOnly, deletedMessages };
}
