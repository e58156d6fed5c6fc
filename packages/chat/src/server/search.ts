import { setImmediate } from 'node:timers/promises';
import { Deadlines } from '@grp/core';
import { textOf } from '../fields.ts';
import type { MessageList, MessageRecord } from '../model.ts';

/** A room, with its name for the person who searches. */
interface SearchedRoom {
  readonly label: string;
  readonly messages: MessageList;
}

interface Found extends Pick<SearchedRoom, 'label'> {
  readonly record: MessageRecord;
}

/** Most messages in one response. */
export const searchLimit = 100;
/** Messages that are read in one search. It then takes less than a second. */
const readMax = 300_000;
/** Other requests are served between two slices of this many messages. */
const sliceMessages = 2_000;

/** Finds the newest messages that contain all words of a text. `more`: there may be further ones. */
export async function searchRooms(
  rooms: readonly SearchedRoom[],
  { text, max, bytesMax }: { readonly text: string; readonly max: number; readonly bytesMax: number },
): Promise<{ readonly found: readonly Found[]; readonly more: boolean }> {
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  const found: Found[] = [];
  let read = 0;
  for (const one of words.length === 0 ? [] : newestFirst(rooms)) {
    if (++read > readMax) break;
    const content = (textOf(one.record.text) ?? '').toLowerCase();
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
function* newestFirst(rooms: readonly SearchedRoom[]): Generator<Found, void, void> {
  // As a priority queue: the room whose next message has the greatest index comes first.
  const waiting = new Deadlines<SearchedRoom & { readonly sequence: number }>();
  for (const { label, messages } of rooms) {
    const newest = messages.record(messages.length);
    if (newest !== undefined) waiting.set({ label, messages, sequence: newest.sequence }, -newest.index);
  }

  for (let room = waiting.takeDue(Infinity); room !== undefined; room = waiting.takeDue(Infinity)) {
    const { label, messages } = room;
    const otherIndex = -(waiting.earliest() ?? 0);
    let record = messages.record(room.sequence);
    for (; record !== undefined && record.index >= otherIndex; record = messages.record(record.sequence - 1))
      yield { label, record };
    if (record !== undefined) waiting.set({ label, messages, sequence: record.sequence }, -record.index);
  }
}
