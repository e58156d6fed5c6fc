// The operations of the chat, independent of any transport. The gRPC handlers (server.ts), the streams
// (conversation.ts) and the HTTP API all call `ChatOperations`.
//
// - A read waits for a read barrier, which brings this server's replica up to date, and then answers from the replica.
// - A change is validated and then proposed to the Raft log through `Proposer`. On its way, it passes the "gate"
//   (gate.ts), which checks the access rules. "The state" (../state.ts) then applies it on every server, and may still
//   refuse it. Passwords are checked and hashed here, so the log contains only hashes.
//
// Two concerns recur:
// - Clients retry a change with the same request id. If the first attempt has taken effect, the retry should succeed
//   even though its preconditions no longer hold, so several checks make an exception for `#hasTakenEffect`.
// - A room has a name in the state and a "label", which is its name for the caller. They differ for a conversation
//   between two accounts, which the state calls `@3:17` and the caller `@bob`.
//
// Other terms:
// - A "closed" account has been deleted (`isDeleted`), but stays in the state so that its name remains reserved.
// - A private room is "abandoned" if it has neither members nor unexpired invitations. `upkeep` deletes such rooms.
// - A room's "incarnation" is a string that distinguishes it from earlier and later rooms with the same name.
// - A "deleted" message has lost its text, but keeps its sequence number. A "forgotten" message is gone completely.
import { isGranted } from '@grp/core/internal';
import { randomBytes } from 'node:crypto';
import { isDeleted } from '../deleted-accounts.ts';
import { nameProblem, parseRoom } from '../names.ts';
import { chatError, outcomeCodes } from '../errors.ts';
import { ByteRange, hasSameBytes, keyOf, decodeText, utf8 } from '../fields.ts';
import { AskedSend, encodeSend } from '../hot-codec.ts';
import type { Command } from '../log-messages.ts';
import type { ResponseOf } from '../messages.ts';
import {
  grantsIn,
  hex,
  MessageList,
  storedMessage,
  type Account,
  type Invitation,
  type MessageRecord,
  type Room,
  type Session,
  type StoredMessage,
} from '../model.ts';
import type { PasswordHasher } from '../ports.ts';
import { allRooms, clockErrorMaxMs } from '../retention.ts';
import type { ChatView } from '../view.ts';
import { incarnationOf, isHonoured, roomNameOf } from './access.ts';
import { closeAccount, closeByName, resetPassword } from './closing.ts';
import { invite } from './invitations.ts';
import { formerConversation, isFormer, labelOf, otherSide } from './labels.ts';
import { matchingAccounts, roomsOf } from './lists.ts';
import {
  checkRequestId,
  hashOf,
  invalid,
  newToken,
  Proposer,
  requireToken,
  type Caller,
  type ProposerOptions,
  type Success,
} from './proposer.ts';
import { readableRooms, searchLimit, searchRooms } from './search.ts';
import { unreadCounter, type CountUnread } from './unread.ts';

export { hashOf, type Caller };

export interface OperationsOptions extends ProposerOptions {
  readonly hasher: PasswordHasher;
}

/** A room as one account sees it. */
export interface RoomFacts {
  /** The caller's name for the room. */
  readonly label: string;
  readonly lastSequence: number;
  readonly members: number;
  readonly joined: boolean;
  readonly unread: number;
  /** Whether only invited people can read it. */
  readonly invitedOnly?: boolean;
  /** How many of its messages are gone, either because they were deleted or because they were discarded. */
  readonly deletedMessages?: number;
  /** The messages up to this sequence number have been discarded, for example because of a retention period. */
  readonly forgotten?: number;
  /** How many sequence numbers between `forgotten` and `lastSequence` a restore or a recovery has skipped. */
  readonly skipped?: number;
}

/** A message, with the caller's name for its room. */
export interface LabelledMessage {
  readonly room: string;
  readonly message: StoredMessage;
}

/** Selects the messages that `history` returns. */
export interface HistoryOptions {
  readonly room: string;
  /** The sequence number of the first message, or 0 for the newest messages. */
  readonly fromSequence: number;
  /** If `fromSequence` is 0, the page begins with the oldest of this many newest messages (default: a full page). */
  readonly newest?: number;
  readonly limit: number;
  /** If true, skips the read barrier, so the result may be stale. */
  readonly local: boolean;
}

