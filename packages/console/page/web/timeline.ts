// The messages of the current room, which is the one on the screen. `ChatStore` drives it: `reset` selects a room,
// `start` loads its messages, and `close` replaces them with an error.
//
// Usually the timeline follows the room: it loads the newest messages, and then receives new ones as server-sent
// events. Only one tab at a time holds such a stream (see stream-turn.ts). The others reload when the list of rooms
// shows a change. A room that was opened at an older message is instead read page by page, until the user has caught
// up.
//
// The user can switch rooms while a request is in flight, which is why many methods check `#room` or `#visit` again
// after an `await`. And after the chat has been restored from a backup, loaded messages may no longer exist.
import { effect, signal, type Signal } from '@preact/signals';
import {
  hasMessage,
  isSameRoom,
  lastBeforeGap,
  merged,
  sequenceBefore,
  type Message,
  type Room,
} from '../../src/web/messages.ts';
import { hashOf } from '../../src/web/place.ts';
import { fetchMessages } from './message-pages.ts';
import type { Outbox } from './outbox.ts';
import { pause, type ApiError } from './requests.ts';
import type { SessionStore } from './session.ts';
import { StreamTurn } from './stream-turn.ts';

const pageSize = 100;
/** When the page holds more messages than this and is scrolled to the end, it keeps only the newest `pageSize`. */
const messagesMax = 1_000;

/** What a timeline needs from its `ChatStore`. */
interface Chat {
  readonly sessions: SessionStore;
  readonly outbox: Outbox;
  /** The list of rooms. The timeline resets a room's unread count in it when it marks the messages as read. */
  readonly rooms: Signal<readonly Room[]>;
  /** Returns how many requests for `rooms` have failed so far. */
  readonly failedPollCount: () => number;
  /** Called before the timeline opens a stream again. */
  readonly onStreamEnded: () => Promise<void>;
}

export class Timeline {
  /** The loaded messages, oldest first. */
  readonly messages = signal<readonly Message[]>([]);
  /** Whether the first page of messages has been loaded. */
  readonly isLoaded = signal(false);
  /** Whether the page shows an older part of the room, such as a search hit, instead of following new messages. */
  readonly isInPast = signal(false);
  /** Whether the newest message is in view. */
  readonly isAtEnd = signal(true);
  /** The error that prevents the room from being shown. */
  readonly refusal = signal<ApiError | undefined>(undefined);
  readonly streamTurn = new StreamTurn();
  readonly #chat: Chat;
  #room: string | undefined;
  #at: number | undefined;
  /** Aborted when the page stops showing the room, which ends `#follow` and `#loadHistoryAt`. */
  #visit = new AbortController();
  /** Whether `earlier` or `later` has a request in flight. */
  #isPaging = false;

