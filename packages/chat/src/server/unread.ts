// Counts unread messages for the list of rooms. A user's own messages and deleted ones should not count, but finding
// them means reading each message. To bound that work, only the newest messages are inspected, and any older ones after
// the read mark are assumed to be unread.
import { hasSameBytes, utf8 } from '../fields.ts';
import type { Account, MessageList } from '../model.ts';

/**
 * How many messages are inspected: at most `roomMax` per room and `responseMax` per response. When that budget is used
 * up, each further room still gets `roomMin`.
 */
export const unreadLimits = { roomMax: 1_000, responseMax: 4_000, roomMin: 16 } as const;

/** Counts the unread messages in a room. `read` is the sequence number of the last message marked as read. */
export type CountUnread = (messages: MessageList, read: number) => number;

/** Creates a counter for one response. All calls of the counter share the budget `unreadLimits.responseMax`. */
export function unreadCounter(account: Account): CountUnread {
  const own = utf8(account.name);
  let left: number = unreadLimits.responseMax;

  return (messages, read) => {
    const after = messages.countAfter(read);
    const checked = Math.min(after, unreadLimits.roomMax, Math.max(left, unreadLimits.roomMin));
    left -= checked;

    let count = after;
    for (
      let sequence = messages.startOfLast(checked);
      sequence <= messages.length;
      sequence = messages.next(sequence)
    ) {
      const message = messages.record(sequence);
      if (message !== undefined && (message.deleted || hasSameBytes(message.from, own))) count--;
    }
    return count;
  };
}
