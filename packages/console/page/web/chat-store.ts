// The state of the web page's chat: the list of rooms, the messages of the current room (the one on the screen), and
// search results. The components render its signals and call its methods. A room whose name starts with `@`, such as
// `@bob`, is a direct conversation.
//
// While a user is logged in, three activities run independently:
// - `#pollRooms` fetches the list of rooms every few seconds. The counters in that list also reveal deleted messages,
//   changes of membership, and new messages in other rooms.
// - `#follow` loads the newest messages of the current room, and then receives new ones as server-sent events. Only one
//   tab at a time holds such a stream (see stream-turn.ts). The others reload when the list of rooms shows a change.
// - `#deliver` sends the messages in the outbox (outbox.ts) in order, and retries after transient errors.
//
// A message is identified by its room and its sequence number. Two things complicate this. A room can be deleted and
// another created with the same name, so the servers give each room a unique "incarnation". And after the chat has been
// restored from a backup, messages that the page has loaded may no longer exist.
//
// Requests go through `sessions.ask`, which throws an `ApiError`. Its `isPassing` is true if the error is transient.
// The user can switch rooms while a request is in flight, which is why many methods check `#room` again after an
// `await`.
import { batch, effect, signal, untracked } from '@preact/signals';
import {
  hasMessage,
  isSameRoom,
  lastBeforeGap,
  merged,
  peopleUrl,
  sequenceBefore,
  type Message,
  type Room,
  type RoomDetails,
} from '../../src/web/messages.ts';
import { hashOf } from '../../src/web/place.ts';
import { mentions, type SharedFile } from '../../src/web/text.ts';
import type { Unsent } from '../../src/web/written.ts';
import { forgetOrRemember, remembered } from '../browser.ts';
import { Notifier } from './notifier.ts';
import { StreamTurn } from './stream-turn.ts';
import { ApiError, fileUrl, pause, requestId } from './requests.ts';
import type { SessionStore } from './session.ts';
import type { Outbox } from './outbox.ts';

const pageSize = 100;
const roomsEveryMs = 3_000;
/** When the page holds more messages than this and is scrolled to the end, it keeps only the newest `pageSize`. */
const messagesMax = 1_000;

/** The error code for a room that has been deleted, or that the user is no longer in. */
const goneCode = 'CHAT_ROOM_UNKNOWN';

interface MessagePage {
  readonly messages: readonly Message[];
}

interface SearchResults extends MessagePage {
  /** True if there are more matches, or if the search stopped before it reached the oldest messages. */
  readonly more: boolean;
}

