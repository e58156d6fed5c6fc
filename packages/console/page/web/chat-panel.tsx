// The chat view of the web page. It shows the sidebar (rooms.tsx) next to either the current room or the results of a
// search. A room consists of a header, the scrolling list of messages (`Log`), and the form for a new message
// (composer.tsx). A room whose name starts with `@` is a direct conversation.
//
// The data comes from the `ChatStore`. Most of the logic in this file is in `Log`, which manages the scroll position
// and loads more messages as the user scrolls. A message's `sequence` is its number within its room, starting at 1.
import type { JSX, RefObject } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { isSameRoom, isWithClosedAccount, nearestRoom, sequenceBefore, timeText } from '../../src/web/messages.ts';
import { hashOf } from '../../src/web/place.ts';
import { attach, Composer, type ComposerProps } from './composer.tsx';
import { PeoplePanel } from './people-panel.tsx';
import { useDrop } from './file-panel.tsx';
import { OneMessage, Waiting } from './message.tsx';
import { newRoom, moveFocus, Rooms } from './rooms.tsx';
import { loadText, type ApiError } from './requests.ts';
import { Icon, RoomName } from './signs.tsx';
import type { ChatStore } from './chat-store.ts';

interface ChatPanelProps extends Omit<ComposerProps, 'room'> {
  readonly room: string | undefined;
  /** The sequence number of a message to scroll to and highlight, such as a search hit. */
  readonly at: number | undefined;
  /** The search text, if search results are shown. */
  readonly searched: string | undefined;
}

/** Shows the sidebar and the current room or search. On a phone, `data-open` makes the style sheet hide the sidebar. */
export function ChatPanel(props: ChatPanelProps): JSX.Element {
  const { room, searched, at } = props;
  return (
    <div class="chat" data-open={room === undefined && searched === undefined ? undefined : true}>
      <Rooms {...props} />
      {searched !== undefined && <Results key={searched} {...props} searched={searched} />}
      {searched === undefined && room === undefined && <NoRoom chat={props.chat} />}
      {room !== undefined && <OpenRoom key={`${room} ${at}`} {...props} room={room} />}
    </div>
  );
}

/** The placeholder that is shown when no room is selected. */
function NoRoom({ chat }: Pick<ChatPanelProps, 'chat'>): JSX.Element {
  return (
    <div class="no-room">
      {chat.hasRooms.value && (
        <>
          <h2>You are in no room yet</h2>
          <p class="faint">Choose a room or a person from the lists, or make a room for your team.</p>
          <button class="primary" onClick={() => (newRoom.value = '')}>
            Make a room
          </button>
        </>
      )}
    </div>
  );
}

/** A link back to the sidebar, for phones, which show either the sidebar or a room. */
function Back(): JSX.Element {
  return (
    <a class="back" href={hashOf({ part: 'chat', room: undefined })} aria-label="Rooms and people">
      <Icon kind="back" />
    </a>
  );
}

/** Runs a search and shows the matching messages, newest first. */
function Results({ chat, searched, ...props }: ChatPanelProps & { readonly searched: string }): JSX.Element {
  useLayoutEffect(() => {
    const shown = new AbortController();
    void chat.search.start(searched, shown.signal);
    return () => shown.abort();
  }, [searched]);
  const error = chat.search.error.value;
  const results = chat.search.results.value;
  return (
    <section class="room" aria-label="Search results">
      <header>
        <Back />
        <h2>
          <span class="room-name" dir="auto">
            Messages with “{searched}”
          </span>
        </h2>
      </header>
      <div class="messages" tabIndex={0} role="group" aria-label="Messages" onKeyDown={moveInLog}>
        {results === undefined && (
          <p class="empty" role={error === undefined ? undefined : 'alert'}>
            {error === undefined ? 'One moment …' : loadText('The results', error)}
          </p>
        )}
        {results?.messages.length === 0 && <p class="empty">No message has these words.</p>}
        {results?.messages.map((message) => (
          <OneMessage
            key={`${message.room} ${message.sequence}`}
            {...{ chat, message, self: props.self }}
            // Passing the message as its own predecessor suppresses the date heading.
            before={message}
            place={
              <a href={hashOf({ part: 'chat', room: message.room, at: message.sequence })}>
                {message.room}, {timeText('date', message.at)}
              </a>
            }
          />
        ))}
        {results?.more === true && <p class="faint">There are more: add a word to find older messages.</p>}
      </div>
    </section>
  );
}

/**
 * Shows the current room, or the error that prevents this (`refusal`). `details` has the room's members once they are
 * loaded. `chat.listed` is the room's entry in the list of rooms, which a room that does not exist yet lacks.
 */
