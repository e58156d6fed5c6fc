// The chat's replicated state: accounts, sessions, rooms, messages and invitations, and the rules by which commands
// change them. Every server has one `ChatState`, to which `ChatMachine` applies the entries of the Raft log.
//
// All servers must reach the same state and the same outcomes, even if they run different releases. So the code reads
// no clock and no random numbers: the time comes from the commands. For the same reason, the effect of an existing
// command must not change within a format version. Newer access rules are instead checked before a command is proposed
// (server/access.ts).
//
// Clients retry, so a command can be in the log twice. Each command has a request id, and a repeat of a command that
// has succeeded changes nothing and gets the first outcome, for as long as its id is remembered.
//
// Terms:
// - A room is public, private (`invitedOnly`), or a "conversation" between two accounts. A client calls a conversation
//   `@bob`, and the state calls it `@3:17`, after the two accounts' indexes.
// - A room's "owner" is its longest-standing member whose account is not closed. A conversation has no owner.
// - A private room without members or unexpired invitations is "abandoned", because nobody can enter it any more.
// - An account's "index" is the log index of its registration. A message's "sequence" is its number within its room.
// - A "deleted" message has lost its text, but keeps its place. A "forgotten" message is gone completely.
// - A "closed" account has been deleted by its user or an operator. It stays as a tombstone that reserves its name.
//   A "removed" account is gone from the state (see deleted-accounts.ts).
// - A "retention" is a maximum age of messages, after which they are forgotten.
// - Token hashes and request ids are used as map keys in the form that `keyOf` returns: one character per byte.
import { stateConfig, type StateConfig } from './config.ts';
import { FormerNames, isDeleted } from './deleted-accounts.ts';
import { foldName, isName, parseRoom } from './names.ts';
import { RecentRooms } from './recent-rooms.ts';
import { ByteRange, keyOf, decodeText, utf8 } from './fields.ts';
import {
  grantsIn,
  MessageList,
  type Account,
  type DeletedRoom,
  type Endings,
  type Invitation,
  type MessagePage,
  type MessageRecord,
  type Outcome,
  type OutcomeError,
  type Room,
  type Session,
} from './model.ts';
import type { Cancel, Right } from '@grp/core';
import { isGranted } from '@grp/core/internal';
import { decodeCommand, type AccountChange, type Change, type ChangeOf } from './log-messages.ts';
import { MessageIds } from './message-ids.ts';
import { allRooms, clockErrorMaxMs, Retention } from './retention.ts';
import { RoomIndex } from './room-index.ts';
import type { Numbered } from './skips.ts';
import { SortedNames } from './sorted-names.ts';
import type { ChatView } from './view.ts';

/** What an account, a room, a message or an invitation adds to `sizeBytes`, in addition to its name or text. */
export const overheadBytes = 200;
/**
 * What a deleted message or room adds to `sizeBytes` from version 4 on, which is close to its true size. In earlier
 * versions, a deleted message still costs `overheadBytes`.
 */
const tombstoneBytes = 64;

/** The format version of commands and snapshots that introduced private rooms and invitations. */
const invitedVersion = 2;
/**
 * The format version that every chat reaches with its first write. It adds deleting rooms, forgetting messages, and
 * moving the time of the log backwards. Version numbers match the log's format levels, so some are unused.
 */
export const usualVersion = 4;
/** The format version that adds skipped sequences. Only a restore or a recovery raises a chat to it. */
export const skipsVersion = 7;
export const versions: readonly number[] = [1, invitedVersion, usualVersion, skipsVersion];
/** The commands that were introduced with `usualVersion`. */
const usualCases: ReadonlySet<Change['case']> = new Set(['deleteRoom', 'purgeRoom', 'setRetention', 'upkeep']);

