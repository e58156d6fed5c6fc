import { setImmediate } from 'node:timers/promises';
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
  // Rooms with new messages first: their matches then spare the old messages of the others.
  const newest = ({ messages }: SearchedRoom): number => messages.record(messages.length)?.index ?? 0;
  let found: Found[] = [];
  let read = 0;
  let more = false;
  for (const { label, messages } of words.length === 0 ? [] : rooms.toSorted((a, b) => newest(b) - newest(a))) {
    const oldestWanted = found.length > max ? (found.at(-1)?.record.index ?? 0) : 0;
    const matches: Found[] = [];
    for (let sequence = messages.length; sequence > 0 && matches.length <= max; sequence--) {
      const record = messages.record(sequence);
      if (record === undefined || record.index < oldestWanted) break;
      if (++read > readMax) {
        more = true;
        break;
      }
      if (read % sliceMessages === 0) await setImmediate();
      const content = (textOf(record.text) ?? '').toLowerCase();
      if (words.every((word) => content.includes(word))) matches.push({ label, record });
    }
    // One more than wanted shows that there are more.
    found = [...found, ...matches].toSorted((a, b) => b.record.index - a.record.index).slice(0, max + 1);
    if (read > readMax) break;
  }
  let bytes = 0;
  const fits = found.slice(0, max).filter(({ label, record }) => {
    bytes += record.text.length + label.length + 128;
    return bytes <= bytesMax;
  });
  return { found: fits, more: more || fits.length < found.length };
}
