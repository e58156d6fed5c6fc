import {
  callServers,
  GrpError,
  isSetback,
  pick,
  systemClock,
  systemRandom,
  type Clock,
  type FailoverTimings,
  type GivenUp,
  type OpenOptions,
  type Random,
} from '@grp/core';
import { anySignal, sharedAbortController } from '@grp/core/compat';
import {
  checkOptions,
  checkValue,
  detached,
  is,
  openChecks,
  required,
  RunningCalls,
  secret,
  Stalls,
  traced,
  waitChecks,
  type Check,
  type OptionChecks,
} from '@grp/core/edge';
import type { MethodName, RequestOf, ResponseOf } from '../messages.ts';
import { Channels } from './channels.ts';
import { Directory, withDefaultPorts } from './directory.ts';
import { localFirst, type Ways } from './local.ts';
import type { ChatVisitor, LocalChat } from '../ports.ts';
import { chatError } from '../errors.ts';
import { clientConfig, type ClientConfig } from '../config.ts';
import {
  invitationOf,
  messageOf,
  type ChatInvitation,
  type ChatMessage,
  type ChatRoom,
  type ChatRoomDetails,
} from './results.ts';
import { historyPages, pageMax, roomPages, type Call } from './pages.ts';
import { securityOf, type ChatClientTls, type GrpcCredentials } from './security.ts';
import { watchRoom } from './watch.ts';

/** The options of a client. */
export interface ChatClientOptions {
  /**
   * The servers as `host:port`, also with host names. One running server is enough, because it sends the addresses of
   * the others. A host without a port is asked at 7951 and 443.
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
  /** `local` of a server in this process. While it is ready, the client asks it without a socket. */
  readonly local?: LocalChat | undefined;
  /** Gets the retries, the failovers and the warning NO_PROGRESS, which otherwise goes to the process. */
  readonly logger?: OpenOptions['logger'];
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
  /** From `describeRoom` with `identity`. If that room is gone, the call fails with CHAT_ROOM_UNKNOWN. */
  readonly incarnation?: string | undefined;
}

/** The options of `join` and `register`. */
interface JoinOptions extends CallOptions {
  readonly invitation?: string | undefined;
}

/** The options of `history`. */
export interface HistoryOptions extends CallOptions {
  readonly from?: number;
  readonly limit?: number;
  /** Reads the server's own replica, which may be outdated. */
  readonly local?: boolean;
  readonly markRead?: boolean;
}

/** Releases have accepted a bigint and digits in a string, too. */
function wholeLike(check: Check): Check {
  const numeric = is.numeric(check);
  return is.such(check.wanted, (value) => numeric.holds(typeof value === 'bigint' ? Number(value) : value));
}

function numberOf(value: number | bigint | string): number {
  return Number(value);
}

const countCheck = wholeLike(is.whole());
const limitCheck = wholeLike(is.whole({ max: Infinity }));
const wordCheck = is.such('ASCII without spaces', (word) => typeof word === 'string' && /^[!-~]{0,256}$/.test(word));
const pemCheck = is.either(is.string, is.bytes);

const clientChecks: OptionChecks<ChatClientOptions> = {
  servers: required(is.listOf(is.string)),
  leaders: is.listOf(is.anything),
  tls: secret(is.options({ ca: secret(pemCheck), cert: secret(pemCheck), key: secret(pemCheck) })),
  credentials: secret(is.anything),
  // Servers close the connection if the headers are longer.
  token: secret(is.such('the token of a session', (token) => typeof token === 'string' && token.length <= 65_536)),
  local: is.objectWith('isReady', 'unary', 'converse', 'statusOf'),
  logger: openChecks.logger,
  clock: is.objectWith('now', 'wakeAt'),
  random: is.objectWith('nextU32'),
  config: is.anything,
};