/** One server's replica of the chat. It depends only on the log and on `limits`. `ChatView` documents the queries. */
export class ChatState implements ChatView {
  limits: StateConfig;
  /** All accounts, including closed ones, by their names in lower case. */
  readonly #accounts = new Map<string, Account>();
  readonly #accountsByIndex = new Map<number, Account>();
  readonly accountNames = new SortedNames();
  /** The sessions by the hash of their token, oldest first. */
  readonly #sessions = new Map<string, Session>();
  readonly #rooms = new Map<string, Room>();
  /** Finds the rooms that an account can read. */
  readonly roomIndex = new RoomIndex();
  /** Orders the rooms by their latest message, for searches. */
  readonly recentRooms = new RecentRooms();
  /** Finds a message by the id of the request that sent it. An id is remembered until its message is forgotten. */
  readonly #messageIds = new MessageIds();
  /** The outcomes of all other successful requests, by id. Beyond `requestsMax`, the oldest are removed. */
  readonly #requests = new Map<string, Outcome>();
  /** The invitations by the hash of their token, oldest first. */
  readonly #invitations = new Map<string, Invitation>();
  /** The snapshots that are being written (see `onChange`). */
  readonly #changeListeners = new Set<StateChanges>();
  /** The names of accounts that were removed completely, by `#deleteAccount`. */
  readonly #formerNames = new FormerNames((name) => this.account(name));
  /** The indexes of the closed accounts. */
  readonly #closedAccounts = new Set<number>();
  /** A tombstone for each name under which a room was deleted. It stays even if a new room takes the name. */
  readonly #deletedRooms = new Map<string, DeletedRoom>();
  /**
   * What this server has seen of deletions: whether a name's last deleted room was private, and for each closed account,
   * the private rooms that it was in and their invitations. Snapshots omit this, so servers can differ, and no outcome
   * may depend on it.
   */
  readonly endings: Endings = { privateRooms: new Set(), publicRooms: new Set(), accounts: new Map() };
  readonly retention = new Retention();
  /**
   * The format version, which selects the rules by which entries are applied. It must start at 1, so that stored logs
   * keep their meaning. A server raises it with a command before its first write (`Upkeep.upgrade`).
   */
  version = 1;
  /** New messages get sequences above this one, in every room. It is 0 unless `skipSequences` has raised it. */
  sequenceFloor = 0;
  /** The number of messages that are deleted but not yet forgotten. */
  deletedMessages = 0;
  /** The "time of the log" in Unix ms, which `apply` takes from the commands. */
  nowMs = 0;
  appliedIndex = 0;
  /** The estimated size of the state, to which `stateBytesMax` applies. */
  sizeBytes = 0;

  constructor(config: Partial<StateConfig> = {}) {
    this.limits = stateConfig.resolve(config);
  }

  /** Applies one log entry, and returns its outcome. Never throws: an invalid entry has the outcome `malformed`. */
  apply(index: number, bytes: Uint8Array): Outcome {
    this.appliedIndex = index;
    const command = decodeCommand(bytes);
    if (command === undefined) return failed('malformed');
    const { requestId: id, change, atMs } = command;
    if (change.case === undefined || id.length !== 16) return failed('malformed');
    if (change.case !== 'send' && usualCases.has(change.case)) this.raise(usualVersion);

    // The time of the log follows the commands' timestamps. A small step back is ignored, because it only means that
    // two servers' clocks differ slightly. After a large step back, one of the two times is wrong. From version 4 on,
    // the state accepts the earlier time, so that a clock that was once far ahead does not leave the time stuck.
    const isSetBack = this.version >= usualVersion && atMs < this.nowMs - clockErrorMaxMs;
    if (atMs > this.nowMs || isSetBack) {
      this.retention.noteTime(index, this.nowMs, atMs);
      this.nowMs = atMs;
    }

    // Recognize a retry. The id of a `send` leads to the page (a buffer of messages) that holds its message.
    const page = this.#messageIds.pageOf(id);
    if (page !== undefined) return this.#answerRepeatedSend(page, id, change);
    const earlier = this.#requests.get(id);
    if (earlier !== undefined) return earlier;

    const outcome = this.#change(index, id, change);
    // Refusals are not stored, because the same request may succeed later. For messages, `#messageIds` is enough.
    if (outcome.ok && change.case !== 'send') this.#remember(id, outcome);
    return outcome;
  }

  /**
   * Raises `version` to the newest version that is at most `level`, but not beyond `usualVersion`, and never lowers it.
   * The log's "format level" says which formats all servers can read.
   */
  raise(level: number): void {
    const version = versions.findLast((one) => one <= Math.min(level, usualVersion)) ?? 1;
    if (version <= this.version) return;
    this.version = version;
    // The existing deleted messages now cost `tombstoneBytes` instead of `overheadBytes`.
    if (version === usualVersion) this.sizeBytes -= this.deletedMessages * (overheadBytes - tombstoneBytes);
  }

