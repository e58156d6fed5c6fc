import {
  callServers,
  defineErrors,
  FailoverBackoff,
  FailoverServers,
  isSetback,
  sleep,
  systemClock,
  systemRandom,
  type Clock,
  type FailoverTimings,
  type GivenUp,
  type Random,
  type Setback,
} from '@grp/core';
import { sharedAbortController } from '@grp/core/compat';
import type { MethodName, RequestOf, ResponseOf, ConverseResponse, Message } from '../messages.ts';
import { Channels, type ConverseStream } from './channels.ts';
import { chatError } from '../errors.ts';
import { clientConfig, type ClientConfig } from '../config.ts';
import { ChannelCredentials } from '@grpc/grpc-js';

/** The options of a client. */
export interface ChatClientOptions {
  /**
   * The servers as `host:port`, also with host names. One running server is enough, because it sends the addresses of
   * the others.
   */
  readonly servers: readonly string[];
  /** @deprecated Has no effect: the servers name their leader. */
  readonly leaders?: readonly string[] | undefined;
  /** `{}` for TLS with the authorities that Node trusts. Default: no TLS. */
  readonly tls?: ChatClientTls | undefined;
  /** @deprecated Use `tls`. */
  readonly credentials?: GrpcCredentials;
  /** The token from an earlier `login`. */
  readonly token?: string | undefined;
  readonly clock?: Clock;
  readonly random?: Random;
  readonly config?: Partial<ClientConfig>;
}

/** The options of a call. */
export interface CallOptions {
  /** Default 30 s, which is longer than an election. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface SendOptions extends CallOptions {
  /** 16 random bytes (default: new ones). If you send a message again with the same id, it is stored only once. */
  readonly requestId?: Uint8Array | undefined;
}

/** The options of `join`. */
interface JoinOptions extends CallOptions {
  readonly invitation?: string | undefined;
}

/** The options of `history`. */
export interface HistoryOptions extends CallOptions {
  readonly from?: number;
  readonly limit?: number;
  /** Reads the server's own copy, which may be outdated. */
  readonly local?: boolean;
  readonly markRead?: boolean;
}

const markTimeoutMs = 2_000;
/** Calls for which a server hashes a password. On a busy server, this takes a few hundred ms. */
const hashing: readonly string[] = ['register', 'login', 'changePassword', 'deleteAccount'];
const hashingFactor = 4;
/** Most messages in one answer. */
const pageMax = 1_000;

/**
 * A client of a chat with several servers. It finds the leader and repeats unanswered requests. Each request has an id,
 * so it is carried out only once. Refusals of the servers are thrown as a GrpError with their code.
 */
export class ChatClient {
  readonly #shared: ReturnType<typeof sharedParts>;
  readonly #isShared: boolean;
  #token: string | undefined;

  /** @param shared another client whose servers and connections this one uses: see `as` */
  constructor(options: ChatClientOptions, shared?: ChatClient) {
    this.#token = options.token;
    this.#isShared = shared !== undefined;
    this.#shared = shared === undefined ? sharedParts(options) : shared.#shared;
  }

  /**
   * Returns a client for another session, or for none, with the same connections. So one process can serve many users.
   */
  as(token: string | undefined): ChatClient {
    return new ChatClient({ servers: [], token }, this);
  }

  /** The token of the session. Keep it secret like a password. */
  get token(): string | undefined {
    return this.#token;
  }

  /** @throws GrpError CHAT_NAME_INVALID, CHAT_NAME_TAKEN, CHAT_PASSWORD_SIZE, CHAT_UNREACHABLE */
  async register(name: string, password: string, options?: CallOptions): Promise<void> {
    await this.#call('register', { requestId: this.#id(), name, password }, options);
  }

  /**
   * Logs in. Resolves with the token, which this client uses from now on.
   * @throws GrpError CHAT_LOGIN_REFUSED, CHAT_UNREACHABLE
   */
  async login(name: string, password: string, options?: CallOptions): Promise<string> {
    const { token } = await this.#call('login', { name, password }, options);
    this.#token = token;
    return token;
  }

