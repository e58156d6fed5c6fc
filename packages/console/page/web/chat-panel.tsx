import type { JSX, RefObject } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { isSameRoom, isWithClosedAccount, nearestRoom, timeText } from '../../src/web/messages.ts';
import { hashOf } from '../../src/web/place.ts';
import { attach, Composer, type ComposerProps } from './composer.tsx';
import { PeoplePanel } from './people-panel.tsx';
import { useDrop } from './file-panel.tsx';
import { OneMessage, Waiting } from './message.tsx';
import { newRoom, moveFocus, Rooms } from './rooms.tsx';
import type { ApiError } from './session.ts';
import { Icon, RoomName } from './signs.tsx';
import type { ChatStore } from './chat-store.ts';

interface ChatPanelProps extends Omit<ComposerProps, 'room'> {
  readonly room: string | undefined;
  /** The sequence of a message that somebody looks for. */
  readonly at: number | undefined;
  /** The words that somebody searches. */
  readonly searched: string | undefined;
}

/** The rooms, and the open one. */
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

/** For somebody who is in no room. */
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

/** On a phone, the way back to the lists. */
function Back(): JSX.Element {
  return (
    <a class="back" href={hashOf({ part: 'chat', room: undefined })} aria-label="Rooms and people">
      <Icon kind="back" />
    </a>
  );
}