function OpenRoom(props: ChatPanelProps & { readonly room: string }): JSX.Element {
  const { chat, files, room, self } = props;
  const refusal = chat.timeline.refusal.value;
  const details = chat.details.value;
  const [showsPeople, setShowsPeople] = useState(false);
  const hasFiles = files !== undefined && details !== undefined;
  const peopleButton = useRef<HTMLButtonElement>(null);
  // Escape closes the list of people, or else moves the focus from the messages to the text field.
  const escape = ({ key, target }: KeyboardEvent): void => {
    if (key !== 'Escape') return;
    if (showsPeople) peopleButton.current?.focus();
    else if ((target as Element).closest('.messages') !== null) document.getElementById('text')?.focus();
    setShowsPeople(false);
  };
  return (
    <section
      class="room"
      aria-label={`Room ${room}`}
      onKeyDown={escape}
      {...useDrop(hasFiles, (dropped) => void attach(props, dropped))}
    >
      <header>
        <Back />
        <h2>
          <RoomName room={room} isClosed={details?.invitedOnly === true} />
        </h2>
        {hasFiles && (
          <a class="button" href={hashOf({ part: 'files', room })}>
            Room files
          </a>
        )}
        {!room.startsWith('@') && details !== undefined && chat.listed !== undefined && (
          <button ref={peopleButton} aria-expanded={showsPeople} onClick={() => setShowsPeople(!showsPeople)}>
            People <span class="faint">{details.members.length}</span>
          </button>
        )}
      </header>
      {refusal === undefined ? (
        <>
          {showsPeople && details !== undefined && <PeoplePanel {...{ chat, room, self, details }} />}
          <Log {...props} />
          {isWithClosedAccount(room, chat.rooms.value, chat.people.value) ? (
            <div class="problem">
              <p role="status">This account is closed, so you cannot write to it.</p>
              <StrandedDraft chat={chat} room={room} />
            </div>
          ) : (
            <Composer {...props} />
          )}
        </>
      ) : (
        <Refusal {...{ chat, room, self, refusal }} />
      )}
    </section>
  );
}

/**
 * Explains why a room cannot be shown. If its name is invalid, offers the closest valid name. If it has been replaced
 * by a room of the same name, offers that room. The user can still copy what they have written for it.
 */
function Refusal({
  chat,
  room,
  self,
  refusal,
}: Omit<ComposerProps, 'files'> & { readonly refusal: ApiError }): JSX.Element {
  const nearest = refusal.code === 'CHAT_ROOM_INVALID' && !room.startsWith('@') ? nearestRoom(room) : '';
  return (
    <div class="refusal">
      <p role="alert">
        {refusal.message} {refusal.hint}
      </p>
      {chat.hasSuccessor && <button onClick={() => chat.reopen()}>Open the room that has this name now</button>}
      {nearest !== '' && (
        <a class="button" href={hashOf({ part: 'chat', room: nearest })}>
          Open the room {nearest}
        </a>
      )}
      {chat.outbox.unsent
        .filter((one) => isSameRoom(one.room, room))
        .map((one) => (
          <Waiting key={one.id} {...{ chat, one, self }} />
        ))}
      <StrandedDraft chat={chat} room={room} />
    </div>
  );
}

/** Shows the draft for a room that takes no more messages, so that the user can copy or delete it. */
function StrandedDraft({ chat: { outbox }, room }: Pick<ComposerProps, 'chat' | 'room'>): JSX.Element | null {
  if (outbox.draft(room) === '') return null;
  return (
    <label>
      Your draft, which cannot be sent
      <textarea
        rows={4}
        dir="auto"
        value={outbox.draft(room)}
        onInput={({ currentTarget }) => outbox.setDraft(room, currentTarget.value)}
      />
    </label>
  );
}

/** Within this distance of the bottom, the user is considered to be reading the newest message. */
const atEndPx = 40;
/** More messages are loaded when the user scrolls to within this distance of either end of the loaded ones. */
const loadMorePx = 300;

/**
 * The scrolling list of a room's messages, followed by the user's unsent ones. It sticks to the bottom as messages
 * arrive. Once the user scrolls up, it keeps the visible messages in place instead.
 *
 * `isAtEnd` is true while the list sticks to the bottom. `isInPast` is true if the room was opened at an older message
 * (`at`) and the newest ones are not loaded yet. Scrolling down then loads the next page.
 */