  async logout(options?: CallOptions): Promise<void> {
    await this.#call('logout', {}, options);
    this.#token = undefined;
  }

  async changePassword(oldPassword: string, newPassword: string, options?: CallOptions): Promise<void> {
    await this.#call('changePassword', { requestId: this.#id(), oldPassword, newPassword }, options);
  }

  async deleteAccount(password: string, options?: CallOptions): Promise<void> {
    await this.#call('deleteAccount', { requestId: this.#id(), password }, options);
    this.#token = undefined;
  }

  /** Returns the names that match a pattern with `*` and `?`, in alphabetical order. */
  async users(pattern = '*', options?: CallOptions): Promise<readonly string[]> {
    const names: string[] = [];
    for (let more = true; more;) {
      const page = await this.#call('listUsers', { pattern, after: names.at(-1) ?? '' }, options);
      names.push(...page.names);
      more = page.more && page.names.length > 0;
    }
    return names;
  }

  async rooms(options?: CallOptions): Promise<readonly ChatRoom[]> {
    return this.#roomPages('listRooms', options);
  }

  async unread(options?: CallOptions): Promise<readonly ChatRoom[]> {
    return this.#roomPages('unread', options);
  }

  /** @param options `invitation`: the token of an invitation, whose room counts instead of `room` */
  async join(room: string, { invitation = '', ...options }: JoinOptions = {}): Promise<void> {
    await this.#call('joinRoom', { requestId: this.#id(), room, invitation }, options);
  }

  /** Creates a room that only invited people can read. This account owns it. @throws GrpError CHAT_NAME_TAKEN */
  async createRoom(room: string, options?: CallOptions): Promise<void> {
    await this.#call('createRoom', { requestId: this.#id(), room }, options);
  }

  /** Returns the people in a room. @throws GrpError CHAT_ROOM_DENIED */
  async describeRoom(room: string, options?: CallOptions): Promise<ChatRoomDetails> {
    const { invitations, ...details } = await this.#call('describeRoom', { room }, options);
    return { ...details, invitations: invitations.map(invitationOf) };
  }

  /** Adds somebody to a room that this account owns. */
  async addMember(room: string, name: string, options?: CallOptions): Promise<void> {
    await this.#call('setMember', { requestId: this.#id(), room, name }, options);
  }

  /** Removes somebody from a room that this account owns, and ends the room's invitations. */
  async removeMember(room: string, name: string, options?: CallOptions): Promise<void> {
    await this.#call('setMember', { requestId: this.#id(), room, name, isRemoved: true }, options);
  }

