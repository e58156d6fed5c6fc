import type { StateConfig } from './config.ts';
import type { Account, DeletedRoom, Endings, Invitation, MessageRecord, OutcomeError, Room, Session } from './model.ts';
import type { RecentRooms } from './recent-rooms.ts';
import type { Retention } from './retention.ts';
import type { RoomIndex } from './room-index.ts';
import type { SortedNames } from './sorted-names.ts';

/** The state, for reading only. */
export interface ChatView {
  /** The index of the last applied log entry. */
  readonly appliedIndex: number;
  /** The current time of the log in Unix ms. */
  readonly nowMs: number;
  account(name: string): Account | undefined;
  accounts(): Iterable<Account>;
  /** The names of all accounts in lower case, sorted. Without it, each page of the list of accounts sorts them. */
  readonly accountNames?: Pick<SortedNames, 'after'>;
  /** Returns the account with this index. */
  accountAt(index: number): Account | undefined;
  /** Returns the session for a token's hash (in the form of `keyOf`), unless it has expired at `nowMs`. */
  session(tokenHash: string, nowMs: number): Session | undefined;
  room(name: string): Room | undefined;
  rooms(): Iterable<Room>;
  /** The rooms that each account can read. Without it, each list of rooms visits all rooms. */
  readonly roomIndex?: Pick<RoomIndex, 'readableBy'>;
  /** An index for the search. Without it, each search visits all rooms. */
  readonly recentRooms?: RecentRooms;
  /** What this server remembers of deleted rooms and closed accounts. */
  readonly endings?: Endings;
  /** Returns what stays of the deleted rooms with this name. */
  deletedRoom(name: string): DeletedRoom | undefined;
  deletedRooms(): Iterable<DeletedRoom>;
  /** The index of the account that has been in a room longest. A conversation has no owner. */
  ownerOf(room: Room): number | undefined;
  /** Whether nobody can enter a room any more: it is private, and has no member and no invitation. */
  isAbandoned(room: Room, nowMs: number): boolean;
  /** How long messages stay. */
  readonly retention: Pick<Retention, 'ages' | 'nowMs' | 'floors' | 'due'>;
  /** How many deleted messages still have their place in a room. */
  readonly deletedMessages: number;
  /** The size that counts towards `stateBytesMax`. */
  readonly sizeBytes: number;
  readonly accountCount: number;
  /** How many of the accounts are deleted. */
  readonly deletedAccountCount: number;
  readonly roomCount: number;
  /** The limits that are in force. */
  readonly limits: StateConfig;
  sessions(): Iterable<Session>;
  invitations(): Iterable<Invitation>;
  /** Returns the invitation for a token's hash, unless it has expired at `nowMs`. */
  invitation(hash: string, nowMs: number): Invitation | undefined;
  /** The version of the newest command. */
  readonly version: number;
  /** Whether the name belonged to a deleted account, so that new accounts cannot have it. */
  isReserved(name: string): boolean;
  /** The number of deleted accounts among these indexes. */
  deletedAmong(members: ReadonlyMap<number, unknown>): number;
  /** Returns the message. If its author's name may now belong to another account, the name is marked. */
  withAuthor(message: MessageRecord): MessageRecord;
  /** Whether the request with this id (in the form of `keyOf`) has taken effect. */
  hasTakenEffect(requestId: string): boolean;
  /** Converts an account's name for a room, such as `general` or `@bob`, to the room's name in the state. */
  resolveRoom(account: Account, room: string): { readonly name: string } | { readonly error: OutcomeError };
}