  constructor(chat: Chat) {
    this.#chat = chat;
    addEventListener('focus', () => void this.#markRead());
    this.isAtEnd.subscribe(() => void this.#markRead());
  }

  get room(): string | undefined {
    return this.#room;
  }

  /** The sequence number of the message that the room was opened at, if any. */
  get at(): number | undefined {
    return this.#at;
  }

  /** The room's entry in the list of rooms. Undefined if it has none, or the list has not been loaded yet. */
  get listed(): Room | undefined {
    return this.#chat.rooms.value.find(({ name }) => isSameRoom(name, this.#room));
  }

  /** Discards the messages of the previous room, and selects `room` without loading it. */
  reset(room: string | undefined, at: number | undefined): void {
    this.#visit.abort();
    this.#room = room;
    this.#at = at;
    this.messages.value = [];
    this.isLoaded.value = false;
    this.isInPast.value = at !== undefined;
    this.isAtEnd.value = at === undefined;
    this.refusal.value = undefined;
  }

  /** Starts to load the selected room. */
  start(): void {
    const room = this.#room;
    if (room === undefined) return;
    this.#visit.abort();
    this.#visit = new AbortController();
    this.streamTurn.take();
    void (this.#at === undefined ? this.#follow(room) : this.#loadHistoryAt(room, this.#at));
  }

  /** Stops loading the room, and shows `refusal` in place of its messages. */
  close(refusal: ApiError): void {
    this.#visit.abort();
    this.messages.value = [];
    this.refusal.value = refusal;
  }

  /** Loads the page of messages before the oldest loaded one. */
  async earlier(): Promise<void> {
    const end = sequenceBefore(this.messages.value[0]);
    // The servers have removed all messages up to the sequence number `forgotten`.
    const from = Math.max((this.listed?.forgotten ?? 0) + 1, end - pageSize + 1);
    if (end >= from) {
      await this.#loadPage(from, end - from + 1, (_room, messages) => {
        this.messages.value = merged(messages, this.messages.value);
      });
    }
  }

  /** Brings the newest message into view. */
  toEnd(): void {
    if (this.isInPast.value) location.hash = hashOf({ part: 'chat', room: this.#room });
    else this.isAtEnd.value = true;
  }

  /** While the page shows an older part of the room, loads the next page of messages. */
  async later(): Promise<void> {
    const last = this.messages.value.at(-1)?.sequence ?? 0;
    if (this.isInPast.value) {
      await this.#loadPage(last + 1, pageSize, (room, messages) => this.#addOldPage(room, messages));
    }
  }

  /** Fetches messages of the current room and passes them to `take`. Does nothing while another load is in flight. */
  async #loadPage(
    from: number,
    limit: number,
    take: (room: string, messages: readonly Message[]) => void,
  ): Promise<void> {
    const [room, at] = [this.#room ?? '', this.#at];
    if (this.#isPaging) return;
    this.#isPaging = true;
    try {
      const { messages } = await fetchMessages(this.#chat.sessions, { room, from: String(from), limit: String(limit) });
      if (room === this.#room && at === this.#at) take(room, messages);
    } catch (cause) {
      this.#chat.outbox.fail(`More messages could not be loaded: ${(cause as ApiError).message}`);
    }
    this.#isPaging = false;
  }

  /** Drops the loaded messages that the servers have removed, and refetches the rest to find the deleted ones. */
  async refreshDeleted(room: string): Promise<void> {
    const forgotten = this.listed?.forgotten ?? 0;
    this.messages.value = this.messages.value.filter(({ sequence }) => sequence > forgotten);
    const last = this.messages.value.at(-1)?.sequence ?? 0;
    for (let from = this.messages.value[0]?.sequence ?? 1; from <= last;) {
      const { messages } = await fetchMessages(this.#chat.sessions, { room, from: String(from) });
      if (room !== this.#room || messages.length === 0) return;
      const deleted = new Map(messages.filter((one) => one.deleted).map((one) => [one.sequence, one]));
      this.messages.value = this.messages.value.map((one) => deleted.get(one.sequence) ?? one);
      from = (messages.at(-1)?.sequence ?? last) + 1;
    }
  }

  /**
   * Appends a page while the user reads an older part of the room. A short page means that the newest message has been
   * reached, so the page starts to follow the room.
   */
  #addOldPage(room: string, messages: readonly Message[]): void {
    if (room !== this.#room) return;
    this.isLoaded.value = true;
    this.messages.value = merged(this.messages.value, messages);
    this.isInPast.value = messages.length === pageSize;
    if (!this.isInPast.value) void this.#follow(room);
  }

  /** Loads the page of messages around the sequence number `at`. */
  async #loadHistoryAt(room: string, at: number): Promise<void> {
    this.refusal.value = undefined;
    const { signal: visit } = this.#visit;
    const from = Math.max(1, at - pageSize / 2);
    while (!visit.aborted) {
      try {
        const { messages } = await fetchMessages(this.#chat.sessions, {
          room,
          from: String(from),
          limit: String(pageSize),
        });
        if (!visit.aborted) this.#addOldPage(room, messages);
        return;
      } catch (cause) {
        if (!visit.aborted && !(cause as ApiError).isPassing) return void (this.refusal.value = cause as ApiError);
      }
      await pause();
    }
  }

  /**
   * Keeps `messages` up to date until the page stops showing the room or a permanent error occurs. Each round loads the
   * newest page, and then listens to the stream until it breaks. If it is not this tab's turn to hold the stream, the
   * round waits in `#waitForNews` instead.
   */
  async #follow(room: string): Promise<void> {
    this.refusal.value = undefined;
    const { signal: visit } = this.#visit;
    while (!visit.aborted && this.#chat.sessions.session.value) {
      try {
        const last = lastBeforeGap(this.messages.value);
        const { messages } = await fetchMessages(this.#chat.sessions, { room, limit: String(pageSize) });
        if (visit.aborted) return;
        // Start afresh if the new page does not overlap the loaded messages. Either there is a gap after a long
        // interruption, or the chat was restored and the loaded messages may no longer exist.
        if (last !== undefined && !hasMessage(messages, last)) this.messages.value = [];
        this.add(messages);
        this.isLoaded.value = true;
        if (!this.streamTurn.isMine.value) {
          await this.#waitForNews(visit);
          continue;
        }
        await this.#listen(room, messages.at(-1)?.sequence ?? 0, visit);
        if (!visit.aborted) await this.#chat.onStreamEnded();
      } catch (cause) {
        if (visit.aborted) return;
        if (!(cause as ApiError).isPassing) {
          this.refusal.value = cause as ApiError;
          return;
        }
      }
      await pause();
    }
  }

  /**
   * Streams the messages that follow `afterSequence`, until the stream breaks, this tab loses its turn to hold the
   * stream, or `visit` aborts because the page stops showing the room.
   */
  async #listen(room: string, afterSequence: number, visit: AbortSignal): Promise<void> {
    let after = afterSequence;
    const source = new EventSource(`/api/stream?${new URLSearchParams({ room, after: String(after) })}`);
    const isBroken = signal(false);
    source.addEventListener('message', ({ data }) => {
      const message = JSON.parse(String(data)) as Message;
      // If the room has gone back to an earlier message, the chat was restored. `#follow` then reloads the room.
      if (sequenceBefore(message) < after) isBroken.value = true;
      after = message.sequence;
      if (!visit.aborted && !isBroken.value) this.add([message]);
    });
    for (const type of ['ended', 'error']) source.addEventListener(type, () => (isBroken.value = true));
    await until(() => isBroken.value || !this.streamTurn.isMine.value, visit);
    source.close();
  }

  /** Waits until the list of rooms suggests that there are new messages, or until this tab may hold the stream. */
  #waitForNews(visit: AbortSignal): Promise<void> {
    const last = Math.max(lastBeforeGap(this.messages.value)?.sequence ?? 0, this.listed?.forgotten ?? 0);
    const roomsAtStart = this.#chat.rooms.value;
    const failedAtStart = this.#chat.failedPollCount();
    // The first list after a failed poll is also treated as news. The chat may have been restored during the outage,
    // and then loaded messages may no longer exist.
    const hasNews = (): boolean =>
      this.#chat.rooms.value !== roomsAtStart &&
      ((this.listed?.lastSequence ?? 0) !== last || this.#chat.failedPollCount() > failedAtStart);
    return until(() => this.streamTurn.isMine.value || hasNews(), visit);
  }

  /** Shows a message as deleted. */
  markDeleted(sequence: number): void {
    this.messages.value = this.messages.value.map((one) =>
      one.sequence === sequence ? { ...one, deleted: true, text: '' } : one,
    );
  }

  /** Merges newer messages into the loaded ones, and marks them as read if the user can see them. */
  add(newer: readonly Message[]): void {
    const all = merged(this.messages.value, newer);
    this.messages.value = this.isAtEnd.value && all.length > messagesMax ? all.slice(-pageSize) : all;
    void this.#markRead();
  }

  /**
   * Marks the loaded messages as read, if the newest is in view and the window has the focus. The local unread count is
   * reset without waiting for the response.
   */
  async #markRead(): Promise<void> {
    const room = this.#room;
    // The response to the user's own message can arrive before earlier messages. With 1, 2 and 9 loaded, mark only 2.
    const sequence = lastBeforeGap(this.messages.value)?.sequence;
    const known = this.listed;
    if (room === undefined || sequence === undefined || known?.joined !== true) return;
    if (!this.isAtEnd.value || !document.hasFocus()) return;
    if (known.unread === 0 && known.lastSequence >= sequence) return;
    const read = { ...known, unread: 0, lastSequence: sequence };
    this.#chat.rooms.value = this.#chat.rooms.value.map((one) => (one === known ? read : one));
    await this.#chat.sessions.ask('/api/rooms/read', { method: 'POST', body: { room, sequence } }).catch(() => {});
  }
}

/**
 * Waits until `condition` returns true or `cancel` aborts. `condition` is evaluated again whenever a Preact signal that
 * it reads changes.
 */
async function until(condition: () => boolean, cancel: AbortSignal): Promise<void> {
  const finished = new AbortController();
  await new Promise<void>((resolve) => {
    const stop = effect(() => (condition() || cancel.aborted ? resolve() : undefined));
    finished.signal.addEventListener('abort', stop);
    cancel.addEventListener('abort', () => resolve(), { signal: finished.signal });
  });
  finished.abort();
}
