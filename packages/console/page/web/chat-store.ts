import { batch, effect, signal } from '@preact/signals';
import {
  hasMessage,
  isSameRoom,
  lastBeforeGap,
  merged,
  peopleUrl,
  type Message,
  type Room,
  type RoomDetails,
} from '../../src/web/messages.ts';
import { hashOf, type Unsent } from '../../src/web/place.ts';
import { mentions, type SharedFile } from '../../src/web/text.ts';
import { forgetOrRemember, remembered } from '../browser.ts';
import { Notifier } from './notifier.ts';
import { StreamTurn } from './stream-turn.ts';
import { ApiError, fileUrl, requestId, type SessionStore } from './session.ts';
import type { Outbox } from './outbox.ts';

const pageSize = 100;
const roomsEveryMs = 3_000;
const againMs = 1_000;
/** If there are more and the newest one is in view, the page forgets the oldest ones. */
const messagesMax = 1_000;

const goneCode = 'CHAT_ROOM_UNKNOWN';

interface MessagePage {
  readonly messages: readonly Message[];
}

interface SearchResults extends MessagePage {
  /** There are more, or older messages were not searched. */
  readonly more: boolean;
}

/** Rooms and messages, kept up to date while somebody is logged in. */
export class ChatStore {
  readonly rooms = signal<readonly Room[]>([]);
  /** Whether a server has said which rooms there are. */
  readonly hasRooms = signal(false);
  /** Messages with the person's name in rooms that they have not joined. No server counts these as unread. */
  readonly mentioned = signal<readonly Message[]>([]);
  /** Of the open room, oldest first. */
  readonly messages = signal<readonly Message[]>([]);
  /** Whether a server has said which messages the open room has. */
  readonly isLoaded = signal(false);
  /** Whether the open room shows old messages that somebody looks for, and not the newest ones. */
  readonly isInPast = signal(false);
  /** The names of all accounts. */
  readonly people = signal<readonly string[]>([]);
  /** The people in the open room. Undefined: not known yet, or the servers have an older release. */
  readonly details = signal<RoomDetails | undefined>(undefined);
  readonly results = signal<SearchResults | undefined>(undefined);
  /** Whether the newest message is in view. */
  readonly isAtEnd = signal(true);
  /** Why the last thing did not work, in words. */
  readonly problem = signal<string | undefined>(undefined);
  /** Why the open room cannot be shown. */
  readonly refusal = signal<ApiError | undefined>(undefined);
  readonly outbox: Outbox;
  readonly #sessions: SessionStore;
  readonly notifier = new Notifier();
  #room: string | undefined;
  #at: number | undefined;
  /** The open room when it was first seen. Messages go only to that one, and not to a later one with its name. */
  #opened: RoomDetails | undefined;
  readonly #turn = new StreamTurn();
  /** Aborts when the open room is left. */
  #visit = new AbortController();
  /** The open room is joined as soon as the list of rooms has it. To join any other would create it. */
  #wantsToJoin = false;
  /** Numbers of the requests for the list of rooms, whose responses can overtake each other. */
  readonly #polls = { asked: 0, taken: 0, failed: 0 };
  #isDelivering = false;
  /** The ids of the messages that waited when the list of rooms last arrived. */
  #waited = new Set<string>();
  #isLoading = false;
  #isPolling = false;
  /** What the list of rooms said when the messages, the people and the results were last read. */
  #seen = { deleted: 0, members: 0, deletedAnywhere: 0 };
  #searched = '';