/** The messages that contain the searched words, the newest first. */
function Results({ chat, searched, ...props }: ChatPanelProps & { readonly searched: string }): JSX.Element {
  useEffect(() => void chat.search(searched), [searched]);
  const results = chat.results.value;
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
          <p class="empty" role={chat.problem.value === undefined ? undefined : 'alert'}>
            {chat.problem.value ?? 'One moment …'}
          </p>
        )}
        {results?.messages.length === 0 && <p class="empty">No message has these words.</p>}
        {results?.messages.map((message) => (
          <OneMessage
            key={`${message.room} ${message.sequence}`}
            {...{ chat, message, self: props.self }}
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

function OpenRoom(props: ChatPanelProps & { readonly room: string }): JSX.Element {
  const { chat, files, room, self } = props;
  const refusal = chat.refusal.value;
  const details = chat.details.value;
  const [showsPeople, setShowsPeople] = useState(false);
  const hasFiles = files !== undefined && details !== undefined;
  const people = useRef<HTMLButtonElement>(null);
  const escape = ({ key, target }: KeyboardEvent): void => {
    if (key !== 'Escape') return;
    if (showsPeople) people.current?.focus();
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
          <button ref={people} aria-expanded={showsPeople} onClick={() => setShowsPeople(!showsPeople)}>
            People <span class="faint">{details.members.length}</span>
          </button>
        )}
      </header>
      {refusal === undefined ? (
        <>
          {showsPeople && details !== undefined && <PeoplePanel {...{ chat, room, self, details }} />}
          <Log {...props} />
          {chat.problem.value !== undefined && (
            <p class="problem" role="alert">
              {chat.problem.value}
            </p>
          )}
          {isWithClosedAccount(room, chat.rooms.value, chat.people.value) ? (
            <p class="problem" role="status">
              This account is closed, so you cannot write to it.
            </p>
          ) : (
            <Composer {...props} />
          )}
        </>
      ) : (
        <Refusal chat={chat} room={room} refusal={refusal} />
      )}
    </section>
  );
}

/** Why this room cannot be opened, and the nearest one that can. */
function Refusal({
  chat,
  room,
  refusal,
}: Pick<ComposerProps, 'chat' | 'room'> & { readonly refusal: ApiError }): JSX.Element {
  const nearest = refusal.code === 'CHAT_ROOM_INVALID' && !room.startsWith('@') ? nearestRoom(room) : '';
  return (
    <div class="refusal" role="alert">
      <p>
        {refusal.message} {refusal.hint}
      </p>
      {chat.hasSuccessor && <button onClick={() => chat.reopen()}>Open the room that has this name now</button>}
      {nearest !== '' && (
        <a class="button" href={hashOf({ part: 'chat', room: nearest })}>
          Open the room {nearest}
        </a>
      )}
    </div>
  );
}

/** From its end, a scroll by less than this counts as reading the newest message. */
const endPx = 40;
/** Earlier messages are loaded when the reader comes closer to the first one. */
const startPx = 300;

/** The messages. The newest one stays in view until the reader scrolls up; then the messages in view stay. */
function Log({ chat, room, self, at }: ChatPanelProps & { readonly room: string }): JSX.Element {
  const messages = chat.messages.value;
  const isAtEnd = chat.isAtEnd.value;
  const waiting = chat.outbox.unsent.filter((one) => isSameRoom(one.room, room));
  const log = useRef<HTMLDivElement>(null);
  const shown = useRef({ first: 0, last: 0, top: 0, height: 0 });
  const first = messages[0]?.sequence ?? 0;
  const last = messages.at(-1)?.sequence ?? 0;
  const isInPast = chat.isInPast.value;
  if (isAtEnd || isInPast) shown.current.last = last;
  const newer = messages.filter(({ sequence, from }) => sequence > shown.current.last && from !== self).length;
  const toEnd = (): void => {
    if (log.current !== null && chat.isAtEnd.peek()) log.current.scrollTop = log.current.scrollHeight;
  };
  useLayoutEffect(() => {
    const { current: element } = log;
    if (element === null) return;
    const { first: before, height } = shown.current;
    if (!isAtEnd && first < before) element.scrollTop += element.scrollHeight - height;
    shown.current = { ...shown.current, first, height: element.scrollHeight };
    toEnd();
  });
  useLayoutEffect(() => {
    if (at !== undefined && first > 0) document.getElementById(`message-${at}`)?.scrollIntoView({ block: 'center' });
  }, [at, first > 0]);
  // The keyboard of a phone, or a longer text in the field, makes it smaller.
  useResize(log, toEnd);
  const noteScroll = (): void => {
    const { scrollTop = 0, clientHeight = 0, scrollHeight = 0 } = log.current ?? {};
    const isUp = scrollTop < shown.current.top;
    shown.current.top = scrollTop;
    // Messages may have come since the scroll to the end, so only a scroll upwards leaves it.
    const toRead = scrollHeight - scrollTop - clientHeight;
    if (isInPast && !isUp && toRead < startPx) void chat.later();
    else if (!isInPast && toRead < endPx) chat.isAtEnd.value = true;
    else if (isUp) chat.isAtEnd.value = false;
    if (isUp && scrollTop < startPx) void chat.earlier();
  };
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
        {first > (chat.listed?.forgotten ?? 0) + 1 && (
          <button class="earlier" onClick={() => void chat.earlier()}>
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
      {!isAtEnd && <ToEnd chat={chat} newer={newer} />}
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

function ToEnd({ chat, newer }: { readonly chat: ChatStore; readonly newer: number }): JSX.Element {
  return (
    <button class="to-end" onClick={() => chat.toEnd()}>
      {newer === 0 ? 'To the newest message' : `${newer} new ${newer === 1 ? 'message' : 'messages'}`} ↓
    </button>
  );
}

/** The arrow keys move from message to message. */
function moveInLog(event: KeyboardEvent): void {
  moveFocus(event, '.message');
}

function NoMessages({ chat, room }: { readonly chat: ChatStore; readonly room: string }): JSX.Element {
  if (chat.isLoaded.value && chat.hasRooms.value && chat.listed === undefined && !room.startsWith('@')) {
    return (
      <div class="refusal">
        <p>There is no room {room}. Do you want to create it?</p>
        <button class="primary" onClick={() => (newRoom.value = room)}>
          Create this room …
        </button>
        <p class="faint">If you write a message here, it creates the room for everybody.</p>
      </div>
    );
  }
  return <p class="empty">{chat.isLoaded.value ? 'No messages yet.' : 'Waiting for the messages …'}</p>;
}