  /**
   * Makes all rooms continue above the sequences that lost messages may have had, because clients can still hold those.
   * That includes rooms that are created later, since a lost room may have had the same name. Call this only on a state
   * that is about to become the first snapshot of a restored or recovered group.
   * @param floorAfter returns a bound for all lost sequences, given the highest that this state knows
   */
  skipSequences(floorAfter: (highest: number) => number): void {
    let highest = this.sequenceFloor;
    for (const { messages } of this.#rooms.values()) highest = Math.max(highest, messages.length);
    for (const { lastSequence } of this.#deletedRooms.values()) highest = Math.max(highest, lastSequence);
    this.raise(usualVersion);
    this.version = skipsVersion;
    this.sequenceFloor = floorAfter(highest);
  }

  get deletedAccountCount(): number {
    return this.#closedAccounts.size;
  }

  get accountCount(): number {
    return this.#accounts.size;
  }

  get roomCount(): number {
    return this.#rooms.size;
  }

  account(name: string): Account | undefined {
    return this.#accounts.get(foldName(name));
  }

  accounts(): Iterable<Account> {
    return this.#accounts.values();
  }

  accountAt(index: number): Account | undefined {
    return this.#accountsByIndex.get(index);
  }

  isReserved(name: string): boolean {
    const account = this.account(name);
    return account === undefined ? this.#formerNames.has(name) : isDeleted(account);
  }

  /** Counts the closed accounts among a room's members, by iterating over the smaller of the two collections. */
  deletedAmong(members: ReadonlyMap<number, unknown>): number {
    const [fewer, others] =
      this.#closedAccounts.size < members.size ? [this.#closedAccounts, members] : [members, this.#closedAccounts];
    let count = 0;
    for (const index of fewer.keys()) if (others.has(index)) count++;
    return count;
  }

  /** Shows the author as "NAME (deleted)" if the account was removed and a newer account has taken its name. */
  withAuthor(message: MessageRecord): MessageRecord {
    return this.#formerNames.withAuthor(message);
  }

  hasTakenEffect(requestId: string): boolean {
    return this.#messageIds.has(requestId) || this.#requests.has(requestId);
  }

  session(tokenHash: string, nowMs: number): Session | undefined {
    const session = this.#sessions.get(tokenHash);
    return session !== undefined && session.expiresAtMs > nowMs ? session : undefined;
  }

  sessions(): Iterable<Session> {
    return this.#sessions.values();
  }

  room(name: string): Room | undefined {
    return this.#rooms.get(name);
  }

  rooms(): Iterable<Room> {
    return this.#rooms.values();
  }

  deletedRoom(name: string): DeletedRoom | undefined {
    return this.#deletedRooms.get(name);
  }

  deletedRooms(): Iterable<DeletedRoom> {
    return this.#deletedRooms.values();
  }

  ownerOf({ name, members }: Room): number | undefined {
    if (name.startsWith('@')) return undefined;
    for (const index of members.keys()) if (!this.#closedAccounts.has(index)) return index;
    return undefined;
  }

  isAbandoned({ name, invitedOnly, members }: Room, nowMs: number): boolean {
    if (!invitedOnly || members.size > 0) return false;
    return ![...this.#invitations.values()].some(({ room, expiresAtMs }) => room === name && expiresAtMs > nowMs);
  }

  invitations(): Iterable<Invitation> {
    return this.#invitations.values();
  }

  invitation(hash: string, nowMs: number): Invitation | undefined {
    const invitation = this.#invitations.get(hash);
    return invitation !== undefined && invitation.expiresAtMs > nowMs ? invitation : undefined;
  }

  requests(): Iterable<readonly [id: string, outcome: Outcome]> {
    return this.#requests;
  }

  /** Converts a client's name for a room, such as `#general` or `@bob`, to the state's name, even for a new room. */
  resolveRoom(account: Account, room: string): { readonly name: string } | { readonly error: OutcomeError } {
    const wanted = parseRoom(room);
    if (wanted === undefined) return { error: 'room-invalid' };
    if (wanted.type === 'room') return { name: wanted.name };
    const other = this.account(wanted.with);
    if (other === undefined) return { error: 'user-unknown' };
    return { name: `@${Math.min(account.index, other.index)}:${Math.max(account.index, other.index)}` };
  }

  /**
   * Registers a snapshot that is being written, so that it can save old values. Returns a function that unregisters it.
   */
  onChange(changes: StateChanges): Cancel {
    this.#changeListeners.add(changes);
    return () => void this.#changeListeners.delete(changes);
  }

  // The following methods rebuild the state from a snapshot or an archive, and some also serve the commands. They check
  // no limits or rights. Accounts must be restored before anything that refers to them.

  /**
   * Carries `endings` over from the state that this one replaces, because snapshots do not contain them. If a room was
   * private in `earlier` and has a tombstone here, it is recorded as a deleted private room as well. A name is
   * recorded as public only if the tombstone's count shows that the last deleted room is one that `earlier` knew.
   */
  inherit(earlier: ChatState): void {
    for (const { name, count } of this.#deletedRooms.values()) {
      const deletedSince = count - (earlier.deletedRoom(name)?.count ?? 0);
      const wasPublic =
        deletedSince === 0
          ? earlier.endings.publicRooms.has(name)
          : deletedSince === 1 && earlier.room(name)?.invitedOnly === false;
      if (wasPublic) this.endings.publicRooms.add(name);
      if (earlier.room(name)?.invitedOnly ?? earlier.endings.privateRooms.has(name)) {
        this.endings.privateRooms.add(name);
      }
    }
    for (const [index, ending] of earlier.endings.accounts) {
      if (this.#closedAccounts.has(index)) this.endings.accounts.set(index, ending);
    }
  }

  restoreHead(appliedIndex: number, nowMs: number, version = 1, sequenceFloor = 0): void {
    this.sequenceFloor = sequenceFloor;
    this.appliedIndex = appliedIndex;
    this.nowMs = nowMs;
    this.version = version;
  }

  restoreAccount(account: Account): void {
    const folded = foldName(account.name);
    this.#accounts.set(folded, account);
    this.accountNames.add(folded);
    this.#accountsByIndex.set(account.index, account);
    if (isDeleted(account)) this.#closedAccounts.add(account.index);
    this.sizeBytes += overheadBytes + account.name.length;
  }

  restoreSession(session: Session): void {
    this.#sessions.set(session.tokenHash, session);
  }

  restoreRoom(name: string, createdAtMs: number, invitedOnly = false): Room {
    const room: Room = { name, createdAtMs, invitedOnly, messages: new MessageList(name), members: new Map() };
    // Continue after the sequences of any deleted room of this name, so that no sequence is used twice.
    const deleted = this.#deletedRooms.get(name);
    if (deleted !== undefined) room.messages.forget(deleted.lastSequence, deleted.skipped);
    this.#rooms.set(name, room);
    this.roomIndex.add(room);
    this.sizeBytes += overheadBytes + name.length;
    return room;
  }

  /** Makes a room without messages continue after `sequence`. `skipped` of the sequences up to it had no message. */
  restoreForgotten({ messages }: Room, { sequence, skipped = 0 }: Numbered): void {
    // The room may already count the skipped sequences of a deleted room of its name.
    messages.forget(sequence, skipped - messages.forgottenSkipped);
  }

  /** Adds an account to a room, with the messages up to the sequence `read` marked as read. */
  addMember(room: Room, account: number, read: number): void {
    this.#membersForUpdate(room).set(account, read);
    this.roomIndex.noteMembership(room, account);
  }

  restoreDeletedRoom(room: DeletedRoom): void {
    if (!this.#deletedRooms.has(room.name)) this.sizeBytes += tombstoneBytes + room.name.length;
    this.#deletedRooms.set(room.name, room);
  }

  restoreInvitation(invitation: Invitation): void {
    this.#invitations.set(invitation.hash, invitation);
    this.sizeBytes += overheadBytes;
  }

  restoreMessage(room: Room, message: MessageRecord): void {
    this.#formerNames.note(message);
    this.#addMessage(room, message);
  }

  #addMessage(room: Room, message: MessageRecord): void {
    this.#messageIds.add(message.id, room.messages.append(message));
    this.recentRooms.note({ name: room.name, sequence: message.sequence, index: message.index });
    this.sizeBytes += (message.deleted ? this.#deletedMessageBytes : overheadBytes) + message.text.length;
    if (message.deleted) this.deletedMessages++;
  }

  get #deletedMessageBytes(): number {
    return this.version >= usualVersion ? tombstoneBytes : overheadBytes;
  }

  /**
   * Runs `change`, which deletes or forgets messages of a room, and updates `sizeBytes` and `deletedMessages`. It
   * subtracts the room's share of both beforehand, and adds the new share afterwards.
   */
  #shrink({ messages }: Room, change: (messages: MessageList) => unknown): void {
    const addShare = (sign: 1 | -1): void => {
      const { count, deletedCount, textBytes } = messages;
      const intact = count - deletedCount;
      this.sizeBytes += sign * (textBytes + intact * overheadBytes + deletedCount * this.#deletedMessageBytes);
      this.deletedMessages += sign * deletedCount;
    };
    addShare(-1);
    change(messages);
    addShare(1);
  }

  restoreRequest(id: string, outcome: Outcome): void {
    this.#requests.set(id, outcome);
  }

  /** Executes a command that is not a retry. `index` is its log index, and `id` is its request id. */
  #change(index: number, id: string, change: Change): Outcome {
    if (change.case === undefined) return failed('malformed');
    if (change.case === 'register') return this.#register(index, change.value);
    if (change.case === 'login') return this.#login(index, change.value);
    if (change.case === 'purgeRoom') return this.#purgeRoom(index, change.value);
    if (change.case === 'setRetention') return this.#setRetention(index, change.value);
    if (change.case === 'upkeep') return this.#upkeep(index, change.value);
    if (change.case !== 'logout') {
      return this.#asAccount(change.value, (account) => this.#changeAs(account, index, id, change));
    }
    // A missing session is not an error, so that a repeated logout succeeds.
    this.#sessions.delete(keyOf(new ByteRange(change.value.tokenHash)));
    return this.#done(index);
  }

  /** Executes a command that needs a session, on behalf of that session's account. */
  #changeAs(account: Account, index: number, id: string, change: AccountChange): Outcome {
    if (change.case === 'send') return this.#send(index, id, account, change.value);
    if (change.case === 'changePassword') return this.#changePassword(index, account, change.value);
    if (change.case === 'deleteAccount') return this.#deleteAccount(index, account);
    if (change.case === 'deleteMessage') return this.#deleteMessage(index, account, change.value);
    if (change.case === 'markRead') return this.#markRead(index, account, change.value);
    if (change.case === 'join') return this.#join(index, account, change.value);
    if (change.case === 'leave') return this.#leave(index, account, change.value);
    if (change.case === 'createRoom') return this.#createRoom(index, account, change.value);
    if (change.case === 'deleteRoom') return this.#deleteRoom(index, account, change.value);
    if (change.case === 'setMember') return this.#setMember(index, account, change.value);
    if (change.case === 'invite') return this.#invite(index, account, change.value);
    return this.#uninvite(index, account, change.value);
  }

  #register(index: number, { name, passwordHash }: ChangeOf<'register'>): Outcome {
    if (!isName(name)) return failed('name-invalid');
    if (this.account(name) !== undefined) return failed('name-taken');
    if (this.#accounts.size >= this.limits.accountsMax || this.#isFull(name.length)) return failed('full');
    this.restoreAccount({ name, passwordHash, index, passwordIndex: index, createdAtMs: this.nowMs });
    return this.#done(index);
  }

  #login(index: number, { name, tokenHash, expiresAtMs, accountIndex, passwordIndex }: ChangeOf<'login'>): Outcome {
    const account = this.account(name);
    // The server checked the password before it proposed this command. Refuse the login if the account or its password
    // has been replaced since. `passwordIndex` is the log index at which the password was set.
    if (account === undefined || account.index !== accountIndex) return failed('user-unknown');
    if (account.passwordIndex !== passwordIndex) return failed('password-changed');
    if (tokenHash.length !== 32) return failed('malformed'); // not a SHA-256 hash
    this.#dropSessions(account);
    const key = keyOf(new ByteRange(tokenHash));
    this.#sessions.set(key, { tokenHash: key, account, expiresAtMs });
    return this.#done(index);
  }

  /**
   * Makes room for a new session of the account. Removes its expired sessions if `#canDrop` allows that, and then its
   * oldest sessions if it would exceed `sessionsPerAccountMax`.
   */
  #dropSessions(account: Account): void {
    const own: string[] = [];
    for (const [key, session] of this.#sessions) {
      if (session.account !== account) continue;
      if (this.#canDrop(session)) this.#sessions.delete(key);
      else own.push(key);
    }
    const excess = own.length - this.limits.sessionsPerAccountMax + 1;
    for (const key of own.slice(0, Math.max(0, excess))) this.#sessions.delete(key);
  }

  /**
   * Whether a session or an invitation can be removed because it has expired. From version 4 on, this is always
   * false, because the time of the log may be wrong and go back later. The limits per account keep expired entries from
   * piling up.
   */
  #canDrop({ expiresAtMs }: Session | Invitation): boolean {
    return this.version < usualVersion && expiresAtMs <= this.nowMs;
  }

  /**
   * Sets the password, and ends all of the account's sessions except the caller's. This command also closes accounts,
   * by setting the special hash `deletedHash` (see deleted-accounts.ts).
   */
  #changePassword(index: number, account: Account, change: ChangeOf<'changePassword'>): Outcome {
    if (account.passwordIndex !== change.passwordIndex) return failed('password-changed');
    for (const changes of this.#changeListeners) changes.account(account);
    Object.assign(account, { passwordHash: change.passwordHash, passwordIndex: index });
    if (isDeleted(account)) this.#closeAccount(account);
    const callerKey = keyOf(new ByteRange(change.tokenHash));
    for (const [key, session] of this.#sessions) {
      if (session.account === account && key !== callerKey) this.#sessions.delete(key);
    }
    return this.#done(index);
  }

  /**
   * Marks an account as closed and removes it from its private rooms. Where it was the owner, the next member takes
   * over. All rooms that it leaves are recorded in `endings` with their invitations, so that server/closing.ts can
   * revoke the invitations and delete the rooms that are now abandoned.
   */
  #closeAccount({ index }: Account): void {
    this.#closedAccounts.add(index);
    const rooms = new Set<string>();
    for (const room of this.#rooms.values()) {
      if (room.invitedOnly && this.#removeMember(room, index)) rooms.add(room.name);
    }
    if (rooms.size === 0) return;

    const invitations = [...this.#invitations.values()].flatMap(({ room, hash }) => (rooms.has(room) ? hash : []));
    this.endings.accounts.set(index, { rooms: [...rooms], invitations });
  }

  /**
   * Removes an account with its sessions and memberships, but keeps its messages. This command occurs only in stored
   * logs. Servers close an account through `#changePassword` instead, so that its name stays reserved.
   */
  #deleteAccount(index: number, account: Account): Outcome {
    this.#accounts.delete(foldName(account.name));
    this.accountNames.delete(foldName(account.name));
    this.#accountsByIndex.delete(account.index);
    this.#formerNames.add(account.name);
    this.sizeBytes -= overheadBytes + account.name.length;
    for (const [key, session] of this.#sessions) if (session.account === account) this.#sessions.delete(key);
    for (const room of this.#rooms.values()) {
      if (room.members.has(account.index)) this.#removeMember(room, account.index);
    }
    return this.#done(index);
  }

  #send(index: number, id: string, account: Account, { room: wanted, text }: ChangeOf<'send'>): Outcome {
    if (text.length === 0) return failed('text-empty');
    if (text.length > this.limits.textBytesMax) return failed('text-too-long');
    if (this.#isFull(text.length)) return failed('full');
    const room = this.#openRoom(account, wanted);
    if ('error' in room) return failed(room.error);
    const { name, members, messages } = room;
    const last = messages.length;
    const sequence = Math.max(last, this.sequenceFloor) + 1;
    const skipped = sequence - last - 1;
    const atMs = this.nowMs;
    this.#addMessage(room, { sequence, skipped, index, id, from: utf8(account.name), text, atMs, deleted: false });
    this.retention.noteMessage(index, atMs);
    // The sender joins the room if it is not a member yet. Its own message is marked as read, unless it was already a
    // member and has earlier messages left to read.
    const read = members.get(account.index) ?? last;
    this.#membersForUpdate(room).set(account.index, read === last ? sequence : read);
    return { ok: true, index, atMs, sequence, room: name };
  }

  /**
   * Returns the room that the account calls `wanted`, if the account may write to it. A missing room is created, as a
   * public room or a conversation. Both participants become members of a conversation, even if they had left it.
   */
  #openRoom(account: Account, wanted: string): Room | { readonly error: OutcomeError } {
    // This is a fast path for existing rooms, which get most messages. It must skip names that start with `@`, or
    // anybody could enter a conversation by using its internal name, such as `@3:17`.
    const existing = wanted.startsWith('@') ? undefined : this.#rooms.get(wanted);
    if (existing !== undefined) return this.#requireRight('write', existing, account);

    const resolved = this.resolveRoom(account, wanted);
    if ('error' in resolved) return resolved;
    const known = this.#rooms.get(resolved.name);
    if (known !== undefined && !resolved.name.startsWith('@')) return this.#requireRight('write', known, account);
    if (known === undefined && this.#rooms.size >= this.limits.roomsMax) return { error: 'full' };
    const room = known ?? this.restoreRoom(resolved.name, this.nowMs);
    if (wanted.startsWith('@')) {
      const other = this.account(wanted.slice(1)) as Account;
      for (const { index } of [account, other]) if (!room.members.has(index)) this.addMember(room, index, 0);
    }
    return room;
  }

  #deleteMessage(index: number, account: Account, { room: wanted, sequence }: ChangeOf<'deleteMessage'>): Outcome {
    const room = this.#existingRoom(account, wanted);
    if ('error' in room) return failed(room.error);
    const message = room.messages.record(Number(sequence));
    if (message === undefined) return failed('message-unknown');
    // A message that is older than the account was sent by an earlier account of the same name, so it is not the
    // caller's to delete.
    if (!isFrom(message, account) || message.index < account.index) {
      return failed('message-not-yours');
    }
    this.#shrink(room, (messages) => messages.delete(message.sequence));
    return this.#done(index);
  }

  /** Advances the account's read mark, the sequence up to which it has read the room. The mark never moves back. */
  #markRead(index: number, account: Account, { room: wanted, sequence }: ChangeOf<'markRead'>): Outcome {
    const room = this.#existingRoom(account, wanted);
    if ('error' in room) return failed(room.error);
    const read = room.members.get(account.index);
    if (read === undefined) return failed('room-denied');
    this.#membersForUpdate(room).set(account.index, Math.max(read, Math.min(Number(sequence), room.messages.length)));
    return this.#done(index);
  }

