// The sidebar of the chat view (chat-panel.tsx): the search field, the list of rooms, the list of people, and the
// dialog that creates a room. A person's entry links to the direct conversation with them, which is a room with a name
// such as `@bob`. The links and the search only change the URL's fragment, and main.tsx then opens the view.
import { signal } from '@preact/signals';
import type { JSX } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { isSameRoom, isWithClosedAccount, listsOf, nearestRoom, type Entry } from '../../src/web/messages.ts';
import { hashOf } from '../../src/web/place.ts';
import type { ChatStore } from './chat-store.ts';
import type { ApiError } from './requests.ts';
import { Icon, RoomName } from './signs.tsx';

interface RoomsProps {
  readonly chat: ChatStore;
  /** The room that is open, if any. */
  readonly room: string | undefined;
  /** The name of the logged-in user. */
  readonly self: string;
  /** The search text, if search results are shown. */
  readonly searched: string | undefined;
}

/**
 * Set this to a suggested name, which may be empty, to open the dialog for a new room. Undefined while it is closed.
 */
export const newRoom = signal<string | undefined>(undefined);

export function Rooms({ chat, room, self, searched }: RoomsProps): JSX.Element {
  const { rooms, people } = listsOf(chat.rooms.value, chat.people.value, self);
  return (
    <nav class="rooms" aria-label="Rooms and people">
      <SearchField key={searched} room={room} searched={searched} />
      <div class="lists">
        <header>
          <h2>Rooms</h2>
          <button class="quiet" onClick={() => (newRoom.value = '')}>
            <Icon kind="add" /> New room
          </button>
        </header>
        <List label="Rooms" entries={rooms} {...{ chat, room }} />
        {people.length > 0 && (
          <header>
            <h2>People</h2>
          </header>
        )}
        <List label="People" entries={people} {...{ chat, room }} />
      </div>
      {newRoom.value !== undefined && <NewRoom chat={chat} />}
    </nav>
  );
}

interface ListProps extends Pick<RoomsProps, 'chat' | 'room'> {
  readonly label: string;
  readonly entries: readonly Entry[];
}

/**
 * A list of links to rooms. It has a single tab stop, and the arrow keys move the focus within it.
 *
 * The servers count unread messages only in rooms that the user has joined. For any other room, the badge shows how
 * many messages mention the user (`chat.mentions.inUnjoinedRooms`).
 */
function List({ chat, room, label, entries }: ListProps): JSX.Element {
  const [focused, setFocused] = useState<string>();
  const tabStop = entries.find(({ name }) => isSameRoom(name, focused ?? room)) ?? entries[0];
  return (
    <ul aria-label={label} onKeyDown={(event) => moveFocus(event, 'a')} onFocusOut={() => setFocused(undefined)}>
      {entries.map(({ name, unread, invitedOnly = false }) => {
        const mentions = chat.mentions.inUnjoinedRooms.value.filter((message) => message.room === name).length;
        return (
          <li key={name}>
            <a
              href={hashOf({ part: 'chat', room: name })}
              aria-current={isSameRoom(name, room) ? 'page' : undefined}
              tabIndex={name === tabStop?.name ? 0 : -1}
              onFocus={() => setFocused(name)}
            >
              <RoomName room={name} isClosed={invitedOnly} />
              {isWithClosedAccount(name, chat.rooms.value, chat.people.value) && <small>(closed)</small>}
              {unread + mentions > 0 && (
                <span class="unread">
                  {unread || mentions}
                  <span class="sr">{unread > 0 ? ' unread' : ' with your name'}</span>
                </span>
              )}
            </a>
          </li>
        );
      })}
    </ul>
  );
}

/**
 * Handles ↑, ↓, Home and End by moving the focus among the elements that match `selector`. If none of them has the
 * focus yet, both arrow keys go to the last one.
 */
export function moveFocus(event: KeyboardEvent, selector: string): void {
  const items = [...(event.currentTarget as HTMLElement).querySelectorAll<HTMLElement>(selector)];
  const last = items.length - 1;
  const at = items.findIndex((item) => item.contains(document.activeElement));
  const next = { ArrowUp: at < 0 ? last : at - 1, ArrowDown: at < 0 ? last : at + 1, Home: 0, End: last }[event.key];
  if (next === undefined) return;
  event.preventDefault();
  items[next]?.focus();
}

