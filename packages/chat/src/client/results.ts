// The types that `ChatClient` returns to programs, and the conversions from the protocol's messages.
import type { Message, ResponseOf } from '../messages.ts';

/** A message in a room or conversation. */
export interface ChatMessage {
  /** The id of the request that sent the message, as 32 hexadecimal digits. */
  readonly id: string;
  readonly room: string;
  readonly from: string;
  readonly text: string;
  /** When the message was sent, in Unix ms. */
  readonly at: number;
  /** The message's index in the replicated log, which orders the messages of all rooms. */
  readonly index: number;
  /** The message's number within its room. It is 1 more than that of the message before it, plus `skipped`. */
  readonly sequence: number;
  /**
   * How many numbers directly before `sequence` belong to no message. It is set only on a room's first message after a
   * restore or a recovery, which skips all numbers that lost messages may have had.
   */
  readonly skipped?: number;
  /** Whether the author has deleted the message. Its text is then empty. */
  readonly deleted: boolean;
}

/** A room in the list of rooms. */
export interface ChatRoom {
  readonly name: string;
  readonly lastSequence: number;
  readonly members: number;
  /** Whether this account is a member. */
  readonly joined: boolean;
  readonly unread: number;
  /** Whether it is a private room, which only invited people can read. */
  readonly invitedOnly?: boolean;
  /**
   * How many of the room's messages have been deleted or forgotten. If this number has grown, reload the messages that
   * you are showing.
   */
  readonly deletedMessages?: number;
  /**
   * The messages up to this sequence number are "forgotten": they were removed completely, for example because of their
   * age.
   */
  readonly forgotten?: number | undefined;
  /**
   * How many numbers between `forgotten` and `lastSequence` a restore or a recovery has skipped. The room has
   * `lastSequence - forgotten - skipped` messages.
   */
  readonly skipped?: number | undefined;
}

/** The members and invitations of a room, as `describeRoom` returns them. */
export interface ChatRoomDetails {
  /** An identifier of the room that is the same for all accounts, unlike a conversation's name such as `@bob`. */
  readonly id: string;
  readonly invitedOnly: boolean;
  /**
   * The first 1,000 members, in the order in which they joined. The first owns the room, unless it is a conversation.
   */
  readonly members: readonly string[];
  readonly invitations: readonly ChatInvitation[];
  /**
   * Distinguishes this room from all earlier and later rooms of the same name. It is present only with the option
   * `identity`, and only if the room exists.
   */
  readonly incarnation?: string | undefined;
  /** When the room was created, in Unix ms, or 0 if it does not exist. It needs the option `identity`. */
  readonly createdAt?: number | undefined;
  /**
   * True if the chat was never restored, recovered or forked, so that it cannot have lost an earlier room of this name.
   * It is present only with the option `identity`.
   */
  readonly isOriginalChat?: boolean | undefined;
}

/** A link with which people can join a room. */
export interface ChatInvitation {
  /** The id to pass to `uninvite`. It is a hash of the token, so it cannot be used to join. */
  readonly id: string;
  readonly room: string;
  readonly from: string;
  /** When the invitation expires, in Unix ms. */
  readonly expiresAt: number;
}

export function invitationOf({
  expiresAtMs: expiresAt,
  ...rest
}: ResponseOf<'findInvitation'>['invitation']): ChatInvitation {
  return { ...rest, expiresAt };
}

export function messageOf({ id, room, from, text, atMs: at, index, sequence, skipped, deleted }: Message): ChatMessage {
  return { id, room, from, text, at, index, sequence, deleted, ...(skipped !== undefined && { skipped }) };
}