  /** Creates an invitation to a room, and returns its token. Everybody who has the token can join until `expiresAt`. */
  async invite(room: string, expiresAt: number, options?: CallOptions): Promise<string> {
    const token = Buffer.concat([this.#id(), this.#id()]).toString('base64url');
    await this.#call('invite', { requestId: this.#id(), room, token, expiresAtMs: expiresAt }, options);
    return token;
  }

  /** Takes back an invitation. */
  async uninvite(id: string, options?: CallOptions): Promise<void> {
    await this.#call('uninvite', { requestId: this.#id(), id }, options);
  }

  /** Returns the invitation with this token. It needs no login. @throws GrpError CHAT_INVITATION_ENDED */
  async findInvitation(token: string, options?: CallOptions): Promise<ChatInvitation> {
    return invitationOf((await this.#call('findInvitation', { token }, options)).invitation);
  }

  /** Returns the newest messages that contain all words of a text, from all rooms that this account can read. */
  async search(
    text: string,
    { limit = 0, ...options }: CallOptions & { readonly limit?: number } = {},
  ): Promise<{ readonly messages: readonly ChatMessage[]; readonly more: boolean }> {
    const { messages, more } = await this.#call('search', { text, limit }, options);
    return { messages: messages.map(messageOf), more };
  }

  /** Returns the name of this account. */
  async whoAmI(options?: CallOptions): Promise<string> {
    return (await this.#call('whoAmI', {}, options)).name;
  }

  async leave(room: string, options?: CallOptions): Promise<void> {
    await this.#call('leaveRoom', { requestId: this.#id(), room }, options);
  }

  /**
   * Sends a message. Resolves when a majority of the servers has it on disk.
   * @throws GrpError CHAT_TEXT_TOO_LONG, CHAT_USER_UNKNOWN, …
   */
  async send(
    room: string,
    text: string,
    { requestId = this.#id(), ...options }: SendOptions = {},
  ): Promise<ChatMessage> {
    const { message } = await this.#call('send', { requestId, room, text }, options);
    return messageOf(message);
  }

  async deleteMessage(room: string, sequence: number, options?: CallOptions): Promise<void> {
    await this.#call('deleteMessage', { requestId: this.#id(), room, sequence: BigInt(sequence) }, options);
  }

  async markRead(room: string, sequence: number, options?: CallOptions): Promise<void> {
    await this.#call('markRead', { requestId: this.#id(), room, sequence: BigInt(sequence) }, options);
  }

  /**
   * Returns the last `limit` messages (0: all), or those from `from` on. The read is linearizable unless `local` is
   * set. With `markRead`, the messages no longer count as unread.
   */
  async history(
    room: string,
    { from = 0, limit = 0, local = false, markRead = false, ...options }: HistoryOptions = {},
  ): Promise<readonly ChatMessage[]> {
    const all: ChatMessage[] = [];
    // Without a limit, reads all messages from the first one on, page by page.
    let next = from === 0 && limit === 0 ? 1 : from;
    if (from === 0 && limit > pageMax) {
      const [newest] = await this.history(room, { limit: 1, local, ...options });
      next = Math.max(1, (newest?.sequence ?? 0) - limit + 1);
    }
    for (;;) {
      const wanted = limit === 0 ? 0 : limit - all.length;
      const request = { room, fromSequence: BigInt(next), limit: wanted, local };
      const { messages, more, read } = await this.#call('history', request, options);
      all.push(...messages.map(messageOf));
      const last = all.at(-1)?.sequence ?? 0;
      if (!more || messages.length === 0 || (limit > 0 && all.length >= limit)) {
        if (markRead && read !== undefined && last > read) await this.#markSeen(room, last);
        return all;
      }
      next = last + 1;
    }
  }

  /**
   * Returns the messages of a room after `after`, and then the new ones, each once and in order, also after failovers,
   * until `signal` aborts.
   * @throws GrpError for final errors: CHAT_NOT_LOGGED_IN, CHAT_ROOM_INVALID, …
   */
  watch(
    room: string,
    { after = 0, signal }: { readonly after?: number; readonly signal?: AbortSignal } = {},
  ): AsyncGenerator<ChatMessage, void> {
    return watchRoom({ ...this.#parts(), channels: this.#shared.channels, token: this.#token, room, after, signal });
  }

  /** Closes all connections, so that unanswered requests fail. For clients from `as`, the connections stay open. */
  close(): void {
    if (this.#isShared) return;
    this.#shared.directory.close();
    this.#shared.channels.close();
  }

  /** Marks messages as read. An error is ignored, because the messages have already been read. */
  async #markSeen(room: string, sequence: number): Promise<void> {
    await this.markRead(room, sequence, { timeoutMs: markTimeoutMs }).catch(() => {});
  }

  /** Reads all pages of rooms. Servers of commit ea23c49 answer the first request with all rooms. */
  async #roomPages(method: 'listRooms' | 'unread', options?: CallOptions): Promise<readonly ChatRoom[]> {
    const rooms: ChatRoom[] = [];
    let from = 0;
    do {
      const page = await this.#call(method, { limit: pageMax, from: BigInt(from) }, options);
      rooms.push(...page.rooms);
      from = page.next;
    } while (from > 0);
    return rooms;
  }

  #call<Name extends MethodName>(
    method: Name,
    request: Partial<RequestOf<Name>>,
    { timeoutMs = this.#shared.config.timeoutMs, signal }: CallOptions = {},
  ): Promise<ResponseOf<Name>> {
    const token = this.#token;
    // After a timeout, the next server would start a new hash. On busy servers, none would ever finish, so these calls
    // get more time.
    const factor = hashing.includes(method) ? hashingFactor : 1;
    const attemptMs = Math.min(this.#shared.config.attemptMs * factor, timeoutMs);
    const parts = this.#parts();
    const hedgeMs = parts.timings.hedgeMs * factor;
    return callServers<ResponseOf<Name>>(
      async (server, over) => {
        const question = { server, method, request, token };
        const answer = await this.#shared.channels.unary(question, { timeoutMs: attemptMs, signal: over });
        if (!isSetback(answer) || answer.outcome === 'refused') this.#shared.directory.reached(server);
        return answer;
      },
      // Each request has an id, so that the servers carry it out once.
      { ...parts, ...parts.timings, hedgeMs, timeoutMs, signal, isRepeatable: true, errorOf: errorAfter(timeoutMs) },
    );
  }

  #parts() {
    const { config, directory, clock, random } = this.#shared;
    const { hedgeMs, backoffMinMs, backoffMaxMs } = config;
    const timings: FailoverTimings = { hedgeMs, backoffMinMs, backoffMaxMs };
    return { servers: directory.servers, clock, random, timings };
  }

  /** Creates the id of a request, which stays the same when the request is sent again. */
  #id(): Uint8Array {
    const id = new Uint8Array(16);
    const view = new DataView(id.buffer);
    for (let offset = 0; offset < 16; offset += 4) view.setUint32(offset, this.#shared.random.nextU32());
    return id;
  }
}

/** What a client has in common with those from `as`. */
function sharedParts(options: ChatClientOptions) {
  const { servers, tls, credentials, clock = systemClock(), random = systemRandom() } = options;
  const config = clientConfig.resolve(options.config);
  const channels = new Channels(clock, channelCredentials(tls, credentials));
  return { config, channels, directory: new Directory({ servers, channels, clock, random }), random, clock };
}

function errorAfter(timeoutMs: number): (givenUp: GivenUp) => Error {
  return ({ reason, problem }) =>
    chatError(reason === 'no-quorum' ? 'CHAT_NO_QUORUM' : 'CHAT_UNREACHABLE', { context: { timeoutMs, problem } });
}

// oxlint-disable no-underscore-dangle -- so gRPC names the methods of its credentials
const credentialsError = defineErrors({
  CHAT_CREDENTIALS_UNKNOWN: {
    kind: 'usage',
    message: 'The credentials were not created by gRPC 1.13 or newer.',
    hint: 'Pass the certificates instead: new ChatClient({ tls: { ca }, … })',
  },
});

/** The files for connections with TLS, in PEM. */
interface ChatClientTls {
  /** Authorities to trust. Default: those that Node trusts. */
  readonly ca?: string | undefined;
  /** Certificate of the client, for servers that require one. */
  readonly cert?: string | undefined;
  /** Private key of the certificate. */
  readonly key?: string | undefined;
}

/** Credentials that `credentials` of `@grpc/grpc-js` creates. */
interface GrpcCredentials {
  _isSecure(): boolean;
}

type SecureConnector = ReturnType<ChannelCredentials['_createSecureConnector']>;

/** Creates the credentials for gRPC. Without arguments, connections have no TLS. */
function channelCredentials(tls?: ChatClientTls, given?: GrpcCredentials): ChannelCredentials {
  if (tls !== undefined) return ChannelCredentials.createSsl(bytes(tls.ca), bytes(tls.key), bytes(tls.cert));
  if (given === undefined) return ChannelCredentials.createInsecure();
  return given instanceof ChannelCredentials ? given : new CredentialsOfAnotherCopy(given);
}

function bytes(pem: string | undefined): Buffer | null {
  return pem === undefined ? null : Buffer.from(pem);
}

/**
 * gRPC accepts only objects of its own classes. A program that creates credentials itself may have another copy of
 * gRPC.
 */
class CredentialsOfAnotherCopy extends ChannelCredentials {
  readonly #given: ChannelCredentials;

  constructor(given: GrpcCredentials) {
    super();
    this.#given = given as ChannelCredentials; // checked by the next line
    if (typeof this.#given._createSecureConnector !== 'function') throw credentialsError('CHAT_CREDENTIALS_UNKNOWN');
  }

  override _isSecure(): boolean {
    return this.#given._isSecure();
  }

  override _equals(other: ChannelCredentials): boolean {
    return other instanceof CredentialsOfAnotherCopy && this.#given._equals(other.#given);
  }

  override _createSecureConnector(...args: Parameters<ChannelCredentials['_createSecureConnector']>): SecureConnector {
    return this.#given._createSecureConnector(...args);
  }
}

/**
 * Shorter than the restart of one server, so that the client also finds servers that all get new addresses one after
 * the other.
 */
const refreshMs = 10_000;
/** The same while the client is in use. A fast deployment replaces all servers within seconds. */
const busyRefreshMs = 1_000;
const attemptMs = 2_000;

interface DirectoryOptions {
  readonly servers: readonly string[];
  readonly channels: Channels;
  readonly clock: Clock;
  readonly random: Random;
}

/**
 * Keeps the list of servers up to date, because each server sends the current addresses of all. It also asks while the
 * client is idle, so that it finds the servers even if all get new addresses. Servers of older versions do not send
 * them.
 */
class Directory {
  readonly servers: FailoverServers;
  readonly #options: DirectoryOptions;
  readonly #isOver = sharedAbortController();
  #timer: ReturnType<typeof setInterval> | undefined;
  #refreshedAt = -Infinity;

  constructor(options: DirectoryOptions) {
    this.#options = options;
    this.servers = new FailoverServers(options);
  }

  /** A server has answered. It is asked for the list if the last one is old. */
  reached(server: string): void {
    if (this.#options.clock.now() - this.#refreshedAt < busyRefreshMs) return;
    void this.#ask(server);
    if (this.#timer !== undefined) return;
    this.#timer = setInterval(() => void this.#refresh(), refreshMs);
    this.#timer.unref(); // a program can end even if it has not closed its client
  }

  close(): void {
    clearInterval(this.#timer);
    this.#isOver.abort();
  }

  async #refresh(): Promise<void> {
    if (this.#options.clock.now() - this.#refreshedAt < refreshMs / 2) return;
    for (const server of this.servers.all) if (await this.#ask(server)) return;
  }

  /** False: this server could not be reached. */
  async #ask(server: string): Promise<boolean> {
    const { channels, clock } = this.#options;
    const { signal } = this.#isOver;
    if (signal.aborted) return true;
    this.#refreshedAt = clock.now();
    const question = { server, method: 'listServers', request: {}, token: undefined } as const;
    const answer = await channels.unary(question, { timeoutMs: attemptMs, signal }).catch(() => undefined);
    // Servers of older versions refuse the question.
    if (isSetback(answer)) return answer.outcome === 'refused';
    if (answer !== undefined) this.servers.learn(answer.servers);
    return true;
  }
}

interface WatchOptions {
  readonly channels: Channels;
  readonly servers: FailoverServers;
  readonly clock: Clock;
  readonly random: Random;
  readonly timings: FailoverTimings;
  readonly token: string | undefined;
  readonly room: string;
  /** Sequence of the last message that the reader has. */
  readonly after: number;
  readonly signal?: AbortSignal | undefined;
}

/** A stream on which the server has started to answer. */
interface Followed {
  readonly stream: ConverseStream;
  readonly responses: AsyncIterable<ConverseResponse>;
  readonly server: string;
  /** @throws GrpError for final errors */
  readonly judge: (cause: unknown) => Setback;
}

/**
 * Follows a room, also after failovers. Each new stream starts after the last returned message, and repeated messages
 * are skipped. So the reader gets each message once and in order.
 */
async function* watchRoom(options: WatchOptions): AsyncGenerator<ChatMessage, void> {
  const { servers, clock, random, timings, signal } = options;
  const backoff = new FailoverBackoff({ firstMs: timings.backoffMinMs, maxMs: timings.backoffMaxMs, random });
  let last = options.after;
  const isOver = (): boolean => signal?.aborted === true;
  while (!isOver()) {
    const followed = await follow(options, last).catch((cause: unknown) => {
      if (isOver()) return undefined;
      throw cause;
    });
    if (followed === undefined) return;
    const { stream, responses, server, judge } = followed;
    const stop = (): void => stream.cancel();
    signal?.addEventListener('abort', stop, { once: true });
    try {
      for await (const response of responses) {
        if (response.response.case !== 'message') continue;
        const message = messageOf(response.response.value);
        if (message.sequence <= last) continue;
        last = message.sequence;
        backoff.reset(); // it works
        yield message;
      }
    } catch (cause) {
      if (isOver()) return;
      const { outcome, leader } = judge(cause);
      if (outcome === 'refused') servers.lead(leader);
      else servers.failed(server);
    } finally {
      signal?.removeEventListener('abort', stop);
      end(stream);
    }
    await sleep(clock, backoff.next(), signal);
  }
}

/** Tries servers until one answers. */
async function follow(options: WatchOptions, last: number): Promise<Followed> {
  const { channels, token, room, timings } = options;
  const request = { case: 'follow', value: { room, afterSequence: BigInt(last) } } as const;
  const streams = new Set<ConverseStream>();
  const attempt = async (server: string, over: AbortSignal): Promise<Followed | Setback> => {
    const opened = await channels.converse(server, token);
    if ('type' in opened) return opened;
    const { stream } = opened;
    streams.add(stream);
    if (over.aborted) end(stream);
    const judge = (cause: unknown): Setback => {
      const outcome = opened.judge(cause);
      if ('type' in outcome) return outcome;
      throw outcome;
    };
    stream.write({ request });
    const iterator = (stream as AsyncIterable<ConverseResponse>)[Symbol.asyncIterator]();
    try {
      const first = await iterator.next();
      if (first.done === true) return { type: 'setback', outcome: 'refused', problem: `${server} ended the stream` };
      return { stream, server, judge, responses: beginningWith(first.value, iterator) };
    } catch (cause) {
      return judge(cause);
    }
  };
  const errorOf = ({ problem }: GivenUp): Error => new Error(problem); // cannot happen without a deadline
  try {
    const settings = { ...options, ...timings, timeoutMs: Infinity, isRepeatable: true, errorOf };
    const followed = await callServers(attempt, settings);
    streams.delete(followed.stream);
    return followed;
  } finally {
    for (const slower of streams) end(slower);
  }
}

async function* beginningWith<Value>(first: Value, rest: AsyncIterator<Value>): AsyncGenerator<Value, void> {
  yield first;
  for (;;) {
    const next = await rest.next();
    if (next.done === true) return;
    yield next.value;
  }
}

/** Cancels a stream. grpc-js then emits an error, which is ignored. */
function end(stream: ConverseStream): void {
  stream.on('error', () => {});
  stream.cancel();
}

/** A message for applications. */
export interface ChatMessage {
  readonly id: string;
  readonly room: string;
  readonly from: string;
  readonly text: string;
  /** Unix ms. */
  readonly at: number;
  readonly index: number;
  readonly sequence: number;
  readonly deleted: boolean;
}

/** A room in the list of rooms. */
export interface ChatRoom {
  readonly name: string;
  readonly lastSequence: number;
  readonly members: number;
  readonly joined: boolean;
  readonly unread: number;
  /** Whether only invited people can read it. */
  readonly invitedOnly?: boolean;
  /** How many of its messages are deleted. If this has grown, read the messages that you show again. */
  readonly deletedMessages?: number;
}

/** The people in a room. */
export interface ChatRoomDetails {
  /** The name of the room that is the same for all people, also for a conversation. */
  readonly id: string;
  readonly invitedOnly: boolean;
  /** At most 1,000. The first one owns the room if it is for invited people. */
  readonly members: readonly string[];
  readonly invitations: readonly ChatInvitation[];
}

/** A link with which people can join a room. */
export interface ChatInvitation {
  readonly id: string;
  readonly room: string;
  readonly from: string;
  /** Unix ms. */
  readonly expiresAt: number;
}

function invitationOf({ expiresAtMs: expiresAt, ...rest }: ResponseOf<'findInvitation'>['invitation']): ChatInvitation {
  return { ...rest, expiresAt };
}

function messageOf({ id, room, from, text, atMs: at, index, sequence, deleted }: Message): ChatMessage {
  return { id, room, from, text, at, index, sequence, deleted };
}
