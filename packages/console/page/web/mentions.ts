// Finds the messages that are meant for the user: direct messages, and those that mention their name. It shows
// notifications for them, and keeps the mentions in rooms that the user has not joined, because the servers count
// unread messages only in joined rooms. `ChatStore` calls it whenever the list of rooms arrives.
import { signal, type ReadonlySignal } from '@preact/signals';
import type { Message, Room } from '../../src/web/messages.ts';
import { mentions } from '../../src/web/text.ts';
import { forgetOrRemember, remembered } from '../browser.ts';
import { fetchMessages, searchMessages } from './message-pages.ts';
import { Notifier } from './notifier.ts';
import type { SessionStore } from './session.ts';

const mentionsMax = 1_000;

export class Mentions {
  readonly inUnjoinedRooms = signal<readonly Message[]>([]);
  readonly notifier = new Notifier();
  readonly #sessions: SessionStore;
  readonly #rooms: ReadonlySignal<readonly Room[]>;

  constructor(sessions: SessionStore, rooms: ReadonlySignal<readonly Room[]>) {
    this.#sessions = sessions;
    this.#rooms = rooms;
  }

  /** Searches the rooms that the user has not joined for mentions from before this page was loaded. */
  async findEarlier(): Promise<void> {
    if (this.#rooms.value.every(({ joined, lastSequence }) => joined || lastSequence === 0)) return;
    const self = this.#self;
    const { messages } = await searchMessages(this.#sessions, `@${self}`).catch(() => ({ messages: [] }));
    this.update(
      messages.filter(({ room, sequence, from, text }) => {
        return from !== self && mentions(text, self) && sequence > Number(remembered(this.#leftKey(room)) ?? 0);
      }),
    );
  }

  /**
   * Finds the messages for the user that have arrived between two lists of rooms, and shows a notification for the
   * latest one in each room. Unjoined rooms are checked even if notifications are off.
   * @param isSeen whether the user is looking at a room, which is then skipped
   */
  async findNew(before: readonly Room[], rooms: readonly Room[], isSeen: (room: string) => boolean): Promise<void> {
    const self = this.#self;
    for (const { name: room, joined, lastSequence } of rooms) {
      const from = (before.find(({ name }) => name === room)?.lastSequence ?? 0) + 1;
      if ((joined && !this.notifier.isOn) || isSeen(room) || lastSequence < from) continue;
      const { messages } = await fetchMessages(this.#sessions, { room, from: String(from) }).catch(() => ({
        messages: [],
      }));
      const forUser = messages.filter(({ from: author, text, deleted }) => {
        return author !== self && !deleted && (room.startsWith('@') || mentions(text, self));
      });
      this.update(forUser);
      const last = forUser.at(-1);
      if (last !== undefined && this.notifier.isOn) this.notifier.notify(last);
    }
  }

  /** Adds to `inUnjoinedRooms`, and drops the mentions in rooms that the user has since joined or that are gone. */
  update(more: readonly Message[] = []): void {
    const unjoined = new Set(this.#rooms.value.filter(({ joined }) => !joined).map(({ name }) => name));
    const all = new Map([...this.inUnjoinedRooms.value, ...more].map((one) => [`${one.room} ${one.sequence}`, one]));
    this.inUnjoinedRooms.value = [...all.values()].filter(({ room }) => unjoined.has(room)).slice(-mentionsMax);
  }

  /** Remembers how far a public room had got when the user left it, so that `findEarlier` ignores older mentions. */
  noteLeaving({ name, lastSequence, invitedOnly }: Room): void {
    if (invitedOnly !== true) forgetOrRemember(this.#leftKey(name), String(lastSequence));
  }

  #leftKey(room: string): string {
    return `grp-left ${this.#self} ${room}`;
  }

  get #self(): string {
    return this.#sessions.session.value?.name ?? '';
  }
}
