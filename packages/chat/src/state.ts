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
import { isGranted, type Cancel, type Right } from '@grp/core';
import { decodeCommand, type AccountChange, type Change, type ChangeOf } from './log-messages.ts';
import { MessageIds } from './message-ids.ts';
import { allRooms, clockErrorMaxMs, Retention } from './retention.ts';
import { RoomIndex } from './room-index.ts';
import { SortedNames } from './sorted-names.ts';
import type { ChatView } from './view.ts';

/** The memory for an account, a room, a message or an invitation, besides its text. */
export const overheadBytes = 200;
/** From version 4 on, a deleted message or room counts with about its true size. */
const remainderBytes = 64;

/** The version of commands and snapshots with private rooms. */
export const invitedVersion = 2;
/** The newest version: it can delete rooms, forget messages and set its time back. The chat has no version 3. */
export const newestVersion = 4;
export const versions: readonly number[] = [1, invitedVersion, newestVersion];
const newestCases: ReadonlySet<Change['case']> = new Set(['deleteRoom', 'purgeRoom', 'setRetention', 'upkeep']);

/**
 * The replicated state: accounts, sessions, rooms and their messages. It depends only on the log and the limits, not on
 * clocks or random numbers. A command with the id of an earlier one changes nothing and gets the same response.
 */
export class ChatState implements ChatView {
  limits: StateConfig;
  /** By folded name. */
  readonly #accounts = new Map<string, Account>();
  readonly #accountsByIndex = new Map<number, Account>();
  readonly accountNames = new SortedNames();
  /** By hash of the token. This hash and request ids have the form of `keyOf`. */
  readonly #sessions = new Map<string, Session>();
  readonly #rooms = new Map<string, Room>();
  readonly roomIndex = new RoomIndex();
  readonly recentRooms = new RecentRooms();
  /** The ids of requests that have created a message. They stay as long as the message. */
  readonly #messageIds = new MessageIds();
  /** The outcomes of other requests by id. The oldest are removed first. */
  readonly #requests = new Map<string, Outcome>();
  /** By the hash of the token, the oldest first. */
  readonly #invitations = new Map<string, Invitation>();
  readonly #watching = new Set<StateChanges>();
  readonly #formerNames = new FormerNames((name) => this.account(name));
  /** Indexes of deleted accounts. */
  readonly #deleted = new Set<number>();
  readonly #deletedRooms = new Map<string, DeletedRoom>();
  readonly endings: Endings = { privateRooms: new Set(), accounts: new Map() };
  readonly retention = new Retention();
  /** That of the newest command, or the format level of the log. Older releases refuse the snapshots. */
  version = 1;
  deletedMessages = 0;
  nowMs = 0;
  appliedIndex = 0;
  sizeBytes = 0;

  constructor(config: Partial<StateConfig> = {}) {
    this.limits = stateConfig.resolve(config);
  }

  /** Applies one log entry. Never throws; invalid bytes give an outcome. */
  apply(index: number, bytes: Uint8Array): Outcome {
    this.appliedIndex = index;
    const command = decodeCommand(bytes);
    if (command === undefined) return failed('malformed');
    const { requestId: id, change, atMs } = command;
    if (change.case === undefined || id.length !== 16) return failed('malformed');
    if (change.case !== 'send' && newestCases.has(change.case)) this.raise(newestVersion);
    // A small step back comes from the clock of another server. After a large one, one of the two times is wrong.
    if (atMs > this.nowMs || (this.version === newestVersion && atMs < this.nowMs - clockErrorMaxMs)) {
      this.retention.noteTime(index, this.nowMs, atMs);
      this.nowMs = atMs;
    }
    const page = this.#messageIds.pageOf(id);
    if (page !== undefined) return this.#sentBefore(page, id, change);
    const earlier = this.#requests.get(id);
    if (earlier !== undefined) return earlier;
    const outcome = this.#change(index, id, change);
    // Refusals are not stored, because the same request may succeed later. For messages, `#messageIds` is enough.
    if (outcome.ok && change.case !== 'send') this.#remember(id, outcome);
    return outcome;
  }

