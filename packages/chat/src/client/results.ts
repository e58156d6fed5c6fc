// What the client returns to programs.
import type { Message, ResponseOf } from '../messages.ts';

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
  /** Whether it is a private room, which only invited people can read. */
  readonly invitedOnly?: boolean;
  /** How many of its messages are deleted or forgotten. If this has grown, read the messages that you show again. */
  readonly deletedMessages?: number;
  /** The messages up to this sequence are gone. */
  readonly forgotten?: number | undefined;
}

/** The people in a room. */
export interface ChatRoomDetails {
  /** The name of the room that is the same for all people, also for a conversation. */
  readonly id: string;
  readonly invitedOnly: boolean;
  /** At most 1,000. The first one owns the room. */
  readonly members: readonly string[];
  readonly invitations: readonly ChatInvitation[];
  /** With the option `identity`, if the room exists. No other room with this name has the same one. */
  readonly incarnation?: string | undefined;
  /** With `identity`: Unix ms, or 0 for a missing room. Servers up to 0.4.0 send neither this nor `incarnation`. */
  readonly createdAt?: number | undefined;
  /** With `identity`: the chat was never restored, recovered or forked, so it has lost no room of this name. */
  readonly isOriginalChat?: boolean | undefined;
}

/** A link with which people can join a room. */
export interface ChatInvitation {
  readonly id: string;
  readonly room: string;
  readonly from: string;
  /** Unix ms. */
  readonly expiresAt: number;
}

export function invitationOf({
  expiresAtMs: expiresAt,
  ...rest
}: ResponseOf<'findInvitation'>['invitation']): ChatInvitation {
  return { ...rest, expiresAt };
}

export function messageOf({ id, room, from, text, atMs: at, index, sequence, deleted }: Message): ChatMessage {
  return { id, room, from, text, at, index, sequence, deleted };
}
