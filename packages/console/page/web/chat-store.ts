// The state of the web page's chat. The components render its signals and call its methods.
//
// This class polls the list of rooms, and decides what that list means for the current room (the one on the screen).
// The counters in the list reveal deleted messages, changes of membership, and new messages in other rooms. The
// messages themselves are left to its parts: `timeline`, `sender`, `search` and `mentions`.
//
// A room whose name starts with `@`, such as `@bob`, is a direct conversation. A room can be deleted and another
// created with the same name, so the servers give each room a unique "incarnation".
//
// Requests go through `sessions.ask`, which throws an `ApiError`. Its `isPassing` is true if the error is transient.
import { batch, effect, signal, untracked } from '@preact/signals';
import { isSameRoom, peopleUrl, type Message, type Room, type RoomDetails } from '../../src/web/messages.ts';
import { plainText, type SharedFile } from '../../src/web/text.ts';
import { Mentions } from './mentions.ts';
import type { Outbox } from './outbox.ts';
import { ApiError, fileUrl, requestId } from './requests.ts';
import { Search } from './search.ts';
import { Sender } from './sender.ts';
import type { SessionStore } from './session.ts';
import { Timeline } from './timeline.ts';

const roomsEveryMs = 3_000;

/** The error code for a room that has been deleted, or that the user is no longer in. */
const goneCode = 'CHAT_ROOM_UNKNOWN';

export class ChatStore {
  readonly rooms = signal<readonly Room[]>([]);
  /** Whether the list of rooms has been loaded. */
  readonly hasRooms = signal(false);
  /** The names of all accounts. */
  readonly people = signal<readonly string[]>([]);
  /** The members and invitations of the current room. Undefined until they are loaded, or if they are refused. */
  readonly details = signal<RoomDetails | undefined>(undefined);
  readonly timeline: Timeline;
  readonly sender: Sender;
  readonly search: Search;
  readonly mentions: Mentions;
  readonly outbox: Outbox;
  readonly #sessions: SessionStore;
  /**
   * The details of the current room when they were first loaded. Messages are sent with its incarnation, so that they
   * cannot end up in a later room of the same name. It stays undefined for a direct conversation.
   */
  #openedDetails: RoomDetails | undefined;
  /**
   * Whether the current room still has to be joined. Joining waits until the room appears in the list of rooms, because
   * joining an unknown room would create it.
   */
  #wantsToJoin = false;
  /** The requests for the list of rooms are numbered, because their responses can arrive out of order. */
  readonly #polls = { lastSent: 0, lastApplied: 0, failedCount: 0 };
  /** Whether a request of the last `pollPeople` had a transient error. */
  #mustRetryPeople = false;
  /** The counters of the list of rooms that `#refreshStale` last acted on. */
  #handledCounts = { deletedHere: 0, membersHere: 0, deletedAnywhere: 0 };

