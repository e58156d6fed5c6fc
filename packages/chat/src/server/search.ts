import { setImmediate } from 'node:timers/promises';
import { Deadlines } from '@grp/core';
import { decodeText } from '../fields.ts';
import type { Account, MessageList, MessageRecord } from '../model.ts';
import { RecentRooms } from '../recent-rooms.ts';
import type { ChatView } from '../view.ts';
import { labelOf } from './labels.ts';

/** A room, with its name for the person who searches. */
interface SearchedRoom {
  readonly label: string;
  /** Its name in the state. */
  readonly name: string;
  readonly messages: MessageList;
  /** The next message to read, and its log index. */
  readonly sequence: number;
  readonly index: number;
}

interface Found extends Pick<SearchedRoom, 'label' | 'name'> {
  readonly record: MessageRecord;
}

/** Most messages in one response. */
export const searchLimit = 100;
/** Messages that are read in one search. An idle server needs less than a second for them. */
const readMax = 300_000;
/** Other requests are served between two slices of this many messages. */
const sliceMessages = 2_000;

/** The rooms that an account can read, the one with the newest message first. */
export function* readableRooms(view: ChatView, account: Account): Generator<SearchedRoom, void, void> {
  for (const { name, sequence, index } of (view.recentRooms ?? new RecentRooms()).newestFirst(() => view.rooms())) {
    const room = view.room(name);
    const label = room && labelOf(view, account, room);
    if (room !== undefined && label !== undefined) yield { label, name, messages: room.messages, sequence, index };
  }
}

/**
 * Finds the newest messages that contain all words of a text. `more`: there may be further ones.
 * @param rooms in the order of `readableRooms`
 */
export async function searchRooms(
  rooms: Iterable<SearchedRoom>,
  { text, max, bytesMax }: { readonly text: string; readonly max: number; readonly bytesMax: number },
): Promise<{ readonly found: readonly Found[]; readonly more: boolean }> {
  const words = text.toLowerCase().normalize().split(/\s+/).filter(Boolean);
  const found: Found[] = [];
  let read = 0;
  for (const one of words.length === 0 ? [] : newestFirst(rooms)) {
    if (++read > readMax) break;
    const content = (decodeText(one.record.text) ?? '').toLowerCase().normalize();
    if (words.every((word) => content.includes(word))) found.push(one);
    // One more than wanted shows that there are more.
    if (found.length > max) break;
    if (read % sliceMessages === 0) await setImmediate();
  }

  let bytes = 0;
  const fits = found.slice(0, max).filter(({ label, record }) => {
    bytes += record.text.length + label.length + 128;
    return bytes <= bytesMax;
  });
  return { found: fits, more: read > readMax || fits.length < found.length };
}

/** The messages of all rooms in the reverse order of the log. They may be deleted or forgotten between two steps. */
function* newestFirst(rooms: Iterable<SearchedRoom>): Generator<Found, void, void> {
  // As a priority queue: the room whose next message has the greatest index comes first. Of the rooms that have not
  // been read yet, it has only the first.
  const waiting = new Deadlines<SearchedRoom>();
  const unread = rooms[Symbol.iterator]();
  const admitNext = (): SearchedRoom | undefined => {
    const next = unread.next();
    if (next.done === true) return undefined;
    waiting.set(next.value, -next.value.index);
    return next.value;
  };

  let firstUnread = admitNext();
  for (let room = waiting.takeDue(Infinity); room !== undefined; room = waiting.takeDue(Infinity)) {
    if (room === firstUnread) firstUnread = admitNext();
    const { label, name, messages } = room;
    const otherIndex = -(waiting.earliest() ?? 0);
    let record = messages.record(room.sequence);
    for (; record !== undefined && record.index >= otherIndex; record = messages.record(record.sequence - 1)) {
      yield { label, name, record };
    }
    if (record !== undefined) waiting.set({ ...room, sequence: record.sequence, index: record.index }, -record.index);
  }
}
