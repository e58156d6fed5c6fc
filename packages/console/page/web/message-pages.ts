// The requests that return a page of chat messages.
import type { Message } from '../../src/web/messages.ts';
import type { SessionStore } from './session.ts';

interface MessagePage {
  readonly messages: readonly Message[];
}

export interface SearchResults extends MessagePage {
  /** True if there are more matches, or if the search stopped before it reached the oldest messages. */
  readonly more: boolean;
}

/** Fetches a room's messages from the sequence number `from` or, without it, the newest ones. */
export function fetchMessages(
  sessions: SessionStore,
  query: { readonly room: string; readonly from?: string; readonly limit?: string },
): Promise<MessagePage> {
  return sessions.ask(`/api/messages?${new URLSearchParams(query)}`);
}

export function searchMessages(sessions: SessionStore, text: string): Promise<SearchResults> {
  return sessions.ask(`/api/search?${new URLSearchParams({ text })}`);
}
