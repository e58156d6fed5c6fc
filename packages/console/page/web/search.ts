import { signal } from '@preact/signals';
import { searchMessages, type SearchResults } from './message-pages.ts';
import { pause, type ApiError } from './requests.ts';
import type { SessionStore } from './session.ts';

/** The search for a text in the messages of all rooms. */
export class Search {
  readonly results = signal<SearchResults | undefined>(undefined);
  /** Why there are no `results`, if the last attempt failed. */
  readonly error = signal<ApiError | undefined>(undefined);
  readonly #sessions: SessionStore;
  #text = '';

  constructor(sessions: SessionStore) {
    this.#sessions = sessions;
  }

  /** Replaces `results` with the matches of `text`. Retries after transient errors until `cancel` aborts. */
  async start(text: string, cancel: AbortSignal): Promise<void> {
    this.results.value = this.error.value = undefined;
    this.#text = text;
    while (!cancel.aborted) {
      try {
        return await this.refresh();
      } catch (cause) {
        if (!cancel.aborted) this.error.value = cause as ApiError;
        if (!(cause as ApiError).isPassing) return;
      }
      await pause();
    }
  }

  /**
   * Fetches the matches once.
   * @throws ApiError
   */
  async refresh(): Promise<void> {
    const text = this.#text;
    const results = await searchMessages(this.#sessions, text);
    if (text === this.#text) this.results.value = results;
  }
}
