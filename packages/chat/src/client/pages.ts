// Reads a room's history and the list of rooms for `ChatClient`. Servers return both in pages, so one call of the
// client may need several requests.
import type { MethodName, RequestOf, ResponseOf } from '../messages.ts';
import { messageOf, type ChatMessage, type ChatRoom } from './results.ts';

interface Wait {
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Sends one request, with retries and failover, and resolves with its response. */
export type Call = <Name extends MethodName>(
  method: Name,
  request: Partial<RequestOf<Name>>,
  options?: Wait,
) => Promise<ResponseOf<Name>>;

/** The most messages that a server returns in one response. The client also asks for rooms in pages of this size. */
export const pageMax = 1_000;

interface HistoryRange {
  readonly room: string;
  /** The sequence number of the first message to read, or 0 to read the last `limit` messages. */
  readonly start: number;
  /** The most messages to read, or 0 for no limit. */
  readonly limit: number;
  /** Whether a server may answer from its own replica, which can be stale. */
  readonly local: boolean;
}

/** Reads the messages in a range. The result's `read` is the sequence number up to which the account has read. */
export async function historyPages(call: Call, { room, start, limit, local }: HistoryRange, options: Wait) {
  const messages: ChatMessage[] = [];
  let next = start;
  for (;;) {
    const wanted = limit === 0 ? 0 : limit - messages.length;
    const page = await call('history', { room, fromSequence: BigInt(next), limit: wanted, local }, options);
    messages.push(...page.messages.map(messageOf));
    const last = page.messages.at(-1);
    const hasEnough = limit > 0 && messages.length >= limit;
    if (!page.more || last === undefined || hasEnough) return { messages, read: page.read };
    next = last.sequence + 1;
  }
}

/** Reads all pages of rooms. */
export async function roomPages(
  call: Call,
  method: 'listRooms' | 'unread',
  options?: Wait,
): Promise<readonly ChatRoom[]> {
  const rooms: ChatRoom[] = [];
  let from = 0;
  do {
    const page = await call(method, { limit: pageMax, from: BigInt(from) }, options);
    rooms.push(...page.rooms);
    from = page.next;
  } while (from > 0);
  return rooms;
}