  /** Takes the newest version that a release with this format level reads. */
  raise(level: number): void {
    const version = versions.findLast((one) => one <= level) ?? 1;
    if (version <= this.version) return;
    this.version = version;
    if (version === newestVersion) this.sizeBytes -= this.deletedMessages * (overheadBytes - remainderBytes);
  }

  get deletedAccountCount(): number {
    return this.#deleted.size;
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

  deletedAmong(members: ReadonlyMap<number, unknown>): number {
    const [fewer, others] = this.#deleted.size < members.size ? [this.#deleted, members] : [members, this.#deleted];
    let count = 0;
    for (const index of fewer.keys()) if (others.has(index)) count++;
    return count;
  }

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
    for (const index of members.keys()) if (!this.#deleted.has(index)) return index;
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

  resolveRoom(account: Account, room: string): { readonly name: string } | { readonly error: OutcomeError } {
    const wanted = parseRoom(room);
    if (wanted === undefined) return { error: 'room-invalid' };
    if (wanted.type === 'room') return { name: wanted.name };
    const other = this.account(wanted.with);
    if (other === undefined) return { error: 'user-unknown' };
    return { name: `@${Math.min(account.index, other.index)}:${Math.max(account.index, other.index)}` };
  }

  /** Calls these functions before a change, for snapshots that are still being written. */
  onChange(changes: StateChanges): Cancel {
    this.#watching.add(changes);
    return () => void this.#watching.delete(changes);
  }

  // Functions to restore a snapshot. Accounts must come before their data.

  /** Keeps the endings of the state that this one replaces, and adds its private rooms that were deleted since. */
  inherit(earlier: ChatState): void {
    for (const name of this.#deletedRooms.keys()) {
      if (earlier.room(name)?.invitedOnly ?? earlier.endings.privateRooms.has(name)) {
        this.endings.privateRooms.add(name);
      }
    }
    for (const [index, left] of earlier.endings.accounts) {
      if (this.#deleted.has(index)) this.endings.accounts.set(index, left);
    }
  }

  restoreHead(appliedIndex: number, nowMs: number, version = 1): void {
    this.appliedIndex = appliedIndex;
    this.nowMs = nowMs;
    this.version = version;
  }

  restoreAccount(account: Account): void {
    const folded = foldName(account.name);
    this.#accounts.set(folded, account);
    this.accountNames.add(folded);
    this.#accountsByIndex.set(account.index, account);
    if (isDeleted(account)) this.#deleted.add(account.index);
    this.sizeBytes += overheadBytes + account.name.length;
  }

  restoreSession(session: Session): void {
    this.#sessions.set(session.tokenHash, session);
  }

  restoreRoom(name: string, createdAtMs: number, invitedOnly = false): Room {
    const room: Room = { name, createdAtMs, invitedOnly, messages: new MessageList(name), members: new Map() };
    room.messages.forget(this.#deletedRooms.get(name)?.lastSequence ?? 0);
    this.#rooms.set(name, room);
    this.roomIndex.add(room);
    this.sizeBytes += overheadBytes + name.length;
    return room;
  }

  /** Adds an account to a room. `read` is the sequence of the last message that counts as read. */
  addMember(room: Room, account: number, read: number): void {
    this.#membersOf(room).set(account, read);
    this.roomIndex.noteMembership(room, account);
  }

  restoreDeletedRoom(room: DeletedRoom): void {
    if (!this.#deletedRooms.has(room.name)) this.sizeBytes += remainderBytes + room.name.length;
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
    this.sizeBytes += (message.deleted ? this.#deletedBytes : overheadBytes) + message.text.length;
    if (message.deleted) this.deletedMessages++;
  }

  get #deletedBytes(): number {
    return this.version === newestVersion ? remainderBytes : overheadBytes;
  }

  /** Deletes or forgets messages of a room, and frees their space. */
  #shrink({ messages }: Room, change: (messages: MessageList) => unknown): void {
    const count = (sign: 1 | -1): void => {
      const { length, forgotten, deletedCount, textBytes } = messages;
      const whole = length - forgotten - deletedCount;
      this.sizeBytes += sign * (textBytes + whole * overheadBytes + deletedCount * this.#deletedBytes);
      this.deletedMessages += sign * deletedCount;
    };
    count(-1);
    change(messages);
    count(1);
  }

  restoreRequest(id: string, outcome: Outcome): void {
    this.#requests.set(id, outcome);
  }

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
    // A missing session is no error, so that a repeated logout succeeds.
    this.#sessions.delete(keyOf(new ByteRange(change.value.tokenHash)));
    return this.#done(index);
  }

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
    if (account === undefined || account.index !== accountIndex) return failed('user-unknown');
    if (account.passwordIndex !== passwordIndex) return failed('password-changed');
    if (tokenHash.length !== 32) return failed('malformed');
    this.#dropSessions(account);
    const key = keyOf(new ByteRange(tokenHash));
    this.#sessions.set(key, { tokenHash: key, account, expiresAtMs });
    return this.#done(index);
  }

  /** Ends expired sessions, and the oldest ones above the limit, before a new one starts. */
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

  /** From version 4 on, only the limits for each account remove what has expired, because the time may be wrong. */
  #canDrop({ expiresAtMs }: Session | Invitation): boolean {
    return this.version < newestVersion && expiresAtMs <= this.nowMs;
  }

  #changePassword(index: number, account: Account, change: ChangeOf<'changePassword'>): Outcome {
    if (account.passwordIndex !== change.passwordIndex) return failed('password-changed');
    for (const changes of this.#watching) changes.account(account);
    Object.assign(account, { passwordHash: change.passwordHash, passwordIndex: index });
    if (isDeleted(account)) this.#close(account);
    const kept = keyOf(new ByteRange(change.tokenHash));
    for (const [key, session] of this.#sessions) {
      if (session.account === account && key !== kept) this.#sessions.delete(key);
    }
    return this.#done(index);
  }

  /** Removes a deleted account from its private rooms. The next member then owns each. */
  #close({ index }: Account): void {
    this.#deleted.add(index);
    const rooms = new Set<string>();
    for (const room of this.#rooms.values()) {
      if (room.invitedOnly && this.#removeMember(room, index)) rooms.add(room.name);
    }
    if (rooms.size === 0) return;

    const invitations = [...this.#invitations.values()].flatMap(({ room, hash }) => (rooms.has(room) ? hash : []));
    this.endings.accounts.set(index, { rooms: [...rooms], invitations });
  }

  /**
   * Removes an account with its sessions and memberships; its messages stay. Only servers before 0.1.0 propose
   * this. Others keep the account with `deletedHash`, so that its name stays reserved.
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
    const sequence = messages.length + 1;
    const atMs = this.nowMs;
    this.#addMessage(room, { sequence, index, id, from: utf8(account.name), text, atMs, deleted: false });
    this.retention.noteMessage(index, atMs);
    // The sender joins the room. If it had read all earlier messages, its own message also counts as read.
    const read = members.get(account.index) ?? sequence - 1;
    this.#membersOf(room).set(account.index, read === sequence - 1 ? sequence : read);
    return { ok: true, index, atMs, sequence, room: name };
  }

  /** Finds a room by the account's name for it, or creates it. A new conversation contains both accounts. */
  #openRoom(account: Account, wanted: string): Room | { readonly error: OutcomeError } {
    // The fast way for open rooms, which get most messages. Clients cannot use the internal name of a conversation, so
    // others cannot enter it.
    const open = wanted.startsWith('@') ? undefined : this.#rooms.get(wanted);
    if (open !== undefined) return this.#allowed('write', open, account);
    const resolved = this.resolveRoom(account, wanted);
    if ('error' in resolved) return resolved;
    const known = this.#rooms.get(resolved.name);
    if (known !== undefined && !resolved.name.startsWith('@')) return this.#allowed('write', known, account);
    if (known === undefined && this.#rooms.size >= this.limits.roomsMax) return { error: 'full' };
    const room = known ?? this.restoreRoom(resolved.name, this.nowMs);
    if (wanted.startsWith('@')) {
      const other = this.account(wanted.slice(1)) as Account;
      for (const { index } of [account, other]) if (!room.members.has(index)) this.addMember(room, index, 0);
    }
    return room;
  }

  #deleteMessage(index: number, account: Account, { room: wanted, sequence }: ChangeOf<'deleteMessage'>): Outcome {
    const room = this.#knownRoom(account, wanted);
    if ('error' in room) return failed(room.error);
    const message = room.messages.record(Number(sequence));
    if (message === undefined) return failed('message-unknown');
    // The index is checked, too. Otherwise, a later account with the same name could delete messages of an earlier one.
    if (!isFrom(message, account) || message.index < account.index) {
      return failed('message-not-yours');
    }
    this.#shrink(room, (messages) => messages.delete(message.sequence));
    return this.#done(index);
  }

  #markRead(index: number, account: Account, { room: wanted, sequence }: ChangeOf<'markRead'>): Outcome {
    const room = this.#knownRoom(account, wanted);
    if ('error' in room) return failed(room.error);
    const read = room.members.get(account.index);
    if (read === undefined) return failed('room-denied');
    this.#membersOf(room).set(account.index, Math.max(read, Math.min(Number(sequence), room.messages.length)));
    return this.#done(index);
  }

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
    const room = this.#knownRoom(account, wanted);
    if ('error' in room) return failed(room.error);
    this.#removeMember(room, account.index);
    return this.#done(index);
  }