function Log({ chat, room, self, at }: ChatPanelProps & { readonly room: string }): JSX.Element {
  const messages = chat.timeline.messages.value;
  const isAtEnd = chat.timeline.isAtEnd.value;
  const waiting = chat.outbox.unsent.filter((one) => isSameRoom(one.room, room));
  const log = useRef<HTMLDivElement>(null);

  // `first` and `height` are the first sequence number and the height of the content at the previous render. `top` is
  // the position at the previous scroll event. Messages after the sequence number `last` are counted as new.
  const shown = useRef({ first: 0, last: 0, top: 0, height: 0 });
  const first = messages[0]?.sequence ?? 0;
  const last = messages.at(-1)?.sequence ?? 0;
  const isInPast = chat.timeline.isInPast.value;
  if (isAtEnd || isInPast) shown.current.last = last;
  const newCount = messages.filter(({ sequence, from }) => sequence > shown.current.last && from !== self).length;

  // Adjust the scroll position after each render.
  const stickToBottom = (): void => {
    if (log.current !== null && chat.timeline.isAtEnd.peek()) log.current.scrollTop = log.current.scrollHeight;
  };
  useLayoutEffect(() => {
    const { current: element } = log;
    if (element === null) return;
    const { first: previousFirst, height } = shown.current;
    // Earlier messages were inserted at the top. Scroll down by their height, so that the visible ones do not move.
    if (!isAtEnd && first < previousFirst) element.scrollTop += element.scrollHeight - height;
    shown.current = { ...shown.current, first, height: element.scrollHeight };
    stickToBottom();
  });
  // Scroll to the message `at` once the first messages have loaded, which is when `first` stops being 0.
  useLayoutEffect(() => {
    if (at !== undefined && first > 0) document.getElementById(`message-${at}`)?.scrollIntoView({ block: 'center' });
  }, [at, first > 0]);
  // Stay at the bottom when the list shrinks, because a phone shows its keyboard or the text field grows.
  useResize(log, stickToBottom);

  const noteScroll = (): void => {
    const { scrollTop = 0, clientHeight = 0, scrollHeight = 0 } = log.current ?? {};
    const isUp = scrollTop < shown.current.top;
    shown.current.top = scrollTop;
    const pxBelow = scrollHeight - scrollTop - clientHeight;
    // Only an upward scroll clears `isAtEnd`. The distance to the bottom is not enough, because messages may have
    // arrived between our own scroll to the bottom and this event.
    if (isInPast && !isUp && pxBelow < loadMorePx) void chat.timeline.later();
    else if (!isInPast && pxBelow < atEndPx) chat.timeline.isAtEnd.value = true;
    else if (isUp) chat.timeline.isAtEnd.value = false;
    if (isUp && scrollTop < loadMorePx) void chat.timeline.earlier();
  };

  // The servers have discarded the messages up to `forgotten`, so the button for earlier messages stops there.
  return (
    <>
      <div
        class="messages"
        role="log"
        aria-label="Messages"
        tabIndex={0}
        ref={log}
        onScroll={noteScroll}
        onKeyDown={moveInLog}
      >
        {sequenceBefore(messages[0]) > (chat.listed?.forgotten ?? 0) && (
          <button class="earlier" onClick={() => void chat.timeline.earlier()}>
            Show earlier messages
          </button>
        )}
        {messages.length === 0 && waiting.length === 0 && <NoMessages chat={chat} room={room} />}
        {messages.map((message, index) => (
          <OneMessage
            key={message.sequence}
            {...{ chat, message, self }}
            before={messages[index - 1]}
            isWanted={message.sequence === at}
          />
        ))}
        {waiting.map((one) => (
          <Waiting key={one.id} {...{ chat, one, self }} />
        ))}
      </div>
      {!isAtEnd && <ToEnd chat={chat} newer={newCount} />}
    </>
  );
}

function useResize(element: RefObject<HTMLElement | null>, onResize: () => void): void {
  useEffect(() => {
    const observer = new ResizeObserver(onResize);
    if (element.current !== null) observer.observe(element.current);
    return () => observer.disconnect();
  }, []);
}

/** A button that jumps to the newest message. `newer` counts the messages from others since the user scrolled up. */
function ToEnd({ chat, newer }: { readonly chat: ChatStore; readonly newer: number }): JSX.Element {
  return (
    <button class="to-end" onClick={() => chat.timeline.toEnd()}>
      {newer === 0 ? 'To the newest message' : `${newer} new ${newer === 1 ? 'message' : 'messages'}`} ↓
    </button>
  );
}

/** The arrow keys move from message to message. */
function moveInLog(event: KeyboardEvent): void {
  moveFocus(event, '.message');
}

/** The placeholder for an empty list of messages. If the room does not exist, it offers to create it. */
function NoMessages({ chat, room }: { readonly chat: ChatStore; readonly room: string }): JSX.Element {
  if (chat.timeline.isLoaded.value && chat.hasRooms.value && chat.listed === undefined && !room.startsWith('@')) {
    return (
      <div class="refusal">
        <p>There is no room {room}. Do you want to create it?</p>
        <button class="primary" onClick={() => (newRoom.value = room)}>
          Create this room …
        </button>
        {room === 'general' && <p class="faint">If you write a message here, it creates the room for everybody.</p>}
      </div>
    );
  }
  return <p class="empty">{chat.timeline.isLoaded.value ? 'No messages yet.' : 'Waiting for the messages …'}</p>;
}