export class ChatStore {
  readonly rooms = signal<readonly Room[]>([]);
  /** Whether the list of rooms has been loaded. */
  readonly hasRooms = signal(false);
  /** Messages that mention the user in rooms that they have not joined. The servers do not count these as unread. */
  readonly mentioned = signal<readonly Message[]>([]);
  /** The loaded messages of the current room, oldest first. */
  readonly messages = signal<readonly Message[]>([]);
  /** Whether the first page of messages of the current room has been loaded. */
  readonly isLoaded = signal(false);
  /** Whether the page shows an older part of the room, such as a search hit, instead of following new messages. */
  readonly isInPast = signal(false);
  /** The names of all accounts. */
  readonly people = signal<readonly string[]>([]);
  /**
   * The members and invitations of the current room. Undefined until they are loaded, or if the servers refuse
   * them.
   */
  readonly details = signal<RoomDetails | undefined>(undefined);
  readonly results = signal<SearchResults | undefined>(undefined);
  /** Whether the newest message is in view. */
  readonly isAtEnd = signal(true);
  /** Why the search has no `results`, if its last attempt failed. */
  readonly searchError = signal<ApiError | undefined>(undefined);
  /** The error that prevents the current room from being shown. */
  readonly refusal = signal<ApiError | undefined>(undefined);
  readonly outbox: Outbox;
  readonly #sessions: SessionStore;
  readonly notifier = new Notifier();
  #room: string | undefined;
  /** The sequence number of the message that the room was opened at, if any. */
  #at: number | undefined;
  /**
   * The details of the current room when they were first loaded. Messages are sent with its incarnation, so that they
   * cannot end up in a later room of the same name. It stays undefined for a direct conversation.
   */
  #openedDetails: RoomDetails | undefined;
  /** Decides which of the browser's tabs holds the stream. `take` claims it for this tab. */
  readonly #turn = new StreamTurn();
  /** Aborted when the page stops showing the current room, which ends `#follow`. */
  #visit = new AbortController();
  /**
   * Whether the current room still has to be joined. Joining waits until the room appears in the list of rooms, because
   * joining an unknown room would create it.
   */
  #wantsToJoin = false;
  /**
   * The requests for the list of rooms are numbered, because their responses can arrive out of order. `asked` is the
   * number of the latest request, and `taken` that of the latest response that was applied. `failed` counts failures.
   */
  readonly #polls = { asked: 0, taken: 0, failed: 0 };
  #isDelivering = false;
  /** The ids of the messages that were in the outbox when the list of rooms last arrived. */
  #unsentAtLastPoll = new Set<string>();
  /** Whether `#load` has a request in flight. */
  #isLoading = false;
  #isPolling = false;
  /** Whether a request of the last `pollPeople` had a transient error, so that it must be repeated. */
  #lacksPeople = false;
  /**
   * The counters from the list of rooms that `#followChanges` last acted on. `deleted` and `members` count the current
   * room's deleted messages and members. `deletedAnywhere` counts the deleted messages of all rooms.
   */
  #seen = { deleted: 0, members: 0, deletedAnywhere: 0 };
  #searchText = '';