/** Some messages of a room. */
export interface HistoryPage {
  readonly messages: readonly LabelledMessage[];
  readonly more: boolean;
  /** The last message that the caller has marked as read; undefined if the caller is not in the room. */
  readonly read?: number;
}

/** Selects the rooms that `roomPage` returns. */
export interface RoomPageOptions {
  /** Position of the first room: 0, or `next` of the previous page. */
  readonly from: number;
  /** The maximum number of rooms, or 0 for no limit. */
  readonly limit: number;
  /** If true, lists only the rooms with messages that the caller has not read. */
  readonly unread: boolean;
}

/** A page of the rooms that an account can see. */
export interface RoomPage {
  readonly rooms: readonly RoomFacts[];
  /** The position of the next page, or 0 if this is the last one. */
  readonly next: number;
}

interface UserPageOptions {
  readonly pattern: string;
  /** The page starts after this name. */
  readonly after: string;
  readonly limit: number;
  /** If set, lists only the accounts that were registered by this time, including closed ones. */
  readonly registeredByMs?: number | undefined;
}

type Case = 'deleteMessage' | 'markRead' | 'leave' | 'deleteRoom' | 'createRoom' | 'setMember' | 'uninvite';
type Changes = Extract<Command['change'], { readonly case: Case }>;
/** A command for `change`, without the `tokenHash`, which that method fills in. */
type Change = Changes extends infer One
  ? One extends Changes
    ? { readonly case: One['case']; readonly value: Omit<One['value'], 'tokenHash'> }
    : never
  : never;

/** The maximum number of messages, accounts or members in one response. */
const listLimit = 1_000;
/** The maximum number of concurrent searches. It is low because each one reads thousands of messages. */
const searchesMax = 4;
/** The estimated size of a message in a response, excluding its text and the name of its room. */
const messageOverheadBytes = 128;
const noMessages = new MessageList('');

/** Validates and executes the requests of clients and operators. */
export class ChatOperations {
  readonly #options: OperationsOptions;
  readonly #proposer: Proposer;
  /** Caches the hash of each caller's token, because a stream uses the same `Caller` for all its messages. */
  readonly #tokens = new WeakMap<Caller, string>();
  /** The number of searches in progress. */
  #searches = 0;

  constructor(options: OperationsOptions) {
    this.#options = options;
    this.#proposer = new Proposer(options);
  }