/** The checks of the methods' arguments, by name. */
const argumentChecks = {
  name: is.string,
  room: is.string,
  text: is.string,
  pattern: is.string,
  id: is.string,
  token: secret(is.string),
  password: secret(is.string),
  oldPassword: secret(is.string),
  newPassword: secret(is.string),
  sequence: wholeLike(is.whole({ min: -Number.MAX_VALUE, max: Number.MAX_VALUE })),
  expiresAt: is.such('a time in Unix ms', (value) => value !== null && is.number({ min: 0 }).holds(Number(value))),
} as const;

/** Checks the arguments of a method, and returns its options. @param more the checks of its own options */
function checked<Options extends CallOptions>(
  method: string,
  values: { readonly [Name in keyof typeof argumentChecks]?: unknown },
  options: Options | undefined,
  more?: Readonly<Record<string, Check>>,
): Options {
  const call = `ChatClient.${method}`;
  for (const [name, value] of Object.entries(values)) {
    checkValue(call, name, value, argumentChecks[name as keyof typeof argumentChecks]);
  }
  return checkOptions(call, options, { ...waitChecks, ...more } as OptionChecks<Options>);
}

const markTimeoutMs = 2_000;
/** Calls for which a server hashes a password. On a busy server, this takes a few hundred ms. */
const hashing: readonly string[] = ['register', 'login', 'changePassword', 'deleteAccount'];
const hashingFactor = 4;
/** A search can take seconds on a busy server. This factor lengthens `attemptMs`, but not `hedgeMs`. */
const searchFactor = 4;
/** Far above each limit that a server can have, and below that of a request. */
const textBytesMax = 200_000;

/**
 * A client of a chat with several servers. It finds the leader and repeats unanswered requests. Each request has an id,
 * so it is executed only once. Refusals of the servers are thrown as a GrpError with their code.
 */
export class ChatClient {
  readonly #shared: ReturnType<typeof sharedParts>;
  #token: string | undefined;
  #visitor: ChatVisitor | undefined;
  /** Ends the watches of this client. */
  #closing = sharedAbortController();
  readonly #parent: ChatClient | undefined;

  /** @param shared another client whose servers and connections this one uses: see `as` */
  constructor(given: ChatClientOptions, shared?: ChatClient) {
    const options = checkOptions('new ChatClient', given, clientChecks);
    if (shared !== undefined) checkValue('new ChatClient', 'shared', shared, is.objectWith('as'));
    const { cert, key } = options.tls ?? {};
    if (cert && !key) checkValue('new ChatClient', 'tls.key', undefined, pemCheck);
    if (key && !cert) checkValue('new ChatClient', 'tls.cert', undefined, pemCheck);
    this.#token = options.token;
    this.#parent = shared === undefined ? undefined : (shared.#parent ?? shared);
    this.#shared = shared === undefined ? sharedParts(options) : shared.#shared;
  }

