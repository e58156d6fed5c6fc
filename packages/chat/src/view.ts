// The read-only interface to the chat's state. Servers answer reads from it, and `ChatState` (state.ts) implements it.
// `accountNames`, `roomIndex`, `recentRooms` and `endings` are optional, because programs may implement this interface
// themselves.
import type { StateConfig } from './config.ts';
import type { Account, DeletedRoom, Endings, Invitation, MessageRecord, OutcomeError, Room, Session } from './model.ts';
import type { RecentRooms } from './recent-rooms.ts';
import type { Retention } from './retention.ts';
import type { RoomIndex } from './room-index.ts';
import type { SortedNames } from './sorted-names.ts';

/**
 * A read-only view of one server's replica of the chat.
 *
 * An account's "index" is the log index of its registration, and serves as its id. Token hashes and request ids are
 * passed as strings with one character per byte, as `Buffer.toString('latin1')` returns them.
 */
export interface ChatView {
  /** The index of the last applied log entry. */
  readonly appliedIndex: number;
  /** The time of the log in Unix ms. It comes from the timestamps of the applied commands, not from a local clock. */
  readonly nowMs: number;
  /** Returns the account with this name, ignoring case. It may be a closed (deleted) account. */
  account(name: string): Account | undefined;
  accounts(): Iterable<Account>;
  /**
   * The sorted names of all accounts, in lower case. If this is missing, they are sorted again for each page of a
   * listing.
   */
  readonly accountNames?: Pick<SortedNames, 'after'>;
  accountAt(index: number): Account | undefined;
  /** Returns the session for a token's hash, unless it has expired by `nowMs`. */
  session(tokenHash: string, nowMs: number): Session | undefined;
  /** Returns a room by its name in the state, which `resolveRoom` provides. */
  room(name: string): Room | undefined;
  rooms(): Iterable<Room>;
  /** The rooms that each account can read. If this is missing, each listing of rooms visits all rooms. */
  readonly roomIndex?: Pick<RoomIndex, 'readableBy'>;
  /** The rooms in the order of their last messages. If this is missing, each search visits all rooms. */
  readonly recentRooms?: RecentRooms;
  /** What this server has seen of deleted rooms and closed accounts. It is not replicated, so servers can differ. */
  readonly endings?: Endings;
  /** Returns how many rooms with this name were deleted and the last sequence number they used, if there were any. */
  deletedRoom(name: string): DeletedRoom | undefined;
  deletedRooms(): Iterable<DeletedRoom>;
  /**
   * Returns the index of the room's owner, who is its longest-standing member, not counting closed accounts. A
   * conversation has no owner.
   */
  ownerOf(room: Room): number | undefined;
  /**
   * Whether nobody can enter the room any more, because it is private and has no members and no unexpired invitations.
   */
  isAbandoned(room: Room, nowMs: number): boolean;
  /** The rules for how long messages are kept. A message that they remove completely is called "forgotten". */
  readonly retention: Pick<Retention, 'ages' | 'nowMs' | 'floors' | 'due'>;
  /** How many deleted messages are still stored as placeholders without text. */
  readonly deletedMessages: number;
  /** The estimated size of the state, which the limit `stateBytesMax` applies to. */
  readonly sizeBytes: number;
  /** The number of accounts, including closed ones. */
  readonly accountCount: number;
  /** The number of closed accounts. They stay in the state so that their names remain reserved. */
  readonly deletedAccountCount: number;
  readonly roomCount: number;
  /** The limits that are in force. */
  readonly limits: StateConfig;
  sessions(): Iterable<Session>;
  invitations(): Iterable<Invitation>;
  /** Returns the invitation for a token's hash, unless it has expired by `nowMs`. */
  invitation(hash: string, nowMs: number): Invitation | undefined;
  /**
   * The format version of the state and its snapshots. It rises with the format level of the log, or when a command
   * needs a newer version.
   */
  readonly version: number;
  /** New messages get sequence numbers above this one. It is 0 or missing unless the chat was restored or recovered. */
  readonly sequenceFloor?: number;
  /** Whether the name belonged to a deleted account, so that new accounts cannot have it. */
  isReserved(name: string): boolean;
  /** Returns how many keys of `members` are the indexes of closed accounts. */
  deletedAmong(members: ReadonlyMap<number, unknown>): number;
  /**
   * Returns the message as it should be shown. If the author's account was removed and somebody else has registered the
   * name since, the author appears as "NAME (deleted)".
   */
  withAuthor(message: MessageRecord): MessageRecord;
  /** Whether the request with this id has succeeded. Old ids are eventually forgotten, and then give false. */
  hasTakenEffect(requestId: string): boolean;
  /**
   * Converts a room name as `account` would write it to the room's name in the state. For example, `#general` becomes
   * `general`, and `@bob` becomes `@3:17` if the two accounts have the indexes 3 and 17. The room need not exist.
   */
  resolveRoom(account: Account, room: string): { readonly name: string } | { readonly error: OutcomeError };
}