  /** Creates a room that only members can read. */
  #createRoom(index: number, account: Account, { room: wanted }: ChangeOf<'createRoom'>): Outcome {
    const asked = parseRoom(wanted);
    if (asked?.type !== 'room') return failed('room-invalid');
    if (this.#rooms.has(asked.name)) return failed('name-taken');
    if (this.#rooms.size >= this.limits.roomsMax || this.#isFull(wanted.length)) return failed('full');
    this.raise(invitedVersion);
    const room = this.restoreRoom(asked.name, this.nowMs, true);
    this.addMember(room, account.index, room.messages.length);
    return { ...this.#done(index), room: room.name };
  }

  #deleteRoom(index: number, account: Account, { room: wanted }: ChangeOf<'deleteRoom'>): Outcome {
    const room = this.#namedRoom(wanted);
    if ('error' in room) return failed(room.error);
    return this.ownerOf(room) === account.index ? this.#removeRoom(index, room) : failed('room-not-yours');
  }

  #purgeRoom(index: number, { room: wanted, ifAbandoned }: ChangeOf<'purgeRoom'>): Outcome {
    const room = this.#namedRoom(wanted);
    if ('error' in room) return failed(room.error);
    return ifAbandoned && !this.isAbandoned(room, this.nowMs) ? this.#done(index) : this.#removeRoom(index, room);
  }