  /**
   * Returns a client for another session, or for none, with the same connections. So one process can serve many users.
   * @param visitor counts instead of this process's address at the `local` server, and at servers that trust it
   */
  as(token: string | undefined, visitor?: ChatVisitor): ChatClient {
    const client = new ChatClient({ servers: [], token }, this);
    // As a callback of `map`, this method gets an index here.
    if (visitor !== undefined && !Number.isInteger(visitor)) {
      client.#visitor = checkOptions('ChatClient.as', visitor, {
        address: required(wordCheck),
        proof: secret(wordCheck),
      });
    }
    return client;
  }

  /** The token of the session. Keep it secret like a password. */
  get token(): string | undefined {
    return this.#token;
  }

  /**
   * @param given `invitation`: the token of an invitation, for servers that create accounts only with one
   * @throws GrpError CHAT_NAME_INVALID, CHAT_NAME_TAKEN, CHAT_PASSWORD_SIZE, CHAT_INVITATION_NEEDED, CHAT_UNREACHABLE
   */
  register(name: string, password: string, given: JoinOptions = {}): Promise<void> {
    return this.#run('chat.register', given, async (call) => {
      const more = { invitation: secret(is.string) };
      const { invitation = '', ...options } = checked('register', { name, password }, given, more);
      await call('register', { requestId: this.#id(), name, password, invitation }, options);
    });
  }

  /**
   * Logs in. Resolves with the token, which this client uses from now on.
   * @throws GrpError CHAT_LOGIN_REFUSED, CHAT_UNREACHABLE
   */
  login(name: string, password: string, given?: CallOptions): Promise<string> {
    return this.#run('chat.login', given, async (call) => {
      const options = checked('login', { name, password }, given);
      const { token } = await call('login', { name, password }, options);
      this.#token = token;
      return token;
    });
  }

  logout(given?: CallOptions): Promise<void> {
    return this.#run('chat.logout', given, async (call) => {
      const options = checked('logout', {}, given);
      await call('logout', {}, options);
      this.#token = undefined;
    });
  }

  changePassword(oldPassword: string, newPassword: string, given?: CallOptions): Promise<void> {
    return this.#run('chat.changePassword', given, async (call) => {
      const options = checked('changePassword', { oldPassword, newPassword }, given);
      await call('changePassword', { requestId: this.#id(), oldPassword, newPassword }, options);
    });
  }

  deleteAccount(password: string, given?: CallOptions): Promise<void> {
    return this.#run('chat.deleteAccount', given, async (call) => {
      const options = checked('deleteAccount', { password }, given);
      await call('deleteAccount', { requestId: this.#id(), password }, options);
      this.#token = undefined;
    });
  }

  /**
   * Returns the names that match a pattern with `*` and `?`, in alphabetical order.
   * @param given `registeredByMs`: the accounts up to this Unix time, also closed ones. Servers up to 0.4.0 ignore it
   */
  users(pattern = '*', given: CallOptions & { readonly registeredByMs?: number } = {}): Promise<readonly string[]> {
    return this.#run('chat.users', given, async (call) => {
      const { registeredByMs, ...options } = checked('users', { pattern }, given, { registeredByMs: is.whole() });
      const names: string[] = [];
      for (let more = true; more;) {
        const page = await call('listUsers', { pattern, after: names.at(-1) ?? '', registeredByMs }, options);
        names.push(...page.names);
        more = page.more && page.names.length > 0;
      }
      return names;
    });
  }

  rooms(given?: CallOptions): Promise<readonly ChatRoom[]> {
    return this.#run('chat.rooms', given, async (call) => {
      const options = checked('rooms', {}, given);
      return roomPages(call, 'listRooms', options);
    });
  }

  unread(given?: CallOptions): Promise<readonly ChatRoom[]> {
    return this.#run('chat.unread', given, async (call) => {
      const options = checked('unread', {}, given);
      return roomPages(call, 'unread', options);
    });
  }

  /** @param given `invitation`: the token of an invitation, whose room counts instead of `room` */
  join(room: string, given: JoinOptions = {}): Promise<void> {
    return this.#run('chat.join', given, async (call) => {
      const { invitation = '', ...options } = checked('join', { room }, given, { invitation: secret(is.string) });
      await call('joinRoom', { requestId: this.#id(), room, invitation }, options);
    });
  }

  /**
   * Creates a private room, which only invited people can read. This account owns it. @throws GrpError CHAT_NAME_TAKEN
   */
  createRoom(room: string, given?: CallOptions): Promise<void> {
    return this.#run('chat.createRoom', given, async (call) => {
      const options = checked('createRoom', { room }, given);
      await call('createRoom', { requestId: this.#id(), room }, options);
    });
  }

  /**
   * Deletes a room with its messages. This account must own it: it has been in the room longest.
   * @throws GrpError CHAT_ROOM_UNKNOWN, CHAT_ROOM_NOT_YOURS
   */
  deleteRoom(room: string, given?: CallOptions): Promise<void> {
    return this.#run('chat.deleteRoom', given, async (call) => {
      const options = checked('deleteRoom', { room }, given);
      await call('deleteRoom', { requestId: this.#id(), room }, options);
    });
  }

  /**
   * Returns the people in a room. @param given `identity`: also returns `incarnation` and `createdAt`
   * @throws GrpError CHAT_ROOM_DENIED
   */
  describeRoom(room: string, given: CallOptions & { readonly identity?: boolean } = {}): Promise<ChatRoomDetails> {
    return this.#run('chat.describeRoom', given, async (call) => {
      const { identity, ...options } = checked('describeRoom', { room }, given, { identity: is.boolean });
      const { id, invitedOnly, members, invitations, ...more } = await call('describeRoom', { room }, options);
      const details = { id, invitedOnly, members, invitations: invitations.map(invitationOf) };
      if (identity !== true) return details;
      const { incarnation, createdAtMs: createdAt, isOriginalChat } = more;
      return { ...details, incarnation, createdAt, ...(isOriginalChat && { isOriginalChat }) };
    });
  }

  /** Returns all members of a room, in the order in which they have joined. `describeRoom` has only the first 1,000. */
  members(room: string, given?: CallOptions): Promise<readonly string[]> {
    return this.#run('chat.members', given, async (call) => {
      const options = checked('members', { room }, given);
      const names: string[] = [];
      let from = 0;
      do {
        const page = await call('describeRoom', { room, from }, options);
        names.push(...page.members);
        from = page.next;
      } while (from > 0);
      return names;
    });
  }

  /** Adds somebody to a room that this account owns. */
  addMember(room: string, name: string, given?: CallOptions): Promise<void> {
    return this.#run('chat.addMember', given, async (call) => {
      const options = checked('addMember', { room, name }, given);
      await call('setMember', { requestId: this.#id(), room, name }, options);
    });
  }

  /** Removes somebody from a room that this account owns, and ends the room's invitations. */
  removeMember(room: string, name: string, given?: CallOptions): Promise<void> {
    return this.#run('chat.removeMember', given, async (call) => {
      const options = checked('removeMember', { room, name }, given);
      await call('setMember', { requestId: this.#id(), room, name, isRemoved: true }, options);
    });
  }

  /** Creates an invitation to a room, and returns its token. Everybody who has the token can join until `expiresAt`. */
  invite(room: string, expiresAt: number, given?: CallOptions): Promise<string> {
    return this.#run('chat.invite', given, async (call) => {
      const options = checked('invite', { room, expiresAt }, given);
      const token = Buffer.concat([this.#id(), this.#id()]).toString('base64url');
      const expiresAtMs = Math.min(Math.floor(numberOf(expiresAt)), Number.MAX_SAFE_INTEGER);
      await call('invite', { requestId: this.#id(), room, token, expiresAtMs }, options);
      return token;
    });
  }

  /** Takes back an invitation. */
  uninvite(id: string, given?: CallOptions): Promise<void> {
    return this.#run('chat.uninvite', given, async (call) => {
      const options = checked('uninvite', { id }, given);
      await call('uninvite', { requestId: this.#id(), id }, options);
    });
  }

  /** Returns the invitation with this token. It needs no login. @throws GrpError CHAT_INVITATION_ENDED */
  findInvitation(token: string, given?: CallOptions): Promise<ChatInvitation> {
    return this.#run('chat.findInvitation', given, async (call) => {
      const options = checked('findInvitation', { token }, given);
      return invitationOf((await call('findInvitation', { token }, options)).invitation);
    });
  }

  /** Returns the newest messages that contain all words of a text, from all rooms that this account can read. */
  search(
    text: string,
    given: CallOptions & { readonly limit?: number } = {},
  ): Promise<{ readonly messages: readonly ChatMessage[]; readonly more: boolean }> {
    return this.#run('chat.search', given, async (call) => {
      const { limit = 0, ...options } = checked('search', { text }, given, { limit: limitCheck });
      const { messages, more } = await call('search', { text, limit: Math.min(numberOf(limit), pageMax) }, options);
      return { messages: messages.map(messageOf), more };
    });
  }

  /** Returns the current addresses of all servers, for a later client. It needs no login. */
  servers(given?: CallOptions): Promise<readonly string[]> {
    return this.#run('chat.servers', given, async (call) => {
      const options = checked('servers', {}, given);
      return (await call('listServers', {}, options)).servers;
    });
  }

  /** Returns the URL of the web page on a server's node. Servers up to 0.5.0, and pages behind a proxy, name none. */
  webPage(given?: CallOptions): Promise<string | undefined> {
    return this.#run('chat.webPage', given, async (call) => {
      const options = checked('webPage', {}, given);
      const { directory, begun } = this.#shared;
      const { servers, webPage } = await call('listServers', {}, options);
      const page = webPage ?? (await directory.webPageAmong(servers, options.signal ?? begun.late.signal));
      options.signal?.throwIfAborted();
      return page;
    });
  }

  /** Returns the name of this account. */
  whoAmI(given?: CallOptions): Promise<string> {
    return this.#run('chat.whoAmI', given, async (call) => {
      const options = checked('whoAmI', {}, given);
      return (await call('whoAmI', {}, options)).name;
    });
  }

  /** Leaves a room. A private room is deleted when it has no member and no invitation any more. */
  leave(room: string, given?: CallOptions): Promise<void> {
    return this.#run('chat.leave', given, async (call) => {
      const options = checked('leave', { room }, given);
      await call('leaveRoom', { requestId: this.#id(), room }, options);
    });
  }

  /**
   * Sends a message. Resolves when a majority of the servers has it on disk.
   * @throws GrpError CHAT_TEXT_TOO_LONG, CHAT_USER_UNKNOWN, …
   */
  send(room: string, text: string, given: SendOptions = {}): Promise<ChatMessage> {
    return this.#run('chat.send', given, async (call) => {
      const checks = { requestId: is.bytes, incarnation: wordCheck };
      const { requestId: own, incarnation, ...options } = checked('send', { room, text }, given, checks);
      checkTextBytes(text);
      const requestId = own === undefined ? this.#id() : Uint8Array.from(own);
      const { message } = await call('send', { requestId, room, text, incarnation }, options);
      return messageOf(message);
    });
  }

  deleteMessage(room: string, sequence: number, given?: CallOptions): Promise<void> {
    return this.#run('chat.deleteMessage', given, async (call) => {
      const options = checked('deleteMessage', { room, sequence }, given);
      await call('deleteMessage', { requestId: this.#id(), room, sequence: BigInt(sequence) }, options);
    });
  }

  markRead(room: string, sequence: number, given?: CallOptions): Promise<void> {
    return this.#run('chat.markRead', given, async (call) => {
      const options = checked('markRead', { room, sequence }, given);
      await call('markRead', { requestId: this.#id(), room, sequence: BigInt(sequence) }, options);
    });
  }

  /** Returns the sequence up to which this account has read a room. Undefined: it is not in the room. */
  lastRead(room: string, given?: CallOptions): Promise<number | undefined> {
    return this.#run('chat.lastRead', given, async (call) => {
      const options = checked('lastRead', { room }, given);
      return (await call('history', { room, limit: 1 }, options)).read;
    });
  }

  /**
   * Returns the last `limit` messages (0: all), or those from `from` on. The read is linearizable unless `local` is
   * set. With `markRead`, the messages no longer count as unread.
   */
  history(room: string, given: HistoryOptions = {}): Promise<readonly ChatMessage[]> {
    return this.#run('chat.history', given, async (call) => {
      const checks = { from: countCheck, limit: limitCheck, local: is.flag, markRead: is.flag };
      const {
        from: first = 0,
        limit: most = 0,
        local = false,
        markRead,
        ...options
      } = checked('history', { room }, given, checks);
      const [from, limit] = [numberOf(first), most === Infinity ? 0 : numberOf(most)];
      let start = from;
      if (from === 0 && limit === 0) start = 1;
      if (from === 0 && limit > pageMax) {
        const [newest] = await this.history(room, { limit: 1, local, ...options });
        start = Math.max(1, (newest?.sequence ?? 0) - limit + 1);
      }
      const { messages, read } = await historyPages(call, { room, start, limit, local }, options);
      const last = messages.at(-1)?.sequence ?? 0;
      if (markRead && read !== undefined && last > read) await this.#markSeen(room, last);
      return messages;
    });
  }

  /**
   * Returns the messages of a room after `after`, and then the new ones, each once and in order, also after failovers,
   * until `signal` aborts or the client is closed.
   * @throws GrpError for final errors, such as CHAT_ROOM_UNKNOWN when a private room, or that of `incarnation`, is gone
   */
  watch(
    room: string,
    given: { readonly after?: number; readonly signal?: AbortSignal; readonly incarnation?: string | undefined } = {},
  ): AsyncGenerator<ChatMessage, void> {
    checkValue('ChatClient.watch', 'room', room, is.string);
    const checks = { after: countCheck, signal: is.signal, incarnation: wordCheck };
    const { after = 0, signal, incarnation } = checkOptions('ChatClient.watch', given, checks);
    const options = {
      ...this.#parts(),
      channels: this.#shared.channels,
      token: this.#token,
      room,
      after: numberOf(after),
      incarnation,
    };
    return watchRoom(options, [signal, this.#closing.signal, this.#parent && this.#parent.#closing.signal]);
  }

  /**
   * Ends all watches. Begun calls get 3 seconds to finish, and then fail with CHAT_UNREACHABLE. After them, it closes
   * all connections. For clients from `as`, it only ends the watches.
   */
  close(): void {
    this.#closing.abort();
    this.#closing = sharedAbortController();
    if (this.#parent !== undefined) return;

    const { directory, channels, clock, begun } = this.#shared;
    directory.close();
    if (begun.calls.count === 0) return channels.close();

    // A closed client connects again for a later call, which this `close` must not end.
    this.#shared.begun = newCalls();
    const closedAt = clock.now();
    void begun.calls.finished(clock).then(() => {
      const context = { timeoutMs: Math.round(clock.now() - closedAt), problem: 'the client was closed' };
      begun.late.abort(chatError('CHAT_UNREACHABLE', { context }));
      channels.close();
    });
  }

  /** Marks messages as read. An error is ignored, because the messages have already been read. */
  async #markSeen(room: string, sequence: number): Promise<void> {
    await this.markRead(room, sequence, { timeoutMs: markTimeoutMs }).catch(() => {});
  }

  /** A public call. `work` sends its requests with the function that it gets, so that `close` can end them. */
  #run<Result>(name: string, given: unknown, work: (call: Call) => Promise<Result>): Promise<Result> {
    const { calls, late } = this.#shared.begun;
    const call: Call = (method, request, { timeoutMs, signal } = {}) =>
      this.#call(method, request, {
        timeoutMs,
        signal: signal === undefined ? late.signal : anySignal([signal, late.signal]),
      });
    return traced(name, given, () => calls.run(() => work(call)));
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
    const attemptMs = Math.min(
      this.#shared.config.attemptMs * (method === 'search' ? searchFactor : factor),
      timeoutMs,
    );
    const parts = this.#parts();
    // A second attempt would go to the same local server.
    const isLocal = this.#shared.local?.isReady() === true;
    const hedgeMs = isLocal ? attemptMs : parts.timings.hedgeMs * factor;
    const isLongWork = method === 'search' || hashing.includes(method);
    // A write has an id, and only the leader executes it.
    const canMove = !isLocal && !isLongWork && !('requestId' in request);
    const onSlow = canMove ? this.#shared.failovers.slow : undefined;
    let lackOfUpgrade: string | undefined;
    // The older calls keep the codes that they have had in a release.
    const errorOf = (givenUp: GivenUp): Error =>
      method === 'deleteRoom' && givenUp.problem === lackOfUpgrade
        ? chatError('CHAT_UPGRADE_NEEDED', { context: { problem: lackOfUpgrade } })
        : errorAfter(timeoutMs)(givenUp);
    const outcome = callServers<ResponseOf<Name>>(
      async (server, over, onProgress) => {
        const call = { server, method, request, token, visitor: this.#visitor };
        const wait = { timeoutMs: attemptMs, signal: over, onProgress, isLongWork };
        const response = await this.#shared.channels.unary(call, wait);
        if (!isSetback(response) || response.outcome === 'refused') this.#shared.directory.reached(server);
        if (isSetback(response) && response.isCause === true) lackOfUpgrade = response.problem;
        return response;
      },
      // Each request has an id, so that the servers execute it once.
      { ...parts, ...parts.timings, hedgeMs, timeoutMs, signal, isRepeatable: true, errorOf, onSlow },
    );
    return parts.warnIfStalled(outcome);
  }

  #parts() {
    const { config, directory, clock, random, warnIfStalled } = this.#shared;
    const { hedgeMs, backoffMinMs, backoffMaxMs } = config;
    const timings: FailoverTimings = { hedgeMs, backoffMinMs, backoffMaxMs };
    return { servers: directory.servers, clock, random, timings, warnIfStalled };
  }

  /** Creates the id of a request, which stays the same when the request is sent again. */
  #id(): Uint8Array {
    const id = new Uint8Array(16);
    const view = new DataView(id.buffer);
    for (let offset = 0; offset < 16; offset += 4) view.setUint32(offset, this.#shared.random.nextU32());
    return id;
  }
}