  /**
   * Creates an account.
   * @param invitation the token of an invitation, which is checked after the slow step of hashing the password
   */
  async register(
    requestId: Uint8Array,
    name: string,
    password: string,
    caller: Caller,
    invitation?: string,
  ): Promise<void> {
    const problem = nameProblem(name);
    if (problem !== undefined) throw chatError('CHAT_NAME_INVALID', { context: { problem } });
    if (this.#options.view().isReserved(name)) throw chatError('CHAT_NAME_TAKEN');
    this.#checkPassword(password);
    const passwordHash = await this.#options.hasher.hash(normalised(password));
    if (invitation !== undefined) await this.admitGuest(requestId, invitation, caller);
    await this.#proposer.propose(requestId, { case: 'register', value: { name, passwordHash } }, caller);
  }

  /**
   * Checks the invitation that comes with a registration. A retry of a successful registration always passes.
   * @throws GrpError CHAT_INVITATION_ENDED
   */
  async admitGuest(requestId: Uint8Array, invitation: string, caller: Caller): Promise<void> {
    await this.findInvitation(invitation, caller).catch((cause: unknown) => {
      if (!this.#hasTakenEffect(requestId)) throw cause;
    });
  }

  /** Opens a session. An unknown name and a wrong password cause the same error, and take equally long. */
  async login(
    name: string,
    password: string,
    caller: Caller,
  ): Promise<{ readonly token: string; readonly expiresAtMs: number }> {
    const { log, view, hasher, config } = this.#options;
    await log.readBarrier(caller); // the account may just have been registered through another server
    const known = view().account(name);
    // Copy the account, because the state updates it in place. If the password changes while it is being checked, the
    // login then carries the old `passwordIndex` (the log index at which the password was set), and the state
    // refuses it.
    const account = known === undefined || isDeleted(known) ? undefined : { ...known };
    const truncated = password.slice(0, config.passwordBytesMax + 1);
    const isRight = await isRightPassword(hasher, truncated, account?.passwordHash);
    if (!isRight || account === undefined) throw chatError('CHAT_LOGIN_REFUSED');
    const token = newToken();
    return { token, expiresAtMs: await this.#proposer.openSession(account, config.sessionMs, { ...caller, token }) };
  }

  /** Sets a new password without asking for the old one, and ends all sessions of the account. For operators only. */
  async resetPassword(name: string, password: string, signal: AbortSignal): Promise<void> {
    this.#checkPassword(password);
    const passwordHash = await this.#options.hasher.hash(normalised(password));
    await resetPassword(this.#proposer, name, passwordHash, { token: undefined, signal });
  }

  /** Closes an account without asking for its password, and ends its sessions and invitations. For operators only. */
  async closeAccount(name: string, signal: AbortSignal): Promise<void> {
    await closeByName(this.#proposer, name, { token: undefined, signal });
  }

  /** Deletes a room, whoever owns it. For operators only. */
  async purgeRoom(room: string, signal: AbortSignal): Promise<void> {
    const caller = { token: undefined, signal };
    await this.#options.log.readBarrier(caller);
    this.#namedRoom(room); // throws if there is no such room
    await this.#proposer.propose(randomBytes(16), { case: 'purgeRoom', value: { room, ifAbandoned: false } }, caller);
  }

  /**
   * Sets how long the messages of a room, or of all rooms, are kept, and discards older ones. An `ageMs` of 0 removes
   * the limit. For operators only.
   */
  async setRetention(room: string | undefined, ageMs: number, signal: AbortSignal): Promise<void> {
    const { log, view, upkeep } = this.#options;
    const caller = { token: undefined, signal };
    await log.readBarrier(caller);
    const value = {
      room: room === undefined ? allRooms : this.#namedRoom(room).name,
      ageMs,
      // The clock by which messages age may start at this time, so use a reading that a clock jump cannot distort.
      startMs: upkeep.steadyMs(),
    };
    if (ageMs === 0 && !view().retention.ages.has(value.room)) return;
    await this.#proposer.propose(randomBytes(16), { case: 'setRetention', value }, caller);
    await upkeep.forgetOld();
  }

  /** Finds a room by name. Conversations are not accepted. @throws GrpError CHAT_ROOM_INVALID, CHAT_ROOM_UNKNOWN */
  #namedRoom(wanted: string): Room {
    const parsed = parseRoom(wanted);
    if (parsed?.type !== 'room') throw chatError('CHAT_ROOM_INVALID');
    const room = this.#options.view().room(parsed.name);
    if (room === undefined) throw chatError('CHAT_ROOM_UNKNOWN');
    return room;
  }

  logout(caller: Caller): Promise<void> {
    return this.#proposer.logout(caller);
  }

  /** Sets a new password after checking the old one, and ends the account's other sessions. */
  async changePassword(
    requestId: Uint8Array,
    passwords: { readonly old: string; readonly new: string },
    caller: Caller,
  ) {
    const { account, tokenHash } = await this.#authenticate(caller);
    // A retry must return here, because its old password no longer matches.
    if (this.#hasTakenEffect(requestId)) return;
    this.#checkPassword(passwords.new);
    const { hasher } = this.#options;
    const { passwordIndex } = account;
    if (!(await isRightPassword(hasher, passwords.old, account.passwordHash))) throw chatError('CHAT_LOGIN_REFUSED');
    const passwordHash = await hasher.hash(normalised(passwords.new));
    const value = { tokenHash, passwordHash, passwordIndex };
    await this.#proposer.propose(requestId, { case: 'changePassword', value }, caller);
  }

  /**
   * Closes the caller's account, after checking the password. This takes several log entries (see closing.ts), so a
   * retry with the same request id continues an attempt that was interrupted.
   */
  async deleteAccount(requestId: Uint8Array, password: string, caller: Caller): Promise<void> {
    await this.#options.log.readBarrier(caller);
    const session = this.#options.view().session(this.#tokenHash(caller), this.#options.nowMs());
    const isRepeated = this.#hasTakenEffect(requestId);
    // The logout is the last step, so if the session is gone, the earlier attempt has finished.
    if (isRepeated && session === undefined) return;

    // If the earlier attempt has already closed the account, no password matches any more, so skip the check.
    const isInterrupted = isRepeated && session !== undefined && isDeleted(session.account);
    const account = { ...(isInterrupted ? session : this.#session(caller)).account };
    if (!isInterrupted) {
      const isRight = await isRightPassword(this.#options.hasher, password, account.passwordHash);
      if (!isRight) throw chatError('CHAT_LOGIN_REFUSED');
      // Throw if the session ended while the password was being checked. The state would notice this too late, because
      // `closeAccount` starts by revoking invitations through other sessions.
      if (!this.#hasTakenEffect(requestId)) this.#session(caller);
    }

    await closeAccount(this.#proposer, { account, requestId }, caller);
    await this.logout(caller);
  }

  /**
   * Stores a message, and resolves with it.
   * @param incarnation identifies the room that the caller means, as `describeRoom` reports it. If it is empty, any
   * room with this name will do.
   */
  async send(
    requestId: Uint8Array,
    room: string,
    text: string,
    caller: Caller,
    incarnation = '',
  ): Promise<LabelledMessage> {
    const asked = new AskedSend(new ByteRange(requestId), utf8(room), utf8(text));
    return { room, message: storedMessage(await this.sendBytes(asked, caller, incarnation)) };
  }

  /** Like `send`, but without decoding the text. The result shares memory with the state, so use it immediately. */
  sendBytes(asked: AskedSend, caller: Caller, incarnation = ''): Promise<MessageRecord> {
    try {
      checkRequestId(asked.requestId);
      if (!/^[\d-]{0,40}$/.test(incarnation)) throw invalid('the incarnation is not one from DescribeRoom');
      this.#checkRecipient(asked);
      const tokenHash = this.#tokenHash(caller);
      const atMs = this.#options.nowMs();
      const room = roomNameOf(decodeText(asked.room) ?? '');
      const intent = { case: 'send', tokenHash, room, incarnation: incarnation || undefined } as const;
      return this.#proposer.submit(
        { command: encodeSend(asked, { atMs, tokenHash, incarnation }), intent, caller },
        (done) => sentMessage(this.#options.view(), asked, room, done),
      );
    } catch (cause) {
      return Promise.reject(cause);
    }
  }

  /** Joins a room. @param token the token of an invitation, or '' to join by name */
  async join(requestId: Uint8Array, room: string, token: string, caller: Caller): Promise<void> {
    if (token === '') await this.#freeName(room, caller);
    const value = { tokenHash: hashOf(requireToken(caller)), room, ...(token !== '' && { invitation: hashOf(token) }) };
    await this.#proposer.propose(requestId, { case: 'join', value }, caller);
  }

  /** Proposes a command in the caller's session. If that leaves a private room abandoned, then deletes the room. */
  async change(requestId: Uint8Array, change: Change, caller: Caller): Promise<void> {
    // The gate lets `uninvite` pass for a closed account, because closing needs it. So refuse such a caller here.
    if (change.case === 'uninvite') await this.#authenticate(caller);
    if (change.case === 'createRoom') await this.#freeName(change.value.room, caller);

    const leftRoom = roomLeftBy(this.#options.view(), change);
    const value = { ...change.value, tokenHash: hashOf(requireToken(caller)) };
    await this.#proposer.propose(requestId, { case: change.case, value } as Command['change'], caller);
    if (leftRoom !== undefined) await this.#options.upkeep.freeName(leftRoom);
  }

  /** Deletes a room that the caller owns. */
  async deleteRoom(requestId: Uint8Array, room: string, caller: Caller): Promise<void> {
    const { view } = this.#options;
    // The state checks the owner too, but only after the command has made the room's messages wait at the gate
    // (gate.ts). A refused request must not have that effect.
    const { account } = await this.#authenticate(caller);
    if (!this.#hasTakenEffect(requestId) && view().ownerOf(this.#namedRoom(room)) !== account.index) {
      throw chatError('CHAT_ROOM_NOT_YOURS');
    }
    await this.change(requestId, { case: 'deleteRoom', value: { room } }, caller);
  }

  /** Deletes an abandoned private room with this name, so that the caller can create a new room in its place. */
  async #freeName(room: string, caller: Caller): Promise<void> {
    const { upkeep } = this.#options;
    if (!upkeep.isAbandoned(room)) return;
    await this.#authenticate(caller);
    await upkeep.freeName(room);
  }

  /** Creates an invitation to a room. The client chooses the `token`, and the log gets only its hash. */
  async invite(
    requestId: Uint8Array,
    { room, token, expiresAtMs }: { readonly room: string; readonly token: string; readonly expiresAtMs: number },
    caller: Caller,
  ): Promise<void> {
    if (!/^[\w-]{22,128}$/.test(token)) throw invalid('the token of an invitation has 22 to 128 letters and digits');
    // A retry gets the original response, even if its session has ended since.
    await this.#authenticate(caller).catch((cause: unknown) => {
      if (!this.#hasTakenEffect(requestId)) throw cause;
    });
    const value = { tokenHash: hashOf(requireToken(caller)), room, invitation: hashOf(token), expiresAtMs };
    await invite(this.#proposer, requestId, value, caller);
  }

  /** Returns the invitation with this token. It needs no session. @throws GrpError CHAT_INVITATION_ENDED */
  async findInvitation(token: string, caller: Caller): Promise<ResponseOf<'findInvitation'>['invitation']> {
    const { log, view, nowMs } = this.#options;
    await log.readBarrier(caller);
    const invitation = view().invitation(keyOf(new ByteRange(hashOf(token))), nowMs());
    if (invitation === undefined || !isHonoured(view(), invitation)) throw chatError('CHAT_INVITATION_ENDED');
    return this.#invitationFacts(invitation);
  }

  /**
   * Returns the details of a room, with one page of its members, starting at position `from`.
   *
   * `wanted` is the caller's name for the room, or an `id` from an earlier response. The id of a conversation is its
   * name in the state. The id of another room is its name, with a suffix such as `:2` if two earlier rooms had that
   * name.
   */
  async describeRoom(wanted: string, caller: Caller, from = 0): Promise<ResponseOf<'describeRoom'>> {
    const { account } = await this.#authenticate(caller);
    const { view, nowMs } = this.#options;
    const isConversationId = otherSide({ name: wanted }, account) !== undefined;
    const name = isConversationId ? wanted : this.canonicalRoom(account, wanted.replace(/^([^@]+):\d+$/, '$1'));
    const room = view().room(name);
    const deleted = view().deletedRoom(name);

    const end = from + listLimit;
    const members = [...(room?.members.keys() ?? [])].slice(from, end).map((index) => view().accountAt(index));
    const invitations = [...view().invitations()].filter((one) => one.room === name && one.expiresAtMs > nowMs());
    return {
      id: deleted === undefined ? name : `${name}:${deleted.count}`,
      invitedOnly: room?.invitedOnly ?? false,
      members: members.flatMap((member) => (member === undefined || isDeleted(member) ? [] : member.name)),
      invitations: invitations.filter((one) => isHonoured(view(), one)).map((one) => this.#invitationFacts(one)),
      next: end < (room?.members.size ?? 0) ? end : 0,
      incarnation: room && incarnationOf(view(), name),
      createdAtMs: room?.createdAtMs ?? 0,
      // The name by which clients tell this chat from others has the form `ID+LINEAGE`. The lineage marks a history
      // that has branched off: it is empty if the chat was never restored, recovered or forked.
      isOriginalChat: this.#options.log.storeName?.().endsWith('+') === true,
    };
  }

  /** Finds the newest messages that contain all words of `text`, in all rooms that the caller can read. */
  async search(text: string, limit: number, caller: Caller): Promise<Omit<HistoryPage, 'read'>> {
    const { account } = await this.#authenticate(caller);
    const view = this.#options.view();
    const rooms = readableRooms(view, account);
    if (this.#searches >= searchesMax) throw chatError('CHAT_BUSY', { context: { retryAfterMs: 1_000 } });
    this.#searches++;
    try {
      const max = Math.min(limit || searchLimit, searchLimit);
      const { found, more } = await searchRooms(rooms, { text, max, bytesMax: this.#options.config.messageBytesMax });

      // The search has yielded to the event loop, so check again that the session is valid, that the caller can still
      // read each room, and that the messages have not been deleted.
      const reader = this.account(caller);
      const currentView = this.#options.view();
      const messages = found.flatMap(({ label, name, record }) => {
        const room = currentView.room(name);
        const isShown = room?.messages.record(record.sequence)?.deleted === false && labelOf(currentView, reader, room);
        return isShown ? { room: label, message: storedMessage(currentView.withAuthor(record)) } : [];
      });
      return { messages, more };
    } finally {
      this.#searches--;
    }
  }

  /** Returns a page of the names of the accounts that match `pattern`, in alphabetical order. */
  async users(
    { pattern, after, limit, registeredByMs }: UserPageOptions,
    caller: Caller,
  ): Promise<{ readonly names: readonly string[]; readonly more: boolean }> {
    await this.#authenticate(caller);
    const max = Math.min(limit === 0 ? listLimit : limit, listLimit);
    // A registration time far in the future comes from a wrong clock. Such an account passes any `registeredByMs`.
    const wrongClockMs = this.#options.nowMs() + clockErrorMaxMs;
    const isListed = (account: Account): boolean =>
      registeredByMs === undefined
        ? !isDeleted(account)
        : account.createdAtMs <= registeredByMs || account.createdAtMs > wrongClockMs;
    const names: string[] = [];
    for (const account of matchingAccounts(this.#options.view(), pattern, after)) {
      if (!isListed(account)) continue;
      if (names.length === max) return { names, more: true };
      names.push(account.name);
    }
    return { names, more: false };
  }

  /** Returns all rooms that the caller can read, including the caller's conversations. */
  async rooms(caller: Caller): Promise<readonly RoomFacts[]> {
    return (await this.roomPage({ from: 0, limit: 0, unread: false }, caller)).rooms;
  }

  /** Returns a page of the rooms that the caller can read, in the order of their creation. */
  async roomPage({ from, limit, unread }: RoomPageOptions, caller: Caller): Promise<RoomPage> {
    const { account } = await this.#authenticate(caller);
    const view = this.#options.view();
    const rooms: RoomFacts[] = [];
    const countUnread = unreadCounter(account);
    for (const { room, position } of roomsOf(view, account, from)) {
      const facts = this.#facts(room, account, countUnread);
      if (facts === undefined || (unread && facts.unread === 0)) continue;
      if (limit > 0 && rooms.length === limit) return { rooms, next: position };
      rooms.push(facts);
    }
    return { rooms, next: 0 };
  }

  /** Returns consecutive messages of a room. The page is cut short if it would exceed `messageBytesMax`. */
  async history(options: HistoryOptions, caller: Caller): Promise<HistoryPage> {
    const { account } = options.local ? this.#session(caller) : await this.#authenticate(caller);
    const room = this.#options.view().room(this.canonicalRoom(account, options.room));
    const { messages } = room ?? { messages: noMessages };
    const limit = Math.min(options.limit === 0 ? listLimit : options.limit, listLimit);
    const { fromSequence, newest = limit } = options;
    let sequence = fromSequence === 0 ? messages.startOfLast(newest) : messages.next(fromSequence - 1);

    const page: LabelledMessage[] = [];
    let bytes = 0;
    for (; page.length < limit; sequence = messages.next(sequence)) {
      const record = messages.record(sequence);
      if (record === undefined) break;
      bytes += messageOverheadBytes + options.room.length + record.text.length;
      if (bytes > this.#options.config.messageBytesMax && page.length > 0) break;
      page.push({ room: options.room, message: storedMessage(this.#options.view().withAuthor(record)) });
    }
    const read = room?.members.get(account.index);
    return { messages: page, more: sequence <= messages.length, ...(read !== undefined && { read }) };
  }

  async nameOf(caller: Caller): Promise<string> {
    return (await this.#authenticate(caller)).account.name;
  }

  /** Returns the caller's account, without a read barrier. @throws GrpError CHAT_NOT_LOGGED_IN */
  account(caller: Caller): Account {
    return this.#session(caller).account;
  }

  /**
   * Converts the caller's name of a room, such as `general` or `@bob`, to its name in the state.
   * @throws GrpError CHAT_ROOM_INVALID, CHAT_USER_UNKNOWN, CHAT_ROOM_DENIED
   */
  canonicalRoom(account: Account, wanted: string): string {
    const view = this.#options.view();
    const resolved = view.resolveRoom(account, wanted);
    if (!('error' in resolved)) {
      const room = view.room(resolved.name);
      if (room !== undefined && !isGranted('read', grantsIn(room, account))) throw chatError('CHAT_ROOM_DENIED');
      return resolved.name;
    }
    // The name may belong to a removed account. Its conversations can still be read.
    const former = wanted.startsWith('@') ? formerConversation(view, account, wanted) : undefined;
    if (former === undefined) throw chatError(outcomeCodes[resolved.error]);
    return former;
  }

  /**
   * Checks the caller's session. Waits for a read barrier only if the replica does not have the session, which may just
   * have been opened through another server.
   * @throws GrpError CHAT_NOT_LOGGED_IN
   */
  async admit(caller: Caller): Promise<void> {
    requireToken(caller);
    if (this.#findSession(caller) === undefined) await this.#authenticate(caller);
  }

  /** Waits until this replica is current, and checks the session there. @throws GrpError CHAT_NOT_LOGGED_IN */
  async #authenticate(caller: Caller): Promise<{ readonly account: Account; readonly tokenHash: Uint8Array }> {
    requireToken(caller); // throws if there is no token
    await this.#options.log.readBarrier(caller);
    return { account: this.#session(caller).account, tokenHash: hashOf(requireToken(caller)) };
  }

  /** Like `#findSession`, but throws CHAT_NOT_LOGGED_IN if there is none. */
  #session(caller: Caller): Session {
    const session = this.#findSession(caller);
    if (session === undefined) throw chatError('CHAT_NOT_LOGGED_IN');
    return session;
  }

  /**
   * Returns the caller's session, unless its account is closed. The state can hold such a session while the closing is
   * in progress, or if it was interrupted.
   */
  #findSession(caller: Caller): Session | undefined {
    const session = this.#options.view().session(this.#tokenHash(caller), this.#options.nowMs());
    return session === undefined || isDeleted(session.account) ? undefined : session;
  }

  /** Whether this replica has already applied a request with this id, which makes the current request a retry. */
  #hasTakenEffect(requestId: Uint8Array): boolean {
    return this.#options.view().hasTakenEffect(keyOf(new ByteRange(requestId)));
  }

  /** Summarizes a room for `roomPage`. Returns undefined if the account may not read the room. */
  #facts(room: Room, account: Account, countUnread: CountUnread): RoomFacts | undefined {
    const view = this.#options.view();
    const label = labelOf(view, account, room);
    if (label === undefined) return undefined;
    const { members, messages, invitedOnly } = room;
    const read = members.get(account.index);
    const { length: lastSequence, forgotten, forgottenSkipped, deletedCount, skipped } = messages;
    // `isFormer` detects a conversation with a removed account. It cannot be marked as read, so it would stay unread
    // for ever.
    const unread = read === undefined || isFormer(view, account, room) ? 0 : countUnread(messages, read);
    // Closed accounts are not counted as members.
    const count = members.size - view.deletedAmong(members);
    const gone = {
      deletedMessages: deletedCount + forgotten - forgottenSkipped,
      ...(forgotten > 0 && { forgotten }),
      ...(skipped > 0 && { skipped }),
    };
    return { label, lastSequence, members: count, joined: read !== undefined, unread, invitedOnly, ...gone };
  }

  #invitationFacts({ hash, room, from, expiresAtMs }: Invitation) {
    return { id: hex(hash), room, from: this.#options.view().accountAt(from)?.name ?? '', expiresAtMs };
  }

  /** Refuses a direct message to a closed account, unless it is a retry of a message that was already stored. */
  #checkRecipient({ room, requestId }: AskedSend): void {
    if (room.length === 0 || room.bytes[room.from] !== atSign) return;
    const view = this.#options.view();
    const recipient = view.account((decodeText(room) ?? '').slice(1));
    if (recipient !== undefined && isDeleted(recipient) && !view.hasTakenEffect(keyOf(requestId))) {
      throw chatError('CHAT_USER_UNKNOWN');
    }
  }

  /** Returns the hash of the caller's token, as the string by which the state looks up sessions. */
  #tokenHash(caller: Caller): string {
    const known = this.#tokens.get(caller);
    if (known !== undefined) return known;
    const hash = keyOf(new ByteRange(hashOf(requireToken(caller))));
    this.#tokens.set(caller, hash);
    return hash;
  }

  #checkPassword(password: string): void {
    const { passwordBytesMin: min, passwordBytesMax: max } = this.#options.config;
    const size = Buffer.byteLength(password);
    const context = { min, max, size: size < min ? 'short' : 'long' };
    if (size < min || size > max) throw chatError('CHAT_PASSWORD_SIZE', { context });
  }
}

/**
 * Returns the message that a successful `send` has stored.
 *
 * If the request id was used before, the state reports the earlier message instead of storing a new one. This function
 * therefore compares the room and the text, so that a message which was not stored is not acknowledged. If the earlier
 * message has been deleted, only the room can be compared.
 * @param wanted the name of the room, or undefined for a conversation
 * @throws GrpError CHAT_REQUEST_INVALID, CHAT_MESSAGE_UNKNOWN
 */
function sentMessage(view: ChatView, asked: AskedSend, wanted: string | undefined, done: Success): MessageRecord {
  const { room = '', sequence = 0 } = done;
  // An outcome without a sequence number belongs to a command other than `send`.
  if (sequence === 0) throw invalid('its request id belongs to another request');
  const message = view.room(room)?.messages.record(sequence);
  if (message === undefined) throw chatError('CHAT_MESSAGE_UNKNOWN');

  const isSameRoom = room === (wanted ?? conversationOf(view, message, asked));
  const isSameText = message.deleted || hasSameBytes(message.text, asked.text);
  if (!isSameRoom || !isSameText) throw invalid('its request id belongs to another message');
  return message;
}

/** The state's name for the conversation that the author of a message has asked for. */
function conversationOf(view: ChatView, { from }: MessageRecord, { room }: AskedSend): string | undefined {
  const author = view.account(decodeText(from) ?? '');
  const resolved = author && view.resolveRoom(author, decodeText(room) ?? '');
  return resolved !== undefined && 'name' in resolved ? resolved.name : undefined;
}

/** Returns the room that may lose a member or an invitation through this change, and so may become abandoned. */
function roomLeftBy(view: ChatView, change: Change): string | undefined {
  // Looking the invitation up at time 0 finds it even if it has expired.
  if (change.case === 'uninvite') return view.invitation(keyOf(new ByteRange(change.value.invitation)), 0)?.room;
  return change.case === 'leave' || change.case === 'setMember' ? change.value.room : undefined;
}

const atSign = 0x40;

/**
 * Normalises a password before it is hashed (RFC 8265 §4.2). Systems encode accents as a part of the letter or as a
 * separate character, and users cannot see the difference.
 */
export function normalised(password: string): string {
  return password.normalize('NFC');
}

/**
 * Whether the password matches the hash. A stored hash may be that of a password that was not normalised, so this tries
 * the password in NFC, as given, and in NFD. It does the same work for an unknown account, whose `hash` is undefined.
 */
export async function isRightPassword(
  hasher: PasswordHasher,
  password: string,
  hash: string | undefined,
): Promise<boolean> {
  for (const form of new Set([normalised(password), password, password.normalize('NFD')])) {
    if (await hasher.verify(form, hash)) return true;
  }
  return false;
}