  #removeRoom(index: number, room: Room): Outcome {
    const { name, messages } = room;
    this.#shrink(room, () => messages.forget(messages.length));
    this.#rooms.delete(name);
    this.roomIndex.delete(room);
    this.endings.privateRooms[room.invitedOnly ? 'add' : 'delete'](name);
    this.sizeBytes -= overheadBytes + name.length;
    this.retention.set(name, 0);
    for (const old of this.#invitations.values()) if (old.room === name) this.#dropInvitation(old);
    this.restoreDeletedRoom({ name, lastSequence: messages.length, count: (this.deletedRoom(name)?.count ?? 0) + 1 });
    return this.#done(index);
  }

  #setRetention(index: number, { room: wanted, ageMs, startMs }: ChangeOf<'setRetention'>): Outcome {
    const room = wanted === allRooms ? { name: allRooms } : this.#namedRoom(wanted);
    if ('error' in room) return failed(room.error);
    const { retention } = this;
    if (retention.ages.size === 0) retention.begin(Math.min(this.nowMs, startMs));
    retention.set(room.name, ageMs);
    return this.#done(index);
  }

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

  /** Finds a room that is no conversation. */
  #namedRoom(wanted: string): Room | { readonly error: OutcomeError } {
    const asked = parseRoom(wanted);
    if (asked?.type !== 'room') return { error: 'room-invalid' };
    return this.#rooms.get(asked.name) ?? { error: 'room-unknown' };
  }

  #setMember(index: number, account: Account, { room: wanted, name, isRemoved }: ChangeOf<'setMember'>): Outcome {
    const known = this.#knownRoom(account, wanted);
    const room = 'error' in known ? known : this.#allowed('owner', known, account);
    if ('error' in room) return failed(room.error);
    const other = this.account(name);
    if (other === undefined || isDeleted(other)) return failed('user-unknown');
    if (isRemoved) {
      this.#removeMember(room, other.index);
      // The person may know a link to the room.
      for (const old of this.#invitations.values()) if (old.room === room.name) this.#dropInvitation(old);
    } else if (!room.members.has(other.index)) this.addMember(room, other.index, 0);
    return this.#done(index);
  }

  #invite(index: number, account: Account, { room: wanted, invitation, expiresAtMs }: ChangeOf<'invite'>): Outcome {
    const opened = wanted.startsWith('@') ? { error: 'room-invalid' as const } : this.#openRoom(account, wanted);
    const room = 'error' in opened ? opened : this.#allowed(opened.invitedOnly ? 'owner' : 'write', opened, account);
    if ('error' in room) return failed(room.error);
    const hash = keyOf(new ByteRange(invitation));
    // Somebody who was invited must not use the same token for another room.
    if (invitation.length !== 32 || this.#invitations.has(hash)) return failed('malformed');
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

  /** People take back their own invitations, and owners those to their rooms. */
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

  #allowed(wanted: Right, room: Room, account: Account): Room | { readonly error: OutcomeError } {
    return isGranted(wanted, grantsIn(room, account)) ? room : { error: 'room-denied' };
  }

  #knownRoom(account: Account, wanted: string): Room | { readonly error: OutcomeError } {
    const resolved = this.resolveRoom(account, wanted);
    if ('error' in resolved) return resolved;
    return this.#rooms.get(resolved.name) ?? { error: 'message-unknown' };
  }

  /** Responds to a repeated `send`. Ids are not secret, so only the sender of the message gets its sequence. */
  #sentBefore(page: MessagePage, id: string, change: Change): Outcome {
    const message = page.find(id);
    if (change.case !== 'send' || message === undefined) return failed('malformed');
    const { index, atMs, sequence } = message;
    return this.#asAccount(change.value, (account) =>
      isFrom(message, account) ? { ok: true, index, atMs, sequence, room: page.room } : failed('malformed'),
    );
  }

  #asAccount({ tokenHash }: { readonly tokenHash: Uint8Array | string }, act: (account: Account) => Outcome): Outcome {
    const key = typeof tokenHash === 'string' ? tokenHash : keyOf(new ByteRange(tokenHash));
    const session = this.session(key, this.nowMs);
    return session === undefined ? failed('not-logged-in') : act(session.account);
  }

  /** Removes an account from a room, and returns whether it was a member. */
  #removeMember(room: Room, account: number): boolean {
    const wasMember = this.#membersOf(room).delete(account);
    if (wasMember) this.roomIndex.noteMembership(room, account);
    return wasMember;
  }

  /**
   * Returns the members of a room for a change. Who is in a private room must change only through `addMember` and
   * `#removeMember`, which keep `roomIndex` up to date.
   */
  #membersOf(room: Room): Map<number, number> {
    for (const changes of this.#watching) changes.membership(room);
    return room.members;
  }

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
  /** The password of an account changes. */
  readonly account: (account: Account) => void;
  /** The members of a room, or what they have read, change. */
  readonly membership: (room: Room) => void;
}