  /**
   * Joins the invitation's room if the command has an invitation, and otherwise the named room. A new member starts
   * with all existing messages marked as read.
   */
  #join(index: number, account: Account, { room: wanted, invitation: hash }: ChangeOf<'join'>): Outcome {
    const invitation = hash && this.invitation(keyOf(new ByteRange(hash)), this.nowMs);
    const invited = invitation && this.#rooms.get(invitation.room);
    if (hash !== undefined && invited === undefined) return failed('invitation-ended');
    const room = invited ?? this.#openRoom(account, wanted);
    if ('error' in room) return failed(room.error);
    if (!room.members.has(account.index)) this.addMember(room, account.index, room.messages.length);
    return { ...this.#done(index), room: room.name };
  }

  #leave(index: number, account: Account, { room: wanted }: ChangeOf<'leave'>): Outcome {
    const room = this.#existingRoom(account, wanted);
    if ('error' in room) return failed(room.error);
    this.#removeMember(room, account.index);
    return this.#done(index);
  }

  /** Creates a private room. The account becomes its first member, and thus its owner. */
  #createRoom(index: number, account: Account, { room: wanted }: ChangeOf<'createRoom'>): Outcome {
    const parsed = parseRoom(wanted);
    if (parsed?.type !== 'room') return failed('room-invalid');
    if (this.#rooms.has(parsed.name)) return failed('name-taken');
    if (this.#rooms.size >= this.limits.roomsMax || this.#isFull(wanted.length)) return failed('full');
    this.raise(invitedVersion);
    const room = this.restoreRoom(parsed.name, this.nowMs, /* invitedOnly */ true);
    this.addMember(room, account.index, room.messages.length);
    return { ...this.#done(index), room: room.name };
  }

  #deleteRoom(index: number, account: Account, { room: wanted }: ChangeOf<'deleteRoom'>): Outcome {
    const room = this.#namedRoom(wanted);
    if ('error' in room) return failed(room.error);
    return this.ownerOf(room) === account.index ? this.#removeRoom(index, room) : failed('room-not-yours');
  }

  /**
   * Deletes a room on behalf of an operator or a server, so it needs no session. With `ifAbandoned`, it succeeds
   * without deleting the room if somebody can still enter it.
   */
  #purgeRoom(index: number, { room: wanted, ifAbandoned }: ChangeOf<'purgeRoom'>): Outcome {
    const room = this.#namedRoom(wanted);
    if ('error' in room) return failed(room.error);
    return ifAbandoned && !this.isAbandoned(room, this.nowMs) ? this.#done(index) : this.#removeRoom(index, room);
  }

  /** Removes a room with its messages, its retention setting and its invitations, and leaves a tombstone. */
  #removeRoom(index: number, room: Room): Outcome {
    const { name, messages } = room;
    this.#shrink(room, () => messages.forget(messages.length));
    this.#rooms.delete(name);
    this.roomIndex.delete(room);
    const { privateRooms, publicRooms } = this.endings;
    (room.invitedOnly ? privateRooms : publicRooms).add(name);
    (room.invitedOnly ? publicRooms : privateRooms).delete(name);
    this.sizeBytes -= overheadBytes + name.length;
    this.retention.set(name, /* ageMs */ 0); // 0 removes the setting
    for (const old of this.#invitations.values()) if (old.room === name) this.#dropInvitation(old);
    const { length: lastSequence, forgottenSkipped: skipped } = messages;
    const count = (this.deletedRoom(name)?.count ?? 0) + 1;
    this.restoreDeletedRoom({ name, lastSequence, count, ...(skipped > 0 && { skipped }) });
    return this.#done(index);
  }

  /** Sets how long the messages of one room or of all rooms are kept. See retention.ts. */
  #setRetention(index: number, { room: wanted, ageMs, startMs }: ChangeOf<'setRetention'>): Outcome {
    const room = wanted === allRooms ? { name: allRooms } : this.#namedRoom(wanted);
    if ('error' in room) return failed(room.error);
    const { retention } = this;
    // The clock by which messages age is not kept up to date while no retention is set, so bring it forward now.
    if (retention.ages.size === 0) retention.begin(Math.min(this.nowMs, startMs));
    retention.set(room.name, ageMs);
    return this.#done(index);
  }

  /**
   * Applies the maintenance that servers propose by themselves (server/upkeep.ts). It forgets the messages that are
   * past their retention and, with `dropsDeleted`, the deleted messages at the start of each room. `elapsedMs` is the
   * real time that has passed, and limits how far the clock by which messages age may advance.
   *
   * If `sessionsEndMs` is not 0, it also caps the expiry of all sessions at that time. This repairs sessions that were
   * created while a server's clock was ahead.
   */
  #upkeep(index: number, { elapsedMs, sessionsEndMs, dropsDeleted }: ChangeOf<'upkeep'>): Outcome {
    this.retention.advance(this.nowMs, elapsedMs);
    for (const [room, upTo] of this.retention.due(this.#rooms.values(), this.nowMs, dropsDeleted)) {
      this.#shrink(room, (messages) => messages.forget(upTo));
    }
    for (const [key, session] of sessionsEndMs > 0 ? this.#sessions : []) {
      if (session.expiresAtMs > sessionsEndMs) this.#sessions.set(key, { ...session, expiresAtMs: sessionsEndMs });
    }
    return this.#done(index);
  }

  /** Finds a public or private room. Conversations are refused. */
  #namedRoom(wanted: string): Room | { readonly error: OutcomeError } {
    const parsed = parseRoom(wanted);
    if (parsed?.type !== 'room') return { error: 'room-invalid' };
    return this.#rooms.get(parsed.name) ?? { error: 'room-unknown' };
  }

  /** Lets the owner of a private room add or remove a member. */
  #setMember(index: number, account: Account, { room: wanted, name, isRemoved }: ChangeOf<'setMember'>): Outcome {
    const known = this.#existingRoom(account, wanted);
    const room = 'error' in known ? known : this.#requireRight('owner', known, account);
    if ('error' in room) return failed(room.error);
    const other = this.account(name);
    if (other === undefined || isDeleted(other)) return failed('user-unknown');
    if (isRemoved) {
      this.#removeMember(room, other.index);
      // End all invitations to the room, because the removed person could use one to come back.
      for (const old of this.#invitations.values()) if (old.room === room.name) this.#dropInvitation(old);
    } else if (!room.members.has(other.index)) this.addMember(room, other.index, 0);
    return this.#done(index);
  }

  /**
   * Stores an invitation, and creates a public room if the room does not exist. Anybody can invite to a public room,
   * but only the owner to a private room. At `invitationsPerAccountMax`, the account's oldest invitation is dropped.
   */
  #invite(index: number, account: Account, { room: wanted, invitation, expiresAtMs }: ChangeOf<'invite'>): Outcome {
    const opened = wanted.startsWith('@') ? { error: 'room-invalid' as const } : this.#openRoom(account, wanted);
    const room =
      'error' in opened ? opened : this.#requireRight(opened.invitedOnly ? 'owner' : 'write', opened, account);
    if ('error' in room) return failed(room.error);
    const hash = keyOf(new ByteRange(invitation));
    // Refuse a hash that is in use. Otherwise, anybody who has received the token could redirect it to another room.
    if (invitation.length !== 32 || this.#invitations.has(hash)) return failed('malformed');

    // Make room for the new invitation.
    const own = [...this.#invitations.values()].filter(({ from }) => from === account.index);
    for (const old of own.slice(0, Math.max(0, own.length + 1 - this.limits.invitationsPerAccountMax))) {
      this.#dropInvitation(old);
    }
    for (const old of this.#invitations.values()) if (this.#canDrop(old)) this.#dropInvitation(old);
    if (this.#isFull(0)) return failed('full');

    this.raise(invitedVersion);
    this.restoreInvitation({ hash, room: room.name, from: account.index, expiresAtMs });
    return { ...this.#done(index), room: room.name };
  }

  /** Revokes an invitation. Its author can do this, and so can the owner if the room is private. */
  #uninvite(index: number, account: Account, { invitation: hash }: ChangeOf<'uninvite'>): Outcome {
    const invitation = this.#invitations.get(keyOf(new ByteRange(hash)));
    const room = invitation && this.#rooms.get(invitation.room);
    if (invitation === undefined || room === undefined) return failed('invitation-ended');
    if (invitation.from !== account.index && !isGranted('owner', grantsIn(room, account))) return failed('room-denied');
    this.#dropInvitation(invitation);
    return this.#done(index);
  }

  #dropInvitation({ hash }: Invitation): void {
    if (this.#invitations.delete(hash)) this.sizeBytes -= overheadBytes;
  }

  #requireRight(wanted: Right, room: Room, account: Account): Room | { readonly error: OutcomeError } {
    return isGranted(wanted, grantsIn(room, account)) ? room : { error: 'room-denied' };
  }

  /**
   * Finds an existing room or conversation, without checking the account's rights. A missing room is reported as
   * `message-unknown`, even for commands that concern no message.
   */
  #existingRoom(account: Account, wanted: string): Room | { readonly error: OutcomeError } {
    const resolved = this.resolveRoom(account, wanted);
    if ('error' in resolved) return resolved;
    return this.#rooms.get(resolved.name) ?? { error: 'message-unknown' };
  }

  /**
   * Answers a command whose id belongs to a stored message. Every reader of the room can see that id, so only a `send`
   * from the message's author gets the original outcome.
   */
  #answerRepeatedSend(page: MessagePage, id: string, change: Change): Outcome {
    const message = page.find(id);
    if (change.case !== 'send' || message === undefined) return failed('malformed');
    const { index, atMs, sequence } = message;
    return this.#asAccount(change.value, (account) =>
      isFrom(message, account) ? { ok: true, index, atMs, sequence, room: page.room } : failed('malformed'),
    );
  }

  /** Calls `act` with the account of the command's session, or fails if that session has ended. */
  #asAccount({ tokenHash }: { readonly tokenHash: Uint8Array | string }, act: (account: Account) => Outcome): Outcome {
    const key = typeof tokenHash === 'string' ? tokenHash : keyOf(new ByteRange(tokenHash));
    const session = this.session(key, this.nowMs);
    return session === undefined ? failed('not-logged-in') : act(session.account);
  }

  /** Removes an account from a room, and returns whether it was a member. */
  #removeMember(room: Room, account: number): boolean {
    const wasMember = this.#membersForUpdate(room).delete(account);
    if (wasMember) this.roomIndex.noteMembership(room, account);
    return wasMember;
  }

  /**
   * Returns the members of a room so that the caller can modify them, after letting unfinished snapshots copy them. To
   * change who is in a private room, use `addMember` and `#removeMember`, which keep `roomIndex` up to date.
   */
  #membersForUpdate(room: Room): Map<number, number> {
    for (const changes of this.#changeListeners) changes.membership(room);
    return room.members;
  }

  /** Whether one more item, with a name or text of this size, would exceed `stateBytesMax`. */
  #isFull(moreBytes: number): boolean {
    return this.sizeBytes + moreBytes + overheadBytes > this.limits.stateBytesMax;
  }

  #done(index: number) {
    return { ok: true, index, atMs: this.nowMs } as const;
  }

  #remember(id: string, outcome: Outcome): void {
    this.#requests.set(id, outcome);
    while (this.#requests.size > this.limits.requestsMax) {
      this.#requests.delete(this.#requests.keys().next().value as string);
    }
  }
}

function isFrom({ from }: MessageRecord, { name }: Account): boolean {
  return foldName(decodeText(from) ?? '') === foldName(name);
}

function failed(error: OutcomeError): Outcome {
  return { ok: false, error };
}

/** Functions that are called before a change, because an unfinished snapshot may still need the old value. */
export interface StateChanges {
  /** Called before the password of an account changes. */
  readonly account: (account: Account) => void;
  /** Called before a change to the members of a room or to their read marks. */
  readonly membership: (room: Room) => void;
}