  constructor(sessions: SessionStore, outbox: Outbox) {
    this.#sessions = sessions;
    this.outbox = outbox;
    let wasLoggedIn = false;
    effect(() => {
      const isLoggedIn = this.#isLoggedIn;
      if (isLoggedIn && !wasLoggedIn) untracked(() => this.#begin());
      wasLoggedIn = isLoggedIn;
    });
    setInterval(() => {
      if (this.#isPolling) return;
      this.#isPolling = true;
      void this.#pollRooms().finally(() => (this.#isPolling = false));
    }, roomsEveryMs);
    addEventListener('focus', () => void this.#markRead());
    this.isAtEnd.subscribe(() => void this.#markRead());
  }

  /**
   * Makes `room` the current room, or shows no room if it is undefined.
   * @param at the sequence number of a message to show instead of the newest ones
   */
  open(room: string | undefined, at?: number): void {
    if (room === this.#room && at === this.#at) return;
    if (room !== this.#room) this.#openedDetails = undefined;
    this.#show(room, at);
  }

  /** Whether the current room is gone, and a different room now has its name. */
  get hasSuccessor(): boolean {
    return this.refusal.value?.code === goneCode && this.listed !== undefined;
  }

  /** Opens the successor of the current room (see `hasSuccessor`). */
  reopen(): void {
    this.#openedDetails = undefined;
    this.#show(this.#room, this.#at);
  }

  /** Discards the state of the previous room, and starts to load `room` if a user is logged in. */
  #show(room: string | undefined, at: number | undefined): void {
    this.#visit.abort();
    this.#room = room;
    this.#at = at;
    this.messages.value = [];
    this.isLoaded.value = false;
    this.#seen = { ...this.#seen, deleted: 0, members: 0 };
    this.details.value = undefined;
    this.isInPast.value = at !== undefined;
    this.isAtEnd.value = at === undefined;
    this.refusal.value = undefined;
    if (room !== undefined && this.#isLoggedIn) this.#enter(room);
  }

  /** The current room's entry in the list of rooms. Undefined if it has none, or the list has not been loaded yet. */
  get listed(): Room | undefined {
    return this.rooms.value.find(({ name }) => isSameRoom(name, this.#room));
  }

  /** Loads the page of messages before the oldest loaded one. */
  async earlier(): Promise<void> {
    const end = sequenceBefore(this.messages.value[0]);
    // The servers have removed all messages up to the sequence number `forgotten`.
    const from = Math.max((this.listed?.forgotten ?? 0) + 1, end - pageSize + 1);
    if (end >= from) {
      await this.#load(from, end - from + 1, (_room, messages) => {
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
    if (this.isInPast.value) await this.#load(last + 1, pageSize, (room, messages) => this.#addOldPage(room, messages));
  }

  /** Fetches messages of the current room and passes them to `take`. Does nothing while another load is in flight. */
  async #load(from: number, limit: number, take: (room: string, messages: readonly Message[]) => void): Promise<void> {
    const [room, at] = [this.#room ?? '', this.#at];
    if (this.#isLoading) return;
    this.#isLoading = true;
    try {
      const { messages } = await this.#fetchPage({ room, from: String(from), limit: String(limit) });
      if (room === this.#room && at === this.#at) take(room, messages);
    } catch (cause) {
      this.outbox.fail(`More messages could not be loaded: ${(cause as ApiError).message}`);
    }
    this.#isLoading = false;
  }

  /** Searches all rooms for `text`, and puts the matches into `results`. Retries until `cancel` aborts. */
  async search(text: string, cancel: AbortSignal): Promise<void> {
    this.results.value = this.searchError.value = undefined;
    this.#searchText = text;
    while (!cancel.aborted) {
      try {
        return await this.#runSearch();
      } catch (cause) {
        if (!cancel.aborted) this.searchError.value = cause as ApiError;
        if (!(cause as ApiError).isPassing) return;
      }
      await pause();
    }
  }

  async #runSearch(): Promise<void> {
    const text = this.#searchText;
    const results = await this.#sessions.ask<SearchResults>(`/api/search?${new URLSearchParams({ text })}`);
    if (text === this.#searchText) this.results.value = results;
  }

  /**
   * Reloads the names of all accounts and the details of the current room. Closes the room if it has been deleted or
   * replaced since it was opened.
   */
  async pollPeople(): Promise<void> {
    const [room, opened] = [this.#room, this.#openedDetails];
    const { ask } = this.#sessions;
    this.#lacksPeople = false;
    const noteError = ({ isPassing }: ApiError): undefined => void (this.#lacksPeople ||= isPassing);
    const [people, details] = await Promise.all([
      ask<{ readonly users: readonly string[] }>('/api/users').catch(noteError),
      room === undefined ? undefined : ask<RoomDetails>(peopleUrl(room)).catch(noteError),
    ]);
    if (people !== undefined) this.people.value = people.users;
    if (room !== this.#room || (details === undefined && this.#lacksPeople)) return;

    if (details?.incarnation !== undefined && !room?.startsWith('@')) this.#openedDetails ??= details;
    const isDifferentRoom =
      this.#openedDetails !== undefined &&
      details !== undefined &&
      details.incarnation !== this.#openedDetails.incarnation;
    // If `#openedDetails` changed during the request, the response may be stale, so it must not close the room.
    if (!isDifferentRoom) this.details.value = details;
    else if (opened === this.#openedDetails) this.#close();
  }

  /**
   * Posts a change to a room, its members or its invitations, and then reloads the people and the list of rooms.
   * @throws ApiError
   */
  async change<Result extends object>(path: string, body: object): Promise<Result> {
    const response = await this.#post<Result>(path, body);
    await Promise.all([this.pollPeople(), this.#pollRooms()]);
    return response;
  }

  /** Like `change`, but reports a failure as "`subject` is not `done`", and then returns undefined. */
  tryChange<Result extends object>(
    path: string,
    body: object,
    subject: string,
    done: string,
  ): Promise<Result | undefined> {
    return this.outbox.attempt(subject, done, () => this.change<Result>(path, body));
  }

  /** Leaves a room. Returns false if that failed. */
  async leave(room: string): Promise<boolean> {
    const known = this.rooms.value.find(({ name }) => isSameRoom(name, room));
    if (known !== undefined && known.invitedOnly !== true) {
      forgetOrRemember(this.#leftKey(known.name), String(known.lastSequence));
    }
    return (await this.tryChange('/api/rooms/leave', { room }, `Your membership of ${room}`, 'ended')) !== undefined;
  }

  /** Deletes a room. Returns false if that failed. */
  async deleteRoom(room: string): Promise<boolean> {
    return (await this.tryChange('/api/rooms/delete', { room }, `The room ${room}`, 'deleted')) !== undefined;
  }

  /**
   * Returns the localStorage key for a public room's last sequence number at the time that the user left it.
   * `#findMentions` ignores mentions up to that number.
   */
  #leftKey(room: string): string {
    return `grp-left ${this.#self} ${room}`;
  }

  get #self(): string {
    return this.#sessions.session.value?.name ?? '';
  }

  /** Queues a message for the current room, and scrolls to the end. */
  send(text: string): void {
    if (this.#room === undefined) return;
    this.toEnd();
    this.#turn.take();
    this.#send({ id: requestId(), room: this.#room, text, incarnation: this.#openedDetails?.incarnation });
  }

  /** Queues a refused message again, with the same id. */
  sendAgain(one: Unsent): void {
    this.#drop(one);
    this.#send({ ...one, problem: undefined });
  }

  /** Moves a refused message back into the draft of its room. */
  edit(one: Unsent): void {
    this.#drop(one);
    const draft = this.outbox.draft(one.room);
    this.outbox.setDraft(one.room, draft === '' ? one.text : `${one.text}\n${draft}`);
  }

  /**
   * Deletes a message and the given attachments. The files go first, so that if deleting one fails, the message is
   * still there and the user can try again.
   */
  async remove({ room, sequence }: Message, files: readonly SharedFile[]): Promise<void> {
    await this.outbox.attempt(`Your message in ${room}`, 'deleted', async () => {
      for (const { path, name, version } of files) {
        const url = `${fileUrl(path)}?if-version=${version}`;
        await this.#sessions.ask(url, { method: 'DELETE' }).catch((cause: ApiError) => {
          if (cause.code === 'DFS_CONFLICT') {
            this.outbox.fail(
              `${name} is not deleted, because it has changed since your message. See the room's files.`,
            );
          } else if (cause.code !== 'DFS_NOT_FOUND') throw cause;
        });
      }
      await this.#post('/api/messages/delete', { room, sequence });
      if (!isSameRoom(room, this.#room)) return;
      this.messages.value = this.messages.value.map((one) =>
        one.sequence === sequence ? { ...one, deleted: true, text: '' } : one,
      );
    });
  }

  get #isLoggedIn(): boolean {
    return Boolean(this.#sessions.session.value);
  }

  /** Starts loading and sending once a user is logged in. */
  #begin(): void {
    void this.#pollRooms();
    if (this.#room === undefined) void this.pollPeople();
    else this.#enter(this.#room);
    void this.#deliver();
  }

  /** Starts to load the room's messages and members. `#join` joins it after the list of rooms has arrived. */
  #enter(room: string): void {
    this.#visit.abort();
    this.#visit = new AbortController();
    this.#turn.take();
    void (this.#at === undefined ? this.#follow(room) : this.#loadHistoryAt(room, this.#at));
    this.#wantsToJoin = !room.startsWith('@');
    void Promise.all([this.pollPeople(), this.#pollRooms()]);
  }

  /** Joins the current room if necessary, because the servers count unread messages only in joined rooms. */
  async #join(): Promise<void> {
    const { listed } = this;
    if (!this.#wantsToJoin || listed === undefined) return;
    this.#wantsToJoin = false;
    if (listed.joined) return;
    await this.change('/api/rooms/join', { room: listed.name }).catch((cause: ApiError) => {
      if (!cause.isPassing) this.outbox.fail(`You could not join ${listed.name}: ${cause.message}`);
      else if (isSameRoom(listed.name, this.#room)) this.#wantsToJoin = true;
    });
  }

  /**
   * Closes the current room if it has disappeared from the list of rooms, because a message to it could create it
   * again. If a new room later takes its name, opens the new room automatically, unless the old room was private.
   */
  #handleGoneRoom(wasListed: boolean): void {
    const [room, isListed] = [this.#room, this.listed !== undefined];
    if (room === undefined) return;
    // Drafts are stored by room name, and a private room's draft must not appear in a different room unasked.
    if (this.hasSuccessor && this.#openedDetails?.invitedOnly !== true) this.reopen();
    if (wasListed && !isListed) this.#close();
  }

  /** Replaces the current room on the screen with a notice that it is gone. */
  #close(): void {
    this.#wantsToJoin = false;
    this.#visit.abort();
    this.messages.value = [];
    this.details.value = undefined;
    this.refusal.value = new ApiError(goneCode, 'This room was deleted, or you are no longer in it.', false);
  }

  /**
   * Fetches the list of rooms, and reacts to whatever has changed since the previous list.
   *
   * The poll also drives one of the page's outage banners. `awaySince` is set while the node does not respond at all.
   * If it is not set and the poll has a transient error, the chat is "stalled", for example for lack of a majority.
   */
  async #pollRooms(): Promise<void> {
    if (!this.#isLoggedIn) return;
    const { ask, awaySince, stalledSince } = this.#sessions;
    const askedAt = Date.now();
    const number = ++this.#polls.asked;
    const response = await ask<{ readonly rooms: readonly Room[] }>('/api/rooms').catch((cause: ApiError) => {
      this.#polls.failed++;
      if (cause.isPassing && awaySince.value === undefined) stalledSince.value ??= askedAt;
    });
    if (response === undefined || number < this.#polls.taken) return;
    this.#polls.taken = number;

    // The chat works, so apply the new list.
    stalledSince.value = undefined;
    this.#deliverLeftOver();
    const before = this.hasRooms.value ? this.rooms.value : undefined;
    batch(() => {
      const wasListed = this.listed !== undefined;
      this.rooms.value = response.rooms;
      this.#handleGoneRoom(wasListed);
      this.hasRooms.value = true;
      this.#noteMentions([]);
    });

    // Make the further requests that the new list calls for.
    await this.#join();
    await this.#followChanges(response.rooms);
    await (before === undefined ? this.#findMentions() : this.#notify(before, response.rooms));
  }

  /** Searches the rooms that the user has not joined for mentions from before this page was loaded. */
  async #findMentions(): Promise<void> {
    if (this.rooms.value.every(({ joined, lastSequence }) => joined || lastSequence === 0)) return;
    const self = this.#self;
    const query = new URLSearchParams({ text: `@${self}` });
    const { messages } = await this.#sessions.ask<MessagePage>(`/api/search?${query}`).catch(() => ({ messages: [] }));
    this.#noteMentions(
      messages.filter(({ room, sequence, from, text }) => {
        return from !== self && mentions(text, self) && sequence > Number(remembered(this.#leftKey(room)) ?? 0);
      }),
    );
  }

  /** Adds to `mentioned`, and drops the mentions in rooms that the user has since joined or that are gone. */
  #noteMentions(more: readonly Message[]): void {
    const unjoined = new Set(this.rooms.value.filter(({ joined }) => !joined).map(({ name }) => name));
    const all = new Map([...this.mentioned.value, ...more].map((one) => [`${one.room} ${one.sequence}`, one]));
    this.mentioned.value = [...all.values()].filter(({ room }) => unjoined.has(room)).slice(-messagesMax);
  }

  /**
   * Reloads the messages, people or search results that have become stale. A room's stream carries only new messages,
   * so deletions and changes of membership are detected from the counters in the list of rooms.
   */
  async #followChanges(rooms: readonly Room[]): Promise<void> {
    const [room, seen] = [this.#room, this.#seen];
    const { deletedMessages: deleted = 0, members = 0 } = rooms.find(({ name }) => isSameRoom(name, room)) ?? {};
    const deletedAnywhere = rooms.reduce((sum, { deletedMessages = 0 }) => sum + deletedMessages, 0);
    if (room !== undefined && !this.isLoaded.value) return;
    try {
      if (room !== undefined && deleted !== seen.deleted) await this.#refreshDeleted(room);
      if (this.#lacksPeople || members !== seen.members || deleted !== seen.deleted) await this.pollPeople();
      if (deletedAnywhere !== seen.deletedAnywhere && this.results.value !== undefined) await this.#runSearch();
      // If the user switched rooms during these requests, `#seen` has been reset and must not get the old counters.
      if (this.#seen === seen) this.#seen = { deleted, members, deletedAnywhere };
    } catch {
      // The next poll of the rooms tries again.
    }
  }

  /** Drops the loaded messages that the servers have removed, and refetches the rest to find the deleted ones. */
  async #refreshDeleted(room: string): Promise<void> {
    const forgotten = this.listed?.forgotten ?? 0;
    this.messages.value = this.messages.value.filter(({ sequence }) => sequence > forgotten);
    const last = this.messages.value.at(-1)?.sequence ?? 0;
    for (let from = this.messages.value[0]?.sequence ?? 1; from <= last;) {
      const { messages } = await this.#fetchPage({ room, from: String(from) });
      if (room !== this.#room || messages.length === 0) return;
      const deleted = new Map(messages.filter((one) => one.deleted).map((one) => [one.sequence, one]));
      this.messages.value = this.messages.value.map((one) => deleted.get(one.sequence) ?? one);
      from = (messages.at(-1)?.sequence ?? last) + 1;
    }
  }

  /**
   * Finds the direct messages and mentions that have arrived since the last poll, and shows a notification for the
   * latest one in each room. Unjoined rooms are checked even if notifications are off, to keep `mentioned` current.
   */
  async #notify(before: readonly Room[], rooms: readonly Room[]): Promise<void> {
    const self = this.#self;
    for (const { name: room, joined, lastSequence } of rooms) {
      const from = (before.find(({ name }) => name === room)?.lastSequence ?? 0) + 1;
      const isSeen = room === this.#room && document.hasFocus();
      if ((joined && !this.notifier.isOn) || isSeen || lastSequence < from) continue;
      const { messages } = await this.#fetchPage({ room, from: String(from) }).catch(() => ({ messages: [] }));
      const forUser = messages.filter(({ from: author, text, deleted }) => {
        return author !== self && !deleted && (room.startsWith('@') || mentions(text, self));
      });
      this.#noteMentions(forUser);
      const last = forUser.at(-1);
      if (last !== undefined && this.notifier.isOn) this.notifier.notify(last);
    }
  }

  /**
   * Appends a page while the user reads an older part of the room. A short page means that the newest message has been
   * reached, so the store starts to follow the room.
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
        const { messages } = await this.#fetchPage({ room, from: String(from), limit: String(pageSize) });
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
    while (!visit.aborted && this.#isLoggedIn) {
      try {
        const last = lastBeforeGap(this.messages.value);
        const { messages } = await this.#fetchPage({ room, limit: String(pageSize) });
        if (visit.aborted) return;
        // Start afresh if the new page does not overlap the loaded messages. Either there is a gap after a long
        // interruption, or the chat was restored and the loaded messages may no longer exist.
        if (last !== undefined && !hasMessage(messages, last)) this.messages.value = [];
        this.#addMessages(messages);
        this.isLoaded.value = true;
        if (!this.#turn.isMine.value) {
          await this.#waitForNews(visit);
          continue;
        }
        await this.#listen(room, messages.at(-1)?.sequence ?? 0, visit);
        // The stream may have ended because the room was deleted, which `pollPeople` detects.
        if (!visit.aborted) await this.pollPeople();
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
      if (!visit.aborted && !isBroken.value) this.#addMessages([message]);
    });
    for (const type of ['ended', 'error']) source.addEventListener(type, () => (isBroken.value = true));
    await until(() => isBroken.value || !this.#turn.isMine.value, visit);
    source.close();
  }

  /** Waits until the list of rooms suggests that there are new messages, or until this tab may hold the stream. */
  #waitForNews(visit: AbortSignal): Promise<void> {
    const last = Math.max(lastBeforeGap(this.messages.value)?.sequence ?? 0, this.listed?.forgotten ?? 0);
    const roomsAtStart = this.rooms.value;
    const { failed } = this.#polls;
    // The first list after a failed poll is also treated as news. The chat may have been restored during the outage,
    // and then loaded messages may no longer exist.
    const hasNews = (): boolean =>
      this.rooms.value !== roomsAtStart && ((this.listed?.lastSequence ?? 0) !== last || this.#polls.failed > failed);
    return until(() => this.#turn.isMine.value || hasNews(), visit);
  }

  #send(one: Unsent): void {
    this.outbox.unsent = [...this.outbox.unsent, one];
    void this.#deliver();
  }

  /**
   * Sends the messages in the outbox one at a time, so that they keep their order. Each is retried until a server
   * confirms it or refuses it permanently, or the session ends. A refused message stays in the outbox with its
   * `problem`, and does not block later ones.
   */
  async #deliver(): Promise<void> {
    if (this.#isDelivering || !this.#isLoggedIn) return;
    this.#isDelivering = true;
    const next = (): Unsent | undefined =>
      this.outbox.unsent.find(({ problem, proof }) => (problem ?? proof) === undefined);
    for (let one = next(); one !== undefined; one = next()) {
      const { id, room, text, incarnation } = one;
      try {
        const request = { method: 'POST', body: { id, room, text }, incarnation } as const;
        const message = await this.#sessions.ask<Message>('/api/messages', request);
        if (isSameRoom(room, this.#room) && !this.isInPast.value) this.#addMessages([message]);
        this.#drop(one);
      } catch (cause) {
        const { isPassing, message: problem, code } = cause as ApiError;
        if (code === 'CHAT_NOT_LOGGED_IN') break; // it is sent after the next login
        if (isPassing) await pause();
        else this.outbox.unsent = this.outbox.unsent.map((other) => (other.id === id ? { ...other, problem } : other));
      }
    }
    this.#isDelivering = false;
  }

  /**
   * Sends messages that a closed tab may have left in the shared outbox. A message is treated as left over if it is
   * there at two consecutive polls. If the other tab is in fact still sending it, the servers deduplicate it by its id.
   */
  #deliverLeftOver(): void {
    const ids = this.outbox.unsent.map(({ id }) => id);
    if (ids.some((id) => this.#unsentAtLastPoll.has(id))) void this.#deliver();
    this.#unsentAtLastPoll = new Set(ids);
  }

  #drop(one: Unsent): void {
    this.outbox.unsent = this.outbox.unsent.filter(({ id }) => id !== one.id);
  }

  #addMessages(newer: readonly Message[]): void {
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
    const known = this.rooms.value.find(({ name }) => isSameRoom(name, room));
    if (room === undefined || sequence === undefined || known?.joined !== true) return;
    if (!this.isAtEnd.value || !document.hasFocus()) return;
    if (known.unread === 0 && known.lastSequence >= sequence) return;
    const read = { ...known, unread: 0, lastSequence: sequence };
    this.rooms.value = this.rooms.value.map((one) => (one === known ? read : one));
    await this.#post('/api/rooms/read', { room, sequence }).catch(() => {});
  }

  #fetchPage(query: Readonly<Record<string, string>>): Promise<MessagePage> {
    return this.#sessions.ask<MessagePage>(`/api/messages?${new URLSearchParams(query)}`);
  }

  #post<Result>(path: string, body: object): Promise<Result> {
    return this.#sessions.ask<Result>(path, { method: 'POST', body });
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