/** gRPC would refuse a very long request before the chat can say why. @throws GrpError CHAT_TEXT_TOO_LONG */
function checkTextBytes(text: string): void {
  const bytes = Buffer.byteLength(text);
  if (bytes <= textBytesMax) return;
  const { code, kind, hint } = chatError('CHAT_TEXT_TOO_LONG');
  throw new GrpError({ code, kind, hint, message: `The message has ${bytes} bytes, more than any server accepts.` });
}

/** The calls that have begun since the last `close`. `late` aborts those that take too long after the next one. */
function newCalls() {
  return { calls: new RunningCalls(), late: sharedAbortController() };
}

/** What a client has in common with those from `as`. */
function sharedParts(options: ChatClientOptions) {
  const servers = withDefaultPorts(options.servers);
  const { logger, tls, credentials, local, clock = systemClock(), random = systemRandom() } = options;
  const config = clientConfig.resolve(options.config);
  const network = new Channels(clock, securityOf(tls, credentials), { servers, logger, ownStore: local?.ownStore });
  const ways: Ways = local === undefined ? network : localFirst(local, network);
  // A request can start the timers of a connection, which outlive it.
  const channels: Ways = {
    unary: (request, wait) => detached(() => ways.unary(request, wait)),
    converse: (server, token) => detached(() => ways.converse(server, token)),
    close: () => ways.close(),
  };
  const directory = new Directory({ servers, channels, clock, random });
  // Releases up to 0.6.0 know only port 443 for a host without a port, so a proxy there is asked first.
  const bare = options.servers.filter((server) => !servers.includes(server));
  if (bare.length > 0 && local === undefined) directory.servers.worked(`${pick(random, bare)}:443`);
  const stalls = new Stalls(clock, logger, 'chat.stalled');
  const stall = () => ({
    what: 'A request to the chat',
    waitsFor: `a response from ${directory.servers.all.join(', ')}`,
  });
  const warnIfStalled = <Result>(call: Promise<Result>): Promise<Result> => stalls.during(call, stall);
  return {
    config,
    channels,
    warnIfStalled,
    local,
    directory,
    random,
    clock,
    failovers: network.failovers,
    begun: newCalls(),
  };
}

function errorAfter(timeoutMs: number): (givenUp: GivenUp) => Error {
  return ({ reason, problem }) =>
    chatError(reason === 'no-quorum' ? 'CHAT_NO_QUORUM' : 'CHAT_UNREACHABLE', { context: { timeoutMs, problem } });
}