  constructor(sessions: SessionStore, outbox: Outbox) {
    this.#sessions = sessions;
    this.outbox = outbox;
    let wasIn = false;
    effect(() => {
      const isIn = this.#isIn;
      if (isIn && !wasIn) this.#begin();
      wasIn = isIn;
    });
    setInterval(() => {
      if (this.#isPolling) return;
      this.#isPolling = true;
      void this.#pollRooms().finally(() => (this.#isPolling = false));
    }, roomsEveryMs);
    addEventListener('focus', () => void this.#markRead());
    this.isAtEnd.subscribe(() => void this.#markRead());
  }

  /** @param at the sequence of a message that somebody looks for */
  open(room: string | undefined, at?: number): void {
    if (room === this.#room && at === this.#at) return;
    if (room !== this.#room) this.#opened = undefined;
    this.#show(room, at);
  }

  /** Whether the open room is gone, and another one has its name. */
  get hasSuccessor(): boolean {
    return this.refusal.value?.code === goneCode && this.listed !== undefined;
  }

  /** Opens the room that has this name now. */
  reopen(): void {
    this.#opened = undefined;
    this.#show(this.#room, this.#at);
  }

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
    this.problem.value = undefined;
    this.refusal.value = undefined;
    if (room !== undefined && this.#isIn) this.#enter(room);
  }

  /** The open room in the list of rooms. Undefined: it does not exist, or the list has not come yet. */
  get listed(): Room | undefined {
    return this.rooms.value.find(({ name }) => isSameRoom(name, this.#room));
  }

  async earlier(): Promise<void> {
    const first = this.messages.value[0]?.sequence ?? 1;
    const from = Math.max((this.listed?.forgotten ?? 0) + 1, first - pageSize);
    if (first > from) {
      await this.#load(from, first - from, (_room, messages) => {
        this.messages.value = merged(messages, this.messages.value);
      });
    }
  }

  /** Brings the newest message into view. */
  toEnd(): void {
    if (this.isInPast.value) location.hash = hashOf({ part: 'chat', room: this.#room });
    else this.isAtEnd.value = true;
  }

  /** Loads the messages after old ones, until the newest ones are reached. */
  async later(): Promise<void> {
    const last = this.messages.value.at(-1)?.sequence ?? 0;
    if (this.isInPast.value) await this.#load(last + 1, pageSize, (room, messages) => this.#takeOld(room, messages));
  }

  /** Loads a part of the open room, unless another part is on its way. */
  async #load(from: number, limit: number, take: (room: string, messages: readonly Message[]) => void): Promise<void> {
    const [room, at] = [this.#room ?? '', this.#at];
    if (this.#isLoading) return;
    this.#isLoading = true;
    await this.#attempt(async () => {
      const { messages } = await this.#page({ room, from: String(from), limit: String(limit) });
      if (room === this.#room && at === this.#at) take(room, messages);
    });
    this.#isLoading = false;
  }

  async search(text: string): Promise<void> {
    this.results.value = undefined;
    this.#searched = text;
    await this.#attempt(() => this.#find());
  }

  async #find(): Promise<void> {
    const text = this.#searched;
    const found = await this.#sessions.ask<SearchResults>(`/api/search?${new URLSearchParams({ text })}`);
    if (text === this.#searched) this.results.value = found;
  }

  /** Asks again who is in the open room, and who has an account. */
  async pollPeople(): Promise<void> {
    const [room, opened] = [this.#room, this.#opened];
    const { ask } = this.#sessions;
    const [people, details] = await Promise.all([
      ask<{ readonly users: readonly string[] }>('/api/users').catch(() => undefined),
      room === undefined ? undefined : ask<RoomDetails>(peopleUrl(room)).catch(() => undefined),
    ]);
    if (people !== undefined) this.people.value = people.users;
    if (room !== this.#room) return;

    if (details?.incarnation !== undefined && !room?.startsWith('@')) this.#opened ??= details;
    const isOther =
      this.#opened !== undefined &&
      details?.createdAt !== undefined &&
      details.incarnation !== this.#opened.incarnation;
    if (!isOther) this.details.value = details;
    else if (opened === this.#opened) this.#close(); // otherwise, a later response has overtaken this one
  }

  /** Changes the people in the open room. Resolves with the response. Undefined: refused, and the page says why. */
  async change<Result extends object>(path: string, body: object): Promise<Result | undefined> {
    let response: Result | undefined;
    await this.#attempt(async () => {
      response = await this.#post<Result>(path, body);
      await Promise.all([this.pollPeople(), this.#pollRooms()]);
    }, true);
    return response;
  }

  /** Leaves a room. False: it was refused, and the page says why. */
  async leave(room: string): Promise<boolean> {
    const known = this.rooms.value.find(({ name }) => isSameRoom(name, room));
    if (known !== undefined && known.invitedOnly !== true) {
      forgetOrRemember(this.#leftKey(known.name), String(known.lastSequence));
    }
    return (await this.change('/api/rooms/leave', { room })) !== undefined;
  }

  /** Deletes a room. False: it was refused, and the page says why. */
  async deleteRoom(room: string): Promise<boolean> {
    return (await this.change('/api/rooms/delete', { room })) !== undefined;
  }

  /** In the storage of the browser: the last message of an open room when the person left it. */
  #leftKey(room: string): string {
    return `grp-left ${this.#self} ${room}`;
  }

  get #self(): string {
    return this.#sessions.session.value?.name ?? '';
  }

  send(text: string): void {
    if (this.#room === undefined) return;
    this.toEnd();
    this.#turn.take();
    this.#send({ id: requestId(), room: this.#room, text, incarnation: this.#opened?.incarnation });
  }

  /** Sends a message that was refused. */
  sendAgain(one: Unsent): void {
    this.#drop(one);
    this.#send({ ...one, problem: undefined });
  }

  /** Moves a message that was refused back to the field. */
  edit(one: Unsent): void {
    this.#drop(one);
    const draft = this.outbox.draft(one.room);
    this.outbox.setDraft(one.room, draft === '' ? one.text : `${one.text}\n${draft}`);
  }

  /** @param files are deleted first, so that the message stays for another try if that fails */
  async remove({ room, sequence }: Message, files: readonly SharedFile[]): Promise<void> {
    await this.#attempt(async () => {
      for (const { path, version } of files) {
        const url = `${fileUrl(path)}${version === undefined ? '' : `?if-version=${version}`}`;
        await this.#sessions.ask(url, { method: 'DELETE' }).catch((cause: ApiError) => {
          // It is deleted already, or somebody has replaced it.
          if (cause.code !== 'DFS_NOT_FOUND' && cause.code !== 'DFS_CONFLICT') throw cause;
        });
      }
      await this.#post('/api/messages/delete', { room, sequence });
      this.messages.value = this.messages.value.map((one) =>
        one.sequence === sequence ? { ...one, deleted: true, text: '' } : one,
      );
    });
  }

  get #isIn(): boolean {
    return Boolean(this.#sessions.session.value);
  }

  #begin(): void {
    const session = this.#sessions.session.value;
    if (session) this.outbox.open(session);
    void this.#pollRooms();
    if (this.#room === undefined) void this.pollPeople();
    else this.#enter(this.#room);
    void this.#deliver();
  }

  #enter(room: string): void {
    this.#visit.abort();
    this.#visit = new AbortController();
    this.#turn.take();
    void (this.#at === undefined ? this.#follow(room) : this.#loadHistoryAt(room, this.#at));
    this.#wantsToJoin = !room.startsWith('@');
    void Promise.all([this.pollPeople(), this.#pollRooms()]);
  }

  /** Only joined rooms count unread messages. */
  async #join(): Promise<void> {
    const { listed } = this;
    if (!this.#wantsToJoin || listed === undefined) return;
    this.#wantsToJoin = false;
    if (listed.joined) return;
    await this.#attempt(async () => {
      await this.#post('/api/rooms/join', { room: listed.name });
      await Promise.all([this.pollPeople(), this.#pollRooms()]);
    });
  }

  /** Closes the open room if it has left the list, so that no message creates it again. */
  #noteGone(wasListed: boolean): void {
    const [room, isListed] = [this.#room, this.listed !== undefined];
    if (room === undefined) return;
    // What somebody has begun to write for a private room must not turn up in the field of another one.
    if (this.hasSuccessor && this.#opened?.invitedOnly !== true) this.reopen();
    if (wasListed && !isListed) this.#close();
  }

  #close(): void {
    this.#wantsToJoin = false;
    this.#visit.abort();
    this.messages.value = [];
    this.details.value = undefined;
    this.refusal.value = new ApiError(goneCode, 'This room was deleted, or you are no longer in it.', false);
  }

  async #pollRooms(): Promise<void> {
    if (!this.#isIn) return;
    const { ask, awaySince, stalledSince } = this.#sessions;
    const askedAt = Date.now();
    const number = ++this.#polls.asked;
    const response = await ask<{ readonly rooms: readonly Room[] }>('/api/rooms').catch((cause: ApiError) => {
      this.#polls.failed++;
      if (cause.isPassing && awaySince.value === undefined) stalledSince.value ??= askedAt;
    });
    if (response === undefined || number < this.#polls.taken) return;
    this.#polls.taken = number;
    stalledSince.value = undefined;
    this.#deliverLeftOver();
    const before = this.hasRooms.value ? this.rooms.value : undefined;
    batch(() => {
      const wasListed = this.listed !== undefined;
      this.rooms.value = response.rooms;
      this.#noteGone(wasListed);
      this.hasRooms.value = true;
      this.#noteMentions([]);
    });
    await this.#join();
    await this.#followChanges(response.rooms);
    await (before === undefined ? this.#findMentions() : this.#notify(before, response.rooms));
  }

  /** Looks for the mentions from the time before this page was opened. */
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

  /** Adds mentions, and forgets those in rooms that the person has joined since. */
  #noteMentions(more: readonly Message[]): void {
    const outside = new Set(this.rooms.value.filter(({ joined }) => !joined).map(({ name }) => name));
    const all = new Map([...this.mentioned.value, ...more].map((one) => [`${one.room} ${one.sequence}`, one]));
    this.mentioned.value = [...all.values()].filter(({ room }) => outside.has(room)).slice(-messagesMax);
  }

  /** The stream of a room has only new messages. Deletions and other people show in the list of rooms. */
  async #followChanges(rooms: readonly Room[]): Promise<void> {
    const [room, seen] = [this.#room, this.#seen];
    const { deletedMessages: deleted = 0, members = 0 } = rooms.find(({ name }) => isSameRoom(name, room)) ?? {};
    const deletedAnywhere = rooms.reduce((sum, { deletedMessages = 0 }) => sum + deletedMessages, 0);
    if (room !== undefined && !this.isLoaded.value) return;
    try {
      if (room !== undefined && deleted !== seen.deleted) await this.#findDeleted(room);
      if (members !== seen.members || deleted !== seen.deleted) await this.pollPeople();
      if (deletedAnywhere !== seen.deletedAnywhere && this.results.value !== undefined) await this.#find();
      if (this.#seen === seen) this.#seen = { deleted, members, deletedAnywhere };
    } catch {
      // The next poll of the rooms tries again.
    }
  }

  /** Reads the shown messages again. */
  async #findDeleted(room: string): Promise<void> {
    const forgotten = this.listed?.forgotten ?? 0;
    this.messages.value = this.messages.value.filter(({ sequence }) => sequence > forgotten);
    const last = this.messages.value.at(-1)?.sequence ?? 0;
    for (let from = this.messages.value[0]?.sequence ?? 1; from <= last;) {
      const { messages } = await this.#page({ room, from: String(from) });
      if (room !== this.#room || messages.length === 0) return;
      const deleted = new Map(messages.filter((one) => one.deleted).map((one) => [one.sequence, one]));
      this.messages.value = this.messages.value.map((one) => deleted.get(one.sequence) ?? one);
      from = (messages.at(-1)?.sequence ?? last) + 1;
    }
  }

  /** Reports direct messages and mentions that have arrived since the last poll. */
  async #notify(before: readonly Room[], rooms: readonly Room[]): Promise<void> {
    const self = this.#self;
    for (const { name: room, joined, lastSequence } of rooms) {
      const from = (before.find(({ name }) => name === room)?.lastSequence ?? 0) + 1;
      const isSeen = room === this.#room && document.hasFocus();
      if ((joined && !this.notifier.isOn) || isSeen || lastSequence < from) continue;
      const { messages } = await this.#page({ room, from: String(from) }).catch(() => ({ messages: [] }));
      const wanted = messages.filter(({ from: author, text, deleted }) => {
        return author !== self && !deleted && (room.startsWith('@') || mentions(text, self));
      });
      this.#noteMentions(wanted);
      const last = wanted.at(-1);
      if (last !== undefined && this.notifier.isOn) this.notifier.notify(last);
    }
  }

  /** Adds a page after old messages. If it is short, it ends with the newest one. */
  #takeOld(room: string, messages: readonly Message[]): void {
    if (room !== this.#room) return;
    this.isLoaded.value = true;
    this.messages.value = merged(this.messages.value, messages);
    this.isInPast.value = messages.length === pageSize;
    if (!this.isInPast.value) void this.#follow(room);
  }

  async #loadHistoryAt(room: string, at: number): Promise<void> {
    this.refusal.value = undefined;
    try {
      const from = Math.max(1, at - pageSize / 2);
      const { messages } = await this.#page({ room, from: String(from), limit: String(pageSize) });
      if (at === this.#at) this.#takeOld(room, messages);
    } catch (cause) {
      if (!(cause as ApiError).isPassing) this.refusal.value = cause as ApiError;
    }
  }

  /** The newest messages, then what comes. A stream that breaks is opened again after the last message. */
  async #follow(room: string): Promise<void> {
    this.refusal.value = undefined;
    const { signal: left } = this.#visit;
    while (!left.aborted && this.#isIn) {
      try {
        const last = lastBeforeGap(this.messages.value);
        const { messages } = await this.#page({ room, limit: String(pageSize) });
        if (left.aborted) return;
        // After a long interruption, messages are missing in between. After a restore, the shown ones may be gone.
        if (last !== undefined && !hasMessage(messages, last)) this.messages.value = [];
        this.#take(messages);
        this.isLoaded.value = true;
        if (!this.#turn.isMine.value) {
          await this.#news(left);
          continue;
        }
        await this.#listen(room, messages.at(-1)?.sequence ?? 0, left);
        if (!left.aborted) await this.pollPeople(); // the stream also ends with its room
      } catch (cause) {
        if (left.aborted) return;
        if (!(cause as ApiError).isPassing) {
          this.refusal.value = cause as ApiError;
          return;
        }
      }
      await pause();
    }
  }

  /** Takes the messages after the sequence `known`, until the stream breaks or another tab needs it. */
  async #listen(room: string, known: number, left: AbortSignal): Promise<void> {
    let after = known;
    const source = new EventSource(`/api/stream?${new URLSearchParams({ room, after: String(after) })}`);
    const isBroken = signal(false);
    source.addEventListener('message', ({ data }) => {
      const message = JSON.parse(String(data)) as Message;
      // Sequences go back only after a restore. The room is then loaded again.
      if (message.sequence <= after) isBroken.value = true;
      after = message.sequence;
      if (!left.aborted && !isBroken.value) this.#take([message]);
    });
    for (const type of ['ended', 'error']) source.addEventListener(type, () => (isBroken.value = true));
    await until(() => isBroken.value || !this.#turn.isMine.value, left);
    source.close();
  }

  /** Without the stream, waits until the list of rooms shows a new message, or this tab gets its turn. */
  #news(left: AbortSignal): Promise<void> {
    const last = Math.max(lastBeforeGap(this.messages.value)?.sequence ?? 0, this.listed?.forgotten ?? 0);
    const known = this.rooms.value;
    const { failed } = this.#polls;
    // After an outage, the chat may be a restored one, in which the same sequence is another message.
    const hasNews = (): boolean =>
      this.rooms.value !== known && ((this.listed?.lastSequence ?? 0) !== last || this.#polls.failed > failed);
    return until(() => this.#turn.isMine.value || hasNews(), left);
  }

  #send(one: Unsent): void {
    this.outbox.unsent = [...this.outbox.unsent, one];
    void this.#deliver();
  }

  /**
   * Sends the waiting messages one after the other, so that they keep their order. Each is repeated until a server
   * confirms it or refuses it permanently, or its author has logged out.
   */
  async #deliver(): Promise<void> {
    if (this.#isDelivering) return;
    this.#isDelivering = true;
    const next = (): Unsent | undefined => this.outbox.unsent.find(({ problem }) => problem === undefined);
    for (let one = next(); one !== undefined; one = next()) {
      const { id, room, text, incarnation } = one;
      try {
        const request = { method: 'POST', body: { id, room, text }, incarnation } as const;
        const message = await this.#sessions.ask<Message>('/api/messages', request);
        if (isSameRoom(room, this.#room) && !this.isInPast.value) this.#take([message]);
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
   * Sends what another tab has left: a message that has waited from one list of rooms to the next. If that tab is still
   * open and sends it, too, the servers store it once, because it has one id.
   */
  #deliverLeftOver(): void {
    const ids = this.outbox.unsent.map(({ id }) => id);
    if (ids.some((id) => this.#waited.has(id))) void this.#deliver();
    this.#waited = new Set(ids);
  }

  #drop(one: Unsent): void {
    this.outbox.unsent = this.outbox.unsent.filter(({ id }) => id !== one.id);
  }

  #take(newer: readonly Message[]): void {
    const all = merged(this.messages.value, newer);
    this.messages.value = this.isAtEnd.value && all.length > messagesMax ? all.slice(-pageSize) : all;
    void this.#markRead();
  }

  async #markRead(): Promise<void> {
    const room = this.#room;
    const sequence = lastBeforeGap(this.messages.value)?.sequence;
    const known = this.rooms.value.find(({ name }) => isSameRoom(name, room));
    if (room === undefined || sequence === undefined || known?.joined !== true) return;
    if (!this.isAtEnd.value || !document.hasFocus()) return;
    if (known.unread === 0 && known.lastSequence >= sequence) return;
    const read = { ...known, unread: 0, lastSequence: sequence };
    this.rooms.value = this.rooms.value.map((one) => (one === known ? read : one));
    await this.#post('/api/rooms/read', { room, sequence }).catch(() => {});
  }

  /** Shows what went wrong, unless the page says already that the node is away. */
  async #attempt(work: () => Promise<unknown>, showsAll = false): Promise<void> {
    this.problem.value = undefined;
    try {
      await work();
    } catch (cause) {
      if (showsAll || !(cause as ApiError).isPassing) this.problem.value = (cause as ApiError).message;
    }
  }

  #page(query: Readonly<Record<string, string>>): Promise<MessagePage> {
    return this.#sessions.ask<MessagePage>(`/api/messages?${new URLSearchParams(query)}`);
  }

  #post<Result>(path: string, body: object): Promise<Result> {
    return this.#sessions.ask<Result>(path, { method: 'POST', body });
  }
}

function pause(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, againMs));
}

/** Waits until a condition of signals holds, or `left` aborts. */
async function until(holds: () => boolean, left: AbortSignal): Promise<void> {
  const over = new AbortController();
  await new Promise<void>((resolve) => {
    const stop = effect(() => (holds() || left.aborted ? resolve() : undefined));
    over.signal.addEventListener('abort', stop);
    left.addEventListener('abort', () => resolve(), { signal: over.signal });
  });
  over.abort();
}