function SearchField({ room, searched = '' }: Pick<RoomsProps, 'room' | 'searched'>): JSX.Element {
  const [words, setWords] = useState(searched);
  const search = (event: Event): void => {
    event.preventDefault();
    location.hash = hashOf(words.trim() === '' ? { part: 'chat', room } : { part: 'search', text: words.trim() });
  };
  return (
    <form role="search" onSubmit={search}>
      <input
        type="search"
        aria-label="Search all messages"
        placeholder="Search all messages"
        enterkeyhint="search"
        value={words}
        data-unsaved={(words.trim() !== '' && words.trim() !== searched) || undefined}
        onInput={(event) => setWords(event.currentTarget.value)}
      />
    </form>
  );
}

/** The two kinds of room, each with the route that creates it. Joining an unknown room creates it as a public room. */
const audiences = [
  { path: '/api/rooms/join', title: 'Everybody', about: 'All people with an account can read it and write in it.' },
  { path: '/api/rooms/create', title: 'Private room', about: 'Others do not see it. You choose who comes in.' },
] as const;

function Audience({ path, choose }: { readonly path: string; readonly choose: (path: string) => void }): JSX.Element {
  return (
    <fieldset class="audience">
      <legend>For whom?</legend>
      {audiences.map((one) => (
        <label key={one.path}>
          <input type="radio" name="audience" required checked={path === one.path} onChange={() => choose(one.path)} />
          <strong>{one.title}</strong> <small class="faint">{one.about}</small>
        </label>
      ))}
    </fieldset>
  );
}

/**
 * The dialog that asks for the name of a new room, and whether it is public or private. Neither kind is preselected,
 * because the choice cannot be changed later.
 */
function NewRoom({ chat }: Pick<RoomsProps, 'chat'>): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  const [typed, setTyped] = useState(newRoom.value ?? '');
  // The route of the chosen entry of `audiences`. It is empty until the user has chosen one.
  const [path, setPath] = useState('');
  const [isBusy, setBusy] = useState(false);
  const [problem, setProblem] = useState<string>();
  useLayoutEffect(() => dialog.current?.showModal(), []);

  // Turn what was typed into a valid name: `Team Büro` becomes `team-buro`. It is empty if nothing usable is left.
  const room = nearestRoom(typed);
  // While the request is in flight, the new room itself appears in the list, which must not be reported as a conflict.
  const exists = !isBusy && chat.rooms.value.some(({ name }) => name === room);
  const close = (): void => dialog.current?.close();
  const create = async (event: Event): Promise<void> => {
    event.preventDefault();
    setBusy(true);
    setProblem(undefined);
    try {
      await chat.change(path, { room });
    } catch (cause) {
      const { code, message } = cause as ApiError;
      setProblem(code === 'CHAT_ROOM_DENIED' ? 'A private room has this name. Choose another one.' : message);
      return setBusy(false);
    }
    close();
    location.hash = hashOf({ part: 'chat', room });
  };
  return (
    <dialog ref={dialog} class="panel" aria-labelledby="new-room" onClose={() => (newRoom.value = undefined)}>
      <h2 id="new-room">New room</h2>
      <form class="credentials" onSubmit={(event) => void create(event)}>
        <label>
          Name of the room
          <input
            required
            maxLength={64}
            autocapitalize="none"
            aria-describedby="room-rule"
            value={typed}
            onInput={(event) => setTyped(event.currentTarget.value)}
          />
        </label>
        <small id="room-rule" class="faint" role="status">
          {exists ? (
            <>
              This room exists.{' '}
              <a href={hashOf({ part: 'chat', room })} onClick={close}>
                Open {room}
              </a>
            </>
          ) : room === '' || room === typed ? (
            'Letters from a to z, digits, dots, - and _'
          ) : (
            `It will be called ${room}.`
          )}
        </small>
        <Audience path={path} choose={setPath} />
        {problem !== undefined && <p role="alert">{problem}</p>}
        <p class="row ends">
          <button type="button" onClick={close}>
            Cancel
          </button>
          <button class="primary" type="submit" disabled={room === '' || exists || isBusy}>
            Create room
          </button>
        </p>
      </form>
    </dialog>
  );
}
