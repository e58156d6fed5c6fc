import { hasSameBytes, utf8 } from '../fields.ts';
import type { Account, MessageList } from '../model.ts';

/** Messages that are read to count the unread ones: in one room, in one response, and in each room after that. */
export const unreadLimits = { roomMax: 1_000, responseMax: 4_000, roomMin: 16 } as const;

/** Counts the messages after a read mark. */
export type CountUnread = (messages: MessageList, read: number) => number;

/** For one response. Own and deleted messages do not count, if they are among the newest ones within `unreadLimits`. */
export function unreadCounter(account: Account): CountUnread {
  const own = utf8(account.name);
  let left: number = unreadLimits.responseMax;

  return (messages, read) => {
    const after = Math.max(0, messages.length - Math.max(read, messages.forgotten));
    const checked = Math.min(after, unreadLimits.roomMax, Math.max(left, unreadLimits.roomMin));
    left -= checked;

    let count = after;
    for (let back = 0; back < checked; back++) {
      const message = messages.record(messages.length - back);
      if (message !== undefined && (message.deleted || hasSameBytes(message.from, own))) count--;
    }
    return count;
  };
}
