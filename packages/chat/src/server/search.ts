// Full-text search over the messages that an account can read. There is no word index: a search scans the messages of
// all rooms from newest to oldest, until it has enough matches or has read `readMax` messages.
import { setImmediate } from 'node:timers/promises';
import { Deadlines } from '@grp/core';
import { decodeText } from '../fields.ts';
import type { Account, MessageList, MessageRecord } from '../model.ts';
import { RecentRooms } from '../recent-rooms.ts';
import { sequenceBefore } from '../skips.ts';
import type { ChatView } from '../view.ts';
import { labelOf } from './labels.ts';

/** A room, and the search's position in it. */
interface SearchedRoom {
  /** The room's name for the person who is searching. */
  readonly label: string;
  /** The room's name in the state. */
  readonly name: string;
  readonly messages: MessageList;
  /** The sequence number of the next message to read. `index` is that message's log index. */
  readonly sequence: number;
  readonly index: number;
}

interface Found extends Pick<SearchedRoom, 'label' | 'name'> {
  readonly record: MessageRecord;
}

/** The maximum number of messages in one response. */
export const searchLimit = 100;
/** The maximum number of messages that one search reads. This takes an idle server less than a second. */
const readMax = 300_000;
/** A search yields to the event loop after this many messages, so that other requests are served. */
const sliceMessages = 2_000;

/** Yields the rooms that an account can read, starting with the room that has the newest message. */
export function* readableRooms(view: ChatView, account: Account): Generator<SearchedRoom, void, void> {
  for (const { name, sequence, index } of (view.recentRooms ?? new RecentRooms()).newestFirst(() => view.rooms())) {
    const room = view.room(name);
    const label = room && labelOf(view, account, room);
    if (room !== undefined && label !== undefined) yield { label, name, messages: room.messages, sequence, index };
  }
}

/**
 * Finds the newest messages that contain all words of `text`, ignoring case. Returns at most `max` messages, which fit
 * into about `bytesMax` bytes. `more` is true if there may be further matches.
 * @param rooms the rooms to search, in the order of `readableRooms`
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
    // Look for one match more than wanted, to find out whether `more` is true.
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

/**
 * Merges the messages of all rooms, in reverse log order. The state may change while the generator is suspended, so
 * messages can be deleted or discarded between two steps.
 */
function* newestFirst(rooms: Iterable<SearchedRoom>): Generator<Found, void, void> {
  // `Deadlines` serves as a priority queue here. The keys are negated log indexes, so the room whose next message is
  // newest comes out first. `rooms` is already in that order, so the queue needs only one unvisited room at a time.
  const waiting = new Deadlines<SearchedRoom>();
  const unvisited = rooms[Symbol.iterator]();
  const admitNext = (): SearchedRoom | undefined => {
    const next = unvisited.next();
    if (next.done === true) return undefined;
    waiting.set(next.value, -next.value.index);
    return next.value;
  };

  let lastAdmitted = admitNext();
  for (let room = waiting.takeDue(Infinity); room !== undefined; room = waiting.takeDue(Infinity)) {
    if (room === lastAdmitted) lastAdmitted = admitNext();
    const { label, name, messages } = room;
    // Stay in this room for as long as its messages are newer than the next message of any other room.
    const otherIndex = -(waiting.earliest() ?? 0);
    let record = messages.record(room.sequence);
    for (; record !== undefined && record.index >= otherIndex; record = messages.record(sequenceBefore(record))) {
      yield { label, name, record };
    }
    if (record !== undefined) waiting.set({ ...room, sequence: record.sequence, index: record.index }, -record.index);
  }
}