  constructor(sessions: SessionStore, outbox: Outbox) {
    this.#sessions = sessions;
    this.outbox = outbox;
    this.timeline = new Timeline({
      sessions,
      outbox,
      rooms: this.rooms,
      failedPollCount: () => this.#polls.failedCount,
      // The stream may have ended because the room was deleted, which `pollPeople` detects.
      onStreamEnded: () => this.pollPeople(),
    });
    this.sender = new Sender(
      sessions,
      outbox,
      (room, message) => {
        if (isSameRoom(room, this.#room) && !this.timeline.isInPast.value) this.timeline.add([message]);
      },
      ({ room, text }, problem) => {
        // The current room shows the message itself. Another room may no longer be in the user's list.
        if (!isSameRoom(room, this.#room)) {
          outbox.fail(`Your message to ${room} is not sent: ${problem} You wrote: ${plainText(text)}`);
        }
      },
    );
    this.search = new Search(sessions);
    this.mentions = new Mentions(sessions, this.rooms);

    let wasLoggedIn = false;
    effect(() => {
      const isLoggedIn = this.#isLoggedIn;
      if (isLoggedIn && !wasLoggedIn) untracked(() => this.#begin());
      wasLoggedIn = isLoggedIn;
    });
    let isPolling = false;
    setInterval(() => {
      if (isPolling) return;
      isPolling = true;
      void this.#pollRooms().finally(() => (isPolling = false));
    }, roomsEveryMs);
  }

  /**
   * Makes `room` the current room, or shows no room if it is undefined.
   * @param at the sequence number of a message to show instead of the newest ones
   */
  open(room: string | undefined, at?: number): void {
    if (room === this.#room && at === this.timeline.at) return;
    if (room !== this.#room) this.#openedDetails = undefined;
    this.#show(room, at);
  }

  /** Whether the current room is gone, and a different room now has its name. */
  get hasSuccessor(): boolean {
    return this.timeline.refusal.value?.code === goneCode && this.listed !== undefined;
  }

  /** Opens the successor of the current room (see `hasSuccessor`). */
  reopen(): void {
    this.#openedDetails = undefined;
    this.#show(this.#room, this.timeline.at);
  }

  /** Discards the state of the previous room, and starts to load `room` if a user is logged in. */
  #show(room: string | undefined, at: number | undefined): void {
    this.timeline.reset(room, at);
    this.#handledCounts = { ...this.#handledCounts, deletedHere: 0, membersHere: 0 };
    this.details.value = undefined;
    if (room !== undefined && this.#isLoggedIn) this.#enter(room);
  }

  get #room(): string | undefined {
    return this.timeline.room;
  }

  /** The current room's entry in the list of rooms. Undefined if it has none, or the list has not been loaded yet. */
  get listed(): Room | undefined {
    return this.timeline.listed;
  }

  /**
   * Reloads the names of all accounts and the details of the current room. Closes the room if it has been deleted or
   * replaced since it was opened.
   */
  async pollPeople(): Promise<void> {
    const [room, opened] = [this.#room, this.#openedDetails];
    const { ask } = this.#sessions;
    this.#mustRetryPeople = false;
    const noteError = ({ isPassing }: ApiError): undefined => void (this.#mustRetryPeople ||= isPassing);
    const [people, details] = await Promise.all([
      ask<{ readonly users: readonly string[] }>('/api/users').catch(noteError),
      room === undefined ? undefined : ask<RoomDetails>(peopleUrl(room)).catch(noteError),
    ]);
    if (people !== undefined) this.people.value = people.users;
    if (room !== this.#room || (details === undefined && this.#mustRetryPeople)) return;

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
    if (known !== undefined) this.mentions.noteLeaving(known);
    return (await this.tryChange('/api/rooms/leave', { room }, `Your membership of ${room}`, 'ended')) !== undefined;
  }

  /** Deletes a room. Returns false if that failed. */
  async deleteRoom(room: string): Promise<boolean> {
    return (await this.tryChange('/api/rooms/delete', { room }, `The room ${room}`, 'deleted')) !== undefined;
  }

  /** Queues a message for the current room, and scrolls to the end. */
  send(text: string): void {
    if (this.#room === undefined) return;
    this.timeline.toEnd();
    this.timeline.streamTurn.take();
    this.sender.send({ id: requestId(), room: this.#room, text, incarnation: this.#openedDetails?.incarnation });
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
      if (isSameRoom(room, this.#room)) this.timeline.markDeleted(sequence);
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
    void this.sender.deliver();
  }

  /** Starts to load the room's messages and members. `#join` joins it after the list of rooms has arrived. */
  #enter(room: string): void {
    this.timeline.start();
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
    this.details.value = undefined;
    this.timeline.close(new ApiError(goneCode, 'This room was deleted, or you are no longer in it.', false));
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
    const number = ++this.#polls.lastSent;
    const response = await ask<{ readonly rooms: readonly Room[] }>('/api/rooms').catch((cause: ApiError) => {
      this.#polls.failedCount++;
      if (cause.isPassing && awaySince.value === undefined) stalledSince.value ??= askedAt;
    });
    if (response === undefined || number < this.#polls.lastApplied) return;
    this.#polls.lastApplied = number;

    // The chat works, so apply the new list.
    stalledSince.value = undefined;
    this.sender.deliverLeftOver();
    const before = this.hasRooms.value ? this.rooms.value : undefined;
    batch(() => {
      const wasListed = this.listed !== undefined;
      this.rooms.value = response.rooms;
      this.#handleGoneRoom(wasListed);
      this.hasRooms.value = true;
      this.mentions.update();
    });

    // Make the further requests that the new list calls for.
    await this.#join();
    await this.#refreshStale(response.rooms);
    const isSeen = (room: string): boolean => room === this.#room && document.hasFocus();
    await (before === undefined ? this.mentions.findEarlier() : this.mentions.findNew(before, response.rooms, isSeen));
  }

  /**
   * Reloads the messages, people or search results that have become stale. A room's stream carries only new messages,
   * so deletions and changes of membership are detected from the counters in the list of rooms.
   */
  async #refreshStale(rooms: readonly Room[]): Promise<void> {
    const [room, handled] = [this.#room, this.#handledCounts];
    if (room !== undefined && !this.timeline.isLoaded.value) return;
    const current = rooms.find(({ name }) => isSameRoom(name, room));
    const counts = {
      deletedHere: current?.deletedMessages ?? 0,
      membersHere: current?.members ?? 0,
      deletedAnywhere: rooms.reduce((sum, { deletedMessages = 0 }) => sum + deletedMessages, 0),
    };
    const hasChanged = (name: keyof typeof counts): boolean => counts[name] !== handled[name];
    try {
      if (room !== undefined && hasChanged('deletedHere')) await this.timeline.refreshDeleted(room);
      if (this.#mustRetryPeople || hasChanged('membersHere') || hasChanged('deletedHere')) await this.pollPeople();
      if (hasChanged('deletedAnywhere') && this.search.results.value !== undefined) await this.search.refresh();
      // If the user switched rooms during these requests, the counters have been reset and must stay so.
      if (this.#handledCounts === handled) this.#handledCounts = counts;
    } catch {
      // The next poll of the rooms tries again.
    }
  }

  #post<Result>(path: string, body: object): Promise<Result> {
    return this.#sessions.ask<Result>(path, { method: 'POST', body });
  }
}
